//! The copies of a publication, one for each subscription: addressed and checked before any of them is put, so that it reaches all who must
//! have it, or nobody.

use std::cell::OnceCell;
use std::sync::Arc;

use ferrymq_objects::{
    DefinitionType, LocalQueue, PublicationCorrelation, PublicationPriority, Queue, RETAINED_QUEUE,
};
use ferrymq_types::amqp::JmsView;
use ferrymq_types::{
    AccountReason, BodyId, Message, MessageId, ObjectId, Persistence, Properties, Property,
    PropertyValue, QueueName, ReasonCode, ReportOptions, Timestamp, TopicString, UnitOfWorkId,
};

use super::{CopyHandler, PublishHandler};
use crate::api::{Failure, ObjectName, Put, State, Step};
use crate::bodies::{Bodies, memory_bytes};
use crate::catalog::Catalog;
use crate::dead_letters::record_header;
use crate::entry::{ROW_BYTES, new_entry};
use crate::handlers::commit::commit_handler;
use crate::handlers::messages::message_handler;
use crate::handlers::provisioning::provisioning_handler;
use crate::handlers::routing::{Checked, Report, routing_handler, set_reply_to};
use crate::journal::{Detail, Journal, Note};
use crate::queues::{Queues, free_places};
use crate::routes::Wish;
use crate::topics::{
    PERSISTENCE_PROPERTY, Subscription, TOPIC_PROPERTY, VERSION_PROPERTY, is_managed,
};
use crate::work::BTreeMap;

/// `USERDATA` of the subscription: `MQSubUserData`.
const USER_DATA_PROPERTY: &str = "mqps.Sud";

/// It was published before the subscription was made: `MQIsRetained`.
const RETAINED_PROPERTY: &str = "mqps.Ret";

/// Properties that say how a message was published: those that came with it are of another publication.
pub(super) const PUBLICATION_PROPERTIES: &str = "mqps.";

/// Something that is published.
#[derive(Debug)]
pub(crate) struct Publication {
    pub(crate) topic: TopicString,
    /// As the publisher put it, without properties of publications.
    pub(crate) message: Message,
    /// It was published earlier, and is given to a subscription or to another member now.
    pub(crate) is_retained: bool,
    /// It was published at another queue manager of a cluster.
    pub(crate) is_from_another: bool,
    /// When another member of the uniform cluster accepted it. An application can set the put time.
    pub(crate) accepted: Option<Timestamp>,
    /// Its place among the retained publications of its topic in a uniform cluster.
    pub(crate) version: Option<i64>,
    /// The properties that all copies without `USERDATA` share, once the first has been made.
    pub(crate) common_properties: OnceCell<Result<Properties, ReasonCode>>,
}

/// The value of a property that is either true or absent.
pub(super) fn flag(is_set: bool) -> Option<PropertyValue> {
    is_set.then_some(PropertyValue::Boolean(true))
}

impl Publication {
    /// The properties of a subscriber's copy: 2478 if they become too many or too long.
    fn properties(&self, subscription: &Subscription) -> Result<Properties, ReasonCode> {
        let terms = &subscription.terms;
        if !terms.has_properties {
            Ok(self.message.descriptor.properties.clone())
        } else if terms.user_data.is_empty() {
            self.common_properties
                .get_or_init(|| self.properties_with(""))
                .clone()
        } else {
            self.properties_with(&terms.user_data)
        }
    }

    fn properties_with(&self, user_data: &str) -> Result<Properties, ReasonCode> {
        let user_data =
            (!user_data.is_empty()).then(|| PropertyValue::String(user_data.to_owned()));
        self.with_topic([
            (USER_DATA_PROPERTY, user_data),
            (RETAINED_PROPERTY, flag(self.is_retained)),
        ])
    }

    /// The publisher's properties, the topic, and those of `more` that have a value.
    pub(super) fn with_topic(
        &self,
        more: impl IntoIterator<Item = (&'static str, Option<PropertyValue>)>,
    ) -> Result<Properties, ReasonCode> {
        let topic = PropertyValue::String(self.topic.as_str().to_owned());
        let added = [(TOPIC_PROPERTY, Some(topic))].into_iter().chain(more);
        let added = added.filter_map(|(name, value)| {
            value.map(|value| Property {
                name: name.to_owned(),
                value,
            })
        });
        let own = &self.message.descriptor.properties;
        own.replaced(own.iter().cloned().chain(added).collect())
    }

    /// What a subscriber gets, before it is known what its queue says. Except from or to JMS, each copy has an id of its own.
    fn copy_for(&self, subscription: &Subscription) -> Result<Message, ReasonCode> {
        let terms = &subscription.terms;
        let mut message = self.message.clone();
        let d = &mut message.descriptor;
        d.properties = self.properties(subscription)?;
        if subscription.jms.is_none() && !JmsView::new(d).has_senders_id() {
            d.message_id = MessageId::NONE;
        }
        match terms.correlation {
            PublicationCorrelation::Subscription => d.correlation_id = subscription.id,
            PublicationCorrelation::Publisher => {}
            PublicationCorrelation::Given(id) => d.correlation_id = id,
        }
        match terms.priority {
            PublicationPriority::AsPublished | PublicationPriority::AsQueueDefined => {}
            PublicationPriority::Given(priority) => d.priority = priority,
        }
        // `SUBUSER` of an application's subscription is its owner, and the publisher stays the sender.
        if !terms.user.is_empty()
            && matches!(subscription.origin, crate::topics::Origin::Command(_))
        {
            d.user_identifier = terms.user.chars().take(12).collect();
        }
        if let Some(token) = terms.accounting_token {
            d.accounting_token = token;
        }
        if !terms.application_identity_data.is_empty() {
            d.application_identity_data
                .clone_from(&terms.application_identity_data);
        }
        Ok(message)
    }
}

/// A copy that its queue can take.
#[derive(Debug)]
pub(crate) struct Addressed {
    pub(crate) queue: ObjectId,
    pub(crate) message: Message,
    pub(crate) is_demoted: bool,
    pub(crate) report: Option<Report>,
    /// The topic whose retained publication it is.
    pub(crate) retains: Option<TopicString>,
    /// It has no delivery delay here: it waits that out on another member, or is the copy for a `STREAMQ`.
    pub(crate) is_sent_early: bool,
}

impl Addressed {
    const fn new(queue: ObjectId, message: Message) -> Self {
        Self {
            queue,
            message,
            is_demoted: false,
            report: None,
            retains: None,
            is_sent_early: false,
        }
    }
}

/// The copies of one publication.
#[derive(Debug, Default)]
pub(crate) struct Copies {
    pub(crate) addressed: Vec<Addressed>,
    /// How many of them go to the dead-letter queue.
    dead: usize,
    /// The subscriptions that get a copy.
    pub(crate) reached: Vec<u64>,
    /// Messages that are to come to each queue.
    pub(crate) planned: BTreeMap<ObjectId, u64>,
    /// Copies that no queue takes, and that nobody has to have.
    pub(crate) notes: Vec<Note>,
    /// When they are due, if the publication has a delivery delay.
    pub(crate) due: Option<Timestamp>,
    /// The id that the publisher is told.
    pub(super) published: Option<MessageId>,
    /// The next copy may exceed `MAXDEPTH`, because another member has acknowledged the publication.
    pub(super) is_accepted: bool,
}

/// What copies take in memory and in a write set.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Room {
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
    pub(crate) non_persistent_bytes: u64,
    pub(crate) write_bytes: u64,
}

impl Room {
    pub(crate) fn check_memory(&self, bodies: &Bodies) -> Result<(), ReasonCode> {
        match self.non_persistent_bytes {
            0 => Ok(()),
            bytes => bodies.check_memory(Persistence::NonPersistent, bytes),
        }
    }
}

const fn is_persistent(message: &Message) -> bool {
    matches!(message.descriptor.persistence, Persistence::Persistent)
}

/// Bytes of a persistent message in a write set, without its body.
fn row_bytes(message: &Message) -> u64 {
    let beside = message.total_length().saturating_sub(message.body.len());
    ROW_BYTES.saturating_add(beside as u64)
}

/// The limits that the body of a publication has been charged to: it counts once in each.
#[derive(Debug, Default)]
struct Charged {
    unit: bool,
    non_persistent: bool,
    write_set: bool,
}

impl Charged {
    /// What one more copy takes.
    fn add(&mut self, copy: &Message) -> Room {
        let body = copy.body.len() as u64;
        let once = |is_charged: &mut bool| {
            if core::mem::replace(is_charged, true) {
                0
            } else {
                body
            }
        };
        let beside = memory_bytes(copy).saturating_sub(body);
        let mut room = Room {
            bytes: beside.saturating_add(once(&mut self.unit)),
            ..Room::default()
        };
        if is_persistent(copy) {
            room.write_bytes = row_bytes(copy).saturating_add(once(&mut self.write_set));
        } else {
            room.non_persistent_bytes = beside.saturating_add(once(&mut self.non_persistent));
        }
        room
    }
}

impl Copies {
    pub(crate) fn due_at(due: Option<Timestamp>) -> Self {
        Self {
            due,
            ..Self::default()
        }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.addressed.is_empty() && self.notes.is_empty()
    }

    /// Whether any copy goes where it was meant to.
    pub(crate) const fn delivers_any(&self) -> bool {
        self.addressed.len() > self.dead
    }

    /// Discards a copy for the queue `from` that nobody has to have, with an entry in the message log.
    pub(super) fn give_up(
        &mut self,
        publication: &Publication,
        from: QueueName,
        reason: ReasonCode,
        who: String,
    ) {
        self.notes.push(Note {
            message_id: publication.message.descriptor.message_id,
            from,
            to: None,
            reason: AccountReason::Discarded(reason),
            who,
            cause_hash: 0,
            durable: is_persistent(&publication.message),
            detail: Detail::default(),
        });
    }

    /// Gives the persistent copies one stored body, if there are several.
    pub(crate) fn share_body(&self, journal: &mut Journal, bodies: &mut Bodies) -> Option<BodyId> {
        let persistent = self.addressed.iter().filter(|c| is_persistent(&c.message));
        let persistent = u32::try_from(persistent.count()).unwrap_or(u32::MAX);
        let body = (persistent > 1).then(|| BodyId::new(journal.next_sequence().get()))?;
        bodies.share(body, persistent);
        Some(body)
    }

    pub(crate) fn room(&self) -> Room {
        let mut room = Room {
            messages: (self.addressed.len() as u64).saturating_add(self.notes.len() as u64),
            write_bytes: ROW_BYTES.saturating_mul(self.notes.len() as u64),
            ..Room::default()
        };
        let mut charged = Charged::default();
        for copy in &self.addressed {
            let more = charged.add(&copy.message);
            room.bytes = room.bytes.saturating_add(more.bytes);
            room.write_bytes = room.write_bytes.saturating_add(more.write_bytes);
            room.non_persistent_bytes = room
                .non_persistent_bytes
                .saturating_add(more.non_persistent_bytes);
            if let Some(report) = &copy.report {
                room.messages = room.messages.saturating_add(1);
                room.bytes = room.bytes.saturating_add(report.write_bytes());
                room.write_bytes = room.write_bytes.saturating_add(report.write_bytes());
            }
        }
        room
    }

    /// 2031 or 2192 if the dead letter of a demoted copy could not be stored.
    pub(crate) fn check_storable(
        &self,
        catalog: &Catalog,
        queues: &Queues,
    ) -> Result<(), ReasonCode> {
        let demoted = self.addressed.iter().filter(|copy| copy.is_demoted);
        demoted.zip(1..).try_for_each(|(copy, copies)| {
            queues.check_storable(catalog, copy.message.stored_length() as u64, copies)
        })
    }

    /// Whether a queue takes one message more than is planned for it already.
    fn plan(&mut self, queues: &Queues, queue: ObjectId) -> Result<(), ReasonCode> {
        let planned = self.planned.entry(queue).or_default();
        let q = queues.get(queue).ok_or(ReasonCode::Q_DELETED)?;
        let full = q
            .definition()
            .is_some_and(|d| free_places(d, q.depth()) <= *planned);
        if full && !self.is_accepted {
            return Err(ReasonCode::Q_FULL);
        }
        *planned = planned.saturating_add(1);
        Ok(())
    }
}

impl CopyHandler<'_> {
    /// Addresses the copy of a subscription: to its queue, else, if the topic allows that, to the dead-letter queue.
    pub(crate) fn address_copy(
        &mut self,
        step: &mut Step<'_>,
        number: u64,
        publication: &Publication,
        may_dead_letter: bool,
        copies: &mut Copies,
    ) -> Result<(), ReasonCode> {
        let Some(subscription) = self.topics.subscription(number) else {
            return Ok(());
        };
        if subscription.lacks_queue() {
            // A dead letter would have no queue to return to.
            return Err(ReasonCode::INVALID_DESTINATION);
        }
        let mut message = publication.copy_for(subscription)?;
        if let Some(subscriber) = subscription.chooser(self.catalog) {
            subscriber.record_as_chooser(&mut message.descriptor);
        }
        let name = subscription.destination();
        self.address(
            step,
            message,
            &name,
            Some(subscription),
            may_dead_letter,
            copies,
        )
    }

    /// Addresses a message to a queue of any queue manager, else, if that is allowed, to the dead-letter queue.
    pub(super) fn address(
        &mut self,
        step: &mut Step<'_>,
        message: Message,
        name: &ObjectName,
        subscription: Option<&Subscription>,
        may_dead_letter: bool,
        copies: &mut Copies,
    ) -> Result<(), ReasonCode> {
        let checked = self.check_copy(step, &message, name, subscription, copies);
        let checked = checked.and_then(|checked| {
            let original = (checked.queue, &checked.message);
            let fits = |queues: &Queues, copy: &Checked| Ok(copies.plan(queues, copy.queue)?);
            let streamed = routing_handler!(self).stream_copy(step, original, fits)?;
            Ok((checked, streamed))
        });
        let refusal = match checked {
            Ok((mut checked, streamed)) => {
                let beside = (checked.message.total_length() as u64).saturating_add(ROW_BYTES);
                copies.addressed.push(Addressed {
                    report: routing_handler!(self).report_arrival(step, &mut checked, beside),
                    is_demoted: is_persistent(&message) && !is_persistent(&checked.message),
                    ..Addressed::new(checked.queue, checked.message)
                });
                copies.addressed.extend(streamed.map(|copy| Addressed {
                    is_sent_early: true,
                    ..Addressed::new(copy.queue, copy.message)
                }));
                return Ok(());
            }
            Err(failure) => failure.reason,
        };
        if !may_dead_letter {
            return Err(refusal);
        }
        let dead = self.dead_copy(step, message, name, refusal);
        let (queue, message) = dead.map_err(|_| refusal)?;
        copies.plan(self.queues, queue).map_err(|_| refusal)?;
        copies.dead = copies.dead.saturating_add(1);
        copies.addressed.push(Addressed::new(queue, message));
        Ok(())
    }

    /// Checks a copy against its queue, and plans room for it there.
    fn check_copy(
        &mut self,
        step: &mut Step<'_>,
        message: &Message,
        name: &ObjectName,
        subscription: Option<&Subscription>,
        copies: &mut Copies,
    ) -> Result<Checked, Failure> {
        let qmgr = Arc::clone(self.catalog.qmgr());
        let wish = Wish {
            is_accepted: copies.is_accepted,
            ..Wish::default()
        };
        let route = routing_handler!(self).resolve_route(&qmgr, name, &wish)?;
        // A definition, or the queue manager, chose the queue of any other copy.
        if subscription.is_some_and(Subscription::is_to_chosen_queue)
            && !self.catalog.may_arrive(&message.descriptor, name)
        {
            return Err(Failure::of(ReasonCode::NOT_AUTHORIZED, &name.queue));
        }
        let mut put = Put::passing_on(message, name.clone());
        if subscription.is_some_and(|it| it.terms.priority == PublicationPriority::AsQueueDefined) {
            put.priority = None;
        }
        // What is gone with the connection is lost with it: nothing is written for it.
        if route.queue.definition_type == DefinitionType::TemporaryDynamic {
            put.persistence = Some(Persistence::NonPersistent);
        }
        let checked = routing_handler!(self).check_put(step, put, &route)?;
        copies.plan(self.queues, checked.queue)?;
        Ok(checked)
    }

    /// A copy as it goes to the dead-letter queue.
    fn dead_copy(
        &mut self,
        step: &Step<'_>,
        mut message: Message,
        name: &ObjectName,
        reason: ReasonCode,
    ) -> Result<(ObjectId, Message), ReasonCode> {
        let me = &self.catalog.qmgr().attributes.name;
        let destination = (
            name.queue.as_str(),
            name.queue_manager.as_ref().unwrap_or(me).as_str(),
        );
        set_reply_to(self.catalog, &mut message.descriptor);
        routing_handler!(self).make_dead_letter(step, &mut message, destination, reason);
        if is_managed(&name.queue)
            && name.queue_manager.is_none()
            && let Ok(queue) = self.catalog.local(&name.queue)
        {
            record_header(
                &mut message.descriptor,
                &message.header,
                me,
                self.catalog.myself(),
            );
            if let Some(record) = &mut message.descriptor.failure {
                self.queues.note_subscriber(queue, record);
            }
        }
        let (target, dead) =
            routing_handler!(self).address_dead_letter(step, ObjectId::ZERO, message)?;
        Ok((target.base.id, dead))
    }

    /// The queue of retained publications.
    fn retained_queue(&mut self, step: &mut Step<'_>) -> Result<QueueName, ReasonCode> {
        let name = QueueName::new(RETAINED_QUEUE).map_err(|_| ReasonCode::UNEXPECTED_ERROR)?;
        match self.catalog.qmgr().queues.get(&name) {
            Some(Queue::Local(_)) => return Ok(name),
            Some(Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_)) => {
                return Err(ReasonCode::OBJECT_TYPE_ERROR);
            }
            None => {}
        }
        let mut definition = LocalQueue::for_retained_publications();
        definition.definition_type = DefinitionType::PermanentDynamic;
        definition.base.altered = step.now;
        definition.created = step.now;
        let (definition, change) = provisioning_handler!(self).add_dynamic(definition, step.now)?;
        let position = self.journal.write(step, vec![change]);
        self.queues.changed(definition.base.id, position);
        Ok(name)
    }

    /// Plans that a publication is kept, in the place of the one before it.
    pub(super) fn plan_retained(
        &mut self,
        step: &mut Step<'_>,
        publication: &Publication,
        copies: &mut Copies,
    ) -> Result<(), ReasonCode> {
        let queue = self.retained_queue(step)?;
        let mut message = publication.message.clone();
        let d = &mut message.descriptor;
        let was_persistent = PropertyValue::Boolean(d.persistence == Persistence::Persistent);
        d.properties = publication.with_topic([
            (PERSISTENCE_PROPERTY, Some(was_persistent)),
            (
                VERSION_PROPERTY,
                publication.version.map(PropertyValue::Int64),
            ),
        ])?;
        d.persistence = Persistence::Persistent;
        // It arrives nowhere yet, and whoever gets it will be another message.
        d.report = ReportOptions::NONE;
        let checked = self.check_copy(step, &message, &ObjectName::local(queue), None, copies);
        let checked = checked.map_err(|failure| failure.reason)?;
        copies.addressed.push(Addressed {
            retains: Some(publication.topic.clone()),
            ..Addressed::new(checked.queue, checked.message)
        });
        Ok(())
    }
}

impl PublishHandler<'_> {
    /// Puts all copies in a unit of work. They share one body in memory, and persistent ones in the store.
    pub(super) fn put_copies(&mut self, unit: UnitOfWorkId, copies: Copies) {
        let shared = copies.share_body(self.journal, self.bodies);
        let (are_several, mut charged) = (copies.addressed.len() > 1, Charged::default());
        for copy in copies.addressed {
            let sequence = self.journal.next_sequence();
            let mut entry = new_entry(&copy.message, sequence, State::Uncommitted);
            entry.is_demoted = copy.is_demoted;
            if let Some(id) = copies.published.filter(|id| *id != entry.message_id)
                && self
                    .queues
                    .definition(copy.queue)
                    .is_some_and(|it| it.logs_traffic())
            {
                self.transactions.note_published(unit, (sequence, id));
            }
            let Room {
                bytes, write_bytes, ..
            } = charged.add(&copy.message);
            if let Some(shared) = shared.filter(|_| entry.is_persistent()) {
                entry.body = shared;
            }
            message_handler!(self).insert(
                copy.queue,
                sequence,
                entry,
                Some(Arc::new(copy.message)),
            );
            if are_several {
                self.bodies.share_buffer(sequence);
            }
            self.transactions
                .add_put(self.queues, unit, copy.queue, sequence, bytes, write_bytes);
            self.transactions.delay_last_put(
                self.queues,
                unit,
                copies.due.filter(|_| !copy.is_sent_early),
            );
            if let Some(report) = copy.report {
                commit_handler!(self).report_in_unit(unit, report);
            }
            if let Some(topic) = copy.retains {
                self.transactions.retain(unit, topic, copy.queue, sequence);
            }
        }
        for note in copies.notes {
            self.transactions.note(unit, note);
        }
    }
}
