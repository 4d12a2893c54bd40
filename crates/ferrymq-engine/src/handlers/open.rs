//! `MQOPEN` of a queue, which may create it from a model.

use std::sync::Arc;

use ferrymq_authority::records_decide;
use ferrymq_objects::{Binding, DefaultInputUse, DefinitionType, ModelQueue, Queue, Target};
use ferrymq_selector::Selector;
use ferrymq_types::{ObjectId, Position, QueueName, ReasonCode, Subscriber};

use super::handler;
use crate::api::{
    Answer, ConnectionId, Failure, HandleId, InputUse, ObjectName, OpenOptions, Opened, Reply, Step,
};
use crate::catalog::NameFormat;
use crate::connections::{Bound, QueueUse, check_open};
use crate::handlers::provisioning::provisioning_handler;
use crate::queues::Cause;
use crate::routes::Wish;
use crate::topics::topic_of_alias;

handler! {
    OpenHandler, open_handler! in open;
    reads {}
    writes { catalog, journal, queues, routes, connections, topics, dead_letters, events }
}

impl OpenHandler<'_> {
    /// Opens a queue. The answer waits until a permanent dynamic queue that this made is durable.
    pub(crate) fn open(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        mut name: ObjectName,
        mut options: OpenOptions,
        dynamic_name: Option<&str>,
        selector: Option<Arc<Selector>>,
    ) -> Answer {
        let reads = options.input.is_some() || options.browse;
        let asks = reads || options.output || options.inquire || options.set;
        if !asks || (options.co_operative && !options.browse) {
            return Err(Failure::of(ReasonCode::OPTIONS_ERROR, &name.queue));
        }
        check_open(&options, &name.queue)?;
        self.catalog.check_quiescing(options.fail_if_quiescing)?;
        if selector.is_some() && !reads {
            return Err(Failure::of(
                ReasonCode::SELECTOR_INVALID_FOR_TYPE,
                &name.queue,
            ));
        }
        if let Some(to) = topic_of_alias(self.catalog, &name)? {
            return self.topics.open_publisher(
                self.catalog,
                self.connections,
                connection,
                to,
                options,
            );
        }
        let handle = self
            .topics
            .next_handle(self.catalog, self.connections, connection)?;
        self.provide_target(step, connection, &mut name, options, dynamic_name)?;
        if let (Some(asked), Some(model)) = (dynamic_name, self.catalog.model(&name)) {
            let creator = (connection, handle);
            name = ObjectName::local(self.create(step, model, asked, creator)?);
            options.may_delete = true;
            if self.connections.client_id(connection).is_some() {
                self.catalog.mark_jms_queue(&name.queue);
            }
        }
        if name.queue_manager.is_none() {
            // Only a weak hash vouches for the end of a long name, so an application must not choose the profiles with it.
            let is_trusted =
                !(records_decide(self.catalog.qmgr()) && name.queue.reduced().is_cut());
            if is_trusted {
                provisioning_handler!(self).complete_name(step, &name.queue);
            }
        }
        let mut opened = Opened {
            handle,
            resolved_queue: name.queue.to_string(),
            resolved_queue_manager: self.catalog.qmgr().attributes.name.to_string(),
        };
        let mut bound = None;
        let queue = self.resolve_open(connection, &name, options, &mut opened, &mut bound)?;
        let input = options.input.map(|of| self.queues.actual_use(queue, of));
        let mut after = Position::ZERO;
        if let Some(id) = queue
            && let Some(q) = self.queues.get_mut(id)
        {
            let is_first = q.inputs() == 0;
            q.opened(input, options.output);
            // A permanent dynamic queue may not be durable yet.
            after = q.last_change();
            if is_first && input.is_some() {
                self.events
                    .opened_for_input(self.queues, id, Cause::Changed);
            }
        }
        let actual = OpenOptions { input, ..options };
        self.connections
            .insert((connection, handle), name, actual, queue, selector, bound);
        if let Some(id) = queue.filter(|_| options.co_operative) {
            self.queues.co_operates(id);
        }
        if queue.is_none_or(|id| !self.catalog.is_dynamic(id)) {
            after = Position::ZERO;
        }
        Ok((after, Reply::Opened(opened)))
    }

    /// Creates a dead-letter, expiry or poison queue that is opened before its first message. If an AMQP channel asks for one from its
    /// `AUTOQ` model, it takes the model's place in `name`, and its source need not exist.
    fn provide_target(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        name: &mut ObjectName,
        options: OpenOptions,
        dynamic_name: Option<&str>,
    ) -> Result<(), Failure> {
        let is_jms = self.connections.is_jms(connection);
        if is_jms
            && let Some(Ok(asked)) = dynamic_name.map(QueueName::new)
            && self.catalog.model(name).is_some()
            && let Some(usage) = self.catalog.qmgr().usage_by_policy(&asked)
        {
            provisioning_handler!(self).create_target(step, &asked, usage)?;
            *name = ObjectName::local(asked);
            return Ok(());
        }
        // An AMQP channel inquires first, and would otherwise need authority for its model.
        let reads = options.input.is_some() || options.browse || (is_jms && options.inquire);
        let me = &self.catalog.qmgr().attributes.name;
        if reads && name.queue_manager.as_ref().is_none_or(|it| it == me) {
            provisioning_handler!(self).provide_target(step, &name.queue)?;
        }
        Ok(())
    }

    /// Creates a dynamic queue. A JMS temporary queue is private to its creator.
    fn create(
        &mut self,
        step: &mut Step<'_>,
        mut model: ModelQueue,
        asked: &str,
        creator: (ConnectionId, HandleId),
    ) -> Result<QueueName, Failure> {
        let is_jms = self.connections.is_jms(creator.0);
        let is_private = is_jms && asked.ends_with('*');
        // JMS allows several consumers, and the default model does not.
        if is_private {
            model.template.share = true;
            model.template.default_input_use = DefaultInputUse::Shared;
        }
        let user = self.connections.user(creator.0).unwrap_or_default();
        let format = if is_private {
            NameFormat::Jms
        } else if model.template.definition_type == DefinitionType::TemporaryDynamic {
            NameFormat::Native(user)
        } else {
            NameFormat::Counter
        };
        if Subscriber::is_queue_name(asked) {
            let text = "names that begin with SYSTEM.MANAGED. are reserved for subscriptions; choose another";
            return Err(Failure::of(ReasonCode::DYNAMIC_Q_NAME_ERROR, &asked).explained(text));
        }
        if let Ok(name) = QueueName::new(asked.trim_end_matches(' '))
            && self.catalog.is_reserved(&name, user, is_jms)
        {
            let text =
                "the name is reserved for another application's temporary queue; choose another";
            return Err(Failure::of(ReasonCode::OBJECT_ALREADY_EXISTS, &name).explained(text));
        }
        let name = provisioning_handler!(self).create_dynamic(
            self.events,
            step,
            &model,
            asked,
            format,
            creator,
        )?;
        if let Some(user) = self.connections.user(creator.0) {
            self.catalog.set_creating_user(&name, user);
        }
        if (is_private || self.catalog.is_former_reply_queue(&name))
            && let Some(mut owner) = self.connections.as_owner(creator.0)
            && let Ok(id) = self.catalog.local(&name)
        {
            owner.connection = owner.connection.filter(|_| is_private);
            self.catalog.set_owner(id, owner);
        }
        Ok(name)
    }

    /// The local queue that an open comes to, if it comes to one.
    fn resolve_open(
        &mut self,
        connection: ConnectionId,
        name: &ObjectName,
        options: OpenOptions,
        opened: &mut Opened,
        bound: &mut Option<Bound>,
    ) -> Result<Option<ObjectId>, Failure> {
        let reads = options.input.is_some() || options.browse || options.set;
        let is_jms = self.connections.is_jms(connection);
        if options.output && !reads && self.catalog.discards_replies(name, is_jms) {
            return Ok(None);
        }
        let mut queue = None;
        if options.output || !reads {
            let found = self.resolve_output(name, options, opened, bound);
            queue = found.map_err(|why| self.catalog.explain_unknown(name, why))?;
        }
        if reads {
            let id = self.queues.resolve_input(self.catalog, name)?;
            queue = Some(id);
            let wanted = if options.input.is_some() || options.set {
                QueueUse::Change
            } else {
                QueueUse::Browse
            };
            self.connections
                .check_private(self.catalog, connection, (id, &name.queue), wanted)?;
            self.queues.check_sharing(id, options.input)?;
            if let Some(q) = self.queues.get(id) {
                if let Some(input) = options.input {
                    q.check_home(self.catalog)?;
                    let is_claimed = self.queues.actual_use(queue, input) == InputUse::Exclusive;
                    self.catalog.check_input(q.name(), is_claimed)?;
                }
                opened.resolved_queue = q.name().to_string();
            }
        }
        Ok(queue)
    }

    fn resolve_output(
        &mut self,
        name: &ObjectName,
        options: OpenOptions,
        opened: &mut Opened,
        bound: &mut Option<Bound>,
    ) -> Result<Option<ObjectId>, Failure> {
        let qmgr = Arc::clone(self.catalog.qmgr());
        let mut resolution = qmgr
            .resolve_for_output(&name.queue, name.queue_manager.as_ref())
            .map_err(|reason| Failure::of(reason, &name.queue))?;
        if let Target::Cluster(target) = &resolution.target {
            let place = target.places.first().and_then(|place| place.queue);
            let first = resolution.path.first().copied();
            let first = first.or_else(|| place.map(|q| &*q.definition));
            let default = first.map(Queue::default_binding).unwrap_or_default();
            // There is nothing to choose when the queue manager was named.
            let asked = options.binding.unwrap_or(default);
            let binding = match target.queue_manager {
                Some(_) => Binding::Open,
                None => asked,
            };
            if binding != Binding::Open {
                *bound = Some(Bound {
                    binding,
                    place: None,
                });
                // Nobody knows yet where they go.
                opened.resolved_queue_manager.clear();
                return Ok(None);
            }
            let resolved = self.routes.resolve(&qmgr, name, &Wish::default())?;
            resolution = resolved.resolution;
            *bound = Some(Bound {
                binding,
                place: resolved.place,
            });
        }
        match resolution.target {
            Target::Cluster(target) => {
                Err(Failure::of(ReasonCode::UNEXPECTED_ERROR, &target.queue))
            }
            Target::Local(local) => {
                opened.resolved_queue = local.base.name.to_string();
                Ok(Some(local.base.id))
            }
            Target::Remote {
                remote_queue,
                remote_queue_manager,
                ..
            } => {
                opened.resolved_queue = remote_queue.to_string();
                opened.resolved_queue_manager = remote_queue_manager.to_string();
                Ok(None)
            }
        }
    }
}
