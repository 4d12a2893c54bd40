//! Connecting to the member of a uniform cluster that the client has been asked to move to.
//!
//! The request supplies only a name and addresses. The channel, cipher specification, peer name and trusted authorities are always
//! the client's own.

use futures::FutureExt as _;
use tokio::time::timeout;

use ferrymq_proto::v1::Move;
use ferrymq_transport::Target;
use ferrymq_types::ReasonCode;

use super::options::parse_connection_name;
use super::{Addresses, Admitted, Candidate, Connector, Event, Reconnect, refusal};
use crate::{Client, ClientError, QueueManagerSelector, ServerUrl};

/// Addresses accepted from a request: five replicas and their replacements.
const ADDRESSES_MAX: usize = 10;

/// Members outside the route that are remembered for reconnecting.
const LEARNED_MAX: usize = 16;

/// The member that a refusal names as `MEMBER@CLUSTER@CONNAME`: with 9022 the home, and with 2192 one that has disk space.
pub(crate) fn home_of(error: &ClientError) -> Option<Move> {
    if ![ReasonCode::HOME_ELSEWHERE, ReasonCode::STORAGE_MEDIUM_FULL].contains(&error.reason()) {
        return None;
    }
    let (member, rest) = error.object()?.split_once('@')?;
    let (cluster, addresses) = rest.split_once('@')?;
    let addresses = addresses.split(',').filter_map(parse_connection_name);
    Some(Move {
        cluster: cluster.to_owned(),
        queue_manager: member.to_owned(),
        addresses: addresses.map(|it| it.to_string()).collect(),
        ..Move::default()
    })
}

impl Connector {
    /// Connects a client of a group to the member of a uniform cluster that a refusal with 9022 names.
    ///
    /// # Errors
    /// `refusal` itself if it has another reason, or the client may not move; else why the member cannot be reached.
    pub async fn home_client(&self, refusal: ClientError) -> Result<Client, ClientError> {
        if let Some(home) = home_of(&refusal)
            && let Ok(candidates) = self.candidates().await
            && let Some(via) = candidates.into_iter().find(|it| self.is_movable(it))
        {
            return Ok(self.member(&via, &home).boxed().await?.client);
        }
        Err(refusal)
    }

    /// Whether a connection through this candidate may be moved: it asked for a group, and may reconnect to any of its members.
    pub(crate) fn is_movable(&self, candidate: &Candidate) -> bool {
        matches!(self.options.queue_manager, QueueManagerSelector::Group(_))
            && self.reconnect_mode(candidate) == Reconnect::Yes
            && candidate.url.socket_path().is_none()
    }

    /// Connects to the target of a move. `via` is the candidate of the current connection.
    pub(crate) async fn member(
        &self,
        via: &Candidate,
        request: &Move,
    ) -> Result<Admitted, ClientError> {
        let name = request.queue_manager.as_str();
        let attempts = async {
            let mut last = refusal(
                ReasonCode::Q_MGR_NAME_ERROR,
                format!(
                    "the client has no usable address of {name} for {}; update its CCDT",
                    self.options.queue_manager
                ),
            );
            for candidate in self.candidates_for(via, request).await {
                match self.admit(candidate.clone(), name).boxed().await {
                    Ok(admitted) => {
                        self.learn(candidate);
                        return Ok(admitted);
                    }
                    Err(error) => last = error,
                }
            }
            Err(last)
        };
        let limit = self.options.connect_timeout;
        let result = timeout(limit, attempts).await;
        result.unwrap_or(Err(ClientError::TimedOut(limit)))
    }

    pub(crate) fn report_failed_move(&self, request: &Move, cause: &ClientError) {
        self.options.report(&Event::MoveFailed {
            queue_manager: request.queue_manager.clone(),
            cause: cause.clone(),
        });
    }

    /// The group's own entries for the target. Without one, a client of the uniform cluster's own name uses the entries that name
    /// the target, or else the reported addresses. Another group may stand for a part of the cluster, and is never left.
    async fn candidates_for(&self, via: &Candidate, request: &Move) -> Vec<Candidate> {
        let Ok(addresses) = self.addresses().await else {
            return Vec::new();
        };
        let usable = |selector: &QueueManagerSelector| -> Vec<Candidate> {
            let all = addresses.candidates(selector).into_iter().flatten();
            all.filter(|it| self.is_movable(it)).collect()
        };
        let named = match (&addresses, request.queue_manager.parse()) {
            (Addresses::Ccdt(..), Ok(name)) => usable(&QueueManagerSelector::Named(name)),
            _ => Vec::new(),
        };
        let reported = request.addresses.iter().take(ADDRESSES_MAX);
        let reported: Vec<Target> = reported.filter_map(|text| text.parse().ok()).collect();
        let group = usable(&self.options.queue_manager);
        let known = reported.iter();
        let known = known.chain(named.iter().flat_map(|it| it.url.targets()));
        let mut listed: Vec<Candidate> = Vec::new();
        for target in known {
            let has_target = |it: &&Candidate| it.url.targets().contains(target);
            if !listed.iter().any(|it| has_target(&it)) {
                listed.extend(group.iter().find(has_target).cloned());
            }
        }
        if !listed.is_empty() || self.options.queue_manager.entry_name() != request.cluster {
            return listed;
        }
        // Without TLS nothing proves who listens at an address.
        let is_safe = via.url.is_secure() || self.options.credentials.is_none();
        let at = |target: &Target| Candidate {
            url: ServerUrl::of_targets(via.url.is_secure(), vec![target.clone()]),
            siblings: reported.as_slice().into(),
            ..via.clone()
        };
        let mut found = named;
        found.retain(|it| it.url.is_secure() || !via.url.is_secure());
        if found.is_empty() && is_safe {
            found.extend(reported.iter().map(at));
        }
        for candidate in &mut found {
            candidate.member = Some(request.queue_manager.clone());
            candidate.has_alternatives = true;
        }
        found
    }

    /// Remembers a member that the route lacks, because the members that it lists may be removed.
    fn learn(&self, candidate: Candidate) {
        if candidate.member.is_some() {
            let mut learned = self.learned.lock();
            learned.retain(|known| known.member != candidate.member);
            learned.insert(0, candidate);
            learned.truncate(LEARNED_MAX);
        }
    }
}
