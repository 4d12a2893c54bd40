//! A subscription on its way to another member of a uniform cluster.

use ferrymq_objects::Attributes;
use ferrymq_types::{QueueName, SubscriptionRow};

use super::ConnectionId;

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
    /// Whether a command defined it.
    pub is_administrative: bool,
    /// See [`crate::spans_cluster`].
    pub spans_cluster: bool,
    /// Its topic string.
    pub topic: String,
}
