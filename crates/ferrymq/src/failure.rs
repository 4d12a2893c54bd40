//! Why a command failed: what is printed, and the exit code.

use std::io;
use std::path::Path;
use std::time::Duration;

use ferrymq_client::{ClientError, ConnectionError};
use ferrymq_operations::InvalidValue;
use ferrymq_types::ReasonCode;

use crate::layout::document;
use crate::printable::printable;

/// The exit status of the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    Done = 0,
    /// Refused by the queue manager, or a check failed.
    Refused = 1,
    /// A usage or configuration error.
    Usage = 2,
    Partly = 3,
    NoMessage = 4,
    NotAuthorized = 5,
    Unreachable = 6,
    TimedOut = 7,
    /// `config diff` found differences.
    Differences = 9,
    SomeCommandsFailed = 10,
    ScriptNotRun = 20,
    Interrupted = 130,
}

impl Exit {
    pub(crate) const fn code(self) -> u8 {
        self as u8
    }
}

/// Why a command failed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// Words, options, files or configuration that cannot be used.
    Usage(String),
    /// The queue manager said no, or could not be asked.
    Call(ClientError),
    /// No queue manager was found, or the loss of a connection affected the work.
    Connection(Box<ConnectionError>),
    /// There was no message, or none that matched (2033).
    NoMessage,
    /// A browse of this queue found no available message (2033).
    NothingToBrowse(ferrymq_types::QueueName),
    /// There is nothing of what was asked for: why, in words.
    NothingThere(String),
    /// Some of it was done before `cause` stopped it.
    Partly {
        /// What was done, such as `2 messages put`.
        done: String,
        /// Why no more.
        cause: Option<Box<Failure>>,
    },
    /// The result exists, but may lack something: what, in words.
    Incomplete(String),
    /// The time for the command is over.
    TimedOut(Duration),
    /// Interrupted by SIGINT or SIGTERM.
    Interrupted,
    /// There are differences; the answer names them.
    Differences,
    /// An MQSC script of which some commands failed; the report says which.
    SomeCommandsFailed,
    /// An MQSC script could not be run at all.
    ScriptNotRun(Box<Failure>),
    /// The answer could not be written out.
    Output(io::Error),
    /// The operating system refused something else.
    System(String),
}

impl From<InvalidValue> for Failure {
    fn from(error: InvalidValue) -> Self {
        Self::Usage(error.to_string())
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        Self::Call(error)
    }
}

impl From<ConnectionError> for Failure {
    fn from(error: ConnectionError) -> Self {
        match error {
            ConnectionError::Call(error) => Self::Call(error),
            ConnectionError::Configuration(text) => Self::Usage(text),
            other => Self::Connection(Box::new(other)),
        }
    }
}

/// Turns an error of the file system into `cannot VERB PATH: ERROR`.
pub(crate) fn cannot(verb: &str, path: &Path) -> impl FnOnce(io::Error) -> Failure {
    move |error| Failure::System(format!("cannot {verb} {}: {error}", path.display()))
}

impl Failure {
    pub(crate) fn exit(&self) -> Exit {
        match self {
            Self::Usage(_) => Exit::Usage,
            Self::Call(error) => exit_of(error),
            Self::Connection(error) => match (self.call(), error.reason()) {
                (_, ReasonCode::CLIENT_CONN_ERROR) => Exit::Usage,
                (Some(cause), _) => exit_of(cause),
                (None, ReasonCode::Q_MGR_NAME_ERROR) => Exit::Refused,
                (None, _) => Exit::Unreachable,
            },
            Self::NoMessage | Self::NothingToBrowse(_) | Self::NothingThere(_) => Exit::NoMessage,
            Self::Partly { .. } | Self::Incomplete(_) | Self::Output(_) => Exit::Partly,
            Self::TimedOut(_) => Exit::TimedOut,
            Self::Interrupted => Exit::Interrupted,
            Self::Differences => Exit::Differences,
            Self::SomeCommandsFailed => Exit::SomeCommandsFailed,
            Self::ScriptNotRun(_) => Exit::ScriptNotRun,
            Self::System(_) => Exit::Refused,
        }
    }

    /// Whether nothing is to be said: the reader of the answer has gone, or the report has said it.
    pub(crate) fn is_silent(&self) -> bool {
        matches!(self, Self::Differences | Self::SomeCommandsFailed)
            || matches!(self, Self::Output(error) if error.kind() == io::ErrorKind::BrokenPipe)
    }

    /// This failure as what stopped a command after it had done some of its work.
    pub(crate) fn after(self, done: String) -> Self {
        let cause = Some(Box::new(self));
        Self::Partly { done, cause }
    }

    /// The failure behind those that only say how far the command came.
    fn root(&self) -> &Self {
        match self {
            Self::Partly {
                cause: Some(cause), ..
            }
            | Self::ScriptNotRun(cause) => cause.root(),
            other => other,
        }
    }

    /// The reason code, where there is one.
    pub(crate) fn reason(&self) -> Option<ReasonCode> {
        match self.root() {
            Self::Call(error) => Some(error.reason()),
            Self::Connection(error) => Some(error.reason()),
            Self::NoMessage | Self::NothingToBrowse(_) => Some(ReasonCode::NO_MSG_AVAILABLE),
            _ => None,
        }
    }

    fn call(&self) -> Option<&ClientError> {
        match self.root() {
            Self::Call(error) => Some(error),
            Self::Connection(error) => match &**error {
                ConnectionError::Unavailable(attempts) => attempts.main_cause(),
                _ => None,
            },
            _ => None,
        }
    }

    /// One sentence, without the reason code.
    pub(crate) fn sentence(&self) -> String {
        match self {
            Self::Usage(text)
            | Self::System(text)
            | Self::NothingThere(text)
            | Self::Incomplete(text) => text.clone(),
            Self::Call(error) => error.with_causes(),
            Self::Connection(error) => error.to_string(),
            Self::NoMessage | Self::NothingToBrowse(_) => ReasonCode::NO_MSG_AVAILABLE
                .meaning()
                .unwrap_or("no message")
                .to_owned(),
            Self::Partly {
                done,
                cause: Some(cause),
            } => {
                format!("{} ({done} before)", cause.sentence())
            }
            Self::Partly { done, cause: None } => format!("only {done}"),
            Self::TimedOut(after) => format!("timed out after {after:?}; see --timeout"),
            Self::Interrupted => "interrupted".to_owned(),
            Self::Differences => "there are differences".to_owned(),
            Self::SomeCommandsFailed => "some commands failed".to_owned(),
            Self::ScriptNotRun(cause) => cause.sentence(),
            Self::Output(error) => format!("cannot write the output: {error}"),
        }
    }

    /// What to do, where that is known.
    fn hint(&self) -> Option<String> {
        if let Self::NothingToBrowse(queue) = self {
            return Some(format!(
                "delayed and held messages are not listed; `ferrymq dlq browse {queue}` shows them with their cause and due time"
            ));
        }
        let error = self.call();
        if matches!(error, Some(ClientError::NoAuthorities)) {
            return Some("give --ca, --cert and --key, or source app.env or admin.env from `ferrymq init`; `ferrymq context add` saves them".to_owned());
        }
        if let Self::Connection(failure) = self
            && let Some(hint) = connection_hint(failure)
        {
            return Some(hint.to_owned());
        }
        let reason = self
            .reason()
            .filter(|reason| *reason != ReasonCode::NO_MSG_AVAILABLE)?;
        reason
            .page()
            .map(|_| format!("run `ferrymq rc {}` for causes and remedies", reason.get()))
    }

    /// What goes to stderr as text: `ferrymq: put A: MQRC_Q_FULL (2053): the queue is full`, and a hint.
    pub(crate) fn text(&self, action: &str) -> String {
        let reason = self
            .reason()
            .map_or_else(String::new, |reason| format!("{reason}: "));
        let action = printable(action);
        let mut text = format!("ferrymq: {action}: {reason}{}", one_line(&self.sentence()));
        if let Some(hint) = self.hint() {
            text.push_str("\nferrymq: hint: ");
            text.push_str(&hint);
        }
        text
    }

    /// What goes to stderr as JSON.
    pub(crate) fn json(&self) -> String {
        let reason = self.reason();
        let call = self.call();
        let queue_manager = match call {
            Some(ClientError::Refused(refused)) => refused.queue_manager.clone(),
            Some(_) | None => None,
        };
        let error = document! {
            mqcc: reason.map(|_| ferrymq_types::CompletionCode::Failed.get()),
            mqrc: reason.map(ReasonCode::get),
            reason: reason.and_then(ReasonCode::name),
            object: call.and_then(ClientError::object),
            qmgr: queue_manager,
            message: one_line(&self.sentence()),
            hint: self.hint(),
            exit: self.exit().code(),
        };
        serde_json::to_string(&document! { error }).unwrap_or_else(|error| error.to_string())
    }
}

fn connection_hint(error: &ConnectionError) -> Option<&'static str> {
    match (error, error.reason()) {
        (ConnectionError::Ccdt { .. }, ReasonCode::Q_MGR_NAME_ERROR) => {
            Some("choose entries with -m NAME or -m '*GROUP'; `ferrymq ccdt show` lists them")
        }
        (ConnectionError::Unavailable(_), ReasonCode::Q_MGR_NAME_ERROR) => Some(
            "give the queue manager's exact name in -m; a CCDT group needs a star, as in -m '*ANY'",
        ),
        (ConnectionError::Unavailable(attempts), ReasonCode::HOST_NOT_AVAILABLE) => {
            Some(match attempts.all() {
                [only]
                    if only.address.starts_with("http://")
                        && only.error.is_connection_refused() =>
                {
                    "is the queue manager running? `ferrymq dev` starts one to try"
                }
                [only] if only.address.starts_with("http://") => {
                    "a TLS node needs --url https://HOST:PORT, --ca, --cert and --key; `ferrymq context show` lists the settings in effect"
                }
                _ => {
                    "check that the nodes are running; `ferrymq context show` lists the settings in effect"
                }
            })
        }
        _ => None,
    }
}

fn one_line(text: &str) -> String {
    printable(text.trim())
}

fn exit_of(error: &ClientError) -> Exit {
    match error {
        ClientError::NoAuthorities | ClientError::TlsFiles(_) => Exit::Usage,
        ClientError::Connect(_) | ClientError::Broken(_) => Exit::Unreachable,
        ClientError::TimedOut(_) => Exit::TimedOut,
        ClientError::UnexpectedAnswer => Exit::Refused,
        ClientError::Refused(refused) => match refused.reason {
            ReasonCode::NOT_AUTHORIZED => Exit::NotAuthorized,
            ReasonCode::NO_MSG_AVAILABLE => Exit::NoMessage,
            ReasonCode::Q_MGR_NOT_AVAILABLE
            | ReasonCode::HOST_NOT_AVAILABLE
            | ReasonCode::STANDBY_Q_MGR
            | ReasonCode::CONNECTION_BROKEN => Exit::Unreachable,
            _ => Exit::Refused,
        },
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// What a queue manager says.
    pub(crate) fn refused(reason: ReasonCode) -> Failure {
        let error = ferrymq_client::CallError::new(reason, Some("A".into()), Some("QM1".into()));
        Failure::Call(ClientError::Refused(error))
    }

    #[test]
    fn exit_codes_are_those_of_the_table() {
        let check = |failure: Failure, code| assert_eq!(failure.exit().code(), code, "{failure:?}");
        check(refused(ReasonCode::Q_FULL), 1);
        check(refused(ReasonCode::UNKNOWN_OBJECT_NAME), 1);
        check(Failure::System("x".into()), 1);
        check(Failure::Usage("x".into()), 2);
        check(Failure::Call(ClientError::NoAuthorities), 2);
        check(
            Failure::Partly {
                done: "1 put".into(),
                cause: None,
            },
            3,
        );
        check(Failure::NoMessage, 4);
        check(refused(ReasonCode::NO_MSG_AVAILABLE), 4);
        check(refused(ReasonCode::NOT_AUTHORIZED), 5);
        check(refused(ReasonCode::Q_MGR_NOT_AVAILABLE), 6);
        check(refused(ReasonCode::HOST_NOT_AVAILABLE), 6);
        check(Failure::Call(ClientError::Broken("x".into())), 6);
        check(
            Failure::Call(ClientError::TimedOut(Duration::from_secs(1))),
            7,
        );
        check(Failure::TimedOut(Duration::from_secs(1)), 7);
        check(Failure::Differences, 9);
        check(Failure::SomeCommandsFailed, 10);
        check(Failure::ScriptNotRun(Box::new(Failure::NoMessage)), 20);
        check(Failure::Interrupted, 130);
        assert_eq!(Exit::Done.code(), 0);
    }

    #[test]
    fn a_refusal_is_one_line_and_a_hint() {
        let text = refused(ReasonCode::Q_FULL).text("put A");
        let lines: Vec<&str> = text.lines().collect();
        assert!(
            lines[0].starts_with("ferrymq: put A: MQRC_Q_FULL (2053): "),
            "{text}"
        );
        assert_eq!(
            lines[1..],
            ["ferrymq: hint: run `ferrymq rc 2053` for causes and remedies"]
        );
    }

    #[test]
    fn what_was_done_before_is_told_with_the_reason() {
        let cause = Some(Box::new(refused(ReasonCode::Q_FULL)));
        let failure = Failure::Partly {
            done: "2 messages put".into(),
            cause,
        };
        let text = failure.text("put A");
        assert!(
            text.starts_with("ferrymq: put A: MQRC_Q_FULL (2053): "),
            "{text}"
        );
        assert!(text.contains("(2 messages put before)"), "{text}");
    }

    #[test]
    fn an_error_in_json_has_the_keys_of_its_schema() {
        let value: serde_json::Value =
            serde_json::from_str(&refused(ReasonCode::Q_FULL).json()).unwrap();
        let error = &value["error"];
        assert_eq!(error["mqcc"], 2);
        assert_eq!(error["mqrc"], 2053);
        assert_eq!(error["reason"], "MQRC_Q_FULL");
        assert_eq!(error["object"], "A");
        assert_eq!(error["qmgr"], "QM1");
        assert_eq!(error["exit"], 1);
        let schema: serde_json::Value =
            serde_json::from_str(include_str!("../../../docs/schema/error.schema.json")).unwrap();
        crate::message::tests::check_keys(&schema["properties"]["error"], error);
    }

    #[test]
    fn control_characters_from_elsewhere_do_not_reach_the_terminal() {
        let text = Failure::System("a\u{1b}[31m\nb".into()).text("x");
        assert_eq!(text, "ferrymq: x: a [31m b");
    }
}
