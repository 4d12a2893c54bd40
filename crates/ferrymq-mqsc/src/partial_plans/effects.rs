//! Whether one change of a plan may widen or narrow access.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_authority::compare_profiles;
use ferrymq_objects::{
    Authority, AuthorityObject, AuthorityProfile, ChannelRuleType, Entity, KeptKind, ObjectClass,
    ObjectKind,
};
use ferrymq_types::QueueName;

use super::{object, word};
use crate::export::{Definition, Subject};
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

/// The attributes of other definitions that decide neither, besides the switches of events, which end in `EV`.
const TUNING: &[&str] = &[
    "BATCHHB", "BATCHINT", "BATCHLIM", "BATCHSZ", "BATCHWND", "COMPHDR", "COMPMSG", "CUSTOM",
    "DEFPRTY", "DEFPSIST", "DESCR", "DISCINT", "FAILDLAY", "HBINT", "KAINT", "LONGRTY", "LONGTMR",
    "MAXHANDS", "MAXINST", "MAXINSTC", "MAXMSGL", "MAXUMSGS", "MONCHL", "MONQ", "MRRTY", "MRTMR",
    "NPMSPEED", "SHARECNV", "SHORTRTY", "SHORTTMR", "STATCHL", "STATINT", "STATQ", "TRIGINT",
    "USERDATA",
];

/// What a change may do to access.
#[derive(Clone, Copy)]
pub(super) struct Effect {
    pub(super) widens: bool,
    pub(super) narrows: bool,
}

impl Effect {
    const fn unknown_if(matters: bool) -> Self {
        Self {
            widens: matters,
            narrows: matters,
        }
    }
}

/// The type and the name by which a record can name the object of a change.
fn exact_profile(change: &Change) -> Option<(AuthorityObject, &str)> {
    let (kind, name) = object(change)?;
    Some((AuthorityObject::of_class(kind.class())?, name))
}

/// What the effect of a change depends on.
#[derive(Default)]
pub(super) struct Context<'a> {
    /// The objects that the plan has deleted or is yet to define. A record for one of them alone has no effect now.
    absent: BTreeSet<(AuthorityObject, &'a str)>,
    /// The old and new authority records that another one can override.
    wide_records: BTreeMap<&'a Entity, Vec<(&'a AuthorityProfile, &'a BTreeSet<Authority>)>>,
    cluster_namelists: BTreeSet<&'a str>,
    /// Those who have a record for `**` throughout.
    covered: BTreeSet<(AuthorityObject, &'a Entity)>,
}

impl<'a> Context<'a> {
    pub(super) fn new(old: &'a [Definition], changes: &'a [Change]) -> Self {
        let mut context = Self::default();
        for definition in old.iter().chain(changes.iter().map(Change::definition)) {
            context.cluster_namelists.extend(word(definition, "CLUSNL"));
            if let Subject::Authority { profile, entity } = &definition.subject
                && profile.as_str().contains(['*', '?'])
            {
                let records = context.wide_records.entry(entity).or_default();
                records.push((profile, &definition.authorities));
                if profile.as_str() == "**" {
                    context.covered.insert((profile.object(), entity));
                }
            }
        }
        let coming_or_going = changes
            .iter()
            .filter(|it| !matches!(it, Change::Alter { .. }));
        for (profile, entity) in coming_or_going.filter_map(record) {
            if profile.as_str() == "**" {
                context.covered.remove(&(profile.object(), entity));
            }
        }
        let added = changes.iter().filter(|it| matches!(it, Change::Add(_)));
        context.absent.extend(added.filter_map(exact_profile));
        context
    }

    pub(super) fn note(&mut self, change: &'a Change) {
        match (change, exact_profile(change)) {
            (Change::Remove(_), Some(name)) => self.absent.insert(name),
            (Change::Add(_) | Change::Alter { .. }, Some(name)) => self.absent.remove(&name),
            (_, None) => false,
        };
    }

    pub(super) fn effect(&self, change: &Change) -> Effect {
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
                let matters = |keyword: &str| match class {
                    Some(ObjectClass::Queue | ObjectClass::Redelivery) => {
                        ROUTING.contains(&keyword)
                    }
                    _ => !TUNING.contains(&keyword) && !keyword.ends_with("EV"),
                };
                let (from, to) = (&from.attributes, &to.attributes);
                let keywords = from.iter().chain(to.iter()).map(|(keyword, _)| keyword);
                let mut effect = Effect::unknown_if(false);
                for keyword in keywords.filter(|it| from.get(it) != to.get(it) && matters(it)) {
                    let switch = word(change.definition(), keyword)
                        .filter(|_| matches!(keyword, "GET" | "PUT"));
                    effect.widens |= switch != Some("DISABLED");
                    effect.narrows |= switch != Some("ENABLED");
                }
                effect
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

    fn effect_of_record(
        &self,
        profile: &AuthorityProfile,
        entity: &Entity,
        new: &BTreeSet<Authority>,
    ) -> Effect {
        let others = self.wide_records.get(entity).into_iter().flatten();
        let mut overridden = others.filter(|(it, _)| {
            it.object() == profile.object() && compare_profiles(it, profile).is_lt()
        });
        // A queue with an adapted name needs an authority in the records of both its names.
        let name = profile.as_str().replace(['*', '?', '@'], "X");
        let is_adapted = QueueName::mq_form(&name) != name;
        // `**` covers neither `@class` nor the reading of temporary queues, which a pattern may match.
        let is_covered = self.covered.contains(&(profile.object(), entity))
            && name == profile.as_str()
            && !name.starts_with("AMQ");
        let only_restricts =
            new.is_empty() || (is_covered && overridden.clone().all(|(_, old)| new.is_subset(old)));
        Effect {
            widens: !only_restricts,
            narrows: is_adapted || overridden.any(|(_, old)| !old.is_subset(new)),
        }
    }

    fn effect_of_adding(&self, new: &Definition) -> Effect {
        let (widens, narrows) = match &new.subject {
            Subject::Authority { profile, entity } => {
                return self.effect_of_record(profile, entity, &new.authorities);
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
