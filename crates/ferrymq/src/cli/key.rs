//! Arguments of `key`.

use std::path::PathBuf;

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Add a new key to a key file on this machine, and print its id. Then copy the file to every node
    Add {
        /// The file that storage.key_file names; it is created with mode 0600 if it does not exist
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
    /// List the keys, and the nodes that lack each; exits with status 4 if there are none
    List,
    /// Encrypt new messages with a key that every node has. Older messages stay readable
    Use {
        /// The key's id, as `key add` and `key list` print it
        #[arg(value_name = "ID")]
        id: String,
    },
    /// Let nodes run without an older key. Keep it for as long as messages or backups need it
    Retire {
        /// The key's id
        #[arg(value_name = "ID")]
        id: String,
    },
}
