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
mod session;
mod single_get;
mod subscriptions;
mod unit_ids;
mod user_id;

use std::net::SocketAddr;
use std::sync::Arc;

use ferrymq_engine::Failure;
use ferrymq_proto::status::CallError;
use ferrymq_selector::Selector;
use ferrymq_types::{QueueManagerName, QueueName, ReasonCode};

use crate::engine_thread::handle::QueueManagerHandle;
pub(crate) use crate::homes::put_search::PutState;
use crate::replication::Replication;
use crate::security::{self, Arrival, Client, Security};
pub(crate) use answer::{Answer, Found, Shown, pauses_readers};
pub(crate) use branches::list_branches;
pub(crate) use call::{Call, ConsumeCall, OpenCall, PutCall, ReadCall, SettleCall, Wait};
pub(crate) use caller::{Caller, Outcome, object_name};
pub(crate) use read::Browser;
pub(crate) use session::{AnswerSource, CallSink, End, SessionOptions};
use unit_ids::UnscopedIds;

/// How errors name the options of a call. A listener supplies the names of its protocol.
#[derive(Debug)]
pub(crate) struct OptionNames {
    pub(crate) delivery_delay: &'static str,
    pub(crate) length_limit: &'static str,
    pub(crate) settle_mode: &'static str,
    pub(crate) queue_manager_id: &'static str,
}

impl OptionNames {
    pub(crate) const PLAIN: Self = Self {
        delivery_delay: "the delivery delay",
        length_limit: "the client's length limit",
        settle_mode: "explicit settlement",
        queue_manager_id: "the queue manager id",
    };
}

/// Admits the applications of one listener.
#[derive(Debug, Clone)]
pub(crate) struct Applications {
    security: Arc<Security>,
    replication: Arc<Replication>,
    unscoped_ids: Arc<UnscopedIds>,
    option_names: &'static OptionNames,
}

/// An application that may use a queue manager.
#[derive(Debug)]
pub(crate) struct Admitted {
    pub(crate) queue_manager: QueueManagerHandle,
    pub(crate) client: Client,
    /// The group that it has asked for, such as `*ANY`; `*` if it has no name and several addresses. The listener sets it.
    pub(crate) group: Option<String>,
    /// Identifies its network connection, if it has one.
    address: Option<SocketAddr>,
}

impl Applications {
    pub(crate) fn new(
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
    pub(crate) fn admit(&self, name: &str, arrival: Arrival<'_>) -> Result<Admitted, CallError> {
        let queue_manager = self.replication.queue_manager(name)?;
        let address = arrival.peer.map(|peer| peer.address);
        let client = security::authorize_client(&self.security, &queue_manager, arrival)?;
        Ok(Admitted {
            queue_manager,
            client,
            group: None,
            address: address.filter(|address| address.port() != 0),
        })
    }

    /// Connects an admitted application to the engine.
    pub(crate) async fn connect(&self, admitted: Admitted) -> Result<Caller, CallError> {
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
            unit_ids,
            ownership: ownership::Ownership::new(),
            option_names: self.option_names,
            _counted: counted,
            replication: self.replication.clone(),
            ties: gate::Ties::default(),
            queue_managers: self.replication.queue_managers().clone(),
        })
    }
}

/// A failure of the engine, as a caller sees it.
pub(crate) fn call_error(failure: Failure, queue_manager: &QueueManagerName) -> CallError {
    let reason = failure.reason;
    let (object, text) = (failure.object, failure.explanation);
    let mut error = CallError::new(reason, object, Some(queue_manager.to_string()));
    let of_selector = [
        ReasonCode::SELECTOR_SYNTAX_ERROR,
        ReasonCode::SELECTOR_ALWAYS_FALSE,
        ReasonCode::SELECTION_STRING_ERROR,
    ];
    // The object of these is the parser's explanation, and clients show the text.
    if let Some(explanation) = &error.object
        && of_selector.contains(&error.reason)
    {
        error.text = format!("{}: {explanation}", error.text);
    } else if let Some(text) = text {
        error.text = text;
    } else if error.reason == ReasonCode::DATA_LENGTH_ERROR {
        "the message is longer than MAXMSGL of the client's channel, or its chunks exceed the length that was announced".clone_into(&mut error.text);
    }
    error
}

/// Parses a selector; empty is none. What is wrong with one is told as the object concerned.
pub(crate) fn selector(text: &str) -> Result<Option<Arc<Selector>>, Failure> {
    if text.is_empty() {
        return Ok(None);
    }
    match Selector::parse_for_consumer(text) {
        Ok(selector) => Ok(Some(Arc::new(selector))),
        Err(error) => Err(Failure::new(
            error.reason(),
            Some(format!("selector {error}")),
        )),
    }
}

/// A failure about a queue, if the call names one.
pub(crate) fn failed(reason: ReasonCode, queue: Option<&QueueName>) -> Failure {
    Failure::new(reason, queue.map(ToString::to_string))
}
