//! Cuts off long requests while memory is critical. Many connections can fill the memory with messages that no engine has seen yet.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use axum::body::{Body, HttpBody as _};
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use ferrymq_proto::status::CallError;
use ferrymq_transport::MemoryGate;
use ferrymq_types::ReasonCode;
use futures::StreamExt as _;
use tonic::service::Routes;

use super::{Memory, Pressure};
use crate::error::call_error_with;

/// HTTP bodies up to this length always pass.
const SHORT_BODY_BYTES: u64 = 64 * 1024;

fn refusal() -> CallError {
    call_error_with(
        ReasonCode::STORAGE_NOT_AVAILABLE,
        "the node is nearly out of memory and accepts no long request; try again later",
    )
}

/// Accounts for a further part of a long request.
pub fn admit(memory: &Memory, bytes: usize) -> Result<(), CallError> {
    memory.note_arrival(bytes as u64);
    if memory.pressure() < Pressure::Critical {
        return Ok(());
    }
    memory.note_refused_put();
    Err(refusal())
}

/// For the gRPC calls of applications.
pub(crate) fn grpc_gate(memory: Arc<Memory>) -> MemoryGate {
    Arc::new(move |bytes| admit(&memory, bytes).map_err(|error| error.to_status()))
}

/// For the console and REST.
pub fn gate_http(memory: Arc<Memory>, routes: Routes) -> Routes {
    let layer = from_fn_with_state(memory, gate_body);
    routes.into_axum_router().layer(layer).into()
}

async fn gate_body(State(memory): State<Arc<Memory>>, request: Request, next: Next) -> Response {
    let length = request.body().size_hint().upper();
    if length.is_some_and(|length| length <= SHORT_BODY_BYTES) {
        return next.run(request).await;
    }
    let is_cut = Arc::new(AtomicBool::new(false));
    let (cut, mut received) = (is_cut.clone(), 0);
    let request = request.map(|body| {
        Body::from_stream(body.into_data_stream().map(move |data| {
            let data = data?;
            received += data.len() as u64;
            if received > SHORT_BODY_BYTES {
                admit(&memory, data.len()).map_err(|error| {
                    cut.store(true, Relaxed);
                    axum::Error::new(error)
                })?;
            }
            Ok::<_, axum::Error>(data)
        }))
    });
    let response = next.run(request).await;
    if is_cut.load(Relaxed) {
        let (status, retry) = (StatusCode::SERVICE_UNAVAILABLE, (header::RETRY_AFTER, "2"));
        return (status, [retry], format!("{}\n", refusal())).into_response();
    }
    response
}
