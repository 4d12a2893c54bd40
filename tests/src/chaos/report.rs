//! What a run was and what came of it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use super::checker::Violation;
use super::history::{Flow, History, Outcome};
use super::is_fast;
use super::relay::Counts;

/// How often a kind of fault was tried.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Injected {
    /// It took hold.
    pub done: u32,
    /// It did not: it counts as not run.
    pub not_run: u32,
}

impl Injected {
    pub(super) const fn count(&mut self, took_hold: bool) {
        if took_hold {
            self.done += 1;
        } else {
            self.not_run += 1;
        }
    }
}

/// A run that is over.
#[derive(Debug)]
pub struct Report {
    /// What was not kept.
    pub violations: Vec<Violation>,
    /// What was seen.
    pub history: History,
    /// Faults by kind.
    pub injected: BTreeMap<&'static str, Injected>,
    /// Longest time from healing until messages of every flow arrived again.
    pub longest_recovery: Duration,
    /// What the network did.
    pub packets: Counts,
    /// The seed.
    pub seed: u64,
    /// How long it took.
    pub time: Duration,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "chaos with seed {}: {:.0?}", self.seed, self.time)?;
        let [seen, maybe] = [Outcome::Done, Outcome::Unknown].map(|outcome| {
            let gets = self.history.gets.iter().filter(|g| g.outcome == outcome);
            gets.map(|g| g.name).collect::<BTreeSet<_>>()
        });
        let labels: BTreeSet<_> = self
            .history
            .puts
            .iter()
            .map(|put| label_of(put.name.flow))
            .collect();
        for label in labels {
            let of = |flow: &Flow| label_of(*flow) == label;
            let puts = |outcome: Outcome| {
                let all = self.history.puts.iter();
                all.filter(|p| p.outcome == outcome && of(&p.name.flow))
                    .count()
            };
            let got = seen.iter().filter(|name| of(&name.flow)).count();
            let unsure = maybe.difference(&seen).filter(|name| of(&name.flow));
            writeln!(
                f,
                "  {label}: {} put, {} in doubt, {} backed out; {got} consumed, {} more received without confirmation",
                puts(Outcome::Done),
                puts(Outcome::Unknown),
                puts(Outcome::NotDone),
                unsure.count()
            )?;
        }
        writeln!(
            f,
            "  acknowledged persistent messages: {}",
            self.history.acknowledged()
        )?;
        writeln!(f, "  left on queues: {}", self.history.remaining.len())?;
        for (kind, injected) in &self.injected {
            write!(f, "  {kind}: {}", injected.done)?;
            if injected.not_run > 0 {
                write!(f, " ({} more did not take hold)", injected.not_run)?;
            }
            writeln!(f)?;
        }
        let p = &self.packets;
        writeln!(
            f,
            "  packets: {} passed, {} lost, {} doubled, {} corrupted, {} late, {} turned into resets",
            p.passed, p.lost, p.duplicated, p.corrupted, p.delayed, p.reset
        )?;
        writeln!(
            f,
            "  longest time to recover after everything was healed: {:.1?}",
            self.longest_recovery
        )?;
        writeln!(f, "  violations: {}", self.violations.len())?;
        for violation in self.violations.iter().take(20) {
            writeln!(f, "    {violation}")?;
        }
        Ok(())
    }
}

fn label_of(flow: Flow) -> &'static str {
    match flow {
        Flow::RUST => "CCDT, Rust producer",
        Flow::PYTHON => "CCDT, Python producer",
        Flow::ASYNCIO => "CCDT, asyncio producer",
        Flow::BACKLOG => "backlog",
        Flow::INNOCENT => "prefetched with poison",
        Flow::POISON => "poison",
        _ if Flow::JMS.contains(&flow) => "AMQP, Qpid JMS producer",
        _ if Flow::JAVA.contains(&flow) => "CCDT, Java producer, XA",
        _ if flow.persistent => "persistent",
        _ if is_fast(flow.from, flow.to) => "non-persistent, fast",
        _ => "non-persistent, normal",
    }
}
