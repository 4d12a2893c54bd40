//! Snapshot transfer, one chunk at a time.
//!
//! The receiver keeps the files until it is in sync. RocksDB never changes a table file and does not reuse its name while the
//! database is open, and a leader keeps it open for its whole term. So within a term an interrupted transfer resumes, and a further
//! snapshot costs only the new files.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use openraft::type_config::alias::SnapshotOf;

use ferrymq_proto::replica_v1 as pb;
use ferrymq_store::with_cause;

use super::link::call;
use super::network::Peer;
use super::wire::{CHUNK_BYTES, required_vote};
use crate::storage::SnapshotData;
use crate::types::{TypeConfig, Vote, vote_to_proto};

const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);
/// The receiver reads the whole snapshot to check it. Keepalive detects a dead receiver much sooner.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(3600);

pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, String> {
    let joined = tokio::task::spawn_blocking(work).await;
    joined
        .map_err(|e| e.to_string())?
        .map_err(|e| with_cause(&e))
}

/// Sends a snapshot and returns the receiver's vote.
pub(super) async fn send(
    peer: &Peer,
    vote: Vote,
    snapshot: SnapshotOf<TypeConfig, SnapshotData>,
) -> Result<Vote, String> {
    let (local, term) = (&peer.local, vote.leader_id.term);
    // A checkpoint is too costly to repeat for a replica that is down.
    if local.inspect(peer.node).await?.description.replica != peer.address.replica {
        return Err("its node has a new replica".to_owned());
    }
    let files = snapshot
        .snapshot
        .files()
        .await
        .map_err(|e| with_cause(&e))?;
    if files
        .meta()
        .last_log_id
        .is_some_and(|id| id.leader_id.term > term)
    {
        return Err("another replica has become the leader".to_owned());
    }
    let directory = files.directory().to_owned();
    let manifest = blocking(move || list(&directory)).await?;
    let offer = pb::OfferSnapshotRequest {
        term,
        files: manifest.clone(),
    };
    let call = call!(peer.bulk, offer_snapshot(offer), CHUNK_TIMEOUT);
    let pb::OfferSnapshotResponse { transfer, received } = call.await?;

    let mut sent_bytes = 0;
    for (index, (file, received)) in manifest.iter().zip(received).enumerate() {
        for offset in (received..file.length).step_by(CHUNK_BYTES) {
            let (path, rest) = (files.directory().join(&file.name), file.length - offset);
            let chunk = pb::WriteSnapshotRequest {
                transfer,
                file: index as u64,
                offset,
                data: blocking(move || read_chunk(&path, offset, rest)).await?,
            };
            sent_bytes += chunk.data.len();
            let call = call!(peer.bulk, write_snapshot(chunk), CHUNK_TIMEOUT);
            call.await?;
        }
    }

    let install = pb::InstallSnapshotRequest {
        transfer,
        vote: Some(vote_to_proto(&vote)),
    };
    let call = call!(peer.bulk, install_snapshot(install), INSTALL_TIMEOUT);
    let their_vote = required_vote(call.await?.vote).map_err(|status| peer.bulk.failed(&status))?;
    if their_vote == vote {
        local
            .contacts
            .check(peer.address.replica, term, &Ok(snapshot.meta.last_log_id))?;
        local.contacts.count_snapshot(peer.address.replica);
        peer.set_problem(None);
        tracing::info!(
            id = "FMQ9824I",
            qmgr = local.config.qmgr,
            node = peer.node,
            bytes = manifest.iter().map(|file| file.length).sum::<u64>(),
            sent_bytes,
            "a replica installed a snapshot"
        );
    }
    Ok(their_vote)
}

fn list(directory: &Path) -> io::Result<Vec<pb::SnapshotFile>> {
    let files = fs::read_dir(directory)?.map(|entry| {
        let entry = entry?;
        Ok(pb::SnapshotFile {
            name: entry.file_name().to_string_lossy().into_owned(),
            length: entry.metadata()?.len(),
        })
    });
    files.collect()
}

fn read_chunk(path: &Path, offset: u64, rest: u64) -> io::Result<Bytes> {
    let mut chunk = vec![0; usize::try_from(rest).unwrap_or(usize::MAX).min(CHUNK_BYTES)];
    File::open(path)?.read_exact_at(&mut chunk, offset)?;
    Ok(chunk.into())
}

/// The receiver's directory of snapshot files. All methods block.
#[derive(Debug)]
pub(super) struct Incoming {
    directory: PathBuf,
    /// The number of the current offer.
    transfer: u64,
    offer: Option<pb::OfferSnapshotRequest>,
}

impl Incoming {
    pub(super) fn new(directory: PathBuf) -> Self {
        Self {
            directory,
            transfer: 0,
            offer: None,
        }
    }

    pub(super) fn has_files(&self) -> bool {
        self.offer.is_some()
    }

    pub(super) fn clear(&mut self) -> io::Result<()> {
        self.offer = None;
        match fs::remove_dir_all(&self.directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }

    pub(super) fn offer(
        &mut self,
        offer: pb::OfferSnapshotRequest,
    ) -> io::Result<pb::OfferSnapshotResponse> {
        let mut lengths = BTreeMap::new();
        for pb::SnapshotFile { name, length } in &offer.files {
            if Path::new(name).file_name() != Some(name.as_ref()) {
                return Err(io::Error::other(format!("{name:?} is not a file name")));
            }
            lengths.insert(name, *length);
        }
        if self.offer.take().is_none_or(|old| old.term != offer.term) {
            self.clear()?;
        }
        fs::create_dir_all(&self.directory)?;
        for file in list(&self.directory)? {
            let immutable = file.name.ends_with(".sst");
            if !immutable || lengths.get(&file.name) < Some(&file.length) {
                // Never truncated: the installed store may have a hard link to it.
                fs::remove_file(self.directory.join(&file.name))?;
            }
        }
        let received = offer
            .files
            .iter()
            .map(|file| Ok(self.open(file)?.metadata()?.len()));
        let received = received.collect::<io::Result<_>>()?;
        self.offer = Some(offer);
        self.transfer += 1;
        Ok(pb::OfferSnapshotResponse {
            transfer: self.transfer,
            received,
        })
    }

    pub(super) fn write(&mut self, chunk: &pb::WriteSnapshotRequest) -> io::Result<()> {
        let misplaced = || io::Error::other("the chunk does not continue an offered file");
        let index = usize::try_from(chunk.file).map_err(|_| misplaced())?;
        let offered = self
            .files(chunk.transfer)?
            .get(index)
            .ok_or_else(misplaced)?;
        let mut file = self.open(offered)?;
        let length = file.metadata()?.len();
        if length != chunk.offset || length + chunk.data.len() as u64 > offered.length {
            return Err(misplaced());
        }
        file.write_all(&chunk.data)?;
        ferrymq_store::crash_point("replica.snapshot_chunk_received");
        Ok(())
    }

    pub(super) fn check_complete(&self, transfer: u64) -> io::Result<()> {
        for file in self.files(transfer)? {
            if self.open(file)?.metadata()?.len() != file.length {
                return Err(io::Error::other(format!("{:?} is incomplete", file.name)));
            }
        }
        Ok(())
    }

    fn files(&self, transfer: u64) -> io::Result<&[pb::SnapshotFile]> {
        match &self.offer {
            Some(offer) if transfer == self.transfer => Ok(&offer.files),
            _ => Err(io::Error::other("the snapshot transfer was superseded")),
        }
    }

    fn open(&self, file: &pb::SnapshotFile) -> io::Result<File> {
        let path = self.directory.join(&file.name);
        File::options().append(true).create(true).open(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offer(term: u64, names: &[&str]) -> pb::OfferSnapshotRequest {
        let files = names.iter().map(|name| pb::SnapshotFile {
            name: (*name).to_owned(),
            length: 4,
        });
        pb::OfferSnapshotRequest {
            term,
            files: files.collect(),
        }
    }

    fn chunk(
        transfer: u64,
        file: u64,
        offset: u64,
        data: &'static str,
    ) -> pb::WriteSnapshotRequest {
        pb::WriteSnapshotRequest {
            transfer,
            file,
            offset,
            data: data.into(),
        }
    }

    #[test]
    fn table_files_are_resumed_within_a_term_only() {
        let directory = tempfile::tempdir().unwrap();
        let mut incoming = Incoming::new(directory.path().join("incoming"));
        incoming
            .offer(offer(1, &["1.sst", "2.sst", "3.sst", "CURRENT"]))
            .unwrap();
        for (file, data) in (0..).zip(["full", "full", "ha", "full"]) {
            incoming.write(&chunk(1, file, 0, data)).unwrap();
        }
        let names = ["2.sst", "3.sst", "4.sst", "CURRENT"];
        assert_eq!(
            incoming.offer(offer(1, &names)).unwrap().received,
            [4, 2, 0, 0]
        );
        assert!(!directory.path().join("incoming/1.sst").exists());
        assert_eq!(incoming.offer(offer(2, &names)).unwrap().received, [0; 4]);
    }

    #[test]
    fn paths_and_misplaced_chunks_are_refused() {
        let directory = tempfile::tempdir().unwrap();
        let mut incoming = Incoming::new(directory.path().join("incoming"));
        for name in ["", "..", "../1.sst", "rows/1.sst"] {
            assert!(incoming.offer(offer(1, &[name])).is_err(), "{name}");
        }
        incoming.offer(offer(1, &["1.sst"])).unwrap();
        for wrong in [
            chunk(0, 0, 0, "a"),
            chunk(1, 1, 0, "a"),
            chunk(1, 0, 1, "a"),
            chunk(1, 0, 0, "too long"),
        ] {
            assert!(incoming.write(&wrong).is_err(), "{wrong:?}");
        }
        assert!(incoming.check_complete(1).is_err());
        incoming.write(&chunk(1, 0, 0, "full")).unwrap();
        incoming.check_complete(1).unwrap();
    }
}
