//! The procedures of docs/reference/replication.md and docs/operate/recover.md, with faults between their steps.

use ferrymq_tests::command_line::{Home, check};

use crate::operating::shell;

/// Repeats each command until it succeeds: an overloaded machine can cause an election at any time.
fn repeated(commands: &[&str]) -> String {
    let repeat = |line: &&str| {
        if line.ends_with('&') {
            format!("{line}\n")
        } else {
            format!("until {line}; do sleep 0.1; done\n")
        }
    };
    commands.iter().map(repeat).collect()
}

#[test]
fn init_and_dev_create_replicated_clusters() {
    let init =
        repeated(&["ferrymq init cluster --hosts mq1.example.com,mq2.example.com,mq3.example.com"]);
    // Until `dev` has written its context, a command would go to the default port.
    let dev = repeated(&[
        "ferrymq dev --nodes 3 --replicas 3 --ephemeral --port 0 >dev.out &",
        "grep -q context dev.out",
        "ferrymq put ORDERS 'on three disks'",
        "ferrymq replica switch QM1",
        "ferrymq get ORDERS",
    ]);
    let home = Home::new();
    let out = shell::run(
        &home,
        &format!("{init}{dev}grep ^nodes cluster/node2/ferrymq.toml"),
    );
    for expected in [
        "QM1 is active on node",
        "on three disks",
        r#"["node2", "node3", "node1"]"#,
    ] {
        assert!(out.contains(expected), "{expected}: {out}");
    }
    for (replicas, cause) in [
        ("2", "use 1 for a single copy"),
        ("5", "needs at least 5 nodes"),
    ] {
        let (_, error) = check(
            &home.run(&[
                "dev",
                "--ephemeral",
                "--port=0",
                "--nodes=3",
                "--replicas",
                replicas,
            ]),
            2,
        );
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn the_procedures_keep_a_message_from_conversion_to_forced_recovery() {
    let convert = repeated(&[
        "ferrymq mqsc QM1 -e 'ALTER QMGR REPLICAS(node1,node2,node3)'",
        "ferrymq replica status QM1 --wait",
    ]);
    let partners = repeated(&[
        r#"all="CONNAME('127.0.0.1($port),127.0.0.1($((port + 1))),127.0.0.1($((port + 2)))')""#,
        r#"peer="SSLPEER('OU=Nodes,O=FerryMQ')""#,
        r#"ferrymq mqsc QM1 -e "ALTER CHANNEL(APP.SVRCONN) CHLTYPE(CLNTCONN) $all $peer""#,
        r#"ferrymq mqsc QM1 -e "ALTER CHANNEL(APP.ANY.SVRCONN) CHLTYPE(CLNTCONN) $peer""#,
        r#"ferrymq mqsc QM2 -e "ALTER CHANNEL(QM2.TO.QM1) CHLTYPE(SDR) $all $peer""#,
        r#"ferrymq mqsc QM2 -e "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(RCVR) $peer""#,
        r#"ferrymq mqsc QM3 -e "ALTER CHANNEL(QM3.TO.QM1) CHLTYPE(SDR) $all $peer""#,
        r#"ferrymq mqsc QM3 -e "ALTER CHANNEL(QM1.TO.QM3) CHLTYPE(RCVR) $peer""#,
        "ferrymq ccdt export >ccdt.json",
    ]);
    let status = repeated(&[
        "ferrymq replica status",
        "ferrymq mqsc QM1 -e 'DISPLAY QMSTATUS'",
    ]);
    let switch = repeated(&["ferrymq replica switch QM1 --to node2"]);
    let rebuild = repeated(&[
        "ferrymq cluster token --replace node3 --out node3.token",
        "ferrymq serve --config ferrymq.toml --join-token-file node3.token &",
        "ferrymq replica status --wait",
    ]);
    let replace = repeated(&[
        "ferrymq replica replace node3 --with node4",
        "ferrymq replica status --wait",
    ]);
    let recover = repeated(&["ferrymq replica recover QM1 --from node1 --yes"]);
    let script = format!(
        r#"
        ferrymq init c --nodes 4 --port $port
        elect_after 2s c
        for n in 1 2 3 4; do
            sed -i 's/^\[storage\]/&\nsegment = "8MiB"\njournal = "64MiB"/' c/node$n/ferrymq.toml
            ferrymq serve --config c/node$n/ferrymq.toml >$n.out 2>$n.log &
            pid[$n]=$!
        done
        for n in 1 2 3 4; do eventually "grep listens $n.out && grep FMQ9100I $n.log"; done
        . c/admin.env
        ferrymq queue create KEPT
        ferrymq put KEPT 'from the single copy' --persistent
        ferrymq replica switch QM1 2>&1 | grep 'QM1 is not replicated'
        for verb in status switch; do
            ferrymq replica $verb QM9 2>&1 | grep '(2058): the cluster has no queue manager QM9'
        done
        ferrymq get ORDERS 2>&1 | grep '(2033): no message is available: the queue is empty, or'

        {convert}
        eventually "test \$(ferrymq ccdt export | grep -c port) = 10"
        {partners}
        {status}
        eventually "ferrymq mqsc -e 'DISPLAY QMSTATUS' | grep 'QUORUM(3/3)'"
        {switch}
        eventually "ferrymq cluster members | grep -P 'node3\t.*QM3\tQM1$'"
        ferrymq cluster members | grep -P 'node4\t.*\tQM4\t$'
        ferrymq put ORDERS.QM1 'over the channel' -m QM2
        (. c/app.env; MQCCDTURL=ccdt.json ferrymq get ORDERS --wait 60s)
        eventually "ferrymq status | grep -P 'QM1\trunning\tnode'"

        kill -9 ${{pid[3]}}; wait ${{pid[3]}} || rm -r c/node3/data
        eventually "ferrymq cluster health | grep 'QM1 on node3 is not in sync'"
        eventually "ferrymq cluster health 2>&1 | grep 'the cluster has 3 problems'"
        eventually "ferrymq mqsc -e 'ALTER QMGR DESCR(ELECTED)'"
        cd c/node3
        {rebuild}
        # As a pod does, it restarts with the same arguments and the used token.
        kill -9 $!; wait $! || true
        ferrymq serve --config ferrymq.toml --join-token-file node3.token >again.out &
        eventually 'grep listens again.out'
        kill -9 $!
        ferrymq replica replace node3 --with node2 2>&1 | grep 'nothing was changed'
        {replace}
        ferrymq replica status | grep node4

        kill -9 ${{pid[2]}} ${{pid[4]}}
        eventually "ferrymq replica status 2>&1 | grep 'QM1 has no active replica'"
        ferrymq replica recover QM1 --from node1 2>&1 | grep 'confirm with --yes'
        {recover}
        until ferrymq get KEPT; do test $? = 6; done
        "#
    );
    let out = shell::run(&Home::new(), &script);
    for expected in [
        "ROLE(ACTIVE)",
        "QM1 is active on node2",
        "over the channel",
        "from the single copy",
    ] {
        assert!(out.contains(expected), "{expected}: {out}");
    }
}

/// Starts three nodes with replicas, and stores a queue and a message. `serve N` starts a node, and `crash N...` kills nodes.
const THREE_NODES: &str = r#"
    ferrymq init c --hosts $host,$host,$host --replicas 3 --port $port
    elect_after 2s c
    serve() { ferrymq serve --config ~/c/node$1/ferrymq.toml >~/$1.out 2>~/$1.log & pid[$1]=$!; }
    crash() { for n; do kill -9 ${pid[$n]}; wait ${pid[$n]} || true; done; }
    for n in 1 2 3; do
        sed -i 's/^\[storage\]/&\nsegment = "8MiB"\njournal = "64MiB"/' c/node$n/ferrymq.toml
        # Nine unoptimised replicas on a busy machine would hold one election after another.
        sed -i 's/^\[replication\]$/&\nelection_timeout = "1s"/' c/node$n/ferrymq.toml
        serve $n
    done
    for n in 1 2 3; do eventually "grep listens $n.out"; done
    . c/admin.env
    export FERRYMQ_URL=https://$(sed -n 's/^mq = "\(.*\)"/\1/p' c/node1/ferrymq.toml)
    eventually "ferrymq mqsc QM1 -e 'DEFINE QLOCAL(KEPT) REPLACE'"
    eventually "ferrymq put KEPT 'before the disaster' --persistent"
    eventually "rm -rf ~/backup; ferrymq backup create ~/backup -o json | tr -d ' \n' | grep '\"current\":true}$'"
"#;

/// Rebuilds the cluster from a stopped node1, with `between` before the other nodes join. Then node1 fails too.
fn rebuild_from_node1(between: &str) -> String {
    let recover = repeated(&[
        "ferrymq cluster recover --config ferrymq.toml --yes",
        "ferrymq serve --config ferrymq.toml &",
        "ferrymq replica recover QM1 --from node1 --yes",
        "ferrymq replica recover QM2 --from node1 --yes",
        "ferrymq replica recover QM3 --from node1 --yes",
    ]);
    let join = repeated(&[
        "ferrymq cluster token --replace node2 --out node2.token",
        "ferrymq serve --config ferrymq.toml --join-token-file node2.token &",
    ]);
    let check = repeated(&["ferrymq replica status --wait", "ferrymq cluster health"]);
    let join_third = join.replace("node2", "node3");
    format!(
        r#"
        cd ~/c/node1
        {recover}
        pid[1]=$!
        eventually "ferrymq mqsc QM1 -e 'DEFINE QLOCAL(LATER) REPLACE'"
        ferrymq cluster health | grep 'node2.*a forced recovery excluded it'
        ferrymq cluster members -o json | grep 'quorum.*true'
        {between}
        cd ~/c/node2
        {join}
        cd ~/c/node3
        {join_third}
        {check}
        eventually "test \$(ferrymq cluster members | grep -cE 'leader|follower') = 3"
        crash 1
        export FERRYMQ_URL=https://$(sed -n 's/^mq = "\(.*\)"/\1/p' ferrymq.toml)
        eventually "ferrymq mqsc QM1 -e 'ALTER QLOCAL(LATER) PUT(DISABLED)'"
        until ferrymq browse KEPT; do sleep 0.1; done
        "#
    )
}

#[test]
fn regression_a_cluster_that_lost_two_disks_is_rebuilt_from_the_third() {
    let old_nodes_return = r#"
        ferrymq get ORDERS | grep 'only once'
        at() { FERRYMQ_URL=https://$(sed -n 's/^mq = "\(.*\)"/\1/p' ~/c/node$1/ferrymq.toml) ferrymq "${@:2}"; }
        leads_to_node1() {
            for n in 2 3; do
                eventually "grep FMQ9072E ~/$n.log"
                eventually "at $n queue show ORDERS 2>&1 | grep 'excluded from its cluster by a forced recovery.*connect to node node1'"
                status=0; at $n get ORDERS || status=$?
                test $status = 4
                at $n put ORDERS "through node$n"
                ferrymq get ORDERS | grep "through node$n"
            done
        }
        # Cut off from the survivor, they elect an active replica of their own.
        kill -STOP ${pid[1]}
        serve 2; serve 3
        eventually "grep FMQ9850I ~/[23].log | grep QM1"
        kill -CONT ${pid[1]}
        leads_to_node1
        crash 2 3
        serve 2; serve 3
        leads_to_node1
        test -z "$(grep FMQ9850I ~/[23].log)"
        eventually "ferrymq mqsc QM1 -e 'DEFINE QLOCAL(UNDISTURBED) REPLACE'"
        crash 2 3
        ferrymq store check ~/c/node2/data | grep 'ORDERS.* 1\b'
        ferrymq cluster recover --config ~/c/node2/ferrymq.toml --yes 2>&1 | grep 'this node was removed'
        printf damaged >~/c/node3/data/metadata/state/CURRENT
        ferrymq serve --config ~/c/node3/ferrymq.toml 2>&1 | grep 'join again with .ferrymq cluster token --replace node3'
        rm -r ~/c/node[23]/data
    "#;
    let script = format!(
        r#"{THREE_NODES}
        recover() {{ ferrymq cluster recover --config c/node1/ferrymq.toml "$@" 2>&1; }}
        recover --yes | grep 'node1 is running; stop it first'
        ferrymq put ORDERS 'only once' --persistent
        ferrymq replica status --wait
        crash 2 3
        eventually "! ferrymq cluster members -o json | grep 'quorum.*true'"
        # The replicas notice the loss of their majority independently of the definitions.
        eventually "rm -rf ~/cut-off; test \$(ferrymq backup create ~/cut-off | grep -c 'NOT CONFIRMED CURRENT') = 4"
        exits_with_3() {{ "$@" || status=$?; test "$status" = 3 && unset status; }}
        exits_with_3 ferrymq backup create ~/cut-off-too -o json >~/report
        grep '"current": *false' ~/report
        exits_with_3 ferrymq backup verify ~/cut-off
        ferrymq backup list ~/cut-off | grep 'NOT CONFIRMED CURRENT'
        ferrymq backup verify ~/cut-off | grep 'definitions: NOT CONFIRMED CURRENT'
        crash 1
        recover | grep 'confirm with --yes'
        # The procedure repeats it.
        recover --yes | grep 'node2: not compared'
        {}"#,
        rebuild_from_node1(old_nodes_return)
    );
    let out = shell::run(&Home::new(), &script);
    for expected in ["node1: definitions up to log entry", "before the disaster"] {
        assert!(out.contains(expected), "{expected}: {out}");
    }
}

#[test]
fn regression_one_backup_rebuilds_a_cluster_that_lost_all_disks() {
    let restore = "ferrymq backup restore ~/backup data --definitions\n";
    let script = format!(
        "{THREE_NODES}crash 1 2 3; rm -r c/node?/data; cd c/node1\n{restore}{}",
        rebuild_from_node1("")
    );
    let out = shell::run(&Home::new(), &script);
    for expected in [
        "QM3: current",
        "definitions: current",
        "before the disaster",
    ] {
        assert!(out.contains(expected), "{expected}: {out}");
    }
}
