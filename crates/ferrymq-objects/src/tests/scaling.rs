//! The work of a script grows linearly with its policies and queues. Work is counted, not timed.

use core::cell::Cell;

use super::{Bench, number, text, word};
use crate::{Command, ObjectKind};

thread_local! {
    static WORK: Cell<u64> = const { Cell::new(0) };
}

/// Counts one pattern comparison or one step of a lookup.
pub(crate) fn count_work() {
    WORK.set(WORK.get() + 1);
}

/// Defines `count` policies, each between two queues that it matches. `N` stands for their number.
fn work(pattern: &str, mode: &str, count: u32) -> u64 {
    let mut bench = Bench::new();
    bench.definitions.raise_version(Command::VERSION);
    WORK.set(0);
    for n in 0..count {
        let pattern = pattern.replace('N', &format!("{n:03}"));
        let settings = [
            ("DLQMODE", word(mode)),
            ("DLQNAME", text("DLA")),
            ("REDELAY", number(100)),
        ];
        bench.define(
            ObjectKind::LocalQueue,
            &pattern.replace(['>', '*'], "old"),
            &[],
        );
        bench.define(ObjectKind::Redelivery, &pattern, &settings);
        bench.define(
            ObjectKind::LocalQueue,
            &pattern.replace(['>', '*'], "new"),
            &[],
        );
    }
    WORK.get()
}

#[test]
fn ten_times_the_policies_take_ten_times_the_work() {
    for pattern in ["aN.>", "app.N.>", "app.N.*.in"] {
        for mode in ["SHARED", "INDIVIDUAL"] {
            let (small, large) = (work(pattern, mode, 20), work(pattern, mode, 200));
            assert!(large < 11 * small, "{pattern} {mode}: {small}, {large}");
        }
    }
}
