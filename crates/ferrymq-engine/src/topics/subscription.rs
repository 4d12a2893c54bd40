//! A subscription, and the places where it is filed.

use std::sync::Arc;

use ferrymq_authority::{Putter, records_decide};
use ferrymq_objects::{
    Attributes, Authority, KeptObject, SubscriptionTerms, TopicPattern, TopicTree,
};
use ferrymq_selector::{MessageFields, PublicationFields, Selector};
use ferrymq_types::{
    AttributeValue, CorrelationId, MessageDescriptor, ObjectId, Position, QueueName, ReasonCode,
    Subscriber, SubscriptionRow, Timestamp,
};

use super::ended::Ended;
use super::jms::NON_DURABLE_NAMES;
use super::{JmsTerms, Topics};
use crate::api::{ConnectionId, HandleId, ObjectName, Step};
use crate::catalog::Catalog;
use crate::journal::account_name;
use crate::queues::Queues;
use crate::work::{BTreeSet, Rest};

/// What a subscription is called that was given no name.
pub(crate) const UNNAMED: &str = "SYSTEM.SUBSCRIPTION.";

/// The key under which the row of a defined subscription has its whole topic string. Earlier releases ignore it.
const RESOLVED_TOPIC: &str = "resolved.topic";

/// How a subscription came to be, which says how it ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// `DEFINE SUB`.
    Command(ObjectId),
    /// An application, for as long as nobody removes it.
    Durable,
    /// An application, for as long as that has it open.
    NonDurable,
}

/// A subscription.
#[derive(Debug)]
pub(crate) struct Subscription {
    /// What was asked for: of an application's it is known here alone.
    pub(crate) definition: KeptObject,
    /// What replaces the definition of a `DEFINE SUB` that has lost its topic object.
    pub(crate) stand_in: Option<Box<KeptObject>>,
    pub(crate) terms: SubscriptionTerms,
    pub(super) pattern: TopicPattern,
    pub(crate) selector: Option<Arc<Selector>>,
    pub(crate) id: CorrelationId,
    pub(crate) origin: Origin,
    /// The queue that was made for it, and its name.
    pub(crate) managed: Option<(ObjectId, QueueName)>,
    pub(crate) created: Timestamp,
    /// Who has it open: at most one, unless it is a shared JMS subscription.
    pub(crate) users: BTreeSet<(ConnectionId, HandleId)>,
    pub(crate) jms: Option<JmsTerms>,
    /// The application that owns it, if it is durable or that chose its `DEST`. An earlier release may not have recorded it.
    pub(crate) putter: Option<Putter>,
    /// Set while it only waits for earlier publications of other members.
    pub(super) ended: Option<Ended>,
    /// Whether it has a row, which a non-durable one may have too.
    pub(crate) is_stored: bool,
    /// Of its row.
    pub(crate) position: Position,
    /// `NUMMSGS`, `LMSGDATE`, `RESMDATE`.
    pub(crate) messages: u64,
    pub(crate) last_message: Option<Timestamp>,
    pub(crate) resumed: Option<Timestamp>,
}

impl Subscription {
    /// A subscription that nobody has used yet: 2425 for a pattern that is none, 2459 and others for a selector.
    pub(crate) fn new(
        definition: KeptObject,
        terms: SubscriptionTerms,
        id: CorrelationId,
        origin: Origin,
        created: Timestamp,
    ) -> Result<Self, ReasonCode> {
        let pattern = TopicPattern::new(terms.topic.as_str(), terms.schema);
        let selector = match terms.selector.as_str() {
            "" => None,
            text => Some(Arc::new(
                Selector::parse_for_consumer(text).map_err(|e| e.reason())?,
            )),
        };
        Ok(Self {
            definition,
            stand_in: None,
            pattern: pattern.ok_or(ReasonCode::TOPIC_STRING_ERROR)?,
            terms,
            selector,
            id,
            origin,
            managed: None,
            created,
            users: BTreeSet::new(),
            jms: None,
            putter: None,
            ended: None,
            is_stored: origin != Origin::NonDurable,
            position: Position::ZERO,
            messages: 0,
            last_message: None,
            resumed: None,
        })
    }

    pub(crate) fn name(&self) -> &str {
        self.definition.name.as_str()
    }

    /// The origin of its dead letters, with the name that the application gave it.
    fn subscriber(&self) -> Subscriber {
        let name = match self.name() {
            name if self.is_durable() => name,
            name if name.starts_with(UNNAMED) => "",
            name => name.strip_prefix(NON_DURABLE_NAMES).unwrap_or(name),
        };
        let topic = self.terms.topic.to_string();
        let mut subscriber = Subscriber::new(topic, name.to_owned(), self.is_durable());
        if self.definition.has_fixed_user() {
            subscriber.owner.clone_from(&self.terms.user);
        }
        subscriber
    }

    /// Whether it outlives a restart.
    pub(crate) const fn is_durable(&self) -> bool {
        match self.origin {
            Origin::Command(_) | Origin::Durable => true,
            Origin::NonDurable => false,
        }
    }

    /// Whether an application chose its `DEST`.
    pub(crate) const fn is_to_chosen_queue(&self) -> bool {
        self.terms.destination.is_some() && !matches!(self.origin, Origin::Command(_))
    }

    /// That application, as the putter of its copies.
    pub(crate) fn chooser(&self, catalog: &Catalog) -> Option<Putter> {
        let presumed =
            || records_decide(catalog.qmgr()).then(|| Putter::presumed(&self.terms.user));
        self.is_to_chosen_queue()
            .then(|| self.putter.clone().or_else(presumed))?
    }

    /// Whether it outlasts the handles that a revocation ends, or chooses a queue. It then needs its owner's groups.
    pub(crate) const fn needs_owner(&self) -> bool {
        self.is_to_chosen_queue() || matches!(self.origin, Origin::Durable)
    }

    /// Whether its owner has lost `SUB`. It gets no copies then.
    pub(crate) fn is_revoked(&self, catalog: &Catalog, tree: &TopicTree) -> bool {
        let topic = (tree, self.terms.topic.as_str());
        (self.putter.as_ref())
            .is_some_and(|it| !catalog.may_use_topic(it, topic, Authority::Subscribe))
    }

    /// `EXPIRY`, as a time.
    pub(super) fn ends_at(&self) -> Option<Timestamp> {
        Some(self.created.saturating_add(self.terms.expiry?))
    }

    /// Whether it may have publications on a topic: not if its wildcards begin above an object that blocks them.
    pub(super) fn may_match(&self, levels_blocked: usize) -> bool {
        let named = self.pattern.levels_named();
        named.is_none_or(|levels| levels >= levels_blocked)
    }

    /// Whether it needs a managed queue and has none yet.
    pub(crate) const fn lacks_queue(&self) -> bool {
        self.terms.destination.is_none() && self.managed.is_none()
    }

    /// Where its publications go.
    pub(crate) fn destination(&self) -> ObjectName {
        match (&self.managed, &self.terms.destination) {
            (Some((_, queue)), _) => ObjectName::local(queue.clone()),
            (None, Some((queue, queue_manager))) => ObjectName {
                queue: queue.clone(),
                queue_manager: queue_manager.clone(),
            },
            // Its queue could not be made: no queue has this name.
            (None, None) => ObjectName::local(account_name("")),
        }
    }

    /// Whether its selector chooses a message.
    pub(crate) fn wants(
        &self,
        descriptor: &MessageDescriptor,
        topic: &str,
        now: Timestamp,
    ) -> bool {
        self.selector.as_ref().is_none_or(|selector| {
            let message = MessageFields {
                descriptor,
                backout_count: 0,
                now,
            };
            selector.matches(&PublicationFields::new(message, topic))
        })
    }

    /// An application's durable subscription, without its queue; `None` if this build cannot read the row.
    pub(crate) fn from_row(catalog: &Catalog, mut row: SubscriptionRow) -> Option<Self> {
        let jms = JmsTerms::take_from(&mut row.definition);
        let ended = Ended::take_from(&mut row.definition);
        let putter = Putter::take_from(&mut row.definition);
        let attributes: Attributes = row.definition.into_iter().collect();
        let definition = KeptObject::from_attributes(&attributes).ok()?;
        let terms = definition.terms(catalog.qmgr()).ok()?;
        let made = Self::new(definition, terms, row.id, Origin::Durable, row.created).ok()?;
        Some(Self {
            jms,
            putter,
            ended,
            ..made
        })
    }

    pub(crate) fn stored_definition(&self, catalog: &Catalog) -> Vec<(String, AttributeValue)> {
        let attributes = self.definition.to_attributes();
        let pairs = attributes.iter();
        let pairs = pairs.map(|(k, v)| {
            let destination = v.as_str().filter(|_| k == "DEST");
            let value = match destination.map(QueueName::new) {
                Some(Ok(queue)) => AttributeValue::text(catalog.storable(&queue).stored_name()),
                Some(Err(_)) | None => v.clone(),
            };
            (k.to_owned(), value)
        });
        pairs
            .chain(self.jms.iter().flat_map(JmsTerms::stored))
            .chain(self.putter.iter().map(Putter::to_attribute))
            .collect()
    }

    /// The topic string that a defined subscription had when its row was written.
    pub(crate) fn stored_topic(row: &SubscriptionRow) -> Option<String> {
        let (_, topic) = row
            .definition
            .iter()
            .find(|(key, _)| key == RESOLVED_TOPIC)?;
        topic.as_str().map(str::to_owned)
    }

    /// A stand-in is stored like an application's subscription, because release 0.2.0 deletes the queue of a defined one without a topic.
    pub(crate) fn stored_row(&self, catalog: &Catalog, number: u64) -> SubscriptionRow {
        let mut row = self.row(catalog, number);
        if let Some(stand_in) = &self.stand_in {
            let attributes = stand_in.to_attributes();
            row.definition =
                Vec::from_iter(attributes.iter().map(|(k, v)| (k.to_owned(), v.clone())));
            row.object = None;
        }
        row
    }

    /// Its row, without regard to a stand-in.
    pub(crate) fn row(&self, catalog: &Catalog, number: u64) -> SubscriptionRow {
        let (object, mut definition) = match self.origin {
            Origin::Command(object) => {
                let topic = AttributeValue::text(self.terms.topic.as_str());
                (Some(object), vec![(RESOLVED_TOPIC.to_owned(), topic)])
            }
            Origin::Durable | Origin::NonDurable => (None, self.stored_definition(catalog)),
        };
        definition.extend(self.stored_end());
        SubscriptionRow {
            number,
            id: self.id,
            object,
            definition,
            managed_queue: self.managed.as_ref().map(|(queue, _)| *queue),
            created: self.created,
        }
    }
}

impl Topics {
    pub(crate) fn subscription(&self, number: u64) -> Option<&Subscription> {
        self.subscriptions.get(&number)
    }

    fn subscription_mut(&mut self, number: u64) -> Option<&mut Subscription> {
        self.subscriptions.get_mut(&number)
    }

    /// Records the present groups of a subscription's owner, when it resumes. Returns the row to store if they have changed.
    pub(crate) fn record_owner(
        &mut self,
        catalog: &Catalog,
        number: u64,
        (user, putter): (&str, Putter),
    ) -> Option<SubscriptionRow> {
        let subscription = self.subscription_mut(number).filter(|it| {
            it.putter.as_ref() != Some(&putter)
                && it.needs_owner()
                && it.is_stored
                && it.terms.user == user
        })?;
        subscription.putter = Some(putter);
        Some(subscription.stored_row(catalog, number))
    }

    pub(crate) fn subscriptions(&self) -> impl Iterator<Item = (u64, &Subscription)> {
        let live = self.subscriptions.iter().filter(|(_, s)| !s.has_ended());
        live.map(|(number, s)| (*number, s))
    }

    /// Includes those that have ended.
    pub(crate) fn subscriptions_in(
        &self,
        numbers: Rest<u64>,
    ) -> impl Iterator<Item = (&u64, &Subscription)> {
        self.subscriptions.range(numbers)
    }

    pub(crate) fn number_of(&self, name: &str) -> Option<u64> {
        self.by_name.get(name).copied()
    }

    pub(crate) fn number_of_object(&self, object: ObjectId) -> Option<u64> {
        self.by_object.get(&object).copied()
    }

    /// Files a subscription: from now on it gets publications, unless it is over.
    pub(crate) fn add(&mut self, number: u64, subscription: Subscription) {
        if let Origin::Command(object) = subscription.origin {
            self.by_object.insert(object, number);
        }
        if subscription.lacks_queue() {
            self.without_queue.insert(number);
        }
        self.matcher.insert(&subscription.pattern, number);
        if subscription.has_ended() {
            self.ended.insert(number);
        } else {
            self.by_name.insert(subscription.name().into(), number);
            if let Some(at) = subscription.ends_at() {
                self.ending.insert((at, number));
            }
        }
        self.promises.note_subscription(number);
        self.subscriptions.insert(number, subscription);
    }

    /// Takes a subscription out of everywhere.
    pub(crate) fn take(&mut self, number: u64) -> Option<Subscription> {
        let subscription = self.subscriptions.remove(&number)?;
        self.stop(number, &subscription);
        self.without_queue.remove(&number);
        self.ended.remove(&number);
        if self.number_of(subscription.name()) == Some(number) {
            self.by_name.remove(subscription.name());
        }
        if let Origin::Command(object) = subscription.origin {
            self.by_object.remove(&object);
        }
        for handle in &subscription.users {
            self.handles.remove(handle);
        }
        Some(subscription)
    }

    /// It gets no more publications.
    fn stop(&mut self, number: u64, subscription: &Subscription) {
        self.matcher.remove(&subscription.pattern, number);
        if let Some(at) = subscription.ends_at() {
            self.ending.remove(&(at, number));
        }
    }

    /// The subscriptions whose time is over.
    pub(crate) fn over(&mut self, now: Timestamp) -> Vec<u64> {
        let mut over = Vec::new();
        while self.next_end().is_some_and(|at| at <= now) {
            over.extend(self.ending.pop_first().map(|(_, number)| number));
        }
        over
    }

    /// When the next subscription is over.
    pub(crate) fn next_end(&self) -> Option<Timestamp> {
        self.ending.first().map(|(at, _)| *at)
    }

    /// The subscriptions that a topic string is for, but for those whose wildcards are blocked there.
    pub(crate) fn matching(&self, topic: &str) -> Vec<u64> {
        let blocked = self.levels_blocked(topic);
        let may = |number: &u64| {
            (blocked == 0
                || self
                    .subscription(*number)
                    .is_some_and(|s| s.may_match(blocked)))
                && !self.is_detached(*number)
        };
        self.matcher
            .matching(topic)
            .into_iter()
            .filter(may)
            .collect()
    }

    /// Closes a subscription to publications and new users while the connection lasts.
    pub(crate) fn detach_for_move(&mut self, connection: ConnectionId, name: &str) {
        if let Some(number) = self.number_of(name) {
            self.detached.insert(connection, number);
        }
    }

    pub(crate) fn note_stored(&mut self, number: u64) {
        if let Some(subscription) = self.subscription_mut(number) {
            subscription.is_stored = true;
        }
    }

    pub(crate) fn is_detached(&self, number: u64) -> bool {
        self.detached.values().any(|detached| *detached == number)
    }

    pub(crate) fn without_queue(&self) -> Vec<u64> {
        self.without_queue.iter().copied().collect()
    }

    pub(crate) fn report_without_queue(
        &mut self,
        catalog: &Catalog,
        step: &mut Step<'_>,
        name: &str,
        reason: ReasonCode,
    ) {
        self.unreported.insert(name.to_owned(), reason);
        self.wake_watcher(catalog, step);
    }

    /// Whether a queue was made for a subscription that is there.
    pub(crate) fn uses(&self, queue: ObjectId) -> bool {
        let mut all = self.subscriptions();
        all.any(|(_, s)| s.managed.as_ref().is_some_and(|(id, _)| *id == queue))
    }

    /// Applies the policies for its topic to the managed queue of a subscription.
    pub(crate) fn adopt_subscription_policy(
        &self,
        catalog: &Catalog,
        queues: &mut Queues,
        number: u64,
    ) {
        let Some(subscription) = self.subscription(number) else {
            return;
        };
        if let Some((queue, _)) = &subscription.managed {
            queues.set_subscription(catalog.qmgr(), *queue, subscription.subscriber());
        }
    }

    /// The managed queue of the subscription that now has this name, topic, owner and durability.
    pub(crate) fn queue_of(&self, subscriber: &Subscriber) -> Option<&QueueName> {
        let found = [NON_DURABLE_NAMES, ""]
            .into_iter()
            .filter_map(|prefix| self.number_of(&[prefix, &subscriber.name].concat()))
            .filter_map(|number| self.subscription(number))
            .find(|subscription| subscription.subscriber() == *subscriber)?;
        found.managed.as_ref().map(|(_, queue)| queue)
    }

    pub(crate) fn count_delivery(&mut self, number: u64, now: Timestamp) {
        if let Some(subscription) = self.subscription_mut(number) {
            subscription.messages = subscription.messages.saturating_add(1);
            subscription.last_message = Some(now);
        }
    }

    /// Records that an application has opened a subscription.
    pub(crate) fn attach(
        &mut self,
        number: u64,
        user: (ConnectionId, HandleId),
        now: Timestamp,
    ) -> Option<&Subscription> {
        let subscription = self.subscription_mut(number)?;
        subscription.users.insert(user);
        subscription.resumed = Some(now);
        Some(subscription)
    }

    pub(crate) fn detach(&mut self, number: u64, user: (ConnectionId, HandleId)) {
        if let Some(subscription) = self.subscription_mut(number) {
            subscription.users.remove(&user);
        }
    }
}
