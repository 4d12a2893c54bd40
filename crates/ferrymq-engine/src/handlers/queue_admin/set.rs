//! `MQSET`.

use ferrymq_objects::Attributes;
use ferrymq_types::{Position, ReasonCode};

use super::QueueAdminHandler;
use crate::api::{Alteration, Answer, ConnectionId, Failure, HandleId, Reply, Step};
use crate::connections::Access;

/// What `MQSET` changes: everything else is for `ALTER`.
pub const SETTABLE: [&str; 7] = [
    "GET", "PUT", "TRIGDATA", "TRIGDPTH", "TRIGGER", "TRIGMPRI", "TRIGTYPE",
];

impl QueueAdminHandler<'_> {
    /// Sets attributes of what a handle has open. Those of a dynamic queue change here; those of a queue that a command defined
    /// are checked, and are to be changed by a command.
    pub(crate) fn set(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        handle: HandleId,
        attributes: &Attributes,
    ) -> Answer {
        let open = self
            .connections
            .handle_for(self.queues, connection, handle, Access::Set)?;
        let name = open.name.queue.clone();
        let queue = self
            .catalog
            .qmgr()
            .queues
            .get(&name)
            .ok_or_else(|| Failure::of(ReasonCode::Q_DELETED, &name))?;
        for (keyword, value) in attributes.iter() {
            if !SETTABLE.contains(&keyword) {
                return Err(Failure::of(ReasonCode::SELECTOR_ERROR, &name));
            }
            if queue.kind().attribute(keyword).is_err() {
                return Err(Failure::of(ReasonCode::SELECTOR_NOT_FOR_TYPE, &name));
            }
            let one: Attributes = [(keyword, value.clone())].into_iter().collect();
            if queue.altered(&one, step.now).is_err() {
                return Err(Failure::of(value_error(keyword), &name));
            }
        }
        let (id, kind) = (queue.base().id, queue.kind());
        let enables_gets =
            attributes.get("GET").and_then(|value| value.as_str()) == Some("ENABLED");
        let released = enables_gets
            .then(|| {
                self.queues
                    .release_fault(self.catalog, self.journal, step, &name)
            })
            .flatten();
        if self.catalog.is_dynamic(id) {
            let (after, _) = self.alter_dynamic(step, id, attributes)?;
            return Ok((after, Reply::Set(None)));
        }
        let attributes = attributes.clone();
        let alter = Reply::Set(Some(Alteration {
            kind,
            name,
            attributes,
        }));
        Ok((released.unwrap_or(Position::ZERO), alter))
    }
}

/// What is wrong when one of [`SETTABLE`] does not take a value.
fn value_error(keyword: &str) -> ReasonCode {
    match keyword {
        "GET" | "PUT" => ReasonCode::INHIBIT_VALUE_ERROR,
        "TRIGDPTH" => ReasonCode::TRIGGER_DEPTH_ERROR,
        "TRIGGER" => ReasonCode::TRIGGER_CONTROL_ERROR,
        "TRIGMPRI" => ReasonCode::TRIGGER_MSG_PRIORITY_ERR,
        "TRIGTYPE" => ReasonCode::TRIGGER_TYPE_ERROR,
        _ => ReasonCode::CHAR_ATTR_LENGTH_ERROR,
    }
}
