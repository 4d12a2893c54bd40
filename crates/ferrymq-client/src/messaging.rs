//! Calls that stand alone: put, get, browse, and what became of a unit of work.

use ferrymq_proto::v1::balancing_client::BalancingClient;
use ferrymq_proto::v1::discovery_client::DiscoveryClient;
use ferrymq_proto::v1::{
    AwaitMoveRequest, AwaitMoveResponse, BrowseRequest, BrowseResponse, ConfirmArrivalRequest,
    GetChannelTableRequest, GetRequest, GetUnitOfWorkRequest, GetUnitOfWorkResponse,
    HandshakeRequest, HandshakeResponse, LocateRequest, Location, Message, PutRequest, PutResponse,
    ResolveUnitOfWorkRequest, ResolveUnitOfWorkResponse, get_response,
};

use crate::connect::call;
use crate::{Client, ClientError, Responses};

impl Client {
    /// Asks the queue manager to admit the client and to identify itself.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035 or 2058.
    pub async fn handshake(&self) -> Result<HandshakeResponse, ClientError> {
        call!(self, messaging.handshake(HandshakeRequest::default()))
    }

    /// Where this client's queue manager runs; `None` unless it is replicated.
    pub(crate) async fn location(&self) -> Result<Option<Location>, ClientError> {
        self.locate(LocateRequest {
            queue_manager: self.queue_manager().unwrap_or_default().to_owned(),
            ..LocateRequest::default()
        })
        .await
    }

    pub(crate) async fn locate(
        &self,
        request: LocateRequest,
    ) -> Result<Option<Location>, ClientError> {
        let mut discovery = DiscoveryClient::new(self.service());
        let answer = Box::pin(self.answer(discovery.locate(self.request(request))));
        Ok(answer.await?.location)
    }

    pub(crate) async fn await_move(
        &self,
        request: AwaitMoveRequest,
    ) -> Result<AwaitMoveResponse, ClientError> {
        let mut balancing = BalancingClient::new(self.service());
        Box::pin(self.answer(balancing.await_move(request))).await
    }

    pub(crate) async fn confirm_arrival(
        &self,
        request: ConfirmArrivalRequest,
    ) -> Result<bool, ClientError> {
        let mut balancing = BalancingClient::new(self.service());
        let answer = Box::pin(self.answer(balancing.confirm_arrival(request)));
        Ok(answer.await?.confirmed)
    }

    /// The cluster's CCDT as JSON, built from its `CLNTCONN` definitions.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the queue manager's reason.
    pub async fn channel_table(&self) -> Result<String, ClientError> {
        let request = GetChannelTableRequest::default();
        Ok(call!(self, messaging.get_channel_table(request))?.json)
    }

    /// The final outcome of a put or commit whose answer was lost. Unless it has committed, it is backed out now.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the queue manager's reason.
    pub async fn resolve_unit_of_work(
        &self,
        of: ResolveUnitOfWorkRequest,
    ) -> Result<ResolveUnitOfWorkResponse, ClientError> {
        call!(self, messaging.resolve_unit_of_work(of))
    }

    /// Puts one message outside a unit of work. The answer comes when a persistent message is durable.
    ///
    /// With a `unit_of_work_id` the put can be repeated after a lost answer: it takes effect once.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the queue manager's reason, such as 2053 for a full queue.
    /// After [`ClientError::Broken`] and [`ClientError::TimedOut`] the message may be on the queue.
    pub async fn put(&self, put: PutRequest) -> Result<PutResponse, ClientError> {
        call!(self, messaging.put(put))
    }

    /// Gets one message outside a unit of work; `None` if there is none within the wait (2033).
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the queue manager's reason, such as 2016 for GET(DISABLED).
    /// After [`ClientError::Broken`] and [`ClientError::TimedOut`] a message may be gone: use a [`crate::Session`] and
    /// a unit of work where that matters.
    pub async fn get(&self, get: GetRequest) -> Result<Option<Message>, ClientError> {
        match call!(self, messaging.get(get))?.result {
            Some(get_response::Result::Message(message)) => Ok(Some(message)),
            Some(get_response::Result::None(_)) => Ok(None),
            None => Err(ClientError::UnexpectedAnswer),
        }
    }

    /// The messages of a queue in the order of delivery. None is removed.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the queue manager's reason.
    pub async fn browse(
        &self,
        browse: BrowseRequest,
    ) -> Result<Responses<BrowseResponse>, ClientError> {
        let mut messaging = self.messaging();
        let stream = self.answer(messaging.browse(browse)).await?;
        Ok(Responses::new(stream, self.deadline()))
    }

    /// How a unit of work ended. Outcomes are normally kept for 15 minutes, also over a restart.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the queue manager's reason.
    pub async fn get_unit_of_work(
        &self,
        of: GetUnitOfWorkRequest,
    ) -> Result<GetUnitOfWorkResponse, ClientError> {
        call!(self, messaging.get_unit_of_work(of))
    }
}
