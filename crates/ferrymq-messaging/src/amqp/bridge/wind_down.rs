//! Withholds deliveries from a connection that must move, so that its application can finish and acknowledge those that it has.

use std::time::Instant;

use ferrymq_amqp::{Error, LinkId, Terminus};
use ferrymq_runtime::sessions::evacuation::{ACKNOWLEDGEMENT_WAIT, Scope};
use ferrymq_runtime::text::shorten;
use tracing::warn;

use super::Bridge;
use crate::amqp::group::Visit;
use crate::amqp::try_again;
use crate::application::Caller;

/// What a consumer reads, which decides when it is stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Feed {
    /// First.
    Work,
    /// A shared non-durable subscription. Like work if other consumers may stay, and otherwise never.
    SharedPublications,
    /// When the work is acknowledged, because a listener may wait for one.
    Replies,
    /// Never: it browses, or its messages end with the connection.
    Transient,
}

#[derive(Debug, Default)]
pub(super) struct WindDown {
    is_active: bool,
    departure: Option<Box<Departure>>,
}

/// The connection closes once all is acknowledged. Only the idle timeout of its consumers limits that wait,
/// unless an application waits for it because its buffer is stale.
#[derive(Debug)]
struct Departure {
    /// Set if a consumer needs a new connection, as to follow its source to another member; otherwise the connection was dismissed.
    farewell: Option<Error>,
    warns_at: Option<Instant>,
}

impl Bridge {
    pub(super) fn feed(&self, terminus: &Terminus) -> Feed {
        let lasts = terminus.destination().is_some_and(|it| {
            if it.kind.is_topic() {
                terminus.is_durable
            } else {
                !self.is_temporary(&it)
            }
        });
        match &terminus.selector {
            _ if terminus.is_shared && !lasts => Feed::SharedPublications,
            _ if terminus.is_browser || terminus.is_dynamic || !lasts => Feed::Transient,
            Some(selector) if selector.contains("JMSCorrelationID") => Feed::Replies,
            _ => Feed::Work,
        }
    }

    pub(super) fn reconnect_when_settled(&mut self, link: LinkId, farewell: Error) {
        if let Some(consumer) = self.consumer(link) {
            consumer.end_supply();
        }
        self.depart(Some(farewell));
    }

    pub(in crate::amqp) fn dismiss(&mut self) {
        self.depart(None);
    }

    pub(super) fn depart(&mut self, farewell: Option<Error>) {
        let warns_at = Some(Instant::now() + ACKNOWLEDGEMENT_WAIT);
        (self.wind_down.departure)
            .get_or_insert_with(|| Box::new(Departure { farewell, warns_at }));
    }

    /// Call it before consumers are served, with the scope of an evacuation that includes this connection.
    /// Returns the deliveries that a move would repeat; `None` unless deliveries are withheld.
    pub(in crate::amqp) fn wind_down(
        &mut self,
        caller: &Caller,
        scope: Option<Scope>,
    ) -> Option<usize> {
        let departure = self.wind_down.departure.as_ref();
        let is_active = scope.is_some() || departure.is_some();
        let leaves_with_all = matches!(scope, Some(Scope::Tied | Scope::All))
            && departure.is_none_or(|it| it.farewell.is_none());
        if !std::mem::replace(&mut self.wind_down.is_active, is_active) && !is_active {
            return None;
        }
        let shared = self.withhold(Feed::SharedPublications, is_active && !leaves_with_all);
        let work = self.withhold(Feed::Work, is_active) + if leaves_with_all { 0 } else { shared };
        let replies = self.withhold(Feed::Replies, is_active && work == 0);
        // Replies that still flow must not look like progress.
        let left = if work > 0 { work } else { replies };
        // A transaction that the close breaks could leave the next stale buffer, and so on for ever.
        let has_stale = self.jms_sessions.has_stale();
        let is_due = |it: &mut Box<Departure>| {
            let is_late = it.warns_at.is_none_or(|at| at <= Instant::now());
            (left == 0 && (!has_stale || self.units.is_empty())) || (has_stale && is_late)
        };
        if let Some(departure) = self.wind_down.departure.take_if(is_due) {
            let farewell = departure
                .farewell
                .or_else(|| self.visit().and_then(Visit::leave));
            self.moves.leave(farewell.unwrap_or_else(|| {
                try_again("the queue manager hands over to another member; connect again")
            }));
        } else if let Some(departure) = &mut self.wind_down.departure
            && departure
                .warns_at
                .take_if(|at| *at <= Instant::now())
                .is_some()
        {
            warn!(
                id = "FMQ9713W",
                qmgr = %caller.queue_manager_name(),
                client = shorten(&self.client_id, 100),
                messages = left,
                "an AMQP client must move to another member, and gets no messages until it has acknowledged those that it holds; STOP CONN moves it now and delivers them again"
            );
        }
        is_active.then_some(left)
    }

    fn withhold(&mut self, feed: Feed, withholds: bool) -> usize {
        let mut left = 0;
        for (id, link) in self.links.iter_mut().filter(|(_, it)| it.feed == feed) {
            let Some(consumer) = link.consumer() else {
                continue;
            };
            // A move rolls a transaction back, which tells its application that the messages return.
            let may_repeat = !(self.is_qpid_jms && consumer.unsettled.is_transacted())
                || self.jms_sessions.has_stale();
            if consumer.withhold(withholds && may_repeat) {
                self.due.insert(*id);
            }
            if may_repeat && !self.jms_sessions.is_stale(id.session()) {
                left += consumer.outstanding();
            }
        }
        left
    }
}
