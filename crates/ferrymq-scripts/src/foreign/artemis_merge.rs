//! What the address settings that match an address mean together in Artemis.
//!
//! Source: the behaviour of `HierarchicalObjectRepository` and `QueueImpl` in release 2.44.

use std::collections::BTreeMap;

use ferrymq_objects::{RedeliveryPattern, quote};

use super::table::{Entry, Group};
use super::xml::Given;
use super::{ALL, Weight, delay, discards, failures, multiplier, name_part, percent};

/// An `address-setting` with valid values.
pub(super) type Setting<'a> = Entry<'a, BTreeMap<&'a str, Given<'a>>>;

/// The queues that the file declares for each address.
pub(super) type Bindings<'a> = BTreeMap<&'a str, Vec<&'a str>>;

pub(super) const ATTEMPTS: &str = "max-delivery-attempts";
pub(super) const DELAY: &str = "redelivery-delay";
pub(super) const CAP: &str = "max-redelivery-delay";
pub(super) const MULTIPLIER: &str = "redelivery-delay-multiplier";
pub(super) const JITTER: &str = "redelivery-collision-avoidance-factor";

/// The highest `MAXFAIL`.
const FAILURES_MAX: i64 = 999_999_999;

/// The settings and attributes that name the queue for failed or for expired messages.
struct Route {
    messages: &'static str,
    /// The address, whether queues are created, their prefix and their suffix.
    settings: [&'static str; 4],
    default_prefix: &'static str,
    /// The mode, name, prefix and suffix.
    keywords: [&'static str; 4],
    /// For individual queues, a shared one, and none.
    modes: [&'static str; 3],
}

const FAILED: Route = Route {
    messages: "failed messages",
    settings: [
        "dead-letter-address",
        "auto-create-dead-letter-resources",
        "dead-letter-queue-prefix",
        "dead-letter-queue-suffix",
    ],
    default_prefix: "DLQ.",
    keywords: ["DLQMODE", "DLQNAME", "DLQPREFIX", "DLQSUFFIX"],
    modes: ["INDIVIDUAL", "SHARED", "NONE"],
};

const EXPIRED: Route = Route {
    messages: "expired messages",
    settings: [
        "expiry-address",
        "auto-create-expiry-resources",
        "expiry-queue-prefix",
        "expiry-queue-suffix",
    ],
    default_prefix: "EXP.",
    keywords: ["EXPACT", "EXPNAME", "EXPPREFIX", "EXPSUFFIX"],
    modes: ["EXPIRYQ", "EXPIRYQ", "DISCARD"],
};

#[derive(PartialEq, Eq)]
struct Target<'a> {
    address: &'a str,
    /// The prefix and suffix, if each source gets a queue.
    affixes: Option<(&'a str, &'a str)>,
}

/// Patterns with `#` rank lowest, by their length. Among the others a word beats `*`, from the left.
fn rank(pattern: &str) -> (Vec<bool>, usize) {
    if pattern.contains('#') {
        (Vec::new(), pattern.len())
    } else {
        (pattern.split('.').map(|word| word != "*").collect(), 0)
    }
}

pub(super) fn evaluate(
    pattern: &RedeliveryPattern,
    matching: &[&Setting<'_>],
    bindings: &Bindings<'_>,
) -> Vec<Group> {
    let mut ranked = matching.to_vec();
    ranked.sort_by_key(|setting| rank(setting.text));
    let merged = Merged { pattern, ranked };
    let mut groups = vec![merged.with_default(merged.attempts())];
    groups.extend(merged.delays());
    let mut failed = merged.route(&FAILED, bindings);
    let mut expired = merged.route(&EXPIRED, bindings);
    let target = merged.target(&FAILED);
    if target.is_none() {
        let what = "failed messages without a dead-letter-address";
        failed.remarks.push(discards(what));
    } else if target == merged.target(&EXPIRED) {
        // A queue cannot be both a dead-letter queue and an expiry queue.
        expired.fields = vec![("EXPACT", "DLQ".to_owned())];
    }
    groups.extend([merged.with_default(failed), expired]);
    groups
}

struct Merged<'a> {
    pattern: &'a RedeliveryPattern,
    /// The last one that has a setting decides it.
    ranked: Vec<&'a Setting<'a>>,
}

impl<'a> Merged<'a> {
    fn get(&self, name: &str) -> Option<Given<'a>> {
        let mut ranked = self.ranked.iter().rev();
        ranked.find_map(|entry| entry.settings.get(name).copied())
    }

    fn number(&self, name: &str) -> Option<i64> {
        self.get(name)?.number().ok()
    }

    fn factor(&self, name: &str) -> Option<f64> {
        self.get(name)?.factor().ok()
    }

    /// A group that stands for the settings `names`.
    fn group(&self, names: &[&str], fill: impl FnOnce(&mut Group)) -> Group {
        let mut group = Group::default();
        fill(&mut group);
        let is_written = self.ranked.iter().any(|entry| {
            entry.is_for(self.pattern) && entry.settings.keys().any(|name| names.contains(name))
        });
        group.weight = is_written.then_some(Weight::Entry);
        if let Some((chosen, other)) = names.iter().find_map(|name| self.tie(name)) {
            group.report_tie(chosen, other);
        }
        group
    }

    /// The lines of the deciding entry, and of one with the same rank and another value.
    fn tie(&self, name: &str) -> Option<(u64, u64)> {
        let ranked = self.ranked.iter().rev();
        let mut values = ranked.filter_map(|entry| Some((entry, entry.settings.get(name)?.value)));
        let (chosen, value) = values.next()?;
        let (other, _) = values
            .find(|(other, theirs)| rank(other.text) == rank(chosen.text) && *theirs != value)?;
        Some((chosen.line, other.line))
    }

    /// For a group whose default differs from ours.
    fn with_default(&self, mut group: Group) -> Group {
        if self.pattern.as_str() == ALL {
            group.weight = group.weight.or(Some(Weight::BuiltIn));
        }
        group
    }

    fn first_delay(&self) -> i64 {
        let cap = self.number(CAP).unwrap_or(i64::MAX);
        self.number(DELAY).unwrap_or(0).min(cap).max(0)
    }

    fn attempts(&self) -> Group {
        self.group(&[ATTEMPTS], |group| {
            let limit = match self.number(ATTEMPTS).unwrap_or(10) {
                limit @ 1..=FAILURES_MAX => limit,
                _ if self.first_delay() > 0 => -1,
                _ => {
                    let remark = "as in Artemis, a failing message returns at once and in effect for ever: set INITDELAY and REDELAY";
                    group.remarks.push(remark.to_owned());
                    FAILURES_MAX
                }
            };
            group.fields = vec![("MAXFAIL", failures(limit))];
        })
    }

    fn delays(&self) -> [Group; 4] {
        let first = self.first_delay();
        let mut fixed = self.group(&[DELAY], |group| {
            let text = delay(first, &mut group.remarks);
            group.fields = vec![("INITDELAY", text.clone()), ("REDELAY", text)];
        });
        if let Some((chosen, other)) = self.tie(CAP) {
            fixed.report_tie(chosen, other);
        }
        let cap = self.group(&[DELAY, CAP], |group| {
            // Without a delay, our default leaves room for one that is set later.
            let default = if first > 0 {
                first.saturating_mul(10)
            } else {
                300_000
            };
            let cap = self.number(CAP).unwrap_or(default);
            group.fields = vec![("MAXDELAY", delay(cap, &mut group.remarks))];
        });
        let growth = self.group(&[MULTIPLIER], |group| {
            let factor = self.factor(MULTIPLIER).unwrap_or(1.0);
            let factor = multiplier(MULTIPLIER, factor, &mut group.remarks);
            group.fields = vec![("BACKOFF", "EXP".to_owned()), ("MULT", factor)];
        });
        let jitter = self.group(&[JITTER], |group| {
            let share = self.factor(JITTER).unwrap_or(0.0);
            group.fields = vec![("JITTER", percent(JITTER, share, &mut group.remarks))];
        });
        [fixed, cap, growth, jitter]
    }

    fn target(&self, route: &Route) -> Option<Target<'a>> {
        let [address, creates, prefix, suffix] = route.settings.map(|name| self.get(name));
        let creates = creates.is_some_and(|given| matches!(given.yes_no(), Ok(true)));
        let prefix = prefix.map_or(route.default_prefix, |given| given.value);
        Some(Target {
            // An empty address cancels an inherited one.
            address: address.filter(|given| !given.value.is_empty())?.value,
            affixes: creates.then_some((prefix, suffix.map_or("", |given| given.value))),
        })
    }

    fn route(&self, route: &Route, bindings: &Bindings<'_>) -> Group {
        let [mode, name, prefix, suffix] = route.keywords;
        let [individual, shared, none] = route.modes;
        let messages = route.messages;
        self.group(&route.settings, |group| {
            let Some(Target { address, affixes }) = self.target(route) else {
                group.fields = vec![(mode, none.to_owned())];
                return;
            };
            let queues = bindings.get(address).map_or(&[][..], Vec::as_slice);
            let list = queues.join("', '");
            if let Some((before, after)) = affixes {
                group.fields = vec![
                    (mode, individual.to_owned()),
                    (prefix, name_part(before)),
                    (suffix, name_part(after)),
                ];
                // An inherited name would override them.
                if individual == shared {
                    group.fields.push((name, name_part("")));
                }
                if !queues.is_empty() {
                    group.remarks.push(format!(
                        "differs in destination: Artemis also routes {messages} to '{list}'. Here there is one copy, so read the individual queues"
                    ));
                }
                return;
            }
            group.fields = vec![(mode, shared.to_owned()), (name, quote(address))];
            if queues.is_empty() {
                let what = format!("{messages} while {address} has no queue, and this file declares none");
                group.remarks.push(discards(&what));
            } else if queues != [address] {
                group.remarks.push(format!(
                    "differs in destination: Artemis routes {messages} to '{list}'. Here one copy goes to {address}: read that queue, or change {name}"
                ));
            }
        })
    }
}
