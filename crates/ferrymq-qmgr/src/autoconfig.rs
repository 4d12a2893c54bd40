//! Scripts of MQSC that are run at each start of a queue manager, so that its definitions can be files that somebody else brings.

mod first_start;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ferrymq_conversion::text_file::{self, Syntax};
use ferrymq_metadata::PROPOSED_TOGETHER_MAX;
use ferrymq_mqsc::{Answer, ScriptCommand, Statement, fill_inserts, parse, read_script_with};
use ferrymq_objects::{Command, KeptKind, ObjectKind};
use ferrymq_types::QueueManagerName;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::timeout;
use tracing::{error, info, warn};

use crate::commands::CommandServer;
use crate::commands::{self, FailedCommand, ScriptReport};
use crate::error::RunError;
use crate::queue_managers::LocalQueueManager;

/// Longest script, in bytes.
const SCRIPT_LENGTH_MAX: u64 = 64 * 1024 * 1024;

/// Commands of one script whose failures are kept; the others are counted.
const FAILURES_KEPT_MAX: usize = 100;

/// How long the scripts of a new queue manager wait until all nodes of the cluster have said that they understand this release.
const UPGRADE_WAIT: Duration = Duration::from_secs(10);

/// Whose orders they are, for log and account.
const WHO: &str = "autoconfig";

/// Runs the scripts of the configuration on each single copy of `node.qmgrs`.
///
/// # Errors
/// [`RunError::Config`]: a script cannot be read and the queue manager is new, or a command failed and the configuration is strict.
pub(crate) async fn run(server: &Arc<CommandServer>) -> Result<(), RunError> {
    let host = server.host();
    let section = &host.config().autoconfig;
    let has_scripts = !section.mqsc.is_empty() || !section.first_start.is_empty();
    let mut locals = server.queue_managers().all_local();
    locals.retain(|local| host.is_configured(local.handle.name()));
    if has_scripts && !host.metadata().awaits_confirmation() && locals.iter().any(commands::is_new)
    {
        // In a new cluster they say so within seconds. If one is down, what only this release has is refused, and the rest is done.
        let mut applied = host.metadata().watch();
        let newest = applied.wait_for(|a| a.definitions.command_version >= Command::VERSION);
        drop(timeout(UPGRADE_WAIT, newest).await);
    } else if locals.iter().all(commands::is_new) {
        // A new cluster accepts every command once its last node is ready.
        host.metadata().wait_newest_commands().await;
    }
    for local in locals.iter().filter(|local| !local.handle.is_replicated()) {
        run_on(server, local).await?;
    }
    Ok(())
}

/// Runs [`run_after_takeover`] for each name that arrives, until the node ends.
pub(crate) async fn follow_takeovers(
    server: Arc<CommandServer>,
    mut names: UnboundedReceiver<QueueManagerName>,
) {
    let host = server.host();
    while let Some(Some(name)) = host.shutdown().run_until_cancelled(names.recv()).await {
        host.tasks().spawn(run_after_takeover(server.clone(), name));
    }
}

/// Runs the scripts on a replicated queue manager of `node.qmgrs` that is active here for the first time since the node started.
/// It serves already, so a failure is only logged.
async fn run_after_takeover(server: Arc<CommandServer>, name: QueueManagerName) {
    let host = server.host();
    let Some(local) = server
        .queue_managers()
        .local(&name)
        .filter(|_| host.is_configured(&name))
    else {
        return;
    };
    if let Some(Err(cause)) = local
        .handle
        .ended()
        .run_until_cancelled(Box::pin(run_on(&server, &local)))
        .await
        && !host.is_stopping()
    {
        error!(id = "FMQ9860E", qmgr = %name, "autoconfig failed after a takeover: {cause}");
    }
}

async fn run_on(server: &Arc<CommandServer>, local: &LocalQueueManager) -> Result<(), RunError> {
    let section = &server.host().config().autoconfig;
    let is_new = commands::is_new(local);
    Box::pin(first_start::run(server, local)).await?;
    let name = local.handle.name();
    let mut scripts = Vec::new();
    for path in &section.mqsc {
        match scripts_of(path, name) {
            Ok(found) => scripts.extend(found.into_iter().map(|path| (path, None))),
            Err(error) => scripts.push((path.clone(), Some(error))),
        }
    }
    let mut done = Vec::new();
    for (path, error) in scripts {
        let text = error.map_or_else(|| read(&path), Err);
        let report = match text {
            Ok(text) => run_script(server, local, path, &text).await,
            Err(error) => ScriptReport {
                path,
                unreadable: Some(error.to_string()),
                ..ScriptReport::default()
            },
        };
        tell(name, &report);
        let wrong = match (&report.unreadable, report.failures.first()) {
            (Some(why), _) if is_new || section.strict => Some(why.clone()),
            (None, Some(first)) if section.strict => {
                Some(format!("line {}: {}", first.line, first.answer.join(" ")))
            }
            _ => None,
        };
        if let Some(why) = wrong {
            let path = report.path.display();
            return Err(RunError::Config(format!("autoconfig.mqsc: {path}: {why}")));
        }
        done.push(report);
    }
    server.configured(name, done);
    Ok(())
}

fn tell(name: &QueueManagerName, report: &ScriptReport) {
    let (path, commands, failed) = (report.path.display(), report.commands, report.failed);
    if let Some(why) = &report.unreadable {
        warn!(id = "FMQ9051W", qmgr = %name, script = %path, "cannot read an autoconfig script: {why}");
    } else if failed > 0 {
        warn!(id = "FMQ9048W", qmgr = %name, script = %path, commands, failed, "commands of an autoconfig script failed; see `ferrymq config autoconfig`");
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
        if path.extension().is_some_and(|e| e == "mqsc") && path.is_file() {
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

async fn run_commands(
    server: &Arc<CommandServer>,
    local: &LocalQueueManager,
    all: &[String],
) -> Vec<Answer> {
    let mut answers = Vec::with_capacity(all.len());
    for some in all.chunks(PROPOSED_TOGETHER_MAX) {
        let batch = commands::run_all(server, local, some, WHO, None, commands::EVERYTHING);
        answers.extend(Box::pin(batch).await);
    }
    answers
}

async fn run_script(
    server: &Arc<CommandServer>,
    local: &LocalQueueManager,
    path: PathBuf,
    text: &str,
) -> ScriptReport {
    let mut report = ScriptReport {
        path,
        ..ScriptReport::default()
    };
    let inserts = &server.host().config().autoconfig.inserts;
    let name = local.handle.name();
    let script = read_script_with(text, |command| filled(command, name, inserts));
    let readable = script.iter().filter_map(ScriptCommand::runnable_text);
    let readable: Vec<String> = readable.collect();
    let mut answers = run_commands(server, local, &readable).await.into_iter();
    for command in script {
        let answer = match &command.statement {
            Ok(_) => answers
                .next()
                .filter(|answer| !answer.is_done())
                .map(|answer| answer.lines),
            Err(unreadable) => Some(vec![format!(
                "line {}: {}",
                unreadable.line, unreadable.why
            )]),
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
        let name = QueueManagerName::new("QM1").unwrap();
        let found = scripts_of(path, &name).unwrap();
        let expected = ["10.mqsc", "20.mqsc", "QM1/05.mqsc"].map(|name| path.join(name));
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
