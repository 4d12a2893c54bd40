//! Publications and subscriptions between the members of a uniform cluster.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_objects::{KeptKind, ObjectKind};
use ferrymq_types::{AttributeValue, ReasonCode, Timestamp};

use super::cluster::{Bench, text};
use super::cluster_topics::{carry, next_arrival, publication, second};
use super::harness::{C1, C2, World, qmgr_name, unit};
use crate::{Input, Put, Reply, Request, Subscribe, Subscribed, request};

/// QM1 and QM2 of four members, with the cluster topic `ferry`.
fn members() -> (Bench, World) {
    let mut b = super::redistribution::bench();
    let given = [("TOPICSTR", text("ferry")), ("CLUSTER", text("C"))];
    b.define("QM1", ObjectKind::Kept(KeptKind::Topic), "FERRY", &given);
    let mut qm2 = second(&b);
    qm2.now = b.w.now;
    give_homes(&mut b.w);
    give_homes(&mut qm2);
    (b, qm2)
}

fn give_homes(w: &mut World) {
    w.done(C1, request::SetHomes(Some(Arc::default())));
}

fn ask(w: &mut World, request: impl Into<Request>) -> Result<Reply, ReasonCode> {
    w.answer(C2, request).1.map_err(|failure| failure.reason)
}

fn hashes(w: &mut World, request: impl Into<Request>) -> Vec<u64> {
    let Ok(Reply::Hashes(hashes)) = ask(w, request) else {
        panic!("no hashes")
    };
    hashes
}

fn subscribe(w: &mut World, name: &str, topic: &str) -> Subscribed {
    let wanted = Subscribe {
        name: name.to_owned(),
        attributes: [("TOPICSTR", text(topic))].into_iter().collect(),
        durable: true,
        create: true,
        resume: true,
        ..Subscribe::default()
    };
    match w.answer(C1, wanted).1 {
        Ok(Reply::Subscribed(new)) => *new,
        other => panic!("{other:?}"),
    }
}

fn retained(topic: &str, body: &str) -> Put {
    let mut put = publication(topic, body);
    put.options.retain = true;
    put
}

fn reaches_second(b: &mut Bench, put: Put) -> bool {
    let [before, ..] = b.waiting();
    b.w.put(put);
    b.waiting()[0] > before
}

/// The request with which QM2's promise arrives at QM1.
fn promise(b: &mut Bench, qm2: &mut World) -> Request {
    b.w.put(publication("ferry", "wakes the watcher"));
    ask(&mut b.w, request::WatchTopics).unwrap();
    request::TrustPromise(
        qmgr_name("QM2"),
        hashes(qm2, request::MakePromise(qmgr_name("QM1"))),
    )
    .into()
}

#[test]
fn a_member_that_has_promised_gets_only_its_topics_and_retained_publications() {
    let (mut b, mut qm2) = members();
    subscribe(&mut qm2, "S", "ferry/dover/#");
    let arrival = promise(&mut b, &mut qm2);
    ask(&mut b.w, arrival).unwrap();
    for (topic, is_wanted) in [
        ("ferry/dover", true),
        ("ferry/dover/late", true),
        ("ferry/calais", false),
        ("ferry", false),
    ] {
        assert_eq!(
            reaches_second(&mut b, publication(topic, "x")),
            is_wanted,
            "{topic}"
        );
    }
    assert!(reaches_second(&mut b, retained("ferry/calais", "x")));
}

#[test]
fn a_promise_ends_by_withdrawal_time_or_a_clock_step_even_on_its_way() {
    let ends: [fn(&mut World); 3] = [
        |w| drop(ask(w, request::WithdrawPromise(qmgr_name("QM2")))),
        |w| w.pass(Duration::from_millis(2_500)),
        |w| {
            w.engine.clock_stepped(w.now, -60_000);
        },
    ];
    for (end, has_arrived) in ends.into_iter().flat_map(|end| [(end, true), (end, false)]) {
        let (mut b, mut qm2) = members();
        let arrival = promise(&mut b, &mut qm2);
        if has_arrived {
            ask(&mut b.w, arrival.clone()).unwrap();
        }
        end(&mut b.w);
        ask(&mut b.w, arrival).unwrap();
        assert!(reaches_second(&mut b, publication("ferry", "x")));
    }
}

#[test]
fn a_new_subscription_waits_for_the_promises_of_this_run_and_of_the_last() {
    let (mut b, _) = members();
    let seconds = |w: &mut World| {
        let Ok(Reply::Promised(all)) = ask(w, request::ExpectSubscription) else {
            panic!("no members")
        };
        Vec::from_iter(all.iter().map(|(_, left)| left.as_secs()))
    };
    let promise = || request::MakePromise(qmgr_name("QM3"));
    b.w.pass(Duration::from_secs(5));
    ask(&mut b.w, promise()).unwrap();
    assert_eq!(seconds(&mut b.w), [0, 3, 0]);
    assert!(ask(&mut b.w, promise()).is_err());
    b.w.disconnect(C2);
    ask(&mut b.w, promise()).unwrap();
    b.w.crash();
    give_homes(&mut b.w);
    assert_eq!(seconds(&mut b.w), [3, 3, 3]);
}

#[test]
fn regression_a_late_retained_publication_does_not_replace_a_newer_one() {
    let (mut b, mut qm2) = members();
    b.w.put(retained("ferry", "older"));
    qm2.pass(Duration::from_millis(1));
    qm2.put(retained("ferry", "newer"));
    qm2.crash();
    carry(&mut b, &mut qm2);
    qm2.crash();
    let new = subscribe(&mut qm2, "S", "ferry");
    assert_eq!(qm2.browse_texts(&new.destination), ["newer"]);
}

#[test]
fn a_missed_retained_publication_is_sent_once_and_only_for_later_subscribers() {
    let (mut b, mut qm2) = members();
    b.w.put(retained("ferry", "at noon"));
    b.w.get_text(&super::cluster::transmission_queue("QM2"));
    let earlier = subscribe(&mut qm2, "EARLIER", "ferry");
    for is_missing in [true, false] {
        let listed = hashes(&mut qm2, request::ListRetained);
        assert_eq!(
            ask(&mut b.w, request::SendRetained(qmgr_name("QM2"), listed)).is_ok(),
            is_missing
        );
        carry(&mut b, &mut qm2);
    }
    let later = subscribe(&mut qm2, "LATER", "ferry");
    assert_eq!(qm2.browse_texts(&later.destination), ["at noon"]);
    assert_eq!(qm2.depth(&earlier.destination), 0);
}

#[test]
fn regression_a_delayed_publication_is_for_the_subscribers_of_its_put() {
    let (mut b, mut qm2) = members();
    let earlier = subscribe(&mut qm2, "EARLIER", "ferry");
    let mut delayed = publication("ferry", "soon");
    delayed.options.deliver_at = b.w.until(Duration::from_secs(60));
    b.w.put(delayed);
    carry(&mut b, &mut qm2);
    let later = subscribe(&mut qm2, "LATER", "ferry");
    assert!(qm2.browse_texts(&earlier.destination).is_empty());
    qm2.pass(Duration::from_secs(60));
    assert_eq!(qm2.browse_texts(&earlier.destination), ["soon"]);
    assert_eq!(qm2.depth(&later.destination), 0);
}

#[test]
fn an_adopted_subscription_keeps_its_id_and_never_joins_one_with_other_terms() {
    let (mut b, mut qm2) = members();
    subscribe(&mut qm2, "TAKEN", "ferry/other");
    for (name, expected) in [
        ("S", Ok(())),
        ("TAKEN", Err(ReasonCode::SUB_ALREADY_EXISTS)),
    ] {
        let old = subscribe(&mut b.w, name, "ferry");
        let Ok(Reply::Exported(found)) =
            ask(&mut b.w, request::DetachSubscription(name.to_owned()))
        else {
            panic!("no subscription")
        };
        b.w.put(publication("ferry", "x"));
        assert_eq!(b.w.depth(&old.destination), 0);
        for _ in 0..2 {
            let adopt = request::AdoptSubscription(
                Box::new(found.row.clone()),
                found.queue_settings.clone(),
            );
            assert_eq!(ask(&mut qm2, adopt).map(drop), expected);
            qm2.crash();
        }
        if expected.is_ok() {
            assert_eq!(subscribe(&mut qm2, name, "ferry").id, old.id);
        }
    }
}

/// Subscribes for 5 s with the destination `U`.
fn subscribe_queue(w: &mut World, durable: bool) {
    let attributes = [
        ("TOPICSTR", text("ferry")),
        ("DEST", text("U")),
        ("EXPIRY", AttributeValue::Number(50)),
    ];
    let wanted = Subscribe {
        name: "S".to_owned(),
        attributes: attributes.into_iter().collect(),
        create: true,
        durable,
        ..Subscribe::default()
    };
    w.answer(C1, wanted).1.unwrap();
}

fn ended(w: &mut World) -> Vec<u64> {
    let Ok(Reply::Ended(numbers)) = ask(w, request::ListEnded) else {
        panic!("no list")
    };
    numbers
}

#[test]
fn regression_a_destination_gets_once_what_was_on_its_way_when_its_subscription_ended() {
    for end in ["disconnect", "crash", "expiry"] {
        for returns in [false, true] {
            let (mut b, mut qm2) = members();
            subscribe_queue(&mut qm2, end == "expiry");
            b.w.put(publication("ferry", "in time"));
            match end {
                "disconnect" => {
                    qm2.disconnect(C1);
                }
                "crash" => {
                    qm2.crash();
                }
                _ => qm2.pass(Duration::from_secs(5)),
            }
            qm2.put(publication("ferry", "after its end"));
            qm2.pass(Duration::from_secs(1));
            b.w.now = qm2.now;
            b.w.put(publication("ferry", "later"));
            qm2.crash();
            let mut expected = vec!["in time"];
            if returns {
                subscribe_queue(&mut qm2, true);
                expected.push("later");
            }
            carry(&mut b, &mut qm2);
            assert_eq!(qm2.browse_texts("U"), expected, "{end}");
            let numbers = ended(&mut qm2);
            ask(&mut qm2, request::ForgetEnded(numbers)).unwrap();
            qm2.crash();
            assert!(ended(&mut qm2).is_empty());
        }
    }
}

#[test]
fn regression_a_defined_subscription_gets_what_was_accepted_before_it_expired() {
    let (mut b, _) = members();
    let given = [
        ("TOPICSTR", text("ferry")),
        ("DEST", text("U")),
        ("EXPIRY", AttributeValue::Number(50)),
    ];
    b.define("QM2", ObjectKind::Kept(KeptKind::Subscription), "S", &given);
    let mut qm2 = second(&b);
    // The time of the bench's definitions.
    b.w.now = Timestamp::from_millis(1_000);
    b.w.put(publication("ferry", "in time"));
    b.w.pass(Duration::from_secs(6));
    b.w.put(publication("ferry", "later"));
    carry(&mut b, &mut qm2);
    assert_eq!(qm2.browse_texts("U"), ["in time"]);
}

#[test]
fn regression_a_full_disk_leaves_a_publication_with_its_member() {
    let (mut b, mut qm2) = members();
    subscribe_queue(&mut qm2, false);
    b.w.put(publication("ferry", "x"));
    qm2.input(Input::SpaceChanged {
        puts_allowed: false,
    });
    let request = Request::Put(Box::new(next_arrival(&mut b)));
    assert_eq!(qm2.refusal(C2, request), ReasonCode::STORAGE_MEDIUM_FULL);
}

#[test]
fn regression_a_member_without_a_receiver_refuses_a_publication() {
    let (mut b, _) = members();
    b.delete("QM1", ObjectKind::ClusterReceiverChannel, "TO.QM1");
    let request = Request::Put(Box::new(publication("ferry", "x")));
    assert_eq!(b.w.refusal(C1, request), ReasonCode::HOME_NOT_AVAILABLE);
}

#[test]
fn regression_a_new_subscription_gets_the_retained_publication_of_an_open_batch() {
    let (_, mut qm2) = members();
    qm2.put(retained("ferry", "1"));
    let puts = vec![Put {
        syncpoint: Some(unit(1)),
        ..retained("ferry", "2")
    }];
    qm2.answer(
        C2,
        request::PutReceived {
            begin: Some(unit(1)),
            puts,
        },
    )
    .1
    .unwrap();
    let new = subscribe(&mut qm2, "S", "ferry");
    qm2.commit(C2, unit(1));
    assert_eq!(qm2.browse_texts(&new.destination), ["1", "2"]);
}

#[test]
fn a_promise_in_pages_misses_no_subscription_that_comes_or_changes_meanwhile() {
    let (_, mut w) = members();
    w.is_checked = false;
    let count = crate::work::Page::ENTRIES + 1;
    for n in 0..count {
        subscribe(&mut w, &format!("S{n}"), &format!("ferry/{n}"));
        w.disconnect(C1);
    }
    let promise = request::MakePromise(qmgr_name("QM1"));
    let id = w.ask(C2, promise.clone());
    subscribe(&mut w, "NEW", "ferry/new");
    let Ok(Reply::Hashes(wanted)) = w.finish_query(id) else {
        panic!("no promise");
    };
    assert_eq!(
        wanted.len(),
        count + 2,
        "with NEW and retained publications"
    );

    w.disconnect(C1);
    let id = w.ask(C2, promise);
    ask(
        &mut w,
        request::RenameSubscription("S0".to_owned(), "R".to_owned()),
    )
    .unwrap();
    assert_eq!(
        w.finish_query(id).unwrap_err().reason,
        ReasonCode::CALL_IN_PROGRESS
    );
}

#[test]
fn a_subscription_does_not_move_while_an_xa_branch_has_one_of_its_messages() {
    use ferrymq_types::{Home, HomeKey, HomeState};

    use super::branches::{end, prepare};

    let w = &mut members().0.w;
    let queue = subscribe(w, "S", "ferry").destination;
    w.put(super::harness::put(&queue, "x"));
    w.begin(C1, unit(1));
    w.get_in(&queue, unit(1));
    w.done(C1, prepare(1));
    w.disconnect(C1);
    let mut table = ferrymq_objects::HomeTable::default();
    let paused = Home::new(qmgr_name("QM1"), HomeState::Paused(qmgr_name("QM2")), 1);
    table.set(HomeKey::Subscription("S".to_owned()), Some(paused));
    w.done(C2, request::SetHomes(Some(Arc::new(table))));
    let flush = w.ask(C2, request::FlushPaused);
    assert!(!w.replies.contains_key(&flush));
    w.done(C2, end(1, crate::BranchEnd::Commit));
    assert!(w.replies[&flush].1.is_ok());
}
