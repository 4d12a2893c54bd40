//! Certificates, keys, authorities and revocation lists from PEM, DER and PKCS#12 files.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use rustls::RootCertStore;
use rustls_pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};

use crate::certificate::parse;
use crate::error::TlsError;
use crate::formats::{self, Contents};
use crate::password::KeyPassword;

/// The largest file that is read, 64 MiB: a revocation list of a million entries is about 40 MiB.
const FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The widest mode of a key file. Containers commonly get their secrets through a group.
#[cfg(unix)]
const KEY_MODE_MAX: u32 = 0o640;

/// Reads a chain of certificates, the owner's first. `password` is that of a PKCS#12 file.
///
/// # Errors
/// [`TlsError::Read`], or [`TlsError::Content`] if there is none, one of them is damaged, or the password is missing or wrong.
pub fn load_certificates(
    path: &Path,
    password: Option<&KeyPassword>,
) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let chain = contents(path, password)?.certificates;
    if chain.is_empty() {
        return Err(TlsError::content(
            path,
            "no certificate in it; expected PEM (BEGIN CERTIFICATE), DER or PKCS#12",
        ));
    }
    for (index, der) in chain.iter().enumerate() {
        parse(der).ok_or_else(|| {
            TlsError::content(path, format!("certificate {} is damaged", index + 1))
        })?;
    }
    Ok(chain)
}

/// Reads a private key (PKCS #8, SEC 1 or PKCS #1).
///
/// # Errors
/// [`TlsError::KeyMode`] if the file's mode is wider than 0640, [`TlsError::Read`], or [`TlsError::Content`] if there is no key
/// or more than one. No error shows any of the content.
pub(crate) fn private_key(
    path: &Path,
    password: Option<&KeyPassword>,
) -> Result<PrivateKeyDer<'static>, TlsError> {
    let file = File::open(path).map_err(unreadable(path))?;
    let bytes = read_open(path, &file)?;
    let key = match formats::decode(&bytes, password)
        .map(|contents| contents.keys)
        .as_deref()
    {
        Ok([key]) => {
            refuse_wide_mode(path, &file)?;
            formats::private_key(key, password)
        }
        Ok([]) => Err("no private key in it; expected PEM (BEGIN PRIVATE KEY), DER or PKCS#12"),
        Ok(_) => {
            Err("more than one private key in it; keep the one that belongs to the certificate")
        }
        Err(problem) => Err(*problem),
    };
    key.map_err(|problem| TlsError::content(path, problem))
}

/// The mode is that of the opened file, so a swapped name cannot pass.
#[cfg(unix)]
fn refuse_wide_mode(path: &Path, file: &File) -> Result<(), TlsError> {
    use std::os::unix::fs::PermissionsExt;
    let metadata = file.metadata().map_err(unreadable(path))?;
    let mode = metadata.permissions().mode() & 0o7777;
    if mode & !KEY_MODE_MAX != 0 {
        return Err(TlsError::KeyMode {
            path: path.to_owned(),
            mode,
        });
    }
    Ok(())
}

#[cfg(not(unix))]
fn refuse_wide_mode(_path: &Path, _file: &File) -> Result<(), TlsError> {
    Ok(())
}

/// Refuses a certificate that is not an authority's: it would make its owner an authority.
pub(crate) fn root_store(
    path: &Path,
    certificates: &[CertificateDer<'static>],
) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for (index, der) in certificates.iter().enumerate() {
        let number = index + 1;
        if !parse(der).is_some_and(|certificate| certificate.is_ca()) {
            return Err(TlsError::content(
                path,
                format!("certificate {number} is not that of an authority (CA); remove it"),
            ));
        }
        roots.add(der.clone()).map_err(|error| {
            TlsError::content(
                path,
                format!("certificate {number} cannot be used: {error}"),
            )
        })?;
    }
    Ok(roots)
}

/// Refuses a file without a list: a missing list never means that nothing is revoked.
pub(crate) fn load_revocation_lists(
    path: &Path,
) -> Result<Vec<CertificateRevocationListDer<'static>>, TlsError> {
    let lists = contents(path, None)?.lists;
    if lists.is_empty() {
        let problem = "no revocation list in it; expected PEM (BEGIN X509 CRL) or DER";
        return Err(TlsError::content(path, problem));
    }
    Ok(lists)
}

pub(crate) fn contents(path: &Path, password: Option<&KeyPassword>) -> Result<Contents, TlsError> {
    formats::decode(&read(path)?, password).map_err(|problem| TlsError::content(path, problem))
}

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    read_open(path, &File::open(path).map_err(unreadable(path))?)
}

fn read_open(path: &Path, file: &File) -> Result<Vec<u8>, TlsError> {
    let mut bytes = Vec::new();
    file.take(FILE_BYTES_MAX + 1)
        .read_to_end(&mut bytes)
        .map_err(unreadable(path))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(TlsError::content(
            path,
            format!("larger than {FILE_BYTES_MAX} bytes"),
        ));
    }
    Ok(bytes)
}

fn unreadable(path: &Path) -> impl FnOnce(std::io::Error) -> TlsError {
    let path = path.to_owned();
    |source| TlsError::Read { path, source }
}
