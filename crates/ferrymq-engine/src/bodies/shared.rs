//! Bodies that several messages have: what is published is stored once, however many subscribers get it (rule U8).

use ferrymq_types::{BodyId, Message};

use super::Bodies;
use crate::packed::Packed;

#[derive(Debug)]
pub(super) struct Shared {
    messages: u32,
    is_written: bool,
}

/// Whether two messages have one buffer as their body, as an original and its report with full data do.
pub(crate) fn is_same_body(one: &Message, other: &Message) -> bool {
    !one.body.is_empty() && core::ptr::eq(&raw const *one.body, &raw const *other.body)
}

impl Bodies {
    /// Several new messages will name a body.
    pub(crate) fn share(&mut self, body: BodyId, messages: u32) {
        let shared = Shared {
            messages,
            is_written: false,
        };
        self.shared_bodies.insert(body, shared);
    }

    /// One more message names a stored body. Recovery does not count the message whose own id it has, so that one must go in the
    /// same write set, or belong to a prepared branch.
    pub(crate) fn add_reference(&mut self, body: BodyId) {
        let shared = self.shared_bodies.entry(body).or_insert(Shared {
            messages: 1,
            is_written: true,
        });
        shared.messages = shared.messages.saturating_add(1);
    }

    /// A stored message names a body that others may name too.
    pub(crate) fn recover_reference(&mut self, body: BodyId) {
        if self.recovered_bodies.get(body).is_none() {
            return self.recovered_bodies.insert(body, ());
        }
        self.add_reference(body);
    }

    /// Every message is there: one that was only moved has its body alone.
    pub(crate) fn recovered(&mut self) {
        self.recovered_bodies = Packed::default();
        self.shared_bodies.retain(|_, shared| shared.messages > 1);
    }

    /// The first row that names a body is written: with the body. Says whether this is it.
    pub(crate) fn is_first_reference(&mut self, body: BodyId) -> bool {
        let shared = self.shared_bodies.get_mut(&body);
        shared.is_none_or(|shared| !core::mem::replace(&mut shared.is_written, true))
    }

    /// A message that names a body goes. Says whether no other does.
    pub(crate) fn drop_reference(&mut self, body: BodyId) -> bool {
        let Some(shared) = self.shared_bodies.get_mut(&body) else {
            return true;
        };
        shared.messages = shared.messages.saturating_sub(1);
        if shared.messages > 0 {
            return false;
        }
        self.shared_bodies.remove(&body);
        true
    }
}
