//! A connection that survives the loss of its queue manager.
//!
//! A `Link` is one session with one queue manager. A background task replaces a lost link and reopens the handles; calls wait
//! for it. A call that changes nothing durable is simply repeated. A put or commit is repeated only after its own queue manager
//! has confirmed that it did not take effect, and never will. A uniform cluster can ask for a link to be replaced while it
//! works; `balancing` and `gate` do that between transactions.

mod backoff;
mod balancing;
mod consumer;
mod exchanges;
mod gate;
mod handle;
mod homes;
mod in_doubt;
mod link;
mod put;
mod request_reply;
mod requests;
mod supervisor;
mod transaction;
mod watchdog;

use std::sync::Arc;

use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::{Client, ClientError, ConnectionError, ConnectionOptions, Connector};
use handle::Registry;
use link::Link;

pub use consumer::MessageConsumer;
pub use handle::{QueueHandle, SubscriptionHandle};
pub use in_doubt::{InDoubt, Outcome};
pub use put::Receipt;
pub use request_reply::RequestHandle;
pub use requests::{Get, Put};
pub use transaction::Transaction;

/// The current link, or the error that closed the connection for good.
type State = Result<Arc<Link>, ConnectionError>;

/// A reconnecting connection to a queue manager. Clones and handles share it, and it closes when the last of them is dropped.
///
/// Calls wait while the client reconnects. A put, get or commit whose future is dropped may still take effect.
///
/// A connection to a group (`*NAME`) of a uniform cluster may be moved to another member between transactions. It also goes
/// to the home of a subscription or an ordered queue. If that would lose work, the call fails with 9022.
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// use ferrymq_client::{Connection, ConnectionOptions, Put};
///
/// let mut options = ConnectionOptions::from_env()?;
/// options.queue_manager = "QM2".parse()?;
/// let connection = Connection::connect(options).await?;
/// let order = Put::queue("ORDERS").text("order 1001").property("region", "EU");
/// connection.put(order.persistent()).await?;
/// connection.close().await;
/// # Ok(()) }
/// ```
#[derive(Debug, Clone)]
pub struct Connection {
    state: watch::Sender<State>,
    handles: Arc<Registry>,
    supervisor: Arc<AbortOnDropHandle<()>>,
}

impl Connection {
    /// Connects as the environment says; see [`ConnectionOptions::from_env`].
    ///
    /// # Errors
    /// As [`Connection::connect`].
    pub async fn from_env() -> Result<Self, ConnectionError> {
        Self::connect(ConnectionOptions::from_env()?).await
    }

    /// Connects to the first queue manager of the route that admits the client. Each address is tried once.
    ///
    /// # Errors
    /// [`ConnectionError::Unavailable`] with each address and its failure, [`ConnectionError::Ccdt`] or
    /// [`ConnectionError::Configuration`].
    pub async fn connect(options: ConnectionOptions) -> Result<Self, ConnectionError> {
        let connector = Connector::new(options);
        let link = Link::establish(&connector, None).await?;
        let state = watch::Sender::new(Ok(link.clone()));
        let handles = Arc::<Registry>::default();
        let task = tokio::spawn(supervisor::run(
            connector,
            link,
            handles.clone(),
            state.clone(),
        ));
        Ok(Self {
            state,
            handles,
            supervisor: Arc::new(AbortOnDropHandle::new(task)),
        })
    }

    /// The queue manager that serves the connection; `None` while it is reconnecting or closed.
    #[must_use]
    pub fn queue_manager(&self) -> Option<String> {
        self.live_link().map(|link| link.queue_manager().to_owned())
    }

    /// The current low-level client, for calls that this type does not offer. That client does not reconnect.
    ///
    /// # Errors
    /// The error that closed the connection.
    pub async fn client(&self) -> Result<Client, ConnectionError> {
        Ok(self.link().await?.client.clone())
    }

    /// Closes the connection for all clones, and waits until the queue manager has backed out open transactions and closed
    /// the handles.
    pub async fn close(self) {
        self.supervisor.abort();
        let closed = ClientError::Broken("the application closed it".to_owned());
        if let Ok(link) = self.state.send_replace(Err(closed.into())) {
            link.session.finish().await;
        }
    }

    fn live_link(&self) -> Option<Arc<Link>> {
        self.state
            .borrow()
            .as_ref()
            .ok()
            .filter(|link| !link.is_lost())
            .cloned()
    }

    /// Waits for a link that is not known to be lost.
    async fn link(&self) -> State {
        let mut state = self.state.subscribe();
        let ready = state
            .wait_for(|state| !state.as_ref().is_ok_and(|link| link.is_lost()))
            .await;
        ready.expect("this connection holds a sender").clone()
    }
}
