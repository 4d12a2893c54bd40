//! Startup scripts: their definitions are one entry of the log, with the result of running them one by one.

mod moves;

use std::collections::BTreeMap;

use ferrymq_admin::autoconfig::runner::{Runner, Scripts};
use ferrymq_admin::commands::stages::{Refusal, Rules};
use ferrymq_admin::commands::{self, EVERYTHING};
use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_messaging::application::Call;
use ferrymq_mqsc::export;
use ferrymq_scripts::is_refused_by_rule;
use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::rig::{MEMBERS, Rig, get, put};

fn member(rig: &Rig, index: usize) -> LocalQueueManager {
    rig.server().queue_managers().all_local().remove(index)
}

/// The positions of the refused commands.
async fn run_on(rig: &Rig, index: usize, script: &[&str], is_strict: bool) -> Vec<usize> {
    refusals(rig, index, script, is_strict)
        .await
        .into_keys()
        .collect()
}

async fn refusals(
    rig: &Rig,
    index: usize,
    script: &[&str],
    is_strict: bool,
) -> BTreeMap<usize, Refusal> {
    let (local, commands) = (member(rig, index), script.iter().map(ToString::to_string));
    let rules = Rules {
        is_strict,
        ..Rules::default()
    };
    let run = Runner::new(
        rig.server(),
        local.handle.name(),
        Scripts::EachStart,
        commands.collect(),
        rules,
    );
    Box::pin(run.unwrap().run(None)).await.unwrap()
}

async fn run(rig: &Rig, script: &[&str]) -> Vec<usize> {
    run_on(rig, 0, script, false).await
}

async fn fill(rig: &Rig, index: usize, queue: &str) -> u32 {
    let local = member(rig, index);
    let mut session = rig.session_on(local.handle.name().as_str(), "ALICE").await;
    session.call(Call::Put(put(queue, "x"))).await
}

async fn depth(rig: &Rig, index: usize, queue: &str) -> Option<u64> {
    commands::depth(&member(rig, index), &queue.parse().unwrap())
        .await
        .ok()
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
        assert_eq!(depth(&rig, 1, queue).await, Some(1));
    }
    assert_eq!(
        run_on(&rig, 1, &["DEFINE QLOCAL(EMPTY) UNIFORM(NO)"], true).await,
        [0; 0]
    );
    assert_eq!(
        run(
            &rig,
            &["DEFINE QLOCAL(EMPTY) REPLACE", "DELETE QLOCAL(EMPTY)"]
        )
        .await,
        [0; 0]
    );
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_script_does_not_delete_a_queue_that_another_member_fills_meanwhile() {
    let rig = Rig::uniform("").await;
    let commands = [
        "DEFINE QLOCAL(A) REPLACE",
        "DELETE QLOCAL(A)",
        "DELETE QLOCAL(PRIVATE)",
        GRANTS[6],
    ];
    // The plan closes its queues, and then waits for this lock.
    let lock = rig.server().security().rule_changes().await;
    let interfere = async {
        let mut session = rig.session_on("QM2", "ALICE").await;
        while session.call(Call::Get(get("PRIVATE"))).await != 2052 {
            tokio::task::yield_now().await;
        }
        assert_eq!(
            run_on(&rig, 1, &["DEFINE QLOCAL(A) UNIFORM(NO)"], true).await,
            [0; 0]
        );
        assert_eq!(fill(&rig, 1, "A").await, 0);
        drop(lock);
    };
    let (refused, ()) = tokio::join!(Box::pin(run(&rig, &commands)), Box::pin(interfere));
    assert_eq!((refused, depth(&rig, 1, "A").await), (vec![1, 2], Some(1)));
    rig.stop().await;
}

/// The second record is refused, because both match `CN=ab`.
const CONFLICT: [&str; 2] = [
    "SET CHLAUTH(BOB) TYPE(SSLPEERMAP) SSLPEER('CN=a*') USERSRC(CHANNEL)",
    "SET CHLAUTH(BOB) TYPE(SSLPEERMAP) SSLPEER('CN=*b') USERSRC(NOACCESS)",
];

#[tokio::test]
async fn regression_no_grant_applies_without_its_restriction_in_any_order() {
    let rig = Rig::uniform(CONFLICT[0]).await;
    let before = exported(&rig);
    for restriction in [
        CONFLICT[1],
        "ALTER CHANNEL(BOD) CHLTYPE(SVRCONN) MCAUSER('few')",
    ] {
        let mut script = [GRANTS[1], "CLEAR QLOCAL(Q)", restriction];
        for step in 0..6 {
            script.swap(step % 2, step % 2 + 1);
            assert!(run(&rig, &script).await.len() >= 2, "{script:?}");
            assert_eq!(exported(&rig), before, "{script:?}");
        }
    }
    rig.stop().await;
}

#[tokio::test]
async fn regression_only_a_queue_manager_that_does_not_serve_may_split_a_grant_from_its_restriction()
 {
    let (single, uniform) = (Rig::start().await, Rig::uniform("").await);
    let split = [GRANTS[1], "CLEAR QLOCAL(Q)", GRANTS[5]];
    assert_eq!(run(&single, &split).await, [0; 0]);
    let before = exported(&uniform);
    assert_eq!(run(&uniform, &split).await, [0, 1, 2]);
    assert_eq!(exported(&uniform), before);
    assert_eq!(run(&uniform, &[split[2], split[1], split[0]]).await, [0; 0]);
    let moved = [
        "MOVE QLOCAL(PRIVATE) TOQLOCAL(Q)",
        "SET AUTHREC OBJTYPE(QUEUE) PROFILE(Q) PRINCIPAL('bob') AUTHRMV(GET)",
    ];
    assert_eq!(run(&uniform, &moved).await, [0, 1]);
    assert_eq!(
        run(&uniform, &["DEFINE QALIAS(IN) TARGET(PRIVATE)"]).await,
        [0; 0]
    );
    for redirected in [
        ["ALTER QALIAS(IN) TARGET(Q)", split[1], moved[1]],
        [
            split[1],
            moved[0],
            "ALTER CHANNEL(BOB) CHLTYPE(SVRCONN) SSLPEER('CN=a')",
        ],
    ] {
        assert_eq!(
            run(&uniform, &redirected).await,
            [0, 1, 2],
            "{redirected:?}"
        );
    }
    let renewed = [
        "DELETE QLOCAL(PRIVATE) PURGE",
        "DEFINE QLOCAL(PRIVATE)",
        GRANTS[5],
    ];
    assert_eq!(run(&uniform, &renewed).await, [0; 0]);
    // Now it changes nothing.
    assert_eq!(run(&uniform, &split).await, [0; 0]);
    single.stop().await;
    uniform.stop().await;
}

#[tokio::test]
async fn regression_a_cancelled_script_leaves_no_channel_half_way() {
    let rig = Rig::start().await;
    let sender =
        |name| format!("DEFINE CHANNEL({name}) CHLTYPE(SDR) CONNAME('localhost(1)') XMITQ(X)");
    let earlier = [
        "STOP CHANNEL(EVE)",
        "DEFINE CHANNEL(ENDED) CHLTYPE(RCVR)",
        &sender("OLD"),
    ];
    assert_eq!(run(&rig, &earlier).await, [0; 0]);
    let unfinished = [
        "STOP CHANNEL(BOB)",
        "STOP CHANNEL(EVE) IGNSTATE(YES)",
        "CLEAR QLOCAL(NONE)",
    ];
    assert_eq!(run_on(&rig, 0, &unfinished, true).await, [2]);
    let script = [
        "ALTER CHANNEL(BOD) CHLTYPE(SVRCONN) MCAUSER('few')",
        GRANTS[1],
        &sender("NEW"),
        "STOP CHANNEL(OLD)",
        "START CHANNEL(NEW)",
        "START CHANNEL(EVE)",
        "STOP CHANNEL(ALICE)",
        "STOP CHANNEL(ENDED)",
        "START CHANNEL(ALICE)",
        "START CHANNEL(BOB)",
    ];
    assert_eq!(run(&rig, &script).await, Vec::from_iter(0..7));
    let is_stopped = |name: &str| member(&rig, 0).channels.is_stopped(&name.parse().unwrap());
    assert_eq!(
        ["ALICE", "BOB", "OLD", "EVE", "ENDED"].map(is_stopped),
        [false, false, false, true, true]
    );
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_cancelled_script_stops_a_sender_unless_it_would_have_changed_a_route() {
    let rig = Rig::start().await;
    let route = [
        "DEFINE QLOCAL(X) USAGE(XMITQ) TRIGDATA(OUT) REPLACE",
        "DEFINE QREMOTE(R) RNAME(R) RQMNAME(FAR) XMITQ(X) REPLACE",
        "DEFINE QALIAS(A) TARGQ(R) CLUSTER(' ') REPLACE",
        "DEFINE CHANNEL(OUT) CHLTYPE(SDR) CONNAME('localhost(1)') XMITQ(X) REPLACE",
    ];
    assert_eq!(run(&rig, &route).await, [0; 0]);
    assert_eq!(
        run(&rig, &["DEFINE SUB(S) TOPICSTR('s') DEST(R)"]).await,
        [0; 0]
    );
    for (change, stops) in [
        ("ALTER QREMOTE(R) XMITQ(Y)", false),
        ("ALTER QALIAS(A) TARGQ(Q)", false),
        ("ALTER QLOCAL(X) TRIGDATA(OTHER)", false),
        ("ALTER QMGR DEFXMITQ(Y)", false),
        ("DELETE QREMOTE(R)", false),
        ("DEFINE CHANNEL(OTHER) CHLTYPE(SVR) XMITQ(X)", false),
        ("DEFINE QREMOTE(R) RNAME(R) RQMNAME(FAR) REPLACE", false),
        ("ALTER SUB(S) DEST(Q)", false),
        ("DEFINE QALIAS(NEW) TARGET(Q)", true),
    ] {
        let rest = [
            "STOP CHANNEL(OUT)",
            change,
            GRANTS[1],
            "ALTER CHANNEL(BOD) CHLTYPE(SVRCONN) MCAUSER('few')",
        ];
        let refused = run(&rig, &[route, rest].concat()).await;
        let is_stopped = member(&rig, 0).channels.is_stopped(&"OUT".parse().unwrap());
        assert_eq!(
            (is_stopped, refused.len()),
            (stops, 8 - usize::from(stops)),
            "{change}"
        );
    }
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_revocation_applies_although_another_restriction_fails() {
    let rig = Rig::start().await;
    let script = [
        "ALTER CHANNEL(BOD) CHLTYPE(SVRCONN) MCAUSER('few')",
        "DEFINE QLOCAL(PRIVATE) REPLACE MAXDEPTH(9)",
        "SET AUTHREC OBJTYPE(QUEUE) PROFILE(PRIVATE) PRINCIPAL('alice') AUTHADD(NONE)",
    ];
    assert_eq!(run(&rig, &script).await, [0, 1]);
    assert_eq!(fill(&rig, 0, "PRIVATE").await, 2035);
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_queue_that_stays_keeps_the_record_that_closes_it() {
    let rig = Rig::start().await;
    assert_eq!(run(&rig, &[GRANTS[1], GRANTS[5]]).await, [0; 0]);
    assert_eq!(fill(&rig, 0, "PRIVATE").await, 0);
    let before = exported(&rig);
    let mut script = [
        "DELETE QLOCAL(PRIVATE)",
        "DELETE AUTHREC OBJTYPE(QUEUE) PROFILE(PRIVATE) PRINCIPAL('eve')",
    ];
    for _ in 0..2 {
        assert_eq!(run(&rig, &script).await, [0, 1]);
        assert_eq!(exported(&rig), before);
        script.reverse();
    }
    // The rehearsal does not foresee that the MOVE fails.
    let moved = ["MOVE QLOCAL(PRIVATE) TOQLOCAL(NONE)", script[0], script[1]];
    assert_eq!(run(&rig, &moved).await, [0, 1, 2]);
    assert_eq!(exported(&rig), before);
    assert_eq!(rig.drain("PRIVATE").await.len(), 1);
    assert_eq!(run(&rig, &[script[1], script[0]]).await, [0; 0]);
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_grant_for_an_alias_waits_until_the_queue_of_that_name_is_deleted() {
    let rig =
        Rig::uniform("ALTER QMGR AUTHREC(ENABLED)\nDEFINE QLOCAL(OLD)\nDEFINE QLOCAL(NEXT)").await;
    let (before, alias) = (exported(&rig), "DEFINE QALIAS(OLD) TARGET(NEXT)");
    assert_eq!(
        run(&rig, &[GRANTS[1], "DELETE QLOCAL(OLD) PURGE", alias]).await,
        [0, 1, 2]
    );
    assert_eq!(exported(&rig), before);
    let rename = [
        GRANTS[1],
        "MOVE QLOCAL(OLD) TOQLOCAL(NEXT)",
        "DELETE QLOCAL(OLD)",
        alias,
    ];
    assert_eq!(run(&rig, &rename).await, [0; 0]);
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_single_copy_does_not_serve_a_queue_with_the_grant_of_its_alias() {
    let rig = Rig::start().await;
    assert_eq!(
        run(&rig, &["DEFINE QLOCAL(FULL) MAXDEPTH(0)"]).await,
        [0; 0]
    );
    assert_eq!(fill(&rig, 0, "PRIVATE").await, 0);
    let script = [
        GRANTS[1],
        "MOVE QLOCAL(PRIVATE) TOQLOCAL(FULL)",
        "DELETE QLOCAL(PRIVATE)",
        "DEFINE QALIAS(PRIVATE) TARGET(Q)",
    ];
    assert!(
        failed_start(&rig, &script)
            .await
            .contains("MOVE QLOCAL('PRIVATE')")
    );
    rig.stop().await;
}

async fn failed_start(rig: &Rig, script: &[&str]) -> String {
    let (local, commands) = (
        member(rig, 0),
        script.iter().map(ToString::to_string).collect(),
    );
    let runner = Runner::new(
        rig.server(),
        local.handle.name(),
        Scripts::EachStart,
        commands,
        Rules::default(),
    );
    Box::pin(runner.unwrap().run(None))
        .await
        .unwrap_err()
        .to_string()
}

#[tokio::test]
async fn a_channel_that_cannot_be_deleted_gets_no_new_messages() {
    let rig = Rig::start().await;
    let partner = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = partner.local_addr().unwrap().port();
    let sender = format!("DEFINE CHANNEL(OUT) CHLTYPE(SDR) CONNAME('127.0.0.1({port})') XMITQ(X)");
    let [same, other] =
        ["s", "t"].map(|it| format!("DEFINE SUB({it}) TOPICSTR('{it}') DEST(Q) DESTQMGR(X)"));
    assert_eq!(
        run(
            &rig,
            &[
                "DEFINE QLOCAL(X) USAGE(XMITQ)",
                &sender,
                &same,
                "START CHANNEL(OUT)"
            ]
        )
        .await,
        [0; 0]
    );
    // The running channel cannot be deleted.
    let (clear, delete) = ("CLEAR QLOCAL(Q)", "DELETE CHANNEL(OUT)");
    assert_eq!(
        run(
            &rig,
            &["DELETE SUB(S)", clear, delete, &same, clear, &other]
        )
        .await,
        [2, 3, 4, 5]
    );
    // It sends while the scripts of a single copy run, so these are cancelled.
    assert_eq!(run(&rig, &[&other, clear, delete]).await, [0, 1, 2]);
    assert_eq!(
        run(&rig, &["MOVE QLOCAL(GONE) TOQLOCAL(X)", clear, delete]).await,
        [0, 1, 2]
    );
    rig.stop().await;
}

#[tokio::test]
async fn an_alter_may_make_up_for_a_define_that_finds_its_object() {
    let rig = Rig::start().await;
    assert_eq!(
        run(&rig, &[GRANTS[0], "DEFINE QALIAS(IN) TARGET(PRIVATE)"]).await,
        [0; 0]
    );
    let script = [
        "DEFINE CHANNEL(NEW) CHLTYPE(SVRCONN) MCAUSER('few')",
        "ALTER CHANNEL(NEW) CHLTYPE(SVRCONN) MCAUSER('few')",
        "DEFINE QALIAS(IN) TARGET(Q)",
        "ALTER QALIAS(IN) TARGET(Q)",
        GRANTS[1],
    ];
    assert_eq!(run(&rig, &script).await, [0, 2]);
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
    assert_eq!(run(&rig, &script).await, [0; 0]);
    rig.stop().await;
}

#[tokio::test]
async fn regression_harmless_lines_do_not_end_a_strict_script() {
    let rig = Rig::start().await;
    let script = [
        "DISPLAY CHSTATUS(*)",
        "DEFINE LISTENER(L) TRPTYPE(TCP) PORT(1)",
        "START LISTENER(L)",
        "START SERVICE(S)",
        "DELETE QLOCAL(PAY.IN) IGNSTATE(YES)",
        "DEFINE QLOCAL(PAY.IN)",
    ];
    assert_eq!(run_on(&rig, 0, &script, true).await, [0; 0]);
    assert_eq!(depth(&rig, 0, "PAY.IN").await, Some(0));
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_channel_is_defined_although_a_later_line_gives_it_another_type() {
    let rig = Rig::start().await;
    let script = ["CLUSRCVR", "CLUSSDR"].map(|it| {
        format!("DEFINE CHANNEL(TO.A) CHLTYPE({it}) CONNAME('localhost(1)') CLUSTER(C) REPLACE")
    });
    assert_eq!(run(&rig, &[&script[0], &script[1]]).await, [1]);
    assert!(exported(&rig).iter().any(|it| it.contains("TO.A")));
    rig.stop().await;
}

#[tokio::test]
async fn a_failure_refuses_the_earlier_commands_of_its_plan_only_if_they_are_unsafe_alone() {
    let rig = Rig::start().await;
    assert_eq!(fill(&rig, 0, "PRIVATE").await, 0);
    let block = "SET CHLAUTH(NEW) TYPE(BLOCKUSER) USERLIST('eve')";
    for (first, refused) in [
        ("DEFINE QLOCAL(FIRST)", vec![1, 2]),
        (GRANTS[0], vec![0, 1, 2]),
    ] {
        assert_eq!(
            run(&rig, &[first, "DELETE QLOCAL(PRIVATE)", block]).await,
            refused
        );
    }
    assert!(!exported(&rig).iter().any(|it| it.contains("'NEW'")));
    assert_eq!(depth(&rig, 0, "FIRST").await, Some(0));
    rig.stop().await;
}

/// `#` becomes the number of the round.
const COMMANDS: &str = "\
DEFINE QLOCAL(A#)
DEFINE QLOCAL(A#) REPLACE MAXDEPTH(7)
DEFINE QLOCAL(A#) UNIFORM(NO)
DEFINE QLOCAL(A#) REPLACE USAGE(XMITQ)
ALTER QLOCAL(A#) UNIFORM(YES)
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

/// The commands that the rule refuses or that are cancelled are left out of the single ones.
async fn compare_with_single_commands(rigs: [Rig; 2]) {
    let mut done = 0;
    let [planned, single] = &rigs;
    let mut random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    for round in 0..9 {
        let all = COMMANDS.replace('#', &round.to_string());
        let all = Vec::from_iter(all.lines());
        let (queue, other) = (
            format!("A{round}"),
            planned.server().queue_managers().all_local().len() - 1,
        );
        // In a uniform cluster, another member may have the queue first, as its own.
        for rig in rigs.iter().filter(|_| round % 3 > 0) {
            assert_eq!(
                run_on(
                    rig,
                    other,
                    &[&format!("DEFINE QLOCAL({queue}) UNIFORM(NO)")],
                    true
                )
                .await,
                [0; 0]
            );
            if round % 3 == 2 {
                assert_eq!(fill(rig, other, &queue).await, 0);
            }
        }
        for _ in 0..4 {
            let pick = |_| all[random.next_u32() as usize % all.len()];
            let script = Vec::from_iter((0..10).map(pick));
            let (local, mut refused) = (member(single, 0), Vec::new());
            let found = refusals(planned, 0, &script, false).await;
            let cancelled = found
                .iter()
                .find(|(_, it)| it.lines[0].starts_with("FMQ9111E"));
            let end = cancelled.map_or(script.len(), |(position, _)| *position);
            for (position, command) in script[..end].iter().enumerate() {
                if found
                    .get(&position)
                    .is_some_and(|it| is_refused_by_rule(&it.lines))
                {
                    assert!(found.values().any(|it| !is_refused_by_rule(&it.lines)));
                    refused.push(position);
                    continue;
                }
                let answer =
                    commands::run(single.server(), &local, command, "rig", None, EVERYTHING);
                if !Box::pin(answer).await.is_done() {
                    refused.push(position);
                }
            }
            refused.extend(end..script.len());
            done += script.len() - refused.len();
            assert_eq!(Vec::from_iter(found.into_keys()), refused, "{script:#?}");
            assert_eq!(
                depth(planned, other, &queue).await,
                depth(single, other, &queue).await,
                "{script:#?}"
            );
            if round % 2 == 0 {
                assert_eq!(
                    fill(planned, 0, &queue).await,
                    fill(single, 0, &queue).await,
                    "{script:#?}"
                );
            }
        }
    }
    assert_eq!(exported(planned), exported(single));
    assert!(done > 60, "{done}");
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
