//! `ferrymq config import`: what other products were told, run here, with a word for each line.

mod execution;
mod restrictions;
mod stages;

use std::collections::BTreeMap;
use std::path::Path;

use ferrymq_client::admin_wire::RunMqscResponse;
use ferrymq_conversion::text_file::Syntax;
use ferrymq_mqsc::Statement;
use ferrymq_objects::{AuthorityChange, QueueManager, quote};
use ferrymq_scripts::{
    Product, Rehearsal, RunOrder, Translated, Verdict, inherited_access, is_ignorable,
    is_refused_by_rule, newly_withheld, read_script, translate,
};
use ferrymq_types::ReasonCode;

use super::{LineDocument, read_text, rehearsal};
use crate::cli::Origin;
use crate::commands::sugar::{queue_manager_name, succeeded};
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};
use crate::layout::document;
use crate::output::Output;
use execution::Execution;

const UNFINISHED: &str = "the file may be partly imported; check which commands have run, and run the rest, including any MOVE and START";

const INHERITED: &str = "nothing is imported, because users would have more access than the script gives them. Import into a cluster from `ferrymq init --closed`, accept that with --keep-grants, or revoke it, also in objects.mqsc. First give the queues, topics, routes and reply queues in use their own records, as in docs/reference/authority.md#remove-the-broad-grants-of-init; otherwise calls are refused and channels dead-letter messages (2035)";

const FAILING_RESTRICTION: &str = "nothing is imported while a command that keeps messages from readers fails; correct or remove it";

const UNSAFE_ORDER: &str = "nothing is imported, because the order of the commands could expose messages; if applications and channels are stopped, `ferrymq mqsc -f` can run them";

/// The verdict on a command that was not tried.
const NOT_RUN: &str = "not run";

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

fn text_of(step: &Translated) -> &str {
    match step {
        Translated::Command { command, .. } => &command.text,
        Translated::Left { .. } => "",
    }
}

pub(super) async fn run(
    invocation: &mut Invocation,
    from: Origin,
    file: &Path,
    dry_run: bool,
    keep_grants: bool,
) -> Result<(), Failure> {
    let syntax = match from {
        Origin::Ibm => Syntax::Script,
        Origin::Activemq | Origin::Artemis if keep_grants => {
            let why = "--keep-grants needs --from ibm: no other import sets authority records";
            return Err(Failure::Usage(why.to_owned()));
        }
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
    let ordered = RunOrder::default().arrange(steps(from, &text, &definitions)?, text_of);
    let (positions, steps): (Vec<_>, Vec<_>) = ordered.into_iter().unzip();
    let script = Vec::from_iter(steps.iter().filter_map(|step| match step {
        Translated::Command { command, .. } => Some(command.clone()),
        Translated::Left { .. } => None,
    }));
    let node = match &target {
        Some((connected, _)) => {
            Box::pin(restrictions::ask_node(invocation, connected, &script)).await?
        }
        None => restrictions::NodeCheck::default(),
    };
    let failing = match from {
        Origin::Ibm => restrictions::failing(node.refusals, &definitions, &script),
        Origin::Activemq | Origin::Artemis => BTreeMap::new(),
    };
    let mut cancellation = (!failing.is_empty()).then_some(FAILING_RESTRICTION);
    target.take_if(|_| cancellation.is_some());
    let original = definitions.clone();
    let (mut lines, statements) = judge(from, steps, &mut definitions, failing);
    let mut furthest = 0;
    for (line, position) in lines.iter_mut().zip(&positions) {
        line.remarks
            .extend((*position < furthest).then(|| RunOrder::REMARK.to_owned()));
        furthest = furthest.max(*position);
    }
    let mut execution = None;
    if let Some(target) = target {
        if matches!(from, Origin::Ibm) {
            let after = definitions.queue_manager();
            check_inherited(&invocation.output, after, &statements, keep_grants)?;
        }
        // An export lacks the name, which tells local routes from remote ones.
        let mut objects = original.queue_manager().clone();
        if let Ok(name) = Box::pin(queue_manager_name(&target.0)).await?.parse() {
            objects.attributes.name = name;
        }
        let original = Rehearsal::of(&objects);
        match stages::atomic_stages(&original, &definitions, &statements, node.fits_plan) {
            Ok(stages) => execution = Some(Execution::new(target, &statements, stages)),
            Err((position, why)) => {
                if let Some(line) = lines.get_mut(position) {
                    (line.verdict, line.remarks) = (Verdict::Wrong.word(), vec![why]);
                }
                cancellation = Some(UNSAFE_ORDER);
            }
        }
    }
    // For Ctrl-C and a timeout.
    invocation.done = execution.as_ref().map(|_| UNFINISHED.to_owned());
    let mut printed = Ok(());
    for (position, (line, statement)) in lines.iter_mut().zip(&statements).enumerate() {
        if let Some(execution) = &mut execution {
            let answer = execution.answer(invocation, position).await;
            let answer = answer.inspect_err(|_| invocation.output.remark(UNFINISHED))?;
            if let Some((statement, answer)) = statement.as_ref().zip(answer) {
                take_answer(line, statement, &answer);
            }
        } else if !dry_run
            && [Verdict::Accepted, Verdict::Ignored]
                .map(Verdict::word)
                .contains(&line.verdict)
        {
            line.verdict = NOT_RUN;
        }
        if invocation.output.is_text() {
            // A closed pipe must not end the import half way.
            printed = printed.and_then(|()| print(invocation, line));
        }
    }
    invocation.done = None;
    let (before, after) = (original.queue_manager(), definitions.queue_manager());
    let mut warnings = Vec::new();
    if cancellation.is_none() {
        warnings.extend(newly_withheld(before, after));
        // IBM MQ's default is a blank DEADQ, so most dumps have one.
        if let Some(queue) = &before.attributes.dead_letter_queue_name
            && after.attributes.dead_letter_queue_name.is_none()
        {
            let queue = quote(queue.as_str());
            warnings.push(format!(
                "the script clears DEADQ, so one undeliverable message stops its channel; restore it with ALTER QMGR DEADQ({queue})"
            ));
        }
    }
    for warning in warnings {
        invocation.output.remark(&format!("warning: {warning}"));
    }
    if let Some(remark) = cancellation.filter(|_| dry_run) {
        invocation.output.remark(remark);
    }
    printed?;
    let lines = RunOrder::as_written(positions, lines);
    finish(invocation, lines, dry_run, cancellation)
}

/// Refuses an import whose objects would be open to more users than its own records allow.
fn check_inherited(
    output: &Output,
    after: &QueueManager,
    statements: &[Option<Statement>],
    keep_grants: bool,
) -> Result<(), Failure> {
    let inherited = inherited_access(after, statements.iter().flatten());
    let has_records = statements.iter().flatten().any(|it| {
        matches!(it, Statement::ChangeAuthorities { change, .. } if *change != AuthorityChange::Delete)
    });
    if inherited.is_empty() {
        return Ok(());
    }
    if !has_records {
        output.remark("warning: the script sets no authority records, so the existing ones open its objects; `dmpmqcfg -a` includes those of IBM MQ");
    } else if keep_grants {
        for sentence in &inherited {
            output.remark(&format!("warning: {sentence}"));
        }
    } else {
        return Err(output.refusal(&inherited, INHERITED));
    }
    Ok(())
}

fn print(invocation: &mut Invocation, line: &mut LineDocument) -> Result<(), Failure> {
    let (differences, others): (Vec<_>, _) = std::mem::take(&mut line.remarks)
        .into_iter()
        .partition(|remark| remark.starts_with("differs in "));
    line.remarks = others;
    invocation.output.line(&line.text())?;
    for difference in differences {
        invocation.output.line(&format!("{:21}{difference}", ""))?;
    }
    Ok(())
}

/// The node's answer replaces the forecast.
fn take_answer(line: &mut LineDocument, statement: &Statement, answer: &RunMqscResponse) {
    if succeeded(answer) {
        if line.verdict == Verdict::Wrong.word() {
            (line.verdict, line.remarks) = (Verdict::Accepted.word(), Vec::new());
        }
        return;
    }
    if is_refused_by_rule(&answer.lines) {
        line.verdict = NOT_RUN;
    } else if !is_ignorable(statement, ReasonCode::new(answer.reason)) {
        line.verdict = Verdict::Wrong.word();
    }
    line.remarks = vec![answer.lines.join(" ")];
}

/// Applies the steps to `definitions`. Returns the forecast for each, and its command if that is to be sent.
fn judge(
    from: Origin,
    steps: Vec<Translated>,
    definitions: &mut Rehearsal,
    mut failing: BTreeMap<usize, Option<Vec<String>>>,
) -> (Vec<LineDocument>, Vec<Option<Statement>>) {
    let judged = steps
        .into_iter()
        .enumerate()
        .map(|(position, step)| match step {
            Translated::Command { command, remarks } => {
                let mut judgement = definitions.judge(&command);
                if let Some(answer) = failing.remove(&position) {
                    if let Some(lines) = answer {
                        (judgement.verdict, judgement.remarks) = (Verdict::Wrong, lines);
                    }
                    judgement
                        .remarks
                        .insert(0, "it keeps messages from readers".to_owned());
                }
                let is_wrong = judgement.verdict == Verdict::Wrong;
                if !is_wrong {
                    judgement.remarks.extend(remarks);
                }
                // The user has not seen a generated command, so it is shown in full.
                let (text, is_sent) = match from {
                    Origin::Ibm => (command.summary(), true),
                    Origin::Activemq | Origin::Artemis => (command.text, !is_wrong),
                };
                let statement = command.statement.ok();
                let statement =
                    statement.filter(|it| is_sent && !matches!(it, Statement::NotSupported { .. }));
                (LineDocument::new(judgement, text), statement)
            }
            Translated::Left { part, judgement } => (LineDocument::new(judgement, part), None),
        });
    judged.unzip()
}

fn finish(
    invocation: &mut Invocation,
    lines: Vec<LineDocument>,
    dry_run: bool,
    cancellation: Option<&str>,
) -> Result<(), Failure> {
    let count = |verdict: &str| lines.iter().filter(|it| it.verdict == verdict).count();
    let [accepted, ignored, unsupported, wrong] = Verdict::ALL.map(|it| count(it.word()));
    let (not_run, cancelled) = (count(NOT_RUN), cancellation.is_some());
    let refusal = cancellation.filter(|_| !dry_run);
    if invocation.output.is_text() {
        let mut text = match refusal {
            Some(_) => "nothing was imported: ".to_owned(),
            None => format!("{accepted} accepted, {ignored} ignored, "),
        };
        text += &format!("{unsupported} unsupported, {wrong} wrong");
        text.extend((not_run > 0).then(|| format!(", {not_run} not run")));
        invocation.output.line(&text)?;
    } else {
        invocation.output.document(&document! {
            lines,
            accepted,
            ignored,
            unsupported,
            wrong,
            not_run,
            dry_run,
            cancelled,
        })?;
    }
    if let Some(why) = refusal {
        Err(invocation.output.refusal(&[], why))
    } else if unsupported == 0 && wrong == 0 && not_run == 0 && !cancelled {
        Ok(())
    } else {
        Err(Failure::SomeCommandsFailed)
    }
}
