//! What the engine reports: log lines, and triggers for the channel initiator.

use std::time::Duration;

use ferrymq_engine::{Engine, Event};
use ferrymq_types::{AccountReason, ChannelName, QueueManagerName, QueueName};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{debug, error, info, warn};

/// A transmission queue has a message and no channel has it open.
#[derive(Debug)]
pub struct Triggered {
    pub queue: QueueName,
    /// `TRIGDATA`.
    pub channel: Option<ChannelName>,
}

/// Warns of the queues that deliver JMS groups to several consumers without `ORDERKEY`.
pub(crate) fn log_unordered(name: &QueueManagerName, engine: &mut Engine) {
    while let Some(queue) = engine.next_unordered_queue() {
        warn!(
            id = "FMQ9034W", qmgr = %name, queue = %queue,
            "messages with JMSXGroupID go to several consumers in any order; set ORDERKEY('JMSXGroupID') on the queue"
        );
    }
}

pub(crate) fn log_outcome_window(name: &QueueManagerName, engine: &mut Engine) {
    if let Some(window) = engine.take_shortened_outcome_window() {
        info!(
            id = "FMQ9035I", qmgr = %name, seconds = window.as_secs(),
            "the busiest producer's oldest put ids and outcomes are dropped early; see the metric outcome_window_seconds"
        );
    }
}

/// Messages that left their queues are logged one by one up to so many in a [`LOG_PERIOD`], then counted: when thousands fail, one line each
/// costs more than moving them. The account has every one.
const LOG_LINES_MAX: u64 = 100;
const LOG_PERIOD: Duration = Duration::from_secs(10);

/// How long nothing is looked at while more messages leave than are logged. Triggers are as late.
const BREATH: Duration = Duration::from_millis(2);

/// How many messages were logged in the present period, and how many were not.
#[derive(Debug, Default)]
struct Departures {
    period: Option<Instant>,
    lines: u64,
    hidden: u64,
}

impl Departures {
    /// Whether one more is logged.
    fn is_logged(&mut self) -> bool {
        let now = Instant::now();
        self.period.get_or_insert(now + LOG_PERIOD);
        if self.lines < LOG_LINES_MAX {
            self.lines = self.lines.saturating_add(1);
            return true;
        }
        self.hidden = self.hidden.saturating_add(1);
        false
    }

    /// Resolves at the end of the period, if there is one.
    async fn over(&self) {
        match self.period {
            Some(end) => sleep_until(end).await,
            None => core::future::pending().await,
        }
    }

    fn end(&mut self, name: &QueueManagerName) {
        if self.hidden > 0 {
            info!(
                id = "FMQ9020W", qmgr = %name, messages = self.hidden,
                "some message events were omitted from this log; `ferrymq log messages` lists them all"
            );
        }
        *self = Self::default();
    }
}

/// Writes events to the log and passes triggers on, until the engine has stopped.
pub async fn run(
    name: QueueManagerName,
    mut events: mpsc::UnboundedReceiver<Event>,
    triggers: mpsc::UnboundedSender<Triggered>,
) {
    let mut departures = Departures::default();
    loop {
        let event = match events.try_recv() {
            Ok(event) => Some(event),
            Err(_) => {
                if departures.hidden > 0 {
                    // They come by the thousand: being woken up for each would cost more than looking at it.
                    sleep(BREATH).await;
                }
                tokio::select! {
                    event = events.recv() => event,
                    () = departures.over() => {
                        departures.end(&name);
                        continue;
                    }
                }
            }
        };
        let Some(event) = event else {
            return departures.end(&name);
        };
        match event {
            Event::TransmissionQueueTriggered { queue, channel } => {
                // A failure means that the channel initiator has stopped.
                drop(triggers.send(Triggered { queue, channel }));
            }
            Event::Accounted(entry) => {
                let to = entry.to.as_deref().unwrap_or("nowhere");
                let is_rare = entry.reason == AccountReason::Faulted;
                let level_is_warn = !matches!(
                    entry.reason,
                    AccountReason::Expired
                        | AccountReason::Cleared
                        | AccountReason::Moved
                        | AccountReason::Retried
                        | AccountReason::Waiting
                        | AccountReason::Removed
                        | AccountReason::Restored
                        | AccountReason::Lapsed
                );
                if level_is_warn && !is_rare && !departures.is_logged() {
                    continue;
                }
                let detail = Some(entry.detail.as_str()).filter(|text| !text.is_empty());
                let reason = entry.reason.code();
                let reason = reason.map(|r| r.to_string()).unwrap_or_default();
                if level_is_warn {
                    info!(
                        id = "FMQ9020W", qmgr = %name, message_id = %entry.message_id,
                        from = %entry.from, to, cause = %entry.reason, reason, who = %entry.who, detail,
                        "a message left its queue"
                    );
                } else {
                    debug!(
                        id = "FMQ9020I", qmgr = %name, message_id = %entry.message_id,
                        from = %entry.from, to, cause = %entry.reason, who = %entry.who, detail,
                        "a message left its queue"
                    );
                }
            }
            Event::Damaged {
                queue,
                sequence,
                what,
            } => error!(
                id = "AMQ8149E", qmgr = %name, queue = %queue, position = %sequence,
                "a damaged message remains on its queue: {what}"
            ),
            Event::LongSelection { queue, examined } => {
                info!(
                    id = "FMQ9025I", qmgr = %name, queue = %queue, examined,
                    "a selector skipped many messages; selecting by message id or correlation id is faster"
                );
            }
            Event::QueueFull { queue } => {
                warn!(id = "FMQ9021W", qmgr = %name, queue = %queue, "the queue is full");
            }
            Event::EventDropped { queue, reason } => warn!(
                id = "FMQ9032W", qmgr = %name, queue, reason = %reason,
                "the event queue refused a message, so events are being dropped; drain it or disable the events"
            ),
            Event::EventsDropped { queue, dropped } => warn!(
                id = "FMQ9026W", qmgr = %name, queue, dropped,
                "the event queue accepts event messages again"
            ),
            Event::TriggerNotDelivered {
                queue,
                initiation_queue,
                reason,
                dead_lettered,
            } => {
                let to = if dead_lettered {
                    "the dead-letter queue"
                } else {
                    "nowhere"
                };
                warn!(
                    id = "FMQ9024W", qmgr = %name, queue = %queue,
                    initiation_queue = %initiation_queue, reason = %reason, to,
                    "the initiation queue refused a trigger message; check that it exists, has room and allows puts"
                );
            }
            Event::MessageHeld {
                queue,
                sequence,
                message_id,
                failed,
                reason,
            } => error!(
                id = "FMQ9023E", qmgr = %name, queue = %queue, position = %sequence,
                message_id = %message_id, failed = %failed, reason = %reason,
                "no backout, dead-letter or expiry queue accepts a message, the journal has no room for it (2192), or its queue has \
                 ORDERACT(HOLD); it is held on its \
                 queue, hidden from gets, and the move is retried at least every minute; see `ferrymq \
                 dlq policy test`"
            ),
            Event::RuleObserved {
                rule,
                action,
                queue,
                message_id,
            } => info!(
                id = "FMQ9027I", qmgr = %name, rule = %rule, action = ?action, queue = %queue,
                message_id = %message_id, "a dead letter matched a rule with OBSERVE(YES); that rule took no action"
            ),
            Event::Alert {
                queue,
                alert,
                raised: true,
                dead,
            } => warn!(
                id = "FMQ9029W", qmgr = %name, queue = %queue, alert = alert.word(), dead,
                "{} alert on {queue}: {}; see `ferrymq dlq browse {queue}`", alert.word(), alert.meaning()
            ),
            Event::Alert {
                queue,
                alert,
                raised: false,
                dead,
            } => info!(
                id = "FMQ9031I", qmgr = %name, queue = %queue, alert = alert.word(), dead,
                "alert cleared"
            ),
            Event::UnitTimedOut {
                application,
                messages,
            } => warn!(
                id = "FMQ9033W", qmgr = %name, application, messages,
                "a unit of work was idle for longer than sessions.unit_of_work_idle and was backed out"
            ),
            Event::JobStopped { job, reason } => warn!(
                id = "FMQ9028W", qmgr = %name, job, reason = %reason,
                "a redrive job stopped; its unsent messages remain on the source queue; see `ferrymq dlq jobs show`"
            ),
            Event::UnknownQueue {
                queue,
                name: queue_name,
                messages,
            } => warn!(
                id = "FMQ9022W", qmgr = %name, queue = %queue_name, object = %queue, messages,
                "messages are stored for an undefined queue; they are kept but not delivered; \
                 see `ferrymq dump`"
            ),
        }
    }
}
