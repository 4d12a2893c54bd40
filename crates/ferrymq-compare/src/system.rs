//! What Linux reports about processes, and waiting for them.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use ferrymq_launcher::cpu_seconds;

use crate::Result;
use crate::results::{Figure, Figures};

/// Ticks a second of the CPU times in `/proc`.
const TICKS: f64 = 100.0;

fn read(path: &str) -> Result<String> {
    Ok(fs::read_to_string(path).map_err(|error| format!("read {path}: {error}"))?)
}

/// What some processes have used since they started.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Usage {
    pub(crate) cpu_seconds: f64,
    /// `rchar`: bytes read by system calls, also from the page cache.
    pub(crate) read_bytes: f64,
    /// `wchar`: bytes written by system calls. That includes `writev` on a socket, but not `send`.
    pub(crate) written_bytes: f64,
}

impl Usage {
    pub(crate) fn of(processes: &[u32]) -> Result<Self> {
        let mut usage = Self::default();
        for process in processes {
            let io = read(&format!("/proc/{process}/io"))?;
            let field = |name: &str| -> Result<f64> {
                let value = io.lines().find_map(|line| line.strip_prefix(name));
                Ok(value.ok_or("no I/O counters in /proc")?.trim().parse()?)
            };
            usage.cpu_seconds += cpu_seconds(*process);
            usage.read_bytes += field("rchar:")?;
            usage.written_bytes += field("wchar:")?;
        }
        Ok(usage)
    }

    pub(crate) fn since(self, earlier: Self) -> Self {
        Self {
            cpu_seconds: self.cpu_seconds - earlier.cpu_seconds,
            read_bytes: self.read_bytes - earlier.read_bytes,
            written_bytes: self.written_bytes - earlier.written_bytes,
        }
    }
}

/// The CPU time that the whole machine has used, or lost to its host.
fn machine_cpu_seconds() -> Result<f64> {
    /// The columns of idle time and of waiting for I/O.
    const IDLE: [usize; 2] = [3, 4];
    let stat = read("/proc/stat")?;
    let columns = stat.split_whitespace().skip(1).take(8).enumerate();
    let busy = columns.filter(|(column, _)| !IDLE.contains(column));
    let ticks = busy.map(|(_, ticks)| Ok(ticks.parse::<f64>()?));
    Ok(ticks.sum::<Result<f64>>()? / TICKS)
}

/// The CPU seconds of a server, of its client and of the machine so far.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CpuTimes([f64; 3]);

impl CpuTimes {
    pub(crate) fn now(server: &[u32], client: u32) -> Result<Self> {
        let server = Usage::of(server)?.cpu_seconds;
        Ok(Self([server, cpu_seconds(client), machine_cpu_seconds()?]))
    }

    /// The figures of a run that began at `before`.
    pub(crate) fn figures(self, before: Self, messages: f64, seconds: f64) -> Figures {
        let [server, client, machine] = [0, 1, 2].map(|index| self.0[index] - before.0[index]);
        let others = (machine - server - client).max(0.0);
        Figures::from([
            (Figure::Rate, messages / seconds),
            (Figure::ServerUs, server * 1e6 / messages),
            (Figure::ClientUs, client * 1e6 / messages),
            (Figure::OtherCores, others / seconds),
        ])
    }
}

/// Waits until the processes have done next to nothing for `quiet`. Returns false if that takes longer than `limit`.
pub(crate) fn wait_until_quiet(
    processes: &[u32],
    quiet: Duration,
    limit: Duration,
) -> Result<bool> {
    const STEP: Duration = Duration::from_millis(100);
    let start = Instant::now();
    let mut last_busy = start;
    while last_busy.elapsed() < quiet {
        if start.elapsed() > limit {
            return Ok(false);
        }
        let before = Usage::of(processes)?;
        sleep(STEP);
        let used = Usage::of(processes)?.since(before);
        if used.cpu_seconds > 2.5 / TICKS || used.read_bytes + used.written_bytes > 1e6 {
            last_busy = Instant::now();
        }
    }
    Ok(true)
}

/// Whether this process, and not another, listens on the port of 127.0.0.1.
pub(crate) fn listens(process: u32, port: u16) -> Result<bool> {
    let Some(inode) = listener(&read("/proc/net/tcp")?, port) else {
        return Ok(false);
    };
    let socket = format!("socket:[{inode}]");
    let mut files = fs::read_dir(format!("/proc/{process}/fd"))?.flatten();
    Ok(files.any(|file| fs::read_link(file.path()).is_ok_and(|to| to.as_os_str() == &*socket)))
}

/// The inode of the socket that listens on the port of 127.0.0.1, from the text of `/proc/net/tcp`.
fn listener(table: &str, port: u16) -> Option<u64> {
    const LISTEN: &str = "0A";
    let address = format!("{:08X}:{port:04X}", u32::from_ne_bytes([127, 0, 0, 1]));
    table.lines().find_map(|line| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        match columns[..] {
            [_, local, _, LISTEN, _, _, _, _, _, inode, ..] if local == address => {
                inode.parse().ok()
            }
            _ => None,
        }
    })
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::process::Command;

    use ferrymq_launcher::Process;

    use super::*;

    #[test]
    fn a_listener_is_attributed_only_to_its_own_process() {
        let other = Process::spawn(Command::new("sleep").arg("600")).unwrap();
        let socket = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = socket.local_addr().unwrap().port();
        assert!(listens(std::process::id(), port).unwrap());
        assert!(!listens(other.id(), port).unwrap());
    }
}
