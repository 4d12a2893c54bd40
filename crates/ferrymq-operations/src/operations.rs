//! The operations that several commands or front ends use. For any other, pass its request to [`Transport::call`].

use std::collections::BTreeMap;

use bytes::Bytes;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::MessageId;
use futures::StreamExt as _;
use tonic::Streaming;

use crate::calls::Call;
use crate::moves::{Members, MoveProgress, Reach};
use crate::plans::{Plan, PlanReport};
use crate::transport::{Responses, Transport};

/// The most commands that [`Operations::run_mqsc_commands`] takes.
pub const COMMANDS_TOGETHER_MAX: usize = 500;

type Outcome<T, S> = Result<T, <S as Transport>::Error>;
type Streamed<T, S> = Outcome<Responses<T, <S as Transport>::Error>, S>;

impl<T: Transport> Operations for T {}

/// Administration over any [`Transport`]. An empty `qmgr` is the node's only queue manager. The `.proto` files list each refusal.
#[tonic::async_trait]
pub trait Operations: Transport {
    /// Makes a call that has a stream of responses.
    async fn stream<T, C>(&self, request: C) -> Streamed<T, Self>
    where
        T: Send + 'static,
        C: Call<Response = Streaming<T>>,
    {
        Ok(self.follow(self.call(request).await?))
    }

    /// Runs one MQSC command. A command that fails is no error: see the report's `reason`.
    async fn run_mqsc(&self, qmgr: &str, command: &str) -> Outcome<pb::RunMqscResponse, Self> {
        self.run_mqsc_having_seen(qmgr, command, None).await
    }

    /// As [`Self::run_mqsc`], but fails with 9014 if the object has changed since `seen`, which an earlier report gave.
    async fn run_mqsc_having_seen(
        &self,
        qmgr: &str,
        command: &str,
        seen: Option<u64>,
    ) -> Outcome<pb::RunMqscResponse, Self> {
        let request = pb::RunMqscRequest {
            queue_manager: qmgr.to_owned(),
            command: command.to_owned(),
            seen,
        };
        self.call(request).await
    }

    /// Runs up to [`COMMANDS_TOGETHER_MAX`] commands in order, with a report for each. After an error some may have run.
    async fn run_mqsc_commands(
        &self,
        qmgr: &str,
        commands: Vec<String>,
    ) -> Outcome<Vec<pb::RunMqscResponse>, Self> {
        let count = commands.len();
        let request = pb::RunMqscCommandsRequest {
            queue_manager: qmgr.to_owned(),
            commands,
        };
        let reports = self.call(request).await?.answers;
        let is_complete = reports.len() == count;
        is_complete
            .then_some(reports)
            .ok_or_else(Self::incomplete_response)
    }

    /// Makes all the changes of a plan, or none if one is refused. After a lost connection or 9002, either all were made or none.
    async fn run_plan(&self, plan: Plan) -> Outcome<PlanReport, Self> {
        let total = plan.commands.len() as u64;
        PlanReport::new(self.call(plan).await?, total).ok_or_else(Self::incomplete_response)
    }

    /// The definitions as lines of MQSC, and their version for [`Self::run_mqsc_having_seen`].
    async fn export_definitions(&self, qmgr: &str) -> Outcome<(Vec<String>, u64), Self> {
        self.export_definitions_for(qmgr, Vec::new()).await
    }

    /// As [`Self::export_definitions`], but it may leave out definitions that do not affect these commands.
    async fn export_definitions_for(
        &self,
        qmgr: &str,
        for_commands: Vec<String>,
    ) -> Outcome<(Vec<String>, u64), Self> {
        let queue_manager = qmgr.to_owned();
        let request = pb::ExportDefinitionsRequest {
            queue_manager,
            for_commands,
        };
        let mut parts = self.stream(request).await?;
        let (mut lines, mut seen) = (Vec::new(), 0);
        while let Some(part) = parts.next().await? {
            lines.extend(part.lines);
            seen = part.seen;
        }
        Ok((lines, seen))
    }

    /// The results of the startup scripts.
    async fn autoconfig(&self, qmgr: &str) -> Outcome<Vec<pb::ConfiguredScript>, Self> {
        let queue_manager = qmgr.to_owned();
        let request = pb::GetAutoconfigRequest { queue_manager };
        Ok(self.call(request).await?.scripts)
    }

    /// Every message of a queue, or of all if `queue` is empty.
    async fn dump(&self, qmgr: &str, queue: &str) -> Streamed<pb::DumpResponse, Self> {
        let (queue_manager, queue) = (qmgr.to_owned(), queue.to_owned());
        self.stream(pb::DumpRequest {
            queue_manager,
            queue,
        })
        .await
    }

    /// Backs the node up into `directory`, a new absolute path on its own machine.
    async fn create_backup(&self, directory: &str) -> Outcome<pb::CreateBackupResponse, Self> {
        let directory = directory.to_owned();
        self.call(pb::CreateBackupRequest { directory }).await
    }

    /// The nodes of the cluster, as the answering node knows them.
    async fn members(&self) -> Outcome<pb::ListMembersResponse, Self> {
        self.call(pb::ListMembersRequest {}).await
    }

    /// The release of each node that is up, by node id.
    async fn releases(&self) -> Outcome<BTreeMap<u64, String>, Self> {
        let response = self.call(pb::ListReleasesRequest {}).await?;
        Ok(response.releases.into_iter().collect())
    }

    /// Hands leadership to a node, or to any other if `member` is empty. Returns the new leader's id.
    async fn transfer_leadership(&self, member: &str) -> Outcome<u64, Self> {
        let member = member.to_owned();
        let request = pb::MoveLeadershipRequest { member };
        Ok(self.call(request).await?.node_id)
    }

    /// The uniform clusters and their members.
    async fn uniform_clusters(&self) -> Outcome<Vec<pb::UniformCluster>, Self> {
        self.uniform_clusters_at("").await
    }

    /// As [`Self::uniform_clusters`], also for a user who has no role, but authority records at `qmgr`.
    async fn uniform_clusters_at(&self, qmgr: &str) -> Outcome<Vec<pb::UniformCluster>, Self> {
        let queue_manager = qmgr.to_owned();
        let request = pb::ListUniformClustersRequest { queue_manager };
        Ok(self.call(request).await?.clusters)
    }

    /// The replicas of one queue manager, or of all replicated ones if `qmgr` is empty.
    async fn replica_sets(&self, qmgr: &str) -> Outcome<Vec<pb::ReplicaSet>, Self> {
        let queue_manager = qmgr.to_owned();
        let request = pb::ListReplicasRequest { queue_manager };
        Ok(self.call(request).await?.replica_sets)
    }

    /// Makes the replica on `node` active, or any other if `node` is empty.
    async fn switch_active(
        &self,
        qmgr: &str,
        node: &str,
    ) -> Outcome<pb::SwitchActiveResponse, Self> {
        let request = pb::SwitchActiveRequest {
            queue_manager: qmgr.to_owned(),
            node: node.to_owned(),
        };
        self.call(request).await
    }

    /// The dead letters by origin, reason and cause, sorted by queue.
    async fn groups(&self, qmgr: &str) -> Outcome<Vec<pb::DeadGroup>, Self> {
        let queue_manager = qmgr.to_owned();
        let mut pages = self.stream(pb::ListGroupsRequest { queue_manager }).await?;
        let mut groups = Vec::new();
        while let Some(page) = pages.next().await? {
            groups.extend(page.groups);
        }
        groups.sort_by(|a, b| a.queue.cmp(&b.queue));
        Ok(groups)
    }

    /// The active dead-letter alerts.
    async fn alerts(&self, qmgr: &str) -> Outcome<Vec<pb::Alert>, Self> {
        let queue_manager = qmgr.to_owned();
        let request = pb::ListAlertsRequest { queue_manager };
        Ok(self.call(request).await?.alerts)
    }

    /// A message that is dead or held back. Fails with 2033 if there is none.
    async fn read_message(
        &self,
        qmgr: &str,
        id: MessageId,
    ) -> Outcome<pb::ReadMessageResponse, Self> {
        let request = pb::ReadMessageRequest {
            queue_manager: qmgr.to_owned(),
            message_id: Bytes::copy_from_slice(id.as_bytes()),
        };
        self.call(request).await
    }

    /// The messages of a queue by state.
    async fn count_messages(
        &self,
        qmgr: &str,
        queue: &str,
    ) -> Outcome<pb::CountMessagesResponse, Self> {
        let request = pb::CountMessagesRequest {
            queue_manager: qmgr.to_owned(),
            queue: queue.to_owned(),
        };
        self.call(request).await
    }

    /// Checks an edit and returns what it would change.
    async fn preview_edit(
        &self,
        edit: pb::EditMessageRequest,
    ) -> Outcome<pb::PreviewEditResponse, Self> {
        let request = pb::PreviewEditRequest {
            queue_manager: edit.queue_manager.clone(),
            edit: Some(edit),
        };
        self.call(request).await
    }

    /// Starts a retry, move, purge or undo, or its dry run. Dropping the stream stops it; what has moved stays moved.
    async fn start_move(
        &self,
        request: pb::MoveMessagesRequest,
        reach: &Reach,
    ) -> Streamed<MoveProgress, Self> {
        let Reach::Cluster(previewed) = reach else {
            let steps = self.stream(request).await?.into_stream();
            return Ok(Responses::new(steps.map(|step| {
                let members = Members::new();
                step.map(|counts| MoveProgress { counts, members })
            })));
        };
        let request = pb::MoveClusterMessagesRequest {
            request: Some(request),
            last_positions: previewed
                .iter()
                .map(|(member, counts)| (member.clone(), counts.last_position))
                .collect(),
        };
        let steps = self.stream(request).await?.into_stream();
        let incomplete: fn() -> Self::Error = Self::incomplete_response;
        Ok(Responses::new(steps.map(move |step| {
            let step = step?;
            Ok(MoveProgress {
                counts: step.total.ok_or_else(incomplete)?,
                members: step.members.into_iter().collect(),
            })
        })))
    }

    /// The redrive jobs, oldest first.
    async fn jobs(&self, qmgr: &str) -> Outcome<Vec<pb::Job>, Self> {
        let queue_manager = qmgr.to_owned();
        Ok(self.call(pb::ListJobsRequest { queue_manager }).await?.jobs)
    }

    /// Creates a redrive job, which waits to be started.
    async fn plan_job(&self, request: pb::PlanJobRequest) -> Outcome<pb::Job, Self> {
        let job = self.call(request).await?.job;
        job.ok_or_else(Self::incomplete_response)
    }

    /// Starts, pauses, cancels or undoes a redrive job.
    async fn control_job(
        &self,
        qmgr: &str,
        id: u32,
        control: pb::JobControl,
    ) -> Outcome<pb::Job, Self> {
        let request = pb::ControlJobRequest {
            queue_manager: qmgr.to_owned(),
            id,
            control: control.into(),
        };
        let job = self.call(request).await?.job;
        job.ok_or_else(Self::incomplete_response)
    }
}
