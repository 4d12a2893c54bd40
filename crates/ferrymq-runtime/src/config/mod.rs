//! Configuration files: `cluster.toml` must agree on every node, a node file belongs to one machine and includes it.
//!
//! Objects are no configuration: they are MQSC, and replicated.

mod advertise;
mod auth;
mod cluster;
mod https;
mod limits;
mod listen;
mod node;
mod placement;
mod replication;
mod tls;
mod toml_errors;
mod trust;
mod units;

use std::path::{Path, PathBuf};

use ferrymq_conversion::text_file::{self, Syntax};

pub use advertise::AdvertiseSection;
pub use auth::{AuthConfig, JwtConfig, OidcConfig};
pub use cluster::{ClusterConfig, PeerConfig};
pub use limits::LimitsSection;
pub use listen::ListenConfig;
pub use node::{
    AutoconfigSection, LogConfig, LogFormat, MetricsSection, NodeConfig, NodeSection,
    SessionsSection, StorageConfig,
};
pub use placement::PlacementSection;
pub use replication::ReplicationSection;
pub use tls::{LabelConfig, TlsConfig};
pub use toml_errors::parse_toml;
pub(crate) use trust::TrustEntry;
pub use units::{ByteSize, Interval};

/// A write set takes at most this part of the journal (rule U20).
pub(crate) const WRITE_SETS_IN_JOURNAL: u64 = 4;

/// Why a configuration is refused.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// A file cannot be read.
    #[error("cannot read configuration file {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// A file does not parse, two keys disagree, or a value is out of range.
    #[error("{}: {text}", path.display())]
    Invalid {
        /// The file.
        path: PathBuf,
        /// The line and column or the keys, and what is allowed.
        text: String,
    },
}

/// Longest configuration file, in bytes.
const FILE_LENGTH_MAX: u64 = 16 << 20;

fn read(path: &Path) -> Result<String, ConfigError> {
    let text = std::fs::File::open(path)
        .and_then(|file| text_file::read(file, Syntax::Toml, FILE_LENGTH_MAX));
    text.map_err(|source| ConfigError::Read {
        path: path.to_owned(),
        source,
    })
}

fn parse<T: serde::de::DeserializeOwned>(path: &Path, text: &str) -> Result<T, ConfigError> {
    parse_toml(text).map_err(|text| invalid(path, text))
}

fn invalid(path: &Path, text: String) -> ConfigError {
    let path = path.to_owned();
    ConfigError::Invalid { path, text }
}

#[cfg(test)]
mod tests;
