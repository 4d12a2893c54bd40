//! The consumers of each Qpid JMS session: which of them share their keys, and what its transactions and probes say of their
//! [buffers](super::jms_buffer).

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_amqp::{Command, Error, Event, LinkId, Outcome, Role};

use super::jms_buffer::JmsBuffer;
use super::links::consumer_of;
use super::settlement::Decision;
use super::{Bridge, Peer};
use crate::amqp::{tell, try_again};

const BLOCKED: &str = "a rollback after a reconnect dropped a consumer's whole prefetch, so it asks for no more messages; connect again";

const STALE: &str = "a commit that failed after a reconnect left returned messages in a consumer's prefetch; connect again";

const NEEDS_EXPIRY: &str = "If the URL has jms.localMessageExpiry=false, remove that option or use a transacted session: ORDERKEY needs the client to skip expired probes";

#[derive(Debug, Default)]
pub(super) struct JmsSessions {
    /// By session, oldest first. Those that have ended stay until the next one attaches.
    consumers: BTreeMap<u16, Vec<LinkId>>,
    /// The client has granted credit or sent a message. It restores all its links before it does that.
    is_in_use: bool,
    /// The client does not check expiry, and has given a probe to the application.
    shows_probes: bool,
    /// Sessions with a stale buffer. Only a reconnect empties it, and until then they must commit nothing.
    stale: BTreeSet<u16>,
}

impl JmsSessions {
    pub(super) const fn hides_probes(&self) -> bool {
        !self.shows_probes
    }

    pub(super) fn has_stale(&self) -> bool {
        !self.stale.is_empty()
    }

    pub(super) fn is_stale(&self, session: u16) -> bool {
        self.stale.contains(&session)
    }
}

impl Bridge {
    /// The buffer of a link that is about to be attached, if that is a consumer or browser of Qpid JMS.
    pub(super) fn new_jms_buffer(&mut self, link: LinkId) -> Option<JmsBuffer> {
        let request = self.links.get(&link)?.request()?;
        if !self.is_qpid_jms || request.role != Role::Consumer {
            return None;
        }
        if request.is_presettled || request.terminus.is_browser {
            return Some(JmsBuffer::default());
        }
        let is_transacted = request.is_transacted;
        let consumers = self
            .jms_sessions
            .consumers
            .entry(link.session())
            .or_default();
        consumers.retain(|it| self.links.contains_key(it));
        // Without a transaction, two open consumers could each buffer a message of one key.
        let mut succeeded = BTreeSet::new();
        let predecessor = consumers.iter().rev().find_map(|id| {
            let earlier = self.links.get_mut(id)?.consumer()?;
            succeeded.extend(earlier.buffer.predecessor().map(|it| it.link));
            earlier
                .as_predecessor()
                .filter(|_| is_transacted || !succeeded.contains(id))
        });
        consumers.push(link);
        Some(JmsBuffer::new(
            is_transacted && !self.jms_sessions.is_in_use,
            predecessor,
        ))
    }

    pub(super) fn follow_jms_session(&mut self, event: &Event) {
        self.jms_sessions.is_in_use |=
            matches!(event, Event::CreditChanged { .. } | Event::Received { .. });
        let commits = match event {
            Event::Declared { .. } => None,
            Event::Discharged { commit, .. } => Some(*commit),
            Event::CreditChanged { link, credit, .. } => {
                let consumer = consumer_of(&mut self.links, *link);
                if consumer.is_some_and(|it| it.buffer.is_stale_at_grant(*credit)) {
                    self.note_stale(link.session());
                }
                return;
            }
            _ => return,
        };
        let mut stale = None;
        let consumers = event
            .session()
            .and_then(|it| self.jms_sessions.consumers.get(&it));
        for link in consumers.into_iter().flatten() {
            let Some(consumer) = consumer_of(&mut self.links, *link) else {
                continue;
            };
            let before = consumer.buffer.unsettled_max();
            match commits {
                Some(true) => consumer.buffer.note_commit(),
                Some(false) => consumer.buffer.note_rollback(),
                None if consumer.is_stale_at_declare() => stale = Some(link.session()),
                None => consumer.note_declare(),
            }
            if consumer.buffer.unsettled_max() != before {
                self.due.insert(*link);
            }
        }
        if let Some(session) = stale {
            self.note_stale(session);
        }
    }

    /// The Java library empties its buffers itself.
    fn note_stale(&mut self, session: u16) {
        if self.library.is_none() {
            self.jms_sessions.stale.insert(session);
            self.depart(Some(try_again(STALE)));
        }
    }

    /// Names the client's option if that may be why the deliveries of a consumer were backed out.
    pub(super) fn with_probe_advice(&mut self, link: LinkId, error: Error) -> Error {
        let shows_probes = self.jms_sessions.shows_probes;
        if error.condition() == "amqp:transaction:rollback"
            && let Some(consumer) = consumer_of(&mut self.links, link)
            && consumer.unsettled.is_jms_without_transaction()
            && (shows_probes || consumer.has_message_as_probe())
        {
            let cause = error.description().trim_end_matches('.');
            return Error::new(error.condition(), format!("{cause}. {NEEDS_EXPIRY}"));
        }
        error
    }

    pub(super) fn probe_settled(
        &mut self,
        peer: &mut Peer<'_>,
        (link, tag): (LinkId, u64),
        outcome: &Outcome,
    ) {
        let predecessor = self.consumer(link).and_then(|it| it.buffer.predecessor());
        let follows_unsettled = predecessor.is_some_and(|it| self.links.contains_key(&it.link));
        let Some(consumer) = consumer_of(&mut self.links, link) else {
            return;
        };
        // With credit left, a release comes from a listener that threw. Otherwise the client releases its whole buffer.
        let was_shown = *outcome == Outcome::Accepted
            || (*outcome == Outcome::Released
                && consumer.has_credit()
                && !consumer.unsettled.is_transacted());
        self.jms_sessions.shows_probes |= was_shown;
        let was_reached = was_shown
            || matches!(
                outcome,
                Outcome::Modified {
                    undeliverable_here: true,
                    ..
                }
            );
        let has_passed = was_reached && consumer.unsettled.has_any_before(tag);
        if !consumer.unsettled.is_transacted() {
            let is_waiting = has_passed || (was_reached && follows_unsettled);
            return consumer.probe_settled(is_waiting && !was_shown);
        }
        if has_passed {
            for sequence in consumer.unsettled.take_before(tag) {
                self.calls
                    .settle((link, consumer.call), sequence, Decision::UNSEEN, None);
            }
            if consumer.buffer.may_be_blocked() && peer.connection.credit(link) == 0 {
                // Only a client that reconnects by itself gets here.
                tell(peer.connection, Command::Close(Some(try_again(BLOCKED))));
            }
        }
        consumer.probe_settled(false);
    }
}
