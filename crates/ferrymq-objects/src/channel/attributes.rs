//! The attribute table of channels.

use ferrymq_types::{ATTRIBUTE_MAX, AttributeValue, BATCH_WINDOW_MAX, QueueName};

use super::{
    Channel, ChannelBase, MessageCompression, MessageSpeed, PutAuthority, ReceiverChannel,
    RequesterChannel, SenderChannel, ServerChannel, ServerConnectionChannel,
    SslClientAuthentication, UseDlq,
};
use crate::attribute::{AttributeForm, Attributes};
use crate::channel::defaults::{TRANSMISSION_QUEUE_BLANK, transmission_queue_blank};
use crate::kind::ObjectKind;
use crate::kind::ObjectKind::{
    AmqpChannel as Amqp, ClusterReceiverChannel as ClusRcvr, ClusterSenderChannel as ClusSdr,
    ReceiverChannel as Rcvr, RequesterChannel as Rqstr, SenderChannel as Sdr, ServerChannel as Svr,
    ServerConnectionChannel as SvrConn,
};
use crate::table::codec::{Milliseconds, Seconds, codec, date, time};
use crate::table::forms::{
    DESCRIPTION, MESSAGE_LENGTH, NAME, NINES, PRIORITY, SHOWN, YES_NO, number, number_or, one_of,
    text, words,
};
use crate::table::reasons::{EXITS, STATISTICS};
use crate::table::{NoEffect, Part, Row, Tabled, Words, attributes, part, uniform};

/// Ends that send messages.
const SENDER: &[ObjectKind] = &[Sdr, Svr, ClusSdr, ClusRcvr];
/// Those of them that have a transmission queue of their own choice.
const CHOOSING: &[ObjectKind] = &[Sdr, Svr];
/// Channels of clusters.
const CLUSTER: &[ObjectKind] = &[ClusSdr, ClusRcvr];
/// Ends that receive messages.
const RECEIVER: &[ObjectKind] = &[Rcvr, Rqstr, ClusRcvr];
const CONNECTION: &[ObjectKind] = &[SvrConn];
const AMQP: &[ObjectKind] = &[Amqp];
/// Where applications connect.
const CLIENTS: &[ObjectKind] = &[SvrConn, Amqp];
/// Both ends of message channels.
const MESSAGE: &[ObjectKind] = &[Sdr, Rcvr, Svr, Rqstr, ClusSdr, ClusRcvr];
/// Ends that connect.
const CALLING: &[ObjectKind] = &[Sdr, Svr, Rqstr, ClusSdr, ClusRcvr];
/// Ends that somebody connects to.
const ACCEPTING: &[ObjectKind] = &[Rcvr, SvrConn, Amqp, Svr, Rqstr, ClusRcvr];
/// Ends that do something on behalf of a user.
const WITH_USER: &[ObjectKind] = &[Rcvr, Rqstr, SvrConn, Amqp, ClusRcvr];
/// Ends that do nothing but send.
const ONLY_SENDING: &[ObjectKind] = &[Sdr, Svr, ClusSdr];
const NOT_CLUSTER_SENDER: &[ObjectKind] = &[Sdr, Rcvr, SvrConn, Amqp, Svr, Rqstr, ClusRcvr];
const NOT_AMQP: &[ObjectKind] = &[Sdr, Rcvr, SvrConn, Svr, Rqstr, ClusSdr, ClusRcvr];
const EVERY: &[ObjectKind] = &[Sdr, Rcvr, SvrConn, Amqp, Svr, Rqstr, ClusSdr, ClusRcvr];

const BASE: Part<Channel, ChannelBase> = Part {
    get: |c| Some(c.base()),
    get_mut: |c| Some(c.base_mut()),
};
/// For a cluster receiver, the template of the senders that connect to it.
pub(super) const SDR: Part<Channel, SenderChannel> = part!(
    Channel::Sender(c) | Channel::ClusterSender(c) => *c,
    Channel::Server(c) => c.sender,
    Channel::ClusterReceiver(c) => c.sender,
);
/// A cluster receiver uses this part only for the attributes that senders do not have.
const RCVR: Part<Channel, ReceiverChannel> = part!(
    Channel::Receiver(c) => *c,
    Channel::Requester(c) => c.receiver,
    Channel::ClusterReceiver(c) => c.receiver,
);
const SVR: Part<Channel, ServerChannel> = part!(Channel::Server(c) => *c);
const RQSTR: Part<Channel, RequesterChannel> = part!(Channel::Requester(c) => *c);
const SVRCONN: Part<Channel, ServerConnectionChannel> =
    part!(Channel::ServerConnection(c) | Channel::Amqp(c) => *c);

const SIX_DIGITS: AttributeForm = number(0, 999_999);
pub(crate) const HEADERS: AttributeForm = AttributeForm::WordList(&["NONE", "SYSTEM"]);
pub(crate) const MESSAGES: AttributeForm = AttributeForm::WordList(&[
    "NONE", "RLE", "ZLIBFAST", "ZLIBHIGH", "LZ4FAST", "LZ4HIGH", "ANY",
]);
const LEVELS: AttributeForm = words(&["QMGR", "OFF", "LOW", "MEDIUM", "HIGH"]);

/// Longest name of a user exit with its library, and longest data for it, in characters.
pub(crate) const EXIT: AttributeForm = text(999);

const COMPRESSION: NoEffect =
    NoEffect::new("headers are not compressed; COMPMSG compresses message data");
const OF_APPLICATIONS: NoEffect = NoEffect::new("client traffic is not compressed");
/// Source: IBM MQ, "Keepalive Interval (KAINT)": outside z/OS it is stored and no more, and `HBINT` does what it is for.
const KEEP_ALIVE: NoEffect =
    NoEffect::new("keepalive is always on, and HBINT sets how soon a dead partner is detected");
const ADDRESSES: NoEffect = NoEffect::new("the operating system chooses the local address");
const AMQP_ADDRESSES: NoEffect = NoEffect::missed("the node listens on the address of listen.amqp");
const CLIENT_IDS: NoEffect = NoEffect::missed(
    "a client id is not verified and cannot be the user; the channel admits nobody while this is set",
);
const TASKS: NoEffect = NoEffect::new("channels run as tasks inside the node process");
const TRANSPORTS: NoEffect = NoEffect::new("TCP is the only transport");
const PROPERTIES: NoEffect = NoEffect::new("properties always travel with their message");
const SHARING: NoEffect =
    NoEffect::new("the channel does not limit sharing or idle time of client connections");
const POLICIES: NoEffect = NoEffect::missed(
    "no policy signs or encrypts messages; the channel admits nobody while this is set",
);
const GUARDING_EXITS: NoEffect =
    NoEffect::missed("user exits are not called; the channel admits nobody while this is set");

fn set_uniform_mark(channel: &mut Channel, value: &AttributeValue) -> Option<()> {
    let default = if CLUSTER.contains(&channel.kind()) {
        "NO"
    } else {
        "YES"
    };
    uniform::set_mark(&mut channel.base_mut().kept, value, default)
}

// Source: IBM MQ, "DEFINE CHANNEL": defaults and ranges by channel type.
attributes! {
    Channel;
    ALTDATE: EVERY, SHOWN => computed(|o| Some(date(o.base().altered)));
    ALTTIME: EVERY, SHOWN => computed(|o| Some(time(o.base().altered)));
    AMQPKA: AMQP, number_or("AUTO", 0, 999_999_999) => sparse("AUTO");
    // FerryMQ only.
    AUTOQ: AMQP, NAME => sparse("");
    BATCHHB: SENDER, SIX_DIGITS => field(SDR, batch_heartbeat_interval as Milliseconds);
    BATCHINT: SENDER, NINES => field(SDR, batch_interval as Milliseconds);
    BATCHLIM: SENDER, SIX_DIGITS => field(SDR, batch_data_limit);
    BATCHSZ: MESSAGE, number(1, 9999) => field(SDR | RCVR, batch_size);
    // FerryMQ only: IBM MQ has one batch in flight at a time.
    BATCHWND: MESSAGE, number(1, BATCH_WINDOW_MAX as u64) => field(SDR | RCVR, batch_window);
    CERTLABL: EVERY, text(64) => sparse("");
    CLUSNL: CLUSTER, AttributeForm::ObjectName => sparse("");
    CLUSTER: CLUSTER, AttributeForm::ObjectName => sparse("");
    CLWLPRTY: CLUSTER, PRIORITY => sparse("0");
    CLWLRANK: CLUSTER, PRIORITY => sparse("0");
    CLWLWGHT: CLUSTER, number(1, 99) => sparse("50");
    COMPHDR: NOT_AMQP, HEADERS => ignored("NONE", COMPRESSION);
    COMPMSG: MESSAGE, AttributeForm::WordList(MessageCompression::WORDS) => field(SDR | RCVR, message_compression);
    COMPMSG: CONNECTION, MESSAGES => ignored("NONE", OF_APPLICATIONS);
    CONNAME: CALLING, AttributeForm::ConnectionName => field(SDR | RQSTR, connection_name);
    CONVERT: SENDER, YES_NO => sparse("NO");
    DESCR: EVERY, DESCRIPTION => field(BASE, description);
    DISCINT: SENDER, SIX_DIGITS => field(SDR, disconnect_interval as Seconds);
    DISCINT: CONNECTION, number(0, 999_999) => ignored("0", SHARING);
    HBINT: NOT_AMQP, SIX_DIGITS => field(BASE, heartbeat_interval);
    KAINT: NOT_AMQP, number_or("AUTO", 0, 99_999) => ignored("AUTO", KEEP_ALIVE);
    LOCLADDR: CALLING, text(48) => ignored("", ADDRESSES);
    LOCLADDR: AMQP, text(48) => ignored("", AMQP_ADDRESSES);
    LONGRTY: SENDER, NINES => field(SDR, long_retry_count);
    LONGTMR: SENDER, SIX_DIGITS => field(SDR, long_retry_interval as Seconds);
    MAXINST: CLIENTS, NINES => field(SVRCONN, max_instances);
    MAXINSTC: CLIENTS, NINES => field(SVRCONN, max_instances_per_client);
    MAXMSGL: EVERY, MESSAGE_LENGTH => field(BASE, max_message_length);
    MCANAME: MESSAGE, text(20) => ignored("", TASKS);
    MCATYPE: CALLING, words(&["PROCESS", "THREAD"]) => ignored("PROCESS", TASKS);
    MCAUSER: WITH_USER, text(64) => field(RCVR | SVRCONN, mca_user);
    MCAUSER: ONLY_SENDING, text(64) => ignored("", TASKS);
    MODENAME: CALLING, text(8) => ignored("", TRANSPORTS);
    MONCHL: NOT_AMQP, LEVELS => ignored("QMGR", STATISTICS);
    MRDATA: RECEIVER, text(32) => ignored("", EXITS);
    MREXIT: RECEIVER, EXIT => ignored("", EXITS);
    MRRTY: RECEIVER, NINES => field(RCVR, message_retry_count);
    MRTMR: RECEIVER, NINES => field(RCVR, message_retry_interval as Milliseconds);
    MSGDATA: MESSAGE, EXIT => ignored("", EXITS);
    MSGEXIT: MESSAGE, EXIT => ignored("", GUARDING_EXITS);
    NETPRTY: CLUSTER, PRIORITY => sparse("0");
    NPMSPEED: MESSAGE, one_of::<MessageSpeed>() => field(SDR | RCVR, non_persistent_message_speed);
    PASSWORD: CALLING, AttributeForm::Secret => ignored("", TRANSPORTS);
    PORT: AMQP, number(1, 65_535) => sparse("5672");
    PROPCTL: SENDER, words(&["COMPAT", "NONE", "ALL", "FORCE", "V6COMPAT"]) => ignored("COMPAT", PROPERTIES);
    PUTAUT: RECEIVER, one_of::<PutAuthority>() => field(RCVR, put_authority);
    RCVDATA: NOT_AMQP, EXIT => ignored("", EXITS);
    RCVEXIT: NOT_AMQP, EXIT => ignored("", GUARDING_EXITS);
    SCYDATA: NOT_AMQP, text(32) => ignored("", EXITS);
    SCYEXIT: NOT_AMQP, EXIT => ignored("", GUARDING_EXITS);
    SENDDATA: NOT_AMQP, EXIT => ignored("", EXITS);
    SENDEXIT: NOT_AMQP, EXIT => ignored("", GUARDING_EXITS);
    SEQWRAP: MESSAGE, number(100, ATTRIBUTE_MAX as u64) => field(SDR | RCVR, sequence_wrap);
    SHARECNV: CONNECTION, NINES => ignored("10", SHARING);
    SHORTRTY: SENDER, NINES => field(SDR, short_retry_count);
    SHORTTMR: SENDER, SIX_DIGITS => field(SDR, short_retry_interval as Seconds);
    SPLPROT: MESSAGE, words(&["PASSTHRU", "REMOVE", "ASPOLICY"]) => ignored("PASSTHRU", POLICIES);
    SSLCAUTH: ACCEPTING, one_of::<SslClientAuthentication>() => field(RCVR | SVR | SVRCONN, ssl_client_authentication);
    SSLCIPH: EVERY, text(64) => field(BASE, ssl_cipher as CipherName);
    SSLPEER: EVERY, text(1024) => field(BASE, ssl_peer_name);
    STATCHL: MESSAGE, LEVELS => sparse("QMGR");
    TMPMODEL: AMQP, NAME => sparse("SYSTEM.DEFAULT.MODEL.QUEUE");
    TMPQPRFX: AMQP, text(32) => sparse("AMQP.*");
    TPNAME: CALLING, text(64) => ignored("", TRANSPORTS);
    TPROOT: AMQP, AttributeForm::ObjectName => sparse("SYSTEM.BASE.TOPIC");
    TRPTYPE: NOT_AMQP, words(&["TCP"]) => custom(|_| Some(AttributeValue::Word("TCP".to_owned())), |_, _| Some(()));
    // FerryMQ only.
    UNIFORM: NOT_CLUSTER_SENDER, YES_NO => custom(|c| uniform::mark(&c.base().kept), set_uniform_mark);
    USECLTID: AMQP, YES_NO => ignored("NO", CLIENT_IDS);
    USEDLQ: MESSAGE, one_of::<UseDlq>() => field(SDR | RCVR, use_dead_letter_queue);
    USERID: CALLING, text(12) => ignored("", TRANSPORTS);
    XMITQ: CHOOSING, NAME => field(SDR, transmission_queue as TransmissionQueue);
}

struct CipherName;

codec!(CipherName: String, |name| AttributeValue::text(name), |v| {
    let is_valid = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-');
    v.as_str().filter(|name| name.bytes().all(is_valid)).map(str::to_owned)
});

/// A template has a placeholder in place of a blank name.
struct TransmissionQueue;

codec!(
    TransmissionQueue: QueueName,
    |name| AttributeValue::text(if name.as_str() == TRANSMISSION_QUEUE_BLANK { "" } else { name.as_str() }),
    |v| match v.as_str()? {
        "" => Some(transmission_queue_blank()),
        name => QueueName::new(name).ok(),
    }
);

/// For other types of channels, or for z/OS alone. Source: IBM MQ, "DEFINE CHANNEL".
const NOT_SUPPORTED: &[&str] = &[
    "AFFINITY", "BACKLOG", "CLNTWGHT", "CMDSCOPE", "DEFCDISP", "DEFRECON", "JAASCFG", "PROTOCOL",
    "QMNAME", "QSGDISP", "RESETSEQ", "SSLKEYP", "SSLKEYR",
];

impl Tabled for Channel {
    const NOT_SUPPORTED: &'static [&'static str] = NOT_SUPPORTED;

    fn rows(_: Option<ObjectKind>) -> impl Iterator<Item = &'static Row<Self>> {
        ROWS.iter()
    }

    fn object_kind(&self) -> Option<ObjectKind> {
        Some(self.kind())
    }

    fn kept(&self) -> Option<&Attributes> {
        Some(&self.base().kept)
    }

    fn kept_mut(&mut self) -> Option<&mut Attributes> {
        Some(&mut self.base_mut().kept)
    }
}
