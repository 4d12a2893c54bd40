//! What a sender's connection has no room for: a partner that waits for room on a queue reads nothing meanwhile.

use std::collections::VecDeque;
use std::sync::Arc;

use ferrymq_channel::SenderFrame;
use ferrymq_proto::channel_v1 as pb;
use ferrymq_types::Timestamp;
use tokio::sync::mpsc;

use crate::channels::compression::apart;
use crate::channels::wire::sender_to_wire;
use crate::channels::{Packing, return_names};

/// Frames that wait for room, in order.
#[derive(Debug, Default)]
pub(super) struct Unsent {
    /// Each with whether it is the last one of a fast message.
    frames: VecDeque<(pb::RunRequest, bool)>,
}

impl Unsent {
    pub(super) fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    pub(super) async fn push(
        &mut self,
        frame: SenderFrame,
        names: Vec<pb::ReturnName>,
        now: Timestamp,
        packing: &Arc<Packing>,
    ) {
        let is_fast = matches!(frame, SenderFrame::Fast(_));
        let is_heartbeat = matches!(frame, SenderFrame::Heartbeat { .. });
        let mut frames = if packing.is_slow(frame.data_length()) {
            let packing = packing.clone();
            apart(move || sender_to_wire(frame, now, &packing)).await
        } else {
            sender_to_wire(frame, now, packing)
        };
        if let Some(field) = frames.first_mut().and_then(return_names::field_of) {
            *field = names;
        }
        let last = frames.pop();
        // Who reads nothing may ask on and on: one answer that waits is enough.
        if is_heartbeat && self.frames.iter().any(|(f, _)| Some(f) == last.as_ref()) {
            return;
        }
        self.frames.extend(frames.into_iter().map(|f| (f, false)));
        self.frames.extend(last.map(|f| (f, is_fast)));
    }

    /// Hands on what there is room for; says how many frames.
    pub(super) fn hand_on(&mut self, to: &mpsc::Sender<pb::RunRequest>) -> u64 {
        let mut count = 0;
        while !self.frames.is_empty()
            && let Ok(permit) = to.try_reserve()
        {
            if let Some((frame, _)) = self.frames.pop_front() {
                permit.send(frame);
                count += 1;
            }
        }
        count
    }

    /// The connection is over: says how many fast messages are lost with it. The others are on the transmission queue.
    pub(super) fn give_up(&mut self) -> usize {
        let frames = std::mem::take(&mut self.frames);
        frames.iter().filter(|(_, is_fast)| *is_fast).count()
    }
}

#[cfg(test)]
mod tests {
    use ferrymq_channel::RoutedMessage;
    use ferrymq_types::{Message, MessageDescriptor};

    use super::*;
    use crate::channels::wire::CHUNK_BYTES;

    fn fast(length: usize) -> SenderFrame {
        SenderFrame::Fast(Box::new(RoutedMessage {
            remote_queue: "Q".into(),
            remote_queue_manager: "QM2".into(),
            message: Message {
                descriptor: MessageDescriptor::default(),
                header: bytes::Bytes::new(),
                body: vec![0; length].into(),
            },
        }))
    }

    #[tokio::test]
    async fn inv_n2_fast_messages_that_never_left_whole_are_counted() {
        let (to, mut from) = mpsc::channel(2);
        let mut unsent = Unsent::default();
        // Frames: one, three, one that is no message, one.
        for frame in [
            fast(1),
            fast(2 * CHUNK_BYTES + 1),
            SenderFrame::Heartbeat { answer: false },
            fast(1),
        ] {
            unsent
                .push(frame, Vec::new(), Timestamp::ZERO, &Arc::default())
                .await;
        }
        assert_eq!(unsent.hand_on(&to), 2);
        assert_eq!(unsent.hand_on(&to), 0, "the partner reads nothing");
        from.try_recv().unwrap();
        assert_eq!(unsent.hand_on(&to), 1);
        assert_eq!(unsent.give_up(), 2);
        assert!(unsent.is_empty());
    }

    #[tokio::test]
    async fn regression_a_partner_that_asks_and_reads_nothing_does_not_fill_the_memory() {
        let mut unsent = Unsent::default();
        for answer in [true, false, true, true, false] {
            let frame = SenderFrame::Heartbeat { answer };
            unsent
                .push(frame, Vec::new(), Timestamp::ZERO, &Arc::default())
                .await;
        }
        assert_eq!(unsent.frames.len(), 2, "an answer and a question");
    }
}
