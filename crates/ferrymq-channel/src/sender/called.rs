//! A requester calls: a server sends over its connection, a sender calls back.

use core::fmt;

use ferrymq_types::Timestamp;

use super::{Caller, Effects, EndStep, Phase, SenderEffect, SenderMca, SenderTimer};
use crate::{Address, CallAnswer, ChannelState, Close, CloseReason, Event};

/// A way to the partner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Route {
    /// One of `CONNAME`.
    Address(Address),
    /// The connection of a requester, which called from there.
    Call(String),
}

impl Route {
    pub(super) const fn is_call(&self) -> bool {
        matches!(self, Self::Call(_))
    }
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => address.fmt(f),
            Self::Call(from) => f.write_str(from),
        }
    }
}

impl SenderMca {
    /// Whether there is a way to the partner: without `CONNAME` its requester must call.
    pub(super) fn can_begin(&self) -> bool {
        let config = self.next_config.as_deref().unwrap_or(&self.config);
        self.caller.is_some() || !config.addresses.is_empty()
    }

    /// The ways of a new try: a requester that called is there, addresses may not be.
    pub(super) fn routes(&mut self) -> Vec<Route> {
        match self.caller.take() {
            Some(caller) => vec![Route::Call(caller.connection_name)],
            None => {
                let addresses = self.config.addresses.iter().cloned();
                addresses.map(Route::Address).collect()
            }
        }
    }

    pub(super) fn called(&mut self, now: Timestamp, caller: Caller, effects: &mut Effects) {
        if let Some(refusal) = self.refusal(&caller) {
            effects.push(SenderEffect::EndCall(refusal));
            return;
        }
        let calls_back = match self.config.call_answer {
            CallAnswer::CallBack => {
                let close = Close::new(CloseReason::CallsBack, "the sender calls back");
                effects.push(SenderEffect::EndCall(close));
                true
            }
            CallAnswer::Send => {
                self.caller = Some(caller);
                false
            }
        };
        match self.phase {
            Phase::Resting => {
                self.cancel_timer(SenderTimer::Retry, effects);
                self.begin(effects);
            }
            Phase::Ending(step) => {
                self.triggered_while_ending = true;
                if let Some(backout) = &mut self.backout {
                    backout.restarts_at_once = true;
                }
                // Who calls has no conversation any more.
                if step == EndStep::Told {
                    self.ended(now, effects);
                }
            }
            Phase::Opening => {}
            Phase::Connecting(_) | Phase::Binding(_) if calls_back => {}
            Phase::Connecting(_) | Phase::Binding(_) | Phase::Settling | Phase::Running => {
                // The partner would not call if it knew of a conversation: what is here is the dead half of one.
                let text = "the partner lost the connection and is reconnecting";
                self.report(Event::ConnectionClosed(text.into()), effects);
                let close = Close::new(CloseReason::Superseded, text);
                self.break_off(now, Some(close), effects);
                self.begin(effects);
            }
        }
    }

    fn refusal(&self, caller: &Caller) -> Option<Close> {
        let partner = self.agreed.as_ref().map(|a| &a.queue_manager);
        if self.state == ChannelState::Stopped || self.stop.is_some() {
            let text = "the channel is stopped at this end";
            Some(Close::new(CloseReason::ChannelStopped, text))
        } else if partner.is_some_and(|p| *p != caller.queue_manager) {
            let text = "the channel runs with another queue manager";
            Some(Close::new(CloseReason::InUse, text))
        } else {
            None
        }
    }

    /// A requester that waits is told that there will be no conversation.
    pub(super) fn end_call(&mut self, reason: CloseReason, effects: &mut Effects) {
        if self.caller.take().is_some() {
            let close = Close::new(reason, "the channel cannot run now");
            effects.push(SenderEffect::EndCall(close));
        }
    }
}
