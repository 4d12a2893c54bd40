//! The wall and CPU time of steps and tests.

use std::fmt;
use std::time::Instant;

/// Linux reports CPU time in hundredths of a second (`USER_HZ`).
const TICKS_PER_SECOND: f64 = 100.0;

#[derive(Debug)]
pub(crate) struct Stopwatch {
    start: Instant,
    cpu: f64,
}

impl Stopwatch {
    pub(crate) fn start() -> Self {
        Self {
            start: Instant::now(),
            cpu: cpu_seconds(),
        }
    }

    pub(crate) fn read(&self, name: &str) -> Timing {
        Timing {
            wall: self.start.elapsed().as_secs_f64(),
            cpu: cpu_seconds() - self.cpu,
            name: name.to_owned(),
        }
    }
}

/// The user and system time of this process and of the descendants that have ended: fields 14 to 17 in proc_pid_stat(5).
fn cpu_seconds() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let after_name = stat.rsplit(')').next().unwrap_or_default();
    let ticks = after_name.split_whitespace().skip(11).take(4);
    ticks.flat_map(str::parse::<f64>).sum::<f64>() / TICKS_PER_SECOND
}

#[derive(Debug)]
pub(crate) struct Timing {
    wall: f64,
    cpu: f64,
    name: String,
}

impl Timing {
    /// The `count` longest of the lines `WALL USER SYSTEM NAME`.
    pub(crate) fn slowest(lines: &str, count: usize) -> Vec<Self> {
        let parse = |line: &str| {
            let mut words = line.splitn(4, ' ');
            // The shell writes the decimal separator of the locale.
            let mut seconds = || words.next()?.replace(',', ".").parse::<f64>().ok();
            Some(Self {
                wall: seconds()?,
                cpu: seconds()? + seconds()?,
                name: words.next()?.to_owned(),
            })
        };
        let mut all: Vec<Self> = lines.lines().filter_map(parse).collect();
        all.sort_by(|a, b| b.wall.total_cmp(&a.wall));
        all.truncate(count);
        all
    }
}

impl fmt::Display for Timing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:7.1} s wall {:7.1} s CPU  {}",
            self.wall, self.cpu, self.name
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slowest_test_is_shown_with_its_user_and_system_time() {
        let slowest = Timing::slowest("9.0 8.0 0.1 a b\n10,5 1,0 0,5 c d\n", 1);
        let shown = Vec::from_iter(slowest.iter().map(Timing::to_string));
        assert_eq!(shown, ["   10.5 s wall     1.5 s CPU  c d"]);
    }
}
