//! Lets the consumers of a session go on while its puts wait for room. See [`super::SessionOptions::parks_puts`].

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use ferrymq_engine::{Failure, Object, Request, Settlement, request};
use ferrymq_runtime::answers::{CallTag, Kind};
use ferrymq_runtime::ids;
use ferrymq_types::UnitOfWorkId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{Asked, Session, Slice};

/// During a shorter wait all calls keep their order.
pub(super) const PARK_AFTER: Duration = Duration::from_millis(500);

/// With this many calls parked, a further one holds up the whole session (limit L3). The listener limits their bytes.
const PARKED_MAX: usize = 8192;

/// Puts that wait, and the calls that must follow them. A task sends them while there are any.
#[derive(Debug, Default)]
pub(super) struct Parked {
    backlog: Mutex<Backlog>,
    sent: Notify,
    /// Of the calls that arrive now.
    lane: AtomicU16,
}

#[derive(Debug, Default)]
struct Backlog {
    calls: VecDeque<Asked>,
    /// The unit of work that locks the messages of the latest parked acknowledgements, and how many it has taken.
    holder: Option<(UnitOfWorkId, usize)>,
}

impl Backlog {
    fn take_empty_holder(&mut self) -> Option<UnitOfWorkId> {
        let settles = |it: &Asked| matches!(it.request, Request::Settle(_));
        let holder = self.holder.take_if(|_| !self.calls.iter().any(settles));
        holder.map(|(id, _)| id)
    }

    /// Ends the holder behind its acknowledgements, which leave it empty.
    fn retire_holder(&mut self, lane: u16) {
        self.calls.extend(self.holder.take().map(|(id, _)| Asked {
            tag: CallTag::new(0, Kind::Silent),
            lane,
            page: None,
            claim: None,
            request: request::BackOut { id, cause: None }.into(),
        }));
    }
}

impl Parked {
    pub(super) fn lane(&self) -> u16 {
        self.lane.load(Ordering::Relaxed)
    }

    pub(super) fn enter_lane(&self, lane: u16) {
        self.lane.store(lane, Ordering::Relaxed);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.backlog.lock().calls.is_empty()
    }

    fn is_full(&self) -> bool {
        self.backlog.lock().calls.len() >= PARKED_MAX
    }

    /// The calls that may pass the parked ones, and those that may not.
    fn divide(&self, calls: VecDeque<Asked>) -> (VecDeque<Asked>, Vec<Asked>) {
        let (parked, mut passing, mut waiting) = (self.backlog.lock(), VecDeque::new(), Vec::new());
        for call in calls {
            if must_wait(&call, parked.calls.iter().chain(&waiting)) {
                waiting.push(call);
            } else {
                passing.push_back(call);
            }
        }
        (passing, waiting)
    }
}

/// Whether the request removes delivered messages for good.
const fn acknowledges(request: &Request) -> bool {
    matches!(
        request,
        Request::Settle(request::Settle {
            settlement: Settlement::Commit(_),
            ..
        }) | Request::Commit(_)
            | Request::Prepare(_)
            | Request::Merge(_)
    )
}

/// Whether `call` is a put, ends the handle or the unit of work of an `earlier` call, or acknowledges a message that one may forward.
fn must_wait<'a>(call: &Asked, mut earlier: impl Iterator<Item = &'a Asked>) -> bool {
    let ends_unit_of = |it: &Asked| {
        let units = call.tag.unit.zip(it.tag.unit);
        units.is_some_and(|(own, of)| own.id == of.id)
    };
    match (&call.request, call.tag.unit) {
        (Request::Put(_), _) => true,
        (Request::Close(request::Close { handle, .. }), _) => earlier.any(
            |it| matches!(&it.request, Request::Put(put) if put.object == Object::Handle(*handle)),
        ),
        (request, _) if acknowledges(request) => {
            earlier.any(|it| it.lane == call.lane || ends_unit_of(it))
        }
        (_, Some(unit)) if !unit.adds_work => earlier.any(ends_unit_of),
        _ => false,
    }
}

impl Session {
    /// Sends the calls that do not depend on a waiting put, and parks the others.
    pub(super) async fn park(self: &Arc<Self>, calls: VecDeque<Asked>) -> Result<(), Failure> {
        // These go first: a parked commit must follow the settlements of its unit of work.
        let (mut passing, waiting) = self.parked.divide(calls);
        while let Some(slice) = Slice::first_of(&passing, self) {
            let permit = self.permit(slice).await?;
            self.send(passing.drain(..slice.calls), permit)?;
        }
        while !waiting.is_empty() && self.parked.is_full() {
            self.parked.sent.notified().await;
        }
        let mut parked = self.parked.backlog.lock();
        if parked.calls.is_empty() && !waiting.is_empty() {
            // The task counts as a call, so that an orderly close waits for it.
            self.calls().under_way += 1;
            let session = self.clone();
            tokio::spawn(async move {
                // A failure means that the queue manager stops, which ends the session.
                drop(
                    session
                        .gone
                        .run_until_cancelled(session.send_parked())
                        .await,
                );
            });
        }
        for mut call in waiting {
            self.hold_acknowledged(&mut parked, &mut call)?;
            parked.calls.push_back(call);
        }
        Ok(())
    }

    /// Moves the messages of a parked acknowledgement from their consumer to the holder. Otherwise they would count against the
    /// consumer's limit, and return to their queue when it leaves. If the move fails, so does the acknowledgement.
    fn hold_acknowledged(&self, parked: &mut Backlog, call: &mut Asked) -> Result<(), Failure> {
        let Request::Settle(request::Settle { of, messages, .. }) = &mut call.request else {
            return Ok(());
        };
        let tell = |request: Request| self.ask_silently(&mut self.calls(), 0, request);
        let held_max = self.caller.unsettled_max() as usize;
        let (id, held) = match parked.holder {
            Some((id, held)) if held + messages.len() <= held_max => (id, held),
            Some(_) | None => {
                parked.retire_holder(call.lane);
                let id = ids::random_unit_of_work()?;
                tell(request::BeginPrefetch { id }.into())?;
                (id, 0)
            }
        };
        parked.holder = Some((id, held + messages.len()));
        let join = request::Settle {
            of: std::mem::replace(of, id),
            messages: messages.clone(),
            settlement: Settlement::Join(id),
            cause: None,
        };
        tell(join.into())
    }

    async fn send_parked(&self) -> Result<(), Failure> {
        let mut next = Slice::first_of(&self.parked.backlog.lock().calls, self);
        while let Some(slice) = next {
            let permit = self.permit(slice).await?;
            let mut parked = self.parked.backlog.lock();
            self.send(parked.calls.drain(..slice.calls), permit)?;
            // An empty holder must not stay until the idle timeout ends it.
            if let Some(id) = parked.take_empty_holder() {
                let end = request::BackOut { id, cause: None };
                self.ask_silently(&mut self.calls(), 0, end)?;
            }
            next = Slice::first_of(&parked.calls, self);
            self.parked.sent.notify_one();
        }
        self.calls().under_way -= 1;
        self.answers.wake();
        Ok(())
    }
}
