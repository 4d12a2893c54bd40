//! The warnings and errors that a test expects of its nodes. Any other fails it.
//!
//! A pattern is a part of a line of the JSON log: a message id, or some text where there is no id or the id says too little.
//! An expected line need not appear.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde_json::Value;

/// What a starved process or a slow disk can cause, and the order in which nodes start.
pub const BUSY_MACHINE: &[&str] = &[
    // A peer does not listen yet, or is late.
    "AMQ9202W",
    "AMQ9208W",
    "FMQ9422W",
    // A channel ends at the other side, or begins anew. If an error ended it, the partner logs that.
    "AMQ9535W",
    "AMQ9558W",
    "FMQRC_CHANNEL_SUPERSEDED",
    // A caller gave up while it connected. A refused certificate has the same id, but not these causes.
    "the handshake was not finished within",
    "closed the connection during the handshake",
    r#""cause":"the connection failed: "#,
    "more connections were refused than were logged",
    // A checkpoint, a sync or the log itself is slow.
    "FMQ9012W",
    r#""msg":"the journal is full ("#,
    "FMQ9063W",
    "FMQ9507W",
    "FMQ9515W",
    "FMQ9862W",
    // The machine's memory is short, or its clock was set.
    "FMQ9521W",
    "FMQ9506W",
    // An election. The replication suite counts them.
    "FMQ9851W",
    "cannot take over: its node has the definitions up to index",
];

/// These patterns, and what openraft logs when a storage error ends a group. Any of its tasks may meet the failed store first.
macro_rules! with_raft_storage_errors {
    ($($pattern:literal,)*) => {
        &[
            $($pattern,)*
            // The text of a `StorageError`.
            "when Delete ",
            "when Read ",
            "when Write ",
            "IOFlushed error",
            "the state machine worker stopped",
            // The group is dropped while its core still runs.
            "all rx_install_snapshot senders are dropped",
            "failed to report metrics",
        ]
    };
}

/// What a node that is stopped, paused or killed causes, in its partners and at its next start.
pub const NODE_STOPS: &[&str] = &[
    // Its channels end.
    "AMQ9506W",
    "AMQ9509E",
    "AMQ9999W",
    "FMQ9805W",
    "FMQRC_STOPPING",
    "FMQRC_IN_DOUBT",
    "MQRC_Q_MGR_QUIESCING",
    "MQRC_Q_MGR_STOPPING",
    // It ends in the middle of something.
    "FMQ9855E",
    "aborting as the test asked",
    "did not stop cleanly",
    "handshake task",
    "the definitions store is still in use",
    "were never acknowledged and are truncated",
    "senders are dropped",
];

/// What a full disk causes.
pub const DISK_FULL: &[&str] = with_raft_storage_errors![
    "FMQ9014E",
    "FMQ9015E",
    "FMQ9303E",
    "FMQ9508E",
    "no space for the reserve file",
];

/// What a damaged, lost or outdated store of a replica causes until it is rebuilt.
pub const REPLICA_REBUILT: &[&str] = with_raft_storage_errors![
    "FMQ9801E",
    "FMQ9802E",
    "FMQ9831W",
    "FMQ9852E",
    "FMQ9853W",
    "Failed to get log entries",
    // While it is replaced, its node may call itself.
    "no other node of this cluster has its number",
];

/// What a node causes that joins, leaves, or is replaced or restored, while the others learn of it.
pub const MEMBERS_CHANGE: &[&str] = &[
    "AMQ9524E",
    "FMQ9052W",
    "FMQ9072E",
    "FMQ9511W",
    "refused a call from another node",
    "another node has recorded a different identity",
    // A partner applies the deletion of a member before that member has closed its channels.
    "is not a member of this queue manager's uniform cluster",
];

/// What a client or a partner causes that is refused for who it is or for what it may do.
pub const REFUSALS: &[&str] = &[
    // The handshake, or a connection that is checked again.
    "AMQ9503E", "FMQ9410W", "FMQ9420W",
    // The limits and certificate rules of a channel, and CHLAUTH.
    "AMQ9489E", "AMQ9490E", "AMQ9557E", "AMQ9631E", "AMQ9636E", "AMQ9673E", "AMQ9776E", "AMQ9776W",
    "AMQ9777E", "AMQ9777W",
    // Credentials, roles and authority. A receiver dead-letters what it may not put.
    "AMQ8077W", "AMQ9544W", "FMQ9001E", "FMQ9300E", "FMQ9301E", "FMQ9302E", "FMQ9312E",
];

/// Every line, for a run whose faults are random and whose checker judges the result.
pub const ANYTHING: &[&str] = &[""];

/// The patterns of one test, besides [`BUSY_MACHINE`].
#[derive(Debug, Default)]
pub struct Warnings(Mutex<Vec<String>>);

impl Warnings {
    fn patterns(&self) -> MutexGuard<'_, Vec<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Allows the lines that contain one of `patterns`, earlier ones too.
    pub fn expect(&self, patterns: &[&str]) {
        self.patterns()
            .extend(patterns.iter().map(|pattern| (*pattern).to_owned()));
    }

    /// The first unexpected warning, error or panic of each kind in `log`.
    #[must_use]
    pub fn unexpected<'a>(&self, log: &'a str) -> Vec<&'a str> {
        let patterns = self.patterns();
        let patterns = patterns.iter().map(String::as_str);
        let patterns = Vec::from_iter(patterns.chain(BUSY_MACHINE.iter().copied()));
        let mut found = BTreeMap::new();
        for line in log.lines() {
            if let Some(kind) = kind_of_problem(line)
                && !patterns.iter().any(|pattern| line.contains(pattern))
            {
                found.entry(kind).or_insert(line);
            }
        }
        found.into_values().collect()
    }

    /// Checks the logs of a test that has not failed already.
    ///
    /// # Panics
    /// If a line is unexpected.
    pub fn check(&self, log: &str) {
        let lines = self.unexpected(log).join("\n");
        assert!(
            lines.is_empty() || std::thread::panicking(),
            "the test does not expect these lines:\n{lines}"
        );
    }
}

/// The id of a warning or an error, or else its text. A line that is still being written is no JSON yet, and does not count.
fn kind_of_problem(line: &str) -> Option<String> {
    let Ok(event) = line.parse::<Value>() else {
        let is_panic = line.starts_with("thread '") && line.contains(" panicked at ");
        return is_panic.then(|| line.to_owned());
    };
    let kind = ["id", "msg", "message"]
        .iter()
        .find_map(|key| event.get(key));
    let level = event["level"].as_str()?.to_lowercase();
    matches!(&*level, "warn" | "error").then(|| format!("{kind:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_busy_machine_nor_a_stop_excuses_raft_failures_or_the_held_alert() {
        let warnings = Warnings::default();
        warnings.expect(NODE_STOPS);
        for line in [
            r#"{"level":"error","msg":"RaftCore::main error: when Write Logs","target":"openraft::core"}"#,
            r#"{"level":"warn","id":"FMQ9029W","inserts":{"alert":"held"}}"#,
        ] {
            assert_eq!(warnings.unexpected(line), [line]);
        }
    }

    #[test]
    fn a_full_disk_excuses_the_storage_errors_of_raft_and_no_others() {
        let warnings = Warnings::default();
        warnings.expect(DISK_FULL);
        for (text, unexpected) in [
            ("RaftCore::main error: when Write Logs: no space", 0),
            ("RaftCore::main error: panicked", 1),
            ("Failed to get log entries, expected index: [1, 9)", 1),
        ] {
            let line = format!(r#"{{"level":"error","msg":"{text}","target":"openraft::core"}}"#);
            assert_eq!(warnings.unexpected(&line).len(), unexpected, "{text}");
        }
    }

    #[test]
    fn only_undeclared_warnings_errors_and_panics_are_unexpected() {
        let unexpected = [
            r#"{"level":"warn","id":"FMQ9021W","msg":"the queue is full"}"#,
            r#"{"level":"error","msg":"accept a connection"}"#,
            "thread 'qm-QM1' (7) panicked at src/engine.rs:1:1:",
        ];
        let others = [
            r#"{"level":"warn","id":"FMQ9021W","msg":"the queue is full again"}"#,
            r#"{"level":"info","id":"FMQ9043I","msg":"the node is ready"}"#,
            r#"{"level":"warn","id":"FMQ9012W","msg":"the journal is nearly full"}"#,
            "QM1 listens on 127.0.0.1:1414",
            r#"{"level":"error","id":"FMQ90"#,
        ];
        let (log, warnings) = ([&unexpected[..], &others].concat(), Warnings::default());
        let log = log.join("\n");
        assert_eq!(warnings.unexpected(&log), unexpected);
        warnings.expect(&["FMQ9021W", "accept a connection"]);
        assert_eq!(warnings.unexpected(&log), unexpected[2..]);
    }
}
