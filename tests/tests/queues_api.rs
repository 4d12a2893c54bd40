//! The `Queues` service, called as a generated client does.

use std::collections::BTreeMap;

use ferrymq_proto::queues_v1::queues_client::QueuesClient;
use ferrymq_proto::queues_v1::{self as pb, value::Kind};
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::traffic::get_from;
use ferrymq_tests::warnings::REFUSALS;
use ferrymq_tls::{ClientTls, ServerRule};
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

const QUEUES: [&str; 2] = ["DEFINE QLOCAL(Q)", "DEFINE QLOCAL(REPLIES) MAXDEPTH(1)"];

/// A wait that only a message ends.
pub(crate) const LONG: u32 = 600_000;

fn message(data: &str) -> Option<pb::Message> {
    let data = data.to_owned().into();
    Some(pb::Message {
        data,
        ..Default::default()
    })
}

pub(crate) fn send_request(id: &str, queue: &str, data: &str) -> pb::SendRequest {
    pb::SendRequest {
        send_id: id.into(),
        queue: queue.into(),
        message: message(data),
        ..Default::default()
    }
}

pub(crate) fn receive_request(queue: &str, wait_ms: u32) -> pb::ReceiveRequest {
    pb::ReceiveRequest {
        queue: queue.into(),
        wait_ms: Some(wait_ms),
        ..Default::default()
    }
}

/// The status and the plain trailer of a refused call.
#[track_caller]
pub(crate) fn refusal<T: std::fmt::Debug>(result: Result<T, Status>) -> (Code, u32) {
    let status = result.unwrap_err();
    let reason = status
        .metadata()
        .get("ferrymq-reason")
        .unwrap_or_else(|| panic!("{status:?}"));
    (status.code(), reason.to_str().unwrap().parse().unwrap())
}

/// One connection, which repeats no call.
#[derive(Clone)]
pub(crate) struct Stub {
    channel: Channel,
    queue_manager: &'static str,
}

impl Stub {
    pub(crate) async fn connect(nodes: &Nodes, number: usize, user: &str) -> Self {
        let files = nodes.application_as(number, user).tls.unwrap();
        let tls = ClientTls::load(&files, ServerRule::HostName).unwrap();
        let targets = [nodes.address(number).into()];
        let connection = ferrymq_transport::connect(&targets, Some(&tls), PATIENCE).await;
        Self {
            channel: connection.unwrap().channel(),
            queue_manager: "",
        }
    }

    pub(crate) fn of(&self, queue_manager: &'static str) -> Self {
        Self {
            queue_manager,
            ..self.clone()
        }
    }

    fn client(&self) -> QueuesClient<Channel> {
        QueuesClient::new(self.channel.clone())
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let metadata = request.metadata_mut();
        metadata.insert("ferrymq-channel", "APP.SVRCONN".parse().unwrap());
        metadata.insert("ferrymq-queue-manager", self.queue_manager.parse().unwrap());
        request
    }

    pub(crate) async fn send(&self, request: pb::SendRequest) -> Result<pb::SendResponse, Status> {
        Ok(self
            .client()
            .send(self.request(request))
            .await?
            .into_inner())
    }

    pub(crate) async fn receive(
        &self,
        request: pb::ReceiveRequest,
    ) -> Result<pb::ReceiveResponse, Status> {
        Ok(self
            .client()
            .receive(self.request(request))
            .await?
            .into_inner())
    }

    /// Sends one reply to each of the queues.
    pub(crate) async fn ack(&self, receipt: &str, queues: &[&str]) -> Result<(), Status> {
        let reply = |queue: &&str| pb::Reply {
            queue: (*queue).into(),
            message: message("reply"),
            ..Default::default()
        };
        let ack = pb::AckRequest {
            receipt: receipt.into(),
            replies: queues.iter().map(reply).collect(),
        };
        self.client().ack(self.request(ack)).await.map(drop)
    }

    async fn nack(&self, receipt: &str, cause: &str) -> Result<(), Status> {
        let nack = pb::NackRequest {
            receipt: receipt.into(),
            cause: cause.into(),
        };
        self.client().nack(self.request(nack)).await.map(drop)
    }

    pub(crate) async fn next(&self) -> pb::ReceiveResponse {
        self.receive(receive_request("Q", LONG)).await.unwrap()
    }
}

#[tokio::test]
async fn repeated_calls_have_one_effect_and_one_answer_across_a_crash() {
    let (mut nodes, _) = Nodes::single(&QUEUES).await;
    let stub = Stub::connect(&nodes, 1, "app").await;
    let sent = stub.send(send_request("1", "Q", "first")).await.unwrap();
    stub.send(send_request("2", "Q", "second")).await.unwrap();
    let (first, second) = (stub.next().await, stub.next().await);
    assert_eq!(first.message_id, sent.message_id);
    let elsewhere = Stub::connect(&nodes, 1, "app").await;
    elsewhere.ack(&first.receipt, &["REPLIES"]).await.unwrap();
    stub.nack(&first.receipt, "").await.unwrap();

    nodes.kill(1);
    nodes.bring_up(1).await;
    let stub = Stub::connect(&nodes, 1, "app").await;
    assert_eq!(
        stub.send(send_request("1", "Q", "first")).await.unwrap(),
        sent
    );
    stub.ack(&first.receipt, &["REPLIES"]).await.unwrap();
    assert_eq!(
        refusal(stub.ack(&second.receipt, &["Q"]).await),
        (Code::Aborted, 2003)
    );
    assert_eq!(
        (nodes.depth(1, "Q").await, nodes.depth(1, "REPLIES").await),
        (1, 1)
    );
    assert_eq!(stub.next().await.message_id, second.message_id);
    assert_eq!(
        stub.receive(receive_request("Q", 0)).await.unwrap(),
        pb::ReceiveResponse::default()
    );
    // An open receipt does not hold up a stop.
    nodes.terminate(1);
}

#[tokio::test]
async fn a_message_returns_after_a_nack_a_lease_or_a_refused_reply() {
    let (nodes, client) = Nodes::single(&QUEUES).await;
    nodes.define(1, "DEFINE QLOCAL(FAILED)").await;
    nodes
        .define(1, "ALTER QLOCAL(Q) BOTHRESH(5) BOQNAME(FAILED)")
        .await;
    nodes.expect_logged(&["FMQ9021W"]);
    let stub = Stub::connect(&nodes, 1, "app").await;
    stub.send(send_request("1", "Q", "x")).await.unwrap();
    let brief = pb::ReceiveRequest {
        lease_ms: 1,
        ..receive_request("Q", LONG)
    };
    let expired = stub.receive(brief).await.unwrap();
    let mut got = stub.next().await;
    assert_eq!(
        refusal(stub.ack(&expired.receipt, &[]).await),
        (Code::Aborted, 2003)
    );
    for (count, queues, expected) in [
        (1, ["REPLIES", "REPLIES"], (Code::ResourceExhausted, 2053)),
        (2, ["REPLIES", "NOWHERE"], (Code::NotFound, 2085)),
        (3, ["REPLIES", ""], (Code::InvalidArgument, 2046)),
    ] {
        assert_eq!(got.backout_count, count);
        assert_eq!(refusal(stub.ack(&got.receipt, &queues).await), expected);
        got = stub.next().await;
    }
    assert_eq!(nodes.depth(1, "REPLIES").await, 0);
    stub.nack(&got.receipt, "no such customer").await.unwrap();
    stub.nack(&got.receipt, "a repeat").await.unwrap();
    let dead = client.get(get_from("FAILED")).await.unwrap().unwrap();
    let death = dead.descriptor.unwrap().failure.unwrap().current.unwrap();
    assert_eq!(
        (death.cause.as_str(), death.failed),
        ("no such customer", 5)
    );
}

#[tokio::test]
async fn a_message_keeps_its_fields() {
    let (nodes, _) = Nodes::single(&QUEUES).await;
    let stub = Stub::connect(&nodes, 1, "app").await;
    let kinds = [
        Kind::Text("é".into()),
        Kind::Integer(i64::MIN),
        Kind::Real(0.5),
        Kind::Flag(true),
        Kind::Data(vec![0, 255].into()),
    ];
    let values = kinds
        .into_iter()
        .map(Some)
        .chain([None])
        .map(|kind| pb::Value { kind });
    let mut sent = pb::Message {
        data: "€".repeat(1_333_333).into(),
        is_text: true,
        properties: BTreeMap::from_iter(
            ["a", "b", "c", "d", "e", "f"]
                .map(String::from)
                .into_iter()
                .zip(values),
        ),
        correlation_id: "order 7".into(),
        reply_to_queue: "REPLIES".into(),
        reply_to_queue_manager: "QM1".into(),
        priority: Some(7),
        expiry_ms: 0,
    };
    stub.send(send_request("0", "Q", "another")).await.unwrap();
    stub.send(pb::SendRequest {
        message: Some(sent.clone()),
        ..send_request("1", "Q", "")
    })
    .await
    .unwrap();
    let wanted = pb::ReceiveRequest {
        correlation_id: "order 7".into(),
        selector: "d AND c < 1".into(),
        ..receive_request("Q", LONG)
    };
    let got = stub.receive(wanted).await.unwrap().message.unwrap();
    sent.correlation_id = format!("{:\0<24}", "order 7").into();
    assert!(
        got == sent,
        "{:?}",
        pb::Message {
            data: "".into(),
            ..got
        }
    );
}

#[tokio::test]
async fn each_kind_of_bad_input_has_its_status_and_loses_nothing() {
    let (nodes, _) = Nodes::single(&QUEUES).await;
    nodes.define(1, "ALTER QMGR MAXUMSGS(2)").await;
    let stub = Stub::connect(&nodes, 1, "app").await;
    for id in ["1", "2", "3"] {
        stub.send(send_request(id, "Q", "x")).await.unwrap();
    }
    let long = |bytes| "x".repeat(bytes);
    for (request, expected) in [
        (send_request("", "Q", "x"), (Code::InvalidArgument, 2046)),
        (
            send_request(&long(257), "Q", "x"),
            (Code::InvalidArgument, 2046),
        ),
        (
            send_request("1", "Q", "other data"),
            (Code::AlreadyExists, 9020),
        ),
        (
            send_request("1", "REPLIES", "x"),
            (Code::AlreadyExists, 9020),
        ),
        (
            send_request("4", "Q", &long(4_000_001)),
            (Code::InvalidArgument, 2031),
        ),
        (
            send_request("4", "Q", &long(5_000_000)),
            (Code::InvalidArgument, 2031),
        ),
        (
            pb::SendRequest {
                message: None,
                ..send_request("4", "Q", "")
            },
            (Code::InvalidArgument, 2026),
        ),
    ] {
        assert_eq!(refusal(stub.send(request).await), expected);
    }
    for name in ["QM9", "*ANY", "no name"] {
        assert_eq!(
            refusal(stub.of(name).send(send_request("4", "Q", "x")).await),
            (Code::NotFound, 2058)
        );
    }
    assert_eq!(
        refusal(stub.receive(receive_request("", 0)).await),
        (Code::InvalidArgument, 2046)
    );
    let (first, _second) = (stub.next().await, stub.next().await);
    assert_eq!(
        refusal(stub.receive(receive_request("Q", 0)).await),
        (Code::ResourceExhausted, 9004)
    );
    for receipt in ["", "nonsense", &first.receipt[1..]] {
        assert_eq!(
            refusal(stub.ack(receipt, &[]).await),
            (Code::FailedPrecondition, 2255)
        );
        assert_eq!(
            refusal(stub.nack(receipt, "").await),
            (Code::FailedPrecondition, 2255)
        );
    }
    // Receipts and their limit are each user's own.
    let other = Stub::connect(&nodes, 1, "other").await;
    assert_eq!(
        refusal(other.ack(&first.receipt, &[]).await),
        (Code::Aborted, 2003)
    );
    other.nack(&other.next().await.receipt, "").await.unwrap();
    stub.ack(&first.receipt, &[]).await.unwrap();
    assert_eq!(stub.next().await.backout_count, 1);
    assert_eq!(nodes.depth(1, "Q").await, 2);
}

#[tokio::test]
async fn an_ack_needs_the_authority_of_its_own_moment() {
    let (nodes, _) = Nodes::single(&QUEUES).await;
    nodes.expect_logged(REFUSALS);
    let record = "SET AUTHREC PROFILE(Q) OBJTYPE(QUEUE) PRINCIPAL('app')";
    for command in [
        "SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('app') AUTHADD(CONNECT)",
        &format!("{record} AUTHADD(PUT,GET)"),
        "ALTER QMGR AUTHREC(ENABLED)",
    ] {
        nodes.define(1, command).await;
    }
    let stub = Stub::connect(&nodes, 1, "app").await;
    stub.send(send_request("1", "Q", "x")).await.unwrap();
    let denied = (Code::PermissionDenied, 2035);
    assert_eq!(
        refusal(stub.ack(&stub.next().await.receipt, &["REPLIES"]).await),
        denied
    );
    let got = stub.next().await;
    nodes.define(1, &format!("{record} AUTHRMV(GET)")).await;
    assert_eq!(refusal(stub.ack(&got.receipt, &[]).await), denied);
    assert_eq!(
        (nodes.depth(1, "Q").await, nodes.depth(1, "REPLIES").await),
        (1, 0)
    );
}
