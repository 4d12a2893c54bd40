//! `ferrymq config import`: what other products were told, run here, with a word for each line.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;

use ferrymq_conversion::text_file::Syntax;
use ferrymq_mqsc::{
    Answer, Product, Rehearsal, Restrictions, ScriptCommand, Statement, Translated, Verdict,
    newly_exposed, purged_queue, read_script, translate,
};
use ferrymq_types::{ReasonCode, mqrccf};
use serde::Serialize;

use super::apply::client_for_plan;
use super::runner::Runner;
use super::{LineDocument, read_text, rehearsal};
use crate::cli::Origin;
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
        let connected = invocation.connect(Retry::Yes).await?;
        let (found, version) = rehearsal(&connected).await?;
        definitions = found;
        target = Some((connected, version));
    }
    let mut missed = BTreeMap::new();
    if let (Origin::Ibm, Some((connected, _))) = (from, &target) {
        missed = Box::pin(missed_restrictions(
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
                    judgement.remarks.push("it controls access".to_owned());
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
        invocation.output.remark("nothing was imported, because a command that controls access would fail; correct or remove it");
    }
    finish(
        invocation,
        lines.into_iter().map(|(line, _)| line).collect(),
        runner.is_none(),
    )
}

/// The positions of the commands that would fail, and without which the others could expose messages. Each has the node's answer, if it was asked.
async fn missed_restrictions(
    invocation: &Invocation,
    connected: &Connected,
    before: &Rehearsal,
    script: &[ScriptCommand],
) -> Result<BTreeMap<usize, Vec<String>>, Failure> {
    let (mut failures, mut positions, mut plan) = (Vec::new(), Vec::new(), Vec::new());
    for (position, command) in script.iter().enumerate() {
        match &command.statement {
            Ok(Statement::NotSupported { what }) if Answer::not_supported(what).is_done() => {}
            Ok(Statement::NotSupported { .. }) | Err(_) => {
                failures.push((position, mqrccf::COMMAND_FAILED, Vec::new()))
            }
            Ok(statement) if statement.action().is_some() && purged_queue(statement).is_none() => {
                positions.push(position);
                plan.push(statement.to_string());
            }
            Ok(_) => {}
        }
    }
    let client = client_for_plan(invocation, connected, plan.len());
    let report = match client
        .admin()
        .check_plan(&connected.queue_manager(), plan, None)
        .await
    {
        // The size is checked last, and does not limit an import.
        Err(error) if error.reason() == ReasonCode::LIMIT_EXCEEDED => None,
        result => result?,
    };
    for (index, answer) in report.into_iter().flat_map(|it| it.refusals) {
        failures.extend(
            positions
                .get(index)
                .map(|it| (*it, ReasonCode::new(answer.reason), answer.lines)),
        );
    }
    let texts = Vec::from_iter(script.iter().map(|it| it.text.clone()));
    let restrictions = Restrictions::new(before.queue_manager(), &texts);
    failures.retain(|(position, reason, _)| {
        texts
            .get(*position)
            .is_some_and(|it| restrictions.is_missed(it, *reason))
    });
    Ok(failures
        .into_iter()
        .map(|(position, _, answer)| (position, answer))
        .collect())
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
