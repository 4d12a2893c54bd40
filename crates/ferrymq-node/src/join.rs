//! Makes a machine the first node of a cluster, or one more, before its first start.

use std::str::FromStr as _;

use ferrymq_authority::PeerPattern;
use ferrymq_metadata::{JoinError, JoinToken, Joined, Newcomer};
use ferrymq_runtime::config::{NodeConfig, TlsConfig};
use ferrymq_runtime::connections::certificates;
use ferrymq_runtime::data_directory::metadata_directory;
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::network::{CONNECT_TIMEOUT, subject_pattern};
use ferrymq_runtime::store_files::has_files;
use ferrymq_runtime::text::with_causes;
use ferrymq_tls::{ClientVerification, Purpose, ServerRule, TlsIdentity};
use ferrymq_transport::Target;

/// How a machine joins.
#[derive(Debug, Clone, Default)]
pub struct JoinOptions {
    /// `host:port` where the other nodes reach its peer listener. Default: its entry in `cluster.peers`, or `listen.peer`.
    pub address: Option<String>,
    /// Whether it only follows and never votes.
    pub stays_learner: bool,
}

/// What of the configuration a machine needs to be a node, whoever gives it its number: its certificate, and where the other nodes reach it.
fn prepared(
    config: &NodeConfig,
    address: Option<String>,
) -> Result<(TlsIdentity, &TlsConfig, Target), RunError> {
    let wrong = |what: String| Err(RunError::Config(what));
    let Some(section) = &config.tls else {
        return wrong("[tls] is missing: cluster nodes require mutual TLS".into());
    };
    let listed = config.own_peer_entry();
    if let Some(id) = config.node.id
        && listed.is_none()
    {
        return wrong(format!(
            "node.id is {id}: remove it, because the cluster assigns node ids"
        ));
    }
    let address = match address.or_else(|| listed.map(|peer| peer.peer.clone())) {
        Some(address) => address,
        None if config.listen.peer.ip().is_unspecified() || config.listen.peer.port() == 0 => {
            return wrong(format!(
                "listen.peer is {}, which other nodes cannot connect to; give a reachable address with --address",
                config.listen.peer
            ));
        }
        None => config.listen.peer.to_string(),
    };
    match address.parse() {
        Ok(address) => {
            let identity = TlsIdentity::load(
                section.files(),
                certificates::options(config, section),
                ClientVerification::Required,
            )?;
            Ok((identity, section, address))
        }
        Err(error) => wrong(format!("{error}")),
    }
}

/// Whether the node has neither started nor joined a cluster with this data directory.
#[must_use]
pub fn is_new_node(config: &NodeConfig) -> bool {
    !has_files(&metadata_directory(config))
}

/// Makes the first node of a new cluster, as the configuration says. The cluster is made when the node is started, and others join it then.
///
/// # Errors
/// [`RunError::Config`] or [`RunError::Tls`] for what is wrong; [`RunError::Metadata`] if its directory cannot be written.
pub fn init(config: &NodeConfig, address: Option<String>) -> Result<Joined, RunError> {
    if !config.cluster.peers.is_empty() {
        return Err(RunError::Config(
            "cluster.peers is set, so the listed nodes form a cluster at startup; remove it \
             to join nodes with tokens"
                .to_owned(),
        ));
    }
    let (identity, _, address) = prepared(config, address)?;
    let first = Newcomer {
        name: config.node.name.clone(),
        address: address.to_string(),
        stays_learner: false,
        site: config.site().to_owned(),
    };
    let certificate = subject_pattern(identity.certificate()).map_err(RunError::Config)?;
    let cluster = config.cluster.name.clone();
    let joined = ferrymq_metadata::init(&metadata_directory(config), cluster, first, certificate);
    joined.map_err(|error| refusal(&error))
}

fn refusal(error: &JoinError) -> RunError {
    match error {
        JoinError::IsNode(_) => RunError::Config(error.to_string()),
        _ => RunError::metadata(error),
    }
}

/// Joins the cluster that `token` is for, as the configuration says: its certificate is what the cluster knows the node by from then on. The
/// node is to be started afterwards.
///
/// # Errors
/// [`RunError::Config`] or [`RunError::Tls`] for what is wrong here, [`RunError::Metadata`] for what the cluster says.
pub async fn join(
    config: &NodeConfig,
    token: &str,
    options: JoinOptions,
) -> Result<Joined, RunError> {
    let wrong = |what: String| Err(RunError::Config(what));
    let token = JoinToken::from_str(token).map_err(|e| RunError::Config(e.to_string()))?;
    let (identity, section, address) = prepared(config, options.address)?;
    if config.cluster.name != token.cluster {
        return wrong(format!(
            "cluster.name is {:?}, but the token is for cluster {:?}",
            config.cluster.name, token.cluster
        ));
    }
    let own = identity.trusted_fingerprints();
    if !own.iter().any(|sum| token.authorities.contains(sum)) {
        return wrong(format!(
            "tls.ca ({}) has none of the authorities that cluster {:?} trusts: copy the file from one of its nodes",
            section.ca.display(),
            token.cluster
        ));
    }
    let pattern = PeerPattern::parse(&token.maker.certificate);
    let pattern = pattern.map_err(|e| RunError::Config(format!("the token is malformed: {e}")))?;
    let tls = identity.client_for(Purpose::Node, None, ServerRule::Name(pattern))?;
    let maker = &token.maker.address;
    let target = maker.parse().map_err(|e| RunError::metadata(&e))?;
    let connection = ferrymq_transport::connect(&[target], Some(&tls), CONNECT_TIMEOUT).await;
    let connection = connection.map_err(|error| {
        let why = with_causes(&error);
        RunError::Metadata(format!(
            "the node that issued the token is unavailable: {why}"
        ))
    })?;
    let newcomer = Newcomer {
        name: config.node.name.clone(),
        address: address.to_string(),
        stays_learner: options.stays_learner,
        site: config.site().to_owned(),
    };
    let directory = metadata_directory(config);
    let joined = ferrymq_metadata::join(&directory, &token, newcomer, connection.channel()).await;
    joined.map_err(|error| match (&error, connection.failure()) {
        // With TLS 1.3 the refusal of a certificate comes with the first call.
        (JoinError::Lost(_), Some(failure)) => RunError::metadata(&failure),
        _ => refusal(&error),
    })
}
