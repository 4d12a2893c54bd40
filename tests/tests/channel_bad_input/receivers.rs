//! What a sender does with a receiver that never confirms, or answers what it should not; and with a definition that changes under it.

use std::pin::Pin;

use ferrymq_proto::channel_v1::channel_server::{Channel, ChannelServer};
use ferrymq_proto::channel_v1::run_request::Frame;
use ferrymq_proto::channel_v1::run_response::Frame as Answer;
use ferrymq_tests::traffic;
use ferrymq_tests::wait::until;
use futures::{Stream, StreamExt as _, stream};
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status, Streaming};

use super::*;

const STATUS: &str = "DISPLAY CHSTATUS(QM1.TO.QM2) ALL";

/// How a receiver answers.
#[derive(Debug, Clone, Copy)]
enum Manners {
    /// It takes everything and confirms nothing.
    Silent,
    /// It agrees to more than was proposed.
    Generous,
    /// It confirms what was never sent.
    Hasty,
    /// It refuses a message that was never sent.
    Picky,
    /// Its frames have no content.
    Empty,
    /// It hangs up when a message comes.
    Rude,
}

#[derive(Debug)]
struct Receiver(Manners);

fn accepted(bind: &pb::Bind) -> pb::BindAccepted {
    pb::BindAccepted {
        queue_manager: "QM2".into(),
        queue_manager_id: vec![9; 16].into(),
        batch_size: bind.batch_size,
        batch_window: bind.batch_window,
        message_length_max: bind.message_length_max,
        heartbeat_interval: bind.heartbeat_interval,
        fast: bind.fast,
        ..pb::BindAccepted::default()
    }
}

impl Receiver {
    /// The answers to a frame; `None` ends the conversation.
    fn answer(manners: Manners, frame: Frame) -> Option<Vec<Option<Answer>>> {
        let answer = match (frame, manners) {
            (Frame::Bind(bind), Manners::Generous) => Answer::BindAccepted(pb::BindAccepted {
                batch_size: 9999,
                ..accepted(&bind)
            }),
            (Frame::Bind(bind), _) => Answer::BindAccepted(accepted(&bind)),
            (Frame::Heartbeat(h), _) if !h.answer => {
                Answer::Heartbeat(pb::Heartbeat { answer: true })
            }
            (Frame::Message(_), Manners::Hasty) => Answer::BatchConfirmed(pb::BatchConfirmed {
                batch: vec![3; 16].into(),
                last_number: 999,
                dead_lettered: 0,
            }),
            (Frame::Message(_), Manners::Picky) => Answer::MessageRefused(pb::MessageRefused {
                number: 999,
                reason: 2053,
            }),
            (Frame::Message(_), Manners::Empty) => return Some(vec![None]),
            (Frame::Message(_), Manners::Rude) => return None,
            _ => return Some(Vec::new()),
        };
        Some(vec![Some(answer)])
    }
}

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl Channel for Receiver {
    type RunStream = Answers<pb::RunResponse>;
    type ServeStream = Answers<pb::RunRequest>;

    async fn run(
        &self,
        request: Request<Streaming<pb::RunRequest>>,
    ) -> Result<Response<Self::RunStream>, Status> {
        let manners = self.0;
        let frames = request.into_inner().map(move |frame| {
            let frame = frame.ok().and_then(|frame| frame.frame);
            frame.and_then(|frame| Self::answer(manners, frame))
        });
        let answers = frames.take_while(|a| std::future::ready(a.is_some()));
        let answers = answers.flat_map(|a| stream::iter(a.unwrap_or_default()));
        Ok(Response::new(Box::pin(answers.map(|frame| {
            Ok(pb::RunResponse {
                frame,
                details: None,
            })
        }))))
    }

    async fn serve(
        &self,
        _: Request<Streaming<pb::RunResponse>>,
    ) -> Result<Response<Self::ServeStream>, Status> {
        Err(Status::unimplemented("it is no server channel"))
    }

    async fn ping(
        &self,
        _: Request<pb::PingRequest>,
    ) -> Result<Response<pb::PingResponse>, Status> {
        Err(Status::unimplemented("nobody pings it"))
    }
}

/// Starts a receiver and answers where it is.
async fn receiver(manners: Manners) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let server =
        tonic::transport::Server::builder().add_service(ChannelServer::new(Receiver(manners)));
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    format!("127.0.0.1({})", address.port())
}

async fn put(nodes: &Nodes, text: &str) {
    let client = nodes.client(1).await;
    let put = traffic::put_to("OUT.2", text.to_owned());
    client.put(put).await.expect("put");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_stay_with_a_sender_whose_partner_does_not_keep_the_rules() {
    let nodes = Nodes::pair().await;
    nodes.expect_logged(&["AMQ9207E"]);
    nodes.define(1, "STOP CHANNEL(QM1.TO.QM2)").await;
    // How the channel is then, and the message of the log that says why.
    let cases = [
        (Manners::Generous, "RETRYING", "AMQ9207E"),
        (Manners::Hasty, "RETRYING", "AMQ9207E"),
        (Manners::Picky, "RETRYING", "AMQ9207E"),
        (Manners::Empty, "RETRYING", "AMQ9207E"),
        (Manners::Rude, "RETRYING", "AMQ9209I"),
        (Manners::Silent, "RUNNING", "AMQ9002I"),
    ];
    put(&nodes, "stays").await;
    for (manners, state, id) in cases {
        let logged = || {
            let log = nodes.logged(1);
            log.matches(id).count()
        };
        let before = logged();
        let at = receiver(manners).await;
        let alter = format!(
            "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(SDR) CONNAME('{at}') SSLCIPH(' ') SSLPEER(' ') SHORTTMR(600)"
        );
        nodes.define(1, &alter).await;
        nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
        nodes.wait_for(1, STATUS, "STATUS", state).await;
        until(&format!("{manners:?}: {id}"), async || logged() != before).await;
        if state == "RUNNING" {
            // Asked for, and never confirmed.
            nodes.wait_for(1, STATUS, "INDOUBT", "YES").await;
        }
        nodes.wait_depth(1, "QM2", 1).await;
        nodes
            .define(1, "STOP CHANNEL(QM1.TO.QM2) MODE(FORCE)")
            .await;
        nodes.wait_for(1, STATUS, "STATUS", "STOPPED").await;
    }
    // It is in doubt with a queue manager that never comes back and never had it.
    nodes
        .define(1, "RESOLVE CHANNEL(QM1.TO.QM2) ACTION(BACKOUT)")
        .await;
    // The partner that it is meant for has it, once.
    let name = nodes.connection_name(2);
    let alter = format!(
        "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(SDR) CONNAME('{name}') SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('CN=QM2,O=FerryMQ') SHORTTMR(1)"
    );
    nodes.define(1, &alter).await;
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    put(&nodes, "follows").await;
    let arrived = traffic::consume(nodes.application(2), "IN".into(), 2).await;
    assert_eq!(arrived, ["stays", "follows"]);
    nodes.wait_depth(1, "QM2", 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_definition_that_changes_while_the_channel_runs_counts_from_the_next_start() {
    const MESSAGES: u64 = 1500;
    let nodes = Nodes::pair().await;
    let producer = traffic::produce(nodes.application(1), "OUT.2".into(), MESSAGES);
    let producer = tokio::spawn(producer);
    let count = usize::try_from(MESSAGES).expect("a small number");
    let consumer = tokio::spawn(traffic::consume(nodes.application(2), "IN".into(), count));
    nodes.wait_for(1, STATUS, "STATUS", "RUNNING").await;
    let busy = nodes.mqsc(1, 1, "DELETE CHANNEL(QM1.TO.QM2)").await;
    assert!(busy.expect_err("it runs").contains("AMQ9514E"));
    let changes = [
        "BATCHSZ(3)",
        "BATCHSZ(7) BATCHWND(1)",
        "HBINT(17)",
        "COMPMSG(ZLIBFAST)",
        "MAXMSGL(5000)",
    ];
    for change in changes {
        for (node, kind) in [(1, "SDR"), (2, "RCVR")] {
            let alter = format!("ALTER CHANNEL(QM1.TO.QM2) CHLTYPE({kind}) {change}");
            nodes.define(node, &alter).await;
        }
        // Every second time in the middle of a batch.
        nodes
            .define(1, "STOP CHANNEL(QM1.TO.QM2) MODE(FORCE) STATUS(INACTIVE)")
            .await;
        nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    }
    producer.await.expect("the producer");
    let arrived = tokio::time::timeout(PATIENCE, consumer).await;
    let arrived = arrived.expect("in time").expect("the consumer");
    let expected: Vec<String> = (0..MESSAGES).map(|n| n.to_string()).collect();
    assert!(arrived == expected, "lost, repeated or out of order");
    for (keyword, value) in [("BATCHSZ", "7"), ("HBINT", "17"), ("MAXMSGL", "5000")] {
        nodes.wait_for(1, STATUS, keyword, value).await;
    }
}
