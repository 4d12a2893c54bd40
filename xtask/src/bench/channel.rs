//! Channels between two queue managers: `ferrymq bench channel` measures them and knows what is wanted.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::Plan;
use super::server::json;

/// Messages of each load.
const MESSAGES: u64 = 50_000;

/// Measures and prints.
pub(super) fn measure(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    let messages = (MESSAGES / plan.shorter.max(1)).max(1000).to_string();
    let mut command = Command::new(binary);
    command
        .args(["-o", "json", "--quiet", "bench", "channel"])
        .args(["--runs", &plan.runs.clamp(1, 99).to_string()])
        .args(["--messages", &messages, "--dir"])
        .arg(directory);
    let report = json(&mut command)?;
    println!("channels over mutual TLS");
    for row in report["rows"].as_array().into_iter().flatten() {
        let wanted = match (
            row["wanted"]["at_least"].as_f64(),
            row["wanted"]["at_most"].as_f64(),
        ) {
            (Some(least), _) => format!(">={least:.2}"),
            (None, most) => format!("<={:.2}", most.unwrap_or_default()),
        };
        let (what, reached) = (row["what"].as_str(), row["reached"].as_f64());
        println!(
            "{:<56} {:>9.2} {wanted:>7}",
            what.unwrap_or_default(),
            reached.unwrap_or_default()
        );
    }
    Ok(report)
}
