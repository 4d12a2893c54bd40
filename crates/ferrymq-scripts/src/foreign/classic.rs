//! ActiveMQ Classic: `destinationPolicy` says where dead letters go, `redeliveryPlugin` how often and when messages are delivered again.
//!
//! Source: ActiveMQ, "Per Destination Policies", "Message Redelivery and DLQ Handling", and the classes that they describe for defaults.

use ferrymq_objects::quote;

use super::classic_precedence::choose;
use super::classic_redelivery::{Plugin, Redelivery};
use super::table::{Entry, Group, all_destinations, is_for_topics, topic_pattern};
use super::xml::{Element, Given};
use super::{Field, NotReadable, Reading, Wrong, discards, name_part, not_a_broker};
use crate::judgement::Verdict;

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

/// The queue for the dead letters of all queues without another.
const SHARED_QUEUE: &str = "ActiveMQ.DLQ";

const AUDIT: &str = "differs in destination: if several subscribers fail on a publication, Classic's audit keeps one dead letter. Here each has its own, so select by JMS_FerryMQ_DeadLetterSubscription";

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
    let (mut strategies, mut policies) = (Vec::new(), Vec::new());
    let mut plugin = Plugin::default();
    let mut open = vec![(root, false)];
    while let Some((element, is_default)) = open.pop() {
        let (name, line) = (element.name(), element.line());
        let read = match name {
            "policyEntry" => policy_entry(&mut reading, element, is_default)
                .map(|entry| strategies.extend(entry)),
            "redeliveryPolicy" => Redelivery::read(&mut reading, element)
                .and_then(|policy| entry(&mut reading, element, is_default, policy))
                .map(|entry| policies.extend(entry)),
            "destinations" => {
                let queues = element.children().filter(|it| it.name() == "queue");
                let names = queues.filter_map(|queue| queue.attribute("physicalName"));
                reading.declare(element, names.flat_map(|it| it.split(',')).map(str::trim));
                Ok(())
            }
            "discardingDLQBrokerPlugin" => {
                reading.leave(Verdict::Unsupported, line, name, DISCARDS);
                Ok(())
            }
            name if AROUND.contains(&name) => {
                let is_default = is_default || name == "defaultEntry";
                open.extend(element.children().rev().map(|child| (child, is_default)));
                if name == "redeliveryPlugin" {
                    plugin.read(&mut reading, element)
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
    let default = DeadLetters::default();
    reading.add_table(root.line(), &strategies, |pattern, matching| {
        vec![choose(pattern, matching, |dead| {
            dead.unwrap_or(&default).group(is_for_topics(pattern))
        })]
    });
    reading.add_table(root.line(), &policies, |pattern, matching| {
        vec![choose(pattern, matching, |policy| {
            plugin.group(policy, is_for_topics(pattern))
        })]
    });
    reading.remarks.push(AUDIT.to_owned());
    Ok(reading)
}

/// Why most of a configuration is left out.
pub(super) const NOT_ABOUT_FAILURES: &str = "not a redelivery or dead-letter setting";

const DISCARDS: &str = "failed messages are not discarded: they are dead-lettered, and a DLQRULE with their ORIGQ and DLQACT(KILL) removes them";

fn is_strategy(element: Element<'_>) -> bool {
    element.attribute("name").unwrap_or(element.name()) == "deadLetterStrategy"
}

/// An entry with the destinations that it is for; `None` for temporary ones.
fn entry<'a, T>(
    reading: &mut Reading,
    element: Element<'a>,
    is_default: bool,
    settings: T,
) -> Result<Option<Entry<'a, T>>, Wrong> {
    let line = element.line();
    let topics = element.attribute("topic");
    let mut patterns = Vec::new();
    let text = if is_default {
        patterns.extend(all_destinations());
        ""
    } else if let Some(list) = topics.or_else(|| element.attribute("queue")) {
        for name in list.split(',').map(str::trim) {
            if name.contains('#') {
                let why = "# is not a wildcard in Classic: write >";
                reading.leave(Verdict::Ignored, line, name, why);
            } else if topics.is_some() {
                patterns.extend(reading.pattern(line, &topic_pattern(name)));
            } else {
                patterns.extend(reading.pattern(line, name));
            }
        }
        list
    } else if element
        .attributes()
        .any(|a| matches!(a.name, "tempQueue" | "tempTopic"))
    {
        let why = "temporary destinations follow the policies of their names: define 'AMQP.>' or 'SYSTEM.TOPIC.TEMP.>'";
        reading.leave(Verdict::Ignored, line, element.name(), why);
        return Ok(None);
    } else {
        let why = "the entry has no queue or topic attribute".to_owned();
        return Err(Wrong { line, why });
    };
    Ok(Some(Entry {
        line,
        text,
        patterns,
        remarks: Vec::new(),
        settings,
    }))
}

/// Where dead letters go. Defaults are those of Classic.
#[derive(Debug)]
struct DeadLetters {
    target: Target,
    queues: Naming,
    topics: Naming,
    per_subscriber: bool,
    non_persistent: bool,
    expired: bool,
    /// Milliseconds; 0 or less is for ever.
    kept_for: i64,
}

/// The dead-letter destinations of one kind of source.
#[derive(Debug)]
struct Naming {
    prefix: String,
    suffix: String,
    is_queue: bool,
}

impl Naming {
    fn with_prefix(prefix: &str) -> Self {
        Self {
            prefix: prefix.to_owned(),
            suffix: String::new(),
            is_queue: true,
        }
    }
}

#[derive(Debug)]
enum Target {
    Shared(String),
    Individual,
    /// Dropped there, and here on the dead-letter queue of the queue manager.
    None,
}

impl Default for DeadLetters {
    fn default() -> Self {
        Self {
            target: Target::Shared(SHARED_QUEUE.to_owned()),
            queues: Naming::with_prefix("ActiveMQ.DLQ.Queue."),
            topics: Naming::with_prefix("ActiveMQ.DLQ.Topic."),
            per_subscriber: false,
            non_persistent: false,
            expired: true,
            kept_for: 0,
        }
    }
}

impl DeadLetters {
    fn group(&self, for_topics: bool) -> Group {
        let naming = if for_topics {
            &self.topics
        } else {
            &self.queues
        };
        let mut remarks = Vec::new();
        if matches!(self.target, Target::None) {
            remarks.push(discards("failed messages with this strategy"));
        } else if for_topics {
            remarks.push(discards("failed messages of non-durable subscribers"));
        }
        let differences = [
            (
                !naming.is_queue,
                "differs in destination: Classic publishes these dead letters to a topic. Read the queue of that name instead",
            ),
            (
                for_topics && self.per_subscriber,
                "differs in destination: Classic adds .CLIENTID:NAME to the topic's name. Here its subscriptions share the queue, so select by JMS_FerryMQ_DeadLetterSubscription",
            ),
            (
                self.non_persistent,
                "differs in persistence: Classic makes non-persistent dead letters persistent, and here they keep their delivery mode. Send them as persistent to keep them over a restart",
            ),
        ];
        let applying = differences.into_iter().filter(|(applies, _)| *applies);
        remarks.extend(applying.map(|(_, remark)| remark.to_owned()));
        Group {
            fields: self.fields(naming),
            remarks,
            weight: None,
        }
    }

    fn fields(&self, naming: &Naming) -> Vec<Field> {
        let mut fields = match &self.target {
            Target::Shared(name) => {
                vec![("DLQMODE", "SHARED".to_owned()), ("DLQNAME", quote(name))]
            }
            Target::Individual => vec![
                ("DLQMODE", "INDIVIDUAL".to_owned()),
                ("DLQPREFIX", name_part(&naming.prefix)),
                ("DLQSUFFIX", name_part(&naming.suffix)),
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

fn policy_entry<'a>(
    reading: &mut Reading,
    element: Element<'a>,
    is_default: bool,
) -> Result<Option<Entry<'a, DeadLetters>>, Wrong> {
    let mut dead = DeadLetters::default();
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
        } else {
            let inline = child.children().next().ok_or_else(|| Wrong {
                line: child.line(),
                why: "the dead-letter strategy is empty or a reference: write it into the entry"
                    .to_owned(),
            })?;
            strategy(reading, inline, &mut dead)?;
        }
    }
    let remarks = match vain.as_slice() {
        [] => Vec::new(),
        vain => vec![format!("{}: {NOT_ABOUT_FAILURES}", vain.join(", "))],
    };
    let entry = entry(reading, element, is_default, dead)?;
    Ok(entry.map(|entry| Entry { remarks, ..entry }))
}

fn strategy(
    reading: &mut Reading,
    element: Element<'_>,
    dead: &mut DeadLetters,
) -> Result<(), Wrong> {
    let (name, line) = (element.bean_name(), element.line());
    let name = name.as_str();
    let mut shared = SHARED_QUEUE;
    for given in element.properties()? {
        match given.name {
            "processNonPersistent" => dead.non_persistent = given.yes_no()?,
            "processExpired" => dead.expired = given.yes_no()?,
            "expiration" => dead.kept_for = given.number()?,
            "queuePrefix" => given.value.clone_into(&mut dead.queues.prefix),
            "queueSuffix" => given.value.clone_into(&mut dead.queues.suffix),
            "topicPrefix" => given.value.clone_into(&mut dead.topics.prefix),
            "topicSuffix" => given.value.clone_into(&mut dead.topics.suffix),
            "useQueueForQueueMessages" if given.yes_no()? => {}
            "useQueueForQueueMessages" => {
                dead.queues.is_queue = false;
                strategy_detail(reading, given);
            }
            "useQueueForTopicMessages" => dead.topics.is_queue = given.yes_no()?,
            "destinationPerDurableSubscriber" => dead.per_subscriber = given.yes_no()?,
            "deadLetterQueue" => shared = given.value.trim_start_matches("queue://"),
            _ => strategy_detail(reading, given),
        }
    }
    let named = element.children().filter(|c| c.name() == "deadLetterQueue");
    if let Some(destination) = named.flat_map(Element::children).next() {
        shared = destination.attribute("physicalName").ok_or_else(|| Wrong {
            line: destination.line(),
            why: "deadLetterQueue is not read in this form: write <queue physicalName=\"...\"/>"
                .to_owned(),
        })?;
        dead.queues.is_queue = destination.name() != "topic";
        dead.topics.is_queue = dead.queues.is_queue;
    }
    dead.target = match name {
        "sharedDeadLetterStrategy" => Target::Shared(shared.to_owned()),
        "individualDeadLetterStrategy" => Target::Individual,
        "discarding" | "discardingDeadLetterStrategy" => {
            reading.leave(Verdict::Unsupported, line, name, DISCARDS);
            (dead.non_persistent, dead.expired) = (false, false);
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
fn strategy_detail(reading: &mut Reading, given: Given<'_>) {
    let (verdict, why) = match given.name {
        "enableAudit" | "maxAuditDepth" | "maxProducersToAudit" => (
            Verdict::Ignored,
            "dead letters are not deduplicated: a message is kept every time it fails",
        ),
        "useQueueForQueueMessages" => (Verdict::Unsupported, "dead letters go to queues"),
        _ => (Verdict::Unsupported, "unknown setting"),
    };
    let part = format!("{}=\"{}\"", given.name, given.value);
    reading.leave(verdict, given.line, &part, why);
}
