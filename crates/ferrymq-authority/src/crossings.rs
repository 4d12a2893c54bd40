//! Where a put arrives on other members of a uniform cluster. The member that accepts the put checks it for them too, so
//! that the application is refused as on one queue manager.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_objects::{Queue, QueueManager, Target};
use ferrymq_types::{QueueManagerName, QueueName};

use crate::routes::Addressed;

/// One trip over a channel between members.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Crossing {
    pub(crate) member: QueueManagerName,
    /// The names in the transmission header.
    pub(crate) queue: QueueName,
    pub(crate) queue_manager: QueueManagerName,
    is_named: bool,
}

/// A put as another member receives it.
#[derive(Debug, Clone)]
pub struct Arrival {
    objects: Arc<QueueManager>,
    crossing: Crossing,
}

impl Arrival {
    /// The definitions of that member.
    #[must_use]
    pub fn objects(&self) -> &QueueManager {
        &self.objects
    }

    /// The names that it resolves.
    #[must_use]
    pub const fn name(&self) -> Addressed<'_> {
        (&self.crossing.queue, Some(&self.crossing.queue_manager))
    }

    /// Whether the caller chose the queue. Otherwise an alias or a remote queue did, and authority for that covers its target.
    #[must_use]
    pub const fn is_named(&self) -> bool {
        self.crossing.is_named
    }
}

/// Every arrival to which a put can lead, also after several trips. `member` returns a member's definitions with its clusters.
#[must_use]
pub fn arrivals(
    objects: &QueueManager,
    name: Addressed<'_>,
    member: impl Fn(&QueueManagerName) -> Option<Arc<QueueManager>>,
) -> Vec<Arrival> {
    let mut open = crossings(objects, name);
    let (mut seen, mut found) = (BTreeSet::new(), Vec::new());
    while let Some(crossing) = open.pop() {
        if seen.insert(crossing.clone())
            && let Some(objects) = member(&crossing.member)
        {
            let arrival = Arrival { objects, crossing };
            for mut next in crossings(arrival.objects(), arrival.name()) {
                next.is_named &= arrival.is_named();
                open.push(next);
            }
            found.push(arrival);
        }
    }
    found
}

/// The first trips that a put can take.
pub(crate) fn crossings(objects: &QueueManager, (queue, named): Addressed<'_>) -> Vec<Crossing> {
    if objects.uniform_peers().next().is_none() {
        return Vec::new();
    }
    let resolution = objects.resolve_for_output(queue, named).ok();
    let Some((Target::Cluster(target), path)) = resolution.map(|it| (it.target, it.path)) else {
        let is_here = named.is_none_or(|name| objects.answers_to(name));
        return Vec::from_iter(by_transmission_queue(objects, queue).filter(|_| is_here));
    };
    let is_named = path
        .iter()
        .all(|step| matches!(step, Queue::Remote(alias) if alias.remote_name.is_none()));
    let members = target.places.iter().map(|it| &it.member.queue_manager);
    members
        .filter(|member| {
            objects
                .uniform_peers()
                .any(|it| it.queue_manager == **member)
        })
        .map(|member| Crossing {
            member: member.clone(),
            queue: target.queue.clone(),
            queue_manager: target.queue_manager.as_ref().unwrap_or(member).clone(),
            is_named,
        })
        .collect()
}

/// The trip of a remote queue whose `XMITQ` is that of a member. Such a queue is dynamic, so the definitions cannot resolve it.
fn by_transmission_queue(objects: &QueueManager, queue: &QueueName) -> Option<Crossing> {
    let mut found = objects.queues.get(queue)?;
    if let Queue::Alias(alias) = found {
        found = objects.queues.get(alias.target.as_ref()?)?;
    }
    let Queue::Remote(remote) = found else {
        return None;
    };
    let way = remote.transmission_queue.as_ref()?;
    let mut peers = objects.uniform_peers();
    let peer = peers.find(|it| it.channel.transmission_queue == *way)?;
    Some(Crossing {
        member: peer.queue_manager.clone(),
        queue: remote.remote_name.clone()?,
        queue_manager: remote.remote_queue_manager.clone()?,
        is_named: false,
    })
}
