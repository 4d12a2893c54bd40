//! `ferrymq config import`: what other products were told, run here, with a word for each line.

mod restrictions;

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;

use ferrymq_conversion::text_file::Syntax;
use ferrymq_mqsc::{
    Product, Rehearsal, Statement, Translated, Verdict, newly_exposed, read_script, translate,
};
use serde::Serialize;

use super::runner::Runner;
use super::{LineDocument, read_text, rehearsal};
use crate::cli::Origin;
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};

#[derive(Debug, Serialize)]
struct ImportDocument {
    lines: Vec<LineDocument>,
    accepted: usize,
    ignored: usize,
    unsupported: usize,
    wrong: usize,
    dry_run: bool,
    /// A restriction fails, so no command runs.
    cancelled: bool,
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
        let connected = invocation.connect(Retry::Yes).await?;
        let (found, version) = rehearsal(&connected).await?;
        definitions = found;
        target = Some((connected, version));
    }
    let mut missed = BTreeMap::new();
    if matches!(from, Origin::Ibm) {
        let connected = target.as_ref().map(|(connected, _)| connected);
        missed = Box::pin(restrictions::missed(
            invocation,
            connected,
            &definitions,
            &read_script(&text),
        ))
        .await?;
        target.take_if(|_| !missed.is_empty());
    }
    let original = definitions.clone();
    let is_text = invocation.output.is_text();
    let (mut lines, mut statements) = (Vec::new(), VecDeque::new());
    for step in steps(from, &text, &definitions)? {
        let before = statements.len();
        let line = match step {
            Translated::Command { command, remarks } => {
                let mut judgement = definitions.judge(&command);
                if let Some(answer) = missed.get(&lines.len()) {
                    if !answer.is_empty() {
                        (judgement.verdict, judgement.remarks) = (Verdict::Wrong, answer.clone());
                    }
                    judgement.remarks.insert(0, "it controls access".to_owned());
                }
                if let (Ok(statement), Verdict::Accepted | Verdict::Ignored) =
                    (&command.statement, judgement.verdict)
                    && !matches!(statement, Statement::NotSupported { .. })
                {
                    statements.push_back(statement.clone());
                }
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
        lines.push((line, statements.len() > before));
    }
    let mut runner = target.map(|(connected, version)| Runner::new(connected, version, statements));
    for (line, runs) in &mut lines {
        if let (Some(runner), false) = (&mut runner, *runs) {
            runner.skip(&line.command);
        }
        if let (Some(runner), true) = (&mut runner, *runs)
            && let Some(why) = runner.next_refusal(invocation).await?
        {
            line.verdict = Verdict::Wrong.word();
            line.remarks = vec![why];
        }
        if is_text {
            let (differences, others): (Vec<_>, _) = std::mem::take(&mut line.remarks)
                .into_iter()
                .partition(|remark| remark.starts_with("differs in "));
            line.remarks = others;
            invocation.output.line(&line.text())?;
            for difference in differences {
                invocation.output.line(&format!("{:21}{difference}", ""))?;
            }
        }
    }
    for exposure in newly_exposed(original.queue_manager(), definitions.queue_manager()) {
        invocation.output.remark(&format!("warning: {exposure}"));
    }
    if !missed.is_empty() {
        invocation.output.remark(
            "nothing is imported while a command that controls access fails; correct or remove it",
        );
    }
    finish(
        invocation,
        lines.into_iter().map(|(line, _)| line).collect(),
        dry_run,
        !missed.is_empty(),
    )
}

fn finish(
    invocation: &mut Invocation,
    lines: Vec<LineDocument>,
    dry_run: bool,
    cancelled: bool,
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
            cancelled,
        })?;
    }
    if unsupported == 0 && wrong == 0 {
        Ok(())
    } else {
        Err(Failure::SomeCommandsFailed)
    }
}
