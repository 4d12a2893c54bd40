//! Ends an HTTP/2 connection whose peer is silent, and never one on which bytes arrive.
//!
//! hyper sends the pings, but would also end a connection whose ping only waits behind a long message. So its timeout is off, and this
//! layer judges the silence. A sender cannot see through a proxy's buffer, so an end that receives data and has nothing to say sends
//! receipts. A client announces that with a first receipt, which the server answers. For any other peer, a node puts pings between
//! its data, and allows the time that the data before the next ping may need.

mod backlog;
mod frames;
mod meter;

use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep_until};

use crate::activity::Activity;
use crate::limits::{CLIENT_KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT, ServerLimits};
use crate::peer::PeerInfo;
use backlog::Backlog;
use frames::{EXTRA_PING, Frames, RECEIPT};
pub(crate) use meter::{Meter, Metered};

/// hyper's own ping timeout, which cannot be switched off.
pub(crate) const HYPER_PING_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Well below the clients' shortest default heartbeat timeout of 2 s.
const RECEIPT_INTERVAL: Duration = Duration::from_millis(250);

/// More than pings and receipts amount to, and less than a full TCP segment.
pub(crate) const DATA_BYTES_MIN: usize = 512;

/// Holds two hours of receipts.
const READ_AHEAD_BYTES_MAX: usize = 256 * 1024;

/// How the peer shows that a long transfer is arriving.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Proof {
    Receipts,
    /// It has sent no receipt so far.
    Pongs,
}

pub(crate) struct Keepalive<S> {
    stream: S,
    meter: Arc<Meter>,
    activity: Activity,
    ping_interval: Duration,
    ping_timeout: Duration,
    /// Whom the log names at a timeout.
    logged_as: Option<PeerInfo>,
    incoming: Frames,
    outgoing: Frames,
    heard_at: Instant,
    backlog: Backlog,
    proof: Proof,
    /// The first receipt, until it can be sent.
    announcement: Option<&'static [u8]>,
    is_blocked: bool,
    /// Since when the peer owes an answer to a ping, or room for a write. A pause of this process alone is not its fault.
    waiting_since: Option<Instant>,
    timer: Option<Pin<Box<Sleep>>>,
    /// The bytes received since the last write, and when they reached [`DATA_BYTES_MIN`].
    unacknowledged: (usize, Option<Instant>),
    /// The rest of an inserted frame.
    unsent: &'static [u8],
    read_ahead: BytesMut,
    is_shut_down: bool,
    has_timed_out: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Keepalive<S> {
    /// `meter` is attached to the socket below `stream`.
    pub(crate) fn client(
        stream: S,
        meter: Arc<Meter>,
        heartbeat_timeout: Option<Duration>,
    ) -> Self {
        let (ping_interval, ping_timeout) = heartbeat_timeout
            .map_or((CLIENT_KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT), |total| {
                (total / 4, total / 4 * 3)
            });
        Self {
            stream,
            meter,
            activity: Activity::of_new_connection(),
            ping_interval,
            ping_timeout,
            logged_as: None,
            incoming: Frames::default(),
            outgoing: Frames::of_client(),
            heard_at: Instant::now(),
            backlog: Backlog::default(),
            proof: Proof::Receipts,
            announcement: Some(RECEIPT),
            is_blocked: false,
            waiting_since: None,
            timer: None,
            unacknowledged: (0, None),
            unsent: &[],
            read_ahead: BytesMut::new(),
            is_shut_down: false,
            has_timed_out: false,
        }
    }

    pub(crate) fn server(stream: S, peer: &PeerInfo, limits: &ServerLimits) -> Self {
        Self {
            activity: peer.activity(),
            ping_interval: limits.keepalive_interval,
            ping_timeout: limits.keepalive_timeout,
            incoming: Frames::of_client(),
            outgoing: Frames::default(),
            proof: Proof::Pongs,
            announcement: None,
            ..Self::client(stream, Arc::clone(&peer.meter), None)
        }
    }

    /// A node names its peer, which may be of a release without receipts. An application keeps exactly the timeout that it chose.
    pub(crate) fn logged_as(mut self, peer: Option<PeerInfo>) -> Self {
        if peer.is_some() {
            self.proof = Proof::Pongs;
        }
        self.logged_as = peer;
        self
    }

    pub(crate) fn activity(&self) -> Activity {
        self.activity.clone()
    }

    pub(crate) const fn ping_interval(&self) -> Duration {
        self.ping_interval
    }

    fn read(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let polled = Pin::new(&mut self.stream).poll_read(cx, buf)?;
        let seen = self.incoming.advance(&buf.filled()[before..]);
        if seen.pongs > 0 {
            self.backlog.answered(seen.pongs);
            self.waiting_since = None;
        }
        if seen.has_receipt && self.proof == Proof::Pongs {
            (self.proof, self.announcement) = (Proof::Receipts, Some(RECEIPT));
        }
        let (received, has_drained) = self.meter.take();
        let has_progress = seen.has_progress || has_drained || received >= DATA_BYTES_MIN;
        if has_progress || received > 0 {
            self.heard_at = Instant::now();
        }
        if has_progress {
            self.activity.record(self.heard_at);
        }
        if received > 0 && self.incoming.is_http2() {
            self.acknowledge(cx, received);
        }
        polled.map(Ok)
    }

    fn acknowledge(&mut self, cx: &mut Context<'_>, received: usize) {
        let (bytes, since) = &mut self.unacknowledged;
        *bytes = bytes.saturating_add(received);
        if *bytes >= DATA_BYTES_MIN
            && self.heard_at >= *since.get_or_insert(self.heard_at) + RECEIPT_INTERVAL
            && self.outgoing.is_at_boundary()
            && self.unsent.is_empty()
            && !(self.is_blocked || self.is_shut_down)
        {
            (self.unacknowledged, self.unsent) = ((0, None), RECEIPT);
            // The owner's next write or flush completes it, or meets the error.
            drop(self.flush(cx));
        }
    }

    /// Writes the receipt or ping that is due.
    fn insert_frame(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.unsent.is_empty()
            && self.incoming.is_http2()
            && self.outgoing.is_at_boundary()
            && !self.is_shut_down
        {
            if let Some(receipt) = self.announcement.take() {
                self.unsent = receipt;
            } else if self.proof == Proof::Pongs && self.backlog.needs_ping() {
                self.backlog.wrote(0, 1);
                self.unsent = EXTRA_PING;
            }
        }
        while !self.unsent.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, self.unsent))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.unsent = &self.unsent[written..],
            }
        }
        Poll::Ready(Ok(()))
    }

    fn flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.insert_frame(cx))?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn write(&mut self, cx: &mut Context<'_>, bufs: &[io::IoSlice<'_>]) -> Poll<io::Result<usize>> {
        ready!(self.insert_frame(cx))?;
        let stream = Pin::new(&mut self.stream);
        let written = ready!(match bufs {
            [only] => stream.poll_write(cx, only),
            _ => stream.poll_write_vectored(cx, bufs),
        })?;
        let mut left = written;
        for buf in bufs {
            let part = &buf[..left.min(buf.len())];
            let pings = self.outgoing.advance(part).pings;
            // The bytes of HTTP/1.1 can look like pings.
            if self.incoming.is_http2() {
                self.backlog.wrote(part.len(), pings);
            }
            left -= part.len();
        }
        self.unacknowledged = (0, None);
        Poll::Ready(Ok(written))
    }

    /// Runs a write, flush or shutdown.
    fn send<T>(
        &mut self,
        cx: &mut Context<'_>,
        operation: impl FnOnce(&mut Self, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        self.check_alive()?;
        let polled = operation(self, cx)?;
        self.is_blocked = polled.is_pending();
        if self.is_blocked && self.incoming.is_http2() {
            self.fill_read_ahead(cx)?;
        }
        self.watch(cx)?;
        polled.map(Ok)
    }

    /// h2 reads nothing while it cannot write a ping, so signs of life would stay in the socket.
    fn fill_read_ahead(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let mut room = [MaybeUninit::uninit(); 16 * 1024];
        while self.read_ahead.len() < READ_AHEAD_BYTES_MAX {
            let mut buf = ReadBuf::uninit(&mut room);
            if self.read(cx, &mut buf)?.is_pending() || buf.filled().is_empty() {
                return Ok(());
            }
            self.read_ahead.extend_from_slice(buf.filled());
            cx.waker().wake_by_ref();
        }
        if let (_, true) = self.meter.take() {
            self.heard_at = Instant::now();
            self.activity.record(self.heard_at);
        }
        Ok(())
    }

    fn deadline(&mut self) -> Option<Instant> {
        if !(self.incoming.is_http2() && (self.is_blocked || self.backlog.awaits_answer())) {
            self.waiting_since = None;
            return None;
        }
        let since = *self.waiting_since.get_or_insert_with(Instant::now);
        let ping_due = self.heard_at.checked_add(self.ping_interval)?;
        let transfer = match self.proof {
            Proof::Receipts => Duration::ZERO,
            Proof::Pongs => self.backlog.transfer_time(),
        };
        since
            .max(ping_due)
            .checked_add(self.ping_timeout.saturating_add(transfer))
    }

    fn watch(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        while let Some(deadline) = self.deadline() {
            let start = || Box::pin(sleep_until(deadline));
            let timer = self.timer.get_or_insert_with(start);
            if timer.deadline() != deadline {
                timer.as_mut().reset(deadline);
            }
            if timer.as_mut().poll(cx).is_pending() {
                break;
            }
            self.fill_read_ahead(cx)?;
            if self.deadline() == Some(deadline) {
                self.has_timed_out = true;
                if let Some(peer) = self.logged_as.take() {
                    peer.log_silence(self.heard_at.elapsed());
                }
                break;
            }
        }
        self.check_alive()
    }

    fn check_alive(&self) -> io::Result<()> {
        if !self.has_timed_out {
            return Ok(());
        }
        let limit = self.ping_interval + self.ping_timeout;
        let text = format!("keepalive timed out: the peer sent nothing for {limit:?}");
        Err(io::Error::new(io::ErrorKind::TimedOut, text))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Keepalive<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check_alive()?;
        if self.read_ahead.is_empty() {
            let polled = self.read(cx, buf);
            if polled.is_pending() {
                self.watch(cx)?;
            }
            return polled;
        }
        let length = self.read_ahead.len().min(buf.remaining());
        buf.put_slice(&self.read_ahead.split_to(length));
        if self.read_ahead.is_empty() {
            self.read_ahead = BytesMut::new();
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Keepalive<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.send(cx, |this, cx| this.write(cx, bufs))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.send(cx, Self::flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.is_shut_down = true;
        self.send(cx, |this, cx| Pin::new(&mut this.stream).poll_shutdown(cx))
    }
}
