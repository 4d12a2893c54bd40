//! Compares the stores of all nodes at the end of a run. It reads their files, and trusts no status that a node reports.

use std::fmt::Debug;
use std::path::Path;

use bytes::Bytes;
use ferrymq_operations::Operations as _;
use ferrymq_replica::sim::{open_stopped, stopped_log_end};
use ferrymq_store::RecoveredRow;
use ferrymq_store_rocksdb::Kv;

use super::cluster::{Cluster, ensure};
use super::damage::store;
use crate::chaos::{HOSTS, Verdict, eventually};

/// The key of the definitions' row that holds the last applied entry. An election changes it.
const PROGRESS: &[u8] = b"s";

/// Kills all nodes once they have caught up, and compares their replicas and definitions.
pub(super) async fn stop_and_compare(cluster: &mut Cluster) -> Verdict {
    let caught_up = wait_caught_up(cluster).await;
    let nodes = cluster.nodes.numbers();
    nodes.clone().for_each(|node| cluster.nodes.kill(node));
    caught_up?;
    for qmgr in 1..=HOSTS {
        let stores = Vec::from_iter(nodes.clone().map(|node| store(cluster, qmgr, node)));
        // An entry may have been under way.
        let mut end = u64::MAX;
        for store in &stores {
            end = end.min(stopped_log_end(store)?);
        }
        compare(
            &format!("QM{qmgr}"),
            stores.iter().map(|store| rows(store, end)),
        )?;
    }
    let definitions = nodes.map(|node| definitions(&cluster.nodes.data(node)));
    compare("the definitions", definitions)
}

async fn wait_caught_up(cluster: &Cluster) -> Verdict {
    eventually(async || {
        let mut applied = Vec::new();
        for node in cluster.nodes.numbers() {
            let client = cluster.admin(node).await?;
            applied.push(client.admin().members().await?.applied_index);
        }
        ensure(
            applied.iter().all(|index| *index == applied[0]),
            format!("R2: the nodes stay at the definitions {applied:?}"),
        )
    })
    .await?;
    cluster.settle().await?;
    for qmgr in 1..=HOSTS {
        let active = cluster.active(qmgr).await.node;
        cluster
            .wait_status(qmgr, active, |set| {
                set.replicas.iter().all(|r| r.lag_entries == 0)
            })
            .await?;
    }
    Ok(())
}

fn compare<T: PartialEq + Debug>(
    what: &str,
    mut copies: impl Iterator<Item = Verdict<Vec<T>>>,
) -> Verdict {
    let first = copies.next().ok_or("there is no node")??;
    ensure(!first.is_empty(), format!("node 1 has no rows of {what}"))?;
    for (node, copy) in (2..).zip(copies) {
        let copy = copy?;
        let rows = first.len().max(copy.len());
        if let Some(at) = (0..rows).find(|at| first.get(*at) != copy.get(*at)) {
            let [one, other] = [&first, &copy].map(|rows| format!("{:?}", rows.get(at)));
            return Err(format!(
                "R8: nodes 1 and {node} differ in row {at} of {what}: {one:.600} and {other:.600}"
            )
            .into());
        }
    }
    eprintln!(
        "          all nodes have the same {} rows of {what}",
        first.len()
    );
    Ok(())
}

/// The rows of a replica after the entries below `end`, each message with its body.
fn rows(store: &Path, end: u64) -> Verdict<Vec<(RecoveredRow, Option<Bytes>)>> {
    let mut rows = Vec::new();
    open_stopped(store, end, |reader| {
        reader.dump(&mut |row| {
            let body = match &row {
                RecoveredRow::Message { row, .. } => reader.fetch_body(row.body)?,
                _ => None,
            };
            rows.push((row, body));
            Ok(())
        })
    })?;
    Ok(rows)
}

fn definitions(data: &Path) -> Verdict<Vec<(Bytes, Bytes)>> {
    let state = Kv::open_read_only(&data.join("metadata/state"), "definitions")?;
    let mut rows = Vec::new();
    state.scan(&mut |key, value| {
        if key != PROGRESS {
            rows.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        }
        Ok(())
    })?;
    Ok(rows)
}
