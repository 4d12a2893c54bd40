//! Requests with which the runtime connects the members of a uniform cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ferrymq_objects::{Attributes, HomeTable, QueueManager, SubscriptionTerms, Usage};
use ferrymq_types::{
    HomeKey, QueueManagerName, QueueName, ReasonCode, Sequence, SubscriptionRow, Timestamp,
    UnitOfWorkId, UnitOfWorkRow,
};

use crate::api::class::Class::{self, Change, Query};
use crate::api::{self, HandleId, Presence, SubscriptionExport};

requests! {
    /// Records the definitions of the other queue managers of the cluster.
    SetOthers(Vec<Arc<QueueManager>>) -> Done, |_| Change;

    /// Records the names of the deleted queue managers, and discards the publications that wait for them.
    SetDeleted(BTreeSet<QueueManagerName>) -> Done, |_| Change;

    /// Waits until the presence of this queue manager differs from the given one. A later such request ends the wait with 2219.
    WatchPresence(Option<Arc<Presence>>) -> Presence(Option<Arc<Presence>>), |_| Change;

    /// Records the presence of another member; `None` if it is down.
    SetPresence(QueueManagerName, Option<Arc<Presence>>) -> Done, |_| Change;

    /// Until this connection ends, a suspended member keeps only the messages that its gets have attracted.
    DrainAll -> Done, |_| Change;

    /// Lets no message of these queues move to another member, for 10 s or until the next such request with this operation id.
    /// Returns the queues that exist.
    PauseMoves(u64, Vec<QueueName>) -> QueueNames(Vec<QueueName>), |_| Change;

    /// Which of these queues may have a message from another member behind this position.
    ArrivedAfter(Sequence, Vec<QueueName>) -> QueueNames(Vec<QueueName>), |_| Query;

    /// Counts the messages that have moved to other members.
    MoveCounts -> MoveCounts(BTreeMap<QueueName, api::MoveCounts>), |_| Query;

    /// Renames each permanent dynamic queue whose messages a definition hides.
    RenameHiddenQueues -> Renamed(Vec<(QueueName, QueueName)>), |_| Change;

    /// Records the homes of the cluster; `None` if it has none yet.
    SetHomes(Option<Arc<HomeTable>>) -> Done, |_| Change;

    /// What this member holds for each name.
    HomeUse(Vec<HomeKey>) -> HomeUse(Vec<api::HomeUse>), |_| Query;

    /// Waits until this member has confirmed the committed messages that are due for it now. 9023 if there are some and its channel
    /// does not run.
    Flush(QueueManagerName) -> Done, |_| Change;

    /// Waits until the work on the paused names has ended, and then [flushes](Flush) to every member.
    FlushPaused -> Done, |_| Change;

    /// Sends all messages of a local queue to the queue `target` of another member, in order and with their state, and waits for
    /// the confirmation. 9023 if the channel does not run or a message is held.
    SendQueue { queue: QueueName, to: QueueManagerName, target: QueueName } -> Done, |_| Change;

    /// Creates a dead-letter, expiry or poison queue for a hand-over, unless it exists.
    ProvideQueue(QueueName, Usage) -> Done, |_| Change;

    /// Lists a page of the commits whose ids follow this one, for a hand-over.
    ListCommits(Option<UnitOfWorkId>) -> Commits(Vec<UnitOfWorkRow>, Timestamp), |_| Query;

    /// Stores such a page of another member.
    AdoptCommits(Vec<UnitOfWorkRow>, Timestamp) -> Done, |_| Change;

    /// Waits for a publication to the cluster, or for a defined subscription that gets no queue.
    WatchTopics -> Watched(Vec<QueueManagerName>, Vec<(String, ReasonCode)>), |_| Change;

    /// Promises this member to add no subscription without telling it. Returns the hashes of the topics under which publications are
    /// wanted; 2219 if no promise can be made now.
    MakePromise(QueueManagerName) -> Hashes(Vec<u64>), |_| Change;

    /// Relies on a member's promise, which was asked for after the last [`WatchTopics`].
    TrustPromise(QueueManagerName, Vec<u64>) -> Done, |_| Change;

    /// Stops relying on a member's promise, also if it has yet to arrive.
    WithdrawPromise(QueueManagerName) -> Done, |_| Change;

    /// Makes no promise while this connection lasts.
    ExpectSubscription -> Promised(Vec<(QueueManagerName, Duration)>), |_| Change;

    /// The members with which retained publications have yet to be exchanged.
    Unexchanged -> Members(Vec<QueueManagerName>), |_| Query;

    /// The hashes of the retained publications.
    ListRetained -> Hashes(Vec<u64>), |_| Query;

    /// Sends a member the retained publications that are not in its list; 2437 if there are none.
    SendRetained(QueueManagerName, Vec<u64>) -> PublicationsGiven(u32), |_| Change;

    /// Records that this member's retained publications have arrived.
    Exchanged(QueueManagerName) -> Done, |_| Change;

    /// 2437 unless a subscription with these terms would get a retained publication that another member can replace.
    FindRetained(Box<SubscriptionTerms>) -> Done, |_| Query;

    /// Fails if a durable subscription to this topic could get no managed queue now.
    CheckRoom(String) -> Done, |_| Query;

    /// Fails if this many more managed queues could not be created now. Their model queues are not checked.
    CheckRoomFor(usize) -> Done, |_| Query;

    /// The terms of a subscription that this connection has open.
    TermsOf(HandleId) -> Terms(Box<SubscriptionTerms>), |_| Query;

    /// The subscriptions that need a home and have none here, or whose client id is elsewhere.
    StraySubscriptions -> SubscriptionNames(Vec<String>), |_| Query;

    /// Looks up a subscription by name; 2428 if there is none.
    ExportSubscription(String) -> Exported(Box<SubscriptionExport>), |_| Query;

    /// As [`ExportSubscription`]. While this connection lasts, the subscription gets no publications and no new users.
    DetachSubscription(String) -> Exported(Box<SubscriptionExport>), |_| Change;

    /// Takes over another member's subscription, with the settings of its managed queue. 2432 if one of its name has other terms.
    AdoptSubscription(Box<SubscriptionRow>, Attributes) -> Exported(Box<SubscriptionExport>), |_| Change;

    /// Finds the subscription, at its home, that another member's copy can join. 2432 if their terms differ, 9022 if this is a copy too.
    MatchSubscription(Box<SubscriptionRow>) -> Exported(Box<SubscriptionExport>), |_| Query;

    /// Discards these messages of a subscription, because its home holds the same publications.
    DropRepeats(String, Vec<Sequence>) -> Done, |_| Change;

    /// Ends a subscription, unless a command defined it. 2042 while it has users or messages.
    EndEmptySubscription(String) -> Done, |_| Change;

    /// Gives an application's unused subscription the second name.
    RenameSubscription(String, String) -> Done, |_| Change;

    /// The subscriptions that have ended and wait for earlier publications of other members.
    ListEnded -> Ended(Vec<u64>), |_| Query;

    /// Those publications have arrived.
    ForgetEnded(Vec<u64>) -> Done, |_| Change;
}
