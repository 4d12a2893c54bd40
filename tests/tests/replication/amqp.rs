//! AMQP clients reach the active replica.

use std::process::Stdio;

use ferrymq_tests::amqp::{Endpoint, Library, StockClient};
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::wait::eventually;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

use crate::replication::support::{Group, QUICK, STEADY};

/// Three replicas with AMQP listeners. `advertise` gives the lines of `[advertise]` of a node.
async fn start(election_timeout: &str, advertise: impl Fn(&Nodes, usize) -> String) -> Group {
    let nodes = Nodes::prepare(3, true).await;
    for number in 1..=3 {
        nodes.listen_amqp(number);
        let table = format!("[advertise]\n{}", advertise(&nodes, number));
        nodes.configure(number, "sessions", &table);
    }
    let group = Group::start_with(nodes, election_timeout, Nodes::start).await;
    group.mqsc("DEFINE CHANNEL(APP.AMQP) CHLTYPE(AMQP)").await;
    group
}

/// The properties of the node's `open`, or its refusal.
fn open(rhea: &StockClient, group: &Group, number: usize) -> Result<Value, String> {
    let options = json!({"hostname": "QM1"});
    let endpoint = Endpoint::of(&group.nodes, number);
    let opened = tokio::task::block_in_place(|| rhea.attempt(&endpoint, &options, "open"))?;
    Ok(serde_json::from_str(&opened).expect("JSON"))
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_serves_a_stock_client_and_lists_no_derived_address() {
    let Some(rhea) = StockClient::find(Library::Rhea) else {
        return;
    };
    let group = start(STEADY, |_, _| String::new()).await;
    for number in 1..=3 {
        let properties = open(&rhea, &group, number).unwrap();
        assert_eq!(properties["failover-server-list"], Value::Null);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn jms_that_knows_only_a_standby_follows_a_failover() {
    let Some(jms) = StockClient::find(Library::Jms) else {
        return;
    };
    let advertise = |nodes: &Nodes, number| format!("amqp = '{}'", nodes.amqp_address(number));
    let mut group = start(QUICK, advertise).await;
    let (active, _) = group.active().await;
    let standby = group.others(active)[0];
    let connection = group.nodes.connection_name(standby);
    group.mqsc(&format!("DEFINE CHANNEL(APP.SVRCONN) CHLTYPE(CLNTCONN) CONNAME('{connection}') QMNAME(QM1) SSLCIPH(ANY_TLS13)")).await;
    let address = group.nodes.amqp_address(standby);
    let export = format!(
        "ccdt export --jms --amqp-port {} -m QM1 --channel APP.SVRCONN --cert app.crt --key app.key",
        address.port()
    );
    let url = tokio::task::block_in_place(|| group.run(active, &export));
    let expected = format!(
        "failover:(amqps://{address})?failover.nested.amqp.vhost=QM1&failover.maxReconnectDelay=500&jms.requestTimeout=60000"
    );
    assert_eq!(url.trim(), expected);

    let mut endpoint = Endpoint::of(&group.nodes, standby);
    endpoint.url = expected;
    let mut sender = tokio::process::Command::from(jms.program(&endpoint, "FollowReplicas"));
    sender.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut sender = sender.kill_on_drop(true).spawn().expect("start Java");
    let mut input = sender.stdin.take().expect("piped");
    let mut output = BufReader::new(sender.stdout.take().expect("piped")).lines();
    let mut send = async |text: &str| {
        input
            .write_all(format!("{text}\n").as_bytes())
            .await
            .unwrap();
        let echoed = tokio::time::timeout(4 * PATIENCE, output.next_line()).await;
        assert_eq!(echoed.unwrap().unwrap().as_deref(), Some(text));
    };
    send("redirected").await;
    group.kill(active);
    send("after the failover").await;
    let bodies: Vec<_> = group
        .browse("Q")
        .await
        .into_iter()
        .map(|m| m.data)
        .collect();
    assert_eq!(bodies, ["redirected", "after the failover"]);

    // The list still has the node that is down, because it may take over next.
    let Some(rhea) = StockClient::find(Library::Rhea) else {
        return;
    };
    let (active, _) = group.active().await;
    let listed = open(&rhea, &group, active).unwrap()["failover-server-list"].take();
    let mut expected: Vec<_> = (1..=3).filter(|number| *number != active).map(|number| group.nodes.amqp_address(number)).map(|address| {
        json!({"network-host": address.ip().to_string(), "port": address.port(), "hostname": "QM1"})
    }).collect();
    let mut listed = listed.as_array().expect("a list").clone();
    for list in [&mut expected, &mut listed] {
        list.sort_by_key(|entry| entry["port"].as_u64());
    }
    assert_eq!(listed, expected);

    let last = group.others(active)[0];
    group.kill(active);
    eventually(async || match open(&rhea, &group, last) {
        Err(refusal) if refusal.starts_with("amqp:connection:forced: 2059") => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
}
