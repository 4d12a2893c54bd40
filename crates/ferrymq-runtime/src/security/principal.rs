//! The identity of a caller.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_authority::{PeerPattern, Permission, Role, User};
use ferrymq_metadata::UserAccount;
use ferrymq_transport::PeerInfo;
use ferrymq_types::DnAttributeType;

/// The user of connections on loopback without TLS.
pub(super) const LOCAL: &str = "local";

/// How an identity was established.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mechanism {
    Password,
    Token,
    Certificate,
    /// A connection from this machine, or a user that this process vouches for.
    Local,
    /// Not proved by the caller: an `MCAUSER`, a user that another node forwards, or no name at all.
    Assigned,
}

impl Mechanism {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Password => "password",
            Self::Token => "token",
            Self::Certificate => "certificate",
            Self::Local => "local",
            Self::Assigned => "assigned",
        }
    }
}

/// A user with groups and roles.
#[derive(Debug, Clone)]
pub struct Principal {
    pub name: String,
    pub groups: BTreeSet<String>,
    pub roles: BTreeSet<Role>,
    pub mechanism: Mechanism,
    /// The revision of the user's account at sign-in; `None` if there was no account.
    pub(super) revision: Option<u64>,
    /// When the token stops being accepted, in seconds since 1970.
    pub(super) expires: Option<u64>,
}

/// The result of verifying a call's `authorization` metadata.
#[derive(Debug, Clone)]
pub(super) enum Credentials {
    Absent,
    Valid(Arc<Principal>),
    Invalid {
        /// The name that was claimed, if any.
        user: String,
        cause: String,
    },
}

impl Credentials {
    pub(super) fn invalid(user: &str, cause: impl Into<String>) -> Self {
        Self::Invalid {
            user: super::shorten(user, super::users::NAME_LENGTH_MAX),
            cause: cause.into(),
        }
    }

    /// The name that the caller claims, proved or not.
    pub(super) fn user(&self) -> Option<&str> {
        match self {
            Self::Absent => None,
            Self::Valid(principal) => Some(&principal.name),
            Self::Invalid { user, .. } => Some(user),
        }
    }
}

impl Principal {
    pub(super) fn new(name: &str, mechanism: Mechanism) -> Self {
        Self {
            name: name.to_owned(),
            groups: BTreeSet::new(),
            roles: BTreeSet::new(),
            mechanism,
            revision: None,
            expires: None,
        }
    }

    /// The identity that a connection has without credentials.
    pub(super) fn of_peer(peer: &PeerInfo, certificate_roles: &[(PeerPattern, Role)]) -> Self {
        if peer.os_user_id.is_none() && !peer.tls {
            // The transport allows plain text on loopback only. The node's own user can change its files anyway.
            let role = peer.is_own_user.then_some(Role::Administrator);
            return Self {
                roles: role.into_iter().collect(),
                ..Self::new(LOCAL, Mechanism::Local)
            };
        }
        let Some(certificate) = &peer.certificate else {
            return Self::new("", Mechanism::Assigned);
        };
        let subject = &certificate.subject;
        let units = subject.of_kind(&DnAttributeType::OrganizationalUnit);
        let roles: BTreeSet<Role> = certificate_roles
            .iter()
            .filter(|(pattern, _)| {
                peer.scope.administrators && pattern.matches(subject, &certificate.serial).is_ok()
            })
            .map(|(_, role)| *role)
            .collect();
        if roles.is_empty() && !peer.scope.applications {
            // Its CA does not name users or groups: only an MCAUSER or credentials can.
            return Self::new("", Mechanism::Assigned);
        }
        Self {
            groups: units.filter_map(|unit| unit.value.clone()).collect(),
            roles,
            ..Self::new(
                subject.common_name().unwrap_or_default(),
                Mechanism::Certificate,
            )
        }
    }

    /// The operating-system user of a bindings connection.
    pub(super) fn of_os_user(user: &User) -> Self {
        Self {
            groups: user.groups.clone(),
            roles: user
                .administrator
                .then_some(Role::Administrator)
                .into_iter()
                .collect(),
            ..Self::new(&user.name, Mechanism::Local)
        }
    }

    /// Signs in with the roles and groups of the user's account, unless it is disabled.
    pub(super) fn with_account(mut self, account: &UserAccount) -> Credentials {
        if account.disabled {
            return Credentials::invalid(&self.name, "the user is disabled");
        }
        self.groups.extend(account.groups.iter().cloned());
        self.roles
            .extend(account.roles.iter().filter_map(|name| Role::parse(name)));
        self.revision = Some(account.revision);
        Credentials::Valid(Arc::new(self))
    }

    pub fn may(&self, permission: Permission) -> bool {
        self.roles.iter().any(|role| role.allows(permission))
    }

    pub fn role_names(&self) -> Vec<String> {
        self.roles
            .iter()
            .map(|role| role.as_str().to_owned())
            .collect()
    }

    /// The user as authority records see it.
    pub(crate) fn to_user(&self) -> User {
        User {
            name: self.name.clone(),
            groups: self.groups.clone(),
            administrator: self.may(Permission::Administer),
        }
    }
}
