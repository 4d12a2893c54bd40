//! A queue that is closed for a command takes no message while that command can still be applied.

use std::collections::BTreeSet;

use ferrymq_admin::commands::plan::{Failure, PlanCall};
use ferrymq_admin::commands::{self, members};
use ferrymq_cluster::queue_managers::{LocalQueueManager, closed_objects};
use ferrymq_messaging::application::Call;
use ferrymq_proto::admin_v1::{ChangeStep, PrepareChangeRequest};
use ferrymq_types::ReasonCode;
use tokio_util::sync::CancellationToken;

use super::rig::{Rig, get, put};

fn first_member(rig: &Rig) -> LocalQueueManager {
    rig.server().queue_managers().all_local().remove(0)
}

async fn step(rig: &Rig, holder: u64, step: ChangeStep, queue: &str) {
    let request = PrepareChangeRequest {
        step: step.into(),
        object: queue.to_owned(),
        holder,
        ..PrepareChangeRequest::default()
    };
    let name = first_member(rig).handle.name().clone();
    members::run_step(rig.server(), &name, &request)
        .await
        .unwrap();
}

async fn is_open(rig: &Rig, queue: &str) -> bool {
    let mut session = rig.session_on("QM1", "ALICE").await;
    let reason = session.call(Call::Put(put(queue, "x"))).await;
    if reason != 0 {
        assert_eq!(reason, ReasonCode::Q_DELETED.get());
        return false;
    }
    let (local, clear) = (first_member(rig), format!("CLEAR QLOCAL({queue})"));
    let answer = Box::pin(commands::run(
        rig.server(),
        &local,
        &clear,
        "rig",
        None,
        None,
    ))
    .await;
    assert!(answer.is_done(), "{answer:?}");
    true
}

#[tokio::test]
async fn regression_a_queue_reopens_only_when_its_last_holder_has_released_it() {
    let rig = Rig::uniform("DEFINE QLOCAL(HELD)").await;
    let other = rig.server().queue_managers().all_local().remove(1);
    // The definitions refuse it, after it has closed the queue on every member.
    let refused = "ALTER QLOCAL(HELD) USAGE(XMITQ) CLUSTER(C)";
    let mut holders = BTreeSet::new();
    // Every order of three steps, each by one of two holders.
    for draw in (0..64_u64).flat_map(|order| [order % 4, order / 4 % 4, order / 16]) {
        let holder = draw / 2;
        if draw % 2 == 0 {
            holders.insert(holder);
            step(&rig, holder, ChangeStep::CloseForChange, "HELD").await;
        } else {
            holders.remove(&holder);
            step(&rig, holder, ChangeStep::Reopen, "HELD").await;
        }
        assert_eq!(is_open(&rig, "HELD").await, holders.is_empty());
        let answer = Box::pin(commands::run(
            rig.server(),
            &other,
            refused,
            "rig",
            None,
            None,
        ))
        .await;
        assert!(!answer.is_done());
        assert_eq!(is_open(&rig, "HELD").await, holders.is_empty());
    }
    rig.stop().await;
}

#[tokio::test]
async fn the_queues_of_a_plan_in_doubt_reopen_after_one_entry_that_refuses_it() {
    let rig = Rig::uniform("DEFINE QLOCAL(A)\nDEFINE QLOCAL(B)").await;
    let (server, local) = (rig.server(), &first_member(&rig));
    for queue in ["A", "B"] {
        step(&rig, 7, ChangeStep::CloseForDeletion, queue).await;
    }
    let seen = server.host().applied();
    Box::pin(closed_objects::fence_and_release(
        server.queue_managers(),
        local,
        7,
    ))
    .await;
    let changes = &local.handle.objects().changes;
    let fences = changes
        .iter()
        .filter(|(key, _)| ["QUEUE(A)", "QUEUE(B)"].contains(&key.to_string().as_str()));
    assert_eq!(BTreeSet::from_iter(fences.map(|(_, it)| it.index)).len(), 1);
    for queue in ["A", "B"] {
        assert!(is_open(&rig, queue).await);
        let call = PlanCall {
            server,
            local,
            commands: &[format!("DELETE QLOCAL({queue})")],
            who: "rig",
            asker: None,
            seen: Some(seen),
        };
        let late = call.apply(&CancellationToken::new()).await;
        assert!(
            matches!(late, Err(Failure::Refused(it)) if it[0].1.reason == ReasonCode::CHANGED_MEANWHILE)
        );
    }
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_plan_is_refused_if_what_it_was_checked_against_changes() {
    let rule =
        |address| format!("SET CHLAUTH(C) TYPE(ADDRESSMAP) ADDRESS('{address}') USERSRC(NOACCESS)");
    let subscribe = "DEFINE SUB(LATE) TOPICOBJ(T) DESTCLAS(MANAGED)";
    for (meanwhile, cause) in [
        (subscribe, "subscriptions"),
        ("ALTER QMGR UNICLUS('')", "members"),
    ] {
        let rig = Rig::uniform("DEFINE TOPIC(T) TOPICSTR('t')\nDEFINE QLOCAL(A)").await;
        let (server, local) = (rig.server(), &first_member(&rig));
        let call = PlanCall {
            server,
            local,
            commands: &[
                "DELETE TOPIC(T)".to_owned(),
                "DELETE QLOCAL(A)".to_owned(),
                rule("192.0.2.1"),
            ],
            who: "rig",
            asker: None,
            seen: None,
        };
        // The plan waits for this lock once it has closed its queue.
        let turn = server.security().rule_changes().await;
        let interfere = async {
            let caller = rig.connect_to("QM1", "ALICE").await.unwrap();
            while caller.get(get("A"), || false).await.is_ok() {
                tokio::task::yield_now().await;
            }
            let other = server.queue_managers().all_local().remove(2);
            let answer =
                Box::pin(commands::run(server, &other, meanwhile, "rig", None, None)).await;
            assert!(answer.is_done(), "{answer:?}");
            drop(turn);
        };
        let abandoned = CancellationToken::new();
        let (result, ()) = tokio::join!(call.apply(&abandoned), Box::pin(interfere));
        assert!(matches!(result, Err(Failure::Refused(it)) if it[0].1.lines[0].contains(cause)));
        assert!(is_open(&rig, "A").await);
        rig.stop().await;
    }
}

async fn run_on(rig: &Rig, member: usize, command: &str, as_plan: bool) -> bool {
    let (server, seen) = (rig.server(), commands::EVERYTHING);
    let local = &server.queue_managers().all_local().remove(member);
    if !as_plan {
        return Box::pin(commands::run(server, local, command, "rig", None, seen))
            .await
            .is_done();
    }
    let call = PlanCall {
        server,
        local,
        commands: &[command.to_owned()],
        who: "rig",
        asker: None,
        seen,
    };
    call.apply(&CancellationToken::new()).await.is_ok()
}

#[tokio::test]
async fn regression_a_deletion_beside_a_join_strands_no_message() {
    let rig = Rig::uniform("").await;
    for round in 0..16 {
        // QM3 joins. The message is on one side, and the deletion comes from the other.
        let (holder, deleter) = [("QM3", 0), ("QM1", 2)][round % 2];
        let queue = format!("Q{round}");
        assert!(run_on(&rig, 0, &format!("DEFINE QLOCAL({queue})"), false).await);
        assert!(run_on(&rig, 2, "ALTER QMGR UNICLUS('')", false).await);
        let mut session = rig.session_on(holder, "ALICE").await;
        assert_eq!(session.call(Call::Put(put(&queue, "x"))).await, 0);
        let join = async {
            for _ in 0..round / 4 * 20 {
                tokio::task::yield_now().await;
            }
            assert!(run_on(&rig, 2, "ALTER QMGR UNICLUS(G)", false).await);
        };
        let delete = format!("DELETE QLOCAL({queue})");
        tokio::join!(
            Box::pin(join),
            Box::pin(run_on(&rig, deleter, &delete, round % 4 > 1))
        );
        let caller = rig.connect_to(holder, "ALICE").await.unwrap();
        assert!(
            matches!(caller.get(get(&queue), || false).await, Ok(Some(_))),
            "round {round}"
        );
    }
    rig.stop().await;
}

#[tokio::test]
async fn a_deletion_that_is_refused_after_its_purge_says_so() {
    let rig = Rig::uniform("DEFINE QLOCAL(A)").await;
    let (local, command) = (first_member(&rig), "DELETE QLOCAL(A) PURGE");
    let mut deletion = Box::pin(commands::run(
        rig.server(),
        &local,
        command,
        "rig",
        None,
        None,
    ));
    let alter = ferrymq_mqsc::parse("ALTER QLOCAL(A) DESCR('x')")
        .unwrap()
        .action()
        .unwrap();
    assert!(futures::FutureExt::now_or_never(&mut deletion).is_none());
    rig.server()
        .queue_managers()
        .alter(local.handle.name(), alter)
        .await
        .unwrap();
    assert!(deletion.await.lines.join(" ").contains("FMQ8312W"));
    rig.stop().await;
}

#[tokio::test]
async fn regression_of_a_new_subscription_and_the_deletion_of_its_topic_only_one_succeeds() {
    let rig = Rig::uniform("").await;
    for round in 0..16 {
        assert!(
            run_on(
                &rig,
                0,
                &format!("DEFINE TOPIC(T{round}) TOPICSTR('t{round}')"),
                false
            )
            .await
        );
        let subscribe =
            format!("DEFINE SUB(S{round}) TOPICOBJ(T{round}) DESTCLAS(MANAGED) SUBSCOPE(QMGR)");
        let delete = async {
            for _ in 0..round / 4 * 100 {
                tokio::task::yield_now().await;
            }
            run_on(&rig, 0, &format!("DELETE TOPIC(T{round})"), round % 2 == 1).await
        };
        let (subscribed, deleted) = tokio::join!(
            Box::pin(run_on(&rig, 1, &subscribe, round % 4 > 1)),
            Box::pin(delete)
        );
        assert_ne!(subscribed, deleted, "round {round}");
    }
    rig.stop().await;
}

#[tokio::test]
async fn the_deletion_of_a_topic_names_the_publications_that_arrived_after_its_check() {
    let rig = Rig::start().await;
    for command in [
        "DEFINE TOPIC(T) TOPICSTR('t')",
        "DEFINE SUB(S) TOPICOBJ(T) DESTCLAS(MANAGED)",
        "DEFINE QALIAS(WAY) TARGTYPE(TOPIC) TARGET(T)",
        "SET AUTHREC OBJTYPE(TOPIC) PROFILE(T) PRINCIPAL('alice') AUTHADD(PUB)",
    ] {
        assert!(run_on(&rig, 0, command, false).await);
    }
    let call = PlanCall {
        server: rig.server(),
        local: &first_member(&rig),
        commands: &[
            "DELETE TOPIC(T)",
            "SET CHLAUTH(C) TYPE(BLOCKUSER) USERLIST('x')",
        ]
        .map(str::to_owned),
        who: "rig",
        asker: None,
        seen: None,
    };
    let (turn, abandoned) = (
        rig.server().security().rule_changes().await,
        CancellationToken::new(),
    );
    let mut plan = Box::pin(call.apply(&abandoned));
    // Each round answers one of the few requests that the plan makes before it waits for the lock.
    for _ in 0..30 {
        assert!(futures::FutureExt::now_or_never(&mut plan).is_none());
        assert!(run_on(&rig, 0, "ALTER QLOCAL(Q) DESCR('x')", false).await);
    }
    let mut session = rig.session("ALICE", false).await;
    assert_eq!(session.call(Call::Put(put("WAY", "x"))).await, 0);
    drop(turn);
    assert!(matches!(plan.await.as_deref(), Ok([remark]) if remark.id == "FMQ8314W"));
    rig.stop().await;
}
