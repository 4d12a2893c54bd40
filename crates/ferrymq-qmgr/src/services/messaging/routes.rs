//! The routes that applications use: messaging and reflection.

use std::sync::Arc;

use axum::response::Response;
use ferrymq_proto::DESCRIPTOR_SET;
use ferrymq_proto::status::{CallError, ERROR_DESCRIPTOR_SET};
use ferrymq_proto::v1::messaging_server::MessagingServer;
use tonic::service::Routes;
use tonic::{Code, Status};

use super::service::MessagingService;
use crate::replication::Replication;
use crate::security::Security;

/// Bytes of a request beside the data of its message.
const ENVELOPE_BYTES: usize = 64 * 1024;

pub(crate) fn messaging_routes(security: &Arc<Security>, replication: &Arc<Replication>) -> Routes {
    let request_max = usize::try_from(replication.host().config().storage.max_message.0)
        .unwrap_or(usize::MAX)
        .saturating_add(ENVELOPE_BYTES);
    // Responses have no limit here: one that could not be sent would lose its message. Gets check the client's limit beforehand.
    let messaging =
        MessagingServer::new(MessagingService::new(security.clone(), replication.clone()))
            .max_decoding_message_size(request_max);
    Routes::new(messaging)
        .into_axum_router()
        .route_layer(axum::middleware::map_response(describe_response))
        .into()
}

pub(crate) fn application_routes(
    security: &Arc<Security>,
    replication: &Arc<Replication>,
) -> Result<Routes, tonic_reflection::server::Error> {
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(ERROR_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    Ok(messaging_routes(security, replication)
        .add_service(reflection().build_v1()?)
        .add_service(reflection().build_v1alpha()?))
}

async fn describe_response(response: Response) -> Response {
    match Status::from_header_map(response.headers()) {
        Some(status) if status.code() != Code::Ok => describe(status).into_http(),
        Some(_) | None => response,
    }
}

/// Puts reason code and object into the message of a status, and gives tonic's refusal of an oversized request its reason code.
pub(crate) fn describe(status: Status) -> Status {
    let mut error = CallError::from_status(&status);
    if status.details().is_empty() {
        if status.code() != Code::OutOfRange {
            return status;
        }
        error.text = format!(
            "the request exceeds the node's storage.max_message; raise it and MAXMSGL, or put the data in chunks on a session ({})",
            status.message().trim_start_matches("Error, ")
        );
    }
    error.to_descriptive_status()
}
