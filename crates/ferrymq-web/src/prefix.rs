//! Serves everything under `listen.https_prefix`. All other modules read and write paths without it.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_TYPE, SET_COOKIE};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use crate::app::App;
use crate::guard::header;

/// Response headers that hold an address.
const HEADERS: [&str; 2] = ["location", "hx-redirect"];
/// HTML attributes that hold an address.
const ATTRIBUTES: [&str; 6] = ["href", "src", "action", "formaction", "hx-get", "hx-post"];

/// Takes a request with or without the prefix, because a proxy may have removed it. Addresses in the response always have it.
pub(crate) async fn apply(
    State(app): State<Arc<App>>,
    mut request: Request,
    next: Next,
) -> Response {
    let prefix = app.node.path_prefix();
    let stripped = strip(request.uri(), prefix);
    let had_prefix = stripped.is_some();
    if let Some(uri) = stripped {
        *request.uri_mut() = uri;
    }
    let (mut parts, body) = next.run(request).await.into_parts();
    add_to_headers(&mut parts.headers, prefix, had_prefix);
    let is_page = header(&parts.headers, CONTENT_TYPE.as_str())
        .is_some_and(|kind| kind.starts_with("text/html"))
        && !parts.headers.contains_key(CONTENT_DISPOSITION);
    if !is_page {
        return Response::from_parts(parts, body);
    }
    // A page is in memory already.
    let Ok(page) = axum::body::to_bytes(body, usize::MAX).await else {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    parts.headers.remove(CONTENT_LENGTH);
    let page = add_to_page(&String::from_utf8_lossy(&page), prefix);
    Response::from_parts(parts, page.into())
}

fn strip(uri: &Uri, prefix: &str) -> Option<Uri> {
    let rest = match uri.path().strip_prefix(prefix)? {
        "" => "/",
        rest if rest.starts_with('/') => rest,
        _ => return None,
    };
    let query = uri.query().map(|query| format!("?{query}"));
    let mut parts = uri.clone().into_parts();
    let target = format!("{rest}{}", query.unwrap_or_default());
    parts.path_and_query = Some(target.parse().ok()?);
    Uri::from_parts(parts).ok()
}

fn add_to_headers(headers: &mut HeaderMap, prefix: &str, had_prefix: bool) {
    for name in HEADERS {
        let path = header(headers, name).filter(|path| path.starts_with('/'));
        if let Some(value) = path.and_then(|path| format!("{prefix}{path}").parse().ok()) {
            headers.insert(name, value);
        }
    }
    // A script that calls the node without the prefix must get its cookie back too.
    let cookie = header(headers, SET_COOKIE.as_str()).filter(|_| had_prefix);
    let cookie = cookie.map(|it| it.replace("; Path=/;", &format!("; Path={prefix}/;")));
    if let Some(value) = cookie.and_then(|cookie| cookie.parse().ok()) {
        headers.insert(SET_COOKIE, value);
    }
}

/// The templates escape every double quote in a value, so this matches only their own markup, never a user's text.
fn add_to_page(page: &str, prefix: &str) -> String {
    ATTRIBUTES.iter().fold(page.to_owned(), |page, name| {
        page.replace(&format!(" {name}=\"/"), &format!(" {name}=\"{prefix}/"))
    })
}
