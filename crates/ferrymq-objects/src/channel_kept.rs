//! Attributes of channels that are kept and have no effect, and those that few channels have.

use crate::AttributeForm;
use crate::channel_table::{
    CALLING, CLUSTER, CONNECTION, EVERY, MESSAGE, ONLY_SENDING, RECEIVER, SENDER,
};
use crate::kept::forms::{NINES, YES_NO, number, number_or, text, words};
use crate::kept::reasons::{EXITS, STATISTICS};
use crate::kept::{NoEffect, kept_rows};

const RANK: AttributeForm = number(0, 9);
pub(crate) const HEADERS: AttributeForm = AttributeForm::WordList(&["NONE", "SYSTEM"]);
pub(crate) const MESSAGES: AttributeForm = AttributeForm::WordList(&[
    "NONE", "RLE", "ZLIBFAST", "ZLIBHIGH", "LZ4FAST", "LZ4HIGH", "ANY",
]);
const LEVELS: AttributeForm = words(&["QMGR", "OFF", "LOW", "MEDIUM", "HIGH"]);

/// Longest name of a user exit with its library, and longest data for it, in characters.
pub(crate) const EXIT: AttributeForm = text(999);

const COMPRESSION: NoEffect =
    NoEffect::new("headers are small here: the data of messages is compressed (COMPMSG)");
const OF_APPLICATIONS: NoEffect = NoEffect::new("what applications send is not compressed");
/// Source: IBM MQ, "Keepalive Interval (KAINT)": outside z/OS it is stored and no more, and `HBINT` does what it is for.
const KEEP_ALIVE: NoEffect = NoEffect::new(
    "every connection is kept alive, and HBINT says how soon a dead partner is noticed",
);
const ADDRESSES: NoEffect = NoEffect::new("the operating system chooses the local address");
const TASKS: NoEffect = NoEffect::new("every channel is a task of the node");
const TRANSPORTS: NoEffect = NoEffect::new("there is one transport");
const PROPERTIES: NoEffect = NoEffect::new("properties always travel with their message");
const SHARING: NoEffect = NoEffect::new("a connection carries as many sessions as it is given");
const POLICIES: NoEffect = NoEffect::missed(
    "no policy signs or encrypts messages; the channel admits nobody while this is set",
);
const GUARDING_EXITS: NoEffect =
    NoEffect::missed("user exits are not called; the channel admits nobody while this is set");

// Source: IBM MQ, "DEFINE CHANNEL": defaults and ranges by channel type.
kept_rows! {
    CHANNEL_KEPT;
    "CERTLABL", EVERY, text(64), "", USED;
    "CLUSNL", CLUSTER, AttributeForm::ObjectName, "", USED;
    "CLUSTER", CLUSTER, AttributeForm::ObjectName, "", USED;
    "CLWLPRTY", CLUSTER, RANK, "0", USED;
    "CLWLRANK", CLUSTER, RANK, "0", USED;
    "CLWLWGHT", CLUSTER, number(1, 99), "50", USED;
    "COMPHDR", EVERY, HEADERS, "NONE", COMPRESSION;
    "COMPMSG", CONNECTION, MESSAGES, "NONE", OF_APPLICATIONS;
    "CONVERT", SENDER, YES_NO, "NO", USED;
    "DISCINT", CONNECTION, number(0, 999_999), "0", SHARING;
    "KAINT", EVERY, number_or("AUTO", 0, 99_999), "AUTO", KEEP_ALIVE;
    "LOCLADDR", CALLING, text(48), "", ADDRESSES;
    "MCANAME", MESSAGE, text(20), "", TASKS;
    "MCATYPE", CALLING, words(&["PROCESS", "THREAD"]), "PROCESS", TASKS;
    "MCAUSER", ONLY_SENDING, text(64), "", TASKS;
    "MODENAME", CALLING, text(8), "", TRANSPORTS;
    "MONCHL", EVERY, LEVELS, "QMGR", STATISTICS;
    "MRDATA", RECEIVER, text(32), "", EXITS;
    "MREXIT", RECEIVER, EXIT, "", EXITS;
    "MSGDATA", MESSAGE, EXIT, "", EXITS;
    "MSGEXIT", MESSAGE, EXIT, "", GUARDING_EXITS;
    "NETPRTY", CLUSTER, RANK, "0", USED;
    "PASSWORD", CALLING, AttributeForm::Secret, "", TRANSPORTS;
    "PROPCTL", SENDER, words(&["COMPAT", "NONE", "ALL", "FORCE", "V6COMPAT"]), "COMPAT", PROPERTIES;
    "RCVDATA", EVERY, EXIT, "", EXITS;
    "RCVEXIT", EVERY, EXIT, "", GUARDING_EXITS;
    "SCYDATA", EVERY, text(32), "", EXITS;
    "SCYEXIT", EVERY, EXIT, "", GUARDING_EXITS;
    "SENDDATA", EVERY, EXIT, "", EXITS;
    "SENDEXIT", EVERY, EXIT, "", GUARDING_EXITS;
    "SHARECNV", CONNECTION, NINES, "10", SHARING;
    "SPLPROT", MESSAGE, words(&["PASSTHRU", "REMOVE", "ASPOLICY"]), "PASSTHRU", POLICIES;
    "STATCHL", MESSAGE, LEVELS, "QMGR", USED;
    "TPNAME", CALLING, text(64), "", TRANSPORTS;
    "USERID", CALLING, text(12), "", TRANSPORTS;
}
