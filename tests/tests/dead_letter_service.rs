//! The dead-letter service and the poison service with real nodes, and the command line that goes with them.

use std::time::Duration;

use ferrymq_client::{Client, ConnectOptions, Session};
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::command_line::{Dev, Home, json};
use ferrymq_tests::traffic::{browse_of, get_from, get_waiting, get_within, put_to};
use ferrymq_tests::wait::{block_until, require, until};
use ferrymq_types::DeadLetterHeader;

/// Gets a message in a unit of work and backs that out; `false` if none comes.
async fn fail_next(session: &Session, queue: &str, wait: Duration) -> bool {
    let unit = session.begin(None).await.expect("begun");
    let get = get_within(queue, u32::try_from(wait.as_millis()).expect("short"));
    let got = session.get(get, Some(unit)).await.expect("got");
    let cause = "customer 17 is locked";
    let back = session.back_because(unit, cause, false).await;
    back.expect("backed out");
    got.is_some()
}

/// Acceptance check 14: (5 + 1) x (2 + 1) deliveries with the numbers of WCF, then the poison queue; from there an operator lets it
/// begin anew, or removes it and brings it back.
#[tokio::test]
async fn eighteen_deliveries_then_poison_and_the_way_back() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let run = |arguments: &[&str]| dev.check(arguments, 0).0;
    dev.define(&[
        "DEFINE QLOCAL(ORDERS) DEFPSIST(YES)",
        "DEFINE REDELIVERY('ORDERS') MAXFAIL(6) DLQMODE(INDIVIDUAL) MERGE(NO)",
        "DEFINE DLQRULE(AGAIN) ORIGQ(ORDERS) DLQACT(RETRY) MAXCYCLES(2) CYCLEDELAY(0)",
    ]);
    let options = ConnectOptions::new(dev.url.parse().expect("a url"));
    let client = Client::connect(&options).await;
    let client = client.expect("connected");
    client.put(put_to("ORDERS", "poison")).await.expect("put");
    let session = client.session().await.expect("session");
    for delivery in 1..=18 {
        // Between two cycles it is on its dead-letter queue for a moment.
        let came = fail_next(&session, "ORDERS", PATIENCE).await;
        assert!(came, "delivery {delivery}");
    }
    // Whether it is poison by now is for the service to say; behind that no delivery comes.
    let poison = browse_of("ORDERS;POISON");
    until("it is on its poison queue", async || {
        match client.browse(poison.clone()).await {
            Ok(mut found) => found.next().await.is_ok_and(|found| found.is_some()),
            Err(_) => false,
        }
    })
    .await;
    assert!(!fail_next(&session, "ORDERS", Duration::ZERO).await);
    let groups = json(&run(&["poison", "list", "-o", "json"]));
    let group = &groups[0];
    assert_eq!(
        (&group["queue"], &group["count"], &group["cause"]),
        (
            &"ORDERS;POISON".into(),
            &1.into(),
            &"customer 17 is locked".into()
        )
    );
    let refused = client.get(get_from("ORDERS;POISON")).await;
    assert_eq!(refused.expect_err("refused").reason().get(), 2016);

    run(&["poison", "kill", "ORDERS", "--all", "--yes"]);
    run(&["dlq", "undo", "--all"]);
    run(&["poison", "retry", "ORDERS", "--all"]);
    assert_eq!(run(&["get", "ORDERS"]), "poison");
    let log = run(&["dlq", "log", "--queue", "ORDERS;POISON", "-o", "ndjson"]);
    let reasons: Vec<_> = log
        .lines()
        .map(|line| json(line)["reason"].clone())
        .collect();
    assert_eq!(reasons, ["quarantined", "removed", "restored", "retried"]);
}

/// Acceptance check 14, the other outcomes: what used up its eighteen deliveries is removed, or is on the dead-letter queue where it was put,
/// or stops its queue.
#[tokio::test]
async fn eighteen_deliveries_then_each_of_the_other_outcomes() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let run = |arguments: &[&str]| dev.check(arguments, 0).0;
    let options = ConnectOptions::new(dev.url.parse().expect("a url"));
    let client = Client::connect(&options).await.expect("connected");
    let client = client.with_timeout(None);
    let session = client.session().await.expect("session");
    for outcome in ["DROP", "REJECT", "FAULT"] {
        let rule = format!(
            "DEFINE DLQRULE({outcome}) ORIGQ({outcome}) DLQACT(RETRY) MAXCYCLES(2) CYCLEDELAY(0) POISONACT({outcome})"
        );
        dev.define(&[
            &format!("DEFINE QLOCAL({outcome}) DEFPSIST(YES)"),
            &format!("DEFINE REDELIVERY({outcome}) MAXFAIL(6) DLQMODE(INDIVIDUAL) MERGE(NO)"),
            &rule,
        ]);
        client.put(put_to(outcome, outcome)).await.expect("put");
        for delivery in 1..=18 {
            let came = fail_next(&session, outcome, PATIENCE).await;
            assert!(came, "{outcome}: delivery {delivery}");
        }
        // The account says what the service did last, once it has.
        let dead = format!("DLQ.{outcome}");
        let expected = match outcome {
            "DROP" => "removed",
            "REJECT" => "rejected",
            _ => "faulted",
        };
        block_until(|| {
            let log = run(&["dlq", "log", "--queue", &dead, "-o", "ndjson"]);
            let last = log.lines().last().map(|line| json(line)["reason"].clone());
            require(last == Some(expected.into()), format!("{outcome}: {log}"))
        });
    }
    // It could be brought back for a day.
    let removed = run(&["browse", "SYSTEM.REMOVED.MESSAGES", "-o", "json"]);
    assert!(removed.contains("\"DROP\""), "{removed}");
    let rejected = run(&["browse", "DEV.DEAD.LETTER.QUEUE", "-o", "json"]);
    assert!(rejected.contains("\"REJECT\""), "{rejected}");
    let refused = client.get(get_from("FAULT")).await;
    assert_eq!(refused.expect_err("it is stopped").reason().get(), 2016);
    let status = run(&["mqsc", "-e", "DISPLAY QSTATUS(FAULT) FAULTED CURDEPTH"]);
    for expected in ["FAULTED(YES)", "CURDEPTH(1)"] {
        assert!(status.contains(expected), "{status}");
    }
}

/// Dead letters of other queue managers: what a rule rejects comes to the dead-letter queue where it was put, whatever that is called; and a
/// dead-letter queue may be one of another queue manager.
#[tokio::test]
async fn dead_letters_travel_to_other_queue_managers() {
    let nodes = Nodes::pair().await;
    nodes.link(2, 1).await;
    for command in [
        "DEFINE REDELIVERY(IN) MAXFAIL(1) DLQMODE(INDIVIDUAL)",
        "DEFINE DLQRULE(BACK) ORIGQ(IN) DLQACT(REJECT)",
    ] {
        nodes.define(2, command).await;
    }
    let here = nodes.client(1).await.with_timeout(None);
    let there = nodes.client(2).await.with_timeout(None);
    let waits = |queue| get_waiting(queue);
    here.put(put_to("OUT.2", "an order")).await.expect("put");
    let session = there.session().await.expect("session");
    assert!(fail_next(&session, "IN", PATIENCE).await);
    let got = here.get(waits("DLQ")).await.expect("got");
    let data = got.expect("it came back").data;
    let header = DeadLetterHeader::read(&data).expect("a dead-letter header");
    let from = (header.destination_queue, header.destination_queue_manager);
    assert_eq!(from, ("IN".to_owned(), "QM2".to_owned()));
    assert_eq!(&data[DeadLetterHeader::LENGTH..], b"an order");

    for command in [
        "DEFINE QLOCAL(LOCAL) BOTHRESH(1)",
        "ALTER QMGR DEADQ(OUT.2)",
    ] {
        nodes.define(1, command).await;
    }
    let session = here.session().await.expect("session");
    here.put(put_to("LOCAL", "a bill")).await.expect("put");
    assert!(fail_next(&session, "LOCAL", PATIENCE).await);
    let got = there.get(waits("IN")).await.expect("got");
    let data = got.expect("it went there").data;
    let header = DeadLetterHeader::read(&data).expect("a dead-letter header");
    assert_eq!(header.destination_queue, "LOCAL");
    assert_eq!(&data[DeadLetterHeader::LENGTH..], b"a bill");
}

/// Puts messages and lets them die at once.
async fn die(client: &Client, queue: &str, count: u32) {
    let session = client.session().await.expect("session");
    for n in 0..count {
        let text = format!("order {n}");
        client.put(put_to(queue, text)).await.expect("put");
        assert!(fail_next(&session, queue, PATIENCE).await);
    }
}

/// What a job says of itself, once it is in a state.
fn wait_for(dev: &Dev<'_>, id: &str, state: &str) -> serde_json::Value {
    block_until(|| {
        let job = json(&dev.check(&["dlq", "jobs", "show", id, "-o", "json"], 0).0);
        require(job["state"] == state, &job).map(|()| job)
    })
}

/// A canary that dies stops its job; after the cause is mended it goes on, and what nobody has got comes back.
#[tokio::test]
async fn a_job_sends_a_canary_first_and_can_be_undone() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let run = |arguments: &[&str]| dev.check(arguments, 0).0;
    dev.define(&[
        "DEFINE QLOCAL(ORDERS) DEFPSIST(YES)",
        "DEFINE REDELIVERY('ORDERS') MAXFAIL(1) DLQMODE(INDIVIDUAL)",
    ]);
    let options = ConnectOptions::new(dev.url.parse().expect("a url"));
    let client = Client::connect(&options).await.expect("connected");
    die(&client, "ORDERS", 10).await;

    let planned = run(&[
        "dlq",
        "jobs",
        "plan",
        "DLQ.ORDERS",
        "--canary",
        "1,2",
        "--why",
        "customer 17 is mended",
    ]);
    assert!(planned.contains("Would move 10 of 10"), "{planned}");
    assert!(planned.contains("ferrymq dlq jobs start 1"), "{planned}");
    run(&["dlq", "jobs", "start", "1"]);
    let session = client.session().await.expect("session");
    assert!(fail_next(&session, "ORDERS", PATIENCE).await);
    let stopped = wait_for(&dev, "1", "stopped");
    assert_eq!(
        (&stopped["moved"], &stopped["died"], &stopped["mqrc"]),
        (&1.into(), &1.into(), &9013.into())
    );

    run(&["dlq", "jobs", "start", "1"]);
    for _ in 0..3 {
        run(&["get", "ORDERS", "--wait", "60s"]);
    }
    let done = wait_for(&dev, "1", "done");
    assert_eq!((&done["moved"], &done["died"]), (&10.into(), &1.into()));
    run(&["dlq", "jobs", "undo", "1"]);
    let undone = wait_for(&dev, "1", "undone");
    assert_eq!(undone["undone"], 6);
    let listed = json(&run(&["dlq", "list", "-o", "json"]));
    assert_eq!(
        (&listed[0]["queue"], &listed[0]["messages"]),
        (&"DLQ.ORDERS".into(), &7.into())
    );
}

/// An operator mends a dead message by hand; the application fails once from the command line, with a cause.
#[tokio::test]
async fn a_message_is_edited_and_goes_on_its_way() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let run = |arguments: &[&str]| dev.check(arguments, 0).0;
    dev.define(&[
        "DEFINE QLOCAL(ORDERS) DEFPSIST(YES)",
        "DEFINE REDELIVERY('ORDERS') MAXFAIL(1) DLQMODE(INDIVIDUAL)",
        "DEFINE DLQRULE(WATCH) ALERT(YES)",
    ]);
    run(&["put", "ORDERS", "amount: 1o", "--property", "region=EU"]);
    let cause = "amount is no number";
    assert_eq!(
        run(&["get", "ORDERS", "--rollback", "--cause", cause]),
        "amount: 1o"
    );
    let alerts = || json(&run(&["dlq", "alerts", "-o", "json"]));
    let alert = block_until(|| alerts().get(0).cloned().ok_or("no alert".into()));
    assert_eq!(
        (&alert["queue"], &alert["alert"]),
        (&"DLQ.ORDERS".into(), &"urgent".into())
    );
    let found = run(&["dlq", "browse", "DLQ.ORDERS", "-o", "ndjson"]);
    let found = json(&found);
    assert_eq!(found["dead_letter"]["cause"], cause);
    let id = found["message_id"].as_str().expect("an id");

    // An editor that changes nothing leaves it where it is.
    dev.check(&["dlq", "edit", id, "--body", "amount: 1o"], 4);
    run(&[
        "dlq",
        "edit",
        id,
        "--body",
        "amount: 10",
        "--property",
        "mended=true:boolean",
    ]);
    let got = json(&run(&["get", "ORDERS", "-o", "json"]));
    assert_eq!(
        (&got["body"], &got["message_id"]),
        (&"amount: 10".into(), &id.into())
    );
    assert_eq!(
        (&got["properties"]["region"], &got["properties"]["mended"]),
        (&"EU".into(), &true.into())
    );
    run(&["dlq", "undo", "--id", id]);
    let back = run(&["dlq", "browse", "DLQ.ORDERS"]);
    assert!(back.contains(cause), "{back}");
}

/// A table of `runmqdlq` is followed rule by rule; what no rule fits stays.
#[tokio::test]
async fn a_rules_table_is_run() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let run = |arguments: &[&str]| dev.check(arguments, 0).0;
    dev.define(&[
        "DEFINE QLOCAL(DEAD) USAGE(DLQ)",
        "ALTER QMGR DEADQ(DEAD)",
        "DEFINE QLOCAL(ORDERS) BOTHRESH(1)",
        "DEFINE QLOCAL(BILLS) BOTHRESH(1)",
        "DEFINE QLOCAL(NEWS) BOTHRESH(1)",
        "DEFINE QLOCAL(CLOSED) PUT(DISABLED)",
        "DEFINE QLOCAL(SUPPORT)",
    ]);
    let options = ConnectOptions::new(dev.url.parse().expect("a url"));
    let client = Client::connect(&options).await.expect("connected");
    for (queue, count) in [("ORDERS", 2), ("BILLS", 1), ("NEWS", 1)] {
        die(&client, queue, count).await;
    }
    let table = home.directory.path().join("rules.tab");
    let table = table.to_str().expect("a path in UTF-8");
    let rules = "\
* How this site does it
RETRYINT(1) WAIT(NO)
DESTQ(ORDERS) REASON(MQRC_BACKOUT_THRESHOLD_REACHED) ACTION(RETRY)
DESTQ(BILLS) +
  ACTION(FWD) FWDQ(CLOSED) RETRY(2)
DESTQ(BILLS) ACTION(FWD) FWDQ(SUPPORT) FWDQM(&DESTQM) HEADER(NO)
";
    std::fs::write(table, rules).expect("written");
    let said = run(&["dlq", "run", "-f", table, "-o", "ndjson"]);
    let mut did: Vec<(String, u64, bool, u64)> = said
        .lines()
        .map(json)
        .map(|line| {
            let queue = line["origin_queue"].as_str().expect("a queue").to_owned();
            let number = |key: &str| line[key].as_u64().expect("a number");
            let done = line["done"].as_bool().expect("yes or no");
            (queue, number("rule"), done, number("refused"))
        })
        .collect();
    did.sort();
    let expected = [
        ("BILLS", 4, false, 2051),
        ("BILLS", 4, false, 2051),
        ("BILLS", 6, true, 0),
        ("ORDERS", 3, true, 0),
        ("ORDERS", 3, true, 0),
    ];
    let expected = expected.map(|(q, rule, done, refused)| (q.to_owned(), rule, done, refused));
    assert_eq!(did, expected);
    assert_eq!(run(&["get", "SUPPORT"]), "order 0");
    assert_eq!(run(&["get", "ORDERS"]), "order 0");
    assert_eq!(run(&["get", "ORDERS"]), "order 1");
    let left = run(&["dlq", "browse", "DEAD", "-o", "ndjson"]);
    assert_eq!(json(&left)["dead_letter"]["origin_queue"], "NEWS");

    std::fs::write(table, "ACTION(FWD)").expect("written");
    let (_, error) = dev.check(&["dlq", "run", "-f", table], 2);
    assert!(error.contains("line 1: ACTION(FWD) needs FWDQ"), "{error}");
}

#[test]
fn rules_and_policies_are_set_tried_and_removed() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let run = |arguments: &[&str]| dev.check(arguments, 0).0;
    dev.define(&["DEFINE QLOCAL(ORDERS)"]);
    let policy = ["dlq", "policy", "set", "ORDERS", "MAXFAIL(1)"];
    run(&[&policy[..], &["DLQMODE(INDIVIDUAL)"]].concat());
    let listed = run(&["dlq", "policy"]);
    let said = "ORDERS\tDLQMODE(INDIVIDUAL) MAXFAIL(1)";
    assert!(listed.contains(said), "{listed}");
    let effective = run(&["dlq", "policy", "test", "ORDERS"]);
    assert!(effective.contains("MAXFAIL\t1\tORDERS"), "{effective}");

    for cause in ["customer 17 is locked", "no such item"] {
        run(&["put", "ORDERS", "x"]);
        run(&["get", "ORDERS", "--rollback", "--cause", cause]);
    }
    // There is no rule yet.
    dev.check(&["dlq", "rules", "test", "DLQ.ORDERS"], 4);
    let later = ["dlq", "rules", "add", "LATER", "CAUSE('*locked*')"];
    run(&[&later[..], &["DLQACT(RETRY)", "CYCLEDELAY(600)"]].concat());
    run(&["dlq", "rules", "add", "REST", "SEQ(900)", "DLQACT(HOLD)"]);
    let listed = run(&["dlq", "rules"]);
    let later = listed.find("LATER").expect("it is listed");
    assert!(
        later < listed.find("REST").expect("it is listed"),
        "{listed}"
    );
    assert!(listed.contains("CAUSE(*locked*)"), "{listed}");
    let tried = json(&run(&["dlq", "rules", "test", "DLQ.ORDERS", "-o", "json"]));
    let of = |at: usize| (&tried[at]["rule"], &tried[at]["next"], &tried[at]["count"]);
    assert_eq!(
        of(0),
        (&"LATER".into(), &"retry".into(), &1.into()),
        "{tried}"
    );
    assert_eq!(
        of(1),
        (&"REST".into(), &serde_json::Value::Null, &1.into()),
        "{tried}"
    );

    for name in ["LATER", "REST"] {
        run(&["dlq", "rules", "remove", name]);
    }
    for pattern in ["ORDERS", ">"] {
        run(&["dlq", "policy", "remove", pattern]);
    }
    dev.check(&["dlq", "rules"], 4);
    dev.check(&["dlq", "policy"], 4);
}
