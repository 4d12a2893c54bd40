//! Reads and changes what the log holds beside the definitions: users, placements and homes.

use std::sync::Arc;

use prost::Message as _;

use ferrymq_objects::{Command, CommandError};
use ferrymq_proto::storage_v1 as pb;
use ferrymq_types::{ClusterName, HomeChange};

use super::Metadata;
use crate::error::ProposeError;
use crate::placements::{CHANGED, Placements};
use crate::users::{REPLACED, UserAccount, Users};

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

    /// The placements as this node has applied them. They are never older than definitions that were read before, and
    /// [`Metadata::watch`] fires after they change.
    #[must_use]
    pub fn placements(&self) -> Arc<Placements> {
        Arc::clone(&self.inner.placements.borrow())
    }

    /// Changes homes, all or none. Returns the index of the entry, and whether it took effect. A proposal that had to be repeated
    /// may report no effect although it had one.
    ///
    /// # Errors
    /// As [`Metadata::propose`].
    pub async fn change_homes(
        &self,
        cluster: &ClusterName,
        changes: &[HomeChange],
    ) -> Result<(u64, bool), ProposeError> {
        let version = Command::VERSION_OF_HOMES;
        let encoded = ferrymq_proto::homes::encode_proposal(version, cluster, changes);
        let outcome = self.inner.propose_encoded(encoded.into()).await?;
        Ok((outcome.index, outcome.words == [CHANGED]))
    }

    /// Uses or retires a key, and returns whether that took effect.
    ///
    /// # Errors
    /// As [`Metadata::propose`].
    pub async fn change_keys(
        &self,
        change: pb::placement_proposal::Change,
    ) -> Result<bool, ProposeError> {
        let version = Command::VERSION_OF_ENCRYPTION;
        if self.inner.command_version() < version {
            return Err(CommandError::NotYet { version }.into());
        }
        let proposal = pb::PlacementProposal {
            version,
            change: Some(change),
            ..pb::PlacementProposal::default()
        };
        let encoded = proposal.encode_to_vec().into();
        Ok(self.inner.propose_encoded(encoded).await?.words == [CHANGED])
    }

    /// Makes a change, and returns whether it took effect. `proposal.version` is filled in.
    ///
    /// # Errors
    /// As [`Metadata::propose`].
    pub async fn change_placement(
        &self,
        proposal: pb::PlacementProposal,
    ) -> Result<bool, ProposeError> {
        let version = Command::VERSION_OF_UNIFORM_CLUSTERS;
        let proposal = pb::PlacementProposal {
            version,
            ..proposal
        };
        let encoded = proposal.encode_to_vec().into();
        Ok(self.inner.propose_encoded(encoded).await?.words == [CHANGED])
    }
}
