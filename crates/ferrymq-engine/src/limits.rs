//! What an engine may hold. Each limit has a name, a default and a reason code.

use std::time::Duration;

/// Limits of one engine, in bytes and in numbers of things.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Bytes of the largest write set; it must fit in the journal beside others (rule U20). A put that would make its unit of
    /// work larger is refused with 2024, a single message that is larger with 2031. Default 128 MiB, for a journal of 512 MiB.
    pub write_set_bytes_max: u64,
    /// Bytes that open units of work may hold together. Beyond: 2024. Default 256 MiB.
    pub unit_of_work_bytes_max: u64,
    /// Open units of work. Beyond: 9004. Default 100,000.
    pub units_of_work_max: usize,
    /// How long a unit of work of an application may hold something without anything happening in it. Beyond, it is backed out, and its
    /// next call fails with 2003. `None`, the default: for ever.
    pub unit_of_work_idle_max: Option<Duration>,
    /// Bytes of non-persistent messages in memory. Beyond, they are written aside, or refused with 2071. Default 512 MiB.
    pub non_persistent_bytes_max: u64,
    /// Bytes of non-persistent messages beyond that limit that may be on their way to the disk; 0: none are written aside.
    /// Default 0.
    pub spill_window_bytes: u64,
    /// Bytes of persistent messages that are kept in memory beside the store; older ones are fetched. Default 256 MiB.
    pub cache_bytes_max: u64,
    /// Entries of the message log that are kept, and as many again of traffic. The oldest go first. Default 100,000.
    pub account_entries_max: usize,
    /// Dynamic queues, temporary and permanent ones together, without the managed queues of subscriptions. Beyond: 2102. Default 10,000.
    pub dynamic_queues_max: usize,
    /// Outcomes of units of work that are kept; beyond, the busiest producer's oldest go before [`OUTCOME_KEPT`] is over. With those of
    /// earlier runs there can be twice as many. Default 1,000,000.
    pub outcomes_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            write_set_bytes_max: 128 * 1024 * 1024,
            unit_of_work_bytes_max: ferrymq_types::UNIT_OF_WORK_BYTES_MAX,
            units_of_work_max: 100_000,
            unit_of_work_idle_max: None,
            non_persistent_bytes_max: 512 * 1024 * 1024,
            spill_window_bytes: 0,
            cache_bytes_max: 256 * 1024 * 1024,
            account_entries_max: 100_000,
            dynamic_queues_max: 10_000,
            outcomes_max: 1_000_000,
        }
    }
}

/// A new persistent message is not cached if about this many bytes of its queue come before it. Read-ahead fetches it in time, and one
/// backlog evicts neither its own head nor the messages of all other queues.
pub(crate) const CACHED_BACKLOG_BYTES: u64 = 192 * 1024 * 1024;

/// Messages that are read ahead of gets at once, until gets outrun the reads.
pub(crate) const READ_AHEAD_MESSAGES: usize = 256;

/// Messages that are read ahead of gets at once, at most.
pub(crate) const READ_AHEAD_MESSAGES_MAX: usize = 4096;

/// Bytes that are read ahead of the gets of one queue at once, at most: 4 MiB.
pub(crate) const READ_AHEAD_BYTES: u64 = 4 * 1024 * 1024;

/// Messages that a get or a browse with a selector passes in one step.
pub(crate) const SELECTION_STEP_MAX: usize = 1_000;

/// Rows that a get or a browse with a selector has read at once, at most.
pub(crate) const SELECTION_ROWS_MAX: usize = 256;

/// Messages that become available behind a walk before they are merged into one span for each priority.
pub(crate) const SELECTION_BEHIND_MAX: usize = 1_000;

/// Walks whose rows are being read at once. Further ones wait for their turn.
pub(crate) const SELECTION_READS_MAX: usize = 32;

/// Messages that all walks together pass in one step before the others pause. Also the offers to waiting requests before a sweep takes over.
pub(crate) const SELECTIONS_STEP_MAX: usize = 2_000;

/// Notes of single messages to walks in one step, beyond [`SELECTION_FEW_WALKS`] for each message. The other messages are noted as spans.
pub(crate) const SELECTION_NOTES_MAX: usize = 4_000;

/// A number of walks on one queue for which separate work on each message is still cheap.
pub(crate) const SELECTION_FEW_WALKS: usize = 8;

/// Different sets of field names by which the selectors of one queue are indexed. Each costs every message a lookup.
pub(crate) const SELECTOR_SHAPES_MAX: usize = 16;

/// Messages that one get or browse with a selector judges before operators are told.
pub(crate) const SELECTION_REPORTED: u64 = 10_000;

/// Managed queues of subscriptions, on a node with enough memory. Beyond: 2102.
pub(crate) const MANAGED_QUEUES_MAX: usize = 100_000;

/// Marks of browses on one queue. Beyond: 9004.
pub(crate) const MARKS_MAX: usize = 100_000;

/// Marked messages that a browse passes over in one step.
pub(crate) const MARKS_STEP_MAX: usize = 1_000;

/// How long the outcome of a unit of work, or of a put with a token, can be asked for.
pub const OUTCOME_KEPT: Duration = Duration::from_secs(15 * 60);

/// How often outcomes are looked through for old ones.
pub(crate) const OUTCOME_SCAN_INTERVAL: Duration = Duration::from_secs(30);

/// How often expired messages are looked for; gets and browses find them at once.
pub(crate) const EXPIRY_SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// Expired messages that are taken away at once, and how long before the next ones: a million that expire together are gone within half a
/// minute, and whoever puts and gets elsewhere does not notice.
pub(crate) const EXPIRED_AT_ONCE: usize = 250;

/// See [`EXPIRED_AT_ONCE`].
pub(crate) const EXPIRY_PAUSE: Duration = Duration::from_millis(5);

/// How long a message may be held under syncpoint before that is journaled, on queues without a threshold (rule U14): most
/// units of work end sooner, and then nothing needs to be written.
pub(crate) const DELIVERY_NOTE_DELAY: Duration = Duration::from_millis(100);

/// How often the move of a poison message is tried again when no queue could take it.
pub(crate) const POISON_RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// How often a service tries to do with a message what a rule says, before it leaves that to operators.
pub(crate) const SERVICE_ATTEMPTS_MAX: u8 = 3;

/// The shortest time between two of these attempts.
pub(crate) const SERVICE_RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// How often a message can be given back without a failure. Beyond, it counts as one, so that no loop goes on for ever.
pub(crate) const RELEASES_MAX: u32 = 1_000;

/// How often queues with dead messages are looked at, to see whether operators are to be told.
pub(crate) const ALERT_INTERVAL: Duration = Duration::from_secs(10);

/// Redrive jobs that are kept; of those that are over the oldest goes for a new one. Beyond: 9004.
pub(crate) const JOBS_MAX: usize = 1_000;

/// How long a redrive job waits when a queue is full, or the journal.
pub(crate) const JOB_PAUSE: Duration = Duration::from_secs(1);

/// Messages whose fate is known by which a running redrive job is judged, each time.
pub(crate) const JOB_GATE_WINDOW: u64 = 100;

/// Messages of one queue that no queue takes and that operators are told of by name; `HELD` of the queue counts all.
pub(crate) const HELD_REPORTED_MAX: usize = 100;

/// Groups of dead messages that a queue has for causes of their own. Beyond, other causes are one group for each origin and reason, as
/// many again; and beyond that everything else is one.
pub(crate) const DEAD_GROUPS_MAX: usize = 1_000;

/// Bytes of messages that one page of an operator's move reads whole, at most, but for the first: 4 MiB.
pub(crate) const MOVE_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// The shortest pause between two deliveries of a message that may fail for ever.
pub(crate) const ENDLESS_DELAY_MIN: Duration = Duration::from_millis(10);

/// How long nothing is written aside after that failed.
pub(crate) const SPILL_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Messages, outcomes or notes that one tick or one write set deals with.
pub(crate) const CHANGES_PER_WRITE_SET: usize = 10_000;

/// Messages that all purges together remove in one step.
pub(crate) const PURGE_PAGE: usize = 256;

/// Numbers that are reserved by one [`ferrymq_types::Change::SetCounters`].
pub(crate) const COUNTER_BLOCK: u64 = 1_048_576;

/// `MQRC_BACKOUT_THRESHOLD_REACHED`.
pub(crate) const BACKOUT_THRESHOLD_REACHED: ferrymq_types::ReasonCode =
    ferrymq_types::ReasonCode::new(2362);

/// How long a new consumer waits for others before they are announced to a uniform cluster together.
pub(crate) const PRESENCE_DELAY: Duration = Duration::from_millis(10);

/// How often consumers and channels are reviewed while they can change unnoticed.
pub(crate) const PRESENCE_INTERVAL: Duration = Duration::from_millis(100);

/// Bytes of the ids and selectors that a member announces. Further consumers attract nothing until some have gone.
pub(crate) const PRESENCE_FILTER_BYTES_MAX: usize = 64 * 1024;

/// Different ids and selectors that are tracked for one queue.
pub(crate) const INTERESTS_MAX: usize = 10_000;

/// Queues that a suspended member asks the others to accept at one time.
pub(crate) const DRAINING_QUEUES_MAX: usize = 1_000;

/// How long the clients wait for the reply to a request without an expiry, before they leave a suspended member.
pub(crate) const REPLY_WAIT: Duration = Duration::from_secs(60);

/// How long they wait for the next message of a group.
pub(crate) const GROUP_REST_WAIT: Duration = Duration::from_secs(600);

/// How long consumers have to leave before they attract messages, from the suspension or from saying that they are leaving.
pub(crate) const LEAVE_WAIT: Duration = Duration::from_secs(2);

/// Messages that a queue of a suspended member accepts from each other member at a time.
pub(crate) const SUSPENDED_ROOM: u32 = 16;

/// How long a drain waits for a consumer that makes no progress, and how old a backlog is before a suspended member shares it.
pub(crate) const BACKLOG_STALL: Duration = Duration::from_secs(10);

/// How long a get that does not wait counts as a consumer.
pub(crate) const POLLING_PERIOD: Duration = Duration::from_secs(3);

/// The longest time for which a get is held for the other members' messages, its own wait included.
pub(crate) const INQUIRY_WAIT: Duration = Duration::from_secs(10);

/// How long the answer to an inquiry waits for a paused scan, or for messages that are too new to be shared. It exceeds [`MOVE_REST`].
pub(crate) const PAUSED_SEARCH_WAIT: Duration = Duration::from_secs(1);

/// How long a get may outlast its wait if its client does not expect that.
pub(crate) const SHORT_HOLD: Duration = Duration::from_millis(500);

/// How long a message stays on a member to which it has returned unread for the first time. It is less than [`PAUSED_SEARCH_WAIT`].
pub(crate) const FIRST_STAY: Duration = Duration::from_millis(500);

/// How long such a message stays at most while a consumer elsewhere wants it without a pause.
pub(crate) const WANTED_STAY_MAX: Duration = Duration::from_secs(120);

/// How long no get is held for a member that has left an inquiry unanswered.
pub(crate) const SILENT_MEMBER_PAUSE: Duration = Duration::from_secs(30);

/// Gets that are held at one time. Further ones see only the messages here.
pub(crate) const HELD_GETS_MAX: usize = 1_000;

/// Queues with messages that a member announces by name. With more, the other members inquire for every queue.
pub(crate) const BACKLOG_QUEUES_MAX: usize = 250;

/// How long a queue keeps its messages after its consumer has gone, or after one was moved to it in vain. The other members
/// learn of the change meanwhile.
pub(crate) const MOVE_REST: Duration = Duration::from_millis(400);

/// Depth of a transmission queue from which no more messages are moved to it.
pub(crate) const MOVE_WINDOW: u64 = 1_024;

/// Messages beyond `MAXDEPTH` that a queue asks for while one of its consumers finds nothing.
pub(crate) const MOVE_HEADROOM: u64 = 32;

/// How long a member may confirm nothing before its unsent messages are recalled.
pub(crate) const MOVE_STALL: Duration = Duration::from_secs(3);

/// Queues from which one step moves messages.
pub(crate) const MOVE_SCANS_PER_STEP: usize = 4;

/// Messages of the largest group that moves.
pub(crate) const MOVE_GROUP_MAX: usize = CHANGES_PER_WRITE_SET;

/// How long an incomplete group must go without a new message before it moves as it is.
pub(crate) const INCOMPLETE_GROUP_WAIT: Duration = Duration::from_secs(60);

/// The persistent messages that temporary queues accept on a full disk, so that replies go on. The smallest disk reserve covers them.
pub(crate) const UNRESERVED_BYTES_MAX: u64 = 1024 * 1024;

/// The most disk space that is reserved for them. Each subscriber's copy counts, so a large fan-out would otherwise fill the disk.
pub(crate) const RESERVED_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// How long `TRIGDPTH` and `TRIGMPRI` can delay the start of a channel.
pub const CHANNEL_TRIGGER_WAIT: Duration = Duration::from_secs(60);

/// How long a message waits for the busy consumers here before an idle one of another member may have it.
pub(crate) const SHARE_PATIENCE: Duration = Duration::from_millis(50);

/// Messages that another member gets at one time for each of its consumers.
pub(crate) const SHARE_MAX: u32 = 256;

/// Consumers that prefetch, and need longer than this for a message, take turns with those of other members.
pub(crate) const SLOW_WORK: Duration = Duration::from_millis(10);

/// The longest time for which an operator's command keeps messages on their member.
pub(crate) const MOVE_PAUSE_MAX: Duration = Duration::from_secs(10);

/// A member that is still idle this long after a small share gets the next one.
pub(crate) const SHARE_INTERVAL: Duration = Duration::from_millis(150);

/// A consumer with unsettled messages counts as idle when nothing has come for it this long: it may settle only after the next one.
pub(crate) const UNSETTLED_IDLE: Duration = Duration::from_secs(1);

/// Full queues that a member announces.
pub(crate) const FULL_QUEUES_MAX: usize = 1_000;

/// Messages beyond `MAXDEPTH` that a queue takes because another member has accepted them. Further ones are undeliverable.
pub(crate) const OVERFILL_MAX: u64 = 100_000;
