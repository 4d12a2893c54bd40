//! Runs MQSC commands: parses, asks whoever has to do it, and makes the report that `runmqsc` would print.

mod attempts;
mod channel_rules;
mod channel_status;
mod clusters;
mod connections;
mod dead_letters;
mod defined_subscriptions;
mod display;
mod in_use;
mod leaving;
mod managed_queues;
pub mod members;
pub(crate) mod message_class;
mod moving;
pub(crate) mod order_keys;
mod own_address;
pub mod plan;
mod proposal;
mod reach;
pub mod receivers;
mod rights;
mod server;
pub mod stages;
mod streaming;
mod suggestions;
mod together;
mod topics;

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_cluster::channels::{ChannelCommandError, Partner};
use ferrymq_cluster::queue_managers::{Closable, LocalQueueManager};
use ferrymq_cluster::replication::placement;
use ferrymq_engine::{Ask, Closing, Failure, Resolution, request};
use ferrymq_metadata::{Committed, Preconditions, ProposeError};
use ferrymq_mqsc::{Answer, Statement, listener_port, without_secrets};
use ferrymq_objects::{
    Action, Applied, Author, Command, CommandError, Definitions, DeleteKind, KeptKind, KeptName,
    LocalQueue, ObjectKind, OperatorMessage, QueueManager, REPLICAS, RETAINED_QUEUE,
};
use ferrymq_proto::member_v1::PlanRun;
use ferrymq_runtime::authorities::Asker;
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::ids;
use ferrymq_runtime::security::{MONITOR_USER, is_display};
use ferrymq_runtime::text::shorten;
use ferrymq_types::{ChannelName, ObjectId, QueueManagerName, QueueName, ReasonCode, mqrccf};
use tracing::info;

use attempts::Attempt;

pub use moving::depth;
pub(crate) use proposal::propose;
pub(crate) use rights::allows_change;
pub use server::CommandServer;
pub(crate) use server::{FailedCommand, ScriptReport};
pub use together::run_all;
pub(crate) use topics::SUBSCRIPTION;

/// What somebody has seen whose commands say how things are to be, whatever they were.
pub const EVERYTHING: Option<u64> = Some(u64::MAX);

/// The reasons of a `DELETE` that finds no object.
const MISSING: [ReasonCode; 2] = [ReasonCode::UNKNOWN_OBJECT_NAME, mqrccf::CHANNEL_NOT_FOUND];

/// Longest name of an author that stays with what they defined, in bytes.
const AUTHOR_LENGTH_MAX: usize = 256;

/// Runs one command on a queue manager of this node. `who` is for the account and the log; `asker` is somebody who is no administrator.
/// `seen` is the index of the log up to which they say that they have seen the definitions; else it is what this node has now.
pub async fn run(
    server: &Arc<CommandServer>,
    local: &LocalQueueManager,
    command: &str,
    who: &str,
    asker: Option<&Asker>,
    seen: Option<u64>,
) -> Answer {
    let (shown, secrets) = without_secrets(command);
    let served = server.queue_managers().served();
    let seen = seen.unwrap_or_else(|| server.host().applied());
    let mut adds_unseen = false;
    let mut answer = match ferrymq_mqsc::parse(command) {
        Ok(statement) => {
            let mut remarks = statement.remarks();
            remarks.extend(forgotten(&statement, &secrets));
            let objects = local.handle.objects();
            let addition = statement.action().filter(|action| !action.overwrites());
            adds_unseen = addition.is_some_and(|a| objects.unseen_change(&a, seen).is_some());
            let executor = Executor {
                server,
                local,
                who,
                asker,
                seen,
            };
            let action = statement.action();
            let reach = reach::Reach::of(&statement, &objects);
            let queue = suggestions::named_queue(&statement);
            let answer = executor.execute(statement).await;
            let answer = executor.with_suggestion(queue, answer);
            if let Some(reach) = reach.filter(|_| answer.is_done()) {
                remarks.extend(Box::pin(executor.describe_reach(reach)).await);
            }
            if answer.is_done() && action.as_ref().is_some_and(managed_queues::may_delete) {
                remarks.extend(Box::pin(executor.stranded_backlogs()).await);
            }
            let answer = answer.with_remarks(&remarks);
            executor.follow_up(action.as_ref(), answer).await
        }
        Err(error) => Answer::syntax(command, &error),
    };
    // Who adds to what somebody else has changed does not see that change by it.
    answer.seen = if adds_unseen {
        seen
    } else {
        answer.seen.max(served)
    };
    note(local, who, &shown, answer.reason);
    answer
}

fn note(local: &LocalQueueManager, who: &str, shown: &str, reason: ReasonCode) {
    // Every node's console samples a held queue every few seconds.
    if who == MONITOR_USER && is_display(shown) {
        return;
    }
    let result = match reason {
        ReasonCode::NONE => "done",
        ReasonCode::IN_DOUBT => "in doubt",
        _ => "refused",
    };
    // The command's text is somebody else's: the log escapes it.
    info!(id = "FMQ9050I", qmgr = %local.handle.name(), who, result, "MQSC: {shown}");
}

/// Nothing here uses a password, so none is kept.
fn forgotten(statement: &Statement, secrets: &[&str]) -> Vec<OperatorMessage> {
    let is_given = |keyword: &&&str| {
        statement
            .attributes()
            .is_some_and(|(_, it)| it.get(keyword).is_some())
    };
    let given = secrets.iter().filter(is_given);
    let remark = |keyword| OperatorMessage {
        id: "FMQ8030I",
        text: format!("The value of {keyword} is not stored, because FerryMQ does not use it."),
    };
    given.map(remark).collect()
}

/// Whether a queue manager has only its system objects yet.
pub(crate) fn is_new(local: &LocalQueueManager) -> bool {
    let objects = local.handle.objects();
    let mut queues = objects.queues.keys();
    queues.all(|name| name.as_str().starts_with("SYSTEM."))
}

/// Runs a script on a queue manager that has only its system objects yet.
pub async fn run_once(server: &Arc<CommandServer>, script: &str) -> Result<(), RunError> {
    for local in server.queue_managers().all_local() {
        let is_new = is_new(&local) && server.host().is_configured(local.handle.name());
        for command in script.lines().filter(|_| is_new) {
            let answer = run(server, &local, command, "start", None, EVERYTHING).await;
            if !answer.is_done() {
                return Err(RunError::Config(answer.lines.join(" ")));
            }
        }
    }
    Ok(())
}

struct Executor<'a> {
    server: &'a Arc<CommandServer>,
    local: &'a LocalQueueManager,
    who: &'a str,
    asker: Option<&'a Asker>,
    /// The index of the log up to which they have seen the definitions.
    seen: u64,
}

impl Executor<'_> {
    fn name(&self) -> &QueueManagerName {
        self.local.handle.name()
    }

    fn objects(&self) -> Arc<QueueManager> {
        self.local.handle.objects()
    }

    fn definitions(&self) -> Arc<Definitions> {
        self.server.host().metadata().definitions()
    }

    async fn ask<A: Ask>(&self, request: A) -> Result<A::Reply, Failure> {
        self.local.handle.connect().ask(request).await
    }

    async fn execute(&self, statement: Statement) -> Answer {
        if let Some(asker) = self.asker
            && let Err(failure) = rights::check(asker, &self.local.handle, &statement)
        {
            let mut answer = Answer::failed(failure.reason, self.name().as_str());
            answer.lines.extend(failure.explanation);
            return answer;
        }
        // A former active replica must neither display nor change definitions.
        if !self.local.handle.confirm().await {
            return Answer::failed(ReasonCode::Q_MGR_NOT_AVAILABLE, self.name().as_str());
        }
        if let Err(answer) = statement.check_against(&self.objects()) {
            return *answer;
        }
        let action = statement.action();
        let label_warning = self.unknown_label(&statement);
        match statement {
            Statement::SetChannelRule { .. } => Box::pin(self.set_channel_rule(&statement)).await,
            Statement::CheckChannel { channel, check } => {
                channel_rules::check_channel(&self.objects(), &channel, &check)
            }
            Statement::RefreshSecurity => {
                self.local.handle.authorities().forget();
                Answer::security_refreshed().with_remarks(self.reload_tls().await.as_slice())
            }
            Statement::StopConnection { id } => self.stop_connection(id).await,
            Statement::Suspension {
                suspend,
                clusters,
                force,
            } => self.suspension(suspend, &clusters, force).await,
            Statement::RefreshCluster => Answer::cluster_refreshed(),
            Statement::RemoveFromCluster {
                cluster,
                member,
                queues,
            } => self.remove_from_cluster(&cluster, &member, queues).await,
            Statement::Define { .. }
            | Statement::Alter { .. }
            | Statement::AlterQueueManager { .. } => {
                let answer = self.change(action, false).await;
                answer.with_remarks(label_warning.as_slice())
            }
            Statement::ChangeAuthorities { .. } => {
                let before = self.objects().attributes.authority_checks;
                let answer = self.change(action, false).await;
                let now = self.objects().attributes.authority_checks;
                answer.with_remarks(&rights::remarks(before, now))
            }
            Statement::Delete {
                kind,
                purge,
                ignore_state,
                ..
            } => {
                let answer = self.change(action, purge).await;
                if ignore_state && MISSING.contains(&answer.reason) {
                    Answer::deleted(kind.class())
                } else {
                    answer
                }
            }
            Statement::Display(display) => match self.display(&display).await {
                Ok(answer) => answer,
                Err(failure) => Answer::failed(failure.reason, self.name().as_str()),
            },
            Statement::DisplayAuthorities(query) => {
                let found = ferrymq_mqsc::display_authorities(&query, &self.objects());
                Answer::authorities(&query, found)
            }
            Statement::DisplayRights(mut query) => {
                query.name = self
                    .local
                    .handle
                    .dynamic_names()
                    .stored(query.object, &query.name);
                rights::rights(&self.objects(), &query)
            }
            Statement::StartListener { name } => self.start_listener(&name),
            Statement::StopListener { name } => self.stop_listener(&name),
            Statement::StartChannel { name, .. } => {
                let result = self.local.channels.start_channel(&name).await;
                channel_answer(&name, result, Answer::channel_start_accepted())
            }
            Statement::StopChannel {
                name,
                mode,
                status,
                connection_name,
                queue_manager,
                ignore_state,
            } => {
                let partner = Partner {
                    connection_name,
                    queue_manager,
                };
                let channels = &self.local.channels;
                let result = match channels.stop_channel(&name, mode, status, &partner).await {
                    Err(ChannelCommandError::NotActive(_)) if ignore_state => Ok(()),
                    other => other,
                };
                channel_answer(&name, result, Answer::channel_stop_accepted())
            }
            Statement::ResetChannel { name, number } => {
                let result = self.local.channels.reset_channel(&name, number).await;
                channel_answer(&name, result, Answer::channel_reset())
            }
            Statement::ResolveChannel {
                name,
                action,
                last_batch,
            } => {
                let resolution = match (action, last_batch) {
                    (ferrymq_mqsc::ResolveAction::Backout, _) => Resolution::BackOut,
                    (ferrymq_mqsc::ResolveAction::Commit, None) => Resolution::Commit,
                    (ferrymq_mqsc::ResolveAction::Commit, Some(id)) => Resolution::CommitUpTo(id),
                };
                let result = self.local.channels.resolve_channel(&name, resolution).await;
                channel_answer(&name, result, Answer::channel_resolved())
            }
            Statement::PingChannel { name, data_length } => {
                let result = self.local.channels.ping_channel(&name, data_length).await;
                channel_answer(&name, result, Answer::channel_pinged())
            }
            Statement::ClearQueue { name } => {
                let request = request::Clear {
                    queue: name.clone(),
                    who: self.who.to_owned(),
                };
                match self.ask(request).await {
                    Ok(_) => Answer::queue_cleared(),
                    Err(failure) => self.queue_failure(failure.reason.into(), &name),
                }
            }
            Statement::ClearTopic { topic } => self.clear_topic(topic).await,
            Statement::MoveQueue { from, to, add } => self.move_queue(&from, &to, add).await,
            Statement::PingQueueManager => Answer::queue_manager_pinged(),
            // A script ends here; there is nothing to answer.
            Statement::End => Answer {
                lines: Vec::new(),
                reason: ReasonCode::NONE,
                syntax_error: false,
                objects: Vec::new(),
                seen: 0,
            },
            Statement::NotSupported { what } => Answer::not_supported(&what),
        }
    }

    /// `START LISTENER`: what the node listens on is its configuration, for all of its queue managers. So it is done if that is the port.
    fn start_listener(&self, name: &str) -> Answer {
        let Some(port) = self.port_of_listener(name) else {
            return Answer::failed(ReasonCode::UNKNOWN_OBJECT_NAME, name);
        };
        let listens_on = self.server.host().config().listen.mq;
        if port == u32::from(listens_on.port()) {
            Answer::listener_start_accepted()
        } else {
            Answer::listener_not_started(name, port, &listens_on.to_string())
        }
    }

    /// `STOP LISTENER`: nothing stops, and the script goes on.
    fn stop_listener(&self, name: &str) -> Answer {
        match self.port_of_listener(name) {
            Some(_) => Answer::listener_not_stopped(
                name,
                &self.server.host().config().listen.mq.to_string(),
            ),
            None => Answer::failed(ReasonCode::UNKNOWN_OBJECT_NAME, name),
        }
    }

    fn port_of_listener(&self, name: &str) -> Option<u32> {
        let objects = self.objects();
        let name = KeptName::new(KeptKind::Listener, name).ok()?;
        objects.kept.get(&name).map(listener_port)
    }

    /// Checks `REPLICAS`, `UNICLUS`, `NPMCLASS`, `STREAMQ` and `ORDERKEY` against the state of the cluster.
    async fn refusal_of_change(
        &self,
        definitions: &Definitions,
        action: &Action,
        plan: Option<PlanRun>,
    ) -> Option<Answer> {
        if let Some(nodes) = action.replicas()
            && let Err(why) =
                placement::check_nodes(self.server.replication(), self.name(), nodes).await
        {
            return Some(Answer::invalid_value(REPLICAS, &why));
        }
        let joins = action.sets_uniform_cluster();
        // Rights on this queue manager say nothing of the other members.
        if joins && self.asker.is_some() {
            return Some(Answer::failed(
                ReasonCode::NOT_AUTHORIZED,
                self.name().as_str(),
            ));
        }
        if joins && let Some(answer) = Box::pin(self.refusal_to_leave(action)).await {
            return Some(answer);
        }
        if let Some(answer) = (self.refusal_of_message_class(definitions, action))
            .or_else(|| self.refusal_of_streaming(definitions, action))
        {
            return Some(answer);
        }
        Box::pin(self.refusal_of_order_key(definitions, action, plan)).await
    }

    async fn define_or_alter(&self, action: Action, attempt: &Attempt) -> Answer {
        if let Some(answer) =
            Box::pin(self.refusal_of_change(&attempt.definitions, &action, None)).await
        {
            return answer;
        }
        let joins = action.sets_uniform_cluster();
        if let Some(answer) = self.change_dynamic(&action).await {
            return answer;
        }
        let _prepared = match self.check_subscription(&action).await {
            Ok(prepared) => prepared,
            Err(answer) => return *answer,
        };
        let closed = match self.rest(&attempt.definitions, &action).await {
            Ok(closed) => closed,
            Err(answer) => return *answer,
        };
        let proposed = self.propose(action, &attempt.preconditions).await;
        Box::pin(self.reopen(Vec::from_iter(closed), outcome(&proposed))).await;
        let committed = match proposed {
            Ok(committed) => committed,
            Err(answer) => return *answer,
        };
        if joins {
            self.update_receiver().await;
        }
        match self.give_retained(&committed.applied).await {
            Ok(()) => made(&committed),
            Err(failure) => Answer::failed(failure.reason, self.name().as_str()),
        }
    }

    /// Follows a change of `UNICLUS`. After a failure the background task repeats it, and logs why.
    async fn update_receiver(&self) {
        if receivers::update(self.server, self.name()).await.is_ok() {
            self.await_members(self.server.host().applied()).await;
        }
    }

    async fn propose(
        &self,
        action: Action,
        preconditions: &Preconditions,
    ) -> Result<Committed, Box<Answer>> {
        let command = self.command(action)?;
        let metadata = self.server.host().metadata();
        let committed = Box::pin(metadata.propose_if(&command, preconditions)).await;
        let committed = committed.map_err(|error| not_proposed(&error))?;
        let committed = committed.map_err(|changed| attempts::outdated(&changed))?;
        if !self.is_served(committed.index).await {
            return Err(self.not_served());
        }
        Ok(committed)
    }

    /// Waits until the queue manager has the command at `index`, and will have it after a failover too.
    async fn is_served(&self, index: u64) -> bool {
        // A replica that is handing over is given no more definitions.
        let is_listed = || self.server.queue_managers().local(self.name()).is_some();
        let served = self.server.queue_managers().wait_served(index);
        let (is_served, ()) = tokio::join!(served, self.await_members(index));
        is_served && is_listed() && self.local.handle.confirm().await
    }

    fn command(&self, action: Action) -> Result<Command, Box<Answer>> {
        let host = self.server.host();
        let failed = |failure: Failure| Answer::failed(failure.reason, self.name().as_str());
        let request = ids::random().map_err(|failure| Box::new(failed(failure)))?;
        let version = host.metadata().definitions().command_version;
        let author = Some(Author {
            name: shorten(self.who, AUTHOR_LENGTH_MAX),
            seen: self.seen,
        });
        let (name, now) = (self.name().clone(), host.clock().now());
        let mut action = action.suited_to(version);
        ferrymq_scripts::fill_own_address(&mut action, &self.objects(), |_| {
            Some(own_address::of_queue_manager(
                self.server.replication(),
                self.name(),
            ))
        });
        Ok(Command::new(name, now, request, author, action))
    }

    /// It changed, but this queue manager does not have it in time: display before you go on.
    fn not_served(&self) -> Box<Answer> {
        Box::new(Answer::failed(ReasonCode::IN_DOUBT, self.name().as_str()))
    }

    /// `DELETE`: a local queue is closed in its engine first (rule U15).
    async fn delete(
        &self,
        kind: DeleteKind,
        name: &str,
        purge: bool,
        action: Action,
        attempt: &Attempt,
    ) -> Answer {
        if kind == DeleteKind::Kind(SUBSCRIPTION) {
            return Box::pin(self.delete_subscription(name, action, attempt)).await;
        }
        if kind == DeleteKind::Channel {
            return Box::pin(self.delete_channel(name, action, attempt)).await;
        }
        let is_local = kind == DeleteKind::Kind(ObjectKind::LocalQueue);
        let queue = QueueName::new(name).ok().filter(|_| is_local);
        let closed = queue.filter(|queue| {
            matches!(
                self.objects().queue(queue),
                Some(ferrymq_objects::Queue::Local(_))
            )
        });
        if closed.is_none()
            && is_local
            && let Some(answer) = self.delete_dynamic(name, purge).await
        {
            return answer;
        }
        let others = self.others(&attempt.definitions, &action, name);
        if let Some(queue) = &closed
            && let Err(answer) = self.close_for_deletion(queue, purge, &others).await
        {
            return *answer;
        }
        let mut proposed = self.propose(action, &attempt.preconditions).await;
        if let (Err(refusal), Some(queue), true) = (&mut proposed, &closed, purge) {
            refusal.lines.push(format!(
                "FMQ8312W: The messages of {queue} were purged before this failure."
            ));
        }
        let closed = Vec::from_iter(closed.map(|queue| (Closable::Queue(queue), others)));
        Box::pin(self.reopen(closed, outcome(&proposed))).await;
        proposed.map_or_else(|answer| *answer, |committed| made(&committed))
    }

    /// The definitions of the dynamic queues, which are this queue manager's alone. `None` asks for all.
    async fn dynamic_queues(
        &self,
        names: Option<Vec<QueueName>>,
    ) -> Result<BTreeMap<QueueName, LocalQueue>, Failure> {
        match names {
            Some(names) => self.ask(request::FindDynamic(names)).await,
            None => self.ask(request::DynamicQueues).await,
        }
    }

    /// Whether a dynamic queue has the name; a name that none can have has none.
    async fn is_dynamic(&self, name: &str) -> Result<Option<QueueName>, Box<Answer>> {
        let Ok(name) = QueueName::new(name) else {
            return Ok(None);
        };
        match self.dynamic_queues(Some(vec![name.clone()])).await {
            Ok(queues) => Ok(queues.contains_key(&name).then_some(name)),
            Err(failure) => Err(Box::new(Answer::failed(failure.reason, name.as_str()))),
        }
    }

    /// Another member of the uniform cluster whose dynamic queue a definition of one of these names would hide.
    async fn dynamic_holder(&self, mut names: Vec<QueueName>) -> Option<QueueManagerName> {
        let objects = self.objects();
        names.retain(|name| !objects.queues.contains_key(name));
        if names.is_empty() {
            return None;
        }
        let homes =
            ferrymq_cluster::homes::Homes::new(self.server.replication(), &self.local.handle);
        ferrymq_cluster::dynamic_queues::holder(&homes, &names).await
    }

    /// `DELETE QLOCAL` of a dynamic queue, if it is one: nobody else knows it.
    async fn delete_dynamic(&self, name: &str, purge: bool) -> Option<Answer> {
        let queue = match self.is_dynamic(name).await {
            Ok(found) => found?,
            Err(answer) => return Some(*answer),
        };
        let request = request::CloseQueue {
            queue: queue.clone(),
            closing: Closing::Deletion { purge },
            who: self.who.to_owned(),
        };
        Some(match self.ask(request).await {
            Ok(_) => Answer::applied(&Applied::Deleted {
                kind: ObjectKind::LocalQueue,
                name: name.to_owned(),
                id: ObjectId::ZERO,
            }),
            Err(failure) => Answer::failed(failure.reason, name),
        })
    }

    /// What of a `DEFINE` or an `ALTER` is about a dynamic queue: `DEFINE` finds its name taken, unless it would find that all
    /// the same; `ALTER QLOCAL` changes it here. `None` where the definitions are to be changed.
    async fn change_dynamic(&self, action: &Action) -> Option<Answer> {
        let (kind, name, attributes) = action.object()?;
        // Every IBM MQ dump defines the queue of retained publications, and a publication may already have created it.
        let alters = match action {
            Action::Define { like, .. } => like.is_none() && name == RETAINED_QUEUE,
            _ => true,
        };
        if !kind.is_queue() {
            return None;
        }
        if name == ferrymq_engine::FALLBACK_QUEUE {
            return Some(Answer::refused(&CommandError::Name {
                name: name.to_owned(),
                why: "this queue is created automatically and must accept every message, so it cannot be defined or altered".to_owned(),
            }));
        }
        let queue = match self.is_dynamic(name).await {
            Ok(None) if matches!(action, Action::Define { .. }) && !action.defines_own_object() => {
                let member = self
                    .dynamic_holder(vec![QueueName::new(name).ok()?])
                    .await?;
                let text = format!(
                    "Member {member} has a dynamic queue {name}. Empty and delete it there, or choose another name."
                );
                return Some(Answer::with_reason(
                    "FMQ9731E",
                    text,
                    mqrccf::OBJECT_ALREADY_EXISTS,
                ));
            }
            Ok(found) => found?,
            Err(answer) => return Some(*answer),
        };
        if !alters {
            let name = name.to_owned();
            return Some(Answer::refused(&CommandError::Exists { kind, name }));
        }
        if kind != ObjectKind::LocalQueue {
            return Some(Answer::refused(&CommandError::WrongType {
                name: name.to_owned(),
                found: ObjectKind::LocalQueue,
            }));
        }
        let version = self.command(action.clone()).ok()?.version;
        if version > self.definitions().command_version {
            return Some(Answer::refused(&CommandError::NotYet { version }));
        }
        let request = request::AlterQueue {
            queue,
            attributes: attributes.clone(),
        };
        Some(match self.ask(request).await {
            Ok(_) => Answer::applied(&Applied::Altered {
                kind,
                name: name.to_owned(),
                id: ObjectId::ZERO,
            }),
            Err(failure) => Answer::failed(failure.reason, name),
        })
    }
}

fn changed_object(action: &Action) -> Option<(ObjectKind, &str)> {
    match action.deleted() {
        Some((DeleteKind::Kind(kind), name)) => Some((kind, name)),
        _ => action.object().map(|(kind, name, _)| (kind, name)),
    }
}

fn outcome(proposed: &Result<Committed, Box<Answer>>) -> Result<u64, ReasonCode> {
    let proposed = proposed.as_ref();
    proposed.map(|it| it.index).map_err(|answer| answer.reason)
}

/// A definition was made.
fn made(committed: &Committed) -> Answer {
    Answer {
        seen: committed.index,
        ..Answer::applied(&committed.applied)
    }
}

/// Why a definition was not made.
fn not_proposed(error: &ProposeError) -> Box<Answer> {
    match error {
        ProposeError::Refused(refused) => Box::new(Answer::refused(refused)),
        ProposeError::NoQuorum(_)
        | ProposeError::InDoubt(_)
        | ProposeError::TooLarge { .. }
        | ProposeError::Format(_)
        | ProposeError::Stopped(_) => {
            let text = format!("{}: {error}.", error.reason());
            Box::new(Answer::with_reason("AMQ8101S", text, error.reason()))
        }
    }
}

fn channel_answer(
    name: &ChannelName,
    result: Result<(), ChannelCommandError>,
    done: Answer,
) -> Answer {
    match result {
        Ok(()) => done,
        Err(ChannelCommandError::Ping(failure)) => {
            let text = format!("Channel '{name}': {failure}.");
            Answer::with_reason(failure.id, text, failure.reason)
        }
        Err(error @ (ChannelCommandError::SeveralInDoubt | ChannelCommandError::OtherBatch)) => {
            let text = format!("Channel '{name}' is currently in doubt: {error}.");
            Answer::with_reason("AMQ9507E", text, error.reason())
        }
        Err(error) => Answer::failed(error.reason(), name.as_str()),
    }
}
