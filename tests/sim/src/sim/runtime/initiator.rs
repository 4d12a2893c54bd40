//! Feeds the product's channel initiator, and performs its decisions.

use std::sync::Arc;

use ferrymq_channel::{Initiator, InitiatorEffect, SenderMca, StopMode, StopStatus};
use ferrymq_engine::{Input, Reply, request};
use ferrymq_objects::QueueManager;
use ferrymq_types::ChannelName;

use super::requesters::Requester;
use super::senders::Sender;
use super::{Asker, End, Event, RUNTIME, Run, Scenario, World};
use crate::invariants::Check;

type Effects = Vec<(ChannelName, InitiatorEffect)>;

impl<S: Scenario> World<S> {
    pub(super) fn start_initiator(&mut self, run: Run, objects: Arc<QueueManager>) {
        let Reply::Channels(rows) = self.inquire(run.member, request::ChannelRows) else {
            panic!("no channel rows");
        };
        let mut effects = Vec::new();
        let initiator = Initiator::recover(objects, rows, &mut effects);
        self.running(run).expect("the member runs").initiator = Some(initiator);
        self.initiate(run, effects);
    }

    pub(super) fn decide<T>(
        &mut self,
        run: Run,
        decide: impl FnOnce(&mut Initiator, &mut Effects) -> T,
    ) -> Option<T> {
        let mut effects = Vec::new();
        let result = decide(self.running(run)?.initiator.as_mut()?, &mut effects);
        self.initiate(run, effects);
        Some(result)
    }

    /// Machines exist at once. Their inputs wait behind what has happened already, as in a task's queue.
    fn initiate(&mut self, run: Run, effects: Effects) {
        for (channel, effect) in effects {
            let seed = self.dice.seed().into();
            let running = self.running(run).expect("the member runs");
            match effect {
                InitiatorEffect::AddSender { config, is_stopped } => {
                    let new = if is_stopped {
                        SenderMca::new_stopped
                    } else {
                        SenderMca::new
                    };
                    let sender = Sender::new(new(*config, seed), running.connect());
                    running.senders.insert(channel, Box::new(sender));
                }
                InitiatorEffect::AddRequester(machine) => {
                    running.requesters.insert(channel, Requester::new(*machine));
                }
                other => self.after(0, Event::Initiated(End { run, channel }, Box::new(other))),
            }
        }
    }

    pub(super) fn initiated(&mut self, end: &End, effect: InitiatorEffect) -> Check {
        match effect {
            InitiatorEffect::Sender(input) => self.sender_input(end, input)?,
            InitiatorEffect::Requester(input) => self.requester_input(end, input)?,
            InitiatorEffect::CallAgain(ended) => {
                self.drive_requester(end, |it, now, effects| it.call_again(now, &ended, effects))?;
            }
            InitiatorEffect::Tell(request) => {
                self.ask(end.run, RUNTIME, *request, Asker::Nobody);
            }
            // The machine was stopped, and stays at rest.
            InitiatorEffect::Remove => {}
            other => panic!("{end:?}: {other:?}"),
        }
        Ok(())
    }

    pub(super) fn set_definitions(&mut self, run: Run, objects: Arc<QueueManager>) {
        self.step(run, Input::DefinitionsChanged(objects.clone()));
        self.decide(run, |it, effects| it.definitions_changed(objects, effects));
    }

    /// Gossip tells `member` that `partner` has started, or can be heard again.
    pub(in crate::sim) fn announce(&mut self, member: usize, partner: usize) {
        if let Some((run, partner)) = self.run_of(member).zip(self.reach(member, Some(partner))) {
            let partner = self.metadata.of(partner.member);
            self.decide(run, |it, effects| it.partner_started(&partner, effects));
        }
    }

    pub(in crate::sim) fn is_stopped(&mut self, run: Run, channel: &ChannelName) -> bool {
        self.decide(run, |it, _| it.stopped().contains(channel)) == Some(true)
    }

    pub(in crate::sim) fn start_channel(&mut self, run: Run, channel: &ChannelName) {
        let requests = self.decide(run, |it, effects| it.start(channel, effects));
        for request in requests.unwrap_or_default() {
            self.ask(run, RUNTIME, request, Asker::Nobody);
        }
    }

    pub(in crate::sim) fn stop_channel(
        &mut self,
        run: Run,
        channel: &ChannelName,
        mode: StopMode,
        status: StopStatus,
    ) {
        if let Some(request) =
            self.decide(run, |it, effects| it.stop(channel, mode, status, effects))
        {
            self.stop_receivers(run, Some(channel), mode, status);
            self.ask(run, RUNTIME, request, Asker::Nobody);
        }
    }

    /// Begins an orderly shutdown.
    pub(in crate::sim) fn quiesce(&mut self, run: Run) {
        self.running(run).expect("the member runs").is_quiescing = true;
        self.step(run, Input::Quiesced);
        self.decide(run, Initiator::quiesce);
        self.stop_receivers(run, None, StopMode::Quiesce, StopStatus::Inactive);
    }
}
