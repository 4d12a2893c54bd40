//! Replacing the files of a running node, and their expiry.

use std::process::Stdio;
use std::time::Duration;

use ferrymq_tests::cluster::wall_clock;
use ferrymq_tests::command_line::{assert_has, check};
use ferrymq_tests::wait::until;
use nix::sys::signal::Signal;

use crate::tls::pki::{APPLICATION, AUTHORITY, EXPIRED, OUTDATED};
use crate::tls::site::{NODE, Site, works};

#[tokio::test(flavor = "multi_thread")]
async fn regression_a_bad_renewal_is_refused_and_does_not_hold_back_a_revocation() {
    let mut site = Site::prepare(1, false).await;
    site.pki.list("ca", "ca.crl", &[], "");
    site.nodes.configure(1, "tls", "crl = ['ca.crl']");
    site.nodes.configure(1, "listen", "metrics = '127.0.0.1:0'");
    site.start(1).await;
    site.nodes.signal(1, Signal::SIGHUP);
    site.logged(1, "tls files reloaded").await;

    site.pki.copy("QM1", "good");
    for (spec, cause) in [
        (NODE.with_options(EXPIRED), "expired at"),
        (NODE.issued_by(""), "not from a trusted CA"),
        (
            NODE.with_extensions("extendedKeyUsage=serverAuth"),
            "lacks clientAuth",
        ),
    ] {
        site.issue_node("QM1", spec);
        assert_has(
            &site.nodes.define(1, "REFRESH SECURITY TYPE(SSL)").await,
            cause,
        );
        assert!(site.presents("good", ""));
    }
    site.pki.list("ca", "ca.crl", &["other"], "");
    until("the revocation", async || !site.admits("other", "")).await;
    assert_has(
        &site.monitor("metrics").await,
        "ferrymq_tls_reload_failed{node=\"n1\"} 1",
    );

    site.issue_node("renewed", NODE);
    site.pki.write("QM1.key", site.pki.read("renewed.key"));
    site.pki.chmod("QM1.key", 0o644);
    site.pki.write("QM1.crt", site.pki.read("renewed.crt"));
    site.nodes.signal(1, Signal::SIGHUP);
    site.logged(1, "chmod 600").await;
    assert!(site.presents("good", ""));
    site.pki.chmod("QM1.key", 0o600);
    until("the renewed certificate", async || {
        site.presents("renewed", "")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outdated_list_fails_readiness_but_only_an_expired_certificate_ends_a_connection() {
    let mut site = Site::prepare(1, false).await;
    site.pki.list("ca", "ca.crl", &[], "");
    site.nodes.configure(1, "tls", "crl = ['ca.crl']");
    site.nodes.configure(1, "listen", "metrics = '127.0.0.1:0'");
    site.start(1).await;
    let lasting = site.session("app").await;
    // A slow machine gets longer lifetimes, until the files are in use before they end.
    let mut lifetime = Duration::from_secs(1);
    let (brief, end) = loop {
        lifetime *= 2;
        let end = wall_clock().saturating_add(lifetime);
        let date = format!("{}{}Z", end.date8(), &end.time8()[..6]);
        site.pki.issue(
            "brief",
            APPLICATION.with_options(&format!("-enddate {date}")),
        );
        site.pki.list(
            "ca",
            "ca.crl",
            &[],
            &format!("-crl_lastupdate 20200101000000Z -crl_nextupdate {date}"),
        );
        let series = format!(
            "issuer=\"CN=Test authority,O=FerryMQ\"}} {}",
            end.as_millis() / 1000
        );
        let is_loaded = async || site.monitor("metrics").await.contains(&series);
        until("the reload", async || {
            is_loaded().await || wall_clock() > end
        })
        .await;
        let in_force = is_loaded().await;
        if let Some(session) = site.try_session("brief").await.filter(|_| in_force) {
            break (session, end);
        }
        assert!(
            lifetime < Duration::from_secs(32),
            "{}",
            site.monitor("metrics?family=tls").await
        );
    };
    site.logged(1, "expires at").await;
    until("the end of the connection", async || !works(&brief).await).await;
    assert!(wall_clock() >= end);
    site.nodes.signal(1, Signal::SIGHUP);
    site.logged(1, "FMQ9402E").await;
    let readiness = site.monitor("readyz").await;
    assert_has(&readiness, "503");
    assert_has(&readiness, "outdated since");
    assert!(!site.admits("app", ""));
    assert!(works(&lasting).await);
    site.pki.list("ca", "ca.crl", &[], "");
    until("readiness", async || {
        site.monitor("readyz").await.contains("200 OK")
    })
    .await;
    assert!(works(&lasting).await);
}

#[tokio::test]
async fn an_outdated_list_that_is_accepted_still_revokes() {
    let mut site = Site::prepare(1, false).await;
    site.pki.list("ca", "ca.crl", &["other"], OUTDATED);
    site.nodes
        .configure(1, "tls", "crl = ['ca.crl']\ncrl_outdated = 'accept'");
    site.start(1).await;
    assert!(site.admits("app", "") && !site.admits("other", ""));
    site.logged(1, "FMQ9401W").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn x1_certificates_and_the_ca_rotate_under_bench_without_an_unrelated_disconnect() {
    let mut site = Site::prepare(1, false).await;
    site.pki.issue("next", AUTHORITY.issued_by(""));
    site.pki.issue("app", APPLICATION.issued_by("next"));
    site.issue_node("renewed", NODE);
    site.issue_node("moved", NODE.issued_by("next"));
    site.pki.concatenate("trusted.crt", &["ca.crt"]);
    site.pki.concatenate("ca.crt", &["ca.crt", "next.crt"]);
    site.nodes.reconfigure(1, "ca.crt", "trusted.crt");
    site.start(1).await;
    site.nodes.define(1, "DEFINE QLOCAL(BENCH)").await;
    let of_old_ca = site.session("other").await;
    site.pki.concatenate("trusted.crt", &["ca.crt"]);
    until("trust in the next CA", async || site.admits("app", "")).await;
    let of_next_ca = site.session("app").await;

    let rotated = std::cell::Cell::new(false);
    let load = async {
        while !rotated.get() {
            let mut bench = tokio::process::Command::from(
                site.command("bench putget --clients 2 --duration 3s --rate 200 --verify"),
            );
            check(
                &bench
                    .stdin(Stdio::null())
                    .kill_on_drop(true)
                    .output()
                    .await
                    .unwrap(),
                0,
            );
        }
    };
    let rotation = async {
        until("the load", async || {
            site.nodes
                .define(1, "DISPLAY CONN(*) APPLTAG")
                .await
                .contains("APPLTAG(ferrymq")
        })
        .await;
        for name in ["renewed", "moved"] {
            site.pki.copy(name, "QM1");
            until(name, async || site.presents(name, "")).await;
            assert!(works(&of_old_ca).await);
        }
        site.pki.concatenate("trusted.crt", &["next.crt"]);
        until("the end of the old CA", async || !works(&of_old_ca).await).await;
        rotated.set(true);
    };
    tokio::join!(load, rotation);
    assert!(works(&of_next_ca).await);
    site.logged(1, "FMQ9410W").await;
    assert!(
        !site
            .nodes
            .logged(1)
            .lines()
            .any(|line| line.contains("FMQ9410W") && line.contains("CN=app"))
    );
}
