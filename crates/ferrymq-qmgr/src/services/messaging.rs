//! `ferrymq.v1.Messaging`: the translation between gRPC and the application API.

pub(crate) mod bindings;
mod calls;
mod channel_table;
mod deadline;
mod receive_limit;
mod responses;
pub(crate) mod routes;
mod service;
mod session;
mod topics;
mod validation;

use ferrymq_proto::status::CallError;
use tonic::Request;

use crate::security::{Arrival, Call};

/// Metadata key of the queue manager that a client means.
pub(super) const QUEUE_MANAGER_KEY: &str = "ferrymq-queue-manager";

/// What a request says about its application. The bindings listener has put the operating-system user into its extensions.
pub(super) fn arrival<T>(request: &Request<T>) -> Result<Arrival<'_>, CallError> {
    let text = |key| {
        let value = request.metadata().get(key);
        value.map(|value| value.to_str().unwrap_or_default())
    };
    Ok(Arrival {
        call: Call::of(request)?,
        peer: request.extensions().get(),
        os_user: request.extensions().get(),
        channel: text("ferrymq-channel"),
        application: text("ferrymq-app-name").unwrap_or_default(),
    })
}
