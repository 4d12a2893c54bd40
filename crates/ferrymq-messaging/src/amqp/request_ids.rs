//! The ids of recent AMQP requests. An MQ service copies only their native 24 bytes to its reply, and the requester expects the original.

use ferrymq_types::MessageDescriptor;
use ferrymq_types::amqp::JmsView;
use parking_lot::{Mutex, MutexGuard};
use rustc_hash::FxHashMap;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128_with_seed};

/// Each has its own lock, so that network threads rarely wait for each other.
const SHARDS: u8 = 32;

/// Bytes of one generation of a shard. Together they hold about 30,000 message ids of Qpid JMS.
const GENERATION_BYTES_MAX: usize = 128 * 1024;

/// Bytes of an entry beside its id.
const ENTRY_BYTES: usize = 80;

/// Shared by the connections of a node, because frameworks send and receive on different ones.
#[derive(Debug, Default)]
pub(super) struct RequestIds([Mutex<Generations>; SHARDS as usize]);

#[derive(Debug, Default)]
struct Generations {
    current: FxHashMap<u128, Box<str>>,
    current_bytes: usize,
    previous: FxHashMap<u128, Box<str>>,
}

impl RequestIds {
    pub(super) fn remember(&self, user: &str, request: &MessageDescriptor) {
        if request.reply_to_queue.is_empty() {
            return;
        }
        let view = JmsView::new(request);
        for (id, native) in [
            (view.message_id(), request.message_id.as_bytes()),
            (view.correlation_id(), request.correlation_id.as_bytes()),
        ] {
            if let Some(id) = id {
                let (key, id) = (key(user, native), id.into());
                self.shard(key).insert(key, id);
            }
        }
    }

    pub(super) fn find(&self, user: &str, native: &[u8; 24]) -> Option<Box<str>> {
        let key = key(user, native);
        let shard = self.shard(key);
        shard
            .current
            .get(&key)
            .or(shard.previous.get(&key))
            .cloned()
    }

    fn shard(&self, key: u128) -> MutexGuard<'_, Generations> {
        let shard = &self.0[usize::from(key.to_be_bytes()[0] % SHARDS)];
        shard.lock()
    }
}

impl Generations {
    fn insert(&mut self, key: u128, id: Box<str>) {
        if self.current_bytes >= GENERATION_BYTES_MAX {
            self.previous = std::mem::take(&mut self.current);
            self.current_bytes = 0;
        }
        self.current_bytes += ENTRY_BYTES + id.len();
        self.current.insert(key, id);
    }
}

/// Each user has their own entries.
fn key(user: &str, native: &[u8; 24]) -> u128 {
    xxh3_128_with_seed(native, xxh3_64(user.as_bytes()))
}

#[cfg(test)]
mod tests {
    use ferrymq_types::amqp::Id;
    use ferrymq_types::{MessageId, Properties, Property, PropertyValue};

    use super::*;

    #[test]
    fn only_a_users_own_recent_ids_are_found() {
        let (ids, id) = (RequestIds::default(), "x".repeat(60_000));
        let native = |number: u16| Id::Ulong(number.into()).to_native();
        for number in 1..=1000 {
            let (name, value) = ("jms.Mid".to_owned(), PropertyValue::String(id.clone()));
            let request = MessageDescriptor {
                message_id: MessageId::new(native(number)),
                reply_to_queue: "REPLIES".to_owned(),
                properties: Properties::new(vec![Property { name, value }]).unwrap(),
                ..MessageDescriptor::default()
            };
            ids.remember("ann", &request);
        }
        let asked = [("ann", 1), ("ann", 990), ("ann", 1000), ("bob", 1000)];
        let found = asked.map(|(user, number)| ids.find(user, &native(number)).is_some());
        assert_eq!(found, [false, true, true, false]);
    }
}
