//! The commands that divide a script into stages, and those that empty a queue.

use ferrymq_mqsc::Statement;
use ferrymq_objects::{DeleteKind, ObjectKind};
use ferrymq_types::QueueName;

/// Whether a command cannot be part of a plan, although later definitions may depend on it.
#[must_use]
pub const fn runs_alone(statement: &Statement) -> bool {
    match statement {
        Statement::Delete { purge: true, .. }
        | Statement::MoveQueue { .. }
        | Statement::ClearQueue { .. }
        | Statement::ClearTopic { .. }
        | Statement::StopChannel { .. }
        | Statement::ResetChannel { .. }
        | Statement::ResolveChannel { .. }
        | Statement::StopConnection { .. }
        | Statement::StopListener { .. }
        | Statement::Suspension { .. }
        | Statement::RemoveFromCluster { .. } => true,
        Statement::Define { .. }
        | Statement::Alter { .. }
        | Statement::AlterQueueManager { .. }
        | Statement::Delete { .. }
        | Statement::ChangeAuthorities { .. }
        | Statement::SetChannelRule { .. }
        | Statement::NotSupported { .. }
        | Statement::Display(_)
        | Statement::DisplayAuthorities(_)
        | Statement::DisplayRights(_)
        | Statement::CheckChannel { .. }
        | Statement::StartListener { .. }
        | Statement::StartChannel { .. }
        | Statement::PingChannel { .. }
        | Statement::PingQueueManager
        | Statement::RefreshSecurity
        | Statement::RefreshCluster
        | Statement::End => false,
    }
}

/// The queue whose messages a command discards.
#[must_use]
pub fn purged_queue(statement: &Statement) -> Option<QueueName> {
    if let Statement::ClearQueue { name } = statement {
        Some(name.clone())
    } else if let Statement::Delete {
        name, purge: true, ..
    } = statement
    {
        QueueName::new(name).ok()
    } else {
        None
    }
}

/// The queue whose messages a command discards or moves.
#[must_use]
pub fn emptied_queue(statement: &Statement) -> Option<QueueName> {
    if let Statement::MoveQueue { from, .. } = statement {
        return Some(from.clone());
    }
    purged_queue(statement)
}

/// As [`emptied_queue`], or the queue that a `DELETE QLOCAL` without `PURGE` expects to be empty.
#[must_use]
pub fn queue_to_empty(statement: &Statement) -> Option<QueueName> {
    if let Statement::Delete {
        kind: DeleteKind::Kind(ObjectKind::LocalQueue),
        name,
        ..
    } = statement
    {
        return QueueName::new(name).ok();
    }
    emptied_queue(statement)
}
