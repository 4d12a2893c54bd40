//! What a queue manager remembers of its users' authorities: the answers of the records, and who made each dynamic queue.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, OnceLock};

use ferrymq_authority::{
    Addressed, Arrival, ObjectName, Putter, Refusal, User, is_own_queue_name, topic_objects,
};
use ferrymq_metadata::AppliedDefinitions;
use ferrymq_objects::{Authority, AuthorityObject, QueueManager, TopicTree};
use ferrymq_types::{QueueManagerName, QueueName, TemporaryName};
use parking_lot::Mutex;
use tokio::sync::watch;

/// Answers that are kept; beyond it all are forgotten and found again.
const ANSWERS_MAX: usize = 10_000;

/// Dynamic queues of which it is known who made them; beyond it the oldest temporary one, or else the first by name, is forgotten, and records alone decide of it.
const MAKERS_MAX: usize = 100_000;

/// What was asked before, for the definitions as they are.
#[derive(Debug, Default)]
struct Answers {
    objects: Option<Arc<QueueManager>>,
    rights: BTreeMap<(Arc<User>, ObjectName), Arc<BTreeSet<Authority>>>,
    topics: Option<Arc<TopicTree>>,
}

impl Answers {
    /// Forgets what was found for other definitions.
    fn renew(&mut self, objects: &Arc<QueueManager>) {
        let is_same = self.objects.as_ref();
        if !is_same.is_some_and(|o| Arc::ptr_eq(o, objects)) {
            *self = Self {
                objects: Some(Arc::clone(objects)),
                ..Self::default()
            };
        }
    }
}

#[derive(Debug, Default)]
struct Makers {
    users: BTreeMap<QueueName, Arc<User>>,
    /// The generated names of temporary queues among them, oldest first.
    temporary: VecDeque<QueueName>,
}

/// The authorities of a queue manager's users.
#[derive(Debug, Default)]
pub struct Authorities {
    answers: Mutex<Answers>,
    /// Who made a dynamic queue may do everything with it.
    makers: Mutex<Makers>,
    definitions: OnceLock<watch::Receiver<AppliedDefinitions>>,
    members: Mutex<Members>,
}

/// The definitions of the other members that puts have led to, as of one index of the metadata log.
#[derive(Debug, Default)]
struct Members {
    index: u64,
    objects: BTreeMap<QueueManagerName, Option<Arc<QueueManager>>>,
}

impl Authorities {
    /// Gives it the definitions of all queue managers, before it serves.
    pub fn follow(&self, definitions: watch::Receiver<AppliedDefinitions>) {
        self.definitions.get_or_init(|| definitions);
    }

    /// Changes whenever [`Self::arrivals`] may.
    pub fn members_index(&self) -> u64 {
        self.definitions.get().map_or(0, |it| it.borrow().index)
    }

    /// A user as its messages record it, with the groups that count on any queue manager of the cluster.
    pub fn putter(&self, objects: &QueueManager, user: &User) -> Putter {
        let applied = self.definitions.get().map(|it| it.borrow().clone());
        let others = applied
            .iter()
            .flat_map(|it| it.definitions.queue_managers.values());
        Putter::new(
            Vec::from_iter(others.map(|it| &**it).chain([objects])),
            user,
        )
    }

    /// Where a put arrives on other members of the uniform cluster.
    pub fn arrivals(&self, objects: &QueueManager, name: Addressed<'_>) -> Vec<Arrival> {
        ferrymq_authority::arrivals(objects, name, |member| {
            let applied = self.definitions.get()?.borrow().clone();
            let mut members = self.members.lock();
            if members.index != applied.index {
                members.index = applied.index;
                members.objects.clear();
            }
            let known = members.objects.entry(member.clone());
            known
                .or_insert_with(|| applied.definitions.known_by(member))
                .clone()
        })
    }

    /// Forgets what was found. `REFRESH SECURITY`.
    pub fn forget(&self) {
        *self.answers.lock() = Answers::default();
    }

    /// Remembers who made a dynamic queue: it may do everything with it, as long as this process runs.
    ///
    /// Source: IBM MQ, "Authorizations for MQI calls": the user who opens a model queue is given all authorities for the new one.
    pub fn made(&self, queue: QueueName, user: &Arc<User>) {
        let mut makers = self.makers.lock();
        if makers.users.len() >= MAKERS_MAX {
            match makers.temporary.pop_front() {
                Some(oldest) => drop(makers.users.remove(&oldest)),
                None => drop(makers.users.pop_first()),
            }
        }
        let is_new = makers
            .users
            .insert(queue.clone(), Arc::clone(user))
            .is_none();
        if is_new && TemporaryName::of(queue.as_str()).is_some() {
            makers.temporary.push_back(queue);
        }
    }

    /// Whether another user created a temporary queue of this name. The name itself has only a hash of the user.
    pub fn is_temporary_name_of_other(&self, name: &QueueName, user: &User) -> bool {
        let makers = self.makers.lock();
        let found = makers.users.get_key_value(name);
        found.is_some_and(|(made, maker)| {
            TemporaryName::of(made.as_str()).is_some() && maker.name != user.name
        })
    }

    pub(crate) fn has_made(
        &self,
        objects: &QueueManager,
        user: &User,
        (kind, name): &ObjectName,
    ) -> bool {
        // What a command defined is not what was made once under its name.
        *kind == AuthorityObject::Queue
            && QueueName::new(name).is_ok_and(|name| {
                let maker = self.makers.lock().users.get(&name).cloned();
                maker.is_some_and(|m| m.name == user.name)
                    && !objects.queues.contains_key(&name)
                    && !is_own_queue_name(objects, &name)
            })
    }

    pub(crate) fn rights(
        &self,
        objects: &Arc<QueueManager>,
        user: &Arc<User>,
        object: &ObjectName,
    ) -> Arc<BTreeSet<Authority>> {
        let mut answers = self.answers.lock();
        answers.renew(objects);
        if answers.rights.len() >= ANSWERS_MAX {
            answers.rights.clear();
        }
        let question = (Arc::clone(user), object.clone());
        let answer = answers.rights.entry(question).or_insert_with(|| {
            let (kind, name) = object;
            Arc::new(ferrymq_authority::rights(objects, user, *kind, name))
        });
        Arc::clone(answer)
    }

    /// [`topic_objects`], with a cached tree.
    pub(crate) fn topic_objects(
        &self,
        objects: &Arc<QueueManager>,
        topic: &str,
    ) -> Vec<ObjectName> {
        let tree = {
            let mut answers = self.answers.lock();
            answers.renew(objects);
            let topics = &mut answers.topics;
            Arc::clone(topics.get_or_insert_with(|| Arc::new(TopicTree::new(objects))))
        };
        topic_objects(&tree, topic)
    }

    /// Whether a user may do all of `wanted` with an object, which any one of `names` decides.
    pub fn check(
        &self,
        objects: &Arc<QueueManager>,
        user: &Arc<User>,
        names: &[ObjectName],
        wanted: &BTreeSet<Authority>,
    ) -> Result<(), Refusal> {
        let allows = |name| {
            self.rights(objects, user, name).is_superset(wanted)
                // With CHG, the creator could name any queue as `BOQNAME`.
                || (!wanted.contains(&Authority::Change) && self.has_made(objects, user, name))
        };
        if names.iter().any(allows) {
            return Ok(());
        }
        ferrymq_authority::check(objects, user, names, wanted)
    }
}
