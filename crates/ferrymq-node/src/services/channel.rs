//! `ferrymq.channel.v1.Channel`: senders bind here, and requesters call. Who they are is checked before anything else is answered.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrymq_authority::User;
use ferrymq_channel::{Caller, Close, CloseReason, PROTOCOL_VERSION, ReceiverFrame, SenderFrame};
use ferrymq_cluster::channels::{
    self, Bound, Call, ChannelInitiator, ConnectionStatus, EPOCH_KEY, FRAME_BYTES_MAX, FRAMES_MAX,
    Link, PING_BYTES_MAX, SenderEpochs, close_to_wire, first_frame, receiver_to_wire,
    senders_close,
};
use ferrymq_cluster::replication::Replication;
use ferrymq_objects::Channel;
use ferrymq_proto::channel_v1 as pb;
use ferrymq_proto::channel_v1::channel_server::ChannelServer;
use ferrymq_runtime::audit::Actor;
use ferrymq_runtime::authorities::ReceiverAuthority;
use ferrymq_runtime::security::{self, Security};
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_transport::PeerInfo;
use ferrymq_types::{ChannelName, QueueManagerName};
use futures::StreamExt as _;
use futures::stream::BoxStream;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};
use tracing::warn;

/// How long a caller may take to send its bind.
const BIND_TIMEOUT: Duration = Duration::from_secs(10);

/// The service.
#[derive(Debug, Clone)]
pub(crate) struct ChannelService {
    security: Arc<Security>,
    replication: Arc<Replication>,
    epochs: Arc<SenderEpochs>,
}

impl ChannelService {
    pub(crate) fn server(
        security: &Arc<Security>,
        replication: &Arc<Replication>,
    ) -> ChannelServer<Self> {
        let service = Self {
            security: security.clone(),
            replication: replication.clone(),
            epochs: Arc::default(),
        };
        ChannelServer::new(service)
            .max_decoding_message_size(FRAME_BYTES_MAX)
            .max_encoding_message_size(FRAME_BYTES_MAX)
    }
}

type Responses = mpsc::Sender<Result<pb::RunResponse, Status>>;

/// The connection and the security context of a partner's call.
struct Inbound {
    peer: PeerInfo,
    call: Arc<security::Call>,
    /// 0 unless the caller is a replicated sender.
    epoch: u64,
}

impl Inbound {
    fn of<T>(request: &Request<T>) -> Result<Self, Status> {
        let peer = request.extensions().get::<PeerInfo>().cloned();
        let epoch = request.metadata().get(EPOCH_KEY);
        Ok(Self {
            epoch: epoch
                .and_then(|epoch| epoch.to_str().ok()?.parse().ok())
                .unwrap_or(0),
            peer: peer.ok_or_else(|| Status::internal("the connection has no peer information"))?,
            call: security::Call::of(request)
                .cloned()
                .map_err(|error| error.to_status())?,
        })
    }
}

/// What a partner wants to do here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wish {
    /// To send: RCVR and RQSTR take that.
    Send,
    /// To be sent to: SVR does it, SDR calls back.
    Receive,
}

impl Wish {
    /// The queue manager that a caller means who names only the channel. A node may hold replicas of both its ends.
    pub(super) fn partner(
        self,
        replication: &Replication,
        channel: &ChannelName,
    ) -> Option<QueueManagerName> {
        let mut present = replication.queue_managers().present().into_iter();
        let found = present.find(|objects| {
            objects
                .channels
                .get(channel)
                .is_some_and(|channel| self.fits(channel))
        });
        found.map(|objects| objects.attributes.name.clone())
    }

    /// Who is at the door, for the log.
    const fn who(self) -> &'static str {
        match self {
            Self::Send => "sender",
            Self::Receive => "requester",
        }
    }

    /// Whether the channel is of a type that does it.
    fn fits(self, channel: &Channel) -> bool {
        match self {
            Self::Send => channel.receiving().is_some(),
            Self::Receive => channel.sending().is_some(),
        }
    }
}

/// Who wants which channel, as a bind, a call or a ping says.
struct Names {
    channel: ChannelName,
    queue_manager: QueueManagerName,
    partner: Option<QueueManagerName>,
}

impl Names {
    fn read(
        version: u32,
        channel: &str,
        queue_manager: &str,
        partner: &str,
    ) -> Result<Self, Close> {
        if version != PROTOCOL_VERSION {
            return Err(not_valid("the protocol version"));
        }
        let name = |text: &str| {
            QueueManagerName::new(text).map_err(|_| not_valid("a queue manager's name"))
        };
        Ok(Self {
            channel: ChannelName::new(channel).map_err(|_| not_valid("the channel's name"))?,
            queue_manager: name(queue_manager)?,
            partner: match partner {
                "" => None,
                partner => Some(name(partner)?),
            },
        })
    }
}

fn not_valid(what: &str) -> Close {
    Close::new(CloseReason::ProtocolError, format!("{what} is not valid"))
}

#[apply(grpc_service)]
impl pb::channel_server::Channel for ChannelService {
    type RunStream = ReceiverStream<Result<pb::RunResponse, Status>>;

    async fn run(
        &self,
        request: Request<Streaming<pb::RunRequest>>,
    ) -> Result<Response<Self::RunStream>, Status> {
        let inbound = Inbound::of(&request)?;
        let (responses, receiver) = mpsc::channel(FRAMES_MAX);
        let service = self.clone();
        let frames = request.into_inner();
        self.replication.host().tasks().spawn(async move {
            if let Err(close) = Box::pin(converse(&service, &inbound, frames, &responses)).await {
                let frame = receiver_to_wire(ReceiverFrame::Close(close), None);
                // A failure means that the caller is gone.
                drop(responses.send(Ok(frame)).await);
            }
        });
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    type ServeStream = BoxStream<'static, Result<pb::RunRequest, Status>>;

    async fn serve(
        &self,
        request: Request<Streaming<pb::RunResponse>>,
    ) -> Result<Response<Self::ServeStream>, Status> {
        let inbound = Inbound::of(&request)?;
        let (send, receiver) = mpsc::channel(FRAMES_MAX);
        let service = self.clone();
        let frames = request.into_inner();
        self.replication.host().tasks().spawn(async move {
            if let Err(close) = answer_call(&service, &inbound, frames, send.clone()).await {
                // A failure means that the caller is gone.
                drop(send.send(senders_close(close)).await);
            }
        });
        Ok(Response::new(ReceiverStream::new(receiver).map(Ok).boxed()))
    }

    async fn ping(
        &self,
        request: Request<pb::PingRequest>,
    ) -> Result<Response<pb::PingResponse>, Status> {
        use pb::ping_response::Result as Answer;
        let inbound = Inbound::of(&request)?;
        let (result, numbers) = match ping(self, &inbound, request.into_inner()).await {
            Ok((data, numbers)) => (Answer::Data(data), numbers),
            Err(close) => (Answer::Close(close_to_wire(close)), None),
        };
        Ok(Response::new(pb::PingResponse {
            result: Some(result),
            numbers,
        }))
    }
}

/// Runs a conversation, or says why there is none.
async fn converse(
    service: &ChannelService,
    inbound: &Inbound,
    mut frames: Streaming<pb::RunRequest>,
    responses: &Responses,
) -> Result<(), Close> {
    let protocol = |text: String| Close::new(CloseReason::ProtocolError, text);
    let first = tokio::time::timeout(BIND_TIMEOUT, frames.next())
        .await
        .map_err(|_| protocol("no bind was received".to_owned()))?;
    let Some(Ok(first)) = first else {
        return Ok(());
    };
    let frame = first_frame(first).map_err(|error| protocol(error.to_string()))?;
    let Some(SenderFrame::Bind(bind)) = frame else {
        return Err(protocol("the first frame must be a bind".to_owned()));
    };
    let names = Names {
        channel: bind.channel.clone(),
        queue_manager: bind.queue_manager.clone(),
        partner: bind.partner.clone(),
    };
    let (initiator, channel, user, partner) = admit(service, Wish::Send, &names, inbound)?;
    let _fence = service
        .epochs
        .bind(bind.queue_manager_id, &bind.channel, inbound.epoch)?;
    let peer = &inbound.peer;
    let definition = channel.receiving().map(Cow::into_owned);
    let definition = definition.ok_or_else(|| not_valid("the channel's type"))?;
    let (subject, status) = ConnectionStatus::accepted(peer, &user.name);
    let bound = Bound {
        bind,
        authority: ReceiverAuthority::new(&definition, user).audited_as(partner),
        definition,
        address: peer.address.to_string(),
        peer: subject,
        status,
        frames,
        responses: responses.clone(),
        connection: None,
    };
    channels::converse(&initiator, bound).await;
    Ok(())
}

/// Hands a requester's connection to the channel that it calls, or says why not.
async fn answer_call(
    service: &ChannelService,
    inbound: &Inbound,
    mut frames: Streaming<pb::RunResponse>,
    send: mpsc::Sender<pb::RunRequest>,
) -> Result<(), Close> {
    let first = tokio::time::timeout(BIND_TIMEOUT, frames.next()).await;
    let call = match first {
        Ok(Some(Ok(frame))) => frame.frame,
        Ok(Some(Err(_)) | None) => return Ok(()),
        Err(_) => return Err(not_valid("a connection without a call frame")),
    };
    let Some(pb::run_response::Frame::Call(call)) = call else {
        return Err(not_valid("the first frame"));
    };
    let names = Names::read(
        call.version,
        &call.channel,
        &call.queue_manager,
        &call.partner,
    )?;
    let (initiator, ..) = admit(service, Wish::Receive, &names, inbound)?;
    let peer = &inbound.peer;
    let (subject, status) = ConnectionStatus::accepted(peer, "");
    let link = Link {
        send,
        receive: frames,
        peer: subject,
        status,
        connection: None,
    };
    let caller = Caller {
        queue_manager: names.queue_manager,
        connection_name: peer.address.to_string(),
    };
    initiator.call(&names.channel, Call { caller, link })
}

/// Sends the data of a ping back with this end's sequence numbers, or says why a bind would be refused.
async fn ping(
    service: &ChannelService,
    inbound: &Inbound,
    request: pb::PingRequest,
) -> Result<(Bytes, Option<pb::ReceiverNumbers>), Close> {
    if request.data.len() > PING_BYTES_MAX {
        return Err(not_valid("the length of the data"));
    }
    let (channel, partner) = (&request.channel, &request.partner);
    let names = Names::read(request.version, channel, &request.queue_manager, partner)?;
    let (initiator, ..) = admit(service, Wish::Send, &names, inbound)?;
    if request.queue_manager_id.is_empty() {
        return Ok((request.data, None));
    }
    let numbers = channels::receiver_numbers(
        initiator.handle(),
        &names.channel,
        &request.queue_manager_id,
    )
    .await?;
    Ok((request.data, Some(numbers)))
}

/// Finds the queue manager and the channel that somebody asks for, and checks that he may use it.
fn admit(
    service: &ChannelService,
    wish: Wish,
    caller: &Names,
    inbound: &Inbound,
) -> Result<(Arc<ChannelInitiator>, Channel, User, Actor), Close> {
    let (replication, who) = (&service.replication, wish.who());
    let peer = &inbound.peer;
    let meant = caller
        .partner
        .clone()
        .or_else(|| wish.partner(replication, &caller.channel));
    if let Some(standby) = meant.as_ref().and_then(|name| replication.not_active(name)) {
        // A reason that every release knows: the caller goes on to its next address.
        return Err(Close::new(CloseReason::QueueManagerStopping, standby.text));
    }
    let candidates = replication.queue_managers().initiators_for(meant.as_ref());
    if let Some(wanted) = &caller.partner
        && candidates.is_empty()
    {
        let text = format!("queue manager {wanted} is not hosted on this node");
        return Err(Close::new(CloseReason::WrongQueueManager, text));
    }
    let found = candidates.into_iter().find_map(|initiator| {
        let channel = initiator
            .handle()
            .objects()
            .channels
            .get(&caller.channel)
            .cloned()?;
        Some((initiator, channel))
    });
    let Some((initiator, channel)) = found else {
        warn!(
            id = "AMQ9519E", address = %peer.address, channel = %caller.channel,
            partner = %caller.queue_manager, got = %security::subject(peer),
            "a {who} asked for a channel that is not defined here"
        );
        return Err(Close::new(CloseReason::ChannelUnknown, "channel not found"));
    };
    let qmgr = initiator.queue_manager().clone();
    if !wish.fits(&channel) {
        warn!(
            id = "AMQ9547E", qmgr = %qmgr, address = %peer.address, channel = %caller.channel,
            partner = %caller.queue_manager, got = %channel.kind(), "a {who} asked for a channel of another type"
        );
        let text = format!("a channel of this type has no {who}");
        return Err(Close::new(CloseReason::ChannelWrongType, text));
    }
    let objects = initiator.handle().objects();
    let (user, partner) = security::authorize_partner(
        &service.security,
        &objects,
        &channel,
        &caller.queue_manager,
        (peer, &inbound.call),
    )
    .map_err(|error| Close::new(CloseReason::NotAuthorized, error.to_string()))?;
    if initiator.is_stopped(&caller.channel) {
        return Err(Close::new(
            CloseReason::ChannelStopped,
            "the channel is stopped",
        ));
    }
    Ok((initiator, channel, user, partner))
}
