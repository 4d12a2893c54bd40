//! Who may connect over AMQP, to which queue manager, and with which settings.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ferrymq_amqp::{Credentials, Endpoint, Error, Limits, Mechanism, OpenRequest, Verdict};
use ferrymq_cluster::replication::Replication;
use ferrymq_objects::{BASE_TOPIC, Channel, ConnectionAuthentication, QueueManager};
use ferrymq_proto::member_v1::RelayKind;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::channel_tls;
use ferrymq_runtime::security::{
    Arrival, Call, Interface, Security, authorize_redirect, refuse_credentials, select_amqp_channel,
};
use ferrymq_tls::{CipherSpec, HandshakeOptions};
use ferrymq_transport::PeerInfo;
use ferrymq_types::{ChannelName, QueueManagerName, QueueName, ReasonCode};

use super::failover::{active_replica, endpoint_at, other_replicas};
use super::port::{Port, named_channel, target};
use super::{error_of, try_again};
use crate::application::{Admitted, Applications, Caller, OptionNames};

/// What a connection's channel decides.
#[derive(Debug)]
pub(super) struct Settings {
    /// `AMQPKA`: the silence after which the peer is given up.
    pub(super) idle_timeout: Option<Duration>,
    /// `TPROOT`: the topic object whose string comes before every topic address. Empty is none.
    pub(super) topic_root: String,
    /// `TMPMODEL`.
    pub(super) temporary_model: String,
    /// `TMPQPRFX`, with its asterisk.
    pub(super) temporary_name: String,
    /// `AUTOQ`: the model of queues that are created on first use.
    pub(super) automatic_model: Option<QueueName>,
    /// A user whom messages may name as their sender, beside the one that the connection runs as.
    pub(super) authenticated_user: Option<String>,
}

/// A client that has signed in and asks to open its connection.
#[derive(Clone, Copy)]
pub(super) struct Applicant<'a> {
    pub(super) peer: &'a PeerInfo,
    pub(super) call: &'a Arc<Call>,
    pub(super) request: &'a OpenRequest,
}

/// A connection that was let in.
#[derive(Debug)]
pub(super) struct Admission {
    pub(super) caller: Caller,
    pub(super) settings: Settings,
    /// Where the peer may connect if this node fails.
    pub(super) failover: Vec<Endpoint>,
}

#[derive(Debug)]
pub(super) struct Gate {
    port: Port,
    security: Arc<Security>,
    replication: Arc<Replication>,
    applications: Applications,
}

impl Gate {
    pub(super) fn new(security: Arc<Security>, replication: Arc<Replication>, port: Port) -> Self {
        Self {
            port,
            applications: Applications::new(
                security.clone(),
                replication.clone(),
                &OptionNames::PLAIN,
            ),
            security,
            replication,
        }
    }

    /// Qpid JMS prefers `EXTERNAL` and then sends no password, so it is offered only if no queue manager can ask for one.
    pub(super) fn mechanisms(&self, peer: &PeerInfo) -> Vec<Mechanism> {
        let ignores_credentials = |objects: &Arc<QueueManager>| {
            objects.connection_authentication() == Ok(ConnectionAuthentication::OFF)
        };
        let has_external =
            peer.certificate.is_some() && self.reachable().iter().all(ignores_credentials);
        let always = [Mechanism::Plain, Mechanism::XOauth2, Mechanism::Anonymous];
        has_external
            .then_some(Mechanism::External)
            .into_iter()
            .chain(always)
            .collect()
    }

    /// The queue managers that a client can reach through this node: all.
    fn reachable(&self) -> Vec<Arc<QueueManager>> {
        let definitions = self.replication.host().metadata().definitions();
        definitions.queue_managers.values().cloned().collect()
    }

    /// `None` for a client that is sent to the other node instead: the Java library if it asks for that, and Qpid JMS if the operator
    /// has said where it reaches the nodes.
    pub(super) fn relay_kind(&self, request: &OpenRequest) -> Option<RelayKind> {
        let is_advertised = self.replication.host().config().advertise.amqp().is_some();
        match self.port {
            Port::Mq => {
                (request.property("ferrymq.redirect") != Some("true")).then_some(RelayKind::Library)
            }
            Port::Amqp => (!is_advertised || !request.is_qpid_jms()).then_some(RelayKind::Amqp),
        }
    }

    /// Applies `CERTLABL` and `SSLCIPH` to a handshake on `port`. The peer has named no queue manager yet, so they are those of the node's own.
    pub(super) fn adapt_handshake(&self, port: u16, options: &mut HandshakeOptions) {
        let Some(objects) = self.defined(self.replication.host().for_group()) else {
            return;
        };
        let local = self
            .replication
            .queue_managers()
            .local(&objects.attributes.name);
        let is_stopped = |name: &ChannelName| {
            local
                .as_ref()
                .is_some_and(|it| it.handle.instances().is_stopped(name))
        };
        let channel = select_amqp_channel(&objects, port, is_stopped)
            .ok()
            .flatten();
        let channel = channel.map(|channel| &channel.base);
        options.fallback_label = channel_tls::label(&objects, channel).map(str::to_owned);
        options.cipher_spec =
            channel.and_then(|channel| CipherSpec::parse(&channel.ssl_cipher).ok());
    }

    /// Verifies credentials. The peer names its queue manager later, so wrong ones are refused now only if they matter to all.
    pub(super) async fn authenticate(
        &self,
        peer: &PeerInfo,
        authorization: Option<&str>,
    ) -> Result<Arc<Call>, Verdict> {
        let call = Call::authenticate(&self.security, peer, Interface::Amqp, authorization).await;
        let call = call.map_err(|_| Verdict::Unavailable)?;
        // On `listen.mq` that also depends on the channel, which is not named yet. A relayed client is past its SASL.
        if self.port == Port::Amqp
            && peer.relayed.is_none()
            && refuse_credentials(&self.security, &self.reachable(), &call, peer)
        {
            call.wait_before_answer().await;
            return Err(Verdict::Refused);
        }
        Ok(Arc::new(call))
    }

    pub(super) async fn admit(
        &self,
        applicant: Applicant<'_>,
        name: Option<QueueManagerName>,
    ) -> Result<Admission, Error> {
        let Applicant {
            peer,
            call,
            request,
        } = applicant;
        let arrival = Arrival {
            call,
            peer: Some(peer),
            os_user: None,
            channel: named_channel(request),
            application: request
                .property("ferrymq.application")
                .unwrap_or(&request.container_id),
        };
        let name = name.ok_or_else(|| {
            let host = self.replication.host();
            let text = host.name_needed() + " as the virtual host, as in amqp.vhost=QM1";
            if host.hosted().len() > 1 {
                Error::from_reason(ReasonCode::Q_MGR_NAME_ERROR, &text)
            } else {
                try_again(&text)
            }
        })?;
        let refusal = |error| self.refusal(applicant, &name, &error);
        let admitted = self
            .applications
            .admit(name.as_str(), arrival)
            .map_err(refusal);
        call.wait_before_answer().await;
        let mut admitted = admitted?;
        // After a redirect the virtual host is a name, so the Java library sends its group separately.
        let group = request.hostname.as_deref().filter(|it| is_group(it));
        admitted.group = request
            .property("ferrymq.group")
            .or(group)
            .map(str::to_owned);
        admitted.host = request.property("ferrymq.host").map(str::to_owned);
        let settings = Settings::of(&admitted, call);
        Ok(Admission {
            caller: self.applications.connect(admitted).await.map_err(refusal)?,
            settings,
            failover: match self.port {
                Port::Amqp => other_replicas(&self.replication, &name),
                Port::Mq => Vec::new(),
            },
        })
    }

    /// The one that the virtual host names. Any other virtual host counts as no name, because most clients send the host of their URL.
    pub(super) fn queue_manager(&self, virtual_host: Option<&str>) -> Option<Arc<QueueManager>> {
        let (host, given) = (self.replication.host(), virtual_host.unwrap_or_default());
        let named = self.defined(QueueManagerName::new(given).ok());
        named.or_else(|| {
            self.defined(if is_group(given) {
                host.for_group()
            } else {
                host.resolve_name("")
            })
        })
    }

    fn defined(&self, name: Option<QueueManagerName>) -> Option<Arc<QueueManager>> {
        let definitions = self.replication.host().metadata().definitions();
        definitions.queue_managers.get(&name?).cloned()
    }

    /// Refuses a virtual host that, but for its case, names a uniform cluster, or another queue manager than the `chosen` one.
    /// A machine `qm1` may host QM1.
    pub(super) fn check_case(
        &self,
        request: &OpenRequest,
        chosen: Option<&QueueManager>,
    ) -> Result<(), Error> {
        let given = request.hostname.as_deref().unwrap_or_default();
        let is_meant = |name: &QueueManagerName| name.as_str().eq_ignore_ascii_case(given);
        let definitions = self.replication.host().metadata().definitions();
        let (kind, is_miscased) = if let Some(group) = given.strip_prefix('*') {
            let clusters = || {
                definitions
                    .queue_managers
                    .values()
                    .filter_map(|it| it.attributes.uniform_cluster())
            };
            let is_near = clusters().any(|it| it.as_str().eq_ignore_ascii_case(group));
            (
                "uniform cluster",
                is_near && clusters().all(|it| it.as_str() != group),
            )
        } else {
            let is_chosen = chosen.is_some_and(|it| is_meant(&it.attributes.name));
            (
                "queue manager",
                !is_chosen && definitions.queue_managers.keys().any(is_meant),
            )
        };
        if !is_miscased {
            return Ok(());
        }
        let text = format!(
            "virtual host {given} differs only in case from the name of a {kind}; give the exact name in amqp.vhost"
        );
        Err(Error::from_reason(ReasonCode::Q_MGR_NAME_ERROR, &text))
    }

    /// Refuses a client of the other listener. The Java library's virtual host is a group or an exact name, never that of a machine.
    pub(super) fn check_port(
        &self,
        request: &OpenRequest,
        chosen: Option<&QueueManager>,
    ) -> Result<(), Error> {
        self.port.check(request)?;
        let given = request.hostname.as_deref().unwrap_or_default();
        if self.port == Port::Amqp
            || given.starts_with('*')
            || chosen.is_some_and(|it| it.attributes.name.as_str() == given)
        {
            return Ok(());
        }
        let text =
            format!("this cluster has no queue manager {given}; check the name and the CCDT");
        Err(Error::from_reason(ReasonCode::Q_MGR_NAME_ERROR, &text))
    }

    /// Qpid JMS gives up for good on a security error. Every other refusal may pass, or may not apply at the client's next address.
    fn refusal(
        &self,
        applicant: Applicant<'_>,
        name: &QueueManagerName,
        error: &CallError,
    ) -> Error {
        if error.reason == ReasonCode::NOT_AUTHORIZED {
            return error_of(error);
        }
        if error.reason != ReasonCode::STANDBY_Q_MGR {
            return try_again(error_of(error).description());
        }
        if self.replication.host().is_removed() {
            // Of the surviving node, only the address of `listen.mq` is known.
            let address = error.object.as_deref().filter(|_| self.port == Port::Mq);
            let survivor = address.and_then(target).map(|it| endpoint_at(&it, name));
            let cause = Error::from_reason(error.reason, &error.text);
            return self.redirect(applicant, name, survivor.as_ref(), cause.description());
        }
        // The error's own text and address are for gRPC clients.
        let standby =
            Error::from_reason(error.reason, &format!("{name} is active on another node"));
        let active = active_replica(&self.replication, name, self.port);
        self.redirect(applicant, name, active.as_ref(), standby.description())
    }

    /// Sends a client that is not admitted yet to the node of a queue manager. A refusal is not final, because this node's definitions may be old.
    pub(super) fn redirect(
        &self,
        applicant: Applicant<'_>,
        name: &QueueManagerName,
        to: Option<&Endpoint>,
        text: &str,
    ) -> Error {
        let Some(to) = to else {
            return try_again(text);
        };
        let (call, peer, channel) = (
            applicant.call,
            applicant.peer,
            named_channel(applicant.request),
        );
        match authorize_redirect(&self.security, name, to.port, channel, call, peer) {
            Ok(()) if applicant.request.is_qpid_jms() => Error::redirect(to, text),
            // Proton and rhea give up for good on a redirect, and try their next address after this.
            Ok(()) => try_again(text).with_endpoint(to),
            Err(refusal) => try_again(error_of(&refusal).description()),
        }
    }
}

/// A client's credentials in the form of an `Authorization` header.
pub(super) fn authorization(peer: &PeerInfo, credentials: &Credentials) -> Option<String> {
    match credentials {
        Credentials::Password { user, password } => Some(format!(
            "Basic {}",
            STANDARD.encode(format!("{user}:{password}"))
        )),
        Credentials::Token { token, .. } => Some(format!("Bearer {token}")),
        _ => peer.relayed.as_ref()?.authorization.clone(),
    }
}

fn is_group(virtual_host: &str) -> bool {
    virtual_host.starts_with('*') && virtual_host != "*"
}

impl Settings {
    /// A connection without a channel gets the defaults of a new one.
    fn of(admitted: &Admitted, call: &Call) -> Self {
        let objects = admitted.queue_manager.objects();
        let channel = admitted
            .client
            .channel()
            .and_then(|name| objects.channels.get(name));
        let channel = channel.and_then(Channel::amqp).unwrap_or_default();
        let topic_root = Some(channel.topic_root).filter(|root| *root != BASE_TOPIC);
        Self {
            idle_timeout: match channel.keep_alive {
                None => Limits::default().idle_timeout,
                given => given.filter(|time| !time.is_zero()),
            },
            topic_root: topic_root.unwrap_or_default().to_owned(),
            temporary_model: channel.temporary_model.to_owned(),
            temporary_name: format!("{}*", channel.temporary_prefix),
            automatic_model: channel.automatic_model.and_then(|name| name.parse().ok()),
            authenticated_user: call.verified_user().map(str::to_owned),
        }
    }
}
