//! The stored form of a putter: one record, or two if another user chose where the reports go.
//!
//! A record is two bytes of flags, and then the user's name and its groups, each after its length
//! in one byte. Two records follow [`PAIR`] and the length of the first in two bytes.

use crate::rights::User;

/// Of one record's names.
pub(super) const BYTES_MAX: usize = 4080;

const PAIR: u8 = 0x80;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u16)]
pub(super) enum Flag {
    Administrator = 1,
    /// Only the name is known, and no groups.
    Presumed = 2,
    /// The name may be the beginning of a longer one.
    CutName = 4,
    /// The message's dead-letter header is that of the second record's user.
    KeptHeader = 8,
    /// Release 0.3.0 put eight bytes of a time before the names. Its flags 16 to 64, 256 and 512 are ignored.
    HasTime = 128,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Record<'a> {
    flags: u16,
    names: &'a [u8],
}

impl<'a> Record<'a> {
    /// `names` is made by [`push_name`].
    pub(super) fn new(names: &'a [u8]) -> Self {
        Self {
            names,
            ..Self::default()
        }
    }

    pub(super) const fn has(self, flag: Flag) -> bool {
        self.flags & flag as u16 != 0
    }

    pub(super) const fn with(mut self, flag: Flag, is_set: bool) -> Self {
        self.flags &= !(flag as u16);
        if is_set {
            self.flags |= flag as u16;
        }
        self
    }

    pub(super) fn user(self) -> Option<User> {
        let (mut names, mut rest) = (Vec::new(), self.names);
        while let Some((&length, after)) = rest.split_first() {
            let (name, after) = after.split_at_checked(length.into())?;
            names.push(str::from_utf8(name).ok()?.to_owned());
            rest = after;
        }
        let mut names = names.into_iter();
        Some(User {
            name: names.next().unwrap_or_default(),
            groups: names.collect(),
            administrator: self.has(Flag::Administrator),
        })
    }

    fn to_bytes(self) -> Vec<u8> {
        [&self.flags.to_be_bytes()[..], self.names].concat()
    }

    fn from_bytes(stored: &'a [u8]) -> Option<Self> {
        let (flags, names) = stored.split_first_chunk()?;
        let mut record = Self::new(names);
        record.flags = u16::from_be_bytes(*flags);
        if record.has(Flag::HasTime) {
            record.names = names.get(8..)?;
        }
        Some(record.with(Flag::HasTime, false))
    }
}

/// Returns whether there was room for the name.
pub(super) fn push_name(names: &mut Vec<u8>, name: &str, length_max: usize) -> bool {
    let fits = names.len().saturating_add(name.len()) < length_max;
    let Some(length) = u8::try_from(name.len()).ok().filter(|_| fits) else {
        return false;
    };
    names.push(length);
    names.extend(name.as_bytes());
    true
}

pub(super) fn encode(own: Record<'_>, of_reports: Option<Record<'_>>) -> Vec<u8> {
    let own = own.to_bytes();
    let Some(second) = of_reports.map(Record::to_bytes) else {
        return own;
    };
    let length = u16::try_from(own.len()).unwrap_or(u16::MAX);
    [&[PAIR], &length.to_be_bytes()[..], &own, &second].concat()
}

pub(super) fn decode(stored: &[u8]) -> Option<(Record<'_>, Option<Record<'_>>)> {
    let [PAIR, high, low, both @ ..] = stored else {
        return Some((Record::from_bytes(stored)?, None));
    };
    let (own, second) = both.split_at_checked(u16::from_be_bytes([*high, *low]).into())?;
    Some((Record::from_bytes(own)?, Some(Record::from_bytes(second)?)))
}
