//! The shared test vectors of binary tables, and conversion to JSON.

use serde_json::{Value, json};

use super::selection::{SplitMix64, fnv1a};
use super::{Ccdt, CcdtDocument, binary};

fn vectors() -> Value {
    serde_json::from_str(include_str!("../../../../clients/ccdt-binary-vectors.json")).unwrap()
}

fn size(value: &Value) -> usize {
    value.as_u64().unwrap().try_into().unwrap()
}

fn file(vectors: &Value, case: &Value) -> Vec<u8> {
    let base = &vectors["files"][case["file"].as_str().unwrap()];
    let mut file = vec![0; size(case.get("length").unwrap_or(&base["length"]))];
    for write in [base, case]
        .into_iter()
        .filter_map(|part| part["writes"].as_array())
        .flatten()
    {
        let bytes: Vec<u8> = match write[1].as_str() {
            Some(text) => text.chars().map(|c| u8::try_from(c).unwrap()).collect(),
            None => write[1].as_u64().unwrap().to_le_bytes()[..4].to_vec(),
        };
        file[size(&write[0])..][..bytes.len()].copy_from_slice(&bytes);
    }
    file
}

#[test]
fn binary_tables_match_the_vectors() {
    let vectors = vectors();
    for case in vectors["accepted"].as_array().unwrap() {
        let file = file(&vectors, case);
        let text = CcdtDocument::parse(&file).unwrap().to_string();
        let document: Value = serde_json::from_str(&text).unwrap();
        assert_eq!(
            document.pointer(case["at"].as_str().unwrap()),
            Some(&case["json"]),
            "{case}"
        );
        for bytes in [file.as_slice(), text.as_bytes()] {
            let table = Ccdt::parse(bytes).unwrap();
            let usable: Vec<bool> = table
                .entries
                .iter()
                .map(|entry| entry.unusable.is_none())
                .collect();
            assert_eq!(case["usable"], json!(usable), "{case}");
        }
    }
    for case in vectors["errors"].as_array().unwrap() {
        let error = Ccdt::parse(&file(&vectors, case)).unwrap_err();
        assert_eq!(error.reason().get(), 2278);
        assert!(
            error
                .to_string()
                .contains(case["contains"].as_str().unwrap()),
            "{case}: {error}"
        );
    }
}

#[test]
fn every_truncation_is_refused() {
    let vectors = vectors();
    for name in vectors["files"].as_object().unwrap().keys() {
        let file = file(&vectors, &json!({"file": name}));
        for length in 0..file.len() {
            let error = Ccdt::parse(&file[..length]).unwrap_err().to_string();
            assert!(
                length < 4 || error.contains("cut short"),
                "{name}, {length}: {error}"
            );
        }
    }
}

#[test]
fn mutations_match_the_vectors_and_drop_no_peer_name_or_exit() {
    let vectors = vectors();
    for case in vectors["mutations"].as_array().unwrap() {
        let original = file(&vectors, case);
        let mut random = SplitMix64(case["seed"].as_u64().unwrap());
        let mut outcomes = String::new();
        for offset in binary::MAGIC.len()..original.len() {
            let mut file = original.clone();
            file[offset] = random.draw().to_le_bytes()[0];
            match binary::to_json(&file) {
                Ok(text) => {
                    for entry in Ccdt::parse(text.as_bytes()).unwrap().entries {
                        assert!(
                            entry.unusable.is_some() || entry.peer_name.is_some(),
                            "{offset}: {text}"
                        );
                    }
                    outcomes.push_str(&text);
                }
                Err(error) => outcomes.push_str(error.to_string().split(';').next().unwrap()),
            }
        }
        assert_eq!(case["digest"], fnv1a(&outcomes).to_string(), "{case}");
    }
}

#[test]
fn conversion_changes_only_old_cipher_specs() {
    let table = |cipher: &str| {
        format!(
            r#"{{"note":[1.5,null,true],"channel":[{{"type":"clientConnection","name":"A"}},{{"name":"B","type":"clientConnection","transmissionSecurity":{{"cipherSpecification":"{cipher}","certificatePeerNme":"CN=B"}},"exits":{{"send":[{{"name":"x"}}]}}}}]}}"#
        )
    };
    let compact = |document: &CcdtDocument| document.to_string().replace([' ', '\n'], "");
    for (old, new) in [
        (
            "TLS_RSA_WITH_AES_128_CBC_SHA256",
            Some("ANY_TLS12_OR_HIGHER"),
        ),
        ("null_md5", Some("ANY_TLS12_OR_HIGHER")),
        ("TLS_AES_128_CCM_SHA256", Some("ANY_TLS13_OR_HIGHER")),
        ("ANY_TLS13", None),
        ("ANY_TSL13", None),
        ("", None),
    ] {
        let mut document = CcdtDocument::parse(table(old).as_bytes()).unwrap();
        assert_eq!(compact(&document), table(old));
        let changes = document.replace_old_cipher_specs();
        let listed: Vec<_> = changes
            .iter()
            .map(|change| (change.entry, change.channel.as_str(), change.new))
            .collect();
        assert_eq!(listed, new.map(|new| (1_usize, "B", new)).as_slice());
        assert_eq!(compact(&document), table(new.unwrap_or(old)));
    }
}
