//! `ferrymq.admin.v1.Keys`: which key encrypts stored messages.

use std::collections::BTreeSet;
use std::time::Duration;

use ferrymq_metadata::ProposeError;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::monitor_client::MonitorClient;
use ferrymq_proto::storage_v1::placement_proposal::Change;
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::server_trait::{apply, grpc_service};
use futures::{StreamExt as _, stream};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Request, Response, Status};
use tracing::info;

use super::admin::AdminService;
use super::cluster::refused;
use super::monitor::details;

/// How long a node has to answer, and to begin with a key.
const NODE_WAIT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const CALLS_MAX: usize = 32;

/// The name of each node, and its answer.
type Nodes = Vec<(String, Option<pb::DescribeNodeResponse>)>;

fn names(
    nodes: &Nodes,
    is_meant: impl Fn(Option<&pb::DescribeNodeResponse>) -> bool,
) -> Vec<String> {
    let meant = nodes.iter().filter(|(_, answer)| is_meant(answer.as_ref()));
    meant.map(|(name, _)| name.clone()).collect()
}

#[derive(Debug, Clone)]
pub struct KeysService(AdminService);

impl KeysService {
    pub fn server(admin: &AdminService) -> pb::keys_server::KeysServer<Self> {
        pb::keys_server::KeysServer::new(Self(admin.clone()))
    }

    /// Each node reads its key file to answer. Those that a forced recovery has excluded never run again.
    async fn nodes(&self) -> Nodes {
        let metadata = self.0.server.host().metadata();
        let (mut members, sites) = (metadata.nodes(), metadata.sites());
        members.retain(|member| !sites.is_excluded(member.id));
        let ask = |member: ferrymq_metadata::Member| async move {
            if member.id == metadata.node_id() {
                return (member.name, Some(details::node(self.0.server.node())));
            }
            let call = |channel| async move {
                MonitorClient::new(channel)
                    .describe_node(pb::DescribeNodeRequest::default())
                    .await
            };
            let answer = timeout(NODE_WAIT, self.0.read_from(&member, call)).await;
            let answer = answer.ok().and_then(Result::ok).map(Response::into_inner);
            (member.name, answer)
        };
        stream::iter(members)
            .map(ask)
            .buffered(CALLS_MAX)
            .collect()
            .await
    }

    async fn change(&self, change: Change) -> Result<bool, Status> {
        let changed = Box::pin(self.0.server.host().metadata().change_keys(change)).await;
        changed.map_err(|error| {
            let text = match &error {
                ProposeError::Refused(_) => {
                    "encryption needs `ferrymq cluster upgrade --confirm` first".to_owned()
                }
                _ => error.to_string(),
            };
            call_error_with(error.reason(), text).to_status()
        })
    }

    async fn start_using(&self, id: &String) -> Result<(), Status> {
        let nodes = self.nodes().await;
        let lacking = names(&nodes, |it| it.is_some_and(|it| !it.keys.contains(id)));
        if !lacking.is_empty() {
            return Err(refused(format!(
                "nothing was changed, because key {id} is missing on {}; set storage.key_file there, and copy the file that `ferrymq key add` wrote",
                lacking.join(", ")
            )));
        }
        let silent = names(&nodes, |it| it.is_none());
        if !silent.is_empty() {
            return Err(refused(format!(
                "nothing was changed, because these nodes do not answer: {}; start or remove them",
                silent.join(", ")
            )));
        }
        self.change(Change::UseKey(id.clone())).await?;
        let deadline = Instant::now() + NODE_WAIT;
        loop {
            let late = names(&self.nodes().await, |it| {
                it.is_none_or(|it| it.key_in_use != *id)
            });
            if late.is_empty() {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(refused(format!(
                    "key {id} is chosen, but these nodes have not confirmed it: {}; see `ferrymq cluster health`, and repeat the command",
                    late.join(", ")
                )));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

#[apply(grpc_service)]
impl pb::keys_server::Keys for KeysService {
    async fn list_keys(
        &self,
        request: Request<pb::ListKeysRequest>,
    ) -> Result<Response<pb::ListKeysResponse>, Status> {
        self.0.admit(&request)?;
        let nodes = Box::pin(self.nodes()).await;
        let placements = self.0.server.host().metadata().placements();
        let needed = placements.keys();
        let listed = nodes.iter().flat_map(|(_, it)| it).flat_map(|it| &it.keys);
        let optional = BTreeSet::from_iter(listed.filter(|id| !needed.contains(id)));
        let keys = needed.iter().rev().chain(optional).map(|id| pb::KeyStatus {
            id: id.clone(),
            state: match needed.iter().rev().position(|it| it == id) {
                Some(0) => "in-use",
                Some(_) => "needed",
                None => "optional",
            }
            .to_owned(),
            missing_nodes: names(&nodes, |it| it.is_some_and(|it| !it.keys.contains(id))),
        });
        Ok(Response::new(pb::ListKeysResponse {
            keys: keys.collect(),
            silent_nodes: names(&nodes, |it| it.is_none()),
        }))
    }

    async fn use_key(
        &self,
        request: Request<pb::UseKeyRequest>,
    ) -> Result<Response<pb::UseKeyResponse>, Status> {
        let (who, key) = (self.0.admit(&request)?, &request.get_ref().id);
        Box::pin(self.start_using(key)).await?;
        info!(
            id = "FMQ9867I",
            key, who, "new messages are encrypted with this key"
        );
        Ok(Response::new(pb::UseKeyResponse {}))
    }

    async fn retire_key(
        &self,
        request: Request<pb::RetireKeyRequest>,
    ) -> Result<Response<pb::RetireKeyResponse>, Status> {
        let (who, key) = (self.0.admit(&request)?, &request.get_ref().id);
        let metadata = self.0.server.host().metadata();
        // Without a majority, the change below fails.
        drop(Box::pin(metadata.current()).await);
        if !metadata.placements().keys().contains(key) {
            return Err(refused(format!(
                "no node needs key {key}; see `ferrymq key list`"
            )));
        }
        if !self.change(Change::RetireKey(key.clone())).await? {
            return Err(refused(format!(
                "key {key} is in use; first choose another with `ferrymq key use`"
            )));
        }
        info!(id = "FMQ9867I", key, who, "this key is retired");
        Ok(Response::new(pb::RetireKeyResponse {}))
    }
}
