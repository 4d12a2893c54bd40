//! `config import` on a cluster without plans, and beside other programs.

use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{Dev, Home, assert_has, check, json};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use super::shell::{self, repository};
use super::startup_scripts::NODE;

#[test]
fn regression_before_an_upgrade_is_confirmed_an_import_needs_its_restrictions_first() {
    let data = repository("tests/fixtures/release-47023ef/node.tar.gz");
    let script = r#"
        : >start.mqsc; serve
        echo 'DEFINE CHANNEL(SHOP) CHLTYPE(SVRCONN)' >open
        echo "SET CHLAUTH(SHOP) TYPE(BLOCKUSER) USERLIST('eve')" >>open
        echo 'DEFINE QLOCAL(FIRST); CLEAR QLOCAL(FIRST)' | cat - open >long
        ferrymq config import --from ibm long && exit 1
        [ $(ferrymq config export | grep -c "'FIRST'") = 0 ]
        tac open >closed
        ferrymq config import --from ibm closed
    "#;
    let script = format!("tar xzf '{}'{NODE}{script}", data.display());
    assert_has(
        &shell::run(&Home::new(), &script),
        "After this command, channel SHOP lacks its final restrictions",
    );
}

/// The report of the invalid lines fills a pipe, so the last stage waits for the reader.
const LONG_IMPORT: &str = r#"
    echo 'DEFINE QLOCAL(OURS); DEFINE QLOCAL(THEIRS)' >start.mqsc; serve
    echo 'ALTER QLOCAL(OURS) MAXDEPTH(1); CLEAR QLOCAL(OURS)' >long
    yes 'DEFINE QLOCAL(A) MAXDEPTH(X)' | head -5000 >>long
    cat >>long <<END
DEFINE CHANNEL(SHOP) CHLTYPE(SVRCONN)
SET CHLAUTH(SHOP) TYPE(BLOCKUSER) USERLIST('eve')
ALTER QLOCAL(OURS) MAXDEPTH(2)
DEFINE QLOCAL(THEIRS) REPLACE
END
    ferrymq config import --from ibm long |"#;

#[test]
fn regression_an_import_overwrites_only_its_own_changes() {
    let script = "{ read; ferrymq mqsc -q -e 'ALTER QLOCAL(THEIRS) GET(DISABLED)'; tail -2; }
        ferrymq mqsc -e 'DISPLAY QLOCAL(OURS) MAXDEPTH; DISPLAY QLOCAL(THEIRS) GET'";
    let out = shell::run(&Home::new(), &format!("{NODE}{LONG_IMPORT}{script}"));
    for expected in ["FMQ8051E", "5 accepted", "GET(DISABLED)", "MAXDEPTH(2)"] {
        assert_has(&out, expected);
    }
}

#[test]
fn regression_an_import_warns_when_it_clears_the_dead_letter_queue() {
    let script = r#"
        echo 'DEFINE QLOCAL(DEAD); ALTER QMGR DEADQ(DEAD)' >start.mqsc; serve
        echo "ALTER QMGR DEADQ(' ')" >dump
        for _ in 1 2; do ferrymq config import --from ibm dump 2>&1; done
    "#;
    let out = shell::run(&Home::new(), &format!("{NODE}{script}"));
    assert_eq!(out.matches("ALTER QMGR DEADQ('DEAD')").count(), 1, "{out}");
}

#[test]
fn regression_an_import_finishes_although_its_reader_leaves() {
    let script = "head -1; ferrymq mqsc -e 'DISPLAY QLOCAL(OURS) MAXDEPTH'";
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{LONG_IMPORT}{script}")),
        "MAXDEPTH(2)",
    );
}

#[test]
fn regression_an_import_follows_the_real_result_of_a_move() {
    let script = r#"
        record="AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP('readers')"
        echo "DEFINE QLOCAL(A); DEFINE QLOCAL(B); SET $record AUTHADD(GET)" >start.mqsc; serve
        ferrymq put A kept
        import() { echo "$1" >script; ferrymq config import --from ibm script; }
        import "MOVE QLOCAL(A) TOQLOCAL(NONE); DELETE QLOCAL(A) PURGE; DELETE $record" && exit 1
        [ $(ferrymq config export | grep -c readers) = 0 ]
        planned="DEFINE CHANNEL(C) CHLTYPE(SVRCONN); SET CHLAUTH(C) TYPE(BLOCKUSER) USERLIST('eve')"
        import "SET $record AUTHADD(GET)"
        import "MOVE QLOCAL(A) TOQLOCAL(NONE); $planned; DELETE QLOCAL(A); DELETE $record" && exit 1
        [ $(ferrymq config export | grep -c readers) = 0 ]
        import 'MOVE QLOCAL(A) TOQLOCAL(B); ALTER QLOCAL(A) USAGE(XMITQ)'
        ferrymq get B
    "#;
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{script}")),
        "kept",
    );
}

#[test]
fn regression_no_kind_of_script_opens_a_queue_whose_purge_it_has_skipped() {
    let script = r#"
        sed -i 's/, strict = true//' node.toml
        subscribe="DEFINE SUB(S) TOPICSTR('s') DEST(B)"
        echo "ALTER QMGR AUTHREC(ENABLED); DEFINE QLOCAL('a-1'); DEFINE QLOCAL(B) MAXDEPTH(1); $subscribe" >start.mqsc; serve
        seq 3 | ferrymq put a-1 --lines --persistent
        grant="SET AUTHREC PROFILE('a-1') OBJTYPE(QUEUE) GROUP('newcomers') AUTHADD(GET)"
        restart() { stop; serve; ferrymq config autoconfig; }
        for move in 'MOVE QLOCAL(TYPO) TOQLOCAL(B)' "MOVE QLOCAL('a-1' TOQLOCAL(B)" "MOVE QLOCAL('a-1') TOQLOCAL(B) TYPE(ADD)"; do
            printf '%s\n' 'DELETE SUB(S)' "$move" "CLEAR QLOCAL('a-1')" "$grant" "$subscribe" >start.mqsc
            for run in 'ferrymq mqsc -f' 'ferrymq config import --from ibm' restart; do
                $run start.mqsc >out || true
                grep 'GROUP(newcomers) has GET on QUEUE(a-1)' out || { cat out >&2; exit 1; }
                [ $(ferrymq config export | grep -c newcomers) = 0 ]
                ferrymq mqsc -e 'DISPLAY SUB(S)'
            done
        done
        ferrymq mqsc -e "$move; $grant; END; ${grant/a-1/B}" && exit 1
        [ $(ferrymq config export | grep -c newcomers) = 0 ]
        ferrymq mqsc -e "DISPLAY QLOCAL('a-1') CURDEPTH; CLEAR QLOCAL('a-1')"
        sed 's/TYPE(ADD)//' start.mqsc | ferrymq mqsc && exit 1
        [ $(ferrymq config export | grep -c newcomers) = 1 ]
    "#;
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{script}")),
        "CURDEPTH(2)",
    );
}

#[test]
fn regression_a_script_restores_earlier_access_and_withholds_only_grants_on_leftovers() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let expand = |text: &str| text.replace('@', "SET AUTHREC OBJTYPE(QUEUE) GROUP('g') PROFILE");
    dev.check(&["mqsc", "-e", &expand("ALTER QMGR AUTHREC(ENABLED);DEFINE QL(A);DEFINE QL(B);DEFINE QL(C);DEFINE QL(EMPTY);DEFINE CHANNEL(APP) CHLTYPE(SVRCONN);@(A) AUTHADD(GET)")], 0);
    for command in [
        ["mqsc", "-f"].as_slice(),
        &["config", "import", "--from=ibm"],
    ] {
        for queue in ["A", "B"] {
            dev.check(&["put", queue, "kept"], 0);
        }
        for (script, withheld) in [
            (
                "@(A) AUTHRMV(GET);MOVE QL(A) TOQLOCAL(B);CLEAR QL(A);@(A) AUTHADD(GET)",
                0,
            ),
            (
                "MOVE QL(GONE) TOQLOCAL(B);CLEAR QL(A);CLEAR QL(EMPTY);@(EMPTY) AUTHADD(GET)",
                0,
            ),
            ("MOVE QL(B) TOQLOCAL(NONE);@(B) AUTHADD(GET)", 1),
            ("CLEAR QL(B) WRONG;@(B) AUTHADD(GET)", 1),
            ("CLEAR QLOCL(B);MOVE QL(B) TOQLOCAL(EMPTY)", 1),
            ("DELETE QL(B);DEFINE QL(B);@(B) AUTHADD(GET)", 1),
            ("STOP CHANNEL(APP);CLAER QL(A);START CHANNEL(APP)", 0),
            ("STOP CHANNEL(APP);CLAER QL(A)", 0),
            (
                "STOP CHANNEL(APP);CLAER QL(A);START CHANNEL(APP);CLEAR QL(A);START CHANNEL(APP)",
                1,
            ),
            (
                "DEFINE QALIAS(VIA) TARGET(C) REPLACE;MOVE QL(B) TOQLOCAL(VIA) TYPE(ADD);CLEAR QL(C) WRONG;@(C) AUTHADD(GET);CLEAR QL(C)",
                1,
            ),
        ] {
            let file = home.file("a.mqsc", expand(script));
            let (out, _) = dev.check(&[command, &[file.as_str()]].concat(), 10);
            assert_eq!(
                out.matches("an earlier command may have left").count(),
                withheld,
                "{command:?} {out}"
            );
        }
    }
}

#[test]
fn an_import_warns_of_a_locked_message_that_its_move_leaves() {
    let script = r"
        echo 'DEFINE QLOCAL(A); DEFINE QLOCAL(B)' >start.mqsc; serve
        echo 'MOVE QLOCAL(A) TOQLOCAL(B)' >script
        # The message fills the pipe, and stays locked until it is printed.
        seq 100000 | ferrymq put A
        ferrymq get A | { read; ferrymq config import --from ibm script 2>&1; cat >/dev/null; }
    ";
    let out = shell::run(&Home::new(), &format!("{NODE}{script}"));
    assert_has(&out, "FMQ8318W");
}

/// `#` stands for the number of the round, and `@` for a record of the queue that cannot be deleted.
const AFTER_A_FAILED_MOVE: [&str; 10] = [
    "DELETE QLOCAL(OLD#)",
    "DELETE QLOCAL(OLD#) PURGE",
    "DELETE QLOCAL(OLD#) AUTHREC(NO)",
    "DELETE @",
    "SET @ AUTHADD(NONE);DELETE @",
    "DEFINE QALIAS(OLD#) TARGET(NEW#) REPLACE",
    "DEFINE QLOCAL(NEW#)",
    "DEFINE QLOCAL(OLD#)",
    "SET AUTHREC PROFILE(OLD#) OBJTYPE(QUEUE) GROUP('new') AUTHADD(GET)",
    // These two make their stage a plan.
    "DEFINE CHANNEL(C#) CHLTYPE(SVRCONN);SET CHLAUTH(C#) TYPE(BLOCKUSER) USERLIST('eve')",
];

#[test]
fn regression_an_import_has_the_result_of_the_commands_that_it_reports_as_accepted() {
    let homes = [Home::new(), Home::new()];
    let [imported, single] = homes.each_ref().map(Dev::start);
    let mut random = StdRng::seed_from_u64(1);
    let generated = std::iter::repeat_with(|| {
        [(); 5]
            .map(|()| *AFTER_A_FAILED_MOVE.choose(&mut random).unwrap())
            .join(";")
    });
    let known = [
        "DELETE @;SET @ AUTHADD(NONE);DELETE @",
        "SET AUTHREC PROFILE(OLD#) OBJTYPE(QUEUE) GROUP('new') AUTHADD(GET);DEFINE QALIAS(OLD#) TARGET(NEW#)",
    ];
    let (mut runs, mut withheld) = (0, Vec::new());
    for (round, middle) in known
        .map(str::to_owned)
        .into_iter()
        .chain(generated)
        .take(14)
        .enumerate()
    {
        let fill = |text: &str| {
            text.replace('@', "AUTHREC PROFILE(OLD#) OBJTYPE(QUEUE) GROUP('g')")
                .replace('#', &round.to_string())
        };
        let subscribe = "DEFINE SUB(S#) TOPICSTR('s#') DEST(IN#)";
        let earlier = fill(&format!(
            "DEFINE QLOCAL(OLD#);DEFINE QLOCAL(IN#);{subscribe};ALTER QMGR AUTHREC(ENABLED);\
             SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET);SET @ AUTHADD(BROWSE)"
        ));
        for node in [&imported, &single] {
            node.check(&["mqsc", "-e", &earlier], 0);
            node.check(&["put", &fill("OLD#"), "kept"], 0);
        }
        let script = fill(&format!(
            "DELETE SUB(S#);ALTER QLOCAL(IN#) GET(DISABLED);MOVE QLOCAL(OLD#) TOQLOCAL(NONE);DELETE QLOCAL(OLD#);\
             {middle};{subscribe};ALTER QLOCAL(IN#) GET(ENABLED)"
        ));
        let file = homes[0].file("a.mqsc", script.replace(';', "\n"));
        let (out, _) = imported.check(
            &[
                "config",
                "import",
                "--from=ibm",
                "--keep-grants",
                &file,
                "--output=json",
            ],
            10,
        );
        let report = json(&out);
        if report["cancelled"] == false {
            let lines = script.split(';').zip(report["lines"].as_array().unwrap());
            let accepted = Vec::from_iter(
                lines
                    .filter(|(_, it)| it["verdict"] == "accepted")
                    .map(|(it, _)| it),
            )
            .join(";");
            assert_has(
                &accepted,
                &fill(&format!("{subscribe};ALTER QLOCAL(IN#) GET(ENABLED)")),
            );
            single.check(&["mqsc", "-e", &accepted], 0);
            runs += 1;
        }
        withheld.push(out.matches("FMQ8317E").count());
        let [one, other] = [&imported, &single].map(|it| it.check(&["config", "export"], 0).0);
        let [one, other] = [&one, &other]
            .map(|it| Vec::from_iter(it.lines().filter(|line| !line.starts_with('*'))));
        assert_eq!(one, other, "{script}\n{out}");
    }
    assert!(
        runs >= 10 && withheld.starts_with(&[2, 1]),
        "{runs} {withheld:?}"
    );
}

#[test]
fn regression_nothing_is_imported_if_the_caller_may_not_set_a_restriction() {
    let script = r#"
        ferrymq init c --nodes 1 --port $port >/dev/null
        sed -i 's/^\[auth\]/&\nrole_peers = { read-only = ["OU=Applications,O=FerryMQ"] }/' c/node1/ferrymq.toml
        record() { echo "SET AUTHREC PROFILE('$1') OBJTYPE($2) GROUP('Applications') AUTHADD($3)"; }
        { record self QMGR DSP; record @class QUEUE CRT; record '**' QUEUE CRT; record SYSTEM.ADMIN.COMMAND.QUEUE QUEUE PUT; } >>c/node1/objects.mqsc
        ferrymq serve --config c/node1/ferrymq.toml >log 2>&1 &
        eventually 'grep FMQ9043I log'
        . c/app.env
        echo 'DEFINE QLOCAL(FIRST)' >allowed
        record ORDERS QUEUE NONE | cat allowed - >script
        ferrymq config import --from ibm script 2>&1 && exit 1
        ferrymq config import --from ibm allowed
        (. c/admin.env; ferrymq mqsc -q -e "$(record self QMGR CHG)")
        { record IN QUEUE CRT,CHG; echo 'DEFINE QALIAS(IN) TARGET(FIRST); ALTER QALIAS(IN) TARGET(ORDERS)'; } >script
        ferrymq config import --from ibm script 2>&1 | grep 'you lack the authority' >/dev/null
        ferrymq mqsc -q -e "$(head -1 script)"
        ferrymq config import --from ibm --keep-grants script
    "#;
    let out = shell::run(&Home::new(), script);
    assert_has(&out, "you lack the authority for it");
    assert_has(&out, "nothing is imported");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_an_import_tries_to_replace_a_channel_that_is_running_at_its_start() {
    let nodes = Nodes::started(2, false).await;
    nodes.link(1, 2).await;
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    nodes
        .wait_for(1, "DISPLAY CHSTATUS(QM1.TO.QM2)", "STATUS", "RUNNING")
        .await;
    let replace = "DELETE CHANNEL(QM1.TO.QM2)\nDEFINE CHANNEL(QM1.TO.QM2) CHLTYPE(RCVR) SSLCIPH(ANY) MCAUSER('few')";
    let file = nodes.path("a.mqsc");
    std::fs::write(&file, format!("{replace}\nDEFINE QLOCAL(LATER)")).unwrap();
    let (report, _) = check(
        &nodes.run_line(2, &format!("config import --from ibm {}", file.display())),
        10,
    );
    assert_has(&report, "AMQ9514E");
    nodes.define(2, "DISPLAY QLOCAL(LATER)").await;
}

#[test]
fn regression_only_a_remote_queue_of_the_same_queue_manager_redirects_to_a_local_one() {
    let script = r#"
        record="AUTHREC PROFILE(Q) OBJTYPE(QUEUE) GROUP('g')"
        echo "ALTER QMGR AUTHREC(ENABLED); DEFINE QLOCAL(Q); SET $record AUTHADD(GET)" >start.mqsc; serve
        import() {
            echo "DEFINE QREMOTE(R) RNAME(Q) RQMNAME($1); CLEAR QLOCAL(Q); DELETE $record" >script
            ferrymq config import --from ibm script
        }
        import QM1 && exit 1
        import FAR
    "#;
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{script}")),
        "GROUP(g) has GET on QUEUE(Q)",
    );
}

#[test]
fn an_import_does_not_purge_the_source_of_a_withheld_move() {
    let script = r#"
        channel='CHANNEL(SHOP) CHLTYPE(SVRCONN)'
        echo "ALTER QMGR AUTHREC(ENABLED); DEFINE QLOCAL(HELD); DEFINE QLOCAL(OUT); DEFINE $channel" >start.mqsc
        echo "SET AUTHREC PROFILE(OUT) OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET)" >>start.mqsc; serve
        ferrymq put HELD kept
        # Their report fills the pipe.
        yes 'DEFINE QLOCAL(A) MAXDEPTH(X)' | head -5000 >long
        echo "ALTER $channel MCAUSER('few'); MOVE QLOCAL(HELD) TOQLOCAL(OUT); DELETE QLOCAL(HELD) PURGE; DEFINE QLOCAL(LAST)" >>long
        ferrymq config import --from ibm long | { read; ferrymq mqsc -q -e "ALTER $channel DESCR('theirs')"; tail -5; }
        ferrymq get HELD
    "#;
    let out = shell::run(&Home::new(), &format!("{NODE}{script}"));
    for expected in [
        "QUEUE(OUT) is opened before channel SHOP",
        "may have left messages on HELD",
        "1 accepted",
        "kept",
    ] {
        assert_has(&out, expected);
    }
}

#[test]
fn regression_an_import_moves_nothing_behind_an_alias_whose_revocation_has_failed() {
    let script = r#"
        record="AUTHREC PROFILE(IN) OBJTYPE(QUEUE) GROUP('g')"
        echo "ALTER QMGR AUTHREC(ENABLED); DEFINE QLOCAL(HELD); DEFINE QLOCAL(OUT); DEFINE QALIAS(IN) TARGET(OUT); SET $record AUTHADD(GET)" >start.mqsc; serve
        ferrymq put HELD kept
        printf '%s\n' 'MOVE QLOCAL(HELD) TOQLOCAL(OUT)' "DELETE $record" >late
        ferrymq config import --from ibm late && exit 1
        # Their report fills the pipe.
        { yes 'DEFINE QLOCAL(A) MAXDEPTH(X)' | head -5000; tac late; } >long
        ferrymq config import --from ibm long | { read; ferrymq mqsc -q -e "SET $record AUTHADD(INQ)"; tail -3; }
        ferrymq get HELD
    "#;
    let out = shell::run(&Home::new(), &format!("{NODE}{script}"));
    assert_eq!(
        out.matches("GROUP(g) has GET on QUEUE(IN)").count(),
        2,
        "{out}"
    );
    assert_has(&out, "kept");
}

#[test]
fn regression_the_script_of_a_caller_who_may_not_export_does_not_move_leftovers() {
    let script = r#"
        ferrymq init c --nodes 1 --port $port; . c/admin.env
        ferrymq serve --config c/node1/ferrymq.toml >log 2>&1 &
        eventually 'grep FMQ9043I log'
        ferrymq cert client CN=shop,OU=Applications,O=FerryMQ --dir c/certs --out shop
        ferrymq mqsc -e "DEFINE QLOCAL(Q.A); DEFINE QLOCAL(Q.B); DEFINE QLOCAL(Q.C); DEFINE QLOCAL(Q.D)" \
            -e "SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('shop') AUTHADD(CONNECT,DSP)" \
            -e "SET AUTHREC PROFILE('Q.*') OBJTYPE(QUEUE) PRINCIPAL('shop') AUTHADD(ALL)"
        ferrymq put Q.A kept; ferrymq put Q.C moved
        refuses() {
            ferrymq mqsc -e "$2" --channel APP.SVRCONN --cert shop.crt --key shop.key >out && exit 1
            [ $? = 10 ] && [ $(grep -c FMQ8317E out) = $1 ] || { cat out >&2; exit 1; }
        }
        refuses 0 'CLEAR QLOCL(Q.B); ALTER QLOCAL(Q.B) GET(ENABLED)'
        refuses 0 'CLEAR QLOCL(Q.A); ALTER QLOCAL(Q.A) MAXDEPTH(9); MOVE QLOCAL(Q.C) TOQLOCAL(Q.D)'
        refuses 2 'CLEAR QLOCL(Q.A); MOVE QLOCAL(Q.A) TOQLOCAL(Q.B); DELETE QLOCAL(Q.C); DISPLAY QLOCAL(Q.A)'
        ferrymq get Q.D; ferrymq get Q.A
    "#;
    assert_has(&shell::run(&Home::new(), script), "kept");
}

#[test]
fn regression_neither_a_second_run_nor_a_concurrent_change_hides_an_early_grant() {
    let script = r#"
        grant() { echo "SET AUTHREC PROFILE('$1') OBJTYPE(QUEUE) GROUP('$2') AUTHADD(GET)"; }
        echo "ALTER QMGR AUTHREC(ENABLED); DEFINE QLOCAL('a-1'); DEFINE CHANNEL(APP) CHLTYPE(SVRCONN); $(grant 'V*' g)" >start.mqsc; serve
        ferrymq put a-1 kept --persistent
        is_stopped() { ferrymq mqsc -e 'DISPLAY CHSTATUS(APP)' | grep 'STATUS(STOPPED)'; }
        printf '%s\n' 'STOP CHANNEL(APP)' "DEFINE QALIAS(VIA) TARGET('a-1')" "DELETE QLOCAL('a-1')" "DEFINE QLOCAL('a-1')" 'START CHANNEL(APP)' >script
        for command in 'mqsc -f' 'config import --from ibm'; do
            for run in 1 2; do
                ferrymq $command script | grep FMQ8317E
                is_stopped
            done
            stop; sed -i 's/, strict = true//' node.toml; cp script start.mqsc; serve
            is_stopped
            ferrymq mqsc -e 'DELETE QALIAS(VIA); START CHANNEL(APP)'
        done

        {
            echo 'STOP CHANNEL(APP)'; eventually is_stopped >&2
            ferrymq mqsc -e "$(grant a-1 readers)" >&2
            echo "CLAER QLOCAL('a-1'); START CHANNEL(APP)"
        } | ferrymq mqsc | grep AMQ8018I
        {
            echo 'STOP CHANNEL(APP)'; grant a-1 newcomers
            eventually 'ferrymq config export | grep newcomers' >&2
            ferrymq mqsc -e 'DEFINE QLOCAL(THEIRS)' >&2
            tail -3 script
        } | ferrymq mqsc | grep FMQ8317E
        is_stopped

        { echo "MV QLOCAL('a-1') TOQLOCAL(THEIRS)"; grant a-1 others; } >script
        for command in 'mqsc -f' 'config import --from ibm'; do
            ferrymq $command script | grep FMQ8317E
        done
        ferrymq get a-1
    "#;
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{script}")),
        "kept",
    );
}

#[test]
fn regression_a_script_leaves_its_sender_stopped_only_for_a_new_partner() {
    let script = r#"
        sender() { echo "DEFINE CHANNEL(OUT) CHLTYPE(SDR) CONNAME('$1($port)') XMITQ(X) REPLACE"; }
        echo "DEFINE QLOCAL(X) USAGE(XMITQ); $(sender 127.0.0.1)" >start.mqsc; serve
        sed -i 's/, strict = true//' node.toml
        ferrymq put PAY@X kept --persistent
        is_stopped() { ferrymq mqsc -e 'DISPLAY CHSTATUS(OUT)' | grep 'STATUS(STOPPED)'; }
        for command in 'mqsc -f' 'config import --from ibm'; do
            printf '%s\n' 'DELETE CHANNEL(OUT)' "$(sender localhost)" 'DELETE QLOCAL(X)' 'START CHANNEL(OUT)' >start.mqsc
            for run in 1 2; do
                ferrymq $command start.mqsc | grep 'STOP CHANNEL runs instead'; is_stopped
                stop; serve; is_stopped
            done
            ferrymq mqsc -e "DELETE CHANNEL(OUT); $(sender 127.0.0.1)"
            printf '%s\n' 'STOP CHANNEL(OUT)' "$(sender 127.0.0.1)" 'DELETE QLOCAL(X)' 'START CHANNEL(OUT)' >same
            ferrymq $command same | grep FMQ8317E && exit 1
            is_stopped && exit 1
            ferrymq mqsc -e 'STOP CHANNEL(OUT) MODE(FORCE)'; eventually is_stopped
            ferrymq mqsc -e "DELETE CHANNEL(OUT); $(sender 127.0.0.1)"
        done
        ferrymq mqsc -e 'DISPLAY QLOCAL(X) CURDEPTH'
    "#;
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{script}")),
        "CURDEPTH(1)",
    );
}

#[test]
fn regression_no_script_runs_an_early_grant_after_a_failed_suspension() {
    let script = r#"
        echo "ALTER QMGR AUTHREC(ENABLED); DEFINE QLOCAL(PAY); DEFINE QLOCAL(OLD)" >start.mqsc; serve
        sed -i 's/, strict = true//' node.toml
        for suspension in 'STOP CHANNEL(TYPO)' 'ALTER QLOCAL(TYPO) GET(DISABLED)' 'ALTER QLOCAL(PAY) GET(DISABLD)'; do
            printf '%s\n' 'ALTER QLOCAL(OLD) MAXDEPTH(9)' "$suspension" "SET AUTHREC PROFILE(PAY) OBJTYPE(QUEUE) GROUP('newcomers') AUTHADD(GET)" \
                'MOVE QLOCAL(PAY) TOQLOCAL(OLD) TYPE(ADD)' >start.mqsc
            for command in 'mqsc -f' 'config import --from ibm'; do
                ferrymq put PAY kept --persistent
                ferrymq $command start.mqsc | grep 'does not suspend access'
            done
            ferrymq config export | grep newcomers && exit 1
        done
        { head -3 start.mqsc; yes "* $(printf %0999d 0)" | head -2000; echo 'CLEAR QLOCAL(PAY)'; } >long
        ferrymq put PAY old; ferrymq mqsc -f long | grep 'does not suspend access'
        ferrymq put PAY old; ferrymq mqsc <long | grep 'does not suspend access'
        # While a single copy starts, only its senders can read.
        ferrymq put PAY kept --persistent
        stop; serve; ferrymq config export | grep newcomers
        ferrymq mqsc -e "DEFINE QLOCAL(X) USAGE(XMITQ); DEFINE CHANNEL(OUT) CHLTYPE(SDR) CONNAME('127.0.0.1($port)') XMITQ(X)"
        ferrymq put PAY@X kept --persistent
        echo "STOP CHANEL(OUT); ALTER CHANNEL(OUT) CHLTYPE(SDR) CONNAME('localhost($port)'); CLEAR QLOCAL(X)" >start.mqsc
        stop; serve; grep FMQ9111E log | grep 'does not suspend access'
        ferrymq mqsc -e 'DISPLAY QLOCAL(OLD) CURDEPTH'
    "#;
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{script}")),
        "CURDEPTH(7)",
    );
}

#[test]
fn regression_stopping_a_channel_on_one_uniform_member_allows_no_early_grant() {
    let script = r#"
        ferrymq init c --nodes 2 --uniform --port $port; . c/admin.env
        elect_after 2s c
        for n in 1 2; do ferrymq serve --config c/node$n/ferrymq.toml >$n.log 2>&1 & done
        eventually 'grep FMQ9043I 1.log && grep FMQ9043I 2.log'
        record="SET AUTHREC PROFILE(PAY) OBJTYPE(QUEUE) GROUP('newcomers')"
        ferrymq mqsc -e 'DEFINE QLOCAL(PAY)'
        printf '%s\n' 'STOP CHANNEL(APP.SVRCONN)' "$record AUTHADD(GET)" 'CLEAR QLOCAL(PAY)' 'START CHANNEL(APP.SVRCONN)' >script
        for command in 'mqsc -f' 'config import --from ibm --keep-grants'; do
            ferrymq put PAY old
            ferrymq $command script | grep 'covers only one member'
        done
        ferrymq config export | grep newcomers && exit 1
        ferrymq put PAY old
        { echo 'ALTER QLOCAL(PAY) GET(DISABLED)'; cat script; echo 'ALTER QLOCAL(PAY) GET(ENABLED)'; } >safe
        ferrymq mqsc -f safe
        ferrymq config export | grep -c newcomers
    "#;
    assert!(shell::run(&Home::new(), script).ends_with("\n1\n"));
}

#[test]
fn regression_a_recreated_sender_sends_only_the_messages_that_follow_its_clear() {
    let script = r#"
        ferrymq init c --nodes 2 --port $port; . c/admin.env
        elect_after 2s c
        for n in 1 2; do ferrymq serve --config c/node$n/ferrymq.toml >$n.log 2>&1 & done
        eventually 'grep FMQ9043I 1.log && grep FMQ9043I 2.log'
        tls="SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('OU=Nodes,O=FerryMQ')"
        sender() { echo "DEFINE CHANNEL($name) CHLTYPE(SDR) CONNAME('127.0.0.1($1)') XMITQ($name) $tls"; }
        FILE() { ferrymq mqsc -f script -o json >out; grep -oE 'AMQ80[0-9]+I' out | xargs | grep 'AMQ8015I AMQ8014I AMQ8022I'; }
        IMPORT() { ferrymq config import --from ibm script; }
        PIPE() { { head -2 script; eventually 'grep AMQ8015I piped' >&2; tail -3 script | paste -sd';'; } | ferrymq mqsc >piped; }
        for name in FILE IMPORT PIPE; do
            ferrymq mqsc QM2 -e "DEFINE QLOCAL($name); DEFINE CHANNEL($name) CHLTYPE(RCVR) MCAUSER('ferrymq-mca') $tls"
            ferrymq mqsc -e "DEFINE QLOCAL($name) USAGE(XMITQ) TRIGGER INITQ(SYSTEM.CHANNEL.INITQ); $(sender $port)" \
                -e "DEFINE QREMOTE(TO.$name) RNAME($name) RQMNAME(QM2) XMITQ($name); STOP CHANNEL($name)"
            ferrymq put TO.$name old
            printf '%s\n' "STOP CHANNEL($name)" "DELETE CHANNEL($name)" "$(sender $((port + 1)))" "CLEAR QLOCAL($name)" "START CHANNEL($name)" >script
            $name
            ferrymq put TO.$name new
            [ "$(ferrymq get $name -m QM2 --wait 90s)" = new ]
        done
        # A later success on the same line does not hide a failure.
        ferrymq mqsc -q -e 'CLEAR QLOCAL(NONE); PING QMGR' | grep AMQ8147E
        cat piped
    "#;
    assert_has(
        &shell::run(&Home::new(), script),
        "Postponed command: DEFINE CHANNEL(PIPE)",
    );
}
