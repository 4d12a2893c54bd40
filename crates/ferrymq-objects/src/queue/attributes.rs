//! The attribute table of queues.

use ferrymq_types::{ATTRIBUTE_MAX, Persistence};

use super::{local, local_mut};
use crate::table::codec::{Limit, Milliseconds, Tenths, YesNo, date, time};
use crate::table::forms::{
    DESCRIPTION, MESSAGE_LENGTH, NAME, NINES, POSITIVE, PRIORITY, SHOWN, YES_NO, limit, number,
    number_or, one_of, text, words,
};
use crate::table::reasons::{CLUSTER_QUEUES, CUSTOM, MEDIA, STATISTICS, TRACES};
use crate::table::{Part, Row, Tabled, Words, attributes, part};
use crate::uniform;
use crate::{
    AliasQueue, AttributeForm, AttributeValue, Attributes, Command, DefaultInputUse,
    DeliverySequence, Enabled, LocalQueue, NoEffect, NonPersistentClass, ObjectKind,
    PropertyControl, Queue, QueueBase, QueueEvents, RemoteQueue, ServiceIntervalEvent, TargetType,
    TriggerType, Usage,
};

const LOCAL: &[ObjectKind] = &[ObjectKind::LocalQueue];
const MODEL: &[ObjectKind] = &[ObjectKind::ModelQueue];
const LOCAL_MODEL: &[ObjectKind] = &[ObjectKind::LocalQueue, ObjectKind::ModelQueue];
const REMOTE: &[ObjectKind] = &[ObjectKind::RemoteQueue];
const ALIAS: &[ObjectKind] = &[ObjectKind::AliasQueue];
const LOCAL_MODEL_ALIAS: &[ObjectKind] = &[
    ObjectKind::LocalQueue,
    ObjectKind::ModelQueue,
    ObjectKind::AliasQueue,
];
const EVERY: &[ObjectKind] = &[
    ObjectKind::LocalQueue,
    ObjectKind::RemoteQueue,
    ObjectKind::AliasQueue,
    ObjectKind::ModelQueue,
];
const LOCAL_ALIAS_REMOTE: &[ObjectKind] = &[
    ObjectKind::LocalQueue,
    ObjectKind::AliasQueue,
    ObjectKind::RemoteQueue,
];
const LOCAL_MODEL_REMOTE: &[ObjectKind] = &[
    ObjectKind::LocalQueue,
    ObjectKind::ModelQueue,
    ObjectKind::RemoteQueue,
];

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
const FILES: NoEffect = NoEffect::new("all queues share one store");
const RETENTION: NoEffect = NoEffect::new("the retention interval is informational");
const CELLS: NoEffect = NoEffect::new("cell directories are not supported");
const STREAMING: NoEffect = NoEffect::missed("messages are not copied to a second queue");

// Source: IBM MQ, "DEFINE queues": defaults and ranges.
attributes! {
    Queue;
    ACCTQ: LOCAL_MODEL, words(&["QMGR", "OFF", "ON"]) => ignored("QMGR", STATISTICS);
    ALTDATE: EVERY, SHOWN => computed(|o| Some(date(o.base().altered)));
    ALTTIME: EVERY, SHOWN => computed(|o| Some(time(o.base().altered)));
    BOQNAME: LOCAL_MODEL, NAME => field(QLOCAL, backout_requeue_name);
    BOTHRESH: LOCAL_MODEL, NINES => field(QLOCAL, backout_threshold);
    CAPEXPRY: EVERY, limit(1, ATTRIBUTE_MAX) => field(BASE, cap_expiry as Limit<Tenths>);
    CLCHNAME: LOCAL, text(20) => ignored("", CLUSTER_QUEUES);
    CLUSNL: LOCAL_ALIAS_REMOTE, AttributeForm::ObjectName => sparse("");
    CLUSTER: LOCAL_ALIAS_REMOTE, AttributeForm::ObjectName => sparse("");
    CLWLPRTY: LOCAL_ALIAS_REMOTE, PRIORITY => sparse("0");
    CLWLRANK: LOCAL_ALIAS_REMOTE, PRIORITY => sparse("0");
    CLWLUSEQ: LOCAL, words(&["QMGR", "ANY", "LOCAL"]) => sparse("QMGR");
    CRDATE: LOCAL_MODEL, SHOWN => computed(|o| Some(date(local(o)?.created)));
    CRTIME: LOCAL_MODEL, SHOWN => computed(|o| Some(time(local(o)?.created)));
    CUSTOM: EVERY, text(128) => ignored("", CUSTOM);
    DEFBIND: LOCAL_ALIAS_REMOTE, words(&["OPEN", "NOTFIXED", "GROUP"]) => sparse("OPEN");
    DEFPRESP: EVERY, words(&["SYNC", "ASYNC"]) => ignored("SYNC", RESPONSES);
    DEFPRTY: EVERY, PRIORITY => field(BASE, default_priority);
    DEFPSIST: EVERY, one_of::<Persistence>() => field(BASE, default_persistence);
    DEFREADA: LOCAL_MODEL_ALIAS, words(&["NO", "YES", "DISABLED"]) => ignored("NO", READ_AHEAD);
    DEFSOPT: LOCAL_MODEL, one_of::<DefaultInputUse>() => field(QLOCAL, default_input_use);
    DEFTYPE: LOCAL, SHOWN => computed(|o| Some(local(o)?.definition_type.value()));
    DEFTYPE: MODEL, words(&["TEMPDYN", "PERMDYN"]) => field(QLOCAL, definition_type);
    DESCR: EVERY, DESCRIPTION => field(BASE, description);
    DISTL: LOCAL_MODEL, YES_NO => ignored("NO", LISTS);
    DLQSVC: LOCAL, one_of::<YesNo>() => field(QLOCAL, dead_letter_service as YesNo).since(Command::VERSION_OF_SERVICE);
    GET: LOCAL_MODEL_ALIAS, one_of::<Enabled>() => field(QLOCAL | QALIAS, get);
    // Always on, as in IBM MQ outside z/OS.
    HARDENBO: LOCAL_MODEL, AttributeForm::Flag => custom(|_| Some(AttributeValue::Flag(true)), |_, _| Some(()));
    IMGRCOVQ: LOCAL_MODEL, words(&["QMGR", "YES", "NO"]) => ignored("QMGR", MEDIA);
    INITQ: LOCAL_MODEL, NAME => field(QLOCAL, initiation_queue);
    MAXDEPTH: LOCAL_MODEL, NINES => field(QLOCAL, max_depth);
    MAXFSIZE: LOCAL_MODEL, number_or("DEFAULT", 20, 267_386_880) => ignored("DEFAULT", FILES);
    MAXMSGL: LOCAL_MODEL, MESSAGE_LENGTH => field(QLOCAL, max_message_length);
    MONQ: LOCAL_MODEL, words(&["QMGR", "OFF", "LOW", "MEDIUM", "HIGH"]) => ignored("QMGR", STATISTICS);
    MSGDLVSQ: LOCAL_MODEL, one_of::<DeliverySequence>() => field(QLOCAL, delivery_sequence);
    NPMCLASS: LOCAL_MODEL, one_of::<NonPersistentClass>() => field(QLOCAL, non_persistent_class);
    // These two are FerryMQ's.
    ORDERACT: LOCAL_MODEL, words(&["CONTINUE", "HOLD"]) => sparse("CONTINUE").since(Command::VERSION_OF_ORDER_KEYS);
    ORDERKEY: LOCAL_MODEL, text(128) => sparse("").since(Command::VERSION_OF_ORDER_KEYS);
    OTELPCTL: LOCAL_MODEL_REMOTE, words(&["QMGR", "MANUAL", "AUTO"]) => ignored("QMGR", TRACES).since(Command::VERSION_OF_DUMPS);
    OTELTRAC: LOCAL_MODEL_REMOTE, words(&["QMGR", "OFF", "ON"]) => ignored("QMGR", TRACES).since(Command::VERSION_OF_DUMPS);
    PROCESS: LOCAL_MODEL, AttributeForm::ProcessName => field(QLOCAL, process_name);
    PROPCTL: LOCAL_MODEL_ALIAS, one_of::<PropertyControl>() => field(QLOCAL | QALIAS, property_control);
    PUT: EVERY, one_of::<Enabled>() => field(BASE, put);
    QDEPTHHI: LOCAL_MODEL, number(0, 100) => field(EVENTS, depth_high_percent);
    QDEPTHLO: LOCAL_MODEL, number(0, 100) => field(EVENTS, depth_low_percent);
    QDPHIEV: LOCAL_MODEL, one_of::<Enabled>() => field(EVENTS, depth_high);
    QDPLOEV: LOCAL_MODEL, one_of::<Enabled>() => field(EVENTS, depth_low);
    QDPMAXEV: LOCAL_MODEL, one_of::<Enabled>() => field(EVENTS, queue_full);
    QSVCIEV: LOCAL_MODEL, one_of::<ServiceIntervalEvent>() => field(EVENTS, service_interval_event);
    QSVCINT: LOCAL_MODEL, NINES => field(EVENTS, service_interval as Milliseconds);
    RETINTVL: LOCAL_MODEL, NINES => ignored("999999999", RETENTION);
    RNAME: REMOTE, NAME => field(QREMOTE, remote_name);
    RQMNAME: REMOTE, AttributeForm::QueueManagerName => field(QREMOTE, remote_queue_manager);
    SCOPE: LOCAL_ALIAS_REMOTE, words(&["QMGR", "CELL"]) => ignored("QMGR", CELLS);
    SHARE: LOCAL_MODEL, AttributeForm::Flag => field(QLOCAL, share);
    STATQ: LOCAL_MODEL, words(&["QMGR", "OFF", "ON"]) => ignored("QMGR", STATISTICS);
    STREAMQ: LOCAL_MODEL, NAME => ignored("", STREAMING);
    STRMQOS: LOCAL_MODEL, words(&["BESTEF", "MUSTDUP"]) => ignored("BESTEF", STREAMING);
    TARGET: ALIAS, NAME => field(QALIAS, target).synonyms(&["TARGQ"]);
    TARGTYPE: ALIAS, one_of::<TargetType>() => field(QALIAS, target_type);
    TRIGDATA: LOCAL_MODEL, text(64) => field(QLOCAL, trigger_data);
    TRIGDPTH: LOCAL_MODEL, POSITIVE => field(QLOCAL, trigger_depth);
    TRIGGER: LOCAL_MODEL, AttributeForm::Flag => field(QLOCAL, trigger);
    TRIGMPRI: LOCAL_MODEL, PRIORITY => field(QLOCAL, trigger_message_priority);
    TRIGTYPE: LOCAL_MODEL, one_of::<TriggerType>() => field(QLOCAL, trigger_type);
    // FerryMQ only.
    UNIFORM: LOCAL_ALIAS_REMOTE, YES_NO => custom(|q| uniform::mark(&q.base().kept), |q, v| uniform::set_mark(&mut q.base_mut().kept, v, "YES")).since(Command::VERSION_OF_UNIFORM_CLUSTERS);
    USAGE: LOCAL, one_of::<Usage>() => field(QLOCAL, usage);
    USAGE: MODEL, words(&["NORMAL", "XMITQ"]) => field(QLOCAL, usage);
    XMITQ: REMOTE, NAME => field(QREMOTE, transmission_queue);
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
