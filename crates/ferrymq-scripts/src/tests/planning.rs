//! What a script would do: compared with a queue manager, judged line by line, and looked through for what does nothing.

use ferrymq_mqsc::{export, parse};

use super::Bench;
use crate::{
    Change, FindingKind, Rehearsal, Verdict, fill_inserts, findings, propose, read_script,
    read_script_with,
};

const NOW: &str = "\
DEFINE QLOCAL(A) MAXDEPTH(10)
DEFINE QLOCAL(OLD)
DEFINE CHANNEL(IN) CHLTYPE(RCVR)
DEFINE REDELIVERY('A') MAXFAIL(3) REDELAY(1000)
DEFINE AUTHINFO(P) AUTHTYPE(IDPWOS)
SET CHLAUTH('IN') TYPE(ADDRESSMAP) ADDRESS('192.0.2.1') USERSRC(NOACCESS)
SET CHLAUTH('IN') TYPE(BLOCKUSER) USERLIST('x')
SET AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET,PUT)
";

pub(super) fn queue_manager(script: &str) -> Rehearsal {
    let mut found = Rehearsal::new();
    for command in read_script(script) {
        let judgement = found.judge(&command);
        assert!(judgement.verdict <= Verdict::Ignored, "{judgement:?}");
    }
    found
}

/// Runs the commands of a plan, each as its text.
pub(super) fn make(rehearsal: &mut Rehearsal, changes: &[Change]) {
    for statement in changes.iter().flat_map(Change::statements) {
        let text = statement.to_string();
        let action = parse(&text).unwrap().action().unwrap();
        rehearsal
            .apply(action)
            .unwrap_or_else(|e| panic!("{text}: {e}"));
    }
}

#[test]
fn a_plan_names_what_is_new_changed_and_gone() {
    let before = queue_manager(NOW);
    let script = "\
* as it is to be
ALTER QMGR MAXUMSGS(7)
DEFINE QLOCAL(A) MAXDEPTH(20)
DEFINE QLOCAL(NEW) +
   CLUSTER(C)
DEFINE REDELIVERY('A') MAXFAIL(4)
DEFINE AUTHINFO(P) AUTHTYPE(IDPWOS) FAILDLAY(3)
SET AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP('g') AUTHADD(INQ) AUTHRMV(PUT)
START CHANNEL(X)
";
    let proposal = propose(&before, &read_script(script), false);
    assert_eq!(proposal.wrong, []);
    assert_eq!(proposal.left_out[0].line, 9);
    let lines: Vec<String> = proposal.changes.iter().flat_map(Change::lines).collect();
    assert_eq!(
        lines,
        [
            "~ QMGR",
            "    MAXUMSGS(10000) -> MAXUMSGS(7)",
            "~ REDELIVERY('A')",
            "    MAXFAIL(3) -> MAXFAIL(4)",
            "    REDELAY(1000) -> not given",
            "~ QLOCAL('A')",
            "    MAXDEPTH(10) -> MAXDEPTH(20)",
            "+ QLOCAL('NEW')",
            "~ AUTHINFO('P')",
            "    FAILDLAY(1) -> FAILDLAY(3)",
            "~ AUTHREC PROFILE('A') OBJTYPE(QUEUE) GROUP('g')",
            "    AUTHLIST(GET,PUT) -> AUTHLIST(GET,INQ)",
        ]
    );
    let mut after = before;
    make(&mut after, &proposal.changes);
    let again = propose(&after, &read_script(script), false);
    assert_eq!(again.changes, []);
}

#[test]
fn with_prune_what_the_script_does_not_name_goes() {
    let before = queue_manager(NOW);
    let script = read_script(
        "DEFINE QLOCAL(A) MAXDEPTH(10)\nSET CHLAUTH('IN') TYPE(BLOCKUSER) USERLIST('x') ACTION(REPLACE)",
    );
    let proposal = propose(&before, &script, true);
    let lines: Vec<String> = proposal.changes.iter().flat_map(Change::lines).collect();
    assert_eq!(
        lines,
        [
            "- AUTHREC PROFILE('A') OBJTYPE(QUEUE) GROUP('g')",
            "- CHLAUTH('IN') TYPE(ADDRESSMAP)",
            "    ADDRESS('192.0.2.1')",
            "- AUTHINFO('P')",
            "- CHANNEL('IN') CHLTYPE(RCVR)",
            "- QLOCAL('OLD')",
            "- REDELIVERY('A')",
            "~ QMGR",
            "    AUTHREC(ENABLED) -> AUTHREC(AUTO)",
        ]
    );
    let mut after = before;
    make(&mut after, &proposal.changes);
    assert_eq!(propose(&after, &script, true).changes, []);
}

#[test]
fn regression_a_queue_of_another_kind_keeps_the_records_of_its_name() {
    let record = "SET AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET,PUT)";
    let script = read_script(&format!("DELETE QLOCAL(A)\nDEFINE QALIAS(A)\n{record}"));
    let mut now = queue_manager(NOW);
    let changes = propose(&now, &script, false).changes;
    make(&mut now, &changes);
    assert_eq!(now.queue_manager().authorities.len(), 1);
}

#[test]
fn regression_a_file_that_adds_channel_records_can_be_applied_again() {
    let now = queue_manager(NOW);
    let again = propose(&now, &read_script(NOW), true);
    assert_eq!((again.wrong, again.changes), (vec![], vec![]));
    let twice = propose(&now, &read_script(&NOW.repeat(2)), false);
    assert_eq!(twice.wrong.len(), 1);
}

#[test]
fn a_record_is_removed_before_the_one_that_contradicts_it_is_set() {
    let rule = |rest| queue_manager(&format!("SET CHLAUTH(A) TYPE(SSLPEERMAP) {rest}"));
    let from = rule("SSLPEER('CN=a*') USERSRC(NOACCESS)");
    let to = rule("SSLPEER('CN=*z') USERSRC(CHANNEL)");
    let changes = crate::plan(from.queue_manager(), to.queue_manager());
    assert_eq!(changes.iter().map(Change::sign).collect::<String>(), "-+");
}

#[test]
fn regression_a_file_that_leaves_a_uniform_cluster_does_so_first() {
    let mut member = queue_manager("ALTER QMGR UNICLUS(U)\nDEFINE QLOCAL(OLD)");
    let script = read_script("DELETE QLOCAL(OLD)\nALTER QMGR UNICLUS('') MAXUMSGS(7)");
    let changes = propose(&member, &script, false).changes;
    make(&mut member, &changes[..1]);
    assert_eq!(member.queue_manager().attributes.uniform_cluster(), None);
    make(&mut member, &changes[1..]);
    assert_eq!(propose(&member, &script[1..], true).changes, []);
}

#[test]
fn regression_a_deletion_with_ignstate_can_be_applied_again() {
    let wrong = |text| {
        propose(&queue_manager(NOW), &read_script(text), false)
            .wrong
            .len()
    };
    assert_eq!(wrong("DELETE QLOCAL(GONE) IGNSTATE(YES)"), 0);
    assert_eq!(wrong("DELETE QLOCAL(GONE)"), 1);
}

#[test]
fn queues_for_what_failed_go_behind_the_policies_that_name_them() {
    let before = queue_manager(
        "DEFINE QLOCAL(A)\nDEFINE QLOCAL(DLQ.A) USAGE(DLQ)\nDEFINE REDELIVERY('>') DLQMODE(INDIVIDUAL)",
    );
    let proposal = propose(&before, &[], true);
    let lines: Vec<String> = proposal.changes.iter().flat_map(Change::lines).collect();
    let order = ["- QLOCAL('A')", "- REDELIVERY('>')", "- QLOCAL('DLQ.A')"];
    assert_eq!(lines, order);
    // Until the policy is altered it names the queue.
    let script = "DEFINE QLOCAL(A)\nDEFINE REDELIVERY('>') DLQMODE(INDIVIDUAL) DLQPREFIX('D.')";
    let changes = propose(&before, &read_script(script), true).changes;
    let signs: Vec<char> = changes.iter().map(Change::sign).collect();
    assert_eq!(signs, ['~', '-']);
}

#[test]
fn an_export_is_a_plan_that_makes_any_queue_manager_the_same() {
    let wanted = export(queue_manager(NOW).queue_manager());
    let script = read_script(&wanted.join("\n"));
    let mut other = queue_manager("DEFINE QALIAS(ALIAS) TARGET(B)\nALTER QMGR DESCR('other')");
    let proposal = propose(&other, &script, true);
    assert_eq!(proposal.wrong, []);
    make(&mut other, &proposal.changes);
    assert_eq!(export(other.queue_manager()), wanted);
    let read = Rehearsal::of_export(&wanted).unwrap();
    assert_eq!(export(read.queue_manager()), wanted);
}

#[test]
fn every_mistake_of_a_script_is_told_with_its_line() {
    let script = "\
DEFINE QLOCAL(B) +
   DESCR('fine') +
   MAXDEPHT(1)
DEFINE QALIAS(A) TARGET(B)
RESET CLUSTER(C) ACTION(FORCEREMOVE)
ALTER QLOCAL(NONE) MAXDEPTH(1)
";
    let proposal = propose(&queue_manager(NOW), &read_script(script), false);
    let wrong: Vec<(u64, &str)> = proposal
        .wrong
        .iter()
        .map(|w| (w.line, w.text.as_str()))
        .collect();
    assert_eq!(
        wrong,
        [
            (
                3,
                "attribute MAXDEPHT is not known near 'MAXDEPHT'; did you mean MAXDEPTH?"
            ),
            (4, "FerryMQ object A has a different type: QLOCAL."),
            (5, "RESET CLUSTER needs QMNAME or QMID"),
            (6, "FerryMQ object NONE not found."),
        ]
    );
}

#[test]
fn a_script_for_ibm_mq_is_judged_line_by_line() {
    let script = "\
* a comment
DEFINE QLOCAL('A') +
*  ALTDATE(2024-01-31) +
   ACCTQ(ON) +
   REPLACE

DEFINE SERVICE(S) STARTCMD('x')
DEFINE CHANNEL(C) CHLTYPE(MQTT) PORT(1)
DEFINE QLOCAL(B) MAXDEPHT(1); DEFINE QLOCAL(A)
END
never read
";
    let mut new = Rehearsal::new();
    let judged: Vec<_> = read_script(script)
        .iter()
        .map(|command| {
            let judgement = new.judge(command);
            let remark = judgement.remarks.first().cloned().unwrap_or_default();
            (judgement.line, judgement.verdict.word(), remark)
        })
        .collect();
    let expected = [
        (2, "accepted", "ACCTQ has no effect"),
        (7, "ignored", "SERVICE has no effect"),
        (8, "unsupported", "CHLTYPE(MQTT)"),
        (9, "wrong", "attribute MAXDEPHT is not known"),
        (9, "wrong", "AMQ8150E: FerryMQ object A already exists"),
    ];
    assert_eq!(judged.len(), expected.len(), "{judged:?}");
    for ((line, verdict, remark), expected) in judged.iter().zip(expected) {
        assert_eq!((*line, *verdict), (expected.0, expected.1), "{remark}");
        assert!(remark.starts_with(expected.2), "{remark}");
    }
    let cut = read_script("DEFINE QLOCAL(A) +\n");
    assert!(cut[0].statement.is_err());
}

#[test]
fn findings_name_what_does_nothing_and_what_leads_nowhere() {
    assert_eq!(findings(Rehearsal::new().queue_manager()), []);
    let mut bench = Bench::new();
    for command in [
        "ALTER QMGR DEADQ(DLQ) CONNAUTH(PW) AUTHREC(DISABLED)",
        "DEF QL(PLAIN)",
        "DEF QL(Q) PROCESS(P) SCOPE(CELL) BOQNAME(PLAIN)",
        "DEF QA(A) TARGET(NONE)",
        "DEF QR(R) RNAME(ELSEWHERE) RQMNAME(QM2) XMITQ(PLAIN)",
        "DEF LISTENER(L) PORT(1415)",
        "SET AUTHREC PROFILE(Q) OBJTYPE(QUEUE) GROUP('a','b') AUTHADD(GET)",
    ] {
        bench.must(command);
    }
    let found = findings(bench.qm1());
    let lines: Vec<String> = found.iter().map(ToString::to_string).collect();
    assert_eq!(
        lines,
        [
            "QMGR CONNAUTH('PW') is unusable: AUTHINFO(PW) is not defined, so all applications are refused",
            "QMGR DEADQ('DLQ') is unusable: there is no queue DLQ",
            "QALIAS('A') TARGET('NONE') is unusable: there is no queue NONE",
            "QLOCAL('Q') PROCESS('P') is unusable: there is no process P",
            "QLOCAL('Q') SCOPE(CELL) has no effect: cell directories are not supported",
            "QREMOTE('R') XMITQ('PLAIN') is unusable: queue PLAIN is not a transmission queue",
            "LISTENER('L') has no effect: listen.mq in the node's configuration sets the listener for all of its queue managers",
            "AUTHREC (records: 2) has no effect: AUTHREC of the queue manager is not ENABLED",
        ]
    );
    assert_eq!(found[6].what, FindingKind::Missed);
    assert_eq!(found[4].what, FindingKind::NoEffect);
}

#[test]
fn a_new_queue_is_refused_as_the_cluster_would_and_an_old_one_is_taken_as_it_is() {
    let policies = "DEFINE REDELIVERY('A') DLQMODE(INDIVIDUAL) DLQPREFIX('X.') DLQSUFFIX('.B')\n\
                    DEFINE REDELIVERY('A.B') DLQMODE(INDIVIDUAL) DLQPREFIX('X.') DLQSUFFIX('')\n";
    let queues = "DEFINE QLOCAL(A)\nDEFINE QLOCAL(A.B)\n";
    let before = queue_manager(policies);
    let wrong = propose(&before, &read_script(queues), false).wrong;
    assert_eq!(wrong.len(), 1);
    assert_eq!(wrong[0].line, 2);
    assert!(wrong[0].text.contains("would share"), "{wrong:?}");
    let old: Vec<String> = format!("{policies}{queues}DEFINE QLOCAL(T) USAGE(XMITQ) CLUSTER(C)")
        .lines()
        .map(str::to_owned)
        .collect();
    let old = Rehearsal::of_export(&old).unwrap();
    assert_eq!(propose(&old, &read_script(queues), false).wrong, []);
    let another = read_script("DEFINE QLOCAL(T2) USAGE(XMITQ) CLUSTER(C)");
    assert_eq!(propose(&old, &another, false).wrong.len(), 1);
}

#[test]
fn a_mistake_behind_an_insert_is_told_with_its_line() {
    let lines = |value: &'static str| {
        let script = "DEFINE QLOCAL(A) +\n DESCR('of +QMNAME+') +\n PUT(ENABLED) +\n MAXDEPHT(1) +\n GET(ENABLED)";
        let fill = |command: &str| fill_inserts(command, |_| Some(value));
        let script = read_script_with(script, fill);
        script[0].statement.as_ref().unwrap_err().line
    };
    assert_eq!(lines("Q"), 4);
    assert_eq!(lines("a queue manager with a name that is long"), 4);
}

#[test]
fn working_cluster_definitions_are_not_findings() {
    let mut bench = Bench::new();
    bench.must("DEFINE NAMELIST(USED) NAMES(EAST,WEST)");
    bench.must("DEFINE NAMELIST(UNUSED) NAMES(EAST)");
    bench.must("DEFINE QLOCAL(ORDERS) CLUSNL(USED)");
    bench.must("DEFINE TOPIC(NEWS) TOPICSTR('news') CLUSTER(EAST)");
    let subjects: Vec<_> = findings(bench.qm1())
        .into_iter()
        .map(|f| f.subject)
        .collect();
    assert_eq!(subjects, ["NAMELIST('UNUSED')"]);
}
