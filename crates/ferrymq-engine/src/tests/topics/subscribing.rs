//! Subscriptions of applications and of commands: how they begin, go on and end.

use std::time::Duration;

use ferrymq_types::Persistence;

use super::*;
use crate::{Source, request};

#[test]
fn a_subscription_that_is_not_durable_ends_with_its_connection() {
    let mut b = Bench::new();
    let subscribed = b.subscribe(to("a"));
    b.publish("a", "x");
    // Its queue is open.
    let opened = subscribed.queue.unwrap();
    let got = Request::Get(crate::Get::of(Source::Handle(opened.handle)));
    let (_, Ok(Reply::Got(got))) = b.world.answer(C1, got) else {
        panic!("a message");
    };
    // What would not survive a restart is not written.
    assert_eq!(
        got.message.descriptor.persistence,
        Persistence::NonPersistent
    );
    b.publish("a", "y");
    b.world.disconnect(C1);
    assert!(b.is_clean());
    assert!(b.status().subscriptions.is_empty());
    b.publish("a", "z");
    b.subscribe(to("a"));
    b.world.crash();
    assert!(b.is_clean());
}

#[test]
fn a_durable_subscription_is_taken_up_again() {
    let mut b = Bench::new();
    let first = b.subscribe(durable("s", "a/#"));
    assert!(!first.resumed);
    b.publish("a", "1");
    b.world.disconnect(C1);
    b.publish("a/b", "2");
    b.world.crash();
    b.publish("a/c", "3");
    let again = b.subscribe(resumed("s"));
    assert!(again.resumed);
    assert_eq!((&again.id, &again.topic), (&first.id, &first.topic));
    assert_eq!(again.destination, first.destination);
    assert_eq!(b.texts(&again.destination), ["1", "2", "3"]);
    // One at a time.
    assert_eq!(
        b.subscribe_as(C2, resumed("s")),
        Err(ReasonCode::SUBSCRIPTION_IN_USE)
    );
    b.close(again.handle, CloseOption::KeepSubscription);
    assert!(b.subscription("s").is_some());
    let again = b.subscribe(resumed("s"));
    b.close(again.handle, CloseOption::RemoveSubscription);
    assert!(b.is_clean());
    b.world.crash();
    assert_eq!(
        b.subscribe_as(C1, resumed("s")),
        Err(ReasonCode::NO_SUBSCRIPTION)
    );
}

#[test]
fn what_cannot_be_subscribed_to_is_refused_and_leaves_nothing() {
    let mut b = Bench::new();
    b.define(TOPIC, "N", &[("TOPICSTR", "n"), ("SUB", "DISABLED")]);
    b.define(TOPIC, "D", &[("TOPICSTR", "d"), ("DURSUB", "NO")]);
    b.subscribe(durable("there", "a"));
    let with = |pairs: &[(&str, &str)]| Subscribe {
        attributes: attributes(pairs),
        ..to("a")
    };
    let other = Subscribe {
        resume: true,
        ..durable("there", "b")
    };
    let cases = [
        (to("n/x"), ReasonCode::SUB_INHIBITED),
        (durable("x", "d"), ReasonCode::DURABILITY_NOT_ALLOWED),
        (durable("", "a"), ReasonCode::SUB_NAME_ERROR),
        (durable("there", "a"), ReasonCode::SUB_ALREADY_EXISTS),
        (other, ReasonCode::SUBSCRIPTION_IN_USE),
        (resumed("x"), ReasonCode::NO_SUBSCRIPTION),
        (Subscribe::default(), ReasonCode::OPTIONS_ERROR),
        (with(&[]), ReasonCode::TOPIC_STRING_ERROR),
        (
            with(&[("TOPICSTR", "a%b"), ("WSCHEMA", "CHAR")]),
            ReasonCode::TOPIC_STRING_ERROR,
        ),
        (
            with(&[("TOPICSTR", "a"), ("SELECTOR", "a =")]),
            ReasonCode::SELECTOR_SYNTAX_ERROR,
        ),
        (
            with(&[("TOPICSTR", "a"), ("DEST", "NONE")]),
            ReasonCode::INVALID_DESTINATION,
        ),
        (
            with(&[("TOPICOBJ", "NONE")]),
            ReasonCode::UNKNOWN_OBJECT_NAME,
        ),
    ];
    for (wanted, expected) in cases {
        assert_eq!(
            b.subscribe_as(C1, wanted.clone()),
            Err(expected),
            "{wanted:?}"
        );
    }
    assert_eq!(b.status().subscriptions.len(), 1);
    assert_eq!(b.world.rows.queues.len(), 1);
    // Free, and about something else than it is.
    b.world.disconnect(C1);
    let other = Subscribe {
        resume: true,
        ..durable("there", "b")
    };
    assert_eq!(
        b.subscribe_as(C1, other),
        Err(ReasonCode::SUB_ALREADY_EXISTS)
    );
}

#[test]
fn a_command_defines_changes_and_ends_a_subscription() {
    let mut b = Bench::new();
    b.define(SUB, "S", &[("TOPICSTR", "a"), ("DESTCLAS", "MANAGED")]);
    let first = b.subscription("S").unwrap();
    assert!(first.is_administrative && first.is_durable);
    b.publish("a", "1");
    b.world.crash();
    let again = b.subscription("S").unwrap();
    assert_eq!(
        (first.id, &first.destination),
        (again.id, &again.destination)
    );
    // An application can read it.
    let subscribed = b.subscribe(resumed("S"));
    assert_eq!(b.texts(&subscribed.destination), ["1"]);
    let removed = request::Close {
        handle: subscribed.handle,
        option: CloseOption::RemoveSubscription,
    };
    assert_eq!(
        b.world.refusal(C1, removed),
        ReasonCode::OPTION_NOT_VALID_FOR_TYPE
    );
    b.alter(SUB, "S", &[("TOPICSTR", "b")]);
    b.publish("a", "2");
    b.publish("b", "3");
    assert_eq!(b.texts(&first.destination), ["1", "3"]);
    b.alter(SUB, "S", &[("DESTCLAS", "PROVIDED"), ("DEST", "Q1")]);
    b.publish("b", "4");
    assert_eq!(b.texts("Q1"), ["4"]);
    // The node refuses this change for a backlog. Messages that arrive after its check stay.
    b.world.crash();
    assert_eq!(b.texts(&first.destination), ["1", "3"]);
    let (queue, who) = (queue_name(&first.destination), "test".to_owned());
    b.world.answer(C1, request::Clear { queue, who }).1.unwrap();
    b.world.crash();
    b.delete(SUB, "S");
    assert!(b.is_clean());
    b.publish("b", "5");
    assert_eq!(b.texts("Q1"), ["4"]);
}

#[test]
fn a_definition_that_went_while_the_queue_manager_was_down_leaves_nothing() {
    let mut b = Bench::new();
    b.define(SUB, "S", &[("TOPICSTR", "a"), ("DESTCLAS", "MANAGED")]);
    let delete = Action::Delete {
        kind: DeleteKind::Kind(SUB),
        name: "S".into(),
    };
    apply(&mut b.definitions, delete);
    b.world.qmgr = Arc::new(qm1(&b.definitions).clone());
    b.world.crash();
    assert!(b.is_clean());
}

#[test]
fn a_subscription_of_a_topic_object_follows_it() {
    let mut b = Bench::new();
    b.define(TOPIC, "T", &[("TOPICSTR", "a")]);
    b.define(SUB, "S", &[("TOPICOBJ", "T"), ("DEST", "Q1")]);
    b.alter(TOPIC, "T", &[("TOPICSTR", "b")]);
    b.publish("a", "1");
    b.publish("b", "2");
    assert_eq!(b.texts("Q1"), ["2"]);
    // Without its topic it is none, until there is one again.
    b.delete(TOPIC, "T");
    assert!(b.subscription("S").is_none());
    b.define(TOPIC, "T", &[("TOPICSTR", "c")]);
    b.publish("c", "3");
    assert_eq!(b.texts("Q1"), ["2", "3"]);
}

#[test]
fn a_subscription_ends_when_its_time_is_over() {
    let mut b = Bench::new();
    let for_seconds = |tenths| Subscribe {
        attributes: attributes(&[("TOPICSTR", "a"), ("EXPIRY", tenths)]),
        ..durable("s", "a")
    };
    b.subscribe(for_seconds("50"));
    b.define(
        SUB,
        "T",
        &[("TOPICSTR", "a"), ("DEST", "Q1"), ("EXPIRY", "50")],
    );
    b.world.disconnect(C1);
    b.world.pass(Duration::from_secs(4));
    b.publish("a", "1");
    assert_eq!(b.texts("Q1"), ["1"]);
    b.world.pass(Duration::from_secs(1));
    b.publish("a", "2");
    assert!(b.subscription("s").is_none());
    assert_eq!(b.texts("Q1"), ["1"]);
    b.delete(SUB, "T");
    assert!(b.is_clean());
}

#[test]
fn regression_a_subscription_that_expires_during_a_restart_ends() {
    let mut b = Bench::new();
    b.subscribe(Subscribe {
        attributes: attributes(&[("TOPICSTR", "a"), ("EXPIRY", "50")]),
        ..durable("s", "a")
    });
    b.world.now = b.world.now.saturating_add(Duration::from_secs(6));
    b.world.crash();
    b.world.pass(Duration::ZERO);
    assert!(b.subscription("s").is_none());
}

#[test]
fn an_operator_removes_a_subscription_that_nobody_uses() {
    let mut b = Bench::new();
    b.subscribe(durable("s", "a"));
    b.define(SUB, "T", &[("TOPICSTR", "a"), ("DEST", "Q1")]);
    let delete = |name: &str| request::DeleteSubscription { name: name.into() };
    assert_eq!(
        b.world.refusal(C2, delete("s")),
        ReasonCode::SUBSCRIPTION_IN_USE
    );
    b.world.disconnect(C1);
    b.world.done(C2, delete("s"));
    // A definition is deleted as one.
    for name in ["s", "T"] {
        assert_eq!(
            b.world.refusal(C2, delete(name)),
            ReasonCode::NO_SUBSCRIPTION
        );
    }
}

#[test]
fn the_queue_of_a_subscription_is_made_from_the_model_of_its_topic() {
    let mut b = Bench::new();
    let model = [("DEFTYPE", "PERMDYN"), ("MAXDEPTH", "1")];
    b.define(ObjectKind::ModelQueue, "M", &model);
    b.define(TOPIC, "T", &[("TOPICSTR", "a"), ("MNDURMDL", "M")]);
    let queue = b.subscribe(to("a/b")).destination;
    let defined = &b.world.engine.queue_manager().queues[&queue_name(&queue)];
    let ferrymq_objects::Queue::Local(defined) = defined else {
        panic!("a local queue");
    };
    assert_eq!(defined.max_depth, 1);
    // It ends with the subscription all the same.
    b.world.disconnect(C1);
    assert!(b.is_clean());
}

#[test]
fn handles_of_topics_count_with_those_of_queues() {
    let mut b = Bench::new();
    b.apply(Action::AlterQueueManager {
        attributes: [("MAXHANDS".to_owned(), AttributeValue::Number(3))]
            .into_iter()
            .collect(),
    });
    // One for the subscription, one for its queue.
    let first = b.subscribe(to("a"));
    assert_eq!(
        b.subscribe_as(C1, to("b")),
        Err(ReasonCode::HANDLE_NOT_AVAILABLE)
    );
    assert_eq!(b.status().subscriptions.len(), 1);
    b.close(first.handle, CloseOption::None);
    b.close(first.queue.unwrap().handle, CloseOption::None);
    b.subscribe(to("b"));
}

#[test]
fn the_deep_queue_of_a_removed_subscription_is_purged_in_steps_also_after_a_crash() {
    use crate::tests::purge::{DEEP, fill, finish};

    for ticks in 0..5 {
        let mut bench = Bench::new();
        let handle = bench.subscribe(durable("S", "news")).handle;
        fill(&mut bench.world, DEEP, || publication("news", "old"));
        bench.close(handle, CloseOption::RemoveSubscription);
        assert!(bench.world.engine.is_purging());
        let queue = bench.subscribe(durable("S", "news")).destination;
        bench.publish("news", "new");
        (0..ticks).for_each(|_| bench.world.input(Input::Ticked));
        bench.world.crash();
        finish(&mut bench.world);
        assert_eq!(bench.texts(&queue), ["new"]);
        let rows = &bench.world.rows;
        assert_eq!((rows.queues.len(), rows.bodies.len()), (1, 1));
    }
}

#[test]
fn managed_queues_have_their_own_limit() {
    let mut b = Bench::with(Limits {
        dynamic_queues_max: 1,
        ..Limits::default()
    });
    b.subscribe(durable("one", "news"));
    b.subscribe(durable("two", "news"));
    b.world.engine.limit_managed_queues(5);
    let catalog = b.world.engine.catalog();
    assert_eq!(catalog.dynamic_room(crate::topics::DURABLE_QUEUES), 3);
    b.world.crash();
    b.world.engine.limit_managed_queues(3);
    let third = b.subscribe(durable("three", "news"));
    assert_eq!(
        b.subscribe_as(C1, to("news")),
        Err(ReasonCode::RESOURCE_PROBLEM)
    );
    assert!(!b.world.engine.catalog().is_dynamic_limit_reached("REPLY.*"));
    b.close(third.handle, CloseOption::RemoveSubscription);
    b.world.disconnect(C1);
    b.subscribe(to("news"));
}

#[test]
fn regression_a_subscription_keeps_its_queue_after_a_crash_during_a_clear() {
    use crate::tests::purge::{DEEP, clear, fill, finish};

    for is_defined in [false, true] {
        let mut bench = Bench::new();
        if is_defined {
            bench.define(SUB, "S", &[("TOPICSTR", "news"), ("DESTCLAS", "MANAGED")]);
        } else {
            bench.subscribe(durable("S", "news"));
            bench.world.disconnect(C1);
        }
        fill(&mut bench.world, DEEP, || publication("news", "old"));
        let queue = bench
            .world
            .rows
            .queues
            .values()
            .next()
            .unwrap()
            .name
            .to_string();
        bench.world.ask(C1, clear(&queue));
        bench.publish("news", "during");
        bench.world.crash();
        assert!(bench.world.engine.is_purging());
        bench.publish("news", "after");
        finish(&mut bench.world);
        bench.world.crash();
        assert_eq!(bench.texts(&queue), ["during", "after"]);
    }
}
