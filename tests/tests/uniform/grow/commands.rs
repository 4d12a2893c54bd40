//! `ferrymq qmgr`, `cluster balance` and `cluster drain` in a cluster that is not uniform.

use ferrymq_tests::command_line::json;
use ferrymq_tests::wait::{block_until, require};
use serde_json::json;

use super::site::Site;

/// Gives QM1 a remote queue `TO.NEW` and a channel to queue `IN` of `NEW`, which runs on node 3.
fn connect_new(site: &Site) {
    site.mqsc("NEW", "DEFINE QLOCAL(IN) DEFPSIST(YES)");
    site.mqsc(
        "NEW",
        "DEFINE CHANNEL(QM1.NEW) CHLTYPE(RCVR) SSLCIPH(ANY_TLS12_OR_HIGHER)",
    );
    let ccdt = json(&site.run("ccdt export"));
    let mut entries = ccdt["channel"]
        .as_array()
        .unwrap()
        .iter()
        .map(|c| &c["clientConnection"]);
    let address = &entries.find(|c| c["queueManager"] == "QM3").unwrap()["connection"][0];
    let (host, port) = (address["host"].as_str().unwrap(), &address["port"]);
    for command in [
        "DEFINE QLOCAL(NEW) USAGE(XMITQ) REPLACE".to_owned(),
        "DEFINE QREMOTE(TO.NEW) RNAME(IN) RQMNAME(NEW) DEFPSIST(YES) REPLACE".to_owned(),
        format!(
            "DEFINE CHANNEL(QM1.NEW) CHLTYPE(SDR) XMITQ(NEW) CONNAME('{host}({port})') SHORTTMR(1) \
             SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('CN=QM3,OU=Nodes') REPLACE"
        ),
        "START CHANNEL(QM1.NEW)".to_owned(),
    ] {
        site.mqsc("QM1", &command);
    }
}

#[test]
fn a_queue_manager_is_created_moved_and_deleted_without_losing_or_inheriting_a_message() {
    let mut site = Site::start(&[], "");
    // The sender outlives its partner, and node 2 keeps QM2 in its configuration.
    site.nodes
        .expect_logged(&["AMQ9520E", "AMQ9999E", "FMQ9636W"]);
    site.refuse("qmgr create QM1", 1, &["QM1 already exists"]);
    site.refuse(
        "qmgr create NEW --replicas 2",
        1,
        &["cannot have 2 replicas"],
    );
    site.refuse(
        "qmgr create NEW --replicas 5",
        1,
        &["needs 5 nodes, but only 3"],
    );
    site.refuse(
        "qmgr create NEW --node nowhere",
        1,
        &["node1, node2, node3"],
    );
    site.run("qmgr create NEW --node node3");
    connect_new(&site);
    site.run("put -m QM1 TO.NEW first");
    site.wait_depth("NEW", "IN", 1);
    site.restart(3);
    site.wait_depth("NEW", "IN", 1);
    site.refuse(
        "qmgr delete NEW",
        1,
        &["NEW holds 1 message on IN", "--yes"],
    );
    site.refuse(
        "qmgr delete NEW --hand-over --yes",
        1,
        &["no uniform cluster"],
    );

    site.refuse(
        "qmgr move NEW --to node2",
        1,
        &["SSLPEER", "QM1.NEW on QM1"],
    );
    site.mqsc(
        "QM1",
        "ALTER CHANNEL(QM1.NEW) CHLTYPE(SDR) SSLPEER('OU=Nodes')",
    );
    site.run("qmgr move NEW --to node2");
    assert_eq!(site.listed("NEW")["nodes"], json!(["node2"]));
    site.wait_no_store(3, "NEW");
    site.nodes.kill(3);
    site.run("put -m QM1 TO.NEW second");
    site.wait_depth("NEW", "IN", 2);
    site.restart(3);

    site.mqsc("NEW", "CLEAR QLOCAL(IN)");
    site.mqsc("QM1", "STOP CHANNEL(QM1.NEW)");
    block_until(|| {
        let shown = site.mqsc("QM1", "DISPLAY CHSTATUS(QM1.NEW)");
        shown.contains("STATUS(STOPPED)").then_some(()).ok_or(shown)
    });
    site.run("put -m QM1 TO.NEW third");
    site.refuse("qmgr delete NEW", 1, &["QM1 has 1 message for NEW"]);
    site.mqsc("QM1", "CLEAR QLOCAL(NEW)");
    site.mqsc("NEW", "DEFINE SUB(FEED) TOPICSTR('news') DEST(IN)");
    site.refuse("qmgr delete NEW", 1, &["durable subscription \"FEED\""]);
    site.mqsc("NEW", "DELETE SUB(FEED)");
    site.run("qmgr delete NEW");
    site.wait_no_store(2, "NEW");
    site.run("qmgr create NEW --node node3");
    connect_new(&site);
    site.run("put -m QM1 TO.NEW fourth");
    site.wait_depth("NEW", "IN", 1);

    site.nodes.kill(2);
    site.refuse("qmgr delete QM2", 1, &["QM2 does not answer"]);
    site.run("qmgr delete QM2 --yes");
    assert!(site.has_store(2, "QM2"));
    site.restart(2);
    site.wait_no_store(2, "QM2");
    site.restart(2);
    assert!(site.nodes.logged(2).contains("FMQ9636W") && site.listed("QM2").is_null());
}

#[test]
fn replicas_spread_over_zones_and_an_interrupted_drain_is_completed_by_repeating_it() {
    let mut site = Site::start(&[], "aab");
    site.run("qmgr create A --replicas 3 --node node1");
    site.mqsc("A", "DEFINE QLOCAL(IN)");
    site.refuse(
        "cluster drain node2",
        3,
        &["A cannot move: it needs 3 nodes", "QM2 was not moved"],
    );
    assert_eq!(site.listed("node2")["state"], "draining");
    site.refuse("qmgr create B --node node2", 1, &["node2 is drained"]);
    site.run("cluster drain node2 --cancel");

    site.add_node(4, Some('c'));
    site.run("qmgr create B --replicas 3 --node node1");
    let nodes = |name: &str| {
        let mut nodes: Vec<String> =
            serde_json::from_value(site.listed(name)["nodes"].clone()).unwrap();
        nodes.sort();
        nodes
    };
    assert_eq!(nodes("B"), ["node1", "node3", "node4"]);
    site.run("replica status --wait");
    let plan = json(&site.run("cluster balance --replicas --dry-run -ojson"));
    assert_eq!(plan["moves"][0]["qmgr"], "A");
    assert_eq!(nodes("A"), ["node1", "node2", "node3"]);
    site.run("cluster balance --replicas");
    assert_eq!(nodes("A")[1..], ["node3", "node4"]);
    assert_eq!(site.listed("node4")["active"], 1);

    site.run("qmgr create C --replicas 1 --node node4");
    site.refuse("cluster leave node4 --yes", 1, &["cluster drain node4"]);
    let mut drain = site
        .nodes
        .command(1, &["cluster", "drain", "node4", "-q"])
        .spawn()
        .unwrap();
    block_until(|| require(!nodes("A").contains(&"node4".into()), "A stays"));
    drain.kill().and_then(|()| drain.wait()).unwrap();
    site.run("cluster drain node4");
    for name in ["A", "B", "C"] {
        site.wait_no_store(4, name);
    }
    site.run("cluster leave node4 --yes");
    site.nodes.kill(4);
    for name in ["A", "B", "C"] {
        site.mqsc(name, "PING QMGR");
    }
    site.run("qmgr delete A");
    for node in 1..=3 {
        site.wait_no_store(node, "A");
    }
}

#[test]
fn publications_for_a_deleted_member_do_not_block_the_handover_of_their_sender() {
    const TO_QM3: &str = "SYSTEM.CLUSTER.TRANSMIT.UC.QM3";
    let site = Site::start(&["--uniform"], "");
    site.wait_depth("QM1", TO_QM3, 0);
    // QM1 has then applied all that the other nodes defined at their start.
    site.mqsc("QM1", "DEFINE QLOCAL(BARRIER)");
    site.mqsc("QM1", "STOP CHANNEL(UC.QM3)");
    block_until(|| {
        let status = site.mqsc("QM1", "DISPLAY CHSTATUS(UC.QM3)");
        require(status.contains("STATUS(STOPPED)"), status)
    });
    site.run("pub -m QM1 news late --persistent");
    site.wait_depth("QM1", TO_QM3, 1);
    site.refuse("qmgr delete QM3", 1, &["QM1 has 1 message for QM3"]);
    site.run("qmgr delete QM3 --yes");
    block_until(|| {
        let log = site.run(&format!("dlq log -m QM1 --queue {TO_QM3}"));
        let is_logged = log.contains("publication for deleted queue manager QM3");
        is_logged.then_some(()).ok_or(log)
    });
    site.run("qmgr delete QM1 --hand-over");
}
