//! The index of dependants follows changes.

use ferrymq_objects::ObjectClass;

use super::Bench;
use crate::Dependants;

#[test]
fn following_each_change_gives_the_warnings_of_a_new_index() {
    let (mut bench, mut followed, mut warnings) = (Bench::new(), Dependants::default(), 0);
    let mut seed = 1_u64;
    for _ in 0..400 {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let (one, other) = ((seed >> 40) % 4, (seed >> 48) % 4);
        bench.run(&match (seed >> 56) % 8 {
            0 => format!("DEFINE QLOCAL(Q{one}) BOQNAME(Q{other}) REPLACE"),
            1 => format!("DEFINE QALIAS(Q{one}) TARGET(Q{other}) REPLACE"),
            2 => format!("DEFINE SUB(S{one}) TOPICSTR('t') DEST(Q{other}) REPLACE"),
            3 => {
                format!("DEFINE CHANNEL(C{one}) CHLTYPE(SDR) CONNAME('h') XMITQ(Q{other}) REPLACE")
            }
            4 => format!("ALTER QMGR DEADQ(Q{other})"),
            5 => format!("DELETE QLOCAL(Q{one})"),
            6 => format!("DELETE QALIAS(Q{one})"),
            _ => format!("DELETE SUB(S{one})"),
        });
        let mut new = Dependants::default();
        for name in ["Q0", "Q1", "Q2", "Q3"] {
            let [found, expected] = [&mut followed, &mut new]
                .map(|it| it.follow(bench.qm1()).warning(ObjectClass::Queue, name));
            warnings += usize::from(expected.is_some());
            assert_eq!(found, expected);
        }
    }
    assert!(warnings > 400, "{warnings}");
}
