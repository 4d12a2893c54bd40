//! Makes sure that this member may serve a call's queue, before the engine sees the call and after its authority was checked.

use std::collections::BTreeSet;

use ferrymq_cluster::dynamic_queues;
use ferrymq_cluster::homes::{Hold, Homes, input_in_use};
use ferrymq_cluster::subscriptions::joining;
use ferrymq_engine::{
    Failure, HomeUse, InputUse, Object, ObjectName, Request, Source, lacks_receiver, request,
};
use ferrymq_objects::{Authority, DefaultInputUse, Queue, Target};
use ferrymq_types::{HomeKey, HomeState, QueueName, ReasonCode};
use futures::future::BoxFuture;
use parking_lot::Mutex;

use super::Caller;
use super::read::browsed_queue;

/// A connection that has stayed after so many redirects follows none.
const REDIRECTS_MAX: usize = 64;

/// Whether a connection can go to another member.
#[derive(Debug, Default)]
pub(super) struct Ties(Mutex<TiesState>);

#[derive(Debug, Default)]
struct TiesState {
    follows: bool,
    /// It has used a name whose home is here.
    is_tied: bool,
    has_read_ordered: bool,
    /// The names for which it was sent away. If it asks for one again, it cannot move.
    redirected: BTreeSet<HomeKey>,
}

/// What must hold before a request goes to the engine.
#[derive(Debug)]
pub(super) enum Need {
    /// The ordered queue has a home, to which puts are forwarded.
    AnyHome(HomeKey),
    /// This member is the home of the ordered queue.
    Home { key: HomeKey, read: Read },
    /// Publications reach the other members.
    Receiver,
    /// No other member can read the queue.
    ExclusiveInput(HomeKey),
    /// No other member has the queue to itself.
    SharedInput(HomeKey),
    /// No other member keeps a dynamic queue of this name to itself.
    UniqueName(QueueName),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Read {
    Browse,
    Get,
    Open(InputUse),
}

impl Caller {
    pub fn homes(&self) -> Homes {
        Homes::new(&self.replication, self.queue_manager())
    }

    /// The client goes to the member that a 9022 names.
    pub fn follow_homes(&self) {
        self.ties.0.lock().follows = true;
        self.allow_overflow();
    }

    /// The client may time out if a get outlasts its wait for the other members' messages.
    pub(crate) fn shorten_holds(&self) {
        self.connection.tell(request::ShortenHolds);
    }

    /// The client asked for any member, so its puts to a full queue may go to another one.
    pub(crate) fn allow_overflow(&self) {
        self.connection.tell(request::AllowOverflow);
    }

    /// Whether it has used a subscription or an ordered queue whose home is here.
    pub(crate) fn is_tied(&self) -> bool {
        self.ties.0.lock().is_tied
    }

    /// As [`Homes::acquire`].
    pub async fn acquire(&self, key: &HomeKey) -> Result<Hold, Failure> {
        let (homes, follows) = (self.homes(), self.can_follow(key));
        let acquired = homes.acquire(key, follows).await;
        let mut ties = self.ties.0.lock();
        match &acquired {
            // Exclusive input keeps a session here by itself, and only until the close.
            Ok(_) if matches!(key, HomeKey::Queue(_)) && !self.is_unshared(key) => {
                self.note_ordered_read(&mut ties)
            }
            Ok(_) => ties.is_tied = true,
            Err(why) if follows && why.reason == ReasonCode::HOME_ELSEWHERE => {
                ties.redirected.insert(key.clone());
            }
            Err(_) => {}
        }
        acquired
    }

    /// Meets the need of a request, if it has one. The hold of an open must live until its answer.
    pub(super) async fn pass_gate(&self, request: &Request) -> Result<Option<Hold>, Failure> {
        match self.need(request) {
            Some(need) => self.meet(&need).await,
            None => Ok(None),
        }
    }

    /// `None` for most requests. A name that does not resolve is left to the engine.
    pub(super) fn need(&self, request: &Request) -> Option<Need> {
        match request {
            Request::Put(put) => match &put.object {
                Object::Named(name) => self.need_to_put(name),
                Object::Topic(_) => self.need_to_publish(),
                Object::Handle(_) => None,
            },
            Request::OpenTopic(_) => self.need_to_publish(),
            Request::Get(get) => match &get.source {
                Source::Queue(name) => self.need_to_read(name, Read::Get),
                Source::Handle(_) | Source::UnderCursor(_) => None,
            },
            Request::Browse(browse) => {
                self.need_to_read(browsed_queue(&browse.step)?, Read::Browse)
            }
            Request::Open(request::Open {
                name,
                dynamic_name: Some(asked),
                ..
            }) if self.is_model(&name.queue) => {
                let asked = Some(asked.trim_end_matches(' ')).filter(|it| !it.ends_with('*'))?;
                let asked = QueueName::new(asked)
                    .ok()
                    .filter(|it| !dynamic_queues::is_generated(it))?;
                self.shared_queue(&name.queue, &asked)?;
                Some(Need::UniqueName(asked))
            }
            Request::Open(request::Open { name, options, .. }) => {
                let read = options
                    .input
                    .map(Read::Open)
                    .or(options.browse.then_some(Read::Browse));
                let is_local = name
                    .queue_manager
                    .as_ref()
                    .is_none_or(|it| it == self.queue_manager_name());
                match read {
                    Some(read) if is_local => self.need_to_read(&name.queue, read),
                    None if options.output => self.need_to_put(name),
                    Some(_) | None => None,
                }
            }
            _ => None,
        }
    }

    pub(super) fn meet<'a>(
        &'a self,
        need: &'a Need,
    ) -> BoxFuture<'a, Result<Option<Hold>, Failure>> {
        Box::pin(async move {
            let homes = self.homes();
            match need {
                Need::AnyHome(key) => homes.ensure(key, self.can_follow(key)).await.map(|()| None),
                Need::UniqueName(name) => {
                    let (asker, named) = (&self.client.asker, ObjectName::local(name.clone()));
                    let may_use = [Authority::Get, Authority::Put]
                        .into_iter()
                        .any(|it| asker.could_open(self.queue_manager(), &named, &[it]));
                    dynamic_queues::before_creation(&homes, name, may_use)
                        .await
                        .map(|()| None)
                }
                Need::Receiver => joining::wait_for_receiver(&homes).await.map(|()| None),
                Need::SharedInput(key) => homes.share_input(key).await.map(|()| None),
                Need::ExclusiveInput(key) => homes.acquire(key, false).await.map(Some),
                Need::Home { key, read } => self.read_at_home(key, *read).await.map(Some),
            }
        })
    }

    /// A standby gets 2042 on every member, also if a rival has just taken the queue.
    async fn read_at_home(&self, key: &HomeKey, read: Read) -> Result<Hold, Failure> {
        let (homes, me) = (self.homes(), self.queue_manager_name());
        if let Some(home) = homes
            .home_of(key)
            .filter(|it| it.member() != me && it.successor().is_none())
        {
            if read == Read::Browse {
                // A browse moves no queue.
                return homes.acquire(key, true).await;
            }
            if homes.use_at_home(key, &home).await? == Some(HomeUse::Exclusive) {
                return Err(input_in_use(key, home.member()));
            }
        }
        let is_standby =
            matches!(read, Read::Open(_)) && self.is_unshared(key) && !self.can_follow(key);
        let acquired = self.acquire(key).await;
        if is_standby
            && acquired
                .as_ref()
                .is_err_and(|why| why.reason == ReasonCode::HOME_ELSEWHERE)
            && let Some(home) = homes.home_of(key)
            && homes.use_at_home(key, &home).await? != Some(HomeUse::Unused)
        {
            return Err(input_in_use(key, home.member()));
        }
        acquired
    }

    fn need_to_publish(&self) -> Option<Need> {
        let view = self.queue_manager().homes().view()?;
        lacks_receiver(view.objects()).then_some(Need::Receiver)
    }

    fn need_to_put(&self, name: &ObjectName) -> Option<Need> {
        let view = self
            .queue_manager()
            .homes()
            .view()
            .filter(|view| view.has_homeless_queue())?;
        let resolution = view
            .objects()
            .resolve_for_output(&name.queue, name.queue_manager.as_ref());
        let Target::Local(local) = resolution.ok()?.target else {
            return None;
        };
        let queue = &local.base.name;
        (view.ordered().contains(queue) && view.table().of_queue(queue).is_none())
            .then(|| Need::AnyHome(HomeKey::Queue(queue.clone())))
    }

    fn need_to_read(&self, name: &QueueName, read: Read) -> Option<Need> {
        let (view, me) = (
            self.queue_manager().homes().view()?,
            self.queue_manager_name(),
        );
        let (local, _) = view.objects().resolve_for_input(name).ok()?;
        let (queue, table) = (&local.base.name, view.table());
        if view.ordered().contains(queue) {
            // An open needs a hold, so that the queue does not leave under it.
            if !matches!(read, Read::Open(_))
                && table
                    .of_queue(queue)
                    .is_some_and(|home| home.is_active_on(me))
            {
                self.note_ordered_read(&mut self.ties.0.lock());
                return None;
            }
            let key = HomeKey::Queue(queue.clone());
            return Some(Need::Home { key, read });
        }
        let is_exclusive = match read {
            Read::Browse => return None,
            Read::Get | Read::Open(InputUse::Shared) => false,
            Read::Open(InputUse::Exclusive) => true,
            Read::Open(InputUse::AsQueueDefined) => {
                local.default_input_use == DefaultInputUse::Exclusive
            }
        };
        let need = if is_exclusive {
            Need::ExclusiveInput(HomeKey::Input(queue.clone()))
        } else {
            let home = table.of_input(queue)?;
            if home.member() == me && *home.state() != HomeState::Releasing {
                return None;
            }
            Need::SharedInput(HomeKey::Input(queue.clone()))
        };
        view.objects().is_one_in_cluster(local).then_some(need)
    }

    /// Keeps application balancing from moving the connection away.
    fn note_ordered_read(&self, ties: &mut TiesState) {
        ties.is_tied = true;
        if !std::mem::replace(&mut ties.has_read_ordered, true)
            && let Some(session) = self
                .queue_manager()
                .sessions()
                .with_id(self.connection.id().0)
            && let Some(movable) = session.mobility().movable()
        {
            movable.set_reads_at_home(true);
        }
    }

    /// For a client that follows homes: a member with disk space, in the form in which 9022 names a home.
    pub(super) fn member_with_space(&self) -> Option<String> {
        if !self.ties.0.lock().follows {
            return None;
        }
        let (objects, homes) = (self.definitions(), self.homes());
        let gossip = self.replication.host().gossip();
        let peers = Vec::from_iter(objects.uniform_peers().filter(|it| {
            !it.is_suspended
                && homes.is_up(&it.queue_manager)
                && !ferrymq_cluster::presence::lacks_space(gossip, &it.queue_manager)
        }));
        let peer = peers.get(
            usize::try_from(self.connection.id().0)
                .ok()?
                .checked_rem(peers.len())?,
        )?;
        Some(format!(
            "{}@{}@{}",
            peer.queue_manager, peer.cluster, peer.channel.connection_name
        ))
    }

    /// Whether it names a queue with `NOSHARE`.
    fn is_unshared(&self, key: &HomeKey) -> bool {
        let HomeKey::Queue(name) = key else {
            return false;
        };
        matches!(self.definitions().queue(name), Some(Queue::Local(it)) if !it.share)
    }

    fn can_follow(&self, key: &HomeKey) -> bool {
        let ties = self.ties.0.lock();
        ties.follows
            && !ties.is_tied
            && ties.redirected.len() < REDIRECTS_MAX
            && !ties.redirected.contains(key)
    }
}
