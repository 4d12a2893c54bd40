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
    NoEffect::new("this accounting, statistics or monitoring data is not collected");
pub(crate) const TRACES: NoEffect =
    NoEffect::new("application calls are not traced; trace context travels in message properties");
pub(crate) const EXITS: NoEffect = NoEffect::missed("user exits are not called");
pub(crate) const CERTIFICATES: NoEffect =
    NoEffect::new("certificates come from the node's [tls] configuration");
pub(crate) const PUBLICATIONS: NoEffect = NoEffect::new(
    "topic objects control publishing across a cluster, and publications travel as ordinary messages",
);
pub(crate) const MULTICAST: NoEffect = NoEffect::new("publications are not sent by multicast");
pub(crate) const MEDIA: NoEffect =
    NoEffect::new("the journal is checkpointed automatically; use `ferrymq backup` for backups");
pub(crate) const CUSTOM: NoEffect = NoEffect::new("no custom attributes are supported");
