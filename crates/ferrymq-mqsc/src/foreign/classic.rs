//! ActiveMQ Classic: `destinationPolicy` says where dead letters go, `redeliveryPlugin` how often and when messages are delivered again.
//!
//! Source: ActiveMQ, "Per Destination Policies", "Message Redelivery and DLQ Handling", and the classes that they describe for defaults.

use super::xml::{Element, Given};
use super::{
    ALL, Field, NotReadable, Piece, Reading, Weight, Wrong, failures, multiplier, name_part,
    not_a_broker,
};
use crate::Verdict;
use ferrymq_objects::quote;

/// What lies around entries.
const AROUND: [&str; 10] = [
    "beans",
    "broker",
    "destinationPolicy",
    "policyMap",
    "policyEntries",
    "plugins",
    "redeliveryPlugin",
    "redeliveryPolicyMap",
    "redeliveryPolicyEntries",
    "defaultEntry",
];

/// The longest delay that a policy can have stands for none: milliseconds of a day.
const NO_CAP: i64 = 86_400_000;

/// The queue for the dead letters of all queues without another.
const SHARED_QUEUE: &str = "ActiveMQ.DLQ";

/// Policies match the queue of a managed subscription by this prefix and its topic.
const TOPICS: &str = "SYSTEM.TOPIC.";

/// Whether this reader looks into elements of this name.
pub(super) fn is_known(name: &str) -> bool {
    AROUND.contains(&name) || matches!(name, "policyEntry" | "redeliveryPolicy")
}

pub(super) fn read(root: Element<'_>) -> Result<Reading, NotReadable> {
    if ["configuration", "core", "address-settings"].contains(&root.name()) {
        let why = format!(
            "{} is an ActiveMQ Artemis element: use --from artemis",
            root.name()
        );
        return Err(NotReadable(why));
    }
    let has_broker =
        root.name() != "beans" || root.children().any(|child| is_known(&child.bean_name()));
    if !is_known(root.name()) || !has_broker {
        return Err(not_a_broker(root, "broker or destinationPolicy"));
    }
    let mut reading = Reading::default();
    let mut open = vec![(root, Weight::Entry)];
    while let Some((element, weight)) = open.pop() {
        let (name, line) = (element.name(), element.line());
        let read = match name {
            "policyEntry" => policy_entry(&mut reading, element, weight),
            "redeliveryPolicy" => redelivery_policy(&mut reading, element, weight),
            "discardingDLQBrokerPlugin" => {
                reading.leave(Verdict::Unsupported, line, name, DISCARDS);
                Ok(())
            }
            name if AROUND.contains(&name) => {
                let weight = match name {
                    "defaultEntry" => Weight::Fallback,
                    _ => weight,
                };
                open.extend(element.children().rev().map(|child| (child, weight)));
                if name == "redeliveryPlugin" {
                    plugin(&mut reading, element)
                } else {
                    Ok(())
                }
            }
            _ => {
                reading.pass_over(element);
                Ok(())
            }
        };
        if let Err(Wrong { line, why }) = read {
            reading.leave(Verdict::Wrong, line, name, &why);
        }
    }
    reading.built_in(root.line(), DeadLetters::default().fields());
    reading.built_in(root.line(), Redelivery::default().fields(&mut Vec::new()));
    Ok(reading)
}

/// Why most of a configuration is left out.
pub(super) const NOT_ABOUT_FAILURES: &str = "not a redelivery or dead-letter setting";

const DISCARDS: &str =
    "failed messages are not discarded: they go to the queue manager's dead-letter queue";

/// The patterns of queues that an entry is for; `None` if it is for something else.
fn queues(element: Element<'_>, weight: Weight) -> Result<Option<String>, Wrong> {
    if let Some(queues) = element.attribute("queue") {
        return Ok(Some(queues.to_owned()));
    }
    let is_about_failures =
        element.name() == "redeliveryPolicy" || element.children().any(is_strategy);
    if let Some(topics) = element.attribute("topic").filter(|_| is_about_failures) {
        let patterns: Vec<_> = topics
            .split(',')
            .map(|topic| format!("{TOPICS}{}", topic.trim()))
            .collect();
        return Ok(Some(patterns.join(",")));
    }
    let others = ["topic", "tempQueue", "tempTopic"];
    if element.attributes().any(|a| others.contains(&a.name)) {
        return Ok(None);
    }
    if weight == Weight::Fallback {
        return Ok(Some(ALL.to_owned()));
    }
    let (line, why) = (
        element.line(),
        "the entry has no queue attribute".to_owned(),
    );
    Err(Wrong { line, why })
}

fn is_strategy(element: Element<'_>) -> bool {
    element.attribute("name").unwrap_or(element.name()) == "deadLetterStrategy"
}

/// Takes an entry for queues, and says of others why not.
fn take(
    reading: &mut Reading,
    element: Element<'_>,
    weight: Weight,
    fields: &[Field],
    remarks: &[String],
) -> Result<(), Wrong> {
    let line = element.line();
    let Some(queues) = queues(element, weight)? else {
        let why = "the entry is for temporary destinations, or has no dead-letter strategy";
        reading.leave(Verdict::Ignored, line, element.name(), why);
        return Ok(());
    };
    let piece = |pattern| Piece {
        line,
        pattern,
        weight,
        fields: fields.to_vec(),
        remarks: remarks.to_vec(),
    };
    reading.take(&queues, piece, line);
    Ok(())
}

/// Where dead letters go. Defaults are those of Classic.
#[derive(Debug)]
struct DeadLetters {
    target: Target,
    non_persistent: bool,
    expired: bool,
    /// Milliseconds; 0 or less is for ever.
    kept_for: i64,
}

#[derive(Debug)]
enum Target {
    Shared(String),
    Individual {
        prefix: String,
        suffix: String,
    },
    /// Dropped there, and here on the dead-letter queue of the queue manager.
    None,
}

impl Default for DeadLetters {
    fn default() -> Self {
        Self {
            target: Target::Shared(SHARED_QUEUE.to_owned()),
            non_persistent: false,
            expired: true,
            kept_for: 0,
        }
    }
}

impl DeadLetters {
    fn fields(&self) -> Vec<Field> {
        let mut fields = match &self.target {
            Target::Shared(name) => {
                vec![("DLQMODE", "SHARED".to_owned()), ("DLQNAME", quote(name))]
            }
            Target::Individual { prefix, suffix } => vec![
                ("DLQMODE", "INDIVIDUAL".to_owned()),
                ("DLQPREFIX", name_part(prefix)),
                ("DLQSUFFIX", name_part(suffix)),
            ],
            Target::None => vec![("DLQMODE", "NONE".to_owned())],
        };
        let kept = if self.non_persistent { "YES" } else { "NO" };
        let expired = if self.expired { "DLQ" } else { "DISCARD" };
        // A second is the shortest time that a policy can say.
        let seconds = self.kept_for.max(0).saturating_add(999) / 1_000;
        fields.extend([
            ("NPDLQ", kept.to_owned()),
            ("EXPACT", expired.to_owned()),
            ("DLQEXPIRY", seconds.to_string()),
        ]);
        fields
    }
}

fn policy_entry(reading: &mut Reading, element: Element<'_>, weight: Weight) -> Result<(), Wrong> {
    let mut dead = DeadLetters::default();
    let is_for_queues = queues(element, weight)?.is_some();
    let mut vain = Vec::new();
    for given in element.attributes() {
        match given.name {
            "queue" | "topic" | "tempQueue" | "tempTopic" => {}
            "deadLetterStrategy" => {
                let why = "references to a strategy are not resolved: write it into the entry";
                let (line, why) = (given.line, why.to_owned());
                return Err(Wrong { line, why });
            }
            name => vain.push(name),
        }
    }
    for child in element.children() {
        if !is_strategy(child) {
            vain.push(child.name());
        } else if is_for_queues {
            let inline = child.children().next().ok_or_else(|| Wrong {
                line: child.line(),
                why: "the dead-letter strategy is empty or a reference: write it into the entry"
                    .to_owned(),
            })?;
            strategy(
                reading,
                inline,
                element.attribute("topic").is_some(),
                &mut dead,
            )?;
        }
    }
    let remarks = match vain.as_slice() {
        [] => Vec::new(),
        vain => vec![format!("{}: {NOT_ABOUT_FAILURES}", vain.join(", "))],
    };
    take(reading, element, weight, &dead.fields(), &remarks)
}

fn strategy(
    reading: &mut Reading,
    element: Element<'_>,
    for_topics: bool,
    dead: &mut DeadLetters,
) -> Result<(), Wrong> {
    let (name, line) = (element.bean_name(), element.line());
    let name = name.as_str();
    // The name of a subscription's dead-letter queue continues with TOPIC. or SUB.
    let mut prefix = if for_topics {
        "ActiveMQ.DLQ."
    } else {
        "ActiveMQ.DLQ.Queue."
    };
    let (mut suffix, mut shared) = ("", SHARED_QUEUE);
    for given in element.properties()? {
        match given.name {
            "processNonPersistent" => dead.non_persistent = given.yes_no()?,
            "processExpired" => dead.expired = given.yes_no()?,
            "expiration" => dead.kept_for = given.number()?,
            "queuePrefix" if !for_topics => prefix = given.value,
            "queueSuffix" if !for_topics => suffix = given.value,
            "topicPrefix" if for_topics => prefix = given.value,
            "topicSuffix" if for_topics => suffix = given.value,
            "deadLetterQueue" => shared = given.value,
            _ => strategy_detail(reading, given)?,
        }
    }
    let named = element.children().filter(|c| c.name() == "deadLetterQueue");
    let mut names = named
        .flat_map(Element::children)
        .filter_map(|queue| queue.attribute("physicalName"));
    dead.target = match name {
        "sharedDeadLetterStrategy" => Target::Shared(names.next().unwrap_or(shared).to_owned()),
        "individualDeadLetterStrategy" => Target::Individual {
            prefix: prefix.to_owned(),
            suffix: suffix.to_owned(),
        },
        "discarding" | "discardingDeadLetterStrategy" => {
            reading.leave(Verdict::Unsupported, line, name, DISCARDS);
            Target::None
        }
        _ => {
            let why = format!("strategy {name} is not known");
            return Err(Wrong { line, why });
        }
    };
    Ok(())
}

/// What a strategy says that no policy does.
fn strategy_detail(reading: &mut Reading, given: Given<'_>) -> Result<(), Wrong> {
    let (verdict, why) = match given.name {
        "enableAudit" | "maxAuditDepth" | "maxProducersToAudit" => (
            Verdict::Ignored,
            "dead letters are not deduplicated: a message is kept every time it fails",
        ),
        "topicPrefix" | "topicSuffix" | "queuePrefix" | "queueSuffix" => (
            Verdict::Ignored,
            "this entry is for the other kind of destination",
        ),
        "destinationPerDurableSubscriber" => (
            Verdict::Ignored,
            "each durable subscription has its own dead-letter queue",
        ),
        "useQueueForQueueMessages" | "useQueueForTopicMessages" if given.yes_no()? => return Ok(()),
        "useQueueForTopicMessages" => (Verdict::Ignored, "dead letters go to queues"),
        "useQueueForQueueMessages" => (Verdict::Unsupported, "dead letters go to queues"),
        _ => (Verdict::Unsupported, "unknown setting"),
    };
    let part = format!("{}=\"{}\"", given.name, given.value);
    reading.leave(verdict, given.line, &part, why);
    Ok(())
}

fn plugin(reading: &mut Reading, element: Element<'_>) -> Result<(), Wrong> {
    for given in element.attributes() {
        let drops = ["fallbackToDeadLetter", "sendToDlqIfMaxRetriesExceeded"];
        if drops.contains(&given.name) && !given.yes_no()? {
            let part = format!("{}=\"false\"", given.name);
            let why = "failed messages are not discarded: they are dead-lettered";
            reading.leave(Verdict::Unsupported, given.line, &part, why);
        }
    }
    Ok(())
}

/// How often and when messages are delivered again. Defaults are those of Classic.
#[derive(Debug)]
struct Redelivery {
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
    fn fields(&self, remarks: &mut Vec<String>) -> Vec<Field> {
        // Redeliveries there, failed deliveries here: one more.
        let allowed = match self.maximum {
            -1 => -1,
            number => number.saturating_add(1),
        };
        // There a cap below the delays does nothing.
        let longest = match self.longest {
            -1 => NO_CAP,
            longest => longest.max(self.initial).max(self.later),
        };
        let mut fields = vec![
            ("MAXFAIL", failures(allowed)),
            ("INITDELAY", self.initial.to_string()),
            ("REDELAY", self.later.to_string()),
            ("MAXDELAY", longest.to_string()),
        ];
        if self.exponential && self.multiplier > 1.0 {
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

fn redelivery_policy(
    reading: &mut Reading,
    element: Element<'_>,
    weight: Weight,
) -> Result<(), Wrong> {
    let mut policy = Redelivery::default();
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
    let mut remarks = Vec::new();
    let fields = policy.fields(&mut remarks);
    take(reading, element, weight, &fields, &remarks)
}
