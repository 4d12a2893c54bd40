//! The container ids in use. A JMS client id belongs to one connection at a time, and in a uniform cluster to one member.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_amqp::{Error, OpenRequest};
use ferrymq_cluster::homes::Hold;
use ferrymq_transport::PeerInfo;
use ferrymq_types::{HomeKey, QueueManagerName, ReasonCode};
use parking_lot::Mutex;

use super::group::Visit;
use super::{error_of, try_again};
use crate::application::Caller;

type Key = (QueueManagerName, String);

#[derive(Debug, Default)]
pub(super) struct ClientIds(Mutex<BTreeMap<Key, Holders>>);

/// The connections that have one id.
#[derive(Debug, Default)]
struct Holders {
    count: usize,
    /// The one that wants to be alone, and its user.
    sole: Option<Box<(PeerInfo, String)>>,
}

/// A connection's use of its id.
#[derive(Debug)]
pub(super) struct ClientId {
    all: Arc<ClientIds>,
    key: Key,
    home: Option<Hold>,
}

impl ClientId {
    /// The id, if this member is its home.
    pub(super) fn with_home(&self) -> Option<&str> {
        self.home.is_some().then_some(self.key.1.as_str())
    }
}

/// Makes the caller's queue manager the home of a client id that the application has set.
///
/// # Errors
/// Another member is its home.
pub(super) async fn acquire_home(
    caller: &Caller,
    request: &OpenRequest,
    visit: Option<&Visit>,
) -> Result<Option<Hold>, Error> {
    if !request.is_sole_connection || is_generated(&request.container_id) {
        return Ok(None);
    }
    let key = HomeKey::ClientId(request.container_id.clone());
    let mut follows = visit.is_some_and(|it| it.is_of_group() && !it.has_returned());
    let refusal = loop {
        let refusal = match caller.homes().acquire(&key, follows).await {
            Ok(hold) => return Ok(Some(hold)),
            Err(why) => caller.error(why),
        };
        // A new or unused id comes here rather than to a member that is draining.
        if !(std::mem::take(&mut follows)
            && visit.is_some_and(|it| it.names_draining_home(&refusal)))
        {
            break refusal;
        }
    };
    let error = error_of(&refusal);
    Err(match visit.and_then(|it| it.follow_client_id(&refusal)) {
        Some(redirect) => redirect,
        None if refusal.reason == ReasonCode::HOME_ELSEWHERE => {
            Error::container_id_in_use(error.description())
        }
        None => try_again(error.description()),
    })
}

impl ClientIds {
    pub(super) fn claim(
        self: &Arc<Self>,
        caller: &Caller,
        peer: &PeerInfo,
        request: &OpenRequest,
        home: Option<Hold>,
    ) -> Result<ClientId, Error> {
        let (queue_manager, id) = (caller.queue_manager_name(), &request.container_id);
        let key = (queue_manager.clone(), id.clone());
        let mut all = self.0.lock();
        let holders = all.entry(key.clone()).or_default();
        match holders.sole.as_deref() {
            None if holders.count == 0 || !request.is_sole_connection => {}
            // The same JMS connection is back, so its old socket is dead although nothing has told us.
            Some((old, user)) if is_generated(id) && user == caller.user() => old.disconnect(),
            _ => {
                return Err(Error::container_id_in_use(format!(
                    "another connection to {queue_manager} has the client id {id}; close it, or choose another id"
                )));
            }
        }
        holders.count += 1;
        holders.sole = (request.is_sole_connection)
            .then(|| Box::new((peer.clone(), caller.user().to_owned())));
        Ok(ClientId {
            all: self.clone(),
            key,
            home,
        })
    }
}

/// Whether Qpid JMS made it up for a connection without a client id: `ID:`, a UUID and a number.
pub(super) fn is_generated(id: &str) -> bool {
    let parts = id.strip_prefix("ID:").and_then(|rest| rest.split_once(':'));
    parts.is_some_and(|(uuid, number)| uuid.len() == 36 && number.parse::<u64>().is_ok())
}

impl Drop for ClientId {
    fn drop(&mut self) {
        let mut all = self.all.0.lock();
        match all.get_mut(&self.key) {
            Some(holders) if holders.count > 1 => holders.count -= 1,
            _ => drop(all.remove(&self.key)),
        }
    }
}
