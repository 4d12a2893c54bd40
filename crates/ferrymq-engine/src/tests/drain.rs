//! A suspended member hands over its messages, except those for which its connections stay.

use std::time::Duration;

use ferrymq_objects::{Action, AttributeValue, ObjectKind};
use ferrymq_types::{MessageDescriptor, Priority};

use super::cluster::{Bench, text};
use super::handles::{self, EXCLUSIVE};
use super::harness::{C1, C2, correlation, get, put, queue_name, unit};
use super::redistribution::{
    arrive, bench, bench_with_group, offer, open, open_selecting, pass, presence, select,
};
use super::uniform_flow::{PREFETCH, announce, consume, idle};
use crate::limits::{
    BACKLOG_STALL, LEAVE_WAIT, POLLING_PERIOD, PRESENCE_INTERVAL, REPLY_WAIT, SUSPENDED_ROOM,
};
use crate::{
    ConnectionId, ConsumerFilter, Get, Input, Offer, Readiness, Reply, Settlement, Source, request,
};

const SECOND: Duration = Duration::from_secs(1);

pub(super) fn suspend(bench: &mut Bench, member: &str) {
    let attributes = [("SUSPEND", AttributeValue::List(vec!["C".into()]))]
        .into_iter()
        .collect();
    bench.apply(member, Action::AlterQueueManager { attributes });
    pass(bench, SECOND);
}

fn connect(bench: &mut Bench) {
    bench.w.input(Input::Connected {
        connection: C1,
        application: "shop".into(),
    });
}

fn request(bench: &mut Bench, reply_to: &str, expiry: Option<Duration>) {
    connect(bench);
    bench.define("QM1", ObjectKind::LocalQueue, "WORK", &[]);
    let mut request = put("WORK", "?");
    let (queue, member) = reply_to.split_once('@').unwrap_or((reply_to, ""));
    request.descriptor.reply_to_queue = queue.into();
    request.descriptor.reply_to_queue_manager = member.into();
    request.descriptor.expires_at = expiry.and_then(|it| bench.w.until(it));
    bench.w.put(request);
}

fn read(bench: &mut Bench) {
    let get = open(bench);
    bench.w.ask(C2, get);
}

fn attracts(bench: &mut Bench) -> bool {
    pass(bench, SECOND);
    presence(bench).offers.contains_key(&queue_name("U"))
}

#[test]
fn regression_a_reply_queue_is_served_until_its_requests_expire() {
    for order in ["qrs", "qsr", "rqs", "rsq", "sqr", "srq"] {
        for (reply_to, expiry) in [
            ("U", None),
            ("ALIAS", Some(2 * BACKLOG_STALL)),
            ("REMOTE", Some(2 * REPLY_WAIT)),
        ] {
            let mut bench = bench();
            bench.define(
                "QM1",
                ObjectKind::AliasQueue,
                "ALIAS",
                &[("TARGET", text("U"))],
            );
            bench.define(
                "QM1",
                ObjectKind::RemoteQueue,
                "REMOTE",
                &[("RNAME", text("U"))],
            );
            select(&mut bench, &[], 100);
            for step in order.chars() {
                match step {
                    'q' => request(&mut bench, reply_to, expiry),
                    'r' => read(&mut bench),
                    _ => suspend(&mut bench, "QM1"),
                }
            }
            // A get that does not wait attracts only if the member was suspended by then.
            assert_eq!(
                attracts(&mut bench),
                order.find('s') < order.find('r'),
                "{order} {reply_to}"
            );
            read(&mut bench);
            assert!(attracts(&mut bench), "{order} {reply_to}");
            bench.w.put(put("U", "!"));
            bench
                .w
                .pass(expiry.unwrap_or(REPLY_WAIT).saturating_sub(4 * SECOND));
            assert_eq!(bench.waiting(), [0, 0, 0], "{order} {reply_to}");
            pass(&mut bench, 2 * SECOND + PRESENCE_INTERVAL);
            assert_eq!(bench.waiting(), [1, 0, 0], "{order} {reply_to}");
            bench.w.refusal(C1, get("U"));
            assert_eq!(
                announced(&mut bench),
                Some(Rank::Standby(Readiness::Waiting)),
                "{order} {reply_to}"
            );
        }
    }
}

#[test]
fn other_messages_leave() {
    for reply_to in ["", "WORK", "U@QM2"] {
        let mut bench = bench();
        request(&mut bench, reply_to, None);
        let mut failed = put("MISSING", "?");
        failed.descriptor.reply_to_queue = "U".into();
        bench.w.put_refused(failed);
        read(&mut bench);
        suspend(&mut bench, "QM1");
        bench.w.put(put("U", "x"));
        select(&mut bench, &[], 100);
        assert!(!attracts(&mut bench), "{reply_to}");
        assert_eq!(bench.waiting(), [1, 0, 0], "{reply_to}");
    }
}

#[test]
fn regression_a_get_by_id_attracts_and_keeps_only_its_message() {
    let mut bench = bench();
    suspend(&mut bench, "QM1");
    offer(&mut bench, "QM2", "U", Readiness::Waiting);
    let mut by_id = get("U");
    by_id.matching.correlation_id = Some(correlation(1));
    bench.w.get_refused(by_id);
    assert!(attracts(&mut bench));
    for (id, body) in [(2, "other"), (1, "reply")] {
        let mut message = put("U", body);
        message.descriptor.correlation_id = correlation(id);
        bench.w.put(message);
    }
    assert_eq!(bench.waiting(), [1, 0, 0]);
    assert_eq!(bench.w.get_text("U"), "reply");
}

#[test]
fn regression_a_suspended_member_is_sent_only_what_it_claims() {
    for is_suspended_too in [false, true] {
        let mut bench = bench();
        suspend(&mut bench, "QM2");
        if is_suspended_too {
            suspend(&mut bench, "QM1");
        }
        for encoding in [1, 2] {
            let mut message = put("U", "x");
            message.descriptor.encoding = encoding;
            bench.w.put(message);
        }
        select(&mut bench, &[2], 100);
        assert_eq!((bench.waiting(), bench.w.depth("U")), ([1, 0, 0], 1));
    }
}

#[test]
fn regression_a_queue_stays_for_a_late_get_until_its_connection_ends() {
    let request: fn(&mut Bench) = |bench| request(bench, "U", None);
    let begin_group = |bench: &mut Bench| drop(bench.w.get_text("U"));
    let read_exclusively = |bench: &mut Bench| {
        let Ok(Reply::Opened(opened)) = bench.w.answer(C1, handles::open("U", EXCLUSIVE)).1 else {
            panic!("not opened");
        };
        for _whole_group in 0..2 {
            bench.w.get(Get::of(Source::Handle(opened.handle)));
        }
    };
    for (tie, depth) in [(request, 3), (begin_group, 2), (read_exclusively, 1)] {
        let mut bench = bench_with_group();
        connect(&mut bench);
        tie(&mut bench);
        bench.w.put(put("U", "x"));
        suspend(&mut bench, "QM1");
        select(&mut bench, &[], 100);
        pass(&mut bench, 5 * SECOND);
        assert_eq!(bench.w.depth("U"), depth);
        bench.w.disconnect(C1);
        pass(&mut bench, SECOND);
        assert_eq!(bench.waiting(), [depth, 0, 0]);
    }
}

#[test]
fn regression_the_drain_goes_on_only_after_the_last_of_interleaved_groups() {
    let mut bench = bench();
    connect(&mut bench);
    for (number, flags) in [
        (1, MessageDescriptor::FLAG_MSG_IN_GROUP),
        (2, MessageDescriptor::FLAG_LAST_MSG_IN_GROUP),
    ] {
        for group in [1, 2] {
            let mut part = put("U", "x");
            part.descriptor.group_id = correlation(group);
            part.descriptor.message_sequence_number = number;
            part.descriptor.message_flags = flags;
            bench.w.put(part);
        }
    }
    bench.w.put(put("U", "x"));
    suspend(&mut bench, "QM1");
    for moved in [0, 0, 0, 1] {
        bench.w.get_text("U");
        select(&mut bench, &[], 100);
        pass(&mut bench, SECOND);
        assert_eq!(bench.waiting(), [moved, 0, 0]);
    }
}

#[test]
fn regression_a_kept_queue_is_shared_with_idle_consumers() {
    let mut bench = bench();
    request(&mut bench, "U", None);
    read(&mut bench);
    suspend(&mut bench, "QM1");
    idle(&mut bench, "QM2", None, Readiness::Waiting);
    for _ in 0..10 {
        bench.w.put(put("U", "x"));
    }
    pass(&mut bench, SECOND);
    assert_eq!(bench.waiting(), [5, 0, 0]);
}

#[test]
fn regression_a_selector_attracts_messages_at_once_only_if_it_asks_for_an_id() {
    for (selector, is_served) in [("JMSCorrelationID = 'a'", true), ("colour = 'red'", false)] {
        let mut bench = bench();
        suspend(&mut bench, "QM1");
        let selector = Some(std::sync::Arc::new(selector.parse().unwrap()));
        bench.w.get_refused(Get {
            selector,
            ..get("U")
        });
        assert_eq!(announced(&mut bench).is_some(), is_served);
    }
}

#[test]
fn regression_a_hand_over_does_not_wait_for_the_reader_of_a_kept_queue() {
    let (mut bench, hand_over) = (bench(), ConnectionId(77));
    request(&mut bench, "U", None);
    read(&mut bench);
    suspend(&mut bench, "QM1");
    bench.w.put(put("U", "x"));
    select(&mut bench, &[], 100);
    pass(&mut bench, SECOND);
    assert!(!presence(&mut bench).draining.contains(&queue_name("U")));
    assert_eq!(bench.waiting(), [0, 0, 0]);
    bench.w.done(hand_over, request::DrainAll);
    pass(&mut bench, SECOND);
    assert_eq!(bench.waiting(), [1, 0, 0]);
    read(&mut bench);
    assert_eq!(
        announced(&mut bench),
        Some(Rank::Usual(Readiness::Waiting)),
        "the reply returns"
    );
    bench.w.disconnect(hand_over);
    bench.w.put(put("U", "x"));
    assert_eq!(
        bench.w.depth("U"),
        1,
        "a failed hand-over has no lasting effect"
    );
}

#[derive(Debug, PartialEq)]
enum Rank {
    Usual(Readiness),
    Standby(Readiness),
}

/// The rank of the consumer of `U`, a moment later.
fn announced(bench: &mut Bench) -> Option<Rank> {
    pass(bench, SECOND / 5);
    let presence = presence(bench);
    let offer = presence.offers.get(&queue_name("U"))?;
    assert_eq!(offer.room, SUSPENDED_ROOM);
    let (filter, readiness) = offer.consumers.first_key_value()?;
    Some(if offer.standby.contains(filter) {
        Rank::Standby(*readiness)
    } else {
        Rank::Usual(*readiness)
    })
}

#[test]
fn regression_a_waiting_get_attracts_messages_unless_its_connection_is_leaving() {
    for case in 0..8 {
        let [is_early, has_handle, hands_over] = [1, 2, 4].map(|bit| case & bit != 0);
        let mut bench = bench();
        let mut waiting = if has_handle {
            open(&mut bench)
        } else {
            get("U")
        };
        waiting.wait_until = bench.w.until(REPLY_WAIT);
        if !is_early {
            suspend(&mut bench, "QM1");
        }
        let id = bench.w.ask(C2, waiting);
        if is_early {
            pass(&mut bench, LEAVE_WAIT);
            suspend(&mut bench, "QM1");
        }
        if hands_over {
            bench.w.done(C1, request::DrainAll);
        }
        select(&mut bench, &[], 100);
        for _ in 0..2 {
            assert_eq!(announced(&mut bench), None, "{case}");
            pass(&mut bench, LEAVE_WAIT);
            assert_eq!(
                announced(&mut bench),
                Some(Rank::Standby(Readiness::Waiting)),
                "{case}"
            );
            bench.w.done(C2, request::Leaving);
        }
        pass(&mut bench, LEAVE_WAIT);
        arrive(&mut bench, put("U", "x"));
        assert!(bench.w.got(id).is_some(), "{case}");
        assert_eq!(announced(&mut bench), None, "{case}");
    }
}

#[test]
fn regression_a_slow_poller_keeps_its_messages_for_as_long_as_it_gets_them() {
    let mut bench = bench();
    suspend(&mut bench, "QM1");
    select(&mut bench, &[], 100);
    bench.w.refusal(C1, get("U"));
    pass(&mut bench, LEAVE_WAIT);
    assert_eq!(
        announced(&mut bench),
        Some(Rank::Standby(Readiness::Polling))
    );
    (0..4).for_each(|_| arrive(&mut bench, put("U", "attracted")));
    assert_eq!(announced(&mut bench), None);
    for _ in 0..3 {
        bench.w.get_text("U");
        pass(&mut bench, BACKLOG_STALL.saturating_sub(SECOND));
    }
    assert_eq!(bench.waiting(), [0, 0, 0]);
    pass(&mut bench, 2 * SECOND);
    assert_eq!(bench.waiting(), [1, 0, 0]);
}

#[test]
fn a_waiting_consumer_keeps_no_delayed_message_and_none_goes_to_a_suspended_member() {
    let mut bench = bench();
    suspend(&mut bench, "QM1");
    suspend(&mut bench, "QM3");
    consume(&mut bench, None);
    offer(&mut bench, "QM3", "U", Readiness::Waiting);
    let mut delayed = put("U", "x");
    delayed.options.deliver_at = bench.w.until(REPLY_WAIT);
    bench.w.put(delayed);
    select(&mut bench, &[], 100);
    pass(&mut bench, SECOND);
    assert_eq!(bench.waiting(), [1, 0, 0]);
}

/// If it left meanwhile, the next job would miss it on its way to a third member.
#[test]
fn regression_a_message_that_has_just_missed_a_job_waits_for_the_next_one_on_another_member() {
    let mut bench = bench();
    suspend(&mut bench, "QM1");
    select(&mut bench, &[], 100);
    abandon_get(&mut bench);
    arrive(&mut bench, put("U", "late"));
    pass(&mut bench, POLLING_PERIOD + SECOND);
    assert_eq!(bench.waiting(), [0, 0, 0]);
    offer(&mut bench, "QM3", "U", Readiness::Waiting);
    assert_eq!(bench.waiting(), [0, 1, 0]);
}

#[test]
fn regression_replies_that_arrive_right_after_a_get_stay_for_the_next_one() {
    let mut bench = bench();
    connect(&mut bench);
    suspend(&mut bench, "QM1");
    select(&mut bench, &[], 100);
    let (mut waiting, mut reply) = (get("U"), put("U", "reply"));
    (waiting.wait_until, waiting.matching.correlation_id) =
        (bench.w.until(SECOND), Some(correlation(1)));
    reply.descriptor.correlation_id = correlation(1);
    bench.w.ask(C1, waiting);
    (0..2).for_each(|_| arrive(&mut bench, reply.clone()));
    pass(&mut bench, SECOND);
    assert_eq!(bench.w.browse_texts("U"), ["reply"]);
}

/// A client that ends the wait itself makes no inquiry.
#[test]
fn regression_a_consumer_that_comes_after_the_suspension_attracts_at_once() {
    let mut bench = bench();
    suspend(&mut bench, "QM1");
    pass(&mut bench, LEAVE_WAIT);
    consume(&mut bench, PREFETCH);
    assert_eq!(
        announced(&mut bench),
        Some(Rank::Standby(Readiness::Waiting))
    );
}

/// A job disconnects before its get is answered. Returns whether it attracts messages afterwards.
fn abandon_get(bench: &mut Bench) -> bool {
    let waiting = Get {
        wait_until: bench.w.until(REPLY_WAIT),
        ..open(bench)
    };
    bench.w.ask(C2, waiting);
    bench.w.disconnect(C2);
    announced(bench).is_some()
}

#[test]
fn regression_every_run_of_a_job_that_abandons_its_get_attracts_messages() {
    let mut bench = bench();
    suspend(&mut bench, "QM1");
    for pause in [REPLY_WAIT, 2 * POLLING_PERIOD, SECOND] {
        pass(&mut bench, pause);
        assert!(abandon_get(&mut bench), "{pause:?}");
    }
}

/// QM2 has an idle standby consumer, and room for three messages.
fn stand_by(bench: &mut Bench, filter: ConsumerFilter) {
    let offer = Offer {
        room: 3,
        grant: 1,
        consumers: [(filter.clone(), Readiness::Waiting)].into(),
        standby: [filter.clone()].into(),
        idle: [(filter, (Readiness::Waiting, 1))].into(),
        inquiry: None,
    };
    announce(bench, "QM2", |it| {
        it.offers = [(queue_name("U"), offer)].into()
    });
}

#[test]
fn regression_neither_urgent_puts_nor_slow_polls_hide_a_stall() {
    for stays in [true, false] {
        let mut bench = bench();
        suspend(&mut bench, "QM2");
        read(&mut bench);
        let (visits, pause) = if stays {
            (4, BACKLOG_STALL / 3)
        } else {
            (2, 6 * BACKLOG_STALL)
        };
        for priority in 0..visits {
            assert_eq!(bench.waiting(), [0, 0, 0], "{stays}");
            pass(&mut bench, pause.saturating_sub(SECOND));
            let mut message = put("U", "x");
            message.priority = Some(Priority::new(priority).unwrap());
            bench.w.put(message);
            stand_by(&mut bench, ConsumerFilter::default());
            pass(&mut bench, SECOND);
            if !stays {
                announce(&mut bench, "QM2", |_| {});
            }
        }
        let half = u64::from(visits / 2);
        assert_eq!(bench.waiting(), [half, 0, 0], "{stays}");
    }
}

#[test]
fn a_suspended_member_gets_a_share_only_of_an_old_backlog() {
    let mut bench = bench();
    suspend(&mut bench, "QM2");
    let slow = open(&mut bench);
    stand_by(&mut bench, ConsumerFilter::default());
    for _ in 0..20 {
        bench.w.put(put("U", "x"));
    }
    for _ in 1..BACKLOG_STALL.as_secs() {
        bench.w.ask(C2, slow.clone());
        pass(&mut bench, SECOND);
    }
    assert_eq!(bench.waiting(), [0, 0, 0]);
    pass(&mut bench, 2 * SECOND);
    assert_eq!(bench.waiting(), [3, 0, 0]);
}

#[test]
fn regression_a_handle_that_selects_an_id_keeps_its_reply_between_gets() {
    let mut bench = bench();
    let selector = format!("JMSCorrelationID = 'ID:{}'", "01".repeat(24));
    open_selecting(&mut bench, std::sync::Arc::new(selector.parse().unwrap()));
    suspend(&mut bench, "QM1");
    select(&mut bench, &[], 100);
    for (id, body) in [(2, "other"), (1, "reply")] {
        let mut message = put("U", body);
        message.descriptor.correlation_id = correlation(id);
        bench.w.put(message);
    }
    assert_eq!(bench.w.browse_texts("U"), ["reply"]);
}

#[test]
fn regression_an_idle_handle_yields_its_attracted_message() {
    let mut bench = bench();
    suspend(&mut bench, "QM1");
    read(&mut bench);
    arrive(&mut bench, put("U", "x"));
    offer(&mut bench, "QM2", "U", Readiness::Polling);
    pass(&mut bench, BACKLOG_STALL.saturating_sub(SECOND));
    assert_eq!(bench.waiting(), [0, 0, 0]);
    pass(&mut bench, 2 * SECOND);
    assert_eq!(bench.waiting(), [1, 0, 0]);
}

#[test]
fn regression_a_waiting_handle_counts_once_and_has_its_claim_again_after_a_resume() {
    let mut bench = bench();
    let waiting = Get {
        wait_until: bench.w.until(REPLY_WAIT),
        ..open(&mut bench)
    };
    bench.w.ask(C2, waiting);
    suspend(&mut bench, "QM1");
    let attributes = [("RESUME", AttributeValue::List(vec!["C".into()]))]
        .into_iter()
        .collect();
    bench.apply("QM1", Action::AlterQueueManager { attributes });
    pass(&mut bench, 5 * SECOND);
    let offer = &presence(&mut bench).offers[&queue_name("U")];
    assert!(offer.consumers.values().eq([&Readiness::Waiting]));
    assert!(offer.standby.is_empty());
    assert!(offer.idle.values().eq([&(Readiness::Waiting, 1)]));
}

#[test]
fn regression_a_consumer_with_prefetched_messages_attracts_more_only_when_it_stalls() {
    let mut bench = bench();
    let get = consume(&mut bench, PREFETCH);
    suspend(&mut bench, "QM1");
    pass(&mut bench, LEAVE_WAIT);
    for _ in 0..SUSPENDED_ROOM {
        assert_eq!(
            announced(&mut bench),
            Some(Rank::Standby(Readiness::Waiting))
        );
        bench.w.put(put("U", "x"));
        bench.w.ask(C2, get.clone());
    }
    assert_eq!(announced(&mut bench), None);
    pass(&mut bench, BACKLOG_STALL);
    assert_eq!(
        announced(&mut bench),
        Some(Rank::Standby(Readiness::Waiting))
    );
}

#[test]
fn regression_a_consumer_that_acknowledges_large_batches_attracts_the_next_one() {
    let mut bench = bench();
    bench.w.begin(C1, unit(1));
    let mut held = Vec::from_iter((0..50).map(|_| {
        bench.w.put(put("U", "x"));
        bench.w.get_in("U", unit(1)).1.sequence
    }));
    let waiting = Get {
        wait_until: bench.w.until(REPLY_WAIT),
        many: PREFETCH,
        syncpoint: Some(unit(1)),
        ..get("U")
    };
    bench.w.ask(C1, waiting);
    suspend(&mut bench, "QM1");
    pass(&mut bench, LEAVE_WAIT);
    for (count, expected) in [
        (1, None),
        (30, Some(Rank::Standby(Readiness::Waiting))),
        (1, None),
    ] {
        let settle = request::Settle {
            of: unit(1),
            messages: held.drain(..count).collect(),
            settlement: Settlement::Commit(None),
            cause: None,
        };
        bench.w.done(C1, settle);
        assert_eq!(announced(&mut bench), expected, "{count}");
    }
}
