//! Sessions whose puts wait for room.

use ferrymq_engine::Settlement;

use super::rig::{Rig, consume, put, unit};
use crate::application::{Call, SessionOptions, SettleCall};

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
