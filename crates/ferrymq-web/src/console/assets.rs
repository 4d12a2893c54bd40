//! Static files, compiled into the binary.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use axum::extract::Path;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, ETAG};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};

use crate::guard::header;

const SCRIPT: &str = "text/javascript; charset=utf-8";

pub(super) async fn serve(Path(name): Path<String>, request: HeaderMap) -> Response {
    let (content_type, content) = match name.as_str() {
        "console.css" => (
            "text/css; charset=utf-8",
            include_str!("../../assets/console.css"),
        ),
        "console.js" => (SCRIPT, include_str!("../../assets/console.js")),
        "htmx.js" => (
            SCRIPT,
            include_str!("../../assets/vendor/htmx-2.0.11.min.js"),
        ),
        "idiomorph.js" => (
            SCRIPT,
            include_str!("../../assets/vendor/idiomorph-ext-0.8.0.min.js"),
        ),
        "logo.svg" => ("image/svg+xml", include_str!("../../assets/logo.svg")),
        _ => return StatusCode::NOT_FOUND.into_response(),
    };
    let tag = format!(
        "\"{:x}\"",
        BuildHasherDefault::<DefaultHasher>::new().hash_one(content)
    );
    let headers = [
        (CONTENT_TYPE, content_type),
        (CACHE_CONTROL, "no-cache"),
        (ETAG, &tag),
    ];
    if header(&request, "if-none-match") == Some(&tag) {
        return (StatusCode::NOT_MODIFIED, headers).into_response();
    }
    (headers, content).into_response()
}
