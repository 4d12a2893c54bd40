//! Keeps a member from leaving its uniform cluster with names that the other members' applications rely on.

use ferrymq_cluster::homes::Homes;
use ferrymq_cluster::homes::uses::local_uses;
use ferrymq_engine::HomeUse;
use ferrymq_mqsc::Answer;
use ferrymq_objects::{Action, UNICLUS};
use ferrymq_types::{HomeKey, ReasonCode};

use super::Executor;

impl Executor<'_> {
    /// The refusal of `ALTER QMGR UNICLUS('')`, if the others would go on with a name without its messages, or beside its reader.
    pub(super) async fn refusal_to_leave(&self, action: &Action) -> Option<Answer> {
        let Action::AlterQueueManager { attributes } = action else {
            return None;
        };
        let (me, handle) = (self.name(), &self.local.handle);
        let is_leaving = attributes.text(UNICLUS)?.trim().is_empty();
        if !is_leaving
            || Homes::new(self.server.replication(), handle)
                .others()
                .is_empty()
        {
            return None;
        }
        let view = handle.homes().view()?;
        let (mut keys, mut moving) = (Vec::new(), None);
        for (key, home) in view.table().iter() {
            let is_here = home.member() == me;
            if home.successor().is_some_and(|to| is_here || to == me) {
                moving = Some(key);
            } else if matches!(key, HomeKey::Queue(_))
                || (is_here && matches!(key, HomeKey::Subscription(_) | HomeKey::Input(_)))
            {
                keys.push(key);
            }
        }
        let uses = match local_uses(handle, keys.clone()).await {
            Ok(uses) => uses,
            Err(failure) => return Some(Answer::failed(failure.reason, me.as_str())),
        };
        let used = keys
            .into_iter()
            .zip(uses)
            .find(|(_, found)| *found != HomeUse::Unused);
        let (key, cluster) = (moving.or(used.map(|(key, _)| key))?, view.cluster());
        let text = format!(
            "{me} cannot leave {cluster}, because {key} is in use or has messages there. Empty and close it, or delete it if it is a subscription; or pass it on with `ferrymq qmgr delete {me} --hand-over`. After RESET CLUSTER, the other members go on without its messages."
        );
        Some(Answer::with_reason(
            "FMQ9712E",
            text,
            ReasonCode::OBJECT_IN_USE,
        ))
    }
}
