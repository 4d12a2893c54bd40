//! A user as its messages record it. The records decide which of its groups those are, so it is made again when the definitions change.

use std::sync::{Arc, Weak};

use ferrymq_authority::Putter;
use ferrymq_objects::QueueManager;
use parking_lot::Mutex;

#[derive(Debug, Default)]
pub(super) struct PutterCache(Mutex<Option<(Weak<QueueManager>, Putter)>>);

impl PutterCache {
    pub(super) fn get(&self, objects: &Arc<QueueManager>, make: impl FnOnce() -> Putter) -> Putter {
        let mut cached = self.0.lock();
        cached.take_if(|(made_for, _)| made_for.as_ptr() != Arc::as_ptr(objects));
        let (_, putter) = cached.get_or_insert_with(|| (Arc::downgrade(objects), make()));
        putter.clone()
    }
}
