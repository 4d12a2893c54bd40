//! Clients that name no queue manager, at nodes that have replicas of three.

use std::process::Command;

use ferrymq_client::{Client, Connection, wire};
use ferrymq_tests::amqp::{Endpoint, Library, StockClient};
use ferrymq_tests::command_line::{assert_has, check};
use ferrymq_tests::wait::eventually;
use serde_json::json;

use crate::replication::site::Site;

const CHOICES: &str = "this node has several queue managers (QM2, QM1, QM3); name one";

#[tokio::test(flavor = "multi_thread")]
async fn regression_a_client_without_a_name_is_refused_with_the_choices_unless_it_asks_for_a_group()
{
    let site = Site::start().await;
    let refusal = Connection::connect(site.options(1, "")).await.unwrap_err();
    assert_eq!(refusal.reason().get(), 2058);
    for line in ["get ORDERS", "queue show ORDERS"] {
        assert_has(&check(&site.nodes.run_line(2, line), 1).1, CHOICES);
    }
    assert_has(&rest(&site, ""), &format!("{CHOICES} with ?qmgr=NAME"));
    assert_has(&rest(&site, "?qmgr=QM1"), r#""name":"ORDERS""#);

    // The node's own queue manager serves a group, also from another node.
    site.run(1, &["replica", "switch", "QM2", "--to", "node3"])
        .await;
    let member = site.connect(1, "*ANY").await;
    assert_eq!(member.client().await.unwrap().queue_manager(), Some("QM2"));
    // Like this one, the libraries of 0.3 do not say that they have asked for a group.
    let mut options = site.nodes.application(1);
    options.channel = Some("APP.ANY.SVRCONN".parse().unwrap());
    site.run(0, &["replica", "switch", "QM1", "--to", "node1"])
        .await;
    let earlier = Client::connect(&options).await.unwrap();
    let hello = eventually(async || earlier.handshake().await.map_err(|it| it.to_string())).await;
    assert_eq!(hello.queue_manager, "QM1");

    let durable = wire::SubscribeCall {
        name: "archive".into(),
        topic_string: "news".into(),
        durable: true,
        create: true,
        ..Default::default()
    };
    let refusal = member.subscribe(durable).await.unwrap_err();
    assert_eq!(refusal.reason().get(), 2436);

    if let Some(rhea) = StockClient::find(Library::Rhea) {
        let open = |number, options| {
            let endpoint = Endpoint::of(&site.nodes, number);
            tokio::task::block_in_place(|| rhea.attempt(&endpoint, &options, "open"))
        };
        assert_has(&open(2, json!({})).unwrap_err(), CHOICES);
        open(1, json!({"hostname": "QM1"})).unwrap();
    }
}

/// The answer of node2 to a request for the queue `ORDERS`.
fn rest(site: &Site, query: &str) -> String {
    let config = std::fs::read_to_string(site.nodes.path("node2/ferrymq.toml")).unwrap();
    let mut lines = config.lines();
    let address = lines.find_map(|line| line.strip_prefix("https = "));
    let address = address.unwrap().split('"').nth(1).unwrap();
    let mut curl = Command::new("curl");
    curl.current_dir(site.nodes.path("certs"))
        .args("-sS --noproxy * --cacert ca.crt --cert admin.crt --key admin.key".split(' '))
        .arg(format!("https://{address}/api/v1/queues/ORDERS{query}"));
    check(&curl.output().unwrap(), 0).0
}
