//! Retained publications.

use std::time::Duration;

use ferrymq_types::{Persistence, PropertyValue};

use super::*;
use crate::request;

#[test]
fn a_new_subscription_begins_with_what_was_retained() {
    let mut b = Bench::new();
    for (topic, body) in [
        ("a/1", "old"),
        ("a/1", "new"),
        ("a/2", "two"),
        ("b", "other"),
    ] {
        b.world.put(retained(topic, body));
    }
    b.publish("a/1", "not retained");
    b.world.crash();
    assert_eq!(b.status().retained, ["a/1", "a/2", "b"]);
    let subscribed = b.subscribe(to("a/+"));
    assert_eq!(b.texts(&subscribed.destination), ["new", "two"]);
    let (_, got) = b.world.get(get(&subscribed.destination));
    let retained = got.message.descriptor.properties.get("mqps.Ret").cloned();
    assert_eq!(retained, Some(PropertyValue::Boolean(true)));
    // Not again, and not for those who want new ones only.
    let durable_one = b.subscribe(durable("s", "b"));
    b.close(durable_one.handle, CloseOption::None);
    let again = b.subscribe(resumed("s"));
    assert_eq!(b.texts(&again.destination), ["other"]);
    let new_only = Subscribe {
        new_publications_only: true,
        ..to("#")
    };
    let queue = b.subscribe(new_only).destination;
    assert!(b.texts(&queue).is_empty());
}

#[test]
fn a_subscription_that_a_command_defines_is_given_what_was_retained() {
    let mut b = Bench::new();
    b.world.put(retained("a/1", "one"));
    b.define(SUB, "S", &[("TOPICSTR", "a/#"), ("DEST", "Q1")]);
    let give = |subscription: &str| request::GiveRetained {
        subscription: subscription.to_owned(),
    };
    let (_, given) = b.world.answer(C1, give("S"));
    assert!(
        matches!(given, Ok(Reply::PublicationsGiven(1))),
        "{given:?}"
    );
    assert_eq!(b.texts("Q1"), ["one"]);
    assert_eq!(b.world.refusal(C1, give("T")), ReasonCode::NO_SUBSCRIPTION);
}

#[test]
fn a_retained_publication_keeps_its_persistence() {
    let mut b = Bench::new();
    b.world.put(Put {
        persistence: Some(Persistence::NonPersistent),
        ..retained("a", "np")
    });
    b.world.put(retained("b", "p"));
    b.world.crash();
    let on_queue = Subscribe {
        attributes: attributes(&[("TOPICSTR", "#"), ("DEST", "Q1")]),
        ..to("#")
    };
    b.subscribe(on_queue);
    let mut got = || {
        let (_, got) = b.world.get(get("Q1"));
        got.message.descriptor.persistence
    };
    assert_eq!(got(), Persistence::NonPersistent);
    assert_eq!(got(), Persistence::Persistent);
}

#[test]
fn a_subscription_waits_until_what_was_retained_is_read() {
    let limits = Limits {
        cache_bytes_max: 0,
        ..Limits::default()
    };
    let mut b = Bench::with(limits);
    for n in 0..3 {
        b.world.put(retained(&format!("a/{n}"), &n.to_string()));
    }
    b.world.reads = false;
    let id = b.world.ask(C1, to("a/#"));
    for _ in 0..3 {
        assert!(!b.world.replies.contains_key(&id));
        b.world.read();
    }
    let Some((_, Ok(Reply::Subscribed(subscribed)))) = b.world.replies.get(&id) else {
        panic!("an answer");
    };
    let queue = subscribed.destination.clone();
    b.world.reads = true;
    assert_eq!(b.texts(&queue), ["0", "1", "2"]);
}

#[test]
fn retained_publications_are_asked_for_again() {
    let mut b = Bench::new();
    let wanted = Subscribe {
        attributes: attributes(&[("TOPICSTR", "a/#"), ("REQONLY", "YES")]),
        ..to("a/#")
    };
    b.world.put(retained("a", "1"));
    let subscribed = b.subscribe(wanted);
    b.world.put(retained("a", "2"));
    assert!(b.texts(&subscribed.destination).is_empty());
    let ask = request::RequestPublications {
        handle: subscribed.handle,
    };
    let given = b.world.answer(C1, ask.clone()).1;
    assert!(
        matches!(given, Ok(Reply::PublicationsGiven(1))),
        "{given:?}"
    );
    assert_eq!(b.texts(&subscribed.destination), ["2"]);
    let clear = |topic: &str| request::ClearRetained {
        topic: topic.into(),
        who: "me".into(),
    };
    b.world.done(C2, clear("a"));
    assert_eq!(b.world.refusal(C2, clear("a")), ReasonCode::NO_RETAINED_MSG);
    assert_eq!(b.world.refusal(C1, ask), ReasonCode::NO_RETAINED_MSG);
    b.world.crash();
    assert!(b.status().retained.is_empty());
}

#[test]
fn one_that_expired_or_was_taken_is_retained_no_more() {
    let mut b = Bench::new();
    let mut put = retained("a", "x");
    put.descriptor.expires_at = b.world.until(Duration::from_secs(1));
    b.world.put(put);
    b.world.put(retained("b", "y"));
    b.world.pass(Duration::from_secs(2));
    assert_eq!(b.status().retained, ["b"]);
    assert_eq!(b.world.get_text("SYSTEM.RETAINED.PUB.QUEUE"), "y");
    assert!(b.status().retained.is_empty());
    let queue = b.subscribe(to("#")).destination;
    assert!(b.texts(&queue).is_empty());
    b.world.put(retained("b", "z"));
    assert_eq!(b.status().retained, ["b"]);
}

#[test]
fn what_cannot_be_retained_is_published_to_nobody() {
    let mut b = Bench::new();
    b.define(SUB, "S", &[("TOPICSTR", "#"), ("DEST", "Q1")]);
    b.world.put(retained("a", "x"));
    let alter = request::AlterQueue {
        queue: queue_name("SYSTEM.RETAINED.PUB.QUEUE"),
        attributes: attributes(&[("PUT", "DISABLED")]),
    };
    b.world.done(C1, alter);
    let refused = b.world.put_refused(retained("a", "y"));
    assert_eq!(refused, ReasonCode::PUT_NOT_RETAINED);
    assert_eq!(b.texts("Q1"), ["x"]);
}

#[test]
fn a_subscription_that_cannot_have_what_was_retained_is_not_made() {
    let mut b = Bench::new();
    b.define(TOPIC, "T", &[("TOPICSTR", "a"), ("USEDLQ", "NO")]);
    b.world.put(retained("a", "x"));
    b.alter(ObjectKind::LocalQueue, "Q1", &[("PUT", "DISABLED")]);
    let wanted = Subscribe {
        attributes: attributes(&[("TOPICSTR", "a"), ("DEST", "Q1")]),
        ..durable("s", "a")
    };
    assert_eq!(
        b.subscribe_as(C1, wanted),
        Err(ReasonCode::RETAINED_NOT_DELIVERED)
    );
    assert!(b.subscription("s").is_none());
    assert!(b.is_clean());
}
