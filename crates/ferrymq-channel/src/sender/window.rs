//! The batches of a sender that are on their way, in the order of their numbers: the one that messages join is the last.

use std::collections::VecDeque;

use ferrymq_engine::{SenderState, Transmission};
use ferrymq_types::{BatchInDoubt, Sequence, Timestamp, UnitOfWorkId};

use crate::{BatchConfirmed, BatchEnd, SenderFrame};

/// Bytes of messages on their way at once; one message may cross it. Beyond it nothing is got.
const WINDOW_BYTES_MAX: u64 = 32 * 1024 * 1024;

/// How far a batch is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Messages join it.
    Open,
    /// Its messages and numbers are being made durable (rule U4).
    Preparing,
    /// They are durable.
    Durable,
    /// Its confirmation was asked for.
    Asked,
    /// It was confirmed and is being settled: it counts no more.
    Settling,
}

/// A batch on its way.
#[derive(Debug)]
pub(super) struct Batch {
    id: UnitOfWorkId,
    first_number: u64,
    last_number: u64,
    stage: Stage,
    bytes: u64,
    started: Timestamp,
    /// When the timer that ends it fires, if it is set.
    ends: Option<Timestamp>,
    /// Its messages in the order of their numbers; a refused one leaves when it is settled here.
    sent: Vec<Option<Transmission>>,
    /// Messages of it that the partner put on its dead-letter queue.
    pub(super) dead_lettered: u32,
}

impl Batch {
    /// Numbers in it, those of withdrawn messages too.
    pub(super) fn numbers(&self) -> u64 {
        self.last_number
            .saturating_sub(self.first_number)
            .saturating_add(1)
    }

    /// Messages in it.
    pub(super) fn messages(&self) -> u64 {
        u64::try_from(self.sent.iter().flatten().count()).unwrap_or(u64::MAX)
    }

    fn has(&self, number: u64) -> bool {
        (self.first_number..=self.last_number).contains(&number)
    }

    fn place(&mut self, number: u64) -> Option<&mut Option<Transmission>> {
        let index = usize::try_from(number.checked_sub(self.first_number)?).ok()?;
        self.sent.get_mut(index)
    }

    fn record(&self) -> BatchInDoubt {
        let sequences = self.sent.iter().flatten().map(|t| t.sequence);
        BatchInDoubt {
            id: self.id,
            first_number: self.first_number,
            last_number: self.last_number,
            messages: sequences.collect::<Vec<Sequence>>(),
        }
    }
}

/// What is on its way.
#[derive(Debug, Default)]
pub(super) struct Window {
    batches: VecDeque<Batch>,
    bytes: u64,
    /// Frames that have not left, in order: those behind the end of a batch that is not durable.
    held: VecDeque<SenderFrame>,
    /// The number that was given last.
    last_number: u64,
}

impl Window {
    /// Numbers go on behind this one.
    pub(super) fn begin(&mut self, last_confirmed: u64) {
        *self = Self {
            last_number: last_confirmed,
            ..Self::default()
        };
    }

    /// Whether nothing is on its way, settled or not.
    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Batches that are complete and not confirmed.
    pub(super) fn in_doubt(&self) -> usize {
        let doubtful =
            |b: &&Batch| matches!(b.stage, Stage::Preparing | Stage::Durable | Stage::Asked);
        self.batches.iter().filter(doubtful).count()
    }

    /// `LUWID`, first and last number of the oldest batch that is not confirmed.
    pub(super) fn oldest(&self) -> Option<(UnitOfWorkId, u64, u64)> {
        let batch = self.batches.iter().find(|b| b.stage != Stage::Settling)?;
        Some((batch.id, batch.first_number, batch.last_number))
    }

    /// `LUWID` and last number of the newest batch.
    pub(super) fn newest(&self) -> Option<(UnitOfWorkId, u64)> {
        self.batches.back().map(|b| (b.id, b.last_number))
    }

    /// The most numbers that an unconfirmed batch has.
    pub(super) fn largest_batch(&self) -> u64 {
        let unconfirmed = self.batches.iter().filter(|b| b.stage != Stage::Settling);
        unconfirmed.map(Batch::numbers).max().unwrap_or(0)
    }

    /// Whether all batches before the one with this number are settled.
    pub(super) fn is_settled_before(&self, number: u64) -> bool {
        self.batches.front().is_none_or(|b| b.has(number))
    }

    /// Drops all unconfirmed batches if the oldest of them has this number; whether it has.
    pub(super) fn drop_refused(&mut self, number: u64) -> bool {
        let is_oldest = self
            .oldest()
            .is_some_and(|(_, first, last)| (first..=last).contains(&number));
        if is_oldest {
            self.batches.retain(|b| b.stage == Stage::Settling);
            self.held.clear();
            self.bytes = 0;
        }
        is_oldest
    }

    fn open(&mut self) -> Option<&mut Batch> {
        self.batches.back_mut().filter(|b| b.stage == Stage::Open)
    }

    fn open_numbers(&self) -> Option<u64> {
        let last = self.batches.back().filter(|b| b.stage == Stage::Open);
        last.map(Batch::numbers)
    }

    /// Messages that may join still, with batches of `size` messages and so many at once.
    pub(super) fn room(&self, size: u32, batches: u32) -> u64 {
        if self.bytes >= WINDOW_BYTES_MAX {
            return 0;
        }
        let size = u64::from(size);
        let taken = u64::try_from(self.in_doubt()).unwrap_or(u64::MAX);
        let free = u64::from(batches).saturating_sub(taken);
        let room = free.saturating_mul(size);
        room.saturating_sub(self.open_numbers().unwrap_or(0))
    }

    /// Bytes that may be got still.
    pub(super) const fn bytes_left(&self) -> u64 {
        WINDOW_BYTES_MAX.saturating_sub(self.bytes)
    }

    /// Gives a message its number and a place in the open batch; the batch `id` begins with it if there is none.
    pub(super) fn join(
        &mut self,
        now: Timestamp,
        id: impl FnOnce() -> UnitOfWorkId,
        length: u64,
        transmission: Transmission,
    ) -> (UnitOfWorkId, u64) {
        let number = self.last_number.saturating_add(1);
        self.last_number = number;
        self.bytes = self.bytes.saturating_add(length);
        if let Some(batch) = self.open() {
            batch.last_number = number;
            batch.bytes = batch.bytes.saturating_add(length);
            batch.sent.push(Some(transmission));
            return (batch.id, number);
        }
        let id = id();
        self.batches.push_back(Batch {
            id,
            first_number: number,
            last_number: number,
            stage: Stage::Open,
            bytes: length,
            started: now,
            ends: None,
            sent: vec![Some(transmission)],
            dead_lettered: 0,
        });
        (id, number)
    }

    /// Whether the open batch has as many messages or bytes as it may have.
    pub(super) fn is_full(&mut self, size: u32, bytes: u64) -> bool {
        self.open()
            .is_some_and(|b| b.numbers() >= u64::from(size) || b.bytes >= bytes)
    }

    /// When the first message joined the open batch.
    pub(super) fn open_since(&mut self) -> Option<Timestamp> {
        self.open().map(|b| b.started)
    }

    /// Notes when the open batch is to end; whether that is new.
    pub(super) fn ends_at(&mut self, at: Timestamp) -> bool {
        self.open().is_some_and(|b| b.ends.replace(at) != Some(at))
    }

    /// The open batch is complete: what is to become durable before its end may leave.
    pub(super) fn complete(&mut self) -> Option<BatchInDoubt> {
        let batch = self.open()?;
        batch.stage = Stage::Preparing;
        let record = batch.record();
        self.held.push_back(SenderFrame::BatchEnd(BatchEnd {
            batch: record.id,
            first_number: record.first_number,
            last_number: record.last_number,
        }));
        Some(record)
    }

    /// A batch and its numbers are durable.
    pub(super) fn is_durable(&mut self, id: UnitOfWorkId) {
        let preparing = |b: &&mut Batch| b.id == id && b.stage == Stage::Preparing;
        if let Some(batch) = self.batches.iter_mut().find(preparing) {
            batch.stage = Stage::Durable;
        }
    }

    /// A frame that leaves behind those before it.
    pub(super) fn push(&mut self, frame: SenderFrame) {
        self.held.push_back(frame);
    }

    /// The next frame that may leave (rule U4).
    pub(super) fn next_frame(&mut self) -> Option<SenderFrame> {
        if let Some(SenderFrame::BatchEnd(end)) = self.held.front() {
            let durable = |b: &&mut Batch| b.id == end.batch && b.stage == Stage::Durable;
            self.batches.iter_mut().find(durable)?.stage = Stage::Asked;
        }
        self.held.pop_front()
    }

    /// Takes a confirmation. It must be that of the oldest batch, and of all of it: `refused` is a message that the partner has
    /// not consumed.
    pub(super) fn confirm(&mut self, confirmed: &BatchConfirmed, refused: Option<u64>) -> bool {
        let unconfirmed = |b: &&mut Batch| b.stage != Stage::Settling;
        let Some(batch) = self.batches.iter_mut().find(unconfirmed) else {
            return false;
        };
        let fits = batch.stage == Stage::Asked
            && batch.id == confirmed.batch
            && batch.last_number == confirmed.last_number
            && !refused.is_some_and(|number| batch.has(number));
        if fits {
            batch.stage = Stage::Settling;
            batch.dead_lettered = confirmed.dead_lettered;
            self.bytes = self.bytes.saturating_sub(batch.bytes);
        }
        fits
    }

    /// The oldest confirmed batch is settled.
    pub(super) fn settled(&mut self) -> Option<Batch> {
        let batch = self.batches.front()?;
        (batch.stage == Stage::Settling)
            .then(|| self.batches.pop_front())
            .flatten()
    }

    /// A message that was sent and is not settled.
    pub(super) fn message(&mut self, number: u64) -> Option<&Transmission> {
        let batch = self.batches.iter_mut().find(|b| b.has(number))?;
        let sent = batch.stage != Stage::Settling;
        batch.place(number).filter(|_| sent)?.as_ref()
    }

    /// The batch of a refused message goes on without it.
    pub(super) fn withdraw(&mut self, number: u64) {
        let batch = self.batches.iter_mut().find(|b| b.has(number));
        if let Some(place) = batch.and_then(|b| b.place(number)) {
            *place = None;
        }
    }

    /// Writes what stays in doubt until the next bind into the record, for displays.
    pub(super) fn leave_to(&self, record: &mut SenderState) {
        for batch in &self.batches {
            match batch.stage {
                Stage::Open => {}
                Stage::Settling => {
                    record.row.last_confirmed = batch.last_number;
                    record.row.last_batch = batch.id;
                    record.last_sent = batch.last_number;
                }
                Stage::Preparing | Stage::Durable | Stage::Asked => {
                    record.row.in_doubt.push(batch.record());
                    record.last_sent = batch.last_number;
                }
            }
        }
    }
}
