//! Scripts whose suspension does not keep readers from an early grant.

use super::*;
use crate::ineffective_suspension;

/// `U` stands for a uniform cluster.
const INEFFECTIVE: &str = "\
U STOP CHANNEL(A)
STOP CHANNEL(TYPO)
!STOP CHANNEL(A)
STOP LISTENER(L)
stop chanel(a)
STPO CHANNEL(A)
STOPCHANNEL(A)
STOP CHANNEL(A) STATUS(INACTIVE)
STOP CHANNEL(A);DELETE CHANNEL(A);DEFINE CHANNEL(A) CHLTYPE(SVRCONN)
ALTER QL(PAY.EU) GET=DISABLED
ALTER QL(PAY.EU) GET:DISABLED
ALTER QL(TYPO) GET(DISABLED)
ALTER QL(PAY.EU) GET(DISABLD)
ALTER QL(PAY.EU) GETT(DISABLED)
ALTER CHANNEL(A) MAXINST(0)
!DEFINE CHANNEL(A) CHLTYPE(SVRCONN) MAXINSTC(0) REPLACE
DELETE CHANEL(A)
SET CHLAUTH(A) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACESS)
SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('eve') AUTHRMV(CONECT)";

/// Checks that exactly the commands with `-` are withheld, and whether a check before the run agrees for `queue`.
fn check(case: &str, queue: &str) {
    let (before, script, is_uniform) = (
        base(),
        case.trim_start_matches("U "),
        case.starts_with("U "),
    );
    let expected = Vec::from_iter(
        script
            .split(';')
            .enumerate()
            .filter(|(_, it)| it.starts_with('-'))
            .map(|(it, _)| it),
    );
    for guard in [Guard::Whole, Guard::Running] {
        let mut node = Node {
            is_uniform,
            ..Node::new(&before)
        };
        assert_eq!(
            run_on(&mut node, &[], script, guard).withheld,
            expected,
            "{case}"
        );
    }
    if !script.starts_with('!') {
        let (objects, script, queue) = (
            before.queue_manager(),
            commands(script),
            queue.parse().unwrap(),
        );
        let is_cancelled = early_grants(objects, &script, filled(), Remainder::Here, |_| false)
            .contains_key(&queue)
            && ineffective_suspension(objects, &script, &queue, true, is_uniform).is_some();
        assert_eq!(is_cancelled, !expected.is_empty(), "at startup: {case}");
    }
}

#[test]
fn regression_an_early_grant_is_refused_after_an_ineffective_suspension() {
    let mut emptyings = [
        "CLEAR QL($)",
        "!MOVE QL($) TOQLOCAL(EMPTY)",
        "MOVE QL($) TOQLOCAL(EMPTY)",
    ]
    .iter()
    .cycle();
    for suspension in INEFFECTIVE.lines() {
        for (grant, queue) in [
            ("-+$", "PAY.EU"),
            ("+VIA;-DEFINE QALIAS(VIA) TARGET($)", "PAY.EU"),
            ("-ALTER QL($) BOQNAME(OPEN)", "PAY.EU"),
            ("-MOVE QL(PAY.EU) TOQLOCAL($)", "OPEN"),
            ("-DEFINE CHANNEL(B) CHLTYPE(SVRCONN)", "OWN"),
        ] {
            let emptying = emptyings.next().unwrap();
            check(
                &format!("{suspension};{grant};{emptying};START CHANNEL(A)").replace('$', queue),
                queue,
            );
        }
    }
}

#[test]
fn a_suspension_matters_only_for_the_messages_that_it_was_to_protect() {
    for case in [
        "STOP CHANNEL(A);+$;CLEAR QL($)",
        "U STOP CHANNEL(A);CLEAR QL($);+$",
        "U STOP CHANNEL(A);START CHANNEL(A);+$;CLEAR QL($)",
        "U STOP CHANNEL(A);+EMPTY;CLEAR QL(EMPTY);CLEAR QL($)",
        "U STOP CHANNEL(A);+$;MOVE QL($) TOQLOCAL(OPEN)",
        "U STOP CHANNEL(A);ALTER QL($) GET(DISABLED);+$;CLEAR QL($);ALTER QL($) GET(ENABLED)",
        "U STOP CHANNEL(A);ALTER QL($) GET(DISABLED);+$;-ALTER QL($) GET(ENABLED);CLEAR QL($)",
        "U STOP CHANNEL(OUT);+$;CLEAR QL($)",
        "STOP CHANNEL(GONE);DELETE CHANNEL(GONE);DELETE AUTHREC PROFILE(GONE) #;+$;CLEAR QL($)",
        "STOP CHANNEL(SYSTEM.OTHER);STOP SERVICE(S);+$;CLEAR QL($)",
        "STOP CHANNEL(TYPO);-+$;DELETE QL($)",
        "ALTER QL(OWN) DESCR('get orders') WRONG;ALTER QL(OWN) GET(ENABLED) WRONG;+$;CLEAR QL($)",
        "!ALTER QL(OWN) GET(DISABLED);+$;CLEAR QL($)",
        "!ALTER QALIAS(IN) GET(DISABLED);-+IN;CLEAR QL($)",
        "U STOP CHANNEL(A);DELETE CHANNEL(A);+$;CLEAR QL($)",
        "!SET AUTHREC PROFILE(OWN) # AUTHRMV(GET);+$;CLEAR QL($)",
        "DEFINE QALIAS(IN) TARGET($) REPLACE;ALTER QL(IN) GET(DISABLED);-+IN;CLEAR QL($)",
        "STOP CHANNEL(A);-DELETE CHANNEL(A);+$;-DEFINE CHANNEL(A) CHLTYPE(SVRCONN);CLEAR QL($);START CHANNEL(A)",
        "STOP CHANNEL(A);DELETE CHANNEL(A);+$;CLEAR QL($);DEFINE CHANNEL(A) CHLTYPE(SVRCONN)",
        "STOP CHANNEL(A) STATUS(INACTIVE);STOP CHANNEL(A);+$;CLEAR QL($)",
        "STOP CHANNEL(A);!STOP CHANNEL(A);+$;CLEAR QL($)",
        "!DELETE CHANNEL(A);-+$;CLEAR QL($)",
    ] {
        check(&case.replace('$', "PAY.EU"), "PAY.EU");
    }
    check(
        "STOP CHANNEL(TYPO);MOVE QL(PAY.EU) TOQLOCAL(EMPTY);-+EMPTY;CLEAR QL(EMPTY)",
        "EMPTY",
    );
    for first in [
        "STOP CHANNEL(TYPO);-",
        "!STOP CHANNEL(OUT);-",
        "U STOP CHANNEL(A);STOP CHANNEL(OUT);",
        "STOP LISTENER(L);STOP CHANNEL(OUT);",
    ] {
        let mark = if first.ends_with('-') { "-" } else { "" };
        check(
            &format!(
                "{first}ALTER CHANNEL(OUT) CHLTYPE(SDR) CONNAME('b');CLEAR QL(X);{mark}START CHANNEL(OUT)"
            ),
            "X",
        );
    }
}

#[test]
fn without_the_definitions_only_a_disabled_queue_gets_an_early_grant() {
    let grant = "SET AUTHREC PROFILE(Q) # AUTHRMV(ALL) AUTHADD(GET)";
    for (first, is_refused) in [("PING QMGR", true), ("ALTER QL(Q) GET(DISABLED)", false)] {
        let commands = commands(&format!("STOP CHANNEL(A);{first};{grant};CLEAR QL(Q)"));
        let (mut script, mut suspensions) =
            (crate::UncheckedScript::default(), Suspensions::default());
        commands.iter().for_each(|it| suspensions.read(it));
        suspensions.note_members(true);
        suspensions.note_depth("Q".parse().unwrap(), Remainder::Here);
        for command in &commands[..2] {
            assert!(script.refusal(command, &suspensions).is_none());
            script.note(command, ReasonCode::NONE, Remainder::Nothing);
            suspensions.note(command, ReasonCode::NONE);
        }
        assert_eq!(
            script.refusal(&commands[2], &suspensions).is_some(),
            is_refused
        );
        assert_eq!(
            script.stop_instead("START CHANNEL(A)").as_ref(),
            commands.first()
        );
    }
}

#[test]
fn regression_stopping_a_shared_sender_does_not_protect_the_messages_of_other_members() {
    let script = "STOP CHANNEL(OUT);ALTER CHANNEL(OUT) CHLTYPE(SDR) CONNAME('b');^CLEAR QL(X);START CHANNEL(OUT)";
    let mut node = Node {
        is_uniform: true,
        ..Node::new(&base())
    };
    assert_eq!(
        run_on(&mut node, &[], script, Guard::Running).withheld,
        [1, 3]
    );
}

#[test]
fn regression_a_trigger_does_not_start_a_recreated_sender_for_a_new_partner() {
    for (trigger, partner, mark) in [
        ("TRIGGER", "b", "-"),
        ("TRIGGER", "a", ""),
        ("NOTRIGGER", "b", ""),
    ] {
        let define = format!("DEFINE CHANNEL(OUT) CHLTYPE(SDR) CONNAME('{partner}') XMITQ(X)");
        let recreate = format!("STOP CHANNEL(OUT);{mark}DELETE CHANNEL(OUT);{mark}{define}");
        check(
            &format!("ALTER QL(X) {trigger};{recreate};CLEAR QL(X);{mark}START CHANNEL(OUT)"),
            "X",
        );
    }
}

#[test]
fn regression_a_duplicate_chlauth_record_suspends_access_only_if_the_stored_one_blocks() {
    let rule = "SET CHLAUTH(A) TYPE(ADDRESSMAP) ADDRESS('*')";
    for (stored, mark) in [
        ("USERSRC(CHANNEL)", "-"),
        ("USERSRC(NOACCESS) WARN(YES)", "-"),
        ("USERSRC(NOACCESS)", ""),
    ] {
        check(
            &format!("{rule} {stored};{rule} USERSRC(NOACCESS);{mark}+PAY.EU;CLEAR QL(PAY.EU)"),
            "PAY.EU",
        );
    }
}

#[test]
fn regression_without_the_definitions_an_inactive_channel_allows_no_new_route() {
    for first in [
        "STOP CHANNEL(A) STATUS(INACTIVE)",
        "STOP CHANNEL(A);DELETE CHANNEL(A);DEFINE CHANNEL(A) CHLTYPE(SVRCONN)",
    ] {
        for (command, is_refused) in [
            ("DEFINE QALIAS(V) TARGET(Q)", true),
            ("DEFINE QALIAS(V) TARGET(OTHER)", false),
            ("ALTER QL(Q) BOQNAME(OTHER)", true),
            ("ALTER QL(OTHER) BOQNAME(Q)", false),
            ("ALTER CHANNEL(B) CHLTYPE(SDR) CONNAME('b')", true),
            ("DEFINE CHANNEL(B) CHLTYPE(SDR) CONNAME('b') XMITQ(Q)", true),
            (
                "DEFINE CHANNEL(B) CHLTYPE(SDR) CONNAME('b') XMITQ(OTHER)",
                false,
            ),
        ] {
            let mut suspensions = Suspensions::default();
            suspensions.note_depth("Q".parse().unwrap(), Remainder::Here);
            first
                .split(';')
                .for_each(|it| suspensions.note(it, ReasonCode::NONE));
            let refusal = crate::UncheckedScript::default().refusal(command, &suspensions);
            assert_eq!(refusal.is_some(), is_refused, "{first};{command}");
        }
    }
}
