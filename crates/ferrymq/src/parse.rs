//! Values that are typed: durations, names, ids, counts, times.

use core::fmt;
use core::str::FromStr;
use std::time::Duration;

use ferrymq_operations::{InvalidValue, origin_selector, parse_id};
use ferrymq_runtime::config::{ByteSize, Interval};
use ferrymq_types::{MessageId, NameError, QueueManagerName, QueueName, ReasonCode, Timestamp};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// Highest expiry, in tenths of a second.
///
/// Source: IBM MQ, "Expiry (MQLONG)".
const EXPIRY_TENTHS_MAX: u128 = 999_999_999;

/// The header of a benchmark message: run (4), producer (4), its number (8), time (8), checksum (8).
pub(crate) const BODY_LENGTH_MIN: usize = 32;

/// Characters of a format name.
const FORMAT_LENGTH_MAX: usize = 8;

/// A duration with its unit: `500ms`, `10s`, `5m`, `2h`, `30d`; `0` needs none.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    if text == "0" {
        return Ok(Duration::ZERO);
    }
    let wrong = || format!("`{text}` is not a valid duration; examples: 500ms, 10s, 5m, 2h, 30d");
    let interval = Interval::parse(text).filter(|_| !text.contains(char::is_whitespace));
    Ok(interval.ok_or_else(wrong)?.0)
}

/// A number of bytes: `1024`, `64KiB`, `1MiB`, `2GiB`.
pub(crate) fn byte_count(text: &str) -> Result<usize, String> {
    let wrong = || format!("`{text}` is not a valid size; examples: 1024, 64KiB, 1MiB, 2GiB");
    let size = ByteSize::parse(text).ok_or_else(wrong)?;
    usize::try_from(size.0).map_err(|_| wrong())
}

/// The length of a message that says who sent it and when.
pub(crate) fn message_length(text: &str) -> Result<usize, String> {
    let length = byte_count(text)?;
    let longest = ferrymq_types::MESSAGE_LENGTH_MAX as usize;
    if (BODY_LENGTH_MIN..=longest).contains(&length) {
        Ok(length)
    } else {
        Err(format!(
            "the message size must be {BODY_LENGTH_MIN} to {longest} bytes"
        ))
    }
}

/// An expiry: a duration, as tenths of a second.
pub(crate) fn expiry(text: &str) -> Result<u32, String> {
    let tenths = duration(text)?.as_millis().div_ceil(100);
    match u32::try_from(tenths) {
        Ok(tenths) if tenths > 0 && u128::from(tenths) <= EXPIRY_TENTHS_MAX => Ok(tenths),
        Ok(_) | Err(_) => Err("expiry must be more than 0 and at most 99999999s".to_owned()),
    }
}

/// A name of IBM MQ's: its own type knows the rules.
pub(crate) fn name<T: FromStr<Err: fmt::Display>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|error: T::Err| error.to_string())
}

/// A queue name, or the default name of the dead-letter, expiry or poison queue of an AMQP address such as `pay slips`.
pub(crate) fn queue(text: &str) -> Result<QueueName, String> {
    let error = match QueueName::new(text) {
        Err(error @ NameError::Character { .. }) if !text.contains('*') => error,
        other => return other.map_err(|error| error.to_string()),
    };
    if let Some(source) = text.strip_suffix(";POISON") {
        return Ok(QueueName::from_address(source).poison_queue());
    }
    match text.split_once('.') {
        Some((prefix @ ("DLQ" | "EXP"), source)) => {
            name(&format!("{prefix}.{}", QueueName::from_address(source)))
        }
        Some(_) | None => Err(format!(
            "{error}; the queue of this AMQP address is {}, and `ferrymq dlq list` shows the names of dead-letter queues",
            QueueName::from_address(text)
        )),
    }
}

/// Where dead letters failed.
#[derive(Debug, Clone)]
pub(crate) enum Origin {
    Queue(QueueName),
    /// For a queue with its queue manager, a topic, or a subscription.
    Selector(String),
}

/// A queue name, or an origin as `dlq groups` prints it.
pub(crate) fn origin(text: &str) -> Result<Origin, String> {
    match origin_selector(text) {
        Some(selector) => Ok(Origin::Selector(selector)),
        None => queue(text).map(Origin::Queue),
    }
}

/// A message id in hexadecimal digits, or a `JMSMessageID`.
pub(crate) fn message_id(text: &str) -> Result<MessageId, InvalidValue> {
    Ok(MessageId::from_slice(&parse_id(text)?).unwrap_or_default())
}

/// A selector. An empty one would mean any message.
pub(crate) fn selector(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        Err("the selector is empty; omit --where to match any message".to_owned())
    } else {
        Ok(text.to_owned())
    }
}

/// A reason code by its number or its name.
pub(crate) fn reason(text: &str) -> Result<ReasonCode, String> {
    let by_number = text.parse().ok().map(ReasonCode::new);
    by_number
        .or_else(|| ReasonCode::from_name(&text.to_ascii_uppercase()))
        .ok_or_else(|| format!("'{text}' is not a reason code; examples: 2362, MQRC_Q_FULL"))
}

/// A hash of causes: up to 16 hexadecimal digits.
pub(crate) fn cause_hash(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16)
        .ok()
        .filter(|_| !text.starts_with('+'))
}

/// Shorter hexadecimal words, such as `503` or `bad`, are texts and not cause hashes.
const HASH_DIGITS_MIN: usize = 12;

/// The hash in a `--cause` value, unless the value could be a cause text.
pub(crate) fn unambiguous_cause_hash(text: &str) -> Option<u64> {
    cause_hash(text).filter(|hash| *hash == 0 || text.len() >= HASH_DIGITS_MIN)
}

/// The name of a format.
pub(crate) fn format_name(text: &str) -> Result<String, String> {
    if text.len() > FORMAT_LENGTH_MAX || !text.bytes().all(|b| b.is_ascii_graphic() || b == b' ') {
        return Err(format!(
            "a format has at most {FORMAT_LENGTH_MAX} printable characters"
        ));
    }
    Ok(text.trim_end().to_owned())
}

/// A queue, here or at another queue manager: `QUEUE[@QMGR]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct QueueAt {
    pub(crate) queue: QueueName,
    pub(crate) queue_manager: Option<QueueManagerName>,
}

impl QueueAt {
    /// The queue and its queue manager, which is empty if it is not named.
    pub(crate) fn names(&self) -> (String, String) {
        let queue_manager = self.queue_manager.as_ref().map(ToString::to_string);
        (self.queue.to_string(), queue_manager.unwrap_or_default())
    }

    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let (queue, queue_manager) = match text.split_once('@') {
            Some((queue, queue_manager)) => (queue, Some(name(queue_manager)?)),
            None => (text, None),
        };
        Ok(Self {
            queue: self::queue(queue)?,
            queue_manager,
        })
    }
}

impl fmt::Display for QueueAt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.queue_manager {
            Some(queue_manager) => write!(f, "{}@{queue_manager}", self.queue),
            None => write!(f, "{}", self.queue),
        }
    }
}

/// How many messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Count {
    /// Exactly so many.
    Exactly(u64),
    /// As many as there are.
    All,
}

impl Count {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match text {
            "all" => Ok(Self::All),
            number => match number.parse() {
                Ok(number) if number > 0 => Ok(Self::Exactly(number)),
                Ok(_) | Err(_) => Err(format!("`{text}` is neither a number above 0 nor `all`")),
            },
        }
    }

    /// Whether `done` messages are enough.
    pub(crate) fn is_reached_by(self, done: u64) -> bool {
        match self {
            Self::Exactly(count) => done >= count,
            Self::All => false,
        }
    }
}

/// What is said of a time before the first one.
const TOO_EARLY: &str = "is before 1970; use a later time";

/// The beginning of a period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Since {
    /// From this time on.
    At(Timestamp),
    /// So long before now.
    Ago(Duration),
}

impl Since {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if let Ok(ago) = duration(text) {
            return Ok(Self::Ago(ago));
        }
        let at = OffsetDateTime::parse(text, &Rfc3339).map_err(|_| {
            format!(
                "`{text}` is neither a time such as 2026-12-01T00:00:00Z nor a duration such as 10m"
            )
        })?;
        let ms = u64::try_from(at.unix_timestamp_nanos() / 1_000_000);
        let ms = ms.map_err(|_| format!("`{text}` {TOO_EARLY}"))?;
        Ok(Self::At(Timestamp::from_millis(ms)))
    }

    /// The time that is meant, seen from `now`. One that cannot be is none: as the beginning of all time it would choose other messages.
    pub(crate) fn at(self, now: Timestamp) -> Result<Timestamp, String> {
        match self {
            Self::At(at) => Ok(at),
            Self::Ago(ago) => u64::try_from(ago.as_millis())
                .ok()
                .and_then(|ago| now.as_millis().checked_sub(ago))
                .map(Timestamp::from_millis)
                .ok_or_else(|| format!("{} days ago {TOO_EARLY}", ago.as_secs() / 86_400)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_units() {
        let check = |text, ms| assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
        check("0", 0);
        check("0s", 0);
        check("500ms", 500);
        check("10s", 10_000);
        check("5m", 300_000);
        check("2h", 7_200_000);
        check("30d", 2_592_000_000);
        for bad in [
            "",
            "10",
            "s",
            "-1s",
            "1.5s",
            "10 s",
            "1w",
            "99999999999999999999s",
            "18446744073709551615d",
        ] {
            assert!(duration(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn expiry_is_in_tenths_and_never_none() {
        assert_eq!(expiry("10m"), Ok(6000));
        assert_eq!(expiry("1ms"), Ok(1));
        for bad in ["0", "0s", "2000d"] {
            assert!(expiry(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_queue_may_be_at_another_queue_manager() {
        let here = QueueAt::parse("A.B").unwrap();
        assert_eq!(
            (here.queue.as_str(), here.queue_manager.as_ref()),
            ("A.B", None)
        );
        let there = QueueAt::parse("A@QM2").unwrap();
        assert_eq!(
            there.queue_manager.as_ref().map(|q| q.as_str()),
            Some("QM2")
        );
        assert_eq!(there.to_string(), "A@QM2");
        for bad in ["", "@QM2", "A@", "A B", "A@B@C"] {
            assert!(QueueAt::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn regression_the_failure_queues_of_an_address_may_have_spaces() {
        let source = QueueName::from_address("pay slips");
        for form in ["DLQ.#", "EXP.#", "#;POISON"] {
            let found = queue(&form.replace('#', "pay slips")).unwrap();
            assert_eq!(found.as_str(), form.replace('#', source.as_str()));
        }
        let error = queue("pay slips").unwrap_err();
        assert!(error.contains("- :") && error.contains(source.as_str()));
        assert!(queue("DLQ.*").is_err());
    }

    #[test]
    fn an_empty_selector_is_no_filter() {
        assert!(selector(" ").is_err() && selector("a = 1").is_ok());
    }

    #[test]
    fn counts_are_numbers_above_zero_or_all() {
        assert_eq!(Count::parse("all"), Ok(Count::All));
        assert_eq!(Count::parse("3"), Ok(Count::Exactly(3)));
        for bad in ["0", "-1", "", "ALL", "x"] {
            assert!(Count::parse(bad).is_err(), "{bad}");
        }
        assert!(Count::Exactly(2).is_reached_by(2) && !Count::Exactly(2).is_reached_by(1));
        assert!(!Count::All.is_reached_by(u64::MAX));
    }

    #[test]
    fn a_period_begins_at_a_time_or_some_time_ago() {
        let now = Timestamp::from_millis(1_000_000);
        assert_eq!(
            Since::parse("10m").unwrap().at(now),
            Ok(Timestamp::from_millis(400_000))
        );
        let at = Since::parse("2000-02-29T01:00:00+01:00").unwrap();
        assert_eq!(at.at(now), Ok(Timestamp::from_millis(951_782_400_000)));
        assert!(Since::parse("yesterday").is_err());
        // A time that cannot be is not the beginning of all time.
        assert!(Since::parse("30000d").unwrap().at(now).is_err());
        assert!(Since::parse("1969-12-31T23:59:59Z").is_err());
    }

    #[test]
    fn a_format_has_eight_characters() {
        assert_eq!(format_name("MQSTR   "), Ok("MQSTR".to_owned()));
        assert!(format_name("ninechars").is_err() && format_name("\u{e9}").is_err());
    }
}
