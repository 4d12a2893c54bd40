//! Subscriptions of applications: made, taken up again, ended.

mod cluster;
mod definitions;
mod jms;
mod retained;

use ferrymq_authority::Putter;
use ferrymq_objects::{
    Attributes, DefaultInputUse, DefinitionType, Enabled, KeptObject, ModelQueue, Queue,
    SubscriptionTerms,
};
use ferrymq_types::{
    AttributeValue, Change, CorrelationId, HomeKey, ObjectId, Position, QueueName, ReasonCode,
};

use super::handler;
use crate::api::{
    Answer, CloseOption, ConnectionId, Failure, HandleId, InputUse, ObjectName, OpenOptions,
    Opened, Reply, RequestId, Step, Subscribe, Subscribed, TopicName,
};
use crate::catalog::{NameFormat, Owner};
use crate::handlers::open::open_handler;
use crate::handlers::provisioning::provisioning_handler;
use crate::handlers::queue_admin::queue_admin_handler;
use crate::topics::{
    DURABLE_QUEUES, JmsTerms, NON_DURABLE_QUEUES, Origin, SUBSCRIPTIONS_MAX, Subscription,
    TopicHandle, UNNAMED, is_temporary_topic, resolve_topic,
};

handler! {
    SubscriptionHandler, subscription_handler! in subscriptions;
    reads {}
    writes { catalog, journal, bodies, queues, routes, connections, transactions, topics, jobs, dead_letters, events, requests }
}

/// Its `BOTHRESH` and `BOQNAME`, where set, apply to the queues of JMS subscriptions.
const JMS_MODEL_QUEUE: &str = "SYSTEM.JMS.MODEL.QUEUE";

/// Where a stored subscription differs from the one that an application asks to resume.
fn differences(stored: &SubscriptionTerms, asked: &SubscriptionTerms) -> Option<String> {
    let values = |terms: &SubscriptionTerms| {
        let queue = match &terms.destination {
            None => String::new(),
            Some((queue, None)) => queue.to_string(),
            Some((queue, Some(queue_manager))) => format!("{queue}@{queue_manager}"),
        };
        [terms.topic.to_string(), terms.selector.clone(), queue]
    };
    let found: Vec<String> = ["topic", "selector", "destination queue"]
        .into_iter()
        .zip(values(stored).into_iter().zip(values(asked)))
        .filter(|(_, (stored, asked))| stored != asked)
        .map(|(what, (stored, asked))| format!("the {what} {stored:?}, not {asked:?}"))
        .collect();
    (!found.is_empty()).then(|| found.join(", and "))
}

impl SubscriptionHandler<'_> {
    /// `MQSUB`. Answers when the subscription is durable, if it is to be, and has what was retained for it.
    pub(crate) fn subscribe(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        wanted: Subscribe,
    ) {
        let gives = !wanted.new_publications_only;
        match self.open_subscription(step, connection, wanted) {
            Ok((after, number, subscribed)) => {
                let is_new = !subscribed.resumed;
                let request_only = self
                    .topics
                    .subscription(number)
                    .is_some_and(|s| s.terms.request_only);
                if is_new && gives && !request_only {
                    self.give_retained_first(step, id, connection, number, after, subscribed);
                } else {
                    step.reply(id, after, Ok(Reply::Subscribed(Box::new(subscribed))));
                }
            }
            Err(failure) => step.reply(id, Position::ZERO, Err(failure)),
        }
    }

    fn open_subscription(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        mut wanted: Subscribe,
    ) -> Result<(Position, u64, Subscribed), Failure> {
        self.catalog.check_quiescing(wanted.fail_if_quiescing)?;
        if !wanted.create && !wanted.resume {
            return Err(ReasonCode::OPTIONS_ERROR.into());
        }
        if wanted.name.is_empty() && (wanted.durable || !wanted.create) {
            return Err(ReasonCode::SUB_NAME_ERROR.into());
        }
        let mut given = Vec::from_iter(
            wanted
                .attributes
                .iter()
                .map(|(k, v)| (k.to_owned(), v.clone())),
        );
        let putter = Putter::take_from(&mut given);
        wanted.attributes = given.into_iter().collect();
        let found = self.topics.number_of(&wanted.name);
        let (number, after) = match found {
            Some(number) => {
                self.check_resumed(connection, number, &wanted)?;
                let owner = self.connections.user(connection).zip(putter);
                let row = owner.and_then(|it| self.topics.record_owner(self.catalog, number, it));
                let changes = Vec::from_iter(row.map(|it| Change::SetSubscription(Box::new(it))));
                (number, self.journal.write_any(step, changes))
            }
            None if wanted.create => {
                let (number, mut new) =
                    self.new_subscription(step, connection, &mut wanted, None)?;
                new.putter = putter.filter(|_| new.needs_owner());
                (number, self.add_subscription(step, number, new)?)
            }
            None => return Err(Failure::of(ReasonCode::NO_SUBSCRIPTION, &wanted.name)),
        };
        let (position, subscribed) = self.attach(step, connection, number, found.is_some())?;
        Ok((after.max(position), number, subscribed))
    }

    /// Makes a connection a user of a subscription. A new one ends again if that fails.
    fn attach(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        number: u64,
        resumed: bool,
    ) -> Result<(Position, Subscribed), Failure> {
        let (handle, queue, position) = match self.take_up(step, connection, number) {
            Ok(opened) => opened,
            Err(failure) => {
                if !resumed {
                    self.end_subscription(step, number);
                }
                return Err(failure);
            }
        };
        let subscription = self
            .topics
            .attach(number, (connection, handle), step.now)
            .ok_or(ReasonCode::NO_SUBSCRIPTION)?;
        if let (Origin::NonDurable, Some((queue, _))) = (subscription.origin, &subscription.managed)
            && !resumed
            && subscription.jms.is_some()
            && let Some(mut owner) = self.connections.as_owner(connection)
        {
            let is_temporary = is_temporary_topic(subscription.terms.topic.as_str());
            owner.connection = owner.connection.filter(|_| is_temporary);
            self.catalog.set_owner(*queue, owner);
        }
        let subscribed = Subscribed {
            handle,
            name: subscription.name().to_owned(),
            id: subscription.id,
            topic: subscription.terms.topic.to_string(),
            queue,
            destination: subscription.destination().queue.to_string(),
            resumed,
        };
        Ok((position.max(subscription.position), subscribed))
    }

    /// Reserves the queue of a durable JMS subscription for the user who may resume it.
    fn protect_queue(&mut self, subscription: &Subscription) {
        if let (Origin::Durable, Some((queue, _))) = (subscription.origin, &subscription.managed)
            && subscription.jms.is_some()
            && subscription.definition.has_fixed_user()
        {
            let owner = Owner {
                user: subscription.terms.user.clone(),
                connection: None,
            };
            self.catalog.set_owner(*queue, owner);
        }
    }

    /// 2035 if the subscription is reserved for another user.
    fn check_owner(
        &self,
        connection: ConnectionId,
        subscription: &Subscription,
    ) -> Result<(), Failure> {
        let owner = &subscription.terms.user;
        if subscription.definition.has_fixed_user()
            && !self.connections.may_act_for(connection, owner)
        {
            let failure = Failure::of(ReasonCode::NOT_AUTHORIZED, &subscription.name());
            return Err(failure.explained(
                "the subscription of this name belongs to another user; choose another name",
            ));
        }
        Ok(())
    }

    /// Whether a subscription that is there is the one that is wanted, and free.
    fn check_resumed(
        &self,
        connection: ConnectionId,
        number: u64,
        wanted: &Subscribe,
    ) -> Result<(), Failure> {
        let refused = |reason| Err(Failure::of(reason, &wanted.name));
        let Some(subscription) = self.topics.subscription(number) else {
            return refused(ReasonCode::NO_SUBSCRIPTION);
        };
        let exists = |text: &str| {
            Err(Failure::of(ReasonCode::SUB_ALREADY_EXISTS, &wanted.name).explained(text))
        };
        if !wanted.resume {
            return exists("a subscription has this name; resume it, or choose another name");
        }
        self.check_owner(connection, subscription)?;
        if !subscription.users.is_empty() {
            return refused(ReasonCode::SUBSCRIPTION_IN_USE);
        }
        if !wanted.attributes.is_empty() {
            let (terms, _) = self.wanted_terms(wanted, &wanted.name)?;
            if let Some(differences) = differences(&subscription.terms, &terms) {
                return exists(&format!(
                    "the subscription exists with {differences}. Resume it with the stored values, or choose another name. To replace it, unsubscribe or run DELETE SUB, which discards the publications on its managed queue"
                ));
            }
        }
        Ok(())
    }

    /// What an application asks for, with the topic string that its names come to: what becomes of a topic object later does not
    /// change it.
    fn wanted_terms(
        &self,
        wanted: &Subscribe,
        name: &str,
    ) -> Result<(SubscriptionTerms, KeptObject), Failure> {
        let failed = |reason| Failure::of(reason, &name);
        let text = |keyword| {
            let value = wanted.attributes.get(keyword);
            value.and_then(AttributeValue::as_str).unwrap_or_default()
        };
        let topic = resolve_topic(
            self.catalog,
            &TopicName {
                object: text("TOPICOBJ").to_owned(),
                string: text("TOPICSTR").to_owned(),
            },
        )?;
        let given = wanted.attributes.iter();
        let given = given.filter(|(k, _)| !matches!(*k, "TOPICOBJ" | "TOPICSTR" | "DESTCLAS"));
        let class = if text("DEST").is_empty() {
            "MANAGED"
        } else {
            "PROVIDED"
        };
        let attributes: Attributes = given
            .map(|(k, v)| (k, v.clone()))
            .chain([
                ("TOPICSTR", AttributeValue::text(topic.as_str())),
                ("DESTCLAS", AttributeValue::Word(class.to_owned())),
            ])
            .map(|(k, v)| (k.to_owned(), v))
            .collect();
        let definition = KeptObject::subscription(name, &attributes).map_err(failed)?;
        let terms = definition.terms(self.catalog.qmgr());
        Ok((terms.map_err(|e| failed(e.reason()))?, definition))
    }

    /// Checks a request, and returns the number and the subscription for it. Nothing is added yet.
    fn new_subscription(
        &mut self,
        step: &Step<'_>,
        connection: ConnectionId,
        wanted: &mut Subscribe,
        jms: Option<JmsTerms>,
    ) -> Result<(u64, Subscription), Failure> {
        let is_owned = wanted.durable || jms.is_some();
        if let Some(user) = self.connections.user(connection).filter(|_| is_owned) {
            let owner = [
                ("SUBUSER", AttributeValue::text(user)),
                ("VARUSER", AttributeValue::Word("FIXED".to_owned())),
            ];
            let given = wanted.attributes.iter().map(|(k, v)| (k, v.clone()));
            wanted.attributes = given.chain(owner).map(|(k, v)| (k.to_owned(), v)).collect();
        }
        if self.topics.subscription_count() >= SUBSCRIPTIONS_MAX {
            return Err(ReasonCode::LIMIT_EXCEEDED.into());
        }
        if wanted.durable && !self.catalog.puts_allowed() {
            return Err(ReasonCode::STORAGE_MEDIUM_FULL.into());
        }
        let number = self.journal.next_sequence().get();
        let name = match wanted.name.as_str() {
            "" => format!("{UNNAMED}{number:016X}"),
            name => name.to_owned(),
        };
        let (terms, mut definition) = self.wanted_terms(wanted, &name)?;
        definition.altered = step.now;
        let attributes = self.topics.attributes(terms.topic.as_str());
        if attributes.subscribe == Enabled::No {
            return Err(Failure::of(ReasonCode::SUB_INHIBITED, &terms.topic));
        }
        if wanted.durable && !attributes.durable_subscriptions {
            return Err(Failure::of(
                ReasonCode::DURABILITY_NOT_ALLOWED,
                &terms.topic,
            ));
        }
        if let Some((queue, queue_manager)) = &terms.destination {
            let found = self
                .catalog
                .qmgr()
                .resolve_for_output(queue, queue_manager.as_ref());
            found.map_err(|_| Failure::of(ReasonCode::INVALID_DESTINATION, queue))?;
        } else if !wanted.durable
            && let name = &attributes.non_durable_model
            && let Some(Queue::Model(model)) = self.catalog.qmgr().queues.get(name)
            && model.template.holds_failed_keys()
        {
            let text = "this model has ORDERACT(HOLD), and a non-durable subscription cannot keep a failed message; subscribe durably, or set ORDERACT(CONTINUE)";
            return Err(Failure::of(ReasonCode::OBJECT_TYPE_ERROR, name).explained(text));
        }
        let origin = if wanted.durable {
            Origin::Durable
        } else {
            Origin::NonDurable
        };
        let id = CorrelationId::new(*self.journal.next_message_id(self.catalog).as_bytes());
        let mut subscription = Subscription::new(definition, terms, id, origin, step.now)
            .map_err(|reason| Failure::of(reason, &name))?;
        subscription.jms = jms;
        Ok((number, subscription))
    }

    /// Files a new subscription, with its queue if it needs one; a durable one is written with that in one write set.
    fn add_subscription(
        &mut self,
        step: &mut Step<'_>,
        number: u64,
        mut subscription: Subscription,
    ) -> Result<Position, ReasonCode> {
        let queue_row = self.provide_queue(step, &mut subscription)?;
        Ok(self.file_subscription(step, number, subscription, queue_row))
    }

    /// Creates the managed queue of a subscription that lacks one, and returns its row if that is to be stored.
    fn provide_queue(
        &mut self,
        step: &Step<'_>,
        subscription: &mut Subscription,
    ) -> Result<Option<Change>, ReasonCode> {
        if !subscription.lacks_queue() {
            return Ok(None);
        }
        let (queue, name, change) = self.managed_queue(step, subscription)?;
        subscription.managed = Some((queue, name));
        Ok(change)
    }

    fn file_subscription(
        &mut self,
        step: &mut Step<'_>,
        number: u64,
        mut subscription: Subscription,
        queue_row: Option<Change>,
    ) -> Position {
        let mut changes = Vec::from_iter(queue_row);
        if subscription.needs_row(self.catalog) {
            subscription.is_stored = true;
            changes.push(Change::SetSubscription(Box::new(
                subscription.stored_row(self.catalog, number),
            )));
        } else if std::mem::take(&mut subscription.is_stored) {
            changes.push(Change::DeleteSubscription { number });
        }
        let queue = subscription.managed.as_ref().map(|(queue, _)| *queue);
        let position = if changes.is_empty() && self.journal.is_beyond_reserved() {
            // Its number is never used again, also after a crash.
            self.journal.write(step, changes)
        } else {
            self.journal.write_any(step, changes)
        };
        if let Some(q) = queue.and_then(|queue| self.queues.get_mut(queue)) {
            q.changed(position);
        }
        subscription.position = position;
        self.protect_queue(&subscription);
        self.topics.add(number, subscription);
        self.topics
            .adopt_subscription_policy(self.catalog, self.queues, number);
        position
    }

    /// Makes the queue of a subscription from the model that the topic names. The change belongs into the write set of a durable one.
    fn managed_queue(
        &mut self,
        step: &Step<'_>,
        subscription: &Subscription,
    ) -> Result<(ObjectId, QueueName, Option<Change>), ReasonCode> {
        let attributes = self.topics.attributes(subscription.terms.topic.as_str());
        let durable = subscription.is_durable();
        let (model, names) = if durable {
            (&attributes.durable_model, DURABLE_QUEUES)
        } else {
            (&attributes.non_durable_model, NON_DURABLE_QUEUES)
        };
        let model = match self.catalog.qmgr().queues.get(model) {
            Some(Queue::Model(model)) => model.clone(),
            Some(Queue::Local(_) | Queue::Remote(_) | Queue::Alias(_)) => {
                return Err(ReasonCode::OBJECT_TYPE_ERROR);
            }
            // One that is older than topics has none.
            None => ModelQueue::for_subscriptions(durable),
        };
        let (name, _) = provisioning_handler!(self)
            .dynamic_name(names, NameFormat::Counter)
            .map_err(|failure| failure.reason)?;
        let mut definition = model.queue(ObjectId::ZERO, name.clone(), step.now);
        if subscription.jms.is_some() {
            definition.share = true;
            definition.default_input_use = DefaultInputUse::Shared;
            let name = QueueName::new(JMS_MODEL_QUEUE).expect("a constant that is a name");
            if let Some(Queue::Model(ModelQueue { template, .. })) =
                self.catalog.qmgr().queues.get(&name)
            {
                if template.backout_threshold > 0 {
                    definition.backout_threshold = template.backout_threshold;
                }
                if let Some(queue) = &template.backout_requeue_name {
                    definition.backout_requeue_name = Some(queue.clone());
                }
            }
        }
        // It lasts as long as the subscription, whatever the model says.
        definition.definition_type = if durable {
            DefinitionType::PermanentDynamic
        } else {
            DefinitionType::TemporaryDynamic
        };
        let (definition, change) = provisioning_handler!(self).add_dynamic(definition, step.now)?;
        let queue = definition.base.id;
        if durable {
            return Ok((queue, name, Some(change)));
        }
        // Nothing is stored of it.
        if let Some(q) = self.queues.get_mut(queue) {
            q.discard_row_change();
        }
        Ok((queue, name, None))
    }

    /// An application has a subscription from now on; the queue that was made for it is opened.
    fn take_up(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        number: u64,
    ) -> Result<(HandleId, Option<Opened>, Position), Failure> {
        if let Some(subscription) = self.topics.subscription(number) {
            if self.topics.is_detached(number) {
                let key = HomeKey::Subscription(subscription.name().to_owned());
                return Err(Failure::home_unavailable(
                    &key,
                    "it is moving to another member; try again",
                ));
            }
            if subscription.lacks_queue() {
                let text = "its managed queue could not be created; the node's log has the cause";
                return Err(
                    Failure::of(ReasonCode::INVALID_DESTINATION, &subscription.name())
                        .explained(text),
                );
            }
        }
        let handle = self
            .topics
            .next_handle(self.catalog, self.connections, connection)?;
        let key = (connection, handle);
        let open = TopicHandle::Subscription(number);
        self.topics.insert_handle(key, open);
        let managed = self.topics.subscription(number);
        let managed = managed.and_then(|s| s.managed.as_ref().map(|(_, name)| name.clone()));
        let Some(queue) = managed else {
            return Ok((handle, None, Position::ZERO));
        };
        let options = OpenOptions {
            input: Some(InputUse::AsQueueDefined),
            browse: true,
            inquire: true,
            ..OpenOptions::default()
        };
        let name = ObjectName::local(queue);
        let failure = match open_handler!(self).open(step, connection, name, options, None, None) {
            Ok((position, Reply::Opened(opened))) => return Ok((handle, Some(opened), position)),
            Ok((_, _)) => ReasonCode::UNEXPECTED_ERROR.into(),
            Err(failure) => failure,
        };
        self.topics.remove_handle(key);
        Err(failure)
    }

    /// Ends a subscription: its row goes, and the queue that was made for it with what is on it.
    fn end_subscription(&mut self, step: &mut Step<'_>, number: u64) -> Position {
        let Some(subscription) = self.topics.take(number) else {
            return Position::ZERO;
        };
        let mut position = Position::ZERO;
        if subscription.is_stored {
            position = self
                .journal
                .write(step, vec![Change::DeleteSubscription { number }]);
        }
        if let Some((queue, _)) = subscription.managed {
            let who = format!("end of subscription {}", subscription.name());
            position = position.max(queue_admin_handler!(self).delete_dynamic(step, queue, &who));
        }
        position
    }

    /// `DELETE SUB` of an application's: 2428 if there is none, 2429 if an application has it open.
    pub(crate) fn delete_subscription(&mut self, step: &mut Step<'_>, name: &str) -> Answer {
        let none = || Failure::of(ReasonCode::NO_SUBSCRIPTION, &name);
        let number = self.topics.number_of(name).ok_or_else(none)?;
        let subscription = self.topics.subscription(number).ok_or_else(none)?;
        match subscription.origin {
            Origin::Command(_) => return Err(none()),
            Origin::Durable | Origin::NonDurable => {}
        }
        if !subscription.users.is_empty() {
            return Err(Failure::of(ReasonCode::SUBSCRIPTION_IN_USE, &name));
        }
        Ok((self.end_subscription(step, number), Reply::Done))
    }

    /// Subscriptions whose time is over end; of one that a command defined the definition stays.
    pub(crate) fn expire_subscriptions(&mut self, step: &mut Step<'_>) {
        for number in self.topics.over(step.now) {
            let origin = self.topics.subscription(number).map(|s| s.origin);
            match origin {
                Some(Origin::Durable | Origin::NonDurable) => {
                    self.end_after_arrivals(step, number);
                }
                Some(Origin::Command(_)) | None => {}
            }
        }
    }

    /// Closes a handle of a topic or of a subscription; `None` if it is of neither.
    pub(crate) fn close_topic(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        handle: HandleId,
        option: CloseOption,
    ) -> Option<Answer> {
        let key = (connection, handle);
        let number = match self.topics.handle(key)? {
            TopicHandle::Publisher(_) => None,
            TopicHandle::Subscription(number) => Some(*number),
        };
        let not_valid = || Some(Err(ReasonCode::OPTION_NOT_VALID_FOR_TYPE.into()));
        let subscription = number.and_then(|number| self.topics.subscription(number));
        let origin = subscription.map(|s| s.origin);
        let is_last = subscription.is_none_or(|s| s.users.len() <= 1);
        let ends = match (option, origin) {
            (CloseOption::Delete | CloseOption::DeletePurge, _) => return not_valid(),
            (CloseOption::None, Some(Origin::NonDurable)) => is_last,
            (CloseOption::None, _) => false,
            (CloseOption::KeepSubscription, Some(Origin::Durable | Origin::Command(_))) => false,
            (CloseOption::RemoveSubscription, _) if !is_last => {
                return Some(Err(ReasonCode::SUBSCRIPTION_IN_USE.into()));
            }
            (CloseOption::RemoveSubscription, Some(Origin::Durable | Origin::NonDurable)) => true,
            // A command made it, and a command removes it.
            (CloseOption::KeepSubscription | CloseOption::RemoveSubscription, _) => {
                return not_valid();
            }
        };
        self.topics.remove_handle(key);
        let mut after = Position::ZERO;
        if let Some(number) = number {
            self.topics.detach(number, key);
            if ends {
                after = self.end_after_arrivals(step, number);
            }
        }
        let warning = ReasonCode::NONE;
        Some(Ok((after, Reply::Closed(warning))))
    }

    /// The connection is gone: its topics are closed, and its subscriptions that are not durable end.
    pub(crate) fn close_topics(&mut self, step: &mut Step<'_>, connection: ConnectionId) {
        self.topics.forget_connection(connection);
        let open: Vec<HandleId> = self.topics.of(connection).collect();
        for handle in open {
            // It is there.
            drop(self.close_topic(step, connection, handle, CloseOption::None));
        }
    }
}
