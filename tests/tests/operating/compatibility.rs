//! Data, gRPC calls and flags of the first release, and the first format of replicas, still work.

use std::collections::BTreeSet;
use std::fs;

use ferrymq_tests::command_line::{Home, Served, check, json};
use prost::Message as _;
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorSet};
use serde_json::Value;

use crate::shell::{self, repository};

const RELEASE: &str = "tests/fixtures/release-0.1";

/// The same data in the store of a replica, written by `create.sh --replica` of [`RELEASE`].
const REPLICA: &str = "tests/fixtures/journal-format-2";

/// Whether `new` has everything that `old` has. Keys may be added, and a null may be filled in.
fn extends(new: &Value, old: &Value) -> bool {
    match old {
        Value::Null => true,
        Value::Object(old) => old
            .iter()
            .all(|(key, old)| new.get(key).is_some_and(|new| extends(new, old))),
        Value::Array(old) => old
            .iter()
            .enumerate()
            .all(|(index, old)| extends(&new[index], old)),
        _ => new == old,
    }
}

fn check_stored_data(fixture: &str, prepare: &str) {
    let home = Home::new();
    let path = |name: &str| home.directory.path().join(name).display().to_string();
    shell::run(
        &home,
        &format!(
            "tar xzf '{}/node.tar.gz'\n{prepare}",
            repository(fixture).display()
        ),
    );
    // The second start reads what the first has written.
    for _ in 0..2 {
        let node = Served::start(&home, &path("ferrymq.toml"));
        if fixture == REPLICA {
            // The node may listen before its replica is active.
            shell::run(
                &home,
                &format!("eventually 'ferrymq browse ORDERS --url {}'", node.url),
            );
        }
        let run = |arguments: &[&str]| {
            check(&home.run(&[arguments, &["--url", &node.url]].concat()), 0).0
        };
        // Purged messages are kept for a limited time, which has passed or will pass.
        let records = |text: &str| {
            Vec::from_iter(text.lines().map(json).filter(|r| {
                r["queue"] != "SYSTEM.REMOVED.MESSAGES" && r["persistence"] != "non_persistent"
            }))
        };
        let old = records(&fs::read_to_string(path("messages.ndjson")).unwrap());
        let new = records(&run(&["dump", "--all"]));
        assert_eq!((new.len(), old.len()), (13, 13));
        for (new, old) in new.iter().zip(&old) {
            assert!(extends(new, old), "{new}\n{old}");
        }
        let account = records(&run(&["log", "account", "-o", "ndjson"]));
        for old in records(&fs::read_to_string(path("account.ndjson")).unwrap()) {
            assert!(
                account.iter().any(|new| extends(new, &old)),
                "{old}\n{account:?}"
            );
        }
        let plan = home.run(&[
            "config",
            "diff",
            &path("definitions.mqsc"),
            "--prune",
            "-o",
            "json",
            "--url",
            &node.url,
        ]);
        let plan: Value = serde_json::from_slice(&plan.stdout).unwrap();
        // An upgrade raises the default MAXDEPTH of the two subscription models.
        for change in plan["changes"].as_array().unwrap() {
            assert!(
                change["commands"]
                    .to_string()
                    .ends_with("DURABLE.MODEL.QUEUE') MAXDEPTH(5000)\"]"),
                "{change}"
            );
        }
    }
}

#[test]
fn a_data_directory_opens_whole() {
    check_stored_data(RELEASE, "ferrymq store check data");
}

#[test]
fn a_replica_store_opens_whole() {
    check_stored_data(
        REPLICA,
        "test -f data/qmgrs/QM1/journal/replica.state; ferrymq store check data",
    );
}

#[test]
fn a_backup_restores_whole() {
    check_stored_data(RELEASE, "rm -r data; ferrymq backup restore backup data");
}

#[test]
fn a_backup_of_a_replica_restores_whole() {
    check_stored_data(REPLICA, "rm -r data; ferrymq backup restore backup data");
}

#[test]
fn every_command_and_flag_remains() {
    let home = Home::new();
    for line in fs::read_to_string(repository(RELEASE).join("flags.txt"))
        .unwrap()
        .lines()
    {
        let (command, flags) = line.split_once(':').unwrap();
        let help = check(
            &home.run(&Vec::from_iter(
                command.split_whitespace().chain(["--help"]),
            )),
            0,
        )
        .0;
        let words: BTreeSet<_> = help.split([' ', '\n', '[', '.']).collect();
        for flag in flags.split_whitespace() {
            assert!(words.contains(flag), "ferrymq {command} has lost {flag}");
        }
    }
}

/// One line for each method, field and enum value.
fn schema(descriptors: &[u8]) -> BTreeSet<String> {
    fn add(
        lines: &mut BTreeSet<String>,
        scope: &str,
        messages: &[DescriptorProto],
        enums: &[EnumDescriptorProto],
    ) {
        for of in enums {
            lines.extend(
                of.value
                    .iter()
                    .map(|v| format!("{scope}.{} {} = {}", of.name(), v.name(), v.number())),
            );
        }
        for message in messages {
            let scope = format!("{scope}.{}", message.name());
            for f in &message.field {
                let form = (
                    f.label(),
                    f.r#type(),
                    f.type_name(),
                    f.oneof_index.is_some(),
                );
                lines.insert(format!("{scope} {form:?} {} = {}", f.name(), f.number()));
            }
            add(lines, &scope, &message.nested_type, &message.enum_type);
        }
    }
    let mut lines = BTreeSet::new();
    for file in FileDescriptorSet::decode(descriptors).unwrap().file {
        add(
            &mut lines,
            file.package(),
            &file.message_type,
            &file.enum_type,
        );
        for service in &file.service {
            lines.extend(
                service
                    .method
                    .iter()
                    .map(|method| format!("{}.{} {method:?}", file.package(), service.name())),
            );
        }
    }
    lines
}

#[test]
fn every_call_and_field_remains() {
    let old = schema(&fs::read(repository(RELEASE).join("descriptors.bin")).unwrap());
    assert!(old.len() > 500);
    let lost = &old - &schema(ferrymq_proto::DESCRIPTOR_SET);
    assert!(lost.is_empty(), "{lost:#?}");
}
