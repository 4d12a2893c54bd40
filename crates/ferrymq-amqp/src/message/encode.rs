//! Writes sections from new values and from encoded ones, which stay as they are.

use super::Section;
use crate::wire::Scalar;

const NULL: u8 = 0x40;

/// A value of a list or map.
#[derive(Debug, Clone, Copy)]
pub(super) enum Field<'a> {
    Encoded(&'a [u8]),
    /// An unsigned number becomes a ulong.
    Scalar(Scalar<'a>),
    Ubyte(u8),
    Uint(u32),
}

impl Field<'_> {
    fn write(self, out: &mut Vec<u8>) {
        let mut fixed = |code: u8, bytes: &[u8]| {
            out.push(code);
            out.extend_from_slice(bytes);
        };
        match self {
            Self::Encoded(bytes) => out.extend_from_slice(bytes),
            Self::Ubyte(n) => fixed(0x50, &[n]),
            Self::Uint(n) => fixed(0x70, &n.to_be_bytes()),
            Self::Scalar(scalar) => match scalar {
                Scalar::Null => fixed(NULL, &[]),
                Scalar::Boolean(value) => fixed(if value { 0x41 } else { 0x42 }, &[]),
                Scalar::Unsigned(n) => fixed(0x80, &n.to_be_bytes()),
                Scalar::Byte(n) => fixed(0x51, &n.to_be_bytes()),
                Scalar::Short(n) => fixed(0x61, &n.to_be_bytes()),
                Scalar::Int(n) => fixed(0x71, &n.to_be_bytes()),
                Scalar::Long(n) => fixed(0x81, &n.to_be_bytes()),
                Scalar::Float(n) => fixed(0x72, &n.to_be_bytes()),
                Scalar::Double(n) => fixed(0x82, &n.to_be_bytes()),
                Scalar::Char(c) => fixed(0x73, &u32::from(c).to_be_bytes()),
                Scalar::Timestamp(ms) => fixed(0x83, &ms.to_be_bytes()),
                Scalar::Uuid(bytes) => fixed(0x98, &bytes),
                Scalar::Binary(bytes) => variable(BINARY, bytes, out),
                Scalar::String(text) => variable(STRING, text.as_bytes(), out),
                Scalar::Symbol(text) => variable(0xa3, text.as_bytes(), out),
            },
        }
    }
}

/// Format codes of the forms with a size of one byte.
pub(super) const BINARY: u8 = 0xa0;
pub(super) const STRING: u8 = 0xa1;

fn variable(code: u8, bytes: &[u8], out: &mut Vec<u8>) {
    size(code, bytes.len(), out);
    out.extend_from_slice(bytes);
}

fn size(code: u8, length: usize, out: &mut Vec<u8>) {
    if let Ok(length) = u8::try_from(length) {
        out.extend([code, length]);
    } else {
        out.push(code | 0x10);
        out.extend(four_bytes(length));
    }
}

fn four_bytes(number: usize) -> [u8; 4] {
    u32::try_from(number).unwrap_or(u32::MAX).to_be_bytes()
}

/// Begins a body section whose binary or string of `length` bytes follows.
pub(super) fn body_prefix(section: Section, code: u8, length: usize, out: &mut Vec<u8>) {
    out.extend([0x00, 0x53, section as u8]);
    size(code, length, out);
}

/// Writes a section that is a list, without its trailing nulls.
pub(super) fn list(section: Section, fields: &[Option<Field<'_>>], out: &mut Vec<u8>) {
    let count = fields
        .iter()
        .rposition(Option::is_some)
        .map_or(0, |at| at.saturating_add(1));
    let fields = fields.iter().take(count);
    let fields = fields.map(|field| field.unwrap_or(Field::Encoded(&[NULL])));
    compound(section, 0xc0, fields, out);
}

/// Writes a section that is a map.
pub(super) fn map(section: Section, entries: &[[Field<'_>; 2]], out: &mut Vec<u8>) {
    compound(section, 0xc1, entries.as_flattened().iter().copied(), out);
}

fn compound<'a>(
    section: Section,
    code: u8,
    fields: impl ExactSizeIterator<Item = Field<'a>>,
    out: &mut Vec<u8>,
) {
    out.extend([0x00, 0x53, section as u8]);
    let (start, count) = (out.len(), fields.len());
    fields.for_each(|field| field.write(out));
    let length = out.len().saturating_sub(start);
    if let (Ok(size), Ok(count)) = (u8::try_from(length.saturating_add(1)), u8::try_from(count)) {
        out.splice(start..start, [code, size, count]);
    } else {
        let numbers = [length.saturating_add(4), count]
            .into_iter()
            .flat_map(four_bytes);
        out.splice(start..start, std::iter::once(code | 0x10).chain(numbers));
    }
}
