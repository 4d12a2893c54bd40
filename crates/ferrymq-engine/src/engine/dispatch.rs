//! Maps requests and lifecycle inputs to components and handlers.

use ferrymq_types::{Placement, Position, ReasonCode};

use super::Engine;
use super::queries::{Pass, Query};
use super::receiver::Discard;
use crate::api::{
    Answer, AttributedCause, ClientReply, ClientRequest, ConnectionId, Failure, Put, Reply,
    Request, RequestId, Settlement, Source, Step, TopicRequest,
};
use crate::channels::PartnerState;
use crate::dead_letters::accept_foreign_record;
use crate::handlers::backout::backout_handler;
use crate::handlers::browse::browse_handler;
use crate::handlers::commit::commit_handler;
use crate::handlers::events::{event_handler, named_call};
use crate::handlers::get::get_handler;
use crate::handlers::moves::move_handler;
use crate::handlers::open::open_handler;
use crate::handlers::provisioning::provisioning_handler;
use crate::handlers::publish::publish_handler;
use crate::handlers::put::{Names, put_handler, recognise_dead_letter};
use crate::handlers::queue_admin::queue_admin_handler;
use crate::handlers::readers::reader_handler;
use crate::handlers::redistribute::redistribute_handler;
use crate::handlers::redrive::redrive_handler;
use crate::handlers::sender::sender_handler;
use crate::handlers::status::status_handler;
use crate::handlers::subscriptions::subscription_handler;
use crate::handlers::transmit::transmit_handler;
use crate::redistribution::transit;
use crate::requests::{PendingDeadLetter, SenderGet};

impl Engine {
    /// Does what is asked, and what follows from it.
    pub(super) fn ask(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        request: Request,
    ) {
        let from = step.effects.len();
        let call = named_call(&self.catalog, &self.connections, connection, &request);
        self.request(step, id, connection, request);
        if let Some(call) = call {
            event_handler!(self).report_failed_call(
                &self.connections,
                step,
                (id, connection),
                &call,
                from,
            );
        }
        self.follow(step);
    }

    fn request(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        request: Request,
    ) {
        if let Request::Get(get) = &request
            && let (Source::Queue(name), Some(_)) = (&get.source, get.wait_until)
            && let Err(failure) = provisioning_handler!(self).provide_target(step, name)
        {
            return step.reply(id, Position::ZERO, Err(failure));
        }
        let answer = match request {
            Request::Put(put) => {
                let unit = put.syncpoint;
                // A repeated put still gets its first answer.
                let answer = if self.catalog.is_draining()
                    && put.token.and_then(|t| self.journal.outcome(t)).is_none()
                {
                    Err(Failure::of(
                        ReasonCode::PUT_INHIBITED,
                        &self.catalog.qmgr().attributes.name,
                    ))
                } else if let Err(reason) = self.check_admission(connection, &put) {
                    Err(reason.into())
                } else {
                    let reply = self.redistribution.expected_reply(
                        &self.catalog,
                        &put.descriptor,
                        step.now,
                    );
                    let answer = self.put(step, connection, *put, self.put_names);
                    if let Some(reply) = reply.filter(|_| answer.is_ok()) {
                        self.redistribution
                            .note_request(connection, reply, step.now);
                    }
                    answer
                };
                answer.inspect_err(|why| self.transactions.note_failed_call(connection, unit, why))
            }
            Request::Client(ClientRequest::WatchPresence(known)) => {
                return self.redistribution.watch(step, id, known.as_ref());
            }
            Request::Client(ClientRequest::Topics(request)) => {
                let query = if let TopicRequest::Promise(to) = &*request {
                    Query::Promise(to.clone(), Default::default())
                } else if matches!(*request, TopicRequest::Strays) {
                    Query::Strays(Pass::default())
                } else {
                    return subscription_handler!(self)
                        .topic_request(step, id, connection, *request);
                };
                return self.query(step, id, connection, query);
            }
            Request::Client(
                request @ (ClientRequest::Flush(_)
                | ClientRequest::FlushPaused
                | ClientRequest::SendQueue { .. }),
            ) => return self.start_flush(step, (id, connection), request),
            Request::Client(ClientRequest::Uncommitted) => {
                return self.query(step, id, connection, Query::Uncommitted(Pass::default()));
            }
            Request::Client(ClientRequest::DurableQueues) => {
                return self.query(step, id, connection, Query::DurableQueues(Pass::default()));
            }
            Request::Client(ClientRequest::MoveCounts) => {
                return self.query(step, id, connection, Query::MoveCounts(Pass::default()));
            }
            Request::Client(ClientRequest::EndBranch(branch, end)) => {
                let reply = backout_handler!(self).end_branch(step, connection, &branch, end);
                return step.reply(id, self.journal.position(), reply);
            }
            Request::Client(request) => self.client_request(step, connection, request),
            // These may wait; they answer by themselves.
            Request::Get(get) => match get_handler!(self).start_get(id, connection, get) {
                Ok(get) => {
                    let has_waiters = self.redistribution.is_member()
                        && self
                            .queues
                            .get(get.queue)
                            .is_some_and(|it| !it.waiters().is_empty());
                    self.redistribution.note_get(&get, has_waiters, step.now);
                    return self.run_get(step, id, Box::new(get));
                }
                Err(failure) => Err(failure),
            },
            Request::Browse(browse) => match browse_handler!(self).start_browse(connection, browse)
            {
                Ok(browse) => return self.run_browse(step, id, browse),
                Err(failure) => Err(failure),
            },
            Request::Move(request) => {
                return redrive_handler!(self).move_messages(step, id, connection, *request, None);
            }
            Request::DeadLetters(request) => {
                return self.dead_letter_request(step, id, connection, *request);
            }
            Request::Subscribe(wanted) => {
                return subscription_handler!(self).subscribe(step, id, connection, *wanted);
            }
            Request::RequestPublications { handle } => {
                return subscription_handler!(self)
                    .request_publications(step, id, connection, handle);
            }
            Request::GiveRetained { subscription } => {
                let Some(number) = self.topics.number_of(&subscription) else {
                    return step.fail(id, Position::ZERO, ReasonCode::NO_SUBSCRIPTION);
                };
                return subscription_handler!(self).give_retained_now(step, id, connection, number);
            }
            Request::SenderGet {
                channel,
                messages_max,
                bytes_max,
                fast,
                wait_until,
            } => {
                let get = SenderGet::new(
                    connection,
                    channel,
                    messages_max,
                    bytes_max,
                    fast,
                    wait_until,
                );
                return transmit_handler!(self).sender_get(step, id, get);
            }
            Request::SenderDeadLetter {
                channel,
                sequence,
                reason,
                report,
            } => {
                let dead_letter = PendingDeadLetter {
                    connection,
                    channel,
                    sequence,
                    reason,
                    report,
                };
                return transmit_handler!(self).sender_dead_letter(step, id, dead_letter);
            }
            Request::Open {
                name,
                options,
                dynamic_name,
                selector,
            } => open_handler!(self).open(
                step,
                connection,
                name,
                options,
                dynamic_name.as_deref(),
                selector,
            ),
            Request::Close { handle, option } => {
                self.redistribution.note_close(connection, step.now);
                match subscription_handler!(self).close_topic(step, connection, handle, option) {
                    Some(answer) => answer,
                    None => queue_admin_handler!(self).close(step, connection, handle, option),
                }
            }
            Request::OpenTopic { name, options } => self.topics.open_topic(
                &self.catalog,
                &mut self.connections,
                connection,
                &name,
                options,
            ),
            Request::DeleteSubscription { name } => {
                subscription_handler!(self).delete_subscription(step, &name)
            }
            Request::ClearRetained { topic, who } => {
                subscription_handler!(self).clear_retained(step, &topic, &who)
            }
            Request::TopicStatus => {
                return self.query(step, id, connection, Query::Topics(Pass::default()));
            }
            Request::Inquire { handle } => status_handler!(self).inquire(connection, handle),
            Request::Set { handle, attributes } => {
                queue_admin_handler!(self).set(step, connection, handle, &attributes)
            }
            Request::DynamicQueues => {
                return self.query(step, id, connection, Query::DynamicQueues(Pass::default()));
            }
            Request::OpenQueues => {
                return self.query(step, id, connection, Query::OpenQueues(Pass::default()));
            }
            Request::AlterQueue { queue, attributes } => {
                queue_admin_handler!(self).alter_queue(step, &queue, &attributes)
            }
            Request::Unlock { handle } => reader_handler!(self).unlock_browsed(connection, handle),
            Request::Begin { id } => {
                self.transactions
                    .begin(&self.catalog, &self.journal, connection, id)
            }
            Request::Commit { id } => {
                commit_handler!(self).commit(&mut self.topics, step, connection, id)
            }
            Request::BackOut { id, cause } => {
                backout_handler!(self).back_out(step, connection, id, &AttributedCause::said(cause))
            }
            Request::Settle {
                of,
                messages,
                settlement,
                cause,
            } => {
                let cause = AttributedCause::said(cause);
                backout_handler!(self).settle(step, connection, (of, &messages), settlement, &cause)
            }
            Request::GetUnitOfWork { id } => Ok(self.journal.get_unit_of_work(id)),
            Request::QueueStatistics { beginning } => {
                let query = Query::Statistics(beginning, Pass::default());
                return self.query(step, id, connection, query);
            }
            Request::DeadGroups { after, limit } => {
                return self.query(step, id, connection, Query::dead_groups(after, limit));
            }
            Request::FindDead { message_id } => {
                let query = Query::FindDead(message_id, Pass::default());
                return self.query(step, id, connection, query);
            }
            Request::PlanJob(order) => redrive_handler!(self).plan_job(step, *order, None),
            Request::ControlJob { id, control } => {
                self.jobs.control_job(&mut self.journal, step, id, control)
            }
            Request::Jobs => Ok(self.jobs.list_jobs()),
            Request::Alerts => {
                return self.query(step, id, connection, Query::Alerts(Pass::default()));
            }
            Request::Clear { queue, who } => {
                match queue_admin_handler!(self).clear(step, id, &queue, &who) {
                    Ok(()) => return,
                    Err(failure) => Err(failure),
                }
            }
            Request::CloseQueue {
                queue,
                closing,
                who,
            } => match queue_admin_handler!(self).close_queue(step, id, &queue, closing, &who) {
                Ok(()) => return,
                Err(failure) => Err(failure),
            },
            Request::ReopenQueue { queue } => queue_admin_handler!(self).reopen_queue(step, &queue),
            Request::Dump { after, limit } => {
                return self.query(step, id, connection, Query::dump(after, limit));
            }
            Request::Account {
                after,
                since,
                limit,
            } => Ok(self.journal.account_page(after, since, limit)),
            Request::OpenSender {
                channel,
                transmission_queue,
            } => sender_handler!(self).open_sender(step, connection, channel, &transmission_queue),
            Request::PrepareBatch {
                channel,
                batch,
                messages,
                first_number,
                last_number,
            } => {
                let batch = ferrymq_types::BatchInDoubt {
                    id: batch,
                    first_number,
                    last_number,
                    messages,
                };
                self.channels
                    .prepare_batch(&mut self.journal, step, connection, &channel, batch)
            }
            Request::SettleSender {
                channel,
                generation,
                last_committed,
                last_batch,
                partner,
                release,
            } => {
                let settlement = PartnerState {
                    generation,
                    last_committed,
                    last_batch,
                    partner,
                    release,
                };
                let answer =
                    sender_handler!(self).settle_sender(step, connection, &channel, settlement);
                self.note_settlement(&channel);
                answer
            }
            Request::SenderDiscard {
                channel,
                sequence,
                reason,
            } => {
                transmit_handler!(self).sender_discard(step, connection, &channel, sequence, reason)
            }
            Request::CloseSender { channel } => {
                self.redistribution.review_soon(step.now);
                transmit_handler!(self).close_sender(step, connection, &channel)
            }
            Request::ResetSender { channel, number } => {
                self.channels
                    .reset_sender(&self.catalog, &mut self.journal, step, channel, number)
            }
            Request::ResetReceiver { channel, number } => {
                self.channels
                    .reset_receiver(&mut self.journal, step, &channel, number)
            }
            Request::ResolveSender {
                channel,
                resolution,
            } => {
                self.redistribution.review_soon(step.now);
                sender_handler!(self).resolve_sender(step, &channel, resolution)
            }
            Request::OpenReceiver {
                channel,
                sender,
                sender_name,
                generation,
                claim,
            } => {
                let key = (channel, sender);
                self.open_receiver(step, connection, key, sender_name, generation, claim)
            }
            Request::PutReceived { begin, puts } => {
                self.put_received(step, connection, begin, puts)
            }
            Request::CommitReceived {
                channel,
                sender,
                batch,
                first_number,
                last_number,
            } => {
                let numbers = (first_number, last_number);
                self.commit_received(step, connection, (channel, sender), batch, numbers)
            }
            Request::ReceiverDiscard {
                channel,
                message_id,
                queue,
                reason,
                syncpoint,
            } => {
                let discard = Discard {
                    message_id,
                    queue,
                    reason,
                    syncpoint,
                };
                self.receiver_discard(step, connection, &channel, discard)
            }
            Request::SetChannelStopped { channel, stopped } => {
                self.redistribution.review_soon(step.now);
                Ok(self
                    .routes
                    .set_channel_stopped(&mut self.journal, step, &channel, stopped))
            }
            Request::SetChannelStarted { channel, started } => {
                Ok(self
                    .routes
                    .set_channel_started(&mut self.journal, step, &channel, started))
            }
            Request::ChannelRows => Ok(self.channels.channel_rows(&self.routes)),
        };
        step.answer(id, answer);
    }

    /// Puts a message on a queue, or publishes it.
    pub(super) fn put(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        mut put: Put,
        names: Names,
    ) -> Answer {
        // Fast messages of an older conversation must not come after those of a newer one (invariant O4).
        if self.channels.is_superseded(connection) {
            return Err(ReasonCode::CHANNEL_SUPERSEDED.into());
        }
        let is_moving = put.descriptor.placement() == Placement::Moving;
        if put.descriptor.failure.is_some()
            && !(is_moving
                && redistribute_handler!(self)
                    .destination(connection, &put)
                    .is_some())
        {
            let caller = (&self.connections, connection);
            accept_foreign_record(
                &self.catalog,
                &self.channels,
                &self.topics,
                caller,
                &mut put,
            );
        }
        recognise_dead_letter(
            &self.catalog,
            &self.channels,
            &self.connections,
            connection,
            &mut put,
        );
        if is_moving {
            let state = transit::unpack(&mut put.descriptor);
            if let Some(to) = redistribute_handler!(self).destination(connection, &put) {
                return redistribute_handler!(self).receive(step, connection, to, put, &state);
            }
            // This queue manager has left the uniform cluster, or the sender is no member: an ordinary put.
            put.options.deliver_at = state.delivery.due;
        }
        if let Some(to) = self.topics.published_to(&self.catalog, connection, &put)? {
            put_handler!(self).accept_publication(connection, &to, &mut put)?;
            put.descriptor.properties.clear_transit();
            // Subscribers get new messages, not dead letters.
            put.descriptor.failure.take_if(|it| it.foreign().is_some());
            subscription_handler!(self).provide_queues(step);
            return publish_handler!(self).publish(step, connection, put, to);
        }
        put_handler!(self).put(step, connection, put, names)
    }

    fn client_request(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        request: ClientRequest,
    ) -> Answer {
        match request {
            ClientRequest::Commit {
                id,
                failures_seen,
                failures_outside,
            } => {
                backout_handler!(self).check_complete(
                    step,
                    connection,
                    id,
                    (failures_seen, failures_outside),
                )?;
                commit_handler!(self).commit(&mut self.topics, step, connection, id)
            }
            ClientRequest::Prepare {
                id,
                failures_seen,
                failures_outside,
                branch,
            } => {
                backout_handler!(self).check_complete(
                    step,
                    connection,
                    id,
                    (failures_seen, failures_outside),
                )?;
                backout_handler!(self).prepare(step, connection, id, *branch)
            }
            ClientRequest::Branches(after) => {
                let page = ClientReply::Branches(self.transactions.branches().page(&after));
                Ok((self.journal.position(), Reply::Client(page)))
            }
            ClientRequest::BranchCounts => {
                let counts = ClientReply::BranchCounts(self.transactions.branches().counts());
                Ok((Position::ZERO, Reply::Client(counts)))
            }
            ClientRequest::BackOut { id, cause } => {
                let cause = AttributedCause::said(cause);
                let before = status_handler!(self).before_backout(step, id, None, &cause);
                let (after, _) = backout_handler!(self).back_out(step, connection, id, &cause)?;
                Ok((after, status_handler!(self).backout_reply(step, before)))
            }
            ClientRequest::BackOutDeliveries {
                of,
                messages,
                id,
                cause,
            } => {
                let (settlement, cause) = (Settlement::BackOut(id), AttributedCause::said(cause));
                let before =
                    status_handler!(self).before_backout(step, of, Some(&messages), &cause);
                let (after, _) = backout_handler!(self).settle(
                    step,
                    connection,
                    (of, &messages),
                    settlement,
                    &cause,
                )?;
                Ok((after, status_handler!(self).backout_reply(step, before)))
            }
            ClientRequest::BeginPrefetch { id } => {
                let begun =
                    self.transactions
                        .begin(&self.catalog, &self.journal, connection, id)?;
                self.transactions.note_prefetch(id);
                Ok(begun)
            }
            ClientRequest::BeginJmsPrefetch {
                id,
                is_transacted,
                shares_keys_with,
            } => {
                let begun =
                    self.client_request(step, connection, ClientRequest::BeginPrefetch { id })?;
                self.transactions
                    .note_jms_consumer(id, is_transacted, shares_keys_with);
                Ok(begun)
            }
            ClientRequest::ReturnDeliveries {
                of,
                messages,
                perhaps_shown,
            } => backout_handler!(self).return_deliveries(
                step,
                connection,
                (of, messages),
                perhaps_shown,
            ),
            ClientRequest::Inquire { id } if self.transactions.is_open(id) => {
                Ok((Position::ZERO, Reply::Client(ClientReply::Open)))
            }
            ClientRequest::Inquire { id } => Ok(self.journal.get_unit_of_work(id)),
            ClientRequest::Resolve { id, age } => {
                backout_handler!(self).fence(step, id, age);
                Ok(self.journal.get_unit_of_work(id))
            }
            ClientRequest::DefaultPersistence(object) => {
                let found = publish_handler!(self).default_persistence(&object);
                Ok((
                    Position::ZERO,
                    Reply::Client(ClientReply::Persistence(found)),
                ))
            }
            ClientRequest::Closing => {
                self.transactions.note_orderly_close(connection);
                self.journal.note_orderly_close(connection);
                Ok((Position::ZERO, Reply::Done))
            }
            ClientRequest::UnscopedIds => {
                let ids = ClientReply::UnscopedIds(self.journal.unscoped_outcomes().into_inner());
                Ok((Position::ZERO, Reply::Client(ids)))
            }
            ClientRequest::RunAs {
                user,
                administrator,
            } => {
                self.connections.run_as(connection, user, administrator);
                Ok((Position::ZERO, Reply::Done))
            }
            ClientRequest::AllowInspection => {
                self.connections.allow_inspection(connection);
                Ok((Position::ZERO, Reply::Done))
            }
            ClientRequest::OutcomeWindow => {
                let window = ClientReply::OutcomeWindow(self.journal.outcome_window(step.now));
                Ok((Position::ZERO, Reply::Client(window)))
            }
            ClientRequest::SetClientId(client_id) => {
                self.connections.set_client_id(connection, client_id);
                Ok((Position::ZERO, Reply::Done))
            }
            ClientRequest::AttachSubscription(wanted) => {
                subscription_handler!(self).attach_jms(step, connection, &wanted)
            }
            ClientRequest::FindSubscription(name) => {
                subscription_handler!(self).find_jms(connection, name)
            }
            ClientRequest::Unsubscribe(name) => {
                subscription_handler!(self).unsubscribe_jms(step, connection, &name)
            }
            // It waits, so the caller has taken it.
            ClientRequest::WatchPresence(_)
            | ClientRequest::Topics(_)
            | ClientRequest::EndBranch(..)
            | ClientRequest::Uncommitted
            | ClientRequest::MoveCounts
            | ClientRequest::DurableQueues
            | ClientRequest::Flush(_)
            | ClientRequest::FlushPaused
            | ClientRequest::SendQueue { .. } => Err(ReasonCode::UNEXPECTED_ERROR.into()),
            ClientRequest::HandOver(request) => self.hand_over(step, *request),
            ClientRequest::Leaving => {
                self.redistribution.note_leaving(connection, step.now);
                Ok((Position::ZERO, Reply::Done))
            }
            ClientRequest::EndInquiries => {
                self.redistribution
                    .end_inquiries(self.requests.of_connection(connection), step.now);
                Ok((Position::ZERO, Reply::Done))
            }
            ClientRequest::ShortenHolds => {
                self.redistribution.shorten_holds(connection);
                Ok((Position::ZERO, Reply::Done))
            }
            ClientRequest::DrainAll => {
                self.redistribution
                    .drain_all(&self.catalog, &self.queues, connection, step.now);
                Ok((Position::ZERO, Reply::Done))
            }
            ClientRequest::SetPresence(member, presence) => {
                if presence.is_some() && !self.redistribution.is_present(&member) {
                    self.forwarding.note_return(&member);
                }
                let (catalog, queues) = (&self.catalog, &self.queues);
                self.redistribution
                    .set_presence(catalog, queues, &member, presence, step.now);
                Ok((Position::ZERO, Reply::Done))
            }
            ClientRequest::SetHomes(homes) => {
                self.set_homes(step, homes);
                Ok((Position::ZERO, Reply::Done))
            }
            ClientRequest::SetMembers(members) => {
                self.catalog.set_members(members);
                Ok((Position::ZERO, Reply::Done))
            }
            ClientRequest::HomeUse(keys) => Ok(self.home_uses(&keys)),
            ClientRequest::AllowOverflow => {
                self.connections.allow_overflow(connection);
                Ok((Position::ZERO, Reply::Done))
            }
            ClientRequest::SetDeleted(names) => {
                self.routes.set_deleted(names.into());
                move_handler!(self).reroute_all(step);
                Ok((Position::ZERO, Reply::Done))
            }
            ClientRequest::CheckChannelTrigger(channel) => {
                sender_handler!(self).check_channel_trigger(step, &channel);
                Ok((Position::ZERO, Reply::Done))
            }
            ClientRequest::MessageLength(queue, sequence) => {
                let queue = self.catalog.local(&queue).ok();
                let entry = queue.and_then(|queue| self.queues.entry(queue, sequence));
                let length = ClientReply::MessageLength(entry.map(|entry| entry.length));
                Ok((Position::ZERO, Reply::Client(length)))
            }
            ClientRequest::PauseMoves(id, names) => Ok(self.pause_moves(id, names, step.now)),
            ClientRequest::ArrivedAfter(position, names) => Ok(self.arrived_after(position, names)),
            ClientRequest::StatisticsOf(name) => Ok(status_handler!(self).statistics_of(&name)),
            ClientRequest::FindDynamic(names) => Ok(status_handler!(self).find_dynamic(&names)),
            ClientRequest::RenameHiddenQueues => Ok(self.rename_hidden_queues(step)),
            ClientRequest::Restore { queue, got } => {
                Ok((move_handler!(self).restore(step, queue, got), Reply::Done))
            }
        }
    }

    /// The queue manager is to stop: gets and browses that are under way and asked for it end.
    pub(super) fn quiesce(&mut self, step: &mut Step<'_>) {
        self.redistribution.review_soon(step.now);
        self.catalog.quiesce();
        reader_handler!(self).end_reads(step, |reader| {
            let ends = reader.fail_if_quiescing;
            ends.then(|| ReasonCode::Q_MGR_QUIESCING.into())
        });
    }

    /// The connection is gone: what it waited for ends, what it did not commit is backed out (invariant A5).
    pub(super) fn disconnect(&mut self, step: &mut Step<'_>, connection: ConnectionId) {
        self.cancel_queries(|_, asker| asker == connection);
        let requests: Vec<RequestId> = self.requests.of_connection(connection).collect();
        for id in requests {
            self.cancel(id);
        }
        if self.ends_after_parked(connection) {
            return self.forwarding.note_end(connection);
        }
        self.forwarding.forget(connection);
        backout_handler!(self).back_out_all(step, connection);
        subscription_handler!(self).close_topics(step, connection);
        queue_admin_handler!(self).close_all(step, connection);
        sender_handler!(self).disconnect_channels(connection);
        self.redistribution.note_close(connection, step.now);
        self.redistribution.note_disconnect(connection, step.now);
        self.connections.forget(connection);
        self.transactions.forget(connection);
        self.journal.forget_operations(connection);
    }

    /// An orderly stop: returns the messages of sessions that have not ended yet, so that the next start does not take it for a crash.
    pub(super) fn stop(&mut self, step: &mut Step<'_>) {
        self.catalog.quiesce();
        // No waiting get may take what returns now.
        reader_handler!(self).end_reads(step, |_| Some(ReasonCode::STOPPING.into()));
        for connection in self.transactions.holders() {
            backout_handler!(self).back_out_all(step, connection);
        }
        event_handler!(self).report_stopping(step);
    }
}
