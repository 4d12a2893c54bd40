//! The listings and searches that are under way, and where each continues.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Bound::{Excluded, Included};
use std::sync::Arc;

use ferrymq_objects::{LocalQueue, QueueManager};
use ferrymq_types::{
    MessageId, ObjectId, Position, QueueManagerName, QueueName, Sequence, Subscriber, UnitOfWorkId,
};

use crate::api::{
    ConnectionId, DeadGroup, DeadGroupPlace, DeadQueueStatistics, DumpItem, HandleId, HandleKey,
    HandleStatus, MoveCounts, OpenOptions, QueueStatistics, RaisedAlert, RequestId, TopicStatus,
    request,
};
use crate::queues::MessageBookmark;
use crate::topics::{PromiseDraft, TopicBookmark};
use crate::work::{self, BTreeSet, Bookmark, VecDeque};

/// Where a query continues, and what it has found.
#[derive(Debug, Default)]
pub(crate) struct Pass<M, F> {
    pub(crate) mark: M,
    pub(crate) found: F,
}

/// Where a listing of handles continues: among the locked messages, the handles, and the consumers without a handle.
pub(crate) type HandleBookmark = (
    Bookmark<UnitOfWorkId, Bookmark<Sequence>>,
    Bookmark<(ConnectionId, HandleId)>,
    Bookmark<ConnectionId>,
);

type OpenQueue = (ConnectionId, QueueName, OpenOptions);
type Depths = Vec<(QueueName, u64)>;

#[derive(Debug)]
pub(crate) enum Query {
    Statistics(
        String,
        Pass<Bookmark<QueueName>, BTreeMap<QueueName, QueueStatistics>>,
    ),
    DynamicQueues(Pass<Bookmark<ObjectId>, BTreeMap<QueueName, LocalQueue>>),
    OpenQueues(Pass<Bookmark<(ConnectionId, HandleId)>, Vec<OpenQueue>>),
    Handles(Pass<HandleBookmark, BTreeMap<HandleKey, HandleStatus>>),
    IdsEnding(request::IdsEnding, Pass<MessageBookmark, Vec<MessageId>>),
    Uncommitted(Pass<Bookmark<UnitOfWorkId>, work::BTreeMap<ConnectionId, (u64, u64)>>),
    Topics(Pass<TopicBookmark, Box<TopicStatus>>),
    Dump(usize, Pass<MessageBookmark, Vec<DumpItem>>),
    FindDead(MessageId, Pass<MessageBookmark, Option<DumpItem>>),
    DeadGroups(usize, Pass<Bookmark<ObjectId, Option<u32>>, Vec<DeadGroup>>),
    DeadTotals(Pass<Bookmark<ObjectId>, BTreeMap<QueueName, DeadQueueStatistics>>),
    RetrySources(Pass<Bookmark<ObjectId>, Vec<QueueName>>),
    AffectedBy(Arc<QueueManager>, Pass<Bookmark<ObjectId>, [Depths; 2]>),
    Alerts(Pass<Bookmark<ObjectId>, Vec<RaisedAlert>>),
    MoveCounts(Pass<Bookmark<ObjectId>, work::BTreeMap<QueueName, MoveCounts>>),
    DurableQueues(Pass<Bookmark<u64>, BTreeMap<QueueName, Subscriber>>),
    Strays(Pass<Bookmark<u64>, Vec<String>>),
    Promise(QueueManagerName, PromiseDraft),
}

impl Query {
    pub(crate) fn dump(after: Option<(ObjectId, Sequence)>, limit: u32) -> Self {
        let mut pass = Pass::default();
        if let Some((queue, last)) = after {
            pass.mark = Bookmark::new(Included(queue), Bookmark::new(Excluded(last), ()));
        }
        Self::Dump(limit as usize, pass)
    }

    pub(crate) fn dead_groups(after: Option<DeadGroupPlace>, limit: u32) -> Self {
        let mut pass = Pass::default();
        if let Some((queue, last)) = after {
            pass.mark = Bookmark::new(Included(queue), Some(last));
        }
        Self::DeadGroups(limit as usize, pass)
    }
}

#[derive(Debug)]
pub(crate) struct Running {
    pub(crate) id: RequestId,
    pub(crate) connection: ConnectionId,
    pub(crate) query: Query,
    /// The last write set that its answer depends on.
    pub(crate) position: Position,
    /// The queues that have ceased to be empty since its first page.
    pub(crate) refilled: BTreeSet<ObjectId>,
}

/// The queries that need further pages. The oldest goes first, so only one holds a large result.
#[derive(Debug, Default)]
pub(crate) struct Queries(pub(crate) VecDeque<Running>);

impl Queries {
    pub(crate) fn are_running(&self) -> bool {
        !self.0.is_empty()
    }
}
