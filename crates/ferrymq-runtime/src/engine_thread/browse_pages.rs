//! Repeats a browse and answers with all its messages at once, so that they share one proof of leadership.
//!
//! Only the first browse of a page may wait for a message. A later one that finds none, or fails, ends the page: it has not moved the
//! cursor, so the caller's next browse meets the same condition. A caller cancels its page before it disconnects.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use ferrymq_engine::{
    Browse, BrowseStep, Browsed, ConnectionId, Failure, Input, Reply, Request, RequestId,
};
use ferrymq_types::Position;
use rustc_hash::FxHashMap;

use super::EngineThread;
use super::handle::Asking;

const MESSAGES_MAX: u32 = 256;

/// A page ends with the message that reaches this size.
const BYTES_MAX: usize = 1024 * 1024;

/// How long a page's first message waits for others. A selector may need much longer to find the next one.
const FILL_TIME_MAX: Duration = Duration::from_millis(100);

/// Other requests are served after this time.
const TURN: Duration = Duration::from_micros(250);

/// The browses of a page have its request id, and their number from this bit on.
const NUMBER_SHIFT: u32 = 55;

/// A request, the position that its reply depends on, and the reply.
pub(super) type Answer = (RequestId, Position, Result<Reply, Failure>);

#[derive(Debug)]
struct Page {
    connection: ConnectionId,
    next: Browse,
    messages_max: usize,
    messages: Vec<Browsed>,
    bytes: usize,
    after: Position,
}

impl Page {
    fn next_id(&self, id: RequestId) -> RequestId {
        RequestId(id.0 | ((self.messages.len() as u64) << NUMBER_SHIFT))
    }

    fn push(&mut self, after: Position, browsed: Browsed) {
        self.next.step = match &self.next.step {
            BrowseStep::First(queue) | BrowseStep::After(queue, _) => {
                BrowseStep::After(queue.clone(), browsed.cursor)
            }
            BrowseStep::FirstOf(handle)
            | BrowseStep::Next(handle)
            | BrowseStep::UnderCursor(handle) => BrowseStep::Next(*handle),
        };
        self.after = self.after.max(after);
        self.bytes += browsed.message.total_length();
        self.messages.push(browsed);
    }

    fn into_answer(self, id: RequestId) -> Answer {
        (id, self.after, Ok(Reply::BrowsePage(self.messages)))
    }
}

#[derive(Debug, Default)]
pub(super) struct BrowsePages {
    pages: FxHashMap<RequestId, Page>,
    /// Pages whose next browse can begin. Both lists may name pages that have ended.
    due: VecDeque<RequestId>,
    deadlines: VecDeque<(Instant, RequestId)>,
}

impl BrowsePages {
    /// Begins a page if the request asks for one.
    pub(super) fn begin(&mut self, connection: ConnectionId, asked: &Asking) {
        let (Some(messages), Request::Browse(first)) = (asked.page, &asked.request) else {
            return;
        };
        let page = Page {
            connection,
            next: Browse {
                wait_until: None,
                ..first.clone()
            },
            messages_max: messages.min(MESSAGES_MAX) as usize,
            messages: Vec::new(),
            bytes: 0,
            after: Position::ZERO,
        };
        self.pages.insert(asked.id, page);
    }

    pub(super) fn owns(&self, browse: RequestId) -> bool {
        self.pages.contains_key(&page_of(browse))
    }

    /// Takes the reply to a browse of a page. Returns the page's answer if it is complete.
    pub(super) fn collect(&mut self, (browse, after, reply): Answer) -> Option<Answer> {
        let id = page_of(browse);
        let mut page = self.pages.remove(&id)?;
        match reply {
            Ok(Reply::Browsed(browsed)) => page.push(after, browsed),
            other if page.messages.is_empty() => return Some((id, after, other)),
            _ => return Some(page.into_answer(id)),
        }
        if page.messages.len() >= page.messages_max || page.bytes >= BYTES_MAX {
            return Some(page.into_answer(id));
        }
        if page.messages.len() == 1 {
            self.deadlines
                .push_back((Instant::now() + FILL_TIME_MAX, id));
        }
        self.due.push_back(id);
        self.pages.insert(id, page);
        None
    }

    /// Whether a page may have messages.
    fn is_filling(&self) -> bool {
        !self.deadlines.is_empty() || self.has_due()
    }

    pub(super) fn has_due(&self) -> bool {
        !self.due.is_empty()
    }

    /// The next browse for the engine. Pages take turns.
    fn next_browse(&mut self) -> Option<Input> {
        loop {
            let id = self.due.pop_front()?;
            if let Some(page) = self.pages.get(&id) {
                return Some(Input::Requests {
                    connection: page.connection,
                    requests: vec![(page.next_id(id), Request::Browse(page.next.clone()))],
                });
            }
        }
    }

    fn next_overdue(&mut self, now: Instant) -> Option<RequestId> {
        let (_, id) = *self.deadlines.front().filter(|(at, _)| *at <= now)?;
        self.deadlines.pop_front();
        Some(id)
    }

    /// The request under which the engine knows `id` now.
    fn current_request(&self, id: RequestId) -> Option<RequestId> {
        Some(self.pages.get(&id)?.next_id(id))
    }

    /// Ends a page whose current request has been cancelled. Returns its answer if it has messages.
    fn end(&mut self, id: RequestId) -> Option<Answer> {
        let page = self.pages.remove(&id)?;
        (!page.messages.is_empty()).then(|| page.into_answer(id))
    }
}

const fn page_of(browse: RequestId) -> RequestId {
    RequestId(browse.0 & ((1 << NUMBER_SHIFT) - 1))
}

impl EngineThread {
    /// Gives the pages their turn between two batches.
    pub(super) fn fill_pages(&mut self) {
        if !self.pages.is_filling() {
            return;
        }
        let began = Instant::now();
        while let Some(browse) = self.pages.next_browse() {
            self.step(browse);
            if began.elapsed() >= TURN {
                // The next turn follows without a wait, in which a borrower would poll the network.
                self.polling.give_back_for_now();
                break;
            }
        }
        self.end_overdue_pages(began);
    }

    pub(super) fn end_all_pages(&mut self) {
        self.end_overdue_pages(Instant::now() + FILL_TIME_MAX);
    }

    fn end_overdue_pages(&mut self, now: Instant) {
        while let Some(id) = self.pages.next_overdue(now) {
            self.end_page(id);
        }
    }

    /// Answers a page with the messages that it has, if any.
    pub(super) fn end_page(&mut self, id: RequestId) {
        if let Some(current) = self.pages.current_request(id) {
            // This step may still bring the reply, which has then moved the cursor.
            self.step(Input::Cancelled { id: current });
            if let Some(answer) = self.pages.end(id) {
                self.reply(answer);
            }
        }
    }
}
