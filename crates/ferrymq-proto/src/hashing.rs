//! `Eq` and `Hash` for messages that had them in the first release. prost does not derive them for a message with a map or a
//! repeated message field.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

use crate::admin_v1::MoveMessagesRequest;
use crate::v1::DoneAnswer;

impl Eq for DoneAnswer {}

impl Hash for DoneAnswer {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self { reason, backouts } = self;
        (reason, backouts).hash(state);
    }
}

impl Eq for MoveMessagesRequest {}

impl Hash for MoveMessagesRequest {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self {
            queue_manager,
            queue,
            filter,
            limit,
            rate,
            dry_run,
            expiry,
            keep_cycles,
            all_queues,
            reserved,
            to,
        } = self;
        (queue_manager, queue, filter, limit, rate).hash(state);
        (dry_run, expiry, keep_cycles, all_queues, to).hash(state);
        // Equal hash maps can iterate in different orders.
        BTreeMap::from_iter(reserved).hash(state);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn regression_messages_of_the_first_release_can_be_set_members() {
        let request = |places| MoveMessagesRequest {
            reserved: (0..places).map(|queue| (queue, 1)).collect(),
            ..Default::default()
        };
        assert_eq!(HashSet::from([50, 50, 51].map(request)).len(), 2);
        let answer = |reason| DoneAnswer {
            reason,
            ..Default::default()
        };
        assert_eq!(HashSet::from([0, 0, 2241].map(answer)).len(), 2);
    }
}
