//! Encodes frames and keeps them until the owner takes them.

use std::collections::VecDeque;

use bytes::Bytes;
use fe2o3_amqp_types::definitions::Role;
use fe2o3_amqp_types::messaging::{Accepted, DeliveryState};
use fe2o3_amqp_types::performatives::{Disposition, Transfer};
use serde_amqp::ser::Serializer;
use serde_amqp::serde::Serialize;

use super::{HEADER_LENGTH, Layer};
use crate::Payload;

/// The frame size that every peer accepts (2.7.1).
const FRAME_SIZE_MIN: usize = 512;

/// A piece of a message from this size on is passed on as it is. Copying a smaller one costs less than writing it separately.
const SHARED_SIZE_MIN: usize = 8 * 1024;

/// Output that has not been taken. Holds no buffer while there is none.
#[derive(Debug)]
pub(crate) struct Writer {
    ready: VecDeque<Bytes>,
    ready_length: usize,
    /// Follows `ready`.
    open: Vec<u8>,
    /// Follows `open`: the channel, first and last id of accepted deliveries, which will share a disposition.
    accepted: Option<(u16, u32, u32)>,
    frame_size_max: usize,
    has_overflowed: bool,
}

impl Writer {
    pub(crate) const fn new() -> Self {
        Self {
            ready: VecDeque::new(),
            ready_length: 0,
            open: Vec::new(),
            accepted: None,
            frame_size_max: FRAME_SIZE_MIN,
            has_overflowed: false,
        }
    }

    pub(crate) fn set_frame_size_max(&mut self, size: u32) {
        self.frame_size_max = FRAME_SIZE_MIN.max(size as usize);
    }

    pub(crate) fn length(&self) -> usize {
        self.ready_length.saturating_add(self.open.len())
    }

    /// Whether a frame was left out because the peer accepts none of its size.
    pub(crate) const fn has_overflowed(&self) -> bool {
        self.has_overflowed
    }

    pub(crate) fn take(&mut self) -> Option<Bytes> {
        self.flush_accepted();
        self.seal();
        let bytes = self.ready.pop_front()?;
        self.ready_length = self.ready_length.saturating_sub(bytes.len());
        Some(bytes)
    }

    pub(crate) fn header(&mut self, layer: Layer) {
        self.open.extend_from_slice(layer.header());
    }

    pub(crate) fn heartbeat(&mut self) {
        let start = self.begin(Layer::Amqp, 0);
        self.finish(start, 0);
    }

    pub(crate) fn sasl(&mut self, body: &impl Serialize) {
        let start = self.begin(Layer::Sasl, 0);
        self.encode(body);
        self.finish(start, 0);
    }

    pub(crate) fn frame(&mut self, channel: u16, performative: &impl Serialize) {
        let start = self.begin(Layer::Amqp, channel);
        self.encode(performative);
        if self.size_from(start) > self.frame_size_max {
            self.open.truncate(start);
            self.has_overflowed = true;
        } else {
            self.finish(start, 0);
        }
    }

    /// Settles a delivery in which we have this role.
    pub(crate) fn settle(&mut self, channel: u16, role: Role, id: u32, state: DeliveryState) {
        if role == Role::Sender || !matches!(state, DeliveryState::Accepted(_)) {
            self.frame(channel, &settlement(role, id, id, state));
        } else if let Some((run_channel, _, last)) = &mut self.accepted
            && *run_channel == channel
            && last.checked_add(1) == Some(id)
        {
            *last = id;
        } else {
            self.flush_accepted();
            self.accepted = Some((channel, id, id));
        }
    }

    /// Writes one transfer frame with as much of `payload` as fits. Returns whether that was all.
    pub(crate) fn transfer(
        &mut self,
        channel: u16,
        mut transfer: Transfer,
        payload: &mut Payload,
    ) -> bool {
        let mut start = self.begin(Layer::Amqp, channel);
        self.encode(&transfer);
        if self.size_from(start).saturating_add(payload.size()) > self.frame_size_max {
            transfer.more = true;
            self.open.truncate(start);
            start = self.begin(Layer::Amqp, channel);
            self.encode(&transfer);
        }
        let room = self.frame_size_max.saturating_sub(self.size_from(start));
        let mut left = room.min(payload.size());
        self.finish(start, left);
        for piece in &mut payload.0 {
            let part = piece.split_to(left.min(piece.len()));
            left = left.saturating_sub(part.len());
            if part.len() < SHARED_SIZE_MIN {
                self.open.extend_from_slice(&part);
            } else {
                self.seal();
                self.push(part);
            }
        }
        !transfer.more
    }

    fn flush_accepted(&mut self) {
        if let Some((channel, first, last)) = self.accepted.take() {
            let state = DeliveryState::Accepted(Accepted {});
            self.frame(channel, &settlement(Role::Receiver, first, last, state));
        }
    }

    /// Writes a frame header without its size, and returns where it begins.
    fn begin(&mut self, layer: Layer, channel: u16) -> usize {
        self.flush_accepted();
        let start = self.open.len();
        let [high, low] = channel.to_be_bytes();
        let header: [u8; HEADER_LENGTH] = [0, 0, 0, 0, 2, layer.frame_type(), high, low];
        self.open.extend_from_slice(&header);
        start
    }

    fn encode(&mut self, body: &impl Serialize) {
        if body
            .serialize(&mut Serializer::new(&mut self.open))
            .is_err()
        {
            // Writing to memory fails only for a value beyond 4 GiB.
            self.has_overflowed = true;
        }
    }

    fn finish(&mut self, start: usize, payload_size: usize) {
        let size = self.size_from(start).saturating_add(payload_size);
        let size = u32::try_from(size).expect("the frame size limit is a u32");
        self.open[start..][..4].copy_from_slice(&size.to_be_bytes());
    }

    fn size_from(&self, start: usize) -> usize {
        self.open.len().saturating_sub(start)
    }

    fn seal(&mut self) {
        if !self.open.is_empty() {
            let bytes = std::mem::take(&mut self.open);
            self.push(bytes.into());
        }
    }

    fn push(&mut self, bytes: Bytes) {
        self.ready_length = self.ready_length.saturating_add(bytes.len());
        self.ready.push_back(bytes);
    }
}

fn settlement(role: Role, first: u32, last: u32, state: DeliveryState) -> Disposition {
    Disposition {
        role,
        first,
        last: (last != first).then_some(last),
        settled: true,
        state: Some(state),
        batchable: false,
    }
}
