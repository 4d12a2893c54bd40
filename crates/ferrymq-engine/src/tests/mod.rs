//! Tests of the engine, by rule. The harness performs the effects against rows in memory and can crash between write sets.
#![allow(
    clippy::arithmetic_side_effects,
    reason = "small numbers of tests; an overflow fails the test"
)]

mod handles;
mod harness;
mod harness_checks;
mod inquiries;
mod recall;
mod redistribution;
mod reports;
mod rows;
mod uniform_flow;

mod account;
mod admin;
mod backout;
mod branches;
mod browse;
mod browse_waits;
mod channel_triggers;
mod client_requests;
mod cluster;
mod cluster_topics;
mod consuming;
mod context;
mod definitions;
mod drain;
mod durability;
mod dynamic;
mod events;
mod expiry;
mod forwarding;
mod generations;
mod get;
mod group_handles;
mod groups;
mod idle_units;
mod inquire;
mod isolation;
mod marks;
mod member_cost;
mod migrate;
mod moved_attempts;
mod prefetch;
mod presentation;
mod private_queues;
mod purge;
mod put;
mod put_tokens;
mod queries;
mod queue;
mod random;
mod read_ahead;
mod receiver;
mod redelivery;
mod reroute;
mod returns;
mod selector_cost;
mod selector_model;
mod selectors;
mod sender;
mod settle;
mod spill;
mod tables;
mod topics;
mod traffic;
mod trigger_messages;
mod triggers;
mod undeliverable;
mod uniform_topics;
mod unit_of_work;
