//! Stands in for `std::sync::mpsc` between tasks and simulated threads.

use std::fmt;
use std::sync::Arc;
use std::sync::mpsc::{self, SendError, TryIter, TryRecvError};
use std::time::Duration;

use futures::FutureExt as _;
use tokio::sync::Notify;

use super::thread::{Turn, wait};
use super::time::{Instant, timeout_at};

pub struct Sender<T>(mpsc::Sender<T>, Arc<Notify>);

pub struct Receiver<T>(mpsc::Receiver<T>, Arc<Notify>);

pub fn channel<T>() -> (Sender<T>, Receiver<T>) {
    let ((sender, receiver), sent) = (mpsc::channel(), Arc::new(Notify::new()));
    (Sender(sender, sent.clone()), Receiver(receiver, sent))
}

impl<T> Sender<T> {
    pub fn send(&self, value: T) -> Result<(), SendError<T>> {
        self.1.notify_waiters();
        self.0.send(value)
    }
}

impl<T> fmt::Debug for Sender<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        self.1.notify_waiters();
    }
}

impl<T> Receiver<T> {
    pub fn try_recv(&self) -> Result<T, TryRecvError> {
        self.0.try_recv()
    }

    pub fn try_iter(&self) -> TryIter<'_, T> {
        self.0.try_iter()
    }

    pub fn recv_timeout(&self, time: Duration) -> Result<T, TryRecvError> {
        match self.try_recv() {
            Err(TryRecvError::Empty) => {
                let sent = timeout_at(Instant::now() + time, self.1.clone().notified_owned());
                wait(Turn::Release, sent.map(drop));
                self.try_recv()
            }
            received => {
                // A busy thread must not starve the others.
                wait(Turn::Release, async {});
                received
            }
        }
    }
}

impl<T> Iterator for Receiver<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        loop {
            match self.recv_timeout(Duration::from_secs(3600)) {
                Err(TryRecvError::Empty) => {}
                received => return received.ok(),
            }
        }
    }
}
