//! The refusal of a startup command.

use ferrymq_types::ReasonCode;

use crate::member_v1::Refusal;

impl Refusal {
    /// With the lines of the command's answer.
    #[must_use]
    pub const fn new(reason: ReasonCode, lines: Vec<String>) -> Self {
        let reason = reason.get();
        Self { reason, lines }
    }

    /// Why the command was refused.
    #[must_use]
    pub const fn reason(&self) -> ReasonCode {
        ReasonCode::new(self.reason)
    }
}
