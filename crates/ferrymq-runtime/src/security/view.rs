//! What authority records allow an operator whose roles do not allow a call.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_authority::{EVERYBODY, Putter, User, check_queue_enforceable};
use ferrymq_engine::{FALLBACK_QUEUE, Failure, REMOVED_QUEUE};
use ferrymq_objects::{Authority, AuthorityObject, AuthorityProfile, Entity, Queue, QueueManager};
use ferrymq_proto::status::CallError;
use ferrymq_types::{QueueName, Subscriber, TemporaryName};
use tonic::Request;
use tonic::metadata::{BinaryMetadataValue, MetadataMap};

use super::admission::{Check, Denial};
use super::principal::Principal;
use super::{Operation, Security, refused, targets};
use crate::authorities::{Access, Asker, lack_of, not_authorized};
use crate::authority_cache::Authorities;

/// The metadata in which a node names the user and groups of a limited view.
const FORWARDED_KEY: &str = "ferrymq-view-bin";

/// The first command version at which every node applies a forwarded view.
const VERSION: u32 = 14;

/// The queues of one queue manager that an administrative call may use. By default all, because a role has allowed the call.
#[derive(Debug, Clone, Default)]
pub struct View(Option<Arc<Limits>>);

#[derive(Debug)]
struct Limits {
    security: Arc<Security>,
    objects: Arc<QueueManager>,
    asker: Asker,
    /// The queue records of the user and its groups.
    records: Vec<(AuthorityProfile, BTreeSet<Authority>)>,
    answers: Authorities,
}

impl View {
    fn limited(security: &Arc<Security>, objects: &Arc<QueueManager>, user: User) -> Self {
        let access = Access::granted_only(BTreeSet::new());
        let is_own = |entity: &Entity| match entity {
            Entity::Principal(name) => *name == user.name,
            Entity::Group(name) => name == EVERYBODY || user.groups.contains(name),
        };
        let mut records = Vec::new();
        for (profile, all) in &objects.authorities {
            if profile.object() == AuthorityObject::Queue {
                let own = all.iter().filter(|(entity, _)| is_own(entity));
                records.extend(own.map(|(_, allowed)| (profile.clone(), allowed.clone())));
            }
        }
        Self(Some(Arc::new(Limits {
            records,
            security: Arc::clone(security),
            objects: Arc::clone(objects),
            asker: Asker::new(user, String::new(), access, None),
            answers: Authorities::default(),
        })))
    }

    /// The view of a user whom a channel or `SYSTEM.REST` has admitted.
    pub(super) fn of(
        security: &Arc<Security>,
        objects: &Arc<QueueManager>,
        user: &Principal,
    ) -> Result<Self, Denial> {
        let access = Access::granted_only(user.roles.clone());
        let cause = if security.host.metadata().definitions().command_version < VERSION {
            "authority records apply to operators only after `ferrymq cluster upgrade`".to_owned()
        } else if Asker::new(user.to_user(), String::new(), access, None).could_connect(objects) {
            return Ok(Self::limited(security, objects, user.to_user()));
        } else {
            let name = objects.attributes.name.as_str();
            let object = (AuthorityObject::QueueManager, name);
            lack_of(&user.name, &[Authority::Connect], object)
        };
        Err(Denial::new(Check::Role, cause))
    }

    /// The view of a call that another node has authorised.
    pub fn of_forwarded(
        security: &Arc<Security>,
        metadata: &MetadataMap,
        operation: &Operation,
    ) -> Result<Self, CallError> {
        let Some(value) = metadata.get_bin(FORWARDED_KEY) else {
            return Ok(Self::default());
        };
        let read = || {
            let (name, groups) = serde_json::from_slice(&value.to_bytes().ok()?).ok()?;
            let user = User {
                name,
                groups,
                administrator: false,
            };
            let objects = security.objects_named(&operation.queue_manager)?;
            Some(Self::limited(security, &objects, user))
        };
        read().ok_or_else(refused)
    }

    /// Adds the view to a call for another node.
    pub fn pass_on<T>(&self, mut request: Request<T>) -> Request<T> {
        if let Some(Asker { user, .. }) = self.asker() {
            let text = serde_json::json!([user.name, user.groups]).to_string();
            let value = BinaryMetadataValue::from_bytes(text.as_bytes());
            request.metadata_mut().insert_bin(FORWARDED_KEY, value);
        }
        request
    }

    /// Whether authority records decide.
    pub const fn is_limited(&self) -> bool {
        self.0.is_some()
    }

    /// The user of a limited view.
    pub fn asker(&self) -> Option<&Asker> {
        self.0.as_ref().map(|limits| &limits.asker)
    }

    /// The user of a limited view, as the messages record it whose target it names.
    pub fn putter(&self) -> Option<Putter> {
        let limits = self.0.as_ref()?;
        let definitions = limits.security.host.metadata().definitions();
        let all = definitions.queue_managers.values().map(|it| &**it);
        Some(Putter::new(Vec::from_iter(all), &limits.asker.user))
    }

    /// Whether lists include the queue.
    pub fn shows(&self, queue: &str) -> bool {
        self.allows(queue, Authority::Display)
    }

    pub fn allows(&self, queue: &str, authority: Authority) -> bool {
        self.0.as_ref().is_none_or(|it| it.allows(queue, authority))
    }

    /// # Errors
    /// 2035, which names the user and the authority.
    pub fn require(&self, queue: &str, authority: Authority) -> Result<(), Failure> {
        match &self.0 {
            Some(it) if !it.allows(queue, authority) => Err(it.refusal(queue, authority)),
            Some(_) | None => Ok(()),
        }
    }

    /// Checks the target of a move or an edit. `queue_manager` may be empty.
    ///
    /// # Errors
    /// 2035, which names the user and the authority.
    pub fn require_put(&self, queue: &str, queue_manager: &str) -> Result<(), Failure> {
        let Some(it) = &self.0 else { return Ok(()) };
        let target = (queue, queue_manager);
        if targets::may_put(&it.security, &it.objects, &it.asker.user, target, false) {
            return Ok(());
        }
        Err(it.refusal(queue, Authority::Put))
    }

    /// Refuses a user whom no record gives this authority for any queue, for whom an empty list would be misleading.
    pub(super) fn require_any(&self, authority: Authority) -> Result<(), Failure> {
        let Some(it) = &self.0 else { return Ok(()) };
        // Every application that creates a reply queue has DSP for its model.
        let is_model = |name: &str| {
            let queue = QueueName::new(name).ok();
            matches!(
                queue.and_then(|name| it.objects.queues.get(&name)),
                Some(Queue::Model(_))
            )
        };
        if it
            .granting(authority)
            .any(|profile| !is_model(profile.as_str()))
        {
            return Ok(());
        }
        let (name, word) = (&it.asker.user.name, authority.type_word());
        let text = format!("user '{name}' has no {word} authority for any queue");
        Err(not_authorized().explained(&text))
    }
}

impl Limits {
    fn granting(&self, authority: Authority) -> impl Iterator<Item = &AuthorityProfile> {
        let records = self.records.iter();
        records
            .filter_map(move |(profile, allowed)| allowed.contains(&authority).then_some(profile))
    }

    fn allows(&self, queue: &str, authority: Authority) -> bool {
        let Ok(name) = QueueName::new(queue) else {
            return false;
        };
        // Most queues of a list are other teams', and the full evaluation reads every profile.
        let has_one_form = !name.has_two_forms() && name.stem().is_none();
        if has_one_form && !self.granting(authority).any(|it| it.covers(name.as_str())) {
            return false;
        }
        let has = |name: &QueueName| {
            let object = (AuthorityObject::Queue, name.to_string());
            let rights = self
                .answers
                .rights(&self.objects, &self.asker.user, &object);
            rights.contains(&authority)
        };
        let is_granted = match self.objects.queues.get(&name) {
            Some(defined) => has(&defined.base().name),
            // Only the engine knows under which form of its name a dynamic queue is stored.
            None => !name.is_cut() && has(&name) && has(&name.reduced()),
        };
        // A poison queue holds the messages of its origin, whose profile does not cover its name.
        let is_origin_open =
            |origin| !self.objects.is_subscription_label(origin) && self.allows(origin, authority);
        is_granted
            && (authority == Authority::Display
                || !self.is_private(&name)
                    && name.poison_origin().is_none_or(is_origin_open)
                    && check_queue_enforceable(&self.objects, &name).is_ok())
    }

    /// Whether the queue's messages belong to one application or to all users, so that no record opens it to others.
    fn is_private(&self, queue: &QueueName) -> bool {
        let name = queue.as_str();
        name == REMOVED_QUEUE
            || !self.objects.queues.contains_key(queue)
                && (name == FALLBACK_QUEUE
                    || Subscriber::is_queue_name(name)
                    || TemporaryName::of(name).is_some())
    }

    fn refusal(&self, queue: &str, authority: Authority) -> Failure {
        let object = (AuthorityObject::Queue, queue);
        not_authorized().explained(&lack_of(&self.asker.user.name, &[authority], object))
    }
}
