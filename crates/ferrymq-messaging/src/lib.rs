//! What applications can do, and the translations from gRPC and AMQP.
//!
//! **Invariant:** a rule for applications is in [`application`], which knows no protocol.

#![allow(
    missing_docs,
    missing_debug_implementations,
    clippy::missing_errors_doc,
    reason = "items are public only for the other server crates"
)]

pub mod amqp;
pub mod application;
pub mod grpc;
pub mod relay;
