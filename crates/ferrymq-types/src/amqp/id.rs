//! Message and correlation ids, which AMQP allows to be strings, binaries, UUIDs or ulongs.
//!
//! As a property an id is text, with the prefixes by which Qpid JMS shows its type. A selector therefore sees what a JMS
//! application sees, and an id that is copied from `jms.Mid` to `jms.Cid` keeps its type.

use std::borrow::Cow;

use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use super::{Item, Scalar};

const TYPED: &str = "ID:AMQP_";

/// Bytes of `MsgId` and `CorrelId`.
const NATIVE_LENGTH: usize = 24;

#[derive(Debug)]
pub enum Id<'a> {
    String(&'a str),
    Binary(Vec<u8>),
    Uuid([u8; 16]),
    Ulong(u64),
}

impl<'a> Id<'a> {
    pub fn from_item(item: Item<'a>) -> Option<Self> {
        let is_ulong = matches!(item.raw(), [0x44 | 0x53 | 0x80, ..]);
        match item.scalar() {
            Some(Scalar::String(text)) => Some(Self::String(text)),
            Some(Scalar::Binary(bytes)) => Some(Self::Binary(bytes.to_vec())),
            Some(Scalar::Uuid(bytes)) => Some(Self::Uuid(bytes)),
            Some(Scalar::Unsigned(n)) if is_ulong => Some(Self::Ulong(n)),
            _ => None,
        }
    }

    pub fn from_text(text: &'a str) -> Self {
        let typed = || match text.strip_prefix(TYPED)?.split_once(':')? {
            ("STRING" | "NO_PREFIX", rest) => Some(Self::String(rest)),
            ("BINARY", rest) => hex::decode(rest).ok().map(Self::Binary),
            ("UUID", rest) => Some(Self::Uuid(
                hex::decode(rest.replace('-', "")).ok()?.try_into().ok()?,
            )),
            ("ULONG", rest) => rest.parse().ok().map(Self::Ulong),
            _ => None,
        };
        typed().unwrap_or(Self::String(text))
    }

    pub fn to_text(&self) -> String {
        match self {
            Self::String(text) if text.starts_with(TYPED) => format!("{TYPED}STRING:{text}"),
            Self::String(text) => (*text).to_owned(),
            Self::Binary(bytes) => format!("{TYPED}BINARY:{}", hex::encode_upper(bytes)),
            Self::Uuid(bytes) => format!("{TYPED}UUID:{}", uuid_text(*bytes)),
            Self::Ulong(n) => format!("{TYPED}ULONG:{n}"),
        }
    }

    pub fn to_scalar(&self) -> Scalar<'_> {
        match self {
            Self::String(text) => Scalar::String(text),
            Self::Binary(bytes) => Scalar::Binary(bytes),
            Self::Uuid(bytes) => Scalar::Uuid(*bytes),
            Self::Ulong(n) => Scalar::Unsigned(*n),
        }
    }

    /// Its bytes, padded with zeros, or their hash if they are too many. The hash is stored, so it must never change.
    ///
    /// `ID:` and up to 48 hexadecimal digits, as IBM MQ's JMS applications write an id, stand for those bytes.
    pub fn to_native(&self) -> [u8; NATIVE_LENGTH] {
        let bytes: &[u8] = match self {
            Self::String(text) => text.as_bytes(),
            Self::Binary(bytes) => bytes,
            Self::Uuid(bytes) => bytes,
            Self::Ulong(n) => &n.to_be_bytes(),
        };
        let mut id = [0; NATIVE_LENGTH];
        if let (Self::String(_), Some(digits)) = (self, bytes.strip_prefix(b"ID:"))
            && let Ok(decoded) = hex::decode(digits)
            && (1..=NATIVE_LENGTH).contains(&decoded.len())
        {
            return Self::Binary(decoded).to_native();
        }
        if let Some(start) = id.get_mut(..bytes.len()) {
            start.copy_from_slice(bytes);
        } else {
            id[..16].copy_from_slice(&xxh3_128(bytes).to_be_bytes());
            id[16..].copy_from_slice(&xxh3_64(bytes).to_be_bytes());
        }
        id
    }
}

/// The `JMSMessageID` that Qpid JMS shows for the text of `jms.Mid`.
pub fn jms_message_id(text: &str) -> Cow<'_, str> {
    if text.starts_with("ID:") {
        text.into()
    } else {
        format!("{TYPED}NO_PREFIX:{text}").into()
    }
}

pub fn uuid_text(bytes: [u8; 16]) -> String {
    let mut text = hex::encode(bytes);
    for at in [20, 16, 12, 8] {
        text.insert(at, '-');
    }
    text
}
