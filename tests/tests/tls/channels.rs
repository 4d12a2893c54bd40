//! `SSLCIPH` and `CERTLABL`.

use ferrymq_tests::command_line::{assert_has, check, text};
use ferrymq_tests::wait::until;

use crate::tls::pki::Spec;
use crate::tls::site::{NODE, Site};

const CHANNEL: &str = "CHANNEL(QM1.TO.QM2)";
const STATUS: &str = "DISPLAY CHSTATUS(QM1.TO.QM2) ALL";

fn add_label(site: &Site, number: usize, label: &str, spec: Spec<'_>) {
    site.issue_node(label, spec);
    site.nodes.configure(
        number,
        "tls",
        &format!("labels.{label} = {{ cert = '{label}.crt', key = '{label}.key' }}"),
    );
}

#[tokio::test]
async fn regression_sslciph_admits_only_its_protocol_versions_and_suites() {
    let mut site = Site::prepare(1, false).await;
    add_label(&site, 1, "rsa", NODE.with_key("rsa:2048"));
    site.start(1).await;
    let clients = [
        "--tls-max 1.2 --ciphers ECDHE-ECDSA-AES128-GCM-SHA256",
        "--tls-max 1.2 --ciphers ECDHE-ECDSA-AES256-GCM-SHA384",
        "--tlsv1.3 --tls13-ciphers TLS_AES_128_GCM_SHA256",
        "--tlsv1.3 --tls13-ciphers TLS_AES_256_GCM_SHA384",
        "--tlsv1.3 --tls13-ciphers TLS_CHACHA20_POLY1305_SHA256",
    ];
    for (spec, admitted) in [
        ("' '", "yyyyy"),
        ("ANY", "yyyyy"),
        ("ANY_TLS12_OR_HIGHER", "yyyyy"),
        ("ANY_TLS12", "yy---"),
        ("ANY_TLS13", "--yyy"),
        ("'any_tls13_or_higher'", "--yyy"),
        ("ECDHE_ECDSA_AES_128_GCM_SHA256", "y----"),
        ("ECDHE_ECDSA_AES_256_GCM_SHA384", "-y---"),
        ("TLS_AES_128_GCM_SHA256", "--y--"),
        ("TLS_AES_256_GCM_SHA384", "---y-"),
        ("TLS_CHACHA20_POLY1305_SHA256", "----y"),
    ] {
        site.alter_channel(&format!("SSLCIPH({spec})")).await;
        let found = clients.map(|options| {
            if site.admits("app", options) {
                "y"
            } else {
                "-"
            }
        });
        assert_eq!(found.concat(), admitted, "{spec}");
        // The command line names its channel in the handshake and needs no setting.
        check(&site.run("put Q x"), 0);
    }
    site.logged(1, "AMQ9631E").await;
    for spec in [
        "ECDHE_RSA_AES_128_GCM_SHA256",
        "ECDHE_RSA_AES_256_GCM_SHA384",
    ] {
        site.alter_channel(&format!("SSLCIPH({spec}) CERTLABL('rsa')"))
            .await;
        check(&site.run("put Q x"), 0);
        site.alter_channel("CERTLABL(' ')").await;
        check(&site.run("put Q x"), 5);
    }
    assert_has(
        &site
            .alter_channel("SSLCIPH(TLS_RSA_WITH_AES_256_CBC_SHA256)")
            .await,
        "FMQ8200W",
    );
    assert!(!site.admits("app", ""));
    assert_has(
        &text(&site.nodes.run(1, &["config", "check"]).stdout),
        "admits nobody",
    );
    for kind in [
        "SDR", "SVR", "RCVR", "RQSTR", "CLUSSDR", "CLUSRCVR", "SVRCONN", "CLNTCONN",
    ] {
        let define = format!("DEFINE CHANNEL(X) CHLTYPE({kind}) SSLCIPH(ANY_TSL13)");
        assert_has(
            &site.nodes.mqsc(1, 1, &define).await.unwrap_err(),
            "did you mean ANY_TLS13?",
        );
    }
}

#[tokio::test]
async fn certlabl_selects_the_certificate_that_clients_see() {
    let mut site = Site::prepare(1, false).await;
    for label in ["partner", "general"] {
        add_label(&site, 1, label, NODE);
    }
    site.start(1).await;
    let hint = ",ferrymq:APP.SVRCONN:";
    site.nodes
        .define(1, "ALTER QMGR CERTLABL('ibmwebspheremqqm1')")
        .await;
    assert!(site.presents("QM1", hint) && site.admits("app", ""));
    site.nodes.define(1, "ALTER QMGR CERTLABL('general')").await;
    assert!(
        site.presents("general", "") && site.presents("general", hint) && site.admits("app", "")
    );
    site.alter_channel("CERTLABL('partner')").await;
    assert!(site.presents("partner", hint));
    check(&site.run("put Q x"), 0);
    assert!(site.admits_at("partner.test", "app", ""));
    assert!(!site.admits("app", ""));
    site.logged(1, "AMQ9673E").await;
    assert_has(&site.alter_channel("CERTLABL('missing')").await, "FMQ8201W");
    check(&site.run("put Q x"), 5);
}

#[tokio::test]
async fn both_ends_of_a_message_channel_apply_sslciph_and_certlabl() {
    // The node that connects comes first.
    for [(caller, calling), (callee, called)] in
        [[(1, "SDR"), (2, "RCVR")], [(2, "RQSTR"), (1, "SVR")]]
    {
        let mut site = Site::prepare(2, false).await;
        for number in [1, 2] {
            let subject = &format!("/CN=label{number}");
            add_label(
                &site,
                number,
                &format!("label{number}"),
                NODE.named(subject),
            );
            site.start(number).await;
        }
        let nodes = &site.nodes;
        nodes.define(1, "DEFINE QLOCAL(QM2) USAGE(XMITQ)").await;
        let define = async |number: usize, kind: &str, spec: &str| {
            let queue = if number == 1 {
                "XMITQ(QM2) SHORTTMR(1)"
            } else {
                ""
            };
            let address = if number == caller {
                format!("CONNAME('{}')", nodes.connection_name(callee))
            } else {
                String::new()
            };
            let partner = 3 - number;
            nodes.define(number, &format!("DEFINE {CHANNEL} CHLTYPE({kind}) REPLACE {queue} {address} SSLCIPH({spec}) CERTLABL('label{number}') SSLPEER('CN=label{partner}')")).await;
        };
        define(caller, calling, "ANY_TLS12").await;
        define(callee, called, "ANY_TLS13").await;
        let start = format!("START {CHANNEL}");
        nodes.define(caller, &start).await;
        site.logged(callee, "AMQ9631E").await;
        define(callee, called, "ECDHE_ECDSA_AES_128_GCM_SHA256").await;
        until("the channel runs", async || {
            // The refused attempt may still be ending.
            drop(nodes.mqsc(caller, caller, &start).await);
            nodes.attribute(callee, STATUS, "STATUS").await.as_deref() == Some("RUNNING")
        })
        .await;
        nodes
            .wait_for(
                caller,
                STATUS,
                "SSLCIPH",
                "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
            )
            .await;
    }
}

#[tokio::test]
async fn a_cluster_sender_takes_sslciph_but_not_certlabl_from_its_partner() {
    let mut site = Site::prepare(2, true).await;
    add_label(&site, 2, "cluster", NODE.named("/CN=cluster"));
    site.nodes.start_all().await;
    site.define_objects(1).await;
    for (number, label) in [(1, " "), (2, "cluster")] {
        let address = site.nodes.connection_name(number);
        site.nodes.define(number, &format!("DEFINE CHANNEL(TO.QM{number}) CHLTYPE(CLUSRCVR) CLUSTER(C) CONNAME('{address}') SSLCIPH(TLS_CHACHA20_POLY1305_SHA256) CERTLABL('{label}')")).await;
    }
    site.nodes
        .define(2, "DEFINE QLOCAL(SHARED) CLUSTER(C)")
        .await;
    until("QM1 knows the queue", async || {
        site.run("put SHARED x").status.success()
    })
    .await;
    site.nodes.wait_depth(2, "SHARED", 1).await;
    let status = site.nodes.define(1, "DISPLAY CHSTATUS(TO.QM2) ALL").await;
    assert_has(&status, "TLS13_CHACHA20_POLY1305_SHA256");
    assert_has(&status, "CN=cluster");
}
