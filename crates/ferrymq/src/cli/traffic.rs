//! The arguments of `find`, `top` and `tail`.

use std::time::Duration;

use clap::Args;
use ferrymq_operations::WantedId;
use ferrymq_types::QueueName;

use crate::parse;

#[derive(Debug, Args)]
pub(crate) struct FindArgs {
    /// A message id or its last 12 digits, a JMSMessageID, a correlation id in digits or as text, or the trace id of dead letters
    pub(crate) id: WantedId,
}

#[derive(Debug, Args)]
pub(crate) struct TopArgs {
    /// Only names that begin with this; SYSTEM shows the system queues
    pub(crate) prefix: Option<String>,
    /// Time between updates
    #[arg(long, value_name = "DURATION", default_value = "2s", value_parser = parse::duration)]
    pub(crate) interval: Duration,
    /// Exit after this many updates [default: never]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) count: Option<u64>,
    /// Number of queues to show, the busiest and then the deepest first
    #[arg(long, value_name = "N", default_value_t = 20)]
    pub(crate) limit: usize,
}

#[derive(Debug, Args)]
pub(crate) struct TailArgs {
    /// Queue name
    #[arg(value_parser = parse::queue)]
    pub(crate) queue: QueueName,
    /// Exit after this many entries [default: never]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) count: Option<u64>,
}
