//! What becomes of a message that a channel cannot deliver.
//!
//! Both ends follow one [`Disposal`]: the receiver after its last try to put a message, the sender when it cannot send one, or when the
//! receiver refused it. A message is dead-lettered, or discarded after its exception report, or stays on the transmission queue.
//!
//! What IBM's pages leave open is decided here, once:
//!
//! | question | here | because |
//! |---|---|---|
//! | Is a put on the dead-letter queue retried (`MRRTY`)? | no | the message was held up once already; the sender is asked next, or comes back |
//! | What if message and dead-letter header are longer than the queue takes? | the put fails (2030), nothing is cut off | half a message cannot be mended |
//! | Does `USEDLQ` matter for `MQRO_DISCARD_MSG`? | no | the putter said what is to become of the message |
//! | An exception report that cannot be put? | dead-lettered whatever `USEDLQ` says; failing that, a persistent message is left to the sender, others are dropped | who asked for a report must hear of a loss |
//! | `MQRO_DISCARD_MSG` of a message that cannot be sent? | discarded at the sender too | the two ends of a channel treat a message alike |
//! | Does `USEDLQ(NO)` at the receiver forbid the sender's dead-letter queue? | no | `USEDLQ` is each end's own |
//! | Do fast messages pass one that waits for its next try? | no | they would overtake, and the wait is short |
//!
//! Source: IBM MQ, "What happens when a message cannot be delivered?", "Use Dead-Letter Queue", "Report (MQLONG)",
//! "Safety of messages".

use ferrymq_engine::{ObjectName, Put};
use ferrymq_objects::UseDlq;
use ferrymq_types::{
    ChannelName, Message, Persistence, QueueManagerName, QueueName, ReasonCode, Timestamp,
    UnitOfWorkId,
};

use crate::{Counters, Event, UndeliveredAction, report};

/// The reasons for which a receiver tries a put again.
///
/// Source: IBM MQ, "Message retry count".
pub(crate) const RETRIED: [ReasonCode; 3] = [
    ReasonCode::PUT_INHIBITED,
    ReasonCode::Q_FULL,
    ReasonCode::STORAGE_MEDIUM_FULL,
];

/// The failures that say nothing about a message: the queue manager stops or has no room, or the unit of work or the bind is gone.
/// Nothing is dead-lettered for them, and the batch is sent again. Any other reason is the message's, so that it cannot hold a channel.
pub(crate) const OF_QUEUE_MANAGER: &[ReasonCode] = &[
    ReasonCode::BACKED_OUT,
    ReasonCode::CONNECTION_BROKEN,
    ReasonCode::SYNCPOINT_LIMIT_REACHED,
    ReasonCode::Q_MGR_NOT_AVAILABLE,
    ReasonCode::STORAGE_NOT_AVAILABLE,
    ReasonCode::SYNCPOINT_NOT_AVAILABLE,
    ReasonCode::RESOURCE_PROBLEM,
    ReasonCode::Q_MGR_QUIESCING,
    ReasonCode::Q_MGR_STOPPING,
    ReasonCode::UOW_NOT_AVAILABLE,
    ReasonCode::STANDBY_Q_MGR,
    ReasonCode::NO_QUORUM,
    ReasonCode::IN_DOUBT,
    ReasonCode::CORRUPT_STORE,
    ReasonCode::CHANNEL_SEQUENCE_ERROR,
    ReasonCode::CHANNEL_SUPERSEDED,
    ReasonCode::STOPPING,
];

/// The channel end that disposes of a message.
#[derive(Debug, Clone)]
pub(crate) struct Site {
    pub(crate) channel: ChannelName,
    pub(crate) queue_manager: QueueManagerName,
    /// At a receiver: the sender's queue manager, which a blank `ReplyToQMgr` means.
    pub(crate) sender: Option<QueueManagerName>,
    pub(crate) use_dead_letter_queue: UseDlq,
    /// `DEADQ`, if it can be tried.
    pub(crate) dead_letter_queue: Option<QueueName>,
    /// The unit of work of reports.
    pub(crate) syncpoint: Option<UnitOfWorkId>,
}

/// The request of a disposal that is under way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    DeadLetter,
    Report,
    ReportDeadLetter,
    Discard,
}

/// What the end does next.
#[derive(Debug)]
pub(crate) enum Next {
    /// Put the message on this queue.
    DeadLetter(QueueName),
    /// Put its exception report.
    Report(Box<Put>),
    /// Record in the message log that it is discarded.
    Discard,
    /// Leave it on the transmission queue.
    NotConsumed,
    /// It is dead-lettered or discarded.
    Done,
}

/// A message that cannot be delivered.
#[derive(Debug)]
pub(crate) struct Disposal {
    site: Site,
    /// Without its transmission header, if that is valid.
    pub(crate) message: Message,
    is_fast: bool,
    pub(crate) reason: ReasonCode,
    /// Why the put of its exception report failed.
    report_reason: ReasonCode,
    pub(crate) step: Step,
    pub(crate) is_dead_lettered: bool,
    /// For the end to take and report.
    pub(crate) events: Vec<Event>,
}

impl Disposal {
    pub(crate) const fn new(
        site: Site,
        message: Message,
        is_fast: bool,
        reason: ReasonCode,
    ) -> Self {
        Self {
            site,
            message,
            is_fast,
            reason,
            report_reason: ReasonCode::NONE,
            step: Step::DeadLetter,
            is_dead_lettered: false,
            events: Vec::new(),
        }
    }

    /// `MQRO_DISCARD_MSG` plays no part if the message `was_refused`: its receiver has tried that.
    pub(crate) fn begin(&mut self, now: Timestamp, was_refused: bool) -> Next {
        if self.message.descriptor.report.discard() && !was_refused {
            return self.report(now);
        }
        match (
            self.site.use_dead_letter_queue,
            &self.site.dead_letter_queue,
        ) {
            (UseDlq::Yes, Some(queue)) => Next::DeadLetter(queue.clone()),
            (UseDlq::Yes, None) | (UseDlq::No, _) => self.not_dead_lettered(now),
        }
    }

    /// Whether the exception report is being put.
    pub(crate) const fn is_reporting(&self) -> bool {
        matches!(self.step, Step::Report | Step::ReportDeadLetter)
    }

    /// The reason for which the present step puts on the dead-letter queue, if it does.
    pub(crate) const fn dead_letter_reason(&self) -> Option<ReasonCode> {
        match self.step {
            Step::DeadLetter => Some(self.reason),
            Step::ReportDeadLetter => Some(self.report_reason),
            Step::Report | Step::Discard => None,
        }
    }

    /// The event for the success of the present step.
    pub(crate) fn success(&self) -> Option<Event> {
        let (message_id, reason) = (self.message.descriptor.message_id, self.reason);
        if self.step == Step::Discard {
            return Some(Event::Discarded { message_id, reason });
        }
        let reason = self.dead_letter_reason()?;
        Some(Event::DeadLettered { message_id, reason })
    }

    pub(crate) fn succeeded(&mut self, now: Timestamp) -> Next {
        self.events.extend(self.success());
        self.is_dead_lettered |= self.step == Step::DeadLetter;
        match self.step {
            // A sender's queue manager puts the report together with the dead letter.
            Step::DeadLetter if self.site.sender.is_some() => self.report(now),
            Step::DeadLetter | Step::Discard => Next::Done,
            Step::Report | Step::ReportDeadLetter => self.after_report(),
        }
    }

    /// A put has failed for a reason that is not the queue manager's.
    pub(crate) fn put_failed(&mut self, now: Timestamp, reason: ReasonCode) -> Next {
        match self.step {
            Step::DeadLetter => self.not_dead_lettered(now),
            Step::Report => self.dead_letter_report(now, reason),
            Step::ReportDeadLetter | Step::Discard => self.report_lost(),
        }
    }

    /// A fast message is on no transmission queue any more, so it cannot stay there.
    fn not_dead_lettered(&mut self, now: Timestamp) -> Next {
        if self.is_fast {
            self.report(now)
        } else {
            self.not_consumed(self.reason)
        }
    }

    fn not_consumed(&mut self, reason: ReasonCode) -> Next {
        let message_id = self.message.descriptor.message_id;
        self.events.push(Event::NotConsumed { message_id, reason });
        Next::NotConsumed
    }

    fn exception_report(&self, now: Timestamp) -> Option<Message> {
        report::exception_report(&self.message, self.reason, &self.site.channel, now)
    }

    fn report(&mut self, now: Timestamp) -> Next {
        let Some(message) = self.exception_report(now) else {
            return self.after_report();
        };
        self.step = Step::Report;
        match self.reply_to() {
            Ok(name) => Next::Report(report::pass_on(&message, name, self.site.syncpoint).into()),
            Err(reason) => self.dead_letter_report(now, reason),
        }
    }

    fn reply_to(&self) -> Result<ObjectName, ReasonCode> {
        let to = &self.message.descriptor;
        if to.reply_to_queue.trim_end_matches(' ').is_empty() {
            return Err(ReasonCode::MISSING_REPLY_TO_Q);
        }
        let mut name = report::destination(&to.reply_to_queue, &to.reply_to_queue_manager)?;
        name.queue_manager = name.queue_manager.or_else(|| self.site.sender.clone());
        Ok(name)
    }

    /// A report that cannot be put is dead-lettered, whatever `USEDLQ` says.
    fn dead_letter_report(&mut self, now: Timestamp, reason: ReasonCode) -> Next {
        self.report_reason = reason;
        let (site, to) = (&self.site, &self.message.descriptor);
        let (Some(queue), Some(message)) = (&site.dead_letter_queue, self.exception_report(now))
        else {
            return self.report_lost();
        };
        let manager = match to.reply_to_queue_manager.as_str() {
            "" => site.sender.as_ref().unwrap_or(&site.queue_manager).as_str(),
            name => name,
        };
        let (to, channel) = ((to.reply_to_queue.as_str(), manager), &site.channel);
        let put = report::dead_letter(&message, queue, reason, to, channel, now, site.syncpoint);
        self.step = Step::ReportDeadLetter;
        Next::Report(Box::new(put))
    }

    fn report_lost(&mut self) -> Next {
        let (message_id, reason) = (self.message.descriptor.message_id, self.report_reason);
        if self.message.descriptor.persistence == Persistence::Persistent && !self.is_fast {
            return self.not_consumed(reason);
        }
        self.events
            .push(Event::ReportDropped { message_id, reason });
        self.after_report()
    }

    const fn after_report(&mut self) -> Next {
        if self.is_dead_lettered {
            return Next::Done;
        }
        self.step = Step::Discard;
        Next::Discard
    }
}

/// Counts the messages that an event reports as undelivered or lost.
#[allow(
    clippy::wildcard_enum_match_arm,
    reason = "few events concern messages"
)]
pub(crate) fn count(event: &Event, counters: &mut Counters) {
    let (action, reason) = match *event {
        Event::DeadLettered { reason, .. } => (UndeliveredAction::DeadLettered, reason),
        Event::Discarded { reason, .. } => (UndeliveredAction::Discarded, reason),
        Event::NotConsumed { reason, .. } => (UndeliveredAction::Stopped, reason),
        Event::FastLost { count } => {
            counters.fast_lost = counters.fast_lost.saturating_add(count);
            return;
        }
        _ => return,
    };
    counters.count_undelivered(action, reason);
}
