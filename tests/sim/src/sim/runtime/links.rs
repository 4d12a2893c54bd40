//! Connections that delay frames and can break, and the receivers at their ends.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use ferrymq_channel::{
    Close, CloseReason, DeadLetterSetting, FastCount, ReceiverConfig, ReceiverEffect,
    ReceiverFrame, ReceiverInput, ReceiverMca, ReceiverTimer, SenderFrame, StopMode, StopStatus,
};
use ferrymq_engine::{ConnectionId, Input};
use ferrymq_types::{ChannelName, Timestamp};

use super::{Asker, End, Event, Run, Scenario, World};
use crate::invariants::Check;

pub(super) struct Link {
    pub(super) from: End,
    to: Run,
    /// A requester made it.
    is_call: bool,
    latency: u64,
    /// When the last frame that was sent forward arrives.
    busy_until: Timestamp,
    /// After a cut, the time from which nothing arrives.
    dead_from: Option<Timestamp>,
    /// The receiving end has hung up.
    is_closed: bool,

    /// From the bind on.
    receiver: Option<Box<Receiver>>,
}

struct Receiver {
    machine: ReceiverMca,
    connection: ConnectionId,
    timers: BTreeMap<ReceiverTimer, Timestamp>,
    unread: VecDeque<ReceiverInput>,
}

impl Link {
    /// When bytes last moved forward.
    pub(super) fn activity(&self, now: Timestamp) -> Timestamp {
        self.busy_until.min(self.dead_from.unwrap_or(now)).min(now)
    }

    fn is_open(&self) -> bool {
        self.dead_from.is_none() && !self.is_closed
    }
}

impl Receiver {
    fn next_frame(&mut self) -> Option<ReceiverInput> {
        let wants = self.machine.wants_frames();
        wants.then(|| self.unread.pop_front()).flatten()
    }
}

impl<S: Scenario> World<S> {
    /// The run of `peer`, if `member` can connect to it.
    pub(super) fn reach(&self, member: usize, peer: Option<usize>) -> Option<Run> {
        let is_cut_off = self.members[member].is_cut_off || self.members[peer?].is_cut_off;
        self.run_of(peer?).filter(|_| !is_cut_off)
    }

    /// Why the listener admits no partner to this end.
    pub(super) fn refusal(&mut self, end: &End) -> Option<Close> {
        if self
            .running(end.run)
            .is_none_or(|running| running.is_quiescing)
        {
            return Some(Close::new(
                CloseReason::QueueManagerStopping,
                "the node stops",
            ));
        }
        let is_stopped = self.is_stopped(end.run, &end.channel);
        is_stopped.then(|| Close::new(CloseReason::ChannelStopped, "the channel is stopped"))
    }

    pub(super) fn open_link(&mut self, id: u64, from: End, to: Run, is_call: bool) {
        let link = Link {
            from,
            to,
            is_call,
            latency: self.dice.between(1, 15),
            busy_until: self.now,
            dead_from: None,
            is_closed: false,

            receiver: None,
        };
        self.links.insert(id, link);
    }

    pub(super) fn send_forward(&mut self, id: u64, frame: Option<SenderFrame>) {
        let Some(link) = self.links.get_mut(&id).filter(|link| link.is_open()) else {
            return;
        };
        let bytes = frame.as_ref().map_or(0, SenderFrame::data_length) as u64;
        let first_byte = self
            .now
            .saturating_add(Duration::from_millis(link.latency))
            .max(link.busy_until);
        let last_byte =
            first_byte.saturating_add(Duration::from_millis(bytes * 1_000 / self.bandwidth));
        link.busy_until = last_byte;
        self.at(last_byte, Event::Forward(id, frame.map(Box::new)));
    }

    fn send_backward(&mut self, id: u64, frame: Option<(ReceiverFrame, Option<u64>)>) {
        if let Some(link) = self.links.get(&id).filter(|link| link.is_open()) {
            self.after(link.latency, Event::Backward(id, frame.map(Box::new)));
        }
    }

    /// The receiving end closes the link.
    pub(super) fn hang_up(&mut self, id: u64) {
        self.send_backward(id, None);
        if let Some(link) = self.links.get_mut(&id) {
            link.is_closed = true;
        }
    }

    /// Breaks a link. Each end notices at once, or much later.
    pub(in crate::sim) fn cut(&mut self, id: u64) {
        let Some(link) = self.links.get_mut(&id).filter(|link| link.is_open()) else {
            return;
        };
        let latency = link.latency;
        link.dead_from = Some(self.now.saturating_add(Duration::from_millis(latency)));
        self.cuts += 1;
        for end in [Event::Forward(id, None), Event::Backward(id, None)] {
            let delay = latency + self.dice.pick(&[0, 0, 4_000]);
            self.after(delay, end);
        }
    }

    pub(in crate::sim) fn open_links(&self) -> Vec<u64> {
        let open = self.links.iter().filter(|(_, link)| link.is_open());
        open.map(|(id, _)| *id).collect()
    }

    pub(in crate::sim) fn cut_links_of(&mut self, member: usize) {
        for id in self.open_links() {
            let link = &self.links[&id];
            if [link.from.run.member, link.to.member].contains(&member) {
                self.cut(id);
            }
        }
    }

    fn receiver(&mut self, id: u64) -> Option<&mut Receiver> {
        self.running(self.links.get(&id).filter(|link| !link.is_closed)?.to)?;
        self.links.get_mut(&id)?.receiver.as_deref_mut()
    }

    pub(super) fn forward(&mut self, id: u64, frame: Option<SenderFrame>) -> Check {
        let link = &self.links[&id];
        let is_lost = frame.is_some() && link.dead_from.is_some_and(|at| at < self.now);
        if link.is_closed || is_lost {
            return Ok(());
        }
        if link.receiver.is_none() {
            self.first_frame(id, frame.as_ref())?;
        }
        if let Some(receiver) = self.receiver(id) {
            let text = "the link ended".to_owned();
            receiver.unread.push_back(match frame {
                Some(frame) => ReceiverInput::FrameReceived(frame),
                None => ReceiverInput::Disconnected { text },
            });
        }
        self.receive(id, None)
    }

    /// Makes a receiver for a bind that is admitted, or ends the link.
    fn first_frame(&mut self, id: u64, frame: Option<&SenderFrame>) -> Check {
        let link = &self.links[&id];
        let (run, is_call) = (link.to, link.is_call);
        let end = End {
            run,
            ..link.from.clone()
        };
        match (frame, self.refusal(&end)) {
            (Some(SenderFrame::Bind(bind)), None) if !is_call || self.take_call(&end, id) => {
                self.begin_conversation(id, &end, bind.fast_count);
                return Ok(());
            }
            (Some(SenderFrame::Bind(_)), Some(close)) => {
                self.send_backward(id, Some((ReceiverFrame::Close(close), None)));
            }
            (Some(SenderFrame::Close(close)), _) => {
                self.call_ended(&end, id, Some(close.clone()))?
            }
            _ => self.call_ended(&end, id, None)?,
        }
        self.hang_up(id);
        Ok(())
    }

    fn begin_conversation(&mut self, id: u64, end: &End, count: Option<FastCount>) {
        let running = self.running(end.run).expect("the partner was admitted");
        let qmgr = running.engine.queue_manager();
        let definition = qmgr.channels.get(&end.channel).and_then(|c| c.receiving());
        let definition = definition.expect("a receiver").into_owned();
        let config = ReceiverConfig::new(definition, qmgr, String::new(), String::new());
        let mut receiver = Receiver {
            machine: ReceiverMca::new(config),
            connection: running.connect(),
            timers: BTreeMap::new(),
            unread: VecDeque::new(),
        };
        let partner = self.links[&id].from.run.member;
        let running = self.running(end.run).expect("the partner was admitted");
        let previous = running
            .last_links
            .insert((end.channel.clone(), partner), id);
        let previous = previous.and_then(|id| self.links.get_mut(&id)?.receiver.as_mut());
        receiver.machine.continue_count(
            count.expect("a sender keeps a count"),
            previous.map(|it| &mut it.machine),
        );
        self.links.get_mut(&id).expect("links stay").receiver = Some(Box::new(receiver));
        self.decide(end.run, |it, effects| {
            it.conversation_began(&end.channel, effects)
        });
    }

    /// Stops the receivers of one channel, or of all.
    pub(super) fn stop_receivers(
        &mut self,
        run: Run,
        channel: Option<&ChannelName>,
        mode: StopMode,
        status: StopStatus,
    ) {
        let meant = self.links.iter().filter(|(_, link)| {
            link.to == run
                && link.receiver.is_some()
                && channel.is_none_or(|it| *it == link.from.channel)
        });
        for id in Vec::from_iter(meant.map(|(id, _)| *id)) {
            let stop = ReceiverInput::StopRequested { mode, status };
            self.after(0, Event::Receiver(id, Box::new(stop)));
        }
    }

    pub(super) fn receiver_timer(&mut self, id: u64, timer: ReceiverTimer) -> Check {
        let (now, activity) = (self.now, self.links[&id].activity(self.now));
        if let Some(receiver) = self.receiver(id)
            && receiver.timers.get(&timer).is_some_and(|at| *at <= now)
        {
            receiver.timers.remove(&timer);
            receiver.machine.note_activity(activity);
            self.receive(id, Some(ReceiverInput::TimerFired(timer)))?;
        }
        Ok(())
    }

    /// Gives a receiver `first`, and then the frames that it wants.
    pub(super) fn receive(&mut self, id: u64, mut first: Option<ReceiverInput>) -> Check {
        let (now, run) = (self.now, self.links[&id].to);
        let Some(running) = self.running(run) else {
            return Ok(());
        };
        let dead_letter = DeadLetterSetting::of(running.engine.queue_manager());
        while let Some(receiver) = self.receiver(id)
            && let Some(input) = first.take().or_else(|| receiver.next_frame())
        {
            let (connection, mut effects) = (receiver.connection, Vec::new());
            receiver.machine.set_dead_letter(dead_letter.clone());
            receiver.machine.handle(now, input, &mut effects);
            let ended = receiver
                .machine
                .is_closed()
                .then(|| receiver.machine.status());
            for effect in effects {
                self.perform_receiver(run, id, effect)?;
            }
            if let Some(status) = ended {
                self.hang_up(id);
                self.step(run, Input::Disconnected { connection });
                self.decide(run, |it, effects| it.conversation_ended(&status, effects));
            }
        }
        Ok(())
    }

    fn perform_receiver(&mut self, run: Run, id: u64, effect: ReceiverEffect) -> Check {
        let receiver = self.receiver(id).expect("it has just run");
        match effect {
            ReceiverEffect::Send(frame) => {
                let fast_received = receiver.machine.fast_count().map(|it| it.received);
                self.send_backward(id, Some((frame, fast_received)));
            }
            ReceiverEffect::Ask { ask, request } => {
                let connection = receiver.connection;
                self.ask(run, connection, request, Asker::Receiver(id, ask));
            }
            ReceiverEffect::SetTimer { timer, at } => {
                receiver.timers.insert(timer, at);
                self.at(at, Event::ReceiverTimer(id, timer));
            }
            ReceiverEffect::CancelTimer { timer } => drop(receiver.timers.remove(&timer)),
            // The link ends with the machine.
            ReceiverEffect::Disconnect | ReceiverEffect::StateChanged(_) => {}
            ReceiverEffect::Report(event) => self.scenario.reported(run.member, &event)?,
        }
        Ok(())
    }
}
