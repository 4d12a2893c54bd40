//! The long names of dynamic queues, for authority checks: the definitions lack these queues, and a caller's form of the name may have no end or a false one.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_engine::Engine;
use ferrymq_objects::AuthorityObject;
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

    /// The name under which the queue called `text` is stored, if it is among these; otherwise `text`.
    pub(crate) fn stored(&self, kind: AuthorityObject, text: &str) -> String {
        let names = self.0.borrow();
        let queue = QueueName::new(text)
            .ok()
            .filter(|_| kind == AuthorityObject::Queue);
        let found = queue.and_then(|name| names.get(&name));
        found.map_or(text, QueueName::as_str).to_owned()
    }
}
