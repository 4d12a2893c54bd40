//! The two `open` frames of a connection (2.7.1), with the capabilities and properties that JMS clients use.

use std::time::Duration;

use fe2o3_amqp_types::definitions::Fields;
use fe2o3_amqp_types::performatives::{ChannelMax, MaxFrameSize, Open};
use serde_amqp::Value;
use serde_amqp::primitives::{Array, Symbol};

use crate::Limits;
use crate::terminus::{SHARED_SUBSCRIPTIONS, has};

const SOLE_CONNECTION: &str = "sole-connection-for-container";

/// The `channel-max` of Proton C, unless its application lowers it.
pub(crate) const PROTON_CHANNEL_MAX: u16 = 32767;

/// What every connection offers. The owner provides them.
const CAPABILITIES: [&str; 4] = [
    SOLE_CONNECTION,
    "ANONYMOUS-RELAY",
    "DELAYED_DELIVERY",
    SHARED_SUBSCRIPTIONS,
];

/// What a peer says about itself when it opens a connection. None of it is verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenRequest {
    /// Its name; the JMS client id.
    pub container_id: String,
    /// The virtual host. Most clients send the host of their URL.
    pub hostname: Option<String>,
    /// No other connection may have this container id; see [`Error::container_id_in_use`](crate::Error::container_id_in_use).
    pub is_sole_connection: bool,
    /// Its properties that are text, such as `product` and `version`.
    pub properties: Vec<(String, String)>,
}

impl OpenRequest {
    /// Whether the peer calls itself Qpid JMS.
    #[must_use]
    pub fn is_qpid_jms(&self) -> bool {
        self.property("product") == Some("QpidJMS")
    }

    /// The value of one of its [properties](Self::properties).
    #[must_use]
    pub fn property(&self, name: &str) -> Option<&str> {
        let found = self.properties.iter().find(|(own, _)| own == name);
        found.map(|(_, value)| value.as_str())
    }

    pub(crate) fn from_wire(open: Open) -> Self {
        let properties = open.properties.into_iter().flatten();
        let texts = properties.filter_map(|(name, value)| {
            if let Value::String(text) | Value::Symbol(Symbol(text)) = value {
                Some((name.0, text))
            } else {
                None
            }
        });
        Self {
            is_sole_connection: has(open.desired_capabilities.as_ref(), SOLE_CONNECTION),
            container_id: open.container_id,
            hostname: open.hostname,
            properties: texts.collect(),
        }
    }
}

/// Another listener, for a redirect or a failover list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// The DNS name or IP address.
    pub host: String,
    /// The port.
    pub port: u16,
    /// The virtual host to ask for there.
    pub hostname: String,
}

impl Endpoint {
    /// An endpoint whose virtual host is its host.
    #[must_use]
    pub fn new(host: &str, port: u16) -> Self {
        Self {
            host: host.to_owned(),
            port,
            hostname: host.to_owned(),
        }
    }

    pub(crate) fn fields(&self) -> impl Iterator<Item = (Symbol, Value)> {
        [
            ("network-host".into(), Value::String(self.host.clone())),
            ("port".into(), Value::Int(self.port.into())),
            ("hostname".into(), Value::String(self.hostname.clone())),
        ]
        .into_iter()
    }
}

/// The `open` that accepts a connection.
pub(crate) fn acceptance(
    container_id: String,
    failover: &[Endpoint],
    further: Vec<(&str, String)>,
    limits: &Limits,
) -> Open {
    let mut properties = Fields::new();
    for (name, text) in further {
        properties.insert(name.into(), Value::String(text));
    }
    properties.insert("product".into(), "FerryMQ".into());
    properties.insert("version".into(), env!("CARGO_PKG_VERSION").into());
    if !failover.is_empty() {
        let servers = failover.iter().map(|endpoint| {
            let fields = endpoint.fields();
            Value::Map(fields.map(|(k, v)| (Value::Symbol(k), v)).collect())
        });
        properties.insert(
            "failover-server-list".into(),
            Value::List(servers.collect()),
        );
    }
    open(container_id, properties, limits)
}

/// The `open` that must precede a `close`. Its property makes a client wait for the error.
pub(crate) fn refusal(limits: &Limits) -> Open {
    let mut properties = Fields::new();
    properties.insert("amqp:connection-establishment-failed".into(), true.into());
    open("FerryMQ".to_owned(), properties, limits)
}

fn open(container_id: String, properties: Fields, limits: &Limits) -> Open {
    let half = |timeout: Duration| u32::try_from(timeout.as_millis() / 2).unwrap_or(u32::MAX);
    Open {
        container_id,
        hostname: None,
        max_frame_size: MaxFrameSize(limits.frame_size_max),
        channel_max: ChannelMax(limits.sessions_max.saturating_sub(1)),
        idle_time_out: limits.idle_timeout.map(half),
        outgoing_locales: None,
        incoming_locales: None,
        offered_capabilities: Some(Array(CAPABILITIES.map(Symbol::from).into())),
        desired_capabilities: None,
        properties: Some(properties),
    }
}
