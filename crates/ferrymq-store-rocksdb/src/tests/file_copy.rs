//! Copies without hard links.

use ferrymq_store::{RowStore as _, Table};

use super::{OPTIONS, batch, filled, recovered, state};
use crate::{RocksRows, file_copy};

#[test]
fn a_copy_of_files_is_whole_while_flushes_and_compactions_go_on() {
    let (directory, first) = filled();
    let check_copy = |rows: &RocksRows, position| {
        let parent = tempfile::tempdir().unwrap();
        let to = parent.path().join("copy");
        file_copy::copy(&rows.database, &to).unwrap();
        assert_eq!(RocksRows::check(&to, None, OPTIONS).unwrap(), []);
        let copy = RocksRows::for_reading(&to, OPTIONS).unwrap().unwrap();
        assert!(copy.state().unwrap().position.get() >= position);
    };
    let rows = RocksRows::open(directory.path(), &recovered(&first, 20), OPTIONS).unwrap();
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for position in 21..=60 {
                let messages = position * 10;
                rows.write(&batch(1..=messages), &state(position, messages))
                    .unwrap();
                rows.flush().unwrap();
            }
        });
        while !writer.is_finished() {
            check_copy(&rows, 20);
        }
    });
    check_copy(&rows, 60);
    drop(rows);
    let read_only = RocksRows::for_reading(directory.path(), OPTIONS).unwrap();
    check_copy(&read_only.unwrap(), 60);
}

#[test]
fn a_copy_of_files_fails_if_a_table_is_missing() {
    let (directory, _) = filled();
    let rows = RocksRows::for_reading(directory.path(), OPTIONS)
        .unwrap()
        .unwrap();
    let name = rows.files(Table::Messages).unwrap().pop().unwrap().name;
    std::fs::remove_file(directory.path().join(name.trim_start_matches('/'))).unwrap();
    let to = directory.path().join("copy");
    assert!(file_copy::copy(&rows.database, &to).is_err());
    assert!(!to.exists());
}
