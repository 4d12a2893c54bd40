//! Configurations of ActiveMQ as MQSC: what they say of messages that fail or expire becomes redelivery policies.
//!
//! Each entry of a configuration becomes one command, so that a report can say by line what became of it. Policies are merged field by
//! field (`objects`), as Artemis does. ActiveMQ Classic has two tables, one for dead letters and one for redelivery, and takes all of a
//! table from one entry: so an entry becomes a policy that gives every field of its table. `MERGE(NO)` would cut off the other table too.

mod artemis;
mod classic;
mod xml;

use std::collections::BTreeSet;

use ferrymq_objects::{QueueManager, RedeliveryPattern, quote};

use crate::display::clean;
use crate::rehearsal::{ScriptCommand, Unreadable};
use crate::{Judgement, Verdict, parse};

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
    Ok(reading.translated(definitions))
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
    /// For queues without an entry.
    Fallback,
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
}

/// The pattern of every queue.
const ALL: &str = ">";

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

    /// Takes what an entry says, once for each of its patterns.
    fn take(&mut self, patterns: &str, piece: impl Fn(RedeliveryPattern) -> Piece, line: u64) {
        for pattern in patterns.split(',').map(str::trim) {
            match RedeliveryPattern::new(pattern) {
                Ok(pattern) => self.pieces.push(piece(pattern)),
                Err(why) => self.leave(Verdict::Wrong, line, pattern, &why.to_string()),
            }
        }
    }

    /// Says for all queues what the product does by itself, unless the configuration says it.
    fn built_in(&mut self, line: u64, fields: Vec<Field>) {
        let all = |p: &&Piece| p.pattern.as_str() == ALL;
        let said = |keyword| {
            let mut pieces = self.pieces.iter().filter(all);
            pieces.any(|p| p.fields.iter().any(|(k, _)| *k == keyword))
        };
        if self.is_incomplete || fields.iter().any(|(keyword, _)| said(*keyword)) {
            return;
        }
        let remark = "the broker's default, because the file does not set it";
        let piece = |pattern| Piece {
            line,
            pattern,
            weight: Weight::BuiltIn,
            fields: fields.clone(),
            remarks: vec![remark.to_owned()],
        };
        self.take(ALL, piece, line);
    }

    fn translated(mut self, definitions: &QueueManager) -> Vec<Translated> {
        let policies = &definitions.redelivery;
        self.pieces.retain(|piece| {
            let there = policies.get(&piece.pattern).map(|p| p.settings());
            let says = |(keyword, _): &Field| there.iter().any(|s| s.get(keyword).is_some());
            piece.weight != Weight::BuiltIn || !piece.fields.iter().any(says)
        });
        // What others inherit from comes first.
        self.pieces.sort_by(|a, b| {
            let order = a.pattern.definition_order(&b.pattern);
            order.then_with(|| (a.weight, a.line).cmp(&(b.weight, b.line)))
        });
        let mut known: BTreeSet<&RedeliveryPattern> = policies.keys().collect();
        let mut all = Vec::new();
        for piece in &self.pieces {
            let verb = if known.insert(&piece.pattern) {
                "DEFINE"
            } else {
                "ALTER"
            };
            all.push(piece.command(verb));
        }
        all.append(&mut self.left);
        all
    }
}

impl Piece {
    fn command(&self, verb: &str) -> Translated {
        let fields = self.fields.iter().map(|(k, v)| format!(" {k}({v})"));
        let fields: String = fields.collect();
        let pattern = quote(self.pattern.as_str());
        let text = format!("{verb} REDELIVERY({pattern}){fields}");
        let statement = parse(&text).map_err(|error| Unreadable {
            line: self.line,
            why: error.to_string(),
        });
        Translated::Command {
            command: ScriptCommand {
                line: self.line,
                text: clean(&text),
                statement,
            },
            remarks: self.remarks.clone(),
        }
    }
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

/// A factor as `MULT` has it, and a remark if it has more digits.
fn multiplier(name: &str, factor: f64, remarks: &mut Vec<String>) -> String {
    let text = format!("{factor:.3}");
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
        remarks.push(format!("{name} {factor} is rounded to {is}"));
    }
    text
}
