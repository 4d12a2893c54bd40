//! Definitions that follow each other, made together: one wait for the disk and for the cluster instead of one for each.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_mqsc::{
    Answer, Remainder, RunOrder, RunningScript, ScriptGuard, Statement, Suspensions,
    without_secrets,
};
use ferrymq_objects::{Action, KeptKind, ObjectKind, OperatorMessage};
use ferrymq_types::{QueueName, ReasonCode};

use super::{
    Executor, changed_object, forgotten, in_use, made, managed_queues, not_proposed, note, rights,
    run,
};
use crate::authorities::Asker;
use crate::commands::CommandServer;
use crate::queue_managers::LocalQueueManager;

/// A definition that needs nothing but to be proposed.
struct Definition<'a> {
    /// As it was written, and as it may be shown.
    command: &'a str,
    shown: String,
    remarks: Vec<OperatorMessage>,
    action: Action,
}

/// Runs at most [`ferrymq_metadata::PROPOSED_TOGETHER_MAX`] commands in their [`RunOrder`]. The answers are in the given order.
pub(crate) async fn run_all(
    server: &Arc<CommandServer>,
    local: &LocalQueueManager,
    commands: &[String],
    who: &str,
    asker: Option<&Asker>,
    seen: Option<u64>,
) -> Vec<Answer> {
    let ordered = RunOrder::default().arrange(commands.to_vec(), String::as_str);
    let (positions, commands): (Vec<_>, Vec<_>) = ordered.into_iter().unzip();
    let answers = Box::pin(run_in_turn(server, local, &commands, who, asker, seen)).await;
    RunOrder::as_written(positions, answers)
}

/// Runs commands one after the other, as [`run`] runs each, unless a [`ScriptGuard`] refuses it.
async fn run_in_turn(
    server: &Arc<CommandServer>,
    local: &LocalQueueManager,
    commands: &[String],
    who: &str,
    asker: Option<&Asker>,
    seen: Option<u64>,
) -> Vec<Answer> {
    let executor = || Executor {
        server,
        local,
        who,
        asker,
        seen: seen.unwrap_or_else(|| server.host().applied()),
    };
    let first_objects = local.handle.objects();
    let stopped = local.channels.stopped();
    let mut answers: Vec<Answer> = Vec::with_capacity(commands.len());
    let mut definitions: Vec<Definition<'_>> = Vec::new();
    let (mut changed, mut guard) = (BTreeSet::new(), ScriptGuard::default());
    let mut suspensions = Suspensions::default();
    commands.iter().for_each(|it| suspensions.read(it));
    for command in commands {
        // Who is no administrator is asked for its rights each time: a command before may have changed them.
        let definition = Definition::read(command)
            .filter(|_| asker.is_none() && !suspensions.needs_result(command));
        // What one of them changed has to be seen before it is overwritten.
        let key = definition.as_ref().and_then(|d| d.action.key());
        let overwrites = definition.as_ref().is_some_and(|d| d.action.overwrites());
        let is_seen = !(overwrites && key.as_ref().is_some_and(|key| changed.contains(key)));
        if definition.is_none() || !is_seen {
            let before = core::mem::take(&mut definitions);
            answers.extend(executor().define_all(before, &mut guard).await);
            changed.clear();
        }
        match definition {
            Some(definition) => {
                definitions.push(definition);
                changed.extend(key);
            }
            None => {
                let answer = executor().run_guarded(command, &mut guard).await;
                suspensions.note(command, answer.reason);
                executor().count_unprotected(&mut suspensions).await;
                let (earlier, rest) = commands.split_at(answers.len());
                if let [_, rest @ ..] = rest
                    && !rest.is_empty()
                    && let remainder = executor().left_after(command, &answer).await
                    && (remainder != Remainder::Nothing || !suspensions.unprotected().is_empty())
                {
                    let mut script = Box::new(RunningScript::new(&first_objects, &[], stopped));
                    for (command, answer) in earlier.iter().zip(&answers) {
                        script.note(command, answer.reason, Remainder::Nothing);
                    }
                    script.note(command, answer.reason, remainder);
                    answers.push(answer);
                    answers.extend(
                        Box::pin(run_rest(executor, rest, script, guard, suspensions)).await,
                    );
                    return answers;
                }
                answers.push(answer);
            }
        }
    }
    answers.extend(executor().define_all(definitions, &mut guard).await);
    answers
}

/// Runs the commands after leftovers or an ineffective suspension, without those that would expose messages.
async fn run_rest<'a>(
    executor: impl Fn() -> Executor<'a>,
    commands: &[String],
    mut script: Box<RunningScript>,
    mut guard: ScriptGuard,
    mut suspensions: Suspensions,
) -> Vec<Answer> {
    let (mut answers, mut unseen) = (Vec::new(), commands.to_vec());
    for command in commands {
        let rest = core::mem::take(&mut unseen);
        let Ok((refusal, checked)) = tokio::task::spawn_blocking(move || {
            (script.refusal(&rest, &suspensions), (script, suspensions))
        })
        .await
        else {
            break;
        };
        (script, suspensions) = checked;
        let answer = match refusal {
            Some(mut refusal) => {
                guard.note_skipped(command);
                if let Some(stop) = script.stop_instead() {
                    refusal
                        .lines
                        .extend(executor().run_guarded(&stop, &mut guard).await.lines);
                }
                refusal
            }
            None => executor().run_guarded(command, &mut guard).await,
        };
        script.note(
            command,
            answer.reason,
            executor().left_after(command, &answer).await,
        );
        suspensions.note(command, answer.reason);
        executor().count_unprotected(&mut suspensions).await;
        answers.push(answer);
    }
    answers.resize(
        commands.len(),
        Answer::failed(ReasonCode::UNEXPECTED_ERROR, executor().name().as_str()),
    );
    answers
}

impl<'a> Definition<'a> {
    /// `None` if the command is anything else, or has to be looked at by itself.
    fn read(command: &'a str) -> Option<Self> {
        let statement = ferrymq_mqsc::parse(command).ok()?;
        // A CHLAUTH record is checked against those before it.
        if matches!(
            statement,
            Statement::Delete { .. } | Statement::SetChannelRule { .. }
        ) {
            return None;
        }
        statement.check_values().ok()?;
        let action = statement
            .action()
            .filter(|action| action.replicas().is_none() && !action.sets_uniform_cluster())?;
        let subscription = ObjectKind::Kept(KeptKind::Subscription);
        // Subscriptions of applications may have its name.
        if changed_object(&action).is_some_and(|(kind, _)| kind == subscription)
            || managed_queues::may_delete(&action)
        {
            return None;
        }
        let (shown, secrets) = without_secrets(command);
        let mut remarks = statement.remarks();
        remarks.extend(forgotten(&statement, &secrets));
        Some(Self {
            command,
            shown,
            remarks,
            action,
        })
    }
}

impl Executor<'_> {
    async fn run_guarded(&self, command: &str, guard: &mut ScriptGuard) -> Answer {
        if let Some(refusal) = guard.refusal(command) {
            return refusal;
        }
        let (who, asker, seen) = (self.who, self.asker, Some(self.seen));
        let answer = Box::pin(run(self.server, self.local, command, who, asker, seen)).await;
        guard.note(command, answer.reason, &answer.lines);
        answer
    }

    async fn define_all(
        &self,
        definitions: Vec<Definition<'_>>,
        guard: &mut ScriptGuard,
    ) -> Vec<Answer> {
        let objects = self.objects();
        let disturbs = |d: &Definition<'_>| {
            in_use::needed(&objects, &d.action).is_some()
                || super::order_keys::new_key(&objects, &d.action).is_some()
                || super::topics::moved_topic(&objects, &d.action).is_some()
        };
        if definitions.len() < 2
            || definitions
                .iter()
                .any(|it| guard.refusal(it.command).is_some())
            || definitions.iter().any(disturbs)
            || self.concerns_dynamic_queues(&definitions).await
        {
            let mut answers = Vec::with_capacity(definitions.len());
            for one in &definitions {
                answers.push(self.run_guarded(one.command, guard).await);
            }
            return answers;
        }
        let mut checks = self.objects().attributes.authority_checks;
        let commands = definitions.iter().map(|d| self.command(d.action.clone()));
        let commands: Vec<_> = match commands.collect() {
            Ok(commands) => commands,
            Err(answer) => return vec![*answer; definitions.len()],
        };
        let proposed = self.server.host().metadata().propose_all(&commands).await;
        let indexes = proposed.iter().flatten().map(|committed| committed.index);
        let is_served = match indexes.max() {
            Some(last) => self.is_served(last).await,
            None => true,
        };
        let now = self.objects().attributes.authority_checks;
        let mut answers = Vec::with_capacity(definitions.len());
        for (one, proposed) in definitions.into_iter().zip(proposed) {
            let answer = match proposed {
                Ok(committed) if is_served => made(&committed),
                Ok(_) => *self.not_served(),
                Err(error) => *not_proposed(&error),
            };
            let mut remarks = one.remarks;
            if let Action::ChangeAuthorities { .. } = one.action {
                // The first of them may have made records decide.
                remarks.extend(rights::remarks(core::mem::replace(&mut checks, now), now));
            }
            let answer = answer.with_remarks(&remarks);
            let answer = self.follow_up(Some(&one.action), answer).await;
            note(self.local, self.who, &one.shown, answer.reason);
            guard.note(one.command, answer.reason, &answer.lines);
            answers.push(answer);
        }
        answers
    }

    /// Whether one of them names a dynamic queue, which is no definition of the cluster.
    async fn concerns_dynamic_queues(&self, definitions: &[Definition<'_>]) -> bool {
        let named = definitions.iter().filter_map(|one| {
            let (kind, name) = changed_object(&one.action)?;
            QueueName::new(name).ok().filter(|_| kind.is_queue())
        });
        let named: Vec<QueueName> = named.collect();
        self.has_dynamic_queue(named).await
    }

    /// Whether a member has a dynamic queue with one of these names.
    pub(super) async fn has_dynamic_queue(&self, named: Vec<QueueName>) -> bool {
        if named.is_empty() {
            return false;
        }
        if self.dynamic_holder(named.clone()).await.is_some() {
            return true;
        }
        // If the queue manager does not say, each is told why.
        let dynamic = self.dynamic_queues(Some(named.clone())).await;
        dynamic.map_or(true, |dynamic| {
            named.iter().any(|name| dynamic.contains_key(name))
        })
    }
}
