//! The history of a message that failed, as rows have it.

use bytes::Bytes;
use ferrymq_types::{
    ChannelName, Death, DeliveryCount, FailureRecord, Foreign, Intervention, PastDeaths,
    QueueManagerName, QueueName, ReasonCode, Refusal, Rejection, Removal, Sent, Sequence,
    Subscriber, Timestamp, UndoState,
};

use crate::storage::{FormatError, StoredRow, id, value};
use crate::storage_v1 as pb;

impl StoredRow for FailureRecord {
    fn to_stored(&self) -> Vec<u8> {
        prost::Message::encode_to_vec(&failure_to_stored(self))
    }

    fn from_stored(bytes: &[u8]) -> Result<Self, FormatError> {
        failure_from_stored(prost::Message::decode(bytes)?)
    }
}

pub(crate) fn failure_to_stored(record: &FailureRecord) -> pb::FailureRecord {
    pb::FailureRecord {
        cycle_failed: record.cycle_failed,
        total_failed: record.total_failed,
        redrive_count: record.redrive_count,
        hops: record.hops,
        current: record.current.as_ref().map(|death| pb::Death {
            reason: death.reason.get(),
            cause: death.cause.clone(),
            cause_hash: death.cause_hash,
            queue_manager: death.queue_manager.to_string(),
            queue: death.queue.stored_name().to_owned(),
            sequence: death.sequence.get(),
            failed: death.failed,
            last_consumer: death.last_consumer.clone(),
            time: death.time.as_millis(),
            by: death.by.clone(),
        }),
        deaths: record
            .deaths
            .iter()
            .map(|past| pb::PastDeaths {
                queue: past.queue.stored_name().to_owned(),
                reason: past.reason.get(),
                count: past.count,
                first: past.first.as_millis(),
                last: past.last.as_millis(),
                is_recent: past.is_recent,
            })
            .collect(),
        deaths_left_out: record.deaths_left_out,
        cycles: record.cycles,
        poison_cycles: record.poison_cycles,
        quarantined: record.quarantined.map(Timestamp::as_millis),
        faulted: record.faulted,
        sent: record.sent.as_deref().map(sent_to_stored),
        intervention: record.intervention.as_ref().map(|done| {
            Box::new(pb::Intervention {
                time: done.time.as_millis(),
                operation: done.operation,
                moved: done.moved.as_deref().map(sent_to_stored),
                replaced: done.replaced.clone(),
                restored: done.restored,
                undelivered: done
                    .undelivered
                    .as_deref()
                    .map(failure_to_stored)
                    .map(Box::new),
                foreign_is_returnable: done.foreign.map(|it| it.is_returnable),
                original_expiry: done.original_expiry.map(Timestamp::as_millis),
                undo: done.undo.as_deref().map(undo_to_stored),
                transmission_queue: done.transmission_queue.as_ref().map(ToString::to_string),
                subscriber: done.subscriber.as_ref().map(|it| pb::Subscriber {
                    topic: it.topic.clone(),
                    name: it.name.clone(),
                    durable: it.durable,
                    owner: it.owner.clone(),
                }),
                refusal: done.refusal.as_ref().map(|refusal| pb::Refusal {
                    channel: refusal.channel.to_string(),
                    user: refusal.user.clone(),
                    is_returning_report: refusal.is_returning_report,
                }),
            })
        }),
        removed: record.removed.as_ref().map(|removed| pb::Removal {
            from: removed.from.stored_name().to_owned(),
            until: removed.until.as_millis(),
            by: removed.by.clone(),
        }),
    }
}

fn sent_to_stored(sent: &Sent) -> Box<pb::Sent> {
    Box::new(pb::Sent {
        job: sent.job,
        from: sent.from.stored_name().to_owned(),
        expires_at: sent.expires_at.map(Timestamp::as_millis),
        before: Some(Box::new(failure_to_stored(&sent.before))),
    })
}

fn sent_from_stored(stored: Option<Box<pb::Sent>>) -> Result<Option<Box<Sent>>, FormatError> {
    let Some(sent) = stored else { return Ok(None) };
    // One that was sent is never within another.
    let mut before = sent.before.map(|b| *b).unwrap_or_default();
    before.sent = None;
    Ok(Some(Box::new(Sent {
        job: sent.job,
        from: QueueName::new(&sent.from).map_err(|e| value("from", e))?,
        expires_at: sent.expires_at.map(Timestamp::from_millis),
        before: failure_from_stored(before)?,
    })))
}

pub(crate) fn failure_from_stored(stored: pb::FailureRecord) -> Result<FailureRecord, FormatError> {
    let sent = sent_from_stored(stored.sent)?;
    let intervention = stored.intervention.map(|stored| {
        let mut done = Intervention::new(Timestamp::from_millis(stored.time), stored.operation);
        done.moved = sent_from_stored(stored.moved)?;
        done.replaced = stored.replaced;
        done.restored = stored.restored;
        let undelivered = stored.undelivered.map(|it| failure_from_stored(*it));
        done.undelivered = undelivered.transpose()?.map(Box::new);
        done.foreign = stored.foreign_is_returnable.map(Foreign::new);
        done.original_expiry = stored.original_expiry.map(Timestamp::from_millis);
        done.undo = stored.undo.map(undo_from_stored).transpose()?;
        let queue = stored.transmission_queue.as_deref().map(QueueName::new);
        done.transmission_queue = queue
            .transpose()
            .map_err(|e| value("transmission_queue", e))?;
        done.subscriber = stored.subscriber.map(|it| {
            let mut subscriber = Subscriber::new(it.topic, it.name, it.durable);
            subscriber.owner = it.owner;
            subscriber
        });
        if let Some(refusal) = stored.refusal {
            let channel = ChannelName::new(&refusal.channel).map_err(|e| value("channel", e))?;
            let read = done.refusal.insert(Refusal::new(channel, refusal.user));
            read.is_returning_report = refusal.is_returning_report;
        }
        Ok::<_, FormatError>(Box::new(done))
    });
    let removed = stored.removed.map(|removed| {
        Ok::<_, FormatError>(Box::new(Removal {
            from: QueueName::new(&removed.from).map_err(|e| value("from", e))?,
            until: Timestamp::from_millis(removed.until),
            by: removed.by,
        }))
    });
    let queue = |name: &str| QueueName::new(name).map_err(|e| value("queue", e));
    let current = stored.current.map(|death| {
        Ok::<_, FormatError>(Death {
            reason: ReasonCode::new(death.reason),
            cause: death.cause,
            cause_hash: death.cause_hash,
            queue_manager: QueueManagerName::new(&death.queue_manager)
                .map_err(|e| value("queue_manager", e))?,
            queue: queue(&death.queue)?,
            sequence: Sequence::new(death.sequence),
            failed: death.failed,
            last_consumer: death.last_consumer,
            time: Timestamp::from_millis(death.time),
            by: death.by,
        })
    });
    let deaths = stored.deaths.into_iter().map(|past| {
        Ok(PastDeaths {
            queue: queue(&past.queue)?,
            reason: ReasonCode::new(past.reason),
            count: past.count,
            first: Timestamp::from_millis(past.first),
            last: Timestamp::from_millis(past.last),
            is_recent: past.is_recent,
        })
    });
    Ok(FailureRecord {
        cycle_failed: stored.cycle_failed,
        total_failed: stored.total_failed,
        redrive_count: stored.redrive_count,
        hops: stored.hops,
        current: current.transpose()?,
        deaths: deaths.collect::<Result<_, FormatError>>()?,
        deaths_left_out: stored.deaths_left_out,
        cycles: stored.cycles,
        poison_cycles: stored.poison_cycles,
        quarantined: stored.quarantined.map(Timestamp::from_millis),
        faulted: stored.faulted,
        sent,
        removed: removed.transpose()?,
        intervention: intervention.transpose()?,
    })
}

impl From<&DeliveryCount> for pb::DeliveryCountRow {
    fn from(delivery: &DeliveryCount) -> Self {
        Self {
            count: delivery.count,
            due: delivery.due.map(Timestamp::as_millis),
            rejection: delivery.rejection.as_deref().map(rejection_to_stored),
        }
    }
}

impl TryFrom<pb::DeliveryCountRow> for DeliveryCount {
    type Error = FormatError;
    fn try_from(row: pb::DeliveryCountRow) -> Result<Self, FormatError> {
        Ok(Self {
            count: row.count,
            due: row.due.map(Timestamp::from_millis),
            rejection: row.rejection.map(rejection_from_stored),
        })
    }
}

fn rejection_to_stored(r: &Rejection) -> pb::Rejection {
    pb::Rejection {
        cause: r.cause.clone(),
        consumer: r.consumer.clone(),
        reason: r.reason.get(),
        is_accounted: r.is_accounted,
    }
}

fn rejection_from_stored(r: pb::Rejection) -> Box<Rejection> {
    Box::new(Rejection {
        reason: match r.reason {
            0 => ReasonCode::MESSAGE_REJECTED,
            code => ReasonCode::new(code),
        },
        cause: r.cause,
        consumer: r.consumer,
        is_accounted: r.is_accounted,
    })
}

fn undo_to_stored(state: &UndoState) -> pb::UndoState {
    pb::UndoState {
        queue_manager: Bytes::copy_from_slice(state.queue_manager.as_bytes()),
        sequence: state.sequence.get(),
        due: state.due.map(Timestamp::as_millis),
        failure: state.failure.as_deref().map(rejection_to_stored),
        header: state.header.clone(),
        format: state.format.clone(),
        epoch: state.epoch,
        backout_count: state.backout_count,
        is_held: state.is_held,
        is_death_derived: state.is_death_derived,
        encoding: state.encoding,
        coded_character_set_id: state.coded_character_set_id,
        channel_hops: state.channel_hops,
        has_put_queue_manager: state.has_put_queue_manager,
    }
}

fn undo_from_stored(stored: pb::UndoState) -> Result<Box<UndoState>, FormatError> {
    let mut state = Box::<UndoState>::default();
    state.queue_manager = id("queue_manager", &stored.queue_manager)?;
    state.sequence = Sequence::new(stored.sequence);
    state.due = stored.due.map(Timestamp::from_millis);
    state.failure = stored.failure.map(rejection_from_stored);
    state.header = stored.header;
    state.format = stored.format;
    state.epoch = stored.epoch;
    state.backout_count = stored.backout_count;
    state.is_held = stored.is_held;
    state.is_death_derived = stored.is_death_derived;
    state.encoding = stored.encoding;
    state.coded_character_set_id = stored.coded_character_set_id;
    state.channel_hops = stored.channel_hops;
    state.has_put_queue_manager = stored.has_put_queue_manager;
    Ok(state)
}
