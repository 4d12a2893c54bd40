//! Sends the heartbeats and polls of all groups to one node in a common request.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tonic::{Request, Response, Status, Streaming};

use ferrymq_proto::replica_v1 as pb;
use ferrymq_proto::replica_v1::batch_service_client::BatchServiceClient;

use super::link::Link;
use super::wire::{Address, MESSAGE_BYTES_MAX};
use crate::platform::Channel;

/// The calls of one request.
pub(super) const BATCH_CALLS_MAX: usize = 512;
/// How long the first call waits for the others of its beat.
const GATHER: Duration = Duration::from_millis(1);
/// The connection is closed after one to two times this long without a call.
const IDLE: Duration = Duration::from_secs(5);

/// The error is a sentence for operators.
type Outcome = Result<pb::batch_answer::Response, String>;

#[derive(Debug)]
struct Queued {
    call: pb::BatchCall,
    outcome: oneshot::Sender<Outcome>,
}

/// The connection to a node that all groups share for votes, heartbeats and status.
#[derive(Debug)]
pub(super) struct Control {
    pub(super) link: Arc<Link>,
    /// Bounded by the callers: each has one call at a time, and gives it up only after a timeout.
    queue: mpsc::UnboundedSender<Queued>,
}

impl Control {
    /// Its task ends when it is dropped.
    pub(super) fn start(link: Link) -> Self {
        let (queue, queued) = mpsc::unbounded_channel();
        let link = Arc::new(link);
        tokio::spawn(gather(link.clone(), queued));
        Self { link, queue }
    }

    /// Makes a call as part of the next batch.
    pub(super) async fn batched(
        &self,
        address: &Address,
        time: Duration,
        request: pb::batch_call::Request,
    ) -> Outcome {
        let call = pb::BatchCall {
            qmgr: address.qmgr.clone(),
            replica: address.replica,
            group: address.group,
            request: Some(request),
        };
        let (outcome, answered) = oneshot::channel();
        drop(self.queue.send(Queued { call, outcome }));
        match timeout(time, answered).await {
            Ok(Ok(Ok(pb::batch_answer::Response::Refusal(why)))) => Err(why),
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_)) => Err("the node left the call unanswered".to_owned()),
            Err(_) => Err(self.link.timed_out(time)),
        }
    }
}

async fn gather(link: Arc<Link>, mut queued: mpsc::UnboundedReceiver<Queued>) {
    loop {
        let mut batch = match timeout(IDLE, queued.recv()).await {
            Ok(Some(first)) => vec![first],
            Ok(None) => return,
            Err(_) => {
                link.close_if_unused_for(IDLE);
                continue;
            }
        };
        sleep(GATHER).await;
        batch.extend(std::iter::from_fn(|| queued.try_recv().ok()).take(BATCH_CALLS_MAX - 1));
        tokio::spawn(send(link.clone(), batch));
    }
}

/// Ends when every call is answered, or given up by its caller.
async fn send(link: Arc<Link>, batch: Vec<Queued>) {
    let batch = batch.into_iter().map(|it| (it.call, Some(it.outcome)));
    let (calls, mut waiting): (Vec<_>, Vec<_>) = batch.unzip();
    let opening = link.call_node(pb::RunBatchRequest { calls }, run_batch);
    let opened = tokio::select! {
        biased;
        opened = Box::pin(opening) => opened,
        () = given_up(&mut waiting) => return,
    };
    let problem = match opened {
        Ok(mut responses) => loop {
            let response = tokio::select! {
                biased;
                response = responses.message() => response,
                // After the last answer the end of the stream follows at once. Dropping the stream would send a reset.
                () = given_up(&mut waiting), if waiting.iter().any(Option::is_some) => return,
                () = sleep(IDLE), if waiting.iter().all(Option::is_none) => return,
            };
            match response {
                Ok(Some(response)) => pass_on(response, &mut waiting),
                Ok(None) => return,
                Err(status) => break link.failed(&status),
            }
        },
        Err(problem) => problem,
    };
    for outcome in waiting.into_iter().flatten() {
        drop(outcome.send(Err(problem.clone())));
    }
}

/// The callers of a batch that have no answer yet, by index.
type Waiting = [Option<oneshot::Sender<Outcome>>];

async fn given_up(waiting: &mut Waiting) {
    for outcome in waiting.iter_mut().flatten() {
        outcome.closed().await;
    }
}

fn pass_on(response: pb::RunBatchResponse, waiting: &mut Waiting) {
    for answer in response.answers {
        let index = usize::try_from(answer.call).unwrap_or(usize::MAX);
        if let Some(outcome) = waiting.get_mut(index).and_then(Option::take)
            && let Some(response) = answer.response
        {
            drop(outcome.send(Ok(response)));
        }
    }
}

async fn run_batch(
    channel: Channel,
    request: Request<pb::RunBatchRequest>,
) -> Result<Response<Streaming<pb::RunBatchResponse>>, Status> {
    let mut client = BatchServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
    client.run_batch(request).await
}
