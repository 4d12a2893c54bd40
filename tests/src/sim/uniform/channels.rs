//! The cluster channels: real senders and receivers, over links that delay frames and can break.

use std::collections::{BTreeMap, VecDeque};

use ferrymq_channel::{
    AskId, ChannelState, Event as ChannelEvent, ReceiverConfig, ReceiverEffect, ReceiverFrame,
    ReceiverInput, ReceiverMca, ReceiverTimer, SenderConfig, SenderEffect, SenderFrame,
    SenderInput, SenderMca, SenderTimer,
};
use ferrymq_engine::{ChannelHealth, ConnectionId, Input, Reply, RequestId};
use ferrymq_types::{ReasonCode, Timestamp};

use super::definitions::{channel_to, member_name, member_of};
use super::{Answer, Asker, Event, Run, World};
use crate::invariants::{Check, inv_h4_no_disagreement, violated};

#[derive(Debug)]
pub(super) struct Sender {
    machine: SenderMca,
    connection: ConnectionId,
    timers: BTreeMap<SenderTimer, Timestamp>,
    asked: BTreeMap<AskId, RequestId>,
    /// The link that it uses or dials.
    link: Option<u64>,
}

/// A connection, with its receiver.
#[derive(Debug)]
pub(super) struct Link {
    from: Run,
    to: Run,
    latency: u64,
    /// No new frame gets through.
    is_cut: bool,
    machine: ReceiverMca,
    connection: ConnectionId,
    timers: BTreeMap<ReceiverTimer, Timestamp>,
    unread: VecDeque<ReceiverInput>,
}

/// Channels may fail, but no message is refused and the ends never disagree.
fn check_report(member: usize, event: &ChannelEvent) -> Check {
    if let ChannelEvent::DeadLettered { .. }
    | ChannelEvent::NotConsumed { .. }
    | ChannelEvent::Discarded { .. } = event
    {
        return violated("moves_are_accepted", format!("QM{member}: {event:?}"));
    }
    inv_h4_no_disagreement::reported(member_name(member).as_str(), event)
}

impl World {
    /// Starts the channels that ran before, as the channel initiator does.
    pub(super) fn start_channels(&mut self, run: Run, answer: Answer) {
        let Ok(Reply::Channels {
            senders, started, ..
        }) = answer
        else {
            panic!("channel rows: {answer:?}");
        };
        let in_doubt = senders.into_iter().filter(|row| !row.in_doubt.is_empty());
        for channel in in_doubt.map(|row| row.channel).chain(started) {
            let input = Box::new(SenderInput::Triggered);
            self.after(0, Event::Sender(run, member_of(&channel), input));
        }
    }

    fn sender(&mut self, run: Run, peer: usize) -> Option<&mut Sender> {
        if !self.running(run)?.senders.contains_key(&peer) {
            let seed = self.dice.seed().into();
            let running = self.running(run)?;
            let qmgr = running.engine.queue_manager();
            let definition = qmgr.sender(&channel_to(peer))?.clone();
            let config = SenderConfig::new(definition, qmgr).expect("a valid CONNAME");
            let sender = Sender {
                machine: SenderMca::new(config, seed),
                connection: running.connect(),
                timers: BTreeMap::new(),
                asked: BTreeMap::new(),
                link: None,
            };
            running.senders.insert(peer, sender);
        }
        self.running(run)?.senders.get_mut(&peer)
    }

    pub(super) fn sender_input(&mut self, run: Run, peer: usize, input: SenderInput) -> Check {
        let (now, mut effects) = (self.now, Vec::new());
        if let Some(sender) = self.sender(run, peer) {
            sender.machine.handle(now, input, &mut effects);
        }
        for effect in effects {
            if let SenderEffect::Report(event) = &effect {
                check_report(run.member, event)?;
            }
            self.perform_sender(run, peer, effect);
        }
        Ok(())
    }

    fn perform_sender(&mut self, run: Run, peer: usize, effect: SenderEffect) -> Option<()> {
        let fresh = self.last_link + 1;
        let sender = self.sender(run, peer)?;
        match effect {
            SenderEffect::Connect { .. } => {
                let before = sender.link.replace(fresh);
                self.last_link = fresh;
                self.after(5, Event::Dialed(run, peer, fresh));
                self.send(before?, |link| Event::Forward(link, None));
            }
            SenderEffect::Disconnect => {
                let link = sender.link.take()?;
                self.send(link, |link| Event::Forward(link, None));
            }
            SenderEffect::Send(frame) => {
                let link = sender.link?;
                if let SenderFrame::Message(sent) = &frame {
                    self.statistics.moves += 1;
                    let is_delayed = self.ledger.moved(&sent.message, self.now);
                    self.statistics.moved_while_delayed += u64::from(is_delayed);
                }
                self.send(link, |link| Event::Forward(link, Some(Box::new(frame))));
            }
            SenderEffect::Ask(requests) => {
                let connection = sender.connection;
                for (ask, request) in requests {
                    let id = self.ask(run, connection, request, Asker::Sender(peer, ask))?;
                    self.sender(run, peer)?.asked.insert(ask, id);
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
                self.at(at, Event::SenderTimer(run, peer, timer));
            }
            SenderEffect::CancelTimer { timer } => drop(sender.timers.remove(&timer)),
            SenderEffect::StateChanged(state) => {
                let health = match state {
                    ChannelState::Inactive | ChannelState::Running => ChannelHealth::Ready,
                    ChannelState::Retrying => ChannelHealth::Retrying,
                    ChannelState::Stopped => ChannelHealth::Stopped,
                    _ => return None,
                };
                let channel = channel_to(peer);
                self.step(run, Input::ChannelChanged { channel, health });
            }
            SenderEffect::TakeCall | SenderEffect::EndCall(_) | SenderEffect::Report(_) => {}
        }
        Some(())
    }

    pub(super) fn sender_answered(
        &mut self,
        run: Run,
        peer: usize,
        ask: AskId,
        result: Answer,
    ) -> Check {
        if let Some(sender) = self.sender(run, peer) {
            sender.asked.remove(&ask);
        }
        self.sender_input(run, peer, SenderInput::Answered { ask, result })
    }

    pub(super) fn sender_timer(&mut self, run: Run, peer: usize, timer: SenderTimer) -> Check {
        let now = self.now;
        if let Some(sender) = self.sender(run, peer)
            && sender.timers.get(&timer).is_some_and(|at| *at <= now)
        {
            sender.timers.remove(&timer);
            self.sender_input(run, peer, SenderInput::TimerFired(timer))?;
        }
        Ok(())
    }

    pub(super) fn dialed(&mut self, from: Run, peer: usize, id: u64) -> Check {
        if self.sender(from, peer).is_none_or(|s| s.link != Some(id)) {
            return Ok(());
        }
        let is_cut_off = self.members[peer].is_cut_off || self.members[from.member].is_cut_off;
        let latency = self.dice.between(1, 15);
        let to = self.run_of(peer).filter(|_| !is_cut_off);
        let Some((to, running)) = to.zip(self.members[peer].running.as_mut()) else {
            let (text, refused) = ("unreachable".to_owned(), false);
            return self.sender_input(from, peer, SenderInput::ConnectFailed { text, refused });
        };
        let qmgr = running.engine.queue_manager();
        let definition = qmgr.channels.get(&channel_to(peer));
        let definition = definition.and_then(|c| c.receiving()).expect("a receiver");
        let (address, subject) = (String::new(), String::new());
        let config = ReceiverConfig::new(definition.into_owned(), qmgr, address, subject);
        let link = Link {
            from,
            to,
            latency,
            is_cut: false,
            machine: ReceiverMca::new(config),
            connection: running.connect(),
            timers: BTreeMap::new(),
            unread: VecDeque::new(),
        };
        self.links.insert(id, link);
        let connected = SenderInput::Connected {
            peer: String::new(),
        };
        self.sender_input(from, peer, connected)
    }

    fn send(&mut self, id: u64, event: impl FnOnce(u64) -> Event) {
        if let Some(link) = self.links.get(&id).filter(|link| !link.is_cut) {
            self.after(link.latency, event(id));
        }
    }

    /// Breaks a link. Each end notices at once, or much later.
    pub(super) fn cut(&mut self, id: u64) {
        let Some(link) = self.links.get_mut(&id).filter(|link| link.is_open()) else {
            return;
        };
        link.is_cut = true;
        let latency = link.latency;
        self.statistics.cuts += 1;
        for end in [Event::Forward(id, None), Event::Backward(id, None)] {
            let delay = latency + self.dice.pick(&[0, 0, 4_000]);
            self.after(delay, end);
        }
    }

    pub(super) fn open_links(&self) -> Vec<u64> {
        let open = self.links.iter().filter(|(_, link)| link.is_open());
        open.map(|(id, _)| *id).collect()
    }

    pub(super) fn cut_links_of(&mut self, member: usize) {
        for id in self.open_links() {
            if [self.links[&id].from.member, self.links[&id].to.member].contains(&member) {
                self.cut(id);
            }
        }
    }

    pub(super) fn backward(&mut self, id: u64, frame: Option<ReceiverFrame>) -> Check {
        let (run, peer) = (self.links[&id].from, self.links[&id].to.member);
        let Some(sender) = self.sender(run, peer).filter(|s| s.link == Some(id)) else {
            return Ok(());
        };
        let input = if let Some(frame) = frame {
            SenderInput::FrameReceived(frame)
        } else {
            sender.link = None;
            let text = "the link ended".to_owned();
            SenderInput::Disconnected { text }
        };
        self.sender_input(run, peer, input)
    }

    pub(super) fn forward(&mut self, id: u64, frame: Option<Box<SenderFrame>>) -> Check {
        if let Some(link) = self.links.get_mut(&id) {
            let text = "the link ended".to_owned();
            link.unread.push_back(match frame {
                Some(frame) => ReceiverInput::FrameReceived(*frame),
                None => ReceiverInput::Disconnected { text },
            });
        }
        self.receive(id, None)
    }

    pub(super) fn receiver_answered(&mut self, id: u64, ask: AskId, result: Answer) -> Check {
        self.receive(id, Some(ReceiverInput::Answered { ask, result }))
    }

    pub(super) fn receiver_timer(&mut self, id: u64, timer: ReceiverTimer) -> Check {
        if let Some(link) = self.links.get_mut(&id)
            && link.timers.get(&timer).is_some_and(|at| *at <= self.now)
        {
            link.timers.remove(&timer);
            self.receive(id, Some(ReceiverInput::TimerFired(timer)))?;
        }
        Ok(())
    }

    /// Gives a receiver `first`, and then the frames that it wants.
    fn receive(&mut self, id: u64, mut first: Option<ReceiverInput>) -> Check {
        let (run, connection) = (self.links[&id].to, self.links[&id].connection);
        while self.running(run).is_some()
            && let Some(link) = self.links.get_mut(&id)
            && let Some(input) = first.take().or_else(|| link.next_frame())
        {
            let mut effects = Vec::new();
            link.machine.handle(self.now, input, &mut effects);
            for effect in effects {
                let timers = &mut self.links.get_mut(&id).expect("links stay").timers;
                match effect {
                    ReceiverEffect::Send(frame) => {
                        self.send(id, |id| Event::Backward(id, Some(frame)));
                    }
                    ReceiverEffect::Disconnect => {
                        self.send(id, |id| Event::Backward(id, None));
                        self.step(run, Input::Disconnected { connection });
                    }
                    ReceiverEffect::Ask { ask, request } => {
                        self.ask(run, connection, request, Asker::Receiver(id, ask));
                    }
                    ReceiverEffect::SetTimer { timer, at } => {
                        timers.insert(timer, at);
                        self.at(at, Event::ReceiverTimer(id, timer));
                    }
                    ReceiverEffect::CancelTimer { timer } => drop(timers.remove(&timer)),
                    ReceiverEffect::StateChanged(_) => {}
                    ReceiverEffect::Report(event) => check_report(run.member, &event)?,
                }
            }
        }
        Ok(())
    }
}

impl Link {
    fn is_open(&self) -> bool {
        !self.is_cut && !self.machine.is_closed()
    }

    fn next_frame(&mut self) -> Option<ReceiverInput> {
        let wants = self.machine.wants_frames();
        wants.then(|| self.unread.pop_front()).flatten()
    }
}
