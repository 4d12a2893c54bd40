//! The story of a recovery site: a planned switch and back, the loss of a site, and its return.

use std::fs;
use std::io::BufRead as _;
use std::time::Instant;

use super::cluster::{Demo, check_bodies, check_puts, numbered, send};
use super::load::Load;
use super::replication::{IN_SYNC, rejoin};
use super::{Point, Shown};

pub(super) const OPTIONS: &str = "--recovery-nodes 3 --qmgrs QM1";

pub(super) const POINTS: [Point; 3] = [
    ("A planned switch and back lose nothing", planned),
    (
        "The main site is lost, and the recovery site takes over",
        forced,
    ),
    (
        "The old site serves nothing, and returns as the recovery site",
        returned,
    ),
];

/// A node of the recovery site.
const SURVIVOR: &str = "--context admin5";

/// Messages that the recovery site has at the loss, that are put just before it, and that are put afterwards.
const PART: usize = 100;

fn planned(demo: &mut Demo) -> Shown {
    demo.show(&format!("{SURVIVOR} {IN_SYNC}"))?;
    let load = Load::start(demo)?;
    for site in ["recovery", "main"] {
        load.advance(demo)?;
        demo.show(&format!("{SURVIVOR} site switch {site}"))?;
        demo.show(&format!("{SURVIVOR} {IN_SYNC}"))?;
    }
    load.advance(demo)?;
    load.finish(demo)
}

fn forced(demo: &mut Demo) -> Shown {
    demo.mqsc("admin1", "DEFINE QLOCAL(LEDGER)")?;
    let (client, mut input, output) = demo.spawn("--context any put LEDGER --lines")?;
    let mut acknowledgements = output.lines().map_while(Result::ok);
    let mut entries = numbered("entry", 3 * PART);
    send(&mut input, &entries[..PART])?;
    let mut acknowledged = acknowledgements.by_ref().take(PART).count();
    demo.wait("the copies", || {
        let status = demo.json(&format!("{SURVIVOR} replica status")).ok()?;
        let replicas = status.first()?["qmgrs"][0]["replicas"].as_array()?;
        replicas
            .iter()
            .all(|it| it["lag_entries"] == 0)
            .then_some(())
    })?;
    send(&mut input, &entries[PART..2 * PART])?;
    acknowledged += acknowledgements.by_ref().take(PART).count();
    (1..=3).try_for_each(|node| demo.kill_node(node))?;

    let (lost_at, recover) = (
        Instant::now(),
        "cluster recover --site recovery --config node4/ferrymq.toml",
    );
    println!("$ kill {}    # node4", demo.node(4).process().id());
    demo.cluster.nodes[3].stop()?;
    if demo.show(recover).is_ok() {
        return Err("the switch was forced without a confirmation".to_owned());
    }
    demo.show(&format!("{recover} --yes"))?;
    demo.start_node(4)?;
    demo.wait("QM1", || demo.depth("admin5", "LEDGER"))?;
    let took = lost_at.elapsed();
    send(&mut input, &entries[2 * PART..])?;
    drop(input);
    check_puts(
        client,
        acknowledged + acknowledgements.count(),
        entries.len(),
    )?;

    let got = demo.json("--context any get LEDGER --timeout=5m --count all")?;
    let lost = entries.len().saturating_sub(got.len()).min(PART);
    entries.drain(2 * PART - lost..2 * PART);
    check_bodies(&got, &entries)?;
    Ok(format!(
        "QM1 served again {took:.1?} after the loss; the last {lost} puts before it were lost, and the other {} arrived once, in order",
        entries.len()
    ))
}

fn returned(demo: &mut Demo) -> Shown {
    for node in 1..=3 {
        demo.start_node(node)?;
        let log = demo.node(node).log();
        let is_excluded = || {
            fs::read_to_string(&log)
                .ok()
                .filter(|it| it.contains("FMQ9072E"))
        };
        demo.wait("the node to learn of its exclusion", is_excluded)?;
        println!("  node{node} has learnt that it is excluded, and runs no replica");
        demo.cluster.nodes[node - 1].stop()?;
        let data = demo.node(node).data();
        println!("$ mv {0} {0}.old", data.display());
        fs::rename(&data, data.with_extension("old"))
            .map_err(|e| format!("{}: {e}", data.display()))?;
        rejoin(demo, node, SURVIVOR)?;
    }
    demo.show(&format!("{SURVIVOR} {IN_SYNC}"))?;
    demo.show(&format!("{SURVIVOR} site switch main"))?;
    Ok("the old nodes joined again with empty directories, and a planned switch made their site active".to_owned())
}
