//! Counts a listener's connections, in total and by address. A connection over a limit is closed before any TLS work.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;

#[derive(Debug, Default)]
struct Counts {
    total: usize,
    by_address: HashMap<IpAddr, usize>,
}

/// The connections of one listener, handshakes included.
#[derive(Debug, Default)]
pub(crate) struct Slots {
    counts: Mutex<Counts>,
}

/// Counts one connection until it is dropped.
#[derive(Debug)]
pub struct Slot {
    slots: Arc<Slots>,
    address: IpAddr,
}

/// The limit that a connection would exceed.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub(crate) enum LimitReached {
    #[error("the listener has reached its limit of {0} connections")]
    Total(usize),
    #[error(
        "the address has reached its limit of {0} connections (limits.connections_per_address)"
    )]
    PerAddress(usize),
}

impl Slots {
    pub(crate) fn take(
        self: &Arc<Self>,
        address: IpAddr,
        total_max: usize,
        per_address_max: usize,
    ) -> Result<Slot, LimitReached> {
        let address = address.to_canonical();
        let mut counts = self.counts.lock();
        if counts.total >= total_max {
            return Err(LimitReached::Total(total_max));
        }
        if counts.by_address.get(&address).copied().unwrap_or(0) >= per_address_max {
            return Err(LimitReached::PerAddress(per_address_max));
        }
        counts.total += 1;
        *counts.by_address.entry(address).or_default() += 1;
        Ok(Slot {
            slots: Arc::clone(self),
            address,
        })
    }

    pub(crate) fn taken(&self) -> usize {
        self.counts.lock().total
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut counts = self.slots.counts.lock();
        counts.total -= 1;
        if let Entry::Occupied(mut count) = counts.by_address.entry(self.address) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}
