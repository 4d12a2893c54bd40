//! Postpones the `DEFINE` of a stopped and deleted sender until its queue is emptied, because a trigger would start it at once (ADR 31).

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_mqsc::{Statement, keywords, parse};
use ferrymq_objects::{AuthorityObject, ObjectClass};
use ferrymq_types::QueueName;

use crate::stages::emptied_queue;

/// The order in which the commands of a script run.
#[derive(Debug, Default)]
pub struct RunOrder {
    /// The channels that the script has stopped, and has neither started nor deleted since.
    stopped: BTreeSet<String>,
    /// Those that it has deleted, and not defined again.
    deleted: BTreeSet<String>,
}

impl RunOrder {
    /// What a report says about a postponed command.
    pub const REMARK: &str = "Postponed until the transmission queue is emptied, because the new channel could start at once.";

    /// Takes the next commands of the script. Returns them in the order in which they run, each with its position among them.
    pub fn arrange<T>(&mut self, commands: Vec<T>, text: impl Fn(&T) -> &str) -> Vec<(usize, T)> {
        let texts = Vec::from_iter(commands.iter().map(text));
        let (mut index, mut postponed) = (None, BTreeMap::new());
        for (position, command) in texts.iter().enumerate() {
            match parse(command) {
                Ok(Statement::StopChannel { name, .. }) => {
                    _ = self.stopped.insert(name.to_string())
                }
                Ok(Statement::StartChannel { name, .. }) => _ = self.stopped.remove(name.as_str()),
                Ok(Statement::Delete { kind, name, .. })
                    if kind.class() == ObjectClass::Channel =>
                {
                    self.deleted.extend(self.stopped.take(&name));
                }
                Ok(Statement::Define { kind, name, .. })
                    if kind.is_channel() && self.deleted.remove(&name) =>
                {
                    let index = index.get_or_insert_with(|| Index::of(&texts));
                    postponed.extend(index.postponed(position).unwrap_or_default());
                }
                Ok(_) | Err(_) => {}
            }
        }
        let mut ordered = Vec::from_iter(commands.into_iter().enumerate());
        ordered.sort_by_key(|(position, _)| {
            postponed
                .get(position)
                .map_or((*position, false), |it| (*it, true))
        });
        ordered
    }

    /// Sorts results by the `positions` of their commands. Further results stay at the end.
    #[must_use]
    pub fn as_written<T>(positions: Vec<usize>, results: Vec<T>) -> Vec<T> {
        let mut all = Vec::from_iter(
            positions
                .into_iter()
                .chain(std::iter::repeat(usize::MAX))
                .zip(results),
        );
        all.sort_by_key(|(position, _)| *position);
        all.into_iter().map(|(_, it)| it).collect()
    }
}

/// The commands that concern each channel, and those that empty a queue, by position.
#[derive(Default)]
struct Index {
    channels: BTreeMap<String, BTreeSet<usize>>,
    statements: BTreeMap<usize, Statement>,
    /// Without `DELETE` commands that lack `PURGE`, which take no messages.
    emptied: BTreeMap<usize, QueueName>,
}

/// Stands for the channels from which others get their default attributes.
const DEFAULTS: &str = "SYSTEM.DEF.";

impl Index {
    fn of(commands: &[&str]) -> Self {
        let mut index = Self::default();
        for (position, command) in commands.iter().enumerate() {
            let Ok(statement) = parse(command) else {
                continue;
            };
            if let Some(queue) = emptied_queue(&statement) {
                index.emptied.insert(position, queue);
            } else {
                for name in named_channels(command, &statement) {
                    let name = if name.starts_with(DEFAULTS) {
                        DEFAULTS.to_owned()
                    } else {
                        name
                    };
                    index.channels.entry(name).or_default().insert(position);
                }
                index.statements.insert(position, statement);
            }
        }
        index
    }

    /// The `definition` of a sender and the commands that need it, each with the position after which it runs.
    fn postponed(&self, definition: usize) -> Option<Vec<(usize, usize)>> {
        let Statement::Define {
            name,
            attributes,
            like,
            ..
        } = self.statements.get(&definition)?
        else {
            return None;
        };
        let sent = QueueName::new(attributes.get("XMITQ")?.as_str()?).ok()?;
        let later = |name: &str| {
            let all = self.channels.get(name).into_iter();
            all.flat_map(|it| it.range(definition.saturating_add(1)..))
                .filter_map(|it| self.statements.get_key_value(it))
        };
        let next_use = later(name).find(|(_, it)| !may_wait(it));
        let template = like
            .as_deref()
            .filter(|it| !it.starts_with(DEFAULTS))
            .unwrap_or(DEFAULTS);
        let template_change = later(template).find(|(_, it)| changes_channel(it, template));
        let end = next_use
            .into_iter()
            .chain(template_change)
            .map(|(it, _)| *it)
            .min();
        let mut emptied = self.emptied.range(definition..end.unwrap_or(usize::MAX));
        let (last, _) = emptied.rfind(|(_, it)| **it == sent)?;
        let moved = self.channels.get(name)?.range(definition..*last);
        Some(moved.map(|it| (*it, *last)).collect())
    }
}

/// The channels that must exist for a command, or that it defines.
fn named_channels(command: &str, statement: &Statement) -> Vec<String> {
    if let Statement::ChangeAuthorities { profile, .. } = statement {
        return Vec::from_iter(
            (profile.object() == AuthorityObject::Channel).then(|| profile.as_str().to_owned()),
        );
    }
    let noun = keywords(command).into_iter().nth(1);
    let Some(name) = noun
        .filter(|it| it.word == "CHANNEL")
        .and_then(|it| it.value)
    else {
        return Vec::new();
    };
    let mut names = vec![name];
    if let Statement::Define { like, .. } = statement {
        names.extend(like.clone());
    }
    names
}

/// Whether a command on a new channel can be postponed with its `DEFINE`.
const fn may_wait(statement: &Statement) -> bool {
    !matches!(
        statement,
        Statement::Define { .. }
            | Statement::Delete { .. }
            | Statement::StartChannel { .. }
            | Statement::ResolveChannel { .. }
    )
}

/// Whether a command that names `channel` changes it. A `DEFINE` with `LIKE` only copies it.
fn changes_channel(statement: &Statement, channel: &str) -> bool {
    if let Statement::Define { name, .. } = statement {
        name == channel || name.starts_with(DEFAULTS)
    } else {
        matches!(
            statement,
            Statement::Alter { .. } | Statement::Delete { .. }
        )
    }
}
