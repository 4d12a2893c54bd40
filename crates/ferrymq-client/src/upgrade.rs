//! The confirmation of an upgrade.

use crate::connect::call;
use crate::schema::admin::v1::{ConfirmUpgradeRequest, GetUpgradeRequest};
use crate::{Admin, ClientError};

/// How far an upgrade is.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct UpgradeState {
    /// The release of the connected node.
    pub release: String,
    /// The upgrade can be taken back, and the release's new features are off.
    pub awaits_confirmation: bool,
    /// While those features are off: a sentence for each node that is older or does not answer.
    pub obstacles: Vec<String>,
    /// The enabled command version, or 0 from a node of release 0.3.0.
    pub command_version: u32,
}

impl Admin<'_> {
    /// `None` if the connected node runs release 0.2.0 or an older one.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035, or 9001 during an upgrade.
    pub async fn upgrade_state(&self) -> Result<Option<UpgradeState>, ClientError> {
        let it = call!(
            self.client,
            upgrades.get_upgrade(GetUpgradeRequest {}),
            or_default
        )?;
        Ok((!it.release.is_empty()).then_some(UpgradeState {
            release: it.release,
            awaits_confirmation: it.awaits_confirmation,
            obstacles: it.obstacles,
            command_version: it.command_version,
        }))
    }

    /// Enables the features of the connected node's release. No older release can run afterwards.
    ///
    /// # Errors
    /// [`ClientError::Refused`]: 9015 if a node is older or does not answer, 9001, 9002, 2035.
    pub async fn confirm_upgrade(&self) -> Result<(), ClientError> {
        call!(
            self.client,
            upgrades.confirm_upgrade(ConfirmUpgradeRequest {})
        )
        .map(drop)
    }
}
