//! Puts that another queue manager has sent to a topic alias here.

use ferrymq_authority::{clear_admitted_topics, is_topic_admitted, records_decide};
use ferrymq_types::{Placement, ReasonCode};

use super::PutHandler;
use crate::api::{ConnectionId, Failure, Put};
use crate::redefinitions::{Since, is_closed};
use crate::topics::PublishedTo;

impl PutHandler<'_> {
    /// 2035 if the sending member has not checked the topic to which the alias leads now, or if the alias has been redefined and
    /// is closed to the putter of a returning report.
    pub(crate) fn accept_publication(
        &self,
        connection: ConnectionId,
        to: &PublishedTo,
        put: &mut Put,
    ) -> Result<(), Failure> {
        let Some(alias) = &to.alias else {
            return Ok(());
        };
        let descriptor = &put.descriptor;
        let is_refused = if self.is_from_member(connection) {
            records_decide(self.catalog.qmgr())
                && !is_topic_admitted(&descriptor.properties, &to.topic)
        } else {
            let since = Since::recorded(&descriptor.properties, &alias.queue);
            is_closed(self.catalog, descriptor, alias, since)
        };
        if is_refused {
            return Err(Failure::of(ReasonCode::NOT_AUTHORIZED, &alias.queue));
        }
        clear_admitted_topics(&mut put.descriptor.properties);
        // The application chose the member of the alias, not that of the subscribers' copies.
        put.descriptor.set_placement(Placement::Free);
        Ok(())
    }
}
