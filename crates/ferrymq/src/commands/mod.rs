//! The commands, a file each.

mod account;
mod auth;
mod backup;
pub(crate) mod bench;
mod browse;
mod ccdt;
mod cert;
mod channel;
mod cluster;
mod config;
mod context;
mod data_owner;
mod dev;
mod dlq;
mod dump;
mod find;
mod get;
mod holds;
mod init;
mod jms_url;
mod key;
mod lines;
mod man;
mod mqsc;
mod put;
mod qmgr;
mod queue;
mod rc;

mod replica;
mod reply;
mod request;
mod seen;
mod serve;
mod site;
mod status;
mod store;
mod sugar;
mod tail;
mod team;
mod top;
mod topics;

mod xa;

use std::time::Duration;

use clap::{ArgMatches, CommandFactory as _};
use ferrymq_client::admin_wire::move_messages_request::To;
use tokio::runtime::Builder;
use tokio::time::Instant;

use crate::aliases;
use crate::cli::qmgr::QmgrCommand;
use crate::cli::{
    AliasesCommand, AuthCommand, ChannelCommand, Cli, ClusterCommand, Command, ConfigCommand,
    DlqCommand, LogCommand, ReplicaCommand, SiteCommand, StoreCommand,
};
use crate::context::Environment;
use crate::failure::{Exit, Failure};
use crate::invocation::Invocation;
use crate::layout::document;
use crate::network_threads::{self, NetworkThreads};
use crate::parse::Count;
use crate::signals;
use crate::time_limit::{TIMEOUT_DEFAULT, TimeLimit};

/// Runs a command to its end. `matches` is what `cli` was read from.
pub(crate) fn run(cli: Cli, matches: &ArgMatches) -> Exit {
    let action = action(&cli.command, matches);
    let limit = limit(&cli);
    let limit = if cli.global.timeout.is_none() && reads_messages(&cli.command) {
        TimeLimit::without_progress(limit)
    } else {
        TimeLimit::total(limit)
    };
    let mut invocation = Invocation::new(cli.global, Environment::of_process(), limit);
    let result = in_runtime(&mut invocation, cli.command);
    let result = result.and(invocation.output.flush());
    match result {
        Ok(()) => Exit::Done,
        Err(failure) => {
            // What was written before goes out first; if that fails too, the first failure is the one to tell.
            drop(invocation.output.flush());
            invocation.output.failure(&action, &failure);
            failure.exit()
        }
    }
}

/// How long what a node began may take to its end after the node has stopped.
const NODE_END_MAX: Duration = Duration::from_secs(10);

fn in_runtime(invocation: &mut Invocation, command: Command) -> Result<(), Failure> {
    let cannot_start = |error| Failure::System(format!("cannot start the runtime: {error}"));
    signals::watch().map_err(cannot_start)?;
    if is_node(&command) {
        let threads = NetworkThreads::of_node(match &command {
            Command::Serve(args) => Some(args.config.as_path()),
            _ => None,
        })?;
        let node = until_over(invocation, command);
        // What still holds a store lets go of it before the process ends: RocksDB's globals go with the process.
        let ended = match threads {
            NetworkThreads::One => {
                ferrymq_runtime::network_thread::run_with_one_network_thread(node, NODE_END_MAX)
            }
            NetworkThreads::Pool(count) => {
                ferrymq_runtime::network_thread::run_with_network_threads(count, node, NODE_END_MAX)
            }
        };
        return ended.map_err(cannot_start)?;
    }
    let mut builder = Builder::new_multi_thread();
    builder
        .enable_all()
        .worker_threads(network_threads::of_client()?);
    let runtime = builder.build().map_err(cannot_start)?;
    let result = runtime.block_on(until_over(invocation, command));
    // A thread that waits for a terminal is not waited for.
    runtime.shutdown_background();
    result
}

const fn is_node(command: &Command) -> bool {
    matches!(command, Command::Serve(_) | Command::Dev(_))
}

/// Runs a command until it ends, its time is over, or the user interrupts it.
async fn until_over(invocation: &mut Invocation, command: Command) -> Result<(), Failure> {
    if is_node(&command) {
        // A node ends when it is told to, and in its own way.
        return Box::pin(perform(invocation, command)).await;
    }
    let limit = invocation.time_limit().clone();
    let started = Instant::now();
    let stopped = tokio::select! {
        // A result that is there counts, even if the time is over just now.
        biased;
        result = limit.activity().watch(Box::pin(perform(invocation, command))) => match result {
            Ok(()) => return Ok(()),
            // The same signal may have stopped the node, as when a whole process group gets it.
            Err(failure) if failure.exit() == Exit::Unreachable && signals::has_arrived() => {
                invocation.output.remark(&failure.sentence());
                Failure::Interrupted
            }
            Err(failure) => failure,
        },
        () = limit.reached() => Failure::TimedOut(started.elapsed()),
        () = signals::interrupted() => Failure::Interrupted,
    };
    let is_unfinished = matches!(
        stopped,
        Failure::TimedOut(_)
            | Failure::Call(ferrymq_client::ClientError::TimedOut(_))
            | Failure::Interrupted
    );
    if let Some(done) = invocation.done.as_ref().filter(|_| is_unfinished) {
        invocation.output.remark(done);
    }
    Err(stopped)
}

async fn perform(invocation: &mut Invocation, command: Command) -> Result<(), Failure> {
    match command {
        Command::Init(args) => init::run(invocation, &args),
        Command::Serve(args) => {
            if args.stop_with_parent {
                dev::stop_with_parent()?;
            }
            serve::run(invocation, args).await
        }
        Command::Status(args) => Box::pin(status::run(invocation, &args)).await,
        Command::Dev(args) => dev::run(invocation, args).await,
        Command::Mqsc(args) => Box::pin(mqsc::run(invocation, args)).await,
        Command::Put(args) => put::run(invocation, *args).await,
        Command::Get(args) => get::run(invocation, args).await,
        Command::Browse(args) => browse::run(invocation, args).await,
        Command::Request(args) => request::run(invocation, *args).await,
        Command::Reply(args) => reply::run(invocation, args).await,
        Command::Pub(args) => topics::publish(invocation, *args).await,
        Command::Sub(args) => topics::subscribe(invocation, *args).await,
        Command::Find(args) => Box::pin(find::run(invocation, &args)).await,
        Command::Top(args) => Box::pin(top::run(invocation, &args)).await,
        Command::Tail(args) => Box::pin(tail::run(invocation, &args)).await,
        Command::Queue(command) => queue::run(invocation, command).await,
        Command::Xa(command) => xa::run(invocation, command).await,
        Command::Channel(command) => channel::run(invocation, command).await,
        Command::Config(command) => config::run(invocation, command).await,
        Command::Auth(command) => auth::run(invocation, command).await,
        Command::Team(command) => Box::pin(team::run(invocation, command)).await,
        Command::Cluster(command) => Box::pin(cluster::run(invocation, command)).await,
        Command::Qmgr(command) => Box::pin(qmgr::run(invocation, command)).await,
        Command::Replica(command) => Box::pin(replica::run(invocation, command)).await,
        Command::Site(SiteCommand::Switch { site }) => site::switch(invocation, site).await,
        Command::Cert(command) => cert::run(invocation, command),
        Command::Ccdt(command) => Box::pin(ccdt::run(invocation, command)).await,
        Command::Context(command) => context::run(invocation, command),
        Command::Rc(args) => rc::run(invocation, &args),
        Command::Dump(args) => dump::run(invocation, args.queue.as_ref()).await,
        Command::Dlq(command) => Box::pin(dlq::run(invocation, command)).await,
        Command::Move(args) => {
            let (from, to) = (Some(&args.queue), To::Target(args.target.to_string()));
            dlq::relocate(invocation, from, to, &args.filter, &args.options).await
        }
        Command::Purge(args) => dlq::purge(invocation, &args.queue, &args).await,
        Command::Poison(command) => Box::pin(dlq::poison(invocation, command)).await,
        Command::Log(LogCommand::Audit(args)) => auth::audit::run(invocation, args).await,
        Command::Log(LogCommand::Account(args)) => account::run(invocation, &args).await,
        Command::Bench(command) => bench::run(invocation, command).await,
        Command::Key(command) => Box::pin(key::run(invocation, command)).await,
        Command::Backup(command) => backup::run(invocation, command).await,
        Command::Store(StoreCommand::Create(node)) => store::create(invocation, &node.config),
        Command::Store(StoreCommand::Check { directory }) => store::check(invocation, &directory),
        Command::Completion { shell } => completion(invocation, shell),
        Command::Man { directory } => man::run(&directory),
        Command::Aliases(AliasesCommand::Install { directory }) => {
            let names = aliases::install(&directory)?;
            invocation.output.answer(&names.join(" "), &names)
        }
        Command::Version => {
            let version = env!("CARGO_PKG_VERSION");
            invocation
                .output
                .answer(&format!("ferrymq {version}"), &document! { version })
        }
    }
}

/// Writes what a shell completes commands with.
fn completion(invocation: &mut Invocation, shell: clap_complete::Shell) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "ferrymq", &mut script);
    invocation.output.bytes(&script)
}

/// What the command does, for its error: its words, and what it acts on.
fn action(command: &Command, matches: &ArgMatches) -> String {
    let count = match command {
        Command::Cert(_) | Command::Ccdt(_) | Command::Context(_) | Command::Bench(_) => 1,
        Command::Cluster(_) => 3,
        _ => 2,
    };
    let levels = std::iter::successors(matches.subcommand(), |(_, below)| below.subcommand());
    let mut words: Vec<String> = levels.take(count).map(|(word, _)| word.into()).collect();
    words.push(match command {
        Command::Put(args) => args.queue.to_string(),
        Command::Get(args) => args.queue.to_string(),
        Command::Browse(args) => args.queue.to_string(),
        Command::Request(args) => args.queue.to_string(),
        Command::Reply(args) => args.queue.to_string(),
        Command::Tail(args) => args.queue.to_string(),
        Command::Pub(args) => args.topic.clone(),
        Command::Sub(args) => args.topic.clone(),
        Command::Channel(ChannelCommand::Start { name } | ChannelCommand::Stop { name }) => {
            name.to_string()
        }
        Command::Completion { shell } => shell.to_string(),
        _ => return words.join(" "),
    });
    words.join(" ")
}

/// Whether the command's answers contain messages, which may take long to cross a slow link.
fn reads_messages(command: &Command) -> bool {
    matches!(
        command,
        Command::Get(_)
            | Command::Browse(_)
            | Command::Request(_)
            | Command::Dlq(DlqCommand::Show { .. })
    )
}

/// How long the command may take; `None` is for ever.
fn limit(cli: &Cli) -> Option<Duration> {
    match (cli.global.timeout, &cli.command) {
        (_, Command::Serve(_) | Command::Dev(_)) => None,
        (Some(Duration::ZERO), _) => None,
        (Some(timeout), _) => Some(timeout),
        (
            None,
            Command::Dlq(
                DlqCommand::List
                | DlqCommand::Groups { .. }
                | DlqCommand::Show { .. }
                | DlqCommand::Policy { .. }
                | DlqCommand::Alerts { .. },
            ),
        ) => Some(TIMEOUT_DEFAULT),
        // As long as there is something to stream, or for each command of a script on its own.
        (
            None,
            Command::Mqsc(_)
            | Command::Config(ConfigCommand::Apply { .. } | ConfigCommand::Import { .. })
            | Command::Dump(_)
            | Command::Top(_)
            | Command::Tail(_)
            | Command::Log(_)
            | Command::Auth(AuthCommand::User(_))
            | Command::Backup(_)
            | Command::Replica(ReplicaCommand::Status { wait: true, .. })
            | Command::Qmgr(
                QmgrCommand::Create(_) | QmgrCommand::Move(_) | QmgrCommand::Delete { .. },
            )
            | Command::Cluster(
                ClusterCommand::Balance { .. }
                | ClusterCommand::Drain { .. }
                | ClusterCommand::Repair { .. },
            )
            | Command::Site(_)
            | Command::Bench(_)
            | Command::Store(_)
            | Command::Dlq(_)
            | Command::Poison(_)
            | Command::Move(_)
            | Command::Purge(_)
            | Command::Reply(_)
            | Command::Sub(_),
        ) => None,
        // Waiting for input does not count: each batch has its own limit.
        (None, Command::Put(_) | Command::Pub(_)) => None,
        // Until nothing has come for so long.
        (None, Command::Browse(args)) if !args.wait.is_zero() => None,
        (None, Command::Request(args)) => Some(TIMEOUT_DEFAULT.saturating_add(args.wait)),
        (None, Command::Get(args)) => {
            let Count::Exactly(count) = args.count else {
                return None;
            };
            // Each message may be waited for.
            let waits = args
                .wait
                .saturating_mul(count.try_into().unwrap_or(u32::MAX));
            Some(TIMEOUT_DEFAULT.saturating_add(waits))
        }
        (None, _) => Some(TIMEOUT_DEFAULT),
    }
}
