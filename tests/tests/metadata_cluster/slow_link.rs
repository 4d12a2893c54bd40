//! A follower behind a link whose latency exceeds the heartbeat interval.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::metadata_cluster::support::{Cluster, LONG, as_configured, bind, create, name, taken};

const LATENCY: Duration = Duration::from_millis(300);

/// Forwards one connection, with the answers delayed.
async fn forward(mut caller: TcpStream, to: SocketAddr) -> std::io::Result<()> {
    let mut node = TcpStream::connect(to).await?;
    let (mut from_caller, mut to_caller) = caller.split();
    let (mut from_node, mut to_node) = node.split();
    let answers = async {
        let mut bytes = vec![0; 64 * 1024];
        loop {
            let length = from_node.read(&mut bytes).await?;
            if length == 0 {
                return std::io::Result::Ok(());
            }
            tokio::time::sleep(LATENCY).await;
            to_caller.write_all(&bytes[..length]).await?;
        }
    };
    tokio::select! {
        ended = answers => ended,
        ended = tokio::io::copy(&mut from_caller, &mut to_node) => ended.map(drop),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_append_may_take_longer_than_a_heartbeat() {
    let mut cluster = Cluster::start(3, as_configured).await;
    cluster.lead_by(1).await;
    cluster.stop(3).await;
    let index = taken(cluster.node(1), &create()).await.index;
    let front = TcpListener::bind(cluster.members[2].address.clone())
        .await
        .unwrap();
    let listener = bind(cluster.site.tls(&name(3)), "127.0.0.1:0");
    let behind = listener.local_addr();
    tokio::spawn(async move {
        while let Ok((caller, _)) = front.accept().await {
            tokio::spawn(forward(caller, behind));
        }
    });
    cluster.run(3, listener).await;
    let leader = cluster.has_leader(1).await;
    let confirmed = cluster
        .node(leader)
        .wait_status(LONG, |s| s.members[2].matched_index >= Some(index));
    confirmed.await.unwrap();
    cluster.end().await;
}
