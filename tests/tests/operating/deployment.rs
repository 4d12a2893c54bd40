//! What the files in `deploy/` expect of a node.

use std::fs;
use std::os::unix::net::UnixDatagram;

use ferrymq_tests::command_line::{Home, json};
use ferrymq_tests::skip::skipped;

use crate::operating::shell::{self, repository};

#[test]
fn only_a_node_that_serves_reports_readiness_to_systemd() {
    let home = Home::new();
    let systemd = UnixDatagram::bind(home.directory.path().join("notify")).unwrap();
    systemd.set_nonblocking(true).unwrap();
    let script = r#"
        export NOTIFY_SOCKET=$PWD/notify
        ferrymq init c --nodes 1 --port $port
        serve='ferrymq serve --config c/node1/ferrymq.toml'
        $serve --check
        $serve >first.out &
        eventually 'grep listens first.out'
        if $serve; then exit 1; fi
        kill $!; wait $!

        NOTIFY_SOCKET=$PWD/missing $serve 2>second.err &
        eventually 'grep NOTIFY_SOCKET second.err'
        . c/app.env
        ferrymq put ORDERS 'still serving'
    "#;
    shell::run(&home, script);
    let mut datagram = [0; 64];
    let length = systemd.recv(&mut datagram).unwrap();
    assert_eq!(&datagram[..length], b"READY=1\n");
    assert!(systemd.recv(&mut datagram).is_err());
}

/// The metric names in a text.
fn metrics_in(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
        .filter(|word| word.starts_with("ferrymq_"))
}

#[test]
fn dashboards_and_alerts_use_metrics_that_a_node_exports() {
    // Some series exist only after a channel has dead-lettered a message or is held, and some only with a recovery site.
    let script = r#"
        ferrymq init c --nodes 2 --recovery-nodes 1 --port $port
        elect_after 2s c
        revocation_list c/certs >c/node2/ca.crl
        sed -i 's/^\[tls\]/&\ncrl = ["ca.crl"]/' c/node2/ferrymq.toml
        for n in 1 2 3; do ferrymq serve --config c/node$n/ferrymq.toml >$n.out & done
        eventually 'grep metrics 1.out && grep metrics 2.out'
        . c/app.env
        ferrymq put MISSING@QM2 undeliverable --persistent
        url=$(sed -n 's/metrics are on //p' 2.out)/metrics
        eventually 'curl -f $url -o scrape && grep ^ferrymq_dlq_arrivals scrape && grep ^ferrymq_channel_undelivered scrape && grep ^ferrymq_site_lag scrape'
        . c/admin.env
        ferrymq channel stop QM2.TO.QM1 -m QM2
        ferrymq put ORDERS@QM1 held -m QM2
        ferrymq mqsc -m QM2 -e "DEFINE SUB(ARCHIVE) TOPICSTR('news') DESTCLAS(MANAGED)"
        eventually 'curl -f $url -o scrape && grep "^ferrymq_transmission_held.*QM2.TO.QM1.*STOP" scrape'
        cat scrape
    "#;
    let scrape = shell::run(&Home::new(), script);
    let sample = |metric: &str| {
        let found = scrape
            .lines()
            .find(|line| line.starts_with(&format!("{metric}{{")));
        found.unwrap_or_else(|| panic!("{metric} is not exported"))
    };
    let mut queries = fs::read_to_string(repository("deploy/prometheus/rules.yml")).unwrap();
    for file in fs::read_dir(repository("deploy/grafana")).unwrap() {
        let dashboard = fs::read_to_string(file.unwrap().path()).unwrap();
        for panel in json(&dashboard)["panels"].as_array().unwrap() {
            let [query, legend] =
                ["expr", "legendFormat"].map(|key| panel["targets"][0][key].as_str().unwrap());
            let sample = sample(metrics_in(query).next().unwrap());
            for label in legend.split(' ').map(|word| word.trim_matches(['{', '}'])) {
                assert!(sample.contains(&format!("{label}=")), "{label}: {sample}");
            }
            // Otherwise a failover starts a second line with the same name.
            assert!(
                legend.contains("node") || query.contains(" by ("),
                "{query}"
            );
        }
        queries.push_str(&dashboard);
    }
    for metric in metrics_in(&queries) {
        sample(metric);
    }
    assert!(sample("ferrymq_tls_crl_lifetime_seconds").ends_with(" 86400.0"));
}

#[test]
fn a_configuration_is_checked_while_its_node_runs() {
    let script = r#"
        printf 'node = { name = "n", data_dir = "own", qmgrs = ["Q"] }\n' >own.toml
        printf 'listen.mq = "127.0.0.1:0"\n' >>own.toml
        printf 'storage = { segment = "8MiB", journal = "64MiB" }\n' >>own.toml
        ferrymq serve --config own.toml >serve.out &
        eventually 'grep listens serve.out'
        sed -i "s/127.0.0.1:0/$(sed -n 's/.*listens on //p' serve.out)/" own.toml
        ferrymq serve --check --config own.toml 2>&1

        # The same port is an error for a stopped node, whose lock file remains.
        sed 's/"own"/"other"/' own.toml >other.toml
        mkdir -p other/metadata/log
        cp own/metadata/log/LOCK other/metadata/log
        ferrymq serve --check --config other.toml 2>other.err || echo "other: status $?"
        grep 'listen.mq.*in use' other.err
    "#;
    let out = shell::run(&Home::new(), script);
    for part in [
        "this node is running",
        "own.toml is valid",
        "other: status 2",
    ] {
        assert!(out.contains(part), "{part}: {out}");
    }
}

#[test]
fn regression_a_toml_error_names_the_character_or_the_form_of_the_value() {
    let home = Home::new();
    let file = home.directory.path().join("n.toml");
    for (line, cause) in [
        (
            "name\u{a0}= 'n'",
            "line 2, column 5: a no-break space (U+00A0)",
        ),
        (
            "name =\u{a0}'n'",
            "line 2, column 7: a no-break space (U+00A0)",
        ),
        (
            "\u{a0}name = 'n'",
            "line 2, column 1: a no-break space (U+00A0)",
        ),
        (
            "name = \"\\\"é\"\u{a0}",
            "column 13: a no-break space (U+00A0)",
        ),
        ("name = “n”", "column 8: the character '“' (U+201C)"),
        ("name = 1 # café", "column 8: invalid type: integer"),
        ("qmgrs = 'é'", "expected a list in square brackets"),
        (
            "name = 'n'\n[storage]\nmessage_log_entries = '20000'",
            "expected a number without quotes",
        ),
        (
            "name = 'n'\n[storage]\nmessage_log_entries = -1",
            "expected a whole number without a sign",
        ),
        (
            "name = 'n'\n[storage]\nrequire_existing = 'true'",
            "expected true or false without quotes",
        ),
    ] {
        fs::write(&file, format!("[node]\n{line}\n")).unwrap();
        let out = shell::run(
            &home,
            "ferrymq serve --check --config n.toml 2>&1 || test $? = 2",
        );
        assert!(out.contains(cause), "{line}: {out}");
    }
}

#[test]
fn the_compose_setup_writes_valid_configurations() {
    let script = format!(
        "cp '{}' . && ./setup.sh
        test -d cluster/backup
        for config in cluster/node?/ferrymq.toml; do
            grep 0.0.0.0:9157 $config
            grep /var/lib/ferrymq/data $config
            sed -i 's,/var/lib/ferrymq/,,; s,0.0.0.0:[0-9]*,127.0.0.1:0,' $config
            rm -r ${{config%/*}}/data
            if ferrymq serve --check --config $config; then exit 1; fi
            ferrymq store create --config $config
            ferrymq serve --check --config $config
        done",
        repository("deploy/compose/setup.sh").display()
    );
    let out = shell::run(&Home::new(), &script);
    assert_eq!(out.matches("is valid").count(), 3);
}

#[test]
fn the_check_writes_nothing_and_reports_missing_data() {
    let script = r#"
        printf 'node = { name = "n", data_dir = "state/data", qmgrs = ["Q"] }\nlisten.mq = "127.0.0.1:0"\n' >n.toml
        check() { ferrymq serve --check --config "$1" 2>&1 || echo "status $?"; }
        check n.toml
        test ! -e state
        sed 's,state/data,n.toml/data,' n.toml >file.toml
        check file.toml
        mkdir -p state/data
        echo Q >state/data/known-stores
        check n.toml
        echo 'storage.require_existing = true' >>n.toml
        check n.toml
    "#;
    let out = shell::run(&Home::new(), script);
    for part in [
        "n.toml is valid",
        "Not a directory",
        "qmgrs/Q: it is missing or empty",
        "storage.require_existing is set",
    ] {
        assert!(out.contains(part), "{part}: {out}");
    }
    assert!(out.ends_with("status 1\n"), "{out}");
}

#[test]
fn root_is_warned_before_it_writes_to_the_data_directory_of_another_user() {
    if !nix::unistd::Uid::effective().is_root() {
        return skipped("it needs root");
    }
    let script = r#"
        ferrymq init c --nodes 1 --port $port >/dev/null
        sed -i '/^id =/d; /cluster.peers/,$d' c/node1/ferrymq.toml
        chown -R 10001 c/node1
        ferrymq backup restore missing c/node1/data 2>&1 || true
        ferrymq cluster init --config c/node1/ferrymq.toml 2>&1
    "#;
    let out = shell::run(&Home::new(), script);
    assert_eq!(out.matches("run: chown -R ").count(), 2, "{out}");
}

#[test]
fn a_node_works_behind_a_load_balancer_and_explains_its_socket() {
    let script = r#"
        ferrymq init c --nodes 1 --port $port >/dev/null
        ferrymq cert server CN=web --san console.example.com --dir c/certs --out c/node1/web >/dev/null
        sed -i 's/^\[listen\]/&\nbindings = "socket"/' c/node1/ferrymq.toml
        printf '[tls.labels.web]\ncert = "web.crt"\nkey = "web.key"\n' >>c/node1/ferrymq.toml
        ferrymq serve --config c/node1/ferrymq.toml >out 2>log &
        eventually 'grep console: out'

        web=$(sed -n 's,console: https://\([^/]*\).*,\1,p' out)
        for host in console.example.com other.example.com; do
            curl -sk -o /dev/null -w "$host %{http_code}\n" --connect-to "::$web" "https://$host/api/v1/queues"
        done

        ferrymq mqsc --url "unix:$PWD/c/node1/socket" -m QM1 -e 'PING QMGR' 2>&1 || true

        # A TCP health check, and then a real failure.
        mq=/dev/tcp/$(sed -n 's,.*listens on \(.*\):,\1/,p' out)
        : <"$mq"
        echo 'this is not TLS' >"$mq"
        eventually 'grep FMQ9420W log'
        kill $!; wait $!
        echo "refusals: $(grep -c FMQ9420W log)"
    "#;
    let out = shell::run(&Home::new(), script);
    for part in [
        "console.example.com 401",
        "other.example.com 403",
        "for administration connect to the address of listen.mq",
        "refusals: 1",
    ] {
        assert!(out.contains(part), "{part}: {out}");
    }
}
