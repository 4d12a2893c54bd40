//! Ordinary input is accepted, and the error for wrong input names the field.

use ferrymq_proto::v1::{self, session_answer::Answer, session_call::Call};
use ferrymq_tests::traffic::{get_from, put_to, subscribe_to};
use ferrymq_types::{MessageDescriptor, Properties, Property, PropertyValue, rfh2};

use crate::client_api::support::*;

fn put_with(descriptor: v1::MessageDescriptor, data: impl Into<bytes::Bytes>) -> v1::PutRequest {
    let mut put = put_to("A", data);
    put.message.as_mut().expect("a message").descriptor = Some(descriptor);
    put
}

fn with_properties(names: &[&str]) -> v1::MessageDescriptor {
    let property = |name: &&str| v1::Property {
        name: (*name).to_owned(),
        value: Some(v1::property::Value::String("t".into())),
    };
    v1::MessageDescriptor {
        properties: names.iter().map(property).collect(),
        ..Default::default()
    }
}

fn put_call(descriptor: v1::MessageDescriptor) -> Call {
    Call::Put(v1::PutCall {
        put: Some(put_with(descriptor, "x")),
        ..Default::default()
    })
}

async fn got(stub: &mut Stub, get: v1::GetRequest) -> v1::Message {
    match stub.get(get).await.expect("a response").into_inner().result {
        Some(v1::get_response::Result::Message(message)) => message,
        other => panic!("{other:?}"),
    }
}

async fn error(session: &mut Session, call: Call) -> v1::Error {
    match session.call(call).await {
        Answer::Error(error) => error,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn jms_names_are_synonyms_in_puts_and_selectors() {
    let (nodes, mut stub) = node(&[]).await;
    stub.put(put_to("A", "not selected")).await.unwrap();
    let selecting = |selector: String| v1::GetRequest {
        selector,
        ..get_from("A")
    };
    for names @ [_, stored] in [
        ["JMSType", "mcd.Type"],
        ["JMSCorrelationID", "jms.Cid"],
        ["JMSReplyTo", "jms.Rto"],
        ["JMSXGroupID", "jms.Gid"],
        ["JMSXGroupSeq", "jms.Seq"],
    ] {
        for (set, selected) in names.iter().flat_map(|set| names.map(|name| (*set, name))) {
            stub.put(put_with(with_properties(&[set]), "x"))
                .await
                .unwrap();
            let message = got(&mut stub, selecting(format!("{selected} = 't'"))).await;
            let properties = message.descriptor.unwrap().properties;
            assert_eq!(properties, with_properties(&[stored]).properties);
        }
    }
    let descriptor = v1::MessageDescriptor {
        reply_to_queue: "B".into(),
        group_id: vec![0x11; 24].into(),
        message_sequence_number: 2,
        message_flags: MessageDescriptor::FLAG_MSG_IN_GROUP,
        ..Default::default()
    };
    stub.put(put_with(descriptor, "fields")).await.unwrap();
    let group = "11".repeat(24);
    let selector =
        format!("JMSReplyTo = 'queue://QM1/B' AND JMSXGroupID = 'ID:{group}' AND JMSXGroupSeq = 2");
    assert_eq!(got(&mut stub, selecting(selector)).await.data, "fields");
    assert_eq!(nodes.depth(1, "A").await, 1);
}

#[tokio::test]
async fn trailing_blanks_in_fixed_width_names_mean_nothing() {
    let (_nodes, mut stub) = node(&["DEFINE TOPIC(T) TOPICSTR('t')"]).await;
    let padded = |name: &str| format!("{name:48}");
    let text = v1::MessageDescriptor {
        format: "MQSTR   ".into(),
        coded_character_set_id: 37,
        reply_to_queue: padded("B"),
        reply_to_queue_manager: padded(""),
        ..Default::default()
    };
    let put = v1::PutRequest {
        queue: padded("A"),
        queue_manager: padded(""),
        object_queue_manager: padded(""),
        topic_object: padded(""),
        ..put_with(text, &b"\xc1\xc2"[..])
    };
    stub.put(put).await.unwrap();
    let converting = v1::GetRequest {
        convert: Some(v1::Conversion::default()),
        ..get_from(&padded("A"))
    };
    let message = got(&mut stub, converting).await;
    let d = message.descriptor.unwrap();
    assert_eq!(message.data, "AB");
    assert_eq!(
        [d.format, d.reply_to_queue, d.reply_to_queue_manager],
        ["MQSTR", "B", "QM1"]
    );

    let colour = Property {
        name: "colour".into(),
        value: PropertyValue::String("t".into()),
    };
    let mut inner = MessageDescriptor {
        properties: Properties::new(vec![colour]).unwrap(),
        ..Default::default()
    };
    let header = v1::MessageDescriptor {
        format: "MQHRF2  ".into(),
        ..Default::default()
    };
    stub.put(put_with(header, rfh2::header_of(&mut inner).unwrap()))
        .await
        .unwrap();
    let d = got(&mut stub, get_from("A")).await.descriptor.unwrap();
    assert_eq!(d.properties, with_properties(&["colour"]).properties);

    let open = v1::OpenCall {
        queue: padded("SYSTEM.DEFAULT.MODEL.QUEUE"),
        dynamic_queue: padded("REPLY.*"),
        browse: true,
        ..Default::default()
    };
    let subscribe = v1::SubscribeCall {
        topic_object: padded("T"),
        queue: padded(""),
        queue_manager: padded(""),
        create: true,
        ..Default::default()
    };
    let calls = vec![Call::Open(open), Call::Subscribe(subscribe)];
    assert_eq!(Session::open(&mut stub).await.reasons(calls).await, [0, 0]);
}

#[tokio::test]
async fn an_error_names_the_field_and_its_rule() {
    let (nodes, mut stub) = node(&[]).await;
    let mut session = Session::open(&mut stub).await;
    let consumer = |mode: v1::ConsumeMode, credit| {
        Call::Consume(v1::ConsumeCall {
            get: Some(get_from("A")),
            mode: mode.into(),
            credit,
            ..Default::default()
        })
    };
    let expiring = |tenths| {
        put_call(v1::MessageDescriptor {
            expiry: Some(tenths),
            ..Default::default()
        })
    };
    let open = |input| {
        Call::Open(v1::OpenCall {
            queue: "A".into(),
            input,
            ..Default::default()
        })
    };
    let named = |names| put_call(with_properties(names));
    for (call, reason, text) in [
        (
            named(&["ok", "x-id"]),
            2442,
            "\"x-id\" is not valid: use letters, digits",
        ),
        (named(&["JMSPriority"]), 2442, "only JMSCorrelationID"),
        (named(&["a", "b", "a"]), 2442, "\"a\" is set twice"),
        (
            expiring(0),
            2013,
            "expiry is 0; it must be from 1 to 999999999",
        ),
        (expiring(1_000_000_000), 2013, "expiry is 1000000000"),
        (
            consumer(v1::ConsumeMode::Unspecified, 1),
            2046,
            "mode must be",
        ),
        (consumer(v1::ConsumeMode::Settle, 0), 2046, "credit must be"),
        (open(0), 2046, "one of input, browse"),
        (open(9), 2046, "input has the unknown value 9"),
        (Call::Get(Default::default()), 2046, "get is missing"),
        (Call::Settle(Default::default()), 2046, "settlement must be"),
        (Call::Browse(Default::default()), 2046, "step must be"),
        (Call::Subscribe(Default::default()), 2046, "create, resume"),
    ] {
        let error = error(&mut session, call).await;
        assert!(
            error.reason == reason && error.message.contains(text),
            "{text}: {error:?}"
        );
    }
    let unary = stub.put(put_with(with_properties(&["x-id"]), "x")).await;
    assert!(unary.unwrap_err().message().contains("\"x-id\""));
    let command = nodes.run(
        1,
        &[
            "put",
            "A",
            "x",
            "--property",
            "ok=1",
            "--property",
            "x-id=2",
        ],
    );
    let printed = String::from_utf8_lossy(&command.stderr);
    assert!(printed.contains("\"x-id\" is not valid"), "{printed}");
    assert_eq!(nodes.depth(1, "A").await, 0);
}

#[tokio::test]
async fn resuming_a_subscription_with_other_terms_shows_both() {
    let (_nodes, mut stub) = node(&[]).await;
    let subscribe = |topic: &str, selector: &str| {
        Call::Subscribe(v1::SubscribeCall {
            selector: selector.into(),
            ..subscribe_to("audit", topic)
        })
    };
    let mut session = Session::open(&mut stub).await;
    let Answer::Subscribe(v1::SubscribeAnswer { handle, .. }) =
        session.call(subscribe("a", "n = 1")).await
    else {
        panic!("not subscribed");
    };
    let close = Call::Close(v1::CloseCall { handle, option: 0 });
    assert_eq!(session.reasons(vec![close]).await, [0]);
    for (call, difference) in [
        (subscribe("b", "n = 1"), r#"with the topic "a", not "b". "#),
        (subscribe("a", ""), r#"with the selector "n = 1", not "". "#),
    ] {
        let error = error(&mut session, call).await;
        assert_eq!((error.reason, error.object.as_str()), (2432, "audit"));
        assert!(
            error.message.contains(difference) && error.message.contains("DELETE SUB"),
            "{error:?}"
        );
    }
}
