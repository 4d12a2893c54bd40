//! FerryMQ's Java library, on clusters as `ferrymq init` writes them. The cases are in `clients/java/tests`.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::Stdio;

use ferrymq_tests::amqp::{installed, library_program};
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::warnings::NODE_STOPS;

const REPLICATED: &str = "--replicas=3";

/// Runs a suite of `Suites.java`. A line `@kill NODE`, `@start NODE` or `@expect LOGGED` of its output is carried out and confirmed.
async fn run(suite: &str, options: &[&str]) {
    let Some(mut java) = library_program("Suites") else {
        return;
    };
    let mut nodes = Nodes::init(options).await.with_elections();
    if options == [REPLICATED] {
        // Only QM1 needs replicas. Idle ones cost CPU time too.
        for number in [2, 3] {
            nodes.reconfigure(number, "\nnodes = ", "\n# nodes = ");
        }
    }
    nodes.start_each(Nodes::start).await;
    for number in nodes.numbers() {
        nodes.wait_logged(number, "FMQ9043I").await;
    }
    java.arg(suite).env("SITE", nodes.path(""));
    let mut java = java
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = java.stdin.take().unwrap();
    for line in BufReader::new(java.stdout.take().unwrap()).lines() {
        let line = line.unwrap();
        eprintln!("{line}");
        match line.split_once(' ') {
            Some(("@kill", node)) => {
                nodes.expect_logged(NODE_STOPS);
                nodes.kill(node.parse().unwrap());
            }
            Some(("@start", node)) => nodes.start(node.parse().unwrap()),
            Some(("@expect", text)) => nodes.expect_logged(&[text]),
            _ => continue,
        }
        writeln!(input).unwrap();
    }
    assert!(java.wait().unwrap().success(), "a case of {suite} failed");
}

#[tokio::test]
async fn the_java_library_follows_its_ccdt_and_reports_commits_and_failures_exactly() {
    run("library", &["--encrypt"]).await;
}

#[tokio::test]
async fn the_java_library_moves_between_the_members_of_a_uniform_cluster() {
    run("uniform", &["--uniform"]).await;
}

#[tokio::test]
async fn jms_teams_exchange_replies_after_one_grant_and_notice_a_revocation_at_once() {
    run("teams", &["--closed"]).await;
}

/// `FERRYMQ_XA_KILLS=200` repeats the steps up to that many kills.
#[tokio::test]
async fn xa_keeps_rows_and_messages_in_agreement_through_a_kill_at_every_step() {
    run("transfers", &[REPLICATED]).await;
}

#[tokio::test]
async fn xa_serves_a_bean_on_wildfly_and_a_bridge_to_activemq() {
    if installed("wildfly").is_some() {
        run("servers", &[]).await;
    }
}
