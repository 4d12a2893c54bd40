//! The sessions of applications with one queue manager, for `DISPLAY CONN` and `STOP CONN`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ferrymq_mqsc::ConnectionStatus;
use ferrymq_transport::PeerInfo;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// How long a stopped session may take to end. A client that does not read blocks its stream, and then loses its whole connection.
const STOP_GRACE: Duration = Duration::from_secs(2);

/// Sessions by the number of their connection.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    running: Mutex<BTreeMap<u64, Arc<Entry>>>,
}

#[derive(Debug)]
struct Entry {
    status: ConnectionStatus,
    peer: Option<PeerInfo>,
    stop: CancellationToken,
    ended: CancellationToken,
}

/// A session that is listed until this is dropped.
#[derive(Debug)]
pub(crate) struct Listed {
    sessions: Arc<Sessions>,
    entry: Arc<Entry>,
}

impl Sessions {
    fn running(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Entry>>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lists a session.
    pub(crate) fn list(
        self: &Arc<Self>,
        status: ConnectionStatus,
        peer: Option<PeerInfo>,
    ) -> Listed {
        let entry = Arc::new(Entry {
            status,
            peer,
            stop: CancellationToken::new(),
            ended: CancellationToken::new(),
        });
        self.running().insert(entry.status.id, entry.clone());
        Listed {
            sessions: self.clone(),
            entry,
        }
    }

    /// Those that run now.
    pub(crate) fn all(&self) -> Vec<ConnectionStatus> {
        self.running()
            .values()
            .map(|entry| entry.status.clone())
            .collect()
    }

    /// Ends a session. Returns false if there is none with this id.
    pub(crate) async fn stop(&self, id: u64) -> bool {
        let Some(entry) = self.running().get(&id).cloned() else {
            return false;
        };
        entry.stop.cancel();
        if timeout(STOP_GRACE, entry.ended.cancelled()).await.is_err()
            && let Some(peer) = &entry.peer
        {
            peer.disconnect();
        }
        true
    }
}

impl Listed {
    /// Cancelled by `STOP CONN`.
    pub(crate) fn stop(&self) -> &CancellationToken {
        &self.entry.stop
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        self.sessions.running().remove(&self.entry.status.id);
        self.entry.ended.cancel();
    }
}
