//! `ferrymq serve`: runs a node.

pub(super) mod console;

use std::path::PathBuf;

use ferrymq_node::{JoinOptions, Ready};
use ferrymq_runtime::config::{ConfigError, NodeConfig};
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::logging;
use serde::Serialize;
use tokio::signal::unix::{SignalKind, signal};

use crate::cli::ServeArgs;
use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::layout::document;
use crate::signals::until_told_to_stop;

#[derive(Debug, Serialize)]
struct CheckDocument {
    config: PathBuf,
    valid: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        Self::Usage(error.to_string())
    }
}

impl From<RunError> for Failure {
    fn from(error: RunError) -> Self {
        let text = error.to_string();
        match error {
            RunError::Config(_)
            | RunError::Tls(_)
            | RunError::Listen { .. }
            | RunError::DataDirectory { .. } => Self::Usage(text),
            RunError::Metadata(_) | RunError::QueueManager(_) | RunError::Failed(_) => {
                Self::System(text)
            }
            RunError::Cancelled => Self::Interrupted,
        }
    }
}

pub(crate) async fn run(invocation: &mut Invocation, args: ServeArgs) -> Result<(), Failure> {
    let mut config = NodeConfig::load(&args.config)?;
    config.is_without_other_site = args.without_other_site;
    if args.check {
        let warnings = ferrymq_node::check(&config)?;
        return if invocation.output.is_text() {
            for warning in &warnings {
                invocation.output.remark(&format!("warning: {warning}"));
            }
            invocation
                .output
                .line(&format!("{} is valid", args.config.display()))
        } else {
            invocation.output.document(&CheckDocument {
                config: args.config,
                valid: true,
                warnings,
            })
        };
    }
    super::data_owner::warn_if_root(invocation, &config.node.data_dir);
    if let Some(file) = args.join_token_file.as_deref().filter(|file| file.exists())
        && ferrymq_node::is_new_node(&config)
    {
        let token = super::cluster::read_token(file).await?;
        Box::pin(ferrymq_node::join(&config, &token, JoinOptions::default())).await?;
    }
    logging::init(&config.log, &config.node.name);
    let node = config.node.clone();
    let shutdown = until_told_to_stop();
    reload_on_hangup(args.config)?;
    let told = shutdown.clone();
    let console = console::ConsoleApp::new(args.dev_console);
    let mut not_told = None;
    let output = &mut invocation.output;
    let on_ready = |ready: Ready| {
        let said = if output.is_text() {
            let subject = match node.qmgrs.as_slice() {
                [] => node.name.clone(),
                names => names.join(","),
            };
            let listens = format!("{subject} listens on {}", ready.mq);
            let monitored = ready.metrics.map(|at| format!("metrics are on {at}"));
            let web = console.url().map(|url| format!("console: {url}"));
            output.lines([Some(listens), monitored, web].into_iter().flatten())
        } else {
            output.document(&document! {
                node: &node.name,
                qmgrs: &node.qmgrs,
                address: ready.mq,
                peer_address: ready.peer,
                metrics_address: ready.metrics,
                console_url: console.url(),
            })
        };
        if let Err(failure) = said.and_then(|()| output.flush()) {
            not_told = Some(failure);
            told.cancel();
        } else if let Err(error) = sd_notify::notify(&[sd_notify::NotifyState::Ready]) {
            // Not fatal: the variable may be inherited from another service.
            output.remark(&format!(
                "warning: cannot report readiness to systemd: {error}; check or unset NOTIFY_SOCKET"
            ));
        }
    };
    Box::pin(ferrymq_node::run(
        config,
        Some(&console),
        shutdown,
        on_ready,
    ))
    .await?;
    not_told.map_or(Ok(()), Err)
}

/// Makes SIGHUP reload the TLS files and the log level, until the process ends.
fn reload_on_hangup(config: PathBuf) -> Result<(), Failure> {
    let mut hangup = signal(SignalKind::hangup())
        .map_err(|error| Failure::System(format!("cannot install signal handlers: {error}")))?;
    tokio::spawn(async move {
        while hangup.recv().await.is_some() {
            ferrymq_runtime::connections::reload::request_reload();
            let config = config.clone();
            // It fails only while the process ends.
            drop(tokio::task::spawn_blocking(move || logging::reread_level(&config)).await);
        }
    });
    Ok(())
}
