//! Keeps the messages of a cluster's move on their members, and finds out afterwards whether any may have escaped it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ferrymq_cluster::replication::Replication;
use ferrymq_engine::Failure;
use ferrymq_objects::Authority;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::move_messages_request::To;
use ferrymq_proto::member_v1::PauseCall;
use ferrymq_proto::member_v1::pause_call::Step;
use ferrymq_runtime::security::View;
use ferrymq_types::QueueManagerName;

use super::asked;
use crate::services::admin::Operator;

/// Names by member.
type Listed = BTreeMap<String, Vec<String>>;

/// A member that did not answer.
type Silent = (QueueManagerName, Failure);

/// The source queues of a move. Dropping it lets their messages move again.
pub(super) struct Pause {
    replication: Arc<Replication>,
    members: Vec<QueueManagerName>,
    operation: u64,
    queues: Vec<String>,
}

impl Pause {
    pub(super) fn new(
        replication: &Arc<Replication>,
        members: Vec<QueueManagerName>,
        operation: u64,
    ) -> Self {
        Self {
            replication: Arc::clone(replication),
            members,
            operation,
            queues: Vec::new(),
        }
    }

    async fn ask(&self, members: &[QueueManagerName], step: Step) -> Result<Listed, Silent> {
        let call = PauseCall {
            queues: self.queues.clone(),
            step: Some(step),
        };
        let answers = self.replication.ask_members(members, 0, &call).await;
        let mut listed = Listed::new();
        for (member, answer) in members.iter().zip(answers) {
            listed.insert(
                member.to_string(),
                answer.map_err(|why| (member.clone(), why))?.names,
            );
        }
        Ok(listed)
    }

    /// Pauses the source queues and waits for the messages between members. For an undo, it returns the queues that each member must
    /// search although only the log of another one names them.
    pub(super) async fn begin(
        &mut self,
        order: &pb::MoveMessagesRequest,
        view: &View,
    ) -> Result<Listed, Silent> {
        let undone = asked::move_messages(order.clone(), Operator::default())
            .ok()
            .and_then(|it| it.operation.of_operation);
        let is_undo = order.all_queues && matches!(order.to, Some(To::Back(_)));
        let mut own = Listed::new();
        if !order.all_queues {
            self.queues.push(order.queue.clone());
        } else if !is_undo {
            // The only dead letter of a queue may be between two members.
            self.ask(&self.members, Step::Flush(true)).await?;
            own = self.ask(&self.members, Step::RetrySources(true)).await?;
        } else if let Some(id) = undone {
            own = self.ask(&self.members, Step::UndoSources(id)).await?;
        }
        let sources = BTreeSet::from_iter(own.values().flatten().cloned()).into_iter();
        self.queues
            .extend(sources.filter(|queue| view.allows(queue, Authority::Get)));
        let mut further = self.ask(&self.members, Step::Pause(self.operation)).await?;
        self.ask(&self.members, Step::Flush(true)).await?;
        for (member, queues) in &mut further {
            queues.retain(|queue| is_undo && own.get(member).is_some_and(|it| !it.contains(queue)));
        }
        Ok(further)
    }

    /// Describes the messages that may have escaped a move up to these positions.
    pub(super) async fn escaped(
        &self,
        last: &BTreeMap<String, u64>,
    ) -> Result<Vec<String>, Silent> {
        let mut escaped = Vec::new();
        for (member, targets) in self.ask(&self.members, Step::Flush(true)).await? {
            escaped.extend(targets.iter().map(|target| {
                format!("any that wait for the channel from {member} to {target} (see `ferrymq cluster health`)")
            }));
        }
        for member in &self.members {
            let step = Step::ArrivedAfter(last.get(member.as_str()).copied().unwrap_or(0));
            let found = self.ask(std::slice::from_ref(member), step).await?;
            escaped.extend(found.values().flatten().map(|queue| {
                format!(
                    "those that have moved to {queue} on {member} since the preview or the start"
                )
            }));
        }
        Ok(escaped)
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        let (replication, members) = (
            Arc::clone(&self.replication),
            std::mem::take(&mut self.members),
        );
        let call = PauseCall {
            queues: Vec::new(),
            step: Some(Step::Pause(self.operation)),
        };
        self.replication.host().tasks().spawn(async move {
            let ended = replication.host().shutdown();
            ended
                .run_until_cancelled(Box::pin(replication.ask_members(&members, 0, &call)))
                .await;
        });
    }
}
