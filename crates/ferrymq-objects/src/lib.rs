//! Object definitions as a replicated machine: typed commands in, definitions out, the same on every node. Name resolution.
//!
//! **Invariant:** this crate knows no messages, no MQSC text and no I/O. Applying the same commands in the same order gives
//! the same definitions on every node.
#![warn(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants,
    clippy::arithmetic_side_effects
)]

#[macro_use]
mod kind;

mod attribute;
mod authority_record;
mod channel;
mod channel_rule;
mod clusters;
mod command;
mod connection_authentication;
mod dead_letter_rule;
mod definitions;
mod error;
mod events;
mod homes;
mod kept;
mod last_change;
mod lookup;
mod migrate;
mod object;
mod outcome;
mod policy;
mod process;
mod queue;
mod queue_manager;
mod quota;
mod redelivery;
mod resolve;
mod snapshot;
mod statistics;
pub mod status;
mod streaming;
mod subscription;
mod system_objects;
mod table;
#[cfg(test)]
mod tests;
mod topic;
mod topic_pattern;

pub use attribute::{
    AttributeError, AttributeForm, AttributeProblem, AttributeSpec, Attributes,
    CONNECTION_NAME_LENGTH_MAX, WordNumbers, application_type_number, application_type_value,
    flag_switched_off, flag_word, quote,
};
pub use authority_record::{
    AUTHORITY_PROFILE_LENGTH_MAX, Authority, AuthorityChange, AuthorityChecks, AuthorityObject,
    AuthorityProblem, AuthorityProfile, AuthorityRecords, ENTITIES_OF_PROFILE_MAX,
    ENTITY_LENGTH_MAX, Entity, QUEUE_MANAGER_PROFILE, authority_from_attributes,
    authority_to_attributes,
};
pub use channel::{
    AmqpChannel, Channel, ChannelBase, ClusterReceiverChannel, MessageCompression, MessageSpeed,
    PutAuthority, ReceiverChannel, RequesterChannel, SenderChannel, ServerChannel,
    ServerConnectionChannel, SslClientAuthentication, UseDlq,
};
pub use channel_rule::{
    ChannelRule, ChannelRuleProblem, ChannelRuleType, CheckClient, RULE_LIST_MAX,
    RULES_OF_PROFILE_MAX, RuleChange, UserSource, channel_rule_attribute, channel_rule_attributes,
    channel_rule_no_effect, is_channel_profile,
};
pub use clusters::{Binding, ClusterMember, ClusterQueue, Clusters};
pub use command::{Action, Applied, Author, Command, DeleteKind, RequestId};
pub use connection_authentication::{ConnectionAuthentication, CredentialCheck};
pub use dead_letter_rule::{DeadLetterRule, UNDO_WINDOW_DEFAULT};
pub use definitions::{Definitions, REQUESTS_REMEMBERED_MAX};
pub use error::{CommandError, OperatorMessage};
pub use events::{QueueEvents, QueueManagerEvents, ServiceIntervalEvent};
pub use ferrymq_types::AttributeValue;
pub use homes::HomeTable;
pub use kept::client_connection::ClientConnection;
pub use kept::{KeptName, KeptObject, KindMessages};
pub use kind::{KeptKind, ObjectClass, ObjectKind};
pub use last_change::{DefinitionKey, LastChange};
pub use lookup::{any_channel_attribute, any_queue_attribute};
pub use migrate::placeholders::is_placeholder;
pub use outcome::Remembered;
pub use policy::pattern::{PatternError, RedeliveryPattern};
pub use policy::{
    DELAY_MAX, DeadLetterMode, DeliveryOrder, ExpiryAction, FailuresAllowed, RedeliveryPolicy,
};
pub use process::Process;
pub use queue::{
    AliasQueue, DefaultInputUse, DefinitionType, DeliverySequence, LocalQueue, ModelQueue,
    NonPersistentClass, PropertyControl, Queue, QueueBase, RemoteQueue, TargetType, TriggerType,
    Usage,
};
pub use queue_manager::attributes::{
    queue_manager_attribute, queue_manager_attributes, queue_manager_no_effect,
};
pub use queue_manager::backout_sources::Referrers;
pub use queue_manager::replicas::REPLICAS;
pub use queue_manager::{ObjectMap, QueueManager, QueueManagerAttributes, UNICLUS, changed_keys};
pub use redelivery::{BUILT_IN, EffectiveField, Redelivery, effective_redelivery, redelivery_of};
pub use resolve::{ClusterTarget, PUBLICATIONS, Place, Resolution, Target};
pub use subscription::{
    PublicationCorrelation, PublicationPriority, SubscriptionTerms, TermsError, WildcardSchema,
};
pub use system_objects::{
    CHANNEL_EVENT_QUEUE, CHANNEL_INITIATION_QUEUE, DEFAULT_INITIATION_QUEUE,
    PERFORMANCE_EVENT_QUEUE, QUEUE_MANAGER_EVENT_QUEUE, RETAINED_QUEUE, STATISTICS_QUEUE,
    SYSTEM_DEAD_LETTER_QUEUE, SYSTEM_QUEUES_OF_APPLICATIONS,
};
pub use table::{Enabled, NoEffect, mqsc_date, mqsc_time};
pub use topic::{
    BASE_TOPIC, DURABLE_MODEL_QUEUE, NON_DURABLE_MODEL_QUEUE, PublicationDelivery, TopicAttributes,
    TopicError, TopicTree,
};
pub use topic_pattern::TopicPattern;
