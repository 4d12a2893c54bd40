//! Leaves out of an export the queues, topics, subscriptions and authority records that a short script does not need.

use std::collections::BTreeSet;

use ferrymq_mqsc::{Statement, Subject, definitions, export, parse};
use ferrymq_objects::{
    AuthorityProfile, KeptKind, KeptName, ObjectKind, ObjectMap, QueueManager, changed_keys,
};
use ferrymq_types::QueueName;

use crate::plan;
use crate::rehearsal::{Rehearsal, ScriptCommand};

/// A longer script is compared with all definitions.
const COMMANDS_MAX: usize = 100;

/// The commands to give to [`export_for`]; none if the script needs all definitions.
#[must_use]
pub fn commands_for_export(script: &[ScriptCommand]) -> Vec<String> {
    let texts = script.iter().map(ScriptCommand::runnable_text);
    let texts = (script.len() <= COMMANDS_MAX).then(|| texts.collect::<Option<_>>());
    texts.flatten().unwrap_or_default()
}

/// An export from which [`propose`](crate::propose) without `prune` finds the same changes and remarks for `commands` as from the whole one.
#[must_use]
pub fn export_for(objects: &QueueManager, commands: &[String]) -> Vec<String> {
    sufficient_excerpt(objects, commands).unwrap_or_else(|| export(objects))
}

/// Rehearses the commands on an excerpt and on all definitions. `None` if the results differ.
fn sufficient_excerpt(objects: &QueueManager, commands: &[String]) -> Option<Vec<String>> {
    if !(1..=COMMANDS_MAX).contains(&commands.len()) {
        return None;
    }
    let read = |(line, text): (u64, &String)| {
        let (statement, text) = (Ok(parse(text).ok()?), text.clone());
        Some(ScriptCommand {
            line,
            text,
            statement,
        })
    };
    let script: Vec<_> = (1..).zip(commands).map(read).collect::<Option<_>>()?;
    let names = Names::of(
        objects,
        script.iter().filter_map(|it| it.statement.as_ref().ok()),
    );
    let (whole, remarks) = plan::run(Rehearsal::of(objects), &script, false);
    let whole = whole.queue_manager();
    if !names.cover_changes(objects, whole) {
        return None;
    }
    let lines = export(&names.excerpt(objects));
    let (part, its_remarks) = plan::run(Rehearsal::of_export(&lines).ok()?, &script, false);
    let is_same = definitions(part.queue_manager()) == definitions(&names.excerpt(whole));
    (is_same && its_remarks == remarks).then_some(lines)
}

/// The system objects, and what a script or the queue manager's attributes name.
struct Names {
    queues: BTreeSet<QueueName>,
    kept: BTreeSet<KeptName>,
    profiles: BTreeSet<AuthorityProfile>,
}

impl Names {
    fn of<'a>(objects: &QueueManager, statements: impl Iterator<Item = &'a Statement>) -> Self {
        let built_in = Rehearsal::new();
        let mut names = Self {
            queues: built_in.queue_manager().queues.keys().cloned().collect(),
            kept: built_in.queue_manager().kept.keys().cloned().collect(),
            profiles: BTreeSet::new(),
        };
        for (_, value) in objects.attributes.settings().iter() {
            names.add_word(value.as_str().unwrap_or_default());
        }
        for statement in statements {
            for word in statement.to_string().split(['(', ')', '\'']) {
                names.add_word(word);
            }
            for subject in Subject::of(statement) {
                if let Subject::Authority { profile, .. } = subject {
                    names.profiles.insert(profile);
                } else if let Subject::Object {
                    kind: ObjectKind::Kept(kind),
                    name,
                } = subject
                {
                    names.kept.extend(KeptName::new(kind, &name));
                }
            }
        }
        names
    }

    fn add_word(&mut self, word: &str) {
        self.queues.extend(QueueName::new(word));
        self.kept.extend(KeptName::new(KeptKind::Topic, word));
    }

    /// Whether everything that an excerpt leaves out is the same in both.
    fn cover_changes(&self, before: &QueueManager, after: &QueueManager) -> bool {
        changed_keys(&before.queues, &after.queues).all(|it| self.queues.contains(it))
            && changed_keys(&before.kept, &after.kept).all(|it| self.kept.contains(it))
            && changed_keys(&before.authorities, &after.authorities)
                .all(|it| self.profiles.contains(it))
    }

    fn excerpt(&self, objects: &QueueManager) -> QueueManager {
        QueueManager {
            queues: subset(&objects.queues, &self.queues),
            kept: subset(&objects.kept, &self.kept),
            authorities: subset(&objects.authorities, &self.profiles),
            ..objects.clone()
        }
    }
}

fn subset<K: Ord + Clone, V: Clone>(all: &ObjectMap<K, V>, keys: &BTreeSet<K>) -> ObjectMap<K, V> {
    let found = keys.iter().filter_map(|key| all.get_key_value(key));
    found.map(|(key, it)| (key.clone(), it.clone())).collect()
}
