//! The in-memory index of the Raft log: where each entry is in the journal, and a bounded cache of the newest entries.

use std::collections::BTreeMap;
use std::ops::Range;

use openraft::EntryPayload;

use ferrymq_store::Place;
use ferrymq_types::Position;

use crate::command::Command;
use crate::types::{Entry, LogId, Members};

/// Bytes of entries that stay in memory after they are written.
pub(super) const CACHE_BYTES: u64 = 8 * 1024 * 1024;

/// What an entry counts beside its command, in bytes.
const ENTRY_OVERHEAD: u64 = 256;

/// A fragment of an entry in the journal.
#[derive(Debug, Clone, Copy)]
pub(super) struct Extent {
    pub(super) record: Position,
    pub(super) place: Place,
    pub(super) checksum: u64,
}

/// Where an entry is read from.
#[derive(Debug)]
pub(super) enum Source {
    Memory(Entry),
    Journal(Vec<Extent>),
}

#[derive(Debug)]
struct Slot {
    log_id: LogId,
    /// Its range in a running count of the log's bytes.
    bytes: Range<u64>,
    extents: Vec<Extent>,
    is_written: bool,
    /// Set for a change of members that was appended since the start.
    members: Option<Box<Members>>,
}

#[derive(Debug, Default)]
pub(super) struct LogIndex {
    slots: BTreeMap<u64, Slot>,
    /// A suffix of the log, with all entries that are not written yet.
    cache: BTreeMap<u64, Entry>,
    purged: Option<LogId>,
    /// Entries below this index are in the row store, and no reader needs their bodies from the journal.
    released_end: u64,
    /// Entries below this index are written.
    written_end: u64,
    /// The segment incarnation and the offset at which the journal ends.
    end: (u64, u64),
}

impl LogIndex {
    pub(super) fn purged(&self) -> Option<LogId> {
        self.purged
    }

    pub(super) fn last(&self) -> Option<LogId> {
        self.slots
            .values()
            .next_back()
            .map(|slot| slot.log_id)
            .or(self.purged)
    }

    pub(super) fn next_index(&self) -> u64 {
        self.last().map_or(0, |id| id.index + 1)
    }

    /// Whether the log has the entry, or has purged its index.
    pub(super) fn has(&self, id: LogId) -> bool {
        self.purged.is_some_and(|purged| id.index <= purged.index)
            || self
                .slots
                .get(&id.index)
                .is_some_and(|slot| slot.log_id == id)
    }

    pub(super) fn has_gap(&self) -> bool {
        self.purged.map_or(0, |id| id.index + 1) + self.slots.len() as u64 != self.next_index()
    }

    /// Adds an entry that is yet to be written.
    pub(super) fn push(&mut self, entry: Entry) {
        let (bytes, members) = match &entry.payload {
            EntryPayload::Normal(command) => (command.bytes().len() as u64, None),
            EntryPayload::Membership(members) => (0, Some(Box::new(members.clone()))),
            EntryPayload::Blank => (0, None),
        };
        self.insert(entry.log_id, bytes, Vec::new(), members);
        self.cache.insert(entry.log_id.index, entry);
    }

    /// Adds an entry that recovery found.
    pub(super) fn push_written(&mut self, log_id: LogId, extents: Vec<Extent>) {
        let bytes = extents.iter().map(|e| u64::from(e.place.length)).sum();
        self.insert(log_id, bytes, extents, None);
        self.written_end = log_id.index + 1;
    }

    fn insert(
        &mut self,
        log_id: LogId,
        bytes: u64,
        extents: Vec<Extent>,
        members: Option<Box<Members>>,
    ) {
        let start = self.bytes_end();
        let slot = Slot {
            log_id,
            bytes: start..start + bytes + ENTRY_OVERHEAD,
            is_written: !extents.is_empty(),
            extents,
            members,
        };
        self.slots.insert(log_id.index, slot);
    }

    /// Notes that a fragment was written, and evicts entries from the cache.
    pub(super) fn add_extent(&mut self, index: u64, extent: Extent, is_last: bool) {
        let Some(slot) = self.slots.get_mut(&index) else {
            return;
        };
        slot.extents.reserve_exact(1);
        slot.extents.push(extent);
        slot.is_written = is_last;
        self.written_end = index + u64::from(is_last);
        while self.cache.keys().next().is_some_and(|oldest| {
            *oldest < self.written_end && self.bytes_from(*oldest) > CACHE_BYTES
        }) {
            self.cache.pop_first();
        }
    }

    /// Notes the place of the journal's last record.
    pub(super) fn set_end(&mut self, place: Place) {
        self.end = (place.incarnation, place.offset + u64::from(place.length));
    }

    pub(super) fn truncate_from(&mut self, index: u64) {
        self.slots.split_off(&index);
        self.cache.split_off(&index);
        self.written_end = self.written_end.min(index);
    }

    pub(super) fn purge(&mut self, upto: Option<LogId>) {
        let Some(id) = upto else { return };
        self.slots = self.slots.split_off(&(id.index + 1));
        self.cache = self.cache.split_off(&(id.index + 1));
        self.purged = self.purged.max(upto);
    }

    /// Allows entries below `end` to be purged.
    pub(super) fn release(&mut self, end: u64) {
        self.released_end = end;
    }

    /// Purges the released entries that begin more than `segments` segments before the current one.
    pub(super) fn retain_segments(&mut self, segments: u64) {
        let released = self.slots.range(..self.released_end).map(|(_, slot)| slot);
        let old = released
            .take_while(|slot| self.segments_behind(slot) > segments)
            .last();
        self.purge(old.map(|slot| slot.log_id));
    }

    /// Purges all released entries.
    pub(super) fn purge_released(&mut self) {
        let last = self.slots.range(..self.released_end).next_back();
        self.purge(last.map(|(_, slot)| slot.log_id));
    }

    /// Notes that the journal has moved on to an empty segment.
    pub(super) fn set_end_empty(&mut self) {
        self.end.1 = 0;
    }

    fn segments_behind(&self, slot: &Slot) -> u64 {
        slot.extents.first().map_or(0, |extent| {
            self.end.0.saturating_sub(extent.place.incarnation)
        })
    }

    /// The full segments that entries from `index` on occupy.
    pub(super) fn segments_from(&self, index: u64) -> u64 {
        self.slots
            .range(index..)
            .next()
            .map_or(0, |(_, slot)| self.segments_behind(slot))
    }

    /// The oldest journal record that holds an entry.
    pub(super) fn first_record(&self) -> Option<Position> {
        Some(self.slots.values().next()?.extents.first()?.record)
    }

    /// Journal bytes that only a checkpoint can free, with those that are yet to be written.
    pub(super) fn pinned_bytes(&self, segment_bytes: u64) -> u64 {
        self.segments_from(self.released_end) * segment_bytes + self.end.1 + self.unwritten_bytes()
    }

    /// The end of the journal in a running count of its bytes, with those that are yet to be written.
    pub(super) fn journal_end(&self, segment_bytes: u64) -> u64 {
        self.end.0 * segment_bytes + self.end.1 + self.unwritten_bytes()
    }

    pub(super) fn unwritten_bytes(&self) -> u64 {
        self.bytes_from(self.written_end)
    }

    pub(super) fn bytes_from(&self, index: u64) -> u64 {
        self.slots.range(index..).next().map_or(0, |(_, slot)| {
            self.bytes_end().saturating_sub(slot.bytes.start)
        })
    }

    fn bytes_end(&self) -> u64 {
        self.slots
            .values()
            .next_back()
            .map_or(0, |slot| slot.bytes.end)
    }

    pub(super) fn is_unwritten(&self, index: u64) -> bool {
        self.slots.get(&index).is_some_and(|slot| !slot.is_written)
    }

    /// The places of the last `bytes` bytes of a written entry.
    pub(super) fn tail_places(&self, index: u64, bytes: usize) -> Option<Vec<Place>> {
        let slot = self.slots.get(&index).filter(|slot| slot.is_written)?;
        let (mut places, mut missing) = (Vec::new(), u32::try_from(bytes).ok()?);
        for Extent { place, .. } in slot.extents.iter().rev() {
            let length = missing.min(place.length);
            places.push(place.part(u64::from(place.length - length), length)?);
            missing -= length;
            if missing == 0 {
                places.reverse();
                return Some(places);
            }
        }
        None
    }

    /// The entries in `range` with [`Command::unread`] for their contents. A change of members that a caller may wait for is whole,
    /// because openraft answers the caller from it.
    pub(super) fn outlines(&self, range: Range<u64>) -> Vec<Entry> {
        let outline = |slot: &Slot| Entry {
            log_id: slot.log_id,
            payload: match slot.members.as_deref() {
                Some(members) => EntryPayload::Membership(members.clone()),
                None => EntryPayload::Normal(Command::unread()),
            },
        };
        self.slots.range(range).map(|(_, it)| outline(it)).collect()
    }

    /// The first entries in `range`: at most `bytes_max` bytes, but at least one entry.
    pub(super) fn sources(&self, range: Range<u64>, bytes_max: u64) -> Vec<Source> {
        let (mut sources, mut bytes) = (Vec::new(), 0);
        for (index, slot) in self.slots.range(range.start..range.end.max(range.start)) {
            bytes += slot.bytes.end - slot.bytes.start;
            if bytes > bytes_max && !sources.is_empty() {
                break;
            }
            sources.push(match self.cache.get(index) {
                Some(entry) => Source::Memory(entry.clone()),
                None => Source::Journal(slot.extents.clone()),
            });
        }
        sources
    }
}
