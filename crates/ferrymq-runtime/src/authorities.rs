//! What users may do: authority records (AUTHREC), asked once for each open. The caller learns its user and the missing authority;
//! the operator learns which records apply, from the log.

mod access;
mod allowed_opens;
mod further_queues;
mod putter_cache;
mod receiver;
mod subscription_labels;

use std::sync::Arc;

use ferrymq_authority::{
    Addressed, ObjectName, PUBLICATIONS, Putter, Refusal, Unenforceable, User,
    check_queue_enforceable, opened, records_decide, topic_of_alias,
};
use ferrymq_engine::Failure;
use ferrymq_objects::{
    Authority, AuthorityObject, Enabled, QUEUE_MANAGER_PROFILE, Queue, QueueManager,
};
use ferrymq_types::{
    ApplicationType, CompletionCode, MessageDescriptor, PCF_COMMAND_QUEUE_MANAGER_EVENT,
    PcfMessage, PcfParameter, QueueName, ReasonCode,
};
use tracing::warn;

use crate::audit::{Action, Actor};
use crate::engine_thread::handle::QueueManagerHandle;
use crate::text::shorten;
pub(crate) use access::Access;
pub use access::is_dead_letter_queue;
use allowed_opens::AllowedOpens;
use further_queues::further_queues;
pub use further_queues::retry_destinations;
use putter_cache::PutterCache;
pub use receiver::ReceiverAuthority;
use subscription_labels::check_label;

/// What somebody was refused, as the event says it.
///
/// Source: IBM MQ, "Not Authorized (type 1)" to "(type 4)".
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Attempt {
    /// `MQRQ_CONN_NOT_AUTHORIZED`.
    Connect,
    /// `MQRQ_OPEN_NOT_AUTHORIZED`.
    Open,
    /// `MQRQ_CMD_NOT_AUTHORIZED`.
    Command,
}

impl Attempt {
    /// The action in the audit log.
    const fn as_str(self) -> &'static str {
        match self {
            Self::Connect => "connect",
            Self::Open => "open",
            Self::Command => "mqsc",
        }
    }

    const fn qualifier(self) -> u64 {
        match self {
            Self::Connect => 1,
            Self::Open => 2,
            Self::Command => 4,
        }
    }
}

/// 2035 without an explanation.
pub(crate) const fn not_authorized() -> Failure {
    Failure::new(ReasonCode::NOT_AUTHORIZED, None)
}

/// The text of a 2035 for an admitted caller. Unlike the log, it names no record.
pub(crate) fn lack_of<'a>(
    user: &str,
    missing: impl IntoIterator<Item = &'a Authority>,
    (kind, name): (AuthorityObject, &str),
) -> String {
    let missing = Vec::from_iter(missing.into_iter().map(|it| it.type_word())).join(",");
    let [user, name] = [user, name].map(|text| shorten(text, QueueName::FULL_LENGTH_MAX));
    let object = match kind {
        AuthorityObject::QueueManager => "the queue manager".to_owned(),
        _ => format!("{} '{name}'", kind.type_word()),
    };
    format!("user '{user}' has no {missing} authority for {object}")
}

/// A user of whom nothing but the name is known: a channel or a record says that somebody is this one.
pub fn user_named(name: &str) -> User {
    User {
        name: name.to_owned(),
        ..User::default()
    }
}

/// Who asks a queue manager for something.
#[derive(Debug)]
pub struct Asker {
    pub user: Arc<User>,
    /// What it calls itself.
    pub application: String,
    access: Access,
    /// `None` where no caller stands behind it, as in `auth explain`.
    actor: Option<Actor>,
    allowed: AllowedOpens,
    putter: PutterCache,
}

/// What only administrators may do with messages where no records decide.
const CONTEXT: [Authority; 2] = [Authority::SetAll, Authority::SetIdentity];

impl Asker {
    pub fn new(user: User, application: String, access: Access, actor: Option<Actor>) -> Self {
        Self {
            user: Arc::new(user),
            application,
            access,
            actor,
            allowed: AllowedOpens::default(),
            putter: PutterCache::default(),
        }
    }

    /// The user as its messages record it.
    pub fn putter(&self, handle: &QueueManagerHandle) -> Putter {
        let authorities = handle.authorities();
        let make = || authorities.putter(&handle.objects(), &self.user);
        self.putter.get(authorities.members_index(), make)
    }

    pub fn has_role(&self) -> bool {
        !self.access.roles.is_empty()
    }

    /// Whether it needs neither roles nor records.
    fn is_unrestricted(&self, objects: &QueueManager) -> bool {
        self.user.administrator || !(self.access.needs_grants || records_decide(objects))
    }

    /// The roles and records that its authorities for an object come from, for `auth explain`.
    pub(crate) fn basis(
        &self,
        objects: &QueueManager,
        kind: AuthorityObject,
        name: &str,
    ) -> String {
        if !self.user.administrator && self.is_unrestricted(objects) {
            return "not checked, because AUTHREC of the queue manager is not ENABLED".to_owned();
        }
        let roles = self
            .access
            .roles
            .iter()
            .map(|role| format!("role {}", role.as_str()));
        let records = ferrymq_authority::grants(objects, &self.user, kind, name);
        let sources: Vec<String> = roles
            .chain(records.iter().map(ToString::to_string))
            .chain(ferrymq_authority::withheld_by_links(
                objects, &self.user, kind, name,
            ))
            .collect();
        if sources.is_empty() {
            "no role or record applies".to_owned()
        } else {
            sources.join("; ")
        }
    }

    /// Whether it may put to the queues where the reports of a message go, and where a retry sends it.
    ///
    /// # Errors
    /// 2035 for that queue.
    pub fn may_lead_further(
        &self,
        handle: &QueueManagerHandle,
        descriptor: &MessageDescriptor,
        data: &[u8],
    ) -> Result<(), Failure> {
        further_queues(descriptor, data).try_for_each(|name| {
            self.may_open(handle, &name, &[Authority::Put])
                .map_err(|failure| Failure {
                    object: Some(name.queue.to_string()),
                    ..failure
                })
        })
    }

    /// Whether it may do all of `wanted` with an object.
    ///
    /// # Errors
    /// 2035, and the operator knows why.
    pub fn may(
        &self,
        handle: &QueueManagerHandle,
        attempt: Attempt,
        (object, name): (AuthorityObject, &str),
        wanted: &[Authority],
    ) -> Result<(), Failure> {
        let names = [(object, name.to_owned())];
        let checked = self.check(handle, &names, wanted);
        checked.map_err(|refusal| self.report(handle, attempt, &refusal))
    }

    /// Whether it may open a queue under these names for all of `wanted`.
    ///
    /// # Errors
    /// 2035, and the operator knows why.
    pub fn may_open(
        &self,
        handle: &QueueManagerHandle,
        name: &ferrymq_engine::ObjectName,
        wanted: &[Authority],
    ) -> Result<(), Failure> {
        let objects = handle.objects();
        let authorities = handle.authorities();
        let index = || authorities.members_index();
        if self.allowed.contains(&objects, name, wanted, index) {
            return Ok(());
        }
        let members_index = index();
        self.may_set_context(handle, wanted)?;
        if !self.is_unrestricted(&objects) {
            let checked = self.check_open(handle, name, wanted);
            checked.map_err(|refusal| self.report(handle, Attempt::Open, &refusal))?;
        }
        if let Err(policy) = check_policies(handle, name, wanted) {
            warn!(id = "FMQ9300E", qmgr = %handle.name(), user = self.user.name, "open refused: {policy}");
            self.audit_refusal(handle, Attempt::Open, name.queue.as_str(), &policy.cause);
            return Err(not_authorized().explained(&policy.cause));
        }
        if wanted.contains(&Authority::Get) || wanted.contains(&Authority::Browse) {
            self.audit_read(handle, name.queue.as_str());
        }
        // A dynamic queue can be created again by another user without any change of the definitions.
        let queue = || (AuthorityObject::Queue, name.queue.to_string());
        if self.is_unrestricted(&objects) || !authorities.has_made(&objects, &self.user, &queue()) {
            let crosses = !authorities.arrivals(&objects, addressed(name)).is_empty();
            self.allowed
                .insert(&objects, name, wanted, crosses.then_some(members_index));
        }
        Ok(())
    }

    /// Records that an operator, that is, a user with a role, reads the messages of a queue or topic.
    fn audit_read(&self, handle: &QueueManagerHandle, object: &str) {
        if let Some(actor) = self
            .actor
            .as_ref()
            .filter(|_| !self.access.roles.is_empty())
        {
            let queue_manager = handle.name().as_str();
            actor.allowed_repeatedly(Action::on("read-messages", queue_manager, object));
        }
    }

    fn audit_refusal(
        &self,
        handle: &QueueManagerHandle,
        attempt: Attempt,
        object: &str,
        detail: &str,
    ) {
        if let Some(actor) = &self.actor {
            let action = Action::on(attempt.as_str(), handle.name().as_str(), object);
            actor.refused(action.with(detail));
        }
    }

    /// Whether it might open a queue for all of `wanted`. It has not asked, so that the operator hears nothing.
    pub fn could_open(
        &self,
        handle: &QueueManagerHandle,
        name: &ferrymq_engine::ObjectName,
        wanted: &[Authority],
    ) -> bool {
        self.is_unrestricted(&handle.objects()) || self.check_open(handle, name, wanted).is_ok()
    }

    /// Whether it may do all of `wanted` with a topic.
    ///
    /// # Errors
    /// 2035, and the operator knows why.
    pub fn may_topic(
        &self,
        handle: &QueueManagerHandle,
        topic: &str,
        wanted: &[Authority],
    ) -> Result<(), Failure> {
        self.may_set_context(handle, wanted)?;
        let objects = handle.objects();
        if !self.is_unrestricted(&objects) {
            let checked = self.check_topic(handle, topic, wanted);
            checked.map_err(|refusal| self.report(handle, Attempt::Open, &refusal))?;
        }
        if wanted.contains(&Authority::Subscribe) || wanted.contains(&Authority::Resume) {
            self.audit_read(handle, topic);
        }
        Ok(())
    }

    pub(crate) fn check_topic(
        &self,
        handle: &QueueManagerHandle,
        topic: &str,
        wanted: &[Authority],
    ) -> Result<(), Refusal> {
        let names = handle.authorities().topic_objects(&handle.objects(), topic);
        self.check(handle, &names, wanted)?;
        self.check_context(handle, wanted)
    }

    /// Whether it may set the context of messages, if it wants to: where no records decide that is for administrators.
    ///
    /// # Errors
    /// 2035.
    pub fn may_set_context(
        &self,
        handle: &QueueManagerHandle,
        wanted: &[Authority],
    ) -> Result<(), Failure> {
        let sets = wanted.iter().any(|a| CONTEXT.contains(a));
        if sets && !self.user.administrator && !records_decide(&handle.objects()) {
            let cause = "setting message context needs an administrator or an authority record";
            self.audit_refusal(handle, Attempt::Open, "", cause);
            return Err(not_authorized().explained(cause));
        }
        Ok(())
    }

    /// Whether it may know of an object.
    pub fn sees(
        &self,
        handle: &QueueManagerHandle,
        (object, name): (AuthorityObject, &str),
    ) -> bool {
        let names = [(object, name.to_owned())];
        self.check(handle, &names, &[Authority::Display]).is_ok()
    }

    pub(crate) fn check_open(
        &self,
        handle: &QueueManagerHandle,
        name: &ferrymq_engine::ObjectName,
        wanted: &[Authority],
    ) -> Result<(), Refusal> {
        let objects = handle.objects();
        let names = opened(&objects, &name.queue, name.queue_manager.as_ref());
        let mut wanted = wanted.to_vec();
        // To make a queue from a model is to look at it.
        if let Some(Queue::Model(_)) = objects.queues.get(&name.queue) {
            wanted.push(Authority::Display);
        }
        self.check(handle, &names, &wanted)?;
        if wanted.contains(&Authority::Put) {
            if let Some(topic) = topic_of_alias(&objects, addressed(name)) {
                self.check_topic(handle, topic.as_str(), &[Authority::Publish])?;
            }
            self.check_arrivals(handle, addressed(name), &wanted)?;
            // The receiving queue manager publishes such a message on any topic, so it takes the authority of a channel.
            if name.queue.as_str() == PUBLICATIONS {
                self.check(
                    handle,
                    &opened(&objects, &name.queue, None),
                    &[Authority::Put],
                )?;
                wanted.push(Authority::SetAll);
            }
        }
        // A poison queue holds the messages of its origin, whose profile does not cover its name.
        if let Some(origin) = name.queue.poison_origin()
            && wanted.contains(&Authority::Browse)
            && !self.access.reads_dead_letters()
        {
            if objects.is_subscription_label(origin) && !self.is_unrestricted(&objects) {
                check_label(&objects, &self.user, origin)?;
            }
            let origin = [(AuthorityObject::Queue, origin.to_owned())];
            self.check(handle, &origin, &[Authority::Browse])
                .or_else(|_| self.check(handle, &origin, &[Authority::Get]))?;
        }
        self.check_context(handle, &wanted)
    }

    /// Repeats the check of a put with the definitions of each other member that it can reach.
    fn check_arrivals(
        &self,
        handle: &QueueManagerHandle,
        name: Addressed<'_>,
        wanted: &[Authority],
    ) -> Result<(), Refusal> {
        let objects = handle.objects();
        if self.is_unrestricted(&objects) {
            return Ok(());
        }
        for arrival in handle.authorities().arrivals(&objects, name) {
            let (there, (queue, queue_manager)) = (arrival.objects(), arrival.name());
            if arrival.is_named() {
                // Records alone decide: having created a queue of this name here grants nothing there.
                let names = opened(there, queue, queue_manager);
                let context = wanted.iter().copied().filter(|it| CONTEXT.contains(it));
                let wanted = context.chain([Authority::Put]).collect();
                ferrymq_authority::check(there, &self.user, &names, &wanted)?;
            }
            if let Some(topic) = topic_of_alias(there, arrival.name()) {
                self.check_topic(handle, topic.as_str(), &[Authority::Publish])?;
            }
        }
        Ok(())
    }

    /// These are asked of the queue manager too.
    fn check_context(
        &self,
        handle: &QueueManagerHandle,
        wanted: &[Authority],
    ) -> Result<(), Refusal> {
        let mut wanted = wanted.to_vec();
        wanted.retain(|a| CONTEXT.contains(a));
        let queue_manager = [(
            AuthorityObject::QueueManager,
            QUEUE_MANAGER_PROFILE.to_owned(),
        )];
        self.check(handle, &queue_manager, &wanted)
    }

    pub fn check(
        &self,
        handle: &QueueManagerHandle,
        names: &[ObjectName],
        wanted: &[Authority],
    ) -> Result<(), Refusal> {
        let objects = handle.objects();
        if self.is_unrestricted(&objects) {
            return Ok(());
        }
        let stored =
            |(kind, name): &ObjectName| (*kind, handle.dynamic_names().stored(*kind, name));
        let names: &[ObjectName] = &Vec::from_iter(names.iter().map(stored));
        let by_role = |authority| {
            names
                .first()
                .is_some_and(|name| self.access.grants(&objects, name, authority))
        };
        let wanted = wanted
            .iter()
            .copied()
            .filter(|authority| !by_role(*authority))
            .collect();
        handle
            .authorities()
            .check(&objects, &self.user, names, &wanted)
    }

    /// The `CONNECT` authority for a queue manager that does not run here.
    pub(crate) fn could_connect(&self, objects: &QueueManager) -> bool {
        let (kind, name) = (AuthorityObject::QueueManager, QUEUE_MANAGER_PROFILE);
        self.is_unrestricted(objects)
            || self
                .access
                .grants(objects, &(kind, name.to_owned()), Authority::Connect)
            || ferrymq_authority::rights(objects, &self.user, kind, name)
                .contains(&Authority::Connect)
    }

    /// Tells the operator why, and returns what the caller hears.
    fn report(&self, handle: &QueueManagerHandle, attempt: Attempt, refusal: &Refusal) -> Failure {
        let application = self.application.as_str();
        warn!(id = "AMQ8077W", qmgr = %handle.name(), application, "{refusal}");
        self.audit_refusal(handle, attempt, &refusal.object.1, &refusal.to_string());
        if handle.objects().attributes.events.authority == Enabled::Yes {
            let warning = CompletionCode::Warning.get();
            let command = PCF_COMMAND_QUEUE_MANAGER_EVENT;
            let mut event = PcfMessage::event(command, warning, ReasonCode::NOT_AUTHORIZED)
                .text(PcfParameter::QUEUE_MANAGER_NAME, handle.name().as_str())
                .number(PcfParameter::REASON_QUALIFIER, attempt.qualifier())
                .text(PcfParameter::USER_IDENTIFIER, &refusal.user);
            if let (AuthorityObject::Queue, name) = &refusal.object {
                event = event.text(PcfParameter::QUEUE_NAME, name);
            }
            let kind = u64::try_from(ApplicationType::UNIX.get()).unwrap_or(0);
            event = event
                .number(PcfParameter::APPLICATION_TYPE, kind)
                .text(PcfParameter::APPLICATION_NAME, application);
            handle.report(event);
        }
        let (kind, name) = &refusal.object;
        let mut text = lack_of(&refusal.user, &refusal.missing, (*kind, name));
        if *kind == AuthorityObject::Queue && QueueName::new(name).is_ok_and(|it| it.is_cut()) {
            text += "; only the adapted name of this queue is known, so it may need an exact authority profile; an operator finds the command in the node's log, under AMQ8077W";
        }
        not_authorized().explained(&text)
    }
}

/// Refuses to put or read messages where a security policy protects the queue, under its own name or one that it resolves to,
/// here or on another member.
pub(crate) fn check_policies(
    handle: &QueueManagerHandle,
    name: &ferrymq_engine::ObjectName,
    wanted: &[Authority],
) -> Result<(), Unenforceable> {
    if !wanted.iter().any(|authority| {
        matches!(
            authority,
            Authority::Put | Authority::Get | Authority::Browse
        )
    }) {
        return Ok(());
    }
    let objects = handle.objects();
    check_path(&objects, addressed(name))?;
    let arrivals = handle.authorities().arrivals(&objects, addressed(name));
    arrivals
        .iter()
        .try_for_each(|it| check_path(it.objects(), it.name()))
}

const fn addressed(name: &ferrymq_engine::ObjectName) -> Addressed<'_> {
    (&name.queue, name.queue_manager.as_ref())
}

fn check_path(
    objects: &QueueManager,
    (name, queue_manager): Addressed<'_>,
) -> Result<(), Unenforceable> {
    let resolved = objects.resolve_for_output(name, queue_manager);
    let path = resolved
        .iter()
        .flat_map(|resolution| &resolution.path)
        .map(|queue| &queue.base().name);
    path.chain([name])
        .try_for_each(|queue| check_queue_enforceable(objects, queue))
}
