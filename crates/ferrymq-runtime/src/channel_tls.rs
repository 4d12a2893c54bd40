//! Applies a channel's `SSLCIPH` and `CERTLABL` to the TLS handshake, at both ends.

use std::sync::Arc;

use ferrymq_objects::{Channel, ChannelBase, QueueManager};
use ferrymq_tls::{
    ChannelHint, CipherSpec, ClientTls, HandshakeOptions, Purpose, ServerRule, TlsIdentity,
};
use ferrymq_transport::PeerInfo;

use crate::host::Host;

/// `CERTLABL` of the channel, or else of its queue manager.
pub fn label<'a>(objects: &'a QueueManager, channel: Option<&'a ChannelBase>) -> Option<&'a str> {
    if channel.is_some_and(ChannelBase::is_automatic) {
        return None;
    }
    channel
        .and_then(ChannelBase::certificate_label)
        .or_else(|| objects.attributes.certificate_label())
}

/// IBM MQ's default label, `ibmwebspheremq` and the queue manager's name, is in every exported configuration. It stands for
/// `tls.cert` unless `[tls.labels]` defines it.
fn is_default(label: &str) -> bool {
    label.to_ascii_lowercase().starts_with("ibmwebspheremq")
}

fn is_configured(identity: &TlsIdentity, label: &str) -> bool {
    identity
        .labelled_certificates()
        .any(|(name, _)| name == label)
}

/// Whether a node has a certificate for this value of `CERTLABL`.
pub fn has_label(host: &Host, label: &str) -> bool {
    label.is_empty()
        || is_default(label)
        || host
            .tls()
            .is_some_and(|tls| is_configured(&tls.current(), label))
}

/// Adapts an incoming handshake to the channel that the client names, or else to the node's only queue manager. `all` are the queue
/// managers that are present on the node.
pub fn adapt_handshake(
    host: &Host,
    mut all: Vec<Arc<QueueManager>>,
    hint: Option<ChannelHint>,
    options: &mut HandshakeOptions,
) {
    if let Some(hint) = hint {
        if let Some(name) = &hint.queue_manager
            && all.iter().all(|objects| objects.attributes.name != *name)
        {
            // The client is relayed, and its channel is checked against this handshake.
            all.extend(
                host.metadata()
                    .definitions()
                    .queue_managers
                    .get(name)
                    .cloned(),
            );
        }
        all.retain(|objects| {
            hint.queue_manager
                .as_ref()
                .is_none_or(|name| *name == objects.attributes.name)
        });
        // If both ends of the channel are here, the caller means the one that is normally called.
        all.sort_by_key(|objects| {
            matches!(
                objects.channels.get(&hint.channel),
                Some(Channel::Sender(_) | Channel::Requester(_))
            )
        });
        if let Some((objects, channel)) = all
            .iter()
            .find_map(|objects| Some((objects, objects.channels.get(&hint.channel)?.base())))
        {
            options.label = label(objects, Some(channel)).map(str::to_owned);
            options.cipher_spec = CipherSpec::parse(&channel.ssl_cipher).ok();
            return;
        }
    }
    if all.len() > 1 {
        all.retain(|objects| host.is_configured(&objects.attributes.name));
    }
    if let [only] = all.as_slice() {
        options.fallback_label = label(only, None).map(str::to_owned);
    }
}

/// Checks that an accepted connection was given the channel's certificate.
pub(crate) fn check_label(
    objects: &QueueManager,
    channel: &ChannelBase,
    peer: &PeerInfo,
) -> Result<(), String> {
    let Some(wanted) = label(objects, Some(channel)).filter(|_| peer.tls) else {
        return Ok(());
    };
    if peer
        .certificate_label
        .as_deref()
        .map_or_else(|| is_default(wanted), |presented| presented == wanted)
    {
        return Ok(());
    }
    Err(format!(
        "the handshake did not use the certificate of CERTLABL({wanted:?}); the node needs [tls.labels.{wanted:?}], and the partner must name the channel in its handshake or connect to a host name that only this certificate covers"
    ))
}

/// The TLS configuration of an outgoing channel.
pub fn client(
    identity: &TlsIdentity,
    objects: &QueueManager,
    channel: &ChannelBase,
    rule: ServerRule,
) -> Result<ClientTls, String> {
    let spec =
        CipherSpec::parse(&channel.ssl_cipher).map_err(|error| format!("SSLCIPH: {error}"))?;
    // A cluster sender is derived from the partner's cluster receiver, whose label names the partner's certificate.
    let own_definition = objects.channels.get(&channel.name).map(|own| own.base());
    let label = label(objects, own_definition)
        .filter(|label| !is_default(label) || is_configured(identity, label));
    // Both ends of an automatic channel are nodes.
    let (purpose, label) = if channel.is_automatic() {
        (Purpose::Node, None)
    } else {
        (Purpose::MessageChannel(channel.name.to_string()), label)
    };
    let client = identity
        .client_for(purpose, label, rule)
        .and_then(|client| client.with_cipher_spec(spec))
        .map_err(|error| error.to_string())?;
    Ok(client.for_channel(channel.name.as_str(), ""))
}
