//! Commands about channels, and what attributes of channels do, with real processes.

use ferrymq_client::{Client, ConnectOptions, wire};
use ferrymq_tests::cluster::{Nodes, PATIENCE, crash_points_binary};
use ferrymq_tests::traffic::{self, get_waiting, non_persistent};
use ferrymq_tests::wait::{eventually, require, until};
use ferrymq_types::{
    MESSAGE_LENGTH_MAX, MessageDescriptor, PcfMessage, PcfParameter, PcfValue, ReasonCode,
};
use nix::sys::signal::Signal;

const CURRENT: &str = "DISPLAY CHSTATUS(QM1.TO.QM2) ALL";
const SAVED: &str = "DISPLAY CHSTATUS(QM1.TO.QM2) SAVED ALL";

/// Waits until the channel's attribute has the value: `STATUS` as it runs, others as they are saved.
async fn wait_for(nodes: &Nodes, number: usize, keyword: &str, wanted: &str) {
    let display = if keyword == "STATUS" { CURRENT } else { SAVED };
    nodes.wait_for(number, display, keyword, wanted).await;
}

async fn send(nodes: &Nodes, text: &str) {
    let client = nodes.client(1).await;
    let session = client.session().await.expect("a session");
    let put = traffic::put_to("OUT.2", text.to_owned());
    session.put(put, None).await.expect("put");
}

async fn received(nodes: &Nodes, count: usize) -> Vec<String> {
    traffic::consume(nodes.application(2), "IN".into(), count).await
}

async fn depth(nodes: &Nodes, number: usize, queue: &str) -> String {
    nodes.depth(number, queue).await.to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ping_channel_says_whether_the_partner_would_take_it() {
    let mut nodes = Nodes::pair().await;
    nodes.expect_logged(&["AMQ9519E"]);
    let ping = "PING CHANNEL(QM1.TO.QM2)";
    let refused = |answer: Result<String, String>| answer.expect_err("refused");
    let done = nodes.define(1, ping).await;
    assert!(done.contains("AMQ8020I"), "{done}");
    let long = nodes.define(1, &format!("{ping} DATALEN(32768)")).await;
    assert!(long.contains("AMQ8020I"), "{long}");
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    wait_for(&nodes, 1, "STATUS", "RUNNING").await;
    let running = refused(nodes.mqsc(1, 1, ping).await);
    assert!(running.contains("AMQ9514E"), "{running}");
    nodes.define(1, "STOP CHANNEL(QM1.TO.QM2)").await;
    wait_for(&nodes, 1, "STATUS", "STOPPED").await;
    nodes.define(1, ping).await;
    let receiver = refused(nodes.mqsc(2, 2, ping).await);
    assert!(receiver.contains("FMQ8001E"), "{receiver}");
    let unknown = refused(nodes.mqsc(1, 1, "PING CHANNEL(NONE)").await);
    assert!(unknown.contains("AMQ8227E"), "{unknown}");
    nodes.define(2, "STOP CHANNEL(QM1.TO.QM2)").await;
    let stopped = refused(nodes.mqsc(1, 1, ping).await);
    assert!(stopped.contains("AMQ9558E"), "{stopped}");
    nodes.define(2, "DELETE CHANNEL(QM1.TO.QM2)").await;
    let missing = refused(nodes.mqsc(1, 1, ping).await);
    assert!(missing.contains("AMQ9520E"), "{missing}");
    nodes.kill(2);
    let gone = refused(nodes.mqsc(1, 1, ping).await);
    assert!(gone.contains("AMQ9202E"), "{gone}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rule_13_reset_channel_begins_anew_with_the_number_that_is_given() {
    let nodes = Nodes::pair().await;
    nodes.expect_logged(&["AMQ9526E"]);
    send(&nodes, "one").await;
    wait_for(&nodes, 1, "LSTSEQNO", "1").await;
    nodes.define(1, "STOP CHANNEL(QM1.TO.QM2)").await;
    wait_for(&nodes, 1, "STATUS", "STOPPED").await;
    let done = nodes
        .define(1, "RESET CHANNEL(QM1.TO.QM2) SEQNUM(500)")
        .await;
    assert!(done.contains("AMQ8023I"), "{done}");
    wait_for(&nodes, 1, "LSTSEQNO", "499").await;
    send(&nodes, "two").await;
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    wait_for(&nodes, 1, "LSTSEQNO", "500").await;
    // The partner follows.
    wait_for(&nodes, 2, "LSTSEQNO", "500").await;
    // At the receiver it does not stop a sender whose numbers agree.
    nodes.define(2, "RESET CHANNEL(QM1.TO.QM2) SEQNUM(7)").await;
    nodes.define(1, "STOP CHANNEL(QM1.TO.QM2)").await;
    wait_for(&nodes, 1, "STATUS", "STOPPED").await;
    nodes.define(1, "PING CHANNEL(QM1.TO.QM2)").await;
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    send(&nodes, "three").await;
    wait_for(&nodes, 2, "LSTSEQNO", "501").await;

    // A sender that is defined again has forgotten its numbers and its reset.
    nodes.define(1, "STOP CHANNEL(QM1.TO.QM2)").await;
    wait_for(&nodes, 1, "STATUS", "STOPPED").await;
    for command in [
        "DEFINE CHANNEL(COPY) CHLTYPE(SDR) LIKE(QM1.TO.QM2)",
        "DELETE CHANNEL(QM1.TO.QM2)",
        "DEFINE CHANNEL(QM1.TO.QM2) CHLTYPE(SDR) LIKE(COPY)",
    ] {
        nodes.define(1, command).await;
    }
    let cause = "0 here, 501 at the partner: the sender has no record of earlier messages: its channel was deleted";
    let ping = nodes
        .mqsc(1, 1, "PING CHANNEL(QM1.TO.QM2)")
        .await
        .expect_err("the numbers disagree");
    assert!(ping.contains("AMQ9526E") && ping.contains(cause), "{ping}");
    send(&nodes, "four").await;
    nodes.wait_logged(1, cause).await;
    wait_for(&nodes, 1, "STATUS", "STOPPED").await;
    for verb in ["RESET", "PING", "START"] {
        nodes
            .define(1, &format!("{verb} CHANNEL(QM1.TO.QM2)"))
            .await;
    }
    assert_eq!(received(&nodes, 4).await, ["one", "two", "three", "four"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_channel_that_ran_runs_again_after_a_restart_and_one_that_was_ended_does_not() {
    let mut nodes = Nodes::pair().await;
    // No message starts it.
    nodes.define(1, "ALTER QLOCAL(QM2) NOTRIGGER").await;
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    wait_for(&nodes, 1, "STATUS", "RUNNING").await;
    let restart = async |nodes: &mut Nodes| {
        nodes.restart(1).await;
    };
    restart(&mut nodes).await;
    wait_for(&nodes, 1, "STATUS", "RUNNING").await;
    // It tries again too if it has no partner.
    tokio::task::block_in_place(|| nodes.terminate(2));
    wait_for(&nodes, 1, "STATUS", "RETRYING").await;
    restart(&mut nodes).await;
    wait_for(&nodes, 1, "STATUS", "RETRYING").await;
    nodes
        .define(1, "STOP CHANNEL(QM1.TO.QM2) STATUS(INACTIVE)")
        .await;
    restart(&mut nodes).await;
    assert_eq!(nodes.attribute(1, CURRENT, "STATUS").await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stop_channel_for_one_queue_manager_leaves_the_others_on_the_same_channel_alone() {
    const STATUS: &str = "DISPLAY CHSTATUS(TO.QM2) ALL";
    let nodes = Nodes::started(3, false).await;
    let tls = "SSLCIPH(ANY_TLS12_OR_HIGHER)";
    let receiver = format!("DEFINE CHANNEL(TO.QM2) CHLTYPE(RCVR) {tls} SSLPEER('O=FerryMQ')");
    nodes.define(2, &receiver).await;
    let address = nodes.connection_name(2);
    for from in [1, 3] {
        let queue = "DEFINE QLOCAL(QM2) USAGE(XMITQ)";
        nodes.define(from, queue).await;
        // Who is sent away does not come back while the test runs.
        let sender = format!(
            "DEFINE CHANNEL(TO.QM2) CHLTYPE(SDR) CONNAME('{address}') XMITQ(QM2) {tls} SHORTTMR(9999)"
        );
        nodes.define(from, &sender).await;
        nodes.define(from, "START CHANNEL(TO.QM2)").await;
        nodes.wait_for(from, STATUS, "STATUS", "RUNNING").await;
    }
    let stop = "STOP CHANNEL(TO.QM2) QMNAME(QM1)";
    nodes.define(2, stop).await;
    nodes.wait_for(1, STATUS, "STATUS", "RETRYING").await;
    // The first that is shown is the only one that is left.
    nodes.wait_for(2, STATUS, "RQMNAME", "QM3").await;
    for number in [2, 3] {
        let state = nodes.attribute(number, STATUS, "STATUS").await;
        assert_eq!(state.as_deref(), Some("RUNNING"), "QM{number}");
    }
    let again = nodes.mqsc(2, 2, stop).await;
    assert!(again.expect_err("it is gone").contains("AMQ9533W"));
}

/// Non-persistent messages of [`SHORT`] bytes, and behind them one of [`LONG`] bytes.
const HELD_UP: usize = 21;

/// Twenty of them are more than a receiver reads while it waits for room, and less than the whole way holds.
const SHORT: usize = 1 << 20;

/// More than the way to a receiver that reads nothing holds: 64 frames of 256 KiB, a window of 16 MiB, and a few buffers.
const LONG: usize = 40 << 20;

/// A channel whose messages are for a full queue: the receiver waits for room and reads nothing, so that the end of the last one
/// cannot leave the sender.
async fn held_up() -> Nodes {
    let nodes = Nodes::pair().await;
    let patient = "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(RCVR) MAXMSGL(0) MRRTY(999999999) MRTMR(50)";
    nodes.define(2, patient).await;
    let sender = "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(SDR) MAXMSGL(0)";
    nodes.define(1, sender).await;
    let application = "ALTER CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN) MAXMSGL(0)";
    nodes.define(1, application).await;
    for (number, queue) in [(1, "QM2"), (2, "IN")] {
        let longest = format!("MAXMSGL({MESSAGE_LENGTH_MAX})");
        let manager = format!("ALTER QMGR {longest}");
        nodes.define(number, &manager).await;
        let queue = format!("ALTER QLOCAL({queue}) {longest}");
        nodes.define(number, &queue).await;
    }
    nodes.define(2, "ALTER QLOCAL(IN) MAXDEPTH(0)").await;
    let options = ConnectOptions {
        timeout: Some(PATIENCE),
        ..nodes.application(1)
    };
    let client = Client::connect(&options).await.expect("connect");
    let session = client.session().await.expect("a session");
    let lengths = std::iter::repeat_n(SHORT, HELD_UP - 1).chain([LONG]);
    for length in lengths.clone() {
        let put = non_persistent("OUT.2", vec![b'x'; length]);
        session.put(put, None).await.expect("put");
    }
    wait_for(&nodes, 2, "STATUS", "PAUSED").await;
    let all = lengths.sum::<usize>().to_string();
    nodes.wait_for(1, CURRENT, "BYTSSENT", &all).await;
    nodes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_a_full_queue_holds_fast_messages_up_and_a_stop_loses_none() {
    let nodes = held_up().await;
    nodes.expect_logged(&["FMQ9021W", "FMQ9802W"]);
    nodes.define(1, "STOP CHANNEL(QM1.TO.QM2)").await;
    wait_for(&nodes, 1, "STATUS", "STOPPING").await;
    nodes.define(2, "ALTER QLOCAL(IN) MAXDEPTH(1000)").await;
    wait_for(&nodes, 1, "STATUS", "STOPPED").await;
    let (here, there) = (depth(&nodes, 1, "QM2").await, depth(&nodes, 2, "IN").await);
    let number = |depth: &str| depth.parse::<usize>().expect("a number");
    assert_eq!(
        number(&here) + number(&there),
        HELD_UP,
        "{here} and {there}"
    );
    let log = nodes.logged(1);
    assert!(!log.contains("FMQ9805"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_force_breaks_off_at_once_though_the_partner_reads_nothing() {
    let nodes = held_up().await;
    nodes.expect_logged(&["FMQ9021W", "FMQ9802W"]);
    let start = std::time::Instant::now();
    nodes
        .define(1, "STOP CHANNEL(QM1.TO.QM2) MODE(FORCE)")
        .await;
    wait_for(&nodes, 1, "STATUS", "STOPPED").await;
    // A channel's timeouts would end it too, after a minute.
    assert!(start.elapsed() < PATIENCE / 2, "{:?}", start.elapsed());
    // What was taken from the transmission queue and never left is lost, and said to be.
    nodes.wait_logged(1, "FMQ9805").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_a_node_that_ends_says_which_fast_messages_are_lost_with_its_channels() {
    let mut nodes = held_up().await;
    nodes.expect_logged(&["FMQ9021W", "FMQ9802W"]);
    tokio::task::block_in_place(|| nodes.terminate(1));
    nodes.wait_logged(1, "FMQ9805").await;

    // Clean stops of both ends keep the counts, so the next bind finds those that the receiver never read.
    nodes
        .define(2, "STOP CHANNEL(QM1.TO.QM2) MODE(FORCE) STATUS(INACTIVE)")
        .await;
    nodes.wait_logged(2, "FMQ9805").await;
    tokio::task::block_in_place(|| nodes.terminate(2));
    nodes.start_all().await;
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    wait_for(&nodes, 1, "STATUS", "RUNNING").await;
    eventually(async || {
        let logs = nodes.logged(1) + &nodes.logged(2);
        let lost: usize = logs.lines().filter_map(lost_in).sum();
        require(lost == HELD_UP, &logs)
    })
    .await;
}

/// The fast messages that a line of the log reports as lost.
fn lost_in(line: &str) -> Option<usize> {
    match line.split_once(" fast non-persistent messages were lost") {
        Some((before, _)) => before
            .rsplit(|c: char| !c.is_ascii_digit())
            .next()?
            .parse()
            .ok(),
        None => line.contains("message was lost").then_some(1),
    }
}

/// A sender that was killed after it asked for the confirmation of a batch: whether the partner has it is not known here.
async fn in_doubt() -> Nodes {
    let binary = crash_points_binary();
    let mut nodes = Nodes::pair().await;
    let other = "DEFINE CHANNEL(OTHER) CHLTYPE(SDR) LIKE(QM1.TO.QM2) XMITQ(ANOTHER)";
    nodes.define(1, other).await;
    nodes.define(1, "STOP CHANNEL(QM1.TO.QM2)").await;
    send(&nodes, "one").await;
    tokio::task::block_in_place(|| nodes.terminate(1));
    // Bind, message, end of the batch: the node dies in front of the last.
    let crash = ("FERRYMQ_CRASH_AT", "channel.before_send:3");
    nodes.start_with(1, &binary, &[crash]);
    nodes.wait_up(1).await;
    // The abort may come before the response.
    drop(nodes.mqsc(1, 1, "START CHANNEL(QM1.TO.QM2)").await);
    let status = tokio::task::block_in_place(|| nodes.wait_ended(1));
    assert!(!status.success(), "the node ends by an abort");
    // The partner is away, so that the channel stays in doubt.
    tokio::task::block_in_place(|| nodes.terminate(2));
    nodes.bring_up(1).await;
    wait_for(&nodes, 1, "INDOUBT", "YES").await;
    let refused = |answer: Result<String, String>| answer.expect_err("refused");
    nodes
        .define(1, "STOP CHANNEL(QM1.TO.QM2) MODE(FORCE)")
        .await;
    wait_for(&nodes, 1, "STATUS", "STOPPED").await;
    wait_for(&nodes, 1, "INDOUBT", "YES").await;
    wait_for(&nodes, 1, "CURSEQNO", "1").await;
    wait_for(&nodes, 1, "LSTSEQNO", "0").await;
    for command in [
        "RESET CHANNEL(QM1.TO.QM2)",
        "DELETE CHANNEL(QM1.TO.QM2)",
        "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(SDR) XMITQ(ANOTHER)",
        "DEFINE CHANNEL(QM1.TO.QM2) CHLTYPE(SDR) LIKE(OTHER) REPLACE",
    ] {
        let answer = refused(nodes.mqsc(1, 1, command).await);
        assert!(answer.contains("AMQ9507E"), "{command}: {answer}");
    }
    nodes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_a_batch_in_doubt_on_a_former_transmission_queue_is_settled() {
    let mut nodes = Nodes::pair().await;
    send(&nodes, "one").await;
    nodes.wait_depth(1, "QM2", 0).await;
    nodes.expect_logged(&["AMQ9509"]);
    // The running channel still reads its old queue.
    nodes.define(1, "DEFINE QLOCAL(NEW) LIKE(QM2)").await;
    nodes
        .define(1, "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(SDR) XMITQ(NEW)")
        .await;
    nodes.pause(2);
    send(&nodes, "two").await;
    wait_for(&nodes, 1, "INDOUBT", "YES").await;
    nodes.restart(2).await;
    wait_for(&nodes, 1, "INDOUBT", "NO").await;
    nodes.define(1, "ALTER QREMOTE(OUT.2) XMITQ(NEW)").await;
    send(&nodes, "three").await;
    let moved = nodes.run_line(1, "dlq move QM2 NEW --all --yes");
    assert!(moved.status.success(), "{moved:?}");
    assert_eq!(received(&nodes, 3).await, ["one", "three", "two"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rule_12_resolve_backout_sends_the_batch_in_doubt_again() {
    let mut nodes = in_doubt().await;
    let done = nodes
        .define(1, "RESOLVE CHANNEL(QM1.TO.QM2) ACTION(BACKOUT)")
        .await;
    assert!(done.contains("AMQ8025I"), "{done}");
    wait_for(&nodes, 1, "INDOUBT", "NO").await;
    assert_eq!(depth(&nodes, 1, "QM2").await, "1");
    nodes.bring_up(2).await;
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    assert_eq!(received(&nodes, 1).await, ["one"]);
    wait_for(&nodes, 1, "LSTSEQNO", "1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rule_12_resolve_commit_deletes_the_batch_in_doubt_and_a_wrong_choice_is_found() {
    let mut nodes = in_doubt().await;
    nodes.expect_logged(&["AMQ9526E"]);
    let done = nodes
        .define(1, "RESOLVE CHANNEL(QM1.TO.QM2) ACTION(COMMIT)")
        .await;
    assert!(done.contains("AMQ8025I"), "{done}");
    wait_for(&nodes, 1, "INDOUBT", "NO").await;
    wait_for(&nodes, 1, "LSTSEQNO", "1").await;
    assert_eq!(depth(&nodes, 1, "QM2").await, "0");
    // The partner never had it: the numbers do not fit, and the channel stops instead of going on as if nothing was lost.
    nodes.bring_up(2).await;
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    nodes.wait_logged(1, "AMQ9526E").await;
    wait_for(&nodes, 1, "STATUS", "STOPPED").await;
    nodes.define(1, "RESET CHANNEL(QM1.TO.QM2)").await;
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    send(&nodes, "two").await;
    assert_eq!(received(&nodes, 1).await, ["two"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compmsg_makes_messages_smaller_on_their_way_and_chstatus_shows_by_how_much() {
    let nodes = Nodes::pair().await;
    // Long enough for several frames, and as text is: much of it comes again.
    let text: String = (0..60_000)
        .map(|n| format!("line {:<20};", n % 1000))
        .collect();
    let techniques = ["RLE", "ZLIBFAST", "ZLIBHIGH", "LZ4FAST", "LZ4HIGH", "ZSTD"];
    nodes
        .define(2, "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(RCVR) COMPMSG(ANY)")
        .await;
    let client = nodes.client(2).await;
    for technique in techniques {
        let alter = format!("ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(SDR) COMPMSG({technique},NONE)");
        nodes.define(1, &alter).await;
        nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
        send(&nodes, &text).await;
        let get = get_waiting("IN");
        let message = client.get(get).await.expect("get").expect("a message");
        assert!(message.data == text, "{technique} changed the message");
        for number in [1, 2] {
            let used = nodes.attribute(number, CURRENT, "COMPMSG").await;
            assert_eq!(used, Some(format!("{technique},{technique}")));
            let rate = nodes.attribute(number, CURRENT, "COMPRATE").await;
            let rate = rate.expect("a rate");
            let (short, _) = rate.split_once(',').expect("two averages");
            let expected = if technique == "RLE" { 30..100 } else { 80..100 };
            assert!(
                expected.contains(&short.parse().expect("percent")),
                "{technique}: {rate}"
            );
        }
        nodes
            .define(1, "STOP CHANNEL(QM1.TO.QM2) STATUS(INACTIVE)")
            .await;
        wait_ended(&nodes).await;
    }
}

/// Waits until neither end shows the channel.
async fn wait_ended(nodes: &Nodes) {
    for number in [1, 2] {
        let has_ended = async || nodes.attribute(number, CURRENT, "STATUS").await.is_none();
        until("the channel ends", has_ended).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn convert_yes_sends_text_as_utf_8_and_statchl_writes_what_the_channel_did() {
    let nodes = Nodes::pair().await;
    nodes
        .define(1, "ALTER QMGR STATCHL(MEDIUM) STATINT(1)")
        .await;
    let alter = "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(SDR) CONVERT(YES)";
    nodes.define(1, alter).await;
    let client = nodes.client(1).await;
    let mut put = traffic::put_to("OUT.2", String::new());
    put.message = Some(wire::Message {
        descriptor: Some(wire::MessageDescriptor {
            format: MessageDescriptor::FORMAT_STRING.into(),
            coded_character_set_id: 819,
            ..wire::MessageDescriptor::default()
        }),
        data: b"caf\xe9"[..].into(),
    });
    client.put(put).await.expect("put");
    assert_eq!(received(&nodes, 1).await, ["café"]);
    let get = get_waiting("SYSTEM.ADMIN.STATISTICS.QUEUE");
    let message = client.get(get).await.expect("get").expect("statistics");
    let encoding = message.descriptor.expect("a descriptor").encoding;
    let statistics = PcfMessage::read(&message.data, encoding).expect("a PCF message");
    let Some(PcfValue::Group(of)) = statistics.get(PcfParameter::CHANNEL_STATISTICS) else {
        panic!("{statistics:?}");
    };
    let text = |text: &str| PcfValue::Text(text.to_owned());
    for expected in [
        (PcfParameter::CHANNEL_NAME, text("QM1.TO.QM2")),
        (PcfParameter::REMOTE_QUEUE_MANAGER_NAME, text("QM2")),
        (PcfParameter::MESSAGES, PcfValue::Integer(1)),
        (PcfParameter::BYTES, PcfValue::Long(5)),
    ] {
        assert!(of.contains(&expected), "{expected:?} is not in {of:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_connection_shows_who_is_connected_and_stops() {
    const STATUS: &str = "DISPLAY CHSTATUS(APP.SVRCONN) ALL";
    let nodes = Nodes::pair().await;
    nodes.expect_logged(&["AMQ9558E"]);
    let connect = async || nodes.client(1).await;
    let get = || traffic::get_from("DLQ");
    nodes.define(1, "DEFINE QLOCAL(DLQ)").await;
    let client = connect().await;
    let session = client.session().await.expect("a session");
    assert!(session.get(get(), None).await.expect("get").is_none());
    for (keyword, value) in [
        ("MCAUSER", "app"),
        ("RAPPLTAG", "test"),
        ("CURSHCNV", "1"),
        ("STATUS", "RUNNING"),
        ("MSGS", "1"),
        ("BUFSRCVD", "1"),
        ("BUFSSENT", "1"),
    ] {
        let found = nodes.attribute(1, STATUS, keyword).await;
        assert_eq!(found.as_deref(), Some(value), "{keyword}");
    }
    let last = nodes.attribute(1, STATUS, "LSTMSGDA").await;
    assert!(last.is_some_and(|date| !date.trim().is_empty()));
    // Somebody else's connection is not this one.
    let stop = "STOP CHANNEL(APP.SVRCONN)";
    let other = nodes
        .mqsc(1, 1, &format!("{stop} CONNAME('192.0.2.1')"))
        .await;
    assert!(other.expect_err("nobody is there").contains("AMQ9533W"));
    let address = nodes
        .attribute(1, STATUS, "CONNAME")
        .await
        .expect("an address");
    nodes
        .define(1, &format!("{stop} CONNAME('{address}')"))
        .await;
    let cut = session.get(get(), None).await.expect_err("disconnected");
    assert_eq!(cut.reason(), ReasonCode::CONNECTION_BROKEN);
    // That one alone: others may connect, until the channel itself is stopped.
    assert!(connect().await.get(get()).await.expect("get").is_none());
    nodes.define(1, stop).await;
    let refused = connect().await.get(get()).await.expect_err("stopped");
    assert_eq!(refused.reason(), ReasonCode::CHANNEL_NOT_AVAILABLE);
    let state = nodes.attribute(1, STATUS, "STATUS").await;
    assert_eq!(state.as_deref(), Some("STOPPED"));
    nodes.define(1, "START CHANNEL(APP.SVRCONN)").await;
    assert!(connect().await.get(get()).await.expect("get").is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn chlev_tells_when_a_channel_starts_and_stops_and_what_it_could_not_convert() {
    let nodes = Nodes::pair().await;
    nodes.expect_logged(&["AMQ9527W", "AMQ9544W"]);
    nodes
        .define(1, "ALTER QMGR CHLEV(ENABLED) DEADQ(DLQ)")
        .await;
    nodes.define(1, "DEFINE QLOCAL(DLQ)").await;
    let alter = "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(SDR) CONVERT(YES)";
    nodes.define(1, alter).await;
    let client = nodes.client(1).await.with_timeout(None);
    let mut put = traffic::put_to("OUT.2", String::new());
    put.message = Some(wire::Message {
        descriptor: Some(wire::MessageDescriptor {
            format: "MYFORMAT".into(),
            coded_character_set_id: 500,
            ..wire::MessageDescriptor::default()
        }),
        data: b"x"[..].into(),
    });
    client.put(put).await.expect("put");
    let events = async |count: usize| {
        let mut reasons = Vec::new();
        while reasons.len() < count {
            let get = get_waiting("SYSTEM.ADMIN.CHANNEL.EVENT");
            let message = client.get(get).await.expect("get").expect("an event");
            let event = PcfMessage::read(&message.data, 546).expect("a PCF message");
            let name = event.get(PcfParameter::CHANNEL_NAME);
            assert_eq!(name, Some(&PcfValue::Text("QM1.TO.QM2".into())));
            reasons.push(event.reason.get());
        }
        reasons
    };
    // MQRC_CHANNEL_STARTED, MQRC_CHANNEL_CONV_ERROR.
    assert_eq!(events(2).await, [2282, 2284]);
    assert_eq!(depth(&nodes, 1, "DLQ").await, "1");
    nodes.define(1, "STOP CHANNEL(QM1.TO.QM2)").await;
    // MQRC_CHANNEL_STOPPED_BY_USER, MQRC_CHANNEL_STOPPED, in the order in which they come.
    let mut stopped = events(2).await;
    stopped.sort_unstable();
    assert_eq!(stopped, [2279, 2283]);
}

/// What the receiver cannot put goes on to the queue of another queue manager that `DEADQ` names: here back to where it came from.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_receiver_sends_what_nobody_takes_to_a_dead_letter_queue_elsewhere() {
    let nodes = Nodes::pair().await;
    nodes.expect_logged(&["AMQ9544W"]);
    nodes.link(2, 1).await;
    nodes.define(2, "ALTER QMGR DEADQ(OUT.1)").await;
    nodes.define(2, "DELETE QLOCAL(IN)").await;
    send(&nodes, "lost").await;
    nodes.wait_depth(1, "IN", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_a_sender_takes_no_message_while_its_deletion_waits_for_a_member() {
    let nodes = Nodes::started(3, true).await;
    for number in [1, 3] {
        nodes.define(number, "ALTER QMGR UNICLUS(G)").await;
    }
    nodes.link(1, 2).await;
    nodes.define(1, "ALTER QLOCAL(QM2) NOTRIGGER").await;
    nodes.pause(3);
    let meanwhile = async {
        nodes.wait_depth(1, "SYSTEM.CHANNEL.SYNCQ", 1).await;
        nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
        send(&nodes, "one").await;
        let status = nodes.define(1, "DISPLAY QSTATUS(QM2) ALL").await;
        assert!(status.contains("until a DELETE CHANNEL"), "{status}");
        nodes.signal(3, Signal::SIGCONT);
    };
    tokio::join!(
        Box::pin(nodes.define(1, "DELETE CHANNEL(QM1.TO.QM2)")),
        Box::pin(meanwhile)
    );
    assert_eq!(
        (nodes.depth(1, "QM2").await, nodes.depth(2, "IN").await),
        (1, 0)
    );
    nodes.link(1, 2).await;
    assert_eq!(received(&nodes, 1).await, ["one"]);
}
