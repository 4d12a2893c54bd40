//! Writing a table of either format as JSON.

use std::fmt;

use ferrymq_types::{ChannelName, CipherSpec, CipherSpecError};

use super::json::Value;
use super::{CcdtError, Entry, parse};

/// A valid table, which displays as indented JSON. Unusable entries, unknown keys and the order of keys are kept.
#[derive(Debug)]
pub struct CcdtDocument {
    root: Value,
    entries: Vec<Entry>,
}

/// A change made by [`CcdtDocument::replace_old_cipher_specs`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CipherChange {
    /// The index of the entry.
    pub entry: usize,
    /// The entry's channel.
    pub channel: ChannelName,
    /// The CipherSpec that it had.
    pub old: &'static str,
    /// The CipherSpec that it has now.
    pub new: &'static str,
}

impl CcdtDocument {
    /// Reads a binary or JSON table.
    ///
    /// # Errors
    /// As [`Ccdt::parse`](super::Ccdt::parse).
    pub fn parse(bytes: &[u8]) -> Result<Self, CcdtError> {
        let root = parse::document(bytes)?;
        let (entries, _) = parse::table(&root)?;
        Ok(Self { root, entries })
    }

    /// Replaces each CipherSpec that only IBM MQ supports, and never allows an older TLS version. Blank and unknown names stay.
    pub fn replace_old_cipher_specs(&mut self) -> Vec<CipherChange> {
        let mut changes = Vec::new();
        let Some(Value::Array(items)) = self.root.member_mut("channel") else {
            return changes;
        };
        for (index, (item, entry)) in items.iter_mut().zip(&self.entries).enumerate() {
            if let Some(security) = item.member_mut("transmissionSecurity")
                && let Some(Value::String(name)) = security.member_mut("cipherSpecification")
                && let Err(CipherSpecError::Unsupported(old)) = CipherSpec::parse(name)
            {
                let new = if old.starts_with("TLS_AES_") {
                    "ANY_TLS13_OR_HIGHER"
                } else {
                    "ANY_TLS12_OR_HIGHER"
                };
                *name = new.to_owned();
                changes.push(CipherChange {
                    entry: index,
                    channel: entry.channel.clone(),
                    old,
                    new,
                });
            }
        }
        changes
    }
}

impl fmt::Display for CcdtDocument {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&serde_json::to_string_pretty(&self.root).map_err(|_| fmt::Error)?)
    }
}
