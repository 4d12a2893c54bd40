//! Changes of several definitions, and their dry runs.

use ferrymq_proto::admin_v1::RunMqscResponse;
use ferrymq_proto::admin_v1::{PlanRequest, PlanResponse};

use crate::connect::call;
use crate::{Admin, ClientError};

/// A queue manager's answer to a plan.
#[derive(Debug, Clone, PartialEq)]
pub struct PlanReport {
    /// The index and the answer of each command that is refused. If there is one, nothing has changed.
    pub refusals: Vec<(usize, RunMqscResponse)>,
    /// What an applied plan did to messages, or what a check left out.
    pub remarks: Vec<String>,
    /// From a check: the indexes of the commands that authority records do not allow the caller.
    pub unauthorized: Vec<usize>,
}

impl Admin<'_> {
    /// Finds the changes of definitions that would be refused if they ran now, in this order, and changes nothing. `seen` is as in
    /// [`Admin::run_mqsc_having_seen`].
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035 or 2058.
    pub async fn check_plan(
        &self,
        queue_manager: &str,
        commands: Vec<String>,
        seen: Option<u64>,
    ) -> Result<PlanReport, ClientError> {
        let (total, parts) = parts(queue_manager, commands, seen);
        let answer = call!(self.client, plans.check_plan(parts))?;
        report(total, answer)
    }

    /// Makes all the changes, or none if one is refused.
    ///
    /// # Errors
    /// As [`Admin::check_plan`]. After a lost connection or 9002, either all changes were made or none.
    pub async fn apply_plan(
        &self,
        queue_manager: &str,
        commands: Vec<String>,
        seen: Option<u64>,
    ) -> Result<PlanReport, ClientError> {
        let (total, parts) = parts(queue_manager, commands, seen);
        let answer = call!(self.client, plans.apply_plan(parts))?;
        report(total, answer)
    }
}

fn parts(
    queue_manager: &str,
    commands: Vec<String>,
    seen: Option<u64>,
) -> (u64, impl tokio_stream::Stream<Item = PlanRequest> + use<>) {
    let total = commands.len() as u64;
    let first = PlanRequest {
        queue_manager: queue_manager.to_owned(),
        commands: Vec::new(),
        seen,
        total,
    };
    let rest = commands.into_iter().map(|command| PlanRequest {
        commands: vec![command],
        ..PlanRequest::default()
    });
    let all = Vec::from_iter(std::iter::once(first).chain(rest));
    (total, tokio_stream::iter(all))
}

fn report(total: u64, answer: PlanResponse) -> Result<PlanReport, ClientError> {
    let refusals = answer.refusals.into_iter();
    let refusals = refusals.map(|it| Some((usize::try_from(it.index).ok()?, it.answer?)));
    let refusals = refusals.collect::<Option<_>>();
    let report = PlanReport {
        refusals: refusals.ok_or(ClientError::UnexpectedAnswer)?,
        remarks: answer.remarks,
        unauthorized: answer
            .unauthorized
            .into_iter()
            .flat_map(usize::try_from)
            .collect(),
    };
    let complete = (answer.checked == total).then_some(report);
    complete.ok_or(ClientError::UnexpectedAnswer)
}
