//! The dead letters of subscriptions: their persistence, their queues and their retries.

use ferrymq_deadletter::{DeadLetterAction, PoisonAction};
use ferrymq_objects::Queue;
use ferrymq_types::Subscriber;

use super::exact_undo::{operate, undo};
use super::last_queue::open_to_browse;
use super::moves::{page, request};
use super::service::{rule, wait};
use super::*;
use crate::tests::harness::local;
use crate::{JmsSubscription, MoveTo, Object, Put, TopicName, request};

pub(super) const TOPIC: &str = "prices.eu";
const OF_TOPIC: &str = "DLQ.TOPIC.prices.eu";

fn topic(string: &str) -> TopicName {
    TopicName {
        object: String::new(),
        string: string.into(),
    }
}

/// Subscribes as `billing:sub`, and returns the managed queue.
pub(super) fn subscribe(w: &mut World, string: &str, durable: bool) -> String {
    let wanted = JmsSubscription {
        name: Some("billing:sub".into()),
        topic: topic(string),
        durable,
        shared: true,
        ..JmsSubscription::default()
    };
    let request = request::AttachSubscription(Box::new(wanted));
    match w.answer(C1, request).1 {
        Ok(Reply::Subscribed(subscribed)) => subscribed.destination,
        other => panic!("{other:?}"),
    }
}

pub(super) fn publication(text: &str) -> Put {
    Put {
        object: Object::Topic(topic(TOPIC)),
        ..put("A", text)
    }
}

/// A world without a cache, in which a subscriber has failed on `x`; and the managed queue.
pub(super) fn failed(durable: bool) -> (World, String) {
    let mut w = World::without_cache();
    policy(&mut w, "SYSTEM.TOPIC.>", |p| {
        p.max_failures = times(1);
        p.dead_letter_mode = Some(DeadLetterMode::Individual);
    });
    let queue = subscribe(&mut w, TOPIC, durable);
    w.put(publication("x"));
    fail_once(&mut w, &queue, 1);
    (w, queue)
}

#[test]
fn a_dead_letter_of_a_non_durable_subscriber_has_its_senders_persistence() {
    for target in [OF_TOPIC, "DLQ", "EXP.TOPIC.prices.eu", "BO"] {
        let mut w = world(">", |p| {
            p.max_failures = times(1);
            p.dead_letter_mode = (target == OF_TOPIC).then_some(DeadLetterMode::Individual);
            p.dead_letter_non_persistent = Some(target != "DLQ");
            p.expiry_action = Some(ExpiryAction::ExpiryQueue);
        });
        let queue = subscribe(&mut w, TOPIC, false);
        for (number, text, persistence) in [
            (1, "kept", Persistence::Persistent),
            (2, "lost", Persistence::NonPersistent),
        ] {
            let mut message = publication(text);
            message.persistence = Some(persistence);
            message.descriptor.expires_at = w.until(SECOND);
            w.put(message);
            match target {
                OF_TOPIC | "DLQ" => fail_once(&mut w, &queue, number),
                "BO" => drop(page(
                    &mut w,
                    request(&queue, MoveTo::Queue(queue_name("BO"))),
                )),
                _ => wait(&mut w, 600 * SECOND),
            }
        }
        w.check();
        w.crash();
        assert_eq!(w.browse_texts(target), ["kept"], "{target}");
    }
}

#[test]
fn a_dead_letter_is_stored_at_once_even_without_room_in_the_journal() {
    let (mut w, queue) = failed(false);
    w.put(publication("y"));
    w.engine.set_retry_room(0);
    fail_once(&mut w, &queue, 2);
    w.crash();
    assert_eq!(w.browse_texts(OF_TOPIC), ["x", "y"]);
}

#[test]
fn a_retry_goes_to_the_subscription_of_that_name_and_topic() {
    for (durable, target) in [(true, "DLQ.SUB.billing:sub"), (false, OF_TOPIC)] {
        let (mut w, first) = failed(durable);
        w.crash();
        let expected = Subscriber::new(TOPIC.into(), "billing:sub".into(), durable);
        assert_eq!(record(&mut w, target).subscriber(), Some(&expected));

        subscribe(&mut w, "other", durable);
        let refused = page(&mut w, request(target, MoveTo::Origin)).refused;
        assert_eq!(refused[0].1, ReasonCode::NO_SUBSCRIPTION);

        w.crash();
        let queue = subscribe(&mut w, TOPIC, durable);
        assert_ne!(queue, first);
        assert_eq!(operate(&mut w, request(target, MoveTo::Origin), 7, None), 1);
        assert_eq!(w.browse_texts(&queue), ["x"]);
        assert_eq!(w.rows.bodies.len(), usize::from(durable));
        assert_eq!(undo(&mut w, 7), 1);
        w.check();
        w.crash();
        assert_eq!(w.browse_texts(target), ["x"]);
    }
}

#[test]
fn a_rule_retries_to_a_non_durable_subscriber_and_keeps_the_poison_message() {
    let (mut w, queue) = failed(false);
    rule(&mut w, "R", |r| {
        r.terms.action = DeadLetterAction::Retry;
        (r.terms.cycles_max, r.terms.cycle_delay) = (1, SECOND);
    });
    wait(&mut w, SECOND);
    fail_once(&mut w, &queue, 2);
    wait(&mut w, SECOND);
    w.crash();
    assert_eq!(w.browse_texts("SYSTEM.TOPIC.prices.eu;POISON"), ["x"]);
}

#[test]
fn a_retried_publication_that_fails_again_is_stored_again() {
    let (mut w, queue) = failed(false);
    assert_eq!(page(&mut w, request(OF_TOPIC, MoveTo::Origin)).moved, 1);
    fail_once(&mut w, &queue, 2);
    w.crash();
    assert_eq!(w.browse_texts(OF_TOPIC), ["x"]);
}

#[test]
fn a_fault_does_not_take_a_dead_letter_out_of_the_store() {
    let (mut w, _) = failed(false);
    rule(&mut w, "R", |r| {
        r.terms.action = DeadLetterAction::Retry;
        (r.terms.cycles_max, r.terms.poison_action) = (0, PoisonAction::Fault);
    });
    wait(&mut w, SECOND);
    w.crash();
    assert_eq!(w.browse_texts(OF_TOPIC), ["x"]);
}

#[test]
fn a_subscription_does_not_share_the_poison_queue_of_a_queue() {
    let (mut w, queue) = failed(false);
    w.alter(|qmgr| {
        let namesake = local(40, "SYSTEM.TOPIC.prices.eu");
        qmgr.queues
            .insert(namesake.base.name.clone(), Queue::Local(namesake));
    });
    rule(&mut w, "R", |r| {
        (r.terms.action, r.terms.cycles_max) = (DeadLetterAction::Retry, 0);
    });
    wait(&mut w, SECOND);
    assert_eq!(w.browse_texts(&format!("{queue};POISON")), ["x"]);
}

#[test]
fn the_retention_of_its_topic_outlasts_a_subscription() {
    let (mut w, _) = failed(false);
    policy(&mut w, "SYSTEM.TOPIC.>", |p| {
        p.dead_letter_expiry = Some(100)
    });
    policy(&mut w, ">", |p| p.dead_letter_expiry = Some(1));
    w.crash();
    wait(&mut w, 99 * SECOND);
    assert_eq!(w.depth(OF_TOPIC), 1);
    wait(&mut w, SECOND);
    assert_eq!(w.depth(OF_TOPIC), 0);
}

#[test]
fn the_hashed_queue_of_release_0_2_stays_in_use_under_both_names() {
    let (former, current) = ("DLQ.SUB.billing_sub.A01FFFFC", "DLQ.SUB.billing:sub");
    let mut w = dying_after(">", 1);
    w.alter(|qmgr| {
        let mut queue = local(40, former);
        queue.usage = Usage::DeadLetter;
        qmgr.queues.insert(queue_name(former), Queue::Local(queue));
    });
    let queue = subscribe(&mut w, TOPIC, true);
    open_to_browse(&mut w, current).unwrap();
    w.put(publication("x"));
    fail_once(&mut w, &queue, 1);
    w.restart_from_release_0_2();
    assert_eq!(w.browse_texts(former), ["x"]);
    assert_eq!(record(&mut w, current).subscriber(), None);
    assert_eq!(page(&mut w, request(former, MoveTo::Origin)).moved, 1);
}
