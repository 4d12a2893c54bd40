//! A get asks the members with a backlog before it ends without a message. The simulator tests both sides together.

use std::time::Duration;

use ferrymq_objects::ObjectKind;

use super::cluster::Bench;
use super::drain::suspend;
use super::forwarding::deliver;
use super::harness::{C1, C2, correlation, get, put, qmgr_name, queue_name};
use super::redistribution::{arrive, bench, by_encoding, open, open_selecting, pass, presence};
use super::uniform_flow::{PREFETCH, announce, consume};
use crate::limits::{
    BACKLOG_QUEUES_MAX, HELD_GETS_MAX, INQUIRY_WAIT, PAUSED_SEARCH_WAIT, POLLING_PERIOD,
    PRESENCE_DELAY, PRESENCE_INTERVAL, SHORT_HOLD, SILENT_MEMBER_PAUSE,
};
use crate::{Backlogs, ConsumerFilter, Get, Input, MatchIds, Offer, Readiness, RequestId, request};

const MOMENT: Duration = PRESENCE_INTERVAL.saturating_mul(3);

/// `member` lists `queue`, and has answered this inquiry.
fn backlog(bench: &mut Bench, member: &str, queue: &str, answer: Option<u64>) {
    let answer = answer.map(|it| ((queue_name(queue), qmgr_name("QM1")), it));
    let backlogs = Backlogs {
        queues: [queue_name(queue)].into(),
        is_truncated: false,
        answers: answer.into_iter().collect(),
    };
    announce(bench, member, |it| it.backlogs = backlogs);
}

fn with_backlog() -> Bench {
    let mut bench = bench();
    backlog(&mut bench, "QM2", "U", None);
    bench
}

/// Makes a get, and returns its inquiry.
fn inquire(bench: &mut Bench, get: Get) -> (RequestId, u64) {
    let id = bench.w.ask(C2, get);
    bench.w.pass(PRESENCE_DELAY);
    bench.w.pass(PRESENCE_DELAY);
    let offer = &presence(bench).offers[&queue_name("U")];
    assert!(offer.consumers.values().any(|it| *it == Readiness::Waiting));
    (id, offer.inquiry.expect("an inquiry"))
}

fn is_held(bench: &mut Bench, id: RequestId) -> bool {
    pass(bench, MOMENT);
    !bench.w.replies.contains_key(&id)
}

#[test]
fn regression_every_kind_of_get_is_held_until_its_message_arrives() {
    for case in 0..32 {
        let [is_suspended, has_handle, selects, by_id, waits] =
            [1, 2, 4, 8, 16].map(|bit| case & bit != 0);
        let mut bench = bench();
        if is_suspended {
            suspend(&mut bench, "QM1");
        }
        let mut request = match (has_handle, selects) {
            (true, true) => open_selecting(&mut bench, by_encoding(2)),
            (true, false) => open(&mut bench),
            (false, _) => Get {
                selector: selects.then(|| by_encoding(2)),
                ..get("U")
            },
        };
        backlog(&mut bench, "QM2", "U", None);
        request.matching.correlation_id = by_id.then(|| correlation(1));
        request.wait_until = bench.w.until(PRESENCE_DELAY).filter(|_| waits);
        let (id, _) = inquire(&mut bench, request);
        assert!(is_held(&mut bench, id), "{case}");
        let mut message = put("U", "x");
        (
            message.descriptor.encoding,
            message.descriptor.correlation_id,
        ) = (2, correlation(1));
        arrive(&mut bench, message);
        assert!(bench.w.got(id).is_some(), "{case}");
        pass(&mut bench, MOMENT);
        assert!(
            presence(&mut bench)
                .offers
                .values()
                .all(|it| it.inquiry.is_none()),
            "{case}"
        );
    }
}

#[test]
fn a_get_ends_when_each_member_has_answered_it_or_is_down() {
    let mut bench = with_backlog();
    backlog(&mut bench, "QM3", "U", None);
    let (first, early) = inquire(&mut bench, get("U"));
    let (second, late) = inquire(&mut bench, get("U"));
    backlog(&mut bench, "QM2", "U", Some(late));
    assert!(is_held(&mut bench, first));
    backlog(&mut bench, "QM3", "U", Some(early));
    assert!(!is_held(&mut bench, first) && is_held(&mut bench, second));
    bench
        .w
        .done(C1, request::SetPresence(qmgr_name("QM3"), None));
    assert!(!is_held(&mut bench, second));

    assert!(bench.w.is_empty("U"), "it is announced as a poller");
    pass(&mut bench, POLLING_PERIOD);
    let (third, _) = inquire(&mut bench, get("U"));
    assert!(is_held(&mut bench, third));
}

#[test]
fn a_get_is_not_held_if_no_message_can_come() {
    let causes: [fn(&mut Bench); 5] = [
        |bench| backlog(bench, "QM2", "OTHER", None),
        // Release 0.2.0 lists nothing.
        |bench| announce(bench, "QM2", |_| {}),
        |bench| {
            bench.w.input(Input::SpaceChanged {
                puts_allowed: false,
            });
        },
        |bench| {
            suspend(bench, "QM1");
            bench.w.done(C2, request::Leaving);
        },
        |bench| {
            for _ in 0..HELD_GETS_MAX {
                bench.w.ask(C1, get("U"));
            }
        },
    ];
    for cause in causes {
        let mut bench = with_backlog();
        cause(&mut bench);
        assert!(bench.w.is_empty("U"));
    }
}

#[test]
fn a_consumer_with_unacknowledged_messages_is_held_unless_it_has_its_reply() {
    for by_id in [false, true] {
        let mut bench = with_backlog();
        let mut next = consume(&mut bench, PREFETCH);
        bench.w.put(put("U", "x"));
        (next.wait_until, next.matching.correlation_id) = (None, by_id.then(|| correlation(1)));
        let id = bench.w.ask(C2, next);
        assert_eq!(is_held(&mut bench, id), !by_id);
    }
}

#[test]
fn a_silent_member_delays_one_get_and_no_long_wait() {
    let mut bench = with_backlog();
    for wait_until in [bench.w.until(INQUIRY_WAIT), None] {
        let id = bench.w.ask(
            C2,
            Get {
                wait_until,
                ..get("U")
            },
        );
        pass(&mut bench, INQUIRY_WAIT.saturating_sub(2 * MOMENT));
        assert!(is_held(&mut bench, id));
        assert!(!is_held(&mut bench, id));
    }
    pass(&mut bench, POLLING_PERIOD);
    assert!(bench.w.is_empty("U"));
    pass(&mut bench, SILENT_MEMBER_PAUSE);
    inquire(&mut bench, get("U"));
    pass(&mut bench, INQUIRY_WAIT + POLLING_PERIOD);
    let backlogs = Backlogs {
        is_truncated: true,
        ..Backlogs::default()
    };
    announce(&mut bench, "QM2", |it| it.backlogs = backlogs);
    let (id, _) = inquire(&mut bench, get("U"));
    assert!(is_held(&mut bench, id));
}

#[test]
fn a_deadline_ends_a_hold_or_prevents_it() {
    for wait in [Duration::ZERO, PRESENCE_INTERVAL] {
        let mut bench = with_backlog();
        let request = Get {
            wait_until: bench.w.until(wait),
            ..get("U")
        };
        let other = bench.w.ask(C1, get("U"));
        let id = bench.w.ask(C2, request);
        bench.w.done(C2, request::EndInquiries);
        assert!(!is_held(&mut bench, id) && is_held(&mut bench, other));
        let next = bench.w.ask(C2, get("U"));
        assert!(is_held(&mut bench, next), "nobody has answered");
    }
}

#[test]
fn regression_a_client_that_expects_no_hold_is_held_only_briefly() {
    for wait in [Duration::ZERO, POLLING_PERIOD] {
        let mut bench = with_backlog();
        bench.w.done(C2, request::ShortenHolds);
        let request = Get {
            wait_until: bench.w.until(wait),
            ..get("U")
        };
        let other = bench.w.ask(C1, request.clone());
        let id = bench.w.ask(C2, request);
        pass(&mut bench, (wait + SHORT_HOLD).saturating_sub(2 * MOMENT));
        assert!(is_held(&mut bench, id));
        assert!(!is_held(&mut bench, id) && is_held(&mut bench, other));
    }
}

fn listed(bench: &mut Bench) -> Backlogs {
    pass(bench, MOMENT);
    presence(bench).backlogs.clone()
}

/// QM2 asks for the messages with an encoding.
fn ask(bench: &mut Bench, inquiry: u64, encoding: u8, room: u32) {
    let filter = ConsumerFilter::new(MatchIds::default(), Some(by_encoding(encoding)));
    ask_for(bench, "QM2", filter, inquiry, room);
}

fn ask_for(bench: &mut Bench, member: &str, filter: ConsumerFilter, inquiry: u64, room: u32) {
    let offer = Offer {
        room,
        grant: inquiry,
        consumers: [(filter, Readiness::Waiting)].into(),
        inquiry: Some(inquiry),
        ..Offer::default()
    };
    announce(bench, member, |it| {
        it.offers = [(queue_name("U"), offer)].into()
    });
}

fn answer(bench: &mut Bench) -> Option<u64> {
    listed(bench)
        .answers
        .remove(&(queue_name("U"), qmgr_name("QM2")))
}

#[test]
fn an_answer_follows_the_search_and_the_confirmation_of_its_messages() {
    let mut bench = bench();
    let mut message = put("U", "x");
    message.descriptor.encoding = 2;
    bench.w.put(message);
    ask(&mut bench, 1, 3, 100);
    assert_eq!(answer(&mut bench), Some(1), "nothing matches");

    ask(&mut bench, 2, 2, 0);
    assert_eq!(answer(&mut bench), Some(1), "the scan waits for room");
    pass(&mut bench, PAUSED_SEARCH_WAIT);
    assert_eq!(answer(&mut bench), Some(2));

    ask(&mut bench, 3, 2, 100);
    pass(&mut bench, PAUSED_SEARCH_WAIT);
    ask(&mut bench, 4, 2, 100);
    assert_eq!(answer(&mut bench), Some(2), "the message is on its way");
    assert_eq!(deliver(&mut bench.w).len(), 1);
    assert_eq!(answer(&mut bench), Some(4));
}

#[test]
fn a_queue_is_listed_until_it_has_been_empty_for_a_while() {
    let mut bench = bench();
    for _ in 0..2 {
        bench.w.put(put("U", "x"));
        assert_eq!(listed(&mut bench).queues, [queue_name("U")].into());
        pass(&mut bench, 2 * INQUIRY_WAIT);
        bench.w.get_text("U");
        assert_eq!(listed(&mut bench).queues.len(), 1);
        pass(&mut bench, INQUIRY_WAIT);
        // Only a review removes it, and an idle member makes none.
        ask(&mut bench, 1, 3, 100);
        assert_eq!(listed(&mut bench), Backlogs::default());
        announce(&mut bench, "QM2", |_| {});
    }
}

/// Otherwise a get on another member stops waiting for messages that are on their way to it.
#[test]
fn regression_a_message_between_two_reviews_keeps_its_queue_listed() {
    let mut bench = bench();
    for inquiry in 1..=3 {
        bench.w.put(put("U", "x"));
        pass(&mut bench, MOMENT);
        bench.w.get_text("U");
        ask(&mut bench, inquiry, 3, 100);
        assert_eq!(listed(&mut bench).queues.len(), 1, "round {inquiry}");
        announce(&mut bench, "QM2", |_| {});
        pass(&mut bench, 2 * INQUIRY_WAIT);
    }
}

#[test]
fn a_member_with_too_many_backlogs_answers_for_every_queue() {
    let mut bench = bench();
    for number in 0..=BACKLOG_QUEUES_MAX {
        assert_eq!(listed(&mut bench).queues.len(), number);
        let name = format!("MANY{number}");
        bench.define("QM1", ObjectKind::LocalQueue, &name, &[]);
        bench.w.put(put(&name, "x"));
    }
    assert!(listed(&mut bench).is_truncated);
    ask(&mut bench, 1, 3, 100);
    assert_eq!(answer(&mut bench), Some(1));
}

#[test]
fn a_paused_move_to_another_member_does_not_delay_the_answer_for_an_absent_id() {
    let mut bench = bench();
    bench.w.put(put("U", "x"));
    ask_for(&mut bench, "QM3", ConsumerFilter::default(), 1, 0);
    let ids = MatchIds {
        correlation_id: Some(correlation(1)),
        ..MatchIds::default()
    };
    ask_for(&mut bench, "QM2", ConsumerFilter::new(ids, None), 1, 100);
    assert_eq!(answer(&mut bench), Some(1));
}

#[test]
fn regression_an_answer_waits_for_a_share_of_messages_that_another_get_has_just_attracted() {
    let mut bench = bench();
    let waiting = Get {
        wait_until: bench.w.until(INQUIRY_WAIT),
        ..open(&mut bench)
    };
    bench.w.ask(C2, waiting.clone());
    pass(&mut bench, MOMENT);
    (0..5).for_each(|_| arrive(&mut bench, put("U", "x")));
    bench.w.ask(C2, waiting);
    let any = ConsumerFilter::default;
    let offer = Offer {
        room: 100,
        consumers: [(any(), Readiness::Waiting)].into(),
        idle: [(any(), (Readiness::Waiting, 1))].into(),
        inquiry: Some(1),
        ..Offer::default()
    };
    announce(&mut bench, "QM2", |it| {
        it.offers = [(queue_name("U"), offer)].into()
    });
    bench.w.pass(PRESENCE_DELAY);
    for _ in 0..2 {
        assert_eq!(answer(&mut bench), None);
    }
    assert_eq!(bench.waiting(), [2, 0, 0]);
}
