//! `ferrymq.admin.v1.Admin`: MQSC, members, dump and account. A command for a queue manager of another node is passed on.

pub mod auth;
mod backups;
pub(super) mod mqsc;

use std::pin::Pin;
use std::sync::Arc;

use ferrymq_cluster::backup::{self, BackupError};
use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_engine::{DumpItem, Failure, request};
use ferrymq_metadata::{Member, PROPOSED_TOGETHER_MAX};
use ferrymq_mqsc::Answer;
use ferrymq_objects::{AttributeValue, Definitions};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::dlq_client::DlqClient;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::audit::Actor;
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::failures::status;
use ferrymq_runtime::security::{self, AdminRequest, Operation, View};
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_runtime::text::shorten;
use ferrymq_transport::PeerInfo;
use ferrymq_types::{ObjectId, QueueManagerName, ReasonCode, Sequence, mqrccf};
use futures::Stream;
use futures::future::BoxFuture;
use tonic::metadata::{BinaryMetadataValue, MetadataMap};
use tonic::{Request, Response, Status};

use crate::commands::CommandServer;
use crate::services::dlq::{log::LogReader, reading};

/// Items that one page of a dump or of the account holds.
const PAGE: u32 = 256;

/// Bytes of an answer of another node: the longest message, and what goes with it.
const ANSWER_LENGTH_MAX: usize = ferrymq_types::MESSAGE_LENGTH_MAX as usize + 64 * 1024;

/// Metadata key of a call that a node passes on: who asked, as that node has checked.
const ASKED_BY_KEY: &str = "ferrymq-asked-by-bin";

/// Bytes of the name of who asked that go with a call; more is cut off.
const ASKED_BY_LENGTH_MAX: usize = 1024;

/// A call as it is passed on to the node that hosts the queue manager.
pub(crate) fn passed_on<T>(call: T, asked_by: &str) -> Request<T> {
    let mut request = Request::new(call);
    let name = shorten(asked_by, ASKED_BY_LENGTH_MAX);
    let name = BinaryMetadataValue::from_bytes(name.as_bytes());
    request.metadata_mut().insert_bin(ASKED_BY_KEY, name);
    request
}

/// Who asked the node that passes a call on; `None` if it does not say.
fn asked_by(metadata: &MetadataMap) -> Option<String> {
    let name = metadata.get_bin(ASKED_BY_KEY)?.to_bytes().ok()?;
    let name = shorten(core::str::from_utf8(&name).ok()?, ASKED_BY_LENGTH_MAX);
    (!name.is_empty()).then_some(name)
}

/// The admitted caller of a call that authority records can allow.
#[derive(Debug, Clone, Default)]
pub(crate) struct Operator {
    pub(crate) name: String,
    pub(crate) view: View,
}

impl Operator {
    /// As [`passed_on`], with the view.
    pub(crate) fn pass_on<T>(&self, call: T) -> Request<T> {
        self.view.pass_on(passed_on(call, &self.name))
    }
}

/// Who may call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Callers {
    /// Users and certificates with roles, on the listener of clients.
    Administrators,
    /// Other nodes, on the listener between nodes: they have checked who asked.
    Nodes,
}

/// The service of one listener.
#[derive(Debug, Clone)]
pub struct AdminService {
    pub server: Arc<CommandServer>,
    callers: Callers,
}

/// A command goes to the queue manager here, or to its node.
pub enum Place {
    Here(LocalQueueManager),
    There(Box<Member>),
}

impl security::Placement for AdminService {
    fn elsewhere(&self, queue_manager: &str) -> Result<Option<Member>, Status> {
        Ok(match self.place(queue_manager)? {
            Place::Here(_) => None,
            Place::There(member) => Some(*member),
        })
    }

    fn connect<'a>(
        &'a self,
        member: &'a Member,
    ) -> BoxFuture<'a, Result<tonic::transport::Channel, Status>> {
        Box::pin(self.channel_to(member))
    }
}

impl AdminService {
    pub fn new(server: Arc<CommandServer>, callers: Callers) -> Self {
        Self { server, callers }
    }

    /// Whether this is the listener between nodes.
    pub(crate) fn is_for_nodes(&self) -> bool {
        self.callers == Callers::Nodes
    }

    /// Authorises a request by role, and audits it. Returns the name of the caller, or of the user whose call a node forwards.
    pub fn admit<T: AdminRequest>(&self, request: &Request<T>) -> Result<String, Status> {
        let operation = request.get_ref().operation().by_role_only();
        Ok(self.authorize(request, operation)?.0.name().to_owned())
    }

    /// As [`Self::admit`], for a service that keeps the call within the caller's view, so that authority records can allow it.
    pub(crate) fn admit_operator<T: AdminRequest>(
        &self,
        request: &Request<T>,
    ) -> Result<Operator, Status> {
        let (actor, view) = self.authorize(request, request.get_ref().operation())?;
        let name = actor.name().to_owned();
        Ok(Operator { name, view })
    }

    fn authorize<T>(
        &self,
        request: &Request<T>,
        operation: Operation,
    ) -> Result<(Actor, View), Status> {
        let authorized = match self.callers {
            Callers::Administrators => {
                security::authorize_operation(self.server.security(), request, operation)
            }
            Callers::Nodes => {
                let peer = request.extensions().get::<PeerInfo>();
                let (security, metadata) = (self.server.security(), request.metadata());
                security::authorize_forwarded(security, peer, asked_by(metadata), &operation)
                    .and_then(|it| Ok((it, View::of_forwarded(security, metadata, &operation)?)))
            }
        };
        authorized.map_err(|error| error.to_status())
    }

    /// Runs commands to their end, though whoever asked may be gone before: one that is broken off would leave the queue closed that it
    /// closed for a change.
    pub(super) async fn to_the_end<T: Send + 'static>(
        &self,
        commands: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, Status> {
        let running = self.server.host().tasks().spawn(commands);
        running.await.map_err(|e| Status::internal(e.to_string()))
    }

    /// As [`Self::place`], and fills in an empty name, which another node would take for its own queue manager. During a failover it
    /// waits for the next active replica.
    pub async fn route(&self, name: &mut String) -> Result<Place, Status> {
        let host = self.server.host();
        let Some(resolved) = host.resolve_name(name) else {
            return self.place(name);
        };
        *name = resolved.to_string();
        if host.is_replicated(&resolved)
            && let Some(leader) =
                Box::pin(self.server.replication().wait_for_active(&resolved)).await
            && self.callers == Callers::Administrators
            && let Some(member) = host.metadata().nodes().into_iter().find(|m| m.id == leader)
        {
            return Ok(Place::There(Box::new(member)));
        }
        self.place(name)
    }

    /// Where a queue manager is.
    pub(crate) fn place(&self, name: &str) -> Result<Place, Status> {
        if let Ok(handle) = self.server.replication().queue_manager(name)
            && let Some(local) = self.server.queue_managers().local(handle.name())
        {
            return Ok(Place::Here(local));
        }
        let unknown = || {
            let mut error = unknown_queue_manager(name);
            if name.is_empty() {
                error.text = self.server.host().name_needed();
            }
            error.to_status()
        };
        let name = QueueManagerName::new(name).map_err(|_| unknown())?;
        if self.server.host().is_replicated(&name) {
            return self.active_replica(&name);
        }
        let definitions = self.server.host().metadata().definitions();
        let host = definitions
            .queue_managers
            .get(&name)
            .ok_or_else(unknown)?
            .node;
        let nodes = self.server.host().metadata().nodes().into_iter();
        let mut others = nodes.filter(|n| n.id != self.server.host().config().node_id());
        // The host of a queue manager that is starting up here is this node: not there yet. Another may have left the cluster.
        let member = others.find(|n| n.id == host).ok_or_else(|| {
            let name = Some(name.to_string());
            CallError::new(ReasonCode::Q_MGR_NOT_AVAILABLE, None, name).to_status()
        })?;
        Ok(Place::There(Box::new(member)))
    }

    /// A call is forwarded only once: during a failover, two nodes may each take the other for the active one.
    fn active_replica(&self, name: &QueueManagerName) -> Result<Place, Status> {
        let host = self.server.host();
        let status = self.server.replication().status(name).unwrap_or_default();
        let may_forward = status.quorum && self.callers == Callers::Administrators;
        let active = status
            .active
            .filter(|active| may_forward && *active != host.config().node.name);
        let mut members = host.metadata().nodes().into_iter();
        if let Some(member) = members.find(|m| Some(&m.name) == active.as_ref()) {
            return Ok(Place::There(Box::new(member)));
        }
        let reason = ReasonCode::Q_MGR_NOT_AVAILABLE;
        let error = self
            .server
            .replication()
            .not_active(name)
            .filter(|error| error.reason == reason || host.is_removed());
        Err(error
            .unwrap_or_else(|| CallError::new(reason, None, Some(name.to_string())))
            .to_status())
    }

    /// A client to the same service of another node.
    async fn other(
        &self,
        member: &Member,
    ) -> Result<pb::admin_client::AdminClient<tonic::transport::Channel>, Status> {
        let channel = self.channel_to(member).await?;
        Ok(
            pb::admin_client::AdminClient::new(channel)
                .max_decoding_message_size(ANSWER_LENGTH_MAX),
        )
    }

    pub(crate) async fn channel_to(
        &self,
        member: &Member,
    ) -> Result<tonic::transport::Channel, Status> {
        use ferrymq_metadata::PeerNetwork as _;
        let channel = self.server.host().network().connect(member).await;
        channel.map_err(|error| unreachable_node(member, &error))
    }

    /// Forwards a call that changes nothing. The console makes several for each queue manager, so they share a connection.
    pub(crate) async fn read_from<T, F: Future<Output = Result<T, Status>>>(
        &self,
        member: &Member,
        call: impl Fn(tonic::transport::Channel) -> F,
    ) -> Result<T, Status> {
        let shared = self.server.host().network().shared_connection(member).await;
        let shared = shared.map_err(|error| unreachable_node(member, &error))?;
        match Box::pin(call(shared)).await {
            // Only a status that the connection caused has a source.
            Err(status) if std::error::Error::source(&status).is_some() => {}
            answer => return answer,
        }
        Box::pin(call(self.channel_to(member).await?)).await
    }

    /// A client to what is for dead messages on another node.
    pub(crate) async fn dlq_of(
        &self,
        member: &Member,
    ) -> Result<DlqClient<tonic::transport::Channel>, Status> {
        let channel = self.channel_to(member).await?;
        Ok(dlq_client(channel))
    }
}

pub(crate) fn dlq_client(
    channel: tonic::transport::Channel,
) -> DlqClient<tonic::transport::Channel> {
    DlqClient::new(channel).max_decoding_message_size(ANSWER_LENGTH_MAX)
}

fn unreachable_node(member: &Member, error: &impl std::fmt::Display) -> Status {
    let text = format!(
        "node {} hosts it and cannot be reached: {error}",
        member.name
    );
    call_error_with(ReasonCode::Q_MGR_NOT_AVAILABLE, text).to_status()
}

/// The single-copy queue managers of a node.
pub(crate) fn hosted(definitions: &Definitions, node: u64) -> Vec<String> {
    let managers = definitions.queue_managers.values();
    let managers = managers.filter(|q| q.node == node && !q.attributes.is_replicated());
    managers.map(|q| q.attributes.name.to_string()).collect()
}

type DumpStream = Pin<Box<dyn Stream<Item = Result<pb::DumpResponse, Status>> + Send>>;
type ExportStream =
    Pin<Box<dyn Stream<Item = Result<pb::ExportDefinitionsResponse, Status>> + Send>>;

/// Lines of an export in one message.
const LINES_MAX: usize = 10_000;

type AccountStream = Pin<Box<dyn Stream<Item = Result<pb::ListAccountResponse, Status>> + Send>>;

#[apply(grpc_service)]
impl pb::admin_server::Admin for AdminService {
    type DumpStream = DumpStream;
    type ListAccountStream = AccountStream;
    type ExportDefinitionsStream = ExportStream;

    async fn run_mqsc(
        &self,
        request: Request<pb::RunMqscRequest>,
    ) -> Result<Response<pb::RunMqscResponse>, Status> {
        self.run_one(request).await.map(Response::new)
    }

    async fn run_mqsc_commands(
        &self,
        request: Request<pb::RunMqscCommandsRequest>,
    ) -> Result<Response<pb::RunMqscCommandsResponse>, Status> {
        if request.get_ref().commands.len() > PROPOSED_TOGETHER_MAX {
            return Err(Status::invalid_argument("too many commands in one request"));
        }
        let answers = self.run_several(request).await?;
        Ok(Response::new(pb::RunMqscCommandsResponse { answers }))
    }

    async fn export_definitions(
        &self,
        request: Request<pb::ExportDefinitionsRequest>,
    ) -> Result<Response<Self::ExportDefinitionsStream>, Status> {
        self.admit(&request)?;
        let mut request = request.into_inner();
        match self.route(&mut request.queue_manager).await? {
            Place::Here(local) => {
                // Before the definitions are read: they are at least as new.
                let seen = self.server.queue_managers().served();
                let objects = local.handle.objects();
                let lines = tokio::task::spawn_blocking(move || {
                    ferrymq_scripts::export_for(&objects, &request.for_commands)
                });
                let lines = lines.await.map_err(|e| Status::internal(e.to_string()))?;
                let parts =
                    futures::stream::unfold(lines.into_iter(), move |mut lines| async move {
                        let response = pb::ExportDefinitionsResponse {
                            lines: lines.by_ref().take(LINES_MAX).collect(),
                            seen,
                        };
                        (!response.lines.is_empty()).then_some((Ok(response), lines))
                    });
                Ok(Response::new(Box::pin(parts)))
            }
            Place::There(member) => {
                let mut other = self.other(&member).await?;
                let stream = other.export_definitions(request).await?.into_inner();
                Ok(Response::new(Box::pin(stream)))
            }
        }
    }

    async fn get_autoconfig(
        &self,
        request: Request<pb::GetAutoconfigRequest>,
    ) -> Result<Response<pb::GetAutoconfigResponse>, Status> {
        self.admit(&request)?;
        let mut request = request.into_inner();
        let name = match self.route(&mut request.queue_manager).await? {
            Place::Here(local) => Some(local.handle.name().clone()),
            Place::There(member) => {
                let name = self.server.host().resolve_name(&request.queue_manager);
                let answer = self.other(&member).await?.get_autoconfig(request).await?;
                if !answer.get_ref().scripts.is_empty() {
                    return Ok(answer);
                }
                // This node may have run its scripts before or across a failover.
                name
            }
        };
        let scripts = name.iter().flat_map(|it| self.server.autoconfig(it));
        let scripts = scripts.map(|script| pb::ConfiguredScript {
            path: script.path.display().to_string(),
            commands: script.commands,
            failed: script.failed,
            failures: script
                .failures
                .into_iter()
                .map(|failed| pb::FailedCommand {
                    line: failed.line,
                    command: failed.command,
                    answer: failed.answer,
                })
                .collect(),
            unreadable: script.unreadable.unwrap_or_default(),
        });
        let scripts = scripts.collect();
        Ok(Response::new(pb::GetAutoconfigResponse { scripts }))
    }

    async fn list_members(
        &self,
        request: Request<pb::ListMembersRequest>,
    ) -> Result<Response<pb::ListMembersResponse>, Status> {
        self.admit(&request)?;
        let status = self.server.host().metadata().members().await;
        let is_alone = status.members.len() < 2;
        let sites = self.server.host().metadata().sites();
        let members = status.members.into_iter().map(|m| {
            let role = match (m.reachable || m.member.id == status.node, m.leader, m.voter) {
                (false, ..) => "unreachable",
                (true, true, _) => "leader",
                (true, false, true) => "follower",
                (true, false, false) => "learner",
            };
            pb::Member {
                queue_managers: super::replication::running_on(
                    self.server.replication(),
                    &m.member,
                ),
                id: m.member.id,
                site: sites
                    .of(m.member.id)
                    .filter(|_| sites.are_several())
                    .unwrap_or_default()
                    .to_owned(),
                excluded: sites.is_excluded(m.member.id),
                name: m.member.name,
                peer_address: m.member.address,
                role: role.to_owned(),
                matched_index: m.matched_index.unwrap_or(0),
                voter: m.voter,
                applied_index: m.applied_index.unwrap_or(0),
                problem: m.problem.unwrap_or_default(),
            }
        });
        Ok(Response::new(pb::ListMembersResponse {
            members: members.collect(),
            node_id: status.node,
            term: status.term,
            applied_index: status.applied_index.unwrap_or(0),
            committed_index: status.committed_index.unwrap_or(0),
            // A node that is alone is a majority, and hears nobody who could say so.
            quorum: status.has_quorum || is_alone,
            removed: status.removed,
        }))
    }

    async fn dump(
        &self,
        request: Request<pb::DumpRequest>,
    ) -> Result<Response<Self::DumpStream>, Status> {
        let who = self.admit(&request)?;
        let mut request = request.into_inner();
        match self.route(&mut request.queue_manager).await? {
            Place::Here(local) => {
                let state = DumpState {
                    connection: local.handle.connect(),
                    page: Vec::new().into_iter(),
                    after: None,
                    queue: request.queue,
                };
                Ok(Response::new(Box::pin(futures::stream::try_unfold(
                    state,
                    DumpState::next,
                ))))
            }
            Place::There(member) => {
                let stream = self
                    .other(&member)
                    .await?
                    .dump(passed_on(request, &who))
                    .await?
                    .into_inner();
                Ok(Response::new(Box::pin(stream)))
            }
        }
    }

    async fn list_account(
        &self,
        request: Request<pb::ListAccountRequest>,
    ) -> Result<Response<Self::ListAccountStream>, Status> {
        let who = self.admit_operator(&request)?;
        let mut request = request.into_inner();
        match self.route(&mut request.queue_manager).await? {
            Place::Here(local) => {
                let state = LogReader::new(local.handle.connect(), request, who.view);
                Ok(Response::new(Box::pin(futures::stream::try_unfold(
                    state,
                    LogReader::next,
                ))))
            }
            Place::There(member) => {
                let stream = self
                    .other(&member)
                    .await?
                    .list_account(who.view.pass_on(Request::new(request)))
                    .await?
                    .into_inner();
                Ok(Response::new(Box::pin(stream)))
            }
        }
    }

    async fn create_backup(
        &self,
        request: Request<pb::CreateBackupRequest>,
    ) -> Result<Response<pb::CreateBackupResponse>, Status> {
        let who = self.admit(&request)?;
        let directory = request.into_inner().directory;
        tracing::info!(id = "FMQ9060I", who, directory, "backup started");
        let manifest = backup::create(self.server.replication(), directory.into())
            .await
            .map_err(|error| backup_refused(&error))?;
        let stores = manifest.stores.iter().map(backups::store);
        Ok(Response::new(pb::CreateBackupResponse {
            stores: stores.collect(),
            files: manifest.files.len() as u64,
            bytes: manifest.bytes(),
        }))
    }

    async fn list_backups(
        &self,
        request: Request<pb::ListBackupsRequest>,
    ) -> Result<Response<pb::ListBackupsResponse>, Status> {
        self.admit(&request)?;
        let directory = request.into_inner().directory;
        let listed = tokio::task::spawn_blocking(move || backups::list(directory.into())).await;
        let listed = listed.map_err(|error| Status::internal(error.to_string()))?;
        listed
            .map(Response::new)
            .map_err(|error| backup_refused(&error))
    }

    async fn describe_backup(
        &self,
        request: Request<pb::DescribeBackupRequest>,
    ) -> Result<Response<pb::DescribeBackupResponse>, Status> {
        self.admit(&request)?;
        let directory = std::path::PathBuf::from(request.into_inner().directory);
        let read = tokio::task::spawn_blocking(move || {
            backup::Manifest::read(&directory)?;
            backup::Freshness::read(&directory)
        });
        let read = read
            .await
            .map_err(|error| Status::internal(error.to_string()))?;
        let copies = read.map_err(|error| backup_refused(&error))?;
        let copies = copies.into_iter().map(backups::freshness);
        Ok(Response::new(pb::DescribeBackupResponse {
            copies: copies.collect(),
        }))
    }
}

/// 2058 for an administrative call, which can reach every queue manager of the cluster.
pub(super) fn unknown_queue_manager(name: &str) -> CallError {
    let mut error = CallError::new(ReasonCode::Q_MGR_NAME_ERROR, None, None);
    if let Ok(name) = QueueManagerName::new(name) {
        error.text = format!(
            "the cluster has no queue manager {name}; `ferrymq status` lists its queue managers"
        );
    }
    error
}

/// Why there is no backup, for its caller.
fn backup_refused(error: &BackupError) -> Status {
    let reason = match error {
        BackupError::Store(error) => error.reason(),
        BackupError::Target { .. }
        | BackupError::NoBackup(_)
        | BackupError::Manifest { .. }
        | BackupError::Damaged(_)
        | BackupError::OneOfSeveral { .. }
        | BackupError::Check(_) => mqrccf::COMMAND_FAILED,
    };
    call_error_with(reason, error.to_string()).to_status()
}

pub(super) fn run_response(answer: Answer) -> pb::RunMqscResponse {
    let objects = answer
        .objects
        .into_iter()
        .map(|object| pb::DisplayedObject {
            heading: object.heading,
            attributes: object.pairs.into_iter().map(attribute).collect(),
        });
    pb::RunMqscResponse {
        objects: objects.collect(),
        lines: answer.lines,
        seen: answer.seen,
        completion_code: if answer.reason == ReasonCode::NONE {
            0
        } else {
            2
        },
        reason: answer.reason.get(),
        syntax_error: answer.syntax_error,
    }
}

fn attribute((keyword, value): (String, Option<AttributeValue>)) -> pb::Attribute {
    let number = matches!(value, Some(AttributeValue::Number(_)));
    let value = value.map(|value| match value {
        AttributeValue::Number(n) => n.to_string(),
        AttributeValue::Text(t) | AttributeValue::Word(t) => t,
        AttributeValue::List(items) => ferrymq_mqsc::list_text(&items),
        AttributeValue::Flag(on) => if on { "YES" } else { "NO" }.to_owned(),
    });
    pb::Attribute {
        keyword,
        value,
        number,
    }
}

struct DumpState {
    connection: Connection,
    page: std::vec::IntoIter<DumpItem>,
    after: Option<(ObjectId, Sequence)>,
    /// Empty for all.
    queue: String,
}

impl DumpState {
    async fn next(mut self) -> Result<Option<(pb::DumpResponse, Self)>, Status> {
        let name = self.connection.queue_manager().name().clone();
        let fail = |failure| *status(failure, &name);
        loop {
            let item = match self.page.next() {
                Some(item) => item,
                None => {
                    let ask = request::Dump {
                        after: self.after,
                        limit: PAGE,
                    };
                    let page = self.connection.ask(ask).await.map_err(fail)?;
                    self.page = page.into_iter();
                    match self.page.next() {
                        Some(item) => item,
                        None => return Ok(None),
                    }
                }
            };
            self.after = Some((item.queue.0, item.sequence));
            let id = item.queue.0;
            if !(self.queue.is_empty()
                || ferrymq_types::QueueName::are_same(item.queue.1.as_str(), &self.queue))
            {
                self.after = Some((id, Sequence::new(u64::MAX)));
                continue;
            }
            // Whoever took one between the page and the read has it.
            if let Some(response) = whole(&self.connection, item).await.map_err(fail)? {
                return Ok(Some((response, self)));
            }
        }
    }
}

/// A message that the engine has named, with all its bytes; `None` if it has left its queue.
pub(crate) async fn whole(
    connection: &Connection,
    item: DumpItem,
) -> Result<Option<pb::DumpResponse>, Failure> {
    let Some(message) = reading::load(connection, &item).await? else {
        return Ok(None);
    };
    Ok(Some(pb::DumpResponse {
        queue: item.queue.1.to_string(),
        position: item.sequence.get(),
        message: Some(reading::to_wire(connection, &message, &item)),
        held: item.held,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forwarded_call_names_its_user() {
        let call = passed_on((), "CN=M\u{fc}ller,\nO=FerryMQ");
        assert_eq!(
            asked_by(call.metadata()).unwrap(),
            "CN=M\u{fc}ller,O=FerryMQ"
        );
        assert_eq!(asked_by(&MetadataMap::new()), None);
        let mut damaged = MetadataMap::new();
        damaged.insert_bin(ASKED_BY_KEY, BinaryMetadataValue::from_bytes(&[0xff]));
        assert_eq!(asked_by(&damaged), None);
    }
}
