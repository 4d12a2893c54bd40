//! Finds the definitions of an import that must take effect together, so that it can end after any step without exposing messages.

use ferrymq_mqsc::{InterimAccess, Rehearsal, Statement, runs_alone};
use ferrymq_objects::{DefinitionKey, ObjectClass};

/// Definitions that are applied as one plan.
pub(super) struct Stage {
    /// In the script, ascending.
    pub(super) positions: Vec<usize>,
    /// What they would expose one by one.
    pub(super) exposure: String,
}

/// `script` has `None` for an invalid command. The error has the position of a command that would run in an unsafe state, and the cause.
pub(super) fn atomic_stages(
    before: &Rehearsal,
    after: &Rehearsal,
    script: &[Option<Statement>],
) -> Result<Vec<Stage>, (usize, String)> {
    let mut access = InterimAccess::new(before.queue_manager(), after.queue_manager());
    let (mut state, mut stages) = (before.clone(), Vec::new());
    let (mut positions, mut exposure) = (Vec::new(), None);
    for (position, statement) in script.iter().enumerate() {
        let Some(statement) = statement else { continue };
        // A dump may have one after each channel, and no definition depends on it.
        let is_reset = matches!(statement, Statement::ResetChannel { .. });
        let separates = runs_alone(statement) && !is_reset;
        let refusal = |exposed| {
            (
                position,
                format!(
                    "{exposed} during this command, and a later one restricts that. Put that restriction before this command, or the grant after it."
                ),
            )
        };
        if separates {
            let (positions, mut changed) = (std::mem::take(&mut positions), Vec::new());
            if let Some(exposure) = exposure.take() {
                stages.push(Stage {
                    positions,
                    exposure,
                });
                // The checks ended at the first unsafe state.
                changed.push(DefinitionKey::QueueManager);
            }
            if let Statement::MoveQueue { to, .. } = statement {
                access.note_move(to.clone());
                changed.push(DefinitionKey::object(ObjectClass::Queue, to.as_str()));
            }
            access
                .check(state.queue_manager(), &changed)
                .map_err(refusal)?;
        }
        let Some(action) = statement.action() else {
            continue;
        };
        let changed = action.key();
        drop(state.apply(action));
        let mut check = || access.check(state.queue_manager(), changed.as_slice());
        if separates {
            check().map_err(refusal)?;
        } else {
            positions.push(position);
            exposure = exposure.or_else(|| check().err());
        }
    }
    stages.extend(exposure.map(|exposure| Stage {
        positions,
        exposure,
    }));
    Ok(stages)
}
