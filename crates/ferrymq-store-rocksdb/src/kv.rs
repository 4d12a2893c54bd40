//! A key-value store with one table, for state that a replicated log can rebuild.

use std::path::Path;

use rocksdb::{WriteBatch, WriteOptions};

use ferrymq_store::StoreError;

use crate::{
    codec,
    database::{Database, RocksOptions, Visit, scan_options},
};

/// A key-value store in a directory. Values carry a checksum of their own.
#[derive(Debug)]
pub struct Kv {
    database: Database,
    table: &'static str,
}

impl Kv {
    /// Opens a store, or creates it. Give the same table each time.
    ///
    /// # Errors
    /// [`StoreError::InUse`]; [`StoreError::Corrupt`]; what RocksDB says.
    pub fn open(directory: &Path, table: &'static str) -> Result<Self, StoreError> {
        let database = Database::open(directory, &[table], RocksOptions::DEFAULTS)?;
        Ok(Self { database, table })
    }

    /// Opens an existing store for reading and changes nothing: to look at it before RocksDB may delete what its manifest does not
    /// name.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] if it is damaged or not there; what RocksDB says.
    pub fn open_read_only(directory: &Path, table: &'static str) -> Result<Self, StoreError> {
        let database =
            Database::open_read_only(directory, &[table], |_| false, RocksOptions::DEFAULTS)?;
        Ok(Self { database, table })
    }

    /// Gives all values in the order of their keys, as of one moment.
    ///
    /// # Errors
    /// What reading met, or what `visit` returned; then what was given is not the whole.
    pub fn scan(&self, visit: &mut Visit<'_>) -> Result<(), StoreError> {
        let db = self.database.db()?;
        let family = self.database.family(&db, self.table)?;
        let iterator = db.raw_iterator_cf_opt(family, scan_options(&[], None));
        self.database.scan(iterator, self.table, visit)
    }

    /// Deletes, then puts, all of it or nothing. The change is durable when this returns.
    ///
    /// RocksDB opens a damaged log with less data and no error: put a number of your own in every write and compare it at open.
    ///
    /// # Errors
    /// What RocksDB says. After an error of the disk it refuses writes until it is opened anew; the change may be there then.
    pub fn write<B: AsRef<[u8]>, V: AsRef<[u8]>>(
        &self,
        deletes: &[B],
        puts: &[(B, V)],
    ) -> Result<(), StoreError> {
        let db = self.database.db()?;
        let family = self.database.family(&db, self.table)?;
        let mut batch = WriteBatch::default();
        for key in deletes {
            batch.delete_cf(family, key);
        }
        for (key, value) in puts {
            let value = codec::encode(self.table, key.as_ref(), value.as_ref());
            batch.put_cf(family, key, value);
        }
        let mut options = WriteOptions::default();
        options.set_sync(true);
        self.database.write(batch, &options)
    }

    /// Closes and opens again after an error.
    ///
    /// # Errors
    /// What opening met.
    pub fn reopen(&self) -> Result<(), StoreError> {
        self.database.reopen()
    }

    /// Makes a copy in a directory that does not exist yet, as of one moment, mostly by links.
    ///
    /// # Errors
    /// What RocksDB says.
    pub fn checkpoint(&self, directory: &Path) -> Result<(), StoreError> {
        self.database.copy(directory)
    }
}
