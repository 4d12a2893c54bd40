//! Non-persistent messages beyond the memory that they may take, on a real node.

use std::path::Path;
use std::time::Instant;

use ferrymq_client::Session;
use ferrymq_client::wire::PutRequest;
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::small_disk::SmallDisk;
use ferrymq_tests::traffic::{get_from, non_persistent, put_to};
use ferrymq_tests::wait::until;
use ferrymq_tests::warnings::DISK_FULL;
use ferrymq_types::ReasonCode;

use crate::storage_faults;

/// Bytes of a message.
const LENGTH: usize = 8 * 1024;

async fn start(nodes: &mut Nodes) -> Session {
    storage_faults::start(nodes).await;
    nodes.session(1).await
}

fn message(number: u32) -> PutRequest {
    let mut data = number.to_be_bytes().to_vec();
    data.resize(LENGTH, u8::try_from(number % 251).expect("below 251"));
    non_persistent("A", data)
}

async fn put(session: &Session, numbers: std::ops::Range<u32>) -> Result<(), ReasonCode> {
    let mut answers = Vec::new();
    for number in numbers {
        let put = session.send_put(message(number), None).await;
        answers.push(put.expect("sent"));
    }
    for answer in answers {
        answer.wait().await.map_err(|error| error.reason())?;
    }
    Ok(())
}

async fn get(session: &Session, number: u32) {
    let got = session
        .get(get_from("A"), None)
        .await
        .unwrap_or_else(|error| panic!("{number}: {error}"));
    let data = got.expect("a message").data;
    assert_eq!(data[..4], number.to_be_bytes());
    assert_eq!(data.len(), LENGTH);
    assert!(data[4..].iter().all(|b| u32::from(*b) == number % 251));
}

/// Puts until one is refused. Returns how many fitted, and the reason.
async fn fill(session: &Session) -> (u32, ReasonCode) {
    for puts in 0..20_000 {
        if let Err(reason) = put(session, puts..puts + 1).await {
            return (puts, reason);
        }
    }
    panic!("no put is refused");
}

/// Puts a persistent message, and gets it after the `count` messages before it.
async fn drain_to_persistent(session: &Session, count: u32) {
    session.put(put_to("A", "last"), None).await.expect("put");
    for number in 0..count {
        get(session, number).await;
    }
    let last = session.get(get_from("A"), None).await.expect("got");
    assert_eq!(&last.expect("a message").data[..], b"last");
}

fn bytes_in(directory: &Path) -> u64 {
    let entries = std::fs::read_dir(directory).into_iter().flatten();
    let lengths = entries.map(|e| e.and_then(|e| e.metadata()).map_or(0, |m| m.len()));
    lengths.sum()
}

/// Resident bytes of node 1.
fn resident(nodes: &Nodes) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", nodes.process_id(1)));
    let status = status.expect("its status");
    let line = status.lines().find_map(|l| l.strip_prefix("VmRSS:"));
    let kibibytes = line.expect("VmRSS").trim().trim_end_matches(" kB");
    kibibytes.parse::<u64>().expect("a number") * 1024
}

/// The position of the journal of a node that does not run.
fn position(nodes: &Nodes) -> u64 {
    let output = storage_faults::store_check(&nodes.data(1).join("qmgrs/QM1"));
    let said: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    said[0]["position"].as_u64().expect("a position")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn u16_messages_beyond_memory_are_on_disk_in_order_and_gone_after_a_restart() {
    let mut nodes = Nodes::prepare(1, false).await;
    nodes.set_storage(1, "non_persistent_memory = \"4MiB\"\nspill = \"256MiB\"\n");
    let session = start(&mut nodes).await;
    let spill = nodes.data(1).join("qmgrs/QM1/spill");
    put(&session, 0..100).await.expect("put");
    assert_eq!(bytes_in(&spill), 0, "they fit in memory");
    let before = resident(&nodes);
    let begun = Instant::now();
    // In parts, so that memory shows what stays there, and not how far a slow disk has lagged.
    for first in (100..12_000).step_by(595) {
        let end = first + 595;
        put(&session, first..end).await.expect("put");
        let all = u64::from(end - 600) * LENGTH as u64;
        until("bodies are spilled", async || bytes_in(&spill) > all).await;
    }
    let took = begun.elapsed();
    let grown = resident(&nodes).saturating_sub(before);
    let written = bytes_in(&spill);
    eprintln!(
        "11,900 puts of 8 KiB in {took:?}: {written} bytes on the disk, {grown} more in memory"
    );
    assert!(grown < 64 * 1024 * 1024, "{grown} bytes more in memory");
    for number in 0..6_000 {
        get(&session, number).await;
    }
    // Under syncpoint too, given back and got again.
    let unit = session.begin(None).await.expect("begun");
    for _ in 0..100 {
        let got = session.get(get_from("A"), Some(unit)).await.expect("got");
        got.expect("a message");
    }
    session.back(unit).await.expect("backed out");
    for number in 6_000..12_000 {
        get(&session, number).await;
    }
    let left = session.get(get_from("A"), None).await.expect("got");
    assert!(left.is_none());
    // What is forgotten leaves the disk a moment later.
    until("the spill files are gone", async || bytes_in(&spill) == 0).await;
    put(&session, 0..2_000).await.expect("put");
    until("bodies are spilled", async || bytes_in(&spill) > 0).await;
    drop(session);
    nodes.kill(1);
    let journaled = position(&nodes);
    assert!(
        journaled < 50,
        "{journaled} write sets for no persistent message"
    );
    let session = start(&mut nodes).await;
    assert_eq!(bytes_in(&spill), 0, "a new run begins without them");
    let left = session.get(get_from("A"), None).await.expect("got");
    assert!(left.is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn at_the_limit_of_the_disk_puts_are_refused_with_2071_and_others_go_on() {
    let mut nodes = Nodes::prepare(1, false).await;
    nodes.expect_logged(&["FMQ9015E"]);
    nodes.set_storage(1, "non_persistent_memory = \"4MiB\"\nspill = \"32MiB\"\n");
    let session = start(&mut nodes).await;
    let (puts, refusal) = fill(&session).await;
    assert_eq!(refusal, ReasonCode::STORAGE_NOT_AVAILABLE);
    assert!(puts > 4_000, "{puts} fitted");
    nodes.wait_logged(1, "FMQ9015E").await;
    // Persistent messages are not concerned.
    drain_to_persistent(&session, puts).await;
    put(&session, 0..1_000).await.expect("there is room again");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inv_s5_on_a_full_disk_puts_are_refused_with_2192_until_there_is_room() {
    let mut nodes = Nodes::prepare(1, false).await;
    nodes.expect_logged(DISK_FULL);
    nodes.set_storage(1, "non_persistent_memory = \"4MiB\"\nspill = \"1GiB\"\n");
    drop(start(&mut nodes).await);
    nodes.terminate(1);
    let spill = nodes.data(1).join("qmgrs/QM1/spill");
    let Some(disk) = SmallDisk::mount(spill.clone(), 24) else {
        return;
    };
    let session = start(&mut nodes).await;
    let (puts, refusal) = fill(&session).await;
    assert_eq!(refusal, ReasonCode::STORAGE_MEDIUM_FULL);
    assert!(puts > 2_000, "{puts} fitted");
    // Persistent messages are on another disk, and what was taken is there.
    drain_to_persistent(&session, puts).await;
    until("puts succeed again", async || {
        let check = |reason: &ReasonCode| assert_eq!(*reason, ReasonCode::STORAGE_MEDIUM_FULL);
        put(&session, 0..1_000).await.inspect_err(check).is_ok()
    })
    .await;
    drop(session);
    nodes.kill(1);
    drop(disk);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_a_publication_is_spilled_saved_and_restored_once() {
    const SUBSCRIBERS: usize = 12;
    const BODY: usize = 300_000;
    const ONCE: u64 = 6 * BODY as u64;
    let mut nodes = Nodes::prepare(1, false).await;
    nodes.set_storage(1, "non_persistent_memory = '1MiB'\nspill = '256MiB'\n");
    let session = start(&mut nodes).await;
    nodes.define(1, "ALTER QLOCAL(A) NPMCLASS(HIGH)").await;
    for n in 0..SUBSCRIBERS {
        nodes
            .define(1, &format!("DEFINE SUB(S{n}) TOPICSTR('t') DEST(A)"))
            .await;
    }
    for byte in 0..5 {
        let mut put = non_persistent("", vec![byte; BODY]);
        put.topic_string = "t".into();
        session.put(put, None).await.expect("published");
    }
    let store = nodes.data(1).join("qmgrs/QM1");
    let spilled = || bytes_in(&store.join("spill"));
    until("two bodies are spilled", async || {
        spilled() > 2 * BODY as u64
    })
    .await;
    drop(session);
    // The last start has no spill files, and keeps the copies in memory.
    for spill in ["spill = '256MiB'", "spill = '0'"] {
        tokio::task::block_in_place(|| nodes.terminate(1));
        let saved = store.join("non-persistent.saved").metadata().unwrap().len();
        assert!(spilled() < ONCE && saved < ONCE, "{} {saved}", spilled());
        nodes.reconfigure(1, "spill = '256MiB'", spill);
        nodes.bring_up(1).await;
    }
    let session = nodes.session(1).await;
    for byte in (0..5).flat_map(|byte| [byte; SUBSCRIBERS]) {
        let got = session.get(get_from("A"), None).await.unwrap().unwrap();
        assert!(got.data == vec![byte; BODY], "publication {byte}");
    }
}
