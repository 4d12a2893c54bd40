//! Runs senders and servers.

use std::collections::BTreeMap;

use ferrymq_channel::{
    AskId, Caller, ChannelState, ReceiverFrame, SenderEffect, SenderFrame, SenderInput, SenderMca,
    SenderTimer,
};
use ferrymq_engine::{ChannelHealth, ConnectionId, Input, RequestId};
use ferrymq_types::{ChannelName, ReasonCode, Timestamp};

use super::metadata::{member_at, member_name};
use super::{Answer, Asker, End, Event, Scenario, World};
use crate::invariants::Check;

pub(super) struct Sender {
    machine: SenderMca,
    connection: ConnectionId,
    timers: BTreeMap<SenderTimer, Timestamp>,
    asked: BTreeMap<AskId, RequestId>,
    /// The link that it uses or dials.
    link: Option<u64>,
    /// The link of the requester that called last, until it is taken.
    call: Option<u64>,
}

impl Sender {
    pub(super) fn new(machine: SenderMca, connection: ConnectionId) -> Self {
        Self {
            machine,
            connection,
            timers: BTreeMap::new(),
            asked: BTreeMap::new(),
            link: None,
            call: None,
        }
    }
}

impl<S: Scenario> World<S> {
    fn sender(&mut self, end: &End) -> Option<&mut Sender> {
        Some(self.running(end.run)?.senders.get_mut(&end.channel)?)
    }

    pub(in crate::sim) fn sender_machine(
        &self,
        member: usize,
        channel: &ChannelName,
    ) -> Option<&SenderMca> {
        let running = self.members[member].running.as_ref()?;
        Some(&running.senders.get(channel)?.machine)
    }

    pub(super) fn sender_input(&mut self, end: &End, input: SenderInput) -> Check {
        let (now, mut effects) = (self.now, Vec::new());
        if let Some(sender) = self.sender(end) {
            sender.machine.handle(now, input, &mut effects);
        }
        for effect in effects {
            if let SenderEffect::Report(event) = &effect {
                self.scenario.reported(end.run.member, event)?;
            }
            self.perform_sender(end, effect);
        }
        Ok(())
    }

    fn perform_sender(&mut self, end: &End, effect: SenderEffect) -> Option<()> {
        let (run, fresh) = (end.run, self.last_link + 1);
        let sender = self.sender(end)?;
        match effect {
            SenderEffect::Connect { address } => {
                let before = sender.link.replace(fresh);
                self.last_link = fresh;
                self.after(5, Event::Dialed(end.clone(), fresh, member_at(&address)));
                self.send_forward(before?, None);
            }
            SenderEffect::TakeCall => {
                let call = sender.call.take().expect("a requester has called");
                let before = sender.link.replace(call);
                self.after(0, Event::CallTaken(end.clone(), call));
                self.send_forward(before?, None);
            }
            SenderEffect::EndCall(close) => {
                let call = sender.call.take()?;
                self.send_forward(call, Some(SenderFrame::Close(close)));
            }
            SenderEffect::Disconnect => {
                let link = sender.link.take()?;
                self.send_forward(link, None);
            }
            SenderEffect::Send(frame) => {
                let link = sender.link?;
                self.scenario.sent(self.now, &frame);
                self.send_forward(link, Some(frame));
            }
            SenderEffect::Ask(requests) => {
                let connection = sender.connection;
                for (ask, request) in requests {
                    let id = self.ask(run, connection, request, Asker::Sender(end.clone(), ask))?;
                    self.sender(end)?.asked.insert(ask, id);
                }
            }
            SenderEffect::Cancel { ask } => {
                let id = sender.asked.remove(&ask)?;
                self.step(run, Input::Cancelled { id });
                let asker = self.running(run)?.asked.remove(&id)?;
                let nothing = Box::new(Err(ReasonCode::NO_MSG_AVAILABLE.into()));
                self.after(0, Event::Answer(run, asker, nothing));
            }
            SenderEffect::SetTimer { timer, at } => {
                sender.timers.insert(timer, at);
                self.at(at, Event::SenderTimer(end.clone(), timer));
            }
            SenderEffect::CancelTimer { timer } => drop(sender.timers.remove(&timer)),
            SenderEffect::StateChanged(state) => {
                self.decide(run, |it, effects| {
                    it.state_changed(&end.channel, state, effects)
                });
                let health = match state {
                    ChannelState::Inactive | ChannelState::Running => ChannelHealth::Ready,
                    ChannelState::Retrying => ChannelHealth::Retrying,
                    ChannelState::Stopped => ChannelHealth::Stopped,
                    _ => return None,
                };
                let channel = end.channel.clone();
                self.step(run, Input::ChannelChanged { channel, health });
            }
            SenderEffect::Report(_) => {}
        }
        Some(())
    }

    pub(super) fn sender_answered(&mut self, end: &End, ask: AskId, result: Answer) -> Check {
        if let Some(sender) = self.sender(end) {
            sender.asked.remove(&ask);
        }
        self.sender_input(end, SenderInput::Answered { ask, result })
    }

    pub(super) fn sender_timer(&mut self, end: &End, timer: SenderTimer) -> Check {
        let now = self.now;
        let link = self.sender(end).and_then(|sender| sender.link);
        let activity = link
            .and_then(|id| self.links.get(&id))
            .map(|link| link.activity(now));
        if let Some(sender) = self.sender(end)
            && sender.timers.get(&timer).is_some_and(|at| *at <= now)
        {
            sender.timers.remove(&timer);
            if let Some(at) = activity {
                sender.machine.note_activity(at);
            }
            self.sender_input(end, SenderInput::TimerFired(timer))?;
        }
        Ok(())
    }

    fn uses(&mut self, end: &End, link: u64) -> bool {
        self.sender(end)
            .is_some_and(|sender| sender.link == Some(link))
    }

    pub(super) fn dialed(&mut self, end: &End, link: u64, peer: Option<usize>) -> Check {
        if !self.uses(end, link) {
            return Ok(());
        }
        let Some(to) = self.reach(end.run.member, peer) else {
            let (text, refused) = ("unreachable".to_owned(), false);
            return self.sender_input(end, SenderInput::ConnectFailed { text, refused });
        };
        self.open_link(link, end.clone(), to, false);
        self.connected(end, link)
    }

    pub(super) fn connected(&mut self, end: &End, link: u64) -> Check {
        if !self.uses(end, link) {
            return Ok(());
        }
        let peer = String::new();
        self.sender_input(end, SenderInput::Connected { peer })
    }

    /// The requester of `caller` was admitted on `link`.
    pub(super) fn offer_call(&mut self, end: &End, link: u64, caller: usize) -> Check {
        if let Some(before) = self
            .sender(end)
            .and_then(|sender| sender.call.replace(link))
        {
            self.send_forward(before, None);
        }
        let caller = Caller {
            queue_manager: member_name(caller),
            connection_name: String::new(),
        };
        self.sender_input(end, SenderInput::Called(caller))
    }

    pub(super) fn backward(
        &mut self,
        link: u64,
        frame: Option<(ReceiverFrame, Option<u64>)>,
    ) -> Check {
        let end = self.links[&link].from.clone();
        let Some(sender) = self.sender(&end).filter(|s| s.link == Some(link)) else {
            return Ok(());
        };
        let input = if let Some((frame, fast_received)) = frame {
            sender.machine.confirm_fast(fast_received);
            SenderInput::FrameReceived(frame)
        } else {
            sender.link = None;
            let text = "the link ended".to_owned();
            SenderInput::Disconnected { text }
        };
        self.sender_input(&end, input)
    }
}
