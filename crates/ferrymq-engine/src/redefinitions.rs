//! Names that are resolved after their authority check: by another member, for a report, or for a retry. If the name has been
//! redefined since, the putter must still be allowed to put there. Otherwise the earlier check stands, whatever the records say now.

use std::time::Duration;

use ferrymq_authority::{Putter, records_decide};
use ferrymq_objects::{DefinitionType, Queue, QueueManager, Target};
use ferrymq_types::{InternalProperty, Properties, QueueName, ReasonCode, Timestamp};

use crate::api::ObjectName;

/// A definition has the time of another node's clock, and reaches each node a little later.
const DEFINITION_MARGIN: Duration = Duration::from_secs(60);

/// When a name got its present meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Defined {
    /// The last change of the aliases and remote queues through which it leads.
    Redirected(Timestamp),
    /// The creation of its queue, or of the transmission queue that it takes.
    Created(Timestamp),
    /// The creation of its dynamic queue.
    Dynamic(Timestamp),
    /// Only another member of the uniform cluster knows.
    OnMember,
    /// It leads to nothing that has a time.
    Undated,
}

impl Defined {
    pub(crate) fn of(objects: &QueueManager, name: &ObjectName) -> Self {
        let Some((definitions, leaves)) = definitions_of(objects, name) else {
            return Self::OnMember;
        };
        let altered = definitions.iter().filter_map(|it| match it {
            // A hand-over makes the name of a former member an alias, and its queues keep their meaning.
            Queue::Remote(alias) if alias.remote_name.is_none() && !leaves => None,
            Queue::Remote(_) | Queue::Alias(_) => Some(it.base().altered),
            Queue::Local(_) | Queue::Model(_) => None,
        });
        if let Some(altered) = altered.max() {
            return Self::Redirected(altered);
        }
        let created = definitions.iter().filter_map(|it| match it {
            Queue::Local(queue) => Some((queue.created, is_dynamic(it))),
            Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_) => None,
        });
        // A further instance of a cluster queue does not make the queue new.
        match created.min() {
            Some((created, false)) => Self::Created(created),
            Some((created, true)) if !leaves => Self::Dynamic(created),
            Some(_) | None => Self::Undated,
        }
    }
}

/// The known definitions through which a name leads, and whether it ends on a transmission queue. `None` for a queue that only
/// another member of the uniform cluster has.
fn definitions_of<'a>(
    objects: &'a QueueManager,
    name: &ObjectName,
) -> Option<(Vec<&'a Queue>, bool)> {
    let Ok(resolution) = objects.resolve_for_output(&name.queue, name.queue_manager.as_ref())
    else {
        return Some((Vec::new(), false));
    };
    let mut definitions = resolution.path;
    let Target::Cluster(cluster) = &resolution.target else {
        return Some((
            definitions,
            matches!(resolution.target, Target::Remote { .. }),
        ));
    };
    for place in &cluster.places {
        if let Some(instance) = place.queue {
            definitions.push(&instance.definition);
        } else if objects.is_uniform_peer(&place.member.queue_manager) {
            let own = objects.queues.get(&cluster.queue);
            definitions.push(own.filter(|it| is_shared(it))?);
        }
    }
    Some((definitions, false))
}

fn is_dynamic(queue: &Queue) -> bool {
    matches!(queue, Queue::Local(it) if it.definition_type != DefinitionType::Predefined)
}

/// Whether every member of the uniform cluster has this definition.
pub(crate) fn is_shared(queue: &Queue) -> bool {
    queue.base().is_shared() && !is_dynamic(queue)
}

/// Notes that the putter of a message named `queue`, and was checked for it at this time.
pub(crate) fn note_named(properties: &mut Properties, queue: &str, checked: Timestamp) {
    if Putter::of(properties).is_some() {
        let (time, queue) = (checked.as_millis().to_be_bytes(), QueueName::mq_form(queue));
        let stored = [&time[..], queue.as_bytes()].concat();
        properties.set_internal(InternalProperty::NamedDestination, stored.into());
    }
}

/// The time in that note. `None` if a definition or an operator chose `queue`, which needs no authority of the putter.
pub(crate) fn named_at(properties: &Properties, queue: &QueueName) -> Option<Timestamp> {
    let stored = properties.internal(InternalProperty::NamedDestination)?;
    let (time, named) = stored.split_first_chunk()?;
    (named == queue.mq_name().as_bytes()).then(|| Timestamp::from_millis(u64::from_be_bytes(*time)))
}

/// 2035 if the putter named this destination, it has been redefined since, and the putter may not put there now.
pub(crate) fn check_named(
    objects: &QueueManager,
    properties: &Properties,
    name: &ObjectName,
) -> Result<(), ReasonCode> {
    let Some(checked) = named_at(properties, &name.queue).filter(|_| records_decide(objects))
    else {
        return Ok(());
    };
    let is_redefined = match Defined::of(objects, name) {
        Defined::Redirected(time) | Defined::Created(time) => {
            time.saturating_add(DEFINITION_MARGIN) > checked
        }
        // The creator of a dynamic queue needs no record, and the other member checks for itself.
        Defined::Dynamic(_) | Defined::OnMember | Defined::Undated => false,
    };
    let addressed = (&name.queue, name.queue_manager.as_ref());
    if is_redefined && Putter::of(properties).is_some_and(|it| !it.may_reach(objects, addressed)) {
        return Err(ReasonCode::NOT_AUTHORIZED);
    }
    Ok(())
}
