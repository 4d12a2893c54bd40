//! Withholds deliveries from a connection that must move, so that its application can finish and acknowledge those that it has.

use std::time::Instant;

use ferrymq_amqp::{Error, LinkId, Terminus};

use super::Bridge;
use crate::sessions::evacuation::ACKNOWLEDGEMENT_WAIT;

/// What a consumer reads, which decides when it is stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Feed {
    /// First.
    Work,
    /// When the work is acknowledged, because a listener may wait for one.
    Replies,
    /// Never: it browses, or its messages end with the connection.
    Transient,
}

#[derive(Debug, Default)]
pub(super) struct WindDown {
    is_active: bool,
    reconnect: Option<Box<Reconnect>>,
}

/// A consumer must follow its source to another member.
#[derive(Debug)]
struct Reconnect {
    link: LinkId,
    farewell: Error,
    left: usize,
    progress_at: Instant,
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
            _ if terminus.is_browser || terminus.is_dynamic || !lasts => Feed::Transient,
            Some(selector) if selector.contains("JMSCorrelationID") => Feed::Replies,
            _ => Feed::Work,
        }
    }

    pub(super) fn reconnect_when_settled(&mut self, link: LinkId, farewell: Error) {
        if let Some(consumer) = self.consumer(link) {
            consumer.end_supply();
        }
        self.wind_down.reconnect.get_or_insert_with(|| {
            Box::new(Reconnect {
                link,
                farewell,
                left: usize::MAX,
                progress_at: Instant::now(),
            })
        });
    }

    /// Call it before consumers are served. Returns the deliveries that a move would repeat; `None` unless deliveries are withheld.
    pub(in crate::amqp) fn wind_down(&mut self, must_leave: bool) -> Option<usize> {
        let is_active = must_leave || self.wind_down.reconnect.is_some();
        if !std::mem::replace(&mut self.wind_down.is_active, is_active) && !is_active {
            return None;
        }
        let work = self.withhold(Feed::Work, is_active);
        let replies = self.withhold(Feed::Replies, is_active && work == 0);
        // Replies that still flow must not look like progress.
        let left = if work > 0 { work } else { replies };
        if let Some(reconnect) = &mut self.wind_down.reconnect {
            if std::mem::replace(&mut reconnect.left, left) > left {
                reconnect.progress_at = Instant::now();
            }
            if left == 0 || reconnect.progress_at.elapsed() >= ACKNOWLEDGEMENT_WAIT {
                self.moves.leave(reconnect.farewell.clone());
            } else {
                // The end of the pause calls this again.
                self.paused.insert(reconnect.link);
            }
        }
        is_active.then_some(left)
    }

    fn withhold(&mut self, feed: Feed, withholds: bool) -> usize {
        let mut left = 0;
        for (id, link) in self.links.iter_mut().filter(|(_, it)| it.feed() == feed) {
            let Some(consumer) = link.consumer() else {
                continue;
            };
            // A move rolls a transaction back, which tells its application that the messages return.
            let may_repeat = !(self.is_qpid_jms && consumer.unsettled().is_transacted());
            if consumer.withhold(withholds && may_repeat) {
                self.due.insert(*id);
            }
            if may_repeat {
                left += consumer.outstanding();
            }
        }
        left
    }
}
