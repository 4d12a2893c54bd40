//! The problems of one queue manager and of one node, each with its cause and remedy.
//!
//! `GetStatus`, `DescribeNode` and the metrics report them. `ferrymq-operations` adds those that only the whole cluster shows.
//! Operators paste the commands into a shell, so these contain only names and numbers.

mod channels;
mod node;
mod queues;

use std::collections::BTreeMap;
use std::time::Duration;

use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_engine::{Failure, QueueStatistics, request};
use ferrymq_objects::{QueueManager, SYSTEM_DEAD_LETTER_QUEUE};
use ferrymq_proto::admin_v1::Problem;
use ferrymq_proto::problems::{Severity, problem};
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_types::{QueueName, Timestamp};

pub use node::of_node;

/// How long an XA branch may be prepared before it is a problem.
const PREPARED_MAX: Duration = Duration::from_mins(10);

/// What the checks read.
struct Inspection<'a> {
    local: &'a LocalQueueManager,
    connection: Connection,
    objects: &'a QueueManager,
    statistics: &'a BTreeMap<QueueName, QueueStatistics>,
    now: Timestamp,
}

/// `statistics` are those of all its queues.
pub async fn of_queue_manager(
    local: &LocalQueueManager,
    statistics: &BTreeMap<QueueName, QueueStatistics>,
) -> Result<Vec<Problem>, Failure> {
    let inspection = Inspection {
        local,
        connection: local.handle.connect(),
        objects: &local.handle.objects(),
        statistics,
        now: local.handle.clock().now(),
    };
    let mut problems = Box::pin(inspection.queues()).await?;
    let of_channels = Box::pin(inspection.channels(&problems)).await?;
    problems.extend(of_channels);
    problems.extend(inspection.settings());
    problems.extend(inspection.branches().await?);
    for problem in &mut problems {
        problem.queue_manager = local.handle.name().to_string();
    }
    Ok(problems)
}

impl Inspection<'_> {
    fn name(&self) -> &str {
        self.local.handle.name().as_str()
    }

    fn mqsc(&self, command: &str) -> String {
        format!("ferrymq mqsc {} -e \"{command}\"", self.name())
    }

    fn settings(&self) -> impl Iterator<Item = Problem> {
        let name = self.name();
        let store = self.local.condition.storage_problem().map(|why| {
            problem("store", Severity::Critical, format!("{name} refuses puts")).because(
                why,
                "Free disk space or repair the disk, and puts resume by themselves",
            )
        });
        let authentication = self.objects.connection_authentication().err().map(|why| {
            let title = format!("{name} refuses all applications");
            problem("connauth", Severity::Critical, title).because(
                why,
                "Define that AUTHINFO object, or name another in CONNAUTH",
            )
        });
        let lacks_queue = self.objects.attributes.dead_letter_queue_name.is_none();
        let dead_letters = lacks_queue.then(|| {
            problem("no-deadq", Severity::Risk, format!("{name} has no DEADQ"))
                .because("one undeliverable message stops its channel", "")
                .ended_by(self.mqsc(&format!("ALTER QMGR DEADQ({SYSTEM_DEAD_LETTER_QUEUE})")))
        });
        [store, authentication, dead_letters].into_iter().flatten()
    }

    async fn branches(&self) -> Result<Option<Problem>, Failure> {
        let (counts, name) = (
            self.connection.ask(request::BranchCounts).await?,
            self.name(),
        );
        let oldest = counts
            .oldest
            .filter(|it| self.now.since(*it) > PREPARED_MAX);
        Ok((oldest.is_some() || counts.forced > 0).then(|| Problem {
            since_ms: oldest.map_or(0, Timestamp::as_millis),
            ..problem(
                "xa",
                Severity::Warning,
                format!("{name} has XA branches in doubt"),
            )
            .because(
                "their transaction manager has not ended them",
                format!("Restore it, or end them by hand: see `ferrymq xa list -m {name}`"),
            )
        }))
    }
}

fn plural(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
