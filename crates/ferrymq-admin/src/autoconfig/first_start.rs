//! `autoconfig.first_start`: scripts that run once, when a queue manager is created.
//!
//! A progress file in the data directory exists from before the first command until after the last, so that a start that fails or
//! is killed half-way continues at the next start, and a later start never overwrites an operator's changes.

use std::sync::Arc;

use ferrymq_objects::{Action, UNICLUS};
use ferrymq_runtime::error::RunError;
use ferrymq_types::{ClusterName, QueueManagerName};
use serde::{Deserialize, Serialize};
use tracing::{error, info, warn};

use super::progress_file::ProgressFile;
use super::runner::{Runner, Scripts};
use super::unfinished::Unfinished;
use super::{log_warnings, read_scripts};
use crate::commands::CommandServer;
use crate::commands::stages::Rules;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Progress {
    /// The scripts have not run to their end.
    Started,
    /// Only these commands remain. Earlier releases saved them until an upgrade was confirmed.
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
            ClusterName::new(attributes.text(UNICLUS)?).ok()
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
    name: &QueueManagerName,
    is_new: bool,
) -> Result<(), RunError> {
    let host = server.host();
    let mut unfinished = Unfinished::load(host, Scripts::FirstStart, name)?;
    if host.config().autoconfig.first_start.is_empty() && !unfinished.exists() {
        return Scripts::FirstStart.file(host, name).remove();
    }
    let file = ProgressFile::new(host, "first-start", name);
    match file.load()? {
        None if !is_new => {
            unfinished.remove()?;
            return Scripts::FirstStart.file(host, name).remove();
        }
        // The queue manager has served since, so a failure does not stop it.
        Some(Progress::Deferred(steps)) => match apply(server, name, &steps, true).await {
            Err(RunError::Config(cause)) => {
                error!(
                    id = "FMQ9102E", qmgr = %name,
                    "{cause}; make this definition with `ferrymq mqsc`, then delete {}", file.path().display()
                );
                return Ok(());
            }
            result => result?,
        },
        earlier @ (None | Some(Progress::Started)) => {
            let mut steps = steps(server, name)?;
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
            file.save(&Progress::Started)?;
            apply(server, name, &steps, earlier.is_some()).await?;
        }
    }
    file.remove()?;
    info!(id = "FMQ9100I", qmgr = %name, "first-start definitions applied");
    Ok(())
}

/// Reads all scripts. A syntax error is reported before any command runs.
fn steps(server: &CommandServer, name: &QueueManagerName) -> Result<Vec<Step>, RunError> {
    let section = &server.host().config().autoconfig;
    let mut steps = Vec::new();
    for (path, script) in read_scripts(&section.first_start, name, &section.inserts) {
        let origin = |line| format!("{}: line {line}", path.display());
        for command in script.map_err(|cause| failed(path.display(), cause))? {
            log_warnings(name, &path, &command);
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
    Ok(steps)
}

async fn apply(
    server: &Arc<CommandServer>,
    name: &QueueManagerName,
    steps: &[Step],
    is_repeat: bool,
) -> Result<(), RunError> {
    let commands = steps.iter().map(|step| step.command.clone()).collect();
    let rules = Rules {
        is_strict: true,
        is_repeat,
        ..Rules::default()
    };
    let runner = Runner::new(server, name, Scripts::FirstStart, commands, rules)?;
    let refusals = Box::pin(runner.run(None)).await?;
    let mut refused = refusals
        .iter()
        .filter_map(|(position, it)| Some((steps.get(*position)?, it)));
    refused.next().map_or(Ok(()), |(step, it)| {
        Err(failed(&step.origin, it.lines.join(" ")))
    })
}

fn failed(origin: impl core::fmt::Display, cause: impl core::fmt::Display) -> RunError {
    RunError::Config(format!("autoconfig.first_start: {origin}: {cause}"))
}
