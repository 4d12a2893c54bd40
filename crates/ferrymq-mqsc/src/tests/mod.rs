//! Tests.
#![allow(
    clippy::arithmetic_side_effects,
    clippy::wildcard_enum_match_arm,
    reason = "tests"
)]

mod advice;
mod amqp_channels;
mod applications;
mod channel_rules;
mod clusters;
mod commands_of_scripts;
mod completing;
mod displaying;
mod exporting;
mod failure_rule;
mod importing;
mod inherited_access;
mod interim_access;
mod kept;
mod odd_forms;
mod parsing;
mod planning;
mod pruning;
mod queue_names;
mod redelivery;
mod replicas;
mod reporting;
mod round_trip;
mod run_order;
mod script_messages;
mod scripts;
mod shapes;
mod topics;
mod unpurged;

use ferrymq_objects::{Command, Definitions, QueueManager};
use ferrymq_types::{QueueManagerId, QueueManagerName, Timestamp};

use crate::{Answer, RuntimeStatus, ScriptReader, Statement, display, display_authorities, parse};

/// A queue manager that runs scripts, as far as definitions go.
struct Bench {
    definitions: Definitions,
    status: RuntimeStatus,
    index: u64,
}

impl Bench {
    fn new() -> Self {
        let mut bench = Self {
            definitions: Definitions::new(),
            status: RuntimeStatus::default(),
            index: 0,
        };
        bench.definitions.command_version = Command::VERSION;
        let id = QueueManagerId::new([1; 16]);
        bench
            .apply(ferrymq_objects::Action::CreateQueueManager { id, node: 1 })
            .unwrap();
        bench
    }

    fn apply(
        &mut self,
        action: ferrymq_objects::Action,
    ) -> Result<ferrymq_objects::Applied, ferrymq_objects::CommandError> {
        self.index += 1;
        let mut request = [0; 16];
        request[..8].copy_from_slice(&self.index.to_be_bytes());
        let command = Command::new(
            QueueManagerName::new("QM1").unwrap(),
            Timestamp::from_millis(951_782_399_999),
            request,
            None,
            action,
        );
        self.definitions.apply(self.index, &command)
    }

    fn qm1(&self) -> &QueueManager {
        &self.definitions.queue_managers[&QueueManagerName::new("QM1").unwrap()]
    }

    /// The answer to one command.
    fn run(&mut self, command: &str) -> Answer {
        let statement = match parse(command) {
            Ok(statement) => statement,
            Err(error) => return Answer::syntax(command, &error),
        };
        if let Some(action) = statement.action() {
            return match self.apply(action) {
                Ok(applied) => Answer::applied(&applied).with_remarks(&statement.remarks()),
                Err(error) => Answer::refused(&error),
            };
        }
        match statement {
            Statement::Display(d) => {
                let objects = display(&d, self.qm1(), &self.status);
                let answer = Answer::displayed(&d, objects);
                answer.with_remarks(&Statement::Display(d).remarks())
            }
            Statement::DisplayAuthorities(query) => {
                let objects = display_authorities(&query, self.qm1());
                Answer::authorities(&query, objects)
            }
            Statement::StartListener { .. } => Answer::listener_start_accepted(),
            Statement::StopListener { name } => Answer::listener_not_stopped(&name, "here"),
            Statement::RefreshSecurity => Answer::security_refreshed(),
            Statement::PingQueueManager => Answer::queue_manager_pinged(),
            Statement::StartChannel { .. } => Answer::channel_start_accepted(),
            Statement::StopChannel { .. } => Answer::channel_stop_accepted(),
            Statement::ResetChannel { .. } => Answer::channel_reset(),
            Statement::ResolveChannel { .. } => Answer::channel_resolved(),
            Statement::PingChannel { .. } => Answer::channel_pinged(),
            Statement::ClearQueue { .. } => Answer::queue_cleared(),
            Statement::MoveQueue { .. } => Answer::queue_moved(0, 0, None),
            Statement::ClearTopic { .. } => Answer::topic_cleared(),
            Statement::NotSupported { what } => Answer::not_supported(&what),
            other => panic!("{other:?} is not run here"),
        }
    }

    /// Runs a command that must be done.
    fn must(&mut self, command: &str) -> Answer {
        let answer = self.run(command);
        assert!(answer.is_done(), "{command}: {:?}", answer.lines);
        answer
    }
}

/// The commands of a script.
fn commands(script: &str) -> Vec<String> {
    let mut reader = ScriptReader::new();
    let mut found = Vec::new();
    for line in script.split('\n') {
        for command in reader.feed(line).commands {
            found.push(command.unwrap_or_else(|e| format!("!{e}")));
        }
    }
    if let Err(e) = reader.finish() {
        found.push(format!("!{e}"));
    }
    found
}
