//! Every MQSC attribute that restricts access is enforced or fails closed.
//!
//! `attributes.txt` classifies every attribute of the objects that take part in admission, and holds the experiments.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ferrymq_objects::{KeptKind, ObjectKind, channel_rule_attributes, queue_manager_attributes};
use ferrymq_tests::amqp::{Library, StockClient};
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::traffic::put_to;
use ferrymq_tests::wait::until;

use crate::identity::support::{Caller, PASSWORD, add_user, run, start};

const TABLE: &str = include_str!("attributes.txt");

/// The lines of the table as first word and rest.
fn lines() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = TABLE
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.split_once(' ').unwrap_or((line, "")))
}

#[test]
fn every_attribute_has_a_row() {
    let mut specs: Vec<_> = queue_manager_attributes()
        .map(|spec| ("QMGR", spec))
        .collect();
    specs.extend(channel_rule_attributes(None).map(|spec| ("CHLAUTH", spec)));
    for kind in ObjectKind::ALL {
        if kind.is_channel()
            || matches!(
                kind,
                ObjectKind::Kept(KeptKind::AuthenticationInformation | KeptKind::Policy)
            )
        {
            specs.extend(
                kind.attributes()
                    .into_iter()
                    .map(|spec| (kind.noun(), spec)),
            );
        }
    }
    let defined: BTreeSet<_> = specs
        .into_iter()
        .filter(|(_, spec)| spec.settable)
        .map(|(object, spec)| (object, spec.keyword))
        .collect();
    let mut listed = BTreeSet::new();
    for (_, rest) in
        lines().filter(|(word, _)| ["enforced", "fails-closed", "unrelated"].contains(word))
    {
        let (object, keywords) = rest.split_once(' ').unwrap();
        listed.extend(keywords.split(' ').map(|keyword| (object, keyword)));
    }
    let missing: Vec<_> = defined.difference(&listed).collect();
    let unknown: Vec<_> = listed.difference(&defined).collect();
    assert!(
        missing.is_empty() && unknown.is_empty(),
        "attributes.txt lacks {missing:?} and has unknown {unknown:?}"
    );
}

/// Connects as the table's caller `who`; the error is the text that the caller sees.
async fn attempt(nodes: &Nodes, who: &str) -> Result<(), String> {
    if let Some(who) = who.strip_prefix("amqp-") {
        let rhea = StockClient::find(Library::Rhea).expect("such lines are skipped without it");
        let endpoint = crate::identity::amqp::endpoint(nodes, who);
        return rhea
            .attempt(&endpoint, &serde_json::json!({}), "send Q")
            .map(drop);
    }
    let certificate = ["app", "other", "admin"].contains(&who).then_some(who);
    let caller = Caller::connect(nodes, 1, certificate).await;
    let caller = match who {
        "partner" => return nodes.mqsc(2, 2, "PING CHANNEL(QM2.TO.QM1)").await.map(drop),
        "alice" => caller.with_password("alice", PASSWORD),
        "mistyped" => caller.with_password("alice", "wrong"),
        _ => caller,
    };
    caller
        .send(put_to("Q", "x"))
        .await
        .map_err(|status| status.message().to_owned())
}

#[tokio::test]
async fn every_restriction_is_enforced_or_fails_closed() {
    let nodes = Nodes::prepare(2, false).await;
    nodes.listen_amqp(1);
    let nodes = start(nodes).await;
    run(&nodes, 1, crate::identity::amqp::CHANNEL).await;
    crate::identity::amqp::add_bob(&nodes);
    let has_rhea = StockClient::find(Library::Rhea).is_some();
    nodes.link(2, 1).await;
    add_user(&nodes, "alice");
    let log = || nodes.logged(1);
    let mut row = "";
    for (word, rest) in lines() {
        match word {
            "enforced" | "fails-closed" | "unrelated" => row = rest,
            _ if rest.starts_with("amqp-") && !has_rhea => {}
            "QM1" => run(&nodes, 1, rest).await,
            "QM2" => run(&nodes, 2, rest).await,
            "selects-by-port" => {
                let port = nodes.amqp_address(1).port();
                run(
                    &nodes,
                    1,
                    &format!("ALTER CHANNEL({rest}) CHLTYPE(AMQP) PORT({port})"),
                )
                .await;
            }
            "admits" => assert_eq!(attempt(&nodes, rest).await, Ok(()), "{row}: {rest}"),
            "refuses" => {
                let (who, cause) = rest.split_once(": ").unwrap();
                let logged = log().len();
                let told = attempt(&nodes, who)
                    .await
                    .expect_err(&format!("{row}: {rest}"));
                let what = format!("{row}: the log says {cause:?}; the caller saw {told:?}");
                until(&what, async || {
                    told.contains(cause) || log()[logged..].contains(cause)
                })
                .await;
            }
            "delays" => {
                // Only a lower bound, which a slow machine cannot break.
                let start = Instant::now();
                attempt(&nodes, "mistyped").await.unwrap_err();
                assert!(start.elapsed() >= Duration::from_secs(rest.parse().unwrap()));
            }
            "delivers-to" => {
                Caller::connect(&nodes, 2, Some("app"))
                    .await
                    .send(put_to("OUT.1", "x"))
                    .await
                    .unwrap();
                nodes.wait_depth(1, rest, 1).await;
            }
            "disconnects-partner" => {
                until("the running channel is cut off", async || {
                    log().contains("FMQ9410W")
                })
                .await
            }
            "checks-local-connections" => crate::identity::users::check_local_connections(),
            other => panic!("unknown instruction {other}"),
        }
    }
}
