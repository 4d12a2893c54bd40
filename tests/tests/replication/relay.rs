//! A client of any node reaches its queue manager, as itself.

use ferrymq_client::{Client, Connection, ConnectionOptions, Route};
use ferrymq_proto::member_v1::{RelayAnswer, RelayClient, RelayKind, RelayRequest};
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::command_line::assert_has;
use ferrymq_tests::traffic::put_to;
use ferrymq_tests::wait::eventually;
use ferrymq_tests::warnings::REFUSALS;
use ferrymq_tls::{ClientTls, ServerRule};
use ferrymq_transport::{
    ConnectionRegistry, Listener, ListenerSecurity, PeerIo, ServerLimits, open_relay,
};
use prost::Message as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tonic::{Code, Status};

use crate::queues_api::{LONG, Stub, receive_request, refusal, send_request};
use crate::replication::support::Group;

/// The service configuration's rule, with more attempts for a busy machine.
async fn repeating<T>(call: impl AsyncFn() -> Result<T, Status>) -> Result<T, Status> {
    eventually(async || match call().await {
        Err(status) if status.code() == Code::Unavailable => Err(status.to_string()),
        result => Ok(result),
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn one_connection_to_a_standby_outlasts_a_frozen_and_a_killed_node() {
    let mut group = Group::start_for_elections().await;
    let (first, _) = group.active().await;
    let entry = group.others(first)[0];
    let stub = Stub::connect(&group.nodes, entry, "app").await;
    // The cluster has three queue managers.
    assert_eq!(
        refusal(stub.send(send_request("1", "Q", "x")).await),
        (Code::NotFound, 2058)
    );
    let stub = stub.of("QM1");
    let send = async |id| {
        repeating(async || stub.send(send_request(id, "Q", "x")).await)
            .await
            .unwrap()
    };
    let next = async || {
        repeating(async || stub.receive(receive_request("Q", LONG)).await)
            .await
            .unwrap()
    };
    let sent = send("1").await;
    let lost = next().await;

    group.pause(first);
    assert_eq!(send("1").await, sent);
    assert_eq!(
        refusal(repeating(async || stub.ack(&lost.receipt, &[]).await).await),
        (Code::Aborted, 2003)
    );
    group.resume(first);
    group.in_sync().await;
    group.switch_to(first).await;
    let got = next().await;
    stub.ack(&got.receipt, &[]).await.unwrap();

    group.kill(first);
    repeating(async || stub.ack(&got.receipt, &[]).await)
        .await
        .unwrap();
    send("2").await;
    assert_eq!(group.browse("Q").await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rules_of_a_channel_see_the_client_and_not_the_node() {
    let mut group = Group::start_on(Nodes::prepare(2, true).await).await;
    group.nodes.expect_logged(REFUSALS);
    group
        .mqsc_on(
            2,
            "ALTER CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN) SSLPEER('CN=app') MAXINST(1)",
        )
        .await;
    let connect = async |user| {
        let options = group.nodes.application_as(2, user);
        Client::connect(&options)
            .await
            .unwrap()
            .with_queue_manager("QM1")
    };
    let (app, other) = (connect("app").await, connect("other").await);
    assert_eq!(app.handshake().await.unwrap().user, "app");
    assert_eq!(other.handshake().await.unwrap_err().reason().get(), 2035);
    group.nodes.wait_logged(1, "CN=other").await;

    // Each client connection is one instance, however many calls it has.
    let (_session, second) = (app.session().await.unwrap(), connect("app").await);
    app.put(put_to("Q", "x")).await.unwrap();
    assert_eq!(second.handshake().await.unwrap_err().reason().get(), 2537);

    group
        .mqsc("ALTER CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN) SSLPEER('CN=other')")
        .await;
    group.nodes.wait_logged(1, "FMQ9410W").await;
    let stub = Stub::connect(&group.nodes, 2, "other").await.of("QM1");
    eventually(async || other.handshake().await.map_err(|error| error.to_string())).await;

    group.kill(1);
    let status = stub.send(send_request("1", "Q", "x")).await.unwrap_err();
    assert_has(status.message(), "cannot relay to QM1 on node n1");
    assert_eq!(refusal::<()>(Err(status)), (Code::Unavailable, 2059));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_library_leaves_a_standby_for_the_active_node_if_it_can_reach_that() {
    let mut group = Group::start().await;
    let standby = group.others(group.active().await.0)[0];
    let given = group.nodes.application(standby);
    let mut options = ConnectionOptions::new(Route::Url(given.server));
    options.queue_manager = "QM1".parse().unwrap();
    (options.channel, options.tls, options.connect_timeout) = (given.channel, given.tls, PATIENCE);
    let connection = Box::pin(Connection::connect(options)).await.unwrap();
    let mut transaction = connection.transaction();
    transaction.put(put_to("Q", "x")).await.unwrap();
    group.kill(standby);
    transaction.commit().await.unwrap();
}

/// Opens a relay to node 1 with the certificate of `owner`.
async fn relay(nodes: &Nodes, owner: &str, request: &RelayRequest) -> (String, PeerIo) {
    let tls = ClientTls::load(
        &nodes.application_as(1, owner).tls.unwrap(),
        ServerRule::HostName,
    )
    .unwrap();
    let unused = Listener::bind(
        ([127, 0, 0, 1], 0).into(),
        ListenerSecurity::PlainLoopback,
        ServerLimits::default(),
    );
    let slot = unused
        .unwrap()
        .start_amqp(Box::new(|_, _| Box::pin(async {})), None)
        .inlet()
        .reserve();
    let (target, registry, cut) = (
        nodes.peer_address(1).into(),
        ConnectionRegistry::default(),
        Default::default(),
    );
    let opened = open_relay((&target, &tls), PATIENCE, &registry, slot.unwrap(), &cut).await;
    let mut io = opened.unwrap().unwrap();
    io.write_u32(request.encoded_len().try_into().unwrap())
        .await
        .unwrap();
    io.write_all(&request.encode_to_vec()).await.unwrap();
    let mut answer = vec![0; io.read_u32().await.unwrap() as usize];
    io.read_exact(&mut answer).await.unwrap();
    (RelayAnswer::decode(answer.as_slice()).unwrap().refusal, io)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forged_or_looping_relay_is_refused() {
    let group = Group::start_on(Nodes::prepare(2, true).await).await;
    let nodes = &group.nodes;
    nodes.expect_logged(REFUSALS);
    nodes.expect_logged(&["FMQ9423W"]);
    let request = |node, queue_manager: &str, chain: Vec<Vec<u8>>| RelayRequest {
        node,
        client: Some(RelayClient {
            queue_manager: queue_manager.into(),
            kind: RelayKind::Grpc.into(),
            address: "127.0.0.1:1".into(),
            chain,
            ..RelayClient::default()
        }),
    };
    let untrusted = rcgen::generate_simple_self_signed(["admin".to_owned()])
        .unwrap()
        .cert
        .der()
        .to_vec();
    for (owner, request, expected) in [
        ("app", request(2, "QM1", vec![]), "only another node"),
        (
            "admin",
            RelayRequest {
                node: 2,
                client: None,
            },
            "only another node",
        ),
        ("QM1", request(1, "QM1", vec![]), "only another node"),
        ("QM1", request(2, "QM1", vec![]), "only another node"),
        ("QM2", request(2, "QM1", vec![untrusted]), "certificate"),
        ("QM2", request(2, "QM2", vec![]), "does not run there"),
    ] {
        assert_has(&relay(nodes, owner, &request).await.0, expected);
    }

    // A relayed client without a certificate is no local one, and is not passed on again.
    let (refused, io) = relay(nodes, "QM2", &request(2, "QM1", vec![])).await;
    assert_eq!(refused, "");
    let channel = ferrymq_transport::Connection::over_relay(io)
        .await
        .unwrap()
        .channel();
    let mut client = ferrymq_proto::v1::messaging_client::MessagingClient::new(channel);
    for (name, expected) in [
        ("QM1", (Code::PermissionDenied, 2035)),
        ("QM2", (Code::NotFound, 2058)),
    ] {
        let mut put = tonic::Request::new(put_to("Q", "x"));
        put.metadata_mut()
            .insert("ferrymq-queue-manager", name.parse().unwrap());
        assert_eq!(refusal(client.put(put).await), expected);
    }
}
