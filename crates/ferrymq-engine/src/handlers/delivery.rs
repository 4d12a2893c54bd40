//! Drives gets and browses: removes the expired and poison messages that they meet, and resumes requests when
//! the store answers or the queues report a change.

use std::sync::Arc;

use ferrymq_types::{Message, MessageRow, ObjectId, Sequence};

use super::handler;
use crate::api::{Browse, ConnectionId, FetchId, Fetched, Get, RequestId, Source, Step};
use crate::entry::message_of;
use crate::handlers::browse::{Lock, Looked, browse_handler};
use crate::handlers::events::event_handler;
use crate::handlers::forward::forward_handler;
use crate::handlers::get::{Unfinished, get_handler};
use crate::handlers::moves::move_handler;
use crate::handlers::provisioning::provisioning_handler;
use crate::handlers::queue_admin::queue_admin_handler;
use crate::handlers::readers::reader_handler;
use crate::handlers::redistribute::redistribute_handler;
use crate::handlers::redrive::redrive_handler;
use crate::handlers::sender::sender_handler;
use crate::handlers::subscriptions::subscription_handler;
use crate::handlers::transmit::transmit_handler;
use crate::handlers::triggers::trigger_handler;
use crate::queues::Woken;
use crate::redistribution::Scan;
use crate::requests::{FetchedFor, Pending, PendingBrowse, PendingGet, RowsFor};

const READERS_PER_STEP: usize = 200;

handler! {
    DeliveryHandler, delivery_handler! in delivery;
    reads {}
    writes {
        catalog, journal, bodies, queues, routes, connections, transactions, channels, topics, jobs, dead_letters, events, requests, redistribution, forwarding
    }
}

impl DeliveryHandler<'_> {
    pub(crate) fn get(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        get: Get,
    ) {
        if let (Source::Queue(name), Some(_)) = (&get.source, get.wait_until)
            && let Err(failure) = provisioning_handler!(self).provide_target(step, name)
        {
            return step.answer(id, Err(failure));
        }
        let get = match get_handler!(self).start_get(id, connection, get) {
            Ok(get) => get,
            Err(failure) => return step.answer(id, Err(failure)),
        };
        self.redistribution.note_get(&get, step.now);
        self.run_get(step, id, Box::new(get));
    }

    pub(crate) fn browse(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        browse: Browse,
    ) {
        match browse_handler!(self).start_browse(connection, browse) {
            Ok(browse) => self.run_browse(step, id, browse),
            Err(failure) => step.answer(id, Err(failure)),
        }
    }

    /// Serves who waits for the messages that became available in this step, then starts channels whose trigger is due.
    pub(crate) fn serve(&mut self, step: &mut Step<'_>) {
        loop {
            self.follow(step);
            self.release(step);
            self.serve_browses_again(step);
            let Some(woken) = self.queues.next_woken() else {
                if !self.queues.has_queue_facts() {
                    self.requests.start_reads(step);
                    return;
                }
                trigger_handler!(self).fire_checks(step);
                continue;
            };
            self.requests.note_walks(self.bodies, self.queues, woken);
            if woken.is_offer {
                self.serve_offer(step, woken);
                continue;
            }
            self.serve_browses(step, woken);
            if self
                .redistribution
                .is_prefetched(self.queues, woken.queue, woken.key.sequence)
            {
                redistribute_handler!(self).divert(step, woken);
            }
            self.serve_gets(step, woken);
            if self.queues.is_available(woken) {
                transmit_handler!(self).serve_channel(step, woken);
                self.routes.note_available(woken.queue, woken.key, step.now);
            }
            self.forwarding.note_available(woken.queue);
            self.redistribution.note_available(
                (&*self.catalog, &*self.queues, &*self.bodies),
                woken,
                step.now,
            );
        }
    }

    /// What follows from a request: triggers of messages that came with it, events of queues that are watched. These are messages
    /// too; it ends since trigger messages trigger nothing and each event is off once it was reported.
    pub(crate) fn follow(&mut self, step: &mut Step<'_>) {
        if self.queues.has_retiring() {
            queue_admin_handler!(self).retire(step);
        }
        while self.queues.has_traffic_facts() {
            trigger_handler!(self).fire_arrivals(step);
            event_handler!(self).report_performance(step);
        }
    }

    /// A commit frees many keys at once. While consumers drain a backlog, none of them waits for that.
    fn serve_offer(&mut self, step: &mut Step<'_>, woken: Woken) {
        let queue = woken.queue;
        if self
            .queues
            .get(queue)
            .is_some_and(|q| !q.waiters().is_empty())
        {
            self.serve_gets(step, woken);
        } else if !self.requests.has_walks_on(queue) {
            self.queues.discard_offers(queue);
        }
    }

    /// Offers a message that became available to the waiting gets, in order of arrival.
    fn serve_gets(&mut self, step: &mut Step<'_>, woken: Woken) {
        let (mut last, mut offers) = (None, 0_usize);
        while let Some((arrival, id)) = self.queues.next_waiter(self.bodies, woken, last)
            && self.requests.may_offer(woken, offers)
        {
            (last, offers) = (Some(arrival), offers.saturating_add(1));
            if let Some(Pending::Get(mut p)) = self.requests.resume(self.queues, id) {
                p.note(woken.key);
                self.run_get(step, id, p);
            }
        }
    }

    /// Queues in strict order that wait for nothing any more, or for another message: whoever waits there looks once more, in the
    /// order of arrival, since any message behind the one that held them up may be wanted.
    fn release(&mut self, step: &mut Step<'_>) {
        for queue in self.queues.take_released() {
            let waiting = match self.queues.get(queue) {
                Some(q) => q.waiters().in_order(),
                None => continue,
            };
            for id in waiting {
                match self.requests.resume(self.queues, id) {
                    Some(Pending::Get(p)) => self.run_get(step, id, p),
                    Some(other) => self.requests.wait(id, other),
                    None => {}
                }
            }
        }
    }

    /// Shows a message that became available to the browses that wait, before a get may take it.
    fn serve_browses(&mut self, step: &mut Step<'_>, woken: Woken) {
        if !self.queues.offer_to_browsers(woken.queue) {
            return;
        }
        let (mut last, mut offers) = (None, 0_usize);
        while let Some((arrival, id)) = self.queues.next_browser(self.bodies, woken, last)
            && self.requests.may_offer(woken, offers)
        {
            (last, offers) = (Some(arrival), offers.saturating_add(1));
            if let Some(Pending::Browse(mut p)) = self.requests.resume(self.queues, id) {
                p.note(woken.key);
                self.run_browse(step, id, p);
            }
        }
    }

    /// Lets browses look again that wait on queues of which more can be seen now, though no message came.
    fn serve_browses_again(&mut self, step: &mut Step<'_>) {
        while let Some(queue) = self.queues.next_to_browse_again() {
            let Some(q) = self.queues.get(queue) else {
                continue;
            };
            let is_strict = q.is_strict();
            for id in q.browsers().in_order() {
                if let Some(Pending::Browse(mut p)) = self.requests.resume(self.queues, id) {
                    // What stood behind a message that waited was never judged.
                    if is_strict {
                        p.begin_again();
                    }
                    self.run_browse(step, id, p);
                }
            }
        }
    }

    /// Looks for a message until one is taken, one is being read, or there is none.
    fn run_get(&mut self, step: &mut Step<'_>, id: RequestId, mut p: Box<PendingGet>) {
        self.redistribution
            .limit_prefetch(self.queues, self.transactions, &mut p);
        let unfinished = get_handler!(self).try_get(step, id, p);
        self.finish_get(step, id, unfinished);
    }

    /// Continues a get until it is answered or waits.
    fn finish_get(&mut self, step: &mut Step<'_>, id: RequestId, mut next: Option<Unfinished>) {
        while let Some(unfinished) = next {
            let p = match unfinished {
                Unfinished::Again(p) => p,
                Unfinished::Expired(p, sequence) => {
                    move_handler!(self).expire(step, &[(p.queue, sequence)]);
                    p
                }
                Unfinished::Poison(p, sequence, row) => {
                    move_handler!(self).move_poison(step, p.queue, sequence, row);
                    p
                }
            };
            next = get_handler!(self).try_get(step, id, p);
        }
    }

    /// Looks for the next message, and waits for one if it is to.
    fn run_browse(&mut self, step: &mut Step<'_>, id: RequestId, p: Box<PendingBrowse>) {
        // Within this step nobody else is served, so that it may be free for a moment.
        let locked = browse_handler!(self).unlock_for(&p);
        let lock = self.finish_browse(step, id, p);
        browse_handler!(self).keep_lock(lock, locked);
    }

    /// Continues a browse until it is answered or waits.
    fn finish_browse(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        mut p: Box<PendingBrowse>,
    ) -> Lock {
        let mut passed = 0;
        loop {
            match browse_handler!(self).look(step, id, p, &mut passed) {
                Looked::Done(lock) => return lock,
                Looked::Expired(again, sequence) => {
                    move_handler!(self).expire(step, &[(again.queue, sequence)]);
                    p = again;
                }
            }
        }
    }

    /// What the store read, or could not.
    pub(crate) fn fetched(&mut self, step: &mut Step<'_>, fetch: FetchId, result: Fetched) {
        if self.requests.repeat_if_outdated(step, fetch) {
            return;
        }
        // Nobody waits for it any more if it is not known.
        let Some(fetching) = self.requests.take_fetch(fetch) else {
            return;
        };
        let (queue, sequence) = (fetching.queue, fetching.sequence);
        let read: Option<(Box<MessageRow>, Arc<Message>)> = match result {
            Fetched::Message(row, body) => {
                let message = message_of((*row).clone(), body);
                Some((row, message))
            }
            Fetched::Damaged(what) => match self.queues.came_back(self.bodies, queue, sequence) {
                Some(read) => Some(read),
                None => {
                    self.queues.damaged(step, queue, sequence, what);
                    None
                }
            },
        };
        let request = match fetching.what_for {
            FetchedFor::Request(request) => request,
            FetchedFor::Redistribution => {
                let message = read.map(|(_, message)| message);
                return redistribute_handler!(self).body_read((queue, sequence), message);
            }
            FetchedFor::Forwarding => {
                return forward_handler!(self).fetched(step, (queue, sequence), read);
            }
            FetchedFor::Leaving(why) => {
                return move_handler!(self).leaving_fetched(step, (queue, sequence), why, read);
            }
        };
        let Some(pending) = self.requests.resume(self.queues, request) else {
            return;
        };
        match pending {
            Pending::Get(p) => {
                let unfinished = get_handler!(self).get_fetched(step, request, p, sequence, read);
                self.finish_get(step, request, unfinished);
            }
            Pending::Browse(p) => self.browse_fetched(step, request, p, sequence, read),
            Pending::SenderGet(p) => {
                transmit_handler!(self).sender_fetched(
                    step,
                    request,
                    p,
                    sequence,
                    read.map(|(_, m)| m),
                );
            }
            Pending::DeadLetter(p) => {
                transmit_handler!(self).dead_letter_fetched(step, request, p, read)
            }
            Pending::Move(p) => {
                redrive_handler!(self).move_message_read(step, request, p, sequence, read)
            }
            Pending::Retained(p) => {
                subscription_handler!(self).retained_read(step, request, *p, read)
            }
        }
    }

    fn browse_fetched(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        p: Box<PendingBrowse>,
        sequence: Sequence,
        read: Option<(Box<MessageRow>, Arc<Message>)>,
    ) {
        let locked = browse_handler!(self).unlock_for(&p);
        let lock = match browse_handler!(self).offer_fetched(step, id, p, sequence, read) {
            Ok(lock) => lock,
            Err(p) => self.finish_browse(step, id, p),
        };
        browse_handler!(self).keep_lock(lock, locked);
    }

    /// Rows were read: what is missing is looked at by itself, where damage is reported.
    pub(crate) fn rows_read(
        &mut self,
        step: &mut Step<'_>,
        fetch: FetchId,
        rows: Vec<(Sequence, Box<MessageRow>)>,
    ) {
        match self.requests.take_row_read(fetch) {
            Some(RowsFor::Walk(id)) => {
                if let Some(pending) =
                    self.requests
                        .resume_with_rows(self.queues, step.now, id, rows)
                {
                    self.go_on(step, id, pending);
                }
            }
            Some(RowsFor::Redistribution { queue, asked }) => self
                .redistribution
                .update_scan(queue, |scan| scan.rows_read(&asked, &rows)),
            Some(RowsFor::Forwarding(queue)) => {
                forward_handler!(self).send(step, queue, Some(rows.into_iter().collect()));
            }
            Some(RowsFor::Reroute(queue)) => {
                self.routes.reroute_rows_read(queue, rows);
                move_handler!(self).reroute(step);
            }
            Some(RowsFor::Keys(queue)) => self.queues.key_rows_read(queue, &rows),
            Some(RowsFor::Move(id)) => redrive_handler!(self).move_rows_read(step, id, rows),
            Some(RowsFor::Leaving(read)) => move_handler!(self).leaving_rows_read(step, read, rows),
            Some(RowsFor::Rules { queue, is_new }) => {
                redrive_handler!(self).judge_rows(step, queue, rows, is_new)
            }
            None => {}
        }
    }

    /// Goes on with the walks that paused.
    pub(crate) fn go_on_walking(&mut self, step: &mut Step<'_>) {
        self.requests.begin_round();
        while let Some(id) = self.requests.next_turn() {
            if let Some(pending) = self.requests.resume(self.queues, id) {
                self.go_on(step, id, pending);
            }
        }
    }

    fn go_on(&mut self, step: &mut Step<'_>, id: RequestId, pending: Pending) {
        match pending {
            Pending::Get(p) => self.run_get(step, id, p),
            Pending::Browse(p) => self.run_browse(step, id, p),
            // These do not walk.
            other @ (Pending::SenderGet(_)
            | Pending::DeadLetter(_)
            | Pending::Move(_)
            | Pending::Retained(_)) => {
                self.requests.wait(id, other);
            }
        }
    }

    /// The request ends without an answer: what it held is given back (rule U9).
    pub(crate) fn cancel(&mut self, id: RequestId) {
        self.redistribution.cancel(id);
        self.forwarding.cancel(id);
        self.topics.cancel_watch(id);
        let Some(pending) = self.requests.resume(self.queues, id) else {
            return;
        };
        match pending {
            Pending::Get(p) => {
                reader_handler!(self).abandon_get(&p);
            }
            Pending::SenderGet(p) => sender_handler!(self).give_back(&p),
            Pending::Browse(_)
            | Pending::DeadLetter(_)
            | Pending::Move(_)
            | Pending::Retained(_) => {}
        }
    }

    /// Ends the waits that are over: each looks once more, and is answered 2033.
    pub(crate) fn end_waits(&mut self, step: &mut Step<'_>) {
        let over: Vec<RequestId> = self.requests.overdue(step.now);
        for id in over {
            match self.requests.resume(self.queues, id) {
                Some(Pending::SenderGet(p)) => transmit_handler!(self).run_sender_get(step, id, p),
                Some(pending) => self.go_on(step, id, pending),
                None => {}
            }
        }
    }

    /// Moves messages after the consumers here have been served, and then serves the channels.
    pub(crate) fn redistribute(&mut self, step: &mut Step<'_>) {
        if self.redistribution.is_due(step.now) {
            let released = redistribute_handler!(self).redistribute(step);
            for queue in released {
                if let Some(channel) = self.queues.get(queue).and_then(|q| q.sender().cloned()) {
                    transmit_handler!(self).serve_sender(step, &channel);
                }
            }
            self.serve(step);
        }
    }

    pub(crate) fn continue_refiling(&mut self, step: &mut Step<'_>) {
        if let Some(queue) = self.queues.continue_refiling() {
            // These passes may have missed messages.
            self.dead_letters.rescan(queue);
            move_handler!(self).reroute_all(step);
        }
    }

    /// Restarts the searches whose places are out of date, and lets a page of the readers look again.
    pub(crate) fn follow_refiling(&mut self, step: &mut Step<'_>) {
        while let Some(queue) = self.queues.next_reordered() {
            self.redistribution.update_scan(queue, Scan::start_over);
        }
        let mut room = READERS_PER_STEP;
        while room > 0
            && let Some((queue, first)) = self.queues.next_unwoken()
        {
            let mut readers = self.requests.of_queue_from(queue, first);
            let page = Vec::from_iter(readers.by_ref().take(room));
            if let Some(next) = readers.next() {
                self.queues.wake_readers_from(queue, next);
            }
            drop(readers);
            room = room.saturating_sub(page.len().max(1));
            for id in page {
                if self.requests.may_look_again(id)
                    && let Some(pending) = self.requests.resume(self.queues, id)
                {
                    self.go_on(step, id, pending);
                }
            }
        }
        self.serve(step);
    }

    pub(crate) fn tick_keys(&mut self, step: &mut Step<'_>) {
        self.queues.check_key_holders(step.now);
        let due: Vec<ObjectId> = self.queues.due_key_scans().collect();
        for queue in due {
            let rows = self.queues.scan_keys(self.bodies, queue);
            if !rows.is_empty() {
                self.requests
                    .read_rows(step, RowsFor::Keys(queue), queue, rows);
            }
        }
    }
}
