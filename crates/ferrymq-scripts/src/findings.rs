//! What of the definitions of a queue manager does nothing, or leads nowhere.

use std::collections::BTreeSet;

use ferrymq_mqsc::{Attribute, Definition, Subject, definitions};
use ferrymq_objects::{
    AttributeValue, AuthorityChecks, KeptKind, NoEffect, ObjectKind, QueueManager,
    channel_rule_no_effect, queue_manager_no_effect,
};

use crate::references::missing;

/// Something that an administrator should know of a definition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The definition.
    pub subject: String,
    /// The attribute with its value; none if it is about the whole.
    pub attribute: Option<String>,
    /// What there is to know.
    pub what: FindingKind,
    /// Why, or what is missing.
    pub why: String,
}

/// What there is to know.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FindingKind {
    /// It is kept and shown, and has no effect.
    NoEffect,
    /// It has none, and somebody who set it counts on it.
    Missed,
    /// It names what is not there, or not fit.
    LeadsNowhere,
}

impl core::fmt::Display for Finding {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{}", self.subject)?;
        if let Some(attribute) = &self.attribute {
            f.write_str(attribute)?;
        }
        match self.what {
            FindingKind::NoEffect | FindingKind::Missed => {
                write!(f, " {}", ferrymq_mqsc::consequence(&self.why))
            }
            FindingKind::LeadsNowhere => write!(f, " is unusable: {}", self.why),
        }
    }
}

/// Looks through all definitions. What a new queue manager has from the beginning is passed over.
#[must_use]
pub fn findings(queue_manager: &QueueManager) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut records = 0_u64;
    let definitions = definitions(queue_manager);
    let used_lists: BTreeSet<&str> = definitions
        .iter()
        .filter_map(|d| d.attributes.get("CLUSNL")?.as_str())
        .collect();
    for definition in &definitions {
        if let Subject::Object { kind, name } = &definition.subject
            && let Some(why) = ferrymq_mqsc::dead_letter_problem(queue_manager, *kind, name)
        {
            found.push(Finding {
                subject: definition.subject.to_string(),
                attribute: None,
                what: FindingKind::LeadsNowhere,
                why,
            });
        }
        match &definition.subject {
            Subject::Authority { .. } => records = records.saturating_add(1),
            Subject::Object {
                kind: ObjectKind::Kept(kind),
                name,
            } => match kind.no_effect() {
                _ if name.starts_with("SYSTEM.") => {}
                _ if *kind == KeptKind::NameList && used_lists.contains(name.as_str()) => {}
                Some(whole) => found.push(no_effect(definition, None, whole)),
                None => attributes(definition, queue_manager, &mut found),
            },
            Subject::QueueManager | Subject::Object { .. } | Subject::ChannelRule { .. } => {
                attributes(definition, queue_manager, &mut found);
            }
        }
    }
    if records > 0 && queue_manager.attributes.authority_checks != AuthorityChecks::Enabled {
        found.push(Finding {
            subject: format!("AUTHREC (records: {records})"),
            attribute: None,
            what: FindingKind::Missed,
            why: "AUTHREC of the queue manager is not ENABLED".to_owned(),
        });
    }
    found
}

fn no_effect(
    definition: &Definition,
    attribute: Option<(&str, &AttributeValue)>,
    no_effect: NoEffect,
) -> Finding {
    Finding {
        subject: definition.subject.to_string(),
        attribute: attribute.map(|(k, v)| Attribute(k, v).to_string()),
        what: if no_effect.missed {
            FindingKind::Missed
        } else {
            FindingKind::NoEffect
        },
        why: no_effect.why.to_owned(),
    }
}

fn attributes(definition: &Definition, queue_manager: &QueueManager, found: &mut Vec<Finding>) {
    for (keyword, value) in definition.attributes.iter() {
        let in_vain = match &definition.subject {
            Subject::QueueManager => queue_manager_no_effect(keyword, Some(value)),
            Subject::Object { kind, .. } => kind.no_effect(keyword, Some(value)),
            Subject::ChannelRule { .. } => channel_rule_no_effect(keyword, value),
            Subject::Authority { .. } => None,
        };
        if let Some(why) = in_vain {
            found.push(no_effect(definition, Some((keyword, value)), why));
        } else if let Some(why) = missing(&definition.subject, keyword, value, queue_manager) {
            found.push(Finding {
                subject: definition.subject.to_string(),
                attribute: Some(Attribute(keyword, value).to_string()),
                what: FindingKind::LeadsNowhere,
                why,
            });
        }
    }
}
