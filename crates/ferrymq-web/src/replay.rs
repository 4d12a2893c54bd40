//! Makes a repeated request act once: the repetition gets the first request's response, unless that was a failure without effect.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::error::{Error, Result};
use crate::put_once::Puts;
use crate::runtime::Tasks;
use crate::secret::Digest;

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
    puts: Arc<Puts>,
    /// The request failed, and a repetition runs again.
    runs_again: bool,
    /// It is in [`Table::completed`].
    is_listed: bool,
}

enum Begun {
    Run(Arc<Puts>),
    Repeated(watch::Receiver<Option<Outcome>>),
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
    fn complete(&mut self, key: Digest, mut outcome: Outcome) -> Outcome {
        let Some(entry) = self.entries.get_mut(&key) else {
            return outcome;
        };
        let has_put = entry.puts.were_sent();
        if let Err(error) = &mut outcome {
            entry.runs_again = has_put || error.changed_nothing();
            if !error.changed_nothing() {
                error.text += if has_put {
                    ". The outcome is unknown; repeat this request to find it out"
                } else {
                    ". The outcome is unknown, so this request will not run again; check its effect before you send a new one"
                };
            }
        }
        entry.outcome.send_replace(Some(outcome.clone()));
        if entry.runs_again && !has_put && !entry.is_listed {
            self.entries.remove(&key);
            return outcome;
        }
        if !std::mem::replace(&mut entry.is_listed, true) {
            self.completed.push_back(key);
        }
        if !entry.runs_again {
            let length = outcome.as_ref().map_or(0, |(.., body)| body.len());
            self.bodies.push_back((key, length));
            self.bytes += length;
        }
        self.trim();
        outcome
    }

    fn trim(&mut self) {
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
            match self.entries.get_mut(&oldest) {
                Some(running) if running.outcome.borrow().is_none() => running.is_listed = false,
                _ => drop(self.entries.remove(&oldest)),
            }
        }
    }

    fn set(&self, key: Digest, outcome: Outcome) {
        if let Some(entry) = self.entries.get(&key) {
            entry.outcome.send_replace(Some(outcome));
        }
    }

    /// Registers a new request, or returns the outcome of the request that it repeats.
    fn begin(&mut self, key: Digest, request: Digest) -> Result<Begun> {
        let entry = self.entries.entry(key).or_insert_with(|| Entry {
            request,
            outcome: watch::Sender::new(None),
            puts: Puts::new(key),
            runs_again: true,
            is_listed: false,
        });
        if entry.request != request {
            return Err(Error::new(
                StatusCode::UNPROCESSABLE_ENTITY,
                "this Idempotency-Key was used for a different request, or with other roles",
            ));
        }
        if !std::mem::take(&mut entry.runs_again) {
            return Ok(Begun::Repeated(entry.outcome.subscribe()));
        }
        entry.outcome = watch::Sender::new(None);
        Ok(Begun::Run(Arc::clone(&entry.puts)))
    }
}

#[derive(Debug)]
pub(crate) struct Replays {
    table: Arc<Mutex<Table>>,
    tasks: Tasks,
}

impl Replays {
    pub(crate) fn new(tasks: Tasks) -> Self {
        let table = Arc::default();
        Self { table, tasks }
    }

    /// Runs `handler` unless `key` has been seen. It runs to its end even if the client disconnects, as a browser does on a double click.
    pub(crate) async fn once(
        &self,
        key: Digest,
        request: Digest,
        handler: BoxFuture<'static, Result<Response>>,
    ) -> Result<Response> {
        let begun = self.table.lock().begin(key, request)?;
        let outcome = match begun {
            Begun::Repeated(mut first) => tokio::select! {
                outcome = first.wait_for(Option::is_some) => outcome.ok().and_then(|outcome| outcome.clone()),
                () = self.tasks.stopping() => None,
            },
            Begun::Run(puts) => {
                let table = Arc::clone(&self.table);
                let task = self.tasks.spawn(async move {
                    let outcome = puts.run(buffer(handler)).await;
                    table.lock().complete(key, outcome)
                });
                task.await.ok().flatten()
            }
        };
        let outcome = outcome.ok_or_else(|| {
            Error::unavailable("the node is stopping; check whether the request took effect")
        })?;
        outcome.map(IntoResponse::into_response)
    }
}

async fn buffer(handler: BoxFuture<'static, Result<Response>>) -> Outcome {
    let (parts, body) = handler.await?.into_parts();
    let body = axum::body::to_bytes(body, usize::MAX).await;
    let body = body.map_err(|error| Error::unavailable(error.to_string()))?;
    Ok((parts.status, parts.headers, body))
}

#[cfg(test)]
mod tests {
    use ferrymq_proto::status::CallError;
    use ferrymq_types::ReasonCode;
    use tonic::Status;

    use super::*;

    #[test]
    fn a_request_is_recognised_after_its_response_was_dropped() {
        let (mut table, key) = (Table::default(), Digest::of("key"));
        assert!(matches!(table.begin(key, key), Ok(Begun::Run(_))));
        let body = vec![0; BYTES_MAX + 1].into();
        let first = table.complete(key, Ok((StatusCode::OK, HeaderMap::new(), body)));
        assert!(first.is_ok());
        assert_eq!(table.bytes, 0);
        let Ok(Begun::Repeated(repeated)) = table.begin(key, key) else {
            panic!("it would run again");
        };
        let repeated = repeated.borrow().clone();
        assert_eq!(repeated.unwrap().unwrap_err().status, StatusCode::CONFLICT);
    }

    #[test]
    fn a_refused_request_runs_again_but_one_in_doubt_does_not() {
        let answer = |reason| Error::from(CallError::new(reason, None, None).to_status());
        for (error, runs_again) in [
            (Error::invalid("bad"), true),
            (answer(ReasonCode::Q_MGR_NOT_AVAILABLE), true),
            (answer(ReasonCode::NO_QUORUM), true),
            (answer(ReasonCode::IN_DOUBT), false),
            (Status::unavailable("connection reset").into(), false),
            (Error::unavailable("late"), false),
        ] {
            let (mut table, key) = (Table::default(), Digest::of("key"));
            table.begin(key, key).unwrap();
            assert!(table.complete(key, Err(error)).is_err());
            let begun = table.begin(key, key).unwrap();
            assert_eq!(matches!(begun, Begun::Run(_)), runs_again);
        }
    }
}
