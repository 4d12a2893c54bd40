//! The retry of a dead letter that was on its way to a topic publishes it.

use ferrymq_deadletter::DeadLetterAction;
use ferrymq_objects::{AttributeValue, AuthorityChecks, KeptKind, ObjectKind, RETAINED_QUEUE};
use ferrymq_types::{Properties, Property, PropertyValue};

use super::exact_undo::{control, job_order, operate, start_job, undo};
use super::moves::{page, request};
use super::service::{rule, wait};
use super::stored_fields::bind_as;
use super::*;
use crate::tests::cluster::{Bench, text, word};
use crate::topics::{PUBLICATIONS, TOPIC_PROPERTY};
use crate::{Context, Edited, JobControl, Limits, Move, MoveTo, Put, request};

const TOPIC: ObjectKind = ObjectKind::Kept(KeptKind::Topic);
const SUB: ObjectKind = ObjectKind::Kept(KeptKind::Subscription);
const ALIAS: &str = "NEWS";

/// The cluster topic `t` has the subscribers `ALL` and `LOCAL`, which takes nothing from other members. The receiver `IN` is bound.
fn bench(limits: Limits) -> Bench {
    let mut b = Bench::with_limits(limits);
    b.define(
        "QM1",
        TOPIC,
        "T",
        &[
            ("TOPICSTR", text("t")),
            ("CLUSTER", text("C")),
            ("USEDLQ", word("NO")),
        ],
    );
    b.define(
        "QM1",
        ObjectKind::AliasQueue,
        ALIAS,
        &[("TARGTYPE", word("TOPIC")), ("TARGET", text("T"))],
    );
    b.define(
        "QM1",
        ObjectKind::LocalQueue,
        "DLQ",
        &[("USAGE", word("DLQ"))],
    );
    b.define("QM1", ObjectKind::ReceiverChannel, "IN", &[]);
    for (name, scope) in [("ALL", "ALL"), ("LOCAL", "QMGR")] {
        b.define(
            "QM1",
            ObjectKind::LocalQueue,
            name,
            &[("MAXDEPTH", AttributeValue::Number(5))],
        );
        b.define(
            "QM1",
            SUB,
            name,
            &[
                ("TOPICSTR", text("t")),
                ("DEST", text(name)),
                ("SUBSCOPE", word(scope)),
            ],
        );
    }
    bind_as(&mut b.w, "");
    b
}

fn properties(topic: &str, retain: bool) -> Properties {
    let topic = (TOPIC_PROPERTY, PropertyValue::String(topic.into()));
    let retain = retain.then_some(("mqps.Retain", PropertyValue::Boolean(true)));
    let all = retain.into_iter().chain([topic]);
    Properties::new(
        all.map(|(name, value)| Property {
            name: name.into(),
            value,
        })
        .collect(),
    )
    .unwrap()
}

/// A message for the topic `t`, as a channel puts it.
fn arriving(w: &World, queue: &str, body: &str, retain: bool) -> Put {
    let mut message = put(queue, body);
    message.context = Context::SetAll;
    message.descriptor.put_time = w.now;
    message.descriptor.properties = properties("t", retain);
    message
}

fn dead(w: &World, name: &str, body: &str, retain: bool) -> Put {
    let mut dead = arriving(w, "DLQ", body, retain);
    let reason = ReasonCode::SYNCPOINT_LIMIT_REACHED;
    dead.header = DeadLetterHeader::wrap(
        &mut dead.descriptor,
        &dead.header,
        reason,
        name,
        "QM1",
        "IN",
        w.now,
    );
    dead
}

fn receive(w: &mut World, message: Put) {
    w.done_put(C2, message);
}

fn dead_letter(w: &mut World, name: &str, body: &str) {
    receive(w, dead(w, name, body, false));
}

fn run(w: &mut World, to: MoveTo) {
    assert_eq!(operate(w, request("DLQ", to), 1, None), 1);
}

/// Retries all, after a preview that must write no message and give the same result. Returns the number moved, and the refusals.
fn preview_and_retry(w: &mut World) -> (u64, Vec<ReasonCode>) {
    let (retry, before) = (request("DLQ", MoveTo::Origin), w.rows.clone());
    let preview = page(
        w,
        Move {
            dry_run: true,
            ..retry.clone()
        },
    );
    assert_eq!(
        (&w.rows.messages, &w.rows.queues),
        (&before.messages, &before.queues)
    );
    let done = page(w, retry);
    assert_eq!(
        (preview.moved, &preview.refused),
        (done.moved, &done.refused)
    );
    (
        done.moved,
        done.refused.into_iter().map(|(_, reason)| reason).collect(),
    )
}

type Retry = fn(&mut World, &str);

const RETRIES: [(&str, Retry); 6] = [
    ("retry", |w, _| assert_eq!(preview_and_retry(w).0, 1)),
    ("move", |w, name| run(w, MoveTo::Queue(queue_name(name)))),
    ("forward", |w, name| {
        let queue_manager = Some(w.qmgr.attributes.name.clone());
        run(
            w,
            MoveTo::Forward {
                queue: queue_name(name),
                queue_manager,
                header: false,
            },
        );
    }),
    ("edit", |w, _| {
        let edited = Edited {
            to: None,
            body: "news".into(),
            properties: properties("another", false),
            undo: Duration::ZERO,
        };
        run(w, MoveTo::Edited(Box::new(edited)));
    }),
    ("job", |w, _| {
        let job = start_job(w, "DLQ", 1);
        let progress = &w.rows.jobs[&job].progress;
        assert_eq!((progress.forwarded, progress.outstanding()), (1, 0));
    }),
    ("rule", |w, _| {
        rule(w, "AGAIN", |rule| {
            rule.terms.action = DeadLetterAction::Retry;
            rule.terms.cycle_delay = SECOND;
        });
        wait(w, 2 * SECOND);
    }),
];

#[test]
fn regression_every_retry_publishes_once_to_those_for_whom_the_message_was_meant() {
    let on_disk = Limits {
        cache_bytes_max: 0,
        non_persistent_bytes_max: 0,
        spill_window_bytes: 1 << 20,
        ..Limits::default()
    };
    let kinds = [Persistence::Persistent, Persistence::NonPersistent];
    for (limits, persistence) in kinds
        .into_iter()
        .flat_map(|kind| [(Limits::default(), kind), (on_disk, kind)])
    {
        // The other members have had their copies of a cluster publication.
        for (name, beyond) in [(ALIAS, 1), (PUBLICATIONS, 0)] {
            for (way, retry) in RETRIES {
                let (mut b, case) = (bench(limits), format!("{name}, {way}, {persistence:?}"));
                let w = &mut b.w;
                receive(
                    w,
                    Put {
                        persistence: Some(persistence),
                        ..dead(w, name, "news", false)
                    },
                );
                retry(w, name);
                assert_eq!(
                    (w.depth("DLQ"), w.depth("ALL"), w.depth("LOCAL")),
                    (0, 1, beyond),
                    "{case}"
                );
                let copy = w.get(get("ALL")).1.message;
                assert_eq!(copy.data(), "news", "{case}");
                assert_eq!(copy.descriptor.properties, properties("t", false), "{case}");
                assert_eq!(b.waiting(), [beyond; 3], "{case}");
            }
        }
    }
}

#[test]
fn inv_c5_a_crash_leaves_the_dead_letter_or_all_copies_with_one_body() {
    for (way, retry) in RETRIES {
        let w = &mut bench(Limits::default()).w;
        dead_letter(w, ALIAS, "news");
        let before = w.journal.len();
        retry(w, ALIAS);
        let (mut rows, mut counts) = (crate::tests::rows::Rows::default(), Vec::new());
        for set in &w.journal {
            rows.apply(set);
            counts.push((rows.messages.len(), rows.bodies.len()));
        }
        counts.drain(..before - 1);
        counts.dedup();
        assert_eq!(counts, [(1, 1), (5, 1)], "{way}");
        w.crash();
        assert_eq!([w.get_text("ALL"), w.get_text("LOCAL")], ["news"; 2]);
    }
}

#[test]
fn a_publication_is_logged_and_no_undo_takes_it_back() {
    let w = &mut bench(Limits::default()).w;
    dead_letter(w, PUBLICATIONS, "published");
    dead_letter(w, "ALL", "put");
    assert_eq!(operate(w, request("DLQ", MoveTo::Origin), 7, None), 2);
    let logged = w
        .rows
        .account
        .values()
        .find(|entry| entry.detail == "published")
        .unwrap();
    assert_eq!(
        (logged.operation, logged.to.as_deref()),
        (Some(7), Some(PUBLICATIONS))
    );
    assert_eq!(undo(w, 7), 1);
    assert_eq!(w.browse_texts("ALL"), ["published"]);

    dead_letter(w, PUBLICATIONS, "by a job");
    let job = start_job(w, "DLQ", 2);
    w.crash();
    control(w, job, JobControl::Undo);
    assert_eq!(w.browse_texts("ALL"), ["published", "by a job"]);
}

#[test]
fn a_publication_that_cannot_reach_its_subscribers_stays_as_the_preview_says() {
    let mut b = bench(Limits::default());
    (0..6).for_each(|_| dead_letter(&mut b.w, PUBLICATIONS, "news"));
    let mut order = job_order("DLQ", None, 1);
    order.canary = vec![1];
    b.w.answer(C1, request::PlanJob(Box::new(order), None))
        .1
        .unwrap();
    control(&mut b.w, 1, JobControl::Start);
    assert_eq!(
        b.w.rows.jobs[&1].progress.reason,
        ReasonCode::OPTION_NOT_VALID_FOR_TYPE
    );

    assert_eq!(
        preview_and_retry(&mut b.w),
        (5, vec![ReasonCode::PUBLICATION_FAILURE])
    );
    b.define(
        "QM1",
        TOPIC,
        "T",
        &[("TOPICSTR", text("t")), ("USEDLQ", word("YES"))],
    );
    b.w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = Some(queue_name("DLQ")));
    assert_eq!(
        preview_and_retry(&mut b.w).1,
        [ReasonCode::PUBLICATION_FAILURE]
    );
    b.delete("QM1", SUB, "ALL");
    assert_eq!(preview_and_retry(&mut b.w).1, [ReasonCode::NO_SUBS_MATCHED]);
    b.define(
        "QM1",
        TOPIC,
        "T",
        &[("TOPICSTR", text("t")), ("PUB", word("DISABLED"))],
    );
    assert_eq!(preview_and_retry(&mut b.w).1, [ReasonCode::PUT_INHIBITED]);
    assert_eq!(b.w.depth("DLQ"), 1);
}

#[test]
fn a_page_ends_before_its_publications_exceed_a_write_set() {
    let w = &mut bench(Limits {
        write_set_bytes_max: 50_000,
        ..Limits::default()
    })
    .w;
    let bodies = ["1", "2", "3", "4", "5"].map(|digit| digit.repeat(10_000));
    for body in &bodies {
        dead_letter(w, PUBLICATIONS, body);
    }
    let mut retry = request("DLQ", MoveTo::Origin);
    for (moved, end) in [(2, false), (2, false), (1, true)] {
        let done = page(w, retry.clone());
        assert_eq!((done.matched, done.moved, done.end), (moved, moved, end));
        retry.after = done.next;
    }
    assert_eq!(w.browse_texts("ALL"), bodies);
}

#[test]
fn a_retry_retains_unless_a_newer_publication_is_retained() {
    let w = &mut bench(Limits::default()).w;
    for body in ["first", "second"] {
        receive(w, dead(w, PUBLICATIONS, body, true));
    }
    assert_eq!(preview_and_retry(w).0, 2);
    assert_eq!(w.browse_texts(RETAINED_QUEUE), ["second"]);
    receive(w, dead(w, PUBLICATIONS, "late", true));
    w.pass(SECOND);
    receive(w, arriving(w, PUBLICATIONS, "newest", true));
    w.crash();
    assert_eq!(preview_and_retry(w).0, 1);
    assert_eq!(w.browse_texts(RETAINED_QUEUE), ["newest"]);
    assert_eq!(w.browse_texts("ALL"), ["first", "second", "newest", "late"]);
}

#[test]
fn the_copies_keep_a_delivery_delay() {
    for crashes in [false, true] {
        let w = &mut bench(Limits::default()).w;
        let mut scheduled = dead(w, ALIAS, "news", false);
        scheduled.options.deliver_at = w.until(SECOND);
        receive(w, scheduled);
        run(w, MoveTo::Origin);
        if crashes {
            w.crash();
        }
        assert!(w.is_empty("ALL"));
        wait(w, SECOND);
        assert_eq!(w.get_text("ALL"), "news");
    }
}

#[test]
fn with_authority_records_a_retry_publishes_only_for_an_authorised_putter() {
    let w = &mut bench(Limits::default()).w;
    for (user, body) in [("", "administrator"), ("partner", "partner")] {
        let mut message = dead(w, ALIAS, body, false);
        ferrymq_authority::Putter::from_name(user).record_in(&mut message.descriptor.properties);
        receive(w, message);
    }
    w.put(dead(w, ALIAS, "application", false));
    w.alter(|qmgr| qmgr.attributes.authority_checks = AuthorityChecks::Enabled);
    assert_eq!(
        preview_and_retry(w),
        (1, vec![ReasonCode::NOT_AUTHORIZED; 2])
    );
    assert_eq!(w.browse_texts("ALL"), ["administrator"]);
    assert_eq!(
        page(w, request("DLQ", MoveTo::Queue(queue_name(ALIAS)))).moved,
        2
    );
}

#[test]
fn u19_retried_publications_take_only_the_room_that_puts_have_left() {
    let w = &mut bench(Limits::default()).w;
    let body = "x".repeat(10_000);
    (0..2).for_each(|_| dead_letter(w, PUBLICATIONS, &body));
    w.engine.set_retry_room(15_000);
    let done = page(w, request("DLQ", MoveTo::Origin));
    assert_eq!(done.moved, 1);
    assert_eq!(done.refused[0].1, ReasonCode::STORAGE_MEDIUM_FULL);

    start_job(w, "DLQ", 1);
    assert_eq!(w.browse_texts("ALL").len(), 1);
    w.engine.set_retry_room(15_000);
    wait(w, 2 * SECOND);
    assert_eq!(w.browse_texts("ALL").len(), 2, "the job has waited");
}

#[test]
fn regression_a_retry_that_publishes_waits_for_room_for_its_arrival_reports() {
    let mut b = bench(Limits::default());
    let room = [("MAXDEPTH", AttributeValue::Number(2))];
    b.define("QM1", ObjectKind::LocalQueue, "REPLY", &room);
    let w = &mut b.w;
    for body in ["a", "b"] {
        let mut message = dead(w, ALIAS, body, false);
        // MQRO_COA
        message.descriptor.report = ReportOptions::from_bits(0x100);
        message.descriptor.reply_to_queue = "REPLY".into();
        receive(w, message);
    }
    assert_eq!(page(w, request("DLQ", MoveTo::Origin)).moved, 1);
    assert_eq!(w.depth("REPLY"), 2);
    assert_eq!(preview_and_retry(w), (0, vec![ReasonCode::Q_FULL]));
}
