//! Publications on topics of a cluster: they reach whoever subscribes at any of its queue managers, once.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_objects::{KeptKind, ObjectKind};
use ferrymq_types::{Message, ReasonCode, TransmissionHeader};

use super::cluster::{Bench, text, transmission_queue, word};
use super::harness::*;
use crate::{Input, Limits, Object, ObjectName, Put, Reply, Subscribe, TopicName, request};

const TOPIC: ObjectKind = ObjectKind::Kept(KeptKind::Topic);
const SUB: ObjectKind = ObjectKind::Kept(KeptKind::Subscription);

pub(super) fn publication(topic: &str, body: &str) -> Put {
    Put {
        object: Object::Topic(TopicName {
            object: String::new(),
            string: topic.to_owned(),
        }),
        ..put("Q", body)
    }
}

/// `ferry` and what is below it is a topic of the cluster, as QM3 says.
fn bench() -> Bench {
    let mut b = Bench::new();
    let given = [("TOPICSTR", text("ferry")), ("CLUSTER", text("C"))];
    b.define("QM3", TOPIC, "FERRY", &given);
    b
}

/// QM2 with what is defined for it.
pub(super) fn second(b: &Bench) -> World {
    let mut new = Bench::new().definitions.queue_managers[&qmgr_name("QM2")]
        .as_ref()
        .clone();
    new.attributes.events.start_stop = ferrymq_objects::Enabled::No;
    let mut qm2 = World::with(new, Limits::default());
    follow(b, &mut qm2);
    qm2
}

fn follow(b: &Bench, qm2: &mut World) {
    qm2.qmgr = b.definitions.known_by(&qmgr_name("QM2")).unwrap();
    qm2.input(Input::DefinitionsChanged(Arc::clone(&qm2.qmgr)));
}

/// Takes what waits for QM2 there, as the channel does.
pub(super) fn carry(b: &mut Bench, to: &mut World) {
    while b.w.depth(&transmission_queue("QM2")) > 0 {
        to.put(next_arrival(b));
    }
}

pub(super) fn next_arrival(b: &mut Bench) -> Put {
    let queue = transmission_queue("QM2");
    let sent = b.w.get(get(&queue)).1.message;
    let (header, length) = TransmissionHeader::read(&sent.header, b.w.now).unwrap();
    let mut descriptor = header.descriptor;
    descriptor.properties = sent.descriptor.properties.clone();
    let message = Message {
        descriptor,
        header: sent.header.slice(length..),
        body: sent.body.clone(),
    };
    let name = ObjectName::local(queue_name(&header.remote_queue));
    Put::passing_on(&message, name)
}

#[test]
fn a_publication_reaches_subscriptions_at_every_queue_manager_once() {
    let mut b = bench();
    b.define("QM2", ObjectKind::LocalQueue, "NEWS", &[]);
    let given = [("TOPICSTR", text("ferry/#")), ("DEST", text("NEWS"))];
    b.define("QM2", SUB, "NEWS", &given);
    b.w.put(publication("harbour", "nobody's"));
    assert_eq!(b.waiting(), [0, 0, 0]);
    b.w.put(publication("ferry/dover", "late"));
    assert_eq!(b.waiting(), [1, 1, 1]);
    let mut qm2 = second(&b);
    carry(&mut b, &mut qm2);
    assert_eq!(qm2.browse_texts("NEWS"), ["late"]);
    // It was told by QM1, and tells nobody.
    assert!(
        ["QM1", "QM3", "QM4"]
            .iter()
            .all(|to| qm2.depth(&transmission_queue(to)) == 0)
    );
}

#[test]
fn only_who_passes_messages_on_speaks_for_another_queue_manager() {
    let mut b = bench();
    b.w.put(publication("ferry/dover", "late"));
    let sent = b.w.get(get(&transmission_queue("QM2"))).1.message;
    let (header, length) = TransmissionHeader::read(&sent.header, b.w.now).unwrap();
    let forged = Put {
        descriptor: sent.descriptor.clone(),
        header: sent.header.slice(length..),
        ..put(&header.remote_queue, "late")
    };
    let mut qm2 = second(&b);
    assert_eq!(qm2.put_refused(forged), ReasonCode::UNKNOWN_OBJECT_NAME);
}

#[test]
fn a_retained_publication_is_kept_for_subscriptions_of_other_queue_managers() {
    let mut b = bench();
    let mut retained = publication("ferry/dover", "at noon");
    retained.options.retain = true;
    b.w.put(retained);
    let mut qm2 = second(&b);
    carry(&mut b, &mut qm2);
    let wanted = Subscribe {
        attributes: [("TOPICSTR", text("ferry/+"))].into_iter().collect(),
        create: true,
        ..Subscribe::default()
    };
    match qm2.answer(C1, wanted) {
        (_, Ok(Reply::Subscribed(new))) => {
            assert_eq!(qm2.browse_texts(&new.destination), ["at noon"]);
        }
        (_, other) => panic!("{other:?}"),
    }
}

#[test]
fn a_scope_keeps_publications_where_they_are() {
    let mut b = bench();
    let quiet = [("TOPICSTR", text("ferry/crew")), ("PUBSCOPE", word("QMGR"))];
    b.define("QM1", TOPIC, "CREW", &quiet);
    b.w.put(publication("ferry/crew/rota", "ours"));
    assert_eq!(b.waiting(), [0, 0, 0]);
    for (name, topic, scope) in [("ALL", "ferry/#", "ALL"), ("OWN", "ferry/#", "QMGR")] {
        b.define("QM2", ObjectKind::LocalQueue, name, &[]);
        let given = [
            ("TOPICSTR", text(topic)),
            ("DEST", text(name)),
            ("SUBSCOPE", word(scope)),
        ];
        b.define("QM2", SUB, name, &given);
    }
    let closed = [
        ("TOPICSTR", text("ferry/tides")),
        ("SUBSCOPE", word("QMGR")),
    ];
    b.define("QM2", TOPIC, "TIDES", &closed);
    b.w.put(publication("ferry/dover", "late"));
    b.w.put(publication("ferry/tides", "high"));
    let mut qm2 = second(&b);
    carry(&mut b, &mut qm2);
    assert_eq!(qm2.browse_texts("ALL"), ["late"]);
    assert!(qm2.is_empty("OWN"));
    qm2.put(publication("ferry/tides", "low"));
    assert_eq!(qm2.browse_texts("OWN"), ["low"]);
}

#[test]
fn only_publications_for_a_deleted_queue_manager_are_discarded() {
    for (is_told_first, restarts) in [(false, false), (true, false), (false, true)] {
        let mut b = bench();
        b.w.put(publication("ferry/dover", "late"));
        b.w.put(Put {
            object: Object::Named(ObjectName::parse("Q", "QM2").unwrap()),
            ..put("Q", "bound")
        });
        let tell = |b: &mut Bench| {
            let deleted = request::SetDeleted([qmgr_name("QM2")].into());
            b.w.done(C1, deleted);
        };
        if is_told_first {
            tell(&mut b);
        }
        // QM4 only leaves the cluster, and may return.
        b.delete("QM2", ObjectKind::ClusterReceiverChannel, "TO.QM2");
        b.delete("QM4", ObjectKind::ClusterReceiverChannel, "TO.QM4");
        if restarts {
            b.w.crash();
        }
        if !is_told_first {
            assert_eq!(b.waiting(), [2, 1, 1]);
            tell(&mut b);
        }
        b.w.pass(Duration::ZERO);
        assert_eq!(b.waiting(), [1, 1, 1]);
        b.w.crash();
        assert_eq!(b.w.browse_texts(&transmission_queue("QM2")), ["bound"]);
    }
}

#[test]
fn a_publication_is_sent_once_for_all_subscribers_of_a_queue_manager() {
    let mut b = bench();
    b.define("QM2", ObjectKind::LocalQueue, "NEWS", &[]);
    let given = [("TOPICSTR", text("ferry/#")), ("DEST", text("NEWS"))];
    for n in 0..10 {
        b.define("QM2", SUB, &format!("S{n}"), &given);
    }
    b.w.put(publication("ferry/dover", "late"));
    assert_eq!((b.waiting(), b.w.rows.bodies.len()), ([1, 1, 1], 1));
    let mut qm2 = second(&b);
    carry(&mut b, &mut qm2);
    assert_eq!((qm2.depth("NEWS"), qm2.rows.bodies.len()), (10, 1));
}
