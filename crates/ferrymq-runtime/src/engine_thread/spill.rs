//! Where non-persistent messages are that do not fit in memory: files of a directory that is emptied at each start (rule U16).
//!
//! Messages are appended to a file until it is full, and a file goes when nothing in it is wanted any more. Nothing is synced:
//! what is here lives as long as the process. A file that is mostly unwanted is rewritten, so that one message that stays does
//! not keep the room of many. Memory: about 27 bytes a message, for its place.
//!
//! A body that several messages share is a record of its own, and their records have only a row.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};

use bytes::{BufMut as _, Bytes, BytesMut};
use ferrymq_engine::{Input, buffer_of, row_of};
use ferrymq_proto::storage::StoredRow as _;
use ferrymq_store::StoreError;
use ferrymq_types::{BodyId, Message, MessageRow, ReasonCode, Sequence};
use parking_lot::Mutex;
use tracing::{error, info};
use xxhash_rust::xxh3::Xxh3;

use crate::encryption::Keys;
use crate::engine_thread::handle::Job;

/// A file takes no more messages once it has this many bytes: 16 MiB.
const FILE_BYTES: u64 = 16 * 1024 * 1024;

/// A full file is rewritten when less than this part of it is wanted.
const WANTED_PART: u64 = 4;

/// Bytes of a message in front of its row: place, lengths of row and body, checksum, and whether both are encrypted.
const HEADER_BYTES: usize = 25;

/// Where a message is.
#[derive(Debug, Clone, Copy)]
struct Place {
    file: u32,
    offset: u32,
}

#[derive(Debug)]
struct SpillFile {
    file: Arc<File>,
    path: PathBuf,
    /// Bytes written.
    length: u64,
    /// Bytes of messages that are wanted.
    wanted: u64,
}

#[derive(Debug)]
struct SharedBody {
    place: Place,
    /// Its messages, and its writer until that releases it.
    references: u32,
}

/// A record that stays readable when its file is removed.
struct Record {
    file: Arc<File>,
    path: PathBuf,
    offset: u64,
    /// The sequence of its message, or the id of its shared body.
    number: u64,
}

#[derive(Debug, Default)]
struct State {
    places: BTreeMap<Sequence, Place>,
    bodies: BTreeMap<BodyId, SharedBody>,
    /// The messages that share a body.
    body_of: BTreeMap<Sequence, BodyId>,
    last_body: u64,
    files: BTreeMap<u32, SpillFile>,
    /// The number of the file that is being filled.
    current: Option<u32>,
    next: u32,
    /// Bytes of all files.
    bytes: u64,
}

/// The messages that were written aside.
#[derive(Debug)]
pub(crate) struct Spill {
    directory: PathBuf,
    bytes_max: u64,
    keys: Arc<Keys>,
    /// Held for assignments and while a file is made or removed, not while one is read or written.
    state: Mutex<State>,
}

impl Spill {
    /// Empties the directory, and takes no more than so many bytes of its disk.
    ///
    /// # Errors
    /// What the disk says: a message of an earlier run must not come back.
    pub(crate) fn open(directory: &Path, bytes_max: u64) -> Result<Self, StoreError> {
        match std::fs::remove_dir_all(directory) {
            Ok(()) => {}
            Err(e) if e.kind() == io::ErrorKind::NotFound => {}
            // A file system of its own is mounted there: what was in it is removed, the directory cannot be.
            Err(e) if e.kind() == io::ErrorKind::ResourceBusy => {}
            Err(e) => return Err(StoreError::io("empty", directory.display(), e)),
        }
        Ok(Self {
            directory: directory.to_owned(),
            bytes_max,
            keys: Arc::default(),
            state: Mutex::default(),
        })
    }

    /// Encrypts what is written while one of these keys is in use.
    pub(crate) fn with_keys(self, keys: Arc<Keys>) -> Self {
        Self { keys, ..self }
    }

    pub(super) fn keys(&self) -> &Keys {
        &self.keys
    }

    /// A message that was written aside; `None` if it was not, or is forgotten.
    ///
    /// # Errors
    /// What the disk says; [`StoreError::Corrupt`] if it is not what was written.
    pub(crate) fn read(
        &self,
        sequence: Sequence,
    ) -> Result<Option<(MessageRow, Bytes)>, StoreError> {
        let (record, shared) = {
            let state = self.state.lock();
            let place = state.places.get(&sequence);
            let Some(record) = place.and_then(|place| state.record(*place, sequence.get())) else {
                return Ok(None);
            };
            (
                record,
                state.body_of.get(&sequence).map(|id| state.body(*id)),
            )
        };
        let (row, body) = record.read(&self.keys)?;
        let row = MessageRow::from_stored(&row).map_err(|source| StoreError::Format {
            what: record.path.display().to_string(),
            source,
        })?;
        match shared {
            Some(shared) => Ok(Some((row, shared?.read(&self.keys)?.1))),
            None => Ok(Some((row, body))),
        }
    }

    /// The body that a message shares with others.
    pub(super) fn shared_body(&self, sequence: Sequence) -> Option<BodyId> {
        self.state.lock().body_of.get(&sequence).copied()
    }

    pub(super) fn read_body(&self, id: BodyId) -> Result<Bytes, StoreError> {
        let record = self.state.lock().body(id)?;
        Ok(record.read(&self.keys)?.1)
    }

    /// Writes messages, all of them or none.
    ///
    /// # Errors
    /// [`StoreError::LogFull`] at the limit; [`StoreError::NoSpace`]; what the disk says.
    fn write(&self, messages: &[(Sequence, Arc<Message>)]) -> Result<(), StoreError> {
        let mut copies = BTreeMap::<_, usize>::new();
        for (_, message) in messages {
            *copies.entry(buffer_of(message)).or_default() += 1;
        }
        let (mut bodies, mut written) = (BTreeMap::new(), 0);
        let result = messages.iter().try_for_each(|(sequence, message)| {
            let buffer = buffer_of(message);
            if message.body.is_empty() || copies.get(&buffer) == Some(&1) {
                self.write_one(*sequence, message)?;
            } else {
                let body = match bodies.entry(buffer) {
                    Entry::Occupied(body) => *body.get(),
                    Entry::Vacant(body) => *body.insert(self.write_body(&message.body)?),
                };
                self.write_copy(
                    *sequence,
                    &row_of(message, BodyId::new(sequence.get())),
                    body,
                )?;
            }
            written += 1;
            Ok(())
        });
        bodies.into_values().for_each(|id| self.release_body(id));
        if result.is_err() {
            self.forget(messages.iter().take(written).map(|(sequence, _)| *sequence));
        }
        result
    }

    pub(crate) fn write_one(
        &self,
        sequence: Sequence,
        message: &Message,
    ) -> Result<(), StoreError> {
        let row = row_of(message, BodyId::new(sequence.get())).to_stored();
        let place = self.append(sequence.get(), &row, &message.body)?;
        self.state.lock().places.insert(sequence, place);
        Ok(())
    }

    /// Writes a body for [`Self::write_copy`]. The caller ends with [`Self::release_body`].
    pub(super) fn write_body(&self, body: &[u8]) -> Result<BodyId, StoreError> {
        let id = BodyId::new(self.state.lock().last_body.saturating_add(1));
        let place = self.append(id.get(), &[], body)?;
        let mut state = self.state.lock();
        state.last_body = id.get();
        state.bodies.insert(
            id,
            SharedBody {
                place,
                references: 1,
            },
        );
        Ok(id)
    }

    /// Writes a message whose body is written already.
    pub(super) fn write_copy(
        &self,
        sequence: Sequence,
        row: &MessageRow,
        body: BodyId,
    ) -> Result<(), StoreError> {
        let place = self.append(sequence.get(), &row.to_stored(), &[])?;
        let mut state = self.state.lock();
        state.places.insert(sequence, place);
        state.body_of.insert(sequence, body);
        if let Some(body) = state.bodies.get_mut(&body) {
            body.references = body.references.saturating_add(1);
        }
        Ok(())
    }

    pub(super) fn release_body(&self, id: BodyId) {
        self.state.lock().release_body(id);
    }

    fn append(&self, number: u64, row: &[u8], body: &[u8]) -> Result<Place, StoreError> {
        let sealed = self.keys.sealer().map(|it| (it.seal(row), it.seal(body)));
        let (row, body) = sealed
            .as_ref()
            .map_or((row, body), |(row, body)| (row, body));
        let header = Header {
            is_encrypted: sealed.is_some(),
            number,
            row: u32::try_from(row.len()).unwrap_or(u32::MAX),
            body: u32::try_from(body.len()).unwrap_or(u32::MAX),
            checksum: checksum(&[row, body]),
        };
        let bytes = (HEADER_BYTES + row.len() + body.len()) as u64;
        let (number, file, path, offset) = {
            let mut state = self.state.lock();
            if state.bytes.saturating_add(bytes) > self.bytes_max {
                return Err(StoreError::LogFull {
                    used: state.bytes,
                    limit: self.bytes_max,
                });
            }
            let number = self.current(&mut state)?;
            let file = state.files.get(&number).ok_or_else(missing_file)?;
            (number, file.file.clone(), file.path.clone(), file.length)
        };
        let mut head = header.encode();
        head.extend_from_slice(row);
        let body_at = offset.saturating_add(head.len() as u64);
        file.write_all_at(&head, offset)
            .and_then(|()| file.write_all_at(body, body_at))
            .map_err(|e| StoreError::io("write", path.display(), e))?;
        let mut state = self.state.lock();
        state.bytes = state.bytes.saturating_add(bytes);
        if let Some(file) = state.files.get_mut(&number) {
            file.length = file.length.saturating_add(bytes);
            file.wanted = file.wanted.saturating_add(bytes);
        }
        Ok(Place {
            file: number,
            // A file begins its last message below 16 MiB.
            offset: u32::try_from(offset).unwrap_or(u32::MAX),
        })
    }

    /// The file that is being filled; a new one if that is full.
    fn current(&self, state: &mut State) -> Result<u32, StoreError> {
        if let Some(number) = state.current
            && state
                .files
                .get(&number)
                .is_some_and(|f| f.length < FILE_BYTES)
        {
            return Ok(number);
        }
        let number = state.next;
        let path = self.directory.join(format!("{number:08}.spill"));
        let file = std::fs::create_dir_all(&self.directory)
            .and_then(|()| {
                OpenOptions::new()
                    .read(true)
                    .write(true)
                    .create_new(true)
                    .open(&path)
            })
            .map_err(|e| StoreError::io("create", path.display(), e))?;
        state.next = number.saturating_add(1);
        state.current = Some(number);
        state.files.insert(
            number,
            SpillFile {
                file: Arc::new(file),
                path,
                length: 0,
                wanted: 0,
            },
        );
        Ok(number)
    }

    /// Forgets messages; files in which nothing is wanted any more are removed.
    fn forget(&self, sequences: impl IntoIterator<Item = Sequence>) {
        let mut state = self.state.lock();
        for sequence in sequences {
            if let Some(place) = state.places.remove(&sequence) {
                state.release(place);
            }
            if let Some(body) = state.body_of.remove(&sequence) {
                state.release_body(body);
            }
        }
    }

    /// Writes what is wanted of a file that is mostly unwanted to the current one, so that it can go.
    fn rewrite(&self) -> Result<(), StoreError> {
        let (file, messages, bodies) = {
            let state = self.state.lock();
            let sparse = state.files.iter().find(|(number, file)| {
                Some(**number) != state.current
                    && file.wanted.saturating_mul(WANTED_PART) < file.length
            });
            let Some((number, _)) = sparse else {
                return Ok(());
            };
            let in_it =
                |place: Place, key| (place.file == *number).then(|| state.record(place, key))?;
            let messages = state
                .places
                .iter()
                .filter_map(|(sequence, place)| in_it(*place, sequence.get()));
            let bodies = state
                .bodies
                .iter()
                .filter_map(|(id, body)| in_it(body.place, id.get()));
            (
                *number,
                messages.collect::<Vec<_>>(),
                bodies.collect::<Vec<_>>(),
            )
        };
        let copy = |record: &Record| {
            let (row, body) = record.read(&self.keys)?;
            self.append(record.number, &row, &body)
        };
        for record in messages {
            let place = copy(&record)?;
            self.state
                .lock()
                .places
                .insert(Sequence::new(record.number), place);
        }
        for record in bodies {
            let place = copy(&record)?;
            if let Some(body) = self
                .state
                .lock()
                .bodies
                .get_mut(&BodyId::new(record.number))
            {
                body.place = place;
            }
        }
        self.state.lock().remove(file);
        Ok(())
    }
}

fn missing_file() -> StoreError {
    StoreError::Failed {
        cause: "the spill file is missing".to_owned(),
    }
}

impl Record {
    /// Its row and its body.
    fn read(&self, keys: &Keys) -> Result<(Bytes, Bytes), StoreError> {
        let (file, path, offset) = (&self.file, &self.path, self.offset);
        let damaged = |what: &str| StoreError::corrupt(path.display(), Some(offset), what);
        let read_error = |e| StoreError::io("read", path.display(), e);
        let header = Header::read(file, offset).map_err(read_error)?;
        if header.number != self.number {
            return Err(damaged("another message is in its place"));
        }
        let length = header.payload().ok_or_else(|| damaged("it is too long"))?;
        let mut payload = BytesMut::zeroed(length);
        file.read_exact_at(&mut payload, offset.saturating_add(HEADER_BYTES as u64))
            .map_err(read_error)?;
        let mut payload = payload.freeze();
        if checksum(&[&payload]) != header.checksum {
            return Err(damaged("the message does not pass its checksum"));
        }
        let row = payload.split_to(header.row as usize);
        if header.is_encrypted {
            return Ok((keys.open(&row)?, keys.open(&payload)?));
        }
        Ok((row, payload))
    }
}

impl State {
    fn record(&self, place: Place, number: u64) -> Option<Record> {
        let file = self.files.get(&place.file)?;
        Some(Record {
            file: file.file.clone(),
            path: file.path.clone(),
            offset: place.offset.into(),
            number,
        })
    }

    fn body(&self, id: BodyId) -> Result<Record, StoreError> {
        let body = self.bodies.get(&id);
        body.and_then(|body| self.record(body.place, id.get()))
            .ok_or_else(missing_file)
    }

    fn release_body(&mut self, id: BodyId) {
        let Some(body) = self.bodies.get_mut(&id) else {
            return;
        };
        body.references = body.references.saturating_sub(1);
        if body.references == 0 {
            let place = body.place;
            self.bodies.remove(&id);
            self.release(place);
        }
    }

    fn release(&mut self, place: Place) {
        let Some(file) = self.files.get_mut(&place.file) else {
            return;
        };
        // Its length is in front of it: the file has it, or nothing of it is wanted any more.
        let length = Header::read(&file.file, u64::from(place.offset))
            .ok()
            .and_then(|header| header.payload())
            .map_or(file.wanted, |n| {
                (n as u64).saturating_add(HEADER_BYTES as u64)
            });
        file.wanted = file.wanted.saturating_sub(length);
        if file.wanted == 0 {
            self.remove(place.file);
        }
    }

    fn remove(&mut self, number: u32) {
        if self.current == Some(number) {
            self.current = None;
        }
        if let Some(file) = self.files.remove(&number) {
            self.bytes = self.bytes.saturating_sub(file.length);
            if let Err(error) = std::fs::remove_file(&file.path) {
                // The next start removes it.
                info!(path = %file.path.display(), "cannot remove a spill file: {error}");
            }
        }
    }
}

fn checksum(parts: &[&[u8]]) -> u64 {
    let mut hash = Xxh3::new();
    parts.iter().for_each(|part| hash.update(part));
    hash.digest()
}

/// What is in front of a message.
struct Header {
    number: u64,
    row: u32,
    body: u32,
    checksum: u64,
    is_encrypted: bool,
}

impl Header {
    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(HEADER_BYTES.saturating_add(self.row as usize));
        out.put_u64_le(self.number);
        out.put_u32_le(self.row);
        out.put_u32_le(self.body);
        out.put_u64_le(self.checksum);
        out.put_u8(self.is_encrypted.into());
        out
    }

    fn read(file: &File, offset: u64) -> io::Result<Self> {
        let mut bytes = [0; HEADER_BYTES];
        file.read_exact_at(&mut bytes, offset)?;
        let mut rest = &bytes[..];
        use bytes::Buf as _;
        Ok(Self {
            number: rest.get_u64_le(),
            row: rest.get_u32_le(),
            body: rest.get_u32_le(),
            checksum: rest.get_u64_le(),
            is_encrypted: rest.get_u8() != 0,
        })
    }

    /// Bytes of row and body.
    fn payload(&self) -> Option<usize> {
        (self.row as usize).checked_add(self.body as usize)
    }
}

/// What the spill's thread is to do, in order.
#[derive(Debug)]
pub(crate) enum Order {
    Write(Vec<(Sequence, Arc<Message>)>),
    Forget(Vec<Sequence>),
}

/// Starts the thread that writes and forgets; it ends with the sender that this returns. There are no more orders on their way
/// than the engine's window has room for.
///
/// # Errors
/// The operating system gives no thread.
pub(crate) fn start(
    spill: Arc<Spill>,
    name: String,
    jobs: tokio::sync::mpsc::WeakUnboundedSender<Job>,
) -> io::Result<mpsc::Sender<Order>> {
    let (orders, ordered) = mpsc::channel();
    std::thread::Builder::new()
        .name(format!("spill-{name}"))
        .spawn(move || {
            let mut failing = false;
            while let Ok(order) = ordered.recv() {
                let messages = match order {
                    Order::Write(messages) => messages,
                    Order::Forget(sequences) => {
                        spill.forget(sequences);
                        if let Err(error) = spill.rewrite() {
                            info!(qmgr = name, "cannot compact a spill file: {error}");
                        }
                        continue;
                    }
                };
                let result = spill.write(&messages);
                match (&result, failing) {
                    (Err(error), false) => error!(
                        id = "FMQ9015E",
                        qmgr = name,
                        "non-persistent messages cannot be spilled to disk; those that do not fit \
                     in memory are refused: {}",
                        crate::text::with_causes(error)
                    ),
                    (Ok(()), true) => info!(
                        id = "FMQ9016I",
                        qmgr = name,
                        "non-persistent messages can be spilled to disk again"
                    ),
                    (Err(_), true) | (Ok(()), false) => {}
                }
                failing = result.is_err();
                let result = result.map_err(|error| reason(&error));
                let sequences = messages.iter().map(|(sequence, _)| *sequence).collect();
                let Some(jobs) = jobs.upgrade() else { return };
                // A failure means that the engine has stopped.
                drop(jobs.send(Job::Input(Input::Spilled { sequences, result })));
            }
        })?;
    Ok(orders)
}

/// 2071 at the limit, 2192 when the disk does not take it.
fn reason(error: &StoreError) -> ReasonCode {
    match error {
        StoreError::LogFull { .. } => ReasonCode::STORAGE_NOT_AVAILABLE,
        _ => ReasonCode::STORAGE_MEDIUM_FULL,
    }
}

#[cfg(test)]
mod tests;
