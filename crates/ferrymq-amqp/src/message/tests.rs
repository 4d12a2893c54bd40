//! The mapping, checked against the codec's reading of the same bytes.

mod dead_letters;
mod selectors;
mod vendor;

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::collection::{btree_map, vec};
use proptest::option::of;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use serde_amqp::Value;
use serde_amqp::primitives::Binary;

use ferrymq_types::{
    DeadLetterHeader, Message, MessageDescriptor, MessageId, Persistence, Properties, Property,
    PropertyValue, ReasonCode, Timestamp,
};

use super::*;
use crate::tests::{described, encode};
use crate::{Address, NodeKind};

const NOW: Timestamp = Timestamp::from_millis(1000);
const NULL: Value = Value::Null;

type Sections = Vec<(Section, Value)>;

fn encoded(sections: &Sections) -> Bytes {
    let each = sections
        .iter()
        .map(|(section, value)| encode(&described(*section as u64, value.clone())));
    each.flatten().collect()
}

fn store(sections: &Sections) -> Message {
    message(to_native(&encoded(sections), NOW).unwrap())
}

fn message(put: Put) -> Message {
    Message {
        descriptor: put.descriptor,
        header: Bytes::new(),
        body: put.data,
    }
}

fn deliver(message: &Message, backout_count: u32) -> Sections {
    let bytes = to_amqp(message, &Delivery::new("QM1", backout_count, NOW)).to_bytes();
    let parts = sections(&bytes).map(Result::unwrap);
    normal(
        parts
            .map(|it| (it.section, serde_amqp::from_slice(it.value.raw()).unwrap()))
            .collect(),
    )
}

/// Without the differences that mean nothing: trailing nulls, and the order of application properties.
fn normal(mut sections: Sections) -> Sections {
    for (section, value) in &mut sections {
        match (section, value) {
            (Section::Header | Section::Properties, Value::List(fields)) => {
                while fields.pop_if(|field| *field == NULL).is_some() {}
            }
            (Section::ApplicationProperties, Value::Map(map)) => map.as_inner_mut().sort_keys(),
            _ => {}
        }
    }
    sections
}

fn get(sections: &Sections, section: Section) -> &Value {
    &sections.iter().find(|it| it.0 == section).unwrap().1
}

fn map<const N: usize>(entries: [(Value, Value); N]) -> Value {
    Value::Map(entries.into_iter().collect())
}

fn symbol(name: &str) -> Value {
    Value::Symbol(name.into())
}

fn binary(bytes: &[u8]) -> Value {
    Value::Binary(Binary::from(bytes))
}

fn time(ms: i64) -> Value {
    Value::Timestamp(ms.into())
}

/// A properties section with these fields.
fn fields(set: &[(usize, Value)]) -> (Section, Value) {
    let mut all = vec![NULL; field::COUNT];
    for (position, value) in set {
        all[*position] = value.clone();
    }
    (Section::Properties, Value::List(all))
}

fn properties(all: Vec<(&str, PropertyValue)>) -> Properties {
    let all = all.into_iter().map(|(name, value)| Property {
        name: name.to_owned(),
        value,
    });
    Properties::new(all.collect()).unwrap()
}

fn text(text: &str) -> PropertyValue {
    PropertyValue::String(text.to_owned())
}

#[test]
fn a_jms_text_message_is_natural_to_a_native_application() {
    let payload = encoded(&vec![
        (
            Section::Header,
            Value::List(vec![true.into(), NULL, Value::Uint(500)]),
        ),
        (
            Section::MessageAnnotations,
            map([
                (symbol(JMS_TYPE), Value::Byte(5)),
                (symbol(JMS_DESTINATION), Value::Byte(1)),
                (symbol("x-opt-delivery-time"), Value::Long(1200)),
            ]),
        ),
        fields(&[
            (field::MESSAGE_ID, "ID:longer-than-twenty-four-bytes".into()),
            (field::TO, "prices".into()),
            (field::REPLY_TO, "queue://QM2/REPLY".into()),
            (field::CORRELATION_ID, "c".into()),
        ]),
        // rhea sends positive integers as unsigned.
        (
            Section::ApplicationProperties,
            map([("n".into(), Value::Uint(3))]),
        ),
        (Section::Value, "hello".into()),
    ]);
    let put = to_native(&payload, NOW).unwrap();
    let it = &put.descriptor;
    assert_eq!((&*it.format, &put.data[..]), ("MQSTR", &b"hello"[..]));
    assert!(payload.as_ptr_range().contains(&put.data.as_ptr()));
    assert_eq!(
        (it.persistence, it.priority.get()),
        (Persistence::Persistent, 4)
    );
    assert_eq!(it.expires_at, Some(Timestamp::from_millis(1500)));
    assert_eq!(put.deliver_at, Some(Timestamp::from_millis(1200)));
    assert_eq!(
        put.to,
        Some(Address::parse("prices", Some(NodeKind::Topic)))
    );
    assert_eq!(
        (&*it.reply_to_queue, &*it.reply_to_queue_manager),
        ("REPLY", "QM2")
    );
    assert!(!it.message_id.is_none());
    assert_eq!(it.correlation_id.as_bytes()[..2], *b"c\0");
    assert_eq!(it.properties.get("JMSCorrelationID"), Some(&text("c")));
    assert_eq!(it.properties.get("mcd.Msd"), Some(&text("jms_text")));
    assert_eq!(it.properties.get("n"), Some(&PropertyValue::Int64(3)));
}

#[test]
fn regression_only_durable_or_a_jms_type_states_the_persistence() {
    use Persistence::{NonPersistent, Persistent};
    let header = |fields: &[Value]| (Section::Header, Value::List(fields.into()));
    let jms_type = [(Value::Symbol(JMS_TYPE.into()), Value::Byte(5))];
    let jms = (
        Section::MessageAnnotations,
        Value::Map(jms_type.into_iter().collect()),
    );
    for (mut sections, stated) in [
        (vec![], None),
        (vec![header(&[])], None),
        (vec![header(&[NULL, Value::Ubyte(7)])], None),
        (vec![header(&[false.into()])], Some(NonPersistent)),
        (vec![header(&[true.into()])], Some(Persistent)),
        (vec![jms.clone()], Some(NonPersistent)),
        (vec![header(&[]), jms.clone()], Some(NonPersistent)),
        (vec![header(&[true.into()]), jms], Some(Persistent)),
    ] {
        sections.push((Section::Value, "a".into()));
        let put = to_native(&encoded(&sections), NOW).unwrap();
        assert_eq!(put.persistence, stated, "{sections:?}");
    }
}

#[test]
fn the_stored_form_does_not_change() {
    let stored = store(&vec![
        (Section::Header, Value::List(vec![true.into()])),
        fields(&[
            (field::MESSAGE_ID, "ID:longer-than-twenty-four-bytes".into()),
            (field::TO, "Q".into()),
        ]),
        (
            Section::ApplicationProperties,
            map([("a-b".into(), true.into())]),
        ),
        (Section::Value, binary(b"raw")),
    ]);
    let id = hex::encode(stored.descriptor.message_id.as_bytes());
    assert_eq!(id, "dba5af372caf39ea1c2a9a1788ed280d7ae05a6fc05d3869");
    let remainder = b"\x00\x53\x70\xc0\x02\x01\x41\
        \x00\x53\x73\xc0\x06\x03\x40\x40\xa1\x01Q\
        \x00\x53\x74\xc1\x07\x02\xa1\x03a-b\x41\
        \x00\x53\x77\xa0\x00";
    let expected = properties(vec![
        ("jms.Mid", text("ID:longer-than-twenty-four-bytes")),
        (
            REMAINDER_PROPERTY,
            PropertyValue::Bytes(remainder[..].into()),
        ),
    ]);
    assert_eq!(stored.descriptor.properties, expected);
}

#[test]
fn bytes_are_stored_as_they_are_also_from_the_binary_value_of_proton() {
    for section in [Section::Data, Section::Value] {
        let stored = store(&vec![(section, binary(b"raw"))]);
        assert_eq!(
            (&*stored.descriptor.format, &stored.body[..]),
            ("", &b"raw"[..])
        );
    }
}

#[test]
fn a_native_message_is_text_or_bytes_with_binary_ids() {
    for (format, body, jms_type, expected) in [
        ("MQSTR", &b"hi"[..], 5, (Section::Value, "hi".into())),
        ("MQSTR", b"\xff", 3, (Section::Data, binary(b"\xff"))),
        ("", b"hi", 3, (Section::Data, binary(b"hi"))),
        (
            FORMAT_AMQP,
            b"\x00\x53\x70\x45",
            3,
            (Section::Data, binary(b"\x00\x53\x70\x45")),
        ),
    ] {
        let descriptor = MessageDescriptor {
            format: format.to_owned(),
            message_id: MessageId::new([7; 24]),
            reply_to_queue: "REPLY".to_owned(),
            reply_to_queue_manager: "QM2".to_owned(),
            properties: properties(vec![
                (REMAINDER_PROPERTY, PropertyValue::Bytes("forged".into())),
                ("a", text("b")),
            ]),
            ..MessageDescriptor::default()
        };
        let native = Message {
            descriptor,
            header: Bytes::new(),
            body: body.into(),
        };
        let expected = vec![
            (
                Section::Header,
                Value::List(vec![NULL, Value::Ubyte(0), NULL, NULL, Value::Uint(2)]),
            ),
            (
                Section::MessageAnnotations,
                map([
                    (symbol(JMS_TYPE), Value::Byte(jms_type)),
                    (symbol(JMS_REPLY_TO), Value::Byte(0)),
                ]),
            ),
            fields(&[
                (field::MESSAGE_ID, binary(&[7; 24])),
                (field::REPLY_TO, "queue://QM2/REPLY".into()),
                (field::CREATION_TIME, time(0)),
            ]),
            (
                Section::ApplicationProperties,
                map([("a".into(), "b".into())]),
            ),
            expected,
        ];
        assert_eq!(deliver(&native, 2), normal(expected));
    }
}

#[test]
fn a_native_reply_that_copies_the_id_property_keeps_its_type() {
    let id = Value::Uuid([9; 16].into());
    let mut reply = store(&vec![fields(&[(field::MESSAGE_ID, id.clone())])]);
    let copied = reply.descriptor.properties.get("jms.Mid").unwrap().clone();
    reply.descriptor.properties = properties(vec![("jms.Cid", copied)]);
    let sections = deliver(&reply, 0);
    assert!(
        matches!(get(&sections, Section::Properties), Value::List(it) if it[field::CORRELATION_ID] == id)
    );
}

#[test]
fn a_dead_letter_loses_its_header_and_its_expiry_and_says_why() {
    let mut dead = store(&vec![
        fields(&[(field::EXPIRY_TIME, time(900))]),
        (Section::Value, "hi".into()),
    ]);
    dead.header = DeadLetterHeader::wrap(
        &mut dead.descriptor,
        &Bytes::new(),
        ReasonCode::Q_FULL,
        "Q",
        "QM2",
        "qm",
        NOW,
    );
    let in_one_piece = Message {
        header: Bytes::new(),
        body: dead.data(),
        ..dead.clone()
    };
    let expected = normal(vec![
        (Section::Header, Value::List(vec![])),
        fields(&[]),
        (
            Section::ApplicationProperties,
            map([
                ("JMS_FerryMQ_DeadLetterReason".into(), Value::Int(2053)),
                ("JMS_FerryMQ_DeadLetterExpiration".into(), Value::Long(900)),
                ("JMS_FerryMQ_DeadLetterQueue".into(), "Q".into()),
                ("JMS_FerryMQ_DeadLetterQueueManager".into(), "QM2".into()),
            ]),
        ),
        (Section::Value, "hi".into()),
    ]);
    assert_eq!(deliver(&dead, 0), expected);
    assert_eq!(deliver(&in_one_piece, 0), expected);
}

#[test]
fn a_property_that_was_edited_or_removed_stays_so() {
    let sent = map(["kept", "edited", "removed"].map(|name| (name.into(), Value::Ubyte(1))));
    let mut stored = store(&vec![(Section::ApplicationProperties, sent)]);
    let remainder = stored
        .descriptor
        .properties
        .get(REMAINDER_PROPERTY)
        .unwrap()
        .clone();
    let edited = vec![
        (REMAINDER_PROPERTY, remainder),
        ("kept", PropertyValue::Int64(1)),
        ("edited", text("x")),
    ];
    stored.descriptor.properties = properties(edited);
    let expected = map([
        ("edited".into(), "x".into()),
        ("kept".into(), Value::Ubyte(1)),
    ]);
    assert_eq!(
        *get(&deliver(&stored, 0), Section::ApplicationProperties),
        expected
    );
}

#[test]
fn what_is_no_message_or_too_long_is_refused_with_a_reason() {
    let value = |value| (Section::Value, value);
    let deep = (0..33).fold(NULL, |inner, _| Value::List(vec![inner]));
    for (payload, reason) in [
        (Bytes::from("text"), "2110"),
        (encoded(&vec![value(deep)]), "2110"),
        (encoded(&vec![value(NULL), value(NULL)]), "2110"),
        (encoded(&vec![(Section::Data, "text".into())]), "2110"),
        (
            encoded(&vec![(
                Section::Footer,
                map([(symbol("x"), binary(&vec![0; 70_000]))]),
            )]),
            "2478",
        ),
    ] {
        let error = to_native(&payload, NOW).unwrap_err();
        assert!(error.description().starts_with(reason), "{error}");
    }
}

#[test]
fn map_and_stream_bodies_are_shown_as_json() {
    let json = |sections| body_as_json(&store(&sections).body).unwrap().to_string();
    let entries = map([
        (Value::Int(1), binary(b"\x01")),
        ("a".into(), Value::List(vec![true.into(), NULL])),
    ]);
    assert_eq!(
        json(vec![(Section::Value, entries)]),
        r#"{"1":"01","a":[true,null]}"#
    );
    let stream =
        [Value::Long(-5), "six".into()].map(|it| (Section::Sequence, Value::List(vec![it])));
    assert_eq!(json(stream.into()), r#"[-5,"six"]"#);
    assert_eq!(body_as_json(b"text"), None);
}

fn id() -> BoxedStrategy<Value> {
    prop_oneof![
        "(ID:|ID:AMQP_ULONG:|ID:AMQP_STRING:)?[0-9a]{0,30}".prop_map(Value::String),
        vec(any::<u8>(), 0..300).prop_map(|it| binary(&it)),
        any::<[u8; 16]>().prop_map(|it| Value::Uuid(it.into())),
        any::<u64>().prop_map(Value::Ulong),
    ]
    .boxed()
}

fn scalar() -> BoxedStrategy<Value> {
    let typed = any::<(i8, u32, char)>().prop_flat_map(|(small, n, c)| {
        select(vec![
            NULL,
            Value::Bool(small < 0),
            Value::Byte(small),
            Value::Short(small.into()),
            Value::Int(n.cast_signed()),
            Value::Long(small.into()),
            Value::Ubyte(small.cast_unsigned()),
            Value::Uint(n),
            f32::from_bits(n).into(),
            f64::from(n).into(),
            Value::Decimal32(n.to_be_bytes().into()),
            Value::Char(c),
            time(n.into()),
            symbol("symbol"),
        ])
    });
    prop_oneof![3 => typed, 1 => id()].boxed()
}

fn value() -> BoxedStrategy<Value> {
    let nested = scalar().prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..3).prop_map(Value::List),
            (id(), inner).prop_map(|entry| map([entry]))
        ]
    });
    nested.boxed()
}

fn any_message() -> impl Strategy<Value = Sections> {
    let maybe =
        |strategy: BoxedStrategy<Value>| of(strategy).prop_map(Option::unwrap_or_default).boxed();
    let string = || {
        "(queue://|topic://)?[A-Z-]{0,8}"
            .prop_map(Value::String)
            .boxed()
    };
    let header = vec![
        Just(true.into()).boxed(),
        any::<u8>().prop_map(Value::Ubyte).boxed(),
        (1..u32::MAX).prop_map(Value::Uint).boxed(),
    ];
    let future = || (2000..i64::MAX).prop_map(time).boxed();
    let content = || Just(symbol("a/b")).boxed();
    let (user, sequence) = (
        Just(binary(b"user")).boxed(),
        any::<u32>().prop_map(Value::Uint).boxed(),
    );
    let fields = vec![
        id(),
        user,
        string(),
        string(),
        string(),
        id(),
        content(),
        content(),
        future(),
        future(),
        string(),
        sequence,
        string(),
    ];
    let list = |all: Vec<_>| {
        all.into_iter()
            .map(maybe)
            .collect::<Vec<_>>()
            .prop_map(Value::List)
    };
    let to_map = |all: BTreeMap<Value, Value>| Value::Map(all.into_iter().collect());
    let annotations =
        || btree_map("x-[a-c]".prop_map(|it| symbol(&it)), value(), 0..3).prop_map(to_map);
    let names = select(
        &[
            "a",
            "b.c",
            "a-b",
            "",
            "NOT",
            "JMSType",
            "jms.Cid",
            "mqext.amqp",
            "mqx",
            "JMSXAppID",
            "Body",
        ][..],
    );
    let application = btree_map(names.prop_map(Value::from), scalar(), 0..6).prop_map(to_map);
    let body = prop_oneof![
        value().prop_map(|it| vec![(Section::Value, it)]),
        vec(
            vec(any::<u8>(), 0..300).prop_map(|it| (Section::Data, binary(&it))),
            0..3
        ),
        vec(
            vec(value(), 0..3).prop_map(|it| (Section::Sequence, Value::List(it))),
            1..3
        ),
    ];
    let parts = (
        list(header),
        of(annotations()),
        of(list(fields)),
        of(application),
        body,
        of(annotations()),
    );
    parts.prop_map(
        |(header, annotations, mut fields, application, body, footer)| {
            // A sender's time to live and expiry time agree.
            if let (Value::List(head), Some(Value::List(all))) = (&header, &mut fields)
                && let Value::Uint(ttl) = head[header::TTL]
                && all[field::EXPIRY_TIME] != NULL
            {
                all[field::EXPIRY_TIME] =
                    time(i64::from(ttl).saturating_add_unsigned(NOW.as_millis()));
            }
            let mut all = vec![(Section::Header, header)];
            all.extend(annotations.map(|it| (Section::MessageAnnotations, it)));
            all.extend(fields.map(|it| (Section::Properties, it)));
            all.extend(application.map(|it| (Section::ApplicationProperties, it)));
            all.extend(body);
            all.extend(footer.map(|it| (Section::Footer, it)));
            all
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn every_section_and_type_comes_back(sections in any_message()) {
        let mut stored = store(&sections);
        // As a queue manager may change them.
        stored.descriptor.message_id = MessageId::new([1; 24]);
        stored.descriptor.persistence = Persistence::NonPersistent;
        stored.descriptor.reply_to_queue_manager = "QM1".to_owned();
        prop_assert_eq!(deliver(&stored, 0), normal(sections));
    }

    #[test]
    fn a_damaged_message_is_refused_or_stays_a_message(sections in any_message(), at: Index, byte: u8) {
        let mut bytes = encoded(&sections).to_vec();
        *at.get_mut(&mut bytes) = byte;
        if let Ok(put) = to_native(&bytes.into(), NOW) {
            prop_assert!(put.descriptor.format != FORMAT_AMQP || body_as_json(&put.data).is_some());
            let stored = message(put);
            let payload = to_amqp(&stored, &Delivery::new("QM1", 0, NOW));
            prop_assert_eq!(to_native(&payload.to_bytes(), NOW).unwrap().data, stored.body);
        }
    }
}
