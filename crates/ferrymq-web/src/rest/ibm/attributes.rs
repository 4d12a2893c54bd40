//! The attributes of the version 1 `queue` and `channel` resources.

use super::fields::Form::{Choice, Connections, Is, Number, Switch, Text, Time};
use super::fields::{Field, Form, Words};

#[rustfmt::skip]
pub(super) const QUEUE_TYPES: Words = &[("QLOCAL", "local"), ("QALIAS", "alias"), ("QREMOTE", "remote"), ("QMODEL", "model")];
#[rustfmt::skip]
pub(super) const CHANNEL_TYPES: Words = &[
    ("SDR", "sender"), ("RCVR", "receiver"), ("SVR", "server"), ("RQSTR", "requester"),
    ("CLUSSDR", "clusterSender"), ("CLUSRCVR", "clusterReceiver"),
];

const YES: Form = Switch("YES", "NO");
const ENABLED: Form = Switch("ENABLED", "DISABLED");
const DISABLED: Form = Switch("DISABLED", "ENABLED");
/// The MQSC word in lower case.
const LOWER: Form = Choice(&[]);
const COLLECTION: Form = Choice(&[("QMGR", "asQmgr"), ("OFF", "off"), ("ON", "on")]);
#[rustfmt::skip]
const LEVEL: Form = Choice(&[("QMGR", "asQmgr"), ("OFF", "off"), ("LOW", "low"), ("MEDIUM", "medium"), ("HIGH", "high")]);

/// Returned with every queue that has them.
#[rustfmt::skip]
pub(super) const QUEUE_KEYS: &[Field] = &[
    Field("remote.queueName", "RNAME", Text),
    Field("remote.qmgrName", "RQMNAME", Text),
    Field("alias.targetName", "TARGET", Text),
];

/// From `DISPLAY QUEUE`.
#[rustfmt::skip]
pub(super) const QUEUE: &[Field] = &[
    Field("alias.targetName", "TARGET", Text),
    Field("alias.targetType", "TARGTYPE", Choice(&[("QUEUE", "queue"), ("TOPIC", "topic")])),
    Field("applicationDefaults.clusterBind", "DEFBIND", Choice(&[("OPEN", "onOpen"), ("NOTFIXED", "notFixed"), ("GROUP", "onGroup")])),
    Field("applicationDefaults.messagePersistence", "DEFPSIST", Choice(&[("YES", "persistent"), ("NO", "nonPersistent")])),
    Field("applicationDefaults.messagePriority", "DEFPRTY", Number),
    Field("applicationDefaults.messagePropertyControl", "PROPCTL", Choice(&[("COMPAT", "compatible"), ("NONE", "none"), ("ALL", "all"), ("FORCE", "force"), ("V6COMPAT", "version6Compatible")])),
    Field("applicationDefaults.putResponse", "DEFPRESP", Choice(&[("SYNC", "synchronous"), ("ASYNC", "asynchronous")])),
    Field("applicationDefaults.readAhead", "DEFREADA", Choice(&[("NO", "no"), ("YES", "yes"), ("DISABLED", "disabled")])),
    Field("applicationDefaults.sharedInput", "DEFSOPT", Switch("SHARED", "EXCL")),
    Field("cluster.name", "CLUSTER", Text),
    Field("cluster.namelist", "CLUSNL", Text),
    Field("cluster.transmissionQueueForChannelName", "CLCHNAME", Text),
    Field("cluster.workloadPriority", "CLWLPRTY", Number),
    Field("cluster.workloadQueueUse", "CLWLUSEQ", Choice(&[("QMGR", "asQmgr"), ("ANY", "any"), ("LOCAL", "local")])),
    Field("cluster.workloadRank", "CLWLRANK", Number),
    Field("dataCollection.accounting", "ACCTQ", COLLECTION),
    Field("dataCollection.monitoring", "MONQ", LEVEL),
    Field("dataCollection.statistics", "STATQ", COLLECTION),
    Field("events.depth.fullEnabled", "QDPMAXEV", ENABLED),
    Field("events.depth.highEnabled", "QDPHIEV", ENABLED),
    Field("events.depth.highPercentage", "QDEPTHHI", Number),
    Field("events.depth.lowEnabled", "QDPLOEV", ENABLED),
    Field("events.depth.lowPercentage", "QDEPTHLO", Number),
    Field("events.serviceInterval.duration", "QSVCINT", Number),
    Field("events.serviceInterval.highEnabled", "QSVCIEV", Is("HIGH")),
    Field("events.serviceInterval.okEnabled", "QSVCIEV", Is("OK")),
    Field("extended.allowSharedInput", "SHARE", YES),
    Field("extended.backoutRequeueQueueName", "BOQNAME", Text),
    Field("extended.backoutThreshold", "BOTHRESH", Number),
    Field("extended.custom", "CUSTOM", Text),
    Field("extended.enableMediaImageOperations", "IMGRCOVQ", Choice(&[("QMGR", "asQmgr"), ("YES", "yes"), ("NO", "no")])),
    Field("extended.supportDistributionLists", "DISTL", YES),
    Field("general.description", "DESCR", Text),
    Field("general.inhibitGet", "GET", DISABLED),
    Field("general.inhibitPut", "PUT", DISABLED),
    Field("general.isTransmissionQueue", "USAGE", Switch("XMITQ", "NORMAL")),
    Field("remote.qmgrName", "RQMNAME", Text),
    Field("remote.queueName", "RNAME", Text),
    Field("remote.transmissionQueueName", "XMITQ", Text),
    Field("storage.maximumDepth", "MAXDEPTH", Number),
    Field("storage.maximumMessageLength", "MAXMSGL", Number),
    Field("storage.messageDeliverySequence", "MSGDLVSQ", Choice(&[("PRIORITY", "priority"), ("FIFO", "fifo")])),
    Field("storage.nonPersistentMessageClass", "NPMCLASS", Choice(&[("NORMAL", "normal"), ("HIGH", "high")])),
    Field("timestamps.altered", "ALTDATE", Time("ALTTIME")),
    Field("timestamps.created", "CRDATE", Time("CRTIME")),
    Field("trigger.data", "TRIGDATA", Text),
    Field("trigger.depth", "TRIGDPTH", Number),
    Field("trigger.enabled", "TRIGGER", YES),
    Field("trigger.initiationQueueName", "INITQ", Text),
    Field("trigger.messagePriority", "TRIGMPRI", Number),
    Field("trigger.processName", "PROCESS", Text),
    Field("trigger.type", "TRIGTYPE", Choice(&[("NONE", "none"), ("FIRST", "first"), ("EVERY", "every"), ("DEPTH", "depth")])),
];

/// From `DISPLAY QSTATUS`, which says only whether there are uncommitted messages.
#[rustfmt::skip]
pub(super) const QUEUE_STATUS: &[Field] = &[
    Field("status.currentDepth", "CURDEPTH", Number),
    Field("status.lastGet", "LGETDATE", Time("LGETTIME")),
    Field("status.lastPut", "LPUTDATE", Time("LPUTTIME")),
    Field("status.oldestMessageAge", "MSGAGE", Number),
    Field("status.openInputCount", "IPPROCS", Number),
    Field("status.openOutputCount", "OPPROCS", Number),
    Field("status.uncommittedMessages", "UNCOM", Form::Any),
];

/// Returned with every channel that has them, in an object that is named after its type.
#[rustfmt::skip]
pub(super) const CHANNEL_KEYS: &[Field] = &[
    Field("connection", "CONNAME", Connections),
    Field("transmissionQueueName", "XMITQ", Text),
    Field("clusterName", "CLUSTER", Text),
    Field("clusterNamelist", "CLUSNL", Text),
];

/// From `DISPLAY CHANNEL`.
#[rustfmt::skip]
pub(super) const CHANNEL: &[Field] = &[
    Field("batch.dataLimit", "BATCHLIM", Number),
    Field("batch.messageLimit", "BATCHSZ", Number),
    Field("batch.nonPersistentMessageSpeedFast", "NPMSPEED", Is("FAST")),
    Field("batch.preCommitHeartbeat", "BATCHHB", Number),
    Field("batch.timeExtend", "BATCHINT", Number),
    Field("clusterRouting.networkPriority", "NETPRTY", Number),
    Field("clusterRouting.workloadPriority", "CLWLPRTY", Number),
    Field("clusterRouting.workloadRank", "CLWLRANK", Number),
    Field("clusterRouting.workloadWeight", "CLWLWGHT", Number),
    Field("connectionManagement.disconnectInterval", "DISCINT", Number),
    Field("connectionManagement.heartbeatInterval", "HBINT", Number),
    Field("connectionManagement.keepAliveInterval", "KAINT", Number),
    Field("dataCollection.monitoring", "MONCHL", LEVEL),
    Field("dataCollection.statistics", "STATCHL", LEVEL),
    Field("extended.senderDataConversion", "CONVERT", YES),
    Field("extended.sequenceNumberWrap", "SEQWRAP", Number),
    Field("failedDelivery.retry.count", "MRRTY", Number),
    Field("failedDelivery.retry.interval", "MRTMR", Number),
    Field("failedDelivery.useDeadLetterQueue", "USEDLQ", YES),
    Field("general.description", "DESCR", Text),
    Field("general.maximumMessageLength", "MAXMSGL", Number),
    Field("receiverSecurity.channelAgentUserId", "MCAUSER", Text),
    Field("retry.long.count", "LONGRTY", Number),
    Field("retry.long.interval", "LONGTMR", Number),
    Field("retry.short.count", "SHORTRTY", Number),
    Field("retry.short.interval", "SHORTTMR", Number),
    Field("timestamps.altered", "ALTDATE", Time("ALTTIME")),
    Field("transmissionSecurity.certificateLabel", "CERTLABL", Text),
    Field("transmissionSecurity.certificatePeerName", "SSLPEER", Text),
    Field("transmissionSecurity.cipherSpecification", "SSLCIPH", Text),
    Field("transmissionSecurity.requirePartnerCertificate", "SSLCAUTH", Is("REQUIRED")),
];

/// From `DISPLAY CHSTATUS`, with `CURRENT` and with `SAVED`.
#[rustfmt::skip]
pub(super) const CHANNEL_STATUS: &[Field] = &[
    Field("currentStatus.current.logicalUnitOfWorkId", "CURLUWID", Text),
    Field("currentStatus.current.messageCount", "CURMSGS", Number),
    Field("currentStatus.current.sequenceNumber", "CURSEQNO", Number),
    Field("currentStatus.general.connection", "CONNAME", Connections),
    Field("currentStatus.general.transmissionQueueName", "XMITQ", Text),
    Field("currentStatus.inDoubt", "INDOUBT", YES),
    Field("currentStatus.last.logicalUnitOfWorkId", "LSTLUWID", Text),
    Field("currentStatus.last.sequenceNumber", "LSTSEQNO", Number),
    Field("currentStatus.batch.count", "BATCHES", Number),
    Field("currentStatus.extended.bytesReceived", "BYTSRCVD", Number),
    Field("currentStatus.extended.bytesSent", "BYTSSENT", Number),
    Field("currentStatus.extended.messageCount", "MSGS", Number),
    Field("currentStatus.partner.qmgrName", "RQMNAME", Text),
    Field("currentStatus.state", "STATUS", LOWER),
    Field("currentStatus.timestamps.lastMessage", "LSTMSGDA", Time("LSTMSGTI")),
    Field("currentStatus.timestamps.started", "CHSTADA", Time("CHSTATI")),
    Field("savedStatus.current.logicalUnitOfWorkId", "CURLUWID", Text),
    Field("savedStatus.current.messageCount", "CURMSGS", Number),
    Field("savedStatus.current.sequenceNumber", "CURSEQNO", Number),
    Field("savedStatus.general.connection", "CONNAME", Connections),
    Field("savedStatus.general.transmissionQueueName", "XMITQ", Text),
    Field("savedStatus.inDoubt", "INDOUBT", YES),
    Field("savedStatus.last.logicalUnitOfWorkId", "LSTLUWID", Text),
    Field("savedStatus.last.sequenceNumber", "LSTSEQNO", Number),
];
