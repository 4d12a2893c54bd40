//! The deadline of a unary `Get`. Its message is removed before the response leaves, so the response must not miss the caller.

use std::time::{Duration, Instant};

use tonic::metadata::MetadataMap;

/// With a shorter deadline no message is taken.
const DEADLINE_MIN: Duration = Duration::from_millis(20);

/// The end of a deadline that is kept for the network in both directions, unless that is more than half of it.
const TRANSIT_RESERVE: Duration = Duration::from_millis(250);

/// The time before that which is kept for the disk, unless that is more than half of the rest.
const SYNC_RESERVE: Duration = Duration::from_millis(100);

/// The deadline of a call. The caller's clock started before the request arrived.
#[derive(Debug, Clone, Copy)]
pub(super) struct Deadline {
    arrived: Instant,
    timeout: Duration,
}

impl Deadline {
    /// Reads `grpc-timeout`.
    pub(super) fn of(metadata: &MetadataMap) -> Option<Self> {
        let text = metadata.get("grpc-timeout")?.to_str().ok()?;
        let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
        let n: u64 = digits.parse().ok()?;
        let timeout = match unit {
            "H" => Duration::from_secs(n.checked_mul(3600)?),
            "M" => Duration::from_secs(n.checked_mul(60)?),
            "S" => Duration::from_secs(n),
            "m" => Duration::from_millis(n),
            "u" => Duration::from_micros(n),
            "n" => Duration::from_nanos(n),
            _ => return None,
        };

        Some(Self {
            arrived: Instant::now(),
            timeout,
        })
    }

    /// The value of `grpc-timeout` for a call that is passed on now.
    pub(super) fn header(self) -> String {
        let left = self.timeout.saturating_sub(self.arrived.elapsed());
        // gRPC allows eight digits.
        match left.as_millis() {
            millis @ ..100_000_000 => format!("{millis}m"),
            _ => format!("{}M", left.as_secs().div_ceil(60).min(99_999_999)),
        }
    }

    /// The time after arrival within which a response still reaches the caller.
    fn respond_within(self) -> Duration {
        self.timeout - TRANSIT_RESERVE.min(self.timeout / 2)
    }

    fn wait_max(self) -> Duration {
        self.respond_within() - SYNC_RESERVE.min(self.respond_within() / 2)
    }

    /// How long the get may still wait for a message.
    pub(super) fn wait_left(self) -> Duration {
        self.wait_max().saturating_sub(self.arrived.elapsed())
    }

    pub(super) fn is_too_close(self) -> bool {
        self.timeout < DEADLINE_MIN || self.arrived.elapsed() > self.respond_within()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_ends_well_before_a_deadline_of_any_unit() {
        for (text, expected) in [
            ("1S", Some(650)),
            ("1M", Some(59_650)),
            ("48m", Some(12)),
            ("0n", Some(0)),
            ("x", None),
            ("99999999999999999999S", None),
            ("9999999999999999999H", None),
        ] {
            let mut metadata = MetadataMap::new();
            metadata.insert("grpc-timeout", text.parse().unwrap());
            let wait = Deadline::of(&metadata).map(|d| d.wait_max().as_millis());
            assert_eq!(wait, expected, "{text}");
        }
    }
}
