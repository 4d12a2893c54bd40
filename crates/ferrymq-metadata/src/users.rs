//! The cluster's users. They are replicated through the same log as the definitions, by compare-and-swap of one account.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use prost::Message as _;

use ferrymq_objects::Command;
use ferrymq_proto::storage_v1 as pb;
use ferrymq_types::Timestamp;

use crate::error::ProposeError;
use crate::handle::Metadata;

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

impl Metadata {
    /// The users as this node has applied them. [`Metadata::watch`] fires after they change.
    #[must_use]
    pub fn users(&self) -> Arc<Users> {
        Arc::clone(&self.inner.users.borrow())
    }

    /// Stores a user's account, or removes it if `account` is `None`. Returns false, and changes nothing, unless the stored account
    /// has `expected_revision`; `None` expects that there is no such user.
    ///
    /// # Errors
    /// As [`Metadata::propose`].
    pub async fn replace_user(
        &self,
        name: &str,
        expected_revision: Option<u64>,
        account: Option<&UserAccount>,
    ) -> Result<bool, ProposeError> {
        let version = Command::VERSION_OF_USERS;
        let replace = pb::ReplaceUser {
            name: name.to_owned(),
            expected_revision,
            account: account.map(UserAccount::to_proto),
        };
        let proposal = pb::DefinitionProposal {
            version,
            action: Some(pb::definition_proposal::Action::ReplaceUser(replace)),
            ..pb::DefinitionProposal::default()
        };
        let outcome = self
            .inner
            .propose_encoded(proposal.encode_to_vec().into())
            .await?;
        Ok(outcome.words == [REPLACED])
    }
}
