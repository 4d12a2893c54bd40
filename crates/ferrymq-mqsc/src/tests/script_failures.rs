//! What a script leaves out after a failure that no rehearsal has foreseen.

use ferrymq_types::ReasonCode;
use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::interim_access::{BASE, COMMANDS, reachable, run};
use crate::{Rehearsal, Restrictions, ScriptFailures, parse};

/// Runs a script as one plan in which the commands with `!` fail. Returns the result and the withheld positions. Channel `A` is stopped.
fn outcome(before: &Rehearsal, script: &[&str]) -> (Rehearsal, Vec<usize>) {
    let commands = Vec::from_iter(script.iter().map(|it| {
        it.trim_start_matches(['!', '-'])
            .replace('#', "OBJTYPE(QUEUE) PRINCIPAL('eve')")
    }));
    let objects = before.queue_manager();
    let mut failures = ScriptFailures::new(
        Restrictions::new(objects, &commands),
        ["A".parse().unwrap()].into(),
    );
    let (failing, others): (Vec<_>, Vec<_>) =
        (0..script.len()).partition(|it| script[*it].starts_with('!'));
    for position in failing {
        failures.note(objects, position, ReasonCode::OBJECT_IN_USE);
    }
    failures.update(0);
    let (mut after, withheld) = (
        before.clone(),
        Vec::from_iter(failures.withheld().keys().copied()),
    );
    for position in others.into_iter().filter(|it| !withheld.contains(it)) {
        if let Some(action) = parse(&commands[position]).unwrap().action() {
            drop(after.apply(action));
        }
    }
    (after, withheld)
}

#[test]
fn whichever_commands_fail_the_others_give_only_the_access_from_before_or_after() {
    let (all, mut base) = (Vec::from_iter(COMMANDS.lines()), Rehearsal::new());
    run(&mut base, BASE);
    let mut random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let mut prevented = 0;
    for _ in 0..150 {
        let [earlier, script] = [6, 6].map(|count| {
            Vec::from_iter((0..count).map(|_| all[random.next_u32() as usize % all.len()]))
        });
        let mut before = base.clone();
        run(&mut before, &earlier.join(";"));
        let (mut intended, mut unguarded, mut marked) =
            (before.clone(), before.clone(), Vec::new());
        for command in script {
            let is_valid = !run(&mut intended, command).is_empty();
            if is_valid && random.next_u32().is_multiple_of(3) {
                marked.push(format!("!{command}"));
            } else {
                run(&mut unguarded, command);
                marked.push(command.to_owned());
            }
        }
        marked.push("ALTER QLOCAL(PAY.EU) GET(ENABLED)".to_owned());
        let (after, withheld) =
            outcome(&before, &Vec::from_iter(marked.iter().map(String::as_str)));
        let meant = &reachable(before.queue_manager()) | &reachable(intended.queue_manager());
        assert!(
            reachable(after.queue_manager()).is_subset(&meant) && !withheld.contains(&6),
            "{earlier:?}\n{marked:?} {withheld:?}"
        );
        prevented += usize::from(!reachable(unguarded.queue_manager()).is_subset(&meant));
    }
    assert!(prevented > 2, "{prevented}");
}

/// Each case has the earlier commands, and a script in which `!` fails and `-` is withheld.
fn check(cases: &[(&str, &str)]) {
    let mut base = Rehearsal::new();
    run(&mut base, BASE);
    for (earlier, script) in cases {
        let (mut before, script) = (base.clone(), Vec::from_iter(script.split(';')));
        assert_eq!(
            run(&mut before, earlier).len(),
            earlier.split(';').count(),
            "{earlier}"
        );
        let expected = Vec::from_iter((0..script.len()).filter(|it| script[*it].starts_with('-')));
        assert_eq!(
            outcome(&before, &script).1,
            expected,
            "{earlier}\n{script:?}"
        );
    }
}

#[test]
fn regression_only_commands_that_depend_on_a_failed_restriction_are_withheld() {
    let open = "SET AUTHREC PROFILE('**') # AUTHADD(GET);DEFINE SUB(S) TOPICSTR('s') DEST(PAY.EU)";
    check(&[
        "-ALTER CHANNEL(A) CHLTYPE(SVRCONN) MCAUSER('many');!DEFINE CHANNEL(A) CHLTYPE(SVRCONN) REPLACE",
        "-DELETE CHANNEL(A);-DEFINE CHANNEL(A) CHLTYPE(SVRCONN) MCAUSER('many');!SET CHLAUTH(A) TYPE(BLOCKUSER) USERLIST('eve')",
        "!SET AUTHREC PROFILE(NEW) # AUTHADD(NONE);-DEFINE QLOCAL(NEW);-DELETE SUB(S);-DEFINE SUB(T) TOPICSTR('s') DEST(NEW);DELETE CHANNEL(A)",
        "!SET AUTHREC PROFILE(NEW) # AUTHADD(NONE);-DEFINE QLOCAL(NEW);DELETE SUB(S);DELETE QLOCAL(PAY.EU) PURGE;DEFINE QLOCAL(PAY.EU)",
        "!SET AUTHREC PROFILE(NEW) # AUTHADD(NONE);-DEFINE QLOCAL(NEW);-DELETE QLOCAL(PAY.EU) PURGE;-SET AUTHREC PROFILE('PAY.*') OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET)",
        "!SET AUTHREC PROFILE('pay-slips') # AUTHADD(NONE);-MOVE QLOCAL(PAY.EU) TOQLOCAL('pay-slips');DEFINE QLOCAL(NEW);-START CHANNEL(A)",
        "!SET AUTHREC PROFILE(NONE) # AUTHADD(NONE);DEFINE CHANNEL(B) CHLTYPE(SVRCONN)",
    ].map(|it| (open, it)));
}

/// Eve may put anywhere, and get from `Q`.
const PRODUCER: &str = "SET AUTHREC PROFILE('**') # AUTHADD(PUT);DEFINE QLOCAL(Q);SET AUTHREC PROFILE(Q) # AUTHADD(GET);DEFINE SUB(S) TOPICSTR('s') DEST(Q)";

#[test]
fn regression_a_failed_alias_or_channel_keeps_out_new_readers_and_nothing_else() {
    for failure in [
        "!DELETE QLOCAL(PAY.EU);DEFINE QALIAS(PAY.EU) TARGET(NEW)",
        "!DELETE CHANNEL(A);DEFINE CHANNEL(A) CHLTYPE(SVRCONN) SSLPEER('CN=a')",
    ] {
        let scripts = [
            "-SET AUTHREC PROFILE(PAY.EU) # AUTHADD(GET);DEFINE CHANNEL(B) CHLTYPE(SVRCONN);DELETE SUB(S);DEFINE SUB(S) TOPICSTR('s') DEST(PAY.EU)",
            "-SET AUTHREC PROFILE('PAY.*') # AUTHADD(BROWSE);DEFINE QLOCAL(PAY.US);ALTER SUB(S) DEST(PAY.US)",
            "-SET AUTHREC PROFILE('**') # AUTHRMV(ALL);-SET AUTHREC PROFILE('**') # AUTHADD(PUT,GET)",
            "SET AUTHREC PROFILE(Q) # AUTHRMV(ALL);SET AUTHREC PROFILE(Q) # AUTHADD(GET,BROWSE,DSP);SET AUTHREC PROFILE(PAY.EU) # AUTHADD(INQ)",
            "-SET AUTHREC PROFILE('**') # AUTHADD(GET);-DELETE AUTHREC PROFILE(Q) #",
            "-SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) PRINCIPAL('eve','bob') AUTHRMV(ALL);-SET AUTHREC PROFILE('**') # AUTHADD(PUT,GET)",
            "SET AUTHREC PROFILE('**') # AUTHRMV(ALL);SET AUTHREC PROFILE('**') # AUTHADD(PUT);-SET AUTHREC PROFILE('**') # AUTHADD(GET)",
            "DEFINE QLOCAL(N);MOVE QLOCAL(Q) TOQLOCAL(N);MOVE QLOCAL(N) TOQLOCAL(Q)",
            "DEFINE QLOCAL(N);SET AUTHREC PROFILE(N) # AUTHADD(GET);MOVE QLOCAL(Q) TOQLOCAL(N);DELETE QLOCAL(Q)",
            "DEFINE QLOCAL(N);MOVE QLOCAL(Q) TOQLOCAL(N);DELETE QLOCAL(Q);DEFINE QALIAS(Q) TARGET(N);SET AUTHREC PROFILE(Q) # AUTHADD(GET)",
        ];
        check(
            &scripts
                .map(|it| format!("{failure};{it}"))
                .each_ref()
                .map(|it| (PRODUCER, it.as_str())),
        );
    }
    check(&[
        "!ALTER CHANNEL(A) CHLTYPE(SVRCONN) SSLPEER('CN=a');MOVE QLOCAL(Q) TOQLOCAL(PAY.EU);-MOVE QLOCAL('pay-slips') TOQLOCAL(Q);-START CHANNEL(A)",
        "!DEFINE CHANNEL(A) CHLTYPE(SVRCONN) LIKE(NONE) REPLACE;SET AUTHREC PROFILE(PAY.EU) # AUTHADD(GET)",
        "!DELETE QLOCAL(PAY.EU);-SET AUTHREC PROFILE(PAY.EU) # AUTHADD(GET);DEFINE QALIAS(PAY.EU) TARGET(NEW);START CHANNEL(A)",
        "DEFINE QLOCAL(NEW);!MOVE QLOCAL(PAY.EU) TOQLOCAL(NEW);!DELETE QLOCAL(PAY.EU);DEFINE QALIAS(PAY.EU) TARGQ(NEW);SET AUTHREC PROFILE(PAY.EU) # AUTHADD(GET)",
    ].map(|it| (PRODUCER, it)));
}

#[test]
fn regression_after_a_failed_channel_restriction_an_alias_may_only_follow_its_messages() {
    let earlier = "SET AUTHREC PROFILE('I*') # AUTHADD(GET);DEFINE QLOCAL(Q);DEFINE QLOCAL(I2);DEFINE CHANNEL(R) CHLTYPE(RCVR)";
    for script in [
        "DEFINE QLOCAL(N);DELETE QALIAS(IN);MOVE QLOCAL(PAY.EU) TOQLOCAL(N);DEFINE QALIAS(IN) TARGET(N)",
        "DEFINE QLOCAL(N);ALTER QALIAS(IN) TARGET(N);MOVE QLOCAL(PAY.EU) TOQLOCAL(N)",
        "-DELETE QALIAS(IN);-MOVE QLOCAL(PAY.EU) TOQLOCAL(Q);-DEFINE QALIAS(IN) TARGET(Q)",
        "-ALTER QALIAS(IN) TARGET(Q);-MOVE QLOCAL(PAY.EU) TOQLOCAL(Q)",
        "-MOVE QLOCAL(PAY.EU) TOQLOCAL(Q) TYPE(ADD);-ALTER QALIAS(IN) TARGET(Q)",
        "-ALTER QALIAS(IN) TARGET(Q)",
        "DEFINE QLOCAL(N);MOVE QLOCAL(Q) TOQLOCAL(N);-MOVE QLOCAL(N) TOQLOCAL(I2)",
        "MOVE QLOCAL(I2) TOQLOCAL(Q);-MOVE QLOCAL(Q) TOQLOCAL(I2)",
        "-MOVE QLOCAL(Q) TOQLOCAL(I2) TYPE(ADD);MOVE QLOCAL(I2) TOQLOCAL(PAY.EU)",
        "-DEFINE QALIAS(I3) TARGET(Q)",
        "-DELETE QLOCAL(I2);-DEFINE QALIAS(I2) TARGET(Q)",
        "DEFINE QLOCAL(N);MOVE QLOCAL(Q) TOQLOCAL(N);-ALTER QALIAS(IN) TARGET(N)",
        "-MOVE QLOCAL(Q) TOQLOCAL(PAY.EU);SET AUTHREC PROFILE(Q) # AUTHADD(PUT)",
    ] {
        // The partner of a receiver reads nothing.
        check(&[
            (
                earlier,
                &format!("!ALTER CHANNEL(A) CHLTYPE(SVRCONN) SSLPEER('CN=a');{script}"),
            ),
            (
                earlier,
                &format!(
                    "!ALTER CHANNEL(R) CHLTYPE(RCVR) SSLPEER('CN=a');{}",
                    script.replace('-', "")
                ),
            ),
        ]);
    }
}

#[test]
fn regression_an_undeleted_channel_keeps_only_the_records_that_may_close_it() {
    let rule = |partner| format!("SET CHLAUTH(A) TYPE(SSLPEERMAP) SSLPEER('CN={partner}')");
    let (a, b, all) = (rule("a"), rule("b"), rule("*"));
    let backstop = "SET CHLAUTH(*) TYPE(ADDRESSMAP) ADDRESS('*')";
    let users = "SET CHLAUTH(A) TYPE(BLOCKUSER) USERLIST('eve')";
    let (block, admit, remove) = ("USERSRC(NOACCESS)", "MCAUSER('shop')", "ACTION(REMOVE)");
    let clear = "SET CHLAUTH(A) TYPE(SSLPEERMAP) ACTION(REMOVEALL)";
    for (earlier, script) in [
        (
            format!("{backstop} {block};{a} {admit};{b} {admit}"),
            format!("{a} {remove};-{backstop} {remove}"),
        ),
        (
            format!("{all} {block};{a} {admit}"),
            format!("-{all} {remove};{a} {remove};-{clear}"),
        ),
        (
            format!("{backstop} {block};{all} {admit};{a} MCAUSER('few')"),
            format!("-{a} {remove}"),
        ),
        (
            format!("{backstop} {block};{all} {admit};{a} {block}"),
            format!("{a} {remove};{all} {remove}"),
        ),
        (
            format!("{a} MCAUSER('few');{users}"),
            format!("-{a} {remove};-{users} {remove}"),
        ),
        (format!("{a} {admit}"), format!("{clear};{a} {block}")),
    ] {
        check(&[(&earlier, &format!("!DELETE CHANNEL(A);{script}"))]);
    }
}

#[test]
fn an_undeleted_topic_keeps_the_record_that_closes_it() {
    let record = |profile| format!("AUTHREC PROFILE('{profile}') OBJTYPE(TOPIC) GROUP('g')");
    let (all, own) = (record("**"), record("T"));
    let earlier =
        format!("DEFINE TOPIC(T) TOPICSTR('t');SET {all} AUTHADD(SUB);SET {own} AUTHADD(NONE)");
    check(&[
        (&earlier, &format!("!DELETE TOPIC(T);-DELETE {own}")),
        (
            &earlier,
            &format!("!DELETE TOPIC(T);DELETE {own};DELETE {all}"),
        ),
    ]);
}

#[test]
fn regression_a_reader_who_keeps_an_alias_gets_only_its_usual_messages() {
    let earlier = "SET AUTHREC PROFILE(IN) # AUTHADD(GET);DEFINE QLOCAL(Q);DEFINE SUB(S) TOPICSTR('s') DEST(PAY.EU);\
        DEFINE TOPIC(T) TOPICSTR('s');DEFINE QALIAS(TO) TARGET(Q);DEFINE QALIAS(PUB) TARGET(T) TARGTYPE(TOPIC)";
    for failure in [
        "DELETE AUTHREC PROFILE(IN) #",
        "DELETE QALIAS(IN)",
        "DELETE CHANNEL(A)",
    ] {
        for script in [
            "-MOVE QLOCAL(Q) TOQLOCAL(PAY.EU)",
            "-MOVE QLOCAL(Q) TOQLOCAL(IN) TYPE(ADD)",
            "-MOVE QLOCAL(Q) TOQLOCAL(PUB) TYPE(ADD)",
            "-DEFINE SUB(NEW) TOPICSTR('t') DEST(IN)",
            "-ALTER QALIAS(TO) TARGET(T) TARGTYPE(TOPIC)",
            "DEFINE QLOCAL(N) BOQNAME(Q);-ALTER QLOCAL(Q) BOQNAME(IN)",
            "-DEFINE DLQRULE(R) DLQACT(FORWARD) FWDQ(PAY.EU)",
            "ALTER QLOCAL(PAY.EU) USAGE(EXPIRY);-DEFINE REDELIVERY('>') EXPACT(EXPIRYQ) EXPNAME(PAY.EU)",
            "DELETE SUB(S);DEFINE SUB(RENAMED) TOPICSTR('s') DEST(PAY.EU)",
            "DEFINE QLOCAL(N);MOVE QLOCAL(PAY.EU) TOQLOCAL(N);DELETE QLOCAL(PAY.EU);DEFINE QLOCAL(PAY.EU);MOVE QLOCAL(N) TOQLOCAL(PAY.EU)",
            "DEFINE QLOCAL(N);MOVE QLOCAL(Q) TOQLOCAL(N);ALTER QALIAS(TO) TARGET(N);DELETE QLOCAL(Q)",
        ] {
            check(&[(earlier, &format!("!{failure};{script}"))]);
        }
    }
    check(&[
        "!DELETE QALIAS(IN);DEFINE QALIAS(IN) TARGET(PAY.EU);SET AUTHREC PROFILE(IN) # AUTHADD(GET);MOVE QLOCAL(Q) TOQLOCAL(PAY.EU)",
        "!DELETE AUTHREC PROFILE(IN) #;-MOVE QLOCAL(Q) TOQLOCAL(PAY.EU);DELETE QALIAS(IN)",
        "!ALTER SUB(S) DEST(Q);-DELETE QLOCAL(PAY.EU)",
        "!DELETE QALIAS(IN);DEFINE QALIAS(NEXT) TARGET(PAY.EU);SET AUTHREC PROFILE(NEXT) # AUTHADD(GET);MOVE QLOCAL(Q) TOQLOCAL(PAY.EU)",
        "!DELETE CHANNEL(A);DEFINE CHANNEL(A) CHLTYPE(SVRCONN);MOVE QLOCAL(Q) TOQLOCAL(PAY.EU)",
    ].map(|it| (earlier, it)));
}

#[test]
fn regression_a_transmission_queue_gets_other_messages_only_after_its_restrictions() {
    for kind in ["SDR", "SVR"] {
        let channel = format!("CHANNEL(OUT) CHLTYPE({kind})");
        let earlier = format!(
            "DEFINE QLOCAL(X) USAGE(XMITQ);DEFINE QLOCAL(Y) USAGE(XMITQ);DEFINE {channel} CONNAME('a') XMITQ(X)"
        );
        for script in [
            format!("!ALTER {channel} SSLPEER('CN=a');-MOVE QLOCAL(Y) TOQLOCAL(X)"),
            format!("!ALTER {channel} SSLPEER('CN=a');-ALTER {channel} XMITQ(Y);MOVE QLOCAL(X) TOQLOCAL(PAY.EU)"),
            format!("!ALTER {channel} HBINT(1);MOVE QLOCAL(Y) TOQLOCAL(X)"),
            "!DELETE CHANNEL(OUT);-MOVE QLOCAL(Y) TOQLOCAL(X);SET AUTHREC PROFILE(IN) # AUTHADD(GET)".to_owned(),
        ] {
            check(&[(&earlier, &script)]);
        }
    }
    check(&[(
        "DEFINE CHANNEL(TO.QM) CHLTYPE(CLUSRCVR) CLUSTER(C) CONNAME('a');SET AUTHREC PROFILE('SYSTEM.**') # AUTHADD(GET)",
        "!DELETE AUTHREC PROFILE('SYSTEM.**') #;DELETE QLOCAL(PAY.EU);DEFINE QLOCAL(PAY.EU);-ALTER QALIAS(IN) TARGET(ELSEWHERE)",
    )]);
}

#[test]
fn regression_a_route_that_cannot_change_keeps_its_queue_and_sender() {
    let sender = |name, host, queue| {
        format!("DEFINE CHANNEL({name}) CHLTYPE(SDR) CONNAME('{host}') XMITQ({queue})")
    };
    let earlier = format!(
        "ALTER QMGR AUTHREC(DISABLED);DEFINE QLOCAL(X) USAGE(XMITQ);DEFINE QLOCAL(Y) USAGE(XMITQ);DEFINE QREMOTE(R) RNAME(R) RQMNAME(Y);{};{}",
        sender("CX", "a", "X"),
        sender("CY", "b", "Y")
    );
    let rest = "-ALTER QREMOTE(R) XMITQ(X);-STOP CHANNEL(CY);-DELETE CHANNEL(CY);-DELETE QLOCAL(Y)";
    check(&[
        &rest.replacen('-', "!", 1),
        "DEFINE QLOCAL(Z) USAGE(XMITQ);!ALTER QREMOTE(R) XMITQ(Z);-ALTER CHANNEL(CY) CHLTYPE(SDR) XMITQ(Z);-MOVE QLOCAL(Y) TOQLOCAL(Z)",
        "!ALTER QREMOTE(R) XMITQ(X);-STOP CHANNEL(CY);STOP CHANNEL(CX);ALTER CHANNEL(CY) CHLTYPE(SDR) HBINT(1)",
        "!ALTER QREMOTE(R) XMITQ(X);STOP CHANNEL(CY);-ALTER CHANNEL(CY) CHLTYPE(SDR) XMITQ(X);START CHANNEL(CY)",
        &format!("!ALTER QREMOTE(R) XMITQ(X);-{} REPLACE", sender("CY", "b", "X")),
        &format!("!DELETE CHANNEL(CX);{};{rest}", sender("CX", "c", "X")),
        &format!("!DELETE CHANNEL(CX);{};{rest}", sender("NEXT", "c", "X")),
        &format!("!DELETE CHANNEL(CX);{};{}", sender("NEXT", "a,standby", "X"), rest.replace('-', "")),
        "!ALTER QALIAS(IN) TARGET('pay-slips');DEFINE CHANNEL(B) CHLTYPE(SVRCONN);-MOVE QLOCAL(PAY.EU) TOQLOCAL('pay-slips');-DELETE QLOCAL(PAY.EU)",
    ].map(|it| (earlier.as_str(), it)));
}

#[test]
fn regression_an_object_that_somebody_else_has_deleted_withholds_nothing() {
    let mut before = Rehearsal::new();
    run(
        &mut before,
        &format!("{BASE};SET AUTHREC PROFILE(IN) # AUTHADD(GET)"),
    );
    let script = ["DELETE QALIAS(IN)", "DEFINE CHANNEL(B) CHLTYPE(SVRCONN)"].map(str::to_owned);
    for (reason, count) in [
        (ReasonCode::UNKNOWN_OBJECT_NAME, 0),
        (ReasonCode::OBJECT_IN_USE, 1),
    ] {
        let mut failures = ScriptFailures::new(
            Restrictions::new(before.queue_manager(), &script),
            [].into(),
        );
        failures.note(before.queue_manager(), 0, reason);
        failures.update(1);
        assert_eq!(failures.withheld().len(), count, "{reason}");
    }
}

#[test]
fn regression_messages_do_not_pass_a_queue_whose_temporary_restriction_has_failed() {
    let earlier = "DEFINE QLOCAL(TMP);DEFINE QALIAS(VIA) TARGET(TMP);SET AUTHREC PROFILE('T*') # AUTHADD(GET)";
    let block = "SET CHLAUTH(A) TYPE(BLOCKUSER) USERLIST('eve')";
    for (restriction, end) in [
        (
            "SET AUTHREC PROFILE(TMP) # AUTHADD(NONE)",
            "DELETE AUTHREC PROFILE(TMP) #",
        ),
        (
            "DELETE AUTHREC PROFILE('T*') #",
            "SET AUTHREC PROFILE('T*') # AUTHADD(GET)",
        ),
        (block, &format!("{block} ACTION(REMOVE)")),
    ] {
        for detour in [
            "-MOVE QLOCAL(PAY.EU) TOQLOCAL(TMP)",
            "-MOVE QLOCAL(PAY.EU) TOQLOCAL(VIA) TYPE(ADD)",
            "-ALTER QALIAS(IN) TARGET(TMP);ALTER QALIAS(IN) TARGET(PAY.EU)",
        ] {
            for first in ["", "MOVE QLOCAL('pay-slips') TOQLOCAL(TMP);"] {
                check(&[(
                    earlier,
                    &format!(
                        "{first}!{restriction};{detour};MOVE QLOCAL(TMP) TOQLOCAL(PAY.EU);{end}"
                    ),
                )]);
            }
        }
    }
    let detour =
        "MOVE QLOCAL(PAY.EU) TOQLOCAL(TMP);MOVE QLOCAL(TMP) TOQLOCAL(PAY.EU);DELETE QLOCAL(TMP)";
    check(&[
        (
            earlier,
            &format!("!SET AUTHREC PROFILE(TMP) # AUTHADD(NONE);-{detour}"),
        ),
        (earlier, &format!("!ALTER QMGR DESCR('a');{detour}")),
    ]);
}

#[test]
fn regression_a_move_does_not_follow_a_route_that_was_to_change() {
    let earlier = "DEFINE QLOCAL(Q);DEFINE QLOCAL(X) USAGE(XMITQ);DEFINE QREMOTE(R) RNAME(OLD) RQMNAME(X);\
        DEFINE QALIAS(VIA) TARGET(R);DEFINE QREMOTE(FAR) RNAME(Q) RQMNAME(OTHER)";
    check(
        &[
            "!ALTER QALIAS(IN) TARGET('pay-slips');-MOVE QLOCAL(Q) TOQLOCAL(IN) TYPE(ADD)",
            "!ALTER QREMOTE(R) RNAME(NEW);-MOVE QLOCAL(Q) TOQLOCAL(R) TYPE(ADD)",
            "!ALTER QREMOTE(R) RNAME(NEW);-MOVE QLOCAL(Q) TOQLOCAL(VIA) TYPE(ADD)",
            "!DELETE QREMOTE(R);DEFINE QLOCAL(R);-MOVE QLOCAL(Q) TOQLOCAL(R) TYPE(ADD)",
            "!DELETE QLOCAL(PAY.EU);DEFINE QREMOTE(PAY.EU) RNAME(T) RQMNAME(X);-MOVE QLOCAL(Q) TOQLOCAL(PAY.EU) TYPE(ADD)",
        "!ALTER QALIAS(IN) TARGET(Q);DEFINE QALIAS(V) TARGET(Q);-MOVE QLOCAL(PAY.EU) TOQLOCAL(V) TYPE(ADD);DELETE QALIAS(V)",
        "!DEFINE QALIAS(W) TARGET(PAY.EU);-MOVE QLOCAL(Q) TOQLOCAL(W) TYPE(ADD)",
        "!ALTER QMGR DEFXMITQ(X);-MOVE QLOCAL(Q) TOQLOCAL(FAR) TYPE(ADD)",
            "!ALTER QREMOTE(R) DESCR('a');MOVE QLOCAL(Q) TOQLOCAL(R) TYPE(ADD)",
            "!ALTER QREMOTE(R) RNAME(NEW);MOVE QLOCAL(Q) TOQLOCAL(IN) TYPE(ADD)",
            "MOVE QLOCAL(Q) TOQLOCAL(R) TYPE(ADD);!ALTER QREMOTE(R) RNAME(NEW)",
        ]
        .map(|it| (earlier, it)),
    );
}
