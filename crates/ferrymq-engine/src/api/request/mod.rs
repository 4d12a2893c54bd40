//! The requests of the engine, in four groups: applications, channels, administration and the uniform cluster.
//!
//! A line of a group's table declares a request's struct, the variant of [`Reply`] that answers it, and its class.
//! A new request also needs its name in the list at the end of this file, and an arm in `engine/dispatch.rs`.
//!
//! A listing or search that passes more than 500 entries is answered after some [`crate::Input::Ticked`], and is then no snapshot.

use super::Reply;
use super::class::Class;

/// A request with the type of its reply.
pub trait Ask: Into<Request> {
    /// What a successful request returns. It is [`Reply`] itself for a request with several forms of reply.
    type Reply;

    /// Unpacks the engine's reply. `None` if that is the reply to another kind of request.
    fn reply(reply: Reply) -> Option<Self::Reply>;
}

impl Ask for Request {
    type Reply = Reply;

    fn reply(reply: Reply) -> Option<Reply> {
        Some(reply)
    }
}

/// Declares each `Name FIELDS -> REPLY, CLASS;`, where `FIELDS` are those of a struct, and the rest is as for `ask!`.
macro_rules! requests {
    ($(
        $(#[$doc:meta])* $name:ident $({ $($named:tt)* })? $(( $($unnamed:tt)* ))?
            -> $variant:ident $(( $($value:ty),+ ))?, $class:expr;
    )*) => {$(
        request_struct!($(#[$doc])* $name $({ $($named)* })? $(( $($unnamed)* ))?);
        ask!($name -> $variant $(( $($value),+ ))?, $class);
    )*};
}

macro_rules! request_struct {
    ($(#[$doc:meta])* $name:ident { $($(#[$field_doc:meta])* $field:ident: $type:ty),* $(,)? }) => {
        $(#[$doc])*
        #[derive(Debug, Clone)]
        #[allow(missing_docs, reason = "a field has a comment if its name and type do not explain it")]
        pub struct $name { $($(#[$field_doc])* pub $field: $type),* }
    };
    ($(#[$doc:meta])* $name:ident $(( $($type:ty),* ))?) => {
        $(#[$doc])*
        #[derive(Debug, Clone)]
        pub struct $name $(( $(pub $type),* ))?;
    };
}

/// Implements [`Ask`] for a struct. The reply is a variant of [`Reply`] with its values, or `Reply` for several variants.
/// The class is a function of the request.
macro_rules! ask {
    ($name:ident -> Reply, $class:expr) => {
        ask!(@ $name, $class, $crate::Reply, reply => reply);
    };
    ($name:ident -> Done, $class:expr) => {
        ask!(@ $name, $class, (), $crate::Reply::Done => ());
    };
    ($name:ident -> $variant:ident($value:ty), $class:expr) => {
        ask!(@ $name, $class, $value, $crate::Reply::$variant(value) => value);
    };
    ($name:ident -> $variant:ident($first:ty, $second:ty), $class:expr) => {
        ask!(@ $name, $class, ($first, $second), $crate::Reply::$variant(a, b) => (a, b));
    };
    (@ $name:ident, $class:expr, $reply:ty, $pattern:pat => $value:expr) => {
        impl super::Ask for $name {
            type Reply = $reply;

            #[allow(irrefutable_let_patterns, reason = "some requests accept any reply")]
            fn reply(reply: $crate::Reply) -> Option<Self::Reply> {
                if let $pattern = reply { Some($value) } else { None }
            }
        }

        impl $name {
            pub(super) const CLASS: fn(&Self) -> Class<'_> = $class;
        }
    };
}

/// Declares [`Request`], with one variant for each struct. `Name<Box>` travels in a box.
macro_rules! request_enum {
    ($($name:ident $(<$boxed:ident>)?)*) => {
        /// Any request, as it travels to the engine.
        #[derive(Debug, Clone)]
        pub enum Request {$(
            #[doc = concat!("See [`", stringify!($name), "`].")]
            $name(request_enum!(@type $name $($boxed)?)),
        )*}

        $(impl From<$name> for Request {
            fn from(request: $name) -> Self {
                Self::$name(request.into())
            }
        })*

        impl Request {
            pub(crate) fn class(&self) -> Class<'_> {
                match self {
                    $(Self::$name(request) => $name::CLASS(request),)*
                }
            }

            /// A function that tells whether a reply has the type which this request declares. Tests apply it to every reply.
            #[must_use]
            pub const fn reply_check(&self) -> fn(Reply) -> bool {
                match self {
                    $(Self::$name(_) => |reply| <$name as Ask>::reply(reply).is_some(),)*
                }
            }

            /// The names of all requests.
            pub const NAMES: &[&str] = &[$(stringify!($name)),*];
        }
    };
    (@type $name:ident) => { $name };
    (@type $name:ident $boxed:ident) => { $boxed<$name> };
}

mod admin;
mod application;
mod channel;
mod cluster;

pub use admin::*;
pub use application::*;
pub use channel::*;
pub use cluster::*;

use super::{Browse, Get, Put, Subscribe};

request_enum! {
    // application.rs
    Put<Box> Get Browse Subscribe<Box> Open OpenTopic Close Unlock Inquire InquireQueueManager
    Set DefaultPersistence Restore Begin BeginPrefetch BeginJmsPrefetch Commit Prepare Merge EndBranch
    BackOut Settle ReturnDeliveries InquireOutcome ResolveOutcome UnscopedIds RequestPublications
    AttachSubscription FindSubscription Unsubscribe RunAs SetClientId AllowInspection AllowOverflow
    ShortenHolds EndInquiries Leaving OrderlyClose
    // channel.rs
    OpenSender SenderGet PrepareBatch SettleSender SenderDeadLetter SenderDiscard CloseSender
    ResetSender ResolveSender OpenReceiver PutReceived CommitReceived ReceiverDiscard ResetReceiver
    SetChannelStopped SetChannelStarted CheckChannelTrigger ChannelRows MessageLength
    // admin.rs
    AlterQueue Clear CloseQueue ReopenQueue ReleaseFault GiveRetained DeleteSubscription
    ClearRetained QueueStatistics StatisticsOf DynamicQueues FindDynamic OpenQueues Handles TopicStatus
    DurableQueues Uncommitted GetUnitOfWork OutcomeWindow Branches BranchCounts Dump Account
    LogExtent IdsEnding ListMessages LocateMessage MessageStates CountStates FindDead DeadGroups
    DeadLetterStatistics Alerts RuleHits AffectedBy TakeOverdue RetrySources
    UndoSources MovePage ResumeOperation Import PlanJob ControlJob Jobs
    // cluster.rs
    SetOthers SetDeleted WatchPresence SetPresence DrainAll PauseMoves ArrivedAfter MoveCounts
    RenameHiddenQueues SetHomes HomeUse Flush FlushPaused SendQueue ProvideQueue ListCommits
    AdoptCommits WatchTopics MakePromise TrustPromise WithdrawPromise ExpectSubscription Unexchanged
    ListRetained SendRetained Exchanged FindRetained CheckRoom CheckRoomFor TermsOf
    StraySubscriptions ExportSubscription DetachSubscription AdoptSubscription MatchSubscription
    DropRepeats EndEmptySubscription RenameSubscription ListEnded ForgetEnded
}
