//! Data, gRPC calls, HTTP routes and flags of all releases, and the first format of replicas, still work.

use std::collections::BTreeSet;
use std::fs;

use ferrymq_proto::admin_v1::{BrowseMessagesRequest, dlq_client::DlqClient};
use ferrymq_proto::storage::StoredRow as _;
use ferrymq_proto::v1::messaging_client::MessagingClient;
use ferrymq_tests::command_line::{Home, Served, check, json};
use ferrymq_tests::traffic::{get_from, put_to};
use ferrymq_types::MessageRow;
use prost::Message as _;
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorSet};
use serde_json::Value;

use crate::operating::shell::{self, repository};

const RELEASE: &str = "tests/fixtures/release-0.1";

const SECOND_RELEASE: &str = "tests/fixtures/release-cc3105b";

const LAST_RELEASE: &str = "tests/fixtures/release-47023ef";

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
        // Release 0.2.0 reads the formats 1 and 2.
        let format = fs::read(path("data/qmgrs/QM1/journal/journal.meta")).unwrap()[8];
        assert_eq!(format <= 2, start < 2);
        if start == 1 {
            run(&["cluster", "upgrade", "--confirm"]);
            shell::run(
                &home,
                "eventually \"od -An -tu1 -j8 -N1 data/qmgrs/QM1/journal/journal.meta | grep '[34]'\"",
            );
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
fn a_data_directory_and_a_backup_of_the_second_release_open_whole() {
    check_stored_data(SECOND_RELEASE, "ferrymq store check data");
    check_stored_data(
        SECOND_RELEASE,
        "rm -r data; ferrymq backup restore backup data",
    );
}

/// Starts the three nodes in `archive`, which `ferrymq init` made with `options`, and runs a script as their administrator.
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
        for n in 1 2 3; do ferrymq serve --config node$n/ferrymq.toml >$n.out & done
        for n in 1 2 3; do eventually "grep listens $n.out"; done
        . ./admin.env
        {script}
        "#,
        repository(archive).display()
    );
    shell::run(&home, &script);
    home
}

#[test]
fn undoable_refused_and_moving_messages_of_the_last_release_stay_usable() {
    let script = r"
        eventually 'ferrymq cluster health'
        ferrymq cluster upgrade --confirm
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
    let home = run_on_cluster(
        &format!("{LAST_RELEASE}/uniform.tar.xz"),
        "--uniform",
        script,
    );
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
        ordered="DEFINE QLOCAL(ORDERED) ORDERKEY('account')"
        eventually 'ferrymq cluster health --skip-channels 2>&1 | grep "can be taken back"'
        refused 'cluster upgrade --confirm' ferrymq -m QM1 mqsc -e "$ordered"
        kill $! && wait $!
        eventually 'ferrymq cluster upgrade | grep "node3 does not answer"'
        refused 'node3 does not answer' ferrymq cluster upgrade --confirm
        ferrymq serve --config node3/ferrymq.toml >3.out &
        eventually 'ferrymq cluster health --skip-channels'
        formats() { for meta in $(find . -name journal.meta); do od -An -tu1 -j8 -N1 $meta; done | sort -u | xargs; }
        test "$(formats)" = '1 2'
        # The connected node passes the confirmation on.
        eventually 'ferrymq cluster leader transfer node2'
        ferrymq cluster upgrade --confirm
        ferrymq cluster upgrade --confirm | grep 'no older release'
        eventually 'test "$(formats)" = "3 4"'
        ferrymq -m QM1 mqsc -e "$ordered"
        "#;
    run_on_cluster(
        &format!("{LAST_RELEASE}/cluster.tar.xz"),
        "--replicas 3",
        script,
    );
}

#[test]
fn regression_an_upgrade_that_closes_queues_names_them_and_waits_for_their_records() {
    let script = r#"
        eventually 'ferrymq cluster health --skip-channels'
        app() { ferrymq "$@" -m QM2 --channel APP.SVRCONN --cert certs/app.crt --key certs/app.key; }
        ferrymq mqsc -m QM2 -e 'DEFINE QLOCAL(DLQ)'
        ferrymq put -m QM2 DLQ waiting
        app get DLQ && exit 1
        eventually 'ferrymq cluster health --skip-channels 2>&1 | grep "QM2: .* on DLQ from GROUP"'
        ferrymq cluster upgrade -q --confirm 2>said && exit 1
        grep 'was not confirmed' said
        ferrymq cluster upgrade -o json | jq -e '.awaits_confirmation and (.lost_access | length) == 2'
        grep -oP "restore the access with \K.*'Applications'.*" said | ferrymq mqsc -m QM2
        app get DLQ | grep waiting
        ferrymq cluster upgrade --confirm && exit 1
        ferrymq mqsc -m QM2 -e "SET AUTHREC PROFILE(DLQ) OBJTYPE(QUEUE) PRINCIPAL('ferrymq-mca') AUTHADD(NONE)"
        ferrymq cluster upgrade --confirm
        "#;
    run_on_cluster(
        &format!("{LAST_RELEASE}/cluster.tar.xz"),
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
    check_replicated_cluster(SECOND_RELEASE);
}

#[test]
fn a_replicated_cluster_of_the_last_release_opens_whole() {
    check_replicated_cluster(LAST_RELEASE);
}

fn check_replicated_cluster(release: &str) {
    let script = r"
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
    let home = run_on_cluster(&format!("{release}/cluster.tar.xz"), "--replicas 3", script);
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
    let lists =
        [SECOND_RELEASE, LAST_RELEASE].map(|release| repository(release).join("routes.txt"));
    let old = String::from_iter(lists.iter().map(|list| fs::read_to_string(list).unwrap()));
    assert!(old.lines().count() > 150);
    let script = format!(
        "'{}/routes.sh' ferrymq '{}'",
        repository(SECOND_RELEASE).display(),
        lists[1].display()
    );
    let new = shell::run(&Home::new(), &script);
    let lost = &BTreeSet::from_iter(old.lines()) - &BTreeSet::from_iter(new.lines());
    assert!(lost.is_empty(), "{lost:#?}");
}

#[test]
fn every_command_and_flag_remains() {
    let home = Home::new();
    let lists = [RELEASE, SECOND_RELEASE, LAST_RELEASE]
        .map(|release| fs::read_to_string(repository(release).join("flags.txt")).unwrap());
    for line in lists.iter().flat_map(|list| list.lines()) {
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
    for release in [RELEASE, SECOND_RELEASE, LAST_RELEASE] {
        let old = schema(&fs::read(repository(release).join("descriptors.bin")).unwrap());
        assert!(old.len() > 500);
        let lost = &old - &schema(ferrymq_proto::DESCRIPTOR_SET);
        assert!(lost.is_empty(), "{release}: {lost:#?}");
    }
}

#[tokio::test]
async fn the_frozen_clients_read_a_message_that_has_newer_fields() {
    let [frozen, released] = [
        "crates/ferrymq-proto/frozen_descriptors.bin",
        "tests/fixtures/release-47023ef/descriptors.bin",
    ]
    .map(|file| fs::read(repository(file)).unwrap());
    assert!(frozen == released, "the frozen descriptors have changed");
    let home = Home::new();
    let archive = repository(LAST_RELEASE).join("node.tar.gz");
    shell::run(
        &home,
        &format!("tar xzf '{}' ferrymq.toml", archive.display()),
    );
    let config = home.directory.path().join("ferrymq.toml");
    let node = Served::start(&home, config.to_str().unwrap());
    let run = |script| shell::run(&home, &format!("export FERRYMQ_URL={}\n{script}", node.url));
    // The format rises with the command version.
    run("eventually 'od -An -tu1 -j8 -N1 data/qmgrs/QM1/journal/journal.meta | grep -vw 1'");
    run("eventually 'od -An -tu1 -j8 -N1 data/metadata/log/journal.meta | grep -vw 1'");
    run("ferrymq mqsc -e 'DEFINE QLOCAL(A)'; ferrymq mqsc -e 'DEFINE QLOCAL(B)'");

    let mut messaging = MessagingClient::connect(node.url.clone()).await.unwrap();
    messaging.put(put_to("A", "x")).await.unwrap();
    run("ferrymq dlq move A B --all --yes");
    let mut dlq = DlqClient::connect(node.url.clone()).await.unwrap();
    let request = BrowseMessagesRequest {
        queue: "B".into(),
        export: true,
        ..Default::default()
    };
    let mut answers = dlq.browse_messages(request).await.unwrap().into_inner();
    let found = answers.message().await.unwrap().unwrap().found.unwrap();
    let frozen = ferrymq_proto::storage_v1::MessageRow::decode(&*found.record).unwrap();
    let has_undo_state = [MessageRow::from_stored(&found.record), frozen.try_into()].map(|row| {
        let done = row.unwrap().descriptor.failure.unwrap().intervention;
        let before = done.unwrap().moved.unwrap().before;
        before.intervention.unwrap().undo.is_some()
    });
    assert_eq!(has_undo_state, [true, false]);
    let got = messaging.get(get_from("B")).await.unwrap().into_inner();
    let Some(ferrymq_proto::v1::get_response::Result::Message(message)) = got.result else {
        panic!("{got:?}");
    };
    assert_eq!(message.data, "x");
}
