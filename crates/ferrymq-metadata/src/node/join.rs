//! How a machine becomes a node: with a token that a node of the cluster made.
//!
//! A token is used once, within its time, at the node that made it, which alone knows its secret: it is in the memory of that node, in no log
//! and in no file there. It names the authorities and the data directory of that node, so that nobody joins another cluster than the one
//! that was meant.

use std::fmt;
use std::path::Path;
use std::str::FromStr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use prost::Message as _;
use tonic::Request;
use tonic::transport::Channel;

use ferrymq_objects::Command;
use ferrymq_proto::raft_v1 as wire;
use ferrymq_proto::raft_v1::raft_service_client::RaftServiceClient;

use crate::config::{Member, MetadataConfig, is_header_text};
use crate::error::{JoinError, MembershipError, io_error};
use crate::files;
use crate::identity::{Identity, Joined, new_instance};
use crate::node::membership::Change;
use crate::node::{Inner, Metadata};
use crate::peers::{CLUSTER, Introduced, was_refused};
use crate::types::{Instance, PeerNode, instance_from_proto, stored_site};
use ferrymq_raft::Node as _;
use ferrymq_store::with_cause;

/// Tokens of one node that can be used at the same time.
pub const JOIN_TOKENS_MAX: usize = 64;
/// How long a token can be used at most.
pub const JOIN_TOKEN_TIME_MAX: Duration = Duration::from_secs(7 * 24 * 3600);
/// Starts the text of a token.
const PREFIX: &str = "ferrymq-join-1-";
/// Longest text of a token, in bytes.
pub const JOIN_TOKEN_BYTES_MAX: usize = 16 * 1024;
const SECRET_LENGTH: usize = 32;

/// What a machine joins a cluster with. It prints without its secret; [`JoinToken::to_text`] has all of it.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinToken {
    /// The cluster's name.
    pub cluster: String,
    /// The node that made it: the token is used there.
    pub maker: Member,
    /// SHA-256 of the certificates of the authorities that the cluster trusts.
    pub authorities: Vec<[u8; 32]>,
    instance: Instance,
    secret: [u8; SECRET_LENGTH],
}

impl fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoinToken")
            .field("cluster", &self.cluster)
            .field("maker", &self.maker)
            .finish_non_exhaustive()
    }
}

/// A text that is no token. The text is not repeated: it may be a token all the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the join token is invalid or incomplete; expected one line that starts with {PREFIX}")]
pub struct TokenTextError;

impl JoinToken {
    /// The token as it is handed over: one line. A secret.
    #[must_use]
    pub fn to_text(&self) -> String {
        let token = wire::JoinToken {
            cluster: self.cluster.clone(),
            node_id: self.maker.id,
            instance: Bytes::copy_from_slice(&self.instance),
            certificate: self.maker.certificate.clone(),
            address: self.maker.address.clone(),
            authorities: self
                .authorities
                .iter()
                .map(|a| Bytes::copy_from_slice(a))
                .collect(),
            secret: Bytes::copy_from_slice(&self.secret),
        };
        format!(
            "{PREFIX}{}",
            hex::encode(files::seal(&token.encode_to_vec()))
        )
    }
}

impl FromStr for JoinToken {
    type Err = TokenTextError;

    fn from_str(text: &str) -> Result<Self, TokenTextError> {
        let read = || {
            let text = text.trim();
            let digits = text.strip_prefix(PREFIX)?;
            let sealed =
                (text.len() <= JOIN_TOKEN_BYTES_MAX).then(|| hex::decode(digits).ok())??;
            let token = wire::JoinToken::decode(files::unseal(&sealed)?).ok()?;
            let authorities = token.authorities.iter();
            Some(Self {
                cluster: Some(token.cluster).filter(|c| is_header_text(c))?,
                maker: Member {
                    id: token.node_id,
                    name: String::new(),
                    address: token.address,
                    certificate: token.certificate,
                },
                authorities: authorities
                    .map(|a| a.as_ref().try_into().ok())
                    .collect::<Option<_>>()?,
                instance: instance_from_proto(&token.instance).ok()?,
                secret: token.secret.as_ref().try_into().ok()?,
            })
        };
        read().ok_or(TokenTextError)
    }
}

/// What a token is to be like.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenTerms {
    /// How long it can be used, at most [`JOIN_TOKEN_TIME_MAX`].
    pub valid_for: Duration,
    /// The node in whose place the new one comes: it is taken out of the cluster when the token is used.
    pub replaces: Option<u64>,
    /// Whom the certificate of this node names, as a pattern.
    pub certificate: String,
    /// SHA-256 of the certificates of the authorities that this node trusts.
    pub authorities: Vec<[u8; 32]>,
}

/// The tokens that this node made.
#[derive(Debug, Default)]
pub(crate) struct Tokens(Mutex<Vec<Made>>);

struct Made {
    secret: [u8; SECRET_LENGTH],
    until: Instant,
    replaces: Option<u64>,
    /// Who used it: the same machine may ask again, as its answer may have been lost.
    used_by: Option<Instance>,
}

impl fmt::Debug for Made {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Made").finish_non_exhaustive()
    }
}

/// Compares secrets in a time that does not depend on what is in them.
fn is_same(one: &[u8; SECRET_LENGTH], other: &[u8]) -> bool {
    other.len() == SECRET_LENGTH && one.iter().zip(other).fold(0, |d, (a, b)| d | (a ^ b)) == 0
}

impl Tokens {
    /// The tokens that can still be used.
    fn open(&self, now: Instant) -> MutexGuard<'_, Vec<Made>> {
        let mut tokens = self.0.lock();
        tokens.retain(|t| t.until > now);
        tokens
    }

    fn add(
        &self,
        now: Instant,
        secret: [u8; SECRET_LENGTH],
        terms: &TokenTerms,
    ) -> Result<(), MembershipError> {
        let mut tokens = self.open(now);
        if tokens.len() >= JOIN_TOKENS_MAX {
            return Err(MembershipError::Refused(format!(
                "this node has reached its limit of {JOIN_TOKENS_MAX} unused join tokens; wait for one to expire"
            )));
        }
        tokens.push(Made {
            secret,
            until: now + terms.valid_for.min(JOIN_TOKEN_TIME_MAX),
            replaces: terms.replaces,
            used_by: None,
        });
        Ok(())
    }

    /// Uses a token, and says which node is replaced. `None`: there is none with this secret, or it was used or is over.
    fn redeem(&self, now: Instant, secret: &[u8], by: Instance) -> Option<Option<u64>> {
        let mut tokens = self.open(now);
        let token = tokens.iter_mut().find(|t| is_same(&t.secret, secret))?;
        (*token.used_by.get_or_insert(by) == by).then_some(token.replaces)
    }

    /// Takes back that a token was used: the machine surely did not become a node.
    fn give_back(&self, now: Instant, secret: &[u8]) {
        let mut tokens = self.open(now);
        if let Some(token) = tokens.iter_mut().find(|t| is_same(&t.secret, secret)) {
            token.used_by = None;
        }
    }
}

/// Why a machine did not become a node, for it and for the log.
#[derive(Debug)]
pub(crate) enum NotJoined {
    /// It is not told more than that it is not authorised.
    Token,
    Request(String),
    Change(MembershipError),
}

impl Inner {
    /// Makes the machine that sent `request` a node.
    pub(crate) async fn let_in(
        &self,
        request: wire::JoinRequest,
        certificate: String,
    ) -> Result<wire::JoinResponse, NotJoined> {
        let instance = instance_from_proto(&request.instance)
            .map_err(|e| NotJoined::Request(with_cause(&e)))?;
        let node = PeerNode {
            name: request.name,
            address: request.address,
            certificate,
            instance: Some(instance),
            stays_learner: request.stays_learner,
            site: stored_site(&request.site),
        };
        crate::config::check_members(&[node.member(1)], false)
            .map_err(|e| NotJoined::Request(e.to_string()))?;
        if !node.site.is_empty() && self.command_version() < Command::VERSION_OF_SITES {
            return Err(NotJoined::Request(
                "a second site needs `ferrymq cluster upgrade --confirm` first".to_owned(),
            ));
        }
        if request.command_version < self.command_version() {
            return Err(NotJoined::Request(
                "the cluster runs a newer release; upgrade this node".to_owned(),
            ));
        }
        let secret = request.secret;
        let token = self.tokens.redeem(Instant::now(), &secret, instance);
        let replaces = token.ok_or(NotJoined::Token)?;
        let add = Change::Add {
            node: Box::new(node.clone()),
            replaces,
        };
        let id = self.change(&add).await.map_err(|error| {
            if !matches!(error, MembershipError::InDoubt(_)) {
                self.tokens.give_back(Instant::now(), &secret);
            }
            NotJoined::Change(error)
        })?;
        // This node may not have applied the change yet.
        let mut members = self.nodes();
        members.insert(id, node);
        Ok(wire::JoinResponse {
            node_id: id,
            members: members.iter().map(|(id, n)| n.to_proto(*id)).collect(),
        })
    }
}

impl Metadata {
    /// Makes a token with which one machine can join the cluster, at this node and while it runs.
    ///
    /// # Errors
    /// [`MembershipError::Refused`] if other nodes cannot reach this one, or it has made [`JOIN_TOKENS_MAX`] tokens;
    /// [`MembershipError::NoQuorum`] if the cluster has yet to learn where this node is, and cannot.
    pub async fn create_token(&self, terms: &TokenTerms) -> Result<JoinToken, MembershipError> {
        let inner = &self.inner;
        let own = inner.config.node;
        let configured = inner.config.members.iter().find(|m| m.id == own);
        let stored = inner.member(own).filter(|m| !m.address.is_empty());
        let known = stored.as_ref().or(configured);
        let address = known.map(|m| m.address.clone()).unwrap_or_default();
        if address.is_empty() {
            return Err(MembershipError::Refused(
                "other nodes cannot reach this node; add it to cluster.peers with its peer address, then restart it"
                    .to_owned(),
            ));
        }
        if inner.member(own).is_some_and(|m| m.address.is_empty()) {
            // It was alone until now.
            let address = address.clone();
            inner.change(&Change::Move { node: own, address }).await?;
        }
        let mut secret = [0; SECRET_LENGTH];
        getrandom::fill(&mut secret).map_err(|e| {
            MembershipError::Refused(format!("cannot generate random numbers: {e}"))
        })?;
        inner.tokens.add(Instant::now(), secret, terms)?;
        Ok(JoinToken {
            cluster: inner.config.cluster.clone(),
            maker: Member {
                id: own,
                name: String::new(),
                address,
                certificate: terms.certificate.clone(),
            },
            authorities: terms.authorities.clone(),
            instance: inner.peers.identity.instance,
            secret,
        })
    }
}

/// A machine that is to become a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Newcomer {
    /// Its name.
    pub name: String,
    /// `host:port` of its peer listener.
    pub address: String,
    /// Whether it is never to vote.
    pub stays_learner: bool,
    /// Its site.
    pub site: String,
}

/// Notes in `directory`, where its metadata will be, that a machine is the first node of a new cluster, which is made when it is started.
///
/// # Errors
/// [`JoinError::IsNode`], [`JoinError::Open`].
pub fn init(
    directory: &Path,
    cluster: String,
    first: Newcomer,
    certificate: String,
) -> Result<Joined, JoinError> {
    let own = prepare(directory)?;
    let node = PeerNode {
        name: first.name,
        address: first.address,
        certificate,
        instance: Some(own),
        stays_learner: first.stays_learner,
        site: stored_site(&first.site),
    };
    let members = vec![node.member(1)];
    MetadataConfig::new(cluster.clone(), 1, members, directory.to_owned())
        .validate()
        .map_err(|error| JoinError::Open(error.into()))?;
    Ok(Identity::store_new(directory, cluster, 1, own, [(1, node)].into())?.as_joined())
}

/// Makes the directory of a node that has none yet, and what it will be known by.
fn prepare(directory: &Path) -> Result<Instance, JoinError> {
    files::make_directory(directory).map_err(|e| io_error("make", directory, e))?;
    if Identity::is_there(directory) {
        return Err(JoinError::IsNode(directory.display().to_string()));
    }
    new_instance().map_err(|e| JoinError::Open(io_error("create an identity in", directory, e)))
}

/// Joins a cluster: uses `token` over `channel`, a connection to the node that made it, and notes in `directory`, where the node's metadata will
/// be, who it is from now on. The node is to be started then.
///
/// # Errors
/// [`JoinError`]. After [`JoinError::Lost`] and [`JoinError::Open`] the cluster may count the machine as a node already: take that one out,
/// and join with a new token.
pub async fn join(
    directory: &Path,
    token: &JoinToken,
    newcomer: Newcomer,
    channel: Channel,
) -> Result<Joined, JoinError> {
    let own = prepare(directory)?;
    let mut request = Request::new(wire::JoinRequest {
        secret: Bytes::copy_from_slice(&token.secret),
        name: newcomer.name,
        address: newcomer.address,
        instance: Bytes::copy_from_slice(&own),
        stays_learner: newcomer.stays_learner,
        site: newcomer.site,
        command_version: Command::VERSION,
    });
    let cluster = token.cluster.parse();
    let cluster = cluster.map_err(|_| JoinError::Refused("the token is malformed".to_owned()))?;
    request.metadata_mut().insert(CLUSTER, cluster);
    let mut client = RaftServiceClient::new(channel);
    let response = client.join(request).await.map_err(|status| {
        if was_refused(&status) {
            JoinError::Refused(status.message().to_owned())
        } else {
            JoinError::Lost(with_cause(&status))
        }
    })?;
    let met = Introduced::read(response.metadata(), &token.cluster);
    if met.is_none_or(|met| met.node != token.maker.id || met.instance != token.instance) {
        return Err(JoinError::Refused(
            "the responding node did not issue this token".to_owned(),
        ));
    }
    let response = response.into_inner();
    let members = response.members.into_iter().map(PeerNode::from_proto);
    let members = members
        .collect::<Result<_, _>>()
        .map_err(|e| JoinError::Lost(with_cause(&e)))?;
    let cluster = token.cluster.clone();
    Ok(Identity::store_new(directory, cluster, response.node_id, own, members)?.as_joined())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn terms() -> TokenTerms {
        TokenTerms {
            valid_for: Duration::from_secs(60),
            replaces: Some(3),
            certificate: "CN=QM1".to_owned(),
            authorities: vec![[7; 32]],
        }
    }

    #[test]
    fn a_token_is_used_by_one_machine_and_in_its_time() {
        let tokens = Tokens::default();
        let now = Instant::now();
        tokens.add(now, [1; 32], &terms()).unwrap();
        assert_eq!(tokens.redeem(now, &[2; 32], [1; 16]), None);
        assert_eq!(tokens.redeem(now, &[], [1; 16]), None);
        assert_eq!(tokens.redeem(now, &[1; 32], [1; 16]), Some(Some(3)));
        // Asked again as the answer was lost; then another machine.
        assert_eq!(tokens.redeem(now, &[1; 32], [1; 16]), Some(Some(3)));
        assert_eq!(tokens.redeem(now, &[1; 32], [2; 16]), None);
        tokens.give_back(now, &[1; 32]);
        assert_eq!(tokens.redeem(now, &[1; 32], [2; 16]), Some(Some(3)));
        let later = now + Duration::from_secs(61);
        assert_eq!(tokens.redeem(later, &[1; 32], [2; 16]), None);
    }

    #[test]
    fn tokens_are_limited_in_number_and_time() {
        let tokens = Tokens::default();
        let now = Instant::now();
        let mut long = terms();
        long.valid_for = Duration::MAX;
        for _ in 0..JOIN_TOKENS_MAX {
            tokens.add(now, [1; 32], &long).unwrap();
        }
        assert!(tokens.add(now, [1; 32], &long).is_err());
        let later = now + JOIN_TOKEN_TIME_MAX;
        tokens.add(later, [1; 32], &long).unwrap();
    }

    #[test]
    fn a_token_comes_back_from_its_text_and_shows_its_secret_nowhere_else() {
        let token = JoinToken {
            cluster: "harbour".to_owned(),
            maker: Member {
                id: 1,
                name: String::new(),
                address: "h:1".to_owned(),
                certificate: "CN=QM1".to_owned(),
            },
            authorities: vec![[7; 32]],
            instance: [3; 16],
            secret: [0xab; 32],
        };
        let text = token.to_text();
        assert_eq!(format!(" {text}\n").parse(), Ok(token.clone()));
        assert!(!format!("{token:?}").contains("ab, ab") && !format!("{token:?}").contains("171"));
        // A digit less, another digit, something else.
        let mut other = text.clone();
        let last = if other.ends_with('0') { "1" } else { "0" };
        other.replace_range(text.len() - 1.., last);
        for bad in [&text[..text.len() - 1], &other, "", "ferrymq-join-1-", "x"] {
            let refused = bad.parse::<JoinToken>().unwrap_err();
            assert!(bad.is_empty() || !refused.to_string().contains(&text));
        }
    }
}
