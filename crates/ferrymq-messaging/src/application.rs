//! The application API: admit, open, put, consume with credit, settle, commit. It holds every rule for applications that is not the
//! engine's: authority, limits, put tokens and strict commit. It knows no protocol, and a listener only translates to and from it.
//!
//! [`Applications::admit`] and [`Applications::connect`] give a [`Caller`]. That makes single calls, or starts a session, which takes
//! [`Call`]s and gives [`Answer`]s.

mod answer;
mod branches;
mod call;
mod caller;
mod gate;
mod message_token;
mod ownership;
mod put;
mod read;
mod receipts;
mod session;
mod single_get;
mod subscriptions;
mod unit_ids;
mod user_id;

use std::net::SocketAddr;
use std::sync::Arc;

use ferrymq_cluster::replication::Replication;
use ferrymq_engine::Failure;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_runtime::failures::{call_error, selector};
use ferrymq_runtime::security::{self, Arrival, Client, Security};
use ferrymq_types::{QueueName, ReasonCode};

pub use answer::{Answer, Found};
pub(crate) use answer::{Shown, pauses_readers};
pub use call::{Call, ConsumeCall, OpenCall, PutCall, ReadCall, SettleCall, Wait};
pub use caller::Caller;
pub(crate) use caller::{Outcome, object_name};
pub use ferrymq_cluster::homes::put_search::PutState;
pub(crate) use read::Browser;
pub use receipts::Receipts;
pub use session::{AnswerSource, CallSink, End, SessionOptions};
use unit_ids::UnscopedIds;

/// How errors name the options of a call. A listener supplies the names of its protocol.
#[derive(Debug)]
pub struct OptionNames {
    pub(crate) delivery_delay: &'static str,
    pub(crate) length_limit: &'static str,
    pub(crate) settle_mode: &'static str,
    pub queue_manager_id: &'static str,
}

impl OptionNames {
    pub const PLAIN: Self = Self {
        delivery_delay: "the delivery delay",
        length_limit: "the client's length limit",
        settle_mode: "explicit settlement",
        queue_manager_id: "the queue manager id",
    };
}

/// Admits the applications of one listener.
#[derive(Debug, Clone)]
pub struct Applications {
    security: Arc<Security>,
    replication: Arc<Replication>,
    unscoped_ids: Arc<UnscopedIds>,
    option_names: &'static OptionNames,
}

/// An application that may use a queue manager.
#[derive(Debug)]
pub struct Admitted {
    pub queue_manager: QueueManagerHandle,
    pub(crate) client: Client,
    /// The group that it has asked for, such as `*ANY`; `*` if it has no name and several addresses. The listener sets it.
    pub(crate) group: Option<String>,
    /// The name that it gives for its machine or pod. The listener sets it.
    pub(crate) host: Option<String>,
    /// Identifies its network connection, if it has one.
    address: Option<SocketAddr>,
}

impl Applications {
    pub fn new(
        security: Arc<Security>,
        replication: Arc<Replication>,
        option_names: &'static OptionNames,
    ) -> Self {
        Self {
            security,
            replication,
            unscoped_ids: Arc::default(),
            option_names,
        }
    }

    /// Admits an application to a queue manager. An empty name means the node's own, if that is unambiguous.
    ///
    /// # Errors
    /// 2058 for an unknown queue manager, 2059 or 2543 if it does not run here, 2035, or 2537 if the channel is full or stopped.
    pub fn admit(&self, name: &str, arrival: Arrival<'_>) -> Result<Admitted, CallError> {
        let queue_manager = self.replication.queue_manager(name)?;
        let address = arrival.peer.map(|peer| peer.address);
        let client = security::authorize_client(&self.security, &queue_manager, arrival)?;
        Ok(Admitted {
            queue_manager,
            client,
            group: None,
            host: None,
            address: address.filter(|address| address.port() != 0),
        })
    }

    /// Connects an admitted application to the engine.
    pub async fn connect(&self, admitted: Admitted) -> Result<Caller, CallError> {
        let (handle, client) = (admitted.queue_manager, admitted.client);
        // In this order: a deletion closes the queue manager first, and then counts.
        let counted = handle.count_caller();
        if self.replication.host().is_closed(&handle.objects()) {
            let closed = ReasonCode::Q_MGR_NOT_AVAILABLE.into();
            return Err(call_error(closed, handle.name()));
        }
        let mut connection = handle.connect();
        connection.share_turns_with(admitted.address);
        let unit_ids = self
            .unscoped_ids
            .scope(&connection, &client.asker.user.name)
            .await
            .map_err(|failure| call_error(failure, handle.name()))?;
        connection.introduce_once(&client.asker.application);
        Ok(Caller {
            connection,
            client,
            group: admitted.group,
            host: admitted.host,
            unit_ids,
            ownership: ownership::Ownership::new(),
            option_names: self.option_names,
            _counted: counted,
            replication: self.replication.clone(),
            ties: gate::Ties::default(),
        })
    }
}

/// A failure about a queue, if the call names one.
pub(crate) fn failed(reason: ReasonCode, queue: Option<&QueueName>) -> Failure {
    Failure::new(reason, queue.map(ToString::to_string))
}
