//! The server side of AMQP 1.0, and the mapping between its messages and FerryMQ's.
//!
//! A [`Connection`] takes bytes, [`Command`]s and the time, and gives bytes and [`Event`]s. Its *owner* holds the socket and
//! makes every decision: who may connect, what an address means, and when a message or a commit is durable.
//! The functions of [`message`] convert what travels on its links.
//!
//! Links are named after the peer's part: a *producer* sends messages to us, and a *consumer* receives them.
//! Section numbers in comments are those of the OASIS AMQP 1.0 standard.
//!
//! **Invariant:** this crate knows no I/O, clock, thread, random source or queue. The same inputs give the same outputs.
#![warn(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants,
    clippy::arithmetic_side_effects
)]

mod address;
mod api;
mod connection;
mod error;
mod limits;
pub mod message;
mod open;
mod sasl;
mod session;
mod terminus;
#[cfg(test)]
mod tests;
mod transactions;
mod wire;

pub use address::{Address, NodeKind};
pub use api::{
    Command, CommandError, Ending, Event, LinkEnding, LinkId, Outcome, Payload, Receipt,
    TransactionId,
};
pub use connection::Connection;
pub use error::{Error, Fault, Protocol};
pub use limits::Limits;
pub use open::{Endpoint, OpenRequest};
pub use sasl::{Credentials, Mechanism, Verdict};
pub use terminus::{AttachRequest, Role, Terminus};
