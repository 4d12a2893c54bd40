//! Configurations of ActiveMQ as MQSC: what they say of messages that fail or expire becomes redelivery policies.
//!
//! Each entry of a configuration becomes commands with its line. A remark that begins with "differs in" names behaviour that they do not
//! keep, and the remedy. Policies are merged field by
//! field (`objects`), as Artemis does. ActiveMQ Classic has two tables, one for dead letters and one for redelivery, and takes all of a
//! table from one entry: so an entry becomes a policy that gives every field of its table. `MERGE(NO)` would cut off the other table too.

mod artemis;
mod artemis_merge;
mod classic;
mod classic_precedence;
mod classic_redelivery;
mod table;
mod xml;

use std::collections::BTreeSet;

use ferrymq_mqsc::{clean, parse};
use ferrymq_objects::{DELAY_MAX, Queue, QueueManager, RedeliveryPattern, quote};
use ferrymq_types::QueueName;

use crate::judgement::{Judgement, Verdict};
use crate::rehearsal::{Rehearsal, ScriptCommand, Unreadable};

/// The redelivery policy of `ferrymq init` and `dev`. An import replaces it, unless an operator has changed it.
pub const DEFAULT_POLICY: &str = "DEFINE REDELIVERY('>') MAXFAIL(7) INITDELAY(1000) REDELAY(1000) BACKOFF(EXP) MAXDELAY(60000) JITTER(15) DLQMODE(INDIVIDUAL) BOEXEMPT(YES) REPLACE";

/// Whose configuration it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Product {
    /// ActiveMQ Classic: `activemq.xml`, or a part of it.
    ActiveMq,
    /// ActiveMQ Artemis: `broker.xml`, or a part of it.
    Artemis,
}

/// Why a configuration cannot be read at all, and where.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NotReadable(pub(crate) String);

/// What becomes of a part of a configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Translated {
    /// A command says here what the part says there.
    Command {
        /// The command; its line is that of the part.
        command: ScriptCommand,
        /// What differs.
        remarks: Vec<String>,
    },
    /// There is no command for it.
    Left {
        /// The part.
        part: String,
        /// Why.
        judgement: Judgement,
    },
}

/// Reads a configuration for a queue manager with these definitions: the commands in the order in which they can be run, then what no
/// command is for.
///
/// What the product does where its configuration says nothing is said for all queues, unless the queue manager has a policy for that.
///
/// # Errors
/// [`NotReadable`] for what is not XML, too large, or the configuration of another product.
pub fn translate(
    product: Product,
    text: &str,
    definitions: &QueueManager,
) -> Result<Vec<Translated>, NotReadable> {
    let document = xml::read(text)?;
    let lines = xml::Lines::of(text);
    let root = xml::Element::root(&document, &lines);
    let reading = match product {
        Product::ActiveMq => classic::read(root)?,
        Product::Artemis => artemis::read(root)?,
    };
    Ok(reading.translated(root.line(), definitions))
}

fn not_a_broker(root: xml::Element<'_>, expected: &str) -> NotReadable {
    NotReadable(format!(
        "it is not a broker configuration: the root element is {:.60}, and it has no {expected} element",
        root.name()
    ))
}

/// A part that cannot be meant.
#[derive(Debug)]
struct Wrong {
    line: u64,
    why: String,
}

/// How much an entry is meant, among those of one pattern: the last one decides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Weight {
    /// What the product does by itself.
    BuiltIn,
    Entry,
}

/// A field of a policy, its value as MQSC has it.
type Field = (&'static str, String);

/// What an entry says of the queues of a pattern.
#[derive(Debug)]
struct Piece {
    line: u64,
    pattern: RedeliveryPattern,
    weight: Weight,
    fields: Vec<Field>,
    remarks: Vec<String>,
}

/// What was read so far.
#[derive(Debug, Default)]
struct Reading {
    pieces: Vec<Piece>,
    left: Vec<Translated>,
    /// Some part could not be read. It may override the product's defaults, so they are not imported.
    is_incomplete: bool,
    /// Some topic has an individual dead-letter or expiry queue.
    names_queues_after_topics: bool,
    /// Differences that concern every policy.
    remarks: Vec<String>,
}

/// The pattern of every queue.
const ALL: &str = ">";

/// Differences from both brokers.
const DIFFERENCES: [&str; 3] = [
    "differs in message groups: the broker processes each JMSXGroupID in sequence, and a queue here does so only with ORDERKEY. Define each queue, and the model of AUTOQ, with ORDERKEY('JMSXGroupID')",
    "differs in scope: a subscription takes its policy and its dead-letter queue's name from its own topic string, in which / also separates words. Give topics with / and subscriptions with wildcards their own SYSTEM.TOPIC policy",
    "differs in attempts: a message that fails on a dead-letter or expiry queue stays there, and returns without limit. Let its consumer commit it, or use `ferrymq dlq purge`",
];

impl Reading {
    fn leave(&mut self, verdict: Verdict, line: u64, part: &str, why: &str) {
        self.is_incomplete |= verdict == Verdict::Wrong;
        let judgement = Judgement {
            line,
            verdict,
            remarks: vec![clean(why)],
        };
        let part = clean(part);
        self.left.push(Translated::Left { part, judgement });
    }

    /// Reports the queues that an element declares, with the commands that keep the order of their message groups.
    fn declare<'a>(&mut self, element: xml::Element<'_>, queues: impl Iterator<Item = &'a str>) {
        let why = "its queues are not created: define them, or use AUTOQ".to_owned();
        let definitions = queues.map(|name| {
            let name = quote(QueueName::from_address(name).as_str());
            clean(&format!("differs in message groups: to keep their order, run DEFINE QLOCAL({name}) ORDERKEY('JMSXGroupID')"))
        });
        let judgement = Judgement {
            line: element.line(),
            verdict: Verdict::Ignored,
            remarks: [why].into_iter().chain(definitions).collect(),
        };
        let part = clean(element.name());
        self.left.push(Translated::Left { part, judgement });
    }

    /// Reports an element that no reader knows: a reference to settings elsewhere, or something unrelated.
    fn pass_over(&mut self, element: xml::Element<'_>) {
        let file = element
            .attribute("href")
            .or_else(|| element.attribute("resource"));
        let why = match (element.name(), file) {
            // The stock activemq.xml imports the web console.
            ("include" | "import", Some(file)) if !file.contains("jetty") => {
                format!("included files are not read: import {file} too, or copy its content here")
            }
            ("bean", _) if classic::is_known(&element.bean_name()) => {
                format!(
                    "this Spring bean is not read: write it as a {} element",
                    element.bean_name()
                )
            }
            (name, _) if element.contains("redeliveryPolicy") => {
                let why = "differs in attempts: a client's redelivery policy is not imported. Set MAXFAIL to its maximumRedeliveries plus 1 for that client's queues";
                return self.leave(Verdict::Ignored, element.line(), name, why);
            }
            (name, _) => {
                return self.leave(
                    Verdict::Ignored,
                    element.line(),
                    name,
                    classic::NOT_ABOUT_FAILURES,
                );
            }
        };
        self.is_incomplete = true;
        self.leave(Verdict::Unsupported, element.line(), element.name(), &why);
    }

    /// Reports a pattern that is invalid.
    fn pattern(&mut self, line: u64, text: &str) -> Option<RedeliveryPattern> {
        RedeliveryPattern::new(text)
            .inspect_err(|why| self.leave(Verdict::Wrong, line, text, &why.to_string()))
            .ok()
    }

    /// Removes the broker's defaults where an unread part or an existing policy may override them.
    fn drop_overridden_defaults(&mut self, definitions: &QueueManager) {
        for piece in core::mem::take(&mut self.pieces) {
            let there = definitions
                .redelivery
                .get(&piece.pattern)
                .map(|p| p.settings());
            let says = |(keyword, _): &Field| there.iter().any(|s| s.get(keyword).is_some());
            if piece.weight == Weight::Entry
                || !(self.is_incomplete || piece.fields.iter().any(says))
            {
                self.pieces.push(piece);
            } else if !self.is_incomplete {
                let why = "the broker's default does not replace the existing policy: run this command to apply it";
                self.leave(Verdict::Ignored, piece.line, &piece.text("ALTER"), why);
            }
        }
    }

    fn translated(mut self, root_line: u64, definitions: &QueueManager) -> Vec<Translated> {
        let mut definitions = definitions.clone();
        let replaced = default_policy(&definitions).filter(|_| !self.is_incomplete);
        if let Some(pattern) = &replaced {
            definitions.redelivery.remove(pattern);
        }
        let (definitions, policies) = (&definitions, &definitions.redelivery);
        self.drop_overridden_defaults(definitions);
        // What others inherit from comes first.
        self.pieces.sort_by(|a, b| {
            let order = a.pattern.definition_order(&b.pattern);
            order.then_with(|| (a.weight, a.line).cmp(&(b.weight, b.line)))
        });
        let mut known: BTreeSet<&RedeliveryPattern> = policies.keys().collect();
        let mut all = Vec::new();
        for piece in &self.pieces {
            let text = if !known.insert(&piece.pattern) {
                piece.text("ALTER")
            } else if replaced.as_ref() == Some(&piece.pattern) {
                piece.text("DEFINE") + " REPLACE"
            } else {
                piece.text("DEFINE")
            };
            all.push(command(piece.line, &text, &piece.remarks));
        }
        if self.names_queues_after_topics && !definitions.attributes.names_dead_letters_by_topic() {
            let remark = "individual queues are named after the topic, as on the broker, also for existing subscriptions";
            all.push(command(
                root_line,
                "ALTER QMGR SUBDLQ(TOPIC)",
                &[remark.to_owned()],
            ));
        }
        all.append(&mut self.left);
        if !self.pieces.is_empty() || !self.is_incomplete {
            let mut remarks = self.remarks;
            remarks.extend(DIFFERENCES.map(str::to_owned));
            remarks.extend(overrides(definitions));
            let judgement = Judgement {
                line: root_line,
                verdict: Verdict::Ignored,
                remarks,
            };
            let part = "general behaviour".to_owned();
            all.push(Translated::Left { part, judgement });
        }
        all
    }
}

impl Piece {
    fn text(&self, verb: &str) -> String {
        let fields = self.fields.iter().map(|(k, v)| format!(" {k}({v})"));
        let fields: String = fields.collect();
        let pattern = quote(self.pattern.as_str());
        format!("{verb} REDELIVERY({pattern}){fields}")
    }
}

fn command(line: u64, text: &str, remarks: &[String]) -> Translated {
    let statement = parse(text).map_err(|error| Unreadable {
        line,
        why: error.to_string(),
    });
    Translated::Command {
        command: ScriptCommand {
            line,
            text: clean(text),
            statement,
        },
        remarks: remarks.iter().map(|remark| clean(remark)).collect(),
    }
}

/// The pattern of [`DEFAULT_POLICY`], if the definitions have that policy unchanged.
fn default_policy(definitions: &QueueManager) -> Option<RedeliveryPattern> {
    let mut new = Rehearsal::new();
    new.apply(parse(DEFAULT_POLICY).ok()?.action()?).ok()?;
    let policy = new.queue_manager().redelivery.values().next()?;
    let existing = definitions.redelivery.get(&policy.pattern)?;
    (existing.settings() == policy.settings()).then(|| policy.pattern.clone())
}

/// Remarks on existing definitions that can override imported policies.
fn overrides(definitions: &QueueManager) -> Vec<String> {
    let mut remarks = Vec::new();
    let queues = definitions.queues.iter().filter(|(_, queue)| {
        let local = match queue {
            Queue::Local(local) => local,
            Queue::Model(model) => &model.template,
            Queue::Remote(_) | Queue::Alias(_) => return false,
        };
        local.backout_threshold > 0 || local.backout_requeue_name.is_some()
    });
    if let Some(names) = listed(queues.map(|(name, _)| name.as_str())) {
        remarks.push(format!(
            "differs in scope: BOTHRESH or BOQNAME overrides the policies on {names}. Set BOTHRESH(0) BOQNAME(' ') there"
        ));
    }
    if let Some(names) = listed(definitions.redelivery.keys().map(RedeliveryPattern::as_str)) {
        remarks.push(format!(
            "differs in scope: existing policies ({names}) keep the attributes that this import does not set. Check the result with `ferrymq dlq policy test QUEUE`"
        ));
    }
    remarks
}

/// The first five names and the number of the rest; `None` without any.
fn listed<'a>(mut names: impl Iterator<Item = &'a str>) -> Option<String> {
    let first = names.by_ref().take(5).collect::<Vec<_>>().join(", ");
    match names.count() {
        0 if first.is_empty() => None,
        0 => Some(first),
        more => Some(format!("{first} and {more} more")),
    }
}

/// The remark for messages that only FerryMQ keeps.
fn discards(messages: &str) -> String {
    format!(
        "differs in destination: the broker discards {messages}. Here they are kept: use `ferrymq dlq purge`, or a DLQRULE with DLQACT(KILL) whose ORIGQ or SELECTOR matches only them"
    )
}

/// A delay within the limits of a policy, and a remark if it was longer.
fn delay(milliseconds: i64, remarks: &mut Vec<String>) -> String {
    let wanted = u64::try_from(milliseconds).unwrap_or(0);
    if wanted > DELAY_MAX {
        remarks.push(format!(
            "differs in delay: {wanted} ms is cut to one day. For longer pauses, use a DLQRULE with DLQACT(RETRY) and CYCLEDELAY"
        ));
    }
    wanted.min(DELAY_MAX).to_string()
}

/// A part of a name. MQSC has a blank for none.
fn name_part(text: &str) -> String {
    quote(if text.is_empty() { " " } else { text })
}

/// `MAXFAIL`: where `-1` stands for no limit.
fn failures(number: i64) -> String {
    match number {
        -1 => "INFINITE".to_owned(),
        number => number.to_string(),
    }
}

/// A factor as `MULT` has it, and a remark if it has more digits or is out of range.
fn multiplier(name: &str, factor: f64, remarks: &mut Vec<String>) -> String {
    let text = format!("{:.3}", factor.clamp(1.0, 100.0));
    let short = text.trim_end_matches('0');
    let end = if short.ends_with('.') { "0" } else { "" };
    rounded(name, factor, format!("{short}{end}"), 1.0, remarks)
}

/// A share as `JITTER` has it, in percent, and a remark if it is no whole number.
fn percent(name: &str, factor: f64, remarks: &mut Vec<String>) -> String {
    let text = format!("{:.0}", factor * 100.0);
    rounded(name, factor, text, 100.0, remarks)
}

fn rounded(name: &str, factor: f64, text: String, unit: f64, remarks: &mut Vec<String>) -> String {
    let is = text.parse::<f64>().unwrap_or(factor) / unit;
    if (is - factor).abs() > 1e-9 {
        remarks.push(format!("differs in delay: {name} {factor} is rounded to {is}. Check the delays with `ferrymq dlq policy test QUEUE`"));
    }
    text
}
