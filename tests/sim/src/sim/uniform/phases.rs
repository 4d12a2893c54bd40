//! The course of a run, and the checks at the end of each phase.

use ferrymq_engine::{Reply, request};

use super::World;
use super::applications::{COLOURS, Habit, REQUESTERS, WORK_MS, Wants};
use super::definitions::ORDERS;
use crate::invariants::{Check, violated};
use crate::sim::runtime::queue_name;

/// Rounds of 10 ms in which applications work and faults happen.
const ROUNDS: u64 = 800;
/// Milliseconds after which every fault has ended, every channel has noticed, and the drain waits for no consumer that has left.
const HEALING: u64 = 13_000;
/// A member with a backlog. It is suspended while faults happen, and stays so.
const DRAINED: usize = 0;

impl World {
    pub(super) fn run_phases(&mut self) -> Check {
        for member in 0..self.members.len() {
            self.start(member)?;
        }
        self.work_with_faults()?;
        self.rest_without_consumers()?;
        self.advance(1_000)?;
        self.attract_without_consuming()?;
        self.consume_everything()?;
        self.share_work(&[(1, Habit::Hangs), (2, Habit::Waits)], 10, 5_000)?;
        self.share_work(&[(1, Habit::Hangs), (DRAINED, Habit::Waits)], 40, 15_000)?;
        // One queue manager needs 15 rounds, and the two workers of one member 45.
        let pool = [1, 1, 2, 2, 3, 3].map(|member| (member, Habit::Works));
        self.share_work(&pool, 90, 20 * WORK_MS)?;
        self.poll_in_turns()?;
        let patience = self.dice.pick(&[20, 50, 100]);
        self.visit_in_turns(Habit::Cancels(patience))?;
        self.advance(1_000)?;
        let wait = self.dice.pick(&[0, 5, 20, 100]);
        self.visit_in_turns(Habit::Visits(wait))?;
        self.advance(1_000)?;
        self.disk_delay = self.dice.pick(&[400, 600, 800]);
        self.visit_in_turns(Habit::Cancels(2 * self.disk_delay))?;
        for member in 0..self.members.len() {
            let counts = self.inquire(member, request::MoveCounts);
            if let Reply::MoveCounts(counts) = counts {
                self.scenario.statistics.recalls +=
                    counts.values().map(|c| c.recalled).sum::<u64>();
            }
        }
        Ok(())
    }

    fn work_with_faults(&mut self) -> Check {
        let mut busy = 0;
        for round in 0..ROUNDS {
            for _ in 0..self.dice.below(3) {
                self.produce_somewhere();
            }
            if self.dice.percent(5) {
                self.inject_fault(busy);
            }
            if self.dice.percent(8) {
                busy = self.start_consumer();
            }
            if round == ROUNDS * 3 / 4 {
                self.suspend(DRAINED);
            }
            self.advance(10)?;
        }
        self.dismiss_consumers();
        self.scenario.uses_xa = false;
        self.advance(HEALING)?;
        self.scenario.ledger.check_moves("with faults", u32::MAX)
    }

    fn rest_without_consumers(&mut self) -> Check {
        let held = self.depth(DRAINED, None);
        if held > self.scenario.ledger.bound_to(DRAINED) && !self.others_are_full() {
            return violated("drained", format!("QM{DRAINED} still has {held} messages"));
        }
        self.advance(2_000)?;
        self.scenario.ledger.check_moves("without consumers", 0)
    }

    /// Consumers that take nothing leave the messages free to move again, but after their first gets nothing attracts them.
    fn attract_without_consuming(&mut self) -> Check {
        self.dismiss_consumers();
        self.advance(4_000)?;
        self.scenario
            .ledger
            .check_moves("after the consumers", u32::MAX)?;
        let red = Wants::Colour(COLOURS[0]);
        for wants in [Wants::Batches, Wants::Batches, red, red, Wants::Orders] {
            let member = self.any_serving_member();
            self.arrive(member, wants, Habit::Hangs);
        }
        self.advance(4_000)?;
        // Each of the three consumers that want a message may get it as a share.
        self.scenario.ledger.check_moves("to new consumers", 3)?;
        self.advance(4_000)?;
        self.scenario.ledger.check_moves("to steady consumers", 1)
    }

    fn consume_everything(&mut self) -> Check {
        self.dismiss_consumers();
        let replies = (0..REQUESTERS).map(Wants::Replies);
        for wants in replies
            .chain(COLOURS.map(Wants::Colour))
            .chain([Wants::Batches])
        {
            let member = self.dice.index(self.members.len());
            self.arrive(member, wants, Habit::Waits);
        }
        // The longest delay ends meanwhile. A message may first follow a consumer that has just left.
        self.advance(12_000)?;
        self.scenario
            .ledger
            .check_moves("to the last consumers", 2)?;
        let has_crashed = self.crashes > 0;
        self.scenario.ledger.check_consumed(false, has_crashed)?;

        for member in 0..self.members.len() {
            if self.depth(member, Some(ORDERS)) > 0 {
                self.arrive(member, Wants::Orders, Habit::Waits);
            }
        }
        self.advance(2_000)?;
        self.scenario.ledger.check_consumed(true, has_crashed)?;
        match (0..self.members.len()).find(|member| self.depth(*member, None) > 0) {
            Some(member) => violated("nothing_left", format!("QM{member} still has messages")),
            None => Ok(()),
        }
    }

    /// The workers must consume the orders that are put on the first one's member within `millis`.
    fn share_work(&mut self, workers: &[(usize, Habit)], orders: usize, millis: u64) -> Check {
        self.dismiss_consumers();
        self.advance(4_000)?;
        self.scenario
            .ledger
            .check_moves("before the workers", u32::MAX)?;
        for (member, habit) in workers {
            self.arrive(*member, Wants::Orders, *habit);
        }
        self.advance(1_000)?;
        let run = self.run_of(workers[0].0).expect("all members run again");
        (0..orders).for_each(|_| self.produce_order(run));
        self.advance(millis)?;
        // A share is about half of a backlog, and one message can be in each half down to the last.
        let halvings = orders.next_power_of_two().ilog2();
        self.scenario
            .ledger
            .check_moves("to idle workers", halvings)?;
        self.scenario.ledger.check_consumed(true, self.crashes > 0)
    }

    /// As on one queue manager, a job that gets until it finds nothing gets every message, however briefly it waits.
    fn poll_in_turns(&mut self) -> Check {
        self.dismiss_consumers();
        self.advance(4_000)?;
        for _ in 0..6 {
            for _ in 0..self.dice.between(1, 12) {
                let member = self.any_serving_member();
                let run = self.run_of(member).expect("all members run again");
                self.produce_order(run);
            }
            self.advance(1_000)?;
            let member = self.dice.index(self.members.len());
            let habit = Habit::Visits(self.dice.pick(&[0, 5, 20, 100]));
            self.arrive(member, Wants::Orders, habit);
            self.advance(8_000)?;
            self.scenario
                .ledger
                .check_consumed(true, self.crashes > 0)?;
        }
        Ok(())
    }

    /// Each job leaves before a message can reach it, and the next one starts on another member.
    fn visit_in_turns(&mut self, habit: Habit) -> Check {
        let run = self.run_of(2).expect("all members run again");
        (0..self.dice.between(1, 5)).for_each(|_| self.produce_order(run));
        let turns: [&[usize]; 4] = [&[1, 2], &[1, 2, 3], &[1, 2, 3, 2], &[1, 1, 3, 3]];
        let pause = self.dice.pick(&[1_500, 4_500]) + 4 * self.disk_delay;
        let mut result = Ok(());
        for &member in self.dice.pick(&turns).iter().cycle().take(24) {
            self.arrive(member, Wants::Orders, habit);
            self.advance(pause)?;
            result = self.scenario.ledger.check_consumed(true, self.crashes > 0);
            if result.is_ok() {
                break;
            }
        }
        result
    }

    fn dismiss_consumers(&mut self) {
        (0..self.scenario.consumers.len()).for_each(|consumer| self.leave(consumer));
    }

    fn any_serving_member(&mut self) -> usize {
        DRAINED + 1 + self.dice.index(self.members.len() - 1)
    }

    fn others_are_full(&self) -> bool {
        let is_full = |member| {
            let qmgr = self.metadata.of(member);
            let found = qmgr.resolve_for_input(&queue_name(ORDERS));
            found.is_ok_and(|(q, _)| self.depth(member, Some(ORDERS)) >= u64::from(q.max_depth))
        };
        (DRAINED + 1..self.members.len()).all(is_full)
    }

    /// The messages on one queue of a member, or on all of them.
    fn depth(&self, member: usize, queue: Option<&str>) -> u64 {
        let running = self.members[member].running.as_ref();
        let engine = &running.expect("all members run again").engine;
        match queue {
            Some(queue) => engine.depth(&queue_name(queue)).unwrap_or(0),
            None => engine.message_count(),
        }
    }
}
