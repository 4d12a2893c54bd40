//! Open queues and subscriptions, which are opened again on each new link.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::try_join_all;
use parking_lot::Mutex;
use tokio::time::Instant;

use ferrymq_proto::v1::session_answer::Answer as Response;
use ferrymq_proto::v1::session_call::Call;
use ferrymq_proto::v1::{
    Binding, BrowseCall, CloseCall, CloseOption, GetRequest, InputUse, InquireAnswer, InquireCall,
    Message, Move, Obstacle, OpenCall, PutRequest, SubscribeCall,
};
use ferrymq_types::ReasonCode;

use super::backoff::Backoff;
use super::gate::{Ticket, Work};
use super::homes::{Search, Seeker};
use super::link::{Fault, Link};
use super::transaction::message_of;
use super::{Connection, MessageConsumer, Receipt};
use crate::connector::{home_of, refusal};
use crate::{ClientError, ConnectionError};

/// Waits for the queue manager to notice that the previous session is gone, and to free what it held exclusively.
#[derive(Debug)]
pub(super) struct Takeover {
    started: Instant,
    backoff: Backoff,
}

impl Takeover {
    /// Longer than a node's keepalive interval and timeout together.
    const TIMEOUT: Duration = Duration::from_secs(60);

    pub(super) fn start() -> Self {
        Self {
            started: Instant::now(),
            backoff: Backoff::up_to(Duration::from_secs(2)),
        }
    }

    /// Pauses before the next attempt, or returns the fault if another attempt is useless.
    pub(super) async fn retry(&mut self, fault: Fault) -> Result<(), Fault> {
        let in_use =
            fault.is(ReasonCode::OBJECT_IN_USE) || fault.is(ReasonCode::SUBSCRIPTION_IN_USE);
        if !in_use || self.started.elapsed() > Self::TIMEOUT {
            return Err(fault);
        }
        self.backoff.wait().await;
        Ok(())
    }
}

#[derive(Debug)]
enum Definition {
    Queue(OpenCall),
    Subscription(SubscribeCall),
}

/// An object as it is open on one link.
#[derive(Debug, Clone, Default)]
pub(super) struct Opened {
    link: Weak<Link>,
    /// 0 for a subscription that delivers to a queue of the application's.
    pub(super) queue_handle: u64,
    subscription_handle: u64,
    queue: String,
    topic: String,
    /// A dynamic queue that still existed. A temporary one is deleted when its old session ends.
    adopted: bool,
    closed: bool,
}

impl Definition {
    /// Why the object would not be the same on another queue manager.
    fn obstacle(&self, opened: &Opened) -> Option<Obstacle> {
        let Self::Queue(open) = self else {
            return Some(Obstacle::Subscription);
        };
        // Without a `dynamic_queue`, a model queue makes one whose name starts so.
        let has_default_name = opened.queue.starts_with("AMQ.") && opened.queue != open.queue;
        if has_default_name || (!open.dynamic_queue.is_empty() && opened.queue != open.queue) {
            Some(Obstacle::DynamicQueue)
        } else if open.input() == InputUse::Exclusive {
            Some(Obstacle::ExclusiveInput)
        } else if open.browse {
            Some(Obstacle::Browse)
        } else {
            (open.binding() == Binding::OnOpen).then_some(Obstacle::Binding)
        }
    }

    async fn open(&self, link: &Arc<Link>, previous: Option<&Opened>) -> Result<Opened, Fault> {
        let mut opened = Opened {
            link: Arc::downgrade(link),
            ..Opened::default()
        };
        let response = match (self, previous) {
            (Self::Queue(open), None) => link.call(Call::Open(open.clone())).await?,
            // A dynamic queue keeps its name, which requests under way have as their reply queue.
            (Self::Queue(open), Some(Opened { queue, .. })) => {
                match link
                    .call(Call::Open(OpenCall {
                        dynamic_queue: queue.clone(),
                        ..open.clone()
                    }))
                    .await
                {
                    Err(fault) if fault.is(ReasonCode::OBJECT_ALREADY_EXISTS) => {
                        opened.adopted = true;
                        link.call(Call::Open(OpenCall {
                            queue: queue.clone(),
                            ..open.clone()
                        }))
                        .await?
                    }
                    result => result?,
                }
            }
            (Self::Subscription(subscribe), previous) => {
                let resume = subscribe.resume || (previous.is_some() && !subscribe.name.is_empty());
                link.call(Call::Subscribe(SubscribeCall {
                    resume,
                    ..subscribe.clone()
                }))
                .await?
            }
        };
        match response {
            Response::Open(answer) => Ok(Opened {
                queue_handle: answer.handle,
                queue: answer.resolved_queue,
                ..opened
            }),
            Response::Subscribe(answer) => Ok(Opened {
                queue_handle: answer.queue_handle,
                subscription_handle: answer.handle,
                queue: answer.queue,
                topic: answer.topic,
                ..opened
            }),
            _ => Err(Fault::UNEXPECTED),
        }
    }
}

#[derive(Debug)]
struct Object {
    definition: Definition,
    opened: Mutex<Opened>,
    /// Held while the object is opened again.
    reopening: tokio::sync::Mutex<()>,
    /// The temporary queue of a requester, which needs nothing on it between requests.
    is_of_requester: AtomicBool,
}

impl Object {
    async fn on(&self, link: &Arc<Link>) -> Result<Opened, Fault> {
        let _turn = self.reopening.lock().await;
        let previous = self.opened.lock().clone();
        if previous.closed {
            return Err(Fault::Refused(refusal(
                ReasonCode::HOBJ_ERROR,
                "the handle is closed",
            )));
        }
        if previous.link.ptr_eq(&Arc::downgrade(link)) {
            return Ok(previous);
        }
        let opened = self.definition.open(link, Some(&previous)).boxed().await?;
        *self.opened.lock() = opened.clone();
        Ok(opened)
    }

    fn is_on(&self, link: &Link) -> bool {
        std::ptr::eq(self.opened.lock().link.as_ptr(), link)
    }

    /// Closes it on its link. Its next use opens it again.
    fn release(&self) {
        let mut opened = self.opened.lock();
        if let Some(link) = std::mem::take(&mut opened.link).upgrade() {
            for handle in [opened.subscription_handle, opened.queue_handle] {
                if handle != 0 {
                    drop(link.send(Call::Close(CloseCall {
                        handle,
                        ..CloseCall::default()
                    })));
                }
            }
        }
    }
}

impl Drop for Object {
    fn drop(&mut self) {
        self.release();
    }
}

/// The open objects of a connection.
#[derive(Debug, Default)]
pub(super) struct Registry {
    objects: Mutex<Vec<Weak<Object>>>,
    /// Has a clone for each put or commit whose outcome is being asked for.
    in_doubt: Arc<()>,
}

impl Registry {
    /// The connection does not move until the result is dropped.
    pub(super) fn resolving(&self) -> Arc<()> {
        self.in_doubt.clone()
    }

    fn add(&self, object: &Arc<Object>) {
        let mut objects = self.objects.lock();
        objects.retain(|object| object.strong_count() > 0);
        objects.push(Arc::downgrade(object));
    }

    fn open_objects(&self) -> Vec<Arc<Object>> {
        let mut objects: Vec<_> = self
            .objects
            .lock()
            .iter()
            .filter_map(Weak::upgrade)
            .collect();
        objects.retain(|object| !object.opened.lock().closed);
        objects
    }

    /// Opens all objects on a new link. One that fails is tried again at its next use, which reports the error.
    /// Returns the home of the first that belongs on another member.
    pub(super) async fn restore(&self, link: &Arc<Link>) -> Option<Move> {
        let mut home = None;
        for object in self.open_objects() {
            if let Err(Fault::Refused(error)) = object.on(link).await {
                home = home.or_else(|| home_of(&error));
            }
        }
        home
    }

    pub(super) fn has_requester(&self) -> bool {
        let objects = self.open_objects();
        objects
            .iter()
            .any(|it| it.is_of_requester.load(Ordering::Relaxed))
    }

    /// What a move from `link` to a home would lose. The target itself refuses a durable subscription that it does not have.
    pub(super) fn loss_on_leaving(&self, link: &Link) -> Option<Obstacle> {
        let mut objects = self.open_objects();
        objects.retain(|it| {
            it.is_on(link)
                && !it.is_of_requester.load(Ordering::Relaxed)
                && !matches!(&it.definition, Definition::Subscription(call) if call.durable)
        });
        objects
            .iter()
            .find_map(|it| it.definition.obstacle(&it.opened.lock()))
    }

    /// What keeps the connection with its queue manager.
    pub(super) fn obstacle(&self) -> Option<Obstacle> {
        let obstacle = |object: &Arc<Object>| object.definition.obstacle(&object.opened.lock());
        let in_doubt = (Arc::strong_count(&self.in_doubt) > 1).then_some(Obstacle::Transaction);
        self.open_objects().iter().find_map(obstacle).or(in_doubt)
    }

    /// Opens the objects of `from` on the target of a move too. Others are opened at their next use.
    pub(super) async fn reopen(
        &self,
        from: &Link,
        link: &Arc<Link>,
    ) -> Result<Reopened, ClientError> {
        let open = |object: Arc<Object>| async move {
            let previous = object.opened.lock().clone();
            let opened = object
                .definition
                .open(link, Some(&previous))
                .boxed()
                .await?;
            Ok::<_, Fault>((object, opened))
        };
        let mut objects = self.open_objects();
        objects.retain(|object| object.is_on(from));
        match try_join_all(objects.into_iter().map(open)).await {
            Ok(all) => Ok(Reopened(all)),
            Err(Fault::Refused(error)) => Err(error),
            Err(Fault::Lost) => Err(link.session.ended().await),
        }
    }
}

/// The objects of a connection, as they are open on the target of a move.
#[derive(Debug)]
pub(super) struct Reopened(Vec<(Arc<Object>, Opened)>);

impl Reopened {
    pub(super) fn adopt(self) {
        for (object, opened) in self.0 {
            *object.opened.lock() = opened;
        }
    }
}

impl Connection {
    /// Opens a queue or topic. `MQOPEN`.
    ///
    /// # Errors
    /// As [`Session::open`](crate::Session::open); the error that closed the connection.
    pub async fn open(&self, open: OpenCall) -> Result<QueueHandle, ConnectionError> {
        self.open_object(Definition::Queue(open)).await
    }

    /// Subscribes to topics. `MQSUB`.
    ///
    /// # Errors
    /// As [`Session::subscribe`](crate::Session::subscribe); 2436 for a durable subscription through a group that is no uniform
    /// cluster; the error that closed the connection.
    pub async fn subscribe(
        &self,
        subscribe: SubscribeCall,
    ) -> Result<SubscriptionHandle, ConnectionError> {
        self.open_object(Definition::Subscription(subscribe))
            .await
            .map(SubscriptionHandle)
    }

    async fn open_object(&self, definition: Definition) -> Result<QueueHandle, ConnectionError> {
        let mut search = Search::default();
        let (opened, _ticket) = loop {
            let link = self.link().await?;
            let Ok(ticket) = link.gate.enter(Work::Call).await else {
                continue;
            };
            match definition.open(&link, None).boxed().await {
                Ok(opened) => break (Mutex::new(opened), ticket),
                Err(fault) => {
                    drop(ticket);
                    search.retry_fault(&link, fault, Seeker::Call).await?;
                }
            }
        };
        let object = Arc::new(Object {
            definition,
            opened,
            reopening: tokio::sync::Mutex::default(),
            is_of_requester: AtomicBool::new(false),
        });
        self.handles.add(&object);
        Ok(QueueHandle {
            connection: self.clone(),
            object,
        })
    }
}

/// An open queue that stays open across reconnects. It is closed when its last clone is dropped.
#[derive(Debug, Clone)]
pub struct QueueHandle {
    connection: Connection,
    object: Arc<Object>,
}

impl QueueHandle {
    /// The resolved name of the queue. `ResolvedQName`.
    #[must_use]
    pub fn name(&self) -> String {
        self.object.opened.lock().queue.clone()
    }

    /// As [`Connection::put`]. The destination in `put` is ignored.
    ///
    /// # Errors
    /// As [`Connection::put`]; 2039 if the queue is not open for output.
    pub async fn put(&self, put: impl Into<PutRequest>) -> Result<Receipt, ConnectionError> {
        self.connection.put_one(Some(self), put.into()).await
    }

    /// As [`Connection::get`]. The queue in `get` is ignored.
    ///
    /// # Errors
    /// As [`Connection::get`]; 2037 if the queue is not open for input.
    pub async fn get(
        &self,
        get: impl Into<GetRequest>,
    ) -> Result<Option<Message>, ConnectionError> {
        self.connection.get_and_commit(Some(self), get.into()).await
    }

    /// As [`Connection::consume`]. The queue in `get` is ignored.
    pub fn consume(&self, get: impl Into<GetRequest>, prefetch: u32) -> MessageConsumer {
        let get = GetRequest {
            queue: self.name(),
            ..get.into()
        };
        MessageConsumer::new(self.connection.clone(), Some(self.clone()), get, prefetch)
    }

    /// Browses. After a reconnect the cursor is at the start of the queue again.
    ///
    /// # Errors
    /// As [`Queue::browse_with`](crate::Queue::browse_with).
    pub async fn browse(&self, browse: BrowseCall) -> Result<Option<Message>, ConnectionError> {
        match self
            .call(&|opened| {
                Call::Browse(BrowseCall {
                    handle: opened.queue_handle,
                    ..browse.clone()
                })
            })
            .await?
        {
            Response::Get(response) => Ok(message_of(response)),
            _ => Err(ClientError::UnexpectedAnswer.into()),
        }
    }

    /// Reads attributes, such as `CurrentQDepth`. `MQINQ`.
    ///
    /// # Errors
    /// As [`Queue::inquire`](crate::Queue::inquire).
    pub async fn inquire(&self, names: &[&str]) -> Result<InquireAnswer, ConnectionError> {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        match self
            .call(&|opened| {
                Call::Inquire(InquireCall {
                    handle: opened.queue_handle,
                    names: names.clone(),
                })
            })
            .await?
        {
            Response::Inquire(answer) => Ok(answer),
            _ => Err(ClientError::UnexpectedAnswer.into()),
        }
    }

    /// Closes the handle for all clones. The option can delete a dynamic queue.
    ///
    /// # Errors
    /// As [`Queue::close_with`](crate::Queue::close_with).
    pub async fn close(self, option: CloseOption) -> Result<(), ConnectionError> {
        let is_queue = matches!(self.object.definition, Definition::Queue(_));
        let close = |opened: &Opened| {
            let handle = if is_queue {
                opened.queue_handle
            } else {
                opened.subscription_handle
            };
            Call::Close(CloseCall {
                handle,
                option: option.into(),
            })
        };
        let (_, _ticket) = self.call_with_ticket(&close).await?;
        let mut opened = self.object.opened.lock();
        opened.closed = true;
        opened.subscription_handle = 0;
        if is_queue {
            opened.queue_handle = 0;
        }
        Ok(())
    }

    /// Makes a call that can safely be repeated.
    async fn call(
        &self,
        call: &(dyn Fn(&Opened) -> Call + Sync),
    ) -> Result<Response, ConnectionError> {
        Ok(self.call_with_ticket(call).await?.0)
    }

    async fn call_with_ticket(
        &self,
        call: &(dyn Fn(&Opened) -> Call + Sync),
    ) -> Result<(Response, Ticket), ConnectionError> {
        let mut search = Search::default();
        loop {
            let (link, opened) = self.current().await?;
            let Ok(ticket) = link.gate.enter(Work::Call).await else {
                continue;
            };
            match link.call(call(&opened)).await {
                Ok(response) => return Ok((response, ticket)),
                Err(fault) if self.reopens_after(&fault) => {}
                Err(fault) => {
                    drop(ticket);
                    search
                        .retry_fault(&link, fault, Seeker::Established)
                        .await?;
                }
            }
        }
    }

    /// Where its puts go.
    pub(super) fn destination(&self) -> PutRequest {
        let Definition::Queue(open) = &self.object.definition else {
            return PutRequest::default();
        };
        let is_dynamic = !open.dynamic_queue.is_empty();
        PutRequest {
            queue: if is_dynamic {
                self.name()
            } else {
                open.queue.clone()
            },
            object_queue_manager: open.object_queue_manager.clone(),
            topic_object: open.topic_object.clone(),
            topic_string: open.topic_string.clone(),
            ..PutRequest::default()
        }
    }

    pub(super) fn set_of_requester(&self) {
        self.object.is_of_requester.store(true, Ordering::Relaxed);
    }

    pub(super) fn belongs_to(&self, connection: &Connection) -> bool {
        Arc::ptr_eq(&self.connection.handles, &connection.handles)
    }

    pub(super) async fn current(&self) -> Result<(Arc<Link>, Opened), ConnectionError> {
        let mut search = Search::default();
        loop {
            let link = self.connection.link().await?;
            match self.on(&link).await {
                Ok(opened) => return Ok((link, opened)),
                Err(fault) => {
                    search
                        .retry_fault(&link, fault, Seeker::Established)
                        .await?
                }
            }
        }
    }

    pub(super) async fn on(&self, link: &Arc<Link>) -> Result<Opened, Fault> {
        let mut takeover = Takeover::start();
        loop {
            match self.object.on(link).await {
                Ok(opened) => return Ok(opened),
                Err(fault) => takeover.retry(fault).await?,
            }
        }
    }

    /// Whether an adopted queue was deleted with its old session. If so, the next use creates it again.
    /// A handle whose home has moved is closed here, so that it does not keep the connection from following.
    pub(super) fn reopens_after(&self, fault: &Fault) -> bool {
        if fault.is(ReasonCode::HOME_ELSEWHERE) {
            self.object.release();
        }
        let mut opened = self.object.opened.lock();
        let deleted = opened.adopted && fault.is(ReasonCode::Q_DELETED);
        if deleted {
            opened.link = Weak::new();
        }
        deleted
    }
}

/// A subscription that is restored after a reconnect. A non-durable one misses the publications in between.
#[derive(Debug)]
pub struct SubscriptionHandle(QueueHandle);

impl SubscriptionHandle {
    /// The resolved topic string.
    #[must_use]
    pub fn topic(&self) -> String {
        self.0.object.opened.lock().topic.clone()
    }

    /// The queue from which to get or consume its publications.
    #[must_use]
    pub fn queue(&self) -> &QueueHandle {
        &self.0
    }

    /// Removes the subscription. Dropping the handle keeps a durable one.
    ///
    /// # Errors
    /// As [`Subscription::remove`](crate::Subscription::remove).
    pub async fn remove(self) -> Result<(), ConnectionError> {
        self.0.close(CloseOption::RemoveSubscription).await
    }
}
