//! Tests.
#![allow(
    clippy::arithmetic_side_effects,
    clippy::wildcard_enum_match_arm,
    reason = "tests"
)]

mod advice;
mod amqp_channels;
#[path = "../../../ferrymq-mqsc/src/tests/bench.rs"]
mod bench;
mod dependants;
mod excerpts;
mod exporting;
mod failure_rule;
mod importing;
mod inherited_access;
mod interim_access;
mod planning;
mod pruning;
mod queue_names;
mod run_order;
mod script_messages;
mod shapes;
mod unpurged;

use ferrymq_mqsc::{Answer, RuntimeStatus, Statement, display, display_authorities, parse};

use bench::Bench;
