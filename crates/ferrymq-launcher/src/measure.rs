//! What a process or directory has used, and the statistics of benchmarks.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// The bytes of a mebibyte.
pub const MIB: f64 = 1024.0 * 1024.0;

/// A count, for a rate or a share.
pub fn float(count: impl TryInto<u64>) -> f64 {
    count.try_into().unwrap_or(u64::MAX) as f64
}

/// The middle value, or the mean of the middle two. It is NaN without values.
pub fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut sorted = Vec::from_iter(values);
    sorted.sort_by(f64::total_cmp);
    let upper = sorted.get(sorted.len() / 2);
    upper.map_or(f64::NAN, |upper| {
        upper.midpoint(sorted[(sorted.len() - 1) / 2])
    })
}

/// User and system time of a process so far; 0 where the system does not say.
pub fn cpu_seconds(process: u32) -> f64 {
    /// Ticks a second of `/proc/PID/stat`, the same on every Linux.
    const TICKS: f64 = 100.0;
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    let after_name = stat.rsplit(')').next().unwrap_or_default();
    let ticks = after_name.split_whitespace().skip(11).take(2);
    ticks.filter_map(|t| t.parse::<f64>().ok()).sum::<f64>() / TICKS
}

/// The space that a directory takes, as `du` counts it. Files that vanish meanwhile take none.
pub fn disk_bytes(path: &Path) -> f64 {
    let own = fs::symlink_metadata(path).map_or(0, |found| found.blocks() * 512);
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    float(own) + entries.map(|entry| disk_bytes(&entry.path())).sum::<f64>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_the_middle_value_or_the_mean_of_two() {
        assert!(median([]).is_nan());
        assert_eq!(median([9.0, 1.0, 2.0]), 2.0);
        assert_eq!(median([9.0, 1.0, 4.0, 2.0]), 3.0);
    }
}
