//! Message channels: tasks that run the machines of `ferrymq-channel`, and the channel initiator that starts them.

mod compression;
mod directory;
mod events;
mod failure_history;
mod fast_counts;
mod holds;
mod initiator;
mod internal_properties;
mod late_settlements;
mod locator;
mod partner_name;
mod ping;
mod queue_names;
mod receiver_gate;
mod receiver_task;
mod requester_task;
mod return_names;
mod saved_state;
mod sender_epochs;
mod sender_task;
mod totals;
mod unsent;
mod wire;
mod wire_details;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ferrymq_channel::{
    ChannelFault, ChannelState, ChannelStatus, Event, ReceiverMca, RequesterMca, SenderMca,
    Severity,
};
use ferrymq_engine::ChannelHealth;
use ferrymq_transport::{Activity, PeerInfo};
use ferrymq_types::{ChannelName, QueueManagerName, Timestamp};
use tracing::{error, info, warn};

pub(crate) use compression::{CompressionStatus, Packing};
use holds::History;
pub(crate) use holds::diagnose;
pub(crate) use initiator::{ChannelCommandError, ChannelInitiator, Partner};
pub(crate) use ping::{PING_BYTES_MAX, receiver_numbers};
pub(crate) use receiver_task::{Bound, converse};
pub(crate) use saved_state::SYNC_QUEUE;
pub(crate) use sender_epochs::{EPOCH_KEY, SenderEpochs};
pub(crate) use sender_task::{Call, Dialer, Link};
pub(crate) use totals::{Total, Totals};
pub(crate) use wire::{
    Assembler, FRAME_BYTES_MAX, close_to_wire, receiver_to_wire, sender_to_wire,
};

const fn is_idle(state: ChannelState) -> bool {
    matches!(state, ChannelState::Inactive | ChannelState::Stopped)
}

/// What is known of a channel's connection beside what its machine knows.
#[derive(Debug, Clone, Default)]
pub(crate) struct ConnectionStatus {
    /// The address at this end.
    pub(crate) local_address: Option<SocketAddr>,
    /// The name of the cipher suite; none without TLS.
    pub(crate) cipher_suite: Option<&'static str>,
    /// Who issued the partner's certificate; empty without TLS.
    pub(crate) issuer: String,
    /// With whose authority messages are put; empty is the queue manager.
    pub(crate) user: String,
    /// When its data last moved.
    pub(crate) activity: Activity,
}

impl ConnectionStatus {
    /// Of a connection that was accepted here, with the subject of the partner's certificate.
    pub(crate) fn accepted(peer: &PeerInfo, user: &str) -> (String, Self) {
        let certificate = peer.certificate.as_ref();
        let subject = certificate.map(|c| c.subject.to_string());
        let issuer = certificate.map(|c| c.issuer.to_string());
        let status = Self {
            local_address: peer.local_address,
            cipher_suite: peer.cipher_suite,
            issuer: issuer.unwrap_or_default(),
            user: user.to_owned(),
            activity: peer.activity(),
        };
        (subject.unwrap_or_default(), status)
    }
}

/// A channel at one moment.
#[derive(Debug, Clone)]
pub(crate) struct Instance {
    pub(crate) mca: ChannelStatus,
    pub(crate) connection: ConnectionStatus,
    pub(crate) compression: CompressionStatus,
    /// Frames of the connection.
    pub(crate) frames_sent: u64,
    pub(crate) frames_received: u64,
    /// When it last reported an error or a warning.
    pub(crate) failed_at: Option<Timestamp>,
    fault: Option<ChannelFault>,
    history: History,
}

#[derive(Debug)]
struct Inner<M> {
    machine: M,
    state: ChannelState,
    connection: ConnectionStatus,
    failed_at: Option<Timestamp>,
    history: History,
}

/// A machine that its task runs and displays look at: what they show is made when they ask.
#[derive(Debug)]
pub(crate) struct Shown<M> {
    inner: Mutex<Inner<M>>,
    frames_sent: AtomicU64,
    frames_received: AtomicU64,
    packing: Arc<Packing>,
    /// Whether it ran when that was looked at last, for its events.
    ran: AtomicBool,
}

impl<M> Shown<M> {
    /// A machine in this state.
    pub(crate) fn new(machine: M, state: ChannelState, connection: ConnectionStatus) -> Self {
        let inner = Inner {
            machine,
            state,
            connection,
            failed_at: None,
            history: History::new(state),
        };
        Self {
            inner: Mutex::new(inner),
            frames_sent: AtomicU64::new(0),
            frames_received: AtomicU64::new(0),
            packing: Arc::default(),
            ran: AtomicBool::new(false),
        }
    }

    /// How messages are compressed.
    pub(crate) const fn packing(&self) -> &Arc<Packing> {
        &self.packing
    }

    fn locked(&self) -> MutexGuard<'_, Inner<M>> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Uses the machine.
    fn with<T>(&self, use_it: impl FnOnce(&mut M) -> T) -> T {
        use_it(&mut self.locked().machine)
    }

    /// All that comes before this state is performed. The machine itself is in it sooner.
    fn show(&self, state: ChannelState) {
        let mut inner = self.locked();
        inner.state = state;
        inner.history.enter(state);
    }

    /// Records an event in the history, and its time if the machine keeps it as its last error.
    fn note(&self, event: &Event)
    where
        M: Machine,
    {
        let inner = &mut *self.locked();
        let batches = inner.machine.status().counters.batches;
        inner.history.note(event, inner.machine.fault(), batches);
        if event.severity() != Severity::Information {
            inner.failed_at = Some(crate::clock::wall());
        }
    }

    /// When data last moved on its connection, by the clock that shows `now`.
    fn last_activity(&self, now: Timestamp) -> Timestamp {
        let idle = self.locked().connection.activity.last_progress().elapsed();
        let idle = u64::try_from(idle.as_millis()).unwrap_or(u64::MAX);
        Timestamp::from_millis(now.as_millis().saturating_sub(idle))
    }

    /// It has another connection.
    fn connected(&self, connection: ConnectionStatus) {
        self.locked().connection = connection;
        self.frames_sent.store(0, Ordering::Relaxed);
        self.frames_received.store(0, Ordering::Relaxed);
    }
}

/// What displays show of a channel.
pub(crate) trait Status: std::fmt::Debug + Send + Sync {
    /// How it is now.
    fn get(&self) -> Instance;

    /// Its state.
    fn state(&self) -> ChannelState;
}

impl<M: Machine> Status for Shown<M> {
    fn get(&self) -> Instance {
        let inner = self.locked();
        Instance {
            mca: ChannelStatus {
                state: inner.state,
                ..inner.machine.status()
            },
            connection: inner.connection.clone(),
            failed_at: inner.failed_at,
            fault: inner.machine.fault().cloned(),
            history: inner.history.clone(),
            compression: self.packing.status(),
            frames_sent: self.frames_sent.load(Ordering::Relaxed),
            frames_received: self.frames_received.load(Ordering::Relaxed),
        }
    }

    fn state(&self) -> ChannelState {
        self.locked().state
    }
}

/// The state machine of a channel end.
pub(crate) trait Machine: std::fmt::Debug + Send {
    fn status(&self) -> ChannelStatus;

    fn fault(&self) -> Option<&ChannelFault>;
}

impl Machine for SenderMca {
    fn status(&self) -> ChannelStatus {
        Self::status(self)
    }

    fn fault(&self) -> Option<&ChannelFault> {
        Self::fault(self)
    }
}

impl Machine for ReceiverMca {
    fn status(&self) -> ChannelStatus {
        Self::status(self)
    }

    fn fault(&self) -> Option<&ChannelFault> {
        Self::fault(self)
    }
}

impl Machine for RequesterMca {
    fn status(&self) -> ChannelStatus {
        Self::status(self)
    }

    fn fault(&self) -> Option<&ChannelFault> {
        None
    }
}

/// What a new state of a sender says of it to those who choose between channels. One that starts is as it was before.
const fn health(state: ChannelState) -> Option<ChannelHealth> {
    match state {
        ChannelState::Inactive | ChannelState::Running => Some(ChannelHealth::Ready),
        ChannelState::Retrying => Some(ChannelHealth::Retrying),
        ChannelState::Stopped => Some(ChannelHealth::Stopped),
        ChannelState::Starting
        | ChannelState::Binding
        | ChannelState::Requesting
        | ChannelState::Paused
        | ChannelState::Stopping => None,
    }
}

/// Writes an event of a channel to the log.
fn report(qmgr: &QueueManagerName, channel: &ChannelName, partner: &str, event: &Event) {
    let id = event.id();
    match event.severity() {
        Severity::Information => {
            info!(id = format!("{id}I"), qmgr = %qmgr, channel = %channel, partner, "{event}");
        }
        Severity::Warning => {
            warn!(id = format!("{id}W"), qmgr = %qmgr, channel = %channel, partner, "{event}");
        }
        Severity::Error => {
            error!(id = format!("{id}E"), qmgr = %qmgr, channel = %channel, partner, "{event}");
        }
    }
}
