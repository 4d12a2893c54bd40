//! The stored form of the channels' state: one persistent JSON message on the sync queue, or none if there is nothing to save.

use std::collections::BTreeMap;

use bytes::Bytes;
use ferrymq_channel::FastCount;
use ferrymq_engine::{
    Browse, BrowseStep, Context, Failure, Get, ObjectName, Put, Reply, Request, Source,
};
use ferrymq_objects::{Enabled, Queue};
use ferrymq_runtime::engine_thread::handle::{Connection, unexpected};
use ferrymq_types::{
    CorrelationId, Message, MessageDescriptor, Persistence, QueueName, ReasonCode,
};
use serde::{Deserialize, Serialize};

use crate::channels::holds::Stop;

pub const SYNC_QUEUE: &str = "SYSTEM.CHANNEL.SYNCQ";

/// Names the format. Other messages on the queue are left alone.
const MARK: CorrelationId = CorrelationId::new(*b"FERRYMQ CHANNEL STATE 01");

/// All keys are channel names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    pub(super) stops: BTreeMap<String, Stop>,
    pub(super) senders: BTreeMap<String, Sent>,
    /// Then by the id of the sending queue manager.
    pub(super) receivers: BTreeMap<String, BTreeMap<String, Count>>,
    /// The object ids of the senders that are closed for their deletion.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) closed: BTreeMap<String, u64>,
}

/// The fast messages of a sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Sent {
    /// Their count is in memory, so a run that finds this follows a crash.
    Counting,
    Unconfirmed {
        count: Count,
        messages: u64,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Count {
    id: u64,
    received: u64,
    binds: u64,
}

impl Count {
    pub(super) const fn of(count: FastCount) -> Self {
        Self {
            id: count.id,
            received: count.received,
            binds: count.binds,
        }
    }

    pub(super) const fn get(self) -> FastCount {
        FastCount {
            id: self.id,
            received: self.received,
            binds: self.binds,
        }
    }
}

fn queue() -> QueueName {
    QueueName::new(SYNC_QUEUE).expect("a constant that is a name")
}

fn has_queue(connection: &Connection) -> bool {
    let objects = connection.queue_manager().objects();
    objects.queues.contains_key(&queue())
}

/// Whether the queue's definition lets a record be written, and read by the next run.
pub(super) fn has_usable_queue(connection: &Connection) -> bool {
    let objects = connection.queue_manager().objects();
    matches!(objects.queues.get(&queue()), Some(Queue::Local(it)) if it.base.put == Enabled::Yes && it.get == Enabled::Yes)
}

impl Record {
    /// As it is stored while the counts are in memory.
    pub(super) fn without_counts(&self) -> Self {
        Self {
            stops: self.stops.clone(),
            senders: self
                .senders
                .keys()
                .map(|name| (name.clone(), Sent::Counting))
                .collect(),
            receivers: BTreeMap::new(),
            closed: self.closed.clone(),
        }
    }

    /// The bodies of the stored records, oldest first. A crash in [`Record::store`] leaves two.
    async fn stored(connection: &Connection) -> Vec<Bytes> {
        let mut bodies = Vec::new();
        // A failed call would cause an event.
        if !has_queue(connection) {
            return bodies;
        }
        let mut browse = Browse::of(BrowseStep::First(queue()));
        browse.matching.correlation_id = Some(MARK);
        while let Ok(Reply::Browsed(next)) = connection.ask(Request::Browse(browse.clone())).await {
            bodies.push(next.message.body.clone());
            browse.step = BrowseStep::After(queue(), next.cursor);
        }
        bodies
    }

    /// The newest record.
    pub(super) async fn load(connection: &Connection) -> Self {
        let bodies = Self::stored(connection).await;
        let newest = bodies.last().and_then(|body| {
            let record = serde_json::from_slice::<Self>(body).inspect_err(|error| {
                let qmgr = connection.queue_manager().name();
                tracing::warn!(id = "FMQ9811W", %qmgr, "the channels' state on {SYNC_QUEUE} is unreadable, so the causes of earlier stops and the counts of fast messages are unknown: {error}");
            });
            record.ok()
        });
        newest.unwrap_or_default()
    }

    /// Replaces the stored record. The outdated one is removed even if this one cannot be put, unless a sender must stay closed.
    pub(super) async fn store(&self, connection: &Connection) -> Result<(), Failure> {
        if !has_queue(connection) {
            return Err(ReasonCode::UNKNOWN_OBJECT_NAME.into());
        }
        let outdated = Self::stored(connection).await.len();
        let put = self.put(connection).await;
        if put.is_err() && !self.closed.is_empty() {
            return put;
        }
        for _ in 0..outdated {
            let mut oldest = Get::of(Source::Queue(queue()));
            oldest.matching.correlation_id = Some(MARK);
            connection.ask(Request::Get(oldest)).await?;
        }
        put
    }

    async fn put(&self, connection: &Connection) -> Result<(), Failure> {
        if *self == Self::default() {
            return Ok(());
        }
        let message = Message {
            descriptor: MessageDescriptor {
                correlation_id: MARK,
                persistence: Persistence::Persistent,
                ..MessageDescriptor::default()
            },
            header: Bytes::new(),
            body: serde_json::to_vec(self).map_err(|_| unexpected())?.into(),
        };
        let put = Box::new(Put {
            context: Context::Default,
            ..Put::passing_on(&message, ObjectName::local(queue()))
        });
        connection.ask(Request::Put(put)).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_format_stays_readable() {
        let count = serde_json::json!({"id": 1, "received": 2, "binds": 3});
        let fault = serde_json::json!({"text": "t", "is_mismatch": false, "reason": 2085, "queued": [7, vec![1; 24]]});
        let stored = serde_json::json!({
            "stops": {"A": {"by": "Retries", "fault": fault}},
            "senders": {"A": "Counting", "B": {"Unconfirmed": {"count": count, "messages": 4}}},
            "receivers": {"C": {"01": count}},
        });
        let record: Record = serde_json::from_value(stored.clone()).unwrap();
        assert_eq!(serde_json::to_value(record).unwrap(), stored);
    }
}
