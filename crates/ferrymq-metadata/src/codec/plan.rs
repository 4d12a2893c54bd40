//! Plans: commands for one queue manager that are one entry of the log, so that they take effect together or not at all (ADR 31).

use std::io::{self, BufReader, Read, Write as _};
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;

use ferrymq_objects::{Command, CommandError, Remembered};
use ferrymq_proto::storage::FormatError;
use ferrymq_proto::storage_v1 as pb;
use ferrymq_types::QueueManagerName;

use crate::codec::{self, Proposed};
use crate::config::COMMAND_BYTES_MAX;
use crate::error::ProposeError;
use ferrymq_store::with_cause;

/// An entry must fit into a segment of the log, and into half a message between nodes.
const PLAN_BYTES_MAX: usize = 3 * 1024 * 1024;

/// How long a node may take for each command, beyond `propose_timeout`.
const TIME_PER_COMMAND: Duration = Duration::from_millis(5);

fn format_error(error: &dyn std::error::Error) -> ProposeError {
    ProposeError::Format(with_cause(error))
}

/// Collects the commands of a plan.
pub struct PlanWriter {
    header: pb::DefinitionProposal,
    count: u32,
    commands: zstd::Encoder<'static, Vec<u8>>,
}

impl std::fmt::Debug for PlanWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "PlanWriter({} commands)", self.count)
    }
}

impl PlanWriter {
    /// A plan without commands.
    ///
    /// # Errors
    /// [`ProposeError::Format`] if there is no memory for the compressor.
    pub fn new() -> Result<Self, ProposeError> {
        let commands = zstd::Encoder::new(Vec::new(), zstd::DEFAULT_COMPRESSION_LEVEL);
        Ok(Self {
            header: pb::DefinitionProposal::default(),
            count: 0,
            commands: commands.map_err(|error| format_error(&error))?,
        })
    }

    /// Adds a command. The queue manager, time, author and request id of the plan are those of the first.
    ///
    /// # Errors
    /// [`ProposeError::TooLarge`] if it could not be proposed alone either. The plan stays as it was.
    pub fn push(&mut self, command: &Command) -> Result<(), ProposeError> {
        let mut whole = codec::command_to_proto(command);
        let (bytes, max) = (whole.encoded_len(), COMMAND_BYTES_MAX);
        if bytes > max {
            return Err(ProposeError::TooLarge { bytes, max });
        }
        let step = pb::DefinitionProposal {
            version: whole.version,
            action: whole.action.take(),
            ..pb::DefinitionProposal::default()
        };
        let step = step.encode_to_vec();
        let length = u32::try_from(step.len()).map_err(|error| format_error(&error))?;
        let record = [&length.to_be_bytes(), step.as_slice()].concat();
        let written = self.commands.write_all(&record);
        written.map_err(|error| format_error(&error))?;
        if self.count == 0 {
            self.header = whole;
        }
        let versions = [command.version, Command::VERSION_OF_PLANS];
        self.header.version = versions.into_iter().fold(self.header.version, u32::max);
        self.count = self.count.saturating_add(1);
        Ok(())
    }

    /// The plan, or `None` if it has no command. `seen` replaces that of the author.
    ///
    /// # Errors
    /// [`ProposeError::TooLarge`], with its compressed size.
    pub fn finish(mut self, seen: u64) -> Result<Option<Plan>, ProposeError> {
        let commands = self.commands.finish();
        let commands = Bytes::from(commands.map_err(|error| format_error(&error))?);
        if let Some(author) = &mut self.header.author {
            author.seen = seen;
        }
        let plan = Plan {
            header: self.header,
            count: self.count,
            commands,
        };
        plan.check_size()?;
        Ok((plan.count > 0).then_some(plan))
    }
}

/// Compressed commands. They are decoded one at a time, because together they may take hundreds of MiB.
#[derive(Debug, Clone, PartialEq)]
pub struct Plan {
    /// What the commands have in common.
    header: pb::DefinitionProposal,
    count: u32,
    commands: Bytes,
}

impl Plan {
    /// `None` for another kind of proposal. `header` is the same bytes, read as a single command.
    pub(crate) fn decode(
        header: pb::DefinitionProposal,
        bytes: &Bytes,
    ) -> Result<Option<Self>, FormatError> {
        let found = ferrymq_proto::plans::decode_proposal(bytes)?;
        Ok(found.map(|(count, commands)| Self {
            header,
            count,
            commands,
        }))
    }

    pub(crate) fn encode(&self) -> Bytes {
        let (header, commands) = (self.header.clone(), self.commands.clone());
        ferrymq_proto::plans::encode_proposal(header, self.count, commands).into()
    }

    /// How much longer than a single command it may take to be applied.
    #[must_use]
    pub fn extra_time(&self) -> Duration {
        TIME_PER_COMMAND.saturating_mul(self.count)
    }

    fn check_size(&self) -> Result<(), ProposeError> {
        let (bytes, max) = (self.commands.len(), PLAN_BYTES_MAX);
        if bytes > max {
            return Err(ProposeError::TooLarge { bytes, max });
        }
        Ok(())
    }

    /// Refuses a plan that must stay out of the log: every node would stop at it. This reads all commands.
    pub(crate) fn validate(&self) -> Result<(), ProposeError> {
        self.check_size()?;
        let read = self.commands();
        read.and_then(|mut all| all.try_for_each(|command| command.map(drop)))
            .map_err(|error| format_error(&error))
    }

    pub(crate) const fn version(&self) -> u32 {
        self.header.version
    }

    pub(crate) fn queue_manager(&self) -> Option<QueueManagerName> {
        QueueManagerName::new(&self.header.queue_manager).ok()
    }

    fn first_request(&self) -> Result<u128, FormatError> {
        codec::request_id(&self.header.request_id).map(u128::from_be_bytes)
    }

    pub(crate) fn commands(
        &self,
    ) -> Result<impl Iterator<Item = Result<Command, FormatError>>, FormatError> {
        let unreadable = |error: io::Error| codec::value("commands", error);
        let first = self.first_request()?;
        let decoder = zstd::Decoder::with_buffer(self.commands.as_ref()).map_err(unreadable)?;
        let mut decoder = BufReader::new(decoder);
        Ok((0..self.count).map(move |position| {
            let step = read_record(&mut decoder).map_err(unreadable)?;
            let step = pb::DefinitionProposal::decode(step)?;
            let request = first.wrapping_add(position.into()).to_be_bytes();
            let whole = pb::DefinitionProposal {
                version: step.version,
                action: step.action,
                request_id: Bytes::copy_from_slice(&request),
                ..self.header.clone()
            };
            match codec::proposal_from_proto(whole)? {
                Proposed::Command(command) if command.action.key().is_some() => Ok(command),
                _ => Err(codec::value("action", "that changes no definition")),
            }
        }))
    }

    /// The plan's outcome, if this is the command that decided it: that command's position, and then its own outcome.
    pub(crate) fn outcome(&self, remembered: &Remembered) -> Option<pb::DefinitionOutcome> {
        let request = u128::from_be_bytes(remembered.request);
        let position = request.wrapping_sub(self.first_request().ok()?);
        (position < self.count.into()).then(|| {
            let mut outcome = codec::outcome_to_proto(remembered);
            outcome.words.insert(0, position.to_string());
            outcome
        })
    }
}

fn read_record(from: &mut impl Read) -> io::Result<Bytes> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let length = usize::try_from(u32::from_be_bytes(length)).unwrap_or(usize::MAX);
    if length > COMMAND_BYTES_MAX {
        return Err(io::Error::other("a command is too large"));
    }
    let mut record = vec![0; length];
    from.read_exact(&mut record)?;
    Ok(record.into())
}

/// What the cluster decided about a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlanOutcome {
    index: u64,
    refusal: Option<(usize, CommandError)>,
}

impl PlanOutcome {
    pub(crate) fn read(outcome: &pb::DefinitionOutcome) -> Option<Self> {
        let (position, words) = outcome.words.split_first()?;
        let (index, position) = (outcome.index, position.parse().ok()?);
        let decided = Remembered::from_words([0; 16], index, words)?;
        let refusal = decided.outcome.err().map(|error| (position, error));
        Some(Self { index, refusal })
    }

    /// The plan's index in the log.
    #[must_use]
    pub const fn index(&self) -> u64 {
        self.index
    }

    /// The position of the command that was refused, and the cause. Then nothing has changed.
    #[must_use]
    pub const fn refusal(&self) -> Option<&(usize, CommandError)> {
        self.refusal.as_ref()
    }
}
