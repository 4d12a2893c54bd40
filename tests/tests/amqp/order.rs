//! The queues of `ferrymq dev`, and order per key for native clients. `Groups.java` has the cases for JMS.

use ferrymq_client::{ConsumeMode, wire};
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{Dev, Home, check};
use ferrymq_tests::traffic::{get_from, open_input, put_to, text_property};

#[test]
fn regression_the_queues_of_dev_are_shared_deep_and_ordered() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let mqsc = |command: &str| dev.check(&["mqsc", "-e", command], 0).0;
    for queue in ["QMODEL(DEV.AUTO.MODEL.QUEUE)", "QLOCAL(DEV.QUEUE.1)"] {
        let shown = mqsc(&format!("DISPLAY {queue}"));
        for attribute in [
            " SHARE",
            "DEFSOPT(SHARED)",
            "MAXDEPTH(999999999)",
            "ORDERKEY(JMSXGroupID)",
        ] {
            assert!(shown.contains(attribute), "{attribute}: {shown}");
        }
    }
    for command in [
        "ALTER QMODEL(DEV.AUTO.MODEL.QUEUE) DEFSOPT(EXCL)",
        "DEFINE CHANNEL(OTHER) CHLTYPE(AMQP) PORT(1) AUTOQ(DEV.AUTO.MODEL.QUEUE)",
    ] {
        let answer = mqsc(command);
        assert!(answer.contains("FMQ8305W"), "{answer}");
    }
}

/// The first letter of `text` is its key.
fn keyed(text: &'static str) -> wire::PutRequest {
    let mut put = put_to("Q", text);
    let descriptor = put.message.as_mut().unwrap().descriptor.as_mut().unwrap();
    descriptor.properties = vec![text_property("JMSXGroupID", &text[..1])];
    put
}

#[tokio::test]
async fn inv_o7_order_applies_to_a_backlog_and_survives_a_restart() {
    let policy = "DEFINE REDELIVERY('Q') INITDELAY(3600000) MAXDELAY(3600000)";
    let (mut nodes, client) = Nodes::single(&["DEFINE QLOCAL(Q)", policy]).await;
    nodes.expect_logged(&["FMQ9034W", "FMQ9029W"]);
    for text in ["a1", "a2", "b1", "a3", "b2"] {
        client.put(keyed(text)).await.unwrap();
    }
    let session = nodes.session(1).await;
    let open = || session.open(open_input("Q", wire::InputUse::Shared));
    let _consumers = (open().await.unwrap(), open().await.unwrap());
    let unit = session.begin(None).await.unwrap();
    session.get(get_from("Q"), Some(unit)).await.unwrap();
    session.back(unit).await.unwrap();
    nodes.wait_logged(1, "FMQ9034W").await;
    let alerts = |status| check(&nodes.run(1, &["dlq", "alerts", "--check"]), status).0;
    assert!(alerts(1).starts_with("Q\tunordered"));

    nodes
        .define(1, "ALTER QLOCAL(Q) ORDERKEY('JMSXGroupID')")
        .await;
    alerts(0);
    assert_eq!(client.get(get_from("Q")).await.unwrap().unwrap().data, "b1");
    nodes.restart(1).await;
    let client = nodes.client(1).await;
    assert_eq!(client.get(get_from("Q")).await.unwrap().unwrap().data, "b2");

    // After the first message, this consumer waits at the end of the queue.
    let session = nodes.session(1).await;
    let selecting = wire::GetRequest {
        selector: "JMSXGroupID <> 'a'".to_owned(),
        ..get_from("Q")
    };
    let consumer = session.consume(selecting, ConsumeMode::NoSyncpoint, 10);
    let mut consumer = consumer.await.unwrap();
    for texts in [&["z1"][..], &["c1", "d1", "c2"]] {
        let unit = session.begin(None).await.unwrap();
        for &text in texts {
            session.put(keyed(text), Some(unit)).await.unwrap();
        }
        session.commit(unit).await.unwrap();
        for &text in texts {
            assert_eq!(consumer.next().await.unwrap().message.data, text);
        }
    }
}
