//! Encryption at rest. Messages are encrypted between the engine and its store, so journals, replicas, snapshots and backups carry
//! them without a key, and check them without one.

mod envelope;
pub mod key_file;
mod messages;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ferrymq_store::StoreError;
use parking_lot::{Mutex, RwLock};
use rustc_hash::FxHashMap;

pub(crate) use envelope::key_id;
use envelope::{Cipher, Origin};
pub use envelope::{Key, Sealer};
pub(crate) use messages::is_encrypted;

/// How long a retired key counts as needed after a stored message has asked for it. Readers and restarts ask again sooner.
const ASKED_FOR: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
struct State {
    /// Every key that the file has had since the start, by id. A running node forgets none.
    known: BTreeMap<String, Key>,
    /// The ids that the file had when it could last be read.
    listed: Vec<String>,
    /// Why the file cannot be read.
    failure: Option<String>,
    /// The ids that the cluster needs.
    needed: Vec<String>,
    asked_for: Option<(String, Instant)>,
}

/// The keys of a node. The default has none, and encrypts nothing.
#[derive(Debug, Default)]
pub struct Keys {
    file: Option<PathBuf>,
    state: Mutex<State>,
    ciphers: RwLock<FxHashMap<Origin, Arc<Cipher>>>,
    sealer: RwLock<Option<Arc<Sealer>>>,
}

impl Keys {
    /// Reads the file. It encrypts nothing until [`Self::refresh`] names a key.
    #[must_use]
    pub fn new(file: Option<PathBuf>) -> Self {
        let keys = Self {
            file,
            ..Self::default()
        };
        keys.refresh(Vec::new);
        keys
    }

    /// Reads the file again. `needed` gives the ids that the cluster needs, of which the last one encrypts from now on.
    pub fn refresh(&self, needed: impl FnOnce() -> Vec<String>) {
        let read = self.file.as_deref().map(key_file::read).transpose();
        let mut state = self.state.lock();
        // Under the lock, so that a slower caller cannot bring an older key back.
        state.needed = needed();
        state.failure = read.as_ref().err().map(ToString::to_string);
        if let Ok(Some((_, keys))) = read {
            state.listed = keys.iter().map(Key::id).collect();
            let keys = keys.into_iter().map(|key| (key.id(), key));
            state.known.extend(keys);
        }
        let in_use = self.sealer().map(|sealer| sealer.key_id());
        let next = state
            .needed
            .last()
            .filter(|id| Some(*id) != in_use.as_ref());
        match next.and_then(|id| state.known.get(id)).map(Sealer::new) {
            Some(Ok(sealer)) => *self.sealer.write() = Some(Arc::new(sealer)),
            Some(Err(error)) => {
                (state.listed, state.failure) = (Vec::new(), Some(error.to_string()))
            }
            None => {}
        }
    }

    /// The ids of the keys in the file.
    #[must_use]
    pub fn listed(&self) -> Vec<String> {
        self.state.lock().listed.clone()
    }

    /// What encrypts new messages, once a key is in use.
    #[must_use]
    pub fn sealer(&self) -> Option<Arc<Sealer>> {
        self.sealer.read().clone()
    }

    /// Why no queue manager may start here: the file lacks a key that is needed.
    #[must_use]
    pub fn missing(&self) -> Option<String> {
        let state = self.state.lock();
        self.lack(&state, state.needed.iter())
    }

    /// As [`Self::missing`], and also for a retired key that stored messages have.
    #[must_use]
    pub fn obstacle(&self) -> Option<String> {
        let state = self.state.lock();
        let asked_for = state.asked_for.iter();
        let asked_for = asked_for.filter(|(_, at)| at.elapsed() < ASKED_FOR);
        let ids = state.needed.iter().chain(asked_for.map(|(id, _)| id));
        self.lack(&state, ids)
    }

    /// As [`Self::obstacle`], and also for a file that the next start could not read.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        self.obstacle().or_else(|| {
            let state = self.state.lock();
            state.failure.is_some().then(|| self.source(&state))
        })
    }

    fn lack<'a>(&self, state: &State, ids: impl Iterator<Item = &'a String>) -> Option<String> {
        let missing = Vec::from_iter(ids.filter(|id| !state.listed.contains(id)).cloned());
        (!missing.is_empty()).then(|| {
            format!(
                "key {} is missing: {}; give this node the cluster's key file",
                missing.join(" is missing, and key "),
                self.source(state)
            )
        })
    }

    fn source(&self, state: &State) -> String {
        match (&self.file, &state.failure) {
            (None, _) => "storage.key_file is not set".to_owned(),
            (Some(file), None) => format!("it is not in {}", file.display()),
            (Some(file), Some(cause)) => format!("cannot read {}: {cause}", file.display()),
        }
    }

    /// The content of an envelope. The caller has verified its checksum.
    pub(crate) fn open(&self, envelope: &[u8]) -> Result<Bytes, StoreError> {
        let plain = match envelope.first_chunk() {
            Some(origin) => self.cipher(origin)?.open(envelope),
            None => None,
        };
        plain.map(Bytes::from).ok_or_else(|| StoreError::Failed {
            cause: format!(
                "a message does not match its authentication tag under key {}",
                key_id(envelope)
            ),
        })
    }

    fn cipher(&self, origin: &Origin) -> Result<Arc<Cipher>, StoreError> {
        if let Some(cipher) = self.ciphers.read().get(origin) {
            return Ok(cipher.clone());
        }
        let (id, mut state) = (key_id(origin), self.state.lock());
        let Some(key) = state.known.get(&id) else {
            state.asked_for = Some((id.clone(), Instant::now()));
            return Err(StoreError::MissingKey(id));
        };
        let cipher = Arc::new(key.cipher(origin));
        self.ciphers.write().insert(*origin, cipher.clone());
        Ok(cipher)
    }
}
