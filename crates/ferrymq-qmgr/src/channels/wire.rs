//! Frames between the machines and the wire. Long messages travel in chunks, so that they never block a heartbeat and no
//! frame exceeds the size that the transport takes.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ferrymq_channel::{
    BatchConfirmed, BatchEnd, BatchMessage, Bind, BindAccepted, Close, CloseReason, FastCount,
    FastMessage, MessageRefused, ReceiverFrame, SenderFrame, Withdraw,
};
use ferrymq_objects::MessageCompression;
use ferrymq_proto::channel_v1 as pb;
use ferrymq_proto::{convert, v1};
use ferrymq_types::{
    ChannelName, Message, MessageDescriptor, QueueManagerId, QueueManagerName, ReasonCode,
    Timestamp, UnitOfWorkId,
};
use futures::StreamExt as _;

use crate::channels::compression::{Packing, UnfoldError, apart};
use crate::channels::queue_names::{destination, full_name, mq_name, with_reply_to};
use crate::channels::{failure_history, internal_properties};
use crate::text::with_causes;

/// Data bytes of one frame.
pub(crate) const CHUNK_BYTES: usize = 256 * 1024;

/// Largest gRPC message of a channel's stream: a chunk, a descriptor, and room for what later versions add.
pub(crate) const FRAME_BYTES_MAX: usize = 1024 * 1024;

/// How long a partner may take to read what was said last.
pub(super) const LAST_WORDS_MAX: Duration = Duration::from_secs(3);

/// Reads a stream of a connection that was made here to its end, when nothing more goes out: whoever drops it before takes back what is
/// still on its way.
pub(super) async fn read_out<T>(mut frames: tonic::Streaming<T>) {
    let ended = async { while let Some(Ok(_)) = frames.next().await {} };
    // A partner that does not end it either has had its time.
    drop(tokio::time::timeout(LAST_WORDS_MAX, ended).await);
}

/// The message in a frame, after the queue manager that it is for.
pub(super) fn message_of(frame: &mut SenderFrame) -> Option<(&mut String, &mut Message)> {
    match frame {
        SenderFrame::Message(m) => Some((&mut m.remote_queue_manager, &mut m.message)),
        SenderFrame::Fast(m) => Some((&mut m.remote_queue_manager, &mut m.message)),
        _ => None,
    }
}

/// Why a stream ended, for the operator.
pub(crate) fn explain(status: &tonic::Status) -> String {
    match std::error::Error::source(status) {
        Some(cause) => with_causes(cause),
        None => format!("{}: {}", status.code(), status.message()),
    }
}

/// Why a frame cannot be understood. The conversation ends.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FrameError {
    #[error("the frame is empty or of an unknown type")]
    Empty,
    #[error("field {0} is not valid")]
    Field(&'static str),
    #[error("the message's descriptor is not valid: {0}")]
    Descriptor(ReasonCode),
    #[error("the chunks do not match their message")]
    Chunks,
    #[error("a message of {0} bytes exceeds the negotiated limit")]
    TooLong(usize),
    #[error("invalid message data: {0}")]
    Unfold(#[from] UnfoldError),
}

pub(super) fn unit_of_work(bytes: &[u8]) -> Result<UnitOfWorkId, FrameError> {
    convert::id(bytes, UnitOfWorkId::LENGTH, UnitOfWorkId::from_slice)
        .map_err(|_| FrameError::Field("batch"))
        .map(Option::unwrap_or_default)
}

fn queue_manager_id(bytes: &[u8]) -> Result<QueueManagerId, FrameError> {
    convert::id(bytes, QueueManagerId::LENGTH, QueueManagerId::from_slice)
        .ok()
        .flatten()
        .ok_or(FrameError::Field("queue_manager_id"))
}

fn queue_manager(name: &str) -> Result<QueueManagerName, FrameError> {
    QueueManagerName::new(name).map_err(|_| FrameError::Field("queue_manager"))
}

pub(super) fn id(id: UnitOfWorkId) -> Bytes {
    if id.is_none() {
        Bytes::new()
    } else {
        Bytes::copy_from_slice(id.as_bytes())
    }
}

pub(super) fn bind_to_wire(b: Bind, count: Option<FastCount>) -> pb::RunRequest {
    let bind = pb::Bind {
        version: b.version,
        channel: b.channel.to_string(),
        queue_manager: b.queue_manager.to_string(),
        queue_manager_id: Bytes::copy_from_slice(b.queue_manager_id.as_bytes()),
        partner: b.partner.map(|p| p.to_string()).unwrap_or_default(),
        generation: b.generation,
        last_confirmed: b.last_confirmed,
        last_sent: b.last_sent,
        start: b.start,
        last_batch: id(b.last_batch),
        batch_size: b.batch_size,
        batch_window: b.batch_window,
        message_length_max: b.message_length_max,
        sequence_wrap: b.sequence_wrap,
        heartbeat_interval: b.heartbeat_interval,
        fast: b.fast,
        message_compression: b
            .message_compression
            .into_iter()
            .map(compression_to_wire)
            .collect(),
        product_version: b.product_version,
        fast_count: count.map(|count| pb::FastCount {
            id: count.id,
            received: count.received,
            binds: count.binds,
        }),
    };
    pb::RunRequest {
        frame: Some(pb::run_request::Frame::Bind(bind)),
    }
}

/// The frames of the wire for one frame of a sender.
pub(crate) fn sender_to_wire(
    frame: SenderFrame,
    now: Timestamp,
    packing: &Packing,
) -> Vec<pb::RunRequest> {
    use pb::run_request::Frame;
    let whole = |frame| vec![pb::RunRequest { frame: Some(frame) }];
    match frame {
        SenderFrame::Bind(b) => vec![bind_to_wire(b, None)],
        SenderFrame::Message(m) => {
            let cut = cut(&m.message, now, packing);
            let mut frames = whole(Frame::Message(pb::BatchMessage {
                number: m.number,
                full_queue: full_name(&m.remote_queue),
                full_reply_to_queue: full_name(&m.message.descriptor.reply_to_queue),
                remote_queue: mq_name(m.remote_queue),
                remote_queue_manager: m.remote_queue_manager,
                message: Some(cut.message),
                following: cut.following,
                batch: id(m.batch),
                hops: m.message.descriptor.channel_hops,
                put_queue_manager: put_queue_manager(&m.message.descriptor),
                compression: cut.compression,
                unfolded: cut.unfolded,
                return_names: Vec::new(),
                failure: failure_history::to_field(&m.message.descriptor),
            }));
            frames.extend(cut.chunks);
            frames
        }
        SenderFrame::Fast(m) => {
            let cut = cut(&m.message, now, packing);
            let mut frames = whole(Frame::Fast(pb::FastMessage {
                full_queue: full_name(&m.remote_queue),
                full_reply_to_queue: full_name(&m.message.descriptor.reply_to_queue),
                remote_queue: mq_name(m.remote_queue),
                remote_queue_manager: m.remote_queue_manager,
                message: Some(cut.message),
                following: cut.following,
                hops: m.message.descriptor.channel_hops,
                put_queue_manager: put_queue_manager(&m.message.descriptor),
                compression: cut.compression,
                unfolded: cut.unfolded,
                return_names: Vec::new(),
                failure: failure_history::to_field(&m.message.descriptor),
            }));
            frames.extend(cut.chunks);
            frames
        }
        SenderFrame::BatchEnd(e) => whole(Frame::BatchEnd(pb::BatchEnd {
            batch: id(e.batch),
            first_number: e.first_number,
            last_number: e.last_number,
        })),
        SenderFrame::Withdraw(w) => whole(Frame::Withdraw(pb::Withdraw { number: w.number })),
        SenderFrame::Heartbeat { answer } => whole(Frame::Heartbeat(pb::Heartbeat { answer })),
        SenderFrame::Close(c) => whole(Frame::Close(close_to_wire(c))),
    }
}

/// The two enumerations beside each other, so that none can be forgotten on either side.
const COMPRESSIONS: [(MessageCompression, pb::Compression); 7] = [
    (MessageCompression::None, pb::Compression::Unspecified),
    (MessageCompression::RunLength, pb::Compression::Rle),
    (MessageCompression::ZlibFast, pb::Compression::Zlibfast),
    (MessageCompression::ZlibHigh, pb::Compression::Zlibhigh),
    (MessageCompression::Lz4Fast, pb::Compression::Lz4fast),
    (MessageCompression::Lz4High, pb::Compression::Lz4high),
    (MessageCompression::Zstd, pb::Compression::Zstd),
];

fn compression_to_wire(compression: MessageCompression) -> i32 {
    let found = COMPRESSIONS.iter().find(|(ours, _)| *ours == compression);
    found
        .map_or(pb::Compression::Unspecified, |(_, wire)| *wire)
        .into()
}

fn compression_from_wire(compression: i32) -> Option<MessageCompression> {
    let mut all = COMPRESSIONS.iter();
    let found = all.find(|(_, wire)| i32::from(*wire) == compression);
    found.map(|(ours, _)| *ours)
}

/// A message's first frame, the bytes that follow it, and the frames that carry them.
struct Cut {
    message: v1::Message,
    following: u32,
    chunks: Vec<pb::RunRequest>,
    compression: i32,
    /// Bytes of its data as they are; 0 if they travel so.
    unfolded: u32,
}

fn cut(message: &Message, now: Timestamp, packing: &Packing) -> Cut {
    let data = message.data();
    let length = u32::try_from(data.len()).unwrap_or(u32::MAX);
    let (compression, mut data) = packing.pack(data);
    let rest = data.split_off(data.len().min(CHUNK_BYTES));
    let following = u32::try_from(rest.len()).unwrap_or(u32::MAX);
    let chunks = (0..rest.len())
        .step_by(CHUNK_BYTES)
        .map(|start| {
            let end = rest.len().min(start.saturating_add(CHUNK_BYTES));
            let chunk = pb::Chunk {
                data: rest.slice(start..end),
            };
            pb::RunRequest {
                frame: Some(pb::run_request::Frame::Chunk(chunk)),
            }
        })
        .collect();
    let mut descriptor = convert::descriptor_to_wire(&message.descriptor, 0, now);
    descriptor.reply_to_queue = mq_name(descriptor.reply_to_queue);
    internal_properties::attach(&message.descriptor, &mut descriptor);
    failure_history::attach(&message.descriptor, &mut descriptor);
    let descriptor = Some(descriptor);
    let is_packed = compression != MessageCompression::None;
    Cut {
        message: v1::Message { descriptor, data },
        following,
        chunks,
        compression: compression_to_wire(compression),
        unfolded: if is_packed { length } else { 0 },
    }
}

/// Puts a sender's frames together again, in the receiver. Holds at most one message.
#[derive(Debug, Default)]
pub(crate) struct Assembler {
    pending: Option<Pending>,
    /// What was agreed of compressed data.
    pub(crate) packing: Arc<Packing>,
    /// What came with the bind.
    pub(super) fast_count: Option<FastCount>,
}

#[derive(Debug)]
struct Pending {
    head: pb::run_request::Frame,
    data: BytesMut,
    following: usize,
}

impl Assembler {
    /// As [`Self::take`], but unpacks a long message on another thread. Not cancel-safe.
    pub(crate) async fn receive(
        &mut self,
        frame: pb::RunRequest,
        now: Timestamp,
    ) -> Result<Option<SenderFrame>, FrameError> {
        use pb::run_request::Frame;
        let head = self.pending.as_ref().map(|pending| &pending.head);
        let unfolded = match head.or(frame.frame.as_ref()) {
            Some(Frame::Message(m)) => m.unfolded,
            Some(Frame::Fast(m)) => m.unfolded,
            _ => 0,
        };
        if !self.packing.is_slow(unfolded as usize) {
            return self.take(frame, now);
        }
        let mut moved = std::mem::take(self);
        let taken;
        (taken, *self) = apart(move || (moved.take(frame, now), moved)).await;
        taken
    }

    /// Takes a frame of the wire; gives a frame of the sender when it is whole.
    pub(crate) fn take(
        &mut self,
        frame: pb::RunRequest,
        now: Timestamp,
    ) -> Result<Option<SenderFrame>, FrameError> {
        use pb::run_request::Frame;
        let frame = frame.frame.ok_or(FrameError::Empty)?;
        if let Frame::Chunk(chunk) = frame {
            return self.chunk(&chunk.data, now);
        }
        if self.pending.is_some() {
            return Err(FrameError::Chunks);
        }
        if let Frame::Bind(bind) = &frame {
            self.fast_count = bind.fast_count.map(|it| FastCount {
                id: it.id,
                received: it.received,
                binds: it.binds,
            });
        }
        let (message, following) = match &frame {
            Frame::Message(m) => (&m.message, m.following),
            Frame::Fast(m) => (&m.message, m.following),
            Frame::Bind(_)
            | Frame::BatchEnd(_)
            | Frame::Heartbeat(_)
            | Frame::Close(_)
            | Frame::Withdraw(_)
            | Frame::Chunk(_) => return self.whole(frame, None, now).map(Some),
        };
        if following == 0 {
            return self.whole(frame, None, now).map(Some);
        }
        let first = message.as_ref().map(|m| m.data.clone()).unwrap_or_default();
        let following = following as usize;
        let length = first
            .len()
            .checked_add(following)
            .ok_or(FrameError::Chunks)?;
        // A message on the wire carries no transmission header; dead-letter headers of earlier hops count as data.
        if length > self.packing.length_max() {
            return Err(FrameError::TooLong(length));
        }
        // Memory grows with what has come, not with what was announced.
        let data = BytesMut::from(first);
        self.pending = Some(Pending {
            head: frame,
            data,
            following,
        });
        Ok(None)
    }

    fn chunk(&mut self, data: &[u8], now: Timestamp) -> Result<Option<SenderFrame>, FrameError> {
        let pending = self.pending.as_mut().ok_or(FrameError::Chunks)?;
        pending.following = match pending.following.checked_sub(data.len()) {
            Some(left) if !data.is_empty() => left,
            _ => return Err(FrameError::Chunks),
        };
        pending.data.extend_from_slice(data);
        if pending.following > 0 {
            return Ok(None);
        }
        let Some(Pending { head, data, .. }) = self.pending.take() else {
            return Ok(None);
        };
        self.whole(head, Some(data.freeze()), now).map(Some)
    }

    fn whole(
        &self,
        mut frame: pb::run_request::Frame,
        data: Option<Bytes>,
        now: Timestamp,
    ) -> Result<SenderFrame, FrameError> {
        use pb::run_request::Frame;
        let (message, compression, unfolded) = match &mut frame {
            Frame::Message(m) => (&mut m.message, m.compression, m.unfolded),
            Frame::Fast(m) => (&mut m.message, m.compression, m.unfolded),
            Frame::Bind(_)
            | Frame::BatchEnd(_)
            | Frame::Heartbeat(_)
            | Frame::Close(_)
            | Frame::Withdraw(_)
            | Frame::Chunk(_) => return whole(frame, now),
        };
        if let Some(message) = message {
            let data = data.unwrap_or_else(|| std::mem::take(&mut message.data));
            let with = compression_from_wire(compression);
            let with = with.ok_or(FrameError::Field("compression"))?;
            message.data = self.packing.unpack(with, data, unfolded as usize)?;
        }
        whole(frame, now)
    }
}

fn put_queue_manager(descriptor: &MessageDescriptor) -> String {
    let name = descriptor.put_queue_manager.as_ref();
    name.map(ToString::to_string).unwrap_or_default()
}

fn message(
    message: Option<v1::Message>,
    (hops, put_queue_manager): (u32, &str),
    failure: &[u8],
    now: Timestamp,
) -> Result<Message, FrameError> {
    let message = message.ok_or(FrameError::Field("message"))?;
    let mut descriptor = message.descriptor.unwrap_or_default();
    let failure = failure_history::detach(&mut descriptor, hops)
        .or_else(|| failure_history::from_field(failure));
    let internal = internal_properties::detach(&mut descriptor);
    let mut descriptor =
        convert::channel_descriptor(descriptor, now).map_err(FrameError::Descriptor)?;
    descriptor.channel_hops = hops;
    internal_properties::restore(internal, &mut descriptor);
    if descriptor.hops() == 0 {
        // The authority check tells a receiver's own reports by this count.
        descriptor.add_hop();
    }
    Ok(Message {
        descriptor: MessageDescriptor {
            failure,
            // A name that is none says nothing; the message is as good without it.
            put_queue_manager: QueueManagerName::new(put_queue_manager).ok(),
            ..descriptor
        },
        header: Bytes::new(),
        body: message.data,
    })
}

fn whole(frame: pb::run_request::Frame, now: Timestamp) -> Result<SenderFrame, FrameError> {
    use pb::run_request::Frame;
    Ok(match frame {
        Frame::Bind(b) => SenderFrame::Bind(Bind {
            version: b.version,
            channel: ChannelName::new(&b.channel).map_err(|_| FrameError::Field("channel"))?,
            queue_manager: queue_manager(&b.queue_manager)?,
            queue_manager_id: queue_manager_id(&b.queue_manager_id)?,
            partner: match b.partner.as_str() {
                "" => None,
                name => Some(queue_manager(name)?),
            },
            generation: b.generation,
            last_confirmed: b.last_confirmed,
            last_sent: b.last_sent,
            start: b.start,
            last_batch: unit_of_work(&b.last_batch)?,
            batch_size: b.batch_size,
            batch_window: b.batch_window.max(1),
            message_length_max: b.message_length_max,
            sequence_wrap: b.sequence_wrap,
            heartbeat_interval: b.heartbeat_interval,
            fast: b.fast,
            message_compression: b
                .message_compression
                .into_iter()
                .filter_map(compression_from_wire)
                .take(COMPRESSIONS.len())
                .collect(),
            product_version: b.product_version,
        }),
        Frame::Message(m) => SenderFrame::Message(Box::new(BatchMessage {
            batch: unit_of_work(&m.batch)?,
            number: m.number,
            remote_queue: destination(m.remote_queue, m.full_queue),
            remote_queue_manager: m.remote_queue_manager,
            message: with_reply_to(
                message(m.message, (m.hops, &m.put_queue_manager), &m.failure, now)?,
                &m.full_reply_to_queue,
            ),
        })),
        Frame::Fast(m) => SenderFrame::Fast(Box::new(FastMessage {
            remote_queue: destination(m.remote_queue, m.full_queue),
            remote_queue_manager: m.remote_queue_manager,
            message: with_reply_to(
                message(m.message, (m.hops, &m.put_queue_manager), &m.failure, now)?,
                &m.full_reply_to_queue,
            ),
        })),
        Frame::BatchEnd(e) => SenderFrame::BatchEnd(BatchEnd {
            batch: unit_of_work(&e.batch)?,
            first_number: e.first_number,
            last_number: e.last_number,
        }),
        Frame::Withdraw(w) => SenderFrame::Withdraw(Withdraw { number: w.number }),
        Frame::Heartbeat(h) => SenderFrame::Heartbeat { answer: h.answer },
        Frame::Close(c) => SenderFrame::Close(close_from_wire(c)?),
        Frame::Chunk(_) => return Err(FrameError::Chunks),
    })
}

/// The frame of the wire for a frame of a receiver.
pub(crate) fn receiver_to_wire(frame: ReceiverFrame) -> pb::RunResponse {
    use pb::run_response::Frame;
    let frame = match frame {
        ReceiverFrame::BindAccepted(b) => Frame::BindAccepted(pb::BindAccepted {
            queue_manager: b.queue_manager.to_string(),
            queue_manager_id: Bytes::copy_from_slice(b.queue_manager_id.as_bytes()),
            last_committed: b.last_committed,
            last_batch: id(b.last_batch),
            batch_size: b.batch_size,
            batch_window: b.batch_window,
            message_length_max: b.message_length_max,
            heartbeat_interval: b.heartbeat_interval,
            fast: b.fast,
            message_compression: compression_to_wire(b.message_compression),
            product_version: b.product_version,
        }),
        ReceiverFrame::BatchConfirmed(c) => Frame::BatchConfirmed(pb::BatchConfirmed {
            batch: id(c.batch),
            last_number: c.last_number,
            dead_lettered: c.dead_lettered,
        }),
        ReceiverFrame::MessageRefused(r) => Frame::MessageRefused(pb::MessageRefused {
            number: r.number,
            reason: r.reason.get(),
        }),
        ReceiverFrame::Heartbeat { answer } => Frame::Heartbeat(pb::Heartbeat { answer }),
        ReceiverFrame::Close(c) => Frame::Close(close_to_wire(c)),
    };
    pb::RunResponse {
        frame: Some(frame),
        details: None,
    }
}

/// A receiver's frame from the wire.
pub(crate) fn receiver_from_wire(frame: pb::RunResponse) -> Result<ReceiverFrame, FrameError> {
    use pb::run_response::Frame;
    Ok(match frame.frame.ok_or(FrameError::Empty)? {
        Frame::BindAccepted(b) => ReceiverFrame::BindAccepted(BindAccepted {
            queue_manager: queue_manager(&b.queue_manager)?,
            queue_manager_id: queue_manager_id(&b.queue_manager_id)?,
            last_committed: b.last_committed,
            last_batch: unit_of_work(&b.last_batch)?,
            batch_size: b.batch_size,
            batch_window: b.batch_window.max(1),
            message_length_max: b.message_length_max,
            heartbeat_interval: b.heartbeat_interval,
            fast: b.fast,
            message_compression: compression_from_wire(b.message_compression)
                .ok_or(FrameError::Field("message_compression"))?,
            product_version: b.product_version,
        }),
        Frame::BatchConfirmed(c) => ReceiverFrame::BatchConfirmed(BatchConfirmed {
            batch: unit_of_work(&c.batch)?,
            last_number: c.last_number,
            dead_lettered: c.dead_lettered,
        }),
        Frame::MessageRefused(r) => ReceiverFrame::MessageRefused(MessageRefused {
            number: r.number,
            reason: ReasonCode::new(r.reason),
        }),
        Frame::Heartbeat(h) => ReceiverFrame::Heartbeat { answer: h.answer },
        Frame::Close(c) => ReceiverFrame::Close(close_from_wire(c)?),
        Frame::Call(_) => return Err(FrameError::Field("call")),
    })
}

/// The two enumerations beside each other, so that none can be forgotten on either side.
const CLOSE_REASONS: [(CloseReason, pb::CloseReason); 14] = [
    (CloseReason::Normal, pb::CloseReason::Normal),
    (CloseReason::ChannelUnknown, pb::CloseReason::ChannelUnknown),
    (
        CloseReason::ChannelWrongType,
        pb::CloseReason::ChannelWrongType,
    ),
    (CloseReason::ChannelStopped, pb::CloseReason::ChannelStopped),
    (CloseReason::NotAuthorized, pb::CloseReason::NotAuthorized),
    (CloseReason::SequenceWrap, pb::CloseReason::SequenceWrap),
    (CloseReason::SequenceError, pb::CloseReason::SequenceError),
    (CloseReason::Superseded, pb::CloseReason::Superseded),
    (
        CloseReason::QueueManagerStopping,
        pb::CloseReason::QueueManagerStopping,
    ),
    (CloseReason::BatchRefused, pb::CloseReason::BatchRefused),
    (CloseReason::ProtocolError, pb::CloseReason::ProtocolError),
    (
        CloseReason::WrongQueueManager,
        pb::CloseReason::WrongQueueManager,
    ),
    (CloseReason::CallsBack, pb::CloseReason::CallsBack),
    (CloseReason::InUse, pb::CloseReason::InUse),
];

pub(crate) fn close_to_wire(close: Close) -> pb::Close {
    let reason = CLOSE_REASONS
        .iter()
        .find(|(ours, _)| *ours == close.reason)
        .map_or(pb::CloseReason::Unspecified, |(_, wire)| *wire);
    pb::Close {
        reason: reason.into(),
        text: close.text,
    }
}

pub(crate) fn close_from_wire(close: pb::Close) -> Result<Close, FrameError> {
    let reason = CLOSE_REASONS
        .iter()
        .find(|(_, wire)| i32::from(*wire) == close.reason)
        .map(|(ours, _)| *ours)
        .ok_or(FrameError::Field("reason"))?;
    Ok(Close {
        reason,
        text: close.text,
    })
}

#[cfg(test)]
mod tests {
    use ferrymq_types::{InternalProperty, Persistence, Placement, PropertyValue};

    use super::*;

    const NOW: Timestamp = Timestamp::from_millis(5_000);

    fn batch_message(length: usize) -> SenderFrame {
        SenderFrame::Message(Box::new(BatchMessage {
            batch: UnitOfWorkId::new([7; 16]),
            number: 9,
            remote_queue: "Q".into(),
            remote_queue_manager: "QM2".into(),
            message: Message {
                descriptor: MessageDescriptor {
                    persistence: Persistence::Persistent,
                    channel_hops: 3,
                    put_queue_manager: QueueManagerName::new("QM1").ok(),
                    ..MessageDescriptor::default()
                },
                header: Bytes::new(),
                body: (0..length)
                    .map(|i| u8::try_from(i % 251).unwrap())
                    .collect(),
            },
        }))
    }

    fn sender_to_wire(frame: SenderFrame, now: Timestamp) -> Vec<pb::RunRequest> {
        super::sender_to_wire(frame, now, &Packing::default())
    }

    #[test]
    fn queue_names_cross_the_wire_in_the_form_that_older_partners_know() {
        let mut frame = batch_message(1);
        if let SenderFrame::Message(m) = &mut frame {
            m.remote_queue = "order-events".into();
            m.message.descriptor.reply_to_queue = "order-events".into();
        }
        let sent = format!("{:?}", sender_to_wire(frame, NOW));
        assert_eq!(sent.matches("order_events.90025F8E59BEBED3").count(), 2);
    }

    #[tokio::test]
    async fn regression_a_long_destination_crosses_the_wire_in_full() {
        let mut frame = batch_message(1);
        if let SenderFrame::Message(m) = &mut frame {
            m.remote_queue = "orders.notification-email-requests".into();
            m.message.descriptor.reply_to_queue = "shop:replies".into();
        }
        let wire = sender_to_wire(frame.clone(), NOW).remove(0);
        let mut assembler = Assembler::default();
        assembler.packing.begin(MessageCompression::None, 1024);
        assert_eq!(assembler.receive(wire, NOW).await.unwrap(), Some(frame));
    }

    #[test]
    fn internal_properties_travel_beside_full_ones_and_a_delivery_state_only_with_a_move() {
        let longest = PropertyValue::String("x".repeat(ferrymq_types::PROPERTIES_LENGTH_MAX - 1));
        let frame = |placement, has_state| {
            let mut frame = batch_message(1);
            if let SenderFrame::Message(m) = &mut frame {
                let d = &mut m.message.descriptor;
                d.set_placement(placement);
                d.failure = (placement == Placement::Moving).then(Box::default);
                d.properties = d.properties.with("a", Some(longest.clone())).unwrap();
                d.properties.set_arrived(true);
                for key in [InternalProperty::Putter, InternalProperty::NamedDestination] {
                    d.properties.set_internal(key, key.name().into());
                }
                if has_state {
                    d.properties
                        .set_internal(InternalProperty::Delivery, "state".into());
                }
            }
            frame
        };
        for (placement, arrives) in [(Placement::Moving, true), (Placement::Free, false)] {
            let sent = sender_to_wire(frame(placement, true), NOW).remove(0);
            let received = Assembler::default().take(sent, NOW);
            assert_eq!(received, Ok(Some(frame(placement, arrives))));
        }
    }

    #[tokio::test]
    async fn messages_of_any_length_cross_the_wire_whole_however_they_are_compressed() {
        let lengths = [0, 1, CHUNK_BYTES, CHUNK_BYTES + 1, 3 * CHUNK_BYTES + 17];
        for (length, compression) in lengths
            .into_iter()
            .flat_map(|length| MessageCompression::ALL.map(|c| (length, c)))
        {
            let frame = batch_message(length);
            let mut assembler = Assembler::default();
            assembler.packing.begin(compression, 1024 * 1024);
            let mut got = None;
            let frames = super::sender_to_wire(frame.clone(), NOW, &assembler.packing);
            let last = frames.len() - 1;
            for (i, wire) in frames.into_iter().enumerate() {
                got = assembler.receive(wire, NOW).await.unwrap();
                assert_eq!(got.is_some(), i == last);
            }
            assert_eq!(got, Some(frame), "{length}");
        }
    }

    #[test]
    fn a_received_message_has_crossed_a_channel_whatever_its_sender_says() {
        let mut frame = batch_message(1);
        if let SenderFrame::Message(sent) = &mut frame {
            sent.message.descriptor.channel_hops = 0;
        }
        let sent = sender_to_wire(frame, NOW).remove(0);
        let Ok(Some(SenderFrame::Message(received))) = Assembler::default().take(sent, NOW) else {
            panic!("no message");
        };
        assert_eq!(received.message.descriptor.hops(), 1);
    }

    #[test]
    fn sec_w1_announced_lengths_that_lie_are_refused() {
        let chunk = |n: usize| pb::RunRequest {
            frame: Some(pb::run_request::Frame::Chunk(pb::Chunk {
                data: vec![0; n].into(),
            })),
        };
        let head = sender_to_wire(batch_message(CHUNK_BYTES + 10), NOW).swap_remove(0);
        let mut assembler = Assembler::default();
        assert_eq!(assembler.take(chunk(1), NOW), Err(FrameError::Chunks));
        assert_eq!(assembler.take(head.clone(), NOW), Ok(None));
        assert_eq!(
            assembler.take(head.clone(), NOW),
            Err(FrameError::Chunks),
            "no chunk came"
        );
        assert_eq!(
            assembler.take(chunk(11), NOW),
            Err(FrameError::Chunks),
            "one byte too many"
        );
        let mut endless = head;
        if let Some(pb::run_request::Frame::Message(m)) = &mut endless.frame {
            m.following = u32::MAX;
        }
        assert!(matches!(
            Assembler::default().take(endless, NOW),
            Err(FrameError::TooLong(_))
        ));
        assert_eq!(
            Assembler::default().take(pb::RunRequest { frame: None }, NOW),
            Err(FrameError::Empty)
        );
    }

    #[test]
    fn every_close_reason_crosses_the_wire() {
        for (reason, _) in CLOSE_REASONS {
            let close = Close::new(reason, "x");
            assert_eq!(close_from_wire(close_to_wire(close.clone())), Ok(close));
        }
        assert!(
            close_from_wire(pb::Close {
                reason: 0,
                text: String::new()
            })
            .is_err()
        );
        assert!(
            close_from_wire(pb::Close {
                reason: 99,
                text: String::new()
            })
            .is_err()
        );
    }
}
