//! Connection settings, and reading them from environment variables.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;

use ferrymq_tls::{ClientFiles, KeyPassword, RevocationPolicy};
use ferrymq_transport::Target;
use ferrymq_types::ChannelName;

use crate::ccdt::{PORT_DEFAULT, target};
use crate::{
    CcdtSource, ClientError, ConnectionError, Credentials, QueueManagerSelector, ServerUrl,
};

/// The address used when no variable names one: that of `ferrymq dev`.
const URL_DEFAULT: &str = "http://127.0.0.1:1414";

/// Connections with the same options that start to reconnect at once. Many more TLS handshakes would starve the heartbeats.
const RECONNECTS_MAX: usize = 32;

/// How long a reconnect keeps its turn, so that a silent address does not block the pool.
const RECONNECT_TURN: Duration = Duration::from_secs(1);

/// How queue managers are found.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Route {
    /// Fixed addresses, tried in order.
    Url(ServerUrl),
    /// A client channel definition table.
    Ccdt(CcdtSource),
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Url(url) => write!(f, "{url}"),
            Self::Ccdt(source) => write!(f, "CCDT {source}"),
        }
    }
}

/// Whether a lost connection is replaced. MQSC `DEFRECON`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reconnect {
    /// To any queue manager that the name or group selects.
    Yes,
    /// Only to the same queue manager.
    QueueManager,
    /// No. In a CCDT: unless the application asks for it.
    No,
    /// No. In a CCDT: even if the application asks for it.
    Disabled,
}

impl Reconnect {
    pub(crate) fn is_enabled(self) -> bool {
        matches!(self, Self::Yes | Self::QueueManager)
    }
}

/// A change that an application may want to log.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Event {
    /// The connection is lost, and the client is looking for another.
    Reconnecting {
        /// The queue manager that was lost.
        queue_manager: String,
        /// How it was lost.
        cause: ClientError,
    },
    /// The connection is usable again.
    Reconnected {
        /// The queue manager that serves it now.
        queue_manager: String,
        /// Its address.
        address: String,
    },
    /// The CCDT could not be refreshed or cached.
    CcdtWarning(String),
    /// The connection has moved to another member of its uniform cluster. No call was affected.
    Moved {
        /// The queue manager that serves it now.
        queue_manager: String,
        /// Its address.
        address: String,
    },
    /// The connection was asked to move and stays, because it cannot use the target.
    MoveFailed {
        /// The target.
        queue_manager: String,
        /// Why it cannot be used.
        cause: ClientError,
    },
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reconnecting {
                queue_manager,
                cause,
            } => write!(f, "{queue_manager}: {}; reconnecting", cause.with_causes()),
            Self::Reconnected {
                queue_manager,
                address,
            } => write!(f, "reconnected to {queue_manager} at {address}"),
            Self::CcdtWarning(text) => f.write_str(text),
            Self::Moved {
                queue_manager,
                address,
            } => write!(f, "moved to {queue_manager} at {address}"),
            Self::MoveFailed {
                queue_manager,
                cause,
            } => write!(f, "cannot move to {queue_manager}: {}", cause.with_causes()),
        }
    }
}

#[derive(Clone)]
struct EventHandler(Arc<dyn Fn(&Event) + Send + Sync>);

impl fmt::Debug for EventHandler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EventHandler")
    }
}

/// The settings of a [`Connection`](crate::Connection) or [`Connector`](crate::Connector).
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ConnectionOptions {
    /// How queue managers are found.
    pub route: Route,
    /// The queue manager or group. Default: blank.
    pub queue_manager: QueueManagerSelector,
    /// The server-connection channel. It replaces that of a CCDT entry.
    pub channel: Option<ChannelName>,
    /// Certificates, read again at each reconnect. Required for TLS.
    pub tls: Option<ClientFiles>,
    /// The password of an encrypted key or a PKCS#12 file.
    pub key_password: Option<KeyPassword>,
    /// A password or token.
    pub credentials: Option<Credentials>,
    /// `PutApplName`. Default: the name of the executable.
    pub application: Option<String>,
    /// Default: as the CCDT entry says, otherwise [`Reconnect::Yes`].
    pub reconnect: Option<Reconnect>,
    /// How long one address may take to admit the client. Default: 10 s.
    pub connect_timeout: Duration,
    /// On the first connect: how long an address may be silent before the next one is tried in parallel. Default: 2 s.
    pub fallback_delay: Duration,
    /// How long a lost connection is retried before calls fail with 2556. Default: 30 minutes.
    pub reconnect_timeout: Duration,
    /// How long a node may be silent before it counts as frozen. Default: 2 s if the client can reconnect to another
    /// queue manager, otherwise 20 s.
    pub heartbeat_timeout: Option<Duration>,
    /// How long a put or commit whose answer was lost waits for its queue manager before it is reported in doubt.
    /// Default: 0.5 s if its node has failed and another queue manager can take over, otherwise `restart_timeout`.
    pub in_doubt_timeout: Option<Duration>,
    /// How long a restart may take before lost answers are in doubt; see `in_doubt_timeout`. Default: 20 s.
    pub restart_timeout: Duration,
    event_handler: Option<EventHandler>,
    /// Shared by clones, so that the connections of a pool take turns.
    reconnects: Arc<Semaphore>,
}

impl ConnectionOptions {
    /// The variables that choose the route, in order of precedence.
    pub const ROUTE_VARIABLES: [&str; 5] = [
        "FERRYMQ_URL",
        "MQSERVER",
        "MQCCDTURL",
        "MQCHLLIB",
        "MQCHLTAB",
    ];

    /// The defaults for a route.
    #[must_use]
    pub fn new(route: Route) -> Self {
        let program = std::env::current_exe().unwrap_or_default();
        Self {
            route,
            queue_manager: QueueManagerSelector::Any,
            channel: None,
            tls: None,
            key_password: None,
            credentials: None,
            application: program
                .file_name()
                .map(|name| name.to_string_lossy().chars().take(28).collect()),
            reconnect: None,
            connect_timeout: Duration::from_secs(10),
            fallback_delay: Duration::from_secs(2),
            reconnect_timeout: Duration::from_secs(30 * 60),
            heartbeat_timeout: None,
            in_doubt_timeout: None,
            restart_timeout: Duration::from_secs(20),
            event_handler: None,
            reconnects: Arc::new(Semaphore::new(RECONNECTS_MAX)),
        }
    }

    /// Reads the [route variables](Self::ROUTE_VARIABLES), `FERRYMQ_QMGR`, `FERRYMQ_CHANNEL`, `FERRYMQ_CA`, `FERRYMQ_CERT`,
    /// `FERRYMQ_KEY`, `FERRYMQ_KEY_PASSWORD_FILE`, `FERRYMQ_USER`, `FERRYMQ_PASSWORD_FILE` and `FERRYMQ_TOKEN_FILE`.
    ///
    /// # Errors
    /// [`ConnectionError::Configuration`] (2278) for a value that is malformed or lacks its counterpart.
    pub fn from_env() -> Result<Self, ConnectionError> {
        Self::from_variables(|name| std::env::var(name).ok())
    }

    /// As [`from_env`](Self::from_env), with the values from `lookup`. An empty value counts as unset.
    ///
    /// # Errors
    /// As [`from_env`](Self::from_env).
    pub fn from_variables(
        lookup: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, ConnectionError> {
        let variables = Variables(&lookup);
        let (route, channel) = variables.route()?;
        let key_password = variables
            .get("FERRYMQ_KEY_PASSWORD_FILE")
            .map(|path| KeyPassword::from_file(Path::new(&path)));
        Ok(Self {
            channel,
            queue_manager: variables.parse("FERRYMQ_QMGR")?.unwrap_or_default(),
            tls: variables.tls()?,
            key_password: key_password.transpose().map_err(ClientError::from)?,
            credentials: variables
                .credentials()?
                .map(Credentials::read_if_pipe)
                .transpose()?,
            ..Self::new(route)
        })
    }

    /// Calls `handler` for each [`Event`]. It must not block.
    #[must_use]
    pub fn on_event(mut self, handler: impl Fn(&Event) + Send + Sync + 'static) -> Self {
        self.event_handler = Some(EventHandler(Arc::new(handler)));
        self
    }

    /// Runs one round of reconnect attempts when its turn comes.
    pub(crate) async fn paced<T>(&self, round: impl Future<Output = T>) -> T {
        let mut round = Box::pin(round);
        let turn = self.reconnects.acquire().await;
        if let Ok(result) = tokio::time::timeout(RECONNECT_TURN, &mut round).await {
            return result;
        }
        drop(turn);
        round.await
    }

    pub(crate) fn report(&self, event: &Event) {
        if let Some(EventHandler(handler)) = &self.event_handler {
            handler(event);
        }
    }
}

fn invalid(cause: impl fmt::Display) -> ConnectionError {
    ConnectionError::Configuration(cause.to_string())
}

struct Variables<'a>(&'a dyn Fn(&str) -> Option<String>);

impl Variables<'_> {
    fn get(&self, name: &str) -> Option<String> {
        (self.0)(name).filter(|value| !value.is_empty())
    }

    fn parse<T: FromStr<Err: fmt::Display>>(
        &self,
        name: &str,
    ) -> Result<Option<T>, ConnectionError> {
        let parse = |value: String| {
            value
                .parse()
                .map_err(|error| invalid(format!("{name} {value:?}: {error}")))
        };
        self.get(name).map(parse).transpose()
    }

    fn route(&self) -> Result<(Route, Option<ChannelName>), ConnectionError> {
        let url = self.get("FERRYMQ_URL");
        if url.is_none() {
            if let Some(server) = self.get("MQSERVER") {
                return self.mqserver(&server);
            }
            if let Some(source) = self.ccdt()? {
                return Ok((Route::Ccdt(source), None));
            }
        }
        let url = url
            .as_deref()
            .unwrap_or(URL_DEFAULT)
            .parse()
            .map_err(invalid)?;
        Ok((Route::Url(url), self.parse("FERRYMQ_CHANNEL")?))
    }

    /// `MQSERVER` has no TLS settings, so TLS is used if there are authorities to trust.
    fn mqserver(&self, text: &str) -> Result<(Route, Option<ChannelName>), ConnectionError> {
        let (channel, addresses) = split_mqserver(text).ok_or_else(|| {
            invalid(format!(
                "MQSERVER {text:?}: expected CHANNEL/TCP/host(port)[,host(port)...]"
            ))
        })?;
        let scheme = if self.get("FERRYMQ_CA").is_some() {
            "https"
        } else {
            "http"
        };
        let url = format!("{scheme}://{}", addresses.join(",")).parse();
        let url = url.map_err(|_| {
            invalid(format!(
                "MQSERVER {text:?}: another machine needs TLS; set FERRYMQ_CA"
            ))
        })?;
        Ok((Route::Url(url), Some(channel)))
    }

    fn ccdt(&self) -> Result<Option<CcdtSource>, ConnectionError> {
        let location = match ["MQCCDTURL", "MQCHLLIB", "MQCHLTAB"].map(|name| self.get(name)) {
            [Some(location), ..] | [None, None, Some(location)] => location,
            [None, Some(_), Some(file)]
                if Path::new(&file).is_absolute() && Path::new(&file).exists() =>
            {
                file
            }
            [None, Some(directory), file] => {
                format!(
                    "{}/{}",
                    directory.trim_end_matches('/'),
                    file.as_deref()
                        .unwrap_or("AMQCLCHL.TAB")
                        .trim_start_matches('/')
                )
            }
            [None, None, None] => return Ok(None),
        };
        let mut source = CcdtSource::new(&location)?;
        if let Some(authorities) = self.get("FERRYMQ_CA") {
            source = source.trusting(authorities);
        }
        let directory = |name| {
            self.get(name)
                .map(PathBuf::from)
                .filter(|path| path.is_absolute())
        };
        if let Some(cache) =
            directory("XDG_CACHE_HOME").or_else(|| Some(directory("HOME")?.join(".cache")))
        {
            source = source.cached_in(cache.join("ferrymq/ccdt"));
        }
        Ok(Some(source))
    }

    fn tls(&self) -> Result<Option<ClientFiles>, ConnectionError> {
        let certificate_and_key = match (self.get("FERRYMQ_CERT"), self.get("FERRYMQ_KEY")) {
            (Some(certificate), Some(key)) => Some((certificate.into(), key.into())),
            (None, None) => None,
            _ => {
                return Err(invalid(
                    "a certificate and its key go together: --cert and --key (FERRYMQ_CERT, FERRYMQ_KEY)",
                ));
            }
        };
        Ok(self.get("FERRYMQ_CA").map(|authorities| ClientFiles {
            certificate_and_key,
            authorities: authorities.into(),
            revocation_lists: Vec::new(),
            revocation: RevocationPolicy::default(),
        }))
    }

    fn credentials(&self) -> Result<Option<Credentials>, ConnectionError> {
        match [
            "FERRYMQ_USER",
            "FERRYMQ_PASSWORD_FILE",
            "FERRYMQ_TOKEN_FILE",
        ]
        .map(|name| self.get(name))
        {
            [None, None, token] => Ok(token.map(Credentials::token_file)),
            [Some(user), Some(file), None] => Ok(Some(Credentials::password_file(user, file))),
            [.., Some(_)] => Err(invalid(
                "give either a token file or a user and password, not both",
            )),
            [.., None] => Err(invalid(
                "a user and a password go together: --user and --password-file (FERRYMQ_USER, FERRYMQ_PASSWORD_FILE)",
            )),
        }
    }
}

/// Parses one `host` or `host(port)`.
pub(super) fn parse_connection_name(text: &str) -> Option<Target> {
    let (host, port) = match text.trim().split_once('(') {
        Some((host, port)) => (host, port.strip_suffix(')')?.trim().parse().ok()?),
        None => (text, PORT_DEFAULT),
    };
    target(host.trim(), port)
}

/// The channel, whose name may contain slashes, and each `host:port`.
fn split_mqserver(text: &str) -> Option<(ChannelName, Vec<String>)> {
    let (start, list) = text.trim().rsplit_once('/')?;
    let (channel, _) = start
        .rsplit_once('/')
        .filter(|(_, transport)| transport.eq_ignore_ascii_case("TCP"))?;
    let address = |text| Some(parse_connection_name(text)?.to_string());
    Some((
        channel.parse().ok()?,
        list.split(',').map(address).collect::<Option<_>>()?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn route_variables_have_an_order_of_precedence() {
        let variables = [
            ("FERRYMQ_URL", "unix:/run/mq", "unix:/run/mq"),
            ("MQSERVER", "A/TCP/localhost", "http://localhost:1414"),
            ("MQCCDTURL", "file:/a.json", "CCDT /a.json"),
            (
                "MQCHLLIB",
                "https://mq.example/",
                "CCDT https://mq.example/b.json",
            ),
            ("MQCHLTAB", "b.json", "CCDT b.json"),
            ("MQSERVER", "", URL_DEFAULT),
        ];
        for (index, (_, _, route)) in variables.iter().enumerate() {
            let lookup = |name: &str| {
                variables[index..]
                    .iter()
                    .find(|set| set.0 == name)
                    .map(|set| set.1.to_owned())
            };
            assert_eq!(
                ConnectionOptions::from_variables(lookup)
                    .unwrap()
                    .route
                    .to_string(),
                *route
            );
        }
    }
}
