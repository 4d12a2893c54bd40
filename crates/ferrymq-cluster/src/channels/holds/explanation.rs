//! The cause of a hold, its text, and the commands that end it.
//!
//! Operators paste the commands into a shell. They contain only object names and ids, never a partner's text.

use std::time::Duration;

use ferrymq_channel::ChannelState;
use ferrymq_engine::CHANNEL_TRIGGER_WAIT;
use ferrymq_mqsc::{Hold, HoldCause};
use ferrymq_objects::{Clusters, Enabled, LocalQueue, SenderChannel, TriggerType};
use ferrymq_types::{ChannelName, MessageId, Priority, QueueManagerName, QueueName, ReasonCode};

use super::stop::{Fault, StoppedBy};

/// How long a trigger or a requester may take to start an inactive channel.
pub(super) const START_GRACE: Duration = Duration::from_secs(10);

/// The facts about a sender that decide whether it is held.
#[derive(Clone, Copy)]
pub(super) struct Sender<'a> {
    pub(super) qmgr: &'a QueueManagerName,
    pub(super) definition: &'a SenderChannel,
    pub(super) queue: &'a LocalQueue,
    /// `INACTIVE`, `RUNNING`, `RETRYING` or `STOPPED`.
    pub(super) state: ChannelState,
    pub(super) stopped_by: Option<StoppedBy>,
    pub(super) error: Option<&'a Fault>,
    pub(super) reason: Option<ReasonCode>,
    pub(super) blocker: Option<MessageId>,
    /// A queue with room for the blocking message.
    pub(super) aside: Option<&'a QueueName>,
    pub(super) is_in_doubt: bool,
    /// How long messages have waited while nobody has the queue open.
    pub(super) unattended_for: Option<Duration>,
}

impl Sender<'_> {
    pub(super) fn hold(&self) -> Option<Hold> {
        let mut hold = match (self.blocker, self.error) {
            (Some(id), _) => self.blocked(id),
            _ if self.state == ChannelState::Running => return None,
            (None, Some(error)) if error.is_mismatch => self.mismatched(error),
            (None, _) => self.not_running()?,
        };
        let (qmgr, name) = (self.qmgr, &self.definition.base.name);
        if self.queue.get != Enabled::Yes {
            let enable = format!("ALTER QLOCAL('{}') GET(ENABLED)", self.queue.base.name);
            hold.commands.insert(0, self.mqsc(&enable));
        }
        if self.can_connect() || self.state == ChannelState::Stopped {
            hold.commands
                .push(format!("ferrymq channel start {name} -m {qmgr}"));
        }
        hold.text = format!("Channel {name} {}", hold.text);
        (hold.channel, hold.reason) = (Some(name.clone()), self.reason);
        Some(hold)
    }

    fn blocked(&self, id: MessageId) -> Hold {
        let reason = self.reason.unwrap_or(ReasonCode::UNEXPECTED_ERROR);
        let step = match self.aside {
            Some(queue) => format!("move the message to {queue}"),
            None => "give the channel a dead-letter queue with room (DEADQ, USEDLQ)".to_owned(),
        };
        let text = format!(
            "is blocked by message {id}, which is undeliverable ({reason}) and was not dead-lettered. Fix that cause, or {step}"
        );
        let mut hold = Hold::new(HoldCause::Message, text);
        hold.message_id = Some(id);
        if let Some(to) = self.aside {
            let (qmgr, from) = (self.qmgr, &self.queue.base.name);
            // Each retry locks the message, for as long as the receiver repeats its put.
            hold.commands.push(format!(
                "ferrymq move {from} {to} --id {id} --wait 5m -m {qmgr}"
            ));
        }
        hold
    }

    fn mismatched(&self, error: &Fault) -> Hold {
        let (name, queue) = (&self.definition.base.name, &self.queue.base.name);
        let mut text = format!(
            "failed with {}. The channel then sends every message on {queue}, even if the partner already has it",
            error.text
        );
        if self.definition.base.is_automatic() {
            text.push_str(
                ". `ferrymq cluster repair` repairs all channels between members at once",
            );
        }
        let steps = [
            (self.state != ChannelState::Stopped)
                .then(|| format!("STOP CHANNEL('{name}') MODE(FORCE)")),
            // The partner's numbers no longer prove what it has, and only a backout cannot lose a message.
            self.is_in_doubt
                .then(|| format!("RESOLVE CHANNEL('{name}') ACTION(BACKOUT)")),
            Some(format!("RESET CHANNEL('{name}')")),
        ];
        let mut hold = Hold::new(HoldCause::Sequence, text);
        hold.commands
            .extend(steps.iter().flatten().map(|step| self.mqsc(step)));
        hold
    }

    fn not_running(&self) -> Option<Hold> {
        let (cause, text) = match (self.state, self.stopped_by) {
            (ChannelState::Stopped, Some(StoppedBy::Operator)) => {
                (HoldCause::Stop, "was stopped by an operator")
            }
            (ChannelState::Stopped, Some(StoppedBy::Retries)) => (
                HoldCause::Exhausted,
                "has used up its retries. Fix the cause, then start it",
            ),
            (ChannelState::Stopped, None) => (
                HoldCause::Stop,
                "was stopped before its queue manager started, and no error is recorded",
            ),
            (ChannelState::Inactive, _) if self.unattended_for? < self.start_grace() => {
                return None;
            }
            _ if self.queue.get != Enabled::Yes => (
                HoldCause::Inhibited,
                "cannot read its transmission queue, which has GET(DISABLED)",
            ),
            (ChannelState::Inactive, _) => (HoldCause::NotStarted, self.why_inactive()),
            _ => (
                HoldCause::Error,
                "is retrying. Once the cause is fixed, a start skips the wait",
            ),
        };
        let error = self
            .error
            .map(|error| format!(". Last error: {}", error.text));
        Some(Hold::new(
            cause,
            format!("{text}{}", error.unwrap_or_default()),
        ))
    }

    fn start_grace(&self) -> Duration {
        let has_threshold = self.queue.trigger_type == TriggerType::Depth
            || self.queue.trigger_message_priority > Priority::default();
        if self.queue.trigger && has_threshold {
            CHANNEL_TRIGGER_WAIT + START_GRACE
        } else if self.queue.trigger || !self.can_connect() {
            START_GRACE
        } else {
            Duration::ZERO
        }
    }

    fn why_inactive(&self) -> &'static str {
        if !self.can_connect() {
            "has no CONNAME, and waits for its requester. Start the requester at the partner"
        } else if self.queue.trigger {
            "is inactive, and its trigger has not started it. Check INITQ, TRIGDATA and TRIGTYPE of its transmission queue"
        } else {
            "is inactive, and its transmission queue has no trigger"
        }
    }

    fn can_connect(&self) -> bool {
        !self.definition.connection_name.trim().is_empty()
    }

    fn mqsc(&self, command: &str) -> String {
        format!("ferrymq mqsc {} -e \"{command}\"", self.qmgr)
    }
}

pub(super) fn closed(channel: &ChannelName) -> Hold {
    let text = format!(
        "Channel {channel} cannot start until a DELETE CHANNEL has succeeded or failed. That needs a majority of the nodes"
    );
    let mut hold = Hold::new(HoldCause::NotStarted, text);
    hold.channel = Some(channel.clone());
    hold
}

pub(super) fn no_channel(queue: &QueueName) -> Hold {
    let mut text = format!(
        "No usable channel has XMITQ({queue}). Define a sender for it, or move the messages to another transmission queue"
    );
    if let Some(channel) = queue
        .as_str()
        .strip_prefix(Clusters::TRANSMISSION_QUEUE_PREFIX)
    {
        text.push_str(&format!(". If its queue manager was removed with a batch in doubt, first run RESOLVE CHANNEL({channel})"));
    } else {
        text.push_str(
            ". If its sender was deleted with a batch in doubt, define it under the same name",
        );
    }
    Hold::new(HoldCause::NoChannel, text)
}
