//! Definitions in memory that a script changes, to see what it would do before it does it.

use std::sync::Arc;

use ferrymq_mqsc::{
    Answer, Place, ScriptError, ScriptReader, Statement, clean, is_of_installation, parse,
    without_secrets,
};
use ferrymq_objects::{Action, Applied, Command, CommandError, Definitions, QueueManager, UNICLUS};
use ferrymq_types::{QueueManagerId, QueueManagerName, Timestamp};

use crate::own_address::{connection_name, fill_own_address};

/// The definitions of one queue manager, as far as a script has changed them.
#[derive(Debug, Clone)]
pub struct Rehearsal {
    definitions: Definitions,
    name: QueueManagerName,
    commands: u64,
    /// The definitions that [`Self::emptied`] has replaced.
    former: Option<Arc<QueueManager>>,
}

/// A command of a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScriptCommand {
    /// The line that it begins on, counted from 1.
    pub line: u64,
    /// Its text, its lines joined and its passwords hidden.
    pub text: String,
    /// What it says, or why it cannot be read.
    pub statement: Result<Statement, Unreadable>,
}

/// Longest summary of a command, in characters.
const SUMMARY_LENGTH_MAX: usize = 60;

impl ScriptCommand {
    /// A text that means the same as the command, or `None` if it cannot be read. Hiding a password can change a value in `text`.
    #[must_use]
    pub fn runnable_text(&self) -> Option<String> {
        let statement = self.statement.as_ref().ok()?;
        let is_same = parse(&self.text).as_ref() == Ok(statement);
        Some(if is_same {
            self.text.clone()
        } else {
            statement.to_string()
        })
    }

    /// The text to run. That of an unreadable command is unreadable too, even if hiding a password has mended it.
    #[must_use]
    pub fn text_to_run(&self) -> String {
        // It keeps its keywords, by which the rule for failures judges it.
        let unreadable = || match parse(&self.text) {
            Ok(_) => format!("{} (", self.text),
            Err(_) => self.text.clone(),
        };
        self.runnable_text().unwrap_or_else(unreadable)
    }

    /// As much of it as tells it from others, on one line.
    #[must_use]
    pub fn summary(&self) -> String {
        summary(&self.text)
    }
}

/// The beginning of a command, on one line and without passwords.
#[must_use]
pub fn summary(command: &str) -> String {
    let text = Vec::from_iter(without_secrets(command).0.split_whitespace()).join(" ");
    let mut short: String = text.chars().take(SUMMARY_LENGTH_MAX).collect();
    if text.chars().nth(SUMMARY_LENGTH_MAX).is_some() {
        short.push_str("...");
    }
    clean(&short)
}

/// Why a command cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unreadable {
    /// The line with the word that is wrong, counted from 1.
    pub line: u64,
    /// What is wrong.
    pub why: String,
}

/// The commands of a script, up to `END`.
#[must_use]
pub fn read_script(text: &str) -> Vec<ScriptCommand> {
    read_script_with(text, str::to_owned)
}

/// As [`read_script`], of what `fill` makes of each command, such as [`fill_inserts`](crate::fill_inserts).
#[must_use]
pub fn read_script_with(text: &str, fill: impl Fn(&str) -> String) -> Vec<ScriptCommand> {
    let mut reader = ScriptReader::new();
    let mut commands = Vec::new();
    for line in text.lines() {
        let fed = reader.feed(line);
        for (command, place) in fed.commands.iter().zip(&fed.places) {
            let read = script_command(command, place, &fill);
            if read.statement == Ok(Statement::End) {
                return commands;
            }
            commands.push(read);
        }
    }
    if let Err(error) = reader.finish() {
        let place = Place::at(text.lines().count() as u64);
        commands.push(script_command(&Err(error), &place, fill));
    }
    commands
}

fn script_command(
    command: &Result<String, ScriptError>,
    place: &Place,
    fill: impl Fn(&str) -> String,
) -> ScriptCommand {
    let written = command.as_deref().unwrap_or_default();
    let text = fill(written);
    // An insert moves what is behind it: where a line begins is asked of what comes before.
    let filled_before = |begin| fill(written.get(..begin).unwrap_or_default()).len();
    let statement = match command {
        Err(error) => Err(Unreadable {
            line: place.first_line(),
            why: error.to_string(),
        }),
        Ok(_) => parse(&text).map_err(|error| Unreadable {
            line: place.last_line_where(|begin| filled_before(begin) < error.position),
            why: error.to_string(),
        }),
    };
    ScriptCommand {
        line: place.first_line(),
        text: without_secrets(&text).0,
        statement,
    }
}

impl Rehearsal {
    /// A new queue manager, with its system objects, where all nodes run this release.
    #[must_use]
    pub fn new() -> Self {
        let name = QueueManagerName::new("QM").expect("a constant that is a name");
        let mut new = Self {
            definitions: Definitions::new(),
            name,
            commands: 0,
            former: None,
        };
        new.definitions.command_version = Command::VERSION;
        let id = QueueManagerId::NONE;
        let created = new.apply(Action::CreateQueueManager { id, node: 0 });
        created.expect("there is no other queue manager yet");
        new
    }

    /// The queue manager whose definitions were exported.
    ///
    /// # Errors
    /// The first command that cannot be read or is refused: it is no export, or one of a newer release.
    pub fn of_export(lines: &[String]) -> Result<Self, String> {
        let mut exported = Self::new();
        exported.change(|queue_manager| {
            queue_manager.queues.clear();
            queue_manager.channels.clear();
            queue_manager.processes.clear();
            queue_manager.channel_rules.clear();
            queue_manager.kept.clear();
        });
        let mut attributes = None;
        for command in read_script(&lines.join("\n")) {
            let statement = command.statement.map_err(|u| u.why)?;
            if let Some(action) = statement.action() {
                if let Action::AlterQueueManager { .. } = action {
                    attributes = Some(action.clone());
                }
                exported
                    .restore(action)
                    .map_err(|error| format!("{}: {error}", command.text))?;
            }
        }
        // The first authority record may have changed one of them.
        if let Some(action) = attributes {
            exported
                .restore(action)
                .map_err(|error| error.to_string())?;
        }
        exported.definitions.command_version = Command::VERSION;
        Ok(exported)
    }

    /// A copy of a queue manager, without the other members of its uniform cluster.
    #[must_use]
    pub fn of(objects: &QueueManager) -> Self {
        let (name, mut definitions) = (objects.attributes.name.clone(), Definitions::new());
        definitions.command_version = Command::VERSION;
        definitions
            .queue_managers
            .insert(name.clone(), Arc::new(objects.clone()));
        // New objects take their ids from it, which must differ from those of the copied ones.
        let commands = 1 << 40;
        Self {
            definitions,
            name,
            commands,
            former: None,
        }
    }

    /// A new queue manager in the same installation: it keeps `REPLICAS`, `UNICLUS` and the addresses of cluster receivers.
    /// If the script sets `UNICLUS`, it joins only then, because routes that are defined before that stay its own.
    pub(crate) fn emptied(&self, script: &[ScriptCommand]) -> Self {
        let mut actions = script
            .iter()
            .filter_map(|it| it.statement.as_ref().ok()?.action());
        let joins = actions.any(|it| it.sets_uniform_cluster());
        let (old, mut new) = (self.queue_manager(), Self::new());
        let settings = old.attributes.settings();
        let kept = settings
            .iter()
            .filter(|(k, _)| is_of_installation(None, k) && !(joins && *k == UNICLUS));
        let attributes = kept.map(|(k, v)| (k, v.clone())).collect();
        let altered = new.apply(Action::AlterQueueManager { attributes });
        altered.expect("a queue manager has these values already");
        new.former = Some(Arc::new(old.clone()));
        new
    }

    /// Applies a command if it is valid.
    ///
    /// # Errors
    /// The answer that a node would give, as far as the definitions decide it.
    pub fn attempt(&mut self, statement: &Statement) -> Result<(), Box<Answer>> {
        if let Statement::NotSupported { what } = statement {
            let answer = Answer::not_supported(what);
            return if answer.is_done() {
                Ok(())
            } else {
                Err(answer.into())
            };
        }
        statement.check_against(self.queue_manager())?;
        match statement.action().map(|it| self.apply(it)) {
            Some(Err(error)) if !statement.ignores(error.reason()) => {
                Err(Answer::refused(&error).into())
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Applies a command of an export. What is there may be older than a rule that refuses it now.
    fn restore(&mut self, action: Action) -> Result<Applied, CommandError> {
        // Later versions only allow more values of the queue manager's attributes, such as the replicas of two sites.
        self.definitions.command_version = if matches!(action, Action::AlterQueueManager { .. }) {
            Command::VERSION
        } else {
            action.version_of_export()
        };
        self.apply(action)
    }

    fn change(&mut self, change: impl FnOnce(&mut QueueManager)) {
        if let Some(queue_manager) = self.definitions.queue_managers.get_mut(&self.name) {
            change(Arc::make_mut(queue_manager));
        }
    }

    /// What is defined now.
    #[must_use]
    pub fn queue_manager(&self) -> &QueueManager {
        self.definitions
            .queue_managers
            .get(&self.name)
            .expect("it was created and nothing deletes it")
    }

    /// Does what a command of definitions would do.
    ///
    /// # Errors
    /// [`CommandError`] as the queue manager would answer.
    pub fn apply(&mut self, mut action: Action) -> Result<Applied, CommandError> {
        // The node's address is not known here: assume that the channel keeps the one it has.
        if let Some(objects) = self.definitions.queue_managers.get(&self.name) {
            fill_own_address(&mut action, objects, |channel| {
                connection_name(self.former.as_ref().unwrap_or(objects), channel).map(str::to_owned)
            });
        }
        self.commands = self.commands.saturating_add(1);
        let mut request = [0; 16];
        let number = self.commands.to_be_bytes();
        request.iter_mut().zip(number).for_each(|(b, n)| *b = n);
        let name = self.name.clone();
        let mut command = Command::new(name, Timestamp::ZERO, request, None, action);
        // An export may have what is newer than the rules by which it is read.
        command.version = command.version.min(self.definitions.command_version);
        self.definitions.apply(self.commands, &command)
    }

    /// Makes a definition of a script true, whatever is there: `DEFINE` says how the object is to be, as if it said `REPLACE`.
    ///
    /// # Errors
    /// [`CommandError`] if it cannot be, such as when a queue of another kind has the name.
    pub fn make_true(&mut self, statement: &Statement) -> Result<(), CommandError> {
        let mut action = statement.action();
        if let Some(Action::Define { replace, .. }) = &mut action {
            *replace = true;
        }
        match action {
            Some(action) => self.apply(action).map(|_| ()),
            None => Ok(()),
        }
    }
}

impl Default for Rehearsal {
    fn default() -> Self {
        Self::new()
    }
}
