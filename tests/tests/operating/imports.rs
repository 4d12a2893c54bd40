//! `config import` beside other programs, and the rule for failures in every kind of script.

use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{Dev, Home, assert_has, check};

use super::shell;
use super::startup_scripts::NODE;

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
        [ $(ferrymq config export | grep -c readers) = 1 ]
        planned="DEFINE CHANNEL(C) CHLTYPE(SVRCONN); SET CHLAUTH(C) TYPE(BLOCKUSER) USERLIST('eve')"
        import "MOVE QLOCAL(A) TOQLOCAL(NONE); $planned; DELETE QLOCAL(A); DELETE $record" && exit 1
        [ $(ferrymq config export | grep -c readers) = 1 ]
        import 'MOVE QLOCAL(A) TOQLOCAL(B); ALTER QLOCAL(A) USAGE(XMITQ)'
        ferrymq get B
    "#;
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{script}")),
        "kept",
    );
}

#[test]
fn every_kind_of_script_refuses_the_same_commands_after_a_failure() {
    let script = r#"
        sed -i 's/, strict = true//' node.toml
        echo "ALTER QMGR AUTHREC(ENABLED); DEFINE QLOCAL('a-1'); DEFINE QLOCAL(B) MAXDEPTH(1)" >start.mqsc; serve
        seq 3 | ferrymq put a-1 --lines --persistent
        grant="SET AUTHREC PROFILE('a-1') OBJTYPE(QUEUE) GROUP('newcomers') AUTHADD(GET)"
        restart() { stop; serve; ferrymq config autoconfig; }
        depth=100
        for first in 'MOVE QLOCAL(TYPO) TOQLOCAL(B)' 'STOP CHANNEL(TYPO)' "DELETE QLOCAL('a-1')" "MOVE QLOCAL('a-1') TOQLOCAL(B) TYPE(ADD)"; do
            for run in 'ferrymq mqsc -f' 'ferrymq config import --from ibm' restart; do
                depth=$((depth + 1))
                printf '%s\n' 'DELETE QLOCAL(NONE) IGNSTATE(YES)' "$first" "$grant" 'DEFINE QLOCAL(LAST)' "ALTER QLOCAL('a-1') MAXDEPTH($depth)" >start.mqsc
                $run start.mqsc >out && exit 1
                [ $(grep -c FMQ8317E out) = 2 ] || { cat out >&2; exit 1; }
                [ $(ferrymq config export | grep -c newcomers) = 0 ]
                ferrymq mqsc -e "DISPLAY QLOCAL('a-1') MAXDEPTH" | grep "MAXDEPTH($depth)"
            done
        done
        ferrymq mqsc -e "DISPLAY QLOCAL('a-1') CURDEPTH"
    "#;
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{script}")),
        "CURDEPTH(2)",
    );
}

#[test]
fn regression_an_import_reports_what_has_happened_to_each_command() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let import = |script: &str, status| {
        let file = home.file("a.mqsc", script);
        dev.check(&["config", "import", "--from=ibm", &file], status)
            .0
    };
    let out = import(
        "DEFINE QLOCAL(PAY.IN)\nALTER CHANNEL(OLD) CHLTYPE(SVRCONN) MCAUSER('pay')",
        1,
    );
    assert_has(&out, "1  not run      DEFINE QLOCAL(PAY.IN)");
    assert!(
        out.ends_with("nothing was imported: 0 unsupported, 1 wrong, 1 not run\n"),
        "{out}"
    );

    let harmless = "DELETE QLOCAL(PAY.IN) IGNSTATE(YES);DEFINE QLOCAL(PAY.IN);DISPLAY CHSTATUS(NONE);\
        DEFINE LISTENER(L) PORT(1);START LISTENER(L);START SERVICE(S);DISPLAY CONN(*) WHERE(APPLTAG EQ 'none')";
    let out = import(harmless, 0);
    assert_has(&out, "4 accepted, 3 ignored");
    assert_has(&out, "No connection matches");

    let pam =
        "DEFINE AUTHINFO(DIR) AUTHTYPE(IDPWOS) AUTHENMD(PAM) REPLACE;ALTER QMGR CONNAUTH(DIR)";
    assert_has(
        &import(pam, 10),
        "unsupported  ALTER QMGR CONNAUTH(DIR): Applications cannot connect",
    );
}

#[test]
fn regression_a_startup_script_warns_that_pam_locks_applications_out() {
    let script = "echo 'DEFINE AUTHINFO(DIR) AUTHTYPE(IDPWOS) AUTHENMD(PAM); ALTER QMGR CONNAUTH(DIR)' >start.mqsc; serve; cat log";
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{script}")),
        "Applications cannot connect",
    );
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
    assert_has(&report, "2 not run");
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
    for expected in ["3 not run", "kept"] {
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
        1,
        "{out}"
    );
    assert_has(&out, "kept");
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
            ferrymq mqsc QM2 -e "DEFINE QLOCAL($name); DEFINE CHANNEL($name) CHLTYPE(RCVR) $tls"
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
