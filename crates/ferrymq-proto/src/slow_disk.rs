//! A slow disk in the `sick` and `problem` fields of a replica's status.
//!
//! Released nodes and command lines identify it by the start of that text, so the start is part of the protocol.

use std::time::Duration;

/// How a disk that has free space holds writes up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SlowDisk {
    /// Recent writes took too long.
    Slow,
    /// The current write has not ended.
    Hung,
}

impl SlowDisk {
    const fn prefix(self) -> &'static str {
        match self {
            Self::Slow => "its disk is slow:",
            Self::Hung => "its disk is slow or hung:",
        }
    }

    /// The value of the field. `limit` is the time that a write has exceeded.
    #[must_use]
    pub fn encode(self, limit: Duration) -> String {
        let detail = match self {
            Self::Slow => "writes to the journal take over",
            Self::Hung => "a write to the journal has not ended after",
        };
        format!("{} {detail} {limit:?}", self.prefix())
    }

    /// `None` if the field reports something else.
    #[must_use]
    pub fn decode(field: &str) -> Option<Self> {
        let mut causes = [Self::Slow, Self::Hung].into_iter();
        causes.find(|cause| field.starts_with(cause.prefix()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_disk_keeps_its_released_form() {
        let slow = "its disk is slow: writes to the journal take over 2s";
        let hung = "its disk is slow or hung: a write to the journal has not ended after 2s";
        for (cause, field) in [(SlowDisk::Slow, slow), (SlowDisk::Hung, hung)] {
            assert_eq!(cause.encode(Duration::from_secs(2)), field);
            assert_eq!(SlowDisk::decode(field), Some(cause));
        }
        assert_eq!(SlowDisk::decode("write journal: no space"), None);
    }
}
