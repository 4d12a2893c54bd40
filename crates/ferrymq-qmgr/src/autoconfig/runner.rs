//! Runs the commands of startup scripts stage by stage, and continues where a crash or a failover interrupted them (ADR 31).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ferrymq_engine::Failure;
use ferrymq_mqsc::{Statement, is_interruption, parse, purged_queue};
use ferrymq_types::{QueueManagerName, ReasonCode};
use serde::{Deserialize, Serialize};
use tracing::warn;
use xxhash_rust::xxh3::Xxh3;

use super::progress_file::ProgressFile;
use crate::commands::CommandServer;
use crate::commands::stages::{Refusal, Rules, RunStage, StageResult, run_stage};
use crate::error::RunError;
use crate::host::Host;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The key of `[autoconfig]` that lists the scripts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scripts {
    FirstStart,
    EachStart,
}

impl Scripts {
    pub(super) fn file(self, host: &Host, name: &QueueManagerName) -> ProgressFile {
        let prefix = match self {
            Self::FirstStart => "first-start-stage",
            Self::EachStart => "autoconfig-stage",
        };
        ProgressFile::new(host, prefix, name)
    }
}

/// Saved before each stage.
#[derive(Default, Serialize, Deserialize)]
struct Progress {
    /// Of the queue manager's id and the commands. If it differs, they run from the first.
    digest: u64,
    /// The position of the stage.
    next: usize,
    refusals: BTreeMap<usize, Refusal>,
    /// A `MOVE` that found its target empty and has not finished, with `TYPE(ADD)`.
    moving: Option<String>,
}

/// Returns the refused commands by position. After one that the rules make fatal, no more have run.
pub(crate) async fn run(
    server: &Arc<CommandServer>,
    name: &QueueManagerName,
    scripts: Scripts,
    mut commands: Vec<String>,
    rules: Rules,
) -> Result<BTreeMap<usize, Refusal>, RunError> {
    let (host, file) = (server.host(), scripts.file(server.host(), name));
    let digest = digest(host, name, &commands);
    let (mut progress, mut is_repeat) = match file.load::<Progress>()? {
        Some(earlier) if earlier.digest == digest => (earlier, true),
        earlier => {
            let moving = earlier.and_then(|it| it.moving);
            (
                Progress {
                    digest,
                    moving,
                    ..Progress::default()
                },
                false,
            )
        }
    };
    spare_moved_queues(&mut commands);
    let mut has_warned = false;
    while let Some(first) = commands.get_mut(progress.next) {
        let adding = as_adding_move(first);
        let is_moving = adding.is_some() && adding == progress.moving;
        if let Some(adding) = adding.as_ref().filter(|_| is_moving) {
            first.clone_from(adding);
        }
        let rest = commands.get(progress.next..).unwrap_or_default();
        let rules = Rules {
            is_repeat: rules.is_repeat || is_repeat,
            ..rules
        };
        let result = match file.save(&progress) {
            // A node with a full disk must start, and only a MOVE cannot be repeated without the file.
            Err(cause) if is_moving => Err(Failure {
                reason: ReasonCode::RESOURCE_PROBLEM,
                object: Some(cause.to_string()),
            }),
            Ok(()) | Err(_) => run_where_active(server, name, rest, rules).await,
        };
        let stage = match result {
            Ok(stage) => stage,
            // A single copy serves without a majority, so its start does not wait for one.
            Err(cause) if scripts == Scripts::EachStart && !host.is_replicated(name) => {
                return Ok(give_up(server, name, &commands, progress, &cause).await);
            }
            Err(_) if !host.is_configured(name) => break,
            Err(cause) => {
                // The nodes of a new cluster may still be electing a leader.
                let is_expected = scripts == Scripts::FirstStart && is_interruption(cause.reason);
                if !is_expected && !std::mem::replace(&mut has_warned, true) {
                    warn!(
                        id = "FMQ9105W", qmgr = %name,
                        "the startup scripts were interrupted ({}); this node continues them when it can, also after a restart", describe(&cause)
                    );
                }
                pause(host).await?;
                is_repeat = true;
                continue;
            }
        };
        is_repeat = false;
        if stage.length == 0 {
            progress.moving = adding;
        } else if is_moving {
            progress.moving = None;
        }
        let is_fatal = stage
            .refusals
            .values()
            .any(|it| rules.is_fatal(it.reason()));
        progress.advance(stage);
        if is_fatal {
            break;
        }
    }
    file.remove()?;
    Ok(progress.refusals)
}

impl Progress {
    fn advance(&mut self, stage: StageResult) {
        let start = self.next;
        let position = |offset: u32| start.saturating_add(offset as usize);
        let refusals = stage.refusals.into_iter();
        self.refusals
            .extend(refusals.map(|(offset, it)| (position(offset), it)));
        self.next = position(stage.length);
    }
}

async fn run_where_active(
    server: &Arc<CommandServer>,
    name: &QueueManagerName,
    commands: &[String],
    rules: Rules,
) -> Result<StageResult, Failure> {
    if let Some(local) = server.queue_managers().local(name) {
        return Box::pin(run_stage(server, &local, commands, rules)).await;
    }
    let commands = commands.to_vec();
    let call = RunStage { commands, rules };
    let answer = server.replication().ask_member(name, 0, &call);
    let answer = server.host().shutdown().run_until_cancelled(answer).await;
    answer.unwrap_or_else(|| Err(ReasonCode::STOPPING.into()))
}

/// Fails the remaining commands, which may depend on the interrupted stage. Channels are still started and stopped.
async fn give_up(
    server: &Arc<CommandServer>,
    name: &QueueManagerName,
    commands: &[String],
    mut progress: Progress,
    cause: &Failure,
) -> BTreeMap<usize, Refusal> {
    let text = format!(
        "FMQ9107E: The scripts were interrupted ({}). They continue at the next start.",
        describe(cause)
    );
    let skipped = StageResult {
        length: 1,
        refusals: [(0, Refusal::new(cause.reason, vec![text]))].into(),
    };
    for command in commands.iter().skip(progress.next) {
        let mut stage = None;
        if let Ok(Statement::StartChannel { .. } | Statement::StopChannel { .. }) = parse(command) {
            let only = std::slice::from_ref(command);
            stage = run_where_active(server, name, only, Rules::default())
                .await
                .ok();
        }
        progress.advance(stage.unwrap_or_else(|| skipped.clone()));
    }
    progress.refusals
}

fn describe(cause: &Failure) -> String {
    match &cause.object {
        Some(detail) => format!("{}: {detail}", cause.reason),
        None => cause.reason.to_string(),
    }
}

pub(super) async fn pause(host: &Host) -> Result<(), RunError> {
    tokio::select! {
        () = host.cancelled() => Err(RunError::Cancelled),
        () = tokio::time::sleep(RETRY_INTERVAL) => Ok(()),
    }
}

fn digest(host: &Host, name: &QueueManagerName, commands: &[String]) -> u64 {
    let definitions = host.metadata().definitions();
    let id = definitions
        .queue_managers
        .get(name)
        .map(|it| it.attributes.id.to_string());
    let mut digest = Xxh3::new();
    for text in id.iter().chain(commands) {
        digest.update(text.as_bytes());
        digest.update(&[0]);
    }
    digest.digest()
}

fn as_adding_move(command: &str) -> Option<String> {
    let Ok(Statement::MoveQueue { from, to, .. }) = parse(command) else {
        return None;
    };
    Some(
        Statement::MoveQueue {
            from,
            to,
            add: true,
        }
        .to_string(),
    )
}

/// Keeps what a `MOVE` leaves on its source: messages that are refused, locked, late or on another member. A later `DELETE` of the source
/// loses its `PURGE`, and a `CLEAR` does nothing.
fn spare_moved_queues(commands: &mut [String]) {
    let mut sources = BTreeSet::new();
    for command in commands {
        let Ok(mut statement) = parse(command) else {
            continue;
        };
        if let Statement::MoveQueue { from, .. } = statement {
            sources.insert(from);
        } else if purged_queue(&statement).is_some_and(|it| sources.contains(&it)) {
            match &mut statement {
                Statement::Delete { purge, .. } => *purge = false,
                clear => *clear = Statement::PingQueueManager,
            }
            *command = statement.to_string();
        }
    }
}
