//! Replicas that fall behind or lose data while the queue manager runs.

use std::cell::Cell;
use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use ferrymq_client::{Client, wire};
use ferrymq_tests::traffic::{get_from, put_to};
use ferrymq_tests::wait::eventually;
use ferrymq_tests::warnings::REPLICA_REBUILT;

use crate::replication::support::{Group, numbered};

const MIB: u64 = 1 << 20;

fn store(group: &Group, number: usize) -> PathBuf {
    group.nodes.data(number).join("qmgrs/QM1")
}

fn resident_bytes(group: &Group, number: usize) -> u64 {
    let path = format!("/proc/{}/status", group.nodes.process_id(number));
    let status = fs::read_to_string(path).expect("read the process status");
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"));
    let kibibytes = line.expect("RssAnon").trim().trim_end_matches(" kB");
    kibibytes.parse::<u64>().expect("a number") * 1024
}

/// Writes at least `bytes` to the journal, by putting and getting messages on queue `LOAD`.
async fn churn(group: &Group, bytes: u64) {
    let (body, written) = (bytes::Bytes::from(vec![7; 512 << 10]), Cell::new(0));
    let put_and_get = async |client: &Client| {
        while written.get() < bytes {
            client.put(put_to("LOAD", body.clone())).await?;
            written.set(written.get() + body.len() as u64);
            client.get(get_from("LOAD")).await?;
        }
        Ok(())
    };
    group.call(put_and_get).await.expect("put and get");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_paused_follower_costs_bounded_memory_and_catches_up_under_load() {
    let mut group = Group::start().await;
    group.mqsc("DEFINE QLOCAL(LOAD) REPLACE").await;
    let active = group.active().await.0;
    let paused = group.others(active)[0];
    group.pause(paused);
    group.put_all("Q", 0..5).await;

    churn(&group, 32 * MIB).await;
    let before = resident_bytes(&group, active);
    for _ in 0..4 {
        churn(&group, 32 * MIB).await;
    }
    let growth = resident_bytes(&group, active).saturating_sub(before);
    assert!(
        growth < 96 * MIB,
        "a backlog of 128 MiB took {growth} bytes of memory"
    );

    let snapshots = |group: &Group| group.nodes.logged(paused).matches("FMQ9803I").count();
    let installed = snapshots(&group);
    group.resume(paused);
    let caught_up = Cell::new(false);
    let load = async {
        while !caught_up.get() {
            churn(&group, 2 * MIB).await;
        }
    };
    let catch_up = async {
        eventually(async || {
            (snapshots(&group) > installed)
                .then_some(())
                .ok_or("no snapshot".to_owned())
        })
        .await;
        group.in_sync().await;
        caught_up.set(true);
    };
    tokio::join!(Box::pin(load), Box::pin(catch_up));

    group.switch_to(paused).await;
    assert_eq!(group.numbers("Q").await, [0, 1, 2, 3, 4]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_damaged_body_is_read_from_a_peer_and_a_deleted_store_is_rebuilt() {
    const BODY: &[u8] = b"a body that only one replica damages";
    let mut group = Group::start().await;
    let put = wire::PutRequest {
        message: put_to("Q", BODY).message,
        ..numbered("Q", 0)
    };
    group
        .call(async |client| client.put(put.clone()).await)
        .await
        .unwrap();
    let check_body = async |group: &Group| {
        let bodies = group
            .browse("Q")
            .await
            .into_iter()
            .map(|message| message.data);
        assert_eq!(Vec::from_iter(bodies), [BODY]);
    };

    // A standby holds no body in memory, so it reads this one from its journal after it takes over.
    let damaged = group.others(group.active().await.0)[0];
    let segment = store(&group, damaged).join("journal/segment-00000001.journal");
    let offset = eventually(async || {
        let bytes = fs::read(&segment).unwrap();
        let offset = bytes.windows(BODY.len()).rposition(|window| window == BODY);
        offset.ok_or_else(|| "the body is not in the journal".to_owned())
    })
    .await;
    let file = fs::File::options().write(true).open(&segment).unwrap();
    file.write_all_at(b"A", offset as u64).unwrap();
    group.declare_fault(1, REPLICA_REBUILT);
    eventually(async || {
        // The replica hands over again as soon as it finds the damage.
        let switched = group.try_run(damaged, &format!("replica switch QM1 --to n{damaged}"));
        check_body(&group).await;
        group
            .nodes
            .logged(damaged)
            .find("FMQ9825I")
            .ok_or_else(|| format!("{switched:?}"))
    })
    .await;
    group.nodes.wait_logged(damaged, "FMQ9853W").await;
    group.switch_to(damaged).await;
    check_body(&group).await;
    group.in_sync().await;

    // Node 1 founded the group, and must not found an empty one.
    group.kill(1);
    fs::remove_dir_all(store(&group, 1)).unwrap();
    group.restart(1);
    group.switch_to(1).await;
    check_body(&group).await;
}
