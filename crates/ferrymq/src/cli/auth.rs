//! The arguments of `ferrymq auth` and `ferrymq log audit`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::parse::Since;

/// The role names of `auth.proto`.
pub(crate) const ROLES: [&str; 4] = ["administrator", "read-only", "dlq-operator", "auditor"];

#[derive(Debug, Subcommand)]
pub(crate) enum AuthCommand {
    /// Manage the cluster's users. Changing a user ends that user's connections
    #[command(subcommand)]
    User(UserCommand),
    /// Grant and revoke roles
    #[command(subcommand)]
    Role(RoleCommand),
    /// Show your own name and roles
    Whoami,
    /// Show a user's authorities; with --via, every check of a connection and the command that would allow it
    Explain(ExplainArgs),
}

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Add a user
    Add {
        /// User name, up to 1,024 bytes. A name with a colon needs --no-password
        name: String,
        #[command(flatten)]
        password: NewPassword,
        /// The user signs in with tokens only, which then get the account's roles and groups
        #[arg(long, conflicts_with = "new_password_file")]
        no_password: bool,
        /// Role to grant; may be repeated. Applications need none
        #[arg(long = "role", value_name = "ROLE", value_parser = ROLES, value_delimiter = ',')]
        roles: Vec<String>,
        /// Group for authority records; may be repeated
        #[arg(long = "group", value_name = "GROUP")]
        groups: Vec<String>,
    },
    /// List users with their roles and groups
    List,
    /// Set a user's password
    Passwd {
        /// User name
        name: String,
        #[command(flatten)]
        password: NewPassword,
    },
    /// Change a user's groups
    Groups {
        /// User name
        name: String,
        /// Group to join; may be repeated
        #[arg(long, value_name = "GROUP", required_unless_present = "remove")]
        add: Vec<String>,
        /// Group to leave; may be repeated
        #[arg(long, value_name = "GROUP")]
        remove: Vec<String>,
    },
    /// Refuse a user's password, tokens and certificates
    Disable {
        /// User name
        name: String,
    },
    /// Let a disabled user sign in again
    Enable {
        /// User name
        name: String,
    },
    /// Remove a user. Authority records that name the user stay
    Remove {
        /// User name
        name: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct NewPassword {
    /// File with the new password [default: prompt on a terminal, else read standard input]
    #[arg(long, value_name = "FILE")]
    pub(crate) new_password_file: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum RoleCommand {
    /// List the roles and their users
    List,
    /// Grant roles to a user
    Grant(RoleArgs),
    /// Revoke roles from a user
    Revoke(RoleArgs),
}

#[derive(Debug, Args)]
pub(crate) struct RoleArgs {
    /// User name
    pub(crate) name: String,
    /// Roles
    #[arg(value_name = "ROLE", value_parser = ROLES, required = true)]
    pub(crate) roles: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct AuditArgs {
    /// Check the hash chain instead of listing entries; fails if the log was altered
    #[arg(long, conflicts_with_all = ["since", "after", "by", "contains"])]
    pub(crate) verify: bool,
    /// Only entries since this time, or this long ago, such as 2h
    #[arg(long, value_name = "TIME", value_parser = Since::parse)]
    pub(crate) since: Option<Since>,
    /// Only entries with a higher sequence number
    #[arg(long, value_name = "SEQUENCE", default_value_t = 0)]
    pub(crate) after: u64,
    /// Only entries of this user or certificate subject
    #[arg(long, value_name = "USER")]
    pub(crate) by: Option<String>,
    /// Only entries whose action, result, object or detail contains this text
    #[arg(long, value_name = "TEXT")]
    pub(crate) contains: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// User name. With --via: the user whose password the client sends, or - for none
    #[arg(value_name = "USER")]
    pub(crate) principal: String,
    /// Object; with --need also `QUEUE@QMGR`, `queue://QMGR/QUEUE` or `topic://STRING` [default: the queue manager]
    #[arg(value_name = "OBJECT")]
    pub(crate) object: Option<String>,
    /// Object type
    #[arg(
        long = "type",
        value_name = "KIND",
        default_value = "queue",
        ignore_case = true,
        value_parser = [
            "queue", "topic", "channel", "process", "namelist", "listener", "service", "authinfo",
            "comminfo", "clntconn", "rqmname",
        ]
    )]
    pub(crate) kind: String,
    /// Group that the user is in: each OU of its certificate; may be repeated
    #[arg(long, value_name = "GROUP")]
    pub(crate) group: Vec<String>,
    /// Authorities that the client needs, such as put,get
    #[arg(long, value_name = "AUTHORITY", value_delimiter = ',')]
    pub(crate) need: Vec<String>,
    /// Explain a connection through this server-connection or AMQP channel; SYSTEM.REST is REST and the console
    #[arg(long, value_name = "CHANNEL")]
    pub(crate) via: Option<String>,
    /// The client's certificate chain
    #[arg(long, value_name = "FILE", requires = "via")]
    pub(crate) client_cert: Option<PathBuf>,
    /// The subject of the client's certificate, instead of the file
    #[arg(
        long,
        value_name = "DN",
        requires = "via",
        conflicts_with = "client_cert"
    )]
    pub(crate) subject: Option<String>,
    /// The issuer of that certificate
    #[arg(long, value_name = "DN", requires = "subject")]
    pub(crate) issuer: Option<String>,
    /// The client's address [default: 127.0.0.1]
    #[arg(long, value_name = "IP", requires = "via")]
    pub(crate) address: Option<IpAddr>,
}
