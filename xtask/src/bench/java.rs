//! The Java library against stock Qpid JMS and against Artemis, and the cost of prepared branches. `clients/java/benchmark` measures them.

use std::process::Command;

use ferrymq_launcher::Result;
use serde_json::{Value, json};

use super::Bench;
use crate::amqp_clients::{install_artemis, install_library};
use crate::run::{capture, on_path};

pub(super) fn measure(bench: &Bench<'_>) -> Result<Value> {
    if on_path("mvn").is_none() {
        let reason = "the Java library is not measured: install a JDK and Maven";
        println!("{reason}");
        return Ok(json!({ "skipped": reason }));
    }
    let artemis = install_artemis(bench.workspace)?;
    let built = install_library(bench.workspace)?.join("ferrymq-benchmark");
    let mut java = Command::new("java");
    java.args(["-cp", &format!("{0}/classes:{0}/lib/*", built.display())])
        .arg("io.ferrymq.benchmark.Benchmark")
        .args([bench.binary, &artemis, bench.directory])
        .args([bench.plan.runs, bench.plan.shorter].map(|number| number.to_string()));
    let (table, true) = capture(&mut java)? else {
        return Err("the Java benchmark failed".to_owned());
    };
    println!("{table}");
    Ok(table.lines().collect())
}
