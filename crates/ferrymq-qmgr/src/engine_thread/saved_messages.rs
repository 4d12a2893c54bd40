//! Non-persistent messages of `NPMCLASS(HIGH)` queues between a clean stop and the next start (rule U16).
//!
//! The file is removed before the queue manager serves, so no message comes back twice. Each record is five little-endian 64-bit
//! numbers (queue, sequence, backout count, row length, body length), the row, the body, and a checksum. The checksum is keyed with
//! the journal position of the stop: the file is valid for that state of the store only.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::Path;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use ferrymq_engine::{Engine, EngineBuilder};
use ferrymq_proto::storage::StoredRow as _;
use ferrymq_store::StoreError;
use ferrymq_types::{BodyId, DeliveryCount, Message, MessageRow, ObjectId, Position, Sequence};
use tracing::error;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::engine_thread::spill::Spill;
use crate::small_file;

const FILE: &str = "non-persistent.saved";
const HEADER_BYTES: usize = 40;

/// Reads a message that is not in memory.
type ReadSpilled<'a> = dyn Fn(ObjectId, Sequence) -> Result<Option<Message>, StoreError> + 'a;

/// Saves the messages of an engine that has stopped.
pub(crate) fn save(directory: &Path, engine: &Engine, read: &ReadSpilled<'_>) {
    if let Err(error) = write(directory, engine, read) {
        report_loss(directory, &error);
    }
}

fn report_loss(directory: &Path, error: &dyn std::error::Error) {
    let (file, cause) = (directory.join(FILE), crate::text::with_causes(error));
    error!(id = "FMQ9503E", file = %file.display(), "non-persistent messages of NPMCLASS(HIGH) queues are lost: {cause}");
}

fn write(directory: &Path, engine: &Engine, read: &ReadSpilled<'_>) -> Result<(), StoreError> {
    let mut items = engine.kept_over_restart().peekable();
    if items.peek().is_none() {
        return Ok(());
    }
    small_file::write_with(&directory.join(FILE), |file| {
        for item in items {
            let message = match item.message {
                Some(message) => Some(Arc::unwrap_or_clone(message)),
                None => read(item.queue.0, item.sequence).map_err(io::Error::other)?,
            };
            let Some(Message {
                descriptor,
                header,
                body,
            }) = message
            else {
                continue;
            };
            let row = MessageRow {
                descriptor,
                header,
                body: BodyId::new(item.sequence.get()),
                body_length: u32::try_from(body.len()).map_err(io::Error::other)?,
            }
            .to_stored();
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
        let row = MessageRow::from_stored(row).map_err(io::Error::other)?;
        let sequence = Sequence::new(sequence);
        let delivery = DeliveryCount::of(u32::try_from(backouts).unwrap_or(u32::MAX));
        builder.message(ObjectId::new(queue), sequence, &row, delivery);
        let message = Message {
            descriptor: row.descriptor,
            header: row.header,
            body: Bytes::copy_from_slice(body),
        };
        if spill.write_one(sequence, &message).is_err() {
            in_memory.push((ObjectId::new(queue), sequence, message));
        }
    }
    Ok(())
}
