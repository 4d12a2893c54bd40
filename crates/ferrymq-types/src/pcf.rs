//! Programmable command formats: how event and statistics messages are written. A header, then parameters, each a structure with its length.
//!
//! Source: IBM MQ, "MQCFH - PCF header", "MQCFIN", "MQCFST", "MQCFIL", "MQCFSL", "MQCFBS",
//! "MQCFIN64", "MQCFGR", "Event message format", "Statistics messages format".

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::header::put_text;
use crate::{MessageDescriptor, ReasonCode};

/// Parameters that a message may have; more are refused when it is read.
pub const PCF_PARAMETERS_MAX: u32 = 1_000;

/// `MQCFT_EVENT`: the message reports an event.
pub const PCF_TYPE_EVENT: u32 = 7;
/// `MQCFT_STATISTICS`: the message says what was done in an interval.
pub const PCF_TYPE_STATISTICS: u32 = 21;
/// `MQCMD_STATISTICS_CHANNEL`.
pub const PCF_COMMAND_CHANNEL_STATISTICS: u32 = 166;
/// `MQCMD_Q_MGR_EVENT`.
pub const PCF_COMMAND_QUEUE_MANAGER_EVENT: u32 = 44;
/// `MQCMD_PERFM_EVENT`.
pub const PCF_COMMAND_PERFORMANCE_EVENT: u32 = 45;
/// `MQCMD_CHANNEL_EVENT`.
pub const PCF_COMMAND_CHANNEL_EVENT: u32 = 46;

const HEADER_LENGTH: u32 = 36;
const HEADER_VERSION: u32 = 1;
const TYPE_INTEGER: u32 = 3;
const TYPE_STRING: u32 = 4;
const TYPE_INTEGER_LIST: u32 = 5;
const TYPE_STRING_LIST: u32 = 6;
const TYPE_BYTE_STRING: u32 = 9;
const TYPE_GROUP: u32 = 20;
const TYPE_INTEGER_64: u32 = 23;

/// Bytes of each structure in front of what varies.
const INTEGER_LENGTH: u32 = 16;
const STRING_FIXED: u32 = 20;
const LIST_FIXED: u32 = 16;
const STRING_LIST_FIXED: u32 = 24;
const BYTE_STRING_FIXED: u32 = 16;
const GROUP_LENGTH: u32 = 16;
const INTEGER_64_LENGTH: u32 = 24;

/// What a parameter is about: an `MQIA_*`, `MQCA_*`, `MQIACF_*` or `MQCACF_*`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PcfParameter(u32);

macro_rules! parameters {
    ($($(#[$doc:meta])* $name:ident = $number:literal, $word:literal;)+) => {
        impl PcfParameter {
            $($(#[$doc])* pub const $name: Self = Self($number);)+

            /// Its name in IBM MQ; `None` if it is not one of those that we write.
            #[must_use]
            pub fn word(self) -> Option<&'static str> {
                match self.0 {
                    $($number => Some($word),)+
                    _ => None,
                }
            }
        }
    };
}

parameters! {
    /// `ApplType`.
    APPLICATION_TYPE = 1, "MQIA_APPL_TYPE";
    /// `CommandLevel`.
    COMMAND_LEVEL = 31, "MQIA_COMMAND_LEVEL";
    /// `AverageBatchSize`, messages.
    AVERAGE_BATCH_SIZE = 702, "MQIAMO_AVG_BATCH_SIZE";
    /// `Msgs`, messages.
    MESSAGES = 728, "MQIAMO_MSGS";
    /// `NetTimeAverage`, microseconds.
    NETWORK_TIME_AVERAGE = 729, "MQIAMO_NET_TIME_AVG";
    /// `ObjectCount`: records in the message.
    OBJECT_COUNT = 732, "MQIAMO_OBJECT_COUNT";
    /// `PutRetryCount`.
    PUT_RETRIES = 738, "MQIAMO_PUT_RETRIES";
    /// `TotalBytes`, 64 bits.
    BYTES = 746, "MQIAMO64_BYTES";
    /// `ConversionReasonCode`: an `MQRC_*`.
    CONVERSION_REASON = 1072, "MQIACF_CONV_REASON_CODE";
    /// `ChannelType`.
    CHANNEL_TYPE = 1511, "MQIACH_CHANNEL_TYPE";
    /// `RemoteQMgrName`.
    REMOTE_QUEUE_MANAGER_NAME = 2017, "MQCA_REMOTE_Q_MGR_NAME";
    /// `IntervalEndDate`, as YYYY-MM-DD.
    END_DATE = 2707, "MQCAMO_END_DATE";
    /// `IntervalEndTime`, as HH.MM.SS.
    END_TIME = 2708, "MQCAMO_END_TIME";
    /// `IntervalStartDate`.
    START_DATE = 2711, "MQCAMO_START_DATE";
    /// `IntervalStartTime`.
    START_TIME = 2712, "MQCAMO_START_TIME";
    /// `ChannelName`.
    CHANNEL_NAME = 3501, "MQCACH_CHANNEL_NAME";
    /// `XmitQName` of a channel.
    CHANNEL_TRANSMISSION_QUEUE = 3505, "MQCACH_XMIT_Q_NAME";
    /// `ConnectionName`.
    CONNECTION_NAME = 3506, "MQCACH_CONNECTION_NAME";
    /// `ChlStatisticsData`: a group for each channel.
    CHANNEL_STATISTICS = 8012, "MQGACF_CHL_STATISTICS_DATA";
    /// `QType`.
    QUEUE_TYPE = 20, "MQIA_Q_TYPE";
    /// `TimeSinceReset`, seconds.
    TIME_SINCE_RESET = 35, "MQIA_TIME_SINCE_RESET";
    /// `HighQDepth`, messages.
    HIGH_QUEUE_DEPTH = 36, "MQIA_HIGH_Q_DEPTH";
    /// `MsgEnqCount`, messages.
    ENQUEUE_COUNT = 37, "MQIA_MSG_ENQ_COUNT";
    /// `MsgDeqCount`, messages.
    DEQUEUE_COUNT = 38, "MQIA_MSG_DEQ_COUNT";
    /// `ReasonQualifier`.
    REASON_QUALIFIER = 1020, "MQIACF_REASON_QUALIFIER";
    /// `BaseObjectName`.
    BASE_OBJECT_NAME = 2002, "MQCA_BASE_OBJECT_NAME";
    /// `QMgrName`.
    QUEUE_MANAGER_NAME = 2015, "MQCA_Q_MGR_NAME";
    /// `QName`.
    QUEUE_NAME = 2016, "MQCA_Q_NAME";
    /// `XmitQName`.
    TRANSMISSION_QUEUE_NAME = 2024, "MQCA_XMIT_Q_NAME";
    /// `ObjectQMgrName`.
    OBJECT_QUEUE_MANAGER_NAME = 3023, "MQCACF_OBJECT_Q_MGR_NAME";
    /// `ApplName`.
    APPLICATION_NAME = 3024, "MQCACF_APPL_NAME";
    /// `UserIdentifier`.
    USER_IDENTIFIER = 3025, "MQCACF_USER_IDENTIFIER";
}

impl PcfParameter {
    /// From its number.
    #[must_use]
    pub const fn new(number: u32) -> Self {
        Self(number)
    }

    /// Its number.
    #[must_use]
    pub const fn get(self) -> u32 {
        self.0
    }
}

impl core::fmt::Display for PcfParameter {
    /// Its name in IBM MQ, or its number.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self.word() {
            Some(word) => f.write_str(word),
            None => write!(f, "{}", self.0),
        }
    }
}

/// The value of a parameter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PcfValue {
    /// `MQCFIN`.
    Integer(i32),
    /// `MQCFIL`.
    Integers(Vec<i32>),
    /// `MQCFST`, without padding.
    Text(String),
    /// `MQCFSL`, without padding.
    Texts(Vec<String>),
    /// `MQCFBS`.
    Bytes(Bytes),
    /// `MQCFIN64`.
    Long(i64),
    /// `MQCFGR`: parameters that belong together, none of them a group.
    Group(Vec<(PcfParameter, PcfValue)>),
}

/// A message in programmable command format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PcfMessage {
    /// `Type`: an `MQCFT_*`.
    pub message_type: u32,
    /// `Command`: an `MQCMD_*`.
    pub command: u32,
    /// `CompCode`: an `MQCC_*`.
    pub completion: u32,
    /// `Reason`: of an event message, the event.
    pub reason: ReasonCode,
    /// The parameters, in order.
    pub parameters: Vec<(PcfParameter, PcfValue)>,
}

/// Why bytes are no message in programmable command format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PcfError {
    /// The bytes end inside a structure.
    #[error("the message ends at byte {at}, inside a structure")]
    TooShort {
        /// Where it ends.
        at: usize,
    },
    /// The header is none of version 1 to 3.
    #[error("unknown PCF header")]
    Header,
    /// A length, a count or text makes no sense.
    #[error("the structure at byte {at} is not valid")]
    Structure {
        /// Where it begins.
        at: usize,
    },
    /// A structure of another type than those that are known here.
    #[error("the structure at byte {at} has the unknown type {found}")]
    Type {
        /// Where it begins.
        at: usize,
        /// Its type.
        found: u32,
    },
}

impl PcfMessage {
    /// An event message without parameters.
    #[must_use]
    pub const fn event(command: u32, completion: u32, reason: ReasonCode) -> Self {
        Self {
            message_type: PCF_TYPE_EVENT,
            command,
            completion,
            reason,
            parameters: Vec::new(),
        }
    }

    /// Parameters that belong together, to be filled like a message.
    #[must_use]
    pub const fn parts() -> Self {
        Self::event(0, 0, ReasonCode::NONE)
    }

    /// With a group more: the parameters of another message.
    #[must_use]
    pub fn group(mut self, parameter: PcfParameter, parts: Self) -> Self {
        let value = PcfValue::Group(parts.parameters);
        self.parameters.push((parameter, value));
        self
    }

    /// With a number of 64 bits more; one that does not fit is given as the highest.
    #[must_use]
    pub fn long(mut self, parameter: PcfParameter, value: u64) -> Self {
        let value = PcfValue::Long(i64::try_from(value).unwrap_or(i64::MAX));
        self.parameters.push((parameter, value));
        self
    }

    /// With text more.
    #[must_use]
    pub fn text(mut self, parameter: PcfParameter, value: &str) -> Self {
        let value = PcfValue::Text(value.to_owned());
        self.parameters.push((parameter, value));
        self
    }

    /// With a number more; one that does not fit is given as the highest.
    #[must_use]
    pub fn number(mut self, parameter: PcfParameter, value: u64) -> Self {
        let value = PcfValue::Integer(i32::try_from(value).unwrap_or(i32::MAX));
        self.parameters.push((parameter, value));
        self
    }

    /// The value of a parameter.
    #[must_use]
    pub fn get(&self, parameter: PcfParameter) -> Option<&PcfValue> {
        let mut all = self.parameters.iter();
        all.find(|(p, _)| *p == parameter).map(|(_, value)| value)
    }

    /// Its bytes: integers little-endian, text in UTF-8, each structure padded to a multiple of four bytes. Lists of texts have
    /// the length of the longest.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        let mut out = BytesMut::new();
        let count = u32::try_from(self.parameters.len()).unwrap_or(u32::MAX);
        for number in [
            self.message_type,
            HEADER_LENGTH,
            HEADER_VERSION,
            self.command,
            1, // MsgSeqNumber
            1, // Control: MQCFC_LAST
            self.completion,
            self.reason.get(),
            count,
        ] {
            out.put_u32_le(number);
        }
        for (parameter, value) in &self.parameters {
            write_parameter(&mut out, parameter.get(), value);
        }
        out.freeze()
    }

    /// Reads a message. `encoding` is the descriptor's: it says in which order the bytes of integers are.
    ///
    /// # Errors
    /// [`PcfError`]: the bytes are no such message, or have structures that are not known here.
    pub fn read(data: &[u8], encoding: u32) -> Result<Self, PcfError> {
        let little = encoding & ENCODING_INTEGER_MASK
            == MessageDescriptor::ENCODING_LITTLE_ENDIAN & ENCODING_INTEGER_MASK;
        let mut r = Reader {
            data,
            at: 0,
            little,
        };
        let message_type = r.u32()?;
        if r.u32()? != HEADER_LENGTH || !(1..=3).contains(&r.u32()?) {
            return Err(PcfError::Header);
        }
        let command = r.u32()?;
        r.u32()?; // MsgSeqNumber
        r.u32()?; // Control
        let completion = r.u32()?;
        let reason = ReasonCode::new(r.u32()?);
        let count = r.u32()?;
        if count > PCF_PARAMETERS_MAX {
            return Err(PcfError::Header);
        }
        let mut parameters = Vec::new();
        for _ in 0..count {
            parameters.push(r.parameter(true)?);
        }
        Ok(Self {
            message_type,
            command,
            completion,
            reason,
            parameters,
        })
    }
}

/// `MQENC_INTEGER_MASK`.
const ENCODING_INTEGER_MASK: u32 = 0xf;

/// The next multiple of four.
const fn padded(length: u32) -> u32 {
    length.saturating_add(3) & !3
}

fn length_of(bytes: &[u8]) -> u32 {
    u32::try_from(bytes.len()).unwrap_or(u32::MAX)
}

fn write_parameter(out: &mut BytesMut, parameter: u32, value: &PcfValue) {
    let mut header = |kind: u32, length: u32| {
        out.put_u32_le(kind);
        out.put_u32_le(length);
        out.put_u32_le(parameter);
    };
    match value {
        PcfValue::Integer(n) => {
            header(TYPE_INTEGER, INTEGER_LENGTH);
            out.put_i32_le(*n);
        }
        PcfValue::Integers(list) => {
            let count = u32::try_from(list.len()).unwrap_or(u32::MAX);
            header(
                TYPE_INTEGER_LIST,
                LIST_FIXED.saturating_add(count.saturating_mul(4)),
            );
            out.put_u32_le(count);
            for n in list {
                out.put_i32_le(*n);
            }
        }
        PcfValue::Text(text) => {
            let length = length_of(text.as_bytes());
            let room = padded(length);
            header(TYPE_STRING, STRING_FIXED.saturating_add(room));
            out.put_u32_le(MessageDescriptor::CCSID_UTF8);
            out.put_u32_le(length);
            out.put_slice(text.as_bytes());
            out.put_bytes(0, room.saturating_sub(length) as usize);
        }
        PcfValue::Texts(list) => {
            let lengths = list.iter().map(|t| length_of(t.as_bytes()));
            let each = lengths.max().unwrap_or(0);
            let count = u32::try_from(list.len()).unwrap_or(u32::MAX);
            let length = count.saturating_mul(each);
            let room = padded(length);
            header(TYPE_STRING_LIST, STRING_LIST_FIXED.saturating_add(room));
            out.put_u32_le(MessageDescriptor::CCSID_UTF8);
            out.put_u32_le(count);
            out.put_u32_le(each);
            for text in list {
                put_text(out, text, each as usize);
            }
            out.put_bytes(0, room.saturating_sub(length) as usize);
        }
        PcfValue::Bytes(bytes) => {
            let length = length_of(bytes);
            let room = padded(length);
            header(TYPE_BYTE_STRING, BYTE_STRING_FIXED.saturating_add(room));
            out.put_u32_le(length);
            out.put_slice(bytes);
            out.put_bytes(0, room.saturating_sub(length) as usize);
        }
        PcfValue::Long(n) => {
            header(TYPE_INTEGER_64, INTEGER_64_LENGTH);
            out.put_u32_le(0); // Reserved
            out.put_i64_le(*n);
        }
        // It counts as one structure, with all that is in it.
        PcfValue::Group(parts) => {
            header(TYPE_GROUP, GROUP_LENGTH);
            out.put_u32_le(u32::try_from(parts.len()).unwrap_or(u32::MAX));
            for (parameter, value) in parts {
                write_parameter(out, parameter.get(), value);
            }
        }
    }
}

/// Reads structures one after another, from bytes that may be anything.
struct Reader<'a> {
    data: &'a [u8],
    at: usize,
    little: bool,
}

impl<'a> Reader<'a> {
    fn bytes(&mut self, length: u32) -> Result<&'a [u8], PcfError> {
        let end = self.at.saturating_add(length as usize);
        let found = self.data.get(self.at..end).ok_or(PcfError::TooShort {
            at: self.data.len(),
        })?;
        self.at = end;
        Ok(found)
    }

    fn u32(&mut self) -> Result<u32, PcfError> {
        let number = self.bytes(4)?.get_u32_le();
        Ok(if self.little {
            number
        } else {
            number.swap_bytes()
        })
    }

    fn i32(&mut self) -> Result<i32, PcfError> {
        self.u32().map(u32::cast_signed)
    }

    fn text(&mut self, length: u32, begin: usize) -> Result<String, PcfError> {
        let bytes = self.bytes(length)?;
        let text = core::str::from_utf8(bytes).map_err(|_| PcfError::Structure { at: begin })?;
        Ok(text.trim_end_matches(['\0', ' ']).to_owned())
    }

    /// `groups`: whether it may be a group.
    fn parameter(&mut self, groups: bool) -> Result<(PcfParameter, PcfValue), PcfError> {
        let begin = self.at;
        let kind = self.u32()?;
        let length = self.u32()?;
        let parameter = PcfParameter(self.u32()?);
        let wrong = PcfError::Structure { at: begin };
        let room = |fixed: u32| length.checked_sub(fixed).ok_or(wrong);
        let value = match kind {
            TYPE_INTEGER => {
                room(INTEGER_LENGTH)?;
                PcfValue::Integer(self.i32()?)
            }
            TYPE_INTEGER_LIST => {
                let count = self.u32()?;
                if room(LIST_FIXED)? / 4 < count {
                    return Err(wrong);
                }
                PcfValue::Integers((0..count).map(|_| self.i32()).collect::<Result<_, _>>()?)
            }
            TYPE_STRING => {
                self.u32()?; // CodedCharSetId: what is not UTF-8 is refused below
                let text = self.u32()?;
                if room(STRING_FIXED)? < text {
                    return Err(wrong);
                }
                PcfValue::Text(self.text(text, begin)?)
            }
            TYPE_STRING_LIST => {
                self.u32()?;
                let count = self.u32()?;
                let each = self.u32()?;
                let all = count.checked_mul(each).ok_or(wrong)?;
                if room(STRING_LIST_FIXED)? < all || (each == 0 && count > PCF_PARAMETERS_MAX) {
                    return Err(wrong);
                }
                let texts = (0..count).map(|_| self.text(each, begin));
                PcfValue::Texts(texts.collect::<Result<_, _>>()?)
            }
            TYPE_BYTE_STRING => {
                let bytes = self.u32()?;
                if room(BYTE_STRING_FIXED)? < bytes {
                    return Err(wrong);
                }
                PcfValue::Bytes(Bytes::copy_from_slice(self.bytes(bytes)?))
            }
            TYPE_INTEGER_64 => {
                room(INTEGER_64_LENGTH)?;
                self.u32()?; // Reserved
                let (first, second) = (u64::from(self.u32()?), u64::from(self.u32()?));
                let (low, high) = if self.little {
                    (first, second)
                } else {
                    (second, first)
                };
                PcfValue::Long((high << 32 | low).cast_signed())
            }
            TYPE_GROUP if groups => {
                let count = self.u32()?;
                if length != GROUP_LENGTH || count > PCF_PARAMETERS_MAX {
                    return Err(wrong);
                }
                // Its length is that of its head.
                let mut parts = Vec::new();
                for _ in 0..count {
                    parts.push(self.parameter(false)?);
                }
                return Ok((parameter, PcfValue::Group(parts)));
            }
            found => return Err(PcfError::Type { at: begin, found }),
        };
        // The length says where the next structure begins, whatever this one holds.
        let end = begin.saturating_add(length as usize);
        if end < self.at || end > self.data.len() {
            return Err(PcfError::TooShort {
                at: self.data.len(),
            });
        }
        self.at = end;
        Ok((parameter, value))
    }
}

#[cfg(test)]
#[path = "pcf_tests.rs"]
mod tests;
