//! Dead letters and redrive jobs across a channel.

use ferrymq_client::admin_wire::PlanJobRequest;
use ferrymq_client::wire;
use ferrymq_operations::Operations as _;
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{assert_has, check, json};
use ferrymq_tests::traffic::put_to;
use ferrymq_tests::wait::{block_until, require};

fn run(nodes: &Nodes, on: usize, command: &str, code: i32) -> (String, String) {
    check(&nodes.run_line(on, command), code)
}

#[tokio::test]
async fn a_transfer_is_not_consumption_and_the_receiver_logs_its_dead_letter() {
    let mut nodes = Nodes::pair().await;
    nodes.expect_logged(&["AMQ9544W"]);
    nodes.define(1, "DEFINE QLOCAL(PARKED)").await;
    nodes
        .define(1, "DEFINE QREMOTE(R) RNAME(NOSUCH) RQMNAME(QM2)")
        .await;
    let client = nodes.client(1).await;
    let mut put = put_to("PARKED", "x");
    put.message
        .get_or_insert_default()
        .descriptor
        .get_or_insert_default()
        .set_persistence(wire::Persistence::NonPersistent);
    client.put(put).await.expect("put");

    assert_has(
        &run(&nodes, 1, "dlq jobs plan PARKED --to R --canary 1,5", 2).1,
        "NOSUCH@QM2",
    );
    let admin = nodes.admin_client(1).await;
    let plan = PlanJobRequest {
        queue: "PARKED".into(),
        target: "R".into(),
        canary: vec![1],
        ..PlanJobRequest::default()
    };
    assert_eq!(
        admin
            .admin()
            .plan_job(plan)
            .await
            .expect_err("refused")
            .reason()
            .get(),
        2046
    );
    run(&nodes, 1, "dlq jobs plan PARKED --to R", 0);
    run(&nodes, 1, "dlq jobs start 1", 0);
    let job = || json(&run(&nodes, 1, "dlq jobs show 1 -o json", 0).0);
    block_until(|| require(job()["forwarded"] == 1, "nothing is forwarded"));
    assert_eq!(job()["consumed"], 0);

    let entry = "NOSUCH\tDLQ\tdead_lettered\t2085\tchannel QM1.TO.QM2";
    block_until(|| require(run(&nodes, 2, "dlq log", 0).0.contains(entry), entry));
    let dead = json(&run(&nodes, 2, "dlq browse DLQ -o ndjson", 0).0);
    assert_eq!(dead["dead_letter"]["channel"], "QM1.TO.QM2");

    // The message is not persistent: the log outlives it and records the loss.
    nodes.terminate(2);
    nodes.bring_up(2).await;
    let (log, _) = run(&nodes, 2, "dlq log", 0);
    for part in [entry, "discarded\t2162"] {
        assert_has(&log, part);
    }
}
