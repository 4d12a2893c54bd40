//! A queue manager that decides: queues, units of work, put, get, browse, backout, expiry, and the records of channels.
//!
//! `Engine::step` takes an [`Input`] and appends [`Effect`]s; the caller performs them in their order and adds nothing.
//!
//! **Invariant:** the engine reads no clock, no disk, no socket, spawns nothing and awaits nothing. The same inputs give the
//! same effects.
#![warn(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants,
    clippy::arithmetic_side_effects
)]

mod account;
mod admin;
mod alerts;
mod back_out_cause;
mod browse;
mod channel;
mod circles;
mod client_requests;
mod clock_step;
mod cluster;
mod context;
mod dead_groups;
mod dead_letters;
mod definitions;
mod delays;
mod dynamic;
mod effect;
mod engine;
mod event_messages;
mod expiry;
mod failure;
mod get;
mod groups;
mod handles;
mod idle_units;
mod inquire;
mod jobs;
mod leaving;
mod limits;
mod logical;
mod marks;
mod memory;
mod messages;
mod moves;
mod ordered;
mod outcomes;
mod pending;
mod performance;
mod presentation;
mod put;
mod queue;
mod read_ahead;
mod reading;
mod recovery;
mod redrive;
mod redrive_target;
mod report;
mod request;
mod resting;
mod selection;
mod service;
mod service_acts;
mod settle;
mod spill;
#[cfg(test)]
mod tests;
mod topics;
mod trigger;
mod unit_of_work;
mod waiters;
mod wanted;

pub use alerts::RaisedAlert;
pub use back_out_cause::BackOutCause;
pub use client_requests::{BackoutAction, BackoutResult, ClientReply, ClientRequest};
pub use cluster::ChannelHealth;
pub use dead_groups::{DeadGroup, DeadGroupPlace};
pub use dead_letters::{
    DeadLetterReply, DeadLetterRequest, DeadLetterStatistics, DeadQueueStatistics, EditSummary,
    LogCategory, MessageState, Operation,
};
pub use effect::{
    Browsed, Cursor, DumpItem, Effect, Event, Failure, Got, Inquired, MovedPage, Opened, PutDone,
    QueueStatistics, ReceiverState, Reply, Ruling, SenderState, Transmission,
};
pub use engine::Engine;
pub use ferrymq_types::MoveExpiry;
pub use inquire::SETTABLE;
pub use jobs::JobControl;
pub use limits::{Limits, OUTCOME_KEPT};
pub use outcomes::ScopedId;
pub use presentation::{Presentation, PropertyOption};
pub use reading::{Browse, BrowseStep, Get, Many, MarkOptions, MatchIds, Source};
pub use recovery::EngineBuilder;
pub use redrive::{Edited, Move, MoveFilter, MoveTo};
pub use redrive_target::REMOVED_QUEUE;
pub use report::{REPORT_DATA_LENGTH, account_name, report_about};
pub use request::{
    CloseOption, Closing, ConnectionId, Context, ContextUse, FetchId, Fetched, HandleId, Input,
    InputUse, Object, ObjectName, OpenOptions, Put, PutOptions, Request, RequestId, Resolution,
    SenderClaim, Settlement,
};
pub use topics::{
    PublisherStatus, Subscribe, Subscribed, SubscriptionStatus, TopicName, TopicStatus,
};
