//! Runs the commands of docs/high-availability.md as printed, with local addresses.

#[path = "../operating/shell.rs"]
mod shell;

use ferrymq_tests::command_line::{Home, check};

/// An overloaded machine can cause an election at any time, during which a command is refused.
fn repeated(line: &str) -> String {
    if line.ends_with('&') {
        return format!("{line}\n");
    }
    format!("until {line}; do sleep 0.1; done\n")
}

/// The page's shell blocks. A new one fails both tests until one of them runs it.
fn blocks() -> [String; 9] {
    let page = std::fs::read_to_string(shell::repository("docs/high-availability.md"))
        .expect("read the page");
    let blocks = page.split("```sh\n").skip(1).map(|rest| {
        rest.split_once("```")
            .expect("the end of the block")
            .0
            .lines()
            .map(repeated)
            .collect::<String>()
    });
    blocks
        .collect::<Vec<_>>()
        .try_into()
        .expect("the expected number of blocks")
}

#[test]
fn init_and_dev_create_replicated_clusters() {
    let [init, dev, ..] = blocks();
    // Until `dev` has written its context, a command would go to the default port.
    let dev = dev.replace(
        " &\n",
        " --port 0 >dev.out &\neventually 'grep context dev.out'\n",
    );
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
    let [
        _,
        _,
        convert,
        partners,
        status,
        switch,
        rebuild,
        replace,
        recover,
    ] = blocks();
    let partners = (1..=3).fold(partners, |text, n| {
        text.replace(
            &format!("mq{n}.example.com(1414)"),
            &format!("127.0.0.1($((port + {n} - 1)))"),
        )
    });
    let script = format!(
        r#"
        ferrymq init c --nodes 4 --port 0
        for n in 1 2 3 4; do
            printf '[storage]\nsegment = "8MiB"\njournal = "64MiB"\n' >>c/node$n/ferrymq.toml
            ferrymq serve --config c/node$n/ferrymq.toml >$n.out 2>$n.log &
            pid[$n]=$!
        done
        for n in 1 2 3 4; do eventually "grep listens $n.out && grep FMQ9100I $n.log"; done
        . c/admin.env
        port=$((${{FERRYMQ_URL##*:}} - 3))
        ferrymq put ORDERS.BACKOUT 'from the single copy' --persistent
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
        eventually "ferrymq cluster health 2>&1 | grep 'the cluster has 2 problems'"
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
        until ferrymq get ORDERS.BACKOUT; do test $? = 6; done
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
