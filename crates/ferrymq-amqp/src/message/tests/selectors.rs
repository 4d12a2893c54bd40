//! A selector sees the values that Qpid JMS reads from the delivered message.

use ferrymq_selector::{Fields, QueuedFields, Selector, Value as Seen};
use ferrymq_types::amqp::{DELIVERY_TIME, PROVIDER_PROPERTIES, fact_names, uuid_text};
use ferrymq_types::{ApplicationType, CorrelationId, MessageType};

use super::dead_letters::{fail, wrap};
use super::*;

/// `None` for a null, and for a value that selectors have no type for.
fn seen(value: &Value) -> Option<Seen<'static>> {
    let string = |text: String| Seen::String(text.into());
    Some(match Some(value) {
        Some(Value::Bool(it)) => Seen::Boolean(*it),
        Some(Value::Byte(n)) => Seen::Integer((*n).into()),
        Some(Value::Ubyte(n)) => Seen::Integer((*n).into()),
        Some(Value::Short(n)) => Seen::Integer((*n).into()),
        Some(Value::Int(n)) => Seen::Integer((*n).into()),
        Some(Value::Uint(n)) => Seen::Integer((*n).into()),
        Some(Value::Long(n)) => Seen::Integer(*n),
        Some(Value::Ulong(n)) => Seen::Integer((*n).try_into().ok()?),
        Some(Value::Timestamp(at)) => Seen::Integer(at.milliseconds()),
        Some(Value::Float(n)) => Seen::Float(n.0.into()),
        Some(Value::Double(n)) => Seen::Float(n.0),
        Some(Value::Char(c)) => string(c.to_string()),
        Some(Value::Uuid(it)) => string(uuid_text(it.clone().into_inner())),
        Some(Value::Binary(it)) => Seen::Bytes(it.to_vec().into()),
        Some(Value::String(it)) => string(it.clone()),
        Some(Value::Symbol(it)) => string(it.as_str().to_owned()),
        _ => return None,
    })
}

fn id_text(id: Option<Value>, without_prefix: &str) -> Option<String> {
    Some(match id {
        Some(Value::String(it)) if it.starts_with("ID:AMQP_") => format!("ID:AMQP_STRING:{it}"),
        Some(Value::String(it)) if it.starts_with("ID:") => it,
        Some(Value::String(it)) => format!("{without_prefix}{it}"),
        Some(Value::Binary(it)) => format!("ID:AMQP_BINARY:{}", hex::encode_upper(it)),
        Some(Value::Uuid(it)) => format!("ID:AMQP_UUID:{}", uuid_text(it.into_inner())),
        Some(Value::Ulong(n)) => format!("ID:AMQP_ULONG:{n}"),
        _ => return None,
    })
}

/// A message as the codec reads it.
struct Received(BTreeMap<Section, Value>);

impl Received {
    fn new(message: &Message, backout_count: u32, correlation_id: Option<&str>) -> Self {
        let mut delivery = Delivery::new("QM1", message.descriptor.backouts(backout_count), NOW);
        (delivery.is_jms, delivery.correlation_id) = (true, correlation_id);
        let bytes = to_amqp(message, &delivery).to_bytes();
        let parts = sections(&bytes).map(Result::unwrap);
        Self(
            parts
                .map(|it| (it.section, serde_amqp::from_slice(it.value.raw()).unwrap()))
                .collect(),
        )
    }

    fn element(&self, section: Section, position: usize) -> Option<Value> {
        let Value::List(all) = self.0.get(&section)? else {
            return None;
        };
        all.get(position).cloned().filter(|it| *it != NULL)
    }

    fn field(&self, position: usize) -> Option<Value> {
        self.element(Section::Properties, position)
    }

    fn entries(&self, section: Section) -> BTreeMap<String, Option<Value>> {
        let Some(Value::Map(all)) = self.0.get(&section) else {
            return BTreeMap::new();
        };
        let named = all.iter().filter_map(|(key, value)| match seen(key) {
            Some(Seen::String(name)) => Some((name.into_owned(), Some(value.clone()))),
            _ => None,
        });
        named.collect()
    }

    /// The header fields and properties, except for the ids.
    fn jms_fields(&self) -> BTreeMap<String, Option<Value>> {
        let number = |value: Option<Value>| match value.as_ref().and_then(seen) {
            Some(Seen::Integer(n)) => Some(n),
            _ => None,
        };
        let head = |position| self.element(Section::Header, position);
        let long = |n| Some(Value::Long(n));
        let failures = number(head(4)).unwrap_or(0);
        let timestamp = self.field(field::CREATION_TIME).or(long(0));
        let due = self
            .entries(Section::MessageAnnotations)
            .remove(DELIVERY_TIME)
            .flatten();
        let by_ttl =
            number(head(header::TTL)).map_or(0, |ttl| ttl.saturating_add_unsigned(NOW.as_millis()));
        let mode = head(header::DURABLE).map_or("NON_PERSISTENT", |_| "PERSISTENT");
        let sequence = number(self.field(field::GROUP_SEQUENCE))
            .map(|n| u32::try_from(n).unwrap().cast_signed());
        let mut all = self.entries(Section::ApplicationProperties);
        // JMS does not allow these names, and the folders are the queue manager's.
        all.retain(|name, _| !matches!(name.as_str(), "jms.Cid" | "mqext.amqp"));
        for absent in PROVIDER_PROPERTIES
            .iter()
            .map(|it| it.0)
            .chain(["a", "mqx"])
            .chain(fact_names(true))
        {
            all.entry(absent.to_owned()).or_default();
        }
        if let Some(Value::Binary(user)) = self.field(field::USER_ID) {
            all.insert(
                "JMSXUserID".to_owned(),
                Some(str::from_utf8(&user).unwrap().into()),
            );
        }
        let fields = [
            ("JMSDeliveryMode", Some(mode.into())),
            (
                "JMSPriority",
                long(number(head(header::PRIORITY)).map_or(4, |n| n.min(9))),
            ),
            ("JMSRedelivered", Some((failures > 0).into())),
            ("JMSXDeliveryCount", long(failures.saturating_add(1))),
            ("JMSDeliveryTime", due.or(timestamp.clone())),
            ("JMSTimestamp", timestamp),
            (
                "JMSExpiration",
                self.field(field::EXPIRY_TIME).or(long(by_ttl)),
            ),
            ("JMSType", self.field(field::SUBJECT)),
            ("JMSDestination", self.field(field::TO)),
            ("JMSXGroupID", self.field(field::GROUP_ID)),
            ("JMSXGroupSeq", sequence.map(Value::Int)),
            (
                "JMS_AMQP_REPLY_TO_GROUP_ID",
                self.field(field::REPLY_TO_GROUP_ID),
            ),
        ];
        all.extend(fields.map(|(name, value)| (name.to_owned(), value)));
        all
    }
}

/// One of the things that native applications and the queue manager do to a message.
fn change(d: &mut MessageDescriptor, kind: u8) {
    let mut remove = |prefix: &str| {
        let kept = d
            .properties
            .iter()
            .filter(|it| !it.name.starts_with(prefix));
        d.properties = Properties::new(kept.cloned().collect()).unwrap();
    };
    match kind {
        0 => remove(""),
        1 => remove(REMAINDER_PROPERTY),
        2 => remove("a"),
        3 => d.persistence = Persistence::NonPersistent,
        4 => d.expires_at = None,
        5 => d.expires_at = Some(Timestamp::from_millis(1500)),
        6 => d.correlation_id = CorrelationId::new(*d.message_id.as_bytes()),
        7 => {
            (d.group_id, d.message_flags) = (
                CorrelationId::new([3; 24]),
                MessageDescriptor::FLAG_LAST_MSG_IN_GROUP,
            )
        }
        8 => {
            (d.message_type, d.put_application_type, d.feedback) =
                (MessageType::REPORT, ApplicationType::QUEUE_MANAGER, 259)
        }
        9 => fail(d, None),
        10 => fail(d, Some("billing:sub")),
        _ => d.failure.get_or_insert_default().redrive(0, true),
    }
}

fn view(message: &Message, backout_count: u32) -> QueuedFields<'_> {
    QueuedFields::new(&message.descriptor, &message.header, backout_count, NOW)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    #[test]
    fn regression_a_selector_sees_what_the_consumer_sees(
        mut sent in any_message(),
        is_delayed: bool,
        has_header in proptest::bool::weighted(0.2),
        changes in vec(0..12_u8, 0..4),
        backouts in 0..2_u32,
    ) {
        if is_delayed {
            sent.retain(|it| it.0 != Section::MessageAnnotations);
            sent.insert(1, (Section::MessageAnnotations, map([(symbol(DELIVERY_TIME), Value::Long(900))])));
        }
        let mut stored = store(&sent);
        let d = &mut stored.descriptor;
        (d.user_identifier, d.put_application_name, d.put_time) = ("ann".into(), "app".into(), NOW);
        // The queue manager gives every message an id.
        if d.message_id.is_none() {
            d.message_id = MessageId::new([1; 24]);
        }
        changes.into_iter().for_each(|kind| change(d, kind));
        if has_header {
            wrap(&mut stored);
        }
        let (received, fields) = (Received::new(&stored, backouts, None), view(&stored, backouts));
        for (name, value) in received.jms_fields() {
            // As text, so that NaN equals itself.
            let expected = format!("{:?}", value.as_ref().and_then(seen));
            prop_assert_eq!(format!("{:?}", fields.get(&name)), expected, "{}", name);
        }
        for (name, position, prefix) in [
            ("JMSMessageID", field::MESSAGE_ID, "ID:AMQP_NO_PREFIX:"),
            ("JMSCorrelationID", field::CORRELATION_ID, ""),
        ] {
            let text = match id_text(received.field(position), prefix) {
                Some(id) => format!("{name} = '{id}' AND {name} IN ('x', '{id}') AND {name} <> 'x'"),
                None => format!("{name} IS NULL"),
            };
            prop_assert!(Selector::parse(&text).unwrap().matches(&fields), "{}", text);
        }
    }

    #[test]
    fn regression_a_requester_selects_a_native_reply_and_sees_its_own_id(id in id()) {
        let mut reply = store(&vec![fields(&[(field::MESSAGE_ID, id.clone())])]);
        prop_assume!(!reply.descriptor.message_id.is_none());
        reply.descriptor.properties = Properties::NONE;
        reply.descriptor.correlation_id = CorrelationId::new(*reply.descriptor.message_id.as_bytes());
        let shown = id_text(Some(id.clone()), "ID:AMQP_NO_PREFIX:").unwrap();
        let selector = Selector::parse(&format!("JMSCorrelationID = '{shown}'")).unwrap();
        prop_assert!(selector.matches(&view(&reply, 0)));
        let received = Received::new(&reply, 0, selector.correlation_ids().pop());
        prop_assert_eq!(received.field(field::CORRELATION_ID), Some(id));
    }
}
