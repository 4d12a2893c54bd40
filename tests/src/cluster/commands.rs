//! Connections and MQSC commands to running nodes, and waits for their state.

use ferrymq_client::{Client, Session};
use ferrymq_operations::Operations as _;

use super::{APPLICATION_CHANNEL, Nodes};
use crate::wait::{eventually, require, until};

#[expect(clippy::missing_panics_doc, reason = "a failed step fails the test")]
impl Nodes {
    /// An application's connection to node `number`.
    pub async fn client(&self, number: usize) -> Client {
        let client = Client::connect(&self.application(number)).await;
        client.expect("the application connects")
    }

    /// An application's session on a connection of its own.
    pub async fn session(&self, number: usize) -> Session {
        let client = self.client(number).await;
        client.session().await.expect("a session")
    }

    /// An administrator's connection to node `number`.
    pub async fn admin_client(&self, number: usize) -> Client {
        let client = Client::connect(&self.administrator(number)).await;
        client.expect("the administrator connects")
    }

    /// The depth of a queue of `QM<number>`.
    pub async fn depth(&self, number: usize, queue: &str) -> u64 {
        let display = format!("DISPLAY QLOCAL({queue}) CURDEPTH");
        let depth = self.attribute(number, &display, "CURDEPTH").await;
        depth.expect(&display).parse().expect("a number")
    }

    /// Waits until a queue of `QM<number>` exists and has this depth.
    pub async fn wait_depth(&self, number: usize, queue: &str, depth: u64) {
        let (display, depth) = (format!("DISPLAY QLOCAL({queue})"), depth.to_string());
        self.wait_for(number, &display, "CURDEPTH", &depth).await;
    }

    /// Runs one MQSC command of `QM<number>` on node `on`.
    ///
    /// # Errors
    /// The report, if the command was not done; what the connection said.
    pub async fn mqsc(&self, on: usize, number: usize, command: &str) -> Result<String, String> {
        if command.starts_with("STOP CHANNEL") {
            self.expect_logged(&["FMQ9805W"]);
        }
        let client = Client::connect(&self.administrator(on))
            .await
            .map_err(|error| error.to_string())?;
        let queue_manager = format!("QM{number}");
        let answer = client.admin().run_mqsc(&queue_manager, command).await;
        let answer = answer.map_err(|error| error.to_string())?;
        let report = answer.lines.join("\n");
        if answer.completion_code == 0 {
            Ok(report)
        } else {
            Err(report)
        }
    }

    /// Runs a command that has to succeed on `QM<number>`. After a fault, it is repeated while the nodes elect a leader.
    pub async fn define(&self, number: usize, command: &str) -> String {
        let is_electing = |report: &str| self.has_fault() && report.contains("FMQRC_NO_QUORUM");
        eventually(async || match self.mqsc(number, number, command).await {
            Err(report) if !is_electing(&report) => panic!("{command}: {report}"),
            result => result,
        })
        .await
    }

    /// Waits until the output of node `number` contains `text`, which the test thereby expects, and returns all of it.
    pub async fn wait_logged(&self, number: usize, text: &str) -> String {
        self.expect_logged(&[text]);
        until(text, async || self.logged(number).contains(text)).await;
        self.logged(number)
    }

    /// An attribute that DISPLAY shows.
    pub async fn attribute(&self, number: usize, display: &str, keyword: &str) -> Option<String> {
        let report = self.mqsc(number, number, display).await.ok()?;
        let start = report.find(&format!(" {keyword}("))?;
        let value = report.get(start..)?.split_once('(')?.1;
        Some(value.split(')').next()?.trim().to_owned())
    }

    /// Waits until an attribute that DISPLAY shows has a value.
    pub async fn wait_for(&self, number: usize, display: &str, keyword: &str, wanted: &str) {
        eventually(async || {
            let found = self.attribute(number, display, keyword).await;
            let state = format!("QM{number}: {display}: {keyword} is {found:?}, not {wanted}");
            require(found.as_deref() == Some(wanted), state)
        })
        .await;
    }

    /// Waits until `QM<number>` answers.
    pub async fn wait_up(&mut self, number: usize) {
        eventually(async || {
            let answer = self.mqsc(number, number, "PING QMGR").await;
            assert!(answer.is_ok() || self.runs(number), "node {number} ended");
            answer
        })
        .await;
    }

    /// Defines a channel from `QM<from>` to `QM<to>` with quick retries, its transmission queue, queue `IN` at the target and
    /// `OUT.<to>` that leads to it, and the channel of applications.
    pub async fn link(&self, from: usize, to: usize) {
        let name = format!("QM{from}.TO.QM{to}");
        for number in [from, to] {
            self.define(number, APPLICATION_CHANNEL).await;
        }
        self.define(
            to,
            "DEFINE QLOCAL(IN) REPLACE DEFPSIST(YES) MAXDEPTH(1000000)",
        )
        .await;
        self.define(to, "DEFINE QLOCAL(DLQ) REPLACE MAXDEPTH(1000000)")
            .await;
        self.define(to, "ALTER QMGR DEADQ(DLQ)").await;
        self.define(to, &format!("DEFINE CHANNEL({name}) CHLTYPE(RCVR) REPLACE SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('CN=QM{from},O=FerryMQ')")).await;
        self.define(from, &format!("DEFINE QLOCAL(QM{to}) REPLACE USAGE(XMITQ) MAXDEPTH(1000000) TRIGGER TRIGDATA({name}) INITQ(SYSTEM.CHANNEL.INITQ)")).await;
        self.define(from, &format!("DEFINE QREMOTE(OUT.{to}) REPLACE RNAME(IN) RQMNAME(QM{to}) XMITQ(QM{to}) DEFPSIST(YES)")).await;
        self.define(from, &format!("DEFINE CHANNEL({name}) CHLTYPE(SDR) REPLACE CONNAME('{}') XMITQ(QM{to}) SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('CN=QM{to},O=FerryMQ') SHORTTMR(1) SHORTRTY(100000)", self.connection_name(to))).await;
    }
}
