//! Unit-of-work ids are private to each user: the engine knows them by a digest of user and id.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ferrymq_engine::{Failure, ScopedId, request};
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_types::{QueueManagerName, ReasonCode, UnitOfWorkId};
use parking_lot::RwLock;
use ring::digest::{Context, SHA256};
use xxhash_rust::xxh3::xxh3_64;

/// The ids of outcomes that an older release stored without a user. They stay unscoped, so that a put that is repeated across the
/// upgrade takes effect once.
#[derive(Debug, Default)]
pub(super) struct UnscopedIds(RwLock<BTreeMap<QueueManagerName, Arc<BTreeSet<UnitOfWorkId>>>>);

impl UnscopedIds {
    /// The ids of `user`. The first call for a queue manager asks its engine.
    pub(super) async fn scope(
        &self,
        connection: &Connection,
        user: &str,
    ) -> Result<UnitIds, Failure> {
        let name = connection.queue_manager().name();
        let known = self.0.read().get(name).cloned();
        let unscoped = match known {
            Some(ids) => ids,
            None => {
                let ids = connection.ask(request::UnscopedIds).await?;
                let mut all = self.0.write();
                all.entry(name.clone())
                    .or_insert_with(|| Arc::new(ids))
                    .clone()
            }
        };
        Ok(UnitIds {
            user: user.to_owned(),
            unscoped,
        })
    }
}

/// Translates one user's ids to the engine's. The translation is part of the stored format.
#[derive(Debug)]
pub(super) struct UnitIds {
    user: String,
    unscoped: Arc<BTreeSet<UnitOfWorkId>>,
}

impl UnitIds {
    pub(super) fn engine_id(&self, id: UnitOfWorkId) -> UnitOfWorkId {
        if self.unscoped.contains(&id) {
            return id;
        }
        let mut context = Context::new(&SHA256);
        context.update(id.as_bytes());
        context.update(self.user.as_bytes());
        let digest = context.finish();
        ScopedId::from_digest(*digest.as_ref().first_chunk().expect("SHA-256 has 32 bytes")).id()
    }

    /// The engine's token for a put of `data` with this id.
    pub(super) fn put_token(&self, id: UnitOfWorkId, data: &[u8]) -> UnitOfWorkId {
        ScopedId::of(self.engine_id(id)).map_or(id, |scoped| {
            scoped.covering(&xxh3_64(data).to_be_bytes()).id()
        })
    }
}

/// Makes a failure about a unit of work name the id that the client knows.
pub(super) fn with_client_id(mut failure: Failure, id: Option<UnitOfWorkId>) -> Failure {
    let about_unit = [
        ReasonCode::BACKED_OUT,
        ReasonCode::UOW_NOT_AVAILABLE,
        ReasonCode::SYNCPOINT_LIMIT_REACHED,
        ReasonCode::PUT_ID_REUSED,
    ];
    // An explained failure is about a field of the call, not about the unit of work.
    if let Some(id) = id.filter(|_| about_unit.contains(&failure.reason))
        && failure.explanation.is_none()
    {
        failure.object = Some(id.to_string());
    }
    failure
}
