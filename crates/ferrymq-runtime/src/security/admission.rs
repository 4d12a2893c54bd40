//! Whether a connection may use a queue manager, and as which user. The checks have no side effects, so new connections, open
//! connections and `auth explain` all use the same ones.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use ferrymq_authority::{self as authority, Identity, PeerPattern, Permission, describe_rule};
use ferrymq_objects::{
    Channel, ChannelBase, ChannelRule, ChannelRuleType, CheckClient, CredentialCheck, QueueManager,
    ServerConnectionChannel,
};
use ferrymq_proto::status::CallError;
use ferrymq_tls::Purpose;
use ferrymq_transport::PeerInfo;
use ferrymq_types::{ChannelName, ReasonCode};
use tracing::warn;

use super::principal::{Credentials, Mechanism, Principal};
use super::{Security, error, shorten, subject};
use crate::audit::{Action, Actor};
use crate::ids;

/// Definitions of this prefix are templates: nobody connects through one.
pub(super) const TEMPLATE_PREFIX: &str = "SYSTEM.DEF.";

pub(super) const NO_AMQP_CHANNEL: &str =
    "no AMQP channel is defined; add one with DEFINE CHANNEL(NAME) CHLTYPE(AMQP)";

/// Bytes of a refusal's detail that leave room for its id in the audit log.
const DETAIL_BYTES_MAX: usize = 480;

/// The check that refused a caller.
#[derive(Debug)]
pub(super) enum Check {
    ChannelNamed,
    ChannelDefined,
    /// A restriction cannot be enforced; `remedy` removes it.
    Enforceable {
        remedy: String,
    },
    CipherSpec,
    CertificateLabel,
    Trust,
    PeerName,
    Rule(Box<ChannelRule>),
    BlockedUser {
        profile: String,
        entries: Vec<String>,
    },
    AuthInfo,
    CredentialsSent,
    CredentialsValid,
    /// The certificate has the name of this disabled user.
    UserEnabled(String),
    UserNamed,
    Role,
}

/// Why a caller is refused.
#[derive(Debug)]
pub(super) struct Denial {
    pub(super) check: Check,
    pub(super) cause: String,
}

impl Denial {
    pub(super) fn new(check: Check, cause: impl Into<String>) -> Self {
        Self {
            check,
            cause: cause.into(),
        }
    }

    pub(super) fn invalid_credentials(user: &str, cause: &str) -> Self {
        let of = if user.is_empty() {
            String::new()
        } else {
            format!(" for user '{user}'")
        };
        Self::new(
            Check::CredentialsValid,
            format!("authentication failed{of}: {cause}"),
        )
    }

    /// Writes the refusal to the node's log and the audit log, and returns the error for the caller. That error gives the cause only
    /// where it reveals nothing about who would be admitted, and otherwise an id that finds both entries.
    pub(super) fn report(self, actor: &Actor, action: Action<'_>) -> CallError {
        let what = if action.name == "connect" {
            "client"
        } else {
            action.name
        };
        self.report_as(&format!("{what} refused"), None, actor, action)
    }

    /// As [`Denial::report`], with the start of the log line and the partner's queue manager.
    pub(super) fn report_as(
        self,
        headline: &str,
        partner: Option<&str>,
        actor: &Actor,
        action: Action<'_>,
    ) -> CallError {
        let (id, is_disclosed) = match self.check {
            Check::ChannelNamed => ("AMQ9519E", true),
            Check::ChannelDefined => ("AMQ9519E", false),
            Check::Enforceable { .. } | Check::AuthInfo => ("FMQ9300E", true),
            Check::CipherSpec => ("AMQ9631E", false),
            Check::CertificateLabel => ("AMQ9673E", false),
            Check::Trust | Check::PeerName => ("AMQ9636E", false),
            Check::Rule(_) => ("AMQ9777E", false),
            Check::BlockedUser { .. } => ("AMQ9776E", false),
            Check::CredentialsSent => ("FMQ9301E", true),
            Check::CredentialsValid | Check::UserEnabled(_) => ("FMQ9302E", false),
            Check::UserNamed => ("FMQ9312E", true),
            Check::Role => ("FMQ9001E", true),
        };
        let cause = self.cause;
        let channel = (action.name == "connect").then_some(action.object);
        let address = actor.origin().address;
        let refusal = (!is_disclosed).then(|| hex::encode(ids::random::<6>().unwrap_or_default()));
        warn!(id, qmgr = action.queue_manager, %address, channel, partner, got = actor.name(), refusal, "{headline}: {cause}");
        let mut detail = if action.detail.is_empty() {
            cause.clone()
        } else {
            format!("{cause}: {}", action.detail)
        };
        let text = refusal.map_or(cause, |id| {
            detail = format!("{} (refusal {id})", shorten(&detail, DETAIL_BYTES_MAX));
            format!("the connection is refused; an operator finds the cause in the node's log, or with `ferrymq log audit --contains {id}`")
        });
        actor.refused(action.with(&detail));
        error(ReasonCode::NOT_AUTHORIZED, text)
    }
}

/// An application that asks to connect.
#[derive(Debug)]
pub(super) struct Applicant {
    pub(super) peer: PeerInfo,
    /// The channel that it names or that its port selects, if any.
    pub(super) channel: String,
    /// Clients of `listen.amqp` use only AMQP channels, and no other client does.
    pub(super) is_amqp: bool,
    /// Its identity without credentials.
    pub(super) own: Arc<Principal>,
    pub(super) credentials: Credentials,
}

/// What the channel authentication records made of a connection that they admit.
#[derive(Debug)]
pub(super) struct Mapping<'a> {
    pub(super) user: Arc<Principal>,
    pub(super) rule: Option<&'a ChannelRule>,
    /// Records with `WARN(YES)` that would have decided.
    pub(super) warnings: Vec<&'a ChannelRule>,
}

/// An application that may connect, if authority records allow.
#[derive(Debug)]
pub(super) struct Admitted<'a> {
    pub(super) channel: Option<&'a ServerConnectionChannel>,
    pub(super) mapping: Mapping<'a>,
    pub(super) credential_check: CredentialCheck,
}

impl Applicant {
    /// Runs every check in order, except those of the TLS handshake.
    pub(super) fn admit<'a>(
        &self,
        security: &Security,
        objects: &'a QueueManager,
    ) -> Result<Admitted<'a>, Denial> {
        check_enabled(security, &self.own)?;
        let channel = self.find_channel(objects)?;
        if let Some(channel) = channel {
            check_scope(
                &self.peer,
                &Purpose::ClientChannel(channel.base.name.to_string()),
            )?;
            check_channel(
                objects,
                &channel.base,
                channel.ssl_client_authentication,
                &self.peer,
            )?;
        }
        let settings = objects.connection_authentication().map_err(|cause| {
            Denial::new(
                Check::AuthInfo,
                format!("CONNAUTH cannot be enforced: {cause}"),
            )
        })?;
        let check = match (channel, settings.client) {
            (Some(_), client) => client,
            (None, _) if self.peer.os_user_id.is_some() => settings.local,
            // Loopback TCP is local, but leaving out the channel must not be a way around CHCKCLNT(REQUIRED). The node's own user
            // is an administrator there, so the default REQDADM would lock it out.
            (None, CredentialCheck::Administrators) => {
                settings.local.max(CredentialCheck::Optional)
            }
            (None, client) => settings.local.max(client),
        };
        let adopted = |check| match &self.credentials {
            Credentials::Valid(principal) if settings.adopt && check != CredentialCheck::None => {
                Some(principal)
            }
            _ => None,
        };
        let mut mapping = self.map(objects, channel, adopted(check))?;
        let tightened = check.tightened_by(
            mapping
                .rule
                .map_or(CheckClient::default(), |rule| rule.check_client),
        );
        if adopted(check).is_none() && adopted(tightened).is_some() {
            mapping = self.map(objects, channel, adopted(tightened))?;
        }
        self.check_credentials(tightened, &mapping.user)?;
        // Otherwise all such certificates would share one user, with its unit-of-work ids, dynamic queues and subscriptions.
        if self.peer.certificate.is_some() && mapping.user.name.is_empty() {
            return Err(Denial::new(
                Check::UserNamed,
                "the certificate names no user, which needs one CN and a CA that is trusted for applications; set MCAUSER on the channel or a CHLAUTH record, or send credentials that CONNAUTH adopts",
            ));
        }
        Ok(Admitted {
            channel,
            mapping,
            credential_check: tightened,
        })
    }

    /// The channel that applies. Connections from this machine without TLS need none.
    fn find_channel<'a>(
        &self,
        objects: &'a QueueManager,
    ) -> Result<Option<&'a ServerConnectionChannel>, Denial> {
        let name = ChannelName::new(&self.channel)
            .ok()
            .filter(|name| !name.as_str().starts_with(TEMPLATE_PREFIX));
        match name.and_then(|name| objects.channels.get(&name)) {
            _ if self.peer.os_user_id.is_some() => Ok(None),
            Some(Channel::Amqp(channel)) if self.is_amqp => Ok(Some(channel)),
            Some(Channel::ServerConnection(channel)) if !self.is_amqp => Ok(Some(channel)),
            _ if !self.peer.tls => Ok(None),
            _ if self.is_amqp => Err(Denial::new(Check::ChannelNamed, NO_AMQP_CHANNEL)),
            _ if self.channel.is_empty() => Err(Denial::new(
                Check::ChannelNamed,
                "no channel was named: send the metadata ferrymq-channel with the name of a server-connection channel, or give the command line --channel",
            )),
            _ => Err(Denial::new(
                Check::ChannelDefined,
                format!("no server-connection channel '{}' is defined", self.channel),
            )),
        }
    }

    /// The user is the first of: `MCAUSER` of a record, the adopted user, `MCAUSER` of the channel, the connection's own identity.
    fn map<'a>(
        &self,
        objects: &'a QueueManager,
        channel: Option<&ServerConnectionChannel>,
        adopted: Option<&Arc<Principal>>,
    ) -> Result<Mapping<'a>, Denial> {
        let asserted = adopted.unwrap_or(&self.own);
        let Some(channel) = channel else {
            return Ok(Mapping::unmapped(Arc::clone(asserted)));
        };
        let unmapped = if adopted.is_some() || channel.mca_user.is_empty() {
            Arc::clone(asserted)
        } else {
            assigned(&channel.mca_user)
        };
        apply_rules(
            objects,
            &channel.base.name,
            &self.peer,
            Identity::Client(&asserted.name),
            unmapped,
        )
    }

    fn check_credentials(&self, check: CredentialCheck, user: &Principal) -> Result<(), Denial> {
        let missing = |who| {
            Err(Denial::new(
                Check::CredentialsSent,
                format!(
                    "{who} must send a user and password, or a token ({})",
                    check.as_str()
                ),
            ))
        };
        match (&self.credentials, check) {
            (Credentials::Valid(_), _) | (_, CredentialCheck::None) => Ok(()),
            (Credentials::Invalid { user, cause }, _) => {
                Err(Denial::invalid_credentials(user, cause))
            }
            (Credentials::Absent, CredentialCheck::Required) => missing("applications"),
            (Credentials::Absent, CredentialCheck::Administrators)
                if user.may(Permission::Administer) =>
            {
                missing("administrators")
            }
            (Credentials::Absent, _) => Ok(()),
        }
    }
}

impl Mapping<'_> {
    /// For a user to whom no record applies.
    pub(super) const fn unmapped(user: Arc<Principal>) -> Self {
        Self {
            user,
            rule: None,
            warnings: Vec::new(),
        }
    }

    pub(super) fn log_warnings(&self, action: Action<'_>, peer: &PeerInfo) {
        self.log_warnings_of(action, peer.address, || subject(peer));
    }

    pub(super) fn log_warnings_of(
        &self,
        action: Action<'_>,
        address: SocketAddr,
        caller: impl Fn() -> String,
    ) {
        for rule in &self.warnings {
            let id = if rule.rule_type == ChannelRuleType::BlockUser {
                "AMQ9776W"
            } else {
                "AMQ9777W"
            };
            warn!(
                id, qmgr = action.queue_manager, %address, channel = action.object, user = self.user.name, got = %caller(),
                "{}", only_warns(rule)
            );
        }
    }
}

/// Refuses a certificate that has the name of a disabled user, whatever else its holder sends.
pub(super) fn check_enabled(security: &Security, own: &Principal) -> Result<(), Denial> {
    let is_disabled = || {
        let users = security.host.metadata().users();
        users.get(&own.name).is_some_and(|account| account.disabled)
    };
    if own.mechanism == Mechanism::Certificate && is_disabled() {
        let cause = format!("the certificate's user '{}' is disabled", own.name);
        return Err(Denial::new(Check::UserEnabled(own.name.clone()), cause));
    }
    Ok(())
}

/// A user that a channel or a record names. It has no groups and no roles.
pub(super) fn assigned(name: &str) -> Arc<Principal> {
    Arc::new(Principal::new(name, Mechanism::Assigned))
}

/// Refuses restrictions that cannot be enforced, and applies `SSLCAUTH` and `SSLPEER`.
pub(super) fn check_channel(
    objects: &QueueManager,
    channel: &ChannelBase,
    authentication: ferrymq_objects::SslClientAuthentication,
    peer: &PeerInfo,
) -> Result<(), Denial> {
    let wanted = &channel.ssl_peer_name;
    let deny = |cause: String| {
        Denial::new(
            Check::PeerName,
            format!(
                "{cause}; SSLPEER is '{wanted}', the peer has {}",
                subject(peer)
            ),
        )
    };
    let pattern = PeerPattern::parse_attribute(wanted)
        .map_err(|cause| deny(format!("invalid SSLPEER: {cause}")))?;
    let names = peer
        .certificate
        .as_ref()
        .map(|certificate| certificate.names());
    authority::check_peer(peer.tls, authentication, pattern.as_ref(), names)
        .map_err(|cause| deny(cause.to_string()))?;
    authority::check_channel_enforceable(objects, channel).map_err(|found| {
        Denial::new(
            Check::Enforceable {
                remedy: found.remedy,
            },
            found.cause,
        )
    })
}

/// Refuses a certificate whose CA is not trusted for the channel.
pub(super) fn check_scope(peer: &PeerInfo, purpose: &Purpose) -> Result<(), Denial> {
    if peer.certificate.is_some() && !peer.scope.allows(purpose) {
        return Err(Denial::new(Check::Trust, purpose.refusal()));
    }
    Ok(())
}

/// `SSLCIPH`.
pub(super) fn check_cipher_spec(channel: &ChannelBase, peer: &PeerInfo) -> Result<(), Denial> {
    peer.check_cipher_spec(&channel.ssl_cipher)
        .map_err(|cause| Denial::new(Check::CipherSpec, cause))
}

/// `CERTLABL`, which applies to new connections only.
pub(super) fn check_label(
    objects: &QueueManager,
    channel: &ChannelBase,
    peer: &PeerInfo,
) -> Result<(), Denial> {
    crate::channel_tls::check_label(objects, channel, peer)
        .map_err(|cause| Denial::new(Check::CertificateLabel, cause))
}

/// Applies the channel authentication records. `unmapped` is the user if no record maps the connection.
pub(super) fn apply_rules<'a>(
    objects: &'a QueueManager,
    channel: &ChannelName,
    peer: &PeerInfo,
    identity: Identity<'_>,
    unmapped: Arc<Principal>,
) -> Result<Mapping<'a>, Denial> {
    let applicant = authority::Applicant {
        channel: channel.as_str(),
        address: peer.address.ip(),
        certificate: peer.certificate.as_ref().map(|c| c.names()),
        issuer: peer.certificate.as_ref().map(|c| &c.issuer),
        identity,
    };
    decide(objects, &applicant, unmapped)
}

/// Applies the records of the profile `SYSTEM.REST` to messaging through REST or the console. Users with a role are exempt.
pub(super) fn apply_rest_rules<'a>(
    objects: &'a QueueManager,
    address: IpAddr,
    user: &Arc<Principal>,
) -> Result<Mapping<'a>, Denial> {
    check_address(objects, address)?;
    if !user.roles.is_empty() {
        return Ok(Mapping::unmapped(Arc::clone(user)));
    }
    let applicant = authority::Applicant {
        channel: authority::REST_PROFILE,
        address,
        certificate: None,
        issuer: None,
        identity: Identity::Client(&user.name),
    };
    let mapping = decide(objects, &applicant, Arc::clone(user))?;
    // Otherwise an application's certificate would be a way around the checks of its channels.
    if user.mechanism == Mechanism::Certificate && mapping.rule.is_none() {
        return Err(Denial::new(
            Check::Role,
            "a certificate without a role needs a record that admits its user, such as SET CHLAUTH(SYSTEM.REST) TYPE(USERMAP) CLNTUSER('NAME') USERSRC(CHANNEL)",
        ));
    }
    Ok(mapping)
}

fn decide<'a>(
    objects: &'a QueueManager,
    applicant: &authority::Applicant<'_>,
    unmapped: Arc<Principal>,
) -> Result<Mapping<'a>, Denial> {
    let admission = authority::admit(objects, applicant).map_err(|rule| {
        let mut denial = blocked(rule);
        for rule in authority::warning_rules(objects, applicant) {
            denial.cause.extend(["; ", &only_warns(rule)]);
        }
        denial
    })?;
    let user = admission.user.map_or(unmapped, assigned);
    let is_administrator = user.may(Permission::Administer);
    let mut warnings = admission.warned;
    match authority::check_user(objects, applicant.channel, &user.name, is_administrator) {
        Ok(()) => {}
        Err(rule) if rule.warn => warnings.push(rule),
        Err(rule) => {
            let entries = rule
                .users
                .iter()
                .filter(|entry| **entry == user.name || (is_administrator && *entry == "*MQADMIN"));
            let check = Check::BlockedUser {
                profile: rule.profile.clone(),
                entries: entries.cloned().collect(),
            };
            return Err(Denial::new(
                check,
                format!("user '{}' is blocked by {}", user.name, describe_rule(rule)),
            ));
        }
    }
    Ok(Mapping {
        user,
        rule: admission.mapped_by,
        warnings,
    })
}

/// Applies `BLOCKADDR` to a caller that uses no channel. The unspecified address is the node itself.
pub(super) fn check_address(objects: &QueueManager, address: IpAddr) -> Result<(), Denial> {
    let applicant = authority::Applicant {
        channel: "",
        address,
        certificate: None,
        issuer: None,
        identity: Identity::Client(""),
    };
    match authority::admit(objects, &applicant) {
        Err(rule)
            if rule.rule_type == ChannelRuleType::BlockAddress && !address.is_unspecified() =>
        {
            Err(blocked(rule))
        }
        _ => Ok(()),
    }
}

fn blocked(rule: &ChannelRule) -> Denial {
    Denial::new(
        Check::Rule(Box::new(rule.clone())),
        format!("blocked by {}", describe_rule(rule)),
    )
}

pub(super) fn only_warns(rule: &ChannelRule) -> String {
    format!("{} matches, but only warns", describe_rule(rule))
}
