//! A rolling upgrade of three nodes from the last release, under load from that release's clients. It is taken back once, and then confirmed.

mod load;
mod release;

use std::fs;
use std::path::Path;

use ferrymq_launcher::{Cluster, Launcher, Layout, Node, Result, stdout};

use crate::build;
use crate::run::Workspace;
use load::{Load, bodies, body, routes};
use release::{NODES, Release, eventually};

/// Upgrades from the binary `old` to `new`: by default, from the last release to the development build. The files stay if it fails.
pub(crate) fn run(workspace: &Workspace, old: Option<&Path>, new: Option<&Path>) -> Result<()> {
    let new = build::given_or_development(workspace, new)?;
    let old = old.map_or_else(
        || build::last_release(workspace),
        |path| Ok(path.to_owned()),
    )?;
    workspace.timed("upgrade with single copies", || upgrade(1, &old, &new))?;
    workspace.timed("upgrade with replicas", || upgrade(3, &old, &new))
}

/// Starts the three nodes of `ferrymq init`.
fn start(launcher: &Launcher, replicas: usize) -> Result<Cluster> {
    // A loopback address of this process, on which the default ports are free.
    let [_, a, b, c] = std::process::id().to_be_bytes();
    let host = format!("127.{}.{b}.{c}", 128 | a);
    let options = format!("--hosts {host},{host},{host} --replicas {replicas}");
    let mut cluster = Cluster::builder(launcher, Layout::Init(options)).configure()?;
    // Under this load, the default election timeout causes constant failovers on a small machine.
    for node in &cluster.nodes {
        let (file, table) = (format!("{}/ferrymq.toml", node.name), "[replication]\n");
        let longer = format!("{table}election_timeout = \"2s\"\n");
        launcher.write(&file, &launcher.read(&file)?.replace(table, &longer))?;
    }
    cluster.start()?;
    Ok(cluster)
}

/// Starts a node with the binary of `release`, and waits until the cluster is healthy.
fn serve(release: &Release, client: &Release, n: usize, node: &mut Node) -> Result<()> {
    node.server = release.launcher.clone();
    node.start()?;
    eventually(|| client.admin(n, "cluster health")).map(drop)
}

fn upgrade(replicas: usize, old: &Path, new: &Path) -> Result<()> {
    let directory = std::env::temp_dir().join(format!("ferrymq-upgrade-{}", std::process::id()));
    let failed = |error| format!("{}: {error}", directory.display());
    fs::create_dir(&directory).map_err(failed)?;
    eprintln!(
        "xtask: queue managers with {replicas} copies; data and logs are in {}",
        directory.display()
    );
    let launchers = [
        Launcher::new(old, &directory)?,
        Launcher::new(new, &directory)?,
    ];
    let mut nodes = start(&launchers[0], replicas)?.nodes;
    let [old, new] = &launchers.map(|launcher| Release {
        launcher,
        addresses: nodes.iter().map(|node| node.address.clone()).collect(),
        is_replicated: replicas > 1,
    });
    NODES.into_iter().try_for_each(|n| populate(old, n))?;

    Load::during(old, |load| {
        load.wait_for_traffic()?;
        check_return([old, new], load, &mut nodes)?;
        for (n, node) in NODES.into_iter().zip(&mut nodes) {
            eprintln!("xtask: upgrading node {n}");
            node.stop()?;
            new.launcher.run(&format!("{} --check", node.arguments))?;
            serve(new, old, n, node)?;
            load.wait_for_traffic()?;
            if old.is_replicated {
                if n == 2 {
                    check_failover(old, new, load, node)?;
                }
                check_switches(old, load, n)?;
            }
            if n == 1 {
                let refusal = new.admin(1, "cluster upgrade --confirm").err();
                expect(&refusal.unwrap_or_default(), "node2 runs an older release")?;
            }
            check_forwarding(old, &format!("OLD{n}"))?;
            check_forwarding(new, &format!("NEW{n}"))?;
        }
        new.admin(1, "cluster upgrade --confirm")?;
        load.wait_for_traffic()
    })?;

    NODES.into_iter().try_for_each(|n| check_stored(old, n))?;
    nodes.iter_mut().try_for_each(Node::stop)?;
    eprintln!("xtask: definitions, stored messages and dead letters are intact");
    fs::remove_dir_all(&directory).map_err(failed)
}

/// Upgrades every node, and returns to the old release. That must use what the new one has written, also after its crash.
fn check_return([old, new]: [&Release; 2], load: &Load, nodes: &mut [Node]) -> Result<()> {
    let mut replace_all = |release| -> Result<()> {
        for (n, node) in NODES.into_iter().zip(&mut *nodes) {
            if n == 2 {
                node.kill();
            } else {
                node.stop()?;
            }
            serve(release, old, n, node)?;
            load.wait_for_traffic()?;
        }
        Ok(())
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
fn populate(old: &Release, n: usize) -> Result<()> {
    let admin = |arguments: &str| old.admin(n, arguments);
    old.mqsc(n, n, "DEFINE QLOCAL(STORED) DEFPSIST(YES) BOTHRESH(1)")?;
    old.launcher
        .write("large", &[body(0), body(0)].join("\n"))?;
    stdout(&mut old.app(n, "put STORED --lines @large"))?;
    stdout(&mut old.app(n, "get STORED --rollback --cause rejected"))?;
    old.launcher
        .write(&format!("export{n}.mqsc"), &admin("config export")?)
}

/// Makes the upgraded node `n` active for its queue manager, and then the next node, which runs the old release unless `n` is the last.
fn check_switches(client: &Release, load: &Load, n: usize) -> Result<()> {
    for to in [n, n % NODES.len() + 1] {
        client.admin(n, "replica status --wait")?;
        client.admin(n, &format!("replica switch QM{n} --to node{to}"))?;
        load.wait_for_traffic()?;
    }
    Ok(())
}

/// Kills node 2 while it leads QM2 and the definitions. Node 1 is upgraded and node 3 is not, so each vote and commit needs both releases.
fn check_failover(old: &Release, new: &Release, load: &Load, node: &mut Node) -> Result<()> {
    old.admin(2, "replica status --wait")?;
    // Refused until the restarted node has caught up.
    eventually(|| old.admin(2, "cluster leader transfer node2"))?;
    old.admin(2, "replica switch QM2 --to node2")?;
    load.wait_for_traffic()?;
    eprintln!("xtask: killing the leader, node 2, while the versions are mixed");
    node.kill();
    load.wait_for_traffic()?;
    eventually(|| old.mqsc(3, 2, "DEFINE QLOCAL(FAILOVER) REPLACE"))?;
    serve(new, old, 2, node)?;
    old.mqsc(2, 2, "DELETE QLOCAL(FAILOVER)").map(drop)
}

/// Changes and queries each queue manager through each other node.
fn check_forwarding(client: &Release, prefix: &str) -> Result<()> {
    for (via, qmgr) in NODES.into_iter().flat_map(routes) {
        let queue = format!("{prefix}.VIA{via}");
        client.mqsc(via, qmgr, &format!("DEFINE QLOCAL({queue})"))?;
        let status = client.mqsc(via, qmgr, "DISPLAY QSTATUS(STORED) CURDEPTH")?;
        expect(&status, "CURDEPTH(1)")?;
        client.mqsc(via, qmgr, &format!("DELETE QLOCAL({queue})"))?;
        let groups = format!("-m QM{qmgr} dlq groups");
        expect(&client.admin(via, &groups)?, "rejected")?;
    }
    Ok(())
}

/// Uses the old command line on what [`populate`] stored.
fn check_stored(old: &Release, n: usize) -> Result<()> {
    let admin = |arguments: &str| old.admin(n, arguments);
    admin(&format!("config diff export{n}.mqsc"))?;
    expect(&admin("dlq list")?, "DEAD.LETTER.QUEUE")?;
    for command in ["browse", "export"] {
        let listed = admin(&format!("dlq {command} DEAD.LETTER.QUEUE"))?;
        expect(&listed, "rejected")?;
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

fn expect(output: &str, text: &str) -> Result<()> {
    if output.contains(text) {
        return Ok(());
    }
    Err(format!("expected {text} in: {output:.2000}"))
}
