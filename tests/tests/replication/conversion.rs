//! Planned changes: from one copy to three, handovers, and moving a replica to another node.

use ferrymq_client::wire;
use ferrymq_operations::Operations as _;
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::assert_has;
use ferrymq_tests::traffic::{get_from, put_to};
use ferrymq_tests::wait::eventually;
use ferrymq_tests::warnings::MEMBERS_CHANGE;

use crate::replication::support::{Group, number_of, numbered};

async fn single_copy(count: usize) -> Group {
    let nodes = Nodes::prepare(count, true).await;
    Group::start_on(nodes).await
}

/// `ALTER QMGR REPLICAS`. A node that is slow to answer counts as unreachable, and the command is then refused.
async fn set_replicas(group: &Group, on: usize, list: &str) -> Result<String, String> {
    let command = format!("ALTER QMGR REPLICAS({list})");
    eventually(async || match group.nodes.mqsc(on, 1, &command).await {
        Err(refusal) if refusal.contains("is not reachable") => Err(refusal),
        result => Ok(result),
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_running_queue_manager_is_converted_with_its_messages_and_sessions() {
    let mut group = single_copy(3).await;
    for (list, expected) in [("n1,n2,n9", "n1, n2, n3"), ("n2", "must include node n1")] {
        let refusal = set_replicas(&group, 1, list).await.unwrap_err();
        assert!(refusal.contains(expected), "{refusal}");
    }
    group
        .mqsc("DEFINE QLOCAL(FAST) NPMCLASS(HIGH) REPLACE")
        .await;
    let refusal = set_replicas(&group, 1, "n1,n2,n3").await.unwrap_err();
    assert!(refusal.contains("FMQ8320E"), "{refusal}");
    group.mqsc("ALTER QLOCAL(FAST) NPMCLASS(NORMAL)").await;
    group.put_all("Q", 0..20).await;
    let session = group.client(1).await.session().await.unwrap();
    let mut fast = put_to("FAST", "message 7");
    fast.message
        .as_mut()
        .unwrap()
        .descriptor
        .as_mut()
        .unwrap()
        .set_persistence(wire::Persistence::NonPersistent);
    session.put(fast, None).await.unwrap();
    let unit = session.begin(None).await.unwrap();
    assert_eq!(
        number_of(
            &session
                .get(get_from("Q"), Some(unit))
                .await
                .unwrap()
                .unwrap()
        ),
        0
    );

    set_replicas(&group, 3, "n1,n2,n3").await.unwrap();
    // While the store is converted, the other nodes find no active replica to pass a command on to.
    group.declare_fault(0, &[]);
    let mut next = 20;
    eventually(async || {
        session.put(numbered("Q", next), None).await.unwrap();
        next += 1;
        let status = group.mqsc("DISPLAY QMSTATUS").await;
        status.find("QUORUM(3/3)").ok_or(status)
    })
    .await;
    group.in_sync().await;
    session.commit(unit).await.unwrap();
    assert_eq!(group.numbers("FAST").await, [7]);
    let standby = group
        .client(2)
        .await
        .put(numbered("Q", 9999))
        .await
        .unwrap_err();
    assert_eq!(
        (standby.reason().get(), standby.object()),
        (2543, Some(group.nodes.connection_name(1).as_str()))
    );

    drop(session);
    group.terminate(1);
    assert_has(&group.nodes.logged(1), "handed the queue manager over");
    assert_eq!(group.numbers("Q").await, Vec::from_iter(1..next));
    assert!(group.browse("FAST").await.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_node_leaves_only_after_its_replica_has_moved() {
    let group = single_copy(4).await;
    group.put_all("Q", 0..5).await;
    set_replicas(&group, 4, "n1,n2,n3").await.unwrap();
    group.in_sync().await;
    let refusal = group.try_run(4, "cluster leave n1 --yes").unwrap_err();
    assert!(refusal.contains("holds a replica of QM1"), "{refusal}");
    let refusal = group
        .try_run(3, "replica recover QM1 --from n3 --yes")
        .unwrap_err();
    assert!(refusal.contains("has a majority"), "{refusal}");

    group.declare_fault(1, MEMBERS_CHANGE);
    group.mqsc("ALTER QMGR REPLICAS(n2,n3,n4)").await;
    group.nodes.wait_logged(1, "FMQ9854I").await;
    assert!(!group.nodes.data(1).join("qmgrs/QM1").exists());
    group.in_sync().await;
    group.switch_to(4).await;
    assert_eq!(group.numbers("Q").await, [0, 1, 2, 3, 4]);
    // Without a name, node 1 means QM1, although the node that it forwards to would mean QM4.
    let shown = eventually(async || {
        let client = group.nodes.admin_client(1).await;
        let answer = client.admin().run_mqsc("", "DISPLAY QMGR").await;
        answer.map_err(|error| error.to_string())
    })
    .await;
    assert!(shown.lines.concat().contains("QMNAME(QM1)"), "{shown:?}");
    eventually(async || group.try_run(4, "cluster leave n1 --yes")).await;
}
