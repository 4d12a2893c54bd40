//! Makes a repeated request act once: the repetition gets the first request's response.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex};

use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::sync::watch;

use crate::error::{Error, Result};
use crate::secret::Digest;
use crate::{App, lock};

/// Completed requests that are remembered.
const REQUESTS_MAX: usize = 50_000;
/// Bytes of remembered responses. Beyond it the oldest responses are dropped, but their requests are still recognised.
const BYTES_MAX: usize = 64 << 20;

type Outcome = Result<(StatusCode, HeaderMap, Bytes)>;

#[derive(Debug)]
struct Entry {
    request: Digest,
    /// `None` while the request runs.
    outcome: watch::Sender<Option<Outcome>>,
}

#[derive(Debug, Default)]
struct Table {
    entries: HashMap<Digest, Entry>,
    completed: VecDeque<Digest>,
    /// The newest of `completed`, which still have their response, and its length.
    bodies: VecDeque<(Digest, usize)>,
    bytes: usize,
}

impl Table {
    fn complete(&mut self, key: Digest, outcome: Outcome) {
        let was_refused = outcome
            .as_ref()
            .is_err_and(|error| error.status.is_client_error());
        let length = outcome.as_ref().map_or(0, |(.., body)| body.len());
        self.set(key, outcome);
        // A refused request changed nothing, and may succeed when it is repeated.
        if was_refused {
            self.entries.remove(&key);
            return;
        }
        self.completed.push_back(key);
        self.bodies.push_back((key, length));
        self.bytes += length;
        while (self.bytes > BYTES_MAX || self.bodies.len() > REQUESTS_MAX)
            && let Some((oldest, length)) = self.bodies.pop_front()
        {
            self.bytes -= length;
            self.set(
                oldest,
                Err(Error::conflict(
                    "this request was already processed, and its response is no longer stored",
                )),
            );
        }
        if self.completed.len() > REQUESTS_MAX
            && let Some(oldest) = self.completed.pop_front()
        {
            self.entries.remove(&oldest);
        }
    }

    fn set(&self, key: Digest, outcome: Outcome) {
        if let Some(entry) = self.entries.get(&key) {
            entry.outcome.send_replace(Some(outcome));
        }
    }

    /// Registers a new request, or returns the outcome of the request that it repeats.
    fn begin(
        &mut self,
        key: Digest,
        request: Digest,
    ) -> Result<Option<watch::Receiver<Option<Outcome>>>> {
        match self.entries.get(&key) {
            Some(entry) if entry.request == request => Ok(Some(entry.outcome.subscribe())),
            Some(_) => Err(Error::new(
                StatusCode::UNPROCESSABLE_ENTITY,
                "this Idempotency-Key was used for a different request",
            )),
            None => {
                self.entries.insert(
                    key,
                    Entry {
                        request,
                        outcome: watch::Sender::new(None),
                    },
                );
                Ok(None)
            }
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Replays(Mutex<Table>);

/// Runs `handler` unless `key` has been seen. It runs to its end even if the client disconnects, as a browser does on a double click.
pub(crate) async fn once(
    app: &Arc<App>,
    key: Digest,
    request: Digest,
    handler: BoxFuture<'static, Result<Response>>,
) -> Result<Response> {
    let first = lock(&app.replays.0).begin(key, request)?;
    let outcome = if let Some(mut first) = first {
        tokio::select! {
            outcome = first.wait_for(Option::is_some) => outcome.ok().and_then(|outcome| outcome.clone()),
            () = app.tasks.shutdown.cancelled() => None,
        }
    } else {
        let owner = Arc::clone(app);
        let task = app.tasks.spawn(async move {
            let outcome = buffer(handler).await;
            lock(&owner.replays.0).complete(key, outcome.clone());
            outcome
        });
        task.await.ok().flatten()
    };
    let outcome = outcome.ok_or_else(|| {
        Error::unavailable("the node is stopping; check whether the request took effect")
    })?;
    outcome.map(IntoResponse::into_response)
}

async fn buffer(handler: BoxFuture<'static, Result<Response>>) -> Outcome {
    let (parts, body) = handler.await?.into_parts();
    let body = axum::body::to_bytes(body, usize::MAX).await;
    let body = body.map_err(|error| Error::unavailable(error.to_string()))?;
    Ok((parts.status, parts.headers, body))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_recognised_after_its_response_was_dropped() {
        let (mut table, key) = (Table::default(), Digest::of("key"));
        assert!(table.begin(key, key).unwrap().is_none());
        table.complete(
            key,
            Ok((
                StatusCode::OK,
                HeaderMap::new(),
                vec![0; BYTES_MAX + 1].into(),
            )),
        );
        assert_eq!(table.bytes, 0);
        let repeated = table.begin(key, key).unwrap().unwrap().borrow().clone();
        assert_eq!(repeated.unwrap().unwrap_err().status, StatusCode::CONFLICT);
    }

    #[test]
    fn a_refused_request_runs_again_but_one_in_doubt_does_not() {
        for (error, runs_again) in [
            (Error::invalid("bad"), true),
            (Error::unavailable("lost"), false),
        ] {
            let (mut table, key) = (Table::default(), Digest::of("key"));
            table.begin(key, key).unwrap();
            table.complete(key, Err(error));
            assert_eq!(table.begin(key, key).unwrap().is_none(), runs_again);
        }
    }
}
