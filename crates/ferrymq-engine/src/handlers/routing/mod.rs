//! Resolves where a message goes and checks that the queue accepts it. Nothing is put here.

mod destinations;
mod members;
mod reports;
mod streaming;

use std::time::Duration;

use bytes::Bytes;
use ferrymq_objects::{DefinitionType, Enabled, LocalQueue, Queue, QueueManager, Target};
use ferrymq_types::{
    AMQP_PROPERTY, CHANNEL_HOPS_MAX, ChannelName, CorrelationId, HomeState, Message,
    MessageDescriptor, MessageType, ObjectId, Persistence, Placement, QueueManagerName, QueueName,
    ReasonCode, TransmissionHeader,
};

use super::handler;
use crate::api::{Failure, ObjectName, Put, PutDone, Step};
use crate::catalog::{Catalog, presume_putter};
use crate::queues::is_full;
use crate::routes::{NOT_FIXED, Resolved, Wish};
use crate::topics::is_managed;

pub(crate) use destinations::{Destination, on_its_way, on_way_as_dead};
use members::is_shared;
pub use reports::{REPORT_DATA_LENGTH, report_about};
pub(crate) use reports::{Report, beside_original, report_bytes_max};

handler! {
    RoutingHandler, routing_handler! in routing;
    reads { catalog, bodies }
    writes { journal, queues, routes }
}

/// A put that passed all checks.
pub(crate) struct Checked {
    pub(crate) queue: ObjectId,
    pub(crate) message: Message,
    /// It is persistent for its sender, but its temporary queue stores nothing.
    pub(crate) is_demoted: bool,
    /// Without the names, which [`Route::resolved`] gives.
    pub(crate) done: PutDone,
}

/// Where a put leads.
pub(crate) struct Route<'a> {
    pub(crate) queue: &'a LocalQueue,
    /// `RemoteQName` and `RemoteQMgrName`, if it goes elsewhere.
    remote: Option<(QueueName, QueueManagerName)>,
    /// Whether it has to go there and nowhere else.
    is_fixed: bool,
    /// The channel to the place of a cluster queue that was chosen.
    pub(crate) place: Option<ChannelName>,
    default_priority: ferrymq_types::Priority,
    default_persistence: Persistence,
    /// The lowest `CAPEXPRY` on the way.
    cap_expiry: Option<Duration>,
    /// As [`Wish::is_accepted`].
    is_accepted: bool,
    /// It is a report's, which a full disk does not refuse.
    is_of_report: bool,
}

impl<'a> Route<'a> {
    /// The route of the most common put, which needs no resolution: to a local queue that takes puts and is in no cluster.
    fn direct(qmgr: &'a QueueManager, name: &ObjectName, wish: &Wish) -> Option<Self> {
        if name.queue_manager.is_some() || qmgr.clusters.queues.contains_key(&name.queue) {
            return None;
        }
        let Queue::Local(queue) = qmgr.queues.get(&name.queue)? else {
            return None;
        };
        let is_direct =
            queue.base.put != Enabled::No && !name.queue.collides_with(&queue.base.name);
        is_direct.then_some(Self {
            queue,
            remote: None,
            is_fixed: true,
            place: None,
            default_priority: queue.base.default_priority,
            default_persistence: queue.base.default_persistence,
            cap_expiry: queue.base.cap_expiry,
            is_accepted: wish.is_accepted,
            is_of_report: false,
        })
    }

    /// Whether it ends on this local queue.
    pub(crate) fn ends_on(&self, queue: ObjectId) -> bool {
        self.remote.is_none() && self.queue.base.id == queue
    }

    /// A put that states no persistence follows `DEFPSIST`, except to a temporary queue.
    pub(crate) fn persistence(&self, stated: Option<Persistence>) -> Persistence {
        stated.unwrap_or(if self.queue.definition_type.is_temporary() {
            Persistence::NonPersistent
        } else {
            self.default_persistence
        })
    }

    /// `ResolvedQName` and `ResolvedQMgrName`.
    pub(crate) fn resolved(
        &'a self,
        qmgr: &'a QueueManager,
    ) -> (&'a QueueName, &'a QueueManagerName) {
        match &self.remote {
            Some((queue, queue_manager)) => (queue, queue_manager),
            None => (&self.queue.base.name, &qmgr.attributes.name),
        }
    }
}

impl RoutingHandler<'_> {
    /// Where a name leads.
    pub(crate) fn resolve_route<'a>(
        &mut self,
        qmgr: &'a QueueManager,
        name: &ObjectName,
        wish: &Wish,
    ) -> Result<Route<'a>, Failure> {
        if let Some(route) = Route::direct(qmgr, name, wish) {
            return Ok(route);
        }
        let Resolved {
            resolution,
            place,
            is_balanced,
        } = self.routes.resolve(qmgr, name, wish)?;
        let mut disabled = resolution
            .path
            .iter()
            .filter(|q| q.base().put == Enabled::No);
        if let Some(inhibited) = disabled.find(|q| !(wish.is_accepted && is_shared(q))) {
            return Err(Failure::of(
                ReasonCode::PUT_INHIBITED,
                &inhibited.base().name,
            ));
        }
        let (queue, remote) = match resolution.target {
            Target::Local(local) => (local, None),
            Target::Remote {
                transmission_queue,
                remote_queue,
                remote_queue_manager,
            } => (
                transmission_queue,
                Some((remote_queue, remote_queue_manager)),
            ),
            // Choosing has ended.
            Target::Cluster(target) => {
                return Err(Failure::of(ReasonCode::UNEXPECTED_ERROR, &target.queue));
            }
        };
        if let Some((queue, member)) = remote.as_ref().filter(|_| !wish.is_accepted) {
            self.check_enabled_on(queue, member)?;
        }
        // A shared queue has its defaults on every member. Those of the transmission queue would make a message non-persistent.
        let shared = (remote.as_ref())
            .filter(|(_, member)| resolution.path.len() == 1 && qmgr.is_uniform_peer(member))
            .and_then(|(name, _)| qmgr.queue(name))
            .filter(|it| is_shared(it));
        let ordered = (remote.as_ref()).and_then(|to| self.ordered_queue(qmgr, to, is_balanced));
        let (queue, remote) = match ordered {
            Some(local) => (local, None),
            None => (queue, remote),
        };
        let path = || shared.iter().chain(&resolution.path);
        let first = path().next().map_or(&queue.base, |q| q.base());
        let caps = path().filter_map(|q| q.base().cap_expiry);
        Ok(Route {
            cap_expiry: caps.min(),
            is_accepted: wish.is_accepted,
            is_of_report: false,
            default_priority: first.default_priority,
            default_persistence: first.default_persistence,
            is_fixed: wish.is_fixed || !is_balanced,
            place,
            queue,
            remote,
        })
    }

    /// The persistence with which a put that states none is stored, unless the instances of a cluster queue differ in it.
    pub(crate) fn default_persistence(&mut self, name: &ObjectName) -> Option<Persistence> {
        let qmgr = std::sync::Arc::clone(self.catalog.qmgr());
        let route = self.resolve_route(&qmgr, name, &Wish::default()).ok()?;
        if route.queue.definition_type == DefinitionType::TemporaryDynamic {
            return Some(Persistence::NonPersistent);
        }
        let mut instances = qmgr.clusters.queues.get(&name.queue).into_iter().flatten();
        let found = route.default_persistence;
        instances
            .all(|it| it.definition.base().default_persistence == found)
            .then_some(found)
    }

    /// The ordered queue here, if it is named at another member. All puts to it take the same way to its home.
    /// Before it has a home, a put goes to a member that was named, but not to one that workload balancing chose.
    fn ordered_queue<'a>(
        &self,
        qmgr: &'a QueueManager,
        (name, member): &(QueueName, QueueManagerName),
        is_balanced: bool,
    ) -> Option<&'a LocalQueue> {
        let homes = self.catalog.homes()?;
        let (local, _) = qmgr.resolve_for_input(name).ok()?;
        let is_ordered = self.queues.get(local.base.id)?.needs_home(self.catalog)
            && local.base.put == Enabled::Yes
            && (is_balanced || homes.of_queue(&local.base.name).is_some());
        (is_ordered && qmgr.is_uniform_peer(member)).then_some(local)
    }

    pub(crate) fn check_put(
        &mut self,
        step: &mut Step<'_>,
        put: Put,
        route: &Route<'_>,
    ) -> Result<Checked, Failure> {
        let queue = route.queue;
        let mut descriptor = put.descriptor;
        check_descriptor(&descriptor)?;
        // A receiver may dead-letter a moving message.
        descriptor.properties.clear_transit();
        if self.catalog.is_fallback(queue.base.id) {
            return Err(Failure::of(ReasonCode::PUT_INHIBITED, &queue.base.name));
        }
        if let Some(homes) = self.catalog.homes().filter(|it| !it.is_empty())
            && let Some(q) = self.queues.get(queue.base.id)
            && q.needs_home(self.catalog)
            && let Some(home) = homes.of_queue(q.name())
        {
            let length = put.header.len().saturating_add(put.body.len());
            self.catalog.check_channel_length(home.member(), length)?;
            let me = &self.catalog.qmgr().attributes.name;
            if matches!(home.state(), HomeState::Moving(to) if to == me) {
                // It would pass the messages that have yet to arrive.
                q.check_home(self.catalog)?;
            }
        }
        // Queue managers that route to each other (invariant D5).
        if route.remote.is_some() && descriptor.hops() >= CHANNEL_HOPS_MAX {
            return Err(Failure::of(ReasonCode::ROUTE_LOOP, &queue.base.name));
        }
        descriptor.priority = put.priority.unwrap_or(route.default_priority);
        descriptor.persistence = route.persistence(put.persistence);
        let mut is_demoted = false;
        match descriptor.persistence {
            Persistence::Persistent
                if queue.definition_type == DefinitionType::TemporaryDynamic =>
            {
                // A sender on another queue manager cannot know that the queue is temporary.
                if descriptor.hops() == 0 && !may_demote(self.catalog, queue, &descriptor) {
                    let reason = ReasonCode::PERSISTENT_NOT_ALLOWED;
                    return Err(Failure::of(reason, &queue.base.name));
                }
                descriptor.persistence = Persistence::NonPersistent;
                is_demoted = true;
            }
            Persistence::Persistent if !self.catalog.puts_allowed() && !route.is_of_report => {
                return Err(ReasonCode::STORAGE_MEDIUM_FULL.into());
            }
            Persistence::Persistent | Persistence::NonPersistent => {}
        }
        set_reply_to(self.catalog, &mut descriptor);
        if let Some(cap) = route.cap_expiry {
            let latest = step.now.saturating_add(cap);
            let asked = descriptor.expires_at.unwrap_or(latest);
            descriptor.expires_at = Some(asked.min(latest));
        }
        if let Some(max) = self.catalog.qmgr().attributes.max_properties_length
            && descriptor.properties.length() > max as usize
        {
            return Err(ReasonCode::PROPERTIES_TOO_BIG.into());
        }
        if let Some((name, _)) = &route.remote
            && let Err(reason) = descriptor.properties.with_destination(name)
        {
            let text = "this queue's name travels as one more property, which exceeds their limit; use fewer or shorter properties";
            return Err(Failure::of(reason, name).explained(text));
        }
        let length = (put.header.len() as u64)
            .saturating_add(put.body.len() as u64)
            .saturating_add(descriptor.properties.length() as u64);
        if route.remote.is_none() && length > u64::from(queue.max_message_length) {
            return Err(Failure::of(ReasonCode::MSG_TOO_BIG_FOR_Q, &queue.base.name));
        }
        if length > u64::from(self.catalog.qmgr().attributes.max_message_length) {
            return Err(ReasonCode::MSG_TOO_BIG_FOR_Q_MGR.into());
        }
        if is_demoted {
            self.queues.check_storable(self.catalog, length, 1)?;
        }
        if descriptor.message_id.is_none() {
            descriptor.message_id = self.journal.next_message_id(self.catalog);
        }
        if put.options.new_correlation_id {
            descriptor.correlation_id =
                CorrelationId::new(*self.journal.next_message_id(self.catalog).as_bytes());
        }
        let done = PutDone {
            message_id: descriptor.message_id,
            correlation_id: descriptor.correlation_id,
            group_id: descriptor.group_id,
            message_sequence_number: descriptor.message_sequence_number,
            warning: if put.options.priority_exceeds_maximum {
                ReasonCode::PRIORITY_EXCEEDS_MAXIMUM
            } else {
                ReasonCode::NONE
            },
            resolved_queue: String::new(),
            resolved_queue_manager: String::new(),
        };
        let message = match &route.remote {
            None => Message {
                descriptor,
                header: put.header,
                body: put.body,
            },
            Some((remote_queue, remote_queue_manager)) => with_transmission_header(
                self.catalog,
                descriptor,
                &put.header,
                put.body,
                (remote_queue, route.is_fixed.then_some(remote_queue_manager)),
                step,
            ),
        };
        let (length, has_failed) = (message.data_length(), message.descriptor.failure.is_some());
        if let Err(why) = (self.queues).check_room_for_put(queue, length as u64, has_failed)
            && !(is_full(why.reason) && self.may_overfill(route))
        {
            if why.reason == ReasonCode::Q_FULL {
                self.queues.report_full(self.catalog, step, queue.base.id);
            }
            return Err(why);
        }
        Ok(Checked {
            queue: queue.base.id,
            message,
            is_demoted,
            done,
        })
    }
}

/// A reply-to queue without queue manager is one that this queue manager knows: its names are put in.
///
/// Source: IBM MQ, "How to create queue manager and reply-to aliases".
pub(crate) fn set_reply_to(catalog: &Catalog, descriptor: &mut MessageDescriptor) {
    if descriptor.reply_to_queue.is_empty() || !descriptor.reply_to_queue_manager.is_empty() {
        return;
    }
    match QueueName::new(&descriptor.reply_to_queue) {
        Ok(name) => {
            let (queue, queue_manager) = catalog.qmgr().resolve_reply_to(&name, None);
            queue
                .short_name()
                .clone_into(&mut descriptor.reply_to_queue);
            descriptor.reply_to_queue_manager = queue_manager.to_string();
        }
        // No name of a queue; IBM MQ leaves the check to whoever replies.
        Err(_) => {
            descriptor.reply_to_queue_manager = catalog.qmgr().attributes.name.to_string();
        }
    }
}

/// Whether a temporary queue accepts a persistent message. JMS sends those by default, and an MQ reply copies that.
pub(crate) fn may_demote(
    catalog: &Catalog,
    queue: &LocalQueue,
    descriptor: &MessageDescriptor,
) -> bool {
    // The retry of a subscriber's dead letter may come from another queue manager.
    let is_retry = descriptor.failure.is_some() && is_managed(&queue.base.name);
    is_retry || is_of_jms(descriptor) || catalog.is_jms_queue(queue.base.id)
}

/// Whether it was put over AMQP, or is a native reply to a JMS request, whose persistence it copies.
pub(crate) fn is_of_jms(descriptor: &MessageDescriptor) -> bool {
    let has = |name| descriptor.properties.get(name).is_some();
    has(AMQP_PROPERTY) || (descriptor.message_type == MessageType::REPLY && has("jms.Cid"))
}

/// A message as it is on a transmission queue. Without a queue manager it is for whoever takes it of those that have the queue.
pub(crate) fn with_transmission_header(
    catalog: &Catalog,
    mut descriptor: MessageDescriptor,
    header: &Bytes,
    body: Bytes,
    (queue, queue_manager): (&QueueName, Option<&QueueManagerName>),
    step: &Step<'_>,
) -> Message {
    // The dead letter of a publication from 0.2.0 has no reply-to queue manager, and the receiver would fill in its own name.
    set_reply_to(catalog, &mut descriptor);
    let mut outer = descriptor.clone();
    presume_putter(catalog.qmgr(), &mut outer);
    outer.properties.set_destination(queue);
    if outer.put_queue_manager.is_none() {
        outer.put_queue_manager = Some(catalog.qmgr().attributes.name.clone());
    }
    if queue_manager.is_none() {
        outer.correlation_id = NOT_FIXED;
    }
    // Its group is that of the message in it, on the queue where it goes.
    outer.leave_group();
    outer.message_flags = 0;
    outer.set_placement(Placement::Free);
    let transmission = TransmissionHeader {
        remote_queue: queue.to_string(),
        // Who receives one that says none puts it on its own queue, or chooses again if that is gone.
        remote_queue_manager: queue_manager.map(ToString::to_string).unwrap_or_default(),
        descriptor,
    }
    .to_bytes(step.now);
    MessageDescriptor::FORMAT_TRANSMISSION_HEADER.clone_into(&mut outer.format);
    outer.encoding = MessageDescriptor::ENCODING_LITTLE_ENDIAN;
    outer.coded_character_set_id = MessageDescriptor::CCSID_UTF8;
    let header = if header.is_empty() {
        transmission
    } else {
        [&transmission[..], &header[..]].concat().into()
    };
    Message {
        descriptor: outer,
        header,
        body,
    }
}

/// What a descriptor must be, whatever the queue.
pub(crate) fn check_descriptor(d: &MessageDescriptor) -> Result<(), Failure> {
    let too_long = d.reply_to_queue.len() > QueueName::LENGTH_MAX
        || d.reply_to_queue_manager.len() > QueueManagerName::LENGTH_MAX
        || d.user_identifier.len() > 12
        || d.application_identity_data.len() > 32
        || d.put_application_name.len() > 28
        || d.application_origin_data.len() > 4;
    if too_long {
        return Err(ReasonCode::MD_ERROR.into());
    }
    d.check_segmentation()?;
    if d.format.len() > 8 {
        return Err(ReasonCode::FORMAT_ERROR.into());
    }
    if MessageType::new(d.message_type.get()).is_none() {
        return Err(ReasonCode::MSG_TYPE_ERROR.into());
    }
    let wants_answer = d.message_type == MessageType::REQUEST || d.report.wants_any();
    if !d.report.is_consistent() {
        return Err(ReasonCode::REPORT_OPTIONS_ERROR.into());
    }
    if wants_answer && d.reply_to_queue.is_empty() {
        return Err(ReasonCode::MISSING_REPLY_TO_Q.into());
    }
    Ok(())
}
