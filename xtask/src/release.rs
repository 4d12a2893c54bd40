//! The released commits.

pub(crate) const FIRST: &str = "e610faf";
pub(crate) const LAST: &str = "c3ee5f7e";
