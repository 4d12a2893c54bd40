//! `CHLTYPE(AMQP)`.

use core::time::Duration;
use ferrymq_objects::status::ChannelState;

use ferrymq_mqsc::{ChannelInstance, export, parse};
use ferrymq_objects::{AmqpChannel, Channel, QueueManager};
use ferrymq_types::ChannelName;

use super::Bench;
use crate::{Rehearsal, findings, propose, read_script};

fn channel<'a>(objects: &'a QueueManager, name: &str) -> &'a Channel {
    &objects.channels[&ChannelName::new(name).unwrap()]
}

fn amqp<'a>(objects: &'a QueueManager, name: &str) -> AmqpChannel<'a> {
    channel(objects, name).amqp().unwrap()
}

fn text(bench: &mut Bench, command: &str) -> String {
    bench.run(command).lines.join("\n")
}

fn with_both_types() -> Bench {
    let mut bench = Bench::new();
    bench.must("DEFINE CHANNEL(A) CHLTYPE(AMQP) PORT(5671) AMQPKA(1500) TMPQPRFX('T.*') AUTOQ(M) MCAUSER('app')");
    bench.must("DEFINE CHANNEL(S) CHLTYPE(SVRCONN)");
    bench
}

#[test]
fn an_amqp_channel_takes_its_defaults_from_its_own_template() {
    let mut bench = Bench::new();
    assert_eq!(amqp(bench.qm1(), "SYSTEM.DEF.AMQP"), AmqpChannel::default());
    assert!(channel(bench.qm1(), "SYSTEM.DEF.AMQP").is_template());
    bench.must("ALTER CHANNEL(SYSTEM.DEF.SVRCONN) CHLTYPE(SVRCONN) MCAUSER('other')");
    bench.must("ALTER CHANNEL(SYSTEM.DEF.AMQP) CHLTYPE(AMQP) PORT(7)");
    bench.must("DEFINE CHANNEL(A) CHLTYPE(AMQP)");
    assert_eq!(amqp(bench.qm1(), "A").port, 7);
    assert_eq!(channel(bench.qm1(), "A").mca_user(), Some(""));
    bench.must("DELETE CHANNEL(SYSTEM.DEF.AMQP)");
    bench.must("DEFINE CHANNEL(B) CHLTYPE(AMQP) AMQPKA(AUTO)");
    assert_eq!(amqp(bench.qm1(), "B"), AmqpChannel::default());
}

#[test]
fn an_amqp_channel_survives_a_snapshot_an_export_and_its_command_text() {
    let bench = with_both_types();
    let defined = amqp(bench.qm1(), "A");
    assert_eq!(defined.keep_alive, Some(Duration::from_millis(1500)));
    assert_eq!(
        (defined.temporary_prefix, defined.automatic_model),
        ("T.", Some("M"))
    );
    let stored = channel(bench.qm1(), "A");
    assert_eq!(
        &Channel::from_attributes(&stored.to_attributes()).unwrap(),
        stored
    );
    let exported = export(bench.qm1());
    assert!(exported.contains(&"DEFINE CHANNEL('A') CHLTYPE(AMQP) +".to_owned()));
    let imported = Rehearsal::of_export(&exported).unwrap();
    assert_eq!(export(imported.queue_manager()), exported);
    for command in [
        "ALTER CHANNEL(A) CHLTYPE(AMQP)",
        "DEFINE CHANNEL(B) LIKE(A) PORT(1) CHLTYPE(AMQP)",
        "DISPLAY CHANNEL(A) CHLTYPE(AMQP)",
    ] {
        let statement = parse(command).unwrap();
        assert_eq!(parse(&statement.to_string()).unwrap(), statement);
    }
}

#[test]
fn a_planned_change_keeps_the_channel_type() {
    let before = Rehearsal::of_export(&export(with_both_types().qm1())).unwrap();
    let script = read_script("ALTER CHANNEL(A) CHLTYPE(AMQP) MAXINST(3)");
    let changes = propose(&before, &script, false).changes;
    assert_eq!(changes[0].lines()[0], "~ CHANNEL('A') CHLTYPE(AMQP)");
    let statements = changes[0].statements();
    assert_eq!(statements, [script[0].statement.clone().unwrap()]);
}

#[test]
fn commands_do_not_mix_amqp_and_server_connection_channels() {
    let mut bench = with_both_types();
    for (command, expected) in [
        (
            "ALTER CHANNEL(A) CHLTYPE(SVRCONN) MAXINST(1)",
            "expected AMQP, the type of channel A",
        ),
        (
            "ALTER CHANNEL(S) CHLTYPE(AMQP)",
            "expected SVRCONN, the type of channel S",
        ),
        ("DEFINE CHANNEL(A) CHLTYPE(RCVR) REPLACE", "expected AMQP"),
        (
            "DEFINE CHANNEL(S) CHLTYPE(AMQP) REPLACE",
            "expected SVRCONN",
        ),
        (
            "DEFINE CHANNEL(B) CHLTYPE(SVRCONN) LIKE(A)",
            "expected AMQP",
        ),
        (
            "DEFINE CHANNEL(B) CHLTYPE(AMQP) LIKE(S)",
            "expected SVRCONN",
        ),
        (
            "ALTER CHANNEL(A) CHLTYPE(AMQP) HBINT(1)",
            "HBINT does not apply",
        ),
        (
            "ALTER CHANNEL(S) CHLTYPE(SVRCONN) PORT(1)",
            "PORT does not apply",
        ),
        (
            "ALTER CHANNEL(A) CHLTYPE(AMQP) PORT(0)",
            "PORT does not take",
        ),
        (
            "ALTER CHANNEL(A) CHLTYPE(AMQP) TMPQPRFX('a b*')",
            "the start of a queue name",
        ),
        (
            "ALTER CHANNEL(A) CHLTYPE(AMQP) TMPMODEL(' ')",
            "the name of a model queue",
        ),
        (
            "DISPLAY CHSTATUS(*) CHLTYPE(AMQP) WHERE(MSGS EQ 1)",
            "cannot be combined",
        ),
    ] {
        let answer = bench.run(command);
        let text = answer.lines.join("\n");
        assert!(
            !answer.is_done() && text.contains(expected),
            "{command}: {text}"
        );
    }
}

#[test]
fn display_tells_the_two_types_apart() {
    let mut bench = with_both_types();
    let one = text(&mut bench, "DISPLAY CHANNEL(A) CHLTYPE(AMQP)");
    assert!(
        one.contains("PORT(5671)") && !one.contains("HBINT"),
        "{one}"
    );
    assert_eq!(one.matches("CHLTYPE(AMQP)").count(), 1, "{one}");
    for name in ["A", "S"] {
        let kind = channel(bench.qm1(), name).kind();
        let name = ChannelName::new(name).unwrap();
        let status = ChannelInstance::new(name, kind, ChannelState::Running);
        bench.status.channels.push(status);
    }
    for (command, shown, hidden) in [
        (
            "DISPLAY CHANNEL(*) CHLTYPE(AMQP) PORT",
            "CHANNEL(A)",
            "CHANNEL(S)",
        ),
        (
            "DISPLAY CHANNEL(*) CHLTYPE(SVRCONN)",
            "CHANNEL(S)",
            "CHANNEL(A)",
        ),
        (
            "DISPLAY CHSTATUS(*) CHLTYPE(AMQP)",
            "CHANNEL(A)",
            "CHANNEL(S)",
        ),
    ] {
        let text = text(&mut bench, command);
        assert!(
            text.contains(shown) && !text.contains(hidden),
            "{command}: {text}"
        );
    }
}

#[test]
fn attributes_that_cannot_work_are_reported() {
    let mut bench = with_both_types();
    let answer = text(
        &mut bench,
        "ALTER CHANNEL(A) CHLTYPE(AMQP) USECLTID(YES) TPROOT(NONE)",
    );
    assert!(answer.contains("the channel admits nobody"), "{answer}");
    let found: Vec<_> = findings(bench.qm1())
        .iter()
        .map(ToString::to_string)
        .collect();
    let expected = [
        "AUTOQ('M') is unusable: there is no model queue M with DEFTYPE(PERMDYN)",
        "TPROOT('NONE') is unusable: there is no topic object NONE",
        "USECLTID(YES) ends inbound connections",
    ];
    assert_eq!(found.len(), expected.len(), "{found:?}");
    for (found, expected) in found.iter().zip(expected) {
        let expected = format!("CHANNEL('A') CHLTYPE(AMQP) {expected}");
        assert!(found.starts_with(&expected), "{found}");
    }
}

#[test]
fn an_exclusive_model_for_automatic_queues_is_reported() {
    let mut bench = with_both_types();
    for (options, expected) in [
        ("", 1),
        ("SHARE", 1),
        ("DEFSOPT(SHARED)", 1),
        ("SHARE DEFSOPT(SHARED)", 0),
    ] {
        bench.must(&format!(
            "DEFINE QMODEL(M) DEFTYPE(PERMDYN) {options} REPLACE"
        ));
        let found = findings(bench.qm1());
        assert_eq!(
            found.iter().filter(|it| it.why.contains("2042")).count(),
            expected,
            "{options}"
        );
    }
}

#[test]
fn an_order_key_that_cannot_apply_is_refused() {
    let mut bench = Bench::new();
    for (attributes, expected) in [
        ("ORDERKEY(JMSXGroupID)", "in single quotes"),
        ("ORDERKEY('k') USAGE(XMITQ)", "transmission queue"),
        ("ORDERACT(HOLD)", "has no ORDERKEY"),
    ] {
        let answer = text(&mut bench, &format!("DEFINE QLOCAL(Q) {attributes}"));
        assert!(answer.contains(expected), "{answer}");
    }
    bench.must("DEFINE QLOCAL(Q) ORDERKEY('*') ORDERACT(HOLD)");
}
