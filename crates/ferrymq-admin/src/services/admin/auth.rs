//! `ferrymq.admin.v1.Auth`: users, access decisions and the audit log.

use ferrymq_engine::request;
use ferrymq_metadata::Member;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::auth_client::AuthClient;
use ferrymq_runtime::audit::{Entry, Snapshot};
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::failures::status;
use ferrymq_runtime::security::{self, users};
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_types::ReasonCode;
use prost::Message as _;
use tonic::{Request, Response, Status};

use crate::services::admin::{AdminService, Place, passed_on};

const PAGE_ENTRIES_MAX: usize = 500;
/// Well below the 4 MiB that gRPC libraries accept by default.
const PAGE_BYTES_MAX: usize = 1 << 20;

/// The service of one listener.
#[derive(Debug, Clone)]
pub struct AuthService(pub AdminService);

impl AuthService {
    async fn client(
        &self,
        member: &Member,
    ) -> Result<AuthClient<tonic::transport::Channel>, Status> {
        self.0.channel_to(member).await.map(AuthClient::new)
    }

    /// The node whose audit log is meant, unless it is this one.
    fn other_node(&self, queue_manager: &str) -> Result<Option<Box<Member>>, Status> {
        if queue_manager.is_empty() {
            return Ok(None);
        }
        Ok(match self.0.place(queue_manager)? {
            Place::Here(_) => None,
            Place::There(member) => Some(member),
        })
    }

    async fn read_audit<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Snapshot) -> std::io::Result<T> + Send + 'static,
    ) -> Result<T, Status> {
        let log = self.0.server.security().audit().snapshot();
        let result = tokio::task::spawn_blocking(move || read(&log)).await;
        result
            .map_err(std::io::Error::other)
            .flatten()
            .map_err(|cause| {
                let text = format!("cannot read the audit log: {cause}");
                call_error_with(ReasonCode::RESOURCE_PROBLEM, text).to_status()
            })
    }

    async fn store(
        &self,
        change: pb::UpdateUserRequest,
        mode: users::Mode,
    ) -> Result<pb::User, Status> {
        Box::pin(users::store(self.0.server.security(), change, mode))
            .await
            .map_err(|error| error.to_status())
    }
}

#[apply(grpc_service)]
impl pb::auth_server::Auth for AuthService {
    async fn who_am_i(
        &self,
        request: Request<pb::WhoAmIRequest>,
    ) -> Result<Response<pb::WhoAmIResponse>, Status> {
        let name = self.0.admit(&request)?;
        let (principal, _) = security::identify(self.0.server.security(), &request)
            .map_err(|error| error.to_status())?;
        Ok(Response::new(pb::WhoAmIResponse {
            name,
            roles: principal.role_names(),
            mechanism: principal.mechanism.as_str().to_owned(),
        }))
    }

    async fn list_users(
        &self,
        request: Request<pb::ListUsersRequest>,
    ) -> Result<Response<pb::ListUsersResponse>, Status> {
        self.0.admit(&request)?;
        let accounts = self.0.server.host().metadata().users();
        let users = accounts
            .iter()
            .map(|(name, account)| users::describe(name, account))
            .collect();
        Ok(Response::new(pb::ListUsersResponse { users }))
    }

    async fn add_user(
        &self,
        request: Request<pb::AddUserRequest>,
    ) -> Result<Response<pb::AddUserResponse>, Status> {
        self.0.admit(&request)?;
        let request = request.into_inner();
        let change = pb::UpdateUserRequest {
            name: request.name,
            password: request.password,
            grant_roles: request.roles,
            add_groups: request.groups,
            ..pb::UpdateUserRequest::default()
        };
        let user = Some(self.store(change, users::Mode::Add).await?);
        Ok(Response::new(pb::AddUserResponse { user }))
    }

    async fn update_user(
        &self,
        request: Request<pb::UpdateUserRequest>,
    ) -> Result<Response<pb::UpdateUserResponse>, Status> {
        self.0.admit(&request)?;
        let user = Some(
            self.store(request.into_inner(), users::Mode::Update)
                .await?,
        );
        Ok(Response::new(pb::UpdateUserResponse { user }))
    }

    async fn remove_user(
        &self,
        request: Request<pb::RemoveUserRequest>,
    ) -> Result<Response<pb::RemoveUserResponse>, Status> {
        self.0.admit(&request)?;
        users::remove(self.0.server.security(), &request.get_ref().name)
            .await
            .map_err(|error| error.to_status())?;
        Ok(Response::new(pb::RemoveUserResponse {}))
    }

    async fn explain_access(
        &self,
        request: Request<pb::ExplainAccessRequest>,
    ) -> Result<Response<pb::ExplainAccessResponse>, Status> {
        let who = self.0.admit(&request)?;
        let mut request = request.into_inner();
        match self.0.route(&mut request.queue_manager).await? {
            Place::Here(local) => {
                let reply = local.handle.connect().ask(request::DynamicQueues).await;
                let fail = |failure| *status(failure, local.handle.name());
                let dynamic = reply.map_err(fail)?;
                security::explain(
                    self.0.server.security(),
                    &local.handle,
                    &|name| local.channels.is_stopped(name),
                    &dynamic.into_keys().collect(),
                    &request,
                )
                .map(Response::new)
                .map_err(|error| error.to_status())
            }
            Place::There(member) => {
                self.client(&member)
                    .await?
                    .explain_access(passed_on(request, &who))
                    .await
            }
        }
    }

    async fn list_audit(
        &self,
        request: Request<pb::ListAuditRequest>,
    ) -> Result<Response<pb::ListAuditResponse>, Status> {
        let who = self.0.admit(&request)?;
        let request = request.into_inner();
        if let Some(member) = self.other_node(&request.queue_manager)? {
            return self
                .client(&member)
                .await?
                .list_audit(passed_on(request, &who))
                .await;
        }
        let entries = self.read_audit(move |log| page(log, &request)).await?;
        Ok(Response::new(pb::ListAuditResponse {
            entries,
            node: self.0.server.host().config().node.name.clone(),
        }))
    }

    async fn verify_audit(
        &self,
        request: Request<pb::VerifyAuditRequest>,
    ) -> Result<Response<pb::VerifyAuditResponse>, Status> {
        let who = self.0.admit(&request)?;
        let request = request.into_inner();
        if let Some(member) = self.other_node(&request.queue_manager)? {
            return self
                .client(&member)
                .await?
                .verify_audit(passed_on(request, &who))
                .await;
        }
        let verification = self.read_audit(|log| Ok(log.verify())).await?;
        Ok(Response::new(pb::VerifyAuditResponse {
            problem: verification.problem.unwrap_or_default(),
            entries: verification.entries,
            last_sequence: verification.last_sequence,
            last_hash: verification.last_hash,
            node: self.0.server.host().config().node.name.clone(),
        }))
    }
}

fn page(log: &Snapshot, request: &pb::ListAuditRequest) -> std::io::Result<Vec<pb::AuditEntry>> {
    let end = if request.before == 0 {
        u64::MAX
    } else {
        request.before
    };
    let limit = match request.limit {
        0 => PAGE_ENTRIES_MAX,
        limit => PAGE_ENTRIES_MAX.min(limit as usize),
    };
    let (mut entries, mut bytes) = (Vec::new(), 0);
    log.read(
        &(request.after.saturating_add(1)..end),
        request.newest_first,
        |entry| {
            if is_wanted(&entry, request) {
                let entry = to_wire(entry);
                bytes += entry.encoded_len();
                entries.push(entry);
            }
            entries.len() < limit && bytes < PAGE_BYTES_MAX
        },
    )?;
    Ok(entries)
}

fn is_wanted(entry: &Entry, request: &pb::ListAuditRequest) -> bool {
    let searched = [&entry.action, &entry.object, &entry.detail, &entry.result];
    entry.time_ms >= request.since_ms
        && (request.user.is_empty() || entry.user == request.user)
        && searched.iter().any(|text| text.contains(&request.contains))
}

fn to_wire(entry: Entry) -> pb::AuditEntry {
    pb::AuditEntry {
        sequence: entry.sequence,
        time_ms: entry.time_ms,
        user: entry.user,
        address: entry.address,
        interface: entry.interface,
        action: entry.action,
        queue_manager: entry.qmgr,
        object: entry.object,
        detail: entry.detail,
        result: entry.result,
        hash: entry.hash,
    }
}
