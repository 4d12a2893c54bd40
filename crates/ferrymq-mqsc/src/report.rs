//! Answers and reports in the shape of `runmqsc`.

use ferrymq_objects::{Applied, AttributeValue, CommandError, ObjectClass, OperatorMessage};
use ferrymq_types::{ReasonCode, mqrccf};

use crate::error::SyntaxError;
use crate::found::{DisplayedObject, clean};
use crate::script::ScriptError;
use crate::secrets::{SecretMask, Secrets};
use crate::statement::{AuthorityQuery, Display, DisplayNoun, RightsQuery};

/// The answer to one command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// What is printed.
    pub lines: Vec<String>,
    /// `MQRC` or `MQRCCF`; [`ReasonCode::NONE`] if the command was done.
    pub reason: ReasonCode,
    /// Whether the command could not be read.
    pub syntax_error: bool,
    /// What DISPLAY found.
    pub objects: Vec<DisplayedObject>,
    /// The index of the log up to which whoever reads it has seen the definitions that it is about. 0: not known.
    pub seen: u64,
}

impl Answer {
    /// A command that was done, or not, with a line.
    #[must_use]
    pub fn message(message: &OperatorMessage, reason: ReasonCode) -> Self {
        Self {
            lines: vec![clean(&message.to_string())],
            reason,
            syntax_error: false,
            objects: Vec::new(),
            seen: 0,
        }
    }

    /// A command that was done, with this line.
    #[must_use]
    pub fn done(id: &'static str, text: &str) -> Self {
        Self::with_reason(id, text.to_owned(), ReasonCode::NONE)
    }

    /// A command that failed, with this line.
    #[must_use]
    pub fn with_reason(id: &'static str, text: impl Into<String>, reason: ReasonCode) -> Self {
        Self::message(&OperatorMessage::new(id, text), reason)
    }

    /// A definition changed.
    #[must_use]
    pub fn applied(applied: &Applied) -> Self {
        let (id, text) = match applied {
            Applied::QueueManagerCreated { .. } => ("AMQ8003I", "FerryMQ queue manager created."),
            Applied::QueueManagerAltered => ("AMQ8005I", "FerryMQ queue manager changed."),
            Applied::ChannelRulesSet { .. } => {
                ("AMQ8877I", "FerryMQ channel authentication record set.")
            }
            Applied::AuthoritiesChanged { deleted: false, .. } => {
                ("AMQ8862I", "FerryMQ authority record set.")
            }
            Applied::AuthoritiesChanged { deleted: true, .. } => {
                ("AMQ8863I", "FerryMQ authority record deleted.")
            }
            Applied::Created { kind, .. } | Applied::Replaced { kind, .. } => match kind.class() {
                ObjectClass::Queue => ("AMQ8006I", "FerryMQ queue created."),
                ObjectClass::Channel => ("AMQ8014I", "FerryMQ channel created."),
                ObjectClass::Process => ("AMQ8010I", "FerryMQ process created."),
                ObjectClass::Redelivery => ("FMQ8007I", "FerryMQ redelivery policy created."),
                ObjectClass::DeadLetterRule => ("FMQ8010I", "FerryMQ dead-letter rule created."),
                ObjectClass::Kept(kind) => kind.messages().created,
            },
            Applied::Altered { kind, .. } => match kind.class() {
                ObjectClass::Queue => ("AMQ8008I", "FerryMQ queue changed."),
                ObjectClass::Channel => ("AMQ8016I", "FerryMQ channel changed."),
                ObjectClass::Process => ("AMQ8012I", "FerryMQ process changed."),
                ObjectClass::Redelivery => ("FMQ8008I", "FerryMQ redelivery policy changed."),
                ObjectClass::DeadLetterRule => ("FMQ8011I", "FerryMQ dead-letter rule changed."),
                ObjectClass::Kept(kind) => kind.messages().changed,
            },
            Applied::Deleted { kind, .. } => return Self::deleted(kind.class()),
        };
        Self::done(id, text)
    }

    /// A change of the definitions was refused.
    #[must_use]
    pub fn refused(error: &CommandError) -> Self {
        let mut answer = Self::message(&error.message(), error.reason());
        if let CommandError::Changed { last, .. } = error {
            // It says who made that change, and when.
            answer.seen = last.index;
        }
        answer
    }

    /// `DELETE`, or `DELETE ... IGNSTATE(YES)` of what is not there.
    #[must_use]
    pub fn deleted(class: ObjectClass) -> Self {
        match class {
            ObjectClass::Queue => Self::done("AMQ8007I", "FerryMQ queue deleted."),
            ObjectClass::Channel => Self::done("AMQ8015I", "FerryMQ channel deleted."),
            ObjectClass::Process => Self::done("AMQ8011I", "FerryMQ process deleted."),
            ObjectClass::Redelivery => Self::done("FMQ8009I", "FerryMQ redelivery policy deleted."),
            ObjectClass::DeadLetterRule => {
                Self::done("FMQ8012I", "FerryMQ dead-letter rule deleted.")
            }
            ObjectClass::Kept(kind) => {
                let (id, text) = kind.messages().deleted;
                Self::done(id, text)
            }
        }
    }

    /// `START CHANNEL`.
    #[must_use]
    pub fn channel_start_accepted() -> Self {
        Self::done("AMQ8018I", "Start FerryMQ channel accepted.")
    }

    /// `STOP CHANNEL`.
    #[must_use]
    pub fn channel_stop_accepted() -> Self {
        Self::done("AMQ8019I", "Stop FerryMQ channel accepted.")
    }

    /// `RESET CHANNEL`.
    #[must_use]
    pub fn channel_reset() -> Self {
        Self::done("AMQ8023I", "FerryMQ channel reset.")
    }

    /// `RESOLVE CHANNEL`.
    #[must_use]
    pub fn channel_resolved() -> Self {
        Self::done("AMQ8025I", "FerryMQ channel resolved.")
    }

    /// `PING CHANNEL`.
    #[must_use]
    pub fn channel_pinged() -> Self {
        Self::done("AMQ8020I", "Ping FerryMQ channel complete.")
    }

    /// `CLEAR QLOCAL`.
    #[must_use]
    pub fn queue_cleared() -> Self {
        Self::done("AMQ8022I", "FerryMQ queue cleared.")
    }

    /// `CLEAR TOPICSTR`. The number is our own.
    #[must_use]
    pub fn topic_cleared() -> Self {
        Self::done("FMQ8038I", "Retained publication cleared.")
    }

    /// `STOP CONN`.
    #[must_use]
    pub fn connection_stopped() -> Self {
        Self::done("AMQ8457I", "FerryMQ connection stopped.")
    }

    /// `STOP CONN` of a connection that does not exist.
    #[must_use]
    pub fn connection_not_found(id: u64) -> Self {
        let text =
            format!("Connection {id:016X} not found. DISPLAY CONN(*) lists the connections.");
        Self::with_reason("AMQ8461E", text, ReasonCode::UNKNOWN_OBJECT_NAME)
    }

    /// `REFRESH SECURITY`.
    #[must_use]
    pub fn security_refreshed() -> Self {
        Self::done("AMQ8560I", "FerryMQ security cache refreshed.")
    }

    /// `SUSPEND QMGR`, `RESUME QMGR`.
    #[must_use]
    pub fn suspension_accepted(suspend: bool) -> Self {
        if suspend {
            Self::done("AMQ8557I", "SUSPEND QUEUE MANAGER accepted.")
        } else {
            Self::done("AMQ8556I", "RESUME QUEUE MANAGER accepted.")
        }
    }

    /// `REFRESH CLUSTER`.
    #[must_use]
    pub fn cluster_refreshed() -> Self {
        let text = "REFRESH CLUSTER accepted. There was nothing to refresh: every node has all definitions.";
        Self::done("AMQ8558I", text)
    }

    /// `RESET CLUSTER`.
    #[must_use]
    pub fn cluster_reset() -> Self {
        Self::done("AMQ8559I", "RESET CLUSTER accepted.")
    }

    /// The record that would decide of a partner, and what would become of it.
    #[must_use]
    pub fn channel_checked(message: &OperatorMessage, rule: Option<DisplayedObject>) -> Self {
        let mut answer = Self::found(rule.into_iter().collect());
        answer.lines.push(clean(&message.to_string()));
        answer
    }

    /// `MOVE QLOCAL`: how many messages went, how many somebody has in hand, and how many the other queue does not take, with the first reason.
    #[must_use]
    pub fn queue_moved(moved: u64, held: u64, refused: Option<(u64, ReasonCode)>) -> Self {
        let subject = |count| {
            if count == 1 {
                "message was"
            } else {
                "messages were"
            }
        };
        let mut text = format!("{moved} {} moved.", subject(moved));
        if held > 0 {
            text.push_str(&format!(" {held} locked {} not moved.", subject(held)));
        }
        let Some((count, reason)) = refused else {
            let remark = (held > 0).then(|| OperatorMessage { id: "FMQ8318W", text: "Locked messages return to the queue after a backout. Repeat the command with TYPE(ADD) then.".to_owned() });
            return Self::done("FMQ8052I", &text).with_remarks(remark.as_slice());
        };
        text.push_str(&format!(
            " {count} could not be moved; the first failed with {reason}."
        ));
        Self::with_reason("FMQ8053E", text, reason)
    }

    /// `PING QMGR`.
    #[must_use]
    pub fn queue_manager_pinged() -> Self {
        Self::done("AMQ8415I", "Ping FerryMQ Queue Manager command complete.")
    }

    /// Something failed for a reason that the definitions do not know. `object` is what the command was about.
    #[must_use]
    pub fn failed(reason: ReasonCode, object: &str) -> Self {
        let (id, text) = match reason {
            ReasonCode::NOT_AUTHORIZED => ("AMQ8135E", "Not authorized.".to_owned()),
            ReasonCode::Q_NOT_EMPTY => ("AMQ8143E", format!("FerryMQ queue {object} not empty.")),
            ReasonCode::Q_MGR_NAME_ERROR | ReasonCode::Q_MGR_NOT_AVAILABLE => (
                "AMQ8146E",
                "FerryMQ queue manager not available.".to_owned(),
            ),
            ReasonCode::UNKNOWN_OBJECT_NAME => {
                ("AMQ8147E", format!("FerryMQ object {object} not found."))
            }
            ReasonCode::OBJECT_IN_USE => ("AMQ8148E", format!("FerryMQ object {object} in use.")),
            ReasonCode::OBJECT_DAMAGED => ("AMQ8149S", format!("FerryMQ object {object} damaged.")),
            ReasonCode::CHANNEL_INDOUBT => (
                "AMQ9507E",
                format!("Channel '{object}' is currently in doubt."),
            ),
            mqrccf::WRONG_CHANNEL_TYPE => (
                "FMQ8001E",
                format!("The command does not apply to the type of channel '{object}'."),
            ),
            mqrccf::CHANNEL_NOT_FOUND => ("AMQ8227E", format!("Channel {object} not found.")),
            mqrccf::CHL_STATUS_NOT_FOUND => ("AMQ8420I", "Channel Status not found.".to_owned()),
            mqrccf::CHLAUTH_NOT_FOUND => (
                "AMQ8884E",
                "FerryMQ channel authentication record not found.".to_owned(),
            ),
            ReasonCode::NO_SUBSCRIPTION => (
                "FMQ8035E",
                format!("FerryMQ subscription {object} not found."),
            ),
            ReasonCode::SUBSCRIPTION_IN_USE => {
                ("FMQ8036E", format!("FerryMQ subscription {object} in use."))
            }
            mqrccf::CHANNEL_IN_USE => ("AMQ9514E", format!("Channel '{object}' is in use.")),
            mqrccf::CHANNEL_NOT_ACTIVE => (
                "AMQ9533W",
                format!("Channel '{object}' is not currently active."),
            ),
            ReasonCode::STORAGE_MEDIUM_FULL => (
                "AMQ8101S",
                format!(
                    "{reason}: the disk has no space for {object}. Free some, and repeat the command."
                ),
            ),
            other => {
                let why = other.meaning().unwrap_or("the reason is not known");
                ("AMQ8101S", format!("Unexpected error {other}: {why}."))
            }
        };
        Self::message(&OperatorMessage { id, text }, reason)
    }

    /// A command of IBM MQ that we do not have. The number is our own.
    #[must_use]
    pub fn not_supported(what: &str) -> Self {
        if let Some(warning) = crate::dumps::skipped_template(what) {
            return Self::message(&warning, ReasonCode::NONE);
        }
        let mut text = format!("{what} is not supported by this version of FerryMQ.");
        text.extend(crate::dumps::remedy(what).map(|it| format!(" {it}")));
        Self::with_reason("AMQ8999E", text, mqrccf::COMMAND_FAILED)
    }

    /// A command that could not be read: the message, the command up to the error, what is wrong with it, and a blank line.
    /// The line that says what is wrong is our own addition.
    #[must_use]
    pub fn syntax(command: &str, error: &SyntaxError) -> Self {
        Self::unreadable(vec![
            SYNTAX_ERROR.to_owned(),
            clean(&Secrets::of(command).hide(command, 0..error.segment(command).len())),
            clean(&full_stop(&error.to_string())),
            String::new(),
        ])
    }

    /// A command that could not be put together from its lines.
    #[must_use]
    pub fn script(error: ScriptError) -> Self {
        Self::unreadable(vec![
            SYNTAX_ERROR.to_owned(),
            format!("{error}."),
            String::new(),
        ])
    }

    fn unreadable(lines: Vec<String>) -> Self {
        Self {
            lines,
            reason: mqrccf::COMMAND_FAILED,
            syntax_error: true,
            objects: Vec::new(),
            seen: 0,
        }
    }

    /// What DISPLAY found; that nothing was found if `objects` is empty.
    #[must_use]
    pub fn displayed(display: &Display, objects: Vec<DisplayedObject>) -> Self {
        if objects.is_empty() {
            let (noun, name) = (display.noun, display.name.to_string());
            return if let DisplayNoun::ChannelStatus { .. } = noun {
                Self::failed(mqrccf::CHL_STATUS_NOT_FOUND, &name)
            } else if let DisplayNoun::ChannelRule { .. } = noun {
                Self::failed(mqrccf::CHLAUTH_NOT_FOUND, &name)
            } else if noun == DisplayNoun::SubscriptionStatus {
                Self::failed(ReasonCode::NO_SUBSCRIPTION, &name)
            } else if noun.is_of_connections() {
                Self::with_reason(
                    "AMQ8461E",
                    "No connection matches.",
                    ReasonCode::UNKNOWN_OBJECT_NAME,
                )
            } else {
                Self::failed(ReasonCode::UNKNOWN_OBJECT_NAME, &name)
            };
        }
        Self::found(objects)
    }

    /// What DISPLAY AUTHREC found.
    #[must_use]
    pub fn authorities(query: &AuthorityQuery, objects: Vec<DisplayedObject>) -> Self {
        if objects.is_empty() {
            let of = query.profile.as_deref().unwrap_or("*");
            return Self::failed(ReasonCode::UNKNOWN_OBJECT_NAME, of);
        }
        Self::found(objects)
    }

    /// `DISPLAY ENTAUTH`: what a user may do with an object, and each record that says so.
    #[must_use]
    pub fn rights(query: &RightsQuery, allowed: &[&str], records: Vec<String>) -> Self {
        let text = |text: &str| Some(AttributeValue::text(text));
        let word = |word: &str| Some(AttributeValue::Word(word.to_owned()));
        let list = |items: Vec<String>| Some(AttributeValue::List(items));
        let mut pairs = Vec::new();
        for entity in &query.entities {
            pairs.push(("ENTITY".to_owned(), text(entity.name())));
            pairs.push(("ENTTYPE".to_owned(), word(entity.type_word())));
        }
        pairs.push(("OBJNAME".to_owned(), text(&query.name)));
        pairs.push(("OBJTYPE".to_owned(), word(query.object.type_word())));
        let allowed = allowed.iter().map(|a| (*a).to_owned()).collect();
        pairs.push(("AUTHLIST".to_owned(), list(allowed)));
        // Ours: each on a line of its own.
        let records = records.into_iter();
        pairs.extend(records.map(|r| ("FROM".to_owned(), list(vec![r]))));
        Self::found(vec![DisplayedObject {
            heading: "AMQ8866I: Display entity authority details.".to_owned(),
            pairs,
        }])
    }

    fn found(objects: Vec<DisplayedObject>) -> Self {
        Self {
            lines: objects.iter().flat_map(DisplayedObject::lines).collect(),
            reason: ReasonCode::NONE,
            syntax_error: false,
            objects,
            seen: 0,
        }
    }

    /// `START LISTENER` where the node listens on its port already.
    #[must_use]
    pub fn listener_start_accepted() -> Self {
        Self::done("AMQ8021I", "Request to start FerryMQ listener accepted.")
    }

    /// `START LISTENER` where it does not: what is listened on is the node's configuration.
    #[must_use]
    pub fn listener_not_started(name: &str, port: u32, listens_on: &str) -> Self {
        let text = format!(
            "Listener '{name}' is not started on port {port}: this node listens on {listens_on}, set by listen.mq in its configuration."
        );
        Self::with_reason("FMQ8028E", text, mqrccf::COMMAND_FAILED)
    }

    /// `STOP LISTENER`: a node listens for all of its queue managers, as long as it runs.
    #[must_use]
    pub fn listener_not_stopped(name: &str, listens_on: &str) -> Self {
        let text = format!(
            "Listener '{name}' is not stopped: this node listens on {listens_on} for all of its queue managers. Use STOP CHANNEL to block applications and other queue managers."
        );
        let id = "FMQ8054W";
        Self::done(id, &text)
    }

    /// The same answer with more lines about what the command did not do.
    #[must_use]
    pub fn with_remarks(mut self, remarks: &[OperatorMessage]) -> Self {
        if self.is_done() {
            self.lines
                .extend(remarks.iter().map(|r| clean(&r.to_string())));
        }
        self
    }

    /// Whether the command was done.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.reason == ReasonCode::NONE
    }
}

/// A sentence, unless it is a question already.
fn full_stop(text: &str) -> String {
    if text.ends_with('?') {
        text.to_owned()
    } else {
        format!("{text}.")
    }
}

const SYNTAX_ERROR: &str =
    "AMQ8405I: Syntax error detected at or near end of command segment below:-";

/// Puts together what `runmqsc` prints for a script.
#[derive(Debug, Clone, Default)]
pub struct Report {
    lines: Vec<String>,
    read: u64,
    syntax_errors: u64,
    failed: u64,
    secrets: SecretMask,
}

impl Report {
    /// The beginning: our product line, and the queue manager.
    #[must_use]
    pub fn new(queue_manager: &str) -> Self {
        Self {
            lines: vec![
                format!("FerryMQ {}.", env!("CARGO_PKG_VERSION")),
                format!("Starting MQSC for queue manager {}.", clean(queue_manager)),
                String::new(),
                String::new(),
            ],
            ..Self::default()
        }
    }

    /// A line of the script as it was typed; `number` if a command starts on it.
    pub fn echo(&mut self, number: Option<u64>, line: &str) {
        let number = number.map_or_else(String::new, |n| n.to_string());
        let mut line = self.secrets.hide_in_line(line);
        if let Some((end, _)) = line.char_indices().nth(2 * crate::script::LINE_LENGTH_MAX) {
            line.replace_range(end.., "...");
        }
        self.lines.push(format!("{number:>6} : {}", clean(&line)));
    }

    /// A line that is neither input nor an answer.
    pub fn remark(&mut self, text: &str) {
        self.lines.push(clean(text));
    }

    /// The answer to a command, which counts now. `END` has none.
    pub fn answer(&mut self, answer: &Answer) {
        self.lines(&answer.lines, answer.syntax_error, !answer.is_done());
    }

    /// As [`Report::answer`], for an answer that came over the wire.
    pub fn lines(&mut self, lines: &[String], syntax_error: bool, failed: bool) {
        self.lines.extend(lines.iter().map(|l| clean(l)));
        self.read = self.read.saturating_add(1);
        if syntax_error {
            self.syntax_errors = self.syntax_errors.saturating_add(1);
        } else if failed {
            self.failed = self.failed.saturating_add(1);
        }
    }

    /// The end: how many commands were read, could not be read, could not be done.
    pub fn closing(&mut self) {
        self.lines.push(match self.read {
            0 => "No MQSC commands read.".to_owned(),
            1 => "One MQSC command read.".to_owned(),
            n => format!("{n} MQSC commands read."),
        });
        self.lines.push(match self.syntax_errors {
            0 => "No commands have a syntax error.".to_owned(),
            1 => "One command has a syntax error.".to_owned(),
            n => format!("{n} commands have a syntax error."),
        });
        self.lines.push(match self.failed {
            0 => "All valid MQSC commands were processed.".to_owned(),
            1 => "One valid MQSC command could not be processed.".to_owned(),
            n => format!("{n} valid MQSC commands could not be processed."),
        });
    }

    /// Takes what is to be printed since the last time.
    pub fn take(&mut self) -> Vec<String> {
        core::mem::take(&mut self.lines)
    }

    /// The return code of `runmqsc`: 0 all done, 10 some not. 20, could not run at all, is the caller's to give.
    #[must_use]
    pub const fn return_code(&self) -> u8 {
        if self.syntax_errors == 0 && self.failed == 0 {
            0
        } else {
            10
        }
    }
}
