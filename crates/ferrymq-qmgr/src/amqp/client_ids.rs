//! The container ids in use. A JMS client id belongs to one connection at a time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use ferrymq_amqp::{Error, OpenRequest};
use ferrymq_types::QueueManagerName;

type Key = (QueueManagerName, String);

/// For each id, its connections, and whether one of them wants to be the only one.
#[derive(Debug, Default)]
pub(super) struct ClientIds(Mutex<BTreeMap<Key, (usize, bool)>>);

/// A connection's use of its id.
#[derive(Debug)]
pub(super) struct ClientId {
    all: Arc<ClientIds>,
    key: Key,
}

impl ClientIds {
    pub(super) fn claim(
        self: &Arc<Self>,
        queue_manager: &QueueManagerName,
        request: &OpenRequest,
    ) -> Result<ClientId, Error> {
        let key = (queue_manager.clone(), request.container_id.clone());
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (users, is_sole) = all.entry(key.clone()).or_default();
        if *users > 0 && (*is_sole || request.is_sole_connection) {
            return Err(Error::container_id_in_use(format!(
                "another connection to {queue_manager} has the client id {}; close it, or choose another id",
                request.container_id
            )));
        }
        *users += 1;
        *is_sole = request.is_sole_connection;
        Ok(ClientId {
            all: self.clone(),
            key,
        })
    }
}

impl Drop for ClientId {
    fn drop(&mut self) {
        let mut all = self.all.0.lock().unwrap_or_else(PoisonError::into_inner);
        match all.get_mut(&self.key) {
            Some((users @ 2.., _)) => *users -= 1,
            _ => drop(all.remove(&self.key)),
        }
    }
}
