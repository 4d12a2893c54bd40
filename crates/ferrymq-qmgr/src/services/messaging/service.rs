//! The RPCs of `ferrymq.v1.Messaging`.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrymq_engine::{
    Browse, BrowseStep, ClientReply, ClientRequest, ObjectName, Reply, Request as Ask,
};
use ferrymq_mqsc::ConnectionStatus;
use ferrymq_objects::Authority;
use ferrymq_proto::status::CallError;
use ferrymq_proto::v1;
use ferrymq_transport::PeerInfo;
use ferrymq_types::{QueueName, ReasonCode, UnitOfWorkId, UnitOfWorkOutcome};
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use tonic::{Request, Response, Status, Streaming};

use super::routes::describe;
use super::unary_get::{self, Deadline};
use super::unit_ids::{UnscopedIds, with_client_id};
use super::{
    Caller, QUEUE_MANAGER_KEY, ReceiveLimit, channel_table, failed, matching, put_response,
    queue_name, selector, unexpected, unit_of_work_id, validation,
};
use crate::conversion::Reading;
use crate::engine_thread::handle::QueueManagerHandle;
use crate::replication::Replication;
use crate::security::{self, Client, Security};
use crate::services::properties::property_option;
use crate::services::{discovery, session, status};

/// How long a session that has not named its queue manager, and so is not admitted yet, may take to send its first frame.
const FIRST_FRAME_DEADLINE: Duration = Duration::from_secs(60);

type Responses<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// The service of one listener.
#[derive(Debug, Clone)]
pub(crate) struct MessagingService {
    security: Arc<Security>,
    replication: Arc<Replication>,
    unscoped_ids: Arc<UnscopedIds>,
}

/// The queue manager that the metadata names; empty if none.
fn named_in_metadata<T>(request: &Request<T>) -> &str {
    // A value that is not text names no queue manager that exists.
    request
        .metadata()
        .get(QUEUE_MANAGER_KEY)
        .map_or("", |name| name.to_str().unwrap_or("?"))
}

impl MessagingService {
    pub(crate) fn new(security: Arc<Security>, replication: Arc<Replication>) -> Self {
        Self {
            security,
            replication,
            unscoped_ids: Arc::default(),
        }
    }

    /// Finds the queue manager that the metadata and the request's `field` name, and admits the client to it.
    fn admit<T>(
        &self,
        request: &Request<T>,
        field: &str,
    ) -> Result<(QueueManagerHandle, Client), Status> {
        let name = match named_in_metadata(request) {
            "" => field.trim_end_matches(' '),
            name => name,
        };
        let handle = self
            .replication
            .queue_manager(name)
            .map_err(|error| match error.reason {
                ReasonCode::Q_MGR_NAME_ERROR => validation::not_hosted(name).to_status(),
                _ => error.to_status(),
            })?;
        let client = security::authorize_client(&self.security, &handle, request)
            .map_err(|e| e.to_status())?;
        validation::queue_manager(field, handle.name()).map_err(|e| e.to_status())?;
        Ok((handle, client))
    }

    /// Admits the client and connects it to its queue manager.
    async fn connect<T: Sync>(&self, request: &Request<T>, field: &str) -> Result<Caller, Status> {
        let (handle, client) = self.admit(request, field)?;
        let receive = ReceiveLimit::of(request).map_err(|e| e.to_status())?;
        let connection = handle.connect();
        let unit_ids = self
            .unscoped_ids
            .scope(&connection, &client.asker.user.name)
            .await;
        let unit_ids = unit_ids.map_err(|failure| *status(failure, handle.name()))?;
        connection.introduce_once(&client.asker.application);
        Ok(Caller {
            connection,
            client,
            receive,
            unit_ids,
        })
    }

    async fn start_session(
        &self,
        request: &Request<()>,
        first: Option<v1::SessionRequest>,
        rest: Streaming<v1::SessionRequest>,
    ) -> Result<Responses<v1::SessionResponse>, Status> {
        let strict_commit = validation::flag(request.metadata(), "ferrymq-strict-commit")
            .map_err(|e| e.to_status())?
            == Some(true);
        let named = first.as_ref().map_or("", validation::first_queue_manager);
        let caller = self.connect(request, named).await?;
        caller
            .connection
            .introduce(&caller.client.asker.application);
        caller.connection.run_as(&caller.client.asker.user).await;
        let peer = request.extensions().get::<PeerInfo>();
        let listed = caller.connection.queue_manager().sessions().list(
            ConnectionStatus {
                id: caller.connection.id().0,
                application: caller.client.asker.application.clone(),
                user: caller.client.asker.user.name.clone(),
                channel: caller.client.channel().cloned(),
                address: peer.map(|p| p.address.ip().to_string()).unwrap_or_default(),
            },
            peer.cloned(),
        );
        let requests = stream::iter(first.map(Ok)).chain(rest).boxed();
        Ok(listed.until_stopped(|listed| {
            session::run(
                self.replication.queue_managers().clone(),
                caller,
                listed,
                requests,
                strict_commit,
            )
        }))
    }
}

/// Asks the engine about the caller's unit of work `id`.
async fn outcome(
    caller: &Caller,
    id: &[u8],
    request: impl FnOnce(UnitOfWorkId) -> ClientRequest,
) -> Result<v1::GetUnitOfWorkResponse, Status> {
    let name = caller.connection.queue_manager().name();
    let fail = |failure| *status(failure, name);
    let id = validation::required_unit(id, name).map_err(|e| e.to_status())?;
    let request = Ask::Client(request(caller.unit_ids.engine_id(id)));
    let (row, open) = match caller.connection.ask(request).await.map_err(fail)? {
        Reply::UnitOfWork(row) => (row, false),
        Reply::Client(ClientReply::Open) => (None, true),
        _ => return Err(fail(unexpected())),
    };
    let state = match row.as_ref().map(|row| row.outcome) {
        Some(UnitOfWorkOutcome::Committed) => v1::UnitOfWorkState::Committed,
        Some(UnitOfWorkOutcome::BackedOut) => v1::UnitOfWorkState::BackedOut,
        None => v1::UnitOfWorkState::Unknown,
    };
    let message_id = row
        .and_then(|row| row.message_id)
        .map(|id| Bytes::copy_from_slice(id.as_bytes()))
        .unwrap_or_default();

    Ok(v1::GetUnitOfWorkResponse {
        state: state.into(),
        message_id,
        open,
    })
}

#[tonic::async_trait]
impl v1::messaging_server::Messaging for MessagingService {
    type BrowseStream = Responses<v1::BrowseResponse>;
    type SessionStream = Responses<v1::SessionResponse>;

    async fn handshake(
        &self,
        request: Request<v1::HandshakeRequest>,
    ) -> Result<Response<v1::HandshakeResponse>, Status> {
        let (handle, client) = self.admit(&request, &request.get_ref().queue_manager)?;
        if !self.replication.host().serves() {
            return Err(*status(ReasonCode::Q_MGR_QUIESCING.into(), handle.name()));
        }
        let objects = handle.objects();
        let channel_max = client.message_length_max.unwrap_or(u32::MAX);
        Ok(Response::new(v1::HandshakeResponse {
            queue_manager: handle.name().to_string(),
            queue_manager_id: objects.attributes.id.to_string(),
            user: client.asker.user.name.clone(),
            max_message_length: objects.attributes.max_message_length.min(channel_max),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            location: discovery::location(&self.replication, handle.name()),
        }))
    }

    async fn get_channel_table(
        &self,
        request: Request<v1::GetChannelTableRequest>,
    ) -> Result<Response<v1::GetChannelTableResponse>, Status> {
        if !security::has_role(&self.security, &request) {
            let field = &request.get_ref().queue_manager;
            let mut admitted = self.admit(&request, field);
            let hosted = &self.replication.host().config().node.qmgrs;
            if field.is_empty() && named_in_metadata(&request).is_empty() && hosted.len() > 1 {
                for name in hosted {
                    admitted = admitted.or_else(|_| self.admit(&request, name));
                }
            }
            admitted?;
        }
        let json = channel_table::json(&self.replication);
        Ok(Response::new(v1::GetChannelTableResponse { json }))
    }

    async fn put(
        &self,
        request: Request<v1::PutRequest>,
    ) -> Result<Response<v1::PutResponse>, Status> {
        let caller = self
            .connect(&request, &request.get_ref().queue_manager)
            .await?;
        let name = caller.connection.queue_manager().name();
        let request = request.into_inner();
        validation::put(&request, name).map_err(|e| e.to_status())?;
        let id = unit_of_work_id(&request.unit_of_work_id).unwrap_or_default();
        let fail = |failure| *status(with_client_id(failure, id), name);
        let ask = caller.put(request, None, None, false).map_err(fail)?;
        let reply = caller.connection.ask(ask).await.map_err(fail)?;
        Ok(Response::new(put_response(reply).map_err(fail)?))
    }

    async fn get(
        &self,
        request: Request<v1::GetRequest>,
    ) -> Result<Response<v1::GetResponse>, Status> {
        let deadline = Deadline::of(request.metadata());
        let mut caller = self
            .connect(&request, &request.get_ref().queue_manager)
            .await?;
        caller.receive = caller.receive.for_unary();
        let response = unary_get::get(
            self.replication.host().tasks(),
            &caller,
            request.get_ref(),
            deadline,
        )
        .await?;
        Ok(Response::new(response))
    }

    async fn browse(
        &self,
        request: Request<v1::BrowseRequest>,
    ) -> Result<Response<Self::BrowseStream>, Status> {
        let mut caller = self
            .connect(&request, &request.get_ref().queue_manager)
            .await?;
        // A response that the client refuses loses nothing here.
        caller.receive = ReceiveLimit::UNLIMITED;
        let handle = caller.connection.queue_manager().clone();
        validation::browse(request.get_ref(), handle.name()).map_err(|e| e.to_status())?;
        let request = request.into_inner();
        let fail = |failure| *status(failure, handle.name());
        let queue = queue_name(&request.queue).map_err(fail)?;
        let matching = matching(
            &request.message_id,
            &request.correlation_id,
            &request.group_id,
            request.message_sequence_number,
        )
        .map_err(|reason| fail(failed(reason, Some(&queue))))?;
        let name = ObjectName::local(queue.clone());
        caller.may_open(&name, &[Authority::Browse]).map_err(fail)?;
        let reading = caller.reading(request.convert, request.length_max, true);
        let state = BrowseState {
            reading,
            caller,
            wait_ms: request.wait_ms,
            queue: queue.clone(),
            step: Browse {
                matching,
                selector: selector(&request.selector).map_err(fail)?,
                all_messages_available: request.all_messages_available,
                length_max: reading.length_max,
                accept_truncated: reading.accept_truncated,
                fail_if_quiescing: request.fail_if_quiescing,
                properties: property_option(request.properties)
                    .map_err(|reason| fail(failed(reason, Some(&queue))))?,
                ..Browse::of(BrowseStep::First(queue))
            },
            left: if request.limit == 0 {
                u32::MAX
            } else {
                request.limit
            },
        };
        let stream = stream::try_unfold(state, BrowseState::next).map_err(describe);
        Ok(Response::new(Box::pin(stream)))
    }

    async fn session(
        &self,
        request: Request<Streaming<v1::SessionRequest>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let (metadata, extensions, mut frames) = request.into_parts();
        let request = Request::from_parts(metadata, extensions, ());
        if !named_in_metadata(&request).is_empty()
            || self.replication.host().config().node.qmgrs.len() <= 1
        {
            return Ok(Response::new(
                self.start_session(&request, None, frames).await?,
            ));
        }
        // The first frame names the queue manager. The response headers leave now, because clients wait for them before they send it.
        let service = self.clone();
        let start = async move {
            let first = tokio::time::timeout(FIRST_FRAME_DEADLINE, frames.message()).await;
            service
                .start_session(&request, first.unwrap_or(Ok(None))?, frames)
                .await
        };
        Ok(Response::new(Box::pin(
            stream::once(start).map_err(describe).try_flatten(),
        )))
    }

    async fn get_unit_of_work(
        &self,
        request: Request<v1::GetUnitOfWorkRequest>,
    ) -> Result<Response<v1::GetUnitOfWorkResponse>, Status> {
        let asked = request.get_ref();
        let caller = self.connect(&request, &asked.queue_manager).await?;
        let inquire = |id| ClientRequest::Inquire { id };
        Ok(Response::new(
            outcome(&caller, &asked.unit_of_work_id, inquire).await?,
        ))
    }

    async fn resolve_unit_of_work(
        &self,
        request: Request<v1::ResolveUnitOfWorkRequest>,
    ) -> Result<Response<v1::ResolveUnitOfWorkResponse>, Status> {
        let asked = request.get_ref();
        let caller = self.connect(&request, &asked.queue_manager).await?;
        let handle = caller.connection.queue_manager();
        let own_id = handle.objects().attributes.id.to_string();
        if !asked.queue_manager_id.is_empty() && asked.queue_manager_id != own_id {
            let error = CallError {
                text: format!(
                    "queue_manager_id is not this queue manager's ({own_id}), so it cannot know the outcome"
                ),
                ..CallError::new(
                    ReasonCode::Q_MGR_NAME_ERROR,
                    None,
                    Some(handle.name().to_string()),
                )
            };
            return Err(error.to_status());
        }
        let age = Duration::from_millis(asked.age_ms);
        let resolve = |id| ClientRequest::Resolve { id, age };
        let found = outcome(&caller, &asked.unit_of_work_id, resolve).await?;
        Ok(Response::new(v1::ResolveUnitOfWorkResponse {
            state: found.state,
            message_id: found.message_id,
        }))
    }
}

struct BrowseState {
    caller: Caller,
    reading: Reading,
    /// How long each next message is waited for.
    wait_ms: u32,
    queue: QueueName,
    step: Browse,
    left: u32,
}

impl BrowseState {
    async fn next(mut self) -> Result<Option<(v1::BrowseResponse, Self)>, Status> {
        let Some(left) = self.left.checked_sub(1) else {
            return Ok(None);
        };
        self.left = left;
        self.step.wait_until = self.caller.wait_until(self.wait_ms, None);
        let browse = Ask::Browse(self.step.clone());
        let reply = self.caller.connection.ask(browse).await;
        let cursor = match &reply {
            Ok(Reply::Browsed(browsed)) => Some(browsed.cursor),
            Ok(_) | Err(_) => None,
        };
        let shown = self
            .caller
            .got(reply, self.reading)
            .map_err(|e| e.to_status())?;
        let (Some(v1::get_response::Result::Message(message)), Some(cursor)) =
            (shown.result, cursor)
        else {
            return Ok(None);
        };
        let response = v1::BrowseResponse {
            message: Some(message),
            position: cursor.sequence.get(),
            examined: shown.examined,
            reason: shown.reason,
            message_length: shown.message_length,
            message_token: shown.message_token,
        };
        self.step.step = BrowseStep::After(self.queue.clone(), cursor);
        Ok(Some((response, self)))
    }
}
