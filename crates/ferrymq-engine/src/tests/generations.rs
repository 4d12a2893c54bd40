//! The generation that `RESET CHANNEL` begins at a sender.

use core::time::Duration;

use super::harness::{C1, World};
use super::sender::{MCA, close, open, reset};

#[test]
fn u6_only_a_reset_that_applies_at_once_takes_its_generation_from_the_clock() {
    let mut w = World::new();
    open(&mut w, MCA);
    w.done(C1, reset(1));
    w.pass(Duration::from_secs(60));
    w.crash();
    assert_eq!(
        open(&mut w, MCA).row.generation,
        2,
        "the same after every restore"
    );
    close(&mut w);
    w.done(C1, reset(1));
    w.pass(Duration::from_secs(60));
    w.crash();
    assert_eq!(open(&mut w, MCA).row.generation, 60_001);
}
