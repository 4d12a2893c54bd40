//! Cuts the input into protocol headers and frames (2.2, 2.3).

use bytes::{Buf, Bytes, BytesMut};
use serde_amqp::serde::de::DeserializeOwned;

use super::{HEADER_LENGTH, Layer, Purpose, check};
use crate::{Fault, Protocol};

/// Input that has not been handled. Holds no memory while there is none.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    buffer: BytesMut,
}

/// A whole frame. Without a body it is a heartbeat.
#[derive(Debug)]
pub(crate) struct Frame {
    pub(crate) channel: u16,
    /// Shares the input buffer: copy what is to be kept.
    pub(crate) body: Bytes,
}

impl Reader {
    pub(crate) fn append(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    pub(crate) fn unread(&self) -> &[u8] {
        &self.buffer
    }

    pub(crate) fn length(&self) -> usize {
        self.buffer.len()
    }

    /// Takes a protocol header, once it is complete.
    pub(crate) fn header(&mut self) -> Result<Option<Layer>, Fault> {
        let Some(&header) = self.buffer.first_chunk::<HEADER_LENGTH>() else {
            return Ok(None);
        };
        self.take(HEADER_LENGTH);
        let mut layers = [Layer::Sasl, Layer::Amqp].into_iter();
        let layer = layers.find(|layer| *layer.header() == header);
        layer
            .map(Some)
            .ok_or_else(|| Fault::WrongProtocol(recognise(header)))
    }

    /// Takes a frame, once it is complete. Its header is checked as soon as that has arrived.
    pub(crate) fn frame(&mut self, layer: Layer, size_max: u32) -> Result<Option<Frame>, Fault> {
        let Some(mut header) = self.buffer.get(..HEADER_LENGTH) else {
            return Ok(None);
        };
        let size = header.get_u32();
        let offset = usize::from(header.get_u8()).saturating_mul(4);
        let (frame_type, channel) = (header.get_u8(), header.get_u16());
        let problem = if size > size_max {
            format!("it has {size} bytes and the limit is {size_max}")
        } else if offset < HEADER_LENGTH || offset > size as usize {
            format!("it has {size} bytes and its body begins at {offset}")
        } else if frame_type != layer.frame_type() {
            format!("type {frame_type} is not expected here")
        } else if self.buffer.len() < size as usize {
            return Ok(None);
        } else {
            let body = self.take(size as usize).split_off(offset);
            return Ok(Some(Frame { channel, body }));
        };
        Err(Fault::Framing(problem))
    }

    fn take(&mut self, length: usize) -> Bytes {
        if length == self.buffer.len() {
            std::mem::take(&mut self.buffer).freeze()
        } else {
            self.buffer.split_to(length).freeze()
        }
    }
}

fn recognise(header: [u8; HEADER_LENGTH]) -> Protocol {
    const METHODS: [&[u8]; 9] = [
        b"GET ",
        b"PUT ",
        b"POST ",
        b"HEAD ",
        b"DELETE ",
        b"PATCH ",
        b"OPTIONS ",
        b"CONNECT ",
        b"PRI * ",
    ];
    match header {
        [b'A', b'M', b'Q', b'P', 0, 0, 9, _] | [b'A', b'M', b'Q', b'P', 1, 1, ..] => {
            Protocol::OldAmqp
        }
        [0x16, 0x03, ..] | [b'A', b'M', b'Q', b'P', 2, ..] => Protocol::Tls,
        _ if METHODS.iter().any(|method| header.starts_with(method)) => Protocol::Http,
        _ => Protocol::Unknown(header),
    }
}

/// Checks and decodes the first value of `input`, and returns it with what follows.
pub(crate) fn decode<T: DeserializeOwned>(
    input: &[u8],
    size_max: u32,
) -> Result<(T, &[u8]), Fault> {
    let mut empty_arrays = Vec::new();
    let rest = check(input, Purpose::Performative(&mut empty_arrays))
        .map_err(|problem| Fault::Malformed(problem.to_owned()))?;
    let (value, _) = input.split_at(input.len().saturating_sub(rest.len()));
    if value.len() > size_max as usize {
        return Err(Fault::Limit("the size of a performative"));
    }
    let decoded = if empty_arrays.is_empty() {
        serde_amqp::from_slice(value)
    } else {
        serde_amqp::from_slice(&with_nulls(value, &empty_arrays))
    };
    // The codec's own text may quote the input, which may be a password.
    let decoded = decoded.map_err(|_| {
        Fault::Malformed("an unknown performative, or a field of the wrong type".to_owned())
    })?;
    Ok((decoded, rest))
}

/// `value` with a null for each of `parts`, which lie in it in order. In a performative an empty array means the same (1.4).
/// The sizes around them are then too large, but the codec does not use them.
fn with_nulls(mut value: &[u8], parts: &[&[u8]]) -> Vec<u8> {
    let mut copy = Vec::with_capacity(value.len());
    for part in parts {
        let (before, from) =
            value.split_at(part.as_ptr().addr().saturating_sub(value.as_ptr().addr()));
        copy.extend_from_slice(before);
        copy.push(0x40);
        value = from.split_at(part.len()).1;
    }
    copy.extend_from_slice(value);
    copy
}
