//! Who may connect and who may do what: peer patterns (SSLPEER, SSLCERTI) against distinguished names, what a missing certificate means,
//! channel authentication records (CHLAUTH), and authority records (AUTHREC).
//!
//! **Invariants:** a name is compared attribute by attribute as the certificate encodes it, never as a printed string; whatever
//! cannot be decided refuses; this crate knows no TLS, no socket and no clock.
#![warn(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants,
    clippy::arithmetic_side_effects
)]

mod address;
mod channel_rules;
mod client_authentication;
mod crossings;
mod indirect_routes;
mod links;
mod migrate;
mod parse;
mod pattern;
mod precedence;
mod profiles;
mod putter;
mod queue_profiles;
mod review;
mod rights;
mod roles;
mod routes;
#[cfg(test)]
mod tests;
mod unenforceable;

pub use address::{AddressPattern, AddressPatternError};
pub use channel_rules::{
    Admission, Applicant, Identity, REST_PROFILE, admit, check_rule_texts, check_user,
    describe_rule, warning_rules,
};
pub use client_authentication::{PeerCertificateNames, PeerRefusal, check_peer};
pub use crossings::{Arrival, arrivals};
pub use indirect_routes::IndirectRoutes;
pub use links::{is_linked, withheld_by_links};
pub use migrate::review_records;
pub use parse::{PATTERN_LENGTH_MAX, PatternError, PatternErrorKind, parse_distinguished_name};
pub use pattern::{MismatchKind, PeerMismatch, PeerPattern, serial_text};
pub use precedence::takes_precedence;
pub use putter::Putter;
pub use review::check_rule_change;
pub use rights::{
    EVERYBODY, Grant, ObjectName, Refusal, User, check, entity_rights, grants, opened,
    records_decide, rights,
};
pub use roles::{Permission, Role};
pub use routes::{
    Addressed, Need, PUBLICATIONS, TOPIC_PROPERTY, is_checked_there, is_named_as_target,
    is_own_queue_name, needs_of_receiver, topic_objects, topic_of_alias, topic_of_publication,
};
pub use unenforceable::{Unenforceable, check_channel_enforceable, check_queue_enforceable};
