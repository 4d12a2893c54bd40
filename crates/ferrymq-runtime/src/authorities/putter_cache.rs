//! A user as its messages record it. The records decide which of its groups those are, so it is made again when the definitions change.

use ferrymq_authority::Putter;
use parking_lot::Mutex;

#[derive(Debug, Default)]
pub(super) struct PutterCache(Mutex<Option<(u64, Putter)>>);

impl PutterCache {
    /// `index` is that of the cluster's definitions.
    pub(super) fn get(&self, index: u64, make: impl FnOnce() -> Putter) -> Putter {
        let mut cached = self.0.lock();
        cached.take_if(|(made_for, _)| *made_for != index);
        let (_, putter) = cached.get_or_insert_with(|| (index, make()));
        putter.clone()
    }
}
