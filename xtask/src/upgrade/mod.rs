//! A rolling upgrade of three nodes from a release, under load from that release's clients. It is taken back once, and then confirmed.

mod cluster;
mod load;
mod stored_fields;

use std::fs;
use std::path::Path;

use ferrymq_launcher::{Launcher, Process};

use cluster::{NODES, Origin, Release, eventually, stop};
use load::{Load, bodies, body, routes};
use stored_fields::StoredFields;

use crate::run::{Workspace, stdout};

/// Upgrades from the binary `old` to `new`, both absolute paths. The files stay if it fails.
pub(crate) fn run(workspace: &Workspace, old: &Path, new: &Path) -> Result<(), String> {
    (Origin::all_of(old)?.into_iter()).try_for_each(|origin| upgrade(workspace, origin, old, new))
}

fn upgrade(workspace: &Workspace, origin: Origin, old: &Path, new: &Path) -> Result<(), String> {
    let directory = std::env::temp_dir().join(format!("ferrymq-upgrade-{}", std::process::id()));
    let failed = |error| format!("{}: {error}", directory.display());
    fs::create_dir(&directory).map_err(failed)?;
    let kind = if origin.is_replicated() {
        "replicated"
    } else {
        "single-copy"
    };
    eprintln!(
        "xtask: {kind} queue managers; data and logs are in {}",
        directory.display()
    );
    let [old, new] = [old, new].map(|binary| Launcher::new(binary, &directory));
    let launchers = [old?, new?];
    let [old, new] = launchers.each_ref().map(|l| Release::new(l, origin));
    old.configure(workspace)?;
    let mut nodes = [old.serve(1)?, old.serve(2)?, old.serve(3)?];
    for n in NODES {
        eventually(|| match origin {
            Origin::Example => old.admin(n, &format!("mqsc -f objects-qm{n}.mqsc")),
            // The node runs its script by itself.
            Origin::Init { .. } => old.mqsc(n, n, "DISPLAY CHANNEL(APP.SVRCONN)"),
        })?;
    }
    NODES.into_iter().try_for_each(|n| populate(old, n))?;
    let mut fields = StoredFields::write_before(old, origin)?;

    Load::during(old, |load| {
        load.wait_for_traffic()?;
        if !old.run("--version")?.contains(" 0.1.0") {
            check_return([old, new], load, &mut nodes, fields.as_ref())?;
        }
        for (n, node) in NODES.into_iter().zip(&mut nodes) {
            eprintln!("xtask: upgrading node {n}");
            stop(node)?;
            new.run(&format!("serve --check --config {}", origin.config(n)))?;
            *node = new.serve(n)?;
            eventually(|| old.admin(n, "cluster health"))?;
            load.wait_for_traffic()?;
            if origin.is_replicated() {
                if n == 2 {
                    check_failover(old, new, load, node)?;
                }
                check_switches(old, load, n)?;
            }
            if let (1, Some(fields)) = (n, &mut fields) {
                fields.write_during()?;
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

    if let Some(fields) = &mut fields {
        fields.write_after()?;
        fields.check_after_crash(new, &mut nodes[0])?;
    }
    if origin == Origin::Example {
        NODES.into_iter().try_for_each(|n| reset_models(old, n))?;
    }
    NODES.into_iter().try_for_each(|n| check_stored(old, n))?;
    nodes.iter_mut().try_for_each(stop)?;
    fields.map_or(Ok(()), |fields| fields.check_downgrade_refused())?;
    eprintln!("xtask: definitions, stored messages and dead letters are intact");
    fs::remove_dir_all(&directory).map_err(failed)
}

/// Upgrades every node, and returns to the old release. That must use what the new one has written, also after its crash.
fn check_return(
    [old, new]: [Release<'_>; 2],
    load: &Load,
    nodes: &mut [Process],
    fields: Option<&StoredFields<'_>>,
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
    match fields {
        Some(fields) => fields.check_across(|| replace_all(old))?,
        None => replace_all(old)?,
    }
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

/// An upgrade from the first release raises the default MAXDEPTH of the subscription models. Nothing else may differ.
fn reset_models(old: Release<'_>, n: usize) -> Result<(), String> {
    for model in ["DURABLE", "NDURABLE"] {
        old.mqsc(
            n,
            n,
            &format!("ALTER QMODEL(SYSTEM.{model}.MODEL.QUEUE) MAXDEPTH(5000)"),
        )?;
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
