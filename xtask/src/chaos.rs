//! Runs one test of the chaos suite for longer than CI does.

use ferrymq_launcher::Result;

use crate::python::Python;
use crate::run::Workspace;
use crate::{Options, amqp_clients, build};

pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<()> {
    let binary = build::given_or_development(workspace, options.binary.as_deref())?;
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
    if !options.replicated {
        return workspace.step(command.arg("chaos::inv_c1_c4_a2"));
    }
    let clients = amqp_clients::install(workspace, &python);
    let cases = options.cases.as_deref().unwrap_or("");
    let (messages, replicas) = (options.messages.unwrap_or(0), options.replicas.unwrap_or(3));
    command
        .env("FERRYMQ_AMQP_CLIENTS", clients)
        .env("FERRYMQ_CHAOS_CASES", cases)
        .env("FERRYMQ_CHAOS_MESSAGES", messages.to_string())
        .env("FERRYMQ_CHAOS_REPLICAS", replicas.to_string());
    workspace.step(command.arg("chaos::inv_c1_c4_f1"))
}
