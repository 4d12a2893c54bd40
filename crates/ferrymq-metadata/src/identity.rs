//! Whose a data directory is, and which data directories the other nodes have (invariant R4).
//!
//! The first start of a node writes a file with the cluster's name, the node's number and 16 random bytes, its *instance*. Every call
//! between nodes carries them. A node remembers the instance of each other node as first seen, durably, and from then on speaks with no
//! other: a node whose directory was emptied has a new instance and can neither vote nor confirm entries under its old number.
//!
//! A node that joins with a token has its file from then: it says which number the cluster gave it, and who the others are.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;

use ferrymq_proto::storage_v1 as pb;

use crate::config::{Member, MetadataConfig};
use crate::error::{OpenError, io_error};
use crate::files;
use crate::types::{Instance, PeerNode};
use ferrymq_raft::Node as _;

const VERSION: u32 = 1;
const FILE: &str = "node.id";

/// This node's identity and what it knows of the others'.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) cluster: String,
    pub(crate) node: u64,
    pub(crate) instance: Instance,
    file: PathBuf,
    /// Of a node that joined: the nodes of the cluster as of then.
    joined: BTreeMap<u64, PeerNode>,
    peers: Mutex<BTreeMap<u64, Instance>>,
}

/// What a node was told when it joined a cluster with a token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Joined {
    /// The cluster's name.
    pub cluster: String,
    /// The number that the cluster gave the node.
    pub node: u64,
    /// Every node of the cluster as of then, this one among them.
    pub members: Vec<Member>,
}

impl Joined {
    /// What is known of a join in the directory of a node's metadata. `None`: the node did not join, the configuration says who it is.
    ///
    /// # Errors
    /// [`OpenError::Io`]: the file cannot be read, is damaged, or of a newer release.
    pub fn read(directory: &Path) -> Result<Option<Self>, OpenError> {
        let file = directory.join(FILE);
        let bytes = match fs::read(&file) {
            Ok(bytes) => bytes,
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(io_error("read", &file, e)),
        };
        let identity = Identity::decode(file, &bytes)?;
        Ok((!identity.joined.is_empty()).then(|| identity.as_joined()))
    }
}

/// The identity cannot be used.
fn unusable(file: &Path, what: &str) -> OpenError {
    let error = io::Error::new(io::ErrorKind::InvalidData, what.to_owned());
    io_error("read", file, error)
}

const DAMAGED: &str = "it is damaged: restore it from a backup, or see \"Damaged definitions\" in docs/reference/nodes.md";

/// 16 random bytes.
pub(crate) fn new_instance() -> io::Result<Instance> {
    let mut instance = [0; 16];
    getrandom::fill(&mut instance).map_err(io::Error::other)?;
    Ok(instance)
}

impl Identity {
    /// Reads the identity, or makes one if there is none and `pristine` says that there is no data either.
    pub(crate) fn open(config: &MetadataConfig, pristine: bool) -> Result<Self, OpenError> {
        let file = config.directory.join(FILE);
        match fs::read(&file) {
            Ok(bytes) => Self::read(config, file, &bytes),
            Err(e) if e.kind() == io::ErrorKind::NotFound && pristine => {
                Self::create(config, &file)
            }
            Err(e) if e.kind() == io::ErrorKind::NotFound => Err(OpenError::IdentityMissing {
                file: file.display().to_string(),
            }),
            Err(e) => Err(io_error("read", &file, e)),
        }
    }

    fn create(config: &MetadataConfig, file: &Path) -> Result<Self, OpenError> {
        let instance = new_instance().map_err(|e| io_error("create the identity", file, e))?;
        let cluster = config.cluster.clone();
        Self::store_new(
            &config.directory,
            cluster,
            config.node,
            instance,
            BTreeMap::new(),
        )
    }

    /// Stores an identity in a directory that has none. `joined` is empty unless the node has joined a cluster.
    pub(crate) fn store_new(
        directory: &Path,
        cluster: String,
        node: u64,
        instance: Instance,
        joined: BTreeMap<u64, PeerNode>,
    ) -> Result<Self, OpenError> {
        let identity = Self {
            cluster,
            node,
            instance,
            file: directory.join(FILE),
            joined,
            peers: Mutex::new(BTreeMap::new()),
        };
        let saved = identity.save(&BTreeMap::new());
        saved.map_err(|e| io_error("write", &identity.file, e))?;
        Ok(identity)
    }

    /// Gives the directory a new instance on disk, so that its earlier copies cannot pass for it. Raft must not be running.
    pub(crate) fn renew(&self) -> Result<(), OpenError> {
        let renewed = Self {
            cluster: self.cluster.clone(),
            node: self.node,
            instance: new_instance().map_err(|e| io_error("renew", &self.file, e))?,
            file: self.file.clone(),
            joined: self.joined.clone(),
            peers: Mutex::default(),
        };
        let peers = self.peers.lock();
        renewed
            .save(&peers)
            .map_err(|e| io_error("write", &self.file, e))
    }

    /// Whether the directory is a node's already.
    pub(crate) fn is_there(directory: &Path) -> bool {
        directory.join(FILE).exists()
    }

    pub(crate) fn has_joined(&self) -> bool {
        !self.joined.is_empty()
    }

    pub(crate) fn as_joined(&self) -> Joined {
        Joined {
            cluster: self.cluster.clone(),
            node: self.node,
            members: self.joined.iter().map(|(id, n)| n.member(*id)).collect(),
        }
    }

    fn read(config: &MetadataConfig, file: PathBuf, bytes: &[u8]) -> Result<Self, OpenError> {
        let found = Self::decode(file, bytes)?;
        if found.cluster != config.cluster || found.node != config.node {
            return Err(OpenError::ForeignDirectory {
                file: found.file.display().to_string(),
                found_node: found.node,
                found_cluster: found.cluster,
                node: config.node,
                cluster: config.cluster.clone(),
            });
        }
        Ok(found)
    }

    fn decode(file: PathBuf, bytes: &[u8]) -> Result<Self, OpenError> {
        let damaged = || unusable(&file, DAMAGED);
        let stored = files::unseal(bytes)
            .and_then(|bytes| pb::NodeIdentity::decode(bytes).ok())
            .ok_or_else(damaged)?;
        if stored.version != VERSION {
            let newer = "it was written by a newer release; upgrade this node";
            return Err(unusable(&file, newer));
        }
        let instance = |bytes: &Bytes| Instance::try_from(bytes.as_ref()).map_err(|_| damaged());
        let peers = stored
            .peers
            .iter()
            .map(|peer| Ok((peer.node_id, instance(&peer.instance)?)))
            .collect::<Result<_, OpenError>>()?;
        let own = instance(&stored.instance)?;
        let joined = stored.joined.into_iter().map(PeerNode::from_proto);
        let joined = joined.collect::<Result<_, _>>().map_err(|_| damaged())?;
        Ok(Self {
            cluster: stored.cluster,
            node: stored.node_id,
            instance: own,
            file,
            joined,
            peers: Mutex::new(peers),
        })
    }

    fn save(&self, peers: &BTreeMap<u64, Instance>) -> io::Result<()> {
        let stored = pb::NodeIdentity {
            version: VERSION,
            cluster: self.cluster.clone(),
            node_id: self.node,
            instance: Bytes::copy_from_slice(&self.instance),
            peers: peers
                .iter()
                .map(|(id, instance)| pb::KnownInstance {
                    node_id: *id,
                    instance: Bytes::copy_from_slice(instance),
                })
                .collect(),
            joined: self
                .joined
                .iter()
                .map(|(id, node)| node.to_proto(*id))
                .collect(),
        };
        files::replace(&self.file, &files::seal(&stored.encode_to_vec()))
    }

    /// The highest number of a node that this one has met.
    pub(crate) fn highest_met(&self) -> u64 {
        let peers = self.peers.lock();
        peers.keys().next_back().copied().unwrap_or(0)
    }

    /// The instance that `node` is known by.
    pub(crate) fn known(&self, node: u64) -> Option<Instance> {
        let peers = self.peers.lock();
        peers.get(&node).copied()
    }

    /// Checks that `node` is who it was before; a node that is met for the first time is remembered, durably.
    pub(crate) fn recognise(&self, node: u64, instance: Instance) -> Result<(), IdentityProblem> {
        let mut peers = self.peers.lock();
        match peers.get(&node) {
            Some(known) if *known == instance => Ok(()),
            Some(_) => Err(IdentityProblem::Replaced { node }),
            None => {
                let mut more = peers.clone();
                more.insert(node, instance);
                self.save(&more).map_err(|e| IdentityProblem::Unsaved {
                    file: self.file.display().to_string(),
                    error: e.to_string(),
                })?;
                *peers = more;
                Ok(())
            }
        }
    }

    /// The file.
    #[cfg(test)]
    pub(crate) fn file(&self) -> &Path {
        &self.file
    }
}

/// Why another node is not spoken with.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum IdentityProblem {
    #[error(
        "the data directory of node {node} has changed; restore the original, or rejoin under \
         a node id that was never used, with `ferrymq cluster token --replace {node}`"
    )]
    Replaced { node: u64 },
    #[error("cannot record the peer's identity in {file}: {error}")]
    Unsaved { file: String, error: String },
}
