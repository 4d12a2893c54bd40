//! When operators are to look at a queue with dead messages, and when no more.

use core::time::Duration;
use std::collections::BTreeMap;

use ferrymq_types::Timestamp;

/// How long dead messages may lie there while nobody does anything.
pub const UNATTENDED_MAX: Duration = Duration::from_secs(15 * 60);

/// By which the growth of a queue is judged, two in a row; and for how long it is said that a queue did not take what failed.
pub const GROWTH_WINDOW: Duration = Duration::from_secs(5 * 60);

/// The shortest time for which an urgent alert is raised.
const URGENT_MIN: Duration = Duration::from_secs(10);

/// What is wrong with a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Alert {
    /// Dead messages lie there, no rule sees to them, and none left for a while.
    Unattended,
    /// More die than leave, for a while.
    Growing,
    /// A message died of which a rule says that operators have to know at once.
    Urgent,
    /// Messages are to leave, and no queue takes them.
    Held,
    /// A message stopped the queue.
    Faulted,
    /// A message was kept from going in circles: it stays.
    Looping,
    /// A queue that is to take what fails did not take a message.
    Refused,
    /// Dead messages are about to be removed, as they are kept no longer.
    Lapsing,
    /// A queue without `ORDERKEY` has delivered JMS groups to several consumers.
    Unordered,
}

impl Alert {
    /// Every alert, with the word for it.
    pub const ALL: [(Self, &'static str); 9] = [
        (Self::Unattended, "unattended"),
        (Self::Growing, "growing"),
        (Self::Urgent, "urgent"),
        (Self::Held, "held"),
        (Self::Faulted, "faulted"),
        (Self::Looping, "looping"),
        (Self::Refused, "refused"),
        (Self::Lapsing, "lapsing"),
        (Self::Unordered, "unordered"),
    ];

    /// What it means, for operators.
    #[must_use]
    pub const fn meaning(self) -> &'static str {
        match self {
            Self::Unattended => "no rule or operator has handled its dead letters for 15 minutes",
            Self::Growing => "more dead letters arrive than leave",
            Self::Urgent => "a dead letter matched a rule with ALERT(YES)",
            Self::Held => {
                "no backout or dead-letter queue accepts a failed message, or ORDERACT(HOLD) keeps it"
            }
            Self::Faulted => "a poison message stopped the queue",
            Self::Looping => "a message is held to prevent a dead-letter loop",
            Self::Refused => "a backout or dead-letter queue refused a message",
            Self::Lapsing => "dead letters are about to reach DLQEXPIRY",
            Self::Unordered => {
                "JMS groups go to several consumers in any order; set ORDERKEY('JMSXGroupID')"
            }
        }
    }

    /// The word for it.
    #[must_use]
    pub fn word(self) -> &'static str {
        let mut all = Self::ALL.into_iter();
        all.find(|(alert, _)| *alert == self)
            .map_or("", |(_, word)| word)
    }
}

/// A queue at one time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Sample {
    /// Dead messages.
    pub dead: u64,
    /// Those that nobody sees to.
    pub unattended: u64,
    /// Messages that no queue takes.
    pub held: u64,
    /// Whether a message stopped the queue.
    pub faulted: bool,
    /// Dead messages that ever came, and that ever left.
    pub came: u64,
    /// See `came`.
    pub left: u64,
    /// Those of them that operators had to know of.
    pub urgent: u64,
    /// Messages that were ever kept from going in circles.
    pub loops: u64,
    /// How often a queue did not take what failed.
    pub refusals: u64,
    /// Whether dead messages are about to be removed.
    pub lapsing: bool,
    /// Whether it has delivered JMS groups to several consumers, and still has no `ORDERKEY`.
    pub unordered: bool,
}

/// What is known of a queue from the times before.
#[derive(Debug, Clone, Default)]
pub struct Watch {
    last: Sample,
    /// Since when dead messages lie there and none left.
    still: Option<Timestamp>,
    /// When a queue was last seen not to take what failed.
    refused: Option<Timestamp>,
    /// When the present window began, the queue then, and how many windows before it grew.
    window: Option<(Timestamp, Sample, u32)>,
    raised: BTreeMap<Alert, Timestamp>,
}

impl Watch {
    /// Begins to watch a queue that is so: what was counted before raises nothing.
    #[must_use]
    pub fn new(first: Sample) -> Self {
        Self {
            last: first,
            ..Self::default()
        }
    }

    /// Takes a look; says which alerts begin and which end.
    pub fn observe(&mut self, now: Timestamp, sample: Sample) -> Vec<(Alert, bool)> {
        if sample.unattended == 0 {
            self.still = None;
        } else if sample.left > self.last.left || self.still.is_none_or(|since| since > now) {
            self.still = Some(now);
        }
        let unattended = self
            .still
            .is_some_and(|since| now.since(since) >= UNATTENDED_MAX);
        let grew = self.grows(now, sample);
        // Such a one ends when nothing is left that it could be about.
        let lasts = |alert| {
            let is_there = sample.dead > 0 || sample.held > 0;
            self.raised.contains_key(&alert) && is_there
        };
        // A rule may remove the message at once; the alert must still be seen.
        let is_recent = self
            .raised
            .get(&Alert::Urgent)
            .is_some_and(|since| *since <= now && now.since(*since) < URGENT_MIN);
        let urgent = sample.urgent > self.last.urgent || is_recent || lasts(Alert::Urgent);
        let looping = sample.loops > self.last.loops || lasts(Alert::Looping);
        if sample.refusals > self.last.refusals {
            self.refused = Some(now);
        }
        self.refused = self
            .refused
            .filter(|at| *at <= now && now.since(*at) < GROWTH_WINDOW);
        self.last = sample;
        let now_so = [
            // It ends when something is done: that one is not raised and cleared by turns.
            (Alert::Unattended, unattended),
            (Alert::Growing, grew),
            (Alert::Urgent, urgent),
            (Alert::Held, sample.held > 0),
            (Alert::Faulted, sample.faulted),
            (Alert::Looping, looping),
            (Alert::Refused, self.refused.is_some()),
            (Alert::Lapsing, sample.lapsing),
            (Alert::Unordered, sample.unordered),
        ];
        let mut changed = Vec::new();
        for (alert, is_so) in now_so {
            match (self.raised.contains_key(&alert), is_so) {
                (false, true) => {
                    self.raised.insert(alert, now);
                    changed.push((alert, true));
                }
                (true, false) => {
                    self.raised.remove(&alert);
                    changed.push((alert, false));
                }
                (true, true) | (false, false) => {}
            }
        }
        changed
    }

    /// Whether more died than left in each of the last two windows.
    fn grows(&mut self, now: Timestamp, sample: Sample) -> bool {
        let was_raised = self.raised.contains_key(&Alert::Growing);
        let Some((began, then, grown)) = self.window.filter(|(began, ..)| *began <= now) else {
            self.window = Some((now, sample, 0));
            return was_raised;
        };
        if now.since(began) < GROWTH_WINDOW {
            return was_raised;
        }
        let came = sample.came.saturating_sub(then.came);
        let left = sample.left.saturating_sub(then.left);
        let grown = if came > left && sample.dead > then.dead {
            grown.saturating_add(1)
        } else {
            0
        };
        self.window = Some((now, sample, grown));
        // One window without growth ends it.
        grown >= 2 || was_raised && grown > 0
    }

    /// The alerts that are on, and since when.
    pub fn raised(&self) -> impl Iterator<Item = (Alert, Timestamp)> {
        self.raised.iter().map(|(alert, since)| (*alert, *since))
    }

    /// Whether there is nothing to watch.
    #[must_use]
    pub fn is_over(&self) -> bool {
        let Sample {
            dead,
            held,
            faulted,
            ..
        } = self.last;
        dead == 0 && held == 0 && !faulted && self.raised.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(minutes: u64) -> Timestamp {
        Timestamp::ZERO.saturating_add(Duration::from_mins(minutes))
    }

    fn dead(dead: u64, left: u64) -> Sample {
        Sample {
            dead,
            unattended: dead,
            came: dead.saturating_add(left),
            left,
            ..Sample::default()
        }
    }

    #[test]
    fn what_nobody_sees_to_is_said_after_a_quarter_of_an_hour_and_once() {
        let mut watch = Watch::default();
        assert_eq!(watch.observe(at(0), dead(3, 0)), []);
        assert_eq!(watch.observe(at(14), dead(3, 0)), []);
        // Somebody does something: the time begins anew.
        assert_eq!(watch.observe(at(15), dead(2, 1)), []);
        assert_eq!(watch.observe(at(29), dead(2, 1)), []);
        let raised = [(Alert::Unattended, true)];
        assert_eq!(watch.observe(at(30), dead(2, 1)), raised);
        assert_eq!(watch.observe(at(31), dead(2, 1)), []);
        assert_eq!(
            watch.observe(at(32), dead(0, 3)),
            [(Alert::Unattended, false)]
        );
        assert!(watch.is_over());
        // What waits for a rule is seen to.
        let waits = Sample {
            unattended: 0,
            ..dead(3, 3)
        };
        assert_eq!(watch.observe(at(33), waits), []);
        assert_eq!(watch.observe(at(99), waits), []);
    }

    #[test]
    fn growth_is_said_after_two_windows_and_ends_with_one() {
        let mut watch = Watch::default();
        let looks = [
            (0, 1, None),
            (5, 2, None),
            (10, 3, Some(true)),
            (12, 3, None),
            (15, 4, None),
            (20, 4, Some(false)),
            (25, 5, None),
        ];
        for (minute, depth, expected) in looks {
            // Something leaves now and then, so that it is not unattended.
            let changed = watch.observe(at(minute), dead(depth, minute / 5));
            let growing: Vec<bool> = changed
                .iter()
                .filter(|(alert, _)| *alert == Alert::Growing)
                .map(|(_, raised)| *raised)
                .collect();
            assert_eq!(growing, Vec::from_iter(expected), "minute {minute}");
        }
    }

    #[test]
    fn some_are_said_at_once() {
        let mut watch = Watch::default();
        let bad = Sample {
            held: 1,
            faulted: true,
            urgent: 1,
            ..dead(1, 0)
        };
        let all = [Alert::Urgent, Alert::Held, Alert::Faulted];
        assert_eq!(watch.observe(at(0), bad), all.map(|alert| (alert, true)));
        assert_eq!(watch.raised().count(), 3);
        let mended = Sample {
            urgent: 1,
            ..dead(0, 1)
        };
        assert_eq!(
            watch.observe(at(1), mended),
            all.map(|alert| (alert, false))
        );
    }

    #[test]
    fn a_refusal_is_said_for_a_while_and_a_loop_as_long_as_something_is_there() {
        let mut watch = Watch::default();
        let bad = Sample {
            held: 1,
            loops: 1,
            refusals: 1,
            lapsing: true,
            ..Sample::default()
        };
        let all = [Alert::Held, Alert::Looping, Alert::Refused, Alert::Lapsing];
        assert_eq!(watch.observe(at(0), bad), all.map(|alert| (alert, true)));
        let lapsed = Sample {
            lapsing: false,
            ..bad
        };
        assert_eq!(watch.observe(at(4), lapsed), [(Alert::Lapsing, false)]);
        assert_eq!(watch.observe(at(5), lapsed), [(Alert::Refused, false)]);
        let gone = Sample { held: 0, ..lapsed };
        let over = [(Alert::Held, false), (Alert::Looping, false)];
        assert_eq!(watch.observe(at(6), gone), over);
        assert!(watch.is_over());
    }

    #[test]
    fn what_was_counted_before_raises_nothing() {
        let before = Sample {
            urgent: 7,
            loops: 7,
            refusals: 7,
            ..dead(0, 7)
        };
        let mut watch = Watch::new(before);
        let another = Sample {
            dead: 1,
            came: 8,
            ..before
        };
        assert_eq!(watch.observe(at(0), another), []);
    }

    #[test]
    fn a_clock_that_went_back_raises_nothing() {
        let mut watch = Watch::default();
        watch.observe(at(1_000), dead(1, 0));
        assert_eq!(watch.observe(at(10), dead(1, 0)), []);
        assert_eq!(watch.observe(at(24), dead(1, 0)), []);
        assert_eq!(
            watch.observe(at(25), dead(1, 0)),
            [(Alert::Unattended, true)]
        );
    }
}
