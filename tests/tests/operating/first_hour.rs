//! From nothing to a message through a TLS cluster.

use std::fs;
use std::io::Write as _;
use std::net::TcpListener;
use std::process::Stdio;

use ferrymq_tests::cluster::private_address;
use ferrymq_tests::command_line::{Dev, Home, assert_has, check, json};

use crate::operating::shell::{self, repository};

fn read(home: &Home, name: &str) -> String {
    fs::read_to_string(home.directory.path().join(name)).unwrap()
}

#[test]
fn the_instructions_in_cluster_toml_work_as_written() {
    let home = Home::new();
    // The same ports on a loopback address of this process, so that a running example does not interfere.
    let address = private_address().ip().to_string();
    let copy = home.directory.path().join("cluster-config");
    fs::create_dir(&copy).unwrap();
    for entry in fs::read_dir(repository("cluster-config"))
        .unwrap()
        .map(Result::unwrap)
    {
        if entry.path().is_file() {
            let text = fs::read_to_string(entry.path()).unwrap();
            fs::write(
                copy.join(entry.file_name()),
                text.replace("127.0.0.1", &address),
            )
            .unwrap();
        }
    }
    let text = read(&home, "cluster-config/cluster.toml");
    let commands: Vec<_> = text
        .lines()
        .filter_map(|line| line.strip_prefix("#   "))
        .collect();
    let out = shell::run(&home, &commands.join("\n"));
    assert_has(&out, "first order");
    assert_has(&out, "QM2\trunning");
}

#[test]
fn the_example_cluster_is_what_init_writes() {
    let home = Home::new();
    shell::run(&home, "ferrymq init c --nodes 3");
    let example = |name: &str| fs::read_to_string(repository("cluster-config").join(name)).unwrap();
    assert_eq!(
        json(&read(&home, "c/ccdt.json")),
        json(&example("ccdt.json"))
    );
    for n in 1..=3 {
        assert_eq!(
            read(&home, &format!("c/node{n}/objects.mqsc")),
            example(&format!("objects-qm{n}.mqsc"))
        );
    }
}

#[test]
fn a_generated_cluster_admits_each_certificate_to_its_own_role_only() {
    let script = r#"
        d="it's a #1 50% dir"
        ferrymq dev --nodes 3 --port 0 --dir "$d" >dev.out &
        eventually 'grep context: dev.out'
        ferrymq put ORDERS by-admin -m QM3 >/dev/null
        . "$d/app.env"
        ferrymq get ORDERS -m QM3; echo
        ferrymq reply ORDERS -m QM2 --text answered >/dev/null &
        ferrymq request ORDERS.QM2 ask --wait 60s; echo
        ferrymq pub news today --retain >/dev/null
        ferrymq sub news --count 1; echo
        ferrymq put ORDERS any -m '*ANY' >/dev/null
        ferrymq get QM2 || echo "transmission queue $?"
        ferrymq put SYSTEM.CHANNEL.INITQ@QM2 x --persistent >/dev/null
        ferrymq browse DEAD.LETTER.QUEUE -m QM2 || echo "dead-letter queue $?"
        . "$d/admin.env"
        eventually 'ferrymq browse DEAD.LETTER.QUEUE -m QM2 -o json | grep \"mqrc\":2035'
        peer=$(sed -n 's/^peer = "\(.*\)"/\1/p' "$d/node1/ferrymq.toml" | head -1)
        for name in admin QM2; do
            ferrymq cert client CN=$name,OU=Applications,O=FerryMQ --dir "$d/certs" --out $name >/dev/null
        done
        ferrymq dump --all --cert admin.crt --key admin.key || echo "false admin $?"
        ferrymq dump --all --cert QM2.crt --key QM2.key --url https://$peer || echo "false node $?"
        kill -9 $(sed -n 's/^QM1 .*pid \([0-9]*\).*/\1/p' dev.out)
        ferrymq status | cut -f 1,2
        kill -9 %1
        eventually '! ferrymq cluster members'
    "#;
    let expected = "by-admin\nanswered\ntoday\ntransmission queue 5\ndead-letter queue 5\nfalse admin 5\nfalse node 5\n\
                    QM1\tunavailable\nQM2\trunning\nQM3\trunning\n";
    assert_eq!(shell::run(&Home::new(), script), expected);
}

#[test]
fn definitions_are_completed_when_the_last_node_starts_and_never_applied_again() {
    let script = r#"
        ferrymq init c --nodes 3 --port $port >/dev/null
        elect_after 2s c
        serve() { ferrymq serve --config c/node$1/ferrymq.toml >>$1.log 2>&1 & }
        . c/admin.env
        serve 2; serve 1
        eventually 'grep listens 1.log'
        ferrymq mqsc -q -e 'ALTER QLOCAL(ORDERS) MAXDEPTH(7)'
        kill -9 $!; wait $! || true
        serve 1; serve 3
        for n in 1 2 3; do eventually "grep FMQ9100I $n.log"; done
        eventually 'ferrymq ccdt export >exported.json && [ $(grep -o SVRCONN exported.json | wc -l) = 6 ]'
        ferrymq mqsc -e 'DISPLAY QLOCAL(ORDERS) MAXDEPTH'
        ferrymq config diff -m QM2 c/node2/objects.mqsc
        [ "$(ferrymq ccdt export --jms -m QM2)" = "failover:(amqps://$(sed -n 's/^amqp = "\(.*\)"/\1/p' c/node2/ferrymq.toml))?failover.nested.amqp.vhost=QM2&failover.maxReconnectDelay=500&jms.requestTimeout=60000" ]
        [ $(ferrymq ccdt export --jms -m '*ANY' | grep -o amqps | wc -l) = 3 ]
        diff <(ferrymq ccdt show --ccdt exported.json | sort) <(ferrymq ccdt show --ccdt c/ccdt.json | sort)
    "#;
    let out = shell::run(&Home::new(), script);
    assert!(out.contains("MAXDEPTH(7)"), "{out}");
}

#[test]
fn a_failed_first_start_continues_after_the_script_is_fixed() {
    let script = r"
        ferrymq init c --port $port $options >/dev/null
        printf 'DEFINE QLOCAL(ONCE)\nALTER QLOCAL(LATE) MAXDEPTH(1)\n' >>c/node1/objects.mqsc
        ferrymq serve --config c/node1/ferrymq.toml 2>&1 | grep 'objects.mqsc: line .*LATE'
        sed -i 's/ALTER QLOCAL(LATE)/DEFINE QLOCAL(LATE)/' c/node1/objects.mqsc
        ferrymq serve --config c/node1/ferrymq.toml >log 2>&1 &
        eventually 'grep FMQ9043I log'
        . c/app.env
        ferrymq put LATE arrived && ferrymq get LATE
    ";
    for options in ["", "--uniform"] {
        let script = format!("options={options}\n{script}");
        assert!(shell::run(&Home::new(), &script).ends_with("arrived"));
    }
}

#[test]
fn a_repeated_first_start_keeps_the_definitions_of_other_members_and_warns() {
    let script = r#"
        ferrymq init c --uniform --port $port >/dev/null
        sed -i 's/^qmgrs = .*/qmgrs = ["QM1", "QM2"]/' c/node1/ferrymq.toml
        serve() { ferrymq serve --config c/node1/ferrymq.toml >$1 2>&1 & eventually "grep FMQ9043I $1"; }
        . c/admin.env
        serve first.log
        [ $(grep -c FMQ9103W first.log) = 0 ]
        ferrymq mqsc QM2 -q -e 'ALTER QLOCAL(ORDERS) MAXDEPTH(7)'
        kill $!; wait $!
        echo '"started"' >c/node1/data/first-start.QM1.json
        serve second.log
        grep FMQ9103W second.log
        ferrymq mqsc QM1 -e 'DISPLAY QLOCAL(ORDERS) MAXDEPTH'
    "#;
    assert_has(&shell::run(&Home::new(), script), "MAXDEPTH(7)");
}

#[test]
fn init_writes_the_given_hosts_and_refuses_bad_input_without_writing() {
    let home = Home::new();
    let init = |arguments: &[&str], code| {
        let mut command = home.command(&[&["init", "c"], arguments].concat());
        check(
            &command.current_dir(&home.directory).output().unwrap(),
            code,
        )
        .1
    };
    for (arguments, cause) in [
        (["--nodes=3", "--hosts=a,b"].as_slice(), "--hosts names 2"),
        (&["--hosts=a:1414"], "without scheme and port"),
        (&["--hosts=a,,b"], "not a DNS name"),
        (&["--hosts=0.0.0.0"], "clients can dial"),
        (&["--hosts=a,localhost"], "cannot reach localhost"),
        (&["--port=65000"], "leaves no room"),
        (&["--nodes=8"], "1..=7"),
        (&["--qmgrs=A,B", "--nodes=3"], "one name for each node"),
        (&["--qmgrs=A", "--nodes=3"], "as many --replicas as nodes"),
        (&["--qmgrs=A,B,C,D,E,F,G,H"], "the limit is 7"),
        (&["--qmgrs=A,A"], "given twice"),
        (&["--qmgrs=bank"], "capital letter"),
        (&["--qmgrs=A,ORDERS"], "another object"),
        (&["--qmgrs=AMSTERDAM,ROTTERDAM"], "exceeds 20 characters"),
    ] {
        let error = init(arguments, 2);
        assert!(error.contains(cause), "{error}");
        assert!(!home.directory.path().join("c").exists());
    }
    init(&["--hosts=a.example,2001:db8::1,a.example"], 0);
    assert!(
        read(&home, "c/admin.env").contains("a.example:1414,[2001:db8::1]:1414,a.example:1415")
    );
    assert!(read(&home, "c/node1/ferrymq.toml").contains("mq = \"0.0.0.0:1414\""));
    shell::run(&home, "ferrymq config check c/node1/objects.mqsc");
    assert!(init(&[], 2).contains("is not empty"));
}

#[test]
fn a_hand_made_cluster_is_warned_of_its_gaps() {
    let script = format!(
        r#"
        ferrymq init c --port $port >/dev/null
        sed -i '/^id =/d; /^admin_peers/d; /cluster.peers/,$d' c/node1/ferrymq.toml
        ferrymq cluster init --config c/node1/ferrymq.toml 2>&1
        echo 'DEFINE CHANNEL(A) CHLTYPE(SVRCONN)' >open.mqsc
        ferrymq config check open.mqsc 2>&1
        ferrymq cluster token --out token --url {} || echo "token $?"
        test ! -e token
    "#,
        Home::url_of_nobody()
    );
    let out = shell::run(&Home::new(), &script);
    for warning in [
        "auth.admin_peers is empty",
        "ALTER QMGR DEADQ",
        "channel A admits can use all queues",
        "token 6",
    ] {
        assert!(out.contains(warning), "{warning}: {out}");
    }
}

/// As in `ferrymq dev --nodes 3 & ferrymq put`, where the default address turns out to speak TLS.
#[test]
fn regression_a_command_follows_a_context_that_dev_writes_while_it_connects() {
    /// The fatal alert with which a TLS server answers plain text.
    const TLS_ALERT: [u8; 7] = [21, 3, 3, 0, 2, 2, 50];
    for arguments in [
        &["put", "DEV.QUEUE.1", "early"][..],
        &["bench", "put", "--messages=1"],
    ] {
        let home = Home::new();
        let guessed = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", guessed.local_addr().unwrap());
        let contexts = home.directory.path().join(".config/ferrymq/contexts");
        fs::create_dir_all(&contexts).unwrap();
        fs::write(contexts.join("dev.toml"), format!("url = '{url}'")).unwrap();
        let mut command = home.command(arguments);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let command = command.spawn().unwrap();
        let (mut connection, _) = guessed.accept().unwrap();
        let _dev = Dev::start(&home);
        connection.write_all(&TLS_ALERT).unwrap();
        let (_, remarks) = check(&command.wait_with_output().unwrap(), 0);
        assert!(!remarks.contains("HTTP/2"), "{remarks}");
    }
}

#[test]
fn every_workload_of_bench_keeps_to_its_rate() {
    let home = Home::new();
    let dev = Dev::start(&home);
    for workload in ["put", "get", "putget", "roundtrip"] {
        let arguments = ["bench", workload, "--messages=11", "--rate=20", "-ojson"];
        let report = json(&dev.check(&arguments, 0).0);
        assert_eq!(report["messages"], 11, "{workload}");
        // Ten intervals at least; a slow machine only lowers the rate.
        assert!(report["rate"].as_f64().unwrap() <= 22.0, "{report}");
    }
}

#[test]
fn queues_are_created_listed_and_shown_under_the_name_as_typed() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let run = |line: &str, code| dev.check(&Vec::from_iter(line.split(' ')), code);
    run("queue create order-events --max-depth 7", 0);
    run("queue create order-hints --non-persistent", 0);
    assert_has(&run("queue create order-events", 1).1, "already exists");
    run("put order-events x", 0);
    dev.define(&[
        "DEFINE QALIAS('orders') TARGET('order-events')",
        "define ql(invoices)",
    ]);
    assert_eq!(
        run("queue list order", 0).0,
        "order-events\tQLOCAL\t1\t7\t0\tYES\norder-hints\tQLOCAL\t0\t5000\t0\tNO\norders\tQALIAS\t-\t-\t-\tYES\n"
    );
    assert!(!run("queue list", 0).0.contains("SYSTEM."));
    assert_has(&run("queue list SYSTEM", 0).0, "SYSTEM.DEFAULT.LOCAL.QUEUE");
    run("queue list ORDER", 4);
    let shown = json(&run("queue show order-events -ojson", 0).0);
    assert_eq!(shown["curdepth"], 1);
    assert_eq!(shown["trigger"], "NO");

    for command in [
        "put invoices x",
        "get invoices",
        "browse INVOCIES",
        "request invoices x",
    ] {
        assert_has(&run(command, 1).1, "did you mean INVOICES?");
    }
    assert_has(&run("queue show invoices", 1).1, "Did you mean 'INVOICES'?");
    assert_has(
        &dev.check(&["mqsc", "-e", "delete qa(orders)"], 10).0,
        "FMQ8056I: Did you mean 'orders'?",
    );
}
