//! The kinds of objects that are kept and shown, a table each.

use ferrymq_types::{DESCRIPTION_LENGTH_MAX, MESSAGE_LENGTH_MAX};

use crate::channel_kept::{EXIT, HEADERS, MESSAGES};
use crate::kept::forms::{NINES, ON_OFF, YES_NO, number, number_or, text, words};
use crate::kept::reasons::MULTICAST;
use crate::kept::{KeptRow, NoEffect, kept_rows};
use crate::kept_topics::{SUBSCRIPTION, TOPIC};
use crate::{AttributeForm, KeptKind, KindMessages, ObjectKind};

/// A kind of object.
pub(crate) struct KindTable {
    pub(crate) noun: &'static str,
    /// The attribute that says of which type an object is.
    pub(crate) type_keyword: Option<&'static str>,
    /// The objects that new ones take from what they do not say, by their type; a new queue manager has them.
    pub(crate) defaults: &'static [(&'static str, &'static str)],
    /// In the order of display.
    pub(crate) rows: &'static [KeptRow],
    pub(crate) messages: KindMessages,
    pub(crate) no_effect: NoEffect,
}

impl KindTable {
    pub(crate) const fn of(kind: KeptKind) -> &'static Self {
        match kind {
            KeptKind::NameList => &NAME_LIST,
            KeptKind::Listener => &LISTENER,
            KeptKind::Service => &SERVICE,
            KeptKind::AuthenticationInformation => &AUTHENTICATION_INFORMATION,
            KeptKind::CommunicationInformation => &COMMUNICATION_INFORMATION,
            KeptKind::Policy => &POLICY,
            KeptKind::Topic => &TOPIC,
            KeptKind::Subscription => &SUBSCRIPTION,
            KeptKind::ClientConnection => &CLIENT_CONNECTION,
        }
    }
}

const DESCRIPTION: AttributeForm = text(DESCRIPTION_LENGTH_MAX);

const LISTS: NoEffect = NoEffect::new("only CLUSNL looks a name list up");

/// Source: IBM MQ, "DEFINE NAMELIST": 256 names.
static NAME_LIST: KindTable = KindTable {
    noun: "NAMELIST",
    type_keyword: None,
    defaults: &[("", "SYSTEM.DEFAULT.NAMELIST")],
    rows: NAME_LIST_ROWS,
    messages: KindMessages {
        created: ("AMQ8552I", "FerryMQ namelist created."),
        changed: ("AMQ8551I", "FerryMQ namelist changed."),
        deleted: ("AMQ8553I", "FerryMQ namelist deleted."),
        displayed: "AMQ8550I: Display namelist details.",
    },
    no_effect: LISTS,
};

const L: &[ObjectKind] = &[ObjectKind::Kept(KeptKind::NameList)];
const NAMES: AttributeForm = AttributeForm::List {
    items: 256,
    item: 48,
};

kept_rows! {
    NAME_LIST_ROWS;
    "NAMES", L, NAMES, "", LISTS;
    "DESCR", L, DESCRIPTION, "", LISTS;
}

const LISTENERS: NoEffect = NoEffect::missed(
    "a node listens where its configuration says (listen.mq), for all of its queue managers",
);

/// Source: IBM MQ, "DEFINE LISTENER".
static LISTENER: KindTable = KindTable {
    noun: "LISTENER",
    type_keyword: Some("TRPTYPE"),
    defaults: &[("TCP", "SYSTEM.DEFAULT.LISTENER.TCP")],
    rows: LISTENER_ROWS,
    messages: KindMessages {
        created: ("AMQ8626I", "FerryMQ listener created."),
        changed: ("AMQ8623I", "FerryMQ listener changed."),
        deleted: ("AMQ8628I", "FerryMQ listener deleted."),
        displayed: "AMQ8630I: Display listener information details.",
    },
    no_effect: LISTENERS,
};

const S: &[ObjectKind] = &[ObjectKind::Kept(KeptKind::Listener)];
const CONTROL: AttributeForm = words(&["MANUAL", "QMGR", "STARTONLY"]);
const PORT: AttributeForm = number(0, 65_535);

kept_rows! {
    LISTENER_ROWS;
    "CONTROL", S, CONTROL, "MANUAL", LISTENERS;
    "TRPTYPE", S, words(&["TCP"]), "TCP", LISTENERS;
    "PORT", S, PORT, "0", LISTENERS;
    "IPADDR", S, text(48), "", LISTENERS;
    "BACKLOG", S, NINES, "0", LISTENERS;
    "DESCR", S, DESCRIPTION, "", LISTENERS;
}

const PROGRAMS: NoEffect =
    NoEffect::missed("a queue manager starts no programs; the operating system can");

/// Source: IBM MQ, "DEFINE SERVICE".
static SERVICE: KindTable = KindTable {
    noun: "SERVICE",
    type_keyword: None,
    defaults: &[("", "SYSTEM.DEFAULT.SERVICE")],
    rows: SERVICE_ROWS,
    messages: KindMessages {
        created: ("AMQ8625I", "FerryMQ service created."),
        changed: ("AMQ8622I", "FerryMQ service changed."),
        deleted: ("AMQ8627I", "FerryMQ service deleted."),
        displayed: "AMQ8629I: Display service information details.",
    },
    no_effect: PROGRAMS,
};

const P: &[ObjectKind] = &[ObjectKind::Kept(KeptKind::Service)];
const COMMAND: AttributeForm = text(255);

kept_rows! {
    SERVICE_ROWS;
    "CONTROL", P, CONTROL, "MANUAL", PROGRAMS;
    "SERVTYPE", P, words(&["COMMAND", "SERVER"]), "COMMAND", PROGRAMS;
    "STARTCMD", P, COMMAND, "", PROGRAMS;
    "STARTARG", P, COMMAND, "", PROGRAMS;
    "STOPCMD", P, COMMAND, "", PROGRAMS;
    "STOPARG", P, COMMAND, "", PROGRAMS;
    "STDOUT", P, COMMAND, "", PROGRAMS;
    "STDERR", P, COMMAND, "", PROGRAMS;
    "DESCR", P, DESCRIPTION, "", PROGRAMS;
}

/// Source: IBM MQ, "DEFINE AUTHINFO".
static AUTHENTICATION_INFORMATION: KindTable = KindTable {
    noun: "AUTHINFO",
    type_keyword: Some("AUTHTYPE"),
    defaults: &[
        ("CRLLDAP", "SYSTEM.DEFAULT.AUTHINFO.CRLLDAP"),
        ("OCSP", "SYSTEM.DEFAULT.AUTHINFO.OCSP"),
        ("IDPWOS", "SYSTEM.DEFAULT.AUTHINFO.IDPWOS"),
        ("IDPWLDAP", "SYSTEM.DEFAULT.AUTHINFO.IDPWLDAP"),
    ],
    rows: AUTHENTICATION_INFORMATION_ROWS,
    messages: KindMessages {
        created: (
            "AMQ8563I",
            "FerryMQ authentication information object created.",
        ),
        changed: ("AMQ8567I", "FerryMQ authentication information changed."),
        deleted: (
            "AMQ8564I",
            "FerryMQ authentication information object deleted.",
        ),
        displayed: "AMQ8566I: Display authentication information details.",
    },
    no_effect: NoEffect::HAS_ONE,
};

const A: &[ObjectKind] = &[ObjectKind::Kept(KeptKind::AuthenticationInformation)];
const TYPES: AttributeForm = words(&["CRLLDAP", "OCSP", "IDPWOS", "IDPWLDAP"]);
const CHECK: AttributeForm = words(&["NONE", "OPTIONAL", "REQDADM", "REQUIRED"]);
const GROUPS: AttributeForm = words(&["OS", "SEARCHGRP", "SEARCHUSR", "SRCHGRPSN"]);
const USERS: &[&str] = &["IDPWOS", "IDPWLDAP"];
const OS: &[&str] = &["IDPWOS"];
const LDAP: &[&str] = &["IDPWLDAP"];
const SERVERS: &[&str] = &["CRLLDAP", "IDPWLDAP"];
const OCSP: &[&str] = &["OCSP"];
const DIRECTORIES: NoEffect = NoEffect::new("LDAP is not supported");
const EXTERNAL_CHECKS: NoEffect = NoEffect::missed(
    "LDAP, PAM and OCSP are not supported; connections that depend on this object are refused",
);

kept_rows! {
    AUTHENTICATION_INFORMATION_ROWS;
    "AUTHTYPE", A, TYPES, "CRLLDAP", USED;
    "ADOPTCTX", A, YES_NO, "YES", USED, USERS;
    "AUTHENMD", A, words(&["OS", "PAM"]), "OS", EXTERNAL_CHECKS, OS;
    "AUTHORMD", A, GROUPS, "OS", DIRECTORIES, LDAP;
    "BASEDNG", A, text(1024), "", DIRECTORIES, LDAP;
    "BASEDNU", A, text(1024), "", DIRECTORIES, LDAP;
    "CHCKCLNT", A, CHECK, "REQDADM", USED, USERS;
    "CHCKLOCL", A, CHECK, "OPTIONAL", USED, USERS;
    "CLASSGRP", A, text(128), "", DIRECTORIES, LDAP;
    "CLASSUSR", A, text(128), "", DIRECTORIES, LDAP;
    "CONNAME", A, AttributeForm::ConnectionName, "", EXTERNAL_CHECKS, SERVERS;
    "DESCR", A, DESCRIPTION, "", USED;
    "FAILDLAY", A, number(0, 60), "1", USED, USERS;
    "FINDGRP", A, text(128), "", DIRECTORIES, LDAP;
    "GRPFIELD", A, text(128), "", DIRECTORIES, LDAP;
    "LDAPPWD", A, AttributeForm::Secret, "", DIRECTORIES, SERVERS;
    "LDAPUSER", A, text(1024), "", DIRECTORIES, SERVERS;
    "NESTGRP", A, YES_NO, "NO", DIRECTORIES, LDAP;
    "OCSPURL", A, text(256), "", EXTERNAL_CHECKS, OCSP;
    "SECCOMM", A, words(&["NO", "YES", "ANON"]), "NO", DIRECTORIES, LDAP;
    "SHORTUSR", A, text(128), "", DIRECTORIES, LDAP;
    "USRFIELD", A, text(128), "", DIRECTORIES, LDAP;
}

/// Source: IBM MQ, "DEFINE COMMINFO". The message ids are our own.
static COMMUNICATION_INFORMATION: KindTable = KindTable {
    noun: "COMMINFO",
    type_keyword: Some("TYPE"),
    defaults: &[("MULTICAST", "SYSTEM.DEFAULT.COMMINFO.MULTICAST")],
    rows: COMMUNICATION_INFORMATION_ROWS,
    messages: KindMessages {
        created: (
            "FMQ8020I",
            "FerryMQ communication information object created.",
        ),
        changed: (
            "FMQ8021I",
            "FerryMQ communication information object changed.",
        ),
        deleted: (
            "FMQ8022I",
            "FerryMQ communication information object deleted.",
        ),
        displayed: "FMQ8023I: Display communication information details.",
    },
    no_effect: MULTICAST,
};

const C: &[ObjectKind] = &[ObjectKind::Kept(KeptKind::CommunicationInformation)];
const ENCODING: AttributeForm = AttributeForm::NumberOrWords {
    words: &["ASPUB", "NORMAL", "REVERSED", "S390", "TNS"],
    min: 0,
    max: 999_999_999,
};

kept_rows! {
    COMMUNICATION_INFORMATION_ROWS;
    "TYPE", C, words(&["MULTICAST"]), "MULTICAST", MULTICAST;
    "BRIDGE", C, ON_OFF, "ENABLED", MULTICAST;
    "CCSID", C, number_or("ASPUB", 1, 65_535), "ASPUB", MULTICAST;
    "COMMEV", C, words(&["DISABLED", "ENABLED", "EXCEPTION"]), "DISABLED", MULTICAST;
    "DESCR", C, DESCRIPTION, "", MULTICAST;
    "ENCODING", C, ENCODING, "ASPUB", MULTICAST;
    "GRPADDR", C, text(264), "239.0.0.0", MULTICAST;
    "MCHBINT", C, number(0, 999_999), "20000", MULTICAST;
    "MCPROP", C, words(&["ALL", "REPLY", "USER", "NONE", "COMPAT"]), "ALL", MULTICAST;
    "MONINT", C, number(0, 999_999), "60", MULTICAST;
    "MSGHIST", C, NINES, "100", MULTICAST;
    "NSUBHIST", C, words(&["NONE", "ALL"]), "NONE", MULTICAST;
    "PORT", C, PORT, "1414", MULTICAST;
}

const PROTECTION: NoEffect = NoEffect::missed(
    "messages are neither signed nor encrypted by policies; applications cannot open a queue whose policy requires either",
);

/// Source: IBM MQ, "SET POLICY". The message ids are our own.
static POLICY: KindTable = KindTable {
    noun: "POLICY",
    type_keyword: None,
    defaults: &[],
    rows: POLICY_ROWS,
    messages: KindMessages {
        created: ("FMQ8024I", "FerryMQ security policy set."),
        changed: ("FMQ8024I", "FerryMQ security policy set."),
        deleted: ("FMQ8025I", "FerryMQ security policy deleted."),
        displayed: "FMQ8026I: Display security policy details.",
    },
    no_effect: PROTECTION,
};

const Y: &[ObjectKind] = &[ObjectKind::Kept(KeptKind::Policy)];
const SIGNATURES: AttributeForm = words(&["NONE", "MD5", "SHA1", "SHA256", "SHA384", "SHA512"]);
const CIPHERS: AttributeForm = words(&["NONE", "RC2", "DES", "3DES", "AES128", "AES256"]);
const SUBJECTS: AttributeForm = AttributeForm::List {
    items: 256,
    item: 1024,
};
const REUSE: AttributeForm = AttributeForm::NumberOrWords {
    words: &["DISABLED", "UNLIMITED"],
    min: 1,
    max: 9_999_999,
};

kept_rows! {
    POLICY_ROWS;
    "SIGNALG", Y, SIGNATURES, "NONE", PROTECTION;
    "ENCALG", Y, CIPHERS, "NONE", PROTECTION;
    "SIGNER", Y, SUBJECTS, "", PROTECTION;
    "RECIP", Y, SUBJECTS, "", PROTECTION;
    "KEYREUSE", Y, REUSE, "DISABLED", PROTECTION;
    "ENFORCE", Y, AttributeForm::Flag, "ENFORCE", PROTECTION;
}

const CLIENTS: NoEffect = NoEffect::missed(
    "it is left out of the client channel definition table, because no FerryMQ client uses it",
);

/// It shares its noun with the other channels, but not their name space.
///
/// Source: IBM MQ, "DEFINE CHANNEL", client-connection channel.
static CLIENT_CONNECTION: KindTable = KindTable {
    noun: "CLNTCONN",
    type_keyword: None,
    defaults: &[("", "SYSTEM.DEF.CLNTCONN")],
    rows: CLIENT_CONNECTION_ROWS,
    messages: KindMessages {
        created: ("AMQ8014I", "FerryMQ channel created."),
        changed: ("AMQ8016I", "FerryMQ channel changed."),
        deleted: ("AMQ8015I", "FerryMQ channel deleted."),
        displayed: "AMQ8414I: Display Channel details.",
    },
    no_effect: NoEffect::HAS_ONE,
};

const N: &[ObjectKind] = &[ObjectKind::Kept(KeptKind::ClientConnection)];
const RECONNECTION: AttributeForm = words(&["NO", "YES", "QMGR", "DISABLED"]);

kept_rows! {
    CLIENT_CONNECTION_ROWS;
    "AFFINITY", N, words(&["PREFERRED", "NONE"]), "PREFERRED", USED;
    "CERTLABL", N, text(64), "", USED;
    "CLNTWGHT", N, number(0, 99), "0", USED;
    "COMPHDR", N, HEADERS, "NONE", CLIENTS;
    "COMPMSG", N, MESSAGES, "NONE", CLIENTS;
    "CONNAME", N, AttributeForm::ConnectionName, "", USED;
    "DEFRECON", N, RECONNECTION, "NO", USED;
    "DESCR", N, DESCRIPTION, "", USED;
    "HBINT", N, number(0, 999_999), "300", CLIENTS;
    "KAINT", N, number_or("AUTO", 0, 99_999), "AUTO", CLIENTS;
    "LOCLADDR", N, text(48), "", CLIENTS;
    "MAXMSGL", N, number(0, MESSAGE_LENGTH_MAX as u64), "4194304", USED;
    "MODENAME", N, text(8), "", CLIENTS;
    "PASSWORD", N, AttributeForm::Secret, "", CLIENTS;
    "QMNAME", N, text(48), "", USED;
    "RCVDATA", N, EXIT, "", CLIENTS;
    "RCVEXIT", N, EXIT, "", CLIENTS;
    "SCYDATA", N, text(32), "", CLIENTS;
    "SCYEXIT", N, EXIT, "", CLIENTS;
    "SENDDATA", N, EXIT, "", CLIENTS;
    "SENDEXIT", N, EXIT, "", CLIENTS;
    "SHARECNV", N, NINES, "10", CLIENTS;
    "SSLCIPH", N, text(64), "", USED;
    "SSLPEER", N, text(1024), "", USED;
    "TPNAME", N, text(64), "", CLIENTS;
    "TRPTYPE", N, words(&["TCP"]), "TCP", USED;
    "USERID", N, text(12), "", CLIENTS;
}
