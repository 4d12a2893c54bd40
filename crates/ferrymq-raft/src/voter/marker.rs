//! The marker: an empty file that the voter renames as it writes its record.
//!
//! `chown` and an overwrite by `cp -p` leave the same times on a file. But a copy cannot take a rename back: it leaves the newer name,
//! or creates another file under the older one.

use std::io;
use std::time::Duration;

use ferrymq_journal::Disk;

use crate::voter::Host;
use crate::voter::record::{FILE_NAME, Record};

/// The name continues with the number of the one record that the marker confirms.
const PREFIX: &str = "voter.at-";

/// The number of a marker that confirms no record.
const NONE: u64 = 0;

/// Under sustained load, unsynced writes are confirmed only this often.
const RENAME_INTERVAL: Duration = Duration::from_millis(100);

/// Renames that were not needed within this time may be used later.
const BURST: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct Marker<D> {
    disk: D,
    identity: u64,
    /// The highest number that a record has had.
    latest: u64,
    /// The number in the file's name.
    confirmed: u64,
    rename_due: Duration,
}

fn name(number: u64) -> String {
    format!("{PREFIX}{number}")
}

fn list(disk: &impl Disk) -> io::Result<Vec<String>> {
    let mut names = disk.list()?;
    names.retain(|name| name.starts_with(PREFIX));
    Ok(names)
}

/// Whether the marker shows that no later record was written. Renames are not synced, so this holds only within one boot.
pub(crate) fn confirms(disk: &impl Disk, host: &dyn Host, record: &Record) -> io::Result<bool> {
    let expected = name(record.number);
    Ok(record.number != NONE
        && list(disk)? == [expected.as_str()]
        && record.marker == Some(host.stamp(&expected)?.identity))
}

impl<D: Disk> Marker<D> {
    /// Replaces the markers of earlier runs. Fails on a file system that cannot tell a marker from its restored copy.
    pub(crate) fn create(disk: &D, host: &dyn Host) -> io::Result<Self> {
        list(disk)?.iter().try_for_each(|old| disk.remove(old))?;
        if !host.stamp(FILE_NAME)?.has_birth_time {
            return Err(io::ErrorKind::Unsupported.into());
        }
        disk.create(&name(NONE))?;
        Ok(Self {
            disk: disk.clone(),
            identity: host.stamp(&name(NONE))?.identity,
            latest: NONE,
            confirmed: NONE,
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
        self.latest += 1;
        record.number = if is_due || syncs { self.latest } else { NONE };
    }

    /// Follows a record that was written. A marker that cannot be renamed, as on a full disk, is removed: it would confirm an older copy.
    pub(crate) fn advance(&mut self, number: u64) -> io::Result<()> {
        if number == self.confirmed {
            return Ok(());
        }
        let old = name(self.confirmed);
        let renamed = self.disk.rename(&old, &name(number));
        match renamed.or_else(|_| self.disk.remove(&old)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => self.confirmed = number,
        }
        Ok(())
    }
}
