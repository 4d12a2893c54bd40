//! Bulk moves that run in the background, so that a page or a REST client can follow their progress.
//!
//! The queue manager does the moving. Only the progress is kept here, in the memory of this node.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::http::StatusCode;
use ferrymq_authority::Permission;
use ferrymq_objects::Authority;
use ferrymq_operations::{
    Members, MoveProgress, Operations as _, REMOVED_QUEUE, Reach, Responses, Transport as _,
};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::move_messages_request::To;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, watch};
use tokio_util::sync::CancellationToken;

use crate::client::Client;
use crate::error::{Error, Result};
use crate::monitor::Monitor;
use crate::node::Principal;
use crate::runtime::{Tasks, now_ms};
use crate::secret;

/// How long discarded messages can be restored by default.
pub(crate) const UNDO_SECONDS: u32 = 86_400;
const RUNNING_MAX: usize = 32;
/// As many as one queue manager lists.
const CAUSES_MAX: usize = 10;
const KEPT_MAX: usize = 500;
/// How long a request waits for its operation, so that a small one is complete in the first response.
const QUICK: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum State {
    #[default]
    Running,
    Done,
    Cancelled,
    Failed(Error),
}

impl State {
    pub(crate) const fn name(&self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Done => "done",
            Self::Cancelled => "cancelled",
            Self::Failed(_) => "failed",
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Progress {
    pub(crate) state: State,
    pub(crate) counts: pb::MoveMessagesResponse,
    /// Empty unless the operation covers a uniform cluster.
    pub(crate) members: Members,
}

#[derive(Debug)]
pub(crate) struct Operation {
    pub(crate) id: String,
    pub(crate) user: String,
    pub(crate) started_ms: u64,
    pub(crate) request: pb::MoveMessagesRequest,
    /// The uniform cluster of the request's queue manager.
    cluster: Option<pb::UniformCluster>,
    pub(crate) covers_cluster: bool,
    /// For a preview that has been confirmed: the address of the resulting operation or job.
    pub(crate) confirmed: OnceCell<String>,
    causes: OnceLock<Result<pb::CountCausesResponse>>,
    progress: watch::Sender<Progress>,
    cancel: CancellationToken,
}

impl Operations {
    /// Starts a move as `user`. Fails if the queue manager refuses it at once.
    pub(crate) async fn start(
        &self,
        user: &Arc<dyn Principal>,
        request: pb::MoveMessagesRequest,
        reach: Reach,
    ) -> Result<Arc<Operation>> {
        self.check_capacity()?;
        let cluster = if user.sees_queues() {
            user.client().cluster_of(&request.queue_manager).await?
        } else {
            None
        };
        let operation = Arc::new(Operation {
            id: secret::token()?,
            user: user.name().to_owned(),
            started_ms: now_ms(),
            request: request.clone(),
            cluster,
            covers_cluster: matches!(reach, Reach::Cluster(_)),
            confirmed: OnceCell::new(),
            causes: OnceLock::new(),
            progress: watch::Sender::default(),
            cancel: CancellationToken::new(),
        });
        let mut stream = user.client().start_move(request, &reach).await?;
        // An unknown queue is reported in place of the first page.
        operation.advance(stream.next().await?.unwrap_or_default());
        self.insert(Arc::clone(&operation));
        let (running, user) = (Arc::clone(&operation), Arc::clone(user));
        let monitor = Arc::clone(&self.monitor);
        let task = self.tasks.spawn(async move {
            let moving = async {
                let state = running.follow(stream, &*user).await;
                if state != State::Done {
                    // Nobody needs the causes any more.
                    running.cancel();
                }
                state
            };
            let counting = running
                .cancel
                .run_until_cancelled(running.count_causes(&*user));
            let (state, _) = tokio::join!(moving, counting);
            if !running.request.dry_run {
                let mut samples = Vec::new();
                for qmgr in running.queue_managers() {
                    samples.push(monitor.resample(qmgr));
                }
                join_all(samples).await;
            }
            running
                .progress
                .send_modify(|progress| progress.state = state);
        });
        drop(tokio::time::timeout(QUICK, task).await);
        Ok(operation)
    }
}

impl Operation {
    fn advance(&self, MoveProgress { counts, members }: MoveProgress) {
        self.progress.send_replace(Progress {
            state: State::Running,
            counts,
            members,
        });
    }

    async fn follow(
        &self,
        mut stream: Responses<MoveProgress, Error>,
        user: &dyn Principal,
    ) -> State {
        while !self.progress.borrow().counts.done {
            if self.cancel.is_cancelled() || !user.is_current() {
                return State::Cancelled;
            }
            match stream.next().await {
                Ok(Some(step)) => self.advance(step),
                Ok(None) => {
                    return State::Failed(Error::unavailable(
                        "the queue manager ended the operation early",
                    ));
                }
                Err(error) => return State::Failed(error),
            }
        }
        State::Done
    }

    /// Counts the exact causes beside a dry run that covers all matching messages of one queue.
    async fn count_causes(&self, user: &(dyn Principal + 'static)) {
        let request = &self.request;
        if !request.dry_run
            || request.all_queues
            || request.limit.is_some()
            || request.queue == REMOVED_QUEUE
        {
            return;
        }
        let counted = if self.covers_cluster {
            self.causes_on_members(user.client()).await
        } else {
            let last_position = self.progress().counts.last_position;
            self.causes_on(user.client(), &request.queue_manager, last_position)
                .await
        };
        self.causes.get_or_init(|| counted);
    }

    async fn causes_on(
        &self,
        client: Client,
        qmgr: &str,
        last_position: u64,
    ) -> Result<pb::CountCausesResponse> {
        let request = pb::CountCausesRequest {
            queue_manager: qmgr.to_owned(),
            queue: self.request.queue.clone(),
            filter: Some(pb::MoveFilter {
                last_position: Some(last_position),
                ..self.request.filter.clone().unwrap_or_default()
            }),
        };
        client.without_time_limit().call(request).await
    }

    async fn causes_on_members(&self, client: Client) -> Result<pb::CountCausesResponse> {
        // Only then are the last positions of all members known.
        let mut progress = self.progress.subscribe();
        drop(progress.wait_for(|it| it.counts.done).await);
        let mut members = self.progress().members;
        members.retain(|_, counts| counts.matched > 0);
        let mut total = pb::CountCausesResponse::default();
        for (member, counts) in &members {
            let own = self
                .causes_on(client.clone(), member, counts.last_position)
                .await?;
            // A cause that one member leaves out may be frequent on another.
            let listed: u64 = own.causes.iter().map(|it| it.count).sum();
            total.partial |= own.partial || (members.len() > 1 && listed < own.matched);
            total.matched += own.matched;
            for found in own.causes {
                match total.causes.iter_mut().find(|it| it.cause == found.cause) {
                    Some(same) => same.count += found.count,
                    None => total.causes.push(found),
                }
            }
        }
        total.causes.sort_by_key(|it| Reverse(it.count));
        total.causes.truncate(CAUSES_MAX);
        Ok(total)
    }

    fn is_visible(&self, user: &(dyn Principal + 'static)) -> bool {
        let (qmgr, queue) = (&self.request.queue_manager, &self.request.queue);
        self.user == user.name()
            || user.may(Permission::Display)
            || user.has(qmgr, queue, Authority::Display)
    }

    /// Only its owner or an administrator may confirm or cancel an operation.
    pub(crate) fn obeys(&self, user: &(dyn Principal + 'static)) -> bool {
        self.user == user.name() || user.may(Permission::Administer)
    }

    /// The queue managers that it covers.
    pub(crate) fn queue_managers(&self) -> &[String] {
        match &self.cluster {
            Some(cluster) if self.covers_cluster => &cluster.members,
            _ => std::slice::from_ref(&self.request.queue_manager),
        }
    }

    /// The members that have the same queue, and that it does not cover.
    pub(crate) fn other_members(&self) -> Vec<String> {
        let cluster = self
            .cluster
            .iter()
            .filter(|it| !it.own_queues.contains(&self.request.queue));
        let members = cluster.flat_map(|it| &it.members);
        members
            .filter(|it| !self.queue_managers().contains(it))
            .cloned()
            .collect()
    }

    /// For a finished preview: the most frequent exact causes of its messages.
    pub(crate) fn causes(&self) -> Option<&Result<pb::CountCausesResponse>> {
        self.causes.get()
    }

    pub(crate) fn progress(&self) -> Progress {
        self.progress.borrow().clone()
    }

    pub(crate) fn is_running(&self) -> bool {
        self.progress.borrow().state == State::Running
    }

    pub(crate) fn cancel(&self) {
        self.cancel.cancel();
    }

    pub(crate) const fn action(&self) -> &'static str {
        match self.request.to {
            Some(To::Origin(_)) => "retry",
            Some(To::Nowhere(_)) => "discard",
            Some(To::Back(_)) => "restore",
            Some(To::Target(_) | To::Forward(_)) | None => "move",
        }
    }
}

/// The request that reverses an operation, given the id that the queue manager assigned to it.
pub(crate) fn undo_request(qmgr: &str, undo_id: &str) -> pb::MoveMessagesRequest {
    pb::MoveMessagesRequest {
        queue_manager: qmgr.to_owned(),
        all_queues: true,
        to: Some(To::Back(pb::ToBack {})),
        filter: Some(pb::MoveFilter {
            operation: Some(undo_id.to_owned()),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// The operations started on this node, newest first.
#[derive(Debug)]
pub(crate) struct Operations {
    started: Mutex<VecDeque<Arc<Operation>>>,
    monitor: Arc<Monitor>,
    tasks: Tasks,
}

impl Operations {
    pub(crate) fn new(monitor: Arc<Monitor>, tasks: Tasks) -> Self {
        Self {
            started: Mutex::default(),
            monitor,
            tasks,
        }
    }

    fn check_capacity(&self) -> Result<()> {
        let started = self.started.lock();
        if started.iter().filter(|it| it.is_running()).count() < RUNNING_MAX {
            return Ok(());
        }
        Err(Error::new(
            StatusCode::TOO_MANY_REQUESTS,
            format!("{RUNNING_MAX} operations are running on this node; wait for one or cancel it"),
        ))
    }

    fn insert(&self, operation: Arc<Operation>) {
        let mut operations = self.started.lock();
        operations.push_front(operation);
        if operations.len() > KEPT_MAX
            && let Some(oldest) = operations
                .iter()
                .rposition(|operation| !operation.is_running())
        {
            operations.remove(oldest);
        }
    }

    pub(crate) fn get(&self, id: &str, user: &(dyn Principal + 'static)) -> Result<Arc<Operation>> {
        let found = self.started.lock().iter().find(|it| it.id == id).cloned();
        found.filter(|it| it.is_visible(user)).ok_or_else(|| {
            Error::not_found(
                "this node has no record of that operation; the message log shows what it did",
            )
        })
    }

    /// An operation that the user may confirm or cancel.
    pub(crate) fn get_to_control(
        &self,
        id: &str,
        user: &(dyn Principal + 'static),
    ) -> Result<Arc<Operation>> {
        let operation = self.get(id, user)?;
        if !operation.obeys(user) {
            user.require(Permission::Administer)?;
        }
        Ok(operation)
    }

    /// Without previews.
    pub(crate) fn list(&self, user: &(dyn Principal + 'static)) -> Vec<Arc<Operation>> {
        self.started
            .lock()
            .iter()
            .filter(|operation| !operation.request.dry_run && operation.is_visible(user))
            .cloned()
            .collect()
    }
}
