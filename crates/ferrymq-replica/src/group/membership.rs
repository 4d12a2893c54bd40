//! Decides the leader's next membership change.

use std::collections::{BTreeMap, BTreeSet};

use crate::types::Members;

/// One step towards the wanted replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Change {
    AddLearner {
        replica: u64,
        node: u64,
    },
    RemoveLearner {
        replica: u64,
    },
    /// With `keeps_former`, as in a switch of sites, the other voters become learners. Otherwise they leave the group.
    SetVoters {
        voters: BTreeSet<u64>,
        keeps_former: bool,
    },
}

/// For each wanted node, the id of its replica if it is known to have one.
pub(super) type Targets = BTreeMap<u64, Option<u64>>;

/// The member on `node`. If there are two, the learner replaces the voter.
pub(super) fn member_on(members: &Members, node: u64) -> Option<u64> {
    let mut ids = members.non_write_voter_ids().chain(members.voter_ids());
    ids.find(|id| members.get_node(id).is_some_and(|on| on.node == node))
}

/// The targets outside `remote`, if all are known.
fn wanted_voters(targets: &Targets, remote: &BTreeSet<u64>) -> Option<BTreeSet<u64>> {
    let voting = targets.iter().filter(|(node, _)| !remote.contains(node));
    voting.map(|(_, replica)| *replica).collect()
}

fn is_target(targets: &Targets, replica: u64) -> bool {
    targets.values().any(|target| *target == Some(replica))
}

/// The copies on `remote` nodes may still be missing or behind.
pub(super) fn is_settled(members: &Members, targets: &Targets, remote: &BTreeSet<u64>) -> bool {
    wanted_voters(targets, remote).is_some_and(|voters| *members.get_joint_config() == [voters])
        && members
            .non_write_voter_ids()
            .all(|id| is_target(targets, id))
}

/// Voters change in one step, when all new ones are in sync: two voters would be less available than one.
pub(super) fn next_change(
    members: &Members,
    targets: &Targets,
    remote: &BTreeSet<u64>,
    in_sync: impl Fn(u64) -> bool,
) -> Option<Change> {
    let set_voters = |voters: BTreeSet<u64>| Change::SetVoters {
        keeps_former: (members.voter_ids())
            .any(|id| !voters.contains(&id) && is_target(targets, id)),
        voters,
    };
    let voters = match members.get_joint_config().as_slice() {
        [] => return None,
        [voters] => voters,
        // openraft does not finish a change that another leader began.
        [.., new] => return Some(set_voters(new.clone())),
    };
    // A copy in the recovery site stays until those that replace it on other nodes are in sync.
    let mut remote_targets = targets.iter().filter(|(node, _)| remote.contains(node));
    let is_copying = remote_targets.any(|(_, target)| !target.is_some_and(&in_sync));
    let is_needed = |id: u64| {
        let is_leaving = |node| remote.contains(&node) && !targets.contains_key(&node);
        is_target(targets, id)
            || (is_copying && members.get_node(&id).is_some_and(|on| is_leaving(on.node)))
    };
    if let Some(replica) = members.non_write_voter_ids().find(|id| !is_needed(*id)) {
        return Some(Change::RemoveLearner { replica });
    }
    for (&node, target) in targets {
        if let Some(replica) = target.filter(|id| members.get_node(id).is_none()) {
            return Some(Change::AddLearner { replica, node });
        }
    }
    let wanted = wanted_voters(targets, remote)?;
    let ready = wanted.difference(voters).all(|id| in_sync(*id))
        && wanted.iter().filter(|id| in_sync(**id)).count() > wanted.len() / 2;
    (ready && wanted != *voters).then(|| set_voters(wanted))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::ReplicaNode;

    /// Replica 21 is on node 2. A target that ends in 0 is a node without a known replica.
    fn next(
        voters: &[&[u64]],
        learners: &[u64],
        targets: &[u64],
        in_sync: &[u64],
    ) -> Option<Change> {
        let ids = [&voters.concat(), learners].concat();
        let nodes: BTreeMap<_, _> = ids
            .iter()
            .map(|id| (*id, ReplicaNode { node: id / 10 }))
            .collect();
        let voters = voters.iter().map(|set| set.iter().copied().collect());
        let members = Members::new(voters.collect(), nodes).unwrap();
        let targets = targets
            .iter()
            .map(|id| (id / 10, (id % 10 != 0).then_some(*id)));
        // The nodes from 7 on are in the other site.
        let remote = BTreeSet::from([7, 8, 9]);
        next_change(&members, &targets.collect(), &remote, |id| {
            in_sync.contains(&id)
        })
    }

    fn set_voters(voters: [u64; 3], keeps_former: bool) -> Option<Change> {
        let voters = voters.into();
        Some(Change::SetVoters {
            voters,
            keeps_former,
        })
    }

    #[test]
    fn only_the_active_site_votes_and_the_former_one_stays() {
        let (near, far, all) = ([11, 21, 31], [71, 81, 91], [11, 21, 31, 71, 81, 91]);
        assert_eq!(next(&[&near], &far, &all, &all), None);
        assert_eq!(next(&[&far], &near, &all, &all[1..]), None);
        assert_eq!(next(&[&far], &near, &all, &all), set_voters(near, true));
        assert_eq!(next(&[&far, &near], &[], &all, &[]), set_voters(near, true));
        let without_site = next(&[&[11]], &[21, 31], &[11, 21, 31, 70], &near);
        assert_eq!(without_site, set_voters(near, false));
    }

    #[test]
    fn a_recovery_copy_leaves_only_when_its_replacement_is_in_sync() {
        let (replica, node) = (81, 8);
        let add = Change::AddLearner { replica, node };
        assert_eq!(next(&[&[11]], &[71], &[11, 81], &[11, 71]), Some(add));
        assert_eq!(next(&[&[11]], &[71, 81], &[11, 81], &[11, 71]), None);
        assert_eq!(
            next(&[&[11]], &[71, 81], &[11, 81], &[11, 81]),
            Some(Change::RemoveLearner { replica: 71 })
        );
    }

    #[test]
    fn one_voter_becomes_three_only_when_both_learners_are_in_sync() {
        let all = [11, 21, 31];
        let add = Change::AddLearner {
            replica: 21,
            node: 2,
        };
        assert_eq!(next(&[&[11]], &[], &[11, 21, 30], &[11]), Some(add));
        assert_eq!(next(&[&[11]], &[21], &[11, 21, 30], &[11, 21]), None);
        assert_eq!(next(&[&[11]], &[21, 31], &all, &[11, 21]), None);
        assert_eq!(
            next(&[&[11]], &[21, 31], &all, &all),
            set_voters(all, false)
        );
        assert_eq!(next(&[&all], &[], &all, &all), None);
    }

    #[test]
    fn a_learner_that_was_wiped_is_removed() {
        let change = next(&[&[11, 21, 31]], &[32], &[11, 21, 33], &[11, 21]);
        assert_eq!(change, Some(Change::RemoveLearner { replica: 32 }));
    }

    #[test]
    fn voters_never_change_to_a_set_without_a_majority_in_sync() {
        assert_eq!(next(&[&[11, 21, 31]], &[], &[31], &[11, 21]), None);
        assert_eq!(next(&[&[11, 21, 31]], &[], &[], &[11, 21, 31]), None);
    }

    #[test]
    fn a_joint_membership_is_finished_first() {
        let change = next(&[&[11], &[11, 21, 31]], &[], &[11, 21, 41], &[11, 21]);
        assert_eq!(change, set_voters([11, 21, 31], false));
    }
}
