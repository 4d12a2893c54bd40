//! Finds the definitions of an import that must take effect together, so that it can end after any step without exposing messages.

use ferrymq_mqsc::Statement;
use ferrymq_scripts::{InterimAccess, Rehearsal, runs_alone};

const NO_PLANS: &str = "The definitions cannot take effect together, because they exceed 3 MiB when compressed. Split the file, or put restrictions before grants.";

/// The ascending positions of definitions that are applied as one plan.
pub(super) type Stage = Vec<usize>;

/// `script` has `None` for a command that does not run. The error has the position of a command that cannot run safely, and the cause.
pub(super) fn atomic_stages(
    before: &Rehearsal,
    after: &Rehearsal,
    script: &[Option<Statement>],
    fits_plan: bool,
) -> Result<Vec<Stage>, (usize, String)> {
    let moves = Vec::from_iter(script.iter().filter_map(|it| match it {
        Some(Statement::MoveQueue { from, to, .. }) => Some((from.clone(), to.clone())),
        _ => None,
    }));
    let mut by_stage =
        InterimAccess::new(before.queue_manager(), after.queue_manager()).with_moves(&moves);
    let (mut state, mut stages) = (before.clone(), Vec::new());
    let commands = Vec::from_iter(
        script
            .iter()
            .enumerate()
            .filter_map(|(position, it)| Some((position, it.as_ref()?))),
    );
    for part in commands.split_inclusive(|(_, it)| separates(it)) {
        let (mut by_command, mut stage, mut changed, mut is_safe) =
            (by_stage.clone(), Vec::new(), Vec::new(), true);
        for &(position, statement) in part.iter().filter(|(_, it)| !separates(it)) {
            let Some(action) = statement.action() else {
                continue;
            };
            let key = action.key();
            drop(state.apply(action));
            if is_safe && let Err(exposed) = by_command.check(state.queue_manager(), key.as_slice())
            {
                if !fits_plan {
                    return Err((
                        position,
                        format!("After this command, {exposed}. {NO_PLANS}"),
                    ));
                }
                is_safe = false;
            }
            stage.push(position);
            changed.extend(key);
        }
        stages.extend((!is_safe).then_some(stage));
        let Some(&(position, separator)) = part.last().filter(|(_, it)| separates(it)) else {
            break;
        };
        let refusal = |exposed| {
            (
                position,
                format!(
                    "While this command runs, {exposed}. Put commands that restrict access before this one, and those that widen it after."
                ),
            )
        };
        if let Statement::MoveQueue { from, to, .. } = separator {
            by_stage.note_move(from.clone(), to.clone());
        }
        by_stage
            .check(state.queue_manager(), &changed)
            .map_err(refusal)?;
        if let Some(action) = separator.action() {
            let key = action.key();
            drop(state.apply(action));
            by_stage
                .check(state.queue_manager(), key.as_slice())
                .map_err(refusal)?;
        }
    }
    Ok(stages)
}

/// A dump may have a `RESET` after each channel, and no definition depends on it.
const fn separates(statement: &Statement) -> bool {
    runs_alone(statement) && !matches!(statement, Statement::ResetChannel { .. })
}
