//! The storage faults. Each happens while its node is down, because the page cache hides it until then.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;

use ferrymq_journal::Disk as _;
use ferrymq_journal::sim::SimDisk;
use ferrymq_metadata::sim::AppliedEntries;
use ferrymq_store::memory::MemoryDisk;
use ferrymq_store::{Guard, Recovered, RowBatch, RowKey, RowStore as _, StoreError, Table};
use ferrymq_types::{Epoch, Position};

use super::disk::{NodeDisk, Write};
use crate::sim::dice::Dice;

const SECTOR: usize = 512;
const BLOCK: usize = 4096;

type Done<T> = Result<T, Box<dyn Error>>;

/// What happens to the files of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Damage {
    /// One bit of any file is flipped.
    FlippedBit,
    /// Some sectors of a synced write still have their old content.
    TornWrite,
    /// A synced write never reached the disk.
    LostWrite,
    /// A synced write went to another place, in any file.
    MisdirectedWrite,
    /// One file, or the rows, is replaced by an older copy.
    OlderFile,
    /// The directory is removed, and an older copy takes its place.
    OlderDirectory,
    /// An older copy is written over all files, which keep their identity.
    OverwrittenDirectory,
}

impl Damage {
    /// Every kind.
    pub const ALL: [Self; 7] = [
        Self::FlippedBit,
        Self::TornWrite,
        Self::LostWrite,
        Self::MisdirectedWrite,
        Self::OlderFile,
        Self::OlderDirectory,
        Self::OverwrittenDirectory,
    ];
}

/// The rows of a node. Each group uses one of the fields.
#[derive(Debug, Default)]
pub(super) struct Rows {
    pub(super) messages: MemoryDisk,
    pub(super) definitions: AppliedEntries,
}

impl Rows {
    fn copy(&self) -> Result<Self, StoreError> {
        let any = Recovered {
            guard: Guard::default(),
            last: Position::new(u64::MAX),
            epoch: Epoch::ZERO,
            cut: None,
        };
        let (from, messages) = (self.messages.open_rows(&any)?, MemoryDisk::new());
        let mut batch = RowBatch::default();
        from.view(&mut |view| {
            Table::ALL.into_iter().try_for_each(|table| {
                view.scan(table, &RowKey::EMPTY, None, &mut |key, value| {
                    batch.put(table, key, value.to_vec().into());
                    Ok(())
                })
            })
        })?;
        let to = messages.open_rows(&any)?;
        to.write(&batch, &from.state()?)?;
        to.flush()?;
        let definitions = self.definitions.lock();
        Ok(Self {
            messages,
            definitions: Arc::new(definitions.clone().into()),
        })
    }
}

/// A copy of a node's directory.
#[derive(Debug)]
struct Backup {
    id: u64,
    files: BTreeMap<String, Vec<u8>>,
    rows: Rows,
}

/// All that a node has stored.
#[derive(Debug)]
pub(super) struct Directory {
    /// The id of the voter. It stands for the replica id, or for the identity of a node's definitions.
    pub(super) id: u64,
    pub(super) disk: NodeDisk,
    pub(super) rows: Rows,
    backups: Vec<Backup>,
}

impl Directory {
    pub(super) fn new(id: u64, disk: NodeDisk) -> Self {
        Self {
            id,
            disk,
            rows: Rows::default(),
            backups: Vec::new(),
        }
    }

    /// Takes a copy that a later fault can put back.
    pub(super) fn back_up(&mut self) -> Done<()> {
        let device = self.disk.device();
        let mut files = BTreeMap::new();
        for name in device.list()? {
            files.insert(name.clone(), device.read(&name)?);
        }
        self.backups.push(Backup {
            id: self.id,
            files,
            rows: self.rows.copy()?,
        });
        Ok(())
    }

    pub(super) fn erase(&mut self) -> Done<()> {
        let device = self.disk.device();
        for name in device.list()? {
            device.remove(&name)?;
        }
        self.rows = Rows::default();
        Ok(device.sync_directory()?)
    }

    /// Returns what was done, or `None` if there was nothing to damage.
    pub(super) fn damage(&mut self, damage: Damage, dice: &mut Dice) -> Done<Option<String>> {
        match damage {
            Damage::FlippedBit
            | Damage::TornWrite
            | Damage::LostWrite
            | Damage::MisdirectedWrite => self.spoil_write(damage, dice),
            Damage::OlderFile | Damage::OlderDirectory | Damage::OverwrittenDirectory => {
                self.restore(damage, dice)
            }
        }
    }

    fn spoil_write(&self, damage: Damage, dice: &mut Dice) -> Done<Option<String>> {
        let device = self.disk.device();
        let names = device.list()?;
        if damage == Damage::FlippedBit && dice.percent(25) {
            // Also in files that are never rewritten, and in old records. Data is at the start of a block.
            let name = &names[dice.index(names.len())];
            let length = device.read(name)?.len();
            if length == 0 {
                return Ok(None);
            }
            let byte = (dice.index(length.div_ceil(BLOCK)) * BLOCK + dice.index(128)) % length;
            device.flip(name, byte * 8 + dice.index(8))?;
            return Ok(Some(format!("byte {byte} of {name}")));
        }
        let Some((name, write)) = self.choose_write(&names, dice) else {
            return Ok(None);
        };
        let (offset, length) = (write.offset, write.new.len());
        match damage {
            Damage::FlippedBit => {
                let byte = offset + dice.index(length.min(128));
                device.flip(name, byte * 8 + dice.index(8))?;
            }
            Damage::TornWrite => {
                // Within the bytes that matter. Devices do not promise that even a sector is written whole.
                let within = dice.pick(&[32, 128, SECTOR, length]).min(length);
                let split = dice.index(within);
                let old = if dice.percent(70) {
                    split..length
                } else {
                    0..split
                };
                overwrite(device, name, offset + old.start, &write.old[old])?;
            }
            _ => overwrite(device, name, offset, &write.old)?,
        }
        let mut what = format!("the write at {offset} of {name}");
        if damage == Damage::MisdirectedWrite {
            let target = if dice.percent(70) {
                name
            } else {
                &names[dice.index(names.len())]
            };
            let wrong = dice.index(device.read(target)?.len().div_ceil(BLOCK)) * BLOCK;
            overwrite(device, target, wrong, &write.new)?;
            if (target, wrong) == (name, offset) {
                return Ok(None);
            }
            what = format!("{what}, to {wrong} of {target}");
        }
        Ok(Some(what))
    }

    /// The newest record of the journal, the newest write to any file, or any write of the last run that is still there.
    fn choose_write<'a>(
        &self,
        names: &'a [String],
        dice: &mut Dice,
    ) -> Option<(&'a String, Write)> {
        let device = self.disk.device();
        let files: BTreeMap<u64, (&String, Vec<u8>)> = names
            .iter()
            .filter_map(|name| Some((device.file_id(name).ok()?, (name, device.read(name).ok()?))))
            .collect();
        let mut writes = self.disk.writes();
        writes.retain(|write| {
            let place = write.offset..write.offset + write.new.len();
            write.old != write.new
                && files
                    .get(&write.file)
                    .is_some_and(|(_, bytes)| bytes.get(place) == Some(&write.new))
        });
        let name = |write: &Write| files[&write.file].0;
        let any = dice.index(writes.len());
        let chosen = match dice.below(10) {
            0..6 => writes
                .iter()
                .rfind(|write| name(write).starts_with("segment-")),
            6..8 => writes.iter().rfind(|write| write.file == writes[any].file),
            _ => writes.get(any),
        };
        chosen.map(|write| (name(write), write.clone()))
    }

    fn restore(&mut self, damage: Damage, dice: &mut Dice) -> Done<Option<String>> {
        // Files of different stores are never mixed.
        let fits = |backup: &Backup| damage == Damage::OlderDirectory || backup.id == self.id;
        let fitting = Vec::from_iter((0..self.backups.len()).filter(|at| fits(&self.backups[*at])));
        let Some(&newest) = fitting.last() else {
            return Ok(None);
        };
        let number = if dice.percent(50) {
            newest
        } else {
            dice.pick(&fitting)
        };
        if damage == Damage::OlderDirectory {
            self.erase()?;
        }
        let backup = &self.backups[number];
        let device = self.disk.device();
        let mut files = Vec::from_iter(&backup.files);
        let mut has_rows = true;
        if damage == Damage::OlderFile {
            files.retain(|(name, bytes)| device.read(name).is_ok_and(|now| now != **bytes));
            if dice.percent(40) {
                files.retain(|(name, _)| name.starts_with("segment-"));
            }
            files = Vec::from_iter(files.get(dice.index(files.len() + 1)).copied());
            has_rows = files.is_empty();
            if let Some((name, _)) = files.first().filter(|_| dice.percent(50)) {
                device.remove(name)?;
            }
        }
        for (name, bytes) in &files {
            self.disk.copy_in(name, bytes)?;
        }
        if has_rows {
            self.rows = backup.rows.copy()?;
        }
        self.id = backup.id;
        self.disk.forget_writes();
        let names = Vec::from_iter(files.iter().map(|(name, _)| name));
        Ok(Some(format!(
            "{names:?} of copy {number}, rows: {has_rows}"
        )))
    }
}

/// Changes bytes of a file, as far as it reaches.
fn overwrite(device: &SimDisk, name: &str, offset: usize, bytes: &[u8]) -> Done<()> {
    let mut content = device.read(name)?;
    let end = content.len().min(offset + bytes.len());
    content[offset..end].copy_from_slice(&bytes[..end - offset]);
    Ok(device.write(name, &content)?)
}
