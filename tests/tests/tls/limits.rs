//! Connection limits, probes and the data directory's mode.

use std::os::unix::fs::PermissionsExt;

use ferrymq_client::Client;
use ferrymq_tests::command_line::{Home, check, json};
use ferrymq_tests::traffic::put_to;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpSocket, TcpStream};

use crate::site::{Site, assert_contains, eventually};

async fn start_with(limits: &str) -> Site {
    let mut site = Site::prepare(1, false).await;
    site.edit_configuration("[sessions]", &format!("[limits]\n{limits}\n[sessions]"));
    site.start(1).await;
    site
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_at_its_limit_is_refused_while_others_are_served() {
    let site = start_with("connections_per_address = 8\nhandshake_timeout = '10m'").await;
    let mut held = Vec::new();
    for _ in 0..9 {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 2], 0).into()).unwrap();
        held.push(
            socket
                .connect(site.address().parse().unwrap())
                .await
                .unwrap(),
        );
    }
    site.logged(1, "limit of 8 connections (limits.connections_per_address)")
        .await;
    assert!(!site.admits("app", "--interface 127.0.0.2"));
    assert!(site.admits("app", ""));
    held.clear();
    eventually("a free slot", async || {
        site.admits("app", "--interface 127.0.0.2")
    })
    .await;
}

#[tokio::test]
async fn a_silent_client_is_closed_after_the_handshake_timeout() {
    let mut site = Site::prepare(1, false).await;
    site.edit_configuration(
        "[sessions]",
        "[limits]\nhandshake_timeout = '100ms'\n[sessions]",
    );
    site.nodes.start(1);
    site.logged(1, "listens on").await;
    TcpStream::connect(site.address())
        .await
        .unwrap()
        .read_u8()
        .await
        .unwrap_err();
    site.logged(1, "not finished within 100ms").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_beyond_the_connection_memory_fail_and_the_connection_stays_usable() {
    let site = start_with("connection_memory = '5MiB'").await;
    let mut options = site.nodes.application(1);
    options.timeout = None;
    let client = Client::connect(&options).await.unwrap();
    let put = || client.put(put_to("Q", "x".repeat(4_000_000)));
    // HTTP/2 interleaves the requests, so all are incomplete at once.
    let results = futures::future::join_all((0..6).map(|_| put())).await;
    let errors: Vec<_> = results
        .iter()
        .filter_map(|result| result.as_ref().err())
        .collect();
    assert!(
        !errors.is_empty() && errors.iter().all(|error| error.reason().get() == 2071),
        "{errors:?}"
    );
    for _ in 0..2 {
        put().await.unwrap();
    }
    let depth = site
        .nodes
        .attribute(1, "DISPLAY QLOCAL(Q) CURDEPTH", "CURDEPTH")
        .await;
    assert_eq!(depth, Some((8 - errors.len()).to_string()));
}

#[tokio::test]
async fn regression_probes_need_neither_certificate_nor_http2_but_metrics_stay_protected() {
    let mut site = Site::prepare(1, false).await;
    site.nodes.configure(1, "listen", "metrics = '0.0.0.0:0'");
    site.start(1).await;
    let address = site.address();
    let address = format!(
        "{}:{}",
        address.split_once(':').unwrap().0,
        site.metrics_port().await
    );
    for client in [
        "http",
        "--http1.1 https",
        "--no-alpn https",
        "--http2 https",
    ] {
        for (page, status) in [
            ("livez", " 200"),
            ("startupz", " 200"),
            ("readyz", " 200"),
            ("metrics", " 403"),
        ] {
            assert_contains(&site.curl(&format!("{client}://{address}/{page}")), status);
        }
    }
    let metrics = |name| {
        site.curl(&format!(
            "--http1.1 --cert {name}.crt --key {name}.key https://{address}/metrics"
        ))
    };
    assert_contains(&metrics("app"), " 403");
    assert_contains(
        &metrics("admin"),
        "role=\"ca\",label=\"\",subject=\"CN=Test authority,O=FerryMQ\"",
    );
}

#[tokio::test]
async fn regression_other_users_cannot_read_the_data_directory() {
    let mut site = Site::prepare(2, false).await;
    for (number, entry, mode) in [(1, "lost+found", 0o700), (2, "of-another-program", 0o755)] {
        let directory = site.nodes.data(number);
        std::fs::create_dir_all(directory.join(entry)).unwrap();
        site.pki.chmod(&format!("data{number}"), 0o755);
        site.start(number).await;
        assert_eq!(
            directory.metadata().unwrap().permissions().mode() & 0o777,
            mode
        );
    }
    site.logged(2, "chmod 700").await;
}

#[test]
fn the_refusal_benchmark_is_refused_and_measures_another_client() {
    let home = Home::new();
    let mut bench = home.command(&[
        "bench",
        "refusals",
        "--duration",
        "1s",
        "--per-minute",
        "2000",
        "-o",
        "json",
    ]);
    let report = json(&check(&bench.current_dir(&home.directory).output().unwrap(), 0).0);
    assert!(
        report["refused"].as_u64() > Some(0) && report["p99_ratio"].is_f64(),
        "{report}"
    );
}
