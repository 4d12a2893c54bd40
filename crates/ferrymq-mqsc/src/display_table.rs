//! What DISPLAY can show of what runs, and which words it knows.

use ferrymq_objects::status::{Averages, ChannelStatus, MEGABYTE, QueueStatistics, shown_number};
use ferrymq_objects::{
    AttributeProblem, AttributeValue, KeptKind, ObjectKind, channel_rule_attribute,
    channel_rule_attributes, queue_manager_attribute, queue_manager_attributes,
};
use ferrymq_types::{ATTRIBUTE_MAX, Timestamp, UnitOfWorkId};

use crate::cluster_display::{MEMBER, QUEUE_PLACE};
use crate::holds::HOLD_STATUS;

use crate::runtime_display::{
    CONNECTION_STATUS, HANDLE_STATUS, LISTENER_STATUS, QUEUE_MANAGER_STATUS, REPLICA_STATUS,
};
use crate::statement::{ApplicationView, DisplayNoun};
use crate::status::ChannelInstance;
use crate::status_row::{
    Shown, date, keywords, number, of_spec, plain, status_rows, text, time, word, yes_no,
};
use crate::topic_display::{
    SUBSCRIPTION_RUNTIME, SUBSCRIPTION_STATUS, TOPIC_STATUS_NOT_SUPPORTED, topic_keywords,
};

/// The short-term and the long-term value.
fn averages(of: Averages) -> Option<AttributeValue> {
    let [short, long] = of.get();
    word(&format!("{short},{long}"))
}

/// The status of an instance that has an agent, and with it negotiated values.
fn agent(instance: &ChannelInstance) -> Option<&ChannelStatus> {
    instance.has_agent.then_some(&instance.status)
}

/// The same of one that sends.
fn sender(instance: &ChannelInstance) -> Option<&ChannelStatus> {
    agent(instance).filter(|it| it.transmission_queue.is_some())
}

fn luwid(id: UnitOfWorkId) -> Option<AttributeValue> {
    text(&id.to_string().to_ascii_uppercase())
}

status_rows! {
    QUEUE_STATUS: (QueueStatistics, Timestamp);
    "CURDEPTH", true, true, |(s, _)| number(s.depth);
    "CURFSIZE", true, true, |(s, _)| number(s.bytes.div_ceil(MEGABYTE));
    "DEAD", true, true, |(s, _)| number(s.dead);
    "DELAYED", true, true, |(s, _)| number(s.delayed);
    "FAULTED", false, true, |(s, _)| yes_no(s.faulted);
    "HELD", true, true, |(s, _)| number(s.held);
    "IPPROCS", true, true, |(s, _)| number(s.input_handles.into());
    "LGETDATE", false, true, |(s, _)| date(s.last_get);
    "LGETTIME", false, true, |(s, _)| time(s.last_get);
    "LPUTDATE", false, true, |(s, _)| date(s.last_put);
    "LPUTTIME", false, true, |(s, _)| time(s.last_put);
    "MSGAGE", true, true, |(s, now)| number(s.oldest.map_or(0, |it| now.since(it).as_secs()));
    "OPPROCS", true, true, |(s, _)| number(s.output_handles.into());
    "UNATTEND", true, true, |(s, _)| number(s.unattended);
    "UNCOM", false, true, |(s, _)| yes_no(s.uncommitted > 0);
}

/// What DISPLAY CHANNEL shows besides the definition: the number that a `RESET CHANNEL` asked for and that the next start sets.
pub(crate) const RESET_SEQUENCE: &str = "RESETSEQ";

/// What DISPLAY QLOCAL shows besides the definition.
pub(crate) const QUEUE_RUNTIME: [&str; 3] = ["CURDEPTH", "IPPROCS", "OPPROCS"];

/// `RPRODUCT` of a partner that says its release.
///
/// Source: IBM MQ, "DISPLAY CHSTATUS": four letters for each product.
const PRODUCT: &str = "FMQ";

// Headers are not compressed here, there are no exits, and keys are renewed by TLS itself: what IBM MQ says of these is always the same, and
// shown since programs read it.
status_rows! {
    CHANNEL_STATUS: ChannelInstance;
    "BATCHES", true, false, |c| number(c.status.counters.batches);
    "BATCHSZ", true, false, |c| number(agent(c)?.batch_size.into());
    "BATCHWND", true, false, |c| number(agent(c)?.batch_window.into());
    "BUFSRCVD", true, false, |c| number(c.link.frames_received);
    "BUFSSENT", true, false, |c| number(c.link.frames_sent);
    "BYTSRCVD", true, false, |c| number(c.status.counters.bytes_received);
    "BYTSSENT", true, false, |c| number(c.status.counters.bytes_sent);
    "CHSTADA", false, false, |c| date(c.status.started);
    "CHSTATI", false, false, |c| time(c.status.started);
    "COMPHDR", false, false, |_| word("NONE,NONE");
    "COMPMSG", false, false, |c| {
        let (agreed, last) = (c.status.message_compression.as_str(), c.link.last_compression.as_str());
        word(&format!("{agreed},{last}")).filter(|_| c.has_agent || c.link.application.is_some())
    };
    "COMPRATE", false, false, |c| agent(c).and(averages(c.link.compression_rate));
    "COMPTIME", false, false, |c| agent(c).and(averages(c.link.compression_time));
    "CONNAME", false, true, |c| text(&c.status.connection_name);
    "CURLUWID", false, true, |c| luwid(c.status.current_batch);
    "CURMSGS", true, true, |c| number(c.status.current_messages);
    "CURSEQNO", true, true, |c| number(shown_number(c.status.current_number, c.status.sequence_wrap));
    "CURSHCNV", true, false, |c| number(c.link.application.as_ref()?.1);
    "EXITTIME", false, false, |_| averages(Averages::default());
    "HBINT", true, false, |c| number(agent(c)?.heartbeat_interval.into());
    "INDOUBT", false, true, |c| yes_no(c.status.in_doubt);
    "JOBNAME", false, false, |c| text(&c.link.job);
    "KAINT", false, false, |c| c.keep_alive.map_or_else(|| word("AUTO"), number);
    "LASTERR", false, false, |c| text(&c.status.last_error).filter(|_| !c.status.last_error.is_empty());
    "LOCLADDR", false, false, |c| text(&c.link.local_address.map(|it| format!("{}({})", it.ip(), it.port())).unwrap_or_default());
    "LONGRTS", true, false, |c| number(sender(c)?.long_retries_left.into());
    "LSTLUWID", false, true, |c| luwid(c.status.last_batch);
    "LSTMSGDA", false, false, |c| date(c.status.last_message);
    "LSTMSGTI", false, false, |c| time(c.status.last_message);
    "LSTSEQNO", true, true, |c| number(shown_number(c.status.last_number, c.status.sequence_wrap));
    "MAXMSGL", true, false, |c| number(agent(c)?.message_length_max.into());
    // There is no limit.
    "MAXSHCNV", true, false, |c| c.link.application.as_ref().and(number(ATTRIBUTE_MAX.into()));
    "MCASTAT", false, false, |c| word(if c.is_running() { "RUNNING" } else { "NOT RUNNING" });
    "MCAUSER", false, false, |c| text(&c.link.user);
    "MSGS", true, false, |c| number(c.status.counters.messages);
    "NETTIME", false, false, |c| averages(sender(c)?.measures.network_time);
    "NPMSPEED", false, false, |c| word(if agent(c)?.fast { "FAST" } else { "NORMAL" });
    "RAPPLTAG", false, false, |c| text(&c.link.application.as_ref()?.0);
    "RPRODUCT", false, false, |c| text(if c.status.partner_version == 0 { "" } else { PRODUCT });
    "RQMNAME", false, true, |c| text(c.status.partner.as_ref().map_or("", AsRef::as_ref));
    "RVERSION", false, false, |c| text(&match c.status.partner_version {
        0 => String::new(),
        version => format!("{version:08}"),
    });
    "SECPROT", false, false, |c| word(match c.link.cipher_suite {
        None => "NONE",
        Some(suite) if suite.starts_with("TLS13_") => "TLSV13",
        Some(_) => "TLSV12",
    });
    "SHORTRTS", true, false, |c| number(sender(c)?.short_retries_left.into());
    "SSLCERTI", false, false, |c| text(&c.link.issuer);
    "SSLCERTU", false, false, |c| text(if c.status.peer.is_empty() { "" } else { &c.link.user });
    "SSLCIPH", false, false, |c| text(c.link.cipher_suite.unwrap_or_default());
    "SSLKEYDA", false, false, |_| date(None);
    "SSLKEYTI", false, false, |_| time(None);
    "SSLPEER", false, false, |c| text(&c.status.peer);
    "SSLRKEYS", true, false, |_| number(0);
    "STATUS", false, false, |c| word(c.status.state.as_str());
    "STOPREQ", false, false, |c| yes_no(c.status.stop_requested);
    "SUBSTATE", false, false, |c| word(c.status.substate);
    "XBATCHSZ", false, false, |c| averages(agent(c)?.measures.batch_size);
    "XMITQ", false, true, |c| text(c.status.transmission_queue.as_ref()?.as_str());
    "XQTIME", false, false, |c| averages(sender(c)?.measures.queue_time);
}

/// What DISPLAY CHSTATUS shows of a sender's transmission queue.
pub(crate) const MESSAGES_AVAILABLE: &str = "XQMSGSA";

/// Keywords of IBM MQ that we do not show. Source: IBM MQ, "DISPLAY QSTATUS", "DISPLAY QUEUE".
const QUEUE_STATUS_NOT_SUPPORTED: &[&str] = &["CURMAXFS", "MEDIALOG", "MONQ", "OPENTYPE", "QTIME"];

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
    "APPLTYPE", "ASTATE", "CLIENTID", "CONNOPTS", "CONNTAG", "EXTURID", "HSTATE", "OBJNAME",
    "OBJTYPE", "OPENOPTS", "PID", "QMURID", "READA", "TID", "UOWLOG", "UOWLOGDA", "UOWLOGTI",
    "UOWSTATE", "UOWSTDA", "UOWSTTI", "URTYPE",
];
const HANDLE_STATUS_NOT_SUPPORTED: &[&str] = &[
    "APPLTYPE", "ASTATE", "CONNTAG", "DEST", "DESTQMGR", "HSTATE", "OPENOPTS", "PID", "QMURID",
    "READA", "SUBID", "SUBNAME", "TID", "TOPICSTR", "URID", "URTYPE",
];
const LISTENER_STATUS_NOT_SUPPORTED: &[&str] = &[
    "ADAPTER", "BACKLOG", "CONTROL", "DESCR", "LOCLNAME", "NTBNAMES", "PID", "SESSIONS", "SOCKET",
    "TPNAME",
];

/// The words that a DISPLAY of some noun takes, apart from the attributes of definitions.
struct Vocabulary {
    /// Attributes that name what is shown, and are not suggested.
    keys: Vec<&'static str>,
    /// Words that select what is shown.
    options: &'static [&'static str],
    status: Vec<Shown>,
    not_supported: &'static [&'static str],
}

fn vocabulary(noun: DisplayNoun) -> Vocabulary {
    let of = |keys: &[&'static str], options, status, not_supported| Vocabulary {
        keys: keys.to_vec(),
        options,
        status,
        not_supported,
    };
    let texts = |words: &[&'static str]| Vec::from_iter(words.iter().map(|it| plain(it, false)));
    let with_holds = |status: Vec<Shown>| [status, keywords(HOLD_STATUS)].concat();
    match noun {
        DisplayNoun::Queue { .. } => {
            let runtime = QUEUE_RUNTIME.map(|it| plain(it, true)).to_vec();
            // CLUSINFO may follow.
            of(
                &[&["QUEUE", "TYPE"][..], &QUEUE_PLACE].concat(),
                &["TYPE", "CLUSINFO"],
                runtime,
                &[],
            )
        }
        DisplayNoun::ClusterQueue { .. } => {
            of(&["QUEUE", "TYPE"], &["TYPE"], texts(&QUEUE_PLACE), &[])
        }
        DisplayNoun::ClusterQueueManager => of(&[], &[], texts(&MEMBER), &[]),
        DisplayNoun::Channel { .. } => {
            of(&["CHANNEL"], &[], texts(&["CHLTYPE", RESET_SEQUENCE]), &[])
        }
        DisplayNoun::Process => of(&["PROCESS"], &[], Vec::new(), &[]),
        DisplayNoun::Redelivery { .. } => of(&["REDELIVERY"], &["EFFECTIVE"], Vec::new(), &[]),
        DisplayNoun::DeadLetterRule => of(&["DLQRULE"], &[], Vec::new(), &[]),
        DisplayNoun::QueueManager => of(&["QMNAME"], &[], Vec::new(), &[]),
        DisplayNoun::ChannelRule { .. } => of(
            &["CHLAUTH"],
            &["MATCH"],
            texts(&["TYPE", "ALTDATE", "ALTTIME"]),
            &[],
        ),
        DisplayNoun::Kept {
            kind: KeptKind::Subscription,
            ..
        } => of(&["SUB"], &[], texts(&SUBSCRIPTION_RUNTIME), &[]),
        DisplayNoun::Kept {
            kind: KeptKind::Quota,
            ..
        } => of(&["QUOTA"], &[], vec![plain("CURFSIZE", true)], &[]),
        DisplayNoun::Kept { kind, .. } => of(&[kind.word()], &[], Vec::new(), &[]),
        DisplayNoun::QueueStatus => of(
            &["QUEUE", "TYPE"],
            &[],
            with_holds(keywords(QUEUE_STATUS)),
            QUEUE_STATUS_NOT_SUPPORTED,
        ),
        DisplayNoun::ChannelStatus { .. } => {
            let mut status = with_holds(keywords(CHANNEL_STATUS));
            status.push(plain(MESSAGES_AVAILABLE, true));
            of(
                &["CHANNEL", "CHLTYPE"],
                &["CURRENT", "SAVED", "SHORT"],
                status,
                CHANNEL_STATUS_NOT_SUPPORTED,
            )
        }
        DisplayNoun::QueueManagerStatus => {
            let status = [keywords(QUEUE_MANAGER_STATUS), keywords(REPLICA_STATUS)].concat();
            of(&["QMNAME"], &[], status, QUEUE_MANAGER_STATUS_NOT_SUPPORTED)
        }
        DisplayNoun::Connection => of(
            &["CONN"],
            &[],
            keywords(CONNECTION_STATUS),
            CONNECTION_STATUS_NOT_SUPPORTED,
        ),
        DisplayNoun::ConnectionHandles => of(
            &[],
            &[],
            keywords(HANDLE_STATUS),
            HANDLE_STATUS_NOT_SUPPORTED,
        ),
        DisplayNoun::QueueHandles => of(
            &["QUEUE"],
            &[],
            keywords(HANDLE_STATUS),
            HANDLE_STATUS_NOT_SUPPORTED,
        ),
        DisplayNoun::ListenerStatus => of(
            &["LISTENER"],
            &[],
            keywords(LISTENER_STATUS),
            LISTENER_STATUS_NOT_SUPPORTED,
        ),
        DisplayNoun::TopicStatus { view } => of(
            &["TOPICSTR"],
            &["TYPE"],
            topic_keywords(view),
            TOPIC_STATUS_NOT_SUPPORTED,
        ),
        DisplayNoun::SubscriptionStatus => of(&["SUB"], &[], keywords(SUBSCRIPTION_STATUS), &[]),
        DisplayNoun::ApplicationStatus { view } => {
            let status = view
                .keywords()
                .iter()
                .map(|it| plain(it, it.ends_with("COUNT") || *it == "CONNS"));
            let balancing: &[&str] = if view == ApplicationView::Local {
                &["BALOPTS", "BALTMOUT", "BALTYPE"]
            } else {
                &[]
            };
            of(
                &["APPLNAME", "TYPE"],
                &["TYPE"],
                status.collect(),
                balancing,
            )
        }
    }
}

/// The kinds of object whose attributes a DISPLAY of `noun` takes.
fn kinds(noun: DisplayNoun) -> impl Iterator<Item = ObjectKind> {
    ObjectKind::ALL
        .into_iter()
        .filter(move |it| match (noun, *it) {
            (DisplayNoun::Queue { .. } | DisplayNoun::ClusterQueue { .. }, it) => it.is_queue(),
            (DisplayNoun::Channel { .. }, it) => it.channel_type().is_some(),
            (DisplayNoun::ClusterQueueManager, it) => it.is_channel(),
            (DisplayNoun::Kept { kind, .. }, ObjectKind::Kept(it)) => it == kind,
            (DisplayNoun::Process, ObjectKind::Process)
            | (DisplayNoun::Redelivery { .. }, ObjectKind::Redelivery)
            | (DisplayNoun::DeadLetterRule, ObjectKind::DeadLetterRule) => true,
            _ => false,
        })
}

/// The attribute that `word` means in a DISPLAY of `noun`.
pub(crate) fn shown(noun: DisplayNoun, word: &str) -> Result<Shown, AttributeProblem> {
    let word = match (noun, word) {
        (DisplayNoun::Queue { .. } | DisplayNoun::ClusterQueue { .. }, "QTYPE") => "TYPE",
        (DisplayNoun::Channel { .. }, "TYPE") => "CHLTYPE",
        _ => word,
    };
    let known = vocabulary(noun);
    let mut all = known
        .keys
        .iter()
        .map(|it| plain(it, false))
        .chain(known.status);
    if let Some(found) = all.find(|it| it.keyword == word) {
        return Ok(found);
    }
    let attribute = if let DisplayNoun::ChannelRule { rule_type } = noun {
        channel_rule_attribute(rule_type, word)
    } else if noun == DisplayNoun::QueueManager {
        queue_manager_attribute(word)
    } else if known.not_supported.contains(&word) {
        Err(AttributeProblem::NotSupported)
    } else {
        let of_kinds = kinds(noun).map(|kind| kind.attribute(word));
        of_kinds
            .min_by_key(Result::is_err)
            .unwrap_or(Err(AttributeProblem::Unknown))
    };
    attribute.map(of_spec)
}

/// Every word that a DISPLAY of `noun` takes, for suggestions.
pub(crate) fn shown_words(noun: DisplayNoun) -> Vec<&'static str> {
    let known = vocabulary(noun);
    let mut specs = Vec::from_iter(kinds(noun).flat_map(ObjectKind::attributes));
    if let DisplayNoun::ChannelRule { rule_type } = noun {
        specs.extend(channel_rule_attributes(rule_type));
    } else if noun == DisplayNoun::QueueManager {
        specs.extend(queue_manager_attributes());
    }
    let mut words = [&["ALL", "WHERE"][..], known.options].concat();
    words.extend(known.status.iter().map(|it| it.keyword));
    words.extend(specs.iter().map(|it| it.keyword));
    words
}
