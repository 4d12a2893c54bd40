//! The last point of the demo: a replicated queue manager loses its active node and that node's disk.

use std::fs;
use std::io::BufRead as _;
use std::time::Instant;

use ferrymq_launcher::Result;

use super::Shown;
use super::cluster::{Demo, check_bodies, check_puts, numbered, send};

/// Messages before the kill, and again after it.
const HALF: usize = 200;

pub(super) const IN_SYNC: &str = "replica status --wait --timeout 2m";

pub(super) fn show(demo: &mut Demo) -> Shown {
    let victim = replicate(demo)?;
    let survivor = format!("--context admin{}", victim % 3 + 1);
    let (client, mut input, output) = demo.spawn(&format!(
        "--context admin{victim} -m QM1 put LEDGER --lines"
    ))?;
    let mut acknowledgements = output.lines().map_while(Result::ok);
    let entries = numbered("entry", 2 * HALF);

    send(&mut input, &entries[..HALF])?;
    let early = acknowledgements.by_ref().take(HALF / 2).count();
    println!("  {early} puts are acknowledged, and the client keeps sending");
    demo.kill_node(victim)?;
    let (killed, data) = (Instant::now(), demo.node(victim).data());
    println!("$ rm -r {}", data.display());
    fs::remove_dir_all(&data).map_err(|e| format!("{}: {e}", data.display()))?;
    send(&mut input, &entries[HALF..])?;
    drop(input);
    let acknowledged = early + acknowledgements.count();
    let took = killed.elapsed();
    check_puts(client, acknowledged, entries.len())?;
    demo.show(&format!("{survivor} replica status"))?;

    let get = format!("{survivor} -m QM1 get LEDGER --timeout=5m --count all");
    println!("$ ferrymq {get}");
    check_bodies(&demo.json(&get)?, &entries)?;
    rejoin(demo, victim, &survivor)?;
    demo.show(&format!("{survivor} {IN_SYNC}"))?;
    Ok(format!(
        "node{victim} was killed and erased; the client finished {took:.1?} later; all {acknowledged} messages arrived once, in order; the replica was rebuilt"
    ))
}

/// Converts QM1 while it runs, and returns the number of its active node.
fn replicate(demo: &Demo) -> Result<usize> {
    demo.show("--context admin1 mqsc -q -e 'DEFINE QLOCAL(LEDGER) DEFPSIST(YES)'")?;
    demo.show("--context admin1 mqsc -q -e 'ALTER QMGR REPLICAS(node1,node2,node3)'")?;
    demo.show(&format!("--context admin1 {IN_SYNC}"))?;
    Ok(demo.node(1).client().active_node("QM1")? + 1)
}

/// Brings the erased node back, as docs/operate/recover.md describes.
pub(super) fn rejoin(demo: &mut Demo, number: usize, survivor: &str) -> Result<()> {
    let node = format!("node{number}");
    demo.show(&format!(
        "{survivor} cluster token --replace {node} --out {node}/token"
    ))?;
    demo.show(&format!(
        "cluster join --config {node}/ferrymq.toml --token-file {node}/token"
    ))?;
    demo.start_node(number)
}
