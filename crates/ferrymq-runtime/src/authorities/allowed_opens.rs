//! The opens that a session was recently allowed. A put by name opens its queue each time, and must not pay for the whole check.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use ferrymq_engine::ObjectName;
use ferrymq_objects::{Authority, QueueManager};
use parking_lot::Mutex;

const REMEMBERED_MAX: usize = 16;

#[derive(Debug)]
struct Open {
    /// The version of the definitions that allowed it. The weak reference keeps the address from being reused.
    objects: Weak<QueueManager>,
    /// If it leads to other members: the index of their definitions.
    members_index: Option<u64>,
    name: ObjectName,
    wanted: Vec<Authority>,
}

/// Newest first.
#[derive(Debug, Default)]
pub(super) struct AllowedOpens(Mutex<VecDeque<Open>>);

impl AllowedOpens {
    pub(super) fn contains(
        &self,
        objects: &Arc<QueueManager>,
        name: &ObjectName,
        wanted: &[Authority],
        members_index: impl Fn() -> u64,
    ) -> bool {
        let opens = self.0.lock();
        opens.iter().any(|open| {
            std::ptr::eq(open.objects.as_ptr(), Arc::as_ptr(objects))
                // Names with the same hash are equal, but other profiles may cover them.
                && open.name.queue.as_str() == name.queue.as_str()
                && open.name.queue_manager == name.queue_manager
                && open.wanted == wanted
                && open.members_index.is_none_or(|index| index == members_index())
        })
    }

    pub(super) fn insert(
        &self,
        objects: &Arc<QueueManager>,
        name: &ObjectName,
        wanted: &[Authority],
        members_index: Option<u64>,
    ) {
        // The application's name may become known without a change of the definitions.
        if name.queue.stem().is_some() {
            return;
        }
        let mut opens = self.0.lock();
        opens.truncate(REMEMBERED_MAX - 1);
        opens.push_front(Open {
            objects: Arc::downgrade(objects),
            members_index,
            name: name.clone(),
            wanted: wanted.to_vec(),
        });
    }
}
