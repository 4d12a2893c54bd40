//! The Helm chart and the alert rules, with their own tools.

use std::env;
use std::fs;

use ferrymq_tests::command_line::Home;
use ferrymq_tests::skip::skipped;

use crate::shell::{self, repository};

/// Runs a script that needs `tool`, with the chart in `$chart`. `None` if the tool is missing.
fn run_with(tool: &str, home: &Home, script: &str) -> Option<String> {
    let path = env::var_os("PATH").unwrap_or_default();
    let Some(directory) = env::split_paths(&path).find(|path| path.join(tool).is_file()) else {
        skipped(format!("{tool} is missing; `cargo xtask test` installs it"));
        return None;
    };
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
fn the_alert_rules_pass_their_tests() {
    let tests = repository("deploy/prometheus/rules_test.yml");
    let script = format!("promtool test rules '{}'", tests.display());
    if let Some(out) = run_with("promtool", &Home::new(), &script) {
        assert!(out.contains("SUCCESS"), "{out}");
    }
}
