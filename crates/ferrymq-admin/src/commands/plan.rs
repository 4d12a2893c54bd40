//! Plans: commands that change the definitions together or not at all (ADR 31).

mod apply;
mod check;
mod closing;
mod late;
mod script;

use std::sync::Arc;

use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_metadata::ProposeError;
use ferrymq_mqsc::Answer;
use ferrymq_objects::OperatorMessage;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::authorities::Asker;
use ferrymq_runtime::concurrency::run_together_until;
use ferrymq_runtime::error::call_error_with;
use ferrymq_types::{ReasonCode, mqrccf};
use tokio_util::sync::CancellationToken;

use super::{CommandServer, Executor};
pub(crate) use closing::check_idle_here;
pub(super) use script::{Subset, is_unchanged};

/// The position and the answer of each command that is refused.
pub type Refusals = Vec<(usize, Answer)>;

/// Runs checks side by side. It stops at a member that is down, which would make each of the rest wait.
async fn collect_refusals(checks: Vec<impl Future<Output = Option<(usize, Answer)>>>) -> Refusals {
    let results = run_together_until(
        checks,
        |refusal| matches!(refusal, Some((_, it)) if it.reason == ReasonCode::Q_MGR_NOT_AVAILABLE),
    );
    results.await.into_iter().flatten().collect()
}

/// `who`, `asker` and `seen` are as for [`super::run`].
pub struct PlanCall<'a> {
    pub server: &'a Arc<CommandServer>,
    pub local: &'a LocalQueueManager,
    pub commands: &'a [String],
    pub who: &'a str,
    pub asker: Option<&'a Asker>,
    pub seen: Option<u64>,
}

/// Why a plan did not run.
pub enum Failure {
    Refused(Refusals),
    /// No single command is the cause. Only with 9002 may the plan have been applied.
    Whole(CallError),
}

impl Failure {
    fn at(position: usize, answer: Answer) -> Self {
        Self::Refused(vec![(position, answer)])
    }

    fn unless_empty(mut refusals: Refusals) -> Result<(), Self> {
        if refusals.is_empty() {
            return Ok(());
        }
        refusals.sort_by_key(|(position, _)| *position);
        Err(Self::Refused(refusals))
    }

    fn reason(&self) -> ReasonCode {
        match self {
            Self::Refused(_) => mqrccf::COMMAND_FAILED,
            Self::Whole(error) => error.reason,
        }
    }

    fn whole(reason: ReasonCode, text: impl Into<String>) -> Self {
        Self::Whole(call_error_with(reason, text))
    }
}

impl From<ProposeError> for Failure {
    fn from(error: ProposeError) -> Self {
        let text = match &error {
            ProposeError::TooLarge { bytes, max } => format!(
                "the plan has {bytes} bytes when compressed, and the limit is {max}; apply the file in parts without --prune, security records first, and then whole"
            ),
            other => other.to_string(),
        };
        Self::whole(error.reason(), text)
    }
}

impl<'a> PlanCall<'a> {
    /// Finds what [`Self::apply`] would refuse now, and changes nothing.
    pub async fn check(&self) -> Result<(), Failure> {
        let (checked, mut refusals) = Box::pin(check::run(self, check::Purpose::DryRun)).await?;
        refusals.extend(Box::pin(checked.late_refusals(self)).await);
        Failure::unless_empty(refusals)?;
        checked.entry?;
        Ok(())
    }

    /// Returns what the plan did to messages. It gives up if `abandoned` is cancelled before the plan is proposed.
    ///
    /// It must be polled to its end, or queues stay closed.
    pub async fn apply(
        &self,
        abandoned: &CancellationToken,
    ) -> Result<Vec<OperatorMessage>, Failure> {
        Box::pin(apply::run(self, abandoned)).await
    }

    /// Its commands may overwrite each other; `seen` is compared with the definitions before the plan.
    fn executor(&self) -> Executor<'a> {
        Executor {
            server: self.server,
            local: self.local,
            who: self.who,
            asker: self.asker,
            seen: u64::MAX,
        }
    }
}
