//! Maps requests to components and handlers.

use ferrymq_types::{BatchInDoubt, Position, ReasonCode, Sequence};

use super::Engine;
use crate::api::{Answer, ConnectionId, Reply, Request, RequestId, Step};
use crate::handlers::backout::backout_handler;
use crate::handlers::definitions::definition_handler;
use crate::handlers::delivery::delivery_handler;
use crate::handlers::events::{event_handler, named_call};
use crate::handlers::intake::intake_handler;
use crate::handlers::members::member_handler;
use crate::handlers::moves::move_handler;
use crate::handlers::open::open_handler;
use crate::handlers::publish::publish_handler;
use crate::handlers::queries::query_handler;
use crate::handlers::queue_admin::queue_admin_handler;
use crate::handlers::readers::reader_handler;
use crate::handlers::receiver::receiver_handler;
use crate::handlers::redrive::redrive_handler;
use crate::handlers::sender::sender_handler;
use crate::handlers::status::status_handler;
use crate::handlers::subscriptions::subscription_handler;
use crate::handlers::transmit::transmit_handler;
use crate::queries::{Pass, Query};
use crate::requests::PendingDeadLetter;

const DONE: Answer = Ok((Position::ZERO, Reply::Done));

/// A reply that waits for no write set.
const fn at_once(reply: Reply) -> Answer {
    Ok((Position::ZERO, reply))
}

fn checked(result: Result<(), ReasonCode>) -> Answer {
    result?;
    DONE
}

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
        self.dispatch(step, id, connection, request);
        if let Some(call) = call {
            event_handler!(self).report_failed_call(
                &self.connections,
                step,
                (id, connection),
                &call,
                from,
            );
        }
        delivery_handler!(self).follow(step);
    }

    /// Passes a request to the handler or component that owns it. An arm that returns leaves the reply to its handler.
    fn dispatch(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        request: Request,
    ) {
        let (now, asker) = (step.now, (id, connection));
        let mut list = |query| query_handler!(self).start(step, asker, query);
        let answer = match request {
            // Applications.
            Request::Put(put) => {
                intake_handler!(self).admit(step, connection, *put, self.put_names)
            }
            Request::Get(get) => return delivery_handler!(self).get(step, id, connection, get),
            Request::Browse(browse) => {
                return delivery_handler!(self).browse(step, id, connection, browse);
            }
            Request::Subscribe(wanted) => {
                return subscription_handler!(self).subscribe(step, id, connection, *wanted);
            }
            Request::Open(it) => open_handler!(self).open(
                step,
                connection,
                it.name,
                it.options,
                it.dynamic_name.as_deref(),
                it.selector,
            ),
            Request::OpenTopic(it) => self.topics.open_topic(
                &self.catalog,
                &mut self.connections,
                connection,
                &it.name,
                it.options,
            ),
            Request::Close(it) => {
                self.redistribution.note_close(connection, now);
                let topic =
                    subscription_handler!(self).close_topic(step, connection, it.handle, it.option);
                topic.unwrap_or_else(|| {
                    queue_admin_handler!(self).close(step, connection, it.handle, it.option)
                })
            }
            Request::Unlock(it) => reader_handler!(self).unlock_browsed(connection, it.handle),
            Request::Inquire(it) => status_handler!(self).inquire(connection, it.handle),
            Request::InquireQueueManager(_) => at_once(Reply::InquiredQueueManager(
                self.catalog.qmgr().attributes.clone().into(),
            )),
            Request::Set(it) => {
                queue_admin_handler!(self).set(step, connection, it.handle, &it.attributes)
            }
            Request::DefaultPersistence(it) => at_once(Reply::Persistence(
                publish_handler!(self).default_persistence(&it.0),
            )),
            Request::Restore(it) => Ok((
                move_handler!(self).restore(step, it.queue, it.got),
                Reply::Done,
            )),
            Request::Begin(it) => {
                self.transactions
                    .begin(&self.catalog, &self.journal, connection, it.id)
            }
            Request::BeginPrefetch(it) => backout_handler!(self).begin_prefetch(connection, it.id),
            Request::BeginJmsPrefetch(it) => {
                backout_handler!(self).begin_jms_prefetch(connection, &it)
            }
            Request::Commit(it) => backout_handler!(self).commit_if_complete(step, connection, &it),
            Request::Prepare(it) => {
                backout_handler!(self).prepare_if_complete(step, connection, it)
            }
            Request::Merge(it) => backout_handler!(self).merge_if_complete(step, connection, &it),
            Request::EndBranch(it) => {
                let reply = backout_handler!(self).end_branch(step, connection, &it.0, it.1);
                return step.reply(id, self.journal.position(), reply);
            }
            Request::BackOut(it) => {
                backout_handler!(self).back_out_with_results(step, connection, it)
            }
            Request::Settle(it) => backout_handler!(self).settle_with_results(step, connection, it),
            Request::ReturnDeliveries(it) => backout_handler!(self).return_deliveries(
                step,
                connection,
                (it.of, it.messages),
                it.perhaps_shown,
            ),
            Request::InquireOutcome(it) => Ok(backout_handler!(self).inquire_outcome(it.id)),
            Request::ResolveOutcome(it) => {
                backout_handler!(self).fence(step, it.id, it.age);
                Ok(self.journal.get_unit_of_work(it.id))
            }
            Request::UnscopedIds(_) => at_once(Reply::UnscopedIds(
                self.journal.unscoped_outcomes().into_inner(),
            )),
            Request::RequestPublications(it) => {
                return subscription_handler!(self)
                    .request_publications(step, id, connection, it.handle);
            }
            Request::AttachSubscription(it) => {
                subscription_handler!(self).attach_jms(step, connection, &it.0)
            }
            Request::FindSubscription(it) => subscription_handler!(self).find_jms(connection, it.0),
            Request::Unsubscribe(it) => {
                subscription_handler!(self).unsubscribe_jms(step, connection, &it.0)
            }
            Request::RunAs(it) => {
                self.connections
                    .run_as(connection, it.user, it.administrator);
                DONE
            }
            Request::SetClientId(it) => {
                self.connections.set_client_id(connection, it.0);
                DONE
            }
            Request::AllowInspection(_) => {
                self.connections.allow_inspection(connection);
                DONE
            }
            Request::AllowOverflow(_) => {
                self.connections.allow_overflow(connection);
                DONE
            }
            Request::ShortenHolds(_) => {
                self.redistribution.shorten_holds(connection);
                DONE
            }
            Request::EndInquiries(_) => {
                let waiting = self.requests.of_connection(connection);
                self.redistribution.end_inquiries(waiting, now);
                DONE
            }
            Request::Leaving(_) => {
                self.redistribution.note_leaving(connection, now);
                DONE
            }
            Request::OrderlyClose(_) => {
                self.transactions.note_orderly_close(connection);
                self.journal.note_orderly_close(connection);
                DONE
            }

            // Channels.
            Request::OpenSender(it) => sender_handler!(self).open_sender(
                step,
                connection,
                it.channel,
                &it.transmission_queue,
            ),
            Request::SenderGet(it) => {
                return transmit_handler!(self).sender_get(step, id, connection, it);
            }
            Request::PrepareBatch(it) => {
                let batch = BatchInDoubt {
                    id: it.batch,
                    first_number: it.first_number,
                    last_number: it.last_number,
                    messages: it.messages,
                };
                self.channels
                    .prepare_batch(&mut self.journal, step, connection, &it.channel, batch)
            }
            Request::SettleSender(it) => {
                let channel = it.channel.clone();
                let answer = sender_handler!(self).settle_sender(step, connection, &channel, it);
                member_handler!(self).note_settlement(&channel);
                answer
            }
            Request::SenderDeadLetter(it) => {
                let dead_letter = PendingDeadLetter {
                    connection,
                    channel: it.channel,
                    sequence: it.sequence,
                    reason: it.reason,
                    report: it.report,
                };
                return transmit_handler!(self).sender_dead_letter(step, id, dead_letter);
            }
            Request::SenderDiscard(it) => transmit_handler!(self).sender_discard(
                step,
                connection,
                &it.channel,
                it.sequence,
                it.reason,
            ),
            Request::CloseSender(it) => {
                self.redistribution.review_soon(now);
                transmit_handler!(self).close_sender(step, connection, &it.channel)
            }
            Request::ResetSender(it) => self.channels.reset_sender(
                &self.catalog,
                &mut self.journal,
                step,
                it.channel,
                it.number,
            ),
            Request::ResolveSender(it) => {
                self.redistribution.review_soon(now);
                sender_handler!(self).resolve_sender(step, &it.channel, it.resolution)
            }
            Request::OpenReceiver(it) => receiver_handler!(self).open(step, connection, it),
            Request::PutReceived(it) => receiver_handler!(self).put(step, connection, it),
            Request::CommitReceived(it) => receiver_handler!(self).commit(step, connection, it),
            Request::ReceiverDiscard(it) => receiver_handler!(self).discard(step, connection, it),
            Request::ResetReceiver(it) => {
                self.channels
                    .reset_receiver(&mut self.journal, step, &it.channel, it.number)
            }
            Request::SetChannelStopped(it) => {
                self.redistribution.review_soon(now);
                let (routes, journal) = (&mut self.routes, &mut self.journal);
                Ok(routes.set_channel_stopped(journal, step, &it.channel, it.stopped))
            }
            Request::SetChannelStarted(it) => {
                let (routes, journal) = (&mut self.routes, &mut self.journal);
                Ok(routes.set_channel_started(journal, step, &it.channel, it.started))
            }
            Request::CheckChannelTrigger(it) => {
                sender_handler!(self).check_channel_trigger(step, &it.0);
                DONE
            }
            Request::ChannelRows(_) => Ok(self.channels.channel_rows(&self.routes)),
            Request::MessageLength(it) => at_once(Reply::MessageLength(
                status_handler!(self).message_length(&it.0, it.1),
            )),

            // Administration.
            Request::AlterQueue(it) => {
                queue_admin_handler!(self).alter_queue(step, &it.queue, &it.attributes)
            }
            Request::Clear(it) => {
                match queue_admin_handler!(self).clear(step, id, &it.queue, &it.who) {
                    Ok(()) => return,
                    Err(failure) => Err(failure),
                }
            }
            Request::CloseQueue(it) => match queue_admin_handler!(self)
                .close_queue(step, id, &it.queue, it.closing, &it.who)
            {
                Ok(()) => return,
                Err(failure) => Err(failure),
            },
            Request::ReopenQueue(it) => queue_admin_handler!(self).reopen_queue(step, &it.queue),
            Request::ReleaseFault(it) => {
                let after =
                    self.queues
                        .release_fault(&self.catalog, &mut self.journal, step, &it.0);
                Ok((
                    after.unwrap_or(Position::ZERO),
                    Reply::Released(after.is_some()),
                ))
            }
            Request::GiveRetained(it) => match self.topics.number_of(&it.subscription) {
                Some(number) => {
                    return subscription_handler!(self)
                        .give_retained_now(step, id, connection, number);
                }
                None => Err(ReasonCode::NO_SUBSCRIPTION.into()),
            },
            Request::DeleteSubscription(it) => {
                subscription_handler!(self).delete_subscription(step, &it.name)
            }
            Request::ClearRetained(it) => {
                subscription_handler!(self).clear_retained(step, &it.topic, &it.who)
            }
            Request::StatisticsOf(it) => Ok(status_handler!(self).statistics_of(&it.0)),
            Request::FindDynamic(it) => Ok(status_handler!(self).find_dynamic(&it.0)),
            Request::GetUnitOfWork(it) => Ok(self.journal.get_unit_of_work(it.id)),
            Request::OutcomeWindow(_) => {
                at_once(Reply::OutcomeWindow(self.journal.outcome_window(now)))
            }
            Request::Branches(it) => {
                let page = self.transactions.branches().page(&it.0);
                Ok((self.journal.position(), Reply::Branches(page)))
            }
            Request::BranchCounts(_) => {
                at_once(Reply::BranchCounts(self.transactions.branches().counts()))
            }
            Request::Account(it) => Ok(self.journal.account_page(it.after, it.since, it.limit)),
            Request::LogExtent(_) => at_once(Reply::LogExtent(self.journal.log_extent())),
            Request::ListMessages(it) => {
                status_handler!(self).examine(&it.0.queue, |q| Reply::Listed(q.list(&it.0)))
            }
            Request::LocateMessage(it) => {
                let (queues, next) = self.queues.locate(it.0, it.1);
                at_once(Reply::Located(queues, next))
            }
            Request::MessageStates(it) => {
                let status = status_handler!(self);
                let states = it.0.iter().map(|it| status.message_state(it.0, it.1));
                at_once(Reply::MessageStates(states.collect()))
            }
            Request::CountStates(it) => {
                status_handler!(self).examine(&it.0, |q| Reply::StateCounts(q.state_counts()))
            }
            Request::RuleHits(_) => {
                at_once(Reply::RuleHits(self.dead_letters.rule_hits().into_inner()))
            }
            Request::TakeOverdue(_) => at_once(Reply::Overdue(self.dead_letters.take_overdue())),
            Request::UndoSources(it) => at_once(Reply::QueueNames(
                self.journal.undo_sources(&self.catalog, it.0),
            )),
            Request::MovePage(it) => {
                return redrive_handler!(self).move_messages(step, id, connection, *it.0, it.1);
            }
            Request::ResumeOperation(it) => {
                Ok(self
                    .journal
                    .resume_operation(step, connection, it.operation, it.after))
            }
            Request::Import(it) => {
                Ok(redrive_handler!(self).import(step, &it.queue, it.messages, &it.who))
            }
            Request::PlanJob(it) => redrive_handler!(self).plan_job(step, *it.0, it.1),
            Request::ControlJob(it) => {
                self.jobs
                    .control_job(&mut self.journal, step, it.id, it.control)
            }
            Request::Jobs(_) => Ok(self.jobs.list_jobs()),

            // The uniform cluster.
            Request::SetOthers(it) => {
                self.catalog.set_others(it.0);
                DONE
            }
            Request::SetDeleted(it) => {
                self.routes.set_deleted(it.0.into());
                move_handler!(self).reroute_all(step);
                DONE
            }
            Request::WatchPresence(it) => {
                return self.redistribution.watch(step, id, it.0.as_ref());
            }
            Request::SetPresence(it) => {
                member_handler!(self).set_presence(&it.0, it.1, now);
                DONE
            }
            Request::DrainAll(_) => {
                self.redistribution
                    .drain_all(&self.catalog, &self.queues, connection, now);
                DONE
            }
            Request::PauseMoves(it) => Ok(member_handler!(self).pause_moves(it.0, it.1, now)),
            Request::ArrivedAfter(it) => Ok(member_handler!(self).arrived_after(it.0, it.1)),
            Request::RenameHiddenQueues(_) => Ok(member_handler!(self).rename_hidden_queues(step)),
            Request::SetHomes(it) => {
                definition_handler!(self).set_homes(step, it.0);
                DONE
            }
            Request::HomeUse(it) => Ok(member_handler!(self).home_uses(&it.0)),
            Request::Flush(it) => {
                let last = Sequence::new(self.journal.last_sequence());
                return self.forwarding.flush(asker, it.0, last);
            }
            Request::FlushPaused(_) => return self.forwarding.flush_paused(&self.catalog, asker),
            Request::SendQueue(it) => match self.catalog.local_of(&it.queue) {
                Ok(queue) => return self.forwarding.send_queue(asker, queue, (it.target, it.to)),
                Err(failure) => Err(failure),
            },
            Request::ProvideQueue(it) => member_handler!(self).provide_queue(step, &it.0, it.1),
            Request::ListCommits(it) => {
                let (rows, horizon) = self.journal.commits(it.0);
                Ok((self.journal.position(), Reply::Commits(rows, horizon)))
            }
            Request::AdoptCommits(it) => member_handler!(self).adopt_commits(step, it.0, it.1),
            Request::WatchTopics(_) => return self.topics.watch(&self.catalog, step, id),
            Request::TrustPromise(it) => {
                self.topics.trust(it.0, it.1);
                DONE
            }
            Request::WithdrawPromise(it) => {
                self.topics.withdraw(&it.0);
                DONE
            }
            Request::ExpectSubscription(_) => at_once(Reply::Promised(
                self.topics
                    .expect_subscription(&self.catalog, connection, now),
            )),
            Request::Unexchanged(_) => {
                at_once(Reply::Members(self.topics.unexchanged(&self.catalog)))
            }
            Request::ListRetained(_) => {
                at_once(Reply::Hashes(self.topics.list_retained(&self.queues)))
            }
            Request::SendRetained(it) => {
                return subscription_handler!(self).send_retained(step, id, connection, it.0, it.1);
            }
            Request::Exchanged(it) => {
                self.topics.note_exchanged(it.0);
                DONE
            }
            Request::FindRetained(it) => checked(subscription_handler!(self).check_retained(&it.0)),
            Request::CheckRoom(it) => checked(subscription_handler!(self).check_room(&it.0)),
            Request::CheckRoomFor(it) => checked(subscription_handler!(self).check_room_for(it.0)),
            Request::TermsOf(it) => subscription_handler!(self).terms_of_handle(connection, it.0),
            Request::ExportSubscription(it) => subscription_handler!(self).export(&it.0),
            Request::DetachSubscription(it) => {
                self.topics.detach_for_move(connection, &it.0);
                subscription_handler!(self).export(&it.0)
            }
            Request::AdoptSubscription(it) => subscription_handler!(self).adopt(step, *it.0, &it.1),
            Request::MatchSubscription(it) => subscription_handler!(self).match_copy(*it.0),
            Request::DropRepeats(it) => {
                let after = subscription_handler!(self).drop_repeats(step, &it.0, &it.1);
                Ok((after, Reply::Done))
            }
            Request::EndEmptySubscription(it) => subscription_handler!(self).end_empty(step, &it.0),
            Request::RenameSubscription(it) => {
                subscription_handler!(self).rename(step, &it.0, &it.1)
            }
            Request::ListEnded(_) => at_once(Reply::Ended(self.topics.ended())),
            Request::ForgetEnded(it) => {
                subscription_handler!(self).forget_ended(step, it.0);
                DONE
            }

            // Listings of any group, which read one page in each step.
            Request::QueueStatistics(it) => {
                return list(Query::Statistics(it.beginning, Pass::default()));
            }
            Request::DynamicQueues(_) => return list(Query::DynamicQueues(Pass::default())),
            Request::OpenQueues(_) => return list(Query::OpenQueues(Pass::default())),
            Request::Handles(_) => return list(Query::Handles(Pass::default())),
            Request::IdsEnding(it) => return list(Query::IdsEnding(it, Pass::default())),
            Request::TopicStatus(_) => return list(Query::Topics(Pass::default())),
            Request::DurableQueues(_) => return list(Query::DurableQueues(Pass::default())),
            Request::Uncommitted(_) => return list(Query::Uncommitted(Pass::default())),
            Request::Dump(it) => return list(Query::dump(it.after, it.limit)),
            Request::FindDead(it) => return list(Query::FindDead(it.message_id, Pass::default())),
            Request::DeadGroups(it) => return list(Query::dead_groups(it.after, it.limit)),
            Request::DeadLetterStatistics(_) => return list(Query::DeadTotals(Pass::default())),
            Request::Alerts(_) => return list(Query::Alerts(Pass::default())),
            Request::AffectedBy(it) => return list(Query::AffectedBy(it.0, Pass::default())),
            Request::RetrySources(_) => return list(Query::RetrySources(Pass::default())),
            Request::MoveCounts(_) => return list(Query::MoveCounts(Pass::default())),
            Request::MakePromise(it) => return list(Query::Promise(it.0, Default::default())),
            Request::StraySubscriptions(_) => return list(Query::Strays(Pass::default())),
        };
        step.answer(id, answer);
    }
}
