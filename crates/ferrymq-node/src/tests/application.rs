use std::cell::Cell;
use std::time::Duration;

use ferrymq_engine::{
    Browse, BrowseStep, Context, Got, InputUse, Object, OpenOptions, Settlement, Subscribe,
    TopicName,
};
use ferrymq_messaging::application::{Answer, Call, End, OpenCall, PutCall, SettleCall};
use ferrymq_objects::AttributeValue;
use ferrymq_types::{ReasonCode, UnitOfWorkOutcome};
use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::rig::{Rig, consume, get, name, put, read, unit};

fn with(mut call: PutCall, change: impl FnOnce(&mut PutCall)) -> PutCall {
    change(&mut call);
    call
}

fn put_in(number: u8, queue: &str, data: &str) -> PutCall {
    with(put(queue, data), |call| {
        call.put.syncpoint = Some(unit(number))
    })
}

fn settle(consumer: u64, got: &Got, settlement: Settlement, credit: u32) -> Call {
    Call::Settle(SettleCall {
        consumer,
        deliveries: vec![got.sequence],
        settlement,
        cause: None,
        credit,
    })
}

#[tokio::test]
async fn admission_needs_connect_authority_and_a_free_instance() {
    let rig = Rig::start().await;
    let reason = async |channel| rig.connect(channel).await.unwrap_err().reason.get();
    assert_eq!(reason("EVE").await, 2035);
    let both = [rig.connect("BOB").await, rig.connect("BOB").await].map(Result::unwrap);
    assert_eq!(reason("BOB").await, 2537);
    drop(both);
    rig.connect("BOB").await.unwrap();
    rig.stop().await;
}

#[tokio::test]
async fn every_way_to_a_queue_or_topic_needs_its_authority() {
    let rig = Rig::start().await;
    let alice = rig.connect("ALICE").await.unwrap();
    alice.put(put("PRIVATE", "secret")).await.unwrap();
    let open = |options| {
        Call::Open(OpenCall {
            name: name("PRIVATE"),
            options,
            dynamic_name: String::new(),
            selector: String::new(),
        })
    };
    let output = OpenOptions {
        output: true,
        ..OpenOptions::default()
    };
    let topic = TopicName {
        string: "prices".to_owned(),
        ..TopicName::default()
    };
    let subscribe = Subscribe {
        attributes: [("TOPICSTR".to_owned(), AttributeValue::text("prices"))]
            .into_iter()
            .collect(),
        create: true,
        ..Subscribe::default()
    };
    let browse = || read(Browse::of(BrowseStep::First(name("PRIVATE").queue)));
    let mut session = rig.session("BOB", false).await;
    for call in [
        open(output),
        open(OpenOptions {
            input: Some(InputUse::Shared),
            ..OpenOptions::default()
        }),
        Call::Put(put("PRIVATE", "x")),
        Call::Put(with(put("Q", "x"), |call| {
            call.put.context = Context::SetAll
        })),
        Call::Put(with(put("Q", "x"), |call| {
            call.put.object = Object::Topic(topic.clone())
        })),
        Call::OpenTopic(topic.clone(), output),
        Call::Subscribe(Box::new(subscribe)),
        Call::Get(get("PRIVATE")),
        Call::Browse(browse()),
        consume("PRIVATE", 1),
        Call::Inquire(None, Vec::new()),
    ] {
        let shown = format!("{call:?}");
        assert_eq!(session.call(call).await, 2035, "{shown}");
    }
    let bob = rig.connect("BOB").await.unwrap();
    let errors = [
        bob.put(put("PRIVATE", "x")).await.unwrap_err(),
        bob.get(get("PRIVATE"), || false).await.unwrap_err(),
        bob.into_browser(browse()).unwrap_err(),
    ];
    assert_eq!(errors.map(|error| error.reason.get()), [2035; 3]);
    assert_eq!(rig.drain("PRIVATE").await, ["secret"]);
    assert!(rig.drain("Q").await.is_empty());
    rig.stop().await;
}

#[tokio::test]
async fn a_put_carries_its_callers_identity_whatever_the_listener_wrote() {
    let rig = Rig::start().await;
    let forged = with(put("Q", "x"), |call| {
        call.put.descriptor.user_identifier = "alice".to_owned();
        call.put.descriptor.application_identity_data = "approved".to_owned();
        call.put.descriptor.put_application_name = "bank".to_owned();
    });
    rig.connect("BOB").await.unwrap().put(forged).await.unwrap();
    let d = rig.take("Q").await.message.descriptor.clone();
    let context = [
        d.user_identifier,
        d.application_identity_data,
        d.put_application_name,
    ];
    assert_eq!(context, ["bob", "", "rig"]);
    rig.stop().await;
}

#[tokio::test]
async fn the_channels_length_limit_and_the_delay_limits_hold_on_every_path() {
    let rig = Rig::start().await;
    let mut bob = rig.session("BOB", false).await;
    assert_eq!(bob.call(Call::Put(put("Q", "eleven long"))).await, 2010);
    assert_eq!(bob.call(Call::Upload(put("Q", ""), 11)).await, 2010);
    let days = |count: u64| Duration::from_secs(count * 24 * 3600);
    for (delay, expiry) in [(days(366), None), (days(2), Some(days(1)))] {
        let late = || {
            with(put("Q", ""), |call| {
                (call.delay, call.expiry) = (delay, expiry)
            })
        };
        for call in [Call::Put(late()), Call::Upload(late(), 1)] {
            assert_eq!(bob.call(call).await, ReasonCode::DELIVERY_DELAY_ERROR.get());
        }
    }
    let alice = rig.connect("ALICE").await.unwrap();
    let late = with(put("Q", ""), |call| call.delay = days(366));
    let refused = alice.put(late).await.unwrap_err();
    assert_eq!(refused.text, "the delivery delay is longer than 365 days");
    alice.put(put("Q", "eleven long")).await.unwrap();
    assert_eq!(bob.call(Call::Get(get("Q"))).await, 2080);
    assert_eq!(bob.call(consume("Q", 1)).await, 2080);
    assert_eq!(rig.drain("Q").await, ["eleven long"]);
    rig.stop().await;
}

#[tokio::test]
async fn a_put_token_takes_effect_once_and_is_private_to_its_user() {
    let rig = Rig::start().await;
    let (alice, bob) = (
        rig.connect("ALICE").await.unwrap(),
        rig.connect("BOB").await.unwrap(),
    );
    let once = |number, data| with(put("Q", data), |call| call.put.token = Some(unit(number)));
    let first = alice.put(once(1, "a")).await.unwrap();
    assert_eq!(
        alice.put(once(1, "a")).await.unwrap().message_id,
        first.message_id
    );
    let reused = alice.put(once(1, "other")).await.unwrap_err();
    assert_eq!(
        (reused.reason, reused.object),
        (ReasonCode::PUT_ID_REUSED, Some(unit(1).to_string()))
    );
    assert!(bob.outcome(unit(1)).await.unwrap().row.is_none());
    bob.put(once(1, "b")).await.unwrap();

    let fenced = alice.resolve("", unit(2), Duration::ZERO).await.unwrap();
    assert_eq!(fenced.row.unwrap().outcome, UnitOfWorkOutcome::BackedOut);
    alice.put(once(2, "late")).await.unwrap_err();
    assert_eq!(rig.drain("Q").await, ["a", "b"]);
    rig.stop().await;
}

/// Whichever way a put fails, and however the calls are framed, a commit succeeds only if the application could know of every failure.
#[tokio::test]
async fn a_commit_never_hides_a_failed_put() {
    let rig = Rig::start().await;
    let mut random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let mut pick = |bound: u32| random.next_u32() % bound;
    let mut outcomes = [0; 2];
    for number in 1..=60 {
        let (is_strict, waits, acknowledges) = (pick(2) == 0, pick(2) == 0, pick(2) == 0);
        let mut session = rig.session("ALICE", is_strict).await;
        let mut calls = vec![Call::Begin(Some(unit(number)))];
        let (mut stored, mut failing) = (0, Vec::new());
        for id in 2..2 + u64::from(pick(4)) {
            let kind = pick(6);
            calls.push(match kind {
                0 => Call::Put(put_in(number, "UNDEFINED", "x")),
                1 => Call::Put(with(put_in(number, "Q", "x"), |call| {
                    call.put.context = Context::SetAll
                })),
                2 => Call::Invalid {
                    why: ReasonCode::MD_ERROR.into(),
                    adds_to: Some(unit(number)),
                },
                _ => Call::Put(put_in(number, "Q", "x")),
            });
            match kind {
                0..=2 => failing.push(id),
                _ => stored += 1,
            }
        }
        if waits {
            session.send(std::mem::take(&mut calls)).await;
            for id in &failing {
                assert_ne!(session.reason(*id).await, 0);
                calls.extend(acknowledges.then_some(Call::Cancel(*id)));
            }
        }
        calls.push(Call::Commit(unit(number)));
        let last = calls.len() as u64 - 1;
        let commit = session.send(calls).await + last;
        let commits = failing.is_empty() || (waits && (acknowledges || !is_strict));
        let expected = if commits { (0, stored) } else { (2003, 0) };
        let found = (session.reason(commit).await, rig.drain("Q").await.len());
        assert_eq!(found, expected, "unit of work {number}");
        outcomes[usize::from(commits)] += 1;
    }
    assert!(outcomes.iter().all(|count| *count >= 10), "{outcomes:?}");
    rig.stop().await;
}

#[tokio::test]
async fn a_commit_before_the_last_chunk_backs_out() {
    let rig = Rig::start().await;
    let mut session = rig.session("ALICE", false).await;
    for (number, chunks, reason) in [(1, &["ab"][..], 2003), (2, &["ab", "cd"], 0)] {
        let id = u64::from(number) * 10;
        let mut calls = vec![
            (id, Call::Begin(Some(unit(number)))),
            (id + 1, Call::Upload(put_in(number, "Q", ""), 4)),
        ];
        calls.extend(
            chunks
                .iter()
                .map(|data| (id + 1, Call::Chunk((*data).into()))),
        );
        calls.push((id + 2, Call::Commit(unit(number))));
        session.send_numbered(calls).await;
        assert_eq!(session.reason(id + 2).await, reason);
    }
    assert_eq!(rig.drain("Q").await, ["abcd"]);
    rig.stop().await;
}

#[tokio::test]
async fn a_consumer_gets_no_more_than_its_credit_and_settles_each_message() {
    let rig = Rig::start().await;
    let mut session = rig.session("ALICE", false).await;
    for data in ["1", "2", "3", "4"] {
        assert_eq!(session.call(Call::Put(put("Q", data))).await, 0);
    }
    let consumer = session.send(vec![consume("Q", 2)]).await;
    let got = session.deliveries(consumer, 2).await;
    assert_eq!(rig.drain("Q").await, ["3", "4"]);

    assert_eq!(
        session
            .call(settle(consumer, &got[0], Settlement::Commit(None), 0))
            .await,
        0
    );
    let shown = |shown| Call::Credit {
        consumer,
        credit: 0,
        shown,
    };
    session.send(vec![shown(2)]).await;
    assert_eq!(
        session
            .call(settle(consumer, &got[1], Settlement::BackOut(None), 1))
            .await,
        0
    );
    let again = session.deliveries(consumer, 1).await.remove(0);
    assert_eq!((again.message.data(), again.backout_count), ("2".into(), 1));

    // The second failure reaches BOTHRESH.
    session.send(vec![shown(3)]).await;
    assert_eq!(session.call(Call::Begin(Some(unit(1)))).await, 0);
    assert_eq!(
        session
            .call(settle(consumer, &again, Settlement::Join(unit(1)), 0))
            .await,
        0
    );
    assert_eq!(session.call(Call::BackOut(unit(1), None)).await, 0);
    assert_eq!(rig.take("FAILED").await.message.body, "2");
    assert!(rig.drain("Q").await.is_empty());
    rig.stop().await;
}

#[tokio::test]
async fn a_session_that_is_lost_or_stopped_keeps_nothing() {
    let rig = Rig::start().await;
    for (number, is_stopped) in [(1, false), (2, true)] {
        let mut session = rig.session("ALICE", false).await;
        assert_eq!(session.call(Call::Put(put("Q", "locked"))).await, 0);
        let consumer = session.send(vec![consume("Q", 5)]).await;
        session.deliveries(consumer, 1).await;
        assert_eq!(session.call(Call::Begin(Some(unit(number)))).await, 0);
        assert_eq!(
            session
                .call(Call::Put(put_in(number, "Q", "uncommitted")))
                .await,
            0
        );
        if is_stopped {
            let end = async move { session.next(consumer).await };
            let ((), end): ((), Result<Answer, End>) = tokio::join!(rig.stop_sessions(), end);
            assert!(
                matches!(&end, Err(End::Stopped(error)) if error.reason.get() == 2203),
                "{end:?}"
            );
        } else {
            drop(session);
        }
        assert_eq!(rig.take("Q").await.message.data(), "locked");
        assert!(rig.drain("Q").await.is_empty());
    }
    rig.stop().await;
}

#[tokio::test]
async fn a_single_get_that_is_too_late_puts_its_message_back() {
    let rig = Rig::start().await;
    let alice = rig.connect("ALICE").await.unwrap();
    alice.put(put("Q", "kept")).await.unwrap();
    // In time when it starts, late when the message is there.
    let was_asked = Cell::new(false);
    assert!(
        alice
            .get(get("Q"), || was_asked.replace(true))
            .await
            .unwrap()
            .is_none()
    );
    assert_eq!(rig.take("Q").await.message.data(), "kept");
    rig.stop().await;
}
