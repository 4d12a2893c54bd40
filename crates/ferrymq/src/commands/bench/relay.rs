//! A link on this machine that is as long and as slow as wanted, and can be cut and healed.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// Bytes that are read at once.
const PIECE_BYTES: usize = 64 * 1024;

/// Pieces that are on their way in one direction: the window of HTTP/2 ends sooner.
const PIECES_MAX: usize = 16 * 1024;

/// Bytes that a slow link delivers at once.
const PACKET_BYTES: usize = 1_400;

/// What the connections of a relay go by.
#[derive(Debug)]
struct Link {
    /// Of one direction, in microseconds.
    delay_us: AtomicU64,
    /// Of one direction; 0 is no limit.
    bytes_per_second: AtomicU64,
    is_cut: watch::Sender<bool>,
    /// Connections that came while it was cut.
    refused: watch::Sender<u64>,
}

/// Takes TCP connections on a port of its own and carries them on to another. It ends with its connections.
#[derive(Debug)]
pub(super) struct Relay {
    /// Where it listens.
    pub(super) address: String,
    link: Arc<Link>,
    _tasks: JoinSet<()>,
}

impl Relay {
    pub(super) async fn start(target: String) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let link = Arc::new(Link {
            delay_us: AtomicU64::new(0),
            bytes_per_second: AtomicU64::new(0),
            is_cut: watch::Sender::new(false),
            refused: watch::Sender::new(0),
        });
        let address = listener.local_addr()?.to_string();
        let mut tasks = JoinSet::new();
        tasks.spawn(accept(listener, target, Arc::clone(&link)));
        Ok(Self {
            address,
            link,
            _tasks: tasks,
        })
    }

    /// What is sent from now on takes half of this in either direction.
    pub(super) fn set_round_trip(&self, time: Duration) {
        let us = u64::try_from(time.as_micros() / 2).unwrap_or(u64::MAX);
        self.link.delay_us.store(us, Ordering::Relaxed);
    }

    /// Limits each direction of each connection. The relay buffers the rest, as a proxy does.
    pub(super) fn set_bytes_per_second(&self, rate: u32) {
        self.link
            .bytes_per_second
            .store(rate.into(), Ordering::Relaxed);
    }

    /// Ends all connections and refuses others, until one has been refused: whoever tries again has just failed.
    pub(super) async fn cut(&self) {
        let mut refused = self.link.refused.subscribe();
        refused.mark_unchanged();
        self.link.is_cut.send_replace(true);
        // It cannot end: this holds its other half.
        drop(refused.changed().await);
    }

    pub(super) fn heal(&self) {
        self.link.is_cut.send_replace(false);
    }
}

async fn accept(listener: TcpListener, target: String, link: Arc<Link>) {
    let mut connections = JoinSet::new();
    while let Ok((from, _)) = listener.accept().await {
        while connections.try_join_next().is_some() {}
        if *link.is_cut.borrow() {
            link.refused.send_modify(|count| *count += 1);
        } else {
            connections.spawn(carry(from, target.clone(), Arc::clone(&link)));
        }
    }
}

/// Carries a connection until both ends have ended it, or the link is cut.
async fn carry(from: TcpStream, target: String, link: Arc<Link>) {
    let mut is_cut = link.is_cut.subscribe();
    let both = async {
        let to = TcpStream::connect(target).await?;
        from.set_nodelay(true)?;
        to.set_nodelay(true)?;
        let ((from_read, from_write), (to_read, to_write)) = (from.into_split(), to.into_split());
        tokio::try_join!(
            one_way(from_read, to_write, &link),
            one_way(to_read, from_write, &link)
        )
    };
    tokio::select! {
        // An error is the end of the connection, which both ends see.
        _ = both => {}
        _ = is_cut.wait_for(|cut| *cut) => {}
    }
}

async fn one_way(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, link: &Link) -> io::Result<()> {
    let (sender, mut pieces) = mpsc::channel::<(Instant, Bytes)>(PIECES_MAX);
    let read = async move {
        let mut buffer = BytesMut::new();
        loop {
            buffer.reserve(PIECE_BYTES);
            let end = from.read_buf(&mut buffer).await? == 0;
            let delay = Duration::from_micros(link.delay_us.load(Ordering::Relaxed));
            let piece = (Instant::now() + delay, buffer.split().freeze());
            if end || sender.send(piece).await.is_err() {
                return Ok(());
            }
        }
    };
    let write = async move {
        let mut busy_until = Instant::now();
        while let Some((due, piece)) = pieces.recv().await {
            if due > Instant::now() {
                sleep_until(due).await;
            }
            let rate = link.bytes_per_second.load(Ordering::Relaxed);
            if rate == 0 {
                to.write_all(&piece).await?;
                continue;
            }
            for packet in piece.chunks(PACKET_BYTES) {
                let time = Duration::from_micros(packet.len() as u64 * 1_000_000 / rate);
                busy_until = busy_until.max(due) + time;
                sleep_until(busy_until).await;
                to.write_all(packet).await?;
            }
        }
        to.shutdown().await
    };
    tokio::try_join!(read, write).map(drop)
}
