//! Looks for a put on any member of the uniform cluster, for a client that repeats it without asking for its outcome.
//!
//! A member that lacks the put can fence its token, so that a copy that is still on its way fails there. The client may later bring the
//! put to that member, so a put has several tokens, and each member stores it under the first that it has not fenced.

use std::collections::BTreeSet;
use std::time::Duration;

use ferrymq_engine::{Failure, request};
use ferrymq_proto::member_v1::{FindPut, PutReport};
use ferrymq_runtime::engine_thread::handle::{stopping, unexpected};
use ferrymq_types::{QueueManagerName, ReasonCode, UnitOfWorkId, UnitOfWorkOutcome};
use parking_lot::Mutex;

use super::{Answer, Homes};
use crate::replication::MemberCall;

const TOKENS: u32 = 5;

/// A member, and the tokens of a put.
type Search = (QueueManagerName, Vec<Vec<u8>>);

static FENCING: Mutex<BTreeSet<Search>> = Mutex::new(BTreeSet::new());

/// Excludes other searches for one put on one member, so that the second finds the fence of the first.
struct Turn(Search);

impl Turn {
    /// A search that is refused asks again.
    fn take(search: Search) -> Result<Self, Failure> {
        let mut all = FENCING.lock();
        if all.insert(search.clone()) {
            Ok(Self(search))
        } else {
            Err(ReasonCode::CALL_IN_PROGRESS.into())
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut all = FENCING.lock();
        all.remove(&self.0);
    }
}

/// What a member knows of a put.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PutState {
    Stored,
    /// The member has dropped outcomes of the put's age.
    Forgotten,
    /// With the token under which the member would have stored it.
    Absent(UnitOfWorkId),
}

impl MemberCall for FindPut {
    const KIND: &'static str = "find-put";
    const TIMEOUT: Duration = Duration::from_secs(3);
    type Reply = PutReport;
}

impl Answer for FindPut {
    async fn answer(self, homes: &Homes) -> Result<PutReport, Failure> {
        let handle = homes.handle();
        // A replica that has been replaced may lack the put.
        if self.fences && !handle.confirm().await {
            return Err(stopping());
        }
        let take_turn = || Turn::take((handle.name().clone(), self.tokens.clone()));
        let _turn = self.fences.then(take_turn).transpose()?;
        let mut report = PutReport::default();
        for (index, token) in (0..TOKENS).zip(&self.tokens) {
            let id = UnitOfWorkId::new(token.as_slice().try_into().map_err(|_| unexpected())?);
            let (mut found, is_open) = handle.connect().ask(request::InquireOutcome { id }).await?;
            if is_open {
                // The token of a put is never an open unit of work.
                return Err(unexpected());
            }
            if found.is_none() && report.unused.is_none() {
                report.unused = Some(index);
                if self.fences {
                    let age = Duration::from_millis(self.age_ms());
                    found = handle
                        .connect()
                        .ask(request::ResolveOutcome { id, age })
                        .await?;
                    report.is_forgotten = found.is_none() && self.age_ms.is_some();
                }
            }
            if found.is_some_and(|row| row.outcome == UnitOfWorkOutcome::Committed) {
                report.is_stored = true;
                break;
            }
        }
        Ok(report)
    }
}

impl Homes {
    /// Asks a member for a put. `engine_id` translates a token of its user.
    pub async fn find_put(
        &self,
        member: &QueueManagerName,
        token: UnitOfWorkId,
        fences: bool,
        age: Option<Duration>,
        engine_id: impl Fn(UnitOfWorkId) -> UnitOfWorkId,
    ) -> Result<PutState, Failure> {
        let first = u128::from_be_bytes(*token.as_bytes());
        let nth = |index: u32| UnitOfWorkId::new((first ^ u128::from(index)).to_be_bytes());
        let tokens =
            Vec::from_iter((0..TOKENS).map(|index| engine_id(nth(index)).as_bytes().to_vec()));
        let age_ms = age.map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX));
        let call = FindPut {
            tokens,
            fences,
            age_ms,
        };
        let report = if member == self.handle.name() {
            call.answer(self).await?
        } else {
            self.replication.ask_member(member, 0, &call).await?
        };
        Ok(if report.is_stored {
            PutState::Stored
        } else if report.is_forgotten {
            PutState::Forgotten
        } else {
            // The engine refuses a fenced token.
            PutState::Absent(nth(report.unused.unwrap_or(0)))
        })
    }
}
