//! The full names of a message's destination and reply-to queue on its way to another queue manager. Its MQXQH holds only adapted
//! names, which other queues can share.

use crate::{MessageDescriptor, Properties, Property, PropertyValue, QueueName, ReasonCode};

const PROPERTY: &str = "mqext.ferrymq.queue";

impl Properties {
    /// With the name of `queue`, unless its MQ name tells it.
    ///
    /// # Errors
    /// 2478 if the name would exceed the limits of properties.
    pub fn with_destination(&self, queue: &QueueName) -> Result<Self, ReasonCode> {
        if !queue.needs_full_form() {
            return Ok(self.clone());
        }
        self.replace_destination(Some(Property {
            name: PROPERTY.to_owned(),
            value: PropertyValue::String(queue.to_string()),
        }))
    }

    /// Removes that name, and returns it.
    pub fn remove_destination(&mut self) -> Option<String> {
        let Some(PropertyValue::String(full)) = self.get(PROPERTY).cloned() else {
            return None;
        };
        *self = self.replace_destination(None).ok()?;
        Some(full)
    }

    /// Removes that name, and returns it if it is a form of `in_header`; otherwise `in_header`.
    pub fn take_destination(&mut self, in_header: String) -> String {
        self.remove_destination()
            .filter(|full| QueueName::are_same(full, &in_header))
            .unwrap_or(in_header)
    }

    fn replace_destination(&self, new: Option<Property>) -> Result<Self, ReasonCode> {
        let others = self.iter().filter(|it| it.name != PROPERTY).cloned();
        Self::new(others.chain(new).collect())
    }
}

impl MessageDescriptor {
    /// Replaces the adapted name of the reply-to queue with `full`, if that is a form of it and fits the field.
    pub fn complete_reply_to(&mut self, full: &str) {
        if full != self.reply_to_queue
            && (1..=QueueName::LENGTH_MAX).contains(&full.len())
            && QueueName::mq_form(full) == self.reply_to_queue
        {
            full.clone_into(&mut self.reply_to_queue);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_full_name_replaces_only_its_own_adapted_name() {
        let long = QueueName::new("orders.notification-email-requests").unwrap();
        for (in_header, expected) in [(long.mq_name(), long.as_str()), ("OTHER", "OTHER")] {
            let mut properties = Properties::NONE.with_destination(&long).unwrap();
            assert_eq!(properties.take_destination(in_header.to_owned()), expected);
            assert!(properties.is_empty());
        }
    }
}
