//! A message that failed on a transmission queue is retried over that queue, although its names lead to another one.

use ferrymq_deadletter::DeadLetterAction;
use ferrymq_objects::{Enabled, Queue};
use ferrymq_types::{DeathDetails, Message, Properties, Timestamp, TransmissionHeader};

use super::exact_undo::{PURGE, ask, operate, start_job, undo};
use super::moves::{page, request};
use super::service::{rule, wait};
use super::*;
use crate::tests::cluster::Bench;
use crate::tests::harness::{channel_name, local, named, qmgr_name, remote};
use crate::tests::sender::{MCA, open, take};
use crate::{Edited, MoveTo, Put, request};

/// `R` leads to a partner's QM2 over `XQ`. The transmission queue `QM2` leads to our own.
fn two_routes() -> World {
    let mut w = World::new();
    w.alter(|qmgr| {
        let mut own = local(60, "QM2");
        own.usage = Usage::Transmission;
        qmgr.queues.insert(queue_name("QM2"), Queue::Local(own));
    });
    w
}

fn refuse(w: &mut World, message: Put) {
    w.put(message);
    open(w, MCA);
    let dead_letter = request::SenderDeadLetter {
        channel: channel_name("QM1.TO.QM2"),
        sequence: take(w, 1)[0].sequence,
        reason: ReasonCode::PUT_INHIBITED,
        report: false,
    };
    w.done(MCA, dead_letter);
    w.disconnect(MCA);
}

fn refuse_persistent(w: &mut World) {
    refuse(w, put("R", "payment"));
    w.crash();
}

fn expire(w: &mut World) {
    policy(w, "THERE", |p| {
        p.expiry_action = Some(ExpiryAction::DeadLetter);
        p.dead_letter_mode = Some(DeadLetterMode::Shared);
    });
    w.put(Put {
        object: named("R"),
        ..expiring(w, "payment", Persistence::Persistent)
    });
    w.pass(11 * SECOND);
}

fn delete_sender(w: &mut World) {
    w.alter(|qmgr| drop(qmgr.channels.remove(&channel_name("QM1.TO.QM2"))));
}

fn run(w: &mut World, from: &str, to: MoveTo, operation: u64) {
    assert_eq!(operate(w, request(from, to), operation, None), 1);
}

fn retry(w: &mut World) {
    run(w, "DLQ", MoveTo::Origin, 9);
}

fn refusal_of_retry(w: &mut World) -> ReasonCode {
    page(w, request("DLQ", MoveTo::Origin)).refused[0].1
}

fn export_to(from: &mut World, to: &mut World) {
    let message = Message::clone(&from.browse("DLQ")[0].message);
    let import = request::Import {
        queue: queue_name("DLQ"),
        messages: vec![(message, None)],
        who: "ann".into(),
    };
    ask(to, import);
}

#[track_caller]
fn assert_on_its_route(w: &mut World, case: &str) {
    assert_eq!((w.depth("XQ"), w.depth("QM2")), (1, 0), "{case}");
    let data = w.browse("XQ")[0].message.data();
    let (header, length) = TransmissionHeader::read(&data, w.now).unwrap();
    let names = [header.remote_queue, header.remote_queue_manager];
    assert_eq!(names, ["THERE", "QM2"], "{case}");
    assert_eq!(&data[length..], b"payment", "{case}");
}

type Act = fn(&mut World);

const RETRIES: [(&str, Act); 8] = [
    ("retry", retry),
    ("move", |w| {
        run(w, "DLQ", MoveTo::Queue(queue_name("BO")), 1);
        run(w, "BO", MoveTo::Origin, 2);
    }),
    ("undo", |w| {
        for (operation, to) in [(1, PURGE), (2, MoveTo::Origin)] {
            run(w, "DLQ", to, operation);
            assert_eq!(undo(w, operation), 1);
        }
        retry(w);
    }),
    ("import", |w| {
        let mut old = std::mem::replace(w, two_routes());
        export_to(&mut old, w);
        retry(w);
    }),
    ("edit", |w| {
        let edited = Edited {
            to: None,
            body: "payment".into(),
            properties: Properties::default(),
            undo: SECOND,
        };
        run(w, "DLQ", MoveTo::Edited(Box::new(edited)), 1);
    }),
    ("forward", |w| {
        let to = MoveTo::Forward {
            queue: queue_name("THERE"),
            queue_manager: Some(qmgr_name("QM2")),
            header: false,
        };
        run(w, "DLQ", to, 1);
    }),
    ("job", |w| {
        start_job(w, "DLQ", 1);
        wait(w, SECOND);
    }),
    ("rule", |w| {
        rule(w, "AGAIN", |rule| {
            rule.terms.action = DeadLetterAction::Retry;
            rule.terms.cycle_delay = SECOND;
        });
        wait(w, 2 * SECOND);
    }),
];

#[test]
fn regression_every_retry_uses_the_transmission_queue_on_which_the_message_failed() {
    let failures: [(&str, Act); 6] = [
        ("refused", refuse_persistent),
        ("refused under release 0.2.0", |w| {
            refuse_persistent(w);
            w.restart_from_release_0_2();
            assert_eq!(record(w, "DLQ").details, DeathDetails::default());
        }),
        ("sender deleted", |w| {
            refuse_persistent(w);
            delete_sender(w);
        }),
        ("fast", |w| {
            refuse(w, put_np("R", "payment"));
            delete_sender(w);
        }),
        ("expired", expire),
        ("backed out", |w| {
            w.alter_local("XQ", |q| q.backout_threshold = 1);
            w.put(put("R", "payment"));
            fail_once(w, "XQ", 1);
        }),
    ];
    for (failure, fail) in failures {
        for (way, retry) in RETRIES {
            let w = &mut two_routes();
            fail(w);
            assert_eq!(w.depth("DLQ"), 1, "{failure}");
            retry(w);
            assert_on_its_route(w, &format!("{failure}, {way}"));
        }
    }
}

#[test]
fn a_retry_takes_no_other_route_when_its_own_is_closed_or_gone() {
    let w = &mut two_routes();
    refuse_persistent(w);
    w.alter_local("XQ", |q| q.base.put = Enabled::No);
    assert_eq!(refusal_of_retry(w), ReasonCode::PUT_INHIBITED);

    let namesake = &mut World::new();
    namesake.alter(|qmgr| {
        qmgr.attributes.name = qmgr_name("QM2");
        qmgr.queues
            .insert(queue_name("THERE"), Queue::Local(local(60, "THERE")));
    });
    export_to(w, namesake);
    assert_eq!(refusal_of_retry(namesake), ReasonCode::UNKNOWN_REMOTE_Q_MGR);

    w.alter(|qmgr| drop(qmgr.queues.remove(&queue_name("XQ"))));
    assert_eq!(refusal_of_retry(w), ReasonCode::UNKNOWN_XMIT_Q);
}

#[test]
fn an_unrecorded_route_is_not_guessed_among_several() {
    let failures: [Act; 2] = [expire, |w| {
        refuse_persistent(w);
        delete_sender(w);
    }];
    for fail in failures {
        let w = &mut two_routes();
        fail(w);
        w.restart_from_release_0_2();
        assert_eq!(refusal_of_retry(w), ReasonCode::UNKNOWN_XMIT_Q);
        run(w, "DLQ", MoveTo::Queue(queue_name("R")), 1);
        assert_on_its_route(w, "named");

        assert_eq!(undo(w, 1), 1);
        w.alter(|qmgr| drop(qmgr.queues.remove(&queue_name("R"))));
        retry(w);
        assert_eq!(w.depth("QM2"), 1, "the only route");
    }
}

#[test]
fn a_retry_does_not_strand_a_cluster_publication_without_a_topic() {
    let name = crate::topics::PUBLICATIONS;
    let w = &mut World::new();
    w.alter(|qmgr| {
        qmgr.queues
            .insert(queue_name(name), Queue::Local(local(60, name)));
    });
    let mut dead = put("DLQ", "news");
    let (descriptor, reason) = (&mut dead.descriptor, ReasonCode::SYNCPOINT_LIMIT_REACHED);
    dead.header =
        DeadLetterHeader::wrap(descriptor, &dead.header, reason, name, "QM1", "IN", w.now);
    w.put(dead);
    assert_eq!(refusal_of_retry(w), ReasonCode::ALIAS_BASE_Q_TYPE_ERROR);
    assert_eq!(w.depth("DLQ"), 1);
}

/// Takes the dead letter that waits on the transmission queue `QM2` to a queue manager of this name, as a channel does.
fn carry_to(name: &str, from: &mut World) -> World {
    let mut to = two_routes();
    to.alter(|qmgr| {
        qmgr.attributes.name = qmgr_name(name);
        qmgr.queues.remove(&queue_name("R"));
        qmgr.queues
            .insert(queue_name("THERE"), Queue::Local(local(61, "THERE")));
    });
    let data = from.browse("QM2")[0].message.data();
    let (mut header, length) = TransmissionHeader::read(&data, from.now).unwrap();
    header.descriptor.add_hop();
    to.put(Put {
        descriptor: header.descriptor,
        body: data.slice(length..),
        ..put("DLQ", "")
    });
    to
}

/// Lets a message fail, and sends its dead letter towards `QM2`, by a forward or through a remote `DEADQ`.
fn sent_away(fail: Act, is_forwarded: bool) -> World {
    let mut world = two_routes();
    let w = &mut world;
    if is_forwarded {
        fail(w);
        // There it has no header, so the forward writes a new one.
        run(w, "DLQ", MoveTo::Queue(queue_name("BO")), 1);
        run(
            w,
            "BO",
            MoveTo::Forward {
                queue: queue_name("DLQ"),
                queue_manager: Some(qmgr_name("QM2")),
                header: true,
            },
            2,
        );
    } else {
        w.alter(|qmgr| {
            let mut central = remote(61, "CENTRAL");
            central.transmission_queue = None;
            qmgr.attributes.dead_letter_queue_name = Some(queue_name("CENTRAL"));
            qmgr.queues
                .insert(queue_name("CENTRAL"), Queue::Remote(central));
        });
        fail(w);
    }
    world
}

#[test]
fn regression_a_remote_dead_letter_queue_does_not_guess_the_route() {
    let failures: [Act; 2] = [refuse_persistent, |w| {
        w.alter_local("XQ", |q| q.backout_threshold = 1);
        w.put(put("R", "payment"));
        fail_once(w, "XQ", 1);
    }];
    for (fail, is_forwarded) in failures
        .into_iter()
        .flat_map(|fail| [(fail, false), (fail, true)])
    {
        let w = &mut sent_away(fail, is_forwarded);
        // Our own QM2 would keep the partner's payment, and QM3 would send it there.
        for name in ["QM2", "QM3"] {
            let central = &mut carry_to(name, w);
            assert_eq!(refusal_of_retry(central), ReasonCode::UNKNOWN_XMIT_Q);
            run(central, "DLQ", PURGE, 1);
            assert_eq!(undo(central, 1), 1);
            central.crash();
            assert_eq!(refusal_of_retry(central), ReasonCode::UNKNOWN_XMIT_Q);
            run(central, "DLQ", MoveTo::Queue(queue_name("THERE")), 2);
            assert_eq!(central.get_text("THERE"), "payment");
        }
    }
}

#[test]
fn a_remote_dead_letter_queue_retries_what_failed_on_an_ordinary_queue() {
    let fail: Act = |w| {
        w.alter_local("A", |q| {
            (q.backout_threshold, q.backout_requeue_name) = (1, None)
        });
        w.put(put("A", "payment"));
        fail_once(w, "A", 1);
    };
    for is_forwarded in [false, true] {
        let central = &mut carry_to("QM3", &mut sent_away(fail, is_forwarded));
        central.alter(|qmgr| {
            let mut back = local(62, "QM1");
            back.usage = Usage::Transmission;
            qmgr.queues.insert(queue_name("QM1"), Queue::Local(back));
        });
        retry(central);
        let data = central.browse("QM1")[0].message.data();
        let (header, length) = TransmissionHeader::read(&data, central.now).unwrap();
        assert_eq!(header.remote_queue, "A");
        assert_eq!(data.slice(length..), "payment");
    }
}

#[test]
fn regression_a_dead_letter_from_elsewhere_is_retried_only_if_marked_and_unambiguous() {
    for author in ["backout", "operator", "local queue"] {
        for (queue, queue_manager, is_refused) in [
            ("BO", "QM1", true),
            ("THERE", "QM2", true),
            ("OTHER", "QM2", author != "local queue"),
        ] {
            let w = &mut two_routes();
            let mut dead = put("DLQ", "payment");
            dead.descriptor.add_hop();
            let (descriptor, reason) = (&mut dead.descriptor, ReasonCode::Q_FULL);
            dead.header = DeadLetterHeader::wrap(
                descriptor,
                &dead.header,
                reason,
                queue,
                queue_manager,
                author,
                w.now,
            );
            w.put(dead);
            if is_refused {
                assert_eq!(refusal_of_retry(w), ReasonCode::UNKNOWN_XMIT_Q);
            } else {
                retry(w);
                assert_eq!(w.depth("QM2"), 1);
            }
        }
    }
}

#[test]
fn regression_a_retry_does_not_reach_a_member_that_took_the_origins_name_later() {
    // The members were created at 1 s.
    for (failed_at, reason, moved) in [
        (500, ReasonCode::Q_FULL, 0),
        (500, ReasonCode::UNKNOWN_REMOTE_Q_MGR, 1),
        (1_000, ReasonCode::Q_FULL, 1),
    ] {
        let mut bench = Bench::new();
        bench.define("QM1", ferrymq_objects::ObjectKind::LocalQueue, "DLQ", &[]);
        let mut dead = put("DLQ", "payment");
        dead.descriptor.add_hop();
        let (descriptor, at) = (&mut dead.descriptor, Timestamp::from_millis(failed_at));
        dead.header =
            DeadLetterHeader::wrap(descriptor, &dead.header, reason, "Q", "QM2", "IN", at);
        bench.w.put(dead);
        let retried = page(&mut bench.w, request("DLQ", MoveTo::Origin));
        assert_eq!((retried.matched, retried.moved), (1, moved));
    }
}
