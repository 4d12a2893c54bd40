//! Definitions as the commands that make them.

use ferrymq_mqsc::{ScriptReader, export};
use ferrymq_objects::ObjectKind;

use super::Bench;

/// Runs a script; every command has to succeed.
fn apply(bench: &mut Bench, lines: &[String]) {
    let mut reader = ScriptReader::new();
    for line in lines {
        for command in reader.feed(line).commands {
            let command = command.expect("a script of an export");
            let answer = bench.run(&command);
            assert!(answer.is_done(), "{command}: {:?}", answer.lines);
        }
    }
    assert_eq!(reader.finish(), Ok(()));
}

/// A script that makes an object of every kind; a node is given it too.
const EVERY_KIND: &str = include_str!("every_kind.mqsc");

/// A queue manager with an object of every kind.
pub(super) fn of_every_kind() -> Bench {
    let mut bench = Bench::new();
    let script: Vec<String> = EVERY_KIND.lines().map(str::to_owned).collect();
    apply(&mut bench, &script);
    bench
}

#[test]
fn an_export_of_every_kind_of_object_exports_the_same_where_it_is_applied() {
    let mut from = of_every_kind();
    let exported = export(from.qm1());
    let mut to = Bench::new();
    apply(&mut to, &exported);
    assert_eq!(export(to.qm1()), exported);
    let text = exported.join("\n");
    for kind in ObjectKind::ALL {
        let noun = kind.noun();
        assert!(
            text.contains(&format!(" {noun}('")),
            "no {noun} is exported"
        );
    }
    assert!(
        !text.contains("secret") && !text.contains("LDAPPWD"),
        "{text}"
    );
    // Also where much is there already.
    apply(&mut from, &exported);
    assert_eq!(export(from.qm1()), exported);
    // As a person would read it.
    let at = exported
        .iter()
        .position(|l| l == "DEFINE QALIAS('A') +")
        .expect("the alias");
    let end = exported[at..].iter().position(|l| l == "   REPLACE");
    let alias = exported[at..=at + end.expect("its end")].join("\n");
    assert_eq!(
        alias,
        "\
DEFINE QALIAS('A') +
   CAPEXPRY(NOLIMIT) +
   CLUSNL(' ') +
   CLUSTER(' ') +
   CLWLPRTY(0) +
   CLWLRANK(0) +
   CUSTOM(' ') +
   DEFBIND(OPEN) +
   DEFPRESP(SYNC) +
   DEFPRTY(0) +
   DEFPSIST(YES) +
   DEFREADA(NO) +
   DESCR(' ') +
   GET(ENABLED) +
   PROPCTL(COMPAT) +
   PUT(ENABLED) +
   SCOPE(QMGR) +
   TARGET('lower.case/Q') +
   TARGTYPE(QUEUE) +
   REPLACE"
    );
    assert_eq!(exported[0], "ALTER QMGR +");
}

#[test]
fn regression_applying_an_export_resets_the_attributes_that_it_leaves_out() {
    let mut now = crate::Rehearsal::new();
    let whole = export(now.queue_manager());
    // As release 0.3.0 wrote it.
    let is_newer = |line: &&String| {
        ["ORDERACT(", "ORDERKEY(", "SUBDLQ("]
            .iter()
            .any(|it| line.contains(it))
    };
    let saved = Vec::from_iter(whole.iter().filter(|it| !is_newer(it)).cloned()).join("\n");
    let changes = [
        "ALTER QMGR SUBDLQ(TOPIC)",
        "ALTER QLOCAL(SYSTEM.DEFAULT.LOCAL.QUEUE) ORDERKEY('k')",
        "ALTER QMODEL(SYSTEM.DEFAULT.MODEL.QUEUE) ORDERKEY('k')",
    ];
    for change in changes {
        now.make_true(&ferrymq_mqsc::parse(change).unwrap())
            .unwrap();
    }
    let partial = crate::propose(&now, &crate::read_script("ALTER QMGR DESCR(' ')"), false);
    assert_eq!(partial, crate::Proposal::default());

    let proposal = crate::propose(&now, &crate::read_script(&saved), false);
    assert_eq!(proposal.wrong, []);
    assert_eq!(proposal.changes.len(), changes.len());
    for statement in proposal.changes.iter().flat_map(crate::Change::statements) {
        now.make_true(&statement).unwrap();
    }
    assert_eq!(export(now.queue_manager()), whole);
}
