//! Startup scripts that are interrupted, or whose restrictions fail.

use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{Home, assert_has, check};

use super::shell::{self, repository};

/// `serve` fails if the node ends before it is ready.
pub(super) const NODE: &str = r#"
    cat >node.toml <<END
node = { name = "one", data_dir = "data", qmgrs = ["QM1"] }
listen = { mq = "127.0.0.1:$port" }
storage = { max_message = "1MiB", segment = "2MiB", journal = "8MiB" }
autoconfig = { mqsc = ["start.mqsc"], strict = true }
END
    export FERRYMQ_URL=http://127.0.0.1:$port
    ulimit -c 0
    serve() {
        : >log
        ferrymq serve --config node.toml >>log 2>&1 &
        until grep -q FMQ9043I log; do kill -0 $! || { tail -1 log >&2; return 1; }; sleep 0.05; done
    }
    stop() { kill -9 $! || true; wait $! || true; }
"#;

#[test]
fn regression_a_script_continues_after_a_crash_at_any_write() {
    let script = r#"
        echo 'DEFINE QLOCAL(OLD)' >start.mqsc
        serve
        seq 600 | ferrymq put OLD --lines --persistent >/dev/null
        stop
        mv data before
        cat >script <<END
DEFINE QLOCAL(NEW) REPLACE
CLEAR QLOCAL(NEW)
MOVE QLOCAL(OLD) TOQLOCAL(NEW)
DELETE QLOCAL(OLD) PURGE
DEFINE QALIAS(OLD) TARGET(NEW)
END
        crash() { rm -rf data; cp -a before data; cp script start.mqsc; ! FERRYMQ_CRASH_AT=$1 serve; }
        finish() { serve; ferrymq browse OLD --lines | cmp - <(seq 600); ferrymq mqsc -q -e 'DISPLAY QALIAS(OLD)'; stop; }
        for point in move.after_page raft.before_append raft.before_apply; do
            hit=1
            while crash $point:$hit; do
                wait $! || [ $? = 134 ]
                # The log's last write may come after the script has ended.
                if grep -q QALIAS log && [ ! -e data/autoconfig-stage.QM1.json ]; then : >start.mqsc; fi
                finish
                hit=$((hit + 1))
            done
            stop
            [ $hit -gt 2 ]
        done

        crash move.after_page
        echo 'ALTER QLOCAL(LATE) MAXDEPTH(1)' >>start.mqsc
        serve && exit 1
        sed -i 's/ALTER/DEFINE/; s/TOQLOCAL(NEW)/& TYPE(ADD)/' start.mqsc
        finish
        ls data
    "#;
    let files = shell::run(&Home::new(), &format!("{NODE}{script}"));
    assert!(!files.contains("autoconfig"), "{files}");
}

#[test]
fn regression_an_ibm_dump_passes_as_a_strict_script() {
    let dump = repository("tests/fixtures/ibm/default-objects.mqsc");
    let script = format!(
        "{NODE}cp '{}' start.mqsc; serve; stop; serve; cat log",
        dump.display()
    );
    assert_has(&shell::run(&Home::new(), &script), "FMQ9049I");
}

#[test]
fn regression_no_purge_follows_a_mistyped_move() {
    let script = r"
        echo 'DEFINE QLOCAL(OLD)' >start.mqsc
        serve
        ferrymq put OLD kept --persistent
        stop
        sed -i 's/, strict = true//' node.toml
        echo 'MOVE QLOCAL(OLD) TOQLOCAL(+UNSET+); CLEAR QLOCAL(OLD); DELETE QLOCAL(OLD) PURGE' >start.mqsc
        serve
        grep -q FMQ8317E <(ferrymq config autoconfig)
        ferrymq get OLD
    ";
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{script}")),
        "kept",
    );
}

#[test]
fn regression_no_grant_applies_while_its_restriction_cannot_be_read() {
    let script = r#"
        sed -i 's/"start.mqsc"], strict = true/"start.mqsc", "close.mqsc"]/' node.toml
        echo 'DEFINE QLOCAL(PAY); ALTER QMGR AUTHREC(ENABLED)' >start.mqsc; : >close.mqsc
        serve; stop
        echo "SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) GROUP('apps') AUTHADD(GET)" >>start.mqsc
        records() { serve; grep -o 'FMQ9111E.*' log || true; [ $(ferrymq config export | grep -c apps) = $1 ]; stop; }
        rm close.mqsc
        records 0
        echo "SET AUTHREC PROFILE(PAY) OBJTYPE(QUEUE) GROUP('apps') AUTHADD(NON)" >close.mqsc
        records 0
        sed -i s/NON/NONE/ close.mqsc
        records 2
    "#;
    let errors = shell::run(&Home::new(), &format!("{NODE}{script}"));
    assert_has(&errors, "close.mqsc may control access, and cannot be read");
    assert_has(&errors, "close.mqsc may control access, and is invalid");
}

#[test]
fn regression_a_new_node_does_not_serve_while_a_restriction_fails() {
    let script = r#"
        sed -i 's/strict = true/&, first_start = ["first.mqsc"]/' node.toml
        echo 'DEFINE QLOCAL(PAY)' >first.mqsc
        # The script is missing.
        serve && exit 1
        sed -i 's/strict = true, //' node.toml
        echo "ALTER QMGR AUTHREC(ENABLED); ALTER QMGR CONAUTH(' ')" >start.mqsc
        for attempt in 1 2; do serve && exit 1; done
        cat log
        sed -i s/CONAUTH/CONNAUTH/ start.mqsc
        serve
    "#;
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{script}")),
        "did you mean CONNAUTH",
    );
}

#[test]
fn regression_a_new_queue_manager_does_not_start_late_without_its_scripts() {
    let script = r#"
        echo 'DEFINE QLOCAL(PAY) REPLACE' >start.mqsc
        serve; stop
        sed -i 's/"QM1"/&, "QM2"/; s/mqsc = /first_start = /' node.toml
        obstacle=$(dirname $(find data -name QM1))/QM2
        : >$obstacle
        serve && exit 1
        cat log
        rm $obstacle
        serve
        ferrymq mqsc QM2 -q -e 'DISPLAY QLOCAL(PAY)'
    "#;
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{script}")),
        "QM2 must run its scripts before it serves",
    );
}

/// `split` grants access before a `MOVE`, and restricts it afterwards. `older` only defines the queues.
const SPLIT: &str = r#"
    sed -i 's/, strict = true//' node.toml
    echo 'DEFINE QLOCAL(OLD) REPLACE; DEFINE QLOCAL(PAY) REPLACE; ALTER QMGR AUTHREC(ENABLED)' | tee older >start.mqsc
    cat older - >split <<END
SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) GROUP('apps') AUTHADD(GET)
MOVE QLOCAL(OLD) TOQLOCAL(PAY)
SET AUTHREC PROFILE(PAY) OBJTYPE(QUEUE) GROUP('apps') AUTHADD(NONE)
END
    records() { serve; [ $(ferrymq config export | grep -c apps) = $1 ]; stop; }
"#;

#[test]
fn regression_a_node_does_not_serve_a_grant_that_a_crash_has_left_unrestricted() {
    let script = r#"
        cp split start.mqsc
        FERRYMQ_CRASH_AT=move.after_page serve && exit 1
        for edit in rm touch 'cp older' touch; do $edit start.mqsc; serve && exit 1; done
        cat log
        file=$(tail -1 log | sed 's/.* or delete \(.*\) to serve.*/\1/')
        cp -a data crashed
        again() { rm -r data; cp -a crashed data; }
        rm $file; records 1
        again; echo "DELETE AUTHREC PROFILE('**') OBJTYPE(QUEUE) GROUP('apps')" >>start.mqsc; records 0
        again; sed s/NONE/INQ/ split >start.mqsc; records 2
        again; cp split start.mqsc; records 2
        cp older start.mqsc; records 2
    "#;
    for setup in [
        "serve; stop",
        "sed -i 's/mqsc = /first_start = /' node.toml",
    ] {
        let log = shell::run(&Home::new(), &format!("{NODE}{SPLIT}{setup}{script}"));
        assert_has(
            &log,
            "QM1 must not serve until the restrictions of its scripts apply",
        );
        assert_has(&log, "GROUP(apps) has GET on QUEUE(PAY)");
    }
}

#[test]
fn regression_no_grant_precedes_its_restriction_unless_that_can_be_recorded() {
    let script = r"
        serve; stop
        cp split start.mqsc
        ln -s /dev/full data/autoconfig-unfinished.QM1.unfinished
        records 0
        cat log
        records 2
    ";
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{SPLIT}{script}")),
        "No space left on device",
    );
}

#[test]
fn regression_a_repeated_first_start_skips_no_shared_restriction() {
    let script = r#"
        sed -i 's/mqsc = ."start.mqsc"./first_start = ["d"]/' node.toml
        mkdir -p d/QM2
        echo "ALTER QMGR UNICLUS(ALL)" | cat - split >d/QM2/a.mqsc
        sed -i 's/"QM1"/&, "QM2"/' node.toml
        FERRYMQ_CRASH_AT=move.after_page serve && exit 1
        echo "ALTER QMGR UNICLUS(ALL)" >join.mqsc
        sed -i 's/first_start/mqsc = ["join.mqsc"], &/' node.toml
        serve && exit 1
        cat log
        # QM1 runs it first.
        tail -1 split >>join.mqsc
        records 2
    "#;
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{SPLIT}{script}")),
        "would not revoke: GROUP(apps) has GET on QUEUE(PAY)",
    );
}

#[test]
fn a_first_start_gets_the_newest_defaults_and_commands_while_a_node_is_down() {
    let script = r#"
        ferrymq init c --nodes 3 --port $port >/dev/null
        elect_after 2s c
        echo "SET AUTHREC PROFILE('pay-slips') OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(NONE)" >>c/node1/objects.mqsc
        echo "DEFINE QLOCAL('pay-slips')" >>c/node1/objects.mqsc
        serve() { ferrymq serve --config c/node$1/ferrymq.toml >$1.log 2>&1 & }
        serve 2; serve 1
        eventually 'grep FMQ9043I 1.log'
        source c/admin.env
        ferrymq mqsc -m QM1 -e "DISPLAY AUTHREC PROFILE('pay-slips')" | grep -F 'AUTHLIST(NONE)'
        ferrymq mqsc -m QM1 -e "DISPLAY QLOCAL('pay-slips') DEFPSIST"
    "#;
    assert_has(&shell::run(&Home::new(), script), "DEFPSIST(YES)");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn without_a_majority_a_script_runs_up_to_its_first_change() {
    let mut nodes = Nodes::started_for_elections(2).await;
    nodes.define(1, "DEFINE CHANNEL(IN) CHLTYPE(RCVR)").await;
    nodes.terminate(2);
    let script = nodes.path("start.mqsc");
    std::fs::write(
        &script,
        "DEFINE CHANNEL(IN) CHLTYPE(RCVR) REPLACE\nSTART CHANNEL(IN)\nRESET CHANNEL(IN)\n\
         ALTER CHANNEL(IN) CHLTYPE(RCVR) MCAUSER('few')\nSTOP CHANNEL(IN)\nSTART CHANNEL(IN)",
    )
    .unwrap();
    nodes.configure(1, "autoconfig", &format!("mqsc = ['{}']", script.display()));
    nodes.expect_logged(&["FMQ9048W"]);
    nodes.restart(1).await;
    let (report, _) = check(&nodes.run_line(1, "config autoconfig"), 10);
    // The STOP is among them, or the channel would stay stopped.
    assert_has(&report, "6 commands, 3 failed");
    assert_eq!(report.matches("FMQ9107E").count(), 3, "{report}");
}

#[test]
fn regression_a_new_queue_manager_may_restrict_a_server_channel_in_a_later_stage() {
    let script = r#"
        echo "DEFINE QLOCAL(X) USAGE(XMITQ); DEFINE SUB(S) TOPICSTR('s') DEST(Q) DESTQMGR(X); DEFINE CHANNEL(C) CHLTYPE(SVR) XMITQ(X)" >start.mqsc
        echo "RESET CHANNEL(C); SET CHLAUTH(C) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)" >>start.mqsc; serve
        ferrymq mqsc -e 'DISPLAY CHLAUTH(C) ALL'
    "#;
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{script}")),
        "USERSRC(NOACCESS)",
    );
}

#[test]
fn regression_a_queue_that_is_opened_before_it_is_emptied_is_not_served_with_its_messages() {
    let script = r#"
        sed -i 's/, strict = true//' node.toml
        echo "ALTER QMGR AUTHREC(ENABLED); DEFINE QLOCAL('a-1'); DEFINE QLOCAL(B) MAXDEPTH(1); DEFINE QLOCAL(C)" >start.mqsc; serve
        seq 3 | ferrymq put a-1 --lines --persistent
        ferrymq put C later --persistent
        grant="SET AUTHREC PROFILE('a-1') OBJTYPE(QUEUE) GROUP('newcomers') AUTHADD(GET)"
        move="MOVE QLOCAL('a-1') TOQLOCAL(B); CLEAR QLOCAL('a-1')"
        restart() { stop; printf '%s\n' "$@" >start.mqsc; serve; }
        has() { ferrymq mqsc -e "DISPLAY QLOCAL('$1') CURDEPTH" | grep "CURDEPTH($2)"; }
        grants() { [ $(ferrymq config export | grep -A2 newcomers | grep -c 'AUTHADD(GET)') = $1 ]; }

        for doomed in "CLEAR QLOCL('a-1')" "DELETE QLOCAL('a-1'); DEFINE QLOCAL('a-1'); $grant"; do
            restart "$grant" "$doomed"
            grep FMQ9111E log; grants 0
        done
        for rest in "$move" "$move"; do
            restart "$grant" "$rest" && exit 1
            grep 'QM1 must not serve' log
        done
        cp -a data failed

        restart 'ALTER QLOCAL(B) MAXDEPTH(3)' "$grant" "$move" "MOVE QLOCAL(C) TOQLOCAL('a-1')"
        has B 3; has a-1 1; grants 1
        restart "${grant/a-1/B}" 'CLEAR QLOCAL(B)'
        has B 0; grants 2

        # The second start skips the CLEAR, because B then has messages for its new reader.
        ferrymq put B old --persistent; seq 2 | ferrymq put C --lines --persistent
        other=${grant/newcomers/others}
        both="${other/a-1/B}; ${other/a-1/C}; CLEAR QLOCAL(B); MOVE QLOCAL('a-1') TOQLOCAL(B); MOVE QLOCAL(C) TOQLOCAL(D)"
        restart 'DEFINE QLOCAL(D) MAXDEPTH(1)' "$both" && exit 1
        restart 'ALTER QLOCAL(D) MAXDEPTH(2)' "$both"
        has B 1; has D 2

        stop; rm -r data; mv failed data
        rm data/autoconfig-unfinished.QM1.json
        restart "${grant/ADD/RMV}" "$move"
        grants 0; has a-1 2
    "#;
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{script}")),
        "CURDEPTH(2)",
    );
}
