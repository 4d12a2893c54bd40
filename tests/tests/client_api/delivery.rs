//! Deadlines, receive limits, delivery delays and backout results.

use std::time::Duration;

use ferrymq_proto::v1::{self, session_answer::Answer};
use ferrymq_tests::traffic::{get_from, get_waiting, put_to};
use nix::sys::signal::Signal;

use crate::client_api::support::*;

fn waiting_get(deadline: Duration) -> tonic::Request<v1::GetRequest> {
    let mut request = tonic::Request::new(get_waiting("A"));
    request.set_timeout(deadline);
    request
}

#[tokio::test]
async fn regression_a_get_with_too_little_time_takes_nothing() {
    let (nodes, mut stub) = node(&[]).await;
    stub.put(put_to("A", "x")).await.unwrap();
    for ms in 1..20 {
        stub.get(waiting_get(Duration::from_millis(ms)))
            .await
            .unwrap_err();
    }
    assert_eq!(nodes.depth(1, "A").await, 1);
}

#[tokio::test]
async fn regression_a_message_above_the_receive_limit_stays_on_its_queue() {
    let (nodes, mut stub) = node(&[]).await;
    for length in [4 * MIB - 1024, 4 * MIB] {
        stub.put(put_to("A", vec![7; length])).await.unwrap();
    }
    let fits = stub.get(get_from("A")).await.unwrap().into_inner();
    assert_eq!(data(fits).unwrap().len(), 4 * MIB - 1024);
    assert_eq!(reason(stub.get(get_from("A")).await), 2080);
    let mut session = Session::open(&mut stub).await;
    assert_eq!(
        session
            .reasons(vec![get("A", 0), consume("A", false)])
            .await,
        [2080; 2]
    );

    let larger = stub_with(
        &nodes.application(1),
        &[CHANNEL, AGENT, ("ferrymq-receive-max", "8388608")],
    )
    .await;
    let got = larger
        .max_decoding_message_size(8 * MIB)
        .get(get_from("A"))
        .await;
    assert_eq!(data(got.unwrap().into_inner()).unwrap().len(), 4 * MIB);
}

#[tokio::test]
async fn regression_only_clients_that_expect_chunks_get_them() {
    let (nodes, mut stub) = node(&[]).await;
    // Together they exceed one response.
    let lengths = [MIB / 2, 4 * MIB - 1024];
    for length in lengths {
        stub.put(put_to("A", vec![7; length])).await.unwrap();
    }
    let mut session = Session::open(&mut stub).await;
    session.send(vec![consume("A", false)]);
    for length in lengths {
        assert_eq!(session.delivery().await.message.unwrap().data.len(), length);
    }
    let metadata = [CHANNEL, AGENT, ("ferrymq-chunks", "true")];
    let mut stub = stub_with(&nodes.application(1), &metadata).await;
    stub.put(put_to("B", vec![7; MIB])).await.unwrap();
    let mut session = Session::open(&mut stub).await;
    let answer = session.call(get("B", 0)).await;
    assert!(matches!(answer, Answer::Get(got) if got.data_length as usize == MIB));
    assert!(matches!(session.answer(1).await, Answer::Chunk(_)));
}

#[tokio::test]
async fn a_delivery_delay_survives_a_crash_and_applies_to_publications() {
    let (mut nodes, mut stub) = node(&["DEFINE SUB(S) TOPICSTR('news') DEST(A)"]).await;
    for (text, topic, delivery_delay_ms) in [
        ("late", "", 3_600_000),
        ("late", "news", 3_600_000),
        ("soon", "", 200),
    ] {
        stub.put(v1::PutRequest {
            delivery_delay_ms,
            topic_string: topic.into(),
            ..put_to("A", text)
        })
        .await
        .unwrap();
    }
    nodes.kill(1);
    let mut stub = start(&mut nodes).await;
    let got = stub
        .get(waiting_get(Duration::from_secs(90)))
        .await
        .unwrap();
    assert_eq!(data(got.into_inner()).unwrap(), "soon");
    assert_eq!(
        data(stub.get(get_from("A")).await.unwrap().into_inner()),
        None
    );
    assert_eq!(nodes.depth(1, "A").await, 2);
}

#[tokio::test]
async fn a_backout_says_what_happened() {
    let (_nodes, mut stub) = node(&[
        "DEFINE REDELIVERY(A) MAXFAIL(2) DLQMODE(INDIVIDUAL)",
        "DEFINE REDELIVERY(B) MAXFAIL(7) INITDELAY(8000) JITTER(0)",
    ])
    .await;
    let message_id = stub
        .put(put_to("A", "x"))
        .await
        .unwrap()
        .into_inner()
        .message_id;
    let mut session = Session::open(&mut stub).await;
    session.send(vec![consume("A", false)]);
    for (text, moved_to) in [
        ("attempt 1 of 2, available again now", ""),
        ("moved to DLQ.A", "DLQ.A"),
    ] {
        let delivery = session.delivery().await.delivery;
        let result = session
            .settle(delivery, v1::Settlement::BackOut)
            .await
            .backouts
            .remove(0);
        assert_eq!([result.text, result.moved_to], [text, moved_to]);
        assert_eq!(result.message_id, message_id);
    }
    assert_eq!(
        session
            .reasons(vec![put("B", 0), begin(1), get("B", 1)])
            .await,
        [0; 3]
    );
    let Answer::Done(done) = session.call(back(1)).await else {
        panic!("refused")
    };
    let result = &done.backouts[0];
    assert_eq!(result.text, "attempt 1 of 7, next in 8 s");
    assert_eq!(
        (
            result.action(),
            result.attempt,
            result.attempts_max,
            result.delay_ms
        ),
        (v1::BackoutAction::Redeliver, 1, 7, 8000)
    );
}

#[tokio::test]
async fn regression_gets_that_time_out_during_a_pause_cost_neither_connection_nor_messages() {
    let (nodes, mut stub) = node(&[]).await;
    let mut session = Session::open(&mut stub).await;
    assert_eq!(session.reasons(vec![put("A", 0); 60]).await, [0; 60]);
    nodes.signal(1, Signal::SIGSTOP);
    // The signal takes effect later; a node that still runs would answer.
    let node = nix::unistd::Pid::from_raw(nodes.process_id(1).cast_signed());
    nix::sys::wait::waitpid(node, Some(nix::sys::wait::WaitPidFlag::WUNTRACED)).unwrap();
    let gets = (0..60).map(|_| {
        let mut stub = stub.clone();
        async move { stub.get(waiting_get(Duration::from_millis(300))).await }
    });
    let results = futures::future::join_all(gets).await;
    // Each reset passes through several tasks of this thread. All must be in the socket before the node resumes: it cannot
    // honour a cancellation that arrives after its response.
    for _ in 0..1000 {
        tokio::task::yield_now().await;
    }
    nodes.signal(1, Signal::SIGCONT);
    assert_eq!(session.reasons(vec![put("B", 0)]).await, [0]);
    for _ in results.iter().filter(|result| result.is_err()) {
        let got = stub
            .get(waiting_get(Duration::from_secs(90)))
            .await
            .unwrap();
        assert_eq!(data(got.into_inner()).unwrap(), "x");
    }
}
