//! ActiveMQ Artemis: `address-settings`, which are merged field by field as our policies are.
//!
//! Source: ActiveMQ Artemis, "Address Settings", "Message Redelivery and Undelivered Messages", "Message Expiry".

use std::collections::{BTreeMap, BTreeSet};

use super::artemis_merge::{ATTEMPTS, Bindings, CAP, DELAY, JITTER, MULTIPLIER, Setting, evaluate};
use super::classic::NOT_ABOUT_FAILURES;
use super::table::topic_pattern;
use super::xml::{Element, Given};
use super::{NotReadable, Reading, Wrong, not_a_broker};
use crate::judgement::Verdict;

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
    ATTEMPTS,
    CAP,
    JITTER,
    DELAY,
    MULTIPLIER,
];

const OPENWIRE: &str = "differs in attempts: an OpenWire client applies its own redelivery policy, by default 7 deliveries in order. For its queues set MAXFAIL(7) INITDELAY(1000) REDELAY(1000) ORDER(STRICT)";

const PREFETCH: &str = "differs in order: after a rollback, Artemis applies redelivery-delay also to the messages that an AMQP client had prefetched. Here they pass the failed one at once. To make them wait, set ORDER(STRICT)";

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
    let mut bindings = Bindings::new();
    let mut open = vec![root];
    while let Some(element) = open.pop() {
        match element.name() {
            "configuration" | "core" | "address-settings" => {
                open.extend(element.children().rev());
            }
            "address-setting" => settings.extend(setting(&mut reading, element)),
            "addresses" => addresses(&mut reading, element, &mut bindings),
            "wildcard-addresses" => words(&mut reading, element),
            _ => reading.pass_over(element),
        }
    }
    let mut seen = BTreeSet::new();
    settings.retain(|setting| {
        let why = if !seen.insert(setting.text) {
            "Artemis uses only the first setting with this match"
        } else if setting.settings.is_empty() {
            NOT_ABOUT_FAILURES
        } else {
            return true;
        };
        reading.leave(Verdict::Ignored, setting.line, setting.text, why);
        false
    });
    reading.add_table(root.line(), &settings, |pattern, matching| {
        evaluate(pattern, matching, &bindings)
    });
    reading.remarks.push(OPENWIRE.to_owned());
    let has_delay = |entry: &Setting<'_>| entry.settings.contains_key(DELAY);
    if settings.iter().any(has_delay) {
        reading.remarks.push(PREFETCH.to_owned());
    }
    Ok(reading)
}

/// Collects the queues of each address.
fn addresses<'a>(reading: &mut Reading, element: Element<'a>, bindings: &mut Bindings<'a>) {
    // A multicast queue is a subscription.
    let queues = element.children().flat_map(|address| {
        let anycast = address.children().filter(|it| it.name() == "anycast");
        let queues = anycast.flat_map(Element::children);
        queues.filter_map(move |queue| queue.attribute("name").or(address.attribute("name")))
    });
    reading.declare(element, queues);
    for address in element.children() {
        let name = address.attribute("name").unwrap_or_default();
        for queue in address.children().flat_map(Element::children) {
            let own = queue.attribute("name").unwrap_or(name);
            bindings.entry(name).or_default().push(own);
            if own != name {
                let why = format!(
                    "differs in scope: Artemis applies the settings of the address {name}, and policies match the queue's name. Rename the queue, or give it a policy"
                );
                reading.leave(Verdict::Ignored, queue.line(), own, &why);
            }
        }
    }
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
    if pattern.contains('>') {
        let why = "> is not a wildcard in Artemis: write #";
        reading.leave(Verdict::Ignored, line, pattern, why);
        return None;
    }
    // Artemis reads `a#` as `a.#`.
    let words = match pattern.strip_suffix('#') {
        Some(start) if !start.is_empty() && !start.ends_with('.') => format!("{start}.#"),
        Some(_) | None => pattern.to_owned(),
    };
    let mut patterns = vec![reading.pattern(line, &words)?];
    patterns.extend(reading.pattern(line, &topic_pattern(&words)));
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
                if let Err(Wrong { line, why }) = validate(setting) {
                    reading.leave(Verdict::Wrong, line, pattern, &why);
                    return None;
                }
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
        text: pattern,
        patterns,
        remarks,
        settings: given,
    })
}

fn validate(setting: Given<'_>) -> Result<(), Wrong> {
    match setting.name {
        ATTEMPTS | DELAY | CAP => setting.number().map(drop),
        MULTIPLIER | JITTER => setting.factor().map(drop),
        name if name.starts_with("auto-create") => setting.yes_no().map(drop),
        _ => Ok(()),
    }
}
