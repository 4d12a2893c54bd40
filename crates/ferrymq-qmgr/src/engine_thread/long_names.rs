//! The long names of dynamic queues, for authority checks: the definitions lack these queues, and their adapted names lack the end.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_engine::Engine;
use ferrymq_types::QueueName;
use tokio::sync::watch;

type Names = Arc<BTreeSet<QueueName>>;

#[derive(Debug, Clone, Default)]
pub(crate) struct LongNames(watch::Sender<Names>);

impl LongNames {
    /// Takes the engine's names if they have changed.
    pub(super) fn update(&self, engine: &Engine) {
        let names = engine.long_dynamic_names();
        if !Arc::ptr_eq(&self.0.borrow(), names) {
            self.0.send_replace(Arc::clone(names));
        }
    }

    /// The application's name of the queue called `text`, if it is among these; otherwise `text`.
    pub(crate) fn complete(&self, text: &str) -> String {
        let names = self.0.borrow();
        let found = QueueName::new(text).ok().and_then(|name| names.get(&name));
        found.map_or(text, QueueName::as_str).to_owned()
    }
}
