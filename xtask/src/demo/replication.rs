//! The last point of the demo: a replicated queue manager loses its active node and that node's disk.

use std::fs;
use std::io::{BufRead as _, Write as _};
use std::time::Instant;

use super::Shown;
use super::cluster::Cluster;

/// Messages before the kill, and again after it.
const HALF: usize = 200;

pub(super) fn show(cluster: &mut Cluster) -> Shown {
    let victim = replicate(cluster)?;
    let (active, survivor) = (format!("admin{victim}"), format!("admin{}", victim % 3 + 1));
    let (mut client, mut input, output) = cluster.spawn_piped(&[
        "--context",
        &active,
        "-m",
        "QM1",
        "put",
        "LEDGER",
        "--lines",
    ])?;
    let mut acknowledgements = output.lines().map_while(Result::ok);
    let entries: Vec<_> = (1..=2 * HALF)
        .map(|number| format!("entry {number:04}"))
        .collect();
    let (before, after) = entries.split_at(HALF);
    let mut send = |lines: &[String]| {
        writeln!(input, "{}", lines.join("\n")).map_err(|e| format!("write to the client: {e}"))
    };

    send(before)?;
    let early = acknowledgements.by_ref().take(HALF / 2).count();
    println!("  {early} puts are acknowledged, and the client keeps sending");
    cluster.kill_node(victim)?;
    let killed = Instant::now();
    let data = cluster.path(&format!("node{victim}/data"));
    println!("$ rm -r {}", data.display());
    fs::remove_dir_all(&data).map_err(|e| format!("{}: {e}", data.display()))?;
    send(after)?;
    drop(input);
    let acknowledged = early + acknowledgements.count();
    let took = killed.elapsed();
    let status = client.wait()?;
    if !status.success() || acknowledged != entries.len() {
        return Err(format!(
            "{acknowledged} of {} puts were acknowledged ({status})",
            entries.len()
        ));
    }
    cluster.show(&["--context", &survivor, "replica", "status"])?;

    let get = [
        "--context",
        &survivor,
        "-m",
        "QM1",
        "get",
        "LEDGER",
        "--timeout=5m",
        "--count",
        "all",
    ];
    println!("$ ferrymq {}", get.join(" "));
    let messages = cluster.json(&get)?;
    if !messages
        .iter()
        .filter_map(|message| message["body"].as_str())
        .eq(&entries)
    {
        return Err(format!(
            "the {} messages that arrived are not the {acknowledged} that were put",
            messages.len()
        ));
    }
    rejoin(cluster, victim, &survivor)?;
    Ok(format!(
        "node{victim} was killed and erased; the client finished {took:.1?} later; all {acknowledged} messages arrived once, in order; the replica was rebuilt"
    ))
}

/// Converts QM1 while it runs, and returns the number of its active node.
fn replicate(cluster: &Cluster) -> Result<usize, String> {
    for command in [
        "DEFINE QLOCAL(LEDGER) DEFPSIST(YES)",
        "ALTER QMGR REPLICAS(node1,node2,node3)",
    ] {
        cluster.show(&["--context", "admin1", "mqsc", "-q", "-e", command])?;
    }
    show_in_sync(cluster, "admin1")?;
    cluster.wait("an active replica", || {
        let node = cluster.attribute("admin1", "DISPLAY QMSTATUS", "INSTANCE")?;
        node.strip_prefix("node")?.parse().ok()
    })
}

fn show_in_sync(cluster: &Cluster, context: &str) -> Result<(), String> {
    cluster
        .show(&[
            "--context",
            context,
            "replica",
            "status",
            "--wait",
            "--timeout",
            "2m",
        ])
        .map(drop)
}

/// Brings the erased node back, as docs/operate/recover.md describes.
fn rejoin(cluster: &mut Cluster, number: usize, survivor: &str) -> Result<(), String> {
    let node = format!("node{number}");
    let [config, token] =
        ["ferrymq.toml", "token"].map(|file| cluster.path(&node).join(file).display().to_string());
    cluster.show(&[
        "--context",
        survivor,
        "cluster",
        "token",
        "--replace",
        &node,
        "--out",
        &token,
    ])?;
    cluster.show(&[
        "cluster",
        "join",
        "--config",
        &config,
        "--token-file",
        &token,
    ])?;
    cluster.start_node(number)?;
    show_in_sync(cluster, survivor)
}
