//! Tells whether a failed command was meant to restrict access, so that the rest of its script could expose messages without it.
//!
//! It goes by the words of the command, which may have a syntax error.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use ferrymq_objects::{
    AuthorityChange, ChannelRule, KeptKind, KeptName, ObjectClass, QueueManager, RuleChange,
    UserSource,
};
use ferrymq_types::{ChannelName, Glob, QueueName, ReasonCode, mqrccf};

use crate::interim_access::{CHANNEL_IDENTITY, CHANNEL_LIMITS};
use crate::lex::{Clause, lex};
use crate::{Statement, parse};

/// Besides those of channels. A record that grants can also override a wider one.
const KEYWORDS: &[&str] = &[
    "ADDRLIST", "AUTHADD", "AUTHINFO", "AUTHREC", "AUTHRMV", "CHCKCLNT", "CHLAUTH", "CONNAUTH",
    "POLICY", "TARGET", "TARGQ", "USERLIST", "USERSRC",
];

/// The commands of a script, and the definitions before it.
#[derive(Debug)]
pub struct Restrictions<'a> {
    objects: &'a QueueManager,
    commands: &'a [String],
    summary: OnceLock<Summary>,
}

/// What a script does, by the names of objects. The queue manager has the empty name.
#[derive(Debug, Default)]
struct Summary {
    /// The number of `DEFINE` and `ALTER` commands that set its access.
    writes: BTreeMap<String, usize>,
    /// Deleted, or defined with restrictions of their own.
    settled: BTreeSet<String>,
    /// The profiles from which it removes records.
    opened: Vec<(Glob, String)>,
}

impl Summary {
    fn add(&mut self, command: &str) {
        let clauses = lex(command).unwrap_or_default();
        let Some((verb, name)) = subject(&clauses) else {
            return;
        };
        let (defines, restricts) = (verb.starts_with("DEF"), controls_access(command));
        if (defines || (verb.starts_with("ALT") && restricts)) && !is_for_clients(&clauses) {
            let writes = self.writes.entry(name.to_owned()).or_default();
            *writes = writes.saturating_add(1);
            self.settled
                .extend((defines && restricts).then(|| name.to_owned()));
        }
        match parse(command) {
            Ok(Statement::Delete { name, .. }) => self.settled.extend([name]),
            Ok(Statement::ChangeAuthorities {
                profile,
                change: AuthorityChange::Delete,
                ..
            }) => {
                self.opened
                    .push((Glob::Qualifiers, profile.as_str().to_owned()));
            }
            Ok(Statement::SetChannelRule {
                profile,
                change: RuleChange::Remove | RuleChange::RemoveAll,
                ..
            }) => {
                self.opened.push((Glob::Asterisk, profile));
            }
            Ok(_) | Err(_) => {}
        }
    }
}

impl<'a> Restrictions<'a> {
    /// `commands` includes those that fail.
    #[must_use]
    pub const fn new(objects: &'a QueueManager, commands: &'a [String]) -> Self {
        Self {
            objects,
            commands,
            summary: OnceLock::new(),
        }
    }

    /// Whether a restriction is missing if `command` fails with `reason`. An empty command is one whose lines could not be joined.
    ///
    /// The usual answers to a script that has run before do not count.
    #[must_use]
    pub fn is_missed(&self, command: &str, reason: ReasonCode) -> bool {
        let is_unknown = [
            ReasonCode::UNKNOWN_OBJECT_NAME,
            mqrccf::CHANNEL_NOT_FOUND,
            mqrccf::CHLAUTH_NOT_FOUND,
        ]
        .contains(&reason);
        match parse(command) {
            // The object would stay, without the records that close it.
            Ok(Statement::Delete { kind, name, .. }) => {
                let of_kind = if kind.class() == ObjectClass::Channel {
                    Glob::Asterisk
                } else {
                    Glob::Qualifiers
                };
                let covers = |(glob, profile): &(Glob, String)| {
                    *glob == of_kind && glob.matches(profile, &name)
                };
                !is_unknown
                    && reason != mqrccf::OBJECT_WRONG_TYPE
                    && self.summary().opened.iter().any(covers)
            }
            _ if !controls_access(command) => command.is_empty(),
            Ok(Statement::SetChannelRule {
                profile,
                rule_type,
                attributes,
                ..
            }) if reason == mqrccf::CHLAUTH_ALREADY_EXISTS => {
                let blocks = |it: &ChannelRule| it.user_source == UserSource::NoAccess && !it.warn;
                let mut stored = self
                    .objects
                    .channel_rules
                    .get(&profile)
                    .into_iter()
                    .flatten();
                ChannelRule::from_command(&profile, rule_type, &attributes).is_ok_and(|given| {
                    blocks(&given) && stored.any(|it| it.is_same(&given) && !blocks(it))
                })
            }
            statement => {
                let clauses = lex(command).unwrap_or_default();
                let Some((verb, name)) = subject(&clauses) else {
                    return true;
                };
                let summary = self.summary();
                let is_set_twice = summary.writes.get(name).is_some_and(|it| *it > 1);
                let replaced = self.replaced_values(&clauses);
                let changes = is_set_twice || is_misspelt(command) || !replaced.is_empty();
                match verb {
                    "DIS" | "DISPLAY" | "REFRESH" => false,
                    _ if is_for_clients(&clauses) => false,
                    // Without REPLACE, a script leaves another value to the operator.
                    "DEF" | "DEFINE"
                        if matches!(statement, Ok(Statement::Define { replace: false, .. })) =>
                    {
                        !is_set_twice && replaced.iter().flatten().any(|it| it.is_empty())
                    }
                    // An object that does not come to exist admits nobody.
                    "DEF" | "DEFINE" => {
                        changes
                            && reason != mqrccf::OBJECT_WRONG_TYPE
                            && (is_set_twice || self.exists(name))
                    }
                    // Scripts for IBM MQ close system objects that may not exist.
                    "ALT" | "ALTER" => {
                        changes
                            && !(is_unknown
                                && (name.starts_with("SYSTEM.") || summary.settled.contains(name)))
                    }
                    _ => !is_unknown,
                }
            }
        }
    }

    /// The current value, if known, of each access attribute to which the clauses give another.
    fn replaced_values(&self, clauses: &[Clause]) -> Vec<Option<String>> {
        let current = |keyword: &str| {
            let noun = clauses.get(1)?;
            let value = match noun.keyword.as_str() {
                "QMGR" => self.objects.attributes.settings().get(keyword).cloned(),
                "CHL" | "CHANNEL" => self
                    .objects
                    .channels
                    .get(&ChannelName::new(value(noun)).ok()?)?
                    .setting(keyword),
                _ => self
                    .objects
                    .queues
                    .get(&QueueName::new(value(noun)).ok()?)?
                    .setting(keyword),
            };
            Some(value?.as_str()?.trim().to_owned())
        };
        let given = clauses.iter().filter(|it| is_keyword(&it.keyword));
        let pairs = given.map(|it| (current(&it.keyword), value(it).trim()));
        pairs
            .filter(|(old, new)| old.as_deref() != Some(new))
            .map(|(old, _)| old)
            .collect()
    }

    fn exists(&self, name: &str) -> bool {
        ChannelName::new(name).is_ok_and(|it| self.objects.channels.contains_key(&it))
            || QueueName::new(name).is_ok_and(|it| self.objects.queues.contains_key(&it))
            || KeptName::new(KeptKind::AuthenticationInformation, name)
                .is_ok_and(|it| self.objects.kept.contains_key(&it))
    }

    fn summary(&self) -> &Summary {
        self.summary.get_or_init(|| {
            let mut summary = Summary::default();
            for command in self.commands {
                summary.add(command);
            }
            summary
        })
    }
}

fn value(clause: &Clause) -> &str {
    clause
        .items
        .iter()
        .flatten()
        .next()
        .map_or("", |it| &it.text)
}

/// The verb and the object's name.
fn subject(clauses: &[Clause]) -> Option<(&str, &str)> {
    let [verb, noun] = clauses.first_chunk()?;
    Some((&verb.keyword, value(noun)))
}

fn is_for_clients(clauses: &[Clause]) -> bool {
    clauses
        .iter()
        .any(|it| it.keyword == "CHLTYPE" && value(it) == "CLNTCONN")
}

fn is_keyword(word: &str) -> bool {
    let mut all = KEYWORDS
        .iter()
        .chain(CHANNEL_IDENTITY)
        .chain(CHANNEL_LIMITS);
    all.any(|it| it.eq_ignore_ascii_case(word))
}

fn is_misspelt(command: &str) -> bool {
    parse(command).is_err_and(|it| it.suggestion.as_deref().is_some_and(is_keyword))
}

fn controls_access(command: &str) -> bool {
    match lex(command) {
        Ok(clauses) => clauses.iter().any(|it| is_keyword(&it.keyword)) || is_misspelt(command),
        Err(_) => command
            .split(|it: char| !it.is_ascii_alphanumeric())
            .any(is_keyword),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Rehearsal;

    /// The last command of each line fails. `+` marks a missed restriction.
    const CASES: &str = "\
+SET AUTHREC PROFILE(PAY) OBJTYPE(QUEUE) GROUP('g') AUTHADD(NON)
+SET AUTHRC PROFILE(PAY) OBJTYPE(QUEUE) GROUP('g') AUTHADD(NONE)
+set chlauth(OLD) type(blockuser) userlist('eve)
+ALTER CHANNEL(OLD) CHLTYPE(SVRCONN) MCAUSR('few')
+ALTER CHANNEL(ODL) CHLTYPE(SVRCONN) MCAUSER('few')
+ALTER QMGR CONAUTH(USERS)
+ALTER QALIAS(NONE) TARGET(PUBLIC)
+MCAUSER('few')
+
+DEFINE CHANNEL(OLD) CHLTYPE(SVRCONN) MCAUSER('few') MAXINST(X) REPLACE
+DEFINE CHANNEL(NEW) CHLTYPE(SVRCONN);DEFINE CHANNEL(NEW) CHLTYPE(SVRCONN) MCAUSR('few') REPLACE
-DEFINE CHANNEL(NEW) CHLTYPE(SVRCONN) MCAUSR('few') REPLACE
-DEFINE CHANNEL(OLD) CHLTYPE(SVRCONN) MCAUSER('few')
+DEFINE CHANNEL(OLD) CHLTYPE(SVRCONN) SSLPEER('CN=a')
-DEFINE CHANNEL(OLD) CHLTYPE(SVRCONN) MCAUSER('many') SSLCIPH(' ') UNHEARDOF(1) REPLACE
+DEFINE CHANNEL(OLD) CHLTYPE(SVRCONN) REPLACE;ALTER CHANNEL(OLD) CHLTYPE(SVRCONN) MCAUSER('many') UNHEARDOF(1)
-ALTER QMGR CHLAUTH(ENABLED) CONNAUTH(' ') UNHEARDOF(1)
+SET CHLAUTH(OLD) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)
-DEFINE CHANNEL(OLD) CHLTYPE(CLNTCONN) SSLPEER('CN=a') HBINT(X)
-DEFINE QLOCAL(A);DEFINE QALIAS(A) TARGET(B) REPLACE
-DEFINE QLOCAL(TARGET) DESCR('AUTHREC') MAXDEPTH(X)
-DELETE CHANNEL(OLD);ALTER CHANNEL(OLD) CHLTYPE(SVRCONN) MCAUSER('few')
-ALTER CHANNEL(SYSTEM.OTHER) CHLTYPE(SVRCONN) MCAUSER('few')
-ALTER CHANNEL(ODL) CHLTYPE(SVRCONN) MAXINST(1)
-DELETE AUTHREC PROFILE(PAY) OBJTYPE(QUEUE) GROUP('g')
-SET CHLAUTH(A) TYPE(ADDRESSMAP) ADDRESS('*') ACTION(REMOVE)
-SET CHLAUTH(A) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS);SET CHLAUTH(A) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)
-DISPLAY CHLAUTH(A) NOTHING";

    fn run(definitions: &mut Rehearsal, command: &str) -> Result<(), ReasonCode> {
        let statement = parse(command).map_err(|_| mqrccf::COMMAND_FAILED)?;
        definitions
            .apply(statement.action().unwrap())
            .map(drop)
            .map_err(|it| it.reason())
    }

    #[test]
    fn only_a_failure_that_leaves_access_wider_counts() {
        let mut before = Rehearsal::new();
        run(
            &mut before,
            "DEFINE CHANNEL(OLD) CHLTYPE(SVRCONN) MCAUSER('many')",
        )
        .unwrap();
        run(
            &mut before,
            "SET CHLAUTH(OLD) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(CHANNEL)",
        )
        .unwrap();
        for case in CASES.lines() {
            let (mark, script) = case.split_at(1);
            let commands = Vec::from_iter(script.split(';').map(str::to_owned));
            let (last, earlier) = commands.split_last().unwrap();
            let mut definitions = before.clone();
            for command in earlier {
                run(&mut definitions, command).unwrap();
            }
            let reason = run(&mut definitions, last).expect_err(case);
            let restrictions = Restrictions::new(before.queue_manager(), &commands);
            assert_eq!(
                restrictions.is_missed(last, reason),
                mark == "+",
                "{case}: {reason}"
            );
        }
    }
}
