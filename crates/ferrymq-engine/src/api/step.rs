//! One step of the engine: its time and the effects that it appends.

use ferrymq_types::{Position, ReasonCode, Timestamp};

use super::effect::{Effect, Event, Failure};
use super::input::RequestId;
use super::reply::Reply;

/// One step: when it is, and what comes out.
#[derive(Debug)]
pub(crate) struct Step<'a> {
    pub(crate) now: Timestamp,
    pub(crate) effects: &'a mut Vec<Effect>,
}

impl Step<'_> {
    pub(crate) fn reply(&mut self, id: RequestId, after: Position, reply: Result<Reply, Failure>) {
        self.effects.push(Effect::Reply { id, after, reply });
    }

    pub(crate) fn answer(&mut self, id: RequestId, answer: Answer) {
        match answer {
            Ok((after, reply)) => self.reply(id, after, Ok(reply)),
            Err(failure) => self.reply(id, Position::ZERO, Err(failure)),
        }
    }

    pub(crate) fn fail(&mut self, id: RequestId, after: Position, reason: ReasonCode) {
        self.reply(id, after, Err(reason.into()));
    }

    pub(crate) fn report(&mut self, after: Position, event: Event) {
        self.effects.push(Effect::Report { after, event });
    }
}

/// What a request comes to: an answer and the position that it waits for.
pub(crate) type Answer = Result<(Position, Reply), Failure>;
