//! `autoconfig.first_start`: scripts that run once, when a queue manager is created.
//!
//! A progress file in the data directory exists from before the first command until after the last, so that a start that fails or
//! is killed half-way continues at the next start, and a later start never overwrites an operator's changes.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_journal::{Writers, replace_file, sync_parent};
use ferrymq_mqsc::read_script_with;
use ferrymq_objects::{Action, Command, UNICLUS};
use ferrymq_types::{ClusterName, QueueManagerName, ReasonCode, mqrccf};
use serde::{Deserialize, Serialize};
use tracing::{error, info, warn};

use super::{filled, read, run_commands, scripts_of};
use crate::commands;
use crate::commands::CommandServer;
use crate::error::RunError;
use crate::queue_managers::LocalQueueManager;

/// Pause before commands are repeated that found no quorum.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// On a repeat, these mean that the earlier attempt succeeded.
const ALREADY_EXISTS: [ReasonCode; 3] = [
    mqrccf::OBJECT_ALREADY_EXISTS,
    mqrccf::CHANNEL_ALREADY_EXISTS,
    mqrccf::CHLAUTH_ALREADY_EXISTS,
];

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Progress {
    /// The scripts have not run to their end.
    Started,
    /// Only these commands remain. They need every node of the cluster to have started (docs/adr/0005).
    Deferred(Vec<Step>),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Step {
    /// File and line.
    origin: String,
    command: String,
}

impl Step {
    fn action(&self) -> Option<Action> {
        ferrymq_mqsc::parse(&self.command).ok()?.action()
    }
}

/// Whether the scripts join a uniform cluster that has other members. Its shared definitions may have been changed since the scripts were written.
fn joins_existing_cluster(server: &CommandServer, name: &QueueManagerName, steps: &[Step]) -> bool {
    let cluster = steps.iter().find_map(|step| match step.action()? {
        Action::AlterQueueManager { attributes } => {
            ClusterName::new(attributes.get(UNICLUS)?.as_str()?).ok()
        }
        _ => None,
    });
    let Some(cluster) = cluster else {
        return false;
    };
    // The queue manager's creation has arrived, and with it all that was before.
    let definitions = server.host().metadata().definitions();
    definitions
        .uniform_members(&cluster)
        .any(|member| member.attributes.name != *name)
}

fn is_for_this_member(action: &Action) -> bool {
    action.sets_uniform_cluster() || action.defines_own_object()
}

/// Runs the scripts if the queue manager is new, or continues an unfinished run.
pub(super) async fn run(
    server: &Arc<CommandServer>,
    local: &LocalQueueManager,
) -> Result<(), RunError> {
    let host = server.host();
    if host.config().autoconfig.first_start.is_empty() {
        return Ok(());
    }
    let name = local.handle.name();
    let file = format!("first-start.{}.json", name.as_str().replace('/', "&"));
    let file = ProgressFile(host.config().node.data_dir.join(file));
    let deferred = match file.load()? {
        None if local.handle.is_replicated() || !commands::is_new(local) => return Ok(()),
        Some(Progress::Deferred(steps)) => steps,
        earlier @ (None | Some(Progress::Started)) => {
            let mut steps = steps(server, local)?;
            // Members may have joined while this node was down.
            if earlier.is_some() {
                Box::pin(host.catch_up(name)).await?;
            }
            if joins_existing_cluster(server, name, &steps) {
                if earlier.is_some() {
                    warn!(
                        id = "FMQ9103W", qmgr = %name,
                        "the uniform cluster has other members, so this repeated first start skips its shared definitions; find missing ones with `ferrymq config diff` on its scripts"
                    );
                }
                steps.retain(|step| step.action().is_some_and(|it| is_for_this_member(&it)));
            }
            file.save(Some(&Progress::Started))?;
            apply(server, local, &steps, earlier.is_some()).await?
        }
    };
    if deferred.is_empty() {
        return finish(local, &file);
    }
    file.save(Some(&Progress::Deferred(deferred.clone())))?;
    warn!(
        id = "FMQ9101W", qmgr = %name, commands = deferred.len(),
        "some first-start definitions will be applied when every node of the cluster has started and an upgrade is confirmed"
    );
    let (owner, local) = (server.clone(), local.clone());
    host.tasks().spawn(async move {
        match apply_deferred(&owner, &local, deferred).await.and_then(|()| finish(&local, &file)) {
            Ok(()) | Err(RunError::Cancelled) => {}
            Err(cause) => error!(
                id = "FMQ9102E", qmgr = %local.handle.name(),
                "{cause}; make this definition with `ferrymq mqsc`, then delete {}", file.0.display()
            ),
        }
    });
    Ok(())
}

fn finish(local: &LocalQueueManager, file: &ProgressFile) -> Result<(), RunError> {
    file.save(None)?;
    info!(id = "FMQ9100I", qmgr = %local.handle.name(), "first-start definitions applied");
    Ok(())
}

/// Reads all scripts. A syntax error is reported before any command runs.
fn steps(server: &CommandServer, local: &LocalQueueManager) -> Result<Vec<Step>, RunError> {
    let (section, name) = (&server.host().config().autoconfig, local.handle.name());
    let mut steps = Vec::new();
    for entry in &section.first_start {
        for path in scripts_of(entry, name).map_err(|cause| failed(entry.display(), cause))? {
            let text = read(&path).map_err(|cause| failed(path.display(), cause))?;
            let origin = |line| format!("{}: line {line}", path.display());
            for command in
                read_script_with(&text, |command| filled(command, name, &section.inserts))
            {
                let text = command.runnable_text().unwrap_or_default();
                command
                    .statement
                    .map_err(|wrong| failed(origin(wrong.line), wrong.why))?;
                steps.push(Step {
                    origin: origin(command.line),
                    command: text,
                });
            }
        }
    }
    Ok(steps)
}

async fn apply_deferred(
    server: &Arc<CommandServer>,
    local: &LocalQueueManager,
    mut steps: Vec<Step>,
) -> Result<(), RunError> {
    let mut tried = Command::VERSION_AT_FIRST;
    while !steps.is_empty() {
        pause(server).await?;
        let enabled = server.host().metadata().definitions().command_version;
        if std::mem::replace(&mut tried, enabled) < enabled || enabled >= Command::VERSION {
            steps = apply(server, local, &steps, true).await?;
        }
    }
    Ok(())
}

/// Runs the steps, and returns those that have to wait for other nodes.
async fn apply(
    server: &Arc<CommandServer>,
    local: &LocalQueueManager,
    steps: &[Step],
    mut is_repeat: bool,
) -> Result<Vec<Step>, RunError> {
    let commands: Vec<String> = steps.iter().map(|step| step.command.clone()).collect();
    'attempt: loop {
        let mut deferred = Vec::new();
        for (step, answer) in steps
            .iter()
            .zip(run_commands(server, local, &commands).await)
        {
            match answer.reason {
                _ if answer.is_done() => {}
                reason if is_repeat && ALREADY_EXISTS.contains(&reason) => {}
                ReasonCode::NODES_TOO_OLD => deferred.push(step.clone()),
                ReasonCode::NO_QUORUM | ReasonCode::IN_DOUBT | ReasonCode::STOPPING => {
                    pause(server).await?;
                    is_repeat = true;
                    continue 'attempt;
                }
                _ => return Err(failed(&step.origin, answer.lines.join(" "))),
            }
        }
        return Ok(deferred);
    }
}

async fn pause(server: &CommandServer) -> Result<(), RunError> {
    tokio::select! {
        () = server.host().cancelled() => Err(RunError::Cancelled),
        () = tokio::time::sleep(RETRY_INTERVAL) => Ok(()),
    }
}

fn failed(origin: impl core::fmt::Display, cause: impl core::fmt::Display) -> RunError {
    RunError::Config(format!("autoconfig.first_start: {origin}: {cause}"))
}

struct ProgressFile(PathBuf);

impl ProgressFile {
    fn load(&self) -> Result<Option<Progress>, RunError> {
        match fs::read(&self.0).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(None),
            result => result.map_err(|cause| failed(self.0.display(), cause)),
        }
    }

    /// Replaces the file durably; `None` removes it.
    fn save(&self, progress: Option<&Progress>) -> Result<(), RunError> {
        let saved = match progress {
            Some(progress) => replace_file(&self.0, Writers::One, None, |file| {
                Ok(serde_json::to_writer(file, progress)?)
            }),
            None => fs::remove_file(&self.0).and_then(|()| sync_parent(&self.0)),
        };
        saved.map_err(|cause| failed(self.0.display(), cause))
    }
}
