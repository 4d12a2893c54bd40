//! The authority of a receiving channel.

use ferrymq_authority::{
    Refusal, User, is_checked_there, needs_of_receiver, opened, records_decide,
};
use ferrymq_engine::{Failure, Object, ObjectName, Put, Request, request};
use ferrymq_objects::{Authority, AuthorityObject, PutAuthority, QueueManager, ReceiverChannel};
use ferrymq_types::{
    DeadLetterHeader, InternalProperty, MessageDescriptor, MessageType, QueueManagerName,
    ReasonCode,
};

use super::{Access, Asker, Attempt, further_queues};
use crate::audit::Actor;
use crate::engine_thread::handle::QueueManagerHandle;

/// With whose authority a receiving channel puts. `MCAUSER`, `PUTAUT`.
#[derive(Debug)]
pub struct ReceiverAuthority {
    /// The channel's user; a blank one is the queue manager, which may do everything.
    channel: Asker,
    /// `PUTAUT(CTX)`: the user that each message names must be allowed to put it too.
    by_context: bool,
    /// `PUTAUT(PUTTER)`: a message from a queue manager of this cluster keeps its putter, whom the engine checks.
    by_putter: bool,
    /// A `[[trust]]` entry names the channel.
    is_partner: bool,
    /// It connects the members of a uniform cluster, and its messages keep their putters.
    is_automatic: bool,
    /// The sending queue manager, if it belongs to this cluster.
    sender: Option<QueueManagerName>,
}

impl ReceiverAuthority {
    pub fn new(channel: &ReceiverChannel, user: User) -> Self {
        let user = User {
            administrator: user.name.is_empty(),
            ..user
        };
        Self {
            channel: Asker::new(user, channel.base.name.to_string(), Access::default(), None),
            by_context: channel.put_authority == PutAuthority::Context,
            by_putter: channel.put_authority == PutAuthority::Putter,
            is_partner: false,
            is_automatic: channel.base.is_automatic(),
            sender: None,
        }
    }

    /// Records refused puts in the audit log under the partner's name.
    pub fn audited_as(mut self, partner: Actor) -> Self {
        self.channel.actor = Some(partner);
        self
    }

    /// Checks a partner's messages against the queues of other queue managers too, which trust this one more than the partner.
    pub const fn of_partner(mut self, is_partner: bool) -> Self {
        self.is_partner = is_partner;
        self
    }

    /// Lets the channel's exception reports return to `sender`.
    pub fn reporting_to(mut self, sender: Option<QueueManagerName>) -> Self {
        self.sender = sender;
        self
    }

    /// Whether this is the channel's own report on its way back. Like an arrival report, it is checked by the receiver there.
    /// A partner could bind under any name, so it needs a record.
    fn is_returning_report(&self, objects: &QueueManager, name: &ObjectName, put: &Put) -> bool {
        put.descriptor.message_type == MessageType::REPORT
            && put.descriptor.hops() == 0
            && !self.is_partner
            && name.queue_manager == self.sender
            && (self.sender.as_ref()).is_some_and(|it| is_checked_there(objects, &name.queue, it))
    }

    pub fn user(&self) -> &User {
        &self.channel.user
    }

    /// What may be done of a request: of messages that are put together those before the first one that may not be put. That one is
    /// asked for by itself next.
    ///
    /// # Errors
    /// 2035 for a message by itself, and the operator knows why.
    pub fn admit(&self, handle: &QueueManagerHandle, request: Request) -> Result<Request, Failure> {
        let is_free = self.channel.user.administrator && !self.by_context;
        if is_free || !records_decide(&handle.objects()) {
            return Ok(request);
        }
        match request {
            Request::Put(mut put) => match self.check(handle, &put, None) {
                Ok(()) => {
                    self.check_origin(handle, &mut put);
                    self.record_refused_user(handle, &mut put);
                    Ok(Request::Put(put))
                }
                Err(refusal) => Err(self.channel.report(handle, Attempt::Open, &refusal)),
            },
            Request::PutReceived(request::PutReceived { begin, mut puts }) => {
                let refused = puts
                    .iter()
                    .position(|put| self.check(handle, put, None).is_err());
                puts.truncate(refused.unwrap_or(puts.len()));
                for put in &mut puts {
                    self.check_origin(handle, put);
                }
                Ok(request::PutReceived { begin, puts }.into())
            }
            other => Ok(other),
        }
    }

    /// Makes this channel's user the putter of a message that arrives, unless it keeps its own.
    pub fn record_putter(&self, handle: &QueueManagerHandle, descriptor: &mut MessageDescriptor) {
        let is_inside = !self.is_partner && self.sender.is_some();
        if self.is_automatic || self.by_putter && is_inside {
            return;
        }
        if !is_inside {
            (descriptor.properties).take_internal(InternalProperty::Arrival);
        }
        let putter = if self.by_context && self.user().administrator {
            self.message_asker(descriptor).putter(handle)
        } else {
            self.channel.putter(handle)
        };
        putter.record_in(&mut descriptor.properties);
    }

    /// A retry checks only the putter. So if `PUTAUT(CTX)` refuses the user whom a message names, and not the channel's, that user
    /// becomes the putter of the dead letter.
    fn record_refused_user(&self, handle: &QueueManagerHandle, dead: &mut Put) {
        if self.by_context
            && let Ok(header) = DeadLetterHeader::read(&dead.header)
            && header.reason == ReasonCode::NOT_AUTHORIZED
            && let Ok(name) =
                ObjectName::parse(&header.destination_queue, &header.destination_queue_manager)
            && let named = self.message_asker(&dead.descriptor)
            && self.channel.could_open(handle, &name, &[Authority::Put])
            && !named.could_open(handle, &name, &[Authority::Put])
        {
            (named.putter(handle)).record_in(&mut dead.descriptor.properties);
        }
    }

    fn message_asker(&self, descriptor: &MessageDescriptor) -> Asker {
        let user = super::user_named(descriptor.user_identifier.trim_end());
        Asker::new(
            user,
            self.channel.application.clone(),
            Access::default(),
            None,
        )
    }

    /// The retry of another queue manager's dead letter leaves unchecked, so the channel must be allowed to put to the origin that a record names.
    /// Otherwise the dead letter arrives, but only an operator can choose its target.
    fn check_origin(&self, handle: &QueueManagerHandle, put: &mut Put) {
        let record = put.descriptor.failure.as_ref();
        let Some(death) = record.and_then(|record| record.current.as_ref()) else {
            return;
        };
        let origin = ObjectName {
            queue: death.queue.clone(),
            queue_manager: Some(death.queue_manager.clone()),
        };
        // `check` passes whatever the channel itself dead-letters.
        let is_unchecked = self.is_partner && !put.header.is_empty();
        if is_unchecked || self.check(handle, put, Some(origin)).is_err() {
            put.descriptor
                .failure
                .get_or_insert_default()
                .forbid_return();
        }
    }

    fn check(
        &self,
        handle: &QueueManagerHandle,
        put: &Put,
        origin: Option<ObjectName>,
    ) -> Result<(), Refusal> {
        // What the channel dead-letters is the queue manager's to put, whoever may not put it where it was going.
        let Object::Named(name) = &put.object else {
            return Ok(());
        };
        if !put.header.is_empty() {
            return Ok(());
        }
        let objects = handle.objects();
        if self.is_returning_report(&objects, name, put) {
            return Ok(());
        }
        let further: Vec<_> = further_queues(&put.descriptor, &put.body)
            .chain(origin)
            .collect();
        let mut further: Vec<_> = further
            .iter()
            .map(|name| (&name.queue, name.queue_manager.as_ref()))
            .collect();
        if !self.is_partner {
            // What goes on to another queue manager is checked by its receiver.
            further.retain(|(queue, queue_manager)| {
                let names = opened(&objects, queue, *queue_manager);
                matches!(names.first(), Some((AuthorityObject::Queue, _)))
            });
        }
        let destination = (&name.queue, name.queue_manager.as_ref());
        let message_user = self.by_context.then(|| self.message_asker(&put.descriptor));
        let needs = needs_of_receiver(
            &objects,
            destination,
            &further,
            &put.descriptor.properties,
            self.by_context,
            |topic| handle.authorities().topic_objects(&objects, topic),
        );
        needs.iter().try_for_each(|need| {
            let asker = message_user.as_ref().filter(|_| need.of_message_user);
            asker
                .unwrap_or(&self.channel)
                .check(handle, &need.objects, need.authorities)
        })?;
        for asker in message_user.iter().chain([&self.channel]) {
            for name in further.iter().chain([&destination]) {
                asker.check_arrivals(handle, *name, &[])?;
            }
        }
        Ok(())
    }
}
