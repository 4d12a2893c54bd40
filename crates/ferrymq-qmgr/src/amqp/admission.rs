//! Who may connect over AMQP, to which queue manager, and with which settings.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ferrymq_amqp::{Credentials, Endpoint, Error, Limits, Mechanism, OpenRequest, Verdict};
use ferrymq_proto::status::CallError;
use ferrymq_transport::PeerInfo;
use ferrymq_types::QueueName;

use super::{error_of, is_outage, try_again};
use crate::application::{Applications, Caller};
use crate::replication::Replication;
use crate::security::{Arrival, Call, Security};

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
    security: Arc<Security>,
    replication: Arc<Replication>,
    applications: Applications,
}

impl Gate {
    pub(super) fn new(security: Arc<Security>, replication: Arc<Replication>) -> Self {
        Self {
            applications: Applications::new(security.clone(), replication.clone()),
            security,
            replication,
        }
    }

    pub(super) fn mechanisms(&self, _peer: &PeerInfo) -> Vec<Mechanism> {
        vec![Mechanism::Plain, Mechanism::XOauth2, Mechanism::Anonymous]
    }

    /// Verifies credentials. Whether wrong ones matter depends on the queue manager, which the peer names later.
    pub(super) async fn authenticate(
        &self,
        peer: &PeerInfo,
        credentials: &Credentials,
    ) -> Result<Arc<Call>, Verdict> {
        let authorization = match credentials {
            Credentials::Password { user, password } => Some(format!(
                "Basic {}",
                STANDARD.encode(format!("{user}:{password}"))
            )),
            Credentials::Token { token, .. } => Some(format!("Bearer {token}")),
            _ => None,
        };
        let call = Call::authenticate(&self.security, peer, authorization.as_deref()).await;
        call.map(Arc::new).map_err(|_| Verdict::Unavailable)
    }

    pub(super) async fn admit(
        &self,
        peer: &PeerInfo,
        call: &Arc<Call>,
        request: &OpenRequest,
    ) -> Result<Admission, Error> {
        let arrival = Arrival {
            call,
            peer: Some(peer),
            os_user: None,
            channel: None,
            application: &request.container_id,
        };
        let admitted = self
            .applications
            .admit(self.queue_manager(request), arrival);
        call.wait_before_answer().await;
        let caller = self.applications.connect(admitted.map_err(refusal)?).await;
        Ok(Admission {
            caller: caller.map_err(refusal)?,
            settings: Settings {
                idle_timeout: Limits::default().idle_timeout,
                topic_root: String::new(),
                temporary_model: "SYSTEM.DEFAULT.MODEL.QUEUE".to_owned(),
                temporary_name: "AMQP.*".to_owned(),
                automatic_model: None,
                authenticated_user: None,
            },
            failover: Vec::new(),
        })
    }

    /// The one that the virtual host names, or else the node's first: most clients send the host of their URL.
    fn queue_manager<'a>(&'a self, request: &'a OpenRequest) -> &'a str {
        let host = self.replication.host();
        let is_known = |text: &&str| {
            let name = host.resolve_name(text);
            name.is_some_and(|name| host.is_configured(&name) || host.is_replicated(&name))
        };
        let first = host.config().node.qmgrs.first().map(String::as_str);
        let named = request.hostname.as_deref().filter(is_known);
        named.or(first).unwrap_or_default()
    }
}

fn refusal(error: CallError) -> Error {
    if is_outage(error.reason) {
        try_again(error_of(&error).description())
    } else {
        error_of(&error)
    }
}
