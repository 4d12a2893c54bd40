//! Connected applications and their queue handles: browse cursors, message context and group positions.
//!
//! Invariants:
//! - A handle belongs to one connection, and its number is not used again in this run.
//! - A handle locks at most one message: the one under its cursor.
//! - Nothing here survives a restart.

mod context;
mod handles;
mod logical;
mod ownership;

use ferrymq_types::ObjectId;

use crate::api::{ConnectionId, HandleId};
use crate::journal::Producer;
use crate::work::{BTreeMap, BTreeSet};
use handles::Handle;

pub(crate) use context::{MessageContext, check_open};
pub(crate) use handles::{Access, Bound, BrowseLock};
pub(crate) use logical::{BrowseMove, GroupMove};
pub(crate) use ownership::QueueUse;

#[derive(Debug, Default)]
pub(crate) struct Connections {
    handles: BTreeMap<(ConnectionId, HandleId), Handle>,
    /// What applications call themselves.
    applications: BTreeMap<ConnectionId, Box<str>>,
    /// The users of sessions and receiving channels, and whether they are administrators.
    users: BTreeMap<ConnectionId, (String, bool)>,
    /// Connections that may browse private queues.
    inspectors: BTreeSet<ConnectionId>,
    /// The client id of each JMS connection, which may be empty.
    client_ids: BTreeMap<ConnectionId, String>,
    /// Connections whose puts to a full queue may go to another member.
    overflowing: BTreeSet<ConnectionId>,
    last_handle: u64,
}

impl Connections {
    pub(crate) fn connect(&mut self, connection: ConnectionId, application: String) {
        self.applications.insert(connection, application.into());
    }

    /// The name of the application; `None` for a channel or the queue manager itself.
    pub(crate) fn application(&self, connection: ConnectionId) -> Option<&str> {
        self.applications.get(&connection).map(AsRef::as_ref)
    }

    pub(crate) fn run_as(&mut self, connection: ConnectionId, user: String, administrator: bool) {
        self.users.insert(connection, (user, administrator));
    }

    pub(crate) fn user(&self, connection: ConnectionId) -> Option<&str> {
        self.users.get(&connection).map(|(user, _)| user.as_str())
    }

    /// Whether the connection is `owner`'s or an administrator's.
    pub(crate) fn may_act_for(&self, connection: ConnectionId, owner: &str) -> bool {
        self.users
            .get(&connection)
            .is_none_or(|(user, administrator)| *administrator || user == owner)
    }

    pub(crate) fn set_client_id(&mut self, connection: ConnectionId, client_id: String) {
        self.client_ids.insert(connection, client_id);
    }

    pub(crate) fn allow_overflow(&mut self, connection: ConnectionId) {
        self.overflowing.insert(connection);
    }

    pub(crate) fn may_overflow(&self, connection: ConnectionId) -> bool {
        self.overflowing.contains(&connection)
    }

    pub(crate) fn is_jms(&self, connection: ConnectionId) -> bool {
        self.client_ids.contains_key(&connection)
    }

    pub(crate) fn client_id(&self, connection: ConnectionId) -> Option<&str> {
        let id = self.client_ids.get(&connection)?;
        (!id.is_empty()).then_some(id.as_str())
    }

    /// The source of an outcome of work on this queue.
    pub(crate) fn producer(&self, connection: ConnectionId, queue: Option<ObjectId>) -> Producer {
        Producer::new(
            self.user(connection).unwrap_or_default(),
            queue.map_or(0, ObjectId::get),
            self.application(connection).map(|_| connection),
        )
    }

    pub(crate) fn next_handle(&mut self) -> HandleId {
        self.last_handle = self.last_handle.saturating_add(1);
        HandleId(self.last_handle)
    }

    pub(crate) fn forget(&mut self, connection: ConnectionId) {
        self.applications.remove(&connection);
        self.users.remove(&connection);
        self.inspectors.remove(&connection);
        self.overflowing.remove(&connection);
        self.client_ids.remove(&connection);
    }

    /// Who has a message in hand, for the record.
    pub(crate) fn consumer(&self, connection: ConnectionId) -> String {
        let application = self.applications.get(&connection);
        match application.filter(|name| !name.is_empty()) {
            Some(application) => format!("{application} (connection {})", connection.0),
            None => format!("connection {}", connection.0),
        }
    }
}
