//! Names that are resolved after their authority check: by another member, for a report, a retry or a subscription, or through a
//! handle. If the name has been redefined since, the putter must still be allowed to put there. Otherwise the earlier check stands.

use ferrymq_authority::{Putter, is_own_queue_name, records_decide};
use ferrymq_objects::{DefinitionType, Queue, QueueManager, Target};
use ferrymq_types::{
    InternalProperty, MessageDescriptor, Properties, QueueName, ReasonCode, Timestamp,
};

use crate::api::ObjectName;

/// A definition has the time of another node's clock, and reaches each node a little later.
const MARGIN_MILLIS: u64 = 60_000;

/// The time from which definitions count as newer than an authority check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Since(Timestamp);

impl Since {
    /// For a name that did not have to exist when it was checked.
    pub(crate) const EVER: Self = Self(Timestamp::ZERO);

    /// For a name that the putter chose. If its definition is a little older, the putter has passed the same check before.
    pub(crate) const fn around(checked: Timestamp) -> Self {
        Self(Timestamp::from_millis(
            checked.as_millis().saturating_sub(MARGIN_MILLIS),
        ))
    }

    /// For a name to which the putter may never have had access.
    pub(crate) const fn exactly(time: Timestamp) -> Self {
        Self(time)
    }

    fn includes(self, time: Timestamp) -> bool {
        self == Self::EVER || time > self.0
    }
}

/// Where a name ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// On a defined queue or transmission queue, created at this time.
    Queue(Timestamp),
    /// On a dynamic queue that an application may have created, at this time. Its creator needs no record.
    Dynamic(Timestamp),
    /// On a queue that only another member of the uniform cluster knows.
    OnMember,
    /// On a queue that the queue manager creates when it needs it, or at another queue manager of an MQ cluster.
    Undated,
    Unresolved,
}

/// The definitions that give a name its meaning.
#[derive(Debug)]
pub(crate) struct Meaning {
    /// The last change of the aliases and remote queues on the way. Authority for these covers whatever they lead to.
    renamed: Option<Timestamp>,
    /// The last change of the queue manager aliases on the way.
    rerouted: Option<Timestamp>,
    end: End,
}

impl Meaning {
    pub(crate) fn of(objects: &QueueManager, name: &ObjectName) -> Self {
        let (mut renamed, mut rerouted, mut end) = (None, None, End::Unresolved);
        if let Ok(resolution) = objects.resolve_for_output(&name.queue, name.queue_manager.as_ref())
        {
            let mut definitions = resolution.path;
            let is_known = add_instances(objects, &resolution.target, &mut definitions);
            let mut oldest = None;
            for definition in definitions {
                let altered = Some(definition.base().altered);
                match definition {
                    Queue::Remote(it) if it.remote_name.is_none() => {
                        rerouted = rerouted.max(altered)
                    }
                    Queue::Remote(_) | Queue::Alias(_) => renamed = renamed.max(altered),
                    // A further instance of a cluster queue does not make the queue new.
                    Queue::Local(it) if oldest.is_none_or(|(created, _)| it.created < created) => {
                        oldest = Some((it.created, definition));
                    }
                    Queue::Local(_) | Queue::Model(_) => {}
                }
            }
            end = match oldest {
                _ if !is_known => End::OnMember,
                Some((created, it)) if !is_dynamic(it) => End::Queue(created),
                Some((created, it)) if !is_own_queue_name(objects, &it.base().name) => {
                    End::Dynamic(created)
                }
                Some(_) | None => End::Undated,
            };
        }
        Self {
            renamed,
            rerouted,
            end,
        }
    }

    pub(crate) const fn end(&self) -> End {
        self.end
    }

    pub(crate) const fn is_renamed(&self) -> bool {
        self.renamed.is_some()
    }

    /// Whether the name may have got this meaning since then. What only another member knows, that member checks.
    pub(crate) fn is_newer(&self, since: Since) -> bool {
        let is_rerouted = self.rerouted.is_some_and(|it| since.includes(it));
        match (self.renamed, self.end) {
            (Some(renamed), _) => since.includes(renamed) || is_rerouted,
            (None, End::Queue(created)) => since.includes(created) || is_rerouted,
            (None, End::Dynamic(_)) => false,
            (None, End::OnMember) => since != Since::EVER && is_rerouted,
            (None, End::Undated) => since == Since::EVER || is_rerouted,
            (None, End::Unresolved) => true,
        }
    }
}

/// Adds the definitions of a cluster queue's instances. Returns whether those of all members of the uniform cluster are known.
fn add_instances<'a>(
    objects: &'a QueueManager,
    target: &Target<'a>,
    definitions: &mut Vec<&'a Queue>,
) -> bool {
    let Target::Cluster(cluster) = target else {
        return true;
    };
    let shared = objects
        .queues
        .get(&cluster.queue)
        .filter(|it| is_shared(it));
    cluster.places.iter().all(|place| {
        let is_member = objects.is_uniform_peer(&place.member.queue_manager);
        let instance = place.queue.map(|it| &*it.definition);
        let known = instance.or(shared.filter(|_| is_member));
        definitions.extend(known);
        known.is_some() || !is_member
    })
}

fn is_dynamic(queue: &Queue) -> bool {
    matches!(queue, Queue::Local(it) if it.definition_type != DefinitionType::Predefined)
}

/// Whether every member of the uniform cluster has this definition.
pub(crate) fn is_shared(queue: &Queue) -> bool {
    queue.base().is_shared() && !is_dynamic(queue)
}

/// Whether a put failed because its name leads nowhere. The putter is checked at the retry then.
pub(crate) const fn is_missing(reason: ReasonCode) -> bool {
    matches!(
        reason,
        ReasonCode::UNKNOWN_OBJECT_NAME | ReasonCode::UNKNOWN_REMOTE_Q_MGR
    )
}

/// Notes that a message is on its way to `queue`, and needs its putter's authority if that is redefined.
pub(crate) fn note_destination(properties: &mut Properties, queue: &str, since: Since) {
    if Putter::of(properties).is_some() {
        write_note(properties, queue, since);
    }
}

fn write_note(properties: &mut Properties, queue: &str, since: Since) {
    let (time, queue) = (since.0.as_millis().to_be_bytes(), QueueName::mq_form(queue));
    let stored = [&time[..], queue.as_bytes()].concat();
    properties.set_internal(InternalProperty::NamedDestination, stored.into());
}

/// The time in that note. `None` if a definition or an operator chose `queue`, which needs no authority of the putter.
pub(crate) fn noted_since(properties: &Properties, queue: &QueueName) -> Option<Since> {
    let stored = properties.internal(InternalProperty::NamedDestination)?;
    let (time, named) = stored.split_first_chunk()?;
    let time = Timestamp::from_millis(u64::from_be_bytes(*time));
    (named == queue.mq_name().as_bytes()).then_some(Since(time))
}

/// Makes the delivery of a report depend on the authority of the `original`'s putter.
pub fn note_report(original: &MessageDescriptor, report: &mut MessageDescriptor) {
    let origin = original.put_queue_manager.as_ref();
    let is_returning = origin.is_some_and(|it| it.as_str() == original.reply_to_queue_manager);
    let putter = Putter::of(&original.properties).and_then(Putter::for_reports);
    match &putter {
        Some(putter) => putter.record_in(&mut report.properties),
        None => drop(report.properties.take_internal(InternalProperty::Putter)),
    }
    let since = match putter {
        Some(putter) if putter.used_reply_alias() => return,
        Some(putter) if !putter.relies_on_receivers() => Since::EVER,
        Some(putter) if is_returning => {
            putter.returning().record_in(&mut report.properties);
            Since::exactly(original.put_time)
        }
        None if is_returning => return,
        // The queue manager where it was put has checked its user then.
        Some(_) | None => Since::exactly(original.put_time),
    };
    write_note(&mut report.properties, &original.reply_to_queue, since);
}

/// Whether the message's note, or else `since`, makes `name` a redefined one that is closed to its putter.
pub(crate) fn is_closed(
    objects: &QueueManager,
    descriptor: &MessageDescriptor,
    name: &ObjectName,
    since: Option<Since>,
) -> bool {
    let Some(since) = noted_since(&descriptor.properties, &name.queue).or(since) else {
        return false;
    };
    records_decide(objects)
        && Putter::of(&descriptor.properties).is_some_and(|putter| {
            Meaning::of(objects, name).is_newer(since)
                && !putter.may_deliver(
                    objects,
                    descriptor,
                    (&name.queue, name.queue_manager.as_ref()),
                )
        })
}
