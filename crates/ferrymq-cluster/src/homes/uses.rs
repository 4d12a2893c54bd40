//! Asks members what they hold for a name.

use std::time::Duration;

use ferrymq_engine::{Failure, HomeUse, request};
use ferrymq_proto::member_v1::{AskUse, UseReport};
use ferrymq_runtime::engine_thread::handle::{QueueManagerHandle, unexpected};
use ferrymq_types::{Home, HomeKey, QueueManagerName};

use super::{Answer, Homes};
use crate::replication::MemberCall;

impl MemberCall for AskUse {
    const KIND: &'static str = "home-use";
    const TIMEOUT: Duration = Duration::from_secs(5);
    type Reply = UseReport;
}

fn ask_use(key: &HomeKey) -> AskUse {
    AskUse {
        kind: key.kind().to_owned(),
        name: key.name().to_owned(),
    }
}

impl Answer for AskUse {
    async fn answer(self, homes: &Homes) -> Result<UseReport, Failure> {
        let handle = homes.handle();
        let key = HomeKey::from_parts(&self.kind, &self.name).ok_or_else(unexpected)?;
        let found = local_uses(handle, vec![key.clone()]).await?;
        let table = handle.homes().table().unwrap_or_default();
        let revision = table.get(&key).map_or(0, Home::revision);
        Ok(UseReport {
            is_used: !matches!(found[..], [HomeUse::Unused | HomeUse::Backlog]),
            is_exclusive: found == [HomeUse::Exclusive],
            index: handle.homes().index().max(revision),
            revision,
        })
    }
}

/// Names that a periodic task has the engine look up in one step.
pub(crate) const PAGE: usize = 500;

/// The holds are read first: the engine knows the use behind one that has ended by then. They count only on the home, because
/// elsewhere they are rivals that wait for it.
pub async fn local_uses(
    handle: &QueueManagerHandle,
    keys: Vec<HomeKey>,
) -> Result<Vec<HomeUse>, Failure> {
    let table = handle.homes().table().unwrap_or_default();
    let mut held = Vec::new();
    for key in &keys {
        let is_home = table
            .get(key)
            .is_some_and(|home| home.member() == handle.name());
        let kind = if matches!(key, HomeKey::Input(_)) {
            HomeUse::Exclusive
        } else {
            HomeUse::Used
        };
        held.push((is_home && handle.homes().is_held(key)).then_some(kind));
    }
    let request = request::HomeUse(keys);
    let found = handle.connect().ask(request).await?;
    let both = held.into_iter().zip(found);
    Ok(both
        .map(|(held, found)| {
            held.filter(|_| found != HomeUse::Exclusive)
                .unwrap_or(found)
        })
        .collect())
}

impl Homes {
    /// What keeps the name at its home, once that has seen this row. `None` if the row has changed; this member then has the new one.
    pub async fn use_at_home(
        &self,
        key: &HomeKey,
        home: &Home,
    ) -> Result<Option<HomeUse>, Failure> {
        let (member, call) = (home.member(), ask_use(key));
        let report = self
            .replication
            .ask_member(member, home.revision(), &call)
            .await;
        let Ok(report) = report else {
            if self.home_of(key).as_ref() != Some(home) {
                return Ok(None);
            }
            let text = format!(
                "member {member} serves {key} and does not answer; try again later, and check `ferrymq cluster health`"
            );
            return Err(Failure::home_unavailable(key, &text));
        };
        if report.revision != home.revision() {
            return self.catch_up(key, report.index).await.map(|()| None);
        }
        Ok(Some(match (report.is_exclusive, report.is_used) {
            (true, _) => HomeUse::Exclusive,
            (false, true) => HomeUse::Used,
            (false, false) => HomeUse::Unused,
        }))
    }

    /// Another member on which the queue has a reader, once each has the homes up to `index`.
    pub(super) async fn other_reader(
        &self,
        key: &HomeKey,
        index: u64,
    ) -> Result<Option<QueueManagerName>, Failure> {
        let (others, call) = (self.others(), ask_use(key));
        let reports = self.replication.ask_members(&others, index, &call).await;
        let mut silent = None;
        for (member, report) in others.into_iter().zip(reports) {
            match report {
                Ok(report) if report.is_used => return Ok(Some(member)),
                Ok(_) => {}
                Err(_) => silent = Some(member),
            }
        }
        silent.map_or(Ok(None), |member| {
            let text = format!("member {member} does not answer, so {key} cannot be made exclusive; try again later, and check `ferrymq cluster health`");
            Err(Failure::home_unavailable(key, &text))
        })
    }
}
