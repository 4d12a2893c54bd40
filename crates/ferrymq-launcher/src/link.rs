//! A network link between local processes: TCP relays that delay, slow down or cut what they carry.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use crate::{Result, float};

/// Bytes that are read at once.
const PIECE_BYTES: usize = 256 * 1024;

/// Pieces on their way in one direction. The window of HTTP/2 ends sooner.
const PIECES_MAX: usize = 16 * 1024;

/// Bytes that a slow link delivers at once.
const PACKET_BYTES: usize = 1_400;

/// The conditions of some relays. They listen until the process ends.
#[derive(Debug, Clone, Default)]
pub struct Link(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    round_trip: Duration,
    bytes_per_second: Option<u32>,
    callers: Vec<TcpStream>,
    /// While the link is cut: where each refused connection is reported.
    refusals: Option<mpsc::Sender<()>>,
}

impl Link {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder of the lock panics")
    }

    /// Data that is sent from now on takes half of this time in each direction.
    pub fn set_round_trip(&self, time: Duration) {
        self.state().round_trip = time;
    }

    /// Limits each direction of each connection. The relay buffers the rest, as a proxy does.
    pub fn set_bytes_per_second(&self, rate: impl Into<Option<u32>>) {
        self.state().bytes_per_second = rate.into();
    }

    /// Ends all connections and refuses new ones. The result receives a value for each refusal.
    pub fn cut(&self) -> mpsc::Receiver<()> {
        let (mut state, (sender, refusals)) = (self.state(), mpsc::channel());
        state.refusals = Some(sender);
        for caller in state.callers.drain(..) {
            // It fails if the connection has ended already.
            drop(caller.shutdown(Shutdown::Both));
        }
        refusals
    }

    /// Accepts connections again.
    pub fn heal(&self) {
        self.state().refusals = None;
    }

    /// Returns the address of a new relay to `target`.
    pub fn relay_to(&self, target: &str) -> Result<String> {
        let failed = |error| format!("start a relay: {error}");
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let (link, target) = (self.clone(), target.to_owned());
        thread::spawn(move || {
            for caller in listener.incoming().map_while(Result::ok) {
                // A failure closes the caller's connection, and it calls again.
                drop(link.accept(caller, &target));
            }
        });
        Ok(address.to_string())
    }

    fn accept(&self, caller: TcpStream, target: &str) -> io::Result<()> {
        let mut state = self.state();
        if let Some(refusals) = &state.refusals {
            return refusals.send(()).map_err(io::Error::other);
        }
        let node = TcpStream::connect(target)?;
        state.callers.push(caller.try_clone()?);
        self.carry(caller.try_clone()?, node.try_clone()?)?;
        self.carry(node, caller)
    }

    fn carry(&self, mut from: TcpStream, mut to: TcpStream) -> io::Result<()> {
        to.set_nodelay(true)?;
        let (link, (sender, pieces)) = (self.clone(), mpsc::sync_channel(PIECES_MAX));
        thread::spawn(move || {
            let (mut buffer, mut due) = (vec![0; PIECE_BYTES], Instant::now());
            while let Ok(length @ 1..) = from.read(&mut buffer) {
                due = due.max(Instant::now() + link.state().round_trip / 2);
                let rate = link.state().bytes_per_second;
                for piece in buffer[..length].chunks(rate.map_or(length, |_| PACKET_BYTES)) {
                    if let Some(rate) = rate {
                        due += Duration::from_secs_f64(float(piece.len()) / f64::from(rate));
                    }
                    if sender.send((due, piece.to_vec())).is_err() {
                        return;
                    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_delays_slows_cuts_and_heals() {
        let (link, node) = (Link::default(), TcpListener::bind("127.0.0.1:0").unwrap());
        let relay = link
            .relay_to(&node.local_addr().unwrap().to_string())
            .unwrap();
        let call = || TcpStream::connect(&relay).unwrap();
        link.set_round_trip(Duration::from_millis(100));
        link.set_bytes_per_second(100_000);
        let (start, mut caller) = (Instant::now(), call());
        caller.write_all(&[7; 5000]).unwrap();
        let (mut accepted, _) = node.accept().unwrap();
        accepted.read_exact(&mut [0; 5000]).unwrap();
        assert!(start.elapsed() >= Duration::from_millis(99));

        let refusals = link.cut();
        assert_eq!(caller.read(&mut [0]).unwrap(), 0);
        assert_eq!(accepted.read(&mut [0]).unwrap(), 0);
        drop(call());
        refusals.recv().unwrap();
        link.heal();
        let _caller = call();
        node.accept().unwrap();
    }
}
