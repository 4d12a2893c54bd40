//! What applications and operators do that is hard on queue managers.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_types::UnitOfWorkId;
use futures::future::try_join_all;
use rand::RngExt as _;
use rand::rngs::StdRng;

use super::history::{Flow, Name};
use super::workload::World;
use super::{HOSTS, eventually};
use crate::cluster::Nodes;
use crate::traffic::get_from;

/// Connections that come at once.
const STORM: usize = 300;

/// Messages that somebody takes and does not settle.
const TAKEN: usize = 50;

/// How long one of them goes on at least and at most.
const HOLD: core::ops::Range<Duration> = Duration::from_secs(1)..Duration::from_secs(8);

/// Kinds of load.
pub const KINDS: usize = 5;

/// Something that is hard on queue managers. They go on meanwhile, and nothing else happens to them.
#[derive(Debug, Clone)]
pub enum Load {
    /// M1: somebody gets messages and commits for a long time nothing, and backs out then.
    Undecided(usize, Duration),
    /// M2: many connect at once.
    Storm(usize),
    /// M4: a queue takes nothing, and neither does the dead-letter queue there.
    Inhibited(usize, Duration),
    /// M6: a message that every queue manager sends on to the next.
    Circle(usize),
    /// M7: every flow has a message as long as there can be.
    Longest,
}

impl Load {
    /// The one of a number below [`KINDS`].
    pub fn choose(kind: usize, random: &mut StdRng) -> Self {
        let node = random.random_range(1..=HOSTS);
        let hold = random.random_range(HOLD);
        match kind {
            0 => Self::Undecided(node, hold),
            1 => Self::Storm(node),
            2 => Self::Inhibited(node, hold),
            3 => Self::Circle(node),
            _ => Self::Longest,
        }
    }

    /// Its kind.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Undecided(..) => "M1 consumer that does not commit",
            Self::Storm(_) => "M2 connection storm",
            Self::Inhibited(..) => "M4 queue and dead-letter queue inhibited",
            Self::Circle(_) => "M6 circle",
            Self::Longest => "M7 longest messages",
        }
    }

    /// Lets it happen, from its start to its end. Says whether it took hold.
    pub async fn happen(&self, nodes: &Nodes, world: &Arc<World>, random: &mut StdRng) -> bool {
        match self {
            Self::Undecided(node, hold) => {
                let mut id = [0; 16];
                random.fill(&mut id);
                let id = UnitOfWorkId::new(id);
                let connection = world.connect(*node).await;
                let session = &connection.session;
                let work = async {
                    session.begin(Some(id)).await?;
                    let mut taken = 0;
                    while taken < TAKEN && session.get(get_from("IN"), Some(id)).await?.is_some() {
                        taken += 1;
                    }
                    tokio::time::sleep(*hold).await;
                    session.back(id).await?;
                    Ok::<_, ferrymq_client::ClientError>(taken > 0)
                };
                Box::pin(work).await.unwrap_or(false)
            }
            Self::Storm(node) => {
                // The handshakes share the CPU and finish together, so on a busy machine all would miss the time limit of a call.
                let connect = || eventually(async || Ok(Box::pin(world.open(*node)).await?));
                let connected = try_join_all((0..STORM).map(|_| connect())).await;
                if let Err(error) = &connected {
                    world.complain(format!("connection storm at node {node}: {error}"));
                }
                connected.is_ok()
            }
            Self::Inhibited(node, hold) => {
                for change in ["DISABLED", "ENABLED"] {
                    for queue in ["IN", "DLQ"] {
                        let alter = format!("ALTER QLOCAL({queue}) PUT({change})");
                        nodes.define(*node, &alter).await;
                    }
                    if change == "DISABLED" {
                        tokio::time::sleep(*hold).await;
                    }
                }
                true
            }
            Self::Circle(node) => {
                let flow = Flow {
                    from: *node,
                    to: *node,
                    persistent: true,
                };
                let number = random.random_range(1..u64::MAX);
                world.put_once(Name { flow, number }, "ROUND", random).await;
                true
            }
            Self::Longest => {
                world.want_longest(super::flows().filter(|flow| flow.persistent));
                true
            }
        }
    }
}
