//! Protocol versions, cipher suites and ALPN identifiers.

use std::sync::Arc;

use ferrymq_types::{ChannelName, CipherSpec, QueueManagerName};
use rustls::SupportedProtocolVersion;
use rustls::crypto::{CryptoProvider, ring};
use rustls::server::ClientHello;

pub(crate) const HTTP2: &[u8] = b"h2";
pub(crate) const HTTP1: &[u8] = b"http/1.1";
const HINT_PREFIX: &str = "ferrymq:";

/// TLS 1.2 and later. rustls drops a version for which the provider has no suite.
pub(crate) static VERSIONS: &[&SupportedProtocolVersion] =
    &[&rustls::version::TLS13, &rustls::version::TLS12];

/// ring with the suites that `spec` allows. All of its suites have forward secrecy and authenticated encryption.
#[must_use]
pub fn provider(spec: Option<CipherSpec>) -> Arc<CryptoProvider> {
    #[expect(deprecated, reason = "ring has no post-quantum key exchange")]
    let mut provider = ring::default_provider();
    if let Some(spec) = spec {
        provider
            .cipher_suites
            .retain(|suite| suite.suite().as_str().is_some_and(|name| spec.allows(name)));
    }
    Arc::new(provider)
}

/// The channel that a client intends to use, sent as the extra ALPN identifier `ferrymq:CHANNEL:QMGR`.
///
/// The handshake precedes the first call, yet must follow the channel's `CERTLABL` and `SSLCIPH`. Using ALPN leaves the server name
/// (SNI) free for load balancers. A hint grants nothing: the channel checks the connection when it is used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChannelHint {
    /// The channel.
    pub channel: ChannelName,
    /// Its queue manager, if the client knows it.
    pub queue_manager: Option<QueueManagerName>,
}

impl ChannelHint {
    /// The hint in a client's first message, if it has one.
    #[must_use]
    pub fn of(hello: &ClientHello<'_>) -> Option<Self> {
        hello.alpn()?.find_map(|identifier| {
            let names = std::str::from_utf8(identifier)
                .ok()?
                .strip_prefix(HINT_PREFIX)?;
            let (channel, queue_manager) = names.split_once(':')?;
            Some(Self {
                channel: ChannelName::new(channel).ok()?,
                queue_manager: QueueManagerName::new(queue_manager).ok(),
            })
        })
    }

    pub(crate) fn encode(channel: &str, queue_manager: &str) -> Option<Vec<u8>> {
        let channel = ChannelName::new(channel).ok()?;
        let queue_manager = QueueManagerName::new(queue_manager)
            .map(|name| name.to_string())
            .unwrap_or_default();
        Some(format!("{HINT_PREFIX}{channel}:{queue_manager}").into_bytes())
    }
}
