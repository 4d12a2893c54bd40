//! Put, publish, browse and get.

use std::time::{Duration, Instant};

use axum::extract::{Path, Query};
use axum::http::header::{CONTENT_TYPE, WARNING};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use bytes::Bytes;
use ferrymq_operations::Message;
use ferrymq_proto::v1;
use ferrymq_types::{MESSAGE_LENGTH_MAX, MessageDescriptor, ReasonCode};
use futures::TryStreamExt as _;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Version, headers, prefers_extensions};
use crate::client::{call, messaging};
use crate::error::{Error, Result};
use crate::guard::header;
use crate::rest::Caller;
use crate::selection::optional_id;

const BINARY: &str = "application/octet-stream";
const TEXT_TYPES: [&str; 5] = [
    "text/plain",
    "text/html",
    "text/xml",
    "application/json",
    "application/xml",
];
const LIST_DEFAULT: u32 = 10;
const LIST_MAX: u32 = 10_000;
/// Clients and proxies drop a response with large headers. The lowest common limit is nginx's 4 KiB, and the node adds headers of its own.
const HEADER_BYTES_MAX: usize = 3 * 1024;

type Target = Path<(String, String)>;

/// Unknown parameters are refused: with a misspelt id, a get would take the wrong message.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Options {
    message_id: Option<String>,
    correlation_id: Option<String>,
    #[serde(default)]
    wait: u32,
    limit: Option<u32>,
}

impl Options {
    fn first_match(
        &self,
        Path((queue_manager, queue)): Target,
        version: Version,
    ) -> Result<v1::BrowseRequest> {
        Ok(v1::BrowseRequest {
            queue_manager,
            queue,
            message_id: optional_id(self.message_id.as_deref())?.unwrap_or_default(),
            correlation_id: self
                .correlation_id
                .as_deref()
                .map(|id| version.parse_wanted_correlation_id(id))
                .transpose()?
                .unwrap_or_default(),
            limit: 1,
            wait_ms: self.wait,
            length_max: MESSAGE_LENGTH_MAX,
            properties: v1::PropertyOption::InDescriptor.into(),
            fail_if_quiescing: true,
            ..Default::default()
        })
    }
}

pub(super) async fn put(
    caller: Caller,
    Path((qmgr, queue)): Target,
    Extension(version): Extension<Version>,
    request: HeaderMap,
    body: Bytes,
) -> Result<Response> {
    let to = v1::PutRequest {
        queue_manager: qmgr,
        queue,
        ..Default::default()
    };
    send(&caller, to, version, &request, body).await
}

/// The path ends with the topic string, which may have slashes, and `/message`.
pub(super) async fn publish(
    caller: Caller,
    Path((qmgr, path)): Target,
    Extension(version): Extension<Version>,
    request: HeaderMap,
    body: Bytes,
) -> Result<Response> {
    let topic = path.strip_suffix("/message").filter(|it| !it.is_empty());
    let topic = topic.ok_or_else(|| {
        Error::not_found("there is no such resource; publish to /topic/{topicString}/message")
    })?;
    let to = v1::PutRequest {
        queue_manager: qmgr,
        topic_string: topic.to_owned(),
        ..Default::default()
    };
    send(&caller, to, version, &request, body).await
}

async fn send(
    caller: &Caller,
    mut to: v1::PutRequest,
    version: Version,
    request: &HeaderMap,
    data: Bytes,
) -> Result<Response> {
    let descriptor = Some(v1::MessageDescriptor {
        format: format_of(request, &data)?.to_owned(),
        ..headers::read(request, version)?
    });
    to.message = Some(v1::Message { descriptor, data });
    let mut client = messaging(&*caller.user, &to.queue_manager).await?;
    let put = call(client.put(to)).await?;
    Ok((
        StatusCode::CREATED,
        [(headers::MESSAGE_ID, version.format_id(&put.message_id))],
    )
        .into_response())
}

fn format_of(request: &HeaderMap, body: &[u8]) -> Result<&'static str> {
    let content_type = header(request, "content-type")
        .unwrap_or_default()
        .to_ascii_lowercase();
    let mut parts = content_type.split(';').map(str::trim);
    let media_type = parts.next().unwrap_or_default();
    if media_type == BINARY {
        return Ok("");
    }
    let is_utf8 = parts
        .filter_map(|part| part.strip_prefix("charset="))
        .all(|charset| charset.trim_matches('"') == "utf-8");
    if !is_utf8 || !TEXT_TYPES.contains(&media_type) {
        return Err(Error::new(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            format!(
                "Content-Type must be {BINARY}, or one of {} in UTF-8",
                TEXT_TYPES.join(", ")
            ),
        ));
    }
    std::str::from_utf8(body).map_err(|error| {
        Error::invalid(format!(
            "the body is not UTF-8 ({error}); send binary data as {BINARY}"
        ))
    })?;
    Ok(MessageDescriptor::FORMAT_STRING)
}

/// Browses, at the queue's home if it has one.
async fn find(caller: &Caller, mut request: v1::BrowseRequest) -> Result<Vec<v1::BrowseResponse>> {
    request.queue_manager = match find_at(caller, request.clone()).await {
        Err(error) => error.into_home()?,
        found => return found,
    };
    find_at(caller, request).await
}

async fn find_at(caller: &Caller, request: v1::BrowseRequest) -> Result<Vec<v1::BrowseResponse>> {
    let mut client = messaging(&*caller.user, &request.queue_manager).await?;
    let found = call(client.browse(request)).await?.try_collect().await?;
    if !caller.user.is_current() {
        return Err(Error::forbidden("the user was changed during the request"));
    }
    Ok(found)
}

pub(super) async fn browse(
    caller: Caller,
    target: Target,
    Extension(version): Extension<Version>,
    Query(options): Query<Options>,
    request: HeaderMap,
) -> Result<Response> {
    match find(&caller, options.first_match(target, version)?)
        .await?
        .pop()
    {
        Some(found) => present(found.message.unwrap_or_default(), version, &request),
        None => Ok(StatusCode::NO_CONTENT.into_response()),
    }
}

/// Browses first, so that a message that cannot be presented stays on the queue.
pub(super) async fn get(
    caller: Caller,
    target: Target,
    Extension(version): Extension<Version>,
    Query(options): Query<Options>,
    request: HeaderMap,
) -> Result<Response> {
    let deadline = Instant::now() + Duration::from_millis(options.wait.into());
    let mut browse = options.first_match(target, version)?;
    let mut missed = Bytes::new();
    while let Some(found) = find(&caller, browse.clone()).await?.pop() {
        // Visible but not available, as behind a delayed message with ORDER(STRICT).
        if found.message_token == missed {
            if Instant::now() >= deadline {
                break;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let response = present(found.message.unwrap_or_default(), version, &request)?;
        check_header_size(response.headers(), &browse)?;
        let get = v1::GetRequest {
            queue_manager: browse.queue_manager.clone(),
            queue: browse.queue.clone(),
            message_token: found.message_token.clone(),
            ..Default::default()
        };
        if caller.get(get).await?.is_some() {
            return Ok(response);
        }
        missed = found.message_token;
        browse.wait_ms = u32::try_from(
            deadline
                .saturating_duration_since(Instant::now())
                .as_millis(),
        )
        .unwrap_or(u32::MAX);
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn check_header_size(response: &HeaderMap, browse: &v1::BrowseRequest) -> Result<()> {
    let bytes: usize = response
        .iter()
        .map(|(name, value)| name.as_str().len() + ": \r\n".len() + value.len())
        .sum();
    if bytes <= HEADER_BYTES_MAX {
        return Ok(());
    }
    let encoded = |name: &str| String::from_iter(form_urlencoded::byte_serialize(name.as_bytes()));
    Err(Error::new(
        StatusCode::NOT_IMPLEMENTED,
        format!(
            "message {} needs {bytes} bytes of headers, above the limit of {HEADER_BYTES_MAX}, and stays on the queue; \
             get it with POST /api/v1/queues/{}/messages:get?qmgr={}, which returns its properties in the body",
            header(response, headers::MESSAGE_ID).unwrap_or_default(),
            encoded(&browse.queue),
            encoded(&browse.queue_manager),
        ),
    ))
}

fn present(message: v1::Message, version: Version, request: &HeaderMap) -> Result<Response> {
    let message = Message::new(message);
    let is_plain_text = message.descriptor.format == MessageDescriptor::FORMAT_STRING;
    let wants_bytes = header(request, "accept").is_some_and(|accept| accept.contains(BINARY));
    let with_extensions = wants_bytes || prefers_extensions(request);
    let text = message
        .decoded()
        .filter(|_| !wants_bytes && message.format() == MessageDescriptor::FORMAT_STRING);
    let (content_type, body) = match text {
        Some(text) if is_plain_text || with_extensions => {
            ("text/plain; charset=utf-8", Bytes::from(text.into_owned()))
        }
        _ if with_extensions => (BINARY, message.body.clone()),
        _ => {
            return Err(Error::new(
                StatusCode::NOT_IMPLEMENTED,
                format!(
                    "message {} is not text, and stays on the queue; request it with Accept: {BINARY}",
                    message.id()
                ),
            ));
        }
    };
    Ok((
        headers::write(&message, version, with_extensions),
        [(CONTENT_TYPE, content_type)],
        body,
    )
        .into_response())
}

pub(super) async fn list(
    caller: Caller,
    target: Target,
    Extension(version): Extension<Version>,
    Query(options): Query<Options>,
) -> Result<Response> {
    let limit = options.limit.unwrap_or(LIST_DEFAULT);
    if !(1..=LIST_MAX).contains(&limit) {
        return Err(Error::invalid(format!(
            "limit must be between 1 and {LIST_MAX}"
        )));
    }
    let request = v1::BrowseRequest {
        // One more shows whether the list is complete.
        limit: limit + 1,
        length_max: 1,
        properties: v1::PropertyOption::None.into(),
        ..options.first_match(target, version)?
    };
    let (found, warning) = match find(&caller, request).await {
        Err(error) if error.reason == Some(ReasonCode::GET_INHIBITED) => (
            Vec::new(),
            Some("299 - \"gets are inhibited, so no message is listed\""),
        ),
        Ok(found) if found.len() > limit as usize => (
            found,
            Some("299 - \"more messages match than limit allows\""),
        ),
        found => (found?, None),
    };
    let messages = found.into_iter().take(limit as usize).filter_map(|found| found.message).map(Message::new).map(|message| {
        let mut entry = json!({"messageId": version.format_id(&message.descriptor.message_id), "format": message.format()});
        if let Some(id) = version.format_correlation_id(&message) {
            entry["correlationId"] = id.into();
        }
        entry
    });
    let list = Json(json!({"messages": messages.collect::<Value>()}));
    Ok((warning.map(|text| [(WARNING, text)]), list).into_response())
}
