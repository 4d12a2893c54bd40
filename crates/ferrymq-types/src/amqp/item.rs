//! A view of one encoded value (1.2, 1.6). It finds where values begin and end, and copies nothing.

/// Descriptors in front of one value. A body that is a described value has two.
const DESCRIPTORS_MAX: usize = 4;

const DESCRIBED: u8 = 0x00;

/// One encoded value.
#[derive(Debug, Clone, Copy)]
pub struct Item<'a> {
    /// All its bytes. An element of an array has no constructor among them.
    raw: &'a [u8],
    code: u8,
    /// What follows the constructor and the size.
    content: &'a [u8],
    is_described: bool,
}

/// A value without parts.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Scalar<'a> {
    Null,
    Boolean(bool),
    /// Any of the unsigned types.
    Unsigned(u64),
    Byte(i8),
    Short(i16),
    Int(i32),
    Long(i64),
    Float(f32),
    Double(f64),
    Char(char),
    Timestamp(i64),
    Uuid([u8; 16]),
    Binary(&'a [u8]),
    String(&'a str),
    Symbol(&'a str),
}

/// The elements of a list, map or array that have not been read.
#[derive(Debug, Clone, Copy, Default)]
pub struct Elements<'a> {
    rest: &'a [u8],
    count: u32,
    /// The constructor that the elements of an array share.
    shared: Option<(u8, bool)>,
}

impl<'a> Item<'a> {
    /// Takes the first value off `input`. Looks at nothing inside a list, map or array.
    #[inline]
    pub fn read(input: &mut &'a [u8]) -> Option<Self> {
        let start = *input;
        let constructor = constructor(input)?;
        Self::read_after(start, constructor, input)
    }

    #[inline]
    fn read_after(start: &'a [u8], constructor: (u8, bool), input: &mut &'a [u8]) -> Option<Self> {
        let (code, is_described) = constructor;
        let content = content(code, input)?;
        Some(Self {
            raw: start.get(..start.len().checked_sub(input.len())?)?,
            code,
            content,
            is_described,
        })
    }

    pub const fn raw(self) -> &'a [u8] {
        self.raw
    }

    pub const fn content(self) -> &'a [u8] {
        self.content
    }

    pub const fn is_list(self) -> bool {
        matches!(self.code, 0x45 | 0xc0 | 0xd0)
    }

    pub const fn is_map(self) -> bool {
        matches!(self.code, 0xc1 | 0xd1)
    }

    pub const fn is_array(self) -> bool {
        matches!(self.code, 0xe0 | 0xf0)
    }

    pub const fn has_elements(self) -> bool {
        self.is_list() || self.is_map() || self.is_array()
    }

    /// Its descriptor, and the value that is described.
    #[inline]
    pub fn described(self) -> Option<(Self, Self)> {
        let mut rest = self.raw.get(1..).filter(|_| self.is_described)?;
        Some((Self::read(&mut rest)?, Self::read(&mut rest)?))
    }

    /// Its elements; those of a map are keys and values in turn.
    #[inline]
    pub fn elements(self) -> Option<Elements<'a>> {
        let mut rest = self.content;
        let count = match self.code {
            0x45 => 0,
            0xc0 | 0xc1 | 0xe0 => u32::from(*rest.split_off_first()?),
            0xd0 | 0xd1 | 0xf0 => u32::from_be_bytes(rest.split_off(..4)?.try_into().ok()?),
            _ => return None,
        };
        // Some encoders leave out the constructor of an empty array.
        let shared = if self.is_array() && (count > 0 || !rest.is_empty()) {
            Some(constructor(&mut rest)?)
        } else {
            None
        };
        Some(Elements {
            rest,
            count,
            shared,
        })
    }

    /// The keys and values of a map.
    pub fn entries(self) -> impl Iterator<Item = (Self, Self)> {
        let mut elements = self.elements().unwrap_or_default();
        std::iter::from_fn(move || Some((elements.next()?, elements.next()?)))
    }

    /// `None` for a described value, a decimal, a value with elements, and invalid text.
    #[inline]
    pub fn scalar(self) -> Option<Scalar<'a>> {
        if self.is_described {
            return None;
        }
        self.bare_scalar()
    }

    /// As [`Item::scalar`], but it disregards descriptors.
    pub fn bare_scalar(self) -> Option<Scalar<'a>> {
        let bytes = self.content;
        let unsigned = || bytes.iter().fold(0, |n, byte| n << 8 | u64::from(*byte));
        let small = || bytes.first().map(|byte| byte.cast_signed());
        Some(match self.code {
            0x40 => Scalar::Null,
            0x41 | 0x42 => Scalar::Boolean(self.code == 0x41),
            0x56 => Scalar::Boolean(unsigned() != 0),
            0x43 | 0x44 | 0x50 | 0x52 | 0x53 | 0x60 | 0x70 | 0x80 => Scalar::Unsigned(unsigned()),
            0x51 => Scalar::Byte(small()?),
            0x54 => Scalar::Int(small()?.into()),
            0x55 => Scalar::Long(small()?.into()),
            0x61 => Scalar::Short(i16::from_be_bytes(bytes.try_into().ok()?)),
            0x71 => Scalar::Int(i32::from_be_bytes(bytes.try_into().ok()?)),
            0x81 => Scalar::Long(unsigned().cast_signed()),
            0x72 => Scalar::Float(f32::from_be_bytes(bytes.try_into().ok()?)),
            0x82 => Scalar::Double(f64::from_bits(unsigned())),
            0x73 => Scalar::Char(char::from_u32(unsigned().try_into().ok()?)?),
            0x83 => Scalar::Timestamp(unsigned().cast_signed()),
            0x98 => Scalar::Uuid(bytes.try_into().ok()?),
            0xa0 | 0xb0 => Scalar::Binary(bytes),
            0xa1 | 0xb1 => Scalar::String(str::from_utf8(bytes).ok()?),
            0xa3 | 0xb3 => Scalar::Symbol(str::from_utf8(bytes).ok()?),
            _ => return None,
        })
    }

    /// A string or a symbol.
    #[inline]
    pub fn text(self) -> Option<&'a str> {
        if let Scalar::String(text) | Scalar::Symbol(text) = self.scalar()? {
            Some(text)
        } else {
            None
        }
    }

    /// An integer of any type, or a timestamp, unless it is negative.
    #[inline]
    pub fn number(self) -> Option<u64> {
        match self.scalar() {
            Some(Scalar::Unsigned(n)) => Some(n),
            Some(Scalar::Byte(n)) => n.try_into().ok(),
            Some(Scalar::Short(n)) => n.try_into().ok(),
            Some(Scalar::Int(n)) => n.try_into().ok(),
            Some(Scalar::Long(n) | Scalar::Timestamp(n)) => n.try_into().ok(),
            _ => None,
        }
    }
}

impl<'a> Elements<'a> {
    /// `input` as a list of one value.
    pub const fn one(input: &'a [u8]) -> Self {
        Self {
            rest: input,
            count: 1,
            shared: None,
        }
    }

    /// How many more the encoding announces.
    pub const fn announced(&self) -> u32 {
        self.count
    }

    pub const fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Whether they belong to an array and are described or have elements themselves.
    pub fn are_composite(&self) -> bool {
        self.shared
            .is_some_and(|(code, is_described)| is_described || code == 0x45 || code >= 0xc0)
    }
}

impl<'a> Iterator for Elements<'a> {
    type Item = Item<'a>;

    #[inline]
    fn next(&mut self) -> Option<Item<'a>> {
        self.count = self.count.checked_sub(1)?;
        match self.shared {
            Some(constructor) => Item::read_after(self.rest, constructor, &mut self.rest),
            None => Item::read(&mut self.rest),
        }
    }
}

/// Takes a constructor: the format code, and whether descriptors came before it. A descriptor is a ulong or a symbol (1.5).
#[inline]
fn constructor(input: &mut &[u8]) -> Option<(u8, bool)> {
    for descriptors in 0..=DESCRIPTORS_MAX {
        let code = *input.split_off_first()?;
        if code != DESCRIBED {
            return Some((code, descriptors > 0));
        }
        let code @ (0x44 | 0x53 | 0x80 | 0xa3 | 0xb3) = *input.split_off_first()? else {
            return None;
        };
        content(code, input)?;
    }
    None
}

/// Takes the bytes of a value with this format code, and their size if it has one.
#[inline]
fn content<'a>(code: u8, input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let size = match code {
        0x40..=0x45 => 0,
        0x50..=0x56 => 1,
        0x60 | 0x61 => 2,
        0x70..=0x74 => 4,
        0x80..=0x84 => 8,
        0x94 | 0x98 => 16,
        0xa0 | 0xa1 | 0xa3 | 0xc0 | 0xc1 | 0xe0 => usize::from(*input.split_off_first()?),
        0xb0 | 0xb1 | 0xb3 | 0xd0 | 0xd1 | 0xf0 => {
            u32::from_be_bytes(input.split_off(..4)?.try_into().ok()?) as usize
        }
        _ => return None,
    };
    input.split_off(..size)
}
