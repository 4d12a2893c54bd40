//! The log level, which can change while the process runs.

use std::path::Path;

use ferrymq_raft::consensus::raft_log_filter;
use parking_lot::Mutex;
use tracing::{info, warn};
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::{EnvFilter, reload};

use crate::config::{LogConfig, NodeConfig};

/// The log levels, from the least detailed.
pub const LEVELS: [&str; 5] = ["error", "warn", "info", "debug", "trace"];

const NOT_OWN_LOG: &str = "the program that embeds this node controls its log; set the level there";

/// A process has one log.
static CONTROL: Mutex<Option<Control>> = Mutex::new(None);

struct Control {
    level: String,
    replace: Box<dyn Fn(EnvFilter) -> Result<(), reload::Error> + Send>,
}

/// Sets the level that a start with this configuration file would have. `ferrymq serve` calls it on SIGHUP. Blocks.
pub fn reread_level(config: &Path) {
    let config = NodeConfig::load(config).map_err(|error| error.to_string());
    let changed = config.and_then(|NodeConfig { log, .. }| {
        log.level.as_deref().map_or(Ok(()), check)?;
        change(configured(&log), "SIGHUP")
    });
    if let Err(why) = changed {
        warn!(id = "FMQ9066W", "the log level is unchanged: {why}");
    }
}

pub fn current_level() -> Result<String, String> {
    Ok(CONTROL.lock().as_ref().ok_or(NOT_OWN_LOG)?.level.clone())
}

pub fn set_level(level: &str, who: &str) -> Result<(), String> {
    check(level)?;
    change(of_level(&level.to_ascii_lowercase()), who)
}

/// The level as it is shown, and its filter. `RUST_LOG` overrides the configuration.
pub(super) fn configured(config: &LogConfig) -> (String, EnvFilter) {
    match EnvFilter::try_from_default_env() {
        Ok(filter) => (format!("RUST_LOG={filter}"), completed(filter)),
        Err(_) => of_level(config.level.as_deref().unwrap_or("info")),
    }
}

pub(super) fn allow_changes<S: 'static>(level: String, filter: reload::Handle<EnvFilter, S>) {
    let replace = Box::new(move |new: EnvFilter| filter.reload(new));
    *CONTROL.lock() = Some(Control { level, replace });
}

fn check(level: &str) -> Result<(), String> {
    if LEVELS.iter().any(|it| it.eq_ignore_ascii_case(level)) {
        return Ok(());
    }
    let given = crate::text::shorten(level, 64);
    Err(format!(
        "{given:?} is not a log level; use one of {}",
        LEVELS.join(", ")
    ))
}

fn of_level(level: &str) -> (String, EnvFilter) {
    // Libraries speak only when something is wrong with them.
    let filter = EnvFilter::new(format!("warn,ferrymq={level},{}", raft_log_filter()));
    (level.to_owned(), completed(filter))
}

fn completed(filter: EnvFilter) -> EnvFilter {
    let directive = |text: &str| text.parse().expect("a valid directive");
    filter
        .add_directive(LevelFilter::ERROR.into())
        // h2 warns of each answer to a ping that the transport has inserted.
        .add_directive(directive("h2::proto::ping_pong=error"))
        // The log must say why it has gone quiet.
        .add_directive(directive(concat!(module_path!(), "=info")))
}

fn change((level, filter): (String, EnvFilter), who: &str) -> Result<(), String> {
    let mut control = CONTROL.lock();
    let control = control.as_mut().ok_or(NOT_OWN_LOG)?;
    if control.level != level {
        (control.replace)(filter).map_err(|error| error.to_string())?;
        info!(
            id = "FMQ9065I",
            who, "the log level changed from {} to {level}", control.level
        );
        control.level = level;
    }
    Ok(())
}
