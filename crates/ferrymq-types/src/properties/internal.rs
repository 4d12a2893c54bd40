//! The queue manager's own data on a message. Applications can neither see nor set it, and it counts towards no limit of a message.

use std::sync::Arc;

use bytes::Bytes;

use super::{Properties, Property};
use crate::ReasonCode;

/// A value beside the properties of a message. Storing one needs command version 13.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum InternalProperty {
    /// The delivery state of a message that moves within a uniform cluster.
    Delivery,
    /// The full name of the destination, if the properties have no room for it.
    Destination,
    /// The user with whose authority the message was put. It stays after the message has arrived.
    Putter,
    /// Release 0.3.0 stored and sent it. It is ignored.
    NamedDestination,
    /// See [`Properties::has_arrived`].
    Arrival,
}

impl InternalProperty {
    const ALL: [Self; 5] = [
        Self::Delivery,
        Self::Destination,
        Self::Putter,
        Self::NamedDestination,
        Self::Arrival,
    ];

    /// Its name in stored rows and in frames. No other property can have a colon.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Delivery => "ferrymq:delivery",
            Self::Destination => "ferrymq:queue",
            Self::Putter => "ferrymq:user",
            Self::NamedDestination => "ferrymq:named",
            Self::Arrival => "ferrymq:arrival",
        }
    }

    /// The reverse of [`Self::name`].
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }
}

impl Properties {
    /// The value of an internal property.
    #[must_use]
    pub fn internal(&self, key: InternalProperty) -> Option<&Bytes> {
        self.iter_internal()
            .find_map(|(it, value)| (it == key).then_some(value))
    }

    /// The internal properties, which [`Self::iter`] leaves out.
    pub fn iter_internal(&self) -> impl Iterator<Item = (InternalProperty, &Bytes)> {
        let all = self.0.iter().flat_map(|list| &list.internal);
        all.map(|(key, value)| (*key, value))
    }

    /// [`Self::length`] with the values of the internal properties, for memory and write sets.
    #[must_use]
    pub fn total_length(&self) -> usize {
        let internal = self.iter_internal().map(|(_, value)| value.len());
        internal.fold(self.length(), usize::saturating_add)
    }

    /// Adds or replaces an internal property.
    pub fn set_internal(&mut self, key: InternalProperty, value: Bytes) {
        let internal = &mut Arc::make_mut(self.0.get_or_insert_default()).internal;
        internal.retain(|it| it.0 != key);
        internal.insert(internal.partition_point(|it| it.0 < key), (key, value));
    }

    /// Removes an internal property, and returns its value.
    pub fn take_internal(&mut self, key: InternalProperty) -> Option<Bytes> {
        let value = self.internal(key)?.clone();
        Arc::make_mut(self.0.as_mut()?)
            .internal
            .retain(|it| it.0 != key);
        self.0
            .take_if(|list| list.properties.is_empty() && list.internal.is_empty());
        Some(value)
    }

    /// Whether a message that requests an arrival report has been on a destination queue. `None` until it leaves its first queue.
    #[must_use]
    pub fn has_arrived(&self) -> Option<bool> {
        self.internal(InternalProperty::Arrival)
            .map(|it| it[..] == [1])
    }

    /// See [`Self::has_arrived`].
    pub fn set_arrived(&mut self, has_arrived: bool) {
        self.set_internal(InternalProperty::Arrival, vec![has_arrived.into()].into());
    }

    /// Removes the internal properties that serve only a trip to another queue manager.
    pub fn clear_transit(&mut self) {
        for key in InternalProperty::ALL {
            if !matches!(key, InternalProperty::Putter | InternalProperty::Arrival) {
                self.take_internal(key);
            }
        }
    }

    /// A copy with other properties and the same internal ones.
    ///
    /// # Errors
    /// As [`Properties::new`].
    pub fn replaced(&self, properties: Vec<Property>) -> Result<Self, ReasonCode> {
        let mut replaced = Self::new(properties)?;
        for (key, value) in self.iter_internal() {
            replaced.set_internal(key, value.clone());
        }
        Ok(replaced)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{PROPERTIES_LENGTH_MAX, PropertyValue};

    #[test]
    fn an_internal_property_is_hidden_takes_no_room_and_survives_changes() {
        let longest = PropertyValue::String("x".repeat(PROPERTIES_LENGTH_MAX - 1));
        for key in InternalProperty::ALL {
            let forged = Properties::NONE.with(key.name(), Some(PropertyValue::Null));
            assert_eq!(forged, Err(ReasonCode::PROPERTY_NAME_ERROR));

            let mut properties = Properties::NONE;
            properties.set_internal(key, "old".into());
            properties.set_internal(key, "new".into());
            let full = properties.with("a", Some(longest.clone())).unwrap();
            assert_eq!(
                (full.iter().count(), full.length(), full.get(key.name())),
                (1, PROPERTIES_LENGTH_MAX, None)
            );

            properties = full.with("a", None).unwrap();
            assert_eq!(properties.take_internal(key), Some("new".into()));
            assert_eq!(properties, Properties::NONE);
        }
    }
}
