//! Runs the Python counterparts of the `routed` applications.

use std::path::Path;
use std::sync::Arc;

use tokio::process::Command;

use super::history::Flow;
use super::program::Program;
use super::routed::{FROM_ASYNCIO, FROM_PYTHON, set_environment};
use super::workload::World;
use crate::cluster::Nodes;
use crate::skip::skipped_as;

const PROGRAM: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../clients/python/tests/chaos_client.py"
);

/// An interface of the Python client, and the messages that its producer puts.
#[derive(Clone, Copy)]
pub(super) struct Interface {
    name: &'static str,
    pub(super) flow: Flow,
    pub(super) put_queue: &'static str,
}

impl Interface {
    pub(super) const ALL: [Self; 2] = [
        Self {
            name: "threads",
            flow: Flow::PYTHON,
            put_queue: FROM_PYTHON,
        },
        Self {
            name: "asyncio",
            flow: Flow::ASYNCIO,
            put_queue: FROM_ASYNCIO,
        },
    ];
}

/// `None` if the run has to do without it.
pub(super) fn start(
    world: &Arc<World>,
    nodes: &Nodes,
    ccdt: &Path,
    seed: u64,
    interface: Interface,
    get_queue: &str,
) -> Option<Program> {
    let Some(python) = std::env::var_os("FERRYMQ_PYTHON") else {
        skipped_as(
            "chaos: Python client",
            "FERRYMQ_PYTHON is not set; `cargo xtask test` sets it",
        );
        return None;
    };
    let mut command = Command::new(python);
    command.args([
        PROGRAM,
        interface.name,
        &interface.flow.to_string(),
        interface.put_queue,
        get_queue,
        &seed.to_string(),
    ]);
    set_environment(&mut command, nodes, ccdt);
    let name = format!("Python client ({})", interface.name);
    Some(Program::start(world, name, &mut command))
}
