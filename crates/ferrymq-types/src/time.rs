//! Points in time, as numbers: the core reads no clock.

use core::fmt;
use core::time::Duration;

use time::UtcDateTime;

/// A point in time: milliseconds since 1970-01-01T00:00:00Z.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Timestamp(u64);

impl Timestamp {
    /// The epoch.
    pub const ZERO: Self = Self(0);

    /// From milliseconds since the epoch.
    #[must_use]
    pub const fn from_millis(ms: u64) -> Self {
        Self(ms)
    }

    /// Milliseconds since the epoch.
    #[must_use]
    pub const fn as_millis(self) -> u64 {
        self.0
    }

    /// This point moved on by `duration`; stops at the end of time.
    #[must_use]
    pub fn saturating_add(self, duration: Duration) -> Self {
        Self(
            self.0
                .saturating_add(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)),
        )
    }

    /// How much later this point is than `earlier`; zero if it is not (a clock that stepped back).
    #[must_use]
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }

    /// `(year, month, day, hour, minute, second, hundredths)` in UTC, for the `YYYYMMDD` and `HHMMSSTH` forms of descriptors
    /// and headers. Later times than the year 9999 give its last second.
    #[must_use]
    pub fn civil(self) -> (u64, u64, u64, u64, u64, u64, u64) {
        let seconds = (self.0 / 1000).cast_signed();
        let t = UtcDateTime::from_unix_timestamp(seconds).unwrap_or(UtcDateTime::MAX);
        (
            t.year().unsigned_abs().into(),
            u8::from(t.month()).into(),
            t.day().into(),
            t.hour().into(),
            t.minute().into(),
            t.second().into(),
            self.0 % 1000 / 10,
        )
    }

    /// `YYYYMMDD` in UTC, the form of `PutDate`.
    #[must_use]
    pub fn date8(self) -> String {
        let (y, m, d, ..) = self.civil();
        format!("{y:04}{m:02}{d:02}")
    }

    /// `HHMMSSTH` in UTC, the form of `PutTime`.
    #[must_use]
    pub fn time8(self) -> String {
        let (_, _, _, h, m, s, th) = self.civil();
        format!("{h:02}{m:02}{s:02}{th:02}")
    }
}

impl fmt::Display for Timestamp {
    /// RFC 3339 in UTC with milliseconds.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (y, mo, d, h, mi, s, _) = self.civil();
        write!(
            f,
            "{y:04}-{mo:02}-{d:02}T{h:02}:{mi:02}:{s:02}.{:03}Z",
            self.0 % 1000
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn civil_dates_are_those_of_the_calendar() {
        let check = |ms: u64, expected: &str| {
            assert_eq!(Timestamp::from_millis(ms).to_string(), expected);
        };
        check(0, "1970-01-01T00:00:00.000Z");
        check(951_782_399_999, "2000-02-28T23:59:59.999Z");
        check(951_782_400_000, "2000-02-29T00:00:00.000Z");
        check(1_796_083_200_000, "2026-12-01T00:00:00.000Z");
        check(4_107_542_400_000, "2100-03-01T00:00:00.000Z");
    }

    #[test]
    fn put_date_and_put_time_have_eight_digits() {
        let t = Timestamp::from_millis(951_782_399_991);
        assert_eq!(t.date8(), "20000228");
        assert_eq!(t.time8(), "23595999");
    }

    #[test]
    fn time_since_a_later_point_is_zero() {
        assert_eq!(
            Timestamp::ZERO.since(Timestamp::from_millis(5)),
            Duration::ZERO
        );
    }
}
