//! One move on every member of a uniform cluster, led by the node that the caller asked.
//!
//! Every member fixes its last position before anything moves. So a member that is down refuses the whole move, and a retried message
//! that fails again on another member is not picked up there. All members use one operation id, so one undo covers them.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ferrymq_objects::QueueManager;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::failures::status;
use ferrymq_types::{QueueName, ReasonCode};
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use tonic::{Request, Status};

use super::failover::{Run, sum};
use super::pause::Pause;
use super::{MoveStream, asked};
use crate::services::admin::{AdminService, Operator};

/// How long a member has for its first answer, a failover included.
const START_TIMEOUT: Duration = Duration::from_secs(20);

const UNCHANGED: &str = "no member was changed";

pub(super) type ClusterStream = BoxStream<'static, Result<pb::MoveClusterMessagesResponse, Status>>;

type Members = BTreeMap<String, Arc<QueueManager>>;

pub(super) async fn start(
    service: &AdminService,
    request: Request<pb::MoveClusterMessagesRequest>,
) -> Result<ClusterStream, Status> {
    let (metadata, extensions, request) = request.into_parts();
    let (order, previewed) = (request.request.unwrap_or_default(), request.last_positions);
    let admit = |order: &pb::MoveMessagesRequest| {
        service.admit_operator(&Request::from_parts(
            metadata.clone(),
            extensions.clone(),
            order.clone(),
        ))
    };
    let mut members = members(service, &order.queue_manager);
    if let Some(problem) = problem(&order, &members, &previewed) {
        admit(&order)?;
        return Err(call_error_with(ReasonCode::OPTIONS_ERROR, problem).to_status());
    }
    members.retain(|member, _| previewed.is_empty() || previewed.contains_key(member));
    let names = Vec::from_iter(members.values().map(|it| it.attributes.name.clone()));
    let mut parts = Vec::new();
    for member in members.into_keys() {
        let mut part = order.clone();
        part.filter.get_or_insert_default().last_position = previewed.get(&member).copied();
        part.queue_manager = member;
        // A queue may hold dead letters on one member and live messages on another.
        parts.push((admit(&part)?, part));
    }
    let operation =
        asked::operation_id().map_err(|it| CallError::new(it.reason, None, None).to_status())?;
    let mut pause = Pause::new(service.server.replication(), names, operation);
    let view = parts.first().map(|(who, _)| who.view.clone());
    let mut further = Box::pin(pause.begin(&order, &view.unwrap_or_default()))
        .await
        .map_err(|(member, why)| of_member(&status(why, &member), member.as_str(), UNCHANGED))?;
    let (mut waiting, mut last_positions) = (VecDeque::new(), BTreeMap::new());
    for (who, mut part) in parts {
        let member = part.queue_manager.clone();
        let mut run = prepare(service, &part, &who).await?;
        run.set_operation(operation);
        last_positions.insert(member.clone(), run.last_position());
        waiting.push_back((member.clone(), run));
        // These parts keep their own ids, because each counts its messages in the log by that id.
        for queue in further.remove(&member).unwrap_or_default() {
            (part.queue, part.all_queues) = (queue, false);
            waiting.push_back((member.clone(), prepare(service, &part, &who).await?));
        }
    }
    let turns = Turns {
        // A preview needs the pause only until its positions are fixed.
        pause: (!order.dry_run).then_some(pause),
        last_positions,
        is_by_id: order.filter.is_some_and(|it| it.message_id.is_some()),
        earlier: pb::MoveMessagesResponse::default(),
        limit: order.limit,
        waiting,
        current: None,
        counts: BTreeMap::new(),
        has_queue: false,
    };
    Ok(futures::stream::try_unfold(turns, Turns::next).boxed())
}

async fn prepare(
    service: &AdminService,
    part: &pb::MoveMessagesRequest,
    who: &Operator,
) -> Result<Run, Status> {
    let run = Box::pin(Run::prepare(service, part, who));
    let run = tokio::time::timeout(START_TIMEOUT, run).await;
    let run = run.unwrap_or_else(|_| {
        Err(call_error_with(ReasonCode::Q_MGR_NOT_AVAILABLE, "it does not answer").to_status())
    });
    run.map_err(|status| of_member(&status, &part.queue_manager, UNCHANGED))
}

/// The members of a queue manager's uniform cluster, itself included.
fn members(service: &AdminService, queue_manager: &str) -> Members {
    let host = service.server.host();
    let definitions = host.metadata().definitions();
    let name = host.resolve_name(queue_manager);
    let own = name.and_then(|name| definitions.queue_managers.get(&name));
    let Some(cluster) = own.and_then(|own| own.attributes.uniform_cluster()) else {
        return Members::new();
    };
    let members = definitions.uniform_members(&cluster);
    members
        .map(|it| (it.attributes.name.to_string(), Arc::clone(it)))
        .collect()
}

fn problem(
    order: &pb::MoveMessagesRequest,
    members: &Members,
    previewed: &HashMap<String, u64>,
) -> Option<&'static str> {
    let has_positions = order.filter.as_ref().is_some_and(|it| {
        !it.positions.is_empty() || it.after_position > 0 || it.last_position.is_some()
    });
    let is_own = QueueName::new(&order.queue).is_ok_and(|queue| {
        let mut instances = members.values().filter_map(|it| it.queues.get(&queue));
        instances.any(|it| !it.base().is_shared())
    });
    if members.is_empty() {
        Some(
            "the queue manager is not a member of a uniform cluster; name a member, or act on this queue manager alone",
        )
    } else if previewed.keys().any(|name| !members.contains_key(name)) {
        Some("a member has left the uniform cluster since the preview; preview again")
    } else if is_own {
        Some(
            "the queue has UNIFORM(NO), so its name may mean another queue on each member; act on the members one by one",
        )
    } else if has_positions || !order.reserved.is_empty() {
        Some(
            "positions differ between the members of a uniform cluster; select the messages by id or another filter",
        )
    } else {
        None
    }
}

fn of_member(status: &Status, member: &str, outcome: &str) -> Status {
    let mut error = CallError::from_status(status);
    error.text = format!("member {member}: {}; {outcome}", error.text);
    if error.reason == ReasonCode::Q_MGR_NOT_AVAILABLE {
        error.text += ". Start it, or act on the other members one by one";
    }
    error.to_status()
}

struct Turns {
    /// `None` once nothing is left to check.
    pause: Option<Pause>,
    last_positions: BTreeMap<String, u64>,
    is_by_id: bool,
    /// The counts of the current member's earlier parts.
    earlier: pb::MoveMessagesResponse,
    limit: Option<u64>,
    waiting: VecDeque<(String, Run)>,
    current: Option<(String, MoveStream)>,
    counts: BTreeMap<String, pb::MoveMessagesResponse>,
    /// Some member has the source queue. A dead-letter queue exists only where a message has failed.
    has_queue: bool,
}

impl Turns {
    /// What is left of the limit.
    fn left(&self) -> Option<u64> {
        let moved: u64 = self.counts.values().map(|it| it.moved).sum();
        self.limit.map(|limit| limit.saturating_sub(moved))
    }

    fn take_turn(&mut self) -> Option<(String, MoveStream)> {
        if self.current.is_some() {
            return self.current.take();
        }
        let (member, run) = self.waiting.pop_front()?;
        self.earlier = self.counts.get(&member).cloned().unwrap_or_default();
        Some((member, run.into_part(self.left())))
    }

    async fn next(mut self) -> Result<Option<(pb::MoveClusterMessagesResponse, Self)>, Status> {
        while let Some((member, mut part)) = self.take_turn() {
            match part.try_next().await {
                Ok(None) => {}
                Ok(Some(counts)) => {
                    self.has_queue = true;
                    self.current = (!counts.done).then(|| (member.clone(), part));
                    self.counts.insert(member, sum(&self.earlier, counts));
                }
                Err(status) => {
                    let reason = CallError::from_status(&status).reason;
                    if reason != ReasonCode::UNKNOWN_OBJECT_NAME
                        || self.counts.contains_key(&member)
                    {
                        return Err(of_member(
                            &status,
                            &member,
                            "the members after it were not changed",
                        ));
                    }
                    if self.waiting.is_empty() && !self.has_queue {
                        return Err(of_member(&status, &member, "no other member has it either"));
                    }
                    self.counts.entry(member).or_default().done = true;
                }
            }
            if self.left() == Some(0) {
                self.waiting.clear();
            }
            if self.has_queue {
                return Ok(Some((self.response(), self)));
            }
        }
        let Some(pause) = self.pause.take() else {
            return Ok(None);
        };
        let is_found = self.is_by_id && self.counts.values().any(|it| it.matched > 0);
        if !is_found && self.left() != Some(0) {
            let escaped = Box::pin(pause.escaped(&self.last_positions)).await;
            let escaped = escaped.unwrap_or_else(|(member, _)| {
                vec![format!(
                    "any that have moved to {member}, which no longer answers"
                )]
            });
            if !escaped.is_empty() {
                let text = format!(
                    "some messages were not examined: {}; repeat the operation to cover them",
                    escaped.join(", and ")
                );
                return Err(call_error_with(ReasonCode::OBJECT_CHANGED, text).to_status());
            }
        }
        Ok(Some((self.response(), self)))
    }

    fn response(&self) -> pb::MoveClusterMessagesResponse {
        let mut total = pb::MoveMessagesResponse::default();
        for counts in self.counts.values() {
            total = sum(counts, total);
        }
        total.depth = self.counts.values().map(|it| it.depth).sum();
        total.last_position = 0;
        total.done = self.current.is_none() && self.waiting.is_empty() && self.pause.is_none();
        pb::MoveClusterMessagesResponse {
            total: Some(total),
            members: self.counts.clone().into_iter().collect(),
        }
    }
}
