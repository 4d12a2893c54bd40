//! How often and in which order ActiveMQ Classic redelivers: first in its client, and then through the broker's `redeliveryPlugin`.

use super::table::Group;
use super::xml::Element;
use super::{Field, Reading, Wrong, delay, discards, failures, multiplier};
use crate::judgement::Verdict;

/// The longest delay that a policy can have stands for none: milliseconds of a day.
const NO_CAP: i64 = 86_400_000;

/// Deliveries by a client with the default redelivery policy.
const CLIENT_ATTEMPTS: i64 = 7;

const WITHOUT_PLUGIN: [&str; 2] = [
    "differs in attempts: these are the defaults of Classic's client, whose settings are not in this file. If an application sets maximumRedeliveries, set MAXFAIL to that plus 1",
    "differs in order: ORDER(STRICT) keeps the order that one Classic consumer sees. But on every matching queue, existing ones too, a failed message delays all consumers, a JMS consumer gets one message per commit or acknowledgement, and a uniform cluster does not redistribute the queue. Set ORDER(RELAXED) for batches, for parallel consumers and in place of nonBlockingRedelivery",
];

/// The attributes of `redeliveryPlugin`.
#[derive(Debug, Default)]
pub(super) struct Plugin {
    discards_unmatched: bool,
    discards_exhausted: bool,
}

impl Plugin {
    pub(super) fn read(
        &mut self,
        reading: &mut Reading,
        element: Element<'_>,
    ) -> Result<(), Wrong> {
        for given in element.attributes() {
            let is_off = match given.name {
                "fallbackToDeadLetter" => &mut self.discards_unmatched,
                "sendToDlqIfMaxRetriesExceeded" => &mut self.discards_exhausted,
                _ => continue,
            };
            *is_off = !given.yes_no()?;
            if *is_off {
                let part = format!("{}=\"false\"", given.name);
                let why = "failed messages are not discarded: they are dead-lettered";
                reading.leave(Verdict::Unsupported, given.line, &part, why);
            }
        }
        Ok(())
    }

    /// The attributes for destinations with this policy of the plugin, or without one.
    pub(super) fn group(&self, policy: Option<&Redelivery>, for_topics: bool) -> Group {
        let mut group = Group::default();
        let (order, is_discarded) = if let Some(policy) = policy {
            group.remarks = policy.differences(for_topics);
            group.fields = policy.fields(&mut group.remarks);
            ("RELAXED", self.discards_exhausted)
        } else {
            group.remarks = WITHOUT_PLUGIN.map(str::to_owned).into();
            group.fields = Redelivery::default().fields(&mut group.remarks);
            ("STRICT", self.discards_unmatched)
        };
        group.fields.push(("ORDER", order.to_owned()));
        if is_discarded {
            group
                .remarks
                .push(discards("failed messages in the plugin"));
        }
        group
    }
}

/// How often and when messages are delivered again. Defaults are those of Classic.
#[derive(Debug)]
pub(super) struct Redelivery {
    /// Deliveries after the first one.
    maximum: i64,
    initial: i64,
    later: i64,
    longest: i64,
    exponential: bool,
    multiplier: f64,
    spread: bool,
    spread_percent: i64,
}

impl Default for Redelivery {
    fn default() -> Self {
        Self {
            maximum: 6,
            initial: 1_000,
            later: 1_000,
            longest: -1,
            exponential: false,
            multiplier: 5.0,
            spread: false,
            spread_percent: 15,
        }
    }
}

impl Redelivery {
    pub(super) fn read(reading: &mut Reading, element: Element<'_>) -> Result<Self, Wrong> {
        let mut policy = Self::default();
        for given in element.properties()? {
            match given.name {
                "queue" | "topic" | "tempQueue" | "tempTopic" | "id" => {}
                "maximumRedeliveries" => policy.maximum = given.number()?,
                "initialRedeliveryDelay" => policy.initial = given.number()?,
                "redeliveryDelay" => policy.later = given.number()?,
                "maximumRedeliveryDelay" => policy.longest = given.number()?,
                "useExponentialBackOff" => policy.exponential = given.yes_no()?,
                "backOffMultiplier" => policy.multiplier = given.factor()?,
                "useCollisionAvoidance" => policy.spread = given.yes_no()?,
                "collisionAvoidancePercent" => policy.spread_percent = given.number()?,
                "preDispatchCheck" => {
                    let why = "the queue manager counts failures itself";
                    reading.leave(Verdict::Ignored, given.line, given.name, why);
                }
                name => reading.leave(Verdict::Unsupported, given.line, name, "unknown setting"),
            }
        }
        Ok(policy)
    }

    /// Deliveries in all; -1 for no limit.
    const fn attempts(&self) -> i64 {
        match self.maximum {
            -1 => -1,
            i64::MIN..=-2 => 1,
            number => number.saturating_add(1),
        }
    }

    fn differences(&self, for_topics: bool) -> Vec<String> {
        let attempts = self.attempts();
        let mut remarks = Vec::new();
        if attempts > 0 {
            // Each round of the plugin starts with a higher count, and so leaves the client one redelivery less.
            let rounds = usize::try_from(attempts).unwrap_or(usize::MAX);
            let by_client: i64 = (1..CLIENT_ATTEMPTS).rev().take(rounds).sum();
            let total = attempts.saturating_add(by_client);
            remarks.push(format!(
                "differs in attempts: unless the client has maximumRedeliveries=0, it adds its own, and by default Classic delivers {total} times, not {attempts}. To keep that, set MAXFAIL({total})"
            ));
        }
        if attempts != 1 {
            let remark = "differs in order: the plugin sends a message again, behind any backlog. Here it returns to its place after the delay. To send it to the end, use a DLQRULE with DLQACT(RETRY)";
            remarks.push(remark.to_owned());
        }
        let ours = failures(attempts);
        if for_topics {
            remarks.push(format!(
                "differs in attempts and order: the plugin skips non-durable subscribers, to which the client delivers {CLIENT_ATTEMPTS} times, not {ours}. For their topics set MAXFAIL({CLIENT_ATTEMPTS}) ORDER(STRICT)"
            ));
        }
        if for_topics && attempts != 1 {
            remarks.push(format!(
                "differs in attempts, order and destination: the plugin publishes again to every subscriber, but a durable subscription discards a persistent publication as a duplicate. So it arrives once with the client's maximumRedeliveries=0, and by default {CLIENT_ATTEMPTS} times, not {ours}. Here only the failing subscriber gets it again, and it is not lost. To keep the attempts, set MAXFAIL({CLIENT_ATTEMPTS}) ORDER(STRICT)"
            ));
        }
        remarks
    }

    fn fields(&self, remarks: &mut Vec<String>) -> Vec<Field> {
        // There a cap below the delays does nothing.
        let longest = match self.longest {
            -1 => NO_CAP,
            longest => longest.max(self.initial).max(self.later),
        };
        let mut fields = vec![
            ("MAXFAIL", failures(self.attempts())),
            ("INITDELAY", delay(self.initial, remarks)),
            ("REDELAY", delay(self.later, remarks)),
            ("MAXDELAY", delay(longest, remarks)),
        ];
        let cap = self.longest.max(self.later);
        let grows = self.exponential && self.multiplier > 1.0;
        if grows && self.longest != -1 && self.initial > cap {
            // Classic caps every delay but the first.
            fields.retain(|(keyword, _)| *keyword != "REDELAY");
            fields.extend([
                ("REDELAY", delay(cap, remarks)),
                ("BACKOFF", "FIXED".to_owned()),
            ]);
        } else if grows {
            let factor = multiplier("backOffMultiplier", self.multiplier, remarks);
            fields.extend([("BACKOFF", "EXP".to_owned()), ("MULT", factor)]);
        } else {
            fields.push(("BACKOFF", "FIXED".to_owned()));
        }
        let spread = if self.spread { self.spread_percent } else { 0 };
        fields.push(("JITTER", spread.to_string()));
        fields
    }
}
