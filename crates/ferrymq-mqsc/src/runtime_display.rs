//! What DISPLAY shows of a queue manager that runs: `CONN`, `LSSTATUS` and `QMSTATUS`.
//!
//! Source: IBM MQ, "DISPLAY CONN", "DISPLAY LSSTATUS", "DISPLAY QMSTATUS".

use std::collections::BTreeMap;

use ferrymq_objects::{AttributeValue, KeptKind, KeptObject, QueueManager};
use ferrymq_types::{QueueName, Timestamp};

use crate::found::{Found, keyed};

use crate::statement::{Display, Pattern};
use crate::status::{
    ConnectionStatus, OpenObject, QueueManagerStatus, ReplicaSummary, RuntimeStatus,
};
use crate::status_row::{date, number, shown, status_rows, text, time, word, yes_no};

status_rows! {
    CONNECTION_STATUS: ConnectionStatus;
    "APPLDESC", false, false, |c| text(c.host.as_ref()?);
    "APPLTAG", false, false, |c| text(&c.application);
    "CHANNEL", false, false, |c| text(c.channel.as_ref().map_or("", AsRef::as_ref));
    "CONNAME", false, false, |c| text(&c.address);
    "EXTCONN", false, false, |_| text(&"0".repeat(32));
    "TYPE", false, false, |_| word("CONN");
    "USERID", false, false, |c| text(&c.user);
}

/// A queue that is open, and who has it so.
pub(crate) struct HandleStatus {
    object: OpenObject,
    by: ConnectionStatus,
    now: Timestamp,
}

status_rows! {
    HANDLE_STATUS: HandleStatus;
    "APPLDESC", false, false, |h| text(h.by.host.as_ref()?);
    "APPLTAG", false, false, |h| text(&h.by.application);
    "BACKOUTS", true, false, |h| number(h.object.consumer?.backouts);
    "BROWSE", false, false, |h| yes_no(h.object.browse);
    "CHANNEL", false, false, |h| text(h.by.channel.as_ref().map_or("", AsRef::as_ref));
    "CONN", false, false, |h| text(&connection_id(&h.by));
    "CONNAME", false, false, |h| text(&h.by.address);
    "GETRATE", true, false, |h| number(h.object.consumer?.per_minute);
    "GETS", true, false, |h| number(h.object.consumer?.committed);
    "INPUT", false, false, |h| word(h.object.input);
    "INQUIRE", false, false, |h| yes_no(h.object.inquire);
    "LGETDATE", false, false, |h| date(h.object.consumer?.last_get);
    "LGETTIME", false, false, |h| time(h.object.consumer?.last_get);
    "OBJNAME", false, false, |h| text(&h.object.name);
    "OBJTYPE", false, false, |_| word("QUEUE");
    "OUTPUT", false, false, |h| yes_no(h.object.output);
    "SET", false, false, |h| yes_no(h.object.set);
    "TYPE", false, false, |_| word("HANDLE");
    "UNSETAGE", true, false, |h| number(h.object.consumer?.oldest.map_or(0, |it| h.now.since(it).as_secs()));
    "UNSETTLED", true, false, |h| number(h.object.consumer?.unsettled);
    "USERID", false, false, |h| text(&h.by.user);
}

status_rows! {
    LISTENER_STATUS: QueueManagerStatus;
    "IPADDR", false, false, |q| text(&q.listens_on?.ip().to_string());
    "PORT", true, false, |q| number(u64::from(q.listens_on?.port()));
    "STARTDA", false, false, |q| date(q.started);
    "STARTTI", false, false, |q| time(q.started);
    "STATUS", false, false, |_| word("RUNNING");
    "TRPTYPE", false, false, |_| word("TCP");
}

status_rows! {
    QUEUE_MANAGER_STATUS: QueueManagerStatus;
    "CHINIT", false, false, |_| word("RUNNING");
    "CMDSERV", false, false, |_| word("RUNNING");
    "CONNS", true, false, |q| number(q.connections.len() as u64);
    "STARTDA", false, false, |q| date(q.started);
    "STARTTI", false, false, |q| time(q.started);
    "STATUS", false, false, |_| word("RUNNING");
}

// With the keywords of IBM MQ's Native HA.
status_rows! {
    REPLICA_STATUS: ReplicaSummary;
    "BACKLOG", true, false, |r| number(r.lag_bytes.div_ceil(1024));
    "INSTANCE", false, false, |r| text(&r.active_node);
    "INSYNC", false, false, |r| yes_no(r.in_sync == r.total);
    "QUORUM", false, false, |r| text(&format!("{}/{}", r.in_sync, r.total));
    // Only the active replica runs commands.
    "ROLE", false, false, |_| word("ACTIVE");
}

/// `CONN`.
fn connection_id(connection: &ConnectionStatus) -> String {
    format!("{:016X}", connection.id)
}

const CONNECTION_HEADING: &str = "AMQ8276I: Display Connection details.";

/// `DISPLAY CONN`: a name is the id of a connection, or its beginning.
pub(crate) fn connections(display: &Display, status: &QueueManagerStatus) -> Vec<Found> {
    let all = status.connections.iter();
    all.filter(|c| display.name.matches(&connection_id(c)))
        .map(|c| {
            let first = vec![("CONN", AttributeValue::Text(connection_id(c)))];
            let all = shown(CONNECTION_STATUS, c);
            keyed(CONNECTION_HEADING, first, &["EXTCONN", "TYPE"], all)
        })
        .collect()
}

/// What sessions of applications have open.
fn handles(status: &RuntimeStatus) -> impl Iterator<Item = HandleStatus> {
    let (now, status) = (status.now, &status.queue_manager);
    let connections = status.connections.iter().map(|c| (c.id, c));
    let connections: BTreeMap<u64, &ConnectionStatus> = connections.collect();
    status.open.iter().filter_map(move |object| {
        let by = match connections.get(&object.connection) {
            Some(session) => (*session).clone(),
            None => {
                let (user, application) = object.owner.clone()?;
                ConnectionStatus {
                    id: object.connection,
                    application,
                    user,
                    ..ConnectionStatus::default()
                }
            }
        };
        let object = object.clone();
        Some(HandleStatus { object, by, now })
    })
}

/// `DISPLAY CONN TYPE(HANDLE)`: a block for each queue that is open.
pub(crate) fn connection_handles(display: &Display, status: &RuntimeStatus) -> Vec<Found> {
    handles(status)
        .filter(|h| display.name.matches(&connection_id(&h.by)))
        .map(|h| {
            let mut all = shown(HANDLE_STATUS, &h);
            all.retain(|(k, _)| *k != "CONN");
            let first = vec![("CONN", AttributeValue::Text(connection_id(&h.by)))];
            keyed(
                CONNECTION_HEADING,
                first,
                &["OBJNAME", "OBJTYPE", "TYPE"],
                all,
            )
        })
        .collect()
}

/// `DISPLAY QSTATUS TYPE(HANDLE)`: a block for each session that has the queue open.
pub(crate) fn queue_handles(
    display: &Display,
    queue_manager: &QueueManager,
    status: &RuntimeStatus,
) -> Vec<Found> {
    let is_visible =
        |name: &str| QueueName::new(name).is_ok_and(|n| queue_manager.queues.contains_key(&n));
    let block = |name: &str, mut all: Vec<(&'static str, AttributeValue)>| {
        all.retain(|(k, _)| !matches!(*k, "OBJNAME" | "OBJTYPE"));
        let first = vec![("QUEUE", AttributeValue::text(name))];
        let heading = "AMQ8450I: Display queue status details.";
        keyed(heading, first, &["TYPE"], all)
    };
    let found: Vec<Found> = handles(status)
        .filter(|h| display.name.matches(&h.object.name) && is_visible(&h.object.name))
        .map(|h| block(&h.object.name, shown(HANDLE_STATUS, &h)))
        .collect();
    match &display.name {
        // It is there, and nobody has it open.
        Pattern::Exact(name) if found.is_empty() && is_visible(name) => {
            let of_type = AttributeValue::Word("HANDLE".to_owned());
            vec![block(name, vec![("TYPE", of_type)])]
        }
        Pattern::Exact(_) | Pattern::Prefix(_) => found,
    }
}

/// The port of a listener that names none.
///
/// Source: IBM MQ, "DEFINE LISTENER".
const PORT_DEFAULT: u32 = 1414;

/// The port that a `LISTENER` object is for.
#[must_use]
pub fn listener_port(listener: &KeptObject) -> u32 {
    let settings = listener.settings();
    let port = settings.get("PORT").and_then(AttributeValue::as_u32);
    port.filter(|port| *port != 0).unwrap_or(PORT_DEFAULT)
}

/// `DISPLAY LSSTATUS`: the listeners whose port is the node's.
pub(crate) fn listener_statuses(
    display: &Display,
    queue_manager: &QueueManager,
    status: &QueueManagerStatus,
) -> Vec<Found> {
    let listeners = queue_manager.kept.values();
    let listeners = listeners.filter(|o| o.name.kind() == KeptKind::Listener);
    listeners
        .filter(|o| display.name.matches(o.name.as_str()))
        .filter(|o| {
            status
                .listens_on
                .is_some_and(|at| u32::from(at.port()) == listener_port(o))
        })
        .map(|o| {
            let first = vec![("LISTENER", AttributeValue::text(o.name.as_str()))];
            let all = shown(LISTENER_STATUS, status);
            let heading = "AMQ8631I: Display listener status details.";
            keyed(heading, first, &["STATUS"], all)
        })
        .collect()
}

/// `DISPLAY QMSTATUS`.
pub(crate) fn queue_manager_status(
    queue_manager: &QueueManager,
    status: &QueueManagerStatus,
) -> Found {
    let name = queue_manager.attributes.name.as_str();
    let first = vec![("QMNAME", AttributeValue::text(name))];
    let all = shown(QUEUE_MANAGER_STATUS, status);
    let heading = "AMQ8705I: Display Queue Manager Status Details.";
    let mut found = keyed(heading, first, &["STATUS"], all);
    // The state of the replicas is always shown.
    found.keys.extend(
        status
            .replicas
            .iter()
            .flat_map(|it| shown(REPLICA_STATUS, it)),
    );
    found
}
