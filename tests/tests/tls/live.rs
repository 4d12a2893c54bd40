//! Changes that end open connections.

use ferrymq_client::{Client, ConsumeMode};
use ferrymq_tests::command_line::assert_has;
use ferrymq_tests::traffic::{get_from, put_to};
use ferrymq_tests::wait::until;

use crate::tls::site::{Site, works};

#[tokio::test(flavor = "multi_thread")]
async fn regression_revocation_and_blocking_end_the_affected_connections_only() {
    let mut site = Site::prepare(1, false).await;
    site.pki.list("ca", "ca.crl", &[], "");
    site.nodes.configure(1, "tls", "crl = ['ca.crl']");
    site.start(1).await;
    let (revoked, blocked, last) = (
        site.session("app").await,
        site.session("other").await,
        site.session("QM1").await,
    );
    let unit = revoked.begin(None).await.unwrap();
    revoked
        .put(put_to("Q", "uncommitted"), Some(unit))
        .await
        .unwrap();

    site.pki.list("ca", "ca.crl", &["app"], "");
    site.nodes.wait_depth(1, "Q", 3).await;
    site.logged(1, "connection closed: the certificate is revoked")
        .await;
    assert!(!works(&revoked).await && works(&blocked).await && works(&last).await);

    site.nodes
        .define(
            1,
            "SET CHLAUTH(APP.SVRCONN) TYPE(SSLPEERMAP) SSLPEER('CN=other') USERSRC(NOACCESS)",
        )
        .await;
    until("CHLAUTH", async || !works(&blocked).await).await;
    assert!(works(&last).await);

    site.alter_channel("SSLCIPH(ANY_TLS12)").await;
    until("SSLCIPH", async || !works(&last).await).await;
}

#[tokio::test]
async fn either_end_of_a_running_channel_disconnects_a_revoked_partner() {
    let mut site = Site::prepare(2, false).await;
    site.pki.list("ca", "empty.crl", &[], "");
    for number in [1, 2] {
        site.pki
            .concatenate(&format!("{number}.crl"), &["empty.crl"]);
        site.nodes
            .configure(number, "tls", &format!("crl = ['{number}.crl']"));
        site.start(number).await;
    }
    site.nodes.link(1, 2).await;
    site.nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    let status = "DISPLAY CHSTATUS(QM1.TO.QM2)";
    for (number, partner) in [(1, "QM2"), (2, "QM1")] {
        let list = format!("{number}.crl");
        site.nodes.wait_for(1, status, "STATUS", "RUNNING").await;
        site.pki.list("ca", &list, &[partner], "");
        site.logged(number, "connection closed: the certificate is revoked")
            .await;
        site.nodes.wait_for(1, status, "STATUS", "RETRYING").await;
        site.pki.concatenate(&list, &["empty.crl"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stop_conn_ends_one_session_and_backs_out_its_work() {
    let mut site = Site::prepare(1, false).await;
    site.start(1).await;
    let mut options = site.nodes.application(1);
    options.timeout = None;
    let client = Client::connect(&options).await.unwrap();
    let stopped = client.session().await.unwrap();
    stopped.put(put_to("Q", "held"), None).await.unwrap();
    let mut consumer = stopped
        .consume(get_from("Q"), ConsumeMode::Settle, 5)
        .await
        .unwrap();
    consumer.next().await.unwrap();
    let id = site
        .nodes
        .attribute(1, "DISPLAY CONN(*)", "CONN")
        .await
        .unwrap();
    let sibling = client.session().await.unwrap();

    let stop = format!("STOP CONN({id})");
    assert_has(&site.nodes.define(1, &stop).await, "AMQ8457I");
    assert_eq!(consumer.next().await.unwrap_err().reason().get(), 2203);
    let mut get = get_from("Q");
    get.wait_ms = 60_000;
    assert_eq!(sibling.get(get, None).await.unwrap().unwrap().data, "held");
    until("the end of the session", async || {
        let again = site.nodes.mqsc(1, 1, &stop).await;
        again.is_err_and(|report| report.contains("AMQ8461E"))
    })
    .await;
    assert_has(
        &site.nodes.mqsc(1, 1, "STOP CONN(*)").await.unwrap_err(),
        "connection id",
    );
}
