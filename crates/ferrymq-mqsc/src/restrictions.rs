//! Tells whether a failed command was meant to restrict access, so that the rest of its script could expose messages without it.
//!
//! It goes by the words of the command, which may have a syntax error.

mod redirects;
mod removals;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use ferrymq_objects::{
    Action, AuthorityChange, AuthorityObject, AuthorityProfile, ChannelRule, KeptKind, KeptName,
    ObjectKind, Queue, QueueManager, UserSource,
};
use ferrymq_types::{ChannelName, QueueName, ReasonCode, mqrccf};

use crate::admission::{CHANNEL_IDENTITY, CHANNEL_LIMITS};
use crate::lex::{Clause, lex};
use crate::script_guard::not_run;
use crate::{Answer, Rehearsal, Statement, parse};
pub(crate) use removals::removes;

/// Besides those of channels. A record that grants can also override a wider one.
const KEYWORDS: &[&str] = &[
    "ADDRLIST", "AUTHADD", "AUTHINFO", "AUTHREC", "AUTHRMV", "CHCKCLNT", "CHLAUTH", "CONNAUTH",
    "POLICY", "TARGET", "TARGQ", "USERLIST", "USERSRC",
];

const UNKNOWN: [ReasonCode; 4] = [
    ReasonCode::NO_SUBSCRIPTION,
    ReasonCode::UNKNOWN_OBJECT_NAME,
    mqrccf::CHANNEL_NOT_FOUND,
    mqrccf::CHLAUTH_NOT_FOUND,
];

/// The commands of a script, and the definitions before it.
#[derive(Debug)]
pub struct Restrictions {
    before: Rehearsal,
    commands: Vec<String>,
    earlier: Vec<String>,
    summary: OnceLock<Summary>,
    /// The names on the routes of its moves.
    passed: OnceLock<BTreeSet<QueueName>>,
    intended: OnceLock<Box<Rehearsal>>,
}

/// What a script does, by the names of objects. The queue manager has the empty name.
#[derive(Debug, Default)]
struct Summary {
    /// The number of `DEFINE` and `ALTER` commands that set its access.
    writes: BTreeMap<String, usize>,
    /// The attributes that an `ALTER` sets.
    altered: BTreeSet<(String, String)>,
    /// Deleted, or defined with restrictions of their own.
    settled: BTreeSet<String>,
    actions: Vec<(usize, Action)>,
    /// The source and target of each `MOVE`.
    moved: BTreeSet<(QueueName, QueueName)>,
    /// The profiles in which it sets authority records.
    granted: BTreeSet<AuthorityProfile>,
}

impl Summary {
    fn add(&mut self, position: usize, command: &str) {
        let clauses = clauses(command);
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
        if verb.starts_with("ALT") && restricts {
            self.altered.extend(
                clauses
                    .iter()
                    .map(|it| (name.to_owned(), it.keyword.clone())),
            );
        }
        let statement = parse(command);
        self.actions.extend(
            statement
                .iter()
                .filter_map(|it| Some((position, it.action()?))),
        );
        match statement {
            Ok(Statement::Delete { name, .. }) => self.settled.extend([name]),
            Ok(Statement::ChangeAuthorities {
                profile,
                change: AuthorityChange::Set { .. },
                ..
            }) => self.granted.extend([profile]),
            Ok(Statement::MoveQueue { from, to, .. }) => self.moved.extend([(from, to)]),
            Ok(_) | Err(_) => {}
        }
    }
}

impl Restrictions {
    /// `commands` includes those that fail.
    #[must_use]
    pub fn new(before: &QueueManager, commands: &[String]) -> Self {
        Self::after(before, commands, &[])
    }

    /// For the rest of a script, whose earlier part had these moves, and changes of authority records and partners.
    #[must_use]
    pub fn after(before: &QueueManager, commands: &[String], earlier: &[String]) -> Self {
        Self {
            before: Rehearsal::of(before),
            commands: commands.to_vec(),
            earlier: earlier.to_vec(),
            summary: OnceLock::new(),
            passed: OnceLock::new(),
            intended: OnceLock::new(),
        }
    }

    pub(crate) const fn before(&self) -> &Rehearsal {
        &self.before
    }

    /// The commands that change definitions, with their positions.
    pub(crate) fn actions(&self) -> &[(usize, Action)] {
        &self.summary().actions
    }

    pub(crate) fn commands(&self) -> &[String] {
        &self.commands
    }

    /// The definitions if every valid command succeeds.
    pub(crate) fn intended(&self) -> &QueueManager {
        let last = self.intended.get_or_init(|| {
            let mut state = Box::new(self.before.clone());
            for (_, action) in self.actions() {
                drop(state.apply(action.clone()));
            }
            state
        });
        last.queue_manager()
    }

    pub(crate) fn earlier(&self) -> &[String] {
        &self.earlier
    }

    /// For a script that is read while it runs.
    pub(crate) fn push(&mut self, command: &str) {
        self.commands.push(command.to_owned());
        (self.summary, self.passed, self.intended) = Default::default();
    }

    /// Whether a restriction is missing if `command` fails on `objects` with `reason`. The usual answers to a script that has run before do not count.
    ///
    /// An empty command is one whose lines could not be joined.
    #[must_use]
    pub fn is_missed(&self, objects: &QueueManager, command: &str, reason: ReasonCode) -> bool {
        // Also the comments of other languages.
        let beginning = command.trim_start().to_ascii_uppercase();
        if ["DIS", "REFRESH", "#", "--", "/"]
            .iter()
            .any(|it| beginning.starts_with(it))
            && !is_joined(command)
        {
            return false;
        }
        let clauses = clauses(command);
        let Some((verb, name)) = subject(&clauses).filter(|_| !is_joined(command)) else {
            return command.is_empty() || controls_access(command);
        };
        let is_unknown = UNKNOWN.contains(&reason);
        let is_other_kind = reason == mqrccf::OBJECT_WRONG_TYPE;
        if redirects::misdirects_move(self, objects, command) {
            return true;
        }
        let deletes_object = matches!(parse(command), Ok(Statement::Delete { .. }));
        if deletes_object || !controls_access(command) || is_for_clients(&clauses) {
            // A deletion with a syntax error never runs, so no answer to it can withhold other commands.
            return parse(command).is_err() && !self.withheld(command, reason).is_empty();
        }
        let summary = self.summary();
        let is_set_twice = summary.writes.get(name).is_some_and(|it| *it > 1);
        let mut given = clauses.clone();
        // After a DEFINE without REPLACE, an ALTER updates the object that exists.
        if [
            mqrccf::OBJECT_ALREADY_EXISTS,
            mqrccf::CHANNEL_ALREADY_EXISTS,
        ]
        .contains(&reason)
        {
            given.retain(|it| {
                !(is_keyword(&it.keyword)
                    && summary
                        .altered
                        .contains(&(name.to_owned(), it.keyword.clone())))
            });
        }
        let replaced = replaced_values(objects, &given);
        let changes = is_set_twice || is_misspelt(command) || !replaced.is_empty();
        match (verb, parse(command)) {
            (_, Ok(statement)) if reason == mqrccf::CHLAUTH_ALREADY_EXISTS => {
                lacks_block(objects, &statement)
            }
            // A grant on the alias would reach whatever has its name now.
            (
                _,
                Ok(Statement::Define {
                    kind: ObjectKind::AliasQueue,
                    attributes,
                    ..
                }),
            ) => {
                let target = attributes
                    .get("TARGET")
                    .and_then(|it| QueueName::new(it.as_str()?).ok());
                // The alias was to reach the same messages.
                let follows_move = QueueName::new(name).ok().zip(target).is_some_and(|it| {
                    matches!(objects.queues.get(&it.0), Some(Queue::Local(_)))
                        && summary.moved.contains(&it)
                });
                !(replaced.is_empty() || follows_move)
                    && exists(objects, name)
                    && summary.granted.iter().any(|it| it.covers(name))
            }
            // Without REPLACE, a script leaves another value to the operator.
            (_, Ok(Statement::Define { replace: false, .. })) => {
                replaced.iter().flatten().any(String::is_empty)
            }
            // An object that does not come to exist admits nobody.
            ("DEF" | "DEFINE", _) => {
                changes && !is_other_kind && (is_set_twice || exists(objects, name))
            }
            // Scripts for IBM MQ close system objects that may not exist.
            ("ALT" | "ALTER", _) => {
                changes
                    && !(is_unknown
                        && (name.starts_with("SYSTEM.") || summary.settled.contains(name)))
            }
            _ => !is_unknown,
        }
    }

    /// If `command` is a deletion that fails with `reason`, the commands that would then open its object by removing records.
    /// Returns their positions, and the answer to give in place of running them.
    #[must_use]
    pub fn withheld(&self, command: &str, reason: ReasonCode) -> BTreeMap<usize, Answer> {
        let clauses = clauses(command);
        let (Some(("DELETE", name)), Some(noun)) = (subject(&clauses), clauses.get(1)) else {
            return BTreeMap::new();
        };
        let positions = match noun.keyword.as_str() {
            _ if !object_stays(reason) || is_for_clients(&clauses) => Vec::new(),
            "CHL" | "CHANNEL" => removals::of_channel_rules(self, name),
            "TOPIC" => removals::of_authorities(self, AuthorityObject::Topic, name),
            other if other.starts_with('Q') => {
                removals::of_authorities(self, AuthorityObject::Queue, name)
            }
            _ => Vec::new(),
        };
        let answer = || {
            not_run(
                format!(
                    "Not run, because the record protects {name}, which still exists at this point. Put this command after a successful DELETE, or run it alone."
                ),
                mqrccf::COMMAND_FAILED,
            )
        };
        positions.into_iter().map(|it| (it, answer())).collect()
    }

    fn summary(&self) -> &Summary {
        self.summary.get_or_init(|| {
            let mut summary = Summary::default();
            for (position, command) in self.commands.iter().chain(&self.earlier).enumerate() {
                summary.add(position, command);
            }
            summary
                .actions
                .retain(|(position, _)| *position < self.commands.len());
            summary
        })
    }
}

/// Whether a deletion that fails with `reason` has found its object.
pub(crate) fn object_stays(reason: ReasonCode) -> bool {
    !(UNKNOWN.contains(&reason) || reason == mqrccf::OBJECT_WRONG_TYPE)
}

/// The current value, if known, of each access attribute to which the clauses give another.
fn replaced_values(objects: &QueueManager, clauses: &[Clause]) -> Vec<Option<String>> {
    let current = |keyword: &str| {
        let noun = clauses.get(1)?;
        let value = match noun.keyword.as_str() {
            "QMGR" => objects.attributes.settings().get(keyword).cloned(),
            "CHL" | "CHANNEL" => objects
                .channels
                .get(&ChannelName::new(value(noun)).ok()?)?
                .setting(keyword),
            _ => objects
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

fn exists(objects: &QueueManager, name: &str) -> bool {
    ChannelName::new(name).is_ok_and(|it| objects.channels.contains_key(&it))
        || QueueName::new(name).is_ok_and(|it| objects.queues.contains_key(&it))
        || KeptName::new(KeptKind::AuthenticationInformation, name)
            .is_ok_and(|it| objects.kept.contains_key(&it))
}

/// With `TARGET` for its synonym. Empty if the brackets or quotes do not match.
fn clauses(command: &str) -> Vec<Clause> {
    let mut all = lex(command).unwrap_or_default();
    for clause in all.iter_mut().filter(|it| it.keyword == "TARGQ") {
        "TARGET".clone_into(&mut clause.keyword);
    }
    all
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

fn keywords() -> impl Iterator<Item = &'static str> {
    [KEYWORDS, CHANNEL_IDENTITY, CHANNEL_LIMITS]
        .into_iter()
        .flatten()
        .copied()
}

fn is_keyword(word: &str) -> bool {
    keywords().any(|it| it.eq_ignore_ascii_case(word))
}

/// Whether a stray `+` has joined the next command to it.
fn is_joined(command: &str) -> bool {
    let is_verb = |it: &Clause| {
        it.items.is_none() && ["SET", "ALTER", "DEFINE"].contains(&it.keyword.as_str())
    };
    command
        .trim_start()
        .starts_with(|it: char| it.is_ascii_alphabetic())
        && lex(command).is_ok_and(|it| it.iter().skip(1).any(is_verb))
}

fn is_misspelt(command: &str) -> bool {
    parse(command).is_err_and(|error| match &error.suggestion {
        Some(word) => is_keyword(word),
        // After a missing `+`, an attribute stands in the place of the verb.
        None => {
            command
                .trim_start()
                .to_ascii_uppercase()
                .starts_with(&error.word.to_ascii_uppercase())
                && error.suggest(keywords()).suggestion.is_some()
        }
    })
}

fn controls_access(command: &str) -> bool {
    match lex(command) {
        Ok(clauses) => clauses.iter().any(|it| is_keyword(&it.keyword)) || is_misspelt(command),
        Err(_) => command
            .split(|it: char| !it.is_ascii_alphanumeric())
            .any(is_keyword),
    }
}

/// Whether a command sets a CHLAUTH record that blocks, while the stored record for the same callers admits them.
pub(crate) fn lacks_block(objects: &QueueManager, statement: &Statement) -> bool {
    let Statement::SetChannelRule {
        profile,
        rule_type,
        attributes,
        ..
    } = statement
    else {
        return false;
    };
    let blocks = |it: &ChannelRule| it.user_source == UserSource::NoAccess && !it.warn;
    let mut stored = objects.channel_rules.get(profile).into_iter().flatten();
    ChannelRule::from_command(profile, *rule_type, attributes)
        .is_ok_and(|given| blocks(&given) && stored.any(|it| it.is_same(&given) && !blocks(it)))
}

#[cfg(test)]
mod tests {
    use super::*;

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
+MCAUSR('few')
-MAXINST(1)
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
+DEFINE QLOCAL(A) SET AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP('g') AUTHADD(NONE)
+SET CHLAUTH(OLD) TYPE(ADDRESSMAP) ACTION(REMOVEALL);DELETE CHANNEL(OLD) NOW
+DEFINE QLOCAL(A);SET AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET);DEFINE QALIAS(A) TARGET(B) REPLACE
+DEFINE CHANNEL(NEW) CHLTYPE(SVRCONN);DEFINE CHANNEL(NEW) CHLTYPE(SVRCONN) SSLPEER('CN=a')
-DEFINE QALIAS(A) TARGQ(B);SET AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET);DEFINE QALIAS(A) TARGQ(B)
-# Set the access policy
-DISPLAY CHLAUTH(*";

    fn run(definitions: &mut Rehearsal, command: &str) -> Result<(), ReasonCode> {
        let statement = parse(command).map_err(|_| mqrccf::COMMAND_FAILED)?;
        definitions
            .apply(statement.action().unwrap())
            .map(drop)
            .map_err(|it| it.reason())
    }

    #[test]
    fn regression_an_invalid_change_of_address_counts_if_a_move_would_use_the_old_one() {
        let mut before = Rehearsal::new();
        for command in [
            "DEFINE QLOCAL(X) USAGE(XMITQ)",
            "DEFINE QLOCAL(L)",
            "DEFINE QALIAS(V) TARGET(L)",
            "DEFINE QREMOTE(R) RNAME(A) RQMNAME(X)",
            "DEFINE CHANNEL(C) CHLTYPE(SDR) CONNAME('old') XMITQ(X)",
            "DEFINE CHANNEL(OTHER) CHLTYPE(SDR) CONNAME('old') XMITQ(Y)",
        ] {
            run(&mut before, command).unwrap();
        }
        for (command, targets) in [
            (
                "ALTER CHANNEL(C) CHLTYPE(SDR) CONNAME('new') BATCHSZ(X)",
                "RX",
            ),
            ("ALTER CHANNEL(C) CHLTYPE(SDR) CONAME('new')", "RX"),
            ("ALTER CHANNEL(TYPO) CHLTYPE(SDR) CONNAME('new')", "RX"),
            ("DEFINE QREMOTE(R) RNAME(B) RQMNAM(X) REPLACE", "R"),
            ("DEFINE QREMOTE(R) RNAME(A) RQMNAME(X)", ""),
            ("DEFINE QREMOTE(R) RNAME(B) RQMNAME(X)", "R"),
            ("ALTER QREMOTE(R) RNAME(B) DEFPRTY(99)", "R"),
            ("DEFINE QREMOTE(L) RNAME(B) RQMNAME(X)", "LV"),
            ("DEFINE QALIAS(V) TARGET(OTHER)", "V"),
            ("DEFINE QALIAS(V) TARGET(L)", ""),
            ("DEFINE QLOCAL(L) MAXDEPTH(1)", ""),
            ("ALTER CHANNEL(OTHER) CHLTYPE(SDR) CONAME('new')", ""),
        ] {
            let (reason, objects) = (
                run(&mut before, command).unwrap_err(),
                before.queue_manager(),
            );
            let missed = "LRVX".chars().filter(|target| {
                let script = [
                    command.to_owned(),
                    format!("MOVE QLOCAL(A) TOQLOCAL({target}) TYPE(ADD)"),
                ];
                Restrictions::new(objects, &script).is_missed(objects, command, reason)
            });
            assert_eq!(String::from_iter(missed), targets, "{command}");
        }
    }

    #[test]
    fn regression_a_route_is_judged_when_its_move_runs() {
        let mut before = Rehearsal::new();
        for command in [
            "DEFINE QALIAS(B) TARGET(C)",
            "DEFINE QREMOTE(R) RNAME(T) RQMNAME(X)",
        ] {
            run(&mut before, command).unwrap();
        }
        for (script, is_missed) in [
            (
                "DEFINE QLOCAL(B);#(B);DELETE QLOCAL(A);MOVE QLOCAL(B) TOQLOCAL(C);DELETE QLOCAL(B)",
                false,
            ),
            (
                "DEFINE QALIAS(B) TARGET(OLD);ALTER QALIAS(B) TARGET(C);#(B)",
                false,
            ),
            (
                "DEFINE QALIAS(B) TARGET(OLD);#(B);ALTER QALIAS(B) TARGET(C)",
                true,
            ),
            (
                "DEFINE QREMOTE(R);ALTER QREMOTE(R) RNAME(T) RQMNAME(X);#(R)",
                false,
            ),
            (
                "DEFINE QLOCAL(R);MOVE QLOCAL(R) TOQLOCAL(A);DELETE QLOCAL(R);DEFINE QREMOTE(R) RNAME(T) RQMNAME(X);#(R)",
                false,
            ),
            (
                "ALTER QREMOTE(R) RNAME(NEW) DEFPRTY(99);DEFINE QALIAS(W) TARGET(R);#(W)",
                true,
            ),
        ] {
            let script = Vec::from_iter(
                script
                    .split(';')
                    .map(|it| it.replace('#', "MOVE QLOCAL(A) TYPE(ADD) TOQLOCAL")),
            );
            let (reason, objects) = (
                run(&mut before, &script[0]).unwrap_err(),
                before.queue_manager(),
            );
            assert_eq!(
                Restrictions::new(objects, &script).is_missed(objects, &script[0], reason),
                is_missed,
                "{script:?}"
            );
        }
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
                restrictions.is_missed(definitions.queue_manager(), last, reason),
                mark == "+",
                "{case}: {reason}"
            );
        }
    }
}
