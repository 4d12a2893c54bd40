//! Failed messages with real nodes: policies, dead-letter queues, the record that goes with a message, and the way back.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Stdio;
use std::time::{Duration, Instant};

use ferrymq_client::admin_wire::{
    DeadGroup, ListAccountRequest, MoveFilter, MoveMessagesRequest, MoveMessagesResponse, ToOrigin,
    move_messages_request::To,
};
use ferrymq_client::{Client, ConsumeMode, Session, wire};
use ferrymq_operations::Operations as _;
use ferrymq_tests::cluster::{APPLICATION_CHANNEL, Nodes};
use ferrymq_tests::command_line::{Dev, Home, assert_has, check, json, text};
use ferrymq_tests::traffic::{browse_of, described, get_from, get_waiting, put_to, text_property};
use ferrymq_tests::wait::{block_until, eventually, require};
use ferrymq_types::MessageId;

#[path = "dead_letters/chain.rs"]
mod chain;

const WAIT: Duration = Duration::from_secs(60);

async fn node() -> (Nodes, Client) {
    let (nodes, client) = Nodes::single(&["DEFINE QLOCAL(A) DEFPSIST(YES) MAXDEPTH(100000)"]).await;
    (nodes, client.with_timeout(None))
}

/// Gets in a unit of work; waits for a message.
async fn get_in_unit(
    session: &Session,
    queue: &str,
) -> (ferrymq_types::UnitOfWorkId, wire::Message) {
    let unit = session.begin(None).await.expect("begun");
    let get = get_waiting(queue);
    let got = session.get(get, Some(unit)).await.expect("got");
    (unit, got.expect("a message"))
}

async fn browse(client: &Client, queue: &str) -> Vec<wire::Message> {
    let request = browse_of(queue);
    let mut found = Vec::new();
    let mut messages = client.browse(request).await.expect("browsed");
    while let Some(response) = messages.next().await.expect("a message") {
        found.push(response.message.expect("whole"));
    }
    found
}

async fn groups(nodes: &Nodes) -> Vec<DeadGroup> {
    let client = nodes.admin_client(1).await;
    client.admin().groups("").await.expect("groups")
}

/// Everything on a queue goes back to where it failed.
fn to_origin(queue: &str) -> MoveMessagesRequest {
    MoveMessagesRequest {
        queue: queue.to_owned(),
        to: Some(To::Origin(ToOrigin {})),
        filter: Some(MoveFilter::default()),
        ..MoveMessagesRequest::default()
    }
}

async fn retry(nodes: &Nodes, queue: &str, filter: MoveFilter) -> MoveMessagesResponse {
    let request = MoveMessagesRequest {
        filter: Some(filter),
        ..to_origin(queue)
    };
    move_messages(nodes, request).await
}

async fn move_messages(nodes: &Nodes, request: MoveMessagesRequest) -> MoveMessagesResponse {
    let client = nodes.admin_client(1).await;
    let mut answers = client.admin().stream(request).await.expect("moving");
    let mut last = MoveMessagesResponse::default();
    while let Some(answer) = answers.next().await.expect("an answer") {
        last = answer;
    }
    assert!(last.done);
    last
}

/// Acceptance checks 1, 3, 11 and 12: exactly three deliveries however they end; the message is on its dead-letter queue when the last
/// one is over, with all that happened; a restart later it goes back as it was.
#[tokio::test]
async fn a_message_dies_after_three_deliveries_and_comes_back_as_it_was() {
    let (mut nodes, client) = node().await;
    nodes
        .define(1, "DEFINE REDELIVERY('>') MAXFAIL(3) DLQMODE(INDIVIDUAL)")
        .await;
    let mut put = put_to("A", "an order");
    let message = put.message.get_or_insert_default();
    let descriptor = message.descriptor.get_or_insert_default();
    descriptor.priority = Some(7);
    descriptor.properties = vec![text_property("colour", "red")];
    let put = client.put(put).await.expect("put");

    // A backout with a cause, a session that ends without a word, and one more backout.
    let session = client.session().await.expect("session");
    let (unit, first) = get_in_unit(&session, "A").await;
    assert_eq!(
        first.descriptor.as_ref().expect("described").backout_count,
        0
    );
    session
        .back_because(unit, "customer 17 is locked", false)
        .await
        .expect("backed out");
    let other = nodes.client(1).await;
    let lost = other.session().await.expect("session");
    get_in_unit(&lost, "A").await;
    drop((lost, other));
    let (unit, third) = get_in_unit(&session, "A").await;
    assert_eq!(
        third.descriptor.as_ref().expect("described").backout_count,
        2
    );
    session
        .back_because(unit, "customer 18 is locked", false)
        .await
        .expect("backed out");
    let dead = browse(&client, "DLQ.A").await;
    assert_eq!(dead.len(), 1, "it is there when the backout is answered");
    assert!(browse(&client, "A").await.is_empty());

    nodes.restart(1).await;
    let client = nodes.client(1).await;
    let dead = browse(&client, "DLQ.A").await;
    let descriptor = dead[0].descriptor.as_ref().expect("described");
    assert_eq!(descriptor.message_id, put.message_id);
    assert_eq!(descriptor.backout_count, 3);
    let failure = descriptor.failure.as_ref().expect("a record");
    let death = failure.current.as_ref().expect("dead");
    assert_eq!(
        (death.queue.as_str(), death.reason, death.failed),
        ("A", 2362, 3)
    );
    assert_eq!(death.cause, "customer 18 is locked");
    assert!(
        death.last_consumer.starts_with("test "),
        "{}",
        death.last_consumer
    );
    let groups = groups(&nodes).await;
    assert_eq!(groups.len(), 1);
    assert_eq!((groups[0].queue.as_str(), groups[0].count), ("DLQ.A", 1));
    let usage = nodes.attribute(1, "DISPLAY QLOCAL(DLQ.A)", "USAGE").await;
    assert_eq!(usage.as_deref(), Some("DLQ"), "its use is durable");

    let moved = retry(&nodes, "DLQ.A", MoveFilter::default()).await;
    assert_eq!((moved.matched, moved.moved), (1, 1));
    let back = browse(&client, "A").await;
    let again = back[0].descriptor.as_ref().expect("described");
    let before = first.descriptor.as_ref().expect("described");
    assert_eq!(back[0].data, first.data);
    assert_eq!(again.properties, before.properties);
    assert_eq!(
        (again.priority, again.persistence, again.backout_count),
        (Some(7), before.persistence, 0)
    );
    let failure = again.failure.as_ref().expect("a record");
    assert_eq!((failure.total_failed, failure.redrive_count), (3, 1));
    assert!(failure.current.is_none());
}

/// A consumer says of one message of many that it will never be able to process it.
#[tokio::test]
async fn a_consumer_rejects_one_of_many() {
    let (nodes, client) = node().await;
    nodes
        .define(
            1,
            "DEFINE REDELIVERY(A) DLQMODE(INDIVIDUAL) DLQPREFIX('DEAD.')",
        )
        .await;
    for number in 0..5 {
        client
            .put(put_to("A", number.to_string()))
            .await
            .expect("put");
    }
    let session = client.session().await.expect("session");
    let mut consumer = session
        .consume(get_from("A"), ConsumeMode::Settle, 10)
        .await
        .expect("consumes");
    for number in 0..5 {
        let delivered = tokio::time::timeout(WAIT, consumer.next()).await;
        let delivered = delivered.expect("in time").expect("delivered");
        let ids = vec![delivered.delivery];
        let settled = if number == 2 {
            consumer.send_failure(ids, "no such customer", true).await
        } else {
            consumer.send_commit(ids, None).await
        };
        settled.expect("sent").wait().await.expect("settled");
    }
    let dead = browse(&client, "DEAD.A").await;
    assert_eq!(dead.len(), 1);
    assert_eq!(&dead[0].data[..], b"2");
    let failure = dead[0].descriptor.as_ref().and_then(|d| d.failure.as_ref());
    let death = failure.and_then(|f| f.current.as_ref()).expect("dead");
    assert_eq!(
        (death.reason, death.cause.as_str()),
        (9008, "no such customer")
    );
    assert!(browse(&client, "A").await.is_empty());
}

/// Causes that differ in their words make a group each: there are more than one answer holds.
#[tokio::test]
async fn groups_come_in_pages() {
    const MESSAGES: usize = 300;
    let (nodes, client) = node().await;
    let policy = "DEFINE REDELIVERY(A) DLQMODE(INDIVIDUAL)";
    nodes.define(1, policy).await;
    let session = client.session().await.expect("session");
    for number in 0..MESSAGES {
        client.put(put_to("A", "x")).await.expect("put");
        let (unit, _) = get_in_unit(&session, "A").await;
        // Digits do not tell causes apart.
        let word: String = number
            .to_string()
            .bytes()
            .map(|digit| char::from(digit - b'0' + b'a'))
            .collect();
        let cause = format!("no customer {word} {}", "long ".repeat(190));
        let rejected = session.back_because(unit, &cause, true).await;
        rejected.expect("rejected");
    }
    let groups = groups(&nodes).await;
    assert_eq!(groups.len(), MESSAGES);
    let causes: BTreeSet<&str> = groups.iter().map(|g| g.cause.as_str()).collect();
    assert_eq!(causes.len(), MESSAGES);
    assert!(groups.iter().all(|g| g.queue == "DLQ.A" && g.count == 1));
}

/// A message that fails waits for its time, over a restart too, while others pass it. However long the restart takes: one message is
/// due after an hour, the other one after three seconds.
#[tokio::test]
async fn a_delay_outlives_a_restart_and_lets_others_pass() {
    let (mut nodes, client) = node().await;
    for command in [
        "DEFINE QLOCAL(B) DEFPSIST(YES)",
        "DEFINE REDELIVERY(A) MAXFAIL(5) INITDELAY(3000)",
        "DEFINE REDELIVERY(B) MAXFAIL(5) INITDELAY(3600000) MAXDELAY(3600000)",
    ] {
        nodes.define(1, command).await;
    }
    client.put(put_to("A", "soon")).await.expect("put");
    client.put(put_to("B", "slow")).await.expect("put");
    client.put(put_to("B", "fast")).await.expect("put");
    let session = client.session().await.expect("session");
    let (unit, _) = get_in_unit(&session, "B").await;
    session.back(unit).await.expect("backed out");
    let (unit, _) = get_in_unit(&session, "A").await;
    let failed = Instant::now();
    session.back(unit).await.expect("backed out");
    nodes.restart(1).await;
    let client = nodes.client(1).await;
    let first = client.get(get_from("B")).await.expect("got");
    assert_eq!(&first.expect("a message").data[..], b"fast");
    let delayed = nodes.attribute(1, "DISPLAY QSTATUS(B)", "DELAYED").await;
    assert_eq!(delayed.as_deref(), Some("1"));
    let get = get_waiting("A");
    let late = client.get(get).await.expect("got").expect("a message");
    assert!(
        failed.elapsed() >= Duration::from_secs(3),
        "not before its time"
    );
    assert_eq!(&late.data[..], b"soon");
    assert_eq!(late.descriptor.expect("described").backout_count, 1);
}

/// Acceptance checks 6 and 15, and what `DISPLAY` says of a policy.
#[tokio::test]
async fn expired_and_failed_messages_land_on_two_queues() {
    let (nodes, client) = node().await;
    nodes.define(1, "DEFINE REDELIVERY('>') MAXFAIL(9) INITDELAY(60000) MAXDELAY(60000) DLQMODE(INDIVIDUAL)").await;
    nodes
        .define(1, "DEFINE REDELIVERY(A) EXPACT(EXPIRYQ)")
        .await;
    let shown = nodes
        .define(1, "DISPLAY REDELIVERY('*') EFFECTIVE(A)")
        .await;
    for expected in [
        "   EXPACT(EXPIRYQ)                         FROM(A)",
        "   MAXFAIL(9)                              FROM(>)",
        "   JITTER(0)                               FROM(default)",
    ] {
        assert!(shown.lines().any(|l| l == expected), "{expected}\n{shown}");
    }
    // One second.
    let short = |text: &str| described(put_to("A", text.to_owned()), |d| d.expiry = Some(10));
    let session = client.session().await.expect("session");
    // On a busy machine its time may pass before it is got: then another one is put.
    let unit = loop {
        client.put(short("fails")).await.expect("put");
        let unit = session.begin(None).await.expect("begun");
        let got = session.get(get_from("A"), Some(unit)).await.expect("got");
        if got.is_some() {
            break unit;
        }
        session.back(unit).await.expect("backed out");
    };
    session.back(unit).await.expect("backed out");
    client.put(short("late")).await.expect("put");
    assert_eq!(next_of(&client, "DLQ.A").await, "fails");
    while next_of(&client, "EXP.A").await != "late" {}
}

/// The next message of a queue that comes to be with it.
async fn next_of(client: &Client, queue: &str) -> String {
    let get = get_waiting(queue);
    eventually(async || match client.get(get.clone()).await {
        Ok(Some(message)) => Ok(text(&message.data)),
        Err(error) if error.reason().get() != 2085 => panic!("{error}"),
        _ => Err(format!("nothing comes to {queue}")),
    })
    .await
}

/// Acceptance check 2: the node is killed again and again while messages fail. Each is in one place in the end, and none has failed
/// more often than it may.
#[tokio::test]
async fn killed_during_a_storm_of_rollbacks_every_message_is_in_one_place() {
    const MESSAGES: usize = 60;
    let kills: u64 = std::env::var("FERRYMQ_KILLS").map_or(6, |n| n.parse().expect("a number"));
    let (mut nodes, client) = node().await;
    nodes.expect_logged(&["FMQ9029W"]);
    nodes
        .define(1, "DEFINE REDELIVERY('>') MAXFAIL(4) DLQMODE(INDIVIDUAL)")
        .await;
    let mut ids = BTreeSet::new();
    let mut moved: u64 = 0;
    let mut failures: BTreeMap<bytes::Bytes, u32> = BTreeMap::new();
    for _ in 0..MESSAGES {
        ids.insert(client.put(put_to("A", "x")).await.expect("put").message_id);
    }
    drop(client);
    let mut moment = 7_u64;
    for _ in 0..kills {
        let options = nodes.application(1);
        let storm = tokio::spawn(async move {
            let mut backed_out = Vec::new();
            let Ok(client) = Client::connect(&options).await else {
                return backed_out;
            };
            let Ok(session) = client.session().await else {
                return backed_out;
            };
            loop {
                let Ok(unit) = session.begin(None).await else {
                    return backed_out;
                };
                let mut got = Vec::new();
                for _ in 0..3 {
                    match session.get(get_from("A"), Some(unit)).await {
                        Ok(Some(message)) => {
                            got.push(message.descriptor.expect("described").message_id)
                        }
                        Ok(None) => break,
                        Err(_) => return backed_out,
                    }
                }
                if got.is_empty() || session.back(unit).await.is_err() {
                    return backed_out;
                }
                backed_out.extend(got);
            }
        });
        // Some moment between at once and a third of a second.
        moment = moment
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        tokio::time::sleep(Duration::from_millis((moment >> 33) % 333)).await;
        nodes.kill(1);
        for id in storm.await.expect("the storm ends") {
            *failures.entry(id).or_default() += 1;
        }
        nodes.bring_up(1).await;
        if !groups(&nodes).await.is_empty() {
            moved += retry(&nodes, "DLQ.A", MoveFilter::default()).await.moved;
        }
    }
    let client = nodes.client(1).await;
    // What failed for the last time when the node was killed leaves once it is up: until then it can be had nowhere.
    let places = eventually(async || {
        let mut places = browse(&client, "A").await;
        if moved > 0 || !groups(&nodes).await.is_empty() {
            places.extend(browse(&client, "DLQ.A").await);
        }
        require(places.len() >= ids.len(), "messages are missing").map(|()| places)
    })
    .await;
    let mut found: BTreeMap<bytes::Bytes, u32> = BTreeMap::new();
    for message in places {
        let descriptor = message.descriptor.expect("described");
        let id = descriptor.message_id;
        // Those of its life, and those of the cycle that is under way.
        let recorded = descriptor.failure.as_ref().map_or(0, |f| f.total_failed);
        let in_cycle = if descriptor
            .failure
            .as_ref()
            .is_some_and(|f| f.current.is_some())
        {
            0
        } else {
            descriptor.backout_count
        };
        assert!(in_cycle < 4, "it leaves with the fourth failure");
        assert_eq!(found.insert(id, recorded + in_cycle), None, "in one place");
    }
    let all: BTreeSet<bytes::Bytes> = found.keys().cloned().collect();
    assert_eq!(all, ids, "each is in a place");
    for (id, seen) in failures {
        assert!(
            found[&id] >= seen,
            "{} failures are counted, {seen} were seen",
            found[&id]
        );
    }
}

/// The account says who asked, wherever the queue manager is: not the node that passed it on.
#[tokio::test]
async fn regression_the_account_names_the_operator_of_a_queue_manager_elsewhere() {
    let nodes = Nodes::started(2, true).await;
    for command in [
        "DEFINE QLOCAL(A) DEFPSIST(YES)",
        "DEFINE QLOCAL(DEAD)",
        "ALTER QMGR DEADQ(DEAD)",
        APPLICATION_CHANNEL,
    ] {
        nodes.define(2, command).await;
    }
    let application = nodes.client(2).await;
    for text in ["moved", "cleared"] {
        application.put(put_to("A", text)).await.expect("put");
    }
    let client = nodes.admin_client(1).await;
    let request = MoveMessagesRequest {
        queue_manager: "QM2".into(),
        queue: "A".into(),
        to: Some(To::Target("DEAD".into())),
        limit: Some(1),
        ..MoveMessagesRequest::default()
    };
    let mut answers = client.admin().stream(request).await.expect("moving");
    while answers.next().await.expect("an answer").is_some() {}
    nodes.mqsc(1, 2, "CLEAR QLOCAL(A)").await.expect("cleared");
    let admin = client.admin();
    let mut entries = admin
        .stream(ListAccountRequest {
            queue_manager: "QM2".into(),
            ..ListAccountRequest::default()
        })
        .await
        .expect("account");
    let mut who = Vec::new();
    while let Some(entry) = entries.next().await.expect("an entry") {
        who.push((entry.reason, entry.who));
    }
    let admin = |reason: &str| (reason.to_owned(), "CN=admin,O=FerryMQ".to_owned());
    assert_eq!(who, [admin("moved"), admin("cleared")]);

    // The dead one is found and read from here too, with what is known of it.
    let groups = client.admin().groups("QM2").await.expect("groups");
    assert_eq!((groups[0].reason, groups[0].count), (9011, 1));
    let mut dead = browse(&application, "DEAD").await;
    let id = dead.remove(0).descriptor.expect("described").message_id;
    let id = MessageId::from_slice(&id).expect("an id");
    let found = client.admin().read_message("QM2", id).await.expect("found");
    let found = found.message.and_then(|m| m.descriptor).expect("described");
    let death = found.failure.and_then(|f| f.current).expect("dead");
    assert_eq!(
        (death.queue.as_str(), death.by.as_str()),
        ("A", "CN=admin,O=FerryMQ")
    );
}

/// What a script gives whose variable is not set, or what cannot be, is refused: it would mean every message.
#[test]
fn regression_an_empty_filter_value_moves_and_removes_nothing() {
    let home = Home::new();
    let dev = Dev::start(&home);
    dev.check(&["put", "DEV.QUEUE.1", "x"], 0);
    for filter in [
        ["--where", ""],
        ["--id", ""],
        ["--correl", ""],
        ["--origin", ""],
        ["--cause", ""],
        ["--contains", ""],
        ["--until", "30000d"],
        ["--until", "1969-01-01T00:00:00Z"],
    ] {
        let purge = ["purge", "DEV.QUEUE.1", filter[0], filter[1], "--yes"];
        dev.check(&purge, 2);
    }
    for filter in [["--cause", "0000000000000000"], ["--reason", "0"]] {
        let purge = ["purge", "DEV.QUEUE.1", filter[0], filter[1], "--yes"];
        dev.check(&purge, 4);
    }
    for filter in [
        ["--where", ""],
        ["--id", ""],
        ["--id", "00"],
        ["--correl", "00"],
    ] {
        dev.check(&["get", "DEV.QUEUE.1", filter[0], filter[1]], 2);
    }
    let (_, refused) = dev.check(
        &["purge", "DEV.QUEUE.1", "--all", "--expect", "2", "--yes"],
        2,
    );
    assert_has(&refused, "1 message matches, but --expect is 2");
    dev.check(
        &["purge", "DEV.QUEUE.1", "--all", "--expect", "1", "--yes"],
        0,
    );
}

/// What was moved stays moved, and the command says so.
#[test]
fn regression_a_move_that_breaks_off_says_what_it_did() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let url = dev.url.clone();
    dev.check(&["put", "DEV.QUEUE.1", "x", "--count", "1000"], 0);
    let arguments = [
        "move",
        "DEV.QUEUE.1",
        "DEV.QUEUE.2",
        "--all",
        "--rate",
        "10",
    ];
    let mut command = home.command(&[&arguments[..], &["--url", &url]].concat());
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let moving = command.spawn().expect("run ferrymq move");
    // Behind the third one, it was told of the first.
    block_until(|| {
        let browsed = text(&home.run(&["browse", "DEV.QUEUE.2", "--url", &url]).stdout);
        require(browsed.lines().count() >= 3, browsed)
    });
    drop(dev);
    let output = moving.wait_with_output().expect("it ends");
    let (_, said) = check(&output, 3);
    assert!(said.contains("at least "), "{said}");
    assert!(said.contains(" messages moved before)"), "{said}");
}

#[test]
fn the_command_line_shows_and_moves_dead_messages() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let url = dev.url.clone();
    let run = |arguments: &[&str], code: i32| {
        let output = home.run(&[arguments, &["--url", &url]].concat());
        check(&output, code)
    };
    dev.define(&["DEFINE REDELIVERY('DEV.>') MAXFAIL(1) DLQMODE(INDIVIDUAL)"]);
    let (_, nothing) = run(&["dlq", "list"], 4);
    assert!(nothing.contains("no dead letters"), "{nothing}");
    fail_three(&url);

    let (listed, _) = run(&["dlq", "list", "-o", "json"], 0);
    let listed = json(&listed);
    assert_eq!(
        (&listed[0]["queue"], &listed[0]["messages"]),
        (&"DLQ.DEV.QUEUE.1".into(), &3.into())
    );
    let (grouped, _) = run(&["dlq", "groups", "-o", "json"], 0);
    let grouped = json(&grouped);
    let group = &grouped[0];
    assert_eq!(
        (&group["count"], &group["reason"]),
        (&2.into(), &"MQRC_BACKOUT_THRESHOLD_REACHED".into())
    );
    assert_eq!(grouped[1]["cause"], CONTROLS);
    // What an application says makes no lines, no columns and no colours.
    let (text, _) = run(&["dlq", "groups", "DLQ.DEV.QUEUE.1"], 0);
    let columns: Vec<usize> = text.lines().map(|l| l.split('\t').count()).collect();
    assert_eq!(columns, [7, 7], "{text:?}");
    assert!(text.contains("DEV.QUEUE.1@QM1"), "{text}");
    assert!(!text.contains(['\u{1b}', '\u{9b}']), "{text:?}");

    let (of_queue, _) = run(&["dlq", "browse", "DLQ.DEV.QUEUE.1", "--contains", "x"], 0);
    assert_eq!(of_queue.lines().count(), 3, "{of_queue}");
    assert!(of_queue.contains("\torder 2 is locked\t"), "{of_queue}");
    run(&["dlq", "browse", "DLQ.DEV.QUEUE.1", "--contains", "y"], 4);
    let export = ["dlq", "export", "DLQ.DEV.QUEUE.1", "--reason", "9008"];
    let (exported, _) = run(&export, 0);
    let exported = json(exported.trim_end());
    assert_eq!(
        (&exported["body"], &exported["dead_letter"]["cause"]),
        (&"x".into(), &CONTROLS.into())
    );

    let (browsed, _) = run(&["browse", "DLQ.DEV.QUEUE.1", "-o", "ndjson"], 0);
    let first = json(browsed.lines().next().expect("a message"));
    assert_eq!(first["dead_letter"]["origin_queue"], "DEV.QUEUE.1");
    assert_eq!(first["dead_letter"]["attempts"], 1);
    let id = first["message_id"].as_str().expect("an id").to_owned();
    let (shown, _) = run(&["dlq", "show", &id], 0);
    assert!(
        shown.starts_with("State: dead, on DLQ.DEV.QUEUE.1\nOrigin: DEV.QUEUE.1@QM1\n"),
        "{shown}"
    );
    let (_, unknown) = run(&["dlq", "show", "00"], 4);
    assert_has(&unknown, "no failed message has the id");

    // Nobody moves everything by mistake.
    let (_, asked) = run(&["dlq", "retry", "DLQ.DEV.QUEUE.1"], 2);
    assert!(asked.contains("--all"), "{asked}");
    let hash = group["cause_hash"].as_str().expect("a hash").to_owned();
    let (planned, _) = run(
        &[
            "dlq",
            "retry",
            "DLQ.DEV.QUEUE.1",
            "--cause",
            &hash,
            "--dry-run",
        ],
        0,
    );
    assert_eq!(
        planned,
        "Would move 2 of 2 matching messages to DEV.QUEUE.1 (3 examined, 0 locked).\n"
    );
    let (moved, _) = run(
        &[
            "dlq",
            "retry",
            "DLQ.DEV.QUEUE.1",
            "--cause",
            &hash,
            "--rate",
            "100",
        ],
        0,
    );
    assert!(moved.starts_with("Moved 2 of 2 matching"), "{moved}");
    // A queue that does not take it: it stays, and the command says so.
    dev.define(&["ALTER QLOCAL(DEV.QUEUE.1) PUT(DISABLED)"]);
    let (refused, _) = run(
        &["dlq", "retry", "DLQ.DEV.QUEUE.1", "--all", "-o", "json"],
        3,
    );
    let refused = json(&refused);
    assert_eq!(
        (&refused["failed"], &refused["refused"][0]["mqrc"]),
        (&1.into(), &2051.into())
    );
    run(
        &[
            "dlq",
            "move",
            "DLQ.DEV.QUEUE.1",
            "DEV.QUEUE.2",
            "--reason",
            "FMQRC_MESSAGE_REJECTED",
        ],
        0,
    );
    run(&["dlq", "retry", "DLQ.DEV.QUEUE.1", "--all"], 4);
    let (_, unsaid) = run(&["purge", "DEV.QUEUE.2", "--all"], 2);
    assert!(unsaid.contains("--yes"), "{unsaid}");
    let (purged, _) = run(&["purge", "DEV.QUEUE.2", "--all", "--yes"], 0);
    assert!(purged.starts_with("Removed 1 of 1 matching"), "{purged}");
    let (account, _) = run(&["log", "account"], 0);
    for word in ["dead_lettered", "retried", "removed"] {
        assert!(account.contains(word), "{word}: {account}");
    }
}

/// A cause with what a terminal would obey.
const CONTROLS: &str = "order 3\thas\n\u{1b}[2J\u{9b}31m no customer";

/// Puts three messages and fails two of them, each in its way, and rejects the third.
fn fail_three(url: &str) {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async {
        let options = ferrymq_client::ConnectOptions::new(url.parse().expect("a url"));
        let client = Client::connect(&options).await.expect("connected");
        let session = client.session().await.expect("session");
        let causes = [
            ("order 1 is locked", false),
            ("order 2 is locked", false),
            (CONTROLS, true),
        ];
        for (cause, reject) in causes {
            client.put(put_to("DEV.QUEUE.1", "x")).await.expect("put");
            let (unit, _) = get_in_unit(&session, "DEV.QUEUE.1").await;
            session
                .back_because(unit, cause, reject)
                .await
                .expect("backed out");
        }
    });
}
