//! The confirmation of an upgrade.

use crate::connect::call;
use crate::{Admin, ClientError};
use ferrymq_proto::admin_v1::{ConfirmUpgradeRequest, GetUpgradeRequest, GetUpgradeResponse};

impl Admin<'_> {
    /// How far an upgrade is.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035, or 9001 during an upgrade.
    pub async fn upgrade_state(&self) -> Result<GetUpgradeResponse, ClientError> {
        call!(self.client, upgrades.get_upgrade(GetUpgradeRequest {}))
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
