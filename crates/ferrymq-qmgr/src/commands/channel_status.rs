//! Channels as `DISPLAY CHSTATUS` shows them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;

use ferrymq_channel as mca;
use ferrymq_engine::QueueStatistics;
use ferrymq_mqsc::{ChannelState, ChannelStatus};
use ferrymq_objects::{
    Channel, MessageCompression, MessageSpeed, ObjectKind, QueueManager, SenderChannel,
};
use ferrymq_types::{ChannelName, QueueName};

use crate::channels::{ConnectionStatus, Instance};
use crate::instances::{Connected, Connection};

/// The word of MQSC for the state of an MCA.
pub(crate) fn channel_state(state: mca::ChannelState) -> ChannelState {
    match state {
        mca::ChannelState::Inactive => ChannelState::Inactive,
        mca::ChannelState::Starting => ChannelState::Starting,
        mca::ChannelState::Binding => ChannelState::Binding,
        mca::ChannelState::Requesting => ChannelState::Requesting,
        mca::ChannelState::Running => ChannelState::Running,
        mca::ChannelState::Paused => ChannelState::Paused,
        mca::ChannelState::Stopping => ChannelState::Stopping,
        mca::ChannelState::Retrying => ChannelState::Retrying,
        mca::ChannelState::Stopped => ChannelState::Stopped,
    }
}

/// `SECPROT`, from the name of a cipher suite.
fn security_protocol(cipher_suite: Option<&str>) -> &'static str {
    match cipher_suite {
        None => "NONE",
        Some(suite) if suite.starts_with("TLS13_") => "TLSV13",
        Some(_) => "TLSV12",
    }
}

/// An MCA's status as DISPLAY CHSTATUS shows it.
pub(super) fn channel_status(
    instance: Instance,
    queues: &BTreeMap<QueueName, QueueStatistics>,
) -> ChannelStatus {
    let Instance {
        mca: s,
        connection,
        compression,
        ..
    } = instance;
    let sender = s.transmission_queue.is_some();
    let kind = if sender {
        ObjectKind::SenderChannel
    } else {
        ObjectKind::ReceiverChannel
    };
    let state = channel_state(s.state);
    let running = !matches!(
        state,
        ChannelState::Inactive | ChannelState::Stopped | ChannelState::Retrying
    );
    let shown = |number| mca::shown_number(number, s.sequence_wrap);
    let job = job();
    let waiting = s.transmission_queue.as_ref().and_then(|q| queues.get(q));
    ChannelStatus {
        buffers_sent: instance.frames_sent,
        buffers_received: instance.frames_received,
        average_batch_size: Some(s.measures.batch_size.get()),
        network_time: sender.then(|| s.measures.network_time.get()),
        queue_time: sender.then(|| s.measures.queue_time.get()),
        messages_available: waiting.map(|q| q.depth.saturating_sub(q.uncommitted)),
        batch_window: Some(s.batch_window),
        message_compression: Some([s.message_compression, compression.last]),
        compression_rate: Some(compression.rate.get()),
        compression_time: Some(compression.time.get()),
        local_address: shown_address(connection.local_address),
        security_protocol: security_protocol(connection.cipher_suite),
        ssl_cipher: connection.cipher_suite.unwrap_or_default().to_owned(),
        ssl_cert_issuer: connection.issuer,
        connection_name: s.connection_name,
        remote_queue_manager: s.partner,
        remote_version: s.partner_version,
        job,
        user: connection.user,
        transmission_queue: s.transmission_queue,
        in_doubt: s.in_doubt,
        current_luwid: s.current_batch,
        current_messages: s.current_messages,
        current_sequence: shown(s.current_number),
        last_luwid: s.last_batch,
        last_sequence: shown(s.last_number),
        messages: s.counters.messages,
        batches: s.counters.batches,
        bytes_sent: s.counters.bytes_sent,
        bytes_received: s.counters.bytes_received,
        short_retries_left: sender.then_some(u64::from(s.short_retries_left)),
        long_retries_left: sender.then_some(u64::from(s.long_retries_left)),
        started: s.started,
        last_message: s.last_message,
        batch_size: Some(s.batch_size),
        heartbeat_interval: Some(s.heartbeat_interval),
        max_message_length: Some(s.message_length_max),
        non_persistent_message_speed: Some(if s.fast {
            MessageSpeed::Fast
        } else {
            MessageSpeed::Normal
        }),
        ssl_peer: s.peer,
        substate: s.substate.to_owned(),
        stop_requested: s.stop_requested,
        mca_running: running,
        ..ChannelStatus::new(s.channel, kind, state)
    }
}

/// `LASTERR` of an instance that has one, with its channel and `CONNAME`.
pub(super) fn last_error(instance: &Instance) -> Option<((ChannelName, String), String)> {
    let s = &instance.mca;
    let key = (s.channel.clone(), s.connection_name.clone());
    (!s.last_error.is_empty()).then(|| (key, s.last_error.clone()))
}

/// An inactive sender has a current status only while it is held.
pub(super) fn inactive_sender(
    sender: &SenderChannel,
    queues: &BTreeMap<QueueName, QueueStatistics>,
) -> ChannelStatus {
    let waiting = queues.get(&sender.transmission_queue);
    ChannelStatus {
        connection_name: sender.connection_name.clone(),
        transmission_queue: Some(sender.transmission_queue.clone()),
        messages_available: waiting.map(|q| q.depth.saturating_sub(q.uncommitted)),
        ..ChannelStatus::new(
            sender.base.name.clone(),
            ObjectKind::SenderChannel,
            ChannelState::Inactive,
        )
    }
}

/// `JOBNAME`: the process id in hexadecimal, as IBM MQ writes it.
fn job() -> String {
    format!("{:08X}", std::process::id())
}

/// An application's connection as DISPLAY CHSTATUS shows it.
pub(super) fn application_status(channel: ChannelName, connection: &Connection) -> ChannelStatus {
    let Connected {
        peer,
        user,
        application,
        since,
        traffic,
    } = &*connection.who;
    let (subject, of_connection) = ConnectionStatus::accepted(peer, user);
    ChannelStatus {
        connection_name: peer.address.to_string(),
        job: job(),
        user: of_connection.user,
        application: Some(application.clone()),
        conversations: u64::try_from(connection.running).ok(),
        started: Some(*since),
        last_message: traffic.last_call(),
        messages: traffic.calls.load(Relaxed),
        buffers_received: traffic.frames_received.load(Relaxed),
        buffers_sent: traffic.frames_sent.load(Relaxed),
        bytes_received: traffic.bytes_received.load(Relaxed),
        bytes_sent: traffic.bytes_sent.load(Relaxed),
        message_compression: Some([MessageCompression::None; 2]),
        local_address: shown_address(of_connection.local_address),
        security_protocol: security_protocol(of_connection.cipher_suite),
        ssl_cipher: of_connection.cipher_suite.unwrap_or_default().to_owned(),
        ssl_peer: subject,
        ssl_cert_issuer: of_connection.issuer,
        mca_running: true,
        ..ChannelStatus::new(
            channel,
            ObjectKind::ServerConnectionChannel,
            ChannelState::Running,
        )
    }
}

/// `LOCLADDR`.
fn shown_address(address: Option<SocketAddr>) -> String {
    let shown = address.map(|a| format!("{}({})", a.ip(), a.port()));
    shown.unwrap_or_default()
}

pub(super) fn saved_state(stopped: bool) -> ChannelState {
    if stopped {
        ChannelState::Stopped
    } else {
        ChannelState::Inactive
    }
}

/// `SEQWRAP` of a channel; `None` if there is none.
pub(super) fn sequence_wrap(objects: &QueueManager, name: &ChannelName) -> Option<u32> {
    let receiver = || objects.channels.get(name)?.receiving();
    let sender = objects.sender(name).map(|c| c.sequence_wrap);
    sender.or_else(|| receiver().map(|c| c.sequence_wrap))
}

/// The type of a channel that runs: one that sends to another of a cluster has no definition, or one that it does not go by.
pub(super) fn type_of(objects: &QueueManager, status: &ChannelStatus) -> ObjectKind {
    if objects.clusters.senders.contains_key(&status.name) {
        return ObjectKind::ClusterSenderChannel;
    }
    let defined = objects.channels.get(&status.name);
    defined.map_or(status.channel_type, Channel::kind)
}

/// What is stored of a sender. Of several batches in doubt the oldest is shown.
pub(super) fn saved_sender(row: &ferrymq_types::SenderRow, wrap: u32, status: &mut ChannelStatus) {
    let shown = |number| mca::shown_number(number, wrap);
    let oldest = row.in_doubt.first();
    status.remote_queue_manager = row.partner.as_ref().map(|(name, _)| name.clone());
    status.in_doubt = oldest.is_some();
    status.current_luwid = oldest.map(|b| b.id).unwrap_or_default();
    status.current_messages = oldest.map_or(0, |b| b.messages.len() as u64);
    status.current_sequence = shown(oldest.map_or(row.last_confirmed, |b| b.last_number));
    status.last_luwid = row.last_batch;
    status.last_sequence = shown(row.last_confirmed);
}

pub(super) fn saved_receiver(
    row: &ferrymq_types::ReceiverRow,
    wrap: u32,
    stopped: bool,
) -> ChannelStatus {
    let last = mca::shown_number(row.last_committed, wrap);
    ChannelStatus {
        remote_queue_manager: Some(row.sender_name.clone()),
        last_luwid: row.last_batch,
        last_sequence: last,
        current_sequence: last,
        ..ChannelStatus::new(
            row.channel.clone(),
            ObjectKind::ReceiverChannel,
            saved_state(stopped),
        )
    }
}
