//! A topic object reaches its subscriptions, in several steps if they are many.

use std::time::Duration;

use super::*;
use crate::request;

#[test]
fn every_defined_subscription_follows_its_topic_object() {
    let mut b = Bench::new();
    b.world.is_checked = false;
    b.define(TOPIC, "T", &[("TOPICSTR", "old")]);
    for n in 0..500 {
        b.define(SUB, &format!("S{n}"), &[("TOPICOBJ", "T"), ("DEST", "Q1")]);
    }
    b.delete(TOPIC, "T");
    assert!(b.world.engine.is_adopting_definitions());
    b.define(TOPIC, "T", &[("TOPICSTR", "new")]);
    while b.world.engine.is_adopting_definitions() {
        b.world.pass(Duration::ZERO);
    }
    b.publish("old", "x");
    assert_eq!(b.world.depth("Q1"), 0);
    b.publish("new", "x");
    assert_eq!(b.world.depth("Q1"), 500);
}

#[test]
fn regression_a_subscription_that_loses_its_topic_object_keeps_its_messages() {
    let alter = |kind, name: &str, pair| Action::Alter {
        kind,
        name: name.into(),
        attributes: attributes(&[pair]),
    };
    let losses = [
        Action::Delete {
            kind: DeleteKind::Kind(TOPIC),
            name: "T".into(),
        },
        alter(TOPIC, "T", ("TOPICSTR", "")),
        alter(SUB, "S", ("TOPICOBJ", "GONE")),
    ];
    for (loss, variant) in losses.iter().flat_map(|it| (0..6).map(move |n| (it, n))) {
        let mut b = Bench::new();
        b.define(TOPIC, "T", &[("TOPICSTR", "a")]);
        b.define(SUB, "S", &[("TOPICOBJ", "T"), ("DESTCLAS", "MANAGED")]);
        b.publish("a", "kept");
        // A crash before the engine hears of it, one afterwards, or none.
        if variant % 3 == 0 {
            apply(&mut b.definitions, loss.clone());
            b.world.qmgr = Arc::new(qm1(&b.definitions).clone());
        } else {
            b.apply(loss.clone());
        }
        if variant % 3 < 2 {
            b.world.crash();
        }
        b.publish("a", "too late");
        let resumed = b.subscribe(resumed("S"));
        assert_eq!(
            b.texts(&resumed.destination),
            ["kept"],
            "{loss:?} {variant}"
        );
        if variant < 3 {
            b.alter(SUB, "S", &[("TOPICOBJ", ""), ("TOPICSTR", "b")]);
            b.publish("b", "new");
            assert_eq!(b.texts(&resumed.destination), ["kept", "new"]);
        }
        b.delete(SUB, "S");
        assert!(b.is_clean());
    }
}

/// Returns the row that S had while it had its topic.
fn lose_topic(b: &mut Bench) -> ferrymq_types::SubscriptionRow {
    b.define(TOPIC, "T", &[("TOPICSTR", "a")]);
    b.define(SUB, "S", &[("TOPICOBJ", "T"), ("DESTCLAS", "MANAGED")]);
    b.publish("a", "kept");
    let row = b.world.rows.subscriptions.values().next().unwrap().clone();
    b.delete(TOPIC, "T");
    row
}

/// That release deletes the queue of a row that names a definition without a topic.
#[test]
fn regression_a_subscription_without_its_topic_has_a_row_that_the_last_release_keeps() {
    let mut b = Bench::new();
    let defined = lose_topic(&mut b);
    let row = &b.world.rows.subscriptions[&defined.number];
    assert_eq!(
        (row.object, row.managed_queue),
        (None, defined.managed_queue)
    );
    b.world.crash();
    b.define(TOPIC, "T", &[("TOPICSTR", "a")]);
    assert_eq!(b.world.rows.subscriptions[&defined.number], defined);
}

#[test]
fn regression_a_subscription_without_its_topic_keeps_its_emptied_queue() {
    let mut b = Bench::new();
    let defined = lose_topic(&mut b);
    let queue = b.subscribe(resumed("S")).destination;
    b.world.crash();
    b.world.ask(
        C2,
        request::Clear {
            queue: ferrymq_types::QueueName::new(&queue).unwrap(),
            who: "test".into(),
        },
    );
    assert_eq!(b.world.depth(&queue), 0);
    b.define(TOPIC, "OTHER", &[("TOPICSTR", "b")]);
    b.world.crash();
    assert_eq!(
        b.world.rows.subscriptions[&defined.number].managed_queue,
        defined.managed_queue
    );
}

#[test]
fn a_backlog_gets_its_own_name_if_the_last_release_has_subscribed_again() {
    let mut b = Bench::new();
    let mut second = lose_topic(&mut b);
    let kept = format!("S.KEPT.{}", second.number);
    (second.number, second.managed_queue) = (second.number + 1000, None);
    let last = b.world.journal.last_mut().unwrap();
    last.changes
        .push(ferrymq_types::Change::SetSubscription(Box::new(second)));
    b.world.crash();
    b.define(TOPIC, "T", &[("TOPICSTR", "a")]);
    b.delete(SUB, "S");
    b.define(SUB, "S", &[("TOPICOBJ", "T"), ("DESTCLAS", "MANAGED")]);
    b.world.crash();
    b.publish("a", "new");
    for (name, text) in [(kept.as_str(), "kept"), ("S", "new")] {
        let queue = b.subscribe(resumed(name)).destination;
        assert_eq!(b.texts(&queue), [text]);
    }
}
