//! The active replica dies, is paused, or loses its majority.

use std::collections::BTreeSet;

use ferrymq_client::{Client, wire};
use ferrymq_tests::command_line::{assert_has, json};
use ferrymq_tests::traffic::{get_from, put_to, subscribe_to};
use ferrymq_tests::wait::eventually;
use ferrymq_types::ReasonCode;

use crate::replication::support::{Group, is_failover, numbered};

// Starting a group takes longer than a failover, so each test runs two scenarios.

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn messages_and_definitions_survive_failovers() {
    let mut group = Group::start_for_elections().await;
    Box::pin(stored_state_survives_the_death_of_the_active_replica(
        &mut group,
    ))
    .await;
    Box::pin(the_successor_has_the_last_definitions(&mut group)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_leader_without_a_majority_is_fenced() {
    let mut group = Group::start_for_elections().await;
    Box::pin(a_paused_leader_acknowledges_nothing_and_hands_out_nothing(
        &mut group,
    ))
    .await;
    Box::pin(without_a_majority_calls_fail_clearly_until_it_is_back(
        &mut group,
    ))
    .await;
}

async fn back_out_first(group: &Group, queue: &str) {
    let fail = async |client: &Client| {
        let session = client.session().await?;
        let unit = session.begin(None).await?;
        session.get(get_from(queue), Some(unit)).await?;
        session.back(unit).await
    };
    group.call(fail).await.expect("back out");
}

fn subscription() -> wire::SubscribeCall {
    wire::SubscribeCall {
        queue: "NEWS".into(),
        ..subscribe_to("S", "news")
    }
}

async fn resolve(group: &Group, number: u32) -> wire::UnitOfWorkState {
    let request = wire::ResolveUnitOfWorkRequest {
        unit_of_work_id: numbered("Q", number).unit_of_work_id,
        age_ms: 1,
        ..Default::default()
    };
    let resolved = group
        .call(async |client| client.resolve_unit_of_work(request.clone()).await)
        .await;
    resolved.expect("resolve").state()
}

async fn stored_state_survives_the_death_of_the_active_replica(group: &mut Group) {
    for queue in ["LATER", "NEWS", "ORDERS"] {
        group.mqsc(&format!("DEFINE QLOCAL({queue}) REPLACE")).await;
    }
    group
        .mqsc("DEFINE REDELIVERY('ORDERS') REPLACE MAXFAIL(1) DLQMODE(INDIVIDUAL)")
        .await;
    group.put_all("Q", 0..10).await;
    back_out_first(group, "Q").await;
    let delayed = wire::PutRequest {
        delivery_delay_ms: 3_600_000,
        ..numbered("LATER", 0)
    };
    group
        .call(async |client| client.put(delayed.clone()).await)
        .await
        .expect("the call succeeds");
    group
        .call(async |client| {
            client
                .session()
                .await?
                .subscribe(subscription())
                .await?
                .close()
                .await
        })
        .await
        .expect("the call succeeds");
    group.put_all("ORDERS", 0..1).await;
    back_out_first(group, "ORDERS").await;
    let plan = async || group.try_run(2, "dlq jobs plan DLQ.ORDERS --why fixed");
    group.after_faults(plan).await;
    assert_eq!(resolve(group, 50).await, wire::UnitOfWorkState::BackedOut);
    let before = group.browse("Q").await;
    assert!(
        before[0]
            .descriptor
            .as_ref()
            .expect("a descriptor")
            .backout_count
            > 0
    );
    let uncommitted = async |client: &Client| {
        let session = client.session().await?;
        let unit = session.begin(None).await?;
        session.put(put_to("Q", "message 99"), Some(unit)).await?;
        Ok(session)
    };
    let _session = group.call(uncommitted).await.expect("the call succeeds");

    let (old, _) = group.active().await;
    group.kill(old);

    assert_eq!(group.browse("Q").await, before);
    assert_eq!(resolve(group, 9).await, wire::UnitOfWorkState::Committed);
    let late = group
        .call(async |client| client.put(numbered("Q", 50)).await)
        .await;
    assert!(
        late.is_err(),
        "a put that was resolved as backed out took effect"
    );
    // The first five are repeats.
    group.put_all("Q", 5..15).await;
    assert_eq!(group.numbers("Q").await, Vec::from_iter(0..15));
    let ids: BTreeSet<_> = group
        .browse("Q")
        .await
        .into_iter()
        .map(|m| m.descriptor.expect("a descriptor").message_id)
        .collect();
    assert_eq!(ids.len(), 15);

    assert_has(
        &group.mqsc("DISPLAY QLOCAL(LATER) CURDEPTH").await,
        "CURDEPTH(1)",
    );
    assert_eq!(
        group
            .call(async |client| client.get(get_from("LATER")).await)
            .await
            .expect("the call succeeds"),
        None
    );
    let publication = wire::PutRequest {
        topic_string: "news".into(),
        ..numbered("", 3)
    };
    group
        .call(async |client| client.put(publication.clone()).await)
        .await
        .expect("the call succeeds");
    assert_eq!(group.numbers("NEWS").await, [3]);

    let standby = group.others(group.active().await.0)[0];
    eventually(async || {
        let job = json(&group.try_run(standby, "dlq jobs show 1 -o json")?);
        if job["moved"] == 1 {
            return Ok(());
        }
        group.try_run(standby, "dlq jobs start 1")?;
        Err(job.to_string())
    })
    .await;
    assert_eq!(group.numbers("ORDERS").await, [0]);
    group.restart(old);
}

async fn the_successor_has_the_last_definitions(group: &mut Group) {
    group.mqsc("DEFINE QLOCAL(OLD) REPLACE").await;
    group
        .mqsc("SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('app') AUTHADD(CONNECT)")
        .await;
    for profile in ["'**'", "Q"] {
        group
            .mqsc(&format!(
                "SET AUTHREC PROFILE({profile}) OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(PUT,BROWSE)"
            ))
            .await;
    }
    group.put_all("OLD", 0..1).await;
    group.put_all("Q", 0..1).await;
    // One of the two survivors has missed all changes.
    let behind = group.others(group.active().await.0)[0];
    group.kill(behind);
    group.mqsc("DEFINE QLOCAL(NEW) REPLACE").await;
    group.put_all("NEW", 0..1).await;
    group.mqsc("DELETE QLOCAL(OLD) PURGE IGNSTATE(YES)").await;
    let (old, _) = group.active().await;
    group
        .mqsc("SET AUTHREC PROFILE(Q) OBJTYPE(QUEUE) PRINCIPAL('app') AUTHRMV(PUT)")
        .await;
    group.kill(old);
    group.restart(behind);
    group.nodes.expect_logged(&["AMQ8077W"]);

    for (queue, reason) in [
        ("Q", ReasonCode::NOT_AUTHORIZED),
        ("OLD", ReasonCode::UNKNOWN_OBJECT_NAME),
    ] {
        let refused = group
            .call(async |client| client.put(numbered(queue, 100)).await)
            .await;
        assert_eq!(refused.expect_err("the call is refused").reason(), reason);
    }
    assert_eq!(group.numbers("NEW").await, [0]);
    group.mqsc("DEFINE QLOCAL(OLD) REPLACE").await;
    assert!(group.browse("OLD").await.is_empty());
}

async fn a_paused_leader_acknowledges_nothing_and_hands_out_nothing(group: &mut Group) {
    group.put_all("Q", 0..1).await;
    let begin = async || {
        let (old, client) = group.active().await;
        let session = client.session().await.map_err(|e| e.to_string())?;
        let unit = session.begin(None).await.map_err(|e| e.to_string())?;
        Ok((old, session, unit))
    };
    let (old, session, unit) = group.after_faults(begin).await;
    group.pause(old);
    group.active().await;
    group.mqsc("CLEAR QLOCAL(Q)").await;
    group.put_all("Q", 1..2).await;

    // These wait in the socket of an engine that still has message 0.
    let get = session.send_get(get_from("Q"), Some(unit)).await;
    let put = session.send_put(numbered("Q", 2), None).await;
    group.resume(old);
    let get = async { get?.wait().await }
        .await
        .expect_err("the call is refused");
    let put = async { put?.wait().await }
        .await
        .expect_err("the call is refused");
    assert!(is_failover(&get) && is_failover(&put), "{get}; {put}");

    group.switch_to(old).await;
    assert_eq!(group.numbers("Q").await, [1]);
}

async fn without_a_majority_calls_fail_clearly_until_it_is_back(group: &mut Group) {
    group.put_all("Q", 2..3).await;
    let (active, client) = group.active().await;
    let others = group.others(active);
    for number in &others {
        group.kill(*number);
    }
    // It has not noticed yet. Neither of these reads writes anything, so only the fence holds them back.
    let unknown = wire::GetRequest {
        message_id: vec![7; 24].into(),
        ..get_from("Q")
    };
    let (get, display) = tokio::join!(
        client.get(unknown),
        group.nodes.mqsc(active, 1, "DISPLAY QLOCAL(Q)")
    );
    assert!(is_failover(&get.expect_err("the call is refused")));
    display.expect_err("the call is refused");
    eventually(async || {
        let error = client
            .put(numbered("Q", 3))
            .await
            .expect_err("the call is refused");
        let text = error.to_string();
        let is_clear = error.reason() == ReasonCode::Q_MGR_NOT_AVAILABLE
            && text.contains("no majority of its nodes (n1, n2, n3)");
        is_clear.then_some(()).ok_or(text)
    })
    .await;

    group.restart(others[0]);
    group.put_all("Q", 3..5).await;
    assert_eq!(group.numbers("Q").await, [1, 2, 3, 4]);
}
