//! Objects as lists of attributes: for commands, for `DISPLAY` and for snapshots. All derive from the attribute table of the class.

use core::str::FromStr;

use ferrymq_types::{AttributeValue, ObjectId, QueueManagerId};

use crate::attribute::{AttributeError, AttributeProblem, Attributes};
use crate::channel::Channel;
use crate::dead_letter_rule::DeadLetterRule;
use crate::kept::{KeptName, KeptObject};
use crate::kind::{KeptKind, ObjectClass, ObjectKind};
use crate::migrate;
use crate::object::Object;
use crate::policy::RedeliveryPolicy;
use crate::policy::pattern::RedeliveryPattern;
use crate::process::Process;
use crate::queue::Queue;
use crate::queue_manager::QueueManagerAttributes;
use crate::table::{Tabled, stored};

/// An object that is stored as a list of attributes.
trait Stored: Object {
    /// An object with the stored name and kind. It takes the keys that give the kind out of `attributes`.
    fn blank(attributes: &mut Attributes) -> Result<Self, AttributeError>;
}

/// [`Stored::blank`] of a queue or a channel.
fn blank_of_type<T: Object<Name: FromStr>>(
    attributes: &mut Attributes,
    key: &str,
) -> Result<T, AttributeError> {
    let name = stored::name(attributes, key)?;
    let word: String = stored::name(attributes, stored::TYPE)?;
    attributes.put(stored::TYPE, None);
    ObjectKind::from_stored(&word, attributes)
        .and_then(|kind| T::built_in(kind, name))
        .ok_or_else(|| AttributeError::new(stored::TYPE, AttributeProblem::NotApplicable))
}

impl Stored for Queue {
    fn blank(attributes: &mut Attributes) -> Result<Self, AttributeError> {
        blank_of_type(attributes, stored::QUEUE)
    }
}

impl Stored for Channel {
    fn blank(attributes: &mut Attributes) -> Result<Self, AttributeError> {
        blank_of_type(attributes, stored::CHANNEL)
    }
}

impl Stored for Process {
    fn blank(attributes: &mut Attributes) -> Result<Self, AttributeError> {
        stored::name(attributes, stored::PROCESS).map(Self::with_defaults)
    }
}

impl Stored for RedeliveryPolicy {
    fn blank(attributes: &mut Attributes) -> Result<Self, AttributeError> {
        stored::parsed(attributes, stored::PATTERN, |text| {
            RedeliveryPattern::new(text).ok()
        })
        .map(Self::empty)
    }
}

impl Stored for DeadLetterRule {
    fn blank(attributes: &mut Attributes) -> Result<Self, AttributeError> {
        stored::name(attributes, stored::NAME).map(Self::with_defaults)
    }
}

impl Stored for KeptObject {
    fn blank(attributes: &mut Attributes) -> Result<Self, AttributeError> {
        let kind = stored::parsed(attributes, stored::KIND, |noun| {
            KeptKind::ALL.into_iter().find(|k| k.word() == noun)
        })?;
        attributes.put(stored::KIND, None);
        stored::parsed(attributes, stored::NAME, |text| {
            KeptName::new(kind, text).ok()
        })
        .map(Self::with_defaults)
    }
}

/// The key of the name in the stored form of a class.
const fn name_key(class: ObjectClass) -> &'static str {
    match class {
        ObjectClass::Queue => stored::QUEUE,
        ObjectClass::Channel => stored::CHANNEL,
        ObjectClass::Process => stored::PROCESS,
        ObjectClass::Redelivery => stored::PATTERN,
        ObjectClass::DeadLetterRule | ObjectClass::Kept(_) => stored::NAME,
    }
}

fn to_attributes<T: Stored>(object: &T) -> Attributes {
    let ((id, name, altered), kind) = (object.identity(), object.kind_of());
    let mut all = object.to_store([
        (stored::ID, AttributeValue::Number(id.get())),
        (stored::ALTERED, stored::millis(altered)),
    ]);
    all.put(stored::CREATED, object.created().map(stored::millis));
    let name = migrate::stored_name(kind.class(), name.as_ref());
    all.put(name_key(kind.class()), Some(AttributeValue::Text(name)));
    migrate::store_names(Some(kind), &mut all);
    let word = kind.store(&mut all).to_owned();
    match kind.class() {
        ObjectClass::Queue | ObjectClass::Channel => {
            all.put(stored::TYPE, Some(AttributeValue::Word(word)))
        }
        ObjectClass::Kept(_) => all.put(stored::KIND, Some(AttributeValue::Text(word))),
        ObjectClass::Process | ObjectClass::Redelivery | ObjectClass::DeadLetterRule => {}
    }
    all
}

fn from_attributes<T: Stored>(mut attributes: Attributes) -> Result<T, AttributeError> {
    let mut object = T::blank(&mut attributes)?;
    let (id, _, altered) = object.identity_mut();
    *id = stored::required(&attributes, stored::ID, AttributeValue::as_u64).map(ObjectId::new)?;
    *altered = stored::time(&attributes, stored::ALTERED)?;
    if let Some(created) = object.created_mut() {
        *created = stored::time(&attributes, stored::CREATED)?;
    }
    let name = name_key(object.kind_of().class());
    object.set_stored(
        &attributes,
        &[
            name,
            stored::ID,
            stored::CREATED,
            stored::ALTERED,
            stored::REDIRECTED,
        ],
    )?;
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
                from_attributes(attributes.clone())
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

impl QueueManagerAttributes {
    /// Everything, for a snapshot: [`Self::from_attributes`] reads it back.
    #[must_use]
    pub fn to_attributes(&self) -> Attributes {
        let mut all = self.to_store([
            (stored::QMNAME, AttributeValue::text(self.name.as_str())),
            (stored::QMIDBYTES, AttributeValue::Text(self.id.to_string())),
            (stored::CREATED, stored::millis(self.created)),
            (stored::ALTERED, stored::millis(self.altered)),
        ]);
        migrate::store_names(None, &mut all);
        all
    }

    /// Reads what [`Self::to_attributes`] made. An attribute that is missing, because it came later, has its default.
    ///
    /// # Errors
    /// [`AttributeError`] for an attribute that is not known (a newer format), a value that is not allowed, or a missing
    /// name, id or time.
    pub fn from_attributes(attributes: &Attributes) -> Result<Self, AttributeError> {
        let name = stored::name(attributes, stored::QMNAME)?;
        let id = stored::parsed(attributes, stored::QMIDBYTES, |text| {
            QueueManagerId::from_hex(text).filter(|id| id.to_string() == text)
        })?;
        let mut found = Self::with_defaults(name, id, stored::time(attributes, stored::CREATED)?);
        found.altered = stored::time(attributes, stored::ALTERED)?;
        found.set_stored(
            attributes,
            &[
                stored::QMNAME,
                stored::QMIDBYTES,
                stored::CREATED,
                stored::ALTERED,
            ],
        )?;
        Ok(found)
    }
}
