//! Query parameters and paging, which the resources share.

use std::sync::Arc;

use axum::Json;
use axum::extract::{FromRequestParts, Query};
use axum::http::request::Parts;
use ferrymq_operations::Reach;
use ferrymq_proto::admin_v1::MoveMessagesRequest;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::client::Client;
use crate::error::{Error, Result};
use crate::operations::Operation;
use crate::rest::Caller;

const LIMIT_DEFAULT: u16 = 100;
const LIMIT_MAX: u16 = 500;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Scope {
    /// Any queue manager of the cluster. Required if the node that is called has several.
    qmgr: Option<String>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Paging {
    /// The most items to return. Default 100.
    #[param(minimum = 1, maximum = 500)]
    limit: Option<u16>,
    /// `next_cursor` of the previous page.
    pub(super) cursor: Option<String>,
}

/// One page of a list.
#[derive(Serialize, ToSchema)]
pub(super) struct List<T> {
    pub(super) items: Vec<T>,
    /// Null on the last page. An earlier page can be short or empty.
    pub(super) next_cursor: Option<String>,
}

impl Paging {
    pub(super) fn limit(&self) -> Result<u16> {
        Some(self.limit.unwrap_or(LIMIT_DEFAULT))
            .filter(|limit| (1..=LIMIT_MAX).contains(limit))
            .ok_or_else(|| Error::invalid(format!("limit must be between 1 and {LIMIT_MAX}")))
    }

    /// A cursor that is a position; 0 for the first page.
    pub(super) fn position(&self) -> Result<u64> {
        self.cursor
            .as_deref()
            .map_or(Ok(0), str::parse)
            .map_err(|_| Error::invalid("cursor must be the next_cursor of a previous page"))
    }

    /// Pages by a unique key, so that changes between requests neither skip nor repeat an item.
    pub(super) fn by_key<T>(
        &self,
        items: impl Iterator<Item = T>,
        key: impl Fn(&T) -> String,
    ) -> Result<Json<List<T>>> {
        let limit = usize::from(self.limit()?);
        let mut items: Vec<_> = items
            .filter(|item| {
                self.cursor
                    .as_ref()
                    .is_none_or(|cursor| key(item) > *cursor)
            })
            .collect();
        items.sort_by_cached_key(&key);
        let next_cursor = (items.len() > limit).then(|| key(&items[limit - 1]));
        items.truncate(limit);
        Ok(Json(List { items, next_cursor }))
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NoOptions {}

/// The caller, the queue manager, and the resource's own query parameters `T`.
///
/// Unknown parameters are refused: a purge with a misspelt `qmgr` or a misplaced filter would hit the wrong messages.
pub(super) struct Call<T = NoOptions> {
    pub(super) caller: Caller,
    pub(super) client: Client,
    pub(super) qmgr: String,
    pub(super) options: T,
}

impl Call {
    /// Starts a move as the caller.
    pub(super) async fn start(
        &self,
        request: MoveMessagesRequest,
        reach: Reach,
    ) -> Result<Arc<Operation>> {
        let Caller { app, user, .. } = &self.caller;
        app.operations.start(user, request, reach).await
    }
}

impl<S: Sync, T: DeserializeOwned> FromRequestParts<S> for Call<T> {
    type Rejection = Error;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self> {
        let caller = Caller::from_request_parts(parts, state)
            .await
            .map_err(|status| Error::new(status, "not signed in"))?;
        let query = parts.uri.query().unwrap_or_default();
        let shared: &[&str] = if parts.method.is_safe() {
            &["qmgr=", "limit=", "cursor="]
        } else {
            &["qmgr="]
        };
        let own: Vec<_> = query
            .split('&')
            .filter(|pair| !shared.iter().any(|prefix| pair.starts_with(prefix)))
            .collect();
        let qmgr = parse::<Scope>(query)?
            .qmgr
            .map_or_else(|| caller.app.node.default_queue_manager(), Ok)
            .map_err(|why| Error::invalid(format!("{why} with ?qmgr=NAME")))?;
        if qmgr.is_empty() {
            return Err(Error::invalid("qmgr must not be empty"));
        }
        Ok(Self {
            client: caller.user.client(),
            caller,
            qmgr,
            options: parse(&own.join("&"))?,
        })
    }
}

fn parse<T: DeserializeOwned>(query: &str) -> Result<T> {
    let uri = format!("/?{query}")
        .parse()
        .map_err(|_| Error::invalid("the query is malformed"))?;
    Ok(Query::try_from_uri(&uri)
        .map_err(|rejection| Error::invalid(rejection.body_text()))?
        .0)
}
