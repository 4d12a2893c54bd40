//! SIGTERM and SIGINT, sent to a command that is process 1, as in a container.

use std::process::Command;

use ferrymq_tests::command_line::Home;
use ferrymq_tests::skip::skipped;

use crate::operating::shell;

#[test]
fn regression_every_command_obeys_both_signals_as_process_1() {
    let probe = Command::new("unshare").args(["-Urpf", "true"]).status();
    if !probe.is_ok_and(|status| status.success()) {
        return skipped("it needs unshare and user namespaces");
    }
    let script = r#"
        start() { unshare -Urpf ferrymq "$@" & parent=$!; }
        ends_with() {
            kill -$signal $(cat /proc/$parent/task/$parent/children)
            status=0
            wait $parent || status=$?
            test $status = $1
        }
        printf 'node = { name = "n", data_dir = "data", qmgrs = ["QM1"] }\nlisten.mq = "%s:1414"\n' $host >n.toml
        printf 'storage = { segment = "8MiB", journal = "64MiB" }\n' >>n.toml
        start serve --config n.toml >node.out
        node=$parent
        eventually 'grep listens node.out'
        export FERRYMQ_URL=http://$host:1414
        mkfifo pipe
        for signal in TERM INT; do
            ferrymq mqsc -e "DEFINE QLOCAL($signal)"
            ferrymq put $signal first
            start get $signal --count all --wait 5m >$signal.out 2>$signal.err
            eventually "grep first $signal.out"
            ends_with 130
            grep interrupted $signal.err

            # These block while they read a file. Opening the other end waits for that.
            for command in "put $signal @pipe" 'serve --config pipe'; do
                start $command
                exec 4>pipe
                ends_with 130
                exec 4>&-
            done
        done
        parent=$node
        ends_with 0
    "#;
    shell::run(&Home::new(), script);
}

#[test]
fn regression_a_command_that_is_stopped_together_with_its_node_exits_with_130() {
    let script = r#"
        printf 'node = { name = "n", data_dir = "data", qmgrs = ["QM1"] }\nlisten.mq = "%s:1414"\n' $host >n.toml
        printf 'storage = { segment = "8MiB", journal = "64MiB" }\n' >>n.toml
        ferrymq serve --config n.toml >node.out & node=$!
        eventually 'grep listens node.out'
        export FERRYMQ_URL=http://$host:1414
        ferrymq mqsc -e 'DEFINE QLOCAL(Q)'
        ferrymq get Q --wait 5m --reconnect no & get=$!
        eventually 'ferrymq mqsc -e "DISPLAY CONN(*) ALL" | grep "APPLTAG(ferrymq)"'

        # It continues with both the signal and the closed connection.
        kill -STOP $get
        kill -KILL $node
        wait $node || true
        kill -TERM $get
        kill -CONT $get
        status=0
        wait $get || status=$?
        test $status = 130
    "#;
    shell::run(&Home::new(), script);
}
