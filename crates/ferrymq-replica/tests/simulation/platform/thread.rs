//! Stands in for `std::thread`. Each thread belongs to a task, and runs only while the scheduler polls that.
//!
//! The scheduler cannot see a thread that waits for a mutex, and the store holds mutexes while it syncs. The threads of one process
//! therefore take turns, and a sync keeps the turn. A *task* that takes such a mutex hangs the simulation, as it would stall a node.

use std::cell::OnceCell;
use std::io;
use std::marker::PhantomData;
use std::panic::resume_unwind;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use futures::future::BoxFuture;

use super::scheduler::{Process, Task};
use super::time;

/// Whether the other threads of the process may run while this one waits.
#[derive(PartialEq, Eq)]
pub enum Turn {
    Keep,
    Release,
}

type Wait = (Turn, BoxFuture<'static, ()>);

thread_local! {
    /// A thread sends `None` when it has ended.
    static TASK: OnceCell<(Sender<Option<Wait>>, Receiver<()>)> = const { OnceCell::new() };
}

/// Blocks a simulated thread until `event`, and unwinds it if it is killed meanwhile. Returns at once on the scheduler's thread.
pub fn wait(turn: Turn, event: impl Future<Output = ()> + Send + 'static) {
    TASK.with(|task| {
        if let Some((waits, resumed)) = task.get().filter(|_| !std::thread::panicking()) {
            drop(waits.send(Some((turn, Box::pin(event)))));
            if resumed.recv().is_err() {
                resume_unwind(Box::new("killed"));
            }
        }
    });
}

pub fn sleep(time: Duration) {
    wait(Turn::Release, time::sleep(time));
}

/// Waits for the end of a thread when it is dropped, so that its destructors do not run beside other work.
struct Joined(Option<std::thread::JoinHandle<()>>);

impl Drop for Joined {
    fn drop(&mut self) {
        drop(self.0.take().map(std::thread::JoinHandle::join));
    }
}

pub struct Builder(std::thread::Builder);

impl Builder {
    pub fn new() -> Self {
        Self(std::thread::Builder::new())
    }

    pub fn name(self, name: String) -> Self {
        Self(self.0.name(name))
    }

    pub fn spawn(self, work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
        let task = Process::current().spawn(self.drive(work));
        Ok(JoinHandle(task, PhantomData))
    }

    async fn drive(self, work: impl FnOnce() + Send + 'static) {
        let turns = Process::current().storage_turn();
        let mut held = Some(turns.lock().await);
        // Declared before `resume`, so that it is dropped after it.
        let _thread;
        let ((waits, next_wait), (resume, resumed)) = (channel(), channel());
        let spawned = self.0.spawn(move || {
            drop(TASK.with(|task| task.set((waits.clone(), resumed))));
            work();
            drop(waits.send(None));
        });
        _thread = Joined(Some(spawned.unwrap()));
        loop {
            let Some((turn, event)) = next_wait.recv().expect("a thread has panicked") else {
                return;
            };
            drop(held.take_if(|_| turn == Turn::Release));
            event.await;
            if held.is_none() {
                held = Some(turns.lock().await);
            }
            resume.send(()).unwrap();
        }
    }
}

#[derive(Debug)]
pub struct JoinHandle<T>(Task, PhantomData<T>);

impl JoinHandle<()> {
    /// Ends the thread where it is: a store is only dropped with its process.
    pub fn join(self) -> Result<(), !> {
        self.0.abort();
        Ok(())
    }
}
