//! Definitions that are made once for all members, and the automatic channels between them.

use ferrymq_client::wire;
use ferrymq_proto::channel_v1 as pb;
use ferrymq_tests::cluster::{APPLICATION_CHANNEL, Nodes, PATIENCE};
use ferrymq_tests::command_line::assert_has;
use ferrymq_tests::traffic::{get_waiting, open_output, put_to};
use ferrymq_tls::{ClientTls, ServerRule};

const SHARED: [&str; 7] = [
    APPLICATION_CHANNEL,
    "DEFINE CHANNEL(APP.SVRCONN) CHLTYPE(CLNTCONN) QMNAME(G) SSLCIPH(ANY_TLS12_OR_HIGHER) DEFRECON(YES)",
    "DEFINE QLOCAL(ORDERS) DEFPSIST(YES)",
    "DEFINE QLOCAL(PAYROLL)",
    "SET AUTHREC OBJTYPE(QMGR) GROUP('Applications') AUTHADD(CONNECT)",
    "SET AUTHREC PROFILE(ORDERS) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(PUT,GET)",
    "SET AUTHREC PROFILE('**') OBJTYPE(RQMNAME) GROUP('Applications') AUTHADD(PUT)",
];

/// Three nodes; QM1 and QM2 are the uniform cluster G.
async fn cluster() -> Nodes {
    let nodes = Nodes::started(3, true).await;
    for node in 1..=2 {
        nodes.define(node, "ALTER QMGR UNICLUS(G)").await;
    }
    for (node, command) in [1, 2].into_iter().cycle().zip(SHARED) {
        nodes.define(node, command).await;
    }
    nodes
}

fn put_at(queue: &str, member: &str) -> wire::PutRequest {
    wire::PutRequest {
        object_queue_manager: member.into(),
        ..put_to(queue, "order")
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_later_member_gets_definitions_channels_and_ccdt_entries_and_keeps_them_over_a_restart() {
    let mut nodes = cluster().await;
    let backstop = "SET CHLAUTH('UC.*') TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)";
    nodes.define(1, backstop).await;
    nodes.define(3, "ALTER QMGR UNICLUS(G)").await;
    nodes.declare_fault(&[]);
    nodes.terminate(3);
    nodes.bring_up(3).await;

    let first = nodes.client(1).await;
    first.put(put_at("ORDERS", "QM3")).await.unwrap();
    let get = get_waiting("ORDERS");
    let got = nodes.client(3).await.get(get).await.unwrap();
    assert_eq!(got.unwrap().data, "order");

    // The right to reach other queue managers does not open a closed queue on a member.
    nodes.expect_logged(&["AMQ8077W"]);
    let way = "SYSTEM.CLUSTER.TRANSMIT.UC.QM3";
    nodes.define(1, "DEFINE QREMOTE(SITE) RQMNAME(QM3)").await;
    let direct = format!("DEFINE QREMOTE(DIRECT) RQMNAME(QM3) XMITQ({way})");
    nodes.define(1, &direct).await;
    for route in ["QM3", "SITE", "DIRECT", way] {
        let refused = first.put(put_at("PAYROLL", route)).await.unwrap_err();
        assert_eq!(refused.reason().get(), 2035, "{route}");
    }
    first.put(put_at("ORDERS", "SITE")).await.unwrap();

    let table = nodes.run(2, &["ccdt", "export"]);
    let table: serde_json::Value = serde_json::from_slice(&table.stdout).unwrap();
    let entries = table["channel"].as_array().unwrap().iter();
    let mut names: Vec<_> = entries
        .map(|entry| entry["clientConnection"]["queueManager"].as_str().unwrap())
        .collect();
    names.sort_unstable();
    assert_eq!(names, ["G", "G", "G", "QM1", "QM2", "QM3"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_one_member_cannot_accept_changes_nothing_and_names_it() {
    let mut nodes = cluster().await;
    let (first, second) = (nodes.client(1).await, nodes.client(2).await);
    second.put(put_to("ORDERS", "kept")).await.unwrap();
    for command in ["DELETE QLOCAL(ORDERS)", "ALTER QLOCAL(ORDERS) USAGE(XMITQ)"] {
        let report = nodes.mqsc(1, 1, command).await.unwrap_err();
        assert_has(&report, "ORDERS on member QM2 not empty");
    }
    first.put(put_to("ORDERS", "kept")).await.unwrap();

    let session = second.session().await.unwrap();
    let open = open_output("ORDERS");
    let handle = session.open(open).await.unwrap();
    let purge = "DELETE QLOCAL(ORDERS) PURGE";
    let report = nodes.mqsc(1, 1, purge).await.unwrap_err();
    assert!(report.contains("ORDERS on member QM2 in use"), "{report}");
    for node in 1..=2 {
        assert_eq!(nodes.depth(node, "ORDERS").await, 1);
    }
    handle.close().await.unwrap();
    // More than a purge removes in one step.
    for _ in 0..260 {
        second.put(put_to("ORDERS", "purged")).await.unwrap();
    }
    nodes.define(1, purge).await;
    assert!(nodes.mqsc(2, 2, "DISPLAY QLOCAL(ORDERS)").await.is_err());

    nodes.declare_fault(&[]);
    nodes.kill(2);
    nodes.define(1, "DEFINE QLOCAL(WHILE.DOWN)").await;
    let delete = "DELETE QLOCAL(PAYROLL)";
    let report = nodes.mqsc(1, 1, delete).await.unwrap_err();
    assert!(report.contains("FMQ9661E: Member QM2"), "{report}");
    nodes.bring_up(2).await;
    nodes.wait_depth(2, "WHILE.DOWN", 0).await;
    nodes.define(1, delete).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_automatic_channel_admits_only_members() {
    let nodes = cluster().await;
    nodes.expect_logged(&["a sender was refused"]);
    for (certificate, caller, refusal) in [
        ("QM2", "QM2", None),
        ("app", "QM2", Some("serves only the nodes")),
        ("QM3", "QM3", Some("QM3 is not a member")),
    ] {
        let files = nodes.application_as(1, certificate).tls.unwrap();
        let tls = ClientTls::load(&files, ServerRule::HostName).unwrap();
        let address = nodes.address(1).to_string();
        let targets = [address.parse().unwrap()];
        let connection = ferrymq_transport::connect(&targets, Some(&tls), PATIENCE).await;
        let mut channel = pb::channel_client::ChannelClient::new(connection.unwrap().channel());
        let ping = pb::PingRequest {
            version: 1,
            channel: "UC.QM1".into(),
            queue_manager: caller.into(),
            ..pb::PingRequest::default()
        };
        let answer = channel.ping(ping).await.unwrap().into_inner().result;
        let is_refused = matches!(answer, Some(pb::ping_response::Result::Close(_)));
        assert_eq!(is_refused, refusal.is_some(), "{certificate}");
        if let Some(cause) = refusal {
            nodes.wait_logged(1, cause).await;
        }
    }
}
