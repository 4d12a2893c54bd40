//! Answers [`TopicRequest`]s, and with them moves a subscription between the members of a uniform cluster.

use ferrymq_objects::{Attributes, KeptKind, KeptName, Queue};
use ferrymq_types::{
    AccountReason, Change, HomeKey, Position, ReasonCode, Sequence, SubscriptionRow,
};

use super::SubscriptionHandler;
use crate::api::{
    Answer, ClientReply, ConnectionId, Failure, Reply, RequestId, Step, SubscriptionExport,
    TopicReply, TopicRequest,
};
use crate::handlers::messages::message_handler;
use crate::handlers::queue_admin::queue_admin_handler;
use crate::limits::CHANGES_PER_WRITE_SET;
use crate::topics::{Origin, Subscription, TopicHandle, spans_cluster};
use crate::work::{Bookmark, Page};

fn at_once(reply: TopicReply) -> (Position, Reply) {
    (Position::ZERO, Reply::Client(ClientReply::Topics(reply)))
}

/// Whether the subscribers of one may have the publications of the other, and would have got the same.
fn is_same(one: &Subscription, other: &Subscription) -> bool {
    one.terms == other.terms
        && one.jms == other.jms
        && one.is_durable() == other.is_durable()
        && one.definition.has_fixed_user() == other.definition.has_fixed_user()
}

impl SubscriptionHandler<'_> {
    pub(crate) fn topic_request(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        request: TopicRequest,
    ) {
        let done = || (Position::ZERO, Reply::Done);
        let answer: Answer = match request {
            TopicRequest::Watch => return self.topics.watch(self.catalog, step, id),
            TopicRequest::SendRetained(member, listed) => {
                return self.send_retained(step, id, connection, member, listed);
            }
            // They are queries, so the caller has taken them.
            TopicRequest::Promise(_) | TopicRequest::Strays => {
                Err(ReasonCode::UNEXPECTED_ERROR.into())
            }
            TopicRequest::Trust(member, wanted) => {
                self.topics.trust(member, wanted);
                Ok(done())
            }
            TopicRequest::Withdraw(member) => {
                self.topics.withdraw(&member);
                Ok(done())
            }
            TopicRequest::ExpectSubscription => Ok(at_once(TopicReply::Promised(
                self.topics
                    .expect_subscription(self.catalog, connection, step.now),
            ))),
            TopicRequest::Unexchanged => Ok(at_once(TopicReply::Members(
                self.topics.unexchanged(self.catalog),
            ))),
            TopicRequest::ListRetained => Ok(at_once(TopicReply::Hashes(
                self.topics.list_retained(self.queues),
            ))),
            TopicRequest::Exchanged(member) => {
                self.topics.note_exchanged(member);
                Ok(done())
            }
            TopicRequest::CheckRoom(topic) => self
                .check_room(&topic)
                .map(|()| done())
                .map_err(Failure::from),
            TopicRequest::CheckRoomFor(count) => self
                .check_room_for(count)
                .map(|()| done())
                .map_err(Failure::from),
            TopicRequest::Find(name) => self.export(&name),
            TopicRequest::Detach(name) => {
                self.topics.detach_for_move(connection, &name);
                self.export(&name)
            }
            TopicRequest::ListEnded => Ok(at_once(TopicReply::Ended(self.topics.ended()))),
            TopicRequest::ForgetEnded(numbers) => {
                for number in numbers {
                    self.end_subscription(step, number);
                }
                Ok(done())
            }
            TopicRequest::Terms(handle) => {
                if let Some(TopicHandle::Subscription(number)) =
                    self.topics.handle((connection, handle))
                    && let Some(found) = self.topics.subscription(*number)
                {
                    Ok(at_once(TopicReply::Terms(Box::new(found.terms.clone()))))
                } else {
                    Err(ReasonCode::HOBJ_ERROR.into())
                }
            }
            TopicRequest::FindRetained(terms) => {
                if self
                    .topics
                    .has_shared_retained(self.catalog, self.queues, &terms)
                {
                    Ok(done())
                } else {
                    Err(ReasonCode::NO_RETAINED_MSG.into())
                }
            }
            TopicRequest::Adopt(row, settings) => self.adopt(step, *row, &settings),
            TopicRequest::Match(row) => self.match_copy(*row),
            TopicRequest::DropRepeats(name, listed) => {
                Ok((self.drop_repeats(step, &name, &listed), Reply::Done))
            }
            TopicRequest::EndEmpty(name) => self.end_empty(step, &name),
            TopicRequest::Rename(name, new) => self.rename(step, &name, &new),
        };
        step.answer(id, answer);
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

    fn export(&self, name: &str) -> Answer {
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
            spans_cluster: spans_cluster(qmgr, &subscription.terms),
            topic: subscription.terms.topic.to_string(),
        };
        let (_, reply) = at_once(TopicReply::Subscription(Box::new(export)));
        Ok((self.journal.position(), reply))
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

    fn match_copy(&self, row: SubscriptionRow) -> Answer {
        let theirs = Subscription::from_row(self.catalog, row).ok_or(ReasonCode::OBJECT_DAMAGED)?;
        self.counterpart(&theirs)?;
        self.catalog
            .check_home(&HomeKey::Subscription(theirs.name().to_owned()))?;
        self.export(theirs.name())
    }

    /// It exists already if a command defined it, or if an earlier attempt was interrupted.
    fn adopt(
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

    fn drop_repeats(&mut self, step: &mut Step<'_>, name: &str, listed: &[Sequence]) -> Position {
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

    fn end_empty(&mut self, step: &mut Step<'_>, name: &str) -> Answer {
        let (number, subscription) = self.named(name)?;
        if !subscription.users.is_empty() || self.depth(subscription) > 0 {
            return Err(Failure::of(ReasonCode::OBJECT_IN_USE, &name));
        }
        if !matches!(subscription.origin, Origin::Command(_)) {
            self.end_subscription(step, number);
        }
        Ok((self.journal.position(), Reply::Done))
    }

    fn rename(&mut self, step: &mut Step<'_>, name: &str, new: &str) -> Answer {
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
