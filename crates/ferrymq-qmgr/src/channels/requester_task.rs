//! Runs one requester channel: calls the partner until it binds, and hands the conversation on.

use std::sync::{Arc, Weak};
use std::time::Duration;

use ferrymq_channel::{
    Address, ChannelStatus, Close, PROTOCOL_VERSION, RequesterEffect, RequesterInput, RequesterMca,
    SenderFrame,
};
use ferrymq_objects::ReceiverChannel;
use ferrymq_proto::channel_v1 as pb;
use ferrymq_proto::channel_v1::channel_client::ChannelClient;
use ferrymq_types::QueueManagerName;
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::authorities::ReceiverAuthority;
use crate::channels::locator::{Destination, Locator};
use crate::channels::receiver_task::{Bound, converse};
use crate::channels::sender_task::{DialError, FRAMES_MAX, maybe, server_status};
use crate::channels::{
    Assembler, ChannelInitiator, FRAME_BYTES_MAX, Shown, Status as _, report, wire,
};
use crate::clock::Clock;
use crate::text::with_causes;

/// How long a partner may take to answer a call: it opens its transmission queue first, and may have to end an older conversation.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// One requester channel.
pub(crate) struct RequesterTask {
    pub(crate) machine: Arc<Shown<RequesterMca>>,
    /// Weak: the initiator owns this task.
    pub(crate) initiator: Weak<ChannelInitiator>,
    /// From operators, definitions, and conversations that begin or end.
    pub(crate) inputs: mpsc::UnboundedReceiver<RequesterJob>,
}

/// What the initiator has for a requester.
#[derive(Debug)]
pub(crate) enum RequesterJob {
    Input(RequesterInput),
    /// See [`RequesterMca::call_again`].
    CallAgain(Box<ChannelStatus>),
}

/// What became of a call.
enum Answered {
    Bound(Box<Bound>),
    Closed(Close),
    Failed(DialError),
}

/// Who calls whom.
struct Calling {
    locator: Locator,
    clock: Clock,
    address: Address,
    channel: ReceiverChannel,
    queue_manager: QueueManagerName,
}

impl RequesterTask {
    /// Runs until its inputs end.
    pub(crate) async fn run(mut self) {
        let mut timer: Option<tokio::time::Instant> = None;
        let mut calling: Option<BoxFuture<'static, Answered>> = None;
        let mut locator: Option<Locator> = None;
        // After a failover it waits neither for the old connection to fail nor for its timer.
        let mut takeover: Option<BoxFuture<'static, ()>> = None;
        loop {
            let Some(initiator) = self.initiator.upgrade() else {
                return;
            };
            let clock = initiator.handle().clock();
            drop(initiator);
            let at = timer;
            let wakeup = async {
                match at {
                    Some(at) => tokio::time::sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            let job = tokio::select! {
                job = self.inputs.recv() => match job {
                    Some(job) => job,
                    None => return,
                },
                () = maybe(&mut takeover) => {
                    takeover = None;
                    RequesterJob::Input(RequesterInput::StartRequested)
                }
                answered = maybe(&mut calling) => {
                    calling = None;
                    takeover = locator.clone().map(|locator| locator.takeover(None).boxed());
                    RequesterJob::Input(match answered {
                        Answered::Closed(close) => RequesterInput::CallClosed(close),
                        Answered::Failed(DialError { text, refused }) => {
                            RequesterInput::CallFailed { text, refused }
                        }
                        Answered::Bound(bound) => {
                            // It comes back as `Begun` when the initiator knows of it.
                            if let Some(initiator) = self.initiator.upgrade() {
                                let tasks = initiator.tasks().clone();
                                tasks.spawn(async move { converse(&initiator, *bound).await });
                            }
                            continue;
                        }
                    })
                }
                () = wakeup => {
                    timer = None;
                    RequesterJob::Input(RequesterInput::TimerFired)
                }
            };
            if matches!(job, RequesterJob::Input(RequesterInput::StopRequested(_))) {
                takeover = None;
            }
            let mut effects = Vec::new();
            self.machine.with(|m| match job {
                RequesterJob::Input(input) => m.handle(clock.now(), input, &mut effects),
                RequesterJob::CallAgain(ended) => m.call_again(clock.now(), &ended, &mut effects),
            });
            for effect in effects {
                match effect {
                    RequesterEffect::Call { address } => {
                        takeover = None;
                        calling = self.call(address, &mut locator);
                    }
                    RequesterEffect::HangUp => calling = None,
                    RequesterEffect::SetTimer { at } => timer = Some(clock.instant(at)),
                    RequesterEffect::CancelTimer => timer = None,
                    RequesterEffect::StateChanged(state) => {
                        self.machine.show(state);
                        if let Some(initiator) = self.initiator.upgrade() {
                            let name = self
                                .machine
                                .with(|m| m.config().receiver.channel.base.name.clone());
                            initiator.state_changed(&name, state);
                        }
                    }
                    RequesterEffect::Report(event) => {
                        self.machine.note(&event);
                        let status = self.machine.get().mca;
                        let qmgr = self
                            .machine
                            .with(|m| m.config().receiver.queue_manager.clone());
                        report(&qmgr, &status.channel, &status.connection_name, &event);
                    }
                }
            }
        }
    }

    fn call(
        &self,
        address: Address,
        locator: &mut Option<Locator>,
    ) -> Option<BoxFuture<'static, Answered>> {
        let initiator = self.initiator.upgrade()?;
        let config = self.machine.with(|m| m.config().receiver.clone());
        let destination = Destination {
            channel: config.channel.base.clone(),
            addresses: self.machine.with(|m| m.config().addresses.clone()),
            partner: None,
            is_requester: true,
        };
        let current = Locator::new(initiator.dialer().clone(), destination, locator.take());
        let calling = Calling {
            locator: locator.insert(current).clone(),
            clock: initiator.handle().clock(),
            address,
            channel: config.channel,
            queue_manager: config.queue_manager,
        };
        let answered = async move {
            match tokio::time::timeout(ANSWER_TIMEOUT, calling.call()).await {
                Ok(Ok(answered)) => answered,
                Ok(Err(error)) => Answered::Failed(error),
                Err(_) => Answered::Failed(DialError::unreachable("no answer")),
            }
        };
        Some(answered.boxed())
    }
}

impl Calling {
    async fn call(self) -> Result<Answered, DialError> {
        let base = &self.channel.base;
        let connection = self.locator.connect(&self.address).await?;
        let (responses, frames) = mpsc::channel(FRAMES_MAX);
        let call = pb::run_response::Frame::Call(pb::Call {
            version: PROTOCOL_VERSION,
            channel: base.name.to_string(),
            queue_manager: self.queue_manager.to_string(),
            partner: self
                .locator
                .partner()
                .map(|name| name.to_string())
                .unwrap_or_default(),
        });
        // It is the first frame: there is room.
        drop(responses.try_send(Ok(pb::RunResponse {
            frame: Some(call),
            details: None,
        })));
        let mut client = ChannelClient::new(connection.channel())
            .max_decoding_message_size(FRAME_BYTES_MAX)
            .max_encoding_message_size(FRAME_BYTES_MAX);
        let failed = |status: &tonic::Status| match connection.failure() {
            // With TLS 1.3 the partner's refusal of our certificate comes with the first call.
            Some(error) => DialError::from_connect(error),
            None => DialError::unreachable(wire::explain(status)),
        };
        // Errors are for callers of a server; this end has none to send.
        let frames = ReceiverStream::new(frames)
            .filter_map(|frame: Result<_, tonic::Status>| std::future::ready(frame.ok()));
        let stream = client.serve(frames).await.map_err(|s| failed(&s))?;
        let mut frames = stream.into_inner();
        let mut assembler = Assembler::default();
        let first = match frames.next().await {
            Some(Ok(first)) => assembler.take(first, self.clock.now()),
            Some(Err(status)) => return Err(failed(&status)),
            None => return Err(DialError::unreachable("the partner closed the connection")),
        };
        match first.map_err(|error| DialError::unreachable(with_causes(&error)))? {
            Some(SenderFrame::Bind(bind)) => {
                let (peer, mut status) = server_status(&connection);
                status.user.clone_from(&self.channel.mca_user);
                let user = crate::authorities::user_named(&self.channel.mca_user);
                Ok(Answered::Bound(Box::new(Bound {
                    bind,
                    authority: ReceiverAuthority::new(&self.channel, user),
                    definition: self.channel,
                    address: self.address.to_string(),
                    peer,
                    status,
                    frames,
                    assembler,
                    responses,
                    connection: Some(connection),
                })))
            }
            Some(SenderFrame::Close(close)) => Ok(Answered::Closed(close)),
            Some(
                SenderFrame::Message(_)
                | SenderFrame::BatchEnd(_)
                | SenderFrame::Fast(_)
                | SenderFrame::Withdraw(_)
                | SenderFrame::Heartbeat { .. },
            )
            | None => Err(DialError::unreachable("the first answer must be a bind")),
        }
    }
}
