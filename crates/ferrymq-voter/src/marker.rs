//! The marker: an empty file that the voter renames as it writes its record.
//!
//! `chown` and an overwrite by `cp -p` leave the same times on a file. But a copy cannot take a rename back: it leaves the newer name,
//! or creates another file under the older one.

use std::io;
use std::time::Duration;

use ferrymq_journal::Disk;

use crate::Host;
use crate::record::{FILE_NAME, Record};

/// The name continues with the numbers of the latest record and of the latest synced one.
const PREFIX: &str = "voter.at-";

/// Under sustained load, unsynced writes rename the marker only this often.
const RENAME_INTERVAL: Duration = Duration::from_millis(50);

/// Renames that were not needed within this time may be used later.
const BURST: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Marker<D> {
    disk: D,
    identity: u64,
    latest: u64,
    synced: u64,
    rename_due: Duration,
}

fn name(latest: u64, synced: u64) -> String {
    format!("{PREFIX}{latest}-{synced}")
}

fn numbers(name: &str) -> Option<(u64, u64)> {
    let (latest, synced) = name.strip_prefix(PREFIX)?.split_once('-')?;
    Some((latest.parse().ok()?, synced.parse().ok()?))
}

fn list(disk: &impl Disk) -> io::Result<Vec<String>> {
    let mut names = disk.list()?;
    names.retain(|name| name.starts_with(PREFIX));
    Ok(names)
}

/// Whether the marker shows that no later record was written. After a reboot only synced records count.
pub(crate) fn confirms(
    disk: &impl Disk,
    host: &dyn Host,
    record: &Record,
    is_same_boot: bool,
) -> io::Result<bool> {
    let [name] = &list(disk)?[..] else {
        return Ok(false);
    };
    let expected = numbers(name).map(|(latest, synced)| if is_same_boot { latest } else { synced });
    Ok(expected.is_some_and(|number| record.number >= number)
        && record.marker == Some(host.stamp(name)?.identity))
}

impl<D: Disk> Marker<D> {
    /// Replaces the markers of earlier runs. Fails on a file system that cannot tell a marker from its restored copy.
    pub(crate) fn create(disk: &D, host: &dyn Host) -> io::Result<Self> {
        list(disk)?.iter().try_for_each(|old| disk.remove(old))?;
        if !host.stamp(FILE_NAME)?.has_birth_time {
            return Err(io::ErrorKind::Unsupported.into());
        }
        disk.create(&name(0, 0))?;
        Ok(Self {
            disk: disk.clone(),
            identity: host.stamp(&name(0, 0))?.identity,
            latest: 0,
            synced: 0,
            rename_due: Duration::ZERO,
        })
    }

    /// Numbers a record before it is written.
    pub(crate) fn label(&mut self, record: &mut Record, now: Duration, syncs: bool) {
        // The second condition holds after the clock was set back.
        let is_due = self.rename_due <= now || self.rename_due > now + RENAME_INTERVAL;
        if is_due {
            let earliest = now.saturating_sub(BURST);
            self.rename_due = self.rename_due.clamp(earliest, now) + RENAME_INTERVAL;
        }
        record.marker = Some(self.identity);
        record.number = self.latest + u64::from(is_due || syncs);
    }

    /// Follows a record that was written. A marker that cannot be renamed, as on a full disk, is removed: it would confirm an older copy.
    pub(crate) fn advance(&mut self, number: u64, is_synced: bool) -> io::Result<()> {
        if number == self.latest {
            return Ok(());
        }
        let synced = if is_synced { number } else { self.synced };
        let old = name(self.latest, self.synced);
        let renamed = self.disk.rename(&old, &name(number, synced));
        match renamed.or_else(|_| self.disk.remove(&old)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => (self.latest, self.synced) = (number, synced),
        }
        Ok(())
    }
}
