//! Keeps the outcomes of a member that has handed over.
//!
//! Its heir adopts its commits. After the deletion the heir gets one more, under the member's own id. Only that proves that the
//! list is complete, so that an id which is not on it has not committed.

use std::time::Duration;

use ferrymq_engine::{Failure, request};
use ferrymq_proto::member_v1::{Outcomes, Resolve};
use ferrymq_proto::storage::StoredRow as _;
use ferrymq_runtime::engine_thread::handle::unexpected;
use ferrymq_types::{
    QueueManagerId, QueueManagerName, ReasonCode, Timestamp, UnitOfWorkId, UnitOfWorkOutcome,
    UnitOfWorkRow,
};

use crate::homes::{Answer, Homes};
use crate::replication::{MemberCall, Replication};

impl MemberCall for Outcomes {
    const KIND: &'static str = "adopt-outcomes";
    type Reply = ();
}

fn encode(rows: &[UnitOfWorkRow], horizon: Timestamp) -> Outcomes {
    Outcomes {
        rows: rows.iter().map(UnitOfWorkRow::to_stored).collect(),
        horizon_ms: horizon.as_millis(),
    }
}

fn decode(outcomes: &Outcomes) -> Result<Vec<UnitOfWorkRow>, Failure> {
    let rows = outcomes
        .rows
        .iter()
        .map(|it| UnitOfWorkRow::from_stored(it));
    rows.map(|row| row.map_err(|_| unexpected())).collect()
}

impl Answer for Outcomes {
    async fn answer(self, homes: &Homes) -> Result<(), Failure> {
        let handle = homes.handle();
        let horizon = Timestamp::from_millis(self.horizon_ms);
        let request = request::AdoptCommits(decode(&self)?, horizon);
        handle.connect().ask(request).await
    }
}

impl MemberCall for Resolve {
    const KIND: &'static str = "resolve";
    const TIMEOUT: Duration = Duration::from_secs(3);
    type Reply = Outcomes;
}

impl Answer for Resolve {
    async fn answer(self, homes: &Homes) -> Result<Outcomes, Failure> {
        let handle = homes.handle();
        let (engine, age) = (handle.connect(), Duration::from_millis(self.age_ms));
        let id = unit(&self.member_id)?;
        if engine.ask(request::GetUnitOfWork { id }).await?.is_none() {
            return Err(ReasonCode::Q_MGR_NAME_ERROR.into());
        }
        let id = unit(&self.id)?;
        let row = engine.ask(request::ResolveOutcome { id, age }).await?;
        Ok(encode(row.as_slice(), Timestamp::ZERO))
    }
}

fn unit(bytes: &[u8]) -> Result<UnitOfWorkId, Failure> {
    let bytes = <[u8; 16]>::try_from(bytes).map_err(|_| unexpected())?;
    Ok(UnitOfWorkId::new(bytes))
}

/// Gives `heir` the commits of this member, which admits no application any more.
pub async fn pass_on(homes: &Homes, heir: &QueueManagerName) -> Result<(), Failure> {
    let (engine, mut after) = (homes.handle().connect(), None);
    loop {
        let (rows, horizon) = engine.ask(request::ListCommits(after)).await?;
        let call = encode(&rows, horizon);
        homes.replication().ask_member(heir, 0, &call).await?;
        after = rows.last().map(|row| row.id);
        if after.is_none() {
            return Ok(());
        }
    }
}

/// Tells `heir` that it has all commits of the deleted member.
pub async fn confirm(
    replication: &Replication,
    deleted: QueueManagerId,
    heir: &QueueManagerName,
) -> Result<(), Failure> {
    let row = UnitOfWorkRow {
        id: UnitOfWorkId::new(*deleted.as_bytes()),
        outcome: UnitOfWorkOutcome::Committed,
        time: ferrymq_runtime::clock::wall(),
        message_id: None,
    };
    let call = encode(&[row], Timestamp::ZERO);
    replication.ask_member(heir, 0, &call).await
}

/// Resolves a unit of work that was sent to the queue manager with the id `sent_to`. `None` unless a member is its heir.
pub async fn resolve(
    homes: &Homes,
    sent_to: &str,
    id: UnitOfWorkId,
    age: Duration,
) -> Option<Option<UnitOfWorkRow>> {
    homes.table()?;
    let placements = homes.replication().host().metadata().placements();
    let (former, _) = placements
        .deleted()
        .find(|(id, _)| id.to_string() == sent_to)?;
    let call = Resolve {
        member_id: former.as_bytes().to_vec(),
        id: id.as_bytes().to_vec(),
        age_ms: u64::try_from(age.as_millis()).unwrap_or(u64::MAX),
    };
    let mut members = homes.others();
    members.push(homes.handle().name().clone());
    let answers = homes.replication().ask_members(&members, 0, &call).await;
    let answer = answers.into_iter().find_map(Result::ok)?;
    Some(decode(&answer).ok()?.pop())
}
