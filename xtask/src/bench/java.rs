//! The Java library against stock Qpid JMS and against Artemis, and the cost of prepared branches. `clients/java/benchmark` measures them.

use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use super::Plan;
use crate::amqp_clients::{install_artemis, install_library};
use crate::run::{Workspace, on_path, stdout};

pub(super) fn measure(
    workspace: &Workspace,
    binary: &Path,
    directory: &Path,
    plan: &Plan,
) -> Result<Value, String> {
    if on_path("mvn").is_none() {
        let reason = "the Java library is not measured: install a JDK and Maven";
        println!("{reason}");
        return Ok(json!({ "skipped": reason }));
    }
    let failed = |error| format!("{error:?}");
    let artemis = install_artemis(workspace).map_err(failed)?;
    let built = install_library(workspace).map_err(failed)?;
    let built = built.join("ferrymq-benchmark");
    let mut java = Command::new("java");
    java.args(["-cp", &format!("{0}/classes:{0}/lib/*", built.display())])
        .arg("io.ferrymq.benchmark.Benchmark")
        .args([binary, &artemis, directory])
        .args([plan.runs, plan.shorter].map(|number| number.max(1).to_string()));
    let table = stdout(java.stderr(Stdio::inherit()))?;
    println!("{table}");
    Ok(table.lines().collect())
}
