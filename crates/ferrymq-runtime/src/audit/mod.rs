//! The audit log of a node: administrative actions, sign-ins, refusals and operators' reads of message bodies.
//!
//! An entry is written before its action starts, so it survives a crash of the process, and is synced within a second. If the disk
//! refuses it, the action still runs, because an administrator must be able to repair a full disk; the entry goes to the node's log.

mod chain;
#[cfg(test)]
mod tests;
mod throttle;

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tracing::error;

use crate::clock::Clock;
use crate::text::shorten;
use chain::Chain;
pub use chain::{Entry, Snapshot};
use throttle::Throttle;

/// Bytes of a name in an entry, and of the detail of a refusal, which anybody can cause.
const SHORT_FIELD_BYTES_MAX: usize = 512;
/// Bytes of the detail of other entries: a whole MQSC command.
const DETAIL_BYTES_MAX: usize = 32 * 1024;

/// How a call reached the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Interface {
    /// A gRPC listener.
    Grpc,
    /// The REST API.
    Rest,
    /// The web console.
    Console,
    /// A message channel of another queue manager.
    Channel,
    /// Forwarded by another node, which has authorised it.
    Node,
    /// The AMQP listener.
    Amqp,
}

impl Interface {
    /// Those on which callers sign in.
    const OF_CALLERS: [Self; 5] = [
        Self::Grpc,
        Self::Rest,
        Self::Console,
        Self::Channel,
        Self::Amqp,
    ];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Grpc => "grpc",
            Self::Rest => "rest",
            Self::Console => "console",
            Self::Channel => "channel",
            Self::Node => "node",
            Self::Amqp => "amqp",
        }
    }
}

/// Where a call comes from.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Origin {
    pub address: SocketAddr,
    pub interface: Interface,
}

/// An action to record. No field may contain a secret or a message body.
#[derive(Debug, Clone, Copy, Default)]
pub struct Action<'a> {
    pub name: &'static str,
    pub queue_manager: &'a str,
    pub object: &'a str,
    pub detail: &'a str,
}

impl<'a> Action<'a> {
    pub(crate) const fn on(name: &'static str, queue_manager: &'a str, object: &'a str) -> Self {
        Self {
            name,
            queue_manager,
            object,
            detail: "",
        }
    }

    pub(crate) const SIGN_IN: Self = Self::on("sign-in", "", "");

    pub(crate) const fn with(self, detail: &'a str) -> Self {
        Self { detail, ..self }
    }
}

impl Origin {
    pub const fn new(address: SocketAddr, interface: Interface) -> Self {
        Self { address, interface }
    }
}

/// The audit log.
#[derive(Debug)]
pub struct AuditLog {
    clock: Clock,
    chain: Mutex<Chain>,
    throttle: Mutex<Throttle>,
    refused_sign_ins: [(Interface, AtomicU64); Interface::OF_CALLERS.len()],
}

impl AuditLog {
    pub fn open(directory: PathBuf, bytes_max: u64, clock: Clock) -> io::Result<Self> {
        Ok(Self {
            clock,
            chain: Mutex::new(Chain::open(directory, bytes_max)?),
            throttle: Mutex::new(Throttle::new()),
            refused_sign_ins: Interface::OF_CALLERS.map(|it| (it, AtomicU64::new(0))),
        })
    }

    /// The refused sign-ins and connections since the start, including those that the rate limit kept out of the log.
    pub fn refused_sign_ins(&self) -> impl Iterator<Item = (Interface, u64)> {
        self.refused_sign_ins
            .iter()
            .map(|(interface, count)| (*interface, count.load(Ordering::Relaxed)))
    }

    /// The log as it is now, for reading without holding up writers.
    pub fn snapshot(&self) -> Snapshot {
        self.chain.lock().snapshot()
    }

    /// Records how many entries were omitted, makes all entries durable and deletes the oldest files. Blocks.
    pub fn sync(&self, is_last: bool) {
        let omitted = self.throttle.lock().end_window(is_last);
        if omitted > 0 {
            let detail =
                format!("{omitted} entries exceeded the rate limit or could not be written");
            let entry = Entry {
                action: "entries-omitted".to_owned(),
                detail,
                result: "failed".to_owned(),
                ..Entry::default()
            };
            if !self.append(entry) {
                self.throttle.lock().omit(omitted);
            }
        }
        let Some(unsynced) = self.chain.lock().take_unsynced() else {
            return;
        };
        if let Err(cause) = unsynced.sync() {
            error!(id = "FMQ9303E", "cannot sync the audit log: {cause}");
        }
    }

    fn append(&self, mut entry: Entry) -> bool {
        entry.time_ms = self.clock.now().as_millis();
        let appended = self.chain.lock().append(&mut entry);
        if let Err(cause) = &appended {
            error!(
                id = "FMQ9303E",
                ?entry,
                "cannot write to the audit log: {cause}"
            );
        }
        appended.is_ok()
    }
}

/// A caller whose actions are recorded.
#[derive(Debug, Clone)]
pub struct Actor {
    log: Arc<AuditLog>,
    name: String,
    origin: Origin,
}

impl Actor {
    pub const fn new(log: Arc<AuditLog>, name: String, origin: Origin) -> Self {
        Self { log, name, origin }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub const fn origin(&self) -> Origin {
        self.origin
    }

    /// Records an action that is about to start.
    pub fn allowed(&self, action: Action<'_>) {
        self.record(action, "allowed", DETAIL_BYTES_MAX);
    }

    /// As [`Actor::allowed`], once a minute for each connection and object.
    pub(crate) fn allowed_repeatedly(&self, action: Action<'_>) {
        let key = (
            self.origin.address,
            &self.name,
            action.name,
            action.queue_manager,
            action.object,
        );
        let is_new = self.log.throttle.lock().is_new(key);
        if is_new {
            self.allowed(action);
        }
    }

    /// Records that an allowed action failed.
    pub fn failed(&self, action: Action<'_>) {
        self.record(action, "failed", DETAIL_BYTES_MAX);
    }

    /// Records a sign-in, once a minute for each IP address and interface.
    pub(crate) fn signed_in(&self, mechanism: &str) {
        let key = (
            self.origin.address.ip(),
            self.origin.interface.as_str(),
            &self.name,
            mechanism,
        );
        let is_new = self.log.throttle.lock().is_new(key);
        if is_new {
            self.allowed(Action::SIGN_IN.with(mechanism));
        }
    }

    /// Records a refusal, or only counts it if there are too many.
    pub fn refused(&self, action: Action<'_>) {
        let mut counts = self.log.refused_sign_ins.iter();
        if matches!(action.name, "sign-in" | "connect")
            && let Some((_, count)) = counts.find(|(it, _)| *it == self.origin.interface)
        {
            count.fetch_add(1, Ordering::Relaxed);
        }
        let address = self.origin.address.ip();
        let is_admitted = self.log.throttle.lock().admits_refusal(address);
        if is_admitted {
            self.record(action, "refused", SHORT_FIELD_BYTES_MAX);
        }
    }

    fn record(&self, action: Action<'_>, result: &str, detail_bytes_max: usize) {
        let entry = Entry {
            user: shorten(&self.name, ferrymq_objects::ENTITY_LENGTH_MAX),
            address: self.origin.address.to_string(),
            interface: self.origin.interface.as_str().to_owned(),
            action: action.name.to_owned(),
            qmgr: shorten(action.queue_manager, SHORT_FIELD_BYTES_MAX),
            object: shorten(action.object, SHORT_FIELD_BYTES_MAX),
            detail: shorten(&action.detail.replace(['\t', '\n'], " "), detail_bytes_max),
            result: result.to_owned(),
            ..Entry::default()
        };
        if !self.log.append(entry) {
            self.log.throttle.lock().omit(1);
        }
    }
}
