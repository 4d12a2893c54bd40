//! Applies a change of a dead-letter rule or a redelivery policy to a copy of the definitions.

use std::sync::Arc;

use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_mqsc::{Answer, Command, dead_letter_problem};
use ferrymq_objects::{Definitions, ObjectKind, QueueManager};
use ferrymq_types::ReasonCode;

use super::{CommandServer, Executor, changed_object};

/// The result of a command that has not been run.
pub(crate) struct Proposal {
    pub(crate) definitions: Arc<QueueManager>,
    /// The other members of a uniform cluster that it changes.
    pub(crate) other_members: Vec<String>,
    /// Empty if there is none.
    pub(crate) warning: String,
}

/// Fails with the answer that the command would get.
pub(crate) fn propose(
    server: &Arc<CommandServer>,
    local: &LocalQueueManager,
    (text, serviced_queue): (&str, &str),
    who: &str,
    seen: Option<u64>,
) -> Result<Proposal, Box<Answer>> {
    let statement =
        ferrymq_mqsc::parse(text).map_err(|error| Box::new(Answer::syntax(text, &error)))?;
    statement.check_against(&local.handle.objects())?;
    let unsupported = || Box::new(Answer::not_supported("a preview of this command"));
    let action = statement.action().ok_or_else(unsupported)?;
    let is_of_dead_letters = |(kind, _): &(ObjectKind, &str)| {
        matches!(kind, ObjectKind::DeadLetterRule | ObjectKind::Redelivery)
    };
    let Some((kind, name)) = changed_object(&action).filter(is_of_dead_letters) else {
        let (definitions, (kind, name)) = (
            local.handle.objects(),
            action.deleted().ok_or_else(unsupported)?,
        );
        let warning = server
            .dependants_warning(&definitions, (kind, name))
            .unwrap_or_default();
        return Ok(Proposal {
            definitions,
            other_members: Vec::new(),
            warning,
        });
    };
    let executor = Executor {
        server,
        local,
        who,
        asker: None,
        seen: seen.unwrap_or_else(|| server.host().applied()),
    };
    let service = Command::new("ALTER", "QLOCAL", serviced_queue).set("DLQSVC", "YES");
    let service = ferrymq_mqsc::parse(service.text())
        .ok()
        .filter(|_| !serviced_queue.is_empty());
    let before = server.host().metadata().definitions();
    let mut after = Definitions::clone(&before);
    for action in service
        .and_then(|it| it.action())
        .into_iter()
        .chain([action.clone()])
    {
        after
            .apply(
                after.applied_index.saturating_add(1),
                &executor.command(action)?,
            )
            .map_err(|refused| Box::new(Answer::refused(&refused)))?;
    }
    let me = local.handle.name();
    let gone = || Box::new(Answer::failed(ReasonCode::Q_MGR_NOT_AVAILABLE, me.as_str()));
    let definitions = after.queue_managers.remove(me).ok_or_else(gone)?;
    let changed = after.queue_managers.iter().filter(|(name, new)| {
        before.queue_managers.get(*name).is_some_and(|old| {
            old.dead_letter_rules != new.dead_letter_rules || old.redelivery != new.redelivery
        })
    });
    Ok(Proposal {
        other_members: changed.map(|(name, _)| name.to_string()).collect(),
        warning: dead_letter_problem(&definitions, kind, name).unwrap_or_default(),
        definitions,
    })
}
