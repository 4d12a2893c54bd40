//! Opens connections to partners.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_authority::PeerPattern;
use ferrymq_channel::Address;
use ferrymq_objects::ChannelBase;
use ferrymq_proto::channel_v1::channel_client::ChannelClient;
use ferrymq_runtime::channel_tls;
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_runtime::host::Host;
use ferrymq_runtime::text::with_causes;
use ferrymq_tls::ServerRule;
use ferrymq_transport::{ConnectError, Connection, Target};
use ferrymq_types::ChannelName;
use tonic::transport::Channel;

use super::partner_name::Partners;
use super::{ConnectionStatus, wire};

/// How long connecting and the TLS handshake may take.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Connects the channels of one queue manager.
#[derive(Debug, Clone)]
pub(crate) struct Dialer {
    pub(crate) host: Arc<Host>,
    pub(crate) handle: QueueManagerHandle,
    pub(crate) partners: Arc<Partners>,
}

/// Why there is no conversation.
pub(super) struct DialError {
    pub(super) text: String,
    /// TLS or the partner's name is the cause, not the network.
    pub(super) refused: bool,
}

impl DialError {
    pub(super) fn unreachable(text: impl Into<String>) -> Self {
        let (text, refused) = (text.into(), false);
        Self { text, refused }
    }

    fn refused(text: impl Into<String>) -> Self {
        let (text, refused) = (text.into(), true);
        Self { text, refused }
    }

    pub(super) fn from_connect(error: ConnectError) -> Self {
        Self {
            text: with_causes(&error),
            refused: matches!(
                error,
                ConnectError::PeerRefused { .. } | ConnectError::Tls { .. }
            ),
        }
    }

    /// Of a failed call. With TLS 1.3 the partner's refusal of our certificate comes with the first one.
    pub(super) fn of_call(connection: &Connection, status: &tonic::Status) -> Self {
        let unreachable = || Self::unreachable(wire::explain(status));
        connection
            .failure()
            .map_or_else(unreachable, Self::from_connect)
    }
}

impl Dialer {
    /// Connects, with TLS where the channel asks for it.
    pub(super) async fn connect(
        &self,
        address: &Address,
        channel: &ChannelBase,
    ) -> Result<Connection, DialError> {
        let (tls, Address { host, port }) = (self.client_tls(channel)?, address.clone());
        let (target, connections) = (Target { host, port }, self.host.connections());
        let connected = match &tls {
            Some(tls) => {
                connections
                    .connect(target, Some(tls), CONNECT_TIMEOUT)
                    .await
            }
            None => Connection::open(&target, None, CONNECT_TIMEOUT, None).await,
        };
        connected.map_err(|error| match DialError::from_connect(error) {
            it if it.text.contains(ferrymq_transport::SPEAKS_TLS) => {
                DialError::refused(format!("{address} speaks TLS, but the channel's SSLCIPH is blank; set it, for example to ANY_TLS13"))
            }
            other => other,
        })
    }

    /// Whether a partner's CA is trusted for the channel. Such a partner may claim any name and id.
    pub(super) fn is_partner_channel(&self, channel: &ChannelName) -> bool {
        let tls = self.host.tls();
        tls.is_some_and(|tls| tls.current().is_partner_channel(channel.as_str()))
    }

    /// SSLCIPH asks for TLS; SSLPEER says who the server must be.
    fn client_tls(
        &self,
        channel: &ChannelBase,
    ) -> Result<Option<ferrymq_tls::ClientTls>, DialError> {
        ferrymq_authority::check_channel_enforceable(&self.handle.objects(), channel)
            .map_err(|restriction| DialError::refused(restriction.to_string()))?;
        let pattern = PeerPattern::parse_attribute(&channel.ssl_peer_name)
            .map_err(|error| DialError::refused(format!("invalid SSLPEER: {error}")))?;
        if channel.ssl_cipher.is_empty() {
            return match pattern {
                None => Ok(None),
                Some(_) => Err(DialError::refused(
                    "SSLPEER needs TLS, but SSLCIPH is blank; set SSLCIPH or clear SSLPEER",
                )),
            };
        }
        let tls = self.host.tls().ok_or_else(|| {
            DialError::refused("SSLCIPH requires TLS, but [tls] is not configured on this node")
        })?;
        let rule = match pattern {
            Some(pattern) => ServerRule::Name(pattern),
            None if channel.is_automatic() => ServerRule::HostName,
            None => ServerRule::AnyTrusted,
        };
        channel_tls::client(&tls.current(), &self.handle.objects(), channel, rule)
            .map(Some)
            .map_err(DialError::refused)
    }
}

/// Who was reached: the subject of its certificate, empty without TLS, and what displays show of the connection.
pub(super) fn server_status(connection: &Connection) -> (String, ConnectionStatus) {
    let server = connection.server();
    let certificate = server.certificate.as_ref();
    let subject = certificate.map(|c| c.subject.to_string());
    let issuer = certificate.map(|c| c.issuer.to_string());
    let status = ConnectionStatus {
        local_address: server.local_address,
        cipher_suite: server.cipher_suite,
        issuer: issuer.unwrap_or_default(),
        user: String::new(),
        activity: connection.activity(),
    };
    (subject.unwrap_or_default(), status)
}

pub(super) fn client(connection: &Connection) -> ChannelClient<Channel> {
    ChannelClient::new(connection.channel())
        .max_decoding_message_size(wire::FRAME_BYTES_MAX)
        .max_encoding_message_size(wire::FRAME_BYTES_MAX)
}
