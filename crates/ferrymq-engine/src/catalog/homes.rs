//! Whether this member may serve a name that has a home.

use std::sync::Arc;

use ferrymq_objects::HomeTable;
use ferrymq_types::{HomeKey, HomeState, QueueManagerName, QueueName, ReasonCode};

use super::Catalog;
use crate::api::Failure;
use crate::work::counted;

impl Catalog {
    /// `None` outside a uniform cluster, and until all its nodes know homes.
    pub(crate) fn homes(&self) -> Option<&HomeTable> {
        self.homes.as_deref()
    }

    /// Returns the names whose homes have changed, or none if there are no homes any more.
    ///
    /// The first table is not divided between steps: a put that came before its outbox or its pause could overtake others.
    pub(crate) fn set_homes(&mut self, homes: Option<Arc<HomeTable>>) -> Vec<HomeKey> {
        let before = std::mem::replace(&mut self.homes, homes).unwrap_or_default();
        counted(self.homes.iter().flat_map(|it| it.changed_since(&before)))
            .cloned()
            .collect()
    }

    /// 2218 if an operator has limited the channel to a member to shorter messages. It would dead-letter this one.
    pub(crate) fn check_channel_length(
        &self,
        member: &QueueManagerName,
        length: usize,
    ) -> Result<(), Failure> {
        let Some(peer) = self.qmgr.uniform_peers().find(|it| {
            it.queue_manager == *member
                && (1..length).contains(&(it.channel.base.max_message_length as usize))
        }) else {
            return Ok(());
        };
        let text = format!("the message must go to member {member}; raise MAXMSGL of its channel");
        Err(Failure::of(ReasonCode::MSG_TOO_BIG_FOR_CHANNEL, peer.channel_name()).explained(&text))
    }

    /// 9022 if another member is the home, 9023 while the name moves.
    pub(crate) fn check_home(&self, key: &HomeKey) -> Result<(), Failure> {
        let Some(home) = self.homes().and_then(|homes| homes.get(key)) else {
            return Ok(());
        };
        let member = home.member();
        match home.successor() {
            Some(to) => {
                let text = format!("{key} is moving from member {member} to {to}; try again");
                Err(Failure::home_unavailable(key, &text))
            }
            None if *member == self.qmgr.attributes.name => Ok(()),
            None => Err(Failure::home_elsewhere(&self.qmgr, key, member)),
        }
    }

    /// 2042 if only another member may read the queue. While the home changes, only a reader that `is_admitted` goes on: it has the
    /// queue open, or the runtime has claimed the queue for it.
    pub(crate) fn check_input(&self, queue: &QueueName, is_admitted: bool) -> Result<(), Failure> {
        let Some(home) = self.homes().and_then(|homes| homes.of_input(queue)) else {
            return Ok(());
        };
        let may_read = if *home.member() == self.qmgr.attributes.name {
            is_admitted || *home.state() != HomeState::Releasing
        } else {
            is_admitted && *home.state() == HomeState::Claiming
        };
        if may_read || !self.qmgr.has_input_home(queue) {
            return Ok(());
        }
        let text = "an application on another member has opened the queue for exclusive input; open it again later";
        Err(Failure::of(ReasonCode::OBJECT_IN_USE, queue).explained(text))
    }

    /// 2042 unless exclusive input on this member would hold for the cluster.
    pub(crate) fn check_exclusive_input(&self, queue: &QueueName) -> Result<(), Failure> {
        let Some(homes) = self.homes().filter(|_| self.qmgr.has_input_home(queue)) else {
            return Ok(());
        };
        let me = &self.qmgr.attributes.name;
        if homes
            .of_input(queue)
            .is_some_and(|home| home.is_active_on(me))
        {
            return Ok(());
        }
        let text = "this handle lost its exclusive input when its unit of work was idle for too long, and another member may now read the queue; try again later";
        Err(Failure::of(ReasonCode::OBJECT_IN_USE, queue).explained(text))
    }
}
