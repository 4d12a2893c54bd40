//! The words of FerryMQ: names, ids, the message descriptor and its headers, reason codes, time, distinguished names,
//! and the write set, which is what one step of a queue manager changed.
//!
//! **Invariant:** this crate knows no clock, no I/O, no serialisation format and no async runtime.
#![warn(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants,
    clippy::arithmetic_side_effects
)]

mod account;
#[doc(hidden)]
pub mod amqp;
mod attribute_value;
mod cipher_spec;
mod dead_letter;
mod descriptor;
mod distinguished_name;
mod failure_record;
mod foreign_failure;
mod full_destination;
mod glob;
mod header;
mod home;
mod ids;
mod job;
mod limits;
mod message;
pub mod mqrccf;
mod names;
mod pcf;
mod placement;
mod properties;
mod qualified_name;
mod queue_name;
mod reason;
pub mod rfh2;
mod temporary_name;
mod time;
mod topic;
mod trigger_message;
mod write_set;

pub use account::{AccountEntry, AccountReason, PUBLISHED_AS};
pub use attribute_value::AttributeValue;
pub use cipher_spec::{CipherSpec, CipherSpecError};
pub use dead_letter::DeadLetter;
pub use descriptor::{
    ApplicationType, MessageDescriptor, MessageType, Persistence, Priority, ReportOptions,
    RequestedReport,
};
pub use distinguished_name::{DistinguishedName, DnAttribute, DnAttributeType};
pub use failure_record::{
    CAUSE_LENGTH_MAX, DEATHS_KEPT_MAX, Death, DeathDetails, FailureRecord, HOPS_MAX, Intervention,
    LAST_CONSUMER_LENGTH_MAX, PastDeaths, Refusal, Rejection, Removal, Sent, Subscriber, UndoState,
    cause_kept,
};
pub use foreign_failure::Foreign;
pub use glob::Glob;
pub use header::{DeadLetterHeader, HeaderError, TransmissionHeader};
pub use home::{Home, HomeChange, HomeKey, HomeState};
pub use ids::{
    AccountingToken, BodyId, CorrelationId, Epoch, MessageId, ObjectId, Position, QueueManagerId,
    Sequence, UnitOfWorkId,
};
pub use job::{JobFilter, JobOrder, JobProgress, JobRow, JobState, MoveExpiry};
pub use limits::*;
pub use message::Message;
pub use names::{ChannelName, ClusterName, NameError, ObjectName, ProcessName, QueueManagerName};
pub use pcf::{
    PCF_COMMAND_CHANNEL_EVENT, PCF_COMMAND_CHANNEL_STATISTICS, PCF_COMMAND_PERFORMANCE_EVENT,
    PCF_COMMAND_QUEUE_MANAGER_EVENT, PCF_PARAMETERS_MAX, PCF_TYPE_EVENT, PCF_TYPE_STATISTICS,
    PcfError, PcfMessage, PcfParameter, PcfValue,
};
pub use placement::Placement;
pub use properties::{
    AMQP_PROPERTY, InternalProperty, PROPERTIES_LENGTH_MAX, PROPERTIES_MAX,
    PROPERTY_NAME_LENGTH_MAX, Properties, Property, PropertyValue,
};
pub use queue_name::QueueName;
pub use reason::{CompletionCode, ReasonCode};
pub use temporary_name::TemporaryName;
pub use time::Timestamp;
pub use topic::{
    ANY_LEVEL, ANY_LEVELS, TOPIC_LEVELS_MAX, TOPIC_STRING_LENGTH_MAX, TopicString,
    TopicStringError, topic_and_above, topic_matches,
};
pub use trigger_message::TriggerMessage;
pub use write_set::{
    BatchInDoubt, Change, DeliveryCount, MessageRow, PurgeMark, QueueRow, ReceiverRow, SenderRow,
    Standing, StandingRow, SubscriptionRow, UnitOfWorkOutcome, UnitOfWorkRow, WriteSet,
};
