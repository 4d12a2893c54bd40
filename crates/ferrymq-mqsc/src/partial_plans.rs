//! Decides whether a plan may run command by command, although that run can stop anywhere.
//!
//! It may if no change that widens access comes before one that narrows it. Up to the last narrowing change, nobody then reaches more than
//! before the plan, and from there on no more than after it. A change whose direction is unknown, such as a new route, counts as both.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use ferrymq_authority::compare_profiles;
use ferrymq_objects::{
    AttributeValue, Authority, AuthorityObject, AuthorityProfile, ChannelRuleType, Entity,
    KeptKind, ObjectClass, ObjectKind, QueueManager,
};
use ferrymq_types::QueueName;

use crate::export::{Definition, Subject, definitions};
use crate::plan::Change;
use crate::plan_order::record;

/// The attributes of queues and redelivery policies that decide where messages go, or who gets them.
const ROUTING: &[&str] = &[
    "BOQNAME",
    "CLCHNAME",
    "CLUSNL",
    "CLUSTER",
    "CLWLUSEQ",
    "DLQMODE",
    "DLQNAME",
    "DLQPREFIX",
    "DLQSUFFIX",
    "EXPACT",
    "EXPIRYQ",
    "EXPNAME",
    "EXPPREFIX",
    "EXPSUFFIX",
    "GET",
    "POISON",
    "PUT",
    "RNAME",
    "RQMNAME",
    "SUBDLQ",
    "TARGET",
    "TARGTYPE",
    "UNIFORM",
    "USAGE",
    "XMITQ",
];

/// The attributes of other definitions that decide neither.
const TUNING: &[&str] = &[
    "BATCHHB", "BATCHINT", "BATCHLIM", "BATCHSZ", "BATCHWND", "COMPHDR", "COMPMSG", "CUSTOM",
    "DEFPRTY", "DEFPSIST", "DESCR", "DISCINT", "FAILDLAY", "HBINT", "KAINT", "LONGRTY", "LONGTMR",
    "MAXHANDS", "MAXMSGL", "MAXUMSGS", "MONCHL", "MONQ", "MRRTY", "MRTMR", "NPMSPEED", "SHARECNV",
    "SHORTRTY", "SHORTTMR", "STATCHL", "STATINT", "STATQ", "TRIGINT", "USERDATA",
];

const SUBSCRIPTION: ObjectKind = ObjectKind::Kept(KeptKind::Subscription);

/// What a change may do to access.
#[derive(Clone, Copy)]
struct Effect {
    widens: bool,
    narrows: bool,
}

impl Effect {
    const fn unknown_if(matters: bool) -> Self {
        Self {
            widens: matters,
            narrows: matters,
        }
    }
}

/// Returns the index of the last change that narrows access, if there is one. No later change may run unless all up to it have succeeded.
///
/// # Errors
/// The indexes of two changes: the first may expose or lose messages without the second.
pub fn check_partial_runs(
    before: &QueueManager,
    changes: &[Change],
) -> Result<Option<usize>, (usize, usize)> {
    let old = definitions(before);
    let mut context = Context::new(&old, changes);
    let (mut widening, mut new_queue, mut ended_subscription, mut last) = (None, None, None, None);
    for (index, change) in changes.iter().enumerate() {
        let effect = context.effect(change);
        context.note(change);
        let kind = object(change).map(|(kind, _)| kind);
        if effect.narrows {
            // A new queue has its own authority records by now, so only the admission of callers still matters to it.
            let admits = kind.is_none_or(|it| {
                it.is_channel() || it == ObjectKind::Kept(KeptKind::AuthenticationInformation)
            });
            if let Some(earlier) = widening.or(new_queue.filter(|_| admits)) {
                return Err((earlier, index));
            }
            last = Some(index);
        }
        match (kind, change, ended_subscription) {
            (Some(SUBSCRIPTION), Change::Remove(_), _) => ended_subscription = Some(index),
            // It may replace that one, and neither would get the publications in between.
            (Some(SUBSCRIPTION), _, Some(earlier)) if effect.widens => {
                return Err((earlier, index));
            }
            (Some(ObjectKind::LocalQueue), Change::Add(_), _) if !context.is_old_target(change) => {
                new_queue = Some(index)
            }
            _ if effect.widens => widening = Some(index),
            _ => {}
        }
    }
    Ok(last)
}

fn object(change: &Change) -> Option<(ObjectKind, &str)> {
    let Subject::Object { kind, name } = &change.definition().subject else {
        return None;
    };
    Some((*kind, name))
}

/// The type and the name by which a record can name the object of a change.
fn exact_profile(change: &Change) -> Option<(AuthorityObject, &str)> {
    let (kind, name) = object(change)?;
    Some((AuthorityObject::of_class(kind.class())?, name))
}

fn word<'a>(definition: &'a Definition, keyword: &str) -> Option<&'a str> {
    definition
        .attributes
        .get(keyword)
        .and_then(AttributeValue::as_str)
}

/// What the effect of a change depends on.
#[derive(Default)]
struct Context<'a> {
    /// The objects that the plan has deleted or is yet to define. A record for one of them alone has no effect now.
    absent: BTreeSet<(AuthorityObject, &'a str)>,
    /// The old and new authority records that another one can override.
    wide_records: BTreeMap<&'a Entity, Vec<(&'a AuthorityProfile, &'a BTreeSet<Authority>)>>,
    cluster_namelists: BTreeSet<&'a str>,
    /// The MQ names of the queues that the old aliases lead to.
    old_targets: BTreeSet<Cow<'a, str>>,
}

impl<'a> Context<'a> {
    fn new(old: &'a [Definition], changes: &'a [Change]) -> Self {
        let mut context = Self::default();
        for definition in old.iter().chain(changes.iter().map(Change::definition)) {
            context.cluster_namelists.extend(word(definition, "CLUSNL"));
            if let Subject::Authority { profile, entity } = &definition.subject
                && profile.as_str().contains(['*', '?'])
            {
                let records = context.wide_records.entry(entity).or_default();
                records.push((profile, &definition.authorities));
            }
        }
        let targets = old.iter().filter_map(|it| word(it, "TARGET"));
        context.old_targets.extend(targets.map(QueueName::mq_form));
        let added = changes.iter().filter(|it| matches!(it, Change::Add(_)));
        context.absent.extend(added.filter_map(exact_profile));
        context
    }

    fn is_old_target(&self, change: &Change) -> bool {
        object(change)
            .is_some_and(|(_, name)| self.old_targets.contains(&*QueueName::mq_form(name)))
    }

    fn note(&mut self, change: &'a Change) {
        match (change, exact_profile(change)) {
            (Change::Remove(_), Some(name)) => self.absent.insert(name),
            (Change::Add(_) | Change::Alter { .. }, Some(name)) => self.absent.remove(&name),
            (_, None) => false,
        };
    }

    fn effect(&self, change: &Change) -> Effect {
        match change {
            _ if self.is_irrelevant(&change.definition().subject) => Effect::unknown_if(false),
            Change::Add(new) => self.effect_of_adding(new),
            // It is empty.
            Change::Remove(_) if matches!(object(change), Some((ObjectKind::LocalQueue, _))) => {
                Effect::unknown_if(false)
            }
            Change::Remove(old) => {
                let Effect { widens, narrows } = self.effect_of_adding(old);
                Effect {
                    widens: narrows,
                    narrows: widens,
                }
            }
            Change::Alter { from, to } if record(change).is_some() => Effect {
                widens: !to.authorities.is_subset(&from.authorities),
                narrows: !from.authorities.is_subset(&to.authorities),
            },
            Change::Alter { from, to } => {
                let class = object(change).map(|(kind, _)| kind.class());
                let matters = |keyword| match class {
                    Some(ObjectClass::Queue | ObjectClass::Redelivery) => {
                        ROUTING.contains(&keyword)
                    }
                    _ => !TUNING.contains(&keyword),
                };
                let (from, to) = (&from.attributes, &to.attributes);
                let mut all = from.iter().chain(to.iter());
                Effect::unknown_if(all.any(|(k, _)| from.get(k) != to.get(k) && matters(k)))
            }
        }
    }

    fn is_irrelevant(&self, subject: &Subject) -> bool {
        match subject {
            Subject::QueueManager => false,
            Subject::Authority { profile, .. } => {
                self.absent.contains(&(profile.object(), profile.as_str()))
            }
            Subject::ChannelRule { profile, .. } => {
                self.absent.contains(&(AuthorityObject::Channel, profile))
            }
            Subject::Object {
                kind: ObjectKind::Kept(KeptKind::NameList),
                name,
            } => !self.cluster_namelists.contains(name.as_str()),
            Subject::Object { kind, .. } => matches!(
                kind,
                ObjectKind::Process
                    | ObjectKind::Kept(
                        KeptKind::Listener
                            | KeptKind::Service
                            | KeptKind::CommunicationInformation
                            | KeptKind::ClientConnection
                    )
            ),
        }
    }

    fn effect_of_adding(&self, new: &Definition) -> Effect {
        let (widens, narrows) = match &new.subject {
            Subject::Authority { profile, entity } => {
                // A queue with an adapted name needs an authority in the records of both its names.
                let name = profile.as_str().replace(['*', '?', '@'], "X");
                let is_adapted = QueueName::mq_form(&name) != name;
                let mut others = self.wide_records.get(entity).into_iter().flatten();
                let overrides = others.any(|(other, allowed)| {
                    other.object() == profile.object()
                        && compare_profiles(other, profile).is_lt()
                        && !allowed.is_subset(&new.authorities)
                });
                (!new.authorities.is_empty(), overrides || is_adapted)
            }
            Subject::ChannelRule { rule_type, .. } => {
                let blocks = *rule_type == ChannelRuleType::BlockAddress
                    || word(new, "USERSRC") == Some("NOACCESS");
                (!blocks || word(new, "WARN") == Some("YES"), true)
            }
            Subject::Object {
                kind: ObjectKind::Kept(KeptKind::Topic),
                ..
            } => {
                let mut values = new.attributes.iter().filter_map(|(_, it)| it.as_str());
                (
                    true,
                    values.any(|it| matches!(it, "DISABLED" | "BLOCK" | "QMGR")),
                )
            }
            Subject::Object {
                kind: ObjectKind::Redelivery,
                ..
            } => {
                return Effect::unknown_if(
                    new.attributes.iter().any(|(k, _)| ROUTING.contains(&k)),
                );
            }
            Subject::Object {
                kind: ObjectKind::Kept(KeptKind::Policy),
                ..
            } => (false, true),
            Subject::Object { kind, .. } => (true, *kind == ObjectKind::DeadLetterRule),
            Subject::QueueManager => (true, true),
        };
        Effect { widens, narrows }
    }
}
