//! Observes and administers the cluster. A busy machine may cause an election at any time, so every step can be repeated.

use std::rc::Rc;
use std::time::Duration;

use ferrymq_client::Client;
use ferrymq_client::admin_wire::{Replica, ReplicaSet};
use ferrymq_operations::Operations as _;
use futures::future::try_join_all;
use nix::sys::signal::Signal;
use rand::RngExt as _;

use super::pipeline::token_put;
use crate::chaos::fault::NetworkFault;
use crate::chaos::history::{Flow, Name, Outcome};
use crate::chaos::workload::Connection;
use crate::chaos::{Chaos, HOSTS, Verdict, eventually};
use crate::cluster::{Nodes, PATIENCE};
use crate::slow_disk::SlowDisks;
use crate::traffic::{browse_of, put_to};

/// Holds messages from before the conversion until the end, so every snapshot must carry them.
pub(super) const BACKLOG: &str = "BACKLOG";
pub(super) const BACKLOG_MESSAGE_BYTES: usize = 2_000;
const BACKLOG_MESSAGES: u64 = 50;

/// Takes the messages that cases put. The final dump accounts for them.
pub(super) const PROBE: &str = "PROBE";

/// Takes unrecorded messages that only lengthen the log.
pub(super) const FILLER: &str = "FILLER";

/// The log id of an installed snapshot.
pub(super) const INSTALLED: &str = "FMQ9803I";

pub(super) fn backlog(qmgr: usize) -> impl Iterator<Item = Name> {
    let first = qmgr as u64 * BACKLOG_MESSAGES;
    (first..first + BACKLOG_MESSAGES).map(|number| Name {
        flow: Flow::BACKLOG,
        number,
    })
}

pub(super) fn ensure(holds: bool, otherwise: impl Into<String>) -> Verdict {
    if holds {
        Ok(())
    } else {
        Err(otherwise.into().into())
    }
}

pub(super) struct Cluster {
    /// First, because its disks must be unmounted before the nodes' directory is removed.
    pub(super) chaos: Chaos,
    pub(super) nodes: Nodes,
    pub(super) slow_disks: Rc<SlowDisks>,
}

impl Cluster {
    /// The other nodes, starting with the next one.
    pub(super) fn others(&self, node: usize) -> Vec<usize> {
        (node + 1..=*self.nodes.numbers().end())
            .chain(1..node)
            .collect()
    }

    /// Waits until messages of every flow arrive.
    pub(super) async fn recover(&mut self) {
        self.chaos.recover(&mut self.nodes).await;
    }

    /// As [`Cluster::recover`], while a node is out of service.
    pub(super) async fn recover_without(&mut self, node: usize) {
        let up = self.others(node);
        self.chaos.recover_on(&mut self.nodes, &up).await;
    }

    /// An application's connection to the active replica.
    pub(super) async fn active(&self, qmgr: usize) -> Connection {
        Box::pin(self.chaos.world.connect(qmgr)).await
    }

    /// As [`Cluster::active`], with a deadline for all calls.
    pub(super) async fn client(&self, qmgr: usize) -> Client {
        self.active(qmgr).await.client.with_timeout(Some(PATIENCE))
    }

    pub(super) async fn admin(&self, node: usize) -> Verdict<Client> {
        Ok(Box::pin(Client::connect(&self.nodes.administrator(node))).await?)
    }

    /// Repeats a command at the active node until it succeeds, and returns that node.
    pub(super) async fn mqsc(&self, qmgr: usize, command: &str) -> Verdict<usize> {
        eventually(async || {
            let node = self.active(qmgr).await.node;
            self.nodes.mqsc(node, qmgr, command).await?;
            Ok(node)
        })
        .await
    }

    /// Waits until `node` reports a wanted state of the group.
    pub(super) async fn wait_status(
        &self,
        qmgr: usize,
        node: usize,
        wanted: impl Fn(&ReplicaSet) -> bool,
    ) -> Verdict<ReplicaSet> {
        let mut kept = None;
        eventually(async || {
            let client = match kept.take() {
                Some(client) => client,
                None => self.admin(node).await?,
            };
            let set = client
                .admin()
                .replica_sets(&format!("QM{qmgr}"))
                .await?
                .pop();
            kept = Some(client);
            match set {
                Some(set) if wanted(&set) => Ok(set),
                other => Err(format!("node {node} still reports {other:?}").into()),
            }
        })
        .await
    }

    /// The state of the replica on `node`, as the active one sees it.
    pub(super) async fn replica(&self, qmgr: usize, node: usize) -> Verdict<Replica> {
        let active = self.active(qmgr).await.node;
        let set = self.wait_status(qmgr, active, |set| set.quorum).await?;
        let found = set
            .replicas
            .into_iter()
            .find(|r| r.node == format!("n{node}"));
        Ok(found.ok_or("the replica is not listed")?)
    }

    /// Waits until another node leads.
    pub(super) async fn wait_successor(&self, qmgr: usize, old: usize) -> Verdict {
        let has_moved = |set: &ReplicaSet| {
            set.quorum && !["", &format!("n{old}")].contains(&set.active_node.as_str())
        };
        self.wait_status(qmgr, self.others(old)[0], has_moved)
            .await
            .map(drop)
    }

    /// Waits until every node reports that all voters are in sync.
    pub(super) async fn wait_in_sync(&self, qmgr: usize) -> Verdict {
        let is_whole = |set: &ReplicaSet| {
            set.settled
                && set
                    .replicas
                    .iter()
                    .filter(|r| r.in_sync && r.problem.is_empty())
                    .count()
                    == self.nodes.numbers().count()
        };
        for node in self.nodes.numbers() {
            self.wait_status(qmgr, node, is_whole).await?;
        }
        Ok(())
    }

    /// Waits until any one node may be lost again.
    pub(super) async fn settle(&self) -> Verdict {
        try_join_all((1..=HOSTS).map(|qmgr| self.wait_in_sync(qmgr)))
            .await
            .map(drop)
    }

    pub(super) async fn switch(&self, qmgr: usize, node: usize) -> Verdict {
        let (name, to) = (format!("QM{qmgr}"), format!("n{node}"));
        eventually(async || {
            Ok(self
                .admin(node)
                .await?
                .admin()
                .switch_active(&name, &to)
                .await?)
        })
        .await
        .map(drop)
    }

    /// Moves all queue managers to the node on which `qmgr` is active, and returns that node.
    pub(super) async fn gather(&self, qmgr: usize) -> Verdict<usize> {
        let active = self.active(qmgr).await.node;
        for other in 1..=HOSTS {
            self.switch(other, active).await?;
        }
        Ok(active)
    }

    /// Makes a replica active and reads the backlog from it. The load then continues from its copy, which the checker judges.
    pub(super) async fn serve_from(&self, qmgr: usize, node: usize) -> Verdict {
        let found = eventually(async || self.browse_backlog(qmgr, node).await).await?;
        ensure(
            found.iter().copied().eq(backlog(qmgr).map(Some)),
            format!("C1: the backlog of QM{qmgr} on node {node} is {found:?}"),
        )
    }

    async fn browse_backlog(&self, qmgr: usize, node: usize) -> Verdict<Vec<Option<Name>>> {
        self.switch(qmgr, node).await?;
        let active = self.active(qmgr).await;
        ensure(
            active.node == node,
            format!("node {node} does not stay active"),
        )?;
        let request = browse_of(BACKLOG);
        let client = active.client.with_timeout(Some(PATIENCE));
        let (mut stream, mut found) = (client.browse(request).await?, Vec::new());
        while let Some(response) = stream.next().await? {
            found.extend(response.message.map(|message| Name::of(&message.data)));
        }
        Ok(found)
    }

    pub(super) async fn put_backlog(&self, qmgr: usize) -> Verdict {
        let client = self.client(qmgr).await;
        for name in backlog(qmgr) {
            Box::pin(client.put(put_to(BACKLOG, name.data(BACKLOG_MESSAGE_BYTES)))).await?;
            self.chaos.world.was_put([name], Outcome::Done);
        }
        Ok(())
    }

    pub(super) fn new_name(&mut self) -> Name {
        Name {
            flow: Flow::BACKLOG,
            number: self.chaos.random.random(),
        }
    }

    /// Puts one message exactly once.
    pub(super) async fn put(&mut self, qmgr: usize, queue: &str, length: usize) -> Verdict<Name> {
        let name = self.new_name();
        let put = token_put(queue, name, length);
        eventually(async || Ok(self.client(qmgr).await.put(put.clone()).await?)).await?;
        self.chaos.world.was_put([name], Outcome::Done);
        Ok(name)
    }

    /// Lengthens the log. [`Cluster::clear_filler`] must follow.
    pub(super) async fn put_filler(&mut self, qmgr: usize, mut mebibytes: usize) -> Verdict {
        let put = put_to(FILLER, self.new_name().data(1 << 20));
        eventually(async || {
            let client = self.client(qmgr).await;
            while mebibytes > 0 {
                client.put(put.clone()).await?;
                mebibytes -= 1;
            }
            Ok(())
        })
        .await
    }

    pub(super) async fn clear_filler(&self, qmgr: usize) -> Verdict {
        self.mqsc(qmgr, &format!("CLEAR QLOCAL({FILLER})"))
            .await
            .map(drop)
    }

    /// Writes a whole journal, so that a follower which misses it needs a snapshot.
    pub(super) async fn overrun_journal(&mut self, qmgr: usize) -> Verdict {
        const JOURNAL_MIB: usize = 64;
        const STEP_MIB: usize = 8;
        for _ in 0..JOURNAL_MIB / STEP_MIB {
            self.put_filler(qmgr, STEP_MIB).await?;
            self.clear_filler(qmgr).await?;
        }
        Ok(())
    }

    /// Separates a node from its peers. Clients still reach it.
    pub(super) fn cut_off(&self, node: usize) {
        for other in self.others(node) {
            NetworkFault::Partition(node, other).begin(&self.chaos.relay);
        }
    }

    /// Sends SIGSTOP, and waits until it has taken effect.
    pub(super) async fn pause(&self, node: usize) -> Verdict {
        self.nodes.signal(node, Signal::SIGSTOP);
        let path = format!("/proc/{}/stat", self.nodes.process_id(node));
        loop {
            match std::fs::read_to_string(&path)? {
                stat if stat.contains(") T ") => return Ok(()),
                stat => ensure(!stat.contains(") Z "), format!("node {node} has ended"))?,
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    /// How many lines of a node's log contain `text`.
    pub(super) fn logged(&self, node: usize, text: &str) -> Verdict<usize> {
        let log = std::fs::read(self.nodes.log(node))?;
        Ok(String::from_utf8_lossy(&log)
            .lines()
            .filter(|line| line.contains(text))
            .count())
    }
}
