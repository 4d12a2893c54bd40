//! What is known of a message that failed. It goes with the message wherever its queue manager moves it, and is no part of it:
//! applications cannot set it, and header, body and properties stay as they were put.

use bytes::Bytes;

use crate::{
    ChannelName, Foreign, QueueManagerId, QueueManagerName, QueueName, ReasonCode, Sequence,
    TOPIC_STRING_LENGTH_MAX, Timestamp,
};

/// Longest cause of a failure, in bytes; more is cut off between two characters.
pub const CAUSE_LENGTH_MAX: usize = 1024;

/// Longest description of who had a message last, in bytes; more is cut off between two characters.
pub const LAST_CONSUMER_LENGTH_MAX: usize = 256;

/// Longest [`Subscriber::label`], in bytes.
const LABEL_LENGTH_MAX: usize = 256;

/// Room for the longest topic string, subscription name and owner.
const SUBSCRIBER_LENGTH_MAX: usize = 3 * TOPIC_STRING_LENGTH_MAX;

/// Past deaths that are kept, one for each queue and reason; those that are left out are counted.
pub const DEATHS_KEPT_MAX: usize = 32;

/// Moves of a message without anybody's order, after which it goes no further.
pub const HOPS_MAX: u32 = 8;

/// How a message left its queue because it failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Death {
    /// Why: of IBM MQ's codes 2362 (its backout count reached the threshold), 258 (it expired), and those for which it could not be
    /// put; else one of ours.
    pub reason: ReasonCode,
    /// What happened, in words; at most [`CAUSE_LENGTH_MAX`] bytes.
    pub cause: String,
    /// The same for causes that are alike.
    pub cause_hash: u64,
    /// The queue manager of the queue that it left.
    pub queue_manager: QueueManagerName,
    /// The queue that it left.
    pub queue: QueueName,
    /// Its place there.
    pub sequence: Sequence,
    /// Failed deliveries of the cycle that ended.
    pub failed: u32,
    /// Who had it last: application and connection; empty if nobody had.
    pub last_consumer: String,
    /// When.
    pub time: Timestamp,
    /// Who took it away: a queue manager, a channel, or a user.
    pub by: String,
}

/// A cause as it is kept: what is beyond [`CAUSE_LENGTH_MAX`] is cut off between two characters.
#[must_use]
pub fn cause_kept(mut cause: String) -> String {
    truncate(&mut cause, CAUSE_LENGTH_MAX);
    cause
}

/// Why a message that failed is to leave its queue: stored until it has left.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    /// As that of the [`Death`] that it is to become.
    pub reason: ReasonCode,
    /// What happened, in words; at most [`CAUSE_LENGTH_MAX`] bytes.
    pub cause: String,
    /// Who had it: application and connection; empty if nobody had.
    pub consumer: String,
    /// No queue takes it, and the account says so.
    pub is_accounted: bool,
}

/// Deaths on one queue for one reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PastDeaths {
    /// The queue.
    pub queue: QueueName,
    /// Why.
    pub reason: ReasonCode,
    /// How many.
    pub count: u32,
    /// The first one.
    pub first: Timestamp,
    /// The last one.
    pub last: Timestamp,
    /// Whether one was since somebody sent the message on its way again.
    pub is_recent: bool,
}

/// How a message was before a job sent it on its way again, so that this can be undone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sent {
    /// The job.
    pub job: u32,
    /// The queue that it was on.
    pub from: QueueName,
    /// Its expiry there.
    pub expires_at: Option<Timestamp>,
    /// Its history there.
    pub before: FailureRecord,
    /// The rest of its state there; `None` if a release before 0.2.0 moved it.
    pub undo: Option<Box<UndoState>>,
}

impl Sent {
    fn length(&self) -> usize {
        self.before
            .length()
            .saturating_add(self.undo.as_deref().map_or(0, UndoState::length))
    }
}

/// A message that was removed and can be brought back for a while.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Removal {
    /// The queue that it was on.
    pub from: QueueName,
    /// It is gone for good then.
    pub until: Timestamp,
    /// Who removed it: a rule, or a user.
    pub by: String,
}

/// A message as it was on the queue that an operation took it from: what an undo needs beyond [`Sent`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct UndoState {
    /// The queue manager that gave out `sequence`.
    pub queue_manager: QueueManagerId,
    /// Its run at that time.
    pub epoch: u64,
    /// The position on the queue.
    pub sequence: Sequence,
    /// Failed deliveries on the queue.
    pub backout_count: u32,
    /// The end of a delay.
    pub due: Option<Timestamp>,
    /// Why it was held, or else the cause of its last failure.
    pub failure: Option<Box<Rejection>>,
    /// It had failed for good, and no queue took it.
    pub is_held: bool,
    /// The headers in front of the body.
    pub header: Bytes,
    /// The descriptor's `format`.
    pub format: String,
    /// The descriptor's `encoding`.
    pub encoding: u32,
    /// The descriptor's `coded_character_set_id`.
    pub coded_character_set_id: u32,
    /// The descriptor's `channel_hops`.
    pub channel_hops: u32,
    /// Whether the descriptor had a `put_queue_manager`.
    pub has_put_queue_manager: bool,
}

impl UndoState {
    fn length(&self) -> usize {
        let texts =
            |failure: &Rejection| failure.cause.len().saturating_add(failure.consumer.len());
        size_of::<Self>()
            .saturating_add(self.header.len())
            .saturating_add(self.failure.as_deref().map_or(0, texts))
    }
}

/// The receiver that dead-lettered a message. Its user counts for a retry if the message has lost its putter, as in an export.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The receiving channel.
    pub channel: ChannelName,
    /// The putter; empty is an administrator.
    pub user: String,
    /// Only release 0.3.0 sets and reads it.
    pub is_returning_report: bool,
}

impl Refusal {
    /// A refusal of `user` on `channel`.
    #[must_use]
    pub const fn new(channel: ChannelName, user: String) -> Self {
        Self {
            channel,
            user,
            is_returning_report: false,
        }
    }
}

/// The managed subscription on whose queue a message failed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subscriber {
    /// The subscription's topic string, which may have wildcards.
    pub topic: String,
    /// The subscription's name; empty if the application gave it none.
    pub name: String,
    /// Whether the subscription outlasts its connection.
    pub durable: bool,
    /// The user for whom it is reserved; empty if anybody may resume it.
    pub owner: String,
}

impl Subscriber {
    /// One without an owner.
    #[must_use]
    pub const fn new(topic: String, name: String, durable: bool) -> Self {
        Self {
            topic,
            name,
            durable,
            owner: String::new(),
        }
    }

    /// Whether a queue name is of the kind that subscriptions get.
    #[must_use]
    pub fn is_queue_name(name: &str) -> bool {
        name.starts_with("SYSTEM.MANAGED.") && !name.ends_with(";POISON")
    }

    /// Its topic and name for logs and reports, as `--origin` reads them. Long names are cut.
    #[must_use]
    pub fn label(&self) -> String {
        let mut label = match self.name.as_str() {
            "" => format!("topic {}", self.topic),
            name => format!("topic {}, subscription {name}", self.topic),
        };
        truncate(&mut label, LABEL_LENGTH_MAX);
        label.replace(char::is_control, "?")
    }

    /// Bytes of its texts.
    #[must_use]
    pub const fn length(&self) -> usize {
        self.topic
            .len()
            .saturating_add(self.name.len())
            .saturating_add(self.owner.len())
    }
}

/// The last removal, restoration or operator's move of a message, and what later ones need. It ends when the message is
/// dead-lettered again.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Intervention {
    /// When it happened.
    pub time: Timestamp,
    /// The id of the operator's command, by which it is undone.
    pub operation: Option<u64>,
    /// After a move: the state to which an undo returns the message. Its `job` is 0.
    pub moved: Option<Box<Sent>>,
    /// The message is the original of an edited one: what the edit changed.
    pub replaced: Option<String>,
    /// The message was restored or imported: rules and retention leave it to an operator.
    pub restored: bool,
}

/// What a retry and the consumers of a dead letter need beyond its [`Death`]. It ends with the next death or retry.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeathDetails {
    /// The receiver that caused the death.
    pub refusal: Option<Refusal>,
    /// The transmission queue on which it happened. A retry goes over it.
    pub transmission_queue: Option<QueueName>,
    /// The subscription on whose queue it happened, or to which its retry travels.
    pub subscriber: Option<Subscriber>,
    /// The record came over a channel, or returns over one with a retry.
    pub foreign: Option<Foreign>,
    /// The expiry time at the death, once the dead letter has left for another queue manager.
    pub original_expiry: Option<Timestamp>,
    /// The facts of a dead letter that a channel could not deliver. The retry to its destination restores them.
    pub undelivered: Option<Box<FailureRecord>>,
}

impl DeathDetails {
    /// The details that a channel carries. The others name objects of one queue manager.
    pub(crate) fn for_channel(&self) -> Self {
        let on_route = self.transmission_queue.as_ref();
        Self {
            foreign: on_route.map(|_| Foreign::new(false)).or(self.foreign),
            subscriber: (self.subscriber.clone()).filter(|it| it.length() <= SUBSCRIBER_LENGTH_MAX),
            original_expiry: self.original_expiry,
            ..Self::default()
        }
    }

    fn length(&self) -> usize {
        (self.refusal.as_ref().map_or(0, |it| it.user.len()))
            .saturating_add(self.subscriber.as_ref().map_or(0, Subscriber::length))
            .saturating_add(self.undelivered.as_deref().map_or(0, FailureRecord::length))
    }
}

impl Intervention {
    /// An intervention at `time`.
    #[must_use]
    pub fn new(time: Timestamp, operation: Option<u64>) -> Self {
        Self {
            time,
            operation,
            ..Self::default()
        }
    }

    fn length(&self) -> usize {
        size_of::<Self>()
            .saturating_add(self.moved.as_deref().map_or(0, Sent::length))
            .saturating_add(self.replaced.as_ref().map_or(0, String::len))
    }
}

/// The history of a message that failed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FailureRecord {
    /// Failed deliveries of its cycle before it came to its queue.
    pub cycle_failed: u32,
    /// Failed deliveries of its life before it came to its queue.
    pub total_failed: u32,
    /// How often it was sent on its way again by an operator.
    pub redrive_count: u32,
    /// Moves without anybody's order since it was put, or since somebody sent it on its way again.
    pub hops: u32,
    /// How it came to where it is; `None` once it was sent on its way again.
    pub current: Option<Death>,
    /// More about that.
    pub details: DeathDetails,
    /// Its deaths by queue and reason, the oldest first, at most [`DEATHS_KEPT_MAX`].
    pub deaths: Vec<PastDeaths>,
    /// Deaths that are not among them.
    pub deaths_left_out: u32,
    /// How often the dead-letter service sent it on its way again since it was put, or since somebody let it begin anew.
    pub cycles: u32,
    /// How often the poison service let it begin anew.
    pub poison_cycles: u32,
    /// It used up its cycles then, and is on a poison queue since.
    pub quarantined: Option<Timestamp>,
    /// It stopped the queue where it is, and nobody gets it until an operator sends it on its way again.
    pub faulted: bool,
    /// How a job sent it on its way, if one did and it has not failed for good since.
    pub sent: Option<Box<Sent>>,
    /// It was removed, and can be brought back.
    pub removed: Option<Box<Removal>>,
    /// What was last done to it.
    pub intervention: Option<Box<Intervention>>,
}

impl FailureRecord {
    /// The subscription on whose queue the current death happened.
    #[must_use]
    pub fn subscriber(&self) -> Option<&Subscriber> {
        self.current.as_ref()?;
        self.details.subscriber.as_ref()
    }

    /// Whether a death on a queue for a reason would close a circle, or one move too many. What an application rejects goes where it
    /// wants it.
    #[must_use]
    pub fn is_loop(&self, queue: &QueueName, reason: ReasonCode) -> bool {
        let again =
            |past: &PastDeaths| past.is_recent && past.queue == *queue && past.reason == reason;
        reason != ReasonCode::MESSAGE_REJECTED
            && (self.hops >= HOPS_MAX || self.deaths.iter().any(again))
    }

    /// It died: with this it is what it is on the queue that it is moved to. `failed` are the failed deliveries on the queue that
    /// it leaves.
    pub fn die(&mut self, mut death: Death, failed: u32) {
        truncate(&mut death.cause, CAUSE_LENGTH_MAX);
        truncate(&mut death.last_consumer, LAST_CONSUMER_LENGTH_MAX);
        self.cycle_failed = self.cycle_failed.saturating_add(failed);
        self.total_failed = self.total_failed.saturating_add(failed);
        if death.reason == ReasonCode::MESSAGE_REJECTED {
            self.begin_way();
        }
        self.hops = self.hops.saturating_add(1);
        death.failed = self.cycle_failed;
        let like =
            |past: &&mut PastDeaths| past.queue == death.queue && past.reason == death.reason;
        if let Some(past) = self.deaths.iter_mut().find(like) {
            past.count = past.count.saturating_add(1);
            past.last = death.time;
            past.is_recent = true;
        } else if self.deaths.len() < DEATHS_KEPT_MAX {
            self.deaths.push(PastDeaths {
                queue: death.queue.clone(),
                reason: death.reason,
                count: 1,
                first: death.time,
                last: death.time,
                is_recent: true,
            });
        } else {
            self.deaths_left_out = self.deaths_left_out.saturating_add(1);
        }
        self.current = Some(death);
        self.sent = None;
        self.intervention = None;
        self.details = DeathDetails::default();
    }

    /// An operator sends it on its way again: a new cycle begins, and all cycles if `anew`. `failed` are the failed deliveries on the
    /// queue that it leaves.
    pub fn redrive(&mut self, failed: u32, anew: bool) {
        self.redrive_count = self.redrive_count.saturating_add(1);
        if anew {
            (self.cycles, self.poison_cycles) = (0, 0);
        }
        self.begin_cycle(failed);
    }

    /// The dead-letter service or, from a poison queue, the poison service sends it on its way again. `failed` are the failed
    /// deliveries on the queue that it leaves.
    pub fn cycle(&mut self, failed: u32) {
        if self.quarantined.is_some() {
            self.poison_cycles = self.poison_cycles.saturating_add(1);
            self.cycles = 0;
        } else {
            self.cycles = self.cycles.saturating_add(1);
        }
        self.begin_cycle(failed);
    }

    fn begin_cycle(&mut self, failed: u32) {
        self.total_failed = self.total_failed.saturating_add(failed);
        self.cycle_failed = 0;
        self.current = None;
        self.quarantined = None;
        self.faulted = false;
        self.removed = None;
        self.intervention = None;
        self.details = DeathDetails::default();
        self.begin_way();
    }

    /// An operator moves it to another queue that keeps what failed: it stays as dead as it is. `failed` are the failed deliveries on
    /// the queue that it leaves.
    pub fn carry(&mut self, failed: u32) {
        self.cycle_failed = self.cycle_failed.saturating_add(failed);
        self.total_failed = self.total_failed.saturating_add(failed);
        self.begin_way();
    }

    /// What was before somebody's order, or an application's word, closes no circle with what comes.
    fn begin_way(&mut self) {
        self.hops = 0;
        for past in &mut self.deaths {
            past.is_recent = false;
        }
    }

    /// Bytes that it takes in memory and in a row, roughly.
    #[must_use]
    pub fn length(&self) -> usize {
        let text = self.current.as_ref().map_or(0, |death| {
            let names = death
                .queue
                .as_str()
                .len()
                .saturating_add(death.queue_manager.as_str().len());
            let texts = death.cause.len().saturating_add(death.last_consumer.len());
            names.saturating_add(texts).saturating_add(death.by.len())
        });
        let sent = self.sent.as_deref().map_or(0, Sent::length);
        let removed = self.removed.as_ref().map_or(0, |removed| removed.by.len());
        let names: usize = self.deaths.iter().map(|it| it.queue.as_str().len()).sum();
        size_of::<Self>()
            .saturating_add(text)
            .saturating_add(names)
            .saturating_add(sent)
            .saturating_add(removed)
            .saturating_add(self.details.length())
            .saturating_add(self.intervention.as_ref().map_or(0, |i| i.length()))
            .saturating_add(self.deaths.len().saturating_mul(size_of::<PastDeaths>()))
    }
}

/// Cuts text off behind so many bytes, between two characters.
pub(crate) fn truncate(text: &mut String, bytes: usize) {
    text.truncate(text.floor_char_boundary(bytes));
    text.shrink_to(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn death(queue: &str, reason: ReasonCode, time: u64) -> Death {
        Death {
            reason,
            cause: "backed out".to_owned(),
            cause_hash: 1,
            queue_manager: QueueManagerName::new("QM1").unwrap(),
            queue: QueueName::new(queue).unwrap(),
            sequence: Sequence::new(7),
            failed: 0,
            last_consumer: "billing".to_owned(),
            time: Timestamp::from_millis(time),
            by: "queue manager QM1".to_owned(),
        }
    }

    const BACKED_OUT: ReasonCode = ReasonCode::new(2362);

    #[test]
    fn counts_of_a_cycle_go_with_it_and_a_redrive_begins_anew() {
        let mut record = FailureRecord::default();
        record.die(death("Q", BACKED_OUT, 1), 3);
        assert_eq!((record.cycle_failed, record.total_failed), (3, 3));
        assert_eq!(record.current.as_ref().unwrap().failed, 3);
        record.redrive(2, true);
        assert_eq!((record.cycle_failed, record.total_failed), (0, 5));
        assert_eq!((record.redrive_count, record.current.clone()), (1, None));
        record.die(death("Q", BACKED_OUT, 9), 3);
        assert_eq!((record.cycle_failed, record.total_failed), (3, 8));
        let past = &record.deaths[0];
        let times = (past.first.as_millis(), past.last.as_millis());
        assert_eq!((past.count, times), (2, (1, 9)));
    }

    #[test]
    fn cycles_are_counted_until_they_are_used_up_and_begin_anew_from_the_poison_queue() {
        let mut record = FailureRecord::default();
        record.die(death("Q", BACKED_OUT, 1), 3);
        record.cycle(0);
        record.die(death("Q", BACKED_OUT, 2), 3);
        record.cycle(1);
        assert_eq!((record.cycles, record.poison_cycles), (2, 0));
        assert_eq!((record.cycle_failed, record.total_failed), (0, 7));
        assert!(!record.is_loop(&QueueName::new("Q").unwrap(), BACKED_OUT));
        record.die(death("Q", BACKED_OUT, 3), 3);
        record.quarantined = Some(Timestamp::from_millis(3));
        record.cycle(0);
        assert_eq!((record.cycles, record.poison_cycles), (0, 1));
        assert_eq!((record.quarantined, record.redrive_count), (None, 0));
        record.cycle(0);
        record.redrive(0, false);
        assert_eq!((record.cycles, record.poison_cycles), (1, 1));
        record.redrive(0, true);
        assert_eq!((record.cycles, record.poison_cycles), (0, 0));
    }

    #[test]
    fn dying_again_where_it_died_is_a_loop_unless_somebody_sent_it() {
        let mut record = FailureRecord::default();
        let q = QueueName::new("Q").unwrap();
        record.die(death("Q", BACKED_OUT, 1), 3);
        assert!(record.is_loop(&q, BACKED_OUT));
        assert!(!record.is_loop(&q, ReasonCode::MESSAGE_REJECTED));
        record.redrive(0, true);
        assert!(!record.is_loop(&q, BACKED_OUT));
    }

    #[test]
    fn what_applications_reject_again_and_again_goes_in_no_circle() {
        let mut record = FailureRecord::default();
        let (work, again) = (QueueName::new("WORK"), QueueName::new("AGAIN"));
        let (work, again) = (work.unwrap(), again.unwrap());
        for lap in 0..50 {
            assert!(!record.is_loop(&work, BACKED_OUT), "lap {lap}");
            record.die(death("WORK", BACKED_OUT, lap), 1);
            assert!(!record.is_loop(&again, ReasonCode::MESSAGE_REJECTED));
            record.die(death("AGAIN", ReasonCode::MESSAGE_REJECTED, lap), 1);
        }
        record.die(death("WORK", BACKED_OUT, 50), 1);
        assert!(record.is_loop(&work, BACKED_OUT), "nobody said a word");
    }

    #[test]
    fn what_an_operator_carries_elsewhere_stays_dead_and_closes_no_circle() {
        let mut record = FailureRecord::default();
        record.die(death("Q", BACKED_OUT, 1), 3);
        let current = record.current.clone();
        record.carry(2);
        assert_eq!((record.cycle_failed, record.total_failed), (5, 5));
        assert_eq!((record.current.clone(), record.hops), (current, 0));
        assert!(!record.is_loop(&QueueName::new("Q").unwrap(), BACKED_OUT));
    }

    #[test]
    fn more_than_eight_moves_are_a_loop_whatever_the_queues() {
        let mut record = FailureRecord::default();
        for n in 0..HOPS_MAX {
            let name = format!("Q{n}");
            assert!(!record.is_loop(&QueueName::new(&name).unwrap(), BACKED_OUT));
            record.die(death(&name, BACKED_OUT, 1), 1);
        }
        assert!(record.is_loop(&QueueName::new("OTHER").unwrap(), BACKED_OUT));
    }

    #[test]
    fn what_is_too_long_is_cut_between_characters_and_what_is_too_much_is_counted() {
        let mut record = FailureRecord::default();
        for n in 0..40 {
            let mut death = death(&format!("Q{n}"), BACKED_OUT, n);
            death.cause = "ü".repeat(1000);
            death.last_consumer = "x".repeat(1000);
            record.die(death, 1);
        }
        let current = record.current.as_ref().unwrap();
        assert_eq!(
            (current.cause.len(), current.last_consumer.len()),
            (1024, 256)
        );
        assert_eq!((record.deaths.len(), record.deaths_left_out), (32, 8));
    }
}
