//! Who has which queue open, and who holds which message.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry::{Occupied, Vacant};
use std::ops::Bound::Unbounded;

use ferrymq_types::{ObjectId, Sequence, Timestamp};

use super::StatusHandler;
use crate::api::{ConsumerStatus, HandleKey, HandleStatus, State};
use crate::queries::HandleBookmark;
use crate::transactions::UnitOfWork;
use crate::work::{Page, counted};

type Found = BTreeMap<HandleKey, HandleStatus>;

impl StatusHandler<'_> {
    /// Lists a page of the handles and consumers. Returns whether it was the last.
    pub(crate) fn handles(
        &self,
        now: Timestamp,
        (units, handles, named): &mut HandleBookmark,
        found: &mut Found,
    ) -> bool {
        let mut page = Page::new();
        let has_units = page.visit_nested(
            units,
            |rest| self.transactions.units_in(rest),
            |page, mark, _, unit| {
                page.visit(
                    mark,
                    |(from, _)| unit.gets.range(from),
                    |_, locked| {
                        let (taker, since) = (locked.taker, locked.taker.since);
                        let key = (taker.connection, taker.handle, locked.queue);
                        if let Some(it) = self.consumer(found, key) {
                            it.unsettled = it.unsettled.saturating_add(1);
                            it.oldest = Some(it.oldest.unwrap_or(since).min(since));
                            it.last_get = it.last_get.max(Some(since));
                        }
                    },
                )
            },
        );
        has_units
            && page.visit(
                handles,
                |rest| self.connections.handles_in(rest),
                |&(connection, handle), open| {
                    let local = open.queue.and_then(|id| self.queues.get(id));
                    let id = open.queue.unwrap_or(ObjectId::ZERO);
                    let key = (connection, Some(handle), id);
                    let holding = found.get(&key).and_then(|it| it.consumer);
                    let mut consumer = holding.or(open.options.input.map(|_| Default::default()));
                    if let Some(status) = &mut consumer {
                        open.consumption.add_to(status, now);
                    }
                    let status = HandleStatus {
                        queue: local.map_or(&open.name.queue, |q| q.name()).clone(),
                        options: Some(open.options),
                        consumer,
                        owner: None,
                    };
                    found.insert(key, status);
                },
            )
            && page.visit(
                named,
                |rest| self.connections.named_gets_in(rest),
                |connection, queues| {
                    for (queue, counters) in queues {
                        let key = (*connection, None, *queue);
                        if (!counters.is_idle(now) || found.contains_key(&key))
                            && let Some(status) = self.consumer(found, key)
                        {
                            counters.add_to(status, now);
                        }
                    }
                },
            )
    }

    /// The status of a consumer, as one without a handle if it is new. `None` if its queue is gone.
    fn consumer<'a>(&self, found: &'a mut Found, key: HandleKey) -> Option<&'a mut ConsumerStatus> {
        let (connection, _, queue) = key;
        let status = match found.entry(key) {
            Occupied(known) => known.into_mut(),
            Vacant(new) => {
                let text = |it: Option<&str>| it.unwrap_or_default().to_owned();
                let application = self.connections.application(connection);
                new.insert(HandleStatus {
                    queue: self.queues.get(queue)?.name().clone(),
                    options: None,
                    consumer: None,
                    owner: Some((text(self.connections.user(connection)), text(application))),
                })
            }
        };
        Some(status.consumer.get_or_insert_default())
    }

    /// Who has locked a message; empty if nobody has.
    pub(super) fn holder(&self, queue: ObjectId, sequence: Sequence, state: State) -> String {
        let in_unit = |has: &dyn Fn(&UnitOfWork) -> bool| {
            let mut open = self.transactions.units_in((Unbounded, Unbounded));
            open.find(|(_, unit)| has(unit)).map(|it| it.1.connection)
        };
        let connection = match state {
            State::Locked => in_unit(&|unit| unit.gets.get(sequence).is_some()),
            State::Uncommitted => {
                in_unit(&|unit| counted(&unit.puts).any(|(_, put)| *put == sequence))
            }
            State::Browsed => self.connections.browser_of(sequence),
            State::Channel => {
                let sender = self.queues.get(queue).and_then(|q| q.sender());
                let idle = || "a channel's batch in doubt".to_owned();
                return sender.map_or_else(idle, |name| format!("channel {name}"));
            }
            State::Available
            | State::Fetching
            | State::Damaged
            | State::Delayed
            | State::Poison => return String::new(),
        };
        connection.map_or_else(
            || "a prepared XA branch".to_owned(),
            |it| format!("{}, connection {:016X}", self.connections.actor(it), it.0),
        )
    }
}
