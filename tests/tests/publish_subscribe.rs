//! Publish and subscribe with real nodes: what applications and operators see, and what a killed node still has.

use ferrymq_client::{Client, Session, Subscription, wire};
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{Dev, Home, assert_has, json, text};
use ferrymq_tests::traffic::{described, get_call, get_from, get_within, put_to, subscribe_to};
use ferrymq_types::ReasonCode;

async fn node() -> (Nodes, Client) {
    Nodes::single(&["DEFINE QLOCAL(A)"]).await
}

/// A non-persistent publication.
fn publication(topic: &str, body: &str) -> wire::PutRequest {
    let mut put = put_to("", body.to_owned());
    if let Some(descriptor) = put.message.as_mut().and_then(|m| m.descriptor.as_mut()) {
        descriptor.persistence = wire::Persistence::NonPersistent.into();
    }
    wire::PutRequest {
        topic_string: topic.into(),
        ..put
    }
}

/// The data and the topic of the next message.
async fn next(subscription: &Subscription<'_>) -> Option<(String, String)> {
    let get = get_call(get_within("", 10_000));
    let queue = subscription.messages.as_ref().expect("its queue is open");
    let message = queue.get(get).await.expect("got")?.message;
    let properties = message.descriptor.unwrap_or_default().properties;
    let topic = properties.into_iter().find(|p| p.name == "mqps.Top");
    let Some(wire::property::Value::String(topic)) = topic.and_then(|p| p.value) else {
        panic!("it says what it is about");
    };
    Some((
        String::from_utf8(message.data.to_vec()).expect("text"),
        topic,
    ))
}

async fn expect(subscription: &Subscription<'_>, body: &str, topic: &str) {
    let found = next(subscription).await;
    assert_eq!(found, Some((body.to_owned(), topic.to_owned())));
}

async fn depth(session: &Session, queue: &str) -> bool {
    let got = session.get(get_from(queue), None).await.expect("a queue");
    got.is_some()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_node_keeps_durable_subscriptions_and_retained_publications() {
    let (mut nodes, client) = node().await;
    let session = client.session().await.expect("a session");
    let kept = session.subscribe(subscribe_to("kept", "ferry/#")).await;
    kept.expect("subscribed").close().await.expect("closed");
    let gone = session.subscribe(subscribe_to("", "ferry/#")).await;
    let gone = gone.expect("subscribed").queue;
    nodes
        .define(1, "DEFINE SUB(ADMIN) TOPICSTR('ferry/+') DEST(A)")
        .await;
    // Nobody asked for a persistent one: it is retained all the same.
    let mut retained = publication("ferry/dover", "12:15");
    retained.retain = true;
    client.put(retained).await.expect("published");
    let persistent = described(publication("ferry/calais", "13:00"), |d| {
        d.set_persistence(wire::Persistence::Persistent);
    });
    client.put(persistent).await.expect("published");

    nodes.restart(1).await;

    let client = nodes.client(1).await;
    let session = client.session().await.expect("a session");
    let kept = session.subscribe(subscribe_to("kept", "ferry/#")).await;
    let kept = kept.expect("taken up");
    assert!(kept.resumed);
    // Of its messages those are left that were persistent.
    expect(&kept, "13:00", "ferry/calais").await;
    let new = session.subscribe(subscribe_to("", "ferry/+")).await;
    expect(&new.expect("subscribed"), "12:15", "ferry/dover").await;
    let admin = session.get(get_from("A"), None).await.expect("got");
    assert_eq!(admin.expect("one").data, "13:00");
    let missing = session.get(get_from(&gone), None).await;
    assert_eq!(
        missing.expect_err("it ended").reason(),
        ReasonCode::UNKNOWN_OBJECT_NAME
    );
    client
        .put(publication("ferry/x", "new"))
        .await
        .expect("published");
    expect(&kept, "new", "ferry/x").await;
    kept.remove().await.expect("removed");
    let shown = nodes.mqsc(1, 1, "DISPLAY SUB(kept)").await;
    assert!(shown.is_err(), "{shown:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn publications_are_in_the_unit_of_work_of_their_publisher() {
    let (nodes, client) = node().await;
    let session = client.session().await.expect("a session");
    let subscription = session
        .subscribe(subscribe_to("", "a"))
        .await
        .expect("subscribed");
    let open = wire::OpenCall {
        topic_string: "a".into(),
        output: true,
        ..wire::OpenCall::default()
    };
    let topic = session.open(open).await.expect("opened");
    let message = |body: &str| publication("", body).message.expect("a message");
    for (body, commits) in [("no", false), ("yes", true)] {
        let unit = session.begin(None).await.expect("begun");
        topic
            .put(message(body), Some(unit))
            .await
            .expect("published");
        session
            .put(put_to("A", body.to_owned()), Some(unit))
            .await
            .expect("put");
        assert!(!depth(&session, &subscription.queue).await);
        if commits {
            session.commit(unit).await.expect("committed");
        } else {
            session.back(unit).await.expect("backed out");
        }
    }
    expect(&subscription, "yes", "a").await;
    assert!(depth(&session, "A").await && !depth(&session, "A").await);
    // Operators see who publishes.
    let shown = nodes.mqsc(1, 1, "DISPLAY TPSTATUS(a) TYPE(PUB)").await;
    assert!(shown.is_err(), "it is folded to A: {shown:?}");
    let shown = nodes.mqsc(1, 1, "DISPLAY TPSTATUS('a') TYPE(PUB)").await;
    assert!(shown.expect("shown").contains("NUMPUBS(2)"));
    let shown = nodes
        .mqsc(1, 1, "DISPLAY TPSTATUS('a')")
        .await
        .expect("shown");
    assert_has(&shown, "SUBCOUNT(1)");
    assert_has(&shown, "PUBCOUNT(1)");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_publish_and_subscribe() {
    let home = Home::new();
    let node = Dev::start(&home);
    node.check(&["pub", "news/sport", "old", "--retain"], 0);
    let sub = ["sub", "news/#", "--durable", "reader", "--count", "1"];
    assert_eq!(node.check(&sub, 0).0, "old");
    let published = node.check(&["-o", "json", "pub", "news/sport", "new"], 0).0;
    assert_eq!(json(&published)["topic"], "news/sport");
    let status = ["mqsc", "-e", "DISPLAY SBSTATUS('reader') DURABLE NUMMSGS"];
    let shown = node.check(&status, 0).0;
    assert_has(&shown, "NUMMSGS(2)");
    assert_has(&shown, "DURABLE(YES)");
    // What came meanwhile; and then it is gone.
    let sub = [&sub[..], &["--remove"]].concat();
    assert_eq!(node.check(&sub, 0).0, "new");
    let shown = home.run(&["mqsc", "-e", "DISPLAY SUB('reader')"]);
    assert!(text(&shown.stdout).contains("not found"));
    // A publication that nobody gets is said to be one.
    let (_, remark) = node.check(&["pub", "elsewhere", "x"], 0);
    assert!(remark.contains("2550"), "{remark}");
    let clear = "CLEAR TOPICSTR('news/sport') CLRTYPE(RETAINED)";
    let cleared = node.check(&["mqsc", "-e", clear], 0).0;
    assert!(cleared.contains("FMQ8038I"), "{cleared}");
    // What a subscription asks for is looked at when it is defined.
    for (command, expected) in [
        ("DEFINE SUB(S) TOPICSTR('a')", "DEST is required"),
        (
            "DEFINE SUB(S) TOPICOBJ(X) DEST(DEV.QUEUE.1)",
            "no topic object",
        ),
        (
            "DEFINE SUB(S) TOPICSTR('a') DEST(DEV.QUEUE.1) SELECTOR('a =')",
            "selector",
        ),
    ] {
        let refused = text(&home.run(&["mqsc", "-e", command]).stdout);
        assert!(
            refused.contains("FMQ8037E") && refused.contains(expected),
            "{refused}"
        );
    }
}

#[tokio::test]
async fn regression_a_subscription_is_not_deleted_while_its_message_is_in_a_transaction() {
    let (nodes, client) = Nodes::single(&["DEFINE SUB(S) TOPICSTR('t') DESTCLAS(MANAGED)"]).await;
    client.put(publication("t", "x")).await.expect("published");
    let shown = nodes
        .mqsc(1, 1, "DISPLAY SUB(S) DEST")
        .await
        .expect("shown");
    let queue = shown
        .split("DEST(")
        .last()
        .and_then(|it| it.split(')').next());
    let session = client.session().await.expect("a session");
    let unit = session.begin(None).await.expect("begun");
    let got = session
        .get(get_from(queue.expect("a DEST")), Some(unit))
        .await;
    assert!(got.expect("got").is_some());
    let refusal = nodes
        .mqsc(1, 1, "DELETE SUB(S)")
        .await
        .expect_err("refused");
    assert_has(&refusal, "open transactions");
}
