//! Authenticated connections to other nodes.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::{Extensions, Request, Response, Status};

use ferrymq_proto::replica_v1 as pb;
use ferrymq_proto::replica_v1::replica_service_client::ReplicaServiceClient;
use ferrymq_store::with_cause;

use super::answer::Answer;
use super::batch::Control;
use super::heartbeat::LastTime;
use super::wire::{Address, MESSAGE_BYTES_MAX};
use crate::platform::{Activity, Channel, connect};
use crate::transport::Transport;

/// How long a node has to describe its replica, connecting included.
pub(super) const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(2);

type Opening = Shared<BoxFuture<'static, Result<Channel, String>>>;

/// One connection to a node. It is opened on first use and again after a failure.
#[derive(Debug)]
pub(super) struct Link {
    transport: Arc<dyn Transport>,
    node: u64,
    connection: Mutex<Option<Opening>>,
    last_call: LastTime,
    /// `None` on a shared link, where the traffic of other calls must not extend a time limit.
    activity: Option<Activity>,
}

impl Link {
    /// Connects in a task, so that callers with short time limits do not restart the handshake.
    fn open(&self) -> Opening {
        let mut connection = self.connection.lock();
        let opening = connection.get_or_insert_with(|| {
            let activity = self.activity.clone().unwrap_or_default();
            let task = tokio::spawn(activity.watch(connect(&*self.transport, self.node)));
            let opened = task.map(|joined| match joined {
                Ok(connected) => connected.map_err(|error| with_cause(error.as_ref())),
                Err(error) => Err(error.to_string()),
            });
            opened.boxed().shared()
        });
        opening.clone()
    }

    /// Makes the next call use a new connection. Calls in progress keep the old one.
    pub(super) fn reset(&self) {
        *self.connection.lock() = None;
    }

    pub(super) fn close_if_unused_for(&self, time: Duration) {
        if !self.last_call.is_within(time) {
            self.reset();
        }
    }

    /// Makes one call to a replica. The error is a sentence for operators.
    pub(super) async fn call<M, R, F>(
        &self,
        address: &Address,
        timeout: Duration,
        message: M,
        method: impl FnOnce(ReplicaServiceClient<Channel>, Request<M>) -> F,
    ) -> Result<R, String>
    where
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let call = self.call_node(message, |channel, request| async move {
            let client =
                ReplicaServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
            let (headers, extensions, message) = request.into_parts();
            let request = Request::from_parts(address.add_to(headers)?, extensions, message);
            method(client, request).await
        });
        self.wait(timeout, std::pin::pin!(call)).await?
    }

    /// Waits for `timeout`, and longer while a dedicated link moves data.
    pub(super) async fn wait<T>(
        &self,
        timeout: Duration,
        answer: impl Future<Output = T>,
    ) -> Result<T, String> {
        let result = match &self.activity {
            Some(activity) => activity.timeout(timeout, answer).await,
            None => tokio::time::timeout(timeout, answer).await,
        };
        result.map_err(|_| self.timed_out(timeout))
    }

    /// When a dedicated link last moved data.
    pub(super) fn last_progress(&self) -> Option<Instant> {
        self.activity.as_ref().map(Activity::last_progress)
    }

    /// Makes one call to the node, without a time limit.
    pub(super) async fn call_node<M, R, F>(
        &self,
        message: M,
        method: impl FnOnce(Channel, Request<M>) -> F,
    ) -> Result<R, String>
    where
        F: Future<Output = Result<Response<R>, Status>>,
    {
        self.last_call.set(Instant::now());
        let channel = self.open().await.inspect_err(|_| self.reset())?;
        let headers = self.transport.headers(self.node);
        let headers = headers.map_err(|status| self.failed(&status))?;
        let request = Request::from_parts(headers, Extensions::new(), message);
        match method(channel, request).await {
            Ok(response) => Ok(response.into_inner()),
            Err(status) => Err(self.failed(&status)),
        }
    }

    /// Describes a failed call, and drops the connection if that is the cause.
    pub(super) fn failed(&self, status: &Status) -> String {
        match status.source() {
            Some(cause) => {
                self.reset();
                format!("connection lost: {}", with_cause(cause))
            }
            None => status.message().to_owned(),
        }
    }

    /// Describes a timeout and drops the connection: after a partition, a new one works sooner than TCP retransmits.
    pub(super) fn timed_out(&self, timeout: Duration) -> String {
        self.reset();
        format!("no response within {timeout:?}")
    }
}

/// Calls `$method` of a peer's replica over one of its links: `call!(peer.bulk, write_snapshot(chunk), timeout)`.
macro_rules! call {
    ($peer:ident.$($link:ident).+, $method:ident($message:expr), $timeout:expr) => {
        $peer.$($link).+.call(
            &$peer.address,
            $timeout,
            $message,
            |mut client, request| async move { client.$method(request).await },
        )
    };
}

pub(super) use call;

/// A node's connections to the others.
#[derive(Debug)]
pub(super) struct Links {
    transport: Arc<dyn Transport>,
    control: Mutex<BTreeMap<u64, Arc<Control>>>,
}

impl Links {
    pub(super) fn new(transport: Arc<dyn Transport>) -> Self {
        Self {
            transport,
            control: Mutex::default(),
        }
    }

    pub(super) fn transport(&self) -> &dyn Transport {
        self.transport.as_ref()
    }

    /// The name by which operators know a node; its number if it is not in the cluster.
    pub(super) fn name_of(&self, node: u64) -> String {
        (self.transport.name(node)).unwrap_or_else(|| format!("#{node}"))
    }

    /// A connection for one stream of entries, snapshots or bodies, so that nothing else queues behind it.
    pub(super) fn dedicated(&self, node: u64) -> Link {
        Link {
            transport: Arc::clone(&self.transport),
            node,
            connection: Mutex::default(),
            last_call: LastTime::default(),
            activity: Some(Activity::default()),
        }
    }

    pub(super) fn control(&self, node: u64) -> Arc<Control> {
        let mut control = self.control.lock();
        let shared = || Link {
            activity: None,
            ..self.dedicated(node)
        };
        let start = || Arc::new(Control::start(shared()));
        Arc::clone(control.entry(node).or_insert_with(start))
    }

    /// Asks `node` about its replica of `qmgr`, and for its checksum of the entries below `end`.
    pub(super) async fn inspect(
        &self,
        qmgr: &str,
        node: u64,
        end: Option<u64>,
    ) -> Result<Answer, String> {
        let (control, address) = (self.control(node), Address::any_replica(qmgr));
        let request = pb::InspectRequest { end };
        let ask = async |timeout| {
            let call = pb::batch_call::Request::Inspect(request);
            match control.batched(&address, timeout, call).await? {
                pb::batch_answer::Response::Inspect(response) => Ok(response.into()),
                _ => Err("the response has no description".to_owned()),
            }
        };
        // The node may have restarted since the connection was last used. The failed call drops that connection.
        let may_be_stale = control.link.connection.lock().is_some();
        let start = Instant::now();
        let answer = ask(DESCRIBE_TIMEOUT).await;
        let left = DESCRIBE_TIMEOUT.saturating_sub(start.elapsed());
        if answer.is_err() && may_be_stale && left > DESCRIBE_TIMEOUT / 2 {
            return ask(left).await;
        }
        answer
    }
}
