//! The rule for failures, and the checks of failed restrictions before a run.

use ferrymq_mqsc::{Answer, parse};
use ferrymq_types::{ReasonCode, mqrccf};
use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::interim_access::{BASE, COMMANDS, reachable, run};
use crate::{
    FailureRule, Protection, Rehearsal, Verdict, lacks_restriction, may_end_at, may_expose,
    read_script,
};

fn expand(script: &str) -> Vec<String> {
    let script = script.replace('#', "OBJTYPE(QUEUE) PRINCIPAL('eve')");
    script.split(';').map(str::to_owned).collect()
}

fn base(earlier: &str) -> Rehearsal {
    let mut definitions = Rehearsal::new();
    run(&mut definitions, &format!("{BASE};{earlier}"));
    definitions
}

#[test]
fn nobody_gains_access_after_a_failed_restriction() {
    let (all, base) = (Vec::from_iter(COMMANDS.lines()), base("DEFINE QLOCAL(Q)"));
    let mut random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let (mut prevented, mut revoked) = (0, 0);
    for _ in 0..150 {
        let [earlier, script] = [6, 6].map(|count| {
            Vec::from_iter((0..count).map(|_| all[random.next_u32() as usize % all.len()]))
                .join(";")
        });
        let mut state = base.clone();
        run(&mut state, &earlier);
        let (before, mut unguarded) = (reachable(state.queue_manager()), state.clone());
        let (commands, mut rule) = (expand(&script), FailureRule::default());
        rule.note(&commands[0], ReasonCode::OBJECT_IN_USE, &[], &commands[1..]);
        if !rule.has_failed() {
            continue;
        }
        for command in &commands[1..] {
            run(&mut unguarded, command);
            if rule.refusal(command).is_none() {
                run(&mut state, command);
            }
        }
        let after = reachable(state.queue_manager());
        assert!(after.is_subset(&before), "{earlier}\n{script}");
        prevented += usize::from(!reachable(unguarded.queue_manager()).is_subset(&before));
        revoked += usize::from(after != before);
    }
    assert!(prevented > 10 && revoked > 2, "{prevented} {revoked}");
}

#[test]
fn keywords_decide_whether_a_command_protects_messages() {
    let restrictions = "SET AUTHREC PROFILE(PAY) # AUTHADD(NON);SET AUTHRC PROFILE(PAY) # AUTHADD(NONE);\
        set chlauth(A) type(blockuser) userlist('eve);ALTER CHANNEL(A) CHLTYPE(SVRCONN) MCAUSR('few');\
        ALTER QMGR CONAUTH(USERS);ALT QA(IN) TARGQ(Q);MCAUSER('few');;DEFINE CHANNEL(A) CHLTYPE(SVRCONN) SSLPEER('CN=a') REPLACE;\
        DEFINE QLOCAL(A) SET AUTHREC PROFILE(A) # AUTHADD(NONE);ALTER QLOCAL(Q) GET(DISABLD);\
        ALTER CHANNEL(A) CHLTYPE(SVRCONN) MAXINST(0);CLAER QL(Q);CLEAR QLOCL(Q);MV QL(Q) TOQLOCAL(B);STOP CHANEL(A)";
    let removals = "MOVE QL(A) TOQLOCAL(B);CLEAR QL(A);DEL QL(A);DELETE CHL(A);DELETE QALIAS(A);STOP CHANNEL(A)";
    let others = "DEFINE QLOCAL(TARGET) DESCR('AUTHREC') GET(ENABLED) NOTRIGGER MAXDEPTH(X) REPLACE;\
        DEFINE CHANNEL(NEW) CHLTYPE(SVRCONN) MCAUSR('few');DEFINE CHANNEL(A) CHLTYPE(CLNTCONN) SSLPEER('CN=a') REPLACE;\
        ALTER CHANNEL(A) CHLTYPE(SVRCONN) MAXINST(1);DISPLAY CHLAUTH(*;-- Set the policy;STOP SERVICE(S);START CHANNEL(A)";
    for (commands, expected) in [
        (restrictions, Some(Protection::Restriction)),
        (removals, Some(Protection::Removal)),
        (others, None),
    ] {
        for command in expand(commands) {
            assert_eq!(Protection::of(&command), expected, "{command}");
        }
    }
}

#[test]
fn only_commands_that_cannot_expose_messages_run_after_a_failure() {
    let refused = "SET AUTHREC PROFILE(Q) # AUTHADD(PUT);DELETE AUTHREC PROFILE(Q) #;DEFINE QLOCAL(NEW);DELETE CHANNEL(A);\
        SET CHLAUTH(A) TYPE(BLOCKUSER) USERLIST('nobody');SET CHLAUTH(A) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS) WARN(YES);\
        ALTER QLOCAL(Q) GET(ENABLED);ALTER QMGR AUTHREC(DISABLED);START CHANNEL(A);CLEAR QL(Q);MOVE QL(Q) TOQLOCAL(B)";
    let run = "SET AUTHREC PROFILE(Q) # AUTHRMV(GET);SET AUTHREC PROFILE(Q) # AUTHADD(NONE);ALTER QMGR AUTHREC(ENABLED);\
        SET CHLAUTH(A) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS);SET CHLAUTH(*) TYPE(BLOCKADDR) ADDRLIST('11.*');\
        SET CHLAUTH(*) TYPE(BLOCKUSER) USERLIST('eve');ALTER QMGR CHLAUTH(ENABLED);\
        ALTER QLOCAL(Q) GET(DISABLED) MAXDEPTH(9);ALTER CHANNEL(A) CHLTYPE(SVRCONN) DESCR('x');STOP CHANNEL(A);DISPLAY QL(Q)";
    for (commands, expected) in [(refused, true), (run, false)] {
        for command in expand(commands) {
            assert_eq!(may_expose(&parse(&command).unwrap()), expected, "{command}");
        }
    }
}

#[test]
fn the_usual_answers_to_a_repeated_script_are_no_failure() {
    let unknown = |name| Answer::failed(ReasonCode::UNKNOWN_OBJECT_NAME, name);
    let no_channel = || Answer::failed(mqrccf::CHANNEL_NOT_FOUND, "A");
    let other = |reason| Answer::failed(reason, "A");
    for (script, answer, is_failure) in [
        ("DELETE QLOCAL(A)", unknown("A"), false),
        ("DELETE QLOCAL(A)", other(mqrccf::OBJECT_WRONG_TYPE), false),
        ("DELETE QLOCAL(A)", other(ReasonCode::Q_NOT_EMPTY), true),
        ("DELETE AUTHREC PROFILE(A) #", unknown("A"), false),
        ("MOVE QL(A) TOQLOCAL(B);DELETE QL(A)", unknown("A"), false),
        ("MOVE QL(A) TOQLOCAL(B);DELETE QL(A)", unknown("B"), true),
        ("MOVE QL(A) TOQLOCAL(B);CLEAR QL(C)", unknown("A"), true),
        (
            "MOVE QL(A) TOQLOCAL(B)",
            Answer::queue_moved(1, 0, None),
            false,
        ),
        (
            "MOVE QL(A) TOQLOCAL(B)",
            Answer::queue_moved(1, 1, None),
            true,
        ),
        ("MOVE QL(SYSTEM.A) TOQLOCAL(B)", unknown("SYSTEM.A"), true),
        ("CLEAR QL(SYSTEM.A)", unknown("SYSTEM.A"), true),
        ("STOP CHANNEL(A)", other(mqrccf::CHANNEL_NOT_ACTIVE), false),
        (
            "STOP CHANNEL(A);DEFINE CHANNEL(A) CHLTYPE(RCVR)",
            no_channel(),
            false,
        ),
        ("STOP CHANNEL(A)", no_channel(), true),
        (
            "ALTER CHANNEL(SYSTEM.A) CHLTYPE(RCVR) MCAUSER('x')",
            no_channel(),
            false,
        ),
        ("DEFINE QLOCAL(A)", other(ReasonCode::NO_QUORUM), true),
        (
            "DISPLAY QLOCAL(A)",
            other(ReasonCode::Q_MGR_NOT_AVAILABLE),
            false,
        ),
    ] {
        let (commands, mut rule) = (expand(script), FailureRule::default());
        rule.note(&commands[0], answer.reason, &answer.lines, &commands[1..]);
        assert_eq!(
            rule.refusal("START CHANNEL(C)").is_some(),
            is_failure,
            "{script} {answer:?}"
        );
    }
}

#[test]
fn regression_messages_on_other_members_stop_only_commands_that_expose_them() {
    let lines = ["FMQ9760W: This covered only QM1.".to_owned()];
    for (next, is_refused) in [
        ("ALTER QLOCAL(A) PUT(ENABLED)", false),
        ("START CHANNEL(C)", false),
        ("SET AUTHREC PROFILE(B) # AUTHADD(GET)", false),
        ("SET AUTHREC PROFILE(A) # AUTHADD(GET)", true),
        ("SET AUTHREC PROFILE('**') # AUTHADD(GET)", true),
        ("DEFINE QALIAS(B) TARGET(A)", true),
        ("DELETE QL(A) PURGE", true),
    ] {
        let next = expand(next);
        // The rest of a script from a pipe is not known.
        for later in [&next[..], &[]] {
            let mut rule = FailureRule::default();
            rule.note("MOVE QL(A) TOQLOCAL(B)", ReasonCode::NONE, &lines, later);
            assert_eq!(rule.refusal(&next[0]).is_some(), is_refused, "{next:?}");
        }
    }
}

#[test]
fn an_existing_object_may_lack_the_restriction_of_its_define() {
    let definitions = base(
        "ALTER CHANNEL(A) CHLTYPE(SVRCONN) MCAUSER('many');SET CHLAUTH(A) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(CHANNEL)",
    );
    for (script, lacks) in [
        ("DEFINE CHANNEL(A) CHLTYPE(SVRCONN) MCAUSER('few')", false),
        ("DEFINE CHANNEL(A) CHLTYPE(SVRCONN) SSLPEER('CN=a')", true),
        (
            "DEFINE CHANNEL(A) CHLTYPE(SVRCONN) SSLPEER('CN=a');ALTER CHANNEL(A) CHLTYPE(SVRCONN) SSLPEER('CN=a')",
            false,
        ),
        (
            "SET CHLAUTH(A) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)",
            true,
        ),
        ("DEFINE QALIAS(IN) TARGET(NEW)", false),
        (
            "DEFINE QALIAS(IN) TARGQ(NEW);SET AUTHREC PROFILE('I*') # AUTHADD(GET)",
            true,
        ),
        (
            "DEFINE QALIAS(IN) TARGET(PAY.EU);SET AUTHREC PROFILE(IN) # AUTHADD(GET)",
            false,
        ),
        (
            "DEFINE QREMOTE(IN) RNAME(R) RQMNAME(X);MOVE QL(Q) TOQLOCAL(IN) TYPE(ADD)",
            true,
        ),
    ] {
        let all = Vec::from_iter(expand(script).iter().map(|it| parse(it).unwrap()));
        assert_eq!(
            lacks_restriction(definitions.queue_manager(), &all[0], &all),
            lacks,
            "{script}"
        );
    }
}

#[test]
fn a_plan_may_end_at_a_failure_only_in_a_safe_state() {
    let definitions = base("DEFINE QLOCAL(Q)");
    for (script, is_safe) in [
        ("DEFINE QLOCAL(NEW);DELETE QLOCAL(Q)", true),
        (
            "SET AUTHREC PROFILE(Q) # AUTHADD(GET);DELETE QLOCAL(Q)",
            false,
        ),
        (
            "SET AUTHREC PROFILE(PAY.EU) # AUTHADD(GET);DELETE CHANNEL(A)",
            false,
        ),
        (
            "DEFINE CHANNEL(B) CHLTYPE(SVRCONN);DELETE QLOCAL(Q);SET CHLAUTH(B) TYPE(BLOCKUSER) USERLIST('eve')",
            false,
        ),
    ] {
        assert_eq!(
            may_end_at(definitions.queue_manager(), &expand(script), 1),
            is_safe,
            "{script}"
        );
    }
}

#[test]
fn regression_a_dry_run_gives_the_verdicts_of_a_node() {
    use Verdict::{Accepted, Ignored, Unsupported};
    let ldap = "DEFINE AUTHINFO(DIR) AUTHTYPE(IDPWLDAP) CONNAME('localhost(389)') SHORTUSR('sn') BASEDNU('o=x')";
    let (pam, named) = (
        "DEFINE AUTHINFO(DIR) AUTHTYPE(IDPWOS) AUTHENMD(PAM)",
        "ALTER QMGR CONNAUTH(DIR)",
    );
    for (script, expected, remark) in [
        (
            format!("{ldap}\n{named}"),
            Unsupported,
            "Applications cannot connect",
        ),
        (format!("{named}\n{pam}"), Unsupported, "AUTHENMD(OS)"),
        ("DELETE QLOCAL(NONE) IGNSTATE(YES)".to_owned(), Accepted, ""),
        (
            "DEFINE LISTENER(L) PORT(1600)\nSTART LISTENER(L)".to_owned(),
            Ignored,
            "listen.mq",
        ),
        ("START SERVICE(S)".to_owned(), Ignored, "operating system"),
        (
            "REFRESH QMGR TYPE(CONFIGEV)".to_owned(),
            Unsupported,
            "remove this command",
        ),
    ] {
        let mut definitions = Rehearsal::new();
        let mut all = Vec::from_iter(read_script(&script).iter().map(|it| definitions.judge(it)));
        let last = all.pop().unwrap();
        assert!(all.iter().all(|it| it.verdict <= Ignored), "{all:?}");
        assert!(
            last.verdict == expected && last.remarks.concat().contains(remark),
            "{script}: {last:?}"
        );
    }
}
