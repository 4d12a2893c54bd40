//! SUSPEND and RESUME QMGR, which say whether the others of a cluster are to avoid this queue manager, and RESET CLUSTER, which takes one out.

use ferrymq_channel as mca;
use ferrymq_cluster::channels::Partner;
use ferrymq_metadata::Preconditions;
use ferrymq_mqsc::{Answer, ClusterNames, MemberName};
use ferrymq_objects::{Action, AttributeValue, Channel};
use ferrymq_types::{ChannelName, ClusterName, ReasonCode};

use super::Executor;

impl Executor<'_> {
    /// Whether a definition of this name is a cluster sender.
    pub(super) fn is_cluster_sender(&self, name: &str) -> bool {
        let objects = self.objects();
        let name = ChannelName::new(name).ok();
        let found = name.and_then(|name| objects.channels.get(&name));
        matches!(found, Some(Channel::ClusterSender(_)))
    }

    pub(super) async fn suspension(
        &self,
        suspend: bool,
        clusters: &ClusterNames,
        force: bool,
    ) -> Answer {
        let objects = self.objects();
        let names = match clusters {
            ClusterNames::One(name) => vec![name.to_string()],
            ClusterNames::List(list) => match objects.name_list(list.as_str()) {
                Some(names) => names.to_vec(),
                None => return Answer::failed(ReasonCode::UNKNOWN_OBJECT_NAME, list.as_str()),
            },
        };
        let mut receivers = Vec::new();
        for name in &names {
            let members = objects.clusters.members.iter();
            let own = members.filter(|m| m.is_local && m.cluster.as_str() == name);
            let before = receivers.len();
            receivers.extend(own.map(|m| m.channel_name().clone()));
            if receivers.len() == before {
                return Answer::failed(ReasonCode::UNKNOWN_OBJECT_NAME, name);
            }
        }
        let keyword = if suspend { "SUSPEND" } else { "RESUME" };
        let value = AttributeValue::List(names);
        let attributes = [(keyword, value)].into_iter().collect();
        let change = Action::AlterQueueManager { attributes };
        if let Err(answer) = self.propose(change, &Preconditions::default()).await {
            return *answer;
        }
        for channel in receivers.iter().filter(|_| force) {
            // The others may come back: who has nowhere else to go does.
            let (mode, status) = (mca::StopMode::Force, mca::StopStatus::Inactive);
            let channels = &self.local.channels;
            let stopped = channels
                .stop_channel(channel, mode, status, &Partner::default())
                .await;
            if let Err(error) = stopped {
                return Answer::failed(error.reason(), channel.as_str());
            }
        }
        Answer::suspension_accepted(suspend)
    }

    /// Takes a queue manager out of a cluster, wherever it is: its definitions are here too, also when its machine is gone for good. They
    /// change as if it had done it, so that it can come back by an `ALTER CHANNEL` of its own.
    pub(super) async fn remove_from_cluster(
        &self,
        cluster: &ClusterName,
        member: &MemberName,
        queues: bool,
    ) -> Answer {
        // Rights on this queue manager say nothing of another.
        if self.asker.is_some() {
            return Answer::failed(ReasonCode::NOT_AUTHORIZED, cluster.as_str());
        }
        let definitions = self.server.host().metadata().definitions();
        let mut all = definitions.queue_managers.values();
        let found = all.find(|q| match member {
            MemberName::Name(name) => q.attributes.name == *name,
            MemberName::Id(id) => q.attributes.id_text() == *id,
        });
        let leaving = found.map(|q| (&q.attributes.name, q.leaving(cluster, queues)));
        let (name, actions) = match leaving {
            Some((name, Ok(actions))) if !actions.is_empty() => (name, actions),
            Some((name, Err(list))) => {
                let text = format!(
                    "{name} is in cluster {cluster} through namelist {list}; remove the cluster from that namelist."
                );
                return Answer::with_reason("FMQ8039E", text, ReasonCode::OBJECT_IN_USE);
            }
            Some((_, Ok(_))) | None => {
                return Answer::failed(ReasonCode::UNKNOWN_OBJECT_NAME, cluster.as_str());
            }
        };
        for action in actions {
            if let Err(reason) = self
                .server
                .queue_managers()
                .alter_anywhere(name, action)
                .await
            {
                return Answer::failed(reason, name.as_str());
            }
        }
        Answer::cluster_reset()
    }
}
