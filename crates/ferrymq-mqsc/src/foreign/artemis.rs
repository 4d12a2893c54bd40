//! ActiveMQ Artemis: `address-settings`, which are merged field by field as our policies are.
//!
//! Source: ActiveMQ Artemis, "Address Settings", "Message Redelivery and Undelivered Messages", "Message Expiry".

use std::collections::BTreeMap;

use ferrymq_objects::{ObjectMap, RedeliveryPattern, quote};

use super::classic::NOT_ABOUT_FAILURES;
use super::xml::{Element, Given};
use super::{
    Field, NotReadable, Piece, Reading, Weight, Wrong, failures, multiplier, name_part,
    not_a_broker, percent,
};
use crate::Verdict;

/// What an address setting says of messages that fail or expire.
const SETTINGS: [&str; 13] = [
    "auto-create-dead-letter-resources",
    "auto-create-expiry-resources",
    "dead-letter-address",
    "dead-letter-queue-prefix",
    "dead-letter-queue-suffix",
    "expiry-address",
    "expiry-queue-prefix",
    "expiry-queue-suffix",
    "max-delivery-attempts",
    "max-redelivery-delay",
    "redelivery-collision-avoidance-factor",
    "redelivery-delay",
    "redelivery-delay-multiplier",
];

/// An `address-setting`.
#[derive(Debug, Clone)]
struct Setting<'a> {
    line: u64,
    pattern: RedeliveryPattern,
    given: BTreeMap<&'a str, Given<'a>>,
    remarks: Vec<String>,
}

pub(super) fn read(root: Element<'_>) -> Result<Reading, NotReadable> {
    if ["beans", "broker", "destinationPolicy", "plugins"].contains(&root.name()) {
        let why = format!(
            "{} is an ActiveMQ Classic element: use --from activemq",
            root.name()
        );
        return Err(NotReadable(why));
    }
    let is_known = |element: Element<'_>| {
        ["core", "address-settings", "address-setting", "include"].contains(&element.name())
    };
    if !(is_known(root) || root.name() == "configuration" && root.children().any(is_known)) {
        return Err(not_a_broker(root, "core or address-settings"));
    }
    let mut reading = Reading::default();
    let mut settings = Vec::new();
    let mut open = vec![root];
    while let Some(element) = open.pop() {
        match element.name() {
            "configuration" | "core" | "address-settings" => {
                open.extend(element.children().rev());
            }
            "address-setting" => settings.extend(setting(&mut reading, element)),
            "wildcard-addresses" => words(&mut reading, element),
            _ => reading.pass_over(element),
        }
    }
    // Of several settings with one pattern, the later one overrides.
    let mut by_pattern: ObjectMap<RedeliveryPattern, Setting<'_>> = ObjectMap::new();
    for setting in &settings {
        let merged = by_pattern
            .entry(setting.pattern.clone())
            .or_insert_with(|| setting.clone());
        merged.given.extend(setting.given.clone());
    }
    for setting in &settings {
        match setting.fields(&setting.pattern.inherited_in(&by_pattern)) {
            Ok((fields, _)) if fields.is_empty() => {
                let (line, part) = (setting.line, setting.pattern.as_str());
                reading.leave(Verdict::Ignored, line, part, NOT_ABOUT_FAILURES);
            }
            Ok((fields, remarks)) => reading.pieces.push(Piece {
                line: setting.line,
                pattern: setting.pattern.clone(),
                weight: Weight::Entry,
                fields,
                remarks,
            }),
            Err(Wrong { line, why }) => {
                reading.leave(Verdict::Wrong, line, setting.pattern.as_str(), &why);
            }
        }
    }
    reading.built_in(root.line(), vec![("MAXFAIL", "10".to_owned())]);
    Ok(reading)
}

/// Names are words with points between them here, as they are there unless this says something else.
fn words(reading: &mut Reading, element: Element<'_>) {
    let usual = [("delimiter", "."), ("any-words", "#"), ("single-word", "*")];
    for given in element.children().map(Element::setting) {
        let other = usual
            .iter()
            .find(|(name, value)| given.name == *name && given.value != *value);
        if let Some((name, value)) = other {
            let why = format!("only {value:?} is supported: rewrite the patterns to use it");
            reading.leave(Verdict::Unsupported, given.line, name, &why);
        }
    }
}

fn setting<'a>(reading: &mut Reading, element: Element<'a>) -> Option<Setting<'a>> {
    let line = element.line();
    let pattern = element.attribute("match").unwrap_or_default();
    if ["activemq.management", "activemq.notifications", "$"]
        .iter()
        .any(|own| pattern.starts_with(own))
    {
        reading.leave(
            Verdict::Ignored,
            line,
            pattern,
            "applies to the broker's internal addresses",
        );
        return None;
    }
    let pattern = match RedeliveryPattern::new(pattern) {
        Ok(pattern) => pattern,
        Err(why) => {
            let part = format!("address-setting {pattern}");
            reading.leave(Verdict::Wrong, line, &part, &why.to_string());
            return None;
        }
    };
    let mut given = BTreeMap::new();
    let mut vain = Vec::new();
    for child in element.children() {
        let setting = child.setting();
        let (name, line) = (setting.name, setting.line);
        let near = || {
            let mut settings = SETTINGS.iter();
            settings.find(|s| strsim::damerau_levenshtein(name, s) <= 2)
        };
        match name {
            "include" => reading.pass_over(child),
            name if child.has_split_text() => {
                reading.leave(
                    Verdict::Wrong,
                    line,
                    name,
                    "a comment splits its value: move the comment",
                );
                return None;
            }
            name if SETTINGS.contains(&name) => {
                given.insert(name, setting);
            }
            "no-expiry" | "expiry-delay" | "min-expiry-delay" | "max-expiry-delay" => {
                let why = "the producer sets the message expiry";
                reading.leave(Verdict::Unsupported, line, name, why);
            }
            "send-to-dla-on-no-route" => {
                let why = "a put that cannot be routed fails with a reason code";
                reading.leave(Verdict::Ignored, line, name, why);
            }
            name => match near() {
                Some(near) => {
                    let why = format!("unknown setting; did you mean {near}?");
                    reading.leave(Verdict::Wrong, line, name, &why);
                }
                None => vain.push(name),
            },
        }
    }
    let remarks = match vain.as_slice() {
        [] => Vec::new(),
        vain => vec![format!("{}: {NOT_ABOUT_FAILURES}", vain.join(", "))],
    };
    Some(Setting {
        line,
        pattern,
        given,
        remarks,
    })
}

/// What is kept apart from its queue: failed or expired messages. The names of their settings and of our fields.
struct Apart {
    address: &'static str,
    create: &'static str,
    prefix: (&'static str, &'static str, &'static str),
    suffix: (&'static str, &'static str),
    name: &'static str,
    /// The field that says where they go, with its values for queues of their own, for one of all, and for none.
    mode: (&'static str, [&'static str; 3]),
}

const FAILED: Apart = Apart {
    address: "dead-letter-address",
    create: "auto-create-dead-letter-resources",
    prefix: ("dead-letter-queue-prefix", "DLQPREFIX", "DLQ."),
    suffix: ("dead-letter-queue-suffix", "DLQSUFFIX"),
    name: "DLQNAME",
    mode: ("DLQMODE", ["INDIVIDUAL", "SHARED", "NONE"]),
};

const EXPIRED: Apart = Apart {
    address: "expiry-address",
    create: "auto-create-expiry-resources",
    prefix: ("expiry-queue-prefix", "EXPPREFIX", "EXP."),
    suffix: ("expiry-queue-suffix", "EXPSUFFIX"),
    name: "EXPNAME",
    mode: ("EXPACT", ["EXPIRYQ", "EXPIRYQ", "DISCARD"]),
};

impl<'a> Setting<'a> {
    /// What it says, or the most specific one that it inherits from.
    fn resolved(inherited: &[&Self], name: &str) -> Option<Given<'a>> {
        inherited
            .iter()
            .filter_map(|s| Some((&s.pattern, *s.given.get(name)?)))
            .max_by(|(a, _), (b, _)| a.definition_order(b))
            .map(|(_, given)| given)
    }

    fn fields(&self, inherited: &[&Self]) -> Result<(Vec<Field>, Vec<String>), Wrong> {
        let mut fields = Vec::new();
        let mut remarks = self.remarks.clone();
        if let Some(given) = self.given.get("max-delivery-attempts") {
            // Artemis has a limit only above 0.
            let limit = Some(given.number()?).filter(|limit| *limit > 0);
            fields.push(("MAXFAIL", failures(limit.unwrap_or(-1))));
        }
        if let Some(given) = self.given.get("redelivery-delay") {
            let delay = given.number()?;
            let text = delay.to_string();
            fields.extend([("INITDELAY", text.clone()), ("REDELAY", text)]);
            // The cap is ten times the delay where none is given.
            if Self::resolved(inherited, "max-redelivery-delay").is_none() {
                fields.push(("MAXDELAY", delay.saturating_mul(10).to_string()));
            }
        }
        if let Some(given) = self.given.get("max-redelivery-delay") {
            fields.push(("MAXDELAY", given.number()?.to_string()));
        }
        if let Some(given) = self.given.get("redelivery-delay-multiplier") {
            let factor = multiplier(given.name, given.factor()?, &mut remarks);
            fields.extend([("BACKOFF", "EXP".to_owned()), ("MULT", factor)]);
        }
        if let Some(given) = self.given.get("redelivery-collision-avoidance-factor") {
            let share = percent(given.name, given.factor()?, &mut remarks);
            fields.push(("JITTER", share));
        }
        for apart in [FAILED, EXPIRED] {
            fields.extend(self.apart(inherited, &apart)?);
        }
        Ok((fields, remarks))
    }

    /// Where failed or expired messages go. An address and whether it gets queues of its own may come from different settings, and are one
    /// field here: all is said again by whoever says a part of it.
    fn apart(&self, inherited: &[&Self], apart: &Apart) -> Result<Vec<Field>, Wrong> {
        let (prefix, prefix_field, prefix_usual) = apart.prefix;
        let (suffix, suffix_field) = apart.suffix;
        let parts = [apart.address, apart.create, prefix, suffix];
        if !parts.iter().any(|part| self.given.contains_key(part)) {
            return Ok(Vec::new());
        }
        let value = |name| Self::resolved(inherited, name).map(|given| given.value);
        // An empty one takes back what is inherited.
        let address = value(apart.address).filter(|address| !address.is_empty());
        let creates = Self::resolved(inherited, apart.create);
        let creates = creates.map_or(Ok(false), |given| given.yes_no())?;
        let (field, [individual, shared, none]) = apart.mode;
        Ok(match address {
            None => vec![(field, none.to_owned())],
            Some(_) if creates => {
                let mut fields = vec![
                    (field, individual.to_owned()),
                    (
                        prefix_field,
                        name_part(value(prefix).unwrap_or(prefix_usual)),
                    ),
                    (suffix_field, name_part(value(suffix).unwrap_or_default())),
                ];
                // A name that is inherited would beat them.
                if individual == shared {
                    fields.push((apart.name, name_part("")));
                }
                fields
            }
            Some(address) => vec![(field, shared.to_owned()), (apart.name, quote(address))],
        })
    }
}
