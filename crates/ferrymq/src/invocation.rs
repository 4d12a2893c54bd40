//! One run of the program: what was asked for, where the answer goes, which queue manager it is about.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ferrymq_client::{
    Admin, Client, ClientError, ConnectError, Connection, ConnectionError, ConnectionOptions,
    Connector, ReasonCode,
};
use ferrymq_types::{Timestamp, UnitOfWorkId};
use tokio::time::Instant;

use crate::cli::GlobalOptions;
use crate::context::{Destination, Environment, resolve};
use crate::failure::Failure;
use crate::output::{Output, to_stderr};
use crate::parse::Since;
use crate::printable::printable;
use crate::time_limit::{TIMEOUT_DEFAULT, TimeLimit};

/// The pause before a closed port is tried again.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Connecting ends this long before the command's deadline, so that the error can name the addresses.
const DEADLINE_MARGIN: Duration = Duration::from_millis(500);

/// Whether a closed port is tried again until the time is over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    Yes,
    No,
}

/// One run of the program.
#[derive(Debug)]
pub(crate) struct Invocation {
    pub(crate) options: GlobalOptions,
    pub(crate) environment: Environment,
    pub(crate) output: Output,
    time_limit: TimeLimit,
    /// What has been done so far, such as `2 messages put`: for the last words of a command that does not finish.
    pub(crate) done: Option<String>,
}

/// A connection to the queue manager that is meant.
#[derive(Debug)]
pub(crate) struct Connected {
    pub(crate) client: Client,
    pub(crate) destination: Destination,
}

impl Connected {
    pub(crate) fn admin(&self) -> Admin<'_> {
        self.client.admin()
    }

    /// The name of the queue manager, if it was said; else empty, which is the only one of the node.
    pub(crate) fn queue_manager(&self) -> String {
        self.queue_manager_if_said().unwrap_or_default().to_owned()
    }

    pub(crate) fn queue_manager_if_said(&self) -> Option<&str> {
        self.client.queue_manager()
    }
}

impl Invocation {
    pub(crate) fn new(
        options: GlobalOptions,
        environment: Environment,
        time_limit: TimeLimit,
    ) -> Self {
        let no_color = environment.get("NO_COLOR").is_some();
        let output = Output::new(&options, no_color);
        Self {
            options,
            environment,
            output,
            time_limit,
            done: None,
        }
    }

    pub(crate) fn time_limit(&self) -> &TimeLimit {
        &self.time_limit
    }

    /// The client for one command of several: where nobody said how long all of them may take, each has its time.
    pub(crate) fn client_for_one(&self, connected: &Connected) -> Client {
        self.client_for_longer(connected, Duration::ZERO)
    }

    /// As [`Self::client_for_one`], for a call that may take `extra` time.
    pub(crate) fn client_for_longer(&self, connected: &Connected, extra: Duration) -> Client {
        let client = connected.client.clone();
        if self.time_limit.left().is_some() || self.options.timeout.is_some() {
            client
        } else {
            client.with_timeout(Some(TIMEOUT_DEFAULT.saturating_add(extra)))
        }
    }

    /// The connection settings, with timeouts that fit into [`Invocation::patience`].
    pub(crate) fn destination(&self) -> Result<Destination, Failure> {
        let mut destination = resolve(&self.options, &self.environment)?;
        let left = self.patience();
        let options = &mut destination.options;
        options.connect_timeout = options.connect_timeout.min(left / 4 * 3);
        options.fallback_delay = options.fallback_delay.min(left / 10);
        if !self.output.is_quiet() {
            destination.options = destination.options.on_event(|event| {
                to_stderr(&format!("ferrymq: {}", printable(&event.to_string())))
            });
        }
        Ok(destination)
    }

    /// How long connecting may take.
    fn patience(&self) -> Duration {
        self.time_limit
            .left()
            .unwrap_or(TIMEOUT_DEFAULT)
            .min(TIMEOUT_DEFAULT)
    }

    /// Connects for administration, without reconnect. With [`Retry::Yes`] a closed port is tried again.
    pub(crate) async fn connect(&mut self, retry: Retry) -> Result<Connected, Failure> {
        let connect = |options| async { Connector::new(options).client().await };
        let (client, destination) = Box::pin(self.when_listening(retry, connect)).await?;
        Ok(Connected {
            client: client.with_timeout(self.time_limit.left()),
            destination,
        })
    }

    /// As [`Invocation::connect`], for messaging calls, which a standby replica does not forward.
    pub(crate) async fn connect_active(&mut self, retry: Retry) -> Result<Connected, Failure> {
        let connect = |options| async { Connector::new(options).active_client().await };
        let (client, destination) = Box::pin(self.when_listening(retry, connect)).await?;
        Ok(Connected {
            client: client.with_timeout(self.time_limit.left()),
            destination,
        })
    }

    /// Opens a reconnecting connection for messaging.
    pub(crate) async fn open(&mut self) -> Result<(Connection, Destination), Failure> {
        Box::pin(self.when_listening(Retry::Yes, Connection::connect)).await
    }

    /// Waits for a node that is starting, as in `ferrymq dev & ferrymq put`.
    async fn when_listening<T, F: Future<Output = Result<T, ConnectionError>>>(
        &mut self,
        retry: Retry,
        connect: impl Fn(ConnectionOptions) -> F,
    ) -> Result<(T, Destination), Failure> {
        let mut destination = self.destination()?;
        let patience = self.patience();
        let started = Instant::now();
        let mut said = false;
        let mut result = connect(destination.options.clone()).await;
        loop {
            let error = match result {
                Ok(connected) => return Ok((connected, destination)),
                Err(error) => error,
            };
            let left = patience.saturating_sub(started.elapsed() + DEADLINE_MARGIN);
            if retry == Retry::No || left.is_zero() {
                return Err(error.into());
            }
            let tried = destination.options.route.to_string();
            if destination.is_guess {
                destination = self.destination()?;
            }
            if destination.options.route.to_string() != tried {
                // `ferrymq dev` has written its context, so the error is about a route that no longer applies.
            } else if !may_be_starting(&error) {
                return Err(error.into());
            } else if !said && self.output.is_text() && started.elapsed() > DEADLINE_MARGIN {
                said = true;
                self.output
                    .remark(&format!("waiting for the queue manager: {error}"));
            }
            let again = connect(destination.options.clone());
            let again = async {
                tokio::time::sleep(RETRY_INTERVAL).await;
                again.await
            };
            result = tokio::time::timeout(left, again)
                .await
                .unwrap_or(Err(error));
        }
    }
}

/// Whether an address is closed or silent, and no queue manager has refused the client.
fn may_be_starting(error: &ConnectionError) -> bool {
    let ConnectionError::Unavailable(attempts) = error else {
        return false;
    };
    let is_silent = |error: &ClientError| matches!(error, ClientError::Connect(cause) if matches!(**cause, ConnectError::Timeout { .. }));
    let mut errors = attempts.all().iter().map(|attempt| &attempt.error);
    error.reason() == ReasonCode::HOST_NOT_AVAILABLE
        && errors.any(|error| error.is_connection_refused() || is_silent(error))
}

/// Where `--since` begins, in milliseconds since 1970.
pub(crate) fn since_ms(since: Option<Since>) -> Result<Option<u64>, Failure> {
    let at = since.map(|since| since.at(now())).transpose();
    Ok(at.map_err(Failure::Usage)?.map(Timestamp::as_millis))
}

/// The time now.
pub(crate) fn now() -> Timestamp {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    Timestamp::from_millis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// An id for a unit of work that nobody used before.
pub(crate) fn fresh_unit_of_work_id() -> Result<UnitOfWorkId, Failure> {
    let mut bytes = [0; UnitOfWorkId::LENGTH];
    getrandom::fill(&mut bytes)
        .map_err(|error| Failure::System(format!("cannot generate random numbers: {error}")))?;
    Ok(UnitOfWorkId::new(bytes))
}
