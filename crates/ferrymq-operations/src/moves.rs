//! The rules of a retry, move, purge or undo: which messages it selects, and on which queue managers.

use std::collections::BTreeMap;

use ferrymq_proto::admin_v1::move_messages_request::To;
use ferrymq_proto::admin_v1::{MoveMessagesRequest, MoveMessagesResponse, PlanJobRequest};

use crate::{InvalidValue, TraceId};

/// Where discarded messages stay while they can be restored.
pub const REMOVED_QUEUE: &str = "SYSTEM.REMOVED.MESSAGES";

/// The counts of each member of a uniform cluster that has had its turn.
pub type Members = BTreeMap<String, MoveMessagesResponse>;

/// How far a move is. The last one has `counts.done`.
#[derive(Debug, Clone, Default)]
pub struct MoveProgress {
    /// The totals.
    pub counts: MoveMessagesResponse,
    /// Empty unless the move covers a uniform cluster.
    pub members: Members,
}

/// The queue managers on which a move runs.
#[derive(Debug)]
pub enum Reach {
    /// That of the request.
    One,
    /// Every member of its uniform cluster, under one operation id. After a preview, it ends where these counts ended.
    Cluster(Members),
}

impl Reach {
    /// The reach of a move that had no preview.
    #[must_use]
    pub const fn new(covers_cluster: bool) -> Self {
        if covers_cluster {
            Self::Cluster(Members::new())
        } else {
            Self::One
        }
    }

    /// Leaves out the messages that have arrived since `preview`, because nobody has confirmed them.
    pub fn limit_to(&mut self, preview: MoveProgress, request: &mut MoveMessagesRequest) {
        match self {
            Self::One => {
                let filter = request.filter.get_or_insert_default();
                filter.last_position = Some(preview.counts.last_position);
            }
            Self::Cluster(members) => *members = preview.members,
        }
    }
}

/// The original of an edited message leaves the removed messages only if its id is given. Once restored, it moves like any other.
#[must_use]
pub fn skips_replaced_originals(request: &MoveMessagesRequest) -> bool {
    let filter = request.filter.as_ref();
    let is_removed = request.queue == REMOVED_QUEUE || matches!(request.to, Some(To::Back(_)));
    is_removed && filter.is_none_or(|filter| filter.message_id.is_none())
}

/// The same move as a redrive job, which watches the outcome of canary batches and survives restarts.
///
/// # Errors
/// It is neither a retry nor a move to a named queue.
pub fn job_request(
    request: MoveMessagesRequest,
    canary: Vec<u32>,
) -> Result<PlanJobRequest, InvalidValue> {
    let target = match request.to {
        Some(To::Origin(_)) => String::new(),
        Some(To::Target(target)) if !target.is_empty() => target,
        _ => {
            let text = "only a retry or a move to a named queue can have canary batches";
            return Err(InvalidValue(text.to_owned()));
        }
    };
    Ok(PlanJobRequest {
        queue_manager: request.queue_manager,
        queue: request.queue,
        target,
        filter: request.filter,
        limit: request.limit,
        rate: request.rate,
        canary,
        ..Default::default()
    })
}

/// The selector for messages that match the user's selector, an [origin's](crate::origin_selector) and a trace id.
#[must_use]
pub fn combined_selector(
    given: Option<String>,
    origin: Option<String>,
    trace: Option<&TraceId>,
) -> Option<String> {
    let selector = match (given, origin) {
        (Some(given), Some(origin)) => Some(format!("({given}) AND {origin}")),
        (given, origin) => given.or(origin),
    };
    match trace {
        Some(trace) => Some(trace.selector(selector.as_deref())),
        None => selector,
    }
}
