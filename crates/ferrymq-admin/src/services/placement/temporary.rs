//! Keeps a hand-over from discarding a backlog on a temporary queue or a non-durable subscription. Both end with their connections.

use std::collections::BTreeMap;
use std::time::Duration;

use ferrymq_cluster::home_transfer::{self, cause};
use ferrymq_cluster::homes::Homes;
use ferrymq_engine::{Failure, QueueStatistics, request};
use ferrymq_types::QueueName;

/// A consumer keeps up if it takes its messages within this time. A busy queue is never empty.
const LAG_MAX: Duration = Duration::from_secs(1);

type Queues = BTreeMap<QueueName, QueueStatistics>;

/// The queues that hold messages: the temporary ones, and the others.
pub(super) async fn filled_queues(homes: &Homes) -> Result<(Queues, Queues), Failure> {
    let (filled, engine) = (
        home_transfer::filled_queues(homes).await?,
        homes.handle().connect(),
    );
    let mut dynamic = engine.ask(request::DynamicQueues).await?;
    dynamic.retain(|_, it| it.definition_type.is_temporary());
    Ok(filled
        .into_iter()
        .partition(|(name, _)| dynamic.contains_key(name)))
}

/// # Errors
/// A temporary queue has a backlog. The text names it.
pub(super) async fn check_backlogs(homes: &Homes) -> Result<(), String> {
    let (before, _) = filled_queues(homes).await.map_err(cause)?;
    if before.is_empty() {
        return Ok(());
    }
    tokio::time::sleep(LAG_MAX).await;
    let (after, _) = filled_queues(homes).await.map_err(cause)?;
    for (name, now) in after {
        // A queue that has filled meanwhile must at least have a consumer that took its messages.
        if before
            .get(&name)
            .map_or(now.oldest.is_some(), |it| has_kept_any(it, &now))
        {
            return Err(format!(
                "the temporary queue {name} has a backlog, which would end with its connection"
            ));
        }
    }
    Ok(())
}

/// The depth includes prefetched messages, and the oldest one may be one that a selector skips.
fn has_kept_any(before: &QueueStatistics, now: &QueueStatistics) -> bool {
    now.depth > now.puts.saturating_sub(before.puts)
        || (now.oldest.is_some() && now.oldest == before.oldest)
}
