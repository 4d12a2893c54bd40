//! A short script gets the same proposal from its excerpt as from all definitions.

use ferrymq_mqsc::export;

use super::Bench;
use crate::{Rehearsal, commands_for_export, export_for, propose, read_script};

fn command(seed: &mut u64) -> String {
    *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
    let (one, other) = ((*seed >> 32) % 6, (*seed >> 40) % 6);
    match (*seed >> 48) % 14 {
        0 => format!("DEFINE QLOCAL(Q{one}) BOQNAME(Q{other})"),
        1 => format!("DEFINE QLOCAL(Q{one}) LIKE(Q{other}) DESCR('it''s (Q0)')"),
        2 => format!("DEFINE QALIAS(Q{one}) TARGET(Q{other})"),
        3 => format!("ALTER QLOCAL(Q{one}) STREAMQ(Q{other})"),
        4 => format!("ALTER QLOCAL(Q{one}) USAGE(XMITQ)"),
        5 => format!("DEFINE QLOCAL(DLQ.Q{one})"),
        6 => format!("DEFINE REDELIVERY('Q{one}') MAXFAIL({other})"),
        7 => format!("DEFINE TOPIC(T{one}) TOPICSTR('t/{other}')"),
        8 => format!("DEFINE SUB(S{one}) TOPICOBJ(T{one}) DEST(Q{other})"),
        9 => format!("SET AUTHREC PROFILE(Q{one}) OBJTYPE(QUEUE) GROUP('g{other}') AUTHADD(PUT)"),
        10 => format!("ALTER QMGR DEADQ(Q{other})"),
        11 => format!("ALTER QLOCAL(SYSTEM.DEFAULT.LOCAL.QUEUE) MAXDEPTH(9{other})"),
        12 => format!("DEFINE QLOCAL('pay-in.{one}') MAXDEPTH(1{other})"),
        _ => format!("DELETE QLOCAL(Q{one})"),
    }
}

/// Checks the proposal from the excerpt, and returns whether that is shorter than the whole export.
fn is_shorter(bench: &Bench, script: &str) -> bool {
    let (script, whole) = (read_script(script), export(bench.qm1()));
    let excerpt = export_for(bench.qm1(), &commands_for_export(&script));
    if excerpt == whole {
        return false;
    }
    let [found, expected] =
        [excerpt, whole].map(|it| propose(&Rehearsal::of_export(&it).unwrap(), &script, false));
    assert_eq!(found, expected, "{script:?}");
    true
}

#[test]
fn an_excerpt_gives_the_proposal_of_the_whole_export() {
    let (mut bench, mut seed, mut shorter) = (Bench::new(), 1, 0);
    bench.run("DEFINE QLOCAL(UNNAMED)");
    for _ in 0..16 {
        for _ in 0..4 {
            bench.run(&command(&mut seed));
        }
        let script = [command(&mut seed), command(&mut seed)].join("\n");
        shorter += usize::from(is_shorter(&bench, &script));
    }
    assert!(shorter >= 8, "{shorter}");
}

#[test]
fn regression_an_excerpt_hides_no_change() {
    let mut bench = Bench::new();
    let groups = Vec::from_iter((0..64).map(|it| format!("'group{it:030}'")));
    let set = |separator: &str, change: &str| {
        let groups = groups.join(separator);
        format!("SET AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP({groups}) {change}")
    };
    assert!(bench.run(&set(",", "AUTHADD(PUT,GET)")).is_done());
    assert!(bench.run("DEFINE QLOCAL(XQ) USAGE(XMITQ)").is_done());
    // Joined, it is longer than a line of a script may be.
    assert!(is_shorter(&bench, &set(",+\n", "AUTHRMV(PUT)")));
    // It changes XQ too.
    assert!(!is_shorter(&bench, "ALTER QMGR UNICLUS(U)"));
}

#[test]
fn regression_an_export_with_the_replicas_of_two_sites_can_be_read() {
    let mut bench = Bench::new();
    assert!(
        bench
            .run("ALTER QMGR REPLICAS(a,b,c,d,e,f) UNICLUS(U)")
            .is_done()
    );
    let whole = export(bench.qm1());
    assert_eq!(
        export(Rehearsal::of_export(&whole).unwrap().queue_manager()),
        whole
    );
}
