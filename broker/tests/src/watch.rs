//! Tests of the channel that wakes tasks in a fixed order.

use broker_env::watch::{Closed, channel};
use std::future::Future;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};

/// Appends its number to a list when it is woken.
struct RecordWake(u32, Arc<Mutex<Vec<u32>>>);

impl Wake for RecordWake {
    fn wake(self: Arc<Self>) {
        self.1.lock().unwrap().push(self.0);
    }
}

#[test]
fn tasks_are_woken_in_the_order_in_which_they_started_to_wait() {
    let (sender, receiver) = channel(0);
    let order = Arc::new(Mutex::new(Vec::new()));
    let mut receivers: Vec<_> = (0..40).map(|_| receiver.clone()).collect();
    let mut waiting: Vec<_> = receivers.iter_mut().map(|receiver| Box::pin(receiver.changed())).collect();
    for (index, future) in (0..).zip(&mut waiting) {
        let waker = Waker::from(Arc::new(RecordWake(index, order.clone())));
        assert!(future.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
    }
    sender.send(1);
    assert_eq!(*order.lock().unwrap(), (0..40).collect::<Vec<_>>());
}

#[test]
fn a_receiver_has_one_registration_until_it_is_dropped() {
    let (sender, mut receiver) = channel(0);
    let order = Arc::new(Mutex::new(Vec::new()));
    for round in 0..2 {
        for index in 0..3 {
            let waker = Waker::from(Arc::new(RecordWake(index, order.clone())));
            assert!(pin!(receiver.wait_for(|value| *value == 9)).poll(&mut Context::from_waker(&waker)).is_pending());
            assert!(pin!(receiver.clone().changed()).poll(&mut Context::from_waker(&waker)).is_pending());
        }
        sender.send(round);
    }
    assert_eq!(*order.lock().unwrap(), [2, 2]);
}

#[test]
fn a_receiver_sees_new_values_and_the_end() {
    let (sender, mut receiver) = channel(0);
    let poll = |future: std::pin::Pin<&mut dyn Future<Output = Result<(), Closed>>>| {
        future.poll(&mut Context::from_waker(Waker::noop()))
    };
    assert!(poll(pin!(receiver.changed())).is_pending());
    sender.send(7);
    assert_eq!(poll(pin!(receiver.changed())), Poll::Ready(Ok(())));
    assert_eq!(*receiver.borrow(), 7);
    assert_eq!(poll(pin!(receiver.wait_for(|value| *value == 7))), Poll::Ready(Ok(())));
    drop(sender);
    assert_eq!(poll(pin!(receiver.wait_for(|value| *value == 8))), Poll::Ready(Err(Closed)));
    assert_eq!(poll(pin!(receiver.changed())), Poll::Ready(Err(Closed)));
}
