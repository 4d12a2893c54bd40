//! Bytes and frames. The codec decodes and encodes performatives, and sees no input that [`check`] has not passed.

mod check;
mod reader;
mod writer;

pub(crate) use check::{Purpose, check};
pub(crate) use ferrymq_types::amqp::{Item, Scalar};
pub(crate) use reader::{Frame, Reader, decode};
pub(crate) use writer::Writer;

/// Bytes of a protocol header, and of a frame header.
pub(crate) const HEADER_LENGTH: usize = 8;

/// The two layers of a connection. Each has its protocol header and its frame type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layer {
    Sasl,
    Amqp,
}

impl Layer {
    pub(crate) const fn header(self) -> &'static [u8; HEADER_LENGTH] {
        match self {
            Self::Sasl => b"AMQP\x03\x01\x00\x00",
            Self::Amqp => b"AMQP\x00\x01\x00\x00",
        }
    }

    pub(crate) const fn frame_type(self) -> u8 {
        match self {
            Self::Sasl => 1,
            Self::Amqp => 0,
        }
    }
}
