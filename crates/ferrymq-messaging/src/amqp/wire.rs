//! A socket and its protocol state: moves bytes and time between them.

use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use ferrymq_amqp::{Command, Connection, Ending, Event, Limits, Mechanism, Outcome};
use ferrymq_runtime::memory::{self, Memory};
use ferrymq_transport::PeerIo;
use ferrymq_types::Timestamp;
use tokio::io::{AsyncRead as _, AsyncReadExt, AsyncWrite as _, AsyncWriteExt as _, ReadBuf};
use tokio::time::{Instant, Sleep, sleep_until, timeout};

use super::{error_of, tell, try_again};

/// Bytes of one read. The buffer is on the stack, so an idle connection has none.
const READ_BYTES: usize = 64 * 1024;

/// Incomplete messages up to this length pass while memory is short.
const SHORT_MESSAGE_BYTES: usize = 64 * 1024;

/// How long a peer may take to read our last frames and close its side.
const LINGER: Duration = Duration::from_secs(2);

/// How long a close waits for the first declare of a new coordinator.
const DECLARE_WAIT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Wire {
    io: PeerIo,
    pub(super) connection: Connection,
    memory: Arc<Memory>,
    /// Output that the socket has not taken yet.
    writing: Bytes,
    must_flush: bool,
    is_broken: bool,
    /// The protocol's times count from here.
    start: Instant,
    /// Never later than the protocol's deadline, but perhaps earlier.
    timer: Pin<Box<Sleep>>,
    ending: Option<Ending>,
    /// Bytes received and sent since [`Wire::take_traffic`].
    traffic: (usize, usize),
}

impl Wire {
    pub(super) fn new(
        io: PeerIo,
        limits: Limits,
        mechanisms: &[Mechanism],
        memory: Arc<Memory>,
    ) -> Self {
        let start = Instant::now();
        Self {
            io,
            connection: Connection::new(limits, mechanisms, Timestamp::ZERO),
            memory,
            writing: Bytes::new(),
            must_flush: false,
            is_broken: false,
            start,
            timer: Box::pin(sleep_until(start + limits.handshake_timeout)),
            ending: None,
            traffic: (0, 0),
        }
    }

    pub(super) const fn has_ended(&self) -> bool {
        self.ending.is_some()
    }

    pub(super) fn take_traffic(&mut self) -> (usize, usize) {
        std::mem::take(&mut self.traffic)
    }

    /// The next event that needs no more input. The last one shows as [`Wire::has_ended`].
    pub(super) fn event(&mut self) -> Option<Event> {
        match self.connection.poll_event()? {
            Event::Closed(ending) => {
                self.ending.get_or_insert(ending);
                None
            }
            event => Some(event),
        }
    }

    /// Waits for an event; `None` when the connection has ended.
    pub(super) async fn next_event(&mut self) -> Option<Event> {
        poll_fn(|cx| {
            loop {
                let event = self.event();
                if event.is_some() || self.has_ended() {
                    return Poll::Ready(event);
                }
                if !(self.write(cx) | self.read(cx)) {
                    return Poll::Pending;
                }
            }
        })
        .await
    }

    /// Reads once, and serves the timer. Returns whether anything happened.
    pub(super) fn read(&mut self, cx: &mut Context<'_>) -> bool {
        if self.has_ended() {
            return false;
        }
        if !self.connection.wants_input() {
            return self.tick(cx);
        }
        let mut room = [MaybeUninit::uninit(); READ_BYTES];
        let mut buffer = ReadBuf::uninit(&mut room);
        match (
            Pin::new(&mut self.io).poll_read(cx, &mut buffer),
            buffer.filled(),
        ) {
            (Poll::Pending, _) => return self.tick(cx),
            (Poll::Ready(Err(_)), _) => self.broke(),
            (Poll::Ready(Ok(())), []) => self.connection.receive_end(),
            (Poll::Ready(Ok(())), bytes) => self.received(bytes),
        }
        true
    }

    /// Writes what the socket takes. Returns whether it took output from the protocol, which may then have more to do.
    pub(super) fn write(&mut self, cx: &mut Context<'_>) -> bool {
        let mut took = false;
        while self.poll_written(cx).is_ready()
            && let Some(bytes) = self.connection.poll_output(self.now())
        {
            self.writing = bytes;
            took = true;
        }
        took
    }

    /// Call it before a close; see [`Connection::owes_first_declare`]. Other requests stay unanswered, as if they had come too late.
    pub(super) async fn answer_first_declares(&mut self) {
        let answer = async {
            while self.connection.owes_first_declare()
                && let Some(event) = self.next_event().await
            {
                if let Event::Declared { receipt, .. } = event {
                    let outcome = Outcome::Accepted;
                    tell(&mut self.connection, Command::Settle { receipt, outcome });
                }
            }
        };
        timeout(DECLARE_WAIT, answer).await.unwrap_or_default();
    }

    /// Sends what is left, and closes the socket. Returns how the connection ended.
    pub(super) async fn close(mut self) -> Option<Ending> {
        let error = try_again("the node is shutting down");
        tell(&mut self.connection, Command::Close(Some(error)));
        while self.event().is_some() {}
        let flush = async {
            poll_fn(|cx| {
                self.write(cx);
                self.poll_written(cx)
            })
            .await;
            linger(&mut self.io).await
        };
        drop(timeout(LINGER, flush).await);
        self.ending
    }

    /// Leaves the answer to the peer's `open`, and all that follows, to the node at the other end of `relay`.
    pub(super) async fn relay(mut self, relay: PeerIo) {
        poll_fn(|cx| {
            self.write(cx);
            self.poll_written(cx)
        })
        .await;
        let input = self.connection.input_after_sasl();
        let (mut from_client, mut to_client) = tokio::io::split(self.io);
        let (mut from_node, mut to_node) = tokio::io::split(relay);
        let upstream = async {
            drop(
                tokio::io::copy(
                    &mut AsyncReadExt::chain(input.as_slice(), &mut from_client),
                    &mut to_node,
                )
                .await,
            );
            drop(to_node.shutdown().await);
            // The other node still answers what it has read.
            std::future::pending().await
        };
        let downstream = async {
            // The client has had its protocol header.
            from_node.read_exact(&mut [0; 8]).await?;
            tokio::io::copy(&mut from_node, &mut to_client).await
        };
        drop(tokio::select! {
            ended = upstream => ended,
            ended = downstream => ended,
        });
        drop((from_node, to_node));
        drop(timeout(LINGER, linger(&mut from_client.unsplit(to_client))).await);
    }

    fn now(&self) -> Timestamp {
        Timestamp::ZERO.saturating_add(self.start.elapsed())
    }

    fn received(&mut self, bytes: &[u8]) {
        self.traffic.0 += bytes.len();
        if self.connection.incomplete_bytes() > SHORT_MESSAGE_BYTES
            && let Err(error) = memory::requests::admit(&self.memory, bytes.len())
        {
            self.connection.refuse_incomplete(&error_of(&error));
        }
        self.connection.receive(self.now(), bytes);
    }

    fn broke(&mut self) {
        self.is_broken = true;
        self.connection.receive_end();
        // A peer that has lost its admission gets nothing more done, not even what it has sent already.
        if self.io.peer().is_disconnected() {
            tell(&mut self.connection, Command::Close(None));
        }
    }

    fn poll_written(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if !self.is_broken && ready!(self.poll_write(cx)).is_err() {
            self.broke();
            cx.waker().wake_by_ref();
        }
        self.writing = Bytes::new();
        Poll::Ready(())
    }

    fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.writing.is_empty() {
            let written = ready!(Pin::new(&mut self.io).poll_write(cx, &self.writing))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.writing.advance(written);
            self.traffic.1 += written;
            self.must_flush = true;
        }
        if self.must_flush {
            ready!(Pin::new(&mut self.io).poll_flush(cx))?;
            self.must_flush = false;
        }
        Poll::Ready(Ok(()))
    }

    /// Most frames move the deadline on. The timer follows only when it expires.
    fn tick(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(deadline) = self.connection.deadline() else {
            return false;
        };
        let deadline = self.start + deadline.since(Timestamp::ZERO);
        if deadline < self.timer.deadline() {
            self.timer.as_mut().reset(deadline);
        }
        if self.timer.as_mut().poll(cx).is_pending() {
            return false;
        }
        self.connection.tick(self.now());
        if let Some(next) = self.connection.deadline() {
            let next = self.start + next.since(Timestamp::ZERO);
            self.timer.as_mut().reset(next);
        }
        true
    }
}

/// Closing a socket with unread input resets it, and the peer might then not read our last frames.
async fn linger(io: &mut PeerIo) -> io::Result<u64> {
    io.shutdown().await?;
    Box::pin(tokio::io::copy(io, &mut tokio::io::sink())).await
}
