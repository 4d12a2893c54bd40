//! The retry of a dead letter whose authority check cannot be repeated, to a name that has been redefined.

use std::time::Duration;

use ferrymq_authority::{Putter, User};
use ferrymq_objects::{
    AttributeValue, Authority, AuthorityChecks, AuthorityObject, AuthorityProfile, Channel, Entity,
    Queue, QueueManager,
};
use ferrymq_types::{Message, ReportOptions, Timestamp};

use super::exact_undo::{ask, operate};
use super::moves::request;
use super::stored_fields::{bind_as, guarded};
use super::subscribers::{TOPIC, failed, subscribe};
use super::*;
use crate::tests::handles::opened;
use crate::tests::harness::{alias, channel_name, local, remote};
use crate::{Context, MoveTo, Object, request};

/// What a descriptor holds of the user `payments-service`.
const CUT_NAME: &str = "payments-ser";

/// Why there is no check to repeat.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Unchecked {
    AutomaticChannel,
    DeletedChannel,
    BeforeConfirmation,
    HeaderOnly,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Name {
    OldLocal,
    NewLocal,
    NewAlias,
    OldRemote,
    NewRemote,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Records {
    Open,
    ClosedByExactRecord,
    PatternRevoked,
    ExactOnly,
}

pub(super) fn grant(qmgr: &mut QueueManager, profile: &str, entity: Entity, allowed: &[Authority]) {
    let profile = AuthorityProfile::new(AuthorityObject::Queue, profile).unwrap();
    let records = qmgr.authorities.entry(profile).or_default();
    records.insert(entity, allowed.iter().copied().collect());
}

/// A world with a dead letter of `user` for `OUT`, to which `payments` may put now.
fn dead_letter(how: Unchecked, reason: ReasonCode, user: &str, now: (Name, Records)) -> World {
    let mut w = guarded();
    if how != Unchecked::HeaderOnly {
        bind_as(&mut w, "");
    }
    let mut message = put("DLQ", "x");
    let descriptor = &mut message.descriptor;
    descriptor.user_identifier = user.into();
    message.header = DeadLetterHeader::wrap(
        descriptor,
        &message.header,
        reason,
        "OUT",
        "QM1",
        "IN",
        w.now,
    );
    w.done_put(C2, message);

    if how == Unchecked::BeforeConfirmation {
        w.restart_from_release_0_2();
    }
    let later = w.now.saturating_add(SECOND);
    w.alter(|qmgr| {
        if how == Unchecked::AutomaticChannel {
            let Some(Channel::Receiver(channel)) = qmgr.channels.get_mut(&channel_name("IN"))
            else {
                panic!("IN is a receiver");
            };
            let mark = AttributeValue::Word("YES".into());
            channel.base.kept.insert("UNIFORM", mark).unwrap();
        } else if how == Unchecked::DeletedChannel {
            qmgr.channels.remove(&channel_name("IN"));
        }
        let (mut here, mut there) = (local(900, "OUT"), remote(900, "OUT"));
        let mut other_name = alias(900, "OUT", "A");
        other_name.base.altered = later;
        // An operator has raised its MAXDEPTH.
        here.base.altered = later;
        if matches!(now.0, Name::NewLocal | Name::NewRemote) {
            (here.created, there.base.altered) = (later, later);
        }
        let queue = match now.0 {
            Name::OldLocal | Name::NewLocal => Queue::Local(here),
            Name::NewAlias => Queue::Alias(other_name),
            Name::OldRemote | Name::NewRemote => Queue::Remote(there),
        };
        qmgr.queues.insert(queue_name("OUT"), queue);

        let applications = || Entity::Group("Applications".into());
        if now.1 == Records::PatternRevoked {
            grant(qmgr, "**", applications(), &[]);
        } else if now.1 != Records::ExactOnly {
            grant(qmgr, "**", applications(), &[Authority::Put]);
        }
        if now.1 == Records::ClosedByExactRecord {
            grant(qmgr, "OUT", applications(), &[]);
        }
        // A user who has left closes nothing.
        if now.1 == Records::Open {
            grant(qmgr, "**", Entity::Principal("guest".into()), &[]);
        }
        for user in ["payments", CUT_NAME] {
            grant(
                qmgr,
                "OUT",
                Entity::Principal(user.into()),
                &[Authority::Put],
            );
        }
    });
    w
}

#[test]
fn regression_a_retry_to_a_new_closed_name_needs_the_authority_of_the_messages_user() {
    let ways = [
        Unchecked::AutomaticChannel,
        Unchecked::DeletedChannel,
        Unchecked::BeforeConfirmation,
        Unchecked::HeaderOnly,
    ];
    let (unknown, full) = (ReasonCode::UNKNOWN_OBJECT_NAME, ReasonCode::Q_FULL);
    let names = [
        (unknown, Name::OldLocal, true),
        (full, Name::NewLocal, true),
        (full, Name::NewAlias, true),
        (unknown, Name::NewRemote, true),
        (full, Name::NewRemote, true),
        (full, Name::OldLocal, false),
        (full, Name::OldRemote, false),
        (ReasonCode::UNKNOWN_REMOTE_Q_MGR, Name::OldRemote, false),
    ];
    let all_records = [
        Records::Open,
        Records::ClosedByExactRecord,
        Records::PatternRevoked,
        Records::ExactOnly,
    ];
    for how in ways {
        for (reason, name, is_new) in names {
            for records in all_records {
                for user in ["app", "payments", CUT_NAME] {
                    let case = format!("{how:?} {reason} {name:?} {records:?} {user}");
                    let w = &mut dead_letter(how, reason, user, (name, records));
                    let is_refused = is_new && records != Records::Open && user != "payments";
                    let retried = operate(w, request("DLQ", MoveTo::Origin), 1, None);
                    assert_eq!(retried == 0, is_refused, "{case}");
                    let named = request("DLQ", MoveTo::Queue(queue_name("OUT")));
                    assert_eq!(retried + operate(w, named, 2, None), 1, "{case}");
                }
            }
        }
    }
}

/// A member of the group `Payments`, with a name that no descriptor holds.
pub(super) fn putter(w: &World) -> Putter {
    let user = User {
        name: "payments-service".into(),
        groups: ["Payments".into()].into(),
        administrator: false,
    };
    Putter::new(&w.qmgr, &user)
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

#[test]
fn a_retry_checks_the_putter_only_for_a_redefined_name() {
    for is_old in [true, false] {
        for is_new in [false, true] {
            for granted in ["OUT", "VIA", "OTHER"] {
                let w = &mut guarded();
                let mut message = put("DLQ", "x");
                let (d, full) = (&mut message.descriptor, ReasonCode::Q_FULL);
                putter(w).record_in(&mut d.properties);
                message.header =
                    DeadLetterHeader::wrap(d, &message.header, full, "OUT", "QM1", "app", w.now);
                w.done_put(C1, message);
                if is_old {
                    w.restart_from_release_0_2();
                }
                let later = w.now.saturating_add(SECOND);
                define_out(w, if is_new { later } else { Timestamp::ZERO }, granted);

                // An older release did not store the putter.
                let is_allowed = !is_new || !is_old && granted != "OTHER";
                let retried = operate(w, request("DLQ", MoveTo::Origin), 1, None);
                assert_eq!(retried == 1, is_allowed, "{is_old} {is_new} {granted}");
            }
        }
    }
}

#[test]
fn a_report_needs_its_putters_authority_whatever_the_put_time_says() {
    const COD: u32 = 0x800;
    for granted in ["OUT", "VIA", "OTHER"] {
        let w = &mut guarded();
        define_out(w, w.now, granted);
        let mut message = put("A", "x");
        message.context = Context::SetAll;
        message.descriptor.put_time = w.now.saturating_add(Duration::from_hours(1));
        message.descriptor.report = ReportOptions::from_bits(COD);
        message.descriptor.reply_to_queue = "OUT".into();
        putter(w).record_put(&w.qmgr, &mut message.descriptor, w.now);
        w.done_put(C1, message);
        w.get(get("A"));

        let depths = [w.depth("OUT"), w.depth("DLQ")];
        assert_eq!(
            depths,
            if granted == "OTHER" { [0, 1] } else { [1, 0] },
            "{granted}"
        );
    }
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
        putter(w).record_put(&w.qmgr, d, w.now);
        if is_copy {
            let subscriber = User {
                administrator: true,
                ..User::default()
            };
            Putter::new(&w.qmgr, &subscriber).record_as_subscriber(d);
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

#[test]
fn regression_the_user_of_a_deleted_channel_is_still_checked() {
    let w = &mut guarded();
    bind_as(w, "partner");
    let mut message = put("DLQ", "x");
    let (descriptor, reason) = (&mut message.descriptor, ReasonCode::Q_FULL);
    message.header =
        DeadLetterHeader::wrap(descriptor, &message.header, reason, "A", "QM1", "IN", w.now);
    w.done_put(C2, message);
    w.alter(|qmgr| drop(qmgr.channels.remove(&channel_name("IN"))));
    assert_eq!(operate(w, request("DLQ", MoveTo::Origin), 1, None), 0);

    w.alter(|qmgr| {
        let partner = || Entity::Principal("partner".into());
        grant(qmgr, "A", partner(), &[Authority::Put, Authority::SetAll]);
        let own = AuthorityProfile::new(AuthorityObject::QueueManager, "self").unwrap();
        let records = qmgr.authorities.entry(own).or_default();
        records.insert(partner(), [Authority::SetAll].into());
    });
    assert_eq!(operate(w, request("DLQ", MoveTo::Origin), 2, None), 1);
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
