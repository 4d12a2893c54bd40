//! What becomes of a publication that a subscriber's queue does not take.

use ferrymq_types::{DeadLetterHeader, Persistence};

use super::*;
use crate::Event;

/// What becomes of it.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    /// Others have it; this copy is on the dead-letter queue.
    DeadLettered,
    /// Others have it; this copy is accounted for.
    GivenUp,
    /// Nobody has it: 2502.
    Nobody,
}

#[test]
fn the_topic_says_who_must_have_a_publication() {
    use Outcome::{DeadLettered, GivenUp, Nobody};
    // USEDLQ, whether the dead-letter queue takes it, PMSGDLV or NPMSGDLV, whether the subscription is durable.
    let table = [
        ("YES", true, "ALL", true, DeadLettered),
        ("YES", true, "ALLDUR", true, DeadLettered),
        ("YES", true, "ALLAVAIL", false, DeadLettered),
        ("YES", false, "ALL", true, Nobody),
        ("YES", false, "ALL", false, Nobody),
        ("YES", false, "ALLDUR", true, Nobody),
        ("YES", false, "ALLDUR", false, GivenUp),
        ("YES", false, "ALLAVAIL", true, GivenUp),
        ("NO", true, "ALL", true, Nobody),
        ("NO", true, "ALL", false, Nobody),
        ("NO", true, "ALLDUR", true, Nobody),
        ("NO", true, "ALLDUR", false, GivenUp),
        ("NO", true, "ALLAVAIL", true, GivenUp),
        ("NO", true, "ALLAVAIL", false, GivenUp),
    ];
    for persistence in [Persistence::Persistent, Persistence::NonPersistent] {
        let (says, other) = match persistence {
            Persistence::Persistent => ("PMSGDLV", "NPMSGDLV"),
            Persistence::NonPersistent => ("NPMSGDLV", "PMSGDLV"),
        };
        for (use_dlq, takes, delivery, durable, expected) in &table {
            let case = format!("{use_dlq} {takes} {says}({delivery}) durable {durable}");
            let mut b = Bench::new();
            // The other attribute says the contrary, and does not count.
            let contrary = if *delivery == "ALL" {
                "ALLAVAIL"
            } else {
                "ALL"
            };
            let said = [
                ("TOPICSTR", "a"),
                ("USEDLQ", *use_dlq),
                (says, *delivery),
                (other, contrary),
            ];
            b.define(TOPIC, "T", &said);
            b.define(SUB, "good", &[("TOPICSTR", "a"), ("DEST", "Q1")]);
            let mut full = Subscribe {
                attributes: attributes(&[("TOPICSTR", "a"), ("DEST", "Q2")]),
                ..to("a")
            };
            if *durable {
                full.name = "full".into();
                full.durable = true;
            }
            b.subscribe(full);
            b.alter(ObjectKind::LocalQueue, "Q2", &[("MAXDEPTH", "0")]);
            if !takes {
                b.alter(ObjectKind::LocalQueue, "DLQ", &[("PUT", "DISABLED")]);
            }
            let put = Put {
                persistence: Some(persistence),
                ..publication("a", "x")
            };
            let answer = b.world.answer(C1, put);
            let dead = b.texts("DLQ").len();
            let given_up = b
                .world
                .has_event(|e| matches!(e, Event::Accounted(entry) if entry.to.is_none()));
            let outcome = match (answer.1, dead, given_up) {
                (Ok(_), 1, false) => DeadLettered,
                (Ok(_), 0, true) => GivenUp,
                (Err(failure), 0, false) => {
                    assert_eq!(failure.reason, ReasonCode::PUBLICATION_FAILURE, "{case}");
                    Nobody
                }
                other => panic!("{case}: {other:?}"),
            };
            assert_eq!(outcome, *expected, "{case}");
            let others = usize::from(outcome != Nobody);
            assert_eq!(b.texts("Q1").len(), others, "{case}");
        }
    }
}

#[test]
fn a_dead_letter_says_why_and_for_which_queue() {
    let mut b = Bench::new();
    b.define(SUB, "S", &[("TOPICSTR", "a"), ("DEST", "Q2")]);
    b.alter(ObjectKind::LocalQueue, "Q2", &[("PUT", "DISABLED")]);
    b.publish("a", "x");
    let (_, got) = b.world.get(get("DLQ"));
    let header = DeadLetterHeader::read(&got.message.header).unwrap();
    assert_eq!(header.reason, ReasonCode::PUT_INHIBITED);
    assert_eq!(header.destination_queue, "Q2");
}

#[test]
fn copies_for_one_queue_count_together_in_its_depth() {
    let mut b = Bench::new();
    b.alter(ObjectKind::LocalQueue, "Q1", &[("MAXDEPTH", "2")]);
    for name in ["1", "2", "3"] {
        b.define(SUB, name, &[("TOPICSTR", "a"), ("DEST", "Q1")]);
    }
    b.publish("a", "x");
    assert_eq!((b.world.depth("Q1"), b.world.depth("DLQ")), (2, 1));
}

#[test]
fn regression_a_durable_subscription_does_not_deliver_to_another_name_with_the_same_hash() {
    let [own, other] = SAME_HASH;
    let mut b = Bench::new();
    b.definitions.command_version = Command::VERSION;
    b.define(ObjectKind::LocalQueue, own, &[]);
    b.subscribe(Subscribe {
        attributes: attributes(&[("TOPICSTR", "a"), ("DEST", own)]),
        name: "S".into(),
        durable: true,
        ..to("a")
    });
    b.world.crash();
    b.delete(ObjectKind::LocalQueue, own);
    b.define(ObjectKind::LocalQueue, other, &[]);
    b.publish("a", "x");
    assert_eq!(b.world.depth(other), 0);
    let dead = b.world.browse("DLQ");
    let origin = dead[0].message.dead_letter().unwrap().queue_name();
    assert_eq!(origin.unwrap().as_str(), own);
}

#[test]
fn regression_a_subscription_defined_on_a_full_disk_misses_no_acknowledged_publication() {
    let mut b = Bench::new();
    b.world.input(Input::SpaceChanged {
        puts_allowed: false,
    });
    b.define(SUB, "S", &[("TOPICSTR", "t"), ("DESTCLAS", "MANAGED")]);
    assert_eq!(
        b.world.put_refused(publication("t", "refused")),
        ReasonCode::PUBLICATION_FAILURE
    );
    b.world.input(Input::SpaceChanged { puts_allowed: true });
    b.publish("t", "stored");
    b.world.crash();
    let queue = b.subscription("S").unwrap().destination;
    assert_eq!(b.texts(&queue), ["stored"]);
}
