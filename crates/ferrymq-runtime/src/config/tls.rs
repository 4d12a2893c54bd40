//! `[tls]`: the node's certificates, trusted authorities and revocation lists.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ferrymq_tls::{KeyFiles, RevocationPolicy, TlsFiles, TlsOptions, Verdict};
use serde::{Deserialize, Deserializer, de};

/// `[tls]`. Files are PEM, DER or PKCS#12. Relative paths count from the configuration file.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsConfig {
    /// Certificate chain.
    pub cert: PathBuf,
    /// Private key, mode 0640 or narrower. For PKCS#12, the same file as `cert`.
    pub key: PathBuf,
    /// The file with the password of an encrypted key or of PKCS#12 files.
    pub key_password_file: Option<PathBuf>,
    /// Certificates of the authorities that are trusted.
    pub ca: PathBuf,
    /// Revocation lists.
    #[serde(default)]
    pub crl: Vec<PathBuf>,
    /// `refuse` (default) or `accept` a certificate whose CA has no list in a non-empty `crl`.
    #[serde(default, deserialize_with = "verdict")]
    pub crl_missing: Verdict,
    /// `refuse` (default) or `accept` a certificate whose CA's list is past its next update.
    #[serde(default, deserialize_with = "verdict")]
    pub crl_outdated: Verdict,
    /// Further certificates, selected by `CERTLABL`.
    #[serde(default)]
    pub labels: BTreeMap<String, LabelConfig>,
}

/// `[tls.labels.NAME]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LabelConfig {
    /// Certificate chain.
    pub cert: PathBuf,
    /// Private key.
    pub key: PathBuf,
    /// The file with the key's password.
    pub key_password_file: Option<PathBuf>,
}

impl TlsConfig {
    pub(super) fn resolve_paths(&mut self, base: &Path) {
        let mut paths = vec![&mut self.cert, &mut self.key, &mut self.ca];
        paths.extend(self.crl.iter_mut().chain(&mut self.key_password_file));
        for label in self.labels.values_mut() {
            paths.extend(
                [&mut label.cert, &mut label.key]
                    .into_iter()
                    .chain(&mut label.key_password_file),
            );
        }
        for path in paths {
            *path = base.join(&*path);
        }
    }

    pub fn files(&self) -> TlsFiles {
        TlsFiles {
            certificate: self.cert.clone(),
            key: self.key.clone(),
            authorities: self.ca.clone(),
            revocation_lists: self.crl.clone(),
            revocation: RevocationPolicy {
                unknown: self.crl_missing,
                outdated: self.crl_outdated,
            },
        }
    }

    pub fn options(&self) -> TlsOptions {
        let mut options = TlsOptions::default();
        options.password_file.clone_from(&self.key_password_file);
        for (name, label) in self.labels.clone() {
            options.labels.insert(
                name,
                KeyFiles {
                    certificate: label.cert,
                    key: label.key,
                    password_file: label.key_password_file,
                },
            );
        }
        options
    }
}

fn verdict<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Verdict, D::Error> {
    match String::deserialize(deserializer)?.as_str() {
        "refuse" => Ok(Verdict::Refuse),
        "accept" => Ok(Verdict::Accept),
        other => Err(de::Error::unknown_variant(other, &["refuse", "accept"])),
    }
}
