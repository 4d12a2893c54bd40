//! A reply-to queue is redefined between a put and its report.

use ferrymq_authority::{Putter, User};
use ferrymq_objects::{
    Authority, AuthorityChecks, AuthorityObject, AuthorityProfile, DefinitionType, Entity, Queue,
    QueueManager,
};

use super::exact_undo::operate;
use super::moves::request;
use super::redefined_origin::{define_out, grant, putter};
use super::stored_fields::guarded;
use super::*;
use crate::tests::harness::{local, qmgr_name, remote};
use crate::{Context, MoveTo, Object, Put, request};

/// A put to `A` that requests a delivery report.
fn asking(w: &World, (queue, queue_manager): (&str, &str)) -> Put {
    let mut message = put("A", "x");
    message.context = Context::SetAll;
    let d = &mut message.descriptor;
    (d.report, d.put_time) = (ReportOptions::from_bits(0x800), w.now);
    (d.reply_to_queue, d.reply_to_queue_manager) = (queue.into(), queue_manager.into());
    d.user_identifier = "app".into();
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
fn regression_a_reply_to_alias_covers_a_new_queue_only_while_it_leads_there_and_is_granted() {
    for is_new in [false, true] {
        for (target, granted) in [("OUT", "REPLY"), ("OUT", "OTHER"), ("B", "REPLY")] {
            let w = &mut guarded();
            let point = |w: &mut World, target| {
                let mut alias = remote(902, "REPLY");
                alias.remote_name = Some(queue_name(target));
                alias.remote_queue_manager = None;
                w.alter(|qmgr| {
                    drop(
                        qmgr.queues
                            .insert(queue_name("REPLY"), Queue::Remote(alias)),
                    )
                });
            };
            point(w, "OUT");
            let mut message = asking(w, ("REPLY", ""));
            putter(w).record_put(&w.qmgr, &mut message.descriptor, w.now);
            // The check does not rely on it.
            message.descriptor.put_time = w.now.saturating_add(Duration::from_hours(1));
            w.put(message);
            point(w, target);
            define_out(w, w.now.saturating_add(SECOND * u32::from(is_new)), granted);
            assert_eq!(
                is_delivered(w, "OUT", allow(payments())),
                !is_new || (target, granted) == ("OUT", "REPLY"),
                "{is_new} {target} {granted}"
            );
        }
    }
}

#[test]
fn regression_the_report_of_a_message_without_a_putter_does_not_enter_a_new_closed_queue() {
    for is_new in [false, true] {
        let w = &mut guarded();
        let mut message = asking(w, ("OUT", ""));
        putter(w).record_put(&w.qmgr, &mut message.descriptor, w.now);
        w.put(message);
        w.restart_from_release_0_2();
        define_out(w, w.now.saturating_add(SECOND * u32::from(is_new)), "OUT");
        let allow = allow(Entity::Principal("app".into()));
        assert_eq!(is_delivered(w, "OUT", allow), !is_new);
    }
}

#[test]
fn regression_a_permanent_dynamic_queue_counts_if_it_was_created_after_the_put() {
    for is_new in [false, true] {
        let w = &mut guarded();
        let mut message = asking(w, ("OUT", ""));
        putter(w).record_put(&w.qmgr, &mut message.descriptor, w.now);
        w.put(message);
        define_out(w, w.now.saturating_add(SECOND * u32::from(is_new)), "OTHER");
        w.alter_local("OUT", |it| {
            it.definition_type = DefinitionType::PermanentDynamic
        });
        assert_eq!(is_delivered(w, "OUT", allow(payments())), !is_new);
    }
}

#[test]
fn regression_a_relayed_message_reports_to_a_new_third_queue_manager_with_its_putters_authority() {
    let allow = |entity: Entity| {
        move |w: &mut World| {
            let profile = AuthorityProfile::new(AuthorityObject::RemoteQueueManager, "XQ");
            w.alter(|qmgr| {
                let records = qmgr.authorities.entry(profile.unwrap()).or_default();
                records.insert(entity, [Authority::Put].into());
            });
        }
    };
    for case in 0..32 {
        let [is_new, returns, has_putter, is_granted, was_local] =
            [1, 2, 4, 8, 16].map(|it| case & it != 0);
        let w = &mut guarded();
        let mut message = asking(w, ("REPLY", "XQ"));
        let d = &mut message.descriptor;
        d.put_queue_manager = Some(qmgr_name(if returns { "XQ" } else { "QM0" }));
        if has_putter {
            putter(w).record_put(&w.qmgr, d, w.now);
        }
        let channel_user = User {
            name: "mca".into(),
            ..User::default()
        };
        let mut at_arrival = QueueManager::clone(&w.qmgr);
        if was_local {
            let mut alias = remote(902, "XQ");
            (alias.remote_name, alias.remote_queue_manager) = (None, Some(qmgr_name("QM1")));
            (at_arrival.queues).insert(queue_name("XQ"), Queue::Remote(alias));
        }
        Putter::new(&at_arrival, &channel_user).record_relay(&at_arrival, d, w.now);
        w.put(message);
        let created = w.now.saturating_add(SECOND * u32::from(is_new));
        w.alter_local("XQ", |queue| queue.created = created);
        allow(Entity::Principal("mca".into()))(w);
        let entity = if has_putter {
            payments()
        } else {
            Entity::Principal("app".into())
        };
        if is_granted {
            allow(entity.clone())(w);
        }
        let expected = !is_new || returns || is_granted;
        assert_eq!(is_delivered(w, "XQ", allow(entity)), expected, "{case}");
    }
}

#[test]
fn regression_a_returning_report_passes_through_another_member_unless_its_name_is_an_alias() {
    let cases = [
        ("FAR", "", true),
        ("QM2", "", false),
        ("BANK", "", false),
        ("BANK", "BANK", true),
    ];
    for (real_name, granted, is_sent) in cases {
        let w = &mut crate::tests::redistribution::bench().w;
        let peers = Vec::from_iter(w.qmgr.uniform_peers().cloned());
        let way = &peers[0].channel.transmission_queue;
        let mut member = QueueManager::clone(&w.qmgr);
        member.attributes.name = qmgr_name("QM2");
        let mut to_bank = local(903, "BANK");
        to_bank.usage = Usage::Transmission;
        member
            .queues
            .insert(queue_name("BANK"), Queue::Local(to_bank));
        if let Some(profile) = AuthorityProfile::new(AuthorityObject::RemoteQueueManager, granted) {
            member
                .authorities
                .insert(profile, [(payments(), [Authority::Put].into())].into());
        }
        w.done(C1, request::SetMembers(vec![member.into()]));
        let mut message = asking(w, ("REPLY", "FAR"));
        message.object = Object::Named(ObjectName::local(queue_name("U")));
        let d = &mut message.descriptor;
        d.put_queue_manager = Some(qmgr_name("FAR"));
        putter(w).record_put(&w.qmgr, d, w.now);
        Putter::presumed("mca").record_relay(&w.qmgr, d, w.now);
        w.put(message);

        let mut alias = remote(902, "FAR");
        (alias.remote_name, alias.remote_queue_manager) = (None, Some(qmgr_name(real_name)));
        alias.transmission_queue = Some(way.clone());
        alias.base.altered = w.now.saturating_add(SECOND);
        w.alter(|qmgr| {
            qmgr.attributes.authority_checks = AuthorityChecks::Enabled;
            qmgr.queues.insert(queue_name("FAR"), Queue::Remote(alias));
        });
        w.get(get("U"));
        assert_eq!(w.depth(way.as_str()), u64::from(is_sent), "{real_name}");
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
        putter(w).record_put(&w.qmgr, &mut message.descriptor, w.now);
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
