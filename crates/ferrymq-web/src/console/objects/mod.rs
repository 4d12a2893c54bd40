//! Pages and forms for queues, channels, topics, subscriptions, CHLAUTH records and authority records.
//!
//! The forms are generated from the attribute tables of `ferrymq-objects`. They start from the MQSC defaults, send only what the user
//! changed, and build their commands with [`ferrymq_mqsc::Command`], which quotes every value.

pub(super) mod authorities;
mod editor;
mod effects;
mod fields;
mod kind;
mod labels;
mod list;
mod search;
mod status;
mod subject;

pub(super) use editor::{save, show};
pub(super) use list::list;
pub(super) use search::search;
