//! Stands in for `tokio::task`, `tokio::runtime` and `tokio::select!`.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures::channel::oneshot;

use super::scheduler::Process;

pub use oneshot::Canceled as JoinError;

#[derive(Debug)]
pub struct JoinHandle<T>(oneshot::Receiver<T>);

impl<T> Future for JoinHandle<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context)
    }
}

pub fn spawn<F: Future<Output: Send> + Send + 'static>(future: F) -> JoinHandle<F::Output> {
    spawn_in(Process::current(), future)
}

pub fn spawn_in<F: Future<Output: Send> + Send + 'static>(
    process: Process,
    future: F,
) -> JoinHandle<F::Output> {
    let ((done, output), future) = (oneshot::channel(), Box::pin(future));
    process.spawn(async move { drop(done.send(future.await)) });
    JoinHandle(output)
}

/// The work waits for a sync that is in progress, and takes no time itself.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    spawn(async move {
        let _turn = Process::current().storage_turn().lock_owned().await;
        work()
    })
}

pub mod runtime {
    pub use crate::platform::scheduler::Process as Handle;
}

/// Always polls its branches in order.
macro_rules! select {
    (biased; $($branches:tt)*) => { real_tokio::select! { biased; $($branches)* } };
    ($($branches:tt)*) => { real_tokio::select! { biased; $($branches)* } };
}

pub(crate) use select;
