//! Finds the commands of an import that would fail, and without which the others could expose messages.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_mqsc::{Rehearsal, Restrictions, ScriptCommand, Statement, emptied_queue};
use ferrymq_objects::Command;
use ferrymq_types::{QueueName, ReasonCode, mqrccf};

use crate::commands::config::apply::client_for_plan;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation};

/// What a node says about the definitions of a script.
#[derive(Default)]
pub(super) struct NodeCheck {
    /// By position.
    pub(super) refusals: BTreeMap<usize, (ReasonCode, Vec<String>)>,
    pub(super) takes_plans: bool,
}

/// The failures that are known before the first command runs, by position.
#[derive(Default)]
pub(super) struct Forecast {
    /// The restrictions that fail.
    pub(super) missed: BTreeSet<usize>,
    /// The causes that a rehearsal cannot find. These commands are not sent.
    pub(super) refused: BTreeMap<usize, Vec<String>>,
    reasons: BTreeMap<usize, ReasonCode>,
}

impl Forecast {
    /// Why a command that is not sent would fail.
    pub(super) fn reason(&self, position: usize) -> ReasonCode {
        self.reasons
            .get(&position)
            .copied()
            .unwrap_or(mqrccf::COMMAND_FAILED)
    }
}

pub(super) fn forecast(
    mut refusals: BTreeMap<usize, (ReasonCode, Vec<String>)>,
    before: &Rehearsal,
    script: &[ScriptCommand],
    restrictions: &Restrictions,
) -> Forecast {
    let (mut definitions, mut forecast) = (before.clone(), Forecast::default());
    for (position, command) in script.iter().enumerate() {
        let (reason, answer) = refusals
            .remove(&position)
            .unwrap_or_else(|| (rehearse(&mut definitions, command), Vec::new()));
        if reason == ReasonCode::NONE {
            continue;
        }
        forecast.reasons.insert(position, reason);
        if restrictions.is_missed(definitions.queue_manager(), &command.text, reason) {
            forecast.missed.insert(position);
        } else if !answer.is_empty() && reason != ReasonCode::Q_NOT_EMPTY {
            // The node has not seen the script's other commands, such as a STOP that frees the object.
            rehearse(&mut definitions, command);
            continue;
        }
        let withheld = restrictions.withheld(&command.text, reason);
        forecast
            .refused
            .extend(withheld.into_iter().map(|(other, it)| (other, it.lines)));
        forecast
            .refused
            .extend((!answer.is_empty()).then_some((position, answer)));
    }
    forecast
}

fn rehearse(definitions: &mut Rehearsal, command: &ScriptCommand) -> ReasonCode {
    command
        .statement
        .as_ref()
        .map_or(mqrccf::COMMAND_FAILED, |it| definitions.attempt(it))
}

/// The node checks the definitions as a plan. One of release 0.2.0 cannot, but is known to refuse the commands of later releases.
pub(super) async fn ask_node(
    invocation: &Invocation,
    connected: &Connected,
    script: &[ScriptCommand],
) -> Result<NodeCheck, Failure> {
    let (mut steps, mut plan, mut emptied) = (Vec::new(), Vec::new(), BTreeSet::new());
    let mut too_new = BTreeMap::new();
    for (position, command) in script.iter().enumerate() {
        let Ok(mut statement) = command.statement.clone() else {
            continue;
        };
        emptied.extend(emptied_queue(&statement));
        let is_emptied = matches!(
            &statement,
            Statement::Define { name, .. } | Statement::Alter { name, .. } | Statement::Delete { name, .. }
                if QueueName::new(name).is_ok_and(|it| emptied.contains(&it))
        );
        if let Statement::Delete { purge, .. } = &mut statement {
            *purge = false;
        }
        if let Some(action) = statement.action() {
            if action.suited_to(Command::VERSION_OF_PLANS - 1).version()
                >= Command::VERSION_OF_PLANS
            {
                let why = "The node's release does not support this command. Upgrade all nodes and run `ferrymq cluster upgrade --confirm`.";
                too_new.insert(position, (ReasonCode::NODES_TOO_OLD, vec![why.to_owned()]));
            }
            steps.push((position, is_emptied));
            plan.push(statement.to_string());
        }
    }
    let client = client_for_plan(invocation, connected, plan.len());
    let report = match client
        .admin()
        .check_plan(&connected.queue_manager(), plan, None)
        .await
    {
        // The size is checked last, so no command is refused.
        Err(error) if error.reason() == ReasonCode::LIMIT_EXCEEDED => None,
        Ok(None) => {
            return Ok(NodeCheck {
                refusals: too_new,
                takes_plans: false,
            });
        }
        result => result?,
    };
    let takes_plans = report.as_ref().is_some_and(|it| !it.is_stepwise);
    let unauthorized = report.iter().flat_map(|it| &it.unauthorized);
    let unauthorized = Vec::from_iter(unauthorized.filter_map(|index| {
        let why = "you lack the authority for it (2035); get that first, or ask an administrator to import the file";
        Some((steps.get(*index)?.0, (ReasonCode::NOT_AUTHORIZED, vec![why.to_owned()])))
    }));
    let refusals = report
        .into_iter()
        .flat_map(|it| it.refusals)
        .filter_map(|(index, answer)| {
            let ((position, is_emptied), reason) =
                (*steps.get(index)?, ReasonCode::new(answer.reason));
            (!is_emptied || reason != ReasonCode::Q_NOT_EMPTY)
                .then_some((position, (reason, answer.lines)))
        });
    Ok(NodeCheck {
        refusals: unauthorized.into_iter().chain(refusals).collect(),
        takes_plans,
    })
}
