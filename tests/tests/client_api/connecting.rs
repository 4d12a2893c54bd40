//! Finding the right queue manager, and errors that explain themselves.

use ferrymq_proto::v1::{self, session_answer::Answer, session_call::Call};
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::assert_has;
use ferrymq_tests::traffic::{get_call, get_from, open_browse, put_to, subscribe_to};
use serde_json::json;

use crate::client_api::support::*;

fn get_at(queue_manager: &str) -> v1::GetRequest {
    v1::GetRequest {
        queue_manager: queue_manager.into(),
        ..get_from("A")
    }
}

fn put_at(queue_manager: &str) -> v1::PutRequest {
    v1::PutRequest {
        queue_manager: queue_manager.into(),
        ..put_to("A", queue_manager.to_owned())
    }
}

/// A node that hosts QM1 and QM2, each with a queue A.
async fn two_queue_managers() -> (Nodes, Stub) {
    let mut nodes = Nodes::prepare(1, false).await;
    nodes.reconfigure(1, r#"["QM1"]"#, r#"["QM1", "QM2"]"#);
    let stub = start(&mut nodes).await;
    for number in [1, 2] {
        for command in [SVRCONN, "DEFINE QLOCAL(A)"] {
            nodes.mqsc(1, number, command).await.expect("defined");
        }
    }
    (nodes, stub)
}

#[tokio::test]
async fn regression_no_call_is_served_by_a_queue_manager_that_it_did_not_name() {
    let (nodes, mut stub) = node(&[]).await;
    stub.put(put_at("QM1")).await.unwrap();
    let mut session = Session::open(&mut stub).await;
    let calls = vec![
        Call::Get(get_call(get_at("QM2"))),
        Call::Put(v1::PutCall {
            put: Some(put_at("QM2")),
            ..Default::default()
        }),
        Call::Consume(v1::ConsumeCall {
            get: Some(get_at("QM2")),
            mode: v1::ConsumeMode::NoSyncpoint.into(),
            credit: 1,
            ..Default::default()
        }),
    ];
    assert_eq!(session.reasons(calls).await, [2058; 3]);
    let mut other = stub_with(
        &nodes.application(1),
        &[CHANNEL, ("ferrymq-queue-manager", "QM2")],
    )
    .await;
    assert_eq!(reason(other.get(get_from("A")).await), 2058);
    assert_eq!(reason(other.put(put_at("QM1")).await), 2058);
    assert_eq!(
        reason(other.handshake(v1::HandshakeRequest::default()).await),
        2058
    );
    let output = nodes.run(
        1,
        &["get", "A", "-m", "QM.TEST", "--channel", "APP.SVRCONN"],
    );
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("2058"),
        "{output:?}"
    );
    assert_eq!(nodes.depth(1, "A").await, 1);
}

#[tokio::test]
async fn regression_sessions_reach_each_queue_manager_of_a_node() {
    let (nodes, mut stub) = two_queue_managers().await;
    for name in ["QM1", "QM2"] {
        stub.put(put_at(name)).await.unwrap();
    }
    for name in ["QM2", "QM1"] {
        let mut session = Session::open(&mut stub).await;
        let call = Call::Get(get_call(get_at(name)));
        let Answer::Get(got) = session.call(call).await else {
            panic!("{name} refused")
        };
        assert_eq!(data(got).unwrap(), name);
    }
    let mut unnamed = Session::open(&mut stub).await;
    unnamed.send(vec![put("A", 0)]);
    assert_eq!(reason(unnamed.close().await), 2058);

    let mut second = stub_with(
        &nodes.application(1),
        &[CHANNEL, ("ferrymq-queue-manager", "QM2")],
    )
    .await;
    let hello = second
        .handshake(v1::HandshakeRequest::default())
        .await
        .unwrap()
        .into_inner();
    assert_eq!([hello.queue_manager, hello.user], ["QM2", "app"]);
    assert_eq!(reason(second.put(put_at("QM1")).await), 2058);
    assert_eq!(
        Session::open(&mut second)
            .await
            .reasons(vec![put("A", 0)])
            .await,
        [0]
    );
    assert_eq!(
        data(stub.get(get_at("QM2")).await.unwrap().into_inner()).unwrap(),
        "x"
    );
}

#[tokio::test]
async fn the_channel_table_has_each_definition_of_the_cluster_once() {
    let (nodes, mut stub) = two_queue_managers().await;
    nodes.expect_logged(&["AMQ9519E"]);
    for n in [1, 2] {
        for command in [
            "DEFINE CHANNEL(ANY) CHLTYPE(CLNTCONN) CONNAME('a.example(1415), b.example') QMNAME(ANY) CLNTWGHT(3) AFFINITY(NONE) DEFRECON(QMGR) SSLCIPH(ANY_TLS13) SSLPEER('O=FerryMQ')".to_owned(),
            format!("DEFINE CHANNEL(OWN) CHLTYPE(CLNTCONN) CONNAME('n{n}.example') QMNAME(QM{n})"),
        ] {
            nodes.mqsc(1, n, &command).await.unwrap();
        }
    }
    let request = v1::GetChannelTableRequest::default;
    let text = stub
        .get_channel_table(request())
        .await
        .unwrap()
        .into_inner()
        .json;
    let table: serde_json::Value = serde_json::from_str(&text).unwrap();
    let entries = table["channel"].as_array().unwrap();
    let names: Vec<_> = entries
        .iter()
        .map(|e| e["clientConnection"]["queueManager"].as_str().unwrap())
        .collect();
    assert_eq!(names, ["ANY", "QM1", "QM2"]);
    let expected = json!({
        "name": "ANY",
        "type": "clientConnection",
        "clientConnection": {
            "connection": [{"host": "a.example", "port": 1415}, {"host": "b.example", "port": 1414}],
            "queueManager": "ANY",
        },
        "connectionManagement": {"affinity": "none", "clientWeight": 3, "defaultReconnect": "queueManager"},
        "transmissionSecurity": {"cipherSpecification": "ANY_TLS13", "certificatePeerName": "O=FerryMQ"},
    });
    assert_eq!(entries[0], expected);
    let mut administrator = stub_with(&nodes.administrator(1), &[]).await;
    assert_eq!(
        administrator
            .get_channel_table(request())
            .await
            .unwrap()
            .into_inner()
            .json,
        text
    );
    let mut without_channel = stub_with(&nodes.application(1), &[]).await;
    assert_eq!(
        reason(without_channel.get_channel_table(request()).await),
        2035
    );
}

#[tokio::test]
async fn regression_an_error_text_has_reason_code_object_and_field() {
    let (_nodes, mut stub) = node(&[]).await;
    let mut short_correlation = put_to("A", "x");
    short_correlation
        .message
        .as_mut()
        .unwrap()
        .descriptor
        .get_or_insert_default()
        .correlation_id = "1234567".into();
    let oversized = put_to("A", vec![0; 5 * MIB]);
    for (put, expected) in [
        (put_to("NOSUCH", "x"), ["2085", "NOSUCH"]),
        (
            short_correlation.clone(),
            ["2026", "A: correlation_id has 7 bytes; it must have 24"],
        ),
        (
            v1::PutRequest {
                unit_of_work_id: "1234567".into(),
                ..put_to("A", "x")
            },
            ["2255", "unit_of_work_id has 7 bytes"],
        ),
        (
            v1::PutRequest {
                delivery_delay_ms: u64::MAX,
                ..put_to("A", "x")
            },
            ["9021", "delivery_delay_ms"],
        ),
        (oversized.clone(), ["2031", "storage.max_message"]),
    ] {
        let status = stub.put(put).await.unwrap_err();
        assert!(
            expected.iter().all(|part| status.message().contains(part)),
            "{status}"
        );
        assert!(!status.details().is_empty());
    }
    let mut session = Session::open(&mut stub).await;
    let call = |put| {
        Call::Put(v1::PutCall {
            put: Some(put),
            ..Default::default()
        })
    };
    let answer = session.call(call(short_correlation)).await;
    assert!(
        matches!(&answer, Answer::Error(e) if e.message.contains("correlation_id")),
        "{answer:?}"
    );
    session.send(vec![call(oversized)]);
    assert_has(&session.close().await.unwrap_err().message(), "2031");
}

#[tokio::test]
async fn regression_both_versions_of_reflection_describe_error_details() {
    use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
    use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
    use tonic_reflection::pb::v1::{ServerReflectionRequest, ServerReflectionResponse};

    let (nodes, _) = node(&[]).await;
    let mut grpc = tonic::client::Grpc::new(channel(&nodes.application(1)).await);
    for version in ["v1", "v1alpha"] {
        for wanted in [
            MessageRequest::FileContainingSymbol("google.rpc.ErrorInfo".into()),
            MessageRequest::FileContainingSymbol("ferrymq.storage.v1.UndoState".into()),
            MessageRequest::FileByFilename("google/protobuf/duration.proto".into()),
        ] {
            let request = ServerReflectionRequest {
                host: String::new(),
                message_request: Some(wanted),
            };
            let path = format!("/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo");
            let codec = tonic_prost::ProstCodec::<_, ServerReflectionResponse>::default();
            grpc.ready().await.unwrap();
            let response = grpc
                .unary(tonic::Request::new(request), path.parse().unwrap(), codec)
                .await;
            let response = response.unwrap().into_inner().message_response;
            assert!(
                matches!(response, Some(MessageResponse::FileDescriptorResponse(_))),
                "{response:?}"
            );
        }
    }
}

#[tokio::test]
async fn regression_a_selector_error_says_where_and_why() {
    let (nodes, mut stub) = node(&[]).await;
    let selector = r#"boat = "Ada""#;
    let explains = |text: &str| {
        assert!(
            text.contains(" 8") && text.contains("single quotes"),
            "{text}"
        )
    };
    let output = nodes.run(
        1,
        &[
            "browse",
            "A",
            "--where",
            selector,
            "--channel",
            "APP.SVRCONN",
        ],
    );
    explains(&String::from_utf8_lossy(&output.stderr));
    let get = v1::GetRequest {
        selector: selector.into(),
        ..get_from("A")
    };
    explains(stub.get(get).await.unwrap_err().message());
    let mut session = Session::open(&mut stub).await;
    for call in [
        Call::Open(v1::OpenCall {
            selector: selector.into(),
            ..open_browse("A")
        }),
        Call::Subscribe(v1::SubscribeCall {
            selector: selector.into(),
            ..subscribe_to("", "news")
        }),
    ] {
        let Answer::Error(error) = session.call(call).await else {
            panic!("accepted")
        };
        explains(&error.message);
    }
}
