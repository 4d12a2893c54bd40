//! A session: a lasting connection of an application. Calls arrive in frames, as many as were ready, and each frame is handed to the
//! engine at once. Answers are taken as they become ready. Units of work end with the session.

mod claims;
mod consumers;
mod exclusive;
mod parked;
mod requests;
mod source;
mod units;
mod uploads;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use ferrymq_engine::{Failure, Reply, RequestId};
use ferrymq_mqsc::ConnectionStatus;
use ferrymq_runtime::answers::{Answers, Basis, CallTag, CallUnit, Kind};
use ferrymq_runtime::engine_thread::fan_out::FanOut;
use ferrymq_runtime::engine_thread::handle::{AnswerTo, Asking, Permit, stopping};
use ferrymq_runtime::memory::put_bytes;
use ferrymq_runtime::movable::Mobility;
use ferrymq_runtime::sessions::{Listed, Recheck};
use ferrymq_runtime::text::shorten;
use ferrymq_transport::PeerInfo;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::{Call, Caller};
use consumers::Consumer;
use exclusive::ExclusiveHandles;
use parked::{PARK_AFTER, Parked};
use requests::Asked;
pub use source::{AnswerSource, End};
use units::Units;
use uploads::Uploads;

/// Calls of one session that are under way at once; beyond it [`CallSink::submit`] waits (limit L3).
const CALLS_MAX: usize = 4096;

/// What a get counts for among [`CALLS_MAX`]: its answer holds a message.
const GET_WEIGHT: u32 = 16;

/// Calls that are handed to the engine together.
const HANDED_OVER_MAX: usize = 1024;

/// The bytes of their puts, unless one is larger. Other producers get their turn in between.
const HANDED_OVER_BYTES_MAX: u64 = 2 * 1024 * 1024;

#[derive(Debug, Default)]
pub struct SessionOptions {
    /// A commit fails unless each failed put and join of its unit of work was acknowledged with [`Call::Cancel`]. Otherwise it is
    /// enough that their errors were taken before the commit's frame arrived.
    pub strict_commit: bool,
    /// The connection that `DISPLAY CONN` shows and `STOP CONN` may cut.
    pub peer: Option<PeerInfo>,
    pub mobility: Mobility,
    /// Other calls pass puts that wait for room. For a protocol that carries several orders of calls: see [`Call::Lane`].
    pub parks_puts: bool,
    /// Browses that may wait without taking the room of other calls.
    pub browsers_max: usize,
}

/// What both directions of a session know. What is open is backed out when both have let go of it.
#[derive(Debug)]
struct Session {
    caller: Caller,
    /// Its line in `DISPLAY CONN`.
    listed: Listed,
    answers: Arc<Answers>,
    permits: Semaphore,
    calls: Mutex<Calls>,
    parks_puts: bool,
    parked: Parked,
    /// Set once it opens or names a topic.
    fan_out: OnceLock<Arc<FanOut>>,
    /// No more calls will come.
    read_to_end: AtomicBool,
    /// The application ended its calls in good order.
    is_closing: AtomicBool,
    /// Nobody takes answers any more.
    gone: CancellationToken,
}

/// Calls that are under way.
#[derive(Debug, Default)]
struct Calls {
    /// Not answered yet.
    under_way: usize,
    /// Gets and browses, which may wait.
    reads: BTreeMap<u64, RequestId>,
    consumers: BTreeMap<u64, Consumer>,
    /// What inquiries that are under way want, by name.
    inquiries: BTreeMap<u64, Vec<String>>,
    units: Units,
    claims: claims::Claims,
    /// In a uniform cluster, the open subscriptions with a `DEST` queue.
    with_destination: std::collections::BTreeSet<ferrymq_engine::HandleId>,
    exclusive: ExclusiveHandles,
}

/// What a call counts for while it is under way.
const fn weight(kind: Kind) -> u32 {
    match kind {
        Kind::Get(_) | Kind::Browse(_) => GET_WEIGHT,
        // Consumers have their own limit. They last, and must not keep other calls waiting.
        Kind::Silent | Kind::Consume(_) => 0,
        _ => 1,
    }
}

/// Calls that are handed to the engine together.
#[derive(Debug, Clone, Copy, Default)]
struct Slice {
    calls: usize,
    weights: u32,
    puts: usize,
    put_bytes: u64,
}

impl Slice {
    fn first_of(calls: &VecDeque<Asked>, session: &Session) -> Option<Self> {
        let puts_max = session.fan_out.get().map_or(usize::MAX, |it| it.puts_max());
        let mut slice = Self::default();
        for call in calls.iter().take(HANDED_OVER_MAX) {
            let bytes = put_bytes(&call.request);
            let longer = Self {
                calls: slice.calls + 1,
                weights: slice.weights + weight(call.tag.kind),
                puts: slice.puts + usize::from(bytes > 0),
                put_bytes: slice.put_bytes + bytes,
            };
            let is_further_put = bytes > 0 && slice.put_bytes > 0;
            if longer.weights as usize > CALLS_MAX
                || longer.puts > puts_max
                || (is_further_put && longer.put_bytes > HANDED_OVER_BYTES_MAX)
            {
                break;
            }
            slice = longer;
        }
        (slice.calls > 0).then_some(slice)
    }
}

/// Bytes of `APPLDESC`.
const HOST_LENGTH_MAX: usize = 64;

impl Caller {
    pub async fn into_session(mut self, options: SessionOptions) -> (CallSink, AnswerSource) {
        self.connection.share_turns_with(None);
        let asker = &self.client.asker;
        self.connection.introduce(&asker.application);
        self.identify();
        let address = options.peer.as_ref().map(|p| p.address.ip().to_string());
        let status = ConnectionStatus {
            id: self.connection.id().0,
            application: asker.application.clone(),
            host: self.host.as_deref().map(|it| shorten(it, HOST_LENGTH_MAX)),
            user: asker.user.name.clone(),
            channel: self.client.channel().cloned(),
            address: address.unwrap_or_default(),
        };
        let mobility = match &options.peer {
            Some(peer) if peer.os_user_id.is_some() => Mobility::Bindings,
            Some(_) | None => options.mobility,
        };
        let sessions = self.queue_manager().sessions();
        let session = Arc::new(Session {
            listed: sessions.list(status, options.peer, mobility),
            caller: self,
            answers: Arc::default(),
            permits: Semaphore::new(CALLS_MAX + options.browsers_max * GET_WEIGHT as usize),
            calls: Mutex::new(Calls {
                units: Units::new(options.strict_commit),
                ..Calls::default()
            }),
            parks_puts: options.parks_puts,
            parked: Parked::default(),
            fan_out: OnceLock::new(),
            read_to_end: AtomicBool::new(false),
            is_closing: AtomicBool::new(false),
            gone: CancellationToken::new(),
        });
        let checker: Arc<dyn Recheck> = session.clone();
        (session.listed.checker).get_or_init(|| Arc::downgrade(&checker));
        let sink = CallSink {
            session: session.clone(),
            uploads: Uploads::default(),
        };
        (sink, AnswerSource::new(session))
    }
}

/// Takes the calls of a session. Dropping it without [`CallSink::close`] counts as a lost connection.
#[derive(Debug)]
pub struct CallSink {
    session: Arc<Session>,
    uploads: Uploads,
}

impl CallSink {
    pub fn caller(&self) -> &Caller {
        &self.session.caller
    }

    /// Cancelled when the [`AnswerSource`] is dropped. [`CallSink::submit`] may wait for ever from then on.
    pub(crate) fn abandoned(&self) -> CancellationToken {
        self.session.gone.clone()
    }

    /// Takes a frame: numbered calls that the application sent without waiting in between. Waits while too many are unanswered.
    ///
    /// # Errors
    /// The queue manager stops.
    pub async fn submit(
        &mut self,
        mut calls: impl ExactSizeIterator<Item = (u64, Call)>,
    ) -> Result<(), Failure> {
        self.session.calls().units.frame_arrived();
        while calls.len() > 0 {
            let some = calls.by_ref().take(HANDED_OVER_MAX);
            self.session.hand_over(some, &mut self.uploads).await?;
        }
        Ok(())
    }

    /// Whether puts wait that are lost if the [`AnswerSource`] is dropped. It is woken once they are sent.
    pub(crate) fn has_parked_puts(&self) -> bool {
        !self.session.parked.is_empty()
    }

    /// The application ends in good order: it has reported every message that it was given.
    pub(crate) fn close(self) {
        self.session.is_closing.store(true, Ordering::Release);
    }
}

impl Drop for CallSink {
    fn drop(&mut self) {
        self.session.end_of_calls();
    }
}

impl Session {
    fn calls(&self) -> parking_lot::MutexGuard<'_, Calls> {
        self.calls.lock()
    }

    /// Hands calls to the engine, in their order.
    async fn hand_over(
        self: &Arc<Self>,
        calls: impl ExactSizeIterator<Item = (u64, Call)>,
        uploads: &mut Uploads,
    ) -> Result<(), Failure> {
        let mut asked = Vec::with_capacity(calls.len());
        let mut credits = Vec::new();
        let mut refused = Vec::new();
        for (call_id, call) in calls {
            let mut unit = call.unit();
            if let Some(unit) = unit {
                self.calls().units.call_arrived(unit);
            }
            let complete = match call {
                Call::Upload(put, length) => uploads
                    .begin(call_id, put, length, &self.caller)
                    .map(|put| put.map(Call::Put)),
                Call::Chunk(data) => uploads.chunk(call_id, data).map(|put| put.map(Call::Put)),
                Call::Credit {
                    consumer,
                    credit,
                    shown,
                } => {
                    if shown > 0 {
                        self.shown(consumer, shown);
                    }
                    if credit > 0 {
                        credits.push((consumer, credit, 0));
                    }
                    continue;
                }
                Call::Cancel(cancelled) => {
                    // What was asked before may be what is cancelled.
                    self.ask(&mut asked, &mut credits).await?;
                    self.cancel(cancelled);
                    continue;
                }
                Call::Consume(consume) => {
                    self.ask(&mut asked, &mut credits).await?;
                    self.consume(call_id, consume).await.map(|()| None)
                }
                Call::Fetch {
                    consumer,
                    messages,
                    waits,
                } => {
                    self.ask(&mut asked, &mut credits).await?;
                    self.fetch(consumer, messages, waits)?;
                    continue;
                }
                Call::Lane(lane) => {
                    self.parked.enter_lane(lane);
                    continue;
                }
                Call::Interrupt(consumer) => {
                    self.interrupt(consumer);
                    continue;
                }
                Call::Leave {
                    consumer,
                    perhaps_shown,
                } => {
                    self.ask(&mut asked, &mut credits).await?;
                    self.leave(consumer, perhaps_shown)?;
                    continue;
                }
                call if self.takes_several_requests(&call) => {
                    self.ask(&mut asked, &mut credits).await?;
                    let answer = Box::pin(self.perform(call)).await;
                    self.answer(call_id, None, answer).await;
                    continue;
                }
                Call::Settle(settle) => {
                    let settled = u32::try_from(settle.deliveries.len()).unwrap_or(u32::MAX);
                    credits.push((settle.consumer, settle.credit, settled));
                    Ok(Some(Call::Settle(settle)))
                }
                other => Ok(Some(other)),
            };
            let request = match complete {
                Ok(None) => continue,
                Ok(Some(call)) => {
                    // The last chunk has become its put.
                    unit = call.unit();
                    self.request(call_id, call, unit)
                }
                Err(why) => Err(why),
            };
            if let Ok(request) = &request
                && let Some(need) = self.need(&request.request)
            {
                self.ask(&mut asked, &mut credits).await?;
                match self.caller.meet(&need).await {
                    Ok(hold) => self.calls().exclusive.need_met(request, need, hold),
                    Err(why) => {
                        refused.push((call_id, unit, why));
                        continue;
                    }
                }
            }
            match request {
                Ok(request) => {
                    if let Some(unit) = unit {
                        self.calls().units.call_accepted(unit);
                    }
                    asked.push(request);
                }
                Err(why) => refused.push((call_id, unit, why)),
            }
        }
        self.ask(&mut asked, &mut credits).await?;
        for (call_id, unit, why) in refused {
            self.answer(call_id, unit, Err(why)).await;
        }
        Ok(())
    }

    /// Asks the engine, once there is room for so many answers. Then consumers have their credit: what was settled before is no
    /// longer locked when the next messages are.
    async fn ask(
        self: &Arc<Self>,
        asked: &mut Vec<Asked>,
        credits: &mut Vec<(u64, u32, u32)>,
    ) -> Result<(), Failure> {
        let mut left = VecDeque::from(std::mem::take(asked));
        while let Some(slice) = Slice::first_of(&left, self) {
            let permit = if self.parks_puts && !self.parked.is_empty() {
                None
            } else if self.parks_puts && slice.put_bytes > 0 {
                tokio::time::timeout(PARK_AFTER, self.permit(slice))
                    .await
                    .ok()
            } else {
                Some(self.permit(slice).await)
            };
            let Some(permit) = permit else {
                Box::pin(self.park(left)).await?;
                break;
            };
            self.send(left.drain(..slice.calls), permit?)?;
        }
        for (consumer, credit, settled) in credits.drain(..) {
            self.add_credit(consumer, credit, settled);
        }
        Ok(())
    }

    /// Waits until there is room for the answers and the puts. Cancel-safe.
    async fn permit(&self, slice: Slice) -> Result<Permit, Failure> {
        let turn = match self.fan_out.get().filter(|_| slice.puts > 0) {
            Some(fan_out) => Some(fan_out.turn(slice.puts).await),
            None => None,
        };
        let answers = self.permits.acquire_many(slice.weights).await;
        let answers = answers.map_err(|_| stopping())?;
        let (connection, count) = (
            &self.caller.connection,
            u32::try_from(slice.calls).unwrap_or(u32::MAX),
        );
        let mut permit = connection.ready_for(count, slice.put_bytes).await?;
        permit.turn = turn;
        answers.forget();
        Ok(permit)
    }

    fn send(
        &self,
        asked: impl ExactSizeIterator<Item = Asked>,
        permit: Permit,
    ) -> Result<(), Failure> {
        let connection = &self.caller.connection;
        let first = connection.request_ids(asked.len() as u64);
        let (asking, oldest_claim) = self.under_way(first, asked);
        connection.send(asking, Some(permit))?;
        if let Some(round) = oldest_claim {
            self.recheck_since(round);
        }
        Ok(())
    }

    /// Also returns the round of the first claim among them.
    fn under_way(
        &self,
        first: RequestId,
        asked: impl ExactSizeIterator<Item = Asked>,
    ) -> (Vec<Asking>, Option<u64>) {
        let (mut calls, mut oldest_claim) = (self.calls(), None);
        calls.under_way = calls.under_way.saturating_add(asked.len());
        let ids = (first.0..).map(RequestId);
        let asking = ids
            .zip(asked)
            .map(|(id, mut asked)| {
                if let Some(claim) = asked.claim {
                    oldest_claim = oldest_claim.or(Some(claim.round()));
                    asked.tag.basis = Some(Basis::Request(id));
                    calls.claims.insert(Basis::Request(id), *claim);
                }
                if matches!(asked.tag.kind, Kind::Get(_) | Kind::Browse(_)) {
                    calls.reads.insert(asked.tag.call_id, id);
                }
                Asking {
                    id,
                    request: asked.request,
                    answer: AnswerTo::Session(self.answers.clone(), asked.tag),
                    page: asked.page,
                }
            })
            .collect();
        (asking, oldest_claim)
    }

    /// Answers a call that the engine is not asked, or no more.
    async fn answer(&self, call_id: u64, unit: Option<CallUnit>, answer: Result<Reply, Failure>) {
        let tag = CallTag {
            unit,
            ..CallTag::new(call_id, Kind::Done)
        };
        if let Ok(permit) = self.permits.acquire().await {
            permit.forget();
        }
        self.calls().under_way += 1;
        if self.answers.push(tag, answer) {
            self.answers.wake();
        }
    }

    /// A get or a browse that waits, or a consumer, ends.
    fn cancel(&self, call_id: u64) {
        let mut calls = self.calls();
        if let Some(id) = calls.reads.get(&call_id) {
            self.caller.connection.cancel(*id);
        }
        calls.units.acknowledge(call_id);
        self.end_consumer(&mut calls, call_id);
    }

    /// No more calls come: what waits for a message waits for nobody.
    fn end_of_calls(&self) {
        let mut calls = self.calls();
        for id in calls.reads.values() {
            self.caller.connection.cancel(*id);
        }
        calls.consumers.values_mut().for_each(Consumer::lost);
        let consumers: Vec<u64> = calls.consumers.keys().copied().collect();
        for consumer in consumers {
            self.end_consumer(&mut calls, consumer);
        }
        drop(calls);
        self.read_to_end.store(true, Ordering::Release);
        self.answers.wake();
    }
}
