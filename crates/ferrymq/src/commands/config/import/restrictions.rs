//! Finds the restrictions of an import that are going to fail.

use std::collections::BTreeMap;

use ferrymq_mqsc::Statement;
use ferrymq_scripts::{
    ALREADY_EXISTS, OTHER_TYPE, Protection, Rehearsal, ScriptCommand, lacks_restriction,
};
use ferrymq_types::{ReasonCode, mqrccf};

use crate::commands::config::apply::run_plan;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation};

/// What a node says about the definitions of a script.
#[derive(Default)]
pub(super) struct NodeCheck {
    /// By position.
    pub(super) refusals: BTreeMap<usize, (ReasonCode, Vec<String>)>,
    /// Whether they fit into one plan.
    pub(super) fits_plan: bool,
}

/// The positions of the restrictions that fail, each with the node's answer if it has given one.
pub(super) fn failing(
    mut refusals: BTreeMap<usize, (ReasonCode, Vec<String>)>,
    before: &Rehearsal,
    script: &[ScriptCommand],
) -> BTreeMap<usize, Option<Vec<String>>> {
    let statements = Vec::from_iter(script.iter().flat_map(|it| it.statement.clone()));
    let (mut definitions, mut found) = (before.clone(), BTreeMap::new());
    for (position, command) in script.iter().enumerate() {
        let own = match &command.statement {
            Ok(statement) => definitions.attempt(statement).err().map(|it| it.reason),
            Err(_) => Some(mqrccf::COMMAND_FAILED),
        };
        let (reason, answer) = refusals.remove(&position).unzip();
        let Some(reason) = reason.or(own) else {
            continue;
        };
        let later = script.iter().skip(position + 1).map(|it| &it.text);
        let is_taken = ALREADY_EXISTS.contains(&reason) || OTHER_TYPE.contains(&reason);
        let lacks =
            |it| is_taken && lacks_restriction(definitions.queue_manager(), it, &statements);
        if Protection::missed(&command.text, reason, &[], later) == Some(Protection::Restriction)
            || command.statement.as_ref().is_ok_and(lacks)
        {
            found.insert(position, answer);
        }
    }
    found
}

/// The node checks the definitions as a plan.
pub(super) async fn ask_node(
    invocation: &Invocation,
    connected: &Connected,
    script: &[ScriptCommand],
) -> Result<NodeCheck, Failure> {
    let (mut positions, mut plan) = (Vec::new(), Vec::new());
    for (position, command) in script.iter().enumerate() {
        let Ok(mut statement) = command.statement.clone() else {
            continue;
        };
        if let Statement::Delete { purge, .. } = &mut statement {
            *purge = false;
        }
        if statement.action().is_some() {
            positions.push(position);
            plan.push(statement.to_string());
        }
    }
    let report = match run_plan(invocation, connected, &plan, None, true).await {
        // The size is checked last, so no command is refused.
        Err(error) if error.reason() == ReasonCode::LIMIT_EXCEEDED => {
            return Ok(NodeCheck::default());
        }
        result => result?,
    };
    let why = "you lack the authority for it (2035); get that first, or ask an administrator to import the file";
    let unauthorized = report.unauthorized.into_iter();
    let unauthorized =
        unauthorized.map(|index| (index, (ReasonCode::NOT_AUTHORIZED, vec![why.to_owned()])));
    let refusals = report.refusals.into_iter();
    let refusals = refusals.map(|(index, it)| (index, (ReasonCode::new(it.reason), it.lines)));
    // The node has not seen the script's other commands, such as the MOVE that empties a queue.
    let refusals = refusals.filter(|(_, (reason, _))| *reason != ReasonCode::Q_NOT_EMPTY);
    let all = unauthorized.chain(refusals);
    Ok(NodeCheck {
        refusals: all
            .filter_map(|(index, it)| Some((*positions.get(index)?, it)))
            .collect(),
        fits_plan: true,
    })
}
