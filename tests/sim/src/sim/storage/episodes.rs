//! What happens to a group in a run: a few episodes of faults, some of which begin before the group has recovered.

use super::group::Group;
use super::node::Stop;
use super::{Event, RECOVERS};
use crate::invariants::{Check, violated};

/// A group without faults serves within this many ticks.
const PATIENCE: u64 = 1_000;

const STOPS: [Stop; 7] = [
    Stop::Kill,
    Stop::Kill,
    Stop::Kill,
    Stop::PowerCut,
    Stop::PowerCut,
    Stop::Orderly,
    Stop::Reboot,
];

pub(super) fn run(group: &mut Group) -> Check {
    group.found()?;
    serve(group)?;
    choose_faulty(group)?;
    for _ in 0..group.dice.between(1, 3) {
        match group.dice.below(10) {
            0..6 => lose_newest(group)?,
            6..8 => disorder(group)?,
            8 => cut_all_power(group)?,
            _ => {
                heal(group)?;
                kill_undamaged(group)?;
                heal(group)?;
                choose_faulty(group)?;
            }
        }
    }
    heal(group)
}

/// All nodes in a random order.
fn shuffled(group: &mut Group) -> Vec<usize> {
    let mut left = Vec::from_iter(0..group.nodes().len());
    (0..left.len())
        .map(|_| left.swap_remove(group.dice.index(left.len())))
        .collect()
}

/// Chooses the minority whose disks may lie. It changes only when the group is whole.
fn choose_faulty(group: &mut Group) -> Check {
    let mut faulty = shuffled(group);
    faulty.truncate(faulty.len() / 2);
    group.set_faulty(&faulty);
    faulty.into_iter().try_for_each(|node| group.back_up(node))
}

fn work(group: &mut Group, ticks_max: u64) -> Check {
    for _ in 0..group.dice.between(1, ticks_max) {
        if group.dice.percent(35) {
            group.put()?;
        }
        if group.dice.percent(12) {
            let node = group.dice.index(group.nodes().len());
            group.maintain(node)?;
        }
        group.tick()?;
    }
    Ok(())
}

/// Waits for at most `ticks` until a new value is acknowledged.
fn try_to_serve(group: &mut Group, ticks: u64) -> Result<bool, crate::sim::Violation> {
    let mut offered = None;
    for tick in 0..ticks {
        if offered.is_none() || tick.is_multiple_of(8) {
            offered = group.put()?;
        }
        group.tick()?;
        if offered.is_some_and(|value| group.is_acknowledged(value)) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn serve(group: &mut Group) -> Check {
    if try_to_serve(group, PATIENCE)? {
        return Ok(());
    }
    violated(
        RECOVERS,
        format!("nothing is acknowledged: {}", group.describe()),
    )
}

/// Stops a node now, or within one of the writes of the next tick.
fn stop_all(group: &mut Group, stops: &[(usize, Stop)]) -> Check {
    if group.dice.percent(30) {
        for &(node, how) in stops
            .iter()
            .filter(|(_, how)| matches!(how, Stop::Kill | Stop::PowerCut))
        {
            group.doom(node, how);
        }
        group.put()?;
        group.tick()?;
    }
    stops
        .iter()
        .try_for_each(|&(node, how)| group.stop(node, how))
}

/// A bare majority acknowledges while the others lag. Its faulty members then lose data and return, with the lagging nodes only.
fn lose_newest(group: &mut Group) -> Check {
    let mut nodes = shuffled(group);
    nodes.sort_by_key(|node| group.nodes()[*node].is_faulty);
    let (lagging, holders) = nodes.split_at(nodes.len() / 2);
    let faulty = &holders[1..];
    nodes.iter().try_for_each(|node| group.start(*node))?;
    group.partition(&[]);
    if group.dice.percent(50) {
        try_to_serve(group, 20)?;
        faulty.iter().try_for_each(|node| group.back_up(*node))?;
    }
    if group.dice.percent(30) {
        // An election after the copy, which the lagging nodes still see.
        let leader = group.leader().unwrap_or(0);
        group.partition(&[leader]);
        try_to_serve(group, 20)?;
    }
    // A lagging leader that is only cut off goes on leading.
    group.partition(lagging);
    for &node in lagging {
        if group.dice.percent(50) {
            let how = group.dice.pick(&STOPS);
            group.stop(node, how)?;
        }
    }
    try_to_serve(group, 20)?;
    if group.dice.percent(40) {
        work(group, 3)?;
    }
    let stopped = if group.dice.percent(75) {
        holders
    } else {
        faulty
    };
    let stops = Vec::from_iter(stopped.iter().map(|node| (*node, group.dice.pick(&STOPS))));
    stop_all(group, &stops)?;
    faulty.iter().try_for_each(|node| group.damage(*node))?;
    group.partition(&holders[..1]);
    lagging
        .iter()
        .chain(faulty)
        .try_for_each(|node| group.start(*node))?;
    if group.are_only_copies_absent() {
        group.count(Event::OnlyCopiesAbsent);
    }
    if group.dice.percent(30) {
        // A recovery must outlast a restart.
        work(group, 4)?;
        let (node, how) = (group.dice.pick(faulty), group.dice.pick(&STOPS));
        group.stop(node, how)?;
        group.start(node)?;
    }
    if group.dice.percent(30) {
        work(group, 2)?;
        group.wait_long()?;
    }
    try_to_serve(group, 15)?;
    if group.dice.percent(50) {
        group.partition(&[]);
        group.start(holders[0])?;
        work(group, 8)?;
    }
    Ok(())
}

/// Faults in any order.
fn disorder(group: &mut Group) -> Check {
    for _ in 0..group.dice.between(4, 12) {
        let mut nodes = shuffled(group);
        if group.dice.percent(50) {
            nodes.sort_by_key(|node| !group.nodes()[*node].is_faulty);
        }
        let (node, how) = (nodes[0], group.dice.pick(&STOPS));
        match group.dice.below(10) {
            0..3 => {
                stop_all(group, &[(node, how)])?;
                group.damage(node)?;
                if group.dice.percent(30) {
                    group.doom(node, Stop::PowerCut);
                    group.start(node)?;
                    group.stop(node, Stop::Kill)?;
                }
                group.start(node)?;
            }
            3 => stop_all(group, &[(node, how)])?,
            4 => nodes.into_iter().try_for_each(|node| group.start(node))?,
            5 | 6 => {
                let count = group.dice.index(nodes.len());
                group.partition(&nodes[..count]);
            }
            7 => group.partition(&[]),
            8 => group.back_up(node)?,
            _ => group.wait_long()?,
        }
        work(group, 5)?;
    }
    Ok(())
}

/// All nodes lose their power, mostly within a write. Some return, and may have to wait for the others.
fn cut_all_power(group: &mut Group) -> Check {
    group.count(Event::PowerCutOnAll);
    let nodes = shuffled(group);
    work(group, 3)?;
    for &node in &nodes {
        group.doom(node, Stop::PowerCut);
    }
    group.put()?;
    group.tick()?;
    for &node in &nodes {
        group.stop(node, Stop::PowerCut)?;
        if group.dice.percent(50) {
            group.damage(node)?;
        }
    }
    group.partition(&[]);
    let absent = group.dice.index(nodes.len() / 2 + 1);
    nodes[absent..]
        .iter()
        .try_for_each(|node| group.start(*node))?;
    work(group, 3)?;
    group.wait_long()?;
    work(group, 10)
}

/// R10: kills alone never make a whole group wait for more than a majority.
fn kill_undamaged(group: &mut Group) -> Check {
    group.set_faulty(&[]);
    let nodes = shuffled(group);
    stop_all(
        group,
        &Vec::from_iter(nodes.iter().map(|node| (*node, Stop::Kill))),
    )?;
    nodes[nodes.len() / 2..]
        .iter()
        .try_for_each(|node| group.start(*node))?;
    serve(group)?;
    group.count(Event::ServedAfterKills);
    Ok(())
}

/// R10: once all nodes are back the group becomes whole. Then all contents are compared.
fn heal(group: &mut Group) -> Check {
    group.partition(&[]);
    (0..group.nodes().len()).try_for_each(|node| group.start(node))?;
    wait_whole(group)?;
    serve(group)?;
    wait_whole(group)?;
    group.compare()
}

fn wait_whole(group: &mut Group) -> Check {
    for tick in 1..PATIENCE {
        if group.is_whole() {
            return Ok(());
        }
        if tick.is_multiple_of(100) {
            group.outlast_refusal()?;
        }
        group.tick()?;
    }
    violated(
        RECOVERS,
        format!("the group does not become whole: {}", group.describe()),
    )
}
