//! The client channel definition table (CCDT): IBM MQ's JSON and binary formats, its sources, and the choice among its entries.

mod binary;
#[cfg(test)]
mod binary_tests;
mod convert;
mod json;
mod parse;
mod proxy;
mod selection;
mod source;
#[cfg(test)]
mod tests;
mod unknown_keys;

use std::collections::HashMap;
use std::fmt;

use ferrymq_tls::PeerPattern;
use ferrymq_transport::Target;
use ferrymq_types::{ChannelName, CipherSpec, ReasonCode};

use crate::Reconnect;

pub use convert::{CcdtDocument, CipherChange};
pub(crate) use parse::{PORT_DEFAULT, target};
pub use selection::QueueManagerSelector;
pub use source::{CcdtSource, LoadedCcdt};

/// The largest table, in bytes.
pub const CCDT_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// A parsed table.
#[derive(Debug)]
pub struct Ccdt {
    entries: Vec<Entry>,
    /// Indexes of the entries for each queue manager name, in file order.
    by_name: HashMap<String, Vec<usize>>,
    warnings: Vec<Problem>,
}

/// One client-connection channel.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Entry {
    /// The server-connection channel to use. MQSC `CHANNEL`.
    pub channel: ChannelName,
    /// A queue manager name, a group name, or empty. MQSC `QMNAME`.
    pub queue_manager: String,
    /// Tried in this order. MQSC `CONNAME`.
    pub addresses: Vec<Target>,
    /// 0 (tried first) to 99. MQSC `CLNTWGHT`.
    pub weight: u32,
    /// MQSC `AFFINITY`.
    pub affinity: Affinity,
    /// `None` is plain text. MQSC `SSLCIPH`.
    pub cipher_spec: Option<CipherSpec>,
    /// The subject that the server's certificate must have. MQSC `SSLPEER`.
    pub peer_name: Option<PeerPattern>,
    /// MQSC `DEFRECON`.
    pub default_reconnect: Reconnect,
    /// The longest message that may be put, in bytes. MQSC `MAXMSGL`.
    pub max_message_length: Option<u32>,
    /// Why no connection is made through this entry, such as an unsupported cipher specification.
    pub unusable: Option<Problem>,
}

/// Whether successive connections go to the same queue manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Affinity {
    /// The order is drawn once, from the client's host name. Entries that fail move to the end.
    Preferred,
    /// The order is drawn for each connection.
    None,
}

/// An error or a warning about one value of a table.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {text}")]
#[non_exhaustive]
pub struct Problem {
    /// Its JSON path, such as `$.channel[0].name`, or the damaged entry of a binary table.
    pub path: String,
    /// The cause.
    pub text: String,
}

impl Problem {
    fn new(path: impl Into<String>, text: impl fmt::Display) -> Self {
        Self {
            path: path.into(),
            text: text.to_string(),
        }
    }
}

/// Why a table cannot be used.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum CcdtError {
    /// The file cannot be read.
    #[error("{0}")]
    Read(String),
    /// The URL cannot be fetched.
    #[error("{0}")]
    Fetch(String),
    /// It exceeds [`CCDT_BYTES_MAX`].
    #[error("the table is larger than the limit of {} MiB", CCDT_BYTES_MAX >> 20)]
    TooLarge,
    /// Wrong syntax or value, a missing or duplicate key, or a damaged binary table.
    #[error(transparent)]
    Invalid(#[from] Problem),
    /// No entry has the requested name.
    #[error("no entry has queueManager {wanted:?}; the table has {known}")]
    NoEntry {
        /// The name, without an asterisk.
        wanted: String,
        /// The first names of the table.
        known: String,
    },
}

impl CcdtError {
    /// 2600 for a URL that cannot be fetched, 2058 if no entry matches, otherwise 2278.
    #[must_use]
    pub fn reason(&self) -> ReasonCode {
        match self {
            Self::Fetch(_) => ReasonCode::CCDT_URL_ERROR,
            Self::NoEntry { .. } => ReasonCode::Q_MGR_NAME_ERROR,
            Self::Read(_) | Self::TooLarge | Self::Invalid(_) => ReasonCode::CLIENT_CONN_ERROR,
        }
    }
}

impl Ccdt {
    /// Parses a binary table (`AMQCLCHL.TAB`), or JSON in UTF-8, or in UTF-16 with a byte-order mark.
    ///
    /// # Errors
    /// [`CcdtError::Invalid`] or [`CcdtError::TooLarge`].
    pub fn parse(bytes: &[u8]) -> Result<Self, CcdtError> {
        let (entries, warnings) = parse::table(&parse::document(bytes)?)?;
        let mut by_name: HashMap<String, Vec<usize>> = HashMap::new();
        for (index, entry) in entries.iter().enumerate() {
            by_name
                .entry(entry.queue_manager.clone())
                .or_default()
                .push(index);
        }
        Ok(Self {
            entries,
            by_name,
            warnings,
        })
    }

    /// The entries in file order.
    #[must_use]
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Unknown keys, settings that have no effect, and entries that cannot be used.
    #[must_use]
    pub fn warnings(&self) -> &[Problem] {
        &self.warnings
    }

    fn candidates(&self, name: &str) -> Result<&[usize], CcdtError> {
        const NAMES_SHOWN: usize = 10;
        if let Some(candidates) = self.by_name.get(name) {
            return Ok(candidates);
        }
        let mut names: Vec<String> = self
            .by_name
            .keys()
            .map(|name| format!("{name:?}"))
            .collect();
        names.sort_unstable();
        let known = match names.len() {
            0 => "no entries".to_owned(),
            1..=NAMES_SHOWN => names.join(", "),
            all => format!(
                "{} and {} more",
                names[..NAMES_SHOWN].join(", "),
                all - NAMES_SHOWN
            ),
        };
        Err(CcdtError::NoEntry {
            wanted: name.to_owned(),
            known,
        })
    }
}
