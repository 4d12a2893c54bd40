//! Pauses the binds and commits of a queue manager's receivers, for a backup.

use std::sync::{Arc, Weak};

use tokio::sync::{Mutex, OwnedRwLockWriteGuard, RwLock, RwLockReadGuard};

#[derive(Debug, Default)]
pub(crate) struct ReceiverGate {
    lock: Arc<RwLock<()>>,
    pause: Mutex<Weak<OwnedRwLockWriteGuard<()>>>,
}

impl ReceiverGate {
    /// Waits out a pause. Keep the result until the engine has the request.
    pub(super) async fn pass(&self) -> RwLockReadGuard<'_, ()> {
        self.lock.read().await
    }

    /// Lasts until the result is dropped. Backups share a pause: two that each paused one member would otherwise wait for each other.
    pub(crate) async fn pause(&self) -> Arc<OwnedRwLockWriteGuard<()>> {
        let mut current = self.pause.lock().await;
        if let Some(pause) = current.upgrade() {
            return pause;
        }
        let pause = Arc::new(self.lock.clone().write_owned().await);
        *current = Arc::downgrade(&pause);
        pause
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_pause_waits_for_receivers_and_ends_with_its_last_backup() {
        let gate = ReceiverGate::default();
        let passage = gate.pass().now_or_never().unwrap();
        assert!(gate.pause().now_or_never().is_none());
        drop(passage);
        for pause in [
            gate.pause().now_or_never().unwrap(),
            gate.pause().now_or_never().unwrap(),
        ] {
            assert!(gate.pass().now_or_never().is_none());
            drop(pause);
        }
        assert!(gate.pass().now_or_never().is_some());
    }
}
