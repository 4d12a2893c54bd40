//! Arguments of `team`.

use clap::{Args, Subcommand};

/// Longest name of a team. Its prefix must leave room in a queue's name.
const NAME_LENGTH_MAX: usize = 24;

/// The group of all users, and the first parts of the names of reply, system and dead-letter queues.
const RESERVED: [&str; 9] = [
    "amq", "amqp", "dead", "dlq", "exp", "nobody", "sub", "system", "topic",
];

#[derive(Debug, Subcommand)]
pub(crate) enum TeamCommand {
    /// Give a group its own queues, topics, dead letters and byte limit on every queue manager
    Add(TeamArgs),
}

#[derive(Debug, Args)]
pub(crate) struct TeamArgs {
    /// The group, such as pay. Its queues begin with PAY. and its topics with pay/
    #[arg(value_name = "NAME", value_parser = name)]
    pub(crate) name: String,
    /// Megabytes of the team's messages on each queue manager [default: 1024; an existing team keeps its limit]
    #[arg(long, value_name = "MB", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) limit: Option<u32>,
    /// Check and print the MQSC commands, and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// Capitals would give two teams one prefix, and a dot would put one team inside another.
fn name(text: &str) -> Result<String, String> {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    if !text.starts_with(|c: char| c.is_ascii_lowercase())
        || !text.chars().all(is_plain)
        || text.len() > NAME_LENGTH_MAX
    {
        return Err(format!(
            "a team's name has at most {NAME_LENGTH_MAX} lower-case letters, digits and underscores, and begins with a letter"
        ));
    }
    if RESERVED.contains(&text) {
        return Err(
            "FerryMQ uses this name for queues or users of its own; choose another".to_owned(),
        );
    }
    Ok(text.to_owned())
}
