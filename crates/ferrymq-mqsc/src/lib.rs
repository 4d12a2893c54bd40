//! MQSC: text to object commands and back, and what DISPLAY shows.
//!
//! A script goes through [`ScriptReader`] line by line; each command through [`parse`]; a change of definitions through
//! [`Statement::action`] to the definitions; a DISPLAY through [`display`]; every answer becomes an [`Answer`], and a
//! [`Report`] puts them in the shape of `runmqsc`.
//!
//! **Invariant:** this crate knows no messages, no I/O and no clock, and changes nothing. Any text is read in time linear in its
//! length, without recursion.
#![warn(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants,
    clippy::arithmetic_side_effects
)]

mod application_display;
mod authority_commands;
mod builder;
mod channel_commands;
mod channel_rule_commands;
mod clauses;
mod cluster_commands;
mod cluster_display;
mod completion;
mod display;
mod display_commands;
mod display_groups;
mod display_table;
mod dumps;
mod error;
mod export;
mod found;
mod holds;
mod kept_commands;
mod keywords;
mod lex;
mod list_text;
mod parse;
mod redelivery_preview;
mod remarks;

mod report;
mod runtime_display;
mod script;
mod secrets;
mod similar_names;
mod statement;
mod statement_text;
mod status;
mod status_row;
mod syntax;
#[cfg(test)]
mod tests;
mod topic_commands;
mod topic_display;
mod value_checks;
mod words;

pub use application_display::{ApplicationInstance, ApplicationMember, ApplicationStatus};
pub use builder::{Command, InvalidCommand};
pub use completion::{Candidate, Completion, complete};
pub use display::{display, display_authorities, displayed_rule};
pub use dumps::{remedy, skipped_template};
pub use error::SyntaxError;
pub use export::{
    Attribute, Definition, Subject, definitions, export, export_portable, exported_keywords,
    is_of_installation, with_omitted_defaults, words,
};
pub use found::{DisplayedObject, clean};
pub use holds::{Diagnosis, Hold, HoldCause};
pub use keywords::{Keyword, keywords};
pub use list_text::{list_items, list_text};
pub use redelivery_preview::dead_letter_problem;
pub use remarks::consequence;

pub use report::{Answer, Report};
pub use runtime_display::listener_port;
pub use script::{COMMAND_LENGTH_MAX, FedLine, LINE_LENGTH_MAX, Place, ScriptError, ScriptReader};
pub use secrets::without_secrets;
pub use similar_names::similar_queue;
pub use statement::{
    ApplicationView, AuthorityQuery, ChannelCheck, ClusterNames, Display, DisplayNoun, Filter,
    FilterValue, MemberName, Operator, Pattern, Requested, ResolveAction, RightsQuery, Statement,
    StatusView, TopicView,
};
pub use status::{
    ChannelInstance, ConnectionStatus, Link, OpenObject, QueueManagerStatus, ReplicaSummary,
    RuntimeStatus,
};
pub use syntax::parse;
