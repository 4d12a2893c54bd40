//! Responses that a browser saves as a file.

use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use ferrymq_operations::Message;

pub(crate) fn download(file_name: &str, content_type: &str, body: axum::body::Body) -> Response {
    let file_name = file_name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "_");
    let disposition = format!("attachment; filename=\"{file_name}\"");
    (
        [
            (CONTENT_TYPE, content_type),
            (CONTENT_DISPOSITION, &disposition),
        ],
        body,
    )
        .into_response()
}

/// The body as a file that no browser renders.
pub(crate) fn download_message(message: Message) -> Response {
    let file_name = format!("{}.bin", message.id());
    download(&file_name, "application/octet-stream", message.body.into())
}
