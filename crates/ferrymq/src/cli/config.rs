//! The arguments of `ferrymq config`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Print a queue manager's definitions as MQSC, for `config apply` or as a backup
    Export {
        /// Leave out what belongs to this installation: REPLICAS, UNICLUS and the CONNAME of cluster receivers
        #[arg(long)]
        portable: bool,
    },
    /// Show the results of the node's startup scripts; exits with status 10 if any command failed
    Autoconfig,
    /// Report definitions that have no effect or refer to missing objects
    Check {
        /// MQSC script to check against a new queue manager [default: the queue manager's current definitions]
        #[arg(value_name = "FILE")]
        file: Option<PathBuf>,
    },
    /// Show the changes that `config apply` would make; exits with status 9 if there are any
    Diff(PlanArgs),
    /// Create or update objects to match an MQSC script, all or none
    Apply {
        #[command(flatten)]
        plan: PlanArgs,
        /// Do not overwrite objects changed after this definitions version, which `config diff` prints [default: the current version]
        #[arg(long, value_name = "VERSION")]
        based_on: Option<u64>,
        /// Show and check the changes without applying them
        #[arg(long)]
        dry_run: bool,
        /// Has no effect, because a plan always takes effect whole
        #[arg(long)]
        allow_partial: bool,
    },
    /// Import another product's script or configuration, and report the result of each line
    Import {
        /// Source product
        #[arg(long, value_enum, value_name = "PRODUCT")]
        from: Origin,
        /// MQSC script or XML configuration
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// Check the file offline against a new queue manager
        #[arg(long)]
        dry_run: bool,
        /// Import an MQSC script although existing authority records, or AUTHREC(DISABLED), open its objects to others
        #[arg(long, conflicts_with = "dry_run")]
        keep_grants: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct PlanArgs {
    /// MQSC script, such as the output of `config export`
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Make the queue manager equal to one built from the script alone. Queues and subscriptions with messages stay
    #[arg(long)]
    pub(crate) prune: bool,
    /// Refuse a script with warnings, such as a setting that has no effect
    #[arg(long)]
    pub(crate) strict: bool,
}

/// Where a script comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Origin {
    /// IBM MQ: a runmqsc script or dmpmqcfg output.
    Ibm,
    /// ActiveMQ Classic: redelivery and dead-letter settings of activemq.xml.
    Activemq,
    /// ActiveMQ Artemis: redelivery and dead-letter settings of broker.xml.
    Artemis,
}
