//! The copy of a message for its queue's `STREAMQ`. It is made once, when the message first reaches the queue, and is not copied again.
//!
//! Source: IBM MQ, "Streaming queues".

use std::sync::Arc;

use ferrymq_authority::Putter;
use ferrymq_objects::{Command, Usage};
use ferrymq_types::{InternalProperty, Message, ObjectId, Placement, ReasonCode, ReportOptions};

use super::{Checked, Report, RoutingHandler};
use crate::api::{Failure, ObjectName, Put, Step};
use crate::bodies::memory_bytes;
use crate::queues::Queues;
use crate::routes::Wish;

impl From<Checked> for Report {
    fn from(Checked { queue, message, .. }: Checked) -> Self {
        let message = Box::new(message);
        Self::To { queue, message }
    }
}

impl RoutingHandler<'_> {
    /// Checks the copy of a message that is put on `queue`. `fits` adds the caller's checks of room.
    /// `None` if the queue has no `STREAMQ`, or the copy is lost under `STRMQOS(BESTEF)`.
    pub(crate) fn stream_copy(
        &mut self,
        step: &mut Step<'_>,
        (queue, message): (ObjectId, &Message),
        fits: impl FnOnce(&Queues, &Checked) -> Result<(), Failure>,
    ) -> Result<Option<Checked>, Failure> {
        let source = self.queues.definition(queue).filter(|it| {
            it.usage != Usage::Transmission
                && self.catalog.command_version() >= Command::VERSION_OF_STREAMING
        });
        let stream = source.and_then(|it| Some((it.stream_queue()?, it.must_duplicate())));
        let Some((target, is_required)) = stream else {
            return Ok(None);
        };
        let name = ObjectName::local(target.clone());
        let copy = self.check_stream_copy(step, (queue, message), name);
        let copy = copy.and_then(|copy| fits(self.queues, &copy).map(|()| copy));
        if let Some(q) = self.queues.get_mut(queue) {
            q.note_copy(
                copy.as_ref().err().map(|why| (step.now, why.reason)),
                is_required,
            );
        }
        if let (Err(why), true) = (&copy, is_required) {
            let text = format!(
                "the queue has STRMQOS(MUSTDUP), and the copy for its STREAMQ {target} was refused"
            );
            return Err(Failure::of(why.reason, &target).explained(&text));
        }
        Ok(copy.ok())
    }

    fn check_stream_copy(
        &mut self,
        step: &mut Step<'_>,
        (queue, message): (ObjectId, &Message),
        name: ObjectName,
    ) -> Result<Checked, Failure> {
        let qmgr = Arc::clone(self.catalog.qmgr());
        let route = self.resolve_route(&qmgr, &name, &Wish::default())?;
        let is_remote = route.remote.is_some();
        if route.ends_on(queue) || !is_remote && route.queue.usage == Usage::Transmission {
            return Err(ReasonCode::OBJECT_TYPE_ERROR.into());
        }
        let mut put = Put::passing_on(message, name);
        let descriptor = &mut put.descriptor;
        (descriptor.report, descriptor.expires_at) = (ReportOptions::NONE, None);
        descriptor.failure = None;
        descriptor.set_placement(Placement::Free);
        (descriptor.properties).take_internal(InternalProperty::Arrival);
        if is_remote {
            // A definition chose the target, so the putter needs no authority there.
            Putter::queue_manager().record_in(&mut descriptor.properties);
        }
        let copy = self.check_put(step, put, &route)?;
        let persistence = copy.message.descriptor.persistence;
        self.bodies
            .check_memory(persistence, memory_bytes(&copy.message))?;
        Ok(copy)
    }
}
