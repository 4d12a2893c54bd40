//! Runs commands on definitions in memory. The tests of `ferrymq-scripts` include this file too.

use ferrymq_objects::{Command, Definitions, QueueManager};
use ferrymq_types::{QueueManagerId, QueueManagerName, Timestamp};

use super::{Answer, RuntimeStatus, Statement, display, display_authorities, parse};

/// A queue manager that runs scripts, as far as definitions go.
pub(super) struct Bench {
    pub(super) definitions: Definitions,
    pub(super) status: RuntimeStatus,
    index: u64,
}

impl Bench {
    pub(super) fn new() -> Self {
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

    pub(super) fn apply(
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

    pub(super) fn qm1(&self) -> &QueueManager {
        &self.definitions.queue_managers[&QueueManagerName::new("QM1").unwrap()]
    }

    /// The answer to one command.
    pub(super) fn run(&mut self, command: &str) -> Answer {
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
    pub(super) fn must(&mut self, command: &str) -> Answer {
        let answer = self.run(command);
        assert!(answer.is_done(), "{command}: {:?}", answer.lines);
        answer
    }
}
