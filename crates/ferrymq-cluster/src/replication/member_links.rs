//! One connection to each node for the calls between members. A TLS handshake costs far more than a call.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_metadata::Metadata;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::OnceCell;
use tonic::transport::Channel;

type Slot = Arc<OnceCell<Channel>>;

#[derive(Debug, Default)]
pub(super) struct MemberLinks(Mutex<BTreeMap<u64, Slot>>);

/// One call's use of a connection. Unless the call is answered, the next one opens another.
#[derive(Debug)]
pub(super) struct Link<'a> {
    links: &'a MemberLinks,
    node: u64,
    slot: Slot,
    is_answered: bool,
}

impl MemberLinks {
    pub(super) fn link(&self, node: u64) -> Link<'_> {
        let slot = self.slots().entry(node).or_default().clone();
        Link {
            links: self,
            node,
            slot,
            is_answered: false,
        }
    }

    fn slots(&self) -> MutexGuard<'_, BTreeMap<u64, Slot>> {
        self.0.lock()
    }
}

impl Link<'_> {
    /// Whether an earlier call opened it. It may have broken since.
    pub(super) fn is_reused(&self) -> bool {
        self.slot.initialized()
    }

    pub(super) async fn channel(&self, metadata: &Metadata) -> Option<Channel> {
        let node = self.node;
        let connect = || async move { metadata.connect_peer(node).await.ok().ok_or(()) };
        self.slot.get_or_try_init(connect).await.ok().cloned()
    }

    pub(super) fn answered(mut self) {
        self.is_answered = true;
    }
}

impl Drop for Link<'_> {
    fn drop(&mut self) {
        if !self.is_answered {
            let mut slots = self.links.slots();
            slots.retain(|_, slot| !Arc::ptr_eq(slot, &self.slot));
        }
    }
}
