//! JMS header fields of native and AMQP messages.

use ferrymq_types::{
    AMQP_PROPERTY, CorrelationId, MessageDescriptor, MessageId, Properties, Property,
    PropertyValue, Timestamp,
};

use crate::{MessageFields, Selector};

fn check(properties: &[(&str, PropertyValue)], selectors: &[&str]) {
    let properties = properties.iter().map(|(name, value)| Property {
        name: (*name).to_owned(),
        value: value.clone(),
    });
    let descriptor = MessageDescriptor {
        message_id: MessageId::new([0xab; 24]),
        correlation_id: CorrelationId::new([0xcd; 24]),
        put_time: Timestamp::from_millis(9),
        user_identifier: "ann".into(),
        properties: Properties::new(properties.collect()).unwrap(),
        ..MessageDescriptor::default()
    };
    let fields = MessageFields {
        descriptor: &descriptor,
        backout_count: 2,
        now: Timestamp::ZERO,
    };
    for text in selectors {
        assert!(Selector::parse(text).unwrap().matches(&fields), "{text}");
    }
}

#[test]
fn an_amqp_message_has_the_fields_that_qpid_jms_shows() {
    let text = |text: &str| PropertyValue::String(text.into());
    let amqp = || (AMQP_PROPERTY, PropertyValue::Bytes(Vec::new().into()));
    check(
        &[
            amqp(),
            ("jms.Mid", text("ID:a:1")),
            ("jms.Cid", text("order")),
            ("jms.Tms", PropertyValue::Int64(5)),
        ],
        &[
            "JMSMessageID = 'ID:a:1' AND JMSMessageID <> 'ID:A:1'",
            "JMSCorrelationID = 'order' AND JMSTimestamp = 5",
            "JMSXDeliveryCount = 3 AND JMSXUserID = 'ann'",
        ],
    );
    check(
        &[amqp(), ("jms.Mid", text("7"))],
        &["JMSMessageID = 'ID:AMQP_NO_PREFIX:7'"],
    );
    check(
        &[amqp()],
        &["JMSMessageID IS NULL AND JMSCorrelationID IS NULL AND JMSTimestamp = 0"],
    );
}

#[test]
fn the_ids_of_a_native_message_match_in_both_notations() {
    let (ibm, qpid) = ("ab".repeat(24), "AB".repeat(24));
    let correlation = "CD".repeat(24);
    check(
        &[("jms.Tms", PropertyValue::Int64(5))],
        &[
            &format!("JMSMessageID = 'ID:{ibm}' AND JMSMessageID = 'ID:{qpid}'"),
            &format!("'ID:AMQP_BINARY:{qpid}' = JMSMessageID"),
            &format!("NOT JMSMessageID <> 'ID:AMQP_BINARY:{qpid}'"),
            &format!("JMSCorrelationID IN ('x', 'ID:AMQP_BINARY:{correlation}')"),
            &format!("JMSCorrelationID NOT IN ('ID:AMQP_BINARY:{qpid}')"),
            "JMSTimestamp = 5",
        ],
    );
    check(&[], &["JMSTimestamp = 9"]);
}

#[test]
fn regression_every_spelling_of_an_id_selects_the_same_messages() {
    let spellings = [
        "abc123".to_owned(),
        "ID:616263313233".to_owned(),
        format!("ID:{:0<48}", "616263313233"),
        "ID:AMQP_BINARY:616263313233".to_owned(),
        "ID:AMQP_NO_PREFIX:abc123".to_owned(),
    ];
    let holds = |descriptor: &MessageDescriptor, text: String| {
        let fields = MessageFields {
            descriptor,
            backout_count: 0,
            now: Timestamp::ZERO,
        };
        assert!(Selector::parse(&text).unwrap().matches(&fields), "{text}");
    };
    let native = MessageDescriptor {
        message_id: MessageId::from_slice(b"abc123").unwrap(),
        correlation_id: CorrelationId::from_slice(b"abc123").unwrap(),
        ..MessageDescriptor::default()
    };
    let stated = spellings.iter().map(|id| {
        let properties = ["jms.Mid", "jms.Cid"].map(|name| Property {
            name: name.to_owned(),
            value: PropertyValue::String(id.clone()),
        });
        MessageDescriptor {
            properties: Properties::new(properties.into()).unwrap(),
            ..native.clone()
        }
    });
    for message in stated.chain([native.clone()]) {
        for name in ["JMSMessageID", "JMSCorrelationID"] {
            for id in &spellings {
                holds(
                    &message,
                    format!("{name} = '{id}' AND {name} IN ('x', '{id}')"),
                );
            }
            holds(
                &message,
                format!("{name} NOT IN ('abc12', 'ID:6162633132', '616263313233')"),
            );
        }
    }
}

#[test]
fn regression_numbered_ids_that_differ_in_trailing_zeros_are_different() {
    check(
        &[("jms.Cid", PropertyValue::String("ID:1000".to_owned()))],
        &[
            "JMSCorrelationID = 'ID:1000' AND JMSCorrelationID <> 'ID:10'",
            "JMSCorrelationID NOT IN ('ID:10', 'ID:100', 'ID:100000')",
            &format!("JMSCorrelationID = 'ID:{:0<48}'", "1000"),
        ],
    );
}

#[test]
fn a_forged_remainder_is_not_searched_beyond_its_bytes() {
    let nulls = b"\x00\x53\x74\xf0\x00\x00\x00\x05\xff\xff\xff\xff\x40";
    let forged = PropertyValue::Bytes(nulls[..].into());
    check(&[(AMQP_PROPERTY, forged)], &["JMSXAppID IS NULL"]);
}

#[test]
fn regression_a_consumer_selects_a_thousand_open_requests() {
    let ids = Vec::from_iter((0..1000).map(|n| format!("Camel-{n:032}")));
    let text = format!("JMSCorrelationID='{}'", ids.join("' OR JMSCorrelationID='"));
    let selector = Selector::parse_for_consumer(&text).unwrap();
    assert_eq!(selector.correlation_ids(), ids);
    // Older releases must be able to read a selector that is stored.
    assert_eq!(Selector::parse(&text).unwrap_err().reason().get(), 2519);
}
