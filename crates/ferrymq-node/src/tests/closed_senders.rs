//! A sender does not start while its deletion can still be applied.

use std::net::TcpListener;

use ferrymq_admin::commands;
use ferrymq_admin::commands::plan::{Failure, PlanCall};
use ferrymq_channel::{StopMode, StopStatus};
use ferrymq_cluster::channels::Partner;
use ferrymq_cluster::queue_managers::{LocalQueueManager, supervisor};
use ferrymq_messaging::application::Call;
use ferrymq_mqsc::Answer;
use ferrymq_types::{ChannelName, QueueManagerName, ReasonCode, mqrccf};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::rig::{MEMBERS, PATIENCE, Rig, put};

fn member(rig: &Rig, name: &str) -> LocalQueueManager {
    let name = QueueManagerName::new(name).unwrap();
    rig.server().queue_managers().local(&name).unwrap()
}

async fn run(rig: &Rig, on: &str, command: &str) -> Answer {
    Box::pin(commands::run(
        rig.server(),
        &member(rig, on),
        command,
        "rig",
        None,
        None,
    ))
    .await
}

async fn define(rig: &Rig, on: &str, command: &str) {
    let answer = run(rig, on, command).await;
    assert!(answer.is_done(), "{command}: {answer:?}");
}

/// The definition of a sender, and its partner, which never answers.
fn sender(name: &str, kind: &str, queue: &str) -> (String, TcpListener) {
    let partner = TcpListener::bind("127.0.0.1:0").unwrap();
    partner.set_nonblocking(true).unwrap();
    let port = partner.local_addr().unwrap().port();
    (
        format!(
            "DEFINE CHANNEL({name}) CHLTYPE({kind}) XMITQ({queue}) CONNAME('127.0.0.1({port})')"
        ),
        partner,
    )
}

async fn pause(began: Instant) {
    assert!(
        began.elapsed() < PATIENCE,
        "the senders did not reach the expected state"
    );
    tokio::task::yield_now().await;
}

fn closed_count(rig: &Rig) -> usize {
    MEMBERS
        .iter()
        .map(|it| member(rig, it).channels.closed_senders().len())
        .sum()
}

#[tokio::test]
async fn regression_a_sender_starts_only_once_its_deletion_has_failed() {
    let rig = Rig::uniform("").await;
    for round in 0..16 {
        let began = Instant::now();
        let end = ["deleted", "replaced", "refused", "restarted"][round % 4];
        let (is_triggered, (on, kind)) =
            (round & 4 == 0, [("QM1", "SDR"), ("QM2", "SVR")][round / 8]);
        let (name, queue) = (format!("C{round}"), format!("X{round}"));
        let channel = ChannelName::new(&name).unwrap();
        let ((old, partner), (new, _other)) =
            (sender(&name, kind, &queue), sender(&name, "SDR", &queue));
        for command in [
            format!("DEFINE QLOCAL({queue}) USAGE(XMITQ) TRIGGER INITQ(SYSTEM.CHANNEL.INITQ)"),
            format!("DEFINE QREMOTE(OUT) REPLACE RNAME(IN) RQMNAME({queue}) DEFPSIST(YES)"),
            old,
        ] {
            define(&rig, "QM1", &command).await;
        }
        let mut plan = vec![
            format!("DELETE CHANNEL({name})"),
            format!("SET CHLAUTH(R{round}) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)"),
        ];
        plan.extend((end == "replaced").then_some(new));
        let call = PlanCall {
            server: rig.server(),
            local: &member(&rig, "QM1"),
            commands: &plan,
            who: "rig",
            asker: None,
            seen: None,
        };
        // The plan waits for this lock after its last check.
        let turn = rig.server().security().rule_changes().await;
        let interfere = async {
            while MEMBERS.iter().any(|it| {
                !member(&rig, it)
                    .channels
                    .closed_senders()
                    .contains(&channel)
            }) {
                pause(began).await;
            }
            member(&rig, on)
                .channels
                .save_closed(&channel)
                .await
                .unwrap();
            if is_triggered {
                let mut session = rig.session_on(on, "ALICE").await;
                assert_eq!(session.call(Call::Put(put("OUT", "x"))).await, 0);
            } else {
                define(&rig, on, &format!("START CHANNEL({name})")).await;
            }
            // Another deletion closes and releases it.
            let (local, outdated) = (member(&rig, "QM3"), Some(1));
            let second = commands::run(rig.server(), &local, &plan[0], "rig", None, outdated);
            assert_eq!(Box::pin(second).await.reason, ReasonCode::CHANGED_MEANWHILE);
            define(
                &rig,
                on,
                "ALTER QLOCAL(Q) DESCR('the start has arrived by now')",
            )
            .await;
            assert!(
                !member(&rig, on).channels.is_active(&channel),
                "round {round}"
            );
            if end == "refused" {
                define(
                    &rig,
                    on,
                    &format!("ALTER CHANNEL({name}) CHLTYPE({kind}) DESCR('x')"),
                )
                .await;
            } else if end == "restarted" {
                let (all, on) = (
                    rig.server().queue_managers(),
                    QueueManagerName::new(on).unwrap(),
                );
                supervisor::stop_deleted(all, &on).await;
                drop(Box::pin(supervisor::start_single(all, &on)).await.unwrap());
                while !all.local(&on).unwrap().channels.is_active(&channel) {
                    pause(began).await;
                }
            }
            drop(turn);
        };
        let abandoned = CancellationToken::new();
        let (result, ()) = tokio::join!(call.apply(&abandoned), Box::pin(interfere));
        assert_eq!(result.is_ok(), round % 4 < 2, "round {round}");
        // The plan of a restarted queue manager can also fail for that restart.
        if end == "refused" || (end == "restarted" && on != "QM1") {
            assert!(
                matches!(&result, Err(Failure::Refused(it)) if it[0].1.reason == ReasonCode::CHANGED_MEANWHILE),
                "round {round}"
            );
        }
        if result.is_ok() {
            define(&rig, on, "ALTER QLOCAL(Q) DESCR('')").await;
            assert!(partner.accept().is_err(), "round {round}");
        }
        if end == "replaced" {
            define(&rig, on, &format!("START CHANNEL({name})")).await;
        }
        while closed_count(&rig) > 0
            || (end != "deleted" && !member(&rig, on).channels.is_active(&channel))
        {
            pause(began).await;
        }
    }
    rig.stop().await;
}

#[tokio::test]
async fn a_sender_that_cannot_be_closed_on_one_member_stays_open_on_all() {
    let (definition, _partner) = sender("C", "SDR", "X");
    let rig = Rig::uniform(&format!("DEFINE QLOCAL(X) USAGE(XMITQ)\n{definition}")).await;
    define(&rig, "QM2", "START CHANNEL(C)").await;
    assert_eq!(
        run(&rig, "QM1", "DELETE CHANNEL(C)").await.reason,
        mqrccf::CHANNEL_IN_USE
    );
    assert_eq!(closed_count(&rig), 0);

    define(&rig, "QM2", "STOP CHANNEL(C) MODE(FORCE)").await;
    for (on, switches) in [("QM1", "PUT(DISABLED)"), ("QM3", "GET(DISABLED)")] {
        define(
            &rig,
            on,
            &format!("ALTER QLOCAL(SYSTEM.CHANNEL.SYNCQ) {switches}"),
        )
        .await;
        let refusal = run(&rig, on, "DELETE CHANNEL(C) IGNSTATE(YES)").await.lines;
        assert!(
            refusal[0].starts_with("FMQ8313E") && refusal[0].contains(on),
            "{refusal:?}"
        );
        let call = PlanCall {
            server: rig.server(),
            local: &member(&rig, on),
            commands: &["DELETE CHANNEL(C)".to_owned()],
            who: "rig",
            asker: None,
            seen: None,
        };
        assert!(
            matches!(call.check().await, Err(Failure::Refused(it)) if it[0].1.lines == refusal)
        );
        assert_eq!(closed_count(&rig), 0);
        define(
            &rig,
            on,
            "ALTER QLOCAL(SYSTEM.CHANNEL.SYNCQ) PUT(ENABLED) GET(ENABLED)",
        )
        .await;
    }
    define(&rig, "QM1", "DELETE CHANNEL(C)").await;
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_sender_can_be_deleted_straight_after_its_stop() {
    let rig = Rig::uniform("DEFINE QLOCAL(X) USAGE(XMITQ)").await;
    let (channels, name) = (
        member(&rig, "QM1").channels,
        ChannelName::new("OUT").unwrap(),
    );
    let (definition, _partner) = sender("OUT", "SDR", "X");
    define(&rig, "QM1", &definition).await;
    define(&rig, "QM1", "START CHANNEL(OUT)").await;
    let began = Instant::now();
    while !channels.is_active(&name) {
        pause(began).await;
    }
    let anybody = Partner::default();
    let stop = channels.stop_channel(&name, StopMode::Force, StopStatus::Stopped, &anybody);
    // The deletion begins before the sender's task has seen the stop.
    let (stopped, ()) = tokio::join!(biased; stop, define(&rig, "QM1", "DELETE CHANNEL(OUT)"));
    stopped.unwrap();
    rig.stop().await;
}
