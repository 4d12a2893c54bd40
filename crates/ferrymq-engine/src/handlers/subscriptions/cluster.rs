//! Moves a subscription between the members of a uniform cluster.

use ferrymq_objects::{Attributes, KeptKind, KeptName, Queue, SubscriptionTerms};
use ferrymq_types::{
    AccountReason, Change, HomeKey, Position, ReasonCode, Sequence, SubscriptionRow,
};

use super::SubscriptionHandler;
use crate::api::{Answer, ConnectionId, Failure, HandleId, Reply, Step, SubscriptionExport};
use crate::handlers::messages::message_handler;
use crate::handlers::queue_admin::queue_admin_handler;
use crate::limits::CHANGES_PER_WRITE_SET;
use crate::topics::{Origin, Subscription, TopicHandle, spans_cluster};
use crate::work::{Bookmark, Page};

/// Whether the subscribers of one may have the publications of the other, and would have got the same.
fn is_same(one: &Subscription, other: &Subscription) -> bool {
    one.terms == other.terms
        && one.jms == other.jms
        && one.is_durable() == other.is_durable()
        && one.definition.has_fixed_user() == other.definition.has_fixed_user()
}

impl SubscriptionHandler<'_> {
    pub(crate) fn terms_of_handle(&self, connection: ConnectionId, handle: HandleId) -> Answer {
        if let Some(TopicHandle::Subscription(number)) = self.topics.handle((connection, handle))
            && let Some(found) = self.topics.subscription(*number)
        {
            Ok((Position::ZERO, Reply::Terms(Box::new(found.terms.clone()))))
        } else {
            Err(ReasonCode::HOBJ_ERROR.into())
        }
    }

    pub(crate) fn check_retained(&self, terms: &SubscriptionTerms) -> Result<(), ReasonCode> {
        let is_found = self
            .topics
            .has_shared_retained(self.catalog, self.queues, terms);
        is_found.then_some(()).ok_or(ReasonCode::NO_RETAINED_MSG)
    }

    pub(crate) fn forget_ended(&mut self, step: &mut Step<'_>, numbers: Vec<u64>) {
        for number in numbers {
            self.end_subscription(step, number);
        }
    }

    /// Ends an application's subscription. Its `DEST` queue still gets the publications that other members have accepted.
    pub(super) fn end_after_arrivals(&mut self, step: &mut Step<'_>, number: u64) -> Position {
        let found = self.topics.subscription(number);
        if found.is_some_and(|s| s.has_late_publications(self.catalog))
            && let Some(mut subscription) = self.topics.take(number)
        {
            subscription.end(self.catalog, step.now);
            return self.file_subscription(step, number, subscription, None);
        }
        self.end_subscription(step, number)
    }

    /// Stores a page of the non-durable subscriptions that have just begun to get publications of other members. Returns whether it was the last.
    pub(crate) fn store_non_durable(
        &mut self,
        step: &mut Step<'_>,
        page: &mut Page,
        mark: &mut Bookmark<u64>,
    ) -> bool {
        let mut rows = Vec::new();
        let is_last = page.visit(
            mark,
            |rest| self.topics.subscriptions_in(rest),
            |number, s| {
                if !s.has_ended() && !s.is_stored && s.needs_row(self.catalog) {
                    rows.push(s.row(self.catalog, *number));
                }
            },
        );
        for row in rows {
            self.topics.note_stored(row.number);
            self.journal
                .write(step, vec![Change::SetSubscription(Box::new(row))]);
        }
        is_last
    }

    fn named(&self, name: &str) -> Result<(u64, &Subscription), Failure> {
        let number = self.topics.number_of(name);
        let found = number.and_then(|number| Some((number, self.topics.subscription(number)?)));
        found.ok_or_else(|| Failure::of(ReasonCode::NO_SUBSCRIPTION, &name))
    }

    fn depth(&self, subscription: &Subscription) -> u64 {
        let queue = subscription.managed.as_ref();
        queue
            .and_then(|(id, _)| self.queues.get(*id))
            .map_or(0, |queue| queue.depth())
    }

    pub(crate) fn export(&self, name: &str) -> Answer {
        let ((number, subscription), qmgr) = (self.named(name)?, self.catalog.qmgr());
        let queue = subscription.managed.as_ref().map(|(_, name)| name.clone());
        let definition = queue.as_ref().and_then(|name| qmgr.queues.get(name));
        let export = SubscriptionExport {
            row: SubscriptionRow {
                definition: subscription.stored_definition(self.catalog),
                ..subscription.row(self.catalog, number)
            },
            queue_settings: definition.map(Queue::settings).unwrap_or_default(),
            queue,
            depth: self.depth(subscription),
            users: subscription.users.iter().map(|(user, _)| *user).collect(),
            client_id: subscription.client_id().map(str::to_owned),
            is_durable: subscription.is_durable(),
            is_administrative: matches!(subscription.origin, Origin::Command(_)),
            spans_cluster: spans_cluster(qmgr, &subscription.terms),
            topic: subscription.terms.topic.to_string(),
        };
        Ok((self.journal.position(), Reply::Exported(Box::new(export))))
    }

    /// The number of the subscription here that equals another member's.
    fn counterpart(&self, theirs: &Subscription) -> Result<u64, Failure> {
        let (number, ours) = self.named(theirs.name())?;
        if !is_same(ours, theirs) {
            return Err(Failure::of(ReasonCode::SUB_ALREADY_EXISTS, &theirs.name()));
        }
        if ours.lacks_queue() {
            return Err(Failure::of(ReasonCode::RESOURCE_PROBLEM, &theirs.name()));
        }
        Ok(number)
    }

    pub(crate) fn match_copy(&self, row: SubscriptionRow) -> Answer {
        let theirs = Subscription::from_row(self.catalog, row).ok_or(ReasonCode::OBJECT_DAMAGED)?;
        self.counterpart(&theirs)?;
        self.catalog
            .check_home(&HomeKey::Subscription(theirs.name().to_owned()))?;
        self.export(theirs.name())
    }

    /// It exists already if a command defined it, or if an earlier attempt was interrupted.
    pub(crate) fn adopt(
        &mut self,
        step: &mut Step<'_>,
        row: SubscriptionRow,
        settings: &Attributes,
    ) -> Answer {
        let is_defined = row.object.is_some();
        let mut adopted =
            Subscription::from_row(self.catalog, row).ok_or(ReasonCode::OBJECT_DAMAGED)?;
        let name = adopted.name().to_owned();
        let number = if is_defined || self.topics.number_of(&name).is_some() {
            self.counterpart(&adopted)?
        } else {
            self.journal.next_sequence().get()
        };
        if let Some(ours) = self.topics.take(number) {
            (adopted.definition, adopted.origin, adopted.managed) =
                (ours.definition, ours.origin, ours.managed);
        }
        self.add_subscription(step, number, adopted)?;
        let managed = self.named(&name)?.1.managed.clone();
        if let Some((_, queue)) = managed {
            let fresh = self
                .catalog
                .qmgr()
                .queues
                .get(&queue)
                .map(Queue::settings)
                .unwrap_or_default();
            let altered = settings.iter().filter(|(k, v)| fresh.get(k) != Some(*v));
            let altered: Attributes = altered.map(|(k, v)| (k.to_owned(), v.clone())).collect();
            if !altered.is_empty() {
                queue_admin_handler!(self).alter_queue(step, &queue, &altered)?;
            }
        }
        self.export(&name)
    }

    pub(crate) fn drop_repeats(
        &mut self,
        step: &mut Step<'_>,
        name: &str,
        listed: &[Sequence],
    ) -> Position {
        let managed = self.named(name).ok().and_then(|(_, s)| s.managed.as_ref());
        let Some(&(queue, _)) = managed else {
            return Position::ZERO;
        };
        let mut repeats = Vec::from_iter(listed.iter().map(|sequence| (queue, *sequence)));
        repeats.retain(|(queue, sequence)| {
            self.queues
                .entry(*queue, *sequence)
                .is_some_and(|it| !it.state.is_held())
        });
        let who = format!("merge of subscription {name}, whose home has this publication");
        for some in repeats.chunks(CHANGES_PER_WRITE_SET) {
            message_handler!(self).take_away(step, some, &AccountReason::Cleared, &who, Vec::new());
        }
        self.journal.position()
    }

    pub(crate) fn end_empty(&mut self, step: &mut Step<'_>, name: &str) -> Answer {
        let (number, subscription) = self.named(name)?;
        if !subscription.users.is_empty() || self.depth(subscription) > 0 {
            return Err(Failure::of(ReasonCode::OBJECT_IN_USE, &name));
        }
        if !matches!(subscription.origin, Origin::Command(_)) {
            self.end_subscription(step, number);
        }
        Ok((self.journal.position(), Reply::Done))
    }

    pub(crate) fn rename(&mut self, step: &mut Step<'_>, name: &str, new: &str) -> Answer {
        let (number, subscription) = self.named(name)?;
        if !subscription.users.is_empty() || subscription.origin != Origin::Durable {
            return Err(Failure::of(ReasonCode::SUBSCRIPTION_IN_USE, &name));
        }
        let kept = KeptName::new(KeptKind::Subscription, new).ok();
        let kept = kept.filter(|_| self.topics.number_of(new).is_none());
        let kept = kept.ok_or_else(|| Failure::of(ReasonCode::SUB_NAME_ERROR, &new))?;
        let mut subscription = self
            .topics
            .take(number)
            .ok_or(ReasonCode::NO_SUBSCRIPTION)?;
        subscription.definition.name = kept;
        Ok((
            self.file_subscription(step, number, subscription, None),
            Reply::Done,
        ))
    }
}
