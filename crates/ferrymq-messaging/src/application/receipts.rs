//! Gets whose unit of work outlives the call. The node holds it for a lease, and the application ends it by a receipt, on any connection.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_engine::{BackOutCause, Failure, Get, Request, Source, request};
use ferrymq_objects::Authority;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_runtime::ids;
use ferrymq_types::{
    QueueManagerName, QueueName, ReasonCode, Timestamp, UnitOfWorkId, UnitOfWorkOutcome,
};
use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;

use super::ownership::Ownership;
use super::{Caller, Found, PutCall, ReadCall, Shown};

/// A user of a queue manager.
type Owner = (QueueManagerName, String);

/// The open receipts of a node.
#[derive(Debug, Default)]
pub struct Receipts {
    open: Mutex<HashMap<(Owner, UnitOfWorkId), Held>>,
    /// Open receipts and waiting gets.
    counts: Arc<Mutex<HashMap<Owner, u32>>>,
}

/// A unit of work with one message. Dropping it backs the unit out.
#[derive(Debug)]
struct Held {
    connection: Connection,
    ownership: Ownership,
    queue: QueueName,
    _counted: (Arc<()>, Counted),
    lease: Option<AbortOnDropHandle<()>>,
}

/// One of a user's open receipts.
#[derive(Debug)]
struct Counted(Arc<Mutex<HashMap<Owner, u32>>>, Owner);

impl Drop for Counted {
    fn drop(&mut self) {
        let mut counts = self.0.lock();
        match counts.get_mut(&self.1) {
            Some(count @ 2..) => *count -= 1,
            Some(_) | None => drop(counts.remove(&self.1)),
        }
    }
}

impl Caller {
    fn owner(&self) -> Owner {
        (self.queue_manager_name().clone(), self.user().to_owned())
    }

    /// The id of the queue manager, the unit of work, and the time before it began.
    fn receipt(&self, id: UnitOfWorkId, begun: Timestamp) -> String {
        let own = self.definitions().attributes.id;
        format!("{own}.{}.{}", hex::encode(id.as_bytes()), begun.as_millis())
    }

    fn read_receipt(&self, receipt: &str) -> Result<(UnitOfWorkId, Timestamp), CallError> {
        let parsed = receipt.rsplit_once('.').and_then(|(rest, begun)| {
            let id = UnitOfWorkId::from_slice(&hex::decode(rest.rsplit_once('.')?.1).ok()?)?;
            Some((id, Timestamp::from_millis(begun.parse().ok()?)))
        });
        let own = parsed.filter(|(id, begun)| self.receipt(*id, *begun) == receipt);
        own.ok_or_else(|| {
            let text = "this queue manager has issued no such receipt; pass the receipt of Receive unchanged, to the same queue manager";
            self.error(Failure::from(ReasonCode::UOW_NOT_AVAILABLE).explained(text))
        })
    }

    fn expired(&self) -> CallError {
        let text = "the receipt has expired or was lost in a restart or failover, so nothing was done and the message is delivered again; if the work needs more time, raise lease_ms";
        self.error(Failure::from(ReasonCode::BACKED_OUT).explained(text))
    }
}

impl Held {
    async fn back_out(self, engine_id: UnitOfWorkId, cause: String) {
        let cause = (!cause.is_empty()).then(|| {
            Box::new(BackOutCause {
                text: cause,
                ..BackOutCause::backed_out()
            })
        });
        // It fails only if the unit of work is backed out already.
        drop(
            self.connection
                .ask(request::BackOut {
                    id: engine_id,
                    cause,
                })
                .await,
        );
    }
}

impl Receipts {
    /// Gets a message from a named queue, and returns it with its receipt.
    ///
    /// # Errors
    /// Those of a get, and 9004 if the user has too many open receipts.
    pub async fn receive(
        self: &Arc<Self>,
        caller: Caller,
        mut call: ReadCall<Get>,
        lease: Duration,
    ) -> Result<Option<(Shown, String)>, CallError> {
        let fail = |failure| caller.error(failure);
        let (id, begun) = (ids::random_unit_of_work().map_err(fail)?, caller.now());
        call.request.syncpoint = Some(id);
        let (get, reading) = caller.get_request(call).map_err(fail)?;
        let Source::Queue(queue) = get.source.clone() else {
            return Err(fail(ReasonCode::HOBJ_ERROR.into()));
        };
        let counted = self.count(&caller).map_err(fail)?;
        let (get, engine_id) = (Request::Get(get), caller.unit_ids.engine_id(id));
        caller.pass_gate(&get).await.map_err(fail)?;
        // Users have separate shares of the stored outcomes.
        caller.identify();
        let begin = request::Begin { id: engine_id };
        caller.connection.ask(begin).await.map_err(fail)?;
        let reply = tokio::select! {
            biased;
            why = caller.until_refused(&queue, Authority::Get) => Err(why),
            reply = caller.connection.ask(get) => reply,
        };
        let Found::Message(shown) = caller.found(reply, reading)? else {
            return Ok(None);
        };
        let (key, receipt) = ((caller.owner(), id), caller.receipt(id, begun));
        let (receipts, expiring) = (self.clone(), key.clone());
        let mut open = self.open.lock();
        let timer = tokio::spawn(async move {
            tokio::time::sleep(lease).await;
            let held = receipts.open.lock().remove(&expiring);
            if let Some(mut held) = held {
                let _this_task = held.lease.take();
                let cause = "the lease of its receipt ended without Ack or Nack";
                held.back_out(engine_id, cause.to_owned()).await;
            }
        });
        let held = Held {
            connection: caller.connection,
            ownership: caller.ownership,
            queue,
            _counted: (caller._counted, counted),
            lease: Some(AbortOnDropHandle::new(timer)),
        };
        open.insert(key, held);
        Ok(Some((shown, receipt)))
    }

    fn count(&self, caller: &Caller) -> Result<Counted, Failure> {
        let (owner, limit) = (caller.owner(), caller.unsettled_max());
        let mut counts = self.counts.lock();
        let count = counts.entry(owner.clone()).or_default();
        if *count >= limit {
            let text = format!(
                "this user has {limit} open receipts and waiting Receive calls; end each receipt with Ack or Nack, or wait until its lease ends"
            );
            return Err(Failure::from(ReasonCode::LIMIT_EXCEEDED).explained(&text));
        }
        *count += 1;
        Ok(Counted(self.counts.clone(), owner))
    }

    /// Commits a receipt's unit of work with these puts. If one fails, the unit is backed out.
    ///
    /// # Errors
    /// Those of a put; 2003 if the receipt has expired; 2255 if it is unknown.
    pub async fn commit(
        &self,
        mut caller: Caller,
        receipt: &str,
        puts: Vec<PutCall>,
    ) -> Result<(), CallError> {
        let (id, begun) = caller.read_receipt(receipt)?;
        let held = self.open.lock().remove(&(caller.owner(), id));
        let Some(mut held) = held else {
            let outcome = caller.resolve("", id, caller.now().since(begun)).await?;
            return match outcome.row.map(|row| row.outcome) {
                Some(UnitOfWorkOutcome::Committed) => Ok(()),
                Some(UnitOfWorkOutcome::BackedOut) => Err(caller.expired()),
                None => {
                    let text = "the receipt is too old for its outcome to be known; its message is delivered again unless an earlier Ack succeeded";
                    Err(caller.error(Failure::from(ReasonCode::UOW_NOT_AVAILABLE).explained(text)))
                }
            };
        };
        // The unit of work belongs to the engine connection that began it. Authority is that of this call.
        std::mem::swap(&mut caller.connection, &mut held.connection);
        std::mem::swap(&mut caller.ownership, &mut held.ownership);
        let engine_id = caller.unit_ids.engine_id(id);
        let work = async {
            let fail = |failure| caller.error(failure);
            caller.may_read(&held.queue, Authority::Get).map_err(fail)?;
            for mut call in puts {
                call.put.syncpoint = Some(id);
                caller.put(call).await?;
            }
            let commit = request::Commit {
                id: engine_id,
                failures: None,
            };
            caller.connection.ask(commit).await.map_err(fail)
        };
        let Err(error) = work.await else {
            return Ok(());
        };
        std::mem::swap(&mut caller.connection, &mut held.connection);
        held.back_out(engine_id, format!("its Ack failed: {error}"))
            .await;
        Err(match error.reason {
            ReasonCode::BACKED_OUT | ReasonCode::UOW_NOT_AVAILABLE => caller.expired(),
            _ => error,
        })
    }

    /// Backs out a receipt's unit of work, if that is open.
    ///
    /// # Errors
    /// 2255 if the receipt is unknown.
    pub async fn back_out(
        &self,
        caller: &Caller,
        receipt: &str,
        cause: String,
    ) -> Result<(), CallError> {
        let (id, _) = caller.read_receipt(receipt)?;
        let held = self.open.lock().remove(&(caller.owner(), id));
        if let Some(held) = held {
            held.back_out(caller.unit_ids.engine_id(id), cause).await;
        }
        Ok(())
    }
}
