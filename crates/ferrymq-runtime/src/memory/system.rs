//! The memory limit of this process and its use, as Linux reports them. Other systems report neither.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;

/// The lowest limit of the process's control groups, or the machine's memory.
pub(super) static LIMIT: LazyLock<Option<u64>> =
    LazyLock::new(|| limit(&|path| std::fs::read_to_string(path).ok()));

/// Kept open, so that it can be read when the process has no descriptor left.
static STATUS: LazyLock<Option<File>> = LazyLock::new(|| File::open("/proc/self/status").ok());

/// The bytes that the kernel cannot reclaim by dropping file pages.
pub(super) fn used() -> Option<u64> {
    used_according_to(STATUS.as_ref()?)
}

/// The user and system time of all threads so far.
pub(super) fn processor_time() -> Duration {
    getrusage(UsageWho::RUSAGE_SELF).map_or(Duration::ZERO, |usage| {
        let total = usage.user_time() + usage.system_time();
        Duration::from_micros(total.num_microseconds().unsigned_abs())
    })
}

/// Makes the process take no more transparent huge pages. Linux fills the gaps around used memory to form them, which brings returned
/// memory back without the allocator's knowledge.
pub(super) fn stop_huge_pages() {
    #[cfg(target_os = "linux")]
    if let Err(error) = nix::sys::prctl::set_thp_disable(true) {
        tracing::debug!(%error, "cannot turn off transparent huge pages");
    }
}

fn used_according_to(status: &File) -> Option<u64> {
    // The file lists all groups of the user. Only a single read gives a consistent text.
    let mut buffer = vec![0; 4096];
    let mut length = status.read_at(&mut buffer, 0).ok()?;
    while length == buffer.len() {
        buffer.resize(length * 4, 0);
        length = status.read_at(&mut buffer, 0).ok()?;
    }
    let status = String::from_utf8_lossy(buffer.get(..length)?);
    let swapped = number_after(&status, "VmSwap:").unwrap_or(0);
    Some((number_after(&status, "RssAnon:")? + swapped) * 1024)
}

fn number_after(text: &str, key: &str) -> Option<u64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(key))?;
    rest.split_whitespace().next()?.parse().ok()
}

fn limit(read: &dyn Fn(&Path) -> Option<String>) -> Option<u64> {
    let text = |path: &Path| read(path).unwrap_or_default();
    let machine = number_after(&text(Path::new("/proc/meminfo")), "MemTotal:");
    let mut limits = Vec::from_iter(machine.map(|kibibytes| kibibytes * 1024));
    let mounts = text(Path::new("/proc/self/mountinfo"));
    for membership in text(Path::new("/proc/self/cgroup")).lines() {
        let Some((top, group)) = directories(membership, &mounts) else {
            continue;
        };
        // Version 1 also reports the limits of parents that are outside the container.
        let statistics = text(&group.join("memory.stat"));
        limits.extend(number_after(&statistics, "hierarchical_memory_limit "));
        for directory in group.ancestors().take_while(|path| path.starts_with(&top)) {
            for file in ["memory.limit_in_bytes", "memory.max", "memory.high"] {
                // "max" means no limit.
                limits.extend(number_after(&text(&directory.join(file)), ""));
            }
        }
    }
    limits.into_iter().min()
}

/// For a line of `/proc/self/cgroup` that can limit memory: the mount point of its hierarchy, and the group's directory.
fn directories(membership: &str, mounts: &str) -> Option<(PathBuf, PathBuf)> {
    let (controllers, group) = membership.split_once(':')?.1.split_once(':')?;
    let has_memory = |list: &str| list.split(',').any(|name| name == "memory");
    mounts.lines().find_map(|mount| {
        let (place, file_system) = mount.split_once(" - ")?;
        let is_hierarchy = match file_system.split(' ').collect::<Vec<_>>()[..] {
            ["cgroup2", ..] => controllers.is_empty(),
            ["cgroup", _, options] => has_memory(controllers) && has_memory(options),
            _ => false,
        };
        let mut fields = place.split(' ').skip(3);
        let (root, top) = (fields.next()?, Path::new(fields.next()?));
        // A container may have only its own group mounted.
        let inside = Path::new(group).strip_prefix(root).unwrap_or(Path::new(""));
        is_hierarchy.then(|| (top.to_owned(), top.join(inside)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const VERSION_2: &str = "35 24 0:30 / /cg rw shared:9 - cgroup2 cgroup2 rw,nsdelegate";

    fn limit_with(mounts: &str, groups: &str, files: &[(&str, &str)]) -> Option<u64> {
        let common = [
            ("/proc/meminfo", "MemTotal:     8 kB\nMemFree: 1 kB\n"),
            ("/proc/self/mountinfo", mounts),
            ("/proc/self/cgroup", groups),
        ];
        limit(&|path| {
            let mut all = common.iter().chain(files);
            let (_, text) = all.find(|(name, _)| Path::new(name) == path)?;
            Some((*text).to_owned())
        })
    }

    #[test]
    fn regression_the_use_is_found_behind_any_number_of_groups() {
        let used = |text: &str| {
            let file = tempfile::tempfile().unwrap();
            file.write_all_at(text.as_bytes(), 0).unwrap();
            used_according_to(&file)
        };
        for count in [0, 370, 400, 65_536] {
            let groups = format!("Groups:\t{}\n", "1234567890 ".repeat(count));
            let status = format!("{groups}RssAnon:\t  123456 kB\nVmSwap:\t 4 kB\n");
            assert_eq!(used(&status), Some(123_460 * 1024), "{count}");
            assert_eq!(used(&groups), None);
        }
    }

    #[test]
    fn the_lowest_limit_of_version_2_applies() {
        let container = [("/cg/memory.max", "512\n"), ("/cg/memory.high", "max\n")];
        assert_eq!(limit_with(VERSION_2, "0::/\n", &container), Some(512));
        let service = [
            ("/cg/system.slice/mq.service/memory.max", "900\n"),
            ("/cg/system.slice/memory.high", "700\n"),
            ("/cg/user.slice/memory.max", "1\n"),
        ];
        let group = "0::/system.slice/mq.service\n";
        assert_eq!(limit_with(VERSION_2, group, &service), Some(700));
    }

    #[test]
    fn a_container_of_version_1_has_only_its_own_group_mounted() {
        let mounts = "37 36 0:33 /docker/a /cg/cpu ro - cgroup cgroup rw,cpu\n\
                      40 36 0:36 /docker/a /cg/memory ro - cgroup cgroup rw,memory";
        let groups = "4:memory:/docker/a\n1:cpu:/docker/a\n0::/\n";
        let own = ("/cg/memory/memory.limit_in_bytes", "512\n");
        assert_eq!(limit_with(mounts, groups, &[own]), Some(512));
        let parent = ("/cg/memory/memory.stat", "hierarchical_memory_limit 256\n");
        assert_eq!(limit_with(mounts, groups, &[own, parent]), Some(256));
    }

    #[test]
    fn without_a_limit_the_memory_of_the_machine_applies() {
        let unlimited = [("/cg/memory.max", "max\n")];
        assert_eq!(limit_with(VERSION_2, "0::/\n", &unlimited), Some(8192));
        assert_eq!(limit(&|_| None), None);
    }
}
