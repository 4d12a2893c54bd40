//! The facts of a dead letter, and the expiry that a consumer is told.

use ferrymq_types::{Death, Sequence, Subscriber};

use super::*;

/// Dead-letters a message after three failures on `PAY`, which may belong to a subscription.
pub(super) fn fail(descriptor: &mut MessageDescriptor, subscription: Option<&str>) {
    let death = Death {
        reason: ReasonCode::MESSAGE_REJECTED,
        cause: "locked".to_owned(),
        cause_hash: 1,
        queue_manager: "QM1".parse().unwrap(),
        queue: "PAY".parse().unwrap(),
        sequence: Sequence::new(1),
        failed: 0,
        last_consumer: String::new(),
        time: NOW,
        by: String::new(),
    };
    let record = descriptor.failure.get_or_insert_default();
    record.die(death, 3);
    record.details.subscriber =
        subscription.map(|name| Subscriber::new("prices".into(), name.into(), true));
}

pub(super) fn wrap(message: &mut Message) {
    let (descriptor, reason) = (&mut message.descriptor, ReasonCode::Q_FULL);
    message.header =
        DeadLetterHeader::wrap(descriptor, &message.header, reason, "Q", "QM2", "qm", NOW);
}

fn send_again(received: &Message) -> Message {
    let mut delivery = Delivery::new("QM1", 3, NOW);
    delivery.is_jms = true;
    message(to_native(&to_amqp(received, &delivery).to_bytes(), NOW).unwrap())
}

#[test]
fn regression_the_record_comes_before_the_header_and_the_count_starts_again() {
    let mut dead = store(&vec![fields(&[(field::EXPIRY_TIME, time(5000))])]);
    fail(&mut dead.descriptor, Some("sub"));
    wrap(&mut dead);
    let facts = [
        (
            "Reason",
            Value::Int(ReasonCode::MESSAGE_REJECTED.get().cast_signed()),
        ),
        ("Queue", "topic prices, subscription sub".into()),
        ("QueueManager", "QM1".into()),
        ("Topic", "prices".into()),
        ("Subscription", "sub".into()),
        ("Cause", "locked".into()),
        ("Attempts", Value::Int(3)),
        ("Expiration", Value::Long(5000)),
    ];
    let facts = facts.map(|(name, value)| {
        (
            Value::String(format!("JMS_FerryMQ_DeadLetter{name}")),
            value,
        )
    });
    let expected = vec![
        (
            Section::Header,
            Value::List(vec![NULL, NULL, NULL, NULL, Value::Uint(1)]),
        ),
        fields(&[]),
        (Section::ApplicationProperties, map(facts)),
    ];
    assert_eq!(deliver(&dead, 4), normal(expected));
}

#[test]
fn regression_a_dead_letter_that_is_sent_again_keeps_only_its_own_properties() {
    for own in [
        "a",
        "_AMQ_ORIG_ADDRESS",
        "originalExpiration",
        "originalDeliveryMode",
    ] {
        let own = map([(own.into(), "mine".into())]);
        let mut dead = store(&vec![
            fields(&[(field::EXPIRY_TIME, time(5000))]),
            (Section::ApplicationProperties, own.clone()),
        ]);
        fail(&mut dead.descriptor, Some("sub"));
        let live = deliver(&send_again(&dead), 0);
        assert_eq!(*get(&live, Section::ApplicationProperties), own);
    }
}

#[test]
fn regression_facts_that_an_earlier_release_stored_are_not_delivered() {
    let stale = map([("JMS_FerryMQ_DeadLetterQueue".into(), "PAY".into())]);
    let remainder = encoded(&vec![(Section::ApplicationProperties, stale)]);
    let mut live = store(&vec![(Section::Value, "hi".into())]);
    live.descriptor.properties =
        properties(vec![(REMAINDER_PROPERTY, PropertyValue::Bytes(remainder))]);
    assert_eq!(
        *get(&deliver(&live, 0), Section::ApplicationProperties),
        map([])
    );
}

#[test]
fn regression_a_consumer_is_told_the_expiry_that_applies() {
    for (stored, is_retried, told) in [
        (Some(7020), false, time(7000)),
        (Some(7020), true, time(7020)),
        (Some(3000), false, time(3000)),
        (Some(99_000), false, time(99_000)),
        (None, true, NULL),
    ] {
        let mut live = store(&vec![fields(&[(field::EXPIRY_TIME, time(7000))])]);
        live.descriptor.expires_at = stored.map(Timestamp::from_millis);
        if is_retried {
            live.descriptor
                .failure
                .get_or_insert_default()
                .redrive(0, true);
        }
        let expected = vec![
            (Section::Header, Value::List(vec![])),
            fields(&[(field::EXPIRY_TIME, told)]),
        ];
        assert_eq!(deliver(&live, 0), normal(expected), "{stored:?}");
    }
}
