//! The types that Raft is set up with, and their shape in protobuf.

use std::fmt;

use bytes::Bytes;

use ferrymq_proto::storage::FormatError;
use ferrymq_proto::storage_v1 as pb;

use crate::config::Member;

/// What a data directory is known by.
pub(crate) type Instance = [u8; 16];

pub(crate) type Voter = ferrymq_raft::voter::Voter<ferrymq_journal::OsDisk>;

/// An encoded `DefinitionProposal`. It travels and is stored as it was made, and is read when it is applied.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Proposal(pub(crate) Bytes);

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proposal({} bytes)", self.0.len())
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "proposal of {} bytes", self.0.len())
    }
}

/// What became of an entry. Entries that are no commands have no outcome.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Reply(pub(crate) Option<pb::DefinitionOutcome>);

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Some(outcome) => write!(f, "applied at {}", outcome.index),
            None => f.write_str("no command"),
        }
    }
}

/// What the membership says of a node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct PeerNode {
    pub(crate) name: String,
    pub(crate) address: String,
    /// Whom its certificate names, as learned when it joined; empty: as the configuration says.
    pub(crate) certificate: String,
    /// The data directory that it joined with.
    pub(crate) instance: Option<Instance>,
    /// It follows and never votes.
    pub(crate) stays_learner: bool,
    /// As [`stored_site`] gives it. It never changes.
    pub(crate) site: String,
}

/// The site of a node that names none.
pub const MAIN_SITE: &str = "main";

/// The main site is stored as no name, so a cluster with one site has the data of earlier releases.
pub(crate) fn stored_site(name: &str) -> String {
    if name == MAIN_SITE { "" } else { name }.to_owned()
}

/// No data directory has this instance.
const EXCLUDED: Instance = [0; 16];

impl PeerNode {
    pub(crate) fn site(&self) -> &str {
        if self.site.is_empty() {
            MAIN_SITE
        } else {
            &self.site
        }
    }

    /// This node after a forced recovery on another. It stays listed until it is replaced or removed, and is never contacted.
    pub(crate) fn excluded(&self) -> Self {
        Self {
            instance: Some(EXCLUDED),
            stays_learner: true,
            ..self.clone()
        }
    }

    pub(crate) fn is_excluded(&self) -> bool {
        self.instance == Some(EXCLUDED)
    }

    /// Why the node must not be contacted, if it is excluded.
    pub(crate) fn exclusion(&self) -> Option<String> {
        self.is_excluded().then(|| {
            format!(
                "a forced recovery excluded it; join it again with `ferrymq cluster token --replace {}`",
                self.name
            )
        })
    }

    /// As others see it.
    pub(crate) fn member(&self, id: u64) -> Member {
        Member {
            id,
            name: self.name.clone(),
            address: self.address.clone(),
            certificate: self.certificate.clone(),
        }
    }
}

impl From<&Member> for PeerNode {
    fn from(member: &Member) -> Self {
        Self {
            name: member.name.clone(),
            address: member.address.clone(),
            certificate: member.certificate.clone(),
            ..Self::default()
        }
    }
}

impl fmt::Display for PeerNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name, self.address)
    }
}

openraft::declare_raft_types!(
    /// Raft as the metadata uses it.
    pub(crate) TypeConfig:
        D = Proposal,
        R = Reply,
        NodeId = u64,
        Node = PeerNode,
        Term = u64,
        LeaderId = ferrymq_raft::LeaderId,
);

impl ferrymq_raft::Group for TypeConfig {
    type Member = PeerNode;
}

pub(crate) type Entry = ferrymq_raft::Entry<Proposal, PeerNode>;
pub(crate) type StoredMembership = ferrymq_raft::StoredMembership<PeerNode>;

impl ferrymq_raft::Node for PeerNode {
    fn to_proto(&self, id: u64) -> pb::RaftNode {
        pb::RaftNode {
            id,
            name: self.name.clone(),
            address: self.address.clone(),
            certificate: self.certificate.clone(),
            instance: self
                .instance
                .map(|i| Bytes::copy_from_slice(&i))
                .unwrap_or_default(),
            stays_learner: self.stays_learner,
            site: self.site.clone(),
        }
    }

    fn from_proto(node: pb::RaftNode) -> Result<(u64, Self), FormatError> {
        let instance = match node.instance.as_ref() {
            [] => None,
            bytes => Some(instance_from_proto(bytes)?),
        };
        let peer = Self {
            name: node.name,
            address: node.address,
            certificate: node.certificate,
            instance,
            stays_learner: node.stays_learner,
            site: node.site,
        };
        Ok((node.id, peer))
    }
}

pub(crate) fn instance_from_proto(bytes: &[u8]) -> Result<Instance, FormatError> {
    bytes.try_into().map_err(|_| FormatError::Value {
        field: "instance",
        value: format!("of {} bytes", bytes.len()),
    })
}

impl ferrymq_raft::Data for Proposal {
    fn to_proto(&self) -> Bytes {
        self.0.clone()
    }

    fn from_proto(bytes: Bytes) -> Result<Self, FormatError> {
        // Copied: the bytes may be a part of a whole receive buffer or record, and an entry lives long.
        Ok(Self(Bytes::copy_from_slice(&bytes)))
    }
}
