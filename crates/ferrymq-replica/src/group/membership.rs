//! Decides the leader's next membership change.

use std::collections::{BTreeMap, BTreeSet};

use crate::types::Members;

/// One step towards the wanted replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Change {
    AddLearner { replica: u64, node: u64 },
    RemoveLearner { replica: u64 },
    SetVoters(BTreeSet<u64>),
}

/// For each wanted node, the id of its replica if it is known to have one.
pub(super) type Targets = BTreeMap<u64, Option<u64>>;

/// The member on `node`. If there are two, the learner replaces the voter.
pub(super) fn member_on(members: &Members, node: u64) -> Option<u64> {
    let mut ids = members.non_write_voter_ids().chain(members.voter_ids());
    ids.find(|id| members.get_node(id).is_some_and(|on| on.node == node))
}

fn wanted_voters(targets: &Targets) -> Option<BTreeSet<u64>> {
    targets.values().copied().collect()
}

pub(super) fn is_settled(members: &Members, targets: &Targets) -> bool {
    wanted_voters(targets).is_some_and(|voters| *members.get_joint_config() == [voters])
        && members.non_write_voter_ids().next().is_none()
}

/// Voters change in one step, when all new ones are in sync: two voters would be less available than one.
pub(super) fn next_change(
    members: &Members,
    targets: &Targets,
    in_sync: impl Fn(u64) -> bool,
) -> Option<Change> {
    let voters = match members.get_joint_config().as_slice() {
        [] => return None,
        [voters] => voters,
        // openraft does not finish a change that another leader began.
        [.., new] => return Some(Change::SetVoters(new.clone())),
    };
    let is_target = |id: &u64| targets.values().any(|target| *target == Some(*id));
    if let Some(replica) = members.non_write_voter_ids().find(|id| !is_target(id)) {
        return Some(Change::RemoveLearner { replica });
    }
    for (&node, target) in targets {
        if let Some(replica) = target.filter(|id| members.get_node(id).is_none()) {
            return Some(Change::AddLearner { replica, node });
        }
    }
    let wanted = wanted_voters(targets)?;
    let ready = wanted.difference(voters).all(|id| in_sync(*id))
        && wanted.iter().filter(|id| in_sync(**id)).count() > wanted.len() / 2;
    (ready && wanted != *voters).then_some(Change::SetVoters(wanted))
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
        next_change(&members, &targets.collect(), |id| in_sync.contains(&id))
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
            Some(Change::SetVoters(all.into()))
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
        assert_eq!(change, Some(Change::SetVoters([11, 21, 31].into())));
    }
}
