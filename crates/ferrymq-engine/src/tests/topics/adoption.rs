//! A topic object reaches its subscriptions, in several steps if they are many.

use std::time::Duration;

use super::*;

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
