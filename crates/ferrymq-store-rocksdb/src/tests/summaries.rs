use ferrymq_store::SummaryFiles as _;

use super::*;

#[test]
fn summaries_outlive_a_restart_unless_a_file_of_messages_is_damaged() {
    let (directory, state) = filled();
    let open = || RocksRows::open(directory.path(), &recovered(&state, 20), OPTIONS).unwrap();
    let (rows, mut batch) = (open(), RowBatch::default());
    assert_eq!(rows.list(), None);
    batch.set_summary_list("list".into());
    rows.write(&batch, &state).unwrap();
    rows.flush().unwrap();
    assert!(rows.save(1, b"one") && rows.save(2, b"two"));
    rows.retain(&[2].into());
    drop(rows);

    let rows = open();
    assert_eq!(rows.list(), Some("list".into()));
    assert_eq!((rows.load(1), rows.load(2)), (None, Some(b"two".to_vec())));
    let file = rows.files(Table::Messages).unwrap().remove(0).name;
    drop(rows);

    let file = directory.path().join(file.trim_start_matches('/'));
    let mut bytes = fs::read(&file).unwrap();
    bytes[100] ^= 1;
    fs::write(file, bytes).unwrap();
    assert_eq!(open().list(), None);
}
