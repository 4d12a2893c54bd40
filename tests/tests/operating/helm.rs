//! The Helm chart and the alert rules, with their own tools.

use std::fs;

use ferrymq_tests::command_line::Home;

use crate::operating::shell::{self, repository};

/// Runs a script that needs `tool`, with the chart in `$chart`. `None` if the tool is missing.
fn run_with(tool: &str, home: &Home, script: &str) -> Option<String> {
    let directory = shell::directory_of(tool)?;
    let chart = repository("deploy/helm/ferrymq");
    let (directory, chart) = (directory.display(), chart.display());
    let script = format!("PATH=$PATH:'{directory}' chart='{chart}'\n{script}");
    Some(shell::run(home, &script))
}

const VALUES: &str = r#"
image: ferrymq
replicas: 3
tls:
  podSecrets: [mq-0-tls, mq-1-tls, mq-2-tls]
  crl: {files: [ca.crl]}
console:
  ingress: {host: console.example.com, className: nginx}
external: {host: mq.example.com, podHosts: [a.example.com, b.example.com, c.example.com]}
backup:
  volume: {persistentVolumeClaim: {claimName: mq-backup}}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone}]
priorityClassName: payments
podAnnotations: {team: payments}
extraVolumes: [{name: partner, configMap: {name: bank}}]
extraVolumeMounts: [{name: partner, mountPath: /etc/partner}]
extraConfig: |
  metrics.peers = [
    "OU=Monitoring",
  ]
  storage.max_message = "8MiB"
  [tls]  # has generated keys too
  crl_outdated = "accept"
  [ auth ]
  admin_peers = [
    "OU=Operators",
  ]
  [log]
  level = "debug"
  [cluster]
  heartbeat = "100ms"
"#;

#[test]
fn the_chart_renders_its_values_as_a_configuration_that_a_node_accepts() {
    let home = Home::new();
    fs::write(home.directory.path().join("values.yaml"), VALUES).unwrap();
    let script = r#"
        helm template mq "$chart" -f values.yaml | tee all.yaml
        ferrymq init c --hosts a.example.com,b.example.com,c.example.com >/dev/null
        mkdir tls crl
        cp -p c/node1/node.crt tls/node1.crt; cp -p c/node1/node.key tls/node1.key; cp c/certs/ca.crt tls
        revocation_list c/certs >crl/ca.crl
        sed -n '/mq-0.toml: |/,/mq-1.toml: |/s/^    //p' all.yaml | sed 's,/etc/ferrymq/,,; s,/var/lib/ferrymq/,,' >node.toml
        sed -i "s/0[.]0[.]0[.]0/$host/" node.toml
        ferrymq serve --check --config node.toml 2>&1
        if grep OU=Administrators node.toml; then exit 1; fi
        helm template mq "$chart" -f values.yaml -s templates/maintenance.yaml \
            --set 'maintenance.pod=mq-2,maintenance.newVolume=true,maintenance.args={backup,list,/backup}'
    "#;
    let Some(out) = run_with("helm", &home, script) else {
        return;
    };
    for part in [
        "node.toml is valid",
        "advertise.load_balancers: no certificate of this node is for mq.example.com",
        r#"crl = ["/etc/ferrymq/crl/ca.crl"]"#,
        r#"crl_outdated = "accept""#,
        "OU=Monitoring",
        r#"https_hosts = ["console.example.com"]"#,
        r#"address = "c.example.com:1414""#,
        r#"amqp = "0.0.0.0:5671""#,
        r#"amqp = "c.example.com:5671""#,
        "{name: amqp, containerPort: 5671}",
        "{name: amqp, port: 5671, targetPort: amqp}",
        "{key: tls.key, path: node3.key}",
        "kind: Ingress",
        "name: mq-external",
        "name: mq-2-external",
        "/readyz?require=replicas",
        r#""limits":{"memory":"1Gi"}"#,
        r#"{"topologyKey":"zone"},{"labelSelector""#,
        r#"priorityClassName: "payments""#,
        r#""team": "payments""#,
        r#"{"mountPath":"/etc/partner","name":"partner"}"#,
        r#"{"name":"backup","persistentVolumeClaim":{"claimName":"mq-backup"}}"#,
        r#"args: ["backup","list","/backup"]"#,
        "claimName: data-mq-2",
    ] {
        assert!(out.contains(part), "{part}: {out}");
    }
}

#[test]
fn the_chart_renders_with_only_the_values_of_its_last_release() {
    // As `helm upgrade --reuse-values` does, which must not impose a memory limit on running pods.
    let script = r#"
        cp -r "$chart" chart
        cat >chart/values.yaml <<'END'
image: ferrymq
nodes: 3
replicas: 1
tls: {secret: "", nodePeer: CN=QM%d, adminPeers: [], metricsPeers: []}
mqsc: {configMap: ""}
extraConfig: ""
storage: {size: 20Gi, className: ""}
resources: {requests: {memory: 1Gi}}
END
        helm template mq chart
    "#;
    if let Some(out) = run_with("helm", &Home::new(), script) {
        assert!(out.contains(r#"resources: {"requests":{"memory":"1Gi"}}"#));
        assert_eq!(out.matches("\nkind: ").count(), 4, "{out}");
        assert!(!out.contains("amqp"), "{out}");
    }
}

#[test]
fn the_chart_refuses_a_value_that_it_would_ignore() {
    let script = r#"
        render() { helm template mq "$chart" --set "image=ferrymq,$1" 2>&1 >/dev/null; }
        # refused VALUES FIX: the error names the first value.
        refused() {
            if render "$1" >error; then exit 1; fi
            grep -F "): $(cut -d. -f1,2 <<<"${1%%=*}") " error
            render "$1,$2"
        }
        refused serviceAccount.annotations.role=a,serviceAccount.name=own serviceAccount.create=true
        refused external.trafficPolicy=Local,external.host=a,external.type=ClusterIP external.type=LoadBalancer
        refused external.trafficPolicy=Cluster 'external.podHosts={a,b,c}'
        refused serviceMonitor.labels.team=a serviceMonitor.enabled=true
        refused serviceMonitor.secret=a serviceMonitor.enabled=true
        refused 'tls.secret=a,tls.podSecrets={a,b,c},tls.caConfigMap=ca' tls.secret=
        render tls.secret=a,tls.caConfigMap=ca
        # The released charts accept these.
        render 'tls.secret=a,tls.podSecrets={a,b,c},external.annotations.a=b,console.ingress.className=a,join.enabled=false,join.secret=a'
    "#;
    run_with("helm", &Home::new(), script);
}

/// Runs each pod's init container and node as the chart renders them, with the pods' names and paths replaced by local ones.
const SCALING: &str = r#"
    net=127.$((192 | $$ >> 8 & 63)).$(($$ & 255))
    ferrymq init c --hosts $net.10,$net.11 --uniform >/dev/null
    ferrymq cert server CN=QM3,OU=Nodes,O=FerryMQ --san $net.12 --dir c/certs --out c/node3 >/dev/null
    mkdir tls mqsc admin config
    for n in 1 2; do cp -p c/node$n/node.crt tls/node$n.crt; cp -p c/node$n/node.key tls/node$n.key; done
    cp -p c/node3.* c/certs/ca.crt tls; cp c/node1/objects.mqsc mqsc/QM1.mqsc
    render() {
        helm template mq "$chart" --set image=ferrymq,uniform=true,initialNodes=2 --set "$1" \
            --set extraConfig=$'[storage]\nmax_message = "1MiB"\nsegment = "2MiB"\njournal = "16MiB"' >all.yaml
    }
    pod() { sed "s/\$(POD_NAME)/mq-$1/g; s/mq-\([0-9]\)\.mq\.default\.svc/$net.1\1/g; s/0\.0\.0\.0/$net.1$1/; s,/etc/ferrymq,$PWD,g; s,/var/lib/ferrymq,$PWD/pod$1,"; }
    file() { awk -v key="$1:" '/^  [^ ]/ || /^---/ { on = $1 == key; next } on' all.yaml; }
    join() {
        file uniform.mqsc >config/uniform.mqsc
        file mq-$1.toml | pod $1 >config/mq-$1.toml
        ferrymq cluster join --unattended --config config/mq-$1.toml $(sed -n 's/^ *- --/--/p' all.yaml | pod $1) 2>&1
    }
    start() { join $1; ferrymq serve --config config/mq-$1.toml >pod$1.log 2>&1 & }
    members() { [ "$(ferrymq qmgr list | grep -c 'running.*UNIFORM')" = $1 ]; }

    render nodes=2; checksum=$(grep checksum/config all.yaml)
    start 0; start 1
    . c/admin.env
    eventually 'members 2'
    ferrymq mqsc -qe 'DEFINE QLOCAL(LATER)'
    render nodes=3; grep -F "$checksum" all.yaml
    if join 2; then exit 1; fi
    cp -p c/certs/admin.crt admin/tls.crt; cp -p c/certs/admin.key admin/tls.key
    start 2
    eventually 'members 3'
    ferrymq mqsc QM3 -e 'DISPLAY QLOCAL(LATER)'
    join 2

    ferrymq qmgr delete QM3 --hand-over; ferrymq cluster drain node3; ferrymq cluster leave node3 --yes
    kill -9 $!; wait $! || true; rm -r pod2
    if render 'nodes=3,removedNodes={node3}' 2>&1; then exit 1; fi
    render nodes=3; start 2
    eventually 'members 3'
    kill -9 $!; wait $! || true; rm -r pod2
    if join 2; then exit 1; fi
"#;

#[test]
fn an_added_pod_joins_by_itself_but_one_that_lost_its_volume_does_not() {
    if let Some(out) = run_with("helm", &Home::new(), SCALING) {
        for part in [
            "QUEUE(LATER)",
            "node3 need not join",
            "removedNodes lists node3",
            "cluster token --replace node3",
        ] {
            assert!(out.contains(part), "{part}: {out}");
        }
    }
}

#[test]
fn the_alert_rules_pass_their_tests() {
    let tests = repository("deploy/prometheus");
    let script = format!("promtool test rules '{}'/*_test.yml", tests.display());
    if let Some(out) = run_with("promtool", &Home::new(), &script) {
        assert!(out.contains("SUCCESS"), "{out}");
    }
}
