//! Chooses the number of threads that serve the network.

use std::num::NonZeroUsize;
use std::path::Path;

use ferrymq_runtime::config::NodeConfig;

use crate::failure::Failure;

/// The runtime of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NetworkThreads {
    /// One thread, whose work a busy queue manager may take over.
    One,
    Pool(usize),
}

impl NetworkThreads {
    /// For a node with this configuration file.
    pub(crate) fn of_node(config: Option<&Path>) -> Result<Self, Failure> {
        // The node reads the file again, which a pipe does not allow, and reports its errors.
        let config = config.filter(|path| path.is_file());
        let config = config.and_then(|path| NodeConfig::load(path).ok());
        let most = ferrymq_runtime::memory::network_threads_max(config.as_ref());
        let allowed = match (variable("FERRYMQ_NETWORK_THREADS")?, variable(TOKIO)?) {
            (Some(count), _) => count,
            (None, Some(count)) => return Ok(Self::Pool(count.min(most))),
            (None, None) => by_processors(),
        };
        Ok(match allowed.min(most) {
            1 => Self::One,
            count => Self::Pool(count),
        })
    }
}

const TOKIO: &str = "TOKIO_WORKER_THREADS";

/// For a command that runs no node.
pub(crate) fn of_client() -> Result<usize, Failure> {
    Ok(variable(TOKIO)?.unwrap_or_else(by_processors))
}

/// A processor is left for the thread that owns the queue manager. Measured on two processors: with a second network thread a round
/// trip takes a sixth longer, since each hand-over wakes one more.
fn by_processors() -> usize {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    processors.saturating_sub(1).max(1)
}

fn variable(name: &str) -> Result<Option<usize>, Failure> {
    let Some(value) = std::env::var_os(name) else {
        return Ok(None);
    };
    let value = value.to_string_lossy();
    match value.parse::<NonZeroUsize>() {
        Ok(count) => Ok(Some(count.get())),
        Err(_) => Err(Failure::Usage(format!(
            "{name} is {value:?}; set it to a number of threads from 1, or unset it"
        ))),
    }
}
