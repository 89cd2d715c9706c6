//! Waits for the first of two futures. If both are ready, the left one wins, so that simulated runs are reproducible.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

pub(crate) enum First<A, B> {
    Left(A),
    Right(B),
}

impl<T> First<T, T> {
    pub(crate) fn either(self) -> T {
        let (First::Left(value) | First::Right(value)) = self;
        value
    }
}

/// A future for the first of several events. Each future is followed by the function that names its result. An earlier one wins.
macro_rules! first_of {
    ($future:expr => $name:expr $(,)?) => {
        futures_util::FutureExt::map($future, $name)
    };
    ($future:expr => $name:expr, $($rest:tt)+) => {
        first_of!($crate::race::race(first_of!($future => $name), first_of!($($rest)+)) => $crate::race::First::either)
    };
}
pub(crate) use first_of;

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
