//! The gRPC services that lead channels and clients to a queue manager.

pub(crate) mod channel;
pub(crate) mod discovery;
