//! The cluster's users. They are replicated through the same log as the definitions, by compare-and-swap of one account.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use ferrymq_proto::storage_v1 as pb;
use ferrymq_types::Timestamp;

/// The outcome of a replacement that took effect.
pub(crate) const REPLACED: &str = "user-replaced";
/// The outcome of a replacement that found another revision.
pub(crate) const CONFLICT: &str = "user-conflict";

/// Accounts by user name.
pub type Users = BTreeMap<String, Arc<UserAccount>>;

/// A user's stored account.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct UserAccount {
    /// Chosen at random for every change, so that a repeated proposal is recognised.
    pub revision: u64,
    /// In PHC string format. `None`: the user has no password.
    pub password_hash: Option<String>,
    /// The names of the user's roles.
    pub roles: BTreeSet<String>,
    /// The user's groups, for authority records.
    pub groups: BTreeSet<String>,
    /// A disabled user cannot sign in.
    pub disabled: bool,
    /// The time of the last change.
    pub altered: Timestamp,
}

impl fmt::Debug for UserAccount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UserAccount")
            .field("revision", &self.revision)
            .field("roles", &self.roles)
            .finish_non_exhaustive()
    }
}

impl UserAccount {
    pub(crate) fn to_proto(&self) -> pb::UserAccount {
        pb::UserAccount {
            revision: self.revision,
            password_hash: self.password_hash.clone(),
            roles: self.roles.iter().cloned().collect(),
            groups: self.groups.iter().cloned().collect(),
            disabled: self.disabled,
            altered_ms: self.altered.as_millis(),
        }
    }

    pub(crate) fn from_proto(account: pb::UserAccount) -> Self {
        Self {
            revision: account.revision,
            password_hash: account.password_hash,
            roles: account.roles.into_iter().collect(),
            groups: account.groups.into_iter().collect(),
            disabled: account.disabled,
            altered: Timestamp::from_millis(account.altered_ms),
        }
    }
}
