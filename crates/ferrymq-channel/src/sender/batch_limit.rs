//! Lowers `BATCHSZ` after the receiver could not hold a batch, and raises it again.

/// Confirmed batches after which a lowered limit first doubles.
const PATIENCE_MIN: u32 = 4;
/// Each failed increase doubles that number up to this one, because a refusal costs a reconnection.
const PATIENCE_MAX: u32 = 1024;
/// Above the highest `BATCHSZ`.
const UNLIMITED: u32 = 10_000;

#[derive(Debug)]
pub(super) struct BatchLimit {
    messages: u32,
    patience: u32,
    confirmed: u32,
    has_grown: bool,
}

impl BatchLimit {
    pub(super) const NONE: Self = Self {
        messages: u32::MAX,
        patience: PATIENCE_MIN,
        confirmed: 0,
        has_grown: false,
    };

    pub(super) const fn get(&self) -> u32 {
        self.messages
    }

    /// Lowers the limit to the number of messages that fit. `false` if that is no smaller batch.
    pub(super) fn lower(&mut self, fitting: u64) -> bool {
        let fitting = u32::try_from(fitting).unwrap_or(u32::MAX);
        if !(1..self.messages).contains(&fitting) {
            return false;
        }
        if core::mem::take(&mut self.has_grown) {
            self.patience = self.patience.saturating_mul(2).min(PATIENCE_MAX);
        }
        (self.messages, self.confirmed) = (fitting, 0);
        true
    }

    pub(super) const fn batch_confirmed(&mut self) {
        self.confirmed = self.confirmed.saturating_add(1);
        if self.messages >= UNLIMITED {
            *self = Self::NONE;
        } else if self.confirmed >= self.patience {
            self.messages = self.messages.saturating_mul(2);
            (self.confirmed, self.has_grown) = (0, true);
        }
    }
}
