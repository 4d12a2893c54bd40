//! Handles of topics and of subscriptions. They are numbered with those of queues, and end with their connection as those do.

use ferrymq_types::{Position, ReasonCode, Timestamp, TopicString};

use super::Topics;
use super::names::{PublishedTo, resolve_topic};
use crate::api::{Answer, ConnectionId, Failure, HandleId, OpenOptions, Opened, Reply, TopicName};
use crate::catalog::Catalog;
use crate::connections::Connections;

/// A topic that is open for publications.
#[derive(Debug)]
pub(crate) struct Publisher {
    pub(crate) to: PublishedTo,
    pub(crate) options: OpenOptions,
    /// `NUMPUBS`, `LPUBDATE`.
    pub(crate) publications: u64,
    pub(crate) last: Option<Timestamp>,
}

/// What a handle is of.
#[derive(Debug)]
pub(crate) enum TopicHandle {
    Publisher(Box<Publisher>),
    /// By its number.
    Subscription(u64),
}

impl Topics {
    pub(crate) fn of(&self, connection: ConnectionId) -> impl Iterator<Item = HandleId> {
        let (first, last) = ((connection, HandleId(0)), (connection, HandleId(u64::MAX)));
        self.handles
            .range(first..=last)
            .map(|((_, handle), _)| *handle)
    }

    /// How many handles a connection has here.
    pub(crate) fn open(&self, connection: ConnectionId) -> usize {
        self.of(connection).count()
    }

    /// The topic that a handle publishes to, and what may be done through it.
    pub(crate) fn publisher(
        &self,
        connection: ConnectionId,
        handle: HandleId,
    ) -> Option<(&TopicString, &OpenOptions)> {
        match self.handles.get(&(connection, handle))? {
            TopicHandle::Publisher(publisher) => Some((&publisher.to.topic, &publisher.options)),
            TopicHandle::Subscription(_) => None,
        }
    }

    /// The next handle of a connection: 2017 if it has as many as it may.
    pub(crate) fn next_handle(
        &self,
        catalog: &Catalog,
        connections: &mut Connections,
        connection: ConnectionId,
    ) -> Result<HandleId, Failure> {
        let open = connections.queues_open(connection);
        let open = open.saturating_add(self.open(connection));
        if open as u64 >= u64::from(catalog.qmgr().attributes.max_handles) {
            let text = format!(
                "the connection has {open} handles, two for each subscriber; close some, or raise MAXHANDS of the queue manager"
            );
            return Err(Failure::from(ReasonCode::HANDLE_NOT_AVAILABLE).explained(&text));
        }
        // A number that a refusal uses up is missed by nobody.
        Ok(connections.next_handle())
    }

    /// Opens a topic by its names.
    pub(crate) fn open_topic(
        &mut self,
        catalog: &Catalog,
        connections: &mut Connections,
        connection: ConnectionId,
        name: &TopicName,
        options: OpenOptions,
    ) -> Answer {
        let to = PublishedTo::of(resolve_topic(catalog, name)?);
        self.open_publisher(catalog, connections, connection, to, options)
    }

    /// Opens a topic: for publications, and for nothing else.
    pub(crate) fn open_publisher(
        &mut self,
        catalog: &Catalog,
        connections: &mut Connections,
        connection: ConnectionId,
        to: PublishedTo,
        options: OpenOptions,
    ) -> Answer {
        let other = options.input.is_some()
            || options.browse
            || options.co_operative
            || options.inquire
            || options.set
            || options.context.save_all;
        if other || !options.output {
            return Err(Failure::of(ReasonCode::OPTIONS_ERROR, &to.topic));
        }
        catalog.check_quiescing(options.fail_if_quiescing)?;
        let handle = self.next_handle(catalog, connections, connection)?;
        let opened = Opened {
            handle,
            resolved_queue: String::new(),
            resolved_queue_manager: catalog.qmgr().attributes.name.to_string(),
        };
        let publisher = Publisher {
            to,
            options,
            publications: 0,
            last: None,
        };
        let publisher = TopicHandle::Publisher(Box::new(publisher));
        self.handles.insert((connection, handle), publisher);
        Ok((Position::ZERO, Reply::Opened(opened)))
    }

    pub(crate) fn handle(&self, key: (ConnectionId, HandleId)) -> Option<&TopicHandle> {
        self.handles.get(&key)
    }

    pub(crate) fn insert_handle(&mut self, key: (ConnectionId, HandleId), handle: TopicHandle) {
        self.handles.insert(key, handle);
    }

    pub(crate) fn remove_handle(&mut self, key: (ConnectionId, HandleId)) {
        self.handles.remove(&key);
    }

    pub(crate) fn count_publication(
        &mut self,
        connection: ConnectionId,
        handle: HandleId,
        now: Timestamp,
    ) {
        if let Some(TopicHandle::Publisher(publisher)) = self.handles.get_mut(&(connection, handle))
        {
            publisher.publications = publisher.publications.saturating_add(1);
            publisher.last = Some(now);
        }
    }
}
