//! Finds an order in which a plan can run command by command, although applications go on and the run can stop anywhere.
//!
//! Each call must then be treated as before the plan, or as after it. That holds for one change, and for changes to objects that no old
//! definition leads to, if each comes after everything that it leads to. Whatever is not listed here must be its plan's only change.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::{AttributeValue, AuthorityObject, KeptKind, ObjectKind, QueueManager};
use ferrymq_types::QueueName;

use crate::export::{Definition, Subject, definitions};
use crate::plan::Change;

/// Attributes that decide neither where a message goes nor who gets it, besides the switches of events, which end in `EV`.
pub(crate) const TUNING: &[&str] = &[
    "ACCTINT", "ACCTMQI", "ACCTQ", "BATCHHB", "BATCHINT", "BATCHLIM", "BATCHSZ", "BATCHWND",
    "COMPHDR", "COMPMSG", "DESCR", "DISCINT", "HBINT", "KAINT", "LONGTMR", "MONCHL", "MONQ",
    "QDEPTHHI", "QDEPTHLO", "SHORTTMR", "STATCHL", "STATINT", "STATMQI", "STATQ",
];

/// These count as tuning if they rise.
pub(crate) const LIMITS: &[&str] = &["MAXDEPTH", "MAXHANDS", "MAXINST", "MAXINSTC", "MAXUMSGS"];

/// A longer chain of changed objects that name each other is taken for a cycle.
const CHAIN_MAX: usize = 16;

/// In the order in which they run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Tuning,
    /// A record or policy for one new object, without effect until that exists.
    Preparation,
    /// An object that no old definition names.
    Unnamed,
    NewChannel,
    /// It may depend on any other change.
    Alone,
    /// A record for one deleted object.
    Cleanup,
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
            (Stage::Unnamed, None) => (Stage::Alone, 0, index, change),
            (Stage::Unnamed, Some(depth)) => (Stage::Unnamed, *depth, index, change),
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
    named_in_plan: Names<'a>,
    old_queues: Names<'a>,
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
        Self {
            named_before: old.iter().flat_map(named).collect(),
            named_in_plan: changes
                .iter()
                .map(Change::definition)
                .flat_map(named)
                .collect(),
            old_queues: queues.map(|(_, name)| QueueName::mq_form(name)).collect(),
            added: &added - &removed,
            removed: &removed - &added,
        }
    }

    fn stage(&self, change: &Change) -> Stage {
        let profile = match &change.definition().subject {
            Subject::Authority { profile, .. } => (profile.object(), profile.as_str()),
            Subject::ChannelRule { profile, .. } => (AuthorityObject::Channel, profile.as_str()),
            // New objects inherit from some of these, and messages reach others without being sent there.
            Subject::Object { name, .. } if name.starts_with("SYSTEM.") => return Stage::Alone,
            _ if is_tuning(change) => return Stage::Tuning,
            Subject::Object {
                kind: ObjectKind::Redelivery,
                name,
            } => (AuthorityObject::Queue, name.as_str()),
            Subject::Object { kind, name } => return self.stage_of_object(change, *kind, name),
            Subject::QueueManager => return Stage::Alone,
        };
        if self.added.contains(&profile) {
            Stage::Preparation
        } else if self.removed.contains(&profile) {
            Stage::Cleanup
        } else {
            Stage::Alone
        }
    }

    fn stage_of_object(&self, change: &Change, kind: ObjectKind, name: &str) -> Stage {
        let is_in = |all: &BTreeSet<_>| {
            exact_profile(change.definition()).is_some_and(|it| all.contains(&it))
        };
        let name = QueueName::mq_form(name);
        let is_independent = match (change, kind) {
            (
                _,
                ObjectKind::Kept(
                    KeptKind::Listener | KeptKind::Service | KeptKind::ClientConnection,
                ),
            ) => return Stage::Tuning,
            (
                Change::Add(_),
                ObjectKind::ClusterSenderChannel | ObjectKind::ClusterReceiverChannel,
            ) => false,
            (Change::Add(_), _) if kind.is_channel() && is_in(&self.added) => {
                return Stage::NewChannel;
            }
            (_, ObjectKind::Process | ObjectKind::Kept(KeptKind::NameList)) => true,
            (Change::Add(_), _) => kind.is_queue() && is_in(&self.added),
            (Change::Alter { from, to }, ObjectKind::LocalQueue) => is_plain(from) && is_plain(to),
            (Change::Remove(old), ObjectKind::LocalQueue) => {
                is_plain(old) && is_in(&self.removed) && !self.named_in_plan.contains(&name)
            }
            _ => false,
        };
        if is_independent && !self.named_before.contains(&name) {
            Stage::Unnamed
        } else {
            Stage::Alone
        }
    }

    /// Whether a change may be in the plan of `alone`. A new route may bring its new queues, if these lead nowhere else.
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
        let is_new_queue = matches!(
            (change, object(change.definition())),
            (Change::Add(_), Some((ObjectKind::LocalQueue, _)))
        );
        match stage {
            // That decides which members get the other change.
            Stage::Tuning => changed_keywords(alone).all(|it| it != "UNICLUS"),
            Stage::Cleanup => true,
            Stage::Preparation => !leads_elsewhere,
            Stage::Unnamed => is_route && is_new_queue && !leads_elsewhere,
            Stage::NewChannel | Stage::Alone => false,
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
            let rises = matches!((old, new), (Some(AttributeValue::Number(old)), Some(AttributeValue::Number(new))) if new > old);
            let is_tuning = TUNING.contains(&keyword)
                || keyword.ends_with("EV")
                || (rises && LIMITS.contains(&keyword));
            if old != new && !is_tuning {
                changed.insert(keyword);
            }
        }
    }
    changed.into_iter()
}

fn is_tuning(change: &Change) -> bool {
    matches!(change, Change::Alter { .. }) && changed_keywords(change).next().is_none()
}

/// Messages reach a transmission, dead-letter or expiry queue although no definition names it.
fn is_plain(queue: &Definition) -> bool {
    queue
        .attributes
        .get("USAGE")
        .and_then(AttributeValue::as_str)
        == Some("NORMAL")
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
