//! What goes into the engine and what comes out: plain data, shared by all components.

mod back_out_cause;
mod backout_result;
mod branches;
mod class;
mod cluster_topics;
mod effect;
mod homes;
mod input;
mod listing;
mod message_state;
mod moves;
mod operation;
mod presence;
mod reading;
mod reply;
pub mod request;
mod scoped_id;
mod statistics;
mod step;
mod survey;
mod topics;

pub(crate) use back_out_cause::AttributedCause;
pub use back_out_cause::BackOutCause;
pub use backout_result::{BackoutAction, BackoutResult};
pub use branches::{BranchCounts, BranchEnd, BranchId, BranchStatus, Xid};
pub(crate) use class::Class;
pub use cluster_topics::SubscriptionExport;
pub use effect::{
    Browsed, Cursor, DumpItem, Effect, Event, Failure, Got, Inquired, MovedPage, Opened, PutDone,
    ReceiverState, Ruling, SenderState, Transmission,
};
pub use ferrymq_objects::status::{
    ConnectionId, ConsumerStatus, PublisherStatus, QueueStatistics, SubscriptionStatus, TopicStatus,
};
pub use homes::HomeUse;
pub use input::{
    ChannelHealth, CloseOption, Closing, Context, ContextUse, FailedCalls, FetchId, Fetched,
    HandleId, Input, InputUse, Object, ObjectName, OpenOptions, Put, PutAdmission, PutOptions,
    RequestId, Resolution, SenderClaim, Settlement,
};
pub use listing::{Availability, Listed, Listing, StateCounts};
pub use message_state::MessageState;
pub(crate) use message_state::State;
pub use moves::{Edited, FALLBACK_QUEUE, JobControl, Move, MoveFilter, MoveTo, REMOVED_QUEUE};
pub use operation::{EditSummary, Logged, Operation};
pub(crate) use operation::{increment, intervention_of, is_removed, state_before_removal};
pub use presence::{Backlogs, ConsumerFilter, MoveCounts, Offer, Presence, Readiness};
pub(crate) use reading::envelope_bytes;
pub use reading::{
    Browse, BrowseStep, Get, Many, MarkOptions, MatchIds, Presentation, PropertyOption, Source,
};
pub use reply::{Alteration, ChannelRecords, Reply};
pub use request::{Ask, Request};
pub use scoped_id::ScopedId;
pub(crate) use scoped_id::{id_range, with_destination};
pub use statistics::{
    DeadGroup, DeadGroupPlace, DeadLetterStatistics, DeadQueueStatistics, HandleKey, HandleStatus,
    LogCategory, LogExtent, RaisedAlert,
};
pub(crate) use step::{Answer, Step};
pub use survey::{Consequence, RuleHits, Survey};
pub(crate) use survey::{Proposal, Rule};
pub use topics::{JmsSubscription, Subscribe, Subscribed, TopicName};
