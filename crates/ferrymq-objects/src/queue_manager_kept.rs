//! Attributes of queue managers that are kept and have no effect.

use crate::kept::forms::{NAME, NINES, ON_OFF, YES_NO, number, number_or, text, words};
use crate::kept::reasons::{
    CERTIFICATES, CLUSTER_QUEUES, CUSTOM, EXITS, MEDIA, PUBLICATIONS, REPOSITORIES, STATISTICS,
    TRACES,
};
use crate::kept::{NoEffect, kept_rows};
use crate::replicas::NODE_NAMES;
use crate::{AttributeForm, ObjectKind};

/// It is no kind of object.
const QMGR: &[ObjectKind] = &[];

const LEVELS: AttributeForm = words(&["OFF", "NONE", "LOW", "MEDIUM", "HIGH"]);
const SWITCH: AttributeForm = words(&["OFF", "ON"]);
const SWITCH_ALL: AttributeForm = words(&["OFF", "ON", "NONE"]);
const REPORTS: AttributeForm = words(&["MSG", "QUEUE", "DISABLED"]);
const START: AttributeForm = words(&["QMGR", "MANUAL"]);
const INTERVAL: AttributeForm = number(1, 604_800);
const SUITES: AttributeForm = AttributeForm::WordList(&["NONE", "128_BIT", "192_BIT"]);

const ACTIVITY: NoEffect = NoEffect::new("activity and trace-route reports are not written");
const AUTO_DEFINITION: NoEffect = NoEffect::new("channels are not defined by themselves");
const EVENTS: NoEffect = NoEffect::new("events of this kind are not reported");
const TEXT: NoEffect = NoEffect::new("text of the queue manager itself is UTF-8");
const NETWORK: NoEffect =
    NoEffect::new("addresses are used as the configuration and CONNAME give them");
const COMMANDS: NoEffect =
    NoEffect::new("channels and commands are served whenever the queue manager runs");
const SWITCHES: NoEffect = NoEffect::new(
    "PUB and SUB of topics, as of SYSTEM.BASE.TOPIC, say who may publish and subscribe",
);
const TREE: NoEffect = NoEffect::new("nothing is kept of topics that nobody uses");
const HOST_NAMES: NoEffect =
    NoEffect::new("host names are not looked up: channel authentication records match addresses");
const SUITE_RULES: NoEffect =
    NoEffect::missed("TLS 1.2 and 1.3 with the suites of rustls are used, whatever it says");
const CERTIFIED_MODES: NoEffect =
    NoEffect::missed("there is no FIPS or Suite B mode; channels admit nobody while this is set");
const KEY_STORES: NoEffect = NoEffect::missed(
    "key stores are not read: certificates are those of the node's configuration ([tls])",
);
const REVOCATION: NoEffect = NoEffect::missed(
    "LDAP and OCSP servers are not queried (use tls.crl); channels admit nobody while this is set",
);

// Source: IBM MQ, "ALTER QMGR": defaults and ranges.
kept_rows! {
    QUEUE_MANAGER_KEPT;
    "ACCTCONO", QMGR, ON_OFF, "DISABLED", STATISTICS;
    "ACCTINT", QMGR, INTERVAL, "1800", STATISTICS;
    "ACCTMQI", QMGR, SWITCH, "OFF", STATISTICS;
    "ACCTQ", QMGR, SWITCH_ALL, "OFF", STATISTICS;
    "ACTIVREC", QMGR, REPORTS, "MSG", ACTIVITY;
    "ACTVCONO", QMGR, ON_OFF, "DISABLED", TRACES;
    "ACTVTRC", QMGR, SWITCH, "OFF", TRACES;
    "CCSID", QMGR, number(1, 65_535), "1208", TEXT;
    "CERTLABL", QMGR, text(64), "", USED;
    "CERTVPOL", QMGR, words(&["ANY", "RFC5280", "NONE"]), "ANY", CERTIFICATES;
    "CHAD", QMGR, ON_OFF, "DISABLED", AUTO_DEFINITION;
    "CHADEV", QMGR, ON_OFF, "DISABLED", AUTO_DEFINITION;
    "CHADEXIT", QMGR, text(128), "", EXITS;
    "CHLEV", QMGR, words(&["DISABLED", "ENABLED", "EXCEPTION"]), "DISABLED", USED;
    "CLWLDATA", QMGR, text(32), "", EXITS;
    "CLWLEXIT", QMGR, text(128), "", EXITS;
    "CLWLLEN", QMGR, NINES, "100", EXITS;
    "CLWLMRUC", QMGR, number(1, 999_999_999), "999999999", USED;
    "CLWLUSEQ", QMGR, words(&["LOCAL", "ANY"]), "LOCAL", USED;
    "CMDEV", QMGR, words(&["DISABLED", "ENABLED", "NODISPLAY"]), "DISABLED", EVENTS;
    "CONFIGEV", QMGR, ON_OFF, "DISABLED", EVENTS;
    "CONNAUTH", QMGR, NAME, "", USED;
    "CUSTOM", QMGR, text(128), "", CUSTOM;
    "DEFCLXQ", QMGR, words(&["SCTQ", "CHANNEL"]), "CHANNEL", CLUSTER_QUEUES;
    "IMGINTVL", QMGR, number_or("OFF", 1, 999_999_999), "60", MEDIA;
    "IMGLOGLN", QMGR, number_or("OFF", 1, 999_999_999), "OFF", MEDIA;
    "IMGRCOVO", QMGR, YES_NO, "YES", MEDIA;
    "IMGRCOVQ", QMGR, YES_NO, "YES", MEDIA;
    "IMGSCHED", QMGR, words(&["MANUAL", "AUTO"]), "MANUAL", MEDIA;
    "INITKEY", QMGR, AttributeForm::Secret, "", KEY_STORES;
    "IPADDRV", QMGR, words(&["IPV4", "IPV6"]), "IPV4", NETWORK;
    "KEYRPWD", QMGR, AttributeForm::Secret, "", KEY_STORES;
    "LOGGEREV", QMGR, ON_OFF, "DISABLED", EVENTS;
    "MONACLS", QMGR, words(&["QMGR", "OFF", "LOW", "MEDIUM", "HIGH"]), "QMGR", STATISTICS;
    "MONCHL", QMGR, LEVELS, "OFF", STATISTICS;
    "MONQ", QMGR, LEVELS, "OFF", STATISTICS;
    "OTELPCTL", QMGR, words(&["MANUAL", "AUTO"]), "MANUAL", TRACES;
    "OTELTRAC", QMGR, SWITCH_ALL, "OFF", TRACES;
    "PARENT", QMGR, AttributeForm::QueueManagerName, "", PUBLICATIONS;
    "PSCLUS", QMGR, ON_OFF, "ENABLED", PUBLICATIONS;
    "PSMODE", QMGR, words(&["ENABLED", "COMPAT", "DISABLED"]), "ENABLED", SWITCHES;
    "PSNPMSG", QMGR, words(&["DISCARD", "KEEP"]), "DISCARD", PUBLICATIONS;
    "PSNPRES", QMGR, words(&["NORMAL", "SAFE", "DISCARD", "KEEP"]), "NORMAL", PUBLICATIONS;
    "PSRTYCNT", QMGR, NINES, "5", PUBLICATIONS;
    "PSSYNCPT", QMGR, words(&["IFPER", "YES"]), "IFPER", PUBLICATIONS;
    "REPLICAS", QMGR, NODE_NAMES, "", USED;
    "REPOS", QMGR, NAME, "", REPOSITORIES;
    "REPOSNL", QMGR, NAME, "", REPOSITORIES;
    "REVDNS", QMGR, ON_OFF, "ENABLED", HOST_NAMES;
    "ROUTEREC", QMGR, REPORTS, "MSG", ACTIVITY;
    "SCHINIT", QMGR, START, "QMGR", COMMANDS;
    "SCMDSERV", QMGR, START, "QMGR", COMMANDS;
    "SSLCRLNL", QMGR, NAME, "", REVOCATION;
    "SSLCRYP", QMGR, AttributeForm::Secret, "", KEY_STORES;
    "SSLEV", QMGR, ON_OFF, "DISABLED", EVENTS;
    "SSLFIPS", QMGR, YES_NO, "NO", CERTIFIED_MODES;
    "SSLKEYR", QMGR, text(256), "", KEY_STORES;
    "SSLRKEYC", QMGR, NINES, "0", SUITE_RULES;
    "STATACLS", QMGR, words(&["QMGR", "OFF", "LOW", "MEDIUM", "HIGH"]), "QMGR", STATISTICS;
    "STATCHL", QMGR, LEVELS, "OFF", USED;
    "STATINT", QMGR, INTERVAL, "1800", USED;
    "STATMQI", QMGR, SWITCH, "OFF", STATISTICS;
    "STATQ", QMGR, SWITCH_ALL, "OFF", STATISTICS;
    "SUITEB", QMGR, SUITES, "NONE", CERTIFIED_MODES;
    "TREELIFE", QMGR, number(0, 604_000), "1800", TREE;
}
