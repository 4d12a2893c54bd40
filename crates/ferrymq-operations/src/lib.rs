//! Administration for the command line, REST and the console, and messages as they show them.
//!
//! **Invariant:** this crate knows no output format. A front end parses its input, calls [`Operations`] and prints the result.

mod calls;
mod decoded;
mod facts;
mod find;
mod hex_dump;
mod ids;
mod moves;
mod operations;
mod origin;
mod plans;
mod problems;
mod properties;
mod rates;
mod replica_problems;
mod reports;
mod trace;
mod transport;

pub use calls::{Call, Channel, RESPONSE_BYTES_MAX};
pub use decoded::Message;
pub use facts::{DEAD_LETTER_FACTS, Fact, FactValue, Facts};
pub use find::{Search, Step, Timeline, WantedId};
pub use hex_dump::hex_dump;
pub use ids::{id_text, parse_full_id, parse_id, parse_wanted_id};
pub use moves::{
    Members, MoveProgress, REMOVED_QUEUE, Reach, combined_selector, job_request,
    skips_replaced_originals,
};
pub use operations::{COMMANDS_TOGETHER_MAX, Operations};
pub use origin::{log_texts, origin_selector, origin_text, queue_text};
pub use plans::{Plan, PlanReport};
pub use problems::{Report, Survey, definitions_problem, latest_index, upgrade_text};
pub use properties::{is_shown, parse_assignment, parse_property, property_text};
pub use rates::{Rates, is_managed, is_of_applications, is_system};
pub use replica_problems::{Copies, replica_problems};
pub use reports::{attribute_pair, cause_hash_text, group_label, refused_count};
pub use trace::{TRACE_PARENT, TRACE_STATE, TraceId};
pub use transport::{Responses, Transport, in_process};

/// Why a text is not an id or a property.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidValue(String);
