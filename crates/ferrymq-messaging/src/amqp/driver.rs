//! Runs an open connection: passes events to the bridge, its calls to the session, and the answers back, until one side ends.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;

use ferrymq_amqp::{Command, Error, Event};
use ferrymq_engine::Failure;
use ferrymq_runtime::sessions::evacuation::Scope;
use ferrymq_types::ReasonCode;
use futures::future::BoxFuture;
use tokio::time::{Sleep, sleep};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use super::bridge::{Bridge, Peer};
use super::client_ids::ClientId;
use super::wire::Wire;
use super::{error_of, tell, try_again};
use crate::application::{Answer, AnswerSource, CallSink, End};

const STOPPED: &str = "the queue manager has stopped on this node";

/// Rounds after which other tasks get a turn.
const ROUNDS_MAX: usize = 32;

/// How long a paused consumer waits before it asks for messages again.
const PAUSE: Duration = Duration::from_millis(500);

/// How long a client other than Qpid JMS has to give up its credit for sends before it is moved.
const LAST_SENDS_WAIT: Duration = Duration::from_secs(10);

/// The way of calls to the session. Answers must be taken while it is busy, because they make room for calls.
enum Sink {
    Idle(CallSink),
    /// It returns with the answers to the Java library's questions.
    Busy(BoxFuture<'static, Result<(CallSink, Vec<Command>), Failure>>),
    Closed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Open,
    /// The peer has asked to close, or is sent to another member. It is told when its earlier work is durable.
    Closing,
    /// The node or the queue manager stops. Calls that are under way are still answered, so that few commits are left in doubt.
    Stopping,
}

pub(super) struct Driver {
    bridge: Bridge,
    sink: Sink,
    answers: AnswerSource,
    phase: Phase,
    /// Runs while consumers are paused.
    pause: Option<Pin<Box<Sleep>>>,
    /// See [`super::group::Visit::draining`].
    draining: Option<BoxFuture<'static, ()>>,
    wants_to_leave: bool,
    /// Runs from the decision to move.
    last_sends: Option<Pin<Box<Sleep>>>,
    /// Why a connection that the peer has not closed is closing.
    farewell: Option<Error>,
    /// `None` once it has completed.
    dismissal: Option<Pin<Box<WaitForCancellationFutureOwned>>>,
    client_id: ClientId,
}

impl Driver {
    pub(super) fn new(
        bridge: Bridge,
        (sink, answers): (CallSink, AnswerSource),
        client_id: ClientId,
    ) -> Self {
        if let Some(id) = client_id.with_home() {
            answers.entry().note_client_id(id);
        }
        Self {
            draining: bridge
                .visit()
                .and_then(|it| it.draining(answers.caller().homes())),
            wants_to_leave: false,
            last_sends: None,
            farewell: None,
            dismissal: Some(Box::pin(
                answers.entry().dismissal().clone().cancelled_owned(),
            )),
            bridge,
            sink: Sink::Idle(sink),
            answers,
            phase: Phase::Open,
            pause: None,
            client_id,
        }
    }

    /// It ends in good order once this node stops, or the one that relays the connection.
    pub(super) async fn run(
        mut self: Box<Self>,
        wire: &mut Wire,
        stop: &CancellationToken,
        entry_stops: &CancellationToken,
    ) {
        let mut stop = pin!(entry_stops.run_until_cancelled(stop.cancelled()));
        let ended = poll_fn(|cx| {
            let dismissed = self.dismissal.take_if(|it| it.as_mut().poll(cx).is_ready());
            if dismissed.is_some() {
                self.bridge.dismiss();
            }
            if self.phase == Phase::Open && stop.as_mut().poll(cx).is_ready() {
                self.stop();
            }
            for _ in 0..ROUNDS_MAX {
                match self.round(wire, cx) {
                    Ok(true) => {}
                    Ok(false) => return Poll::Pending,
                    Err(error) => return Poll::Ready(error),
                }
            }
            cx.waker().wake_by_ref();
            Poll::Pending
        });
        let error = ended.await;
        // First, so that a peer that connects again at once finds its client id and its subscriptions free.
        drop(self);
        wire.answer_first_declares().await;
        tell(&mut wire.connection, Command::Close(error));
    }

    fn stop(&mut self) {
        self.phase = Phase::Stopping;
        self.bridge.forget_links();
    }

    /// Does what can be done now, and returns whether that was anything. The error is the one to close the connection with.
    fn round(&mut self, wire: &mut Wire, cx: &mut Context<'_>) -> Result<bool, Option<Error>> {
        let mut progress = self.take_answers(wire, cx)?;
        progress |= self.phase == Phase::Open && wire.read(cx);
        let events = self.take_events(wire);
        self.poll_notice(cx);
        progress |= self.phase == Phase::Open && self.poll_move(wire, cx);
        progress |= self.poll_pause(cx);
        let mut peer = Peer::new(&mut wire.connection, self.answers.caller());
        if self.phase == Phase::Open && !self.bridge.is_leaving() {
            self.bridge.serve_consumers(&mut peer);
        }
        progress |= self.submit(wire, cx)?;
        progress |= wire.write(cx);
        self.count(wire, events);
        Ok(progress || events > 0)
    }

    /// Withholds deliveries while an evacuation waits for this connection.
    fn poll_notice(&mut self, cx: &Context<'_>) {
        self.answers.entry().notice.read(cx.waker(), |scope| {
            let caller = self.answers.caller();
            let scope = scope.filter(|it| {
                *it != Scope::Tied || self.client_id.with_home().is_some() || caller.is_tied()
            });
            scope.and(self.bridge.wind_down(caller, scope))
        });
    }

    /// Begins to close if the connection is to move to another member. Returns whether another round is needed.
    fn poll_move(&mut self, wire: &mut Wire, cx: &mut Context<'_>) -> bool {
        let is_due = self
            .draining
            .as_mut()
            .is_some_and(|it| it.as_mut().poll(cx).is_ready());
        if is_due {
            let homes = self.answers.caller().homes();
            self.draining = self.bridge.visit().and_then(|it| it.draining(homes));
            self.bridge.prepare_to_leave(self.answers.caller());
        }
        if is_due || self.wants_to_leave {
            self.wants_to_leave = !self.bridge.try_to_leave(self.answers.caller());
        }
        if self.bridge.is_leaving() {
            // The client repeats no asynchronous send that it has written, but it keeps one that waits for credit.
            let limit = self
                .last_sends
                .get_or_insert_with(|| Box::pin(sleep(LAST_SENDS_WAIT)));
            let is_late = !self.bridge.answers_drains() && limit.as_mut().poll(cx).is_ready();
            if wire.connection.drain_producers() || is_late {
                self.answers.entry().note_drained();
                self.farewell = self.bridge.take_farewell();
            }
        }
        if self.farewell.is_some() {
            self.phase = Phase::Closing;
        }
        is_due
    }

    /// Returns whether a pause has ended. The next round starts another if one is needed.
    fn poll_pause(&mut self, cx: &mut Context<'_>) -> bool {
        if self.bridge.has_paused_consumers() {
            let pause = self.pause.get_or_insert_with(|| Box::pin(sleep(PAUSE)));
            if pause.as_mut().poll(cx).is_ready() {
                self.pause = None;
                self.bridge.resume_consumers();
                return true;
            }
        }
        false
    }

    fn take_answers(
        &mut self,
        wire: &mut Wire,
        cx: &mut Context<'_>,
    ) -> Result<bool, Option<Error>> {
        match self.answers.poll_ready(cx) {
            Poll::Pending => return Ok(false),
            Poll::Ready(Ok(())) => {}
            Poll::Ready(Err(End::Answered)) if self.phase == Phase::Closing => {
                return Err(self.farewell.take());
            }
            Poll::Ready(Err(End::Stopped(error))) => {
                if self.bridge.answers_drains()
                    && (self.farewell.is_some() || self.bridge.is_leaving())
                {
                    let mut peer = Peer::new(&mut wire.connection, self.answers.caller());
                    self.bridge.refuse_last_sends(&mut peer);
                }
                let redirect = self
                    .farewell
                    .take()
                    .or_else(|| self.bridge.visit()?.leave());
                return Err(Some(redirect.unwrap_or_else(|| error_of(&error))));
            }
            Poll::Ready(Err(End::Answered | End::QueueManagerStopped)) => {
                return Err(Some(try_again(STOPPED)));
            }
        }
        let (mut result, mut is_stopping) = (Ok(true), false);
        self.answers.take(|caller, call, answer| {
            let mut peer = Peer::new(&mut wire.connection, caller);
            if matches!(&answer, Answer::Failed(it) if it.reason == ReasonCode::STOPPING) {
                is_stopping = true;
            } else if let Err(error) = self.bridge.on_answer(&mut peer, call, answer) {
                result = Err(Some(error));
            }
            true
        });
        if is_stopping {
            self.stop();
        }
        result
    }

    fn take_events(&mut self, wire: &mut Wire) -> usize {
        let mut count = 0;
        while self.phase == Phase::Open
            && self.bridge.has_room()
            && let Some(event) = wire.event()
        {
            count += 1;
            if matches!(event, Event::CloseRequested(_)) {
                self.phase = Phase::Closing;
                self.answers.entry().note_drained();
            }
            let mut peer = Peer::new(&mut wire.connection, self.answers.caller());
            self.bridge.on_event(&mut peer, event);
        }
        count
    }

    /// Hands the bridge's calls to the session. After the last ones it closes the way.
    fn submit(&mut self, wire: &mut Wire, cx: &mut Context<'_>) -> Result<bool, Option<Error>> {
        let mut busy = match std::mem::replace(&mut self.sink, Sink::Closed) {
            Sink::Closed => return Ok(false),
            Sink::Busy(busy) => busy,
            Sink::Idle(mut sink) => {
                match (self.bridge.take_calls(), self.bridge.take_questions()) {
                    (mut calls, questions) if !(calls.is_empty() && questions.is_empty()) => {
                        let first_sends = self.bridge.take_first_sends();
                        Box::pin(async move {
                            super::repeats::check_ages(sink.caller(), &mut calls).await;
                            if let Some((repeats, numbers)) = first_sends {
                                Box::pin(repeats.check(sink.caller(), &numbers, &mut calls)).await;
                            }
                            sink.submit(calls.into_iter()).await?;
                            let mut answers = Vec::new();
                            for (question, receipt) in questions {
                                let outcome = Box::pin(question.answer(sink.caller())).await;
                                answers.push(Command::Settle { receipt, outcome });
                            }
                            Ok::<_, Failure>((sink, answers))
                        })
                    }
                    _ if self.phase == Phase::Closing => {
                        sink.close();
                        return Ok(true);
                    }
                    // Its units of work are backed out when the driver ends.
                    _ if wire.has_ended() && !sink.has_parked_puts() => return Err(None),
                    _ if self.phase == Phase::Stopping => return Ok(true),
                    _ => {
                        self.sink = Sink::Idle(sink);
                        return Ok(false);
                    }
                }
            }
        };
        self.sink = match busy.as_mut().poll(cx) {
            Poll::Pending => Sink::Busy(busy),
            Poll::Ready(Err(_)) => {
                self.stop();
                return Ok(true);
            }
            Poll::Ready(Ok((sink, answers))) => {
                for answer in answers {
                    tell(&mut wire.connection, answer);
                }
                Sink::Idle(sink)
            }
        };
        Ok(matches!(self.sink, Sink::Idle(_)))
    }

    fn count(&self, wire: &mut Wire, events: usize) {
        let (caller, (received, sent)) = (self.answers.caller(), wire.take_traffic());
        if let Some(traffic) = caller.traffic() {
            if received > 0 || events > 0 {
                traffic.received(events, received, caller.now());
            }
            if sent > 0 {
                traffic.sent(sent);
            }
        }
    }
}
