//! What a receiver does with a sender that speaks garbage, claims what is not its own, or never comes to an end.

use std::fs;

use ferrymq_proto::channel_v1::channel_client::ChannelClient;
use ferrymq_proto::channel_v1::run_request::Frame;
use ferrymq_proto::channel_v1::run_response::Frame as Answer;
use ferrymq_proto::channel_v1::{self as pb, CloseReason};
use ferrymq_tests::wait::until;
use ferrymq_tls::{ClientTls, ServerRule};
use ferrymq_transport::{Connection, connect};
use futures::{StreamExt as _, stream};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::*;

/// How often every mistake is made.
const ROUNDS: usize = 25;

/// What the node may have more in memory after that, in KiB. Each round alone would leave more than a tenth of it.
const GROWTH_MAX: u64 = 48 * 1024;

/// QM2 with a receiver for QM1 and one for QM9, and a connection of QM1's.
struct Bench {
    nodes: Nodes,
}

/// Frames that wait to be sent.
const FRAMES_MAX: usize = 128;

/// A sender that says whatever it likes.
struct Partner {
    say: mpsc::Sender<Frame>,
    answers: Streaming<pb::RunResponse>,
}

impl Partner {
    async fn say(&self, frames: Vec<Frame>) {
        for frame in frames {
            // A failure means that the receiver has ended it, and shows in its answer.
            drop(self.say.send(frame).await);
        }
    }

    /// The next answer; none when the conversation is over.
    async fn next(&mut self) -> Option<Answer> {
        let next = tokio::time::timeout(PATIENCE, self.answers.next()).await;
        next.expect("an answer, or the end")
            .and_then(Result::ok)?
            .frame
    }
}

/// The conversation that QM1 would propose after it sent so many messages.
fn bind(sent: u64) -> pb::Bind {
    pb::Bind {
        version: 1,
        channel: "QM1.TO.QM2".into(),
        queue_manager: "QM1".into(),
        queue_manager_id: vec![7; 16].into(),
        generation: 1,
        last_confirmed: sent,
        last_sent: sent,
        batch_size: 50,
        batch_window: 4,
        message_length_max: 4_194_304,
        sequence_wrap: 999_999_999,
        heartbeat_interval: 300,
        fast: true,
        ..pb::Bind::default()
    }
}

fn end(batch: u8, first_number: u64, last_number: u64) -> Frame {
    Frame::BatchEnd(pb::BatchEnd {
        batch: vec![batch; 16].into(),
        first_number,
        last_number,
    })
}

impl Bench {
    async fn new() -> Self {
        let mut nodes = Nodes::prepare(2, false).await;
        nodes.bring_up(2).await;
        nodes.define(2, "DEFINE QLOCAL(IN) DEFPSIST(YES)").await;
        for partner in ["QM1", "QM9"] {
            let define = format!(
                "DEFINE CHANNEL({partner}.TO.QM2) CHLTYPE(RCVR) SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('CN={partner},O=FerryMQ')"
            );
            nodes.define(2, &define).await;
        }
        Self { nodes }
    }

    /// A connection as QM1 makes it.
    async fn connect(&self) -> Connection {
        let options = self.nodes.application_as(2, "QM1");
        let files = options.tls.expect("files");
        let tls = ClientTls::load(&files, ServerRule::HostName).expect("loaded");
        let connection = connect(options.server.targets(), Some(&tls), PATIENCE).await;
        connection.expect("connected")
    }

    /// Begins a stream with this frame.
    async fn begin(&self, connection: &Connection, first: Frame) -> Partner {
        let (say, frames) = mpsc::channel(FRAMES_MAX);
        say.send(first).await.expect("room");
        let frames = ReceiverStream::new(frames).map(|frame| pb::RunRequest { frame: Some(frame) });
        let answers = ChannelClient::new(connection.channel()).run(frames).await;
        let answers = answers.expect("a stream").into_inner();
        Partner { say, answers }
    }

    /// A conversation that the receiver has accepted, as after so many messages.
    async fn bound(&self, connection: &Connection, sent: u64) -> Partner {
        let mut partner = self.begin(connection, Frame::Bind(bind(sent))).await;
        let answer = partner.next().await;
        assert!(
            matches!(answer, Some(Answer::BindAccepted(_))),
            "{answer:?}"
        );
        partner
    }

    /// How the receiver ends a conversation in which these frames come.
    async fn closes_with(&self, first: Frame, then: Vec<Frame>) -> (CloseReason, String) {
        let connection = self.connect().await;
        let mut partner = self.begin(&connection, first).await;
        let mut answer = partner.next().await;
        if matches!(answer, Some(Answer::BindAccepted(_))) {
            partner.say(then).await;
            answer = partner.next().await;
        }
        match answer {
            Some(Answer::Close(close)) => (close.reason(), close.text),
            other => panic!("{other:?} instead of a reason"),
        }
    }

    /// Open descriptors of the node, and KiB in its memory.
    fn held(&self) -> (usize, u64) {
        let process = format!("/proc/{}", self.nodes.process_id(2));
        let descriptors = fs::read_dir(format!("{process}/fd")).expect("its descriptors");
        let status = fs::read_to_string(format!("{process}/status")).expect("its status");
        let resident = status.lines().find_map(|l| l.strip_prefix("VmRSS:"));
        let resident = resident.and_then(|l| l.split_whitespace().next()?.parse().ok());
        (descriptors.count(), resident.expect("its memory"))
    }

    /// Waits until no more descriptors are open than that.
    async fn wait_descriptors(&self, count: usize) {
        until("descriptors are closed", async || self.held().0 <= count).await;
    }
}

/// What a sender does after its first message was confirmed: its first frame, those that follow when it is accepted; how the conversation
/// ends, and a word of why.
fn mistakes() -> Vec<(&'static str, Frame, Vec<Frame>, CloseReason, &'static str)> {
    use CloseReason as Why;
    let binds = |change: fn(&mut pb::Bind)| {
        let mut bind = bind(1);
        change(&mut bind);
        (Frame::Bind(bind), Vec::new())
    };
    let then = |frames: Vec<Frame>| (Frame::Bind(bind(1)), frames);
    let message = |number| Frame::Message(message(number, 9, b"x"));
    let chunk = || {
        Frame::Chunk(pb::Chunk {
            data: vec![0; 256 * 1024].into(),
        })
    };
    let long = |following| {
        let mut long = super::message(2, 9, b"x");
        long.following = following;
        Frame::Message(long)
    };
    let endless = [vec![long(4_000_000)], vec![chunk(); 20]].concat();
    let many = (2..60).map(message).collect();
    let table = [
        (
            "another level of the protocol",
            binds(|b| b.version = 99),
            Why::ProtocolError,
            "version 99",
        ),
        (
            "a channel that is not there",
            binds(|b| b.channel = "NONE".into()),
            Why::ChannelUnknown,
            "not found",
        ),
        (
            "another partner's channel",
            binds(|b| b.channel = "QM9.TO.QM2".into()),
            Why::NotAuthorized,
            "2035",
        ),
        (
            "a name that is none",
            binds(|b| b.channel = "\u{1b}[2J".into()),
            Why::ProtocolError,
            "channel",
        ),
        (
            "a number from the past",
            binds(|b| (b.last_confirmed, b.last_sent) = (0, 0)),
            Why::SequenceError,
            "record",
        ),
        (
            "a number from the future",
            binds(|b| (b.last_confirmed, b.last_sent) = (9, 9)),
            Why::SequenceError,
            "lost",
        ),
        (
            "no generation",
            binds(|b| b.generation = 0),
            Why::ProtocolError,
            "value",
        ),
        (
            "no bind",
            (message(2), Vec::new()),
            Why::ProtocolError,
            "bind",
        ),
        (
            "a second bind",
            then(vec![Frame::Bind(bind(1))]),
            Why::ProtocolError,
            "bind",
        ),
        (
            "a number left out",
            then(vec![message(3)]),
            Why::ProtocolError,
            "out of sequence",
        ),
        (
            "an end without a beginning",
            then(vec![end(9, 2, 2)]),
            Why::ProtocolError,
            "batch",
        ),
        (
            "a batch that never ends",
            then(many),
            Why::ProtocolError,
            "exceeds the negotiated batch size",
        ),
        (
            "a message beyond what was agreed",
            then(vec![long(4_194_304)]),
            Why::ProtocolError,
            "exceeds the negotiated limit",
        ),
        (
            "an endless message",
            then(endless),
            Why::ProtocolError,
            "chunks",
        ),
        (
            "data of no message",
            then(vec![chunk()]),
            Why::ProtocolError,
            "chunks",
        ),
    ];
    let row = |(what, (first, then), reason, why)| (what, first, then, reason, why);
    table.into_iter().map(row).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sender_that_breaks_the_rules_is_told_why_and_leaves_nothing_behind() {
    let bench = Bench::new().await;
    bench
        .nodes
        .expect_logged(&["AMQ9207E", "AMQ9503E", "AMQ9519E", "AMQ9526E", "AMQ9636E"]);
    // One good message, so that there is a past.
    let connection = bench.connect().await;
    let mut good = bench.bound(&connection, 0).await;
    good.say(vec![Frame::Message(message(1, 1, b"good")), end(1, 1, 1)])
        .await;
    let confirmed = good.next().await;
    assert!(
        matches!(confirmed, Some(Answer::BatchConfirmed(_))),
        "{confirmed:?}"
    );
    drop((good, connection));

    let mut before = None;
    for _ in 0..ROUNDS {
        for (what, first, then, reason, why) in mistakes() {
            let (closed, text) = bench.closes_with(first, then).await;
            assert_eq!(closed, reason, "{what}: {text}");
            assert!(text.contains(why), "{what}: {text}");
        }
        // What a node needs for its first partners it keeps.
        before.get_or_insert_with(|| bench.held());
    }
    let (descriptors, resident) = before.expect("a first round");
    bench.wait_descriptors(descriptors).await;
    let grown = bench.held().1.saturating_sub(resident);
    assert!(grown < GROWTH_MAX, "{grown} KiB more than before");
    bench.nodes.wait_depth(2, "IN", 1).await;
    let shown = bench.nodes.mqsc(2, 2, "DISPLAY CHSTATUS(QM1.TO.QM2)").await;
    assert!(shown.expect_err("nothing runs").contains("AMQ8420I"));
    let log = bench.nodes.logged(2);
    for id in ["AMQ9207E", "AMQ9503E", "AMQ9519E", "AMQ9526E", "AMQ9636E"] {
        assert!(log.contains(id), "{id} is not in the log");
    }
}

/// Bytes that are no frame: those of another message, in which the first field is of another kind.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn garbage_ends_a_conversation_and_nothing_else() {
    let bench = Bench::new().await;
    let connection = bench.connect().await;
    let good = bench.connect().await;
    let _held = bench.bound(&good, 0).await;
    let mut grpc = tonic::client::Grpc::new(connection.channel());
    grpc.ready().await.expect("connected");
    let path = http::uri::PathAndQuery::from_static("/ferrymq.channel.v1.Channel/Run");
    let garbage = pb::PingRequest {
        version: 1,
        ..pb::PingRequest::default()
    };
    let codec = tonic_prost::ProstCodec::<pb::PingRequest, pb::RunResponse>::default();
    let request = tonic::Request::new(stream::iter([garbage]).chain(stream::pending()));
    let answers = grpc.streaming(request, path, codec).await;
    let mut answers = answers.expect("a stream").into_inner();
    let end = tokio::time::timeout(PATIENCE, answers.next()).await;
    assert!(!matches!(end, Ok(Some(Ok(_)))), "{end:?}");
    // The conversation of somebody else goes on.
    let display = "DISPLAY CHSTATUS(QM1.TO.QM2) STATUS";
    bench.nodes.wait_for(2, display, "STATUS", "RUNNING").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_senders_that_claim_one_channel_the_newer_has_it() {
    let bench = Bench::new().await;
    let connections = [bench.connect().await, bench.connect().await];
    let mut old = bench.bound(&connections[0], 0).await;
    old.say(vec![Frame::Message(message(1, 1, b"old"))]).await;
    let mut new = bench.bound(&connections[1], 0).await;
    new.say(vec![Frame::Message(message(1, 2, b"new")), end(2, 1, 1)])
        .await;
    let confirmed = new.next().await;
    assert!(
        matches!(confirmed, Some(Answer::BatchConfirmed(_))),
        "{confirmed:?}"
    );
    // What the older one says now has no effect, and it learns why.
    old.say(vec![end(1, 1, 1)]).await;
    match old.next().await {
        Some(Answer::Close(close)) => assert_eq!(close.reason(), CloseReason::Superseded),
        other => panic!("{other:?}"),
    }
    bench.nodes.wait_depth(2, "IN", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frames_after_the_end_have_no_effect() {
    let bench = Bench::new().await;
    let connection = bench.connect().await;
    let mut partner = bench.bound(&connection, 0).await;
    let close = Frame::Close(pb::Close {
        reason: CloseReason::Normal.into(),
        text: String::new(),
    });
    let late = Frame::Message(message(1, 1, b"late"));
    partner.say(vec![close, late, end(1, 1, 1)]).await;
    assert_eq!(partner.next().await, None);
    bench.nodes.wait_depth(2, "IN", 0).await;
    // The next conversation begins as if there had been none.
    let again = bench.connect().await;
    let mut partner = bench.bound(&again, 0).await;
    partner
        .say(vec![Frame::Message(message(1, 2, b"good")), end(2, 1, 1)])
        .await;
    let confirmed = partner.next().await;
    assert!(
        matches!(confirmed, Some(Answer::BatchConfirmed(_))),
        "{confirmed:?}"
    );
}
