//! Which changes of a plan can concern the same message.

use std::collections::BTreeMap;

use ferrymq_objects::{KeptKind, ObjectKind};
use ferrymq_types::QueueName;

use super::{SUBSCRIPTION, word};
use crate::export::{Definition, Subject};

/// The attributes that name the next queue of a message.
const LINKS: [&str; 6] = ["BOQNAME", "DEST", "RNAME", "RQMNAME", "TARGET", "XMITQ"];

/// Stands for all topics and subscriptions. No queue has this name.
const TOPICS: &str = " topics";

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

/// The names on the route of a definition. Empty if it is not part of just one.
fn names(definition: &Definition) -> Vec<String> {
    let own = match &definition.subject {
        Subject::Object {
            kind: SUBSCRIPTION | ObjectKind::Kept(KeptKind::Topic),
            ..
        } => TOPICS,
        Subject::Object {
            kind:
                ObjectKind::LocalQueue
                | ObjectKind::AliasQueue
                | ObjectKind::RemoteQueue
                | ObjectKind::SenderChannel,
            name,
        } => name,
        Subject::QueueManager
        | Subject::Object { .. }
        | Subject::ChannelRule { .. }
        | Subject::Authority { .. } => return Vec::new(),
    };
    let topics = (word(definition, "TARGTYPE") == Some("TOPIC")).then_some(TOPICS);
    let all = LINKS
        .iter()
        .filter_map(|it| word(definition, it))
        .chain([own])
        .chain(topics);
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
        let route = names(definition).first().and_then(|it| self.0.get(it));
        route.map_or(Scope::Everything, |it| Scope::Route(*it))
    }
}
