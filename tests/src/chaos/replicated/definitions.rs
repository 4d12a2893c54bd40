//! The objects of a run, and failovers right after they change.

use ferrymq_operations::Operations as _;
use ferrymq_types::ReasonCode;
use futures::future::try_join_all;

use super::CHANNELS;
use super::cluster::{BACKLOG, Cluster, FILLER, PROBE, ensure};
use super::failover::LARGE;
use super::pipeline::token_put;
use crate::chaos::history::Outcome;
use crate::chaos::routed;
use crate::chaos::workload::Trouble;
use crate::chaos::{HOSTS, Verdict, eventually};
use crate::traffic::put_to;

pub(super) async fn define_all(cluster: &Cluster) -> Verdict {
    let define = async |qmgr: usize| {
        let (name, commands) = (format!("QM{qmgr}"), commands(cluster, qmgr));
        eventually(async || {
            let client = cluster.admin(qmgr).await?;
            for command in &commands {
                let answer = client.admin().run_mqsc(&name, command).await?;
                ensure(
                    answer.completion_code == 0,
                    format!("{command}: {:?}", answer.lines),
                )?;
            }
            Ok(())
        })
        .await
    };
    try_join_all((1..=HOSTS).map(define)).await.map(drop)
}

fn commands(cluster: &Cluster, qmgr: usize) -> Vec<String> {
    const TLS: &str = "REPLACE SSLCIPH(ANY_TLS12_OR_HIGHER)";
    let queues = ["IN", "DLQ", BACKLOG, PROBE, FILLER, LARGE];
    let define = |queue| format!("DEFINE QLOCAL({queue}) REPLACE DEFPSIST(YES) MAXDEPTH(1000000)");
    let mut commands = Vec::from_iter(queues.into_iter().chain(routed::QUEUES).map(define));
    commands.extend([
        "ALTER QMGR DEADQ(DLQ)".to_owned(),
        "SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('app') AUTHADD(CONNECT,INQ)".to_owned(),
        "SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(ALLMQI)".to_owned(),
        format!("DEFINE CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN) {TLS} SSLPEER('OU=Applications,O=FerryMQ')"),
        format!("DEFINE CHANNEL(APP.AMQP) CHLTYPE(AMQP) {TLS} SSLPEER('OU=Applications,O=FerryMQ')"),
    ]);
    if let Some((_, to)) = CHANNELS.iter().find(|(from, _)| *from == qmgr) {
        let nodes = [*to].into_iter().chain(cluster.others(*to));
        let addresses =
            Vec::from_iter(nodes.map(|node| cluster.nodes.connection_name(node))).join(",");
        let common =
            format!("{TLS} SSLPEER('CN=QM*,O=FerryMQ') HBINT(3) BATCHSZ(500) NPMSPEED(NORMAL)");
        commands.extend([
            format!("DEFINE QLOCAL(QM{to}) REPLACE USAGE(XMITQ) MAXDEPTH(1000000) TRIGGER TRIGDATA(QM{qmgr}.TO.QM{to}) INITQ(SYSTEM.CHANNEL.INITQ)"),
            format!("DEFINE QREMOTE(OUT.{to}) REPLACE RNAME(IN) RQMNAME(QM{to}) XMITQ(QM{to})"),
            format!("DEFINE CHANNEL(QM{to}.TO.QM{qmgr}) CHLTYPE(RCVR) {common}"),
            format!("DEFINE CHANNEL(QM{qmgr}.TO.QM{to}) CHLTYPE(SDR) {common} CONNAME('{addresses}') XMITQ(QM{to}) SHORTTMR(1) SHORTRTY(100000)"),
        ]);
    }
    commands
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Define,
    Delete,
    Revoke,
}

/// Kills the active node as soon as it has confirmed a change that one follower has missed. The successor's first answer must
/// reflect the change.
pub(super) async fn fail_over_after(
    cluster: &mut Cluster,
    qmgr: usize,
    change: Change,
) -> Verdict<bool> {
    let name = cluster.new_name();
    let queue = format!("Q{}", name.number);
    let define = format!("DEFINE QLOCAL({queue}) REPLACE");
    let (command, expected) = match change {
        Change::Define => (define.clone(), ReasonCode::NONE),
        Change::Delete => (
            format!("DELETE QLOCAL({queue}) PURGE IGNSTATE(YES)"),
            ReasonCode::UNKNOWN_OBJECT_NAME,
        ),
        Change::Revoke => (
            format!("SET AUTHREC PROFILE({queue}) OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(NONE)"),
            ReasonCode::NOT_AUTHORIZED,
        ),
    };
    if change != Change::Define {
        cluster.mqsc(qmgr, &define).await?;
    }
    match change {
        Change::Define => {}
        // It is not recorded, so the final dump objects if it returns.
        Change::Delete => drop(
            eventually(async || {
                Ok(cluster
                    .client(qmgr)
                    .await
                    .put(put_to(&queue, "purged"))
                    .await?)
            })
            .await?,
        ),
        Change::Revoke => cluster.put(qmgr, &queue, 0).await.map(drop)?,
    }
    let old = cluster.active(qmgr).await.node;
    cluster.cut_off(cluster.others(old)[0]);
    let took_hold = cluster.mqsc(qmgr, &command).await? == old;
    cluster.nodes.kill(old);
    cluster.chaos.relay.heal();

    let found = eventually(async || {
        let Err(error) = cluster
            .client(qmgr)
            .await
            .put(token_put(&queue, name, 0))
            .await
        else {
            cluster.chaos.world.was_put([name], Outcome::Done);
            return Ok(ReasonCode::NONE);
        };
        let reason = error.reason();
        ensure(
            matches!(error.into(), Trouble::Refused(_)),
            format!("puts keep failing with {reason}"),
        )?;
        Ok(reason)
    })
    .await?;
    ensure(
        found == expected,
        format!("after {command}, a put ends with {found}, not {expected}"),
    )?;
    cluster.nodes.start(old);
    if change == Change::Delete {
        cluster.mqsc(qmgr, &define).await?;
    }
    Ok(took_hold)
}
