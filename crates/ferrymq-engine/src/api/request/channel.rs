//! Requests of senders, receivers and the channel initiator.

use ferrymq_types::{
    AccountReason, ChannelName, MessageId, QueueManagerId, QueueManagerName, QueueName, ReasonCode,
    Sequence, Timestamp, UnitOfWorkId,
};

use crate::api::class::Class::{self, Change, Query};
use crate::api::{
    ChannelRecords, Put, ReceiverState, Resolution, SenderClaim, SenderState, Transmission,
};

requests! {
    /// A sender opens its `XMITQ`. A running instance of the same channel loses it, and the messages that it locked and did not
    /// prepare are released.
    OpenSender { channel: ChannelName, transmission_queue: QueueName } -> Sender(SenderState), |_| Change;

    /// Locks the next messages for a channel. Fast non-persistent ones are removed at once and are in no batch. 2033 when the wait
    /// is over, 2016 if the transmission queue is inhibited for get.
    SenderGet {
        channel: ChannelName,
        messages_max: u32,
        /// Stops after the message that crosses this many bytes.
        bytes_max: u64,
        /// Whether non-persistent messages travel fast.
        fast: bool,
        /// Until when to wait for the first message; `None` does not wait.
        wait_until: Option<Timestamp>,
    } -> Transmissions(Vec<Transmission>, bool), |_| Change;

    /// Makes a complete batch and its numbers durable. Its messages stay locked until they are settled (rule U4). 9004 beyond
    /// [`ferrymq_types::BATCH_WINDOW_MAX`] batches in doubt.
    PrepareBatch {
        channel: ChannelName,
        /// An id that was not used before.
        batch: UnitOfWorkId,
        /// Messages that the channel has locked. One that was dead-lettered or discarded meanwhile is left out; its number stays.
        messages: Vec<Sequence>,
        first_number: u64,
        last_number: u64,
    } -> Done, |_| Change;

    /// Reports the partner's last committed number, from a confirmation or an accepted bind. Batches up to it leave the transmission
    /// queue in one write set (rules U4 to U6). A number below what was confirmed, above what was sent, or inside a batch is refused
    /// with 9005 and changes nothing.
    SettleSender {
        channel: ChannelName,
        /// The generation that the number belongs to.
        generation: u64,
        last_committed: u64,
        /// The `LUWID` that the partner committed last.
        last_batch: UnitOfWorkId,
        /// Another id than before is refused with 9005 if numbers were confirmed or batches are in doubt.
        partner: (QueueManagerName, QueueManagerId),
        /// Whether later batches are unlocked, as at a bind.
        release: bool,
    } -> Sender(SenderState), |_| Change;

    /// Moves an undeliverable message from its transmission queue to the dead-letter queue in one write set, and replaces its
    /// transmission header with a dead-letter header. Its batch, in doubt or not, continues without it. A failure gives the reason
    /// why the dead-letter queue cannot take it.
    SenderDeadLetter {
        channel: ChannelName,
        sequence: Sequence,
        reason: ReasonCode,
        /// Whether the exception report that the message requests is put.
        report: bool,
    } -> Done, |_| Change;

    /// Discards an undeliverable message, with an entry in the message log.
    SenderDiscard { channel: ChannelName, sequence: Sequence, reason: ReasonCode } -> Done, |_| Change;

    /// Ends a sender. The messages that it locked and did not prepare return to their places, without a backout count.
    CloseSender { channel: ChannelName } -> Done, |_| Change;

    /// `RESET CHANNEL` of a sender: starts a new generation, whose first message has this number (`SEQNUM`, from 1). On an open
    /// channel it waits for the next start with nothing in doubt. 4025 if the channel is closed with a batch in doubt.
    ResetSender { channel: ChannelName, number: u32 } -> Done, |_| Change;

    /// `RESOLVE CHANNEL`: the batches in doubt that the partner has leave the transmission queue, and the others become available.
    /// 4031 while the channel is open. It succeeds if nothing is in doubt.
    ResolveSender { channel: ChannelName, resolution: Resolution } -> Done, |_| Change;

    /// A sender has bound to a receiver here. Only this connection may now commit for it (rule U5), and the uncommitted puts of an
    /// older one are backed out.
    OpenReceiver {
        channel: ChannelName,
        sender: QueueManagerId,
        sender_name: QueueManagerName,
        /// The sender's generation. An older one than was seen is refused with 9005.
        generation: u64,
        claim: SenderClaim,
    } -> Receiver(ReceiverState), |_| Change;

    /// Puts received messages in order, until one fails. The receiver must deliver that one separately.
    PutReceived {
        /// The unit of work of a batch that begins with these messages. If it cannot begin, nothing is put.
        begin: Option<UnitOfWorkId>,
        /// Those of a batch name its unit of work.
        puts: Vec<Put>,
    } -> PutsDone(usize), |_| Change;

    /// Commits the messages of a batch and the channel's last number in one write set. This connection's bind must be the newest
    /// (9006), and `first_number` must follow the last committed one (9005). Otherwise the batch is backed out (rule U5).
    CommitReceived {
        channel: ChannelName,
        sender: QueueManagerId,
        /// The `LUWID`: the unit of work that the receiver began with [`PutReceived`] or [`super::Begin`].
        batch: UnitOfWorkId,
        first_number: u64,
        last_number: u64,
    } -> Done, |_| Change;

    /// Logs a message that a receiver discards. It was never on a queue here.
    ReceiverDiscard {
        channel: ChannelName,
        message_id: MessageId,
        /// Its destination.
        queue: QueueName,
        reason: AccountReason,
        /// The unit of work that the entry belongs to; `None` for a fast message.
        syncpoint: Option<UnitOfWorkId>,
    } -> Done, |_| Change;

    /// `RESET CHANNEL` of a receiver: each known sender must continue with this number (`SEQNUM`, from 1, as `SEQWRAP` shows it) at
    /// its next bind, whatever was committed here. 3065 if no sender is known and the number is not 1, with which new senders begin.
    ResetReceiver { channel: ChannelName, number: u32 } -> Done, |_| Change;

    /// Records whether an operator has stopped a channel.
    SetChannelStopped { channel: ChannelName, stopped: bool } -> Done, |_| Change;

    /// Records whether a channel runs, and so restarts with the queue manager. [`OpenSender`] sets this too. A stopped channel
    /// stays stopped.
    SetChannelStarted { channel: ChannelName, started: bool } -> Done, |_| Change;

    /// Fires the trigger of this sender's transmission queue if messages or batches in doubt wait there and no channel has it open.
    CheckChannelTrigger(ChannelName) -> Done, |_| Change;

    /// The stored state of all channels.
    ChannelRows -> Channels(ChannelRecords), |_| Query;

    /// Looks for a message on a local queue, locked or not.
    MessageLength(QueueName, Sequence) -> MessageLength(Option<u32>), |_| Query;
}
