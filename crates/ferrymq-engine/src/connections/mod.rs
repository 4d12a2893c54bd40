//! Connected applications and their queue handles: browse cursors, message context and group positions.
//!
//! Invariants:
//! - A handle belongs to one connection, and its number is not used again in this run.
//! - A handle locks at most one message: the one under its cursor.
//! - Nothing here survives a restart.

mod consumers;
mod context;
mod handles;
mod logical;
mod ownership;

use ferrymq_types::{ObjectId, Sequence};

use crate::api::{ConnectionId, HandleId};
use crate::journal::Producer;
use crate::work::{BTreeMap, BTreeSet, Rest};
use consumers::Consumption;
use handles::Handle;

pub(crate) use consumers::Taker;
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
    /// What each connection has got without a handle.
    named_gets: BTreeMap<ConnectionId, Vec<(ObjectId, Consumption)>>,
    /// The channel and the sending queue manager of each receiver, as the message log names them.
    receivers: BTreeMap<ConnectionId, String>,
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
        self.named_gets.remove(&connection);
        self.receivers.remove(&connection);
    }

    pub(crate) fn name_receiver(&mut self, connection: ConnectionId, name: String) {
        self.receivers.insert(connection, name);
    }

    /// A receiving channel, or the user with the application in parentheses.
    pub(crate) fn actor(&self, connection: ConnectionId) -> String {
        if let Some(receiver) = self.receivers.get(&connection) {
            return receiver.clone();
        }
        let user = self.user(connection).unwrap_or_default();
        actor(user, self.application(connection).unwrap_or_default())
    }

    /// The handles from a place on.
    pub(crate) fn handles_in(
        &self,
        rest: Rest<(ConnectionId, HandleId)>,
    ) -> impl Iterator<Item = (&(ConnectionId, HandleId), &Handle)> {
        self.handles.range(rest)
    }

    /// The connections that have got by name, from a place on.
    pub(crate) fn named_gets_in(
        &self,
        rest: Rest<ConnectionId>,
    ) -> impl Iterator<Item = (&ConnectionId, &Vec<(ObjectId, Consumption)>)> {
        self.named_gets.range(rest)
    }

    /// The connection whose browse has locked a message.
    pub(crate) fn browser_of(&self, sequence: Sequence) -> Option<ConnectionId> {
        let mut all = self.handles.iter();
        let ((connection, _), _) = all.find(|(_, open)| open.locked == Some(sequence))?;
        Some(*connection)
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

/// A user with its application in parentheses. Either may be empty.
pub(crate) fn actor(user: &str, application: &str) -> String {
    match (user, application) {
        ("", "") => "an unnamed application".to_owned(),
        ("", only) | (only, "") => only.to_owned(),
        _ => [user, " (", application, ")"].concat(),
    }
}
