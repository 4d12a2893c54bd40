//! What other members of the uniform cluster ask of this one: pauses, the use of names, and hand-overs.

use std::sync::Arc;

use ferrymq_objects::Usage;
use ferrymq_types::{
    ChannelName, HomeKey, Position, QueueManagerName, QueueName, ReasonCode, Sequence, Timestamp,
    UnitOfWorkRow,
};

use super::handler;
use crate::api::{Answer, HomeUse, Presence, Reply, Step};
use crate::handlers::provisioning::provisioning_handler;

handler! {
    MemberHandler, member_handler! in members;
    reads { channels, topics }
    writes { catalog, journal, queues, dead_letters, redistribution, forwarding }
}

impl MemberHandler<'_> {
    pub(crate) fn set_presence(
        &mut self,
        member: &QueueManagerName,
        presence: Option<Arc<Presence>>,
        now: Timestamp,
    ) {
        if presence.is_some() && !self.redistribution.is_present(member) {
            self.forwarding.note_return(member);
        }
        self.redistribution
            .set_presence(self.catalog, self.queues, member, presence, now);
    }

    pub(crate) fn provide_queue(
        &mut self,
        step: &mut Step<'_>,
        name: &QueueName,
        usage: Usage,
    ) -> Answer {
        provisioning_handler!(self).create_target(step, name, usage)?;
        self.catalog.local_of(name)?;
        Ok((self.journal.position(), Reply::Done))
    }

    pub(crate) fn adopt_commits(
        &mut self,
        step: &mut Step<'_>,
        rows: Vec<UnitOfWorkRow>,
        horizon: Timestamp,
    ) -> Answer {
        if !self.catalog.puts_allowed() {
            return Err(ReasonCode::STORAGE_MEDIUM_FULL.into());
        }
        Ok((self.journal.adopt_commits(step, rows, horizon), Reply::Done))
    }

    pub(crate) fn rename_hidden_queues(&mut self, step: &mut Step<'_>) -> (Position, Reply) {
        let mut renamed = Vec::new();
        for id in self.catalog.hidden_queues() {
            if self.queues.get(id).is_some_and(|it| it.depth() > 0)
                && let Some((old, definition)) = self.catalog.rename_hidden(id)
            {
                provisioning_handler!(self).adopt(&definition, step.now);
                provisioning_handler!(self).adopt_backout_queues(step.now);
                self.queues.write_queue_row(self.journal, step, id);
                renamed.push((old, definition.base.name));
            }
        }
        (self.journal.position(), Reply::Renamed(renamed))
    }

    pub(crate) fn pause_moves(
        &mut self,
        operation: u64,
        mut names: Vec<QueueName>,
        now: Timestamp,
    ) -> (Position, Reply) {
        names.retain(|name| self.catalog.local(name).is_ok());
        let queues = names
            .iter()
            .filter_map(|name| self.catalog.local(name).ok());
        self.redistribution.pause(operation, queues.collect(), now);
        (Position::ZERO, Reply::QueueNames(names))
    }

    pub(crate) fn arrived_after(
        &self,
        position: Sequence,
        mut names: Vec<QueueName>,
    ) -> (Position, Reply) {
        names.retain(|name| {
            let queue = self
                .catalog
                .local(name)
                .ok()
                .and_then(|id| self.queues.get(id));
            queue.is_some_and(|queue| self.redistribution.has_arrivals(queue, position))
        });
        (Position::ZERO, Reply::QueueNames(names))
    }

    pub(crate) fn note_settlement(&mut self, channel: &ChannelName) {
        let sender = self.channels.sender(channel);
        if let Some(queue) = sender.and_then(|s| self.queues.get(s.row.transmission_queue)) {
            self.redistribution.note_progress(queue);
        }
    }

    /// The answer waits for all earlier changes: a subscription whose deletion a crash undoes must still have its home.
    pub(crate) fn home_uses(&self, keys: &[HomeKey]) -> (Position, Reply) {
        let uses = keys.iter().map(|key| self.home_use(key)).collect();
        (self.journal.position(), Reply::HomeUse(uses))
    }

    fn home_use(&self, key: &HomeKey) -> HomeUse {
        let queue = |name: &QueueName| self.queues.get(self.catalog.local(name).ok()?);
        let is_used = match key {
            HomeKey::Queue(name) | HomeKey::Input(name) => match queue(name) {
                Some(q) if q.exclusive() => return HomeUse::Exclusive,
                Some(q) if q.inputs() > 0 || !q.waiters().is_empty() => true,
                Some(q) if matches!(key, HomeKey::Input(_)) || (q.depth() == 0 && !q.is_held()) => {
                    false
                }
                Some(q) if q.definition().is_some_and(|it| !it.share) => return HomeUse::Backlog,
                Some(_) => true,
                None => false,
            },
            HomeKey::Subscription(name) => self.topics.number_of(name).is_some(),
            HomeKey::ClientId(id) => self.topics.has_client(id),
            HomeKey::Default | HomeKey::Joining(_) => true,
        };
        if is_used {
            HomeUse::Used
        } else {
            HomeUse::Unused
        }
    }
}
