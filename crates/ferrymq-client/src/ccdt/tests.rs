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
        for wanted in [&wanted, case["contains"].as_str().unwrap_or_default()] {
            assert!(error.to_string().contains(wanted), "{case}: {error}");
        }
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
        let entry = &table.entries[0];
        assert_eq!(case["usable"], entry.unusable.is_none(), "{case}");
        let name = format!("(channel {})", entry.channel);
        let is_named = table.warnings.iter().any(|it| it.text.ends_with(&name));
        assert_eq!(case["usable"], !is_named, "{case}");
        if let Some(wanted) = case.get("addresses") {
            let addresses: Vec<String> = entry.addresses.iter().map(Target::to_string).collect();
            assert_eq!(*wanted, json!(addresses));
        }
        if let Some(wanted) = case.get("cipher_spec") {
            assert_eq!(*wanted, entry.cipher_spec.unwrap().to_string());
        }
    }
}

#[test]
fn regression_an_unknown_key_is_a_warning_unless_it_resembles_a_security_key() {
    for case in cases("unknown_keys") {
        let mut document = vectors()["tables"]["names"].take();
        let (entry, key) = (&mut document["channel"][0], text(&case, "key"));
        let (object, path) = match text(&case, "section") {
            "" => (entry, format!("$.channel[0].{key}")),
            section => (&mut entry[section], format!("$.channel[0].{section}.{key}")),
        };
        object[key] = "x".into();
        let table = Ccdt::parse(document.to_string().as_bytes()).unwrap();
        let [warning] = table.warnings() else {
            panic!("{case}: {:?}", table.warnings());
        };
        assert_eq!(warning.path, path);
        assert!(warning.text.contains(text(&case, "advice")), "{warning}");
        let (first, others) = table.entries.split_first().unwrap();
        assert_eq!(case["usable"], first.unusable.is_none(), "{case}");
        assert!(others.iter().all(|entry| entry.unusable.is_none()));
    }
}

fn variables(case: &Value) -> impl Fn(&str) -> Option<String> {
    |name| case["variables"][name].as_str().map(str::to_owned)
}

#[test]
fn locations_match_the_vectors() {
    for case in cases("locations") {
        let options = ConnectionOptions::from_variables(variables(&case));
        let wanted = case["file"].as_str().or(case["url"].as_str());
        assert_eq!(
            options.ok().map(|options| options.route.to_string()),
            wanted.map(|location| format!("CCDT {location}")),
            "{case}"
        );
    }
}

#[test]
fn credentials_in_a_url_match_the_vectors() {
    for case in cases("credentials") {
        let header = source::authorization(&text(&case, "url").parse().unwrap());
        assert_eq!(case["authorization"], json!(header), "{case}");
    }
}

#[test]
fn proxies_match_the_vectors() {
    for case in cases("proxies") {
        let uri = text(&case, "url").parse().unwrap();
        let proxy = proxy::for_url(&uri, variables(&case)).filter(|proxy| !proxy.is_no_proxy(&uri));
        let address = proxy
            .as_ref()
            .map(|proxy| format!("{}:{}", proxy.host(), proxy.port()));
        assert_eq!(case["proxy"], json!(address), "{case}");
        assert!(proxy.iter().all(ureq::Proxy::force_tunnel), "{case}");
        let credentials =
            proxy.and_then(|proxy| Some(format!("{}:{}", proxy.username()?, proxy.password()?)));
        assert_eq!(case["credentials"], json!(credentials), "{case}");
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
