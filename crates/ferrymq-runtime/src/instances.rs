//! Instances of server-connection channels: how many connections of applications use each (`MAXINST`, `MAXINSTC`).
//!
//! A connection counts from the first session or call on it until the last one ends: all that run on it together are one instance.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use ferrymq_transport::PeerInfo;
use ferrymq_types::{ChannelName, Timestamp};
use parking_lot::Mutex;

/// Who uses a channel through a connection.
#[derive(Debug)]
pub struct Connected {
    pub peer: PeerInfo,
    /// The user that it is here.
    pub user: String,
    /// What the application says its name is.
    pub application: String,
    pub since: Timestamp,
    pub traffic: Traffic,
}

/// What the sessions on a connection were asked and answered.
#[derive(Debug, Default)]
pub struct Traffic {
    /// Calls.
    pub calls: AtomicU64,
    pub frames_received: AtomicU64,
    pub bytes_received: AtomicU64,
    pub frames_sent: AtomicU64,
    pub bytes_sent: AtomicU64,
    /// When the last call came, in milliseconds; 0 for none.
    last_call: AtomicU64,
}

impl Traffic {
    /// A frame with so many calls came.
    pub fn received(&self, calls: usize, bytes: usize, now: Timestamp) {
        self.calls.fetch_add(calls as u64, Relaxed);
        self.frames_received.fetch_add(1, Relaxed);
        self.bytes_received.fetch_add(bytes as u64, Relaxed);
        self.last_call.store(now.as_millis(), Relaxed);
    }

    /// A frame leaves.
    pub fn sent(&self, bytes: usize) {
        self.frames_sent.fetch_add(1, Relaxed);
        self.bytes_sent.fetch_add(bytes as u64, Relaxed);
    }

    pub fn last_call(&self) -> Option<Timestamp> {
        let at = self.last_call.load(Relaxed);
        (at != 0).then(|| Timestamp::from_millis(at))
    }
}

/// A connection that uses a channel.
#[derive(Debug, Clone)]
pub struct Connection {
    /// Sessions and calls that run on it.
    pub running: usize,
    pub who: Arc<Connected>,
}

#[derive(Debug, Default)]
struct State {
    used: BTreeMap<ChannelName, BTreeMap<SocketAddr, Connection>>,
    /// Channels that an operator stopped: nobody connects.
    stopped: BTreeSet<ChannelName>,
}

/// The instances of the channels of one queue manager.
#[derive(Debug, Default)]
pub struct Instances {
    state: Mutex<State>,
}

/// One session or call of an instance. It ends with this, however it ends.
#[derive(Debug)]
pub struct Instance {
    instances: Arc<Instances>,
    channel: ChannelName,
    address: SocketAddr,
    who: Arc<Connected>,
}

/// How many connections may use a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// `MAXINST`: in total.
    pub total: u32,
    /// `MAXINSTC`: from one address.
    pub(crate) per_client: u32,
}

/// Why a connection may not use a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unavailable {
    /// `MAXINST` is reached.
    Total,
    /// `MAXINSTC` is reached.
    PerClient,
    /// An operator stopped it.
    Stopped,
}

impl Instances {
    /// `STOP CHANNEL` and `START CHANNEL`: whether somebody may connect from now on.
    pub fn set_stopped(&self, channel: &ChannelName, stopped: bool) {
        let mut state = self.state.lock();
        if stopped {
            state.stopped.insert(channel.clone());
        } else {
            state.stopped.remove(channel);
        }
    }

    pub fn is_stopped(&self, channel: &ChannelName) -> bool {
        self.state.lock().stopped.contains(channel)
    }

    /// The connections that use channels, by channel.
    pub fn connections(&self) -> Vec<(ChannelName, Connection)> {
        let state = self.state.lock();
        let of = |(name, connections): (&ChannelName, &BTreeMap<_, Connection>)| {
            let all = connections.values().map(|c| (name.clone(), c.clone()));
            all.collect::<Vec<_>>()
        };
        state.used.iter().flat_map(of).collect()
    }

    /// Counts a session or a call on the connection from `address`; or says why there can be none.
    pub fn take(
        self: &Arc<Self>,
        channel: &ChannelName,
        address: SocketAddr,
        limits: Limits,
        who: impl FnOnce() -> Connected,
    ) -> Result<Instance, Unavailable> {
        let State { used, stopped } = &mut *self.state.lock();
        if stopped.contains(channel) {
            return Err(Unavailable::Stopped);
        }
        let connections = used.entry(channel.clone()).or_default();
        if !connections.contains_key(&address) {
            // Those of one address are beside each other.
            let (first, last) = (
                SocketAddr::new(address.ip(), 0),
                SocketAddr::new(address.ip(), u16::MAX),
            );
            let of_client = connections.range(first..=last).count();
            let reached = if connections.len() as u64 >= u64::from(limits.total) {
                Some(Unavailable::Total)
            } else if of_client as u64 >= u64::from(limits.per_client) {
                Some(Unavailable::PerClient)
            } else {
                None
            };
            if let Some(reached) = reached {
                if connections.is_empty() {
                    used.remove(channel);
                }
                return Err(reached);
            }
        }
        let connection = connections.entry(address).or_insert_with(|| Connection {
            running: 0,
            who: Arc::new(who()),
        });
        connection.running = connection.running.saturating_add(1);
        Ok(Instance {
            instances: self.clone(),
            channel: channel.clone(),
            address,
            who: Arc::clone(&connection.who),
        })
    }
}

impl Instance {
    /// The channel that is used.
    pub const fn channel(&self) -> &ChannelName {
        &self.channel
    }

    /// Where what goes over its connection is counted.
    pub fn traffic(&self) -> &Traffic {
        &self.who.traffic
    }
}

impl Drop for Instance {
    fn drop(&mut self) {
        let used = &mut self.instances.state.lock().used;
        let Some(connections) = used.get_mut(&self.channel) else {
            return;
        };
        if let Some(connection) = connections.get_mut(&self.address) {
            connection.running = connection.running.saturating_sub(1);
            if connection.running == 0 {
                connections.remove(&self.address);
            }
        }
        if connections.is_empty() {
            used.remove(&self.channel);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn somebody(address: SocketAddr) -> Connected {
        Connected {
            peer: PeerInfo::new(address, None, Default::default()),
            user: String::new(),
            application: String::new(),
            since: Timestamp::ZERO,
            traffic: Traffic::default(),
        }
    }

    #[test]
    fn a_connection_counts_once_and_until_the_last_that_runs_on_it_ends() {
        let instances = Arc::<Instances>::default();
        let channel = ChannelName::new("APP").unwrap();
        let take = |port, total| {
            let per_client = u32::MAX;
            let limits = Limits { total, per_client };
            let address = ([127, 0, 0, 1], port).into();
            instances
                .take(&channel, address, limits, || somebody(address))
                .ok()
        };
        assert!(take(1, 0).is_none(), "0 refuses all");
        let first = take(1, 1).unwrap();
        let second = take(1, 1).unwrap();
        assert!(take(2, 1).is_none());
        drop(first);
        assert!(take(2, 1).is_none());
        let other = take(2, 2).unwrap();
        drop((second, other));
        assert!(instances.connections().is_empty());
        assert!(take(3, 1).is_some());
    }

    #[test]
    fn maxinstc_counts_the_connections_of_one_address() {
        let instances = Arc::<Instances>::default();
        let channel = ChannelName::new("APP").unwrap();
        let take = |last, port, per_client| {
            let total = 3;
            let address = ([10, 0, 0, last], port).into();
            let limits = Limits { total, per_client };
            instances.take(&channel, address, limits, || somebody(address))
        };
        assert_eq!(take(1, 1, 0).err(), Some(Unavailable::PerClient));
        let held = [take(1, 1, 2), take(1, u16::MAX, 2), take(2, 5, 2)];
        assert!(held.iter().all(Result::is_ok));
        assert_eq!(take(2, 6, 2).err(), Some(Unavailable::Total));
        drop(held);
        let held = [take(1, 1, 1), take(2, 1, 1)];
        assert!(held.iter().all(Result::is_ok));
        assert_eq!(take(1, 2, 1).err(), Some(Unavailable::PerClient));
        assert!(take(1, 1, 1).is_ok(), "the same connection again");
    }

    #[test]
    fn nobody_connects_through_a_channel_that_was_stopped() {
        let instances = Arc::<Instances>::default();
        let channel = ChannelName::new("APP").unwrap();
        let limits = Limits {
            total: 9,
            per_client: 9,
        };
        let address = ([10, 0, 0, 1], 1).into();
        let take = || instances.take(&channel, address, limits, || somebody(address));
        let before = take().unwrap();
        instances.set_stopped(&channel, true);
        assert_eq!(take().err(), Some(Unavailable::Stopped));
        assert_eq!(instances.connections().len(), 1, "who was there is there");
        instances.set_stopped(&channel, false);
        assert!(take().is_ok());
        drop(before);
    }
}
