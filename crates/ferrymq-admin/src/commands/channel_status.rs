//! Collects the instances of channels that `DISPLAY CHSTATUS` shows: those that run, and those that are only stored or held.

use std::sync::atomic::Ordering::Relaxed;

use ferrymq_cluster::channels::{ConnectionStatus, Instance};
use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_engine::ChannelRecords;
use ferrymq_mqsc::{ChannelInstance, Diagnosis, Link};
use ferrymq_objects::status::{ChannelState, ChannelStatus};
use ferrymq_objects::{AttributeValue, ObjectKind, QueueManager};
use ferrymq_runtime::instances::Connection;
use ferrymq_types::{ChannelName, SenderRow};

pub(super) fn instances(
    local: &LocalQueueManager,
    records: &ChannelRecords,
    diagnosis: &Diagnosis,
) -> Vec<ChannelInstance> {
    let objects = local.handle.objects();
    let mut all = Vec::from_iter(local.channels.statuses().into_iter().map(of_agent));
    let connections = local.handle.instances().connections().into_iter();
    all.extend(connections.map(|(name, it)| of_application(name, &it)));
    let lacks = |all: &[ChannelInstance], name: &ChannelName| {
        all.iter().all(|it| it.status.channel != *name)
    };
    let at_rest = |name: &ChannelName| {
        let is_stopped = records.stopped.contains(name);
        let state = if is_stopped {
            ChannelState::Stopped
        } else {
            ChannelState::Inactive
        };
        ChannelInstance::new(name.clone(), ObjectKind::SenderChannel, state)
    };
    // An inactive sender has a current status only while it is held.
    for sender in diagnosis
        .channels
        .keys()
        .filter_map(|it| objects.sender(it))
    {
        let name = &sender.base.name;
        if lacks(&all, name) {
            let mut held = ChannelInstance::new(
                name.clone(),
                ObjectKind::SenderChannel,
                ChannelState::Inactive,
            );
            held.status.connection_name = sender.connection_name.clone();
            held.status.transmission_queue = Some(sender.transmission_queue.clone());
            all.push(held);
        }
    }
    for row in &records.senders {
        let Some(wrap) = sequence_wrap(&objects, &row.channel) else {
            continue;
        };
        if lacks(&all, &row.channel) {
            all.push(at_rest(&row.channel));
        }
        // What an agent at rest knows may be older than what an operator resolved or reset since.
        let found = all.iter_mut().find(|it| it.status.channel == row.channel);
        if let Some(instance) = found.filter(|it| !it.is_running()) {
            show_stored(row, wrap, &mut instance.status);
        }
    }
    // A receiver has a row for each of its senders.
    let mut stored = Vec::new();
    for row in records
        .receivers
        .iter()
        .filter(|it| lacks(&all, &it.channel))
    {
        if let Some(wrap) = sequence_wrap(&objects, &row.channel) {
            let mut instance = at_rest(&row.channel);
            let status = &mut instance.status;
            (status.partner, status.sequence_wrap) = (Some(row.sender_name.clone()), wrap);
            (status.last_batch, status.last_number) = (row.last_batch, row.last_committed);
            status.current_number = row.last_committed;
            stored.push(instance);
        }
    }
    all.extend(stored);
    for name in &records.stopped {
        if lacks(&all, name) && objects.has_channel(name) {
            all.push(at_rest(name));
        }
    }
    for instance in &mut all {
        let name = &instance.status.channel;
        if let Some(defined) = objects.channels.get(name) {
            instance.channel_type = defined.kind();
            instance.keep_alive = defined
                .base()
                .kept
                .get("KAINT")
                .and_then(AttributeValue::as_u64);
        }
        // One that sends to another member of a cluster has no definition, or one that it does not go by.
        if objects.clusters.senders.contains_key(name) {
            instance.channel_type = ObjectKind::ClusterSenderChannel;
        }
    }
    all
}

fn link(connection: ConnectionStatus) -> Link {
    Link {
        // The process id in hexadecimal, as IBM MQ writes it.
        job: format!("{:08X}", std::process::id()),
        user: connection.user,
        local_address: connection.local_address,
        cipher_suite: connection.cipher_suite,
        issuer: connection.issuer,
        ..Link::default()
    }
}

fn of_agent(instance: Instance) -> ChannelInstance {
    ChannelInstance {
        channel_type: match instance.mca.transmission_queue {
            Some(_) => ObjectKind::SenderChannel,
            None => ObjectKind::ReceiverChannel,
        },
        status: instance.mca,
        has_agent: true,
        link: Link {
            frames_sent: instance.frames_sent,
            frames_received: instance.frames_received,
            last_compression: instance.compression.last,
            compression_rate: instance.compression.rate,
            compression_time: instance.compression.time,
            ..link(instance.connection)
        },
        keep_alive: None,
    }
}

fn of_application(channel: ChannelName, connection: &Connection) -> ChannelInstance {
    let (who, kind) = (&connection.who, ObjectKind::ServerConnectionChannel);
    let (subject, accepted) = ConnectionStatus::accepted(&who.peer, &who.user);
    let mut instance = ChannelInstance::new(channel, kind, ChannelState::Running);
    let (status, traffic) = (&mut instance.status, &who.traffic);
    (status.connection_name, status.peer) = (who.peer.address.to_string(), subject);
    (status.started, status.last_message) = (Some(who.since), traffic.last_call());
    status.counters.messages = traffic.calls.load(Relaxed);
    status.counters.bytes_received = traffic.bytes_received.load(Relaxed);
    status.counters.bytes_sent = traffic.bytes_sent.load(Relaxed);
    instance.link = Link {
        application: Some((who.application.clone(), connection.running as u64)),
        frames_received: traffic.frames_received.load(Relaxed),
        frames_sent: traffic.frames_sent.load(Relaxed),
        ..link(accepted)
    };
    instance
}

/// `SEQWRAP` of a channel; `None` if there is none.
fn sequence_wrap(objects: &QueueManager, name: &ChannelName) -> Option<u32> {
    let receiver = || objects.channels.get(name)?.receiving();
    let sender = objects.sender(name).map(|c| c.sequence_wrap);
    sender.or_else(|| receiver().map(|c| c.sequence_wrap))
}

/// Of several batches in doubt the oldest is shown.
fn show_stored(row: &SenderRow, wrap: u32, status: &mut ChannelStatus) {
    let oldest = row.in_doubt.first();
    status.sequence_wrap = wrap;
    status.partner = row.partner.as_ref().map(|(name, _)| name.clone());
    status.in_doubt = oldest.is_some();
    status.current_batch = oldest.map(|b| b.id).unwrap_or_default();
    status.current_messages = oldest.map_or(0, |b| b.messages.len() as u64);
    status.current_number = oldest.map_or(row.last_confirmed, |b| b.last_number);
    (status.last_batch, status.last_number) = (row.last_batch, row.last_confirmed);
}
