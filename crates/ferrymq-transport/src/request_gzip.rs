//! Decompresses gzip requests before tonic sees them.
//!
//! tonic would decompress a message in one step, unseen by the limits on memory. Here it receives the length from the gzip trailer
//! and then the data in pieces, as if the client had sent it uncompressed, so the same limits apply.

use std::io::{self, Read as _};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut, buf::Reader};
use flate2::bufread::GzDecoder;
use http_body::Frame;
use tonic::Status;
use tonic::body::Body;

use crate::request_memory::PREFIX_BYTES;

const ENCODING_HEADER: &str = "grpc-encoding";

/// The first byte of the prefix of a compressed message.
const COMPRESSED: u8 = 1;

/// Bytes that are decompressed between two checks of the limits.
const PIECE_BYTES: usize = 64 * 1024;

pub(crate) fn is_gzip<B>(request: &http::Request<B>) -> bool {
    request
        .headers()
        .get(ENCODING_HEADER)
        .is_some_and(|name| name == "gzip")
}

/// The request as it would be without compression.
pub(crate) fn decompress(mut request: http::Request<Body>) -> http::Request<Body> {
    request.headers_mut().remove(ENCODING_HEADER);
    request.map(|inner| {
        Body::new(GzipBody {
            inner,
            received: BytesMut::new(),
            current: None,
        })
    })
}

struct GzipBody {
    inner: Body,
    received: BytesMut,
    /// The message that is being decompressed, and the number of its bytes that are still to come.
    current: Option<(GzDecoder<Reader<Bytes>>, usize)>,
}

impl GzipBody {
    /// The next prefix, piece or uncompressed message; `None` if more must arrive first.
    fn next_data(&mut self) -> io::Result<Option<Bytes>> {
        if self.current.is_some() {
            return self.piece(BytesMut::new(), PIECE_BYTES).map(Some);
        }
        let Some(&[flag, length @ ..]) = self.received.first_chunk::<PREFIX_BYTES>() else {
            return Ok(None);
        };
        let length = PREFIX_BYTES.saturating_add(u32::from_be_bytes(length) as usize);
        if self.received.len() < length {
            return Ok(None);
        }
        // The rest moves to a new buffer, so that the old one is freed with the message.
        let rest = BytesMut::from(&self.received.split_off(length)[..]);
        let mut message = std::mem::replace(&mut self.received, rest).freeze();
        if flag != COMPRESSED {
            return Ok(Some(message));
        }
        message.advance(PREFIX_BYTES);
        let trailer = message.last_chunk().ok_or(io::ErrorKind::UnexpectedEof)?;
        let length = u32::from_le_bytes(*trailer);
        self.current = Some((GzDecoder::new(message.reader()), length as usize));
        let mut prefix = BytesMut::with_capacity(PREFIX_BYTES);
        prefix.put_u8(0);
        prefix.put_u32(length);
        self.piece(prefix, 0).map(Some)
    }

    /// Appends up to `bytes_max` of the current message. The last piece is returned only once length and checksum are verified.
    fn piece(&mut self, mut piece: BytesMut, bytes_max: usize) -> io::Result<Bytes> {
        if let Some((decoder, missing)) = &mut self.current {
            let (start, bytes) = (piece.len(), bytes_max.min(*missing));
            piece.resize(start + bytes, 0);
            decoder.read_exact(&mut piece[start..])?;
            *missing -= bytes;
            if *missing == 0 {
                if decoder.read(&mut [0])? > 0 || decoder.get_ref().get_ref().has_remaining() {
                    return Err(io::Error::other("it is longer than its gzip trailer says"));
                }
                self.current = None;
            }
        }
        Ok(piece.freeze())
    }
}

impl http_body::Body for GzipBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        let invalid = |error| Status::internal(format!("the request is not valid gzip: {error}"));
        loop {
            if let Some(data) = this.next_data().map_err(invalid)? {
                return Poll::Ready(Some(Ok(Frame::data(data))));
            }
            match ready!(Pin::new(&mut this.inner).poll_frame(cx)?).map(Frame::into_data) {
                Some(Ok(data)) => this.received.extend_from_slice(&data),
                _ if !this.received.is_empty() => {
                    return Poll::Ready(Some(Err(invalid(io::ErrorKind::UnexpectedEof.into()))));
                }
                Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
                None => return Poll::Ready(None),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::sync::Arc;

    use flate2::{Compression, write::GzEncoder};
    use http_body::Body as _;
    use tonic::Code;

    use super::*;
    use crate::{MemoryGate, gate_request_memory};

    fn message(flag: u8, data: &[u8]) -> Vec<u8> {
        let length = u32::try_from(data.len()).unwrap().to_be_bytes();
        [&[flag][..], &length, data].concat()
    }

    fn gzip(data: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(data).unwrap();
        message(COMPRESSED, &encoder.finish().unwrap())
    }

    /// The bytes that tonic would receive, and the error that ends them.
    fn received(sent: Vec<u8>, bytes_max: usize, gate: Option<MemoryGate>) -> (Vec<u8>, Code) {
        let request = http::Request::builder().header(ENCODING_HEADER, "gzip");
        let request = request
            .body(Body::new(http_body_util::Full::new(Bytes::from(sent))))
            .unwrap();
        let mut body =
            gate_request_memory(request, bytes_max, |_| Status::aborted(""), gate).into_body();
        let (mut cx, mut all) = (Context::from_waker(std::task::Waker::noop()), Vec::new());
        while let Poll::Ready(Some(frame)) = Pin::new(&mut body).poll_frame(&mut cx) {
            match frame {
                Ok(frame) => all.extend(frame.into_data().unwrap()),
                Err(status) => return (all, status.code()),
            }
        }
        (all, Code::Ok)
    }

    #[test]
    fn a_stream_can_mix_compressed_and_plain_messages() {
        let long = vec![7; 2 * PIECE_BYTES + 1];
        let sent = [gzip(b"a"), message(0, b"b"), gzip(b""), gzip(&long)];
        let plain = [&b"a"[..], b"b", b"", &long].map(|data| message(0, data));
        assert_eq!(
            received(sent.concat(), usize::MAX, None),
            (plain.concat(), Code::Ok)
        );
    }

    #[test]
    fn the_limits_on_memory_count_decompressed_bytes() {
        let sent = gzip(&vec![0; 32 * PIECE_BYTES]);
        let (data, code) = received(sent.clone(), 4 * PIECE_BYTES, None);
        assert!(data.len() <= 4 * PIECE_BYTES && code == Code::Aborted);
        let gate: MemoryGate = Arc::new(|_| Err(Status::unavailable("")));
        let (data, code) = received(sent, usize::MAX, Some(gate));
        assert!(data.len() <= PIECE_BYTES && code == Code::Unavailable);
    }

    #[test]
    fn a_damaged_or_cut_message_never_arrives_with_other_content() {
        let (sent, plain) = (gzip(b"pay 100"), message(0, b"pay 100"));
        for at in PREFIX_BYTES..sent.len() {
            for bit in 0..8 {
                let mut damaged = sent.clone();
                damaged[at] ^= 1 << bit;
                let (data, code) = received(damaged, usize::MAX, None);
                let is_refused = code == Code::Internal && data.len() <= PREFIX_BYTES;
                // The header has fields without effect, such as a time.
                assert!(is_refused || data == plain, "{at} {bit}");
            }
            let cut = received(sent[..at].to_vec(), usize::MAX, None);
            assert_eq!(cut, (Vec::new(), Code::Internal));
        }
    }
}
