//! The record of one run: faults, outcomes and the replicas' logs, each with its simulated time.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use ferrymq_raft::consensus::HIDDEN_LOG_TARGETS;
use parking_lot::Mutex;
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Metadata, Subscriber, span};

use crate::platform::scheduler::{self, Process};

static TRACE: Mutex<Trace> = Mutex::new(Trace::EMPTY);

#[derive(Debug, PartialEq, Eq)]
pub struct Trace {
    pub lines: Vec<String>,
    /// How often each kind of event occurred.
    pub counts: BTreeMap<&'static str, u64>,
}

impl Trace {
    const EMPTY: Self = Self {
        lines: Vec::new(),
        counts: BTreeMap::new(),
    };
}

pub fn take() -> Trace {
    std::mem::replace(&mut TRACE.lock(), Trace::EMPTY)
}

pub fn note(text: impl fmt::Display) {
    let (now, node) = (scheduler::now().as_secs_f64(), Process::current().node());
    let line = format!("{now:10.6} node {node}: {text}");
    TRACE.lock().lines.push(line);
}

pub fn count(kind: &'static str) {
    *TRACE.lock().counts.entry(kind).or_default() += 1;
}

/// Leaves the founding of the group out of the counts.
pub fn reset_counts() {
    TRACE.lock().counts.clear();
}

/// Adds the product's log messages to the trace. An error, also one of openraft, fails the seed.
pub fn capture_logs() {
    tracing::subscriber::set_global_default(Logs).unwrap();
}

struct Logs;

impl Subscriber for Logs {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let target = metadata.target();
        let is_own = !target.starts_with("openraft");
        let is_hidden = HIDDEN_LOG_TARGETS.iter().any(|it| target.starts_with(it));
        metadata.is_event() && !is_hidden && (is_own || *metadata.level() == Level::ERROR)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::INFO)
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = String::new();
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            write!(line, "{field}={value:?} ").unwrap();
        });
        if line.contains("FMQ9803I") {
            count("snapshot");
        }
        note(&line);
        assert!(*event.metadata().level() != Level::ERROR, "{line}");
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}
