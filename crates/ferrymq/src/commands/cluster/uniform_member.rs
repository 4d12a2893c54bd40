//! The state of one member of a uniform cluster, for `cluster repair`.

use std::collections::BTreeMap;

use ferrymq_client::admin_wire::{DisplayedObject, RunMqscResponse};
use ferrymq_client::{Client, ClientError};
use ferrymq_operations::Operations as _;
use ferrymq_types::{ReasonCode, mqrccf};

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
}
