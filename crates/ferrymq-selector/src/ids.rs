//! Message and correlation ids as JMS applications write them.

/// How Qpid JMS shows a binary id, such as the `MsgId` of a native message. IBM MQ has only `ID:` before the digits.
const BINARY: &str = "ID:AMQP_BINARY:";

pub(crate) fn is_id(name: &str) -> bool {
    matches!(name, "JMSMessageID" | "JMSCorrelationID")
}

/// Whether two ids are equal, or are the two notations of one binary id.
pub(crate) fn same_id(a: &str, b: &str) -> bool {
    let is_notation_of = |qpid: &str, ibm: &str| {
        let digits = qpid.strip_prefix(BINARY).zip(ibm.strip_prefix("ID:"));
        digits.is_some_and(|(a, b)| a.eq_ignore_ascii_case(b))
    };
    a == b || is_notation_of(a, b) || is_notation_of(b, a)
}
