//! `ferrymq config`: definitions as code.

mod apply;
mod import;

use std::path::Path;

use ferrymq_client::admin_wire::ConfiguredScript;
use ferrymq_conversion::text_file::Syntax;
use ferrymq_mqsc::export_portable;
use ferrymq_operations::Operations as _;
use ferrymq_scripts::{
    Change, FindingKind, Judgement, Rehearsal, ScriptCommand, Verdict, common_grants, findings,
    lost_access, propose, read_script, refused_publications, risks,
};
use serde::Serialize;

use crate::cli::{ConfigCommand, PlanArgs};
use crate::commands::sugar::{has_cluster_topics, unexported_queues};
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry};
use crate::layout::{document, given};
use crate::output::plural;
use crate::text_input::read_text;

pub(crate) async fn run(
    invocation: &mut Invocation,
    command: ConfigCommand,
) -> Result<(), Failure> {
    match command {
        ConfigCommand::Export { portable } => export(invocation, portable).await,
        ConfigCommand::Autoconfig => autoconfig(invocation).await,
        ConfigCommand::Check { file } => check(invocation, file.as_deref()).await,
        ConfigCommand::Diff(args) => diff(invocation, &args).await,
        ConfigCommand::Apply {
            plan,
            based_on,
            dry_run,
            allow_partial: _,
        } => apply::run(invocation, &plan, based_on, dry_run).await,
        ConfigCommand::Import {
            from,
            file,
            dry_run,
            keep_grants,
        } => import::run(invocation, from, &file, dry_run, keep_grants).await,
    }
}

/// The definitions as MQSC, and their version.
pub(super) async fn exported(connected: &Connected) -> Result<(Vec<String>, u64), Failure> {
    let queue_manager = connected.queue_manager();
    let admin = connected.admin();
    Ok(admin.export_definitions(&queue_manager).await?)
}

/// The definitions of the queue manager, to be changed here alone, and their version.
async fn rehearsal(connected: &Connected) -> Result<(Rehearsal, u64), Failure> {
    let (lines, version) = exported(connected).await?;
    Ok((parse_export(&lines)?, version))
}

pub(super) fn parse_export(lines: &[String]) -> Result<Rehearsal, Failure> {
    Rehearsal::of_export(lines).map_err(|why| {
        Failure::System(format!(
            "cannot parse the queue manager's definitions: {why}"
        ))
    })
}

fn read(path: &Path) -> Result<Vec<ScriptCommand>, Failure> {
    Ok(read_script(&read_text(path, Syntax::Script)?))
}

fn script_document(script: &ConfiguredScript) -> impl Serialize {
    let failures = script.failures.iter();
    let failures =
        failures.map(|it| document! { line: it.line, command: &it.command, answer: &it.answer });
    document! {
        path: &script.path,
        commands: script.commands,
        failed: script.failed,
        unreadable: given(&script.unreadable),
        failures: Vec::from_iter(failures),
    }
}

async fn autoconfig(invocation: &mut Invocation) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let admin = connected.admin();
    let scripts = admin.autoconfig(&connected.queue_manager()).await?;
    let output = &mut invocation.output;
    if output.is_text() {
        for script in &scripts {
            let (path, commands) = (&script.path, plural(script.commands, "command"));
            output.line(&match given(&script.unreadable) {
                Some(why) => format!("{path}: cannot be read: {why}"),
                None => format!("{path}: {commands}, {} failed", script.failed),
            })?;
            for failed in &script.failures {
                let answer = failed.answer.join(" ");
                output.line(&format!("{:>6}  {}: {answer}", failed.line, failed.command))?;
            }
        }
    } else {
        output.document(&Vec::from_iter(scripts.iter().map(script_document)))?;
    }
    let is_wrong = |it: &ConfiguredScript| it.failed > 0 || !it.unreadable.is_empty();
    if scripts.iter().any(is_wrong) {
        return Err(Failure::SomeCommandsFailed);
    }
    if scripts.is_empty() {
        let text = "no startup script (autoconfig.mqsc) has finished on this node since it started";
        return Err(Failure::NothingThere(text.to_owned()));
    }
    Ok(())
}

async fn export(invocation: &mut Invocation, portable: bool) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let lines = if portable {
        export_portable(rehearsal(&connected).await?.0.queue_manager())
    } else {
        exported(&connected).await?.0
    };
    let output = &mut invocation.output;
    if !output.is_text() {
        return output.document(&document! { lines });
    }
    // To be applied elsewhere: every character counts.
    lines.iter().try_for_each(|line| output.exact(line))
}

/// A line of a script with what becomes of its command.
#[derive(Debug, Serialize)]
struct LineDocument {
    line: u64,
    verdict: &'static str,
    command: String,
    remarks: Vec<String>,
}

impl LineDocument {
    fn new(judgement: Judgement, command: String) -> Self {
        Self {
            line: judgement.line,
            verdict: judgement.verdict.word(),
            command,
            remarks: judgement.remarks,
        }
    }

    fn text(&self) -> String {
        let text = format!("{:>6}  {:<11}  {}", self.line, self.verdict, self.command);
        if self.remarks.is_empty() {
            text
        } else {
            format!("{text}: {}", self.remarks.join("; "))
        }
    }
}

async fn check(invocation: &mut Invocation, file: Option<&Path>) -> Result<(), Failure> {
    let (mut refused, mut others) = (Vec::new(), Vec::new());
    let mut hears_others = false;
    let checked = match file {
        Some(path) => {
            let mut new = Rehearsal::new();
            for command in read(path)? {
                let judgement = new.judge(&command);
                if matches!(judgement.verdict, Verdict::Wrong | Verdict::Unsupported) {
                    refused.push(LineDocument::new(judgement, command.summary()));
                }
            }
            new
        }
        None => {
            let connected = invocation.connect(Retry::Yes).await?;
            let definitions = rehearsal(&connected).await?.0;
            match unexported_queues(&connected.client, &connected.queue_manager()).await {
                Ok(names) => others = names,
                Err(why) => invocation.output.remark(&format!(
                    "warning: dynamic and cluster queues are not checked: {}",
                    why.sentence()
                )),
            }
            // Asking the other members is worthwhile only if their publications would be refused.
            hears_others = !refused_publications(definitions.queue_manager(), true).is_empty()
                && has_cluster_topics(&connected).await;
            definitions
        }
    };
    let found = findings(checked.queue_manager());
    let mut warnings = risks(checked.queue_manager());
    warnings.extend(lost_access(checked.queue_manager(), &others));
    warnings.extend(refused_publications(checked.queue_manager(), hears_others));
    let common_grants = common_grants(checked.queue_manager());
    let failed = !refused.is_empty();
    let output = &mut invocation.output;
    if output.is_text() {
        output.lines(refused.iter().map(LineDocument::text))?;
        output.lines(found.iter().map(ToString::to_string))?;
        for warning in &warnings {
            output.remark(&format!("warning: {warning}"));
        }
        for grant in &common_grants {
            output.remark(&format!("open to all applications: {grant}"));
        }
        if !failed && found.is_empty() && warnings.is_empty() {
            output.remark("no problems found in the definitions");
        }
    } else {
        let findings = found.iter().map(|finding| {
            let what = match finding.what {
                FindingKind::NoEffect => "no_effect",
                FindingKind::Missed => "missed",
                FindingKind::LeadsNowhere => "leads_nowhere",
            };
            let attribute = finding.attribute.as_deref().map(str::trim_start);
            document! { subject: &finding.subject, attribute, what, why: &finding.why }
        });
        output.document(
            &document! { refused, findings: Vec::from_iter(findings), warnings, common_grants },
        )?;
    }
    if failed {
        Err(Failure::SomeCommandsFailed)
    } else {
        Ok(())
    }
}

#[derive(Debug, Serialize)]
struct ChangeDocument {
    /// `add`, `alter` or `remove`.
    change: &'static str,
    subject: String,
    /// The commands that make it.
    commands: Vec<String>,
    /// What the queue manager answered, if it was asked and refused.
    refused: Option<String>,
}

#[derive(Debug, Serialize)]
struct PlanDocument {
    /// Of the definitions that it was made for: `config apply --based-on`.
    version: u64,
    changes: Vec<ChangeDocument>,
    dry_run: bool,
}

impl ChangeDocument {
    fn new(change: &Change) -> Self {
        let commands = change.statements();
        Self {
            change: match change {
                Change::Add(_) => "add",
                Change::Alter { .. } => "alter",
                Change::Remove(_) => "remove",
            },
            subject: change.definition().subject.to_string(),
            commands: commands.iter().map(ToString::to_string).collect(),
            refused: None,
        }
    }
}

/// What the script would change of which version of the definitions. A script with a mistake changes nothing: every mistake is told.
async fn planned(
    invocation: &mut Invocation,
    args: &PlanArgs,
) -> Result<(Connected, Rehearsal, Vec<Change>, u64), Failure> {
    let script = read(&args.file)?;
    let connected = invocation.connect(Retry::Yes).await?;
    let commands = if args.prune {
        Vec::new()
    } else {
        ferrymq_scripts::commands_for_export(&script)
    };
    let (admin, qmgr) = (connected.admin(), connected.queue_manager());
    let (lines, version) = admin.export_definitions_for(&qmgr, commands).await?;
    let now = parse_export(&lines)?;
    let mut proposal = propose(&now, &script, args.prune);
    if args.strict {
        proposal.wrong.append(&mut proposal.warnings);
    }
    let output = &invocation.output;
    for left_out in &proposal.left_out {
        let (line, text) = (left_out.line, &left_out.text);
        output.remark(&format!(
            "skipped line {line}, which is not a definition: {text}"
        ));
    }
    for warning in &proposal.warnings {
        output.remark(&format!("warning: line {}: {}", warning.line, warning.text));
    }
    for wrong in &proposal.wrong {
        output.remark(&format!("line {}: {}", wrong.line, wrong.text));
    }
    // A failed export leaves an empty file.
    if proposal.left_out.len() == script.len() {
        let path = args.file.display();
        return Err(Failure::Usage(format!(
            "{path} defines nothing, so nothing was changed; check the command that wrote it"
        )));
    }
    if proposal.wrong.is_empty() {
        for change in &proposal.surplus {
            let change = Vec::from_iter(change.lines().iter().map(|it| it.trim().to_owned()));
            output.remark(&format!(
                "warning: a record keeps more than the file gives it; only --prune makes this change: {}",
                change.join(" ")
            ));
        }
        return Ok((connected, now, proposal.changes, version));
    }
    let (count, path) = (proposal.wrong.len(), args.file.display());
    let text = format!(
        "{} of {path} cannot be applied; nothing was changed",
        plural(count, "command")
    );
    Err(Failure::Usage(text))
}

async fn diff(invocation: &mut Invocation, args: &PlanArgs) -> Result<(), Failure> {
    let (_, _, changes, version) = planned(invocation, args).await?;
    if invocation.output.is_text() {
        invocation
            .output
            .lines(changes.iter().flat_map(Change::lines))?;
        if !changes.is_empty() {
            invocation.output.remark(&format!(
                "version {version}: use `config apply --based-on {version}` to avoid overwriting later changes"
            ));
        }
    } else {
        invocation.output.document(&PlanDocument {
            version,
            changes: changes.iter().map(ChangeDocument::new).collect(),
            dry_run: true,
        })?;
    }
    if changes.is_empty() {
        Ok(())
    } else {
        Err(Failure::Differences)
    }
}
