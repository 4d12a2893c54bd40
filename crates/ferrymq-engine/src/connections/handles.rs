//! Handles: what a connection has open. A handle says what may be done with a queue, keeps others out where it is exclusive, and
//! has one browse cursor.
//!
//! Source: IBM MQ, "MQOPEN", "MQCLOSE", "Options (MQLONG)" of MQOO and MQGMO.

use std::sync::Arc;

use ferrymq_objects::Binding;
use ferrymq_selector::Selector;
use ferrymq_types::{ChannelName, ObjectId, QueueName, ReasonCode, Sequence};

use super::Connections;
use super::consumers::Consumption;
use super::context::MessageContext;
use super::logical::Grouping;
use crate::api::{
    Browse, BrowseStep, ConnectionId, Cursor, Failure, HandleId, InputUse, MarkOptions, Object,
    ObjectName, OpenOptions, Put, Source, State,
};
use crate::catalog::Catalog;
use crate::queues::{QueueState, Queues};
use crate::routes::Wish;
use crate::work::{Bookmark, Page, reserve_listing};

/// An open queue.
#[derive(Debug)]
pub(crate) struct Handle {
    pub(crate) name: ObjectName,
    pub(crate) options: OpenOptions,
    /// The local queue that is read, or that was found for puts; one that is defined anew under the name is another.
    pub(crate) queue: Option<ObjectId>,
    /// It lost its exclusive input when a unit of work timed out, and takes it again at its next get.
    is_suspended: bool,
    /// Where the browse is.
    pub(crate) cursor: Option<Cursor>,
    /// The message under the cursor that is locked by it.
    pub(crate) locked: Option<Sequence>,
    /// Where it is in groups, once it met one.
    pub(crate) grouping: Option<Box<Grouping>>,
    /// The context of the message that was got last, if the handle keeps it.
    pub(super) saved_context: Option<Box<MessageContext>>,
    /// Which messages it sees.
    selector: Option<Arc<Selector>>,
    /// Where its messages go, if a cluster has a choice.
    pub(crate) bound: Option<Bound>,
    pub(crate) consumption: Consumption,
}

impl Handle {
    /// What it was opened by; for a dynamic queue, its own name.
    pub(crate) const fn name(&self) -> &ObjectName {
        &self.name
    }
}

/// What a call does through a handle.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Access {
    Input,
    Browse,
    Output,
    Inquire,
    Set,
}

/// A message that the browse of a handle had locked.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BrowseLock {
    pub(crate) connection: ConnectionId,
    pub(crate) handle: HandleId,
    pub(crate) sequence: Sequence,
}

/// What a handle keeps of the place of its messages.
#[derive(Debug, Clone)]
pub(crate) struct Bound {
    pub(crate) binding: Binding,
    /// The place that was chosen last, as in [`Wish::place`].
    pub(crate) place: Option<ChannelName>,
}

impl Connections {
    /// Lists the handles of queues.
    pub(crate) fn open_queues(
        &self,
        queues: &Queues,
        mark: &mut Bookmark<(ConnectionId, HandleId)>,
        found: &mut Vec<(ConnectionId, QueueName, OpenOptions)>,
    ) -> bool {
        reserve_listing(found, self.handles.len());
        Page::new().visit(
            mark,
            |rest| self.handles.range(rest),
            |(connection, _), open| {
                let local = open.queue.and_then(|id| queues.get(id));
                let name = local.map_or(&open.name.queue, |q| q.name());
                found.push((*connection, name.clone(), open.options));
            },
        )
    }

    /// How many queues a connection has open.
    pub(crate) fn queues_open(&self, connection: ConnectionId) -> usize {
        let (first, last) = ((connection, HandleId(0)), (connection, HandleId(u64::MAX)));
        self.handles.range(first..=last).count()
    }

    /// What a handle keeps of groups.
    pub(super) fn grouping(&self, connection: ConnectionId, handle: HandleId) -> Option<&Grouping> {
        self.handles.get(&(connection, handle))?.grouping.as_deref()
    }

    /// As [`Connections::grouping`], from now on; `None` if the handle is closed.
    pub(super) fn grouping_or_new(
        &mut self,
        connection: ConnectionId,
        handle: HandleId,
    ) -> Option<&mut Grouping> {
        let open = self.handles.get_mut(&(connection, handle))?;
        Some(open.grouping.get_or_insert_default())
    }

    /// The selector of a get or a browse: its own, or that of its handle.
    pub(crate) fn selector(
        &self,
        connection: ConnectionId,
        handle: Option<HandleId>,
        own: Option<&Arc<Selector>>,
    ) -> Result<Option<Arc<Selector>>, ReasonCode> {
        let Some(handle) = handle else {
            return Ok(own.cloned());
        };
        if own.is_some() {
            return Err(ReasonCode::OPTIONS_ERROR);
        }
        let open = self.handles.get(&(connection, handle));
        Ok(open.and_then(|open| open.selector.clone()))
    }

    pub(crate) fn handle(
        &self,
        connection: ConnectionId,
        handle: HandleId,
    ) -> Result<&Handle, Failure> {
        self.handles
            .get(&(connection, handle))
            .ok_or_else(|| ReasonCode::HOBJ_ERROR.into())
    }

    /// A handle that is open for `access`. 2052 if its queue was deleted, also if another one has its name now.
    pub(crate) fn handle_for(
        &self,
        queues: &Queues,
        connection: ConnectionId,
        handle: HandleId,
        access: Access,
    ) -> Result<&Handle, Failure> {
        let open = self.handle(connection, handle)?;
        let (is_open, refusal) = match access {
            Access::Input => (open.options.input.is_some(), ReasonCode::NOT_OPEN_FOR_INPUT),
            Access::Browse => (open.options.browse, ReasonCode::NOT_OPEN_FOR_BROWSE),
            Access::Output => (open.options.output, ReasonCode::NOT_OPEN_FOR_OUTPUT),
            Access::Inquire => (open.options.inquire, ReasonCode::NOT_OPEN_FOR_INQUIRE),
            Access::Set => (open.options.set, ReasonCode::NOT_OPEN_FOR_SET),
        };
        if !is_open {
            return Err(Failure::of(refusal, &open.name.queue));
        }
        if open.queue.is_some_and(|id| queues.definition(id).is_none()) {
            return Err(Failure::of(ReasonCode::Q_DELETED, &open.name.queue));
        }
        Ok(open)
    }

    /// What a put through a handle goes to.
    pub(crate) fn handle_for_output(
        &self,
        queues: &Queues,
        connection: ConnectionId,
        handle: HandleId,
    ) -> Result<ObjectName, Failure> {
        let open = self.handle_for(queues, connection, handle, Access::Output)?;
        Ok(open.name.clone())
    }

    /// The handle through which a connection has exclusive input from a queue.
    pub(crate) fn exclusive_handle(
        &self,
        connection: ConnectionId,
        queue: ObjectId,
    ) -> Option<HandleId> {
        self.handles_of(connection).into_iter().find(|handle| {
            self.find((connection, *handle)).is_some_and(|open| {
                open.queue == Some(queue) && open.options.input == Some(InputUse::Exclusive)
            })
        })
    }

    /// Takes exclusive input away from a handle, so that another application can open the queue.
    pub(crate) fn suspend_input(&mut self, queues: &mut Queues, key: (ConnectionId, HandleId)) {
        if let Some(open) = self.handles.get_mut(&key)
            && let Some(q) = open.queue.and_then(|id| queues.get_mut(id))
        {
            q.closed_by(open.options.input.take(), false);
            open.is_suspended = true;
        }
    }

    /// Gives a suspended handle its exclusive input back: 2042 while another application reads the queue.
    pub(crate) fn resume_input(
        &mut self,
        catalog: &Catalog,
        queues: &mut Queues,
        key: (ConnectionId, HandleId),
    ) -> Result<(), Failure> {
        let Some(open) = self.handles.get_mut(&key).filter(|open| open.is_suspended) else {
            return Ok(());
        };
        let input = Some(InputUse::Exclusive);
        if let Some(id) = open.queue {
            queues.check_sharing(id, input).map_err(|in_use| {
                in_use.explained(
                    "this handle lost its exclusive input when its unit of work was idle for too long, and another application now reads the queue; try again later",
                )
            })?;
            if let Some(q) = queues.get_mut(id) {
                catalog.check_exclusive_input(q.name())?;
                q.opened(input, false);
            }
        }
        (open.options.input, open.is_suspended) = (input, false);
        Ok(())
    }

    /// A handle reads the queue that it was opened on: 2041 if its name leads to another one now.
    pub(crate) fn check_reads(
        &self,
        connection: ConnectionId,
        handle: HandleId,
        queue: ObjectId,
    ) -> Result<(), Failure> {
        let open = self.handle(connection, handle)?;
        if open.queue == Some(queue) {
            Ok(())
        } else {
            Err(Failure::of(ReasonCode::OBJECT_CHANGED, &open.name.queue))
        }
    }

    /// Locks a message again for the browse of its handle, unless the cursor has moved or somebody has it by now.
    pub(crate) fn lock_again(&mut self, queues: &mut Queues, lock: BrowseLock) {
        let Some(open) = self.handles.get_mut(&(lock.connection, lock.handle)) else {
            return;
        };
        let stands = open.cursor.is_some_and(|c| c.sequence == lock.sequence);
        let Some(queue) = open.queue.filter(|_| stands && open.locked.is_none()) else {
            return;
        };
        let entry = queues.get(queue).and_then(|q| q.entry(lock.sequence));
        if entry.is_some_and(|entry| entry.state == State::Available) {
            open.locked = Some(lock.sequence);
            queues.hide(queue, lock.sequence, State::Browsed);
        }
    }

    /// A browse of the first message was refused: the cursor stands in front of all.
    pub(crate) fn rewind(&mut self, connection: ConnectionId, handle: HandleId) {
        if let Some(open) = self.handles.get_mut(&(connection, handle)) {
            open.cursor = None;
            if let Some(grouping) = &mut open.grouping {
                grouping.rewind();
            }
        }
    }

    /// Moves the handles of a dynamic queue to the queue that takes its place. A browse that has begun cannot follow.
    pub(crate) fn rebind(&mut self, queues: &mut Queues, from: ObjectId, to: ObjectId) {
        let all = self.handles.values_mut();
        for open in all.filter(|open| {
            open.queue == Some(from) && open.cursor.is_none() && !open.options.co_operative
        }) {
            open.queue = Some(to);
            if let Some(q) = queues.get_mut(from) {
                q.closed_by(open.options.input, open.options.output);
            }
            if let Some(q) = queues.get_mut(to) {
                q.opened(open.options.input, open.options.output);
            }
        }
    }

    /// Records an open queue.
    pub(crate) fn insert(
        &mut self,
        key: (ConnectionId, HandleId),
        name: ObjectName,
        options: OpenOptions,
        queue: Option<ObjectId>,
        selector: Option<Arc<Selector>>,
        bound: Option<Bound>,
    ) {
        let open = Handle {
            name,
            options,
            queue,
            is_suspended: false,
            cursor: None,
            locked: None,
            grouping: None,
            saved_context: None,
            selector,
            bound,
            consumption: Consumption::default(),
        };
        self.handles.insert(key, open);
    }

    pub(crate) fn handles_of(&self, connection: ConnectionId) -> Vec<HandleId> {
        let (first, last) = ((connection, HandleId(0)), (connection, HandleId(u64::MAX)));
        self.handles
            .range(first..=last)
            .map(|((_, handle), _)| *handle)
            .collect()
    }

    /// Takes the browse lock from a handle, and returns the message that it was on.
    pub(crate) fn take_lock(
        &mut self,
        connection: ConnectionId,
        handle: HandleId,
    ) -> Option<(ObjectId, Sequence)> {
        let open = self.handles.get_mut(&(connection, handle))?;
        let (sequence, queue) = (open.locked.take()?, open.queue?);
        Some((queue, sequence))
    }

    /// Moves a cursor that holds no lock, and locks the new message if asked to.
    pub(crate) fn move_cursor(
        &mut self,
        queues: &mut Queues,
        connection: ConnectionId,
        handle: HandleId,
        cursor: Cursor,
        lock: bool,
    ) {
        let Some(open) = self.handles.get_mut(&(connection, handle)) else {
            return;
        };
        open.cursor = Some(cursor);
        if let (true, Some(queue)) = (lock, open.queue) {
            open.locked = Some(cursor.sequence);
            queues.hide(queue, cursor.sequence, State::Browsed);
        }
    }

    /// What is settled about the place of a message.
    pub(crate) fn wish(&self, connection: ConnectionId, put: &Put) -> Wish {
        let has_travelled = put.descriptor.hops() > 0;
        let handle = match &put.object {
            Object::Handle(handle) => self.handles.get(&(connection, *handle)),
            // Source: IBM MQ, "MQPUT1": as with MQOO_BIND_NOT_FIXED.
            Object::Named(_) | Object::Topic(_) => None,
        };
        let anew = |is_fixed| Wish {
            has_travelled,
            is_fixed,
            ..Wish::default()
        };
        let Some((handle, bound)) = handle.and_then(|h| Some((h, h.bound.as_ref()?))) else {
            return anew(false);
        };
        let again = || Wish {
            place: bound.place.clone(),
            ..anew(true)
        };
        let in_group = handle.grouping.as_ref().is_some_and(|g| g.is_in_group());
        match bound.binding {
            Binding::Open => again(),
            Binding::Group if in_group => again(),
            Binding::Group => anew(put.logical_order),
            Binding::NotFixed => anew(false),
        }
    }

    /// Messages of this handle that follow may go where the last one went.
    pub(crate) fn keep_place(
        &mut self,
        connection: ConnectionId,
        handle: HandleId,
        place: Option<ChannelName>,
    ) {
        let handle = self.handles.get_mut(&(connection, handle));
        if let Some(bound) = handle.and_then(|h| h.bound.as_mut()) {
            bound.place = place;
        }
    }

    /// What a get reads: the name that it is known by, the queue, and the message under a cursor.
    pub(crate) fn source(
        &self,
        catalog: &Catalog,
        queues: &Queues,
        connection: ConnectionId,
        source: &Source,
    ) -> Result<(QueueName, ObjectId, Option<Cursor>), Failure> {
        let (handle, under_cursor) = match source {
            Source::Queue(name) => {
                let queue = queues.input_queue(catalog, name)?;
                queues.check_gets(queue, name)?;
                if queues.get(queue).is_some_and(QueueState::exclusive) {
                    return Err(Failure::of(ReasonCode::OBJECT_IN_USE, name));
                }
                return Ok((name.clone(), queue, None));
            }
            Source::Handle(handle) => (*handle, false),
            Source::UnderCursor(handle) => (*handle, true),
        };
        let open = self.handle_for(queues, connection, handle, Access::Input)?;
        let name = open.name.queue.clone();
        let queue = queues.input_queue(catalog, &name)?;
        queues.check_gets(queue, &name)?;
        self.check_reads(connection, handle, queue)?;
        if !under_cursor {
            return Ok((name, queue, None));
        }
        let cursor = self
            .handle_for(queues, connection, handle, Access::Browse)?
            .cursor;
        let cursor = cursor.ok_or_else(|| Failure::of(ReasonCode::NO_MSG_UNDER_CURSOR, &name))?;
        Ok((name, queue, Some(cursor)))
    }

    /// Whether a browse may do with marks what it asks for: else 2046.
    pub(crate) fn check_marks(
        &self,
        connection: ConnectionId,
        handle: Option<HandleId>,
        browse: &Browse,
    ) -> Result<(), ReasonCode> {
        let marks = browse.marks;
        if marks == MarkOptions::default() {
            return Ok(());
        }
        let under_cursor = matches!(browse.step, BrowseStep::UnderCursor(_));
        let wrong = handle.is_none()
            || browse.lock
            || browse.logical_order
            || browse.all_messages_available
            || (marks.unmarked && under_cursor)
            || (marks.mark && marks.unmark)
            || (marks.mark_for_all && marks.unmark_for_all)
            || ((marks.mark_for_all || marks.unmark_for_all)
                && !self.is_co_operative(connection, handle));
        if wrong {
            return Err(ReasonCode::OPTIONS_ERROR);
        }
        Ok(())
    }

    pub(crate) fn is_co_operative(
        &self,
        connection: ConnectionId,
        handle: Option<HandleId>,
    ) -> bool {
        let open = handle.and_then(|handle| self.handles.get(&(connection, handle)));
        open.is_some_and(|open| open.options.co_operative)
    }

    pub(crate) fn find(&self, key: (ConnectionId, HandleId)) -> Option<&Handle> {
        self.handles.get(&key)
    }

    pub(crate) fn remove(&mut self, key: (ConnectionId, HandleId)) -> Option<Handle> {
        self.handles.remove(&key)
    }
}
