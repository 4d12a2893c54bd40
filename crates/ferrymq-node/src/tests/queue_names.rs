//! The adapted form of a long name does not get past authority profiles.

use std::sync::Arc;

use ferrymq_engine::OpenOptions;
use ferrymq_messaging::application::{Call, OpenCall};
use ferrymq_runtime::authorities::user_named;
use ferrymq_types::{QueueName, TemporaryName};

use super::rig::{Rig, name};

#[tokio::test]
async fn a_dynamic_queue_cannot_be_created_under_the_adapted_form_of_a_long_name() {
    let rig = Rig::start().await;
    let mut session = rig.session("BOB", false).await;
    let long = QueueName::new("orders.notification-email-requests.BACKOUT").unwrap();
    for (form, reason) in [(long.mq_name(), 2011), (long.as_str(), 0)] {
        let create = Call::Open(OpenCall {
            name: name("SYSTEM.DEFAULT.MODEL.QUEUE"),
            options: OpenOptions {
                inquire: true,
                ..OpenOptions::default()
            },
            dynamic_name: form.to_owned(),
            selector: String::new(),
        });
        assert_eq!(session.call(create).await, reason);
    }
    drop(session);
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_user_with_the_same_tag_cannot_take_a_temporary_name() {
    let rig = Rig::start().await;
    let mut session = rig.session("BOB", false).await;
    let ending = TemporaryName::for_native(&"QM1".parse().unwrap(), "bob", 1);
    let queue = QueueName::new(&format!("AMQ.{ending}")).unwrap();
    for (creator, reason) in [("alice", 2100), ("bob", 0)] {
        let creator = Arc::new(user_named(creator));
        rig.queue_manager()
            .authorities()
            .made(queue.clone(), &creator);
        let create = Call::Open(OpenCall {
            name: name("SYSTEM.DEFAULT.MODEL.QUEUE"),
            options: OpenOptions {
                inquire: true,
                ..OpenOptions::default()
            },
            dynamic_name: queue.to_string(),
            selector: String::new(),
        });
        assert_eq!(session.call(create).await, reason);
    }
    drop(session);
    rig.stop().await;
}
