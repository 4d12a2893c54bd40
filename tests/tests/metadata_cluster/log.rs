//! The warnings and errors of nodes that run in this process. Each test has its own runtime, which tells their lines apart.

use std::collections::HashMap;
use std::io;
use std::sync::{LazyLock, Mutex};

use ferrymq_raft::consensus::raft_log_filter;
use ferrymq_tests::warnings::Warnings;
use tokio::runtime::{Handle, Id};

/// The logs of the running tests.
static LOGS: LazyLock<Mutex<HashMap<Id, Vec<u8>>>> = LazyLock::new(|| {
    let format = tracing_subscriber::fmt().json().flatten_event(true);
    let format = format.with_env_filter(format!("warn,openraft=error,{}", raft_log_filter()));
    format.with_writer(|| Writer).init();
    Mutex::default()
});

struct Writer;

impl io::Write for Writer {
    /// A line of a thread outside any runtime goes to every test.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let runtime = Handle::try_current().ok().map(|handle| handle.id());
        for (id, log) in LOGS.lock().unwrap().iter_mut() {
            if runtime.is_none_or(|runtime| runtime == *id) {
                log.extend(line);
            }
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Fails the test when it is dropped, if a line was not expected.
pub(crate) struct Log {
    runtime: Id,
    pub(crate) warnings: Warnings,
}

impl Log {
    pub(crate) fn start() -> Self {
        let runtime = Handle::current().id();
        LOGS.lock().unwrap().entry(runtime).or_default();
        let warnings = Warnings::default();
        Self { runtime, warnings }
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        let log = LOGS.lock().unwrap().remove(&self.runtime);
        self.warnings
            .check(&String::from_utf8_lossy(&log.unwrap_or_default()));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[should_panic(expected = "a warning of a task")]
async fn an_undeclared_warning_fails_the_test() {
    let _log = Log::start();
    let task = tokio::spawn(async { tracing::warn!("a warning of a task") });
    task.await.unwrap();
}
