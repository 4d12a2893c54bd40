//! Frames between the machines and the wire. Long messages travel in chunks, so that they never block a heartbeat and no
//! frame exceeds the size that the transport takes.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ferrymq_channel::{
    BatchConfirmed, BatchEnd, BatchMessage, BatchRefusal, Bind, BindAccepted, Close, CloseReason,
    FastCount, MessageRefused, ReceiverFrame, RefusalCause, RoutedMessage, SenderFrame, Withdraw,
};
use ferrymq_objects::MessageCompression;
use ferrymq_proto::channel_v1 as pb;
use ferrymq_proto::channel_v1::run_request::Frame;
use ferrymq_proto::{convert, v1};
use ferrymq_runtime::text::with_causes;
use ferrymq_types::{
    ChannelName, Message, QueueManagerId, QueueManagerName, ReasonCode, Timestamp, UnitOfWorkId,
};
use futures::StreamExt as _;

use crate::channels::compression::{Packing, UnfoldError, apart};
use crate::channels::queue_names::{destination, full_name, mq_name};
use crate::channels::{failure_history, internal_properties};

/// Data bytes of one frame.
pub(crate) const CHUNK_BYTES: usize = 256 * 1024;

/// Largest gRPC message of a channel's stream: a chunk, a descriptor, and room for what later versions add.
pub const FRAME_BYTES_MAX: usize = 1024 * 1024;

/// Frames between a machine and the wire.
pub const FRAMES_MAX: usize = 64;

/// How long a partner may take to read what was said last.
pub(super) const LAST_WORDS_MAX: Duration = Duration::from_secs(3);

/// Reads a stream of a connection that was made here to its end, when nothing more goes out: whoever drops it before takes back what is
/// still on its way.
pub(super) async fn read_out<T>(
    mut frames: tonic::Streaming<T>,
    _open: Option<ferrymq_transport::Connection>,
) {
    let ended = async { while let Some(Ok(_)) = frames.next().await {} };
    // A partner that does not end it either has had its time.
    drop(tokio::time::timeout(LAST_WORDS_MAX, ended).await);
}

pub(super) fn message_of(frame: &mut SenderFrame) -> Option<&mut RoutedMessage> {
    match frame {
        SenderFrame::Message(message) => Some(&mut message.routed),
        SenderFrame::Fast(routed) => Some(routed),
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
pub enum FrameError {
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

/// Empty for none.
pub(super) fn optional_name(name: Option<&QueueManagerName>) -> String {
    name.map(ToString::to_string).unwrap_or_default()
}

const COMPRESSIONS: [(MessageCompression, pb::Compression); 7] = [
    (MessageCompression::None, pb::Compression::Unspecified),
    (MessageCompression::RunLength, pb::Compression::Rle),
    (MessageCompression::ZlibFast, pb::Compression::Zlibfast),
    (MessageCompression::ZlibHigh, pb::Compression::Zlibhigh),
    (MessageCompression::Lz4Fast, pb::Compression::Lz4fast),
    (MessageCompression::Lz4High, pb::Compression::Lz4high),
    (MessageCompression::Zstd, pb::Compression::Zstd),
];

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

const REFUSAL_CAUSES: [(RefusalCause, pb::RefusalCause); 3] = [
    (RefusalCause::QueueManager, pb::RefusalCause::Unspecified),
    (RefusalCause::TooLarge, pb::RefusalCause::TooLarge),
    (RefusalCause::Undeliverable, pb::RefusalCause::Undeliverable),
];

/// The number of a value on the wire, by one of the tables above.
fn number_in<T: PartialEq, W: Copy + Into<i32>>(table: &[(T, W)], value: T) -> i32 {
    let found = table.iter().find(|(ours, _)| *ours == value);
    found.map_or(0, |(_, wire)| (*wire).into())
}

fn value_in<T: Copy, W: Copy + Into<i32>>(table: &[(T, W)], number: i32) -> Option<T> {
    let found = table.iter().find(|(_, wire)| (*wire).into() == number);
    found.map(|(ours, _)| *ours)
}

/// Converts between `pb::BatchMessage` and `pb::FastMessage`, which has the same fields except for batch and number.
macro_rules! recast {
    ($from:ident as $to:ident { $($field:ident: $value:expr),* }) => {
        pb::$to {
            remote_queue: $from.remote_queue,
            remote_queue_manager: $from.remote_queue_manager,
            message: $from.message,
            following: $from.following,
            hops: $from.hops,
            put_queue_manager: $from.put_queue_manager,
            compression: $from.compression,
            unfolded: $from.unfolded,
            failure: $from.failure,
            full_queue: $from.full_queue,
            full_reply_to_queue: $from.full_reply_to_queue,
            return_names: $from.return_names,
            $($field: $value),*
        }
    };
}

fn request(frame: Frame) -> pb::RunRequest {
    pb::RunRequest { frame: Some(frame) }
}

pub fn senders_close(close: Close) -> pb::RunRequest {
    request(Frame::Close(close_to_wire(close)))
}

/// The frames of the wire for one frame of a sender.
pub(super) fn sender_to_wire(
    frame: SenderFrame,
    now: Timestamp,
    packing: &Packing,
) -> Vec<pb::RunRequest> {
    let mut rest = Bytes::new();
    let first = match frame {
        SenderFrame::Bind(bind) => Frame::Bind(bind_to_wire(bind)),
        SenderFrame::Message(m) => Frame::Message(pb::BatchMessage {
            number: m.number,
            batch: id(m.batch),
            ..message_to_wire(m.routed, now, packing, &mut rest)
        }),
        SenderFrame::Fast(routed) => {
            let head = message_to_wire(*routed, now, packing, &mut rest);
            Frame::Fast(recast!(head as FastMessage {}))
        }
        SenderFrame::BatchEnd(e) => Frame::BatchEnd(pb::BatchEnd {
            batch: id(e.batch),
            first_number: e.first_number,
            last_number: e.last_number,
        }),
        SenderFrame::Withdraw(w) => Frame::Withdraw(pb::Withdraw { number: w.number }),
        SenderFrame::Heartbeat { answer } => Frame::Heartbeat(pb::Heartbeat { answer }),
        SenderFrame::Close(close) => Frame::Close(close_to_wire(close)),
    };
    let mut frames = vec![request(first)];
    while !rest.is_empty() {
        let data = rest.split_to(rest.len().min(CHUNK_BYTES));
        frames.push(request(Frame::Chunk(pb::Chunk { data })));
    }
    frames
}

/// The first frame of a message. `rest` gets the data that follows in chunks.
fn message_to_wire(
    routed: RoutedMessage,
    now: Timestamp,
    packing: &Packing,
    rest: &mut Bytes,
) -> pb::BatchMessage {
    let (from, data) = (&routed.message.descriptor, routed.message.data());
    let length = u32::try_from(data.len()).unwrap_or(u32::MAX);
    let (compression, mut data) = packing.pack(data);
    *rest = data.split_off(data.len().min(CHUNK_BYTES));
    let mut descriptor = convert::descriptor_to_wire(from, 0, now);
    descriptor.reply_to_queue = mq_name(descriptor.reply_to_queue);
    internal_properties::attach(from, &mut descriptor);
    failure_history::attach(from, &mut descriptor);
    let (descriptor, is_packed) = (Some(descriptor), compression != MessageCompression::None);
    pb::BatchMessage {
        full_queue: full_name(&routed.remote_queue),
        full_reply_to_queue: full_name(&from.reply_to_queue),
        remote_queue: mq_name(routed.remote_queue),
        remote_queue_manager: routed.remote_queue_manager,
        message: Some(v1::Message { descriptor, data }),
        following: u32::try_from(rest.len()).unwrap_or(u32::MAX),
        hops: from.channel_hops,
        put_queue_manager: optional_name(from.put_queue_manager.as_ref()),
        compression: number_in(&COMPRESSIONS, compression),
        unfolded: if is_packed { length } else { 0 },
        failure: failure_history::to_field(from),
        ..pb::BatchMessage::default()
    }
}

fn bind_to_wire(b: Bind) -> pb::Bind {
    let compressions = b.message_compression.iter();
    pb::Bind {
        version: b.version,
        channel: b.channel.to_string(),
        queue_manager: b.queue_manager.to_string(),
        queue_manager_id: Bytes::copy_from_slice(b.queue_manager_id.as_bytes()),
        partner: optional_name(b.partner.as_ref()),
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
        message_compression: Vec::from_iter(compressions.map(|it| number_in(&COMPRESSIONS, *it))),
        product_version: b.product_version,
        fast_count: b.fast_count.map(|it| pb::FastCount {
            id: it.id,
            received: it.received,
            binds: it.binds,
        }),
    }
}

fn bind_from_wire(b: pb::Bind) -> Result<Bind, FrameError> {
    let compressions = b.message_compression.iter();
    let compressions = compressions.filter_map(|it| value_in(&COMPRESSIONS, *it));
    let partner = (!b.partner.is_empty()).then(|| queue_manager(&b.partner));
    Ok(Bind {
        version: b.version,
        channel: ChannelName::new(&b.channel).map_err(|_| FrameError::Field("channel"))?,
        queue_manager: queue_manager(&b.queue_manager)?,
        queue_manager_id: queue_manager_id(&b.queue_manager_id)?,
        partner: partner.transpose()?,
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
        message_compression: compressions.take(COMPRESSIONS.len()).collect(),
        product_version: b.product_version,
        fast_count: b.fast_count.map(|it| FastCount {
            id: it.id,
            received: it.received,
            binds: it.binds,
        }),
    })
}

/// Reads the first frame of a sender, which should be a bind or a close.
pub fn first_frame(frame: pb::RunRequest) -> Result<Option<SenderFrame>, FrameError> {
    Assembler::default().take(frame, Timestamp::ZERO)
}

/// Puts a sender's frames together again, in the receiver. Holds at most one message.
#[derive(Debug, Default)]
pub(super) struct Assembler {
    /// A message of which chunks follow, and its data so far.
    pending: Option<(Head, BytesMut)>,
    /// What was agreed of compressed data.
    packing: Arc<Packing>,
}

/// The first frame of a message.
#[derive(Debug)]
struct Head {
    frame: pb::BatchMessage,
    is_fast: bool,
}

impl Assembler {
    pub(super) const fn new(packing: Arc<Packing>) -> Self {
        let pending = None;
        Self { pending, packing }
    }

    /// As [`Self::take`], but unpacks a long message on another thread. Not cancel-safe.
    pub(super) async fn receive(
        &mut self,
        frame: pb::RunRequest,
        now: Timestamp,
    ) -> Result<Option<SenderFrame>, FrameError> {
        let unfolded = match (&self.pending, &frame.frame) {
            (Some((head, _)), _) => head.frame.unfolded,
            (None, Some(Frame::Message(m))) => m.unfolded,
            (None, Some(Frame::Fast(m))) => m.unfolded,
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
    fn take(
        &mut self,
        frame: pb::RunRequest,
        now: Timestamp,
    ) -> Result<Option<SenderFrame>, FrameError> {
        Ok(Some(match frame.frame.ok_or(FrameError::Empty)? {
            Frame::Chunk(chunk) => return self.chunk(&chunk.data, now),
            _ if self.pending.is_some() => return Err(FrameError::Chunks),
            Frame::Message(frame) => return self.begin(frame, false, now),
            Frame::Fast(m) => {
                let frame = recast!(m as BatchMessage { number: 0, batch: Bytes::new() });
                return self.begin(frame, true, now);
            }
            Frame::Bind(bind) => SenderFrame::Bind(bind_from_wire(bind)?),
            Frame::BatchEnd(e) => SenderFrame::BatchEnd(BatchEnd {
                batch: unit_of_work(&e.batch)?,
                first_number: e.first_number,
                last_number: e.last_number,
            }),
            Frame::Withdraw(w) => SenderFrame::Withdraw(Withdraw { number: w.number }),
            Frame::Heartbeat(h) => SenderFrame::Heartbeat { answer: h.answer },
            Frame::Close(close) => SenderFrame::Close(close_from_wire(close)?),
        }))
    }

    fn begin(
        &mut self,
        mut frame: pb::BatchMessage,
        is_fast: bool,
        now: Timestamp,
    ) -> Result<Option<SenderFrame>, FrameError> {
        let message = frame.message.as_mut().ok_or(FrameError::Field("message"))?;
        let data = std::mem::take(&mut message.data);
        let (following, head) = (frame.following as usize, Head { frame, is_fast });
        if following == 0 {
            return self.whole(head, data, now).map(Some);
        }
        // A message on the wire carries no transmission header; dead-letter headers of earlier hops count as data.
        let length = data.len().saturating_add(following);
        if length > self.packing.length_max() {
            return Err(FrameError::TooLong(length));
        }
        // Memory grows with what has come, not with what was announced.
        self.pending = Some((head, data.into()));
        Ok(None)
    }

    fn chunk(&mut self, chunk: &[u8], now: Timestamp) -> Result<Option<SenderFrame>, FrameError> {
        let (Head { frame, .. }, data) = self.pending.as_mut().ok_or(FrameError::Chunks)?;
        frame.following -= match u32::try_from(chunk.len()) {
            Ok(length) if (1..=frame.following).contains(&length) => length,
            _ => return Err(FrameError::Chunks),
        };
        data.extend_from_slice(chunk);
        match self.pending.take_if(|(head, _)| head.frame.following == 0) {
            Some((head, data)) => self.whole(head, data.freeze(), now).map(Some),
            None => Ok(None),
        }
    }

    fn whole(&self, head: Head, data: Bytes, now: Timestamp) -> Result<SenderFrame, FrameError> {
        let m = head.frame;
        let with =
            value_in(&COMPRESSIONS, m.compression).ok_or(FrameError::Field("compression"))?;
        let body = self.packing.unpack(with, data, m.unfolded as usize)?;
        let mut wire = m.message.and_then(|it| it.descriptor).unwrap_or_default();
        let failure = failure_history::detach(&mut wire, m.hops)
            .or_else(|| failure_history::from_field(&m.failure));
        let internal = internal_properties::detach(&mut wire);
        let mut descriptor =
            convert::channel_descriptor(wire, now).map_err(FrameError::Descriptor)?;
        descriptor.channel_hops = m.hops;
        internal_properties::restore(internal, &mut descriptor);
        if descriptor.hops() == 0 {
            // The authority check tells a receiver's own reports by this count.
            descriptor.add_hop();
        }
        descriptor.failure = failure;
        // An invalid name is left out; the message is as good without it.
        descriptor.put_queue_manager = QueueManagerName::new(&m.put_queue_manager).ok();
        descriptor.complete_reply_to(&m.full_reply_to_queue);
        let routed = RoutedMessage {
            remote_queue: destination(m.remote_queue, m.full_queue),
            remote_queue_manager: m.remote_queue_manager,
            message: Message {
                descriptor,
                header: Bytes::new(),
                body,
            },
        };
        if head.is_fast {
            return Ok(SenderFrame::Fast(Box::new(routed)));
        }
        Ok(SenderFrame::Message(Box::new(BatchMessage {
            batch: unit_of_work(&m.batch)?,
            number: m.number,
            routed,
        })))
    }
}

/// The frame of the wire for a frame of a receiver, with its count of fast messages.
pub fn receiver_to_wire(frame: ReceiverFrame, fast_received: Option<u64>) -> pb::RunResponse {
    use pb::run_response::Frame;
    let mut details = pb::ReceiverDetails {
        fast_received,
        ..pb::ReceiverDetails::default()
    };
    let frame = match frame {
        ReceiverFrame::BindAccepted(b) => {
            details.fast_received = b.fast_received;
            details.is_fast_count_complete = b.is_fast_count_complete;
            Frame::BindAccepted(pb::BindAccepted {
                queue_manager: b.queue_manager.to_string(),
                queue_manager_id: Bytes::copy_from_slice(b.queue_manager_id.as_bytes()),
                last_committed: b.last_committed,
                last_batch: id(b.last_batch),
                batch_size: b.batch_size,
                batch_window: b.batch_window,
                message_length_max: b.message_length_max,
                heartbeat_interval: b.heartbeat_interval,
                fast: b.fast,
                message_compression: number_in(&COMPRESSIONS, b.message_compression),
                product_version: b.product_version,
            })
        }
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
        ReceiverFrame::Close(close) => {
            details.last_committed = close.last_committed;
            details.refusal = close.refusal.map(|it| pb::BatchRefusal {
                cause: number_in(&REFUSAL_CAUSES, it.cause),
                number: it.number,
                reason: it.reason.get(),
            });
            Frame::Close(close_to_wire(close))
        }
    };
    pb::RunResponse {
        frame: Some(frame),
        details: Some(details),
    }
}

/// A receiver's frame from the wire, and its count of fast messages.
pub(super) fn receiver_from_wire(
    wire: pb::RunResponse,
) -> Result<(ReceiverFrame, Option<u64>), FrameError> {
    use pb::run_response::Frame;
    let details = wire.details.unwrap_or_default();
    let frame = match wire.frame.ok_or(FrameError::Empty)? {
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
            message_compression: value_in(&COMPRESSIONS, b.message_compression)
                .ok_or(FrameError::Field("message_compression"))?,
            product_version: b.product_version,
            fast_received: details.fast_received,
            is_fast_count_complete: details.is_fast_count_complete,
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
        Frame::Close(close) => ReceiverFrame::Close(Close {
            last_committed: details.last_committed,
            refusal: details.refusal.map(|it| BatchRefusal {
                cause: value_in(&REFUSAL_CAUSES, it.cause).unwrap_or(RefusalCause::QueueManager),
                number: it.number,
                reason: ReasonCode::new(it.reason),
            }),
            ..close_from_wire(close)?
        }),
        Frame::Call(_) => return Err(FrameError::Field("call")),
    };
    Ok((frame, details.fast_received))
}

pub fn close_to_wire(close: Close) -> pb::Close {
    pb::Close {
        reason: number_in(&CLOSE_REASONS, close.reason),
        text: close.text,
    }
}

pub(super) fn close_from_wire(close: pb::Close) -> Result<Close, FrameError> {
    let reason = value_in(&CLOSE_REASONS, close.reason).ok_or(FrameError::Field("reason"))?;
    Ok(Close::new(reason, close.text))
}

#[cfg(test)]
mod tests;
