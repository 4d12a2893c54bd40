//! Changes of several definitions that take effect together, and their dry runs.

use ferrymq_proto::admin_v1::plans_client::PlansClient;
use ferrymq_proto::admin_v1::{PlanRequest, PlanResponse, RunMqscResponse};
use futures::future::BoxFuture;
use futures::stream;
use tonic::{Request, Response, Status};

use crate::calls::{Call, Channel, RESPONSE_BYTES_MAX};

/// A queue manager's answer to a plan.
#[derive(Debug, Clone, PartialEq)]
pub struct PlanReport {
    /// The index and the answer of each command that is refused. If there is one, nothing has changed.
    pub refusals: Vec<(usize, RunMqscResponse)>,
    /// What an applied plan did to messages, or what a check left out.
    pub remarks: Vec<String>,
    /// From a check: the indexes of the commands that authority records do not allow the caller.
    pub unauthorized: Vec<usize>,
}

impl PlanReport {
    /// `None` unless the response covers all `total` commands.
    pub(crate) fn new(response: PlanResponse, total: u64) -> Option<Self> {
        let refusals = response.refusals.into_iter();
        let refusals = refusals.map(|it| Some((usize::try_from(it.index).ok()?, it.answer?)));
        let unauthorized = response.unauthorized.into_iter();
        let report = Self {
            refusals: refusals.collect::<Option<_>>()?,
            remarks: response.remarks,
            unauthorized: unauthorized.flat_map(usize::try_from).collect(),
        };
        (response.checked == total).then_some(report)
    }
}

/// MQSC commands for [`Operations::run_plan`](crate::Operations::run_plan).
#[derive(Debug, Clone)]
pub struct Plan {
    /// Empty for the node's only queue manager.
    pub queue_manager: String,
    /// In the order in which they take effect.
    pub commands: Vec<String>,
    /// As in [`Operations::run_mqsc_having_seen`](crate::Operations::run_mqsc_having_seen).
    pub seen: Option<u64>,
    /// Only find the commands that would be refused.
    pub dry_run: bool,
}

/// Each command travels in a message of its own, so the size limit of a request does not apply to the plan.
impl Call for Plan {
    type Response = PlanResponse;

    fn send(
        channel: Channel,
        request: Request<Self>,
    ) -> BoxFuture<'static, Result<Response<PlanResponse>, Status>> {
        let (metadata, extensions, plan) = request.into_parts();
        let mut parts = vec![PlanRequest {
            queue_manager: plan.queue_manager,
            commands: Vec::new(),
            seen: plan.seen,
            total: plan.commands.len() as u64,
        }];
        parts.extend(plan.commands.into_iter().map(|command| PlanRequest {
            commands: vec![command],
            ..PlanRequest::default()
        }));
        let request = Request::from_parts(metadata, extensions, stream::iter(parts));
        let mut client = PlansClient::new(channel).max_decoding_message_size(RESPONSE_BYTES_MAX);
        if plan.dry_run {
            Box::pin(async move { client.check_plan(request).await })
        } else {
            Box::pin(async move { client.apply_plan(request).await })
        }
    }
}
