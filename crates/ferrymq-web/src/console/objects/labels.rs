//! The label and the place of each attribute in a form. Which attributes a form has, and their values, come from the attribute tables.

use ferrymq_objects::AttributeSpec;

type Labels = &'static [(&'static str, &'static str)];

/// Headings, with their keywords and labels in the order of the form. The first section has no heading.
const SECTIONS: &[(&str, Labels)] = &[
    (
        "",
        &[
            ("DESCR", "Description"),
            ("USAGE", "Usage"),
            ("DEFTYPE", "Type of dynamic queues"),
            ("TARGET", "Target"),
            ("TARGTYPE", "Target type"),
            ("RNAME", "Remote queue"),
            ("RQMNAME", "Remote queue manager"),
            ("CONNAME", "Connection name"),
            ("XMITQ", "Transmission queue"),
            ("PORT", "Port"),
            ("TOPICSTR", "Topic string"),
            ("TOPICOBJ", "Topic object"),
            ("WSCHEMA", "Wildcard scheme"),
            ("SELECTOR", "Selector"),
            ("DESTCLAS", "Destination class"),
            ("DEST", "Destination queue"),
            ("DESTQMGR", "Destination queue manager"),
            ("QMNAME", "Queue manager"),
            ("CLNTUSER", "Client user"),
            ("ADDRESS", "Address"),
            ("ADDRLIST", "Addresses, separated by commas"),
            (
                "USERLIST",
                "Users, separated by commas; quote a name with a comma",
            ),
            ("UNIFORM", "On every member"),
        ],
    ),
    (
        "Limits",
        &[
            ("MAXDEPTH", "Maximum depth"),
            ("MAXMSGL", "Maximum length in bytes"),
            ("MAXFSIZE", "Maximum size in MB"),
            ("CAPEXPRY", "Longest expiry in 0.1 s"),
            ("EXPIRY", "Lifetime in 0.1 s"),
            ("MAXINST", "Maximum connections"),
            ("MAXINSTC", "Maximum connections per client"),
        ],
    ),
    (
        "Security",
        &[
            ("SSLCIPH", "CipherSpec"),
            ("SSLCAUTH", "Partner's certificate"),
            ("SSLPEER", "Certificate subject"),
            ("SSLCERTI", "Certificate issuer"),
            ("CERTLABL", "Own certificate label"),
            ("USERSRC", "User source"),
            ("MCAUSER", "Run as user"),
            ("PUTAUT", "Put authority"),
            ("CHCKCLNT", "Password check"),
            ("WARN", "Only log matches"),
            ("SUBUSER", "Owner"),
            ("VARUSER", "Who may resume it"),
        ],
    ),
    (
        "Delivery",
        &[
            ("PUT", "Puts"),
            ("GET", "Gets"),
            ("PUB", "Publishing"),
            ("SUB", "Subscribing"),
            ("DURSUB", "Durable subscriptions"),
            ("DEFPSIST", "Default persistence"),
            ("DEFPRTY", "Default priority"),
            ("PROPCTL", "Property control"),
            ("PMSGDLV", "Persistent delivery"),
            ("NPMSGDLV", "Non-persistent delivery"),
            ("WILDCARD", "Wildcard subscriptions"),
            ("MDURMDL", "Durable model queue"),
            ("MNDURMDL", "Non-durable model queue"),
            ("REQONLY", "Only on request"),
            ("PSPROP", "Topic properties"),
            ("PUBPRTY", "Priority"),
            ("DESTCORL", "Correlation id in hex"),
            ("PUBACCT", "Accounting token in hex"),
            ("PUBAPPID", "Application identity data"),
            ("USERDATA", "User data"),
            ("NPMSPEED", "Non-persistent speed"),
            ("CONVERT", "Convert data"),
            ("COMPMSG", "Compression"),
            ("TPROOT", "Root topic object"),
            ("TMPMODEL", "Temporary queue model"),
            ("TMPQPRFX", "Temporary queue prefix"),
            ("AUTOQ", "Model for automatic queues"),
        ],
    ),
    (
        "Failures",
        &[
            ("BOTHRESH", "Backout threshold"),
            ("BOQNAME", "Backout queue"),
            ("USEDLQ", "Use the dead-letter queue"),
            ("MRRTY", "Put retries"),
            ("MRTMR", "Put retry interval in ms"),
        ],
    ),
    ("Records", &[]),
    (
        "Connection",
        &[
            ("HBINT", "Heartbeat in s"),
            ("AMQPKA", "Keepalive in ms"),
            ("DISCINT", "Disconnect when idle for s"),
            ("SHORTRTY", "Short retries"),
            ("SHORTTMR", "Short retry interval in s"),
            ("LONGRTY", "Long retries"),
            ("LONGTMR", "Long retry interval in s"),
            ("AFFINITY", "Affinity"),
            ("CLNTWGHT", "Weight"),
            ("DEFRECON", "Reconnect by default"),
        ],
    ),
    (
        "Batches",
        &[
            ("BATCHSZ", "Messages per batch"),
            ("BATCHLIM", "Batch limit in KiB"),
            ("BATCHINT", "Batch interval in ms"),
            ("BATCHHB", "Batch heartbeat in ms"),
            ("BATCHWND", "Batches in flight"),
            ("SEQWRAP", "Highest sequence number"),
        ],
    ),
    (
        "Cluster",
        &[
            ("CLUSTER", "Cluster"),
            ("CLUSNL", "Namelist of clusters"),
            ("DEFBIND", "Default binding"),
            ("CLWLUSEQ", "Use of the local instance"),
            ("CLWLPRTY", "Workload priority"),
            ("CLWLRANK", "Workload rank"),
            ("CLWLWGHT", "Workload weight"),
            ("NETPRTY", "Network priority"),
            ("PUBSCOPE", "Publication scope"),
            ("SUBSCOPE", "Subscription scope"),
        ],
    ),
    (
        "Triggering",
        &[
            ("TRIGGER", "Triggering"),
            ("TRIGTYPE", "Trigger type"),
            ("TRIGDPTH", "Trigger depth"),
            ("TRIGMPRI", "Lowest triggering priority"),
            ("INITQ", "Initiation queue"),
            ("PROCESS", "Process"),
            ("TRIGDATA", "Trigger data"),
        ],
    ),
    (
        "Events",
        &[
            ("QDPMAXEV", "Queue full event"),
            ("QDPHIEV", "High depth event"),
            ("QDEPTHHI", "High depth in %"),
            ("QDPLOEV", "Low depth event"),
            ("QDEPTHLO", "Low depth in %"),
            ("QSVCIEV", "Service interval event"),
            ("QSVCINT", "Service interval in ms"),
            ("STATCHL", "Channel statistics"),
        ],
    ),
];

/// Where an attribute stands in a form, and what it is called. They sort by place.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Label {
    /// The section, and the place within it.
    place: (usize, usize),
    pub(super) section: &'static str,
    pub(super) text: String,
}

impl Label {
    /// An attribute with a label in its row follows the listed ones of its section. One without any comes last, under its keyword.
    pub(super) fn of(spec: &AttributeSpec) -> Self {
        let keyword = spec.keyword;
        let found = SECTIONS
            .iter()
            .enumerate()
            .find_map(|(number, (section, labels))| {
                let listed = labels.iter().enumerate().find(|(_, it)| it.0 == keyword);
                let own = spec.label.filter(|it| it.0 == *section);
                let (place, text) = listed
                    .map(|(place, it)| (place, it.1))
                    .or(own.map(|it| (labels.len(), it.1)))?;
                Some(Self {
                    place: (number, place),
                    section,
                    text: format!("{text} ({keyword})"),
                })
            });
        found.unwrap_or_else(|| Self::last("Other attributes", keyword.to_owned()))
    }

    pub(super) fn without_effect(keyword: &str, why: &str) -> Self {
        Self::last("Attributes without effect", format!("{keyword}: {why}"))
    }

    const fn last(section: &'static str, text: String) -> Self {
        Self {
            place: (usize::MAX, 0),
            section,
            text,
        }
    }
}
