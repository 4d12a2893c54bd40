//! The procedure of each part: start the servers, warm them up, and let them take turns.

use std::time::{Duration, Instant};

use ferrymq_launcher::{MIB, Node, disk_bytes, float, in_parallel, retry};

use crate::clients::{Broker as _, Queue};
use crate::load::{self, Limit, Load, MESSAGE_BYTES};
use crate::plan::{Clients, Name, Options, Part, Workload};
use crate::results::{Cell, Figure, Figures, Results};
use crate::servers::{Server, Site, client};
use crate::system::{Usage, wait_until_quiet};
use crate::{PATIENCE, Result, jms};

/// Bounds the memory and disk that a run fills.
const MESSAGES_MAX: usize = 600_000;

/// FerryMQ starts to reclaim the space of removed messages after 2 s without removals.
pub(crate) const CLEAN_UP_DELAY: Duration = Duration::from_millis(2400);

const PURGE_PERIOD: Duration = Duration::from_secs(2);

/// The parts deep and purge are slow, and the baseline is only there for orientation.
const SLOW_BASELINE_RUNS_MAX: u16 = 3;

/// Runs a part. A failure ends only the runs of its own cell.
pub(crate) fn part(site: &Site, options: &Options, part: Part, results: &mut Results) {
    let depths = match part {
        Part::Deep => options.depths.clone(),
        Part::Purge => vec![options.purged],
        Part::Recommended | Part::Jms | Part::Amqp => {
            return jms::rates(site, options, part, results);
        }
        Part::Single | Part::Replicas | Part::Channel => {
            return rates(site, options, part, results);
        }
    };
    for run in 0..options.runs {
        for depth in &depths {
            for name in options.servers(part) {
                let cell = Cell::new(part, &depth.to_string(), name);
                let has_enough = name == Name::Baseline && run >= SLOW_BASELINE_RUNS_MAX;
                if has_enough || results.has_failed(&cell) {
                    continue;
                }
                let outcome = site.node(name).and_then(|mut node| {
                    let figures = match part {
                        Part::Deep => deep(&mut node, *depth, depths.iter().all(|d| d <= depth)),
                        _ => purge(&node, *depth, options.length),
                    }?;
                    node.kill();
                    std::fs::remove_dir_all(node.server.directory())?;
                    Ok(figures)
                });
                results.record(cell, outcome);
            }
        }
    }
}

fn rates(site: &Site, options: &Options, part: Part, results: &mut Results) {
    let with_load = |workload: &'static Workload| match workload.clients {
        Clients::Native(load) => Some((workload, load)),
        Clients::Jms(_) => None,
    };
    let mut workloads: Vec<_> = (options.workloads(part).into_iter())
        .filter_map(with_load)
        .collect();
    // A store cleans up after a backlog, so the loads that leave the largest come last.
    workloads.sort_by_key(|(_, load)| load.backlog_step());
    // FerryMQ comes last: its journal would shrink again while the others warm up, and its delayed clean-up would slow their turns.
    let mut names = options.servers(part);
    names.reverse();
    println!("{}: starting and warming up", part.title());
    let started = in_parallel(&names, |name| Server::start(site, part, *name));
    let mut servers = Vec::new();
    for (name, server) in names.into_iter().zip(started) {
        match server.and_then(|mut s| warm_up(&mut s, options.length).map(|()| s)) {
            Ok(server) => servers.push(server),
            Err(error) => results.record(Cell::new(part, "start", name), Err(error)),
        }
    }
    for (index, workload) in workloads.iter().enumerate() {
        // An idle JVM would still take some CPU from the others.
        servers.retain(|server| {
            workloads[index..]
                .iter()
                .any(|(w, _)| w.includes(server.name))
        });
        for _ in 0..options.runs {
            round(&mut servers, part, *workload, options.length, results);
        }
    }
}

/// Grows FerryMQ's journal to its full size, and gives the JVM and Erlang time to compile and load their code.
fn warm_up(server: &mut Server, length: Duration) -> Result<()> {
    let steps: &[(Load, u32, usize)] = match server.name {
        Name::FerryMq | Name::Baseline => &[
            (Load::LARGE, 12, 10_000),
            (Load::put_with_get(1, 64), 1, MESSAGES_MAX),
        ],
        Name::ActiveMq | Name::Artemis => &[
            (Load::RequestReply { clients: 16 }, 12, MESSAGES_MAX),
            (Load::RequestReply { clients: 1 }, 3, MESSAGES_MAX),
        ],
        Name::RabbitMq | Name::Nats => &[(Load::put_with_get(1, 64), 2, MESSAGES_MAX)],
        Name::Redis | Name::Floor => &[(Load::put_with_get(1, 64), 1, MESSAGES_MAX)],
    };
    for &(load, lengths, messages) in steps {
        let time = length * lengths;
        let (_, queues) = turn(server, load, Limit { time, messages })?;
        server.broker.delete(&queues)?;
    }
    settle(&server.processes())
}

fn turn(server: &mut Server, load: Load, limit: Limit) -> Result<(Figures, Vec<Queue>)> {
    let queues = load.create_queues(&mut *server.broker)?;
    let figures = load.run(&*server.broker, &server.processes(), &queues, limit)?;
    Ok((figures, queues))
}

/// Keeps a server's background work out of the next turn, within reason.
pub(crate) fn settle(processes: &[u32]) -> Result<()> {
    wait_until_quiet(
        processes,
        Duration::from_millis(100),
        Duration::from_secs(2),
    )
    .map(drop)
}

/// Gives each server one turn.
fn round(
    servers: &mut [Server],
    part: Part,
    (workload, load): (&Workload, Load),
    length: Duration,
    results: &mut Results,
) {
    let step = load.backlog_step();
    let mut backlogs = Vec::new();
    for server in servers {
        let cell = Cell::new(part, workload.key, server.name);
        if !workload.includes(server.name) || results.has_failed(&cell) {
            continue;
        }
        let leaves_backlog = server.name.is_ferrymq() && step > 1;
        // Long enough to include a checkpoint, which follows each 256 MiB.
        let is_long = server.name.is_ferrymq() && step > 100;
        let limit = Limit {
            time: if is_long { length * 2 } else { length },
            messages: MESSAGES_MAX,
        };
        let outcome = turn(server, load, limit).and_then(|(measured, queues)| {
            if !leaves_backlog {
                server.broker.delete(&queues)?;
            }
            settle(&server.processes())?;
            Ok((measured, queues))
        });
        let figures = outcome.map(|(figures, queues)| {
            if leaves_backlog {
                backlogs.push((cell.clone(), server, queues));
            }
            figures
        });
        results.record(cell, figures);
    }
    // FerryMQ and the baseline purge together, so that one wait covers the clean-up of both.
    let mut processes = Vec::new();
    let last = backlogs.last().map(|(cell, ..)| cell.clone());
    for (cell, server, queues) in backlogs {
        processes.extend(server.processes());
        if let Err(error) = server.broker.delete(&queues) {
            results.record(cell, Err(error));
        }
    }
    if let Some(cell) = last
        && let Err(error) = wait_until_quiet(&processes, CLEAN_UP_DELAY, CLEAN_UP_DELAY * 2)
    {
        results.record(cell, Err(error));
    }
}

/// Fills a new queue of a new node, and waits for the checkpoint that may be running.
fn fill(node: &Node, messages: usize) -> Result<(Figures, Vec<Queue>)> {
    let (load, mut client, processes) = (Load::put(8, 256), client(node)?, [node.process().id()]);
    let queues = load.create_queues(&mut client)?;
    settle(&processes)?;
    let time = Duration::MAX;
    let filled = load.run(&client, &processes, &queues, Limit { time, messages })?;
    wait_until_quiet(&processes, Duration::from_millis(300), PATIENCE)?;
    Ok((filled, queues))
}

/// Fills a queue, kills the node, restarts it and drains the queue.
fn deep(node: &mut Node, depth: usize, with_clean_up: bool) -> Result<Figures> {
    let (filled, queues) = fill(node, depth)?;
    let memory = node.process().resident_bytes()?;
    let mut figures = Figures::from([
        (Figure::FillRate, filled[&Figure::Rate]),
        (Figure::FillServerUs, filled[&Figure::ServerUs]),
        (Figure::FullMemoryMib, memory / MIB),
        (Figure::DiskGib, disk_bytes(&node.data()) / MIB / 1024.0),
    ]);

    // The first deliveries count towards the restart, so most must be left for the drain.
    let prefetch = u16::try_from((depth / 10).min(1000))?;
    node.kill();
    let killed = Instant::now();
    node.start()?;
    let (mut consumer, first) = retry(ferrymq_launcher::PATIENCE, || {
        let mut consumer = client(node)?.consumer(&queues[0], prefetch)?;
        load::receive(&mut *consumer).map(|count| (consumer, count))
    })?;
    figures.insert(Figure::RestartSeconds, killed.elapsed().as_secs_f64());
    let memory = node.process().resident_bytes()?;
    figures.insert(Figure::RestartMemoryMib, memory / MIB);

    let processes = [node.process().id()];
    let (before, start) = (Usage::of(&processes)?, Instant::now());
    let mut received = first;
    consumer.acknowledge()?;
    while received < depth {
        received += load::receive(&mut *consumer)
            .map_err(|error| format!("after {received} of {depth} messages: {error}"))?;
        consumer.acknowledge()?;
    }
    let seconds = start.elapsed().as_secs_f64();
    figures.insert(Figure::DrainRate, float(received - first) / seconds);
    received += consumer.receive(&mut |_| {})?;
    if received != depth {
        return Err(format!("{depth} messages were put, but {received} arrived").into());
    }
    consumer.finish()?;

    if with_clean_up {
        if !wait_until_quiet(&processes, CLEAN_UP_DELAY, ferrymq_launcher::PATIENCE)? {
            return Err("the node did not become idle after the drain".into());
        }
        let used = Usage::of(&processes)?.since(before);
        let bodies = float(depth * MESSAGE_BYTES);
        figures.extend([
            (Figure::DrainServerUs, used.cpu_seconds * 1e6 / float(depth)),
            (Figure::DrainReadGib, used.read_bytes / bodies),
            (Figure::DrainWrittenGib, used.written_bytes / bodies),
        ]);
    }
    Ok(figures)
}

/// Runs request/reply with one client just before and just after the purge of another queue.
fn purge(node: &Node, depth: usize, length: Duration) -> Result<Figures> {
    let (_, backlog) = fill(node, depth)?;
    let (load, mut broker) = (Load::RequestReply { clients: 1 }, client(node)?);
    let queues = load.create_queues(&mut broker)?;
    let rate = |time| -> Result<f64> {
        let (messages, processes) = (MESSAGES_MAX, [node.process().id()]);
        let figures = load.run(
            &client(node)?,
            &processes,
            &queues,
            Limit { time, messages },
        )?;
        Ok(figures[&Figure::Rate])
    };
    let before = rate(length)?;
    broker.delete(&backlog)?;
    // The second period is the one in which the store reclaims the space.
    let (after, later) = (rate(PURGE_PERIOD)?, rate(PURGE_PERIOD)?);
    Ok(Figures::from([
        (Figure::RateBefore, before),
        (Figure::RateAfter, after),
        (Figure::RateLater, later),
    ]))
}
