//! An application names a queue while it may, and the name is closed and redefined before the message or its report gets there.
#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

use ferrymq_tests::command_line::{assert_has, text};
use ferrymq_tests::traffic::{described, put_to, subscribe_to};
use ferrymq_types::{DeadLetterHeader, MessageDescriptor, ReasonCode, Timestamp};

use super::installation::Installation;

const DEAD: &str = "DEAD.LETTER.QUEUE";

/// `MQRO_COD_WITH_FULL_DATA`.
const DELIVERY_REPORT: u32 = 0x3800;

/// `MQRO_EXCEPTION_WITH_FULL_DATA`.
const EXCEPTION_REPORT: u32 = 0x0700_0000;

const CLOSE: &str = "SET AUTHREC PROFILE(OUT) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(NONE)";

/// The user `app` has no record of its own.
const GRANT: &str = "SET AUTHREC PROFILE(OUT) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(PUT)";

const VAULT: &str = "DEFINE QLOCAL(VAULT)
    SET AUTHREC PROFILE(VAULT) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(NONE)";

fn started(command: &str, count: usize) -> Installation {
    let mut ours = Installation::create(command, count);
    ours.expect_logged(&["AMQ9527W", "AMQ9544W"]);
    ours.start();
    ours.mqsc(1, VAULT);
    ours
}

#[track_caller]
fn assert_retry_is_refused(at: &Installation) {
    let output = at.run_as("admin", &["dlq", "retry", DEAD, "--all", "-m", "QM1"]);
    let output = text(&output.stdout);
    assert_has(&output, "Moved 0 of");
    assert_has(&output, "refused with MQRC_NOT_AUTHORIZED");
}

#[test]
fn regression_a_message_on_its_way_to_a_member_does_not_enter_a_name_that_was_closed_meanwhile() {
    let ours = started("ferrymq init ours --uniform", 2);
    ours.mqsc(2, "STOP CHANNEL(UC.QM1)");
    for queue in ["OUT@QM1", "OPEN@QM1"] {
        ours.app(&format!("put {queue} {queue} --persistent -m QM2"));
    }
    let define = "DEFINE QALIAS(OUT) TARGET(VAULT)\nDEFINE QLOCAL(OPEN) UNIFORM(NO)";
    ours.mqsc(1, &format!("{CLOSE}\n{define}"));
    ours.mqsc(2, "START CHANNEL(UC.QM1)");

    assert_eq!(ours.app("get OPEN --wait 60s -m QM1"), "OPEN@QM1");
    ours.wait_depth(1, DEAD, 1);
    assert_retry_is_refused(&ours);

    ours.mqsc(1, GRANT);
    ours.admin(&format!("dlq retry {DEAD} --all -m QM1"));
    assert_eq!(ours.admin("get VAULT -m QM1"), "OUT@QM1");
}

#[test]
fn regression_another_members_definition_covers_a_redefined_target_only_while_it_is_open() {
    let mut ours = started("ferrymq init ours --uniform", 2);
    ours.mqsc(2, "STOP CHANNEL(UC.QM1)");
    let cases = [
        ("KEPT", "ALTER QREMOTE(VIA.KEPT) DESCR('Changed')"),
        ("ALIASED", "DEFINE QALIAS(A) TARGET(VIA.ALIASED)"),
        ("DELETED", "DELETE QREMOTE(VIA.DELETED)"),
        ("MOVED", "ALTER QREMOTE(VIA.MOVED) RNAME(ORDERS)"),
        ("CLOSED", ""),
        ("SUB", ""),
        ("NOSUB", "DELETE SUB(NOSUB)"),
    ];
    for (queue, change) in cases {
        if queue.ends_with("SUB") {
            let to = format!("DEST({queue}) DESTQMGR(QM1)");
            ours.mqsc(2, &format!("DEFINE SUB({queue}) TOPICSTR({queue}) {to}"));
            ours.app(&format!("pub {queue} {queue} --persistent -m QM2"));
        } else {
            let to = format!("RNAME({queue}) RQMNAME(QM1)");
            ours.mqsc(2, &format!("DEFINE QREMOTE(VIA.{queue}) UNIFORM(NO) {to}"));
            // `**` matches the target too, so it would not count.
            ours.mqsc(2, &GRANT.replace("OUT", &format!("VIA.{queue}")));
            ours.app(&format!("put VIA.{queue} {queue} --persistent -m QM2"));
        }
        let close = CLOSE.replace("OUT", queue);
        ours.mqsc(2, &format!("{close}\n{change}"));
        ours.mqsc(
            1,
            &format!("DEFINE QALIAS({queue}) UNIFORM(NO) TARGET(VAULT)"),
        );
    }
    for queue in ["VIA.ALIASED", "VIA.CLOSED"] {
        ours.mqsc(
            1,
            &GRANT.replace("OUT", queue).replace("AUTHADD", "AUTHRMV"),
        );
    }
    ours.mqsc(1, &GRANT.replace("OUT", "A"));
    // A queue manager that has just started knows the other's definitions too.
    ours.kill();
    ours.start();
    ours.mqsc(2, "START CHANNEL(UC.QM1)");
    ours.wait_depth(1, DEAD, 4);
    for queue in ["KEPT", "ALIASED", "SUB"] {
        assert_eq!(ours.admin("get VAULT --wait 60s -m QM1"), queue);
    }
    assert_retry_is_refused(&ours);

    ours.mqsc(2, "ALTER QREMOTE(VIA.MOVED) RNAME(MOVED)");
    // QM1 has applied the command above once its own is done.
    ours.mqsc(1, "ALTER QLOCAL(VAULT) DESCR('Closed')");
    let retried = ours.run_as("admin", &["dlq", "retry", DEAD, "--all", "-m", "QM1"]);
    assert_has(&text(&retried.stdout), "Moved 1 of 4");
    assert_eq!(ours.admin("get VAULT -m QM1"), "MOVED");
}

#[test]
fn regression_a_retry_needs_the_putters_authority_for_a_replaced_queue() {
    let revocations = [
        CLOSE,
        "SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) GROUP('Applications') AUTHRMV(PUT)",
        "DELETE AUTHREC PROFILE('**') OBJTYPE(QUEUE) GROUP('Applications')",
    ];
    for revoke in revocations {
        let mut ours = started("ferrymq init ours", 1);
        ours.mqsc(
            1,
            "DEFINE QLOCAL(OUT) BOTHRESH(1)
             SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) GROUP('Others') AUTHADD(PUT)",
        );
        ours.app("put OUT payment --persistent");
        ours.app("get OUT --rollback");
        ours.wait_depth(1, DEAD, 1);
        let define = "DEFINE QALIAS(OUT) TARGET(VAULT)";
        ours.mqsc(1, &format!("DELETE QLOCAL(OUT)\n{revoke}\n{define}"));
        assert_retry_is_refused(&ours);

        // The dead letter keeps the putter's groups through a restart.
        ours.kill();
        ours.start();
        ours.mqsc(1, GRANT);
        ours.admin(&format!("dlq retry {DEAD} --all"));
        assert_eq!(ours.admin("get VAULT"), "payment", "{revoke}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_a_report_does_not_enter_a_name_that_was_closed_since_the_put() {
    let ours = started("ferrymq init ours --uniform", 2);
    ours.mqsc(2, "DEFINE QLOCAL(THERE) UNIFORM(NO)");
    ours.mqsc(
        1,
        "DEFINE QLOCAL(HERE) UNIFORM(NO)
         DEFINE QLOCAL(COPIES)
         DEFINE QALIAS(NEWS) TARGTYPE(TOPIC) TARGET(NEWS)
         DEFINE TOPIC(NEWS) TOPICSTR('news')
         DEFINE SUB(NEWS) TOPICSTR('news') DEST(COPIES)",
    );
    let client = ours.client().await;
    let routes = [
        ("HERE", "QM1", "HERE"),
        ("THERE", "QM2", "THERE"),
        ("NEWS", "QM1", "COPIES"),
    ];
    for (queue, member, _) in routes {
        for reply_to in ["OUT", "OPEN"] {
            let mut put = described(put_to(queue, "report"), |d| {
                d.report = DELIVERY_REPORT;
                d.reply_to_queue = reply_to.into();
            });
            put.object_queue_manager = member.into();
            client.put(put).await.unwrap();
        }
    }
    let define = "DEFINE QALIAS(OUT) UNIFORM(NO) TARGET(VAULT)\nDEFINE QLOCAL(OPEN) UNIFORM(NO)";
    ours.mqsc(1, &format!("{CLOSE}\n{define}"));
    for (_, member, source) in routes.iter().flat_map(|it| [it, it]) {
        ours.app(&format!("get {source} --wait 60s -m {member}"));
    }
    ours.wait_depth(1, "OPEN", routes.len());
    ours.wait_depth(1, DEAD, routes.len());
    assert_retry_is_refused(&ours);
    ours.wait_depth(1, "VAULT", 0);

    ours.mqsc(1, GRANT);
    ours.admin(&format!("dlq retry {DEAD} --all -m QM1"));
    ours.wait_depth(1, "VAULT", routes.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_a_report_that_returns_over_a_channel_does_not_enter_a_name_that_was_closed() {
    let ours = started("ferrymq init ours", 2);
    ours.mqsc(
        1,
        "STOP CHANNEL(QM1.TO.QM2)\nDEFINE QREMOTE(FAST) RQMNAME(QM1)",
    );
    ours.mqsc(2, "DEFINE QREMOTE(FAST) RQMNAME(FAST) XMITQ(QM1)");
    let client = ours.client().await;
    let routes = [
        ("ORDERS", DELIVERY_REPORT, ""),
        ("ORDERS", DELIVERY_REPORT, "FAST"),
        ("MISSING", EXCEPTION_REPORT, ""),
    ];
    for (queue, report, reply_to_queue_manager) in routes {
        for reply_to in ["OUT", "NEWS", "OPEN"] {
            let mut put = described(put_to(queue, "report"), |d| {
                d.report = report;
                d.reply_to_queue = reply_to.into();
                d.reply_to_queue_manager = reply_to_queue_manager.into();
            });
            put.object_queue_manager = "QM2".into();
            client.put(put).await.unwrap();
        }
    }
    let define = "DEFINE QALIAS(OUT) TARGET(VAULT)
        DEFINE QLOCAL(OPEN)
        DEFINE TOPIC(NEWS) TOPICSTR('news')
        SET AUTHREC PROFILE(SYSTEM.BASE.TOPIC) OBJTYPE(TOPIC) GROUP('Applications') AUTHRMV(PUB)
        DEFINE SUB(NEWS) TOPICSTR('news') DEST(VAULT)
        DEFINE QALIAS(NEWS) TARGTYPE(TOPIC) TARGET(NEWS)
        START CHANNEL(QM1.TO.QM2)";
    ours.mqsc(1, &format!("{CLOSE}\n{define}"));
    ours.app("get ORDERS --count 6 --wait 60s -m QM2");
    ours.wait_depth(1, "OPEN", routes.len());
    ours.wait_depth(1, DEAD, 2 * routes.len());
    assert_retry_is_refused(&ours);
    ours.wait_depth(1, "VAULT", 0);

    let publish = "SET AUTHREC PROFILE(NEWS) OBJTYPE(TOPIC) GROUP('Applications') AUTHADD(PUB)";
    ours.mqsc(1, &format!("{GRANT}\n{publish}"));
    ours.admin(&format!("dlq retry {DEAD} --all -m QM1"));
    ours.wait_depth(1, "VAULT", 2 * routes.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_a_returning_report_is_checked_unless_an_operator_names_its_target() {
    let ours = started("ferrymq init ours", 2);
    let client = ours.client().await;
    for _ in 0..2 {
        let mut put = described(put_to("ORDERS", "report"), |d| {
            d.report = DELIVERY_REPORT;
            d.reply_to_queue = "OUT".into();
        });
        put.object_queue_manager = "QM2".into();
        client.put(put).await.unwrap();
    }
    ours.mqsc(1, &format!("{CLOSE}\nDEFINE QLOCAL(OUT)"));
    ours.mqsc(
        2,
        "ALTER QLOCAL(QM1) PUT(DISABLED)\nDEFINE QREMOTE(PARK) RNAME(OUT) RQMNAME(QM1)",
    );
    ours.app("get ORDERS --count 2 --wait 60s -m QM2");
    ours.wait_depth(2, DEAD, 2);
    ours.mqsc(2, "ALTER QLOCAL(QM1) PUT(ENABLED)");
    ours.admin(&format!("dlq retry {DEAD} --all --first 1 -m QM2"));
    ours.wait_depth(1, DEAD, 1);
    ours.admin(&format!("dlq move {DEAD} PARK --all -m QM2"));
    ours.wait_depth(1, "OUT", 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_a_returning_report_does_not_follow_its_alias_to_a_replaced_topic() {
    let ours = started("ferrymq init ours", 2);
    let records = "SET AUTHREC OBJTYPE(TOPIC) GROUP('Applications')";
    ours.mqsc(
        1,
        &format!(
            "{records} PROFILE(SYSTEM.BASE.TOPIC) AUTHRMV(PUB)
             DEFINE TOPIC(OUT) TOPICSTR('mine')
             {records} PROFILE(OUT) AUTHADD(PUB)
             DEFINE QALIAS(OUT) TARGTYPE(TOPIC) TARGET(OUT)"
        ),
    );
    let mut put = described(put_to("ORDERS", "report"), |d| {
        d.report = DELIVERY_REPORT;
        d.reply_to_queue = "OUT".into();
    });
    put.object_queue_manager = "QM2".into();
    ours.client().await.put(put).await.unwrap();
    ours.mqsc(
        1,
        &format!(
            "{records} PROFILE(OUT) AUTHRMV(PUB)
             DELETE TOPIC(OUT)
             DEFINE TOPIC(OUT) TOPICSTR('prices')
             DEFINE SUB(PRICES) TOPICSTR('prices') DEST(VAULT)"
        ),
    );
    ours.app("get ORDERS --wait 60s -m QM2");
    ours.wait_depth(1, DEAD, 1);
    assert_retry_is_refused(&ours);
    ours.wait_depth(1, "VAULT", 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_the_reports_of_a_message_that_has_returned_have_its_putters_authority() {
    let ours = started("ferrymq init ours", 2);
    ours.mqsc(1, "DEFINE QLOCAL(HOME)");
    ours.mqsc(2, "DEFINE QREMOTE(BACK) RNAME(HOME) RQMNAME(QM1)");
    for reply_to in ["OUT", "OPEN"] {
        let mut put = described(put_to("BACK", "report"), |d| {
            d.report = DELIVERY_REPORT;
            d.reply_to_queue = reply_to.into();
        });
        put.object_queue_manager = "QM2".into();
        ours.client().await.put(put).await.unwrap();
    }
    ours.wait_depth(1, "HOME", 2);
    let define = "DEFINE QALIAS(OUT) TARGET(VAULT)\nDEFINE QLOCAL(OPEN)";
    ours.mqsc(1, &format!("{CLOSE}\n{define}"));
    ours.app("get HOME --count 2 -m QM1");
    ours.wait_depth(1, "OPEN", 1);
    ours.wait_depth(1, DEAD, 1);
    assert_retry_is_refused(&ours);

    ours.mqsc(1, GRANT);
    ours.admin(&format!("dlq retry {DEAD} --all -m QM1"));
    ours.wait_depth(1, "VAULT", 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_a_backout_queue_on_another_queue_manager_repeats_no_arrival_report() {
    let ours = started("ferrymq init ours", 2);
    ours.mqsc(2, "DEFINE QLOCAL(FAILED)");
    ours.mqsc(
        1,
        "DEFINE QREMOTE(FAILED) RNAME(FAILED) RQMNAME(QM2)
         DEFINE QLOCAL(WORK) BOTHRESH(1) BOQNAME(FAILED)
         DEFINE QLOCAL(OPEN)",
    );
    let client = ours.client().await;
    let asking = |text| {
        described(put_to("WORK", text), |d| {
            // MQRO_COA_WITH_FULL_DATA
            d.report = 0x700;
            d.reply_to_queue = "OPEN".into();
        })
    };
    client.put(asking("first")).await.unwrap();
    ours.app("get WORK --rollback -m QM1");
    ours.wait_depth(2, "FAILED", 1);
    ours.admin("dlq retry FAILED --all -m QM2");
    ours.wait_depth(1, "WORK", 1);
    // A report from QM2 would have come before the retry.
    ours.wait_depth(1, "OPEN", 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_a_report_does_not_enter_a_closed_queue_through_a_queue_manager_alias() {
    let ours = started("ferrymq init ours", 1);
    ours.mqsc(1, "DEFINE QREMOTE(OUT) RQMNAME(QM1)");
    for (queue, queue_manager) in [("VAULT", "FORMER"), ("OUT", "")] {
        let put = described(put_to("ORDERS", "report"), |d| {
            d.report = DELIVERY_REPORT;
            d.reply_to_queue = queue.into();
            d.reply_to_queue_manager = queue_manager.into();
        });
        ours.client().await.put(put).await.unwrap();
    }
    let define = "DEFINE QREMOTE(FORMER) RQMNAME(QM1)\nDEFINE QALIAS(OUT) TARGET(VAULT)";
    ours.mqsc(1, &format!("DELETE QREMOTE(OUT)\n{CLOSE}\n{define}"));
    ours.app("get ORDERS --count 2");
    ours.wait_depth(1, DEAD, 2);
    ours.wait_depth(1, "VAULT", 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn authority_for_a_reply_to_alias_covers_the_reports_of_every_member() {
    let ours = started("ferrymq init ours --uniform", 2);
    ours.mqsc(2, "DEFINE QLOCAL(THERE) UNIFORM(NO)");
    ours.mqsc(
        1,
        "DEFINE QREMOTE(REPLY) UNIFORM(NO) RNAME(VAULT)
         DEFINE QREMOTE(LATER) UNIFORM(NO) RNAME(OUT) RQMNAME(QM1)",
    );
    for alias in ["REPLY", "LATER"] {
        ours.mqsc(1, &GRANT.replace("OUT", alias));
    }
    for reply_to in ["REPLY", "LATER", "LATER"] {
        let mut put = described(put_to("THERE", "report"), |d| {
            d.report = DELIVERY_REPORT;
            d.reply_to_queue = reply_to.into();
        });
        put.object_queue_manager = "QM2".into();
        ours.client().await.put(put).await.unwrap();
    }
    let define = "DEFINE QALIAS(OUT) TARGET(VAULT)";
    ours.mqsc(1, &format!("{CLOSE}\n{define}"));
    ours.mqsc(2, "ALTER QLOCAL(THERE) DESCR('Current')");
    ours.app("get THERE --count 2 --wait 60s -m QM2");
    ours.wait_depth(1, "VAULT", 2);

    // Without the alias, nothing covers the new definition.
    ours.mqsc(1, "DELETE QREMOTE(LATER)");
    ours.app("get THERE --wait 60s -m QM2");
    ours.wait_depth(1, DEAD, 1);
    ours.wait_depth(1, "VAULT", 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_an_applications_subscription_does_not_follow_its_queue_into_a_closed_name() {
    let mut ours = started("ferrymq init ours", 1);
    ours.mqsc(1, "DEFINE QLOCAL(OUT)");
    let session = ours.client().await.session().await.unwrap();
    let mut call = subscribe_to("mine", "news");
    call.queue = "OUT".into();
    session
        .subscribe(call)
        .await
        .unwrap()
        .close()
        .await
        .unwrap();
    drop(session);
    ours.kill();
    ours.start();

    // The publisher's authority does not count.
    ours.mqsc(1, "DELETE QLOCAL(OUT)");
    let mut early = described(put_to("", "early"), |d| {
        d.report = DELIVERY_REPORT;
        d.reply_to_queue = "ORDERS".into();
    });
    early.topic_string = "news".into();
    ours.client_as("admin").await.put(early).await.unwrap();
    ours.mqsc(1, &format!("{CLOSE}\nDEFINE QALIAS(OUT) TARGET(VAULT)"));
    ours.admin("pub news refused --persistent");
    ours.wait_depth(1, DEAD, 2);
    assert_retry_is_refused(&ours);
    ours.mqsc(1, GRANT);
    ours.admin("pub news allowed --persistent");
    assert_eq!(ours.admin("get VAULT"), "allowed");
    ours.admin(&format!("dlq retry {DEAD} --all"));
    ours.wait_depth(1, "VAULT", 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_from_a_time_without_records_has_its_owners_groups() {
    let mut ours = started("ferrymq init ours", 1);
    ours.mqsc(1, "DEFINE QLOCAL(OUT)\nALTER QMGR AUTHREC(DISABLED)");
    let subscribe = async |ours: &Installation, queue: &str| {
        let session = ours.client().await.session().await.unwrap();
        let mut call = subscribe_to("mine", "news");
        call.queue = queue.into();
        session
            .subscribe(call)
            .await
            .unwrap()
            .close()
            .await
            .unwrap();
    };
    subscribe(&ours, "OUT").await;
    // Another group may connect, so an unknown user may be in it.
    ours.mqsc(
        1,
        "ALTER QMGR AUTHREC(ENABLED)
         SET AUTHREC OBJTYPE(QMGR) GROUP('Readers') AUTHADD(CONNECT)",
    );
    ours.admin("pub news unchanged --persistent");
    assert_eq!(ours.app("get OUT"), "unchanged");
    ours.mqsc(1, "DELETE QLOCAL(OUT)\nDEFINE QALIAS(OUT) TARGET(VAULT)");
    ours.admin("pub news refused --persistent");
    ours.wait_depth(1, DEAD, 1);

    ours.mqsc(1, GRANT);
    ours.kill();
    ours.start();
    ours.admin("pub news allowed --persistent");
    assert_eq!(ours.admin("get VAULT"), "allowed");
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_a_report_for_another_queue_managers_application_does_not_reach_a_later_partner()
{
    let ours = started("ferrymq init ours", 2);
    ours.mqsc(1, "STOP CHANNEL(QM1.TO.QM2)");
    let (app, admin) = (ours.client().await, ours.client_as("admin").await);
    for (queue, report) in [("ORDERS", DELIVERY_REPORT), ("MISSING", EXCEPTION_REPORT)] {
        for (client, partner) in [(&app, "BANK"), (&app, "OPEN"), (&admin, "BANK")] {
            let mut put = described(put_to(queue, "report"), |d| {
                d.report = report;
                d.reply_to_queue = "PAYMENTS".into();
                d.reply_to_queue_manager = partner.into();
            });
            put.object_queue_manager = "QM2".into();
            client.put(put).await.unwrap();
        }
    }
    ours.mqsc(
        2,
        "SET AUTHREC PROFILE(BANK) OBJTYPE(RQMNAME) GROUP('Applications') AUTHADD(NONE)
         SET AUTHREC PROFILE(BANK) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(NONE)
         DEFINE QLOCAL(BANK) USAGE(XMITQ)
         DEFINE QLOCAL(OPEN) USAGE(XMITQ)",
    );
    ours.mqsc(1, "START CHANNEL(QM1.TO.QM2)");
    ours.app("get ORDERS --count 3 --wait 60s -m QM2");
    ours.wait_depth(2, "OPEN", 2);
    // The three messages for the missing queue, and the application's two reports for the bank.
    ours.wait_depth(2, DEAD, 5);
    let retry = || {
        text(
            &ours
                .run_as("admin", &["dlq", "retry", DEAD, "--all", "-m", "QM2"])
                .stdout,
        )
    };
    assert_has(&retry(), "Moved 0 of 5");
    ours.wait_depth(2, "BANK", 2);

    ours.mqsc(
        2,
        "SET AUTHREC PROFILE(BANK) OBJTYPE(RQMNAME) PRINCIPAL('app') AUTHADD(PUT)",
    );
    assert_has(&retry(), "Moved 2 of 5");
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_the_report_of_a_retried_copy_has_the_publishers_authority() {
    let ours = started("ferrymq init ours", 1);
    ours.mqsc(
        1,
        "DEFINE QLOCAL(OUT) PUT(DISABLED)
         DEFINE TOPIC(NEWS) TOPICSTR('news')
         DEFINE QALIAS(NEWS) TARGTYPE(TOPIC) TARGET(NEWS)",
    );
    let session = ours.client().await.session().await.unwrap();
    let mut call = subscribe_to("mine", "news");
    call.queue = "OUT".into();
    let _subscription = session.subscribe(call).await.unwrap();
    let put = described(put_to("NEWS", "report"), |d| {
        d.report = DELIVERY_REPORT;
        d.reply_to_queue = "VAULT".into();
    });
    ours.client_as("admin").await.put(put).await.unwrap();
    ours.mqsc(1, "ALTER QLOCAL(OUT) PUT(ENABLED)");
    ours.admin(&format!("dlq retry {DEAD} --all"));
    ours.app("get OUT");
    ours.wait_depth(1, "VAULT", 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_another_member_checks_the_subscriber_of_a_copy() {
    let ours = started("ferrymq init ours --uniform", 2);
    let session = ours.client().await.session().await.unwrap();
    let mut call = subscribe_to("mine", "news");
    (call.queue, call.queue_manager) = ("OUT".into(), "QM2".into());
    let _subscription = session.subscribe(call).await.unwrap();
    ours.mqsc(1, "STOP CHANNEL(UC.QM2)");
    ours.admin("pub news refused --persistent -m QM1");
    ours.mqsc(2, &format!("{CLOSE}\nDEFINE QLOCAL(OUT) UNIFORM(NO)"));
    ours.mqsc(1, "START CHANNEL(UC.QM2)");
    ours.wait_depth(2, DEAD, 1);
    ours.mqsc(2, GRANT);
    ours.admin(&format!("dlq retry {DEAD} --all -m QM2"));
    ours.wait_depth(2, "OUT", 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_durable_subscription_gets_no_copies_while_its_owner_lacks_sub() {
    let mut ours = started("ferrymq init ours", 1);
    ours.run_as("app", &["sub", "news", "--durable", "mine", "--wait", "0s"]);
    let record = "SET AUTHREC PROFILE(SYSTEM.BASE.TOPIC) OBJTYPE(TOPIC) GROUP('Applications')";
    ours.admin("pub news before --persistent");
    ours.mqsc(1, &format!("{record} AUTHRMV(SUB)"));
    ours.admin("pub news revoked --persistent");
    ours.kill();
    ours.start();
    ours.admin("pub news restarted --persistent");
    ours.mqsc(1, &format!("{record} AUTHADD(SUB)"));
    ours.admin("pub news after --persistent");
    let got = ours.app("sub news --durable mine --count 2 --wait 60s");
    assert_eq!(got, ["before", "after"].concat());
    let logged = ours.admin("log account -m QM1");
    assert_eq!(
        logged.matches("whose owner lacks SUB").count(),
        2,
        "{logged}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_a_header_in_the_name_of_the_receiver_does_not_open_a_closed_queue() {
    let ours = started("ferrymq init ours", 2);
    ours.mqsc(2, VAULT);
    let (mut inner, reason) = (MessageDescriptor::default(), ReasonCode::Q_FULL);
    let (none, author) = (bytes::Bytes::new(), "QM1.TO.QM2");
    let header = DeadLetterHeader::wrap(
        &mut inner,
        &none,
        reason,
        "ORDERS",
        "QM1",
        author,
        Timestamp::ZERO,
    );
    let mut put = described(put_to("VAULT", ""), |d| {
        d.format.clone_from(&inner.format);
    });
    put.message.as_mut().unwrap().data = header;
    put.object_queue_manager = "QM2".into();
    ours.client().await.put(put).await.unwrap();
    ours.wait_depth(2, DEAD, 1);
    ours.wait_depth(2, "VAULT", 0);
}

#[test]
fn regression_messages_in_transit_outlast_put_disabled_and_keep_the_groups_of_the_destination() {
    let ours = started("ferrymq init ours", 2);
    let others = String::from_iter((0..20).map(|n| format!("OU=a-directory-group-{n},")));
    let subject = format!("CN=many,OU=Applications,{others}OU=pay,O=FerryMQ");
    ours.admin(&format!("cert client {subject} --dir certs --out many"));
    ours.mqsc(2, VAULT);
    ours.mqsc(
        2,
        "SET AUTHREC PROFILE(VAULT) OBJTYPE(QUEUE) GROUP('pay') AUTHADD(PUT)",
    );
    ours.mqsc(
        1,
        "STOP CHANNEL(QM1.TO.QM2)
         DEFINE QREMOTE(OUT) RNAME(VAULT) RQMNAME(QM2)
         SET AUTHREC PROFILE(OUT) OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(PUT)",
    );
    ours.app("put OUT disabled --persistent -m QM1");
    ours.app("put VAULT@QM2 groups --persistent -m QM1 --cert many.crt --key many.key");
    ours.mqsc(
        1,
        "ALTER QREMOTE(OUT) PUT(DISABLED)\nSTART CHANNEL(QM1.TO.QM2)",
    );
    ours.wait_depth(2, "VAULT", 2);
}
