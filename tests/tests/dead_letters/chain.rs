//! Who takes what failed, and what stays: the acceptance checks of failed messages, each against a real node through its public interface.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ferrymq_client::admin_wire::{ListAccountRequest, MoveExpiry, MoveFilter, MoveMessagesRequest};
use ferrymq_client::{Client, Session, wire};
use ferrymq_operations::Operations as _;
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::text;
use ferrymq_tests::traffic::{
    get_from, get_waiting, non_persistent, open_browse, put_to, text_property,
};
use ferrymq_tests::wait::{eventually, require, until};
use ferrymq_types::DeadLetterHeader;

use super::{browse, get_in_unit, move_messages, node, retry, to_origin};

/// What is on a queue, without the headers that are in front of it on a dead-letter queue.
async fn texts(client: &Client, queue: &str) -> Vec<String> {
    let found = browse(client, queue).await;
    let texts = found.iter().map(|message| {
        let is_dead = message.data.starts_with(b"DLH ");
        let header = if is_dead { DeadLetterHeader::LENGTH } else { 0 };
        text(&message.data[header..])
    });
    texts.collect()
}

/// Gets the next message and backs it out; says which it was.
async fn fail_next(session: &Session, queue: &str) -> String {
    let (unit, message) = get_in_unit(session, queue).await;
    session.back(unit).await.expect("backed out");
    text(&message.data)
}

/// What fails on `A` once goes to its own dead-letter queue.
async fn node_where_a_failure_is_the_last() -> (Nodes, Client) {
    let (nodes, client) = node().await;
    nodes
        .define(1, "DEFINE REDELIVERY(A) MAXFAIL(1) DLQMODE(INDIVIDUAL)")
        .await;
    (nodes, client.with_timeout(None))
}

/// Acceptance check 1: exactly so many deliveries, and the message is on the target when the last rollback is answered.
#[tokio::test]
async fn deliveries_are_as_many_as_threshold_or_policy_say() {
    let (nodes, client) = node().await;
    let session = client.session().await.expect("session");
    for (queue, threshold, policy, deliveries) in [
        ("Q1", 1, 99, 1),
        ("Q3", 3, 99, 3),
        ("P1", 0, 1, 1),
        ("P7", 0, 7, 7),
    ] {
        for command in [
            format!("DEFINE QLOCAL({queue}) BOTHRESH({threshold})"),
            format!("DEFINE REDELIVERY({queue}) MAXFAIL({policy}) DLQMODE(INDIVIDUAL)"),
        ] {
            nodes.define(1, &command).await;
        }
        client.put(put_to(queue, "poison")).await.expect("put");
        for _ in 0..deliveries {
            assert_eq!(texts(&client, queue).await, ["poison"], "{queue}");
            assert_eq!(fail_next(&session, queue).await, "poison");
        }
        assert_eq!(texts(&client, queue).await, [""; 0], "{queue}");
        let dead = format!("DLQ.{queue}");
        assert_eq!(texts(&client, &dead).await, ["poison"], "{queue}");
    }
}

/// Acceptance check 4: the next of the chain takes what one cannot, and what none takes stays and is in nobody's way.
#[tokio::test]
async fn the_chain_goes_on_where_a_queue_cannot_take_what_failed() {
    let (nodes, client) = node().await;
    nodes.expect_logged(&["FMQ9023E", "FMQ9029W"]);
    for command in [
        "ALTER QLOCAL(A) BOTHRESH(1) BOQNAME(BO)",
        "DEFINE QLOCAL(DEAD)",
        "ALTER QMGR DEADQ(DEAD)",
    ] {
        nodes.define(1, command).await;
    }
    let session = client.session().await.expect("session");
    for (state, command, target) in [
        ("missing", "PING QMGR", "DEAD"),
        ("there", "DEFINE QLOCAL(BO) MAXDEPTH(1)", "BO"),
        ("full", "PING QMGR", "DEAD"),
        (
            "inhibited",
            "ALTER QLOCAL(BO) MAXDEPTH(9) PUT(DISABLED)",
            "DEAD",
        ),
        ("deleted", "DELETE QLOCAL(BO) PURGE", "DEAD"),
    ] {
        nodes.define(1, command).await;
        client.put(put_to("A", state)).await.expect("put");
        assert_eq!(fail_next(&session, "A").await, state);
        let last = texts(&client, target).await.pop();
        assert_eq!(last.as_deref(), Some(state));
    }
    nodes.define(1, "ALTER QMGR DEADQ(' ')").await;
    for state in ["held", "flows"] {
        client.put(put_to("A", state)).await.expect("put");
    }
    assert_eq!(fail_next(&session, "A").await, "held");
    let next = client.get(get_from("A")).await.expect("got");
    assert_eq!(&next.expect("the other one").data[..], b"flows");
    let held = nodes.attribute(1, "DISPLAY QSTATUS(A)", "HELD").await;
    assert_eq!(held.as_deref(), Some("1"));
    // It goes as soon as something takes it.
    nodes.define(1, "ALTER QMGR DEADQ(DEAD)").await;
    let has_moved = async || texts(&client, "DEAD").await.pop() == Some("held".into());
    until("the held message moves", has_moved).await;
}

/// Acceptance check 5: of ten messages in one unit of work only the one dies that failed too often.
#[tokio::test]
async fn only_the_poison_of_a_unit_of_work_dies() {
    let (nodes, client) = node().await;
    nodes
        .define(1, "DEFINE REDELIVERY(A) MAXFAIL(3) DLQMODE(INDIVIDUAL)")
        .await;
    let session = client.session().await.expect("session");
    for n in 1..=10 {
        let text = if n == 5 { "poison" } else { "good" };
        client.put(put_to("A", text)).await.expect("put");
    }
    let (mut consumed, mut failed) = (0, 0);
    for _ in 0..20 {
        let unit = session.begin(None).await.expect("begun");
        let mut batch = Vec::new();
        while let Some(message) = session.get(get_from("A"), Some(unit)).await.expect("got") {
            batch.push(message.data);
        }
        if batch.iter().any(|data| data == "poison") {
            failed += 1;
            session.back(unit).await.expect("backed out");
        } else {
            consumed += batch.len();
            session.commit(unit).await.expect("committed");
        }
    }
    assert_eq!((consumed, failed), (9, 3));
    assert_eq!(texts(&client, "DLQ.A").await, ["poison"]);
}

/// Acceptance check 7: who reads a dead-letter queue may fail as often as he likes.
#[tokio::test]
async fn what_is_on_a_dead_letter_queue_stays_there() {
    let (nodes, client) = node().await;
    for command in [
        "DEFINE REDELIVERY('>') MAXFAIL(1) DLQMODE(INDIVIDUAL)",
        "DEFINE QLOCAL(DEAD)",
        "ALTER QMGR DEADQ(DEAD)",
    ] {
        nodes.define(1, command).await;
    }
    let session = client.session().await.expect("session");
    client.put(put_to("A", "x")).await.expect("put");
    fail_next(&session, "A").await;
    let short = "DEFINE REDELIVERY('DLQ.>') INITDELAY(1) REDELAY(1)";
    nodes.define(1, short).await;
    for _ in 0..50 {
        assert_eq!(fail_next(&session, "DLQ.A").await, "x");
        until("it is due again", async || {
            !browse(&client, "DLQ.A").await.is_empty()
        })
        .await;
    }
    let dead = browse(&client, "DLQ.A").await;
    let counts = dead
        .iter()
        .map(|m| m.descriptor.as_ref().map(|d| d.backout_count));
    assert_eq!(counts.collect::<Vec<_>>(), [Some(51)]);
    assert_eq!(texts(&client, "DEAD").await, [""; 0]);
}

/// Acceptance check 8: a more specific policy gives one field, and the others go on to hold.
#[tokio::test]
async fn a_policy_for_some_queues_leaves_the_rest_of_the_general_one() {
    let (nodes, client) = node().await;
    for command in [
        "DEFINE QLOCAL('payments.eu')",
        "DEFINE REDELIVERY('>') MAXFAIL(9) DLQMODE(INDIVIDUAL)",
        "DEFINE REDELIVERY('payments.>') MAXFAIL(2)",
    ] {
        nodes.define(1, command).await;
    }
    let display = "DISPLAY REDELIVERY('*') EFFECTIVE('payments.eu')";
    let shown = nodes.define(1, display).await;
    for (field, from) in [("MAXFAIL(2)", "payments.>"), ("DLQMODE(INDIVIDUAL)", ">")] {
        let is_there = |line: &str| line.trim_start().starts_with(field);
        let line = shown.lines().find(|line| is_there(line));
        let from = format!("FROM({from})");
        assert!(line.is_some_and(|l| l.ends_with(&from)), "{field}\n{shown}");
    }
    let session = client.session().await.expect("session");
    client.put(put_to("payments.eu", "x")).await.expect("put");
    for _ in 0..2 {
        fail_next(&session, "payments.eu").await;
    }
    assert_eq!(texts(&client, "DLQ.payments.eu").await, ["x"]);
}

/// Acceptance check 9: delays are spread, and none is shorter than its jitter allows. That none is planned to be longer than `MAXDELAY` is
/// shown by the schedule's own tests: here a busy machine may be late.
#[tokio::test]
async fn delays_of_a_hundred_messages_are_spread_within_their_jitter() {
    const MESSAGES: usize = 100;
    let (nodes, client) = node().await;
    nodes
        .define(
            1,
            "DEFINE REDELIVERY(A) MAXFAIL(9) INITDELAY(2000) JITTER(50) MAXDELAY(3000)",
        )
        .await;
    for _ in 0..MESSAGES {
        client.put(put_to("A", "x")).await.expect("put");
    }
    let session = client.session().await.expect("session");
    let unit = session.begin(None).await.expect("begun");
    for _ in 0..MESSAGES {
        let got = session.get(get_from("A"), Some(unit)).await.expect("got");
        assert!(got.is_some());
    }
    let failed = Instant::now();
    session.back(unit).await.expect("backed out");
    let mut after = Vec::new();
    for _ in 0..MESSAGES {
        let get = get_waiting("A");
        let got = client.get(get).await.expect("got");
        assert_eq!(
            got.and_then(|m| m.descriptor).map(|d| d.backout_count),
            Some(1)
        );
        after.push(failed.elapsed());
    }
    assert!(after[0] >= Duration::from_secs(1), "{:?}", after[0]);
    // The earliest and the latest of a hundred draws are far apart.
    let last = after[MESSAGES - 1];
    assert!(last >= Duration::from_secs(2), "{last:?}");
}

/// Dead-letter queues are no application's and no operator's to delete while messages may come to them.
#[tokio::test]
async fn a_dead_letter_queue_is_not_deleted_with_what_is_on_it() {
    let (nodes, client) = node_where_a_failure_is_the_last().await;
    let session = client.session().await.expect("session");
    client.put(put_to("A", "x")).await.expect("put");
    fail_next(&session, "A").await;
    let browse = open_browse("DLQ.A");
    let open = session.open(browse).await.expect("opened");
    let refused = open.close_with(wire::CloseOption::DeletePurge).await;
    assert_eq!(refused.expect_err("refused").reason().get(), 2045);
    let refused = nodes.mqsc(1, 1, "DELETE QLOCAL(DLQ.A) PURGE").await;
    let refused = refused.expect_err("refused");
    assert!(refused.contains("in use"), "{refused}");
    assert_eq!(texts(&client, "DLQ.A").await, ["x"]);
}

/// Acceptance check 10: what dies again while everything is sent on its way is not sent again, and the command ends.
#[tokio::test]
async fn a_retry_of_all_ends_though_everything_fails_at_once() {
    const MESSAGES: usize = 100;
    let (nodes, client) = node_where_a_failure_is_the_last().await;
    for _ in 0..MESSAGES {
        client.put(put_to("A", "x")).await.expect("put");
    }
    let session = client.session().await.expect("session");
    let fails = tokio::spawn(async move {
        for _ in 0..2 * MESSAGES {
            fail_next(&session, "A").await;
        }
    });
    nodes.wait_depth(1, "DLQ.A", 100).await;
    let moved = retry(&nodes, "DLQ.A", MoveFilter::default()).await;
    assert_eq!(moved.moved, MESSAGES as u64);
    fails.await.expect("each failed twice");
    let dead = browse(&client, "DLQ.A").await;
    assert_eq!(dead.len(), MESSAGES);
    for message in dead {
        let failure = message.descriptor.and_then(|d| d.failure);
        let counts = failure.map(|f| (f.redrive_count, f.total_failed));
        assert_eq!(counts, Some((1, 2)));
    }
}

/// Acceptance check 12: persistence, priority and properties are as they were put, and the expiry is what the operator chooses.
#[tokio::test]
async fn what_comes_back_is_as_it_was_put_and_expires_as_chosen() {
    const HOUR: u32 = 36_000;
    let (nodes, client) = node_where_a_failure_is_the_last().await;
    let session = client.session().await.expect("session");
    for persistence in [
        wire::Persistence::Persistent,
        wire::Persistence::NonPersistent,
    ] {
        let mut put = put_to("A", "an order");
        let message = put.message.get_or_insert_default();
        let descriptor = message.descriptor.get_or_insert_default();
        descriptor.persistence = persistence.into();
        descriptor.priority = Some(7);
        descriptor.expiry = Some(HOUR);
        descriptor.properties = vec![text_property("colour", "red")];
        let properties = descriptor.properties.clone();
        for (expiry, expires) in [
            (MoveExpiry::Remaining, true),
            (MoveExpiry::Original, true),
            (MoveExpiry::Never, false),
        ] {
            client.put(put.clone()).await.expect("put");
            fail_next(&session, "A").await;
            let request = MoveMessagesRequest {
                expiry: expiry.into(),
                ..to_origin("DLQ.A")
            };
            assert_eq!(move_messages(&nodes, request).await.moved, 1);
            let back = client.get(get_from("A")).await.expect("got");
            let back = back.expect("a message");
            let again = back.descriptor.expect("described");
            assert_eq!(&back.data[..], b"an order");
            assert_eq!(again.persistence(), persistence, "{expiry:?}");
            assert_eq!(
                (again.priority, again.properties),
                (Some(7), properties.clone())
            );
            let left = again.expiry.map(|left| left > HOUR / 2 && left <= HOUR);
            assert_eq!(left, expires.then_some(true), "{expiry:?}");
        }
    }
}

/// Acceptance check 13: without a dead-letter queue a persistent message stops the channel and stays where it was; a fast non-persistent
/// one is discarded, and counted.
#[tokio::test]
async fn usedlq_no_stops_the_channel_or_discards_by_persistence() {
    let mut nodes = Nodes::prepare(2, false).await;
    nodes.expect_logged(&["FMQ9801W", "FMQ9803E"]);
    nodes.start_all().await;
    nodes.link(1, 2).await;
    for (number, kind) in [(1, "SDR"), (2, "RCVR")] {
        let alter = format!("ALTER CHANNEL(QM1.TO.QM2) CHLTYPE({kind}) USEDLQ(NO) NPMSPEED(FAST)");
        nodes.define(number, &alter).await;
    }
    let nowhere = "DEFINE QREMOTE(NOWHERE) RNAME(NOT.THERE) RQMNAME(QM2) XMITQ(QM2)";
    nodes.define(1, nowhere).await;
    let client = nodes.client(1).await;
    let fast = non_persistent("NOWHERE", "fast");
    client.put(fast).await.expect("put");
    let discarded = discarded_at(&nodes, 2).await;
    assert_eq!(discarded, BTreeSet::from([2085]), "unknown queue");

    client.put(put_to("NOWHERE", "kept")).await.expect("put");
    client.put(put_to("OUT.2", "behind it")).await.expect("put");
    let display = "DISPLAY CHSTATUS(QM1.TO.QM2)";
    until("the channel retries or stops", async || {
        let status = nodes.attribute(1, display, "STATUS").await;
        matches!(status.as_deref(), Some("RETRYING" | "STOPPED"))
    })
    .await;
    assert_eq!(nodes.depth(1, "QM2").await, 2, "order is kept");
    assert_eq!(discarded_at(&nodes, 2).await, discarded);
}

/// Waits until a queue manager has discarded something, and says for which reasons.
async fn discarded_at(nodes: &Nodes, number: usize) -> BTreeSet<u32> {
    let client = nodes.admin_client(number).await;
    eventually(async || {
        let admin = client.admin();
        let account = admin.stream(ListAccountRequest::default());
        let mut entries = account.await.expect("account");
        let mut reasons = BTreeSet::new();
        while let Some(entry) = entries.next().await.expect("an entry") {
            if entry.to.is_empty() {
                reasons.insert(entry.reason_code);
            }
        }
        require(!reasons.is_empty(), "nothing is discarded").map(|()| reasons)
    })
    .await
}
