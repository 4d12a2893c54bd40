//! The rules for temporary destinations and `user-id` apply without the AMQP listener.

use ferrymq_engine::{Browse, BrowseStep, OpenOptions, Subscribe};
use ferrymq_messaging::application::{Answer, Call, OpenCall};
use ferrymq_objects::AttributeValue;
use ferrymq_types::amqp::{Item, JmsView};
use ferrymq_types::{AMQP_PROPERTY, Properties, Property, PropertyValue};

use super::rig::{Rig, consume, get, name, put, read};

#[tokio::test]
async fn regression_a_generic_profile_opens_no_temporary_destination_of_another_user() {
    let rig = Rig::start().await;
    let mut bob = rig.session("BOB", false).await;
    bob.caller().set_client_id("shop").await;
    let create = Call::Open(OpenCall {
        name: name("SYSTEM.DEFAULT.MODEL.QUEUE"),
        options: OpenOptions {
            inquire: true,
            ..OpenOptions::default()
        },
        dynamic_name: "AMQP.*".to_owned(),
        selector: String::new(),
    });
    let id = bob.send(vec![create]).await;
    let Ok(Answer::Opened(opened)) = bob.next(id).await else {
        panic!("no temporary queue");
    };
    let queue = opened.resolved_queue;
    let alice = async || rig.connect("ALICE").await.unwrap();
    let refused = alice().await.get(get(&queue), || false).await.unwrap_err();
    assert!(refused.text.contains("only the connection"), "{refused:?}");
    let browse = read(Browse::of(BrowseStep::First(name(&queue).queue)));
    let mut browser = alice().await.into_browser(browse).unwrap();
    assert_eq!(browser.next().await.unwrap_err().reason.get(), 2085);
    let mut session = rig.session("ALICE", false).await;
    assert_eq!(session.call(consume(&queue, 1)).await, 2085);

    let topic = alice().await.create_temporary_topic().unwrap();
    let subscribe = Subscribe {
        attributes: [("TOPICSTR", AttributeValue::Text(topic))]
            .into_iter()
            .collect(),
        create: true,
        ..Subscribe::default()
    };
    assert_eq!(
        session.call(Call::Subscribe(Box::new(subscribe))).await,
        2085
    );
    drop((bob, browser, session));
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_native_put_cannot_state_another_amqp_user() {
    let rig = Rig::start().await;
    for (stated, kept) in [("alice", "alice"), ("admin", "")] {
        let section = [
            b"\x00\x53\x73\xc0\x0c\x03\x40\xa0\x05",
            stated.as_bytes(),
            b"\xa1\x01Q",
        ];
        let mut call = put("Q", "x");
        call.put.descriptor.properties = Properties::new(vec![Property {
            name: AMQP_PROPERTY.to_owned(),
            value: PropertyValue::Bytes(section.concat().into()),
        }])
        .unwrap();
        rig.connect("ALICE").await.unwrap().put(call).await.unwrap();
        let got = rig.take("Q").await;
        let mut encoded = JmsView::new(&got.message.descriptor).remainder().unwrap();
        let (_, list) = Item::read(&mut encoded).unwrap().described().unwrap();
        let fields: Vec<_> = list.elements().unwrap().map(Item::content).collect();
        assert_eq!(fields, ["", kept, "Q"].map(str::as_bytes));
    }
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_reply_queue_with_its_name_from_before_an_upgrade_is_private() {
    const QUEUE: &str = "AMQ.0000000000000017";
    let rig = Rig::start().await;
    let mut bob = rig.session("BOB", false).await;
    let create = Call::Open(OpenCall {
        name: name("SYSTEM.DEFAULT.MODEL.QUEUE"),
        options: OpenOptions {
            inquire: true,
            ..OpenOptions::default()
        },
        dynamic_name: QUEUE.to_owned(),
        selector: String::new(),
    });
    assert_eq!(bob.call(create).await, 0);
    let mut alice = rig.session("ALICE", false).await;
    assert_eq!(alice.call(consume(QUEUE, 1)).await, 2035);
    drop((bob, alice));
    rig.stop().await;
}
