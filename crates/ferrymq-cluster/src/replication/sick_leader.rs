//! Decides when a leader whose disk is full, slow or hung hands over.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A handover must be possible for this many election timeouts. Disks that fail together are not reported at the same moment.
const CONFIRM_TIMEOUTS: u32 = 4;

/// A node counts as healthy this many election timeouts after its disk was last sick.
const RECOVERY_TIMEOUTS: u32 = 25;

/// That time doubles with each handover of this replica, at most this often.
const DOUBLINGS_MAX: u32 = 6;

/// Another voter of the group.
#[derive(Debug, Clone, Copy)]
pub(super) struct Peer {
    pub(super) node: u64,
    pub(super) is_sick: bool,
    pub(super) in_sync: bool,
    pub(super) electable: bool,
}

#[derive(Debug)]
pub(super) struct SickLeaderPolicy {
    election_timeout: Duration,
    last_sick: BTreeMap<u64, Instant>,
    /// Since when a handover has been needed and possible.
    due_since: Option<Instant>,
    handovers: u32,
}

impl SickLeaderPolicy {
    pub(super) const fn new(election_timeout: Duration) -> Self {
        Self {
            election_timeout,
            last_sick: BTreeMap::new(),
            due_since: None,
            handovers: 0,
        }
    }

    /// The node to hand over to now. The healthy peers must be a majority by themselves: otherwise every commit still waits for
    /// this disk. Call it regularly in every role, so that it knows which nodes were sick lately.
    pub(super) fn review(
        &mut self,
        now: Instant,
        is_sick_leader: bool,
        peers: &[Peer],
    ) -> Option<u64> {
        for peer in peers.iter().filter(|peer| peer.is_sick) {
            self.last_sick.insert(peer.node, now);
        }
        let recovery =
            self.election_timeout * (RECOVERY_TIMEOUTS << self.handovers.min(DOUBLINGS_MAX));
        let has_recovered = |node| {
            self.last_sick
                .get(&node)
                .is_none_or(|at| now - *at >= recovery)
        };
        let mut healthy = peers
            .iter()
            .filter(|peer| peer.in_sync && has_recovered(peer.node));
        let voters = peers.len() + 1;
        let is_due = is_sick_leader && healthy.clone().count() > voters / 2;
        let Some(successor) = healthy.find(|peer| is_due && peer.electable) else {
            self.due_since = None;
            return None;
        };
        let waited = now - *self.due_since.get_or_insert(now);
        (waited >= self.election_timeout * CONFIRM_TIMEOUTS).then_some(successor.node)
    }

    pub(super) const fn handed_over(&mut self) {
        self.handovers = self.handovers.saturating_add(1);
        self.due_since = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first handover of a leader that is sick from second 0 on, as second and node. `peers` gives one letter for each peer at
    /// each second: healthy, sick, down or unelectable.
    fn first_handover(handovers: u32, peers: impl Fn(u64) -> &'static str) -> Option<(u64, u64)> {
        let (mut policy, start) = (
            SickLeaderPolicy::new(Duration::from_secs(1)),
            Instant::now(),
        );
        for _ in 0..handovers {
            policy.handed_over();
        }
        (0..200).find_map(|second| {
            let peers = (2..).zip(peers(second).chars()).map(|(node, state)| Peer {
                node,
                is_sick: state == 's',
                in_sync: state != 'd',
                electable: state != 'u',
            });
            let now = start + Duration::from_secs(second);
            Some((second, policy.review(now, true, &Vec::from_iter(peers))?))
        })
    }

    #[test]
    fn a_sick_leader_hands_over_only_to_a_healthy_majority() {
        for (peers, successor) in [("hh", 2), ("uh", 3), ("shhh", 3)] {
            assert_eq!(
                first_handover(0, |_| peers),
                Some((4, successor)),
                "{peers}"
            );
        }
        for peers in ["", "ss", "hs", "hd", "uu", "hhsd"] {
            assert_eq!(first_handover(0, |_| peers), None, "{peers}");
        }
    }

    #[test]
    fn disks_that_fail_together_or_in_turn_cause_no_handover() {
        assert_eq!(
            first_handover(0, |second| if second < 3 { "hh" } else { "ss" }),
            None
        );
        assert_eq!(
            first_handover(0, |second| if second % 20 == 0 { "sh" } else { "hh" }),
            None
        );
    }

    #[test]
    fn a_peer_must_be_healthy_for_longer_after_each_handover() {
        let recovers = |second| if second == 0 { "sh" } else { "hh" };
        assert_eq!(first_handover(0, recovers), Some((29, 2)));
        assert_eq!(first_handover(2, recovers), Some((104, 2)));
    }
}
