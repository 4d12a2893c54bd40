//! The client of a FerryMQ queue manager over gRPC: connect, put, get, browse, units of work.
//!
//! Applications use [`Connection`]. It finds its queue manager through a URL or a [CCDT](ccdt), reconnects, and settles puts and
//! commits whose answers were lost.
//!
//! ```no_run
//! # async fn example() -> Result<(), ferrymq_client::ConnectionError> {
//! use ferrymq_client::{Connection, Put};
//!
//! let connection = Connection::from_env().await?;
//! connection.put(Put::queue("ORDERS").text("hello").persistent()).await?;
//! # Ok(()) }
//! ```
//!
//! [`Put`] and [`Get`] describe the calls. [`Transaction`], [`MessageConsumer`] and [`RequestHandle`] have further examples.
//!
//! The layer below maps directly to the gRPC API and never reconnects: [`Client`] has the single calls, and [`Session`] pipelined
//! calls and units of work. Every error has an IBM MQ reason code.

pub mod ccdt;

mod address;
mod admin;
mod connect;
mod connection;
mod connector;
mod credentials;
mod error;
mod messaging;

mod platform;
mod session;
mod stream;

/// Requests and responses, as they travel.
pub use ferrymq_proto::v1 as wire;

/// Requests and responses of administration, as they travel.
pub use ferrymq_proto::admin_v1 as admin_wire;

pub use address::{ServerUrl, ServerUrlError};
pub use admin::Admin;
pub use ccdt::{CcdtSource, QueueManagerSelector};
pub use connect::{Client, ConnectOptions};
pub use connection::{
    Connection, Get, InDoubt, MessageConsumer, Outcome, Put, QueueHandle, Receipt, RequestHandle,
    SubscriptionHandle, Transaction,
};
pub use connector::{
    Attempt, Attempts, Candidate, ConnectionError, ConnectionOptions, Connector, Event, Reconnect,
    Route,
};
pub use credentials::Credentials;
pub use error::ClientError;
pub use ferrymq_proto::status::CallError;
pub use ferrymq_proto::{properties_from_wire, properties_to_wire};
pub use ferrymq_tls::{ClientFiles, KeyPassword, RevocationPolicy, ServerRule};
pub use ferrymq_transport::{ConnectError, Target};
pub use ferrymq_types::ReasonCode;

pub use session::{
    Answer, ConsumeMode, Consumer, Delivered, GotMessage, Queue, Reply, ReplyQueue, Session,
    Subscription, reply_to,
};
pub use stream::Responses;
