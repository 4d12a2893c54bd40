//! A rolling upgrade of three nodes from the last release, under load from that release's clients. It is taken back once, and then confirmed.

mod cluster;
mod load;

use std::fs;
use std::path::Path;

use ferrymq_launcher::{Launcher, Process};

use cluster::{NODES, Release, config, eventually, stop};
use load::{Load, bodies, body, routes};

use crate::run::stdout;

/// Upgrades from the binary `old` to `new`, both absolute paths. The files stay if it fails.
pub(crate) fn run(old: &Path, new: &Path) -> Result<(), String> {
    upgrade(1, old, new)?;
    upgrade(3, old, new)
}

fn upgrade(replicas: usize, old: &Path, new: &Path) -> Result<(), String> {
    let directory = std::env::temp_dir().join(format!("ferrymq-upgrade-{}", std::process::id()));
    let failed = |error| format!("{}: {error}", directory.display());
    fs::create_dir(&directory).map_err(failed)?;
    eprintln!(
        "xtask: queue managers with {replicas} copies; data and logs are in {}",
        directory.display()
    );
    let [old, new] = [old, new].map(|binary| Launcher::new(binary, &directory));
    let launchers = [old?, new?];
    let [old, new] = launchers.each_ref().map(|l| Release::new(l, replicas));
    old.configure()?;
    let mut nodes = [old.serve(1)?, old.serve(2)?, old.serve(3)?];
    for n in NODES {
        // The node runs its script by itself.
        eventually(|| old.mqsc(n, n, "DISPLAY CHANNEL(APP.SVRCONN)"))?;
    }
    NODES.into_iter().try_for_each(|n| populate(old, n))?;

    Load::during(old, |load| {
        load.wait_for_traffic()?;
        check_return([old, new], load, &mut nodes)?;
        for (n, node) in NODES.into_iter().zip(&mut nodes) {
            eprintln!("xtask: upgrading node {n}");
            stop(node)?;
            new.run(&format!("serve --check --config {}", config(n)))?;
            *node = new.serve(n)?;
            eventually(|| old.admin(n, "cluster health"))?;
            load.wait_for_traffic()?;
            if old.is_replicated() {
                if n == 2 {
                    check_failover(old, new, load, node)?;
                }
                check_switches(old, load, n)?;
            }
            if n == 1 {
                let refusal = new
                    .admin(1, "cluster upgrade --confirm")
                    .err()
                    .unwrap_or_default();
                expect(&refusal, "node2 runs an older release")?;
            }
            check_forwarding(old, &format!("OLD{n}"))?;
            check_forwarding(new, &format!("NEW{n}"))?;
        }
        new.admin(1, "cluster upgrade --confirm")?;
        load.wait_for_traffic()
    })?;

    NODES.into_iter().try_for_each(|n| check_stored(old, n))?;
    nodes.iter_mut().try_for_each(stop)?;
    eprintln!("xtask: definitions, stored messages and dead letters are intact");
    fs::remove_dir_all(&directory).map_err(failed)
}

/// Upgrades every node, and returns to the old release. That must use what the new one has written, also after its crash.
fn check_return(
    [old, new]: [Release<'_>; 2],
    load: &Load,
    nodes: &mut [Process],
) -> Result<(), String> {
    let mut replace_all = |release: Release<'_>| {
        NODES
            .into_iter()
            .zip(&mut *nodes)
            .try_for_each(|(n, node)| {
                if n == 2 {
                    node.kill();
                } else {
                    stop(node)?;
                }
                *node = release.serve(n)?;
                eventually(|| old.admin(n, "cluster health"))?;
                load.wait_for_traffic()
            })
    };
    eprintln!("xtask: upgrading all nodes without a confirmation");
    replace_all(new)?;
    expect(&new.admin(1, "cluster upgrade")?, "can be taken back;")?;
    check_forwarding(new, "UNCONFIRMED")?;
    eprintln!("xtask: taking the upgrade back");
    replace_all(old)?;
    check_forwarding(old, "RETURNED")
}

/// Stores a message and a dead letter for [`check_stored`].
fn populate(old: Release<'_>, n: usize) -> Result<(), String> {
    let admin = |arguments: &str| old.admin(n, arguments);
    old.mqsc(n, n, "DEFINE QLOCAL(STORED) DEFPSIST(YES) BOTHRESH(1)")?;
    old.write("large", &[body(0), body(0)].join("\n"))?;
    stdout(&mut old.app(n, "put STORED --lines @large"))?;
    stdout(&mut old.app(n, "get STORED --rollback --cause rejected"))?;
    old.write(&format!("export{n}.mqsc"), &admin("config export")?)
}

/// Makes the upgraded node `n` active for its queue manager, and then the next node, which runs the old release unless `n` is the last.
fn check_switches(client: Release<'_>, load: &Load, n: usize) -> Result<(), String> {
    for to in [n, n % NODES.len() + 1] {
        client.admin(n, "replica status --wait")?;
        client.admin(n, &format!("replica switch QM{n} --to node{to}"))?;
        load.wait_for_traffic()?;
    }
    Ok(())
}

/// Kills node 2 while it leads QM2 and the definitions. Node 1 is upgraded and node 3 is not, so each vote and commit needs both releases.
fn check_failover(
    old: Release<'_>,
    new: Release<'_>,
    load: &Load,
    node: &mut Process,
) -> Result<(), String> {
    old.admin(2, "replica status --wait")?;
    // Refused until the restarted node has caught up.
    eventually(|| old.admin(2, "cluster leader transfer node2"))?;
    old.admin(2, "replica switch QM2 --to node2")?;
    load.wait_for_traffic()?;
    eprintln!("xtask: killing the leader, node 2, while the versions are mixed");
    node.kill();
    load.wait_for_traffic()?;
    eventually(|| old.mqsc(3, 2, "DEFINE QLOCAL(FAILOVER) REPLACE"))?;
    *node = new.serve(2)?;
    eventually(|| old.admin(2, "cluster health"))?;
    old.mqsc(2, 2, "DELETE QLOCAL(FAILOVER)").map(drop)
}

/// Changes and queries each queue manager through each other node.
fn check_forwarding(client: Release<'_>, prefix: &str) -> Result<(), String> {
    for (via, qmgr) in NODES.into_iter().flat_map(routes) {
        let queue = format!("{prefix}.VIA{via}");
        client.mqsc(via, qmgr, &format!("DEFINE QLOCAL({queue})"))?;
        expect(
            &client.mqsc(via, qmgr, "DISPLAY QSTATUS(STORED) CURDEPTH")?,
            "CURDEPTH(1)",
        )?;
        client.mqsc(via, qmgr, &format!("DELETE QLOCAL({queue})"))?;
        let groups = format!("-m QM{qmgr} dlq groups");
        expect(&client.admin(via, &groups)?, "rejected")?;
    }
    Ok(())
}

/// Uses the old command line on what [`populate`] stored.
fn check_stored(old: Release<'_>, n: usize) -> Result<(), String> {
    let admin = |arguments: &str| old.admin(n, arguments);
    admin(&format!("config diff export{n}.mqsc"))?;
    expect(&admin("dlq list")?, "DEAD.LETTER.QUEUE")?;
    for command in ["browse", "export"] {
        expect(
            &admin(&format!("dlq {command} DEAD.LETTER.QUEUE"))?,
            "rejected",
        )?;
    }
    admin("dlq purge DEAD.LETTER.QUEUE --all --expect 1 --yes")?;
    admin("dlq undo --all --yes")?;
    admin("dlq retry DEAD.LETTER.QUEUE --all --expect 1 --yes")?;
    expect(&admin("dlq log")?, "STORED")?;
    let stored = stdout(&mut old.app(n, "get STORED --count all -o ndjson"))?;
    if bodies(&stored).ne([body(0), body(0)]) {
        return Err(format!("the messages on STORED at QM{n} have changed"));
    }
    Ok(())
}

fn expect(output: &str, text: &str) -> Result<(), String> {
    if output.contains(text) {
        return Ok(());
    }
    Err(format!("expected {text} in: {output:.2000}"))
}
