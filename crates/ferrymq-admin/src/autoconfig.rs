//! Scripts of MQSC that are run at each start of a queue manager, so that its definitions can be files that somebody else brings.

mod channels;
mod failover;
mod first_start;
mod moves;
mod progress_file;
pub mod runner;
mod skipped_purges;
mod unfinished;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ferrymq_cluster::node::Node;
use ferrymq_cluster::replication::FirstRole;
use ferrymq_conversion::text_file::{self, Syntax};
use ferrymq_mqsc::{Statement, parse};
use ferrymq_objects::{KeptKind, ObjectKind, OperatorMessage};
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::host::Host;
use ferrymq_scripts::{Protection, ScriptCommand, fill_inserts, read_script_with};
use ferrymq_types::QueueManagerName;
use tokio::sync::mpsc::UnboundedReceiver;
use tracing::{error, info, warn};

use crate::commands::CommandServer;
use crate::commands::stages::{Refusal, Rules};
use crate::commands::{self, FailedCommand, ScriptReport};
use runner::{Runner, Scripts};

/// Longest script, in bytes.
const SCRIPT_LENGTH_MAX: u64 = 64 * 1024 * 1024;

/// Commands of one script whose failures are kept; the others are counted.
const FAILURES_KEPT_MAX: usize = 100;

/// Marks the queue managers that this start is going to create. The mark outlasts a start that fails before their scripts run.
pub async fn mark_new(node: &Node) -> Result<(), RunError> {
    let host = node.host();
    let section = &host.config().autoconfig;
    if (section.mqsc.is_empty() && section.first_start.is_empty()) || host.is_removed() {
        return Ok(());
    }
    let mut names = host.configured();
    names.retain(|it| host.id_of(it).is_none() && !node.is_created_elsewhere(it));
    for name in names {
        // A node with a new disk may find that it exists.
        host.catch_up(&name).await?;
        if host.id_of(&name).is_none() && host.is_configured(&name) {
            runner::mark_as_new(host, &name)?;
        }
    }
    Ok(())
}

/// Runs the scripts of the configuration on each single copy of `node.qmgrs`, and continues unfinished ones for its replicas.
///
/// # Errors
/// [`RunError::Config`]: a script cannot be read and the queue manager is new, or a command failed and the configuration is strict.
pub async fn run(server: &Arc<CommandServer>) -> Result<(), RunError> {
    let host = server.host();
    let mut locals = server.queue_managers().all_local();
    locals.retain(|local| host.is_configured(local.handle.name()));
    for local in locals.iter().filter(|local| !local.handle.is_replicated()) {
        run_on(server, local.handle.name()).await?;
    }
    for name in host.own_queue_managers() {
        // It would be started later, without its scripts.
        if host.is_configured(&name)
            && !host.is_replicated(&name)
            && !locals.iter().any(|it| *it.handle.name() == name)
            && runner::must_run(host, &name)?
        {
            let text = format!("{name} must run its scripts before it serves, but could not start");
            // The node's exit reports the cause instead.
            error!(id = "FMQ9112E", qmgr = %name, "{text}");
            return Err(RunError::Config(text));
        }
        if host.is_replicated(&name) && were_interrupted(host, &name) {
            host.tasks().spawn(run_on_replicas(server.clone(), name));
        }
    }
    Ok(())
}

fn were_interrupted(host: &Host, name: &QueueManagerName) -> bool {
    [Scripts::FirstStart, Scripts::EachStart]
        .iter()
        .any(|it| it.were_interrupted(host, name))
}

/// Runs the scripts of each replica that becomes active, until the node ends.
pub async fn follow_roles(server: Arc<CommandServer>, mut roles: UnboundedReceiver<FirstRole>) {
    let host = server.host();
    while let Some(Some(role)) = host.shutdown().run_until_cancelled(roles.recv()).await {
        match role {
            FirstRole::Active(name) => {
                drop(host.tasks().spawn(run_on_replicas(server.clone(), name)))
            }
            FirstRole::Standby(name) => warn_if_waiting(&server, &name),
        }
    }
}

fn warn_if_waiting(server: &CommandServer, name: &QueueManagerName) {
    let host = server.host();
    let has_scripts = host.is_configured(name) && !host.config().autoconfig.mqsc.is_empty();
    if has_scripts && !were_interrupted(host, name) && !server.is_autoconfig_claimed(name) {
        warn!(
            id = "FMQ9113W", qmgr = %name,
            "the startup scripts have not run, because another replica is active; to run them, use `ferrymq replica switch {name} --to {}`", host.config().node.name
        );
    }
}

/// A replicated queue manager serves already, so a failure is only logged.
async fn run_on_replicas(server: Arc<CommandServer>, name: QueueManagerName) {
    let host = server.host();
    if host.is_configured(&name)
        && let Err(cause) = Box::pin(run_on(&server, &name)).await
        && !host.is_stopping()
    {
        error!(id = "FMQ9860E", qmgr = %name, "autoconfig failed on a replicated queue manager: {cause}");
    }
}

/// Does nothing if the scripts have begun since the node started.
async fn run_on(server: &Arc<CommandServer>, name: &QueueManagerName) -> Result<(), RunError> {
    if !server.claim_autoconfig(name) {
        return Ok(());
    }
    let local = server.queue_managers().local(name);
    let is_new = local.as_ref().is_some_and(commands::is_new);
    let is_single = local.is_some_and(|it| !it.handle.is_replicated());
    let section = &server.host().config().autoconfig;
    let scripts = read_scripts(&section.mqsc, name, &section.inserts);
    let check = |report: &ScriptReport| {
        let why = match (&report.unreadable, report.failures.first()) {
            (Some(why), _) if is_new || section.strict => why.clone(),
            (None, Some(first)) if section.strict => {
                format!("line {}: {}", first.line, first.answer.join(" "))
            }
            _ => return Ok(()),
        };
        tell(name, report);
        let path = report.path.display();
        Err(RunError::Config(format!("autoconfig.mqsc: {path}: {why}")))
    };
    // Unreadable files and syntax errors are found before any command runs.
    reports(&scripts, BTreeMap::new())
        .iter()
        .try_for_each(check)?;
    Box::pin(first_start::run(server, name, is_new && is_single)).await?;

    for (path, script) in &scripts {
        script
            .iter()
            .flatten()
            .for_each(|it| log_warnings(name, path, it));
    }
    let given = scripts.iter().flat_map(|(_, it)| it).flatten();
    let commands = given.map(ScriptCommand::text_to_run).collect();
    let rules = Rules {
        is_strict: section.strict,
        ..Rules::default()
    };
    let runner = Runner::new(server, name, Scripts::EachStart, commands, rules)?;
    let refusals = Box::pin(runner.run(unread_restriction(&scripts))).await?;
    let reports = reports(&scripts, refusals);
    reports.iter().try_for_each(check)?;
    for report in &reports {
        tell(name, report);
    }
    server.configured(name, reports);
    Ok(())
}

/// Logs the settings without effect, as MQSC reports them.
fn log_warnings(name: &QueueManagerName, path: &Path, command: &ScriptCommand) {
    for OperatorMessage { id, text } in command.statement.iter().flat_map(Statement::warnings) {
        warn!(id, qmgr = %name, "{}: line {}: {text}", path.display(), command.line);
    }
}

fn tell(name: &QueueManagerName, report: &ScriptReport) {
    let (path, commands, failed) = (report.path.display(), report.commands, report.failed);
    if let Some(why) = &report.unreadable {
        warn!(id = "FMQ9051W", qmgr = %name, script = %path, "cannot read an autoconfig script: {why}");
    } else if let Some(first) = report.failures.first() {
        warn!(id = "FMQ9048W", qmgr = %name, script = %path, commands, failed, first_line = first.line, "commands of an autoconfig script failed; see `ferrymq config autoconfig`");
    } else {
        info!(id = "FMQ9049I", qmgr = %name, script = %path, commands, "autoconfig script applied");
    }
}

/// A file; or the `*.mqsc` of a directory by name, and behind them those of the directory in it that is named after the queue manager.
fn scripts_of(path: &Path, name: &QueueManagerName) -> io::Result<Vec<PathBuf>> {
    if !path.metadata()?.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut scripts = in_directory(path)?;
    // A name may have a slash in it, which no file has, and may be what another directory is called.
    let own = name.as_str().replace('/', "&");
    let is_its_own = !matches!(own.as_str(), "." | "..");
    let own = path.join(own);
    if is_its_own && own.is_dir() {
        scripts.extend(in_directory(&own)?);
    }
    Ok(scripts)
}

fn in_directory(path: &Path) -> io::Result<Vec<PathBuf>> {
    let mut scripts = Vec::new();
    for entry in path.read_dir()? {
        let path = entry?.path();
        // A broken link is an unreadable script, unless it is an editor's lock.
        let is_broken = !path.exists()
            && !path
                .file_name()
                .is_some_and(|it| it.as_encoded_bytes().starts_with(b"."));
        if path.extension().is_some_and(|e| e == "mqsc") && (path.is_file() || is_broken) {
            scripts.push(path);
        }
    }
    scripts.sort();
    Ok(scripts)
}

fn read(path: &Path) -> io::Result<String> {
    text_file::read(
        std::fs::File::open(path)?,
        Syntax::Script,
        SCRIPT_LENGTH_MAX,
    )
}

/// A command with what its inserts stand for. Those of services stay: they are for the program that is started.
fn filled(command: &str, name: &QueueManagerName, inserts: &BTreeMap<String, String>) -> String {
    let service = ObjectKind::Kept(KeptKind::Service);
    if let Ok(Statement::Define { kind, .. } | Statement::Alter { kind, .. }) = parse(command)
        && kind == service
    {
        return command.to_owned();
    }
    fill_inserts(command, |insert| match insert {
        "QMNAME" => Some(name.as_str()),
        other => inserts.get(other).map(String::as_str),
    })
}

/// A file and its commands, or a file or directory and why it cannot be read.
type Script = (PathBuf, io::Result<Vec<ScriptCommand>>);

fn read_scripts(
    entries: &[PathBuf],
    name: &QueueManagerName,
    inserts: &BTreeMap<String, String>,
) -> Vec<Script> {
    let script = |path: PathBuf| {
        let commands =
            read(&path).map(|text| read_script_with(&text, |it| filled(it, name, inserts)));
        (path, commands)
    };
    let mut scripts = Vec::new();
    for entry in entries {
        match scripts_of(entry, name) {
            Ok(paths) => scripts.extend(paths.into_iter().map(script)),
            Err(error) => scripts.push((entry.clone(), Err(error))),
        }
    }
    scripts
}

/// Describes the first file or command that cannot be read and may control access.
fn unread_restriction(scripts: &[Script]) -> Option<String> {
    scripts.iter().find_map(|(path, script)| {
        let path = path.display();
        match script {
            Err(cause) => Some(format!("{path} may control access, and cannot be read: {cause}. Correct that")),
            Ok(commands) => commands.iter().find_map(|command| {
                let wrong = command.statement.as_ref().err()?;
                Protection::of(&command.text).map(|_| {
                    format!("line {} of {path} may control access, and is invalid ({}). Correct or remove it", wrong.line, wrong.why)
                })
            }),
        }
    })
}

/// The positions of `refusals` count the commands of all scripts.
fn reports(scripts: &[Script], mut refusals: BTreeMap<usize, Refusal>) -> Vec<ScriptReport> {
    let mut answers = (0..).map(|position| refusals.remove(&position));
    let report = |(path, script): &Script| {
        let mut report = ScriptReport {
            path: path.clone(),
            unreadable: script.as_ref().err().map(ToString::to_string),
            ..ScriptReport::default()
        };
        for command in script.iter().flatten() {
            let refusal = answers.next().flatten();
            let answer = match &command.statement {
                Ok(_) => refusal.map(|it| it.lines),
                Err(wrong) => Some(vec![format!("line {}: {}", wrong.line, wrong.why)]),
            };
            report.commands = report.commands.saturating_add(1);
            let Some(answer) = answer else { continue };
            report.failed = report.failed.saturating_add(1);
            if report.failures.len() < FAILURES_KEPT_MAX {
                report.failures.push(FailedCommand {
                    line: command.line,
                    command: command.summary(),
                    answer,
                });
            }
        }
        report
    };
    scripts.iter().map(report).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_have_their_turn_by_name_and_those_of_the_queue_manager_last() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        for name in ["QM1", "QM2"] {
            std::fs::create_dir(path.join(name)).unwrap();
        }
        for name in [
            "20.mqsc",
            "10.mqsc",
            "note.txt",
            "QM1/05.mqsc",
            "QM2/05.mqsc",
        ] {
            std::fs::write(path.join(name), "").unwrap();
        }
        for link in ["30.mqsc", ".#10.mqsc"] {
            std::os::unix::fs::symlink("none", path.join(link)).unwrap();
        }
        let name = QueueManagerName::new("QM1").unwrap();
        let found = scripts_of(path, &name).unwrap();
        let expected = ["10.mqsc", "20.mqsc", "30.mqsc", "QM1/05.mqsc"].map(|name| path.join(name));
        assert_eq!(found, expected);
        let file = path.join("note.txt");
        assert_eq!(scripts_of(&file, &name).unwrap(), [file]);
        assert!(scripts_of(&path.join("none"), &name).is_err());
    }

    #[test]
    fn regression_the_scripts_of_a_queue_manager_are_in_its_directory_whatever_its_name() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("mqsc.d");
        std::fs::create_dir(&path).unwrap();
        std::fs::write(directory.path().join("others.mqsc"), "").unwrap();
        let all = path.join("all.mqsc");
        std::fs::write(&all, "").unwrap();
        for name in ["..", ".", "../..", "%2E."] {
            let name = QueueManagerName::new(name).unwrap();
            assert_eq!(scripts_of(&path, &name).unwrap(), [all.as_path()]);
        }
    }
}
