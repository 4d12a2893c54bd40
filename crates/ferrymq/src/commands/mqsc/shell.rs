//! The shell: commands that a person types, help, and what the shell has beside MQSC.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use ferrymq_conversion::text_file::{self, Syntax};
use ferrymq_mqsc::{complete, parse};
use serde_json::Value;
use tokio::time::sleep;

use super::editor::{Assistant, Editor, Typed, joined};
use super::{PRODUCTION, Script, destroys, name};
use crate::context::Environment;
use crate::failure::Failure;
use crate::input;
use crate::invocation::Invocation;
use crate::text_input::read_file;

/// What the shell understands beside MQSC.
const HELP: &str = "Enter MQSC commands. A trailing + or - continues a line, Tab completes, and a trailing ? lists the valid keywords.
\\w SECONDS COMMAND   repeat a command until Enter is pressed
\\o json | \\o text    set the output format
\\i FILE              run a script
\\e                   edit the last command in $VISUAL or $EDITOR, and run it
\\t                   turn command timing on or off
\\q                   quit (also END, QUIT or EXIT)";

/// Something that begins with a backslash.
#[derive(Debug, PartialEq, Eq)]
enum Special {
    Watch(Duration, String),
    Json(bool),
    Include(PathBuf),
    Edit,
    Timing,
    Quit,
}

impl Special {
    /// Reads one; what it is not becomes a sentence for who typed it.
    fn read(text: &str) -> Result<Self, String> {
        let (word, rest) = text.split_once(' ').unwrap_or((text, ""));
        let rest = rest.trim();
        match (word, rest) {
            ("\\w", _) => {
                let (seconds, command) = rest.split_once(' ').unwrap_or((rest, ""));
                let seconds = seconds.parse().ok().filter(|s| (1..=86_400).contains(s));
                match (seconds, command.trim()) {
                    (Some(seconds), command) if !command.is_empty() => Ok(Self::Watch(
                        Duration::from_secs(seconds),
                        command.to_owned(),
                    )),
                    _ => Err("\\w takes seconds, 1 to 86400, and a command".to_owned()),
                }
            }
            ("\\o", "json") => Ok(Self::Json(true)),
            ("\\o", "text") => Ok(Self::Json(false)),
            ("\\o", _) => Err("\\o takes json or text".to_owned()),
            ("\\i", "") => Err("\\i takes a file".to_owned()),
            ("\\i", file) => Ok(Self::Include(file.into())),
            ("\\e", "") => Ok(Self::Edit),
            ("\\t", "") => Ok(Self::Timing),
            ("\\q", "") => Ok(Self::Quit),
            _ => Err(format!("unknown command {word}; type ? for help")),
        }
    }
}

/// The prompt: `MQPROMPT` with its inserts, or the name of the queue manager.
///
/// Source: IBM MQ, "runmqsc": `+VARIABLE+` stands for an environment variable, `+QMNAME+` for the queue manager.
fn prompt(environment: &Environment, queue_manager: &str) -> String {
    let Some(template) = environment.get("MQPROMPT") else {
        return format!("{queue_manager}> ");
    };
    let mut parts = template.split('+');
    let mut prompt = parts.next().unwrap_or_default().to_owned();
    while let Some(part) = parts.next() {
        let Some(after) = parts.next() else {
            // One plus sign without a second is itself.
            prompt.push('+');
            prompt.push_str(part);
            break;
        };
        match part {
            "QMNAME" => prompt.push_str(queue_manager),
            _ => prompt.push_str(&environment.get(part).unwrap_or_default()),
        }
        prompt.push_str(after);
    }
    prompt
}

/// What the shell remembers of itself.
#[derive(Default)]
struct Settings {
    is_production: bool,
    is_timed: bool,
    last: String,
}

/// Reads commands from a person until `END` or the end of the input.
pub(super) async fn run(invocation: &mut Invocation, script: &mut Script) -> Result<(), Failure> {
    invocation.output.lines(script.report.take())?;
    let Some(connected) = &script.connected else {
        return Ok(());
    };
    let prompt = prompt(&invocation.environment, &name(invocation, Some(connected)));
    let is_production = connected.destination.label.as_deref() == Some(PRODUCTION);
    let client = connected.client.clone();
    let assistant = Assistant::new(client, connected.queue_manager(), is_production);
    let state = invocation.environment.state_directory().ok();
    let mut editor = Editor::new(assistant, state)?;
    let mut settings = Settings {
        is_production,
        ..Settings::default()
    };
    while !script.ended {
        invocation.output.flush()?;
        let typed;
        (editor, typed) = editor.read(prompt.clone()).await?;
        let text = match typed {
            Typed::Text(text) => text,
            Typed::Nothing => continue,
            Typed::End => break,
        };
        let line = text.trim();
        if let Some(begun) = line.strip_suffix('?') {
            help(invocation, begun)?;
        } else if line.starts_with('\\') {
            match Special::read(line) {
                Ok(special) => perform(invocation, script, &mut settings, special).await?,
                Err(why) => invocation.output.remark(&why),
            }
        } else {
            if !line.is_empty() {
                settings.last.clone_from(&text);
            }
            commands(invocation, script, &settings, &text).await?;
        }
    }
    Ok(())
}

/// Says what can follow the beginning of a command.
fn help(invocation: &mut Invocation, begun: &str) -> Result<(), Failure> {
    let output = &mut invocation.output;
    if begun.trim().is_empty() {
        output.exact(HELP)?;
    }
    // A question behind a word is about what comes after it.
    let begun = format!("{} ", joined(begun).trim_end());
    let after_bracket = begun.trim_end().ends_with('(');
    let completion = complete(if after_bracket {
        begun.trim_end()
    } else {
        &begun
    });
    if let Some(noun) = completion.names_of {
        output.line(&format!(
            "  the name of an object, as DISPLAY {noun}(*) shows them"
        ))?;
    }
    for candidate in completion.candidates {
        let (word, meaning) = (candidate.text, candidate.meaning);
        output.line(format!("  {word:<14} {meaning}").trim_end())?;
    }
    Ok(())
}

async fn perform(
    invocation: &mut Invocation,
    script: &mut Script,
    settings: &mut Settings,
    special: Special,
) -> Result<(), Failure> {
    match special {
        Special::Quit => script.ended = true,
        Special::Timing => settings.is_timed = !settings.is_timed,
        Special::Json(json) => script.shows_json = json,
        Special::Include(path) => match read_file(&path, Syntax::Script) {
            Ok(text) => commands(invocation, script, settings, &text).await?,
            Err(error) => invocation
                .output
                .remark(&format!("{}: {error}", path.display())),
        },
        Special::Edit => match edited(invocation, &settings.last).await {
            Ok(text) if text.trim().is_empty() => {}
            Ok(text) => {
                invocation.output.line(&text)?;
                settings.last.clone_from(&text);
                commands(invocation, script, settings, &text).await?;
            }
            Err(failure) => invocation.output.remark(&failure.sentence()),
        },
        Special::Watch(period, command) => {
            // Ctrl-C would end the shell.
            let enter = input::line();
            tokio::pin!(enter);
            loop {
                commands(invocation, script, settings, &command).await?;
                invocation.output.flush()?;
                tokio::select! {
                    line = &mut enter => { line?; break }
                    () = sleep(period) => {}
                }
            }
        }
    }
    Ok(())
}

async fn edited(invocation: &Invocation, text: &str) -> Result<String, Failure> {
    let editor = invocation.environment.editor();
    let bytes = input::edit(editor.as_deref().unwrap_or("vi"), text.as_bytes(), ".mqsc").await?;
    text_file::decode(&bytes, Syntax::Script).map_err(|error| Failure::Usage(error.to_string()))
}

/// Runs the commands of a text, and asks before one that destroys in production.
async fn commands(
    invocation: &mut Invocation,
    script: &mut Script,
    settings: &Settings,
    text: &str,
) -> Result<(), Failure> {
    for line in text.lines() {
        let fed = script.reader.feed(line);
        for (command, place) in fed.commands.into_iter().zip(&fed.places) {
            let is_risky = settings.is_production && command.as_deref().is_ok_and(destroys);
            if is_risky && !invocation.options.yes && !confirmed(invocation).await? {
                continue;
            }
            if let Ok(Err(error)) = command.as_deref().map(parse)
                && let Some((line, carets)) = error.pointer(command.as_deref().unwrap_or_default())
            {
                let nearest = error.suggestion.as_deref();
                let nearest = nearest.map(|s| format!(" did you mean {s}?"));
                invocation.output.line(&line)?;
                invocation
                    .output
                    .line(&(carets + &nearest.unwrap_or_default()))?;
            }
            let begun = Instant::now();
            script.perform(invocation, command, place).await?;
            if script.shows_json {
                script.report.take();
                for done in script.commands.drain(..) {
                    let done = serde_json::to_value(&done).unwrap_or(Value::Null);
                    invocation.output.exact(&format!("{done:#}"))?;
                }
            }
            invocation.output.lines(script.report.take())?;
            if settings.is_timed {
                let took = begun.elapsed().as_secs_f64() * 1000.0;
                invocation.output.remark(&format!("{took:.1} ms"));
            }
            if script.ended {
                return Ok(());
            }
        }
    }
    if script.reader.finish().is_err() {
        invocation
            .output
            .remark("the last command was not run: its continuation line is missing");
    }
    Ok(())
}

async fn confirmed(invocation: &mut Invocation) -> Result<bool, Failure> {
    invocation
        .output
        .ask("This is production. Type yes to continue: ");
    let answer = input::line().await?;
    Ok(answer.is_some_and(|line| line.trim_ascii() == b"yes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_with_a_backslash_are_the_shells() {
        let watch = Special::Watch(Duration::from_secs(2), "DIS QL(A)".to_owned());
        assert_eq!(Special::read("\\w 2 DIS QL(A)"), Ok(watch));
        assert_eq!(Special::read("\\o json"), Ok(Special::Json(true)));
        assert_eq!(Special::read("\\i a b"), Ok(Special::Include("a b".into())));
        assert_eq!(Special::read("\\q"), Ok(Special::Quit));
        for wrong in [
            "\\w", "\\w 0 X", "\\w X", "\\o", "\\i", "\\x", "\\", "\\q now",
        ] {
            assert!(Special::read(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_prompt_has_inserts() {
        let of = |template: &'static str| {
            let environment = Environment::of(move |name| match name {
                "MQPROMPT" => Some(template.to_owned()),
                "USER" => Some("ann".to_owned()),
                _ => None,
            });
            prompt(&environment, "QM1")
        };
        assert_eq!(of(""), "QM1> ");
        assert_eq!(of("+USER+ @ +QMNAME+: "), "ann @ QM1: ");
        assert_eq!(of("+NOBODY+>"), ">");
        assert_eq!(of("1+1> "), "1+1> ");
    }
}
