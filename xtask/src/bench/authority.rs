//! The server CPU that authority records add to a put.

use std::path::Path;

use serde_json::{Value, json};

use super::Plan;
use super::server::{Server, channel, with_certificates};

const MESSAGES: u64 = 400_000;
const RECORDS: usize = 1_000;
const QUEUE: &str = "BENCH.AUTHORITY";
/// Non-persistent puts are the cheapest, so they show the check most clearly.
const LOAD: &[&str] = &["put", "--nonpersistent", "--size", "64"];

/// Runs the same load with `AUTHREC(DISABLED)` and `AUTHREC(ENABLED)` in turn, and prints the median ratio of the pairs.
pub(super) fn measure(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    let server = Server::with_tls(&with_certificates(binary, directory)?)?;
    server.mqsc(&objects())?;
    let cpu_us = |setting: &str| {
        server.mqsc(&format!(
            "CLEAR QLOCAL({QUEUE})\nALTER QMGR AUTHREC({setting})\n"
        ))?;
        server
            .bench(QUEUE, MESSAGES / plan.shorter.max(1), LOAD)
            .map(|sample| sample.server_us)
    };
    // Warms the server up.
    cpu_us("ENABLED")?;
    let mut ratios = Vec::new();
    for _ in 0..plan.runs.max(1) {
        // This order cancels a steady drift of the machine's speed.
        let (before, first, second, after) = (
            cpu_us("DISABLED")?,
            cpu_us("ENABLED")?,
            cpu_us("ENABLED")?,
            cpu_us("DISABLED")?,
        );
        ratios.push((first + second) / (before + after));
    }
    ratios.sort_by(f64::total_cmp);
    let median = ratios[ratios.len() / 2];
    println!(
        "server CPU per put with {RECORDS} authority records, against none: {median:.3} (target <=1.010; runs {ratios:.3?})"
    );
    Ok(json!({ "cpu_ratio": median, "runs": ratios }))
}

fn objects() -> String {
    let grant = |profile: &str| {
        format!(
            "SET AUTHREC PROFILE('{profile}.**') OBJTYPE(QUEUE) PRINCIPAL('load') AUTHADD(PUT,INQ)\n"
        )
    };
    let mut script = format!(
        "{} MCAUSER('load')\nDEFINE QLOCAL({QUEUE}) REPLACE MAXDEPTH(999999999)\n\
         SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('load') AUTHADD(CONNECT,INQ)\n",
        channel().trim_end()
    );
    script.extend((1..RECORDS).map(|number| grant(&format!("OTHER{number}"))));
    script + &grant("BENCH")
}
