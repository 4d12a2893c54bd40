//! Queues that take or give no messages, dead letters, and their alerts and jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ferrymq_deadletter::{Alert, cause_label};
use ferrymq_engine::{DeadGroup, Failure, QueueStatistics, REMOVED_QUEUE, RaisedAlert, request};
use ferrymq_objects::status::MEGABYTE;
use ferrymq_objects::{Enabled, Queue, Usage, quote};
use ferrymq_proto::admin_v1::Problem;
use ferrymq_proto::problems::{HIGH_PERCENT, Severity, problem};
use ferrymq_types::{ATTRIBUTE_MAX, JobState, QueueName, Subscriber, Timestamp};

use super::{Inspection, plural};

/// How long messages may wait on a queue that nobody reads.
const UNREAD_MAX: Duration = Duration::from_mins(15);
/// How long a put that failed for its copy is a problem, unless a later one succeeds.
const REFUSAL_TIME: Duration = Duration::from_mins(1);
const GROUPS_PER_PAGE: u32 = 500;

fn on(queue: &QueueName, messages: u64, since: Option<Timestamp>, problem: Problem) -> Problem {
    Problem {
        queue: queue.to_string(),
        messages,
        since_ms: since.map_or(0, Timestamp::as_millis),
        ..problem
    }
}

impl Inspection<'_> {
    pub(super) async fn queues(&self) -> Result<Vec<Problem>, Failure> {
        let mut problems = Vec::new();
        let mut quotas = BTreeMap::new();
        for (name, queue) in self.statistics {
            for id in &queue.quotas {
                *quotas.entry(*id).or_insert(0) += queue.bytes;
            }
            problems.extend(self.lost_copies(name, queue));
            // Event queues that nobody reads fill up by design.
            let text = name.as_str();
            let is_system = text.starts_with("SYSTEM.") && !Subscriber::is_queue_name(text);
            if queue.depth > 0 && !(is_system && queue.usage == Usage::Normal) {
                let found = [self.filling(name, queue), self.unread(name, queue)];
                let found = found.into_iter().flatten();
                problems.extend(found.map(|it| on(name, queue.depth, queue.oldest, it)));
            }
        }
        let mut archives = BTreeSet::new();
        for queue in self.objects.queues.values() {
            if let Queue::Local(local) = queue {
                archives.extend(local.stream_queue().map(|it| it.to_string()));
            }
            problems.extend(self.inhibited(queue));
        }
        problems.retain(|it| it.kind != "unread" || !archives.contains(&it.queue));
        for quota in self
            .objects
            .kept
            .values()
            .filter(|it| quotas.contains_key(&it.id))
        {
            let max = quota.max_megabytes();
            let max = max.filter(|max| quotas[&quota.id] >= max * MEGABYTE);
            problems.extend(max.map(|max| self.full_quota(quota.name.as_str(), max)));
        }
        problems.extend(self.dead_letters().await?);
        let alerts = self.connection.ask(request::Alerts).await?;
        problems.extend(alerts.iter().filter_map(|it| self.alert(it)));
        problems.extend(self.stopped_jobs().await?);
        self.name_subscriptions(&mut problems).await?;
        Ok(problems)
    }

    fn alter(&self, queue: &QueueName, attribute: &str) -> String {
        self.mqsc(&format!("ALTER QLOCAL('{queue}') {attribute}"))
    }

    fn filling(&self, name: &QueueName, queue: &QueueStatistics) -> Option<Problem> {
        let percent = queue.depth * 100 / u64::from(queue.max_depth.max(1));
        let own_limit = match self.objects.queue(name) {
            Some(Queue::Local(it)) if queue.lacks_space => it.max_megabytes(),
            _ => None,
        };
        let (percent, limit, raised) = match own_limit.filter(|max| queue.bytes >= max * MEGABYTE) {
            Some(max) => (100, format!("{max} MB"), format!("MAXFSIZE({})", max * 2)),
            None if percent >= HIGH_PERCENT => {
                let depth = (queue.depth.max(queue.max_depth.into()) * 2).min(ATTRIBUTE_MAX.into());
                (
                    percent,
                    queue.max_depth.to_string(),
                    format!("MAXDEPTH({depth})"),
                )
            }
            None => return None,
        };
        let severity = if percent >= 100 {
            Severity::Critical
        } else {
            Severity::Warning
        };
        let (messages, consumers) = (
            plural(queue.depth, "message"),
            plural(queue.input_handles.into(), "consumer"),
        );
        let cause = format!("it has {messages} and {consumers}, and puts fail at {limit}");
        let full = problem("full", severity, format!("{name} is {percent} % full"))
            .because(cause, "Drain it, or raise the limit");
        Some(full.ended_by(self.alter(name, &raised)))
    }

    fn full_quota(&self, name: &str, max: u64) -> Problem {
        let title = format!("The queues of quota {name} on {} are full", self.name());
        let raise = format!("ALTER QUOTA({}) MAXFSIZE({})", quote(name), max * 2);
        problem("quota", Severity::Critical, title)
            .because(
                format!("puts fail at {max} MB"),
                "Drain them, or raise the limit",
            )
            .ended_by(self.mqsc(&raise))
    }

    fn unread(&self, name: &QueueName, queue: &QueueStatistics) -> Option<Problem> {
        let is_old = |time: Timestamp| self.now.since(time) > UNREAD_MAX;
        let is_unread = queue.usage == Usage::Normal
            && queue.dead == 0
            && queue.input_handles == 0
            && queue.oldest.is_some_and(is_old)
            && queue.last_get.is_none_or(is_old);
        is_unread.then(|| {
            problem(
                "unread",
                Severity::Warning,
                format!("{name} has no consumer"),
            )
            .because(
                "its messages have waited for more than 15 minutes",
                "Start the application, or purge them",
            )
        })
    }

    fn inhibited(&self, queue: &Queue) -> impl Iterator<Item = Problem> {
        let get = match queue {
            Queue::Local(it) => it.get,
            Queue::Alias(it) => it.get,
            Queue::Model(_) | Queue::Remote(_) => Enabled::Yes,
        };
        let (name, kind) = (&queue.base().name, queue.kind());
        let switches = [
            (queue.base().put, "put-inhibited", "PUT", "puts"),
            (get, "get-inhibited", "GET", "gets"),
        ];
        let is_system = name.as_str().starts_with("SYSTEM.");
        let off = switches
            .into_iter()
            .filter(move |it| it.0 != Enabled::Yes && !is_system);
        off.map(move |(_, word, keyword, calls)| {
            let inhibited = problem(word, Severity::Warning, format!("{name} refuses {calls}"))
                .because(format!("it has {keyword}(DISABLED)"), "")
                .ended_by(self.mqsc(&format!("ALTER {kind}('{name}') {keyword}(ENABLED)")));
            on(
                name,
                self.statistics.get(name).map_or(0, |it| it.depth),
                None,
                inhibited,
            )
        })
    }

    fn lost_copies(&self, name: &QueueName, queue: &QueueStatistics) -> Option<Problem> {
        let (time, reason) = queue.lost_copies.last?;
        let Queue::Local(source) = self.objects.queue(name)? else {
            return None;
        };
        let title = format!("{name} loses the copies of its messages");
        let cause = format!(
            "its STREAMQ {} refused the last copy with {reason}",
            source.stream_queue()?
        );
        if source.must_duplicate() {
            let refusing = problem(
                "lost-copies",
                Severity::Critical,
                format!("{name} refuses puts"),
            );
            let refusing = refusing.because(
                cause,
                "Let that queue take the copies, or set STRMQOS(BESTEF)",
            );
            return (self.now.since(time) < REFUSAL_TIME)
                .then(|| on(name, 0, Some(time), refusing));
        }
        let lost = problem("lost-copies", Severity::Warning, title).because(
            cause,
            "Let that queue take them. STRMQOS(MUSTDUP) would refuse the puts instead",
        );
        Some(on(name, queue.lost_copies.count, Some(time), lost))
    }

    /// One problem for each queue, with the cause of its largest group.
    async fn dead_letters(&self) -> Result<Vec<Problem>, Failure> {
        let has_some = |(name, it): (&QueueName, &QueueStatistics)| {
            it.dead > 0 && name.as_str() != REMOVED_QUEUE
        };
        let mut largest = BTreeMap::<QueueName, DeadGroup>::new();
        let (mut after, mut has_more) = (None, self.statistics.iter().any(has_some));
        while has_more {
            let limit = GROUPS_PER_PAGE;
            let page = self
                .connection
                .ask(request::DeadGroups { after, limit })
                .await?;
            (after, has_more) = (page.last().map(|it| it.place), !page.is_empty());
            for group in page {
                if largest
                    .get(&group.queue)
                    .is_none_or(|it| it.count < group.count)
                {
                    largest.insert(group.queue.clone(), group);
                }
            }
        }
        let queues = self.statistics.iter().filter(|it| has_some(*it));
        let problems = queues.filter_map(|(name, queue)| {
            let (group, qmgr) = (largest.get(name)?, self.name());
            let line = group.cause.trim_start().lines().next();
            let line = line.map(|it| {
                if group.count > 1 {
                    cause_label(it)
                } else {
                    it.to_owned()
                }
            });
            let cause = line
                .as_deref()
                .or(group.reason.meaning())
                .unwrap_or("unknown");
            let title = format!("{} on {name}", plural(queue.dead, "dead letter"));
            let dead = problem("dead-letters", Severity::Warning, title)
                .because(
                    format!("Main cause: {cause}"),
                    "Fix the causes, then retry them",
                )
                .ended_by(format!("ferrymq dlq retry '{name}' --all -m {qmgr}"));
            Some(Problem {
                subject: group.origin.0.clone(),
                ..on(name, queue.dead, queue.oldest_death, dead)
            })
        });
        Ok(problems.collect())
    }

    fn alert(&self, raised: &RaisedAlert) -> Option<Problem> {
        use Severity::{Critical, Warning};
        let (severity, cause, remedy, attribute) = match raised.alert {
            // Every queue with dead letters is listed anyway.
            Alert::Unattended => return None,
            Alert::Faulted => (
                Critical,
                "A poison message stopped the queue",
                "Remove that message, then release the queue",
                "GET(ENABLED)",
            ),
            Alert::Held => (
                Critical,
                "No backout or dead-letter queue accepts a failed message, or ORDERACT(HOLD) keeps it",
                "Correct BOQNAME, the policy or DEADQ, or retry or purge the held message",
                "",
            ),
            Alert::Refused => (
                Warning,
                "A backout or dead-letter queue refused a failed message",
                "Check MAXDEPTH, MAXMSGL and PUT of that queue",
                "",
            ),
            Alert::Looping => (Warning, "Backout queues form a loop", "Correct BOQNAME", ""),
            Alert::Growing => (
                Warning,
                "Dead letters arrive faster than they leave",
                "Repair the consumer, or inhibit gets on the origin queue",
                "",
            ),
            Alert::Urgent => (
                Warning,
                "A dead letter matched a rule with ALERT(YES)",
                "Find it in the message log, and tell the application's owner",
                "",
            ),
            Alert::Lapsing => (
                Warning,
                "Dead letters are about to be deleted by DLQEXPIRY",
                "Retry or export them, or raise DLQEXPIRY",
                "",
            ),
            Alert::Unordered => (
                Warning,
                "JMS groups go to several consumers in any order",
                "Set ORDERKEY to JMSXGroupID",
                "ORDERKEY('JMSXGroupID')",
            ),
        };
        let (queue, word) = (&raised.queue, raised.alert.word());
        let mut alert =
            problem("alert", severity, format!("Alert on {queue}: {word}")).because(cause, remedy);
        word.clone_into(&mut alert.subject);
        if !attribute.is_empty() {
            alert.command = self.alter(queue, attribute);
        }
        let depth = self.statistics.get(queue).map_or(0, |it| it.depth);
        Some(on(queue, depth, Some(raised.since), alert))
    }

    async fn stopped_jobs(&self) -> Result<Vec<Problem>, Failure> {
        let jobs = self.connection.ask(request::Jobs).await?;
        let stopped = jobs.iter().filter(|job| job.state == JobState::Stopped);
        let problems = stopped.map(|job| {
            let (id, queue, progress) = (job.id, &job.order.from, &job.progress);
            let cause = format!(
                "{} of {} failed again",
                progress.died,
                plural(progress.moved, "message")
            );
            let stopped = problem(
                "job",
                Severity::Warning,
                format!("Retry job {id} on {queue} has stopped"),
            )
            .because(cause, "Fix the cause, then resume it")
            .ended_by(format!("ferrymq dlq jobs resume {id} -m {}", self.name()));
            Problem {
                subject: id.to_string(),
                ..on(queue, progress.died, progress.started, stopped)
            }
        });
        Ok(problems.collect())
    }

    /// The name of a managed queue tells an operator nothing.
    async fn name_subscriptions(&self, problems: &mut [Problem]) -> Result<(), Failure> {
        if problems
            .iter()
            .any(|it| Subscriber::is_queue_name(&it.queue))
        {
            let durable = self.connection.ask(request::DurableQueues).await?;
            for problem in problems {
                let owner = QueueName::new(&problem.queue)
                    .ok()
                    .and_then(|it| durable.get(&it));
                if let Some((owner, rest)) = owner.zip(problem.title.strip_prefix(&problem.queue)) {
                    problem.title = format!("The queue of subscription {}{rest}", owner.name);
                }
            }
        }
        Ok(())
    }
}
