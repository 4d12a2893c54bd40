//! Why an attribute has no effect, and the reasons that several tables share.

/// Why an attribute or an object has no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NoEffect {
    /// The reason, as it stands behind `has no effect: `.
    pub why: &'static str,
    /// Whether it is missed where it is set, since something is not protected or does not happen: then the answer to the command says
    /// so at once.
    pub missed: bool,
}

impl NoEffect {
    pub(crate) const fn new(why: &'static str) -> Self {
        Self { why, missed: false }
    }

    pub(crate) const fn missed(why: &'static str) -> Self {
        Self { why, missed: true }
    }
}

pub(crate) const REPOSITORIES: NoEffect =
    NoEffect::new("every node has all definitions: there are no repositories");
pub(crate) const CLUSTER_QUEUES: NoEffect =
    NoEffect::new("each cluster-sender channel has a transmission queue of its own");
pub(crate) const STATISTICS: NoEffect =
    NoEffect::new("no accounting, statistics or monitoring data are collected for it");
pub(crate) const TRACES: NoEffect = NoEffect::new(
    "calls of applications are not traced; the context of a trace travels with a message as its properties do",
);
pub(crate) const EXITS: NoEffect = NoEffect::missed("user exits are not called");
pub(crate) const CERTIFICATES: NoEffect =
    NoEffect::new("certificates are those of the node's configuration ([tls])");
pub(crate) const PUBLICATIONS: NoEffect = NoEffect::new(
    "topics say which publications other queue managers of a cluster hear of, and these travel as other messages do",
);
pub(crate) const MULTICAST: NoEffect = NoEffect::new("publications are not sent by multicast");
pub(crate) const MEDIA: NoEffect = NoEffect::new(
    "the journal is checkpointed by itself, and backups are made by `ferrymq backup`",
);
pub(crate) const CUSTOM: NoEffect = NoEffect::new("no custom attribute is known");
