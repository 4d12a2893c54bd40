//! Certificates, keys, authorities and revocation lists from PEM, DER and PKCS#12 files.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use rustls::RootCertStore;
use rustls_pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};

use crate::certificate::{parse, sha256};
use crate::error::TlsError;
use crate::formats::{self, Contents};
use crate::password::KeyPassword;

/// The largest file that is read, 64 MiB: a revocation list of a million entries is about 40 MiB.
const FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The widest mode of a key file. Containers commonly get their secrets through a group.
#[cfg(unix)]
const KEY_MODE_MAX: u32 = 0o640;

/// Reads a chain of certificates, the owner's first.
///
/// # Errors
/// [`TlsError::Read`], or [`TlsError::Content`] if there is none or one of them is damaged.
pub fn load_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    load_certificates_with_password(path, None)
}

/// As [`load_certificates`], with the password of a PKCS#12 file.
///
/// # Errors
/// As [`load_certificates`]; also [`TlsError::Content`] for a missing or wrong password.
pub fn load_certificates_with_password(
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

/// SHA-256 of each certificate in a file.
///
/// # Errors
/// As [`load_certificates`].
pub fn load_fingerprints(path: &Path) -> Result<Vec<[u8; 32]>, TlsError> {
    Ok(load_certificates(path)?
        .iter()
        .map(|der| sha256(der))
        .collect())
}

/// Reads an unencrypted private key (PKCS #8, SEC 1 or PKCS #1).
///
/// # Errors
/// [`TlsError::KeyMode`] if the file's mode is wider than 0640, [`TlsError::Read`], or [`TlsError::Content`] if there is no key
/// or more than one. No error shows any of the content.
pub fn load_private_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    private_key(path, None)
}

pub(crate) fn private_key(
    path: &Path,
    password: Option<&KeyPassword>,
) -> Result<PrivateKeyDer<'static>, TlsError> {
    let file = open(path)?;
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
    let metadata = file.metadata().map_err(|source| TlsError::Read {
        path: path.to_owned(),
        source,
    })?;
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

/// Reads the certificates of the authorities that are trusted.
///
/// # Errors
/// [`TlsError::Read`], or [`TlsError::Content`] if there is none, or one of them is damaged or not an authority's: any other
/// certificate in the bundle would make its owner an authority.
pub fn load_authorities(path: &Path) -> Result<RootCertStore, TlsError> {
    root_store(path, &load_certificates(path)?)
}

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

/// Reads revocation lists, in the order of the files.
///
/// # Errors
/// [`TlsError::Read`], or [`TlsError::Content`] for a file without a list or with a damaged one: a missing list never means that
/// nothing is revoked.
pub fn load_revocation_lists(
    paths: &[PathBuf],
) -> Result<Vec<CertificateRevocationListDer<'static>>, TlsError> {
    let mut lists = Vec::new();
    for path in paths {
        let found = contents(path, None)?.lists;
        if found.is_empty() {
            return Err(TlsError::content(
                path,
                "no revocation list in it; expected PEM (BEGIN X509 CRL) or DER",
            ));
        }
        lists.extend(found);
    }
    Ok(lists)
}

pub(crate) fn contents(path: &Path, password: Option<&KeyPassword>) -> Result<Contents, TlsError> {
    formats::decode(&read(path)?, password).map_err(|problem| TlsError::content(path, problem))
}

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    read_open(path, &open(path)?)
}

fn read_open(path: &Path, file: &File) -> Result<Vec<u8>, TlsError> {
    let failed = |source| TlsError::Read {
        path: path.to_owned(),
        source,
    };
    let mut bytes = Vec::new();
    file.take(FILE_BYTES_MAX + 1)
        .read_to_end(&mut bytes)
        .map_err(failed)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(TlsError::content(
            path,
            format!("larger than {FILE_BYTES_MAX} bytes"),
        ));
    }
    Ok(bytes)
}

fn open(path: &Path) -> Result<File, TlsError> {
    File::open(path).map_err(|source| TlsError::Read {
        path: path.to_owned(),
        source,
    })
}
