//! Data, gRPC calls, HTTP routes and flags of all releases, and the first format of replicas, still work.

use std::collections::BTreeSet;
use std::fs;

use ferrymq_tests::command_line::{Home, Served, check, json};
use ferrymq_tests::small_disk::SmallDisk;
use prost::Message as _;
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorSet};
use serde_json::Value;

use crate::operating::shell::{self, repository};

const RELEASE: &str = "tests/fixtures/release-0.1";

const SECOND_RELEASE: &str = "tests/fixtures/release-cc3105b";

const THIRD_RELEASE: &str = "tests/fixtures/release-47023ef";

const LAST_RELEASE: &str = "tests/fixtures/release-c3ee5f7e";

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
    // Each start reads what the one before has written.
    for start in 0..3 {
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
        let state = json(&run(&["cluster", "upgrade", "-o", "json"]));
        assert_eq!(state["awaits_confirmation"], start < 2);
        // So that releases before 0.3.0 refuse the store, and after the confirmation 0.3.0 too.
        let formats = if start < 2 { "34" } else { "56" };
        shell::run(
            &home,
            &format!(
                "eventually \"od -An -tu1 -j8 -N1 data/qmgrs/QM1/journal/journal.meta | grep '[{formats}]'\""
            ),
        );
        if start == 1 {
            run(&["cluster", "upgrade", "--confirm"]);
        }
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
fn a_data_directory_of_the_last_release_opens_whole() {
    check_stored_data(LAST_RELEASE, "ferrymq store check data");
}

#[test]
fn a_backup_of_the_last_release_restores_whole() {
    check_stored_data(
        LAST_RELEASE,
        "rm -r data; ferrymq backup restore backup data",
    );
}

#[test]
fn a_data_directory_and_a_backup_of_the_third_release_open_whole() {
    check_stored_data(THIRD_RELEASE, "ferrymq store check data");
    check_stored_data(
        THIRD_RELEASE,
        "rm -r data; ferrymq backup restore backup data",
    );
}

#[test]
fn a_data_directory_and_a_backup_of_the_second_release_open_whole() {
    check_stored_data(SECOND_RELEASE, "ferrymq store check data");
    check_stored_data(
        SECOND_RELEASE,
        "rm -r data; ferrymq backup restore backup data",
    );
}

/// Runs a script as the administrator of the three nodes in `archive`, which `ferrymq init` made with `options`.
/// `start N...` starts nodes and waits until they listen.
fn run_on_cluster(archive: &str, options: &str, script: &str) -> Home {
    // The stored peer addresses are fixed, so test runs on one machine take turns.
    let lock = std::env::temp_dir().join("ferrymq-cluster-fixture.lock");
    // It may belong to another user.
    let turn = fs::File::create_new(&lock)
        .or_else(|_| fs::File::open(&lock))
        .unwrap();
    turn.lock().unwrap();
    let home = Home::new();
    let script = format!(
        r#"
        # For the certificates; the archive has the configuration.
        ferrymq init . --hosts 127.2.0.1,127.2.0.1,127.2.0.1 --port 21414 {options}
        tar xf '{}'
        start() {{
            for n; do ferrymq serve --config node$n/ferrymq.toml >$n.out 2>$n.log & done
            for n; do eventually "grep listens $n.out"; done
        }}
        . ./admin.env
        {script}
        "#,
        repository(archive).display()
    );
    shell::run(&home, &script);
    home
}

#[test]
fn undoable_refused_and_moving_messages_of_the_third_release_stay_usable() {
    check_uniform_cluster(THIRD_RELEASE);
}

#[test]
fn undoable_refused_and_moving_messages_of_the_last_release_stay_usable() {
    check_uniform_cluster(LAST_RELEASE);
}

fn check_uniform_cluster(release: &str) {
    let script = r"
        start 1 2 3
        eventually 'ferrymq cluster health'
        ferrymq -m QM1 dlq undo --all --yes
        ferrymq -m QM1 dlq undo $(cat operation) --yes
        ferrymq -m QM1 browse KEPT -o ndjson >kept.new
        ferrymq -m QM1 dlq retry DEAD.LETTER.QUEUE --all --yes 2>&1 | grep 2035
        ferrymq -m QM1 mqsc <<END
        SET AUTHREC PROFILE(CLOSED) OBJTYPE(QUEUE) PRINCIPAL('ferrymq-mca') AUTHADD(PUT,SETALL)
END
        ferrymq -m QM1 dlq retry DEAD.LETTER.QUEUE --all --yes
        ferrymq -m QM1 get CLOSED | grep refused
        ferrymq -m QM3 get MOVING --wait 120s -o ndjson >moved
        ";
    let home = run_on_cluster(&format!("{release}/uniform.tar.xz"), "--uniform", script);
    let [new, old, moved] = ["kept.new", "kept.ndjson", "moved"].map(|name| {
        let text = fs::read_to_string(home.directory.path().join(name)).unwrap();
        Value::from_iter(text.lines().map(json))
    });
    assert_eq!(old[0]["backout_count"], 1);
    assert!(extends(&new, &old), "{new}\n{old}");
    assert_eq!(moved[0]["body"], "moving");
    assert_eq!(moved[0]["backout_count"], 1);
}

#[test]
fn an_upgrade_is_confirmed_only_by_an_operator_and_with_every_node() {
    let script = r#"
        refused() { if "${@:2}" >said 2>&1; then false; else grep -F -- "$1" said; fi; }
        policy="DEFINE REDELIVERY('A') BOEXEMPT(YES)"
        start 1 2 3
        eventually 'ferrymq cluster health --skip-channels >health && grep "can be taken back" health'
        refused 'cluster upgrade --confirm' ferrymq -m QM1 mqsc -e "$policy"
        refused 'cluster upgrade --confirm' ferrymq -m QM1 mqsc -e 'DEFINE QUOTA(A)'
        refused 'cluster upgrade --confirm' ferrymq -m QM1 mqsc -e 'DEFINE QLOCAL(LOGGED) MSGLOG(YES)'
        ferrymq -m QM1 mqsc -e 'DEFINE QLOCAL(SIZED) MAXFSIZE(20)' -e 'DEFINE QLOCAL(STREAMED) STREAMQ(SIZED)'
        ferrymq -m QM1 mqsc -e 'DEFINE QALIAS(SIDE.DOOR) TARGET(SIZED)' -e "SET AUTHREC PROFILE(SIZED) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(PUT)"
        ferrymq cluster upgrade >listed
        grep -F "QM1: MAXFSIZE(20) of QLOCAL('SIZED') begins to apply" listed
        grep 'STREAMQ.*STREAMED' listed
        grep "no longer gives GROUP('Applications') .*GET.* on SIDE.DOOR" listed
        kill $! && wait $!
        eventually 'ferrymq cluster upgrade | grep "node3 does not answer"'
        refused 'node3 does not answer' ferrymq cluster upgrade --confirm
        start 3
        eventually 'ferrymq cluster health --skip-channels'
        # The connected node passes the confirmation on.
        eventually 'ferrymq cluster leader transfer node2'
        ferrymq cluster upgrade --confirm
        ferrymq cluster upgrade --confirm | grep 'no older release'
        ferrymq -m QM1 mqsc -e "$policy"
        "#;
    run_on_cluster(
        &format!("{LAST_RELEASE}/cluster.tar.xz"),
        "--replicas 3",
        script,
    );
}

#[test]
fn older_data_is_converted_by_a_majority_if_a_member_is_lost() {
    let script = r"
        start 1 2
        for n in 1 2 3; do eventually 'ferrymq browse -m QM'$n' KEPT | grep order'; done
        ferrymq cluster upgrade -o json | jq -e .awaits_confirmation
        ";
    // Later releases notice that an unpacked directory is a copy, and then wait for every voter.
    run_on_cluster(
        &format!("{SECOND_RELEASE}/cluster.tar.xz"),
        "--replicas 3",
        script,
    );
}

#[test]
fn older_data_on_the_only_remaining_node_opens_after_a_forced_recovery() {
    let script = r"
        ferrymq serve --config node1/ferrymq.toml 2>waiting.log &
        eventually 'grep FMQ9040I waiting.log | grep cluster.recover'
        kill $! && wait
        ferrymq cluster recover --config node1/ferrymq.toml --yes
        start 1
        ferrymq replica recover QM1 --from node1 --yes
        ferrymq browse -m QM1 KEPT | grep order
        ";
    run_on_cluster(
        &format!("{THIRD_RELEASE}/cluster.tar.xz"),
        "--replicas 3",
        script,
    );
}

#[test]
fn older_data_on_a_full_disk_opens() {
    let home = Home::new();
    let Some(disk) = SmallDisk::mount(home.directory.path().join("data"), 256) else {
        return;
    };
    let archive = repository(THIRD_RELEASE).join("node.tar.gz");
    shell::run(&home, &format!("tar xzf '{}'", archive.display()));
    drop(disk.fill());
    let config = home.directory.path().join("ferrymq.toml");
    let node = Served::start(&home, config.to_str().unwrap());
    let (shown, _) = check(&home.run(&["browse", "ORDERS", "--url", &node.url]), 0);
    assert!(shown.contains("order 2"), "{shown}");
}

#[test]
fn the_conversion_of_older_data_names_the_queues_that_it_closes() {
    let script = r"
        start 1 2 3
        grep FMQ9080W 2.log | grep 'on DLQ from GROUP'
        ";
    run_on_cluster(
        &format!("{LAST_RELEASE}/unconfirmed.tar.xz"),
        "--replicas 3",
        script,
    );
}

#[test]
fn regression_dynamic_and_cluster_queues_that_an_upgrade_closes_are_named_too() {
    let script = r#"
        ferrymq init c --nodes 2 --port $port >/dev/null; . c/admin.env
        elect_after 2s c
        for n in 1 2; do ferrymq serve --config c/node$n/ferrymq.toml >$n.log 2>&1 & done
        eventually 'grep FMQ9100I 1.log && grep FMQ9100I 2.log'
        for n in 1 2; do
            ferrymq mqsc -q -m QM$n -e "DEFINE CHANNEL(TO.QM$n) CHLTYPE(CLUSRCVR) CLUSTER(C) SSLCIPH(ANY_TLS12_OR_HIGHER)"
        done
        ferrymq mqsc -q -m QM2 -e 'DEFINE QLOCAL(EXP) CLUSTER(C)'
        eventually "ferrymq mqsc -e 'DISPLAY QCLUSTER(EXP)'"
        ferrymq mqsc -q -e "DEFINE QLOCAL(A); DEFINE REDELIVERY(A) MAXFAIL(1) DLQMODE(SHARED) DLQNAME(DLQ)"
        ferrymq put A failing --persistent
        ferrymq get A --rollback >/dev/null
        eventually "ferrymq mqsc -e 'DISPLAY QLOCAL(DLQ) DEFTYPE' | grep PERMDYN"
        ferrymq mqsc -q -e 'DELETE REDELIVERY(A)'
        ferrymq config check 2>&1 | grep -o 'on [A-Z]* from GROUP' | xargs
        "#;
    let out = shell::run(&Home::new(), script);
    assert!(
        out.ends_with("\non DLQ from GROUP on EXP from GROUP\n"),
        "{out}"
    );
}

#[test]
fn a_replicated_cluster_of_the_second_release_opens_whole() {
    check_replicated_cluster(&format!("{SECOND_RELEASE}/cluster.tar.xz"));
}

#[test]
fn a_replicated_cluster_of_the_third_release_opens_whole() {
    check_replicated_cluster(&format!("{THIRD_RELEASE}/cluster.tar.xz"));
}

#[test]
fn a_replicated_cluster_of_the_last_release_opens_whole() {
    check_replicated_cluster(&format!("{LAST_RELEASE}/cluster.tar.xz"));
}

#[test]
fn an_unconfirmed_cluster_of_the_last_release_opens_whole() {
    check_replicated_cluster(&format!("{LAST_RELEASE}/unconfirmed.tar.xz"));
}

fn check_replicated_cluster(archive: &str) {
    let script = r"
        start 1 2 3
        ferrymq replica status --wait
        ferrymq auth user list -o json >users.new
        for n in 1 2 3; do
            ferrymq dump -m QM$n --all >messages$n.new
            ferrymq config diff -m QM$n definitions$n.mqsc --prune
        done
        ferrymq replica switch QM1 --to node3
        ferrymq put -m QM1 ORDERS.QM2 'sent 3'
        ferrymq get -m QM2 ORDERS --count 3 --wait 120s -o ndjson >received
        ";
    let home = run_on_cluster(archive, "--replicas 3", script);
    let read = |name: &str| fs::read_to_string(home.directory.path().join(name)).unwrap();
    let records = |name: &str| {
        let all = read(name);
        let kept = (all.lines().map(json)).filter(|r| r["persistence"] != "non_persistent");
        Vec::from_iter(kept)
    };
    assert!(read("users.json").contains("alice"));
    assert!(extends(
        &json(&read("users.new")),
        &json(&read("users.json"))
    ));
    for n in 1..=3 {
        let [new, old] = ["new", "ndjson"].map(|suffix| records(&format!("messages{n}.{suffix}")));
        assert_eq!((new.len(), old.len()), (6, 6));
        for (new, old) in new.iter().zip(&old) {
            assert!(extends(new, old), "{new}\n{old}");
        }
    }
    let received = Vec::from_iter(records("received").iter().map(|r| r["body"].clone()));
    assert_eq!(received, ["sent 1", "sent 2", "sent 3"]);
}

#[test]
fn every_http_route_remains() {
    let list = repository(LAST_RELEASE).join("routes.txt");
    let old = fs::read_to_string(&list).unwrap();
    assert!(old.lines().count() > 100);
    let script = format!(
        "'{}/routes.sh' ferrymq '{}'",
        repository(LAST_RELEASE).display(),
        list.display()
    );
    let new = shell::run(&Home::new(), &script);
    let lost = &BTreeSet::from_iter(old.lines()) - &BTreeSet::from_iter(new.lines());
    assert!(lost.is_empty(), "{lost:#?}");
}

#[test]
fn every_command_and_flag_remains() {
    let home = Home::new();
    let list = fs::read_to_string(repository(LAST_RELEASE).join("flags.txt")).unwrap();
    for line in list.lines() {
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
            for it in &service.method {
                let (name, types) = (it.name(), (it.input_type(), it.output_type()));
                let streams = (it.client_streaming(), it.server_streaming());
                let scope = format!("{}.{}", file.package(), service.name());
                lines.insert(format!("{scope} {name} {types:?} {streams:?}"));
            }
        }
    }
    lines
}

#[test]
fn every_call_and_field_remains() {
    let old = schema(&fs::read(repository(LAST_RELEASE).join("descriptors.bin")).unwrap());
    assert!(old.len() > 500);
    let lost = &old - &schema(ferrymq_proto::DESCRIPTOR_SET);
    assert!(lost.is_empty(), "{lost:#?}");
}
