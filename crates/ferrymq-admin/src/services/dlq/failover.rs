//! Keeps a move on a replicated queue manager going, on the node that the caller asked.
//!
//! The operation id and the last position are fixed before anything moves. So one undo covers all attempts, and a message that fails
//! again meanwhile is not picked up a second time.

use std::time::Duration;

use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::move_relay_client::MoveRelayClient;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::error::call_error_with;
use ferrymq_types::ReasonCode;
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::time::{Instant, sleep};
use tonic::{Code, Status};

use super::MoveStream;
use super::relay::{self, Steps};
use crate::services::admin::{AdminService, Operator, Place};

/// How long a move waits for a successor.
const PATIENCE: Duration = Duration::from_secs(120);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Starts an authorised move.
pub(super) async fn start(
    service: &AdminService,
    request: &pb::MoveMessagesRequest,
    who: &Operator,
) -> Result<MoveStream, Status> {
    let run = Run::prepare(service, request, who).await?;
    Ok(Box::pin(futures::stream::try_unfold(run, Run::next)))
}

/// Replaces the text of a transport error in a forwarded move that cannot continue.
pub(super) fn explain(status: Status) -> Status {
    if std::error::Error::source(&status).is_none() {
        return status;
    }
    let text = "the connection to the queue manager's node broke during the operation; \
        when it is back, repeat the operation for the remaining messages";
    call_error_with(ReasonCode::CONNECTION_BROKEN, text).to_status()
}

pub(super) struct Run {
    service: AdminService,
    request: pb::MoveMessagesRequest,
    who: Operator,
    checkpoint: Option<pb::MoveCheckpoint>,
    /// The counts up to the checkpoint at which this attempt began.
    earlier: pb::MoveMessagesResponse,
    /// What the caller was told last.
    progress: Option<pb::MoveMessagesResponse>,
    steps: Option<Steps>,
    failing_since: Option<Instant>,
}

impl Run {
    /// Fixes the last position of an authorised move. Nothing moves yet.
    pub(super) async fn prepare(
        service: &AdminService,
        request: &pb::MoveMessagesRequest,
        who: &Operator,
    ) -> Result<Self, Status> {
        let mut run = Self {
            service: service.clone(),
            request: request.clone(),
            who: who.clone(),
            checkpoint: None,
            earlier: pb::MoveMessagesResponse::default(),
            progress: None,
            steps: None,
            failing_since: None,
        };
        let first = run.attempt().await?.try_next().await?;
        run.checkpoint = Some(first.and_then(|first| first.checkpoint).ok_or_else(ended)?);
        Ok(run)
    }

    /// The position behind which it examines nothing.
    pub(super) fn last_position(&self) -> u64 {
        let given = self.request.filter.as_ref().and_then(|it| it.last_position);
        given
            .or(self.checkpoint.as_ref().map(|it| it.last_position))
            .unwrap_or(0)
    }

    pub(super) fn set_operation(&mut self, operation: u64) {
        self.checkpoint.get_or_insert_default().operation = operation;
    }

    /// Runs it as one part of a move, of whose limit `limit` is left.
    pub(super) fn into_part(mut self, limit: Option<u64>) -> MoveStream {
        self.request.limit = limit;
        Box::pin(futures::stream::try_unfold(self, Self::next))
    }

    fn can_fail_over(&self) -> bool {
        let host = self.service.server.host();
        let name = host.resolve_name(&self.request.queue_manager);
        name.is_some_and(|name| host.is_replicated(&name))
    }

    async fn attempt(&mut self) -> Result<Steps, Status> {
        let mut request = self.request.clone();
        if let Some(progress) = &self.progress {
            request.limit = request.limit.map(|all| all.saturating_sub(progress.moved));
            request.reserved.clone_from(&progress.reserved);
            self.earlier = progress.clone();
        }
        let checkpoint = self.checkpoint.clone();
        match self.service.route(&mut request.queue_manager).await? {
            Place::Here(local) => {
                relay::start(&local.handle, request, checkpoint, self.who.clone()).await
            }
            Place::There(member) => {
                let mut client = MoveRelayClient::new(self.service.channel_to(&member).await?);
                let request = pb::ContinueMoveRequest {
                    request: Some(request),
                    checkpoint,
                };
                let steps = client.continue_move(self.who.pass_on(request)).await?;
                Ok(steps.into_inner().boxed())
            }
        }
    }

    async fn step(&mut self) -> Result<pb::MoveMessagesResponse, Status> {
        let mut steps = match self.steps.take() {
            Some(steps) => steps,
            None => Box::pin(self.attempt()).await?,
        };
        let step = steps.try_next().await?.ok_or_else(ended)?;
        let checkpoint = step.checkpoint.ok_or_else(ended)?;
        (self.steps, self.checkpoint) = (Some(steps), Some(checkpoint));
        Ok(sum(&self.earlier, step.progress.unwrap_or_default()))
    }

    async fn next(mut self) -> Result<Option<(pb::MoveMessagesResponse, Self)>, Status> {
        while self.progress.as_ref().is_none_or(|progress| !progress.done) {
            match self.step().await {
                Ok(progress) => (self.progress, self.failing_since) = (Some(progress), None),
                Err(status) if !is_outage(&status) => return Err(status),
                Err(status) if !self.can_fail_over() => return Err(explain(status)),
                Err(status) => {
                    if self.failing_since.is_none() {
                        tracing::info!(
                            id = "FMQ9683I", qmgr = %self.request.queue_manager, cause = status.message(),
                            "a move was interrupted and continues at the next active replica"
                        );
                    }
                    let since = *self.failing_since.get_or_insert_with(Instant::now);
                    if since.elapsed() > PATIENCE || self.service.server.host().is_stopping() {
                        let text = format!(
                            "{} lost its active replica, and no other took over in time; when it is back, repeat the operation for the remaining messages",
                            self.request.queue_manager
                        );
                        let error = call_error_with(ReasonCode::Q_MGR_NOT_AVAILABLE, text);
                        return Err(error.to_status());
                    }
                    sleep(RETRY_INTERVAL).await;
                }
            }
            // While it waits, the same progress again lets the caller cancel.
            if let Some(progress) = self.progress.clone() {
                return Ok(Some((progress, self)));
            }
        }
        Ok(None)
    }
}

fn ended() -> Status {
    Status::unavailable("the queue manager ended the operation early")
}

fn is_outage(status: &Status) -> bool {
    // Only a status that the connection caused has a source.
    std::error::Error::source(status).is_some()
        || status.code() == Code::Unavailable
        || matches!(
            CallError::from_status(status).reason,
            ReasonCode::CONNECTION_BROKEN
                | ReasonCode::Q_MGR_NOT_AVAILABLE
                | ReasonCode::Q_MGR_STOPPING
                | ReasonCode::NO_QUORUM
                | ReasonCode::IN_DOUBT
        )
}

/// The counts of two consecutive parts of a move.
pub(super) fn sum(
    earlier: &pb::MoveMessagesResponse,
    mut later: pb::MoveMessagesResponse,
) -> pb::MoveMessagesResponse {
    later.examined += earlier.examined;
    later.matched += earlier.matched;
    later.moved += earlier.moved;
    later.skipped += earlier.skipped;
    later.replaced += earlier.replaced;
    later.results.extend(&earlier.results);
    later.depth = later.depth.max(earlier.depth).max(later.examined);
    later.last_position = later.last_position.max(earlier.last_position);
    if later.operation.is_empty() {
        later.operation.clone_from(&earlier.operation);
    }
    for target in &earlier.targets {
        match later.targets.iter_mut().find(|t| t.queue == target.queue) {
            Some(same) => same.count += target.count,
            None => later.targets.push(target.clone()),
        }
    }
    for refusal in &earlier.refusals {
        match later
            .refusals
            .iter_mut()
            .find(|r| r.reason == refusal.reason)
        {
            Some(same) => same.count += refusal.count,
            None => later.refusals.push(refusal.clone()),
        }
    }
    later
}
