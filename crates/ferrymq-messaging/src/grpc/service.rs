//! The RPCs of `ferrymq.v1.Messaging`.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_cluster::replication::Replication;
use ferrymq_cluster::replication::location::location;
use ferrymq_engine::Failure;
use ferrymq_proto::status::CallError;
use ferrymq_proto::v1;
use ferrymq_runtime::failures::status;
use ferrymq_runtime::movable::Mobility;
use ferrymq_runtime::security::{self, Arrival, Security};
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_types::ReasonCode;
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use tonic::{Request, Response, Status, Streaming};

use super::deadline::Deadline;
use super::receive_limit::ReceiveLimit;
use super::routes::describe;
use super::{
    QUEUE_MANAGER_KEY, calls, channel_table, default_name, group, responses, session, validation,
};
use crate::application::{
    Admitted, Applications, Browser, Caller, OptionNames, SessionOptions, Wait,
};

/// How long a session that has not named its queue manager, and so is not admitted yet, may take to send its first frame.
const FIRST_FRAME_DEADLINE: Duration = Duration::from_secs(60);

const OPTION_NAMES: OptionNames = OptionNames {
    delivery_delay: "the delivery delay (delivery_delay_ms)",
    length_limit: "a gRPC client's length_max or receive limit (metadata ferrymq-receive-max)",
    settle_mode: "mode CONSUME_MODE_SETTLE",
    queue_manager_id: "queue_manager_id",
};

type Responses<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// The service of one listener.
#[derive(Debug, Clone)]
pub(crate) struct MessagingService {
    security: Arc<Security>,
    pub(super) replication: Arc<Replication>,
    applications: Applications,
}

/// The queue manager that the metadata names; empty if none.
pub(super) fn named_in_metadata<T>(request: &Request<T>) -> &str {
    // A value that is not text names no queue manager that exists.
    request
        .metadata()
        .get(QUEUE_MANAGER_KEY)
        .map_or("", |name| name.to_str().unwrap_or("?"))
}

impl MessagingService {
    pub(crate) fn new(security: Arc<Security>, replication: Arc<Replication>) -> Self {
        Self {
            applications: Applications::new(security.clone(), replication.clone(), &OPTION_NAMES),
            security,
            replication,
        }
    }

    /// Finds the queue manager that the metadata and the request's `field` name, and admits the client to it.
    fn admit<T>(&self, request: &Request<T>, field: &str) -> Result<Admitted, Status> {
        let name = match named_in_metadata(request) {
            "" => field.trim_end_matches(' '),
            name => name,
        };
        let default = name
            .is_empty()
            .then(|| default_name(self.replication.host(), request));
        let default = default.flatten();
        let name = default.as_ref().map_or(name, |it| it.as_str());
        let mut admitted = Arrival::of(request)
            .and_then(|arrival| self.applications.admit(name, arrival))
            .map_err(|error| match error.reason {
                ReasonCode::Q_MGR_NAME_ERROR if !name.is_empty() => {
                    validation::not_hosted(name).to_status()
                }
                _ => error.to_status(),
            })?;
        admitted.group = group(request).map(str::to_owned);
        let serving = admitted.queue_manager.name();
        validation::queue_manager(field, serving).map_err(|why| *status(why, serving))?;
        Ok(admitted)
    }

    /// Admits the client and connects it to its queue manager.
    pub(super) async fn connect<T: Sync>(
        &self,
        request: &Request<T>,
        field: &str,
    ) -> Result<(Caller, ReceiveLimit), Status> {
        let admitted = self.admit(request, field)?;
        let receive = ReceiveLimit::of(request).map_err(refusal)?;
        let caller = self.applications.connect(admitted).await;
        Ok((caller.map_err(refusal)?, receive))
    }

    async fn start_session(
        &self,
        request: &Request<()>,
        first: Option<v1::SessionRequest>,
        rest: Streaming<v1::SessionRequest>,
    ) -> Result<Responses<v1::SessionResponse>, Status> {
        let strict_commit = validation::flag(request.metadata(), "ferrymq-strict-commit");
        let instance = request.metadata().get("ferrymq-instance");
        let options = SessionOptions {
            mobility: Mobility::of_instance(instance.and_then(|value| value.to_str().ok())),
            strict_commit: strict_commit.map_err(refusal)? == Some(true),
            peer: request.extensions().get().cloned(),
            parks_puts: false,
            browsers_max: 0,
        };
        let named = first.as_ref().map_or("", validation::first_queue_manager);
        let (caller, receive) = self.connect(request, named).await?;
        let follows_homes = validation::flag(request.metadata(), "ferrymq-follows-homes");
        if follows_homes.map_err(refusal)? == Some(true) {
            caller.follow_homes();
        }
        let extends_waits = validation::flag(request.metadata(), "ferrymq-extended-wait");
        if extends_waits.map_err(refusal)? != Some(true) {
            caller.shorten_holds();
        }
        let peer = options.peer.clone();
        let halves = caller.into_session(options).await;
        let requests = stream::iter(first.map(Ok)).chain(rest).boxed();
        Ok(session::run(self.replication.host(), peer, halves, requests, receive).boxed())
    }
}

pub(super) fn refusal(error: CallError) -> Status {
    error.to_status()
}

/// For the failures of a request's fields.
pub(super) fn invalid(caller: &Caller) -> impl Fn(Failure) -> Status + '_ {
    |why| caller.error(why).to_status()
}

#[apply(grpc_service)]
impl v1::messaging_server::Messaging for MessagingService {
    type BrowseStream = Responses<v1::BrowseResponse>;
    type SessionStream = Responses<v1::SessionResponse>;

    async fn handshake(
        &self,
        request: Request<v1::HandshakeRequest>,
    ) -> Result<Response<v1::HandshakeResponse>, Status> {
        let admitted = self.admit(&request, &request.get_ref().queue_manager)?;
        let (handle, client) = (admitted.queue_manager, admitted.client);
        if self.replication.host().is_stopping() {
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
            location: location(&self.replication, handle.name()),
        }))
    }

    async fn get_channel_table(
        &self,
        request: Request<v1::GetChannelTableRequest>,
    ) -> Result<Response<v1::GetChannelTableResponse>, Status> {
        if !security::has_role(&self.security, &request) {
            let field = &request.get_ref().queue_manager;
            let mut admitted = self.admit(&request, field);
            let hosted = self.replication.host().hosted();
            if field.is_empty() && named_in_metadata(&request).is_empty() && hosted.len() > 1 {
                for name in &hosted {
                    admitted = admitted.or_else(|_| self.admit(&request, name.as_str()));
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
        let (caller, _) = self
            .connect(&request, &request.get_ref().queue_manager)
            .await?;
        let call = validation::put(request.get_ref(), caller.queue_manager_name())
            .and_then(|()| calls::put(request.into_inner(), None))
            .map_err(invalid(&caller))?;
        let done = caller.put(call).await.map_err(refusal)?;
        Ok(Response::new(responses::put(done)))
    }

    async fn get(
        &self,
        request: Request<v1::GetRequest>,
    ) -> Result<Response<v1::GetResponse>, Status> {
        let deadline = Deadline::of(request.metadata());
        let (caller, receive) = self
            .connect(&request, &request.get_ref().queue_manager)
            .await?;
        let queue = request.get_ref().queue.trim_end_matches(' ').to_owned();
        let mut call = validation::get(request.get_ref(), caller.queue_manager_name())
            .and_then(|()| calls::get(request.into_inner(), None, receive.for_unary()))
            .map_err(invalid(&caller))?;
        if let (Wait::For(wait), Some(deadline)) = (&mut call.wait, deadline) {
            *wait = deadline.wait_left().min(*wait);
        }
        let is_late = || deadline.is_some_and(Deadline::is_too_close);
        let mut get = std::pin::pin!(caller.get(call, is_late));
        let result = match deadline {
            None => get.await,
            Some(deadline) => match tokio::time::timeout(deadline.wait_left(), &mut get).await {
                Ok(result) => result,
                Err(_) => {
                    caller.end_inquiries();
                    get.await
                }
            },
        };
        match result.map_err(refusal)? {
            Some(found) => Ok(Response::new(responses::get(found, caller.now()))),
            None => Err(Status::deadline_exceeded(format!(
                "the deadline leaves too little time to deliver a message; {queue} keeps its messages"
            ))),
        }
    }

    async fn browse(
        &self,
        request: Request<v1::BrowseRequest>,
    ) -> Result<Response<Self::BrowseStream>, Status> {
        let (caller, _) = self
            .connect(&request, &request.get_ref().queue_manager)
            .await?;
        let limit = match request.get_ref().limit {
            0 => usize::MAX,
            limit => limit as usize,
        };
        let call = validation::browse(request.get_ref())
            .and_then(|()| calls::browse(request.into_inner()))
            .map_err(invalid(&caller))?;
        let browser = caller.into_browser(call).map_err(refusal)?;
        let messages = stream::try_unfold(browser.with_limit(limit), browse_next).take(limit);
        Ok(Response::new(messages.map_err(describe).boxed()))
    }

    async fn session(
        &self,
        request: Request<Streaming<v1::SessionRequest>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let (metadata, extensions, mut frames) = request.into_parts();
        let request = Request::from_parts(metadata, extensions, ());
        if !named_in_metadata(&request).is_empty() || self.replication.host().hosted().len() <= 1 {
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
        let (caller, _) = self.connect(&request, &asked.queue_manager).await?;
        let id = validation::required_unit(&asked.unit_of_work_id).map_err(invalid(&caller))?;
        let outcome = caller.outcome(id).await.map_err(refusal)?;
        Ok(Response::new(responses::outcome(outcome)))
    }

    async fn resolve_unit_of_work(
        &self,
        request: Request<v1::ResolveUnitOfWorkRequest>,
    ) -> Result<Response<v1::ResolveUnitOfWorkResponse>, Status> {
        let asked = request.get_ref();
        let (caller, _) = self.connect(&request, &asked.queue_manager).await?;
        let id = validation::required_unit(&asked.unit_of_work_id).map_err(invalid(&caller))?;
        let age = Duration::from_millis(asked.age_ms);
        // A put with an invalid name has been refused.
        let lost_put = asked.put.clone().and_then(|it| calls::put(it, None).ok());
        let outcome = caller.resolve(&asked.queue_manager_id, id, age).await;
        let mut found = responses::outcome(outcome.map_err(refusal)?);
        if let Some(call) = lost_put
            && found.state() == v1::UnitOfWorkState::BackedOut
            && !caller.is_persistent(call).await.map_err(refusal)?
        {
            // It would have left no record that outlasts a restart.
            found.set_state(v1::UnitOfWorkState::Unknown);
        }
        Ok(Response::new(v1::ResolveUnitOfWorkResponse {
            state: found.state,
            message_id: found.message_id,
        }))
    }
}

async fn browse_next(
    mut browser: Browser,
) -> Result<Option<(v1::BrowseResponse, Browser)>, Status> {
    let found = browser.next().await.map_err(refusal)?;
    Ok(responses::browse(found, browser.caller().now()).map(|response| (response, browser)))
}
