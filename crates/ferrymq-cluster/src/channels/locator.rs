//! Leads a sender or requester to the active replica of its partner, and reports when another one takes over.
//!
//! The channel machines know nothing of replicas: to them a failover is a restart of the partner with a short retry interval.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_channel::Address;
use ferrymq_objects::ChannelBase;
use ferrymq_proto::v1::discovery_client::DiscoveryClient;
use ferrymq_proto::v1::{LocateRequest, Location};
use ferrymq_transport::{Connection, Target};
use ferrymq_types::QueueManagerName;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::dialer::{CONNECT_TIMEOUT, DialError, Dialer};
use super::wire::optional_name;

/// How long one connection attempt waits for a takeover: longer than an election.
const TAKEOVER_WAIT: Duration = Duration::from_secs(3);

/// How long a standby holds one `Locate` call.
const HOLD_MS: u32 = 10_000;

/// The pause before an address is tried again.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// The same after a refused certificate, which the partner logs each time.
const REFUSED_INTERVAL: Duration = Duration::from_secs(5);

/// The pause between two probes of a connected partner, and how long one may take before the other replicas are asked.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// The pause for a single copy, which may be converted while the channel runs.
const SINGLE_COPY_INTERVAL: Duration = Duration::from_secs(10);

/// Addresses accepted from a partner: five replicas and their replacements.
const ADDRESSES_MAX: usize = 10;

/// The part of a channel's definition and state that says whom it connects to.
#[derive(Debug, Clone)]
pub(super) struct Destination {
    pub(super) channel: ChannelBase,
    /// `CONNAME`.
    pub(super) addresses: Vec<Address>,
    /// `None` accepts any queue manager that has the channel.
    pub(super) partner: Option<QueueManagerName>,
    pub(super) is_requester: bool,
}

/// Clones share what they learn.
#[derive(Debug, Clone)]
pub(super) struct Locator {
    dialer: Dialer,
    destination: Destination,
    /// The latest report of a replicated partner.
    location: Arc<Mutex<Option<Location>>>,
}

impl Locator {
    /// Keeps what `previous` has learned, unless the channel now leads elsewhere.
    pub(super) fn new(dialer: Dialer, destination: Destination, previous: Option<Self>) -> Self {
        let previous = previous.filter(|previous| {
            previous.destination.addresses == destination.addresses
                && (destination.partner.is_none() || destination.partner == previous.partner())
        });
        Self {
            dialer,
            destination,
            location: previous
                .map(|previous| previous.location)
                .unwrap_or_default(),
        }
    }

    /// The partner's name, if it is replicated. The node of its active replica may host other queue managers with the same channel.
    pub(super) fn partner(&self) -> Option<QueueManagerName> {
        QueueManagerName::new(&self.location.lock().as_ref()?.queue_manager).ok()
    }

    /// Connects to `address` or, if the partner is replicated, to its active replica.
    pub(super) async fn connect(&self, address: &Address) -> Result<Connection, DialError> {
        let known_epoch = self.epoch();
        if let Some(epoch) = known_epoch
            && let Ok(connection) = timeout(TAKEOVER_WAIT, self.active_replica(epoch)).await
        {
            return Ok(connection);
        }
        let connection = self.dial(address).boxed().await?;
        let answer = timeout(CONNECT_TIMEOUT, self.locate(&connection, 0, 0)).await;
        // A failure repeats itself in the next call, which explains it.
        let Ok(location) = answer.map_err(|_| DialError::unreachable("no answer"))? else {
            return Ok(connection);
        };
        self.location.lock().clone_from(&location);
        if location.is_none_or(|location| location.active) {
            return Ok(connection);
        }
        if known_epoch.is_none()
            && let Ok(connection) = timeout(TAKEOVER_WAIT, self.active_replica(0)).await
        {
            return Ok(connection);
        }
        Err(DialError::unreachable(
            "this is a standby replica, and no active one was reached; check `ferrymq replica status`, and that SSLPEER matches all replicas",
        ))
    }

    /// Returns when the partner is active with a new epoch; never for a single copy. While `current` answers, no other node is asked.
    pub(super) async fn takeover(self, current: Option<Connection>) {
        let successor = || async {
            match self.epoch() {
                Some(epoch) => drop(self.active_replica(epoch.saturating_add(1)).await),
                None => pending().await,
            }
        };
        let Some(current) = current else {
            return successor().await;
        };
        loop {
            let epoch = self.epoch();
            sleep(epoch.map_or(SINGLE_COPY_INTERVAL, |_| PROBE_INTERVAL)).await;
            tokio::select! {
                answer = self.locate(&current, 0, 0) => {
                    // The epoch stays that of the bind, so that a restart on the same node counts as a takeover.
                    if let Ok(Some(location)) = answer {
                        let epoch = epoch.unwrap_or(location.epoch);
                        *self.location.lock() = Some(Location { epoch, ..location });
                    }
                }
                () = sleep(PROBE_INTERVAL).then(|()| successor()) => return,
            }
        }
    }

    /// Asks all replicas at once, until one is active with at least `min_epoch`.
    async fn active_replica(&self, min_epoch: u64) -> Connection {
        let reported = self.location.lock().clone().unwrap_or_default().addresses;
        let mut addresses: BTreeSet<Address> = self.destination.addresses.iter().cloned().collect();
        for text in reported.iter().take(ADDRESSES_MAX) {
            addresses.extend(
                text.parse()
                    .map(|Target { host, port }| Address { host, port }),
            );
        }
        let ask = |address| self.until_active(address, min_epoch).boxed();
        let mut asking: FuturesUnordered<_> = addresses.into_iter().map(ask).collect();
        match asking.next().await {
            Some(connection) => connection,
            None => pending().await,
        }
    }

    async fn until_active(&self, address: Address, min_epoch: u64) -> Connection {
        loop {
            let failure = match self.dial(&address).await {
                Ok(connection) => {
                    while let Ok(answer) = self.locate(&connection, HOLD_MS, min_epoch).await {
                        if let Some(found) =
                            answer.filter(|found| found.active && found.epoch >= min_epoch)
                        {
                            *self.location.lock() = Some(found);
                            return connection;
                        }
                        sleep(RETRY_INTERVAL).await;
                    }
                    connection.failure().map(DialError::from_connect)
                }
                Err(error) => Some(error),
            };
            let refused = failure.is_some_and(|failure| failure.refused);
            sleep(if refused {
                REFUSED_INTERVAL
            } else {
                RETRY_INTERVAL
            })
            .await;
        }
    }

    async fn locate(
        &self,
        connection: &Connection,
        wait_ms: u32,
        min_epoch: u64,
    ) -> Result<Option<Location>, Status> {
        let partner = self.destination.partner.clone().or_else(|| self.partner());
        let request = LocateRequest {
            queue_manager: optional_name(partner.as_ref()),
            channel: self.destination.channel.name.to_string(),
            requester: self.destination.is_requester,
            wait_ms,
            min_epoch,
        };
        let mut discovery = DiscoveryClient::new(connection.channel());
        Ok(Box::pin(discovery.locate(request))
            .await?
            .into_inner()
            .location)
    }

    async fn dial(&self, address: &Address) -> Result<Connection, DialError> {
        let channel = &self.destination.channel;
        self.dialer.connect(address, channel).await
    }

    fn epoch(&self) -> Option<u64> {
        self.location.lock().as_ref().map(|location| location.epoch)
    }
}
