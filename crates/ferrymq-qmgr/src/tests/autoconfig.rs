//! Startup scripts: their definitions are one entry of the log, with the result of running them one by one.

use ferrymq_mqsc::export;
use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::rig::{MEMBERS, Rig, put};
use crate::application::Call;
use crate::autoconfig::runner::{self, Scripts};
use crate::commands::stages::Rules;
use crate::commands::{self, EVERYTHING};
use crate::queue_managers::LocalQueueManager;

fn member(rig: &Rig, index: usize) -> LocalQueueManager {
    rig.server().queue_managers().all_local().remove(index)
}

/// The positions of the refused commands.
async fn run_on(rig: &Rig, index: usize, script: &[&str], is_strict: bool) -> Vec<usize> {
    let (local, commands) = (member(rig, index), script.iter().map(ToString::to_string));
    let rules = Rules {
        is_strict,
        ..Rules::default()
    };
    let run = runner::run(
        rig.server(),
        local.handle.name(),
        Scripts::EachStart,
        commands.collect(),
        rules,
    );
    Box::pin(run).await.unwrap().into_keys().collect()
}

async fn run(rig: &Rig, script: &[&str]) -> Vec<usize> {
    run_on(rig, 0, script, false).await
}

async fn fill(rig: &Rig, index: usize, queue: &str) -> u32 {
    let local = member(rig, index);
    let mut session = rig.session_on(local.handle.name().as_str(), "ALICE").await;
    session.call(Call::Put(put(queue, "x"))).await
}

fn exported(rig: &Rig) -> Vec<String> {
    export(&member(rig, 0).handle.objects())
}

#[tokio::test]
async fn regression_a_script_runs_to_its_end_after_a_stop_was_requested() {
    let rig = Rig::start().await;
    let script = [
        "DEFINE QLOCAL(LATER)",
        "MOVE QLOCAL(PRIVATE) TOQLOCAL(LATER)",
        "DELETE QLOCAL(PRIVATE)",
        "SET CHLAUTH(EVE) TYPE(BLOCKUSER) USERLIST('eve')",
    ];
    rig.server().host().shutdown().cancel();
    assert_eq!(run(&rig, &script).await, [0; 0]);
    rig.stop().await;
}

const GRANTS: [&str; 7] = [
    "DEFINE CHANNEL(NEW) CHLTYPE(SVRCONN) REPLACE",
    "SET AUTHREC OBJTYPE(QUEUE) PROFILE('**') PRINCIPAL('eve') AUTHADD(GET)",
    "REFRESH SECURITY",
    "DELETE SUB(NONE) IGNSTATE(YES)",
    "ALTER QLOCAL(NONE) MAXDEPTH(1)",
    "SET AUTHREC OBJTYPE(QUEUE) PROFILE(PRIVATE) PRINCIPAL('eve') AUTHADD(NONE)",
    "SET CHLAUTH(NEW) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS) ACTION(REPLACE)",
];

#[tokio::test]
async fn regression_grants_and_their_restrictions_are_one_entry_or_none() {
    let rig = Rig::start().await;
    rig.server().host().metadata().wait_newest_commands().await;
    let index = rig.server().host().applied();
    assert_eq!(run_on(&rig, 0, &GRANTS, true).await, [4]);
    assert_eq!(rig.server().host().applied(), index);
    assert_eq!(run(&rig, &GRANTS).await, [4]);
    assert_eq!(rig.server().host().applied(), index + 1);
    assert!(
        member(&rig, 0)
            .handle
            .objects()
            .channel_rules
            .contains_key("NEW")
    );
    rig.stop().await;
}

#[tokio::test]
async fn members_that_start_together_all_apply_their_script() {
    let rig = Rig::uniform("").await;
    for _ in 0..5 {
        let runs = (0..MEMBERS.len()).map(|index| run_on(&rig, index, &GRANTS, false));
        assert_eq!(futures::future::join_all(runs).await, [[4]; 3]);
    }
    rig.stop().await;
}

#[tokio::test]
async fn regression_what_a_move_leaves_behind_is_not_purged() {
    let script = [
        "MOVE QLOCAL(A) TOQLOCAL(B)",
        "CLEAR QLOCAL(A)",
        "DELETE QLOCAL(A) PURGE",
    ];
    for (messages, refused) in [
        (vec![(0, "A")], vec![]),
        (vec![(0, "A"), (0, "A")], vec![0, 2]),
        (vec![(0, "A"), (0, "B")], vec![0, 2]),
        (vec![(1, "A")], vec![2]),
    ] {
        let rig = Rig::uniform("DEFINE QLOCAL(A)\nDEFINE QLOCAL(B) MAXDEPTH(1)").await;
        for (index, queue) in &messages {
            assert_eq!(fill(&rig, *index, queue).await, 0);
        }
        assert_eq!(run(&rig, &script).await, refused, "{messages:?}");
        rig.stop().await;
    }
}

#[tokio::test]
async fn regression_both_queues_of_an_unfinished_move_keep_their_messages() {
    let rig = Rig::start().await;
    for _ in 0..2 {
        assert_eq!(fill(&rig, 0, "PRIVATE").await, 0);
    }
    let mut script = [
        "ALTER QLOCAL(Q) MAXDEPTH(1)",
        "CLEAR QLOCAL(Q)",
        "MOVE QLOCAL(PRIVATE) TOQLOCAL(Q)",
    ];
    assert_eq!(run(&rig, &script).await, [2]);
    assert_eq!(run(&rig, &[]).await, [0; 0]);
    assert_eq!(run(&rig, &["DELETE QLOCAL(PRIVATE) PURGE"]).await, [0]);
    script[0] = "ALTER QLOCAL(Q) MAXDEPTH(2)";
    assert_eq!(run(&rig, &script).await, [0; 0]);
    assert_eq!(rig.drain("Q").await.len(), 2);

    assert_eq!(fill(&rig, 0, "Q").await, 0);
    assert_eq!(run(&rig, &script).await, [0; 0]);
    assert_eq!(rig.drain("Q").await.len(), 0);
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_queue_that_a_script_shares_keeps_the_messages_of_another_member() {
    let rig = Rig::uniform("").await;
    let scripts = [
        "DEFINE QLOCAL(#) REPLACE;DELETE QLOCAL(#)",
        "DEFINE QLOCAL(#) REPLACE;ALTER QLOCAL(#) USAGE(XMITQ)",
        "DEFINE QLOCAL(#) UNIFORM(NO);ALTER QLOCAL(#) UNIFORM(YES);DELETE QLOCAL(#)",
    ];
    for (queue, script) in ["A", "B", "C"].into_iter().zip(scripts) {
        let own = format!("DEFINE QLOCAL({queue}) UNIFORM(NO)");
        assert_eq!(run_on(&rig, 1, &[&own], true).await, [0; 0]);
        assert_eq!(fill(&rig, 1, queue).await, 0);
        let script = script.replace('#', queue);
        let script = Vec::from_iter(script.split(';'));
        assert_eq!(run(&rig, &script).await, [script.len() - 1], "{script:?}");
        let depth = commands::depth(&member(&rig, 1), &queue.parse().unwrap()).await;
        assert_eq!(depth.unwrap(), 1);
    }
    rig.stop().await;
}

#[tokio::test]
async fn a_script_may_display_what_it_then_deletes() {
    let rig = Rig::start().await;
    let script = [
        "DISPLAY QLOCAL(PRIVATE)",
        "DISPLAY QLOCAL(NONE)",
        "START CHANNEL(EVE)",
        "DISPLAY CHANNEL(EVE)",
        "DEFINE SUB(S) TOPICSTR('s') DEST(Q)",
        "DISPLAY SBSTATUS(S)",
        "DELETE SUB(S)",
        "DELETE QLOCAL(PRIVATE)",
        "DELETE CHANNEL(EVE)",
    ];
    assert_eq!(run(&rig, &script).await, [1]);
    rig.stop().await;
}

/// `#` becomes the number of the round.
const COMMANDS: &str = "\
DEFINE QLOCAL(A#)
DEFINE QLOCAL(A#) REPLACE MAXDEPTH(7)
DEFINE QALIAS(A#) TARGET(B#)
DELETE QALIAS(A#)
ALTER QLOCAL(A#) USAGE(XMITQ)
DELETE QLOCAL(A#)
DELETE QLOCAL(A#) IGNSTATE(YES)
DELETE QLOCAL(A#) PURGE
DEFINE QLOCAL(B#) LIKE(A#) REPLACE
ALTER QLOCAL(B#) BOQNAME(A#) BOTHRESH(1)
DELETE QLOCAL(B#)
SET AUTHREC OBJTYPE(QUEUE) PROFILE(A#) PRINCIPAL('eve') AUTHADD(GET)
DELETE AUTHREC OBJTYPE(QUEUE) PROFILE(A#) PRINCIPAL('eve')
DEFINE CHANNEL(C#) CHLTYPE(SDR) CONNAME('localhost(1)') XMITQ(A#) REPLACE
ALTER CHANNEL(C#) CHLTYPE(SDR) XMITQ(B#)
DELETE CHANNEL(C#)
SET CHLAUTH(C#) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)
SET CHLAUTH(C#) TYPE(ADDRESSMAP) ACTION(REMOVEALL)
DEFINE TOPIC(T#) TOPICSTR('t#') REPLACE
DEFINE TOPIC(T#) TOPICSTR('u#') REPLACE
DELETE TOPIC(T#)
DEFINE SUB(S#) TOPICOBJ(T#) DEST(A#) REPLACE
DEFINE SUB(S#) TOPICSTR('s#') DESTCLAS(MANAGED)
ALTER SUB(S#) DEST(B#)
DELETE SUB(S#)";

async fn compare_with_single_commands(rigs: [Rig; 2]) {
    let [planned, single] = &rigs;
    let mut random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    for round in 0..9 {
        let all = COMMANDS.replace('#', &round.to_string());
        let all = Vec::from_iter(all.lines());
        for _ in 0..4 {
            let pick = |_| all[random.next_u32() as usize % all.len()];
            let script = Vec::from_iter((0..10).map(pick));
            let (local, mut refused) = (member(single, 0), Vec::new());
            for (position, command) in script.iter().enumerate() {
                let answer =
                    commands::run(single.server(), &local, command, "rig", None, EVERYTHING);
                if !Box::pin(answer).await.is_done() {
                    refused.push(position);
                }
            }
            assert_eq!(run(planned, &script).await, refused, "{script:#?}");
            if round % 2 == 0 {
                let queue = format!("A{round}");
                assert_eq!(
                    fill(planned, 0, &queue).await,
                    fill(single, 0, &queue).await,
                    "{script:#?}"
                );
            }
        }
    }
    assert_eq!(exported(planned), exported(single));
    for rig in rigs {
        rig.stop().await;
    }
}

#[tokio::test]
async fn a_script_has_the_result_of_its_commands_one_by_one() {
    compare_with_single_commands([Rig::start().await, Rig::start().await]).await;
}

#[tokio::test]
async fn a_script_has_the_result_of_its_commands_one_by_one_in_a_uniform_cluster() {
    compare_with_single_commands([Rig::uniform("").await, Rig::uniform("").await]).await;
}
