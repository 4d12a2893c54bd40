//! `ferrymq dev`: a queue manager to try things with.

mod cluster;

use std::fs::DirBuilder;
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use ferrymq_node::Ready;
use ferrymq_node::dev::{self, DevOptions};
use ferrymq_runtime::logging;

use crate::cli::DevArgs;
use crate::commands::serve::console::{ConsoleApp, development_port};
use crate::context::{Context, DEV_CONTEXT};
use crate::failure::{Failure, cannot};
use crate::invocation::{Invocation, fresh_unit_of_work_id};
use crate::layout::document;
use crate::signals::until_told_to_stop;
pub(super) use cluster::stop_with_parent;

/// The port if none is asked for.
const PORT_DEFAULT: u16 = 1414;

pub(crate) async fn run(invocation: &mut Invocation, args: DevArgs) -> Result<(), Failure> {
    let data_dir = match &args.dir {
        Some(dir) => dir.clone(),
        None if args.ephemeral => temporary_directory()?,
        None => {
            let name = if args.nodes.is_some() {
                "dev-cluster"
            } else {
                "dev"
            };
            invocation.environment.data_directory()?.join(name)
        }
    };
    let result = match args.nodes {
        Some(count) => Box::pin(cluster::run(invocation, &data_dir, count, &args)).await,
        None => run_single(invocation, data_dir.clone(), args.port, args.amqp).await,
    };
    if !args.ephemeral {
        return result;
    }
    let removed = std::fs::remove_dir_all(&data_dir);
    result.and(removed.map_err(cannot("remove", &data_dir)))
}

async fn run_single(
    invocation: &mut Invocation,
    data_dir: PathBuf,
    port: Option<u16>,
    amqp: Option<SocketAddr>,
) -> Result<(), Failure> {
    let options = DevOptions {
        data_dir,
        port: port.unwrap_or(PORT_DEFAULT),
    };
    let mut log = dev::config(&options).log;
    log.level = Some(
        match (invocation.options.quiet, invocation.options.verbose) {
            (true, _) => "error",
            (false, true) => "debug",
            (false, false) => "warn",
        }
        .to_owned(),
    );
    logging::init(&log, "dev");
    let shutdown = until_told_to_stop();
    let told = shutdown.clone();
    let console = ConsoleApp::new(Some(development_port(port, 0)));
    let mut context = None;
    let mut not_told = None;
    let on_ready = |ready: Ready| {
        let url = format!("http://{}", ready.mq);
        let written = Context {
            url: Some(url.clone()),
            qmgr: Some(dev::QUEUE_MANAGER.to_owned()),
            ..Context::default()
        };
        let amqp_url = ready
            .amqp
            .map(|at| format!("amqp://{at}"))
            .unwrap_or_default();
        let (console_url, output) = (console.url().unwrap_or_default(), &mut invocation.output);
        let said = invocation.environment.write_context(DEV_CONTEXT, &written);
        let said = said.and_then(|()| {
            if output.is_text() {
                output.lines([
                    format!("{} listens on {}", dev::QUEUE_MANAGER, ready.mq),
                    format!("data: {}", options.data_dir.display()),
                    format!("context: {DEV_CONTEXT}, used when none is chosen"),
                    format!("console: {console_url}"),
                    format!("JMS and AMQP: {amqp_url}"),
                ])?;
            } else {
                output.document(&document! {
                    qmgr: dev::QUEUE_MANAGER,
                    address: ready.mq,
                    url,
                    data_dir: &options.data_dir,
                    context: DEV_CONTEXT,
                    console_url,
                    amqp_url,
                })?;
            }
            output.flush()
        });
        context = Some(written);
        if let Err(failure) = said {
            not_told = Some(failure);
            told.cancel();
        }
    };
    let ended = Box::pin(dev::run(&options, amqp, Some(&console), shutdown, on_ready)).await;
    let mut result = ended
        .map_err(Failure::from)
        .and(not_told.map_or(Ok(()), Err));
    if let Some(context) = context {
        result = result.and(invocation.environment.remove_context(DEV_CONTEXT, &context));
    }
    result
}

/// A directory that nobody else can look into.
fn temporary_directory() -> Result<PathBuf, Failure> {
    let path = std::env::temp_dir().join(format!("ferrymq-dev-{}", fresh_unit_of_work_id()?));
    DirBuilder::new()
        .mode(0o700)
        .create(&path)
        .map_err(cannot("create", &path))?;
    Ok(path)
}
