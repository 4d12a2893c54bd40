//! Definitions that follow each other, made together: one wait for the disk and for the cluster instead of one for each.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_mqsc::{Answer, Statement, without_secrets};
use ferrymq_objects::{Action, Command, Definitions, KeptKind, ObjectKind, OperatorMessage};
use ferrymq_runtime::authorities::Asker;
use ferrymq_scripts::{FailureRule, Protection, RunOrder};
use ferrymq_types::QueueName;

use super::{
    Executor, changed_object, forgotten, in_use, made, managed_queues, not_proposed, note, rights,
    run,
};
use crate::commands::CommandServer;

/// A definition that needs nothing but to be proposed.
struct Definition<'a> {
    /// As it was written, and as it may be shown.
    command: &'a str,
    /// The commands after it.
    later: &'a [String],
    shown: String,
    remarks: Vec<OperatorMessage>,
    action: Action,
}

/// Runs at most [`ferrymq_metadata::PROPOSED_TOGETHER_MAX`] commands in their [`RunOrder`]. The answers are in the given order.
pub async fn run_all(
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

/// Runs commands one after the other, as [`run`] runs each, unless the [`FailureRule`] refuses it.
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
    let mut answers: Vec<Answer> = Vec::with_capacity(commands.len());
    let mut definitions: Vec<Definition<'_>> = Vec::new();
    let (mut changed, mut rule) = (BTreeSet::new(), FailureRule::default());
    let mut rest = commands;
    while let [command, later @ ..] = rest {
        rest = later;
        // Who is no administrator is asked for its rights each time: a command before may have changed them.
        let definition = Definition::read(command, later).filter(|_| asker.is_none());
        // What one of them changed has to be seen before it is overwritten.
        let key = definition.as_ref().and_then(|d| d.action.key());
        let overwrites = definition.as_ref().is_some_and(|d| d.action.overwrites());
        let is_seen = !(overwrites && key.as_ref().is_some_and(|key| changed.contains(key)));
        if definition.is_none() || !is_seen {
            let before = core::mem::take(&mut definitions);
            answers.extend(executor().define_all(before, &mut rule).await);
            changed.clear();
        }
        match definition {
            Some(definition) => {
                definitions.push(definition);
                changed.extend(key);
            }
            None => answers.push(executor().run_guarded(command, later, &mut rule).await),
        }
    }
    answers.extend(executor().define_all(definitions, &mut rule).await);
    answers
}

impl<'a> Definition<'a> {
    /// `None` if the command is anything else, or has to be looked at by itself.
    fn read(command: &'a str, later: &'a [String]) -> Option<Self> {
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
            later,
            shown,
            remarks,
            action,
        })
    }
}

impl Executor<'_> {
    async fn run_guarded(&self, command: &str, later: &[String], rule: &mut FailureRule) -> Answer {
        if let Some(refusal) = rule.refusal(command) {
            return refusal;
        }
        let (who, asker, seen) = (self.who, self.asker, Some(self.seen));
        let answer = Box::pin(run(self.server, self.local, command, who, asker, seen)).await;
        rule.note(command, answer.reason, &answer.lines, later);
        answer
    }

    async fn define_all(
        &self,
        definitions: Vec<Definition<'_>>,
        rule: &mut FailureRule,
    ) -> Vec<Answer> {
        let (objects, all) = (self.objects(), self.definitions());
        let disturbs = |d: &Definition<'_>| {
            in_use::needed(&objects, &d.action).is_some()
                || super::streaming::may_conflict(&objects, &d.action)
                || self.refusal_of_message_class(&all, &d.action).is_some()
                || super::order_keys::new_key(&objects, &d.action).is_some()
                || super::topics::moved_topic(&objects, &d.action).is_some()
        };
        let commands = definitions.iter().map(|d| self.command(d.action.clone()));
        let commands: Vec<_> = match commands.collect() {
            Ok(commands) => commands,
            Err(answer) => return vec![*answer; definitions.len()],
        };
        if definitions.len() < 2
            || rule.has_failed()
            || definitions.iter().any(disturbs)
            || self.misses_restriction(&definitions, &commands)
            || self.concerns_dynamic_queues(&definitions).await
        {
            let mut answers = Vec::with_capacity(definitions.len());
            for one in &definitions {
                answers.push(self.run_guarded(one.command, one.later, rule).await);
            }
            return answers;
        }
        let mut checks = self.objects().attributes.authority_checks;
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
            rule.note(one.command, answer.reason, &answer.lines, one.later);
            answers.push(answer);
        }
        answers
    }

    /// Whether one of them fails on a copy of the definitions, so that the rule would refuse later ones.
    fn misses_restriction(&self, definitions: &[Definition<'_>], commands: &[Command]) -> bool {
        let mut copy = Definitions::clone(&self.definitions());
        definitions.iter().zip(commands).any(|(one, command)| {
            let applied = copy.apply(copy.applied_index.saturating_add(1), command);
            applied.is_err_and(|it| {
                Protection::missed(one.command, it.reason(), &[], one.later).is_some()
            })
        })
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
