//! The leader compares the stored rows of all replicas in the background, one range at a time.
//!
//! Nothing pauses for it. The leader reads a range before and after the others do, and judges only the rows that were the same both
//! times. A row that differs twice in the same way is a real difference, and the value that a majority has is the right one.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{debug, error, info};

use ferrymq_proto::replica_v1 as pb;
use ferrymq_store::{RowDigests, RowKey, StoreError, Table};
use ferrymq_types::Position;

use super::beat::next_beat;
use super::network::Peer;
use super::replica::Replica;
use super::snapshot::blocking;
use super::status::Role;

/// The pause after each range, and between checks whether a change in the group has made a pass due.
const STEP_PAUSE: Duration = Duration::from_secs(1);
const PASS_PAUSE: Duration = Duration::from_secs(24 * 60 * 60);

/// How long a follower waits for the write sets that the leader's range includes.
const CATCH_UP_WAIT: Duration = Duration::from_secs(2);

/// For each row that differs, the digest that each replica has of it.
type Differences = BTreeMap<RowKey, BTreeMap<u64, Option<u64>>>;

/// Node ids by replica id.
type Followers = BTreeMap<u64, u64>;

/// Compares after each takeover, after a replica has come into sync, and once a day.
pub(super) async fn run(replica: &Replica) -> ! {
    // By replica id, the interruptions that it had before the last pass.
    let (mut compared, mut due) = (BTreeMap::<u64, u64>::new(), Instant::now());
    loop {
        sleep_until(next_beat(STEP_PAUSE)).await;
        let (now, contacts) = (followers(replica), &replica.local().contacts);
        let counts = now.keys().map(|id| (*id, contacts.interruptions(*id)));
        let mut counts: BTreeMap<u64, u64> = counts.collect();
        compared.retain(|id, _| now.contains_key(id));
        if !now.is_empty() && (counts != compared || Instant::now() >= due) {
            match pass(replica, now).await {
                Ok(followers) => {
                    counts.retain(|id, _| followers.contains_key(id));
                    (compared, due) = (counts, Instant::now() + PASS_PAUSE);
                }
                Err(problem) => debug!(problem, "the comparison of the replicas will start again"),
            }
        }
    }
}

/// The other voters and remote copies that are in sync or wait for a verdict; none unless this replica leads.
fn followers(replica: &Replica) -> Followers {
    let status = replica.status();
    let members = status.members.iter().filter(|member| {
        status.is_from_leader()
            && member.node != status.node
            && (member.role == Role::Replica || replica.is_remote(member.node))
            && (member.in_sync
                || (member.connected && replica.local().contacts.is_disputed(member.replica)))
    });
    members
        .map(|member| (member.replica, member.node))
        .collect()
}

/// Returns the followers that took part from the first row to the last.
async fn pass(replica: &Replica, mut throughout: Followers) -> Result<Followers, String> {
    let (qmgr, mut rows) = (&replica.local().config.qmgr, 0);
    let mut peers = BTreeMap::new();
    for table in Table::ALL {
        let (mut from, mut suspected, mut is_undecided) =
            (RowKey::EMPTY, Differences::new(), false);
        loop {
            let followers = followers(replica);
            peers.retain(|id, _| followers.contains_key(id));
            for (id, node) in &followers {
                peers
                    .entry(*id)
                    .or_insert_with(|| Peer::new(replica.local(), *id, *node));
            }
            let Some(range) = compare(replica, &peers, table, from).await? else {
                sleep(STEP_PAUSE).await;
                continue;
            };
            throughout.retain(|id, _| range.followers.contains(id));
            let confirmed = range
                .differences
                .iter()
                .find(|(key, digests)| suspected.get(key) == Some(digests));
            if let Some((key, digests)) = confirmed {
                if !judge(replica, table, key, digests)
                    && !std::mem::replace(&mut is_undecided, true)
                {
                    error!(id = "FMQ9836E", qmgr, %table, ?key, "the replicas store different contents, and too few are in sync to tell which is right; start the others");
                }
            } else if range.differences.is_empty() || !suspected.is_empty() {
                replica.local().contacts.set_disputed(&BTreeSet::new());
                (rows, suspected, is_undecided) = (rows + range.rows, Differences::new(), false);
                match range.next {
                    Some(next) => from = next,
                    None => break,
                }
                sleep(STEP_PAUSE).await;
                continue;
            }
            suspected = range.differences;
            sleep(STEP_PAUSE).await;
        }
    }
    let nodes: Vec<String> = throughout
        .values()
        .map(|node| replica.local().links.name_of(*node))
        .collect();
    if !nodes.is_empty() {
        info!(
            id = "FMQ9835I",
            qmgr,
            nodes = nodes.join(", "),
            rows,
            "these replicas store the same contents as the active one"
        );
    }
    Ok(throughout)
}

struct Range {
    followers: BTreeSet<u64>,
    rows: usize,
    differences: Differences,
    next: Option<RowKey>,
}

/// `None` if no follower has answered for a position that can be compared.
async fn compare(
    replica: &Replica,
    peers: &BTreeMap<u64, Peer>,
    table: Table,
    from: RowKey,
) -> Result<Option<Range>, String> {
    if peers.is_empty() {
        return Err("no follower is in sync".to_owned());
    }
    let before = digests(replica, table, from).await?;
    let request = pb::DigestRowsRequest {
        table: table.name().to_owned(),
        from: from.as_bytes().to_vec().into(),
        position: before.position.get(),
    };
    let asked = peers.iter().map(async |(id, peer)| {
        Some((
            *id,
            from_proto(peer.digest_rows(request.clone()).await.ok()?)?,
        ))
    });
    let mut others: BTreeMap<u64, RowDigests> =
        join_all(asked).await.into_iter().flatten().collect();
    let after = if replica.local().store.state().position == before.position {
        before.clone()
    } else {
        digests(replica, table, from).await?
    };
    others.retain(|_, other| (before.position..=after.position).contains(&other.position));
    let next = others
        .values()
        .chain([&before, &after])
        .filter_map(|range| range.next)
        .min();
    Ok((!others.is_empty()).then(|| Range {
        followers: others.keys().copied().collect(),
        rows: before
            .rows
            .keys()
            .filter(|key| next.is_none_or(|next| **key < next))
            .count(),
        differences: differences((replica.id(), &before, &after), &others),
        next,
    }))
}

fn differences(
    (id, before, after): (u64, &RowDigests, &RowDigests),
    others: &BTreeMap<u64, RowDigests>,
) -> Differences {
    let all = || others.values().chain([before, after]);
    let keys: BTreeSet<&RowKey> = all().flat_map(|range| range.rows.keys()).collect();
    let differing = keys.into_iter().filter(|key| {
        let own = before.rows.get(key);
        all().all(|range| range.covers(key))
            && own == after.rows.get(key)
            && others.values().any(|other| other.rows.get(key) != own)
    });
    let by_replica = |key: &RowKey| {
        let ranges = others.iter().chain([(&id, before)]);
        ranges
            .map(|(id, range)| (*id, range.rows.get(key).copied()))
            .collect()
    };
    differing.map(|key| (*key, by_replica(key))).collect()
}

/// Stops the replicas whose row is not that of a majority of the voters. Returns whether there is a majority.
fn judge(
    replica: &Replica,
    table: Table,
    key: &RowKey,
    digests: &BTreeMap<u64, Option<u64>>,
) -> bool {
    let (contacts, voters) = (
        &replica.local().contacts,
        BTreeSet::from_iter(replica.metrics().membership_config.voter_ids()),
    );
    let is_right = |digest: &Option<u64>| {
        let equal = digests
            .iter()
            .filter(|(id, other)| *other == digest && voters.contains(id));
        equal.count() > voters.len() / 2
    };
    let others = |digest: Option<&Option<u64>>| -> BTreeSet<u64> {
        digests
            .iter()
            .filter(|(_, other)| Some(*other) != digest)
            .map(|(id, _)| *id)
            .collect()
    };
    let Some(right) = digests.values().find(|digest| is_right(digest)) else {
        contacts.set_disputed(&others(digests.get(&replica.id())));
        return false;
    };
    let cause = format!("its row {key:?} of the table {table} is not that of the other replicas");
    for id in others(Some(right)) {
        if id == replica.id() {
            replica.diverge(cause.clone());
        } else {
            contacts.set_diverged(id, cause.clone());
        }
    }
    true
}

async fn digests(replica: &Replica, table: Table, from: RowKey) -> Result<RowDigests, String> {
    let store = replica.local().store.clone();
    blocking(move || {
        let digests = store.reader().digests(table, &from);
        if let Err(error @ StoreError::Corrupt { .. }) = &digests {
            store.report_damage(error.to_string());
        }
        digests.map_err(io::Error::other)
    })
    .await
}

/// A follower's side.
pub(super) async fn answer(
    replica: &Replica,
    request: pb::DigestRowsRequest,
) -> Result<pb::DigestRowsResponse, String> {
    let table = Table::ALL
        .into_iter()
        .find(|table| table.name() == request.table);
    let (table, from) = table
        .zip(RowKey::new(&request.from))
        .ok_or("unknown table or key")?;
    let wait = replica.raft().wait(None);
    let has_caught_up = |_: &_| replica.local().store.state().position.get() >= request.position;
    drop(timeout(CATCH_UP_WAIT, wait.metrics(has_caught_up, "comparison")).await);
    let range = digests(replica, table, from).await?;
    let bytes = |key: &RowKey| key.as_bytes().to_vec().into();
    Ok(pb::DigestRowsResponse {
        position: range.position.get(),
        keys: range.rows.keys().map(bytes).collect(),
        digests: range.rows.values().copied().collect(),
        next: range.next.as_ref().map(bytes),
    })
}

fn from_proto(response: pb::DigestRowsResponse) -> Option<RowDigests> {
    let mut range = RowDigests {
        position: Position::new(response.position),
        ..RowDigests::default()
    };
    for (key, digest) in response.keys.iter().zip(response.digests) {
        range.rows.insert(RowKey::new(key)?, digest);
    }
    if let Some(next) = response.next {
        range.next = Some(RowKey::new(&next)?);
    }
    Some(range)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(rows: &[(u64, u64)], next: Option<u64>) -> RowDigests {
        let rows = rows
            .iter()
            .map(|(key, digest)| (RowKey::account(*key), *digest));
        RowDigests {
            rows: rows.collect(),
            next: next.map(RowKey::account),
            ..RowDigests::default()
        }
    }

    #[test]
    fn only_rows_that_all_have_read_and_that_did_not_change_are_judged() {
        let before = range(&[(1, 1), (2, 2), (3, 3), (4, 4), (9, 9)], None);
        let after = range(&[(2, 2), (3, 3), (4, 4), (6, 6), (9, 9)], None);
        let other = range(&[(2, 2), (3, 30), (5, 5), (6, 6)], Some(8));
        let found = differences((1, &before, &after), &[(2, other)].into());
        let expected = [
            (3, Some(3), Some(30)),
            (4, Some(4), None),
            (5, None, Some(5)),
        ];
        let expected =
            expected.map(|(key, own, other)| (RowKey::account(key), [(1, own), (2, other)].into()));
        assert_eq!(found, Differences::from(expected));
    }
}
