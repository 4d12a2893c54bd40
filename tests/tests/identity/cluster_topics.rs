//! Cluster topics on a cluster from `ferrymq init`, whose transmission queues have the names of its queue managers.

use ferrymq_tests::command_line::{assert_has, check};

use super::installation::Installation;

#[test]
fn regression_publications_take_the_cluster_channels() {
    let mut cluster = Installation::create("ferrymq init c", 2);
    cluster.start();
    for node in [1, 2] {
        let receiver = format!(
            "DEFINE CHANNEL(TO.QM{node}) CHLTYPE(CLUSRCVR) CLUSTER(HARBOUR) SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('OU=Nodes,O=FerryMQ')"
        );
        cluster.mqsc(node, &receiver);
    }
    cluster.mqsc(2, "DEFINE SUB(S) TOPICSTR('ferry') DEST(ORDERS)");
    cluster.mqsc(1, "DEFINE TOPIC(FERRY) TOPICSTR('ferry') CLUSTER(HARBOUR)");
    cluster.admin("pub ferry x -m QM1");
    cluster.wait_depth(2, "ORDERS", 1);

    let warnings = || {
        check(
            &cluster.run_as("admin", &["config", "check", "-m", "QM2"]),
            0,
        )
        .1
    };
    assert!(!warnings().contains("publications"));
    cluster.mqsc(2, "ALTER CHANNEL(TO.QM2) CHLTYPE(CLUSRCVR) MCAUSER('mca')");
    assert_has(
        &warnings(),
        "dead-letters the publications of cluster topics",
    );
}
