//! Default objects of IBM MQ that FerryMQ does not use. Every queue manager has them, so that scripts which name them run unchanged.
//!
//! The list belongs to a command version and must not change (docs/adr/0005).

use crate::kind::{KeptKind, ObjectKind};

/// Keywords and values that differ from the built-in defaults.
pub(super) type Settings = &'static [(&'static str, &'static str)];

/// An upgrade must not open a way in, even where CHLAUTH is disabled.
const ADMITS_NOBODY: Settings = &[
    ("SSLCIPH", "ANY_TLS12_OR_HIGHER"),
    ("SSLCAUTH", "REQUIRED"),
    ("SSLPEER", "CN=nobody,OU=nobody,O=nobody"),
];

pub(super) const PLACEHOLDERS: &[(ObjectKind, Settings, &[&str])] = &[
    (
        ObjectKind::LocalQueue,
        &[],
        &[
            "SYSTEM.ADMIN.ACCOUNTING.QUEUE",
            "SYSTEM.ADMIN.ACTIVITY.QUEUE",
            "SYSTEM.ADMIN.COMMAND.EVENT",
            "SYSTEM.ADMIN.CONFIG.EVENT",
            "SYSTEM.ADMIN.LOGGER.EVENT",
            "SYSTEM.ADMIN.PUBSUB.EVENT",
            "SYSTEM.ADMIN.TRACE.ACTIVITY.QUEUE",
            "SYSTEM.ADMIN.TRACE.ROUTE.QUEUE",
            "SYSTEM.AMQP.COMMAND.QUEUE",
            "SYSTEM.AUTH.DATA.QUEUE",
            "SYSTEM.BROKER.ADMIN.STREAM",
            "SYSTEM.BROKER.CONTROL.QUEUE",
            "SYSTEM.BROKER.DEFAULT.STREAM",
            "SYSTEM.BROKER.INTER.BROKER.COMMUNICATIONS",
            "SYSTEM.CHANNEL.SYNCQ",
            "SYSTEM.CHLAUTH.DATA.QUEUE",
            "SYSTEM.CICS.INITIATION.QUEUE",
            "SYSTEM.CLUSTER.COMMAND.QUEUE",
            "SYSTEM.CLUSTER.HISTORY.QUEUE",
            "SYSTEM.CLUSTER.REPOSITORY.QUEUE",
            "SYSTEM.DDELAY.LOCAL.QUEUE",
            "SYSTEM.DOTNET.XARECOVERY.QUEUE",
            "SYSTEM.DURABLE.SUBSCRIBER.QUEUE",
            "SYSTEM.HIERARCHY.STATE",
            "SYSTEM.INTER.QMGR.CONTROL",
            "SYSTEM.INTER.QMGR.FANREQ",
            "SYSTEM.INTER.QMGR.PUBS",
            "SYSTEM.INTERNAL.REPLY.QUEUE",
            "SYSTEM.INTERNAL.REQUEST.QUEUE",
            "SYSTEM.PENDING.DATA.QUEUE",
            "SYSTEM.PROTECTION.ERROR.QUEUE",
            "SYSTEM.PROTECTION.POLICY.QUEUE",
            "SYSTEM.SELECTION.EVALUATION.QUEUE",
            "SYSTEM.SELECTION.VALIDATION.QUEUE",
        ],
    ),
    // Nothing reads these two: a put fails instead of waiting for ever.
    (
        ObjectKind::LocalQueue,
        &[("PUT", "DISABLED")],
        &["SYSTEM.ADMIN.COMMAND.QUEUE"],
    ),
    (
        ObjectKind::LocalQueue,
        &[("PUT", "DISABLED"), ("USAGE", "XMITQ")],
        &["SYSTEM.CLUSTER.TRANSMIT.QUEUE"],
    ),
    (
        ObjectKind::ModelQueue,
        &[],
        &["SYSTEM.MQEXPLORER.REPLY.MODEL", "SYSTEM.REST.REPLY.QUEUE"],
    ),
    (
        ObjectKind::ModelQueue,
        &[("DEFTYPE", "PERMDYN")],
        &[
            "SYSTEM.CLUSTER.TRANSMIT.MODEL.QUEUE",
            "SYSTEM.JMS.MODEL.QUEUE",
            "SYSTEM.JMS.TEMPQ.MODEL",
            "SYSTEM.MQSC.REPLY.QUEUE",
        ],
    ),
    (
        ObjectKind::ReceiverChannel,
        ADMITS_NOBODY,
        &["SYSTEM.AUTO.RECEIVER"],
    ),
    (
        ObjectKind::ServerConnectionChannel,
        ADMITS_NOBODY,
        &["SYSTEM.AUTO.SVRCONN"],
    ),
    (
        ObjectKind::Kept(KeptKind::NameList),
        &[],
        &[
            "SYSTEM.QPUBSUB.QUEUE.NAMELIST",
            "SYSTEM.QPUBSUB.SUBPOINT.NAMELIST",
        ],
    ),
    (
        ObjectKind::Kept(KeptKind::Topic),
        &[],
        &[
            "SYSTEM.ADMIN.TOPIC",
            "SYSTEM.BROKER.ADMIN.STREAM",
            "SYSTEM.BROKER.DEFAULT.STREAM",
            "SYSTEM.BROKER.DEFAULT.SUBPOINT",
        ],
    ),
];

/// Whether an object of this name exists only for the sake of IBM MQ scripts.
#[must_use]
pub fn is_placeholder(name: &str) -> bool {
    // The channels save their state on that queue.
    name != "SYSTEM.CHANNEL.SYNCQ"
        && PLACEHOLDERS
            .iter()
            .any(|(_, _, names)| names.contains(&name))
}
