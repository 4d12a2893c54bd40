//! A suspended member hands over its messages, except those for which its connections stay.

use std::time::Duration;

use ferrymq_objects::{Action, AttributeValue, ObjectKind};

use super::cluster::{Bench, text};
use super::harness::{C2, correlation, get, put, queue_name};
use super::redistribution::{bench, bench_with_group, offer, open, pass, presence, select};
use crate::limits::REPLY_WAIT;
use crate::{Readiness, Request};

const SECOND: Duration = Duration::from_secs(1);

fn suspend(bench: &mut Bench, member: &str) {
    let attributes = [("SUSPEND", AttributeValue::List(vec!["C".into()]))]
        .into_iter()
        .collect();
    bench.apply(member, Action::AlterQueueManager { attributes });
    pass(bench, SECOND);
}

fn request(bench: &mut Bench, reply_to: &str, expiry: Option<Duration>) {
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
    bench.w.ask(C2, Request::Get(get));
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
            ("ALIAS", Some(10 * SECOND)),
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
            assert!(attracts(&mut bench), "{order} {reply_to}");
            bench.w.put(put("U", "!"));
            bench
                .w
                .pass(expiry.unwrap_or(REPLY_WAIT).saturating_sub(3 * SECOND));
            assert_eq!(bench.waiting(), [0, 0, 0], "{order} {reply_to}");
            pass(&mut bench, 2 * SECOND);
            assert!(!attracts(&mut bench), "{order} {reply_to}");
            assert_eq!(bench.waiting(), [1, 0, 0], "{order} {reply_to}");
        }
    }
}

#[test]
fn other_messages_leave() {
    for (reply_to, has_reader) in [("", true), ("WORK", true), ("U@QM2", true), ("U", false)] {
        let mut bench = bench();
        request(&mut bench, reply_to, None);
        if has_reader {
            read(&mut bench);
        }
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
fn regression_the_rest_of_a_group_stays_with_its_reader() {
    let mut bench = bench_with_group();
    read(&mut bench);
    suspend(&mut bench, "QM1");
    select(&mut bench, &[], 100);
    pass(&mut bench, SECOND);
    assert_eq!(bench.waiting(), [0, 0, 0]);
    bench.w.disconnect(C2);
    pass(&mut bench, SECOND);
    assert_eq!(bench.waiting(), [1, 0, 0]);
}
