//! The parts with a stock AMQP 1.0 client, Qpid JMS or go-amqp. One process of it loads each broker in turn.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{ChildStdin, ChildStdout};
use std::time::Duration;

use ferrymq_launcher::Process;

use crate::Result;
use crate::measure::{CLEAN_UP_DELAY, settle};
use crate::plan::{Clients, Name, Options, Part, Workload};
use crate::results::{Cell, Figures, Results};
use crate::servers::{JmsServer, Site};
use crate::system::{CpuTimes, wait_until_quiet};

/// The length of a warm-up, in runs. A JVM needs far longer than the other servers to compile its code.
const WARM_UP: u32 = 18;
const JVM_WARM_UP: u32 = 90;

/// The warm-up passes through the workloads this often, because a JVM compiles again when the workload changes.
const WARM_UP_ROUNDS: u32 = 3;

/// What the JMS clients do. Each has its own connection, and waits for each send or commit.
#[derive(Debug, Clone, Copy)]
pub(crate) enum JmsLoad {
    /// Producers fill one queue.
    Send { producers: usize },
    /// Pairs of a producer and a consumer, each on its own queue. With 0 messages per commit, they use no transactions.
    Pairs { pairs: usize, per_commit: usize },
    /// One go-amqp sender fills a queue, with `window` unsettled messages.
    Pipelined { window: usize, bytes: usize },
}

/// The running `Benchmark.java`, which describes the lines that it reads and writes.
struct Program {
    process: Process,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Program {
    fn start(site: &Site, part: Part) -> Result<Self> {
        let mut command = match part {
            Part::Amqp => site.go_program()?,
            _ => site.jms_program()?,
        };
        let (process, input, output) = Process::piped(&mut command)?;
        Ok(Self {
            process,
            input,
            output,
        })
    }

    fn ask(&mut self, line: &str) -> Result<String> {
        writeln!(self.input, "{line}")?;
        let mut answer = String::new();
        if self.output.read_line(&mut answer)? == 0 {
            return Err("the JMS program exited".into());
        }
        match answer.trim().strip_prefix("failed: ") {
            Some(cause) => Err(cause.into()),
            None => Ok(answer),
        }
    }

    fn turn(&mut self, server: &JmsServer, load: JmsLoad, time: Duration) -> Result<Figures> {
        let clients = match load {
            JmsLoad::Send { producers } => format!("{producers} false 0"),
            JmsLoad::Pairs { pairs, per_commit } => format!("{pairs} true {per_commit}"),
            JmsLoad::Pipelined { window, bytes } => format!("{window} {bytes}"),
        };
        let (processes, own) = (server.processes(), self.process.id());
        let (target, milliseconds) = (server.url_and_queue_prefix(), time.as_millis());
        self.ask(&format!("{target} {clients} {milliseconds}"))?;
        // Their errors wait until the program has ended its run.
        let before = CpuTimes::now(&processes, own);
        let answer = self.ask("")?;
        let after = CpuTimes::now(&processes, own);
        self.ask("")?;
        let (before, after) = (before?, after?);
        settle(&[&processes[..], &[own]].concat())?;
        if matches!(load, JmsLoad::Pipelined { .. }) && server.name.is_ferrymq() {
            wait_until_quiet(&processes, CLEAN_UP_DELAY, CLEAN_UP_DELAY * 2)?;
        }

        let (messages, seconds) = answer.trim().split_once(' ').unwrap_or_default();
        Ok(after.figures(before, messages.parse()?, seconds.parse()?))
    }

    fn warm_up(&mut self, server: &JmsServer, options: &Options, part: Part) -> Result<()> {
        let mut loads = loads(options, part);
        loads.retain(|(workload, _)| workload.includes(server.name));
        // Pipelined sends reach a JVM's thresholds sooner.
        let runs = match (part, server.name) {
            (Part::Amqp, Name::Artemis) => JVM_WARM_UP / 3,
            (_, Name::Artemis) => JVM_WARM_UP,
            _ => WARM_UP,
        };
        let time = options.length * runs / WARM_UP_ROUNDS / u32::try_from(loads.len())?;
        for (_, load) in (0..WARM_UP_ROUNDS).flat_map(|_| &loads) {
            self.turn(server, *load, time)?;
        }
        Ok(())
    }
}

fn loads(options: &Options, part: Part) -> Vec<(&'static Workload, JmsLoad)> {
    let with_load = |workload: &'static Workload| match workload.clients {
        Clients::Jms(load) => Some((workload, load)),
        Clients::Native(_) => None,
    };
    let workloads = options.workloads(part);
    workloads.into_iter().filter_map(with_load).collect()
}

pub(crate) fn rates(site: &Site, options: &Options, part: Part, results: &mut Results) {
    println!("{}: starting and warming up", part.title());
    let start_of = |name| Cell::new(part, "start", name);
    let mut program = match Program::start(site, part) {
        Ok(program) => program,
        Err(error) => return results.record(start_of(Name::FerryMq), Err(error)),
    };
    let mut servers = Vec::new();
    // FerryMQ comes last: its journal would shrink again while the others warm up.
    for name in options.servers(part).into_iter().rev() {
        let server = JmsServer::start(site, part, name);
        match server.and_then(|server| program.warm_up(&server, options, part).map(|()| server)) {
            Ok(server) => servers.push(server),
            Err(error) => results.record(start_of(name), Err(error)),
        }
    }
    for (workload, load) in loads(options, part) {
        for server in (0..options.runs).flat_map(|_| &servers) {
            let cell = Cell::new(part, workload.key, server.name);
            // Long enough to include a checkpoint, as with the native protocol.
            let is_long = part == Part::Amqp && server.name.is_ferrymq();
            let time = options.length * if is_long { 2 } else { 1 };
            if workload.includes(server.name) && !results.has_failed(&cell) {
                results.record(cell, program.turn(server, load, time));
            }
        }
    }
}
