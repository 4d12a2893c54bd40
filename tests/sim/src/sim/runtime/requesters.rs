//! Runs requesters until their partner binds.

use ferrymq_channel::{Close, RequesterEffect, RequesterInput, RequesterMca, SenderFrame};
use ferrymq_types::Timestamp;

use super::metadata::member_at;
use super::{End, Event, Scenario, World};
use crate::invariants::Check;

/// Milliseconds that a partner has to answer a call.
const ANSWER_TIMEOUT: u64 = 30_000;

pub(super) struct Requester {
    machine: RequesterMca,
    timer: Option<Timestamp>,
    /// The link of the call that is under way.
    call: Option<u64>,
}

impl Requester {
    pub(super) fn new(machine: RequesterMca) -> Self {
        Self {
            machine,
            timer: None,
            call: None,
        }
    }
}

impl<S: Scenario> World<S> {
    fn requester(&mut self, end: &End) -> Option<&mut Requester> {
        self.running(end.run)?.requesters.get_mut(&end.channel)
    }

    pub(super) fn requester_input(&mut self, end: &End, input: RequesterInput) -> Check {
        self.drive_requester(end, |it, now, effects| it.handle(now, input, effects))
    }

    pub(super) fn drive_requester(
        &mut self,
        end: &End,
        drive: impl FnOnce(&mut RequesterMca, Timestamp, &mut Vec<RequesterEffect>),
    ) -> Check {
        let (now, mut effects) = (self.now, Vec::new());
        if let Some(requester) = self.requester(end) {
            drive(&mut requester.machine, now, &mut effects);
        }
        for effect in effects {
            let fresh = self.last_link + 1;
            let requester = self.requester(end).expect("it has just run");
            match effect {
                RequesterEffect::Call { address } => {
                    requester.call = Some(fresh);
                    self.last_link = fresh;
                    self.after(5, Event::Called(end.clone(), fresh, member_at(&address)));
                    self.after(ANSWER_TIMEOUT, Event::CallTimedOut(end.clone(), fresh));
                }
                RequesterEffect::HangUp => {
                    if let Some(link) = requester.call.take() {
                        self.hang_up(link);
                    }
                }
                RequesterEffect::SetTimer { at } => {
                    requester.timer = Some(at);
                    self.at(at, Event::RequesterTimer(end.clone()));
                }
                RequesterEffect::CancelTimer => requester.timer = None,
                RequesterEffect::StateChanged(state) => {
                    self.decide(end.run, |it, effects| {
                        it.state_changed(&end.channel, state, effects)
                    });
                }
                RequesterEffect::Report(event) => self.scenario.reported(end.run.member, &event)?,
            }
        }
        Ok(())
    }

    pub(super) fn requester_timer(&mut self, end: &End) -> Check {
        let now = self.now;
        match self
            .requester(end)
            .and_then(|it| it.timer.take_if(|at| *at <= now))
        {
            Some(_) => self.requester_input(end, RequesterInput::TimerFired),
            None => Ok(()),
        }
    }

    pub(super) fn called(&mut self, end: &End, link: u64, peer: Option<usize>) -> Check {
        if self.requester(end).is_none_or(|it| it.call != Some(link)) {
            return Ok(());
        }
        let Some(run) = self.reach(end.run.member, peer) else {
            return self.call_ended(end, link, None);
        };
        let server = End { run, ..end.clone() };
        self.open_link(link, server.clone(), end.run, true);
        if let Some(close) = self.refusal(&server) {
            self.send_forward(link, Some(SenderFrame::Close(close)));
            return Ok(());
        }
        self.offer_call(&server, link, end.run.member)
    }

    /// Ends the wait for an answer on `link`. Returns whether the requester still waited.
    pub(super) fn take_call(&mut self, end: &End, link: u64) -> bool {
        self.requester(end)
            .is_some_and(|it| it.call.take_if(|call| *call == link).is_some())
    }

    pub(super) fn call_ended(&mut self, end: &End, link: u64, close: Option<Close>) -> Check {
        if !self.take_call(end, link) {
            return Ok(());
        }
        self.hang_up(link);
        let (text, refused) = ("no answer".to_owned(), false);
        let failed = RequesterInput::CallFailed { text, refused };
        self.requester_input(end, close.map_or(failed, RequesterInput::CallClosed))
    }
}
