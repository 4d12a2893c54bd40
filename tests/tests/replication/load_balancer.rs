//! Applications that see only one round-robin TCP load balancer.

use std::net::SocketAddr;

use ferrymq_client::{Client, Connection, ConnectionOptions, Route};
use ferrymq_tests::cluster::{Nodes, PATIENCE, private_address};
use ferrymq_tests::wait::eventually;
use tokio::net::{TcpListener, TcpStream};

use crate::replication::clients::{advance, start_python_with};
use crate::replication::site::Flow;
use crate::replication::support::{Group, QUICK};

/// Three nodes that clients can reach only at the returned address. A connection to a node that is down is closed.
async fn behind_a_balancer() -> (Nodes, SocketAddr) {
    let (nodes, address) = (Nodes::prepare(3, true).await, private_address());
    for number in 1..=3 {
        let unreachable = private_address();
        let advertise = format!("[advertise]\naddress = '{unreachable}'");
        nodes.configure(number, "sessions", &advertise);
    }
    let backends = [1, 2, 3].map(|n| nodes.address(n).to_string());
    let listener = TcpListener::bind(address).await.expect("listen");
    tokio::spawn(async move {
        for backend in backends.into_iter().cycle() {
            let (mut client, _) = listener.accept().await.expect("accept");
            tokio::spawn(async move {
                let mut node = TcpStream::connect(backend).await?;
                client.set_nodelay(true)?;
                node.set_nodelay(true)?;
                tokio::io::copy_bidirectional(&mut client, &mut node).await
            });
        }
    });
    (nodes, address)
}

fn options(nodes: &Nodes, balancer: SocketAddr) -> ConnectionOptions {
    let url = format!("https://{balancer}").parse().expect("a URL");
    let (mut options, direct) = (
        ConnectionOptions::new(Route::Url(url)),
        nodes.application(1),
    );
    options.queue_manager = "QM1".parse().expect("a name");
    options.connect_timeout = PATIENCE;
    options.in_doubt_timeout = Some(PATIENCE);
    (options.channel, options.tls) = (direct.channel, direct.tls);
    options
}

/// Both clients connect, and exchange each message once while `fault` interrupts them.
async fn exchange(mut group: Group, balancer: SocketAddr, fault: impl AsyncFn(&mut Group)) {
    group
        .mqsc("DEFINE QLOCAL(PYTHON) DEFPSIST(YES) REPLACE")
        .await;
    let options = options(&group.nodes, balancer);
    let producer = Box::pin(Connection::connect(options.clone())).await;
    let consumer = Box::pin(Connection::connect(options.clone())).await;
    let (producer, consumer) = (producer.expect("connect"), consumer.expect("connect"));
    let mut flow = Flow::start((&producer, "Q"), (&consumer, "Q"));
    let tls = options.tls.expect("applications use TLS");
    let (certificate, key) = tls.certificate_and_key.expect("a certificate");
    let mut python = start_python_with(&format!("https://{balancer}"), |command| {
        command.env("FERRYMQ_CA", tls.authorities);
        command
            .env("FERRYMQ_CERT", certificate)
            .env("FERRYMQ_KEY", key);
    });
    flow.advance().await;
    advance(python.as_mut()).await;
    fault(&mut group).await;
    flow.finish().await;
    advance(python.as_mut()).await;
    if let Some(mut python) = python {
        assert!(python.wait().await.expect("wait for Python").success());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_follow_a_failover_through_one_load_balancer() {
    let (nodes, balancer) = behind_a_balancer().await;
    let group = Group::start_with(nodes, QUICK, Nodes::start).await;
    // A standby names the advertised address, which leads nowhere.
    let redirect = eventually(async || {
        let standby = group.others(group.active().await.0)[0];
        let refusal = group.client(standby).await.handshake().await.err();
        let redirect = refusal.filter(|error| error.reason().get() == 2543);
        let address = redirect.and_then(|error| error.object().map(str::to_owned));
        address.ok_or_else(|| "no redirect".to_owned())
    })
    .await;
    assert!((1..=3).all(|number| group.nodes.connection_name(number) != redirect));
    group
        .mqsc(
            "DEFINE CHANNEL(APP.SVRCONN) CHLTYPE(CLNTCONN) CONNAME('mq(1414)') QMNAME(QM1) REPLACE",
        )
        .await;
    // The balancer leads some of these to a standby.
    for _ in 0..3 {
        let export = format!(
            "ccdt export -m QM1 --url https://{balancer} --channel APP.SVRCONN --cert app.crt --key app.key"
        );
        let table = tokio::task::block_in_place(|| group.run(1, &export));
        assert!(table.contains("APP.SVRCONN"), "{table}");
    }
    let kill_active = async |group: &mut Group| {
        let (active, _) = group.active().await;
        group.kill(active);
    };
    Box::pin(exchange(group, balancer, kill_active)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_find_a_single_copy_through_one_load_balancer() {
    let (nodes, balancer) = behind_a_balancer().await;
    let group = Group::start_on(nodes).await;
    for number in [2, 3] {
        // The node knows QM1, and refuses a client that asks for a redirect.
        group.mqsc_on(number, "DISPLAY QLOCAL(Q)").await;
        let direct: Client = group.client(number).await;
        let refusal = direct.handshake().await.unwrap_err();
        assert_eq!(refusal.reason().get(), 2058);
    }
    let restart = async |group: &mut Group| {
        group.kill(1);
        group.restart(1);
    };
    Box::pin(exchange(group, balancer, restart)).await;
}
