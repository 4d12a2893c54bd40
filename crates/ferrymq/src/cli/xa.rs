//! The arguments of `ferrymq xa`.

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum XaCommand {
    /// List the prepared and heuristic branches, the oldest first
    List,
    /// Commit a prepared branch without its transaction manager; needs --yes
    Commit(BranchArgs),
    /// Roll back a prepared branch without its transaction manager; needs --yes
    Rollback(BranchArgs),
    /// Remove the record of a heuristic outcome; needs --yes
    Forget(BranchArgs),
}

#[derive(Debug, Args)]
pub(crate) struct BranchArgs {
    /// As `xa list` shows it
    #[arg(value_name = "XID")]
    pub(crate) xid: String,
    /// The user of the branch, if several have this Xid
    #[arg(long, value_name = "USER")]
    pub(crate) owner: Option<String>,
}
