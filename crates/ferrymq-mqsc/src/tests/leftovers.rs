//! Scripts that fail to empty a queue.

mod early_grants;
mod run_order;
mod suspensions;

use std::collections::BTreeSet;

use ferrymq_types::{ChannelName, QueueName, ReasonCode};
use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::interim_access::reachable;
use super::unpurged::{base, filled};
use crate::{
    Rehearsal, Remainder, Restrictions, RunningScript, ScriptFailures, Statement, Suspensions,
    early_grants, parse, purged_queue, queue_to_empty,
};

/// `!` fails, `~` moves only some messages, `^` leaves those on other members, and `-` is withheld. `+Q` lets Eve get from `Q`.
const CASES: &str = "\
~MOVE QL(PAY.EU) TOQLOCAL(EMPTY);!CLEAR QL(PAY.EU);-+PAY.EU;DEFINE SUB(S) TOPICSTR('s') DEST(OWN);+OPEN
!MOVE QL(PAY.EU) TOQLOCAL(EMPTY);-+IN;-+PAY.*;!CLEAR QL(PAY.EU);-MOVE QL(PAY.EU) TOQLOCAL(OPEN)
!CLEAR QL(PAY.EU);-ALTER QMGR AUTHREC(DISABLED)
!DELETE QL(OPEN) PURGE;DEFINE QL(OPEN);-MOVE QL(PAY.EU) TOQLOCAL(OPEN)
!DELETE QL(OPEN) PURGE;DEFINE QL(OPEN);+OPEN;MOVE QL(PAY.EU) TOQLOCAL(OPEN)
~MOVE QL(PAY.EU) TOQLOCAL(EMPTY);+PAY.EU;+EMPTY;DEFINE CHANNEL(B) CHLTYPE(SVRCONN)
~MOVE QL(PAY.EU) TOQLOCAL(EMPTY);MOVE QL(PAY.EU) TOQLOCAL(OPEN);+PAY.EU
!MOVE QL(PAY.EU) TOQLOCAL(EMPTY);-MOVE QL(OWN) TOQLOCAL(PAY.EU) TYPE(ADD);-MOVE QL(PAY.EU) TOQLOCAL(OPEN)
!CLEAR QL(OWN);-MOVE QL(PAY.EU) TOQLOCAL(OWN) TYPE(ADD);-MOVE QL(OWN) TOQLOCAL(PAY.EU) TYPE(ADD)
DELETE QL(X);MOVE QL(OWN) TOQLOCAL(X) TYPE(ADD);MOVE QL(X) TOQLOCAL(OWN)
!MOVE QL(PAY.EU) TOQLOCAL(EMPTY);CLEAR QL(EMPTY);+EMPTY;-+PAY.EU
!MOVE QL(PAY.EU) TOQLOCAL(EMPTY);!DELETE QL(PAY.EU);DEFINE QALIAS(PAY.EU) TARGET(EMPTY);+PAY.EU
!CLEAR QL(PAY.EU);+VIA;-DEFINE QALIAS(VIA) TARGET(PAY.EU);-MOVE QL(PAY.EU) TOQLOCAL(OPEN)
!CLEAR QL(PAY.EU);SET AUTHREC PROFILE(PAY.EU) # AUTHADD(PUT);DEFINE CHANNEL(B) CHLTYPE(SVRCONN)
!CLEAR QL(EMPTY);+EMPTY
ALTER QL(PAY.EU) BOQNAME(EMPTY);!CLEAR QL(PAY.EU);-+EMPTY
ALTER QL(PAY.EU) BOQNAME(BO);+B*;!CLEAR QL(PAY.EU);-DEFINE QL(BO)
DEFINE QREMOTE(R) RNAME(R) RQMNAME(FAR);ALTER QL(PAY.EU) BOQNAME(R);!CLEAR QL(PAY.EU);-DEFINE QL(FAR) USAGE(XMITQ)
DEFINE QL(DEAD);ALTER QMGR DEADQ(DEAD);!MOVE QL(PAY.EU) TOQLOCAL(EMPTY);+DEAD
ALTER QL(PAY.EU) BOQNAME(EMPTY);ALTER QMGR DEADQ(OPEN);!CLEAR QL(PAY.EU);-ALTER QL(PAY.EU) BOQNAME('')
!CLEAR QL(PAY.EU);-MOVE QL(OWN) TOQLOCAL(PAY.EU);-DEFINE CHANNEL(B) CHLTYPE(SVRCONN);-MOVE QL(PAY.EU) TOQLOCAL(EMPTY)
!CLEAR QL(PAY.EU);-ALTER QL(PAY.EU) BOQNAME(OPEN);-ALTER QMGR DEADQ(OPEN);ALTER QL(PAY.EU) BOQNAME(EMPTY)
!CLEAR QL(OWN);ALTER QL(OWN) BOQNAME(OPEN);DEFINE DLQRULE(R) SEQ(1) DLQACT(RETRY)
DEFINE DLQRULE(R) SEQ(1) DLQACT(RETRY);!CLEAR QL(OWN);-ALTER QL(OWN) USAGE(BACKOUT) DLQSVC(YES)
ALTER QMGR DEADQ(OWN);!CLEAR QL(OWN);-DEFINE DLQRULE(R) SEQ(1) DLQACT(RETRY)
SET AUTHREC PROFILE(PAY.EU) # AUTHADD(BROWSE);!CLEAR QL(PAY.EU);-+PAY.EU
SET AUTHREC PROFILE(PAY.EU) # AUTHADD(BROWSE);DELETE QL(PAY.EU);+PAY.EU
CLEAR QLOCL(PAY.EU);-+PAY.EU;-MOVE QL(PAY.EU) TOQLOCAL(OPEN);-ALTER QL(PAY.EU) BOQNAME(OPEN)
MOVE QL(OWN) TOQLOCL(EMPTY);DELETE QL(OWN);-DEFINE CHANNEL(B) CHLTYPE(SVRCONN);MOVE QL(OWN) TOQLOCAL(OPEN)
STOP CHANNEL(OUT);ALTER CHANNEL(OUT) CHLTYPE(SDR) CONNAME('b');DELETE QL(X);DEFINE QL(X) USAGE(XMITQ);-START CHANNEL(OUT)
STOP CHANNEL(OUT);ALTER CHANNEL(OUT) CHLTYPE(SDR) CONNAME('a');+X;DELETE QL(X);START CHANNEL(OUT)
DELETE AUTHREC PROFILE(OWN) #;DEFINE CHANNEL(B) CHLTYPE(SVRCONN);!CLEAR QL(OWN);-+OWN
DELETE QL(PAY.EU);DEFINE QL(PAY.EU);-+PAY.EU
+OPEN;DELETE QL(OWN);DEFINE QL(OWN);+OWN;DEFINE CHANNEL(STOPPED) CHLTYPE(SVRCONN);START CHANNEL(STOPPED)
ALTER QMGR AUTHREC(ENABLED);SET AUTHREC PROFILE(OWN) # AUTHADD(PUT);^CLEAR QL(OWN);+OWN;DEFINE CHANNEL(B) CHLTYPE(SVRCONN)
STOP CHANNEL(A);+OWN;DELETE QL(OWN);DEFINE CHANNEL(A) CHLTYPE(SVRCONN) REPLACE;START CHANNEL(A)
STOP CHANNEL(OUT);!CLEAR QL(X);ALTER CHANNEL(OUT) CHLTYPE(SDR) CONNAME('a');START CHANNEL(OUT)
MV QL(PAY.EU) TOQLOCAL(EMPTY);-+PAY.EU
DELETE QL(OWN);DEFINE CHANNEL(B) CHLTYPE(SVRCONN);MOVE QL(OWN) TOQLOCAL(OPEN)
!DELETE QL(OWN) PURGE;-DEFINE CHANNEL(B) CHLTYPE(SVRCONN);-SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('eve') AUTHADD(CONNECT)
DEFINE CHANNEL(B) CHLTYPE(SVRCONN) MCAUSER('bob');!CLEAR QL(OWN);-ALTER CHANNEL(B) CHLTYPE(SVRCONN) MCAUSER('eve')
DELETE AUTHREC PROFILE(OWN) #;DELETE CHANNEL(A);!CLEAR QL(OWN);+OWN;DEFINE CHANNEL(A) CHLTYPE(SVRCONN)
DELETE AUTHREC PROFILE(OPEN) #;MOVE QL(PAY.EU) TOQLOCAL(OPEN);!CLEAR QL(OPEN);-+OPEN
STOP CHANNEL(OUT);!CLEAR QL(X);-ALTER CHANNEL(OUT) CHLTYPE(SDR) CONNAME('b');-MOVE QL(PAY.EU) TOQLOCAL(X) TYPE(ADD);-+PAY.EU
STOP CHANNEL(OUT);ALTER CHANNEL(OUT) CHLTYPE(SDR) CONNAME('b');!CLEAR QL(X);-START CHANNEL(OUT)
STOP CHANNEL(OUT);!CLEAR QL(X);ALTER CHANNEL(OUT) CHLTYPE(SDR) HBINT(1);START CHANNEL(OUT)";

#[derive(Clone, Copy)]
enum Guard {
    None,
    Whole,
    Startup,
    Running,
}

#[derive(Default)]
struct Outcome {
    /// Who could read the messages from each filled queue at some step.
    readers: BTreeSet<(String, QueueName)>,
    /// Who can at the end, with the queue that has the message.
    last_readers: BTreeSet<((String, QueueName), QueueName)>,
    withheld: Vec<usize>,
    has_failure: bool,
}

/// The origin and the current queue of each message.
type Messages = BTreeSet<(QueueName, QueueName)>;

fn has_messages(messages: &Messages, queue: &str) -> bool {
    messages.iter().any(|(_, it)| it.as_str() == queue)
}

fn perform(
    state: &mut Rehearsal,
    messages: &mut Messages,
    command: &str,
    marked: &str,
) -> Result<(), ReasonCode> {
    let statement = parse(command)
        .ok()
        .filter(|_| !marked.starts_with('!'))
        .ok_or(ReasonCode::OBJECT_IN_USE)?;
    messages.retain(|(_, it)| purged_queue(&statement).as_ref() != Some(it));
    if let Statement::MoveQueue { from, to, add } = &statement {
        let (target, _) = state
            .queue_manager()
            .resolve_for_input(to)
            .map_err(|_| ReasonCode::UNKNOWN_OBJECT_NAME)?;
        let target = &target.base.name;
        if target == from || (!add && (target != to || has_messages(messages, to.as_str()))) {
            return Err(ReasonCode::Q_NOT_EMPTY);
        }
        let moved = Vec::from_iter(messages.extract_if(.., |(_, it)| it == from));
        messages.extend(
            moved
                .iter()
                .map(|(origin, _)| (origin.clone(), target.clone())),
        );
        messages.extend(moved.into_iter().filter(|_| marked.starts_with('~')));
    } else if matches!(&statement, Statement::Delete { name, .. } if has_messages(messages, name)) {
        return Err(ReasonCode::Q_NOT_EMPTY);
    } else if matches!(&statement, Statement::StopChannel { name, .. } if !state.queue_manager().has_channel(name))
    {
        return Err(ferrymq_types::mqrccf::CHANNEL_NOT_FOUND);
    } else if let Some(action) = statement.action() {
        state.apply(action).map_err(|it| it.reason())?;
    }
    Ok(())
}

fn commands(script: &str) -> Vec<String> {
    Vec::from_iter(script.split(';').map(|it| {
        let it = it.trim_start_matches(['!', '~', '^', '-']);
        let grant = it
            .strip_prefix('+')
            .map(|queue| format!("SET AUTHREC PROFILE('{queue}') # AUTHADD(GET)"));
        grant
            .as_deref()
            .unwrap_or(it)
            .replace('#', "OBJTYPE(QUEUE) PRINCIPAL('eve')")
    }))
}

/// What a run leaves for the next one.
struct Node {
    state: Rehearsal,
    messages: Messages,
    stopped: BTreeSet<ChannelName>,
    is_uniform: bool,
}

impl Node {
    fn new(before: &Rehearsal) -> Self {
        Self {
            state: before.clone(),
            messages: filled().into_iter().map(|it| (it.clone(), it)).collect(),
            stopped: ["STOPPED".parse().unwrap()].into(),
            is_uniform: false,
        }
    }
}

fn run(before: &Rehearsal, script: &str, guard: Guard) -> Outcome {
    run_on(&mut Node::new(before), &[], script, guard)
}

fn run_on(node: &mut Node, earlier: &[String], script: &str, guard: Guard) -> Outcome {
    let Node {
        state,
        messages,
        stopped,
        is_uniform,
    } = node;
    let (before, commands) = (state.clone(), commands(script));
    let create = if matches!(guard, Guard::Startup) {
        ScriptFailures::at_startup
    } else {
        ScriptFailures::new
    };
    let mut failures = create(
        Restrictions::after(before.queue_manager(), &commands, earlier),
        stopped.clone(),
    );
    let mut running = RunningScript::new(before.queue_manager(), earlier, stopped.clone());
    let mut outcome = Outcome {
        readers: reachable(before.queue_manager()),
        ..Outcome::default()
    };
    let mut suspensions = Suspensions::default();
    suspensions.note_members(*is_uniform);
    commands.iter().for_each(|it| suspensions.read(it));
    for (position, (command, marked)) in commands.iter().zip(script.split(';')).enumerate() {
        for queue in suspensions.uncounted() {
            let depth = if script.contains(&format!("^CLEAR QL({queue})")) {
                Remainder::Elsewhere
            } else if has_messages(messages, queue.as_str()) {
                Remainder::Here
            } else {
                Remainder::Nothing
            };
            suspensions.note_depth(queue, depth);
        }
        failures.note_suspensions(&suspensions);
        let remainder = |messages: &Messages| match queue_to_empty(command) {
            Some(it) if has_messages(messages, it.as_str()) => Remainder::Here,
            _ if marked.starts_with('^') => Remainder::Elsewhere,
            _ => Remainder::Nothing,
        };
        let is_withheld = match guard {
            Guard::None => false,
            Guard::Whole | Guard::Startup => {
                failures.update(position);
                failures.withheld().contains_key(&position)
            }
            Guard::Running => running
                .refusal(&commands[position..], &suspensions)
                .is_some(),
        };
        if is_withheld {
            outcome.withheld.push(position);
            if let Some(Ok(Statement::StopChannel { name, .. })) = failures
                .stop_instead(position)
                .or(running.stop_instead())
                .map(|it| parse(&it))
            {
                stopped.insert(name);
            }
            running.note(command, ReasonCode::OBJECT_IN_USE, remainder(messages));
            continue;
        }
        let result = perform(state, messages, command, marked);
        suspensions.note(command, result.err().unwrap_or(ReasonCode::NONE));
        if let (Ok(Statement::StopChannel { name, .. }), Ok(())) = (parse(command), result) {
            stopped.insert(name);
        } else if let Ok(Statement::StartChannel { name, .. }) = parse(command) {
            stopped.remove(&name);
        } else if let Ok(Statement::Delete { name, .. }) = parse(command) {
            stopped.retain(|it| it.as_str() != name);
        }
        if let Err(reason) = result {
            failures.note(state.queue_manager(), position, reason);
            outcome.has_failure = true;
        }
        failures.note_remainder(position, command, remainder(messages));
        running.note(
            command,
            result.err().unwrap_or(ReasonCode::NONE),
            remainder(messages),
        );
        outcome.last_readers.clear();
        for (reader, queue) in reachable(state.queue_manager()) {
            let read = messages.iter().filter(|(_, it)| *it == queue);
            outcome
                .last_readers
                .extend(read.map(|(origin, _)| ((reader.clone(), origin.clone()), queue.clone())));
        }
        outcome
            .readers
            .extend(outcome.last_readers.iter().map(|(it, _)| it.clone()));
    }
    outcome
}

#[test]
fn regression_only_the_commands_that_would_expose_leftovers_are_withheld() {
    let before = base();
    for script in CASES.lines() {
        let marked = script
            .split(';')
            .enumerate()
            .filter(|(_, it)| it.starts_with('-'));
        assert_eq!(
            run(&before, script, Guard::Whole).withheld,
            Vec::from_iter(marked.map(|(it, _)| it)),
            "{script}"
        );
    }
}

#[test]
fn regression_a_backout_route_is_restored_only_for_its_earlier_readers() {
    let mut before = base();
    super::interim_access::run(&mut before, "DEFINE QL(BO);ALTER QL(PAY.EU) BOQNAME(BO)");
    for (suspend, restore) in [
        ("DELETE QL(BO)", "DEFINE QL(BO)"),
        (
            "ALTER QL(PAY.EU) BOQNAME('')",
            "ALTER QL(PAY.EU) BOQNAME(BO)",
        ),
    ] {
        for (middle, withheld) in [("+B*", vec![3]), ("PING QMGR", vec![])] {
            let script = format!("{suspend};!CLEAR QL(PAY.EU);{middle};{restore}");
            assert_eq!(
                run(&before, &script, Guard::Whole).withheld,
                withheld,
                "{script}"
            );
        }
    }
}

#[test]
fn whichever_moves_and_purges_fail_no_message_gets_a_reader_that_success_would_have_prevented() {
    let forms = [
        "CLEAR QL($)",
        "DELETE QL($) PURGE;DEFINE QL($)",
        "MOVE QL($) TOQLOCAL(@) TYPE(ADD)",
        "MOVE QL($) TOQLOCAL(@) TYPE(ADD);CLEAR QL($);+$",
        "MOVE QL($) TOQLOCAL(@) TYPE(ADD);DELETE QL($);DEFINE QALIAS($) TARGET(@)",
        "CLEAR QL(@);MOVE QL($) TOQLOCAL(@)",
        "+$",
        "+$*",
        "DEFINE QALIAS(IN) TARGET($) REPLACE;+IN",
        "DEFINE CHANNEL(B) CHLTYPE(SVRCONN) MCAUSER('eve') REPLACE",
    ];
    let (before, queues) = (base(), ["PAY.EU", "OWN", "OPEN", "EMPTY"]);
    let mut random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let (mut below, mut prevented) = (|limit: usize| random.next_u32() as usize % limit, 0);
    let mut early = 0;
    for _ in 0..400 {
        let parts = [(); 4].map(|()| {
            let [form, first, step] = [forms.len(), 4, 3].map(&mut below);
            forms[form]
                .replace('$', queues[first])
                .replace('@', queues[(first + step + 1) % 4])
        });
        let script = parts.join(";");
        let intended = run(&before, &script, Guard::None);
        // A second MOVE from a queue is meant for its leftovers. Two changes of the alias would be one plan.
        let mut single = queues
            .iter()
            .map(|it| format!("MOVE QL({it})"))
            .chain(["+IN".to_owned()]);
        if intended.has_failure || single.any(|it| script.matches(&it).count() > 1) {
            continue;
        }
        let marked = script.split(';').map(|it| {
            format!(
                "{}{it}",
                queue_to_empty(it).map_or("", |_| ["!", "~", "!", ""][below(4)])
            )
        });
        let marked = Vec::from_iter(marked).join(";");
        let guarded = run(&before, &marked, Guard::Whole);
        assert!(
            guarded.readers.is_subset(&intended.readers),
            "{marked} {:?}",
            guarded.withheld
        );
        assert!(
            run(&before, &marked, Guard::Running)
                .readers
                .is_subset(&intended.readers),
            "{marked}"
        );
        // A single copy serves only in the last state, and only if the queues with early grants are empty.
        let grants = early_grants(
            before.queue_manager(),
            &commands(&script),
            filled(),
            Remainder::Here,
            |_| false,
        );
        let mut allowed = reachable(before.queue_manager());
        allowed.extend(intended.last_readers.into_iter().map(|(it, _)| it));
        for (_, queue) in guarded
            .last_readers
            .iter()
            .filter(|(it, _)| !allowed.contains(it))
        {
            assert!(grants.contains_key(queue), "{queue}: {marked}");
            early += 1;
        }
        prevented += usize::from(
            !run(&before, &marked, Guard::None)
                .readers
                .is_subset(&intended.readers),
        );
    }
    assert!(prevented > 10 && early > 5, "{prevented} {early}");
}

#[test]
fn a_script_that_is_read_while_it_runs_gets_the_same_refusals() {
    let mut before = base();
    super::interim_access::run(&mut before, "DEFINE QL(BO);ALTER QL(PAY.EU) BOQNAME(BO)");
    for script in CASES
        .lines()
        .chain(["!CLEAR QL(PAY.EU);DELETE QL(BO);+B*;DEFINE QL(BO)"])
    {
        let [whole, running] =
            [Guard::Whole, Guard::Running].map(|it| run(&before, script, it).withheld);
        assert_eq!(whole, running, "{script}");
    }
}
