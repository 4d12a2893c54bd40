//! The gRPC codec of the services that carry messages. Its bytes on the wire are those of tonic's own.
//!
//! tonic's codec returns slices of the receive buffer. One queued message then keeps a whole frame in memory, and every frame needs a
//! new buffer of up to twice its size. This one copies all but very large fields, so the buffer is reused and a message holds only
//! its own bytes.

use std::marker::PhantomData;

use bytes::{Buf, Bytes};
use prost::Message;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

/// A field of at least this many bytes stays a slice of the receive buffer.
const SHARED_BYTES_MIN: usize = 256 * 1024;

/// Encodes `T` and decodes `U`.
pub(crate) struct CopyingCodec<T, U>(PhantomData<fn(T) -> U>);

impl<T, U> Default for CopyingCodec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T, U> Codec for CopyingCodec<T, U>
where
    T: Message + 'static,
    U: Message + Default + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self::default()
    }

    fn decoder(&mut self) -> Self {
        Self::default()
    }
}

impl<T: Message, U> Encoder for CopyingCodec<T, U> {
    type Item = T;
    type Error = Status;

    fn encode(&mut self, item: T, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        // Otherwise the buffer doubles, and is copied, several times for each frame.
        out.reserve(item.encoded_len());
        // `encode` would compute the length once more, to check that there is room.
        item.encode_raw(out);
        Ok(())
    }
}

impl<T, U: Message + Default> Decoder for CopyingCodec<T, U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, frame: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        decode(frame).map(Some)
    }
}

/// Decodes and consumes all of `frame`.
fn decode<U: Message + Default>(frame: &mut impl Buf) -> Result<U, Status> {
    let length = frame.remaining();
    let decoded = if length < SHARED_BYTES_MIN && frame.chunk().len() == length {
        let decoded = U::decode(Source {
            rest: frame.chunk(),
            whole: None,
        });
        frame.advance(length);
        decoded
    } else {
        let whole = frame.copy_to_bytes(length);
        U::decode(Source {
            rest: &whole,
            whole: Some(&whole),
        })
    };
    decoded.map_err(|error| Status::internal(error.to_string()))
}

/// The undecoded part of a frame.
struct Source<'a> {
    rest: &'a [u8],
    /// The frame, if large fields may share it.
    whole: Option<&'a Bytes>,
}

impl Buf for Source<'_> {
    #[inline]
    fn remaining(&self) -> usize {
        self.rest.len()
    }

    #[inline]
    fn chunk(&self) -> &[u8] {
        self.rest
    }

    #[inline]
    fn advance(&mut self, count: usize) {
        self.rest = &self.rest[count..];
    }

    fn copy_to_bytes(&mut self, length: usize) -> Bytes {
        let (field, rest) = self.rest.split_at(length);
        self.rest = rest;
        match self.whole {
            Some(whole) if length >= SHARED_BYTES_MIN => whole.slice_ref(field),
            Some(_) | None => Bytes::copy_from_slice(field),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1;

    fn chunks(lengths: &[usize]) -> v1::SessionRequest {
        let calls = lengths.iter().zip(1_u8..).map(|(length, number)| {
            let data = vec![number; *length].into();
            v1::SessionCall {
                call_id: number.into(),
                call: Some(v1::session_call::Call::Chunk(v1::ChunkCall { data })),
            }
        });
        v1::SessionRequest {
            calls: calls.collect(),
        }
    }

    #[test]
    fn only_a_large_field_keeps_its_frame_in_memory() {
        for (lengths, shares) in [
            (&[][..], false),
            (&[0, 1, 1024], false),
            (&[SHARED_BYTES_MIN - 1, 7, SHARED_BYTES_MIN - 1], false),
            (&[7, SHARED_BYTES_MIN], true),
        ] {
            let sent = chunks(lengths);
            let frame = Bytes::from(sent.encode_to_vec());
            let mut received = frame.clone();
            let mut decoded: v1::SessionRequest = decode(&mut received).unwrap();
            assert!(decoded == sent && received.is_empty(), "{lengths:?}");
            drop(received);
            if shares {
                assert!(!frame.is_unique());
                decoded.calls.pop();
            }
            assert!(frame.is_empty() || frame.is_unique(), "{lengths:?}");
        }
    }

    #[test]
    fn a_cut_frame_decodes_as_with_prost() {
        let frame = chunks(&[3, 200, 0]).encode_to_vec();
        for length in 0..frame.len() {
            let ours = decode::<v1::SessionRequest>(&mut &frame[..length]);
            let expected = v1::SessionRequest::decode(&frame[..length]);
            assert_eq!(
                ours.map_err(|status| status.message().to_owned()),
                expected.map_err(|error| error.to_string())
            );
        }
    }
}
