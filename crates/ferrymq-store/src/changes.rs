//! Translates write sets into changes of rows.

use std::collections::BTreeSet;

use bytes::Bytes;
use prost::Message as _;

use ferrymq_proto::storage::StoredRow;
use ferrymq_proto::storage_v1 as pb;
use ferrymq_types::{BodyId, Change, ChannelName, Standing, WriteSet};

use crate::overlay::{BodyPlace, Layers, RowChange};
use crate::{RowKey, RowStore, StoreError, Table};

pub(crate) fn receiver_key(change: &Change) -> Option<RowKey> {
    match change {
        Change::SetReceiver(row) => Some(RowKey::receiver(&row.channel, row.sender)),
        _ => None,
    }
}

/// The receiver rows of the channels that a write set deletes: they are keyed by their senders, which the change does not name.
pub(crate) fn receivers_of<R: RowStore>(
    set: &WriteSet,
    layers: &Layers,
    rows: &R,
) -> Result<BTreeSet<RowKey>, StoreError> {
    let mut found = BTreeSet::new();
    for change in &set.changes {
        let Change::DeleteChannel { channel } = change else {
            continue;
        };
        let (from, to) = receiver_range(channel);
        found.extend(
            layers
                .merged(Table::Receivers)
                .range(from..to)
                .map(|(key, _)| *key),
        );
        rows.view(&mut |view| {
            view.scan(Table::Receivers, &from, Some(&to), &mut |key, _| {
                found.insert(key);
                Ok(())
            })
        })?;
    }
    Ok(found)
}

/// The keys of a channel's receivers: the name, a zero byte, anything.
fn receiver_range(channel: &ChannelName) -> (RowKey, RowKey) {
    let key = |end: u8| {
        let bytes = [channel.as_str().as_bytes(), &[end]].concat();
        RowKey::new(&bytes).expect("a channel name has at most 20 bytes")
    };
    (key(0), key(1))
}

/// A write set as changes of rows. `bodies` gives the places of its bodies in order, `row_bytes` the bytes of those rows in turn that a batch
/// keeps encoded ([`EncodedBatch::rows`]).
pub(crate) fn row_changes(
    set: &WriteSet,
    receivers: &BTreeSet<RowKey>,
    bodies: &mut std::vec::IntoIter<(BodyId, BodyPlace)>,
    row_bytes: &mut impl FnMut(&dyn Fn() -> Vec<u8>) -> Bytes,
) -> Result<Vec<RowChange>, StoreError> {
    let mut known = receivers.clone();
    let mut out = Vec::with_capacity(set.changes.len());
    for change in &set.changes {
        let next = match change {
            Change::SetMessage {
                queue,
                sequence,
                row,
            } => RowChange::Put(
                Table::Messages,
                RowKey::message(*queue, *sequence),
                row_bytes(&|| row.to_stored()),
            ),
            Change::DeleteMessage { queue, sequence } => {
                let key = RowKey::message(*queue, *sequence);
                out.push(RowChange::Delete(Table::DeliveryCounts, key));
                RowChange::Delete(Table::Messages, key)
            }
            Change::SetDeliveryCount {
                queue,
                sequence,
                delivery,
            } => put(
                Table::DeliveryCounts,
                RowKey::message(*queue, *sequence),
                delivery.to_stored(),
            ),
            Change::SetBody { id, .. } => match bodies.next() {
                Some((found, place)) if found == *id => RowChange::PutBody(*id, place),
                Some(_) | None => {
                    return Err(StoreError::Failed {
                        cause: format!("the record of write set {} lacks body {id}", set.position),
                    });
                }
            },
            Change::DeleteBody { id } => RowChange::DeleteBody(*id),
            Change::SetQueue { queue, row } => {
                put(Table::Queues, RowKey::queue(*queue), row.to_stored())
            }
            Change::DeleteQueue { queue } => {
                RowChange::Delete(Table::Queues, RowKey::queue(*queue))
            }
            Change::SetCounters { sequence, body } => put(
                Table::Counters,
                RowKey::EMPTY,
                pb::Counters {
                    sequence: sequence.get(),
                    body: body.get(),
                }
                .encode_to_vec(),
            ),
            Change::SetSender(row) => put(
                Table::Senders,
                RowKey::channel(&row.channel),
                row.to_stored(),
            ),
            Change::SetReceiver(row) => {
                let key = RowKey::receiver(&row.channel, row.sender);
                known.insert(key);
                put(Table::Receivers, key, row.to_stored())
            }
            Change::SetStanding(row) => {
                let key = RowKey::channel(&row.channel);
                match row.standing {
                    Standing::Idle => RowChange::Delete(Table::Standings, key),
                    Standing::Started | Standing::Stopped => {
                        put(Table::Standings, key, row.to_stored())
                    }
                }
            }
            Change::DeleteChannel { channel } => {
                let (from, to) = receiver_range(channel);
                for key in known.range(from..to) {
                    out.push(RowChange::Delete(Table::Receivers, *key));
                }
                out.push(RowChange::Delete(
                    Table::Standings,
                    RowKey::channel(channel),
                ));
                RowChange::Delete(Table::Senders, RowKey::channel(channel))
            }
            Change::SetUnitOfWork(row) => RowChange::Put(
                Table::UnitsOfWork,
                RowKey::unit_of_work(row.id),
                row_bytes(&|| row.to_stored()),
            ),
            Change::DeleteUnitOfWork { id } => {
                RowChange::Delete(Table::UnitsOfWork, RowKey::unit_of_work(*id))
            }
            Change::SetAccount(row) => RowChange::Put(
                Table::Accounts,
                RowKey::account(row.number),
                row_bytes(&|| row.to_stored()),
            ),
            Change::DeleteAccount { number } => {
                RowChange::Delete(Table::Accounts, RowKey::account(*number))
            }
            Change::SetJob(row) => put(Table::Jobs, RowKey::job(row.id), row.to_stored()),
            Change::DeleteJob { id } => RowChange::Delete(Table::Jobs, RowKey::job(*id)),
            Change::SetSubscription(row) => put(
                Table::Subscriptions,
                RowKey::subscription(row.number),
                row.to_stored(),
            ),
            Change::DeleteSubscription { number } => {
                RowChange::Delete(Table::Subscriptions, RowKey::subscription(*number))
            }
        };
        out.push(next);
    }
    Ok(out)
}

fn put(table: Table, key: RowKey, value: Vec<u8>) -> RowChange {
    RowChange::Put(table, key, Bytes::from(value))
}
