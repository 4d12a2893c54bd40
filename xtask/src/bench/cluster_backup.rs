//! A backup of a uniform cluster, while a producer on `QM1` feeds a consumer on `QM2`.

use std::time::Duration;

use ferrymq_launcher::{Cluster, Result, quote};
use serde_json::{Value, json};

use super::Bench;
use super::load::{consumers, finish, load, together};

/// Ten seconds of load.
const MESSAGES: u64 = 50_000;
const LOAD: &str = "put --rate 5000";

/// The load runs for this long before the backup.
const LEAD: Duration = Duration::from_secs(3);

pub(super) fn measure(bench: &Bench<'_>, cluster: &Cluster) -> Result<Value> {
    let target = bench.directory.join("backup").display().to_string();
    let create = format!("backup create --cluster {}", quote([&target]));
    let mut paused = 0.0_f64;
    let [quiet, loaded] = bench.medians(|| {
        let quiet = slowest_put_ms(cluster, || Ok(()))?;
        let loaded = slowest_put_ms(cluster, || {
            std::thread::sleep(LEAD);
            let made = cluster.nodes[0].client().json(&create)?;
            paused = paused.max(made["paused_ms"].as_f64().ok_or("no paused_ms")?);
            Ok(())
        })?;
        std::fs::remove_dir_all(&target).map_err(|error| format!("{target}: {error}"))?;
        Ok([quiet, loaded])
    })?;
    println!(
        "a cluster backup under load pauses moves for at most {paused:.0} ms (wanted <1000); slowest put {loaded:.1} ms, without a backup {quiet:.1} ms"
    );
    Ok(json!({ "paused_ms": paused, "slowest_put_ms": loaded, "slowest_put_without_ms": quiet }))
}

fn slowest_put_ms(cluster: &Cluster, meanwhile: impl FnOnce() -> Result<()>) -> Result<f64> {
    let consumer = consumers(&cluster.nodes[1], "BACKLOG", 1, MESSAGES)?;
    let put = || load(&cluster.nodes[0], "BACKLOG", MESSAGES, LOAD);
    let (puts, ()) = together(put, meanwhile)?;
    finish(consumer).map(|()| puts.slowest / 1e3)
}
