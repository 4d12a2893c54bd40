//! D9: a redrive job counts honestly: what went and of which nothing is known yet is there. What is dead is counted as dead.

use crate::invariants::{Check, Dump, violated};
use crate::sim::{WORK_DEAD_LETTERS, WORK_POISON};

const ID: &str = "inv_d9_jobs";

pub(crate) fn at_any_time(dump: &Dump) -> Check {
    for (job, (said, there)) in &dump.outstanding {
        if said != there {
            return violated(
                ID,
                format!("job {job} waits for {said} messages, and {there} are there"),
            );
        }
    }
    for ((node, queue), dead) in &dump.dead {
        let is_for_dead = [WORK_DEAD_LETTERS, WORK_POISON].contains(&queue.as_str());
        let items = dump.items.iter();
        let items = items.filter(|i| i.node == *node && i.queue == *queue);
        let count = items.count() as u64;
        if is_for_dead && *dead != count {
            return violated(
                ID,
                format!("{queue} has {count} messages, and {dead} of them are dead"),
            );
        }
    }
    Ok(())
}
