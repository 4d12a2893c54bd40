//! Arguments of `ferrymq ccdt` and `ferrymq context`.

use std::path::PathBuf;

use clap::{Subcommand, ValueEnum};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ReconnectChoice {
    /// To any queue manager that -m selects
    Yes,
    /// Only to the same queue manager
    Qmgr,
    /// Fail with 2009
    No,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CcdtCommand {
    /// Write the cluster's table, built from its CLNTCONN definitions
    Export {
        /// Replace this file atomically [default: stdout]
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
        /// Print a Qpid JMS failover URL for the queue manager's entries instead of the table
        #[arg(long, conflicts_with = "out")]
        jms: bool,
        /// The AMQP port of every host [default: 5671 for an entry with port 1414, 5672 for 1415 and so on, as `init` assigns them]
        #[arg(long, value_name = "PORT", requires = "jms", value_parser = clap::value_parser!(u16).range(1..))]
        amqp_port: Option<u16>,
    },
    /// Write a binary or JSON table as JSON
    Convert {
        /// The table [default: --ccdt, MQCCDTURL, MQCHLLIB + MQCHLTAB, the context]
        #[arg(value_name = "FILE|URL")]
        table: Option<String>,
        /// Replace this file atomically [default: stdout]
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
        /// Replace the CipherSpecs that only IBM MQ supports, and list each change
        #[arg(long)]
        replace_ciphers: bool,
    },
    /// Check a table; exits with status 2 if it is invalid or an entry cannot be used
    Validate {
        /// The table [default: --ccdt, MQCCDTURL, MQCHLLIB + MQCHLTAB, the context]
        #[arg(value_name = "FILE|URL")]
        table: Option<String>,
    },
    /// List the entries of a table; with -m, those that match
    Show {
        /// The table [default: --ccdt, MQCCDTURL, MQCHLLIB + MQCHLTAB, the context]
        #[arg(value_name = "FILE|URL")]
        table: Option<String>,
    },
    /// List the addresses for -m in the order a client would try them, and connect to each; exits with status 3 if only some work
    Test {
        /// The table [default: --ccdt, MQCCDTURL, MQCHLLIB + MQCHLTAB, the context]
        #[arg(value_name = "FILE|URL")]
        table: Option<String>,
        /// Do not connect
        #[arg(long)]
        dry_run: bool,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ContextCommand {
    /// Save connection options (--url or --ccdt, -m, --channel, --ca, ...) under a name
    Add {
        /// Name of the context
        name: String,
        /// Purpose; with `prod` the MQSC shell asks before destructive commands
        #[arg(long)]
        label: Option<String>,
        /// Also save the settings in FERRYMQ_* and MQCCDTURL, as sourced from app.env or admin.env
        #[arg(long)]
        from_env: bool,
    },
    /// Change the given connection options of a context
    Edit {
        /// Name of the context
        name: String,
        /// Purpose; with `prod` the MQSC shell asks before destructive commands
        #[arg(long)]
        label: Option<String>,
        /// Remove a setting, by its key in `context show`; may be repeated
        #[arg(long, value_name = "KEY")]
        unset: Vec<String>,
    },
    /// List the contexts; * marks the default
    List,
    /// Make a context the default
    Use {
        /// Name of the context
        name: String,
    },
    /// Show a context, or without a name the settings in effect and their origins
    Show {
        /// Name of the context
        name: Option<String>,
    },
    /// Delete a context
    Remove {
        /// Name of the context
        name: String,
    },
}
