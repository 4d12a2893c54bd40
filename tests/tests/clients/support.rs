//! Independent TLS nodes, and tables that lead to them.

use std::process::Command;

use ferrymq_client::{CcdtSource, ConnectionOptions, Put, Route, Target};
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::command_line::{Home, check};
use serde_json::{Value, json};

/// `QM1`, `QM2` and so on, each with the queue `ORDERS`.
pub(crate) struct Site {
    pub(crate) nodes: Nodes,
    pub(crate) home: Home,
}

impl Site {
    pub(crate) async fn start(count: usize) -> Self {
        let nodes = Nodes::started(count, false).await;
        for number in 1..=count {
            nodes
                .define(
                    number,
                    "DEFINE CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN) SSLCIPH(ANY_TLS12_OR_HIGHER)",
                )
                .await;
            nodes
                .define(number, "DEFINE QLOCAL(ORDERS) DEFPSIST(YES)")
                .await;
        }
        let site = Self {
            nodes,
            home: Home::new(),
        };
        let entries = |number| {
            [
                entry(&format!("QM{number}"), &site.target(number)),
                entry("ANY", &site.target(number)),
            ]
        };
        site.write_table(&(1..=count).flat_map(entries).collect::<Vec<_>>());
        site
    }

    pub(crate) fn target(&self, number: usize) -> Target {
        self.nodes.application(number).server.targets()[0].clone()
    }

    pub(crate) fn write_table(&self, entries: &[Value]) {
        std::fs::write(
            path(&self.home, "ccdt.json"),
            json!({"channel": entries}).to_string(),
        )
        .unwrap();
    }

    /// Options in which no timeout expires on a slow machine.
    pub(crate) fn options(&self, queue_manager: &str) -> ConnectionOptions {
        let mut options =
            ConnectionOptions::new(Route::Ccdt(CcdtSource::file(path(&self.home, "ccdt.json"))));
        options.queue_manager = queue_manager.parse().unwrap();
        options.tls = self.nodes.application(1).tls;
        options.connect_timeout = PATIENCE;
        options.fallback_delay = PATIENCE;
        options.reconnect_timeout = PATIENCE;
        options.restart_timeout = PATIENCE;
        options.heartbeat_timeout = Some(PATIENCE);
        options
    }

    /// The command line with an application's environment. Words are separated by blanks.
    pub(crate) fn command(&self, line: &str) -> Command {
        let files = self.nodes.application(1).tls.unwrap();
        let (certificate, key) = files.certificate_and_key.unwrap();
        let mut command = command(&self.home, line);
        command.envs([
            ("FERRYMQ_CA", files.authorities),
            ("FERRYMQ_CERT", certificate),
            ("FERRYMQ_KEY", key),
        ]);
        command.env(
            "MQCCDTURL",
            format!("file://{}", path(&self.home, "ccdt.json")),
        );
        command
    }

    #[track_caller]
    pub(crate) fn run(&self, line: &str, status: i32) -> (String, String) {
        check(&self.command(line).output().unwrap(), status)
    }

    pub(crate) async fn restart(&mut self, number: usize) {
        if self.nodes.runs(number) {
            self.nodes.kill(number);
        }
        self.nodes.bring_up(number).await;
    }
}

/// The command line, run in its home. Words are separated by blanks.
pub(crate) fn command(home: &Home, line: &str) -> Command {
    let mut command = home.command(&line.split(' ').collect::<Vec<_>>());
    command.current_dir(home.directory.path());
    command
}

#[track_caller]
pub(crate) fn run(home: &Home, line: &str, status: i32) -> (String, String) {
    check(&command(home, line).output().unwrap(), status)
}

pub(crate) fn path(home: &Home, name: &str) -> String {
    home.directory.path().join(name).display().to_string()
}

pub(crate) fn entry(queue_manager: &str, target: &Target) -> Value {
    json!({
        "name": "APP.SVRCONN",
        "type": "clientConnection",
        "clientConnection": {"queueManager": queue_manager, "connection": [{"host": target.host, "port": target.port}]},
        "transmissionSecurity": {"cipherSpecification": "ANY_TLS12_OR_HIGHER"},
    })
}

pub(crate) fn order(text: &str) -> Put {
    Put::queue("ORDERS").text(text)
}
