//! Arguments of the commands that publish and subscribe.

use std::time::Duration;

use clap::Args;

use super::{DataArgs, MessageOptions};
use crate::parse;

#[derive(Debug, Args)]
pub(crate) struct PublishArgs {
    /// Topic string, such as news/sport
    pub(crate) topic: String,
    #[command(flatten)]
    pub(crate) data: DataArgs,
    /// TOPIC object whose topic string is the prefix
    #[arg(long, value_name = "NAME")]
    pub(crate) object: Option<String>,
    /// Retain the publication for future subscribers, replacing the previous one
    #[arg(long)]
    pub(crate) retain: bool,
    #[command(flatten)]
    pub(crate) message: MessageOptions,
}

#[derive(Debug, Args)]
pub(crate) struct SubscribeArgs {
    /// Topic string; # stands for any number of levels, + for one
    pub(crate) topic: String,
    /// TOPIC object whose topic string is the prefix
    #[arg(long, value_name = "NAME")]
    pub(crate) object: Option<String>,
    /// Create or resume a durable subscription with this name
    #[arg(long, value_name = "NAME")]
    pub(crate) durable: Option<String>,
    /// Remove the durable subscription at the end
    #[arg(long, requires = "durable")]
    pub(crate) remove: bool,
    /// Skip retained publications
    #[arg(long)]
    pub(crate) new_only: bool,
    /// Number of messages, or all
    #[arg(long, value_name = "N|all", default_value = "all", value_parser = parse::Count::parse)]
    pub(crate) count: parse::Count,
    /// Exit after this long without a message [default: wait forever]
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(crate) wait: Option<Duration>,
    /// Only messages that satisfy this selector: "colour = 'red' AND Root.MQMD.Priority > 4"
    #[arg(long = "where", value_name = "SELECTOR", value_parser = parse::selector)]
    pub(crate) selector: Option<String>,
    /// Do not convert the body to UTF-8
    #[arg(long)]
    pub(crate) no_convert: bool,
    /// Write each body as one line. A newline inside a body is written as \n, with a warning
    #[arg(long)]
    pub(crate) lines: bool,
}
