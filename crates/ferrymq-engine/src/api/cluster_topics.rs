//! The requests with which the members of a uniform cluster keep their topics and subscriptions in step.

use std::time::Duration;

use ferrymq_objects::{Attributes, SubscriptionTerms};
use ferrymq_types::{QueueManagerName, QueueName, ReasonCode, Sequence, SubscriptionRow};

use super::{ConnectionId, HandleId};

/// A request of the runtime. The reply is [`crate::Reply::Done`] unless a variant names another.
#[derive(Debug, Clone)]
pub enum TopicRequest {
    /// Wait for a publication to the cluster, or for a defined subscription that gets no queue. Reply: [`TopicReply::Watched`].
    Watch,
    /// Promise this member to add no subscription without telling it. Reply: [`TopicReply::Hashes`] of the topics under which
    /// publications are wanted; 2219 if no promise can be made now.
    Promise(QueueManagerName),
    /// Rely on a member's promise, which was asked for after the last [`Self::Watch`].
    Trust(QueueManagerName, Vec<u64>),
    /// Stop relying on a member's promise, also if it has yet to arrive.
    Withdraw(QueueManagerName),
    /// Make no promise while this connection lasts. Reply: [`TopicReply::Promised`].
    ExpectSubscription,
    /// Reply: [`TopicReply::Members`], those with which retained publications have yet to be exchanged.
    Unexchanged,
    /// Reply: [`TopicReply::Hashes`] of the retained publications.
    ListRetained,
    /// Send a member the retained publications that are not in its list. Reply: [`crate::Reply::PublicationsGiven`], or 2437.
    SendRetained(QueueManagerName, Vec<u64>),
    /// Record that this member's retained publications have arrived.
    Exchanged(QueueManagerName),
    /// Fail if a durable subscription to this topic could get no managed queue now.
    CheckRoom(String),
    /// Fail if so many more managed queues could not be created now. Their model queues are not checked.
    CheckRoomFor(usize),
    /// Reply: [`TopicReply::Names`] of the subscriptions that need a home and have none here, or whose client id is elsewhere.
    Strays,
    /// Reply: [`TopicReply::Subscription`]; 2428 if there is none.
    Find(String),
    /// As [`Self::Find`]. While this connection lasts, the subscription gets no publications and no new users.
    Detach(String),
    /// Reply: [`TopicReply::Ended`], the subscriptions that have ended and wait for earlier publications of other members.
    ListEnded,
    /// Those publications have arrived.
    ForgetEnded(Vec<u64>),
    /// Reply: [`TopicReply::Terms`] of a subscription that this connection has open.
    Terms(HandleId),
    /// 2437 unless a subscription with these terms would get a retained publication that another member can replace.
    FindRetained(Box<SubscriptionTerms>),
    /// Take over another member's subscription, with the settings of its managed queue. 2432 if one of its name has other terms.
    /// Reply: [`TopicReply::Subscription`].
    Adopt(Box<SubscriptionRow>, Attributes),
    /// Find the subscription, at its home, that another member's copy can join. 2432 if their terms differ, 9022 if this is a copy too.
    /// Reply: [`TopicReply::Subscription`].
    Match(Box<SubscriptionRow>),
    /// Discard these messages of a subscription, because its home holds the same publications.
    DropRepeats(String, Vec<Sequence>),
    /// End a subscription, unless a command defined it. 2042 while it has users or messages.
    EndEmpty(String),
    /// Give an application's unused subscription the second name.
    Rename(String, String),
}

/// The answer to a [`TopicRequest`].
#[derive(Debug, Clone)]
pub enum TopicReply {
    /// The members to ask for a promise, and the subscriptions that got no queue since the last answer.
    Watched(Vec<QueueManagerName>, Vec<(String, ReasonCode)>),
    /// For another member's engine.
    Hashes(Vec<u64>),
    /// Each other member, and how much longer it may rely on a promise.
    Promised(Vec<(QueueManagerName, Duration)>),
    /// The numbers of subscriptions.
    Ended(Vec<u64>),
    /// What a subscription asks for.
    Terms(Box<SubscriptionTerms>),
    /// Other members.
    Members(Vec<QueueManagerName>),
    /// Subscriptions.
    Names(Vec<String>),
    /// One subscription.
    Subscription(Box<SubscriptionExport>),
}

/// A subscription, with all that another member needs to take it over.
#[derive(Debug, Clone)]
pub struct SubscriptionExport {
    /// Its row, which has the definition even if a command made it.
    pub row: SubscriptionRow,
    /// Its managed queue.
    pub queue: Option<QueueName>,
    /// The attributes of that queue.
    pub queue_settings: Attributes,
    /// Messages on that queue.
    pub depth: u64,
    /// The connections that have it open.
    pub users: Vec<ConnectionId>,
    /// The JMS client id that it belongs to.
    pub client_id: Option<String>,
    /// Whether it outlives its users.
    pub is_durable: bool,
    /// See [`crate::spans_cluster`].
    pub spans_cluster: bool,
    /// Its topic string.
    pub topic: String,
}
