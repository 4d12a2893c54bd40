//! A stock JMS client sends through the group while it loses answers, members and disk space.

use std::process::Stdio;

use ferrymq_tests::amqp::{Endpoint, StockClient};
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::command_line::check;
use ferrymq_tests::warnings::MEMBERS_CHANGE;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::clients::relay::{Fault, Relay};

/// A program that sends to queue `Q` over one connection, and ends at its first error.
pub(super) struct Sender(Child);

impl Sender {
    /// Connects to `first`, with node 1 as its other address, and sends one message.
    pub(super) async fn start(jms: &StockClient, nodes: &Nodes, first: &str, group: &str) -> Self {
        let mut sender = Self::spawn(jms, nodes, first, group);
        sender.send().await.expect("the first send");
        sender
    }

    /// Connects like [`Self::start`], but sends nothing. Its messages have no timestamps.
    async fn idle(jms: &StockClient, nodes: &Nodes, first: &str, group: &str) -> Self {
        let mut sender = Self::spawn(jms, nodes, first, group);
        let input = sender.0.stdin.as_mut().expect("piped");
        input.write_all(b"new\n").await.expect("Java runs");
        sender.result().await.expect("it connects");
        sender
    }

    fn spawn(jms: &StockClient, nodes: &Nodes, first: &str, group: &str) -> Self {
        let mut endpoint = Endpoint::of(nodes, 1);
        endpoint.url = format!(
            "failover:(amqps://{first},{})?failover.maxReconnectDelay=500&failover.nested.amqp.vhost={group}",
            endpoint.url
        );
        let mut java = jms.program(&endpoint, "-Dorg.slf4j.simpleLogger.log.org.apache=off");
        java.arg("FollowReplicas")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        Self(
            Command::from(java)
                .kill_on_drop(true)
                .spawn()
                .expect("start Java"),
        )
    }

    pub(super) async fn send(&mut self) -> Result<(), String> {
        self.begin().await;
        self.result().await
    }

    async fn begin(&mut self) {
        let input = self.0.stdin.as_mut().expect("piped");
        input.write_all(b"x\n").await.expect("Java runs");
    }

    async fn result(&mut self) -> Result<(), String> {
        let mut output = BufReader::new(self.0.stdout.as_mut().expect("piped")).lines();
        if let Ok(Some(_)) = timeout(4 * PATIENCE, output.next_line())
            .await
            .expect("the send ends")
        {
            return Ok(());
        }
        let (mut errors, mut text) = (
            BufReader::new(self.0.stderr.as_mut().expect("piped")).lines(),
            String::new(),
        );
        while let Ok(Some(line)) = errors.next_line().await {
            text.push_str(&line);
        }
        Err(text)
    }

    fn signal(&self, signal: Signal) {
        let id = self.0.id().expect("Java runs");
        kill(Pid::from_raw(id.cast_signed()), signal).expect("it is our child");
    }
}

/// Stores two messages on QM3. The sender still waits for the answer to the second.
async fn lose_answer(jms: &StockClient, nodes: &Nodes, group: &str) -> Sender {
    let before = nodes.depth(3, "Q").await;
    let relay = Relay::to(nodes.amqp_address(3).into()).await;
    let mut sender = Sender::start(jms, nodes, &relay.target.to_string(), group).await;
    relay.set(Fault::LoseAnswers);
    sender.begin().await;
    nodes.wait_depth(3, "Q", before + 2).await;
    sender
}

/// Deletes QM3 of three single copies.
pub(super) async fn a_repeated_send_is_stored_once_or_refused(
    jms: &StockClient,
    nodes: &mut Nodes,
) {
    nodes.define(3, "DEFINE QLOCAL(Q)").await;
    let elsewhere = async |nodes: &Nodes| nodes.depth(1, "Q").await + nodes.depth(2, "Q").await;

    // A paused client may have sends on their way, so its move waits for it, here through the wait for QM3.
    let second = nodes.amqp_address(2).to_string();
    let paused = Sender::idle(jms, nodes, &second, "*UNIFORM&jms.clientID=paused").await;
    paused.signal(Signal::SIGSTOP);
    nodes.define(2, "SUSPEND QMGR CLUSTER(UNIFORM)").await;

    let mut sender = lose_answer(jms, nodes, "*UNIFORM").await;
    nodes.kill(3);
    let refusal = sender.result().await.expect_err("its member is down");
    assert!(
        refusal.contains("9002") && refusal.contains("member QM3"),
        "{refusal}"
    );
    assert_eq!(elsewhere(nodes).await, 0);
    // A new connection does not need that member.
    Sender::start(jms, nodes, &nodes.amqp_address(1).to_string(), "*UNIFORM").await;
    let connections = nodes.define(2, "DISPLAY CONN(*) ALL").await;
    assert!(connections.contains("paused"), "{connections}");
    drop(paused);
    nodes.define(2, "RESUME QMGR CLUSTER(UNIFORM)").await;
    nodes.bring_up(3).await;

    let mut sender = lose_answer(jms, nodes, "*UNIFORM").await;
    sender.signal(Signal::SIGSTOP);
    // After the restart no node knows this connection, and its send looks like the first of a new one.
    let relay = Relay::to(nodes.amqp_address(3).into()).await;
    let mut opener = Sender::idle(jms, nodes, &relay.target.to_string(), "*UNIFORM").await;
    relay.set(Fault::LoseAnswers);
    opener.begin().await;
    nodes.wait_depth(3, "Q", 5).await;
    opener.signal(Signal::SIGSTOP);
    nodes.numbers().for_each(|number| nodes.kill(number));
    nodes.start_all().await;
    nodes.define(1, "ALTER QLOCAL(Q) DESCR('restarted')").await;
    sender.signal(Signal::SIGCONT);
    assert_eq!(sender.result().await, Ok(()));
    nodes.kill(3);
    opener.signal(Signal::SIGCONT);
    let refusal = opener.result().await.expect_err("QM1 and QM2 fenced it");
    assert!(refusal.contains("may have stored"), "{refusal}");
    // Without a virtual host the client sends its host's name. Release 0.2.0 exported such a URL for a group.
    let mut alone = Sender::idle(jms, nodes, &nodes.amqp_address(1).to_string(), "localhost").await;
    nodes.kill(2);
    let refusal = alone
        .send()
        .await
        .expect_err("the others could store it again");
    assert!(refusal.contains("only a majority"), "{refusal}");
    nodes.bring_up(2).await;
    nodes.bring_up(3).await;
    assert_eq!((elsewhere(nodes).await, nodes.depth(3, "Q").await), (1, 5));

    // The hand-over waits until this client, which hears nothing, gives up its connection.
    let impatient = "*UNIFORM&failover.nested.amqp.idleTimeout=10000";
    sender = lose_answer(jms, nodes, impatient).await;
    nodes.expect_logged(MEMBERS_CHANGE);
    let deleted = tokio::task::block_in_place(|| {
        nodes.run_line(1, "qmgr delete QM3 --hand-over --timeout 2m")
    });
    check(&deleted, 0);
    assert_eq!(sender.result().await, Ok(()));
    assert_eq!(elsewhere(nodes).await, 8);
}
