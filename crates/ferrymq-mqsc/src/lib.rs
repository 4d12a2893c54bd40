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

mod access_text;
mod admission;
mod application_display;
mod authentication;
mod authority_commands;
mod automatic_queues;
mod builder;
mod channel_commands;
mod channel_rule_commands;
mod cluster_commands;
mod cluster_display;
mod completion;
mod detours;
mod display;
mod display_commands;
mod display_groups;
mod display_table;
mod dumps;
mod error;
mod export;
mod exposure;
mod failure_rule;
mod findings;
mod foreign;
mod holds;
mod inherited_access;
mod inserts;
mod interim_access;
mod judgement;
mod kept_commands;
mod keywords;
mod lex;
mod list_text;
mod missing_restrictions;
mod own_address;
mod parse;
mod plan;
mod redelivery_preview;
mod rehearsal;
mod remarks;
mod replica_display;
mod report;
mod risks;
mod routes;
mod run_order;
mod runtime_display;
mod script;
mod secrets;
mod short_matches;
mod similar_names;
mod stages;
mod statement;
mod statement_text;
mod status;
#[cfg(test)]
mod tests;
mod topic_commands;
mod topic_display;
mod value_checks;
mod words;

pub use application_display::{
    ApplicationInstance, ApplicationMember, ApplicationStatus, display_applications,
};
pub use authentication::{authentication_warning, sets_authentication};
pub use automatic_queues::exclusive_model_problem;
pub use builder::{Command, InvalidCommand};
pub use completion::{Candidate, Completion, complete};
pub use display::{
    DisplayedObject, display, display_authorities, display_diagnosed, displayed_rule,
};
pub use error::SyntaxError;
pub use export::{Definition, Subject, definitions, export, export_portable};
pub use exposure::{exposed_by, newly_exposed};
pub use failure_rule::{
    ALREADY_EXISTS, FailureRule, NOT_FOUND, OTHER_TYPE, Protection, is_interruption,
    is_refused_by_rule, may_expose,
};
pub use findings::{Finding, FindingKind, findings};
pub use foreign::{DEFAULT_POLICY, NotReadable, Product, Translated, translate};
pub use holds::{Diagnosis, Hold, HoldCause};
pub use inherited_access::inherited_access;
pub use inserts::fill_inserts;
pub use interim_access::{InterimAccess, gains_reader, needed_purge, opens_anything};
pub use judgement::{Judgement, Verdict, is_ignorable};
pub use keywords::{Keyword, keywords};
pub use list_text::{list_items, list_text};
pub use missing_restrictions::{lacks_restriction, may_end_at};
pub use own_address::fill_own_address;
pub use parse::parse;
pub use plan::{Change, LineRemark, Proposal, plan, propose, protecting_records};
pub use redelivery_preview::dead_letter_problem;
pub use rehearsal::{Rehearsal, ScriptCommand, Unreadable, read_script, read_script_with, summary};
pub use replica_display::{ReplicaSummary, display_replicated_status};
pub use report::{Answer, Report};
pub use risks::{refused_publications, risks};
pub use routes::is_local;
pub use run_order::RunOrder;
pub use runtime_display::listener_port;
pub use script::{COMMAND_LENGTH_MAX, FedLine, LINE_LENGTH_MAX, Place, ScriptError, ScriptReader};
pub use secrets::without_secrets;
pub use short_matches::{lost_access, newly_withheld};
pub use similar_names::similar_queue;
pub use stages::{emptied_queue, purged_queue, queue_to_empty, runs_alone};
pub use statement::{
    AuthorityQuery, ChannelCheck, ClusterNames, Display, DisplayNoun, Filter, FilterValue,
    MemberName, Operator, Pattern, Requested, ResolveAction, RightsQuery, Statement, StatusView,
    StopMode, StopStatus, TopicView,
};
pub use status::{
    ChannelState, ChannelStatus, ConnectionStatus, OpenObject, PublisherStatus, QueueManagerStatus,
    QueueStatus, RuntimeStatus, SubscriptionStatus, TopicRuntime,
};
