//! Non-persistent messages of `NPMCLASS(HIGH)` queues between a clean stop and the next start (rule U16).
//!
//! The file is removed before the queue manager serves, so no message comes back twice.

mod format;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use ferrymq_engine::{DumpItem, Engine, EngineBuilder, buffer_of, row_of};
use ferrymq_store::StoreError;
use ferrymq_types::{BodyId, DeliveryCount, Message, MessageRow, ObjectId, Position, Sequence};
use tracing::error;

use crate::engine_thread::spill::Spill;
use crate::small_file;
use format::{Body, Format, Record};

const FILE: &str = "non-persistent.saved";

/// Reads a message that is not in memory.
type ReadSpilled<'a> = dyn Fn(ObjectId, Sequence) -> Result<Option<Message>, StoreError> + 'a;

/// Saves the messages of an engine that has stopped, and whose store ends at `position`.
pub(crate) fn save(
    directory: &Path,
    engine: &Engine,
    position: Position,
    spill: &Spill,
    read: &ReadSpilled<'_>,
) {
    if let Err(error) = write(directory, engine, position, spill, read) {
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
    position: Position,
    spill: &Spill,
    read: &ReadSpilled<'_>,
) -> Result<(), StoreError> {
    let mut items = engine.kept_over_restart().peekable();
    if items.peek().is_none() {
        return Ok(());
    }
    // The number of messages with each body, and its number in the file once it is written.
    let mut bodies = BTreeMap::<Source, (u64, Option<u64>)>::new();
    let kept = engine.kept_over_restart();
    for source in kept.filter_map(|item| Source::of(&item, spill)) {
        bodies.entry(source).or_default().0 += 1;
    }
    small_file::write_with(&directory.join(FILE), |file| {
        file.write_all(Format::SharedBodies.signature())?;
        for (index, item) in (0..).zip(items) {
            let shared = Source::of(&item, spill).and_then(|source| bodies.get_mut(&source));
            let message = match item.message {
                Some(message) => Some(Arc::unwrap_or_clone(message)),
                None => read(item.queue.0, item.sequence).map_err(io::Error::other)?,
            };
            let Some(message) = message else { continue };
            let row = row_of(&message, BodyId::new(item.sequence.get()));
            let body = match shared {
                Some((_, Some(number))) => Body::Repeated(*number),
                Some((2.., number)) => Body::Shared(*number.insert(index), message.body),
                Some(_) | None => Body::Own(message.body),
            };
            let record = Record {
                queue: item.queue.0,
                sequence: item.sequence,
                backout_count: item.backout_count,
                row,
                body,
            };
            file.write_all(&Format::encode(&record, position, spill.keys()))?;
        }
        Ok(())
    })
}

/// Messages that the spill files did not take, for [`Engine::restore_data`].
type InMemory = Vec<(ObjectId, Sequence, Message)>;

/// The shared bodies that were read so far, by their numbers in the file.
struct SharedBodies<'a> {
    spill: &'a Spill,
    spilled: BTreeMap<u64, BodyId>,
    in_memory: BTreeMap<u64, Bytes>,
}

impl SharedBodies<'_> {
    fn add(&mut self, id: u64, body: Bytes) {
        if let Ok(spilled) = self.spill.write_body(&body) {
            self.spilled.insert(id, spilled);
        } else {
            self.in_memory.insert(id, body);
        }
    }

    /// Spills a copy with the body `id`. Returns the body if the spill files do not take the copy.
    fn spill_copy(
        &mut self,
        sequence: Sequence,
        row: &MessageRow,
        id: u64,
    ) -> io::Result<Option<Bytes>> {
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
        match error.downcast() {
            // The file stays for a start with the key.
            Ok(missing @ StoreError::MissingKey(_)) => return Err(missing),
            Ok(error) => report_loss(directory, &error),
            Err(error) => report_loss(directory, &error),
        }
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
    let format = Format::read(&mut file)?;
    while !file.fill_buf()?.is_empty() {
        let Record {
            queue,
            sequence,
            backout_count,
            row,
            body,
        } = format.decode(&mut file, position, spill.keys())?;
        let is_copy = !matches!(body, Body::Own(_));
        let body = match body {
            Body::Own(body) => Some(body),
            Body::Shared(number, body) => {
                shared.add(number, body);
                shared.spill_copy(sequence, &row, number)?
            }
            Body::Repeated(number) => shared.spill_copy(sequence, &row, number)?,
        };
        builder.message(queue, sequence, &row, DeliveryCount::of(backout_count));
        let Some(body) = body else { continue };
        let message = Message {
            descriptor: row.descriptor,
            header: row.header,
            body,
        };
        if is_copy || spill.write_one(sequence, &message).is_err() {
            in_memory.push((queue, sequence, message));
        }
    }
    Ok(())
}
