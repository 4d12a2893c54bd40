//! Sessions whose puts wait for room.

use ferrymq_engine::{Got, Settlement};
use ferrymq_messaging::application::{Call, SessionOptions, SettleCall};

use super::rig::{Rig, consume, put, unit};

#[tokio::test]
async fn regression_consumers_pass_the_waiting_puts_of_their_own_session() {
    let rig = Rig::start().await;
    let options = SessionOptions {
        parks_puts: true,
        ..SessionOptions::default()
    };
    let mut session = rig.session_with("ALICE", options).await;
    for data in ["first", "second"] {
        assert_eq!(session.call(Call::Put(put("Q", data))).await, 0);
    }
    // Another producer fills the window.
    let other = rig.queue_manager().connect();
    let reserve = async || other.ready_for(1, 1 << 20).await.unwrap();
    let window = [reserve().await, reserve().await];

    let large = "x".repeat(100_000);
    let mut waiting = put("PRIVATE", &large);
    waiting.put.syncpoint = Some(unit(1));
    let frame = vec![
        Call::Begin(Some(unit(1))),
        Call::Put(waiting),
        consume("Q", 1),
    ];
    let consumer = session.send(frame).await + 2;
    let first = session.deliveries(consumer, 1).await.remove(0);
    let join = Call::Settle(SettleCall {
        consumer,
        deliveries: vec![first.sequence],
        settlement: Settlement::Join(unit(1)),
        cause: None,
        credit: 1,
    });
    let frame = vec![
        join,
        Call::Commit(unit(1)),
        Call::Put(put("PRIVATE", "later")),
    ];
    let join = session.send(frame).await;
    assert_eq!(session.reason(join).await, 0);
    assert_eq!(
        session.deliveries(consumer, 1).await[0].message.data(),
        "second"
    );
    assert!(rig.drain("PRIVATE").await.is_empty());

    drop(window);
    for call in [consumer - 1, join + 1, join + 2] {
        assert_eq!(session.reason(call).await, 0);
    }
    assert_eq!(rig.drain("PRIVATE").await, [&*large, "later"]);
    drop(session);
    rig.stop().await;
}

fn settle(consumer: u64, got: &Got, settlement: Settlement) -> Call {
    Call::Settle(SettleCall {
        consumer,
        deliveries: vec![got.sequence],
        settlement,
        cause: None,
        credit: 0,
    })
}

#[tokio::test]
async fn regression_no_acknowledgement_passes_a_waiting_put_of_its_own_lane() {
    const ACKNOWLEDGE: Settlement = Settlement::Commit(None);
    for is_session_lost in [true, false] {
        let rig = Rig::start().await;
        let options = SessionOptions {
            parks_puts: true,
            ..SessionOptions::default()
        };
        let mut session = rig.session_with("ALICE", options).await;
        for data in ["acknowledged", "committed", "unsettled", "independent"] {
            assert_eq!(session.call(Call::Put(put("Q", data))).await, 0);
        }
        let forwarder = session.send(vec![consume("Q", 3)]).await;
        let got = session.deliveries(forwarder, 3).await;
        let independent = session.send(vec![consume("Q", 1)]).await;
        let other_got = session.deliveries(independent, 1).await;
        // Another producer fills the window.
        let other = rig.queue_manager().connect();
        let reserve = async || other.ready_for(1, 1 << 20).await.unwrap();
        let window = [reserve().await, reserve().await];

        let frame = vec![
            Call::Put(put("PRIVATE", &"x".repeat(100_000))),
            settle(forwarder, &got[0], ACKNOWLEDGE),
            Call::Begin(Some(unit(1))),
            settle(forwarder, &got[1], Settlement::Join(unit(1))),
            Call::Commit(unit(1)),
            Call::Leave {
                consumer: forwarder,
                perhaps_shown: false,
            },
        ];
        let first = session.send(frame).await;
        session.send(vec![Call::Lane(1)]).await;
        let passing = settle(independent, &other_got[0], ACKNOWLEDGE);
        assert_eq!(session.call(passing).await, 0);
        assert_eq!(rig.drain("Q").await, ["unsettled"]);

        if is_session_lost {
            drop(session);
            let mut kept = [rig.take("Q").await, rig.take("Q").await].map(|it| it.message.data());
            kept.sort();
            assert_eq!(kept, ["acknowledged", "committed"]);
            drop(window);
        } else {
            drop(window);
            for call in first..first + 5 {
                assert_eq!(session.reason(call).await, 0);
            }
            drop(session);
        }
        let forwarded = rig.drain("PRIVATE").await.len();
        assert_eq!(forwarded, usize::from(!is_session_lost));
        assert!(rig.drain("Q").await.is_empty());
        rig.stop().await;
    }
}
