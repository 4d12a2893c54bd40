//! After `config apply --prune`, a queue manager equals one that was built from the file alone.

use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};

use ferrymq_mqsc::{definitions, export};

use super::planning::{make, queue_manager};
use crate::{Rehearsal, Verdict, propose, read_script};

/// `{a|b}` is a choice, and `[...]` is optional.
const COMMANDS: &[&str] = &[
    "ALTER QMGR [DEADQ({A|B})] [MAXUMSGS({7|9})] [CHLAUTH(DISABLED)] [AUTHREC({ENABLED|DISABLED})] [SSLKEYR('k')] DESCR('{x|y}')",
    "DEFINE QLOCAL({A|B|SYSTEM.OWN}) [MAXDEPTH({1|2})] [DEFPSIST({YES|NO})] [ORDERKEY('k')] [STREAMQ(B)] [BOQNAME(C)] REPLACE",
    "DEFINE QLOCAL(C) LIKE({A|B}) [USAGE(XMITQ)]",
    "DEFINE QALIAS({A|C}) [TARGET({B|D})]",
    "DEFINE QREMOTE({B|D}) [RNAME(A)] [RQMNAME(FAR)]",
    "DEFINE QMODEL(M) [DEFTYPE(PERMDYN)]",
    "ALTER QLOCAL({A|B|SYSTEM.DEFAULT.LOCAL.QUEUE|SYSTEM.DEAD.LETTER.QUEUE}) {MAXMSGL(99)|DEFPSIST(NO)|CAPEXPRY(9)}",
    "DELETE QLOCAL({A|SYSTEM.DEFAULT.INITIATION.QUEUE})",
    "DEFINE CHANNEL({IN|APP}) CHLTYPE({RCVR|SVRCONN|AMQP}) [MCAUSER('u')] [DESCR('d')]",
    "ALTER CHANNEL(SYSTEM.DEF.SVRCONN) CHLTYPE(SVRCONN) MAXINST({1|2})",
    "DEFINE TOPIC(T) TOPICSTR('{t|u}') [DEFPSIST(NO)] [PUB(DISABLED)]",
    "ALTER TOPIC(SYSTEM.BASE.TOPIC) {DEFPSIST(NO)|DURSUB(NO)}",
    "DEFINE SUB(S) TOPICSTR('t') {DEST(A)|DESTCLAS(MANAGED)} [USERDATA('d')]",
    "DEFINE REDELIVERY('{A|>}') [MAXFAIL({1|2})] [REDELAY(5)] [DLQMODE(INDIVIDUAL)]",
    "DEFINE NAMELIST(N) [NAMES({A|A,B})]",
    "DEFINE PROCESS(P) [APPLICID('p')]",
    "SET AUTHREC PROFILE('{A|**|SYSTEM.**}') OBJTYPE(QUEUE) {GROUP('g')|PRINCIPAL('p')} {AUTHADD|AUTHADD|AUTHRMV}({GET|PUT|GET,PUT})",
    "SET AUTHREC PROFILE('{A|SYSTEM.**}') OBJTYPE(QUEUE) GROUP('g') AUTHADD(NONE)",
    "SET CHLAUTH('{IN|*|SYSTEM.*}') TYPE(BLOCKUSER) USERLIST('{x|y}') [DESCR('d')] ACTION({ADD|REPLACE})",
    "SET CHLAUTH('*') TYPE(BLOCKADDR) ADDRLIST('192.0.2.{1|2}') [WARN(YES)] ACTION(ADD)",
    "SET CHLAUTH('{IN|SYSTEM.*}') TYPE(ADDRESSMAP) ADDRESS('{*|192.0.2.1}') {USERSRC(NOACCESS)|MCAUSER('u')} ACTION(REPLACE)",
    "SET CHLAUTH('SYSTEM.*') TYPE(ADDRESSMAP) ACTION(REMOVEALL)",
];

fn draw(template: &str, rng: &mut TestRng) -> String {
    let mut text = template.to_owned();
    for (open, close) in [('{', '}'), ('[', ']')] {
        while let Some((start, end)) = text.find(open).zip(text.find(close)) {
            let mut choices = Vec::from_iter(text[start + 1..end].split('|'));
            choices.extend((open == '[').then_some(""));
            let choice = choices[rng.next_u32() as usize % choices.len()].to_owned();
            text.replace_range(start..=end, &choice);
        }
    }
    text
}

/// A script that a new queue manager accepts, and its result.
fn file(rng: &mut TestRng) -> (String, Rehearsal) {
    let (mut script, mut built) = (String::new(), Rehearsal::new());
    for _ in 0..rng.next_u32() % 30 {
        let text = draw(COMMANDS[rng.next_u32() as usize % COMMANDS.len()], rng);
        let command = &read_script(&text)[0];
        assert!(command.statement.is_ok(), "{command:?}");
        if built.judge(command).verdict <= Verdict::Ignored {
            script += &format!("{text}\n");
        }
    }
    (script, built)
}

/// The order of CHLAUTH records decides nothing.
fn sorted(built: &Rehearsal) -> Vec<ferrymq_mqsc::Definition> {
    let mut all = definitions(built.queue_manager());
    all.sort_by(|one, other| one.subject.cmp(&other.subject));
    all
}

#[test]
fn one_file_applied_over_another_leaves_nothing_of_the_first() {
    for seed in 0..60 {
        let mut rng = TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]);
        let ((first, live), (second, wanted)) = (file(&mut rng), file(&mut rng));
        // The command line knows the queue manager by its export.
        let mut live = Rehearsal::of_export(&export(live.queue_manager())).unwrap();
        let proposal = propose(&live, &read_script(&second), true);
        assert_eq!(proposal.wrong, [], "{first}\n{second}");
        make(&mut live, &proposal.changes);
        let (found, wanted) = (sorted(&live), sorted(&wanted));
        let difference = found
            .iter()
            .zip(&wanted)
            .find(|(found, wanted)| found != wanted);
        assert_eq!(
            (difference, found.len()),
            (None, wanted.len()),
            "{first}\n{second}"
        );
    }
}

#[test]
fn the_installation_stays() {
    let receiver = "DEFINE CHANNEL(TO.QM) CHLTYPE(CLUSRCVR) CLUSTER(C)";
    let live = queue_manager(&format!(
        "ALTER QMGR REPLICAS(a,b,c) UNICLUS(U)\n{receiver} CONNAME('a')"
    ));
    let proposal = propose(&live, &read_script(receiver), true);
    assert_eq!((proposal.wrong, proposal.changes), (vec![], vec![]));
}

#[test]
fn regression_routes_that_precede_the_join_are_not_shared() {
    let script = "DEFINE QLOCAL(FAR) USAGE(XMITQ)\nALTER QMGR UNICLUS(U)";
    let proposal = propose(&queue_manager(script), &read_script(script), true);
    assert_eq!(proposal.changes, []);
}
