//! Which changes of a plan can concern the same message.

use std::collections::BTreeMap;

use ferrymq_objects::{KeptKind, ObjectKind};
use ferrymq_types::QueueName;

use super::{SUBSCRIPTION, word};
use crate::export::{Definition, Subject};

/// The attributes that name the next queue of a message.
const LINKS: &[&str] = &[
    "BOQNAME", "DEADQ", "DEFXMITQ", "DEST", "DLQNAME", "EXPNAME", "FWDQ", "RNAME", "RQMNAME",
    "TARGET", "XMITQ",
];

/// Stands for all topics and subscriptions.
const TOPICS: &str = "%topics";

/// Stands for what a message of any route can reach, such as the dead-letter queue.
const ANYWHERE: &str = "%anywhere";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    Everything,
    /// The callers of one inbound channel, which a plan changes only once.
    Callers,
    /// Queues, senders and subscriptions that lead to each other, before or after the plan.
    Route(usize),
}

impl Scope {
    pub(super) const fn overlaps(self, other: Self) -> bool {
        match (self, other) {
            (Self::Callers, Self::Callers) => false,
            (Self::Route(one), Self::Route(other)) => one == other,
            _ => true,
        }
    }
}

fn own_name(definition: &Definition) -> &str {
    let Subject::Object { kind, name } = &definition.subject else {
        return ANYWHERE;
    };
    if matches!(*kind, SUBSCRIPTION | ObjectKind::Kept(KeptKind::Topic)) {
        TOPICS
    } else if matches!(
        kind,
        ObjectKind::LocalQueue
            | ObjectKind::AliasQueue
            | ObjectKind::RemoteQueue
            | ObjectKind::SenderChannel
    ) {
        name
    } else {
        ANYWHERE
    }
}

/// The names that a definition puts on one route.
fn names(definition: &Definition) -> Vec<String> {
    let own = own_name(definition);
    let topics = (word(definition, "TARGTYPE") == Some("TOPIC")).then_some(TOPICS);
    let is_common = own.starts_with("SYSTEM.")
        || word(definition, "CLCHNAME").is_some()
        || matches!(word(definition, "USAGE"), Some("DLQ" | "EXPIRY"));
    let named = LINKS.iter().filter_map(|it| word(definition, it));
    let all = named
        .chain([own])
        .chain(topics)
        .chain(is_common.then_some(ANYWHERE));
    all.map(|it| QueueName::mq_form(it).into_owned()).collect()
}

/// The route of each name.
pub(super) struct Routes(BTreeMap<String, usize>);

impl Routes {
    pub(super) fn new<'a>(definitions: impl Iterator<Item = &'a Definition>) -> Self {
        let mut neighbours: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for linked in definitions.map(names) {
            for name in &linked {
                neighbours
                    .entry(name.clone())
                    .or_default()
                    .extend_from_slice(&linked);
            }
        }
        let mut routes = BTreeMap::new();
        while let Some((_, mut pending)) = neighbours.pop_first() {
            let route = routes.len();
            while let Some(name) = pending.pop() {
                pending.extend(neighbours.remove(&name).unwrap_or_default());
                routes.insert(name, route);
            }
        }
        Self(routes)
    }

    pub(super) fn scope(&self, definition: &Definition) -> Scope {
        if let Subject::Object {
            kind: ObjectKind::ServerConnectionChannel | ObjectKind::ReceiverChannel,
            ..
        } = definition.subject
        {
            return Scope::Callers;
        }
        let route = self
            .of(definition)
            .filter(|it| Some(*it) != self.0.get(ANYWHERE));
        route.map_or(Scope::Everything, |it| Scope::Route(*it))
    }

    pub(super) fn has_publications(&self, definition: &Definition) -> bool {
        own_name(definition) != ANYWHERE && self.of(definition) == self.0.get(TOPICS)
    }

    fn of(&self, definition: &Definition) -> Option<&usize> {
        self.0.get(&*QueueName::mq_form(own_name(definition)))
    }
}
