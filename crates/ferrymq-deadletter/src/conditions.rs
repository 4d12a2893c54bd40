//! Which dead messages a rule is for.

use ferrymq_types::{Glob, MessageDescriptor, QueueName};

use crate::cause_hash;

/// What rules ask of a dead message.
#[derive(Debug, Clone, Copy)]
pub struct Subject<'a> {
    /// What was to be done with it: see [`Subject::operation_of`].
    pub operation: &'a str,
    /// The queue where it failed, or for which it was.
    pub origin_queue: &'a str,
    /// The queue manager of that queue.
    pub origin_queue_manager: &'a str,
    /// Why it is dead.
    pub reason: u32,
    /// What happened, in words.
    pub cause: &'a str,
    /// The format of its data, as its putter described it.
    pub format: &'a str,
    /// Its descriptor.
    pub descriptor: &'a MessageDescriptor,
}

impl Subject<'_> {
    /// The message property that names the operation.
    pub const OPERATION_PROPERTY: &'static str = "operation";

    /// The operation of a message: its property of this name, else queue and format with a colon between, as `ORDERS:MQSTR`.
    #[must_use]
    pub fn operation_of(property: Option<&str>, origin_queue: &str, format: &str) -> String {
        property.map_or_else(|| format!("{origin_queue}:{format}"), str::to_owned)
    }
}

/// Which dead messages are meant: those that fit all that is given. Texts are patterns: `*` stands for any characters, `?` for one.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Conditions {
    /// `OPERATION`.
    pub operation: Option<String>,
    /// `ORIGQ`, `DESTQ`.
    pub origin_queue: Option<String>,
    /// `ORIGQM`, `DESTQM`.
    pub origin_queue_manager: Option<String>,
    /// `REASON`.
    pub reason: Option<u32>,
    /// `CAUSE`: a pattern of the text, or the 16 hexadecimal digits that causes which are alike have in common.
    pub cause: Option<String>,
    /// `APPLIDAT`.
    pub application_identity_data: Option<String>,
    /// `APPLNAME`.
    pub application_name: Option<String>,
    /// `APPLTYPE`.
    pub application_type: Option<u32>,
    /// `FEEDBACK`.
    pub feedback: Option<u32>,
    /// `FORMAT`.
    pub format: Option<String>,
    /// `MSGTYPE`.
    pub message_type: Option<u32>,
    /// `PERSIST`: `MQPER_*`.
    pub persistence: Option<u32>,
    /// `REPLYQ`.
    pub reply_queue: Option<String>,
    /// `REPLYQM`.
    pub reply_queue_manager: Option<String>,
    /// `USERID`.
    pub user: Option<String>,
}

impl Conditions {
    /// Whether a message is meant.
    #[must_use]
    pub fn fit(&self, subject: &Subject<'_>) -> bool {
        let d = subject.descriptor;
        let texts = [
            (&self.origin_queue_manager, subject.origin_queue_manager),
            (
                &self.application_identity_data,
                &d.application_identity_data,
            ),
            (&self.application_name, &d.put_application_name),
            (&self.format, subject.format),
            (&self.reply_queue_manager, &d.reply_to_queue_manager),
            (&self.user, &d.user_identifier),
        ];
        let queues = [
            (&self.operation, subject.origin_queue, subject.operation),
            (
                &self.origin_queue,
                subject.origin_queue,
                subject.origin_queue,
            ),
            (&self.reply_queue, &d.reply_to_queue, &d.reply_to_queue),
        ];
        let persistence = match d.persistence {
            ferrymq_types::Persistence::NonPersistent => 0,
            ferrymq_types::Persistence::Persistent => 1,
        };
        let numbers = [
            (self.reason, subject.reason),
            (self.feedback, d.feedback),
            (self.message_type, d.message_type.get()),
            (self.persistence, persistence),
        ];
        let application_type = u32::try_from(d.put_application_type.get()).ok();
        numbers.iter().all(|(a, b)| a.is_none_or(|a| a == *b))
            && self
                .application_type
                .is_none_or(|wanted| application_type == Some(wanted))
            && queues.iter().all(|(pattern, queue, text)| {
                pattern.as_ref().is_none_or(|p| fits_queue(p, queue, text))
            })
            && texts
                .iter()
                .all(|(pattern, text)| pattern.as_ref().is_none_or(|p| fits(p, text)))
            && self
                .cause
                .as_ref()
                .is_none_or(|cause| fits_cause(cause, subject.cause))
    }
}

/// As [`fits`], for a text that may start with the name of `queue`. The pattern may be written for either form of that name.
fn fits_queue(pattern: &str, queue: &str, text: &str) -> bool {
    let fits_adapted = || {
        let rest = text.strip_prefix(queue)?;
        let name = QueueName::new(queue)
            .ok()
            .filter(QueueName::has_two_forms)?;
        Some(fits(pattern, &[name.mq_name(), rest].concat()))
    };
    fits(pattern, text) || QueueName::are_same(pattern, text) || fits_adapted() == Some(true)
}

/// Whether a cause satisfies `CAUSE`: a pattern, or the hash or the label of a group.
#[must_use]
pub fn fits_cause(wanted: &str, cause: &str) -> bool {
    let hash = (wanted.len() == 16)
        .then(|| u64::from_str_radix(wanted, 16).ok())
        .flatten();
    // The label of a group stands for all its causes.
    let is_label = wanted.contains("<number>");
    let hash = hash.or_else(|| is_label.then(|| cause_hash(&wanted.replace("<number>", "0"))));
    fits(wanted, cause)
        || hash.is_some_and(|hash| hash == cause_hash(cause))
        || (is_label && fits(wanted, &crate::cause_label(cause)))
}

/// Whether a text fits a pattern in which `*` stands for any characters and `?` for one. Takes at most their lengths multiplied.
#[must_use]
pub fn fits(pattern: &str, text: &str) -> bool {
    Glob::AsteriskAndQuestionMark.matches(pattern, text)
}

#[cfg(test)]
mod tests {
    use ferrymq_types::Persistence;

    use super::*;

    #[test]
    fn asterisks_stand_for_any_characters_and_question_marks_for_one() {
        for (pattern, text, expected) in [
            ("*", "", true),
            ("", "", true),
            ("", "a", false),
            ("a?c", "abc", true),
            ("a?c", "ac", false),
            ("?*", "", false),
            ("?*", "x", true),
            ("*timeout*", "read: timeout after 5 s", true),
            ("*ab", "aab", true),
            ("*ab*b", "aabxab", true),
            ("*ab*c", "aabxab", false),
            ("ORDERS.*", "ORDERS.EU", true),
            ("ORDERS.*", "ORDER.EU", false),
            ("ü?", "üß", true),
            ("a**", "a", true),
        ] {
            assert_eq!(fits(pattern, text), expected, "{pattern} {text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn a_text_fits_itself_with_any_part_as_asterisk(text in "[a-c]{0,12}", from in 0_usize..12, to in 0_usize..12) {
            let (from, to) = (from.min(text.len()), to.min(text.len()));
            let (from, to) = (from.min(to), from.max(to));
            let pattern = format!("{}*{}", &text[..from], &text[to..]);
            proptest::prop_assert!(fits(&pattern, &text), "{} {}", pattern, text);
        }
    }

    #[test]
    fn a_message_has_to_fit_all_that_is_given() {
        let descriptor = MessageDescriptor {
            persistence: Persistence::Persistent,
            user_identifier: "billing".to_owned(),
            ..MessageDescriptor::default()
        };
        let subject = Subject {
            operation: "ORDERS:MQSTR",
            origin_queue: "ORDERS",
            origin_queue_manager: "QM1",
            reason: 2362,
            cause: "order 17 is locked",
            format: "MQSTR",
            descriptor: &descriptor,
        };
        let text = |t: &str| Some(t.to_owned());
        let hash = format!("{:016x}", cause_hash("order 99 is locked"));
        let all = Conditions {
            operation: text("ORDERS:*"),
            reason: Some(2362),
            cause: Some(hash),
            persistence: Some(1),
            user: text("bill*"),
            ..Conditions::default()
        };
        assert!(Conditions::default().fit(&subject));
        assert!(all.fit(&subject));
        for other in [
            Conditions {
                reason: Some(2053),
                ..all.clone()
            },
            Conditions {
                persistence: Some(0),
                ..all.clone()
            },
            Conditions {
                cause: text("*missing*"),
                ..all.clone()
            },
            Conditions {
                // `REPLYQ(?*)` is one that is there.
                reply_queue: text("?*"),
                ..all.clone()
            },
        ] {
            assert!(!other.fit(&subject), "{other:?}");
        }
    }
}
