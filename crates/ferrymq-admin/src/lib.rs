//! What operators can do: MQSC commands, plans, startup scripts, and the gRPC services of administration.

#![allow(
    missing_docs,
    missing_debug_implementations,
    clippy::missing_errors_doc,
    reason = "items are public only for the other server crates"
)]

pub mod autoconfig;
pub mod commands;
pub mod problems;
pub mod services;
