//! The attribute table of queue managers.

use ferrymq_types::{ATTRIBUTE_MAX, AttributeValue, ClusterName, MESSAGE_LENGTH_MAX, PRIORITY_MAX};

use super::QueueManagerAttributes;
use super::replicas::NODE_NAMES;
use crate::attribute::{AttributeForm, AttributeProblem, AttributeSpec, Attributes};
use crate::authority_record::AuthorityChecks;
use crate::clusters::CLUSTERS_MAX;
use crate::kind::ObjectKind;
use crate::table::codec::{Enabled, Limit, Milliseconds, date, time};
use crate::table::forms::{
    DESCRIPTION, EVENT_NUMBERS, NAME, NINES, ON_OFF, POSITIVE, SHOWN, YES_NO, limit, number,
    number_or, one_of, text, words,
};
use crate::table::reasons::{
    CERTIFICATES, CLUSTER_QUEUES, CUSTOM, EXITS, MEDIA, PUBLICATIONS, REPOSITORIES, STATISTICS,
    TRACES,
};
use crate::table::{NoEffect, Row, Tabled, attributes, find, find_spec, specs};

/// Names of clusters.
const CLUSTERS: AttributeForm = AttributeForm::List {
    items: CLUSTERS_MAX,
    item: ClusterName::LENGTH_MAX,
};

const LEVELS: AttributeForm = words(&["OFF", "NONE", "LOW", "MEDIUM", "HIGH"]);
const SWITCH: AttributeForm = words(&["OFF", "ON"]);
const SWITCH_ALL: AttributeForm = words(&["OFF", "ON", "NONE"]);
const REPORTS: AttributeForm = words(&["MSG", "QUEUE", "DISABLED"]);
const START: AttributeForm = words(&["QMGR", "MANUAL"]);
const INTERVAL: AttributeForm = number(1, 604_800);
const SUITES: AttributeForm = AttributeForm::WordList(&["NONE", "128_BIT", "192_BIT"]);

const ACTIVITY: NoEffect = NoEffect::new("activity and trace-route reports are not written");
const AUTO_DEFINITION: NoEffect = NoEffect::new("channel auto-definition is not supported");
const EVENTS: NoEffect = NoEffect::new("events of this kind are not reported");
const TEXT: NoEffect = NoEffect::new("the queue manager always uses UTF-8");
const NETWORK: NoEffect =
    NoEffect::new("the addresses in the configuration and in CONNAME determine the IP version");
const COMMANDS: NoEffect = NoEffect::new("the channel initiator and the command server always run");
const SWITCHES: NoEffect = NoEffect::new(
    "use PUB and SUB of a topic, such as SYSTEM.BASE.TOPIC, to disable publishing or subscribing",
);
const TREE: NoEffect = NoEffect::new("no state is kept for unused topics");
const HOST_NAMES: NoEffect =
    NoEffect::new("host names are not looked up: channel authentication records match addresses");
const SUITE_RULES: NoEffect =
    NoEffect::missed("TLS 1.2 and 1.3 use the cipher suites and key handling of rustls");
const CERTIFIED_MODES: NoEffect =
    NoEffect::missed("there is no FIPS or Suite B mode; channels admit nobody while this is set");
const KEY_STORES: NoEffect = NoEffect::missed(
    "key stores are not read: certificates come from the node's [tls] configuration",
);
const REVOCATION: NoEffect = NoEffect::missed(
    "LDAP and OCSP servers are not queried (use tls.crl); channels admit nobody while this is set",
);

// Source: IBM MQ, "ALTER QMGR": defaults and ranges.
attributes! {
    QueueManagerAttributes, &[];
    ACCTCONO: ON_OFF => ignored("DISABLED", STATISTICS);
    ACCTINT: INTERVAL => ignored("1800", STATISTICS);
    ACCTMQI: SWITCH => ignored("OFF", STATISTICS);
    ACCTQ: SWITCH_ALL => ignored("OFF", STATISTICS);
    ACTIVREC: REPORTS => ignored("MSG", ACTIVITY);
    ACTVCONO: ON_OFF => ignored("DISABLED", TRACES);
    ACTVTRC: SWITCH => ignored("OFF", TRACES);
    ALTDATE: SHOWN => computed(|o| Some(date(o.altered))).inquiry("AlterationDate", &[]);
    ALTTIME: SHOWN => computed(|o| Some(time(o.altered))).inquiry("AlterationTime", &[]);
    AUTHOREV: one_of::<Enabled>() => field(events.authority);
    // FerryMQ only: IBM MQ always checks.
    AUTHREC: one_of::<AuthorityChecks>() => field(authority_checks);
    CCSID: number(1, 65_535) => ignored("1208", TEXT);
    CERTLABL: text(64) => sparse("");
    CERTVPOL: words(&["ANY", "RFC5280", "NONE"]) => ignored("ANY", CERTIFICATES);
    CHAD: ON_OFF => ignored("DISABLED", AUTO_DEFINITION);
    CHADEV: ON_OFF => ignored("DISABLED", AUTO_DEFINITION);
    CHADEXIT: text(128) => ignored("", EXITS);
    CHLAUTH: one_of::<Enabled>() => field(channel_authentication);
    CHLEV: words(&["DISABLED", "ENABLED", "EXCEPTION"]) => sparse("DISABLED");
    CLWLDATA: text(32) => ignored("", EXITS);
    CLWLEXIT: text(128) => ignored("", EXITS);
    CLWLLEN: NINES => ignored("100", EXITS);
    CLWLMRUC: number(1, 999_999_999) => sparse("999999999");
    CLWLUSEQ: words(&["LOCAL", "ANY"]) => sparse("LOCAL").inquiry("CLWLUseQ", &[("LOCAL", 0), ("ANY", 1)]);
    CMDEV: words(&["DISABLED", "ENABLED", "NODISPLAY"]) => ignored("DISABLED", EVENTS);
    CONFIGEV: ON_OFF => ignored("DISABLED", EVENTS);
    CONNAUTH: AttributeForm::ObjectName => sparse("");
    CRDATE: SHOWN => computed(|o| Some(date(o.created)));
    CRTIME: SHOWN => computed(|o| Some(time(o.created)));
    CUSTOM: text(128) => ignored("", CUSTOM);
    DEADQ: NAME => field(dead_letter_queue_name).inquiry("DeadLetterQName", &[]);
    DEFCLXQ: words(&["SCTQ", "CHANNEL"]) => ignored("CHANNEL", CLUSTER_QUEUES);
    DEFXMITQ: NAME => field(default_transmission_queue).inquiry("DefXmitQName", &[]);
    DESCR: DESCRIPTION => field(description).inquiry("QMgrDesc", &[]);
    IMGINTVL: number_or("OFF", 1, 999_999_999) => ignored("60", MEDIA);
    IMGLOGLN: number_or("OFF", 1, 999_999_999) => ignored("OFF", MEDIA);
    IMGRCOVO: YES_NO => ignored("YES", MEDIA);
    IMGRCOVQ: YES_NO => ignored("YES", MEDIA);
    IMGSCHED: words(&["MANUAL", "AUTO"]) => ignored("MANUAL", MEDIA);
    INHIBTEV: one_of::<Enabled>() => field(events.inhibit).inquiry("InhibitEvent", EVENT_NUMBERS);
    INITKEY: AttributeForm::Secret => ignored("", KEY_STORES);
    IPADDRV: words(&["IPV4", "IPV6"]) => ignored("IPV4", NETWORK);
    KEYRPWD: AttributeForm::Secret => ignored("", KEY_STORES);
    LOCALEV: one_of::<Enabled>() => field(events.local).inquiry("LocalEvent", EVENT_NUMBERS);
    LOGGEREV: ON_OFF => ignored("DISABLED", EVENTS);
    MARKINT: limit(0, ATTRIBUTE_MAX) => field(mark_interval as Limit<Milliseconds>).inquiry("MsgMarkBrowseInterval", &[]);
    MAXHANDS: NINES => field(max_handles).inquiry("MaxHandles", &[]);
    MAXMSGL: number(32_768, MESSAGE_LENGTH_MAX as u64) => field(max_message_length).inquiry("MaxMsgLength", &[]);
    MAXPROPL: limit(0, MESSAGE_LENGTH_MAX) => field(max_properties_length as Limit).inquiry("MaxPropertiesLength", &[]);
    MAXPRTY: SHOWN => computed(|_| Some(AttributeValue::Number(PRIORITY_MAX.into())));
    MAXUMSGS: POSITIVE => field(max_uncommitted_messages).inquiry("MaxUncommittedMsgs", &[]);
    MONACLS: words(&["QMGR", "OFF", "LOW", "MEDIUM", "HIGH"]) => ignored("QMGR", STATISTICS);
    MONCHL: LEVELS => ignored("OFF", STATISTICS);
    MONQ: LEVELS => ignored("OFF", STATISTICS);
    OTELPCTL: words(&["MANUAL", "AUTO"]) => ignored("MANUAL", TRACES);
    OTELTRAC: SWITCH_ALL => ignored("OFF", TRACES);
    PARENT: AttributeForm::QueueManagerName => ignored("", PUBLICATIONS);
    PERFMEV: one_of::<Enabled>() => field(events.performance).inquiry("PerformanceEvent", EVENT_NUMBERS);
    PSCLUS: ON_OFF => ignored("ENABLED", PUBLICATIONS);
    PSMODE: words(&["ENABLED", "COMPAT", "DISABLED"]) => ignored("ENABLED", SWITCHES);
    PSNPMSG: words(&["DISCARD", "KEEP"]) => ignored("DISCARD", PUBLICATIONS);
    PSNPRES: words(&["NORMAL", "SAFE", "DISCARD", "KEEP"]) => ignored("NORMAL", PUBLICATIONS);
    PSRTYCNT: NINES => ignored("5", PUBLICATIONS);
    PSSYNCPT: words(&["IFPER", "YES"]) => ignored("IFPER", PUBLICATIONS);
    QMID: SHOWN => computed(|o| Some(AttributeValue::Text(o.id_text()))).inquiry("QMgrIdentifier", &[]);
    REMOTEEV: one_of::<Enabled>() => field(events.remote).inquiry("RemoteEvent", EVENT_NUMBERS);
    REPLICAS: NODE_NAMES => sparse("");
    REPOS: AttributeForm::ObjectName => ignored("", REPOSITORIES);
    REPOSNL: AttributeForm::ObjectName => ignored("", REPOSITORIES);
    // Write-only, for `RESUME QMGR`.
    RESUME: CLUSTERS => custom(|_| None, resume);
    REVDNS: ON_OFF => ignored("ENABLED", HOST_NAMES);
    ROUTEREC: REPORTS => ignored("MSG", ACTIVITY);
    SCHINIT: START => ignored("QMGR", COMMANDS);
    SCMDSERV: START => ignored("QMGR", COMMANDS);
    SSLCRLNL: AttributeForm::ObjectName => ignored("", REVOCATION);
    SSLCRYP: AttributeForm::Secret => ignored("", KEY_STORES);
    SSLEV: ON_OFF => ignored("DISABLED", EVENTS);
    SSLFIPS: YES_NO => ignored("NO", CERTIFIED_MODES);
    SSLKEYR: text(256) => ignored("", KEY_STORES);
    SSLRKEYC: NINES => ignored("0", SUITE_RULES);
    STATACLS: words(&["QMGR", "OFF", "LOW", "MEDIUM", "HIGH"]) => ignored("QMGR", STATISTICS);
    STATCHL: LEVELS => sparse("OFF");
    STATINT: INTERVAL => sparse("1800");
    STATMQI: SWITCH => ignored("OFF", STATISTICS);
    STATQ: SWITCH_ALL => ignored("OFF", STATISTICS);
    STRSTPEV: one_of::<Enabled>() => field(events.start_stop).inquiry("StartStopEvent", EVENT_NUMBERS);
    SUBDLQ: words(&["SUB", "TOPIC"]) => sparse("SUB").since(13);
    SUITEB: SUITES => ignored("NONE", CERTIFIED_MODES);
    SUSPEND: CLUSTERS => custom(suspended, suspend);
    TREELIFE: number(0, 604_000) => ignored("1800", TREE);
    TRIGINT: NINES => field(trigger_interval as Milliseconds).inquiry("TriggerInterval", &[]);
    UNICLUS: AttributeForm::ObjectName => sparse("");
}

fn suspended(qmgr: &QueueManagerAttributes) -> Option<AttributeValue> {
    let names = qmgr.suspended.iter().map(ToString::to_string);
    (!qmgr.suspended.is_empty()).then(|| AttributeValue::List(names.collect()))
}

/// Adds to the list, so that two operators do not undo each other's change.
fn suspend(qmgr: &mut QueueManagerAttributes, value: &AttributeValue) -> Option<()> {
    qmgr.suspended.extend(clusters(value)?);
    Some(())
}

fn resume(qmgr: &mut QueueManagerAttributes, value: &AttributeValue) -> Option<()> {
    for cluster in clusters(value)? {
        qmgr.suspended.remove(&cluster);
    }
    Some(())
}

fn clusters(value: &AttributeValue) -> Option<Vec<ClusterName>> {
    let names = value.as_list()?.iter();
    names.map(|name| ClusterName::new(name).ok()).collect()
}

/// What IBM MQ shows of itself, and what is for z/OS alone. Source: IBM MQ, "ALTER QMGR", "DISPLAY QMGR".
const NOT_SUPPORTED: &[&str] = &[
    "ACTCHL", "ADOPTCHK", "ADOPTMCA", "AUTHEVSC", "BRIDGEEV", "CERTQSGL", "CFCONLOS", "CHIADAPS",
    "CHIDISPS", "CHISERVP", "CMDLEVEL", "CMDSCOPE", "COMMANDQ", "DNSGROUP", "DNSWLM", "EXPRYINT",
    "GROUPUR", "IGQ", "IGQAUT", "IGQUSER", "LSTRTMR", "LU62ARM", "LU62CHL", "LUGROUP", "LUNAME",
    "MAXCHL", "OPORTMAX", "OPORTMIN", "PLATFORM", "QMGRPROD", "RCVTIME", "RCVTMIN", "RCVTTYPE",
    "SCYCASE", "SPLCAP", "SQQMNAME", "SSLTASKS", "SYNCPT", "TCPCHL", "TCPKEEP", "TCPNAME",
    "TCPSTACK", "TRAXSTR", "TRAXTBL", "VERSION", "XRCAP",
];

impl Tabled for QueueManagerAttributes {
    const NOT_SUPPORTED: &'static [&'static str] = NOT_SUPPORTED;

    fn rows(_: Option<ObjectKind>) -> impl Iterator<Item = &'static Row<Self>> {
        ROWS.iter()
    }

    fn object_kind(&self) -> Option<ObjectKind> {
        None
    }

    fn kept(&self) -> Option<&Attributes> {
        Some(&self.kept)
    }

    fn kept_mut(&mut self) -> Option<&mut Attributes> {
        Some(&mut self.kept)
    }
}

/// The attribute of a queue manager that `word`, in upper case, means.
///
/// # Errors
/// [`AttributeProblem`]: not known or not supported.
pub fn queue_manager_attribute(word: &str) -> Result<&'static AttributeSpec, AttributeProblem> {
    find_spec::<QueueManagerAttributes>(None, word)
}

/// As [`ObjectKind::no_effect`], of a queue manager.
#[must_use]
pub fn queue_manager_no_effect(keyword: &str, value: Option<&AttributeValue>) -> Option<NoEffect> {
    find::<QueueManagerAttributes>(None, keyword)
        .ok()?
        .no_effect(value)
}

/// The attributes of a queue manager, alphabetically.
pub fn queue_manager_attributes() -> impl Iterator<Item = &'static AttributeSpec> {
    specs::<QueueManagerAttributes>(None).into_iter()
}
