//! A topic object reaches many subscriptions in several steps.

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
