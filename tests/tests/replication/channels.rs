//! Channels of every kind stay exactly-once when either end fails over.

use ferrymq_client::Connection;
use ferrymq_proto::channel_v1::channel_client::ChannelClient;
use ferrymq_proto::channel_v1::{Bind, CloseReason, RunRequest, run_request, run_response};
use ferrymq_tests::command_line::{Dev, Home};
use ferrymq_tests::wait::eventually;
use futures::{StreamExt as _, stream};

use crate::replication::site::{Flow, Site};

/// Starts traffic over a sender in each direction, a requester and a cluster channel. `one` is connected to QM1.
pub(crate) async fn start_flows(site: &Site, one: &Connection) -> [Flow; 4] {
    let (all, tls) = (
        site.connection_name(),
        "SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('OU=Nodes') REPLACE",
    );
    // With this interval, a channel that waits for an ordinary retry fails the test.
    let slow = "SHORTTMR(3600)";
    let first = format!(
        "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(SDR) {slow}
        ALTER QLOCAL(ORDERS) BOTHRESH(0)
        DEFINE QLOCAL(SERVED) USAGE(XMITQ) REPLACE
        DEFINE QREMOTE(PULLED) RNAME(PULLED) RQMNAME(QM2) XMITQ(SERVED) REPLACE
        DEFINE CHANNEL(PULL) CHLTYPE(SVR) XMITQ(SERVED) {tls}
        DEFINE CHANNEL(TO.QM1) CHLTYPE(CLUSRCVR) CLUSTER(C) {slow} {tls}
        DEFINE QLOCAL(SHARED) CLUSTER(C) REPLACE"
    );
    let second = format!(
        "ALTER CHANNEL(QM2.TO.QM1) CHLTYPE(SDR) {slow}
        ALTER QLOCAL(ORDERS) BOTHRESH(0)
        DEFINE QLOCAL(PULLED) REPLACE
        DEFINE CHANNEL(PULL) CHLTYPE(RQSTR) CONNAME('{all}') {tls}
        DEFINE CHANNEL(TO.QM2) CHLTYPE(CLUSRCVR) CLUSTER(C) {slow} {tls}
        PING CHANNEL(QM2.TO.QM3)
        START CHANNEL(PULL)"
    );
    for (name, script) in [("QM1", first), ("QM2", second)] {
        for command in script.lines() {
            site.run(0, &["mqsc", name, "-e", command]).await;
        }
    }
    let two = &site.connect(1, "QM2").await;
    [
        Flow::start((one, "ORDERS.QM2"), (two, "ORDERS")),
        Flow::start((two, "ORDERS.QM1"), (one, "ORDERS")),
        Flow::start((one, "PULLED"), (two, "PULLED")),
        Flow::start((two, "SHARED"), (one, "SHARED")),
    ]
}

#[tokio::test]
async fn a_sender_cannot_displace_one_with_a_higher_epoch() {
    let home = Home::new();
    let dev = Dev::start(&home);
    dev.define(&["DEFINE CHANNEL(IN) CHLTYPE(RCVR)"]);
    let transport = tonic::transport::Endpoint::from_shared(dev.url.clone())
        .unwrap()
        .connect_lazy();
    let bind = async |epoch: u64| {
        let frame = Some(run_request::Frame::Bind(Bind {
            version: 1,
            channel: "IN".into(),
            queue_manager: "QM2".into(),
            queue_manager_id: vec![7; 16].into(),
            generation: 1,
            batch_size: 1,
            message_length_max: 1024,
            sequence_wrap: 999_999_999,
            ..Bind::default()
        }));
        let (open, closed) = futures::channel::mpsc::unbounded();
        let mut request = tonic::Request::new(stream::iter([RunRequest { frame }]).chain(closed));
        request.metadata_mut().insert("ferrymq-epoch", epoch.into());
        let mut answers = ChannelClient::new(transport.clone())
            .run(request)
            .await
            .unwrap()
            .into_inner();
        match answers.message().await.unwrap().unwrap().frame.unwrap() {
            run_response::Frame::BindAccepted(_) => Ok((open, answers)),
            run_response::Frame::Close(close) => Err(close.reason()),
            other => panic!("{other:?}"),
        }
    };
    let former = bind(4).await.unwrap();
    let successor = bind(5).await.unwrap();
    assert_eq!(bind(4).await.err(), Some(CloseReason::Superseded));
    drop((former, successor));
    // As after a restore from a backup.
    eventually(async || {
        bind(1)
            .await
            .map(drop)
            .map_err(|reason| format!("{reason:?}"))
    })
    .await;
}
