//! A session's flow control, which counts transfer frames (2.5.6).

use fe2o3_amqp_types::definitions::Handle;
use fe2o3_amqp_types::performatives::{Begin, Flow};

use crate::wire::Writer;

/// The window that we offer. It never closes: link credit and the pause of input hold a producer back.
const OFFERED: u32 = 0x7fff_ffff;

/// The flow state of a link.
#[derive(Debug, Clone, Copy)]
pub(super) struct LinkFlow {
    pub(super) handle: u32,
    pub(super) delivery_count: u32,
    pub(super) credit: u32,
    pub(super) drain: bool,
}

#[derive(Debug)]
pub(super) struct Window {
    channel: u16,
    next_incoming_id: u32,
    /// `next_incoming_id` when the window was last offered.
    offered_at: u32,
    next_outgoing_id: u32,
    /// Frames that the peer will still take.
    room: u32,
}

impl Window {
    /// Answers the peer's `begin`, on the channel of the same number.
    pub(super) fn begin(channel: u16, begin: &Begin, handle_max: u32, writer: &mut Writer) -> Self {
        let answer = Begin {
            remote_channel: Some(channel),
            next_outgoing_id: 0,
            incoming_window: OFFERED,
            outgoing_window: OFFERED,
            handle_max: Handle(handle_max),
            offered_capabilities: None,
            desired_capabilities: None,
            properties: None,
        };
        writer.frame(channel, &answer);
        Self {
            channel,
            next_incoming_id: begin.next_outgoing_id,
            offered_at: begin.next_outgoing_id,
            next_outgoing_id: 0,
            room: begin.incoming_window,
        }
    }

    pub(super) const fn channel(&self) -> u16 {
        self.channel
    }

    pub(super) const fn has_room(&self) -> bool {
        self.room > 0
    }

    pub(super) fn update(&mut self, flow: &Flow) {
        self.next_incoming_id = flow.next_outgoing_id;
        let seen = flow.next_incoming_id.unwrap_or(0);
        let in_flight = self.next_outgoing_id.wrapping_sub(seen);
        self.room = flow.incoming_window.saturating_sub(in_flight);
    }

    pub(super) const fn frame_sent(&mut self) {
        self.next_outgoing_id = self.next_outgoing_id.wrapping_add(1);
        self.room = self.room.saturating_sub(1);
    }

    pub(super) fn frame_received(&mut self, writer: &mut Writer) {
        self.next_incoming_id = self.next_incoming_id.wrapping_add(1);
        if self.next_incoming_id.wrapping_sub(self.offered_at) > OFFERED / 2 {
            self.write(None, writer);
        }
    }

    /// Sends a `flow`.
    pub(super) fn write(&mut self, link: Option<LinkFlow>, writer: &mut Writer) {
        self.offered_at = self.next_incoming_id;
        let flow = Flow {
            next_incoming_id: Some(self.next_incoming_id),
            incoming_window: OFFERED,
            next_outgoing_id: self.next_outgoing_id,
            outgoing_window: OFFERED,
            handle: link.map(|it| Handle(it.handle)),
            delivery_count: link.map(|it| it.delivery_count),
            link_credit: link.map(|it| it.credit),
            available: None,
            drain: link.is_some_and(|it| it.drain),
            echo: false,
            properties: None,
        };
        writer.frame(self.channel, &flow);
    }
}
