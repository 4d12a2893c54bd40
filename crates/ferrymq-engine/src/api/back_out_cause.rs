//! Why messages come back, in the words of whoever had them.

use ferrymq_types::cause_kept;

const BACKED_OUT: &str = "backed out";

const CONNECTION_LOST: &str = "connection lost";

const CALL_FAILED: &str = "a call in the unit of work failed";

const TIMED_OUT: &str = "timed out";

/// Why messages are backed out: for the record of those that leave their queue by it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackOutCause {
    /// In words; more than 1024 bytes are cut off.
    pub text: String,
    /// The application will never be able to process them: they leave their queue however few their failures are.
    pub rejected: bool,
    /// Nobody failed: they return as they were, a thousand times each.
    pub released: bool,
}

impl BackOutCause {
    /// Nobody said why.
    #[must_use]
    pub fn backed_out() -> Self {
        Self::of(BACKED_OUT)
    }

    pub(crate) fn connection_lost() -> Self {
        Self::of(CONNECTION_LOST)
    }

    pub(crate) fn timed_out() -> Self {
        Self::of(TIMED_OUT)
    }

    pub(crate) fn call_failed() -> Self {
        Self::of(CALL_FAILED)
    }

    /// The application asks for the outcome on another connection, so its messages did not make it fail.
    pub(crate) fn resolved() -> Self {
        Self {
            released: true,
            ..Self::connection_lost()
        }
    }

    /// Whether the text is the application's own.
    pub(crate) fn is_from_application(&self) -> bool {
        !["", BACKED_OUT, CONNECTION_LOST, CALL_FAILED, TIMED_OUT].contains(&self.text.as_str())
    }

    fn of(text: &str) -> Self {
        Self {
            text: text.to_owned(),
            rejected: false,
            released: false,
        }
    }

    /// What the application says, or that it says nothing.
    pub(crate) fn said(cause: Option<Box<Self>>) -> Self {
        cause.map_or_else(Self::backed_out, |cause| Self {
            text: cause_kept(cause.text),
            ..*cause
        })
    }
}
