//! A retry, and a put through a handle, need the putter's authority at that moment.

use std::time::Duration;

use ferrymq_authority::{Putter, User};
use ferrymq_objects::{
    Authority, AuthorityChecks, AuthorityObject, AuthorityProfile, Entity, Queue, QueueManager,
};
use ferrymq_types::{Message, Timestamp};

use super::exact_undo::{ask, operate};
use super::moves::request;
use super::stored_fields::{bind_as, guarded};
use super::subscribers::{TOPIC, failed, subscribe};
use super::*;
use crate::tests::handles::opened;
use crate::tests::harness::{alias, local};
use crate::{MoveTo, Object, request};

pub(super) fn grant(qmgr: &mut QueueManager, profile: &str, entity: Entity, allowed: &[Authority]) {
    let profile = AuthorityProfile::new(AuthorityObject::Queue, profile).unwrap();
    let records = qmgr.authorities.entry(profile).or_default();
    records.insert(entity, allowed.iter().copied().collect());
}

/// A member of the group `Payments`, with a name that no descriptor holds.
pub(super) fn putter(w: &World) -> Putter {
    let user = User {
        name: "payments-service".into(),
        groups: ["Payments".into()].into(),
        administrator: false,
    };
    Putter::new([&*w.qmgr], &user)
}

/// Defines `OUT` with this time, and lets `Payments` put to `granted`.
pub(super) fn define_out(w: &mut World, time: Timestamp, granted: &str) {
    w.alter(|qmgr| {
        let mut queue = local(900, "OUT");
        queue.created = time;
        qmgr.queues.insert(queue_name("OUT"), Queue::Local(queue));
        let other_name = Queue::Alias(alias(901, "VIA", "OUT"));
        qmgr.queues.insert(queue_name("VIA"), other_name);
        let payments = Entity::Group("Payments".into());
        grant(qmgr, granted, payments, &[Authority::Put]);
    });
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Failed {
    OnTheQueue,
    AtAReceiver,
    ByItsOwnHeader,
}

/// Puts a dead letter of [`putter`] for `OUT` on `DLQ`.
fn dead_letter(w: &mut World, how: Failed) {
    let mut message = put(
        if how == Failed::OnTheQueue {
            "OUT"
        } else {
            "DLQ"
        },
        "x",
    );
    let (d, full) = (&mut message.descriptor, ReasonCode::Q_FULL);
    putter(w).record_in(&mut d.properties);
    if how == Failed::OnTheQueue {
        w.alter_local("OUT", |queue| queue.backout_threshold = 1);
        w.put(message);
        fail_once(w, "OUT", 100);
        return;
    }
    if how == Failed::AtAReceiver {
        bind_as(w, "");
    }
    message.header = DeadLetterHeader::wrap(d, &message.header, full, "OUT", "QM1", "IN", w.now);
    w.done_put(C2, message);
}

#[test]
fn a_retry_needs_the_putters_authority_unless_the_message_failed_on_that_very_queue() {
    for how in [
        Failed::OnTheQueue,
        Failed::AtAReceiver,
        Failed::ByItsOwnHeader,
    ] {
        for is_replaced in [false, true] {
            for granted in ["OUT", "VIA", "OTHER"] {
                let case = format!("{how:?} {is_replaced} {granted}");
                let w = &mut guarded();
                define_out(w, Timestamp::ZERO, granted);
                dead_letter(w, how);
                if is_replaced {
                    define_out(w, w.now.saturating_add(SECOND), granted);
                }
                w.crash();
                let is_allowed = granted != "OTHER" || how == Failed::OnTheQueue && !is_replaced;
                let retried = operate(w, request("DLQ", MoveTo::Origin), 1, None);
                assert_eq!(retried == 1, is_allowed, "{case}");
                let named = request("DLQ", MoveTo::Queue(queue_name("OUT")));
                assert_eq!(retried + operate(w, named, 2, None), 1, "{case}");
            }
        }
    }
}

#[test]
fn a_dead_letter_of_release_0_2_is_retried_with_the_authority_of_its_presumed_putter() {
    let w = &mut guarded();
    define_out(w, Timestamp::ZERO, "OUT");
    dead_letter(w, Failed::ByItsOwnHeader);
    w.restart_from_release_0_2();
    assert_eq!(operate(w, request("DLQ", MoveTo::Origin), 1, None), 0);
    let everybody = Entity::Group("Applications".into());
    w.alter(|qmgr| grant(qmgr, "**", everybody, &[Authority::Put]));
    assert_eq!(operate(w, request("DLQ", MoveTo::Origin), 2, None), 1);
}

#[test]
fn regression_the_time_in_an_applications_own_header_does_not_spare_its_retry() {
    for (granted, is_copy) in ["OUT", "OTHER"]
        .into_iter()
        .flat_map(|it| [(it, false), (it, true)])
    {
        let w = &mut guarded();
        let mut message = put("DLQ", "x");
        let (d, full) = (&mut message.descriptor, ReasonCode::Q_FULL);
        let future = w.now.saturating_add(Duration::from_hours(1));
        let header = DeadLetterHeader::wrap(d, &message.header, full, "OUT", "QM1", "app", future);
        message.body = [header, message.body].concat().into();
        putter(w).record_in(&mut d.properties);
        if is_copy {
            let subscriber = User {
                administrator: true,
                ..User::default()
            };
            Putter::new([&*w.qmgr], &subscriber).record_as_chooser(d);
        }
        w.done_put(C1, message);
        define_out(w, w.now.saturating_add(SECOND), granted);
        let retried = operate(w, request("DLQ", MoveTo::Origin), 1, None);
        assert_eq!(retried == 1, granted == "OUT");
    }
}

#[test]
fn regression_a_handle_follows_its_alias_to_another_queue_only_with_authority() {
    for (is_replaced, granted) in [(false, "OTHER"), (true, "OTHER"), (true, "VIA")] {
        let w = &mut guarded();
        define_out(w, Timestamp::ZERO, granted);
        let output = OpenOptions {
            output: true,
            ..OpenOptions::default()
        };
        let mut message = put("VIA", "x");
        message.object = Object::Handle(opened(w, C1, "VIA", output));
        putter(w).record_in(&mut message.descriptor.properties);
        let mut replaced = alias(901, "VIA", if is_replaced { "A" } else { "OUT" });
        replaced.base.altered = w.now.saturating_add(SECOND);
        w.alter(|qmgr| {
            drop(
                qmgr.queues
                    .insert(queue_name("VIA"), Queue::Alias(replaced)),
            )
        });
        let result = w.answer(C1, message).1;
        let expected = (is_replaced && granted == "OTHER").then_some(ReasonCode::NOT_AUTHORIZED);
        assert_eq!(result.err().map(|it| it.reason), expected);
    }
}

/// A receiver dead-letters a subscriber's retry with 2085 while the subscription does not exist.
#[test]
fn a_retry_follows_a_subscription_to_its_new_closed_queue() {
    let (mut w, _) = failed(true);
    let mut message = Message::clone(&w.browse("DLQ.SUB.billing:sub")[0].message);
    let record = message.descriptor.failure.as_mut().unwrap();
    record.current.as_mut().unwrap().reason = ReasonCode::UNKNOWN_OBJECT_NAME;

    let w = &mut World::new();
    let import = request::Import {
        queue: queue_name("DLQ"),
        messages: vec![(message, None)],
        who: "operator".into(),
    };
    ask(w, import);
    let queue = subscribe(w, TOPIC, true);
    w.alter(|qmgr| {
        qmgr.attributes.authority_checks = AuthorityChecks::Enabled;
        let applications = || Entity::Group("Applications".into());
        grant(qmgr, "**", applications(), &[Authority::Put]);
        grant(qmgr, "SYSTEM.**", applications(), &[]);
    });
    assert_eq!(operate(w, request("DLQ", MoveTo::Origin), 1, None), 1);
    assert_eq!(w.browse_texts(&queue), ["x"]);
}
