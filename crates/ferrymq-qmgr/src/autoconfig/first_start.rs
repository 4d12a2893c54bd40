//! `autoconfig.first_start`: scripts that run once, when a queue manager is created.
//!
//! A progress file in the data directory exists from before the first command until after the last, so that a start that fails or
//! is killed half-way continues at the next start, and a later start never overwrites an operator's changes.

use std::sync::Arc;

use ferrymq_mqsc::Restrictions;
use ferrymq_objects::{Action, Command, UNICLUS};
use ferrymq_types::{ClusterName, QueueManagerName, ReasonCode};
use serde::{Deserialize, Serialize};
use tracing::{error, info, warn};

use super::progress_file::ProgressFile;
use super::runner::{self, Runner, Scripts};
use super::unfinished::Unfinished;
use super::{log_warnings, read_scripts};
use crate::commands::CommandServer;
use crate::commands::stages::Rules;
use crate::error::RunError;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Progress {
    /// The scripts have not run to their end.
    Started,
    /// Only these commands remain. They need a confirmed upgrade (docs/adr/0005).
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

/// The first of the `deferred` steps without which the others could admit more callers.
fn first_restriction<'a>(
    server: &CommandServer,
    name: &QueueManagerName,
    deferred: &'a [Step],
) -> Option<&'a Step> {
    let definitions = server.host().metadata().definitions();
    let objects = definitions.queue_managers.get(name)?;
    let restrictions = Restrictions::new(objects, &[]);
    deferred
        .iter()
        .find(|it| restrictions.is_missed(objects, &it.command, ReasonCode::NODES_TOO_OLD))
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
    let deferred = match file.load()? {
        None if !is_new => {
            unfinished.remove()?;
            return Scripts::FirstStart.file(host, name).remove();
        }
        Some(Progress::Deferred(steps)) => steps,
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
            check_confirmed(server, name, &steps)?;
            file.save(&Progress::Started)?;
            let deferred = apply(server, name, &steps, earlier.is_some()).await?;
            // One of them may replace an object that the others have only now defined.
            check_confirmed(server, name, &deferred)?;
            deferred
        }
    };
    if deferred.is_empty() {
        return finish(name, &file);
    }
    file.save(&Progress::Deferred(deferred.clone()))?;
    warn!(
        id = "FMQ9101W", qmgr = %name, commands = deferred.len(),
        "some first-start definitions will be applied when the upgrade is confirmed"
    );
    if let Some(Step { origin, .. }) = first_restriction(server, name, &deferred) {
        warn!(id = "FMQ9108W", qmgr = %name, "{origin} controls access and needs every node, so this node serves only when all have started");
        apply_deferred(server, name, deferred).await?;
        return finish(name, &file);
    }
    let (owner, name) = (server.clone(), name.clone());
    host.tasks().spawn(async move {
        match apply_deferred(&owner, &name, deferred).await.and_then(|()| finish(&name, &file)) {
            Ok(()) | Err(RunError::Cancelled) => {}
            Err(cause) => error!(
                id = "FMQ9102E", qmgr = %name,
                "{cause}; make this definition with `ferrymq mqsc`, then delete {}", file.path().display()
            ),
        }
    });
    Ok(())
}

/// A node that waits for a restriction takes no command, so a lone one could never have its upgrade confirmed.
fn check_confirmed(
    server: &CommandServer,
    name: &QueueManagerName,
    steps: &[Step],
) -> Result<(), RunError> {
    let metadata = server.host().metadata();
    let enabled = metadata.definitions().command_version;
    let version = |step: &Step| {
        step.action()
            .map_or(0, |it| it.suited_to(enabled).version())
    };
    let deferred = Vec::from_iter(steps.iter().filter(|it| version(it) > enabled).cloned());
    let needs_confirmation = metadata.awaits_confirmation()
        && deferred
            .iter()
            .any(|it| version(it) >= Command::VERSION_OF_PLANS);
    match first_restriction(server, name, &deferred).filter(|_| needs_confirmation) {
        Some(step) => Err(failed(
            &step.origin,
            "this command controls access, and can run only after `ferrymq cluster upgrade --confirm`; take the new queue manager out of node.qmgrs until then",
        )),
        None => Ok(()),
    }
}

fn finish(name: &QueueManagerName, file: &ProgressFile) -> Result<(), RunError> {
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

async fn apply_deferred(
    server: &Arc<CommandServer>,
    name: &QueueManagerName,
    mut steps: Vec<Step>,
) -> Result<(), RunError> {
    let mut tried = Command::VERSION_AT_FIRST;
    while !steps.is_empty() {
        runner::pause(server.host()).await?;
        let enabled = server.host().metadata().definitions().command_version;
        if std::mem::replace(&mut tried, enabled) < enabled || enabled >= Command::VERSION {
            steps = apply(server, name, &steps, true).await?;
        }
    }
    Ok(())
}

/// Runs the steps, and returns those that have to wait for other nodes.
async fn apply(
    server: &Arc<CommandServer>,
    name: &QueueManagerName,
    steps: &[Step],
    is_repeat: bool,
) -> Result<Vec<Step>, RunError> {
    let commands = steps.iter().map(|step| step.command.clone()).collect();
    let rules = Rules {
        is_strict: true,
        defers: true,
        is_repeat,
        ..Rules::default()
    };
    let runner = Runner::new(server, name, Scripts::FirstStart, commands, rules)?;
    let refusals = Box::pin(runner.run(None)).await?;
    let mut deferred = Vec::new();
    for (position, step) in steps.iter().enumerate() {
        match refusals.get(&position) {
            Some(it) if rules.is_fatal(it.reason()) => {
                return Err(failed(&step.origin, it.lines.join(" ")));
            }
            Some(_) => deferred.push(step.clone()),
            None => {}
        }
    }
    Ok(deferred)
}

fn failed(origin: impl core::fmt::Display, cause: impl core::fmt::Display) -> RunError {
    RunError::Config(format!("autoconfig.first_start: {origin}: {cause}"))
}
