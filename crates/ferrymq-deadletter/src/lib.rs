//! What becomes of a failed message: when it is delivered again, which failures are alike, and what the dead-letter service does with it.
//!
//! **Invariants:** everything here is a function of what is handed in, so that every replica and every repetition decides the same;
//! a delay is never above its cap, whatever the numbers.
#![warn(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants,
    clippy::arithmetic_side_effects
)]

mod alerts;
mod cause;
mod code;
mod conditions;
mod handler_table;
mod schedule;
mod service;

pub use alerts::{Alert, GROWTH_WINDOW, Sample, UNATTENDED_MAX, Watch};
pub use cause::{cause_hash, cause_label};
pub use code::Code;
pub use conditions::{Conditions, Subject, fits, fits_cause};
pub use handler_table::{
    HandlerAction, HandlerRule, HandlerTable, TABLE_LENGTH_MAX, TableError, Target, Wait,
};
pub use schedule::{Backoff, Schedule};
pub use service::{DeadLetterAction, Decision, PoisonAction, QuarantineAction, Stage, Terms};
