//! What an MQSC script would do, and what it may still do after a failure: dry runs, plans, the check of access, the rule for failures,
//! findings about definitions, and the translation of ActiveMQ's settings.
//!
//! A [`Rehearsal`] applies commands to a copy of the definitions. [`propose`] turns a file into a plan, [`InterimAccess`] checks the states
//! between a script's commands, and [`FailureRule`] decides which commands run after a failure.
//!
//! **Invariant:** this crate knows no messages, no I/O and no clock, and executes nothing.
#![warn(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants,
    clippy::arithmetic_side_effects
)]

mod access_text;
mod admission;
mod authentication;
mod automatic_queues;
mod common_grants;
mod excerpt;
mod failure_rule;
mod findings;
mod foreign;
mod inherited_access;
mod inserts;
mod interim_access;
mod judgement;
mod migrate;
mod missing_restrictions;
mod own_address;
mod plan;
mod references;
mod rehearsal;
mod risks;
mod routes;
mod run_order;
mod short_matches;
mod stages;
#[cfg(test)]
mod tests;

pub use authentication::{authentication_warning, sets_authentication};
pub use automatic_queues::exclusive_model_problem;
pub use common_grants::{common_grants, obstacles_to_teams};
pub use excerpt::{commands_for_export, export_for};
pub use failure_rule::{
    ALREADY_EXISTS, FailureRule, NOT_FOUND, OTHER_TYPE, Protection, is_interruption,
    is_refused_by_rule, may_expose,
};
pub use findings::{Finding, FindingKind, findings};
pub use foreign::{DEFAULT_POLICY, NotReadable, Product, Translated, translate};
pub use inherited_access::inherited_access;
pub use inserts::fill_inserts;
pub use interim_access::{InterimAccess, gains_reader, needed_purge, opens_anything};
pub use judgement::{Judgement, Verdict, is_ignorable};
pub use migrate::{lost_access, narrowed_grants};
pub use missing_restrictions::{lacks_restriction, may_end_at};
pub use own_address::fill_own_address;
pub use plan::{Change, LineRemark, Proposal, plan, propose, protecting_records};
pub use references::{Dependants, MissingTarget, missing_targets};
pub use rehearsal::{Rehearsal, ScriptCommand, Unreadable, read_script, read_script_with, summary};
pub use risks::{refused_publications, risks};
pub use routes::is_local;
pub use run_order::RunOrder;
pub use short_matches::newly_withheld;
pub use stages::{emptied_queue, purged_queue, queue_to_empty, runs_alone};
