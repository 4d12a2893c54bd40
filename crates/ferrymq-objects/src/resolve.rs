//! From the names of an open to the queue that it means: first the queue manager, then the queue, with what is known here.
//!
//! Source: IBM MQ, "Name resolution".

use ferrymq_types::{QueueManagerName, QueueName, ReasonCode, TemporaryName};

use crate::clusters::{ClusterMember, ClusterQueue};
use crate::queue::{AliasQueue, DefinitionType, LocalQueue, Queue, TargetType, Usage, as_local};
use crate::queue_manager::QueueManager;

/// The name to which cluster members send their publications. There is no such queue: what arrives for it is published.
pub const PUBLICATIONS: &str = "SYSTEM.INTER.QMGR.PUBS";

/// Never the default transmission queue.
const CLUSTER_TRANSMISSION_QUEUE: &str = "SYSTEM.CLUSTER.TRANSMIT.QUEUE";

/// Where a message goes that is put to a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resolution<'a> {
    /// The definitions gone through, in their order: a queue-manager alias, an alias, a remote definition, the local queue or
    /// transmission queue at the end. `PUT(DISABLED)` on any of them refuses the put; `DEFPRTY` and `DEFPSIST` are those of
    /// the first.
    pub path: Vec<&'a Queue>,
    /// The end of the path.
    pub target: Target<'a>,
}

/// The end of a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target<'a> {
    /// A queue here.
    Local(&'a LocalQueue),
    /// A queue elsewhere.
    Remote {
        /// Where the message waits for its channel.
        transmission_queue: &'a LocalQueue,
        /// `RemoteQName` of its transmission header.
        remote_queue: QueueName,
        /// `RemoteQMgrName` of its transmission header.
        remote_queue_manager: QueueManagerName,
    },
    /// A queue of a cluster. Whoever puts chooses a place and goes on with [`QueueManager::resolve_at`].
    Cluster(ClusterTarget<'a>),
}

/// A queue that a cluster has, or a queue manager in one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterTarget<'a> {
    /// `RemoteQName`.
    pub queue: QueueName,
    /// `RemoteQMgrName`, where the names that were given say it; otherwise it is that of the place.
    pub queue_manager: Option<QueueManagerName>,
    /// Where it can go: at least one.
    pub places: Vec<Place<'a>>,
}

/// One place where a message for a cluster can go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place<'a> {
    /// The queue manager.
    pub member: &'a ClusterMember,
    /// The queue there, or the alias of a queue manager; `None` if the queue manager itself was named.
    pub queue: Option<&'a ClusterQueue>,
}

/// Whether the queue managers of a cluster may be chosen from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Choice {
    Yes,
    /// The names say that it is the queue here.
    No,
}

/// A queue manager alias that stands for no queue manager.
const fn is_blank_alias(queue: &Queue) -> bool {
    matches!(queue, Queue::Remote(it) if it.remote_name.is_none() && it.remote_queue_manager.is_none())
}

impl QueueManager {
    fn is_me(&self, name: &QueueManagerName) -> bool {
        *name == self.attributes.name
    }

    /// The queue that an open of `name` reaches.
    fn queue_named(&self, name: &QueueName) -> Option<&Queue> {
        self.queue(name).or_else(|| self.former_target(name))
    }

    /// Whether a name means this queue manager: its own, or a queue manager alias with that or a blank `RQMNAME`.
    #[must_use]
    pub fn answers_to(&self, name: &QueueManagerName) -> bool {
        self.is_me(self.real_name(Some(name)))
    }

    /// The queue manager that a name means after a queue manager alias. No name, or a blank `RQMNAME`, means this one.
    #[must_use]
    pub fn real_name<'a>(&'a self, name: Option<&'a QueueManagerName>) -> &'a QueueManagerName {
        let me = &self.attributes.name;
        let Some(name) = name.filter(|it| *it != me) else {
            return me;
        };
        match self.named_after(name) {
            Some(Queue::Remote(alias)) if alias.remote_name.is_none() => {
                alias.remote_queue_manager.as_ref().unwrap_or(me)
            }
            Some(_) | None => name,
        }
    }

    /// Resolves the names of a put or of an open for output.
    ///
    /// A queue-manager alias without RQMNAME stands for no queue manager: the queue is looked for as if none had been given.
    ///
    /// # Errors
    /// 2085 for a queue that is not known; 2082, 2001 for an alias whose target is missing or is an alias; 2184 for a remote
    /// definition without RNAME; 2087 for a queue manager that is not known; 2091, 2092, 2196 for a transmission queue that is
    /// no local queue, has another USAGE, or is missing; 2197, 2198, 2199 for a bad default transmission queue.
    pub fn resolve_for_output(
        &self,
        queue: &QueueName,
        object_queue_manager: Option<&QueueManagerName>,
    ) -> Result<Resolution<'_>, ReasonCode> {
        let mut path = Vec::new();
        let target = match object_queue_manager {
            None => self.resolve_queue(queue, Choice::Yes, &mut path)?,
            Some(name) if self.is_me(name) => self.resolve_queue(queue, Choice::No, &mut path)?,
            Some(name) => self.resolve_queue_manager(queue, name, &mut path)?,
        };
        Ok(Resolution { path, target })
    }

    /// The queue with a queue manager's name. An application's dynamic queue does not count: it would block the way there. Nor does the
    /// alias of a member that has handed over, if a member has that name.
    fn named_after(&self, name: &QueueManagerName) -> Option<&Queue> {
        let found = self.queues.get(&name.as_queue_name());
        let found = found.filter(|it| !(is_blank_alias(it) && self.is_uniform_peer(name)));
        found.filter(|found| {
            as_local(found).is_none_or(|local| {
                local.definition_type == DefinitionType::Predefined || check_usage(local).is_ok()
            })
        })
    }

    /// Whether `name` is a member that is handing over, and `queue` one that every member has.
    fn stands_in_for(&self, name: &QueueManagerName, queue: &QueueName) -> bool {
        let is_leaving = |it: &ClusterMember| it.queue_manager == *name && it.is_suspended;
        (self.queues.get(&name.as_queue_name())).is_some_and(is_blank_alias)
            && self.uniform_peers().any(|it| is_leaving(it))
            && (self.resolve_for_input(queue)).is_ok_and(|it| self.is_one_in_cluster(it.0))
    }

    /// Step A: a queue manager that is not this one.
    fn resolve_queue_manager<'a>(
        &'a self,
        queue: &QueueName,
        name: &QueueManagerName,
        path: &mut Vec<&'a Queue>,
    ) -> Result<Target<'a>, ReasonCode> {
        if self.stands_in_for(name, queue) {
            return self.resolve_queue(queue, Choice::No, path);
        }
        // The cluster's own messages take its channels, even if a transmission queue has the name of the queue manager.
        if queue.as_str() == PUBLICATIONS
            && let Some(target) = self.ways_to(queue, name)
        {
            return Ok(target);
        }
        let Some(found) = self.named_after(name) else {
            return self.remote(None, queue, name, path);
        };
        match found {
            Queue::Local(local) => {
                let transmission_queue = check_usage(local)?;
                path.push(found);
                Ok(Target::Remote {
                    transmission_queue,
                    remote_queue: queue.clone(),
                    remote_queue_manager: name.clone(),
                })
            }
            Queue::Alias(_) | Queue::Model(_) => Err(ReasonCode::UNKNOWN_REMOTE_Q_MGR),
            Queue::Remote(alias) => {
                if alias.remote_name.is_some() {
                    return Err(ReasonCode::UNKNOWN_REMOTE_Q_MGR);
                }
                path.push(found);
                match &alias.remote_queue_manager {
                    None => self.resolve_queue(queue, Choice::Yes, path),
                    Some(real) if self.is_me(real) => self.resolve_queue(queue, Choice::No, path),
                    Some(real) => self.remote(alias.transmission_queue.as_ref(), queue, real, path),
                }
            }
        }
    }

    /// Step B: a queue, as this queue manager knows it.
    fn resolve_queue<'a>(
        &'a self,
        queue: &QueueName,
        choice: Choice,
        path: &mut Vec<&'a Queue>,
    ) -> Result<Target<'a>, ReasonCode> {
        if choice == Choice::Yes
            && let Some(target) = self.in_clusters(queue)
        {
            return Ok(target);
        }
        let Some(found) = self.queue_named(queue) else {
            return (self.temporary_queue_of_peer(queue)).ok_or(ReasonCode::UNKNOWN_OBJECT_NAME);
        };
        match found {
            Queue::Local(_) | Queue::Remote(_) => self.resolve_base(found, path),
            // Only an open makes a queue from it.
            Queue::Model(_) => Err(OPTION_NOT_VALID_FOR_TYPE),
            Queue::Alias(alias) => {
                path.push(found);
                // Its target may be known by a cluster alone.
                let choose = alias
                    .target
                    .as_ref()
                    .filter(|target| choice == Choice::Yes || !self.queues.contains_key(*target));
                if let Some(target) = choose.and_then(|target| self.in_clusters(target)) {
                    return Ok(target);
                }
                let base = self.alias_base(alias)?;
                self.resolve_base(base, path)
            }
        }
    }

    /// The ways to the member of the uniform cluster that generated this name for a JMS temporary queue. They apply even if this
    /// queue manager was named, as it is in a request that was sent through it.
    fn temporary_queue_of_peer(&self, queue: &QueueName) -> Option<Target<'_>> {
        let name = TemporaryName::of(queue.as_str())
            .filter(|name| name.is_jms() && !name.is_from(&self.attributes.name))?;
        let mut peers = self.uniform_peers().map(|peer| &peer.queue_manager);
        self.ways_to(queue, peers.find(|peer| name.is_from(peer))?)
    }

    /// The places where clusters have a queue. A definition here that no cluster knows comes before them.
    fn in_clusters(&self, queue: &QueueName) -> Option<Target<'_>> {
        let found = self.clusters.queues.get(queue)?;
        let is_hidden = self.queues.contains_key(queue) && !found.iter().any(|q| q.member.is_local);
        let named = found
            .iter()
            .filter(|it| !queue.collides_with(&it.definition.base().name));
        let places: Vec<_> = named.map(place_of_queue).collect();
        (!is_hidden && !places.is_empty()).then(|| {
            Target::Cluster(ClusterTarget {
                queue: queue.clone(),
                queue_manager: None,
                places,
            })
        })
    }

    /// The ways through clusters to a queue manager, or to one that has an alias of this name.
    fn ways_to(&self, queue: &QueueName, queue_manager: &QueueManagerName) -> Option<Target<'_>> {
        let ways = self.clusters.ways.get(queue_manager).into_iter().flatten();
        let mut places: Vec<Place<'_>> = ways
            .map(|member| Place {
                member,
                queue: None,
            })
            .collect();
        if places.is_empty() {
            let aliases = self.clusters.queues.get(&queue_manager.as_queue_name());
            let aliases = aliases
                .into_iter()
                .flatten()
                .filter(|q| match &*q.definition {
                    Queue::Remote(q) => q.remote_name.is_none(),
                    Queue::Local(_) | Queue::Alias(_) | Queue::Model(_) => false,
                });
            places.extend(aliases.map(place_of_queue));
        }
        (!places.is_empty()).then(|| {
            Target::Cluster(ClusterTarget {
                queue: queue.clone(),
                queue_manager: Some(queue_manager.clone()),
                places,
            })
        })
    }

    /// Goes on from a queue of a cluster to the place that was chosen: the definition here, or the transmission queue of the channel
    /// that leads there. The queue manager's own place may lead to a cluster once more, where it is an alias.
    ///
    /// # Errors
    /// As [`QueueManager::resolve_for_output`]; 2196 if the channel has no transmission queue.
    pub fn resolve_at<'a>(
        &'a self,
        mut path: Vec<&'a Queue>,
        target: ClusterTarget<'a>,
        place: Place<'a>,
    ) -> Result<Resolution<'a>, ReasonCode> {
        if place.member.is_local {
            let through_alias = matches!(path.last(), Some(Queue::Alias(_)));
            let end = match self.queue(&target.queue) {
                Some(found) if through_alias => self.resolve_base(found, &mut path)?,
                Some(_) | None => self.resolve_queue(&target.queue, Choice::No, &mut path)?,
            };
            return Ok(Resolution { path, target: end });
        }
        path.extend(place.queue.map(|q| &*q.definition));
        let name = &place.member.channel.transmission_queue;
        let found = self.queue(name).ok_or(ReasonCode::UNKNOWN_XMIT_Q)?;
        let local = as_local(found).ok_or(ReasonCode::XMIT_Q_TYPE_ERROR)?;
        let transmission_queue = check_usage(local)?;
        path.push(found);
        let queue_manager = target.queue_manager;
        Ok(Resolution {
            path,
            target: Target::Remote {
                transmission_queue,
                remote_queue: target.queue,
                remote_queue_manager: queue_manager
                    .unwrap_or_else(|| place.member.queue_manager.clone()),
            },
        })
    }

    /// What an alias points at. An alias leads one step.
    fn alias_base(&self, alias: &AliasQueue) -> Result<&Queue, ReasonCode> {
        match alias.target_type {
            TargetType::Queue => {}
            // What is put to it is published: that is no put to a queue.
            TargetType::Topic => return Err(ReasonCode::ALIAS_BASE_Q_TYPE_ERROR),
        }
        alias
            .target
            .as_ref()
            .and_then(|t| self.queue_named(t))
            .ok_or(ReasonCode::UNKNOWN_ALIAS_BASE_Q)
    }

    /// A definition that an open or an alias came to.
    fn resolve_base<'a>(
        &'a self,
        found: &'a Queue,
        path: &mut Vec<&'a Queue>,
    ) -> Result<Target<'a>, ReasonCode> {
        match found {
            Queue::Alias(_) | Queue::Model(_) => Err(ReasonCode::ALIAS_BASE_Q_TYPE_ERROR),
            Queue::Local(local) => {
                path.push(found);
                Ok(Target::Local(local))
            }
            Queue::Remote(remote) => {
                let name = remote
                    .remote_name
                    .as_ref()
                    .ok_or(ReasonCode::REMOTE_Q_NAME_ERROR)?;
                let queue_manager = remote
                    .remote_queue_manager
                    .as_ref()
                    .filter(|n| !self.is_me(n))
                    .ok_or(ReasonCode::UNKNOWN_REMOTE_Q_MGR)?;
                path.push(found);
                self.remote(
                    remote.transmission_queue.as_ref(),
                    name,
                    queue_manager,
                    path,
                )
            }
        }
    }

    /// A queue at another queue manager: through the transmission queue that the definition names, else the one named like
    /// the queue manager, else through a cluster, else the default one.
    fn remote<'a>(
        &'a self,
        named: Option<&QueueName>,
        queue: &QueueName,
        queue_manager: &QueueManagerName,
        path: &mut Vec<&'a Queue>,
    ) -> Result<Target<'a>, ReasonCode> {
        let found = match named {
            Some(name) => self.queue(name).ok_or(ReasonCode::UNKNOWN_XMIT_Q)?,
            None => match self.named_after(queue_manager) {
                Some(found) => found,
                None => {
                    return match self.ways_to(queue, queue_manager) {
                        Some(target) => Ok(target),
                        None => self.default_remote(queue, queue_manager, path),
                    };
                }
            },
        };
        let local = as_local(found).ok_or(ReasonCode::XMIT_Q_TYPE_ERROR)?;
        let transmission_queue = check_usage(local)?;
        path.push(found);
        Ok(Target::Remote {
            transmission_queue,
            remote_queue: queue.clone(),
            remote_queue_manager: queue_manager.clone(),
        })
    }

    fn default_remote<'a>(
        &'a self,
        queue: &QueueName,
        queue_manager: &QueueManagerName,
        path: &mut Vec<&'a Queue>,
    ) -> Result<Target<'a>, ReasonCode> {
        let name = self
            .attributes
            .default_transmission_queue
            .as_ref()
            .ok_or(ReasonCode::UNKNOWN_REMOTE_Q_MGR)?;
        if name.as_str() == CLUSTER_TRANSMISSION_QUEUE {
            return Err(ReasonCode::DEF_XMIT_Q_USAGE_ERROR);
        }
        let found = self
            .queues
            .get(name)
            .ok_or(ReasonCode::UNKNOWN_DEF_XMIT_Q)?;
        let local = as_local(found).ok_or(ReasonCode::DEF_XMIT_Q_TYPE_ERROR)?;
        let transmission_queue =
            check_usage(local).map_err(|_| ReasonCode::DEF_XMIT_Q_USAGE_ERROR)?;
        path.push(found);
        Ok(Target::Remote {
            transmission_queue,
            remote_queue: queue.clone(),
            remote_queue_manager: queue_manager.clone(),
        })
    }

    /// Resolves the name of an open for input, browse or set: it must end at a local queue. With it comes the alias that led
    /// there, whose `GET` counts too.
    ///
    /// # Errors
    /// 2085 for a queue that is not known; 2082, 2001 for an alias whose target is missing or is an alias; 2045
    /// (`MQRC_OPTION_NOT_VALID_FOR_TYPE`) for a remote definition, directly or through an alias, and for a model.
    pub fn resolve_for_input(
        &self,
        queue: &QueueName,
    ) -> Result<(&LocalQueue, Option<&AliasQueue>), ReasonCode> {
        let found = self
            .queue_named(queue)
            .ok_or(ReasonCode::UNKNOWN_OBJECT_NAME)?;
        match found {
            Queue::Local(local) => Ok((local, None)),
            Queue::Remote(_) | Queue::Model(_) => Err(OPTION_NOT_VALID_FOR_TYPE),
            Queue::Alias(alias) => match self.alias_base(alias)? {
                Queue::Local(local) => Ok((local, Some(alias))),
                Queue::Remote(_) => Err(OPTION_NOT_VALID_FOR_TYPE),
                Queue::Alias(_) | Queue::Model(_) => Err(ReasonCode::ALIAS_BASE_Q_TYPE_ERROR),
            },
        }
    }

    /// The reply-to names that a put writes into the descriptor. With a queue manager given they stay; otherwise the name of a
    /// remote definition (a reply-to alias) is replaced by its RNAME and RQMNAME, and any other queue is one of this queue
    /// manager. A blank RNAME leaves the queue name, a blank RQMNAME means this queue manager.
    #[must_use]
    pub fn resolve_reply_to(
        &self,
        queue: &QueueName,
        queue_manager: Option<&QueueManagerName>,
    ) -> (QueueName, QueueManagerName) {
        if let Some(given) = queue_manager {
            return (queue.clone(), given.clone());
        }
        let me = &self.attributes.name;
        match self.queue(queue) {
            Some(Queue::Remote(alias)) => (
                alias.remote_name.as_ref().unwrap_or(queue).clone(),
                alias.remote_queue_manager.as_ref().unwrap_or(me).clone(),
            ),
            Some(Queue::Local(_) | Queue::Alias(_) | Queue::Model(_)) | None => {
                (queue.clone(), me.clone())
            }
        }
    }
}

fn place_of_queue(queue: &ClusterQueue) -> Place<'_> {
    Place {
        member: &queue.member,
        queue: Some(queue),
    }
}

/// `MQRC_OPTION_NOT_VALID_FOR_TYPE`.
const OPTION_NOT_VALID_FOR_TYPE: ReasonCode = ReasonCode::new(2045);

const fn check_usage(queue: &LocalQueue) -> Result<&LocalQueue, ReasonCode> {
    match queue.usage {
        Usage::Transmission => Ok(queue),
        Usage::Normal | Usage::Backout | Usage::DeadLetter | Usage::Expiry | Usage::Poison => {
            Err(ReasonCode::XMIT_Q_USAGE_ERROR)
        }
    }
}
