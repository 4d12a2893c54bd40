//! What somebody who is no administrator needs for a command, and what such a user sees.
//!
//! Source: IBM MQ, "Authorizations for MQSC commands in escape PCFs".

use std::sync::Arc;

use ferrymq_authority::{User, grants};
use ferrymq_engine::Failure;
use ferrymq_mqsc::{Answer, DisplayNoun, RightsQuery, Statement};
use ferrymq_objects::{
    Authority, AuthorityChecks, AuthorityObject, Entity, ObjectClass, ObjectMap, OperatorMessage,
    QUEUE_MANAGER_PROFILE, QueueManager, TopicTree,
};
use ferrymq_runtime::authorities::{Asker, Attempt};
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_runtime::security::displays_queues;
use ferrymq_types::ChannelName;

/// An object and what is to be done with it.
type Need = (AuthorityObject, String, Authority);

/// The name that the right to define objects of a kind is given for.
const CLASS: &str = "@class";

/// Whether a user may run a command.
///
/// # Errors
/// 2035, and the operator knows why.
pub(super) fn check(
    asker: &Asker,
    handle: &QueueManagerHandle,
    statement: &Statement,
) -> Result<(), Failure> {
    all_needed(statement, handle).try_for_each(|(object, name, authority)| {
        asker.may(handle, Attempt::Command, (object, &name), &[authority])
    })
}

/// Whether authority records allow a change. Unlike [`check`], it reports no refusal.
pub(crate) fn allows_change(
    asker: &Asker,
    handle: &QueueManagerHandle,
    statement: &Statement,
) -> bool {
    let allows =
        |(object, name, authority)| asker.check(handle, &[(object, name)], &[authority]).is_ok();
    !statement
        .action()
        .is_some_and(|it| it.sets_uniform_cluster())
        && all_needed(statement, handle).all(allows)
}

fn all_needed(statement: &Statement, handle: &QueueManagerHandle) -> impl Iterator<Item = Need> {
    let own = (!displays_queues(statement)).then(|| of_queue_manager(Authority::Display));
    let objects = handle.objects();
    let all = own.into_iter().chain(needed(statement, &objects));
    all.chain(needed_to_stream(statement, &objects).into_iter().flatten())
}

/// A `STREAMQ` reads one queue and writes another, and nobody checks the putter. So whoever sets it must be allowed both.
fn needed_to_stream(statement: &Statement, objects: &QueueManager) -> Option<[Need; 2]> {
    let (name, attributes, like) = match statement {
        Statement::Define {
            name,
            attributes,
            like,
            ..
        } => (name, attributes, like.as_deref()),
        Statement::Alter {
            name, attributes, ..
        } => (name, attributes, None),
        _ => return None,
    };
    let target = match attributes.text("STREAMQ") {
        Some(given) => ferrymq_types::QueueName::new(given).ok()?,
        None => super::streaming::local(objects, like?)?.stream_queue()?,
    };
    Some([
        (AuthorityObject::Queue, name.clone(), Authority::Browse),
        (AuthorityObject::Queue, target.to_string(), Authority::Put),
    ])
}

fn of_queue_manager(authority: Authority) -> Need {
    let name = QUEUE_MANAGER_PROFILE.to_owned();
    (AuthorityObject::QueueManager, name, authority)
}

fn of_class(class: ObjectClass, name: &str, authority: Authority) -> Need {
    match AuthorityObject::of_class(class) {
        Some(object) => (object, name.to_owned(), authority),
        // What has no records of its own is the queue manager's.
        None => of_queue_manager(Authority::Change),
    }
}

fn needed(statement: &Statement, objects: &QueueManager) -> Vec<Need> {
    use Authority::{Change, Clear, Control, ControlExtended, Create, Delete, Display, Put};
    let channel = |name: &ChannelName, authority| {
        let name = name.to_string();
        vec![(AuthorityObject::Channel, name, authority)]
    };
    match statement {
        Statement::Define {
            kind, name, like, ..
        } => {
            let class = kind.class();
            let defined = if objects.has_object(class, name) {
                of_class(class, name, Change)
            } else {
                of_class(class, CLASS, Create)
            };
            let like = like.iter().map(|like| of_class(class, like, Display));
            core::iter::once(defined).chain(like).collect()
        }
        Statement::Alter { kind, name, .. } => vec![of_class(kind.class(), name, Change)],
        Statement::Delete { kind, name, .. } => vec![of_class(kind.class(), name, Delete)],
        Statement::AlterQueueManager { .. }
        | Statement::SetChannelRule { .. }
        | Statement::ChangeAuthorities { .. }
        | Statement::Suspension { .. }
        | Statement::RefreshCluster
        | Statement::RemoveFromCluster { .. }
        | Statement::StopConnection { .. }
        | Statement::RefreshSecurity => vec![of_queue_manager(Change)],
        Statement::StartListener { name } | Statement::StopListener { name } => {
            vec![(AuthorityObject::Listener, name.clone(), Control)]
        }
        Statement::StartChannel { name, .. }
        | Statement::StopChannel { name, .. }
        | Statement::PingChannel { name, .. } => channel(name, Control),
        Statement::ResetChannel { name, .. } | Statement::ResolveChannel { name, .. } => {
            channel(name, ControlExtended)
        }
        Statement::ClearQueue { name } => {
            vec![(AuthorityObject::Queue, name.to_string(), Clear)]
        }
        Statement::MoveQueue { from, to, .. } => vec![
            (AuthorityObject::Queue, from.to_string(), Clear),
            (AuthorityObject::Queue, to.to_string(), Put),
        ],
        Statement::ClearTopic { topic } => {
            let tree = TopicTree::new(objects);
            let nearest = tree.objects_above(topic).next().map(str::to_owned);
            vec![(AuthorityObject::Topic, nearest.unwrap_or_default(), Clear)]
        }
        // Who is connected is the queue manager's.
        Statement::Display(display)
            if matches!(
                display.noun,
                DisplayNoun::Connection
                    | DisplayNoun::ConnectionHandles
                    | DisplayNoun::ApplicationStatus { .. }
                    | DisplayNoun::ListenerStatus
                    | DisplayNoun::QueueManagerStatus
            ) =>
        {
            vec![of_queue_manager(Display)]
        }
        // What is displayed of objects is what the user may see.
        Statement::Display(_)
        | Statement::DisplayAuthorities(_)
        | Statement::DisplayRights(_)
        | Statement::CheckChannel { .. }
        | Statement::PingQueueManager
        | Statement::End
        | Statement::NotSupported { .. } => Vec::new(),
    }
}

/// Takes out what is not to be seen.
fn keep<K: Ord + Clone, V: Clone>(objects: &mut ObjectMap<K, V>, sees: impl Fn(&K) -> bool) {
    let hidden: Vec<K> = objects.keys().filter(|name| !sees(name)).cloned().collect();
    for name in hidden {
        objects.remove(&name);
    }
}

/// The definitions without what a user may not display.
pub(super) fn visible(
    asker: &Asker,
    handle: &QueueManagerHandle,
    mut objects: Arc<QueueManager>,
) -> Arc<QueueManager> {
    let sees = |class: ObjectClass, name: &str| {
        let object = AuthorityObject::of_class(class);
        object.is_none_or(|o| asker.sees(handle, (o, name)))
    };
    let shown = Arc::make_mut(&mut objects);
    keep(&mut shown.queues, |name| {
        sees(ObjectClass::Queue, name.as_str())
    });
    keep(&mut shown.channels, |name| {
        sees(ObjectClass::Channel, name.as_str())
    });
    keep(&mut shown.processes, |name| {
        sees(ObjectClass::Process, name.as_str())
    });
    keep(&mut shown.kept, |name| {
        sees(ObjectClass::Kept(name.kind()), name.as_str())
    });
    objects
}

/// `DISPLAY ENTAUTH`.
pub(super) fn rights(objects: &QueueManager, query: &RightsQuery) -> Answer {
    let mut user = User::default();
    for entity in &query.entities {
        match entity {
            Entity::Principal(name) => user.name.clone_from(name),
            Entity::Group(name) => {
                user.groups.insert(name.clone());
            }
        }
    }
    let name = match query.name.as_str() {
        "" => QUEUE_MANAGER_PROFILE,
        name => name,
    };
    let allowed = ferrymq_authority::rights(objects, &user, query.object, name);
    let mut allowed: Vec<&str> = allowed.iter().map(|a| a.type_word()).collect();
    if allowed.is_empty() {
        allowed.push("NONE");
    }
    let records = grants(objects, &user, query.object, name);
    Answer::rights(
        query,
        &allowed,
        records.iter().map(ToString::to_string).collect(),
    )
}

/// What to say of a change of authority records: that they begin to decide, or do not.
pub(super) fn remarks(before: AuthorityChecks, now: AuthorityChecks) -> Vec<OperatorMessage> {
    let (id, text) = match (before, now) {
        (AuthorityChecks::Enabled, AuthorityChecks::Enabled) => return Vec::new(),
        (_, AuthorityChecks::Enabled) => (
            "FMQ8034W",
            "Authority records are now enforced: users other than administrators have only \
             the authorities granted to them.",
        ),
        (_, AuthorityChecks::Automatic | AuthorityChecks::Disabled) => (
            "FMQ8029W",
            "AUTHREC has no effect: AUTHREC of the queue manager is not ENABLED.",
        ),
    };
    let text = text.to_owned();
    vec![OperatorMessage { id, text }]
}
