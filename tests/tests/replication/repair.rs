//! Replicas that are damaged or lost, backups, and forced recovery.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::time::Instant;

use ferrymq_client::wire::{ResolveUnitOfWorkRequest, UnitOfWorkState};
use ferrymq_tests::cluster::private_address;
use ferrymq_tests::wait::eventually;
use ferrymq_tests::warnings::{MEMBERS_CHANGE, REPLICA_REBUILT};

use crate::replication::support::{Group, configure_replica, numbered};

fn store(group: &Group, number: usize) -> PathBuf {
    group.nodes.data(number).join("qmgrs/QM1")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_damaged_replica_and_a_wiped_node_are_rebuilt_from_their_peers() {
    let mut group = Group::start().await;
    group.put_all("Q", 0..5).await;
    group.kill(2);
    group.declare_fault(0, REPLICA_REBUILT);
    fs::write(store(&group, 2).join("journal/journal.meta"), "damaged").unwrap();
    let monitoring = private_address();
    group
        .nodes
        .configure(2, "listen", &format!("metrics = '{monitoring}'"));
    group.restart(2);
    group.nodes.wait_logged(2, "FMQ9853W").await;
    assert_eq!(
        fs::read_dir(group.nodes.data(2).join("set-aside"))
            .unwrap()
            .count(),
        1
    );
    group.switch_to(2).await;
    group.in_sync().await;
    let (mut scrape, mut metrics) = (TcpStream::connect(monitoring).unwrap(), String::new());
    scrape.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    scrape.read_to_string(&mut metrics).unwrap();
    let is_counted = |line: &str| {
        line.starts_with("ferrymq_replica_faults_total")
            && line.contains("damaged")
            && line.ends_with(" 1.0")
    };
    assert!(metrics.lines().any(is_counted), "{metrics}");

    // Node 1 created the queue manager, and must not do so again.
    group.kill(1);
    group.declare_fault(0, MEMBERS_CHANGE);
    group.nodes.lose_disk(1);
    configure_replica(&group.nodes, 1);
    group.put_all("Q", 5..10).await;
    eventually(async || group.try_run(2, "cluster token --replace n1 --out n1.token")).await;
    eventually(async || group.try_run(2, "cluster join --config n1.toml --token-file n1.token"))
        .await;
    group.restart(1);
    group.switch_to(1).await;
    group.in_sync().await;
    assert_eq!(group.numbers("Q").await, Vec::from_iter(0..10));

    group.kill(1);
    let check = "store check data1/qmgrs/QM1";
    let report = group.run(1, check);
    assert!(report.contains(" Q: 10 messages"), "{report}");
    fs::remove_file(store(&group, 1).join("journal/replica.state")).unwrap();
    group.try_run(1, check).unwrap_err();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_forced_recovery_continues_from_the_survivor_and_supersedes_the_others() {
    let mut group = Group::start_for_elections().await;
    group.put_all("Q", 0..3).await;
    group.switch_to(3).await;
    let sent = Instant::now();
    let outcome = async |group: &Group, number| {
        let request = ResolveUnitOfWorkRequest {
            unit_of_work_id: numbered("Q", number).unit_of_work_id,
            age_ms: u64::try_from(sent.elapsed().as_millis()).unwrap(),
            ..Default::default()
        };
        let resolve = group.call(async |client| client.resolve_unit_of_work(request.clone()).await);
        resolve.await.unwrap().state()
    };
    assert_eq!(outcome(&group, 100).await, UnitOfWorkState::BackedOut);
    group.kill(1);
    group.kill(2);

    // The definitions have no majority either.
    eventually(async || group.try_run(3, "replica recover QM1 --from n3 --yes")).await;
    group.put_all("Q", 3..5).await;
    // Only the lost replicas may have had its commit.
    assert_eq!(outcome(&group, 101).await, UnitOfWorkState::Unknown);

    for number in [1, 2] {
        group.restart(number);
        group.nodes.wait_logged(number, "FMQ9853W").await;
    }
    group
        .nodes
        .wait_logged(1, "node n3 belongs to a newer group")
        .await;
    group.switch_to(1).await;
    assert_eq!(group.numbers("Q").await, [0, 1, 2, 3, 4]);
    assert_eq!(outcome(&group, 102).await, UnitOfWorkState::Unknown);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_restored_backup_yields_to_a_living_group_and_revives_a_lost_one() {
    let mut group = Group::start_for_elections().await;
    group.put_all("Q", 0..3).await;
    group.switch_to(1).await;
    group.switch_to(2).await;
    eventually(async || group.try_run(1, "backup create backup")).await;
    group.put_all("Q", 3..5).await;

    group.kill(1);
    fs::remove_dir_all(store(&group, 1)).unwrap();
    group.run(1, "backup restore backup data1");
    group.restart(1);
    group.nodes.wait_logged(1, "FMQ9853W").await;
    group.switch_to(1).await;
    assert_eq!(group.numbers("Q").await, [0, 1, 2, 3, 4]);

    for number in 1..=3 {
        group.kill(number);
        fs::remove_dir_all(store(&group, number)).unwrap();
    }
    group.run(2, "backup restore backup data2");
    for number in 1..=3 {
        group.restart(number);
    }
    group.nodes.wait_logged(2, "FMQ9852E").await;
    eventually(async || group.try_run(2, "replica recover QM1 --from n2 --yes")).await;
    group.switch_to(3).await;
    assert_eq!(group.numbers("Q").await, [0, 1, 2]);
}
