//! A partner company's channel as docs/secure/partner.md adds it, and what the partner's CA cannot do.

use ferrymq_client::wire;
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{assert_has, text};
use ferrymq_tests::traffic::{get_from, put_to};
use ferrymq_tests::warnings::REFUSALS;

use crate::identity::support::{cli, run};

/// The guide's addition to the node's configuration.
pub(super) const TRUST: &str =
    "[[trust]]\nca = \"bank-ca.crt\"\nchannels = [\"BANK.TO.QM1\", \"QM1.TO.BANK\"]\n";

/// The bank's address in the guide's script.
pub(super) const BANK_ADDRESS: &str = "127.0.0.1(2414)";

/// The guide's MQSC script.
pub(super) fn script() -> &'static str {
    let guide = include_str!("../../../docs/secure/partner.md");
    let mut blocks = guide.split("```");
    let script = blocks.find_map(|block| block.strip_prefix("mqsc\n"));
    script.expect("the guide has a script")
}

fn edit(nodes: &Nodes, name: &str, change: impl FnOnce(String) -> String) {
    let old = std::fs::read_to_string(nodes.path(name)).expect("read");
    std::fs::write(nodes.path(name), change(old)).expect("write");
}

/// The output of a command, and whether it succeeded.
fn attempt(nodes: &Nodes, arguments: &str) -> (bool, String) {
    let output = nodes.run_line(1, arguments);
    (
        output.status.success(),
        text(&output.stdout) + &text(&output.stderr),
    )
}

/// Creates the CA of the bank, with a certificate for each subject. Returns the CA's certificate.
fn bank_issues(nodes: &Nodes, certificates: &[(&str, &str, usize)]) -> String {
    cli(nodes, "cert ca CN=Bank-CA,O=Bank --dir bank");
    for (name, subject, node) in certificates {
        cli(
            nodes,
            &format!(
                "cert server {subject} --dir bank --out {name} --san {}",
                nodes.address(*node).ip()
            ),
        );
    }
    std::fs::copy(nodes.path("bank/ca.crt"), nodes.path("bank-ca.crt")).expect("copy");
    std::fs::read_to_string(nodes.path("bank-ca.crt")).expect("read")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partner_exchanges_messages_and_its_ca_issues_nobody_else() {
    let mut nodes = Nodes::prepare(2, false).await;
    nodes.expect_logged(&["FMQ9047E", "FMQ9401W"]);
    nodes.expect_logged(REFUSALS);
    let bank_ca = bank_issues(
        &nodes,
        &[
            ("gateway", "CN=BANK,OU=Nodes,O=FerryMQ", 2),
            ("false-admin", "CN=admin,O=FerryMQ", 2),
            ("false-app", "CN=app,OU=Applications,O=FerryMQ", 2),
        ],
    );
    // Node 2 plays the bank. Node 1 starts from the configuration of earlier releases, with both CAs in one file.
    edit(&nodes, "ca.crt", |own| own + &bank_ca);
    edit(&nodes, "n2.toml", |config| {
        config
            .replace("QM2.crt", "gateway.crt")
            .replace("QM2.key", "gateway.key")
    });
    let (valid, report) = attempt(&nodes, "serve --check --config n1.toml");
    assert!(
        valid && report.contains("nothing restricts") && report.contains("CN=Bank-CA"),
        "{report}"
    );
    edit(&nodes, "n1.toml", |config| config + TRUST);
    let (valid, report) = attempt(&nodes, "serve --check --config n1.toml");
    assert!(valid && !report.contains("nothing restricts"), "{report}");
    for number in [1, 2] {
        nodes.bring_up(number).await;
    }

    run(&nodes, 1, "DEFINE QLOCAL(DLQ);ALTER QMGR DEADQ(DLQ);DEFINE CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN);\
        SET AUTHREC OBJTYPE(QMGR) GROUP('Applications') AUTHADD(CONNECT);DEFINE QLOCAL(QM3) USAGE(XMITQ);\
        SET AUTHREC PROFILE(DLQ) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(BROWSE);\
        DEFINE CHANNEL(QM3.TO.QM1) CHLTYPE(RCVR) SSLCIPH(ANY)").await;
    let script = script().replace(BANK_ADDRESS, &nodes.connection_name(2));
    std::fs::write(nodes.path("bank.mqsc"), script).unwrap();
    cli(&nodes, "mqsc -f bank.mqsc");
    let sender = |channel: &str, queue: &str| {
        format!(
            "DEFINE QLOCAL({queue}) USAGE(XMITQ);DEFINE CHANNEL({channel}) CHLTYPE(SDR) XMITQ({queue}) SSLCIPH(ANY) CONNAME('{}');\
             START CHANNEL({channel});",
            nodes.connection_name(1)
        )
    };
    let banks = "DEFINE QLOCAL(PAYMENTS);DEFINE CHANNEL(QM1.TO.BANK) CHLTYPE(RCVR) SSLCIPH(ANY);DEFINE QREMOTE(BANK) RQMNAME(QM2);\
        DEFINE CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN);";
    run(
        &nodes,
        2,
        &(sender("BANK.TO.QM1", "QM1") + &sender("QM3.TO.QM1", "OTHER") + banks),
    )
    .await;

    cli(&nodes, "put PAYMENTS@BANK order --channel APP.SVRCONN");
    nodes.wait_depth(2, "PAYMENTS", 1).await;
    let bank = nodes.client(2).await;
    for reply_to in ["BANK", "QM3"] {
        let mut put = put_to("FROM.BANK", "statement");
        put.object_queue_manager = "QM1".into();
        put.message.as_mut().unwrap().descriptor = Some(wire::MessageDescriptor {
            report: 0x700,
            reply_to_queue: "PAYMENTS".into(),
            reply_to_queue_manager: reply_to.into(),
            ..wire::MessageDescriptor::default()
        });
        bank.put(put).await.unwrap();
    }
    // The report to the bank is sent. One to another queue manager of ours would carry the bank's data past its authority.
    nodes.wait_depth(2, "PAYMENTS", 2).await;
    nodes.wait_depth(1, "DLQ", 1).await;
    nodes.wait_depth(1, "FROM.BANK", 1).await;

    // So would the retry of a dead letter whose record names QM2.
    run(&nodes, 1, "DEFINE QLOCAL(QM2) USAGE(XMITQ)").await;
    let backout = "DEFINE QREMOTE(BACKOUT) RNAME(FROM.BANK) RQMNAME(QM1);DEFINE QLOCAL(WORK) DEFPSIST(YES) BOTHRESH(1) BOQNAME(BACKOUT)";
    run(&nodes, 2, backout).await;
    let session = bank.session().await.unwrap();
    bank.put(put_to("WORK", "failed")).await.unwrap();
    let unit = session.begin(None).await.unwrap();
    session.get(get_from("WORK"), Some(unit)).await.unwrap();
    session.back(unit).await.unwrap();
    nodes.wait_depth(1, "FROM.BANK", 2).await;
    nodes.wait_depth(2, "QM1", 0).await;
    let (retried, report) = attempt(&nodes, "dlq retry FROM.BANK --origin WORK");
    assert!(!retried && report.contains("WORK@QM2"), "{report}");
    // The bank's users and its history stay at the bank.
    let dead = cli(&nodes, "dlq browse FROM.BANK --origin WORK -o ndjson");
    let dead: serde_json::Value = serde_json::from_str(&dead).unwrap();
    assert_eq!(dead["dead_letter"]["attempts"], 1, "{dead}");
    let shown = cli(
        &nodes,
        &format!("dlq show {}", dead["message_id"].as_str().unwrap()),
    );
    assert_has(&shown, "Cause: ");
    assert!(!shown.contains("Last consumer"), "{shown}");

    nodes
        .wait_logged(1, "CA is not trusted for channel QM3.TO.QM1")
        .await;
    let browse = "browse DLQ --channel APP.SVRCONN";
    for (own, other, command) in [
        ("admin", "false-admin", "dump --all"),
        ("app", "false-app", browse),
    ] {
        let with = |name| {
            attempt(
                &nodes,
                &format!("{command} --cert {name}.crt --key {name}.key"),
            )
        };
        let (allowed, refused) = (with(own), with(other));
        assert!(
            allowed.0 && !refused.0 && refused.1.contains("2035"),
            "{allowed:?} {refused:?}"
        );
    }
    let explained = cli(
        &nodes,
        "auth explain - --via APP.SVRCONN --client-cert false-app.crt",
    );
    assert_has(&explained, "CA is not trusted for channel APP.SVRCONN");

    // A sender accepts the bank's certificate only on the bank's channel.
    let alter = format!(
        "DEFINE CHANNEL(QM1.TO.QM3) CHLTYPE(SDR) XMITQ(QM3) SSLCIPH(ANY) CONNAME('{}')",
        nodes.connection_name(2)
    );
    run(&nodes, 1, &format!("{alter};START CHANNEL(QM1.TO.QM3)")).await;
    nodes
        .wait_logged(1, "CA is not trusted for channel QM1.TO.QM3")
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partners_ca_issues_no_node_and_a_narrowed_ca_loses_its_connections() {
    let mut nodes = Nodes::prepare(1, true).await;
    nodes.expect_logged(&["FMQ9047E", "FMQ9401W"]);
    nodes.expect_logged(REFUSALS);
    bank_issues(
        &nodes,
        &[
            ("false-node", "CN=QM1,O=FerryMQ", 1),
            ("app2", "CN=app2,OU=Applications,O=FerryMQ", 1),
        ],
    );
    std::fs::copy(nodes.path("bank-ca.crt"), nodes.path("applications-ca.crt")).unwrap();
    let applications = "[[trust]]\nca = \"applications-ca.crt\"\nissues = [\"applications\"]\n";
    edit(&nodes, "n1.toml", |config| config + TRUST + applications);
    nodes.bring_up(1).await;
    run(&nodes, 1, crate::identity::support::OBJECTS).await;

    let cluster = std::fs::read_to_string(nodes.path("cluster.toml")).unwrap();
    let peer = cluster
        .lines()
        .find_map(|line| line.strip_prefix("peer = "))
        .unwrap()
        .trim_matches('"');
    let with = |name| {
        attempt(
            &nodes,
            &format!("dump --all --url https://{peer} --cert {name}.crt --key {name}.key"),
        )
    };
    let (allowed, refused) = (with("QM1"), with("false-node"));
    assert!(
        allowed.0 && !refused.0 && refused.1.contains("2035"),
        "{allowed:?} {refused:?}"
    );

    let caller = crate::identity::support::Caller::connect(&nodes, 1, Some("app2")).await;
    assert_eq!(caller.put().await, 0);
    let session = caller.session().await;
    cli(&nodes, "cert ca CN=New-CA --dir new");
    std::fs::copy(nodes.path("new/ca.crt"), nodes.path("applications-ca.crt")).unwrap();
    session.assert_cut_off().await;
    assert_eq!(
        crate::identity::support::Caller::connect(&nodes, 1, Some("app2"))
            .await
            .put()
            .await,
        2035
    );
}
