//! Why messages come back, in the words of whoever had them.

use ferrymq_types::{ReasonCode, cause_kept};

use super::Failure;

const BACKED_OUT: &str = "backed out";

const CONNECTION_LOST: &str = "connection lost";

const CALL_FAILED: &str = "a call in the unit of work failed";

const TIMED_OUT: &str = "timed out";

const ABOUT_UNIT: [ReasonCode; 3] = [
    ReasonCode::BACKED_OUT,
    ReasonCode::UOW_NOT_AVAILABLE,
    ReasonCode::SYNCPOINT_LIMIT_REACHED,
];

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
        Self {
            text: BACKED_OUT.to_owned(),
            rejected: false,
            released: false,
        }
    }
}

/// A [`BackOutCause`] with its source: the application or the engine.
#[derive(Debug)]
pub(crate) struct AttributedCause {
    pub(crate) text: String,
    pub(crate) rejected: bool,
    pub(crate) released: bool,
    pub(crate) is_from_application: bool,
}

impl AttributedCause {
    pub(crate) fn backed_out() -> Self {
        Self::of(BACKED_OUT)
    }

    pub(crate) fn connection_lost() -> Self {
        Self::of(CONNECTION_LOST)
    }

    pub(crate) fn timed_out() -> Self {
        Self::of(TIMED_OUT)
    }

    pub(crate) fn call_failed(why: Option<&Failure>) -> Self {
        let Some(why) = why else {
            return Self::of(CALL_FAILED);
        };
        // Other objects are ids, which would put each dead letter into a group of its own.
        let queue = why.object.as_ref();
        match queue.filter(|_| !ABOUT_UNIT.contains(&why.reason)) {
            Some(queue) => Self::of(&format!("{CALL_FAILED}: {} at {queue}", why.reason)),
            None => Self::of(&format!("{CALL_FAILED}: {}", why.reason)),
        }
    }

    /// The application asks for the outcome on another connection, so its messages did not make it fail.
    pub(crate) fn resolved() -> Self {
        Self {
            released: true,
            ..Self::connection_lost()
        }
    }

    fn of(text: &str) -> Self {
        Self {
            text: text.to_owned(),
            rejected: false,
            released: false,
            is_from_application: false,
        }
    }

    /// What the application says, or that it says nothing.
    pub(crate) fn said(cause: Option<Box<BackOutCause>>) -> Self {
        cause.map_or_else(Self::backed_out, |cause| Self {
            is_from_application: !cause.text.is_empty(),
            text: cause_kept(cause.text),
            rejected: cause.rejected,
            released: cause.released,
        })
    }
}
