//! Statistics of channels (`STATCHL`): what each did in an interval (`STATINT`), as messages on `SYSTEM.ADMIN.STATISTICS.QUEUE`.
//!
//! Source: IBM MQ, "Channel statistics message data". What is not counted here is not written.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_channel::{Counters, UndeliveredAction};
use ferrymq_objects::{Channel, ObjectKind, QueueManager, mqsc_date, mqsc_time};
use ferrymq_types::{
    ChannelName, PCF_COMMAND_CHANNEL_STATISTICS, PCF_TYPE_STATISTICS, PcfMessage, PcfParameter,
    ReasonCode, Timestamp,
};
use tokio_util::sync::CancellationToken;

use crate::channels::{ChannelInitiator, Total, Totals};

/// How often it is looked whether an interval is over: `STATINT` may be changed.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// Channels of one message at most.
const RECORDS_MAX: usize = 100;

/// `CommandLevel`: the release of IBM MQ whose messages these are like.
const COMMAND_LEVEL: u64 = 900;

/// Writes statistics until the node ends.
pub(crate) async fn run(channels: Arc<ChannelInitiator>, shutdown: CancellationToken) {
    let handle = channels.handle();
    let now = || handle.clock().now();
    let (mut began, mut before) = (now(), channels.totals());
    loop {
        tokio::select! {
            () = shutdown.cancelled() => return,
            () = tokio::time::sleep_until(ferrymq_replica::next_beat(LOOK_INTERVAL)) => {}
        }
        let objects = handle.objects();
        let ends = now();
        if ends.since(began) < objects.statistics_interval() {
            continue;
        }
        let totals = channels.totals();
        for message in messages(&objects, &before, &totals, [began, ends]) {
            handle.report(message);
        }
        (began, before) = (ends, next_baseline(&before, totals));
    }
}

/// Bytes count when they are sent, and their messages when they are confirmed. Those of an interval without a record go into the next one.
fn next_baseline(before: &Totals, mut now: Totals) -> Totals {
    let none = Counters::default();
    for (name, Total { counters, .. }) in &mut now.0 {
        let earlier = before.0.get(name).map_or(&none, |it| &it.counters);
        let activity = |it: &Counters| (it.messages, it.batches, retried(it));
        if activity(counters) == activity(earlier) {
            counters.bytes_sent = earlier.bytes_sent;
            counters.bytes_received = earlier.bytes_received;
        }
    }
    now
}

fn retried(counters: &Counters) -> u64 {
    let of = counters.undelivered.iter();
    let of = of.filter(|((action, _), _)| *action == UndeliveredAction::Retried);
    of.map(|(_, count)| *count).sum()
}

/// What happened between two readings.
fn messages(
    objects: &QueueManager,
    before: &Totals,
    now: &Totals,
    [began, ends]: [Timestamp; 2],
) -> Vec<PcfMessage> {
    let mut records = Vec::new();
    for (name, total) in &now.0 {
        let earlier = before.0.get(name).map(|t| &t.counters);
        if objects.writes_statistics_of(name) {
            records.extend(record(objects, name, total, earlier));
        }
    }
    let message = |records: &[PcfMessage]| {
        let head = PcfMessage {
            message_type: PCF_TYPE_STATISTICS,
            command: PCF_COMMAND_CHANNEL_STATISTICS,
            ..PcfMessage::event(0, 0, ReasonCode::NONE)
        };
        let name = objects.attributes.name.as_str();
        let count = u64::try_from(records.len()).unwrap_or(u64::MAX);
        let head = head
            .text(PcfParameter::QUEUE_MANAGER_NAME, name)
            .text(PcfParameter::START_DATE, &mqsc_date(began))
            .text(PcfParameter::START_TIME, &mqsc_time(began))
            .text(PcfParameter::END_DATE, &mqsc_date(ends))
            .text(PcfParameter::END_TIME, &mqsc_time(ends))
            .number(PcfParameter::COMMAND_LEVEL, COMMAND_LEVEL)
            .number(PcfParameter::OBJECT_COUNT, count);
        let add = |message: PcfMessage, record: &PcfMessage| {
            message.group(PcfParameter::CHANNEL_STATISTICS, record.clone())
        };
        records.iter().fold(head, add)
    };
    records.chunks(RECORDS_MAX).map(message).collect()
}

/// What a channel did; `None` if it did nothing.
fn record(
    objects: &QueueManager,
    name: &ChannelName,
    total: &Total,
    earlier: Option<&Counters>,
) -> Option<PcfMessage> {
    // A channel that was defined anew counts from the beginning.
    let since = |of: fn(&Counters) -> u64| {
        let now = of(&total.counters);
        now.checked_sub(earlier.map_or(0, of)).unwrap_or(now)
    };
    let (messages, batches) = (since(|c| c.messages), since(|c| c.batches));
    let retries = since(retried);
    if [messages, batches, retries] == [0; 3] {
        return None;
    }
    let in_batches = messages.saturating_sub(since(|c| c.fast_messages));
    let partner = total.partner.as_ref().map_or("", |name| name.as_str());
    let record = PcfMessage::parts()
        .text(PcfParameter::CHANNEL_NAME, name.as_str())
        .number(PcfParameter::CHANNEL_TYPE, channel_type(objects, name))
        .text(PcfParameter::REMOTE_QUEUE_MANAGER_NAME, partner)
        .text(PcfParameter::CONNECTION_NAME, &total.connection_name)
        .number(PcfParameter::MESSAGES, messages)
        .long(
            PcfParameter::BYTES,
            since(|c| c.bytes_sent.saturating_add(c.bytes_received)),
        )
        .number(
            PcfParameter::AVERAGE_BATCH_SIZE,
            in_batches.checked_div(batches).unwrap_or(0),
        )
        .number(PcfParameter::PUT_RETRIES, retries);
    Some(record)
}

/// `MQCHT_*`.
fn channel_type(objects: &QueueManager, name: &ChannelName) -> u64 {
    if objects.clusters.senders.contains_key(name) {
        return 9;
    }
    match objects.channels.get(name).map(Channel::kind) {
        Some(ObjectKind::SenderChannel) => 1,
        Some(ObjectKind::ServerChannel) => 2,
        Some(ObjectKind::ReceiverChannel) => 3,
        Some(ObjectKind::RequesterChannel) => 4,
        Some(ObjectKind::ClusterReceiverChannel) => 8,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regression_bytes_wait_for_the_interval_in_which_their_message_is_confirmed() {
        let name = ChannelName::new("C").unwrap();
        let (mut total, mut before) = (Total::default(), Totals::default());
        let reported = [(5, 0), (5, 0), (5, 1), (12, 1), (12, 2)].map(|counts| {
            (total.counters.bytes_sent, total.counters.messages) = counts;
            before = next_baseline(&before, Totals([(name.clone(), total.clone())].into()));
            before.0[&name].counters.bytes_sent
        });
        assert_eq!(reported, [0, 0, 5, 5, 12]);
    }
}
