//! Writing certificates and keys without overwriting and without a moment in which others can read a key.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine as _};

use super::CertificatePaths;
use crate::error::TlsError;

/// Writes the key, then the certificate; removes what it created if the second fails.
pub(super) fn write_pair(
    paths: &CertificatePaths,
    certificate_pem: &str,
    key_pem: &str,
) -> Result<(), TlsError> {
    for path in [&paths.certificate, &paths.key] {
        if path.symlink_metadata().is_ok() {
            return Err(TlsError::Exists { path: path.clone() });
        }
    }
    write_new(&paths.key, key_pem, 0o600)?;
    if let Err(error) = write_new(&paths.certificate, certificate_pem, 0o644) {
        remove(&paths.key);
        return Err(error);
    }
    Ok(())
}

fn write_new(path: &Path, text: &str, mode: u32) -> Result<(), TlsError> {
    let mut file = create_new(path, mode).map_err(|source| match source.kind() {
        io::ErrorKind::AlreadyExists => TlsError::Exists {
            path: path.to_owned(),
        },
        _ => TlsError::Write {
            path: path.to_owned(),
            source,
        },
    })?;
    let written = file
        .write_all(text.as_bytes())
        .and_then(|()| file.sync_all());
    written.map_err(|source| {
        remove(path);
        TlsError::Write {
            path: path.to_owned(),
            source,
        }
    })
}

/// Removes a file that this process has just created.
fn remove(path: &Path) {
    if let Err(error) = std::fs::remove_file(path) {
        tracing::warn!(path = %path.display(), %error, "remove an incomplete file");
    }
}

/// The mode is part of the creation, so there is no moment with a wider one.
#[cfg(unix)]
fn create_new(path: &Path, mode: u32) -> io::Result<File> {
    use std::os::unix::fs::OpenOptionsExt;
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(path)
}

#[cfg(not(unix))]
fn create_new(path: &Path, _mode: u32) -> io::Result<File> {
    OpenOptions::new().write(true).create_new(true).open(path)
}

/// PEM text of DER bytes.
pub(super) fn pem(label: &str, der: &[u8]) -> String {
    let mut text = format!("-----BEGIN {label}-----\n");
    for (index, c) in BASE64_STANDARD.encode(der).chars().enumerate() {
        if index > 0 && index % 64 == 0 {
            text.push('\n');
        }
        text.push(c);
    }
    text.push_str(&format!("\n-----END {label}-----\n"));
    text
}
