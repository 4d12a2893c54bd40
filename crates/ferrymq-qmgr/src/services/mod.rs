//! gRPC services: they translate calls for the application API and the command server, and answers into responses.

pub(crate) mod admin;
mod attributes;
pub(crate) mod balancing;
pub(crate) mod channel;
pub(crate) mod cluster;
pub(crate) mod diagnostics;
pub(crate) mod discovery;
pub(crate) mod dlq;
pub(crate) mod load_balancer;
pub(crate) mod member;
pub(crate) mod messaging;
pub(crate) mod monitor;
pub(crate) mod placement;
pub(crate) mod plans;
pub(crate) mod replication;
mod server_trait;
pub(crate) mod upgrades;
pub(crate) mod xa;

use ferrymq_engine::Failure;
use ferrymq_types::QueueManagerName;
use tonic::Status;

use crate::application::call_error;

/// A failure of the engine as a status.
pub(crate) fn status(failure: Failure, queue_manager: &QueueManagerName) -> Box<Status> {
    Box::new(call_error(failure, queue_manager).to_status())
}
