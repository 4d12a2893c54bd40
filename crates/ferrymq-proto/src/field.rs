//! Converts between the fields of a type and those of its stored protobuf message, so that a row lists each field once.

use bytes::Bytes;
use ferrymq_types::{
    AccountingToken, BodyId, ChannelName, CorrelationId, MessageId, ObjectId, QueueManagerId,
    QueueManagerName, QueueName, ReasonCode, Sequence, Timestamp, UnitOfWorkId,
};

use crate::storage::{FormatError, value};

/// A value that is stored as one field of the type `S`.
pub(crate) trait Field<S>: Sized {
    fn store(&self) -> S;

    /// As [`Self::store`], in an optional field.
    fn store_present(&self) -> S {
        self.store()
    }

    /// `field` is the name for an error.
    fn load(stored: S, field: &'static str) -> Result<Self, FormatError>;
}

/// A value that is stored as several fields of the message `M`.
pub(crate) trait Fields<M>: Sized {
    fn store_in(&self, message: &mut M);

    fn take_from(message: &mut M) -> Result<Self, FormatError>;
}

/// Implements [`Fields`] for each `Type in Message { FIELDS }`. A field has the same name in both, unless it is `name as stored_name`.
/// Those behind `; flatten` are [`Fields`] of the same message. `Type = Message` makes it a [`Field`] too.
macro_rules! fields {
    () => {};
    ($name:ident = $message:ident $list:tt $($rest:tt)*) => {
        impl Field<pb::$message> for $name {
            fn store(&self) -> pb::$message {
                let mut message = pb::$message::default();
                self.store_in(&mut message);
                message
            }

            fn load(mut stored: pb::$message, _: &'static str) -> Result<Self, FormatError> {
                Self::take_from(&mut stored)
            }
        }
        fields!($name in $message $list $($rest)*);
    };
    ($name:ident in $message:ident { $($field:ident $(as $stored:ident)?),* $(; flatten $($part:ident),*)? } $($rest:tt)*) => {
        impl Fields<pb::$message> for $name {
            fn store_in(&self, message: &mut pb::$message) {
                $(fields!(@place message $field $($stored)?) = self.$field.store();)*
                $($(self.$part.store_in(message);)*)?
            }

            fn take_from(message: &mut pb::$message) -> Result<Self, FormatError> {
                Ok(Self {
                    $($field: Field::load(std::mem::take(&mut fields!(@place message $field $($stored)?)), stringify!($field))?,)*
                    $($($part: Fields::take_from(message)?,)*)?
                })
            }
        }
        fields!($($rest)*);
    };
    (@place $message:ident $field:ident) => { $message.$field };
    (@place $message:ident $field:ident $stored:ident) => { $message.$stored };
}
pub(crate) use fields;

/// Implements [`Field`] for each `Type: Stored, STORE, LOAD;`. `LOAD` is a function of the stored value and the field's name.
macro_rules! scalars {
    ($($name:ty: $stored:ty, $store:expr, $load:expr;)*) => {$(
        impl Field<$stored> for $name {
            fn store(&self) -> $stored {
                const STORE: fn(&$name) -> $stored = $store;
                STORE(self)
            }

            fn load(stored: $stored, field: &'static str) -> Result<Self, FormatError> {
                const LOAD: fn($stored, &'static str) -> Result<$name, FormatError> = $load;
                LOAD(stored, field)
            }
        }
    )*};
}

scalars! {
    bool: bool, |it| *it, |it, _| Ok(it);
    u32: u32, |it| *it, |it, _| Ok(it);
    u64: u64, |it| *it, |it, _| Ok(it);
    String: String, Clone::clone, |it, _| Ok(it);
    Bytes: Bytes, Clone::clone, |it, _| Ok(it);
    [u64; 3]: Vec<u64>, |it| it.to_vec(), |it, field| it[..].try_into().map_err(|_| value(field, it.len()));
    BodyId: u64, |it| it.get(), |it, _| Ok(BodyId::new(it));
    ObjectId: u64, |it| it.get(), |it, _| Ok(ObjectId::new(it));
    Sequence: u64, |it| it.get(), |it, _| Ok(Sequence::new(it));
    ReasonCode: u32, |it| it.get(), |it, _| Ok(ReasonCode::new(it));
    Timestamp: u64, |it| it.as_millis(), |it, _| Ok(Timestamp::from_millis(it));
    QueueName: String, |it| it.stored_name().to_owned(), name;
    ChannelName: String, |it| it.as_str().to_owned(), name;
    QueueManagerName: String, |it| it.as_str().to_owned(), name;
}

fn name<N: std::str::FromStr<Err = ferrymq_types::NameError>>(
    text: String,
    field: &'static str,
) -> Result<N, FormatError> {
    text.parse()
        .map_err(|source| FormatError::Name { field, source })
}

/// An id of zeros is stored as no bytes, except in an optional field.
macro_rules! ids {
    ($($name:ident)*) => {$(
        impl Field<Bytes> for $name {
            fn store(&self) -> Bytes {
                if self.is_none() { Bytes::new() } else { self.store_present() }
            }

            fn store_present(&self) -> Bytes {
                Bytes::copy_from_slice(self.as_bytes())
            }

            fn load(stored: Bytes, field: &'static str) -> Result<Self, FormatError> {
                if stored.is_empty() {
                    return Ok(Self::NONE);
                }
                let id = stored[..].try_into().map(Self::new);
                id.map_err(|_| value(field, format!("of {} bytes", stored.len())))
            }
        }
    )*};
}

ids!(MessageId CorrelationId AccountingToken UnitOfWorkId QueueManagerId);

/// Implements [`Field`] for each `Enum = StoredEnum { VARIANTS }`, whose variants have the same names.
macro_rules! enums {
    ($($name:ident = $stored:ident { $($variant:ident),* })*) => {$(
        impl Field<i32> for $name {
            fn store(&self) -> i32 {
                match self {
                    $(Self::$variant => pb::$stored::$variant.into(),)*
                }
            }

            fn load(stored: i32, field: &'static str) -> Result<Self, FormatError> {
                match pb::$stored::try_from(stored) {
                    $(Ok(pb::$stored::$variant) => Ok(Self::$variant),)*
                    Ok(pb::$stored::Unspecified) | Err(_) => Err(value(field, stored)),
                }
            }
        }
    )*};
}
pub(crate) use enums;

impl<S, T: Field<S>> Field<Option<S>> for Option<T> {
    fn store(&self) -> Option<S> {
        self.as_ref().map(T::store_present)
    }

    fn load(stored: Option<S>, field: &'static str) -> Result<Self, FormatError> {
        stored.map(|it| T::load(it, field)).transpose()
    }
}

/// A name that is empty if there is none.
impl<T: Field<String>> Field<String> for Option<T> {
    fn store(&self) -> String {
        self.as_ref().map(T::store).unwrap_or_default()
    }

    fn load(stored: String, field: &'static str) -> Result<Self, FormatError> {
        Field::load(Some(stored).filter(|it| !it.is_empty()), field)
    }
}

impl<S, T: Field<S>> Field<Vec<S>> for Vec<T> {
    fn store(&self) -> Vec<S> {
        self.iter().map(T::store).collect()
    }

    fn load(stored: Vec<S>, field: &'static str) -> Result<Self, FormatError> {
        stored.into_iter().map(|it| T::load(it, field)).collect()
    }
}

impl<S, T: Field<S>> Field<S> for Box<T> {
    fn store(&self) -> S {
        T::store(self)
    }

    fn load(stored: S, field: &'static str) -> Result<Self, FormatError> {
        T::load(stored, field).map(Self::new)
    }
}

/// Loads a message that must be there.
pub(crate) fn required<S, T: Field<S>>(
    stored: Option<S>,
    field: &'static str,
) -> Result<T, FormatError> {
    T::load(stored.ok_or(FormatError::Missing(field))?, field)
}
