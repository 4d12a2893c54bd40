//! The way of log lines to standard error. A pipe, socket or terminal can block, so lines wait in a bounded buffer for a thread of
//! their own; beyond the bound they are dropped and counted. A regular file is written directly, so that a crash loses no line.

use std::collections::VecDeque;
use std::io;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::stat::{SFlag, fstat};
use parking_lot::{Condvar, Mutex};

/// Bytes of lines that may wait.
const BUFFER_BYTES: usize = 1024 * 1024;

/// After this long a write counts as blocked, and the end of the process stops waiting for it.
const BLOCKED_AFTER: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
struct State {
    lines: VecDeque<Vec<u8>>,
    /// Of the waiting lines and the one being written.
    bytes: usize,
    writing_since: Option<Instant>,
    /// Of the last write.
    error: Option<Errno>,
    dropped: u64,
}

static STATE: LazyLock<Mutex<State>> = LazyLock::new(Mutex::default);
static CHANGED: Condvar = Condvar::new();

static IS_BUFFERED: LazyLock<bool> = LazyLock::new(|| {
    let kind = fstat(io::stderr()).map(|s| SFlag::from_bits_truncate(s.st_mode) & SFlag::S_IFMT);
    let thread = std::thread::Builder::new().name("log".to_owned());
    kind != Ok(SFlag::S_IFREG) && thread.spawn(write_buffered).is_ok()
});

/// Takes one line with each write, and never fails.
#[derive(Debug)]
pub(super) struct LogWriter;

impl io::Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if *IS_BUFFERED {
            let mut state = STATE.lock();
            if state.bytes + line.len() > BUFFER_BYTES {
                state.dropped += 1;
            } else {
                state.bytes += line.len();
                state.lines.push_back(line.to_vec());
                CHANGED.notify_all();
            }
        } else {
            write_line(line);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn write_buffered() {
    loop {
        let mut guard = STATE.lock();
        CHANGED.wait_while(&mut guard, |state| state.lines.is_empty());
        let line = guard.lines.pop_front().unwrap_or_default();
        guard.writing_since = Some(Instant::now());
        drop(guard);
        write_line(&line);
        let mut guard = STATE.lock();
        guard.writing_since = None;
        guard.bytes -= line.len();
        CHANGED.notify_all();
    }
}

/// Writes without the lock of `Stderr`, which other threads would wait for.
fn write_line(mut line: &[u8]) {
    let mut error = None;
    while !line.is_empty() && error.is_none() {
        match nix::unistd::write(io::stderr(), line) {
            Ok(0) => error = Some(Errno::EIO),
            Ok(written) => line = &line[written..],
            Err(Errno::EINTR) => {}
            Err(Errno::EAGAIN) => std::thread::sleep(Duration::from_millis(10)),
            Err(errno) => error = Some(errno),
        }
    }
    let mut state = STATE.lock();
    state.dropped += u64::from(error.is_some());
    state.error = error;
}

/// When dropped, waits until the buffered lines are written, unless the log is blocked.
#[derive(Debug)]
pub struct FlushOnDrop;

impl Drop for FlushOnDrop {
    fn drop(&mut self) {
        CHANGED.wait_while_for(&mut STATE.lock(), |state| state.bytes > 0, BLOCKED_AFTER);
    }
}

/// Lines dropped since the start of the process.
pub fn dropped_lines() -> u64 {
    STATE.lock().dropped
}

/// Why lines do not reach the log at present.
pub fn problem() -> Option<String> {
    let state = STATE.lock();
    let is_blocked = state
        .writing_since
        .is_some_and(|at| at.elapsed() > BLOCKED_AFTER);
    let cause = state
        .error
        .map(Errno::desc)
        .or(is_blocked.then_some("nothing reads it"))?;
    Some(format!(
        "cannot write to standard error ({cause}); {} lines dropped",
        state.dropped
    ))
}
