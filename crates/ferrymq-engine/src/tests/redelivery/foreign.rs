//! Failure records that arrive over a channel.

use ferrymq_authority::Putter;
use ferrymq_objects::Queue;
use ferrymq_types::{Removal, Timestamp, TransmissionHeader};

use super::exact_undo::{PURGE, operate, undo};
use super::moves::{page, request};
use super::stored_fields::{bind_as, guarded};
use super::subscribers::{failed, subscribe};
use super::*;
use crate::tests::harness::{local, qmgr_name};
use crate::{MoveTo, Put};

/// The record of a message that failed on `A` at `origin` with 10 s to live, as it leaves for a remote backout queue.
fn departed(origin: &str) -> FailureRecord {
    let w = &mut World::new();
    w.alter_local("A", |q| {
        (q.backout_threshold, q.backout_requeue_name) = (1, Some(queue_name("R")));
    });
    let message = expiring(w, "x", Persistence::Persistent);
    w.put(message);
    fail_once(w, "A", 1);
    let mut record = record(w, "XQ");
    record.current.as_mut().unwrap().queue_manager = qmgr_name(origin);
    record
}

fn carrying(queue: &str, record: FailureRecord) -> Put {
    let mut message = put(queue, "x");
    message.descriptor.add_hop();
    message.descriptor.failure = Some(Box::new(record));
    message
}

fn receive(w: &mut World, message: Put) -> bool {
    w.answer(C2, message).1.is_ok()
}

/// QM1 after QM0 has sent it a dead letter for `BO`. It has its own queue `A`, and routes to QM0 and QM3.
fn arrived(record: FailureRecord) -> World {
    let mut w = guarded();
    w.alter(|qmgr| {
        for (id, name) in [(60, "QM0"), (61, "QM3")] {
            let mut route = local(id, name);
            route.usage = Usage::Transmission;
            qmgr.queues.insert(queue_name(name), Queue::Local(route));
        }
    });
    bind_as(&mut w, "");
    assert!(receive(&mut w, carrying("BO", record)));
    w.crash();
    w
}

#[test]
fn regression_a_remote_backout_queue_has_the_facts_and_retries_with_the_time_left() {
    let by_queue_name = MoveTo::Forward {
        queue: queue_name("A"),
        queue_manager: None,
        header: false,
    };
    for to in [MoveTo::Origin, by_queue_name] {
        let w = &mut arrived(departed("QM0"));
        let found = w.browse("BO");
        let dead = found[0].message.dead_letter().unwrap();
        assert_eq!((dead.queue(), dead.attempts()), ("A", Some(1)));
        let left = dead.original_expiry().unwrap().since(dead.time().unwrap());
        w.pass(3600 * SECOND);
        assert_eq!(page(w, request("BO", to)).moved, 1);
        let sent = w.browse("QM0");
        let (header, _) = TransmissionHeader::read(&sent[0].message.data(), w.now).unwrap();
        assert_eq!(header.remote_queue, "A");
        assert_eq!(sent[0].message.descriptor.expires_at, w.until(left));
        let history = record(w, "QM0").for_channel().unwrap();
        assert_eq!((history.current, history.redrive_count), (None, 1));
    }
}

#[test]
fn a_dead_letter_that_the_receiver_could_not_deliver_gets_its_facts_back() {
    let w = &mut arrived(departed("QM0"));
    bind_as(w, "");
    let mut dead = carrying("DLQ", departed("QM0"));
    let (descriptor, reason) = (&mut dead.descriptor, ReasonCode::Q_FULL);
    Putter::queue_manager().record_in(&mut descriptor.properties);
    dead.header =
        DeadLetterHeader::wrap(descriptor, &dead.header, reason, "FIFO", "QM1", "IN", w.now);
    assert!(receive(w, dead));
    assert_eq!(operate(w, request("DLQ", MoveTo::Origin), 1, None), 1);
    assert_eq!(record(w, "FIFO").current, departed("QM0").current);
    assert_eq!(page(w, request("FIFO", MoveTo::Origin)).moved, 1);
    assert_eq!((w.depth("QM0"), w.depth("A")), (1, 0));
}

#[test]
fn no_retry_resolves_a_name_that_the_sender_cannot_vouch_for() {
    let (mut on_route, mut relayed) = (departed("QM0"), departed("QM1"));
    on_route.details.transmission_queue = Some(queue_name("XQ"));
    relayed.mark_foreign(true);
    for record in [departed("QM1"), departed("QM3"), on_route, relayed] {
        let w = &mut arrived(record);
        assert_eq!(operate(w, request("BO", PURGE), 1, None), 1);
        assert_eq!(undo(w, 1), 1);
        let moved = request("BO", MoveTo::Queue(queue_name("DLQ")));
        assert_eq!(operate(w, moved, 2, None), 1);
        let refused = page(w, request("DLQ", MoveTo::Origin)).refused;
        assert_eq!(refused[0].1, ReasonCode::UNKNOWN_XMIT_Q);
    }
}

#[test]
fn a_partner_supplies_no_undo_state_and_no_authority() {
    let mut claimed = departed("QM0");
    claimed.faulted = true;
    claimed.removed = Some(Box::new(Removal {
        from: queue_name("A"),
        until: Timestamp::ZERO,
        by: String::new(),
    }));
    let death = claimed.current.as_mut().unwrap();
    death.reason = ReasonCode::NOT_AUTHORIZED;
    (death.by, death.last_consumer) = ("channel IN".into(), "user ".into());
    let w = &mut arrived(claimed);
    let kept = record(w, "BO");
    assert_eq!((kept.faulted, kept.removed), (false, None));
    let refused = page(w, request("BO", MoveTo::Origin)).refused;
    assert_eq!(refused[0].1, ReasonCode::NOT_AUTHORIZED);
}

#[test]
fn a_retry_from_elsewhere_follows_its_subscription_only_with_the_channels_authority() {
    const GONE: &str = "SYSTEM.MANAGED.DURABLE.FFFF";
    let mut returning = record(&mut failed(true).0, "DLQ.SUB.billing:sub");
    returning.current = None;
    returning.forbid_return();
    for (user, is_allowed) in [("", true), ("partner", false)] {
        let w = &mut guarded();
        let queue = subscribe(w, "prices.eu", true);
        bind_as(w, user);
        assert_eq!(receive(w, carrying(GONE, returning.clone())), is_allowed);

        // The same after the receiver has dead-lettered it.
        let mut dead = carrying("DLQ", returning.clone());
        let descriptor = &mut dead.descriptor;
        Putter::from_name(user).record_in(&mut descriptor.properties);
        let reason = ReasonCode::UNKNOWN_OBJECT_NAME;
        dead.header =
            DeadLetterHeader::wrap(descriptor, &dead.header, reason, GONE, "QM1", "IN", w.now);
        assert!(receive(w, dead));
        page(w, request("DLQ", MoveTo::Origin));
        assert_eq!(w.depth(&queue), if is_allowed { 2 } else { 0 });
    }
}

#[test]
fn regression_only_a_retry_to_its_origin_takes_the_record_over_a_channel() {
    let w = &mut arrived(departed("QM0"));
    assert_eq!(
        page(w, request("BO", MoveTo::Queue(queue_name("R")))).moved,
        1
    );
    assert_eq!(record(w, "XQ").for_channel(), None);
}

#[test]
fn regression_a_partner_learns_the_facts_but_no_user_and_no_history() {
    let mut ours = record(&mut failed(true).0, "DLQ.SUB.billing:sub");
    (ours.cycles, ours.redrive_count, ours.total_failed) = (2, 3, 9);
    let death = ours.current.as_mut().unwrap();
    (death.by, death.last_consumer) = ("alice".into(), "alice".into());
    let death = death.clone();
    ours.details.subscriber.as_mut().unwrap().owner = "alice".into();
    let theirs = ours.for_partner().unwrap();
    assert_eq!(
        (theirs.cycles, theirs.redrive_count, theirs.total_failed),
        (2, 0, 1)
    );
    assert_eq!(theirs.subscriber().unwrap().name, "billing:sub");
    assert_eq!(theirs.current.unwrap().cause, death.cause);

    ours.fail_delivery(death);
    let nested = format!("{:?}", ours.for_partner().unwrap());
    assert!(nested.contains("billing:sub"), "{nested}");
    assert!(
        !nested.contains("alice") && !nested.contains("PastDeaths"),
        "{nested}"
    );
}

#[test]
fn regression_a_received_record_is_bounded_and_counts_as_memory() {
    let mut claimed = departed("QM0");
    claimed.current.as_mut().unwrap().cause = "x".repeat(100_000);
    claimed.deaths = vec![claimed.deaths[0].clone(); 1000];
    let w = &mut guarded();
    bind_as(w, "");
    assert!(receive(w, carrying("BO", claimed)));
    let bytes = w.engine.cache_bytes();
    assert!((2_000..10_000).contains(&bytes), "{bytes}");
}
