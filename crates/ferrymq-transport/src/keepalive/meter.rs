//! Counts traffic below TLS, which passes on nothing until a record of 16 KiB is complete.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The traffic of one socket.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    received: AtomicUsize,
    has_drained: AtomicBool,
}

impl Meter {
    pub(crate) fn attach<S>(self: &Arc<Self>, socket: S) -> Metered<S> {
        Metered {
            socket,
            meter: Arc::clone(self),
            is_full: false,
        }
    }

    /// Since the last call: the bytes received, and whether the peer has made room in a full send buffer.
    pub(super) fn take(&self) -> (usize, bool) {
        (
            self.received.swap(0, Relaxed),
            self.has_drained.swap(false, Relaxed),
        )
    }
}

pub(crate) struct Metered<S> {
    socket: S,
    meter: Arc<Meter>,
    is_full: bool,
}

impl<S> Metered<S> {
    fn wrote(&mut self, polled: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if self.is_full && polled.is_ready() {
            self.meter.has_drained.store(true, Relaxed);
        }
        self.is_full = polled.is_pending();
        polled
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Metered<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let polled = Pin::new(&mut self.socket).poll_read(cx, buf);
        let bytes = buf.filled().len() - before;
        self.meter.received.fetch_add(bytes, Relaxed);
        polled
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Metered<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.socket).poll_write(cx, buf);
        self.wrote(polled)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.socket).poll_write_vectored(cx, bufs);
        self.wrote(polled)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
