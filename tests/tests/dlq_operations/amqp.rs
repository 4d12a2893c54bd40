//! A stored AMQP message keeps its properties and body, and people see it as JSON.

use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{assert_has, check, json};
use serde_json::json;

/// The body section of the map `{"n": 1}`.
const MAP: &[u8] = b"\x00\x53\x77\xc1\x06\x02\xa1\x01n\x54\x01";

#[tokio::test]
async fn an_amqp_message_survives_a_channel_a_backout_queue_an_import_and_an_edit() {
    let nodes = Nodes::pair().await;
    let files = nodes
        .application(1)
        .tls
        .and_then(|tls| tls.certificate_and_key);
    let [certificate, key] =
        <[_; 2]>::from(files.expect("a certificate")).map(|path| path.display().to_string());
    let run = |on, command: &str, code| {
        let mut arguments: Vec<_> = command.split(' ').collect();
        if arguments[0] != "dlq" {
            arguments.extend([
                "--channel",
                "APP.SVRCONN",
                "--cert",
                &certificate,
                "--key",
                &key,
            ]);
        }
        check(&nodes.run(on, &arguments), code)
    };
    let file = |name: &str, data: &[u8]| {
        std::fs::write(nodes.data(1).with_file_name(name), data).expect("written");
    };
    let convert = "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(SDR) CONVERT(YES) PROPCTL(NONE)";
    nodes.define(1, convert).await;
    nodes.define(2, "DEFINE QLOCAL(FAILED)").await;
    nodes
        .define(2, "ALTER QLOCAL(IN) BOTHRESH(1) BOQNAME(FAILED)")
        .await;

    file("map", MAP);
    let properties = "--property mqext.amqp=00537045:bytes --property jms.Mid=ID:1";
    let (id, _) = run(
        1,
        &format!("put OUT.2 @map --format MQAMQP {properties}"),
        0,
    );
    nodes.wait_depth(2, "IN", 1).await;
    assert_has(&run(2, "browse IN", 0).0, r#"{"n":1}"#);
    assert_eq!(run(2, "browse IN --lines", 0).0, "{\"n\":1}\n");
    assert_eq!(run(2, "get IN --rollback", 0).0, r#"{"n":1}"#);

    file("export", run(2, "dlq export FAILED", 0).0.as_bytes());
    nodes.define(2, "CLEAR QLOCAL(FAILED)").await;
    run(2, "dlq import export", 0);
    run(2, "dlq retry FAILED --all --yes", 0);
    run(2, "get IN --rollback", 0);
    let edit = format!("dlq edit {}", id.trim());
    assert_has(
        &run(2, &format!("{edit} --body {{}}"), 2).1,
        "not valid AMQP",
    );
    run(2, &format!("{edit} --property fixed=yes"), 0);

    let shown = json(&run(2, "browse IN -o ndjson", 0).0);
    assert_eq!(shown["body"], json!({"n": 1}));
    assert_eq!(
        shown["properties"],
        json!({"fixed": "yes", "jms.Mid": "ID:1"})
    );
    assert_has(
        &run(2, "browse IN --hex", 0).0,
        r#"mqext.amqp : "00537045""#,
    );
}
