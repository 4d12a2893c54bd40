//! The ids of recent AMQP requests. An MQ service copies only their native 24 bytes to its reply, and the requester expects the original.

use std::sync::{Mutex, PoisonError};

use ferrymq_types::MessageDescriptor;
use ferrymq_types::amqp::JmsView;
use rustc_hash::FxHashMap;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128_with_seed};

/// Bytes of one generation: about 30,000 message ids of Qpid JMS.
const GENERATION_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Bytes of an entry beside its id.
const ENTRY_BYTES: usize = 80;

/// Shared by the connections of a node, because frameworks send and receive on different ones.
#[derive(Debug, Default)]
pub(super) struct RequestIds(Mutex<Generations>);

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
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.current_bytes >= GENERATION_BYTES_MAX {
            all.previous = std::mem::take(&mut all.current);
            all.current_bytes = 0;
        }
        for (id, native) in [
            (view.message_id(), request.message_id.as_bytes()),
            (view.correlation_id(), request.correlation_id.as_bytes()),
        ] {
            if let Some(id) = id {
                all.current.insert(key(user, native), id.into());
                all.current_bytes += ENTRY_BYTES + id.len();
            }
        }
    }

    pub(super) fn find(&self, user: &str, native: &[u8; 24]) -> Option<Box<str>> {
        let key = key(user, native);
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.current.get(&key).or(all.previous.get(&key)).cloned()
    }
}

/// Each user has their own entries.
fn key(user: &str, native: &[u8; 24]) -> u128 {
    xxh3_128_with_seed(native, xxh3_64(user.as_bytes()))
}

#[cfg(test)]
mod tests {
    use ferrymq_types::{MessageId, Properties, Property, PropertyValue};

    use super::*;

    #[test]
    fn only_a_users_own_recent_ids_are_found() {
        let (ids, id) = (RequestIds::default(), "x".repeat(60_000));
        for number in 1..=150 {
            let (name, value) = ("jms.Mid".to_owned(), PropertyValue::String(id.clone()));
            let request = MessageDescriptor {
                message_id: MessageId::new([number; 24]),
                reply_to_queue: "REPLIES".to_owned(),
                properties: Properties::new(vec![Property { name, value }]).unwrap(),
                ..MessageDescriptor::default()
            };
            ids.remember("ann", &request);
        }
        let asked = [("ann", 1), ("ann", 90), ("ann", 150), ("bob", 150)];
        let found = asked.map(|(user, number)| ids.find(user, &[number; 24]).is_some());
        assert_eq!(found, [false, true, true, false]);
    }
}
