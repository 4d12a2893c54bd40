//! The retry of a dead letter whose authority check cannot be repeated, to a name that has got a new meaning.

use ferrymq_objects::{
    AttributeValue, Authority, AuthorityObject, AuthorityProfile, Channel, Entity, Queue,
    QueueManager,
};

use super::exact_undo::operate;
use super::moves::request;
use super::stored_fields::{bind_as, guarded};
use super::*;
use crate::MoveTo;
use crate::tests::harness::{channel_name, local, remote};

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
    Local,
    OldRemote,
    NewRemote,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Records {
    Open,
    ClosedByExactRecord,
    PatternRemoved,
}

fn grant(qmgr: &mut QueueManager, profile: &str, entity: Entity, allowed: &[Authority]) {
    let profile = AuthorityProfile::new(AuthorityObject::Queue, profile).unwrap();
    let records = qmgr.authorities.entry(profile).or_default();
    records.insert(entity, allowed.iter().copied().collect());
}

/// A world with a dead letter of `user` for `OUT`, to which `payments` may put now.
fn dead_letter(how: Unchecked, reason: ReasonCode, user: &str, now: (Name, Records)) -> World {
    let mut w = guarded(if how == Unchecked::BeforeConfirmation {
        12
    } else {
        13
    });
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
    w.done_put(C2, Request::Put(Box::new(message)));

    w.command_version = 13;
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
        let mut definition = remote(900, "OUT");
        if now.0 == Name::NewRemote {
            definition.base.altered = later;
        }
        let queue = match now.0 {
            Name::Local => Queue::Local(local(900, "OUT")),
            Name::OldRemote | Name::NewRemote => Queue::Remote(definition),
        };
        qmgr.queues.insert(queue_name("OUT"), queue);

        let applications = || Entity::Group("Applications".into());
        if now.1 != Records::PatternRemoved {
            grant(qmgr, "**", applications(), &[Authority::Put]);
        }
        if now.1 == Records::ClosedByExactRecord {
            grant(qmgr, "OUT", applications(), &[]);
        }
        let payments = Entity::Principal("payments".into());
        grant(qmgr, "OUT", payments, &[Authority::Put]);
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
        (unknown, Name::Local, true),
        (unknown, Name::NewRemote, true),
        (full, Name::NewRemote, true),
        (full, Name::Local, false),
        (full, Name::OldRemote, false),
        (ReasonCode::UNKNOWN_REMOTE_Q_MGR, Name::OldRemote, false),
    ];
    let all_records = [
        Records::Open,
        Records::ClosedByExactRecord,
        Records::PatternRemoved,
    ];
    for how in ways {
        for (reason, name, is_new) in names {
            for records in all_records {
                for user in ["app", "payments"] {
                    let case = format!("{how:?} {reason} {name:?} {records:?} {user}");
                    let w = &mut dead_letter(how, reason, user, (name, records));
                    let is_refused = is_new && records != Records::Open && user == "app";
                    let retried = operate(w, request("DLQ", MoveTo::Origin), 1, None);
                    assert_eq!(retried == 0, is_refused, "{case}");
                    let named = request("DLQ", MoveTo::Queue(queue_name("OUT")));
                    assert_eq!(retried + operate(w, named, 2, None), 1, "{case}");
                }
            }
        }
    }
}

#[test]
fn regression_the_user_of_a_deleted_channel_is_still_checked() {
    let w = &mut guarded(13);
    bind_as(w, "partner");
    let mut message = put("DLQ", "x");
    let (descriptor, reason) = (&mut message.descriptor, ReasonCode::Q_FULL);
    message.header =
        DeadLetterHeader::wrap(descriptor, &message.header, reason, "A", "QM1", "IN", w.now);
    w.done_put(C2, Request::Put(Box::new(message)));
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
