//! Checks the blocks of one table without decoding its rows.
#![allow(
    unsafe_code,
    reason = "the rocksdb crate does not wrap `rocksdb_verify_checksum`"
)]

use std::ffi::{CString, c_char, c_int, c_uchar, c_void};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::ptr::null_mut;

use ferrymq_store::Table;

/// RocksDB's minimum. The files are read one by one.
const OPEN_FILES_MAX: c_int = 20;

// As in `rocksdb/c.h`, of the library that the rocksdb crate links.
unsafe extern "C" {
    fn rocksdb_options_create() -> *mut c_void;
    fn rocksdb_options_set_max_open_files(options: *mut c_void, files: c_int);
    fn rocksdb_options_destroy(options: *mut c_void);
    fn rocksdb_open_for_read_only_column_families(
        options: *const c_void,
        directory: *const c_char,
        families: c_int,
        names: *const *const c_char,
        family_options: *const *const c_void,
        handles: *mut *mut c_void,
        error_if_wal_file_exists: c_uchar,
        error: *mut *mut c_char,
    ) -> *mut c_void;
    fn rocksdb_verify_checksum(db: *mut c_void, error: *mut *mut c_char);
    fn rocksdb_column_family_handle_destroy(handle: *mut c_void);
    fn rocksdb_close(db: *mut c_void);
    fn rocksdb_free(memory: *mut c_void);
}

/// Whether every block of the table was read and has its checksum. RocksDB checks all open tables, so this opens the one alone.
pub(crate) fn is_intact(directory: &Path, table: Table) -> bool {
    let directory = CString::new(directory.as_os_str().as_bytes());
    let (Ok(directory), Ok(table)) = (directory, CString::new(table.name())) else {
        return false;
    };
    let names = [c"default".as_ptr(), table.as_ptr()];
    let (mut handles, mut error) = ([null_mut(); 2], null_mut());
    // SAFETY: the strings and the arrays of two outlive the calls. The handles are set if `db` is, and are destroyed before it.
    // Each object is freed once, and `rocksdb_free` accepts null.
    unsafe {
        let options = rocksdb_options_create();
        rocksdb_options_set_max_open_files(options, OPEN_FILES_MAX);
        let family_options = [options.cast_const(); 2];
        let db = rocksdb_open_for_read_only_column_families(
            options,
            directory.as_ptr(),
            2,
            names.as_ptr(),
            family_options.as_ptr(),
            handles.as_mut_ptr(),
            0,
            &raw mut error,
        );
        if !db.is_null() {
            rocksdb_verify_checksum(db, &raw mut error);
            for handle in handles {
                rocksdb_column_family_handle_destroy(handle);
            }
            rocksdb_close(db);
        }
        rocksdb_options_destroy(options);
        rocksdb_free(error.cast());
        !db.is_null() && error.is_null()
    }
}
