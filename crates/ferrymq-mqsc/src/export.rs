//! The definitions of a queue manager as the commands that make them: what `dmpmqcfg` gives.

use std::collections::BTreeSet;

use ferrymq_objects::{
    Action, Attributes, Authority, AuthorityProfile, ChannelRule, ChannelRuleType, Entity,
    KeptKind, ObjectKind, QueueManager, REPLICAS, RuleChange, UNICLUS, quote,
};

use crate::statement::Statement;
use crate::statement_text::write_attribute;

/// What a definition is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// The queue manager itself.
    QueueManager,
    /// An object.
    Object {
        /// Its kind.
        kind: ObjectKind,
        /// Its name.
        name: String,
    },
    /// A channel authentication record.
    ChannelRule {
        /// The channels.
        profile: String,
        /// What it does.
        rule_type: ChannelRuleType,
        /// By what it recognises a partner.
        partner: Attributes,
    },
    /// The authority record of a user or a group.
    Authority {
        /// The objects.
        profile: AuthorityProfile,
        /// Who.
        entity: Entity,
    },
}

/// A definition as a command would give it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Definition {
    /// What it is about.
    pub subject: Subject,
    /// What it says.
    pub attributes: Attributes,
    /// What an authority record allows.
    pub authorities: BTreeSet<Authority>,
}

impl Definition {
    fn new(subject: Subject, attributes: Attributes) -> Self {
        Self {
            subject,
            attributes,
            authorities: BTreeSet::new(),
        }
    }

    fn object(kind: ObjectKind, name: &str, attributes: Attributes) -> Self {
        let name = name.to_owned();
        Self::new(Subject::Object { kind, name }, attributes)
    }
}

/// The attributes of a channel authentication record by which it recognises a partner.
const PARTNER: [&str; 5] = ["ADDRESS", "CLNTUSER", "QMNAME", "SSLCERTI", "SSLPEER"];

impl Subject {
    /// The subject of a CHLAUTH record with these attributes.
    #[must_use]
    pub fn channel_rule(
        profile: &str,
        rule_type: ChannelRuleType,
        attributes: &Attributes,
    ) -> Self {
        let partner = attributes.iter().filter(|(k, _)| PARTNER.contains(k));
        // A blank one recognises nobody in particular, as if it were not given.
        let partner = partner.filter(|(_, v)| v.as_str() != Some(""));
        Self::ChannelRule {
            profile: profile.to_owned(),
            rule_type,
            partner: partner.map(|(k, v)| (k.to_owned(), v.clone())).collect(),
        }
    }

    /// What a command defines.
    #[must_use]
    pub fn of(statement: &Statement) -> Vec<Self> {
        match statement.action() {
            Some(Action::Define { kind, name, .. } | Action::Alter { kind, name, .. }) => {
                vec![Self::Object { kind, name }]
            }
            Some(Action::AlterQueueManager { .. }) => vec![Self::QueueManager],
            Some(Action::SetChannelRule {
                profile,
                rule_type,
                attributes,
                ..
            }) => vec![Self::channel_rule(&profile, rule_type, &attributes)],
            Some(Action::ChangeAuthorities {
                profile, entities, ..
            }) => {
                let of_entity = |entity| Self::Authority {
                    profile: profile.clone(),
                    entity,
                };
                entities.into_iter().map(of_entity).collect()
            }
            Some(_) | None => Vec::new(),
        }
    }
}

fn of_rule(rule: &ChannelRule) -> Definition {
    let attributes = rule.to_command();
    let subject = Subject::channel_rule(&rule.profile, rule.rule_type, &attributes);
    Definition::new(subject, attributes)
}

/// Every definition that commands made: the queue manager, redelivery policies, dead-letter rules, queues of all kinds by name, processes, channels, what is kept,
/// channel authentication records, authority records.
#[must_use]
pub fn definitions(queue_manager: &QueueManager) -> Vec<Definition> {
    let mut all = vec![Definition::new(
        Subject::QueueManager,
        queue_manager.attributes.settings(),
    )];
    // Before the queues: a policy is checked with those that are there, and with the policies that are there, which may not be all.
    for policy in queue_manager.redelivery_in_order() {
        let (kind, name) = (ObjectKind::Redelivery, policy.pattern.as_str());
        all.push(Definition::object(kind, name, policy.settings()));
    }
    for rule in queue_manager.dead_letter_rules.values() {
        let (kind, name) = (ObjectKind::DeadLetterRule, rule.name.as_str());
        all.push(Definition::object(kind, name, rule.settings()));
    }
    for queue in queue_manager.queues.values() {
        let name = queue.base().name.as_str();
        all.push(Definition::object(queue.kind(), name, queue.settings()));
    }
    for process in queue_manager.processes.values() {
        let (kind, name) = (ObjectKind::Process, process.name.as_str());
        all.push(Definition::object(kind, name, process.settings()));
    }
    // The node defines an automatic channel, for this queue manager only.
    let channels = queue_manager.channels.values();
    for channel in channels.filter(|channel| !channel.base().is_automatic()) {
        let name = channel.base().name.as_str();
        all.push(Definition::object(channel.kind(), name, channel.settings()));
    }
    for object in queue_manager.kept.values() {
        let kind = ObjectKind::Kept(object.name.kind());
        let name = object.name.as_str();
        all.push(Definition::object(kind, name, object.settings()));
    }
    all.extend(queue_manager.channel_rules.values().flatten().map(of_rule));
    for (profile, records) in &queue_manager.authorities {
        for (entity, authorities) in records {
            let (profile, entity) = (profile.clone(), entity.clone());
            all.push(Definition {
                subject: Subject::Authority { profile, entity },
                attributes: Attributes::new(),
                authorities: authorities.clone(),
            });
        }
    }
    all
}

/// The command version of the previous release, whose `config diff` and `config apply` parse the export during a rolling upgrade.
const READER_VERSION: u32 = 13;

/// An exported file of some release omits the defaults of attributes that are newer than this command version.
const OLDEST_READER_VERSION: u32 = 12;

/// The keywords that the previous release knows, and the newer ones that some definition sets to other than their default.
#[must_use]
pub fn exported_keywords(all: &[Definition]) -> BTreeSet<&str> {
    let mut keywords = BTreeSet::new();
    for definition in all {
        for (keyword, value) in definition.attributes.iter() {
            let is_unused =
                |kind| ObjectKind::is_default_newer_than(kind, keyword, value, READER_VERSION);
            let is_exported = match &definition.subject {
                Subject::QueueManager => !is_unused(None),
                Subject::Object { kind, .. } => !is_unused(Some(*kind)),
                Subject::ChannelRule { .. } | Subject::Authority { .. } => true,
            };
            if is_exported {
                keywords.insert(keyword);
            }
        }
    }
    keywords
}

/// Adds the defaults that an export leaves out to a command that names every other attribute. `built_in` holds the definitions of a
/// new queue manager.
#[must_use]
pub fn with_omitted_defaults(statement: &Statement, built_in: &[Definition]) -> Statement {
    let mut statement = statement.clone();
    let (of_kind, named) = if let Statement::AlterQueueManager { attributes, .. } = &mut statement {
        (None, attributes)
    } else if let Statement::Define {
        kind, attributes, ..
    } = &mut statement
    {
        (Some(*kind), attributes)
    } else {
        return statement;
    };
    let pattern = built_in.iter().find(|it| match &it.subject {
        Subject::QueueManager => of_kind.is_none(),
        Subject::Object { kind, .. } => of_kind == Some(*kind),
        Subject::ChannelRule { .. } | Subject::Authority { .. } => false,
    });
    let all = pattern.into_iter().flat_map(|it| it.attributes.iter());
    let omitted: Vec<_> = all
        .filter(|(k, _)| named.get(k).is_none() && !is_of_installation(of_kind, k))
        .collect();
    if omitted
        .iter()
        .all(|(k, v)| ObjectKind::is_default_newer_than(of_kind, k, v, OLDEST_READER_VERSION))
    {
        let complete = named.iter().chain(omitted);
        *named = complete.map(|(k, v)| (k.to_owned(), v.clone())).collect();
    }
    statement
}

/// Every definition, a command each. Applied to a queue manager that has nothing else, it exports the same lines.
///
/// Every attribute is named, so that it does not matter what the default objects say where it is applied. What cannot be set, such as
/// `ALTDATE`, is not there, and neither are dynamic queues and passwords. An attribute that the previous release lacks is named once a definition uses it.
///
/// Source: IBM MQ, `dmpmqcfg`: one attribute a line, three blanks in, ` +` at its end.
#[must_use]
pub fn export(queue_manager: &QueueManager) -> Vec<String> {
    commands(&definitions(queue_manager))
}

/// As [`export`], without what belongs to one installation: `REPLICAS`, `UNICLUS` and the `CONNAME` of cluster receivers.
#[must_use]
pub fn export_portable(queue_manager: &QueueManager) -> Vec<String> {
    let mut all = definitions(queue_manager);
    for definition in &mut all {
        let kind = match &definition.subject {
            Subject::QueueManager => None,
            Subject::Object { kind, .. } => Some(*kind),
            Subject::ChannelRule { .. } | Subject::Authority { .. } => continue,
        };
        definition
            .attributes
            .retain(|k, _| !is_of_installation(kind, k));
    }
    commands(&all)
}

/// `kind` is `None` for the queue manager.
#[must_use]
pub fn is_of_installation(kind: Option<ObjectKind>, keyword: &str) -> bool {
    matches!(
        (kind, keyword),
        (None, REPLICAS | UNICLUS) | (Some(ObjectKind::ClusterReceiverChannel), "CONNAME")
    )
}

fn commands(all: &[Definition]) -> Vec<String> {
    let mut lines = Vec::new();
    let exported = exported_keywords(all);
    for definition in all {
        let end = match &definition.subject {
            Subject::QueueManager => "FORCE".to_owned(),
            Subject::Object {
                kind: ObjectKind::Kept(KeptKind::Policy),
                ..
            }
            | Subject::ChannelRule { .. } => {
                format!("ACTION({})", RuleChange::Replace.type_word())
            }
            Subject::Object { .. } => "REPLACE".to_owned(),
            Subject::Authority { .. } => format!("AUTHADD({})", words(&definition.authorities)),
        };
        push_continued(&mut lines, &format!("{} ", begin(&definition.subject)));
        for (keyword, value) in definition
            .attributes
            .iter()
            .filter(|(k, _)| exported.contains(k))
        {
            push_continued(&mut lines, &format!("  {} ", Attribute(keyword, value)));
        }
        lines.push(format!("   {end}"));
    }
    lines
}

/// Adds `text` and a continuation mark, on several lines if it is too long for one.
fn push_continued(lines: &mut Vec<String>, mut text: &str) {
    const WIDTH: usize = crate::script::LINE_LENGTH_MAX - 2;
    let mut indent = "";
    while text.len() > WIDTH {
        let (line, rest) = text.split_at(text.floor_char_boundary(WIDTH));
        // `-` keeps the blanks that follow. Otherwise the next line is indented, so that a `*` does not start a comment.
        let (mark, next_indent) = if rest.starts_with([' ', '\t']) {
            ('-', "")
        } else {
            ('+', " ")
        };
        lines.push(format!("{indent}{line}{mark}"));
        (text, indent) = (rest, next_indent);
    }
    lines.push(format!("{indent}{text}+"));
}

/// The beginning of the command that makes a definition.
fn begin(subject: &Subject) -> String {
    match subject {
        Subject::QueueManager => "ALTER QMGR".to_owned(),
        Subject::Object {
            kind: ObjectKind::Kept(KeptKind::Policy),
            name,
        } => format!("SET POLICY({})", quote(name)),
        Subject::Object { .. } => format!("DEFINE {subject}"),
        Subject::ChannelRule { .. } | Subject::Authority { .. } => format!("SET {subject}"),
    }
}

impl core::fmt::Display for Subject {
    /// `QLOCAL('A')`, `CHANNEL('A') CHLTYPE(SDR)`; of a channel authentication record not by what it recognises a partner.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::QueueManager => f.write_str("QMGR"),
            Self::Object { kind, name } => {
                write!(f, "{}({})", kind.noun(), quote(name))?;
                match kind.channel_type() {
                    Some(of_type) => write!(f, " CHLTYPE({of_type})"),
                    None => Ok(()),
                }
            }
            Self::ChannelRule {
                profile, rule_type, ..
            } => {
                let of_type = rule_type.type_word();
                write!(f, "CHLAUTH({}) TYPE({of_type})", quote(profile))
            }
            Self::Authority { profile, entity } => {
                let (object, profile) = (profile.object().type_word(), quote(profile.as_str()));
                let (of_type, name) = (entity.type_word(), quote(entity.name()));
                write!(
                    f,
                    "AUTHREC PROFILE({profile}) OBJTYPE({object}) {of_type}({name})"
                )
            }
        }
    }
}

/// The words of authorities, as `AUTHADD` takes them.
#[must_use]
pub fn words(authorities: &BTreeSet<Authority>) -> String {
    if authorities.is_empty() {
        return "NONE".to_owned();
    }
    let words: Vec<&str> = authorities.iter().map(|a| a.type_word()).collect();
    words.join(",")
}

/// ` KEYWORD(value)`.
#[derive(Debug)]
pub struct Attribute<'a>(pub &'a str, pub &'a ferrymq_objects::AttributeValue);

impl core::fmt::Display for Attribute<'_> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write_attribute(f, self.0, self.1)
    }
}
