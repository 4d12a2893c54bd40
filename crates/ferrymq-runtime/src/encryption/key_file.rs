//! The file of keys: one on each line, as 64 hexadecimal digits. `#` begins a comment.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use ferrymq_conversion::text_file::{self, Syntax};

use super::envelope::Key;

const LENGTH_MAX: u64 = 1 << 20;

/// As for a private key of TLS.
const MODE_MAX: u32 = 0o640;

const HEADING: &str = "# FerryMQ keys for stored messages. Every node needs the same file. A lost key means lost messages.\n";

/// The text of a key file, and its keys. No error quotes the file.
///
/// # Errors
/// It cannot be read, everyone can read it, or a line is no key.
pub fn read(path: &Path) -> io::Result<(String, Vec<Key>)> {
    let file = File::open(path)?;
    let mode = file.metadata()?.mode() & 0o7777;
    if mode & !MODE_MAX != 0 {
        return Err(io::Error::other(format!(
            "it has mode {mode:04o}; run chmod 600 on it (or 640 to let its group read it)"
        )));
    }
    let text = text_file::read(file, Syntax::Toml, LENGTH_MAX)?;
    let mut keys = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let digits = line.split('#').next().unwrap_or_default().trim();
        if !digits.is_empty() {
            let cause = || {
                format!("line {number} is not a key of 64 hexadecimal digits; correct or remove it")
            };
            keys.push(Key::from_hex(digits).ok_or_else(|| io::Error::other(cause()))?);
        }
    }
    Ok((text, keys))
}

/// The text of a key file with one more key. Without `before`, that of a new file.
#[must_use]
pub fn extended(before: Option<&str>, key: &Key) -> String {
    let before = before.unwrap_or(HEADING).trim_end();
    format!("{before}\n{}  # id {}\n", key.to_hex(), key.id())
}
