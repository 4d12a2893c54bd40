//! Long queue names across a channel.

use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{assert_has, check};
use ferrymq_tests::wait::{block_until, eventually, require};

const SAME_HASH: [&str; 2] = [
    "orders.notification-email-queue.olgupdlbdvdayfibqkadsmiyjpdegpzomdgdekuentsbkmnrnevipdhtbczsdrlf",
    "orders.notification-email-queue.guiiyciqzxxvcarfdposjrzmigjkkmukfvxiornjrfvbzcxnwidiuiqcvburxykq",
];

#[tokio::test]
async fn regression_neither_a_channel_nor_a_retry_reaches_another_name_with_the_same_hash() {
    let [wanted, other] = SAME_HASH;
    let nodes = Nodes::pair().await;
    nodes.expect_logged(&["AMQ9544W"]);
    let run = |on, command: &str| check(&nodes.run_line(on, command), 0).0;
    let app = |on, command: &str| {
        run(
            on,
            &format!("{command} --channel APP.SVRCONN --cert app.crt --key app.key"),
        )
    };
    let define = format!("DEFINE QLOCAL('{other}')");
    eventually(async || nodes.mqsc(2, 2, &define).await).await;
    for on in [1, 2] {
        // A new store takes full names once it has raised its format.
        nodes.define(on, "DEFINE QLOCAL(IDLE) USAGE(XMITQ)").await;
        block_until(|| {
            app(on, &format!("put {wanted}@IDLE x"));
            let waiting = app(on, "get IDLE -o ndjson");
            require(waiting.contains(wanted), waiting)
        });
    }

    app(
        1,
        &format!("put {wanted}@QM2 first --persistent --reply-to shop:replies"),
    );
    app(1, &format!("put {other}@QM2 second --persistent"));
    assert_eq!(app(2, &format!("get {other} --wait 120s")), "second");
    assert_has(&run(2, "dlq groups DLQ -o json"), wanted);
    let retry = "dlq retry DLQ --all --yes";
    assert!(!nodes.run_line(2, retry).status.success());

    // The queue is in use until the node has ended the getter's session.
    let delete = format!("DELETE QLOCAL('{other}')");
    eventually(async || nodes.mqsc(2, 2, &delete).await).await;
    nodes.define(2, &format!("DEFINE QLOCAL('{wanted}')")).await;
    run(2, retry);
    let got = app(2, &format!("get {wanted} -o ndjson"));
    assert_has(&got, "shop:replies");
    assert!(!got.contains("mqext.ferrymq.queue"), "{got}");
}
