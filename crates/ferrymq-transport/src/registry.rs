//! The open connections of a node, so that they can be checked again and closed.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_tls::PeerRole;
use parking_lot::Mutex;

use crate::peer::PeerInfo;

/// A listing copies so many entries at a time, because each new connection needs the lock too.
const PAGE: usize = 256;

/// A list of open connections. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct ConnectionRegistry {
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    last_number: u64,
    open: BTreeMap<u64, Arc<OpenConnection>>,
}

/// An entry of a [`ConnectionRegistry`].
#[derive(Debug)]
pub struct OpenConnection {
    /// Counts from 1 in the order of registration.
    pub number: u64,
    /// Whether the peer opened or accepted the connection.
    pub role: PeerRole,
    /// The peer.
    pub peer: PeerInfo,
}

/// Keeps a connection listed until it is dropped.
#[derive(Debug)]
pub(crate) struct Registration {
    registry: ConnectionRegistry,
    number: u64,
}

impl ConnectionRegistry {
    /// The connections that are open now, oldest first.
    #[must_use]
    pub fn open(&self) -> Vec<Arc<OpenConnection>> {
        let mut all: Vec<Arc<OpenConnection>> = Vec::new();
        loop {
            let (listed, next) = (all.len(), all.last().map_or(0, |it| it.number + 1));
            all.reserve(PAGE);
            all.extend(
                self.state
                    .lock()
                    .open
                    .range(next..)
                    .take(PAGE)
                    .map(|(_, it)| it.clone()),
            );
            if all.len() < listed + PAGE {
                return all;
            }
        }
    }

    pub(crate) fn register(&self, role: PeerRole, peer: PeerInfo) -> Registration {
        let mut state = self.state.lock();
        state.last_number += 1;
        let number = state.last_number;
        state
            .open
            .insert(number, Arc::new(OpenConnection { number, role, peer }));
        Registration {
            registry: self.clone(),
            number,
        }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.registry.state.lock().open.remove(&self.number);
    }
}
