//! What `DISPLAY CHSTATUS` and the metrics show of an MCA.

use core::fmt;
use std::collections::BTreeMap;

use ferrymq_types::{
    ChannelName, QueueManagerName, QueueName, ReasonCode, Timestamp, UnitOfWorkId,
};

use crate::channel::MessageCompression;

/// The state of a channel as an operator sees it. `STATUS`.
///
/// Three things differ from IBM MQ. `INITIALIZING` and `SWITCHING` do not occur: nothing is waited for before a start, and a channel
/// keeps its transmission queue until it ends. Numbers that do not fit together lead to `STOPPED`, not to `RETRYING`: one end has lost data,
/// and no retry brings it back. And a sender that is `STOPPED` leaves its transmission queue enabled for get: that is a definition, which a
/// channel could not change while the nodes have no majority.
///
/// Source: IBM MQ, "Channel states".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum ChannelState {
    /// `INACTIVE`: never run, or ended in good order.
    #[default]
    Inactive,
    /// `STARTING`: begun.
    Starting,
    /// `BINDING`: connecting and negotiating.
    Binding,
    /// `REQUESTING`: a requester waits for its sender to call back.
    Requesting,
    /// `RUNNING`: transferring, or waiting for work.
    Running,
    /// `PAUSED`: a receiver waits for its next try to put a message.
    Paused,
    /// `STOPPING`: a stop or an orderly end is under way.
    Stopping,
    /// `RETRYING`: waiting for the next try to connect.
    Retrying,
    /// `STOPPED`: an operator must start it.
    Stopped,
}

impl ChannelState {
    /// As displays show it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Inactive => "INACTIVE",
            Self::Starting => "STARTING",
            Self::Binding => "BINDING",
            Self::Requesting => "REQUESTING",
            Self::Running => "RUNNING",
            Self::Paused => "PAUSED",
            Self::Stopping => "STOPPING",
            Self::Retrying => "RETRYING",
            Self::Stopped => "STOPPED",
        }
    }
}

impl fmt::Display for ChannelState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// How a channel is stopped. `STOP CHANNEL MODE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum StopMode {
    /// `QUIESCE`: the current batch and its confirmation are finished first.
    #[default]
    Quiesce,
    /// `FORCE`: at once; a batch may stay in doubt.
    Force,
    /// `TERMINATE`: as `FORCE`; there is no thread of its own to end here.
    Terminate,
}

word_enum!(pub StopMode: "QUIESCE" = Quiesce, "FORCE" = Force, "TERMINATE" = Terminate);

/// What a channel is after a stop. `STOP CHANNEL STATUS`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum StopStatus {
    /// `STOPPED`: until an operator starts it, also over a restart.
    #[default]
    Stopped,
    /// `INACTIVE`: a trigger, or the partner, may start it.
    Inactive,
}

word_enum!(pub StopStatus: "STOPPED" = Stopped, "INACTIVE" = Inactive);

/// What became of a message that could not be delivered. The label `action` of the metric of undelivered messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum UndeliveredAction {
    /// It went to a dead-letter queue.
    DeadLettered,
    /// It is tried again.
    Retried,
    /// It was discarded, with account.
    Discarded,
    /// Nothing was consumed: it stays on the transmission queue and the channel ends.
    Stopped,
}

impl UndeliveredAction {
    /// The value of the label.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::DeadLettered => "dlq",
            Self::Retried => "retry",
            Self::Discarded => "discarded",
            Self::Stopped => "stopped",
        }
    }
}

/// Different reasons and actions that are counted apart.
const REASONS_MAX: usize = 200;

/// Totals since the MCA was made; they only rise.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Counters {
    /// `MSGS`: messages transferred, fast ones included. Those of a batch count when it is committed.
    pub messages: u64,
    /// Fast messages among them.
    pub fast_messages: u64,
    /// `BATCHES`.
    pub batches: u64,
    /// `BYTSSENT`: data bytes of messages sent.
    pub bytes_sent: u64,
    /// `BYTSRCVD`: data bytes of messages received.
    pub bytes_received: u64,
    /// Times that the channel went to `RETRYING`.
    pub retries: u64,
    /// Fast messages that were lost with a conversation (invariant N2).
    pub fast_lost: u64,
    /// Messages that could not be delivered, by what became of them and why.
    pub undelivered: BTreeMap<(UndeliveredAction, ReasonCode), u64>,
}

impl Counters {
    /// Counts one message that could not be delivered.
    pub fn count_undelivered(&mut self, action: UndeliveredAction, reason: ReasonCode) {
        self.add_undelivered((action, reason), 1);
    }

    /// A partner may give any number as a reason: beyond [`REASONS_MAX`] they are counted together, as [`ReasonCode::NONE`].
    fn add_undelivered(&mut self, (action, reason): (UndeliveredAction, ReasonCode), more: u64) {
        let is_known = self.undelivered.contains_key(&(action, reason));
        let reason = if is_known || self.undelivered.len() < REASONS_MAX {
            reason
        } else {
            ReasonCode::NONE
        };
        let count = self.undelivered.entry((action, reason)).or_default();
        *count = count.saturating_add(more);
    }

    /// Adds what another MCA of the channel has counted.
    pub fn add(&mut self, other: &Self) {
        let Self {
            messages,
            fast_messages,
            batches,
            bytes_sent,
            bytes_received,
            retries,
            fast_lost,
            undelivered,
        } = other;
        for (total, more) in [
            (&mut self.messages, messages),
            (&mut self.fast_messages, fast_messages),
            (&mut self.batches, batches),
            (&mut self.bytes_sent, bytes_sent),
            (&mut self.bytes_received, bytes_received),
            (&mut self.retries, retries),
            (&mut self.fast_lost, fast_lost),
        ] {
            *total = total.saturating_add(*more);
        }
        for (kind, more) in undelivered {
            self.add_undelivered(*kind, *more);
        }
    }
}

/// Two moving averages: over the last few values, and over many.
///
/// Source: IBM MQ, "short-term" and "long-term" values of `DISPLAY CHSTATUS`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Averages {
    /// In 1/1024, so that small numbers move too; `None` before the first value.
    both: Option<[u64; 2]>,
}

impl Averages {
    /// Bits behind the point.
    const POINT: u32 = 10;

    /// Another value.
    pub fn add(&mut self, value: u64) {
        let new = value.min(u64::MAX >> Self::POINT) << Self::POINT;
        // A value counts for an eighth, and for a sixty-fourth.
        let step = |old: u64, bits: u32| {
            if new >= old {
                old.saturating_add(new.saturating_sub(old) >> bits)
            } else {
                old.saturating_sub(old.saturating_sub(new) >> bits)
            }
        };
        let moved = |[short, long]: [u64; 2]| [step(short, 3), step(long, 6)];
        self.both = Some(self.both.map_or([new; 2], moved));
    }

    /// The short-term and the long-term average; zeros before the first value.
    #[must_use]
    pub fn get(&self) -> [u64; 2] {
        let half = 1 << (Self::POINT - 1);
        let whole = |scaled: u64| scaled.saturating_add(half) >> Self::POINT;
        self.both.map_or([0; 2], |both| both.map(whole))
    }
}

/// What an MCA measures while it runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Measures {
    /// `XBATCHSZ`: messages of a batch.
    pub batch_size: Averages,
    /// `NETTIME`, microseconds: from a heartbeat to its answer.
    pub network_time: Averages,
    /// `XQTIME`, microseconds: how long messages that were put here waited on the transmission queue.
    pub queue_time: Averages,
}

/// A duration in microseconds.
#[must_use]
pub fn microseconds(duration: core::time::Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

/// One MCA at one moment.
///
/// Source: IBM MQ, `DISPLAY CHSTATUS`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChannelStatus {
    /// The channel.
    pub channel: ChannelName,
    /// `STATUS`.
    pub state: ChannelState,
    /// `SUBSTATE`: what it does at this moment, in IBM's words.
    pub substate: &'static str,
    /// `STOPREQ`: a stop is asked for and not done.
    pub stop_requested: bool,
    /// `CONNAME` in use.
    pub connection_name: String,
    /// `RQMNAME`, once known.
    pub partner: Option<QueueManagerName>,
    /// `RVERSION`: the partner's release, two decimal digits each of version, release, modification and fix; 0 is not known.
    pub partner_version: u32,
    /// `XMITQ`, of a sender.
    pub transmission_queue: Option<QueueName>,
    /// `SSLPEER`: the subject of the partner's certificate; empty without TLS.
    pub peer: String,
    /// `INDOUBT`: a confirmation was asked for and has not come.
    pub in_doubt: bool,
    /// `CURLUWID`.
    pub current_batch: UnitOfWorkId,
    /// `CURMSGS`: messages of the current batch sent or received.
    pub current_messages: u64,
    /// `CURSEQNO`: the last number sent or received; never wraps, displays shape it by `SEQWRAP`.
    pub current_number: u64,
    /// `LSTLUWID`.
    pub last_batch: UnitOfWorkId,
    /// `LSTSEQNO`, never wraps.
    pub last_number: u64,
    /// The generation that the numbers belong to; 0 before it is known.
    pub generation: u64,
    /// `CHSTADA`, `CHSTATI`.
    pub started: Option<Timestamp>,
    /// `LSTMSGDA`, `LSTMSGTI`.
    pub last_message: Option<Timestamp>,
    /// `SHORTRTS`: short retries left.
    pub short_retries_left: u32,
    /// `LONGRTS`: long retries left.
    pub long_retries_left: u32,
    /// `BATCHSZ` in use.
    pub batch_size: u32,
    /// `BATCHWND` in use.
    pub batch_window: u32,
    /// `MAXMSGL` in use, bytes.
    pub message_length_max: u32,
    /// `HBINT` in use, seconds.
    pub heartbeat_interval: u32,
    /// `NPMSPEED(FAST)` in use.
    pub fast: bool,
    /// `COMPMSG` in use.
    pub message_compression: MessageCompression,
    /// `SEQWRAP`, for showing numbers.
    pub sequence_wrap: u32,
    /// The last error, in words; empty if there was none since the start.
    pub last_error: String,
    /// Totals.
    pub counters: Counters,
    /// Averages.
    pub measures: Measures,
}

impl ChannelStatus {
    /// A channel that has done nothing yet.
    #[must_use]
    pub fn new(channel: ChannelName, state: ChannelState) -> Self {
        Self {
            channel,
            state,
            substate: "",
            stop_requested: false,
            connection_name: String::new(),
            partner: None,
            partner_version: 0,
            transmission_queue: None,
            peer: String::new(),
            in_doubt: false,
            current_batch: UnitOfWorkId::NONE,
            current_messages: 0,
            current_number: 0,
            last_batch: UnitOfWorkId::NONE,
            last_number: 0,
            generation: 0,
            started: None,
            last_message: None,
            short_retries_left: 0,
            long_retries_left: 0,
            batch_size: 0,
            batch_window: 0,
            message_length_max: 0,
            heartbeat_interval: 0,
            fast: false,
            message_compression: MessageCompression::None,
            sequence_wrap: 0,
            last_error: String::new(),
            counters: Counters::default(),
            measures: Measures::default(),
        }
    }
}

/// A number that never wraps, as `SEQWRAP` shows it: 1 to `sequence_wrap`, 0 for none.
#[must_use]
pub const fn shown_number(number: u64, sequence_wrap: u32) -> u64 {
    let wrap = sequence_wrap as u64;
    match (number.checked_sub(1), wrap) {
        (None, _) => 0,
        (Some(_), 0) => number,
        #[allow(
            clippy::arithmetic_side_effects,
            reason = "wrap is above 0, and the remainder below it"
        )]
        (Some(before), _) => before % wrap + 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn averages_begin_with_the_first_value_and_follow_at_two_speeds() {
        let mut averages = Averages::default();
        assert_eq!(averages.get(), [0, 0]);
        averages.add(50);
        assert_eq!(averages.get(), [50, 50]);
        (0..8).for_each(|_| averages.add(10));
        let [short, long] = averages.get();
        assert!(short < 25 && long > 40, "{short} {long}");
        (0..1000).for_each(|_| averages.add(1));
        assert_eq!(averages.get(), [1, 1]);
        averages.add(u64::MAX);
    }

    #[test]
    fn undelivered_messages_are_counted_by_reason_and_there_are_so_many_reasons() {
        let mut counters = Counters::default();
        for code in (0..1000).chain([5, 5]) {
            counters.count_undelivered(UndeliveredAction::DeadLettered, ReasonCode::new(code));
        }
        let of = |c: &Counters, code| {
            let kind = (UndeliveredAction::DeadLettered, ReasonCode::new(code));
            c.undelivered.get(&kind).copied()
        };
        assert_eq!((of(&counters, 5), of(&counters, 999)), (Some(3), None));
        assert_eq!(counters.undelivered.values().sum::<u64>(), 1002);
        let mut sum = counters.clone();
        sum.add(&counters);
        assert_eq!(of(&sum, 5), Some(6));
        assert_eq!(sum.undelivered.len(), counters.undelivered.len());
    }

    #[test]
    fn u6_seqwrap_only_shapes_what_is_shown() {
        for (number, wrap, shown) in [
            (0, 100, 0),
            (1, 100, 1),
            (100, 100, 100),
            (101, 100, 1),
            (u64::MAX, 1, 1),
            (7, 0, 7),
        ] {
            assert_eq!(shown_number(number, wrap), shown, "{number} {wrap}");
        }
    }
}
