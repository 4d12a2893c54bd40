//! The arguments of `ferrymq queue`.

use clap::{Args, Subcommand};
use ferrymq_types::QueueName;

use crate::parse;

#[derive(Debug, Subcommand)]
pub(crate) enum QueueCommand {
    /// List the queues of a queue manager with their depths
    List {
        /// Only names that begin with this; SYSTEM lists the system queues
        prefix: Option<String>,
    },
    /// Show a queue's depth, age and consumers, and the settings that differ from the defaults
    Show {
        /// Queue name, case-sensitive
        #[arg(value_parser = parse::name::<QueueName>)]
        name: QueueName,
        /// Show all attributes, as JSON always does
        #[arg(long)]
        all: bool,
    },
    /// Create a local queue whose messages are persistent by default
    Create(CreateQueueArgs),
    /// Delete a queue of any type that is empty and not open
    Delete {
        /// Queue name, case-sensitive
        #[arg(value_parser = parse::name::<QueueName>)]
        name: QueueName,
    },
}

#[derive(Debug, Args)]
pub(crate) struct CreateQueueArgs {
    /// Queue name, case-sensitive
    #[arg(value_parser = parse::name::<QueueName>)]
    pub(crate) name: QueueName,
    /// MAXDEPTH [default: that of SYSTEM.DEFAULT.LOCAL.QUEUE]
    #[arg(long, value_name = "MESSAGES")]
    pub(crate) max_depth: Option<u32>,
    /// Make messages non-persistent by default
    #[arg(long)]
    pub(crate) non_persistent: bool,
}
