//! Conversions between the fields of definitions and attribute values.

use core::marker::PhantomData;
use core::time::Duration;

use ferrymq_types::{
    AttributeValue, Persistence, Priority, ProcessName, QueueManagerName, QueueName, Timestamp,
};

use super::forms::NO_LIMIT;

/// How a field of type `F` appears in MQSC.
pub(crate) trait Codec<F> {
    /// `None` if the attribute is not set.
    fn encode(field: &F) -> Option<AttributeValue>;
    /// `None` if the field cannot hold the value.
    fn decode(value: &AttributeValue) -> Option<F>;
}

/// Implements [`Codec`] from two expressions.
macro_rules! codec {
    ($codec:ty: $type:ty, |$field:ident| $encode:expr, |$value:ident| $decode:expr) => {
        impl $crate::table::codec::Codec<$type> for $codec {
            fn encode($field: &$type) -> Option<$crate::AttributeValue> {
                Some($encode)
            }
            fn decode($value: &$crate::AttributeValue) -> Option<$type> {
                $decode
            }
        }
    };
}

pub(crate) use codec;

/// The default codec, for types that have one obvious representation.
pub(crate) struct Plain;

codec!(Plain: u32, |n| AttributeValue::number(*n), |v| v.as_u32());
codec!(Plain: u64, |n| AttributeValue::Number(*n), |v| v.as_u64());
codec!(Plain: bool, |on| AttributeValue::Flag(*on), |v| v.as_flag());
codec!(Plain: String, |text| AttributeValue::text(text), |v| v.as_str().map(str::to_owned));
codec!(Plain: Vec<String>, |items| AttributeValue::List(items.clone()), |v| v.as_list().map(Vec::from));
codec!(Plain: Priority, |p| AttributeValue::Number(p.get().into()), |v| Priority::new(v.as_u64()?.try_into().ok()?));
codec!(Plain: Option<QueueName>, |name| blank_or(name.as_ref()), |v| optional_name(v));
codec!(Plain: Option<QueueManagerName>, |name| blank_or(name.as_ref()), |v| optional_name(v));
codec!(Plain: Option<ProcessName>, |name| blank_or(name.as_ref()), |v| optional_name(v));

fn blank_or(name: Option<&impl AsRef<str>>) -> AttributeValue {
    AttributeValue::text(name.map_or("", AsRef::as_ref))
}

fn optional_name<N: core::str::FromStr>(value: &AttributeValue) -> Option<Option<N>> {
    match value.as_str()? {
        "" => Some(None),
        text => text.parse().ok().map(Some),
    }
}

impl<W: Words> Codec<W> for Plain {
    fn encode(field: &W) -> Option<AttributeValue> {
        Some(field.value())
    }

    fn decode(value: &AttributeValue) -> Option<W> {
        W::from_value(value)
    }
}

impl<W: Words> Codec<Vec<W>> for Plain {
    fn encode(field: &Vec<W>) -> Option<AttributeValue> {
        let words: Vec<_> = field.iter().map(|item| item.word()).collect();
        Some(AttributeValue::Word(words.join(",")))
    }

    fn decode(value: &AttributeValue) -> Option<Vec<W>> {
        value.as_str()?.split(',').map(W::from_word).collect()
    }
}

/// A duration as a number of units of `MS` milliseconds.
pub(crate) struct Units<const MS: u64>;
pub(crate) type Milliseconds = Units<1>;
pub(crate) type Tenths = Units<100>;
pub(crate) type Seconds = Units<1000>;

impl<const MS: u64> Codec<Duration> for Units<MS> {
    fn encode(field: &Duration) -> Option<AttributeValue> {
        let ms = u64::try_from(field.as_millis()).unwrap_or(u64::MAX);
        ms.checked_div(MS).map(AttributeValue::Number)
    }

    fn decode(value: &AttributeValue) -> Option<Duration> {
        Some(Duration::from_millis(value.as_u64()?.saturating_mul(MS)))
    }
}

/// `None` is `NOLIMIT`.
pub(crate) struct Limit<C = Plain>(PhantomData<C>);

impl<F, C: Codec<F>> Codec<Option<F>> for Limit<C> {
    fn encode(field: &Option<F>) -> Option<AttributeValue> {
        field.as_ref().map_or_else(
            || Some(AttributeValue::Word(NO_LIMIT.to_owned())),
            C::encode,
        )
    }

    fn decode(value: &AttributeValue) -> Option<Option<F>> {
        if value.as_str() == Some(NO_LIMIT) {
            Some(None)
        } else {
            C::decode(value).map(Some)
        }
    }
}

/// `None` is an attribute that is not set.
pub(crate) struct Optional<C = Plain>(PhantomData<C>);

impl<F, C: Codec<F>> Codec<Option<F>> for Optional<C> {
    fn encode(field: &Option<F>) -> Option<AttributeValue> {
        C::encode(field.as_ref()?)
    }

    fn decode(value: &AttributeValue) -> Option<Option<F>> {
        C::decode(value).map(Some)
    }
}

/// A fixed set of words for the values of an enumeration.
pub(crate) trait Words: Copy + PartialEq + 'static {
    const WORDS: &'static [&'static str];
    fn word(self) -> &'static str;
    fn from_word(word: &str) -> Option<Self>;
    fn value(self) -> AttributeValue {
        AttributeValue::Word(self.word().to_owned())
    }
    fn from_value(value: &AttributeValue) -> Option<Self> {
        value.as_str().and_then(Self::from_word)
    }
}

/// Whether something is allowed. `ENABLED`, `DISABLED`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Enabled {
    /// `ENABLED`.
    #[default]
    Yes,
    /// `DISABLED`.
    No,
}

/// `YES` or `NO`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum YesNo {
    Yes,
    No,
}

codec!(YesNo: bool, |yes| if *yes { Self::Yes } else { Self::No }.value(), |v| Some(Self::from_value(v)? == Self::Yes));

/// The words of an enumeration. With `in "KEYWORD"`, the attribute that takes them, public methods convert them too.
macro_rules! words {
    ($type:ident in $keyword:literal: $($word:literal = $variant:ident),+) => {
        $crate::table::words!($type: $($word = $variant),+);

        impl $type {
            /// Every value.
            pub const ALL: [Self; [$($word),+].len()] = [$(Self::$variant),+];

            #[doc = concat!("The value of `", $keyword, "`.")]
            #[must_use]
            pub fn type_word(self) -> &'static str {
                $crate::table::Words::word(self)
            }

            #[doc = concat!("From the value of `", $keyword, "`, in upper case.")]
            #[must_use]
            pub fn from_type_word(word: &str) -> Option<Self> {
                $crate::table::Words::from_word(word)
            }
        }
    };
    ($type:ident: $($word:literal = $variant:ident),+) => {
        impl $crate::table::Words for $type {
            const WORDS: &'static [&'static str] = &[$($word),+];
            fn word(self) -> &'static str {
                match self {
                    $(Self::$variant => $word),+
                }
            }
            fn from_word(word: &str) -> Option<Self> {
                [$(Self::$variant),+].into_iter().find(|v| v.word() == word)
            }
        }
    };
}

pub(crate) use words;

words!(YesNo: "YES" = Yes, "NO" = No);
words!(Enabled: "ENABLED" = Yes, "DISABLED" = No);
words!(Persistence: "NO" = NonPersistent, "YES" = Persistent);
/// `YYYY-MM-DD` in UTC, the form of `ALTDATE`.
#[must_use]
pub fn mqsc_date(t: Timestamp) -> String {
    let (y, m, d, ..) = t.civil();
    format!("{y:04}-{m:02}-{d:02}")
}

/// `HH.MM.SS` in UTC, the form of `ALTTIME`.
#[must_use]
pub fn mqsc_time(t: Timestamp) -> String {
    let (_, _, _, h, m, s, _) = t.civil();
    format!("{h:02}.{m:02}.{s:02}")
}

pub(crate) fn date(t: Timestamp) -> AttributeValue {
    AttributeValue::Text(mqsc_date(t))
}

pub(crate) fn time(t: Timestamp) -> AttributeValue {
    AttributeValue::Text(mqsc_time(t))
}
