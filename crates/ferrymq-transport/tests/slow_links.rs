//! Transfers that take longer than every timeout, through a proxy that is slow in one direction.
#![cfg(test)]

mod common;

use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use common::{LONG, Site};
use ferrymq_tls::{ClientVerification, ServerRule, TlsReloader};
use ferrymq_transport::{
    Activity, Connection, Listener, ListenerHandle, ListenerSecurity, ServerLimits, listener_server,
};
use http_body_util::{BodyExt as _, Full};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tonic::body::Body;
use tonic::codegen::BoxFuture;
use tonic::transport::Channel;
use tower::{BoxError, ServiceExt as _};

const SILENCE_MAX: Duration = Duration::from_secs(5);

/// The first fits into the kernel's buffers. The second blocks its sender.
const LENGTHS: [usize; 2] = [50_000, 12_000_000];

#[derive(Clone)]
struct Echo;

impl tonic::server::NamedService for Echo {
    const NAME: &'static str = "echo";
}

impl tower::Service<http::Request<Body>> for Echo {
    type Response = http::Response<Body>;
    type Error = !;
    type Future = BoxFuture<Self::Response, !>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        Box::pin(async {
            let body = request.into_body().collect().await.unwrap_or_default();
            Ok(http::Response::new(Body::new(Full::new(body.to_bytes()))))
        })
    }
}

#[derive(Clone, Copy)]
enum Link {
    Fast,
    /// For its first twelve seconds so slow that one TLS record takes longer than [`SILENCE_MAX`].
    Slow,
    /// Slow for four seconds, and then silent.
    Dying,
}

async fn carry(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, link: Link) -> std::io::Result<()> {
    let mut piece = [0; 600];
    let pieces = match link {
        Link::Fast => 0,
        Link::Slow => 60,
        Link::Dying => 20,
    };
    for _ in 0..pieces {
        let length = from.read(&mut piece).await?;
        to.write_all(&piece[..length]).await?;
        sleep(Duration::from_millis(200)).await;
    }
    if matches!(link, Link::Dying) {
        std::future::pending::<()>().await;
    }
    tokio::io::copy(&mut from, &mut to).await.map(drop)
}

/// Returns the address of the proxy.
async fn serve(security: ListenerSecurity, up: Link, down: Link) -> (SocketAddr, ListenerHandle) {
    let limits = ServerLimits {
        keepalive_interval: SILENCE_MAX / 4,
        keepalive_timeout: SILENCE_MAX / 4 * 3,
        ..ServerLimits::default()
    };
    let any = ([127, 0, 0, 1], 0).into();
    let listener = Listener::bind(any, security, limits.clone()).unwrap();
    let server = listener.start(listener_server(&limits).add_service(Echo));
    let proxy = TcpListener::bind(any).await.unwrap();
    let (target, address) = (proxy.local_addr().unwrap(), server.local_addr());
    tokio::spawn(async move {
        let client = proxy.accept().await.unwrap().0.into_split();
        let server = TcpStream::connect(address).await.unwrap().into_split();
        tokio::join!(
            carry(client.0, server.1, up),
            carry(server.0, client.1, down)
        )
    });
    (target, server)
}

async fn connect(up: Link, down: Link) -> (Connection, ListenerHandle) {
    let site = Site::new("CN=Test CA");
    let tls = TlsReloader::load(site.server_files(), ClientVerification::Optional).unwrap();
    let (proxy, server) = serve(ListenerSecurity::Tls(Arc::new(tls)), up, down).await;
    let target = proxy.into();
    let tls = site.client_tls(None, ServerRule::HostName);
    let opening = Connection::open(&target, Some(&tls), LONG, Some(SILENCE_MAX));
    (Box::pin(opening).await.unwrap(), server)
}

async fn echo(channel: Channel, length: usize) -> Result<(), BoxError> {
    let sent = Bytes::from(b"0123456789".repeat(length / 10));
    let request = http::Request::post("/echo/call").body(Body::new(Full::new(sent.clone())))?;
    let response = channel.oneshot(request).await?;
    assert!(response.into_body().collect().await?.to_bytes() == sent);
    Ok(())
}

async fn in_both_directions(link: Link, case: impl AsyncFn(Link, Link, usize)) {
    let [short, long] = LENGTHS;
    tokio::join!(
        Box::pin(case(link, Link::Fast, short)),
        Box::pin(case(link, Link::Fast, long)),
        Box::pin(case(Link::Fast, link, short)),
        Box::pin(case(Link::Fast, link, long)),
    );
}

#[tokio::test]
async fn no_timer_ends_a_slow_transfer() {
    in_both_directions(Link::Slow, async |up, down, length| {
        let activity = Activity::default();
        let (connection, _server) = activity.clone().watch(connect(up, down)).await;
        let call = activity.timeout(SILENCE_MAX, echo(connection.channel(), length));
        call.await.expect("progress is seen").unwrap();
        echo(connection.channel(), 10).await.unwrap();
    })
    .await;
}

#[tokio::test]
async fn both_ends_give_up_a_link_that_dies_during_a_transfer() {
    in_both_directions(Link::Dying, async |up, down, length| {
        let (connection, server) = connect(up, down).await;
        let ended = async {
            echo(connection.channel(), length).await.unwrap_err();
            while server.stats().open() > 0 {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(LONG, ended).await.expect("both ends time out");
    })
    .await;
}

#[tokio::test]
async fn pings_keep_a_connection_but_are_no_progress() {
    let (connection, _server) = connect(Link::Fast, Link::Fast).await;
    let activity = connection.activity();
    let stalled = activity.timeout(SILENCE_MAX * 2, sleep(LONG));
    stalled.await.unwrap_err();
    echo(connection.channel(), 10).await.unwrap();
}

#[tokio::test]
async fn regression_a_client_without_receipts_finishes_a_slow_download() {
    let (proxy, _server) = serve(ListenerSecurity::PlainLoopback, Link::Fast, Link::Slow).await;
    let generated = Channel::from_shared(format!("http://{proxy}")).unwrap();
    let channel = generated.connect().await.unwrap();
    // The proxy accepts one connection, so the second call proves that it is still open.
    for length in [3_000_000, 10] {
        echo(channel.clone(), length).await.unwrap();
    }
}
