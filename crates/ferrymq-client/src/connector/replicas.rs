//! Finding the active replica of a replicated queue manager.
//!
//! All replicas are asked at once, and each holds its answer until it takes over. So a dead node delays nothing, and the client
//! learns of a takeover without polling. If it cannot reach the active replica, a node at one of its own addresses relays it.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::select_all;
use tokio::time::{Instant, sleep, timeout};

use ferrymq_proto::v1::{HandshakeResponse, LocateRequest, Location};
use ferrymq_transport::Target;
use ferrymq_types::ReasonCode;

use super::{Candidate, ConnectionError, Connector, refusal};
use crate::{Client, ClientError, ServerUrl};

/// How long a standby holds one `Locate` call.
const HOLD_MS: u32 = 10_000;

/// The mean pause before an address is tried again.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// How much longer the client tries for a direct connection than for a relayed one.
const HEAD_START: Duration = Duration::from_millis(250);

/// Addresses accepted from a node: five replicas and their replacements.
const ADDRESSES_MAX: usize = 10;

/// A connection that a queue manager has admitted.
pub(crate) struct Admitted {
    pub(crate) candidate: Candidate,
    pub(crate) client: Client,
    pub(crate) identity: HandshakeResponse,
}

/// Whether a replica gives this answer when another one is, or is about to be, active.
fn may_have_moved(error: &ClientError) -> bool {
    matches!(
        error.reason(),
        ReasonCode::STANDBY_Q_MGR | ReasonCode::Q_MGR_NOT_AVAILABLE | ReasonCode::Q_MGR_QUIESCING
    )
}

async fn pause() {
    sleep(RETRY_INTERVAL.mul_f64(rand::random_range(0.5..1.5))).await;
}

impl Candidate {
    /// The addresses of its URL or CCDT entry and those that a node reported, all under its own TLS rules.
    fn replicas(&self, location: &Location) -> Vec<Self> {
        if !self.url.is_secure() {
            return vec![self.clone()];
        }
        let reported = location.addresses.iter().take(ADDRESSES_MAX);
        let mut targets: BTreeSet<Target> = reported.filter_map(|text| text.parse().ok()).collect();
        targets.extend(self.siblings.iter().cloned());
        targets.into_iter().map(|target| self.at(target)).collect()
    }

    fn at(&self, target: Target) -> Self {
        Self {
            url: ServerUrl::of_targets(true, vec![target]),
            ..self.clone()
        }
    }
}

impl Connector {
    /// As [`Connector::client`], but for messaging calls: it follows a replicated queue manager to its active replica.
    ///
    /// # Errors
    /// As [`Connector::client`].
    pub async fn active_client(&self) -> Result<Client, ConnectionError> {
        let client = self.client().await?;
        if self
            .location(&client.clone().with_redirect(true))
            .await
            .is_none_or(|location| location.active)
        {
            return Ok(client);
        }
        let admit = |candidate| self.admit(candidate, self.required_name()).boxed();
        Ok(self.first(None, &admit).await?.client)
    }

    /// Connects to a candidate or, if it is a standby, to the active replica. `name` is empty to accept any queue manager.
    pub(crate) async fn admit(
        &self,
        candidate: Candidate,
        name: &str,
    ) -> Result<Admitted, ClientError> {
        let started = Instant::now();
        let member = candidate.member.as_deref().filter(|_| name.is_empty());
        let name = member.unwrap_or(name);
        let client = self
            .dial(&candidate, name, self.heartbeat_timeout(&candidate))
            .await?;
        let refused = match self.identify(&candidate, &client, started).await {
            Err(error) if may_have_moved(&error) => error,
            result => return result,
        };
        let Some(location) = self.location(&client).await else {
            return Err(refused);
        };
        match self.follow(&candidate, &location).boxed().await {
            // By now the standby can tell whether the majority is lost.
            Err(error) if may_have_moved(&error) => {
                self.identify(&candidate, &client, Instant::now()).await
            }
            result => result,
        }
    }

    /// Waits for the connect timeout until a replica with at least the epoch of `location` admits the client.
    pub(crate) async fn follow(
        &self,
        via: &Candidate,
        location: &Location,
    ) -> Result<Admitted, ClientError> {
        let search = async {
            loop {
                let (candidate, client) = self.active_replica(via, location, location.epoch).await;
                match self.identify(&candidate, &client, Instant::now()).await {
                    Err(error) if may_have_moved(&error) => pause().await,
                    result => return result,
                }
            }
        };
        let found = timeout(self.options.connect_timeout, search).await;
        found.unwrap_or_else(|_| {
            let text = format!(
                "no reachable replica of {} is active",
                location.queue_manager
            );
            Err(refusal(ReasonCode::Q_MGR_NOT_AVAILABLE, text))
        })
    }

    /// Waits, without limit, until a replica is active with at least `min_epoch`.
    pub(crate) async fn active_replica(
        &self,
        via: &Candidate,
        location: &Location,
        min_epoch: u64,
    ) -> (Candidate, Client) {
        let request = LocateRequest {
            queue_manager: location.queue_manager.clone(),
            wait_ms: HOLD_MS,
            min_epoch,
            ..LocateRequest::default()
        };
        let direct = via.replicas(location).into_iter().map(|it| (it, false));
        let relayed = via.siblings.iter().map(|it| (via.at(it.clone()), true));
        let all = direct.chain(relayed.filter(|_| via.url.is_secure()));
        select_all(all.map(|(it, is_relayed)| self.takeover(it, &request, is_relayed).boxed()))
            .await
            .0
    }

    async fn takeover(
        &self,
        replica: Candidate,
        request: &LocateRequest,
        is_relayed: bool,
    ) -> (Candidate, Client) {
        let heartbeat_timeout = self.heartbeat_timeout(&replica);
        if is_relayed {
            sleep(HEAD_START).await;
        }
        loop {
            if let Ok(client) = self
                .dial(&replica, &request.queue_manager, heartbeat_timeout)
                .await
            {
                let client = client.with_redirect(!is_relayed);
                while let Ok(answer) = client.locate(request.clone()).await {
                    // A standby may still name a node that has failed.
                    if answer.is_some_and(|found| found.active && found.epoch >= request.min_epoch)
                        && !(is_relayed
                            && client
                                .handshake()
                                .await
                                .is_err_and(|it| may_have_moved(&it)))
                    {
                        return (replica, client);
                    }
                    pause().await;
                }
            }
            pause().await;
        }
    }

    async fn location(&self, client: &Client) -> Option<Location> {
        timeout(self.options.connect_timeout, client.location())
            .await
            .ok()?
            .ok()?
    }
}
