//! Scripts that give access to a queue before they fail to empty it.

use super::*;
use crate::resumes_access;
use crate::tests::interim_access;

const CONNECT: &str = "SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('eve') AUTHADD(CONNECT)";

/// The ways to suspend and resume the access of applications to the queue `$`.
const SUSPENSIONS: [(&str, &str); 6] = [
    ("STOP CHANNEL(A)", "START CHANNEL(A)"),
    (
        "ALTER QL(PAY.EU) GET(DISABLED);ALTER QL(OPEN) GET(DISABLED)",
        "ALTER QL($) GET(ENABLED)",
    ),
    (
        "ALTER CHANNEL(A) CHLTYPE(SVRCONN) MAXINST(0)",
        "ALTER CHANNEL(A) CHLTYPE(SVRCONN) MAXINST(9)",
    ),
    ("DELETE CHANNEL(A)", "DEFINE CHANNEL(A) CHLTYPE(SVRCONN)"),
    (
        "SET CHLAUTH(A) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)",
        "SET CHLAUTH(A) TYPE(ADDRESSMAP) ACTION(REMOVEALL)",
    ),
    ("DELETE AUTHREC OBJTYPE(QMGR) PRINCIPAL('eve')", CONNECT),
];

#[test]
fn regression_suspended_access_is_not_resumed_for_a_reader_who_was_added_meanwhile() {
    let mut before = base();
    interim_access::run(&mut before, CONNECT);
    for (suspend, resume) in SUSPENSIONS {
        for (middle, queue, is_withheld) in [
            ("+$;!CLEAR QL($)", "PAY.EU", true),
            ("+IN;~MOVE QL($) TOQLOCAL(EMPTY)", "PAY.EU", true),
            ("+$;DELETE QL($)", "PAY.EU", true),
            (
                "MOVE QL(PAY.EU) TOQLOCAL($);!MOVE QL($) TOQLOCAL(EMPTY)",
                "OPEN",
                true,
            ),
            ("+$;CLEAR QL($)", "PAY.EU", false),
            ("!CLEAR QL($);!CLEAR QL(OWN)", "PAY.EU", false),
            ("+$;~MOVE QL($) TOQLOCAL(OPEN)", "PAY.EU", false),
            (
                "+$;!CLEAR QL($);DELETE AUTHREC PROFILE($) #",
                "PAY.EU",
                false,
            ),
        ] {
            let script = format!("{suspend};{middle};{resume}").replace('$', queue);
            let last = script.matches(';').count();
            assert_eq!(
                run(&before, &script, Guard::Whole).withheld,
                is_withheld.then_some(last).as_slice(),
                "{script}"
            );
        }
    }
}

#[test]
fn regression_a_repeated_script_does_not_resume_the_access_that_it_has_withheld() {
    let mut before = base();
    interim_access::run(
        &mut before,
        "DEFINE CHANNEL(STOPPED) CHLTYPE(SVRCONN);ALTER QL(OWN) GET(DISABLED)",
    );
    for (first, withheld) in [
        ("!CLEAR QL(OWN)", vec![2, 3]),
        ("!MOVE QL(OWN) TOQLOCAL(OPEN)", vec![]),
    ] {
        let script = format!("+OWN;{first};START CHANNEL(STOPPED);ALTER QL(OWN) GET(ENABLED)");
        assert_eq!(
            run(&before, &script, Guard::Whole).withheld,
            withheld,
            "{script}"
        );
    }
}

#[test]
fn a_grant_counts_as_early_only_if_leftovers_would_have_unintended_readers() {
    for (script, expected) in [
        (
            "DELETE QL(OWN);MOVE QL(PAY.EU) TOQLOCAL(OWN) TYPE(ADD);DELETE QL(OWN)",
            "OWN",
        ),
        ("DELETE QL(PAY.EU);+PAY.EU;DELETE QL(PAY.EU)", ""),
        (
            "MOVE QL(PAY.EU) TOQLOCAL(X);MOVE QL(PAY.EU) TOQLOCAL(OPEN);MOVE QL(OPEN) TOQLOCAL(EMPTY)",
            "OPEN",
        ),
        (
            "+PAY.EU;MOVE QL(PAY.EU) TOQLOCAL(EMPTY);DELETE QL(PAY.EU);DEFINE QL(PAY.EU);MOVE QL(EMPTY) TOQLOCAL(PAY.EU);+PAY.EU",
            "",
        ),
        (
            "+PAY.EU;DELETE QL(PAY.EU);DELETE AUTHREC PROFILE(PAY.EU) #",
            "",
        ),
        (
            "DEFINE QL(T) BOQNAME(OPEN);MOVE QL(PAY.EU) TOQLOCAL(T);MOVE QL(T) TOQLOCAL(EMPTY)",
            "T",
        ),
        (
            "+PAY.EU;MOVE QL(PAY.EU) TOQLOCAL(EMPTY);DELETE QL(PAY.EU) PURGE",
            "PAY.EU",
        ),
        ("ALTER QL(PAY.EU) BOQNAME(OPEN);CLEAR QL(PAY.EU)", "PAY.EU"),
        (
            "DEFINE CHANNEL(B) CHLTYPE(SVRCONN);CLEAR QL(OWN);CLEAR QL(X)",
            "OWN",
        ),
        (
            "+PAY.EU;MOVE QL(PAY.EU) TOQLOCAL(EMPTY);CLEAR QL(PAY.EU);+EMPTY",
            "",
        ),
        (
            "+PAY.EU;CLEAR QL(PAY.EU);DELETE AUTHREC PROFILE(PAY.EU) #",
            "",
        ),
        (
            "+EMPTY;CLEAR QL(EMPTY);+OWN;CLEAR QL(OWN);CLEAR QL(PAY.EU);+PAY.EU",
            "",
        ),
        (
            "DEFINE QL(T);+T;MOVE QL(OWN) TOQLOCAL(T);DELETE QL(OWN);DEFINE QL(OWN);+OWN;MOVE QL(T) TOQLOCAL(OWN);DELETE QL(T)",
            "",
        ),
    ] {
        let grants = early_grants(
            base().queue_manager(),
            &commands(script),
            filled(),
            Remainder::Here,
            |_| false,
        );
        assert_eq!(
            String::from_iter(grants.keys().map(QueueName::as_str)),
            expected,
            "{script}"
        );
    }
}

/// An import can know before its start that the first command of `tail` fails.
fn is_safe_if_foreseen(before: &Rehearsal, head: &str, tail: &str) -> bool {
    let (position, script) = (
        commands(head).len(),
        [commands(head), commands(tail)].concat(),
    );
    let mut failures = ScriptFailures::new(
        Restrictions::new(before.queue_manager(), &script),
        BTreeSet::new(),
    );
    failures.note(before.queue_manager(), position, ReasonCode::Q_NOT_EMPTY);
    failures.note_remainder(position, &script[position], Remainder::Here);
    failures.update(0);
    // Refusing the grant itself is safe too.
    let withheld = failures.withheld();
    withheld.contains_key(&(position - 1)) || withheld.keys().next() > Some(&position)
}

/// If a first run refuses `resume`, so must a second run, and one that has lost the first definitions. Returns how often it does.
fn count_lasting_refusals(
    before: &Rehearsal,
    queue: &str,
    grant: &str,
    (suspend, resume): (&str, &str),
) -> usize {
    let failures = [
        "!CLEAR QL($)",
        "~MOVE QL($) TOQLOCAL(EMPTY) TYPE(ADD)",
        "DELETE QL($);DEFINE QL($)",
        "^CLEAR QL($)",
    ];
    let is_refused = |node: &mut Node, earlier: &[String], script: &str, guard| {
        run_on(node, earlier, script, guard)
            .withheld
            .contains(&script.matches(';').count())
    };
    let mut count = 0;
    for failure in failures {
        let [head, tail] =
            [[suspend, grant], [failure, resume]].map(|it| it.join(";").replace('$', queue));
        let (script, mut node) = (format!("{head};{tail}"), Node::new(before));
        if !is_refused(&mut node, &[], &script, Guard::Whole) {
            continue;
        }
        count += 1;
        assert!(
            is_safe_if_foreseen(before, &head, &tail),
            "foreseen: {script}"
        );
        assert!(
            is_refused(&mut node, &[], &script, Guard::Whole),
            "second run: {script}"
        );
        assert!(
            is_refused(&mut node, &[], &script, Guard::Startup),
            "at startup: {script}"
        );
        let mut node = Node::new(before);
        run_on(&mut node, &[], &head, Guard::None);
        node.stopped = crate::treated_as_stopped(
            (before.queue_manager(), &BTreeSet::new()),
            (node.state.queue_manager(), &node.stopped),
        );
        // Messages on other members refuse a sender's START only along with its new partner, which is set by now.
        let may_start = failure.starts_with('^') && resume == "START CHANNEL(OUT)";
        assert_eq!(
            is_refused(&mut node, &commands(&head), &tail, Guard::Running),
            !may_start,
            "late export: {script}"
        );
        let (objects, script, queue) = (
            before.queue_manager(),
            commands(&script),
            queue.parse().unwrap(),
        );
        let grants = early_grants(objects, &script, filled(), Remainder::Here, |_| false);
        assert!(
            grants.contains_key(&queue)
                && resumes_access(objects, &script, &queue, suspend == "PING QMGR", |_| false),
            "replica: {script:?}"
        );
        assert!(
            !resumes_access(
                objects,
                script.split_last().unwrap().1,
                &queue,
                false,
                |_| false
            ),
            "{script:?}"
        );
    }
    count
}

#[test]
fn regression_no_later_run_resumes_access_for_an_early_grant() {
    let recreate = "DELETE CHANNEL(A);DEFINE CHANNEL(A) CHLTYPE(SVRCONN)";
    let others = [
        "STOP CHANNEL(A)",
        "ALTER CHANNEL(A) CHLTYPE(SVRCONN) MAXINST(0)",
    ]
    .map(|it| (it, recreate));
    let mut suspensions = SUSPENSIONS.into_iter().chain(others).cycle();
    for (setup, queue, grant) in [
        ("PING QMGR", "PAY.EU", "+$"),
        ("PING QMGR", "PAY.EU", "+PAY.*"),
        ("PING QMGR", "PAY.EU", "+IN"),
        ("+VIA", "PAY.EU", "DEFINE QALIAS(VIA) TARGET($)"),
        (
            "+PAY.*;SET AUTHREC PROFILE(PAY.EU) # AUTHADD(NONE)",
            "PAY.EU",
            "DELETE AUTHREC PROFILE($) #",
        ),
        ("PING QMGR", "PAY.EU", "ALTER QMGR AUTHREC(DISABLED)"),
        ("PING QMGR", "OPEN", "MOVE QL(PAY.EU) TOQLOCAL($) TYPE(ADD)"),
        ("PING QMGR", "PAY.EU", "ALTER QL($) BOQNAME(OPEN)"),
        ("PING QMGR", "PAY.EU", "ALTER QMGR DEADQ(OPEN)"),
        (
            "DEFINE QL(BO);ALTER QL(PAY.EU) BOQNAME(BO)",
            "PAY.EU",
            "+BO",
        ),
        (
            "ALTER QL(PAY.EU) BOQNAME(R)",
            "PAY.EU",
            "DEFINE QREMOTE(R) RNAME(R) RQMNAME(X)",
        ),
        (
            "ALTER QMGR DEADQ(PAY.EU)",
            "PAY.EU",
            "DEFINE DLQRULE(R) SEQ(1) DLQACT(RETRY)",
        ),
        ("+PAY.EU", "PAY.EU", "DEFINE CHANNEL(B) CHLTYPE(SVRCONN)"),
    ] {
        let mut node = Node::new(&base());
        assert!(!run_on(&mut node, &[], &format!("{CONNECT};{setup}"), Guard::None).has_failure);
        // The plain grant meets all of them. Every pair would take too long.
        for suspension in suspensions.by_ref().take(if grant == "+$" { 8 } else { 1 }) {
            assert!(
                count_lasting_refusals(&node.state, queue, grant, suspension) > 0,
                "{grant} {suspension:?}"
            );
        }
    }
}

#[test]
fn regression_no_later_run_releases_leftovers_to_a_new_partner() {
    let mut before = base();
    interim_access::run(
        &mut before,
        "ALTER QL(X) TRIGGER;ALTER CHANNEL(OUT) CHLTYPE(SDR) SSLCIPH(ANY) SSLPEER('CN=a')",
    );
    for (channel, grant) in [
        ("OUT", "ALTER CHANNEL(OUT) CHLTYPE(SDR) CONNAME('b')"),
        ("OUT", "ALTER CHANNEL(OUT) CHLTYPE(SDR) SSLPEER('CN=b')"),
        (
            "OUT",
            "ALTER QL(X) NOTRIGGER;DELETE CHANNEL(OUT);DEFINE CHANNEL(OUT) CHLTYPE(SDR) CONNAME('b') XMITQ(X)",
        ),
        (
            "NEW",
            "DEFINE CHANNEL(NEW) CHLTYPE(SDR) CONNAME('b') XMITQ(X)",
        ),
    ] {
        let [stop, start] = ["STOP", "START"].map(|it| format!("{it} CHANNEL({channel})"));
        for suspension in [
            (stop.as_str(), start.as_str()),
            ("PING QMGR", &start),
            (
                "ALTER QL(X) GET(DISABLED) NOTRIGGER",
                "ALTER QL(X) GET(ENABLED)",
            ),
            ("ALTER QL(X) NOTRIGGER", "ALTER QL(X) TRIGGER"),
        ] {
            assert!(
                count_lasting_refusals(&before, "X", grant, suspension) >= 3,
                "{grant} {suspension:?}"
            );
        }
    }
}

#[test]
fn regression_a_move_to_the_target_of_a_reused_scratch_queue_is_known_to_fail() {
    let script = commands(
        "DEFINE QL(T);DEFINE QL(U);MOVE QL(X) TOQLOCAL(T);MOVE QL(T) TOQLOCAL(U);MOVE QL(OWN) TOQLOCAL(T);MOVE QL(T) TOQLOCAL(EMPTY);+PAY.EU;MOVE QL(PAY.EU) TOQLOCAL(EMPTY)",
    );
    let grants = early_grants(
        base().queue_manager(),
        &script,
        filled(),
        Remainder::Here,
        |_| false,
    );
    assert_eq!(
        grants[&QueueName::new("PAY.EU").unwrap()].position,
        script.len()
    );
}

#[test]
fn a_command_that_admits_no_application_resumes_no_grant() {
    let mut node = Node::new(&base());
    run_on(&mut node, &[], "+X", Guard::None);
    let outcome = run(
        &node.state,
        "+X;!CLEAR QL(X);ALTER QL(X) TRIGGER",
        Guard::Whole,
    );
    assert!(outcome.withheld.is_empty());
    let (script, queue) = (
        commands("+OWN;CLEAR QL(OWN);START CHANNEL(A)"),
        "OWN".parse().unwrap(),
    );
    for is_stopped in [false, true] {
        assert_eq!(
            resumes_access(node.state.queue_manager(), &script, &queue, false, |_| {
                is_stopped
            }),
            is_stopped
        );
    }
}

#[test]
fn a_new_channel_counts_as_resuming_access_only_if_the_queue_has_messages() {
    let (script, queue) = (
        commands("+OWN;CLEAR QL(OWN);DEFINE CHANNEL(B) CHLTYPE(SVRCONN)"),
        "OWN".parse().unwrap(),
    );
    for counts in [false, true] {
        assert_eq!(
            resumes_access(base().queue_manager(), &script, &queue, counts, |_| false),
            counts
        );
    }
}

#[test]
fn regression_a_generic_record_gives_a_misspelt_target_no_readers() {
    let script =
        "+O*;STOP CHANNEL(A);+PAY.EU;MOVE QL(PAY.EU) TOQLOCAL(OPNE) TYPE(ADD);START CHANNEL(A)";
    assert_eq!(run(&base(), script, Guard::Whole).withheld, [4]);
    let grants = early_grants(
        base().queue_manager(),
        &commands(script),
        filled(),
        Remainder::Here,
        |_| false,
    );
    assert_eq!(grants[&QueueName::new("PAY.EU").unwrap()].position, 4);
}

#[test]
fn regression_a_second_run_does_not_recreate_a_stopped_sender_or_an_inhibited_alias() {
    for script in [
        "STOP CHANNEL(OUT);ALTER CHANNEL(OUT) CHLTYPE(SDR) CONNAME('b');!CLEAR QL(X);DELETE CHANNEL(OUT);DEFINE CHANNEL(OUT) CHLTYPE(SDR) CONNAME('b') XMITQ(X)",
        "ALTER QALIAS(IN) GET(DISABLED);+I*;!CLEAR QL(PAY.EU);DELETE QALIAS(IN);DEFINE QALIAS(IN) TARGET(PAY.EU)",
    ] {
        let mut node = Node::new(&base());
        for _ in 0..2 {
            assert!(
                run_on(&mut node, &[], script, Guard::Whole)
                    .withheld
                    .contains(&4),
                "{script}"
            );
        }
    }
}

#[test]
fn regression_a_repeated_grant_does_not_make_a_startup_script_strand_messages() {
    let mut before = base();
    interim_access::run(&mut before, "DEFINE CHANNEL(STOPPED) CHLTYPE(RCVR)");
    for script in [
        "@;STOP CHANNEL(OUT);DELETE QL(X);START CHANNEL(OUT)",
        "STOP CHANNEL(OUT);@;DELETE QL(X);START CHANNEL(OUT)",
        "@;DELETE QL(X);START CHANNEL(OUT)",
        "+OWN;DELETE CHANNEL(A);DELETE QL(OWN);DEFINE CHANNEL(A) CHLTYPE(SVRCONN) MCAUSER('bob')",
        "+OWN;STOP CHANNEL(A);DELETE QL(OWN);DEFINE CHANNEL(B) CHLTYPE(SVRCONN)",
        "SET AUTHREC OBJTYPE(QMGR) GROUP('a') AUTHADD(CONNECT);+OWN;DELETE QL(OWN);SET AUTHREC OBJTYPE(QMGR) GROUP('b') AUTHADD(CONNECT)",
        "DEFINE CHANNEL(A) CHLTYPE(SVRCONN) REPLACE;+OWN;DELETE QL(OWN);ALTER CHANNEL(A) CHLTYPE(SVRCONN) MCAUSER('bob')",
        "STOP CHANNEL(STOPPED);+OWN;DELETE QL(OWN);DEFINE CHANNEL(B) CHLTYPE(SVRCONN)",
        "DELETE CHANNEL(A);DEFINE CHANNEL(A) CHLTYPE(SVRCONN);+OWN;DELETE QL(OWN);DEFINE CHANNEL(B) CHLTYPE(SVRCONN)",
        "+OWN;^CLEAR QL(OWN);DELETE CHANNEL(B);DEFINE CHANNEL(B) CHLTYPE(SVRCONN)",
    ] {
        let script = script.replace(
            '@',
            "DEFINE CHANNEL(OUT) CHLTYPE(SDR) CONNAME('a') XMITQ(X) REPLACE",
        );
        assert!(
            run(&before, &script, Guard::Startup).withheld.is_empty(),
            "{script}"
        );
    }
}

#[test]
fn regression_an_early_grant_does_not_let_a_predecessor_be_purged() {
    let (before, script) = (
        base(),
        commands(
            "DELETE QL(OWN) PURGE;+V*;SET AUTHREC PROFILE(PAY.EU) OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET);DELETE QL(PAY.EU);DEFINE QALIAS(VIA) TARGET(PAY.EU)",
        ),
    );
    let mut failures = ScriptFailures::new(
        Restrictions::new(before.queue_manager(), &script),
        BTreeSet::new(),
    );
    failures.note(before.queue_manager(), 3, ReasonCode::Q_NOT_EMPTY);
    failures.update(0);
    assert_eq!(Vec::from_iter(failures.withheld().keys().copied()), [0, 4]);
}

#[test]
fn regression_no_later_run_replaces_a_suspended_channel_under_another_name() {
    for suspend in ["DELETE CHANNEL(A)", "STOP CHANNEL(A)"] {
        let suspension = (suspend, "DEFINE CHANNEL(B) CHLTYPE(SVRCONN)");
        assert_eq!(
            count_lasting_refusals(&base(), "PAY.EU", "+$", suspension),
            4
        );
    }
}

#[test]
fn regression_an_unchanged_script_restarts_its_sender() {
    let define = "DEFINE CHANNEL(OUT) CHLTYPE(SDR) CONNAME('a') XMITQ(X) REPLACE";
    for first in [
        "PING QMGR",
        "STOP CHANNEL(OUT)",
        "STOP CHANNEL(OUT);DELETE CHANNEL(OUT)",
    ] {
        let (mut node, script) = (
            Node::new(&base()),
            format!("{first};{define};DELETE QL(X);START CHANNEL(OUT)"),
        );
        for guard in [Guard::Running, Guard::Whole, Guard::Startup] {
            assert!(
                run_on(&mut node, &[], &script, guard).withheld.is_empty(),
                "{script}"
            );
        }
    }
    let (before, stopped) = (base(), ["OUT".parse().unwrap()].into());
    assert!(
        crate::treated_as_stopped(
            (before.queue_manager(), &BTreeSet::new()),
            (before.queue_manager(), &stopped)
        )
        .is_empty()
    );
    // Its START is refused, but it may be running.
    let mut node = Node::new(&base());
    run_on(
        &mut node,
        &[],
        &format!("{define};!CLEAR QL(X);START CHANNEL(OUT)"),
        Guard::Whole,
    );
    assert!(!node.stopped.iter().any(|it| it.as_str() == "OUT"));
}
