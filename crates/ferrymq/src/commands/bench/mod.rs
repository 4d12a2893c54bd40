//! `ferrymq bench`: load from as many connections as wanted, what it came to, and whether every message arrived once.

mod body;
mod channel;
mod dead;
mod failover;
mod floor;
mod load;
mod nodes;
mod pacer;
mod queues;
mod refusals;
mod report;
mod rows;

use ferrymq_launcher::cpu_seconds;

use crate::cli::{BenchArgs, BenchCommand};
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};
use load::{Load, Workload};
use report::Report;

pub(crate) async fn run(invocation: &mut Invocation, command: BenchCommand) -> Result<(), Failure> {
    let (workload, args) = match command {
        BenchCommand::Put(args) => (Workload::Put, args),
        BenchCommand::Get(args) => (Workload::Get, args),
        BenchCommand::Putget(args) => (Workload::PutGet, args),
        BenchCommand::Roundtrip(args) => (Workload::RoundTrip, args),
        BenchCommand::Channel(args) => return Box::pin(channel::run(invocation, args)).await,
        BenchCommand::Dead(args) => return Box::pin(dead::run(invocation, &args)).await,
        BenchCommand::Failover(args) => return Box::pin(failover::run(invocation, &args)).await,
        BenchCommand::Refusals {
            per_minute,
            duration,
            dir,
        } => return refusals::run(invocation, per_minute, duration, &dir).await,
        BenchCommand::Floor(args) => return floor::run(invocation, args).await,
    };
    if workload == Workload::Get && args.duration.is_some() {
        return Err(Failure::Usage(
            "bench get does not accept --duration; give the number of messages with --messages"
                .to_owned(),
        ));
    }
    if args.keys.is_some() && matches!(workload, Workload::Get | Workload::RoundTrip) {
        return Err(Failure::Usage(
            "--keys applies only to bench put and bench putget".to_owned(),
        ));
    }
    let report = measure(invocation, workload, &args).await;
    let checked = report.and_then(|report| {
        report.print(&mut invocation.output, args.csv)?;
        report.check()
    });
    checked.map_err(queues::explain_missing)
}

async fn measure(
    invocation: &mut Invocation,
    workload: Workload,
    args: &BenchArgs,
) -> Result<Report, Failure> {
    let first = invocation.connect_active(Retry::Yes).await?;
    let queue_manager = first.queue_manager();
    if workload != Workload::Get {
        let replies = workload == Workload::RoundTrip;
        queues::define_missing(invocation, &first.client, &queue_manager, args, replies).await?;
    }
    if matches!(workload, Workload::PutGet | Workload::RoundTrip) {
        queues::check_empty(&first.client, &queue_manager, args).await?;
    }
    let count = match workload {
        Workload::Put | Workload::Get => args.clients,
        Workload::PutGet => 2 * args.clients,
        Workload::RoundTrip => args.clients + args.queues,
    };
    // All are connected before the clock starts.
    let mut clients = vec![first.client];
    for _ in 1..count {
        clients.push(invocation.connect_active(Retry::Yes).await?.client);
    }
    let load = Load::begin(args.clone(), workload, queue_manager)?;
    let cpu_before = cpu_seconds(std::process::id());
    let tally = load.run(clients).await?;
    let cpu = cpu_seconds(std::process::id()) - cpu_before;
    if args.verify && workload != Workload::Put {
        let client = invocation.connect_active(Retry::Yes).await?.client;
        load.check_queues(&client).await?;
    }
    Ok(load.report(tally, cpu))
}
