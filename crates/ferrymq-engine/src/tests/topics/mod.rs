//! Publish and subscribe.

mod adoption;
mod delivery;
mod jms;
mod matching;
mod publishing;
mod retained;
mod shared_bodies;
mod subscribing;

use std::sync::Arc;

use ferrymq_objects::{
    Action, Attributes, Command, Definitions, DeleteKind, KeptKind, ObjectKind, QueueManager,
};
use ferrymq_types::{AttributeValue, QueueManagerId, ReasonCode, Timestamp};

use super::harness::*;
use crate::{
    CloseOption, ConnectionId, HandleId, Input, Limits, Object, Put, Reply, Request, Subscribe,
    Subscribed, SubscriptionStatus, TopicName, TopicStatus, request,
};

const TOPIC: ObjectKind = ObjectKind::Kept(KeptKind::Topic);
const SUB: ObjectKind = ObjectKind::Kept(KeptKind::Subscription);

/// A queue manager whose definitions come from commands, with queues `Q1` to `Q3` and `DLQ`.
struct Bench {
    world: World,
    definitions: Definitions,
}

fn attributes(pairs: &[(&str, &str)]) -> Attributes {
    let pairs = pairs.iter().map(|(keyword, value)| {
        let queues = [
            ObjectKind::ModelQueue,
            ObjectKind::LocalQueue,
            ObjectKind::AliasQueue,
            ObjectKind::RemoteQueue,
        ];
        let kinds = [SUB, TOPIC].into_iter().chain(queues);
        let mut specs = kinds.filter_map(|kind| kind.attribute(keyword).ok());
        let read = specs.find_map(|spec| spec.form.read(value).ok());
        (
            (*keyword).to_owned(),
            read.expect("an attribute and its value"),
        )
    });
    pairs.collect()
}

impl Bench {
    fn new() -> Self {
        Self::with(Limits::default())
    }

    fn with(limits: Limits) -> Self {
        let mut definitions = Definitions::new();
        apply(
            &mut definitions,
            Action::CreateQueueManager {
                id: QueueManagerId::new([1; 16]),
                node: 1,
            },
        );
        let quiet = [("STRSTPEV", AttributeValue::Word("DISABLED".into()))];
        let dead = [("DEADQ", AttributeValue::text("DLQ"))];
        for given in [quiet, dead] {
            let attributes = given.into_iter().map(|(k, v)| (k.to_owned(), v)).collect();
            apply(&mut definitions, Action::AlterQueueManager { attributes });
        }
        for name in ["Q1", "Q2", "Q3", "DLQ"] {
            apply(&mut definitions, define(ObjectKind::LocalQueue, name, &[]));
        }
        let world = World::with(qm1(&definitions).clone(), limits);
        Self { world, definitions }
    }

    fn apply(&mut self, action: Action) {
        apply(&mut self.definitions, action);
        self.world.qmgr = Arc::new(qm1(&self.definitions).clone());
        let changed = Input::DefinitionsChanged(Arc::clone(&self.world.qmgr));
        self.world.input(changed);
    }

    fn define(&mut self, kind: ObjectKind, name: &str, pairs: &[(&str, &str)]) {
        self.apply(define(kind, name, pairs));
    }

    fn alter(&mut self, kind: ObjectKind, name: &str, pairs: &[(&str, &str)]) {
        self.apply(Action::Alter {
            kind,
            name: name.into(),
            attributes: attributes(pairs),
        });
    }

    fn delete(&mut self, kind: ObjectKind, name: &str) {
        self.apply(Action::Delete {
            kind: DeleteKind::Kind(kind),
            name: name.into(),
        });
    }

    fn subscribe_as(
        &mut self,
        connection: ConnectionId,
        wanted: Subscribe,
    ) -> Result<Subscribed, ReasonCode> {
        match self.world.answer(connection, wanted) {
            (_, Ok(Reply::Subscribed(subscribed))) => Ok(*subscribed),
            (_, Err(failure)) => Err(failure.reason),
            (_, other) => panic!("{other:?}"),
        }
    }

    fn subscribe(&mut self, wanted: Subscribe) -> Subscribed {
        self.subscribe_as(C1, wanted).unwrap()
    }

    fn publish(&mut self, topic: &str, body: &str) {
        self.world.put(publication(topic, body));
    }

    fn texts(&mut self, queue: &str) -> Vec<String> {
        self.world.browse_texts(queue)
    }

    fn status(&mut self) -> TopicStatus {
        match self.world.answer(C2, request::TopicStatus) {
            (_, Ok(Reply::Topics(status))) => *status,
            (_, other) => panic!("{other:?}"),
        }
    }

    fn subscription(&mut self, name: &str) -> Option<SubscriptionStatus> {
        let mut all = self.status().subscriptions.into_iter();
        all.find(|s| s.definition.name.as_str() == name)
    }

    fn close(&mut self, handle: HandleId, option: CloseOption) {
        self.world.done(C1, request::Close { handle, option });
    }

    /// Nothing is left of subscriptions: neither rows nor queues.
    fn is_clean(&self) -> bool {
        let managed = |name: &str| name.starts_with("SYSTEM.MANAGED.");
        let rows = &self.world.rows;
        rows.subscriptions.is_empty()
            && !rows.queues.values().any(|q| managed(q.name.as_str()))
            && !self
                .world
                .engine
                .queues()
                .iter()
                .any(|q| managed(q.name().as_str()))
    }
}

fn qm1(definitions: &Definitions) -> &QueueManager {
    &definitions.queue_managers[&qmgr_name("QM1")]
}

fn apply(definitions: &mut Definitions, action: Action) {
    let index = definitions.applied_index + 1;
    let mut request = [0; 16];
    request[..8].copy_from_slice(&index.to_be_bytes());
    let command = Command::new(
        qmgr_name("QM1"),
        Timestamp::from_millis(1_000_000_000),
        request,
        None,
        action,
    );
    definitions.apply(index, &command).unwrap();
}

fn define(kind: ObjectKind, name: &str, pairs: &[(&str, &str)]) -> Action {
    Action::Define {
        kind,
        name: name.into(),
        attributes: attributes(pairs),
        like: None,
        replace: false,
    }
}

fn topic(string: &str) -> TopicName {
    TopicName {
        object: String::new(),
        string: string.into(),
    }
}

/// A persistent publication.
fn publication(string: &str, body: &str) -> Put {
    Put {
        object: Object::Topic(topic(string)),
        ..put("Q1", body)
    }
}

fn retained(string: &str, body: &str) -> Put {
    let mut put = publication(string, body);
    put.options.retain = true;
    put
}

/// A subscription that is made, and ends with its connection.
fn to(string: &str) -> Subscribe {
    Subscribe {
        attributes: attributes(&[("TOPICSTR", string)]),
        create: true,
        ..Subscribe::default()
    }
}

/// One that is kept.
fn durable(name: &str, string: &str) -> Subscribe {
    Subscribe {
        name: name.into(),
        durable: true,
        ..to(string)
    }
}

fn resumed(name: &str) -> Subscribe {
    Subscribe {
        name: name.into(),
        resume: true,
        ..Subscribe::default()
    }
}

#[test]
fn the_copies_of_an_xa_branch_share_one_body_across_a_crash() {
    use super::branches::{end, prepare};
    use crate::BranchEnd;

    for (how, copies) in [
        (BranchEnd::Commit, vec!["x"]),
        (BranchEnd::BackOut(None), vec![]),
    ] {
        let mut b = Bench::new();
        for queue in ["Q1", "Q2"] {
            b.define(SUB, queue, &[("TOPICSTR", "news"), ("DEST", queue)]);
        }
        b.world.begin(C1, unit(1));
        b.world
            .put(super::triggers::under(1, publication("news", "x")));
        b.world.done(C1, prepare(1));
        b.world.crash();
        assert!(b.texts("Q1").is_empty());
        b.world.done(C2, end(1, how));
        assert_eq!(b.texts("Q1"), copies);
        assert_eq!(b.texts("Q2"), copies);
        assert_eq!(b.world.rows.bodies.len(), copies.len());
    }
}
