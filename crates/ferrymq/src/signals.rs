//! SIGINT and SIGTERM, which mean the same for every command.
//!
//! Linux applies no default action to process 1, as in a container, so no command may rely on one. A thread of its own waits for the
//! signals, because a command may block: on a prompt, a pipe, or the files of a backup.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use std::{io, thread};

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use tokio_util::sync::CancellationToken;

use crate::failure::Exit;

/// The time that a command has to notice a signal. After that, the process ends without it.
const NOTICE_WAIT: Duration = Duration::from_secs(1);

static SIGNALLED: LazyLock<CancellationToken> = LazyLock::new(CancellationToken::new);
/// Set by the signal handler itself, so before [`SIGNALLED`].
static ARRIVED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);
static STOPS_BY_ITSELF: AtomicBool = AtomicBool::new(false);

/// Handles both signals until the process ends.
pub(crate) fn watch() -> io::Result<()> {
    let mut signals = Signals::new([SIGINT, SIGTERM])?;
    for signal in [SIGINT, SIGTERM] {
        signal_hook::flag::register(signal, Arc::clone(&ARRIVED))?;
    }
    let wait = move || {
        signals.forever().next();
        SIGNALLED.cancel();
        thread::sleep(NOTICE_WAIT);
        if !STOPS_BY_ITSELF.load(Ordering::Relaxed) {
            // `process::exit` would destroy RocksDB's globals under the thread that still uses them.
            signal_hook::low_level::exit(Exit::Interrupted.code().into());
        }
    };
    let thread = thread::Builder::new().name("signals".to_owned());
    thread.spawn(wait).map(drop)
}

/// Whether a signal has arrived, even if [`interrupted`] has not completed yet.
pub(crate) fn has_arrived() -> bool {
    ARRIVED.load(Ordering::SeqCst)
}

/// Completes at a signal. The caller then ends the command, and has time to clean up.
pub(crate) async fn interrupted() {
    SIGNALLED.cancelled().await;
    STOPS_BY_ITSELF.store(true, Ordering::Relaxed);
}

/// A token that a signal cancels. From now on, only the caller ends the process, however long that takes.
pub(crate) fn until_told_to_stop() -> CancellationToken {
    STOPS_BY_ITSELF.store(true, Ordering::Relaxed);
    SIGNALLED.child_token()
}
