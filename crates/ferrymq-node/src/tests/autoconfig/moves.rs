//! A `MOVE` in a startup script, and the purges around it.

use ferrymq_admin::commands::run_all;

use super::{Rig, depth, exported, failed_start, fill, member, refusals, run};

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
async fn regression_no_purge_follows_a_move_with_a_misspelt_source() {
    let rig = Rig::start().await;
    assert_eq!(fill(&rig, 0, "PRIVATE").await, 0);
    let script = [
        "MOVE QLOCAL(PRIVAT) TOQLOCAL(Q)",
        "CLEAR QLOCAL(PRIVATE)",
        "DELETE QLOCAL(PRIVATE) PURGE",
    ];
    // The second time, the target is not empty.
    for _ in 0..2 {
        assert_eq!(run(&rig, &script).await, [0, 1, 2]);
        assert_eq!(depth(&rig, 0, "PRIVATE").await, Some(1));
        assert_eq!(fill(&rig, 0, "Q").await, 0);
    }
    let finished = [
        "MOVE QLOCAL(OLD) TOQLOCAL(Q)",
        "DELETE QLOCAL(OLD) PURGE",
        script[1],
    ];
    assert_eq!(run(&rig, &finished).await, [0, 1]);
    assert_eq!(depth(&rig, 0, "PRIVATE").await, Some(0));
    rig.stop().await;
}

#[tokio::test]
async fn regression_the_queue_behind_the_alias_of_an_unfinished_move_keeps_its_messages() {
    let rig = Rig::start().await;
    for _ in 0..2 {
        assert_eq!(fill(&rig, 0, "PRIVATE").await, 0);
    }
    let mut script = [
        "ALTER QLOCAL(Q) MAXDEPTH(1)",
        "CLEAR QLOCAL(Q)",
        "DEFINE QALIAS(VIA) TARGET(Q) REPLACE",
        "MOVE QLOCAL(PRIVATE) TOQLOCAL(VIA) TYPE(ADD)",
        "DELETE QALIAS(VIA)",
    ];
    assert_eq!(run(&rig, &script).await, [3, 4]);
    // The message that stays must not get new readers.
    let opening = refusals(
        &rig,
        0,
        &[script[1], "DEFINE CHANNEL(SHOP) CHLTYPE(SVRCONN)"],
        false,
    )
    .await;
    assert!(
        opening[&1].lines[0]
            .contains("cannot purge Q, and messages could then reach unintended readers")
    );
    script[0] = "ALTER QLOCAL(Q) MAXDEPTH(2)";
    for expected in [2, 0] {
        assert_eq!(run(&rig, &script).await, [0; 0]);
        assert_eq!(depth(&rig, 0, "Q").await, Some(expected));
    }
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_move_or_clear_names_the_queue_that_is_not_local() {
    let rig = Rig::start().await;
    assert_eq!(run(&rig, &["DEFINE QALIAS(VIA) TARGET(Q)"]).await, [0; 0]);
    for command in [
        "CLEAR QLOCAL(VIA)",
        "MOVE QLOCAL(VIA) TOQLOCAL(Q)",
        "MOVE QLOCAL(Q) TOQLOCAL(VIA)",
    ] {
        assert_eq!(
            refusals(&rig, 0, &[command], false).await[&0].lines,
            ["AMQ8151E: FerryMQ object VIA has a different type: QALIAS. Name a local queue."],
            "{command}"
        );
    }
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_source_that_is_filled_again_is_not_opened_without_its_purge() {
    let rig = Rig::start().await;
    assert_eq!(fill(&rig, 0, "PRIVATE").await, 0);
    let (clear, grant) = (
        "CLEAR QLOCAL(FAILED)",
        "SET AUTHREC OBJTYPE(QUEUE) PROFILE(FAILED) PRINCIPAL('bob') AUTHADD(GET)",
    );
    let (drain, refill) = (
        "MOVE QLOCAL(FAILED) TOQLOCAL(Q)",
        "MOVE QLOCAL(PRIVATE) TOQLOCAL(FAILED)",
    );
    let refused = refusals(&rig, 0, &[drain, refill, clear, grant], false).await;
    assert!(refused[&3].lines[0].contains("cannot purge FAILED"));
    // Only the second CLEAR is skipped, and it has nothing to discard.
    assert_eq!(
        run(&rig, &[refill, clear, drain, clear, grant]).await,
        [0; 0]
    );
    assert_eq!(depth(&rig, 0, "Q").await, Some(0));
    rig.stop().await;
}

#[tokio::test]
async fn an_unfinished_move_is_expected_to_empty_its_source() {
    let rig = Rig::start().await;
    for queue in ["PRIVATE", "PRIVATE", "FAILED"] {
        assert_eq!(fill(&rig, 0, queue).await, 0);
    }
    let script = [
        "ALTER QLOCAL(Q) MAXDEPTH(2)",
        "MOVE QLOCAL(PRIVATE) TOQLOCAL(Q)",
        "MOVE QLOCAL(FAILED) TOQLOCAL(PRIVATE)",
        "CLEAR QLOCAL(FAILED)",
        "DEFINE CHANNEL(SHOP) CHLTYPE(SVRCONN)",
    ];
    assert_eq!(
        run(&rig, &["ALTER QLOCAL(Q) MAXDEPTH(1)", script[1]]).await,
        [1]
    );
    assert_eq!(run(&rig, &script).await, [0; 0]);
    assert_eq!(depth(&rig, 0, "PRIVATE").await, Some(1));
    rig.stop().await;
}

const GRANT: &str = "SET AUTHREC OBJTYPE(QUEUE) PROFILE(A) PRINCIPAL('eve') AUTHADD(GET)";

/// A uniform cluster, with a message on `A` for each of the `holders`. `B` has room for one.
async fn with_messages(holders: &[usize]) -> Rig {
    let rig = Rig::uniform("DEFINE QLOCAL(A)\nDEFINE QLOCAL(B) MAXDEPTH(1)").await;
    for index in holders {
        assert_eq!(fill(&rig, *index, "A").await, 0);
    }
    rig
}

async fn request(rig: &Rig, script: &[String]) -> Vec<ferrymq_mqsc::Answer> {
    let local = member(rig, 0);
    Box::pin(run_all(rig.server(), &local, script, "test", None, None)).await
}

fn is_granted(rig: &Rig) -> bool {
    exported(rig)
        .iter()
        .any(|it| it.contains("PRINCIPAL('eve')"))
}

#[tokio::test]
async fn regression_what_a_move_leaves_behind_gets_no_new_reader() {
    for (holders, source, grants) in [
        (vec![0], "A", true),
        (vec![], "TYPO", false),
        (vec![0, 0], "A", false),
        (vec![1], "A", false),
        (vec![0], "TYPO", false),
    ] {
        let first = format!("MOVE QLOCAL({source}) TOQLOCAL(B)");
        let script = [
            first.as_str(),
            "CLEAR QLOCAL(A)",
            GRANT,
            "DEFINE QLOCAL(LAST)",
        ];
        for is_request in [false, true] {
            let rig = with_messages(&holders).await;
            if is_request {
                let script = script.map(str::to_owned);
                let answers = request(&rig, &script).await;
                assert_eq!(answers[2].is_done(), grants);
            } else {
                // The second start continues the MOVE.
                for _ in 0..2 {
                    assert_eq!(run(&rig, &script).await.contains(&2), !grants);
                }
            }
            assert_eq!(
                (is_granted(&rig), depth(&rig, 0, "LAST").await),
                (grants, grants.then_some(0)),
                "{holders:?} {source} {is_request}"
            );
            rig.stop().await;
        }
    }
}

#[tokio::test]
async fn regression_neither_queue_of_an_unfinished_move_is_opened_without_its_purge() {
    let (rig, drain, clear) = (
        with_messages(&[0, 0]).await,
        "MOVE QLOCAL(A) TOQLOCAL(B)",
        "CLEAR QLOCAL(A)",
    );
    assert_eq!(run(&rig, &[drain, GRANT]).await, [0, 1]);
    for is_strict in [false, true] {
        let refused = refusals(
            &rig,
            0,
            &["CLEAR QLOCAL(B)", &GRANT.replace("(A)", "(B)")],
            is_strict,
        )
        .await;
        assert!(refused[&1].lines[0].contains("cannot purge B"));
        assert!(!is_granted(&rig));
    }
    assert_eq!(
        run(
            &rig,
            &[
                "ALTER QLOCAL(B) MAXDEPTH(2)",
                "CLEAR QLOCAL(B)",
                drain,
                clear,
                GRANT
            ]
        )
        .await,
        [0; 0]
    );
    assert_eq!(
        (is_granted(&rig), depth(&rig, 0, "B").await),
        (true, Some(2))
    );
    rig.stop().await;
}

#[tokio::test]
async fn a_clear_that_leaves_messages_on_other_members_counts_as_failed() {
    let rig = with_messages(&[1]).await;
    assert_eq!(
        run(
            &rig,
            &[
                "CLEAR QLOCAL(A)",
                "DEFINE CHANNEL(SHOP) CHLTYPE(SVRCONN)",
                GRANT
            ]
        )
        .await,
        [1, 2]
    );
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_request_does_not_open_a_queue_that_it_could_not_delete() {
    for (holders, grants) in [(vec![], true), (vec![0], false), (vec![1], false)] {
        let rig = with_messages(&holders).await;
        let script = ["DELETE QLOCAL(A)", "DEFINE QLOCAL(A)", GRANT].map(str::to_owned);
        request(&rig, &script).await;
        assert_eq!(is_granted(&rig), grants, "{holders:?}");
        rig.stop().await;
    }
}

#[tokio::test]
async fn regression_a_queue_that_is_opened_early_is_not_served_until_it_is_emptied() {
    let rig = Rig::uniform("DEFINE QLOCAL(A) UNIFORM(NO)\nDEFINE QLOCAL(B)").await;
    assert_eq!([fill(&rig, 0, "A").await, fill(&rig, 0, "B").await], [0, 0]);
    // The second start finds the grant in the definitions.
    for _ in 0..2 {
        let error = failed_start(&rig, &[GRANT, "MOVE QLOCAL(A) TOQLOCAL(B)"]).await;
        assert!(error.contains("must not serve"), "{error}");
    }
    assert_eq!(
        run(&rig, &[GRANT, "MOVE QLOCAL(A) TOQLOCAL(B) TYPE(ADD)"]).await,
        [0; 0]
    );
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_request_refuses_an_early_grant_after_a_failed_suspension() {
    let rig = Rig::uniform("DEFINE QLOCAL(A)\nDEFINE CHANNEL(SHOP) CHLTYPE(SVRCONN)").await;
    for (suspension, grants) in [
        ("STOP CHANNEL(SOHP)", false),
        ("ALTER QLOCAL(TYPO) GET(DISABLED)", false),
        ("ALTER QLOCAL(A) GET(DISABLED)", true),
    ] {
        assert_eq!(fill(&rig, 0, "A").await, 0);
        let script = [suspension, GRANT, "CLEAR QLOCAL(A)"].map(str::to_owned);
        request(&rig, &script).await;
        assert_eq!(
            (is_granted(&rig), depth(&rig, 0, "A").await == Some(0)),
            (grants, grants),
            "{suspension}"
        );
    }
    rig.stop().await;
}

#[tokio::test]
async fn regression_a_request_recreates_a_sender_after_its_clear_and_answers_as_written() {
    let rig = Rig::uniform(
        "DEFINE QLOCAL(X) USAGE(XMITQ) TRIGGER\nDEFINE QREMOTE(R) RNAME(R) RQMNAME(X)",
    )
    .await;
    assert_eq!(fill(&rig, 0, "R").await, 0);
    let define =
        |port| format!("DEFINE CHANNEL(OUT) CHLTYPE(SDR) CONNAME('127.0.0.1({port})') XMITQ(X)");
    assert!(request(&rig, &[define(1)]).await[0].is_done());
    let script = [
        "STOP CHANNEL(OUT)",
        "DELETE CHANNEL(OUT)",
        &define(2),
        "CLEAR QLOCAL(X)",
    ]
    .map(str::to_owned);
    let answers = request(&rig, &script).await;
    let ids = Vec::from_iter(
        answers
            .iter()
            .map(|it| it.lines[0].split(':').next().unwrap()),
    );
    assert_eq!(ids, ["AMQ8019I", "AMQ8015I", "AMQ8014I", "AMQ8022I"]);
    rig.stop().await;
}
