//! Consumers that fail on a poison message while they hold prefetched ones.

use std::error::Error;
use std::time::Duration;

use ferrymq_client::{ClientError, ConsumeMode, Consumer};
use rand::RngExt as _;
use rand::rngs::StdRng;
use tokio::runtime::Builder;

use super::history::{Flow, Name, Outcome};
use super::workload::{Connection, World};
use crate::cluster::{Nodes, PATIENCE};
use crate::traffic::{get_from, put_to};

const WAIT: Duration = Duration::from_millis(200);
const MESSAGES: u32 = 30;

/// Failures that may go uncounted while the engine isolates a suspect: one among other messages, and two alone.
const UNCOUNTED_MAX: u32 = 3;

/// What the poison message does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Symptom {
    ConsumerCrashes,
    /// The consumer stays connected until the idle timeout takes its messages away.
    ConsumerHangs,
    NodeCrashes,
}

/// Puts a batch with one poison message, and starts consumers until the queue is empty. The checker judges the backout queue.
pub(super) async fn run(
    symptom: Symptom,
    nodes: &mut Nodes,
    node: usize,
    world: &World,
    random: &mut StdRng,
) -> Result<(), Box<dyn Error>> {
    let threshold = if symptom == Symptom::ConsumerHangs {
        1
    } else {
        random.random_range(1..=3)
    };
    nodes
        .define(node, "DEFINE QLOCAL(WORK.FAILED) REPLACE")
        .await;
    nodes
        .define(
            node,
            &format!("DEFINE QLOCAL(WORK) REPLACE BOTHRESH({threshold}) BOQNAME(WORK.FAILED)"),
        )
        .await;
    let connection = world.connect(node).await;
    let poison_at = random.random_range(0..MESSAGES / 2);
    for at in 0..MESSAGES {
        let flow = if at == poison_at {
            Flow::POISON
        } else {
            Flow::INNOCENT
        };
        let name = Name {
            flow,
            number: random.random(),
        };
        connection
            .session
            .put(put_to("WORK", name.data(100)), None)
            .await?;
        world.was_put([name], Outcome::Done);
    }
    for failures in 0..=threshold + UNCOUNTED_MAX {
        if !tokio::task::block_in_place(|| run_consumer(symptom, nodes, node, world))? {
            return if failures == 0 {
                Err("the poison message was never delivered".into())
            } else {
                Ok(())
            };
        }
        nodes
            .wait_for(node, "DISPLAY QSTATUS(WORK) IPPROCS", "IPPROCS", "0")
            .await;
    }
    Err(format!("the poison message is still delivered despite BOTHRESH({threshold})").into())
}

/// Runs one consumer, and returns whether it met the poison message.
fn run_consumer(
    symptom: Symptom,
    nodes: &mut Nodes,
    node: usize,
    world: &World,
) -> Result<bool, Box<dyn Error>> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let held = runtime.block_on(async {
        let held =
            tokio::time::timeout(PATIENCE, Box::pin(consume_until_poison(nodes, node, world)))
                .await??;
        if held.is_some() && symptom == Symptom::ConsumerHangs {
            nodes
                .wait_for(node, "DISPLAY QSTATUS(WORK) UNCOM", "UNCOM", "NO")
                .await;
        }
        Ok::<_, Box<dyn Error>>(held)
    })?;
    if held.is_some() && symptom == Symptom::NodeCrashes {
        nodes.kill(node);
        nodes.start(node);
    }
    // Dropping the runtime before the consumer closes its socket unannounced, as a crash does.
    drop(runtime);
    Ok(held.is_some())
}

/// Returns the consumer while it holds the poison message, or `None` when the queue is empty.
async fn consume_until_poison(
    nodes: &Nodes,
    node: usize,
    world: &World,
) -> Result<Option<(Connection, Consumer)>, ClientError> {
    let connection = world.connect(node).await;
    let mut consumer = connection
        .session
        .consume(get_from("WORK"), ConsumeMode::Settle, MESSAGES)
        .await?;
    loop {
        let Ok(delivered) = tokio::time::timeout(WAIT, consumer.next()).await else {
            let report = nodes
                .define(node, "DISPLAY QSTATUS(WORK) CURDEPTH UNCOM")
                .await;
            if report.contains("CURDEPTH(0)") && report.contains("UNCOM(NO)") {
                return Ok(None);
            }
            continue;
        };
        let delivered = delivered?;
        let data = &delivered.message.data;
        if Name::of(data).is_some_and(|name| name.flow == Flow::POISON) {
            return Ok(Some((connection, consumer)));
        }
        consumer
            .send_commit(vec![delivered.delivery], None)
            .await?
            .wait()
            .await?;
        world.was_got(data, Outcome::Done);
    }
}
