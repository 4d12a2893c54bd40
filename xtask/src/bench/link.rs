//! Distance between local nodes: TCP relays that delay what they carry.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

/// Bytes that are read at once.
const PIECE_BYTES: usize = 256 * 1024;

/// Pieces on their way in one direction. The window of HTTP/2 ends sooner.
const PIECES_MAX: usize = 16 * 1024;

/// The round trip of all its relays, in milliseconds. They listen until the process ends.
#[derive(Clone, Default)]
pub(super) struct Link(Arc<AtomicU64>);

impl Link {
    pub(super) fn set_round_trip(&self, milliseconds: u64) {
        self.0.store(milliseconds, Ordering::Relaxed);
    }

    /// Returns the address of a new relay to `target`.
    pub(super) fn relay_to(&self, target: SocketAddr) -> io::Result<SocketAddr> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let (address, link) = (listener.local_addr()?, self.clone());
        thread::spawn(move || {
            for caller in listener.incoming().map_while(Result::ok) {
                // A failure closes the caller's connection, and it calls again.
                drop(TcpStream::connect(target).and_then(|node| {
                    link.carry(caller.try_clone()?, node.try_clone()?)?;
                    link.carry(node, caller)
                }));
            }
        });
        Ok(address)
    }

    fn carry(&self, mut from: TcpStream, mut to: TcpStream) -> io::Result<()> {
        to.set_nodelay(true)?;
        let (sender, pieces) = mpsc::sync_channel(PIECES_MAX);
        let round_trip = Arc::clone(&self.0);
        thread::spawn(move || {
            let mut buffer = vec![0; PIECE_BYTES];
            while let Ok(length @ 1..) = from.read(&mut buffer) {
                let delay = Duration::from_millis(round_trip.load(Ordering::Relaxed)) / 2;
                let piece = (Instant::now() + delay, buffer[..length].to_vec());
                if sender.send(piece).is_err() {
                    break;
                }
            }
        });
        thread::spawn(move || {
            let written = pieces.iter().try_for_each(|(due, bytes)| {
                thread::sleep(due.saturating_duration_since(Instant::now()));
                to.write_all(&bytes)
            });
            written.and(to.shutdown(Shutdown::Write))
        });
        Ok(())
    }
}
