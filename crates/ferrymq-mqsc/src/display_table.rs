//! What DISPLAY can show of what runs, and which words it knows.

use ferrymq_objects::{
    AmqpChannel, AttributeProblem, AttributeValue, KeptKind, MessageSpeed, ObjectClass, ObjectKind,
    any_channel_attribute, channel_rule_attribute, channel_rule_attributes,
    dead_letter_rule_attribute, dead_letter_rule_attributes, process_attribute, process_attributes,
    queue_manager_attribute, queue_manager_attributes, redelivery_attribute, redelivery_attributes,
};
use ferrymq_types::{ATTRIBUTE_MAX, UnitOfWorkId};

use crate::cluster_display;
use crate::holds::{HOLD_STATUS, LAST_ERROR};
use crate::replica_display::REPLICA_STATUS;
use crate::runtime_display::{
    CONNECTION_STATUS, HANDLE_STATUS, LISTENER_STATUS, QUEUE_MANAGER_STATUS,
};
use crate::statement::DisplayNoun;
use crate::status::{ChannelStatus, QueueStatus};
use crate::status_row::{
    Shown, StatusRow, date, number, of_spec, plain, status_rows, text, time, word, yes_no,
};
use crate::topic_display::{
    SUBSCRIPTION_RUNTIME, SUBSCRIPTION_STATUS, topic_status_word, topic_status_words,
};

/// The short-term and the long-term value.
fn averages(pair: [u64; 2]) -> Option<AttributeValue> {
    let [short, long] = pair;
    word(&format!("{short},{long}"))
}

fn luwid(id: UnitOfWorkId) -> Option<AttributeValue> {
    text(&id.to_string().to_ascii_uppercase())
}

status_rows! {
    QUEUE_STATUS: QueueStatus;
    "CURDEPTH", true, true, |s| number(s.current_depth);
    "DEAD", true, true, |s| number(s.dead);
    "DELAYED", true, true, |s| number(s.delayed);
    "FAULTED", false, true, |s| yes_no(s.faulted);
    "HELD", true, true, |s| number(s.held);
    "IPPROCS", true, true, |s| number(s.input_handles);
    "LGETDATE", false, true, |s| date(s.last_get);
    "LGETTIME", false, true, |s| time(s.last_get);
    "LPUTDATE", false, true, |s| date(s.last_put);
    "LPUTTIME", false, true, |s| time(s.last_put);
    "MSGAGE", true, true, |s| number(s.oldest_message_age_seconds.unwrap_or(0));
    "OPPROCS", true, true, |s| number(s.output_handles);
    "UNATTEND", true, true, |s| number(s.unattended);
    "UNCOM", false, true, |s| yes_no(s.uncommitted > 0);
}

/// What DISPLAY CHANNEL shows besides the definition: the number that a `RESET CHANNEL` asked for and that the next start sets.
pub(crate) const RESET_SEQUENCE: &str = "RESETSEQ";

/// Channels too, with attributes of their own.
const CLIENT_CONNECTION: ObjectKind = ObjectKind::Kept(KeptKind::ClientConnection);

/// What DISPLAY QLOCAL shows besides the definition.
pub(crate) const QUEUE_RUNTIME: [&str; 3] = ["CURDEPTH", "IPPROCS", "OPPROCS"];

/// `RPRODUCT` of a partner that says its release.
///
/// Source: IBM MQ, "DISPLAY CHSTATUS": four letters for each product.
const PRODUCT: &str = "FMQ";

// Headers are not compressed here, there are no exits, and keys are renewed by TLS itself: what IBM MQ says of these is always the same, and
// shown since programs read it.
status_rows! {
    CHANNEL_STATUS: ChannelStatus;
    "BATCHES", true, false, |s| number(s.batches);
    "BATCHSZ", true, false, |s| number(u64::from(s.batch_size?));
    "BATCHWND", true, false, |s| number(u64::from(s.batch_window?));
    "BUFSRCVD", true, false, |s| number(s.buffers_received);
    "BUFSSENT", true, false, |s| number(s.buffers_sent);
    "BYTSRCVD", true, false, |s| number(s.bytes_received);
    "BYTSSENT", true, false, |s| number(s.bytes_sent);
    "CHSTADA", false, false, |s| date(s.started);
    "CHSTATI", false, false, |s| time(s.started);
    "COMPHDR", false, false, |_| word("NONE,NONE");
    "COMPMSG", false, false, |s| {
        let [agreed, last] = s.message_compression?;
        word(&format!("{},{}", agreed.as_str(), last.as_str()))
    };
    "COMPRATE", false, false, |s| averages(s.compression_rate?);
    "COMPTIME", false, false, |s| averages(s.compression_time?);
    "CONNAME", false, true, |s| text(&s.connection_name);
    "CURLUWID", false, true, |s| luwid(s.current_luwid);
    "CURMSGS", true, true, |s| number(s.current_messages);
    "CURSEQNO", true, true, |s| number(s.current_sequence);
    "CURSHCNV", true, false, |s| number(s.conversations?);
    "EXITTIME", false, false, |_| averages([0; 2]);
    "HBINT", true, false, |s| number(u64::from(s.heartbeat_interval?));
    "INDOUBT", false, true, |s| yes_no(s.in_doubt);
    "JOBNAME", false, false, |s| text(&s.job);
    "KAINT", false, false, |s| Some(s.keep_alive.clone());
    "LOCLADDR", false, false, |s| text(&s.local_address);
    "LONGRTS", true, false, |s| number(s.long_retries_left?);
    "LSTLUWID", false, true, |s| luwid(s.last_luwid);
    "LSTMSGDA", false, false, |s| date(s.last_message);
    "LSTMSGTI", false, false, |s| time(s.last_message);
    "LSTSEQNO", true, true, |s| number(s.last_sequence);
    "MAXMSGL", true, false, |s| number(u64::from(s.max_message_length?));
    // There is no limit.
    "MAXSHCNV", true, false, |s| s.conversations.and_then(|_| number(u64::from(ATTRIBUTE_MAX)));
    "MCASTAT", false, false, |s| word(if s.mca_running { "RUNNING" } else { "NOT RUNNING" });
    "MCAUSER", false, false, |s| text(&s.user);
    "MSGS", true, false, |s| number(s.messages);
    "NETTIME", false, false, |s| averages(s.network_time?);
    "NPMSPEED", false, false, |s| word(match s.non_persistent_message_speed? {
        MessageSpeed::Fast => "FAST",
        MessageSpeed::Normal => "NORMAL",
    });
    "RAPPLTAG", false, false, |s| text(s.application.as_ref()?);
    "RPRODUCT", false, false, |s| text(if s.remote_version == 0 { "" } else { PRODUCT });
    "RQMNAME", false, true, |s| text(s.remote_queue_manager.as_ref().map_or("", AsRef::as_ref));
    "RVERSION", false, false, |s| text(&match s.remote_version {
        0 => String::new(),
        version => format!("{version:08}"),
    });
    "SECPROT", false, false, |s| word(s.security_protocol);
    "SHORTRTS", true, false, |s| number(s.short_retries_left?);
    "SSLCERTI", false, false, |s| text(&s.ssl_cert_issuer);
    "SSLCERTU", false, false, |s| text(if s.ssl_peer.is_empty() { "" } else { &s.user });
    "SSLCIPH", false, false, |s| text(&s.ssl_cipher);
    "SSLKEYDA", false, false, |_| date(None);
    "SSLKEYTI", false, false, |_| time(None);
    "SSLPEER", false, false, |s| text(&s.ssl_peer);
    "SSLRKEYS", true, false, |_| number(0);
    "STATUS", false, false, |s| word(s.state.word());
    "STOPREQ", false, false, |s| yes_no(s.stop_requested);
    "SUBSTATE", false, false, |s| word(&s.substate);
    "XBATCHSZ", false, false, |s| averages(s.average_batch_size?);
    "XMITQ", false, true, |s| text(s.transmission_queue.as_ref()?.as_str());
    "XQMSGSA", true, false, |s| number(s.messages_available?);
    "XQTIME", false, false, |s| averages(s.queue_time?);
}

/// Keywords of IBM MQ that we do not show. Source: IBM MQ, "DISPLAY QSTATUS", "DISPLAY QUEUE".
const QUEUE_STATUS_NOT_SUPPORTED: &[&str] = &[
    "CURFSIZE", "CURMAXFS", "MEDIALOG", "MONQ", "OPENTYPE", "QTIME",
];

/// What the status of a server-connection channel has: nothing of batches.
///
/// Source: IBM MQ, "DISPLAY CHSTATUS".
pub(crate) const SERVER_CONNECTION_STATUS: &[&str] = &[
    "BUFSRCVD", "BUFSSENT", "BYTSRCVD", "BYTSSENT", "CHSTADA", "CHSTATI", "COMPHDR", "COMPMSG",
    "CONNAME", "CURSHCNV", "EXITTIME", "JOBNAME", "KAINT", "LOCLADDR", "LSTMSGDA", "LSTMSGTI",
    "MAXSHCNV", "MCASTAT", "MCAUSER", "MSGS", "RAPPLTAG", "RPRODUCT", "RVERSION", "SECPROT",
    "SSLCERTI", "SSLCERTU", "SSLCIPH", "SSLKEYDA", "SSLKEYTI", "SSLPEER", "SSLRKEYS", "STATUS",
    "STOPREQ", "SUBSTATE",
];

/// Keywords of IBM MQ that we do not show: those of z/OS and of other types of channels, and how much is measured (all of it is).
/// Source: IBM MQ, "DISPLAY CHSTATUS".
const CHANNEL_STATUS_NOT_SUPPORTED: &[&str] = &[
    "CHLDISP", "MONCHL", "MONITOR", "PORT", "QMNAME", "STATCHL", "TPROOT",
];

/// Keywords of IBM MQ that we do not show: there are no processes, threads, installations and log extents to tell of. Source: IBM MQ,
/// "DISPLAY QMSTATUS", "DISPLAY CONN", "DISPLAY LSSTATUS".
const QUEUE_MANAGER_STATUS_NOT_SUPPORTED: &[&str] = &[
    "ARCHLOG", "ARCHSZ", "AUTOCLUS", "CURRLOG", "DATFSSZ", "DATFSUSE", "DATPATH", "HOSTNAME",
    "INSTDESC", "INSTNAME", "INSTPATH", "LDAPCONN", "LOGEXTSZ", "LOGFSSZ", "LOGFSUSE", "LOGINUSE",
    "LOGPATH", "LOGSTRDA", "LOGSTRL", "LOGSTRTI", "LOGUTIL", "MEDIALOG", "MEDIASZ", "QMFSSZ",
    "QMFSUSE", "RECLOG", "RECSZ", "REUSESZ", "STANDBY",
];
const CONNECTION_STATUS_NOT_SUPPORTED: &[&str] = &[
    "APPLDESC", "APPLTYPE", "ASTATE", "CLIENTID", "CONNOPTS", "CONNTAG", "EXTURID", "HSTATE",
    "OBJNAME", "OBJTYPE", "OPENOPTS", "PID", "QMURID", "READA", "TID", "UOWLOG", "UOWLOGDA",
    "UOWLOGTI", "UOWSTATE", "UOWSTDA", "UOWSTTI", "URTYPE",
];
const HANDLE_STATUS_NOT_SUPPORTED: &[&str] = &[
    "APPLDESC", "APPLTYPE", "ASTATE", "CONNTAG", "DEST", "DESTQMGR", "HSTATE", "OPENOPTS", "PID",
    "QMURID", "READA", "SUBID", "SUBNAME", "TID", "TOPICSTR", "URID", "URTYPE",
];
const LISTENER_STATUS_NOT_SUPPORTED: &[&str] = &[
    "ADAPTER", "BACKLOG", "CONTROL", "DESCR", "LOCLNAME", "NTBNAMES", "PID", "SESSIONS", "SOCKET",
    "TPNAME",
];

fn of_status<T>(
    rows: &'static [StatusRow<T>],
    not_supported: &[&str],
    word: &str,
) -> Result<Shown, AttributeProblem> {
    rows.iter()
        .find(|r| r.keyword == word)
        .map(|r| plain(r.keyword, r.number))
        .ok_or(if not_supported.contains(&word) {
            AttributeProblem::NotSupported
        } else {
            AttributeProblem::Unknown
        })
}

/// The attribute that `word` means in a DISPLAY of `noun`.
pub(crate) fn shown(noun: DisplayNoun, word: &str) -> Result<Shown, AttributeProblem> {
    match noun {
        DisplayNoun::Queue { .. } => match word {
            "CURDEPTH" => Ok(plain("CURDEPTH", true)),
            "IPPROCS" => Ok(plain("IPPROCS", true)),
            "OPPROCS" => Ok(plain("OPPROCS", true)),
            // CLUSINFO may follow.
            other => cluster_display::queue_shown(other),
        },
        DisplayNoun::ClusterQueue { .. } => cluster_display::queue_shown(word),
        DisplayNoun::ClusterQueueManager => cluster_display::member_shown(word),
        DisplayNoun::Channel { .. } => match word {
            "CHANNEL" => Ok(plain("CHANNEL", false)),
            "CHLTYPE" | "TYPE" => Ok(plain("CHLTYPE", false)),
            RESET_SEQUENCE => Ok(plain(RESET_SEQUENCE, false)),
            other => any_channel_attribute(other)
                .or_else(|problem| CLIENT_CONNECTION.attribute(other).map_err(|_| problem))
                .map(of_spec),
        },
        DisplayNoun::Process => match word {
            "PROCESS" => Ok(plain("PROCESS", false)),
            other => process_attribute(other).map(of_spec),
        },
        DisplayNoun::Redelivery { .. } => match word {
            "REDELIVERY" => Ok(plain("REDELIVERY", false)),
            other => redelivery_attribute(other).map(of_spec),
        },
        DisplayNoun::DeadLetterRule => match word {
            "DLQRULE" => Ok(plain("DLQRULE", false)),
            other => dead_letter_rule_attribute(other).map(of_spec),
        },
        DisplayNoun::ChannelRule { rule_type } => match word {
            "CHLAUTH" => Ok(plain("CHLAUTH", false)),
            "TYPE" => Ok(plain("TYPE", false)),
            "ALTDATE" => Ok(plain("ALTDATE", false)),
            "ALTTIME" => Ok(plain("ALTTIME", false)),
            other => channel_rule_attribute(rule_type, other).map(of_spec),
        },
        DisplayNoun::Kept { kind, .. } => match word {
            _ if word == kind.noun() => Ok(plain(kind.noun(), false)),
            _ if kind == KeptKind::Subscription && SUBSCRIPTION_RUNTIME.contains(&word) => {
                of_status(SUBSCRIPTION_STATUS, &[], word)
            }
            other => ObjectKind::Kept(kind).attribute(other).map(of_spec),
        },
        DisplayNoun::QueueManager => match word {
            "QMNAME" => Ok(plain("QMNAME", false)),
            other => queue_manager_attribute(other).map(of_spec),
        },
        DisplayNoun::QueueStatus => match word {
            "QUEUE" => Ok(plain("QUEUE", false)),
            "TYPE" => Ok(plain("TYPE", false)),
            other => of_status(HOLD_STATUS, &[], other)
                .or_else(|_| of_status(QUEUE_STATUS, QUEUE_STATUS_NOT_SUPPORTED, other)),
        },
        DisplayNoun::ChannelStatus { .. } => match word {
            "CHANNEL" => Ok(plain("CHANNEL", false)),
            "CHLTYPE" => Ok(plain("CHLTYPE", false)),
            LAST_ERROR => Ok(plain(LAST_ERROR, false)),
            other => of_status(HOLD_STATUS, &[], other)
                .or_else(|_| of_status(CHANNEL_STATUS, CHANNEL_STATUS_NOT_SUPPORTED, other)),
        },
        DisplayNoun::QueueManagerStatus => match word {
            "QMNAME" => Ok(plain("QMNAME", false)),
            other => of_status(REPLICA_STATUS, &[], other).or_else(|_| {
                of_status(
                    QUEUE_MANAGER_STATUS,
                    QUEUE_MANAGER_STATUS_NOT_SUPPORTED,
                    other,
                )
            }),
        },
        DisplayNoun::Connection => match word {
            "CONN" => Ok(plain("CONN", false)),
            other => of_status(CONNECTION_STATUS, CONNECTION_STATUS_NOT_SUPPORTED, other),
        },
        DisplayNoun::ConnectionHandles | DisplayNoun::QueueHandles => match word {
            "QUEUE" if noun == DisplayNoun::QueueHandles => Ok(plain("QUEUE", false)),
            other => of_status(HANDLE_STATUS, HANDLE_STATUS_NOT_SUPPORTED, other),
        },
        DisplayNoun::ListenerStatus => match word {
            "LISTENER" => Ok(plain("LISTENER", false)),
            other => of_status(LISTENER_STATUS, LISTENER_STATUS_NOT_SUPPORTED, other),
        },
        DisplayNoun::TopicStatus { view } => topic_status_word(view, word),
        DisplayNoun::SubscriptionStatus => match word {
            "SUB" => Ok(plain("SUB", false)),
            other => of_status(SUBSCRIPTION_STATUS, &[], other),
        },
    }
}

/// Every word that a DISPLAY of `noun` takes, for suggestions.
pub(crate) fn shown_words(noun: DisplayNoun) -> Vec<&'static str> {
    let of_kinds = |class: ObjectClass| {
        ObjectKind::ALL
            .into_iter()
            .filter(move |k| k.class() == class)
            .flat_map(|k| k.attributes().into_iter().map(|s| s.keyword))
    };
    let mut words = vec!["ALL", "WHERE"];
    match noun {
        DisplayNoun::Queue { .. } => {
            words.extend(QUEUE_RUNTIME);
            words.extend(["TYPE", "CLUSINFO"]);
            words.extend(of_kinds(ObjectClass::Queue));
        }
        DisplayNoun::ClusterQueue { .. } => words.extend(cluster_display::queue_words()),
        DisplayNoun::ClusterQueueManager => words.extend(cluster_display::member_words()),
        DisplayNoun::Channel { .. } => {
            words.extend(["CHLTYPE", RESET_SEQUENCE]);
            words.extend(of_kinds(ObjectClass::Channel));
            words.extend(AmqpChannel::attributes().iter().map(|s| s.keyword));
            words.extend(CLIENT_CONNECTION.attributes().iter().map(|s| s.keyword));
        }
        DisplayNoun::Process => words.extend(process_attributes().map(|s| s.keyword)),
        DisplayNoun::Redelivery { .. } => {
            words.push("EFFECTIVE");
            words.extend(redelivery_attributes().map(|s| s.keyword));
        }
        DisplayNoun::DeadLetterRule => {
            words.extend(dead_letter_rule_attributes().map(|s| s.keyword));
        }
        DisplayNoun::ChannelRule { rule_type } => {
            words.extend(["TYPE", "MATCH", "ALTDATE", "ALTTIME"]);
            words.extend(channel_rule_attributes(rule_type).map(|s| s.keyword));
        }
        DisplayNoun::Kept { kind, .. } => {
            let all = ObjectKind::Kept(kind).attributes();
            words.extend(all.into_iter().map(|s| s.keyword));
        }
        DisplayNoun::QueueManager => words.extend(queue_manager_attributes().map(|s| s.keyword)),
        DisplayNoun::QueueStatus => {
            words.extend(QUEUE_STATUS.iter().map(|r| r.keyword));
            words.extend(HOLD_STATUS.iter().map(|r| r.keyword));
        }
        DisplayNoun::ChannelStatus { .. } => {
            words.extend(["CURRENT", "SAVED", "SHORT", LAST_ERROR]);
            words.extend(HOLD_STATUS.iter().map(|r| r.keyword));
            words.extend(CHANNEL_STATUS.iter().map(|r| r.keyword));
        }
        DisplayNoun::TopicStatus { view } => {
            words.push("TYPE");
            words.extend(topic_status_words(view));
        }
        DisplayNoun::QueueManagerStatus => {
            words.extend(QUEUE_MANAGER_STATUS.iter().map(|r| r.keyword));
            words.extend(REPLICA_STATUS.iter().map(|r| r.keyword));
        }
        DisplayNoun::Connection => words.extend(CONNECTION_STATUS.iter().map(|r| r.keyword)),
        DisplayNoun::ConnectionHandles | DisplayNoun::QueueHandles => {
            words.extend(HANDLE_STATUS.iter().map(|r| r.keyword));
        }
        DisplayNoun::ListenerStatus => words.extend(LISTENER_STATUS.iter().map(|r| r.keyword)),
        DisplayNoun::SubscriptionStatus => {
            words.extend(SUBSCRIPTION_STATUS.iter().map(|r| r.keyword));
        }
    }
    words
}
