//! Admission of another queue manager to a message channel.

use std::sync::Arc;

use ferrymq_authority::{Identity, User};
use ferrymq_objects::{Channel, QueueManager};
use ferrymq_proto::status::CallError;
use ferrymq_tls::Purpose;
use ferrymq_transport::PeerInfo;
use ferrymq_types::QueueManagerName;

use super::admission::{
    Check, Denial, Mapping, apply_rules, assigned, check_channel, check_cipher_spec, check_label,
    check_scope,
};
use super::{Call, Security, subject};
use crate::audit::{Action, Actor, Interface, Origin};

/// Admits a partner, and ends its connection if a later change of the definitions would refuse it. Returns the user that the
/// channel runs as.
pub fn authorize_partner(
    security: &Arc<Security>,
    objects: &QueueManager,
    channel: &Channel,
    partner: &QueueManagerName,
    (peer, call): (&PeerInfo, &Call),
) -> Result<(User, Actor), CallError> {
    let (queue_manager, name) = (objects.attributes.name.clone(), channel.base().name.clone());
    let actor = security.actor(
        &subject(peer),
        Origin::new(peer.address, Interface::Channel),
    );
    let action =
        Action::on("connect", queue_manager.as_str(), name.as_str()).with(partner.as_str());
    let admitted = check_label(objects, channel.base(), peer)
        .and_then(|()| admit(security, objects, channel, partner, peer));
    let headline = if channel.sending().is_some() {
        "a requester was refused"
    } else {
        "a sender was refused"
    };
    let mapping = admitted
        .map_err(|denial| denial.report_as(headline, Some(partner.as_str()), &actor, action))?;
    mapping.log_warnings(action, peer);
    let admitted = (mapping.user.to_user(), actor.clone());

    let (security, partner, connection) = (Arc::clone(security), partner.clone(), peer.clone());
    call.keep(peer.require(move || {
        let objects = security
            .objects(&queue_manager)
            .ok_or("the queue manager was deleted")?;
        let channel = objects
            .channels
            .get(&name)
            .ok_or("the channel was deleted")?;
        admit(&security, &objects, channel, &partner, &connection)
            .map(drop)
            .map_err(|denial| {
                let action = Action::on("disconnect", queue_manager.as_str(), name.as_str());
                actor.refused(action.with(&denial.cause));
                denial.cause
            })
    }));
    Ok(admitted)
}

fn admit<'a>(
    security: &Security,
    objects: &'a QueueManager,
    channel: &Channel,
    partner: &QueueManagerName,
    peer: &PeerInfo,
) -> Result<Mapping<'a>, Denial> {
    let base = channel.base();
    check_cipher_spec(base, peer)?;
    if base.is_automatic() {
        check_member(security, objects, partner, peer)?;
    } else {
        check_scope(peer, &Purpose::MessageChannel(base.name.to_string()))?;
    }
    // A sender has no SSLCAUTH, but it must know who asks it to call back.
    check_channel(
        objects,
        base,
        channel.client_authentication().unwrap_or_default(),
        peer,
    )?;
    let unmapped = assigned(channel.mca_user().unwrap_or_default());
    // A rule that blocks everybody else must not cut the members off. Nodes can run any command anyway.
    if base.is_automatic() {
        return Ok(Mapping::unmapped(unmapped));
    }
    apply_rules(
        objects,
        &base.name,
        peer,
        Identity::QueueManager(partner.as_str()),
        unmapped,
    )
}

/// An automatic receiver checks no authority, because the sending member has the same records. So nobody else may use it.
fn check_member(
    security: &Security,
    objects: &QueueManager,
    partner: &QueueManagerName,
    peer: &PeerInfo,
) -> Result<(), Denial> {
    let host = &security.host;
    // Without TLS there is one node, on loopback.
    let is_node = match host.tls() {
        Some(_) => host
            .network()
            .is_a_node(&host.metadata().nodes(), Some(peer)),
        None => peer.is_own_user,
    };
    if !is_node {
        let cause = format!(
            "this channel serves only the nodes of the cluster, and the peer has {}",
            subject(peer)
        );
        return Err(Denial::new(Check::Trust, cause));
    }
    let theirs = security.objects(partner);
    let theirs = theirs.and_then(|it| it.attributes.uniform_cluster());
    if theirs.is_none() || theirs != objects.attributes.uniform_cluster() {
        let cause = format!("{partner} is not a member of this queue manager's uniform cluster");
        return Err(Denial::new(Check::Trust, cause));
    }
    Ok(())
}
