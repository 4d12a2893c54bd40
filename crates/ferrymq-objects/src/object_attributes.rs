//! Objects as lists of attributes: for commands, for `DISPLAY` and for snapshots. All derive from the attribute table of the class.

use ferrymq_types::ObjectId;

use crate::object::Object;
use crate::table::{Tabled, stored};
use crate::{
    AttributeError, AttributeValue, Attributes, Channel, DeadLetterRule, KeptObject, Process,
    Queue, RedeliveryPolicy,
};

fn to_attributes<T: Object>(object: &T) -> Attributes {
    let (id, name, altered) = object.identity();
    let identity = [
        (T::NAME_KEY, AttributeValue::text(T::stored_name(name))),
        (stored::ID, AttributeValue::Number(id.get())),
        (stored::ALTERED, stored::millis(altered)),
    ];
    let created = object
        .created()
        .map(|time| (stored::CREATED, stored::millis(time)));
    let fixed = identity.into_iter().chain(created);
    object.to_store(fixed.chain(object.stored_kind()))
}

fn from_attributes<T: Object>(attributes: &Attributes) -> Result<T, AttributeError> {
    let mut object = T::blank(attributes)?;
    let (id, _, altered) = object.identity_mut();
    *id = stored::required(attributes, stored::ID, AttributeValue::as_u64).map(ObjectId::new)?;
    *altered = stored::time(attributes, stored::ALTERED)?;
    if let Some(created) = object.created_mut() {
        *created = stored::time(attributes, stored::CREATED)?;
    }
    object.set_stored(attributes, T::FIXED_KEYS)?;
    object.restore(attributes);
    Ok(object)
}

/// The traits are private, so each class has these as methods of its own.
macro_rules! public_methods {
    ($($class:ty),+) => {$(
        impl $class {
            /// What commands can set, with its values. A redelivery policy has only those that it gives.
            #[must_use]
            pub fn settings(&self) -> Attributes {
                self.settable().collect()
            }

            /// What `DISPLAY` shows besides name and type, in the order of display.
            #[must_use]
            pub fn displayed(&self) -> Vec<(&'static str, AttributeValue)> {
                self.all()
            }

            /// Everything, for a snapshot: [`Self::from_attributes`] reads it back.
            #[must_use]
            pub fn to_attributes(&self) -> Attributes {
                to_attributes(self)
            }

            /// Reads what [`Self::to_attributes`] made. An attribute that is missing, because it came later, has its default.
            ///
            /// # Errors
            /// [`AttributeError`] for an attribute that is not known (a newer format), a value that is not allowed, or a missing
            /// name, kind, id or time.
            pub fn from_attributes(attributes: &Attributes) -> Result<Self, AttributeError> {
                from_attributes(attributes)
            }
        }
    )+};
}

public_methods!(
    Queue,
    Channel,
    Process,
    RedeliveryPolicy,
    DeadLetterRule,
    KeptObject
);
