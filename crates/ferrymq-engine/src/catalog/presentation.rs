//! Where a getter has the properties of a message: as the get says, or as the queue does.
//!
//! Source: IBM MQ, "MQGMO_PROPERTIES_AS_Q_DEF" and the options after it, "PropertyControl".

use ferrymq_objects::{PropertyControl, Queue};
use ferrymq_types::{Message, Properties, QueueName, rfh2};

use super::Catalog;
use crate::api::{Presentation, PropertyOption};

/// What programs do not expect in a header without having asked for it.
const NOT_EXPECTED: &str = "mqps.";

impl Catalog {
    /// Where a getter has these properties of a message on the queue that it knows by `name`.
    pub(crate) fn presentation(
        &self,
        name: &QueueName,
        option: PropertyOption,
        properties: &Properties,
    ) -> Presentation {
        // Messages without properties pay for this look only.
        if properties.length() == 0 {
            return Presentation::Beside;
        }
        let compatible = || {
            if properties.iter().any(|p| !p.name.starts_with(NOT_EXPECTED)) {
                Presentation::Header
            } else {
                Presentation::Dropped
            }
        };
        match option {
            PropertyOption::InHandle => Presentation::Beside,
            PropertyOption::ForceHeader => Presentation::Header,
            PropertyOption::Compatibility => compatible(),
            PropertyOption::None => Presentation::Dropped,
            PropertyOption::AsQueueDefined => match self.property_control(name) {
                PropertyControl::Force => Presentation::Header,
                PropertyControl::Compatibility
                | PropertyControl::None
                | PropertyControl::All
                | PropertyControl::Version6 => Presentation::Beside,
            },
            PropertyOption::AsQueueDefinedInData => match self.property_control(name) {
                PropertyControl::All | PropertyControl::Force | PropertyControl::Version6 => {
                    Presentation::Header
                }
                PropertyControl::Compatibility => compatible(),
                PropertyControl::None => Presentation::Dropped,
            },
        }
    }

    /// Bytes of the data as a getter has it, with the header in front of it; `length` is without that. `DataLength`.
    pub(crate) fn data_length(
        &self,
        name: &QueueName,
        option: PropertyOption,
        message: &Message,
        length: u32,
    ) -> u32 {
        let properties = &message.descriptor.properties;
        let header = match self.presentation(name, option, properties) {
            Presentation::Header => rfh2::header_length(properties),
            Presentation::Beside | Presentation::Dropped => 0,
        };
        length.saturating_add(u32::try_from(header).unwrap_or(u32::MAX))
    }

    /// `PROPCTL` of the first definition on the path.
    fn property_control(&self, name: &QueueName) -> PropertyControl {
        match self.qmgr.queues.get(name) {
            Some(Queue::Local(q)) => q.property_control,
            Some(Queue::Alias(q)) => q.property_control,
            Some(Queue::Model(q)) => q.template.property_control,
            Some(Queue::Remote(_)) | None => PropertyControl::default(),
        }
    }
}
