use std::collections::BTreeSet;
use std::path::Path;

use ferrymq_store::ENVELOPE_BYTES;
use ferrymq_store::conformance::message;
use ferrymq_types::{Change, MessageRow, Position, WriteSet};

use super::*;

fn keys(file: &Path, all: &[&Key], in_use: Option<&Key>) -> Keys {
    let text = all.iter().fold(String::new(), |text, key| {
        key_file::extended(Some(&text), key)
    });
    std::fs::write(file, text).unwrap();
    std::fs::set_permissions(file, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    let keys = Keys::new(Some(file.to_owned()));
    keys.refresh(|| Vec::from_iter(in_use.map(Key::id)));
    keys
}

/// The row and the body of a put, as the store gets them.
fn stored(keys: &Keys, body: &[u8]) -> (MessageRow, Bytes) {
    let changes = message(1, 1, Bytes::copy_from_slice(body));
    let mut set = WriteSet {
        position: Position::ZERO,
        changes,
    };
    if let Some(sealer) = keys.sealer() {
        sealer.seal_messages(&mut set);
    }
    let (mut found_row, mut found_body) = (None, None);
    for change in set.changes {
        if let Change::SetMessage { row, .. } = change {
            found_row = Some(*row);
        } else if let Change::SetBody { body, .. } = change {
            found_body = Some(body);
        }
    }
    found_row.zip(found_body).unwrap()
}

#[test]
fn a_row_and_a_body_return_whatever_keys_each_was_stored_with() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("keys");
    let [old, new] = [(); 2].map(|()| Key::generate().unwrap());
    let writers = [None, Some(&old), Some(&new)].map(|key| keys(&file, &[&old, &new], key));
    let reader = keys(&file, &[&old, &new], None);
    // The last body is itself an envelope.
    let envelope = writers[1].sealer().unwrap().seal(b"inner");
    for plain in [&[][..], b"x", &[7; ENVELOPE_BYTES], &envelope] {
        let expected = stored(&writers[0], plain);
        for (of_row, of_body) in writers
            .iter()
            .flat_map(|a| writers.iter().map(move |b| (a, b)))
        {
            let (mut row, mut body) = (stored(of_row, plain).0, stored(of_body, plain).1);
            assert_eq!(is_encrypted(&row), of_row.sealer().is_some());
            reader.open_message(&mut row, &mut body).unwrap();
            assert_eq!((row, body), expected);
        }
    }
}

#[test]
fn no_two_envelopes_are_alike_and_none_can_be_changed() {
    let (file, key) = (
        tempfile::NamedTempFile::new().unwrap(),
        Key::generate().unwrap(),
    );
    let runs = [(); 2].map(|()| keys(file.path(), &[&key], Some(&key)));
    let sealed = [0, 0, 1, 1].map(|run| runs[run].sealer().unwrap().seal(&[0; 16]));
    assert_eq!(
        BTreeSet::from_iter(sealed.iter().map(|it| &it[28..44])).len(),
        4
    );
    for at in 0..sealed[0].len() {
        let mut changed = sealed[0].clone();
        changed[at] ^= 1;
        assert!(runs[1].open(&changed).is_err() && runs[1].open(&sealed[0][..at]).is_err());
    }
}

#[test]
fn a_missing_key_is_named_and_is_no_damage() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let [right, wrong] = [(); 2].map(|()| Key::generate().unwrap());
    let (mut row, mut body) = stored(&keys(file.path(), &[&right], Some(&right)), b"secret");
    assert!(
        keys(file.path(), &[&wrong], Some(&right))
            .missing()
            .unwrap()
            .contains(&right.id())
    );

    let retired = keys(file.path(), &[&wrong], Some(&wrong));
    assert_eq!(retired.problem(), None);
    let refused = retired.open_message(&mut row, &mut body);
    assert!(matches!(refused, Err(StoreError::MissingKey(id)) if id == right.id()));
    assert!(retired.problem().unwrap().contains(&right.id()));

    std::fs::write(file.path(), key_file::extended(None, &right)).unwrap();
    retired.refresh(Vec::new);
    retired.open_message(&mut row, &mut body).unwrap();
    assert_eq!((&body[..], retired.problem()), (&b"secret"[..], None));
}

#[test]
fn a_key_file_is_read_as_editors_save_it_and_never_quoted() {
    let (file, key) = (
        tempfile::NamedTempFile::new().unwrap(),
        Key::generate().unwrap(),
    );
    let read = |bytes: &[u8]| {
        std::fs::write(file.path(), bytes).unwrap();
        key_file::read(file.path()).map(|(_, keys)| keys)
    };
    let text = key_file::extended(None, &key);
    let windows = format!("\u{feff}{}", text.to_uppercase().replace('\n', "\r\n"));
    let wide = Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes));
    let latin = [b"# Schl\xfcssel\n", text.trim_end().as_bytes()].concat();
    for bytes in [text.as_bytes(), windows.as_bytes(), &wide, &latin] {
        assert_eq!(read(bytes).unwrap(), std::slice::from_ref(&key));
    }
    let digits = key.to_hex();
    let error = read(format!("\n{}", &digits[1..]).as_bytes())
        .unwrap_err()
        .to_string();
    assert!(error.starts_with("line 2 ") && !error.contains(&digits[1..9]));
}
