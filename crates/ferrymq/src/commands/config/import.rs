//! `ferrymq config import`: what other products were told, run here, with a word for each line.

use std::path::Path;

use ferrymq_conversion::text_file::Syntax;
use ferrymq_mqsc::{
    Judgement, Product, Rehearsal, ScriptCommand, Translated, Verdict, read_script, translate,
};
use serde::Serialize;

use super::{LineDocument, read_text, rehearsal, run_command};
use crate::cli::Origin;
use crate::commands::TIMEOUT_DEFAULT;
use crate::commands::seen::Seen;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry};

#[derive(Debug, Serialize)]
struct ImportDocument {
    lines: Vec<LineDocument>,
    accepted: usize,
    ignored: usize,
    unsupported: usize,
    wrong: usize,
    dry_run: bool,
}

/// What is to be imported, as commands, and what no command is for.
fn steps(from: Origin, text: &str, definitions: &Rehearsal) -> Result<Vec<Translated>, Failure> {
    let product = match from {
        Origin::Ibm => {
            let commands = read_script(text).into_iter();
            let translated = commands.map(|command| Translated::Command {
                command,
                remarks: Vec::new(),
            });
            return Ok(translated.collect());
        }
        Origin::Activemq => Product::ActiveMq,
        Origin::Artemis => Product::Artemis,
    };
    translate(product, text, definitions.queue_manager())
        .map_err(|why| Failure::Usage(format!("the configuration cannot be read: {why}")))
}

pub(super) async fn run(
    invocation: &mut Invocation,
    from: Origin,
    file: &Path,
    dry_run: bool,
) -> Result<(), Failure> {
    let syntax = match from {
        Origin::Ibm => Syntax::Script,
        Origin::Activemq | Origin::Artemis => Syntax::Xml,
    };
    let text = read_text(file, syntax)?;
    let mut definitions = Rehearsal::new();
    // A file that cannot be read is refused before anybody is asked.
    steps(from, &text, &definitions)?;
    let mut target = None;
    if !dry_run {
        let connected = invocation.connect(Retry::Yes, TIMEOUT_DEFAULT).await?;
        let (found, version) = rehearsal(&connected).await?;
        definitions = found;
        target = Some((connected, Seen::all(version)));
    }
    let is_text = invocation.output.is_text();
    let mut lines = Vec::new();
    for step in steps(from, &text, &definitions)? {
        let line = match step {
            Translated::Command { command, remarks } => {
                let judgement = import(invocation, target.as_mut(), &mut definitions, &command);
                let mut judgement = judgement.await?;
                if judgement.verdict != Verdict::Wrong {
                    judgement.remarks.extend(remarks);
                }
                // What was written by hand is known by its beginning; what was made here is told whole.
                let text = match from {
                    Origin::Ibm => command.summary(),
                    Origin::Activemq | Origin::Artemis => command.text,
                };
                LineDocument::new(judgement, text)
            }
            Translated::Left { part, judgement } => LineDocument::new(judgement, part),
        };
        if is_text {
            invocation.output.line(&line.text())?;
        }
        lines.push(line);
    }
    finish(invocation, lines, dry_run)
}

/// Judges a command, and runs it if there is a queue manager, of whose definitions so much was seen.
async fn import(
    invocation: &Invocation,
    target: Option<&mut (Connected, Seen)>,
    definitions: &mut Rehearsal,
    command: &ScriptCommand,
) -> Result<Judgement, Failure> {
    let mut judgement = definitions.judge(command);
    let is_taken = matches!(judgement.verdict, Verdict::Accepted | Verdict::Ignored);
    if let (Some((connected, seen)), Ok(statement), true) = (target, &command.statement, is_taken)
        && let Some(why) = run_command(invocation, connected, &statement.to_string(), seen).await?
    {
        judgement.verdict = Verdict::Wrong;
        judgement.remarks = vec![why];
    }
    Ok(judgement)
}

fn finish(
    invocation: &mut Invocation,
    lines: Vec<LineDocument>,
    dry_run: bool,
) -> Result<(), Failure> {
    let count = |verdict: Verdict| lines.iter().filter(|l| l.verdict == verdict.word()).count();
    let [accepted, ignored, unsupported, wrong] = Verdict::ALL.map(count);
    if invocation.output.is_text() {
        let text = format!(
            "{accepted} accepted, {ignored} ignored, {unsupported} unsupported, {wrong} wrong"
        );
        invocation.output.line(&text)?;
    } else {
        invocation.output.document(&ImportDocument {
            lines,
            accepted,
            ignored,
            unsupported,
            wrong,
            dry_run,
        })?;
    }
    if unsupported == 0 && wrong == 0 {
        Ok(())
    } else {
        Err(Failure::SomeCommandsFailed)
    }
}
