//! Limits the memory that one connection holds in partly received gRPC messages.
//!
//! HTTP/2 flow control does not bound it: tonic returns window for every byte that it moves into a message buffer, before any service
//! has checked the caller. Without this limit, each of a connection's 1,024 streams could hold a message of the maximum size.
//!
//! It also hands tonic each prefix and each payload separately. tonic reserves a message's length on top of what it has buffered, so a
//! payload that came with its prefix would be copied again, into a buffer of twice its size that its bodies then keep alive.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body::{Body as _, Frame};
use tonic::Status;
use tonic::body::Body;

use crate::peer::PeerInfo;
use crate::request_gzip;

/// A gRPC message begins with a compression flag and a 32-bit length.
pub(crate) const PREFIX_BYTES: usize = 5;

/// A connection's incomplete messages need no approval up to this size, which is enough to get and commit.
const UNGATED_BYTES: usize = 64 * 1024;

const DISCARDED_BYTES_MAX: usize = 64 * 1024;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);

/// Told the number of bytes that have just arrived. Its error fails the request.
pub type MemoryGate = Arc<dyn Fn(usize) -> Result<(), Status> + Send + Sync>;

/// Fails a request with `refusal` once the incomplete messages of its connection exceed `bytes_max`. Other requests continue.
///
/// A gzip request is decompressed, and the limit applies to both of its forms.
/// While the connection has more than 64 KiB of incomplete messages, `gate` must approve all that arrives.
pub fn gate_request_memory<B>(
    request: http::Request<B>,
    bytes_max: usize,
    refusal: fn(usize) -> Status,
    gate: Option<MemoryGate>,
) -> http::Request<Body>
where
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<tower::BoxError>,
{
    let peer = request.extensions().get::<PeerInfo>();
    let connection_bytes: Arc<AtomicUsize> = peer
        .map(|peer| Arc::clone(&peer.incomplete_bytes))
        .unwrap_or_default();
    let limit = |inner| {
        Body::new(LimitedBody {
            inner,
            unread: Bytes::new(),
            framing: Framing::default(),
            connection_bytes: Arc::clone(&connection_bytes),
            bytes_max,
            refusal,
            gate: gate.clone(),
            was_read: false,
        })
    };
    let request = request.map(Body::new).map(limit);
    if request_gzip::is_gzip(&request) {
        return request_gzip::decompress(request).map(limit);
    }
    request
}

/// Follows the message boundaries of a gRPC stream.
#[derive(Default)]
struct Framing {
    /// Bytes received of the current message, prefix included.
    received: usize,
    /// Bytes missing of its payload; the length so far while the prefix arrives.
    missing: usize,
}

impl Framing {
    /// Bytes up to the end of the current prefix or payload.
    fn part_bytes(&self) -> usize {
        if self.received < PREFIX_BYTES {
            PREFIX_BYTES - self.received
        } else {
            self.missing
        }
    }

    fn advance(&mut self, mut data: &[u8]) {
        while let Some(first) = data.first() {
            let mut taken = 1;
            if self.received >= PREFIX_BYTES {
                taken = self.missing.min(data.len());
                self.missing -= taken;
            } else if self.received > 0 {
                self.missing = self.missing << 8 | usize::from(*first);
            }
            data = &data[taken..];
            self.received += taken;
            if self.received >= PREFIX_BYTES && self.missing == 0 {
                self.received = 0;
            }
        }
    }
}

struct LimitedBody {
    inner: Body,
    /// The rest of the last HTTP/2 frame.
    unread: Bytes,
    framing: Framing,
    connection_bytes: Arc<AtomicUsize>,
    bytes_max: usize,
    refusal: fn(usize) -> Status,
    gate: Option<MemoryGate>,
    was_read: bool,
}

impl http_body::Body for LimitedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        this.was_read = true;
        if this.unread.is_empty() {
            match ready!(Pin::new(&mut this.inner).poll_frame(cx)?).map(Frame::into_data) {
                Some(Ok(data)) => this.unread = data,
                Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
                None => return Poll::Ready(None),
            }
        }
        let data = this
            .unread
            .split_to(this.framing.part_bytes().min(this.unread.len()));
        let before = this.framing.received;
        this.framing.advance(&data);
        let after = this.framing.received;
        if after < before {
            this.connection_bytes
                .fetch_sub(before - after, Ordering::Relaxed);
        } else if after > before {
            let added = after - before;
            let total = this.connection_bytes.fetch_add(added, Ordering::Relaxed) + added;
            // A message that the rest of this frame completes is not refused.
            if total > this.bytes_max && this.unread.is_empty() {
                return Poll::Ready(Some(Err((this.refusal)(this.bytes_max))));
            }
            if let Some(gate) = &this.gate
                && total > UNGATED_BYTES
                && this.unread.is_empty()
            {
                gate(added)?;
            }
        }
        Poll::Ready(Some(Ok(Frame::data(data))))
    }

    fn is_end_stream(&self) -> bool {
        self.unread.is_empty() && self.inner.is_end_stream()
    }
}

impl Drop for LimitedBody {
    fn drop(&mut self) {
        self.connection_bytes
            .fetch_sub(self.framing.received, Ordering::Relaxed);
        if !self.was_read
            && !self.inner.is_end_stream()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let body = std::mem::take(&mut self.inner);
            runtime.spawn(tokio::time::timeout(DISCARD_TIMEOUT, discard(body)));
        }
    }
}

/// Reads the short body of a call that was refused at its headers. Dropping it would reset the stream, and h2 counts data that arrives
/// for a reset stream as the peer's error once it has forgotten that stream, so a run of refusals would end the connection.
async fn discard(mut body: Body) {
    let mut bytes = 0;
    while bytes <= DISCARDED_BYTES_MAX
        && let Some(Ok(frame)) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await
    {
        bytes += frame.data_ref().map_or(0, Bytes::len);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_and_payloads_are_passed_on_separately() {
        let parts = ["\0\0\0\0\x02", "ab", "\0\0\0\0\0", "\0\0\0\0\x01", "c"];
        let request = http::Request::new(parts.concat());
        let mut body = gate_request_memory(request, 0, |_| Status::aborted(""), None).into_body();
        let mut cx = Context::from_waker(std::task::Waker::noop());
        for part in parts {
            assert!(!body.is_end_stream());
            let Poll::Ready(Some(Ok(frame))) = Pin::new(&mut body).poll_frame(&mut cx) else {
                panic!("no frame for {part:?}");
            };
            assert_eq!(frame.into_data().unwrap(), part);
        }
        assert!(body.is_end_stream());
    }

    #[test]
    fn only_the_incomplete_message_counts_however_the_stream_is_split() {
        let stream = [
            &[0, 0, 0, 0, 0][..],
            &[1, 0, 0, 1, 0],
            &[7; 256],
            &[0, 0, 0, 0, 9, 7, 7],
        ]
        .concat();
        for size in 1..=stream.len() {
            let mut framing = Framing::default();
            stream.chunks(size).for_each(|chunk| framing.advance(chunk));
            assert_eq!((framing.received, framing.missing), (7, 7), "{size}");
        }
    }
}
