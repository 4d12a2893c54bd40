//! Runs one requester channel: calls the partner until it binds, and hands the conversation on.

use std::sync::{Arc, Weak};
use std::time::Duration;

use ferrymq_channel::{
    Address, ChannelStatus, Close, PROTOCOL_VERSION, ReceiverConfig, RequesterEffect,
    RequesterInput, RequesterMca, SenderFrame,
};
use ferrymq_proto::channel_v1 as pb;
use ferrymq_runtime::authorities::{ReceiverAuthority, user_named};
use ferrymq_runtime::text::with_causes;
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;

use super::dialer::{DialError, Dialer, client, server_status};
use super::locator::{Destination, Locator};
use super::receiver_task::{Bound, converse};
use super::waits::{finished, reached};
use super::{ChannelInitiator, Shown, wire};

/// How long a partner may take to answer a call: it opens its transmission queue first, and may have to end an older conversation.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// One requester channel.
pub(crate) struct RequesterTask {
    pub(crate) machine: Arc<Shown<RequesterMca>>,
    pub(crate) dialer: Dialer,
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

/// The partner's answer to a call.
enum Answered {
    Bound(Box<Bound>),
    Closed(Close),
}

type Calling = BoxFuture<'static, Result<Answered, DialError>>;

impl RequesterTask {
    /// Runs until its inputs end.
    pub(crate) async fn run(mut self) {
        let (handle, name) = (
            self.dialer.handle.clone(),
            self.machine.with(|m| m.status().channel),
        );
        let (mut timer, mut calling, mut locator) = (None, None, None::<Locator>);
        // After a failover it waits neither for the old connection to fail nor for its timer.
        let mut takeover = None;
        loop {
            let job = tokio::select! {
                job = self.inputs.recv() => match job {
                    Some(job) => job,
                    None => return,
                },
                () = finished(&mut takeover) => RequesterJob::Input(RequesterInput::StartRequested),
                answered = finished(&mut calling) => {
                    takeover = locator.clone().map(|locator| locator.takeover(None).boxed());
                    match self.answered(answered) {
                        Some(input) => RequesterJob::Input(input),
                        None => continue,
                    }
                }
                () = reached(timer) => {
                    timer = None;
                    RequesterJob::Input(RequesterInput::TimerFired)
                }
            };
            if matches!(job, RequesterJob::Input(RequesterInput::StopRequested(_))) {
                takeover = None;
            }
            let (now, mut effects) = (handle.clock().now(), Vec::new());
            self.machine.with(|m| match job {
                RequesterJob::Input(input) => m.handle(now, input, &mut effects),
                RequesterJob::CallAgain(ended) => m.call_again(now, &ended, &mut effects),
            });
            for effect in effects {
                match effect {
                    RequesterEffect::Call { address } => {
                        takeover = None;
                        calling = Some(self.call(address, &mut locator));
                    }
                    RequesterEffect::HangUp => calling = None,
                    RequesterEffect::SetTimer { at } => timer = Some(handle.clock().instant(at)),
                    RequesterEffect::CancelTimer => timer = None,
                    RequesterEffect::StateChanged(state) => {
                        self.machine.show(state);
                        if let Some(initiator) = self.initiator.upgrade() {
                            initiator.state_changed(&name, state);
                        }
                    }
                    RequesterEffect::Report(event) => self.machine.report(&handle, &event),
                }
            }
        }
    }

    /// A bind gives no input here: it comes back as `Begun` when the initiator knows of it.
    fn answered(&self, answered: Result<Answered, DialError>) -> Option<RequesterInput> {
        match answered {
            Ok(Answered::Closed(close)) => Some(RequesterInput::CallClosed(close)),
            Err(DialError { text, refused }) => Some(RequesterInput::CallFailed { text, refused }),
            Ok(Answered::Bound(bound)) => {
                let initiator = self.initiator.upgrade()?;
                let tasks = self.dialer.host.tasks();
                tasks.spawn(async move { converse(&initiator, *bound).await });
                None
            }
        }
    }

    fn call(&self, address: Address, locator: &mut Option<Locator>) -> Calling {
        let config = self.machine.with(|m| m.config().clone());
        let destination = Destination {
            channel: config.receiver.channel.base.clone(),
            addresses: config.addresses,
            partner: None,
            is_requester: true,
        };
        let current = Locator::new(self.dialer.clone(), destination, locator.take());
        let call = call(locator.insert(current).clone(), address, config.receiver);
        let silent = |_| Err(DialError::unreachable("no answer"));
        timeout(ANSWER_TIMEOUT, call)
            .map(move |it| it.unwrap_or_else(silent))
            .boxed()
    }
}

async fn call(
    locator: Locator,
    address: Address,
    config: ReceiverConfig,
) -> Result<Answered, DialError> {
    let connection = locator.connect(&address).await?;
    let (responses, frames) = mpsc::channel(wire::FRAMES_MAX);
    let call = pb::run_response::Frame::Call(pb::Call {
        version: PROTOCOL_VERSION,
        channel: config.channel.base.name.to_string(),
        queue_manager: config.queue_manager.to_string(),
        partner: wire::optional_name(locator.partner().as_ref()),
    });
    // It is the first frame: there is room.
    drop(responses.try_send(Ok(pb::RunResponse {
        frame: Some(call),
        details: None,
    })));
    let failed = |status| DialError::of_call(&connection, &status);
    // Errors are for callers of a server; this end has none to send.
    let frames = ReceiverStream::new(frames)
        .filter_map(|frame: Result<_, tonic::Status>| std::future::ready(frame.ok()));
    let stream = client(&connection).serve(frames).await.map_err(failed)?;
    let mut frames = stream.into_inner();
    let first = frames.message().await.map_err(failed)?;
    let first = first.ok_or_else(|| DialError::unreachable("the partner closed the connection"))?;
    let first = wire::first_frame(first).map_err(|it| DialError::unreachable(with_causes(&it)))?;
    let bind = match first {
        Some(SenderFrame::Bind(bind)) => bind,
        Some(SenderFrame::Close(close)) => return Ok(Answered::Closed(close)),
        _ => return Err(DialError::unreachable("the first answer must be a bind")),
    };
    let (definition, (peer, mut status)) = (config.channel, server_status(&connection));
    status.user.clone_from(&definition.mca_user);
    Ok(Answered::Bound(Box::new(Bound {
        bind,
        authority: ReceiverAuthority::new(&definition, user_named(&definition.mca_user)),
        definition,
        address: address.to_string(),
        peer,
        status,
        frames,
        responses,
        connection: Some(connection),
    })))
}
