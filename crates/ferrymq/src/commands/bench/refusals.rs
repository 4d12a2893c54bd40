//! `ferrymq bench refusals`: what refused connections cost the other clients. It connects only to a node that it starts itself.

use std::num::NonZero;
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ferrymq_client::{Client, ClientFiles, ConnectOptions, RevocationPolicy, Session};
use ferrymq_launcher::{CHANNEL, MIB};
use ferrymq_types::ReasonCode;
use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use super::nodes::{Nodes, get, put};
use super::report::{Latency, Tally};
use crate::failure::Failure;
use crate::invocation::Invocation;

const QUEUE: &str = "BENCH";
/// Quiet and loaded phases alternate, so that both see the same machine.
const PHASES: u32 = 12;
/// The admitted client puts and gets one persistent message this often.
const PACE: Duration = Duration::from_millis(5);
/// Refused connections in progress at once.
const ATTEMPTS_MAX: usize = 256;

#[derive(Debug, Serialize)]
struct RefusalReport {
    refused: u32,
    refused_per_minute: f64,
    quiet_p99_ms: f64,
    loaded_p99_ms: f64,
    p99_ratio: f64,
    memory_growth_mib: f64,
}

pub(super) async fn run(
    invocation: &mut Invocation,
    per_minute: NonZero<u32>,
    duration: Duration,
    dir: &Path,
) -> Result<(), Failure> {
    let nodes = Nodes::start(dir, 1, &format!("DEFINE QLOCAL({QUEUE})\n"))?;
    let (session, strangers) = (nodes.session(0).await?, strangers(&nodes)?);
    let resident_mib =
        || Ok::<_, Failure>(nodes[0].process().resident_bytes().map_err(system)? / MIB);
    let phase = duration.max(Duration::from_secs(1)) / PHASES;
    let pause = Duration::from_secs(60) / per_minute.get();
    round_trips(&session, phase, &mut Tally::default()).await?;
    let before = resident_mib()?;
    let (mut quiet, mut loaded, mut refused, mut peak) =
        (Tally::default(), Tally::default(), 0_u32, before);
    for _ in 0..PHASES {
        round_trips(&session, phase, &mut quiet).await?;
        let strangers = strangers.clone();
        // On a thread of their own, so that their handshakes do not delay the measuring client.
        let attempts = tokio::task::spawn_blocking(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            runtime
                .map_err(system)?
                .block_on(be_refused(&strangers, pause, phase))
        });
        round_trips(&session, phase, &mut loaded).await?;
        peak = peak.max(resident_mib()?);
        refused += attempts.await.map_err(system)??;
    }
    let p99 = |tally| Latency::of(tally).map_or(f64::NAN, |latency| latency.p99_ms());
    let report = RefusalReport {
        refused,
        refused_per_minute: f64::from(refused) * 60.0 / (phase * PHASES).as_secs_f64(),
        quiet_p99_ms: p99(&quiet),
        loaded_p99_ms: p99(&loaded),
        p99_ratio: p99(&loaded) / p99(&quiet),
        memory_growth_mib: peak - before,
    };
    if !invocation.output.is_text() {
        return invocation.output.document(&report);
    }
    let rows = [
        (
            "refused connections a minute",
            report.refused_per_minute,
            "",
        ),
        ("p99 of put and get, quiet (ms)", report.quiet_p99_ms, ""),
        (
            "p99 of put and get, with refusals (ms)",
            report.loaded_p99_ms,
            "",
        ),
        ("ratio", report.p99_ratio, "at most 2"),
        (
            "memory growth of the node (MiB)",
            peak - before,
            "under 128",
        ),
    ];
    let rows =
        rows.map(|(name, value, target)| vec![name.into(), format!("{value:.2}"), target.into()]);
    invocation
        .output
        .table(&["MEASURE", "VALUE", "TARGET"], &rows)
}

fn system(error: impl std::fmt::Display) -> Failure {
    Failure::System(format!("the connection load failed: {error}"))
}

/// Clients that cost a whole handshake before the channel refuses them: one without a certificate, and one that fails SSLPEER.
fn strangers(nodes: &Nodes) -> Result<[ConnectOptions; 2], Failure> {
    let issue = "cert client CN=stranger,O=FerryMQ --dir certs --out stranger";
    nodes.cluster.launcher().run(issue).map_err(system)?;
    let files = (nodes.path("stranger.crt"), nodes.path("stranger.key"));
    let url = format!("https://{}", nodes[0].address);
    let plain = ConnectOptions::new(url.parse().map_err(system)?);
    let stranger = |certificate_and_key| ConnectOptions {
        tls: Some(ClientFiles {
            certificate_and_key,
            authorities: nodes.path("certs/ca.crt"),
            revocation_lists: Vec::new(),
            revocation: RevocationPolicy::default(),
        }),
        channel: CHANNEL.parse().ok(),
        ..plain.clone()
    };
    Ok([None, Some(files)].map(stranger))
}

async fn be_refused(
    strangers: &[ConnectOptions],
    pause: Duration,
    duration: Duration,
) -> Result<u32, Failure> {
    let (start, mut ticks) = (Instant::now(), interval(pause));
    let (mut attempts, mut count) = (JoinSet::new(), 0);
    for options in strangers
        .iter()
        .cycle()
        .take_while(|_| start.elapsed() < duration)
    {
        ticks.tick().await;
        attempts.spawn(attempt(options.clone()));
        count += 1;
        if attempts.len() >= ATTEMPTS_MAX
            && let Some(ended) = attempts.join_next().await
        {
            ended.map_err(system)??;
        }
    }
    attempts
        .join_all()
        .await
        .into_iter()
        .collect::<Result<(), _>>()?;
    Ok(count)
}

async fn attempt(options: ConnectOptions) -> Result<(), Failure> {
    match Client::connect(&options)
        .await?
        .get(get(QUEUE, Duration::ZERO))
        .await
    {
        Err(error) if error.reason() == ReasonCode::NOT_AUTHORIZED => Ok(()),
        Err(error) => Err(error.into()),
        Ok(_) => Err(system(
            "a client that the channel should refuse was admitted",
        )),
    }
}

async fn round_trips(
    session: &Session,
    duration: Duration,
    tally: &mut Tally,
) -> Result<(), Failure> {
    let body = Bytes::from_static(&[b'x'; 1024]);
    let (start, mut ticks) = (Instant::now(), interval(PACE));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while start.elapsed() < duration {
        ticks.tick().await;
        let began = Instant::now();
        session.put(put(QUEUE, &body, None), None).await?;
        session
            .get(get(QUEUE, Duration::ZERO), None)
            .await?
            .ok_or(Failure::NoMessage)?;
        tally.took(began.elapsed());
    }
    Ok(())
}
