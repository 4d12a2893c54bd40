//! Applications that find their queue manager in a CCDT and leave reconnecting to the client library.
//!
//! Producers connect to the group `ANY`, and each queue manager has a consumer that names it. The clients form a ring, in which each
//! consumes the messages of the one before it. Every put and commit is tried once, so a duplicate or a false outcome is the fault of
//! the library or the node.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ferrymq_client::{
    CcdtSource, Connection, ConnectionError, ConnectionOptions, Route, Transaction,
};
use ferrymq_types::ReasonCode;
use rand::RngExt as _;
use serde_json::json;
use tokio::process::Command;
use tokio::task::JoinSet;

use super::HOSTS;
use super::history::{Flow, Name, Outcome};
use super::workload::{Copies, World};
use crate::cluster::Nodes;
use crate::traffic::{get_from, put_to};

pub(super) const FROM_RUST: &str = "FROM.RUST";
pub(super) const FROM_PYTHON: &str = "FROM.PYTHON";
pub(super) const FROM_ASYNCIO: &str = "FROM.ASYNCIO";
pub(super) const FROM_JMS: &str = "FROM.JMS";
pub(super) const FROM_JAVA: &str = "FROM.JAVA";
pub(super) const QUEUES: [&str; 5] = [FROM_RUST, FROM_PYTHON, FROM_ASYNCIO, FROM_JMS, FROM_JAVA];

const RESOLVE_TIMEOUT: Duration = Duration::from_secs(120);
const PAUSE_MAX: Duration = Duration::from_millis(150);
const WAIT: Duration = Duration::from_millis(500);
const PREFETCH: u32 = 10;

/// Defines the queues and writes the CCDT.
pub(super) async fn prepare(nodes: &Nodes) -> PathBuf {
    for number in 1..=HOSTS {
        for queue in QUEUES {
            nodes
                .define(
                    number,
                    &format!("DEFINE QLOCAL({queue}) DEFPSIST(YES) MAXDEPTH(1000000)"),
                )
                .await;
        }
    }
    write_ccdt(nodes, Copies::Single)
}

pub(super) fn write_ccdt(nodes: &Nodes, copies: Copies) -> PathBuf {
    let address = |node| {
        let server = nodes.application(node).server;
        let target = &server.targets()[0];
        json!({"host": target.host, "port": target.port})
    };
    let mut entries = Vec::new();
    for number in 1..=HOSTS {
        let (addresses, peer) = match copies {
            Copies::Single => (vec![address(number)], format!("CN=QM{number},O=FerryMQ")),
            Copies::Replicated => (
                nodes.numbers().map(address).collect(),
                "CN=QM*,O=FerryMQ".to_owned(),
            ),
        };
        for name in [&format!("QM{number}"), "ANY"] {
            entries.push(json!({
                "name": "APP.SVRCONN",
                "type": "clientConnection",
                "clientConnection": {"queueManager": name, "connection": addresses},
                "connectionManagement": {"clientWeight": 1, "affinity": "none"},
                "transmissionSecurity": {
                    "cipherSpecification": "ANY_TLS12_OR_HIGHER",
                    "certificatePeerName": peer,
                },
            }));
        }
    }
    let path = nodes.data(1).with_file_name("ccdt.json");
    std::fs::write(&path, json!({"channel": entries}).to_string()).expect("write the CCDT");
    path
}

/// Gives a program the CCDT and the application's certificate, in the variables that every client reads.
pub(super) fn set_environment(command: &mut Command, nodes: &Nodes, ccdt: &Path) {
    let tls = nodes.application(1).tls.expect("applications use TLS");
    let (certificate, key) = tls.certificate_and_key.expect("a client certificate");
    command
        .env_remove("FERRYMQ_URL")
        .env_remove("MQSERVER")
        .env("MQCCDTURL", ccdt)
        .env("FERRYMQ_CA", tls.authorities)
        .env("FERRYMQ_CERT", certificate)
        .env("FERRYMQ_KEY", key);
}

pub(super) async fn connect(nodes: &Nodes, ccdt: &Path, name: &str) -> Connection {
    let mut options = ConnectionOptions::new(Route::Ccdt(CcdtSource::file(ccdt)));
    options.queue_manager = name.parse().expect("a valid name");
    options.tls = nodes.application(1).tls;
    Box::pin(Connection::connect(options))
        .await
        .expect("connect before any fault")
}

pub(super) async fn produce(world: Arc<World>, connection: Connection) {
    let mut random = world.random("routed put");
    let mut names = (1..).map(|number| Name {
        flow: Flow::RUST,
        number,
    });
    let mut recording = JoinSet::new();
    while world.is_producing() {
        let count = random.random_range(0..4).max(1);
        let batch: Vec<Name> = names.by_ref().take(count).collect();
        let start = world.now();
        let result = Box::pin(put(&connection, &batch, random.random_bool(0.85))).await;
        // Consumers commit each message by itself; on a slow machine they would fall ever further behind.
        let catch_up = (world.now().saturating_sub(start) * 4).min(Duration::from_secs(2));
        let (world, connection) = (Arc::clone(&world), connection.clone());
        // The producer carries on at another node while a put is in doubt.
        recording
            .spawn(async move { world.was_put(batch, outcome(&world, &connection, result).await) });
        tokio::time::sleep(catch_up + random.random_range(Duration::ZERO..PAUSE_MAX)).await;
    }
    recording.join_all().await;
}

pub(super) async fn consume(world: Arc<World>, connection: Connection, queue: &'static str) {
    let mut random = world.random("routed get");
    let mut consumer = connection.consume(get_from(queue), PREFETCH);
    while world.is_consuming() {
        match tokio::time::timeout(WAIT, Box::pin(consumer.next())).await {
            Ok(Ok((message, transaction))) => {
                let result = finish(transaction, random.random_bool(0.85)).await;
                world.was_got(&message.data, outcome(&world, &connection, result).await);
            }
            Ok(Err(error)) => {
                check_refusal(&world, &error);
                tokio::time::sleep(WAIT).await;
            }
            Err(_) => {}
        }
    }
}

async fn put(
    connection: &Connection,
    names: &[Name],
    commit: bool,
) -> Result<Outcome, ConnectionError> {
    if let [name] = names {
        connection.put(put_to(FROM_RUST, name.data(0))).await?;
        return Ok(Outcome::Done);
    }
    let mut transaction = connection.transaction();
    for name in names {
        transaction.put(put_to(FROM_RUST, name.data(0))).await?;
    }
    finish(transaction, commit).await
}

async fn finish(transaction: Transaction, commit: bool) -> Result<Outcome, ConnectionError> {
    if commit {
        Box::pin(transaction.commit()).await.map(|()| Outcome::Done)
    } else {
        transaction
            .back_out("chaos")
            .await
            .map(|_| Outcome::NotDone)
    }
}

async fn outcome(
    world: &World,
    connection: &Connection,
    result: Result<Outcome, ConnectionError>,
) -> Outcome {
    match result {
        Ok(outcome) => outcome,
        Err(ConnectionError::InDoubt(doubt)) => {
            match Box::pin(connection.resolve(&doubt, RESOLVE_TIMEOUT)).await {
                Ok(ferrymq_client::Outcome::BackedOut) => Outcome::NotDone,
                Ok(_) => Outcome::Done,
                Err(_) => Outcome::Unknown,
            }
        }
        Err(error) => {
            check_refusal(world, &error);
            Outcome::NotDone
        }
    }
}

fn check_refusal(world: &World, error: &ConnectionError) {
    if ![ReasonCode::BACKED_OUT, ReasonCode::STORAGE_MEDIUM_FULL].contains(&error.reason()) {
        world.complain(format!("Rust client: {error}"));
    }
}
