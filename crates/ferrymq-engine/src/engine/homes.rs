//! Follows the homes of the uniform cluster, and says what this member holds for a name.

use std::sync::Arc;

use ferrymq_objects::HomeTable;
use ferrymq_types::{HomeKey, Position, QueueName};

use super::Engine;
use crate::api::{ClientReply, HomeUse, Reply, Step};
use crate::handlers::moves::move_handler;
use crate::handlers::readers::reader_handler;
use crate::requests::Pending;

impl Engine {
    pub(super) fn set_homes(&mut self, step: &mut Step<'_>, homes: Option<Arc<HomeTable>>) {
        let concerns_all = self.catalog.homes().is_some() != homes.is_some();
        let changed = self.catalog.set_homes(homes);
        self.adopt_outboxes(&changed, step.now);
        if concerns_all {
            self.adopt_homes(&changed, step.now);
        }
        for key in &changed {
            if let HomeKey::Queue(name) | HomeKey::Input(name) = key {
                self.end_reads_away_from_home(step, name);
            }
        }
    }

    fn end_reads_away_from_home(&mut self, step: &mut Step<'_>, name: &QueueName) {
        let Ok(queue) = self.catalog.local(name) else {
            return;
        };
        if self.queues.input_queue(&self.catalog, name).is_err() {
            move_handler!(self).end_inhibited_reads_of(step, queue);
        }
        // A queue manager that joins the cluster brings its waiting gets with it.
        if let Err(failure) = self.catalog.check_input(name, true) {
            let reads = self.requests.of_queue(queue).into_iter();
            let gets = reads.filter(|id| matches!(self.requests.get(*id), Some(Pending::Get(_))));
            let refused = gets.map(|id| (id, failure.clone())).collect();
            reader_handler!(self).fail_reads(step, refused);
        }
    }

    /// The answer waits for all earlier changes: a subscription whose deletion a crash undoes must still have its home.
    pub(super) fn home_uses(&self, keys: &[HomeKey]) -> (Position, Reply) {
        let uses = keys.iter().map(|key| self.home_use(key)).collect();
        (
            self.journal.position(),
            Reply::Client(ClientReply::HomeUse(uses)),
        )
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
            _ => true,
        };
        if is_used {
            HomeUse::Used
        } else {
            HomeUse::Unused
        }
    }
}
