//! Any bytes are a channel table or are refused; conversion to JSON changes no entry.
#![no_main]

use ferrymq_client::ccdt::{Ccdt, CcdtDocument};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let Ok(table) = Ccdt::parse(bytes) else {
        return;
    };
    let mut document = CcdtDocument::parse(bytes).expect("a valid table converts");
    let read = |document: &CcdtDocument| {
        Ccdt::parse(document.to_string().as_bytes()).expect("a converted table is valid")
    };
    assert_eq!(
        format!("{:?}", table.entries()),
        format!("{:?}", read(&document).entries())
    );
    let changes = document.replace_old_cipher_specs();
    let replaced = read(&document);
    for change in changes {
        let (old, new) = (
            &table.entries()[change.entry],
            &replaced.entries()[change.entry],
        );
        assert!(old.cipher_spec.is_none() && new.cipher_spec.is_some());
        assert_eq!(old.peer_name, new.peer_name);
    }
});
