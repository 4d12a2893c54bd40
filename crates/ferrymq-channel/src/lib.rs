//! The two ends of a message channel as state machines: [`SenderMca`] takes messages from a transmission queue and sends them,
//! [`ReceiverMca`] puts them where they are going. Batches, numbers, in doubt, retry, and what becomes of a message that
//! cannot be delivered (`undelivered.rs`). [`RequesterMca`] is the receiving end that calls, so that a sender begins.
//! [`Initiator`] decides when senders and requesters start.
//!
//! An MCA is an application of its queue manager: what it wants done is a [`ferrymq_engine::Request`], what comes back a
//! [`ferrymq_engine::Reply`]. The caller performs effects in their order, adds nothing, and hands in the next input when the
//! effects of the last one are performed (a slow link slows the sender that way). Every effect is a place where a crash may
//! happen; none of them depends on a later one.
//!
//! **Invariant:** no clock, no socket, no thread, no chance: time and seeds come in. Data from the partner is checked, never
//! asserted.
#![warn(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants,
    clippy::arithmetic_side_effects
)]

mod config;
mod event;
mod fault;
mod frame;
mod generator;
mod initiator;
mod mca;
mod receiver;
mod report;
mod requester;
mod sender;
mod sequence;
mod undelivered;

#[cfg(test)]
mod tests;

pub use config::{
    Address, CallAnswer, ConnectionNameError, DEFAULT_PORT, DeadLetterSetting, ReceiverConfig,
    RequesterConfig, SenderConfig, parse_connection_name,
};
pub use event::{Event, Severity};
pub use fault::ChannelFault;
pub use ferrymq_objects::status::{
    Averages, ChannelState, ChannelStatus, Counters, Measures, StopMode, StopStatus,
    UndeliveredAction, shown_number,
};
pub use frame::{
    BatchConfirmed, BatchEnd, BatchMessage, BatchRefusal, Bind, BindAccepted, Close, CloseReason,
    FastCount, MessageRefused, PRODUCT_VERSION, PROTOCOL_VERSION, ReceiverFrame, RefusalCause,
    RoutedMessage, SenderFrame, Withdraw,
};
pub use initiator::{Initiator, InitiatorEffect};
pub use mca::{Answer, AskId, silence_limit};
pub use receiver::{ReceiverEffect, ReceiverInput, ReceiverMca, ReceiverTimer};
pub use requester::{RequesterEffect, RequesterInput, RequesterMca};
pub use sender::{Caller, SenderEffect, SenderInput, SenderMca, SenderTimer};
pub use sequence::predict_sequence_error;
