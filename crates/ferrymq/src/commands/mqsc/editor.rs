//! The line that a person types into the shell: completed, and remembered without its passwords.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use ferrymq_client::Client;
use ferrymq_mqsc::{ScriptReader, complete, parse, without_secrets};
use ferrymq_operations::Operations as _;
use parking_lot::Mutex;
use rustyline::completion::{Completer, Pair};
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{CompletionType, Config, Context, Helper};
use tokio::runtime::Handle;

use crate::failure::Failure;

/// Commands that are remembered.
const HISTORY_MAX: usize = 5000;
/// How long the queue manager may take to say which objects there are: a person waits for it.
const NAMES_PATIENCE: Duration = Duration::from_millis(300);
/// How long names that were asked for are good.
const NAMES_FRESH: Duration = Duration::from_secs(5);
/// Names that are offered at once.
const NAMES_MAX: usize = 200;

/// What came of a prompt.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Typed {
    /// A command, or several; its lines as they were typed.
    Text(String),
    /// Ctrl-C: what was typed does not count.
    Nothing,
    /// Ctrl-D.
    End,
}

/// Reads what is typed, with the keys of a shell.
pub(super) struct Editor {
    inner: rustyline::Editor<Assistant, FileHistory>,
    /// `None`: there is no place for it, or it cannot be used; then it lasts as long as the shell.
    history: Option<PathBuf>,
    /// The last command had a password, so an invalid one may be the rest of it.
    after_secret: bool,
}

impl Editor {
    /// With the history in `directory`, if there is one.
    pub(super) fn new(assistant: Assistant, directory: Option<PathBuf>) -> Result<Self, Failure> {
        let config = Config::builder()
            .max_history_size(HISTORY_MAX)
            .and_then(|c| c.history_ignore_dups(true))
            .map_err(|error| failed(&error))?
            .completion_type(CompletionType::List)
            .build();
        let mut inner = rustyline::Editor::with_config(config).map_err(|error| failed(&error))?;
        inner.set_helper(Some(assistant));
        let history = directory.and_then(|directory| history_file(&directory).ok());
        if let Some(file) = &history {
            // What cannot be read is begun anew.
            drop(inner.load_history(file));
        }
        Ok(Self {
            inner,
            history,
            after_secret: false,
        })
    }

    /// Reads the next command, on a thread that may wait for a terminal.
    pub(super) async fn read(mut self, prompt: String) -> Result<(Self, Typed), Failure> {
        let reading = tokio::task::spawn_blocking(move || {
            let read = self.inner.readline(&prompt);
            (self, read)
        });
        let (mut editor, read) = reading
            .await
            .map_err(|error| Failure::System(format!("cannot read a command: {error}")))?;
        let typed = match read {
            Ok(text) => {
                editor.remember(&text);
                Typed::Text(text)
            }
            Err(ReadlineError::Interrupted) => Typed::Nothing,
            Err(ReadlineError::Eof) => Typed::End,
            Err(error) => return Err(failed(&error)),
        };
        Ok((editor, typed))
    }

    /// Remembers a command, unless it has a password.
    fn remember(&mut self, text: &str) {
        if text.trim().is_empty() {
            return;
        }
        self.after_secret = has_secret(text) || (self.after_secret && parse(text).is_err());
        if self.after_secret {
            return;
        }
        let added = self.inner.add_history_entry(text);
        if let (Ok(true), Some(file)) = (added, &self.history) {
            // A history that cannot be written is no reason to stop a command.
            drop(self.inner.append_history(file));
        }
    }
}

fn failed(error: &ReadlineError) -> Failure {
    Failure::System(format!("cannot use the terminal: {error}"))
}

/// Whether a password may be in it, on one line or over several.
fn has_secret(text: &str) -> bool {
    !without_secrets(text).1.is_empty()
}

/// The file of the history, there and for its owner alone.
fn history_file(directory: &Path) -> std::io::Result<PathBuf> {
    fs::create_dir_all(directory)?;
    let file = directory.join("mqsc_history");
    let mut options = fs::File::options();
    options.append(true).create(true);
    let opened = options.mode(0o600).open(&file)?;
    opened.set_permissions(fs::Permissions::from_mode(0o600))?;
    Ok(file)
}

/// Names that were asked for, and when, by noun and beginning.
type Known = BTreeMap<(&'static str, String), (Instant, Vec<String>)>;

/// Knows what can follow.
pub(super) struct Assistant {
    client: Client,
    queue_manager: String,
    runtime: Handle,
    known: Mutex<Known>,
    /// Whether the prompt warns.
    is_production: bool,
}

impl Assistant {
    pub(super) fn new(client: Client, queue_manager: String, is_production: bool) -> Self {
        Self {
            client,
            queue_manager,
            runtime: Handle::current(),
            known: Mutex::default(),
            is_production,
        }
    }

    /// The names of objects that begin so. None if the queue manager does not say so soon.
    fn names(&self, noun: &'static str, begun: &str) -> Vec<String> {
        let is_part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '/' | '_' | '%');
        if !begun.chars().all(is_part) {
            return Vec::new();
        }
        let key = (noun, begun.to_owned());
        let mut known = self.known.lock();
        known.retain(|_, (at, _)| at.elapsed() < NAMES_FRESH);
        if let Some((_, names)) = known.get(&key) {
            return names.clone();
        }
        let command = ferrymq_mqsc::Command::new("DISPLAY", noun, &format!("{begun}*"));
        let admin = self.client.clone().with_timeout(Some(NAMES_PATIENCE));
        let admin = admin.admin();
        let asked = admin.run_mqsc(&self.queue_manager, command.text());
        let Ok(answer) = self.runtime.block_on(asked) else {
            return Vec::new();
        };
        let objects = answer.objects.into_iter().take(NAMES_MAX);
        let names = objects.filter_map(|o| o.attributes.into_iter().next()?.value);
        let names: Vec<String> = names.map(|n| n.trim_end().to_owned()).collect();
        known.insert(key, (Instant::now(), names.clone()));
        names
    }
}

/// The lines of a command as one, each character where it was.
pub(super) fn joined(text: &str) -> String {
    text.replace("+\n", "  ").replace("-\n", "  ")
}

impl Completer for Assistant {
    type Candidate = Pair;

    fn complete(
        &self,
        line: &str,
        position: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<Pair>)> {
        let before = joined(line.get(..position).unwrap_or_default());
        // A backslash begins words of the shell itself.
        if before.starts_with('\\') {
            return Ok((position, Vec::new()));
        }
        let completion = complete(&before);
        let words = completion.candidates.into_iter().map(|c| Pair {
            display: c.text.clone(),
            replacement: c.text,
        });
        let mut pairs: Vec<Pair> = words.collect();
        if let Some(noun) = completion.names_of {
            let begun = before.get(completion.start..).unwrap_or_default();
            let quoted = before.get(..completion.start).unwrap_or_default();
            let quoted = quoted.ends_with('\'');
            let begun = if quoted {
                begun.to_owned()
            } else {
                begun.to_ascii_uppercase()
            };
            pairs.extend(self.names(noun, &begun).into_iter().map(|name| Pair {
                replacement: closed(&name, quoted),
                display: name,
            }));
        }
        Ok((completion.start, pairs))
    }
}

/// A name and what closes it. One that is not in upper case needs apostrophes.
fn closed(name: &str, quoted: bool) -> String {
    let is_plain = !name.bytes().any(|b| b.is_ascii_lowercase());
    match (quoted, is_plain) {
        (true, _) => format!("{name}')"),
        (false, true) => format!("{name})"),
        (false, false) => format!("'{name}')"),
    }
}

impl Hinter for Assistant {
    type Hint = String;
}

impl Highlighter for Assistant {
    fn highlight_prompt<'b, 's: 'b, 'p: 'b>(&'s self, prompt: &'p str, _: bool) -> Cow<'b, str> {
        if self.is_production {
            Cow::Owned(format!("\u{1b}[7m{prompt}\u{1b}[0m"))
        } else {
            Cow::Borrowed(prompt)
        }
    }
}

impl Validator for Assistant {
    /// Enter ends a command only if it does not go on in the next line.
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        let mut reader = ScriptReader::new();
        for line in context.input().lines() {
            reader.feed(line);
        }
        Ok(if reader.is_continued() {
            ValidationResult::Incomplete
        } else {
            ValidationResult::Valid(None)
        })
    }
}

impl Helper for Assistant {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_not_remembered() {
        for secret in [
            "DEF AUTHINFO(A) AUTHTYPE(IDPWLDAP) LDAPPWD('x')",
            "ALTER CHANNEL(A) CHLTYPE(SDR) password ( x )",
            "ALTER QMGR SSLCRYP+\n('x')",
            "ALTER QMGR KEYR+\nPWD('x')",
        ] {
            assert!(has_secret(secret), "{secret}");
        }
        assert!(!has_secret("DEFINE QLOCAL(A) DESCR('a-b')"));
    }

    #[cfg(unix)]
    #[test]
    fn the_history_is_its_owners_alone() {
        use std::os::unix::fs::PermissionsExt as _;

        let directory = tempfile::tempdir().unwrap();
        let below = directory.path().join("a/b");
        let mode = |file: &Path| fs::metadata(file).unwrap().permissions().mode() & 0o777;
        let file = history_file(&below).unwrap();
        assert_eq!(mode(&file), 0o600);
        // One that others could read until now.
        fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
        assert_eq!(mode(&history_file(&below).unwrap()), 0o600);
    }

    #[test]
    fn names_are_closed_as_they_have_to_be() {
        assert_eq!(closed("A.B", false), "A.B)");
        assert_eq!(closed("a", false), "'a')");
        assert_eq!(closed("a", true), "a')");
    }
}
