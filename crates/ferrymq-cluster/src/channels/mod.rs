//! Message channels: tasks that run the machines of `ferrymq-channel`, and the channel initiator that starts them.

mod compression;
mod dialer;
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
mod waits;
mod wire;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use ferrymq_channel::{
    ChannelFault, ChannelState, ChannelStatus, Event, ReceiverMca, RequesterMca, SenderMca,
    Severity,
};
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_transport::{Activity, PeerInfo};
use ferrymq_types::Timestamp;
use parking_lot::Mutex;
use tracing::{error, info, warn};

pub(crate) use compression::CompressionStatus;
use compression::Packing;
pub(crate) use dialer::Dialer;
use holds::History;
pub use holds::diagnose;
pub use initiator::{ChannelCommandError, ChannelInitiator, Partner};
pub use ping::{PING_BYTES_MAX, receiver_numbers};
pub use receiver_task::{Bound, converse};
pub use saved_state::SYNC_QUEUE;
pub use sender_epochs::{EPOCH_KEY, SenderEpochs};
pub use sender_task::{Call, Link};
pub(crate) use totals::{Total, Totals};
pub use wire::{
    FRAME_BYTES_MAX, FRAMES_MAX, close_to_wire, first_frame, receiver_to_wire, senders_close,
};

const fn is_idle(state: ChannelState) -> bool {
    matches!(state, ChannelState::Inactive | ChannelState::Stopped)
}

/// What is known of a channel's connection beside what its machine knows.
#[derive(Debug, Clone, Default)]
pub struct ConnectionStatus {
    /// The address at this end.
    pub local_address: Option<SocketAddr>,
    /// The name of the cipher suite; none without TLS.
    pub cipher_suite: Option<&'static str>,
    /// Who issued the partner's certificate; empty without TLS.
    pub issuer: String,
    /// With whose authority messages are put; empty is the queue manager.
    pub user: String,
    /// When its data last moved.
    pub(crate) activity: Activity,
}

impl ConnectionStatus {
    /// Of a connection that was accepted here, with the subject of the partner's certificate.
    pub fn accepted(peer: &PeerInfo, user: &str) -> (String, Self) {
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
pub struct Instance {
    pub mca: ChannelStatus,
    pub connection: ConnectionStatus,
    pub compression: CompressionStatus,
    /// Frames of the connection.
    pub frames_sent: u64,
    pub frames_received: u64,
    /// When it last reported an error or a warning.
    pub failed_at: Option<Timestamp>,
    fault: Option<ChannelFault>,
    history: History,
}

impl Instance {
    /// Of a paused receiver: the queue that refuses its message, and why.
    pub fn refusal(&self) -> Option<(&str, ferrymq_types::ReasonCode)> {
        match &self.fault.as_ref()?.event {
            Event::MessageRetry { queue, reason, .. } => Some((queue.as_str(), *reason)),
            _ => None,
        }
        .filter(|_| self.mca.state == ChannelState::Paused)
    }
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

impl<M: Machine> Shown<M> {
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

    /// Uses the machine.
    fn with<T>(&self, use_it: impl FnOnce(&mut M) -> T) -> T {
        use_it(&mut self.inner.lock().machine)
    }

    /// All that comes before this state is performed. The machine itself is in it sooner.
    fn show(&self, state: ChannelState) {
        let mut inner = self.inner.lock();
        inner.state = state;
        inner.history.enter(state);
    }

    /// Logs an event and records it in the history, with its time if the machine keeps it as its last error.
    fn report(&self, handle: &QueueManagerHandle, event: &Event) {
        let mut guard = self.inner.lock();
        let inner = &mut *guard;
        let status = inner.machine.status();
        let (fault, batches) = (inner.machine.fault(), status.counters.batches);
        inner.history.note(event, fault, batches);
        if event.severity() != Severity::Information {
            inner.failed_at = Some(ferrymq_runtime::clock::wall());
        }
        drop(guard);
        events::not_converted(handle, &status, event);
        let (id, qmgr, channel) = (event.id(), handle.name(), &status.channel);
        let partner = status.connection_name.as_str();
        match event.severity() {
            Severity::Information => {
                info!(id = format!("{id}I"), %qmgr, %channel, partner, "{event}")
            }
            Severity::Warning => warn!(id = format!("{id}W"), %qmgr, %channel, partner, "{event}"),
            Severity::Error => error!(id = format!("{id}E"), %qmgr, %channel, partner, "{event}"),
        }
    }

    /// When data last moved on its connection, by the clock that shows `now`.
    fn last_activity(&self, now: Timestamp) -> Timestamp {
        let idle = self
            .inner
            .lock()
            .connection
            .activity
            .last_progress()
            .elapsed();
        let idle = u64::try_from(idle.as_millis()).unwrap_or(u64::MAX);
        Timestamp::from_millis(now.as_millis().saturating_sub(idle))
    }

    /// It has another connection.
    fn connected(&self, connection: ConnectionStatus) {
        self.inner.lock().connection = connection;
        self.frames_sent.store(0, Ordering::Relaxed);
        self.frames_received.store(0, Ordering::Relaxed);
    }
}

/// What displays show of a channel.
pub trait Status: std::fmt::Debug + Send + Sync {
    /// How it is now.
    fn get(&self) -> Instance;

    /// Its state.
    fn state(&self) -> ChannelState;
}

impl<M: Machine> Status for Shown<M> {
    fn get(&self) -> Instance {
        let inner = self.inner.lock();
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
        self.inner.lock().state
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
