//! The routes of messages within a cluster from `ferrymq init`, and between two that docs/secure/partner.md joins.
#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{assert_has, json, text};
use ferrymq_tests::traffic::{described, get_from, put_to, subscribe_to};

use super::installation::Installation;
use super::partner::{BANK_ADDRESS, TRUST, script};
use super::support::run;

const DEAD: &str = "DEAD.LETTER.QUEUE";

/// `MQRO_EXCEPTION_WITH_FULL_DATA`.
const EXCEPTION: u32 = 0x0700_0000;

/// What a channel logs when it may not put a message, or cannot.
const UNDELIVERED: &[&str] = &["AMQ8077W", "AMQ9527W", "AMQ9544W"];

/// The bank has a second queue manager, like us.
const INIT_BANK: &str = "ferrymq init bank --qmgrs BANK,BANK2";

/// A block of the guide for our side, or with the names exchanged for the bank's.
fn guide(block: &str, is_bank: bool) -> String {
    if !is_bank {
        return block.to_owned();
    }
    let parts = block.split("BANK").map(|part| part.replace("QM1", "BANK"));
    parts.collect::<Vec<_>>().join("QM1")
}

/// Starts both clusters and follows the guide at their first queue managers.
fn join(ours: &mut Installation, bank: &mut Installation) {
    let follow = |side: &mut Installation, other: &Installation, is_bank| {
        std::fs::copy(other.path("certs/ca.crt"), side.path("node1/bank-ca.crt")).unwrap();
        side.configure(1, |config| config + &guide(TRUST, is_bank));
        side.expect_logged(UNDELIVERED);
        side.start();
        let address = other.address(1);
        let address = format!("{}({})", address.ip(), address.port());
        // The certificate `app` plays the guide's application.
        let script = guide(script(), is_bank).replace("'payments'", "'app'");
        let script = script.replace(BANK_ADDRESS, &address);
        side.mqsc(
            1,
            &script.replace("CN=BANK", &format!("CN={}", other.name(1))),
        );
    };
    follow(ours, bank, false);
    follow(bank, ours, true);
}

/// Puts a message for a missing queue at `target`, and asks for a report.
async fn put_undeliverable(
    from: &Installation,
    target: &str,
    (queue, queue_manager): (&str, &str),
) {
    let mut put = described(put_to("NOPE", "lost"), |d| {
        d.report = EXCEPTION;
        d.reply_to_queue = queue.into();
        d.reply_to_queue_manager = queue_manager.into();
    });
    put.object_queue_manager = target.into();
    from.client().await.put(put).await.unwrap();
}

#[track_caller]
fn get_report(at: &Installation, queue: &str, feedback: u32) {
    let report = json(&at.app(&format!("get {queue} --wait 60s -ondjson")));
    assert_eq!(report["type"], "report");
    assert_eq!(report["feedback"], feedback);
}

/// Makes the sender of `from` dead-letter a payment for `destination`, and leaves the channel as it was.
fn dead_letter_payment(from: &Installation, channel: &str, destination: &str) {
    let alter = |length| {
        from.mqsc(
            1,
            &format!("ALTER CHANNEL({channel}) CHLTYPE(SDR) MAXMSGL({length})"),
        );
    };
    alter(1_000);
    from.app(&format!("put {destination} {} --persistent", payment()));
    from.wait_depth(1, DEAD, 1);
    alter(4_194_304);
    from.mqsc(
        1,
        &format!("STOP CHANNEL({channel})\nSTART CHANNEL({channel})"),
    );
}

fn payment() -> String {
    "payment".repeat(200)
}

/// `asker` retries its payment and sends its requests while `server` is down, and is down itself when they are answered.
async fn exchange(asker: &mut Installation, server: &mut Installation) {
    let there = server.name(1).to_owned();
    let (requests, replies) = (format!("FROM.{}", asker.name(1)), format!("REPLY.{there}"));
    server.kill();
    assert_has(
        &asker.admin("dlq retry --all"),
        &format!("to {requests}@{there}"),
    );
    put_undeliverable(asker, &there, (&replies, "")).await;
    asker.app(&format!(
        "put {requests}@{there} request --reply-to {replies}"
    ));
    server.start();
    server.wait_depth(1, &requests, 2);
    // That depth counts a batch before its commit.
    asker.wait_depth(1, &there, 0);

    asker.kill();
    assert_eq!(server.app(&format!("get {requests}")), payment());
    server.app(&format!("reply {requests} --echo --count 1 --wait 60s"));
    server.admin(&format!("dlq purge {DEAD} --reason 2035 --expect 1 --yes"));
    asker.start();
    get_report(asker, &replies, 2035);
    assert_eq!(asker.app(&format!("get {replies} --wait 60s")), "request");
    server.wait_depth(1, &requests, 0);
    asker.wait_depth(1, &replies, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_partner_guide_joins_two_clusters_as_printed() {
    let mut ours = Installation::create("ferrymq init ours", 2);
    // Applications may share the certificate that `init` writes.
    assert!(!script().contains("'app'"));
    let mut bank = Installation::create(INIT_BANK, 2);
    join(&mut ours, &mut bank);
    for (side, other) in [(&ours, "BANK"), (&bank, "QM1")] {
        let name = side.name(1);
        side.mqsc(1, &format!("PING CHANNEL({name}.TO.{other})"));
        dead_letter_payment(
            side,
            &format!("{name}.TO.{other}"),
            &format!("FROM.{name}@{other}"),
        );
    }

    exchange(&mut ours, &mut bank).await;
    exchange(&mut bank, &mut ours).await;

    // Closing the transmission queue does not close the route through QM1.
    let (_, everywhere) = script().split_once("on all your queue managers").unwrap();
    let everywhere = Vec::from_iter(everywhere.lines().skip(1).take(2)).join("\n");
    ours.mqsc(2, &everywhere.replace("'payments'", "'app'"));
    ours.mqsc(2, "DEFINE QREMOTE(BANK) RQMNAME(BANK) XMITQ(QM1)");
    ours.app("put FROM.QM1@BANK relayed --persistent -m QM2");
    assert_eq!(bank.app("get FROM.QM1 --wait 60s"), "relayed");

    for (side, other) in [(&ours, "BANK"), (&bank, "QM1")] {
        put_undeliverable(side, side.name(2), ("ORDERS", "")).await;
        get_report(side, "ORDERS", 2085);
        side.wait_depth(1, DEAD, 0);
        side.wait_depth(2, DEAD, 1);
        for transmission_queue in [other, side.name(2)] {
            side.wait_depth(1, transmission_queue, 0);
            let refused = side.run_as("app", &["browse", transmission_queue]);
            assert_has(&text(&refused.stderr), "2035");
        }
        side.admin("cert client CN=other,OU=Applications,O=FerryMQ --dir certs --out other");
        let as_other = |call: &str| {
            let line = format!("{call} --cert other.crt --key other.key");
            text(&side.run_as("app", &Vec::from_iter(line.split(' '))).stderr)
        };
        assert!(!as_other("get ORDERS").contains("2035"));
        let forged = as_other(&format!("put FROM.{}@{other} forged", side.name(1)));
        assert_has(&forged, "2035");
        if other == "BANK" {
            assert_has(&as_other("put FROM.QM1@BANK forged -m QM2"), "2035");
        }
        for queue in ["FROM", "REPLY"] {
            assert_has(&as_other(&format!("get {queue}.{other}")), "2035");
            assert_has(&as_other(&format!("put {queue}.{other} forged")), "2035");
        }
        let queues = side.admin("queue list");
        let local = queues
            .lines()
            .filter_map(|line| Some(line.split_once("\tQLOCAL")?.0));
        let readable = local
            .filter(|queue| !text(&side.run_as("app", &["get", queue]).stderr).contains("2035"));
        assert_eq!(
            Vec::from_iter(readable).join(" "),
            format!("FROM.{other} ORDERS REPLY.{other}")
        );
        assert_eq!(
            json(&side.admin("config check -ojson"))["warnings"],
            serde_json::json!([])
        );
    }

    // A remote definition has its own records, also for the receivers of our other queue managers.
    let other = "--persistent --cert other.crt --key other.key";
    ours.app(&format!("put OUT@QM1 early -m QM2 {other}"));
    ours.wait_depth(1, DEAD, 1);
    let closing = script()
        .lines()
        .filter(|it| it.contains("PROFILE(FROM.BANK)") && it.contains("(NONE)"));
    ours.mqsc(
        1,
        &Vec::from_iter(closing)
            .join("\n")
            .replace("FROM.BANK", "OUT"),
    );
    ours.mqsc(
        1,
        "SET AUTHREC PROFILE(OUT) OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(PUT)",
    );
    ours.mqsc(1, "DEFINE QREMOTE(OUT) RNAME(FROM.QM1) RQMNAME(BANK)");
    let local = format!("put OUT forged {other}");
    let local = ours.run_as("app", &Vec::from_iter(local.split(' ')));
    assert_has(&text(&local.stderr), "2035");
    ours.app(&format!("put OUT@QM1 forged -m QM2 {other}"));
    ours.wait_depth(1, DEAD, 2);
    // The first was dead-lettered with 2085, before the name was closed.
    let retried = ours.run_as("admin", &["dlq", "retry", DEAD, "--all"]);
    assert_has(&text(&retried.stdout), "2035");
    ours.wait_depth(1, DEAD, 2);
    ours.app("put OUT genuine --persistent");
    assert_eq!(bank.app("get FROM.QM1 --wait 60s"), "genuine");
}

/// The partner refuses the senders of other members, so their messages would wait.
#[test]
fn the_partner_guide_gives_only_one_uniform_member_a_route() {
    let mut ours = Installation::create("ferrymq init ours --uniform", 2);
    let mut bank = Installation::create(INIT_BANK, 2);
    join(&mut ours, &mut bank);
    ours.mqsc(2, "DEFINE QREMOTE(OUT) RNAME(FROM.QM1) RQMNAME(BANK)");
    for name in ["FROM.QM1@BANK", "OUT"] {
        let refused = ours.run_as("app", &["put", name, "waits", "-m", "QM2"]);
        assert_has(&text(&refused.stderr), "2087");
    }
    ours.app("put FROM.QM1@BANK hello --reply-to REPLY.BANK -m QM1");
    assert_eq!(bank.app("get FROM.QM1 --wait 60s"), "hello");
}

/// An application may put to a name that does not exist yet, and an automatic channel has no user to check at the retry.
#[test]
fn regression_a_retry_on_a_uniform_member_reaches_no_name_that_was_closed_since() {
    let mut ours = Installation::create("ferrymq init ours --uniform", 2);
    let mut bank = Installation::create(INIT_BANK, 2);
    join(&mut ours, &mut bank);
    for name in ["OUT", "PRIVATE", "PUBLIC"] {
        ours.app(&format!("put {name}@QM1 {name} --persistent -m QM2"));
    }
    ours.wait_depth(1, DEAD, 3);
    ours.mqsc(1, "DEFINE QREMOTE(OUT) RNAME(FROM.QM1) RQMNAME(BANK)");
    ours.mqsc(
        1,
        "SET AUTHREC PROFILE(OUT) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(NONE)
         SET AUTHREC PROFILE(PRIVATE) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(NONE)
         DEFINE QLOCAL(PRIVATE)
         DEFINE QLOCAL(PUBLIC)",
    );
    let retry = ["dlq", "retry", DEAD, "--all", "-m", "QM1"];
    assert_has(&text(&ours.run_as("admin", &retry).stdout), "2035");
    ours.wait_depth(1, DEAD, 2);
    assert_eq!(ours.app("get PUBLIC --wait 60s -m QM1"), "PUBLIC");

    ours.mqsc(
        1,
        "SET AUTHREC PROFILE(OUT) OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(PUT)",
    );
    ours.admin(&format!("dlq retry {DEAD} --origin OUT -m QM1"));
    assert_eq!(bank.app("get FROM.QM1 --wait 60s"), "OUT");
    ours.admin(&format!("dlq move {DEAD} PRIVATE --all -m QM1"));
    ours.wait_depth(1, "PRIVATE", 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_a_partner_with_one_of_our_names_gets_its_retries_and_causes_a_warning() {
    let mut ours = Installation::create("ferrymq init ours", 2);
    let mut bank = Installation::create("ferrymq init bank --qmgrs QM2", 1);
    ours.expect_logged(&["FMQ9819W"]);
    join(&mut ours, &mut bank);
    ours.mqsc(
        1,
        "DEFINE QREMOTE(OUT) RNAME(FROM.QM1) RQMNAME(QM2) XMITQ(BANK)",
    );
    dead_letter_payment(&ours, "QM1.TO.BANK", "OUT");
    std::fs::write(ours.path("dead"), ours.admin(&format!("dlq export {DEAD}"))).unwrap();
    ours.mqsc(1, &format!("CLEAR QLOCAL({DEAD})"));
    ours.admin("dlq import dead");
    ours.admin("dlq retry --all");
    assert_eq!(bank.app("get FROM.QM1 --wait 60s"), payment());

    // The report would carry the partner's data to our own QM2, so it is dead-lettered too.
    put_undeliverable(&bank, "QM1", ("ORDERS", "")).await;
    ours.wait_depth(1, DEAD, 2);
    let log = ours.logged(1);
    for channel in ["QM1.TO.BANK", "BANK.TO.QM1"] {
        assert!(
            log.lines()
                .any(|line| line.contains("FMQ9819W") && line.contains(channel)),
            "{channel}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_replies_reports_and_retries_return_between_two_default_installations() {
    let mut ours = Installation::create("ferrymq init ours", 2);
    let mut bank = Installation::create("ferrymq init bank", 2);
    for side in [&ours, &bank] {
        side.expect_logged(&["FMQ9819W"]);
    }
    join(&mut ours, &mut bank);
    // QM1 cannot name another QM1, so the bank calls ours US.
    ours.mqsc(1, "DEFINE QREMOTE(US) RQMNAME(QM1)\nDEFINE QLOCAL(WORK)\nSET AUTHREC PROFILE('*.ID.*') OBJTYPE(RQMNAME) PRINCIPAL('bank') AUTHADD(PUT,SETALL)");
    let script = "DEFINE QREMOTE(OUT) RNAME(FROM.BANK) RQMNAME(US) XMITQ(QM1)
        DEFINE QLOCAL(WORK) DEFPSIST(YES) BOTHRESH(1) BOQNAME(OUT)
        ALTER CHANNEL(QM1.TO.BANK) CHLTYPE(RCVR) MCAUSER('mca')
        SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('mca') AUTHADD(SETALL)
        SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) PRINCIPAL('mca') AUTHADD(PUT,SETALL)
        SET AUTHREC PROFILE(REPLY.QM1) OBJTYPE(QUEUE) PRINCIPAL('mca') AUTHADD(PUT,SETALL)
        SET AUTHREC PROFILE(QM2) OBJTYPE(RQMNAME) PRINCIPAL('mca') AUTHADD(PUT,SETALL)";
    bank.mqsc(1, script);
    // The partner's user stays the putter beyond the first queue manager.
    bank.mqsc(
        2,
        "SET AUTHREC PROFILE(ORDERS) OBJTYPE(QUEUE) PRINCIPAL('mca') AUTHADD(PUT)",
    );

    for node in [1, 2] {
        let name = bank.name(node);
        bank.app(&format!(
            "put OUT request --persistent --reply-to ORDERS@{name}"
        ));
        let reply = ["reply", "FROM.BANK", "--echo", "--count=1", "--wait=60s"];
        let refusal = text(&ours.run_as("app", &reply).stderr);
        assert_has(&refusal, &format!("no route to {name}.ID."));
        let advice = &refusal[refusal.find("DEFINE").unwrap()..refusal.find("XMITQ('").unwrap()];
        ours.mqsc(1, &format!("{advice}XMITQ(BANK)"));
        ours.app(&reply.join(" "));
        bank.wait_depth(node, "ORDERS", 1);
    }
    assert_eq!(bank.app("get ORDERS --wait 60s"), "request");

    bank.mqsc(1, "DEFINE QREMOTE(US) RQMNAME(US) XMITQ(QM1)");
    put_undeliverable(&bank, "US", ("REPLY.QM1", "")).await;
    bank.wait_depth(1, "REPLY.QM1", 1);

    bank.app("put WORK failed");
    let client = bank.client().await;
    let session = client.session().await.unwrap();
    let unit = session.begin(None).await.unwrap();
    session.get(get_from("WORK"), Some(unit)).await.unwrap();
    session.back(unit).await.unwrap();
    ours.wait_depth(1, "FROM.BANK", 1);
    bank.wait_depth(1, "QM1", 0);
    assert_has(
        &ours.admin("dlq retry FROM.BANK --origin WORK"),
        "WORK@QM1.ID.",
    );
    assert_eq!(bank.app("get WORK --wait 60s"), "failed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_an_exception_report_returns_to_the_sender_and_to_nobody_else() {
    let mut cluster = Installation::create("ferrymq init c", 2);
    cluster.expect_logged(UNDELIVERED);
    cluster.start();
    put_undeliverable(&cluster, "QM2", ("ORDERS", "")).await;
    get_report(&cluster, "ORDERS", 2085);
    cluster.mqsc(
        2,
        "DEFINE QLOCAL(QM3) USAGE(XMITQ)
         SET AUTHREC PROFILE(QM3) OBJTYPE(RQMNAME) GROUP('Applications') AUTHADD(NONE)",
    );
    put_undeliverable(&cluster, "QM2", ("ORDERS", "QM3")).await;
    cluster.wait_depth(2, DEAD, 3);

    // The same holds for a retry.
    cluster.mqsc(2, "ALTER QLOCAL(QM1) PUT(DISABLED)");
    put_undeliverable(&cluster, "QM2", ("ORDERS", "")).await;
    cluster.wait_depth(2, DEAD, 5);
    cluster.mqsc(2, "ALTER QLOCAL(QM1) PUT(ENABLED)");
    cluster.run_as("admin", &["dlq", "retry", DEAD, "--all", "-m", "QM2"]);
    cluster.wait_depth(2, DEAD, 4);
    get_report(&cluster, "ORDERS", 2085);
    cluster.wait_depth(2, "QM3", 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retried_report_does_not_follow_an_alias_of_its_sender_to_a_closed_queue() {
    let mut cluster = Installation::create("ferrymq init c", 2);
    cluster.expect_logged(UNDELIVERED);
    cluster.start();
    let closed = "SET AUTHREC PROFILE(PAYROLL) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(NONE)";
    cluster.mqsc(
        2,
        &format!("{closed}\nDEFINE QLOCAL(PAYROLL)\nDELETE QLOCAL(QM1)"),
    );
    put_undeliverable(&cluster, "QM2", ("PAYROLL", "")).await;
    cluster.wait_depth(2, DEAD, 2);
    cluster.mqsc(2, "DEFINE QREMOTE(QM1) RQMNAME(QM2)");
    let retried = cluster.run_as("admin", &["dlq", "retry", DEAD, "--all", "-m", "QM2"]);
    assert_has(&text(&retried.stdout), "2035");
    cluster.wait_depth(2, DEAD, 2);
    cluster.wait_depth(2, "PAYROLL", 0);

    cluster.mqsc(2, &closed.replace("NONE", "PUT"));
    cluster.run_as("admin", &["dlq", "retry", DEAD, "--all", "-m", "QM2"]);
    cluster.wait_depth(2, "PAYROLL", 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retried_report_does_not_follow_an_alias_of_its_sender_to_a_uniform_member() {
    let mut ours = Installation::create("ferrymq init ours --uniform", 2);
    let mut bank = Installation::create("ferrymq init bank --qmgrs BANK,BANK2", 2);
    join(&mut ours, &mut bank);
    ours.mqsc(1, "DELETE CHANNEL(QM1.TO.BANK)\nDELETE QLOCAL(BANK)");
    put_undeliverable(&bank, "QM1", ("ORDERS", "")).await;
    ours.wait_depth(1, DEAD, 2);
    ours.mqsc(1, "DEFINE QREMOTE(BANK) RQMNAME(QM2) UNIFORM(NO)");
    let retry = ["dlq", "retry", DEAD, "--origin", "ORDERS", "-m", "QM1"];
    assert_has(&text(&ours.run_as("admin", &retry).stdout), "2035");
    ours.wait_depth(1, DEAD, 2);

    ours.mqsc(
        1,
        "SET AUTHREC PROFILE(ORDERS) OBJTYPE(QUEUE) PRINCIPAL('bank') AUTHADD(PUT,SETALL)",
    );
    ours.admin(&retry.join(" "));
    ours.wait_depth(2, "ORDERS", 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_a_large_publication_reaches_many_subscribers_on_another_member() {
    let mut cluster = Installation::create("ferrymq init c --uniform", 2);
    cluster.start();
    // Each member has then applied the definitions of the other.
    for node in [2, 1] {
        cluster.mqsc(node, "DEFINE QLOCAL(NEWS) REPLACE");
    }
    let client = cluster.client().await;
    let session = client.session().await.unwrap();
    for n in 0..100 {
        let mut call = subscribe_to(&format!("S{n}"), "t");
        call.queue = "NEWS".into();
        let subscription = session.subscribe(call).await.unwrap();
        subscription.close().await.unwrap();
    }
    std::fs::write(cluster.path("body"), vec![7; 3 << 20]).unwrap();
    cluster.admin("pub t @body --persistent -m QM2");
    cluster.admin("put ORDERS@QM1 order -m QM2");
    cluster.wait_depth(1, "ORDERS", 1);
    cluster.wait_depth(1, "NEWS", 100);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_report_for_a_sender_outside_the_cluster_needs_a_record() {
    let nodes = Nodes::pair().await;
    nodes.expect_logged(UNDELIVERED);
    let narrow = "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(RCVR) MCAUSER('outsider');ALTER QMGR AUTHREC(ENABLED);DEFINE QLOCAL(QM1) USAGE(XMITQ)";
    run(&nodes, 2, narrow).await;
    let put = described(put_to("OUT.2", "x"), |d| {
        (d.report, d.reply_to_queue) = (EXCEPTION, "REPORTS".into());
    });
    nodes.client(1).await.put(put).await.unwrap();
    nodes.wait_depth(2, "DLQ", 2).await;
}
