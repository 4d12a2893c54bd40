//! Roles and the permissions that they grant.

/// A set of permissions that is granted to a user or a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// May do everything.
    Administrator,
    /// May display objects and browse messages, and change nothing.
    ReadOnly,
    /// May inspect, retry, edit and discard dead letters.
    DlqOperator,
    /// May read the audit log and the security settings, but no message bodies.
    Auditor,
}

/// A class of administrative operations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Permission {
    /// Display definitions and status.
    Display,
    /// Read message bodies on any queue.
    ReadMessages,
    /// Read message bodies on dead-letter, backout, expiry and poison queues.
    ReadDeadLetters,
    /// Retry, edit, move and discard the messages on those queues.
    ManageDeadLetters,
    /// List users and explain access decisions.
    ReadSecurity,
    /// Read and verify the audit log.
    ReadAudit,
    /// Everything else.
    Administer,
}

impl Role {
    /// Every role.
    pub const ALL: [Self; 4] = [
        Self::Administrator,
        Self::ReadOnly,
        Self::DlqOperator,
        Self::Auditor,
    ];

    /// Its name in commands, configuration and tokens.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Administrator => "administrator",
            Self::ReadOnly => "read-only",
            Self::DlqOperator => "dlq-operator",
            Self::Auditor => "auditor",
        }
    }

    /// The role of this name.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.as_str() == name)
    }

    /// Whether the role grants a permission.
    #[must_use]
    pub const fn allows(self, permission: Permission) -> bool {
        use Permission::{
            Display, ManageDeadLetters, ReadAudit, ReadDeadLetters, ReadMessages, ReadSecurity,
        };
        match self {
            Self::Administrator => true,
            Self::ReadOnly => matches!(
                permission,
                Display | ReadMessages | ReadDeadLetters | ReadSecurity
            ),
            Self::DlqOperator => {
                matches!(permission, Display | ReadDeadLetters | ManageDeadLetters)
            }
            Self::Auditor => matches!(permission, Display | ReadSecurity | ReadAudit),
        }
    }
}
