//! Scripts whose purges are skipped.

use std::collections::BTreeSet;

use ferrymq_mqsc::{Statement, parse};
use ferrymq_types::QueueName;
use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::interim_access::{BASE, reachable, run};
use crate::{Rehearsal, needed_purge, purged_queue};

/// Eve may read `OPEN` and `OWN`.
const QUEUES: &str = "DEFINE QLOCAL(OPEN);DEFINE QLOCAL(OWN);DEFINE QLOCAL(EMPTY);DEFINE QLOCAL(X) USAGE(XMITQ);\
    DEFINE CHANNEL(OUT) CHLTYPE(SDR) CONNAME('a') XMITQ(X);SET AUTHREC PROFILE(OPEN) # AUTHADD(GET);SET AUTHREC PROFILE(OWN) # AUTHADD(GET)";

/// Each line has the queue whose purge is needed, and a script.
const CASES: &str = "\
PAY.EU:CLEAR QL(PAY.EU);SET AUTHREC PROFILE(PAY.EU) # AUTHADD(BROWSE)
PAY.EU:CLEAR QL(PAY.EU);SET AUTHREC PROFILE(IN) # AUTHADD(GET)
PAY.EU:CLEAR QL(PAY.EU);DEFINE CHANNEL(B) CHLTYPE(SVRCONN)
PAY.EU:CLEAR QL(PAY.EU);ALTER QMGR AUTHREC(DISABLED)
PAY.EU:CLEAR QL(PAY.EU);DELETE QL(PAY.EU);SET AUTHREC PROFILE('PAY.*') # AUTHADD(GET)
PAY.EU:CLEAR QL(PAY.EU);MOVE QL(PAY.EU) TOQLOCAL(OPEN)
PAY.EU:CLEAR QL(PAY.EU);MOVE QL(PAY.EU) TOQLOCAL(X) TYPE(ADD)
PAY.EU:CLEAR QL(PAY.EU);MOVE QL(PAY.EU) TOQLOCAL(FAR) TYPE(ADD)
PAY.EU:SET AUTHREC PROFILE(PAY.EU) # AUTHADD(NONE);SET AUTHREC PROFILE('PAY.*') # AUTHADD(GET);\
    CLEAR QL(PAY.EU);MOVE QL(PAY.EU) TOQLOCAL(EMPTY);DELETE QL(PAY.EU);DEFINE QALIAS(PAY.EU) TARGET(EMPTY)
PAY.EU:MOVE QL(PAY.EU) TOQLOCAL(X);CLEAR QL(PAY.EU);SET AUTHREC PROFILE(IN) # AUTHADD(GET)
EMPTY:MOVE QL(PAY.EU) TOQLOCAL(EMPTY);CLEAR QL(EMPTY);SET AUTHREC PROFILE(EMPTY) # AUTHADD(GET)
OWN:CLEAR QL(OWN);SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('eve') AUTHADD(CONNECT)
OWN:DELETE QL(OWN) PURGE;DEFINE QL(OWN);MOVE QL(PAY.EU) TOQLOCAL(OWN) TYPE(ADD)
OWN:DELETE QL(OWN) PURGE;DEFINE QL(OWN);DEFINE SUB(S) TOPICSTR('s') DEST(OWN)
X:CLEAR QL(X);MOVE QL(PAY.EU) TOQLOCAL(X);SET AUTHREC PROFILE(IN) # AUTHADD(GET)
X:CLEAR QL(X);ALTER CHANNEL(OUT) CHLTYPE(SDR) CONNAME('b')
:CLEAR QL(X);ALTER CHANNEL(OUT) CHLTYPE(SDR) HBINT(1)
:CLEAR QL(PAY.EU);SET AUTHREC PROFILE(PAY.EU) # AUTHADD(PUT)
:CLEAR QL(PAY.EU);SET AUTHREC PROFILE('pay-slips') # AUTHADD(GET)
:CLEAR QL(EMPTY);CLEAR QL(NONE);DEFINE CHANNEL(B) CHLTYPE(SVRCONN)
:DELETE QL(OWN) PURGE;DEFINE QL(OWN);DELETE AUTHREC PROFILE(OPEN) #
:CLEAR QL(OWN);MOVE QL(OWN) TOQLOCAL(OPEN)
:DELETE QL(OWN) PURGE;DEFINE QL(OWN);SET AUTHREC PROFILE(OWN) # AUTHADD(GET)
:MOVE QL(PAY.EU) TOQLOCAL(OPEN);DELETE QL(PAY.EU) PURGE;DEFINE CHANNEL(B) CHLTYPE(SVRCONN)";

pub(super) fn filled() -> BTreeSet<QueueName> {
    ["PAY.EU", "OWN", "X"].map(|it| it.parse().unwrap()).into()
}

pub(super) fn base() -> Rehearsal {
    let mut base = Rehearsal::new();
    run(&mut base, &format!("{BASE};{QUEUES}"));
    base
}

fn statements(script: &str) -> Vec<(Statement, bool)> {
    let script = script.replace('#', "OBJTYPE(QUEUE) PRINCIPAL('eve')");
    script
        .split(';')
        .map(|it| (parse(it).unwrap(), true))
        .collect()
}

#[test]
fn regression_a_purge_is_needed_if_its_messages_would_get_a_new_reader_channel_or_partner() {
    let before = base();
    for (expected, script) in CASES.lines().map(|it| it.split_once(':').unwrap()) {
        let found = needed_purge(before.queue_manager(), &statements(script), filled());
        assert_eq!(
            found.as_ref().map_or("", QueueName::as_str),
            expected,
            "{script}"
        );
    }
}

/// Who can read the message of each filled queue at some step of a script.
fn readers(
    before: &Rehearsal,
    script: &[(Statement, bool)],
    purges: bool,
) -> BTreeSet<(String, QueueName)> {
    let (mut state, mut found) = (before.clone(), reachable(before.queue_manager()));
    let mut messages = Vec::from_iter(filled().into_iter().map(|it| (it.clone(), it)));
    for (statement, _) in script {
        messages.retain(|(_, queue)| !purges || purged_queue(statement).as_ref() != Some(queue));
        let is_empty = |name: &str| messages.iter().all(|(_, it)| it.as_str() != name);
        if let Statement::MoveQueue { from, to, add } = statement {
            if let Ok((target, _)) = state.queue_manager().resolve_for_input(to)
                && (*add || (target.base.name == *to && is_empty(to.as_str())))
            {
                for (_, queue) in messages.iter_mut().filter(|(_, it)| it == from) {
                    queue.clone_from(&target.base.name);
                }
            }
        } else if !matches!(statement, Statement::Delete { name, .. } if !is_empty(name)) {
            drop(statement.action().map(|it| state.apply(it)));
        }
        for (reader, queue) in reachable(state.queue_manager()) {
            let read = messages.iter().filter(|(_, it)| *it == queue);
            found.extend(read.map(|(origin, _)| (reader.clone(), origin.clone())));
        }
    }
    found
}

#[test]
fn an_accepted_script_gives_no_message_a_reader_that_its_purges_would_have_prevented() {
    let forms = [
        "CLEAR QL($)",
        "DELETE QL($) PURGE;DEFINE QL($)",
        "CLEAR QL($);DELETE QL($);DEFINE QL($)",
        "MOVE QL($) TOQLOCAL(@) TYPE(ADD)",
        "MOVE QL($) TOQLOCAL(@)",
        "MOVE QL($) TOQLOCAL(@);DELETE QL($);DEFINE QALIAS($) TARGET(@)",
        "CLEAR QL(@);MOVE QL($) TOQLOCAL(@)",
        "SET AUTHREC PROFILE($) # AUTHADD(GET)",
        "SET AUTHREC PROFILE('$*') # AUTHADD(GET)",
    ];
    let (before, queues) = (base(), ["PAY.EU", "OWN", "OPEN", "EMPTY"]);
    let mut random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let (mut accepted, mut exposing) = (0, 0);
    for _ in 0..200 {
        let commands = [(); 4].map(|()| {
            let [form, first, step] = [forms.len(), 4, 3].map(|it| random.next_u32() as usize % it);
            forms[form]
                .replace('$', queues[first])
                .replace('@', queues[(first + step + 1) % 4])
        });
        let script = statements(&commands.join(";"));
        let is_accepted = needed_purge(before.queue_manager(), &script, filled()).is_none();
        let exposes = !readers(&before, &script, false).is_subset(&readers(&before, &script, true));
        assert!(!(is_accepted && exposes), "{commands:?}");
        accepted += usize::from(is_accepted);
        exposing += usize::from(exposes);
    }
    assert!(accepted > 50 && exposing > 10, "{accepted} {exposing}");
}
