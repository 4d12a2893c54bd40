//! The reconnecting connection, with lost requests, lost answers, and nodes that die or freeze.

use std::time::Duration;

use ferrymq_client::{Connection, ConnectionError, Get, Outcome, Put, Reconnect, ReplyQueue, wire};
use ferrymq_tests::cluster::PATIENCE;
use ferrymq_tests::command_line::assert_has;
use ferrymq_tests::traffic::{open_input, open_output};
use futures::poll;
use nix::sys::signal::Signal;
use serde_json::json;

use crate::clients::relay::{Fault, Relay};
use crate::clients::support::{Site, entry, order};

async fn relayed() -> (Site, Relay, Connection) {
    let site = Site::start(1).await;
    let relay = Relay::to(site.target(1)).await;
    site.write_table(&[entry("QM1", &relay.target)]);
    let connection = Connection::connect(site.options("QM1")).await.unwrap();
    (site, relay, connection)
}

async fn drain(connection: &Connection) -> Vec<String> {
    let mut texts = Vec::new();
    while let Some(message) = connection.get(Get::queue("ORDERS")).await.unwrap() {
        texts.push(String::from_utf8(message.data.to_vec()).unwrap());
    }
    texts
}

fn durable() -> wire::SubscribeCall {
    wire::SubscribeCall {
        name: "S".into(),
        topic_string: "news".into(),
        durable: true,
        create: true,
        ..Default::default()
    }
}

#[tokio::test]
async fn puts_whose_answers_or_requests_are_lost_take_effect_once_and_in_order() {
    let (mut site, relay, connection) = relayed().await;
    relay.set(Fault::LoseAnswers);
    let (receipt, ()) = tokio::join!(connection.put(order("a")), async {
        site.nodes.wait_depth(1, "ORDERS", 1).await;
        site.restart(1).await;
    });
    let stored = connection.get(Get::queue("ORDERS")).await.unwrap().unwrap();
    assert_eq!(
        receipt.unwrap().response.message_id,
        stored.descriptor.unwrap().message_id
    );

    relay.set(Fault::LoseRequests);
    let puts = ["b", "c", "d"].map(|text| order(text).into()).to_vec();
    let mut sending = Box::pin(connection.put_each(puts, |_, result| drop(result.unwrap())));
    assert!(poll!(&mut sending).is_pending());
    relay.set(Fault::CutClient);
    sending.await;
    assert_eq!(drain(&connection).await, ["b", "c", "d"]);
}

#[tokio::test]
async fn regression_a_put_that_is_non_persistent_by_default_is_not_repeated() {
    let (mut site, relay, connection) = relayed().await;
    site.nodes.define(1, "DEFINE QLOCAL(NP) DEFPSIST(NO)").await;
    let direct = site.nodes.client(1).await.with_timeout(None);
    relay.set(Fault::LoseAnswers);
    let (result, ()) = tokio::join!(connection.put(Put::queue("NP").text("once")), async {
        let got = direct.get(Get::queue("NP").wait(PATIENCE).into()).await;
        assert_eq!(got.unwrap().unwrap().data, "once");
        site.restart(1).await;
    });
    assert_eq!(result.unwrap_err().reason().get(), 9002);
    assert_eq!(site.nodes.depth(1, "NP").await, 0);
}

#[tokio::test]
async fn a_lost_put_is_repeated_only_if_its_option_or_its_destination_makes_it_persistent() {
    let (site, relay, _) = relayed().await;
    for command in [
        "DEFINE QLOCAL(NP) DEFPSIST(NO)",
        "DEFINE QALIAS(TO.NP) TARGET(NP) DEFPSIST(YES)",
        "DEFINE QALIAS(TO.ORDERS) TARGET(ORDERS) DEFPSIST(NO)",
        "DEFINE TOPIC(KEPT) TOPICSTR('kept') DEFPSIST(YES)",
        "DEFINE TOPIC(LIVE) TOPICSTR('live') DEFPSIST(NO)",
    ] {
        site.nodes.define(1, command).await;
    }
    // An open queue, the put, and its reason code.
    for (handle, put, reason) in [
        (None, Put::queue("NP"), 9002),
        (None, Put::queue("NP").persistent(), 0),
        (None, Put::queue("TO.NP"), 0),
        (None, Put::topic("kept/a"), 0),
        (None, Put::topic("live/a"), 9002),
        (
            Some("TO.ORDERS"),
            order("ignores its own destination"),
            9002,
        ),
        (Some("TO.NP"), Put::queue("NP"), 0),
    ] {
        let case = format!("{handle:?} {put:?}");
        // A new connection reconnects without a pause.
        let producer = Connection::connect(site.options("QM1")).await.unwrap();
        let queue = match handle {
            Some(name) => Some(producer.open(open_output(name)).await.unwrap()),
            None => None,
        };
        relay.set(Fault::LoseRequests);
        let mut sending = Box::pin(async {
            match &queue {
                Some(queue) => queue.put(put).await,
                None => producer.put(put).await,
            }
        });
        assert!(poll!(&mut sending).is_pending());
        relay.set(Fault::CutClient);
        let result = sending.await;
        assert_eq!(
            result.map_or_else(|it| it.reason().get(), |_| 0),
            reason,
            "{case}"
        );
    }
    assert_eq!(site.nodes.depth(1, "NP").await, 3);
}

#[tokio::test]
async fn regression_a_durable_subscription_is_refused_where_the_next_connection_may_reach_another()
{
    let site = Site::start(2).await;
    let mut entries = vec![entry("ANY", &site.target(1)), entry("", &site.target(1))];
    site.write_table(&entries);
    let subscribe = "sub news/# --durable archive --wait 1ms";
    let advice = "name the queue manager, such as QM1, or use a uniform cluster";
    assert_has(&site.run(&format!("{subscribe} -m *ANY"), 1).1, advice);
    site.run("sub news/# --wait 1ms -m *ANY", 4);
    site.run(subscribe, 4);
    entries.push(entry("QM1", &site.target(1)));
    site.write_table(&entries);
    site.run(&format!("{subscribe} -m *QM1"), 4);
    entries.push(entry("", &site.target(2)));
    site.write_table(&entries);
    assert_has(&site.run(subscribe, 1).1, advice);
}

#[tokio::test]
async fn a_lost_commit_is_settled_by_its_id() {
    let (site, relay, connection) = relayed().await;
    let direct = site.nodes.client(1).await.with_timeout(None);
    let mut transaction = connection.transaction();
    transaction.put(order("committed")).await.unwrap();
    relay.set(Fault::LoseAnswers);
    let (committed, ()) = tokio::join!(transaction.commit(), async {
        direct
            .get(Get::queue("ORDERS").wait(PATIENCE).into())
            .await
            .unwrap()
            .unwrap();
        relay.set(Fault::Cut);
    });
    committed.unwrap();

    connection.put(order("input")).await.unwrap();
    let mut transaction = connection.transaction();
    transaction
        .get(Get::queue("ORDERS"))
        .await
        .unwrap()
        .unwrap();
    transaction.put(order("output")).await.unwrap();
    relay.set(Fault::LoseRequests);
    let mut commit = Box::pin(transaction.commit());
    assert!(poll!(&mut commit).is_pending());
    relay.set(Fault::CutClient);
    assert_eq!(commit.await.unwrap_err().reason().get(), 2003);
    assert_eq!(drain(&connection).await, ["input"]);
}

#[tokio::test]
async fn a_frozen_node_is_left_and_its_put_is_in_doubt_until_it_returns() {
    let site = Site::start(2).await;
    let mut options = site.options("*ANY");
    options.heartbeat_timeout = None;
    let connection = Connection::connect(options).await.unwrap();
    site.nodes.signal(1, Signal::SIGSTOP);
    // The signal takes a moment to stop every thread.
    let mut confirmed = 0;
    let doubt = loop {
        match connection.put(order("first")).await {
            Ok(receipt) => assert_eq!(receipt.queue_manager, "QM1"),
            Err(ConnectionError::InDoubt(doubt)) => break doubt,
            Err(error) => panic!("{error}"),
        }
        confirmed += 1;
    };
    assert_eq!(doubt.queue_manager(), "QM1");
    assert_eq!(
        connection.client().await.unwrap().queue_manager(),
        Some("QM2")
    );

    let mut newcomer = site.options("*ANY");
    newcomer.fallback_delay = Duration::from_millis(50);
    let newcomer = Connection::connect(newcomer).await.unwrap();
    assert_eq!(
        newcomer.put(order("second")).await.unwrap().queue_manager,
        "QM2"
    );
    assert_eq!(drain(&newcomer).await, ["second"]);

    site.nodes.signal(1, Signal::SIGCONT);
    let outcome = connection.resolve(&doubt, PATIENCE).await.unwrap();
    let first = Connection::connect(site.options("QM1")).await.unwrap();
    assert_eq!(
        drain(&first).await.len(),
        confirmed + usize::from(outcome != Outcome::BackedOut)
    );
}

#[tokio::test]
async fn handles_consumers_and_subscriptions_survive_a_restart_and_a_transaction_reports_2003() {
    let mut site = Site::start(1).await;
    let connection = Connection::connect(site.options("QM1")).await.unwrap();
    let queue = connection.open(open_output("ORDERS")).await.unwrap();
    let kept = connection.subscribe(durable()).await.unwrap();
    let plain = connection
        .subscribe(wire::SubscribeCall {
            name: String::new(),
            durable: false,
            ..durable()
        })
        .await
        .unwrap();
    let requester = connection.requester(ReplyQueue::default()).await.unwrap();
    let reply_queue = requester.reply_queue();
    connection
        .put(Put::topic("news").text("before").persistent())
        .await
        .unwrap();
    for text in ["a", "b"] {
        queue.put(order(text)).await.unwrap();
    }
    let mut consumer = connection.consume(Get::queue("ORDERS"), 10);
    let (_, mut open) = consumer.next().await.unwrap();

    site.restart(1).await;
    assert_eq!(
        open.put(order("never")).await.unwrap_err().reason().get(),
        2003
    );
    assert_eq!(open.commit().await.unwrap_err().reason().get(), 2003);
    queue.put(order("c")).await.unwrap();
    for text in ["a", "b", "c"] {
        let (message, transaction) = consumer.next().await.unwrap();
        assert_eq!(message.data, text);
        transaction.commit().await.unwrap();
    }
    connection
        .put(Put::topic("news").text("after").persistent())
        .await
        .unwrap();
    for (subscription, text) in [(&kept, "before"), (&kept, "after"), (&plain, "after")] {
        assert_eq!(
            subscription
                .queue()
                .get(Get::default())
                .await
                .unwrap()
                .unwrap()
                .data,
            text
        );
    }
    let (reply, ()) = tokio::join!(requester.request(order("question"), PATIENCE), async {
        let (request, mut transaction) = consumer.next().await.unwrap();
        transaction
            .put(Put::reply_to(&request).unwrap().text("answer"))
            .await
            .unwrap();
        transaction.commit().await.unwrap();
    });
    assert_eq!(reply.unwrap().message.unwrap().data, "answer");
    assert_eq!(requester.reply_queue(), reply_queue);
    site.nodes.wait_depth(1, "ORDERS", 0).await;
}

#[tokio::test]
async fn objects_that_the_old_session_holds_are_restored_when_it_ends() {
    let (_site, relay, connection) = relayed().await;
    let subscription = connection.subscribe(durable()).await.unwrap();
    let model = wire::OpenCall {
        output: true,
        ..open_input("SYSTEM.DEFAULT.MODEL.QUEUE", wire::InputUse::Shared)
    };
    let temporary = connection.open(model).await.unwrap();
    relay.set(Fault::CutClient);
    connection
        .put(Put::topic("news").text("meanwhile").persistent())
        .await
        .unwrap();
    let (message, ()) = tokio::join!(subscription.queue().get(Get::default()), async {
        connection.put(order("a round trip")).await.unwrap();
        // Ends the old session only.
        relay.set(Fault::None);
    });
    assert_eq!(message.unwrap().unwrap().data, "meanwhile");
    temporary.put(Put::default().text("again")).await.unwrap();
    assert_eq!(
        temporary.get(Get::default()).await.unwrap().unwrap().data,
        "again"
    );
}

#[tokio::test]
async fn reconnect_follows_the_table_and_the_options() {
    let mut site = Site::start(2).await;
    // The node may close the open connection for the new SSLPEER before it is restarted.
    site.nodes.expect_logged(&["AMQ9636E", "FMQ9410W"]);
    let mut connections = Vec::new();
    for (default, asked, timeout) in [
        ("no", None, PATIENCE),
        ("disabled", Some(Reconnect::Yes), PATIENCE),
        ("queueManager", None, Duration::from_millis(500)),
        ("no", Some(Reconnect::Yes), PATIENCE),
    ] {
        let mut first = entry("ANY", &site.target(1));
        first["connectionManagement"] = json!({"defaultReconnect": default});
        site.write_table(&[first]);
        let mut options = site.options("*ANY");
        (options.reconnect, options.reconnect_timeout) = (asked, timeout);
        connections.push(Connection::connect(options).await.unwrap());
    }
    // QM2 is found only if the table is reloaded.
    site.write_table(&[entry("ANY", &site.target(2))]);
    site.nodes.kill(1);
    for (connection, reason) in connections
        .iter()
        .zip([Some(2009), Some(2009), Some(2556), None])
    {
        let error = connection.get(Get::queue("ORDERS")).await.err();
        assert_eq!(
            error.as_ref().map(|error| error.reason().get()),
            reason,
            "{error:?}"
        );
    }
    assert_eq!(connections[3].queue_manager().unwrap(), "QM2");

    site.nodes
        .define(
            2,
            "ALTER CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN) SSLPEER('CN=other')",
        )
        .await;
    site.restart(2).await;
    assert_eq!(
        connections[3]
            .get(Get::queue("ORDERS"))
            .await
            .unwrap_err()
            .reason()
            .get(),
        2035
    );
}

#[tokio::test]
async fn cancelled_gets_and_unread_refusals_lose_no_message() {
    let site = Site::start(1).await;
    let connection = Connection::connect(site.options("QM1")).await.unwrap();
    let waiting = Get::queue("ORDERS").wait(PATIENCE);
    let mut transaction = connection.transaction();
    assert_eq!(transaction.get(Get::queue("ORDERS")).await.unwrap(), None);
    assert!(poll!(Box::pin(transaction.get(waiting.clone()))).is_pending());
    connection.put(order("unseen")).await.unwrap();
    assert_eq!(transaction.commit().await.unwrap_err().reason().get(), 2003);

    let mut transaction = connection.transaction();
    transaction.get(waiting).await.unwrap().unwrap();
    assert_has(
        &transaction.back_out("test").await.unwrap()[0].text,
        "attempt 1",
    );

    let session = connection.client().await.unwrap().session().await.unwrap();
    let unit = session.begin(None).await.unwrap();
    let _unread = session
        .send_put(Put::queue("MISSING").into(), Some(unit))
        .await
        .unwrap();
    session.put(order("half").into(), Some(unit)).await.unwrap();
    assert_eq!(session.commit(unit).await.unwrap_err().reason().get(), 2003);

    let mut transaction = connection.transaction();
    assert_eq!(
        transaction
            .put(Put::queue("MISSING"))
            .await
            .unwrap_err()
            .reason()
            .get(),
        2085
    );
    transaction.put(order("rest")).await.unwrap();
    transaction.commit().await.unwrap();
    assert_eq!(drain(&connection).await, ["unseen", "rest"]);
}
