//! The properties of other brokers.

use super::*;

/// A `BytesMessage` with these properties.
fn send<const N: usize>(all: [(&str, Value); N]) -> Result<Put, crate::Error> {
    let sent = vec![
        (
            Section::MessageAnnotations,
            map([(symbol(JMS_TYPE), Value::Byte(3))]),
        ),
        fields(&[(field::REPLY_TO, "REPLIES".into())]),
        (
            Section::ApplicationProperties,
            map(all.map(|(name, value)| (name.into(), value))),
        ),
        (Section::Data, binary(b"raw")),
    ];
    to_native(&encoded(&sent), NOW)
}

#[test]
fn regression_the_delay_properties_of_activemq_delay_a_message_once() {
    for property in [
        ("AMQ_SCHEDULED_DELAY", Value::Long(500)),
        ("AMQ_SCHEDULED_DELAY", "500".into()),
        ("_AMQ_SCHED_DELIVERY", Value::Long(1500)),
    ] {
        let put = send([property, ("AMQ_SCHEDULED_REPEAT", Value::Int(0))]).unwrap();
        let due = Timestamp::from_millis(1500);
        assert_eq!(put.deliver_at, Some(due));
        let forwarded = to_native(&encoded(&deliver(&message(put), 0)), due).unwrap();
        assert!(forwarded.deliver_at <= Some(due));
    }
}

#[test]
fn a_property_without_effect_is_refused_or_gives_a_warning() {
    for (name, value, reason) in [
        ("AMQ_SCHEDULED_REPEAT", Value::Int(-1), "2298"),
        ("AMQ_SCHEDULED_CRON", "0 * * * *".into(), "2298"),
        ("AMQ_SCHEDULED_DELAY", "soon".into(), "2473"),
        ("JMS_IBM_Format", "too long a name".into(), "2473"),
        ("JMS_IBM_Character_Set", "unknown".into(), "2473"),
    ] {
        let error = send([(name, value)]).unwrap_err();
        let text = error.description();
        assert!(text.starts_with(reason) && text.contains(name), "{text}");
    }
    for name in [
        "_AMQ_DUPL_ID",
        "_AMQ_LVQ_NAME",
        "_AMQ_GROUP_ID",
        "JMS_IBM_Retain",
        "JMS_IBM_Last_Msg_In_Group",
        "JMS_IBM_MQMD_",
    ] {
        let warnings = send([(name, Value::Int(1))]).unwrap().warnings;
        assert!(
            matches!(warnings[..], [text] if text.contains(name)),
            "{name}"
        );
    }
}

#[test]
fn the_properties_of_ibm_mq_set_the_descriptor_and_leave_the_body_type() {
    for (name, character_set) in [("IBM037", 37), ("UTF-8", 1208)] {
        let put = send([
            ("JMS_IBM_Format", "MQSTR   ".into()),
            ("JMS_IBM_Character_Set", name.into()),
            ("JMS_IBM_Encoding", Value::Int(273)),
            ("JMS_IBM_MsgType", Value::Int(2)),
            ("JMS_IBM_Feedback", Value::Int(65536)),
            ("JMS_IBM_Report_COA", Value::Int(0x100)),
            ("JMS_IBM_Report_COD", Value::Int(0x800)),
        ]);
        let stored = message(put.unwrap());
        let d = &stored.descriptor;
        assert_eq!(
            (&*d.format, d.coded_character_set_id, d.encoding),
            ("MQSTR", character_set, 273)
        );
        assert_eq!(
            (d.message_type.get(), d.feedback, d.report.bits()),
            (2, 65536, 0x900)
        );
        assert_eq!(*get(&deliver(&stored, 0), Section::Data), binary(b"raw"));
    }
}

#[test]
fn an_id_in_the_notation_of_ibm_mq_is_its_bytes() {
    let id = format!("ID:{}", "ab".repeat(24));
    let stored = store(&vec![fields(&[(field::CORRELATION_ID, id.into())])]);
    assert_eq!(*stored.descriptor.correlation_id.as_bytes(), [0xab; 24]);
}
