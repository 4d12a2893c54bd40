//! The shared test vectors, and reloading.

use serde_json::{Value, json};

use super::selection::{Selection, SplitMix64, fnv1a};
use super::*;
use crate::ConnectionOptions;

fn vectors() -> Value {
    serde_json::from_str(include_str!("../../../../clients/ccdt-vectors.json")).unwrap()
}

fn cases(section: &str) -> Vec<Value> {
    vectors()[section].as_array().unwrap().clone()
}

fn text<'a>(case: &'a Value, key: &str) -> &'a str {
    case[key].as_str().unwrap()
}

fn set_up(case: &Value) -> (Ccdt, Selection, QueueManagerSelector) {
    let table = vectors()["tables"][text(case, "table")].to_string();
    (
        Ccdt::parse(table.as_bytes()).unwrap(),
        Selection::new(text(case, "host"), case["seed"].as_u64().unwrap()),
        text(case, "queue_manager").parse().unwrap(),
    )
}

#[test]
fn generator_and_host_seed_match_the_vectors() {
    for case in cases("generator") {
        let mut random = SplitMix64(case["seed"].as_u64().unwrap());
        for output in case["outputs"].as_array().unwrap() {
            assert_eq!(*output, random.draw().to_string());
        }
    }
    for case in cases("host_seeds") {
        assert_eq!(case["seed"], fnv1a(text(&case, "host")).to_string());
    }
}

#[test]
fn selection_matches_the_vectors() {
    for case in cases("selection") {
        let (table, mut selection, wanted) = set_up(&case);
        let Some(connects) = case["connects"].as_array() else {
            let error = selection.order(&table, &wanted).err().unwrap();
            assert_eq!(case["reason"], error.reason().get(), "{case}");
            continue;
        };
        assert_eq!(
            case["required_name"].as_str(),
            wanted.name().map(|name| name.as_str())
        );
        for connect in connects {
            let order: Vec<usize> = selection.order(&table, &wanted).unwrap().collect();
            assert_eq!(connect["order"], json!(order), "{case}");
            let addresses = order
                .iter()
                .flat_map(|index| &table.entries[*index].addresses);
            let addresses: Vec<String> = addresses.map(Target::to_string).collect();
            assert_eq!(connect["addresses"], json!(addresses), "{case}");
            for failed in connect["failed"].as_array().unwrap() {
                selection.report_failure(failed.as_u64().unwrap().try_into().unwrap());
            }
        }
    }
}

#[test]
fn first_choices_follow_the_weights() {
    for case in cases("distribution") {
        let (table, mut selection, wanted) = set_up(&case);
        let mut counts = vec![0; table.entries.len()];
        for _ in 0..case["connects"].as_u64().unwrap() {
            counts[selection.order(&table, &wanted).unwrap().next().unwrap()] += 1;
        }
        assert_eq!(case["first_choices"], json!(counts));
    }
}

#[test]
fn errors_name_the_path_or_line() {
    for case in cases("errors") {
        let error = Ccdt::parse(text(&case, "text").as_bytes()).unwrap_err();
        let wanted = match (case["path"].as_str(), case["line"].as_u64()) {
            (Some(path), _) => format!("{path}: "),
            (None, Some(line)) => format!("line {line} column"),
            (None, None) => text(&case, "contains").to_owned(),
        };
        assert!(error.to_string().contains(&wanted), "{case}: {error}");
    }
    assert!(
        Ccdt::parse(&[b'['; 10_000])
            .unwrap_err()
            .to_string()
            .contains("recursion limit")
    );
}

#[test]
fn unsupported_settings_are_reported() {
    for case in cases("accepted") {
        let table = Ccdt::parse(text(&case, "text").as_bytes()).unwrap();
        let mut paths: Vec<&String> = table.warnings.iter().map(|warning| &warning.path).collect();
        paths.sort();
        assert_eq!(case["warnings"], json!(paths), "{case}");
        assert_eq!(
            case["usable"],
            table.entries[0].unusable.is_none(),
            "{case}"
        );
    }
}

#[test]
fn mqserver_matches_the_vectors() {
    for case in cases("mqserver") {
        let options = ConnectionOptions::from_variables(|name| match name {
            "MQSERVER" => Some(text(&case, "text").to_owned()),
            "FERRYMQ_CA" => Some("ca.crt".to_owned()),
            _ => None,
        });
        assert_eq!(options.is_err(), case["error"] == true, "{case}");
        if let Ok(options) = options {
            let addresses: Vec<String> = serde_json::from_value(case["addresses"].clone()).unwrap();
            assert_eq!(
                options.route.to_string(),
                format!("https://{}", addresses.join(","))
            );
            assert_eq!(case["channel"], options.channel.unwrap().as_str());
        }
    }
}

#[tokio::test]
async fn a_changed_file_is_reloaded_and_a_broken_one_leaves_the_last_good_copy() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("my table.json");
    let source = CcdtSource::new(&format!(
        "file://{}/my%20table.json",
        directory.path().display()
    ))
    .unwrap();
    assert_eq!(source.load().await.unwrap_err().reason().get(), 2278);
    let tables = &vectors()["tables"];
    for (content, entries, stale) in [
        ("names", 6, false),
        ("weights", 3, false),
        ("broken", 3, true),
        ("weights", 3, false),
    ] {
        std::fs::write(&path, tables[content].to_string()).unwrap();
        let loaded = source.load().await.unwrap();
        assert_eq!(
            (loaded.table().entries.len(), loaded.stale().is_some()),
            (entries, stale)
        );
    }
}

#[test]
fn secrets_in_a_url_are_not_shown() {
    let source = CcdtSource::new("https://me:secret@mq.example:8443/ccdt.json?key=secret").unwrap();
    assert_eq!(source.to_string(), "https://mq.example:8443/ccdt.json");
}
