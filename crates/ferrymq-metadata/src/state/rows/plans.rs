//! Applies plans.

use std::sync::Arc;

use ferrymq_proto::storage::FormatError;
use ferrymq_proto::storage_v1 as pb;

use super::{Applicable, Changes};
use crate::codec::plan::Plan;

impl Applicable {
    /// A repeated plan gets its earlier outcome. After an error, `self` must be discarded.
    pub(in crate::state) fn apply_plan(
        &mut self,
        index: u64,
        plan: &Plan,
        changes: &mut Changes,
    ) -> Result<Option<pb::DefinitionOutcome>, FormatError> {
        if let Some(earlier) = self.outcome_of(plan) {
            return Ok(Some(earlier));
        }
        let definitions = Arc::make_mut(&mut self.definitions);
        let oldest = definitions.remembered.front().map(|it| it.index);
        let before = definitions.queue_managers.clone();
        let mut unreadable = None;
        let commands = plan.commands()?;
        let commands = commands.map_while(|it| it.map_err(|error| unreadable = Some(error)).ok());
        definitions.apply_plan(index, commands);
        unreadable.map_or(Ok(()), Err)?;
        self.note_request(index, oldest, changes);
        for old in before.values() {
            self.note_differences(old, changes);
        }
        self.review_homes(index, changes);
        Ok(self.outcome_of(plan))
    }

    fn outcome_of(&self, plan: &Plan) -> Option<pb::DefinitionOutcome> {
        let mut remembered = self.definitions.remembered.iter().rev();
        remembered.find_map(|it| plan.outcome(it))
    }
}
