//! A report needs the authority of the user who requested it, when it is made.

use ferrymq_objects::{Authority, AuthorityObject, AuthorityProfile, Entity, Queue, QueueManager};

use super::exact_undo::operate;
use super::moves::request;
use super::putter_retries::{define_out, grant, putter};
use super::stored_fields::guarded;
use super::*;
use crate::tests::harness::{qmgr_name, remote};
use crate::{MoveTo, Put, request};

/// A put to `A` that requests a delivery report.
fn asking(w: &World, (queue, queue_manager): (&str, &str)) -> Put {
    let mut message = put("A", "x");
    let d = &mut message.descriptor;
    (d.report, d.put_time) = (ReportOptions::from_bits(0x800), w.now);
    (d.reply_to_queue, d.reply_to_queue_manager) = (queue.into(), queue_manager.into());
    d.user_identifier = "app".into();
    putter(w).record_in(&mut d.properties);
    message
}

/// Gets the message. If its report is refused, so is the retry, until `allow` has run.
#[track_caller]
fn is_delivered(w: &mut World, queue: &str, allow: impl FnOnce(&mut World)) -> bool {
    w.get(get("A"));
    let is_delivered = w.depth(queue) == 1;
    if !is_delivered {
        w.crash();
        assert_eq!(operate(w, request("DLQ", MoveTo::Origin), 1, None), 0);
        allow(w);
        assert_eq!(operate(w, request("DLQ", MoveTo::Origin), 2, None), 1);
    }
    assert_eq!([w.depth(queue), w.depth("DLQ")], [1, 0]);
    is_delivered
}

fn allow(entity: Entity) -> impl FnOnce(&mut World) {
    |w| w.alter(|qmgr| grant(qmgr, "OUT", entity, &[Authority::Put]))
}

fn payments() -> Entity {
    Entity::Group("Payments".into())
}

#[test]
fn a_reply_to_alias_covers_its_queue_only_while_it_leads_there_and_is_granted() {
    let cases = [
        ("OUT", "REPLY", true),
        ("OUT", "OTHER", false),
        ("B", "REPLY", false),
        ("B", "OUT", true),
        ("B", "VIA", true),
    ];
    for (target, granted, expected) in cases {
        let w = &mut guarded();
        let point = |w: &mut World, target| {
            let mut alias = remote(902, "REPLY");
            (alias.remote_name, alias.remote_queue_manager) = (Some(queue_name(target)), None);
            w.alter(|qmgr| {
                drop(
                    qmgr.queues
                        .insert(queue_name("REPLY"), Queue::Remote(alias)),
                )
            });
        };
        point(w, "OUT");
        w.put(asking(w, ("REPLY", "")));
        point(w, target);
        define_out(w, w.now, granted);
        let found = is_delivered(w, "OUT", allow(payments()));
        assert_eq!(found, expected, "{target} {granted}");
    }
}

#[test]
fn the_report_of_a_message_of_release_0_2_has_the_authority_of_its_user_identifier() {
    let w = &mut guarded();
    w.put(asking(w, ("OUT", "")));
    w.restart_from_release_0_2();
    define_out(w, w.now, "OUT");
    assert!(!is_delivered(
        w,
        "OUT",
        allow(Entity::Principal("app".into()))
    ));
}

#[test]
fn a_report_needs_authority_to_leave_the_cluster_and_none_to_travel_within_it() {
    for is_inside in [false, true] {
        let w = &mut guarded();
        if is_inside {
            let mut other = QueueManager::clone(&w.qmgr);
            other.attributes.name = qmgr_name("XQ");
            w.done(C1, request::SetOthers(vec![other.into()]));
        }
        w.put(asking(w, ("REPLY", "XQ")));
        let allow = |w: &mut World| {
            let profile = AuthorityProfile::new(AuthorityObject::RemoteQueueManager, "XQ");
            let record = [(payments(), [Authority::Put].into())].into();
            w.alter(|qmgr| drop(qmgr.authorities.insert(profile.unwrap(), record)));
        };
        assert_eq!(is_delivered(w, "XQ", allow), is_inside);
    }
}

#[test]
fn regression_a_report_enters_a_later_temporary_queue_only_of_its_putter_or_with_authority() {
    for (creator, granted, is_open) in [
        ("payments-service", "OTHER", true),
        ("other", "OUT", true),
        ("other", "OTHER", false),
    ] {
        let w = &mut guarded();
        w.alter(|qmgr| {
            qmgr.queues = crate::tests::dynamic::with_models().queues;
            grant(qmgr, granted, payments(), &[Authority::Put]);
        });
        let mut message = asking(w, ("OUT", ""));
        message.persistence = Some(Persistence::NonPersistent);
        w.put(message);
        w.pass(SECOND);
        let run_as = request::RunAs {
            user: creator.to_owned(),
            administrator: false,
        };
        w.done(C2, run_as);
        crate::tests::dynamic::made(w, C2, "TEMP", "OUT");
        w.get(get("A"));
        let expected = [is_open, !is_open].map(u64::from);
        assert_eq!([w.depth("OUT"), w.depth("DLQ")], expected, "{creator}");
    }
}
