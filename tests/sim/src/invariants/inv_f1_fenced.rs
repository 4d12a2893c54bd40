//! F1: nothing that an engine produces after another replica has taken over ever leaves it.

use std::fmt::Debug;

use crate::invariants::{Check, violated};

/// `what` leaves the engine of `qmgr`. It is stale if it was made after the takeover.
pub(crate) fn leaves(qmgr: &str, what: &impl Debug, is_stale: bool) -> Check {
    if is_stale {
        return violated(
            "inv_f1_fenced",
            format!("a former leader of {qmgr} releases {what:?}"),
        );
    }
    Ok(())
}
