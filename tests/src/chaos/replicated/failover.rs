//! Cases that take away the active replica, or its majority.

use std::time::Instant;

use ferrymq_client::{Answer, ClientError};
use nix::sys::signal::Signal;
use tokio::time::timeout;

use super::cluster::{BACKLOG, Cluster, PROBE, ensure};
use super::damage::store;
use super::pipeline::{id_of, resolve, token_put};
use crate::chaos::fault::ProcessFault;
use crate::chaos::history::Outcome;
use crate::chaos::relay::Link;
use crate::chaos::workload::{Trouble, bounded};
use crate::chaos::{HOSTS, Verdict, address, eventually};
use crate::cluster::PATIENCE;
use crate::traffic::{get_from, put_to};

/// Holds one large message at a time.
pub(super) const LARGE: &str = "LARGE";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    Kill,
    Pause,
    Partition,
    /// All followers are paused, so nobody starts a new term meanwhile.
    Majority,
}

/// F1: a call to a replica without a majority fails, with a reason that tells the client to try again.
async fn is_fenced<T>(call: &str, sent: Result<Answer<T>, ClientError>) -> Verdict {
    let answer = timeout(PATIENCE, async { sent?.wait().await }).await;
    match answer
        .map_err(|_| format!("a {call} without a majority hangs"))?
        .map_err(Trouble::from)
    {
        Ok(_) => Err(format!("F1: a {call} succeeded without a majority").into()),
        Err(Trouble::Passing) => Ok(()),
        Err(Trouble::Refused(why)) => Err(format!("{call}: {why}").into()),
    }
}

pub(super) async fn lose(cluster: &mut Cluster, qmgr: usize, loss: Loss) -> Verdict<bool> {
    let active = cluster.active(qmgr).await;
    let (old, session) = (active.node, &active.session);
    let Ok(transaction) = bounded(session.begin(None)).await else {
        return Ok(false);
    };
    match loss {
        Loss::Kill => cluster.nodes.kill(old),
        Loss::Pause => cluster.pause(old).await?,
        Loss::Partition => cluster.cut_off(old),
        Loss::Majority => {
            for node in cluster.others(old) {
                cluster.pause(node).await?;
            }
        }
    }
    let (name, start) = (cluster.new_name(), Instant::now());
    let get = session.send_get(get_from(BACKLOG), Some(transaction)).await;
    let put = session.send_put(token_put(PROBE, name, 0), None).await;
    if loss == Loss::Majority {
        cluster.wait_status(qmgr, old, |set| !set.quorum).await?;
    } else {
        cluster.wait_successor(qmgr, old).await?;
        cluster.recover_without(old).await;
    }
    if loss == Loss::Pause {
        cluster.nodes.signal(old, Signal::SIGCONT);
    }
    is_fenced("get", get).await?;
    is_fenced("put", put).await?;
    match loss {
        Loss::Kill => cluster.nodes.start(old),
        Loss::Pause => {}
        Loss::Partition => cluster.chaos.relay.heal(),
        Loss::Majority => {
            for node in cluster.others(old) {
                cluster.nodes.signal(node, Signal::SIGCONT);
            }
        }
    }
    let world = &cluster.chaos.world;
    world.was_put([name], resolve(world, qmgr, &[id_of(name)], start).await[0]);
    Ok(true)
}

pub(super) async fn terminate(cluster: &mut Cluster, qmgr: usize) -> Verdict<bool> {
    const HANDED_OVER: &str = "handed the queue manager over";
    let old = cluster.active(qmgr).await.node;
    let before = cluster.logged(old, HANDED_OVER)?;
    cluster.nodes.terminate(old);
    let after = cluster.logged(old, HANDED_OVER)?;
    cluster.recover_without(old).await;
    cluster.nodes.start(old);
    Ok(after > before)
}

/// The former active node returns without its replicas: the followers' disks alone must have every acknowledged message. It must
/// return, because after a power cut the followers wait for it.
pub(super) async fn power_loss(cluster: &mut Cluster, qmgr: usize) -> Verdict<bool> {
    let old = cluster.active(qmgr).await.node;
    let unsynced: Vec<_> = cluster
        .nodes
        .numbers()
        .map(|node| cluster.nodes.data(node).join("unsynced"))
        .collect();
    for path in &unsynced {
        std::fs::write(path, "unsynced")?;
    }
    ProcessFault::PowerLoss([cluster.others(old), vec![old]].concat())
        .happen(&mut cluster.nodes, &cluster.chaos.equipment);
    cluster.nodes.kill(old);
    let mut took_hold = true;
    for path in unsynced.iter().filter(|path| path.exists()) {
        took_hold &= std::fs::read(path)? != b"unsynced";
        std::fs::remove_file(path)?;
    }
    for qmgr in 1..=HOSTS {
        std::fs::remove_dir_all(store(cluster, qmgr, old))?;
    }
    cluster.nodes.start(old);
    Ok(took_hold)
}

/// The followers receive two thirds of a message, which must vanish. The next one must survive a failover whole.
pub(super) async fn within_message(
    cluster: &mut Cluster,
    qmgr: usize,
    length: usize,
) -> Verdict<bool> {
    let (name, start) = (cluster.new_name(), Instant::now());
    let put = put_to(LARGE, name.data(length));
    let active = cluster.active(qmgr).await;
    let (old, session, id) = (active.node, &active.session, id_of(name));
    let upload = async {
        session.begin(Some(id)).await?;
        session.put(put, Some(id)).await
    };
    match timeout(PATIENCE, upload).await?.map_err(Trouble::from) {
        Ok(_) => {}
        Err(Trouble::Passing) => return Ok(false),
        Err(Trouble::Refused(why)) => return Err(why.into()),
    }
    let relay = &cluster.chaos.relay;
    for node in cluster.others(old) {
        relay.set(
            address(old),
            address(node),
            Link {
                cut_after: Some(length / 3 * 2),
                ..Link::CLEAR
            },
        );
    }
    is_fenced("commit", session.send_commit(id).await).await?;
    let took_hold = cluster
        .others(old)
        .iter()
        .any(|node| relay.is_cut(address(old), address(*node)));
    cluster.nodes.kill(old);
    let outcome = resolve(&cluster.chaos.world, qmgr, &[id], start).await[0];
    ensure(
        outcome == Outcome::NotDone,
        format!("A2: a partly replicated message is {outcome:?}"),
    )?;
    cluster.chaos.world.was_put([name], outcome);
    cluster.chaos.relay.heal();
    cluster.nodes.start(old);

    cluster.put(qmgr, LARGE, length).await?;
    cluster.serve_from(qmgr, old).await?;
    eventually(async || consume_large(cluster, qmgr).await).await?;
    Ok(took_hold)
}

async fn consume_large(cluster: &Cluster, qmgr: usize) -> Verdict {
    let (client, start) = (cluster.client(qmgr).await, Instant::now());
    let session = client.session().await?;
    let id = session.begin(None).await?;
    let message = session
        .get(get_from(LARGE), Some(id))
        .await?
        .ok_or("C1: the large message is lost")?;
    let outcome = match session.commit(id).await {
        Ok(()) => Outcome::Done,
        Err(_) => resolve(&cluster.chaos.world, qmgr, &[id], start).await[0],
    };
    cluster.chaos.world.was_got(&message.data, outcome);
    ensure(
        outcome == Outcome::Done,
        "the get of the large message does not commit",
    )
}

pub(super) async fn within_largest_message(cluster: &mut Cluster, qmgr: usize) -> Verdict<bool> {
    const LENGTH_MAX: usize = 100 << 20;
    const NAME_BYTES_MAX: usize = 40;
    for node in cluster.nodes.numbers() {
        cluster.nodes.kill(node);
        cluster.nodes.set_storage(
            node,
            "segment = '8MiB'\njournal = '512MiB'\nmax_message = '100MiB'\n",
        );
        cluster.nodes.start(node);
    }
    for object in [
        "QMGR",
        &format!("QLOCAL({LARGE})"),
        "CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN)",
    ] {
        cluster
            .mqsc(qmgr, &format!("ALTER {object} MAXMSGL({LENGTH_MAX})"))
            .await?;
    }
    cluster.settle().await?;
    Box::pin(within_message(cluster, qmgr, LENGTH_MAX - NAME_BYTES_MAX)).await
}
