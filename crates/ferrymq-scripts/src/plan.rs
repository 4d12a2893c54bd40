//! What has to change so that the definitions of a queue manager become others, such as those of a script.

mod order;

use std::collections::{BTreeMap, BTreeSet};

use crate::references::{Dependants, missing_targets};
use ferrymq_mqsc::{
    Attribute, Definition, Statement, Subject, dead_letter_problem, definitions, exported_keywords,
    skipped_template, with_omitted_defaults, words,
};
use ferrymq_objects::{
    AttributeValue, Attributes, Authority, AuthorityChange, AuthorityObject, ChannelRuleType,
    CommandError, DeleteKind, KeptKind, ObjectKind, QueueManager, RuleChange, UNICLUS,
};
use ferrymq_types::QueueName;

use crate::rehearsal::{Rehearsal, ScriptCommand};

pub use order::protecting_records;

/// A change of one definition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// It is not there yet.
    Add(Definition),
    /// It says something else.
    Alter {
        /// What it says now.
        from: Definition,
        /// What it is to say.
        to: Definition,
    },
    /// It is to go.
    Remove(Definition),
}

/// The changes that give `from` the definitions of `to`, in an order in which they can be made.
#[must_use]
pub fn plan(from: &QueueManager, to: &QueueManager) -> Vec<Change> {
    let (before, after) = (definitions(from), definitions(to));
    // During a rolling upgrade, a node of the previous release cannot parse the others.
    let keywords = exported_keywords(&before)
        .into_iter()
        .chain(exported_keywords(&after));
    let keywords: BTreeSet<String> = keywords.map(str::to_owned).collect();
    let identity = |d: &Definition| key(&d.subject);
    let wanted: BTreeSet<_> = after.iter().map(identity).collect();
    let removed = before.iter().rev();
    let removed = removed.filter(|d| !wanted.contains(&identity(d)));
    let mut changes: Vec<Change> = removed.map(|d| Change::Remove(d.clone())).collect();
    let before = before.into_iter().map(|d| (identity(&d), d));
    let mut before: BTreeMap<_, Definition> = before.collect();
    for mut to in after {
        match before.remove(&identity(&to)) {
            None => {
                to.attributes.retain(|k, _| keywords.contains(k));
                changes.push(Change::Add(to));
            }
            Some(from) => {
                // A queue that has its full name keeps it.
                if to.subject == key(&from.subject) {
                    to.subject = from.subject.clone();
                }
                if from != to {
                    changes.push(Change::Alter { from, to });
                }
            }
        }
    }
    changes.sort_by_key(order::Stage::of);
    changes
}

/// The same for both forms of a queue's name.
fn key(subject: &Subject) -> Subject {
    let mut key = subject.clone();
    if let Subject::Object { kind, name } = &mut key
        && kind.is_queue()
    {
        *name = QueueName::mq_form(name).into_owned();
    }
    key
}

/// A remark about a line of a script, counted from 1.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LineRemark {
    /// The line.
    pub line: u64,
    /// What there is to say.
    pub text: String,
}

/// What a script of definitions would change of a queue manager.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Proposal {
    /// The changes.
    pub changes: Vec<Change>,
    /// Commands that cannot be read, are not supported or would be refused. If there are any, the changes are not what is meant.
    pub wrong: Vec<LineRemark>,
    /// Commands that define nothing, such as `START CHANNEL`: they are not run.
    pub left_out: Vec<LineRemark>,
    /// Settings without effect, as MQSC reports them.
    pub warnings: Vec<LineRemark>,
    /// Without `prune`: the changes by which the records that the script names would have only what it gives them.
    pub surplus: Vec<Change>,
}

/// Compares a script with a queue manager. Each definition of the script says how the object is to be, whatever is there.
///
/// With `prune`, the result equals a new queue manager that has run only the script. Otherwise the script runs on `before`.
#[must_use]
pub fn propose(before: &Rehearsal, script: &[ScriptCommand], prune: bool) -> Proposal {
    let from = before.queue_manager();
    let (alone, mut proposal) = run(before.emptied(script), script, true);
    if prune {
        proposal.changes = plan(from, alone.queue_manager());
        return proposal;
    }
    let (merged, mut proposal) = run(before.clone(), script, false);
    proposal.changes = plan(from, merged.queue_manager());
    proposal.surplus = plan(merged.queue_manager(), alone.queue_manager());
    let statements = script.iter().filter_map(|it| it.statement.as_ref().ok());
    let named = BTreeSet::from_iter(statements.flat_map(Subject::of));
    proposal.surplus.retain(|it| {
        let subject = &it.definition().subject;
        matches!(it, Change::Alter { .. })
            && matches!(
                subject,
                Subject::Authority { .. } | Subject::ChannelRule { .. }
            )
            && named.contains(subject)
    });
    proposal
}

/// Returns the result of a script, and a proposal without changes. With `prune`, `after` lacks the objects that the script deletes.
pub(crate) fn run(
    mut after: Rehearsal,
    script: &[ScriptCommand],
    prune: bool,
) -> (Rehearsal, Proposal) {
    let mut named = BTreeSet::new();
    let built_in = definitions(Rehearsal::new().queue_manager());
    let mut proposal = Proposal::default();
    for command in script {
        let at = |line, text| LineRemark { line, text };
        match &command.statement {
            Err(unreadable) => {
                let remark = at(unreadable.line, unreadable.why.clone());
                proposal.wrong.push(remark);
            }
            Ok(Statement::NotSupported { what }) if skipped_template(what).is_none() => {
                let remark = at(command.line, format!("{what} is not supported"));
                proposal.wrong.push(remark);
            }
            Ok(statement) if statement.action().is_none() => {
                proposal.left_out.push(at(command.line, command.summary()));
            }
            Ok(statement) => {
                let warnings = statement.warnings().into_iter();
                proposal
                    .warnings
                    .extend(warnings.map(|it| at(command.line, it.to_string())));
                let mut statement = with_omitted_defaults(statement, &built_in);
                let count = named.len();
                named.extend(Subject::of(&statement).iter().map(key));
                // As `DEFINE` needs no `REPLACE`, so that a file can be applied again. Adding a record twice is still a mistake.
                if let Statement::SetChannelRule {
                    rule_type, change, ..
                } = &mut statement
                    && rule_type.is_map()
                    && *change == RuleChange::Add
                    && named.len() > count
                {
                    *change = RuleChange::Replace;
                }
                if let Err(answer) = statement.check_against(after.queue_manager()) {
                    proposal
                        .wrong
                        .push(at(command.line, answer.lines.join(" ")));
                } else if let Err(error) = after.make_true(&statement)
                    && !matches!(
                        (&statement, &error),
                        (Statement::Delete { ignore_state, .. }, CommandError::NotFound { .. })
                            if *ignore_state || prune
                    )
                {
                    let mut text = error.message().text;
                    if prune && matches!(error, CommandError::NotFound { .. }) {
                        text.push_str(" With --prune, the file must define each object that it alters or copies.");
                    }
                    proposal.wrong.push(at(command.line, text));
                }
            }
        }
    }
    let (objects, mut dependants) = (after.queue_manager(), Dependants::default());
    for command in script.iter().filter(|it| !it.summary().contains("SYSTEM.")) {
        let Some(action) = command.statement.as_ref().ok().and_then(Statement::action) else {
            continue;
        };
        let missing = missing_targets(objects, &action)
            .into_iter()
            .map(|it| it.warning);
        let unusable = action.object().and_then(|(kind, name, _)| {
            Some(format!(
                "{name}: {}.",
                dead_letter_problem(objects, kind, name)?
            ))
        });
        let named = action
            .deleted()
            .and_then(|(kind, name)| dependants.follow(objects).warning(kind.class(), name));
        let texts = missing
            .chain(unusable)
            .chain(named)
            .map(|text| format!("FMQ8301W: {text}"));
        proposal.warnings.extend(texts.map(|text| LineRemark {
            line: command.line,
            text,
        }));
    }
    (after, proposal)
}

impl Change {
    /// The definition that is there afterwards, or was before.
    #[must_use]
    pub const fn definition(&self) -> &Definition {
        match self {
            Self::Add(definition) | Self::Remove(definition) => definition,
            Self::Alter { to, .. } => to,
        }
    }

    /// A definition omits a blank `UNICLUS`.
    fn leaves_uniform_cluster(&self) -> bool {
        let is_member = |it: &Definition| it.attributes.get(UNICLUS).is_some();
        matches!(self, Self::Alter { from, to } if is_member(from) && !is_member(to))
    }

    /// `+`, `~` or `-`.
    #[must_use]
    pub const fn sign(&self) -> char {
        match self {
            Self::Add(_) => '+',
            Self::Alter { .. } => '~',
            Self::Remove(_) => '-',
        }
    }

    /// What an operator reads: the definition, and of one that changes each attribute with its old and its new value.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let mut lines = vec![format!("{} {}", self.sign(), self.definition().subject)];
        match self {
            Self::Add(_) | Self::Remove(_) => {
                let Subject::ChannelRule { partner, .. } = &self.definition().subject else {
                    return lines;
                };
                let partner = partner
                    .iter()
                    .map(|(k, v)| format!("   {}", Attribute(k, v)));
                lines.extend(partner);
            }
            Self::Alter { from, to } => {
                let keywords = from.attributes.iter().chain(to.attributes.iter());
                let keywords: BTreeSet<&str> = keywords.map(|(k, _)| k).collect();
                let shown = |d: &Definition, k| match d.attributes.get(k) {
                    Some(value) => Attribute(k, value).to_string(),
                    None => " not given".to_owned(),
                };
                for keyword in keywords {
                    if from.attributes.get(keyword) != to.attributes.get(keyword) {
                        let (old, new) = (shown(from, keyword), shown(to, keyword));
                        lines.push(format!("   {old} ->{new}"));
                    }
                }
                if from.authorities != to.authorities {
                    let (old, new) = (words(&from.authorities), words(&to.authorities));
                    lines.push(format!("    AUTHLIST({old}) -> AUTHLIST({new})"));
                }
            }
        }
        lines
    }

    /// The commands that make the change. Messages are never removed: a queue that has some is not deleted.
    #[must_use]
    pub fn statements(&self) -> Vec<Statement> {
        match (&self.definition().subject, self) {
            (Subject::QueueManager, Self::Alter { from, to }) => {
                let mut attributes = differing(from, to);
                if self.leaves_uniform_cluster() {
                    attributes.put(UNICLUS, Some(AttributeValue::text("")));
                }
                vec![Statement::AlterQueueManager {
                    attributes,
                    force: false,
                }]
            }
            (Subject::QueueManager, Self::Add(_) | Self::Remove(_)) => Vec::new(),
            (Subject::Object { kind, name }, change) => vec![object(*kind, name, change)],
            (
                Subject::ChannelRule {
                    profile,
                    rule_type,
                    partner,
                },
                change,
            ) => {
                let (attributes, action) = match change {
                    Self::Add(to) | Self::Alter { to, .. } => {
                        (to.attributes.clone(), RuleChange::Replace)
                    }
                    Self::Remove(_) => match rule_type {
                        // There is one of each profile.
                        ChannelRuleType::BlockAddress | ChannelRuleType::BlockUser => {
                            (Attributes::new(), RuleChange::RemoveAll)
                        }
                        ChannelRuleType::PeerName
                        | ChannelRuleType::Address
                        | ChannelRuleType::ClientUser
                        | ChannelRuleType::QueueManager => (partner.clone(), RuleChange::Remove),
                    },
                };
                vec![Statement::SetChannelRule {
                    profile: profile.clone(),
                    rule_type: *rule_type,
                    attributes,
                    change: action,
                }]
            }
            (Subject::Authority { profile, entity }, change) => {
                let none = BTreeSet::new();
                let set = |from: &BTreeSet<Authority>, to: &BTreeSet<Authority>| {
                    let add = to.difference(from).copied().collect();
                    let remove = from.difference(to).copied().collect();
                    AuthorityChange::Set { add, remove }
                };
                vec![Statement::ChangeAuthorities {
                    profile: profile.clone(),
                    entities: vec![entity.clone()],
                    change: match change {
                        Self::Add(to) => set(&none, &to.authorities),
                        Self::Alter { from, to } => set(&from.authorities, &to.authorities),
                        Self::Remove(_) => AuthorityChange::Delete,
                    },
                }]
            }
        }
    }
}

/// The attributes whose values differ.
fn differing(from: &Definition, to: &Definition) -> Attributes {
    let changed = to.attributes.iter();
    let changed = changed.filter(|(k, v)| from.attributes.get(k) != Some(v));
    changed.map(|(k, v)| (k.to_owned(), v.clone())).collect()
}

fn object(kind: ObjectKind, name: &str, change: &Change) -> Statement {
    let name = name.to_owned();
    let define = |to: &Definition, replace| Statement::Define {
        kind,
        name: name.clone(),
        attributes: to.attributes.clone(),
        like: None,
        replace,
    };
    let is_policy = kind == ObjectKind::Kept(KeptKind::Policy);
    match change {
        Change::Add(to) => define(to, is_policy),
        // What a redelivery policy does not give any more can only be left out of a new one.
        Change::Alter { from, to }
            if is_policy
                || from
                    .attributes
                    .iter()
                    .any(|(k, _)| to.attributes.get(k).is_none()) =>
        {
            define(to, true)
        }
        Change::Alter { from, to } => {
            let mut attributes = differing(from, to);
            // The command is not understood without it.
            if let ObjectKind::Kept(kept) = kind
                && let Some(spec) = kept.type_attribute().filter(|_| kept.requires_type())
            {
                attributes.put(spec.keyword, to.attributes.get(spec.keyword).cloned());
            }
            Statement::Alter {
                kind,
                name,
                attributes,
                force: false,
            }
        }
        Change::Remove(_) => Statement::Delete {
            kind: if kind.is_channel() {
                DeleteKind::Channel
            } else {
                DeleteKind::Kind(kind)
            },
            name,
            purge: false,
            ignore_state: false,
            // The plan has its own changes for the records, and some may have to stay.
            keep_authorities: AuthorityObject::of_class(kind.class()).is_some(),
        },
    }
}
