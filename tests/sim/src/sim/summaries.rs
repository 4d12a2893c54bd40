//! Collects the rows of a store that has summaries, and checks that they build the same engine as its whole rows.

use std::sync::Arc;

use ferrymq_engine::EngineBuilder;
use ferrymq_objects::QueueManager;
use ferrymq_store::{
    LogRead, Reader, RecoveredRow, RowStore, RowVisitor, StoreError, SummaryOptions,
};
use ferrymq_types::{DeliveryCount, Epoch, MessageRow, ObjectId, Position, Sequence, Timestamp};

pub(crate) fn tiny() -> SummaryOptions {
    SummaryOptions::new(EngineBuilder::can_abridge, EngineBuilder::ABRIDGING_RULE).tiny(2)
}

pub(crate) struct Collected {
    qmgr: Arc<QueueManager>,
    builder: EngineBuilder,
    rows: Vec<RecoveredRow>,
    abridged: u64,
}

impl Collected {
    pub(crate) fn new(qmgr: Arc<QueueManager>) -> Self {
        Self {
            builder: EngineBuilder::new(qmgr.clone(), Epoch::ZERO, Position::ZERO, Timestamp::ZERO),
            qmgr,
            rows: Vec::new(),
            abridged: 0,
        }
    }

    /// The rows, and how many of them are abridged.
    pub(crate) fn checked(
        self,
        reader: &Reader<impl LogRead, impl RowStore>,
    ) -> Result<(Vec<RecoveredRow>, u64), StoreError> {
        if self.abridged > 0 {
            let mut whole = Self::new(self.qmgr);
            reader.dump(&mut |row| whole.row(row))?;
            if format!("{:?}", whole.builder) != format!("{:?}", self.builder) {
                let cause = "its summaries and its rows build different engines".to_owned();
                return Err(StoreError::Failed { cause });
            }
        }
        Ok((self.rows, self.abridged))
    }

    fn add(&mut self, row: RecoveredRow) {
        match row.clone() {
            RecoveredRow::Queue { queue, row } => self.builder.queue(queue, row),
            RecoveredRow::Message {
                queue,
                sequence,
                row,
                delivery,
            } => self.builder.message(queue, sequence, &row, delivery),
            _ => {}
        }
        self.rows.push(row);
    }
}

impl RowVisitor for Collected {
    fn row(&mut self, row: RecoveredRow) -> Result<(), StoreError> {
        self.add(row);
        Ok(())
    }

    fn needs_whole_rows(&self, queue: ObjectId) -> bool {
        self.builder.needs_whole_rows(queue)
    }

    fn abridged(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        row: &mut MessageRow,
        delivery: DeliveryCount,
    ) {
        self.abridged += 1;
        let row = Box::new(row.clone());
        self.add(RecoveredRow::Message {
            queue,
            sequence,
            row,
            delivery,
        });
    }
}
