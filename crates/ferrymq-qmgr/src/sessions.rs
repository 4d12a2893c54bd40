//! The sessions of applications with one queue manager, for `DISPLAY CONN` and `STOP CONN`.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ferrymq_mqsc::ConnectionStatus;
use ferrymq_proto::status::CallError;
use ferrymq_transport::PeerInfo;
use ferrymq_types::ReasonCode;
use futures::{Stream, StreamExt as _, stream};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::Status;

/// `MQRC_CONNECTION_STOPPING`. Clients do not reconnect after it.
const CONNECTION_STOPPING: ReasonCode = ReasonCode::new(2203);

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
    /// Runs the session that `start` makes. `STOP CONN` drops its responses, as a lost connection does, and sends 2203.
    pub(crate) fn until_stopped<T, S, F>(
        self,
        start: F,
    ) -> stream::BoxStream<'static, Result<T, Status>>
    where
        T: Send + 'static,
        S: Stream<Item = Result<T, Status>> + Send + 'static,
        F: FnOnce(Self) -> S,
    {
        let stop = self.entry.stop.clone();
        let responses = start(self).take_until(stop.clone().cancelled_owned());
        let last = async move {
            stop.is_cancelled().then(|| {
                let mut error = CallError::new(CONNECTION_STOPPING, None, None);
                error.text = "an administrator ended this connection with STOP CONN; its open units of work are backed out".to_owned();
                Err(error.to_status())
            })
        };
        responses
            .chain(stream::once(last).filter_map(ready))
            .boxed()
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        self.sessions.running().remove(&self.entry.status.id);
        self.entry.ended.cancel();
    }
}
