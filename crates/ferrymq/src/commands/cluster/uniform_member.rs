//! The state of one member of a uniform cluster, for `cluster health` and `cluster repair`.

use std::collections::BTreeMap;

use ferrymq_client::admin_wire::{DisplayedObject, RunMqscResponse};
use ferrymq_client::{Client, ClientError};
use ferrymq_operations::Operations as _;
use ferrymq_types::{ReasonCode, mqrccf};

use crate::commands::holds::{CONFIRM_AFTER, HeldQueue, Hold};
use crate::commands::sugar::{succeeded, value};

pub(super) struct UniformMember<'a> {
    client: &'a Client,
    name: String,
    /// The other members.
    peers: Vec<String>,
}

impl<'a> UniformMember<'a> {
    /// The members of all uniform clusters.
    pub(super) async fn all(client: &'a Client) -> Result<Vec<Self>, ClientError> {
        let mut all = Vec::new();
        for cluster in client.admin().uniform_clusters().await? {
            all.extend(cluster.members.iter().map(|name| {
                Self {
                    client,
                    name: name.clone(),
                    peers: cluster
                        .members
                        .iter()
                        .filter(|peer| *peer != name)
                        .cloned()
                        .collect(),
                }
            }));
        }
        Ok(all)
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// The answer to a command, also if that is refused.
    pub(super) async fn ask(&self, command: &str) -> Result<RunMqscResponse, String> {
        let answer = Box::pin(self.client.admin().run_mqsc(&self.name, command)).await;
        answer.map_err(|error| error.to_string())
    }

    /// Runs a command that must succeed, or find nothing to display.
    pub(super) async fn run(&self, command: &str) -> Result<Vec<DisplayedObject>, String> {
        let answer = self.ask(command).await?;
        let none_found = [
            ReasonCode::UNKNOWN_OBJECT_NAME,
            mqrccf::CHL_STATUS_NOT_FOUND,
        ];
        if succeeded(&answer) || none_found.contains(&ReasonCode::new(answer.reason)) {
            Ok(answer.objects)
        } else {
            Err(answer.lines.join(" "))
        }
    }

    /// Its senders to the other members, each with the name of that member.
    pub(super) async fn senders(&self) -> Result<BTreeMap<String, String>, String> {
        let known = self.run("DISPLAY CLUSQMGR(*) ALL").await?;
        let pairs = known
            .iter()
            .map(|it| (value(it, "CHANNEL"), value(it, "CLUSQMGR")));
        Ok(pairs
            .filter(|(_, peer)| self.peers.contains(peer))
            .collect())
    }

    /// Its channels' lasting problems, apart from its `held` queues. Messages do not wait on the transmission queue of a failed channel between
    /// members: they stay on their own queues, out of reach of the other member's consumers.
    pub(super) async fn problems(&self, held: &[HeldQueue]) -> Result<Vec<String>, String> {
        let first = self.problems_now().await?;
        if first.is_empty() {
            return Ok(Vec::new());
        }
        tokio::time::sleep(CONFIRM_AFTER).await;
        let mut problems = self.problems_now().await?;
        problems.retain(|channel, _| {
            first.contains_key(channel) && !held.iter().any(|queue| queue.is_held_by(channel))
        });
        Ok(problems.into_values().collect())
    }

    /// By channel.
    async fn problems_now(&self) -> Result<BTreeMap<String, String>, String> {
        let (name, mut problems) = (&self.name, BTreeMap::new());
        let senders = self.senders().await?;
        for status in self
            .run("DISPLAY CHSTATUS(*) WHERE(STATUS NE RUNNING) ALL")
            .await?
        {
            let channel = value(&status, "CHANNEL");
            let problem = match (senders.get(&channel), Hold::of(&status)) {
                (Some(peer), Some(hold)) => format!("{name} cannot send to member {peer}. {hold}"),
                _ if value(&status, "STATUS") == "PAUSED"
                    && self.peers.contains(&value(&status, "RQMNAME")) =>
                {
                    format!(
                        "{name}: channel {channel} from member {} is blocked by a message that its destination refuses; see `ferrymq channel list -m {name}`",
                        value(&status, "RQMNAME")
                    )
                }
                _ => continue,
            };
            problems.insert(channel, problem);
        }
        Ok(problems)
    }
}
