//! How frames travel: gRPC over our own TLS acceptor and connector, with the limits that tonic leaves unset.
//!
//! **Invariants:** nothing is decided here but who may connect at all (TLS, deadlines, counts): channels, authorities and messages are unknown;
//! plain text is for loopback addresses and health probes only; no task outlives the future or the handle that started it.

mod activity;
mod condition;
mod connect;
mod error;
mod handshake;
mod keepalive;
mod limits;
mod listener;
mod peer;
mod registry;
mod request_gzip;
mod request_memory;
mod slots;
mod socket;
mod socket_owner;

pub use activity::Activity;
pub use condition::Condition;
pub use connect::{Connection, SPEAKS_TLS, ServerInfo, Target, TargetError, connect, open_relay};
pub use error::{ConnectError, ListenError, TlsFault};
pub use limits::*;
pub use listener::{
    Arriving, Inlet, Listener, ListenerHandle, ListenerSecurity, ListenerStats, Refusal,
    RefusalCause, RelayedClient, ServeStream, StopError,
};
pub use peer::{PeerInfo, PeerIo, Relayed};
pub use registry::{ConnectionRegistry, OpenConnection};
pub use request_memory::{MemoryGate, gate_request_memory};
pub use slots::Slot;
