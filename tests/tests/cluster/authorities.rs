//! Authority records under real TLS: what two applications, a channel and somebody who runs commands may do.

use ferrymq_client::{Client, ClientError, wire};
use ferrymq_operations::Operations as _;
use ferrymq_tests::cluster::{APPLICATION_CHANNEL, Nodes};
use ferrymq_tests::command_line::assert_has;
use ferrymq_tests::traffic::{
    get_from, non_persistent, open_browse, open_input, put_to, subscribe_to,
};
use ferrymq_tests::wait::until;

const APP: &str = "PRINCIPAL('app')";

async fn set(nodes: &Nodes, object: &str, who: &str, authorities: &str) -> String {
    let command = format!("SET AUTHREC {object} {who} {authorities}");
    nodes.define(1, &command).await
}

async fn client(nodes: &Nodes, name: &str) -> Client {
    let client = Client::connect(&nodes.application_as(1, name)).await;
    client.unwrap_or_else(|error| panic!("the connection itself: {error}"))
}

fn code<T>(result: Result<T, ClientError>) -> u32 {
    match result {
        Ok(_) => 0,
        Err(error) => {
            // Who is refused learns that alone.
            let text = error.to_string();
            assert!(
                !text.contains("PROFILE") && !text.contains("AUTHREC"),
                "{text}"
            );
            error.reason().get()
        }
    }
}

/// What becomes of a put, a get and a browse of queue `IN` by name.
async fn put_get_browse(nodes: &Nodes, name: &str) -> [u32; 3] {
    let client = client(nodes, name).await;
    let put = client.put(put_to("IN", "x".to_owned())).await;
    let session = match client.session().await {
        Ok(session) => session,
        Err(error) => return [code(put), error.reason().get(), error.reason().get()],
    };
    let browse = open_browse("IN");
    let browse = code(session.open(browse).await);
    let get = session.get(get_from("IN"), None).await;
    [code(put), code(get), browse]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_applications_may_do_what_records_allow_each() {
    let nodes = Nodes::started(1, false).await;
    nodes.expect_logged(&["AMQ8077W"]);
    nodes.define(1, "DEFINE QLOCAL(IN)").await;
    nodes.define(1, "DEFINE QLOCAL(SECRET)").await;
    nodes.define(1, APPLICATION_CHANNEL).await;
    // As long as there is no record, the channel decides.
    assert_eq!(put_get_browse(&nodes, "app").await, [0, 0, 0]);
    assert_eq!(put_get_browse(&nodes, "other").await, [0, 0, 0]);

    let first = set(&nodes, "OBJTYPE(QMGR)", APP, "AUTHADD(CONNECT)").await;
    assert_has(&first, "FMQ8034W: Authority records are now enforced");
    assert_eq!(put_get_browse(&nodes, "app").await, [2035, 2035, 2035]);
    let queue = "PROFILE('I*') OBJTYPE(QUEUE)";
    set(&nodes, queue, APP, "AUTHADD(PUT,GET)").await;
    assert_eq!(put_get_browse(&nodes, "app").await, [0, 0, 2035]);
    assert_eq!(put_get_browse(&nodes, "other").await, [2035, 2035, 2035]);
    // A unit of the certificate is a group.
    let group = "GROUP('Applications')";
    set(&nodes, "OBJTYPE(QMGR)", group, "AUTHADD(CONNECT)").await;
    set(&nodes, queue, group, "AUTHADD(BROWSE)").await;
    assert_eq!(put_get_browse(&nodes, "other").await, [2035, 2035, 0]);
    assert_eq!(put_get_browse(&nodes, "app").await, [0, 0, 0]);

    // What is taken away is gone at once, also for a session that runs.
    let session = client(&nodes, "app")
        .await
        .session()
        .await
        .expect("a session");
    session
        .put(put_to("IN", "y".to_owned()), None)
        .await
        .expect("put");
    set(&nodes, queue, APP, "AUTHRMV(PUT)").await;
    assert_eq!(
        code(session.put(put_to("IN", "z".to_owned()), None).await),
        2035
    );

    // Who makes a queue from a model may do everything with it; nobody else may.
    let model = "PROFILE('SYSTEM.DEFAULT.MODEL.QUEUE') OBJTYPE(QUEUE)";
    let open = || wire::OpenCall {
        dynamic_queue: "REPLY.*".into(),
        ..open_input("SYSTEM.DEFAULT.MODEL.QUEUE", wire::InputUse::AsQueueDefined)
    };
    set(&nodes, model, APP, "AUTHADD(GET)").await;
    assert_eq!(code(session.open(open()).await), 2035);
    set(&nodes, model, APP, "AUTHADD(DSP)").await;
    let made = session.open(open()).await.expect("made");
    let name = made.resolved_queue.clone();
    let to_myself = non_persistent(&name, "to myself");
    session.put(to_myself, None).await.expect("put");
    let by_other = client(&nodes, "other")
        .await
        .put(put_to(&name, "x".to_owned()))
        .await;
    assert_eq!(code(by_other), 2035);

    // The operator knows why.
    let log = nodes.logged(1);
    let why = "user 'other' has no PUT for QUEUE 'IN': GROUP(Applications) PROFILE(I*): BROWSE";
    assert!(log.contains("AMQ8077W") && log.contains(why), "{log}");
    nodes.define(1, "ALTER QMGR AUTHOREV(ENABLED)").await;
    assert_eq!(put_get_browse(&nodes, "other").await, [2035, 2035, 0]);
    let display = "DISPLAY QLOCAL(SYSTEM.ADMIN.QMGR.EVENT) WHERE(CURDEPTH GE 2)";
    nodes
        .wait_for(1, display, "QUEUE", "SYSTEM.ADMIN.QMGR.EVENT")
        .await;
    let explained = nodes
        .define(
            1,
            "DISPLAY ENTAUTH PRINCIPAL('other') GROUP('Applications') OBJNAME(IN) OBJTYPE(QUEUE)",
        )
        .await;
    assert!(explained.contains("AUTHLIST(BROWSE)"), "{explained}");
}

/// A topic is decided by the records of its object, and of the objects above it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn topics_are_published_to_and_subscribed_by_those_who_may() {
    let nodes = Nodes::started(1, false).await;
    nodes.expect_logged(&["AMQ8077W"]);
    nodes.define(1, APPLICATION_CHANNEL).await;
    nodes
        .define(1, "DEFINE TOPIC(PRICES) TOPICSTR('prices')")
        .await;
    nodes
        .define(1, "DEFINE QALIAS(TO.PRICES) TARGTYPE(TOPIC) TARGET(PRICES)")
        .await;
    let app = client(&nodes, "app").await;
    let session = app.session().await.expect("a session");
    let publish = async |topic: &str| {
        let put = wire::PutRequest {
            topic_string: topic.into(),
            ..put_to("", "x".to_owned())
        };
        code(app.put(put).await)
    };
    let subscribe = async |topic: &str| {
        let call = subscribe_to("", topic);
        code(session.subscribe(call).await.map(drop))
    };
    let all = async || {
        let alias = code(app.put(put_to("TO.PRICES", "x".to_owned())).await);
        [
            publish("prices/eu").await,
            subscribe("prices/#").await,
            publish("orders").await,
            alias,
        ]
    };
    assert_eq!(all().await, [0, 0, 0, 0]);
    set(&nodes, "OBJTYPE(QMGR)", APP, "AUTHADD(CONNECT)").await;
    set(
        &nodes,
        "PROFILE(TO.PRICES) OBJTYPE(QUEUE)",
        APP,
        "AUTHADD(PUT)",
    )
    .await;
    assert_eq!(all().await, [2035; 4]);
    let topic = "PROFILE(PRICES) OBJTYPE(TOPIC)";
    set(&nodes, topic, APP, "AUTHADD(PUB)").await;
    assert_eq!(all().await, [0, 2035, 2035, 0]);
    set(&nodes, topic, APP, "AUTHADD(SUB)").await;
    assert_eq!(all().await, [0, 0, 2035, 0]);
    let base = "PROFILE(SYSTEM.BASE.TOPIC) OBJTYPE(TOPIC)";
    set(&nodes, base, APP, "AUTHADD(PUB)").await;
    assert_eq!(all().await, [0, 0, 0, 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_need_authority_too() {
    let nodes = Nodes::started(1, false).await;
    nodes.expect_logged(&["AMQ8077W", "FMQ9001E"]);
    nodes.define(1, "DEFINE QLOCAL(IN)").await;
    nodes.define(1, "DEFINE QLOCAL(SECRET)").await;
    nodes.define(1, APPLICATION_CHANNEL).await;
    let app = client(&nodes, "app").await;
    let run = async |command: &str| {
        let answer = app.admin().run_mqsc("QM1", command).await;
        answer.map(|answer| (answer.reason, answer.lines.join("\n")))
    };
    // Without records commands are for administrators.
    assert_eq!(code(run("PING QMGR").await), 2035);
    set(&nodes, "OBJTYPE(QMGR)", APP, "AUTHADD(CONNECT)").await;
    assert_eq!(run("PING QMGR").await.expect("an answer").0, 2035);
    set(&nodes, "OBJTYPE(QMGR)", APP, "AUTHADD(DSP)").await;
    set(
        &nodes,
        "PROFILE(IN) OBJTYPE(QUEUE)",
        APP,
        "AUTHADD(DSP,CHG)",
    )
    .await;
    for (command, expected) in [
        ("PING QMGR", 0),
        ("ALTER QLOCAL(IN) MAXDEPTH(5)", 0),
        ("ALTER QLOCAL(SECRET) MAXDEPTH(5)", 2035),
        ("DELETE QLOCAL(IN)", 2035),
        ("CLEAR QLOCAL(IN)", 2035),
        ("DEFINE QLOCAL(NEW)", 2035),
        ("ALTER QMGR AUTHREC(DISABLED)", 2035),
        (
            "SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('app') AUTHADD(ALL)",
            2035,
        ),
        ("STOP CHANNEL(APP.SVRCONN)", 2035),
        ("DISPLAY QLOCAL(SECRET)", 2085),
    ] {
        let (reason, lines) = run(command).await.expect("an answer");
        assert_eq!(reason, expected, "{command}: {lines}");
    }
    let (_, shown) = run("DISPLAY QLOCAL(*)").await.expect("an answer");
    assert!(
        shown.contains("QUEUE(IN)") && !shown.contains("SECRET"),
        "{shown}"
    );
    set(
        &nodes,
        "PROFILE('@class') OBJTYPE(QUEUE)",
        APP,
        "AUTHADD(CRT)",
    )
    .await;
    assert_eq!(run("DEFINE QLOCAL(NEW)").await.expect("an answer").0, 0);
    // The rest of administration stays with administrators.
    assert_eq!(code(app.admin().export_definitions("QM1").await), 2035);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_receiver_puts_with_the_authority_of_its_user_and_of_the_message() {
    let nodes = Nodes::started(2, false).await;
    nodes.expect_logged(&["AMQ8077W", "AMQ9544W"]);
    nodes.link(2, 1).await;
    let from = nodes.client(2).await;
    let arrives = async |queue: &str| {
        from.put(put_to("OUT.1", "x".to_owned()))
            .await
            .expect("put");
        let display = format!("DISPLAY QLOCAL({queue}) CURDEPTH");
        nodes.wait_for(1, &display, "CURDEPTH", "1").await;
        // The depth includes an uncommitted batch, which CLEAR refuses.
        nodes.wait_depth(2, "QM1", 0).await;
        nodes.define(1, &format!("CLEAR QLOCAL({queue})")).await;
    };
    // The queue manager's own authority, whatever records there are.
    set(
        &nodes,
        "OBJTYPE(QMGR)",
        "PRINCIPAL('mca')",
        "AUTHADD(CONNECT)",
    )
    .await;
    arrives("IN").await;
    let alter = "ALTER CHANNEL(QM2.TO.QM1) CHLTYPE(RCVR) MRRTY(0)";
    let restart = async |attributes: &str| {
        nodes.define(1, &format!("{alter} {attributes}")).await;
        nodes
            .define(2, "STOP CHANNEL(QM2.TO.QM1) STATUS(INACTIVE)")
            .await;
        until("the channel stops", async || {
            let status = nodes.attribute(2, "DISPLAY CHSTATUS(QM2.TO.QM1) STATUS", "STATUS");
            status.await.is_none_or(|s| s == "INACTIVE")
        })
        .await;
    };
    restart("MCAUSER('mca')").await;
    arrives("DLQ").await;
    set(
        &nodes,
        "OBJTYPE(QMGR)",
        "PRINCIPAL('mca')",
        "AUTHADD(SETALL)",
    )
    .await;
    set(
        &nodes,
        "PROFILE(IN) OBJTYPE(QUEUE)",
        "PRINCIPAL('mca')",
        "AUTHADD(PUT,SETALL)",
    )
    .await;
    arrives("IN").await;
    restart("PUTAUT(CTX)").await;
    set(
        &nodes,
        "OBJTYPE(QMGR)",
        "PRINCIPAL('mca')",
        "AUTHADD(ALTUSR)",
    )
    .await;
    arrives("DLQ").await;
    set(&nodes, "PROFILE(IN) OBJTYPE(QUEUE)", APP, "AUTHADD(PUT)").await;
    arrives("IN").await;
}
