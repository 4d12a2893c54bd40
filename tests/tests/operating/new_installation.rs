//! The defaults of `init` and `dev`: data directories, replicas, failed messages and message groups.

use ferrymq_tests::command_line::{Home, assert_has};
use ferrymq_tests::small_disk::SmallDisk;

use crate::operating::shell;

/// `serve N` starts a node of the cluster `c`, and `refused COMMAND...` prints the error of a command that must fail.
const HELPERS: &str = r#"
    small() { sed -i 's/^\[storage\]/&\nsegment = "8MiB"\njournal = "64MiB"/' c/node?/ferrymq.toml; }
    serve() { rm -f $1.out; ferrymq serve --config c/node$1/ferrymq.toml >$1.out 2>$1.log & pid[$1]=$!; }
    ready() { for n; do eventually "grep listens $n.out"; done; }
    stop() { kill ${pid[$1]}; wait ${pid[$1]}; }
    refused() { if "$@" 2>&1; then exit 1; fi; }
    mqsc() { ferrymq mqsc -e "$@"; }
    policy() { mqsc "DISPLAY REDELIVERY('*') EFFECTIVE($1)"; }
"#;

pub(super) fn run(script: &str) -> String {
    shell::run(&Home::new(), &format!("{HELPERS}{script}"))
}

#[test]
fn regression_a_lost_data_directory_does_not_become_an_empty_node() {
    let script = r"
        ferrymq init c --port $port; small; . c/admin.env
        config='--config c/node1/ferrymq.toml'
        cp -a c/node1/data unused
        ferrymq serve --check $config
        serve 1; ready 1
        ferrymq put ORDERS kept
        ferrymq qmgr create LATER
        ferrymq backup create ~/backup
        stop 1
        refused ferrymq store create $config | grep 'already holds data'

        mv c/node1/data away
        refused ferrymq serve $config | grep 'holds no data.*Mount its volume.*--replace node1.*ferrymq store create'
        test ! -e c/node1/data
        mkdir c/node1/data
        refused ferrymq serve --check $config | grep 'holds no data'

        ferrymq store create $config
        serve 1; ready 1
        refused ferrymq get ORDERS | grep 2033
        stop 1
        test ! -e c/node1/data/new-node

        # A backup goes into the directory of a node that has never started.
        rm -r c/node1/data; mv unused c/node1/data
        ferrymq backup restore backup c/node1/data
        serve 1; ready 1
        test ! -e c/node1/data/new-node
        ferrymq get ORDERS
    ";
    assert!(run(script).ends_with("kept"));
}

#[test]
fn a_volume_must_not_hide_the_data_directory_of_init() {
    let home = Home::new();
    shell::run(&home, "ferrymq init c --port $port");
    let Some(_volume) = SmallDisk::mount(home.directory.path().join("c/node1/data"), 40) else {
        return;
    };
    let script = r#"
        cd c/node1
        refused ferrymq store create --config ferrymq.toml | grep 'a directory inside the volume'
        sed -i 's,^data_dir = .*,data_dir = "data/node",' ferrymq.toml
        ferrymq store create --config ferrymq.toml
        ferrymq serve --check --config ferrymq.toml
    "#;
    shell::run(&home, &format!("{HELPERS}{script}"));
}

#[test]
fn three_machines_get_three_replicas_and_init_says_so() {
    let script = r"
        copies() { ferrymq init $1 ${@:3} | grep $2; }
        copies three 3.copies --hosts a,b,c
        grep -F 'nodes = [' three/node3/ferrymq.toml
        copies five 3.copies --hosts a,b,c,d,e
        copies asked single.copy --hosts a,b,c --replicas 1
        copies two single.copy --hosts a,A,b
        copies local single.copy --nodes 3
        ferrymq init one --hosts a,b,c --qmgrs PAY -o json | jq -c '[.replicas, .nodes[].qmgr]'
    ";
    assert_has(&run(script), r#"[3,"PAY","PAY","PAY"]"#);
}

#[test]
fn one_queue_manager_runs_on_three_nodes_and_a_new_one_gets_replicas_too() {
    let script = r#"
        ferrymq init c --replicas 3 --qmgrs PAY --port $port; small; elect_after 2s c
        sed -i 's/^\[replication\]$/&\nelection_timeout = "2s"/' c/node?/ferrymq.toml
        refused grep 'CHLTYPE(SDR)' c/node1/objects.mqsc
        serve 3; serve 2; serve 1; ready 1 2 3
        . c/admin.env
        eventually 'grep FMQ9100I 1.log && ferrymq cluster health'
        ferrymq config diff c/node1/objects.mqsc
        ferrymq ccdt export >exported.json
        diff <(ferrymq ccdt show --ccdt exported.json | sort) <(ferrymq ccdt show --ccdt c/ccdt.json | sort)

        ferrymq qmgr create MORE
        ferrymq qmgr create ALONE --replicas 1
        ferrymq qmgr list -o json | jq -c '[.qmgrs[] | [.qmgr, (.nodes | length)]]'
        eventually 'ferrymq cluster health >health && ferrymq cluster health -o json >health.json'
        cat health; jq -c .single_copies health.json

        . c/app.env
        ferrymq put ORDERS replicated
        stop 1
        ferrymq get ORDERS -m '*ANY' --wait 60s
    "#;
    let out = run(script);
    assert_has(&out, r#"[["ALONE",1],["MORE",3],["PAY",3]]"#);
    assert_has(&out, "lost with one disk: ALONE. ");
    assert_has(&out, r#"["ALONE"]"#);
    assert!(out.ends_with("replicated"), "{out}");
}

/// Runs as an administrator, and prints what `init` and `dev` must agree on.
const FAILURES: &str = r#"
    policy WORK
    for model in DURABLE NDURABLE; do mqsc "DISPLAY QMODEL(SYSTEM.$model.MODEL.QUEUE) ORDERKEY" | grep JMSXGroupID; done
    {
        has() { mqsc "DISPLAY QSTATUS($1) ${2%(*}" | grep -F "$2"; }
        mqsc "ALTER REDELIVERY('>') MAXFAIL(2) INITDELAY(3600000) MAXDELAY(3600000)"
        mqsc 'DEFINE QLOCAL(WORK)' -e "DEFINE SUB(BILL) TOPICSTR('bills') DESTCLAS(MANAGED)"
        ferrymq put WORK x
        ferrymq pub bills x
        for queue in WORK $(mqsc 'DISPLAY SUB(BILL) DEST' | grep -o 'SYSTEM.MANAGED[^)]*'); do
            id=$(ferrymq get $queue --rollback -o json | jq -r .message_id)
            has $queue 'DELAYED(1)'
            ferrymq dlq retry $queue --id $id
            ferrymq get $queue --rollback
        done
        has DLQ.WORK 'CURDEPTH(1)'
        has DLQ.SUB.BILL 'CURDEPTH(1)'

        # As in IBM MQ: no delay, and then DEADQ with a dead-letter header.
        mqsc 'ALTER QLOCAL(WORK) BOTHRESH(3)'
        policy WORK | grep "TARGET($deadq)"
        ferrymq put WORK x
        for _ in 1 2 3; do ferrymq get WORK --rollback; done
        ferrymq browse $deadq -o json | grep MQDEAD
    } >&2
"#;

#[test]
fn failed_messages_back_off_and_reach_their_own_queue_unless_theirs_has_a_threshold() {
    let init = format!(
        r#"
        ferrymq init c --port $port >&2; small; . c/admin.env
        serve 1; ready 1
        [ "$(ferrymq config check -o json | jq -c .warnings)" = '[]' ]
        mqsc 'DISPLAY QLOCAL(ORDERS) ORDERKEY' | grep JMSXGroupID >&2
        policy ORDERS | grep 'TARGET(DLQ.ORDERS)' >&2
        deadq=DEAD.LETTER.QUEUE
        {FAILURES}
        . c/app.env
        for queue in DLQ.WORK DLQ.SUB.BILL DLQ.ORDERS; do
            for verb in get browse; do refused ferrymq $verb $queue | grep 2035 >&2; done
        done"#
    );
    let dev = format!(
        "ferrymq dev --port 0 >dev.out &
        eventually 'grep context: dev.out'
        deadq=DEV.DEAD.LETTER.QUEUE
        {FAILURES}"
    );
    let out = run(&init);
    for part in [
        "MAXFAIL(7)",
        "JITTER(15)",
        "1000,2000,4000,8000,16000,32000",
    ] {
        assert_has(&out, part);
    }
    assert_eq!(out, run(&dev));
}
