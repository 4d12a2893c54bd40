//! Parses a command, and shows its syntax error without passwords.

use crate::error::SyntaxError;
use crate::parse::parse_command;
use crate::secrets::Secrets;
use crate::statement::Statement;

/// Reads one command, its lines joined.
///
/// # Errors
/// [`SyntaxError`] with the place, the word and, if one is near, the word that was probably meant. A command or an attribute
/// of IBM MQ that we do not have is no error here but [`Statement::NotSupported`].
pub fn parse(command: &str) -> Result<Statement, SyntaxError> {
    parse_command(command).map_err(|error| error.without_secrets(command))
}

/// Characters that are shown before a wrong word at most, and in all.
const POINTER_BEFORE_MAX: usize = 40;
const POINTER_LINE_MAX: usize = 120;

impl SyntaxError {
    /// The part of the command with the wrong word, and carets under that word. `None` if no word is wrong.
    #[must_use]
    pub fn pointer(&self, command: &str) -> Option<(String, String)> {
        let secrets = Secrets::of(command);
        let before = secrets.hide(command, 0..self.segment(command).len());
        let command = secrets.hide(command, 0..command.len());
        // Its value may stand behind it.
        let begin = before
            .to_ascii_uppercase()
            .rfind(&self.word.to_ascii_uppercase())?;
        let word = before.get(begin..)?.get(..self.word.len())?;
        if word.is_empty() {
            return None;
        }
        let blank = |c: char| if c == '\t' { ' ' } else { c };
        let start = command.get(..begin)?.chars().count();
        // A long command is shown from a little before the word on.
        let skipped = start.saturating_sub(POINTER_BEFORE_MAX);
        let line = command.chars().skip(skipped).map(blank);
        let carets = " ".repeat(start.saturating_sub(skipped)) + &"^".repeat(word.chars().count());
        Some((line.take(POINTER_LINE_MAX).collect(), carets))
    }
}
