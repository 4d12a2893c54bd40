//! The attribute table of queues.

use ferrymq_types::{ATTRIBUTE_MAX, AttributeValue, Persistence, QueueName};

use super::{
    AliasQueue, DefaultInputUse, DeliverySequence, LocalQueue, NonPersistentClass, PropertyControl,
    Queue, QueueBase, RemoteQueue, TargetType, TriggerType, Usage, local, local_mut,
};
use crate::attribute::{AttributeForm, Attributes, WordNumbers};
use crate::events::{QueueEvents, ServiceIntervalEvent};
use crate::kind::ObjectKind;
use crate::kind::ObjectKind::{
    AliasQueue as Alias, LocalQueue as Local, ModelQueue as Model, RemoteQueue as Remote,
};
use crate::table::codec::{Enabled, Limit, Milliseconds, Tenths, YesNo, date, time};
use crate::table::forms::{
    DESCRIPTION, EVENT_NUMBERS, MEGABYTES_MAX, MESSAGE_LENGTH, NAME, NINES, POSITIVE, PRIORITY,
    SHOWN, YES_NO, limit, number, number_or, one_of, text, words,
};
use crate::table::reasons::{CLUSTER_QUEUES, CUSTOM, MEDIA, STATISTICS, TRACES};
use crate::table::{NoEffect, Part, Row, Tabled, Words, attributes, part, uniform};

const LOCAL: &[ObjectKind] = &[Local];
const MODEL: &[ObjectKind] = &[Model];
const REMOTE: &[ObjectKind] = &[Remote];
const ALIAS: &[ObjectKind] = &[Alias];
const LOCAL_MODEL: &[ObjectKind] = &[Local, Model];
const LOCAL_MODEL_ALIAS: &[ObjectKind] = &[Local, Model, Alias];
const LOCAL_ALIAS_REMOTE: &[ObjectKind] = &[Local, Alias, Remote];
const LOCAL_MODEL_REMOTE: &[ObjectKind] = &[Local, Model, Remote];
const EVERY: &[ObjectKind] = &[Local, Remote, Alias, Model];

const BASE: Part<Queue, QueueBase> = Part {
    get: |q| Some(q.base()),
    get_mut: |q| Some(q.base_mut()),
};
const QLOCAL: Part<Queue, LocalQueue> = Part {
    get: local,
    get_mut: local_mut,
};
const QREMOTE: Part<Queue, RemoteQueue> = part!(Queue::Remote(q) => *q);
const QALIAS: Part<Queue, AliasQueue> = part!(Queue::Alias(q) => *q);
const EVENTS: Part<Queue, QueueEvents> =
    part!(Queue::Local(q) => q.events, Queue::Model(q) => q.template.events);

const RESPONSES: NoEffect =
    NoEffect::new("each application chooses synchronous or asynchronous puts");
const READ_AHEAD: NoEffect = NoEffect::new("each consumer sets its own prefetch");
const LISTS: NoEffect = NoEffect::new("distribution lists are not supported");
const RETENTION: NoEffect = NoEffect::new("the retention interval is informational");
const CELLS: NoEffect = NoEffect::new("cell directories are not supported");

const INHIBIT_NUMBERS: WordNumbers = &[("ENABLED", 0), ("DISABLED", 1)];
const DEFTYPE_NUMBERS: WordNumbers = &[("PREDEFINED", 1), ("PERMDYN", 2), ("TEMPDYN", 3)];
/// Those from 9001 on are FerryMQ's.
const USAGE_NUMBERS: WordNumbers = &[
    ("NORMAL", 0),
    ("XMITQ", 1),
    ("BACKOUT", 9001),
    ("DLQ", 9002),
    ("EXPIRY", 9003),
    ("POISON", 9004),
];

// Source: IBM MQ, "DEFINE queues": defaults and ranges; "Attributes for queues": names and numbers for programs.
attributes! {
    Queue;
    ACCTQ: LOCAL_MODEL, words(&["QMGR", "OFF", "ON"]) => ignored("QMGR", STATISTICS);
    ALTDATE: EVERY, SHOWN => computed(|o| Some(date(o.base().altered))).inquiry("AlterationDate", &[]);
    ALTTIME: EVERY, SHOWN => computed(|o| Some(time(o.base().altered))).inquiry("AlterationTime", &[]);
    BOQNAME: LOCAL_MODEL, NAME => field(QLOCAL, backout_requeue_name).inquiry("BackoutRequeueQName", &[]);
    BOTHRESH: LOCAL_MODEL, NINES => field(QLOCAL, backout_threshold).inquiry("BackoutThreshold", &[]);
    CAPEXPRY: EVERY, limit(1, ATTRIBUTE_MAX) => field(BASE, cap_expiry as Limit<Tenths>).inquiry("CapExpiry", &[]);
    CLCHNAME: LOCAL, text(20) => ignored("", CLUSTER_QUEUES);
    CLUSNL: LOCAL_ALIAS_REMOTE, AttributeForm::ObjectName => sparse("").inquiry("ClusterNamelist", &[]);
    CLUSTER: LOCAL_ALIAS_REMOTE, AttributeForm::ObjectName => sparse("").inquiry("ClusterName", &[]);
    CLWLPRTY: LOCAL_ALIAS_REMOTE, PRIORITY => sparse("0").inquiry("CLWLQueuePriority", &[]);
    CLWLRANK: LOCAL_ALIAS_REMOTE, PRIORITY => sparse("0").inquiry("CLWLQueueRank", &[]);
    CLWLUSEQ: LOCAL, words(&["QMGR", "ANY", "LOCAL"]) => sparse("QMGR").inquiry("CLWLUseQ", &[("LOCAL", 0), ("ANY", 1), ("QMGR", -3)]);
    CRDATE: LOCAL_MODEL, SHOWN => computed(|o| Some(date(local(o)?.created))).inquiry("CreationDate", &[]);
    CRTIME: LOCAL_MODEL, SHOWN => computed(|o| Some(time(local(o)?.created))).inquiry("CreationTime", &[]);
    CUSTOM: EVERY, text(128) => ignored("", CUSTOM);
    DEFBIND: LOCAL_ALIAS_REMOTE, words(&["OPEN", "NOTFIXED", "GROUP"]) => sparse("OPEN").inquiry("DefBind", &[("OPEN", 0), ("NOTFIXED", 1), ("GROUP", 2)]);
    DEFPRESP: EVERY, words(&["SYNC", "ASYNC"]) => ignored("SYNC", RESPONSES);
    DEFPRTY: EVERY, PRIORITY => field(BASE, default_priority).inquiry("DefPriority", &[]);
    DEFPSIST: EVERY, one_of::<Persistence>() => field(BASE, default_persistence).inquiry("DefPersistence", &[("NO", 0), ("YES", 1)]);
    DEFREADA: LOCAL_MODEL_ALIAS, words(&["NO", "YES", "DISABLED"]) => ignored("NO", READ_AHEAD);
    DEFSOPT: LOCAL_MODEL, one_of::<DefaultInputUse>() => field(QLOCAL, default_input_use).inquiry("DefInputOpenOption", &[("SHARED", 2), ("EXCL", 4)]).label("Delivery", "Default input mode");
    DEFTYPE: LOCAL, SHOWN => computed(|o| Some(local(o)?.definition_type.value())).inquiry("DefinitionType", DEFTYPE_NUMBERS);
    DEFTYPE: MODEL, words(&["TEMPDYN", "PERMDYN"]) => field(QLOCAL, definition_type).inquiry("DefinitionType", DEFTYPE_NUMBERS);
    DESCR: EVERY, DESCRIPTION => field(BASE, description).inquiry("QDesc", &[]);
    DISTL: LOCAL_MODEL, YES_NO => ignored("NO", LISTS);
    DLQSVC: LOCAL, one_of::<YesNo>() => field(QLOCAL, dead_letter_service as YesNo).inquiry("DeadLetterService", &[("NO", 0), ("YES", 1)]).label("Failures", "Dead-letter service");
    GET: LOCAL_MODEL_ALIAS, one_of::<Enabled>() => field(QLOCAL | QALIAS, get).inquiry("InhibitGet", INHIBIT_NUMBERS);
    // Always on, as in IBM MQ outside z/OS.
    HARDENBO: LOCAL_MODEL, AttributeForm::Flag => custom(|_| Some(AttributeValue::Flag(true)), |_, _| Some(())).inquiry("HardenGetBackout", &[]);
    IMGRCOVQ: LOCAL_MODEL, words(&["QMGR", "YES", "NO"]) => ignored("QMGR", MEDIA);
    INITQ: LOCAL_MODEL, NAME => field(QLOCAL, initiation_queue).inquiry("InitiationQName", &[]);
    MAXDEPTH: LOCAL_MODEL, NINES => field(QLOCAL, max_depth).inquiry("MaxQDepth", &[]);
    MAXFSIZE: LOCAL_MODEL, number_or("DEFAULT", 20, MEGABYTES_MAX as u64) => sparse("DEFAULT").inquiry("MaxQueueFileSize", &[("DEFAULT", -1)]);
    MAXMSGL: LOCAL_MODEL, MESSAGE_LENGTH => field(QLOCAL, max_message_length).inquiry("MaxMsgLength", &[]);
    MONQ: LOCAL_MODEL, words(&["QMGR", "OFF", "LOW", "MEDIUM", "HIGH"]) => ignored("QMGR", STATISTICS);
    MSGDLVSQ: LOCAL_MODEL, one_of::<DeliverySequence>() => field(QLOCAL, delivery_sequence).inquiry("MsgDeliverySequence", &[("PRIORITY", 0), ("FIFO", 1)]).label("Delivery", "Delivery order");
    // FerryMQ only.
    MSGLOG: LOCAL_MODEL, YES_NO => sparse("NO").since(14).inquiry("MessageLog", &[("NO", 0), ("YES", 1)]).label("Records", "Log puts, gets and failures");
    NPMCLASS: LOCAL_MODEL, one_of::<NonPersistentClass>() => field(QLOCAL, non_persistent_class).inquiry("NonPersistentMessageClass", &[("NORMAL", 0), ("HIGH", 10)]).label("Delivery", "Non-persistent message class");
    // These two are FerryMQ's.
    ORDERACT: LOCAL_MODEL, words(&["CONTINUE", "HOLD"]) => sparse("CONTINUE").since(13).inquiry("OrderAction", &[("CONTINUE", 0), ("HOLD", 1)]).label("Delivery", "Action when a message with a key fails");
    ORDERKEY: LOCAL_MODEL, text(128) => sparse("").since(13).inquiry("OrderKey", &[]).label("Delivery", "Property for order per key");
    OTELPCTL: LOCAL_MODEL_REMOTE, words(&["QMGR", "MANUAL", "AUTO"]) => ignored("QMGR", TRACES);
    OTELTRAC: LOCAL_MODEL_REMOTE, words(&["QMGR", "OFF", "ON"]) => ignored("QMGR", TRACES);
    PROCESS: LOCAL_MODEL, AttributeForm::ProcessName => field(QLOCAL, process_name).inquiry("ProcessName", &[]);
    PROPCTL: LOCAL_MODEL_ALIAS, one_of::<PropertyControl>() => field(QLOCAL | QALIAS, property_control).inquiry("PropertyControl", &[("COMPAT", 0), ("NONE", 1), ("ALL", 2), ("FORCE", 3), ("V6COMPAT", 4)]);
    PUT: EVERY, one_of::<Enabled>() => field(BASE, put).inquiry("InhibitPut", INHIBIT_NUMBERS);
    QDEPTHHI: LOCAL_MODEL, number(0, 100) => field(EVENTS, depth_high_percent).inquiry("QDepthHighLimit", &[]);
    QDEPTHLO: LOCAL_MODEL, number(0, 100) => field(EVENTS, depth_low_percent).inquiry("QDepthLowLimit", &[]);
    QDPHIEV: LOCAL_MODEL, one_of::<Enabled>() => field(EVENTS, depth_high).inquiry("QDepthHighEvent", EVENT_NUMBERS);
    QDPLOEV: LOCAL_MODEL, one_of::<Enabled>() => field(EVENTS, depth_low).inquiry("QDepthLowEvent", EVENT_NUMBERS);
    QDPMAXEV: LOCAL_MODEL, one_of::<Enabled>() => field(EVENTS, queue_full).inquiry("QDepthMaxEvent", EVENT_NUMBERS);
    QSVCIEV: LOCAL_MODEL, one_of::<ServiceIntervalEvent>() => field(EVENTS, service_interval_event).inquiry("QServiceIntervalEvent", &[("NONE", 0), ("HIGH", 1), ("OK", 2)]);
    QSVCINT: LOCAL_MODEL, NINES => field(EVENTS, service_interval as Milliseconds).inquiry("QServiceInterval", &[]);
    RETINTVL: LOCAL_MODEL, NINES => ignored("999999999", RETENTION);
    RNAME: REMOTE, NAME => field(QREMOTE, remote_name).inquiry("RemoteQName", &[]);
    RQMNAME: REMOTE, AttributeForm::QueueManagerName => field(QREMOTE, remote_queue_manager).inquiry("RemoteQMgrName", &[]);
    SCOPE: LOCAL_ALIAS_REMOTE, words(&["QMGR", "CELL"]) => ignored("QMGR", CELLS);
    SHARE: LOCAL_MODEL, AttributeForm::Flag => field(QLOCAL, share).inquiry("Shareability", &[]).label("Delivery", "Several consumers");
    STATQ: LOCAL_MODEL, words(&["QMGR", "OFF", "ON"]) => ignored("QMGR", STATISTICS);
    STREAMQ: LOCAL_MODEL, NAME => sparse("").inquiry("StreamQueue", &[]).label("Records", "Queue that gets a copy of each message");
    STRMQOS: LOCAL_MODEL, words(&["BESTEF", "MUSTDUP"]) => sparse("BESTEF").inquiry("StreamQService", &[("BESTEF", 0), ("MUSTDUP", 1)]).label("Records", "MUSTDUP refuses a put whose copy fails");
    TARGET: ALIAS, NAME => field(QALIAS, target).synonyms(&["TARGQ"]).inquiry("BaseQName", &[]);
    TARGTYPE: ALIAS, one_of::<TargetType>() => field(QALIAS, target_type).inquiry("BaseType", &[("QUEUE", 1), ("TOPIC", 8)]);
    TRIGDATA: LOCAL_MODEL, text(64) => field(QLOCAL, trigger_data).inquiry("TriggerData", &[]);
    TRIGDPTH: LOCAL_MODEL, POSITIVE => field(QLOCAL, trigger_depth).inquiry("TriggerDepth", &[]);
    TRIGGER: LOCAL_MODEL, AttributeForm::Flag => field(QLOCAL, trigger).inquiry("TriggerControl", &[]);
    TRIGMPRI: LOCAL_MODEL, PRIORITY => field(QLOCAL, trigger_message_priority).inquiry("TriggerMsgPriority", &[]);
    TRIGTYPE: LOCAL_MODEL, one_of::<TriggerType>() => field(QLOCAL, trigger_type).inquiry("TriggerType", &[("NONE", 0), ("FIRST", 1), ("EVERY", 2), ("DEPTH", 3)]);
    // FerryMQ only.
    UNIFORM: LOCAL_ALIAS_REMOTE, YES_NO => custom(|q| uniform::mark(&q.base().kept), |q, v| uniform::set_mark(&mut q.base_mut().kept, v, "YES"));
    USAGE: LOCAL, one_of::<Usage>() => field(QLOCAL, usage).inquiry("Usage", USAGE_NUMBERS);
    USAGE: MODEL, words(&["NORMAL", "XMITQ"]) => field(QLOCAL, usage).inquiry("Usage", USAGE_NUMBERS);
    XMITQ: REMOTE, NAME => field(QREMOTE, transmission_queue).inquiry("XmitQName", &[]);
}

/// For z/OS alone. Source: IBM MQ, "DEFINE queues".
const NOT_SUPPORTED: &[&str] = &[
    "CFSTRUCT", "CMDSCOPE", "INDXTYPE", "QSGDISP", "STGCLASS", "TPIPE",
];

impl Tabled for Queue {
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

// The accessors of `sparse` attributes.
impl LocalQueue {
    /// `MAXFSIZE`: the megabytes of messages at which it refuses more. `None`, the default, is no limit.
    #[must_use]
    pub fn max_megabytes(&self) -> Option<u64> {
        keys::MAXFSIZE.get(&self.base.kept)?.as_u64()
    }

    /// `ORDERKEY`: messages with the same value of this property are processed in order. `None`, the default, keeps no such order.
    #[must_use]
    pub fn order_key(&self) -> Option<&str> {
        Some(keys::ORDERKEY.text(&self.base.kept).trim()).filter(|name| !name.is_empty())
    }

    /// `ORDERACT(HOLD)`: a message with a key is held on the queue instead of being dead-lettered, and stops its key. Default `CONTINUE`.
    #[must_use]
    pub fn holds_failed_keys(&self) -> bool {
        keys::ORDERACT.text(&self.base.kept) == "HOLD"
    }

    /// `MSGLOG(YES)`: the message log records its puts, gets and failed deliveries. Default `NO`.
    #[must_use]
    pub fn logs_traffic(&self) -> bool {
        keys::MSGLOG.get(&self.base.kept).is_some()
    }

    /// `STREAMQ`: the queue that gets a copy of each message. Default none.
    #[must_use]
    pub fn stream_queue(&self) -> Option<QueueName> {
        QueueName::new(keys::STREAMQ.get(&self.base.kept)?.as_str()?).ok()
    }

    /// `STRMQOS(MUSTDUP)`: a put fails if its copy does. Default `BESTEF`.
    #[must_use]
    pub fn must_duplicate(&self) -> bool {
        keys::STRMQOS.text(&self.base.kept) == "MUSTDUP"
    }
}
