//! Status, switch and recovery report no more than is true, and a node that joins again gets its replicas back.

use std::collections::VecDeque;
use std::fs;

use ferrymq_operations::Transport as _;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::replication_server::{Replication, ReplicationServer};
use ferrymq_proto::status::CallError;
use ferrymq_tests::command_line::{Home, assert_has, check, json, text};
use ferrymq_tests::slow_disk::HUNG;
use ferrymq_tests::wait::eventually;
use ferrymq_tests::warnings::{MEMBERS_CHANGE, REPLICA_REBUILT};
use ferrymq_types::ReasonCode;
use serde_json::Value;
use tokio::sync::Mutex;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};

use crate::replication::support::{Group, STEADY};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_a_node_that_joins_again_with_its_stores_gets_its_replica_back() {
    let mut group = Group::start().await;
    group.put_all("Q", 0..3).await;
    group.kill(3);
    group.declare_fault(0, &[MEMBERS_CHANGE, REPLICA_REBUILT].concat());
    fs::remove_dir_all(group.nodes.data(3).join("metadata")).unwrap();
    group.nodes.reconfigure(3, "id = 3\n", "");
    eventually(async || group.try_run(1, "cluster token --replace n3 --out n3.token")).await;
    eventually(async || group.try_run(1, "cluster join --config n3.toml --token-file n3.token"))
        .await;
    group.restart(3);
    group.in_sync().await;
    group.run(1, "replica status --wait --timeout 60s");
    group.nodes.wait_logged(3, "FMQ9853W").await;
    group.switch_to(3).await;
    assert_eq!(group.numbers("Q").await, [0, 1, 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_commands_wait_for_a_successor_and_leave_gives_no_advice_for_a_moved_replica() {
    let mut group = Group::start_for_elections().await;
    group.switch_to(1).await;
    group.in_sync().await;
    group.kill(1);
    let display = ["mqsc", "QM1", "--timeout=60s", "-e", "DISPLAY QMSTATUS"];
    let (shown, _) = check(&group.nodes.run(2, &display), 0);
    assert!(shown.contains("ROLE(ACTIVE)"), "{shown}");

    group.declare_fault(1, MEMBERS_CHANGE);
    group.mqsc("ALTER QMGR REPLICAS('n2')").await;
    let (left, remarks) = eventually(async || {
        let output = group
            .nodes
            .run(2, &["cluster", "leave", "n1", "--yes", "-ojson"]);
        let remarks = text(&output.stderr);
        if output.status.success() {
            Ok((json(&text(&output.stdout)), remarks))
        } else {
            Err(remarks)
        }
    })
    .await;
    assert_eq!(left["qmgrs"], json("[]"));
    assert!(!remarks.contains("node.qmgrs"), "{remarks}");
}

/// Leaves node 1 empty, node 2 with a restored backup and node 3 with its replica. Returns the copies that node 1 reports.
async fn restore_on_node_2(group: &mut Group) -> Value {
    group.switch_to(3).await;
    for number in 1..=3 {
        group.kill(number);
    }
    for number in [1, 2] {
        fs::remove_dir_all(group.nodes.data(number).join("qmgrs/QM1")).expect("delete the store");
    }
    group.run(2, "backup restore backup data2");
    for number in 1..=3 {
        group.restart(number);
    }
    eventually(async || {
        let copies = json(&group.try_run(1, "replica status -ojson")?)["qmgrs"][0]["copies"].take();
        let states = [0, 1, 2].map(|index| copies[index]["state"].as_str());
        if states == ["empty", "restored", "voter"].map(Some) {
            Ok(copies)
        } else {
            Err(copies.to_string())
        }
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_a_recovery_discards_a_later_copy_only_when_told_to() {
    let mut group = Group::start_for_elections().await;
    group.put_all("Q", 0..10).await;
    group.switch_to(2).await;
    eventually(async || group.try_run(2, "backup create backup")).await;
    group.put_all("Q", 10..20).await;
    let copies = restore_on_node_2(&mut group).await;
    let [empty, restored, voter] = [0, 1, 2].map(|n| copies[n]["position"].as_u64().unwrap());
    assert!(
        empty == 0 && restored >= 10 && voter >= restored + 10,
        "{copies}"
    );
    let table = group.run(3, "replica status");
    let row = format!("QM1\tn2\trestored\t{}\t{restored}\n", copies[1]["epoch"]);
    assert!(table.contains(&row), "{table}");

    let refusal = group
        .try_run(1, "replica recover QM1 --from n2 --yes")
        .unwrap_err();
    assert!(refusal.contains("node n3 has a later copy"), "{refusal}");
    let client = group.nodes.admin_client(2).await;
    let request = pb::RecoverFromCopyRequest {
        queue_manager: "QM1".into(),
        node: "n2".into(),
        discard_later_data: false,
    };
    let refusal = client.admin().call(request).await.unwrap_err();
    assert_has(&refusal.to_string(), "node n3 has a later copy");

    let recovered = json(&group.run(1, "replica recover QM1 --from n3 --yes -ojson"));
    assert_eq!(recovered["source"], copies[2]);
    assert_eq!(group.numbers("Q").await, Vec::from_iter(0..20));

    group.in_sync().await;
    restore_on_node_2(&mut group).await;
    let discard = "replica recover QM1 --from n2 --yes --discard-later-data";
    let (said, warnings) = check(&group.output(1, discard), 0);
    assert!(said.contains(&format!("position {restored};")), "{said}");
    assert!(warnings.contains("the later copy on n3"), "{warnings}");
    assert_eq!(group.numbers("Q").await, Vec::from_iter(0..10));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_a_node_with_old_definitions_is_not_counted_and_not_switched_to() {
    let (group, disks) = Group::start_on_slow_disks(STEADY).await;
    eventually(async || group.try_run(1, "cluster leader transfer n1")).await;
    group.switch_to(1).await;
    disks.delay(3, &group.nodes.data(3).join("metadata"), HUNG);
    for queue in ["A", "B"] {
        group
            .mqsc_on(1, &format!("DEFINE QLOCAL({queue}) REPLACE"))
            .await;
    }
    let refusal = group.try_run(2, "replica switch QM1 --to n3").unwrap_err();
    assert_has(&refusal, "has the definitions up to index");
    eventually(async || {
        let status = json(&group.try_run(2, "replica status -ojson")?);
        let n3 = &status["qmgrs"][0]["replicas"][2];
        let is_named = n3["problem"]
            .as_str()
            .is_some_and(|text| text.contains("definitions"));
        if is_named && n3["in_sync"] == false {
            Ok(())
        } else {
            Err(status.to_string())
        }
    })
    .await;
    check(
        &group
            .nodes
            .run(2, &["replica", "status", "--wait", "--timeout=2s"]),
        7,
    );
    let (health, _) = check(&group.nodes.run(2, &["cluster", "health", "-ojson"]), 1);
    assert_eq!(json(&health)["may_fail"], 0, "{health}");
    disks.heal(3);

    group.run(1, "replica status --wait --timeout 60s");
    eventually(async || group.try_run(1, "replica switch QM1 --to n3")).await;
    group.run(2, "dump --all -m QM1");
    assert!(!group.nodes.logged(3).contains("FMQ9855E"));
}

/// Gives these answers, and never answers again.
struct Answers(Mutex<VecDeque<Result<Vec<pb::ReplicaSet>, Status>>>);

#[tonic::async_trait]
impl Replication for Answers {
    async fn list_replicas(
        &self,
        _: Request<pb::ListReplicasRequest>,
    ) -> Result<Response<pb::ListReplicasResponse>, Status> {
        let Some(answer) = self.0.lock().await.pop_front() else {
            return std::future::pending().await;
        };
        answer.map(|replica_sets| Response::new(pb::ListReplicasResponse { replica_sets }))
    }

    async fn switch_active(
        &self,
        _: Request<pb::SwitchActiveRequest>,
    ) -> Result<Response<pb::SwitchActiveResponse>, Status> {
        Err(Status::unimplemented("switch"))
    }

    async fn force_recovery(
        &self,
        _: Request<pb::ForceRecoveryRequest>,
    ) -> Result<Response<pb::ForceRecoveryResponse>, Status> {
        Err(Status::unimplemented("recover"))
    }

    async fn list_copies(
        &self,
        _: Request<pb::ListCopiesRequest>,
    ) -> Result<Response<pb::ListCopiesResponse>, Status> {
        Err(Status::unimplemented("copies"))
    }

    async fn recover_from_copy(
        &self,
        _: Request<pb::RecoverFromCopyRequest>,
    ) -> Result<Response<pb::RecoverFromCopyResponse>, Status> {
        Err(Status::unimplemented("recover"))
    }
}

/// Checks that `replica status --wait` outlasts `answers`, and then times out with the problem of a group without a majority.
fn check_wait_after(mut answers: Vec<Result<Vec<pb::ReplicaSet>, Status>>) {
    answers.push(Ok(vec![pb::ReplicaSet {
        queue_manager: "QM1".into(),
        ..pb::ReplicaSet::default()
    }]));
    let incoming = TcpIncoming::bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let url = format!("--url=http://{}", incoming.local_addr().unwrap());
    let service = ReplicationServer::new(Answers(Mutex::new(answers.into())));
    tokio::spawn(tonic::transport::Server::builder().serve_with_incoming(service, incoming));
    let output = Home::new().run(&["replica", "status", "--wait", "--timeout=8s", &url]);
    let (_, error) = check(&output, 7);
    assert!(error.contains("QM1 has no active replica"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_a_wait_that_times_out_during_a_call_prints_the_last_problems() {
    check_wait_after(vec![]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_a_wait_lasts_until_a_new_cluster_has_replicas() {
    let unknown = CallError::new(ReasonCode::Q_MGR_NAME_ERROR, None, None);
    check_wait_after(vec![Err(unknown.to_status()), Ok(vec![])]);
}
