//! Message commands that lose their node or their output, and contexts.

use std::fs::File;
use std::process::Stdio;
use std::time::Duration;

use ferrymq_tests::cluster::PATIENCE;
use ferrymq_tests::command_line::{Dev, Home, Served, assert_has, check, json};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

use crate::clients::relay::{Fault, Relay};
use crate::clients::support::{Site, command, entry, path, run};

/// A command that runs beside the test and prints JSON records.
struct Running {
    child: Child,
    records: Lines<BufReader<ChildStdout>>,
}

impl Running {
    fn start(site: &Site, line: &str) -> Self {
        let mut command =
            Command::from(site.command(&format!("{line} -o json --heartbeat-timeout 60s")));
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        let mut child = command.spawn().unwrap();
        Self {
            records: BufReader::new(child.stdout.take().unwrap()).lines(),
            child,
        }
    }

    async fn write(&mut self, line: &str) {
        self.child
            .stdin
            .as_mut()
            .unwrap()
            .write_all(format!("{line}\n").as_bytes())
            .await
            .unwrap();
    }

    async fn record(&mut self) -> Value {
        json(
            &tokio::time::timeout(PATIENCE, self.records.next_line())
                .await
                .unwrap()
                .unwrap()
                .unwrap(),
        )
    }

    async fn expect_put(&mut self, number: u64, queue_manager: &str, reason: u32) {
        let record = self.record().await;
        assert!(
            record["number"] == number
                && record["qmgr"] == queue_manager
                && record["mqrc"] == reason,
            "{record}"
        );
    }

    async fn finish(self, status: i32) -> String {
        check(&self.child.wait_with_output().await.unwrap(), status).1
    }
}

#[tokio::test]
async fn put_carries_on_at_another_node_and_accounts_for_every_line() {
    let mut site = Site::start(2).await;
    let relay = Relay::to(site.target(1)).await;
    site.write_table(&[entry("ANY", &relay.target), entry("ANY", &relay.target)]);
    let mut patient = Running::start(&site, "put ORDERS --lines -m *ANY --in-doubt-timeout 5m");
    let mut hasty = Running::start(&site, "put ORDERS --lines -m *ANY --in-doubt-timeout 0");
    for put in [&mut patient, &mut hasty] {
        put.write("1").await;
        put.expect_put(1, "QM1", 0).await;
    }
    site.write_table(&[entry("ANY", &site.target(2))]);
    relay.set(Fault::LoseAnswers);
    patient.write("2").await;
    hasty.write("2").await;
    site.nodes.wait_depth(1, "ORDERS", 4).await;
    // The journal is ordered, so the earlier puts are durable once this one is.
    site.run(
        &format!(
            "put ORDERS x --url https://{} --channel APP.SVRCONN",
            site.target(1)
        ),
        0,
    );
    site.nodes.kill(1);

    hasty.expect_put(2, "QM1", 9002).await;
    for put in [&mut patient, &mut hasty] {
        put.write("3").await;
        put.expect_put(3, "QM2", 0).await;
    }
    assert_has(&hasty.finish(3).await, "2 messages put and 1 in doubt");
    site.restart(1).await;
    patient.expect_put(2, "QM1", 0).await;
    assert_has(&patient.finish(0).await, "reconnected to QM2");
    site.nodes.wait_depth(1, "ORDERS", 5).await;
    assert_eq!(site.run("get ORDERS --count all -m *ANY", 0).0, "33");
}

#[tokio::test]
async fn regression_reply_and_sub_go_on_after_a_restart() {
    let mut site = Site::start(1).await;
    let mut reply = Running::start(&site, "reply ORDERS --echo --count 2 -m QM1");
    let mut sub = Running::start(&site, "sub news --durable S -m QM1");
    site.run("pub news before --retain -m QM1", 0);
    assert_has(&sub.record().await.to_string(), "before");
    assert_eq!(site.run("request ORDERS one --wait 60s -m QM1", 0).0, "one");
    reply.record().await;
    site.nodes.terminate(1);
    site.restart(1).await;
    assert_eq!(site.run("request ORDERS two --wait 60s -m QM1", 0).0, "two");
    assert_has(&reply.finish(0).await, "reconnected to QM1");
    site.run("pub news afterwards -m QM1", 0);
    assert_has(&sub.record().await.to_string(), "afterwards");
}

#[test]
fn regression_output_trouble_does_not_count_against_messages() {
    let home = Home::new();
    let dev = Dev::start(&home);
    dev.define(&["DEFINE QLOCAL(Q) BOTHRESH(1) BOQNAME(DEV.QUEUE.2)"]);
    let to_full_disk = |line| {
        check(
            &command(&home, line)
                .stdout(File::create("/dev/full").unwrap())
                .output()
                .unwrap(),
            3,
        )
        .1
    };
    assert_has(&to_full_disk("put Q x --count 100"), "100 messages put");
    to_full_disk("get Q --count all");
    run(&home, "get Q --out missing", 1);
    run(&home, "browse DEV.QUEUE.2", 4);
    assert_has(&run(&home, "get Q --rollback", 0).1, "moved to DEV.QUEUE.2");
    assert_eq!(run(&home, "get Q --count all", 0).0.len(), 99);
    assert_has(
        &check(&home.run_with_input(&["put", "Q", "--lines"], b"a\nb\n"), 0).1,
        "2 messages put",
    );
    for line in [
        "pub a/\u{1b}[31m x",
        "pub a/#/\u{1b}[31m x",
        "put \u{1b}[31m x",
    ] {
        let said = command(&home, line)
            .env("CLICOLOR_FORCE", "1")
            .output()
            .unwrap()
            .stderr;
        assert!(!said.is_empty() && !said.contains(&0x1b), "{line:?}");
    }
}

#[test]
fn a_delayed_message_is_overtaken() {
    let home = Home::new();
    let _dev = Dev::start(&home);
    run(&home, "put DEV.QUEUE.1 late --delay 1h", 0);
    run(&home, "put DEV.QUEUE.1 soon --delay 100ms", 0);
    assert_eq!(run(&home, "get DEV.QUEUE.1 --wait 60s", 0).0, "soon");
    run(&home, "get DEV.QUEUE.1", 4);
}

#[test]
fn regression_each_queue_manager_of_a_node_serves_over_tcp_and_bindings() {
    let home = Home::new();
    let config = "[cluster]\nname = 't'\n[node]\nname = 'n'\nid = 1\ndata_dir = 'data'\nqmgrs = ['EAST', 'WEST']\n\
                  [listen]\nmq = '127.0.0.1:0'\npeer = '127.0.0.1:0'\nbindings = 'mq.sock'\n";
    std::fs::write(path(&home, "node.toml"), config).unwrap();
    let node = Served::start(&home, &path(&home, "node.toml"));
    for name in ["EAST", "WEST"] {
        check(
            &home.run(&["mqsc", name, "--url", &node.url, "-e", "DEFINE QLOCAL(IN)"]),
            0,
        );
    }
    for url in [node.url.as_str(), "unix:mq.sock"] {
        run(&home, &format!("put IN x --count 2 -m WEST --url {url}"), 0);
        run(&home, &format!("get IN -m EAST --url {url}"), 4);
        assert_has(
            &run(&home, &format!("get IN -m QM.TEST --url {url}"), 1).1,
            "(2058)",
        );
        assert_eq!(
            run(&home, &format!("get IN --count all -m WEST --url {url}"), 0).0,
            "xx"
        );
    }
}

#[tokio::test]
async fn a_context_saves_the_connection() {
    let site = Site::start(1).await;
    let home = &site.home;
    assert_has(&run(home, "context add app", 2).1, "--url or --ccdt");
    site.run("context add app --from-env --ccdt ccdt.json -m *ANY", 0);
    assert_has(&site.run("context add app --from-env", 2).1, "exists");
    run(home, "context use missing", 2);
    run(home, "context use app", 0);
    // From another directory, and without variables.
    check(&home.run(&["put", "ORDERS", "x"]), 0);
    assert_eq!(
        json(&run(home, "context list -o json", 0).0)[0]["default"],
        true
    );
    let shown = json(&site.run("context show -o json", 0).0);
    assert!(
        shown["ccdt"]["origin"] == "environment" && shown["qmgr"].is_null(),
        "{shown}"
    );

    run(
        home,
        &format!(
            "context edit app --url https://{} --channel APP.SVRCONN --unset qmgr",
            site.target(1)
        ),
        0,
    );
    let shown = json(&site.run("context show --context app -o json", 0).0);
    assert!(
        shown["url"]["origin"] == "context app"
            && shown["ccdt"].is_null()
            && shown["qmgr"].is_null(),
        "{shown}"
    );
    assert_eq!(run(home, "get ORDERS", 0).0, "x");
    run(home, "context remove app", 0);
    assert_eq!(run(home, "context show", 0).0, "");
}

#[tokio::test]
async fn only_an_explicit_timeout_ends_a_slow_transfer() {
    let site = Site::start(1).await;
    // The message needs 32 s, and the default limit is 30 s.
    let relay = Relay::with_time_per_byte(site.target(1), Duration::from_micros(100)).await;
    let body = "x".repeat(320_000);
    std::fs::write(path(&site.home, "body"), &body).unwrap();
    site.run("put ORDERS @body --count 2 -m QM1", 0);
    site.write_table(&[entry("QM1", &relay.target)]);
    let run = |line: &str| Command::from(site.command(line)).output();
    let (put, got, limited) = tokio::join!(
        run("put ORDERS @body -m QM1"),
        run("get ORDERS -m QM1"),
        run("get ORDERS -m QM1 --timeout 20s"),
    );
    check(&put.unwrap(), 0);
    assert_eq!(check(&got.unwrap(), 0).0, body);
    assert!(!limited.unwrap().status.success());
    site.nodes.wait_depth(1, "ORDERS", 2).await;
}
