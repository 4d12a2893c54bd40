//! The server's CPU time for a put and get, with and without a key.

use ferrymq_launcher::{Layout, Result};
use serde_json::{Value, json};

use super::Bench;
use super::load::{deep_queues, load, wait_until_idle};

pub(super) fn measure(bench: &Bench<'_>) -> Result<Value> {
    let start = |folder, options| {
        let cluster = bench
            .cluster(folder, Layout::Init(format!("--port 0 {options}")))?
            .start()?;
        cluster.nodes[0]
            .mqsc(&deep_queues(["LOAD"]))
            .map(|()| cluster)
    };
    let clusters = [start("plain", "")?, start("encrypted", "--encrypt")?];
    let [plain, encrypted, ratio] = bench.medians(|| {
        let [plain, encrypted] = clusters.each_ref().map(|cluster| {
            let sample = load(&cluster.nodes[0], "LOAD", bench.messages(200_000), "putget");
            wait_until_idle(&cluster.nodes[0]);
            sample.map(|it| it.server_us)
        });
        let (plain, encrypted) = (plain?, encrypted?);
        Ok([plain, encrypted, encrypted / plain])
    })?;
    println!(
        "server CPU for a put and get of 1 KiB: {plain:.1} µs, and {encrypted:.1} µs with a key; ratio {ratio:.2} (target 1.15)"
    );
    Ok(json!({ "plain_us": plain, "encrypted_us": encrypted, "ratio": ratio }))
}
