//! Waits for the first of two futures. If both are ready, the left one wins, so that simulated runs are reproducible.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

pub(crate) enum First<A, B> {
    Left(A),
    Right(B),
}

impl<A, B> First<A, B> {
    pub(crate) fn swapped(self) -> First<B, A> {
        match self {
            First::Left(left) => First::Right(left),
            First::Right(right) => First::Left(right),
        }
    }
}

/// Waits for `left` or `right` and drops the other one.
pub(crate) fn race<L: Future, R: Future>(left: L, right: R) -> Race<L, R> {
    Race { left, right }
}

pin_project_lite::pin_project! {
    /// Not an `async fn`, because that would hold each future twice and copy it.
    #[must_use]
    pub(crate) struct Race<L, R> {
        #[pin]
        left: L,
        #[pin]
        right: R,
    }
}

impl<L: Future, R: Future> Future for Race<L, R> {
    type Output = First<L::Output, R::Output>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.project();
        if let Poll::Ready(value) = this.left.poll(cx) {
            return Poll::Ready(First::Left(value));
        }
        this.right.poll(cx).map(First::Right)
    }
}
