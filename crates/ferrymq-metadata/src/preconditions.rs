//! Proposals that enter the log only if the definitions that their checks read are unchanged (ADR 9).
//!
//! The leader decides this, not the state machine, so it needs no command version.

use bytes::Bytes;

use ferrymq_objects::Definitions;
use ferrymq_proto::storage_v1 as pb;
use ferrymq_types::QueueManagerName;

use crate::codec::{self, Proposed};
use crate::dependency::Dependency;

/// The first word of the outcome of a proposal that stayed out of the log. The kind and name of the dependency follow.
const UNMET: &str = "unmet precondition";

/// The dependencies of a proposal, as its checks found them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Preconditions(Vec<(Dependency, u64)>);

impl Preconditions {
    /// For a proposal to this queue manager. The checks must read no older definitions.
    #[must_use]
    pub fn new(
        definitions: &Definitions,
        queue_manager: &QueueManagerName,
        dependencies: impl IntoIterator<Item = Dependency>,
    ) -> Self {
        let with_digest = |it: Dependency| (it.clone(), it.digest(definitions, queue_manager));
        Self(dependencies.into_iter().map(with_digest).collect())
    }

    /// `None` if the encoded proposal has none.
    pub(crate) fn of(proposal: &[u8]) -> Option<Self> {
        let all = ferrymq_proto::preconditions::decode(proposal)
            .ok()?
            .into_iter();
        let known =
            all.filter_map(|(kind, name, digest)| Some((Dependency::read(&kind, name)?, digest)));
        Some(Self(known.collect())).filter(|it| !it.0.is_empty())
    }

    pub(crate) fn append_to(&self, proposal: &[u8]) -> Bytes {
        let all = self.0.iter().map(|(dependency, digest)| {
            let (kind, name) = dependency.kind_and_name();
            (kind.to_owned(), name.to_owned(), *digest)
        });
        ferrymq_proto::preconditions::append(proposal, all.collect())
    }

    /// A proposal that is repeated has none: it gets its earlier outcome.
    pub(crate) fn first_unmet(&self, proposal: &Bytes, now: &Definitions) -> Option<&Dependency> {
        self.0.first()?;
        let mut remembered = now.remembered.iter();
        let queue_manager = match codec::decode_proposal(proposal).ok()? {
            Proposed::Command(command) if remembered.all(|it| it.request != command.request) => {
                if let Some((refusing, _)) = self.0.iter().find(|(it, _)| it.refuses(now, &command))
                {
                    return Some(refusing);
                }
                command.queue_manager
            }
            Proposed::Plan(plan) if remembered.all(|it| plan.outcome(it).is_none()) => {
                plan.queue_manager()?
            }
            _ => return None,
        };
        let differs = |(it, digest): &&(Dependency, u64)| it.digest(now, &queue_manager) != *digest;
        self.0.iter().find(differs).map(|(it, _)| it)
    }
}

/// The outcome of a proposal that `changed` kept out of the log, which then ended at `index`.
pub(crate) fn unmet_outcome(index: u64, changed: &Dependency) -> pb::DefinitionOutcome {
    let (kind, name) = changed.kind_and_name();
    let words = [UNMET, kind, name].map(str::to_owned).into();
    pb::DefinitionOutcome { index, words }
}

/// The dependency that kept a proposal out of the log.
pub(crate) fn unmet(outcome: &pb::DefinitionOutcome) -> Option<Dependency> {
    match outcome.words.as_slice() {
        [first, kind, name] if first == UNMET => Dependency::read(kind, name.clone()),
        _ => None,
    }
}
