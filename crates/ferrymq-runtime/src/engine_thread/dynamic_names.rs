//! Names of dynamic queues, which the definitions lack, for callers that cannot wait for the engine.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_engine::Engine;
use ferrymq_objects::AuthorityObject;
use ferrymq_types::QueueName;
use tokio::sync::watch;

type Names = Arc<BTreeSet<QueueName>>;

#[derive(Debug, Clone, Default)]
pub struct DynamicNames {
    /// For authority checks: a caller's form of a long name may have no end or a false one.
    long: watch::Sender<Names>,
    chosen: watch::Sender<Names>,
}

impl DynamicNames {
    /// Takes the engine's names if they have changed.
    pub(super) fn update(&self, engine: &Engine) {
        for (known, names) in [
            (&self.long, engine.long_dynamic_names()),
            (&self.chosen, engine.chosen_dynamic_names()),
        ] {
            if !Arc::ptr_eq(&known.borrow(), names) {
                known.send_replace(Arc::clone(names));
            }
        }
    }

    /// Those that an error may suggest.
    pub fn chosen(&self) -> Names {
        self.chosen.borrow().clone()
    }

    /// The name under which the queue called `text` is stored, if it is among the long ones; otherwise `text`.
    pub fn stored(&self, kind: AuthorityObject, text: &str) -> String {
        let names = self.long.borrow();
        let queue = QueueName::new(text)
            .ok()
            .filter(|_| kind == AuthorityObject::Queue);
        let found = queue.and_then(|name| names.get(&name));
        found.map_or(text, QueueName::as_str).to_owned()
    }
}
