//! Ids of puts, final outcomes, and commits that are sent without waiting.

use ferrymq_proto::v1::UnitOfWorkState::{BackedOut, Committed, Unknown};
use ferrymq_proto::v1::{self, session_call::Call};
use ferrymq_tests::traffic::put_to;

use crate::client_api::support::*;

fn put_once(queue: &str, data: &'static str, unit: u8) -> v1::PutRequest {
    v1::PutRequest {
        unit_of_work_id: id(unit),
        ..put_to(queue, data)
    }
}

async fn resolve(stub: &mut Stub, unit: u8, age_ms: u64) -> v1::UnitOfWorkState {
    let request = v1::ResolveUnitOfWorkRequest {
        unit_of_work_id: id(unit),
        age_ms,
        ..Default::default()
    };
    stub.resolve_unit_of_work(request)
        .await
        .expect("resolved")
        .into_inner()
        .state()
}

#[tokio::test]
async fn regression_a_put_id_belongs_to_one_user_and_one_message() {
    let (mut nodes, mut stub) = node(&[]).await;
    let first = stub
        .put(put_once("A", "order", 1))
        .await
        .unwrap()
        .into_inner();
    nodes.kill(1);
    let mut stub = start(&mut nodes).await;
    assert_eq!(
        stub.put(put_once("A", "order", 1))
            .await
            .unwrap()
            .into_inner(),
        first
    );
    assert_eq!(reason(stub.put(put_once("B", "order", 1)).await), 9020);
    assert_eq!(reason(stub.put(put_once("A", "invoice", 1)).await), 9020);
    let mut other = stub_with(&nodes.application_as(1, "other"), &[CHANNEL]).await;
    other.put(put_once("B", "invoice", 1)).await.unwrap();
    assert_eq!(
        [nodes.depth(1, "A").await, nodes.depth(1, "B").await],
        [1, 1]
    );

    let mut session = Session::open(&mut stub).await;
    assert_eq!(session.reasons(vec![begin(2), put("A", 2)]).await, [0, 0]);
    assert_eq!(resolve(&mut other, 2, 0).await, BackedOut);
    assert_eq!(session.reasons(vec![commit(2)]).await, [0]);
}

#[tokio::test]
async fn regression_an_outcome_is_final_after_a_crash() {
    let (mut nodes, mut stub) = node(&[]).await;
    let hello = stub
        .handshake(v1::HandshakeRequest::default())
        .await
        .unwrap()
        .into_inner();
    let mut session = Session::open(&mut stub).await;
    let calls = vec![begin(1), put("A", 1), commit(1), begin(2), put("A", 2)];
    assert_eq!(session.reasons(calls).await, [0; 5]);
    stub.put(put_once("A", "x", 3)).await.unwrap();
    let inquiry = v1::GetUnitOfWorkRequest {
        unit_of_work_id: id(2),
        ..Default::default()
    };
    assert!(
        stub.get_unit_of_work(inquiry)
            .await
            .unwrap()
            .into_inner()
            .open
    );
    nodes.kill(1);
    let mut stub = start(&mut nodes).await;
    for (unit, age_ms, state) in [
        (1, 0, Committed),
        (2, 60_000, BackedOut),
        (3, 0, Committed),
        (4, 3_600_000, Unknown),
    ] {
        assert_eq!(resolve(&mut stub, unit, age_ms).await, state, "unit {unit}");
    }
    for (queue_manager_id, expected) in [(hello.queue_manager_id, 0), ("another".to_owned(), 2058)]
    {
        let request = v1::ResolveUnitOfWorkRequest {
            unit_of_work_id: id(1),
            queue_manager_id,
            ..Default::default()
        };
        assert_eq!(reason(stub.resolve_unit_of_work(request).await), expected);
    }
}

#[tokio::test]
async fn a_resolved_id_is_fenced_against_a_lingering_session_and_late_requests() {
    let (nodes, mut stub) = node(&[]).await;
    let mut old = Session::open(&mut stub).await;
    assert_eq!(old.reasons(vec![begin(1), put("A", 1)]).await, [0, 0]);
    for unit in 1..=3 {
        assert_eq!(resolve(&mut stub, unit, 0).await, BackedOut);
    }
    assert_eq!(old.reasons(vec![put("A", 1), commit(1)]).await, [2003; 2]);
    assert_eq!(
        old.reasons(vec![begin(2), put("A", 2), commit(2)]).await,
        [2255, 2255, 2003]
    );
    assert_eq!(reason(stub.put(put_once("A", "late", 3)).await), 2255);
    assert_eq!(nodes.depth(1, "A").await, 0);
}

#[tokio::test]
async fn regression_a_commit_behind_an_unseen_refusal_backs_out() {
    let (nodes, mut stub) = node(&["DEFINE QLOCAL(FULL) MAXDEPTH(0)"]).await;
    nodes.expect_logged(&["FMQ9021W"]);
    stub.put(put_to("B", "input")).await.unwrap();
    let mut session = Session::open(&mut stub).await;
    let join = v1::SettleCall {
        unit_of_work_id: id(3),
        settlement: v1::Settlement::Join.into(),
        ..Default::default()
    };
    for (unit, refused, code) in [
        (1, put("FULL", 1), 2053),
        (2, put("not a name", 2), 2085),
        (3, Call::Settle(join), 2019),
    ] {
        assert_eq!(
            session.reasons(vec![begin(unit), get("B", unit)]).await,
            [0, 0]
        );
        assert_eq!(
            session
                .reasons(vec![put("A", unit), refused, commit(unit)])
                .await,
            [0, code, 2003]
        );
    }
    // With the error sent, the rest commits, unless the client is strict and has not acknowledged it.
    let mut strict = stub_with(
        &nodes.application(1),
        &[CHANNEL, ("ferrymq-strict-commit", "true")],
    )
    .await;
    let mut strict = Session::open(&mut strict).await;
    for (session, unit, code, depths) in
        [(&mut strict, 4, 2003, [0, 1]), (&mut session, 5, 0, [1, 0])]
    {
        let calls = vec![
            begin(unit),
            get("B", unit),
            put("A", unit),
            put("FULL", unit),
            put("not a name", unit),
        ];
        assert_eq!(session.reasons(calls).await, [0, 0, 0, 2053, 2085]);
        assert_eq!(session.reasons(vec![commit(unit)]).await, [code]);
        assert_eq!(
            [nodes.depth(1, "A").await, nodes.depth(1, "B").await],
            depths
        );
    }
}

#[tokio::test]
async fn the_rust_client_commits_past_a_refusal_only_if_the_application_read_it() {
    let (nodes, _) = node(&["DEFINE QLOCAL(FULL) MAXDEPTH(0)"]).await;
    nodes.expect_logged(&["FMQ9021W"]);
    let client = nodes.client(1).await;
    let session = client.with_timeout(None).session().await.unwrap();
    for (reads, expected) in [(false, Err(2003)), (true, Ok(()))] {
        let unit = session.begin(None).await.unwrap();
        let refused = session
            .send_put(put_to("FULL", "x"), Some(unit))
            .await
            .unwrap();
        session.put(put_to("A", "x"), Some(unit)).await.unwrap();
        if reads {
            refused.wait().await.unwrap_err();
        }
        assert_eq!(
            session.commit(unit).await.map_err(|e| e.reason().get()),
            expected
        );
    }
    assert_eq!(nodes.depth(1, "A").await, 1);
}
