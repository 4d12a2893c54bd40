//! Runs the commands of startup scripts stage by stage, and continues where a crash or a failover interrupted them (ADR 31).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_engine::Failure;
use ferrymq_mqsc::{Statement, is_interruption, parse};
use ferrymq_types::{QueueManagerName, ReasonCode};
use serde::{Deserialize, Serialize};
use tracing::warn;
use xxhash_rust::xxh3::Xxh3;

use super::moves::{Moves, is_drained, spare_all_queues};
use super::progress_file::ProgressFile;
use crate::commands::CommandServer;
use crate::commands::stages::{Refusal, Rules, RunStage, StageResult, run_stage};
use crate::error::RunError;
use crate::host::Host;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How often the start of a single copy repeats an interrupted stage of `autoconfig.mqsc`.
const REPEATS_MAX: usize = 3;

/// The key of `[autoconfig]` that lists the scripts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scripts {
    FirstStart,
    EachStart,
}

impl Scripts {
    /// Whether the node ended within a stage. An unreadable file counts, so that the run reports it.
    pub(super) fn were_interrupted(self, host: &Host, name: &QueueManagerName) -> bool {
        matches!(
            self.file(host, name).load(),
            Ok(Some(Progress {
                digest: Some(_),
                ..
            })) | Err(_)
        )
    }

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
    digest: Option<u64>,
    /// The position of the stage.
    next: usize,
    refusals: BTreeMap<usize, Refusal>,
    moves: Moves,
}

/// Returns the refused commands by position. After one that the rules make fatal, no later stage has run.
pub(crate) async fn run(
    server: &Arc<CommandServer>,
    name: &QueueManagerName,
    scripts: Scripts,
    mut commands: Vec<String>,
    rules: Rules,
) -> Result<BTreeMap<usize, Refusal>, RunError> {
    let (host, file) = (server.host(), scripts.file(server.host(), name));
    let digest = Some(digest(host, name, &commands));
    let mut progress: Progress = file.load()?.unwrap_or_default();
    let mut is_resumed = progress.digest == digest;
    if !is_resumed {
        progress = Progress {
            digest,
            ..progress.rewound()
        };
    }
    progress
        .moves
        .spare_queues(host, name, &mut commands, progress.next);
    let mut is_complete = true;
    while is_complete && let Some(rest @ [_, ..]) = commands.get_mut(progress.next..) {
        let moves_messages = match rest.first_mut().and_then(|it| progress.moves.before(it)) {
            Some(source) => {
                !is_drained(server.queue_managers().local(name).as_ref(), &source).await
            }
            None => false,
        };
        let is_repeat = std::mem::take(&mut is_resumed) || rules.is_repeat;
        let rules = Rules { is_repeat, ..rules };
        let result = match file.save(&progress) {
            Err(cause) if moves_messages => Ok(StageResult {
                length: 1,
                refusals: [(0, skipped(ReasonCode::RESOURCE_PROBLEM, &cause))].into(),
            }),
            // A node with a full disk must start, so that it can be drained.
            Ok(()) | Err(_) => run_patiently(server, name, scripts, rest, rules).await?,
        };
        let stage = match result {
            Ok(stage) => stage,
            Err(cause) => {
                is_complete = false;
                give_up(server, name, rest, cause.reason, rules).await
            }
        };
        if let Some(first) = rest.first() {
            progress.moves.after(first, &stage);
        }
        is_complete &= !stage
            .refusals
            .values()
            .any(|it| rules.is_fatal(it.reason()));
        progress.advance(stage);
    }
    let refusals = std::mem::take(&mut progress.refusals);
    if is_complete {
        progress
            .moves
            .forget_finished(server.queue_managers().local(name))
            .await;
    }
    if progress.moves.is_empty() {
        file.remove()?;
    } else {
        // If that fails, the next start continues at the saved stage.
        drop(file.save(&progress.rewound()));
    }
    Ok(refusals)
}

impl Progress {
    fn rewound(self) -> Self {
        Self {
            moves: self.moves,
            ..Self::default()
        }
    }

    fn advance(&mut self, stage: StageResult) {
        let start = self.next;
        let position = |offset: u32| start.saturating_add(offset as usize);
        let refusals = stage.refusals.into_iter();
        self.refusals
            .extend(refusals.map(|(offset, it)| (position(offset), it)));
        self.next = position(stage.length);
    }
}

/// Repeats an interrupted stage. The inner error is the cause of one that is not to be repeated.
async fn run_patiently(
    server: &Arc<CommandServer>,
    name: &QueueManagerName,
    scripts: Scripts,
    commands: &mut [String],
    mut rules: Rules,
) -> Result<Result<StageResult, Failure>, RunError> {
    let (host, mut repeats, mut has_warned) = (server.host(), 0..REPEATS_MAX, false);
    loop {
        let cause = match run_where_active(server, name, commands, rules).await {
            Err(cause) if host.is_configured(name) => cause,
            result => return Ok(result),
        };
        // A single copy serves without a majority, so its start does not wait for one.
        if scripts == Scripts::EachStart
            && !host.is_replicated(name)
            && (cause.reason == ReasonCode::NO_QUORUM || repeats.next().is_none())
        {
            return Ok(Err(cause));
        }
        // The nodes of a new cluster may still be electing a leader.
        let is_expected = scripts == Scripts::FirstStart && is_interruption(cause.reason);
        if !is_expected && !std::mem::replace(&mut has_warned, true) {
            warn!(
                id = "FMQ9105W", qmgr = %name, detail = cause.object,
                "the startup scripts were interrupted ({}); this node continues them when it can, also after a restart", cause.reason
            );
        }
        pause(host).await?;
        rules.is_repeat = true;
    }
}

async fn run_where_active(
    server: &Arc<CommandServer>,
    name: &QueueManagerName,
    commands: &mut [String],
    rules: Rules,
) -> Result<StageResult, Failure> {
    if let Some(local) = server.queue_managers().local(name) {
        return Box::pin(run_stage(server, &local, commands, rules)).await;
    }
    if server.host().is_replicated(name) {
        spare_all_queues(name, commands);
    }
    let commands = commands.to_vec();
    // The call is sent again if its connection breaks.
    let rules = Rules {
        is_repeat: true,
        ..rules
    };
    let call = RunStage { commands, rules };
    let answer = server.replication().ask_member(name, 0, &call);
    let answer = server.host().shutdown().run_until_cancelled(answer).await;
    answer.unwrap_or_else(|| Err(ReasonCode::STOPPING.into()))
}

fn skipped(reason: ReasonCode, cause: &impl core::fmt::Display) -> Refusal {
    let text = format!(
        "FMQ9107E: The command could not finish ({cause}). It runs again at the next start."
    );
    Refusal::new(reason, vec![text])
}

/// Fails the remaining commands, which may depend on the interrupted stage. If the node is going to serve, channels are still stopped.
async fn give_up(
    server: &Arc<CommandServer>,
    name: &QueueManagerName,
    commands: &mut [String],
    reason: ReasonCode,
    rules: Rules,
) -> StageResult {
    let mut result = StageResult::default();
    for command in commands {
        let stops = matches!(parse(command), Ok(Statement::StopChannel { .. }));
        let only = std::slice::from_mut(command);
        let refusal = if !rules.is_strict
            && stops
            && let Ok(stage) = run_where_active(server, name, only, rules).await
        {
            stage.refusals.into_values().next()
        } else {
            Some(skipped(reason, &reason))
        };
        result
            .refusals
            .extend(refusal.map(|it| (result.length, it)));
        result.length = result.length.saturating_add(1);
    }
    result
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
