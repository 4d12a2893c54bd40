//! What a member holds for a name that has a home, and the refusals about homes.

use ferrymq_objects::QueueManager;
use ferrymq_types::{HomeKey, QueueManagerName, ReasonCode};

use super::Failure;

/// What a member holds for a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HomeUse {
    /// Nothing: another member could become its home.
    Unused,
    /// Only messages, on a queue with `NOSHARE`. They follow its next reader.
    Backlog,
    /// Messages, readers or a subscription.
    Used,
    /// An application has the queue open for exclusive input.
    Exclusive,
}

impl Failure {
    /// 9022. Its object is `MEMBER@CLUSTER@CONNAME`, which clients follow.
    #[must_use]
    pub fn home_elsewhere(qmgr: &QueueManager, key: &HomeKey, home: &QueueManagerName) -> Self {
        let member = qmgr.uniform_peers().find(|it| it.queue_manager == *home);
        let addresses = member.map_or("", |it| it.channel.connection_name.as_str());
        let cluster = qmgr.attributes.uniform_cluster();
        let cluster = cluster.as_ref().map_or("", |it| it.as_str());
        let text = format!(
            "member {home} serves {key}; connect to {home}, or make this call first on a new connection to the group"
        );
        Self::of(
            ReasonCode::HOME_ELSEWHERE,
            &format!("{home}@{cluster}@{addresses}"),
        )
        .explained(&text)
    }

    /// 9023. `text` gives the cause and the next step.
    #[must_use]
    pub fn home_unavailable(key: &HomeKey, text: &str) -> Self {
        Self::of(ReasonCode::HOME_NOT_AVAILABLE, &key.name()).explained(text)
    }
}
