//! Checks the putter of a message that comes over a channel or through a handle. An application's put by name has just been checked.

use ferrymq_authority::Putter;
use ferrymq_objects::Authority;
use ferrymq_types::{MessageDescriptor, ReasonCode};

use super::PutHandler;
use crate::api::{ConnectionId, Context, Failure, Object, ObjectName, Put};
use crate::handlers::routing::Route;
use crate::topics::{PublishedTo, is_managed};

impl PutHandler<'_> {
    /// 2035 unless the putter may put to `name` now.
    pub(super) fn check_putter(
        &self,
        connection: ConnectionId,
        put: &Put,
        name: &ObjectName,
        route: &Route<'_>,
    ) -> Result<(), Failure> {
        let needs_check = match put.object {
            // A revocation ends the handle itself.
            Object::Handle(handle) => {
                let opened = self.connections.find((connection, handle));
                !opened
                    .and_then(|it| it.queue)
                    .is_some_and(|it| route.ends_on(it))
            }
            Object::Named(_) | Object::Topic(_) => {
                put.context == Context::SetAll && !self.is_failure_move(&put.descriptor, name)
            }
        };
        if needs_check && !self.catalog.may_arrive(&put.descriptor, name) {
            return Err(Failure::of(ReasonCode::NOT_AUTHORIZED, &name.queue));
        }
        Ok(())
    }

    /// Whether it goes to a queue that a definition names for failures, or back to its subscription. No application can make a record.
    fn is_failure_move(&self, descriptor: &MessageDescriptor, name: &ObjectName) -> bool {
        let by_record = descriptor.failure.as_deref().is_some_and(|record| {
            record.current.is_some() || record.returning_to().is_some() && is_managed(&name.queue)
        });
        by_record
            || descriptor.format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER
                && self.catalog.dead_letter_queue() == Some(&name.queue)
                && (name.queue_manager.as_ref()).is_none_or(|it| self.catalog.qmgr().answers_to(it))
    }

    /// 2035 unless the putter may publish now, if the publication comes from another queue manager or through an alias.
    pub(crate) fn check_publisher(&self, to: &PublishedTo, put: &Put) -> Result<(), Failure> {
        let is_named = !matches!(put.object, Object::Handle(_)) && put.context != Context::SetAll;
        if is_named || to.alias.is_none() && !to.is_from_another {
            return Ok(());
        }
        let putter = Putter::of(&put.descriptor);
        let topic = (self.topics.tree(), to.topic.as_str());
        let is_allowed = match &to.alias {
            Some(alias) => self.catalog.may_reach(&putter, alias),
            None => (self.catalog).may_use_topic(&putter, topic, Authority::Publish),
        };
        if is_allowed {
            Ok(())
        } else {
            Err(Failure::of(ReasonCode::NOT_AUTHORIZED, &to.topic))
        }
    }
}
