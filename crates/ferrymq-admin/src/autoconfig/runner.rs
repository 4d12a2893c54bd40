//! Runs the commands of startup scripts stage by stage, and continues where a crash or a failover interrupted them (ADR 31).

mod checks;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ferrymq_engine::Failure;
use ferrymq_mqsc::{Statement, parse};
use ferrymq_runtime::engine_thread::handle::unexpected;
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::host::Host;
use ferrymq_scripts::is_interruption;
use ferrymq_types::{QueueManagerName, ReasonCode, mqrccf};
use serde::{Deserialize, Serialize};
use tracing::{error, warn};
use xxhash_rust::xxh3::Xxh3;

use super::channels;
use super::failover::{skip_restarts, spare_all_queues};
use super::moves::{Moves, is_drained, omit};
use super::progress_file::ProgressFile;
use super::skipped_purges::exposure;
use super::unfinished::Unfinished;
use crate::commands::CommandServer;
use crate::commands::stages::{
    History, Refusal, Rules, RunStage, StageResult, refused_stage, run_stage,
};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How often the start of a single copy repeats an interrupted stage of `autoconfig.mqsc`.
const REPEATS_MAX: usize = 3;

/// The key of `[autoconfig]` that lists the scripts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Scripts {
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
        ProgressFile::new(host, &format!("{}-stage", self.prefix()), name)
    }

    pub(super) const fn prefix(self) -> &'static str {
        match self {
            Self::FirstStart => "first-start",
            Self::EachStart => "autoconfig",
        }
    }

    const fn key(self) -> &'static str {
        match self {
            Self::FirstStart => "autoconfig.first_start",
            Self::EachStart => "autoconfig.mqsc",
        }
    }
}

/// Saved before each stage.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Progress {
    /// Of the queue manager's id and the commands. If it differs, they run from the first.
    digest: Option<u64>,
    /// The position of the stage.
    next: usize,
    refusals: BTreeMap<usize, Refusal>,
    moves: Moves,
    /// The channels that the scripts have stopped.
    stopped: BTreeSet<String>,
    /// Those that were stopped before. After a failover, this node cannot tell.
    stopped_before: BTreeSet<String>,
    /// The queue manager has never served, so it has no earlier definitions to keep if the scripts are cancelled.
    is_new: bool,
}

/// For a queue manager that is about to be created.
pub(super) fn mark_as_new(host: &Host, name: &QueueManagerName) -> Result<(), RunError> {
    for scripts in [Scripts::FirstStart, Scripts::EachStart] {
        Unfinished::load(host, scripts, name)?.remove()?;
    }
    Scripts::EachStart.file(host, name).save(&Progress {
        is_new: true,
        ..Progress::default()
    })
}

/// Whether the queue manager is new, or in an unsafe state.
pub(super) fn must_run(host: &Host, name: &QueueManagerName) -> Result<bool, RunError> {
    let progress: Option<Progress> = Scripts::EachStart.file(host, name).load()?;
    Ok(progress.is_some_and(|it| it.is_new)
        || Unfinished::load(host, Scripts::EachStart, name)?.exists())
}

impl Progress {
    /// Their positions count from the next stage.
    fn add_refusals(&mut self, refusals: BTreeMap<u32, Refusal>) {
        for (offset, refusal) in refusals {
            self.refusals
                .insert(self.next.saturating_add(offset as usize), refusal);
        }
    }

    fn rewind(&mut self, digest: Option<u64>) {
        (self.digest, self.next) = (digest, 0);
        self.refusals.clear();
    }
}

/// Why the scripts end early.
enum Ending {
    /// A command was refused, and the rules are strict.
    Refused,
    Interrupted(ReasonCode),
    /// The remaining commands could expose messages. The text has the cause and the remedy.
    Cancelled(String),
}

/// One run of a queue manager's scripts.
pub struct Runner<'a> {
    server: &'a Arc<CommandServer>,
    name: &'a QueueManagerName,
    scripts: Scripts,
    rules: Rules,
    /// As the scripts have them.
    written: Vec<String>,
    /// Without the purges that are unsafe.
    commands: Vec<String>,
    file: ProgressFile,
    progress: Progress,
    unfinished: Unfinished,
    is_resumed: bool,
}

impl<'a> Runner<'a> {
    pub fn new(
        server: &'a Arc<CommandServer>,
        name: &'a QueueManagerName,
        scripts: Scripts,
        written: Vec<String>,
        rules: Rules,
    ) -> Result<Self, RunError> {
        let (host, file) = (server.host(), scripts.file(server.host(), name));
        let digest = Some(digest(host, name, &written));
        let mut progress: Progress = file.load()?.unwrap_or_default();
        let is_resumed = progress.digest == digest;
        if !is_resumed {
            progress.rewind(digest);
            let local = server.queue_managers().local(name);
            progress.stopped_before = local
                .iter()
                .flat_map(|it| it.channels.stopped())
                .map(|it| it.to_string())
                .collect();
        }
        let unfinished = Unfinished::load(host, scripts, name)?;
        let mut commands = written.clone();
        progress
            .moves
            .spare_queues(host, name, &mut commands, progress.next);
        Ok(Self {
            server,
            name,
            scripts,
            rules,
            written,
            commands,
            file,
            progress,
            unfinished,
            is_resumed,
        })
    }

    /// Returns the refused commands by position. With strict rules, no stage after the first of them has run.
    ///
    /// `unread` describes a restriction that is missing from the commands.
    pub async fn run(
        mut self,
        unread: Option<String>,
    ) -> Result<BTreeMap<usize, Refusal>, RunError> {
        let has_work = unread.is_some() || !self.commands.is_empty();
        if std::mem::take(&mut self.progress.is_new) && has_work && !self.unfinished.exists() {
            self.unfinished.save(&[])?;
        }
        let earlier = self.unfinished.commands();
        let mut ending = Box::pin(self.rehearse(unread)).await?;
        let change_before = self.last_change();
        if ending.is_none() {
            ending = Box::pin(self.run_stages()).await?;
        }
        if ending.is_none() {
            self.unfinished.remove()?;
        } else if self.progress.next == 0 && self.last_change() == change_before {
            self.unfinished.set(earlier)?;
        }
        let is_replicated = self.server.host().is_replicated(self.name);
        let serves = is_replicated || !(self.rules.is_strict || self.unfinished.exists());
        if let Some(ending) = &ending {
            Box::pin(self.skip_the_rest(ending, serves)).await;
        } else {
            let local = self.server.queue_managers().local(self.name);
            self.progress.moves.forget_finished(local).await;
        }
        let refusals = std::mem::take(&mut self.progress.refusals);
        if serves || ending.is_none() {
            self.progress.stopped.clear();
        }
        if self.progress.moves.is_empty() && self.progress.stopped.is_empty() {
            self.file.remove()?;
        } else {
            self.progress.rewind(None);
            // If that fails, the next start continues at the saved stage.
            drop(self.file.save(&self.progress));
        }
        match ending {
            Some(Ending::Cancelled(cause)) if self.unfinished.exists() => {
                Err(RunError::Config(format!(
                    "{}: {} must not serve until the restrictions of its scripts apply, but {cause}",
                    self.scripts.key(),
                    self.name
                )))
            }
            _ => Ok(refusals),
        }
    }

    fn last_change(&self) -> Option<u64> {
        let definitions = self.server.host().metadata().definitions();
        definitions
            .queue_managers
            .get(self.name)?
            .changes
            .values()
            .map(|it| it.index)
            .max()
    }

    async fn run_stages(&mut self) -> Result<Option<Ending>, RunError> {
        self.omit_refused();
        while self.progress.next < self.commands.len() {
            let start = self.progress.next;
            let stage = match self.run_next_stage().await? {
                Ok(stage) => stage,
                Err(cause) => return Ok(Some(Ending::Interrupted(cause.reason))),
            };
            if let Some(first) = self.commands.get(start) {
                self.progress.moves.after(first, &stage);
            }
            let is_fatal = self.rules.is_strict && !stage.refusals.is_empty();
            self.progress.add_refusals(stage.refusals);
            self.omit_refused();
            if is_fatal || stage.missed.is_some() {
                return Ok(Some(
                    stage.missed.map_or(Ending::Refused, Ending::Cancelled),
                ));
            }
            self.progress.next = start.saturating_add(stage.length as usize);
        }
        Ok(None)
    }

    fn omit_refused(&mut self) {
        for (position, _) in self.progress.refusals.range(self.progress.next..) {
            self.commands.get_mut(*position).into_iter().for_each(omit);
        }
    }

    /// Saves the progress first.
    async fn run_next_stage(&mut self) -> Result<Result<StageResult, Failure>, RunError> {
        let (local, mut moves_messages) = (self.server.queue_managers().local(self.name), false);
        if let Some(first) = self.commands.get_mut(self.progress.next) {
            if let Some(source) = self
                .progress
                .moves
                .before(self.server.host(), self.name, first)
            {
                moves_messages = !is_drained(local.as_ref(), &source).await;
            }
            if let Ok(Statement::StopChannel { name, .. }) = parse(first)
                && !local.map_or(self.progress.stopped_before.contains(name.as_str()), |it| {
                    it.channels.is_stopped(&name)
                })
            {
                self.progress.stopped.insert(name.to_string());
            }
        }
        let is_repeat = std::mem::take(&mut self.is_resumed) || self.rules.is_repeat;
        match self.file.save(&self.progress) {
            Err(cause) if moves_messages => {
                let rest = self.commands.get(self.progress.next..).unwrap_or_default();
                let refusal = unfinished(ReasonCode::RESOURCE_PROBLEM, &cause);
                Ok(Ok(refused_stage(rest, refusal)))
            }
            // A node with a full disk must start, so that it can be drained.
            Ok(()) | Err(_) => {
                self.run_patiently(
                    Rules {
                        is_repeat,
                        must_finish: self.unfinished.exists(),
                        ..self.rules
                    },
                    &[],
                )
                .await
            }
        }
    }

    /// Repeats an interrupted stage. The inner error is the cause of one that is not to be repeated.
    async fn run_patiently(
        &mut self,
        mut rules: Rules,
        replaced: &[String],
    ) -> Result<Result<StageResult, Failure>, RunError> {
        let (host, name) = (self.server.host(), self.name);
        let (mut repeats, mut has_warned) = (0..REPEATS_MAX, false);
        let history = History {
            replaced: replaced.to_vec(),
        };
        loop {
            let rest = self
                .commands
                .get_mut(self.progress.next..)
                .unwrap_or_default();
            let cause = match run_where_active(self.server, name, rest, rules, &history).await {
                Err(cause) if host.is_configured(name) => cause,
                result => return Ok(result),
            };
            // A single copy serves without a majority, so its start does not wait for one.
            if self.scripts == Scripts::EachStart
                && !(host.is_replicated(name) || self.unfinished.exists())
                && (cause.reason == ReasonCode::NO_QUORUM || repeats.next().is_none())
            {
                return Ok(Err(cause));
            }
            // The nodes of a new cluster may still be electing a leader.
            let is_expected = self.scripts == Scripts::FirstStart && is_interruption(cause.reason);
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

    /// If the queue manager `serves`, some channels still start or stop.
    async fn skip_the_rest(&mut self, ending: &Ending, serves: bool) {
        let skipped = match ending {
            Ending::Refused => None,
            Ending::Interrupted(reason) => Some(unfinished(*reason, reason)),
            Ending::Cancelled(cause) => {
                let text = format!(
                    "The startup scripts are cancelled, because {cause}, and restart the node."
                );
                error!(id = "FMQ9111E", qmgr = %self.name, "{text}");
                Some(Refusal::new(
                    mqrccf::COMMAND_FAILED,
                    vec![format!("FMQ9111E: {text}")],
                ))
            }
        };
        let local = self
            .server
            .queue_managers()
            .local(self.name)
            .filter(|_| !self.rules.is_strict);
        let rest = self
            .commands
            .iter()
            .enumerate()
            .skip(self.progress.next)
            .filter(|_| serves);
        let kept = channels::still_to_run(rest, &self.progress.stopped, local.as_ref());
        for (position, command) in self
            .commands
            .iter_mut()
            .enumerate()
            .skip(self.progress.next)
        {
            let refusal = if kept.contains(&position) {
                match run_where_active(
                    self.server,
                    self.name,
                    std::slice::from_mut(command),
                    self.rules,
                    &History::default(),
                )
                .await
                {
                    Ok(stage) => stage.refusals.into_values().next(),
                    Err(cause) => Some(unfinished(cause.reason, &cause.reason)),
                }
            } else {
                skipped.clone()
            };
            if let Some(refusal) = refusal {
                self.progress.refusals.entry(position).or_insert(refusal);
            }
        }
    }
}

async fn run_where_active(
    server: &Arc<CommandServer>,
    name: &QueueManagerName,
    commands: &mut [String],
    rules: Rules,
    history: &History,
) -> Result<StageResult, Failure> {
    let (host, local) = (server.host(), server.queue_managers().local(name));
    if host.is_replicated(name)
        && (local.is_none() || server.replication().registry().has_been_standby(name))
        && let Some(objects) = host.metadata().definitions().queue_managers.get(name)
    {
        if let Some(cause) = exposure(objects, local.as_ref(), commands, |_| true).await? {
            let mut cancelled = StageResult::default();
            if rules.is_rehearsal {
                cancelled.forecast.get_or_insert_default().exposure = Some(cause);
            } else {
                cancelled.missed = Some(cause);
            }
            return Ok(cancelled);
        }
        let (objects, mut spared) = (objects.clone(), commands.to_vec());
        let spared = tokio::task::spawn_blocking(move || {
            spare_all_queues(&objects, &mut spared);
            spared
        });
        commands.swap_with_slice(&mut spared.await.map_err(|_| unexpected())?);
    }
    if let Some(local) = local {
        return Box::pin(run_stage(server, &local, commands, rules, history)).await;
    }
    if host.is_replicated(name) {
        skip_restarts(name, commands);
    }
    let commands = commands.to_vec();
    // The call is sent again if its connection breaks.
    let rules = Rules {
        is_repeat: true,
        ..rules
    };
    let call = RunStage {
        commands,
        rules: Some(rules),
        history: Some(history.clone()),
    };
    let answer = server.replication().ask_member(name, 0, &call);
    let answer = host.shutdown().run_until_cancelled(answer).await;
    answer.unwrap_or_else(|| Err(ReasonCode::STOPPING.into()))
}

fn unfinished(reason: ReasonCode, cause: &impl core::fmt::Display) -> Refusal {
    let text = format!(
        "FMQ9107E: The command could not finish ({cause}). It runs again at the next start."
    );
    Refusal::new(reason, vec![text])
}

async fn pause(host: &Host) -> Result<(), RunError> {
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
