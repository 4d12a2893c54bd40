//! The environment of a node, and with it the choice between the one-thread and the multi-thread runtime.
//!
//! The test's name chooses for node 1, and the other nodes alternate, so a test repeats its choice on any machine.
//! `FERRYMQ_NETWORK_THREADS` in the test's own environment chooses for all nodes.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::process::Command;

use super::Nodes;

const THREADS: &str = "FERRYMQ_NETWORK_THREADS";

/// `clients/python/tests/launcher.py` has the same rule.
fn threads_of(test: &str, node: usize) -> usize {
    [1, 4][(test.bytes().map(usize::from).sum::<usize>() + node) % 2]
}

/// The variable that sets the network threads of node `number` in the current test.
#[must_use]
pub fn network_threads(number: usize) -> (&'static str, OsString) {
    let thread = std::thread::current();
    let chosen = threads_of(thread.name().unwrap_or_default(), number);
    let given = std::env::var_os(THREADS);
    (THREADS, given.unwrap_or_else(|| chosen.to_string().into()))
}

/// The variables of every start of one node.
#[derive(Debug)]
pub(crate) struct Environment(BTreeMap<&'static str, OsString>);

impl Environment {
    pub(crate) fn of_node(number: usize) -> Self {
        Self([network_threads(number)].into())
    }

    /// Adds the variables that the command does not set itself.
    pub(crate) fn apply(&self, command: &mut Command) {
        for (&name, value) in &self.0 {
            let is_set = command.get_envs().any(|(own, value)| {
                value.is_some() && (own == name || name == THREADS && own == "TOKIO_WORKER_THREADS")
            });
            if !is_set {
                command.env(name, value);
            }
        }
    }
}

impl Nodes {
    /// Sets a variable for all later starts of node `number`.
    pub fn set_variable(&mut self, number: usize, name: &'static str, value: impl Into<OsString>) {
        let variables = &mut self.nodes[number - 1].environment.0;
        variables.insert(name, value.into());
    }

    /// Sets the network threads of node `number`, for a test of one runtime. 1 selects the one-thread runtime.
    pub fn set_network_threads(&mut self, number: usize, count: usize) {
        self.set_variable(number, THREADS, count.to_string());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_tests_and_of_their_nodes_get_each_runtime() {
        let on_one_thread = (0..100).filter(|n| threads_of(&format!("test_{n}"), 1) == 1);
        assert_eq!(on_one_thread.count(), 50);
        assert_eq!([1, 2, 3].map(|node| threads_of("a", node)), [1, 4, 1]);
    }
}
