//! `ferrymq top`: the busiest queues, again and again.

use std::collections::BTreeMap;
use std::time::Duration;

use ferrymq_client::admin_wire::{GetStatusRequest, QueueSummary};
use ferrymq_client::{Client, ClientError};
use ferrymq_operations::{Rates, Transport as _, is_of_applications, is_system};
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::cluster::health::ANSWER_TIMEOUT;
use super::dlq::age;
use crate::cli::traffic::TopArgs;
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry, now};
use crate::layout::{document, or_dash, table, time};
use crate::output::Output;

/// The first rates are taken over this time, and no interval is shorter than a tenth of it.
const FIRST_INTERVAL: Duration = Duration::from_secs(1);
const CLEAR_SCREEN: &[u8] = b"\x1b[H\x1b[J";

struct Sample {
    taken: Instant,
    /// Sorted by name.
    queues: Vec<QueueSummary>,
}

type Row<'a> = (&'a str, &'a QueueSummary, Rates);

async fn sample(client: &Client, qmgr: &str, prefix: &str) -> Result<Sample, ClientError> {
    let request = GetStatusRequest {
        queue_manager: qmgr.to_owned(),
        queue_prefix: prefix.to_owned(),
        ..Default::default()
    };
    let mut queues = client.admin().call(request).await?.queues;
    queues.retain(|it| {
        let is_wanted = prefix.starts_with("SYSTEM")
            || it.depth > 0 && it.kind != "local"
            || !is_system(&it.name)
            || (is_of_applications(&it.name) && it.depth + it.puts > 0);
        is_wanted && !["remote", "alias", "model"].contains(&it.kind.as_str())
    });
    Ok(Sample {
        taken: Instant::now(),
        queues,
    })
}

pub(crate) async fn run(invocation: &mut Invocation, args: &TopArgs) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let qmgrs = match invocation.options.queue_manager {
        Some(_) => vec![connected.queue_manager()],
        None => super::find::queue_managers(&connected).await?.0,
    };
    let mut client = connected.client.clone().with_timeout(Some(ANSWER_TIMEOUT));
    let prefix = args
        .prefix
        .as_deref()
        .unwrap_or_default()
        .trim_end_matches('*');
    let (interval, mut previous) = (
        args.interval.max(FIRST_INTERVAL / 10),
        BTreeMap::<&str, Sample>::new(),
    );
    for update in 0..=args.count.unwrap_or(u64::MAX) {
        let samples = join_all(qmgrs.iter().map(|qmgr| sample(&client, qmgr, prefix))).await;
        let (mut current, mut missing) = (BTreeMap::new(), Vec::new());
        for (qmgr, sample) in qmgrs.iter().zip(samples) {
            match sample {
                Ok(sample) => drop(current.insert(qmgr.as_str(), sample)),
                Err(error) if update == 0 && missing.len() + 1 == qmgrs.len() => {
                    return Err(error.into());
                }
                Err(error) => missing.push(format!("{qmgr} does not answer: {error}")),
            }
        }
        if update > 0 {
            show(
                &mut invocation.output,
                &rows(&previous, &current),
                args.limit,
                &missing,
            )?;
        }
        if current.is_empty() {
            client = invocation
                .connect(Retry::Yes)
                .await?
                .client
                .with_timeout(Some(ANSWER_TIMEOUT));
        }
        previous = current;
        if args.count != Some(update) {
            sleep(if update == 0 {
                interval.min(FIRST_INTERVAL)
            } else {
                interval
            })
            .await;
        }
    }
    Ok(())
}

/// The busiest first, and then the deepest.
fn rows<'a>(
    previous: &BTreeMap<&str, Sample>,
    current: &'a BTreeMap<&str, Sample>,
) -> Vec<Row<'a>> {
    let mut rows = Vec::new();
    for (qmgr, sample) in current {
        rows.extend(sample.queues.iter().map(|queue| {
            let rates = previous.get(qmgr).map(|before| {
                let at = before
                    .queues
                    .binary_search_by(|it| it.name.cmp(&queue.name));
                Rates::between(
                    at.ok().map(|at| &before.queues[at]),
                    queue,
                    sample.taken - before.taken,
                )
            });
            (*qmgr, queue, rates.unwrap_or_default())
        }));
    }
    let load = |(_, _, rates): &Row<'_>| rates.put + rates.get;
    rows.sort_by(|a, b| load(b).total_cmp(&load(a)).then(b.1.depth.cmp(&a.1.depth)));
    rows
}

fn show(
    output: &mut Output,
    rows: &[Row<'_>],
    limit: usize,
    missing: &[String],
) -> Result<(), Failure> {
    let (shown, taken) = (&rows[..rows.len().min(limit)], now().to_string());
    if !output.is_text() {
        let queues = shown.iter().map(|(qmgr, it, rates)| document! {
            qmgr, queue: &it.name, depth: it.depth, bytes: it.bytes, puts_per_second: rates.put, gets_per_second: rates.get,
            oldest: (it.oldest_ms != 0).then(|| time(it.oldest_ms)), consumers: it.input_handles,
        });
        output.record(&document! { time: taken, queues: Vec::from_iter(queues), missing })?;
        return output.flush();
    }
    if output.is_terminal() {
        output.bytes(CLEAR_SCREEN)?;
        output.line(&format!(
            "{taken}  {} of {} queues",
            shown.len(),
            rows.len()
        ))?;
    }
    let table = table!(shown, |(qmgr, queue, rates)| {
        "QMGR" => qmgr,
        "QUEUE" => queue.name,
        "DEPTH" => queue.depth,
        "BYTES" => queue.bytes,
        "PUTS/S" => format!("{:.1}", rates.put),
        "GETS/S" => format!("{:.1}", rates.get),
        "OLDEST" => or_dash((queue.oldest_ms != 0).then(|| age(queue.oldest_ms))),
        "CONSUMERS" => queue.input_handles,
    });
    table.print(output)?;
    output.flush()?;
    missing.iter().for_each(|it| output.remark(it));
    Ok(())
}
