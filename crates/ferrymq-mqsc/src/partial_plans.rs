//! Finds an order in which a plan can run command by command, although applications go on and the run can stop anywhere.
//!
//! Each call should then be treated as before the plan, or as after it. That holds for one change, and for new objects that no old
//! definition names, if each comes after those that it names. Old objects can be linked in ways that these definitions do not show, such
//! as by another member's subscription, so only one of them may change.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::{
    AttributeValue, AuthorityObject, Entity, KeptKind, ObjectKind, QueueManager,
};
use ferrymq_types::QueueName;

use crate::export::{Definition, Subject, definitions};
use crate::plan::Change;

/// Attributes that decide neither where a message goes nor who gets it, besides the switches of events, which end in `EV`.
pub(crate) const TUNING: &[&str] = &[
    "ACCTINT", "ACCTMQI", "ACCTQ", "BATCHHB", "BATCHINT", "BATCHLIM", "BATCHSZ", "BATCHWND",
    "COMPHDR", "COMPMSG", "DESCR", "DISCINT", "HBINT", "KAINT", "LONGTMR", "MONCHL", "MONQ",
    "QDEPTHHI", "QDEPTHLO", "SHORTTMR", "STATCHL", "STATINT", "STATMQI", "STATQ",
];

/// A longer chain of changed objects that name each other is taken for a cycle.
const CHAIN_MAX: usize = 16;

/// In the order in which they run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Tuning,
    /// Restricts an object that is to be defined, or gives a new queue its policy.
    Before,
    /// No old definition names it.
    NewQueue,
    /// It may depend on any other change.
    Alone,
    /// Grants authority on a new object, or removes what restricted a deleted one.
    After,
    NewChannel,
}

/// The indexes of the changes, in the order in which they must run. No change may run unless all before it have succeeded.
///
/// # Errors
/// The indexes of two changes that are not known to be safe without each other.
pub fn stepwise_order(
    before: &QueueManager,
    changes: &[Change],
) -> Result<Vec<usize>, (usize, usize)> {
    let old = definitions(before);
    let context = Context::new(&old, changes);
    let depths = depths(changes);
    let mut steps = Vec::from_iter(changes.iter().enumerate().map(|(index, change)| {
        let depth =
            object(change.definition()).and_then(|(_, name)| depths.get(&QueueName::mq_form(name)));
        match (context.stage(change), depth) {
            (Stage::NewQueue, None) => (Stage::Alone, 0, index, change),
            (Stage::NewQueue, Some(depth)) => (Stage::NewQueue, *depth, index, change),
            (stage, _) => (stage, 0, index, change),
        }
    }));
    steps.sort_by_key(|(stage, depth, ..)| (*stage, *depth));
    if let Some((.., alone, last)) = steps.iter().find(|(stage, ..)| *stage == Stage::Alone)
        && let Some((.., other, _)) = steps.iter().find(|(stage, _, index, change)| {
            index != alone && !context.may_accompany(last, *stage, change)
        })
    {
        return Err((*alone, *other));
    }
    Ok(steps.into_iter().map(|(.., index, _)| index).collect())
}

type Names<'a> = BTreeSet<Cow<'a, str>>;

struct Context<'a> {
    named_before: Names<'a>,
    old_queues: Names<'a>,
    /// Those who have an authority record with a wildcard.
    with_patterns: BTreeSet<(AuthorityObject, &'a Entity)>,
    /// Neither has an object that the plan replaces.
    added: BTreeSet<(AuthorityObject, &'a str)>,
    removed: BTreeSet<(AuthorityObject, &'a str)>,
}

impl<'a> Context<'a> {
    fn new(old: &'a [Definition], changes: &'a [Change]) -> Self {
        let (mut added, mut removed) = (BTreeSet::new(), BTreeSet::new());
        for change in changes {
            match change {
                Change::Add(new) => added.extend(exact_profile(new)),
                Change::Remove(old) => removed.extend(exact_profile(old)),
                Change::Alter { .. } => {}
            }
        }
        let queues = old
            .iter()
            .filter_map(object)
            .filter(|(kind, _)| kind.is_queue());
        let mut with_patterns = BTreeSet::new();
        for definition in old {
            if let Subject::Authority { profile, entity } = &definition.subject
                && profile.is_generic()
            {
                with_patterns.insert((profile.object(), entity));
            }
        }
        Self {
            with_patterns,
            named_before: old.iter().flat_map(named).collect(),
            old_queues: queues.map(|(_, name)| QueueName::mq_form(name)).collect(),
            added: added.difference(&removed).copied().collect(),
            removed: removed.difference(&added).copied().collect(),
        }
    }

    fn stage(&self, change: &Change) -> Stage {
        let definition = change.definition();
        let profile = match &definition.subject {
            // It may override another record, and so both grant and restrict.
            Subject::Authority { profile, entity }
                if !definition.authorities.is_empty()
                    && self.with_patterns.contains(&(profile.object(), entity)) =>
            {
                return Stage::Alone;
            }
            Subject::Authority { profile, .. } => (profile.object(), profile.as_str()),
            Subject::ChannelRule { profile, .. } => (AuthorityObject::Channel, profile.as_str()),
            // New objects inherit from some of these, and messages reach others without being sent there.
            Subject::Object { name, .. } if name.starts_with("SYSTEM.") => return Stage::Alone,
            _ if self.is_tuning(change) => return Stage::Tuning,
            Subject::Object {
                kind: ObjectKind::Redelivery,
                name,
            } => (AuthorityObject::Queue, name.as_str()),
            Subject::Object { kind, name }
                if exact_profile(definition).is_some_and(|it| self.added.contains(&it)) =>
            {
                return self.stage_of_new(definition, *kind, name);
            }
            Subject::Object { .. } | Subject::QueueManager => return Stage::Alone,
        };
        // Without its object, a grant would apply to a cluster queue or a dynamic queue of that name.
        match (change, definition.authorities.is_empty()) {
            (Change::Add(_), true) if self.added.contains(&profile) => Stage::Before,
            (Change::Add(_), false) if self.added.contains(&profile) => Stage::After,
            (Change::Remove(_), true) if self.removed.contains(&profile) => Stage::After,
            _ => Stage::Alone,
        }
    }

    /// Room on a queue that takes the messages of others would change where those go.
    fn is_tuning(&self, change: &Change) -> bool {
        let Change::Alter { from, to } = change else {
            return false;
        };
        let depth = |it: &Definition| {
            it.attributes
                .get("MAXDEPTH")
                .and_then(AttributeValue::as_u64)
        };
        let gains_room = depth(to) > depth(from)
            && text(to, "USAGE") == "NORMAL"
            && object(to)
                .is_some_and(|(_, name)| !self.named_before.contains(&QueueName::mq_form(name)));
        changed_keywords(change).all(|it| it == "MAXDEPTH" && gains_room)
    }

    fn stage_of_new(&self, new: &Definition, kind: ObjectKind, name: &str) -> Stage {
        let name = QueueName::mq_form(name);
        // Clusters, queue manager aliases, topics and policies link queues without naming them.
        let has_hidden_links = ["CLUSTER", "CLUSNL"]
            .iter()
            .any(|it| !text(new, it).is_empty())
            || (kind == ObjectKind::RemoteQueue && text(new, "RNAME").is_empty())
            || text(new, "TARGTYPE") == "TOPIC"
            || matches!(text(new, "USAGE"), "DLQ" | "EXPIRY");
        if kind.is_channel() && !has_hidden_links {
            Stage::NewChannel
        } else if kind.is_queue() && !has_hidden_links && !self.named_before.contains(&name) {
            Stage::NewQueue
        } else {
            Stage::Alone
        }
    }

    /// Whether a change may be in the plan of `alone`. A new route may bring the new local queues that it names, if these lead nowhere else.
    fn may_accompany(&self, alone: &Change, stage: Stage, change: &Change) -> bool {
        let subject = object(alone.definition());
        let is_route = subject.map_or_else(
            || changed_keywords(alone).eq(["DEADQ"]),
            |(kind, name)| {
                (kind.is_queue() || kind == ObjectKind::Kept(KeptKind::Subscription))
                    && !name.starts_with("SYSTEM.")
            },
        );
        let leads_elsewhere = named(change.definition()).any(|it| {
            self.old_queues.contains(&it)
                || subject.is_some_and(|(_, name)| QueueName::mq_form(name) == it)
        });
        let is_target = object(change.definition()).is_some_and(|(kind, name)| {
            kind == ObjectKind::LocalQueue
                && named(alone.definition()).any(|it| it == QueueName::mq_form(name))
        });
        match stage {
            Stage::Before => !leads_elsewhere,
            Stage::NewQueue => is_route && is_target && !leads_elsewhere,
            Stage::After => matches!(change, Change::Remove(_)),
            Stage::Tuning | Stage::Alone | Stage::NewChannel => false,
        }
    }
}

/// For the name of each changed object except channels, the length of the longest chain of such objects that it leads to.
/// A name that leads to a cycle is missing.
fn depths(changes: &[Change]) -> BTreeMap<Cow<'_, str>, usize> {
    let mut pending: BTreeMap<_, Names<'_>> = BTreeMap::new();
    for definition in changes.iter().map(Change::definition) {
        if let Some((_, name)) = object(definition).filter(|(kind, _)| !kind.is_channel()) {
            pending
                .entry(QueueName::mq_form(name))
                .or_default()
                .extend(named(definition));
        }
    }
    let mut depths = BTreeMap::new();
    for depth in 0..CHAIN_MAX {
        for (name, next) in &pending {
            if next
                .iter()
                .all(|it| it == name || !pending.contains_key(it))
            {
                depths.insert(name.clone(), depth);
            }
        }
        pending.retain(|name, _| !depths.contains_key(name));
    }
    depths
}

/// Any text may be the name of an object, so no attribute that links objects can be missed.
fn named(definition: &Definition) -> impl Iterator<Item = Cow<'_, str>> {
    let attributes = definition.attributes.iter();
    let texts = attributes.flat_map(|(keyword, value)| match value {
        AttributeValue::Text(text) if keyword != "DESCR" => core::slice::from_ref(text),
        AttributeValue::List(texts) => texts.as_slice(),
        AttributeValue::Text(_)
        | AttributeValue::Number(_)
        | AttributeValue::Word(_)
        | AttributeValue::Flag(_) => &[],
    });
    texts
        .map(|it| it.trim())
        .filter(|it| !it.is_empty())
        .map(QueueName::mq_form)
}

/// The attributes that an `ALTER` changes, apart from tuning.
fn changed_keywords(change: &Change) -> impl Iterator<Item = &str> {
    let mut changed = BTreeSet::new();
    if let Change::Alter { from, to } = change {
        for (keyword, _) in from.attributes.iter().chain(to.attributes.iter()) {
            let (old, new) = (from.attributes.get(keyword), to.attributes.get(keyword));
            let is_tuning = TUNING.contains(&keyword) || keyword.ends_with("EV");
            if old != new && !is_tuning {
                changed.insert(keyword);
            }
        }
    }
    changed.into_iter()
}

fn text<'a>(definition: &'a Definition, keyword: &str) -> &'a str {
    let value = definition.attributes.get(keyword);
    value
        .and_then(AttributeValue::as_str)
        .unwrap_or_default()
        .trim()
}

fn object(definition: &Definition) -> Option<(ObjectKind, &str)> {
    let Subject::Object { kind, name } = &definition.subject else {
        return None;
    };
    Some((*kind, name))
}

/// The type and the name by which a record can name an object.
fn exact_profile(definition: &Definition) -> Option<(AuthorityObject, &str)> {
    let (kind, name) = object(definition)?;
    Some((AuthorityObject::of_class(kind.class())?, name))
}
