//! Admission of an application to a queue manager.

use std::sync::Arc;

use ferrymq_authority::{Permission, User};
use ferrymq_objects::{
    Authority, AuthorityObject, Channel, CredentialCheck, QUEUE_MANAGER_PROFILE, QueueManager,
    ServerConnectionChannel,
};
use ferrymq_proto::status::CallError;
use ferrymq_transport::{Condition, PeerInfo};
use ferrymq_types::{ChannelName, QueueManagerName, ReasonCode};
use tracing::warn;

use super::admission::{
    Admitted, Applicant, Check, Denial, NO_AMQP_CHANNEL, apply_rest_rules, check_cipher_spec,
    check_label,
};
use super::principal::{Credentials, Principal};
use super::{Call, Security, refused, select_amqp_channel, shorten, subject};
use crate::audit::{Action, Actor, Interface};
use crate::authorities::{Access, Asker, Attempt, lack_of};
use crate::engine_thread::handle::QueueManagerHandle;
use crate::failures::call_error;
use crate::instances::{Connected, Instance, Limits, Traffic, Unavailable};

/// Bytes of `UserIdentifier`.
const USER_LENGTH_MAX: usize = 12;
/// Bytes of `PutApplName`.
const APPLICATION_LENGTH_MAX: usize = 28;

/// What a listener knows of an application that wants to connect.
#[derive(Debug, Clone, Copy)]
pub struct Arrival<'a> {
    pub call: &'a Arc<Call>,
    /// A user of REST or the console needs none.
    pub peer: Option<&'a PeerInfo>,
    /// The operating-system user of a bindings connection.
    pub os_user: Option<&'a User>,
    /// A client of `listen.amqp` names none: the port selects one.
    pub channel: Option<&'a str>,
    pub application: &'a str,
}

impl<'a> Arrival<'a> {
    /// What a request says about its application. The bindings listener has put the operating-system user into its extensions.
    pub fn of<T>(request: &'a tonic::Request<T>) -> Result<Self, CallError> {
        let text = |key| {
            let value = request.metadata().get(key);
            value.map(|value| value.to_str().unwrap_or_default())
        };
        Ok(Self {
            call: Call::of(request)?,
            peer: request.extensions().get(),
            os_user: request.extensions().get(),
            channel: text("ferrymq-channel"),
            application: text("ferrymq-app-name").unwrap_or_default(),
        })
    }

    /// Whether it names a channel, or comes from REST or the console and needs none.
    pub fn can_connect(&self) -> bool {
        self.channel.is_some() || self.is_signed_in()
    }

    fn is_signed_in(&self) -> bool {
        !matches!(
            self.call.origin.interface,
            Interface::Grpc | Interface::Amqp
        )
    }
}

/// An application that was let in.
#[derive(Debug)]
pub struct Client {
    /// What its messages carry as `UserIdentifier`.
    pub user: String,
    /// Who it is, for what it may do; its messages carry the name of its application as `PutApplName`.
    pub asker: Asker,
    /// Bytes of the longest message that its channel takes, properties included; `None` is as the queue manager does.
    pub message_length_max: Option<u32>,
    /// Its place among those that use the channel.
    instance: Option<Instance>,
    /// Keeps the checks of its open connection in force.
    _call: Arc<Call>,
}

impl Client {
    /// Checks the `CONNECT` authority.
    fn connect(
        handle: &QueueManagerHandle,
        call: &Arc<Call>,
        asker: Asker,
    ) -> Result<Self, CallError> {
        let queue_manager = (AuthorityObject::QueueManager, QUEUE_MANAGER_PROFILE);
        asker
            .may(
                handle,
                Attempt::Connect,
                queue_manager,
                &[Authority::Connect],
            )
            .map_err(|failure| call_error(failure, handle.name()))?;
        Ok(Self {
            user: shorten(&asker.user.name, USER_LENGTH_MAX),
            asker,
            message_length_max: None,
            instance: None,
            _call: Arc::clone(call),
        })
    }

    /// The server-connection channel that it uses; on loopback without TLS it needs none.
    pub fn channel(&self) -> Option<&ChannelName> {
        self.instance.as_ref().map(Instance::channel)
    }

    /// Where what goes over its connection is counted, if it uses a channel.
    pub fn traffic(&self) -> Option<&Traffic> {
        self.instance.as_ref().map(Instance::traffic)
    }
}

/// Admits an application, and ends its connection if a later change of the definitions or of its user would refuse it.
///
/// # Errors
/// 2035; 2537 if the channel is full or stopped.
pub fn authorize_client(
    security: &Arc<Security>,
    handle: &QueueManagerHandle,
    arrival: Arrival<'_>,
) -> Result<Client, CallError> {
    let call = arrival.call;
    let application = shorten(arrival.application, APPLICATION_LENGTH_MAX);
    if arrival.is_signed_in() {
        return admit_signed_in(security, handle, call, application);
    }
    let peer = arrival.peer.ok_or_else(refused)?;
    peer.name_application(&application);
    let own = match peer.os_user_id {
        Some(_) => Principal::of_os_user(arrival.os_user.ok_or_else(refused)?),
        None => Principal::of_peer(peer, &security.certificate_roles),
    };
    let is_amqp = call.origin.interface == Interface::Amqp;
    let has_amqp_channel = is_amqp && arrival.channel.is_none();
    let channel = if has_amqp_channel {
        amqp_channel(security, handle, call, peer)?
    } else {
        // One byte more than a name can have, so that a longer name matches no channel.
        shorten(
            arrival.channel.unwrap_or_default(),
            ChannelName::LENGTH_MAX + 1,
        )
    };
    let credentials = match &call.credentials {
        // Minutes can pass between SASL and the open.
        Credentials::Valid(user) if is_amqp && !security.authenticator.is_current(user) => {
            let cause = "the account has changed or the token has expired since the sign-in";
            Credentials::invalid(&user.name, cause)
        }
        credentials => credentials.clone(),
    };
    let applicant = Applicant {
        peer: peer.clone(),
        channel,
        is_amqp: has_amqp_channel,
        own: Arc::new(own),
        credentials,
    };
    admit_connection(security, handle, call, applicant, application)
}

/// Whether each of these queue managers would refuse an AMQP client for its wrong credentials. That is then logged and audited.
pub fn refuse_credentials(
    security: &Security,
    queue_managers: &[Arc<QueueManager>],
    call: &Call,
    peer: &PeerInfo,
) -> bool {
    let Credentials::Invalid { user, .. } = &call.credentials else {
        return false;
    };
    let port = peer.local_address.map_or(0, |address| address.port());
    let denials = queue_managers.iter().map(|objects| {
        let channel = select_amqp_channel(objects, port, |_| false).ok()?;
        let applicant = amqp_applicant(security, channel, call, peer);
        let denial = applicant.admit(security, objects).err()?;
        matches!(denial.check, Check::CredentialsValid).then_some((objects, applicant, denial))
    });
    let all: Option<Vec<_>> = denials.collect();
    let Some((objects, applicant, denial)) = all.into_iter().flatten().next() else {
        return false;
    };
    let action = Action::on(
        "connect",
        objects.attributes.name.as_str(),
        &applicant.channel,
    );
    denial.report(&security.actor(user, call.origin), action);
    call.delay_response(super::operator::failure_delay_of(objects));
    true
}

fn amqp_applicant(
    security: &Security,
    channel: Option<&ServerConnectionChannel>,
    call: &Call,
    peer: &PeerInfo,
) -> Applicant {
    Applicant {
        peer: peer.clone(),
        channel: channel.map_or_else(String::new, |it| it.base.name.to_string()),
        is_amqp: true,
        own: Arc::new(Principal::of_peer(peer, &security.certificate_roles)),
        credentials: call.credentials.clone(),
    }
}

/// Lets an AMQP client learn where a queue manager runs, if its definitions admit the client at `port`, its listener there, or
/// on the server-connection channel that it has `named`.
///
/// # Errors
/// 2035, which is logged and audited.
pub fn authorize_redirect(
    security: &Security,
    name: &QueueManagerName,
    port: u16,
    named: Option<&str>,
    call: &Call,
    peer: &PeerInfo,
) -> Result<(), CallError> {
    let objects = security.objects(name).ok_or_else(refused)?;
    // Only the other node knows which channels are stopped, so one of several candidates is enough.
    let select = |only: &ChannelName| {
        select_amqp_channel(&objects, port, |it| it != only)
            .ok()
            .flatten()
    };
    let amqp = objects
        .channels
        .iter()
        .filter(|it| matches!(it.1, Channel::Amqp(_)));
    let mut channels = Vec::from_iter(
        amqp.filter_map(|(it, _)| select(it).filter(|found| found.base.name == *it)),
    );
    let mut channel = channels.pop();
    loop {
        let mut applicant = amqp_applicant(security, channel, call, peer);
        if let Some(named) = named {
            applicant.channel = shorten(named, ChannelName::LENGTH_MAX + 1);
            applicant.is_amqp = false;
            channels.clear();
        }
        let Err(denial) = admit_elsewhere(security, &applicant, &objects) else {
            return Ok(());
        };
        channel = channels.pop();
        if channel.is_none() {
            if matches!(applicant.credentials, Credentials::Invalid { .. }) {
                call.delay_response(super::operator::failure_delay_of(&objects));
            }
            let action = Action::on("connect", name.as_str(), &applicant.channel);
            let user = applicant
                .credentials
                .user()
                .map_or_else(|| subject(peer), str::to_owned);
            return Err(denial.report(&security.actor(&user, call.origin), action));
        }
    }
}

/// Every check but those of the TLS handshake, which the client repeats at the other node.
fn admit_elsewhere(
    security: &Security,
    applicant: &Applicant,
    objects: &QueueManager,
) -> Result<(), Denial> {
    let user = applicant.admit(security, objects)?.mapping.user;
    let access = Access::through_channel(user.roles.clone());
    if Asker::new(user.to_user(), String::new(), access, None).could_connect(objects) {
        return Ok(());
    }
    let object = (AuthorityObject::QueueManager, QUEUE_MANAGER_PROFILE);
    let cause = lack_of(&user.name, &[Authority::Connect], object);
    Err(Denial::new(Check::Role, cause))
}

/// The user whose authority records decide an administrative call of `caller`. It is admitted as an application would be, so that
/// these calls are no way around the checks of a channel.
pub(super) fn admit_operator(
    security: &Security,
    objects: &QueueManager,
    arrival: Arrival<'_>,
    caller: &Arc<Principal>,
) -> Result<Arc<Principal>, Denial> {
    let call = arrival.call;
    let user = match arrival.peer.filter(|_| !arrival.is_signed_in()) {
        None => apply_rest_rules(objects, call.origin.address.ip(), caller)?.user,
        Some(peer) => {
            let channel = arrival.channel.unwrap_or_default();
            let applicant = Applicant {
                peer: peer.clone(),
                channel: shorten(channel, ChannelName::LENGTH_MAX + 1),
                is_amqp: false,
                own: Arc::new(Principal::of_peer(peer, &security.certificate_roles)),
                credentials: call.credentials.clone(),
            };
            admit(security, &applicant, objects)?.mapping.user
        }
    };
    // A channel that does not adopt the credentials must neither make the caller an administrator nor lift the limits of a role.
    if user.may(Permission::Administer) || (!caller.roles.is_empty() && user.name != caller.name) {
        let cause = format!("the channel runs as '{}', not as the caller", user.name);
        return Err(Denial::new(Check::Role, cause));
    }
    Ok(user)
}

/// The name of an AMQP client's channel; empty on loopback without TLS if there is none.
///
/// The error is 2537, not 2035: it can pass while an operator replaces a channel, and JMS clients never retry a security error.
fn amqp_channel(
    security: &Security,
    handle: &QueueManagerHandle,
    call: &Call,
    peer: &PeerInfo,
) -> Result<String, CallError> {
    let port = peer.local_address.map_or(0, |address| address.port());
    let is_stopped = |name: &ChannelName| handle.instances().is_stopped(name);
    let cause = match select_amqp_channel(&handle.objects(), port, is_stopped) {
        Ok(Some(channel)) => return Ok(channel.base.name.to_string()),
        Ok(None) if !peer.tls => return Ok(String::new()),
        Ok(None) => NO_AMQP_CHANNEL.to_owned(),
        Err(cause) => cause,
    };
    let action = Action::on("connect", handle.name().as_str(), "");
    let actor = security.actor(&subject(peer), call.origin);
    Err(CallError {
        reason: ReasonCode::CHANNEL_NOT_AVAILABLE,
        ..Denial::new(Check::ChannelNamed, cause).report(&actor, action)
    })
}

/// No channel has vetted a user of REST or the console, so only roles and authority records grant anything.
fn admit_signed_in(
    security: &Security,
    handle: &QueueManagerHandle,
    call: &Arc<Call>,
    application: String,
) -> Result<Client, CallError> {
    let Credentials::Valid(principal) = &call.credentials else {
        return Err(refused());
    };
    let actor = security.actor(&principal.name, call.origin);
    let action = Action::on("connect", handle.name().as_str(), "");
    let (objects, address) = (handle.objects(), call.origin.address);
    let mapping = apply_rest_rules(&objects, address.ip(), principal)
        .map_err(|denial| denial.report(&actor, action))?;
    mapping.log_warnings_of(action, address, || principal.name.clone());
    let principal = &mapping.user;
    let access = Access::granted_only(principal.roles.clone());
    let asker = Asker::new(principal.to_user(), application, access, Some(actor));
    Client::connect(handle, call, asker)
}

fn admit_connection(
    security: &Arc<Security>,
    handle: &QueueManagerHandle,
    call: &Arc<Call>,
    applicant: Applicant,
    application: String,
) -> Result<Client, CallError> {
    let (objects, peer) = (handle.objects(), &applicant.peer);
    let action = Action::on("connect", handle.name().as_str(), &applicant.channel);
    let own_name = || {
        if peer.tls {
            subject(peer)
        } else {
            applicant.own.name.clone()
        }
    };
    let deny = |denial: Denial| {
        if matches!(applicant.credentials, Credentials::Invalid { .. }) {
            call.delay_response(super::operator::failure_delay_of(&objects));
        }
        let name = applicant
            .credentials
            .user()
            .map_or_else(own_name, str::to_owned);
        denial.report(&security.actor(&name, call.origin), action)
    };
    let admitted = admit(security, &applicant, &objects).map_err(deny)?;
    if let Some(channel) = admitted.channel {
        check_label(&objects, &channel.base, peer).map_err(deny)?;
    }
    admitted.mapping.log_warnings(action, peer);

    let name = authenticated(&applicant, &admitted).map_or_else(own_name, |user| user.name.clone());
    let actor = security.actor(&name, call.origin);
    let user = &admitted.mapping.user;
    let access = Access::through_channel(user.roles.clone());
    let asker = Asker::new(user.to_user(), application, access, Some(actor.clone()));
    let mut client = Client::connect(handle, call, asker)?;
    if let Some(channel) = admitted.channel {
        client.instance = Some(take_instance(handle, channel, peer, &client.asker)?);
        client.message_length_max = Some(channel.base.max_message_length).filter(|max| *max != 0);
    }
    call.keep(require_admission(
        Arc::clone(security),
        handle.name().clone(),
        applicant,
        actor,
    ));
    Ok(client)
}

fn admit<'a>(
    security: &Security,
    applicant: &Applicant,
    objects: &'a QueueManager,
) -> Result<Admitted<'a>, Denial> {
    let admitted = applicant.admit(security, objects)?;
    if let Some(channel) = admitted.channel {
        check_cipher_spec(&channel.base, &applicant.peer)?;
    }
    Ok(admitted)
}

/// The user whose credentials counted in the admission.
fn authenticated<'a>(applicant: &'a Applicant, admitted: &Admitted<'_>) -> Option<&'a Principal> {
    match &applicant.credentials {
        Credentials::Valid(user) if admitted.credential_check != CredentialCheck::None => {
            Some(user)
        }
        _ => None,
    }
}

fn require_admission(
    security: Arc<Security>,
    queue_manager: QueueManagerName,
    applicant: Applicant,
    actor: Actor,
) -> Condition {
    applicant.peer.clone().require(move || {
        let objects = security
            .objects(&queue_manager)
            .ok_or("the queue manager was deleted")?;
        let admitted = admit(&security, &applicant, &objects).map_err(|denial| denial.cause);
        let checked = admitted.and_then(|admitted| {
            authenticated(&applicant, &admitted)
                .map_or(Ok(()), |user| security.authenticator.check_account(user))
        });
        checked.inspect_err(|cause| {
            let action = Action::on("disconnect", queue_manager.as_str(), &applicant.channel);
            actor.refused(action.with(cause));
        })
    })
}

/// Counts the connection against `MAXINST` and `MAXINSTC`.
fn take_instance(
    handle: &QueueManagerHandle,
    channel: &ServerConnectionChannel,
    peer: &PeerInfo,
    asker: &Asker,
) -> Result<Instance, CallError> {
    let name = &channel.base.name;
    let (total, per_client) = (channel.max_instances, channel.max_instances_per_client);
    let who = || Connected {
        peer: peer.clone(),
        user: asker.user.name.clone(),
        application: asker.application.clone(),
        since: handle.clock().now(),
        traffic: Traffic::default(),
    };
    let taken = handle
        .instances()
        .take(name, peer.address, Limits { total, per_client }, who);
    taken.map_err(|why| {
        let (id, why) = match why {
            Unavailable::Total => ("AMQ9489E", format!("MAXINST({total}) of the channel is reached")),
            Unavailable::PerClient => ("AMQ9490E", format!("MAXINSTC({per_client}) of the channel is reached")),
            Unavailable::Stopped => ("AMQ9558E", "the channel was stopped".to_owned()),
        };
        warn!(id, qmgr = %handle.name(), address = %peer.address, channel = %name, "client refused: {why}");
        CallError::new(ReasonCode::CHANNEL_NOT_AVAILABLE, Some(name.to_string()), None)
    })
}
