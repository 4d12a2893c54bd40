//! DEFINE, ALTER, DELETE and DISPLAY REDELIVERY.

use super::Bench;
use crate::parse;

fn lines(bench: &mut Bench, command: &str) -> Vec<String> {
    bench.run(command).lines
}

#[test]
fn a_rule_for_dead_messages_is_defined_shown_changed_and_deleted() {
    let mut bench = Bench::new();
    let defined = lines(
        &mut bench,
        "DEFINE DLQRULE(LOCKS) DESTQ('ORDERS*') REASON(MQRC_Q_FULL) PERSIST(MQPER_PERSISTENT) DLQACT(RETRY) CYCLEDELAY(60)",
    );
    assert_eq!(defined, ["FMQ8010I: FerryMQ dead-letter rule created."]);
    assert_eq!(
        lines(
            &mut bench,
            "DISPLAY DLQRULE(*) ORIGQ REASON PERSIST MSGTYPE DLQACT CYCLEDELAY POISONACT"
        ),
        [
            "FMQ8013I: Display dead-letter rule details.",
            "   DLQRULE(LOCKS)                          CYCLEDELAY(60)",
            "   DLQACT(RETRY)                           MSGTYPE(*)",
            "   ORIGQ(ORDERS*)                          PERSIST(1)",
            "   POISONACT(MOVE)                         REASON(2053)",
        ]
    );
    bench.must("ALTER DLQRULE(LOCKS) REASON(*)");
    for (refused, why) in [
        ("ALTER DLQRULE(LOCKS) DLQACT(FORWARD)", "FWDQ is required"),
        (
            "ALTER DLQRULE(LOCKS) REASON(MQRC_NO_SUCH)",
            "expected *, a number, or a name such as MQRC_Q_FULL",
        ),
        (
            "ALTER DLQRULE(LOCKS) SELECTOR('a = ')",
            "expected a message selector",
        ),
    ] {
        let answer = match parse(refused) {
            Ok(_) => lines(&mut bench, refused).join("\n"),
            Err(error) => error.to_string(),
        };
        assert!(answer.contains(why), "{refused}: {answer}");
    }
    assert_eq!(
        lines(&mut bench, "DELETE DLQRULE(LOCKS)"),
        ["FMQ8012I: FerryMQ dead-letter rule deleted."]
    );
}

#[test]
fn a_policy_shows_what_it_gives_and_nothing_else() {
    let mut bench = Bench::new();
    let defined = lines(
        &mut bench,
        "DEFINE REDELIVERY('payments.>') MAXFAIL(11) INITDELAY(2000) BACKOFF(EXP) MULT(2.0) JITTER(15) DLQMODE(INDIVIDUAL)",
    );
    assert_eq!(defined, ["FMQ8007I: FerryMQ redelivery policy created."]);
    assert_eq!(
        lines(&mut bench, "DISPLAY REDELIVERY('payments.>')"),
        [
            "FMQ8005I: Display redelivery policy details.",
            "   REDELIVERY(payments.>)                  ALTDATE(2000-02-28)",
            "   ALTTIME(23.59.59)                       BACKOFF(EXP)",
            "   DESCR( )                                DLQMODE(INDIVIDUAL)",
            "   INITDELAY(2000)                         JITTER(15)",
            "   MAXFAIL(11)                             MERGE(YES)",
            "   MULT(2.0)",
        ]
    );
    assert_eq!(
        lines(&mut bench, "ALTER REDELIVERY('payments.>') MULT(1.25)"),
        ["FMQ8008I: FerryMQ redelivery policy changed."]
    );
    bench.must("DEFINE REDELIVERY('>') MAXFAIL(INFINITE) INITDELAY(1000) REDELAY(1000)");
    assert_eq!(
        lines(
            &mut bench,
            "DIS REDELIVERY(*) WHERE(DLQMODE EQ INDIVIDUAL) MULT"
        ),
        [
            "FMQ8005I: Display redelivery policy details.",
            "   REDELIVERY(payments.>)                  DLQMODE(INDIVIDUAL)",
            "   MULT(1.25)",
        ]
    );
    assert_eq!(
        lines(&mut bench, "DELETE REDELIVERY('payments.#')"),
        ["FMQ8009I: FerryMQ redelivery policy deleted."]
    );
    assert_eq!(
        lines(&mut bench, "DISPLAY REDELIVERY('payments.>')"),
        ["AMQ8147E: FerryMQ object payments.> not found."]
    );
}

#[test]
fn a_dead_letter_queue_for_many_queues_is_remarked_on() {
    let mut bench = Bench::new();
    let shared = "DEFINE REDELIVERY('>') DLQMODE(SHARED) DLQNAME(DEAD)";
    let answer = lines(&mut bench, shared);
    assert_eq!(answer.len(), 2, "{answer:?}");
    assert!(answer[1].starts_with("FMQ8014W: DLQMODE(SHARED)"));
    for quiet in [
        "ALTER REDELIVERY('>') MAXFAIL(3)",
        "ALTER REDELIVERY('>') DLQMODE(INDIVIDUAL)",
    ] {
        let changed = ["FMQ8008I: FerryMQ redelivery policy changed."];
        assert_eq!(lines(&mut bench, quiet), changed);
    }
}

#[test]
fn effective_names_the_pattern_that_each_field_comes_from() {
    let mut bench = Bench::new();
    bench.must("DEFINE QLOCAL(PAYMENTS.EU)");
    bench.must("DEFINE QALIAS(PAYMENTS.ALIAS)");
    bench.must("DEFINE REDELIVERY('>') MAXFAIL(6) INITDELAY(1000) BACKOFF(EXP) MAXDELAY(5000)");
    bench.must("DEFINE REDELIVERY('PAYMENTS.>') MAXFAIL(4) DLQMODE(INDIVIDUAL)");
    let shown = lines(&mut bench, "DISPLAY REDELIVERY(*) EFFECTIVE(PAYMENTS.EU)");
    let fields = [
        "FMQ8006I: Display effective redelivery policy details.",
        "   QUEUE(PAYMENTS.EU)",
        "   BACKOFF(EXP)                            FROM(>)",
        "   DLQEXPIRY(0)                            FROM(default)",
        "   DLQMODE(INDIVIDUAL)                     FROM(PAYMENTS.>)",
        "   DLQNAME( )                              FROM(default)",
        "   DLQPREFIX(DLQ.)                         FROM(default)",
        "   DLQSUFFIX( )                            FROM(default)",
        "   EXPACT(DISCARD)                         FROM(default)",
        "   EXPNAME( )                              FROM(default)",
        "   EXPPREFIX(EXP.)                         FROM(default)",
        "   EXPSUFFIX( )                            FROM(default)",
        "   INITDELAY(1000)                         FROM(>)",
        "   JITTER(0)                               FROM(default)",
        "   MAXDELAY(5000)                          FROM(>)",
        "   MAXFAIL(4)                              FROM(PAYMENTS.>)",
        "   MULT(2.0)                               FROM(default)",
        "   NPDLQ(YES)                              FROM(default)",
        "   ORDER(RELAXED)                          FROM(default)",
        "   REDELAY(0)                              FROM(default)",
        "   TARGET(DLQ.PAYMENTS.EU)                 FROM(DLQMODE)",
        "   DELAYS(1000,2000,4000)",
    ];
    assert_eq!(shown, fields);
    let answer = bench.run("DISPLAY REDELIVERY(*) EFFECTIVE(PAYMENTS.ALIAS)");
    assert_eq!(answer.reason.get(), 2085, "the alias has no target");
}

#[test]
fn the_dead_letter_queue_of_the_queue_manager_is_shown_as_one() {
    let mut bench = Bench::new();
    bench.must("DEFINE QLOCAL(DEAD)");
    bench.must("DEFINE REDELIVERY('>') MAXFAIL(6)");
    let command = "DISPLAY REDELIVERY(*) EFFECTIVE(DEAD)";
    assert!(lines(&mut bench, command).concat().contains("MAXFAIL(6)"));
    bench.must("ALTER QMGR DEADQ(DEAD)");
    assert!(
        lines(&mut bench, command)
            .concat()
            .contains("MAXFAIL(INFINITE)")
    );
}

#[test]
fn a_policy_that_others_need_is_not_deleted() {
    let mut bench = Bench::new();
    bench.must("DEFINE REDELIVERY('>') MAXDELAY(3600000)");
    bench.must("DEFINE REDELIVERY('A.>') INITDELAY(600000)");
    assert_eq!(
        lines(&mut bench, "DELETE REDELIVERY('>')"),
        [
            "FMQ8004E: Redelivery policy > is refused: policy A.> would be invalid without it: MAXDELAY(300000) is shorter than INITDELAY(600000) or REDELAY(0): raise MAXDELAY."
        ]
    );
}

#[test]
fn what_is_wrong_names_the_word() {
    let table = [
        ("DEFINE REDELIVERY('A*')", "a wildcard must be a whole word"),
        ("DEFINE REDELIVERY('A.>.B')", "allowed only at the end"),
        (
            "DEFINE REDELIVERY('>') MAXFAIL(0)",
            "INFINITE, or a number from 1 to 999999999",
        ),
        (
            "DEFINE REDELIVERY('>') MULT(0.5)",
            "a number from 1.0 to 100.0",
        ),
        ("DEFINE REDELIVERY('>') MAXFAILS(1)", "MAXFAIL"),
        (
            "DEFINE REDELIVERY('>') JITTER(101)",
            "a number from 0 to 100",
        ),
        (
            "DEFINE REDELIVERY('>') DLQPREFIX('A B')",
            "a queue name prefix or suffix",
        ),
        (
            "DISPLAY REDELIVERY(*) EFFECTIVE('A B')",
            "not allowed in a name",
        ),
    ];
    for (command, expected) in table {
        let error = parse(command).unwrap_err().to_string();
        assert!(error.contains(expected), "{command}: {error}");
    }
    let mut bench = Bench::new();
    let refused = lines(&mut bench, "DEFINE REDELIVERY('>') MAXFAIL(INFINITE)");
    assert!(refused[0].starts_with("FMQ8004E: Redelivery policy > is refused: MAXFAIL(INFINITE)"));
}

#[test]
fn commands_are_what_they_print() {
    for command in [
        "DEFINE REDELIVERY('A.*.>') MULT('1.5') REPLACE",
        "DISPLAY REDELIVERY('A.*')",
        "DISPLAY REDELIVERY('*') ALL",
        "DISPLAY REDELIVERY('>')",
        "DISPLAY REDELIVERY('*') EFFECTIVE('Q')",
        "DELETE REDELIVERY('>')",
    ] {
        let statement = parse(command).unwrap();
        assert_eq!(parse(&statement.to_string()).unwrap(), statement);
        assert_eq!(statement.to_string(), command);
    }
}
