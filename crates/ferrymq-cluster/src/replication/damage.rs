//! What a replica remembers of damage between two openings of its store.

#[derive(Debug, Default)]
pub(super) struct DamageHistory {
    /// The store was closed for it. A rebuild may have to wait for the other replicas, and opening the store does not find it again.
    pending: Option<String>,
    rebuilt_for: Option<String>,
}

impl DamageHistory {
    pub(super) fn closed_for(&mut self, damage: String) {
        self.pending = Some(damage);
    }

    pub(super) fn store_replaced(&mut self) {
        self.rebuilt_for = self.pending.take().or(self.rebuilt_for.take());
    }

    /// The damage that a store still has when it is opened again.
    pub(super) fn store_opened(&mut self) -> Option<String> {
        self.pending.take()
    }

    /// Damage that comes back after a rebuild is also the peers', so another rebuild is pointless.
    pub(super) fn beyond_repair(&self) -> Option<String> {
        self.rebuilt_for.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regression_a_postponed_rebuild_does_not_count_as_one() {
        let mut history = DamageHistory::default();
        history.closed_for("block 7".into());
        assert_eq!(history.store_opened().as_deref(), Some("block 7"));
        assert_eq!(history.beyond_repair(), None);
        history.closed_for("block 7".into());
        history.store_replaced();
        assert_eq!(history.store_opened(), None);
        assert_eq!(history.beyond_repair().as_deref(), Some("block 7"));
    }
}
