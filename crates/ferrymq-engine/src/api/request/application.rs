//! Requests of applications: messaging, units of work, subscriptions, and the properties of a connection.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_objects::{Attributes, QueueManagerAttributes};
use ferrymq_selector::Selector;
use ferrymq_types::{Persistence, QueueName, ReasonCode, Sequence, UnitOfWorkId, UnitOfWorkRow};

use crate::api::class::Class::{self, Change, Query};
use crate::api::{
    Alteration, BackOutCause, BackoutResult, BranchEnd, BranchId, Browse, CloseOption, FailedCalls,
    Get, Got, HandleId, Inquired, JmsSubscription, Object, ObjectName, OpenOptions, Opened, Put,
    PutDone, Settlement, Subscribe, Subscribed, TopicName,
};

ask!(Put -> Put(PutDone), |it| Class::Put(it));
// `Got`, `GotMany`, `TooLong`, `NothingSelected` or `AwaitsSettlement`.
ask!(Get -> Reply, |it| Class::Get(it));
// `Browsed`, `TooLong` or `NothingSelected`.
ask!(Browse -> Reply, |it| Class::Browse(&it.step));
// It is answered once the retained publications are on the subscription's queue.
ask!(Subscribe -> Subscribed(Box<Subscribed>), |_| Class::Subscription);

requests! {
    /// Opens a queue.
    Open {
        name: ObjectName,
        options: OpenOptions,
        /// `DynamicQName`, the name of the queue that opening a model creates: a name, or up to 32 characters and an asterisk, which
        /// 16 characters replace. Empty means `AMQ.*`. With `None`, a model is refused with 2045.
        dynamic_name: Option<String>,
        /// `SelectionString`: gets and browses through the handle see only matching messages. 2516 if it is open for neither.
        selector: Option<Arc<Selector>>,
    } -> Opened(Opened), |it| it.options.input.map_or(Class::Independent, |_| Class::Input(&it.name));

    /// Opens a topic for publishing; 2046 for any other use.
    OpenTopic { name: TopicName, options: OpenOptions } -> Opened(Opened), |_| Class::Independent;

    /// Closes a handle, and frees the message that it has locked.
    Close {
        handle: HandleId,
        /// 2045 if it does not apply to the queue, 2055 if messages prevent a deletion. The handle then stays open.
        option: CloseOption,
    } -> Closed(ReasonCode), |it| Class::Close(it.handle);

    /// Frees the message that a browse has locked; 2209 if there is none.
    Unlock { handle: HandleId } -> Done, |it| Class::Handle(it.handle);

    /// Reads the attributes of a queue that is open for inquire.
    Inquire { handle: HandleId } -> Inquired(Inquired), |it| Class::Inquiry(Some(it.handle));

    /// Reads the attributes of the queue manager.
    InquireQueueManager -> InquiredQueueManager(Box<QueueManagerAttributes>), |_| Class::Inquiry(None);

    /// Sets attributes, by their MQSC keywords, of a queue that is open for set. 2067 for those that `MQSET` does not change, 2068
    /// for those of other kinds of queue, and a specific reason for each invalid value.
    Set { handle: HandleId, attributes: Attributes } -> Set(Option<Alteration>), |_| Change;

    /// The persistence of a put to this name that states none.
    DefaultPersistence(Box<Object>) -> Persistence(Option<Persistence>), |_| Query;

    /// Returns a message that was got from `queue` outside a unit of work and never sent. It goes to the end of its queue, whatever
    /// `MAXDEPTH` and `PUT` say; one with a key goes to its former place.
    Restore { queue: QueueName, got: Got } -> Done, |_| Change;

    /// Begins a unit of work. An id that is open or has an outcome is refused.
    Begin { id: UnitOfWorkId } -> Done, |it| Class::Units(it.id, None);

    /// As [`Begin`], for the deliveries of a client that prefetches and may not report what it showed to its application. The
    /// backout of this unit of work, or a crash, never uses up a message's last attempt. It holds one message at a time from a queue
    /// in strict order. With [`crate::Input::Shown`], only its oldest message can have been shown.
    BeginPrefetch { id: UnitOfWorkId } -> Done, |it| Class::Units(it.id, None);

    /// As [`BeginPrefetch`], for a JMS consumer. On a queue with `ORDERKEY` it can receive several messages of one key before it
    /// commits or acknowledges. A delivery that it never settles counts only for a message without a failure, to mark it as
    /// redelivered. Without transactions, its very first delivery also counts if the connection is lost.
    BeginJmsPrefetch {
        id: UnitOfWorkId,
        /// Each message joins a transaction before the application gets it, and a rollback returns the prefetched ones.
        is_transacted: bool,
        /// The unit of work of an earlier consumer of the same JMS session. The two hold their keys together.
        shares_keys_with: Option<UnitOfWorkId>,
    } -> Done, |it| Class::Units(it.id, it.shares_keys_with);

    /// Commits. A unit of work that is unknown, finished or another connection's is refused (invariant A6). A repeated commit gets
    /// its first answer.
    Commit {
        id: UnitOfWorkId,
        /// If given, a unit of work with more failed calls than the application knows of is backed out, with 2003.
        failures: Option<FailedCalls>,
    } -> Done, |it| Class::Commit(it.id);

    /// As [`Commit`], but only stores the work as an XA branch, which outlives its connection. After a failure the unit of work is
    /// backed out.
    Prepare { id: UnitOfWorkId, failures: FailedCalls, branch: Box<BranchId> } -> Done, |it| Class::Prepare(it.id);

    /// In place of a commit, moves the work to another open unit of work, which may be another connection's. After a failure the caller
    /// backs it out. With `into` equal to `id`, it only waits for the earlier calls of that unit of work.
    Merge { id: UnitOfWorkId, failures: FailedCalls, into: UnitOfWorkId } -> Done, |it| Class::Prepare(it.id);

    /// Ends an XA branch: 9024 if it is unknown, 9026 or 9027 if its outcome was forced.
    EndBranch(Box<BranchId>, BranchEnd) -> Done, |_| Class::Independent;

    /// Backs a unit of work out.
    BackOut { id: UnitOfWorkId, cause: Option<Box<BackOutCause>> }
        -> BackedOut(Vec<BackoutResult>), |it| Class::Units(it.id, None);

    /// Settles messages that the unit of work `of` has locked: all of them, or none if one is not among those (2034). The reply is
    /// [`crate::Reply::BackedOut`] for a backout, and otherwise [`crate::Reply::Done`].
    Settle {
        of: UnitOfWorkId,
        /// By [`crate::Got::sequence`].
        messages: Vec<Sequence>,
        settlement: Settlement,
        cause: Option<Box<BackOutCause>>,
    } -> Reply, |it| match it.settlement {
        Settlement::Commit(id) => Class::Acknowledgement(it.of, id, &it.messages),
        Settlement::BackOut(id) => Class::Units(it.of, id),
        Settlement::Join(id) => Class::Units(it.of, Some(id)),
    };

    /// Returns prefetched messages of the unit of work `of` to their places. This never counts as a release.
    ReturnDeliveries {
        of: UnitOfWorkId,
        /// `None` is all.
        messages: Option<Vec<Sequence>>,
        /// The application may have had them: the attempt counts, unless it is the last.
        perhaps_shown: bool,
    } -> Done, |it| Class::Units(it.of, None);

    /// Looks up the outcome of a unit of work, and whether it is open.
    InquireOutcome { id: UnitOfWorkId } -> Outcome(Option<UnitOfWorkRow>, bool), |it| Class::Outcome(it.id);

    /// Makes an outcome final: unless it has committed, the unit of work is backed out and its id is refused from now on. The reply
    /// has no row if outcomes of that age are no longer kept.
    ResolveOutcome {
        /// A unit of work, or the token of a put.
        id: UnitOfWorkId,
        /// Time since the client first sent the request whose answer it lost.
        age: Duration,
    } -> UnitOfWork(Option<UnitOfWorkRow>), |it| Class::Outcome(it.id);

    /// Lists the stored outcomes whose ids are not a [`crate::ScopedId`].
    UnscopedIds -> UnscopedIds(BTreeSet<UnitOfWorkId>), |_| Query;

    /// Gives the subscription with this handle the retained publications of its topics again; 2437 if there are none.
    RequestPublications { handle: HandleId } -> PublicationsGiven(u32), |_| Change;

    /// Creates, resumes or joins a JMS subscription, or replaces an unused one whose terms differ. 2429 if it is in use and cannot be
    /// joined, 2432 if another kind of subscription has the name, 2035 if it is another user's.
    AttachSubscription(Box<JmsSubscription>) -> Subscribed(Box<Subscribed>), |_| Class::Subscription;

    /// Looks up a durable JMS subscription by name: 2428 if there is none.
    FindSubscription(String) -> Subscription(Box<JmsSubscription>), |_| Class::Subscription;

    /// Deletes a durable JMS subscription by name: 2428 if there is none, 2429 while it has users.
    Unsubscribe(String) -> Done, |_| Change;

    /// Sets the connection's user. A connection without one has an administrator's authority.
    RunAs {
        /// At most 64 bytes.
        user: String,
        /// Whether the user may resume the subscriptions of others.
        administrator: bool,
    } -> Done, |_| Change;

    /// Gives the connection its JMS client id, and the JMS rules for temporary queues.
    SetClientId(String) -> Done, |_| Change;

    /// Lets the connection browse the temporary and subscription queues of others.
    AllowInspection -> Done, |_| Change;

    /// The application asked for any member of the uniform cluster, so its puts to a full queue may go to another member.
    AllowOverflow -> Done, |_| Change;

    /// Holds the gets of this connection for at most 0.5 s beyond their wait.
    ShortenHolds -> Done, |_| Change;

    /// Stops holding the pending gets of this connection for the other members' messages.
    EndInquiries -> Done, |_| Change;

    /// This connection is finishing its work to leave a suspended member. For 2 s its gets attract only replies.
    Leaving -> Done, |_| Change;

    /// The client closes in good order: it has reported every message that the application was shown.
    OrderlyClose -> Done, |_| Change;
}
