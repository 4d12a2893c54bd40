//! Runs one test of the chaos suite for longer than CI does.

use crate::python::Python;
use crate::run::{Outcome, Workspace};
use crate::{Options, amqp_clients, suites};

/// In the name of the test of replicated queue managers.
const REPLICATED: &str = "replicated";

pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<(), Outcome> {
    let (crash_points, binary) = match &options.binary {
        Some(binary) => (binary.clone(), binary.clone()),
        None => (
            suites::build_crash_points(workspace)?,
            suites::build_binary(workspace)?,
        ),
    };
    let seconds = options.minutes.unwrap_or(1).saturating_mul(60);
    let python = Python::prepare(workspace)?;
    let mut command = workspace.cargo(&["test", "--workspace", "--test", "chaos"]);
    command
        .args(["--", "--nocapture"])
        .env("FERRYMQ_BIN", binary)
        .env("FERRYMQ_CRASH_POINTS_BIN", crash_points)
        .env("FERRYMQ_PYTHON", python.interpreter())
        .env("FERRYMQ_CHAOS_SECONDS", seconds.to_string())
        .env("FERRYMQ_SEED", options.seed.unwrap_or(1).to_string());
    if options.replicated {
        command
            .arg(REPLICATED)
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
        command.args(["--skip", REPLICATED]);
    }
    workspace.step(&mut command)
}
