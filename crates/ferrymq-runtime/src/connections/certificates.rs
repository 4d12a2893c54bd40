//! Loads a node's TLS files, and decides how serious their problems are for this node.

use ferrymq_authority::PeerPattern;
use ferrymq_metadata::Joined;
use ferrymq_tls::{ClientVerification, ProblemKind, TlsError, TlsIdentity, TlsOptions, TlsProblem};

use crate::config::{NodeConfig, TlsConfig, TrustEntry};
use crate::error::RunError;

/// The longest chain that webpki builds.
const CHAIN_LENGTH_MAX: usize = 8;

/// `None` if the node has no `[tls]`.
pub fn load(config: &NodeConfig, joined: Option<&Joined>) -> Result<Option<TlsIdentity>, TlsError> {
    let Some(tls) = &config.tls else {
        return Ok(None);
    };
    let id = joined.map_or_else(|| config.node_id(), |joined| joined.node);
    let members = joined
        .iter()
        .flat_map(|joined| &joined.members)
        .map(|member| (member.id, &member.certificate));
    let peers = config
        .cluster
        .peers
        .iter()
        .map(|peer| (peer.id, &peer.ssl_peer));
    let mut own_patterns = members.chain(peers).filter(|(node, _)| *node == id);
    let mut options = options(config, tls);
    options.expected_subject =
        own_patterns.find_map(|(_, pattern)| PeerPattern::parse(pattern).ok());
    TlsIdentity::load(tls.files(), options, ClientVerification::Optional).map(Some)
}

/// The options of `[tls]`, with the entries of `[[trust]]`.
pub fn options(config: &NodeConfig, tls: &TlsConfig) -> TlsOptions {
    let mut options = tls.options();
    let trust = config.trust.iter();
    options.scoped_authorities = trust.map(TrustEntry::to_scoped_file).collect();
    options
}

/// For `serve --check`: returns the warnings, or fails with all problems if one is an error.
pub fn check(config: &NodeConfig, joined: Option<&Joined>) -> Result<Vec<String>, RunError> {
    let Some(identity) = load(config, joined)? else {
        return Ok(Vec::new());
    };
    let problems = identity.problems();
    let mut texts: Vec<String> = problems.iter().map(ToString::to_string).collect();
    if config.auth.admin_peers.is_empty() {
        texts.push("auth.admin_peers is empty, so it makes no certificate an administrator; add the subject of an administrator's certificate".to_owned());
    }
    for (key, target) in config.advertise.targets() {
        if !is_for_host(&identity, &target.host) {
            texts.push(format!(
                "{key}: no certificate of this node is for {}, so clients refuse it there; add the host to the certificate",
                target.host
            ));
        }
    }
    let in_cluster = joined.is_some() || config.cluster.peers.len() > 1;
    if problems.iter().any(|problem| is_error(problem, in_cluster)) {
        return Err(RunError::Config(texts.join(". Also, ")));
    }
    Ok(texts)
}

/// Whether the node's default certificate or a labelled one has this host name or IP address.
pub fn is_for_host(identity: &TlsIdentity, host: &str) -> bool {
    let mut labelled = identity.labelled_certificates();
    identity.certificate().is_for_host(host) || labelled.any(|(_, one)| one.is_for_host(host))
}

/// Whether a problem is an error rather than a warning. A node outside a cluster may rightly have a server-only certificate, from
/// another CA than its clients' certificates.
pub(crate) fn is_error(problem: &TlsProblem, in_cluster: bool) -> bool {
    match problem.kind {
        ProblemKind::RenewalDue | ProblemKind::BroadTrust => false,
        ProblemKind::NotForClients | ProblemKind::Untrusted => in_cluster,
        _ => true,
    }
}

/// Whether a problem makes the node not ready. One that affects a single label or a partner's CA must not take every node out of
/// its load balancer.
pub(crate) fn blocks_clients(
    problem: &TlsProblem,
    identity: &TlsIdentity,
    config: &NodeConfig,
) -> bool {
    if problem.kind != ProblemKind::OutdatedList {
        return is_error(problem, false)
            && config
                .tls
                .as_ref()
                .is_some_and(|tls| tls.cert == problem.path);
    }
    let (authorities, lists) = (identity.authorities(), identity.revocation_lists());
    let chain = std::iter::successors(Some(identity.certificate()), |certificate| {
        authorities
            .iter()
            .copied()
            .find(|ca| ca.subject == certificate.issuer)
    });
    lists.iter().all(|list| list.path == problem.path)
        || chain.take(CHAIN_LENGTH_MAX).any(|certificate| {
            lists
                .iter()
                .any(|list| list.path == problem.path && list.issuer == certificate.issuer)
        })
}
