//! Decides how many instances of one application a member sends to each other member.
//!
//! Every member computes the same quotas from the same counts, and carries out only its own transfers. Counts from gossip can be
//! old, so a transfer carries the target's quota, and the target confirms an arrival only while it has fewer instances than that.
//! A member that is not being drained never has a lower quota than its targets. Each move therefore goes from a fuller member
//! to an emptier one, whatever the counts said, and instances neither oscillate nor crowd one target.

use std::cmp::Reverse;

/// One member's instances of an application.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Load {
    pub(super) instances: u32,
    pub(super) movable: u32,
    /// It gets no instances and gives up all that can move.
    pub(super) is_draining: bool,
}

impl Load {
    fn fixed(self) -> u32 {
        self.instances.saturating_sub(self.movable)
    }

    /// Its quota if the others have `level` instances.
    fn at_level(self, level: u32) -> u32 {
        self.fixed().max(if self.is_draining { 0 } else { level })
    }
}

/// Instances that go to one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Transfer {
    /// The index of the target.
    pub(super) to: usize,
    pub(super) instances: u32,
    /// The target's quota.
    pub(super) limit: u32,
}

/// The transfers of the member with the index `own`. All members must list the members in the same order.
pub(super) fn transfers(members: &[Load], own: usize) -> Vec<Transfer> {
    let quotas = quotas(members);
    let surplus = |index: usize| members[index].instances.saturating_sub(quotas[index]);
    // The members before this one fill the first vacancies.
    let mut taken: u32 = (0..own).map(surplus).fold(0, u32::saturating_add);
    let mut left = surplus(own);
    let mut transfers = Vec::new();
    for (to, (member, &limit)) in members.iter().zip(&quotas).enumerate() {
        let vacancies = limit.saturating_sub(member.instances);
        let instances = vacancies.saturating_sub(taken).min(left);
        taken = taken.saturating_sub(vacancies);
        left -= instances;
        if instances > 0 {
            transfers.push(Transfer {
                to,
                instances,
                limit,
            });
        }
    }
    transfers
}

/// The most even spread that leaves immovable instances where they are, and needs the fewest moves.
fn quotas(members: &[Load]) -> Vec<u32> {
    let total: u64 = members.iter().map(|m| u64::from(m.instances)).sum();
    let placed = |level| -> u64 { members.iter().map(|m| u64::from(m.at_level(level))).sum() };
    // The highest level that the instances suffice for.
    let (mut level, mut above) = (0, u32::try_from(total + 1).unwrap_or(u32::MAX));
    while above - level > 1 {
        let middle = level.midpoint(above);
        if placed(middle) <= total {
            level = middle;
        } else {
            above = middle;
        }
    }
    let mut quotas: Vec<u32> = members.iter().map(|m| m.at_level(level)).collect();
    // The remainder stays with the fullest members.
    let mut at_level: Vec<usize> = (0..members.len())
        .filter(|&index| !members[index].is_draining && quotas[index] == level)
        .collect();
    at_level.sort_by_key(|&index| Reverse(members[index].instances));
    for (index, _) in at_level.into_iter().zip(placed(level)..total) {
        quotas[index] += 1;
    }
    quotas
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEEDS: u64 = 2000;

    struct Random(u64);

    impl Random {
        fn below(&mut self, bound: usize) -> usize {
            self.0 = self
                .0
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            usize::try_from(self.0 >> 33).unwrap() % bound
        }

        fn up_to(&mut self, max: u32) -> u32 {
            u32::try_from(self.below(max as usize + 1)).unwrap()
        }

        fn members(&mut self) -> Vec<Load> {
            let member = |random: &mut Self| {
                let most = [0, 3, 40][random.below(3)];
                let instances = random.up_to(most);
                let fixed = [0, 0, random.up_to(instances)][random.below(3)];
                Load {
                    instances,
                    movable: instances - fixed,
                    is_draining: random.below(6) == 0,
                }
            };
            (0..=self.below(12)).map(|_| member(self)).collect()
        }
    }

    fn movable(counts: &[u32]) -> Vec<Load> {
        let load = |&instances| Load {
            instances,
            movable: instances,
            is_draining: false,
        };
        counts.iter().map(load).collect()
    }

    /// Whether no move would make the spread more even or drain a member further.
    fn is_even(members: &[Load]) -> bool {
        let targets = members.iter().filter(|m| !m.is_draining);
        let Some(least) = targets.map(|m| m.instances).min() else {
            return true;
        };
        let mut sources = members.iter().filter(|m| m.movable > 0);
        sources.all(|m| !m.is_draining && m.instances <= least + 1)
    }

    fn shift(members: &mut [Load], from: usize, to: usize) {
        members[from].instances -= 1;
        members[from].movable -= 1;
        members[to].instances += 1;
        members[to].movable += 1;
    }

    #[test]
    fn a_new_member_gets_an_equal_part_from_each_of_the_others() {
        let members = movable(&[4, 4, 0, 4]);
        let one = Transfer {
            to: 2,
            instances: 1,
            limit: 3,
        };
        let all: Vec<_> = (0..4).map(|own| transfers(&members, own)).collect();
        assert_eq!(all, [vec![one], vec![one], vec![], vec![one]]);
    }

    #[test]
    fn with_current_counts_one_round_is_enough_and_an_even_spread_is_left_alone() {
        for seed in 0..SEEDS {
            let before = Random(seed).members();
            let mut members = before.clone();
            for own in 0..members.len() {
                for transfer in transfers(&before, own) {
                    assert!(!is_even(&before), "seed {seed}");
                    assert!(transfers(&before, transfer.to).is_empty(), "seed {seed}");
                    (0..transfer.instances).for_each(|_| shift(&mut members, own, transfer.to));
                    assert!(
                        members[transfer.to].instances <= transfer.limit,
                        "seed {seed}"
                    );
                }
            }
            assert!(
                is_even(&members),
                "seed {seed}: {before:?} became {members:?}"
            );
        }
    }

    /// Members plan at random times from random earlier counts of each other, and their moves happen in any order or fail.
    #[test]
    fn with_old_counts_every_move_improves_the_spread_and_it_becomes_even() {
        for seed in 0..SEEDS {
            let mut random = Random(seed);
            let mut members = random.members();
            let mut history = vec![members.clone()];
            let mut pending: Vec<(usize, Transfer)> = Vec::new();
            for step in 0.. {
                assert!(step < 20_000, "seed {seed}: stuck at {members:?}");
                if is_even(&members) && pending.is_empty() {
                    break;
                }
                let own = random.below(members.len());
                if pending.iter().all(|(from, _)| *from != own) {
                    let age_max = if step < 300 { history.len() } else { 1 };
                    let mut view: Vec<Load> = (0..members.len())
                        .map(|index| history[history.len() - 1 - random.below(age_max)][index])
                        .collect();
                    view[own] = members[own];
                    for transfer in transfers(&view, own) {
                        pending.extend((0..transfer.instances).map(|_| (own, transfer)));
                    }
                }
                if pending.is_empty() {
                    continue;
                }
                let (from, Transfer { to, limit, .. }) =
                    pending.swap_remove(random.below(pending.len()));
                if random.below(8) == 0 || members[to].instances >= limit {
                    continue;
                }
                let is_downhill = members[from].instances > members[to].instances + 1;
                assert!(is_downhill || members[from].is_draining, "seed {seed}");
                assert!(!members[to].is_draining, "seed {seed}");
                shift(&mut members, from, to);
                history.push(members.clone());
            }
        }
    }
}
