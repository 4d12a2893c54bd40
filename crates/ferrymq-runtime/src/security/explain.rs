//! `auth explain`: runs the admission checks for a hypothetical client, and finds the command that would let a failed check pass.

mod arrival;
mod destination;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use ferrymq_authority::{
    AddressPattern, PeerPattern, REST_PROFILE, Refusal, User, describe_rule, entity_rights, opened,
    parse_distinguished_name, rights, takes_precedence,
};
use ferrymq_objects::{
    Authority, AuthorityObject, Channel, ChannelRule, ChannelRuleType, Entity, QueueManager,
    UserSource, quote,
};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::status::CallError;
use ferrymq_tls::{PeerCertificate, PeerRole, TrustScope};
use ferrymq_transport::PeerInfo;
use ferrymq_types::{ChannelName, QueueName, ReasonCode, Timestamp};
use tokio_util::sync::CancellationToken;

use super::Security;
use super::admission::{
    Admitted, Applicant, Check, Denial, apply_rest_rules, assigned, check_enabled, only_warns,
};
use super::principal::{Credentials, Principal};
use super::{error, select_amqp_channel, subject};
use crate::authorities::{Access, Asker};
use crate::engine_thread::handle::QueueManagerHandle;
use destination::Destination;

/// Evaluates a request step by step, up to the first admission check that fails.
///
/// # Errors
/// 2046 for a field that cannot be parsed.
pub fn explain(
    security: &Security,
    handle: &QueueManagerHandle,
    is_stopped: &dyn Fn(&ChannelName) -> bool,
    dynamic_queues: &BTreeSet<QueueName>,
    request: &pb::ExplainAccessRequest,
) -> Result<pb::ExplainAccessResponse, CallError> {
    let mut explanation = Explanation {
        security,
        handle,
        is_stopped,
        dynamic_queues,
        request,
        steps: Vec::new(),
        unchecked: Vec::new(),
    };
    let user = explanation
        .run()
        .map_err(|text| error(ReasonCode::OPTIONS_ERROR, text))?;
    Ok(pb::ExplainAccessResponse {
        allowed: explanation.steps.iter().all(|step| step.passed),
        effective_user: user.unwrap_or_default(),
        steps: explanation.steps,
        unchecked: explanation.unchecked,
    })
}

struct Explanation<'a> {
    security: &'a Security,
    handle: &'a QueueManagerHandle,
    /// Whether a channel was stopped.
    is_stopped: &'a dyn Fn(&ChannelName) -> bool,
    dynamic_queues: &'a BTreeSet<QueueName>,
    request: &'a pb::ExplainAccessRequest,
    steps: Vec<pb::AccessStep>,
    unchecked: Vec<String>,
}

impl Explanation<'_> {
    /// Returns the effective user, if the client gets that far.
    fn run(&mut self) -> Result<Option<String>, String> {
        let request = self.request;
        let objects = self.handle.objects();
        let channel = ChannelName::new(&request.channel).ok();
        let channel = channel.and_then(|name| objects.channels.get(&name));
        let amqp = channel.and_then(Channel::amqp);
        let is_rest = channel.is_none() && request.channel == REST_PROFILE;
        let destination = Destination::parse(request, &objects, amqp)?;
        let wanted = wanted(request, destination.kind())?;
        let applicant = self.applicant()?;
        self.unchecked = unchecked(request, &applicant.peer, is_rest);
        if !self.check_certificate(&applicant.peer) {
            return Ok(None);
        }
        if let Err(denial) = check_enabled(self.security, &applicant.own) {
            self.describe_denial(&applicant, denial);
            return Ok(None);
        }
        let principal = match &applicant.credentials {
            _ if is_rest => self.admit_to_rest(&applicant),
            _ if !request.channel.is_empty() => self.admit(&applicant),
            Credentials::Valid(principal) => Some(Arc::clone(principal)),
            Credentials::Invalid { user, cause } if self.has_account() => {
                self.describe_denial(&applicant, Denial::invalid_credentials(user, cause));
                None
            }
            // It may be the user of a certificate or a token.
            Credentials::Invalid { .. } if applicant.own.name == request.user => {
                Some(Arc::clone(&applicant.own))
            }
            Credentials::Invalid { .. } => Some(assigned(&request.user)),
            Credentials::Absent => Some(Arc::clone(&applicant.own)),
        };
        let Some(principal) = principal else {
            return Ok(None);
        };
        let mut user = principal.to_user();
        user.groups.extend(request.groups.iter().cloned());
        let access = if is_rest {
            Access::granted_only(principal.roles.clone())
        } else {
            Access::through_channel(principal.roles.clone())
        };
        let asker = Asker::new(user, String::new(), access, None);
        self.check_authority(&asker, &Destination::queue_manager(), &[Authority::Connect]);
        if destination.kind() != AuthorityObject::QueueManager || !wanted.is_empty() {
            self.check_authority(&asker, &destination, &wanted);
        }
        if let Some(model) = destination.model(&objects, self.dynamic_queues, amqp) {
            self.check_authority(&asker, &model, &wanted);
        }
        if let Destination::Queue(name) = &destination
            && wanted.contains(&Authority::Put)
            && self.steps.iter().all(|step| step.passed)
        {
            self.check_arrivals(&asker.user, name);
        }
        Ok(Some(principal.name.clone()))
    }

    fn applicant(&self) -> Result<Applicant, String> {
        let (request, security) = (self.request, self.security);
        let address = match request.address.as_str() {
            "" => IpAddr::from([127, 0, 0, 1]),
            text => text
                .parse()
                .map_err(|_| "the address is not an IPv4 or IPv6 address")?,
        };
        if !request.channel.is_empty() {
            let name = ChannelName::new(&request.channel)
                .map_err(|cause| format!("invalid channel name: {cause}"))?;
            let objects = self.handle.objects();
            if objects.channels.get(&name).is_some_and(|channel| {
                !matches!(channel, Channel::ServerConnection(_) | Channel::Amqp(_))
            }) {
                return Err(format!(
                    "{name} links queue managers, and only server-connection and AMQP channels can be explained; run PING CHANNEL at the sending end, and explain the channel's MCAUSER without a channel"
                ));
            }
        }
        let mut peer = PeerInfo::new(SocketAddr::new(address, 0), None, CancellationToken::new());
        peer.is_own_user = true;
        peer.certificate = certificate(request)?.map(Arc::new);
        peer.chain = request
            .certificates
            .iter()
            .map(|der| der.to_vec().into())
            .collect();
        peer.scope = Arc::new(
            match self.security.host.tls().filter(|_| !peer.chain.is_empty()) {
                Some(tls) => tls.current().scope_of(PeerRole::Client, &peer.chain),
                None => TrustScope::everything(),
            },
        );
        peer.tls = self.security.host.tls().is_some() || peer.certificate.is_some();
        Ok(Applicant {
            own: Arc::new(Principal::of_peer(&peer, &security.certificate_roles)),
            peer,
            channel: request.channel.clone(),
            is_amqp: self.channel_type() == "AMQP",
            credentials: match request.user.as_str() {
                "" => Credentials::Absent,
                user => security.authenticator.assume(user),
            },
        })
    }

    /// `CHLTYPE` of the request's channel; `SVRCONN` if it is not defined.
    fn channel_type(&self) -> &'static str {
        let (name, objects) = (
            ChannelName::new(&self.request.channel).ok(),
            self.handle.objects(),
        );
        let defined = name.and_then(|name| objects.channels.get(&name));
        defined.map_or("SVRCONN", Channel::type_word)
    }

    /// The request's channel, as `DEFINE` and `ALTER` name it.
    fn channel(&self) -> String {
        format!(
            "CHANNEL({}) CHLTYPE({})",
            quote(&self.request.channel),
            self.channel_type()
        )
    }

    /// Whether the AMQP listener of this node selects the channel.
    fn check_listener(&mut self, name: &ChannelName) {
        let Some(address) = self.security.host.config().listen.amqp else {
            let cause = "this node has no AMQP listener; set listen.amqp in its configuration";
            return self.fail("listener", cause, "");
        };
        let port = address.port();
        // That the channel itself is stopped is a step of its own.
        let is_stopped = |other: &ChannelName| other != name && (self.is_stopped)(other);
        let cause = match select_amqp_channel(&self.handle.objects(), port, is_stopped) {
            Ok(Some(other)) if other.base.name != *name => {
                format!("port {port} selects channel {}", other.base.name)
            }
            Ok(_) => return self.pass("listener", format!("port {port} selects {name}")),
            Err(cause) => cause,
        };
        self.fail(
            "listener",
            cause,
            format!("ALTER {} PORT({port})", self.channel()),
        );
    }

    fn check_certificate(&mut self, peer: &PeerInfo) -> bool {
        let name = subject(peer);
        let verified = self
            .security
            .host
            .tls()
            .filter(|_| !peer.chain.is_empty())
            .map(|tls| tls.current().verify_client_again(&peer.chain));
        match verified {
            None if peer.certificate.is_none() => self.pass("certificate", "the client sends none"),
            None => self.pass("certificate", format!("{name} is assumed to be valid")),
            Some(Ok(())) => self.pass(
                "certificate",
                format!("{name} is trusted, valid now and not revoked"),
            ),
            Some(Err(cause)) => {
                let remedy = format!(
                    "ferrymq cert client '{}' --dir CA_DIRECTORY --out client",
                    name.replace('\'', "'\\''")
                );
                self.fail("certificate", format!("{name}: {cause}; the client needs a current certificate from an authority in tls.ca"), remedy);
                return false;
            }
        }
        true
    }

    fn admit(&mut self, applicant: &Applicant) -> Option<Arc<Principal>> {
        let objects = self.handle.objects();
        match applicant.admit(self.security, &objects) {
            Ok(admitted) => {
                self.describe(applicant, &admitted);
                Some(admitted.mapping.user)
            }
            Err(denial) => {
                self.describe_denial(applicant, denial);
                None
            }
        }
    }

    /// REST and the console have no channel: the client signs in with a password, or else with its certificate.
    fn admit_to_rest(&mut self, applicant: &Applicant) -> Option<Arc<Principal>> {
        let (objects, address) = (self.handle.objects(), applicant.peer.address.ip());
        let mapping = match &applicant.credentials {
            Credentials::Valid(user) => apply_rest_rules(&objects, address, user),
            Credentials::Invalid { user, cause } => Err(Denial::invalid_credentials(user, cause)),
            Credentials::Absent if applicant.peer.certificate.is_some() => {
                apply_rest_rules(&objects, address, &applicant.own)
            }
            Credentials::Absent => Err(Denial::new(
                Check::CredentialsSent,
                "REST needs a certificate, a user and password, or a token",
            )),
        };
        match mapping {
            Ok(mapping) => {
                let rule = mapping
                    .rule
                    .map_or_else(|| "no record".to_owned(), describe_rule);
                self.pass("CHLAUTH", format!("{rule} matches"));
                Some(mapping.user)
            }
            Err(denial) => {
                self.describe_denial(applicant, denial);
                None
            }
        }
    }

    fn describe(&mut self, applicant: &Applicant, admitted: &Admitted<'_>) {
        if let Some(channel) = admitted.channel {
            let base = &channel.base;
            let (name, alter) = (
                quote(base.name.as_str()),
                format!("ALTER {}", self.channel()),
            );
            if applicant.is_amqp {
                self.check_listener(&base.name);
            }
            if (self.is_stopped)(&base.name) {
                self.fail(
                    "channel",
                    "the channel is stopped",
                    format!("START CHANNEL({name})"),
                );
            } else if channel.max_instances == 0 || channel.max_instances_per_client == 0 {
                self.fail(
                    "channel",
                    "MAXINST or MAXINSTC is 0",
                    format!("{alter} MAXINST(100) MAXINSTC(100)"),
                );
            } else if base.ssl_cipher.is_empty() {
                self.pass("channel", format!("{} is defined", base.name));
            } else if applicant.peer.tls {
                self.pass(
                    "channel",
                    format!(
                        "{} is defined; the client must negotiate SSLCIPH({})",
                        base.name, base.ssl_cipher
                    ),
                );
            } else {
                self.fail(
                    "channel",
                    "SSLCIPH requires TLS, and the node has no [tls]",
                    format!("{alter} SSLCIPH(' ')"),
                );
            }
            self.pass(
                "SSLPEER",
                format!(
                    "SSLCAUTH and SSLPEER({}) are satisfied",
                    quote(&base.ssl_peer_name)
                ),
            );
            let rule = admitted
                .mapping
                .rule
                .map_or_else(|| "no record".to_owned(), describe_rule);
            self.pass("CHLAUTH", format!("{rule} matches"));
            for rule in &admitted.mapping.warnings {
                self.pass("CHLAUTH", only_warns(rule));
            }
        } else {
            self.pass(
                "channel",
                "not defined; loopback connections without TLS need none",
            );
        }
        let (check, user) = (
            admitted.credential_check.as_str(),
            &admitted.mapping.user.name,
        );
        self.pass(
            "CONNAUTH",
            format!("the credential check is {check}; the connection runs as '{user}'"),
        );
    }

    fn has_account(&self) -> bool {
        let users = self.security.host.metadata().users();
        users.contains_key(&self.request.user)
    }

    fn describe_denial(&mut self, applicant: &Applicant, denial: Denial) {
        let channel = self.channel();
        let quoted = |name: &str| format!("'{}'", name.replace('\'', "'\\''"));
        let user = quoted(&self.request.user);
        let (check, remedy) = match denial.check {
            Check::ChannelNamed | Check::ChannelDefined => ("channel", format!("DEFINE {channel}")),
            Check::Enforceable { remedy } => ("channel", remedy),
            Check::CipherSpec | Check::CertificateLabel | Check::Role => ("channel", String::new()),
            Check::Trust => ("certificate", String::new()),
            Check::PeerName => match subject_pattern(&applicant.peer).as_deref().map(quote) {
                Some(pattern) => ("SSLPEER", format!("ALTER {channel} SSLPEER({pattern})")),
                None => (
                    "SSLPEER",
                    format!("ALTER {channel} SSLCAUTH(OPTIONAL) SSLPEER(' ')"),
                ),
            },
            Check::Rule(rule) => ("CHLAUTH", unblock(&rule, applicant)),
            Check::BlockedUser { profile, entries } => (
                "CHLAUTH",
                format!(
                    "SET CHLAUTH({}) TYPE(BLOCKUSER) USERLIST({}) ACTION(REMOVE)",
                    quote(&profile),
                    quoted_list(&entries)
                ),
            ),
            Check::AuthInfo => (
                "channel",
                "ALTER QMGR CONNAUTH(SYSTEM.DEFAULT.AUTHINFO.IDPWOS)".to_owned(),
            ),
            Check::CredentialsSent => (
                "CONNAUTH",
                "ferrymq auth user add NAME  # then connect with --user NAME".to_owned(),
            ),
            Check::CredentialsValid if self.has_account() => {
                ("CONNAUTH", format!("ferrymq auth user enable {user}"))
            }
            Check::CredentialsValid if user.contains(':') => (
                "CONNAUTH",
                format!("ferrymq auth user add {user} --no-password"),
            ),
            Check::UserEnabled(name) => (
                "certificate",
                format!("ferrymq auth user enable {}", quoted(&name)),
            ),
            Check::UserNamed => ("CONNAUTH", format!("ALTER {channel} MCAUSER('guest')")),
            Check::CredentialsValid => ("CONNAUTH", format!("ferrymq auth user add {user}")),
        };
        let has_channel = !["", REST_PROFILE].contains(&self.request.channel.as_str());
        let are_made = has_channel && check != "certificate";
        for earlier in ["channel", "SSLPEER", "CHLAUTH"]
            .into_iter()
            .take_while(|earlier| are_made && *earlier != check)
        {
            self.pass(earlier, "passed");
        }
        self.fail(check, denial.cause, remedy);
    }

    fn check_authority(&mut self, asker: &Asker, destination: &Destination, wanted: &[Authority]) {
        let (handle, objects) = (self.handle, self.handle.objects());
        if !matches!(destination, Destination::Other(..))
            && asker.may_set_context(handle, wanted).is_err()
        {
            let cause = "only administrators may set message context while AUTHREC is not ENABLED";
            self.fail("AUTHREC", cause, "ALTER QMGR AUTHREC(ENABLED)");
        }
        let (checked, names) = match destination {
            Destination::Queue(name) => {
                if let Err(policy) = crate::authorities::check_policies(handle, name, wanted) {
                    self.fail("AUTHREC", policy.cause, policy.remedy);
                }
                let names = opened(&objects, &name.queue, name.queue_manager.as_ref());
                (asker.check_open(handle, name, wanted), names)
            }
            Destination::Topic(topic) => (
                asker.check_topic(handle, topic, wanted),
                handle.authorities().topic_objects(&objects, topic),
            ),
            Destination::Other(kind, name) => {
                let names = vec![(*kind, name.clone())];
                (asker.check(handle, &names, wanted), names)
            }
        };
        let Err(refusal) = checked else {
            // Any one of them can allow it.
            let allowing = names.into_iter().find(|it| {
                asker
                    .check(handle, std::slice::from_ref(it), wanted)
                    .is_ok()
            });
            let (kind, name) =
                allowing.unwrap_or_else(|| (destination.kind(), self.request.object.clone()));
            let asked = if wanted.is_empty() {
                "authority".to_owned()
            } else {
                words(wanted)
            };
            let basis = asker.basis(&objects, kind, &handle.dynamic_names().stored(kind, &name));
            return self.pass(
                "AUTHREC",
                format!("{asked} for {} '{name}': {basis}", kind.type_word()),
            );
        };
        let remedy = match refusal.user.as_str() {
            "" => format!("ALTER {} MCAUSER('guest')", self.channel()),
            _ => grant_command(&objects, &refusal),
        };
        self.fail("AUTHREC", refusal.to_string(), remedy);
    }

    fn pass(&mut self, check: &str, detail: impl Into<String>) {
        self.steps.push(pb::AccessStep {
            check: check.to_owned(),
            passed: true,
            detail: detail.into(),
            remedy: String::new(),
        });
    }

    fn fail(&mut self, check: &str, detail: impl Into<String>, remedy: impl Into<String>) {
        self.steps.push(pb::AccessStep {
            check: check.to_owned(),
            passed: false,
            detail: detail.into(),
            remedy: remedy.into(),
        });
    }
}

/// The command that gives a user the authorities that it was refused.
fn grant_command(objects: &QueueManager, refusal: &Refusal) -> String {
    let (kind, name) = &refusal.object;
    let profile = if *kind == AuthorityObject::QueueManager {
        String::new()
    } else {
        format!("PROFILE({}) ", quote(name))
    };
    // The new record hides the user's generic ones for this object, so it repeats what they grant.
    let user = Entity::Principal(refusal.user.clone());
    let (_, listed) = entity_rights(objects, &user, *kind, name);
    let own = &listed & &rights(objects, &User::of(&user), *kind, name);
    format!(
        "SET AUTHREC {profile}OBJTYPE({}) PRINCIPAL({}) AUTHADD({})",
        kind.type_word(),
        quote(&refusal.user),
        words(&(&own | &refusal.missing))
    )
}

/// The checks of a real connection that this request cannot make, each with what it would take.
fn unchecked(request: &pb::ExplainAccessRequest, peer: &PeerInfo, is_rest: bool) -> Vec<String> {
    let (has_channel, has_certificate) = (!request.channel.is_empty(), peer.certificate.is_some());
    let all = [
        (
            !has_channel,
            "SSLPEER, CHLAUTH, CONNAUTH and MCAUSER, which can refuse the client or change its user; name a channel",
        ),
        (
            !has_channel && !has_certificate && request.groups.is_empty(),
            "the groups that a certificate or a token gives the user; name them, or the certificate",
        ),
        (
            has_certificate && peer.chain.is_empty(),
            "the certificate's CA, dates and revocation; give its file with `ferrymq auth explain --client-cert`",
        ),
        (
            has_channel && !request.user.is_empty(),
            "the password or token, which is taken as correct",
        ),
        (
            !peer.tls && request.user.is_empty(),
            "the client's operating-system user, which is taken to be the node's own",
        ),
        (
            has_channel && !is_rest && peer.tls,
            "SSLCIPH and CERTLABL, which need a handshake",
        ),
    ];
    let applying = all.into_iter().filter(|(applies, _)| *applies);
    applying.map(|(_, text)| text.to_owned()).collect()
}

/// The command that admits this client past a record. It adds a narrower record where it can, so that others stay blocked.
fn unblock(rule: &ChannelRule, applicant: &Applicant) -> String {
    let address = applicant.peer.address.ip();
    if rule.rule_type == ChannelRuleType::BlockAddress {
        let matching = rule.addresses.iter().filter(|text| {
            AddressPattern::parse(text)
                .ok()
                .is_none_or(|pattern| pattern.matches(address))
        });
        return format!(
            "SET CHLAUTH({}) TYPE(BLOCKADDR) ADDRLIST({}) ACTION(REMOVE)",
            quote(&rule.profile),
            quoted_list(matching)
        );
    }
    let mut same = rule.clone();
    same.profile.clone_from(&applicant.channel);
    same.user_source = UserSource::Channel;
    let mut narrower = same.clone();
    match subject_pattern(&applicant.peer) {
        Some(pattern) => {
            narrower.rule_type = ChannelRuleType::PeerName;
            narrower.peer_name = pattern;
            narrower.client_user.clear();
            narrower.address.clear();
        }
        None => narrower.address = address.to_string(),
    }
    let admitting = if takes_precedence(&narrower, rule) {
        narrower
    } else {
        same
    };
    format!("SET {} ACTION(REPLACE)", describe_rule(&admitting))
}

fn certificate(request: &pb::ExplainAccessRequest) -> Result<Option<PeerCertificate>, String> {
    if let Some(der) = request.certificates.first() {
        return PeerCertificate::from_der(der)
            .map(Some)
            .map_err(|cause| format!("invalid certificate: {cause}"));
    }
    if request.subject.is_empty() {
        return Ok(None);
    }
    let name = |field: &str, text: &str| {
        parse_distinguished_name(text).map_err(|cause| format!("invalid {field}: {cause}"))
    };
    Ok(Some(PeerCertificate {
        subject: name("subject", &request.subject)?,
        issuer: if request.issuer.is_empty() {
            Default::default()
        } else {
            name("issuer", &request.issuer)?
        },
        serial: Vec::new(),
        not_before: Timestamp::ZERO,
        not_after: Timestamp::ZERO,
        der: Vec::new(),
    }))
}

/// The authorities that the request asks about.
fn wanted(
    request: &pb::ExplainAccessRequest,
    kind: AuthorityObject,
) -> Result<Vec<Authority>, String> {
    let mut wanted = Vec::new();
    for word in &request.authorities {
        let word = super::shorten(word, 32).to_ascii_uppercase();
        wanted.extend(
            kind.authorities(&word).ok_or_else(|| {
                format!("'{word}' is not an authority for a {}", kind.type_word())
            })?,
        );
    }
    Ok(wanted)
}

fn subject_pattern(peer: &PeerInfo) -> Option<String> {
    Some(PeerPattern::of_subject(&peer.certificate.as_ref()?.subject)?.to_string())
}

fn quoted_list<'a>(items: impl IntoIterator<Item = &'a String>) -> String {
    Vec::from_iter(items.into_iter().map(|item| quote(item))).join(",")
}

fn words<'a>(authorities: impl IntoIterator<Item = &'a Authority>) -> String {
    Vec::from_iter(authorities.into_iter().map(|it| it.type_word())).join(",")
}
