//! `CONNAUTH`: the settings of the `AUTHINFO` object that a queue manager names.

use core::time::Duration;

use ferrymq_types::AttributeValue;

use crate::channel_rule::CheckClient;
use crate::kept::KeptName;
use crate::kept::authinfo::keys;
use crate::kind::KeptKind;
use crate::queue_manager::QueueManager;
use crate::queue_manager::keys::CONNAUTH;
use crate::table::Key;

const AUTHINFO: KeptKind = KeptKind::AuthenticationInformation;

/// Which connections need credentials, from lenient to strict. `CHCKCLNT`, `CHCKLOCL`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CredentialCheck {
    /// `NONE`: credentials are ignored.
    None,
    /// `OPTIONAL`: credentials that are sent must be valid.
    Optional,
    /// `REQDADM`: as `OPTIONAL`, and administrators must send them.
    Administrators,
    /// `REQUIRED`.
    Required,
}

impl CredentialCheck {
    /// The MQSC value.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "NONE",
            Self::Optional => "OPTIONAL",
            Self::Administrators => "REQDADM",
            Self::Required => "REQUIRED",
        }
    }

    /// The stricter of this and the `CHCKCLNT` of a channel authentication record.
    #[must_use]
    pub fn tightened_by(self, record: CheckClient) -> Self {
        match record {
            CheckClient::AsQueueManager => self,
            CheckClient::Administrators => self.max(Self::Administrators),
            CheckClient::Required => Self::Required,
        }
    }
}

/// How a queue manager authenticates applications.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionAuthentication {
    /// `CHCKCLNT`.
    pub client: CredentialCheck,
    /// `CHCKLOCL`.
    pub local: CredentialCheck,
    /// `ADOPTCTX`: whether authority is checked for the authenticated user.
    pub adopt: bool,
    /// `FAILDLAY`: how long the refusal of wrong credentials is delayed.
    pub failure_delay: Duration,
}

impl ConnectionAuthentication {
    /// The settings with a blank `CONNAUTH`.
    pub const OFF: Self = Self {
        client: CredentialCheck::None,
        local: CredentialCheck::None,
        adopt: false,
        failure_delay: Duration::from_secs(1),
    };
}

impl QueueManager {
    /// The settings that `CONNAUTH` selects.
    ///
    /// # Errors
    /// Why they cannot be enforced. Applications must then be refused.
    pub fn connection_authentication(&self) -> Result<ConnectionAuthentication, String> {
        let named = CONNAUTH.get(&self.attributes.kept);
        let Some(name) = named.and_then(AttributeValue::as_str) else {
            return Ok(ConnectionAuthentication::OFF);
        };
        let object = KeptName::new(AUTHINFO, name)
            .ok()
            .and_then(|name| self.kept.get(&name));
        let object = object.ok_or_else(|| format!("AUTHINFO({name}) is not defined"))?;
        let kept = &object.kept;
        // `AUTHENMD(PAM)` is not implemented, and fails closed.
        let method = kept
            .get("AUTHENMD")
            .and_then(AttributeValue::as_str)
            .unwrap_or("OS");
        for (keyword, found, supported) in [
            ("AUTHTYPE", keys::AUTHTYPE.text(kept), "IDPWOS"),
            ("AUTHENMD", method, "OS"),
        ] {
            if found != supported {
                return Err(format!(
                    "AUTHINFO({name}) has {keyword}({found}), and only {keyword}({supported}) is supported"
                ));
            }
        }
        let check = |key: Key| match key.text(kept) {
            "NONE" => CredentialCheck::None,
            "OPTIONAL" => CredentialCheck::Optional,
            "REQDADM" => CredentialCheck::Administrators,
            _ => CredentialCheck::Required,
        };
        Ok(ConnectionAuthentication {
            client: check(keys::CHCKCLNT),
            local: check(keys::CHCKLOCL),
            adopt: keys::ADOPTCTX.text(kept) == "YES",
            failure_delay: Duration::from_secs(keys::FAILDLAY.number(kept).into()),
        })
    }
}
