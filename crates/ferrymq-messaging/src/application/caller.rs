//! A connected application: what it may open, and the outcomes of its units of work.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_cluster::dynamic_queues;
use ferrymq_cluster::replication::Replication;
use ferrymq_engine::{
    CloseOption, Failure, ObjectName, OpenOptions, Request, Subscribe, TopicName, request,
};
use ferrymq_objects::{
    AttributeValue, Authority, AuthorityObject, LocalQueue, QUEUE_MANAGER_PROFILE, Queue,
};
use ferrymq_proto::status::CallError;
use ferrymq_runtime::authorities::Attempt;
use ferrymq_runtime::engine_thread::handle::{Connection, QueueManagerHandle};
use ferrymq_runtime::instances::Traffic;
use ferrymq_runtime::security::Client;
use ferrymq_types::{
    ObjectId, QueueManagerName, QueueName, ReasonCode, Timestamp, TopicString, UnitOfWorkId,
    UnitOfWorkRow,
};

use super::gate::Ties;
use super::ownership::Ownership;
use super::unit_ids::UnitIds;
use super::{OpenCall, OptionNames, PutState, call_error, failed, selector};

/// Messages that a consumer may hold without having settled them, whatever its credit.
const UNSETTLED_MAX: u32 = 10_000;

/// An application's connection to a queue manager. Listeners cannot reach the engine past its checks.
#[derive(Debug)]
pub struct Caller {
    pub(super) connection: Connection,
    pub(super) client: Client,
    /// See [`super::Admitted::group`].
    pub(super) group: Option<String>,
    /// See [`super::Admitted::host`].
    pub(super) host: Option<String>,
    pub(super) unit_ids: UnitIds,
    pub(super) ownership: Ownership,
    pub(super) option_names: &'static OptionNames,
    pub(super) replication: Arc<Replication>,
    pub(super) ties: Ties,
    /// Keeps the queue manager from being deleted as unused.
    pub(super) _counted: Arc<()>,
}

/// What is known of a unit of work or a put token.
#[derive(Debug)]
pub struct Outcome {
    pub row: Option<UnitOfWorkRow>,
    pub(crate) is_open: bool,
}

impl Caller {
    /// See [`request::Leaving`].
    pub(crate) fn note_leaving(&self) {
        self.connection.tell(request::Leaving);
    }

    pub(super) fn queue_manager(&self) -> &QueueManagerHandle {
        self.connection.queue_manager()
    }

    pub(crate) fn queue_manager_name(&self) -> &QueueManagerName {
        self.queue_manager().name()
    }

    pub fn now(&self) -> Timestamp {
        self.queue_manager().clock().now()
    }

    /// Where the listener counts what it moves, if the application uses a channel.
    pub(crate) fn traffic(&self) -> Option<&Traffic> {
        self.client.traffic()
    }

    /// The user that it runs as.
    pub(crate) fn user(&self) -> &str {
        &self.client.asker.user.name
    }

    /// Whether a command has defined this name, here or in a cluster.
    pub(crate) fn is_defined(&self, queue: &QueueName) -> bool {
        let objects = self.queue_manager().objects();
        objects.queues.contains_key(queue) || objects.resolve_for_output(queue, None).is_ok()
    }

    /// The objects that commands have defined on its queue manager.
    pub fn definitions(&self) -> Arc<ferrymq_objects::QueueManager> {
        self.queue_manager().objects()
    }

    pub(crate) fn is_model(&self, queue: &QueueName) -> bool {
        let objects = self.queue_manager().objects();
        matches!(objects.queues.get(queue), Some(Queue::Model(_)))
    }

    /// Messages that one of its consumers may hold without having settled them.
    pub(crate) fn unsettled_max(&self) -> u32 {
        let objects = self.queue_manager().objects();
        UNSETTLED_MAX.min(objects.attributes.max_uncommitted_messages)
    }

    pub fn error(&self, failure: Failure) -> CallError {
        let similar = self.similar_queue(&failure);
        let mut error = call_error(failure, self.queue_manager_name());
        if let Some(similar) = similar {
            error.text = format!("{}; did you mean {similar}?", error.text);
        }
        error
    }

    /// For a 2085 without an explanation: a queue with nearly that name, which the caller may open.
    fn similar_queue(&self, failure: &Failure) -> Option<QueueName> {
        if failure.reason != ReasonCode::UNKNOWN_OBJECT_NAME {
            return None;
        }
        let (Some(name), None) = (failure.object.clone(), &failure.explanation) else {
            return None;
        };
        let may_know = |queue: &QueueName| {
            let (asker, queue) = (&self.client.asker, ObjectName::local(queue.clone()));
            [Authority::Put, Authority::Get, Authority::Browse]
                .into_iter()
                .any(|it| asker.could_open(self.queue_manager(), &queue, &[it]))
        };
        let dynamic = self.queue_manager().dynamic_names().chosen();
        ferrymq_mqsc::similar_queue(
            &self.definitions(),
            &dynamic,
            &QueueName::new(&name).ok()?,
            may_know,
        )
        .cloned()
    }

    /// Looks up one of the user's units of work.
    pub async fn outcome(&self, id: UnitOfWorkId) -> Result<Outcome, CallError> {
        let id = self.unit_ids.engine_id(id);
        let reply = self.connection.ask(request::InquireOutcome { id }).await;
        let (row, is_open) = reply.map_err(|why| self.error(why))?;
        Ok(Outcome { row, is_open })
    }

    /// Makes an outcome final: what has not committed never will. `age` is the time since the request was first sent, to the
    /// queue manager with the id `sent_to`, if that is known.
    pub async fn resolve(
        &self,
        sent_to: &str,
        id: UnitOfWorkId,
        age: Duration,
    ) -> Result<Outcome, CallError> {
        let own_id = self.queue_manager().objects().attributes.id.to_string();
        let id = self.unit_ids.engine_id(id);
        if !sent_to.is_empty() && sent_to != own_id {
            let homes = self.homes();
            let inherited =
                ferrymq_cluster::home_transfer::outcomes::resolve(&homes, sent_to, id, age);
            if let Some(row) = Box::pin(inherited).await {
                let is_open = false;
                return Ok(Outcome { row, is_open });
            }
            let text = format!(
                "{} is not this queue manager's ({own_id}), so it cannot know the outcome",
                self.option_names.queue_manager_id
            );
            return Err(self.error(Failure::from(ReasonCode::Q_MGR_NAME_ERROR).explained(&text)));
        }
        let reply = self
            .connection
            .ask(request::ResolveOutcome { id, age })
            .await;
        let row = reply.map_err(|why| self.error(why))?;
        Ok(Outcome {
            row,
            is_open: false,
        })
    }

    /// Asks a member of the uniform cluster for one of the user's puts.
    pub async fn find_put(
        &self,
        member: &QueueManagerName,
        token: UnitOfWorkId,
        fences: bool,
        age: Option<Duration>,
    ) -> Result<PutState, Failure> {
        let engine_id = |id| self.unit_ids.engine_id(id);
        self.homes()
            .find_put(member, token, fences, age, engine_id)
            .await
    }

    /// The engine's request for an open, and whether it makes a dynamic queue.
    pub(super) fn open(&self, call: OpenCall) -> Result<(Request, bool), Failure> {
        let (asker, queue_manager) = (&self.client.asker, self.queue_manager());
        self.may_open(&call.name, &to_open(&call.options))?;
        let makes_queue = self.is_model(&call.name.queue);
        if makes_queue {
            self.check_quota_name(&call.dynamic_name)?;
        }
        if makes_queue && let Ok(name) = QueueName::new(&call.dynamic_name) {
            self.check_dynamic_name(name)?;
        }
        let request = request::Open {
            options: OpenOptions {
                may_delete: asker.could_open(queue_manager, &call.name, &[Authority::Delete]),
                ..call.options
            },
            name: call.name,
            dynamic_name: Some(call.dynamic_name),
            selector: selector(&call.selector)?,
        };
        Ok((request.into(), makes_queue))
    }

    /// A queue that would count towards a quota needs `PUT`. Otherwise its creator could fill another team's quota, or take its names.
    fn check_quota_name(&self, asked: &str) -> Result<(), Failure> {
        let asked = Some(asked.trim_end_matches(' ')).filter(|it| !it.is_empty());
        // The digit stands for the generated end.
        match QueueName::new(&asked.unwrap_or("AMQ.*").replace('*', "0")) {
            Ok(name) if !self.definitions().quotas_of(name.as_str(), None).is_empty() => {
                self.may_open(&ObjectName::local(name), &[Authority::Put])
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Whether the caller may create a queue of this name from a model.
    fn check_dynamic_name(&self, name: QueueName) -> Result<(), Failure> {
        let (objects, authorities) = (self.definitions(), self.queue_manager().authorities());
        // The creator would receive the messages for a name that may be closed to it.
        if ferrymq_authority::records_decide(&objects) && name.is_cut() {
            let text =
                "this is the adapted form of a longer name; create the queue under that name";
            return Err(failed(ReasonCode::DYNAMIC_Q_NAME_ERROR, Some(&name)).explained(text));
        }
        if authorities.is_temporary_name_of_other(&name, &self.client.asker.user) {
            let text = "the name is reserved for another user's temporary queue; choose another";
            return Err(failed(ReasonCode::OBJECT_ALREADY_EXISTS, Some(&name)).explained(text));
        }
        // Definitions may lead messages to the name of a new queue.
        if ferrymq_authority::is_named_as_target(&objects, &name) {
            self.may_open(&ObjectName::local(name), &[Authority::Get])?;
        }
        Ok(())
    }

    /// The queue that a model makes under this name, if the members of a uniform cluster can share it.
    pub(super) fn shared_queue(
        &self,
        model: &QueueName,
        name: &QueueName,
    ) -> Option<Box<LocalQueue>> {
        let objects = self.definitions();
        let Some(Queue::Model(model)) = objects.queues.get(model) else {
            return None;
        };
        let queue = Box::new(model.queue(ObjectId::ZERO, name.clone(), self.now()));
        dynamic_queues::can_be_shared(&self.homes(), &queue).then_some(queue)
    }

    /// The creator gains no authority: otherwise it could take a name first, and read what others put there.
    pub(super) async fn create_queue(
        &self,
        name: QueueName,
        model: QueueName,
        wanted: Authority,
    ) -> Result<(), Failure> {
        let (named, model) = (ObjectName::local(name), ObjectName::local(model));
        let open = |name, dynamic_name| {
            self.connection.ask(request::Open {
                name,
                options: OpenOptions {
                    inquire: true,
                    ..OpenOptions::default()
                },
                dynamic_name,
                selector: None,
            })
        };
        // If this fails, so does the caller's open or put, which reports it.
        if !(self.client.asker).could_open(self.queue_manager(), &named, &[wanted]) {
            return Ok(());
        }
        let (homes, shared) = (self.homes(), self.shared_queue(&model.queue, &named.queue));
        let is_shared = shared.is_some();
        let reply = match open(named.clone(), None).await {
            Err(why) if why.reason == ReasonCode::UNKNOWN_OBJECT_NAME => {
                self.may_open(&model, &[wanted])?;
                if let Some(queue) = shared {
                    if !Box::pin(dynamic_queues::share(&homes, &named.queue, true)).await? {
                        dynamic_queues::define(&homes, *queue).await?;
                    }
                    return Ok(());
                }
                open(model, Some(named.queue.to_string())).await
            }
            reply if is_shared => {
                // An earlier release made one on each member. The one here is usable, also if they cannot be merged now.
                drop(Box::pin(dynamic_queues::share(&homes, &named.queue, true)).await);
                reply
            }
            reply => reply,
        };
        match reply {
            Ok(opened) => {
                let (handle, option) = (opened.handle, CloseOption::None);
                let close = request::Close { handle, option };
                self.connection.ask(close).await.map(drop)
            }
            Err(why) if why.reason == ReasonCode::OBJECT_ALREADY_EXISTS => Ok(()),
            Err(why) => Err(why),
        }
    }

    pub(super) fn open_topic(
        &self,
        name: TopicName,
        options: OpenOptions,
    ) -> Result<Request, Failure> {
        self.may_topic(&name.object, &name.string, &to_open_topic(&options))?;
        let options = OpenOptions {
            may_delete: false,
            ..options
        };
        Ok(request::OpenTopic { name, options }.into())
    }

    /// A subscriber needs authority for the topic, which is the `stored` one if it names none, and for a queue of its choice.
    pub(super) fn subscribe(
        &self,
        mut call: Box<Subscribe>,
        stored: Option<&str>,
    ) -> Result<Request, Failure> {
        let text = |keyword| {
            let value = call.attributes.get(keyword);
            value.and_then(AttributeValue::as_str).unwrap_or_default()
        };
        self.may_topic(
            text("TOPICOBJ"),
            stored.unwrap_or_else(|| text("TOPICSTR")),
            &to_subscribe(&call),
        )?;
        self.check_group(call.durable)?;
        if call.attributes.get("DEST").is_some() {
            let queue = object_name(text("DEST"), text("DESTQMGR"))?;
            self.may_open(&queue, &[Authority::Put])?;
        }
        selector(text("SELECTOR"))?;
        if call.resume || call.durable || call.attributes.get("DEST").is_some() {
            let putter = self.client.asker.putter(self.queue_manager());
            let given = call
                .attributes
                .iter()
                .map(|(k, v)| (k.to_owned(), v.clone()));
            call.attributes = given.chain([putter.to_attribute()]).collect();
        }
        Ok(Request::Subscribe(call))
    }

    /// Whether the caller may ask for the attributes of the queue manager: 2035 if not.
    pub(super) fn may_inquire(&self) -> Result<(), Failure> {
        let object = (AuthorityObject::QueueManager, QUEUE_MANAGER_PROFILE);
        let (asker, wanted) = (&self.client.asker, &[Authority::Inquire]);
        asker.may(self.queue_manager(), Attempt::Open, object, wanted)
    }

    /// Whether the caller may open a queue for all of `wanted`: 2035 if not.
    pub(super) fn may_open(&self, name: &ObjectName, wanted: &[Authority]) -> Result<(), Failure> {
        let asker = &self.client.asker;
        asker.may_open(self.queue_manager(), name, wanted)
    }

    /// Whether the caller may publish to a topic, and has the `further` authorities for it: 2035 if not.
    pub(super) fn may_publish(
        &self,
        name: &TopicName,
        further: &[Authority],
    ) -> Result<(), Failure> {
        let wanted = [further, &[Authority::Publish]].concat();
        self.may_topic(&name.object, &name.string, &wanted)
    }

    /// Names that are none are refused by whoever they are for.
    pub(super) fn may_topic(
        &self,
        object: &str,
        string: &str,
        wanted: &[Authority],
    ) -> Result<(), Failure> {
        let queue_manager = self.queue_manager();
        let topic = queue_manager.objects().resolve_topic(object, string);
        let topic = topic.as_ref().map_or("", TopicString::as_str);
        if wanted.contains(&Authority::Subscribe) {
            self.check_topic_owner(topic)?;
        }
        self.client.asker.may_topic(queue_manager, topic, wanted)
    }
}

fn needed(all: &[(bool, Authority)]) -> Vec<Authority> {
    let asked = all.iter().filter(|(is_asked, _)| *is_asked);
    asked.map(|(_, authority)| *authority).collect()
}

pub(super) fn to_open(options: &OpenOptions) -> Vec<Authority> {
    let mut wanted = needed(&[
        (options.input.is_some(), Authority::Get),
        (options.browse, Authority::Browse),
        (options.output, Authority::Put),
        (options.inquire, Authority::Inquire),
        (options.set, Authority::Set),
    ]);
    wanted.extend(contexts(options));
    wanted
}

pub(super) fn to_open_topic(options: &OpenOptions) -> Vec<Authority> {
    let mut wanted = needed(&[(options.browse, Authority::Browse)]);
    wanted.extend(contexts(options));
    wanted.push(Authority::Publish);
    wanted
}

pub(super) fn to_subscribe(call: &Subscribe) -> Vec<Authority> {
    needed(&[
        (call.create, Authority::Subscribe),
        (call.resume, Authority::Resume),
    ])
}

fn contexts(options: &OpenOptions) -> Vec<Authority> {
    needed(&[
        (options.context.pass_identity, Authority::PassIdentity),
        (options.context.pass_all, Authority::PassAll),
        (options.context.set_identity, Authority::SetIdentity),
        (options.context.set_all, Authority::SetAll),
    ])
}

/// The names of a queue as they came.
pub(crate) fn object_name(queue: &str, queue_manager: &str) -> Result<ObjectName, Failure> {
    ObjectName::parse(queue, queue_manager)
        .map_err(|reason| failed(reason, QueueName::new(queue).ok().as_ref()))
}
