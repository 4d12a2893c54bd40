//! Holds the answers to puts and commits until their messages have reached the home.

use std::ops::Bound::Unbounded;
use std::time::Duration;

use ferrymq_types::{
    ObjectId, Position, ReasonCode, Sequence, Timestamp, UnitOfWorkId, UnitOfWorkRow,
};

use super::{Forwarding, Place, REVIEW_INTERVAL};
use crate::api::{Effect, Failure, RequestId, Step, id_range};
use crate::catalog::Catalog;
use crate::queues::Queues;
use crate::redistribution::transit::may_be_moving;
use crate::work::{BTreeMap, VecDeque};

/// How long an answer waits for the home. Then the call is in doubt.
const CONFIRMATION_WAIT: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Answers {
    /// By the queue of the message that each waits for, in the order of sending.
    by_queue: BTreeMap<ObjectId, VecDeque<Unconfirmed>>,
    /// Where each of their messages is now.
    places: BTreeMap<Sequence, Place>,
    has_recovered: bool,
}

/// Committed work whose messages are on their way.
#[derive(Debug)]
struct Unconfirmed {
    work: Work,
    /// Its last message on each outbox.
    messages: Vec<Place>,
    /// The answers to the call, and to questions about its outcome.
    answers: Vec<Held>,
}

#[derive(Debug)]
enum Work {
    Call(Option<UnitOfWorkId>),
    /// Any work from before this start: an outcome does not say where its messages went.
    Before(Timestamp),
}

#[derive(Debug)]
struct Held {
    id: RequestId,
    reply: Effect,
    since: Timestamp,
    /// JMS cannot ask for an outcome, and would repeat work that is in doubt. So it waits for as long as its connection lasts.
    is_jms: bool,
}

impl Held {
    /// Takes the successful answer to `id` out of the effects after `from`.
    fn take(step: &mut Step<'_>, from: usize, (id, is_jms): (RequestId, bool)) -> Option<Self> {
        let is_it = |effect: &Effect| matches!(effect, Effect::Reply { id: of, reply: Ok(_), .. } if *of == id);
        let at = step.effects.iter().skip(from).position(is_it)?;
        Some(Self {
            id,
            reply: step.effects.remove(from.saturating_add(at)),
            since: step.now,
            is_jms,
        })
    }
}

impl Answers {
    pub(super) fn is_empty(&self) -> bool {
        self.by_queue.is_empty()
    }

    pub(super) fn waits_for(&self, queue: ObjectId) -> bool {
        self.places.values().any(|(on, _)| *on == queue)
    }

    fn add(&mut self, unconfirmed: Unconfirmed) {
        for place in &unconfirmed.messages {
            self.places.entry(place.1).or_insert(*place);
        }
        if let Some((queue, _)) = unconfirmed.messages.last() {
            self.by_queue
                .entry(*queue)
                .or_default()
                .push_back(unconfirmed);
        }
    }
}

impl Forwarding {
    /// Holds the answer to a call if it has put messages on an outbox. `effects` and `woken` are the counts before the call.
    pub(crate) fn hold_answer(
        &mut self,
        queues: &Queues,
        step: &mut Step<'_>,
        asker: (RequestId, bool),
        unit: Option<UnitOfWorkId>,
        (effects, woken): (usize, usize),
    ) {
        let mut last = BTreeMap::new();
        for it in queues.woken_since(woken) {
            if !it.is_offer && self.outboxes.contains_key(&it.queue) {
                last.insert(it.queue, it.key.sequence);
            }
        }
        if !last.is_empty()
            && let Some(held) = Held::take(step, effects, asker)
        {
            self.answers.add(Unconfirmed {
                work: Work::Call(unit),
                messages: last.into_iter().collect(),
                answers: vec![held],
            });
        }
    }

    /// Holds an answer that reports `outcome` again, if the first one would still be held.
    pub(crate) fn hold_outcome(
        &mut self,
        step: &mut Step<'_>,
        asker: (RequestId, bool),
        outcome: &UnitOfWorkRow,
        effects: usize,
    ) {
        let mut all = self.answers.by_queue.values_mut().flatten();
        let found = all.find(|it| match it.work {
            Work::Call(unit) => unit.map(id_range) == Some(id_range(outcome.id)),
            Work::Before(start) => outcome.time <= start,
        });
        if let Some(found) = found {
            found.answers.extend(Held::take(step, effects, asker));
        }
    }

    /// Finds the messages that the last run left on their way, once the homes are known.
    pub(super) fn await_recovered(&mut self, catalog: &Catalog, queues: &Queues, now: Timestamp) {
        if std::mem::replace(&mut self.answers.has_recovered, true) {
            return;
        }
        let peers = catalog.qmgr().uniform_peers();
        let ways = peers
            .filter(|peer| self.outboxes.values().any(|it| *it == peer.queue_manager))
            .filter_map(|peer| catalog.local(&peer.channel.transmission_queue).ok());
        let last_of = |id: ObjectId| {
            let is_outbox = self.outboxes.contains_key(&id);
            let entries = queues.get(id)?.entries(Unbounded);
            let (last, _) = entries
                .filter(|(_, it)| !it.state.is_uncommitted() && (is_outbox || may_be_moving(it)))
                .last()?;
            Some((id, last))
        };
        let all = ways.chain(self.outboxes.keys().copied());
        let messages = all.filter_map(last_of).collect();
        self.answers.add(Unconfirmed {
            work: Work::Before(now),
            messages,
            answers: Vec::new(),
        });
    }

    /// A message has gone to a transmission queue.
    pub(crate) fn note_departure(&mut self, sequence: Sequence, to: Place) {
        if let Some(place) = self.answers.places.get_mut(&sequence) {
            *place = to;
        }
    }

    /// Gives the answers whose messages have arrived, and ends those that have waited too long.
    pub(crate) fn release_answers(&mut self, queues: &Queues, step: &mut Step<'_>) {
        while let Some(mut done) = self.next_confirmed(queues) {
            if let Some((_, sequence)) = done.messages.pop() {
                self.answers.places.remove(&sequence);
            }
            if done.messages.is_empty() {
                step.effects
                    .extend(done.answers.into_iter().map(|it| it.reply));
            } else {
                self.answers.add(done);
            }
        }
        self.answers.by_queue.retain(|_, all| !all.is_empty());
        let now = step.now;
        if self.reviewed <= now && now.since(self.reviewed) < REVIEW_INTERVAL {
            return;
        }
        self.reviewed = now;
        for (queue, all) in &mut self.answers.by_queue {
            let is_late = |held: &mut Held| {
                held.since = held.since.min(now);
                !held.is_jms && now.since(held.since) >= CONFIRMATION_WAIT
            };
            for late in all
                .iter_mut()
                .flat_map(|it| it.answers.extract_if(.., is_late))
            {
                let name = queues.get(*queue).map_or("", |it| it.name().as_str());
                let text = "the home of an ordered queue has not confirmed messages that are on their way to it; do not repeat the call, but ask for its outcome when the home and its channel are back";
                let failure = Failure::of(ReasonCode::IN_DOUBT, &name).explained(text);
                step.reply(late.id, Position::ZERO, Err(failure));
            }
        }
    }

    fn next_confirmed(&mut self, queues: &Queues) -> Option<Unconfirmed> {
        let (outboxes, places) = (&self.outboxes, &self.answers.places);
        let is_on_its_way = |work: &Unconfirmed| {
            let &(queue, sequence) = places.get(&work.messages.last()?.1)?;
            let entry = queues.entry(queue, sequence)?;
            // Otherwise this member has become the home.
            Some(outboxes.contains_key(&queue) || may_be_moving(&entry))
        };
        let mut all = self.answers.by_queue.values_mut();
        all.find(|it| {
            it.front()
                .is_some_and(|first| is_on_its_way(first) != Some(true))
        })?
        .pop_front()
    }
}
