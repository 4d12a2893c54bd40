//! Runs one test of the chaos suite for longer than CI does.

use crate::python::Python;
use crate::run::{Outcome, Workspace};
use crate::{Options, amqp_clients, build};

pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<(), Outcome> {
    let binary = match &options.binary {
        Some(binary) => binary.clone(),
        None => build::development(workspace)?,
    };
    let seconds = options.minutes.unwrap_or(1).saturating_mul(60);
    let python = Python::prepare(workspace)?;
    let mut command = workspace.cargo(&["test", "--test", "nodes"]);
    command
        .args(build::WORKSPACE)
        .args(["--", "--nocapture"])
        .env("FERRYMQ_BIN", binary)
        .env("FERRYMQ_PYTHON", python.interpreter())
        .env("FERRYMQ_CHAOS_SECONDS", seconds.to_string())
        .env("FERRYMQ_SEED", options.seed.unwrap_or(1).to_string());
    if let Some(threads) = options.threads {
        command.env("FERRYMQ_NETWORK_THREADS", threads.to_string());
    }
    if options.replicated {
        command
            .arg("chaos::inv_c1_c4_f1")
            .env(
                "FERRYMQ_AMQP_CLIENTS",
                amqp_clients::install(workspace, &python),
            )
            .env(
                "FERRYMQ_CHAOS_CASES",
                options.cases.as_deref().unwrap_or(""),
            )
            .env(
                "FERRYMQ_CHAOS_MESSAGES",
                options.messages.unwrap_or(0).to_string(),
            )
            .env(
                "FERRYMQ_CHAOS_REPLICAS",
                options.replicas.unwrap_or(3).to_string(),
            );
    } else {
        command.arg("chaos::inv_c1_c4_a2");
    }
    workspace.step(&mut command)
}
