//! Non-persistent messages of `NPMCLASS(HIGH)` queues between a clean stop and the next start (rule U16).
//!
//! The file is removed before the queue manager serves, so no message comes back twice. Each record is five little-endian 64-bit
//! numbers (queue, sequence, backout count, row length, body length), the row, the body, and a checksum. The checksum is keyed with
//! the journal position of the stop: the file is valid for that state of the store only.
//!
//! A body's id is the sequence of its message. From command version 13 on, the copies of a publication name one body with an id that
//! is no sequence, and only the first of their records contains it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::Path;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use ferrymq_engine::{DumpItem, Engine, EngineBuilder};
use ferrymq_objects::Command;
use ferrymq_proto::storage::StoredRow as _;
use ferrymq_store::StoreError;
use ferrymq_types::{BodyId, DeliveryCount, Message, MessageRow, ObjectId, Position, Sequence};
use tracing::error;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::engine_thread::spill::{Spill, buffer_of, row_of};
use crate::small_file;

const FILE: &str = "non-persistent.saved";
const HEADER_BYTES: usize = 40;

/// Reads a message that is not in memory.
type ReadSpilled<'a> = dyn Fn(ObjectId, Sequence) -> Result<Option<Message>, StoreError> + 'a;

/// Saves the messages of an engine that has stopped.
pub(crate) fn save(directory: &Path, engine: &Engine, spill: &Spill, read: &ReadSpilled<'_>) {
    if let Err(error) = write(directory, engine, spill, read) {
        report_loss(directory, &error);
    }
}

fn report_loss(directory: &Path, error: &dyn std::error::Error) {
    let (file, cause) = (directory.join(FILE), crate::text::with_causes(error));
    error!(id = "FMQ9503E", file = %file.display(), "non-persistent messages of NPMCLASS(HIGH) queues are lost: {cause}");
}

/// Where a body is that several messages may share.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Memory((usize, usize)),
    Spill(BodyId),
}

impl Source {
    fn of(item: &DumpItem, spill: &Spill) -> Option<Self> {
        match &item.message {
            Some(message) => (!message.body.is_empty()).then(|| Self::Memory(buffer_of(message))),
            None => spill.shared_body(item.sequence).map(Self::Spill),
        }
    }
}

fn write(
    directory: &Path,
    engine: &Engine,
    spill: &Spill,
    read: &ReadSpilled<'_>,
) -> Result<(), StoreError> {
    let mut items = engine.kept_over_restart().peekable();
    if items.peek().is_none() {
        return Ok(());
    }
    // The number of messages with each body, and its id once it is written.
    let mut bodies = BTreeMap::<Source, (u64, Option<BodyId>)>::new();
    if engine.command_version() >= Command::VERSION_OF_UNDO_FIELDS {
        for source in engine
            .kept_over_restart()
            .filter_map(|item| Source::of(&item, spill))
        {
            bodies.entry(source).or_default().0 += 1;
        }
    }
    small_file::write_with(&directory.join(FILE), |file| {
        for item in items {
            let shared = Source::of(&item, spill).and_then(|source| bodies.get_mut(&source));
            let message = match item.message {
                Some(message) => Some(Arc::unwrap_or_clone(message)),
                None => read(item.queue.0, item.sequence).map_err(io::Error::other)?,
            };
            let Some(message) = message else { continue };
            let (mut row, mut body) = (row_of(item.sequence, &message), message.body);
            if let Some((2.., id)) = shared {
                if id.is_some() {
                    body.clear();
                }
                row.body = *id.get_or_insert(BodyId::new(!item.sequence.get()));
            }
            let row = row.to_stored();
            let numbers = [
                item.queue.0.get(),
                item.sequence.get(),
                item.backout_count.into(),
                row.len() as u64,
                body.len() as u64,
            ];
            let mut record = numbers.map(u64::to_le_bytes).concat();
            record.extend_from_slice(&row);
            record.extend_from_slice(&body);
            file.write_all(&record)?;
            file.write_all(&xxh3_64_with_seed(&record, engine.position().get()).to_le_bytes())?;
        }
        Ok(())
    })
}

/// Messages that the spill files did not take, for [`Engine::restore_data`].
type InMemory = Vec<(ObjectId, Sequence, Message)>;

/// The shared bodies that were read so far, by their ids in the file.
struct SharedBodies<'a> {
    spill: &'a Spill,
    spilled: BTreeMap<BodyId, BodyId>,
    in_memory: BTreeMap<BodyId, Bytes>,
}

impl SharedBodies<'_> {
    /// Spills a copy with the body `id`. Returns the body if the spill files do not take the copy.
    fn spill_copy(
        &mut self,
        sequence: Sequence,
        row: &MessageRow,
        (id, body): (BodyId, &[u8]),
    ) -> io::Result<Option<Bytes>> {
        if !body.is_empty() {
            if let Ok(spilled) = self.spill.write_body(body) {
                self.spilled.insert(id, spilled);
            } else {
                self.in_memory.insert(id, Bytes::copy_from_slice(body));
            }
        }
        if let Some(body) = self.in_memory.get(&id) {
            return Ok(Some(body.clone()));
        }
        let spilled = *self.spilled.get(&id).ok_or(io::ErrorKind::InvalidData)?;
        if self.spill.write_copy(sequence, row, spilled).is_ok() {
            return Ok(None);
        }
        let body = self.spill.read_body(spilled).map_err(io::Error::other)?;
        self.in_memory.insert(id, body.clone());
        Ok(Some(body))
    }
}

impl Drop for SharedBodies<'_> {
    fn drop(&mut self) {
        for id in self.spilled.values() {
            self.spill.release_body(*id);
        }
    }
}

/// Gives the saved messages to a new engine, with their data in spill files, and removes the file.
pub(crate) fn restore(
    directory: &Path,
    position: Position,
    builder: &mut EngineBuilder,
    spill: &Spill,
) -> Result<InMemory, StoreError> {
    let path = directory.join(FILE);
    let file = match File::open(&path) {
        Ok(file) => file,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(e) => return Err(StoreError::io("open", path.display(), e)),
    };
    let mut in_memory = Vec::new();
    if let Err(error) = load(
        BufReader::new(file),
        position,
        builder,
        spill,
        &mut in_memory,
    ) {
        report_loss(directory, &error);
    }
    small_file::remove(&path)?;
    Ok(in_memory)
}

fn load(
    mut file: BufReader<File>,
    position: Position,
    builder: &mut EngineBuilder,
    spill: &Spill,
    in_memory: &mut InMemory,
) -> io::Result<()> {
    let mut shared = SharedBodies {
        spill,
        spilled: BTreeMap::new(),
        in_memory: BTreeMap::new(),
    };
    while !file.fill_buf()?.is_empty() {
        let mut record = vec![0; HEADER_BYTES];
        file.read_exact(&mut record)?;
        let mut header = record.as_slice();
        let [queue, sequence, backouts, row_bytes, body_bytes] =
            [(); 5].map(|()| header.get_u64_le());
        let length = row_bytes
            .saturating_add(body_bytes)
            .min(2 * u64::from(ferrymq_types::MESSAGE_LENGTH_MAX));
        file.by_ref().take(length).read_to_end(&mut record)?;
        let mut checksum = [0; 8];
        file.read_exact(&mut checksum)?;
        if u64::from_le_bytes(checksum) != xxh3_64_with_seed(&record, position.get()) {
            return Err(io::Error::other(
                "the file is damaged, or is from another shutdown",
            ));
        }
        let row_bytes = usize::try_from(row_bytes).map_err(io::Error::other)?;
        let (row, body) = record[HEADER_BYTES..]
            .split_at_checked(row_bytes)
            .ok_or(io::ErrorKind::InvalidData)?;
        let mut row = MessageRow::from_stored(row).map_err(io::Error::other)?;
        let body_id = std::mem::replace(&mut row.body, BodyId::new(sequence));
        let sequence = Sequence::new(sequence);
        let delivery = DeliveryCount::of(u32::try_from(backouts).unwrap_or(u32::MAX));
        let is_copy = body_id != row.body;
        let body = if is_copy {
            shared.spill_copy(sequence, &row, (body_id, body))?
        } else {
            Some(Bytes::copy_from_slice(body))
        };
        builder.message(ObjectId::new(queue), sequence, &row, delivery);
        let Some(body) = body else { continue };
        let message = Message {
            descriptor: row.descriptor,
            header: row.header,
            body,
        };
        if is_copy || spill.write_one(sequence, &message).is_err() {
            in_memory.push((ObjectId::new(queue), sequence, message));
        }
    }
    Ok(())
}
