//! The SASL exchange (5.3). It extracts credentials; the owner judges them.

use std::fmt;

use fe2o3_amqp_types::primitives::{Array, Binary};
use fe2o3_amqp_types::sasl::{
    SaslChallenge, SaslCode, SaslInit, SaslMechanisms, SaslOutcome, SaslResponse,
};

use crate::Fault;
use crate::wire::{Writer, decode};

/// A SASL mechanism.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mechanism {
    /// A user and a password (RFC 4616).
    Plain,
    /// A user and a bearer token.
    XOauth2,
    /// Nobody in particular (RFC 4505).
    Anonymous,
    /// The TLS client certificate. Qpid JMS prefers it if it has one, and then sends no password.
    External,
}

impl Mechanism {
    const fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::XOauth2 => "XOAUTH2",
            Self::Anonymous => "ANONYMOUS",
            Self::External => "EXTERNAL",
        }
    }

    /// `None` if the response is invalid, or asks to act as another user.
    fn credentials(self, response: &[u8]) -> Option<Credentials> {
        let text = str::from_utf8(response).ok();
        Some(match self {
            Self::Anonymous => Credentials::Anonymous,
            Self::External => Credentials::External,
            Self::Plain => {
                let (acting_as, rest) = text?.split_once('\0')?;
                let (user, password) = rest.split_once('\0')?;
                if !acting_as.is_empty() && acting_as != user {
                    return None;
                }
                Credentials::Password {
                    user: user.to_owned(),
                    password: password.to_owned(),
                }
            }
            Self::XOauth2 => {
                let field = |prefix| text?.split('\x01').find_map(|it| it.strip_prefix(prefix));
                Credentials::Token {
                    user: field("user=").unwrap_or_default().to_owned(),
                    token: field("auth=Bearer ")?.to_owned(),
                }
            }
        })
    }
}

/// Who a peer claims to be. `Debug` shows no secret.
#[derive(Clone, PartialEq, Eq)]
pub enum Credentials {
    /// It skipped SASL, as rhea and go-amqp do without a user. This is reported whichever mechanisms are offered.
    Absent,
    /// By [`Mechanism::Anonymous`].
    Anonymous,
    /// By [`Mechanism::External`]. Any identity that it asked for is disregarded.
    External,
    /// By [`Mechanism::Plain`].
    Password {
        /// The user.
        user: String,
        /// The password.
        password: String,
    },
    /// By [`Mechanism::XOauth2`].
    Token {
        /// The user, unverified; may be empty.
        user: String,
        /// The bearer token.
        token: String,
    },
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Absent => f.write_str("Absent"),
            Self::Anonymous => f.write_str("Anonymous"),
            Self::External => f.write_str("External"),
            Self::Password { user, .. } => write!(f, "Password of {user:?}"),
            Self::Token { user, .. } => write!(f, "Token of {user:?}"),
        }
    }
}

/// The owner's judgement of [`Credentials`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The peer may go on.
    Accepted,
    /// The credentials are wrong. Qpid JMS does not try again, not even with a `failover:` URL.
    Refused,
    /// They cannot be judged now; the peer may try again.
    Unavailable,
}

impl Verdict {
    pub(crate) fn write(self, writer: &mut Writer) {
        writer.sasl(&SaslOutcome {
            code: match self {
                Self::Accepted => SaslCode::Ok,
                Self::Refused => SaslCode::Auth,
                Self::Unavailable => SaslCode::SysTemp,
            },
            additional_data: None,
        });
    }
}

/// One exchange, up to the credentials.
#[derive(Debug)]
pub(crate) struct Exchange {
    offered: Vec<Mechanism>,
    /// The mechanism that was chosen without an initial response.
    challenged: Option<Mechanism>,
}

impl Exchange {
    pub(crate) fn new(offered: &[Mechanism]) -> Self {
        Self {
            offered: offered.to_vec(),
            challenged: None,
        }
    }

    pub(crate) fn offer(&self, writer: &mut Writer) {
        let names = self.offered.iter().map(|it| it.name().into());
        writer.sasl(&SaslMechanisms {
            sasl_server_mechanisms: Array(names.collect()),
        });
    }

    /// Handles the body of a SASL frame. `None` means that another is needed.
    pub(crate) fn step(
        &mut self,
        body: &[u8],
        size_max: u32,
        writer: &mut Writer,
    ) -> Result<Option<Credentials>, Fault> {
        let (mechanism, response) = if let Some(mechanism) = self.challenged {
            let (frame, _) = decode::<SaslResponse>(body, size_max)?;
            (mechanism, frame.response)
        } else {
            let (init, _) = decode::<SaslInit>(body, size_max)?;
            let mut offered = self.offered.iter().copied();
            let mechanism = offered.find(|it| it.name() == init.mechanism.as_str());
            let mechanism =
                mechanism.ok_or(Fault::Violation("the SASL mechanism is not offered"))?;
            let response = init.initial_response.unwrap_or_default();
            if response.is_empty() && matches!(mechanism, Mechanism::Plain | Mechanism::XOauth2) {
                self.challenged = Some(mechanism);
                writer.sasl(&SaslChallenge {
                    challenge: Binary::new(),
                });
                return Ok(None);
            }
            (mechanism, response)
        };
        let credentials = mechanism.credentials(&response);
        credentials
            .map(Some)
            .ok_or(Fault::Violation("the SASL response is invalid"))
    }
}
