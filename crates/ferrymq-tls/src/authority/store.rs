//! Writing certificates and keys without overwriting and without a moment in which others can read a key.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::path::Path;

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
    let failed = |source: io::Error| match (source.kind(), path.to_owned()) {
        (io::ErrorKind::AlreadyExists, path) => TlsError::Exists { path },
        (_, path) => TlsError::Write { path, source },
    };
    let mut options = OpenOptions::new();
    // The mode is part of the creation, so there is no moment with a wider one.
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, mode);
    let options = options.write(true).create_new(true);
    let mut file = options.open(path).map_err(failed)?;
    let written = file.write_all(text.as_bytes());
    let written = written.and_then(|()| file.sync_all());
    written.inspect_err(|_| remove(path)).map_err(failed)
}

/// Removes a file that this process has just created.
fn remove(path: &Path) {
    if let Err(error) = std::fs::remove_file(path) {
        tracing::warn!(path = %path.display(), %error, "remove an incomplete file");
    }
}
