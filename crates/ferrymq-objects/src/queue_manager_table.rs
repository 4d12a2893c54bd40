//! The attributes of queue managers, and the objects that a new one has.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_types::{
    ATTRIBUTE_MAX, ChannelName, ClusterName, DESCRIPTION_LENGTH_MAX, MESSAGE_LENGTH_DEFAULT,
    MESSAGE_LENGTH_MAX, ObjectId, PRIORITY_MAX, ProcessName, QueueManagerId, QueueManagerName,
    QueueName, Timestamp, UNIT_OF_WORK_MESSAGES_DEFAULT,
};

use crate::attribute::{
    AttributeError, AttributeForm, AttributeProblem, AttributeSpec, Attributes,
};
use crate::clusters::CLUSTERS_MAX;
use crate::events::INTERVAL_DEFAULT;
use crate::kept::{KeptRow, NoEffect};
use crate::queue_manager_kept::QUEUE_MANAGER_KEPT;
use crate::table::{
    Row, Tabled, Words, find_spec, milliseconds, milliseconds_value, mqsc_date, mqsc_time,
    no_effect, number_or_no_limit, or_no_limit, queue_name, queue_name_value, specs, stored, text,
    unless_no_limit,
};
use crate::{
    AuthorityChecks, Channel, ChannelRule, Command, Enabled, KeptObject, LocalQueue, ModelQueue,
    ObjectClass, ObjectKind, ObjectMap, Process, Queue, QueueManager, QueueManagerAttributes,
    QueueManagerEvents,
};
use ferrymq_types::AttributeValue;

/// The lowest `MAXMSGL` of a queue manager, in bytes.
const MESSAGE_LENGTH_MIN: u64 = 32_768;

/// Default of `MAXHANDS`.
const HANDLES_DEFAULT: u32 = 256;

/// Default of `MARKINT`.
const MARK_INTERVAL_DEFAULT: Duration = Duration::from_secs(5);

/// The keyword of [`AuthorityChecks`].
pub(crate) const AUTHORITY_CHECKS: &str = "AUTHREC";

const fn spec(keyword: &'static str, form: AttributeForm) -> AttributeSpec {
    AttributeSpec {
        keyword,
        synonyms: &[],
        form,
        kinds: &[],
        settable: true,
    }
}

const fn shown(keyword: &'static str) -> AttributeSpec {
    AttributeSpec {
        keyword,
        synonyms: &[],
        form: AttributeForm::Text { max: 48 },
        kinds: &[],
        settable: false,
    }
}

macro_rules! row {
    ($spec:expr, $get:expr, $set:expr) => {
        Row {
            spec: $spec,
            get: $get,
            set: $set,
        }
    };
}

/// Names of clusters.
const CLUSTERS: AttributeForm = AttributeForm::List {
    items: CLUSTERS_MAX,
    item: ClusterName::LENGTH_MAX,
};

fn clusters(value: &AttributeValue) -> Option<Vec<ClusterName>> {
    let names = value.as_list()?.iter();
    names.map(|name| ClusterName::new(name).ok()).collect()
}

fn never(_: &mut QueueManagerAttributes, _: &AttributeValue) -> Option<()> {
    None
}

/// Source: IBM MQ, "ALTER QMGR": defaults and ranges.
static ROWS: &[Row<QueueManagerAttributes>] = &[
    row!(
        shown("ALTDATE"),
        |q| Some(AttributeValue::Text(mqsc_date(q.altered))),
        never
    ),
    row!(
        shown("ALTTIME"),
        |q| Some(AttributeValue::Text(mqsc_time(q.altered))),
        never
    ),
    row!(
        spec("AUTHOREV", AttributeForm::Words(Enabled::WORDS)),
        |q| Some(q.events.authority.value()),
        |q, v| {
            q.events.authority = Enabled::from_value(v)?;
            Some(())
        }
    ),
    // Ours; IBM MQ checks always.
    row!(
        spec(
            AUTHORITY_CHECKS,
            AttributeForm::Words(AuthorityChecks::WORDS)
        ),
        |q| Some(q.authority_checks.value()),
        |q, v| {
            q.authority_checks = AuthorityChecks::from_value(v)?;
            Some(())
        }
    ),
    row!(
        spec("CHLAUTH", AttributeForm::Words(Enabled::WORDS)),
        |q| Some(q.channel_authentication.value()),
        |q, v| {
            q.channel_authentication = Enabled::from_value(v)?;
            Some(())
        }
    ),
    row!(
        shown("CRDATE"),
        |q| Some(AttributeValue::Text(mqsc_date(q.created))),
        never
    ),
    row!(
        shown("CRTIME"),
        |q| Some(AttributeValue::Text(mqsc_time(q.created))),
        never
    ),
    row!(
        spec("DEADQ", AttributeForm::QueueName),
        |q| Some(queue_name_value(q.dead_letter_queue_name.as_ref())),
        |q, v| {
            q.dead_letter_queue_name = queue_name(v)?;
            Some(())
        }
    ),
    row!(
        spec("DEFXMITQ", AttributeForm::QueueName),
        |q| Some(queue_name_value(q.default_transmission_queue.as_ref())),
        |q, v| {
            q.default_transmission_queue = queue_name(v)?;
            Some(())
        }
    ),
    row!(
        spec(
            "DESCR",
            AttributeForm::Text {
                max: DESCRIPTION_LENGTH_MAX
            }
        ),
        |q| Some(AttributeValue::text(&q.description)),
        |q, v| {
            q.description = text(v)?;
            Some(())
        }
    ),
    row!(
        spec("INHIBTEV", AttributeForm::Words(Enabled::WORDS)),
        |q| Some(q.events.inhibit.value()),
        |q, v| {
            q.events.inhibit = Enabled::from_value(v)?;
            Some(())
        }
    ),
    row!(
        spec("LOCALEV", AttributeForm::Words(Enabled::WORDS)),
        |q| Some(q.events.local.value()),
        |q, v| {
            q.events.local = Enabled::from_value(v)?;
            Some(())
        }
    ),
    row!(
        spec("MARKINT", number_or_no_limit(0, ATTRIBUTE_MAX)),
        |q| {
            let milliseconds = |d: Duration| u64::try_from(d.as_millis()).unwrap_or(u64::MAX);
            Some(or_no_limit(q.mark_interval.map(milliseconds)))
        },
        |q, v| {
            q.mark_interval = unless_no_limit(v)?.map(Duration::from_millis);
            Some(())
        }
    ),
    row!(
        spec(
            "MAXHANDS",
            AttributeForm::Number {
                min: 0,
                max: ATTRIBUTE_MAX as u64
            }
        ),
        |q| Some(AttributeValue::number(q.max_handles)),
        |q, v| {
            q.max_handles = v.as_u32()?;
            Some(())
        }
    ),
    row!(
        spec(
            "MAXMSGL",
            AttributeForm::Number {
                min: MESSAGE_LENGTH_MIN,
                max: MESSAGE_LENGTH_MAX as u64
            }
        ),
        |q| Some(AttributeValue::number(q.max_message_length)),
        |q, v| {
            q.max_message_length = v.as_u32()?;
            Some(())
        }
    ),
    row!(
        spec("MAXPROPL", number_or_no_limit(0, MESSAGE_LENGTH_MAX)),
        |q| Some(or_no_limit(q.max_properties_length.map(u64::from))),
        |q, v| {
            let length = unless_no_limit(v)?.map(u32::try_from).transpose();
            q.max_properties_length = length.ok()?;
            Some(())
        }
    ),
    row!(
        shown("MAXPRTY"),
        |_| Some(AttributeValue::Number(u64::from(PRIORITY_MAX))),
        never
    ),
    row!(
        spec(
            "MAXUMSGS",
            AttributeForm::Number {
                min: 1,
                max: ATTRIBUTE_MAX as u64
            }
        ),
        |q| Some(AttributeValue::number(q.max_uncommitted_messages)),
        |q, v| {
            q.max_uncommitted_messages = v.as_u32()?;
            Some(())
        }
    ),
    row!(
        spec("PERFMEV", AttributeForm::Words(Enabled::WORDS)),
        |q| Some(q.events.performance.value()),
        |q, v| {
            q.events.performance = Enabled::from_value(v)?;
            Some(())
        }
    ),
    row!(
        shown("QMID"),
        |q| Some(AttributeValue::Text(q.id_text())),
        never
    ),
    row!(
        spec("REMOTEEV", AttributeForm::Words(Enabled::WORDS)),
        |q| Some(q.events.remote.value()),
        |q, v| {
            q.events.remote = Enabled::from_value(v)?;
            Some(())
        }
    ),
    // Only for `RESUME QMGR`: what is resumed is not there any more.
    row!(spec("RESUME", CLUSTERS), |_| None, |q, v| {
        for cluster in clusters(v)? {
            q.suspended.remove(&cluster);
        }
        Some(())
    }),
    row!(
        spec("STRSTPEV", AttributeForm::Words(Enabled::WORDS)),
        |q| Some(q.events.start_stop.value()),
        |q, v| {
            q.events.start_stop = Enabled::from_value(v)?;
            Some(())
        }
    ),
    // It adds to those that are suspended, so that two operators do not undo each other's.
    row!(
        spec("SUSPEND", CLUSTERS),
        |q| {
            let names = q.suspended.iter().map(ToString::to_string);
            (!q.suspended.is_empty()).then(|| AttributeValue::List(names.collect()))
        },
        |q, v| {
            q.suspended.extend(clusters(v)?);
            Some(())
        }
    ),
    row!(
        spec(
            "TRIGINT",
            AttributeForm::Number {
                min: 0,
                max: ATTRIBUTE_MAX as u64
            }
        ),
        |q| Some(milliseconds_value(q.trigger_interval)),
        |q, v| {
            q.trigger_interval = milliseconds(v)?;
            Some(())
        }
    ),
];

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
    fn rows() -> &'static [Row<Self>] {
        ROWS
    }

    fn not_supported() -> &'static [&'static str] {
        NOT_SUPPORTED
    }

    fn object_kind(&self) -> Option<ObjectKind> {
        None
    }

    fn kept_rows(_: Option<ObjectKind>) -> &'static [KeptRow] {
        QUEUE_MANAGER_KEPT
    }

    fn kept(&self) -> &Attributes {
        &self.kept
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
    no_effect::<QueueManagerAttributes>(None, keyword, value)
}

/// The attributes of a queue manager, alphabetically.
pub fn queue_manager_attributes() -> impl Iterator<Item = &'static AttributeSpec> {
    specs::<QueueManagerAttributes>(None)
}

impl QueueManagerAttributes {
    /// A queue manager with IBM MQ's defaults.
    #[must_use]
    pub const fn with_defaults(
        name: QueueManagerName,
        id: QueueManagerId,
        created: Timestamp,
    ) -> Self {
        Self {
            name,
            id,
            description: String::new(),
            dead_letter_queue_name: None,
            default_transmission_queue: None,
            max_message_length: MESSAGE_LENGTH_DEFAULT,
            max_properties_length: None,
            max_uncommitted_messages: UNIT_OF_WORK_MESSAGES_DEFAULT,
            max_handles: HANDLES_DEFAULT,
            trigger_interval: INTERVAL_DEFAULT,
            mark_interval: Some(MARK_INTERVAL_DEFAULT),
            channel_authentication: Enabled::Yes,
            authority_checks: AuthorityChecks::Automatic,
            suspended: BTreeSet::new(),
            events: QueueManagerEvents::DEFAULT,
            kept: Attributes::new(),
            created,
            altered: created,
        }
    }

    /// `QMID` as shown: the name, and date and time of the creation.
    #[must_use]
    pub fn id_text(&self) -> String {
        let (date, time) = (mqsc_date(self.created), mqsc_time(self.created));
        format!("{}_{date}_{time}", self.name)
    }

    /// What commands can set, with its values.
    #[must_use]
    pub fn settings(&self) -> Attributes {
        // Without a blank `REPLICAS`, the export of a single copy also applies to a replicated queue manager.
        self.settable()
            .filter(|(keyword, _)| *keyword != crate::REPLICAS || self.is_replicated())
            .collect()
    }

    /// What `DISPLAY QMGR` shows besides the name, alphabetically.
    #[must_use]
    pub fn displayed(&self) -> Vec<(&'static str, AttributeValue)> {
        self.all()
    }

    /// Everything, for a snapshot: [`QueueManagerAttributes::from_attributes`] reads it back.
    #[must_use]
    pub fn to_attributes(&self) -> Attributes {
        let fixed = [
            (stored::QMNAME, AttributeValue::text(self.name.as_str())),
            (stored::QMIDBYTES, AttributeValue::Text(self.id.to_string())),
            (
                stored::CREATED,
                AttributeValue::Number(self.created.as_millis()),
            ),
            (
                stored::ALTERED,
                AttributeValue::Number(self.altered.as_millis()),
            ),
        ];
        let fixed = fixed.into_iter().map(|(k, v)| (k.to_owned(), v));
        fixed.chain(self.to_store()).collect()
    }

    /// Reads what [`QueueManagerAttributes::to_attributes`] made. An attribute that is missing, because it came later, has
    /// its default.
    ///
    /// # Errors
    /// [`AttributeError`] for an attribute that is not known (a newer format), a value that is not allowed, or a missing
    /// name, id or time.
    pub fn from_attributes(attributes: &Attributes) -> Result<Self, AttributeError> {
        let name = stored::required(attributes, stored::QMNAME, |v| {
            QueueManagerName::new(v.as_str()?).ok()
        })?;
        let id = stored::required(attributes, stored::QMIDBYTES, |v| {
            let text = v.as_str()?;
            QueueManagerId::from_hex(text).filter(|id| id.to_string() == text)
        })?;
        let time = |key| {
            stored::required(attributes, key, AttributeValue::as_u64).map(Timestamp::from_millis)
        };
        let mut found = Self::with_defaults(name, id, time(stored::CREATED)?);
        found.altered = time(stored::ALTERED)?;
        attributes
            .iter()
            .filter(|(k, _)| !stored::KEYS.contains(k))
            .try_for_each(|(k, v)| found.set(k, v))?;
        Ok(found)
    }
}

/// Where triggers for channels go; every new queue manager has it.
pub const CHANNEL_INITIATION_QUEUE: &str = "SYSTEM.CHANNEL.INITQ";

/// A queue for messages that cannot be delivered; every new queue manager has it, none uses it before `DEADQ` names it.
pub const SYSTEM_DEAD_LETTER_QUEUE: &str = "SYSTEM.DEAD.LETTER.QUEUE";

/// An initiation queue for whoever wants to use it; every new queue manager has it.
pub const DEFAULT_INITIATION_QUEUE: &str = "SYSTEM.DEFAULT.INITIATION.QUEUE";

/// Where the events of the queue manager go; every new queue manager has it.
pub const QUEUE_MANAGER_EVENT_QUEUE: &str = "SYSTEM.ADMIN.QMGR.EVENT";

/// Where the performance events of its queues go; every new queue manager has it.
pub const PERFORMANCE_EVENT_QUEUE: &str = "SYSTEM.ADMIN.PERFM.EVENT";

/// Where the events of its channels go; every new queue manager has it.
pub const CHANNEL_EVENT_QUEUE: &str = "SYSTEM.ADMIN.CHANNEL.EVENT";

/// Where statistics go; every new queue manager has it.
pub const STATISTICS_QUEUE: &str = "SYSTEM.ADMIN.STATISTICS.QUEUE";

impl QueueManager {
    /// A new queue manager with the system objects that a command of `version` gives it, their ids counted from `next_id`, which
    /// moves on.
    pub(crate) fn create(
        attributes: QueueManagerAttributes,
        node: u64,
        next_id: &mut ObjectId,
        version: u32,
    ) -> Self {
        let created = attributes.created;
        let mut take_id = || {
            let id = *next_id;
            *next_id = id.next();
            id
        };
        let queue_name = |t| QueueName::new(t).expect("a constant that is a name");
        let mut queues = ObjectMap::new();
        let mut channels = ObjectMap::new();
        let mut processes = ObjectMap::new();
        for kind in ObjectKind::ALL.into_iter().filter(|k| k.since() <= version) {
            let default = kind.default_object();
            match kind.class() {
                ObjectClass::Queue => {
                    if let Some(mut queue) = Queue::with_defaults(kind, queue_name(default)) {
                        queue.base_mut().id = take_id();
                        add_queue(&mut queues, queue, created);
                    }
                }
                ObjectClass::Channel => {
                    let name = ChannelName::new(default).expect("a constant name");
                    if let Some(mut channel) = Channel::with_defaults(kind, name) {
                        channel.base_mut().id = take_id();
                        channel.base_mut().altered = created;
                        channels.insert(channel.base().name.clone(), channel);
                    }
                }
                ObjectClass::Process => {
                    let name = ProcessName::new(default).expect("a constant name");
                    let mut process = Process::with_defaults(name);
                    process.id = take_id();
                    process.altered = created;
                    processes.insert(process.name.clone(), process);
                }
                // What no policy says is built in: there is no default object. What is kept comes below.
                ObjectClass::Redelivery | ObjectClass::DeadLetterRule | ObjectClass::Kept(_) => {}
            }
        }
        for name in [
            CHANNEL_INITIATION_QUEUE,
            DEFAULT_INITIATION_QUEUE,
            QUEUE_MANAGER_EVENT_QUEUE,
            PERFORMANCE_EVENT_QUEUE,
            CHANNEL_EVENT_QUEUE,
        ] {
            let mut queue = LocalQueue::with_defaults(queue_name(name));
            queue.base.id = take_id();
            add_queue(&mut queues, Queue::Local(queue), created);
        }
        // Our own rule: what cannot be delivered must fit, whatever its size.
        let mut dead_letters = LocalQueue::with_defaults(queue_name(SYSTEM_DEAD_LETTER_QUEUE));
        dead_letters.base.id = take_id();
        dead_letters.max_depth = ATTRIBUTE_MAX;
        dead_letters.max_message_length = MESSAGE_LENGTH_MAX;
        add_queue(&mut queues, Queue::Local(dead_letters), created);
        let mut kept = ObjectMap::new();
        for mut object in KeptObject::built_in(created, version) {
            object.id = take_id();
            kept.insert(object.name.clone(), object);
        }
        if version >= Command::VERSION_OF_TOPICS {
            let mut base = KeptObject::base_topic(created);
            base.id = take_id();
            kept.insert(base.name.clone(), base);
            for durable in [true, false] {
                let mut model = ModelQueue::for_subscriptions(durable);
                if version < Command::VERSION_OF_IBM_DEFAULTS {
                    model.template.max_depth = 5000;
                }
                model.template.base.id = take_id();
                model.template.created = created;
                add_queue(&mut queues, Queue::Model(model), created);
            }
        }
        if version >= Command::VERSION_OF_STATISTICS {
            let mut statistics = LocalQueue::with_defaults(queue_name(STATISTICS_QUEUE));
            statistics.base.id = take_id();
            add_queue(&mut queues, Queue::Local(statistics), created);
        }
        let mut channel_rules: ObjectMap<String, Vec<ChannelRule>> = ObjectMap::new();
        for rule in ChannelRule::built_in(created) {
            let rules = channel_rules.entry(rule.profile.clone()).or_default();
            rules.push(rule);
        }
        let mut new = Self {
            attributes,
            queues,
            channels,
            processes,
            channel_rules,
            redelivery: ObjectMap::new(),
            dead_letter_rules: ObjectMap::new(),
            kept,
            authorities: ObjectMap::new(),
            changes: ObjectMap::new(),
            clusters: Arc::default(),
            node,
        };
        if version >= Command::VERSION_OF_IBM_DEFAULTS {
            crate::placeholders::add_all(&mut new, take_id);
        }
        new
    }
}

fn add_queue(queues: &mut ObjectMap<QueueName, Queue>, mut queue: Queue, created: Timestamp) {
    queue.base_mut().altered = created;
    if let Queue::Local(q) = &mut queue {
        q.created = created;
    }
    queues.insert(queue.base().name.clone(), queue);
}
