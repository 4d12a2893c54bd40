use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;

/// Up to 9 nodes, in up to 4 zones or none, of which some accept nothing.
fn sites() -> impl Strategy<Value = Layout> {
    let site = (
        prop::option::weighted(0.8, 0..4_u8),
        prop::bool::weighted(0.85),
    );
    prop::collection::vec(site, 1..10).prop_map(|sites| {
        let sites = sites.into_iter().enumerate().map(|(n, (zone, accepts))| {
            let zone = zone.map(|zone| format!("z{zone}"));
            (format!("n{n}"), Node { zone, accepts })
        });
        Layout {
            nodes: sites.collect(),
            ..Layout::default()
        }
    })
}

/// Queue managers that were placed by hand, without regard to zones or load.
fn layouts(queue_managers_max: usize) -> impl Strategy<Value = Layout> {
    sites().prop_flat_map(move |layout| {
        let nodes = Just(Vec::from_iter(layout.nodes.keys().cloned())).prop_shuffle();
        let placed = (nodes, copies(), prop::bool::weighted(0.85));
        prop::collection::vec(placed, 0..=queue_managers_max).prop_map(move |all| {
            let mut layout = layout.clone();
            for (n, (mut nodes, copies, is_movable)) in all.into_iter().enumerate() {
                nodes.truncate(copies);
                add(&mut layout, n, nodes, is_movable);
            }
            layout
        })
    })
}

fn copies() -> impl Strategy<Value = usize> {
    prop::sample::select(vec![1, 3, 3, 5])
}

fn add(layout: &mut Layout, number: usize, nodes: Vec<String>, is_movable: bool) {
    let placed = Placed {
        active: nodes.first().cloned(),
        nodes,
        is_movable,
    };
    layout.queue_managers.insert(format!("Q{number}"), placed);
}

fn zones<'a>(layout: &'a Layout, nodes: impl IntoIterator<Item = &'a String>) -> usize {
    let zone = |node: &'a String| layout.nodes[node].zone.as_ref().unwrap_or(node);
    BTreeSet::from_iter(nodes.into_iter().map(zone)).len()
}

fn distinct(nodes: &[String]) -> usize {
    BTreeSet::from_iter(nodes).len()
}

fn spread(layout: &Layout, load: &Load) -> usize {
    let loads = || layout.nodes.keys().map(|node| on(load, node));
    loads().max().unwrap() - loads().min().unwrap()
}

fn plain(nodes: usize) -> Layout {
    let site = Node {
        zone: None,
        accepts: true,
    };
    Layout {
        nodes: (0..nodes)
            .map(|n| (format!("n{n}"), site.clone()))
            .collect(),
        ..Layout::default()
    }
}

/// The load of the busiest node under the best of all choices of active replicas.
fn least_maximum(layout: &Layout, rest: &[&Placed], load: &mut Load) -> usize {
    let Some((placed, rest)) = rest.split_first() else {
        return load.values().copied().max().unwrap_or(0);
    };
    let open = |node: &&String| placed.is_movable && layout.accepts(node);
    let mut choices = Vec::from_iter(placed.nodes.iter().filter(open));
    if choices.is_empty() {
        choices.extend(&placed.active);
    }
    let maxima = choices.into_iter().map(|node| {
        *load.entry(node.clone()).or_default() += 1;
        let maximum = least_maximum(layout, rest, load);
        *load.get_mut(node).unwrap() -= 1;
        maximum
    });
    maxima.min().unwrap()
}

proptest! {
    #[test]
    fn new_replicas_are_on_different_accepting_nodes_in_as_many_zones_as_there_are(
        layout in layouts(12), needed in copies()
    ) {
        let open = Vec::from_iter(layout.candidates(&[], false));
        let chosen = layout.choose(&[], needed);
        prop_assert_eq!(chosen.is_ok(), open.len() >= needed);
        if let Ok(nodes) = chosen {
            prop_assert_eq!((nodes.len(), distinct(&nodes)), (needed, needed));
            prop_assert!(nodes.iter().all(|node| layout.accepts(node)));
            prop_assert_eq!(zones(&layout, &nodes), zones(&layout, open).min(needed));
        }
    }

    #[test]
    fn queue_managers_that_are_created_one_by_one_spread_evenly(
        nodes in 5..20_usize, created in 1..80_usize, needed in copies()
    ) {
        let mut layout = plain(nodes);
        for number in 0..created {
            let chosen = layout.choose(&[], needed).unwrap();
            add(&mut layout, number, chosen, true);
        }
        prop_assert!(spread(&layout, &layout.actives()) <= 1);
        prop_assert!(spread(&layout, &layout.copies()) <= 2);
    }

    #[test]
    fn a_replacement_keeps_the_other_replicas_and_fails_only_without_a_free_node(
        mut layout in layouts(12)
    ) {
        for (name, before) in layout.queue_managers.clone() {
            let leaving = &before.nodes[0];
            let has_room = layout.candidates(&before.nodes, false).next().is_some();
            let replaced = layout.replace(&name, leaving);
            prop_assert_eq!(replaced.is_ok(), has_room);
            if let Ok(nodes) = replaced {
                let (new, kept) = nodes.split_last().unwrap();
                prop_assert_eq!(kept, &before.nodes[1..]);
                prop_assert!(layout.accepts(new) && !before.nodes.contains(new));
            }
        }
    }

    #[test]
    fn balanced_replicas_use_every_zone_and_a_second_run_changes_nothing(before in layouts(20)) {
        let mut after = before.clone();
        after.balance_replicas();
        let open = zones(&before, before.candidates(&[], false));
        for (old, new) in before.queue_managers.values().zip(after.queue_managers.values()) {
            prop_assert!(old.is_movable || old == new);
            prop_assert_eq!(distinct(&new.nodes), old.nodes.len());
            prop_assert!(new.nodes.iter().all(|n| old.nodes.contains(n) || before.accepts(n)));
            prop_assert!(new.nodes.contains(new.active.as_ref().unwrap()));
            let used = zones(&after, &new.nodes);
            prop_assert!(used >= zones(&before, &old.nodes));
            prop_assert!(!old.is_movable || used >= open.min(old.nodes.len()));
        }
        let mut again = after.clone();
        again.balance_replicas();
        prop_assert_eq!(again, after);
    }

    #[test]
    fn added_nodes_get_their_share(nodes in 3..12_usize, created in 1..40_usize) {
        let mut layout = plain(nodes);
        for number in 0..created {
            add(&mut layout, number, ["n0", "n1", "n2"].map(String::from).into(), true);
        }
        layout.balance_replicas();
        prop_assert!(spread(&layout, &layout.copies()) <= 1);
    }

    #[test]
    fn no_choice_of_active_replicas_leaves_the_busiest_node_with_fewer(before in layouts(6)) {
        let mut after = before.clone();
        after.balance_actives();
        for (old, new) in before.queue_managers.values().zip(after.queue_managers.values()) {
            let active = new.active.as_ref().unwrap();
            prop_assert!(old == new || (old.is_movable && after.accepts(active)));
            prop_assert!(old.nodes == new.nodes && new.nodes.contains(active));
        }
        let all = Vec::from_iter(before.queue_managers.values());
        let least = least_maximum(&before, &all, &mut Load::new());
        prop_assert_eq!(after.actives().into_values().max().unwrap_or(0), least);
        let mut again = after.clone();
        again.balance_actives();
        prop_assert_eq!(again, after);
    }
}

proptest! {
    #[test]
    fn each_site_is_filled_and_balanced_by_itself(near in 3..7_usize, far in 0..7_usize, count in 1..9_usize) {
        let mut layout = Layout::default();
        for n in 0..near + far {
            layout.nodes.insert(format!("n{n:02}"), Node { zone: None, accepts: true });
            layout.remote.extend((n < far).then(|| format!("n{n:02}")));
        }
        for n in 0..count {
            let nodes = layout.choose(&[], 3).unwrap();
            add(&mut layout, n, nodes, true);
        }
        let name = layout.queue_managers.keys().next().unwrap().clone();
        for node in layout.queue_managers[&name].nodes.clone() {
            let has_spare = if layout.remote.contains(&node) { far == 2 || far > 3 } else { near > 3 };
            prop_assert_eq!(layout.replace(&name, &node).is_ok(), has_spare);
        }
        layout.balance_replicas();
        layout.balance_actives();
        for placed in layout.queue_managers.values() {
            let (here, there) = layout.by_site(&placed.nodes);
            prop_assert_eq!((here.len(), there.len()), (3, [0, 1, 1, 3, 3, 3, 3][far]));
            prop_assert!(here.contains(placed.active.as_ref().unwrap()));
        }
    }
}
