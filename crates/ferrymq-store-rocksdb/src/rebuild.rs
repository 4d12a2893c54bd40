//! Rebuilds a row store without its damaged bodies. RocksDB can neither compact nor delete a file with a damaged block, so the
//! readable rows are copied to `rows.rebuild-new`, which then replaces `rows`. The damaged files are kept in `rows.damaged`.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use ferrymq_proto::storage::StoredRow as _;
use ferrymq_store::{RowBatch, RowCounts, RowKey, RowState, RowStore as _, StoreError, Table};
use ferrymq_types::{BodyId, MessageRow};

use crate::RocksRows;
use crate::database::{Database, Mode};
use crate::rows::families;

const NEW: &str = "rebuild-new";
const OLD: &str = "rebuild-old";
const DAMAGED: &str = "damaged";

/// Bytes of one write to the copy.
const BATCH_BYTES: usize = 512 * 1024;

impl RocksRows {
    /// Rebuilds the store while reads go on, and returns the number of bodies that were unreadable. Their messages stay, and are
    /// reported when fetched. To be called after a complete checkpoint and before the next.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] for damage outside bodies; [`StoreError::NoSpace`]. The store is then unchanged.
    pub fn rebuild(&self) -> Result<u64, StoreError> {
        let directory = self.database.directory();
        let (new, old) = (directory.with_extension(NEW), directory.with_extension(OLD));
        finish_interrupted(directory)?;
        let rebuilt = self.copy_readable(&new).and_then(|lost| {
            self.database.reopen_as(Mode::Normal, || {
                let moved = rename(directory, &old);
                finish_interrupted(directory).and(moved)
            })?;
            self.database.set_damaged(false);
            Ok(lost)
        });
        finish_interrupted(directory)?;
        rebuilt
    }

    fn copy_readable(&self, to: &Path) -> Result<u64, StoreError> {
        let mut copy = RowCopy {
            to: Self {
                database: Database::open(to, &families(), self.database.options())?,
                summary_list: None,
            },
            batch: RowBatch::default(),
            // `counts` stays as the journal's guard has it.
            state: RowState {
                counts_now: RowCounts::default(),
                ..self.state()?
            },
        };
        let mut bodies = Vec::new();
        for table in Table::ALL.into_iter().filter(|t| *t != Table::Bodies) {
            self.view(&mut |view| {
                view.scan(table, &RowKey::EMPTY, None, &mut |key, value| {
                    if table == Table::Messages {
                        let row = MessageRow::from_stored(value);
                        bodies.push(
                            row.map_err(|e| StoreError::corrupt(self.name(), None, e))?
                                .body,
                        );
                    }
                    copy.put(table, key, value.to_vec())
                })
            })?;
        }
        bodies.sort_unstable();
        bodies.dedup();
        let mut lost = 0;
        for body in bodies {
            match self.chunks(body) {
                Ok(chunks) => {
                    for (key, chunk) in chunks {
                        copy.put(Table::Bodies, key, chunk)?;
                    }
                }
                Err(StoreError::Corrupt { .. }) => {
                    self.keep_files_of(body)?;
                    lost += 1;
                }
                Err(error) => return Err(error),
            }
        }
        copy.write()?;
        copy.to.flush()?;
        Ok(lost)
    }

    fn chunks(&self, body: BodyId) -> Result<Vec<(RowKey, Vec<u8>)>, StoreError> {
        let mut chunks = Vec::new();
        // The first chunk begins with the length. Probing for one chunk more could read the damaged block of the next body.
        let mut missing: Option<usize> = None;
        for key in (0..).map(|chunk| RowKey::body(body, chunk)) {
            let Some(chunk) = self.database.get(Table::Bodies.name(), key.as_bytes())? else {
                break;
            };
            let before = missing.unwrap_or_else(|| ferrymq_store::stored_body_bytes(&chunk));
            missing = Some(before.saturating_sub(chunk.len()));
            chunks.push((key, chunk));
            if missing == Some(0) {
                break;
            }
        }
        Ok(chunks)
    }

    /// Keeps the files that may hold a damaged body: most of its bytes can still be salvaged from them.
    fn keep_files_of(&self, body: BodyId) -> Result<(), StoreError> {
        let directory = self.database.directory();
        let kept = directory.with_extension(DAMAGED);
        let position = self.state()?.position;
        let (first, last) = (RowKey::body(body, 0), RowKey::body(body, u32::MAX));
        for file in self.files(Table::Bodies)? {
            let name = file.name.trim_start_matches('/');
            let link = kept.join(format!("{position}-{name}"));
            if file.start_key.as_deref() <= Some(last.as_bytes())
                && file.end_key.as_deref() >= Some(first.as_bytes())
                && !link.exists()
            {
                fs::create_dir_all(&kept)
                    .and_then(|()| link_or_copy(&directory.join(name), &link))
                    .map_err(|e| StoreError::io("create", link.display(), e))?;
            }
        }
        Ok(())
    }
}

fn link_or_copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::hard_link(from, to).or_else(|_| {
        let partial = to.with_extension("tmp");
        fs::copy(from, &partial)?;
        File::open(&partial)?.sync_all()?;
        fs::rename(partial, to)
    })
}

struct RowCopy {
    to: RocksRows,
    batch: RowBatch,
    state: RowState,
}

impl RowCopy {
    fn put(&mut self, table: Table, key: RowKey, value: Vec<u8>) -> Result<(), StoreError> {
        self.state.counts_now.increment(table);
        self.batch.put(table, key, value.into());
        if self.batch.bytes() >= BATCH_BYTES {
            self.write()?;
        }
        Ok(())
    }

    fn write(&mut self) -> Result<(), StoreError> {
        self.to.write(&std::mem::take(&mut self.batch), &self.state)
    }
}

/// Completes or discards a rebuild. The copy is complete once `rows` has become `rows.rebuild-old`.
pub(crate) fn finish_interrupted(directory: &Path) -> Result<(), StoreError> {
    let (new, old) = (directory.with_extension(NEW), directory.with_extension(OLD));
    if old.exists() && new.exists() && !directory.exists() {
        rename(&new, directory)?;
    }
    for leftover in [old, new] {
        if leftover.exists() && directory.exists() {
            fs::remove_dir_all(&leftover)
                .map_err(|e| StoreError::io("remove", leftover.display(), e))?;
        }
    }
    Ok(())
}

/// Moves the remains of a row store out of the way.
pub(crate) fn set_aside(directory: &Path) -> Result<(), StoreError> {
    let mut names = (1_u64..).map(|n| directory.with_extension(format!("{DAMAGED}-{n}")));
    rename(
        directory,
        &names
            .find(|name| !name.exists())
            .expect("the names do not end"),
    )
}

fn rename(from: &Path, to: &Path) -> Result<(), StoreError> {
    let durably = || -> io::Result<()> {
        let parent = File::open(from.join(".."))?;
        fs::rename(from, to)?;
        parent.sync_all()
    };
    durably().map_err(|e| StoreError::io("rename", from.display(), e))
}
