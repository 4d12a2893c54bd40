//! Finding a queue manager: the addresses of a route are tried until one admits the client.

mod error;
mod members;
mod options;
mod replicas;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use ferrymq_proto::v1::HandshakeResponse;
use ferrymq_tls::{ClientTls, ServerRule};
use ferrymq_transport::{ConnectError, Connection as Transport, Target};
use ferrymq_types::{ChannelName, ReasonCode};

use crate::ccdt::{Entry, LoadedCcdt};
use crate::connect::Introduction;
use crate::{Client, ClientError, QueueManagerSelector, ServerUrl};

pub(crate) use error::refusal;
pub use error::{Attempt, Attempts, ConnectionError};
pub(crate) use members::home_of;
pub use options::{ConnectionOptions, Event, Reconnect, Route};
pub(crate) use replicas::Admitted;

/// The default heartbeat timeout when another queue manager could take over.
const FAILOVER_HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(2);

const HEARTBEAT_TIMEOUT_MIN: Duration = Duration::from_millis(100);

/// One address to try.
#[derive(Debug, Clone)]
pub struct Candidate {
    /// Has one address, or none if the entry is unusable.
    url: ServerUrl,
    entry: Option<(usize, Entry)>,
    /// All addresses of its URL or entry.
    siblings: Arc<[Target]>,
    /// Whether the route has other addresses.
    has_alternatives: bool,
    /// The queue manager at an address that the route lacks, which a uniform cluster has moved the client to.
    member: Option<String>,
}

impl Candidate {
    /// Its URL.
    #[must_use]
    pub fn address(&self) -> String {
        match self.entry() {
            Some(entry) if entry.unusable.is_some() => format!("channel {}", entry.channel),
            _ => self.url.to_string(),
        }
    }

    /// Its CCDT entry.
    #[must_use]
    pub fn entry(&self) -> Option<&Entry> {
        self.entry.as_ref().map(|(_, entry)| entry)
    }
}

type Candidates<'a> = Box<dyn Iterator<Item = Candidate> + Send + 'a>;

/// A route with its table loaded.
enum Addresses<'a> {
    Url(&'a ServerUrl),
    Ccdt(&'a crate::CcdtSource, LoadedCcdt),
}

impl Addresses<'_> {
    fn candidates(&self, wanted: &QueueManagerSelector) -> Result<Candidates<'_>, ConnectionError> {
        let split = |url: &ServerUrl, entry: Option<(usize, &Entry)>, several_entries: bool| {
            let has_alternatives = several_entries || url.targets().len() > 1;
            let entry = entry.map(|(index, entry)| (index, entry.clone()));
            let siblings: Arc<[Target]> = url.targets().into();
            url.split().into_iter().map(move |url| Candidate {
                url,
                entry: entry.clone(),
                siblings: siblings.clone(),
                has_alternatives,
                member: None,
            })
        };
        let (source, loaded) = match self {
            Self::Url(url) => return Ok(Box::new(split(url, None, false))),
            Self::Ccdt(source, loaded) => (source, loaded),
        };
        let mut order = loaded.select(wanted).map_err(|error| source.error(error))?;
        let first: Vec<usize> = order.by_ref().take(2).collect();
        let several_entries = first.len() > 1;
        Ok(Box::new(first.into_iter().chain(order).flat_map(
            move |index| {
                let entry = &loaded.table().entries()[index];
                let targets = if entry.unusable.is_some() {
                    Vec::new()
                } else {
                    entry.addresses.clone()
                };
                split(
                    &ServerUrl::of_targets(entry.cipher_spec.is_some(), targets),
                    Some((index, entry)),
                    several_entries,
                )
            },
        )))
    }

    /// Demotes the entries that were tried before the one that served.
    fn report_failures(&self, tried: &[usize], served: Option<usize>) {
        if let Self::Ccdt(_, loaded) = self {
            for index in tried.iter().take_while(|index| Some(**index) != served) {
                loaded.report_failure(*index);
            }
        }
    }
}

/// Opens connections that do not reconnect, for administration and diagnosis. Applications use
/// [`Connection`](crate::Connection).
#[derive(Debug, Clone)]
pub struct Connector {
    options: Arc<ConnectionOptions>,
    /// The last CCDT warning, so that it is reported once.
    warning: Arc<Mutex<Option<String>>>,
    /// Members of a uniform cluster that the route lacks, the latest first. They are tried after the route.
    learned: Arc<Mutex<Vec<Candidate>>>,
}

impl Connector {
    /// Nothing is read or opened yet.
    #[must_use]
    pub fn new(options: ConnectionOptions) -> Self {
        Self {
            options: Arc::new(options),
            warning: Arc::default(),
            learned: Arc::default(),
        }
    }

    /// The addresses in the order in which one connection would try them.
    ///
    /// # Errors
    /// [`ConnectionError::Ccdt`].
    pub async fn candidates(&self) -> Result<Vec<Candidate>, ConnectionError> {
        let addresses = self.addresses().await?;
        Ok(addresses.candidates(&self.options.queue_manager)?.collect())
    }

    /// Connects to one candidate as an application would, and returns the queue manager's answer.
    ///
    /// # Errors
    /// Why the candidate cannot be reached or does not admit the client.
    pub async fn probe(&self, candidate: &Candidate) -> Result<HandshakeResponse, ClientError> {
        Ok(self.handshake(candidate).await?.identity)
    }

    /// Connects for administration: to the node of the requested queue manager if possible, otherwise to any node that answers.
    ///
    /// # Errors
    /// [`ConnectionError::Unavailable`], [`ConnectionError::Ccdt`] or [`ConnectionError::Configuration`].
    pub async fn client(&self) -> Result<Client, ConnectionError> {
        let name = self.required_name();
        // Without a channel, TLS allows only administrative calls, which any node forwards.
        let can_choose = match &self.options.route {
            Route::Ccdt(_) => true,
            Route::Url(url) => {
                url.targets().len() > 1
                    && !name.is_empty()
                    && (self.options.channel.is_some() || !url.is_secure())
            }
        };
        if can_choose {
            let admit = |candidate| {
                async move {
                    match &self.options.route {
                        Route::Ccdt(_) => Ok(self.handshake(&candidate).await?.client),
                        Route::Url(_) => self.dial_host(&candidate, name).await,
                    }
                }
                .boxed()
            };
            match self.first(None, &admit).await {
                Err(ConnectionError::Unavailable(attempts))
                    if attempts
                        .all()
                        .iter()
                        .any(|attempt| matches!(attempt.error, ClientError::Refused(_))) => {}
                result => return result,
            }
        }
        self.first(None, &|candidate| {
            async move {
                Ok(self
                    .dial(&candidate, name, None)
                    .await?
                    .with_redirect(false))
            }
            .boxed()
        })
        .await
    }

    /// Connects if the node serves queue manager `name`. It asks the health service, because a channel that does not admit the
    /// administrator would record a handshake as a refused connection.
    async fn dial_host(&self, candidate: &Candidate, name: &str) -> Result<Client, ClientError> {
        let client = self.dial(candidate, name, None).await?;
        let mut health = HealthClient::new(client.service());
        let request = HealthCheckRequest {
            service: format!("qmgr/{name}"),
        };
        let after = self.options.connect_timeout;
        match timeout(after, health.check(request)).await {
            Ok(Ok(answer)) if answer.get_ref().status() == ServingStatus::Serving => Ok(client),
            Ok(_) => Err(refusal(
                ReasonCode::Q_MGR_NOT_AVAILABLE,
                "the node does not serve this queue manager",
            )),
            Err(_) => Err(ConnectError::Timeout {
                target: client.address(),
                after,
            }
            .into()),
        }
    }

    pub(crate) fn options(&self) -> &ConnectionOptions {
        &self.options
    }

    pub(crate) fn required_name(&self) -> &str {
        self.options
            .queue_manager
            .name()
            .map_or("", |name| name.as_str())
    }

    pub(crate) fn reconnect_mode(&self, candidate: &Candidate) -> Reconnect {
        match candidate
            .entry()
            .map_or(Reconnect::Yes, |entry| entry.default_reconnect)
        {
            Reconnect::Disabled => Reconnect::Disabled,
            default => self.options.reconnect.unwrap_or(default),
        }
    }

    /// Whether another queue manager may take over from this candidate.
    pub(crate) fn can_fail_over(&self, candidate: &Candidate) -> bool {
        candidate.has_alternatives
            && self.required_name().is_empty()
            && self.reconnect_mode(candidate) == Reconnect::Yes
    }

    fn heartbeat_timeout(&self, candidate: &Candidate) -> Option<Duration> {
        let default = self
            .can_fail_over(candidate)
            .then_some(FAILOVER_HEARTBEAT_TIMEOUT);
        self.options.heartbeat_timeout.or(default)
    }

    async fn addresses(&self) -> Result<Addresses<'_>, ConnectionError> {
        let source = match &self.options.route {
            Route::Url(url) => return Ok(Addresses::Url(url)),
            Route::Ccdt(source) => source,
        };
        let loaded = source.load().await?;
        let warning = loaded.warning();
        let previous = std::mem::replace(&mut *self.warning.lock(), warning.clone());
        if let Some(warning) = warning.filter(|warning| previous.as_ref() != Some(warning)) {
            self.options
                .report(&Event::CcdtWarning(format!("CCDT {source}: {warning}")));
        }
        Ok(Addresses::Ccdt(source, loaded))
    }

    /// Runs `attempt` on each candidate until one succeeds. On a first connect, a slow attempt continues while the next starts.
    ///
    /// A reconnect tries one address at a time: the remaining nodes are busy with everybody's reconnects, and racing them would
    /// double that load and defeat the weights. The address that was `lost` comes last, since its node may be frozen.
    pub(crate) async fn first<'a, T>(
        &self,
        lost: Option<&Candidate>,
        attempt: &(impl Fn(Candidate) -> BoxFuture<'a, Result<T, ClientError>> + Sync),
    ) -> Result<T, ConnectionError> {
        if self
            .options
            .heartbeat_timeout
            .is_some_and(|timeout| timeout < HEARTBEAT_TIMEOUT_MIN)
        {
            return Err(ConnectionError::Configuration(format!(
                "the heartbeat timeout must be at least {HEARTBEAT_TIMEOUT_MIN:?}"
            )));
        }
        if let Some(credentials) = &self.options.credentials {
            credentials.authorization()?;
        }
        let addresses = self.addresses().await?;
        let learned = self.learned.lock().clone();
        let listed = addresses.candidates(&self.options.queue_manager)?;
        let mut candidates = listed.chain(learned);
        let mut running = FuturesUnordered::new();
        let (mut tried, mut failures) = (Vec::new(), Vec::new());
        let mut deferred = std::collections::VecDeque::new();
        loop {
            let next = candidates.next();
            let index = |candidate: &Candidate| candidate.entry.as_ref().map(|(index, _)| *index);
            tried.extend(next.as_ref().and_then(index));
            if next
                .as_ref()
                .zip(lost)
                .is_some_and(|(next, lost)| next.url == lost.url)
            {
                deferred.extend(next);
                continue;
            }
            let next = next.or_else(|| deferred.pop_front());
            let may_race = next.is_some() && lost.is_none();
            if let Some(candidate) = next {
                let (address, entry) = (candidate.address(), index(&candidate));
                let result = attempt(candidate);
                running.push(async move { (address, entry, result.await) });
            }
            let finished = tokio::select! {
                biased;
                finished = running.next() => finished,
                () = sleep(self.options.fallback_delay), if may_race => continue,
            };
            match finished {
                Some((_, entry, Ok(connected))) => {
                    addresses.report_failures(&tried, entry);
                    return Ok(connected);
                }
                Some((address, _, Err(error))) => failures.push(Attempt { address, error }),
                None => return Err(ConnectionError::Unavailable(Attempts(failures))),
            }
        }
    }

    /// Connects to exactly this candidate, and asks its queue manager to admit the client.
    async fn handshake(&self, candidate: &Candidate) -> Result<Admitted, ClientError> {
        let started = Instant::now();
        let client = self.dial(candidate, self.required_name(), None).await?;
        self.identify(candidate, &client, started).await
    }

    /// The connect timeout counts from `started`.
    async fn identify(
        &self,
        candidate: &Candidate,
        client: &Client,
        started: Instant,
    ) -> Result<Admitted, ClientError> {
        let after = self.options.connect_timeout;
        let handshake = async {
            match client.handshake().await {
                // A single copy may be on another node, and there is no other address to try.
                Err(error)
                    if error.reason() == ReasonCode::Q_MGR_NAME_ERROR
                        && !candidate.has_alternatives =>
                {
                    let relayed = client.clone().with_redirect(false);
                    relayed
                        .handshake()
                        .await
                        .map(|identity| (relayed, identity))
                }
                answer => answer.map(|identity| (client.clone(), identity)),
            }
        };
        let answer = timeout(after.saturating_sub(started.elapsed()), handshake.boxed()).await;
        let (client, identity) = answer.map_err(|_| ConnectError::Timeout {
            target: client.address(),
            after,
        })??;
        Ok(Admitted {
            candidate: candidate.clone(),
            client: client.with_queue_manager(&identity.queue_manager),
            identity,
        })
    }

    pub(crate) async fn dial(
        &self,
        candidate: &Candidate,
        name: &str,
        heartbeat_timeout: Option<Duration>,
    ) -> Result<Client, ClientError> {
        let options = &*self.options;
        let entry = candidate.entry();
        if let Some(problem) = entry.and_then(|entry| entry.unusable.as_ref()) {
            return Err(refusal(ReasonCode::CLIENT_CONN_ERROR, problem));
        }
        let channel = options
            .channel
            .as_ref()
            .or(entry.map(|entry| &entry.channel));
        let transport = match candidate.url.socket_path() {
            Some(path) => {
                Transport::open_unix(path, options.connect_timeout, heartbeat_timeout)
                    .boxed()
                    .await?
            }
            None => {
                let tls = candidate
                    .url
                    .is_secure()
                    .then(|| self.tls(entry, channel, name))
                    .transpose()?;
                let target = &candidate.url.targets()[0];
                Transport::open(
                    target,
                    tls.as_ref(),
                    options.connect_timeout,
                    heartbeat_timeout,
                )
                .boxed()
                .await?
            }
        };
        let group = match &options.queue_manager {
            QueueManagerSelector::Named(_) => None,
            QueueManagerSelector::Any if !candidate.has_alternatives => None,
            group => Some(group.to_string()),
        };
        let introduction =
            Introduction::new(channel, options.application.as_deref()).of_group(group.as_deref());
        let client = Client::over(transport, introduction, None)
            .with_queue_manager(name)
            .with_redirect(true);
        match &options.credentials {
            Some(credentials) => client
                .with_credentials(credentials)
                .map_err(|error| refusal(error.reason(), error)),
            None => Ok(client),
        }
    }

    fn tls(
        &self,
        entry: Option<&Entry>,
        channel: Option<&ChannelName>,
        name: &str,
    ) -> Result<ClientTls, ClientError> {
        let files = self
            .options
            .tls
            .as_ref()
            .ok_or(ClientError::NoAuthorities)?;
        let peer_name = entry.and_then(|entry| entry.peer_name.clone());
        let rule = peer_name.map_or(ServerRule::HostName, ServerRule::HostNameAndName);
        let mut tls =
            ClientTls::load_with_password(files, rule, self.options.key_password.as_ref())?;
        if let Some(spec) = entry.and_then(|entry| entry.cipher_spec) {
            tls = tls.with_cipher_spec(spec)?;
        }
        Ok(match channel {
            Some(channel) => tls.for_channel(channel.as_str(), name),
            None => tls,
        })
    }
}
