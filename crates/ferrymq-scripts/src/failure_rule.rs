//! The rule for failures in a script (ADR 31): after a command that empties a queue or restricts access has failed, the script refuses
//! every command that grants, admits, starts, redirects or purges.
//!
//! It reads only commands and their answers, so the command line and the node reach the same result.

use ferrymq_mqsc::{Answer, Statement, keywords, parse};
use ferrymq_objects::{AuthorityChange, OperatorMessage, RuleChange};
use ferrymq_types::{AttributeValue, QueueName, ReasonCode, mqrccf};

use crate::rehearsal::summary;

/// The id of the answer to a command that the rule refuses.
const NOT_RUN: &str = "FMQ8317E";

/// The keywords that decide who gets messages. A record that grants counts too, because it can override a wider one.
const ACCESS_KEYWORDS: &[&str] = &[
    "ADDRLIST",
    "AUTHADD",
    "AUTHINFO",
    "AUTHREC",
    "AUTHRMV",
    "CHCKCLNT",
    "CHLAUTH",
    "CONNAME",
    "CONNAUTH",
    "DEADQ",
    "DEFXMITQ",
    "DEST",
    "DESTQMGR",
    "DLQRULE",
    "MCAUSER",
    "POLICY",
    "PUTAUT",
    "REDELIVERY",
    "RNAME",
    "RQMNAME",
    "SCYEXIT",
    "SSLCAUTH",
    "SSLCIPH",
    "SSLPEER",
    "TARGET",
    "TARGQ",
    "USERLIST",
    "USERSRC",
    "XMITQ",
];

/// The objects whose deletion, stop or clearing takes messages or access away.
const REMOVABLE: &[&str] = &[
    "CHANNEL", "CONN", "QALIAS", "QLOCAL", "QMODEL", "QREMOTE", "QUEUE", "SUB", "TOPIC",
];

/// Attributes that decide neither where a message goes nor who gets it. So do the event switches, which end in `EV`.
const TUNING: &[&str] = &[
    "ACCTINT", "ACCTMQI", "ACCTQ", "BATCHHB", "BATCHINT", "BATCHLIM", "BATCHSZ", "BATCHWND",
    "COMPHDR", "COMPMSG", "DESCR", "DISCINT", "HBINT", "KAINT", "LONGTMR", "MAXDEPTH", "MAXHANDS",
    "MAXUMSGS", "MONCHL", "MONQ", "QDEPTHHI", "QDEPTHLO", "SHORTTMR", "STATCHL", "STATINT",
    "STATMQI", "STATQ",
];

/// The reasons of a command that does not find its object.
pub const NOT_FOUND: [ReasonCode; 5] = [
    ReasonCode::NO_SUBSCRIPTION,
    ReasonCode::UNKNOWN_OBJECT_NAME,
    mqrccf::CHANNEL_NOT_FOUND,
    mqrccf::CHLAUTH_NOT_FOUND,
    mqrccf::CHL_STATUS_NOT_FOUND,
];

/// The reasons of a command that finds its name taken.
pub const ALREADY_EXISTS: [ReasonCode; 3] = [
    mqrccf::OBJECT_ALREADY_EXISTS,
    mqrccf::CHANNEL_ALREADY_EXISTS,
    mqrccf::CHLAUTH_ALREADY_EXISTS,
];

/// The reasons of a command that finds an object of another type.
pub const OTHER_TYPE: [ReasonCode; 3] = [
    ReasonCode::OBJECT_TYPE_ERROR,
    mqrccf::OBJECT_WRONG_TYPE,
    mqrccf::WRONG_CHANNEL_TYPE,
];

/// How a command keeps messages from readers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protection {
    /// It sets a record, an access attribute or a route, or it cannot be read. The definitions alone tell whether it will fail.
    Restriction,
    /// It moves, clears, deletes or stops. Its result also depends on messages and connections.
    Removal,
}

impl Protection {
    /// Classifies a command by its keywords, so it may have a syntax error. An empty command is one whose lines could not be joined.
    #[must_use]
    pub fn of(command: &str) -> Option<Self> {
        if command.is_empty() {
            return Some(Self::Restriction);
        }
        let all = keywords(command);
        let has = |words: &[&str]| all.iter().any(|it| words.contains(&it.word.as_str()));
        let values = |word| {
            let given = all.iter().filter(move |it| it.word == word);
            given.map(|it| it.value.as_deref().unwrap_or_default())
        };
        // A stray `+` joins two commands, so there may be several verbs.
        let mut verbs = all.iter().filter(|it| it.is_verb()).peekable();
        let changes_nothing = verbs.peek().is_some()
            && verbs.all(|it| match it.word.as_str() {
                "DEFINE" => !has(&["REPLACE"]),
                other => matches!(other, "DISPLAY" | "PING" | "REFRESH" | "START"),
            });
        let is_foreign_comment = command.trim_start().starts_with(['#', '-', '/']);
        let admits_nobody = values("CHLTYPE").any(|it| matches!(it, "CLNTCONN" | "MQTT"));
        if changes_nothing || is_foreign_comment || admits_nobody {
            return None;
        }
        let removes = has(&["CLEAR", "DELETE", "MOVE", "PURGE", "STOP"]) && has(REMOVABLE);
        if removes || has(&["TOQLOCAL"]) {
            let can_run =
                parse(command).is_ok_and(|it| !matches!(it, Statement::NotSupported { .. }));
            return Some(if can_run {
                Self::Removal
            } else {
                Self::Restriction
            });
        }
        let suspends = values("GET").any(|it| it != "ENABLED")
            || values("MAXINST").any(|it| it == "0")
            || (has(&["ALTER"]) && has(&["NOTRIGGER"]));
        (suspends || has(ACCESS_KEYWORDS)).then_some(Self::Restriction)
    }

    /// The protection that is missing after `command` got this answer. The usual answers to a repeated script leave none missing.
    ///
    /// `later` has the commands that are known to follow it.
    pub fn missed<T: AsRef<str>>(
        command: &str,
        reason: ReasonCode,
        lines: &[String],
        later: impl IntoIterator<Item = T>,
    ) -> Option<Self> {
        if reason == ReasonCode::NONE {
            // Locked messages stay. So do those on other members, which matters only if the script goes on to expose them.
            let is_exposed = |queue: QueueName| {
                later
                    .into_iter()
                    .any(|it| exposes_queue(it.as_ref(), &queue))
            };
            let leaves_messages = has_id(lines, "FMQ8318W")
                || left_on_other_members(command, lines).is_some_and(is_exposed);
            return leaves_messages.then_some(Self::Removal);
        }
        let is_usual = parse(command).is_ok_and(|it| is_usual(&it, reason, lines, later));
        Self::of(command).filter(|_| !is_usual)
    }
}

fn has_id(lines: &[String], id: &str) -> bool {
    lines.iter().any(|line| line.starts_with(id))
}

/// The queue of a `MOVE` or `CLEAR` that may still have messages on other members of a uniform cluster.
fn left_on_other_members(command: &str, lines: &[String]) -> Option<QueueName> {
    let statement = has_id(lines, "FMQ9760W").then(|| parse(command).ok())??;
    if let Statement::MoveQueue { from: name, .. } | Statement::ClearQueue { name } = statement {
        return Some(name);
    }
    None
}

/// Whether a command deletes `queue`, routes to it, or may grant access to it. Each of those acts on all members.
fn exposes_queue(command: &str, queue: &QueueName) -> bool {
    let Some(statement) = parse(command).ok().filter(may_expose) else {
        return false;
    };
    keywords(command).iter().any(|it| {
        let value = it.value.as_deref().unwrap_or_default();
        let is_queue = QueueName::are_same(value, queue.as_str());
        match it.word.as_str() {
            "PROFILE" => is_queue || value.contains(['*', '?']),
            "RNAME" | "TARGET" | "TARGQ" => is_queue,
            _ => is_queue && matches!(statement, Statement::Delete { .. }),
        }
    })
}

/// Whether a script that runs for the first time, or again, is expected to get this answer.
fn is_usual<T: AsRef<str>>(
    statement: &Statement,
    reason: ReasonCode,
    lines: &[String],
    later: impl IntoIterator<Item = T>,
) -> bool {
    let is_absent = NOT_FOUND.contains(&reason) || OTHER_TYPE.contains(&reason);
    // Not for a `MOVE` or `CLEAR`: a misspelt name would leave messages to a later purge or grant.
    let is_ibm_default = |name: &str| is_absent && name.starts_with("SYSTEM.");
    // Any other name that is not found may be misspelt.
    let is_expected_to_be_absent = |name: &str| {
        let names_it = |command: T| {
            matches!(
                parse(command.as_ref()),
                Ok(Statement::Define { name: other, .. } | Statement::Delete { name: other, .. })
                    if QueueName::are_same(&other, name)
            )
        };
        is_absent && later.into_iter().any(names_it)
    };
    if let Statement::Define { .. } = statement {
        ALREADY_EXISTS.contains(&reason) || OTHER_TYPE.contains(&reason)
    } else if let Statement::Alter { name, .. } = statement {
        is_ibm_default(name) || is_expected_to_be_absent(name)
    } else if let Statement::StopChannel { name, .. } = statement {
        reason == mqrccf::CHANNEL_NOT_ACTIVE
            || is_ibm_default(name.as_str())
            || is_expected_to_be_absent(name.as_str())
    } else if let Statement::ClearQueue { name } = statement {
        is_expected_to_be_absent(name.as_str())
    } else if let Statement::MoveQueue { from, .. } = statement {
        let is_about_source = |line: &String| line.contains(&format!(" object {from} "));
        let has_empty_source = has_id(lines, "FMQ8339I");
        has_empty_source
            || (lines.first().is_some_and(is_about_source)
                && is_expected_to_be_absent(from.as_str()))
    } else {
        is_absent || ALREADY_EXISTS.contains(&reason)
    }
}

/// Whether a value can only tune or inhibit its object.
pub(crate) fn is_tuning(keyword: &str, value: &AttributeValue) -> bool {
    (matches!(keyword, "GET" | "PUT") && value.as_str() == Some("DISABLED"))
        || keyword.ends_with("EV")
        || TUNING.contains(&keyword)
}

/// Whether a command may grant, admit, start, redirect or purge, under some definitions.
///
/// A new queue counts, because a wider record may open it. So does a deleted record, because a wider one takes its place.
#[must_use]
pub fn may_expose(statement: &Statement) -> bool {
    match statement {
        Statement::Alter { attributes, .. } | Statement::AlterQueueManager { attributes, .. } => {
            !attributes.iter().all(|(keyword, value)| {
                is_tuning(keyword, value)
                    || keyword == "CHLTYPE"
                    || (matches!(keyword, "AUTHREC" | "CHLAUTH")
                        && value.as_str() == Some("ENABLED"))
            })
        }
        Statement::ChangeAuthorities { change, .. } => {
            !matches!(change, AuthorityChange::Set { add, .. } if add.is_empty())
        }
        Statement::SetChannelRule {
            profile,
            attributes,
            change,
            ..
        } => {
            let has = |keyword, value| {
                attributes.get(keyword).and_then(AttributeValue::as_str) == Some(value)
            };
            let blocks = match change {
                RuleChange::Add => {
                    // The users of a narrower profile would replace those of a wider one.
                    has("USERSRC", "NOACCESS")
                        || attributes.get("ADDRLIST").is_some()
                        || (profile == "*" && attributes.get("USERLIST").is_some())
                }
                RuleChange::Replace => has("USERSRC", "NOACCESS"),
                RuleChange::Remove | RuleChange::RemoveAll => false,
            };
            !blocks || has("WARN", "YES")
        }
        Statement::Suspension { suspend, .. } => !suspend,
        Statement::Define { .. }
        | Statement::Delete { .. }
        | Statement::StartChannel { .. }
        | Statement::ResetChannel { .. }
        | Statement::ResolveChannel { .. }
        | Statement::RemoveFromCluster { .. }
        | Statement::MoveQueue { .. }
        | Statement::ClearQueue { .. }
        | Statement::ClearTopic { .. } => true,
        Statement::Display(_)
        | Statement::DisplayAuthorities(_)
        | Statement::DisplayRights(_)
        | Statement::CheckChannel { .. }
        | Statement::StartListener { .. }
        | Statement::StopListener { .. }
        | Statement::StopChannel { .. }
        | Statement::StopConnection { .. }
        | Statement::PingChannel { .. }
        | Statement::PingQueueManager
        | Statement::RefreshSecurity
        | Statement::RefreshCluster
        | Statement::End
        | Statement::NotSupported { .. } => false,
    }
}

/// Whether a command failed for a cause that is not its own, and may have run.
#[must_use]
pub const fn is_interruption(reason: ReasonCode) -> bool {
    matches!(
        reason,
        ReasonCode::NO_QUORUM | ReasonCode::IN_DOUBT | ReasonCode::STOPPING
    )
}

/// Whether these are the lines of the answer to a command that the rule has refused.
#[must_use]
pub fn is_refused_by_rule(lines: &[String]) -> bool {
    has_id(lines, NOT_RUN)
}

fn not_run(text: String, reason: ReasonCode) -> Answer {
    Answer::message(&OperatorMessage { id: NOT_RUN, text }, reason)
}

/// Applies the rule to one run of a script.
#[derive(Debug, Default)]
pub struct FailureRule {
    /// The beginning of the first command whose protection is missing.
    failed: Option<String>,
    /// A later change may depend on the interrupted one, and would succeed once a failover has ended.
    interruption: Option<ReasonCode>,
    /// The queues that only this member has emptied, and the beginning of that command. It is for a script whose rest is unknown.
    partly_emptied: Vec<(QueueName, String)>,
}

impl FailureRule {
    /// Takes the answer to each command in turn. `later` has the commands that are known to follow it.
    pub fn note<T: AsRef<str>>(
        &mut self,
        command: &str,
        reason: ReasonCode,
        lines: &[String],
        later: impl IntoIterator<Item = T>,
    ) {
        // AMQ8146E is the answer of a former active replica.
        if (is_interruption(reason) || has_id(lines, "AMQ8146E"))
            && parse(command).is_ok_and(|it| it.action().is_some() || may_expose(&it))
        {
            self.interruption.get_or_insert(reason);
        }
        let left = left_on_other_members(command, lines);
        self.partly_emptied
            .extend(left.map(|queue| (queue, summary(command))));
        // The node applies the rule too, to the commands of one request.
        if self.failed.is_none()
            && (is_refused_by_rule(lines)
                || Protection::missed(command, reason, lines, later).is_some())
        {
            self.failed = Some(summary(command));
        }
    }

    /// Whether a command has failed, so that later ones may be refused.
    #[must_use]
    pub const fn has_failed(&self) -> bool {
        self.failed.is_some() || self.interruption.is_some()
    }

    /// Whether every command may run, so that several can be sent at once.
    #[must_use]
    pub const fn is_clear(&self) -> bool {
        !self.has_failed() && self.partly_emptied.is_empty()
    }

    /// The answer to give in place of running `command`.
    #[must_use]
    pub fn refusal(&self, command: &str) -> Option<Answer> {
        let mut partly_emptied = self.partly_emptied.iter();
        let partial = partly_emptied.find(|(queue, _)| exposes_queue(command, queue));
        let failed = self.failed.as_ref().or(partial.map(|it| &it.1));
        let statement = (failed.is_some() || self.has_failed()).then(|| parse(command).ok())??;
        let may_expose = may_expose(&statement);
        if let Some(reason) = self.interruption {
            let text = format!(
                "Not run, because an earlier change was interrupted ({reason}). Check that one, and repeat the script from there."
            );
            return (may_expose || statement.action().is_some()).then(|| not_run(text, reason));
        }
        let failed = failed.filter(|_| may_expose)?;
        let text = format!(
            "Not run, because \"{failed}\" was to empty a queue or restrict access, and did not. Correct that, and then run the refused commands in order: until then, their restrictions are not in effect either."
        );
        Some(not_run(text, mqrccf::COMMAND_FAILED))
    }
}
