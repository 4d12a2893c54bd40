//! Connection limits, probes and the data directory's mode.

use std::future::ready;
use std::os::unix::fs::PermissionsExt;

use bytes::Bytes;
use ferrymq_proto::status::CallError;
use ferrymq_tests::cluster::PATIENCE;
use ferrymq_tests::command_line::{Home, assert_has, check, json};
use ferrymq_tests::traffic::put_to;
use ferrymq_tests::wait::until;
use ferrymq_tls::{ClientTls, ServerRule};
use futures::stream::{self, FuturesUnordered};
use futures::{FutureExt as _, StreamExt as _};
use prost::Message as _;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tonic::Status;
use tonic::transport::Channel;
use tower::ServiceExt as _;

use crate::tls::site::Site;

async fn start_with(limits: &str) -> Site {
    let mut site = Site::prepare(1, false).await;
    site.nodes
        .reconfigure(1, "[sessions]", &format!("[limits]\n{limits}\n[sessions]"));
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
    until("a free slot", async || {
        site.admits("app", "--interface 127.0.0.2")
    })
    .await;
}

#[tokio::test]
async fn a_silent_client_is_closed_after_the_handshake_timeout() {
    let mut site = Site::prepare(1, false).await;
    site.nodes.reconfigure(
        1,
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

/// One connection, which is never made again.
async fn connect(site: &Site) -> Channel {
    let tls = ClientTls::load(
        &site.nodes.application(1).tls.unwrap(),
        ServerRule::HostName,
    );
    let targets = [site.address().parse().unwrap()];
    let connection = ferrymq_transport::connect(&targets, Some(&tls.unwrap()), PATIENCE).await;
    connection.unwrap().channel()
}

/// Puts `length` bytes through `path`. The last `held` bytes of the request leave only after `release`.
async fn put_slowly(
    channel: Channel,
    path: &str,
    (length, held): (usize, usize),
    release: impl Future<Output = ()> + Send + 'static,
) -> Result<(), Status> {
    let message = put_to("Q", "x".repeat(length)).encode_to_vec();
    let prefix = u32::try_from(message.len()).unwrap().to_be_bytes();
    let mut first = Bytes::from([&[0][..], &prefix, &message].concat());
    let last = first.split_off(first.len().saturating_sub(held));
    let parts = stream::iter([first]).chain(stream::once(release.map(|()| last)));
    let parts = parts.filter(|part| ready(!part.is_empty()));
    let body = axum::body::Body::from_stream(parts.map(Ok::<_, Status>));
    let request = http::Request::post(path)
        .header("content-type", "application/grpc")
        .header("ferrymq-channel", "APP.SVRCONN")
        .body(tonic::body::Body::new(body));
    let response = channel.oneshot(request.unwrap()).await;
    // A refusal has its status in the headers.
    Status::from_header_map(response.expect("the connection stays").headers()).map_or(Ok(()), Err)
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_beyond_the_connection_memory_fail_and_the_connection_stays_usable() {
    let site = start_with("connection_memory = '5MiB'").await;
    let channel = connect(&site).await;
    let (release, released) = oneshot::channel::<()>();
    let released = released.map(drop).shared();
    let path = "/ferrymq.v1.Messaging/Put";
    let put = || put_slowly(channel.clone(), path, (4_000_000, 1), released.clone());
    let mut puts: FuturesUnordered<_> = (0..6).map(|_| put()).collect();
    // None is complete, so the first answer must be a refusal.
    let mut errors = vec![puts.next().await.unwrap().unwrap_err()];
    drop(release);
    errors.extend(
        puts.filter_map(|put| ready(put.err()))
            .collect::<Vec<_>>()
            .await,
    );
    for error in &errors {
        assert_eq!(CallError::from_status(error).reason.get(), 2071, "{error}");
    }
    for _ in 0..2 {
        put().await.unwrap();
    }
    let depth = site.nodes.depth(1, "Q").await;
    assert_eq!(depth, 8 - errors.len() as u64);
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_calls_refused_before_their_body_arrives_do_not_end_the_connection() {
    let site = start_with("").await;
    let channel = connect(&site).await;
    for _ in 0..1000 {
        let call = put_slowly(channel.clone(), "/no.Such/Call", (1, 1), yield_now());
        assert_eq!(call.await.unwrap_err().code(), tonic::Code::Unimplemented);
    }
    let put = put_slowly(channel, "/ferrymq.v1.Messaging/Put", (1, 0), ready(()));
    put.await.unwrap();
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
            assert_has(&site.curl(&format!("{client}://{address}/{page}")), status);
        }
    }
    let metrics = |name| {
        site.curl(&format!(
            "--http1.1 --cert {name}.crt --key {name}.key https://{address}/metrics"
        ))
    };
    assert_has(&metrics("app"), " 403");
    assert_has(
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
